/* The formatter's output primitives: line breaks, indentation and comment placement. */
#include "rego/format/writer.h"

void
write_c(struct writer *w, const char *text)
{
	buf_add_c(w->out, text);
}

void
write_str(struct writer *w, struct str text)
{
	buf_add_str(w->out, text);
}

void
line_start(struct writer *w)
{
	w->in_line = true;
	for (unsigned i = 0; i < w->level; i++)
		write_c(w, "\t");
}

static void
write_comment(struct writer *w, const struct ast_comment *comment)
{
	write_c(w, "#");
	write_str(w, comment->text);
}

void
line_end(struct writer *w)
{
	w->in_line = false;
	if (w->line_end != NULL && !w->keep_line_end) {
		write_c(w, " ");
		write_comment(w, w->line_end);
		w->line_end = NULL;
	}
	w->keep_line_end = false;
	write_c(w, "\n");
}

void
line_blank(struct writer *w)
{
	if (w->in_line)
		line_end(w);
	write_c(w, "\n");
}

void
level_up(struct writer *w)
{
	w->level++;
}

enum write_status
level_down(struct writer *w)
{
	static const struct ast_loc no_location;

	if (w->level == 0) {
		rego_error_add(w->errors, REGO_FORMAT, &no_location, "negative indentation level");
		return WRITE_FAILED;
	}
	w->level--;
	return WRITE_OK;
}

/* -- comments ------------------------------------------------------------- */

enum write_status
discard_comments(struct writer *w, enum write_status status)
{
	w->pending.n = 0;
	w->incomplete = true;
	return status;
}

bool
comment_is_metadata(const struct ast_comment *comment)
{
	size_t i = 0;

	while (i < comment->text.len && (comment->text.p[i] == ' ' || comment->text.p[i] == '\t'))
		i++;
	return comment->loc.col == 1 &&
	    str_starts_with(str_from(comment->text.p + i, comment->text.len - i), STR("METADATA"));
}

void
write_comments(struct writer *w, const struct comments *comments)
{
	bool metadata = false;

	for (size_t i = 0; i < comments->n; i++) {
		const struct ast_comment *comment = comments->items[i];
		unsigned gap = i == 0 ? 0 : comment->loc.row - comments->items[i - 1]->loc.row;

		if (gap > 1) {
			line_blank(w);
			metadata = false;
		} else if (gap == 1 && metadata && comment_is_metadata(comment)) {
			line_blank(w);
		}
		if (comment_is_metadata(comment))
			metadata = true;
		if (!w->in_line)
			line_start(w);
		write_comment(w, comment);
		line_end(w);
	}
}

struct comments
pop_comments_above(struct writer *w, unsigned row)
{
	struct comments above = { w->pending.items, 0 };

	while (above.n < w->pending.n && above.items[above.n]->loc.row < row)
		above.n++;
	w->pending.items += above.n;
	w->pending.n -= above.n;
	return above;
}

enum write_status
flush_comments(struct writer *w, unsigned row)
{
	struct comments above = pop_comments_above(w, row);
	const struct ast_comment *here = NULL;

	if (w->pending.n > 0 && w->pending.items[0]->loc.row == row) {
		here = *w->pending.items++;
		w->pending.n--;
	}
	write_comments(w, &above);
	if (above.n > 0 && row - above.items[above.n - 1]->loc.row > 1)
		line_blank(w);
	if (w->line_end == NULL) {
		w->line_end = here;
		return WRITE_OK;
	}
	if (here == NULL)
		return WRITE_OK;
	w->line_end = NULL;
	return WRITE_VERBATIM;
}

enum write_status
write_raw(struct writer *w, const struct ast_loc *loc)
{
	static const struct ast_loc no_location;
	unsigned last = end_row(loc);
	struct comments left = { NULL, 0 };

	if (loc->text.len == 0) {
		rego_error_add(w->errors, REGO_FORMAT, &no_location,
		    "original unformatted text is empty");
		return discard_comments(w, WRITE_FAILED);
	}
	write_str(w, loc->text);
	left.items = arena_array(w->arena, w->pending.n, sizeof(*left.items));
	for (size_t i = 0; i < w->pending.n; i++) {
		const struct ast_comment *comment = w->pending.items[i];

		if (w->raw_with_comment && comment->loc.row == last) {
			write_c(w, " ");
			write_str(w, comment->loc.text);
		} else if (comment->loc.row >= last) {
			left.items[left.n++] = comment;
		}
	}
	w->pending = left;
	return WRITE_OK;
}

enum write_status
rewrite_verbatim(struct writer *w, const struct writer *before, size_t len,
    const struct ast_loc *loc)
{
	unsigned last = end_row(loc);

	*w = *before;
	w->out->len = len;
	if (!w->in_line)
		line_start(w);
	write_str(w, loc->text);
	/* The text contains the comments above its last line. */
	if (w->line_end != NULL && w->line_end->loc.row >= loc->row && w->line_end->loc.row < last)
		w->line_end = NULL;
	(void)pop_comments_above(w, last);
	return w->line_end == NULL ? flush_comments(w, last) : WRITE_OK;
}
