/* Tests the rollout divergence log: downsampling and the ranking of objects. */
#include "unit/controller/json_helpers.h"

#include "controller/rollout/divergence.h"

#define WEB STR("eu/shop/deployment/web")
#define PAY STR("eu/shop/circuit/pay")
enum { HOUR_S = 3600, BEGIN_S = 1000 * HOUR_S, TICK_S = 10 };

static void
assert_json(struct value value, const char *expected)
{
	struct buf text = { 0 };

	value_to_json(value, JSON_COMPACT, &text);
	assert_string_equal(buf_cstr(&text), expected);
	buf_fini(&text);
}

/* Simulates a candidate that proposes 3 replicas instead of 5 in the second
 * hour, with a leader change every 100 ticks. */
static struct row_rollout_comparison
simulate(struct arena *arena, uint64_t seconds)
{
	struct row_rollout_comparison compared = { 0 };
	struct divergence_log log = { 0 };

	for (uint64_t s = 0; s < seconds; s += TICK_S) {
		if (s % (100 * TICK_S) == 0)
			divergence_log_load(&log, &compared);
		divergence_log_record(&log, ROW_TARGET, WEB, BEGIN_S + s, 5,
		    s / HOUR_S == 1 ? 3 : 5);
		arena_reset(arena);
		divergence_log_store(&log, BEGIN_S + s, arena, &compared);
	}
	divergence_log_fini(&log);
	return compared;
}

static void
periods_grow_and_lose_no_tick(void **state)
{
	struct arena *arena = arena_new();
	struct row_rollout_comparison compared = simulate(arena, 48 * 60);

	UNUSED(state);
	assert_int_equal(compared.periods.len, 48);
	assert_json(compared.periods.items[1], "[3600060,3600120,6,6,0,30,30]");
	assert_json(compared.divergences, "[]");
	compared = simulate(arena, 48 * 60 + TICK_S);
	assert_int_equal(compared.periods.len, 10);
	assert_json(compared.periods.items[9],
	    "[3602700,3603000,19,19,0,95,95]");
	compared = simulate(arena, 30 * HOUR_S);
	assert_int_equal(compared.periods.len, 30);
	assert_json(compared.periods.items[1],
	    "[3603600,3607200,360,360,360,1800,1080]");
	assert_json(compared.divergences,
	    "[{\"at\":3603600,\"first\":3603600,\"key\":\"eu/shop/deployment/web\","
	    "\"last\":3607190,\"now\":5,\"then\":3,\"times\":360}]");
	arena_free(arena);
}

static void
oldest_hour_is_dropped_after_two_days(void **state)
{
	struct arena *arena = arena_new();
	struct row_rollout_comparison compared = simulate(arena, 49 * HOUR_S);

	UNUSED(state);
	assert_int_equal(compared.periods.len, DIVERGENCE_PERIODS_MAX);
	assert_json(compared.periods.items[0],
	    "[3603600,3607200,360,360,360,1800,1080]");
	arena_free(arena);
}

static void
circuits_rank_first_then_frequency(void **state)
{
	struct arena *arena = arena_new();
	struct row_rollout_comparison compared = { 0 };
	struct divergence_log log = { 0 };

	UNUSED(state);
	for (uint32_t i = 1; i <= 30; i++)
		for (uint32_t k = 1; k <= i; k++)
			divergence_log_record(&log, ROW_TARGET,
			    str_from_c(arena_printf(arena, "t%u", i)), k, 2,
			    k == 7 ? 9 : 1);
	divergence_log_record(&log, ROW_CIRCUIT, PAY, 4, 1, 0);
	divergence_log_store(&log, BEGIN_S, arena, &compared);
	assert_int_equal(compared.divergences.len, DIVERGENCE_OBJECTS_MAX);
	assert_json(compared.divergences.items[0],
	    "{\"at\":4,\"first\":4,\"key\":\"eu/shop/circuit/pay\",\"last\":4,"
	    "\"now\":1,\"then\":0,\"times\":1}");
	assert_json(compared.divergences.items[DIVERGENCE_OBJECTS_MAX - 1],
	    "{\"at\":7,\"first\":1,\"key\":\"t22\",\"last\":22,\"now\":2,"
	    "\"then\":9,\"times\":22}");
	assert_json(compared.periods, "[[3600000,3600060,1,465,465,930,657]]");
	divergence_log_fini(&log);
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(periods_grow_and_lose_no_tick),
		cmocka_unit_test(oldest_hour_is_dropped_after_two_days),
		cmocka_unit_test(
		    circuits_rank_first_then_frequency),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
