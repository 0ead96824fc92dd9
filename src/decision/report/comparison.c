/* Models the workload that Regent would have run beside the real one, and sums both.
 *
 * Regent's replicas take as long to start as the real ones, and fail when those do.
 * Two autoscalers that make the same decisions therefore get the same figures. */
#include <math.h>
#include <stdlib.h>

#include "decision/report/report.h"

/* The model */

/* Times one real scale-out at a time, and keeps a moving average. */
static void
measure_startup(struct report_comparison *c, const struct observe_sample *s, int64_t now_s)
{
	int64_t *startup = &c->rollup.n[ROLLUP_STARTUP_S], elapsed;

	if (s->actual < c->ordered || now_s - c->ordered_s > STARTUP_MAX_S)
		c->ordered = 0;
	/* Replicas that are still ready from a larger size do not have to start. */
	if (c->ordered == 0 && s->actual > MAX(c->actual.size, c->ready.size)) {
		c->ordered = s->actual;
		c->ordered_s = now_s;
	}
	if (c->ordered == 0 || s->ready < c->ordered)
		return;
	c->ordered = 0;
	elapsed = now_s - c->ordered_s + 1;
	*startup = *startup == 0 ? elapsed : (*startup + elapsed) / 2;
}

struct workload {
	uint32_t replicas, ready;
};

static void
model_workloads(const struct report_comparison *c, const struct observe_sample *s, int64_t now_s,
    struct workload *actual, struct workload *regent)
{
	int64_t measured = c->rollup.n[ROLLUP_STARTUP_S];
	int64_t started_s = now_s - (measured != 0 ? measured - 1 : STARTUP_ASSUMED_S);
	uint32_t due = replica_set_range(&c->actual, started_s).low, failed;

	*actual = (struct workload){ s->actual, s->ready_known ? s->ready : MIN(s->ready, due) };
	*regent = (struct workload){ s->regent, replica_set_range(&c->regent, started_s).low };
	if (actual->ready >= due)
		return;
	/* The platform did not deliver these replicas. They are no cost that Regent
	 * saves, and there is no evidence that it would have got more. */
	failed = due - actual->ready;
	actual->replicas -= failed;
	regent->replicas -= MIN(failed, s->regent - MIN(s->regent, actual->ready));
	regent->ready = MIN(regent->ready, actual->ready);
}

/* An average may describe any size within its window. Of the loads that would explain
 * it, the one closest to the last estimate is taken. Otherwise each step of the other
 * autoscaler would look like a change of the load. */
static int64_t
estimate_needed(struct report_comparison *c, const struct observe_sample *s, int64_t now_s)
{
	struct size_range ready = replica_set_range(&c->ready, now_s - s->window_s);

	c->need = MIN(MAX(c->need, s->need_per_ready * MAX(ready.low, 1)),
	    s->need_per_ready * MAX(ready.high, 1));
	return (int64_t)ceil(MIN(MAX(c->need, s->need), SCALE_REPLICAS_MAX) - 1e-6);
}

/* The sums */

static void
set_reason(struct report_comparison *c, const char *text)
{
	size_t len = MIN(strlen(text), sizeof(c->reason));

	memcpy(c->reason, text, len);
	if (text[len] != '\0')
		memset(c->reason + len - 3, '.', 3);
	c->rollup.reason = str_from(c->reason, len);
}

void
report_comparison_begin(struct report_comparison *c, int64_t from_s)
{
	c->rollup = (struct rollup){ .from_s = from_s,
		.to_s = from_s,
		.key = c->rollup.key,
		.reason = STR(""),
		.n[ROLLUP_STARTUP_S] = c->rollup.n[ROLLUP_STARTUP_S] };
}

void
report_comparison_fini(struct report_comparison *c)
{
	replica_set_fini(&c->actual);
	replica_set_fini(&c->ready);
	replica_set_fini(&c->regent);
}

static void
record_sizes(struct report_comparison *c, const struct observe_sample *s, int64_t tick_s,
    int64_t period_s)
{
	if (c->sampled_s == 0 || tick_s <= c->sampled_s) {
		report_comparison_fini(c);
		c->actual.size = s->actual;
		c->ready.size = s->ready;
		c->regent.size = s->regent;
	}
	if (s->ready_known && tick_s == c->sampled_s + period_s)
		measure_startup(c, s, tick_s);
	else
		c->ordered = 0;
	c->sampled_s = tick_s;
	/* The start-up time and the window vary, so the sets cover the longest ones. */
	replica_set_resize(&c->actual, s->actual, tick_s, STARTUP_MAX_S);
	replica_set_resize(&c->ready, s->ready, tick_s, WINDOW_MAX_S);
	replica_set_resize(&c->regent, s->regent, tick_s, STARTUP_MAX_S);
}

void
report_comparison_add(struct report_comparison *c, const struct observe_sample *s, int64_t tick_s,
    int64_t period_s)
{
	int64_t *n = c->rollup.n, needed = -1;
	struct workload actual, regent;

	c->rollup.to_s = tick_s;
	if (n[ROLLUP_COVERED_S] == 0)
		set_reason(c, s->is_gap ? s->reason : "");
	if (s->is_gap)
		return;
	record_sizes(c, s, tick_s, period_s);
	model_workloads(c, s, tick_s, &actual, &regent);
	n[ROLLUP_COVERED_S] += period_s;
	n[ROLLUP_ACTUAL] += period_s * actual.replicas;
	n[ROLLUP_REGENT] += period_s * regent.replicas;
	if (s->goal != OBSERVE_GOAL_NONE) {
		needed = estimate_needed(c, s, tick_s);
		n[ROLLUP_GOAL] = s->goal;
		n[ROLLUP_ASSESSED_S] += period_s;
		n[ROLLUP_NEEDED] += period_s * needed;
		n[ROLLUP_ACTUAL_BELOW_S] += period_s * (actual.ready < needed);
		n[ROLLUP_REGENT_BELOW_S] += period_s * (regent.ready < needed);
	}
	n[ROLLUP_REGENT_LIMITED_S] += period_s * s->is_limited;
	/* Fewer replicas are a saving only if they are known to suffice and were intended. */
	if (regent.replicas < actual.replicas &&
	    (needed < 0 || regent.ready < needed || s->is_limited))
		n[ROLLUP_UNCOUNTED] += period_s * (actual.replicas - regent.replicas);
	if (llabs((int64_t)actual.replicas - regent.replicas) <=
	    llabs(n[ROLLUP_PEAK_ACTUAL] - n[ROLLUP_PEAK_REGENT]))
		return;
	n[ROLLUP_PEAK_S] = tick_s - c->rollup.from_s;
	n[ROLLUP_PEAK_ACTUAL] = actual.replicas;
	n[ROLLUP_PEAK_REGENT] = regent.replicas;
	n[ROLLUP_PEAK_NEEDED] = needed + 1;
	set_reason(c, s->reason);
}
