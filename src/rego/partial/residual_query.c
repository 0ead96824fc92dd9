/* Partial evaluation of a query: produces the residual queries and their
 * support modules. */
#include "rego/partial/internal.h"
#include "rego/syntax/print.h"

/* The variables of a body, linked to those of the enclosing bodies. */
struct scope {
	struct var_set vars;
	const struct scope *outer;
};

struct residual {
	struct partial *p;
	VEC(const struct rule_node *) documents; /* Rule nodes that the residual refers to. */
	bool *named; /* Indexed by the number of a node's first rule. */
	/* Helper rules for `not` bodies, which a query could only contain with
	 * an import. */
	struct partial_rules negations;
	const struct scope *scope;
	struct var_set written; /* The queries emitted so far. */
	uint64_t total_size; /* The total size of the constants so far. */
	bool needs_input; /* The known input could not be substituted everywhere. */
	struct partial_result *ret;
};

/* Refs in the residual */

/* Returns data.partial followed by the parts of a ref from `from` on. */
static struct ast_term *
support_ref(struct partial *p, const struct ast_list *ref, size_t from)
{
	struct ast_term *term = partial_ref(p, partial_constant(p, value_string_c("partial")), ref,
	    from);

	return partial_ref(p, partial_var(p, STR("data")), &term->list, 0);
}

static struct ast_term *
support_name(struct partial *p, struct str name)
{
	struct ast_term *part = partial_constant(p, value_string(name));

	return support_ref(p, &(struct ast_list){ &part, 1 }, 0);
}

/* Returns a ref that is always undefined and has type any. */
static struct ast_term *
undefined_ref(struct partial *p)
{
	return support_name(p, STR("__nothing__"));
}

static bool
queue_node(const struct rule_node *node, void *ctx)
{
	struct residual *r = ctx;

	if (node->n_rules > 0 && !r->named[node->rules[0]->number]) {
		r->named[node->rules[0]->number] = true;
		avec_push(r->p->arena, &r->documents, node);
	}
	return true;
}

static bool
has_no_rules(const struct rule_node *node, void *ctx)
{
	UNUSED(ctx);
	return node->n_rules == 0;
}

/* Rewrites data.a.b as data.partial.a.b and queues its rules for the support
 * modules. A `with` target keeps its name. */
static void
redirect_to_support(struct residual *r, struct ast_term *term)
{
	const struct ast_list ref = term->list;
	bool under_with = r->p->under_with;

	r->p->under_with = true;
	if (ref.n > 1 && ref.items[1]->kind == TERM_SCALAR && partial_is_virtual(r->p, &ref)) {
		(void)partial_each_node(r->p, &ref, queue_node, r);
		term->list = support_ref(r->p, &ref, 1)->list;
	} else {
		r->needs_input |= !partial_each_node(r->p, &ref, has_no_rules, NULL);
	}
	r->p->under_with = under_with;
}

/* Replaces the constant prefix of a ref with its value if that is known. */
static bool
fold_ref(struct partial *p, struct ast_term *term)
{
	struct ast_term prefix = ast_ref_from_list(term->list);
	struct value v = term->list.items[0]->scalar;
	const struct rule_node *node;
	size_t n = 1;

	while (n < term->list.n && term->list.items[n]->kind == TERM_SCALAR)
		n++;
	prefix.list.n = n;
	if (term->list.items[0]->kind == TERM_SCALAR) {
		for (size_t i = 1; i < n; i++)
			v = value_get(v, term->list.items[i]->scalar);
	} else {
		node = compiled_find(p->plan->compiled, &prefix);
		if ((node != NULL && node->n_rules > 0 && node->rules[0]->head.has_args) ||
		    !partial_term_is_known(p, &prefix) || !partial_eval_ref(p, &prefix, &v))
			return false;
	}
	if (value_defined(v) && (n == term->list.n || (value_is_collection(v) && v.len > 0))) {
		*term = *partial_ref(p, partial_constant(p, v), &term->list, n);
		return true;
	}
	/* The ref must still bind the variables in its keys. */
	prefix.list = term->list;
	*term = *partial_ref(p, undefined_ref(p), &prefix.list, n);
	return true;
}

static bool
finalize_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct residual *r = visitor->ctx;
	const struct ast_term *head = term->kind == TERM_REF ? term->list.items[0] : NULL;

	if (term->kind == TERM_REF &&
	    (head->kind == TERM_SCALAR || (head->kind == TERM_VAR && var_is_root(head->var))) &&
	    !fold_ref(r->p, term)) {
		if (ast_is_var(head, "data"))
			redirect_to_support(r, term);
		else
			r->needs_input |= !partial_is_within_unknown(r->p, &term->list);
	}
	if (term->kind == TERM_SCALAR)
		r->total_size += value_total_size(term->scalar);
	if (term->kind != TERM_REF)
		return false;
	head = term->list.items[0];
	if (head->kind == TERM_SCALAR)
		r->total_size += value_total_size(head->scalar);
	/* A folded head needs no further visit. */
	if (head->kind != TERM_SCALAR && head->kind != TERM_REF)
		ast_walk_term(visitor, term->list.items[0]);
	ast_walk_list(visitor, &(struct ast_list){ term->list.items + 1, term->list.n - 1 });
	return true;
}

/* Bodies in the residual */

static bool
is_in_scope(const struct scope *scope, struct str var)
{
	while (scope != NULL && !var_set_has(&scope->vars, var))
		scope = scope->outer;
	return scope != NULL && !var_is_root(var);
}

/* Rewrites `not { ... }` as `not data.partial.__not0__(x, y)`. */
static void
extract_negation(struct residual *r, struct ast_expr *expr)
{
	struct partial *p = r->p;
	struct ast_rule *rule = arena_zalloc(p->arena, sizeof(*rule));
	struct ast_term *name = partial_var(p,
	    ast_numbered_name(p->arena, STR("__not"), (unsigned)r->negations.n, STR("__")));
	struct var_set vars = { 0 };
	struct ast_list call = { 0 };

	vars_collect_body(p->arena, &vars, VARS_SKIP_CALL_HEAD, &expr->body);
	call.items = arena_array(p->arena, vars.n + 1, sizeof(*call.items));
	call.items[call.n++] = support_name(p, name->var);
	VAR_SET_EACH (e, &vars) {
		if (is_in_scope(r->scope, e->var))
			call.items[call.n++] = partial_var(p, e->var);
	}
	rule->body = expr->body;
	rule->head = (struct ast_head){ .ref = ast_new_term(p->arena, TERM_REF),
		.args = { call.items + 1, call.n - 1 },
		.has_args = call.n > 1,
		.value = partial_constant(p, value_bool(true)) };
	rule->head.ref->list = (struct ast_list){ arena_memdup(p->arena, &name, sizeof(name)), 1 };
	avec_push(p->arena, &r->negations, rule);
	expr->negated = true;
	expr->kind = call.n > 1 ? EXPR_CALL : EXPR_TERM;
	if (call.n > 1)
		expr->call = call;
	else
		expr->term = call.items[0];
}

static bool
finalize_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct residual *r = visitor->ctx;
	struct scope scope = { .outer = r->scope };
	bool under_with = r->p->under_with;

	if (expr->kind == EXPR_EVERY) {
		if (expr->every->key != NULL)
			vars_collect_term(r->p->arena, &scope.vars, 0, expr->every->key);
		vars_collect_term(r->p->arena, &scope.vars, 0, expr->every->value);
	}
	r->scope = &scope;
	r->p->under_with |= expr->n_with > 0;
	if (expr->kind == EXPR_NOT_BODY)
		extract_negation(r, expr);
	else
		ast_walk_expr_terms(visitor, expr);
	r->p->under_with = under_with;
	r->scope = scope.outer;
	for (size_t i = 0; i < expr->n_with; i++)
		ast_walk_term(visitor, expr->with[i].value);
	return true;
}

static bool
finalize_body(struct ast_visitor *visitor, struct ast_body *body)
{
	struct residual *r = visitor->ctx;
	struct scope scope = { .outer = r->scope };

	vars_collect_body(r->p->arena, &scope.vars, VARS_SAFETY, body);
	r->scope = &scope;
	for (size_t i = 0; i < body->n; i++)
		ast_walk_expr(visitor, body->exprs[i]);
	r->scope = scope.outer;
	return true;
}

static void
check_size(struct residual *r)
{
	size_t max = PARTIAL_RESULT_MAX / sizeof(struct value);

	if (r->p->stopped != OK || r->total_size <= max)
		return;
	rego_error_add(r->p->errors, REGO_EVAL_INTERNAL, NULL,
	    "the residual has more than %zu values: mark large documents as unknown", max);
	r->p->stopped = ERR_LIMIT;
}

/* Returns the residual of a body, which refers only to unknowns and support rules. */
static struct partial_cases
solve(struct residual *r, const struct ast_head *head, const struct ast_body *body)
{
	struct partial *p = r->p;
	struct partial_cases cases = partial_solve(p, head, body, PARTIAL_QUERIES_MAX);
	struct ast_visitor visitor = {
		.term = finalize_term, .expr = finalize_expr, .body = finalize_body, .ctx = r
	};
	struct scope args = { 0 };

	vars_collect_list(p->arena, &args.vars, 0, &head->args, 0);
	r->scope = &args;
	for (size_t i = 0; i < cases.n && p->stopped == OK; i++) {
		struct ast_head *own = &cases.items[i].head;

		ast_walk_body(&visitor, &cases.items[i].body);
		ast_walk_term(&visitor, own->value != NULL ? own->value : own->key);
	}
	r->scope = NULL;
	check_size(r);
	if (p->stopped != OK)
		cases.n = 0;
	return cases;
}

/* Support rules */

static bool
hides_builtin(struct str name)
{
	size_t n;
	const struct builtin *all = builtin_all(&n);

	for (size_t i = 0; i < n; i++)
		if (strncmp(all[i].name, name.p, name.len) == 0 &&
		    (all[i].name[name.len] == '\0' || all[i].name[name.len] == '.'))
			return true;
	return false;
}

/* Copies a rule for the support module `*ret_package`. Bodies from other
 * packages are inlined there, so no rule may shadow a builtin: `max` in a.b
 * becomes `b.max` in a. */
static struct ast_rule *
support_rule(struct residual *r, const struct ast_rule *rule, struct ast_list *ret_package)
{
	struct ast_rule *copy = partial_fresh_rule(r->p, rule);
	struct ast_list *path = &copy->path;
	size_t all = rule->module == NULL ? 0 : rule->module->package->list.n, n = all;

	while (n > 1 &&
	    (hides_builtin(value_str(path->items[n]->scalar)) ||
		(n < all && !print_is_name(value_str(path->items[n]->scalar)))))
		n--;
	if (n < all)
		copy->head.ref = partial_ref(r->p,
		    partial_var(r->p, value_str(path->items[n]->scalar)), path, n + 1);
	*ret_package = (struct ast_list){ path->items, n };
	return copy;
}

/* Returns the buffer for the next rule of a package. An empty path selects the root. */
static struct buf *
next_rule(struct residual *r, struct ast_list package)
{
	struct ast_term ref = ast_ref_from_list(package);
	struct partial_module added = {
		.package = package.n == 0 ? "data" : print_term_to_arena(r->p->arena, &ref)
	};
	size_t i = 0;

	while (i < r->ret->modules.n &&
	    strcmp(added.package, r->ret->modules.items[i].package) != 0)
		i++;
	if (i == r->ret->modules.n) {
		buf_printf(&added.text, "package partial%s", added.package + strlen("data"));
		avec_push(r->p->arena, &r->ret->modules, added);
	}
	buf_add_c(&r->ret->modules.items[i].text, "\n\n");
	return &r->ret->modules.items[i].text;
}

/* Writes a rule that never holds, so that the document still exists: a set must
 * be empty, not undefined. */
static void
write_empty_rule(struct residual *r, const struct ast_rule *rule)
{
	struct partial *p = r->p;
	struct ast_term *var = partial_new_var(p);
	struct ast_expr *never = partial_equation(p, NULL, var, undefined_ref(p));
	struct ast_list package;
	struct partial_case one = { { &never, 1 }, support_rule(r, rule, &package)->head };
	struct ast_list *ref = &one.head.ref->list;

	for (size_t i = 1; i < ref->n; i++)
		if (ref->items[i]->kind != TERM_SCALAR)
			ref->items[i] = var;
	for (size_t i = 0; i < one.head.args.n; i++)
		one.head.args.items[i] = partial_var(p, STR("$"));
	*(one.head.value != NULL ? &one.head.value : &one.head.key) = var;
	partial_write(p, &(struct partial_cases){ &one, 1, 1 }, next_rule(r, package));
}

/* Solves an `else` branch with the arguments of the first rule of its chain. */
static struct partial_cases
solve_else(struct residual *r, const struct ast_rule *first, const struct ast_rule *rule)
{
	struct partial *p = r->p;
	const struct ast_list *args = &first->head.args;
	struct ast_rule *own = partial_fresh_rule(p, rule);
	struct ast_body body = { arena_array(p->arena, args->n + own->body.n, sizeof(*body.exprs)),
		0 };

	for (size_t i = 0; i < args->n; i++)
		partial_add(&body,
		    partial_equation(p, NULL, own->head.args.items[i], args->items[i]));
	partial_add_all(&body, &own->body);
	own->head.ref = first->head.ref;
	own->head.args = *args;
	return solve(r, &own->head, &body);
}

/* Writes an `else` chain with one link per case. Returns false if there are no
 * cases. */
static bool
write_chain(struct residual *r, const struct ast_rule *rule)
{
	struct partial *p = r->p;
	struct ast_expr *always = partial_term_expr(p, NULL, partial_constant(p, value_bool(true)));
	struct ast_list package;
	struct ast_rule *first = support_rule(r, rule, &package);
	struct ast_rule *chain = NULL, **end = &chain;

	/* Name the arguments, because `_` cannot be referred to again. */
	for (size_t i = 0; i < first->head.args.n; i++)
		first->head.args.items[i] = partial_new_var(p);
	for (const struct ast_rule *at = rule; at != NULL; at = at->else_rule) {
		struct partial_cases cases = solve_else(r, first, at);

		for (size_t i = 0; i < cases.n; i++, end = &(*end)->else_rule) {
			*end = arena_zalloc(p->arena, sizeof(**end));
			(*end)->head = cases.items[i].head;
			(*end)->head.assign = true;
			(*end)->body = cases.items[i].body.n > 0 ? cases.items[i].body :
								   (struct ast_body){ &always, 1 };
		}
	}
	if (chain != NULL)
		print_rule(chain, next_rule(r, package));
	return chain != NULL;
}

/* Writes a default rule. It cannot have a body, so hoisted comprehensions are
 * substituted back. */
static void
write_default(struct partial *p, const struct partial_case *one, struct buf *out)
{
	struct ast_rule rule = { .is_default = true, .head = one->head };
	size_t n_trail = p->trail.n;
	struct partial_side side;

	for (size_t i = 0; i < one->body.n; i++)
		if (partial_side(one->body.exprs[i], 0, &side) && side.other != NULL &&
		    side.term->kind == TERM_VAR && partial_is_free(p, side.term->var))
			partial_bind(p, side.term->var, partial_plug_term(p, side.other));
	rule.head.value = partial_plug_term(p, rule.head.value);
	rule.head.assign = true;
	partial_unbind(p, n_trail);
	print_rule(&rule, out);
}

/* Writes the residual of a rule. Returns false if it has none. */
static bool
write_rule(struct residual *r, const struct ast_rule *rule)
{
	struct partial_cases cases;
	struct ast_list package;

	if (rule->else_rule != NULL)
		return write_chain(r, rule);
	rule = support_rule(r, rule, &package);
	cases = solve(r, &rule->head, &rule->body);
	if (cases.n > 0 && rule->is_default)
		write_default(r->p, &cases.items[0], next_rule(r, package));
	else if (cases.n > 0)
		partial_write(r->p, &cases, next_rule(r, package));
	return cases.n > 0;
}

static void
write_document(struct residual *r, struct ast_rule *const *rules, size_t n)
{
	bool any = false;

	/* With only a default, the type checker would reject keys that it lacks. */
	for (size_t i = 0; i < n; i++)
		any |= write_rule(r, rules[i]) &&
		    (!rules[i]->is_default || rules[i]->head.value->kind == TERM_SCALAR);
	if (!any)
		write_empty_rule(r, rules[0]);
}

/* Writes the queued support rules, which may queue more. */
static void
write_support_rules(struct residual *r)
{
	size_t documents = 0, negations = 0;

	r->p->under_with = true;
	while (r->p->stopped == OK && (documents < r->documents.n || negations < r->negations.n)) {
		if (documents < r->documents.n) {
			const struct rule_node *node = r->documents.items[documents++];

			write_document(r, node->rules, node->n_rules);
		} else {
			struct ast_rule *rule = r->negations.items[negations++];

			write_document(r, &rule, 1);
		}
	}
	for (size_t i = 0; i < r->ret->modules.n; i++) {
		buf_add_byte(&r->ret->modules.items[i].text, '\n');
		partial_fix_escapes(&r->ret->modules.items[i].text);
	}
}

/* Queries */

/* Restores the source names of the query's variables. Generated variables are
 * renamed, because compiling the residual generates those names again. */
static struct ast_body
restore_var_names(struct partial *p, const struct compiled_query *query)
{
	struct ast_body body;

	for (size_t i = 0; i < query->n_vars; i++)
		partial_bind(p, query->vars[i].var, partial_var(p, query->vars[i].name));
	body = partial_fresh_body(p, &query->body);
	for (size_t i = 0; i < body.n; i++)
		body.exprs[i] = partial_plug(p, body.exprs[i]);
	partial_unbind(p, 0);
	return body;
}

/* Returns a head that preserves the query's result variables. */
static struct ast_head
query_head(struct partial *p, const struct query_var *vars, size_t n)
{
	struct ast_head head = { .ref = ast_new_term(p->arena, TERM_REF),
		.value = partial_constant(p, value_bool(true)) };
	struct ast_list *ref = &head.ref->list;

	ref->items = arena_array(p->arena, n + 1, sizeof(*ref->items));
	ref->items[ref->n++] = partial_var(p, STR("query"));
	for (size_t i = 0; i < n; i++)
		ref->items[ref->n++] = partial_var(p, vars[i].name);
	return head;
}

struct withs {
	struct ast_with *items;
	size_t n, cap;
};

/* Adds a `with` for each known part of `v`. The longest unknown bounds the
 * recursion. */
static void
add_known(struct partial *p, struct ast_term *ref, struct value v, struct withs *ret)
{
	if (!partial_is_unknown(p, &ref->list)) {
		avec_push(p->arena, ret,
		    ((struct ast_with){ .target = ref, .value = partial_constant(p, v) }));
		return;
	}
	for (size_t i = 0;
	    v.tag == VALUE_OBJECT && i < v.len && !partial_is_within_unknown(p, &ref->list); i++) {
		struct ast_term *longer = ast_copy_term(p->arena, ref);

		longer->list.items = arena_array(p->arena, ref->list.n + 1, sizeof(ref));
		memcpy(longer->list.items, ref->list.items, ref->list.n * sizeof(ref));
		longer->list.items[longer->list.n++] = partial_constant(p, v.pairs[i].key);
		add_known(p, longer, v.pairs[i].val, ret);
	}
}

static bool
find_document(struct ast_visitor *visitor, struct ast_term *term)
{
	*(bool *)visitor->ctx |= term->kind == TERM_VAR && var_is_root(term->var);
	return false;
}

/* Attaches the known input to the queries as `with` modifiers. The residual is
 * evaluated with only the unknowns, but a ref such as `input[key]` may need
 * known parts too. */
static void
attach_known_input(struct residual *r, const struct partial_cases *cases)
{
	struct partial *p = r->p;
	struct ast_term *input = partial_var(p, STR("input"));
	struct ast_term root = ast_ref_from_list((struct ast_list){ &input, 1 });
	struct withs known = { 0 };

	p->under_with = false;
	if (value_defined(p->eval.input))
		add_known(p, ast_copy_term(p->arena, &root), p->eval.input, &known);
	for (size_t i = 0; i < cases->n && known.n > 0; i++)
		for (size_t k = 0; k < cases->items[i].body.n && p->stopped == OK; k++) {
			struct ast_expr *expr = cases->items[i].body.exprs[k];
			struct withs all = known;
			bool reads = false;

			ast_walk_expr(&(struct ast_visitor){ .term = find_document, .ctx = &reads },
			    expr);
			if (!reads)
				continue;
			all.items = arena_memdup(p->arena, known.items,
			    (all.cap = known.n) * sizeof(*all.items));
			for (size_t w = 0; w < expr->n_with; w++)
				avec_push(p->arena, &all, expr->with[w]);
			expr->with = all.items;
			expr->n_with = (unsigned)all.n;
			r->total_size += value_total_size(p->eval.input);
			check_size(r);
		}
}

static void
write_query(struct residual *r, const struct ast_body *body)
{
	struct arena *arena = r->p->arena;
	struct buf text = { 0 };
	struct str copy;

	partial_write_body(body, "", &text);
	partial_fix_escapes(&text);
	copy = buf_move(arena, &text);
	if (var_set_has(&r->written, copy))
		return;
	(void)var_set_add(arena, &r->written, copy);
	avec_push(arena, &r->ret->queries, copy);
}

enum err
partial_query(const struct plan *plan, const struct partial_options *options,
    const struct compiled_query *query, struct arena *arena, struct partial_result *ret,
    struct rego_errors *errors)
{
	struct partial p;
	struct partial_result result = { 0 };
	struct residual r = { .p = &p, .ret = &result };
	struct ast_body body = query->body;
	struct partial_cases cases;
	struct ast_head head;

	partial_init(&p, plan, options, &body, arena);
	p.errors = errors;
	p.under_with = false;
	r.named = arena_zalloc(arena, p.n_rules);
	body = restore_var_names(&p, query);
	head = query_head(&p, query->vars, query->n_vars);
	cases = solve(&r, &head, &body);
	write_support_rules(&r);
	if (r.needs_input)
		attach_known_input(&r, &cases);
	for (size_t i = 0; i < cases.n && p.stopped == OK; i++)
		write_query(&r, &cases.items[i].body);
	partial_fini(&p);
	if (p.stopped == OK)
		*ret = result;
	else
		partial_result_fini(&result);
	return p.stopped;
}

void
partial_result_fini(struct partial_result *result)
{
	for (size_t i = 0; i < result->modules.n; i++)
		buf_fini(&result->modules.items[i].text);
}
