/* Reads a circuit's metric window: the calls since it closed, and its
 * consecutive failures. Also tells how long a circuit without calls needs no evaluation. */
#include "decision/circuit/internal.h"

enum {
	HIST_SPAN_S = 10, /* Time span of one latency histogram. */
	DISCONNECTED_MAX = 64, /* Disconnected agents that are still in the windows. */
	STREAK_WINDOW_S = 30, /* Window for counting consecutive failures. */
};

size_t
circuit_agents_max(const struct circuit_ctx *d)
{
	return d->stats.agents_expected + DISCONNECTED_MAX;
}

/* The window */

/* Leaves out a histogram that starts before the circuit closed, because it may have the calls
 * that opened it. The later ones give a percentile once they have `min_volume` calls. */
static void
drop_old_latency(struct circuit_ctx *d)
{
	int64_t at_s = object_tick_s(&d->object), closed_s = d->breaker.since_ns / NS_PER_S;
	int64_t first_s = (closed_s + HIST_SPAN_S - 1) / HIST_SPAN_S * HIST_SPAN_S;
	struct window_stats later;

	if (at_s - (int64_t)d->window_s >= first_s)
		return;
	d->stats.latency = (struct hist){ 0 };
	if (at_s <= first_s)
		return;
	window_store_read(d->object.tick->windows, d->metric_key, (unsigned)(at_s - first_s), at_s,
	    &later);
	if (later.sums.requests >= (uint64_t)breaker_least_volume(&d->settings))
		d->stats.latency = later.latency;
}

void
circuit_window_read(struct circuit_ctx *d)
{
	const struct tick *tick = d->object.tick;
	struct decision_evidence *evidence = &d->in.evidence;
	int64_t window_s = d->settings.window_s;
	int64_t since_s = (tick->tick_ns - d->breaker.since_ns) / NS_PER_S;

	if (d->breaker.state == ROW_CLOSED)
		window_s = MIN(window_s, since_s);
	d->window_s = (unsigned)MAX(window_s, 1);
	window_store_read(tick->windows, d->metric_key, d->window_s, object_tick_s(&d->object),
	    &d->stats);
	if (d->breaker.state == ROW_CLOSED && d->breaker.opens != 0)
		drop_old_latency(d);
	evidence->warm = window_s >= 1 && window_is_complete(&d->stats);
	evidence->samples = d->stats.sums.requests;
	evidence->coverage = d->stats.coverage;
	evidence->agents_now = d->stats.agents_active;
	d->in.expected_agents = d->stats.agents_expected;
	d->in.rate = (d->stats.sums.requests + d->stats.sums.rejected) * 1000 / d->window_s;
}

/* Consecutive failures */

static unsigned
streak_window_s(const struct circuit_ctx *d)
{
	return MIN(d->window_s, (unsigned)STREAK_WINDOW_S);
}

void
circuit_read_streak(struct circuit_ctx *d)
{
	d->streak = d->stats.sums.errors == 0 ?
	    0 :
	    window_store_streak(d->object.tick->windows, d->metric_key, streak_window_s(d),
		object_tick_s(&d->object));
}

uint64_t
circuit_agent_streak(struct circuit_ctx *d, struct str agent)
{
	size_t max = circuit_agents_max(d);

	if (d->streak == 0)
		return 0;
	if (d->streaks == NULL) {
		d->streaks = arena_array(d->object.arena, max, sizeof(*d->streaks));
		d->n_streaks = window_store_streaks(d->object.tick->windows, d->metric_key,
		    streak_window_s(d), object_tick_s(&d->object), d->streaks, max);
	}
	for (size_t i = 0; i < d->n_streaks; i++)
		if (str_eq(d->streaks[i].agent, agent))
			return d->streaks[i].n;
	return 0;
}

/* Processes */

/* Returns true if the totals have successes of agents that are not known by name, as they do at
 * the windows' memory limit. The processes of those agents are not counted. */
static bool
has_unknown_callers(const struct circuit_ctx *d)
{
	const struct window_store *windows = d->object.tick->windows;
	int64_t at_s = object_tick_s(&d->object);
	size_t max = circuit_agents_max(d);
	struct window_share *shares = arena_array(d->object.arena, max, sizeof(*shares));
	size_t n = window_store_shares(windows, d->metric_key, WINDOW_ACTIVE_S, at_s, shares, max);
	struct metric_sums totals;
	uint64_t known = 0;

	for (size_t i = 0; i < n; i++)
		known += shares[i].requests - shares[i].errors;
	return window_store_sums(windows, d->metric_key, WINDOW_ACTIVE_S, at_s, &totals) &&
	    totals.requests - totals.errors > known;
}

void
circuit_read_processes(struct circuit_ctx *d)
{
	const struct metric_sums *sums = &d->stats.sums;

	/* Most ticks find a healthy circuit, and need not visit its agents. */
	if (!d->in.is_event && d->breaker.state == ROW_CLOSED &&
	    sums->errors + sums->slow + sums->rejected == 0)
		return;
	d->in.processes = window_store_processes(d->object.tick->windows, d->metric_key,
	    object_tick_s(&d->object));
	if (d->in.processes.all.tripped != 0 &&
	    (d->settings.trip_failures == 0 || has_unknown_callers(d)))
		d->in.processes.all.tripped = 0;
}

/* Staggered schedules for call settings, and for circuits without calls */

enum {
	SETTINGS_S = 10, /* Interval for the client settings, and for rules without calls. */
	/* Interval for a quiet circuit, and the time without calls that makes it one. No report
	 * is accepted later than this. */
	QUIET_S = WINDOW_LATE_MAX_S,
};

/* Returns the seconds since the circuit's last turn in a schedule of `interval_s`. */
static int64_t
seconds_since_turn(const struct object *object, uint64_t interval_s)
{
	return (int64_t)(((uint64_t)object_tick_s(object) + policy_seed(object->key, 0)) %
	    interval_s);
}

bool
circuit_settings_due(const struct circuit_ctx *main_ctx)
{
	const struct policy *policy = main_ctx->object.tick->active.policy;

	return policy != NULL && policy->has_settings &&
	    seconds_since_turn(&main_ctx->object, SETTINGS_S) * NS_PER_S <
	    main_ctx->object.tick->period_ns;
}

int64_t
circuit_quiet_until_s(const struct breaker_set *set, const struct tick_result *result)
{
	const struct object *object = &set->items[0].object;
	const struct policy *policy = object->tick->active.policy;
	const struct rule_set *rules = policy_rule_set(policy);
	int64_t interval_s = QUIET_S, until_s;
	bool may_trip;

	if (value_defined(result->row) || result->failure != TICK_NOT_EVALUATED ||
	    object->override != NULL)
		return 0;
	for (const struct circuit_ctx *d = set->items; d < set->items + set->n; d++)
		if (d->breaker.state != ROW_CLOSED || d->breaker.failure_floor > 0 ||
		    d->stats.sums.requests != 0)
			return 0;
	may_trip = rule_set_trips_without_calls(rules);
	if (may_trip || (rules->kinds & RULE_BIT(RULE_WARN)) != 0 ||
	    (policy != NULL && policy->has_settings))
		interval_s = SETTINGS_S;
	until_s = object_tick_s(object) + interval_s -
	    seconds_since_turn(object, (uint64_t)interval_s);
	/* A time window must begin on time, so no tick is skipped shortly before it. */
	for (const struct circuit_ctx *d = set->items; may_trip && d < set->items + set->n; d++)
		if (breaker_rules_will_trip(&d->rules, until_s * NS_PER_S))
			return 0;
	return until_s;
}

bool
pipeline_circuit_is_quiet(const struct tick *tick, struct str key, int64_t quiet_until_s)
{
	int64_t at_s = tick->tick_ns / NS_PER_S;

	/* The second condition fails after the clock was set back. */
	return at_s < quiet_until_s && quiet_until_s - at_s <= QUIET_S &&
	    !window_store_has_calls(tick->windows, key, at_s - QUIET_S);
}
