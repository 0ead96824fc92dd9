/* Divides what a budget's member wants into its work and its headroom.
 *
 * 40 calls/s of 0.7 s keep 28 workers busy. With 8 workers in a replica, the work is 3.5 replicas,
 * and the policy wants 5 to run them at 70%. A peer that lacks replicas for its own work may take
 * the fifth.
 *
 * Only `concurrency` and a goal for the utilization of CPU say when a replica is full. With any
 * other goal, a member keeps its whole need, apart from what a `headroom` rule adds. Its growth may
 * be headroom too, or a backlog of any size, so it leaves its peers at a safe utilization. */
#include <math.h>

#include "decision/capacity/capacity.h"
#include "decision/evidence/evidence.h"
#include "decision/limits/limits.h"
#include "decision/budget/member.h"

/* Above this utilization, calls queue although the replicas keep up on average. */
#define SAFE_UTILIZATION 0.9
/* The calls of ten seconds vary by about this factor, which must not move replicas to and fro. */
#define CALL_NOISE 1.05

struct work { /* In replicas, as in struct budget_claim. */
	double full, safe, reserved;
};

static double
get_number(struct value object, const char *name, double absent)
{
	struct value number = wire_get(object, name);

	return value_is_number(number) ? value_to_double(number) : absent;
}

static double
round_up(double n)
{
	/* The epsilon keeps rounding errors from adding a replica. */
	return MAX(ceil(n - 1e-6), 1.0);
}

/* Rounds up a measurement, with hysteresis around the count `before`. */
static double
round_noisy(double n, uint32_t before)
{
	return MAX(round_up(n), MIN(round_up(CALL_NOISE * n), (double)before));
}

/* Returns the highest utilization that a goal in `metrics` aims at, or 0 without such a goal. */
static double
goal_utilization(const struct target_ctx *d)
{
	struct metric_entry entry;
	double highest = 0;

	for (uint32_t i = 0; metric_entry_at(d->object.tracked, i, &entry); i++) {
		bool is_of_cpu = value_defined(entry.utilization) &&
		    str_eq_c(entry.resource, "cpu");

		if (is_of_cpu)
			highest = MAX(highest, MIN(metric_entry_goal(&entry), 1.0));
		else if (metric_entry_goal(&entry) > 0 || value_defined(entry.drain))
			highest = 1;
	}
	return highest;
}

/* Derives the work from a need that aims at `utilization`, or at an unknown one if that is 1. The
 * replicas that the guards keep count as a recent need. */
static struct work
work_from_need(const struct target_ctx *d, double utilization)
{
	double need = d->in.proposal.outcome == POLICY_DEFINED ? d->in.proposal.replicas : 0;
	double work = utilization * MAX(need, (double)MIN(d->claim.size, d->claim.wanted));

	if (d->need.rule != NULL && d->need.rule->kind == RULE_HEADROOM)
		work *= d->need.of_load.outcome == POLICY_DEFINED && need > 0 ?
		    d->need.of_load.replicas / need :
		    1;
	if (utilization == 1)
		return (struct work){ MIN(work, (double)d->claim.size), work, work };
	return (struct work){ work, work / MAX(utilization, SAFE_UTILIZATION), work };
}

/* Returns the present time of a call, or 0. Without the proxy's help, it may include a queue. */
static double
present_call_s(const struct target_ctx *d)
{
	if (d->arrivals.service_s > 0)
		return d->arrivals.service_s;
	return get_number(wire_get(d->input, "metrics"), "mean_latency_ms",
		   1000 * d->arrivals.latency_s) /
	    1000;
}

/* Applies Little's law. `call_time_s` follows slower calls only minutes after an overload, so the
 * present time of a call counts too. If that may include a queue, it only keeps replicas, and the
 * step against the overload stands in for it. */
static struct work
work_from_calls(const struct target_ctx *d, struct value capacity, double limit)
{
	const struct scale_capacity *c = &d->in.capacity;
	double rate = get_number(capacity, "rate", 0);
	double work = rate * get_number(capacity, "call_time_s", 0) / limit, full;
	/* The time of a waiting caller includes the queue of its callee. */
	bool is_waiting = d->claim.waits_from != 0;
	double busy = is_waiting ? 0 : rate * present_call_s(d) / limit;

	if (d->arrivals.service_s > 0)
		work = MAX(work, busy);
	else if (!is_waiting && symptom_is_overload(c->symptom)) /* The step is rounded up. */
		work = MAX(work, FORECAST_UTILIZATION * (c->step_replicas - 0.5));
	full = round_noisy(work, d->claim.work);
	return (struct work){ full, round_noisy(work / SAFE_UTILIZATION, d->claim.safe),
		MAX(full, busy) };
}

static struct work
measure_work(const struct target_ctx *d)
{
	struct value capacity = wire_get(d->input, "capacity");
	double limit = get_number(capacity, "measured_limit",
	    (double)d->object.target->spec.concurrency);
	double utilization = goal_utilization(d);
	/* The rate of a tick does not show a surge yet. */
	bool has_calls = value_defined(wire_get(capacity, "call_time_s")) && !d->in.is_surge;

	if (!d->in.has_default_need || (limit <= 0 && utilization == 0))
		return work_from_need(d, 1);
	if (limit <= 0)
		return work_from_need(d, utilization);
	if (utilization == 0 && has_calls)
		return work_from_calls(d, capacity, limit);
	return work_from_need(d, MAX(utilization, FORECAST_UTILIZATION));
}

/* Returns true if the metrics may show only a part of the work. */
static bool
may_hide_work(const struct target_ctx *d)
{
	const struct scale_input *in = &d->in;
	const struct decision_evidence *e = &in->evidence;
	bool has_gap = evidence_gap(d->object.arena, e) != NULL ||
	    evidence_partial_gap(e) != NULL || e->missing_agents != NULL;
	/* Overloaded replicas complete fewer calls than arrive, unless a callee is the cause. */
	bool is_overloaded = d->claim.waits_from == 0 &&
	    (in->capacity.symptom != SYMPTOM_NONE || d->memory->lacks_ready_ns != 0);

	return has_gap || is_overloaded || in->freeze_in != NULL ||
	    in->proposal.outcome != POLICY_DEFINED;
}

/* Returns the size that the target's own rules and settings ask to keep. */
static uint32_t
stated_reserve(const struct scale_input *in)
{
	if (in->settings->down_select == SCALE_SELECT_DISABLED)
		return SCALE_REPLICAS_MAX;
	return MAX(MAX(scale_within_rules(in, 0), limits_stated_floor(in)), in->scheduled.min);
}

void
target_begin_work(struct target_ctx *d, const struct budget_claim *previous)
{
	struct budget_claim *claim = &d->claim;

	claim->work = previous->work;
	claim->safe = previous->safe;
	if (value_defined(wire_get(wire_get(d->input, "capacity"), "waits_for")))
		claim->waits_from = previous->waits_from != 0 ? previous->waits_from : claim->size;
}

void
target_claim_work(struct target_ctx *d)
{
	struct budget_claim *claim = &d->claim;
	struct work work = measure_work(d);
	double reserved = round_up(work.reserved);

	if (claim->waits_from != 0)
		reserved = MIN(reserved, (double)claim->waits_from);
	reserved = may_hide_work(d) ? INFINITY : MAX(reserved, (double)stated_reserve(&d->in));
	claim->work = (uint32_t)MIN(round_up(work.full), (double)claim->demand);
	claim->safe = (uint32_t)MIN(round_up(work.safe), (double)claim->demand);
	claim->reserved = (uint32_t)MIN(reserved, (double)claim->wanted);
}
