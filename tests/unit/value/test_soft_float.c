/* Differential test: inline numbers and software floats must give the results
 * of the text and MPFR path. */
#include <stdio.h>

#include "value/number.h"
#include "unit/harness.h"

enum { PAIRS = 200000, TEXT = 64 };

/* Generates numbers of all lengths, biased toward few digits. */
static void
random_text(struct rng *rng, char text[TEXT])
{
	static const char *const odd[] = { "0", "-0", "0.0", "-0.0", "0.00", "1.0", "-1.50", "1e3",
		"1e400", "2.5E-3", "0.5", "-0.5", "0.0001", "0.00009999999999999999999",
		"999999.9999999999999999", "1000000.5", "9223372036854775807",
		"-9223372036854775808", "9223372036854775808", "9223372036854775807.5",
		"18446744073709551615", "0.999999999999999999", "0.9999999999999999999",
		"0.0000000000000000001", "0.00000000000000000001", "0.49999999999999999999",
		"123456789012345678.5", "99999999999999999.9", "4503599627370496.5",
		"0.1000000000000000055" };
	static const unsigned limits[] = { 2, 10, 100, 1000, 1000000 };
	size_t n = 0;

	if (rng_below(rng, 16) == 0) {
		n = rng_below(rng, ARRAY_LEN(odd));
		memcpy(text, odd[n], strlen(odd[n]) + 1);
		return;
	}
	n += (size_t)snprintf(text, TEXT, "%s%llu", rng_below(rng, 3) == 0 ? "-" : "",
	    (unsigned long long)rng_below(rng, limits[rng_below(rng, ARRAY_LEN(limits))]));
	if (rng_below(rng, 4) > 0) {
		text[n++] = '.';
		for (uint64_t i = rng_below(rng, rng_below(rng, 2) == 0 ? 4 : 23) + 1; i > 0; i--)
			text[n++] = (char)('0' + rng_below(rng, 10));
		text[n] = '\0';
	}
	if (rng_below(rng, 20) == 0)
		snprintf(text + n, TEXT - n, "e%d", (int)rng_below(rng, 12) - 6);
}

struct pair {
	struct value compact, textual; /* two representations of one number */
};

static struct pair
random_pair(struct arena *arena, struct rng *rng)
{
	char *text = arena_alloc(arena, TEXT);
	struct pair p;

	random_text(rng, text);
	assert_int_equal(number_from_text(str_from_c(text), &p.compact, NULL), OK);
	assert_int_equal(number_as_text(str_from_c(text), &p.textual, NULL), OK);
	return p;
}

static struct str
format_number(struct arena *arena, struct value v)
{
	char scratch[VALUE_NUMBER_TEXT];
	struct str s = value_number_text(v, scratch);

	return str_from(arena_memdup(arena, s.p, s.len), s.len);
}

static void
assert_same(struct arena *arena, struct value fast, struct value slow, const struct pair *a,
    const struct pair *b)
{
	struct str x = format_number(arena, fast), y = format_number(arena, slow);

	if (!str_eq(x, y) || value_is_integral(fast) != value_is_integral(slow))
		fail_msg(STR_FMT ", " STR_FMT ": " STR_FMT " is not " STR_FMT,
		    STR_ARG(format_number(arena, a->textual)),
		    STR_ARG(format_number(arena, b->textual)), STR_ARG(x), STR_ARG(y));
}

/* Checks that all accessors and encodings agree for both values. */
static void
assert_equivalent(struct arena *arena, struct value a, struct value b)
{
	struct buf x = { 0 }, y = { 0 };
	int64_t i = 0, j = 0;
	uint64_t u = 0, w = 0;

	assert_true(str_eq(format_number(arena, a), format_number(arena, b)));
	assert_int_equal(value_is_integral(a), value_is_integral(b));
	assert_true(value_hash(a) == value_hash(b));
	assert_true(value_to_double(a) == value_to_double(b));
	assert_int_equal(value_to_int64(a, &i), value_to_int64(b, &j));
	assert_int_equal(value_to_u64(a, &u), value_to_u64(b, &w));
	assert_true(i == j && u == w);
	assert_int_equal(value_cmp(a, b), 0);
	value_to_msgpack(a, &x);
	value_to_msgpack(b, &y);
	assert_true(a.tag == VALUE_INT || str_eq(buf_str(&x), buf_str(&y)));
	x.len = y.len = 0;
	value_to_json(a, JSON_COMPACT, &x);
	value_to_json(value_copy(arena, b), JSON_COMPACT, &y);
	assert_true(str_eq(buf_str(&x), buf_str(&y)));
	buf_fini(&x);
	buf_fini(&y);
}

static int
sign(int c)
{
	return (c > 0) - (c < 0);
}

TEST(inline_number_equals_text_form)
{
	struct arena *arena = arena_new();
	struct rng rng;

	rng_seed(&rng, 19);
	for (size_t i = 0; i < PAIRS; i++) {
		struct pair a = random_pair(arena, &rng), b = random_pair(arena, &rng);

		assert_equivalent(arena, a.compact, a.textual);
		assert_int_equal(sign(value_cmp(a.compact, b.compact)),
		    sign(value_cmp(a.textual, b.textual)));
		assert_int_equal(sign(value_cmp(a.compact, b.textual)),
		    sign(value_cmp(a.textual, b.compact)));
		if (i % 1000 == 0)
			arena_reset(arena);
	}
	arena_free(arena);
}

TEST(fast_arithmetic_matches_mpfr)
{
	struct arena *arena = arena_new();
	struct rng rng;
	size_t fast = 0;

	rng_seed(&rng, 20);
	for (size_t i = 0; i < PAIRS; i++) {
		struct pair a = random_pair(arena, &rng), b = random_pair(arena, &rng), c;
		enum value_arith op = (enum value_arith)rng_below(&rng, 4);

		if (op == VALUE_DIV && value_eq(b.compact, value_int(0)))
			continue;
		if (!real_arith(op, a.compact, b.compact, &c.compact))
			continue;
		fast++;
		assert_int_equal(float_arith_slow(arena, op, a.textual, b.textual, &c.textual,
				     NULL),
		    OK);
		assert_same(arena, c.compact, c.textual, &a, &b);
		assert_equivalent(arena, c.compact, c.textual);
		/* A result must compare and add like its text form. */
		assert_int_equal(sign(value_cmp(c.compact, b.compact)),
		    sign(value_cmp(c.textual, b.textual)));
		if (value_arith(arena, VALUE_ADD, c.compact, b.compact, &a.compact, NULL) == OK) {
			assert_int_equal(value_arith(arena, VALUE_ADD, c.textual, b.textual,
					     &a.textual, NULL),
			    OK);
			assert_same(arena, a.compact, a.textual, &c, &b);
		}
		if (i % 1000 == 0)
			arena_reset(arena);
	}
	assert_true(fast > PAIRS / 2);
	arena_free(arena);
}

TEST(fast_rounding_matches_mpfr)
{
	struct arena *arena = arena_new();
	struct rng rng;

	rng_seed(&rng, 21);
	for (size_t i = 0; i < PAIRS; i++) {
		struct pair a = random_pair(arena, &rng);
		struct value x, y;
		enum value_rounding op = (enum value_rounding)rng_below(&rng, 4);

		if (!real_round(op, a.compact, &x))
			continue;
		assert_int_equal(float_round_slow(arena, op, a.textual, &y, NULL), OK);
		assert_same(arena, x, y, &a, &a);
		if (i % 1000 == 0)
			arena_reset(arena);
	}
	arena_free(arena);
}

TEST(fast_fold_matches_mpfr)
{
	struct arena *arena = arena_new();
	struct rng rng;

	rng_seed(&rng, 22);
	for (size_t i = 0; i < PAIRS / 10; i++) {
		struct value compact[5], textual[5], x, y;
		enum value_arith op = rng_below(&rng, 2) == 0 ? VALUE_ADD : VALUE_MUL;
		struct pair a;
		size_t n;

		for (n = 0; n <= rng_below(&rng, 5) && n < 5; n++) {
			a = random_pair(arena, &rng);
			compact[n] = a.compact;
			textual[n] = a.textual;
		}
		assert_int_equal(value_float_fold(arena, op, compact, n, &x, NULL), OK);
		assert_int_equal(float_fold_slow(arena, op, textual, n, &y, NULL), OK);
		assert_same(arena, x, y, &a, &a);
		if (i % 1000 == 0)
			arena_reset(arena);
	}
	arena_free(arena);
}
