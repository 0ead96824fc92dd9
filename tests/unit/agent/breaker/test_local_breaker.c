/* The agent's own breaker, which counts only while no controller is there. */
#include "unit/agent/fixture.h"

#include <unistd.h>

#define KEY "eu/shop/circuit/payments"
#define NOW_S INT64_C(1900000000)

static void
begin(struct world *world, const char *on_loss, const char *mode)
{
	world_start(world, 0);
	world->config.on_loss = on_loss;
	world->config.silence_ms = 1; /* lost, some milliseconds later */
	world_open(world);
	world_put(world, 4, arena_printf(world->arena, "[{\"kind\":\"circuit\","
	    "\"key\":\"" KEY "\",\"value\":{\"state\":\"closed\",\"mode\":"
	    "\"%s\",\"generation\":3,\"spec\":{\"open_ms\":4000,\"permits\":5,"
	    "\"settings\":{\"local_failures\":40,\"jitter\":0}}}}]", mode));
	world_pause(world, 50);
}

/* One second of calls, and a look at them in the next one. */
static void
second(struct world *world, int64_t at_s, int requests, int errors)
{
	local_breaker_add_buckets(world->breakers,
	    world_json(world,
		arena_printf(world->arena,
		    "[{\"key\":\"" KEY "\",\"start\":%lld,\"requests\":%d,"
		    "\"errors\":%d}]",
		    (long long)at_s, requests, errors)),
	    (at_s + 1) * NS_PER_S);
	local_breaker_tick(world->breakers, (at_s + 1) * NS_PER_S);
}

static struct admission_result
look(struct world *world, int64_t at_s)
{
	struct admission_result answer;

	assert_true(admission_check(world->breakers, STR("payments"), STR(""),
	    at_s * NS_PER_S, &answer));
	return answer;
}

static void
an_agent_that_is_alone_opens_for_its_own_failures(void **state)
{
	struct world world;
	struct admission_result answer;

	UNUSED(state);
	begin(&world, "local", "auto");
	second(&world, NOW_S, 10, 4); /* too few to judge by */
	assert_true(look(&world, NOW_S + 1).allow);
	second(&world, NOW_S + 1, 10, 4);
	answer = look(&world, NOW_S + 2);
	assert_false(answer.allow);
	assert_int_equal(answer.state, ROW_OPEN);
	assert_int_equal(answer.retry_after_ms, 4000);
	assert_true(metric_value(world.runtime->metrics, METRIC_LOCAL_OPENS, KEY,
	    NULL) == 1);
	world_end(&world);
}

/* A call whose outcome is posted with the answer's generation. */
static void
settle(struct world *world, uint64_t generation, bool failed, int64_t at_s)
{
	bool stale;

	assert_int_equal(admission_settle(world->breakers, STR(KEY), generation, 1,
	    failed, at_s * NS_PER_S, &stale), 0); /* none of the fleet's */
	assert_false(stale);
}

static void
it_is_tried_again_with_few_probes_and_opens_for_longer(void **state)
{
	struct world world;
	struct admission_result answer;
	int i, allowed = 0;

	UNUSED(state);
	begin(&world, "local", "auto");
	second(&world, NOW_S, 30, 30);
	assert_false(look(&world, NOW_S + 1).allow);
	local_breaker_tick(world.breakers, (NOW_S + 6) * NS_PER_S);
	for (i = 0; i < 100; i++) {
		answer = look(&world, NOW_S + 6);
		allowed += answer.allow;
		assert_int_equal(answer.state, ROW_HALF_OPEN);
	}
	assert_int_equal(allowed, 3); /* local_permits */
	settle(&world, answer.generation, false, NOW_S + 6);
	settle(&world, answer.generation, true, NOW_S + 6);
	/* One of three is more than probe_failures. */
	local_breaker_tick(world.breakers, (NOW_S + 7) * NS_PER_S);
	answer = look(&world, NOW_S + 7);
	assert_false(answer.allow);
	assert_int_equal(answer.state, ROW_OPEN);
	assert_int_equal(answer.retry_after_ms, 8000);
	world_end(&world);
}

static void
probes_that_go_well_close_it(void **state)
{
	struct world world;
	struct admission_result answer = { 0 };
	uint64_t first;
	bool stale;
	int i;

	UNUSED(state);
	begin(&world, "local", "auto");
	second(&world, NOW_S, 30, 30);
	local_breaker_tick(world.breakers, (NOW_S + 6) * NS_PER_S);
	for (i = 0; i < 3; i++)
		answer = look(&world, NOW_S + 6);
	first = answer.generation;
	/* Three applications were killed: their permits come back. */
	local_breaker_tick(world.breakers, (NOW_S + 60) * NS_PER_S);
	for (i = 0; i < 3; i++)
		assert_true(look(&world, NOW_S + 60).allow);
	for (i = 0; i < 3; i++)
		settle(&world, first, false, NOW_S + 61);
	/* What failed before it opened opens it no more. */
	second(&world, NOW_S + 61, 50, 1);
	answer = look(&world, NOW_S + 62);
	assert_true(answer.allow);
	assert_int_equal(answer.state, ROW_CLOSED);
	assert_int_equal(answer.generation, 3);
	/* A late answer of a probe is none of a closed circuit's. */
	assert_int_equal(admission_settle(world.breakers, STR(KEY), first, 1, true,
	    (NOW_S + 62) * NS_PER_S, &stale), 0);
	assert_true(stale);
	world_end(&world);
}

static void
fewer_failures_than_the_setting_open_nothing(void **state)
{
	struct world world;
	int i;

	UNUSED(state);
	begin(&world, "local", "auto");
	for (i = 0; i < 90; i++)
		second(&world, NOW_S + i, 100, 39);
	assert_true(look(&world, NOW_S + 90).allow);
	world_end(&world);
}

static void
it_is_not_asked_for_otherwise(void **state)
{
	static const char *const words[] = { "hold", "closed" };
	struct world world;
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(words); i++) {
		begin(&world, words[i], "auto");
		second(&world, NOW_S, 100, 100);
		assert_true(look(&world, NOW_S + 1).allow);
		world_end(&world);
	}
	begin(&world, "local", "forced_closed"); /* an operator's word */
	second(&world, NOW_S, 100, 100);
	assert_true(look(&world, NOW_S + 1).allow);
	world_end(&world);
}

static void
a_controller_that_is_there_decides(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, "local", "auto");
	second(&world, NOW_S, 100, 100);
	assert_false(look(&world, NOW_S + 1).allow);
	world.config.silence_ms = 600000; /* as if one were heard */
	local_breaker_tick(world.breakers, (NOW_S + 2) * NS_PER_S);
	assert_true(look(&world, NOW_S + 2).allow);
	world_end(&world);
}

static void
a_state_of_the_fleet_whose_time_runs_comes_first(void **state)
{
	struct world world;
	struct admission_result answer;

	UNUSED(state);
	begin(&world, "local", "auto");
	world.config.grace_ms = 2000;
	world_put(&world, 5, arena_printf(world.arena, "[{\"kind\":"
	    "\"circuit\",\"key\":\"" KEY "\",\"value\":{\"state\":"
	    "\"half_open\",\"mode\":\"auto\",\"generation\":4,\"since\":%lld,\"spec\":{}}}]",
	    (long long)(NOW_S * NS_PER_S)));
	second(&world, NOW_S, 100, 100);
	answer = look(&world, NOW_S + 1);
	assert_int_equal(answer.state, ROW_HALF_OPEN);
	assert_int_equal(answer.generation, 4);
	assert_false(answer.allow); /* this agent was given no permits */
	/* Then this agent goes by what it sees: the same window. */
	local_breaker_tick(world.breakers, (NOW_S + 3) * NS_PER_S);
	assert_int_equal(look(&world, NOW_S + 3).state, ROW_OPEN);
	world_end(&world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
		    an_agent_that_is_alone_opens_for_its_own_failures),
		cmocka_unit_test(
		    it_is_tried_again_with_few_probes_and_opens_for_longer),
		cmocka_unit_test(probes_that_go_well_close_it),
		cmocka_unit_test(a_state_of_the_fleet_whose_time_runs_comes_first),
		cmocka_unit_test(fewer_failures_than_the_setting_open_nothing),
		cmocka_unit_test(it_is_not_asked_for_otherwise),
		cmocka_unit_test(a_controller_that_is_there_decides),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
