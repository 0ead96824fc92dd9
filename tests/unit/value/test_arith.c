/* Tests arithmetic and rounding against OPA's results. */
#include <stdio.h>

#include "value/value.h"
#include "unit/harness.h"

static int
setup(void **state)
{
	*state = arena_new();
	return 0;
}

static int
teardown(void **state)
{
	arena_free(*state);
	return 0;
}

TEST_FIXTURE(setup, teardown);

static struct value
number(struct arena *arena, const char *text)
{
	struct value v = VALUE_UNDEF;

	assert_int_equal(value_number_parse(arena, str_from_c(text), &v, NULL), OK);
	return v;
}

/* Checks `a op b`. If `expected` starts with "=", the rest is an error message. */
static void
expect(struct arena *arena, const char *a, char op, const char *b, const char *expected)
{
	static const char ops[] = "+-*/%";
	struct value v = VALUE_UNDEF;
	struct diag diag = { 0 };
	char scratch[VALUE_NUMBER_TEXT];
	enum err e;

	e = value_arith(arena, (enum value_arith)(strchr(ops, op) - ops), number(arena, a),
	    number(arena, b), &v, &diag);
	if (expected[0] == '=') {
		assert_int_not_equal(e, OK);
		assert_string_equal(diag.text, expected + 1);
		return;
	}
	assert_int_equal(e, OK);
	if (!str_eq_c(value_number_text(v, scratch), expected))
		fail_msg("%s %c %s = " STR_FMT ", not %s", a, op, b,
		    STR_ARG(value_number_text(v, scratch)), expected);
}

TEST(integers_are_exact)
{
	expect(*state, "1e2", '+', "1.0", "101");
	expect(*state, "1e30", '+', "1", "1000000000000000000000000000001");
	expect(*state, "9223372036854775807", '+', "1", "9223372036854775808");
	expect(*state, "9223372036854775808", '-', "1", "9223372036854775807");
	expect(*state, "-9223372036854775808", '*', "-1", "9223372036854775808");
	expect(*state, "-7", '%', "3", "-1");
	expect(*state, "7", '%', "-3", "1");
	expect(*state, "5.0", '%', "3", "2");
	expect(*state, "-9223372036854775808", '%', "-1", "0");
	expect(*state, "1e20", '%', "7", "2");
	expect(*state, "-0", '*', "5", "0");
}

TEST(fractions_have_a_mantissa_of_64_bits)
{
	expect(*state, "0.1", '+', "0.2", "0.3");
	expect(*state, "1.1", '+', "2.2", "3.3000000000000000002");
	expect(*state, "1", '/', "3", "0.33333333333333333334");
	expect(*state, "2", '/', "3", "0.6666666666666666667");
	expect(*state, "4", '/', "2", "2");
	expect(*state, "18446744073709551617", '/', "1", "18446744073709551616");
	expect(*state, "1e30", '*', "1.5", "1500000000000000000000000000000");
	expect(*state, "0.0", '*', "-1.5", "-0");
	expect(*state, "0", '/', "-5", "-0");
	expect(*state, "-9223372036854775808", '/', "-1", "9223372036854775808");
}

TEST(the_exponent_form_starts_at_six_digits)
{
	expect(*state, "1234567.5", '+', "0.25", "1.23456775e+06");
	expect(*state, "123456.5", '+', "1", "123457.5");
	expect(*state, "1e-7", '*', "1.5", "1.5e-07");
	expect(*state, "0.00012345", '*', "1", "0.00012345");
	expect(*state, "0.000012345", '*', "1", "1.2345e-05");
	expect(*state, "1e-400", '*', "3", "3e-400");
}

TEST(error_messages_match_opa)
{
	expect(*state, "1", '/', "0", "=divide by zero");
	expect(*state, "1", '/', "0.0", "=divide by zero");
	expect(*state, "1", '%', "0", "=modulo by zero");
	expect(*state, "3.7", '%', "0", "=modulo on floating-point number");
	expect(*state, "1", '%', "1.5", "=modulo on floating-point number");
}

TEST(oversized_results_are_rejected_early)
{
	struct value v = number(*state, "1e30000"), w = VALUE_UNDEF;
	unsigned squarings = 0;
	enum err e;

	do {
		e = value_arith(*state, VALUE_MUL, v, v, &w, NULL);
		v = w;
		squarings++;
	} while (e == OK);
	assert_int_equal(e, ERR_LIMIT);
	assert_int_equal(squarings, 2);
	expect(*state, "1.5e-30000", '*', "1e-30000", "=number too big");
	expect(*state, "1.5e-20000", '/', "1e20000", "=number too big");
}

TEST(large_result_round_trips_through_json)
{
	struct value v = number(*state, "1e30000"), w;
	struct buf text = { 0 };

	assert_int_equal(value_arith(*state, VALUE_MUL, v, v, &w, NULL), OK);
	value_to_json(w, JSON_COMPACT, &text);
	assert_int_equal(text.len, 60001);
	assert_int_equal(value_from_json(*state, buf_str(&text), NULL, &v, NULL), OK);
	assert_true(value_eq(v, w));
	buf_fini(&text);
}

TEST(rounding_follows_opa)
{
	static const char *const cases[][5] = {
		/* abs ceil floor round */
		{ "-5", "5", "-5", "-5", "-5" },
		{ "1.0", "1", "1", "1", "1" },
		{ "-1.5", "1.5", "-1", "-2", "-2" },
		{ "2.5", "2.5", "3", "2", "3" },
		{ "-0.3", "0.3", "0", "-1", "0" },
		{ "0.49999999999999999999", "0.5", "1", "0", "1" },
		{ "-9223372036854775808", "9223372036854775808", "-9223372036854775808",
		    "-9223372036854775808", "-9223372036854775808" },
		{ "18446744073709551615", "18446744073709551615", "18446744073709551615",
		    "18446744073709551615", "18446744073709551616" },
		{ "1e30", "1000000000000000000000000000000", "1000000000000000000024696061952",
		    "1000000000000000000024696061952", "1000000000000000000024696061952" },
	};
	char scratch[VALUE_NUMBER_TEXT];

	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		for (int op = VALUE_ABS; op <= VALUE_ROUND; op++) {
			struct value v;

			assert_int_equal(value_round(*state, (enum value_rounding)op,
					     number(*state, cases[i][0]), &v, NULL),
			    OK);
			if (!str_eq_c(value_number_text(v, scratch), cases[i][op + 1]))
				fail_msg("%d of %s: " STR_FMT, op, cases[i][0],
				    STR_ARG(value_number_text(v, scratch)));
		}
}

/* A result's digits must identify its float, so adding zero changes nothing. */
TEST(adding_zero_preserves_float_result)
{
	struct value zero = number(*state, "0.0");
	char x[VALUE_NUMBER_TEXT], y[VALUE_NUMBER_TEXT];
	struct rng rng;

	rng_seed(&rng, 7);
	for (int i = 0; i < 3000; i++) {
		struct value a, b, v, w;
		char text[2][64];

		for (int k = 0; k < 2; k++)
			snprintf(text[k], sizeof(text[k]), "%llu.%llue%d",
			    (unsigned long long)rng_u64(&rng) >> rng_below(&rng, 64),
			    (unsigned long long)rng_u64(&rng), (int)rng_below(&rng, 60) - 30);
		a = number(*state, text[0]);
		b = number(*state, text[1]);
		assert_int_equal(value_arith(*state, (enum value_arith)rng_below(&rng, 4), a, b, &v,
				     NULL),
		    OK);
		if (value_is_integral(v))
			continue;
		assert_int_equal(value_arith(*state, VALUE_ADD, v, zero, &w, NULL), OK);
		assert_true(str_eq(value_number_text(v, x), value_number_text(w, y)));
	}
}

/* A fold must equal applying the operation step by step. */
TEST(folds_equal_their_steps)
{
	static const char *const texts[] = { "1", "-3", "0", "2.0", "1e3", "9223372036854775807",
		"-9223372036854775808", "123456789012345678901234567890" };
	struct rng rng;

	rng_seed(&rng, 11);
	for (int i = 0; i < 2000; i++) {
		enum value_arith op = rng_below(&rng, 2) ? VALUE_ADD : VALUE_MUL;
		struct value numbers[12], step = value_int(3), fold;
		size_t n = rng_below(&rng, ARRAY_LEN(numbers));

		for (size_t k = 0; k < n; k++) {
			numbers[k] = number(*state, texts[rng_below(&rng, ARRAY_LEN(texts))]);
			assert_int_equal(value_arith(*state, op, step, numbers[k], &step, NULL),
			    OK);
		}
		assert_int_equal(value_integer_fold(*state, op, value_int(3), numbers, n, &fold,
				     NULL),
		    OK);
		assert_true(value_eq(step, fold));
	}
}

TEST(fold_stops_at_digit_limit)
{
	static char text[VALUE_DIGITS_MAX / 2 + 2];
	struct value numbers[2], v;

	memset(text, '9', sizeof(text) - 1);
	numbers[0] = numbers[1] = number(*state, text);
	assert_int_equal(value_integer_fold(*state, VALUE_MUL, value_int(1), numbers, 2, &v, NULL),
	    ERR_LIMIT);
	assert_int_equal(value_integer_fold(*state, VALUE_ADD, value_int(1), numbers, 2, &v, NULL),
	    OK);
}
