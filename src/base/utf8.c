/* UTF-8 decoding and encoding (RFC 3629, table 3-7 of the Unicode Standard). */
#include "base/utf8.h"

static unsigned
utf8_bad(uint32_t *ret_rune)
{
	*ret_rune = UTF8_REPLACEMENT;
	return 1;
}

unsigned
utf8_decode(const char *p, size_t len, uint32_t *ret_rune)
{
	const unsigned char *s = (const unsigned char *)p;
	unsigned need, i;
	uint32_t rune;

	if (s[0] < 0x80) {
		*ret_rune = s[0];
		return 1;
	}
	if (s[0] < 0xc2 || s[0] > 0xf4)
		return utf8_bad(ret_rune);
	need = s[0] < 0xe0 ? 2 : s[0] < 0xf0 ? 3 : 4;
	if (len < need)
		return utf8_bad(ret_rune);
	if ((s[0] == 0xe0 && s[1] < 0xa0) || (s[0] == 0xed && s[1] > 0x9f) ||
	    (s[0] == 0xf0 && s[1] < 0x90) || (s[0] == 0xf4 && s[1] > 0x8f))
		return utf8_bad(ret_rune);
	rune = s[0] & (0xffu >> (need + 1));
	for (i = 1; i < need; i++) {
		if ((s[i] & 0xc0) != 0x80)
			return utf8_bad(ret_rune);
		rune = rune << 6 | (s[i] & 0x3fu);
	}
	*ret_rune = rune;
	return need;
}

unsigned
utf8_encode(uint32_t rune, char out[UTF8_MAX])
{
	if (rune > 0x10ffff || (rune >= 0xd800 && rune <= 0xdfff))
		rune = UTF8_REPLACEMENT;
	if (rune < 0x80) {
		out[0] = (char)rune;
		return 1;
	}
	if (rune < 0x800) {
		out[0] = (char)(0xc0 | rune >> 6);
		out[1] = (char)(0x80 | (rune & 0x3f));
		return 2;
	}
	if (rune < 0x10000) {
		out[0] = (char)(0xe0 | rune >> 12);
		out[1] = (char)(0x80 | (rune >> 6 & 0x3f));
		out[2] = (char)(0x80 | (rune & 0x3f));
		return 3;
	}
	out[0] = (char)(0xf0 | rune >> 18);
	out[1] = (char)(0x80 | (rune >> 12 & 0x3f));
	out[2] = (char)(0x80 | (rune >> 6 & 0x3f));
	out[3] = (char)(0x80 | (rune & 0x3f));
	return 4;
}

/* Returns the offset of the first non-ASCII byte from `i` on, checking 8 bytes
 * at a time. */
static size_t
skip_ascii(struct str s, size_t i)
{
	const uint64_t high = UINT64_C(0x8080808080808080);
	uint64_t chunk;

	for (; s.len - i >= sizeof(chunk); i += sizeof(chunk)) {
		memcpy(&chunk, s.p + i, sizeof(chunk));
		if ((chunk & high) != 0)
			break;
	}
	while (i < s.len && (unsigned char)s.p[i] < 0x80)
		i++;
	return i;
}

size_t
utf8_invalid_at(struct str s)
{
	size_t i = 0;

	while ((i = skip_ascii(s, i)) < s.len) {
		uint32_t rune;
		unsigned n;

		n = utf8_decode(s.p + i, s.len - i, &rune);
		if (n == 1)
			return i;
		i += n;
	}
	return s.len;
}

bool
utf8_valid(struct str s)
{
	return utf8_invalid_at(s) == s.len;
}

void
utf8_sanitize(char *text)
{
	struct str s = str_from_c(text);
	size_t at;

	while ((at = utf8_invalid_at(s)) < s.len) {
		text[s.p - text + at] = '?';
		s = str_from(s.p + at, s.len - at);
	}
}

size_t
utf8_count(struct str s)
{
	size_t i = 0, n = 0;
	uint32_t rune;

	for (; i < s.len; n++)
		i += utf8_decode(s.p + i, s.len - i, &rune);
	return n;
}

struct str
utf8_to_valid(struct arena *arena, struct str text)
{
	struct buf out = { 0 };

	if (utf8_valid(text))
		return text;
	for (size_t i = 0; i < text.len;) {
		char bytes[UTF8_MAX];
		uint32_t rune;

		i += utf8_decode(text.p + i, text.len - i, &rune);
		buf_add(&out, bytes, utf8_encode(rune, bytes));
	}
	return buf_move(arena, &out);
}
