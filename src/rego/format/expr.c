/* Formats expressions and bodies, including `some`, `every` and `with`. */
#include "rego/format/writer.h"

/* -- some and every ------------------------------------------------------- */

static enum write_status
write_some(struct writer *w, const struct ast_expr *expr)
{
	const struct ast_list *symbols = &expr->symbols;
	unsigned row = expr->loc->row;
	enum write_status status = WRITE_OK;

	write_c(w, "some ");
	if (symbols->items[0]->kind == TERM_CALL) {
		status = write_in(w, &symbols->items[0]->list, false, expr->loc);
		return status == WRITE_OK ? status : discard_comments(w, status);
	}
	for (size_t i = 0; i < symbols->n; i++) {
		const struct ast_term *symbol = symbols->items[i];

		if (symbol->loc->row > row) {
			line_end(w);
			line_start(w);
			write_c(w, "\t");
			row = symbol->loc->row;
		} else if (i > 0) {
			write_c(w, " ");
		}
		status = write_term(w, symbol);
		if (status != WRITE_OK)
			return discard_comments(w, status);
		if (i + 1 < symbols->n)
			write_c(w, ",");
	}
	return status;
}

static enum write_status
write_every(struct writer *w, const struct ast_expr *expr)
{
	const struct ast_every *every = expr->every;
	enum write_status status;

	write_c(w, "every ");
	if (every->key != NULL) {
		status = write_term(w, every->key);
		if (status != WRITE_OK)
			return discard_comments(w, status);
		write_c(w, ", ");
	}
	status = write_term(w, every->value);
	if (status != WRITE_OK)
		return discard_comments(w, status);
	write_c(w, " in ");
	status = write_term_before_brace(w, every->domain);
	if (status != WRITE_OK)
		return discard_comments(w, status);
	write_c(w, " {");
	status = write_closure(w, &every->body, "{}", expr->loc->row, expr->loc);
	if (status == WRITE_FAILED)
		return discard_comments(w, status);
	if (every->body.n == 1 && every->body.exprs[0]->loc->row == expr->loc->row)
		write_c(w, " ");
	write_c(w, "}");
	return WRITE_OK;
}

/* -- with ----------------------------------------------------------------- */

static enum write_status
write_with(struct writer *w, const struct ast_with *with, bool own_line)
{
	enum write_status status = flush_comments(w, with->loc.row);

	if (status != WRITE_OK)
		return discard_comments(w, status);
	write_c(w, own_line ? "with " : " with ");
	status = write_term(w, with->target);
	if (status != WRITE_OK)
		return discard_comments(w, status);
	write_c(w, " as ");
	status = write_term(w, with->value);
	/* A value that was written verbatim counts as success. */
	return status == WRITE_VERBATIM ? WRITE_OK : status;
}

/* Writes the `with` modifiers. Those on the expression's last line stay there;
 * the others keep their own lines, indented one level. */
static enum write_status
write_withs(struct writer *w, const struct ast_expr *expr)
{
	unsigned last = terms_end_row(expr);
	bool indented = false;
	enum write_status status = WRITE_OK;

	for (size_t i = 0; i < expr->n_with && status == WRITE_OK; i++) {
		const struct ast_with *with = &expr->with[i];
		bool own_line = with->loc.row > last;

		if (own_line) {
			if (!indented)
				level_up(w);
			indented = true;
			line_end(w);
			line_start(w);
			last = with->loc.row;
		}
		status = write_with(w, with, own_line);
	}
	if (indented && level_down(w) != WRITE_OK)
		return WRITE_FAILED;
	return status;
}

/* -- expressions ---------------------------------------------------------- */

static enum write_status
write_kind(struct writer *w, const struct ast_expr *expr)
{
	enum write_status status = WRITE_OK;

	switch (expr->kind) {
	case EXPR_CALL:
		return write_call(w, &expr->call);
	case EXPR_TERM:
		return write_term(w, expr->term);
	case EXPR_SOME:
		status = write_some(w, expr);
		break;
	case EXPR_EVERY:
		status = write_every(w, expr);
		break;
	case EXPR_NOT_BODY:
		status = write_not_body(w, expr);
		break;
	case EXPR_AND:
	case EXPR_OR:
		status = write_logic(w, expr);
		break;
	}
	return status == WRITE_OK ? status : discard_comments(w, status);
}

enum write_status
write_expr(struct writer *w, const struct ast_expr *expr)
{
	bool group = w->group_expr == expr;
	bool negated_group = expr->negated &&
	    (ast_is_logic(expr) || (w->style.v2 && expr_leads_brace(expr)));
	enum write_status status;
	struct writer before;
	size_t len;

	if (group)
		w->group_expr = NULL;
	status = flush_comments(w, expr->loc->row);
	if (status != WRITE_OK)
		return status;
	if (!w->in_line)
		line_start(w);
	before = *w;
	len = w->out->len;
	if (expr->negated)
		write_c(w, "not ");
	if (negated_group)
		write_c(w, "(");
	if (group)
		write_c(w, "(");
	status = write_kind(w, expr);
	/* Nothing after a verbatim term is written, so that term must be the last. */
	if (status == WRITE_VERBATIM &&
	    (w->incomplete || group || negated_group || expr->n_with > 0))
		return rewrite_verbatim(w, &before, len, expr->loc);
	if (status != WRITE_OK)
		return status;
	if (group)
		write_c(w, ")");
	if (negated_group)
		write_c(w, ")");
	return write_withs(w, expr);
}

enum write_status
write_body(struct writer *w, const struct ast_body *body)
{
	enum write_status status = flush_comments(w, body->exprs[0]->loc->row);

	if (status != WRITE_OK)
		return status;
	for (size_t i = 0; i < body->n; i++) {
		const struct ast_expr *expr = body->exprs[i];

		if (i > 0 && expr->loc->row > end_row(body->exprs[i - 1]->loc) + 1)
			line_blank(w);
		line_start(w);
		if (i > 0)
			group_leading_minus(w, expr);
		status = write_expr(w, expr);
		line_end(w);
		if (status == WRITE_FAILED)
			return status;
	}
	return WRITE_OK;
}
