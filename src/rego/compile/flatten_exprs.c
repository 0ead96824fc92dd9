/* Flattens expressions (A-normal form). Hoists nested calls into separate
 * expressions, then the refs and comprehensions in rule and comprehension
 * heads, and finally those in operands. */
#include "rego/compile/capabilities.h"
#include "rego/compile/internal.h"
#include "rego/syntax/ast_compare.h"

/* Composite parts of head refs */

/* Returns true if the capabilities allow the rule's head ref, or reports an
 * error. Rego v1 allows all head refs. */
static bool
check_head_ref(struct compiler *c, const struct ast_rule *rule)
{
	const struct rego_capabilities *capabilities = c->compiled->options.capabilities;
	unsigned general = FEATURE_HEAD_REFS | FEATURE_V1 | FEATURE_V2, list;
	const struct ast_term *ref = rule->head.ref;
	size_t n = ref->list.n;
	bool allowed = true;

	list = capabilities == NULL ? general : capabilities->features.list;
	if ((list & general) != 0)
		return true;
	if ((list & FEATURE_HEAD_STRINGS) == 0 && n > 2) {
		compile_error(c, REGO_COMPILE, &rule->loc,
		    "rule heads with refs are not supported: %s", ref_text(c, ref));
		return false;
	}
	for (size_t i = 1; i < n; i++) {
		const struct ast_term *part = ref->list.items[i];

		if ((rule_kind(rule) == RULE_SINGLE_VALUE && i + 1 == n) ||
		    (part->kind == TERM_SCALAR && part->scalar.tag == VALUE_STRING))
			continue;
		compile_error(c, REGO_TYPE, &rule->loc,
		    "rule heads with general refs (containing variables) are not supported: %s",
		    ref_text(c, ref));
		allowed = false;
	}
	return allowed;
}

static void
head_refs_rule(struct compiler *c, struct ast_rule *rule)
{
	struct ast_list *ref = &rule->head.ref->list;

	if (!check_head_ref(c, rule))
		return;
	for (size_t i = 1; i < ref->n; i++) {
		struct ast_term *part = ref->items[i];
		struct ast_expr *capture;

		if (part->kind == TERM_VAR || part->kind == TERM_SCALAR)
			continue;
		capture = expr_capture(c, part);
		/* Use an unshared operator, because locals have not been renamed yet. */
		capture->call.items[0] = make_operator(c, STR("eq"), part->loc);
		ref->items[i] = capture->call.items[1];
		if (i + 1 == ref->n && rule->head.key != NULL && term_eq(rule->head.key, part))
			rule->head.key = make_var(c, ref->items[i]->var, part->loc);
		body_extend(c, &rule->body, capture);
	}
}

void
stage_head_refs(struct compiler *c, struct ast_module *module)
{
	compile_each_rule(c, module, head_refs_rule);
}

/* Nested calls */

static struct ast_term *hoist_term(struct compiler *c, struct ast_term *term,
    struct exprs *support);

/* Hoists a call into `support` and replaces the term with its output variable. */
static struct ast_term *
hoist_call(struct compiler *c, struct ast_term *term, struct exprs *support)
{
	struct ast_expr *expr;

	for (size_t i = 1; i < term->list.n; i++)
		term->list.items[i] = hoist_term(c, term->list.items[i], support);
	expr = expr_of_term(c, term);
	expr->kind = EXPR_CALL;
	expr->call = term->list;
	*term = (struct ast_term){
		.kind = TERM_VAR, .loc = term->loc, .var = var_gen_new(&c->gen)
	};
	list_append(c, &expr->call, term);
	expr->generated = true;
	exprs_add(c, support, expr);
	return term;
}

/* Hoists the parts of a ref: `[1, 2][i]` becomes `l = [1, 2]` and `l[i]`. */
static void
hoist_ref(struct compiler *c, struct ast_term *term, struct exprs *support)
{
	struct ast_term *head;
	struct ast_expr *capture;

	for (size_t i = 0; i < term->list.n; i++) {
		struct ast_term *part = term->list.items[i], *call = NULL;

		/* Keep a copy for error messages, since hoisting modifies the operands. */
		if (part->kind == TERM_CALL)
			call = ast_copy_term(c->arena, part);
		term->list.items[i] = hoist_term(c, part, support);
		if (call != NULL)
			source_term_set(c, term->list.items[i]->var, call);
	}
	head = term->list.items[0];
	if (head->kind == TERM_VAR || head->kind == TERM_SCALAR || head->kind == TERM_REF)
		return;
	capture = expr_capture(c, head);
	exprs_add(c, support, capture);
	source_term_set(c, capture->call.items[1]->var, ast_copy_term(c->arena, head));
	term->list.items[0] = make_var(c, capture->call.items[1]->var, head->loc);
}

static void
hoist_in_comp(struct compiler *c, struct ast_comp *comp)
{
	struct exprs support = { 0 };

	if (comp->key != NULL)
		comp->key = hoist_term(c, comp->key, &support);
	comp->term = hoist_term(c, comp->term, &support);
	body_extend_all(c, &comp->body, &support);
	expr_terms_body(c, &comp->body);
}

static struct ast_term *
hoist_term(struct compiler *c, struct ast_term *term, struct exprs *support)
{
	if (term->is_constant)
		return term;
	switch (term->kind) {
	case TERM_SCALAR:
	case TERM_VAR:
	case TERM_TEMPLATE: /* Already rewritten as calls. */
		break;
	case TERM_CALL:
		return hoist_call(c, term, support);
	case TERM_REF:
		hoist_ref(c, term, support);
		break;
	case TERM_SET:
		/* OPA evaluates sets and objects in sorted order, and renaming locals may
		 * have changed that order. */
		ast_term_sort(c->scratch, term);
		/* fall through */
	case TERM_ARRAY:
		for (size_t i = 0; i < term->list.n; i++)
			term->list.items[i] = hoist_term(c, term->list.items[i], support);
		break;
	case TERM_OBJECT:
		ast_term_sort(c->scratch, term);
		for (size_t i = 0; i < term->object.n; i++) {
			struct ast_pair *pair = &term->object.pairs[i];

			pair->key = hoist_term(c, pair->key, support);
			pair->val = hoist_term(c, pair->val, support);
		}
		break;
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		hoist_in_comp(c, term->comp);
		break;
	}
	return term;
}

/* Hoists a term of `expr`. The hoisted expressions inherit its `with` modifiers. */
static struct ast_term *
hoist_operand(struct compiler *c, const struct ast_expr *expr, struct ast_term *term,
    struct exprs *out)
{
	size_t from = out->list.n;

	term = hoist_term(c, term, out);
	for (size_t i = from; i < out->list.n; i++) {
		out->list.items[i]->with = expr->with;
		out->list.items[i]->n_with = expr->n_with;
	}
	return term;
}

static void
hoist_every(struct compiler *c, struct ast_expr *expr, struct exprs *out)
{
	struct ast_every *every = expr->every;
	struct ast_expr *capture = expr_capture(c, every->domain);

	capture->with = expr->with;
	capture->n_with = expr->n_with;
	every->domain = make_var(c, capture->call.items[1]->var, every->domain->loc);
	capture->call.items[2] = hoist_operand(c, capture, capture->call.items[2], out);
	exprs_add(c, out, capture);
	expr_terms_body(c, &every->body);
	exprs_add(c, out, expr);
}

static void
hoist_expr(struct compiler *c, struct ast_expr *expr, struct exprs *out)
{
	for (size_t i = 0; i < expr->n_with; i++)
		expr->with[i].value = hoist_term(c, expr->with[i].value, out);
	switch (expr->kind) {
	case EXPR_TERM:
		expr->term = hoist_operand(c, expr, expr->term, out);
		break;
	case EXPR_CALL:
		for (size_t i = 1; i < expr->call.n; i++)
			expr->call.items[i] = hoist_operand(c, expr, expr->call.items[i], out);
		break;
	case EXPR_EVERY:
		hoist_every(c, expr, out);
		return;
	case EXPR_NOT_BODY:
		expr_terms_body(c, &expr->body);
		break;
	case EXPR_AND: /* Already rewritten as EXPR_NOT_BODY. */
	case EXPR_OR:
	case EXPR_SOME:
		break;
	}
	exprs_add(c, out, expr);
}

void
expr_terms_body(struct compiler *c, struct ast_body *body)
{
	struct exprs out = { 0 };

	for (size_t i = 0; i < body->n; i++)
		hoist_expr(c, body->exprs[i], &out);
	body_set(c, body, &out);
}

static void
expr_terms_rule(struct compiler *c, struct ast_rule *rule)
{
	struct ast_head *head = &rule->head;
	struct exprs support = { 0 };

	for (size_t i = 0; i < head->args.n; i++)
		head->args.items[i] = hoist_term(c, head->args.items[i], &support);
	if (head->key != NULL)
		head->key = hoist_term(c, head->key, &support);
	if (head->value != NULL)
		head->value = hoist_term(c, head->value, &support);
	body_extend_all(c, &rule->body, &support);
	expr_terms_body(c, &rule->body);
}

void
stage_expr_terms(struct compiler *c, struct ast_module *module)
{
	compile_each_rule(c, module, expr_terms_rule);
}

/* Refs in comprehension heads and rule heads */

static void
capture_if_eval(struct compiler *c, struct ast_term **term, struct ast_body *body)
{
	struct ast_expr *capture;

	if (!term_has_eval(*term))
		return;
	capture = expr_capture(c, *term);
	*term = make_var(c, capture->call.items[1]->var, (*term)->loc);
	body_extend(c, body, capture);
}

static bool
comp_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct compiler *c = visitor->ctx;

	if (!ast_is_comp(term))
		return false;
	capture_if_eval(c, &term->comp->key, &term->comp->body);
	capture_if_eval(c, &term->comp->term, &term->comp->body);
	return false;
}

void
comp_terms_body(struct compiler *c, struct ast_body *body)
{
	struct ast_visitor visitor = { .term = comp_term, .ctx = c, .no_constants = true };

	ast_walk_body(&visitor, body);
}

static void
comp_terms_rule(struct compiler *c, struct ast_rule *rule)
{
	struct ast_visitor visitor = { .term = comp_term, .ctx = c, .no_constants = true };

	ast_walk_rule(&visitor, rule);
}

void
stage_comp_terms(struct compiler *c, struct ast_module *module)
{
	compile_each_rule(c, module, comp_terms_rule);
}

static void
refs_in_head_rule(struct compiler *c, struct ast_rule *rule)
{
	struct ast_head *head = &rule->head;

	capture_if_eval(c, &head->key, &rule->body);
	capture_if_eval(c, &head->value, &rule->body);
	for (size_t i = 0; i < head->args.n; i++)
		capture_if_eval(c, &head->args.items[i], &rule->body);
}

void
stage_refs_in_head(struct compiler *c, struct ast_module *module)
{
	compile_each_rule(c, module, refs_in_head_rule);
}

/* Rewriting `==` */

static bool
equal_to_eq(struct ast_visitor *visitor, struct ast_expr *expr)
{
	UNUSED(visitor);
	if (expr_is(expr, "equal") && expr->call.n == 3)
		expr_to_eq(expr);
	return false;
}

void
equals_body(struct compiler *c, struct ast_body *body)
{
	struct ast_visitor visitor = { .expr = equal_to_eq };

	if (c->options->partial_query)
		ast_walk_body(&visitor, body);
}

/* Refs and comprehensions in operands */

static struct ast_term *
capture_dynamic(struct compiler *c, const struct ast_expr *expr, struct ast_term *term,
    struct exprs *out)
{
	struct ast_expr *capture = expr_capture(c, term);

	capture->with = expr->with;
	capture->n_with = expr->n_with;
	exprs_add(c, out, capture);
	source_term_set(c, capture->call.items[1]->var, term);
	return capture->call.items[1]; /* Later stages never modify a variable. */
}

static struct ast_term *
hoist_dynamic(struct compiler *c, const struct ast_expr *expr, struct ast_term *term,
    struct exprs *out)
{
	if (term->is_constant)
		return term;
	switch (term->kind) {
	case TERM_SCALAR:
	case TERM_VAR:
	case TERM_CALL:
	case TERM_TEMPLATE:
		return term;
	case TERM_REF:
		for (size_t i = 1; i < term->list.n; i++)
			term->list.items[i] = hoist_dynamic(c, expr, term->list.items[i], out);
		return capture_dynamic(c, expr, term, out);
	case TERM_SET:
		ast_term_sort(c->scratch, term);
		/* fall through */
	case TERM_ARRAY:
		for (size_t i = 0; i < term->list.n; i++)
			term->list.items[i] = hoist_dynamic(c, expr, term->list.items[i], out);
		return term;
	case TERM_OBJECT:
		ast_term_sort(c->scratch, term);
		for (size_t i = 0; i < term->object.n; i++) {
			struct ast_pair *pair = &term->object.pairs[i];

			pair->key = hoist_dynamic(c, expr, pair->key, out);
			pair->val = hoist_dynamic(c, expr, pair->val, out);
		}
		return term;
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		dynamic_terms_body(c, &term->comp->body);
		return capture_dynamic(c, expr, term, out);
	}
	return term;
}

/* Hoists from inside a term, but leaves a top-level ref or comprehension in place. */
static struct ast_term *
hoist_dynamic_children(struct compiler *c, const struct ast_expr *expr, struct ast_term *term,
    struct exprs *out)
{
	if (term->kind == TERM_REF) {
		for (size_t i = 1; i < term->list.n; i++)
			term->list.items[i] = hoist_dynamic(c, expr, term->list.items[i], out);
		return term;
	}
	if (ast_is_comp(term)) {
		dynamic_terms_body(c, &term->comp->body);
		return term;
	}
	return hoist_dynamic(c, expr, term, out);
}

static void
dynamic_expr(struct compiler *c, struct ast_expr *expr, struct exprs *out)
{
	bool eq = expr_is_eq(expr);

	switch (expr->kind) {
	case EXPR_TERM:
		expr->term = hoist_dynamic_children(c, expr, expr->term, out);
		break;
	case EXPR_CALL:
		for (size_t i = 1; i < expr->call.n; i++) {
			struct ast_term **operand = &expr->call.items[i];

			*operand = eq ? hoist_dynamic_children(c, expr, *operand, out) :
					hoist_dynamic(c, expr, *operand, out);
		}
		break;
	case EXPR_EVERY:
		expr->every->domain = hoist_dynamic(c, expr, expr->every->domain, out);
		dynamic_terms_body(c, &expr->every->body);
		break;
	case EXPR_NOT_BODY:
		dynamic_terms_body(c, &expr->body);
		break;
	case EXPR_AND:
	case EXPR_OR:
	case EXPR_SOME:
		break;
	}
	exprs_add(c, out, expr);
}

void
dynamic_terms_body(struct compiler *c, struct ast_body *body)
{
	struct exprs out = { 0 };

	for (size_t i = 0; i < body->n; i++)
		dynamic_expr(c, body->exprs[i], &out);
	body_set(c, body, &out);
}

static void
dynamic_terms_rule(struct compiler *c, struct ast_rule *rule)
{
	struct ast_visitor equals = { .expr = equal_to_eq,
		.no_terms = !compile_has(c, HAS_ANY_COMPS) };

	ast_walk_rule(&equals, rule);
	dynamic_terms_body(c, &rule->body);
}

void
stage_dynamic_terms(struct compiler *c, struct ast_module *module)
{
	compile_each_rule(c, module, dynamic_terms_rule);
}

/* Operands of test comparisons */

/* Moves each side of an equality in a test rule into its own expression, so
 * that a failure report can show which side is undefined and the value of the
 * other. */
static void
test_values_body(struct compiler *c, struct ast_body *body)
{
	struct exprs out = { 0 };

	for (size_t i = 0; i < body->n; i++) {
		struct ast_expr *expr = body->exprs[i];
		bool plain = !expr->negated && !expr->generated;

		for (size_t k = 1; plain && expr_is_eq(expr) && k < 3; k++) {
			struct ast_term **side = &expr->call.items[k];

			if ((*side)->kind == TERM_REF || ast_is_comp(*side))
				*side = capture_dynamic(c, expr, *side, &out);
		}
		if (plain && expr->kind == EXPR_EVERY)
			test_values_body(c, &expr->every->body);
		exprs_add(c, &out, expr);
	}
	body_set(c, body, &out);
}

static void
test_values_rule(struct compiler *c, struct ast_rule *rule)
{
	if (str_starts_with(rule->head.name, STR("test_")))
		test_values_body(c, &rule->body);
}

void
stage_test_values(struct compiler *c, struct ast_module *module)
{
	if (c->options->test_values)
		compile_each_rule(c, module, test_values_rule);
}
