/* Finds the concurrency limit (limiter.h).
 *
 * Rejected designs: a permanent limit (it rejects bursts and batch jobs that would succeed);
 * the minimum latency as the base (varying calls then look like a queue); a limit from the
 * controllers (their three seconds of delay queue six seconds of work at threefold load).
 *
 * Invariants. INVARIANT() asserts 1 to 4. The others describe whole runs, which
 * tests/unit/decision/breaker/test_limiter.c plays.
 * 1. Errors, timeouts or a constant latency alone never start a limit.
 * 2. A limit that lowers the goodput, but not the latency, is raised again.
 * 3. A limit ends at most IDLE_S after the last rejection, or after outcomes were last due.
 * 4. While no call fails, only answers that take over a third of a stated timeout start one.
 * 5. Without a queue, a limit ends soon, whatever the jitter, the bursts and the hung calls.
 * 6. Calls that a queue drops keep no limit, unless they took half of a stated timeout. */
#include "decision/breaker/limiter.h"

#include <math.h>

#include "base/invariant.h"
#include "decision/ablation.h"

enum {
	BASE_CALLS = 5, /* Their mean has an error below half, even for exponential durations. */
	BASE_MEMORY_CALLS = 32, /* The base averages at least this many (error 18%), and... */
	BASE_MEMORY_S = 30, /* ...those of the controllers' default window. */
	DELAY_MIN_MS = 20, /* Scheduling alone causes shorter delays: a few time slices. */
	/* Fewer delayed or failed calls in a row are ordinary variation. With exponential
	 * durations 22% are delayed, so that eight follow each other once in 200,000 calls. */
	CHANCE_CALLS = 8,
	/* A delay that lasts this long is the new base: without a limit it has cost no calls, and
	 * with one it has not yielded. It exceeds the usual timeouts of up to 30 s twice. */
	QUEUE_MAX_S = 60,
	/* At five times the capacity, five timeouts of work are queued when the first call times
	 * out. Retries and probes can double that queue. Only a longer silence is an outage. */
	SILENT_TIMEOUTS = 10,
	ROUND_MIN_MS = 200, /* Just below the clients' report interval. */
	ROUND_CALLS = 8, /* Their mean has an error of 35%. With fewer, a round lasts a second. */
	/* Time in which the limits of several agents converge to equal shares: four slow rounds,
	 * each of which halves the distance. */
	STEADY_S = 4,
	FITTING_CALLS = 2 * ROUND_CALLS, /* Calls that must fit, for a second, to end the limit. */
	IDLE_S = 10, /* Twice the default `open_ms`, so that a pause between probes is shorter. */
	HANG_MEMORY_S = 10, /* Twice the longest pause between the probes of a hanging process. */
	ANSWER_WAIT_S = 10, /* Bounds the effect of calls whose outcomes were lost. */
	POLICY_MS = 500, /* Below the agent's flush interval, so that each flush asks. */
	LIMIT_MAX = 1000000, /* More calls than one host can have in flight. */
};
/* Multiple of the base latency from which a call is delayed. The mean of 20 calls
 * reaches it by chance only beyond two standard errors. */
#define DELAY_FACTOR 1.5
/* The queue that keeps a dependency busy, with one call more. It lies below the middle between
 * no delay and DELAY_FACTOR, so that a regulated queue does not count as a delay. */
#define TARGET_FACTOR 1.2
#define MOST 0.75 /* The share of the successes that a queue delays, at least. */
#define NEARLY 0.8 /* The last answers from a growing queue take this share of the timeout. */
#define LATE_TIMER 1.01 /* A success can take this multiple of the timeout. */
/* This share of the calls may bypass a queue, as cached answers do. It is as much as the
 * controllers give up when they open a circuit. */
#define FEW_FAST 0.05
#define MANY_FAIL (1.0 / 3) /* Twofold load fails half of the calls; this leaves a margin. */
/* A share of the calls that is no incident: the error rate that the default policy accepts. */
#define FEW_LOST 0.1

static double
seconds(int64_t from_ns, int64_t to_ns)
{
	return (double)(to_ns - from_ns) / (double)NS_PER_S;
}

static double
age_s(const struct limiter *l, int64_t then_ns)
{
	return seconds(then_ns, l->now_ns);
}

static bool
is_delayed(const struct limiter *l, double duration_ms)
{
	return l->base_ms > 0 && duration_ms > DELAY_FACTOR * l->base_ms + DELAY_MIN_MS;
}

/* The latest successes were nearly too late, or the failure has another cause. */
static bool
is_timeout(const struct limiter *l, double duration_ms)
{
	return is_delayed(l, duration_ms) && duration_ms >= NEARLY * l->latency_ms;
}

static double
normal_goodput(const struct limiter *l)
{
	return l->normal_ok / MAX(l->normal_s, 1);
}

/* Returns true if a success after `duration_ms` used more than half of the known timeout. */
static bool
is_near_timeout(const struct limiter *l, double duration_ms)
{
	return l->timeout_ms != 0 && duration_ms > l->timeout_ms / 2;
}

/* Returns the duration of the longest recent success, or 0. Each counts for as long as it took. */
static double
slowest_ms(const struct limiter *l, int64_t now_ns)
{
	return 1000 * seconds(l->slowest_ns, now_ns) < l->slowest_ms ? l->slowest_ms : 0;
}

/* Returns true if the dependency seems to have dropped a failed call from its queue, as HAProxy's
 * `timeout queue` does: the call waited like the successes, but no timeout ended it, because they
 * take longer. Such a queue wastes no work. A limit would only keep calls from new replicas. */
static bool
was_dropped(const struct limiter *l, double duration_ms, int64_t now_ns)
{
	bool has_queue = l->phase == LIMITER_QUEUED || l->phase == LIMITER_DRAINING;
	bool has_waited = is_delayed(l, duration_ms) && duration_ms > l->latency_ms / 3;
	bool is_before_timeout = l->deadline_ms == 0 ?
	    LATE_TIMER * duration_ms < slowest_ms(l, now_ns) :
	    duration_ms < MIN(slowest_ms(l, now_ns), l->deadline_ms / 2);

	return rule_acts(CONTROL_RULE_DROPPED_CALLS, has_queue && has_waited && is_before_timeout);
}

static bool
is_queue_bounded(const struct limiter *l)
{
	return l->latency_ms < 2 * l->dropped_ms;
}

/* Input */

void
limiter_add_started(struct limiter *l, uint64_t n)
{
	l->batch.started += (double)n;
	l->calls.started += (double)n;
}

void
limiter_add_timeout(struct limiter *l, double timeout_ms, int64_t now_ns)
{
	bool is_recent = 1000 * seconds(l->stated_ns, now_ns) < l->deadline_ms;

	if (rule_acts(CONTROL_RULE_LONGEST_TIMEOUT, timeout_ms < l->deadline_ms && is_recent))
		return;
	l->deadline_ms = timeout_ms;
	l->stated_ns = now_ns;
}

void
limiter_add_rejected(struct limiter *l, uint64_t n)
{
	l->batch.rejected += (double)n;
}

static void
add_ended(const struct limiter *l, struct limiter_calls *to, double n, bool ok, double ms)
{
	*(ok ? &to->ok : &to->failed) += n;
	*(ok ? &to->ok_ms : &to->failed_ms) += n * ms;
	to->ok_squares += ok ? n * ms * ms : 0;
	to->delayed += ok && is_delayed(l, ms) ? n : 0;
	to->timeouts += !ok && is_timeout(l, ms) ? n : 0;
}

static void
forget_started(struct limiter *l, uint64_t n)
{
	l->batch.started -= (double)n;
	l->calls.started -= (double)n;
}

void
limiter_add_ended(struct limiter *l, uint64_t n, bool ok, double duration_ms, int64_t now_ns)
{
	if (!ok && was_dropped(l, duration_ms, now_ns)) {
		l->dropped_ms = duration_ms;
		forget_started(l, n);
		return;
	}
	/* It is replaced before it expires, because a report may list its failures first. */
	if (ok &&
	    (duration_ms >= l->slowest_ms ||
		1000 * seconds(l->slowest_ns, now_ns) >= l->slowest_ms / 2)) {
		l->slowest_ms = duration_ms;
		l->slowest_ns = now_ns;
	}
	/* Younger calls can fail together with one that times out, as those do that wait for the
	 * same connection. */
	if (!ok && is_timeout(l, duration_ms))
		l->timeout_ms = MAX(duration_ms, l->batch.timeouts != 0 ? l->timeout_ms : 0);
	add_ended(l, &l->batch, (double)n, ok, duration_ms);
	add_ended(l, &l->calls, (double)n, ok, duration_ms);
	/* Calls from before the limit say nothing about it. */
	if (l->limit != 0 && duration_ms <= 1000 * seconds(l->since_ns, now_ns))
		add_ended(l, &l->round, (double)n, ok, duration_ms);
}

void
limiter_add_answered(struct limiter *l, uint64_t n, double duration_ms, int64_t now_ns)
{
	/* Under a limit they take up places. Before one, they count as if they had never begun. */
	if (rule_acts(CONTROL_RULE_FAILED_ANSWERS, l->limit == 0))
		forget_started(l, n);
	else
		limiter_add_ended(l, n, false, duration_ms, now_ns);
}

/* Without a limit */

/* Adds successes that met no standing queue to the base latency and the normal goodput. */
static void
learn(struct limiter *l, const struct limiter_calls *c)
{
	double memory = MAX(BASE_MEMORY_CALLS, BASE_MEMORY_S * normal_goodput(l));
	double total = l->normal_ok + c->ok, kept = MIN(memory / total, 1);

	l->base_ms += (c->ok_ms - c->ok * l->base_ms) / total;
	l->base_squares += (c->ok_squares - c->ok * l->base_squares) / total;
	l->normal_ok = total * kept;
	l->normal_s = (l->normal_s + age_s(l, l->learned_ns)) * kept;
	l->learned_ns = l->now_ns;
}

static bool
is_batch_delayed(const struct limiter *l)
{
	return l->normal_ok >= BASE_CALLS && l->batch.delayed > 0 &&
	    l->batch.delayed >= MOST * l->batch.ok;
}

/* Returns true if more than a few calls of this phase succeeded without a delay. */
static bool
has_fast_calls(const struct limiter *l)
{
	double fast = l->calls.ok - l->calls.delayed;

	return fast > 0 &&
	    !rule_acts(CONTROL_RULE_FEW_FAST_CALLS,
		fast <= FEW_FAST * (l->calls.ok + l->calls.failed));
}

static bool
is_fast_again(const struct limiter *l)
{
	return l->batch.ok != 0 && !is_batch_delayed(l) && has_fast_calls(l);
}

static double
queued_ok(const struct limiter *l)
{
	return l->onset.ok + l->calls.ok;
}

static double
queued_goodput(const struct limiter *l)
{
	/* The callers may have been idle before the first delayed calls. */
	double onset_s = MIN(seconds(l->learned_ns, l->calls.since_ns),
	    1 + l->onset.ok_ms / l->onset.ok / 1000);

	return queued_ok(l) /
	    MAX(onset_s + seconds(l->calls.since_ns, l->succeeded_ns), l->base_ms / 1000);
}

static bool
has_delay_lasted(const struct limiter *l)
{
	return rule_acts(CONTROL_RULE_HARMLESS_DELAY,
	    l->batch.ok != 0 && l->calls.ok >= CHANCE_CALLS &&
		age_s(l, l->learned_ns) >= QUEUE_MAX_S);
}

/* Returns true if the latest successes were slow enough for their queue to cause timeouts after
 * `timeout_ms`. They must also be slower than the usual slow calls, three standard deviations
 * above the mean, because only those remain when a fast endpoint hangs. */
static bool
is_queue_long(const struct limiter *l, double timeout_ms)
{
	double usual_ms = l->base_ms + 3 * sqrt(MAX(l->base_squares - l->base_ms * l->base_ms, 0));

	if (l->latency_ms >= NEARLY * timeout_ms)
		return true;
	return !rule_acts(CONTROL_RULE_SHORT_QUEUE, l->latency_ms < timeout_ms / 3) &&
	    !rule_acts(CONTROL_RULE_USUAL_SLOW_CALLS, l->latency_ms < usual_ms);
}

static bool
queue_explains(const struct limiter *l, double duration_ms, int64_t now_ns)
{
	bool is_alive = 1000 * seconds(l->succeeded_ns, now_ns) < SILENT_TIMEOUTS * duration_ms;

	if (l->phase == LIMITER_NORMAL || !is_timeout(l, duration_ms) || !is_alive)
		return false;
	return l->limit != 0 || is_queue_long(l, duration_ms);
}

/* Returns true if the demand is significantly above twice `goodput`. The square root is the
 * standard deviation of random arrivals in a second. */
static bool
has_doubled(const struct limiter *l, double goodput)
{
	return l->demand >= 2 * goodput + 3 * sqrt(goodput);
}

/* Returns true if the answers take a third of the stated timeout, and the queue has grown by
 * more than the dependency serves in the rest of it. At threefold load, both happen together.
 * The queue of a pool of workers does not grow, however long it is. */
static bool
will_time_out(const struct limiter *l)
{
	double growth = l->calls.started - l->calls.ok - l->calls.failed;

	/* A queue that drops calls is shorter than their number suggests. */
	if (rule_acts(CONTROL_RULE_BOUNDED_QUEUE, is_queue_bounded(l)))
		return false;
	return l->deadline_ms != 0 && l->latency_ms > l->deadline_ms / 3 &&
	    l->onset.ok_ms / l->onset.ok + 1000 * growth / queued_goodput(l) > l->deadline_ms;
}

/* Returns true if many calls fail, and the demand has stayed high since the queue was seen. The
 * start of a job doubles the demand too, but only before that. */
static bool
is_surge_failing(const struct limiter *l)
{
	bool has_lasted = l->calls.started >= 1.5 * l->calls.ok &&
	    seconds(l->learned_ns, l->succeeded_ns) >= 1;

	return l->failing >= MANY_FAIL && !rule_acts(CONTROL_RULE_JOB_START, !has_lasted);
}

/* Returns true if the dependency serves more than usual, yet at most half of the demand, and
 * calls fail or soon will. */
static bool
is_surge(const struct limiter *l)
{
	double goodput = queued_goodput(l);

	if (queued_ok(l) < ROUND_CALLS || !has_doubled(l, goodput))
		return false;
	if (!rule_acts(CONTROL_RULE_EARLY_LIMIT, will_time_out(l)) &&
	    !rule_acts(CONTROL_RULE_FAILING_SURGE, is_surge_failing(l)))
		return false;
	return !rule_acts(CONTROL_RULE_USUAL_GOODPUT, goodput < 1.1 * normal_goodput(l));
}

/* Returns true if a call has succeeded that began well after those that time out now. A queue
 * would not allow that. The factor leaves a margin for late reports. */
static bool
was_overtaken(const struct limiter *l)
{
	return 1000 * age_s(l, l->served_ns) < l->timeout_ms * 0.6;
}

/* Returns true if calls have lately timed out for a reason of their own. */
static bool
do_calls_hang(const struct limiter *l)
{
	return l->hung_ns != 0 && age_s(l, l->hung_ns) < HANG_MEMORY_S;
}

/* Returns true if a queue makes two thirds of the calls time out, so that a wrong limit loses
 * little. */
static bool
is_collapse(const struct limiter *l)
{
	bool is_queue_evident = queued_ok(l) >= CHANCE_CALLS &&
	    l->latency_ms >= NEARLY * l->timeout_ms;

	if (l->timing_out < 2.0 / 3 || rule_acts(CONTROL_RULE_OVERTAKEN_CALLS, was_overtaken(l)))
		return false;
	/* While an endpoint hangs, it takes a run of delayed successes, and a nearly late one. */
	if (rule_acts(CONTROL_RULE_RECENT_HANG, do_calls_hang(l) && !is_queue_evident))
		return false;
	return rule_acts(CONTROL_RULE_COLLAPSE, queue_explains(l, l->timeout_ms, l->now_ns));
}

static void
begin_queue(struct limiter *l)
{
	l->onset = l->batch;
	l->dropped_ms = 0;
}

/* The delayed successes do not become part of the base. */
static void
end_queue(struct limiter *l)
{
	l->learned_ns = l->now_ns;
}

static void
accept_delay(struct limiter *l)
{
	l->normal_ok = l->normal_s = 0;
	learn(l, &l->calls);
}

static void
note_served(struct limiter *l, double duration_ms)
{
	l->served_ns = MAX(l->served_ns, l->now_ns - (int64_t)(duration_ms * NS_PER_MS));
}

static void
watch_calls(struct limiter *l)
{
	const struct limiter_calls *b = &l->batch;
	double ended = b->ok + b->failed;
	/* The shares cover a quarter of a second. Four calls take them to two thirds. */
	double memory = ended + MAX(3, normal_goodput(l) / 4);

	l->failing += (b->failed - ended * l->failing) / memory;
	l->timing_out += (b->timeouts - ended * l->timing_out) / memory;
	if (is_batch_delayed(l)) {
		l->latency_ms = b->ok_ms / b->ok;
	} else if (b->ok != 0 && l->phase == LIMITER_NORMAL) {
		l->latency_ms = b->ok_ms / b->ok;
		learn(l, b);
	}
	if (b->ok > b->delayed && (l->phase == LIMITER_NORMAL || has_fast_calls(l)))
		note_served(l, MIN(l->base_ms, l->latency_ms));
	else if (is_batch_delayed(l))
		note_served(l, l->latency_ms);
	if (b->timeouts != 0 && was_overtaken(l))
		l->hung_ns = l->now_ns;
}

/* With a limit */

static void
restart_limit(struct limiter *l)
{
	l->limit = MIN(l->queued_goodput * TARGET_FACTOR * l->base_ms / 1000 + 1, LIMIT_MAX);
	l->capacity = MAX(l->queued_goodput, normal_goodput(l));
	l->since_ns = l->rejected_ns = l->ended_ns = l->now_ns;
	l->round = l->fitting = (struct limiter_calls){ .since_ns = l->now_ns };
	l->steady_ms = l->delayed_s = l->dropped_ms = 0;
	l->increases = 0;
}

static void
begin_limit(struct limiter *l)
{
	/* Invariant 1: successes were delayed, beside a known base. */
	INVARIANT(l->base_ms > 0);
	INVARIANT(l->onset.delayed > 0);
	/* Invariant 4. */
	INVARIANT(l->failing > 0 || (l->deadline_ms > 0 && l->latency_ms > l->deadline_ms / 3));
	l->queued_goodput = queued_goodput(l);
	l->normal_ms = l->base_ms;
	restart_limit(l);
}

static void
end_limit(struct limiter *l)
{
	if (rule_acts(CONTROL_RULE_BASE_AFTER_LIMIT, l->base_ms > l->normal_ms))
		l->base_ms = l->normal_ms;
	l->limit = l->demand = l->failing = l->timing_out = 0;
	l->learned_ns = l->now_ns;
}

/* Returns true if the goodput has fallen significantly while the latency stayed the same. The
 * delay is then the dependency's own, or a queue of callers that no limit reaches. */
static bool
only_costs_goodput(struct limiter *l, double elapsed_s)
{
	const double decay = 0.9, tolerance = 0.15;
	double deviation;

	if (fabs(l->latency_ms - l->steady_ms) > tolerance * l->steady_ms) {
		l->steady_ms = l->latency_ms;
		l->steady_ok = l->steady_s = l->steady_for_s = 0;
		return false;
	}
	l->steady_ok = decay * l->steady_ok + l->round.ok + l->round.timeouts;
	l->steady_s = decay * l->steady_s + elapsed_s;
	l->steady_for_s += elapsed_s;
	if (l->steady_for_s < STEADY_S)
		return false;
	deviation = sqrt(l->steady_ok);
	l->capacity = MAX(l->capacity, (l->steady_ok - 2 * deviation) / l->steady_s);
	/* A long delay shrinks the limit so far that a small loss is only another agent's gain. */
	return l->steady_ok + deviation <
	    (is_delayed(l, l->latency_ms) ? 0.5 : 1 - tolerance) * l->capacity * l->steady_s;
}

/* Accepts the current latency as the base, and moves toward the earlier goodput. */
static void
rebase(struct limiter *l)
{
	double call_s = (l->round.ok_ms + l->round.failed_ms) / l->round.ok / 1000;
	double raised = MIN(MAX(l->capacity * call_s, l->limit), 2 * l->limit);

	INVARIANT(raised >= l->limit); /* Invariant 2. */
	l->base_ms = l->latency_ms;
	l->limit = raised;
	if (l->steady_s != 0)
		l->capacity = l->steady_ok / l->steady_s;
	l->steady_ms = l->delayed_s = 0;
}

/* Moves the limit half of the way to the one at which calls meet a short queue. Without a
 * queue that point is unknown, so the steps grow from a tenth to a half. */
static void
follow_latency(struct limiter *l, double elapsed_s)
{
	double in_flight = MIN((l->round.ok_ms + l->round.failed_ms) / 1000 / elapsed_s, l->limit);
	double goal_ms = TARGET_FACTOR * l->base_ms + DELAY_MIN_MS;

	if (l->latency_ms > 0.95 * goal_ms) {
		l->increases = 0;
		l->limit += ((in_flight + 1) * goal_ms / l->latency_ms - in_flight) / 2;
	} else {
		if (l->increases == 0 || rule_acts(CONTROL_RULE_GROWING_STEPS, l->increases < 5))
			l->increases++;
		l->limit += MAX(0.1 * l->increases * l->limit, 1);
	}
}

/* Returns true if a queue has caused timeouts in this round. A queue delays the successes too.
 * Other timeouts do not depend on the limit. */
static bool
has_queue_timeouts(const struct limiter *l)
{
	const struct limiter_calls *r = &l->round;
	double ok_ms = r->ok_ms / r->ok;
	bool has_queue = is_delayed(l, ok_ms) || is_near_timeout(l, ok_ms);

	return r->timeouts != 0 && !rule_acts(CONTROL_RULE_UNRELATED_TIMEOUTS, !has_queue);
}

/* Moves the latency toward that of this round's successes. A round with few calls says little. */
static void
measure_latency(struct limiter *l)
{
	const struct limiter_calls *r = &l->round;
	double weight = 1;

	if (rule_acts(CONTROL_RULE_SMOOTHED_LATENCY, l->steady_ms != 0))
		weight = r->ok / (r->ok + ROUND_CALLS / 4.0);
	l->latency_ms += weight * (r->ok_ms / r->ok - l->latency_ms);
}

static void
end_round(struct limiter *l)
{
	const struct limiter_calls *r = &l->round;
	double elapsed_s = age_s(l, r->since_ns), ended = r->ok + r->failed;
	bool fits = r->rejected <= FEW_LOST * (r->rejected + ended);
	bool costs_goodput, may_rebase;

	measure_latency(l);
	/* The higher base was a queue after all. All agents see the timeouts, and return to
	 * the same base. */
	if (rule_acts(CONTROL_RULE_BASE_AFTER_TIMEOUTS,
		l->base_ms > l->normal_ms && has_queue_timeouts(l)))
		l->base_ms = l->normal_ms;
	l->delayed_s = is_delayed(l, l->latency_ms) ? l->delayed_s + elapsed_s : 0;
	costs_goodput = only_costs_goodput(l, elapsed_s);
	may_rebase = !fits && l->latency_ms > l->base_ms;
	if (rule_acts(CONTROL_RULE_LOST_GOODPUT, may_rebase && costs_goodput) ||
	    rule_acts(CONTROL_RULE_UNYIELDING_DELAY, may_rebase && l->delayed_s >= QUEUE_MAX_S))
		rebase(l);
	else
		follow_latency(l, elapsed_s);
	l->limit = MIN(MAX(l->limit, 1), LIMIT_MAX);
	l->fitting.ok += r->ok;
	if (!fits || is_delayed(l, l->latency_ms))
		l->fitting = (struct limiter_calls){ .since_ns = l->now_ns };
	l->round = (struct limiter_calls){ .since_ns = l->now_ns };
}

/* Returns true if the calls from before the limit succeed much faster than the supposed capacity
 * allows, as a batch of slow calls does. */
static bool
was_false_alarm(const struct limiter *l)
{
	/* Access logs deliver a second of outcomes at once. */
	double possible = l->queued_goodput * MAX(age_s(l, l->since_ns), 1);

	/* A surge has twice the demand, so the threshold lies between the two cases. */
	return rule_acts(CONTROL_RULE_SLOW_BATCH,
	    l->calls.ok > 1.5 * possible + 3 * sqrt(possible));
}

/* Returns true if the queue turns out to drop calls. The first drops look like timeouts, until
 * the calls that waited with them have been served. */
static bool
were_only_drops(const struct limiter *l)
{
	return rule_acts(CONTROL_RULE_LATE_DROPS,
	    is_queue_bounded(l) && l->timeout_ms < slowest_ms(l, l->now_ns));
}

/* Returns true if the limit rejects nothing, or gets no outcomes to follow. */
static bool
is_unused(const struct limiter *l)
{
	double call_s = MAX(l->timeout_ms, l->latency_ms) / 1000;

	return rule_acts(CONTROL_RULE_NO_REJECTIONS, age_s(l, l->rejected_ns) >= IDLE_S) ||
	    rule_acts(CONTROL_RULE_NO_OUTCOMES, age_s(l, l->ended_ns) >= IDLE_S + call_s);
}

/* Returns true if the limit is unused or at LIMIT_MAX. At that maximum, the rejections have another
 * cause, such as an ejected instance or `max_concurrency`. */
static bool
is_idle(const struct limiter *l)
{
	return is_unused(l) || rule_acts(CONTROL_RULE_OTHER_REJECTIONS, l->limit >= LIMIT_MAX);
}

static void
adjust_limit(struct limiter *l, bool is_open)
{
	struct limiter_calls *r = &l->round;
	double round_ms = 1000 * age_s(l, r->since_ns);

	if (l->batch.rejected != 0)
		l->rejected_ns = l->now_ns;
	if (l->batch.ok + l->batch.failed != 0)
		l->ended_ns = l->now_ns;
	r->rejected += l->batch.rejected;
	if (rule_acts(CONTROL_RULE_OPEN_CIRCUIT, is_open)) {
		/* The rejections are the circuit's, and its few calls meet no queue. */
		*r = l->fitting = (struct limiter_calls){ .since_ns = l->now_ns };
	} else if (r->ok != 0 &&
	    round_ms >= MAX(r->ok < ROUND_CALLS ? 1000 : ROUND_MIN_MS, r->ok_ms / r->ok)) {
		end_round(l);
	}
}

/* A limit would admit as many calls as the dependency serves, and reject the others. */
static void
count_excess(struct limiter *l)
{
	struct limiter_calls *c = &l->calls;
	double excess = floor(MAX(c->started, c->ok + c->failed) -
	    l->queued_goodput * age_s(l, c->since_ns));

	if (excess <= c->rejected)
		return;
	l->excess = excess - c->rejected;
	c->rejected = excess;
	l->rejected_ns = l->ended_ns = l->now_ns;
}

static bool
has_drained(const struct limiter *l)
{
	/* The first success may already have ended a round. */
	return l->round.ok != 0 || l->steady_ms != 0;
}

static bool
do_calls_fit(const struct limiter *l)
{
	return rule_acts(CONTROL_RULE_FITTING_CALLS,
	    l->fitting.ok >= FITTING_CALLS && seconds(l->fitting.since_ns, l->round.since_ns) >= 1);
}

static bool
is_forbidden(const struct limiter *l)
{
	return l->is_forbidden;
}

static bool
is_allowed(const struct limiter *l)
{
	return !is_forbidden(l);
}

/* The phases */

#define IN(phase) (1U << LIMITER_##phase)
/* After each batch, the first row that matches applies. */
static const struct transition {
	unsigned from;
	enum limiter_phase to;
	bool (*when)(const struct limiter *l);
	void (*action)(struct limiter *l); /* May be NULL. */
} transitions[] = {
	{ IN(NORMAL), LIMITER_QUEUED, is_batch_delayed, begin_queue },
	{ IN(QUEUED), LIMITER_NORMAL, is_fast_again, end_queue },
	{ IN(QUEUED), LIMITER_DRAINING, is_surge, begin_limit },
	{ IN(QUEUED), LIMITER_DRAINING, is_collapse, begin_limit },
	{ IN(QUEUED), LIMITER_NORMAL, has_delay_lasted, accept_delay },
	{ IN(OBSERVING) | IN(DRAINING) | IN(REGULATING), LIMITER_NORMAL, is_idle, end_limit },
	{ IN(DRAINING) | IN(REGULATING), LIMITER_OBSERVING, is_forbidden, NULL },
	{ IN(OBSERVING), LIMITER_NORMAL, is_fast_again, end_limit },
	{ IN(OBSERVING), LIMITER_DRAINING, is_allowed, restart_limit },
	{ IN(DRAINING), LIMITER_NORMAL, was_false_alarm, end_limit },
	{ IN(DRAINING), LIMITER_QUEUED, were_only_drops, end_limit },
	{ IN(DRAINING), LIMITER_REGULATING, has_drained, NULL },
	{ IN(REGULATING), LIMITER_NORMAL, do_calls_fit, end_limit },
};

static void
change_phase(struct limiter *l)
{
	for (size_t i = 0; i < ARRAY_LEN(transitions); i++) {
		const struct transition *t = &transitions[i];

		if ((t->from & 1U << l->phase) == 0 || !t->when(l))
			continue;
		if (t->action != NULL)
			t->action(l);
		l->phase = t->to;
		l->calls = (struct limiter_calls){ .since_ns = l->now_ns };
		return;
	}
}

static void
check_invariants(const struct limiter *l)
{
	bool has_limit = l->phase != LIMITER_NORMAL && l->phase != LIMITER_QUEUED;

	INVARIANT(isfinite(l->base_ms));
	INVARIANT(isfinite(l->latency_ms));
	INVARIANT(has_limit == (l->limit != 0));
	INVARIANT(!has_limit || (l->limit >= 1 && l->limit <= LIMIT_MAX));
	INVARIANT(!has_limit || l->base_ms >= l->normal_ms);
	/* Invariant 3. */
	INVARIANT(!has_limit || !is_unused(l));
}

void
limiter_commit(struct limiter *l, bool is_open, int64_t now_ns)
{
	l->now_ns = now_ns;
	if (is_open)
		l->ended_ns = now_ns;
	if (l->learned_ns == 0)
		l->learned_ns = l->batch.since_ns = now_ns;
	l->demand = l->demand * exp(-seconds(l->batch.since_ns, now_ns)) + l->batch.started +
	    (l->limit != 0 ? l->batch.rejected : 0);
	l->excess = 0;
	l->silent.started += l->batch.started;
	l->silent.failed += l->batch.failed;
	if (l->batch.ok != 0) {
		l->succeeded_ns = now_ns;
		l->silent = (struct limiter_calls){ .since_ns = now_ns };
	}
	if (l->limit == 0)
		watch_calls(l);
	else if (l->phase == LIMITER_OBSERVING)
		count_excess(l);
	else
		adjust_limit(l, is_open);
	change_phase(l);
	check_invariants(l);
	l->batch = (struct limiter_calls){ .since_ns = now_ns };
}

uint32_t
limiter_enforce(struct limiter *l, bool is_open, bool (*may_enforce)(void *ctx), void *ctx,
    int64_t now_ns)
{
	bool had_limit = l->limit != 0;

	limiter_commit(l, is_open, now_ns);
	if (l->limit != 0 && (!had_limit || now_ns - l->asked_ns >= POLICY_MS * NS_PER_MS)) {
		l->is_forbidden = !may_enforce(ctx);
		l->asked_ns = now_ns;
	}
	return l->is_forbidden ? 0 : limiter_get(l);
}

uint32_t
limiter_get(const struct limiter *l)
{
	/* Rounding to the nearest would double the queue of many agents with one call each. */
	return (uint32_t)(l->limit + 0.25);
}

uint32_t
limiter_divide(uint32_t limit, unsigned processes)
{
	return limit == 0 ? 0 : MAX((limit + processes / 2) / processes, 1U);
}

/* Returns true if the calls in flight have grown since the last success, by a third of the
 * failures. Errors that are faster than the answers arrive first, and look like an outage. */
static bool
awaits_answers(const struct limiter *l, int64_t now_ns)
{
	double failed = l->silent.failed + l->batch.failed;
	double waiting = l->silent.started + l->batch.started - l->batch.ok - failed;

	return waiting >= MAX(2, failed / 3) && seconds(l->succeeded_ns, now_ns) < ANSWER_WAIT_S;
}

bool
limiter_explains(const struct limiter *l, double duration_ms, int64_t now_ns)
{
	bool is_fast;

	/* A full queue also refuses calls at once. */
	if (rule_acts(CONTROL_RULE_FULL_QUEUE, l->limit != 0 && duration_ms < l->timeout_ms))
		duration_ms = l->timeout_ms;
	is_fast = l->base_ms > 0 && duration_ms >= 0 && !is_delayed(l, duration_ms);
	return rule_acts(CONTROL_RULE_QUEUE_IS_NO_OUTAGE, queue_explains(l, duration_ms, now_ns)) ||
	    was_dropped(l, duration_ms, now_ns) ||
	    rule_acts(CONTROL_RULE_AWAITED_ANSWERS, is_fast && awaits_answers(l, now_ns));
}
