/* Fixed-rate scheduling of circuit and scaling ticks, with catch-up after a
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
	    (now->mono_ns - scheduler->watched_ns >=
		    SCHEDULER_SUBSCRIBE_MS * NS_PER_MS &&
		(scheduler->watched_revision != now->revision ||
		    scheduler->watched_timeline != now->timeline));
}

/* Returns true if the latest tick has been far in the future for the whole
 * grace period. Without a rewind, nothing would be evaluated until that time. */
static bool
rewind_due(struct scheduler *scheduler, const struct scheduler_now *now,
    struct scheduler_step *step)
{
	step->by_ns = MAX(scheduler->last_ns[TICK_CIRCUITS],
	    scheduler->last_ns[TICK_TARGETS]) - now->wall_ns;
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

struct scheduler_step
scheduler_next(struct scheduler *scheduler, const struct scheduler_now *now)
{
	struct scheduler_step step = { .action = SCHEDULER_IDLE };

	if (scheduler->busy)
		return step;
	if (subscribe_due(scheduler, now)) {
		step.action = SCHEDULER_SUBSCRIBE;
		return step;
	}
	if (scheduler->term == 0)
		return step;
	if (scheduler->known[TICK_CIRCUITS] && scheduler->known[TICK_TARGETS] &&
	    rewind_due(scheduler, now, &step)) {
		step.action = SCHEDULER_REWIND;
		return step;
	}
	for (step.kind = 0; step.kind < TICK_KINDS; step.kind++) {
		if (!scheduler->known[step.kind])
			step.action = SCHEDULER_FIND;
		else if (pipeline_next_tick(scheduler->period_ns[step.kind],
		    scheduler->last_ns[step.kind], now->wall_ns, &step.tick_ns))
			step.action = SCHEDULER_TICK;
		if (step.action != SCHEDULER_IDLE)
			return step;
	}
	/* No tick is due, so this time lies before the next one. */
	if (now->woken)
		step = (struct scheduler_step){ .action = SCHEDULER_WAKE,
			.kind = TICK_TARGETS,
			.tick_ns = now->wall_ns - PIPELINE_LATE_S * NS_PER_S };
	return step;
}

void
scheduler_begin(struct scheduler *scheduler, const struct scheduler_step *step,
    const struct scheduler_now *now)
{
	scheduler->busy = true;
	if (step->action != SCHEDULER_SUBSCRIBE)
		return;
	scheduler->watched_ns = now->mono_ns;
	scheduler->watched_revision = now->revision;
	scheduler->watched_timeline = now->timeline;
}

void
scheduler_advance(struct scheduler *scheduler, enum tick_kind kind, int64_t tick_ns,
    bool found)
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
