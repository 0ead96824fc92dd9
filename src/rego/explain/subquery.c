/* Questions: small queries over a part of a body, run like any other. */
#include "rego/explain/internal.h"

/* -- syntax that is made ------------------------------------------------------ */

struct ast_term *
make_constant(struct why *w, struct value v)
{
	struct ast_term *term = ast_new_term(w->arena, TERM_SCALAR);

	term->scalar = v;
	return term;
}

static struct ast_term *
make_variable(struct why *w, struct str name)
{
	struct ast_term *term = ast_new_term(w->arena, TERM_VAR);

	term->var = name;
	return term;
}

struct ast_expr *
make_equation(struct why *w, struct ast_term *a, struct ast_term *b)
{
	struct ast_expr *expr = ast_new_expr(w->arena, EXPR_CALL);
	struct ast_term *operator= ast_new_term(w->arena, TERM_REF);
	struct ast_term *name = make_variable(w, STR("eq"));

	operator->list.items = arena_memdup(w->arena, &name, sizeof(name));
	operator->list.n = 1;
	expr->generated = true;
	expr->call.n = 3;
	expr->call.items = arena_array(w->arena, 3, sizeof(operator));
	expr->call.items[0] = operator;
	expr->call.items[1] = a;
	expr->call.items[2] = b;
	return expr;
}

static struct str
fresh_name(struct why *w)
{
	return str_from_c(arena_printf(w->arena, "$why%u", w->names++));
}

/* The expression in a world: the `with`s of the world come first. */
static struct ast_expr *
in_world(struct why *w, const struct ast_with *with, size_t n_with,
    struct ast_expr *expr)
{
	struct ast_expr *copy;

	if (n_with == 0)
		return expr;
	copy = arena_memdup(w->arena, expr, sizeof(*expr));
	copy->n_with = n_with + expr->n_with;
	copy->with = arena_array(w->arena, copy->n_with, sizeof(*with));
	for (size_t i = 0; i < copy->n_with; i++)
		copy->with[i] = i < n_with ? with[i] : expr->with[i - n_with];
	return copy;
}

/* -- scenes ------------------------------------------------------------------- */

static struct ast_body
place_body(struct why *w, const struct place *place, size_t more)
{
	const struct scene *scene = place->scene;
	struct ast_body body = { 0 };

	body.exprs = arena_array(w->arena, scene->before.n + place->n + more,
	    sizeof(struct ast_expr *));
	for (size_t i = 0; i < scene->before.n; i++)
		body.exprs[body.n++] = scene->before.exprs[i];
	for (size_t i = 0; i < place->n; i++)
		body.exprs[body.n++] = in_world(w, scene->with, scene->n_with,
		    place->body->exprs[i]);
	return body;
}

static void
join_withs(struct why *w, struct scene *scene, const struct scene *outer,
    const struct ast_with *more, size_t n_more)
{
	struct ast_with *with = arena_array(w->arena, outer->n_with + n_more,
	    sizeof(*with));

	for (size_t i = 0; i < outer->n_with; i++)
		with[i] = outer->with[i];
	for (size_t i = 0; i < n_more; i++)
		with[outer->n_with + i] = more[i];
	scene->with = with;
	scene->n_with = outer->n_with + n_more;
}

struct scene
why_scene_inside(struct why *w, const struct place *place,
    const struct ast_expr *expr)
{
	struct scene scene = { .before = place_body(w, place, 0) };

	join_withs(w, &scene, place->scene, expr->with, expr->n_with);
	return scene;
}

static bool
is_document(const struct ast_term *target)
{
	const struct ast_term *head = target->kind == TERM_REF ?
	    target->list.items[0] : target;

	return head->kind == TERM_VAR && var_is_root(head->var);
}

struct scene
why_scene_apart(struct why *w, const struct place *place,
    const struct ast_expr *expr)
{
	struct ast_with *with = arena_array(w->arena, expr->n_with,
	    sizeof(*with));
	struct scene scene = { 0 };

	for (size_t i = 0; i < expr->n_with; i++) {
		struct vm_rows rows;

		with[i] = expr->with[i];
		/* What replaces a function may be one, and stays a name. */
		if (with[i].value->kind == TERM_REF &&
		    !is_document(with[i].target))
			continue;
		if (why_ask_term(w, place, NULL, with[i].value, &rows))
			with[i].value = make_constant(w,
			    rows.list.items[0].values[0]);
	}
	join_withs(w, &scene, place->scene, with, expr->n_with);
	return scene;
}

void
why_scene_add(struct why *w, struct scene *scene, struct ast_expr *expr)
{
	struct ast_body more = { 0 };

	more.exprs = arena_array(w->arena, scene->before.n + 1,
	    sizeof(struct ast_expr *));
	for (size_t i = 0; i < scene->before.n; i++)
		more.exprs[more.n++] = scene->before.exprs[i];
	more.exprs[more.n++] = in_world(w, scene->with, scene->n_with, expr);
	scene->before = more;
}

/* -- asking ------------------------------------------------------------------- */

/* What follows, the values of a conflict, would be shown twice. */
static const char *
first_line(struct why *w, const char *text)
{
	size_t n = strcspn(text, "\n");

	return arena_strndup(w->arena, text,
	    n > 0 && text[n - 1] == ':' ? n - 1 : n);
}

static void
note_failure(struct why *w, enum err e, const struct rego_errors *errors)
{
	const struct rego_error *error = &vec_last(&errors->list);

	if (e == ERR_LIMIT || e == ERR_CANCELLED)
		w->stopped = true;
	w->failure = arena_printf(w->arena, "%s: %s",
	    rego_code_text(error->code), first_line(w, error->text));
}

/* Runs a body; the limits shrink by what it needed. */
static bool
ask(struct why *w, const struct compiled_query *query, struct vm_rows *ret)
{
	struct rego_errors errors = { .arena = w->arena };
	struct rego_errors builtins = { .arena = w->arena, .limit = 1 };
	struct rego_eval eval = w->eval;
	struct vm_rows rows = { 0 };
	struct ir_func *func;
	uint64_t used = 0;
	enum err e;

	w->failure = w->builtin_error = NULL;
	if (w->stopped)
		return false;
	eval.fuel_used = &used;
	eval.builtin_errors = &builtins;
	e = plan_query(w->plan, w->arena, query, &func, &errors);
	if (e == OK)
		e = vm_run(&w->plan->program, func, &eval, w->arena, &rows,
		    &errors);
	w->eval.limits.fuel -= MIN(used, w->eval.limits.fuel - 1);
	if (e != OK) {
		note_failure(w, e, &errors);
		return false;
	}
	if (builtins.list.n > 0)
		w->builtin_error = first_line(w, builtins.list.items[0].text);
	*ret = rows;
	return rows.list.n > 0;
}

bool
why_ask_body(struct why *w, const struct place *place,
    const struct query_var *vars, size_t n_vars, struct vm_rows *ret)
{
	struct compiled_query query = {
		.body = place_body(w, place, 0),
		.vars = (struct query_var *)vars,
		.n_vars = n_vars,
	};

	return ask(w, &query, ret);
}

bool
why_ask_holds(struct why *w, const struct place *place)
{
	struct vm_rows rows;

	return why_ask_body(w, place, NULL, 0, &rows);
}

bool
why_ask_terms(struct why *w, const struct place *place,
    const struct ast_expr *expr, struct ast_term *const *terms, size_t n,
    struct vm_rows *ret)
{
	const struct scene *scene = place->scene;
	struct compiled_query query = { .body = place_body(w, place, n),
		.n_vars = n };

	query.vars = arena_zalloc(w->arena, n * sizeof(*query.vars));
	for (size_t i = 0; i < n; i++) {
		struct ast_expr *equation;

		query.vars[i].var = fresh_name(w);
		equation = make_equation(w, make_variable(w, query.vars[i].var),
		    terms[i]);
		if (expr != NULL) {
			equation->with = expr->with;
			equation->n_with = expr->n_with;
		}
		query.body.exprs[query.body.n++] = in_world(w, scene->with,
		    scene->n_with, equation);
	}
	return ask(w, &query, ret);
}

bool
why_ask_term(struct why *w, const struct place *place,
    const struct ast_expr *expr, const struct ast_term *term,
    struct vm_rows *ret)
{
	struct ast_term *one = (struct ast_term *)term;

	return why_ask_terms(w, place, expr, &one, 1, ret);
}
