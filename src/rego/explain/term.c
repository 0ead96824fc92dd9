/* What an expression is made of, and the values of that. */
#include "rego/compile/compile.h"
#include "rego/syntax/print.h"
#include "rego/syntax/visit.h"
#include "rego/explain/internal.h"

enum { PARTS_MAX = 6 }; /* of an expression that are shown */

static bool
is_variable(const struct ast_term *term, struct str name)
{
	return term->kind == TERM_VAR && str_eq(term->var, name);
}

/* An operator that the compiler has made is a plain name. */
static bool
is_equation(const struct ast_expr *expr)
{
	const struct ast_term *operator= expr->call.items[0];

	return expr->call.n == 3 && operator->kind == TERM_REF &&
	    operator->list.n == 1 &&
	    str_eq_c(operator->list.items[0]->var, "eq");
}

bool
why_gives(const struct ast_expr *expr, struct str var)
{
	const struct ast_list *call = &expr->call;

	if (expr->kind != EXPR_CALL || call->n < 2)
		return false;
	if (is_equation(expr) && is_variable(call->items[1], var))
		return expr->generated || expr->from_assignment;
	return expr->generated && is_variable(call->items[call->n - 1], var);
}

/* The parts of an expression that have a name in the source. */
struct parts {
	struct arena *arena;
	const struct place *place;
	const struct var_set *bound; /* variables that have a value there */
	struct str whole; /* the expression, which is no part of itself */
	const struct ast_term *items[PARTS_MAX];
	size_t n;
};

/* The source of a part; where that is an `else`, what it would be. */
static struct str
part_text(struct arena *arena, const struct ast_term *term)
{
	struct buf text = { 0 };
	struct str ret = term->loc->text;

	if (!why_is_else(ret))
		return ret;
	print_term(term, &text);
	ret = str_from(arena_strndup(arena, text.data, text.len), text.len);
	buf_fini(&text);
	return ret;
}

static void
parts_add(struct parts *parts, const struct ast_term *term)
{
	struct str text = part_text(parts->arena, term);

	if (text.len == 0 || str_eq_c(text, "_") || parts->n == PARTS_MAX)
		return;
	for (size_t i = 0; i < parts->n; i++)
		if (str_eq(part_text(parts->arena, parts->items[i]), text))
			return;
	parts->items[parts->n++] = term;
}

/* What a variable stands for whose own text is all of an `else`. */
static void
add_else_part(struct parts *parts, struct str var)
{
	for (size_t i = 0; i < parts->place->n; i++) {
		const struct ast_expr *expr = parts->place->body->exprs[i];

		if (why_gives(expr, var) && is_equation(expr) &&
		    expr->call.items[2]->kind == TERM_REF)
			parts_add(parts, expr->call.items[2]);
	}
}

/* Keeps the walk out of what is shown whole, and out of closures. */
static bool
visit_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct parts *parts = visitor->ctx;

	switch (term->kind) {
	case TERM_SCALAR:
	case TERM_CALL:
		return true;
	case TERM_VAR:
		if (why_is_else(term->loc->text))
			add_else_part(parts, term->var);
		else if (var_set_has(parts->bound, term->var) &&
		    !str_eq(term->loc->text, parts->whole))
			parts_add(parts, term);
		return true;
	case TERM_REF:
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		parts_add(parts, term);
		return true;
	default:
		return false;
	}
}

static void
find_bound(struct why *w, const struct place *place, struct var_set *ret)
{
	struct ast_body done = { place->body->exprs, place->n };

	vars_of_body(w->arena, ret, VARS_SAFETY,
	    (struct ast_body *)&place->scene->before);
	vars_of_body(w->arena, ret, VARS_SAFETY, &done);
}

static bool
is_bound(const struct var_set *bound, const struct ast_term *term)
{
	return term->kind == TERM_VAR && var_set_has(bound, term->var);
}

/* The first `n` parts of a ref. */
static struct ast_term *
ref_head(struct why *w, const struct ast_term *ref, size_t n)
{
	struct ast_term *head = arena_memdup(w->arena, ref, sizeof(*ref));

	head->list.n = n;
	return head;
}

/* `some x in xs` has become `x = xs[i]`, in the place of xs. */
static void
domains_only(struct why *w, struct parts *parts)
{
	for (size_t i = 0; i < parts->n; i++) {
		const struct ast_term *term = parts->items[i];
		const struct ast_term *last;

		if (term->kind != TERM_REF || term->list.n < 2)
			continue;
		last = term->list.items[term->list.n - 1];
		if (last->kind == TERM_VAR)
			parts->items[i] = ref_head(w, term, term->list.n - 1);
	}
}

/* The operands of an expression; those of a call without its operator. */
static void
find_parts(struct why *w, const struct place *place,
    const struct ast_expr *expr, const struct var_set *bound, struct parts *ret)
{
	struct ast_visitor visitor = { .term = visit_term, .ctx = ret };

	*ret = (struct parts){ .arena = w->arena, .place = place,
		.bound = bound, .whole = expr->loc->text };
	/* A variable on its own is a condition about its value. */
	if (expr->kind == EXPR_TERM && expr->term->kind == TERM_VAR)
		ret->whole = (struct str){ 0 };
	if (expr->kind == EXPR_TERM)
		ast_walk_term(&visitor, expr->term);
	else if (expr->kind == EXPR_EVERY)
		ast_walk_term(&visitor, expr->every->domain);
	if (expr->kind != EXPR_CALL)
		return;
	/* What a variable is given is its value. */
	for (size_t i = 1; i < expr->call.n; i++)
		if (i == 1 || !expr->from_assignment ||
		    !is_bound(bound, expr->call.items[1]))
			ast_walk_term(&visitor, expr->call.items[i]);
	if (str_starts_with(expr->loc->text, STR("some ")))
		domains_only(w, ret);
}

void
why_parts(struct why *w, const struct place *place, const struct ast_expr *expr)
{
	struct var_set bound = { 0 };
	struct parts parts;

	find_bound(w, place, &bound);
	find_parts(w, place, expr, &bound, &parts);
	for (size_t i = 0; i < parts.n; i++) {
		struct vm_rows rows = { 0 };

		IGNORE_RESULT(why_ask_term(w, place, expr, parts.items[i], &rows));
		buf_add_c(w->out, i == 0 ? ", where " : ", ");
		why_source(w, part_text(w->arena, parts.items[i]));
		buf_add_c(w->out, " is ");
		why_values(w, &rows, 0);
	}
}

/* -- what is missing ---------------------------------------------------------- */

/* The key of an object that is nearest to one that it has not; NULL where none
 * is near. */
static const struct value *
near_key(struct value object, struct value key)
{
	unsigned best = MAX(key.len / 3, 1);
	const struct value *found = NULL;

	for (uint32_t i = 0; i < object.len; i++) {
		const struct value *other = &object.pairs[i].key;
		unsigned distance;

		if (other->tag != VALUE_STRING)
			continue;
		distance = str_distance(value_str(*other), value_str(key));
		if (distance <= best && (found == NULL || distance < best)) {
			best = distance;
			found = other;
		}
	}
	return found;
}

static void
note_near(struct why *w, struct str path, struct value key, struct value near)
{
	if (w->near == NULL && str_starts_with(path, STR("input")))
		w->near = arena_printf(w->arena, STR_FMT " has no \"" STR_FMT
		    "\": did you mean \"" STR_FMT "\"?", STR_ARG(path),
		    STR_ARG(value_str(key)), STR_ARG(value_str(near)));
}

static void
tell_absent(struct why *w, unsigned indent, const struct ast_term *ref,
    size_t n, struct value at)
{
	struct value key = ref->list.items[n]->scalar;
	const struct value *near = NULL;
	struct buf path = { 0 };
	struct ast_list head = { ref->list.items, n };

	if (!why_begin(w, indent))
		return;
	plan_print_path(&head, 0, &path);
	if (at.tag == VALUE_OBJECT && key.tag == VALUE_STRING)
		near = near_key(at, key);
	buf_printf(w->out, "%s ", path.len > 0 && !var_is_generated(
	    buf_str(&path)) ? buf_cstr(&path) : "it");
	if (!value_is_collection(at)) {
		buf_printf(w->out, "is %s, which has no ", value_type_name(at));
		why_value(w, key);
	} else {
		buf_add_c(w->out, "has no ");
		why_value(w, key);
	}
	if (near != NULL) {
		buf_add_c(w->out, "; hint: it has ");
		why_value(w, *near);
		note_near(w, buf_str(&path), key, *near);
	}
	why_end(w);
	buf_fini(&path);
}

/* The first part of a ref into data at which there is neither a document nor a
 * package or rule. All of data is not evaluated for that. */
static void
tell_data(struct why *w, unsigned indent, const struct ast_term *ref)
{
	const struct rule_node *node = w->plan->compiled->root;
	struct value base = w->eval.data;

	for (size_t i = 1; i < ref->list.n; i++) {
		struct value key = ref->list.items[i]->scalar;

		if (node != NULL && node->n_rules > 0)
			return; /* which is told as a rule */
		if (node != NULL)
			node = rule_node_child(node, key);
		base = value_get(base, key);
		if (node != NULL || value_defined(base))
			continue;
		if (why_begin(w, indent)) {
			struct ast_list head = { ref->list.items, i };

			plan_print_path(&head, 0, w->out);
			buf_add_c(w->out, " has no ");
			why_value(w, key);
			why_end(w);
		}
		return;
	}
}

/* Says how far a ref of constants leads. Rules on its way are told elsewhere. */
static void
tell_ref(struct why *w, unsigned indent, const struct place *place,
    const struct ast_expr *expr, const struct ast_term *ref)
{
	const struct ast_term *head = ref->list.items[0];
	struct vm_rows rows;
	size_t n = ref->list.n;

	if (n < 2 || why_ask_term(w, place, expr, ref, &rows))
		return;
	for (size_t i = 1; i < n; i++)
		if (ref->list.items[i]->kind != TERM_SCALAR)
			return;
	if (head->kind == TERM_VAR && str_eq_c(head->var, "data")) {
		tell_data(w, indent, ref);
		return;
	}
	while (--n > 0) {
		struct ast_term *part = ref_head(w, ref, n);

		if (!why_ask_term(w, place, expr, part, &rows))
			continue;
		tell_absent(w, indent, ref, n, rows.list.items[0].values[0]);
		return;
	}
	if (head->kind == TERM_VAR && str_eq_c(head->var, "input"))
		why_line(w, indent, "there is no input");
}

void
tell_missing(struct why *w, unsigned indent, const struct place *place,
    const struct ast_expr *expr)
{
	struct var_set bound = { 0 };
	struct parts parts;

	find_bound(w, place, &bound);
	find_parts(w, place, expr, &bound, &parts);
	for (size_t i = 0; i < parts.n; i++)
		if (parts.items[i]->kind == TERM_REF)
			tell_ref(w, indent, place, expr, parts.items[i]);
}

/* -- types --------------------------------------------------------------------- */

static bool
is_number_text(struct why *w, struct value v)
{
	struct value number;

	return v.tag == VALUE_STRING &&
	    value_number_parse(w->arena, value_str(v), &number, NULL) == OK;
}

void
tell_types(struct why *w, unsigned indent, const struct place *place,
    const struct ast_expr *expr)
{
	struct vm_rows rows;
	struct value a, b;

	if (expr->kind != EXPR_CALL || expr->call.n < 3 ||
	    compiled_find(w->plan->compiled, expr->call.items[0]) != NULL ||
	    !why_ask_terms(w, place, expr, expr->call.items + 1, 2, &rows))
		return;
	a = rows.list.items[0].values[0];
	b = rows.list.items[0].values[1];
	if ((value_is_number(a) && is_number_text(w, b)) ||
	    (value_is_number(b) && is_number_text(w, a)))
		why_line(w, indent, "hint: one is a number and one a string; "
		    "to_number() makes a number of a string");
}
