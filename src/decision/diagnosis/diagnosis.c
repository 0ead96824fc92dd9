/* Keeps the recent calm level of a target, collects evidence while it is in trouble, and chooses
 * the cause. diagnosis.h has an example. */
#include "decision/diagnosis/diagnosis.h"

#include <math.h>

#include "api/wire/wire.h"
#include "decision/capacity/trial.h"

enum {
	STEP_S = 10, /* The shortest time that a reading covers. */
	/* An average over a minute shows a change late, so the newest calm readings may have it. */
	UNNOTICED_S = 80,
	USUAL_TICKS = 5, /* More would reach back into another load. */
	CALM_S = 40, /* Without bad calls, until an episode ends. */
	/* After this time the load has its own course, and says nothing more about the cause. */
	EVIDENCE_S = 600,
	START_S = 60, /* A margin for the start of a replica. */
	PLATFORM_S = 130, /* In which a working platform creates a replica, even on a new node. */
	SLOW_START_S = 200, /* A start-up time is often not measured before the first surge. */
	WARM_UP_S = 180, /* For which new replicas may be slower. */
	CURE_S = 420, /* The longest time for which a person is not called, while replicas come. */
	RELEASE_GAP_S = 120, /* A shorter pause of a rolling update does not end the release. */
};
#define MORE 1.2 /* Replicas at the planned 70% show up to 1.43 before they are full. */
#define MORE_WITH_BACKLOG 1.6 /* New replicas that work off a backlog stay below this. */
#define SAME 1.08
#define FULL 0.8 /* Of the workers. Calls begin to wait for one at this share. */
#define SLOWER 1.5 /* As for a symptom (capacity/internal.h). */
#define CUT 0.85 /* A smaller drop of the size is within the tolerance. */
#define BAD_SHARE 0.02 /* Beyond the usual share. An SLO for the p99 allows half of it. */

/* Levels */

static void
add_mean(float *mean, double value, double weight)
{
	*mean += (float)((value - *mean) * weight);
}

/* A time that only one of the two has stays as it is. */
static void
add_time(float *mean, double value, double weight)
{
	if (value > 0)
		add_mean(mean, value, *mean > 0 ? weight : 1);
}

static void
level_add(struct service_level *sum, const struct service_level *level)
{
	double weight;

	if (level->n_ticks == 0)
		return;
	sum->n_ticks += level->n_ticks;
	weight = level->n_ticks / sum->n_ticks;
	add_mean(&sum->rate, level->rate, weight);
	add_mean(&sum->good, level->good, weight);
	add_time(&sum->latency_s, level->latency_s, weight);
	add_time(&sum->work_s, level->work_s, weight);
	add_mean(&sum->failed_share, level->failed_share, weight);
	add_mean(&sum->slow_share, level->slow_share, weight);
	add_mean(&sum->ready, level->ready, weight);
}

static double
get_metric(struct value metrics, const char *name)
{
	struct value number = wire_get(metrics, name);

	return value_is_number(number) ? MIN(MAX(value_to_double(number), 0), 1e12) : 0;
}

/* Only a target with a forecaster has a reading. */
static struct tick_calls
read_metrics(struct value metrics)
{
	return (struct tick_calls){ .is_known = value_is_number(wire_get(metrics, TICK_QUERY_RATE)),
		.rate = get_metric(metrics, TICK_QUERY_RATE),
		.failed_share = MIN(get_metric(metrics, "error_rate"), 1),
		.latency_s = get_metric(metrics, "mean_latency_ms") / 1000 };
}

static struct service_level
read_level(const struct tick_result *result, uint32_t ready)
{
	const struct tick_calls reading = result->reading.is_known ?
	    result->reading :
	    read_metrics(wire_get(result->input, "metrics")),
				*r = &reading;

	if (!r->is_known)
		return (struct service_level){ .ready = (float)ready };
	return (struct service_level){ .n_ticks = 1,
		.rate = (float)r->rate,
		.good = (float)(r->rate * (1 - r->failed_share)),
		.latency_s = (float)r->latency_s,
		.work_s = (float)r->work_s,
		.failed_share = (float)r->failed_share,
		.slow_share = (float)r->slow_share,
		.ready = (float)ready };
}

/* Moves the slots on to `tick_s`. The first is the newest. */
static void
advance_slots(struct diagnosis *d, int64_t tick_s)
{
	int64_t start_s = tick_s - tick_s % DIAGNOSIS_SLOT_S;
	int64_t n = (start_s - d->slot_s) / DIAGNOSIS_SLOT_S;

	if (n < 0 || n > DIAGNOSIS_SLOTS)
		n = DIAGNOSIS_SLOTS;
	memmove(d->slots + n, d->slots, (size_t)(DIAGNOSIS_SLOTS - n) * sizeof(*d->slots));
	memset(d->slots, 0, (size_t)n * sizeof(*d->slots));
	d->slot_s = start_s;
}

/* Returns the level just before anything that may have gone unnoticed. A young target has only
 * newer readings, and its oldest slot stands in. A time without calls gives no level. */
static struct service_level
find_usual(const struct diagnosis *d)
{
	const int first = UNNOTICED_S / DIAGNOSIS_SLOT_S;
	struct service_level usual = { 0 };

	for (int i = first; i < DIAGNOSIS_SLOTS && usual.n_ticks < USUAL_TICKS; i++)
		if (d->slots[i].rate > 0)
			level_add(&usual, &d->slots[i]);
	for (int i = first - 1; i >= 0 && usual.n_ticks == 0; i--)
		if (d->slots[i].rate > 0)
			level_add(&usual, &d->slots[i]);
	return usual;
}

/* One tick, compared with an earlier level */

struct comparison {
	const struct tick_result *result;
	const struct service_level *now, *before;
	double calls; /* That a reading has at the earlier rate. */
	double error; /* The relative standard error of a rate or a mean time. */
};

static struct comparison
compare(const struct diagnosis *d, const struct tick_result *result,
    const struct service_level *before)
{
	double rate = before->n_ticks != 0 ? before->rate : d->now.rate;
	double calls = MAX(rate * MAX(result->reading.range_s, (unsigned)STEP_S), 1);

	return (struct comparison){ result, &d->now, before, calls, 1 / sqrt(calls) };
}

static bool
is_comparable(const struct comparison *c)
{
	return c->now->n_ticks != 0 && c->before->n_ticks != 0;
}

static bool
exceeds(const struct comparison *c, double now, double before, double factor)
{
	return before > 0 && now > (factor + 3 * c->error) * before;
}

static bool
is_worse_share(const struct comparison *c, double now, double before)
{
	double allowed = (BAD_SHARE + SLOWER * before) * c->calls;

	return now * c->calls - allowed >= 2 * sqrt(MAX(allowed, 1));
}

static bool
has_bad_calls(const struct comparison *c)
{
	return is_worse_share(c, c->now->failed_share, c->before->failed_share) ||
	    is_worse_share(c, c->now->slow_share, c->before->slow_share);
}

static bool
takes_longer(const struct comparison *c)
{
	return exceeds(c, c->now->latency_s, c->before->latency_s, SLOWER);
}

static bool
has_broken_replica(const struct tick_result *result)
{
	return result->replacement.replica != NULL && !result->replacement.is_replaced;
}

static bool
has_trouble(const struct comparison *c)
{
	return has_bad_calls(c) || takes_longer(c) || has_broken_replica(c->result) ||
	    symptom_is_overload(c->result->symptom);
}

/* Evidence */

/* Returns a call rate that retries cannot explain, if it is clearly above the earlier one. */
static double
find_higher_rate(const struct trouble *t, const struct comparison *c)
{
	const struct tick_calls *r = &c->result->reading;
	const struct service_level *now = c->now, *before = c->before;
	bool may_have_retries = t->has_failed_at_proxy || t->worst_share > 0 || has_bad_calls(c) ||
	    takes_longer(c);
	bool has_grown = now->ready > before->ready + 0.5;
	double rate = MAX(r->least_demand, may_have_retries ? 0 : r->arrival_rate);

	if (t->has_slower_calls)
		return 0;
	/* A proxy's rates cover seconds, also if the other figures cover a minute. */
	if (exceeds(c, rate, before->rate, MORE_WITH_BACKLOG + 2 / sqrt(STEP_S * before->rate + 1)))
		return rate;
	return exceeds(c, now->good, before->rate, has_grown ? MORE_WITH_BACKLOG : MORE) ?
	    now->good :
	    0;
}

static double
get_concurrency(const struct comparison *c)
{
	struct value input = c->result->input;
	double measured = get_metric(wire_get(input, "capacity"), "measured_limit");

	return measured > 0 ? measured : get_metric(wire_get(input, "spec"), "concurrency");
}

/* Returns true if the earlier replicas could serve `rate`, so that it explains no trouble. */
static bool
has_room_for(const struct comparison *c, double rate)
{
	double call_s = MAX(c->now->latency_s, c->before->latency_s);

	return call_s > 0 && !takes_longer(c) &&
	    rate * call_s < FULL * c->before->ready * get_concurrency(c);
}

/* Returns true if longer calls cannot be due to a wait for a replica: no replica has more calls
 * than before, the service's own time covers no more calls than it has workers (Little's law), or
 * many more replicas have not raised the goodput. */
static bool
is_wait_ruled_out(const struct diagnosis *d, const struct comparison *c)
{
	const struct service_level *now = c->now, *before = c->before;
	double replicas = before->ready > 0 ? now->ready / before->ready : 1;
	double workers = now->ready * get_concurrency(c);
	bool is_within_workers = c->result->reading.is_from_service &&
	    now->good < MORE * before->rate && now->good * now->latency_s < SAME * workers;
	/* A mean over a minute shows only that part of a rise which has filled it so far. */
	double filled = (double)(d->tick_s - d->trouble.since_s) /
	    MAX(c->result->reading.range_s, (unsigned)STEP_S);
	double same = MIN(SAME, 1 + (SAME - 1) * filled + c->error);
	bool is_settled = d->tick_s - d->grown_s >= 3 * STEP_S + c->result->reading.range_s;
	bool has_same_goodput = now->good < SAME * before->rate &&
	    now->good > COLLAPSED_GOODPUT * before->rate;

	if (is_within_workers)
		return true;
	return now->rate < same * before->rate * MIN(replicas, 1) ||
	    (replicas >= SLOWER && is_settled && has_same_goodput);
}

static void
find_slower_calls(struct diagnosis *d, const struct comparison *c)
{
	const struct service_level *now = c->now, *before = c->before;
	struct trouble *t = &d->trouble;
	/* Calls that do not wait at a proxy have no time of their own for the work. */
	double usual_s = before->work_s > 0 ? before->work_s : before->latency_s;
	double call_s = now->work_s > 0 ? now->work_s : now->latency_s;
	/* The new replicas for another cause are slow at first, and inherit a backlog. */
	bool has_other_cause = t->has_plain_failures || t->has_more_calls || t->has_fewer_replicas;
	bool is_warming_up = has_other_cause && d->grown_s > t->since_s &&
	    d->tick_s - d->grown_s < WARM_UP_S;

	if (!exceeds(c, call_s, usual_s, SLOWER)) {
		bool has_usual_time = call_s > 0 && call_s < MORE * usual_s;

		t->has_plain_failures |= has_usual_time && has_bad_calls(c) && !t->has_slower_calls;
		return;
	}
	if (is_warming_up)
		return;
	if (now->work_s == 0 && (t->has_more_calls || t->was_capped || !is_wait_ruled_out(d, c)))
		return;
	t->slower_s = call_s;
	t->usual_s = usual_s;
	t->has_slower_calls = true;
}

static void
collect_evidence(struct diagnosis *d, const struct comparison *c)
{
	struct trouble *t = &d->trouble;
	double rate;

	t->has_failed_at_proxy |= c->result->reading.fails_at_proxy;
	t->has_fewer_replicas |= c->now->ready < CUT * c->before->ready && !t->has_slower_calls;
	if (!is_comparable(c))
		return;
	rate = find_higher_rate(t, c);
	if (has_room_for(c, rate))
		rate = 0;
	t->most_rate = MAX(t->most_rate, rate);
	t->has_more_calls |= rate > 0;
	find_slower_calls(d, c);
}

/* Episodes */

static bool
is_capped(const struct tick_result *result)
{
	static const char *const limits[] = { "bounds", "at_most", "no_scale_out", "override",
		"schedule" };

	if (result->guard == NULL)
		return false;
	/* A budget is named only if it has cut the count, which a floor may have raised. */
	if (strcmp(result->guard, "budget") == 0)
		return true;
	if (result->proposed <= result->desired)
		return false;
	for (size_t i = 0; i < ARRAY_LEN(limits); i++)
		if (strcmp(result->guard, limits[i]) == 0)
			return true;
	return result->desired >= result->spec.max;
}

static void
begin_episode(struct diagnosis *d, const struct tick_result *result,
    const struct service_level *usual)
{
	const struct tick_calls *r = &result->reading;

	d->trouble = (struct trouble){ .since_s = MAX(d->tick_s - r->late_s - STEP_S, d->cut_s),
		.before = *usual,
		.was_capped = d->capped_s != 0 &&
		    d->tick_s - d->capped_s > MAX(r->range_s, (unsigned)START_S) };
}

/* Returns true while the episode's readings must not become the usual level. */
static bool
is_open(const struct diagnosis *d)
{
	return d->trouble.before.n_ticks != 0 && d->tick_s - d->trouble.since_s <= EVIDENCE_S;
}

/* Trouble that outlasts EVIDENCE_S keeps its cause, and becomes the level with which new trouble
 * is compared. */
static void
follow_episode(struct diagnosis *d, const struct tick_result *result)
{
	const struct service_level usual = find_usual(d);
	const struct comparison recent = compare(d, result, &usual);
	struct trouble *t = &d->trouble;
	bool is_new = t->since_s == 0 ? has_trouble(&recent) :
					!is_open(d) && is_comparable(&recent) &&
		(has_bad_calls(&recent) || takes_longer(&recent));
	struct comparison c;

	if (is_new)
		begin_episode(d, result, &usual);
	if (t->since_s == 0)
		return;
	c = compare(d, result, &t->before);
	if (is_open(d))
		collect_evidence(d, &c);
	/* One slow replica raises the mean time of all calls. */
	if (result->replacement.has_suspect || has_broken_replica(result))
		t->has_slower_calls = false;
	t->worst_s = MAX(t->worst_s, (double)d->now.latency_s);
	if (d->now.n_ticks != 0)
		t->ends_overloaded = t->was_overloaded && has_bad_calls(&c);
	t->ends_overloaded |= symptom_is_overload(result->symptom);
	t->was_overloaded |= symptom_is_overload(result->symptom);
	if (has_bad_calls(&c) || symptom_is_overload(result->symptom))
		t->bad_s = d->tick_s;
	if (has_bad_calls(&c))
		t->worst_share = MAX(t->worst_share, MAX(d->now.failed_share, d->now.slow_share));
	/* Slower calls that harm nobody are the new normal, unless they press against a limit. */
	if (is_new || has_bad_calls(&c) || has_broken_replica(result) || d->now.n_ticks == 0)
		t->last_s = d->tick_s;
	else if (result->symptom != SYMPTOM_NONE || d->capped_s != 0)
		t->last_s = d->tick_s;
	else if (d->tick_s - t->last_s > CALM_S + MAX(result->reading.range_s, (unsigned)START_S))
		*t = (struct trouble){ 0 };
}

/* What follows a change has nothing to do with trouble that had just ended. */
static void
end_calm_episode(struct diagnosis *d, const struct service_level *previous)
{
	if (d->tick_s - d->trouble.bad_s <= 2 * STEP_S)
		return;
	d->trouble = (struct trouble){ 0 };
	memset(d->slots, 0, sizeof(d->slots));
	d->slots[1] = *previous;
}

/* Changes of the size */

static int64_t
keep_start(int64_t start_s, bool holds, int64_t tick_s)
{
	return !holds ? 0 : start_s != 0 ? start_s : tick_s;
}

static void
follow_size(struct diagnosis *d, const struct tick_result *result, const struct diagnosis_input *in)
{
	uint32_t wanted = MIN(result->proposed, result->desired);
	bool is_changed = d->version != 0 && d->version != result->spec.version;
	bool is_cut = result->desired < result->before && is_capped(result);

	/* An override has set the size before the tick. */
	if (is_changed && wanted < d->wanted && (is_cut || wanted < CUT * d->wanted)) {
		d->cut_s = in->tick_s;
		d->cut_from = MAX(result->before, d->wanted);
	} else if (wanted >= d->cut_from || (is_changed && wanted > d->wanted)) {
		d->cut_s = 0;
	}
	d->version = result->spec.version;
	d->wanted = wanted;
	d->capped_s = keep_start(d->capped_s, is_capped(result), in->tick_s);
	if (in->ready != UINT32_MAX && in->ready > d->most_ready) {
		d->grown_s = in->tick_s;
		d->short_s = 0;
	}
	d->short_s = keep_start(d->short_s, result->spec.enforcing && in->ready < result->desired,
	    in->tick_s);
	if (in->existing > d->existing)
		d->missing_s = 0;
	if (in->existing <= in->ready)
		d->created_s = in->tick_s;
	d->missing_s = keep_start(d->missing_s,
	    result->spec.enforcing && in->existing < result->desired, in->tick_s);
	d->existing = in->existing;
	/* Replicas that crash and start again are no progress. */
	if (in->ready != UINT32_MAX)
		d->most_ready = d->short_s == 0 ? in->ready : MAX(d->most_ready, in->ready);
	if (in->is_rolling && in->tick_s - d->rolling_s > RELEASE_GAP_S)
		d->release_s = in->tick_s;
	if (in->is_rolling)
		d->rolling_s = in->tick_s;
}

/* The cause */

static bool
follows_cut(const struct diagnosis *d)
{
	const struct trouble *t = &d->trouble;

	if (d->cut_s == 0 || t->has_more_calls)
		return false;
	if (t->since_s == 0)
		return d->capped_s != 0 && d->capped_s <= d->cut_s + START_S;
	return t->since_s - d->cut_s < DIAGNOSIS_CHANGE_S &&
	    (t->has_fewer_replicas || d->capped_s != 0) && !t->has_slower_calls;
}

/* Returns the time in which new replicas of the target are usually ready. */
static int64_t
usual_start_s(const struct tick_result *result)
{
	return MAX(START_S + wire_i64_or(wire_get(result->input, "forecast"), "horizon_s", 0),
	    (int64_t)SLOW_START_S);
}

static enum cause
find_cause(const struct diagnosis *d, const struct tick_result *result)
{
	const struct trouble *t = &d->trouble;
	bool is_fast_again = d->now.latency_s > 0 && d->now.latency_s < MORE * t->usual_s;
	int64_t unready_s = d->short_s == 0 ? 0 : d->tick_s - MAX(d->short_s, d->created_s);

	if (has_broken_replica(result))
		return CAUSE_REPLICA;
	if (value_defined(wire_get(wire_get(result->input, "capacity"), "waits_for")))
		return CAUSE_CALLEE;
	if (follows_cut(d))
		return CAUSE_CHANGE;
	if (t->has_slower_calls && !t->has_more_calls && !is_fast_again)
		return CAUSE_SLOWER_CALLS;
	if (diagnosis_needs_replicas(d) && d->missing_s != 0 &&
	    d->tick_s - d->missing_s >= PLATFORM_S)
		return CAUSE_PLATFORM;
	if (diagnosis_needs_replicas(d) && unready_s > usual_start_s(result))
		return CAUSE_NOT_STARTING;
	/* Failures also ask for replicas, which need not help. */
	if (d->capped_s != 0 && (t->since_s == 0 || t->has_more_calls || t->was_capped))
		return CAUSE_LIMIT;
	return t->has_more_calls && !t->has_slower_calls ? CAUSE_MORE_CALLS : CAUSE_NONE;
}

/* A cause that has ended stays named until the metrics have had time to show that, and then for as
 * long as they do show a recovery. */
static void
update_cause(struct diagnosis *d, const struct tick_result *result)
{
	const struct tick_calls *r = &result->reading;
	bool is_troubled = d->trouble.since_s != 0;
	enum cause cause = is_troubled || d->capped_s != 0 ? find_cause(d, result) : CAUSE_NONE;
	bool may_go_on = d->cause == CAUSE_REPLICA && result->replacement.has_failing;
	bool can_end = d->cause != CAUSE_NONE && d->cause != CAUSE_MORE_CALLS && !may_go_on;
	double share = MAX(d->now.failed_share, d->now.slow_share);
	int64_t lag_s = CALM_S + r->range_s + r->late_s, ended_s = d->tick_s - d->cause_s;
	bool is_recovering = share <= d->trouble.worst_share / 2 && ended_s <= lag_s + WARM_UP_S;
	/* The replicas that a change has removed must start again first. */
	bool awaits_replicas = d->short_s != 0 || d->tick_s - d->grown_s <= lag_s;
	bool is_lagging = ended_s <= lag_s || (awaits_replicas && d->cause == CAUSE_CHANGE);
	bool is_unexplained = cause == CAUSE_NONE && is_troubled;

	d->has_ended = is_unexplained && can_end && (is_lagging || is_recovering);
	if (d->has_ended)
		return;
	d->cause = cause;
	d->cause_s = d->tick_s;
}

static bool
is_falling(double now, double previous, double worst)
{
	return now < worst / 2 && now < 0.9 * previous;
}

static bool
is_fading(const struct diagnosis *d, const struct service_level *previous)
{
	const struct service_level *now = &d->now;
	double share = MAX(now->failed_share, now->slow_share);

	if (now->n_ticks == 0)
		return false;
	/* Calls also get shorter when more of them fail at once. */
	if (d->trouble.worst_share == 0)
		return is_falling(now->latency_s, previous->latency_s, d->trouble.worst_s);
	return is_falling(share, MAX(previous->failed_share, previous->slow_share),
	    d->trouble.worst_share);
}

static bool
is_being_cured(const struct diagnosis *d, const struct tick_result *result)
{
	/* The metrics show the new replicas only after their range. */
	bool is_growing = d->short_s != 0 ||
	    d->tick_s - d->grown_s <= START_S + result->reading.range_s + result->reading.late_s;

	if (d->trouble.since_s == 0 || d->tick_s - d->trouble.since_s > CURE_S)
		return false;
	if (d->tick_s > d->trouble.last_s || d->is_fading || result->replacement.is_replacing)
		return true;
	return d->has_ended || (d->cause == CAUSE_MORE_CALLS && is_growing);
}

void
diagnosis_update(struct diagnosis *d, const struct tick_result *result,
    const struct diagnosis_input *in)
{
	const struct service_level previous = d->now;

	if (in->tick_s < d->tick_s - DIAGNOSIS_SLOT_S) /* The clock was set back. */
		*d = (struct diagnosis){ 0 };
	d->tick_s = MAX(d->tick_s, in->tick_s);
	d->now = read_level(result, in->ready != UINT32_MAX ? in->ready : result->before);
	advance_slots(d, d->tick_s);
	follow_size(d, result, in);
	if (d->cut_s == in->tick_s && d->trouble.since_s != 0)
		end_calm_episode(d, &previous);
	follow_episode(d, result);
	if (!is_open(d))
		level_add(&d->slots[0], &d->now);
	update_cause(d, result);
	d->is_fading = is_fading(d, &previous);
	d->is_being_cured = is_being_cured(d, result);
}

bool
diagnosis_needs_replicas(const struct diagnosis *d)
{
	const struct trouble *t = &d->trouble;

	return t->has_more_calls || t->has_fewer_replicas || t->was_overloaded;
}

bool
diagnosis_is_active(const struct diagnosis *d)
{
	return is_open(d) && d->tick_s - d->trouble.last_s <= CALM_S;
}

bool
diagnosis_is_blinded(const struct diagnosis *d)
{
	return d->trouble.ends_overloaded && d->now.n_ticks == 0 && is_open(d);
}

bool
diagnosis_follows_release(const struct diagnosis *d)
{
	int64_t since_s = d->trouble.since_s;

	return d->release_s != 0 && since_s != 0 && d->release_s <= since_s + 2 * STEP_S &&
	    since_s - d->rolling_s < DIAGNOSIS_CHANGE_S;
}
