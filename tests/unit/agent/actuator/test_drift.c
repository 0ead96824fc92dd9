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
	IGNORE_RESULT(drift_observe(&drift, observed, 6, PROGRESS_S, at_s * NS_PER_S));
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

TEST(ineffective_corrections_back_off)
{
	int64_t now = 0, waits[10];

	drift = (struct drift){ 0 };
	for (unsigned i = 0; i < ARRAY_LEN(waits); i++) {
		int64_t from = now;

		begin(true, now);
		while (!observe(2, now))
			now++;
		waits[i] = now - from;
		drift.corrections++;
	}
	assert_int_equal(waits[0], 15);
	assert_int_equal(waits[1], 16);
	assert_int_equal(waits[4], 23);
	assert_int_equal(waits[9], 75);
	/* The backoff resets once the count has been stable. */
	begin(true, now);
	assert_false(observe(6, now));
	assert_false(observe(6, now + PROGRESS_S));
	assert_false(observe(2, now + PROGRESS_S + 1));
	assert_true(observe(2, now + PROGRESS_S + 16));
}
