/* What a target had at this hour, and when it is far from that. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "decision/decision.h"

enum { NOW = 472222, WEEK = 7 * 24 };

struct target {
	struct arena *arena;
	struct str usual;
	int64_t hour;
};

static struct target
new_target(void)
{
	return (struct target){ arena_new(), STR(""), NOW };
}

/* An hour in which the target had first `a` replicas and then `b`. */
static void
has(struct target *t, uint32_t a, uint32_t b)
{
	t->usual = usual_add(t->arena, t->usual, t->hour, a);
	t->usual = usual_add(t->arena, t->usual, t->hour, b);
	t->hour++;
}

/* By the hour of the day: 4 in the night, 10 to 12 from the eighth to the twentieth. */
static void
has_a_day(struct target *t)
{
	for (int i = 0; i < 24; i++)
		if ((t->hour - NOW) % 24 < 8 || (t->hour - NOW) % 24 >= 20)
			has(t, 4, 4);
		else
			has(t, 12, 10);
}

static void
is(const struct target *t, unsigned days, uint32_t low, uint32_t high)
{
	struct usual_band band = usual_at(t->usual, t->hour);

	assert_int_equal(band.days, days);
	assert_int_equal(band.low, low);
	assert_int_equal(band.high, high);
}

static void
a_new_target_has_nothing_usual(void **state)
{
	struct target t = new_target();

	UNUSED(state);
	is(&t, 0, 0, 0);
	for (int i = 0; i < 22; i++)
		has(&t, 3, 3);
	is(&t, 0, 0, 0); /* of today nothing counts */
	has(&t, 3, 3);
	is(&t, 1, 3, 3); /* an hour later, yesterday */
	arena_free(t.arena);
}

static void
the_hour_of_each_day_counts_with_those_beside_it(void **state)
{
	struct target t = new_target();

	UNUSED(state);
	for (int day = 1; day <= 9; day++) {
		has_a_day(&t);
		is(&t, (unsigned)MIN(day, 7), 4, 4);
	}
	for (int i = 0; i < 7; i++)
		has(&t, 4, 4);
	is(&t, 7, 4, 12); /* the seventh: the eighth was another one */
	has(&t, 4, 4);
	is(&t, 7, 4, 12);
	has(&t, 4, 4);
	is(&t, 7, 10, 12); /* whatever it has today */
	arena_free(t.arena);
}

static void
the_same_day_of_last_week_counts_and_none_before(void **state)
{
	struct target t = new_target();

	UNUSED(state);
	has(&t, 90, 90);
	for (int i = 1; i < WEEK; i++)
		has(&t, 4, 4);
	is(&t, 7, 4, 98); /* in steps */
	has(&t, 4, 4);
	is(&t, 7, 4, 98);
	has(&t, 4, 4);
	is(&t, 7, 4, 4);
	arena_free(t.arena);
}

/* It is read from the text then, and not found among the other hours. */
static void
the_band_stays_while_its_hour_lasts(void **state)
{
	struct target t = new_target();
	struct usual_band band;
	struct rng rng;

	UNUSED(state);
	rng_seed(&rng, 1);
	for (int i = 0; i < 2 * WEEK; i++) {
		band = usual_at(t.usual, t.hour);
		has(&t, (uint32_t)rng_below(&rng, 100),
		    (uint32_t)rng_below(&rng, 100));
		t.hour--;
		is(&t, band.days, band.low, band.high);
		t.hour += 1 + (i % 30 == 0);
	}
	arena_free(t.arena);
}

static void
what_says_nothing_new_is_not_written(void **state)
{
	struct target t = new_target();
	struct str before;

	UNUSED(state);
	has(&t, 5, 9);
	t.hour--;
	before = t.usual;
	has(&t, 7, 9);
	assert_ptr_equal(t.usual.p, before.p);
	t.hour--;
	has(&t, 10, 9);
	assert_ptr_not_equal(t.usual.p, before.p);
	/* A clock that was set back says nothing, until it has come so far again. */
	before = t.usual;
	t.hour -= 3;
	has(&t, 50, 50);
	assert_ptr_equal(t.usual.p, before.p);
	arena_free(t.arena);
}

static void
hours_without_a_decision_are_not_known(void **state)
{
	struct target t = new_target();

	UNUSED(state);
	for (int i = 0; i < 30; i++)
		has(&t, 6, 6);
	t.hour += 40; /* nobody leads, or somebody holds it */
	has(&t, 6, 6);
	t.hour += 2;
	is(&t, 2, 6, 6);
	t.hour += WEEK;
	is(&t, 0, 0, 0);
	has(&t, 1, 1);
	assert_true(t.usual.len < 15);
	arena_free(t.arena);
}

static void
a_week_is_short_and_any_number_fits(void **state)
{
	struct target t = new_target();

	UNUSED(state);
	for (int i = 0; i < 3 * WEEK; i++)
		has(&t, i % 2 == 0 ? 0 : SCALE_REPLICAS_MAX, UINT32_MAX);
	assert_int_equal(t.usual.len, 350);
	assert_true(utf8_valid(t.usual));
	is(&t, 7, 0, SCALE_REPLICAS_MAX);
	for (uint32_t n = 0; n < SCALE_REPLICAS_MAX; n += 1 + n / 9) {
		struct usual_band band;

		t.usual = usual_add(t.arena, STR(""), NOW, n);
		band = usual_at(t.usual, NOW + 24);
		assert_in_range(n, band.low, band.high);
		assert_true(n > 14 || band.low == band.high);
		assert_in_range(band.high - band.low, 0, n / 6);
	}
	arena_free(t.arena);
}

static void
damage_reads_as_nothing_known(void **state)
{
	static const char *const bad[] = { "", " ", "x", "472222", "472222 ",
		"472222 0!", "472222 0!!(", "472222 0!!)(",
		"472222 0!!\x7f\x7f", "472222 0!!\xc3\xa4", "-5 0!!((",
		"99999999999999999999 0!!((", "18446744073709551615 0!!((" };
	static const char *const bad_bands[] = { "472246 8((((", "472246 /((((",
		"472246 7)(((", "472246 7\xc3\xa4((" };
	struct target t = new_target();
	struct rng rng;

	UNUSED(state);
	t.hour = NOW + 24;
	for (size_t i = 0; i < ARRAY_LEN(bad_bands); i++) {
		t.usual = str_from_c(bad_bands[i]);
		is(&t, 0, 0, 0);
	}
	for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
		t.usual = str_from_c(bad[i]);
		is(&t, 0, 0, 0);
		t.usual = usual_add(t.arena, t.usual, NOW, 3);
		is(&t, 1, 3, 3);
	}
	rng_seed(&rng, 1);
	for (int i = 0; i < 10000; i++) {
		char text[40];

		for (size_t k = 0; k < sizeof(text); k++)
			text[k] =
			    "0123456789   (~!\xff\x01"[rng_below(&rng, 18)];
		t.usual = str_from(text, (size_t)rng_below(&rng, sizeof(text)));
		usual_add(t.arena, t.usual, (int64_t)rng_below(&rng, 1000), 9);
		usual_at(t.usual, (int64_t)rng_below(&rng, 1000));
	}
	arena_free(t.arena);
}

static void
far_begins_and_ends_at_different_numbers(void **state)
{
	const struct usual_band band = { .days = 7, .low = 10, .high = 20 };
	const struct usual_band few = { .days = 7, .low = 1, .high = 1 };

	UNUSED(state);
	assert_false(usual_is_far(&band, 30, 50, false));
	assert_true(usual_is_far(&band, 31, 50, false));
	assert_true(usual_is_far(&band, 26, 50, true));
	assert_false(usual_is_far(&band, 25, 50, true));
	assert_false(usual_is_far(&band, 7, 50, false));
	assert_true(usual_is_far(&band, 6, 50, false));
	assert_true(usual_is_far(&band, 7, 50, true));
	assert_false(usual_is_far(&band, 8, 50, true));
	/* One more is nothing, however few there are. */
	assert_false(usual_is_far(&few, 2, 50, false));
	assert_true(usual_is_far(&few, 3, 50, false));
	assert_false(usual_is_far(&few, 0, 50, false));
	assert_false(usual_is_far(&band, 100000, 0, false));
	assert_false(usual_is_far(&band, 100000, 0, true));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_new_target_has_nothing_usual),
		cmocka_unit_test(
		    the_hour_of_each_day_counts_with_those_beside_it),
		cmocka_unit_test(
		    the_same_day_of_last_week_counts_and_none_before),
		cmocka_unit_test(the_band_stays_while_its_hour_lasts),
		cmocka_unit_test(what_says_nothing_new_is_not_written),
		cmocka_unit_test(hours_without_a_decision_are_not_known),
		cmocka_unit_test(a_week_is_short_and_any_number_fits),
		cmocka_unit_test(damage_reads_as_nothing_known),
		cmocka_unit_test(far_begins_and_ends_at_different_numbers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
