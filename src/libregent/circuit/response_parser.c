/* Recursive descent parser that extracts three fields from the agent's JSON
 * response. */
#include "libregent/circuit/response_parser.h"

struct scan {
	const char *p, *end;
	bool bad;
};

enum { SCAN_NUMBER_MAX = 32 }; /* Bytes. */

static char
peek(struct scan *s)
{
	while (s->p < s->end && (*s->p == ' ' || *s->p == '\t' || *s->p == '\n' || *s->p == '\r'))
		s->p++;
	return s->p < s->end ? *s->p : '\0';
}

static bool
accept_char(struct scan *s, char c)
{
	if (peek(s) != c || s->p == s->end)
		return false;
	s->p++;
	return true;
}

static bool
accept_literal(struct scan *s, struct str word)
{
	if (!str_starts_with(str_from(s->p, (size_t)(s->end - s->p)), word))
		return false;
	s->p += word.len;
	return true;
}

/* -- Strings -- */

struct out { /* A truncating output buffer. */
	char *p;
	size_t len, size;
};

static void
out_add(struct out *out, const char *p, size_t len)
{
	if (out->size == 0)
		return;
	/* After a truncation, accept nothing more. */
	if (len >= out->size - out->len) {
		out->size = out->len + 1;
		return;
	}
	memcpy(out->p + out->len, p, len);
	out->len += len;
}

static uint32_t
parse_hex(struct scan *s)
{
	uint32_t rune = 0;
	unsigned i;

	for (i = 0; i < 4 && s->p < s->end; i++, s->p++) {
		char c = *s->p;

		if (c >= '0' && c <= '9')
			rune = rune * 16 + (uint32_t)(c - '0');
		else if ((c | 32) >= 'a' && (c | 32) <= 'f')
			rune = rune * 16 + (uint32_t)((c | 32) - 'a' + 10);
		else
			s->bad = true;
	}
	s->bad |= i != 4;
	return rune;
}

static void
parse_escape(struct scan *s, struct out *out)
{
	static const char from[] = "\"\\/bfnrt", to[] = "\"\\/\b\f\n\r\t";
	const char *at;
	char utf8[UTF8_MAX], c;
	uint32_t rune, low;

	if (s->p == s->end) {
		s->bad = true;
		return;
	}
	c = *s->p++;
	at = c == '\0' ? NULL : strchr(from, c);
	if (at != NULL) {
		out_add(out, &to[at - from], 1);
	} else if (c == 'u') {
		rune = parse_hex(s);
		if (rune >= 0xd800 && rune < 0xdc00 && accept_literal(s, STR("\\u"))) {
			low = parse_hex(s);
			rune = low < 0xdc00 || low > 0xdfff ?
			    UTF8_REPLACEMENT :
			    0x10000 + ((rune - 0xd800) << 10) + (low - 0xdc00);
		}
		out_add(out, utf8, utf8_encode(rune == 0 ? UTF8_REPLACEMENT : rune, utf8));
	} else {
		s->bad = true;
	}
}

/* Parses a string into `p`. A size of 0 discards it. */
static void
parse_string(struct scan *s, char *p, size_t size)
{
	struct out out = { p, 0, size };

	s->bad |= !accept_char(s, '"');
	while (!s->bad && s->p < s->end && *s->p != '"') {
		unsigned char c = (unsigned char)*s->p;

		if (c < ' ') {
			s->bad = true;
		} else if (c == '\\') {
			s->p++;
			parse_escape(s, &out);
		} else {
			uint32_t rune;
			unsigned len = utf8_decode(s->p, (size_t)(s->end - s->p), &rune);

			out_add(&out, rune == UTF8_REPLACEMENT && len == 1 ? "?" : s->p, len);
			s->p += len;
		}
	}
	if (size != 0)
		p[out.len] = '\0';
	s->bad |= !accept_char(s, '"');
}

/* -- Other values -- */

/* Parses only a number's integer part, which avoids the locale's decimal point. */
static double
parse_number(struct scan *s)
{
	bool negative = accept_char(s, '-'), point = false;
	double number = 0;
	unsigned n = 0;

	for (; s->p < s->end && n < SCAN_NUMBER_MAX && *s->p != '\0' &&
	     strchr("0123456789.eE+-", *s->p) != NULL;
	     s->p++, n++) {
		point |= *s->p < '0' || *s->p > '9';
		if (!point)
			number = number * 10 + (*s->p - '0');
	}
	s->bad |= n == 0;
	return negative ? -number : number;
}

static void
skip_value(struct scan *s, unsigned depth)
{
	char c = peek(s), close = c == '{' ? '}' : ']';

	if (depth > SCAN_DEPTH_MAX) {
		s->bad = true;
	} else if (c == '"') {
		parse_string(s, NULL, 0);
	} else if (c == '{' || c == '[') {
		s->p++;
		if (accept_char(s, close))
			return;
		do {
			if (c == '{') {
				parse_string(s, NULL, 0);
				s->bad |= !accept_char(s, ':');
			}
			if (!s->bad)
				skip_value(s, depth + 1);
		} while (!s->bad && accept_char(s, ','));
		s->bad |= !accept_char(s, close);
	} else if (!accept_literal(s, STR("true")) && !accept_literal(s, STR("false")) &&
	    !accept_literal(s, STR("null"))) {
		IGNORE_RESULT(parse_number(s));
	}
}

static void
parse_member(struct scan *s, struct check_response *ret, bool *ret_allow)
{
	char key[16];

	parse_string(s, key, sizeof(key));
	s->bad |= !accept_char(s, ':');
	if (s->bad)
		return;
	if (strcmp(key, "allow") == 0) {
		IGNORE_RESULT(peek(s) == '\0');
		ret->allow = accept_literal(s, STR("true"));
		s->bad |= !ret->allow && !accept_literal(s, STR("false"));
		*ret_allow = true;
	} else if (strcmp(key, "reason") == 0 && peek(s) == '"') {
		parse_string(s, ret->reason, sizeof(ret->reason));
	} else if (strcmp(key, "retry_after_ms") == 0 && peek(s) != 'n') {
		double ms = parse_number(s);

		ret->retry_after_ms = ms > 0 && ms < 1e12 ? (int64_t)ms : 0;
	} else {
		skip_value(s, 0);
	}
}

bool
check_response_parse(struct str text, struct check_response *ret)
{
	struct scan s = { text.p, text.p + text.len, false };
	struct check_response response = { 0 };
	bool allow = false;

	if (!accept_char(&s, '{'))
		return false;
	do {
		parse_member(&s, &response, &allow);
	} while (!s.bad && accept_char(&s, ','));
	if (s.bad || !accept_char(&s, '}') || peek(&s) != '\0' || s.p != s.end || !allow)
		return false;
	*ret = response;
	return true;
}
