/* Round-robin scheduling of the ticks and events that are due, with catch-up after a
 * leader change and recovery from clock jumps. */
#include "controller/evaluator/scheduler.h"

bool
scheduler_set_term(struct scheduler *scheduler, uint64_t term)
{
	if (term == scheduler->term)
		return false;
	scheduler->term = term;
	scheduler->stale = scheduler->busy;
	scheduler->known[TICK_CIRCUITS] = scheduler->known[TICK_TARGETS] = false;
	return true;
}

/* Returns true if the state has changed and the subscriptions are old enough to
 * update. */
static bool
subscribe_due(const struct scheduler *scheduler, const struct scheduler_now *now)
{
	return scheduler->watched_ns == 0 ||
	    (now->mono_ns - scheduler->watched_ns >= SCHEDULER_SUBSCRIBE_MS * NS_PER_MS &&
		(scheduler->watched_revision != now->revision ||
		    scheduler->watched_timeline != now->timeline));
}

/* Returns true if the latest tick has been far in the future for the whole
 * grace period. Without a rewind, nothing would be evaluated until that time. */
static bool
rewind_due(struct scheduler *scheduler, const struct scheduler_now *now,
    struct scheduler_step *step)
{
	step->by_ns = MAX(scheduler->last_ns[TICK_CIRCUITS], scheduler->last_ns[TICK_TARGETS]) -
	    now->wall_ns;
	if (step->by_ns < SCHEDULER_AHEAD_S * NS_PER_S) {
		scheduler->ahead_ns = 0;
		return false;
	}
	step->noticed = scheduler->ahead_ns == 0;
	if (step->noticed)
		scheduler->ahead_ns = now->mono_ns;
	if (now->mono_ns - scheduler->ahead_ns < SCHEDULER_AHEAD_WAIT_S * NS_PER_S)
		return false;
	scheduler->ahead_ns = now->mono_ns; /* delays the retry if the rewind fails */
	return true;
}

/* A late circuit tick would act on outdated calls, so only the newest one is due. Forecasts and
 * reports need every scaling tick. */
static bool
tick_due(const struct scheduler *scheduler, enum tick_kind kind, int64_t wall_ns,
    int64_t *ret_tick_ns)
{
	int64_t period_ns = scheduler->period_ns[kind];

	return tick_next(period_ns, scheduler->last_ns[kind], wall_ns, ret_tick_ns) &&
	    (kind == TICK_TARGETS || tick_next(period_ns, 0, wall_ns, ret_tick_ns));
}

/* Returns true if a circuit tick precedes the first scaling tick that is not evaluated yet.
 * Targets read the state of circuits. */
static bool
circuits_are_behind(const struct scheduler *scheduler)
{
	int64_t tick_ns = scheduler->last_ns[TICK_TARGETS] + scheduler->period_ns[TICK_TARGETS];

	tick_ns -= tick_ns % scheduler->period_ns[TICK_TARGETS];
	return tick_due(scheduler, TICK_CIRCUITS, tick_ns + TICK_LATE_S * NS_PER_S, &tick_ns);
}

/* Returns the step that is due for one turn. */
static struct scheduler_step
turn_step(const struct scheduler *scheduler, enum scheduler_turn turn,
    const struct scheduler_now *now)
{
	bool is_circuit = turn == TURN_CIRCUITS || turn == TURN_TRIPS;
	struct scheduler_step step = { .action = SCHEDULER_IDLE,
		.turn = turn,
		.kind = is_circuit ? TICK_CIRCUITS : TICK_TARGETS };

	if (now->is_blocked[turn] || (turn != TURN_SUBSCRIBE && scheduler->term == 0))
		return step;
	if (turn == TURN_SUBSCRIBE) {
		if (subscribe_due(scheduler, now))
			step.action = SCHEDULER_SUBSCRIBE;
	} else if (turn >= TURN_WAKES) {
		if (now->has_events[turn] && scheduler->known[step.kind] &&
		    now->mono_ns >= scheduler->paused_until_ns[turn])
			step.action = turn == TURN_WAKES ? SCHEDULER_WAKE : SCHEDULER_EVENTS;
		/* The ticks that cannot know of a trip or a surge must not follow it. */
		step.tick_ns = now->wall_ns - (turn == TURN_WAKES ? TICK_LATE_S * NS_PER_S : 0);
	} else if (!scheduler->known[step.kind]) {
		step.action = SCHEDULER_FIND;
	} else if (tick_due(scheduler, step.kind, now->wall_ns, &step.tick_ns) &&
	    (turn == TURN_CIRCUITS || !circuits_are_behind(scheduler))) {
		step.action = SCHEDULER_TICK;
	}
	return step;
}

struct scheduler_step
scheduler_next(struct scheduler *scheduler, const struct scheduler_now *now)
{
	struct scheduler_step step = { .action = SCHEDULER_IDLE };

	if (scheduler->busy)
		return step;
	if (scheduler->term != 0 && scheduler->known[TICK_CIRCUITS] &&
	    scheduler->known[TICK_TARGETS] && rewind_due(scheduler, now, &step)) {
		step.action = SCHEDULER_REWIND;
		return step;
	}
	for (enum scheduler_turn turn = 0; turn < TURNS; turn++) {
		struct scheduler_step other = turn_step(scheduler, turn, now);

		other.noticed = step.noticed;
		other.by_ns = step.by_ns;
		if (other.action != SCHEDULER_IDLE &&
		    (step.action == SCHEDULER_IDLE ||
			scheduler->last_step[turn] < scheduler->last_step[step.turn]))
			step = other;
	}
	return step;
}

uint64_t
scheduler_wait_ms(const struct scheduler *scheduler, const struct scheduler_now *now)
{
	int64_t wait_ns = SCHEDULER_POLL_MS * NS_PER_MS;
	int64_t at_ns = now->wall_ns - TICK_LATE_S * NS_PER_S;

	for (size_t kind = 0; scheduler->term != 0 && kind < TICK_KINDS; kind++)
		wait_ns = MIN(wait_ns,
		    scheduler->period_ns[kind] - at_ns % scheduler->period_ns[kind]);
	for (size_t turn = TURN_WAKES; turn < TURNS; turn++)
		if (now->has_events[turn] && scheduler->paused_until_ns[turn] > now->mono_ns)
			wait_ns = MIN(wait_ns, scheduler->paused_until_ns[turn] - now->mono_ns);
	return (uint64_t)((wait_ns + NS_PER_MS - 1) / NS_PER_MS);
}

void
scheduler_begin(struct scheduler *scheduler, const struct scheduler_step *step,
    const struct scheduler_now *now)
{
	scheduler->busy = true;
	if (step->action == SCHEDULER_REWIND)
		return;
	scheduler->last_step[step->turn] = ++scheduler->n_steps;
	scheduler->paused_until_ns[step->turn] = now->mono_ns + SCHEDULER_EVENT_GAP_MS * NS_PER_MS;
	if (step->action != SCHEDULER_SUBSCRIBE)
		return;
	scheduler->watched_ns = now->mono_ns;
	scheduler->watched_revision = now->revision;
	scheduler->watched_timeline = now->timeline;
}

void
scheduler_advance(struct scheduler *scheduler, enum tick_kind kind, int64_t tick_ns, bool found)
{
	if (scheduler->stale)
		return;
	scheduler->last_ns[kind] = tick_ns;
	scheduler->known[kind] |= found;
}

void
scheduler_end(struct scheduler *scheduler)
{
	scheduler->busy = scheduler->stale = false;
}

void
scheduler_end_rewind(struct scheduler *scheduler)
{
	scheduler->busy = scheduler->stale = false;
	scheduler->ahead_ns = 0;
	scheduler->known[TICK_CIRCUITS] = scheduler->known[TICK_TARGETS] = false;
}
