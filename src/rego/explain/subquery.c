/* Builds and runs the subqueries that probe a prefix of a body. */
#include "rego/explain/internal.h"

/* AST construction */

struct ast_term *
explain_new_constant(struct explainer *ex, struct value v)
{
	struct ast_term *term = ast_new_term(ex->arena, TERM_SCALAR);

	term->scalar = v;
	return term;
}

static struct ast_term *
make_variable(struct explainer *ex, struct str name)
{
	struct ast_term *term = ast_new_term(ex->arena, TERM_VAR);

	term->var = name;
	return term;
}

struct ast_expr *
explain_new_equation(struct explainer *ex, struct ast_term *a, struct ast_term *b)
{
	struct ast_expr *expr = ast_new_expr(ex->arena, EXPR_CALL);
	struct ast_term *operator = ast_new_term(ex->arena, TERM_REF);
	struct ast_term *name = make_variable(ex, STR("eq"));

	operator->list.items = arena_memdup(ex->arena, &name, sizeof(name));
	operator->list.n = 1;
	expr->generated = true;
	expr->call.n = 3;
	expr->call.items = arena_array(ex->arena, 3, sizeof(operator));
	expr->call.items[0] = operator;
	expr->call.items[1] = a;
	expr->call.items[2] = b;
	return expr;
}

static struct str
fresh_name(struct explainer *ex)
{
	return str_from_c(arena_printf(ex->arena, "$why%u", ex->names++));
}

/* Returns the expression with the given `with` modifiers before its own. */
static struct ast_expr *
apply_withs(struct explainer *ex, const struct ast_with *with, size_t n_with, struct ast_expr *expr)
{
	struct ast_expr *copy;

	if (n_with == 0)
		return expr;
	copy = arena_memdup(ex->arena, expr, sizeof(*expr));
	copy->n_with = n_with + expr->n_with;
	copy->with = arena_array(ex->arena, copy->n_with, sizeof(*with));
	for (size_t i = 0; i < copy->n_with; i++)
		copy->with[i] = i < n_with ? with[i] : expr->with[i - n_with];
	return copy;
}

/* Contexts */

static struct ast_body
prefix_body(struct explainer *ex, const struct prefix *prefix, size_t more)
{
	const struct context *context = prefix->context;
	struct ast_body body = { 0 };

	body.exprs = arena_array(ex->arena, context->before.n + prefix->n + more,
	    sizeof(struct ast_expr *));
	for (size_t i = 0; i < context->before.n; i++)
		body.exprs[body.n++] = context->before.exprs[i];
	for (size_t i = 0; i < prefix->n; i++)
		body.exprs[body.n++] = apply_withs(ex, context->with, context->n_with,
		    prefix->body->exprs[i]);
	return body;
}

static void
join_withs(struct explainer *ex, struct context *context, const struct context *outer,
    const struct ast_with *more, size_t n_more)
{
	struct ast_with *with = arena_array(ex->arena, outer->n_with + n_more, sizeof(*with));

	for (size_t i = 0; i < outer->n_with; i++)
		with[i] = outer->with[i];
	for (size_t i = 0; i < n_more; i++)
		with[outer->n_with + i] = more[i];
	context->with = with;
	context->n_with = outer->n_with + n_more;
}

struct context
context_nested(struct explainer *ex, const struct prefix *prefix, const struct ast_expr *expr)
{
	struct context context = { .before = prefix_body(ex, prefix, 0) };

	join_withs(ex, &context, prefix->context, expr->with, expr->n_with);
	return context;
}

static bool
is_document(const struct ast_term *target)
{
	const struct ast_term *head = target->kind == TERM_REF ? target->list.items[0] : target;

	return head->kind == TERM_VAR && var_is_root(head->var);
}

struct context
context_detached(struct explainer *ex, const struct prefix *prefix, const struct ast_expr *expr)
{
	struct ast_with *with = arena_array(ex->arena, expr->n_with, sizeof(*with));
	struct context context = { 0 };

	for (size_t i = 0; i < expr->n_with; i++) {
		struct vm_rows rows;

		with[i] = expr->with[i];
		/* The replacement of a function may be a function, so keep the ref. */
		if (with[i].value->kind == TERM_REF && !is_document(with[i].target))
			continue;
		if (subquery_term(ex, prefix, NULL, with[i].value, &rows))
			with[i].value = explain_new_constant(ex, rows.list.items[0].values[0]);
	}
	join_withs(ex, &context, prefix->context, with, expr->n_with);
	return context;
}

void
context_add(struct explainer *ex, struct context *context, struct ast_expr *expr)
{
	struct ast_body more = { 0 };

	more.exprs = arena_array(ex->arena, context->before.n + 1, sizeof(struct ast_expr *));
	for (size_t i = 0; i < context->before.n; i++)
		more.exprs[more.n++] = context->before.exprs[i];
	more.exprs[more.n++] = apply_withs(ex, context->with, context->n_with, expr);
	context->before = more;
}

/* Running subqueries */

/* Returns the first line of an error. The rest lists conflicting values, which
 * the explanation already shows. */
static const char *
first_line(struct explainer *ex, const char *text)
{
	size_t n = strcspn(text, "\n");

	return arena_strndup(ex->arena, text, n > 0 && text[n - 1] == ':' ? n - 1 : n);
}

static void
record_failure(struct explainer *ex, enum err e, const struct rego_errors *errors)
{
	const struct rego_error *error = &vec_last(&errors->list);

	if (e == ERR_LIMIT || e == ERR_CANCELLED)
		ex->stopped = true;
	ex->failure = arena_printf(ex->arena, "%s: %s", rego_code_text(error->code),
	    first_line(ex, error->text));
}

/* Runs a query and deducts the fuel that it used. Returns true if it has solutions. */
static bool
run_subquery(struct explainer *ex, const struct compiled_query *query, struct vm_rows *ret)
{
	struct rego_errors errors = { .arena = ex->arena };
	struct rego_errors builtins = { .arena = ex->arena, .limit = 1 };
	struct rego_eval eval = ex->eval;
	struct vm_rows rows = { 0 };
	struct ir_func *func;
	uint64_t used = 0;
	enum err e;

	ex->failure = ex->builtin_error = NULL;
	if (ex->stopped)
		return false;
	eval.fuel_used = &used;
	eval.builtin_errors = &builtins;
	e = plan_query(ex->plan, ex->arena, query, &func, &errors);
	if (e == OK)
		e = vm_run(&ex->plan->program, func, &eval, ex->arena, &rows, &errors);
	ex->eval.limits.fuel -= MIN(used, ex->eval.limits.fuel - 1);
	if (e != OK) {
		record_failure(ex, e, &errors);
		return false;
	}
	if (builtins.list.n > 0)
		ex->builtin_error = first_line(ex, builtins.list.items[0].text);
	*ret = rows;
	return rows.list.n > 0;
}

bool
subquery_body(struct explainer *ex, const struct prefix *prefix, const struct query_var *vars,
    size_t n_vars, struct vm_rows *ret)
{
	struct compiled_query query = {
		.body = prefix_body(ex, prefix, 0),
		.vars = (struct query_var *)vars,
		.n_vars = n_vars,
	};

	return run_subquery(ex, &query, ret);
}

bool
subquery_holds(struct explainer *ex, const struct prefix *prefix)
{
	struct vm_rows rows;

	return subquery_body(ex, prefix, NULL, 0, &rows);
}

bool
subquery_terms(struct explainer *ex, const struct prefix *prefix, const struct ast_expr *expr,
    struct ast_term *const *terms, size_t n, struct vm_rows *ret)
{
	const struct context *context = prefix->context;
	struct compiled_query query = { .body = prefix_body(ex, prefix, n), .n_vars = n };

	query.vars = arena_zalloc(ex->arena, n * sizeof(*query.vars));
	for (size_t i = 0; i < n; i++) {
		struct ast_expr *equation;

		query.vars[i].var = fresh_name(ex);
		equation = explain_new_equation(ex, make_variable(ex, query.vars[i].var), terms[i]);
		if (expr != NULL) {
			equation->with = expr->with;
			equation->n_with = expr->n_with;
		}
		query.body.exprs[query.body.n++] = apply_withs(ex, context->with, context->n_with,
		    equation);
	}
	return run_subquery(ex, &query, ret);
}

bool
subquery_term(struct explainer *ex, const struct prefix *prefix, const struct ast_expr *expr,
    const struct ast_term *term, struct vm_rows *ret)
{
	struct ast_term *one = (struct ast_term *)term;

	return subquery_terms(ex, prefix, expr, &one, 1, ret);
}
