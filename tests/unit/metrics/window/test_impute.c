/* Agents that are silent: what they would have reported. */
#include "fixture.h"

enum { BEGIN = 1000000, SILENT = BEGIN + 130 };

static struct fleet *
watched(void)
{
	struct fleet *fleet = fleet_new();
	const struct signal_watch watch = { .key = TARGET,
		.windows_s = { 60, 10 }, .n_windows = 2,
		.gauges = { { STR("depth"), SIGNAL_SUM } }, .n_gauges = 1 };

	fleet_watch_begin(fleet);
	fleet_watch(fleet, &watch);
	fleet_watch_end(fleet);
	return fleet;
}

/* `agent` reports `n` calls in each of these seconds. */
static void
calls(struct fleet *fleet, const char *agent, int64_t from_s, int64_t to_s,
    uint64_t n)
{
	for (int64_t s = from_s; s < to_s; s++)
		world_calls(fleet, agent, TARGET, s, n, 0);
}

static int
rate(struct fleet *fleet, unsigned window_s, int64_t at_s, bool all)
{
	return (int)(signal_rate(world_read(fleet, TARGET, window_s, at_s),
	    all) + 0.5);
}

static void
who_is_silent_counts_with_its_own_mean(void **state)
{
	struct fleet *fleet = watched();

	UNUSED(state);
	calls(fleet, "a", BEGIN, SILENT, 100);
	calls(fleet, "b", BEGIN, SILENT - 70, 10);
	calls(fleet, "b", SILENT - 70, SILENT, 50);
	assert_int_equal(rate(fleet, 60, SILENT, true), 150);
	for (int s = 1; s < SIGNAL_SEEN_S; s++) {
		calls(fleet, "a", SILENT + s - 1, SILENT + s, 100);
		assert_int_equal(rate(fleet, 60, SILENT + s, false),
		    100 + (50 * MAX(60 - s, 0) + 30) / 60);
		if (s < 3)
			continue; /* a report may be late */
		assert_int_equal(rate(fleet, 60, SILENT + s, true), 150);
		assert_int_equal(rate(fleet, 10, SILENT + s, true), 150);
	}
	/* Now it is expected no more. */
	calls(fleet, "a", SILENT + SIGNAL_SEEN_S - 1,
	    SILENT + SIGNAL_SEEN_S + 1, 100);
	assert_int_equal(rate(fleet, 60, SILENT + SIGNAL_SEEN_S + 1, true),
	    100);
	fleet_free(fleet);
}

static void
a_silence_that_ended_is_filled_too(void **state)
{
	struct fleet *fleet = watched();

	UNUSED(state);
	calls(fleet, "a", BEGIN, SILENT + 60, 100);
	calls(fleet, "b", BEGIN, SILENT, 50);
	calls(fleet, "b", SILENT + 20, SILENT + 60, 50);
	assert_int_equal(rate(fleet, 10, SILENT + 22, false), 110);
	assert_int_equal(rate(fleet, 10, SILENT + 22, true), 150);
	assert_int_equal(rate(fleet, 60, SILENT + 60, true), 150);
	fleet_free(fleet);
}

static void
calm_and_a_goodbye_are_no_silence(void **state)
{
	struct fleet *fleet = watched();

	UNUSED(state);
	calls(fleet, "a", BEGIN, SILENT + 60, 100);
	calls(fleet, "b", BEGIN, SILENT, 50);
	calls(fleet, "b", SILENT, SILENT + 60, 0);
	calls(fleet, "c", BEGIN, SILENT, 50);
	fleet_goodbye(fleet, STR("c"), 1);
	assert_int_equal(rate(fleet, 10, SILENT + 30, true), 100);
	fleet_free(fleet);
}

static void
seconds_that_nobody_listened_to_are_no_silence(void **state)
{
	struct fleet *fleet = watched();

	UNUSED(state);
	for (int64_t s = BEGIN; s < SILENT + 60; s++) {
		if (s >= SILENT && s < SILENT + 30)
			continue;
		calls(fleet, "a", s, s + 1, 100);
		fleet_listen(fleet, s + 1);
	}
	assert_int_equal(rate(fleet, 60, SILENT + 60, true), 100);
	fleet_free(fleet);
}

static void
nobody_is_more_by_silence_than_all_others(void **state)
{
	static const char *const names[] = { "a", "b", "c" };
	struct fleet *fleet = watched();

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		calls(fleet, names[i], BEGIN, SILENT + 100, 10);
	calls(fleet, "liar", BEGIN, SILENT, 100000);
	assert_int_equal(rate(fleet, 60, SILENT + 100, false), 30);
	assert_int_equal(rate(fleet, 60, SILENT + 100, true), 60);
	fleet_free(fleet);
}

static void
what_is_silent_is_known_after_a_restart(void **state)
{
	struct fleet *fleet = watched(), *later = watched();
	struct buf disk = { 0 };
	struct diag diag;
	struct slot_span span;

	UNUSED(state);
	for (int64_t s = BEGIN; s < SILENT + 100; s++) {
		calls(fleet, "a", s, s + 1, 100);
		calls(fleet, "b", s, s + (s < SILENT), 50);
		fleet_listen(fleet, s + 1);
		if ((s + 1) % SIGNAL_TEN_S == 0)
			assert_int_equal(fleet_slot_write(fleet,
			    &(struct slot_span){ s - 9, SIGNAL_TEN_S,
			    fleet_heard_ten(fleet, s - 9) }, true, &disk), 1);
	}
	for (size_t at = 0, size; at < disk.len; at += size) {
		struct str rest = str_from(disk.data + at, disk.len - at);

		assert_int_equal(slot_peek(rest, &size, &span, &diag), OK);
		assert_int_equal(fleet_slot_read(later, str_from(rest.p, size),
		    &diag), OK);
	}
	fleet_slots_done(later);
	fleet_listen(later, SILENT + 100);
	assert_int_equal(rate(fleet, 60, SILENT + 100, true), 150);
	assert_int_equal(rate(later, 60, SILENT + 100, true), 150);
	buf_fini(&disk);
	fleet_free(fleet);
	fleet_free(later);
}

static void
say(struct fleet *fleet, const char *agent, int64_t from_s, int64_t to_s,
    double depth)
{
	const struct signal_gauge gauge = { STR("depth"), depth };

	for (int64_t s = from_s; s < to_s; s++) {
		struct sent sent = { .agent = agent, .epoch = 1,
			.seq = (uint64_t)s, .bucket = { .key = TARGET,
			.start_s = s, .gauges = &gauge, .n_gauges = 1 } };

		assert_int_equal(world_send(fleet, &sent, s + 1), SIGNAL_TAKEN);
	}
}

static void
sums_of_gauges_have_what_was_said_last(void **state)
{
	struct fleet *fleet = watched();
	struct signal_stats *stats;

	UNUSED(state);
	say(fleet, "a", BEGIN, SILENT + 30, 30);
	say(fleet, "b", BEGIN, SILENT, 7);
	stats = world_read(fleet, TARGET, 60, SILENT + 30);
	assert_true(stats->gauges[0].value == 37);
	assert_true(stats->gauges[0].filled == 37);
	say(fleet, "a", SILENT + 30, SILENT + 200, 30);
	stats = world_read(fleet, TARGET, 60, SILENT + 200);
	assert_true(stats->gauges[0].value == 30);
	assert_true(stats->gauges[0].filled == 37);
	/* Who is there and says nothing of it has nothing to say. */
	calls(fleet, "b", SILENT + 200, SILENT + 220, 1);
	say(fleet, "a", SILENT + 200, SILENT + 220, 30);
	stats = world_read(fleet, TARGET, 60, SILENT + 220);
	assert_true(stats->gauges[0].filled == 30);
	fleet_free(fleet);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_is_silent_counts_with_its_own_mean),
		cmocka_unit_test(a_silence_that_ended_is_filled_too),
		cmocka_unit_test(calm_and_a_goodbye_are_no_silence),
		cmocka_unit_test(
		    seconds_that_nobody_listened_to_are_no_silence),
		cmocka_unit_test(nobody_is_more_by_silence_than_all_others),
		cmocka_unit_test(what_is_silent_is_known_after_a_restart),
		cmocka_unit_test(sums_of_gauges_have_what_was_said_last),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
