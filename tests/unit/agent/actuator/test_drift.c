/* When a target that does not stand at its number is set again. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/actuator/drift.h"

enum { PROGRESS_S = 120 };

static struct drift level;

/* Six are wanted. */
static bool
see(uint64_t observed, int64_t at_s)
{
	IGNORE_RESULT(drift_observe(&level, observed, 6, PROGRESS_S,
	    at_s * NS_PER_S));
	return drift_needs_correction(&level, PROGRESS_S, at_s * NS_PER_S);
}

static void
begin(bool settled, int64_t at_s)
{
	drift_reset(&level, settled, at_s * NS_PER_S);
}

static void
who_is_on_the_way_has_time_for_each_step(void **state)
{
	UNUSED(state);
	level = (struct drift){ 0 };
	begin(false, 0);
	assert_false(see(2, 5));
	assert_false(see(2, 124));
	assert_false(see(3, 124));
	assert_false(see(3, 243));
	assert_false(see(2, 243)); /* back is no step */
	assert_true(see(3, 244));
}

static void
who_was_there_and_moved_away_is_put_back_soon(void **state)
{
	UNUSED(state);
	level = (struct drift){ 0 };
	begin(false, 0);
	assert_false(see(6, 5));
	assert_false(see(5, 300)); /* one is exchanged */
	assert_false(see(6, 310));
	assert_false(see(2, 400));
	assert_false(see(2, 414));
	assert_true(see(2, 415));
	/* Too many are as wrong as too few. */
	begin(true, 0);
	assert_false(see(9, 1));
	assert_true(see(9, 16));
}

static void
runs_that_help_nobody_come_later_and_later(void **state)
{
	int64_t now = 0, waits[10];

	UNUSED(state);
	level = (struct drift){ 0 };
	for (unsigned i = 0; i < ARRAY_LEN(waits); i++) {
		int64_t from = now;

		begin(true, now);
		while (!see(2, now))
			now++;
		waits[i] = now - from;
		level.corrections++;
	}
	assert_int_equal(waits[0], 15);
	assert_int_equal(waits[1], 16);
	assert_int_equal(waits[4], 23);
	assert_int_equal(waits[9], 75);
	/* Until the number stood for long. */
	begin(true, now);
	assert_false(see(6, now));
	assert_false(see(6, now + PROGRESS_S));
	assert_false(see(2, now + PROGRESS_S + 1));
	assert_true(see(2, now + PROGRESS_S + 16));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_is_on_the_way_has_time_for_each_step),
		cmocka_unit_test(who_was_there_and_moved_away_is_put_back_soon),
		cmocka_unit_test(runs_that_help_nobody_come_later_and_later),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
