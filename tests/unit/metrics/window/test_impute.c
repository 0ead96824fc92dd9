/* Tests of imputation for agents that stop reporting. */
#include "fixture.h"

enum { BEGIN = 1000000, OUTAGE = BEGIN + 130 };

static struct fleet *
watched(void)
{
	struct fleet *store = fleet_new();
	const struct signal_watch watch = { .key = TARGET,
		.windows_s = { 60, 10 }, .n_windows = 2,
		.gauges = { { STR("depth"), SIGNAL_SUM } }, .n_gauges = 1 };

	fleet_watch_begin(store);
	fleet_watch(store, &watch);
	fleet_watch_end(store);
	return store;
}

/* Reports `n` calls in each second of [from_s, to_s). */
static void
calls(struct fleet *store, const char *agent, int64_t from_s, int64_t to_s,
    uint64_t n)
{
	for (int64_t s = from_s; s < to_s; s++)
		world_calls(store, agent, TARGET, s, n, 0);
}

static int
rate(struct fleet *store, unsigned window_s, int64_t at_s, bool all)
{
	return (int)(signal_rate(world_read(store, TARGET, window_s, at_s),
	    all) + 0.5);
}

static void
missing_agent_is_imputed_at_its_mean(void **state)
{
	struct fleet *store = watched();

	UNUSED(state);
	calls(store, "a", BEGIN, OUTAGE, 100);
	calls(store, "b", BEGIN, OUTAGE - 70, 10);
	calls(store, "b", OUTAGE - 70, OUTAGE, 50);
	assert_int_equal(rate(store, 60, OUTAGE, true), 150);
	for (int s = 1; s < SIGNAL_SEEN_S; s++) {
		calls(store, "a", OUTAGE + s - 1, OUTAGE + s, 100);
		assert_int_equal(rate(store, 60, OUTAGE + s, false),
		    100 + (50 * MAX(60 - s, 0) + 30) / 60);
		if (s < 3)
			continue; /* Within the tolerance for late reports. */
		assert_int_equal(rate(store, 60, OUTAGE + s, true), 150);
		assert_int_equal(rate(store, 10, OUTAGE + s, true), 150);
	}
	/* The agent is no longer expected. */
	calls(store, "a", OUTAGE + SIGNAL_SEEN_S - 1,
	    OUTAGE + SIGNAL_SEEN_S + 1, 100);
	assert_int_equal(rate(store, 60, OUTAGE + SIGNAL_SEEN_S + 1, true),
	    100);
	fleet_free(store);
}

static void
past_outage_is_imputed(void **state)
{
	struct fleet *store = watched();

	UNUSED(state);
	calls(store, "a", BEGIN, OUTAGE + 60, 100);
	calls(store, "b", BEGIN, OUTAGE, 50);
	calls(store, "b", OUTAGE + 20, OUTAGE + 60, 50);
	assert_int_equal(rate(store, 10, OUTAGE + 22, false), 110);
	assert_int_equal(rate(store, 10, OUTAGE + 22, true), 150);
	assert_int_equal(rate(store, 60, OUTAGE + 60, true), 150);
	fleet_free(store);
}

static void
idle_and_departed_agents_are_not_imputed(void **state)
{
	struct fleet *store = watched();

	UNUSED(state);
	calls(store, "a", BEGIN, OUTAGE + 60, 100);
	calls(store, "b", BEGIN, OUTAGE, 50);
	calls(store, "b", OUTAGE, OUTAGE + 60, 0);
	calls(store, "c", BEGIN, OUTAGE, 50);
	fleet_goodbye(store, STR("c"), 1);
	assert_int_equal(rate(store, 10, OUTAGE + 30, true), 100);
	fleet_free(store);
}

static void
controller_gaps_are_not_imputed(void **state)
{
	struct fleet *store = watched();

	UNUSED(state);
	for (int64_t s = BEGIN; s < OUTAGE + 60; s++) {
		if (s >= OUTAGE && s < OUTAGE + 30)
			continue;
		calls(store, "a", s, s + 1, 100);
		fleet_listen(store, s + 1);
	}
	assert_int_equal(rate(store, 60, OUTAGE + 60, true), 100);
	fleet_free(store);
}

static void
imputed_calls_are_capped(void **state)
{
	static const char *const names[] = { "a", "b", "c" };
	struct fleet *store = watched();

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		calls(store, names[i], BEGIN, OUTAGE + 100, 10);
	calls(store, "liar", BEGIN, OUTAGE, 100000);
	assert_int_equal(rate(store, 60, OUTAGE + 100, false), 30);
	assert_int_equal(rate(store, 60, OUTAGE + 100, true), 60);
	fleet_free(store);
}

static void
imputation_survives_a_restart(void **state)
{
	struct fleet *store = watched(), *later = watched();
	struct buf disk = { 0 };
	struct diag diag;
	struct slot_span span;

	UNUSED(state);
	for (int64_t s = BEGIN; s < OUTAGE + 100; s++) {
		calls(store, "a", s, s + 1, 100);
		calls(store, "b", s, s + (s < OUTAGE), 50);
		fleet_listen(store, s + 1);
		if ((s + 1) % SIGNAL_TEN_S == 0)
			assert_int_equal(fleet_slot_write(store,
			    &(struct slot_span){ s - 9, SIGNAL_TEN_S,
			    fleet_heard_ten(store, s - 9) }, true, &disk), 1);
	}
	for (size_t at = 0, size; at < disk.len; at += size) {
		struct str rest = str_from(disk.data + at, disk.len - at);

		assert_int_equal(slot_peek(rest, &size, &span, &diag), OK);
		assert_int_equal(fleet_slot_read(later, str_from(rest.p, size),
		    &diag), OK);
	}
	fleet_slots_done(later);
	fleet_listen(later, OUTAGE + 100);
	assert_int_equal(rate(store, 60, OUTAGE + 100, true), 150);
	assert_int_equal(rate(later, 60, OUTAGE + 100, true), 150);
	buf_fini(&disk);
	fleet_free(store);
	fleet_free(later);
}

static void
send_gauge(struct fleet *store, const char *agent, int64_t from_s, int64_t to_s,
    double depth)
{
	const struct signal_gauge gauge = { STR("depth"), depth };

	for (int64_t s = from_s; s < to_s; s++) {
		struct sent spec = { .agent = agent, .epoch = 1,
			.seq = (uint64_t)s, .bucket = { .key = TARGET,
			.start_s = s, .gauges = &gauge, .n_gauges = 1 } };

		assert_int_equal(world_send(store, &spec, s + 1), SIGNAL_TAKEN);
	}
}

static void
gauge_sum_imputes_the_last_values(void **state)
{
	struct fleet *store = watched();
	struct signal_stats *stats;

	UNUSED(state);
	send_gauge(store, "a", BEGIN, OUTAGE + 30, 30);
	send_gauge(store, "b", BEGIN, OUTAGE, 7);
	stats = world_read(store, TARGET, 60, OUTAGE + 30);
	assert_true(stats->gauges[0].value == 37);
	assert_true(stats->gauges[0].filled == 37);
	send_gauge(store, "a", OUTAGE + 30, OUTAGE + 200, 30);
	stats = world_read(store, TARGET, 60, OUTAGE + 200);
	assert_true(stats->gauges[0].value == 30);
	assert_true(stats->gauges[0].filled == 37);
	/* An active agent that omits the gauge is not imputed. */
	calls(store, "b", OUTAGE + 200, OUTAGE + 220, 1);
	send_gauge(store, "a", OUTAGE + 200, OUTAGE + 220, 30);
	stats = world_read(store, TARGET, 60, OUTAGE + 220);
	assert_true(stats->gauges[0].filled == 30);
	fleet_free(store);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(missing_agent_is_imputed_at_its_mean),
		cmocka_unit_test(past_outage_is_imputed),
		cmocka_unit_test(idle_and_departed_agents_are_not_imputed),
		cmocka_unit_test(
		    controller_gaps_are_not_imputed),
		cmocka_unit_test(imputed_calls_are_capped),
		cmocka_unit_test(imputation_survives_a_restart),
		cmocka_unit_test(gauge_sum_imputes_the_last_values),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
