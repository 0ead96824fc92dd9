/* Tests of the hourly replica baseline and the anomaly threshold. */
#include "decision/scaling.h"
#include "unit/harness.h"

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

/* Records an hour with first `a` and then `b` replicas. */
static void
record_hour(struct target *t, uint32_t a, uint32_t b)
{
	t->usual = baseline_add(t->arena, t->usual, t->hour, a);
	t->usual = baseline_add(t->arena, t->usual, t->hour, b);
	t->hour++;
}

/* Records a day with 4 replicas at night, and 10 to 12 from hour 8 to hour 20. */
static void
record_day(struct target *t)
{
	for (int i = 0; i < 24; i++)
		if ((t->hour - NOW) % 24 < 8 || (t->hour - NOW) % 24 >= 20)
			record_hour(t, 4, 4);
		else
			record_hour(t, 12, 10);
}

static void
assert_band(const struct target *t, unsigned days, uint32_t low, uint32_t high)
{
	struct baseline_band band = baseline_at(t->usual, t->hour);

	assert_int_equal(band.days, days);
	assert_int_equal(band.low, low);
	assert_int_equal(band.high, high);
}

TEST(new_target_has_no_baseline)
{
	struct target t = new_target();

	assert_band(&t, 0, 0, 0);
	for (int i = 0; i < 22; i++)
		record_hour(&t, 3, 3);
	assert_band(&t, 0, 0, 0); /* Today does not count. */
	record_hour(&t, 3, 3);
	assert_band(&t, 1, 3, 3); /* Yesterday, one hour later. */
	arena_free(t.arena);
}

TEST(band_includes_adjacent_hours)
{
	struct target t = new_target();

	for (int day = 1; day <= 9; day++) {
		record_day(&t);
		assert_band(&t, (unsigned)MIN(day, 7), 4, 4);
	}
	for (int i = 0; i < 7; i++)
		record_hour(&t, 4, 4);
	assert_band(&t, 7, 4, 12); /* Seven days ago; the eighth day differs. */
	record_hour(&t, 4, 4);
	assert_band(&t, 7, 4, 12);
	record_hour(&t, 4, 4);
	assert_band(&t, 7, 10, 12); /* Regardless of today's size. */
	arena_free(t.arena);
}

TEST(the_same_day_of_last_week_counts_and_none_before)
{
	struct target t = new_target();

	record_hour(&t, 90, 90);
	for (int i = 1; i < WEEK; i++)
		record_hour(&t, 4, 4);
	assert_band(&t, 7, 4, 98); /* Rounded to the encoding's steps. */
	record_hour(&t, 4, 4);
	assert_band(&t, 7, 4, 98);
	record_hour(&t, 4, 4);
	assert_band(&t, 7, 4, 4);
	arena_free(t.arena);
}

/* The band is then read from its cache instead of being recomputed. */
TEST(the_band_stays_while_its_hour_lasts)
{
	struct target t = new_target();
	struct baseline_band band;
	struct rng rng;

	rng_seed(&rng, 1);
	for (int i = 0; i < 2 * WEEK; i++) {
		band = baseline_at(t.usual, t.hour);
		record_hour(&t, (uint32_t)rng_below(&rng, 100), (uint32_t)rng_below(&rng, 100));
		t.hour--;
		assert_band(&t, band.days, band.low, band.high);
		t.hour += 1 + (i % 30 == 0);
	}
	arena_free(t.arena);
}

TEST(unchanged_baseline_is_not_rewritten)
{
	struct target t = new_target();
	struct str before;

	record_hour(&t, 5, 9);
	t.hour--;
	before = t.usual;
	record_hour(&t, 7, 9);
	assert_ptr_equal(t.usual.p, before.p);
	t.hour--;
	record_hour(&t, 10, 9);
	assert_ptr_not_equal(t.usual.p, before.p);
	/* After the clock is set back, nothing is recorded until it catches up. */
	before = t.usual;
	t.hour -= 3;
	record_hour(&t, 50, 50);
	assert_ptr_equal(t.usual.p, before.p);
	arena_free(t.arena);
}

TEST(hours_without_a_decision_are_not_known)
{
	struct target t = new_target();

	for (int i = 0; i < 30; i++)
		record_hour(&t, 6, 6);
	t.hour += 40; /* No leader, or an override. */
	record_hour(&t, 6, 6);
	t.hour += 2;
	assert_band(&t, 2, 6, 6);
	t.hour += WEEK;
	assert_band(&t, 0, 0, 0);
	record_hour(&t, 1, 1);
	assert_true(t.usual.len < 15);
	arena_free(t.arena);
}

TEST(a_week_is_short_and_any_number_fits)
{
	struct target t = new_target();

	for (int i = 0; i < 3 * WEEK; i++)
		record_hour(&t, i % 2 == 0 ? 0 : SCALE_REPLICAS_MAX, UINT32_MAX);
	assert_int_equal(t.usual.len, 350);
	assert_true(utf8_valid(t.usual));
	assert_band(&t, 7, 0, SCALE_REPLICAS_MAX);
	for (uint32_t n = 0; n < SCALE_REPLICAS_MAX; n += 1 + n / 9) {
		struct baseline_band band;

		t.usual = baseline_add(t.arena, STR(""), NOW, n);
		band = baseline_at(t.usual, NOW + 24);
		assert_in_range(n, band.low, band.high);
		assert_true(n > 14 || band.low == band.high);
		assert_in_range(band.high - band.low, 0, n / 6);
	}
	arena_free(t.arena);
}

TEST(damaged_baseline_reads_as_unknown)
{
	static const char *const bad[] = { "", " ", "x", "472222", "472222 ", "472222 0!",
		"472222 0!!(", "472222 0!!)(", "472222 0!!\x7f\x7f", "472222 0!!\xc3\xa4",
		"-5 0!!((", "99999999999999999999 0!!((", "18446744073709551615 0!!((" };
	static const char *const bad_bands[] = { "472246 8((((", "472246 /((((", "472246 7)(((",
		"472246 7\xc3\xa4((" };
	struct target t = new_target();
	struct rng rng;

	t.hour = NOW + 24;
	for (size_t i = 0; i < ARRAY_LEN(bad_bands); i++) {
		t.usual = str_from_c(bad_bands[i]);
		assert_band(&t, 0, 0, 0);
	}
	for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
		t.usual = str_from_c(bad[i]);
		assert_band(&t, 0, 0, 0);
		t.usual = baseline_add(t.arena, t.usual, NOW, 3);
		assert_band(&t, 1, 3, 3);
	}
	rng_seed(&rng, 1);
	for (int i = 0; i < 10000; i++) {
		char text[40];

		for (size_t k = 0; k < sizeof(text); k++)
			text[k] = "0123456789   (~!\xff\x01"[rng_below(&rng, 18)];
		t.usual = str_from(text, (size_t)rng_below(&rng, sizeof(text)));
		baseline_add(t.arena, t.usual, (int64_t)rng_below(&rng, 1000), 9);
		baseline_at(t.usual, (int64_t)rng_below(&rng, 1000));
	}
	arena_free(t.arena);
}

TEST(anomaly_threshold_has_hysteresis)
{
	const struct baseline_band band = { .days = 7, .low = 10, .high = 20 };
	const struct baseline_band few = { .days = 7, .low = 1, .high = 1 };

	assert_false(baseline_is_anomalous(&band, 30, 50, false));
	assert_true(baseline_is_anomalous(&band, 31, 50, false));
	assert_true(baseline_is_anomalous(&band, 26, 50, true));
	assert_false(baseline_is_anomalous(&band, 25, 50, true));
	assert_false(baseline_is_anomalous(&band, 7, 50, false));
	assert_true(baseline_is_anomalous(&band, 6, 50, false));
	assert_true(baseline_is_anomalous(&band, 7, 50, true));
	assert_false(baseline_is_anomalous(&band, 8, 50, true));
	/* A difference of one replica is never an anomaly. */
	assert_false(baseline_is_anomalous(&few, 2, 50, false));
	assert_true(baseline_is_anomalous(&few, 3, 50, false));
	assert_false(baseline_is_anomalous(&few, 0, 50, false));
	assert_false(baseline_is_anomalous(&band, 100000, 0, false));
	assert_false(baseline_is_anomalous(&band, 100000, 0, true));
}
