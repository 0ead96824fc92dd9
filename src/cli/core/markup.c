/* Blocks are found line by line, and each is written as a whole. */
#include "cli/core/markup.h"

enum { COLUMNS_MAX = 78 };

enum block {
	BLOCK_NONE,
	BLOCK_TITLE,
	BLOCK_SECTION,
	BLOCK_TEXT,
	BLOCK_ITEM,
	BLOCK_CODE,
	BLOCK__COUNT
};

struct writer {
	enum markup_form form;
	struct buf *out;
	enum block block; /* that `text` belongs to */
	enum block last; /* that was written before it */
	struct buf text;
};

/* -- within a block ------------------------------------------------------- */

static void
add_byte(char c, enum markup_form form, struct buf *out)
{
	const char *text = NULL;

	if (form == MARKUP_MAN)
		text = c == '-' ? "\\-" : c == '\\' ? "\\e" :
		    c == '\'' ? "\\(aq" : NULL;
	else if (form == MARKUP_HTML)
		text = c == '<' ? "&lt;" : c == '>' ? "&gt;" :
		    c == '&' ? "&amp;" : c == '"' ? "&quot;" : NULL;
	if (text != NULL)
		buf_add_c(out, text);
	else
		buf_add_byte(out, c);
}

void
markup_escape(struct str text, enum markup_form form, struct buf *out)
{
	for (size_t i = 0; i < text.len; i++) {
		/* To roff a line that begins with a dot is a request. */
		if (form == MARKUP_MAN && text.p[i] == '.' &&
		    (i == 0 || text.p[i - 1] == '\n'))
			buf_add_c(out, "\\&");
		add_byte(text.p[i], form, out);
	}
}

enum mark { MARK_CODE, MARK_STRONG, MARK_WORD, MARK__COUNT };
static const struct {
	const char *text;
	const char *begin[3], *end[3]; /* by form */
} marks[MARK__COUNT] = {
	[MARK_CODE] = { "`", { "", "\\fB", "<code>" },
	    { "", "\\fR", "</code>" } },
	[MARK_STRONG] = { "**", { "", "\\fB", "<b>" }, { "", "\\fR", "</b>" } },
	[MARK_WORD] = { "*", { "", "\\fI", "<i>" }, { "", "\\fR", "</i>" } },
};

/* What is marked at the beginning of `text`, and by what; false = nothing is. */
static bool
marked(struct str text, enum mark *ret_mark, struct str *ret)
{
	for (enum mark mark = 0; mark < MARK__COUNT; mark++) {
		struct str sign = str_from_c(marks[mark].text);
		ptrdiff_t end;

		if (!str_starts_with(text, sign) || text.len == sign.len ||
		    text.p[sign.len] == ' ')
			continue;
		end = str_find(text, sign, sign.len + 1);
		if (end < 0)
			continue;
		*ret_mark = mark;
		*ret = str_from(text.p + sign.len, (size_t)end - sign.len);
		return true;
	}
	return false;
}

static void
add_marked(struct str text, enum markup_form form, struct buf *out)
{
	size_t i = 0;

	if (form == MARKUP_MAN && str_starts_with(text, STR(".")))
		buf_add_c(out, "\\&");
	while (i < text.len) {
		struct str rest = str_from(text.p + i, text.len - i), inner;
		enum mark mark;

		if (!marked(rest, &mark, &inner)) {
			add_byte(text.p[i++], form, out);
			continue;
		}
		buf_add_c(out, marks[mark].begin[form]);
		for (size_t k = 0; k < inner.len; k++)
			add_byte(inner.p[k], form, out);
		buf_add_c(out, marks[mark].end[form]);
		i += inner.len + 2 * strlen(marks[mark].text);
	}
}

void
markup_wrap(struct str text, size_t indent, struct buf *out)
{
	size_t column = 0;

	while (text.len > 0) {
		const char *end = memchr(text.p, ' ', text.len);
		size_t len = end == NULL ? text.len : (size_t)(end - text.p);

		if (column > 0 && column + 1 + len > COLUMNS_MAX) {
			buf_add_byte(out, '\n');
			column = 0;
		}
		if (column > 0)
			buf_add_byte(out, ' ');
		else
			buf_printf(out, "%*s", (int)indent, "");
		column = column > 0 ? column + 1 : indent;
		buf_add(out, text.p, len);
		column += len;
		len += end != NULL;
		text = str_from(text.p + len, text.len - len);
	}
	buf_add_byte(out, '\n');
}

/* -- blocks --------------------------------------------------------------- */

static const struct {
	const char *begin, *end;
} frames[2][BLOCK__COUNT] = {
	{ /* MARKUP_MAN */
	    [BLOCK_SECTION] = { ".SH ", "\n" },
	    [BLOCK_TEXT] = { ".PP\n", "\n" },
	    [BLOCK_ITEM] = { ".IP \\(bu 2\n", "\n" },
	    [BLOCK_CODE] = { ".PP\n.RS 4\n.nf\n", ".fi\n.RE\n" } },
	{ /* MARKUP_HTML */
	    [BLOCK_TITLE] = { "<h2>", "</h2>\n" },
	    [BLOCK_SECTION] = { "<h3>", "</h3>\n" },
	    [BLOCK_TEXT] = { "<p>", "</p>\n" },
	    [BLOCK_ITEM] = { "<li>", "</li>\n" },
	    [BLOCK_CODE] = { "<pre>", "</pre>\n" } },
};

static void
write_text(struct writer *w)
{
	struct buf plain = { 0 };
	size_t from;

	if (w->last != BLOCK_NONE &&
	    (w->block != BLOCK_ITEM || w->last != BLOCK_ITEM))
		buf_add_byte(w->out, '\n');
	if (w->block == BLOCK_CODE) {
		buf_add_str(w->out, buf_str(&w->text));
		return;
	}
	add_marked(buf_str(&w->text), MARKUP_TEXT, &plain);
	from = w->out->len;
	markup_wrap(buf_str(&plain), w->block == BLOCK_ITEM ? 4 :
	    w->block == BLOCK_TEXT ? 2 : 0, w->out);
	if (w->block == BLOCK_ITEM)
		w->out->data[from + 2] = '*';
	buf_fini(&plain);
}

static void
write_framed(struct writer *w)
{
	bool html = w->form == MARKUP_HTML;

	if (html && w->block == BLOCK_ITEM && w->last != BLOCK_ITEM)
		buf_add_c(w->out, "<ul>\n");
	if (html && w->block != BLOCK_ITEM && w->last == BLOCK_ITEM)
		buf_add_c(w->out, "</ul>\n");
	if (w->block == BLOCK_NONE || frames[html][w->block].begin == NULL)
		return;
	buf_add_c(w->out, frames[html][w->block].begin);
	if (w->block == BLOCK_CODE)
		markup_escape(buf_str(&w->text), w->form, w->out);
	else
		add_marked(buf_str(&w->text), w->form, w->out);
	buf_add_c(w->out, frames[html][w->block].end);
}

static void
end_block(struct writer *w)
{
	if (w->block == BLOCK_NONE)
		return;
	if (w->form == MARKUP_TEXT)
		write_text(w);
	else
		write_framed(w);
	w->last = w->block;
	w->block = BLOCK_NONE;
	buf_clear(&w->text);
}

/* What a line begins; BLOCK_NONE = it goes on with a paragraph. */
static enum block
begins(const struct writer *w, struct str line, size_t *ret_skip)
{
	static const struct {
		const char *sign;
		enum block block;
	} signs[] = { { "# ", BLOCK_TITLE }, { "## ", BLOCK_SECTION },
		{ "* ", BLOCK_ITEM }, { "    ", BLOCK_CODE } };

	for (size_t i = 0; i < ARRAY_LEN(signs); i++) {
		*ret_skip = strlen(signs[i].sign);
		if (str_starts_with(line, str_from_c(signs[i].sign)) &&
		    (signs[i].block != BLOCK_CODE || w->block == BLOCK_NONE ||
			w->block == BLOCK_CODE))
			return signs[i].block;
	}
	*ret_skip = 0;
	return w->block == BLOCK_NONE || w->block == BLOCK_CODE ? BLOCK_TEXT :
	    BLOCK_NONE;
}

static void
add_line(struct writer *w, struct str line)
{
	size_t skip;
	enum block block;

	if (line.len == 0) {
		end_block(w);
		return;
	}
	block = begins(w, line, &skip);
	if (block != BLOCK_NONE && (block != BLOCK_CODE || w->block != block)) {
		end_block(w);
		w->block = block;
	}
	if (w->block == BLOCK_CODE) {
		if (w->form == MARKUP_TEXT)
			skip = 0; /* it stands as it was written */
		buf_add(&w->text, line.p + skip, line.len - skip);
		buf_add_byte(&w->text, '\n');
		return;
	}
	while (skip < line.len && line.p[skip] == ' ')
		skip++;
	if (w->text.len > 0)
		buf_add_byte(&w->text, ' ');
	buf_add(&w->text, line.p + skip, line.len - skip);
	if (w->block == BLOCK_TITLE || w->block == BLOCK_SECTION)
		end_block(w);
}

void
markup_add(struct str text, enum markup_form form, struct buf *out)
{
	struct writer w = { .form = form, .out = out };

	while (text.len > 0) {
		const char *end = memchr(text.p, '\n', text.len);
		size_t len = end == NULL ? text.len : (size_t)(end - text.p);

		add_line(&w, str_from(text.p, len));
		len += end != NULL;
		text = str_from(text.p + len, text.len - len);
	}
	end_block(&w);
	if (form == MARKUP_HTML && w.last == BLOCK_ITEM)
		buf_add_c(out, "</ul>\n");
	buf_fini(&w.text);
}
