/* What the ticker does next: see plan.h. */
#include "controller/evaluator/scheduler.h"

bool
plan_lead(struct plan *plan, uint64_t term)
{
	if (term == plan->term)
		return false;
	plan->term = term;
	plan->stale = plan->busy;
	plan->seen[TICK_CIRCUITS] = plan->seen[TICK_TARGETS] = false;
	return true;
}

/* What is watched is said again when the state went on. */
static bool
watch_due(const struct plan *plan, const struct plan_now *now)
{
	return plan->watched_ns == 0 ||
	    (now->mono_ns - plan->watched_ns >= PLAN_WATCH_MS * NS_PER_MS &&
	    (plan->watched_revision != now->revision ||
	    plan->watched_timeline != now->timeline));
}

/* Ticks that were decided by a clock that was ahead lie in the future, and
 * nothing would be decided until then. When that lasts, they are moved back. */
static bool
rewind_due(struct plan *plan, const struct plan_now *now,
    struct plan_step *step)
{
	step->by_ns = MAX(plan->last_ns[TICK_CIRCUITS],
	    plan->last_ns[TICK_TARGETS]) - now->wall_ns;
	if (step->by_ns < PLAN_AHEAD_S * NS_PER_S) {
		plan->ahead_ns = 0;
		return false;
	}
	step->noticed = plan->ahead_ns == 0;
	if (step->noticed)
		plan->ahead_ns = now->mono_ns;
	if (now->mono_ns - plan->ahead_ns < PLAN_AHEAD_WAIT_S * NS_PER_S)
		return false;
	plan->ahead_ns = now->mono_ns; /* if it fails: not at once again */
	return true;
}

struct plan_step
plan_next(struct plan *plan, const struct plan_now *now)
{
	struct plan_step step = { .what = PLAN_NOTHING };

	if (plan->busy)
		return step;
	if (watch_due(plan, now)) {
		step.what = PLAN_WATCH;
		return step;
	}
	if (plan->term == 0)
		return step;
	if (plan->seen[TICK_CIRCUITS] && plan->seen[TICK_TARGETS] &&
	    rewind_due(plan, now, &step)) {
		step.what = PLAN_REWIND;
		return step;
	}
	for (step.kind = 0; step.kind < TICK_KINDS; step.kind++) {
		if (!plan->seen[step.kind])
			step.what = PLAN_FIND;
		else if (pipeline_due(plan->period_ns[step.kind],
		    plan->last_ns[step.kind], now->wall_ns, &step.tick_ns))
			step.what = PLAN_TICK;
		if (step.what != PLAN_NOTHING)
			break;
	}
	return step;
}

void
plan_begin(struct plan *plan, const struct plan_step *step,
    const struct plan_now *now)
{
	plan->busy = true;
	if (step->what != PLAN_WATCH)
		return;
	plan->watched_ns = now->mono_ns;
	plan->watched_revision = now->revision;
	plan->watched_timeline = now->timeline;
}

void
plan_reached(struct plan *plan, enum tick_kind kind, int64_t tick_ns,
    bool found)
{
	if (plan->stale)
		return;
	plan->last_ns[kind] = tick_ns;
	plan->seen[kind] |= found;
}

void
plan_end(struct plan *plan)
{
	plan->busy = plan->stale = false;
}

void
plan_rewound(struct plan *plan)
{
	plan->busy = plan->stale = false;
	plan->ahead_ns = 0;
	plan->seen[TICK_CIRCUITS] = plan->seen[TICK_TARGETS] = false;
}
