/* Tests number parsing, exact comparison and conversion. */
#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "value/duration.h"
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
	struct diag diag = { 0 };

	if (value_number_parse(arena, str_from_c(text), &v, &diag) != OK)
		fail_msg("%s: %s", text, diag.text);
	return v;
}

TEST(numbers_are_ordered_exactly)
{
	/* Rows are in ascending order, and the numbers in a row are equal. */
	/* clang-format off */
	static const char *const lines[][4] = {
		{ "-1e30000" }, { "-9223372036854775809" },
		{ "-9223372036854775808", "-9223372036854775808.0" },
		{ "-1.5", "-15e-1" }, { "-1", "-1.0", "-0.1e1" }, { "-1e-30000" },
		{ "0", "-0", "0.0", "0e5" }, { "1e-30000" }, { "0.1", "0.10", "1e-1" },
		{ "0.1000000000000000000000000000000001" },
		{ "0.3" }, { "0.30000000000000004" }, { "1", "1.0", "1e0", "10e-1" },
		{ "1.5" }, { "10", "1e1", "1E+1" }, { "100", "1e2" },
		{ "9007199254740992" }, { "9007199254740993" },
		{ "9223372036854775807" }, { "9223372036854775807.5" },
		{ "9223372036854775808", "9223372036854775808.0" },
		{ "1e30000", "10e29999" }, { "1.1e30000" },
	};
	/* clang-format on */

	for (size_t i = 0; i < ARRAY_LEN(lines); i++)
		for (size_t j = 0; j < ARRAY_LEN(lines); j++)
			for (size_t k = 0; k < 16; k++) {
				const char *x = lines[i][k / 4];
				const char *y = lines[j][k % 4];
				struct value a, b;
				int c;

				if (x == NULL || y == NULL)
					continue;
				a = number(*state, x);
				b = number(*state, y);
				c = value_cmp(a, b);
				if ((c > 0) - (c < 0) != (i > j) - (i < j))
					fail_msg("%s against %s", x, y);
				if (i == j)
					assert_true(value_hash(a) == value_hash(b));
			}
}

TEST(only_canonical_integers_are_int64)
{
	assert_int_equal(number(*state, "-9223372036854775808").tag, VALUE_INT);
	assert_int_equal(number(*state, "9223372036854775807").tag, VALUE_INT);
	assert_int_equal(number(*state, "9223372036854775808").tag, VALUE_NUM);
	assert_int_equal(number(*state, "1.0").tag, VALUE_NUM);
	assert_int_equal(number(*state, "-0").tag, VALUE_NUM);
	assert_true(value_is_integral(number(*state, "1.50e1")));
	assert_false(value_is_integral(number(*state, "1.5")));
	assert_false(value_is_integral(number(*state, "1e-1")));
	assert_true(value_is_integral(number(*state, "10e-1")));
}

TEST(invalid_numbers_are_rejected)
{
	static const struct {
		const char *text;
		enum err e;
		const char *message;
	} cases[] = {
		{ "", ERR_SYNTAX, "expected number" },
		{ "-", ERR_SYNTAX, "expected number" },
		{ "01", ERR_SYNTAX, "expected number without leading zero" },
		{ "1.", ERR_SYNTAX, "expected fraction" },
		{ "1e", ERR_SYNTAX, "expected exponent" },
		{ "1x", ERR_SYNTAX, "illegal number format" },
		{ "0x10", ERR_SYNTAX, "illegal number format" },
		{ "1e999999999", ERR_LIMIT, "number too big" },
		{ "1e30104", ERR_LIMIT, "number too big" },
		{ "1e-999999999999999999999", ERR_LIMIT, "number too big" },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct diag diag = { 0 };
		struct value v;

		assert_int_equal(value_number_parse(*state, str_from_c(cases[i].text), &v, &diag),
		    cases[i].e);
		assert_string_equal(diag.text, cases[i].message);
	}
}

TEST(integral_numbers_convert_to_int64)
{
	int64_t i = 0;

	assert_true(value_to_int64(number(*state, "1e3"), &i));
	assert_int_equal(i, 1000);
	assert_true(value_to_int64(number(*state, "-9223372036854775808.0"), &i));
	assert_true(i == INT64_MIN);
	assert_false(value_to_int64(number(*state, "9223372036854775808"), &i));
	assert_false(value_to_int64(number(*state, "1.5"), &i));
	assert_false(value_to_int64(number(*state, "1e30000"), &i));
	assert_false(value_to_int64(value_string_c("1"), &i));
}

TEST(doubles_round_trip)
{
	/* clang-format off */
	static const double doubles[] = {
		0, 1, -1.5, 0.1, 1.0 / 3, 1e15, 1e22, 123456789012345680.0,
		DBL_MAX, DBL_MIN, 5e-324, 1e-7, 0x1p53 + 2,
	};
	/* clang-format on */

	for (size_t i = 0; i < ARRAY_LEN(doubles); i++) {
		struct value v = value_number_from_double(*state, doubles[i]);

		assert_true(value_to_double(v) == doubles[i]);
	}
	assert_int_equal(value_number_from_double(*state, 5).i, 5);
	assert_true(value_to_double(number(*state, "1e400")) == HUGE_VAL);
	assert_true(value_to_double(number(*state, "1e-30000")) == 0);
}

/* Finds the shortest text that parses as `d` by trying each precision. */
static void
shortest_text(double d, char text[64])
{
	for (int digits = 1; digits <= 17; digits++) {
		snprintf(text, 64, "%.*g", digits, d);
		if (strtod(text, NULL) == d)
			break;
	}
	if (d == floor(d) && fabs(d) < 1e17)
		snprintf(text, 64, "%.0f", d);
}

TEST(doubles_have_their_shortest_text)
{
	char scratch[VALUE_NUMBER_TEXT], text[64];
	struct rng rng;

	rng_seed(&rng, 3);
	for (int i = 0; i < 20000; i++) {
		int places = (int)rng_below(&rng, 20);
		double d = (rng_double(&rng) - 0.5) * pow(10, (double)rng_below(&rng, 24) - 6);

		if (i % 4 != 0) { /* few decimal places */
			snprintf(text, sizeof(text), "%.*f", places, d);
			d = strtod(text, NULL);
		}
		if (d == 0)
			continue;
		shortest_text(d, text);
		if (!str_eq_c(value_number_text(value_number_from_double(*state, d), scratch),
			text))
			fail_msg("%s", text);
	}
}

TEST(unsigned_numbers_past_int64_are_text)
{
	char scratch[VALUE_NUMBER_TEXT];

	assert_int_equal(value_number_from_u64(*state, 7).i, 7);
	assert_true(str_eq_c(value_number_text(value_number_from_u64(*state, UINT64_MAX), scratch),
	    "18446744073709551615"));
	assert_true(str_eq_c(value_number_text(value_int(INT64_MIN), scratch),
	    "-9223372036854775808"));
}

TEST(integers_of_each_length_are_written)
{
	char scratch[VALUE_NUMBER_TEXT], text[VALUE_NUMBER_TEXT];

	for (int64_t unit = 1; unit <= INT64_MAX / 10; unit *= 10)
		for (int64_t i = unit * 10 - 1; i <= unit * 10; i++) {
			snprintf(text, sizeof(text), "%lld", (long long)i);
			assert_true(str_eq_c(value_number_text(value_int(i), scratch), text));
			snprintf(text, sizeof(text), "%lld", (long long)-i);
			assert_true(str_eq_c(value_number_text(value_int(-i), scratch), text));
		}
}

TEST(durations_need_a_unit_and_are_written_exactly)
{
	static const char *const cases[][2] = {
		{ "0", "0s" },
		{ "\"0\"", "0s" },
		{ "\"4.1s\"", "4100ms" },
		{ "\"1m30s\"", "90s" },
		{ "\"3600s\"", "1h" },
		{ "2000", "t: 2000 needs a unit: ms, s, m, h or d" },
		{ "\"2\"", "t: expected a duration such as 500ms, 30s or 5m" },
		{ "true", "t: expected a duration such as 500ms, 30s or 5m, got boolean" },
		{ "\"1.5ms\"", "t: 1500us is not a multiple of 1ms" },
		{ "\"61m\"", "t: 61m is not between 0s and 1h" },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct diag diag = { 0 };
		struct value v;
		int64_t ms;

		assert_int_equal(value_from_json(*state, str_from_c(cases[i][0]), NULL, &v, NULL),
		    OK);
		if (duration_read(v, "t", NS_PER_MS, 0, 3600000, &ms, &diag) == OK)
			assert_string_equal(DURATION_TEXT(ms * NS_PER_MS), cases[i][1]);
		else
			assert_string_equal(diag.text, cases[i][1]);
	}
}
