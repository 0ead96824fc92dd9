/* Validates and skips JSON without building values.
 *
 * Each function takes its start position and returns its end position, or NULL.
 * Invalid UTF-8 in a string is not an error, so it is not checked. */
#include "value/json_skip.h"

#include "base/ascii.h"
#include "base/base.h"
#include "value/json_scan.h"
#include "value/value.h"

enum {
	SKIP_DEPTH = 63, /* one bit per level, below a sentinel bit */
	SKIP_DIGITS = 1000,
	SKIP_EXPONENT_DIGITS = 4,
};
_Static_assert(SKIP_DIGITS + 9999 < VALUE_EXP_MAX, "a skipped number must be within the limits");

/* Skips the escape that starts with the backslash at `p`. */
static inline char *
skip_escape(char *p)
{
	static const bool letters[UINT8_MAX + 1] = { ['"'] = true,
		['\\'] = true,
		['/'] = true,
		['b'] = true,
		['f'] = true,
		['n'] = true,
		['r'] = true,
		['t'] = true };

	if (letters[(unsigned char)p[1]])
		return p + 2;
	for (int i = 2; i < 6; i++)
		if (p[1] != 'u' || ascii_hex(p[i]) < 0)
			return NULL;
	return p + 6;
}

/* Bitmask of the special bytes in a 64-byte block. It is reused across strings,
 * so that finding a string's end takes a few cycles instead of about twenty. */
struct block {
	char *begin;
	uint64_t specials;
};

static ALWAYS_INLINE char *
text_end(struct block *b, char *p)
{
	size_t at = (size_t)(p - b->begin);

	if (LIKELY(at < 64 && b->specials >> at != 0))
		return p + (unsigned)__builtin_ctzll(b->specials >> at);
	b->begin = at < 64 ? b->begin + 64 : p;
	while ((b->specials = json_special_block(b->begin)) == 0)
		b->begin += 64;
	return b->begin + (unsigned)__builtin_ctzll(b->specials);
}

/* Skips the string whose opening quote is at `p`. */
static ALWAYS_INLINE char *
skip_string(struct block *b, char *p)
{
	for (p++; !LIKELY(*(p = text_end(b, p)) == '"');) {
		if ((unsigned char)*p < ' ')
			return NULL;
		if (*p == '\\' && (p = skip_escape(p)) == NULL)
			return NULL;
		while ((unsigned char)*p >= 0x80)
			p++;
	}
	return p + 1;
}

/* Skips 1 to `max` digits. */
static inline char *
skip_digits(char *p, ptrdiff_t max)
{
	char *end = p;

	while (ascii_is_digit(*end))
		end++;
	return end == p || end - p > max ? NULL : end;
}

/* Skips a number. A digit after a leading zero is left for the parser to report. */
static ALWAYS_INLINE char *
skip_number(char *p)
{
	p += *p == '-';
	p = *p == '0' ? p + 1 : skip_digits(p, SKIP_DIGITS);
	if (p != NULL && *p == '.')
		p = skip_digits(p + 1, SKIP_DIGITS);
	if (p != NULL && (*p | 0x20) == 'e')
		p = skip_digits(p + 1 + (p[1] == '+' || p[1] == '-'), SKIP_EXPONENT_DIGITS);
	return p != NULL && ascii_is_digit(*p) ? NULL : p;
}

/* Skips a number, true, false or null. */
static ALWAYS_INLINE char *
skip_scalar(char *p)
{
	if ((unsigned char)*p <= '9')
		return skip_number(p);
	if (memcmp(p, "true", 4) == 0 || memcmp(p, "null", 4) == 0)
		return p + 4;
	return memcmp(p, "false", 5) == 0 ? p + 5 : NULL;
}

/* Skips a key and its colon. */
static ALWAYS_INLINE char *
skip_key(struct block *b, char *p)
{
	if (!LIKELY(*p == '"') || (p = skip_string(b, p)) == NULL)
		return NULL;
	if (!LIKELY(*p == ':') && *(p = json_past_space(p)) != ':')
		return NULL;
	return p + 1;
}

/* Continues after a value: closes finished collections, and moves past the next
 * comma or the last bracket. The lowest bit of `levels` is set inside an
 * object. */
static ALWAYS_INLINE char *
skip_between(char *p, uint64_t *levels)
{
	for (; *levels != 1; *levels >>= 1, p++) {
		if (LIKELY(*p == ',') || *(p = json_past_space(p)) == ',')
			return p + 1;
		if (*p != ((*levels & 1) != 0 ? '}' : ']'))
			return NULL;
	}
	return p;
}

char *
json_skip(char *p, unsigned depth)
{
	struct block block = { p, json_special_block(p) };
	uint64_t levels = 1;
	uint64_t full = UINT64_C(1) << MIN(depth, (unsigned)SKIP_DEPTH);

	for (;;) {
		p = json_past_space(p);
		if ((levels & 1) != 0 && levels != 1) {
			if ((p = skip_key(&block, p)) == NULL)
				return NULL;
			p = json_past_space(p);
		}
		if (*p == '"') {
			p = skip_string(&block, p);
		} else if (*p == '{' || *p == '[') {
			bool object = *p == '{';

			if (levels >= full)
				return NULL;
			levels = levels << 1 | object;
			p = json_past_space(p + 1);
			if (*p != (object ? '}' : ']'))
				continue;
		} else {
			p = skip_scalar(p);
		}
		if (p == NULL || (p = skip_between(p, &levels)) == NULL || levels == 1)
			return p;
	}
}
