/* Inside of value/: how far plain text, white space and digits go in a JSON text.
 *
 * Sixteen bytes are looked at together where the target has SSE2, as each x86-64 has,
 * and eight elsewhere; the functions of both ways are here, so that one test compares
 * them. All of them may read JSON_PAD bytes past the NUL that has to end the text. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "base/base.h"

enum {
	JSON_PAD = 64,
	JSON_SAME = 32, /* bytes that json_same() may compare */
};

/* Not 0 if one of eight bytes is a quote, a backslash, a control character or not
 * ASCII. */
static inline uint64_t
json_specials(uint64_t x)
{
	const uint64_t ones = UINT64_C(0x0101010101010101), highs = ones << 7;
	uint64_t quote = x ^ (ones * '"'), backslash = x ^ (ones * '\\');

	return (x | (x - ones * 0x20) | ((quote - ones) & ~quote) |
		   ((backslash - ones) & ~backslash)) &
	    highs;
}

/* The same of sixteen, in two halves. */
static inline bool
json_has_specials_plain(uint64_t a, uint64_t b)
{
	return (json_specials(a) | json_specials(b)) != 0;
}

/* The first byte that is one of these. */
static inline char *
json_text_end_plain(char *p)
{
	uint64_t x;

	for (;; p += 8) {
		memcpy(&x, p, 8);
		if (json_specials(x) != 0)
			break;
	}
	while ((unsigned char)*p >= 0x20 && (unsigned char)*p < 0x80 &&
	    *p != '"' && *p != '\\')
		p++;
	return p;
}

/* A bit for each of 64 bytes that is one of these. */
static inline uint64_t
json_special_block_plain(const char *p)
{
	uint64_t bits = 0;

	for (unsigned i = 0; i < 64; i++) {
		unsigned char c = (unsigned char)p[i];

		bits |=
		    (uint64_t)(c < 0x20 || c >= 0x80 || c == '"' || c == '\\')
		    << i;
	}
	return bits;
}

/* The first byte that is no white space. */
static inline char *
json_space_end_plain(char *p)
{
	while (*p == ' ' || *p == '\n' || *p == '\r' || *p == '\t')
		p++;
	return p;
}

/* Do two texts of JSON_SAME bytes begin alike? `bits` are the lowest ones, one for
 * each byte that counts. */
static inline bool
json_same_plain(const char *a, const char *b, uint32_t bits)
{
	return memcmp(a, b, 32 - (size_t)__builtin_clz(bits)) == 0;
}

#ifdef __SSE2__

static inline uint32_t
json_same_bytes(const char *a, const char *b)
{
	return (uint32_t)
	    _mm_movemask_epi8(_mm_cmpeq_epi8(_mm_loadu_si128((const __m128i
						     *)(const void *)a),
		_mm_loadu_si128((const __m128i *)(const void *)b)));
}

static inline bool
json_same(const char *a, const char *b, uint32_t bits)
{
	uint32_t other = bits & ~json_same_bytes(a, b);

	return LIKELY(other == 0) ||
	    (other & ~(json_same_bytes(a + 16, b + 16) << 16)) == 0;
}

/* A bit for each byte that json_specials() looks for. With its second bit turned a
 * quote is a space, and follows the control characters; before these, as signed
 * bytes, stands what is not ASCII. */
static inline unsigned
json_special_bits(__m128i x)
{
	__m128i turned = _mm_xor_si128(x, _mm_set1_epi8('"' ^ ' '));

	return (unsigned)
	    _mm_movemask_epi8(_mm_or_si128(_mm_cmpgt_epi8(_mm_set1_epi8(' ' +
							      1),
					       turned),
		_mm_cmpeq_epi8(x, _mm_set1_epi8('\\'))));
}

static ALWAYS_INLINE uint64_t
json_special_block(const char *p)
{
	uint64_t bits = 0;

#pragma GCC unroll 4
	for (unsigned i = 0; i < 64; i += 16)
		bits |= (uint64_t)
			    json_special_bits(_mm_loadu_si128((const __m128i
				    *)(const void *)(p + i)))
		    << i;
	return bits;
}

static inline bool
json_has_specials(uint64_t a, uint64_t b)
{
	return json_special_bits(_mm_set_epi64x((int64_t)a, (int64_t)b)) != 0;
}

static inline char *
json_text_end(char *p)
{
	for (;; p += 16) {
		__m128i x = _mm_loadu_si128((const __m128i *)(const void *)p);
		unsigned bits = json_special_bits(x);

		if (LIKELY(bits != 0))
			return p + (unsigned)__builtin_ctz(bits);
	}
}

static inline char *
json_space_end(char *p)
{
	for (; (unsigned char)*p <= ' '; p += 16) {
		__m128i x = _mm_loadu_si128((const __m128i *)(const void *)p);
		__m128i space =
		    _mm_or_si128(_mm_or_si128(_mm_cmpeq_epi8(x,
						  _mm_set1_epi8(' ')),
				     _mm_cmpeq_epi8(x, _mm_set1_epi8('\n'))),
			_mm_or_si128(_mm_cmpeq_epi8(x, _mm_set1_epi8('\r')),
			    _mm_cmpeq_epi8(x, _mm_set1_epi8('\t'))));
		unsigned bits = ~(unsigned)_mm_movemask_epi8(space) & 0xffff;

		if (bits != 0)
			return p + __builtin_ctz(bits);
	}
	return p;
}

#else

static inline bool
json_same(const char *a, const char *b, uint32_t bits)
{
	return json_same_plain(a, b, bits);
}

static inline uint64_t
json_special_block(const char *p)
{
	return json_special_block_plain(p);
}

static inline bool
json_has_specials(uint64_t a, uint64_t b)
{
	return json_has_specials_plain(a, b);
}

static inline char *
json_text_end(char *p)
{
	return json_text_end_plain(p);
}

static inline char *
json_space_end(char *p)
{
	return json_space_end_plain(p);
}

#endif

static __attribute__((noinline, unused)) char *
json_past_much_space(char *p)
{
	return json_space_end(p);
}

/* json_space_end() where there mostly is none, or one. */
static inline char *
json_past_space(char *p)
{
	if (LIKELY((unsigned char)*p > ' '))
		return p;
	if (*p == ' ' && (unsigned char)p[1] > ' ')
		return p + 1;
	return json_past_much_space(p);
}

/* Appends the digits at `p` to `*number`, which may overflow: who counts them knows.
 * Returns where they end. */
static inline char *
json_digits_end_plain(char *p, uint64_t *number)
{
	uint64_t digit;

	for (; (digit = (uint64_t)(unsigned char)*p - '0') <= 9; p++)
		*number = *number * 10 + digit;
	return p;
}

#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__

/* For each of eight bytes less '0' that is no digit its highest bit, at least for the
 * first of them. */
static inline uint64_t
json_no_digits(uint64_t x)
{
	const uint64_t ones = UINT64_C(0x0101010101010101);

	return (x | (x + ones * (0x80 - 10))) & ones << 7;
}

/* What eight digits stand for: pairs of them are taken together, pairs of pairs, and
 * those. */
static inline uint64_t
json_digits(uint64_t x)
{
	x = x * (10 * 256 + 1) >> 8;
	x = (x & UINT64_C(0x00ff00ff00ff00ff)) * (100 * 65536 + 1) >> 16;
	return (x & UINT64_C(0x0000ffff0000ffff)) *
	    (UINT64_C(10000) * 4294967296 + 1) >>
	    32;
}

/* The first four are read one by one: how many there are is mostly foreseen, and then
 * what follows them need not wait until they are counted. */
static ALWAYS_INLINE char *
json_digits_end(char *p, uint64_t *number)
{
	uint64_t x;

#pragma GCC unroll 4
	for (int i = 0; i < 4; i++, p++) {
		x = (uint64_t)(unsigned char)*p - '0';
		if (x > 9)
			return p;
		*number = *number * 10 + x;
	}
	for (;; p += 8) {
		memcpy(&x, p, 8);
		x ^= UINT64_C(0x3030303030303030);
		if (json_no_digits(x) != 0)
			return json_digits_end_plain(p, number);
		*number = *number * 100000000 + json_digits(x);
	}
}

#else

static inline char *
json_digits_end(char *p, uint64_t *number)
{
	return json_digits_end_plain(p, number);
}

#endif
