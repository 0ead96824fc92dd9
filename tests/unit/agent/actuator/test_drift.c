/* Tests when a target that differs from its desired replica count is scaled again. */
#include "agent/actuator/drift.h"
#include "unit/harness.h"

enum { PROGRESS_S = 120 };

static struct drift drift;

/* Observes a count while six replicas are desired. Returns true if a correction
 * is due. */
static bool
observe(uint64_t observed, int64_t at_s)
{
	(void)drift_observe(&drift, observed, 6, at_s * NS_PER_S);
	return drift_needs_correction(&drift, PROGRESS_S, at_s * NS_PER_S);
}

static void
begin(bool converged, int64_t at_s)
{
	drift_reset(&drift, converged, at_s * NS_PER_S);
}

TEST(converging_target_gets_time_for_each_step)
{
	drift = (struct drift){ 0 };
	begin(false, 0);
	assert_false(observe(2, 5));
	assert_false(observe(2, 124));
	assert_false(observe(3, 124));
	assert_false(observe(3, 243));
	assert_false(observe(2, 243)); /* Moving away is not progress. */
	assert_true(observe(3, 244));
}

TEST(drifted_target_is_corrected_after_grace)
{
	drift = (struct drift){ 0 };
	begin(false, 0);
	assert_false(observe(6, 5));
	assert_false(observe(5, 300)); /* One replica is being replaced. */
	assert_false(observe(6, 310));
	assert_false(observe(2, 400));
	assert_false(observe(2, 414));
	assert_true(observe(2, 415));
	/* Too many replicas are drift too. */
	begin(true, 0);
	assert_false(observe(9, 1));
	assert_true(observe(9, 16));
}

/* The manual promises a correction every 15 s, however often a tool resets the size. */
TEST(corrections_in_a_fight_do_not_back_off)
{
	int64_t now = 1000;

	drift = (struct drift){ 0 };
	for (unsigned i = 0; i < 10; i++) {
		int64_t corrected = now;

		drift_record_reset(&drift, 2, now * NS_PER_S);
		begin(true, now);
		assert_false(observe(6, now));
		for (now += 5; !observe(2, now); now++)
			continue;
		assert_int_equal(now - corrected, 15);
	}
}

static bool
is_conflict(int64_t at_s)
{
	return drift_is_conflict(&drift, at_s * NS_PER_S);
}

TEST(third_reset_is_a_conflict_until_three_intervals_are_quiet)
{
	drift = (struct drift){ 0 };
	for (int64_t at_s = 100; at_s <= 220; at_s += 60) {
		assert_false(is_conflict(at_s));
		drift_record_reset(&drift, 2, at_s * NS_PER_S);
	}
	assert_true(is_conflict(220 + 179));
	assert_false(is_conflict(220 + 180));
}

TEST(resets_that_are_far_apart_are_no_conflict)
{
	drift = (struct drift){ 0 };
	for (int64_t at_s = 0; at_s < 10000; at_s += DRIFT_SERIES_GAP_S + 1) {
		drift_record_reset(&drift, 2, at_s * NS_PER_S);
		assert_false(is_conflict(at_s));
	}
}
