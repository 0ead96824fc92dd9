/* PEM decoder (RFC 7468). Like Go's encoding/pem, it finds the first END line
 * and then the last BEGIN line before it. */
#include "rego/builtin/encoding.h"

#define BEGIN "-----BEGIN "
#define END "\n-----END "
#define DASHES "-----"

static struct str
tail(struct str s, size_t from)
{
	return str_from(s.p + from, s.len - from);
}

static struct str
trim_right(struct str s, const char *cutset)
{
	while (s.len > 0 && s.p[s.len - 1] != '\0' && strchr(cutset, s.p[s.len - 1]) != NULL)
		s.len--;
	return s;
}

/* Returns the first line without trailing blanks and advances `*rest` past it. */
static struct str
next_line(struct str *rest)
{
	ptrdiff_t at = str_find(*rest, STR("\n"), 0);
	struct str line = *rest;

	if (at < 0) {
		*rest = tail(*rest, rest->len);
		return trim_right(line, " \t");
	}
	*rest = tail(*rest, (size_t)at + 1);
	line.len = (size_t)at;
	if (str_ends_with(line, STR("\r")))
		line.len--;
	return trim_right(line, " \t");
}

/* Returns the offset of the last BEGIN line, or -1. */
static ptrdiff_t
find_begin(struct str s)
{
	size_t len = sizeof(BEGIN) - 1;

	for (size_t i = s.len; i >= len; i--)
		if (s.p[i - 1] == ' ' && memcmp(s.p + i - len, BEGIN, len) == 0)
			return i == len || s.p[i - len - 1] == '\n' ? (ptrdiff_t)(i - len) : -1;
	return -1;
}

static bool
read_body(struct str body, struct buf *out)
{
	struct buf text = { 0 };
	size_t bad;
	bool ok;

	for (size_t i = 0; i < body.len; i++)
		if (body.p[i] != ' ' && body.p[i] != '\t')
			buf_add_byte(&text, body.p[i]);
	ok = base64_read(buf_str(&text), false, out, &bad);
	buf_fini(&text);
	return ok;
}

/* Decodes a block that starts at its type name and whose END line is at `end`. */
static bool
read_block(struct str block, const char *end, struct pem *ret)
{
	struct str rest = block, line, next, type = next_line(&rest);

	if (!str_ends_with(type, STR(DASHES)))
		return false;
	type.len -= sizeof(DASHES) - 1;
	/* Skip headers. The END line may directly follow the BEGIN line, but
	 * not a header. */
	for (next = rest; next.p <= end; rest = next) {
		line = next_line(&next);
		if (str_find(line, STR(":"), 0) < 0)
			break;
		if (next.p > end)
			return false;
	}
	next = str_from(end + sizeof(END) - 1,
	    (size_t)(block.p + block.len - end) - (sizeof(END) - 1));
	line = next_line(&next);
	if (line.len != type.len + sizeof(DASHES) - 1 || !str_starts_with(line, type) ||
	    !str_ends_with(line, STR(DASHES)))
		return false;
	if (rest.p < end && !read_body(str_from(rest.p, (size_t)(end - rest.p)), &ret->bytes)) {
		buf_clear(&ret->bytes);
		return false;
	}
	ret->type = type;
	ret->rest = next;
	return true;
}

bool
pem_read(struct str text, struct pem *ret)
{
	struct str rest = text;
	ptrdiff_t begin, end;

	*ret = (struct pem){ 0 };
	while ((end = str_find(rest, STR(END), 0)) >= 0) {
		begin = find_begin(str_from(rest.p, (size_t)end));
		if (begin >= 0 &&
		    read_block(tail(rest, (size_t)begin + sizeof(BEGIN) - 1), rest.p + end, ret))
			return true;
		rest = tail(rest, (size_t)end + sizeof(END) - 1);
	}
	buf_fini(&ret->bytes);
	return false;
}
