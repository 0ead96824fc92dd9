/* The ticker's plan: which tick is due, which was missed, who may evaluate. */
#include "unit/controller/common.h"

#include "controller/evaluator/scheduler.h"

#define SECOND NS_PER_S
#define CIRCUIT_NS (1 * SECOND)
#define TARGET_NS (15 * SECOND)
#define START_NS (1700000010 * SECOND) /* on both grids */

struct world {
	struct plan plan;
	struct plan_now now;
	struct plan_step step;
};

static int
setup(void **state)
{
	struct world *w = mem_zalloc(sizeof(*w));

	w->plan.period_ns[TICK_CIRCUITS] = CIRCUIT_NS;
	w->plan.period_ns[TICK_TARGETS] = TARGET_NS;
	w->now = (struct plan_now){ .wall_ns = START_NS,
		.mono_ns = 500 * SECOND, .revision = 7, .timeline = 1 };
	*state = w;
	return 0;
}

static int
teardown(void **state)
{
	mem_free(*state);
	return 0;
}

static void
pass(struct world *w, int64_t ns)
{
	w->now.wall_ns += ns;
	w->now.mono_ns += ns;
}

/* What is next; it begins. */
static enum plan_what
next(struct world *w)
{
	w->step = plan_next(&w->plan, &w->now);
	if (w->step.what != PLAN_NOTHING)
		plan_begin(&w->plan, &w->step, &w->now);
	return w->step.what;
}

static void
watch(struct world *w)
{
	assert_int_equal(next(w), PLAN_WATCH);
	plan_end(&w->plan);
}

/* The newest ticks that the rows have are found: of targets at once with those
 * of circuits, whose missed ticks would else come between. */
static void
find(struct world *w, int64_t circuits_ns, int64_t targets_ns)
{
	assert_int_equal(next(w), PLAN_FIND);
	assert_int_equal(w->step.kind, TICK_CIRCUITS);
	plan_reached(&w->plan, TICK_CIRCUITS, circuits_ns, true);
	plan_reached(&w->plan, TICK_TARGETS, targets_ns, true);
	plan_end(&w->plan);
}

/* Leads, and knows what the one before it decided. */
static void
lead(struct world *w, int64_t circuits_ns, int64_t targets_ns)
{
	watch(w);
	assert_true(plan_lead(&w->plan, 1));
	find(w, circuits_ns, targets_ns);
}

static void
evaluate(struct world *w, enum tick_kind kind, int64_t tick_ns)
{
	assert_int_equal(next(w), PLAN_TICK);
	assert_int_equal(w->step.kind, kind);
	assert_int_equal(w->step.tick_ns, tick_ns);
	plan_reached(&w->plan, kind, tick_ns, false);
	plan_end(&w->plan);
}

/* -- who evaluates ------------------------------------------------------------- */

static void
who_does_not_lead_evaluates_nothing(void **state)
{
	struct world *w = *state;

	watch(w);
	for (int i = 0; i < 100; i++) {
		assert_int_equal(next(w), PLAN_NOTHING);
		pass(w, SECOND);
	}
}

static void
a_new_leader_first_finds_where_the_one_before_it_was(void **state)
{
	struct world *w = *state;
	int64_t late = PIPELINE_LATE_S * SECOND;

	lead(w, START_NS - late - 3 * CIRCUIT_NS, START_NS);
	evaluate(w, TICK_CIRCUITS, START_NS - late - 2 * CIRCUIT_NS);
	evaluate(w, TICK_CIRCUITS, START_NS - late - CIRCUIT_NS);
	evaluate(w, TICK_CIRCUITS, START_NS - late);
	assert_int_equal(next(w), PLAN_NOTHING);
}

static void
circuits_that_are_behind_come_before_all_of_targets(void **state)
{
	struct world *w = *state;
	int64_t newest = START_NS - PIPELINE_LATE_S * SECOND;

	watch(w);
	plan_lead(&w->plan, 1);
	assert_int_equal(next(w), PLAN_FIND);
	plan_reached(&w->plan, TICK_CIRCUITS, newest - CIRCUIT_NS, true);
	plan_end(&w->plan);
	evaluate(w, TICK_CIRCUITS, newest);
	assert_int_equal(next(w), PLAN_FIND);
	assert_int_equal(w->step.kind, TICK_TARGETS);
	plan_reached(&w->plan, TICK_TARGETS, START_NS - 45 * SECOND, true);
	plan_end(&w->plan);
	evaluate(w, TICK_TARGETS, START_NS - 30 * SECOND);
}

static void
who_leads_again_finds_it_anew(void **state)
{
	struct world *w = *state;

	lead(w, START_NS, START_NS);
	assert_false(plan_lead(&w->plan, 1));
	assert_true(plan_lead(&w->plan, 0));
	assert_int_equal(next(w), PLAN_NOTHING);
	assert_true(plan_lead(&w->plan, 3));
	find(w, START_NS, START_NS);
	assert_int_equal(next(w), PLAN_NOTHING);
}

static void
what_could_not_be_found_is_looked_for_again(void **state)
{
	struct world *w = *state;

	watch(w);
	plan_lead(&w->plan, 1);
	assert_int_equal(next(w), PLAN_FIND);
	plan_end(&w->plan); /* the state could not be read */
	find(w, START_NS, START_NS);
}

static void
a_tick_that_ends_after_the_lead_was_lost_says_nothing_of_the_next(void **state)
{
	struct world *w = *state;

	lead(w, START_NS - 20 * SECOND, START_NS);
	assert_int_equal(next(w), PLAN_TICK);
	plan_lead(&w->plan, 0);
	plan_lead(&w->plan, 3);
	plan_reached(&w->plan, w->step.kind, w->step.tick_ns, false);
	plan_end(&w->plan);
	find(w, START_NS, START_NS); /* another leader went further */
	assert_int_equal(next(w), PLAN_NOTHING);
}

/* Another leader may have gone further since it was looked for. */
static void
what_was_found_in_another_term_counts_no_more(void **state)
{
	struct world *w = *state;

	watch(w);
	plan_lead(&w->plan, 1);
	assert_int_equal(next(w), PLAN_FIND);
	plan_lead(&w->plan, 3);
	plan_reached(&w->plan, TICK_CIRCUITS, START_NS - 20 * SECOND, true);
	plan_end(&w->plan);
	find(w, START_NS, START_NS);
	assert_int_equal(next(w), PLAN_NOTHING);
}

/* -- what is due ------------------------------------------------------------------- */

static void
one_thing_is_in_flight_at_a_time(void **state)
{
	struct world *w = *state;

	lead(w, START_NS - 20 * SECOND, START_NS - 60 * SECOND);
	assert_int_equal(next(w), PLAN_TICK);
	pass(w, 100 * SECOND);
	w->now.revision++;
	assert_int_equal(next(w), PLAN_NOTHING);
	plan_end(&w->plan);
	assert_int_equal(next(w), PLAN_WATCH);
}

static void
every_tick_of_both_grids_is_evaluated_once_and_in_order(void **state)
{
	struct world *w = *state;
	int64_t last_ns[TICK_KINDS] = { START_NS, START_NS };
	const int64_t period_ns[] = { CIRCUIT_NS, TARGET_NS };
	unsigned n[TICK_KINDS] = { 0 };

	lead(w, START_NS, START_NS);
	for (int i = 0; i < 5 * 300; i++) { /* five minutes of polls */
		pass(w, SECOND / 5);
		if (next(w) != PLAN_TICK)
			continue;
		assert_int_equal(w->step.tick_ns,
		    last_ns[w->step.kind] + period_ns[w->step.kind]);
		assert_true(w->step.tick_ns <=
		    w->now.wall_ns - PIPELINE_LATE_S * SECOND);
		last_ns[w->step.kind] = w->step.tick_ns;
		n[w->step.kind]++;
		plan_reached(&w->plan, w->step.kind, w->step.tick_ns, false);
		plan_end(&w->plan);
	}
	assert_int_equal(n[TICK_CIRCUITS], 300 - PIPELINE_LATE_S);
	assert_int_equal(n[TICK_TARGETS], (300 - PIPELINE_LATE_S) / 15);
}

static void
what_was_missed_for_long_is_passed_over(void **state)
{
	struct world *w = *state;
	int64_t newest = START_NS - PIPELINE_LATE_S * SECOND;

	lead(w, START_NS - 3600 * SECOND, START_NS);
	evaluate(w, TICK_CIRCUITS, newest - PIPELINE_MISSED_S * SECOND);
}

static void
without_any_tick_before_only_the_newest_counts(void **state)
{
	struct world *w = *state;

	lead(w, 0, START_NS);
	evaluate(w, TICK_CIRCUITS, START_NS - PIPELINE_LATE_S * SECOND);
	assert_int_equal(next(w), PLAN_NOTHING);
}

static void
a_tick_that_could_not_begin_comes_again(void **state)
{
	struct world *w = *state;
	struct plan_step first, second;

	lead(w, START_NS - 10 * SECOND, START_NS);
	first = plan_next(&w->plan, &w->now);
	second = plan_next(&w->plan, &w->now);
	assert_int_equal(first.what, PLAN_TICK);
	assert_int_equal(second.what, PLAN_TICK);
	assert_int_equal(first.tick_ns, second.tick_ns);
}

static void
a_tick_that_failed_is_evaluated_again(void **state)
{
	struct world *w = *state;
	int64_t tick_ns;

	lead(w, START_NS - 10 * SECOND, START_NS);
	assert_int_equal(next(w), PLAN_TICK);
	tick_ns = w->step.tick_ns;
	plan_end(&w->plan); /* the state could not be read */
	evaluate(w, TICK_CIRCUITS, tick_ns);
}

/* -- a clock that was ahead --------------------------------------------------------- */

static void
ticks_in_the_future_are_moved_back_when_that_lasts(void **state)
{
	struct world *w = *state;

	lead(w, START_NS + 3600 * SECOND, START_NS);
	assert_int_equal(next(w), PLAN_NOTHING);
	assert_true(w->step.noticed);
	pass(w, PLAN_AHEAD_WAIT_S * SECOND - 1);
	w->step = plan_next(&w->plan, &w->now);
	assert_int_not_equal(w->step.what, PLAN_REWIND);
	assert_false(w->step.noticed); /* it is said once */
	pass(w, 1);
	assert_int_equal(next(w), PLAN_REWIND);
	assert_int_equal(w->step.by_ns, (3600 - PLAN_AHEAD_WAIT_S) * SECOND);
	assert_int_equal(next(w), PLAN_NOTHING);
	plan_rewound(&w->plan);
	find(w, w->now.wall_ns, w->now.wall_ns);
	pass(w, (PIPELINE_LATE_S + 1) * SECOND);
	assert_int_equal(next(w), PLAN_TICK);
}

static void
a_clock_that_is_set_right_meanwhile_moves_nothing(void **state)
{
	struct world *w = *state;

	lead(w, START_NS + 3600 * SECOND, START_NS + 3600 * SECOND);
	assert_int_equal(next(w), PLAN_NOTHING);
	pass(w, 20 * SECOND);
	w->now.wall_ns += 3580 * SECOND;
	assert_int_equal(next(w), PLAN_NOTHING);
	w->now.wall_ns -= 3580 * SECOND; /* and wrong again: from the start */
	pass(w, 20 * SECOND);
	assert_int_equal(next(w), PLAN_NOTHING);
	assert_true(w->step.noticed);
}

static void
ticks_that_are_a_little_ahead_are_waited_for(void **state)
{
	struct world *w = *state;
	int64_t ahead_ns = (PLAN_AHEAD_S - 1) * SECOND;

	lead(w, START_NS + ahead_ns, START_NS + ahead_ns);
	for (int i = 0; i < PLAN_AHEAD_S; i++) {
		assert_int_equal(next(w), PLAN_NOTHING);
		assert_false(w->step.noticed);
		pass(w, SECOND);
	}
	pass(w, PIPELINE_LATE_S * SECOND);
	assert_int_equal(next(w), PLAN_TICK);
}

static void
a_rewind_that_could_not_begin_waits_before_it_comes_again(void **state)
{
	struct world *w = *state;

	lead(w, START_NS + 3600 * SECOND, START_NS + 3600 * SECOND);
	assert_int_equal(next(w), PLAN_NOTHING);
	pass(w, PLAN_AHEAD_WAIT_S * SECOND);
	assert_int_equal(plan_next(&w->plan, &w->now).what, PLAN_REWIND);
	pass(w, SECOND);
	assert_int_equal(plan_next(&w->plan, &w->now).what, PLAN_NOTHING);
	pass(w, PLAN_AHEAD_WAIT_S * SECOND);
	assert_int_equal(plan_next(&w->plan, &w->now).what, PLAN_REWIND);
}

/* -- what is watched ------------------------------------------------------------------ */

static void
every_member_says_what_is_watched_when_the_state_went_on(void **state)
{
	struct world *w = *state;

	watch(w);
	pass(w, 10 * PLAN_WATCH_MS * NS_PER_MS);
	assert_int_equal(next(w), PLAN_NOTHING);
	w->now.revision++;
	watch(w);
	w->now.revision++;
	assert_int_equal(next(w), PLAN_NOTHING); /* too soon */
	pass(w, PLAN_WATCH_MS * NS_PER_MS);
	watch(w);
	pass(w, PLAN_WATCH_MS * NS_PER_MS);
	w->now.timeline++; /* a restored state may have the same revision */
	watch(w);
}

#define WITH_WORLD(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_WORLD(who_does_not_lead_evaluates_nothing),
		WITH_WORLD(
		    a_new_leader_first_finds_where_the_one_before_it_was),
		WITH_WORLD(circuits_that_are_behind_come_before_all_of_targets),
		WITH_WORLD(who_leads_again_finds_it_anew),
		WITH_WORLD(what_could_not_be_found_is_looked_for_again),
		WITH_WORLD(
		    a_tick_that_ends_after_the_lead_was_lost_says_nothing_of_the_next),
		WITH_WORLD(what_was_found_in_another_term_counts_no_more),
		WITH_WORLD(one_thing_is_in_flight_at_a_time),
		WITH_WORLD(
		    every_tick_of_both_grids_is_evaluated_once_and_in_order),
		WITH_WORLD(what_was_missed_for_long_is_passed_over),
		WITH_WORLD(without_any_tick_before_only_the_newest_counts),
		WITH_WORLD(a_tick_that_could_not_begin_comes_again),
		WITH_WORLD(a_tick_that_failed_is_evaluated_again),
		WITH_WORLD(ticks_in_the_future_are_moved_back_when_that_lasts),
		WITH_WORLD(a_clock_that_is_set_right_meanwhile_moves_nothing),
		WITH_WORLD(ticks_that_are_a_little_ahead_are_waited_for),
		WITH_WORLD(
		    a_rewind_that_could_not_begin_waits_before_it_comes_again),
		WITH_WORLD(
		    every_member_says_what_is_watched_when_the_state_went_on),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
