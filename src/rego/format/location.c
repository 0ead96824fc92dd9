/* Source location helpers for the formatter: end rows, matching brackets and
 * comparisons. */
#include "rego/format/writer.h"

unsigned
count_lines(struct str text)
{
	unsigned n = 0;

	for (size_t i = 0; i < text.len; i++)
		n += text.p[i] == '\n';
	return n;
}

unsigned
end_row(const struct ast_loc *loc)
{
	return loc->row + count_lines(loc->text);
}

/* Returns the offset of the bracket that closes the first opening bracket at or
 * after `from`, or text.len. Adds the newlines between the two to `*lines`. */
static size_t
find_closing_bracket(struct str text, size_t from, const char *brackets, unsigned *lines)
{
	unsigned depth = 1;
	size_t i = from;

	while (i < text.len && text.p[i] != brackets[0])
		i++;
	while (depth > 0) {
		if (++i >= text.len)
			return text.len;
		if (text.p[i] == brackets[0])
			depth++;
		else if (text.p[i] == brackets[1])
			depth--;
		else if (text.p[i] == '\n')
			++*lines;
	}
	return i;
}

unsigned
closing_row(const struct ast_loc *loc, const char *skip, const char *brackets)
{
	unsigned lines = 0;
	size_t at = 0;

	if (skip != NULL)
		at = find_closing_bracket(loc->text, 0, skip, &lines);
	at = find_closing_bracket(loc->text, at, brackets, &lines);
	return at < loc->text.len ? loc->row + lines : 0;
}

/* Returns the text without trailing white space. */
static struct str
trimmed(struct str text)
{
	while (text.len > 0 && strchr(" \t\r\n", text.p[text.len - 1]) != NULL)
		text.len--;
	return text;
}

unsigned
terms_end_row(const struct ast_expr *expr)
{
	struct str text = expr->loc->text;

	if (expr->n_with > 0 && expr->with[0].loc.offset > expr->loc->offset)
		text.len = MIN(text.len, expr->with[0].loc.offset - expr->loc->offset);
	return expr->loc->row + count_lines(trimmed(text));
}

unsigned
body_end_row(const struct ast_body *body)
{
	const struct ast_loc *loc = body->exprs[body->n - 1]->loc;

	return loc->row + count_lines(trimmed(loc->text));
}

int
loc_cmp(const struct ast_loc *a, const struct ast_loc *b)
{
	if (a->row != b->row)
		return a->row < b->row ? -1 : 1;
	return (a->col > b->col) - (a->col < b->col);
}

bool
loc_begins(const struct ast_loc *loc, char c)
{
	return loc->text.len > 0 && loc->text.p[0] == c;
}

bool
same_location(const struct ast_loc *a, const struct ast_loc *b)
{
	return a->text.p == b->text.p && a->text.len == b->text.len;
}
