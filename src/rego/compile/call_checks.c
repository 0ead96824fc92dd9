/* Compiler stages for function calls: void calls used as values, print()
 * rewriting, undefined functions, arity checks and deprecated builtins. */
#include "rego/compile/internal.h"

/* Void calls */

static bool
void_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct compiler *c = visitor->ctx;
	const struct builtin *builtin;

	if (term->kind != TERM_CALL)
		return false;
	builtin = compile_builtin(c, term->list.items[0]);
	if (builtin != NULL && (builtin->flags & BUILTIN_VOID))
		compile_error(c, REGO_TYPE, term->loc, "%s used as value", ref_text(c, term));
	return false;
}

void
void_calls_body(struct compiler *c, struct ast_body *body)
{
	struct ast_visitor visitor = { .term = void_term, .ctx = c };

	ast_walk_body(&visitor, body);
}

static void
void_calls_rule(struct compiler *c, struct ast_rule *rule)
{
	struct ast_visitor visitor = { .term = void_term, .ctx = c };

	ast_walk_rule(&visitor, rule);
}

void
stage_void_calls(struct compiler *c, struct ast_module *module)
{
	compile_each_rule(c, module, void_calls_rule);
}

/* print() calls */

static bool
erase_in_body(struct ast_visitor *visitor, struct ast_body *body)
{
	struct compiler *c = visitor->ctx;
	struct exprs out = { 0 };
	bool any = false;

	for (size_t i = 0; i < body->n; i++)
		any |= expr_is(body->exprs[i], "print");
	for (size_t i = 0; any && i < body->n; i++) {
		if (!expr_is(body->exprs[i], "print"))
			exprs_add(c, &out, body->exprs[i]);
	}
	if (any && out.list.n == 0)
		exprs_add(c, &out, expr_of_term(c, make_true(c, body->exprs[0]->loc)));
	if (any)
		body_set(c, body, &out);
	return false;
}

struct print_ctx {
	struct compiler *c;
	struct var_set *safe;
};

static bool
print_closure_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct print_ctx *p = visitor->ctx;

	if (!ast_is_comp(term))
		return false;
	print_calls_body(p->c, &term->comp->body, p->safe);
	return true;
}

static bool
print_closure_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct print_ctx *p = visitor->ctx;
	struct ast_every *every = expr->every;

	if (expr->kind == EXPR_EVERY) {
		ast_walk_term(visitor, every->domain);
		if (every->key != NULL)
			vars_collect_term(p->c->scratch, p->safe, 0, every->key);
		vars_collect_term(p->c->scratch, p->safe, 0, every->value);
		print_calls_body(p->c, &every->body, p->safe);
		return true;
	}
	if (expr->kind == EXPR_NOT_BODY) {
		print_calls_body(p->c, &expr->body, p->safe);
		return true;
	}
	return false;
}

/* Wraps an argument as `{l | l = arg}`, so that an undefined argument yields an
 * empty set. */
static struct ast_term *
print_argument(struct compiler *c, struct ast_term *arg, const struct var_set *safe)
{
	struct var_set vars = { 0 };
	struct ast_term *comp = make_true(c, arg->loc);
	struct ast_term *var;

	vars_collect_term(c->scratch, &vars, VARS_SAFETY, arg);
	VAR_SET_EACH (e, &vars) {
		if (!var_set_has(safe, e->var))
			compile_error(c, REGO_COMPILE, arg->loc, "var " STR_FMT " is undeclared",
			    STR_ARG(var_text(c, e->var)));
	}
	var = make_var(c, var_gen_new(&c->gen), arg->loc);
	comp->kind = TERM_SET_COMP;
	comp->comp = arena_zalloc(c->arena, sizeof(*comp->comp));
	comp->comp->body = body_of_expr(c, expr_eq(c, var, arg, arg->loc));
	comp->comp->term = make_var(c, var->var, arg->loc);
	return comp;
}

static void
rewrite_print(struct compiler *c, struct ast_expr *expr, const struct var_set *safe)
{
	struct ast_term *array = make_true(c, expr->loc), *parts[2];

	array->kind = TERM_ARRAY;
	array->list = make_list(c, expr->call.items + 1, expr->call.n - 1);
	for (size_t i = 0; i < array->list.n; i++)
		array->list.items[i] = print_argument(c, array->list.items[i], safe);
	parts[0] = make_operator(c, STR("internal"), expr->loc);
	list_append(c, &parts[0]->list, make_string(c, STR("print"), expr->loc));
	parts[1] = array;
	expr->call = make_list(c, parts, 2);
}

static void
print_calls_expr(struct compiler *c, struct ast_expr *expr, const struct var_set *known)
{
	struct var_set inside = { 0 };
	struct print_ctx p = { c, &inside };
	struct ast_visitor closures = {
		.term = print_closure_term, .expr = print_closure_expr, .ctx = &p
	};

	if (expr->kind == EXPR_EVERY) /* `every` adds its own variables. */
		var_set_add_all(c->scratch, &inside, known);
	else
		inside = *known;
	ast_walk_expr(&closures, expr);
	if (expr_is(expr, "print"))
		rewrite_print(c, expr, known);
}

/* Adds the variables that an expression binds to `bound` and `known`, and its
 * generated variables to `known` only. */
static void
add_bound_vars(struct compiler *c, struct ast_expr *expr, struct var_set *bound,
    struct var_set *known)
{
	struct var_set outputs = { 0 }, vars = { 0 };

	expr_output_vars(c, expr, bound, &outputs);
	var_set_add_all(c->scratch, bound, &outputs);
	var_set_add_all(c->scratch, known, &outputs);
	vars_collect_expr(c->scratch, &vars, 0, expr);
	VAR_SET_EACH (e, &vars) {
		if (var_is_generated(e->var))
			(void)var_set_add(c->scratch, known, e->var);
	}
}

void
print_calls_body(struct compiler *c, struct ast_body *body, const struct var_set *safe)
{
	struct ast_visitor erase = { .body = erase_in_body, .ctx = c };
	struct var_set known = { 0 }, bound = { 0 };

	if (!c->options->print) {
		ast_walk_body(&erase, body);
		return;
	}
	var_set_add_all(c->scratch, &known, safe);
	var_set_add_all(c->scratch, &bound, safe);
	for (size_t i = 0; i < body->n; i++) {
		print_calls_expr(c, body->exprs[i], &known);
		add_bound_vars(c, body->exprs[i], &bound, &known);
	}
}

static void
print_calls_rule(struct compiler *c, struct ast_rule *rule)
{
	struct var_set safe = { 0 };
	struct print_ctx p = { c, &safe };
	struct ast_visitor erase = { .body = erase_in_body, .ctx = c };
	struct ast_visitor closures = {
		.term = print_closure_term, .expr = print_closure_expr, .ctx = &p
	};

	if (!c->options->print) {
		ast_walk_rule(&erase, rule);
		return;
	}
	root_vars(c, &safe);
	vars_collect_list(c->scratch, &safe, 0, &rule->head.args, 0);
	ast_walk_head(&closures, &rule->head);
	print_calls_body(c, &rule->body, &safe);
}

void
stage_print_calls(struct compiler *c, struct ast_module *module)
{
	compile_each_rule(c, module, print_calls_rule);
}

/* Undefined functions and arity */

static void
arity_error(struct compiler *c, const struct ast_expr *expr, int arity, size_t given)
{
	const struct ast_term *operator = expr->call.items[0];
	const struct builtin *builtin = compile_builtin(c, operator);
	const char *name = ref_text(c, operator);

	if (builtin == NULL) {
		compile_error(c, REGO_TYPE, expr->loc,
		    "function %s has arity %d, got %zu argument%s", name, arity, given,
		    given == 1 ? "" : "s");
		return;
	}
	typing_arity_error(c, expr, builtin);
}

/* Returns true if a `with` modifier on the expression replaces the builtin. */
static bool
is_replaced_here(struct compiler *c, const struct ast_expr *expr, const struct builtin *builtin)
{
	for (size_t i = 0; i < expr->n_with; i++)
		if (compile_builtin(c, expr->with[i].target) == builtin)
			return true;
	return false;
}

static void
check_offline(struct compiler *c, const struct ast_expr *expr, const struct builtin *builtin)
{
	if (builtin != NULL && (builtin->flags & BUILTIN_NETWORK) != 0 &&
	    c->options->offline != NULL && !is_replaced_here(c, expr, builtin))
		compile_error_nonfatal(c, REGO_TYPE, expr->loc, "%s: %s", c->options->offline,
		    builtin->name);
}

static bool
check_call(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct compiler *c = visitor->ctx;
	const struct ast_term *operator;
	size_t given;
	const struct builtin *builtin;
	int arity;

	if (expr->kind != EXPR_CALL)
		return false;
	operator = expr->call.items[0];
	given = expr->call.n - 1;
	builtin = compile_builtin(c, operator);
	if (builtin != NULL && (builtin->flags & BUILTIN_DEPRECATED))
		compile_set_flags(c, HAS_DEPRECATED);
	check_offline(c, expr, builtin);
	if (builtin != NULL && (builtin->flags & BUILTIN_VARIADIC))
		return false;
	arity = compile_arity_resolved(c, operator, builtin);
	if (arity < 0) {
		compile_error(c, REGO_TYPE, expr->loc, "undefined function %s",
		    ref_text(c, operator));
		return true;
	}
	if (expr->generated && !expr_is(expr, "eq")) {
		if (given == (size_t)arity + 1)
			return false;
		arity_error(c, expr, arity, given - 1);
		return true;
	}
	if (given == (size_t)arity || (given == (size_t)arity + 1 && !expr_is(expr, "eq")))
		return false;
	arity_error(c, expr, arity, given);
	return true;
}

void
undefined_funcs_body(struct compiler *c, struct ast_body *body)
{
	struct ast_visitor visitor = { .expr = check_call, .ctx = c };

	ast_walk_body(&visitor, body);
}

static void
undefined_funcs_rule(struct compiler *c, struct ast_rule *rule)
{
	struct ast_visitor visitor = {
		.expr = check_call, .ctx = c, .no_terms = !compile_has(c, HAS_ANY_COMPS)
	};

	ast_walk_rule(&visitor, rule);
}

void
stage_undefined_funcs(struct compiler *c, struct ast_module *module)
{
	if (!c->options->partial)
		compile_each_rule(c, module, undefined_funcs_rule);
}

/* Deprecated builtins */

static bool
deprecated_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct compiler *c = visitor->ctx;
	const struct builtin *builtin;

	if (expr->kind != EXPR_CALL)
		return false;
	builtin = compile_builtin(c, expr->call.items[0]);
	if (builtin != NULL && (builtin->flags & BUILTIN_DEPRECATED))
		compile_error_nonfatal(c, REGO_TYPE, expr->loc,
		    "deprecated built-in function calls in expression: %s", builtin->name);
	return false;
}

void
deprecated_body(struct compiler *c, struct ast_body *body)
{
	struct ast_visitor visitor = { .expr = deprecated_expr, .ctx = c };

	if (c->options->strict)
		ast_walk_body(&visitor, body);
}

static void
deprecated_rule(struct compiler *c, struct ast_rule *rule)
{
	struct ast_visitor visitor = { .expr = deprecated_expr, .ctx = c };

	ast_walk_rule(&visitor, rule);
}

void
stage_deprecated(struct compiler *c, struct ast_module *module)
{
	if (c->options->strict || module->version != REGO_V0)
		compile_each_rule(c, module, deprecated_rule);
}
