/* Prints a failed expression with the values of its variables below it, in the
 * style of a power assert (`opa test --var-values`):
 *     x == y[1]
 *     |    |
 *     |    2
 *     1
 * Locations point into the module's source, so the start of the line can be
 * read at negative offsets from them. */
#include <stdlib.h>

#include "rego/syntax/print.h"
#include "rego/syntax/visit.h"
#include "rego/tool/trace.h"

enum {
	FAIL_VALUE_MAX = 64, /* bytes printed per value */
	FAIL_VARS_MAX = 200,
};

struct shown_var {
	struct str title;
	struct value value; /* undefined if the variable is unbound */
	const struct ast_loc *loc;
};

struct shown_vars {
	const struct trace_item *item;
	struct shown_var list[FAIL_VARS_MAX];
	size_t n;
	bool include_unbound; /* also list unbound variables, as undefined */
};

static struct value
lookup_var(const struct shown_vars *vars, struct str raw)
{
	for (size_t i = vars->item->event.n_vars; i > 0; i--)
		if (str_eq(vars->item->vars[i - 1].raw, raw))
			return vars->item->vars[i - 1].value;
	return VALUE_UNDEF;
}

/* Adds a variable to the list. The first defined value for a name is kept. */
static void
add_var(struct shown_vars *vars, const struct ast_term *term, struct value value)
{
	const struct shown_var var = { term->loc->text, value, term->loc };

	if (term->loc->row == 0 || term->loc->text.len == 0)
		return;
	for (size_t i = 0; i < vars->n; i++) {
		if (!str_eq(vars->list[i].title, var.title))
			continue;
		if (!value_defined(vars->list[i].value))
			vars->list[i] = var;
		return;
	}
	if (vars->n < FAIL_VARS_MAX)
		vars->list[vars->n++] = var;
}

/* Returns the value that a ref into a variable selects, or undefined. */
static struct value
select_value(const struct shown_vars *vars, const struct ast_list *ref)
{
	struct value v;

	if (ref->n < 2 || ref->items[0]->kind != TERM_VAR)
		return VALUE_UNDEF;
	v = lookup_var(vars, ref->items[0]->var);
	for (size_t i = 1; i < ref->n && value_defined(v); i++) {
		const struct ast_term *part = ref->items[i];
		struct value key = part->kind == TERM_SCALAR ? part->scalar :
		    part->kind == TERM_VAR		     ? lookup_var(vars, part->var) :
							       VALUE_UNDEF;

		v = value_defined(key) ? value_get(v, key) : VALUE_UNDEF;
	}
	return v;
}

static struct value
rule_value(const struct shown_vars *vars, const struct ast_term *ref)
{
	struct value value = VALUE_UNDEF;
	struct buf path = { 0 };

	print_term(ref, &path);
	for (size_t i = 0; i < vars->item->shown.n; i++)
		if (str_eq(vars->item->shown.items[i].name, buf_str(&path)))
			value = vars->item->shown.items[i].value;
	buf_fini(&path);
	return value;
}

static bool
collect_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct shown_vars *vars = visitor->ctx;
	struct value v;

	/* A comprehension's variables are out of scope here. */
	if (ast_is_comp(term))
		return true;
	if (term->kind == TERM_CALL) {
		for (size_t i = 1; i < term->list.n; i++)
			ast_walk_term(visitor, term->list.items[i]);
		return true;
	}
	if (term->kind == TERM_REF) {
		v = str_eq_c(term->list.items[0]->var, "data") ? rule_value(vars, term) :
								 select_value(vars, &term->list);
		if (value_defined(v))
			add_var(vars, term, v);
		return false;
	}
	if (term->kind != TERM_VAR)
		return false;
	v = lookup_var(vars, term->var);
	if (value_defined(v) || vars->include_unbound)
		add_var(vars, term, v);
	return false;
}

static void
collect_expr(struct shown_vars *vars, struct ast_expr *expr)
{
	struct ast_visitor visitor = { .term = collect_term, .ctx = vars };

	if (expr->kind == EXPR_CALL)
		for (size_t i = 1; i < expr->call.n; i++)
			ast_walk_term(&visitor, expr->call.items[i]);
	else
		ast_walk_expr_terms(&visitor, expr);
	for (size_t i = 0; i < expr->n_with; i++)
		ast_walk_term(&visitor, expr->with[i].value);
}

static bool
is_inside(const struct ast_loc *at, const struct ast_loc *loc)
{
	return at->row >= loc->row && at->offset >= loc->offset &&
	    at->offset + at->text.len <= loc->offset + loc->text.len;
}

/* Returns true if the source text of `expr` contains `other`, not counting the
 * values of its `with` modifiers. */
static bool
contains_expr(const struct ast_expr *expr, const struct ast_expr *other)
{
	for (size_t i = 0; i < expr->n_with; i++)
		if (is_inside(other->loc, expr->with[i].value->loc))
			return false;
	return is_inside(other->loc, expr->loc);
}

/* Returns the user-written expression from which the compiler generated `expr`,
 * or `expr` itself. */
static const struct ast_expr *
source_expr(const struct ast_expr *expr, const struct ast_body *body)
{
	for (size_t i = 0; expr->generated && body != NULL && i < body->n; i++)
		if (!body->exprs[i]->generated && contains_expr(body->exprs[i], expr))
			return body->exprs[i];
	return expr;
}

static int
by_position(const void *a, const void *b)
{
	const struct shown_var *x = a, *y = b;

	if (x->loc->col != y->loc->col)
		return x->loc->col < y->loc->col ? -1 : 1;
	if (x->loc->row != y->loc->row)
		return x->loc->row > y->loc->row ? -1 : 1;
	return str_cmp(x->title, y->title);
}

static int
by_title(const void *a, const void *b)
{
	return str_cmp(((const struct shown_var *)a)->title, ((const struct shown_var *)b)->title);
}

/* -- printing ------------------------------------------------------------- */

/* Returns the byte at column `col` of the line of `loc`, or a space at or after
 * `loc`. */
static char
column_byte(const struct ast_loc *loc, unsigned col)
{
	return col < loc->col ? loc->text.p[(ptrdiff_t)col - (ptrdiff_t)loc->col] : ' ';
}

static void
pad(const struct ast_loc *loc, unsigned from, unsigned to, struct buf *out)
{
	for (unsigned col = from; col < to; col++)
		buf_add_byte(out, column_byte(loc, col) == '\t' ? '\t' : ' ');
}

static void
add_value(struct value v, struct buf *out)
{
	struct buf text = { 0 };

	if (value_defined(v))
		value_to_rego(v, &text);
	else
		buf_add_c(&text, "undefined");
	if (text.len <= FAIL_VALUE_MAX)
		buf_add_str(out, buf_str(&text));
	else
		buf_printf(out, "%.*s...", FAIL_VALUE_MAX - 3, buf_cstr(&text));
	buf_fini(&text);
}

/* Prints a bar below each of the first `n` variables. If `value` is set, the
 * last one gets its value instead. Variables in the same column share one bar. */
static void
add_bars(const struct shown_vars *vars, size_t n, bool value, struct buf *out)
{
	const struct shown_var *list = vars->list;
	unsigned at = 0;

	for (size_t i = 0; i < n; i++) {
		unsigned col = list[i].loc->col;
		bool last = i + 1 == n;

		if (!last && col == list[i + 1].loc->col)
			continue;
		pad(list[i].loc, at + 1, col, out);
		at = col;
		if (!last || !value) {
			buf_add_byte(out, '|');
			continue;
		}
		if ((i > 0 && list[i - 1].loc->col == col) ||
		    (i + 1 < vars->n && list[i + 1].loc->col == col))
			buf_printf(out, STR_FMT ": ", STR_ARG(list[i].title));
		add_value(list[i].value, out);
	}
}

/* Returns true if the variables must be printed as a list, because bars cannot
 * be aligned across several lines that contain tabs. */
static bool
must_list(const struct shown_vars *vars)
{
	bool tabs = false, rows = false;

	for (size_t i = 0; i < vars->n; i++) {
		const struct ast_loc *loc = vars->list[i].loc;

		rows |= loc->row != vars->list[0].loc->row;
		for (unsigned col = 1; col < loc->col; col++)
			tabs |= column_byte(loc, col) == '\t';
	}
	return tabs && rows;
}

static void
add_vars(struct shown_vars *vars, struct buf *out)
{
	if (vars->n == 0)
		return;
	if (must_list(vars)) {
		qsort(vars->list, vars->n, sizeof(*vars->list), by_title);
		buf_add_c(out, "\n\nWhere:\n");
		for (size_t i = 0; i < vars->n; i++) {
			buf_printf(out, "\n" STR_FMT ": ", STR_ARG(vars->list[i].title));
			add_value(vars->list[i].value, out);
		}
		return;
	}
	qsort(vars->list, vars->n, sizeof(*vars->list), by_position);
	buf_add_byte(out, '\n');
	add_bars(vars, vars->n, false, out);
	for (size_t i = vars->n; i > 0; i--) {
		buf_add_byte(out, '\n');
		add_bars(vars, i, true, out);
	}
}

static void
add_indented(struct str text, size_t indent, struct buf *out)
{
	bool begins = true;

	for (size_t i = 0; i < text.len; i++) {
		if (begins)
			buf_printf(out, "%*s", (int)indent, "");
		buf_add_byte(out, text.p[i]);
		begins = text.p[i] == '\n';
	}
}

void
trace_print_fail(const struct trace_item *item, size_t indent, struct buf *out)
{
	const struct trace_event *event;
	const struct ast_expr *whole;
	struct shown_vars *vars;
	struct buf text = { 0 };

	if (item == NULL || item->event.loc == NULL)
		return;
	event = &item->event;
	vars = mem_calloc(1, sizeof(*vars));
	vars->item = item;
	vars->include_unbound = !event->expr->negated;
	collect_expr(vars, (struct ast_expr *)event->expr);
	vars->include_unbound = false;
	whole = source_expr(event->expr, event->body);
	for (size_t i = 0; event->body != NULL && i < event->body->n; i++)
		if (event->body->exprs[i] != event->expr &&
		    contains_expr(whole, event->body->exprs[i]))
			collect_expr(vars, event->body->exprs[i]);
	buf_printf(out, "%*s%s:%u:\n", (int)indent + 2, "", event->loc->file, event->loc->row);
	pad(whole->loc, 1, whole->loc->col, &text);
	buf_add_str(&text, whole->loc->text);
	add_vars(vars, &text);
	add_indented(buf_str(&text), indent + 4, out);
	buf_printf(out, "%*s\n", (int)indent, "");
	buf_fini(&text);
	mem_free(vars);
}
