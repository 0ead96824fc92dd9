/* Encodes Language Server Protocol values: JSON objects, UTF-16 positions and
 * file URIs. */
#include "base/ascii.h"
#include "rego/lsp/internal.h"

struct value
lsp_object(struct arena *arena, size_t n, const struct value_pair *pairs)
{
	return value_object_from(arena_memdup(arena, pairs, n * sizeof(*pairs)), n);
}

/* -- positions -------------------------------------------------------------- */

/* Returns the number of column units of the character at `p`, and sets
 * `*ret_len` to its length in bytes. */
static unsigned
units(const struct lsp *lsp, const char *p, size_t len, unsigned *ret_len)
{
	uint32_t rune;

	*ret_len = utf8_decode(p, len, &rune);
	return lsp->utf8 ? *ret_len : rune > 0xffff ? 2 : 1;
}

static struct str
line_at(struct str text, uint64_t line)
{
	const char *end;

	while (line-- > 0) {
		end = memchr(text.p, '\n', text.len);
		if (end == NULL)
			return str_from(text.p + text.len, 0);
		end++;
		text = str_from(end, text.len - (size_t)(end - text.p));
	}
	end = memchr(text.p, '\n', text.len);
	return end == NULL ? text : str_from(text.p, (size_t)(end - text.p));
}

size_t
lsp_offset(const struct lsp *lsp, struct str text, struct value position)
{
	const struct value *line = value_object_find(position, "line");
	const struct value *column = value_object_find(position, "character");
	int64_t row = 0, left = 0;
	struct str at;
	size_t i = 0;

	if (line != NULL)
		IGNORE_RESULT(value_to_int64(*line, &row));
	if (column != NULL)
		IGNORE_RESULT(value_to_int64(*column, &left));
	at = line_at(text, (uint64_t)MAX(row, 0));
	while (i < at.len && left > 0) {
		unsigned len;

		left -= units(lsp, at.p + i, at.len - i, &len);
		i += len;
	}
	return (size_t)(at.p - text.p) + i;
}

static struct value
position(const struct lsp *lsp, struct arena *arena, struct str line, unsigned row, size_t bytes)
{
	int64_t column = 0;
	size_t i = 0;

	while (i < MIN(bytes, line.len)) {
		unsigned len;

		column += units(lsp, line.p + i, line.len - i, &len);
		i += len;
	}
	return LSP_OBJECT(arena, LSP_FIELD("line", value_int((int64_t)row - 1)),
	    LSP_FIELD("character", value_int(column)));
}

struct value
lsp_range(const struct lsp *lsp, struct arena *arena, struct str text, unsigned row, size_t offset,
    size_t len)
{
	struct str line = line_at(text, MAX(row, 1u) - 1);
	size_t begin = (size_t)(line.p - text.p);
	size_t from = offset < begin ? 0 : offset - begin;

	row = MAX(row, 1u);
	return LSP_OBJECT(arena, LSP_FIELD("start", position(lsp, arena, line, row, from)),
	    LSP_FIELD("end", position(lsp, arena, line, row, from + len)));
}

/* -- URIs ------------------------------------------------------------------- */

const char *
lsp_uri(struct arena *arena, const char *path)
{
	struct buf uri = { 0 };

	buf_add_c(&uri, "file://");
	buf_add_percent_encoded(&uri, str_from_c(path), "/-._~");
	return buf_move(arena, &uri).p;
}
