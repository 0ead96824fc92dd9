/* Tests of the harm benchmark's verdicts on cost, for sizes that each test makes up. */
#include "bench/harm/harm.h"
#include "fixture.h"

#define FAULT "events: [{from: 30m, to: 40m, fails: 0.5}]"

static struct runs runs;

/* Sets a value from a minute until the end of the run. */
static void
set(double *bins, int minute, double value)
{
	for (int bin = minute * 60 / BIN_S; bin < BINS; bin++)
		bins[bin] = value;
}

static void
set_need(int minute, double need)
{
	set(runs.fixed.busy_replicas, minute, 0.69 * need);
}

static void
start(double need, double size)
{
	memset(&runs, 0, sizeof(runs));
	set_need(0, need);
	set(runs.regent.desired, 0, size);
}

static bool
violates(enum property property, const char *keys)
{
	struct arena *arena = arena_new();
	struct sim_scenario scenario = scenario_of(arena, keys);
	struct verdict verdict = { 0 };

	check_costs(&scenario, &runs, &verdict);
	arena_free(arena);
	return verdict.violations[property][0] != '\0';
}

TEST(peak_above_twice_the_need_is_an_overshoot)
{
	start(10, 10);
	set(runs.regent.desired, 30, 20);
	assert_false(violates(NO_OVERSHOOT, ""));
	set(runs.regent.desired, 31, 21);
	assert_true(violates(NO_OVERSHOOT, ""));
}

TEST(need_of_another_hour_excuses_no_peak)
{
	start(30, 30);
	set_need(20, 10);
	set(runs.regent.desired, 25, 10);
	set(runs.regent.desired, 90, 25);
	assert_true(violates(NO_OVERSHOOT, ""));
}

TEST(service_on_its_way_down_has_no_peak)
{
	start(10, 100);
	set(runs.regent.desired, 5, 50);
	set(runs.regent.desired, 7, 60);
	assert_false(violates(NO_OVERSHOOT, ""));
}

TEST(smallest_service_may_have_four_replicas)
{
	start(0.1, 1);
	set(runs.regent.desired, 30, 4);
	assert_false(violates(NO_OVERSHOOT, ""));
	set(runs.regent.desired, 30, 5);
	assert_true(violates(NO_OVERSHOOT, ""));
}

TEST(cpu_counts_only_for_a_target_that_is_sized_by_it)
{
	start(10, 10);
	set(runs.fixed.cpu_replicas, 0, 0.7 * 15);
	set(runs.regent.desired, 30, 25);
	assert_true(violates(NO_OVERSHOOT, ""));
	assert_false(violates(NO_OVERSHOOT, "pod_metrics_interval: 15s"));
}

TEST(size_is_judged_twenty_minutes_after_a_fault)
{
	start(10, 10);
	set(runs.regent.desired, 31, 14);
	set(runs.regent.desired, 61, 13);
	assert_true(violates(NO_LEFTOVER, FAULT));
	set(runs.regent.desired, 60, 13);
	assert_false(violates(NO_LEFTOVER, FAULT));
}

TEST(excess_from_before_or_after_is_not_left_over_from_the_fault)
{
	start(10, 14);
	assert_false(violates(NO_LEFTOVER, FAULT));
	start(10, 10);
	set(runs.regent.desired, 58, 14);
	assert_false(violates(NO_LEFTOVER, FAULT));
}

TEST(one_spare_replica_is_no_leftover)
{
	start(1, 1);
	set(runs.regent.desired, 31, 2);
	assert_false(violates(NO_LEFTOVER, FAULT));
}

TEST(outage_counts_only_if_some_size_serves_the_calls)
{
	start(10, 10);
	set(runs.regent.lost, 150, 100);
	set(runs.fixed.lost, 150, 100);
	set(runs.largest.good, 0, 100);
	assert_true(violates(NO_OUTAGE, ""));
	set(runs.largest.lost, 150, 100);
	assert_false(violates(NO_OUTAGE, ""));
}
