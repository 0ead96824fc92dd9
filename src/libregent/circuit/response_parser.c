/* The reader of answers. */
#include "libregent/circuit/response_parser.h"

struct scan {
	const char *p, *end;
	bool bad;
};

enum { SCAN_NUMBER_MAX = 32 }; /* bytes of a number */

static char
peek(struct scan *s)
{
	while (s->p < s->end &&
	    (*s->p == ' ' || *s->p == '\t' || *s->p == '\n' || *s->p == '\r'))
		s->p++;
	return s->p < s->end ? *s->p : '\0';
}

static bool
take(struct scan *s, char c)
{
	if (peek(s) != c || s->p == s->end)
		return false;
	s->p++;
	return true;
}

static bool
take_word(struct scan *s, struct str word)
{
	if (!str_starts_with(str_from(s->p, (size_t)(s->end - s->p)), word))
		return false;
	s->p += word.len;
	return true;
}

/* -- strings -------------------------------------------------------------- */

struct out { /* where a string goes; what does not fit is left out */
	char *p;
	size_t len, size;
};

static void
out_add(struct out *out, const char *p, size_t len)
{
	if (out->size == 0)
		return;
	/* Behind what was left out nothing is added. */
	if (len >= out->size - out->len) {
		out->size = out->len + 1;
		return;
	}
	memcpy(out->p + out->len, p, len);
	out->len += len;
}

static uint32_t
take_hex(struct scan *s)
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
take_escape(struct scan *s, struct out *out)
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
		rune = take_hex(s);
		if (rune >= 0xd800 && rune < 0xdc00 &&
		    take_word(s, STR("\\u"))) {
			low = take_hex(s);
			rune = low < 0xdc00 || low > 0xdfff ?
			    UTF8_REPLACEMENT :
			    0x10000 + ((rune - 0xd800) << 10) + (low - 0xdc00);
		}
		out_add(out, utf8,
		    utf8_encode(rune == 0 ? UTF8_REPLACEMENT : rune, utf8));
	} else {
		s->bad = true;
	}
}

/* `out` of size 0 keeps nothing. */
static void
take_string(struct scan *s, char *p, size_t size)
{
	struct out out = { p, 0, size };

	s->bad |= !take(s, '"');
	while (!s->bad && s->p < s->end && *s->p != '"') {
		unsigned char c = (unsigned char)*s->p;

		if (c < ' ') {
			s->bad = true;
		} else if (c == '\\') {
			s->p++;
			take_escape(s, &out);
		} else {
			uint32_t rune;
			unsigned len = utf8_decode(s->p,
			    (size_t)(s->end - s->p), &rune);

			out_add(&out, rune == UTF8_REPLACEMENT && len == 1 ?
			    "?" : s->p, len);
			s->p += len;
		}
	}
	if (size != 0)
		p[out.len] = '\0';
	s->bad |= !take(s, '"');
}

/* -- other values --------------------------------------------------------- */

/* Its whole part: the locale's idea of a point does not matter then. */
static double
take_number(struct scan *s)
{
	bool negative = take(s, '-'), point = false;
	double number = 0;
	unsigned n = 0;

	for (; s->p < s->end && n < SCAN_NUMBER_MAX && *s->p != '\0' &&
	    strchr("0123456789.eE+-", *s->p) != NULL; s->p++, n++) {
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
		take_string(s, NULL, 0);
	} else if (c == '{' || c == '[') {
		s->p++;
		if (take(s, close))
			return;
		do {
			if (c == '{') {
				take_string(s, NULL, 0);
				s->bad |= !take(s, ':');
			}
			if (!s->bad)
				skip_value(s, depth + 1);
		} while (!s->bad && take(s, ','));
		s->bad |= !take(s, close);
	} else if (!take_word(s, STR("true")) && !take_word(s, STR("false")) &&
	    !take_word(s, STR("null"))) {
		IGNORE_RESULT(take_number(s));
	}
}

static void
take_member(struct scan *s, struct scan_answer *ret, bool *ret_allow)
{
	char key[16];

	take_string(s, key, sizeof(key));
	s->bad |= !take(s, ':');
	if (s->bad)
		return;
	if (strcmp(key, "allow") == 0) {
		IGNORE_RESULT(peek(s) == '\0');
		ret->allow = take_word(s, STR("true"));
		s->bad |= !ret->allow && !take_word(s, STR("false"));
		*ret_allow = true;
	} else if (strcmp(key, "reason") == 0 && peek(s) == '"') {
		take_string(s, ret->reason, sizeof(ret->reason));
	} else if (strcmp(key, "retry_after_ms") == 0 && peek(s) != 'n') {
		double ms = take_number(s);

		ret->retry_after_ms = ms > 0 && ms < 1e12 ? (int64_t)ms : 0;
	} else {
		skip_value(s, 0);
	}
}

bool
scan_answer(struct str text, struct scan_answer *ret)
{
	struct scan s = { text.p, text.p + text.len, false };
	struct scan_answer answer = { 0 };
	bool allow = false;

	if (!take(&s, '{'))
		return false;
	do {
		take_member(&s, &answer, &allow);
	} while (!s.bad && take(&s, ','));
	if (s.bad || !take(&s, '}') || peek(&s) != '\0' || s.p != s.end ||
	    !allow)
		return false;
	*ret = answer;
	return true;
}
