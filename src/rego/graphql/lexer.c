/* GraphQL lexer. Columns count code points and match OPA's gqlparser, which
 * places a string after its opening quotes. */
#include "base/ascii.h"
#include "rego/graphql/graphql.h"

static const char *const texts[] = { "<Invalid>", "<EOF>", "!", "$", "&", "(", ")", "...", ":", "=",
	"@", "[", "]", "{", "}", "|", "Name", "Int", "Float", "String", "BlockString", "Comment" };

const char *
gql_kind_text(enum gql_kind kind)
{
	return texts[kind];
}

static int
byte_at(const struct gql_lexer *l, size_t at)
{
	return at < l->in.len ? (unsigned char)l->in.p[at] : -1;
}

/* Advances by one code point of `n` bytes. */
static void
step(struct gql_lexer *l, size_t n)
{
	l->at += n;
	l->runes++;
}

static void
new_line(struct gql_lexer *l)
{
	l->row++;
	l->line = l->runes;
}

static size_t
rune_len(const struct gql_lexer *l)
{
	uint32_t rune;

	return utf8_decode(l->in.p + l->at, l->in.len - l->at, &rune);
}

static void
skip_blanks(struct gql_lexer *l)
{
	for (;;) {
		int c = byte_at(l, l->at);

		if (c == ' ' || c == '\t' || c == ',') {
			step(l, 1);
		} else if (c == '\n' || c == '\r') {
			step(l, 1);
			new_line(l);
			if (c == '\r' && byte_at(l, l->at) == '\n')
				step(l, 1);
		} else if (c == 0xef && byte_at(l, l->at + 1) == 0xbb &&
		    byte_at(l, l->at + 2) == 0xbf) {
			step(l, 3);
		} else {
			return;
		}
	}
}

static struct gql_token
token(const struct gql_lexer *l, enum gql_kind kind, struct str text, unsigned runes)
{
	return (struct gql_token){ kind, text, l->row, runes - l->line + 1 };
}

static struct gql_token
invalid(const struct gql_lexer *l)
{
	return token(l, GQL_INVALID, STR(""), l->runes);
}

static size_t
skip_digits(struct gql_lexer *l)
{
	size_t from = l->at;

	while (ascii_is_digit(byte_at(l, l->at)))
		step(l, 1);
	return l->at - from;
}

static struct gql_token
read_number(struct gql_lexer *l)
{
	size_t from = l->at;
	unsigned runes = l->runes;
	enum gql_kind kind = GQL_INT;
	int c;

	if (byte_at(l, l->at) == '-')
		step(l, 1);
	if (byte_at(l, l->at) == '0') {
		step(l, 1);
		if (ascii_is_digit(byte_at(l, l->at)))
			return invalid(l);
	} else if (skip_digits(l) == 0) {
		return invalid(l);
	}
	if (byte_at(l, l->at) == '.') {
		kind = GQL_FLOAT;
		step(l, 1);
		if (skip_digits(l) == 0)
			return invalid(l);
	}
	c = byte_at(l, l->at);
	if (c == 'e' || c == 'E') {
		kind = GQL_FLOAT;
		step(l, 1);
		c = byte_at(l, l->at);
		if (c == '-' || c == '+')
			step(l, 1);
		if (skip_digits(l) == 0)
			return invalid(l);
	}
	return token(l, kind, str_from(l->in.p + from, l->at - from), runes);
}

/* Decodes the text after "\u" in "\uXXXX" or "\u{X...}". `*ret_len` is its length. */
static bool
read_escape(struct str s, uint32_t *ret, size_t *ret_len)
{
	bool braces = s.len > 0 && s.p[0] == '{';
	size_t i = braces ? 1 : 0, max = braces ? 9 : 4;
	uint32_t rune = 0;

	for (; i < s.len && i < max && ascii_hex(s.p[i]) >= 0; i++)
		rune = rune << 4 | (uint32_t)ascii_hex(s.p[i]);
	if (braces &&
	    (i == 1 || i >= s.len || s.p[i] != '}' || rune > 0x10ffff ||
		(rune >= 0xd800 && rune < 0xe000)))
		return false;
	*ret = rune;
	*ret_len = braces ? i + 1 : i;
	return braces || i == max;
}

/* Decodes the escape sequence at a backslash. */
static bool
add_escape(struct gql_lexer *l, struct buf *out)
{
	static const char from[] = "\"/\\bfnrt", to[] = "\"/\\\b\f\n\r\t";
	struct str rest = str_tail(l->in, l->at + 1);
	uint32_t rune, low;
	size_t len, more;
	const char *at;
	char text[UTF8_MAX];

	if (rest.len == 0)
		return false;
	if (rest.p[0] != 'u') {
		at = rest.p[0] == '\0' ? NULL : strchr(from, rest.p[0]);
		if (at == NULL)
			return false;
		buf_add_byte(out, to[at - from]);
		l->at += 2;
		l->runes += 2;
		return true;
	}
	rest = str_tail(rest, 1);
	if (!read_escape(rest, &rune, &len))
		return false;
	if (rune >= 0xd800 && rune < 0xdc00 && str_starts_with(str_tail(rest, len), STR("\\u")) &&
	    read_escape(str_tail(rest, len + 2), &low, &more) && low >= 0xdc00 && low < 0xe000) {
		rune = 0x10000 + ((rune - 0xd800) << 10) + (low - 0xdc00);
		len += 2 + more;
	}
	buf_add(out, text, utf8_encode(rune >= 0xd800 && rune < 0xe000 ? 0xfffd : rune, text));
	l->at += 2 + len;
	l->runes += (unsigned)(2 + len);
	return true;
}

static struct gql_token
read_string(struct gql_lexer *l)
{
	struct buf text = { 0 };
	unsigned runes;

	step(l, 1);
	runes = l->runes;
	for (;;) {
		int c = byte_at(l, l->at);
		size_t n;

		if (c == '"') {
			step(l, 1);
			return token(l, GQL_STRING, buf_move(l->ctx->arena, &text), runes);
		}
		if (c < ' ' && c != '\t')
			break;
		if (c == '\\') {
			if (!add_escape(l, &text)) {
				step(l, 1);
				break;
			}
			continue;
		}
		n = rune_len(l);
		buf_add(&text, l->in.p + l->at, n);
		step(l, n);
	}
	buf_fini(&text);
	return invalid(l);
}

/* Returns a line's indentation, or SIZE_MAX if it is blank. */
static size_t
line_indent(struct str line)
{
	for (size_t i = 0; i < line.len; i++)
		if (line.p[i] != ' ' && line.p[i] != '\t')
			return i;
	return SIZE_MAX;
}

static bool
next_line(struct str *rest, struct str *ret)
{
	ptrdiff_t end;

	if (rest->p == NULL)
		return false;
	end = str_find(*rest, STR("\n"), 0);
	*ret = str_from(rest->p, end < 0 ? rest->len : (size_t)end);
	*rest = end < 0 ? (struct str){ 0 } : str_tail(*rest, (size_t)end + 1);
	return true;
}

/* Computes a block string's value: removes common indentation except from the
 * first line, and leading and trailing blank lines. */
static struct str
trim_block(struct gql_lexer *l, struct buf *raw)
{
	struct str rest = buf_str(raw), line;
	struct buf out = { 0 };
	size_t indent = SIZE_MAX, end = 0;
	bool first = true, started = false;

	while (next_line(&rest, &line))
		indent = MIN(indent, line_indent(line));
	for (rest = buf_str(raw); next_line(&rest, &line); first = false) {
		bool blank = line_indent(line) == SIZE_MAX;

		if (!started && blank)
			continue;
		if (started)
			buf_add_byte(&out, '\n');
		started = true;
		if (!first && indent != SIZE_MAX)
			line = str_tail(line, MIN(indent, line.len));
		buf_add_str(&out, line);
		if (!blank)
			end = out.len;
	}
	out.len = end;
	buf_fini(raw);
	return buf_move(l->ctx->arena, &out);
}

static struct gql_token
read_block(struct gql_lexer *l)
{
	struct buf text = { 0 };
	unsigned runes = l->runes + 3;
	size_t quotes, n;

	l->at += 3;
	l->runes += 3;
	for (;;) {
		int c = byte_at(l, l->at);

		for (quotes = 0; byte_at(l, l->at + quotes) == '"';)
			quotes++;
		if (quotes >= 3) {
			for (size_t i = 3; i < quotes; i++)
				buf_add_byte(&text, '"');
			l->at += quotes;
			l->runes += (unsigned)quotes;
			return token(l, GQL_BLOCK, trim_block(l, &text), runes);
		}
		if (c < ' ' && c != '\t' && c != '\n' && c != '\r')
			break;
		if (str_starts_with(str_tail(l->in, l->at), STR("\\\"\"\""))) {
			buf_add_c(&text, "\"\"\"");
			l->at += 4;
			l->runes += 4;
			continue;
		}
		if (c == '\r' && byte_at(l, l->at + 1) == '\n')
			step(l, 1);
		n = rune_len(l);
		if (c == '\r')
			buf_add_byte(&text, '\n');
		else
			buf_add(&text, l->in.p + l->at, n);
		step(l, n);
		if (c == '\r' || c == '\n')
			new_line(l);
	}
	buf_fini(&text);
	return invalid(l);
}

static bool
is_name(int c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' ||
	    (c >= '0' && c <= '9');
}

/* Scans a name or a comment. */
static struct gql_token
read_name_or_comment(struct gql_lexer *l, enum gql_kind kind)
{
	size_t from = l->at;
	unsigned runes = l->runes;

	for (;;) {
		int c = byte_at(l, l->at);

		if (kind == GQL_NAME ? !is_name(c) : c < ' ' && c != '\t')
			break;
		step(l, rune_len(l));
	}
	return token(l, kind, str_from(l->in.p + from, l->at - from), runes);
}

struct gql_token
gql_read(struct gql_lexer *l)
{
	static const char punctuators[] = "!$&():=@[]{}|";
	static const enum gql_kind kinds[] = { GQL_BANG, GQL_DOLLAR, GQL_AMP, GQL_PAREN_L,
		GQL_PAREN_R, GQL_COLON, GQL_EQUALS, GQL_AT, GQL_BRACKET_L, GQL_BRACKET_R,
		GQL_BRACE_L, GQL_BRACE_R, GQL_PIPE };
	struct gql_token ret;
	const char *punctuator;
	struct str rest;
	int c;

	skip_blanks(l);
	rest = str_tail(l->in, l->at);
	c = byte_at(l, l->at);
	ret = token(l, GQL_EOF, STR(""), l->runes);
	if (c < 0)
		return ret;
	punctuator = c == 0 ? NULL : strchr(punctuators, c);
	if (punctuator != NULL) {
		ret.kind = kinds[punctuator - punctuators];
		step(l, 1);
		return ret;
	}
	if (str_starts_with(rest, STR("..."))) {
		ret.kind = GQL_SPREAD;
		l->at += 3;
		l->runes += 3;
		return ret;
	}
	if (c == '-' || ascii_is_digit(c))
		return read_number(l);
	if (is_name(c) || c == '#')
		return read_name_or_comment(l, c == '#' ? GQL_COMMENT : GQL_NAME);
	if (c != '"')
		return invalid(l);
	return str_starts_with(rest, STR("\"\"\"")) ? read_block(l) : read_string(l);
}
