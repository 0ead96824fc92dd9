/* SIMD scanning of strings, white space and digits in JSON text. Private to
 * src/value.
 *
 * With SSE2, 16 bytes are checked at a time; otherwise 8, with SWAR. The
 * portable `_plain` variants are always compiled so that a test can compare
 * both. The text must end with a NUL, and every function may read up to
 * JSON_PAD bytes past it.
 *
 * A special byte is a quote, a backslash, a control character or a non-ASCII
 * byte. */
#pragma once

#include <stdint.h>
#include <string.h>
#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "base/base.h"

enum {
	JSON_PAD = 64,
	JSON_SAME = 32, /* most bytes that json_same() compares */
};

/* Returns nonzero if any of the 8 bytes is special. */
static inline uint64_t
json_specials(uint64_t x)
{
	const uint64_t ones = UINT64_C(0x0101010101010101), highs = ones << 7;
	uint64_t quote = x ^ (ones * '"'), backslash = x ^ (ones * '\\');

	return (x | (x - ones * 0x20) | ((quote - ones) & ~quote) |
		   ((backslash - ones) & ~backslash)) &
	    highs;
}

/* Returns true if any of the 16 bytes is special. */
static inline bool
json_has_specials_plain(uint64_t a, uint64_t b)
{
	return (json_specials(a) | json_specials(b)) != 0;
}

/* Returns the first special byte. */
static inline char *
json_text_end_plain(char *p)
{
	uint64_t x;

	for (;; p += 8) {
		memcpy(&x, p, 8);
		if (json_specials(x) != 0)
			break;
	}
	while ((unsigned char)*p >= 0x20 && (unsigned char)*p < 0x80 && *p != '"' && *p != '\\')
		p++;
	return p;
}

/* Returns a bitmask of the special bytes among the next 64. */
static inline uint64_t
json_special_block_plain(const char *p)
{
	uint64_t bits = 0;

	for (unsigned i = 0; i < 64; i++) {
		unsigned char c = (unsigned char)p[i];

		bits |= (uint64_t)(c < 0x20 || c >= 0x80 || c == '"' || c == '\\') << i;
	}
	return bits;
}

/* Returns the first byte that is not white space. */
static inline char *
json_space_end_plain(char *p)
{
	while (*p == ' ' || *p == '\n' || *p == '\r' || *p == '\t')
		p++;
	return p;
}

/* Returns true if two buffers of JSON_SAME bytes have a common prefix. `bits`
 * has one low bit set for each byte of the prefix. */
static inline bool
json_same_plain(const char *a, const char *b, uint32_t bits)
{
	return memcmp(a, b, 32 - (size_t)__builtin_clz(bits)) == 0;
}

#ifdef __SSE2__

/* Each function without the `_plain` suffix returns what its `_plain` variant
 * above does. */

/* Returns a bitmask of the equal bytes among the next 16. */
static inline uint32_t
json_same_bytes(const char *a, const char *b)
{
	return (uint32_t)
	    _mm_movemask_epi8(_mm_cmpeq_epi8(_mm_loadu_si128((const __m128i *)(const void *)a),
		_mm_loadu_si128((const __m128i *)(const void *)b)));
}

static inline bool
json_same(const char *a, const char *b, uint32_t bits)
{
	uint32_t other = bits & ~json_same_bytes(a, b);

	return LIKELY(other == 0) || (other & ~(json_same_bytes(a + 16, b + 16) << 16)) == 0;
}

/* Returns a bitmask of the special bytes. Flipping bit 1 maps a quote to a
 * space, just above the control characters, and non-ASCII bytes are negative,
 * so one signed comparison finds all three. */
static inline unsigned
json_special_bits(__m128i x)
{
	__m128i flipped = _mm_xor_si128(x, _mm_set1_epi8('"' ^ ' '));

	return (unsigned)_mm_movemask_epi8(_mm_or_si128(_mm_cmpgt_epi8(_mm_set1_epi8(' ' + 1),
							    flipped),
	    _mm_cmpeq_epi8(x, _mm_set1_epi8('\\'))));
}

static ALWAYS_INLINE uint64_t
json_special_block(const char *p)
{
	uint64_t bits = 0;

#pragma GCC unroll 4
	for (unsigned i = 0; i < 64; i += 16)
		bits |= (uint64_t)
			    json_special_bits(_mm_loadu_si128((const __m128i *)(const void *)(p +
				i)))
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
		__m128i space = _mm_or_si128(_mm_or_si128(_mm_cmpeq_epi8(x, _mm_set1_epi8(' ')),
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
/* Skips white space out of line, which keeps json_past_space() small. */
json_past_much_space(char *p)
{
	return json_space_end(p);
}

/* Skips white space, with a fast path for zero or one space. */
static inline char *
json_past_space(char *p)
{
	if (LIKELY((unsigned char)*p > ' '))
		return p;
	if (*p == ' ' && (unsigned char)p[1] > ' ')
		return p + 1;
	return json_past_much_space(p);
}

/* Accumulates the digits at `p` into `*number` and returns their end. The
 * caller detects overflow from the digit count. */
static inline char *
json_digits_end_plain(char *p, uint64_t *number)
{
	uint64_t digit;

	for (; (digit = (uint64_t)(unsigned char)*p - '0') <= 9; p++)
		*number = *number * 10 + digit;
	return p;
}

#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__

/* Takes 8 bytes with '0' subtracted, and sets the high bit of at least the
 * first non-digit. */
static inline uint64_t
json_no_digits(uint64_t x)
{
	const uint64_t ones = UINT64_C(0x0101010101010101);

	return (x | (x + ones * (0x80 - 10))) & ones << 7;
}

/* Converts 8 digits to their value by combining pairs, then groups of four,
 * then both halves. */
static inline uint64_t
json_digits(uint64_t x)
{
	x = x * (10 * 256 + 1) >> 8;
	x = (x & UINT64_C(0x00ff00ff00ff00ff)) * (100 * 65536 + 1) >> 16;
	return (x & UINT64_C(0x0000ffff0000ffff)) * (UINT64_C(10000) * 4294967296 + 1) >> 32;
}

/* Works like json_digits_end_plain(). The first four digits are read one by
 * one, because the branch predictor usually knows the length and later code
 * then need not wait for the count. */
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
