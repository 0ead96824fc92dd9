/* Tests the choice of the canary, and the minimum of evidence. */
#include "../pipeline/fixture.h"

#include "decision/rollout/analysis.h"
#include "decision/rollout/canary.h"

enum { N_OBJECTS = 30, STEP_S = 100 };

static struct arena *region_arena;
static struct rollout_object all[N_OBJECTS];
static struct rollout_objects objects;

/* Creates busy targets that the candidate does not affect. */
static int
create_objects(void **state)
{
	UNUSED(state);
	region_arena = arena_new();
	objects = (struct rollout_objects){ .n = 0 };
	for (int i = 0; i < N_OBJECTS; i++) {
		all[i] = (struct rollout_object){ .kind = ROW_TARGET,
			.enforced = true,
			.key = str_from_c(arena_printf(region_arena, "%02d", i)),
			.step = { .seconds = STEP_S, .has_traffic = true } };
		avec_push(region_arena, &objects, &all[i]);
	}
	return 0;
}

static int
free_objects(void **state)
{
	UNUSED(state);
	arena_free(region_arena);
	return 0;
}

TEST_FIXTURE(create_objects, free_objects);

static void
affect(int i, enum effect_kind kind, double magnitude)
{
	all[i].step.differed_s[kind] = STEP_S;
	all[i].step.magnitude = magnitude;
}

/* Returns the new canary, or "" if it stays. */
static const char *
choose(void)
{
	struct value keys = canary_choose(&objects, 10, region_arena);
	const char *text = "";

	for (uint32_t i = 0; i < keys.len; i++)
		text = arena_printf(region_arena, "%s " STR_FMT, text,
		    STR_ARG(value_str(keys.items[i])));
	return text;
}

TEST(most_affected_busy_objects_of_each_kind_are_chosen)
{
	assert_string_equal(choose(), " 00");
	for (int i = 10; i < 20; i++)
		affect(i, EFFECT_FEWER, i);
	all[19].step.has_traffic = false;
	all[18].enforced = false;
	assert_string_equal(choose(), " 17 16 15");
	affect(5, EFFECT_CIRCUIT, 1);
	assert_string_equal(choose(), " 17 05 16");
}

TEST(canary_grows_only_for_a_new_kind_of_difference)
{
	all[0].treated = true;
	assert_string_equal(choose(), "");
	affect(7, EFFECT_FEWER, 1);
	assert_string_equal(choose(), " 00 07");
	all[7].treated = true;
	affect(8, EFFECT_FEWER, 2);
	assert_string_equal(choose(), "");
}

TEST(affected_object_needs_traffic)
{
	all[7].step.has_traffic = false;
	assert_null(canary_missing_traffic(&objects, false, region_arena));
	all[7].stress_differs = true;
	assert_non_null(strstr(canary_missing_traffic(&objects, false, region_arena), "to 07"));
}

TEST(lasting_difference_must_have_been_applied)
{
	bool expected;

	all[7].step.differed_s[EFFECT_FEWER] = 10;
	assert_null(canary_missing_exposure(&objects, 60, region_arena, &expected));
	affect(7, EFFECT_FEWER, 1);
	all[0].step.applied_s[EFFECT_MORE] = STEP_S;
	assert_non_null(canary_missing_exposure(&objects, 60, region_arena, &expected));
	assert_false(expected);
	all[7].treated = true;
	all[7].step.applied_s[EFFECT_FEWER] = 59;
	assert_non_null(canary_missing_exposure(&objects, 60, region_arena, &expected));
	assert_true(expected);
	assert_null(canary_missing_exposure(&objects, 59, region_arena, &expected));
}

TEST(new_leader_counts_no_tick_twice)
{
	struct rollout_analysis *first = rollout_analysis_new(), *second = rollout_analysis_new();
	struct tick tick = { .tick_ns = T0 * NS_PER_S, .period_ns = NS_PER_S };
	struct rollout_judgment judgment;
	struct row_rollout row;

	row_rollout_read(ROW_WRITE(region_arena, rollout, .step = value_string_c("canary")), &row);
	rollout_analysis_sync(first, &row, LEVEL_REGION, 1);
	rollout_analysis_judge(first, NULL, &tick, region_arena, &judgment);
	row_rollout_read(ROW_REWRITE(region_arena, row.raw, rollout,
			     .comparison = judgment.comparison),
	    &row);
	rollout_analysis_sync(second, &row, LEVEL_REGION, 1);
	assert_true(rollout_analysis_has_counted(second, &tick));
	tick.tick_ns += NS_PER_S;
	assert_false(rollout_analysis_has_counted(second, &tick));
	tick.tick_ns -= 3600 * NS_PER_S;
	assert_false(rollout_analysis_has_counted(second, &tick));
	rollout_analysis_free(first);
	rollout_analysis_free(second);
}
