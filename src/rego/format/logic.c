/* Formats `and`, `or`, and `not` with a body. */
#include "rego/format/writer.h"

/* One operand of a flattened chain, with the operator before it. */
struct link {
	const char *keyword; /* "and", "or" */
	const struct ast_operand *operand;
	const struct ast_expr *parent; /* the expression that the operand belongs to */
	bool group;
	unsigned left_end_row; /* last row of the text before the operator */
};

struct chain {
	struct link *items; /* the first has no operator */
	size_t n, cap;
};

static const char *
operator_keyword(const struct ast_expr *expr)
{
	return expr->kind == EXPR_AND ? "and" : "or";
}

/* Returns true if an unbraced operand of `in` needs parentheses to parse back
 * unchanged. `first` is set for the leftmost operand. */
static bool
needs_group(const struct ast_expr *expr, const struct ast_expr *in, bool first)
{
	if (expr->n_with > 0)
		return true;
	if (expr->kind == EXPR_OR)
		return in->kind == EXPR_AND || !first;
	if (expr->kind == EXPR_AND)
		return in->kind == EXPR_AND && !first;
	return expr_leads_brace(expr);
}

static bool
is_braced(const struct ast_operand *operand)
{
	return operand->braces || operand->body.n != 1;
}

const struct ast_expr *
leading_expr(const struct ast_expr *expr)
{
	while (ast_is_logic(expr)) {
		const struct ast_operand *first = &expr->logic.operands[0];

		if (is_braced(first) || needs_group(first->body.exprs[0], expr, true))
			return NULL;
		expr = first->body.exprs[0];
	}
	return expr;
}

bool
logic_leads_brace(const struct ast_expr *expr)
{
	const struct ast_operand *first = &expr->logic.operands[0];
	const struct ast_expr *inner = first->body.exprs[0];

	return is_braced(first) || (!needs_group(inner, expr, true) && expr_leads_brace(inner));
}

/* Returns the location of the operand's opening brace. */
static struct ast_loc
opening_brace_loc(const struct ast_expr *whole, const struct ast_operand *operand)
{
	struct ast_loc loc = *whole->loc;
	size_t at = operand->body.exprs[0]->loc->offset;
	size_t i = at > loc.offset ? MIN(at - loc.offset, loc.text.len) : 0;

	while (i > 0) {
		if (loc.text.p[--i] != '{')
			continue;
		loc.row += count_lines(str_from(loc.text.p, i));
		loc.offset += i;
		loc.text = str_from(loc.text.p + i, loc.text.len - i);
		break;
	}
	return loc;
}

/* Returns the row on which the first `n` operands end. */
static unsigned
left_end_row(const struct ast_expr *expr, size_t n)
{
	const struct ast_operand *last = &expr->logic.operands[n - 1];
	struct ast_loc loc;
	unsigned row = 0;

	if (n > 1)
		return expr->loc->row +
		    count_lines(str_from(expr->loc->text.p,
			MIN(last->end - expr->loc->offset, expr->loc->text.len)));
	if (is_braced(last)) {
		loc = opening_brace_loc(expr, last);
		row = closing_row(&loc, NULL, "{}");
	}
	return row > 0 ? row : body_end_row(&last->body);
}

/* Collects the operands from left to right, flattening nested chains that need
 * no parentheses. */
static void
flatten(struct writer *w, const struct ast_expr *expr, struct chain *chain)
{
	const struct ast_operand *operands = expr->logic.operands;
	const struct ast_expr *first = operands[0].body.exprs[0];
	bool group = !is_braced(&operands[0]) && needs_group(first, expr, true);
	struct link link = { .operand = &operands[0], .parent = expr, .group = group };

	if (!is_braced(&operands[0]) && ast_is_logic(first) && !group)
		flatten(w, first, chain);
	else
		avec_push(w->arena, chain, link);
	for (size_t i = 1; i < expr->logic.n; i++) {
		link = (struct link){ operator_keyword(expr), &operands[i], expr,
			!is_braced(&operands[i]) &&
			    needs_group(operands[i].body.exprs[0], expr, false),
			left_end_row(expr, i) };
		avec_push(w->arena, chain, link);
	}
}

static bool
breaks_line(const struct link *link)
{
	unsigned row = link->operand->body.exprs[0]->loc->row;

	if (is_braced(link->operand))
		row = opening_brace_loc(link->parent, link->operand).row;
	return row > link->left_end_row;
}

/* Writes `{ body }`. `open` is the location of the opening brace. */
static enum write_status
write_braces(struct writer *w, const struct ast_body *body, const struct ast_loc *open)
{
	enum write_status status;

	if (is_union_expr(body->exprs[0]))
		w->group_expr = body->exprs[0];
	write_c(w, "{");
	status = write_closure(w, body, "{}", open->row, open);
	if (status == WRITE_FAILED)
		return status;
	if (body->exprs[body->n - 1]->loc->row == open->row)
		write_c(w, " ");
	write_c(w, "}");
	return WRITE_OK;
}

static enum write_status
write_operand(struct writer *w, const struct link *link)
{
	enum write_status status;
	struct ast_loc open;

	if (is_braced(link->operand)) {
		open = opening_brace_loc(link->parent, link->operand);
		return write_braces(w, &link->operand->body, &open);
	}
	if (link->group)
		write_c(w, "(");
	status = write_expr(w, link->operand->body.exprs[0]);
	if (link->group)
		write_c(w, ")");
	return status;
}

enum write_status
write_logic(struct writer *w, const struct ast_expr *expr)
{
	struct chain chain = { 0 };
	bool indented = false;
	enum write_status status = WRITE_OK;

	flatten(w, expr, &chain);
	for (size_t i = 0; i < chain.n && status != WRITE_FAILED; i++) {
		const struct link *link = &chain.items[i];

		if (link->keyword != NULL) {
			write_c(w, " ");
			write_c(w, link->keyword);
		}
		if (link->keyword != NULL && breaks_line(link)) {
			if (!indented)
				level_up(w);
			indented = true;
			line_end(w);
			line_start(w);
		} else if (link->keyword != NULL) {
			write_c(w, " ");
		}
		status = write_operand(w, link);
	}
	if (indented && level_down(w) != WRITE_OK)
		return WRITE_FAILED;
	return status == WRITE_VERBATIM ? WRITE_OK : status;
}

/* -- not ------------------------------------------------------------------ */

static bool
not_needs_group(const struct ast_expr *expr)
{
	return expr->n_with > 0 || ast_is_logic(expr) || expr->kind == EXPR_NOT_BODY ||
	    expr_leads_brace(expr);
}

enum write_status
write_not_body(struct writer *w, const struct ast_expr *expr)
{
	const struct ast_expr *only = expr->body.exprs[0];
	enum write_status status;
	bool group;

	write_c(w, "not ");
	if (expr->explicit_body || expr->body.n > 1)
		return write_braces(w, &expr->body, expr->loc);
	group = not_needs_group(only);
	if (group)
		write_c(w, "(");
	status = write_expr(w, only);
	if (group)
		write_c(w, ")");
	return status == WRITE_FAILED ? status : WRITE_OK;
}
