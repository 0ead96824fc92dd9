/* Abstract interpretation of compiled rules: follows input fields, constants and types through
 * variables, rules and functions. It adds what the type checker lacks: ranges, enums, and a helper
 * that serves several kinds of input.
 *
 * The compiler has resolved imports, flattened calls, and ordered each body so that a variable is
 * bound before its use (rego/compile/compile.h). One pass over a body is therefore enough. */
#include "base/typo_suggest.h"
#include "decision/check/internal.h"
#include "rego/builtin/builtin.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/visit.h"

static const struct fact unknown;

static struct fact infer_term(struct frame *f, const struct ast_term *term);
static void infer_body(struct frame *f, const struct ast_body *body);
static struct summary infer_rule(struct analysis *a, const struct ast_rule *rule,
    const struct fact *args);

void
infer_never_holds(struct frame *f, const char *text, const char *hint)
{
	struct arena *arena = f->analysis->arena;
	const struct finding finding = { f->loc,
		arena_printf(arena, "a rule can never match, because %s", text), hint };

	if (f->summary.never == NULL && !f->is_optional && !f->has_fallback)
		f->summary.never = arena_memdup(arena, &finding, sizeof(finding));
}

/* Variables */

static bool
is_unbound(const struct frame *f, const struct ast_term *term)
{
	return term->kind == TERM_VAR && !ast_is_var(term, "input") &&
	    !map_has(&f->variables, term->var);
}

/* Gives `term` the fact if it is a new variable. The variables of a pattern become unknown. */
static void
bind_term(struct frame *f, const struct ast_term *term, struct fact fact)
{
	if (!is_unbound(f, term)) {
		infer_term(f, term);
		return;
	}
	map_put(&f->variables, term->var, arena_memdup(f->analysis->arena, &fact, sizeof(fact)));
	vec_push(&f->scope, term->var);
}

static struct fact
infer_variable(struct frame *f, const struct ast_term *term)
{
	if (ast_is_var(term, "input"))
		return f->is_replaced ? unknown : f->analysis->input;
	if (is_unbound(f, term))
		bind_term(f, term, unknown);
	return *(const struct fact *)map_get(&f->variables, term->var);
}

/* Infers a body whose variables are its own, and which may fail although the rule holds. */
static void
infer_nested_body(struct frame *f, const struct ast_body *body)
{
	bool was_optional = f->is_optional;
	size_t n = f->scope.n;

	f->is_optional = true;
	infer_body(f, body);
	f->is_optional = was_optional;
	while (f->scope.n > n)
		map_delete(&f->variables, vec_pop(&f->scope));
}

/* References */

static struct fact
select_member(struct frame *f, const struct fact *parent, const struct fact *key)
{
	struct fact member = unknown;

	if (parent->field != NULL) {
		member = input_select(f, parent, key->constant);
		f->summary.needs_instance |= !f->is_optional && !f->has_fallback &&
		    member.field != NULL && strcmp(member.field, "input.instance") == 0;
		return member;
	}
	if (parent->constant.tag == VALUE_SET)
		check_membership(f, key, parent);
	if (value_defined(parent->constant) && value_defined(key->constant))
		member = fact_from_value(value_get(parent->constant, key->constant));
	else if (parent->constant.tag == VALUE_OBJECT && parent->constant.len != 0)
		member.table = parent->constant;
	member.is_named = parent->is_named;
	return member;
}

/* Applies the parts of `ref` from `first` on to `fact`. */
static struct fact
select_path(struct frame *f, struct fact fact, const struct ast_list *ref, size_t first)
{
	for (size_t i = first; i < ref->n; i++) {
		struct fact key = infer_term(f, ref->items[i]);

		fact = select_member(f, &fact, &key);
	}
	return fact;
}

/* Returns false if a rule such as `limits.cpu` cannot contribute to `ref`. */
static bool
may_define(const struct ast_rule *rule, const struct ast_list *ref)
{
	for (size_t i = rule->module->package->list.n + 1; i < MIN(ref->n, rule->path.n); i++) {
		const struct ast_term *a = rule->path.items[i], *b = ref->items[i];

		if (a->kind == TERM_SCALAR && b->kind == TERM_SCALAR &&
		    !value_eq(a->scalar, b->scalar))
			return false;
	}
	return true;
}

/* The definitions that a reference may use. They suit an input if any of them does. */
struct alternatives {
	size_t n, n_conditional;
	struct summary merged;
	size_t used; /* The parts of the reference that lead to merged.value. */
};

static void
add_alternative(struct alternatives *all, const struct ast_rule *rule,
    const struct summary *summary, const struct ast_list *ref)
{
	struct summary *merged = &all->merged;
	struct fact value = rule->path.n <= ref->n ? summary->value : unknown;
	size_t used = MIN(rule->path.n, ref->n);
	bool is_fallback = (rule->is_default || rule->generated_body) &&
	    value_defined(summary->value.constant);

	if (all->n++ == 0) {
		merged->value = value;
		merged->never = summary->never;
		merged->needs_instance = true;
		merged->undefined_for = merged->unlikely_for = INPUTS_ALL;
	} else if (used != all->used || value.types == 0 || merged->value.types == 0) {
		merged->value = unknown;
	} else {
		merged->value = (struct fact){ .types = merged->value.types | value.types };
	}
	all->used = used;
	/* A set or an object that has no members is still defined. */
	if (summary->never == NULL || rule->head.value == NULL || rule->path.n > ref->n)
		merged->never = NULL;
	merged->needs_instance &= summary->needs_instance;
	merged->is_guarded |= summary->is_guarded;
	/* `default size := 2` makes a helper usable with any input, but `default is_web := false`
	 * does not. Neither says for which input it is meant. */
	if (is_fallback) {
		if (summary->value.constant.tag != VALUE_FALSE)
			merged->undefined_for = 0;
		return;
	}
	merged->custom_metric = all->n_conditional++ == 0 ? summary->custom_metric : NULL;
	merged->undefined_for &= summary->undefined_for;
	merged->unlikely_for &= summary->unlikely_for;
	for (int kind = 0; kind < INPUT__COUNT; kind++)
		if (merged->misfits[kind] == NULL)
			merged->misfits[kind] = summary->misfits[kind];
}

/* Passes the requirements of a helper on to the definition that uses it. */
static void
inherit(struct frame *f, const struct alternatives *all)
{
	const struct summary *helper = &all->merged;

	f->summary.is_guarded |= helper->is_guarded;
	if (!f->is_optional && !f->has_fallback) {
		f->summary.never = f->summary.never != NULL ? f->summary.never : helper->never;
		f->summary.needs_instance |= helper->needs_instance;
	}
	if (all->n_conditional == 0)
		return;
	f->summary.unlikely_for |= helper->unlikely_for;
	if (helper->custom_metric != NULL)
		f->summary.custom_metric = helper->custom_metric;
	for (int kind = 0; kind < INPUT__COUNT; kind++)
		if ((helper->undefined_for & INPUT_BIT(kind)) != 0)
			input_misfit(f, &f->analysis->input, INPUT_BIT(kind),
			    *helper->misfits[kind]);
}

/* Judges a reference whose part `used` is neither a rule nor a package below `node`. */
static void
check_missing_name(struct frame *f, const struct name_node *node, const struct ast_list *ref,
    size_t used)
{
	struct analysis *a = f->analysis;
	struct str word = policy_ref_part(ref, used), root = policy_ref_part(ref, 1);
	struct finding finding = { .loc = f->loc };
	struct value document = a->data;
	struct buf text = { 0 };
	struct nearest nearest;
	/* A rule may allow for a package's absence, and a team may check only its own folder. */
	bool may_be_absent = f->is_optional || f->has_fallback ||
	    (node == &a->root && a->options.may_be_foreign);

	for (size_t i = 1; i <= used; i++)
		document = value_get(document, value_string(policy_ref_part(ref, i)));
	/* The settings of rollouts are optional documents that share their path with a package. */
	if (word.len == 0 || word.len > CHECK_NAME_MAX || value_defined(document) ||
	    str_eq_c(root, "external") ||
	    (str_eq_c(root, "regent") && !str_eq_c(node->word, "scaling")))
		return;
	nearest_init(&nearest, word);
	if (node == &a->root)
		nearest_try(&nearest, STR("external"));
	for (size_t i = 0; i < node->children.n && analysis_step(a); i++)
		nearest_try(&nearest, node->children.items[i]->word);
	buf_add_c(&text, "undefined ref: data");
	for (size_t i = 1; i <= used; i++)
		buf_printf(&text, "." STR_FMT, STR_ARG(policy_ref_part(ref, i)));
	finding.text = buf_move(a->arena, &text).p;
	finding.hint = nearest_is_related(&nearest) ?
	    analysis_suggest(a, nearest.best) :
	    "the bundle has no rule, package or document with this name";
	if (node->is_package || node->definitions.n != 0 ||
	    (str_eq_c(root, "rules") && !may_be_absent))
		analysis_refuse(a, finding);
	else if (str_eq_c(root, "rules") ||
	    (nearest_is_related(&nearest) && name_match(word, nearest.best, NULL) == MATCH_TYPO))
		analysis_warn(a, finding);
}

/* Judges a reference into the bundle's own data, which only a push can change. */
static void
check_missing_data(struct frame *f, const struct ast_list *ref)
{
	struct analysis *a = f->analysis;
	const struct str root = policy_ref_part(ref, 1);
	struct value document = a->data;
	const char *text = "data";

	if (a->options.may_be_foreign || f->summary.is_guarded || str_eq_c(root, "external") ||
	    str_eq_c(root, "regent"))
		return;
	for (size_t i = 1; i < ref->n && policy_ref_part(ref, i).len != 0; i++) {
		text = arena_printf(a->arena, "%s." STR_FMT, text,
		    STR_ARG(policy_ref_part(ref, i)));
		document = value_get(document, value_string(policy_ref_part(ref, i)));
		if (value_defined(document))
			continue;
		infer_never_holds(f, arena_printf(a->arena, "the bundle has no %s", text),
		    "a bundle's data is in files named data.json or data.yaml, and a document of "
		    "`regent data put` is below data.external");
		return;
	}
}

/* Infers a reference into `data`. For a call, `args` may have the facts about the arguments. */
static struct fact
infer_data(struct frame *f, const struct ast_list *ref, const struct fact *args)
{
	struct analysis *a = f->analysis;
	struct alternatives all = { 0 };
	size_t used;
	const struct name_node *node = analysis_find_name(a, ref, &used);

	if (f->is_replaced)
		return select_path(f, unknown, ref, 1);
	for (size_t i = 0; i < node->definitions.n; i++) {
		struct definition *definition = node->definitions.items[i];
		struct summary summary;

		if (!analysis_step(a))
			return unknown;
		if (!may_define(definition->ast, ref))
			continue;
		summary = *infer_definition(a, definition);
		/* Among several definitions, each may be meant for other arguments. */
		if (args != NULL && node->definitions.n == 1 && !definition_is_built_in(definition))
			summary = infer_rule(a, definition->ast, args);
		add_alternative(&all, definition->ast, &summary, ref);
	}
	if (all.n == 0 && used < ref->n && policy_ref_part(ref, used).len != 0) {
		check_missing_name(f, node, ref, used);
		check_missing_data(f, ref);
		return select_path(f, (struct fact){ .constant = a->data, .is_named = true }, ref,
		    1);
	}
	inherit(f, &all);
	for (size_t i = 1; i < all.used; i++)
		infer_term(f, ref->items[i]);
	all.merged.value.is_named = true;
	return select_path(f, all.merged.value, ref, MAX(all.used, (size_t)1));
}

/* Terms */

static struct fact
infer_collection(struct frame *f, const struct ast_term *term, enum type_kind kind)
{
	struct fact fact = { .types = TYPE_BIT(kind) };
	struct value constant;

	if (ast_is_comp(term)) {
		infer_nested_body(f, &term->comp->body);
	} else if (term_to_value(f->analysis->arena, term, &constant) == OK) {
		fact.constant = constant;
	} else if (kind == TYPE_OBJECT) {
		for (size_t i = 0; i < term->object.n; i++) {
			infer_term(f, term->object.pairs[i].key);
			infer_term(f, term->object.pairs[i].val);
		}
	} else {
		for (size_t i = 0; i < term->list.n; i++)
			infer_term(f, term->list.items[i]);
	}
	return fact;
}

static struct fact
infer_term_by_kind(struct frame *f, const struct ast_term *term)
{
	switch (term->kind) {
	case TERM_SCALAR:
		return fact_from_value(term->scalar);
	case TERM_VAR:
		return infer_variable(f, term);
	case TERM_REF:
		if (ast_is_var(term->list.items[0], "data"))
			return infer_data(f, &term->list, NULL);
		return select_path(f, infer_term(f, term->list.items[0]), &term->list, 1);
	case TERM_ARRAY:
	case TERM_ARRAY_COMP:
		return infer_collection(f, term, TYPE_ARRAY);
	case TERM_SET:
	case TERM_SET_COMP:
		return infer_collection(f, term, TYPE_SET);
	case TERM_OBJECT:
	case TERM_OBJECT_COMP:
		return infer_collection(f, term, TYPE_OBJECT);
	case TERM_CALL:
	case TERM_TEMPLATE: /* The compiler has rewritten these. */
		break;
	}
	return unknown;
}

static struct fact
infer_term(struct frame *f, const struct ast_term *term)
{
	struct fact fact;

	if (!analysis_step(f->analysis))
		return unknown;
	f->analysis->depth++;
	fact = infer_term_by_kind(f, term);
	f->analysis->depth--;
	return fact;
}

/* Calls */

static void
infer_unification(struct frame *f, const struct ast_term *left, const struct ast_term *right)
{
	if (is_unbound(f, left)) {
		bind_term(f, left, infer_term(f, right));
	} else if (is_unbound(f, right)) {
		bind_term(f, right, infer_term(f, left));
	} else {
		struct fact first = infer_term(f, left), second = infer_term(f, right);

		check_comparison(f, "equal", &first, &second);
		check_condition(f, "equal", &first, &second);
	}
}

static const struct builtin *
find_builtin(const struct ast_list *ref)
{
	const struct builtin *builtin;
	struct buf name = { 0 };

	for (size_t i = 0; i < ref->n; i++)
		buf_printf(&name, "%s" STR_FMT, i == 0 ? "" : ".",
		    STR_ARG(policy_ref_part(ref, i)));
	builtin = builtin_find(buf_str(&name));
	buf_fini(&name);
	return builtin;
}

static const struct type *
find_signature(struct analysis *a, const struct builtin *builtin)
{
	struct str name = str_from_c(builtin->name);

	if (!map_has(&a->signatures, name))
		map_put(&a->signatures, name, (void *)type_from_decl(a->arena, builtin->type));
	return map_get(&a->signatures, name);
}

/* Returns the number of arguments of the function at `ref`, or SIZE_MAX if it is unknown. */
static size_t
find_arity(struct analysis *a, const struct ast_list *ref)
{
	size_t used;
	const struct name_node *node = analysis_find_name(a, ref, &used);

	for (size_t i = 0; i < node->definitions.n && analysis_step(a); i++)
		if (may_define(node->definitions.items[i]->ast, ref))
			return node->definitions.items[i]->ast->head.args.n;
	return SIZE_MAX;
}

/* After a test such as is_number(x), the rest of the body may be meant for another type. */
static void
forget_tested_value(struct frame *f, const struct ast_term *term, const struct fact *fact)
{
	f->summary.is_guarded |= fact->is_named;
	if (term->kind == TERM_VAR && map_has(&f->variables, term->var))
		*(struct fact *)map_get(&f->variables, term->var) = unknown;
}

/* `call` has the function, its arguments, and perhaps a term for the result. */
static void
infer_call(struct frame *f, const struct ast_list *call)
{
	struct analysis *a = f->analysis;
	const struct ast_list *function = &call->items[0]->list;
	const struct builtin *builtin = find_builtin(function);
	struct ast_term *const *operands = call->items + 1;
	size_t n = call->n - 1, arity = SIZE_MAX;
	struct fact result = unknown, *args;
	bool knows_argument = false;

	if (builtin != NULL && strcmp(builtin->name, "eq") == 0 && n == 2) {
		infer_unification(f, operands[0], operands[1]);
		return;
	}
	if (builtin != NULL)
		arity = find_signature(a, builtin)->function.n;
	else if (ast_is_var(function->items[0], "data"))
		arity = find_arity(a, function);
	args = mem_calloc(call->n, sizeof(*args));
	for (size_t i = 0; i < MIN(n, arity); i++) {
		args[i] = infer_term(f, operands[i]);
		knows_argument |= args[i].field != NULL || value_defined(args[i].constant);
	}
	if (arity <= n && builtin == NULL)
		result = infer_data(f, function, knows_argument ? args : NULL);
	else if (arity <= n && !f->is_replaced)
		result = check_builtin_call(f, builtin->name, find_signature(a, builtin), args);
	if (builtin != NULL && arity == 2 && n == 2)
		check_condition(f, builtin->name, &args[0], &args[1]);
	if (builtin != NULL && n != 0 && str_starts_with(str_from_c(builtin->name), STR("is_")))
		forget_tested_value(f, operands[0], &args[0]);
	if (arity < n)
		bind_term(f, operands[arity], result);
	mem_free(args);
}

/* Bodies */

static void
infer_expression(struct frame *f, const struct ast_expr *expr)
{
	struct fact fact;

	switch (expr->kind) {
	case EXPR_TERM:
		fact = infer_term(f, expr->term);
		f->summary.is_guarded |= fact.is_named &&
		    fact.constant.tag == (expr->negated ? VALUE_TRUE : VALUE_FALSE);
		break;
	case EXPR_CALL:
		if (expr->call.items[0]->kind == TERM_REF)
			infer_call(f, &expr->call);
		break;
	case EXPR_EVERY:
		fact = infer_term(f, expr->every->domain);
		bind_term(f, expr->every->key, unknown);
		bind_term(f, expr->every->value, select_member(f, &fact, &unknown));
		infer_nested_body(f, &expr->every->body);
		break;
	case EXPR_NOT_BODY:
		infer_nested_body(f, &expr->body);
		break;
	case EXPR_SOME:
	case EXPR_AND:
	case EXPR_OR: /* The compiler has rewritten these. */
		break;
	}
}

static void
infer_body(struct frame *f, const struct ast_body *body)
{
	const struct ast_loc *loc = f->loc;
	bool is_optional = f->is_optional, has_fallback = f->has_fallback;
	bool is_replaced = f->is_replaced;

	f->analysis->depth++;
	for (size_t i = 0; i < body->n && analysis_step(f->analysis); i++) {
		const struct ast_expr *expr = body->exprs[i];

		if (expr->loc != NULL && expr->loc->file != NULL)
			f->loc = expr->loc;
		for (unsigned k = 0; k < expr->n_with; k++)
			infer_term(f, expr->with[k].value);
		f->is_optional |= expr->negated;
		f->has_fallback |= expr->from_logic;
		f->is_replaced |= expr->n_with != 0;
		infer_expression(f, expr);
		f->loc = loc;
		f->is_optional = is_optional;
		f->has_fallback = has_fallback;
		f->is_replaced = is_replaced;
	}
	f->analysis->depth--;
}

/* Rules */

/* Infers one definition, for the arguments `args`, or for any if that is NULL. */
static struct summary
infer_rule(struct analysis *a, const struct ast_rule *rule, const struct fact *args)
{
	const struct ast_head *head = &rule->head;
	struct frame f = { .analysis = a, .loc = &rule->loc, .is_call = args != NULL };

	for (size_t i = 0; i < head->args.n; i++) {
		struct fact arg = args == NULL ? unknown : args[i];

		arg.is_named = value_defined(arg.constant);
		bind_term(&f, head->args.items[i], arg);
	}
	infer_body(&f, &rule->body);
	if (head->value == NULL) {
		f.summary.key = infer_term(&f, head->key);
		f.summary.value.types = TYPE_BIT(TYPE_SET);
	} else {
		if (head->ref->list.n > 1)
			f.summary.key = infer_term(&f, head->ref->list.items[1]);
		f.summary.value = infer_term(&f, head->value);
	}
	map_fini(&f.variables);
	vec_fini(&f.scope);
	return f.summary;
}

const struct summary *
infer_definition(struct analysis *a, struct definition *definition)
{
	static const struct summary nothing, built_in = { .unlikely_for = INPUTS_OF_CIRCUITS };
	struct summary summary;

	if (definition_is_built_in(definition))
		return &built_in;
	if (definition->summary != NULL)
		return definition->summary;
	if (!analysis_step(a))
		return &nothing;
	/* The compiler refuses recursion, but this analysis follows a computed key further. */
	definition->summary = &nothing;
	summary = infer_rule(a, definition->ast, NULL);
	definition->summary = arena_memdup(a->arena, &summary, sizeof(summary));
	return definition->summary;
}

enum rule_objects
infer_rule_objects(struct analysis *a, size_t i)
{
	const struct summary *summary;
	bool suits_targets, suits_circuits;

	if (a->by_index[i] == NULL)
		return RULE_FOR_BOTH;
	summary = infer_definition(a, a->by_index[i]);
	suits_targets = summary->misfits[INPUT_TARGET] == NULL;
	suits_circuits = summary->misfits[INPUT_CIRCUIT] == NULL;
	if (suits_targets && suits_circuits) {
		suits_targets = (summary->unlikely_for & INPUT_BIT(INPUT_SCALING)) == 0;
		suits_circuits = (summary->unlikely_for & INPUT_BIT(INPUT_REQUEST)) == 0;
	}
	if (suits_targets == suits_circuits)
		return RULE_FOR_BOTH;
	return suits_targets ? RULE_FOR_TARGETS : RULE_FOR_CIRCUITS;
}
