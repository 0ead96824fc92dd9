/* Adaptive load shedding (client-side throttling): admits as many calls per
 * second as the dependency was observed to serve, and rejects none if that does
 * not help.
 *
 * - Trial: half of the current goodput is admitted. A sequential probability
 *   ratio test (Wald 1945) decides between the earlier failure ratio and a
 *   quarter of it. Three successes suffice after a total outage, and sixty if
 *   one call in seven failed.
 * - Ineffective: the failure ratio did not drop, so all calls are admitted. If
 *   at least half fail, the circuit stays half-open, and rejects nothing until
 *   almost every call fails.
 * - Limit: the rate starts just below the peak goodput, grows in small steps,
 *   and backs off when calls fail or queue up. Agents receive it as a share of
 *   their calls. Demand varies and rejected clients retry, so the share is
 *   adjusted to keep the admitted rate at the limit. Goodput indicates capacity
 *   only if demand exceeded it; otherwise the limit doubles while calls
 *   succeed. A growing number of calls in flight shows a queue before calls
 *   time out; the limit then drops to drain it, and rests just below capacity.
 * - Late calls without errors may still succeed, so they open the circuit only
 *   if no answer follows. It closes again if their answers arrive after all.
 *
 * Rejected designs: multiplying the limit by the current admitted rate (false
 * alarms drive it to zero); steps above 5% near capacity (overload shows after
 * 7 s, when a second of work is already queued); counting only completed calls
 * (hanging calls never complete). Each constant can vary by 20% with little
 * effect.
 *
 * Invariants (tests/unit/decision/breaker/test_load_shedding.c):
 * 1. A trial ends within 20 s, or within a minute while a backlog drains.
 * 2. The share is never too small to observe the dependency.
 * 3. While all calls succeed, the limit grows until all of them fit. */
#include <math.h>

#include "decision/internal.h"

enum {
	/* A tick is evaluated a few seconds late, and takes one more to reach
	 * the agents. */
	PROPAGATION_S = 4,
	MIN_CALLS = 20, /* Calls needed for a significant sample. */
	MIN_RATE = MIN_CALLS / 4, /* Calls per second too few to indicate capacity. */
	TRIAL_MIN_S = 8,
	TRIAL_MAX_S = 20,
	DRAIN_MAX_S = 60, /* Longest wait for a backlog to drain. */
	TRIAL_BACKOFF_S = 600, /* Delay before the next trial; doubles each time. */
	TRIAL_BACKOFF_DOUBLINGS = 6,
	ANSWER_WAIT_S = 6, /* Time for which late calls may be slow rather than hung. */
	SLOW_MEMORY_S = 30, /* The same, after slow calls were answered. */
	HOLD_S = 20, /* Time at a measured capacity before more is tried. */
	PEAK_UNKNOWN = 1000000000, /* Calls per second; stands for "unknown". */
};

/* Call statistics */

static int64_t
tick_s(const struct breaker_ctx *m)
{
	return m->input->tick_ns / NS_PER_S;
}

/* Returns the time from which all agents apply the newest limit. */
static int64_t
limit_effective_s(const struct breaker_ctx *m)
{
	return m->breaker->limit_changed_ns / NS_PER_S + PROPAGATION_S;
}

/* Returns how many of the known seconds lie after `from_s`. A stored time can be
 * anywhere after a clock jump, so no loop may use one directly. */
static int
seconds_since(const struct breaker_ctx *m, int64_t from_s)
{
	return (int)MIN(MAX(tick_s(m) - from_s, 0), (int64_t)WINDOW_EXACT_S);
}

static const struct breaker_flows *
flows(struct breaker_ctx *m)
{
	if (m->flows == NULL)
		m->flows = m->input->flows(m->input->ctx);
	return m->flows;
}

/* Sums the known seconds in [from_s, to_s). */
static struct metric_flow
sum(const struct breaker_ctx *m, const struct metric_flow *seconds, int64_t from_s,
    int64_t to_s)
{
	int64_t begin_s = tick_s(m) - WINDOW_EXACT_S;
	struct metric_flow ret = { 0 };

	for (int64_t s = MAX(from_s, begin_s); s < MIN(to_s, tick_s(m)); s++) {
		const struct metric_flow *flow = &seconds[s - begin_s];

		ret.admitted += flow->admitted;
		ret.rejected += flow->rejected;
		ret.good += flow->good;
		ret.failed += flow->failed;
		ret.late += flow->late;
		ret.succeeded += flow->succeeded;
		ret.ended += flow->ended;
	}
	return ret;
}

/* Sums the last `seconds` over all generations. */
static struct metric_flow
sum_last(struct breaker_ctx *m, int seconds)
{
	return sum(m, flows(m)->all, tick_s(m) - seconds, tick_s(m));
}

static double
count(struct metric_flow f)
{
	return (double)(f.good + f.failed + f.late);
}

/* Returns the ratio of failed or slow calls. */
static double
failure_ratio(struct metric_flow f)
{
	return count(f) > 0 ? (double)(f.failed + f.late) / count(f) : 0;
}

/* Compares the success rate of `f` with a threshold in percent. */
static const char *
describe_successes(const struct breaker_ctx *m, struct metric_flow f, double threshold)
{
	double percent = MIN(100 * (double)f.succeeded / MAX(count(f), 1), 100);

	return arena_printf(m->arena, "success rate %.3g%% %s %.3g%% (%.0f calls)", percent,
	    percent > threshold ? ">" : "<=", threshold, count(f));
}

/* Returns true if at most half of the calls got a response, by a margin of
 * `sigmas` standard deviations. Slow calls count as responses, which opening
 * the circuit would lose. */
static bool
majority_fails(struct metric_flow f, double sigmas)
{
	return count(f) >= MIN_CALLS &&
	    (double)f.succeeded <= count(f) / 2 - sigmas * sqrt(count(f)) / 2;
}

/* Returns true if fewer than 5% of the calls got a response. */
static bool
almost_all_fail(struct metric_flow f)
{
	return count(f) >= MIN_CALLS && (double)f.succeeded < count(f) / 20;
}

/* Returns true if the failure ratio exceeds the level at which shedding was
 * ineffective, by at least `sigmas` standard errors. */
static bool
more_fail(const struct breaker_ctx *m, struct metric_flow f, double sigmas)
{
	double share = failure_ratio(f), base = m->breaker->failure_floor;

	return count(f) >= MIN_CALLS && share >= base + 0.1 &&
	    share - sigmas * sqrt(share * (1 - share) / count(f)) > base;
}

/* Returns true if the failures justify a trial before the next one is due. The
 * margin is wide because the last trial saw few calls, and every tick asks. */
static bool
is_worse(const struct breaker_ctx *m, struct metric_flow now, struct metric_flow window)
{
	return more_fail(m, now, 2) && more_fail(m, window, 7);
}

/* Sums the most recent seconds, from `min_s` up to `max_s` of them, until they
 * contain `calls` calls. */
static struct metric_flow
sum_recent(const struct breaker_ctx *m, const struct metric_flow *seconds,
    int min_s, int max_s, double calls, int64_t *ret_from_s)
{
	int64_t from_s = tick_s(m) - min_s;
	struct metric_flow f = sum(m, seconds, from_s, tick_s(m));

	while (count(f) < calls && from_s > tick_s(m) - max_s)
		f = sum(m, seconds, --from_s, tick_s(m));
	if (ret_from_s != NULL)
		*ret_from_s = from_s;
	return f;
}

/* Returns the demand in calls per second, ignoring idle seconds before it began. */
static double
demand(struct breaker_ctx *m)
{
	int64_t now = tick_s(m), from = now - 5;
	struct metric_flow f = sum(m, flows(m)->all, from, now), first;

	while (from < now - 1) {
		first = sum(m, flows(m)->all, from, from + 1);
		if (first.admitted + first.rejected != 0)
			break;
		from++;
	}
	return MAX((double)(f.admitted + f.rejected) / (double)(now - from), 0.1);
}

/* Returns the responses per second in the best `span_s` of the last `seconds`. */
static double
peak_goodput(struct breaker_ctx *m, int seconds, int span_s)
{
	int64_t now = tick_s(m);
	uint64_t peak = 0;

	for (int64_t s = now - seconds + span_s; s <= now; s++)
		peak = MAX(peak, sum(m, flows(m)->all, s - span_s, s).succeeded);
	return (double)peak / span_s;
}

/* Returns true if calls are late, and few end without success. */
static bool
is_only_late(struct metric_flow f)
{
	return (double)f.ended - (double)f.succeeded < (double)f.late / 10;
}

/* Returns true if the late calls may still succeed. Until its first answer, a
 * dependency that became slow looks like one that hangs. */
static bool
expects_answers(struct breaker_ctx *m)
{
	struct metric_flow recent = sum_last(m, ANSWER_WAIT_S);
	struct metric_flow all = sum_last(m, SLOW_MEMORY_S);

	return is_only_late(recent) && (all.late - recent.late <= recent.late / 10 ||
	    all.succeeded > all.good + all.late / 20);
}

/* Returns true if almost no call of `f` got a response, or will get one. */
static bool
is_down(struct breaker_ctx *m, struct metric_flow f)
{
	return almost_all_fail(f) && !expects_answers(m);
}

bool
throttle_close_if_only_slow(struct breaker_ctx *m)
{
	int64_t now = tick_s(m);
	struct metric_flow f;
	uint64_t late = 0;
	bool overdue;

	if (m->input->settings->ramp_s >= 0 || m->input->per_instance ||
	    m->breaker->failures_before <= 0 || !m->input->evidence.warm)
		return false;
	f = sum_last(m, 2);
	/* A probe can outlast its round without ever counting as late. */
	overdue = f.succeeded != 0 && m->breaker->n_decreases != 0 &&
	    (m->breaker->state == ROW_OPEN ||
		sum(m, flows(m)->current, now - 2, now).succeeded == 0) &&
	    m->input->probes_ok == 0 && sum_last(m, SLOW_MEMORY_S).failed == 0;
	if ((f.succeeded <= f.good && !overdue) || f.succeeded < f.ended - f.ended / 10)
		return false;
	/* An overloaded dependency answers at a lower rate than it was called. */
	for (int64_t s = now - SLOW_MEMORY_S; s <= now; s++)
		late = MAX(late, sum(m, flows(m)->all, s - 4, s).late);
	if (3 * f.succeeded < late)
		return false;
	breaker_close(m, arena_printf(m->arena, "calls are slow, but succeed: "
	    "answers %llu >= a third of %llu late calls",
	    (unsigned long long)f.succeeded, (unsigned long long)late));
	return true;
}

/* Returns the log-likelihood ratio of the sequential test. Positive values
 * favor the earlier failure ratio, and negative values a quarter of it. */
static double
log_likelihood_ratio(const struct breaker_ctx *m, struct metric_flow f)
{
	double p = MIN(MAX(m->breaker->failures_before, 0.01), 0.95), q = p / 4;

	return (double)(f.failed + f.late) * log(p / q) +
	    (double)f.good * log((1 - p) / (1 - q));
}

/* Admission updates for the agents */

static double
rounded(double d)
{
	return floor(d * 1000 + 0.5) / 1000;
}

/* Sets the admitted percentage. */
static void
set_share(struct breaker_ctx *m, double share, const char *reason)
{
	struct breaker *b = m->breaker;

	b->share = rounded(MIN(MAX(share, 0.001), 100));
	m->ret->share = b->share;
	m->ret->changed = true;
	m->ret->reason = reason;
	TRACE(m, "half_open (%.3g%%, generation %llu)", b->share,
	    (unsigned long long)b->generation);
}

/* Starts a generation that admits `share` percent, which is `limit` calls per
 * second. */
static void
start_generation(struct breaker_ctx *m, enum breaker_stage stage, double limit,
    double share, const char *reason)
{
	struct breaker *b = m->breaker;

	if (b->state != ROW_HALF_OPEN)
		b->since_ns = m->input->tick_ns;
	if (b->state != ROW_HALF_OPEN || b->stage != stage)
		b->n_increases = b->n_decreases = 0;
	b->state = ROW_HALF_OPEN;
	b->stage = stage;
	b->step = 0;
	b->generation++;
	b->limit = rounded(limit);
	b->limit_changed_ns = b->share_changed_ns = m->input->tick_ns;
	b->open_until_ns = 0;
	b->carried = 0;
	b->demand_ns = 0;
	set_share(m, share, reason);
}

/* Returns the minimum rate at which a recovery can still be observed. */
static double
min_probe_rate(double demand)
{
	return MIN(MAX(0.003 * demand, 1), 0.2 * demand);
}

/* Choosing a response in the closed state */

bool
throttle_is_sudden_outage(struct breaker_ctx *m)
{
	const struct breaker_settings *s = m->input->settings;
	int64_t now = tick_s(m);
	struct metric_flow f = sum(m, flows(m)->all, now - BREAKER_SUDDEN_S,
	    now);

	/* Require twice the call rate that `min_volume` implies. */
	return failure_ratio(f) >= MAX(0.5, m->breaker->failure_floor + 0.1) &&
	    count(f) >= MAX(MIN_CALLS,
			    2.0 * BREAKER_SUDDEN_S * (double)s->min_volume /
				(double)s->window_s);
}

/* Returns true if failed calls caused the verdict: the policy would not open
 * the circuit without them. */
static bool
caused_by_failures(struct breaker_ctx *m)
{
	const struct breaker_input *in = m->input;
	struct window_share none = { .requests = in->evidence.samples };

	return in->bad != 0 && !in->agrees(in->ctx, &none);
}

/* Returns true if calls are still as late as in `window`, and their answers show
 * a goodput. They do not at first, nor in the gap that rejected calls leave. */
static bool
is_steadily_slow(struct breaker_ctx *m, struct metric_flow window)
{
	struct metric_flow last = sum_last(m, BREAKER_SUDDEN_S);

	if (seconds_since(m, m->breaker->since_ns / NS_PER_S) < SLOW_MEMORY_S &&
	    sum_last(m, SLOW_MEMORY_S).rejected != 0)
		return false;
	return last.succeeded > MAX(last.good, sum_last(m, BREAKER_SUDDEN_S - 1).succeeded) &&
	    failure_ratio(sum_last(m, 1)) >= failure_ratio(window) / 2;
}

enum throttle_action
throttle_choose(struct breaker_ctx *m, bool sudden)
{
	const struct breaker *b = m->breaker;
	int64_t at = tick_s(m);
	struct metric_flow now, last, all;
	bool slow, few, down, outage;

	if (!caused_by_failures(m))
		return THROTTLE_OPEN;
	now = sum_recent(m, flows(m)->all, sudden ? BREAKER_SUDDEN_S - 1 : 5, 30,
	    100, NULL);
	last = sum(m, flows(m)->all, at - BREAKER_SUDDEN_S, at);
	all = sum(m, flows(m)->all, at - MIN(m->input->settings->window_s,
	    (int64_t)WINDOW_EXACT_S), at);
	slow = expects_answers(m);
	/* A few calls often fail far more than the average by chance. */
	few = count(last) < 3 * MIN_CALLS;
	down = now.succeeded == 0 || almost_all_fail(now) || (!few && almost_all_fail(last));
	if (b->failure_floor > 0 && (slow || !down) && !is_worse(m, now, all))
		return THROTTLE_INEFFECTIVE;
	outage = majority_fails(last, few ? 2 : 0);
	m->failure_ratio = rounded(outage ?
		MAX(failure_ratio(now), failure_ratio(last)) :
		failure_ratio(now));
	if (slow)
		return is_steadily_slow(m, all) ? THROTTLE_TRIAL : THROTTLE_WAIT;
	/* The calls of a killed client never end either, but no more follow. */
	if (is_only_late(all) && last.late <= last.good && last.failed == 0)
		return THROTTLE_WAIT;
	if (majority_fails(now, 0) || outage ||
	    almost_all_fail(sum_last(m, 1)) || count(now) < MIN_CALLS)
		return THROTTLE_OPEN;
	return failure_ratio(now) < failure_ratio(all) / 2 ? THROTTLE_WAIT :
							     THROTTLE_TRIAL;
}

/* Starts a trial at half of the current goodput. A lower rate would give the
 * same result more slowly. While calls are only slow, every rejection loses an
 * answer, so the trial sheds just enough to drain a queue. */
static void
begin_trial(struct breaker_ctx *m, double goodput, const char *reason)
{
	double demand_rate = demand(m);
	double limit = MAX(goodput * (expects_answers(m) ? 0.8 : 0.5),
	    min_probe_rate(demand_rate));

	start_generation(m, BREAKER_TRIAL, limit, 100 * limit / demand_rate,
	    arena_printf(m->arena, "%s; %.3g%% of calls fail: shedding load to "
	    "test whether that helps", reason, 100 * m->breaker->failures_before));
}

/* Starts a trial from the most recent goodput. */
static void
begin_trial_now(struct breaker_ctx *m, const char *reason)
{
	int64_t from_s;
	struct metric_flow f = sum_recent(m, flows(m)->all, 1, 10, MIN_CALLS,
	    &from_s);

	begin_trial(m, (double)f.succeeded / (double)(tick_s(m) - from_s), reason);
}

void
throttle_record_goodput(struct breaker_ctx *m)
{
	struct breaker *b = m->breaker;
	double calls = (double)m->input->rate / 1000;
	double goodput = peak_goodput(m, WINDOW_EXACT_S, 4);

	b->rate_before = m->input->rate;
	b->failures_before = m->failure_ratio;
	/* A surge fills the queue at once, so the dependency shows its capacity
	 * only for a second or two. The best single second may be a burst. */
	if (demand(m) >= 2 * goodput)
		goodput = MAX(goodput, MIN(peak_goodput(m, 10, 1),
		    MAX(1.5 * peak_goodput(m, 10, 2), peak_goodput(m, 1, 1))));
	/* Goodput during a continuous failure does not indicate capacity. */
	if (goodput < calls / 4)
		goodput = calls;
	/* Neither does goodput at very low traffic, or goodput that matched the
	 * demand. */
	b->next_limit = rounded(MAX(0.95 * goodput, MIN_RATE));
	b->peak_goodput = goodput < MIN_RATE || demand(m) < 1.2 * goodput ?
	    PEAK_UNKNOWN :
	    rounded(goodput);
}

void
throttle_start_trial(struct breaker_ctx *m, const char *reason)
{
	begin_trial_now(m, reason);
}

/* Rate limit */

/* Returns the duration of a call without a queue. It is the lowest mean of recent
 * generations by Little's law, and rises slowly in case the dependency changed. */
static double
base_latency_s(struct breaker_ctx *m)
{
	double in_flight = 0, call_seconds = 0, ended = 0, known = m->breaker->latency_s;

	for (size_t s = 0; s < WINDOW_EXACT_S; s++) {
		const struct metric_flow *f = &flows(m)->current[s];

		in_flight = MAX(in_flight + (double)f->admitted - (double)f->ended, 0);
		call_seconds += in_flight;
		ended += (double)f->ended;
	}
	if (ended == 0)
		return known > 0 ? known : in_flight > 0 ? SLOW_MEMORY_S : 0;
	return MIN(MAX(call_seconds / ended, 0.001),
	    MIN(known > 0 ? 1.1 * known + 0.01 : SLOW_MEMORY_S, SLOW_MEMORY_S));
}

/* Returns the rate that the current share admits. It differs from the limit if
 * rejected callers retry. A small sample is weighted toward the limit, and large
 * differences are left to adjust_share(). */
static double
admitted_rate(struct breaker_ctx *m)
{
	const struct breaker *b = m->breaker;
	int seconds = seconds_since(m, b->share_changed_ns / NS_PER_S + PROPAGATION_S);
	double prior = 5 * MIN_CALLS, ratio = ((double)sum_last(m, seconds).admitted + prior) /
	    (b->limit * seconds + prior);

	return b->limit * MIN(MAX(ratio, 0.9), 1.1);
}

static void
set_limit(struct breaker_ctx *m, double limit, const char *reason)
{
	struct breaker *b = m->breaker;
	double demand_rate = demand(m), share;

	limit = MAX(limit, min_probe_rate(demand_rate));
	if (b->state == ROW_HALF_OPEN && b->stage == BREAKER_LIMIT)
		share = b->share * limit / admitted_rate(m);
	else
		share = 100 * limit / demand_rate;
	b->latency_s = b->stage == BREAKER_LIMIT ? rounded(base_latency_s(m)) : 0;
	if (b->stage != BREAKER_LIMIT)
		b->backlog_since_ns = m->input->tick_ns + PROPAGATION_S * NS_PER_S;
	start_generation(m, BREAKER_LIMIT, limit, share,
	    arena_printf(m->arena, "%s: admitting %.3g calls/s", reason, limit));
}

void
throttle_limit(struct breaker_ctx *m, const char *reason)
{
	struct breaker *b = m->breaker;
	int64_t reduced_ns = b->stage == BREAKER_TRIAL ? b->limit_changed_ns : b->down_ns;

	/* No goodput was recorded, so use the traffic before the circuit opened. */
	if (b->next_limit <= 0)
		b->next_limit = rounded((double)b->rate_before / 1000);
	/* The full load went on for some seconds after the decision to reduce it. */
	b->next_limit = rounded(MAX(b->next_limit, 0.95 * peak_goodput(m,
	    seconds_since(m, reduced_ns / NS_PER_S), 2)));
	b->peak_goodput = MAX(b->peak_goodput, b->next_limit);
	b->grow_ns = m->input->tick_ns;
	set_limit(m, b->next_limit, reason);
}

/* Adjusts the share if the admitted rate deviates significantly from the limit.
 * Returns true if it did. */
static bool
adjust_share(struct breaker_ctx *m)
{
	struct breaker *b = m->breaker;
	int64_t now = tick_s(m);
	int64_t from = MAX(b->share_changed_ns / NS_PER_S + PROPAGATION_S,
	    now - 20);
	double admitted, expected = b->limit * (double)(now - from);

	if (now - from < 4)
		return false;
	admitted = (double)sum(m, flows(m)->current, from, now).admitted;
	if (fabs(admitted - expected) < 3 * sqrt(expected) + 0.02 * expected)
		return false;
	b->share_changed_ns = m->input->tick_ns;
	set_share(m, b->share * expected / MAX(admitted, 1),
	    arena_printf(m->arena,
		"share adjusted to demand: %.3g calls/s admitted, limit %.3g",
		admitted / (double)(now - from), b->limit));
	return true;
}

/* Lowers the limit, which exceeds the dependency's capacity, far enough for the
 * queue to drain. The dependency is saturated, so its goodput is its capacity. */
static void
decrease_limit(struct breaker_ctx *m, bool fails, bool queued)
{
	struct breaker *b = m->breaker;
	double goodput = MAX(peak_goodput(m, 8, 4), b->limit / 2);

	/* A brief stall also builds a queue, and must not erase a known capacity. */
	b->peak_goodput = rounded(fails ? goodput : MAX(goodput,
	    peak_goodput(m, seconds_since(m, b->since_ns / NS_PER_S), 6)));
	b->n_increases = 0;
	b->n_decreases += fails;
	b->grow_ns = m->input->tick_ns + (queued ? 0 : HOLD_S) * NS_PER_S;
	b->backlog_since_ns = m->input->tick_ns + (PROPAGATION_S + 2) * NS_PER_S;
	set_limit(m, (queued || b->n_decreases > 1 ? 0.88 : 0.97) * goodput,
	    fails ? "calls fail" : "calls are queuing up");
}

static void
increase_limit(struct breaker_ctx *m)
{
	struct breaker *b = m->breaker;
	double step = 0.04 * (double)(1 << MIN(MAX((int)b->n_increases - 2, 0), 4));
	double next = b->limit + MAX(b->limit, MIN_CALLS) * MIN(step, 0.5);

	if (b->limit >= 0.9 * b->peak_goodput) {
		b->n_increases = MIN(b->n_increases + 1, 100);
	} else {
		next = MIN(2 * b->limit + MIN_RATE, 0.97 * b->peak_goodput);
		if (next >= 0.9 * b->peak_goodput)
			b->grow_ns = m->input->tick_ns + HOLD_S * NS_PER_S;
	}
	set_limit(m, next, "calls succeed");
}

/* Opens the circuit, because even the reduced load fails. */
static void
reopen(struct breaker_ctx *m, struct metric_flow f, const char *reason)
{
	m->breaker->failures_before = count(f) > 0 ? rounded(failure_ratio(f)) : 1;
	breaker_open(m, reason);
}

/* Opens the circuit because the limit is far too high. The next limit is the
 * goodput that was sustained, and at least half of the current limit. */
static void
reopen_overloaded(struct breaker_ctx *m, struct metric_flow f)
{
	struct breaker *b = m->breaker;
	double done = peak_goodput(m, seconds_since(m, b->since_ns / NS_PER_S), 4);

	b->next_limit = rounded(MAX(MIN(0.85 * done, 0.95 * b->limit),
	    b->limit / 2));
	if (b->peak_goodput >= PEAK_UNKNOWN)
		b->peak_goodput = b->limit;
	else
		b->peak_goodput = rounded(MAX(done, b->limit / 2));
	reopen(m, f, describe_successes(m, f, 50));
}

/* Returns true if most calls are admitted regardless of the share: callers
 * ignore the circuit, or there is no more demand. */
static bool
is_limit_unused(const struct breaker_ctx *m, struct metric_flow f)
{
	double calls = (double)(f.admitted + f.rejected);

	return f.admitted != 0 &&
	    (double)f.rejected / calls <= (1 - m->breaker->share / 100) / 2;
}

/* Returns the growth of the calls in flight since `from_s`, as a multiple of what
 * chance explains. A higher rate puts more calls in flight without any queue. */
static double
queue_growth(struct breaker_ctx *m, int64_t from_s, double latency_s)
{
	int span_s = (int)latency_s + 1;
	struct metric_flow f = sum(m, flows(m)->all, from_s, tick_s(m));
	double limit = m->breaker->limit;
	double added_rate = ((double)sum_last(m, span_s).admitted -
	    (double)sum(m, flows(m)->all, from_s - span_s, from_s).admitted) / span_s;

	return ((double)f.admitted - (double)f.ended - MAX(added_rate, 0) * latency_s) /
	    MAX(MAX(0.2 * limit, 5), sqrt(limit * MAX(2.5, 16 * latency_s)));
}

static const char *
describe_fit(const struct breaker_ctx *m, struct metric_flow f)
{
	if (m->breaker->share >= 100)
		return arena_printf(m->arena, "all calls fit: admitted share 100%% >= 100%% "
		    "(limit %.0f calls/s)", m->breaker->limit);
	return arena_printf(m->arena, "all calls fit: rejected share %.3g%% <= %.3g%%",
	    100 * (double)f.rejected / (double)(f.admitted + f.rejected),
	    (100 - m->breaker->share) / 2);
}

static void
limit_tick(struct breaker_ctx *m)
{
	struct breaker *b = m->breaker;
	int64_t now = tick_s(m), from_s = MAX(now - 15, b->backlog_since_ns / NS_PER_S);
	int age_s = MIN(seconds_since(m, limit_effective_s(m)), 30);
	double latency_s = base_latency_s(m), growth = queue_growth(m, from_s, latency_s);
	struct metric_flow f = sum_recent(m, flows(m)->current, MIN(age_s, 2),
	    age_s, MIN_CALLS, NULL), backlog;
	struct metric_flow all = sum_last(m,
	    seconds_since(m, b->since_ns / NS_PER_S + PROPAGATION_S));
	bool fails = more_fail(m, f, 2);
	/* Calls have failed alike at every rate, so load may not be the cause. */
	bool steady = failure_ratio(all) >= MAX(0.6 * failure_ratio(f), 0.15) &&
	    (double)f.succeeded >= count(f) / 5;

	if (fails && !steady && majority_fails(f, 0) && !expects_answers(m)) {
		reopen_overloaded(m, f);
		return;
	}
	if (fails && f.ended != 0 && (steady || b->n_decreases > 1)) {
		b->failures_before = rounded(failure_ratio(f));
		b->next_limit = rounded(MAX(0.95 * peak_goodput(m, 8, 2), b->limit / 2));
		begin_trial_now(m, "calls still fail");
		return;
	}
	backlog = sum(m, flows(m)->all, from_s, now);
	if (growth > 1) {
		decrease_limit(m, fails, true);
		return;
	}
	if (now - limit_effective_s(m) <
	    MIN((int)latency_s, ANSWER_WAIT_S) + (b->n_increases != 0 ? 3 : 4))
		return;
	if (!fails && failure_ratio(f) < b->failure_floor + 0.1)
		b->n_decreases = 0;
	if (fails)
		decrease_limit(m, true, f.late > f.failed);
	else if (b->share >= 100 || is_limit_unused(m, backlog))
		breaker_close(m, describe_fit(m, backlog));
	else if (!adjust_share(m) && m->input->tick_ns >= b->grow_ns &&
	    (b->limit < 0.9 * b->peak_goodput || growth < 0.5))
		increase_limit(m);
}

/* Trial */

static bool
fewer_fail(struct breaker_ctx *m)
{
	for (int n = seconds_since(m, limit_effective_s(m)); n > 0; n--)
		if (log_likelihood_ratio(m,
			sum(m, flows(m)->current, tick_s(m) - n, tick_s(m))) < -8)
			return true;
	return false;
}

/* Admits all calls, because shedding is ineffective. The circuit stays
 * half-open if most calls fail. */
static void
mark_ineffective(struct breaker_ctx *m, struct metric_flow f)
{
	struct breaker *b = m->breaker;
	int64_t duration_s = TRIAL_BACKOFF_S;
	struct metric_flow all = b->stage != BREAKER_TRIAL ? f :
	    sum_last(m, seconds_since(m, b->limit_changed_ns / NS_PER_S));
	const char *reason;

	/* After a long healthy period this is a new incident. */
	if (m->input->tick_ns - b->next_trial_ns > TRIAL_BACKOFF_S * NS_PER_S)
		b->trials = 0;
	duration_s <<= MIN(b->trials, (unsigned)TRIAL_BACKOFF_DOUBLINGS);
	b->trials++;
	/* The ratio before the trial may include calls from before the fault. */
	b->failure_floor = rounded(MAX(b->failures_before, failure_ratio(all)));
	b->next_trial_ns = m->input->tick_ns + duration_s * NS_PER_S;
	reason = arena_printf(m->arena, "rejecting calls does not help: %.3g%% "
	    "fail with %s, %.3g%% with all; next trial in %lld min",
	    100 * failure_ratio(f), b->share <= 0 ? "a few probes" :
	    arena_printf(m->arena, "%.3g%% of the calls", b->share),
	    100 * b->failures_before, (long long)(duration_s / 60));
	if (count(f) < MIN_CALLS ? b->failures_before >= 0.5 : majority_fails(f, 0))
		start_generation(m, BREAKER_INEFFECTIVE, demand(m), 100, reason);
	else
		breaker_close(m, reason);
	m->ret->limited_by = "no_help";
	m->ret->shedding_ineffective = true;
}

static void
end_trial(struct breaker_ctx *m, struct metric_flow f)
{
	struct breaker *b = m->breaker;

	if (log_likelihood_ratio(m, f) < -4)
		throttle_limit(m, "fewer calls fail");
	else if (count(f) < MIN_CALLS && log_likelihood_ratio(m, f) <= 0)
		breaker_close(m, arena_printf(m->arena, "too few calls for a conclusion: %.0f < %d",
		    count(f), MIN_CALLS));
	/* An improvement is more likely than not. Recording the trial as
	 * ineffective would wrongly suppress the next one. */
	else if (log_likelihood_ratio(m, f) < 0 && !majority_fails(f, 0))
		breaker_close(m,
		    arena_printf(m->arena,
			"the failure rate fell "
			"to %.3g%% from %.3g%%",
			100 * failure_ratio(f), 100 * b->failures_before));
	else
		mark_ineffective(m, f);
}

/* Returns true if the dependency is working off a backlog, which delays newer calls. */
static bool
is_draining(struct breaker_ctx *m)
{
	struct metric_flow f = sum(m, flows(m)->all, tick_s(m) - 4, tick_s(m));

	return (double)f.ended > 1.1 * (double)f.admitted + 5;
}

bool
throttle_on_probe_failure(struct breaker_ctx *m, uint64_t ok, uint64_t failed)
{
	const struct breaker *b = m->breaker;
	struct metric_flow f = { .good = ok, .succeeded = ok, .failed = failed };

	/* A trial cannot evaluate a verdict that failed calls did not cause. */
	if (b->failures_before <= 0 || (double)ok < count(f) / 10)
		return false;
	/* If earlier rounds failed completely, the outage may be ending, which
	 * a trial shows. After an overload, the probes may have met a queue. */
	if (b->n_decreases == 0 && log_likelihood_ratio(m, f) >= 4 &&
	    b->peak_goodput >= PEAK_UNKNOWN && !is_draining(m))
		mark_ineffective(m, f);
	else
		begin_trial(m, (double)ok / count(f) * MAX(b->next_limit,
		    (double)b->rate_before / 1000), "some probes succeeded");
	return true;
}

static void
trial_tick(struct breaker_ctx *m)
{
	struct breaker *b = m->breaker;
	int64_t now = tick_s(m), duration_s = now - b->limit_changed_ns / NS_PER_S;
	struct metric_flow f = sum_recent(m, flows(m)->current, 1, 5, MIN_CALLS,
	    NULL);
	struct metric_flow all = sum_last(m, seconds_since(m, b->limit_changed_ns / NS_PER_S));
	/* The trial began in the first seconds of an outage. */
	bool collapsed = b->failures_before < 0.5 && count(f) >= MIN_CALLS &&
	    (double)f.succeeded < count(f) / 6 && !expects_answers(m);

	if (collapsed || is_down(m, f) || (f.succeeded == 0 && is_down(m, all))) {
		reopen(m, f, describe_successes(m, f, collapsed ? 100.0 / 6 : 5));
		return;
	}
	if (fewer_fail(m)) {
		throttle_limit(m, "fewer calls fail");
		return;
	}
	f = sum(m, flows(m)->current,
	    MAX(limit_effective_s(m) + 1, now - TRIAL_MAX_S), now);
	if (duration_s < TRIAL_MIN_S ||
	    (log_likelihood_ratio(m, f) < 4 && duration_s < TRIAL_MAX_S))
		return;
	if (duration_s >= DRAIN_MAX_S || !is_draining(m))
		end_trial(m, f);
}

/* Ineffective shedding */

/* Admits all calls although most fail, until they recover or the failure ratio
 * changes. */
static void
ineffective_tick(struct breaker_ctx *m)
{
	struct breaker *b = m->breaker;
	struct metric_flow now = sum_recent(m, flows(m)->current,
	    BREAKER_SUDDEN_S, 30, 100, NULL);
	struct metric_flow all = sum(m, flows(m)->current, limit_effective_s(m),
	    tick_s(m));
	bool trial_due = m->input->tick_ns >= b->next_trial_ns;

	m->ret->limited_by = "no_help";
	if (is_down(m, now)) {
		m->ret->limited_by = "";
		reopen(m, now, describe_successes(m, now, 5));
	} else if (count(now) >= MIN_CALLS && !majority_fails(now, -2)) {
		breaker_close(m, describe_successes(m, now, 50));
	} else if (trial_due || is_worse(m, now, all)) {
		m->ret->limited_by = "";
		b->failures_before = rounded(failure_ratio(now));
		b->failure_floor = trial_due ? 0 : b->failure_floor;
		begin_trial_now(m,
		    trial_due ? "the next trial is scheduled now" :
				"more calls fail");
	}
}

/* Share set by the policy */

void
throttle_apply_policy_share(struct breaker_ctx *m, double share, const char *reason)
{
	double demand_rate = demand(m);
	double limit = MAX(share * demand_rate, min_probe_rate(demand_rate));

	start_generation(m, BREAKER_POLICY_SHARE, limit, 100 * limit / demand_rate,
	    arena_printf(m->arena, "%s; the policy admits %.3g%%", reason,
	    100 * share));
}

static void
policy_share_tick(struct breaker_ctx *m)
{
	const struct breaker_input *in = m->input;
	struct breaker_verdict verdict = { .open = false };
	double demand_rate, share;

	m->ret->evaluated = true;
	m->ret->outcome = in->evaluate(in->ctx, false, &verdict);
	if (m->ret->outcome == POLICY_FAILED)
		m->ret->limited_by = "failed";
	if (m->ret->outcome != POLICY_DEFINED)
		return;
	if (!verdict.open) {
		breaker_close(m, in->cause(in->ctx, ""));
		return;
	}
	if (!verdict.has_admit) {
		breaker_open(m, in->cause(in->ctx, ""));
		return;
	}
	demand_rate = demand(m);
	share = 100 * MAX(verdict.admit, min_probe_rate(demand_rate) / demand_rate);
	if (fabs(share - m->breaker->share) >= 1)
		throttle_apply_policy_share(m, verdict.admit,
		    "the policy's share changed");
}

void
throttle_tick(struct breaker_ctx *m)
{
	if (!m->input->evidence.warm)
		return;
	switch (m->breaker->stage) {
	case BREAKER_TRIAL:
		trial_tick(m);
		break;
	case BREAKER_LIMIT:
		limit_tick(m);
		break;
	case BREAKER_INEFFECTIVE:
		ineffective_tick(m);
		break;
	case BREAKER_POLICY_SHARE:
		policy_share_tick(m);
		break;
	case BREAKER_PROBES:
		break; /* Handled in half_open.c. */
	}
}
