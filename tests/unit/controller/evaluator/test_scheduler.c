/* Tests the tick scheduler: due ticks, catch-up, leader changes and clock jumps. */
#include "unit/controller/json_helpers.h"

#include "controller/evaluator/scheduler.h"

#define SECOND NS_PER_S
#define CIRCUIT_NS (1 * SECOND)
#define TARGET_NS (15 * SECOND)
#define START_NS (1700000010 * SECOND) /* a multiple of both periods */

struct env {
	struct scheduler scheduler;
	struct scheduler_now now;
	struct scheduler_step step;
};

static int
setup(void **state)
{
	struct env *w = mem_zalloc(sizeof(*w));

	w->scheduler.period_ns[TICK_CIRCUITS] = CIRCUIT_NS;
	w->scheduler.period_ns[TICK_TARGETS] = TARGET_NS;
	w->now = (struct scheduler_now){
		.wall_ns = START_NS, .mono_ns = 500 * SECOND, .revision = 7, .timeline = 1
	};
	*state = w;
	return 0;
}

static int
teardown(void **state)
{
	mem_free(*state);
	return 0;
}

TEST_FIXTURE(setup, teardown);

static void
advance(struct env *w, int64_t ns)
{
	w->now.wall_ns += ns;
	w->now.mono_ns += ns;
}

/* Begins the next step and returns its action. */
static enum scheduler_action
next(struct env *w)
{
	w->step = scheduler_next(&w->scheduler, &w->now);
	if (w->step.action != SCHEDULER_IDLE)
		scheduler_begin(&w->scheduler, &w->step, &w->now);
	return w->step.action;
}

static void
subscribe(struct env *w)
{
	assert_int_equal(next(w), SCHEDULER_SUBSCRIBE);
	scheduler_end(&w->scheduler);
}

/* Completes the FIND step for both kinds at once, so that no circuit tick comes
 * in between. */
static void
find(struct env *w, int64_t circuits_ns, int64_t targets_ns)
{
	assert_int_equal(next(w), SCHEDULER_FIND);
	scheduler_advance(&w->scheduler, TICK_CIRCUITS, circuits_ns, true);
	scheduler_advance(&w->scheduler, TICK_TARGETS, targets_ns, true);
	scheduler_end(&w->scheduler);
}

/* Becomes the leader and finds the previous leader's last ticks. */
static void
lead(struct env *w, int64_t circuits_ns, int64_t targets_ns)
{
	subscribe(w);
	assert_true(scheduler_set_term(&w->scheduler, 1));
	find(w, circuits_ns, targets_ns);
}

static void
evaluate(struct env *w, enum tick_kind kind, int64_t tick_ns)
{
	assert_int_equal(next(w), SCHEDULER_TICK);
	assert_int_equal(w->step.kind, kind);
	assert_int_equal(w->step.tick_ns, tick_ns);
	scheduler_advance(&w->scheduler, kind, tick_ns, false);
	scheduler_end(&w->scheduler);
}

/* Leadership */

TEST(follower_evaluates_nothing)
{
	struct env *w = *state;

	subscribe(w);
	for (int i = 0; i < 100; i++) {
		assert_int_equal(next(w), SCHEDULER_IDLE);
		advance(w, SECOND);
	}
}

TEST(new_leader_resumes_after_the_last_tick)
{
	struct env *w = *state;
	int64_t late = TICK_LATE_S * SECOND;

	lead(w, START_NS - late - 3 * CIRCUIT_NS, START_NS - 3 * TARGET_NS);
	evaluate(w, TICK_TARGETS, START_NS - 2 * TARGET_NS);
	evaluate(w, TICK_CIRCUITS, START_NS - late);
	evaluate(w, TICK_TARGETS, START_NS - TARGET_NS);
	assert_int_equal(next(w), SCHEDULER_IDLE);
}

TEST(circuit_tick_precedes_the_scaling_tick_of_the_same_time)
{
	struct env *w = *state;

	lead(w, START_NS - CIRCUIT_NS, START_NS - TARGET_NS);
	advance(w, TICK_LATE_S * SECOND - 7 * NS_PER_MS);
	assert_int_equal(scheduler_wait_ms(&w->scheduler, &w->now), 7);
	advance(w, 7 * NS_PER_MS);
	evaluate(w, TICK_CIRCUITS, START_NS);
	evaluate(w, TICK_TARGETS, START_NS);
}

/* Steps take up to three scaling intervals, events and changes never stop, and a scaling tick
 * may need many slices or wait for its queries. */
TEST(no_work_starves_whatever_the_durations)
{
	struct env *w = *state;
	const struct env initial = *w;

	for (uint64_t seed = 1; seed <= 300; seed++) {
		int64_t longest_ms[TURNS], waited[TURNS] = { 0 };
		struct rng rng;

		*w = initial;
		rng_seed(&rng, seed);
		lead(w, START_NS, START_NS);
		for (size_t t = 0; t < TURNS; t++) {
			longest_ms[t] = 1 + (INT64_C(45000) >> rng_below(&rng, 16));
			w->now.has_events[t] = rng_below(&rng, 4) != 0;
		}
		for (int i = 0; i < 500; i++) {
			int64_t at_ns = w->now.wall_ns - TICK_LATE_S * SECOND;
			const int64_t *last_ns = w->scheduler.last_ns;

			w->now.revision++;
			w->now.is_blocked[TURN_TARGETS] = seed % 5 == 0;
			if (next(w) == SCHEDULER_IDLE) {
				advance(w,
				    (int64_t)scheduler_wait_ms(&w->scheduler, &w->now) * NS_PER_MS);
				continue;
			}
			waited[TURN_CIRCUITS] += at_ns >= last_ns[TICK_CIRCUITS] + CIRCUIT_NS;
			waited[TURN_TARGETS] += at_ns >= last_ns[TICK_TARGETS] + TARGET_NS &&
			    !w->now.is_blocked[TURN_TARGETS];
			for (size_t t = TURN_WAKES; t < TURNS; t++)
				waited[t] += w->now.has_events[t] &&
				    w->now.mono_ns >= w->scheduler.paused_until_ns[t];
			waited[w->step.turn] = 0;
			for (size_t t = 0; t < TURNS; t++)
				if (waited[t] > TURNS)
					fail_msg("seed %d: turn %zu starves", (int)seed, t);
			if (w->step.turn == TURN_CIRCUITS)
				assert_true(at_ns - w->step.tick_ns < CIRCUIT_NS);
			if (w->step.turn == TURN_CIRCUITS ||
			    (w->step.turn == TURN_TARGETS && rng_below(&rng, 3) == 0))
				scheduler_advance(&w->scheduler, w->step.kind, w->step.tick_ns,
				    false);
			advance(w,
			    (int64_t)rng_below(&rng, (uint64_t)longest_ms[w->step.turn]) *
				NS_PER_MS);
			scheduler_end(&w->scheduler);
		}
	}
}

TEST(reelected_leader_repeats_the_lookup)
{
	struct env *w = *state;

	lead(w, START_NS, START_NS);
	assert_false(scheduler_set_term(&w->scheduler, 1));
	assert_true(scheduler_set_term(&w->scheduler, 0));
	assert_int_equal(next(w), SCHEDULER_IDLE);
	assert_true(scheduler_set_term(&w->scheduler, 3));
	find(w, START_NS, START_NS);
	assert_int_equal(next(w), SCHEDULER_IDLE);
}

TEST(failed_lookup_is_retried)
{
	struct env *w = *state;

	subscribe(w);
	scheduler_set_term(&w->scheduler, 1);
	assert_int_equal(next(w), SCHEDULER_FIND);
	scheduler_end(&w->scheduler); /* the state could not be read */
	find(w, START_NS, START_NS);
}

TEST(tick_from_an_earlier_term_is_ignored)
{
	struct env *w = *state;

	lead(w, START_NS - 20 * SECOND, START_NS);
	assert_int_equal(next(w), SCHEDULER_TICK);
	scheduler_set_term(&w->scheduler, 0);
	scheduler_set_term(&w->scheduler, 3);
	scheduler_advance(&w->scheduler, w->step.kind, w->step.tick_ns, false);
	scheduler_end(&w->scheduler);
	find(w, START_NS, START_NS); /* another leader has advanced */
	assert_int_equal(next(w), SCHEDULER_IDLE);
}

/* Another leader may have advanced since the lookup began. */
TEST(lookup_from_an_earlier_term_is_ignored)
{
	struct env *w = *state;

	subscribe(w);
	scheduler_set_term(&w->scheduler, 1);
	assert_int_equal(next(w), SCHEDULER_FIND);
	scheduler_set_term(&w->scheduler, 3);
	scheduler_advance(&w->scheduler, TICK_CIRCUITS, START_NS - 20 * SECOND, true);
	scheduler_end(&w->scheduler);
	find(w, START_NS, START_NS);
	assert_int_equal(next(w), SCHEDULER_IDLE);
}

/* Due ticks */

TEST(one_step_is_in_flight_at_a_time)
{
	struct env *w = *state;

	lead(w, START_NS - 20 * SECOND, START_NS - 60 * SECOND);
	assert_int_equal(next(w), SCHEDULER_TICK);
	advance(w, 100 * SECOND);
	w->now.revision++;
	assert_int_equal(next(w), SCHEDULER_IDLE);
	scheduler_end(&w->scheduler);
	assert_int_equal(next(w), SCHEDULER_SUBSCRIBE);
}

TEST(every_tick_of_both_grids_is_evaluated_once_and_in_order)
{
	struct env *w = *state;
	int64_t last_ns[TICK_KINDS] = { START_NS, START_NS };
	const int64_t period_ns[] = { CIRCUIT_NS, TARGET_NS };
	unsigned n[TICK_KINDS] = { 0 };

	lead(w, START_NS, START_NS);
	for (int i = 0; i < 5 * 300; i++) { /* five minutes of polls */
		advance(w, SECOND / 5);
		if (next(w) != SCHEDULER_TICK)
			continue;
		assert_int_equal(w->step.tick_ns, last_ns[w->step.kind] + period_ns[w->step.kind]);
		assert_true(w->step.tick_ns <= w->now.wall_ns - TICK_LATE_S * SECOND);
		last_ns[w->step.kind] = w->step.tick_ns;
		n[w->step.kind]++;
		scheduler_advance(&w->scheduler, w->step.kind, w->step.tick_ns, false);
		scheduler_end(&w->scheduler);
	}
	assert_int_equal(n[TICK_CIRCUITS], 300 - TICK_LATE_S);
	assert_int_equal(n[TICK_TARGETS], (300 - TICK_LATE_S) / 15);
}

TEST(catch_up_is_bounded)
{
	struct env *w = *state;

	lead(w, START_NS, START_NS - 3600 * SECOND);
	evaluate(w, TICK_TARGETS, START_NS - TARGET_NS - TICK_MISSED_S * SECOND);
}

TEST(first_tick_has_no_catch_up)
{
	struct env *w = *state;

	lead(w, 0, START_NS);
	evaluate(w, TICK_CIRCUITS, START_NS - TICK_LATE_S * SECOND);
	assert_int_equal(next(w), SCHEDULER_IDLE);
}

TEST(unstarted_tick_is_returned_again)
{
	struct env *w = *state;
	struct scheduler_step first, second;

	lead(w, START_NS - 10 * SECOND, START_NS);
	first = scheduler_next(&w->scheduler, &w->now);
	second = scheduler_next(&w->scheduler, &w->now);
	assert_int_equal(first.action, SCHEDULER_TICK);
	assert_int_equal(second.action, SCHEDULER_TICK);
	assert_int_equal(first.tick_ns, second.tick_ns);
}

TEST(a_tick_that_failed_is_evaluated_again)
{
	struct env *w = *state;
	int64_t tick_ns;

	lead(w, START_NS - 10 * SECOND, START_NS);
	assert_int_equal(next(w), SCHEDULER_TICK);
	tick_ns = w->step.tick_ns;
	scheduler_end(&w->scheduler); /* the state could not be read */
	evaluate(w, TICK_CIRCUITS, tick_ns);
}

/* Ticks in the future */

TEST(future_ticks_are_rewound_after_the_grace_period)
{
	struct env *w = *state;

	lead(w, START_NS + 3600 * SECOND, START_NS);
	assert_int_equal(next(w), SCHEDULER_IDLE);
	assert_true(w->step.noticed);
	advance(w, SCHEDULER_AHEAD_WAIT_S * SECOND - 1);
	w->step = scheduler_next(&w->scheduler, &w->now);
	assert_int_not_equal(w->step.action, SCHEDULER_REWIND);
	assert_false(w->step.noticed); /* reported only once */
	advance(w, 1);
	assert_int_equal(next(w), SCHEDULER_REWIND);
	assert_int_equal(w->step.by_ns, (3600 - SCHEDULER_AHEAD_WAIT_S) * SECOND);
	assert_int_equal(next(w), SCHEDULER_IDLE);
	scheduler_end_rewind(&w->scheduler);
	find(w, w->now.wall_ns, w->now.wall_ns);
	advance(w, (TICK_LATE_S + 1) * SECOND);
	assert_int_equal(next(w), SCHEDULER_TICK);
}

TEST(corrected_clock_cancels_the_rewind)
{
	struct env *w = *state;

	lead(w, START_NS + 3600 * SECOND, START_NS + 3600 * SECOND);
	assert_int_equal(next(w), SCHEDULER_IDLE);
	advance(w, 20 * SECOND);
	w->now.wall_ns += 3580 * SECOND;
	assert_int_equal(next(w), SCHEDULER_IDLE);
	w->now.wall_ns -= 3580 * SECOND; /* a second jump restarts the grace period */
	advance(w, 20 * SECOND);
	assert_int_equal(next(w), SCHEDULER_IDLE);
	assert_true(w->step.noticed);
}

TEST(ticks_that_are_a_little_ahead_are_waited_for)
{
	struct env *w = *state;
	int64_t ahead_ns = (SCHEDULER_AHEAD_S - 1) * SECOND;

	lead(w, START_NS + ahead_ns, START_NS + ahead_ns);
	for (int i = 0; i < SCHEDULER_AHEAD_S; i++) {
		assert_int_equal(next(w), SCHEDULER_IDLE);
		assert_false(w->step.noticed);
		advance(w, SECOND);
	}
	advance(w, TICK_LATE_S * SECOND);
	assert_int_equal(next(w), SCHEDULER_TICK);
}

TEST(failed_rewind_is_retried_after_a_delay)
{
	struct env *w = *state;

	lead(w, START_NS + 3600 * SECOND, START_NS + 3600 * SECOND);
	assert_int_equal(next(w), SCHEDULER_IDLE);
	advance(w, SCHEDULER_AHEAD_WAIT_S * SECOND);
	assert_int_equal(scheduler_next(&w->scheduler, &w->now).action, SCHEDULER_REWIND);
	advance(w, SECOND);
	assert_int_equal(scheduler_next(&w->scheduler, &w->now).action, SCHEDULER_IDLE);
	advance(w, SCHEDULER_AHEAD_WAIT_S * SECOND);
	assert_int_equal(scheduler_next(&w->scheduler, &w->now).action, SCHEDULER_REWIND);
}

/* Window subscriptions */

TEST(state_change_updates_the_subscriptions)
{
	struct env *w = *state;

	subscribe(w);
	advance(w, 10 * SCHEDULER_SUBSCRIBE_MS * NS_PER_MS);
	assert_int_equal(next(w), SCHEDULER_IDLE);
	w->now.revision++;
	subscribe(w);
	w->now.revision++;
	assert_int_equal(next(w), SCHEDULER_IDLE); /* too soon */
	advance(w, SCHEDULER_SUBSCRIBE_MS * NS_PER_MS);
	subscribe(w);
	advance(w, SCHEDULER_SUBSCRIBE_MS * NS_PER_MS);
	w->now.timeline++; /* a restored state may have the same revision */
	subscribe(w);
}
