/* Conditions: which one of a body fails, and those that hold. */
#include "rego/explain/internal.h"

/* -- what was written ---------------------------------------------------------- */

static bool
is_inside(const struct ast_loc *inner, const struct ast_loc *outer)
{
	return inner->offset >= outer->offset &&
	    inner->offset < outer->offset + outer->text.len;
}

const struct ast_expr *
body_written(const struct ast_body *body, const struct ast_expr *expr)
{
	const struct ast_expr *found = NULL;

	if (!expr->generated || expr->loc->text.len == 0)
		return expr;
	for (size_t i = 0; i < body->n; i++) {
		const struct ast_expr *other = body->exprs[i];

		if (!other->generated && is_inside(expr->loc, other->loc) &&
		    (found == NULL ||
			other->loc->text.len < found->loc->text.len))
			found = other;
	}
	return found != NULL ? found : expr;
}

size_t
body_reach(struct why *w, const struct scene *scene,
    const struct ast_body *body)
{
	struct place place = { scene, body, body->n };
	size_t holds = 0, fails = body->n;

	if (why_ask_holds(w, &place))
		return body->n;
	while (fails - holds > 1) {
		place.n = holds + (fails - holds) / 2;
		if (why_ask_holds(w, &place))
			holds = place.n;
		else
			fails = place.n;
	}
	return holds;
}

/* -- one that fails ------------------------------------------------------------ */

static void
tell_body(struct why *w, unsigned indent, const struct scene *scene,
    const struct ast_body *body)
{
	size_t n = body_reach(w, scene, body);

	if (n == body->n) {
		tell_holding(w, indent, scene, body);
		return;
	}
	if (!why_begin(w, indent))
		return;
	tell_failing(w, indent, &(struct place){ scene, body, n });
}

/* The first member of an `every`'s domain for which its body fails. */
static void
tell_every(struct why *w, unsigned indent, const struct place *place,
    const struct ast_expr *expr)
{
	const struct ast_every *every = expr->every;
	struct scene scene = why_scene_inside(w, place, expr);
	struct ast_body none = { 0 };
	struct place inside = { &scene, &none, 0 };
	struct vm_rows rows;
	struct value domain;

	if (!why_ask_term(w, &inside, NULL, every->domain, &rows)) {
		why_line(w, indent, "what it goes through is undefined");
		return;
	}
	domain = rows.list.items[0].values[0];
	if (!value_is_collection(domain)) {
		why_line(w, indent, "what it goes through is no collection: %s",
		    value_type_name(domain));
		return;
	}
	for (uint32_t i = 0; i < domain.len && !w->stopped; i++) {
		struct scene member = scene;
		struct value key = domain.tag == VALUE_OBJECT ?
		    domain.pairs[i].key : domain.tag == VALUE_SET ?
		    domain.items[i] : value_int(i);
		struct value v = domain.tag == VALUE_OBJECT ?
		    domain.pairs[i].val : domain.items[i];

		if (every->key != NULL)
			why_scene_add(w, &member, make_equation(w, every->key,
			    make_constant(w, key)));
		why_scene_add(w, &member, make_equation(w, every->value,
		    make_constant(w, v)));
		if (body_reach(w, &member, &every->body) == every->body.n)
			continue;
		if (why_begin(w, indent)) {
			buf_add_c(w->out, "not for ");
			why_value(w, v);
			why_end(w);
		}
		tell_body(w, indent + 1, &member, &every->body);
		return;
	}
}

/* An empty comprehension is behind many a count that is too small: those of an
 * expression, or with NULL those of all that holds. */
static void
tell_comprehensions(struct why *w, unsigned indent, const struct place *place,
    const struct ast_expr *written)
{
	for (size_t i = 0; i < place->n; i++) {
		struct ast_expr *expr = place->body->exprs[i];
		struct place before = { place->scene, place->body, i };
		const struct ast_term *comp;
		struct scene scene;
		struct vm_rows rows;

		if (!expr->generated || expr->kind != EXPR_CALL ||
		    expr->call.n != 3 ||
		    (written != NULL && !is_inside(expr->loc, written->loc)))
			continue;
		comp = expr->call.items[2];
		if ((comp->kind != TERM_ARRAY_COMP &&
			comp->kind != TERM_SET_COMP &&
			comp->kind != TERM_OBJECT_COMP) ||
		    !why_ask_term(w, &before, expr, comp, &rows) ||
		    rows.list.items[0].values[0].len > 0)
			continue;
		scene = why_scene_inside(w, &before, expr);
		if (!why_begin(w, indent))
			return;
		why_source(w, comp->loc->text);
		buf_add_c(w->out, " has no members:");
		why_end(w);
		tell_body(w, indent + 1, &scene, &comp->comp->body);
	}
}

/* What is behind a condition that fails. */
static void
tell_behind(struct why *w, unsigned indent, const struct place *place,
    const struct ast_expr *expr, const struct ast_expr *written)
{
	struct scene scene;

	switch (expr->kind) {
	case EXPR_EVERY:
		tell_every(w, indent, place, expr);
		return;
	case EXPR_NOT_BODY:
		scene = why_scene_inside(w, place, expr);
		tell_body(w, indent, &scene, &expr->body);
		return;
	default:
		tell_types(w, indent, place, expr);
		tell_missing(w, indent, place, expr);
		tell_comprehensions(w, indent, place, written);
		tell_rules_of(w, indent, place, expr);
		return;
	}
}

void
tell_failing(struct why *w, unsigned indent, const struct place *place)
{
	const struct ast_expr *expr = place->body->exprs[place->n];
	const struct ast_expr *written = body_written(place->body, expr);
	const char *failure, *builtin;
	struct place next = { place->scene, place->body, place->n + 1 };

	IGNORE_RESULT(why_ask_holds(w, &next));
	failure = w->failure;
	builtin = w->builtin_error;
	if (written->loc->row != 0)
		buf_printf(w->out, "line %u: ", written->loc->row);
	if (written->generated && written->loc->text.len > 0)
		buf_add_c(w->out, "the value ");
	why_source(w, written->loc->text);
	if (failure != NULL) {
		buf_printf(w->out, " fails: %s", failure);
		why_end(w);
		return;
	}
	/* A query tests the value that it has caught of an expression. */
	if (expr->generated && expr->kind == EXPR_TERM)
		expr = written;
	why_parts(w, place, expr);
	if (builtin != NULL)
		buf_printf(w->out, ": %s", builtin);
	why_end(w);
	tell_behind(w, indent + 1, place, expr, written);
}

/* -- those that hold ----------------------------------------------------------- */

void
tell_holding(struct why *w, unsigned indent, const struct scene *scene,
    const struct ast_body *body)
{
	struct place place = { scene, body, body->n };
	unsigned n = 0;

	for (size_t i = 0; i < body->n && n < WHY_CONDITIONS_MAX; i++) {
		const struct ast_expr *expr = body->exprs[i];

		if (expr->generated || expr->loc->row == 0 ||
		    (expr->kind == EXPR_TERM &&
			expr->term->kind == TERM_SCALAR))
			continue;
		n++;
		if (!why_begin(w, indent))
			return;
		buf_printf(w->out, "line %u: ", expr->loc->row);
		why_source(w, expr->loc->text);
		why_parts(w, &place, expr);
		why_end(w);
	}
	tell_comprehensions(w, indent, &place, NULL);
}
