/* Finds the concurrency limit (limiter.h).
 *
 * Rejected designs: a permanent limit (it rejects bursts and batch jobs that would succeed);
 * the minimum latency as the base (varying calls then look like a queue); a limit from the
 * controllers (their three seconds of delay queue six seconds of work at threefold load).
 *
 * Invariants (tests/unit/decision/breaker/test_limiter.c):
 * 1. Errors, timeouts or a constant latency alone never start a limit.
 * 2. A limit that lowers the goodput, but not the latency, is raised again.
 * 3. A limit ends at most IDLE_S after the last rejection, or after outcomes were last due.
 * 4. Without a queue, a limit ends soon, whatever the jitter, the bursts and the hung calls,
 *    and even if the calls are so slow that most of them time out. */
#include "decision/breaker/limiter.h"

#include <math.h>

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
	SURGE_CALLS = 20, /* Successes that show the capacity to within 22% (1 / sqrt(20)). */
	/* The delay at which a surge is limited while the timeout is unknown. At threefold
	 * load, six seconds of work are queued by then: a tenth of a one-minute overload. */
	SURGE_DELAY_MS = 2000,
	/* At N times the capacity, N timeouts of work are queued when the first call times
	 * out. The dependency gets this many to answer again. */
	DRAIN_TIMEOUTS = 5,
	/* A call that succeeds met less than a timeout of queued work. Under a limit, that is
	 * gone within this many timeouts. */
	SLOW_TIMEOUTS = 2,
	/* If 70% of the calls time out, this many follow a success once in 90,000 times. */
	SLOW_FAILURES = 32,
	/* A limit that admits more than one in this many of the usual calls costs too little to
	 * risk an overload: many agents with one call each also keep a queue from draining. */
	SLOW_COST = 6,
	ROUND_MIN_MS = 200, /* Just below the clients' report interval. */
	ROUND_CALLS = 8, /* Their mean has an error of 35%. With fewer, a round lasts a second. */
	/* Time in which the limits of several agents converge to equal shares: four slow rounds,
	 * each of which halves the distance. */
	STEADY_S = 4,
	MISTAKES_MAX = 4, /* Doublings of that time, which take it to about QUEUE_MAX_S. */
	FITTING_CALLS = 2 * ROUND_CALLS, /* Calls that must fit, for a second, to end the limit. */
	IDLE_S = 10, /* Twice the default `open_ms`, so that a pause between probes is shorter. */
	ANSWER_WAIT_S = 10, /* Bounds the effect of calls whose outcomes were lost. */
	POLICY_MS = 500, /* Below the agent's flush interval, so that each flush asks. */
	LIMIT_MAX = 1000000, /* More calls than one host can have in flight. */
};
/* Multiple of the base latency from which a call is delayed. The mean of SURGE_CALLS calls
 * reaches it by chance only beyond two standard errors. */
#define DELAY_FACTOR 1.5
/* The queue that keeps a dependency busy, with one call more. It lies below the middle between
 * no delay and DELAY_FACTOR, so that a regulated queue does not count as a delay. */
#define TARGET_FACTOR 1.2
/* Demand, as a multiple of the capacity, that is limited before any call fails. Below it, a
 * surge of 20 s queues less than twice a timeout of 15 s, and most callers outwait it. */
#define SURGE_FACTOR 2.5
#define MANY_FAIL (1.0 / 3) /* Twofold load fails half of the calls; this leaves a margin. */
/* A share of the calls that is no incident: the error rate that the default policy accepts. */
#define FEW_LOST 0.1

static double
seconds(int64_t from_ns, int64_t to_ns)
{
	return (double)(to_ns - from_ns) / (double)NS_PER_S;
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
	return is_delayed(l, duration_ms) && duration_ms >= 0.8 * l->latency_ms;
}

static double
normal_goodput(const struct limiter *l)
{
	return l->normal_ok / MAX(l->normal_s, 1);
}

static double
target_ms(const struct limiter *l)
{
	return TARGET_FACTOR * l->base_ms + DELAY_MIN_MS;
}

/* Returns true if a success after `duration_ms` used more than half of the known timeout. */
static bool
is_near_timeout(const struct limiter *l, double duration_ms)
{
	return l->timeout_ms != 0 && duration_ms > l->timeout_ms / 2;
}

/* One delayed success may be chance, unless it was nearly too late, or its delay or the demand
 * is twice as high. */
static bool
has_queue(const struct limiter *l)
{
	return l->queued.ok >= 2 ||
	    (l->queued.ok >= 1 &&
		(is_near_timeout(l, l->latency_ms) || is_delayed(l, l->latency_ms / 2) ||
		    l->demand >= 2 * normal_goodput(l)));
}

static bool
queue_explains(const struct limiter *l, double duration_ms, int64_t now_ns)
{
	return (l->limit != 0 || has_queue(l)) && is_timeout(l, duration_ms) &&
	    1000 * seconds(l->succeeded_ns, now_ns) < DRAIN_TIMEOUTS * duration_ms;
}

/* Input */

void
limiter_add_started(struct limiter *l, uint64_t n)
{
	l->batch.started += (double)n;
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
	to->delayed += ok && is_delayed(l, ms) ? n : 0;
	to->timeouts += !ok && is_timeout(l, ms) ? n : 0;
}

void
limiter_add_ended(struct limiter *l, uint64_t n, bool ok, double duration_ms, int64_t now_ns)
{
	add_ended(l, &l->batch, (double)n, ok, duration_ms);
	if (!ok && is_timeout(l, duration_ms))
		l->timeout_ms = duration_ms;
	if (l->limit == 0)
		return;
	/* Calls from before the limit say nothing about it. */
	if (duration_ms > 1000 * seconds(l->since_ns, now_ns)) {
		add_ended(l, &l->backlog, (double)n, ok, duration_ms);
		return;
	}
	add_ended(l, &l->round, (double)n, ok, duration_ms);
	if (ok && !is_delayed(l, duration_ms))
		l->slow = (struct limiter_calls){ 0 };
	else if (l->slow.since_ns != 0)
		add_ended(l, &l->slow, (double)n, ok, duration_ms);
	else if (ok)
		l->slow.since_ns = now_ns;
}

/* Without a limit */

/* Adds successes that met no standing queue to the base latency and the normal goodput. */
static void
learn(struct limiter *l, double ok, double ok_ms, double elapsed_s)
{
	double memory = MAX(BASE_MEMORY_CALLS, BASE_MEMORY_S * normal_goodput(l));
	double kept = MIN(memory / (l->normal_ok + ok), 1);

	l->base_ms += (ok_ms / ok - l->base_ms) * ok / (l->normal_ok + ok);
	l->normal_ok = (l->normal_ok + ok) * kept;
	l->normal_s = (l->normal_s + elapsed_s) * kept;
}

static void
track_queue(struct limiter *l, int64_t now_ns)
{
	struct limiter_calls *q = &l->queued;
	const struct limiter_calls *b = &l->batch;
	double elapsed_s = seconds(q->since_ns, now_ns);

	l->latency_ms = b->ok_ms / b->ok;
	if (l->normal_ok >= BASE_CALLS && b->delayed >= 0.75 * b->ok) {
		q->ok += b->ok;
		q->ok_ms += b->ok_ms;
		if (elapsed_s < QUEUE_MAX_S || q->ok < CHANCE_CALLS)
			return;
		l->normal_ok = l->normal_s = 0;
		learn(l, q->ok, q->ok_ms, elapsed_s);
	} else if (q->ok < CHANCE_CALLS) {
		learn(l, q->ok + b->ok, q->ok_ms + b->ok_ms, elapsed_s);
	}
	*q = (struct limiter_calls){ .since_ns = now_ns };
	l->is_slow = false;
}

/* A dependency that has a queue works at its capacity. */
static double
queued_goodput(const struct limiter *l)
{
	return l->queued.ok / MAX(seconds(l->queued.since_ns, l->succeeded_ns), l->base_ms / 1000);
}

/* Returns true if the demand is significantly above twice `goodput`. The square root is the
 * standard deviation of random arrivals in a second. */
static bool
has_doubled(const struct limiter *l, double goodput)
{
	return l->demand >= 2 * goodput + 3 * sqrt(goodput);
}

/* Returns true if the demand is significantly below half of `goodput`. The queue then drains at
 * least half as fast as with a limit. Far less than the normal goodput means that the callers
 * report only outcomes, so that the demand is unknown. */
static bool
has_subsided(const struct limiter *l, double goodput)
{
	return l->demand + 3 * sqrt(goodput / 2) < goodput / 2 && l->demand > normal_goodput(l) / 2;
}

/* Returns true if it is too early to act on failures. A new limit rejects all calls until the
 * queue is gone, even if the overload has already ended. A queue that took twice its delay to
 * grow has less than twice the load, so waiting adds little to it. The failures must then first
 * last as long as the rejections would, beyond SURGE_DELAY_MS (the ski rental rule). */
static bool
may_drain(const struct limiter *l, int64_t now_ns)
{
	return l->queued.ok >= SURGE_CALLS &&
	    1000 * seconds(l->queued.since_ns, l->served_ns) >= 2 * l->latency_ms &&
	    1000 * seconds(l->served_ns, now_ns) < l->latency_ms - SURGE_DELAY_MS;
}

/* Returns true if the dependency serves more than usual, yet at most half of the demand, and
 * calls fail or soon will. */
static bool
is_surge(const struct limiter *l, int64_t now_ns)
{
	/* At threefold load, new calls time out when the answers take a third of the timeout. */
	double delay_ms = l->timeout_ms == 0 ? SURGE_DELAY_MS :
					       MIN(l->timeout_ms / 3, SURGE_DELAY_MS);
	double goodput;

	if (l->queued.ok < SURGE_CALLS)
		return false;
	goodput = queued_goodput(l);
	if (goodput < 1.1 * normal_goodput(l) || !has_doubled(l, goodput))
		return false;
	/* Once calls fail, the demand includes their retries. */
	if (l->failing >= FEW_LOST && may_drain(l, now_ns))
		return false;
	return (l->latency_ms >= l->base_ms + delay_ms && l->demand >= SURGE_FACTOR * goodput) ||
	    (l->failing >= MANY_FAIL && seconds(l->queued.since_ns, l->succeeded_ns) >= 1);
}

/* Returns true if a queue makes two thirds of the calls time out, so that a wrong limit loses
 * little. An agent with few calls may have seen no success from the queue. It then needs a run
 * of failures, and twice its usual demand. */
static bool
is_collapse(const struct limiter *l, int64_t now_ns)
{
	if (l->timing_out < 2.0 / 3)
		return false;
	/* Some slow calls succeed, but none behind a queue that outlasts the timeout. */
	if (l->is_slow && l->silent.failed < SLOW_FAILURES)
		return false;
	if (queue_explains(l, l->timeout_ms, now_ns))
		return !may_drain(l, now_ns) && !has_subsided(l, queued_goodput(l));
	return l->silent.failed >= CHANCE_CALLS && has_doubled(l, normal_goodput(l));
}

static void
begin_limit(struct limiter *l, int64_t now_ns)
{
	double goodput = l->queued.ok != 0 ? queued_goodput(l) : normal_goodput(l);

	l->limit = MIN(goodput * TARGET_FACTOR * l->base_ms / 1000 + 1, LIMIT_MAX);
	l->capacity = MAX(goodput, normal_goodput(l));
	l->since_ns = l->rejected_ns = l->ended_ns = now_ns;
	l->round = l->fitting = l->backlog = (struct limiter_calls){ .since_ns = now_ns };
	l->surge_goodput = is_surge(l, now_ns) ? goodput : 0;
	l->steady_ms = l->delayed_s = 0;
	l->increases = l->mistakes = 0;
	l->slow = (struct limiter_calls){ 0 };
	l->normal_ms = l->base_ms;
}

static void
detect_overload(struct limiter *l, int64_t now_ns)
{
	const struct limiter_calls *b = &l->batch;
	double ended = b->ok + b->failed;
	/* The shares cover a quarter of a second. Four calls take them to two thirds. */
	double weight = ended / (ended + MAX(3, normal_goodput(l) / 4));

	if (ended == 0)
		return;
	l->failing += weight * (b->failed / ended - l->failing);
	l->timing_out += weight * (b->timeouts / ended - l->timing_out);
	if (l->failing < MANY_FAIL)
		l->served_ns = now_ns;
	if (b->ok != 0)
		track_queue(l, now_ns);
	if (is_surge(l, now_ns) || is_collapse(l, now_ns))
		begin_limit(l, now_ns);
}

/* With a limit */

static void
end_limit(struct limiter *l, int64_t now_ns)
{
	l->base_ms = MIN(l->base_ms, l->normal_ms);
	l->limit = l->demand = l->failing = l->timing_out = 0;
	l->queued = (struct limiter_calls){ .since_ns = now_ns };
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
	if (l->steady_for_s < STEADY_S * (1 << l->mistakes))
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

	l->base_ms = l->latency_ms;
	l->limit = MIN(MAX(l->capacity * call_s, l->limit), 2 * l->limit);
	if (l->steady_s != 0)
		l->capacity = l->steady_ok / l->steady_s;
	l->steady_ms = l->delayed_s = 0;
}

/* Moves the limit half of the way to the one at which calls take `goal_ms`. Without a queue
 * that point is unknown, so the steps grow from a tenth to a half. */
static void
follow_latency(struct limiter *l, double goal_ms, double elapsed_s)
{
	double in_flight = MIN((l->round.ok_ms + l->round.failed_ms) / 1000 / elapsed_s, l->limit);

	if (l->latency_ms > 0.95 * goal_ms) {
		l->increases = 0;
		l->limit += ((in_flight + 1) * goal_ms / l->latency_ms - in_flight) / 2;
	} else if (l->round.rejected != 0 || l->limit < 4 * in_flight + FITTING_CALLS) {
		l->increases = MIN(l->increases + 1, 5U);
		l->limit += MAX(0.1 * l->increases * l->limit, 1);
	}
}

static void
end_round(struct limiter *l, int64_t now_ns)
{
	const struct limiter_calls *r = &l->round;
	double elapsed_s = seconds(r->since_ns, now_ns), ended = r->ok + r->failed;
	bool fits = r->rejected <= FEW_LOST * (r->rejected + ended);
	double weight = l->steady_ms == 0 ? 1 : r->ok / (r->ok + ROUND_CALLS / 4.0);
	double ok_ms = r->ok_ms / r->ok;
	/* A queue delays the successes too. Other timeouts do not depend on the limit. */
	double timeouts = is_delayed(l, ok_ms) || is_near_timeout(l, ok_ms) ? r->timeouts : 0;

	l->latency_ms += weight *
	    ((r->ok_ms + timeouts * l->timeout_ms) / (r->ok + timeouts) - l->latency_ms);
	/* The higher base was a queue after all. All agents see the timeouts, and return to
	 * the same base. */
	if (timeouts != 0 && l->base_ms > l->normal_ms) {
		l->base_ms = l->normal_ms;
		l->mistakes = MIN(l->mistakes + 1, (unsigned)MISTAKES_MAX);
	}
	l->delayed_s = is_delayed(l, l->latency_ms) ? l->delayed_s + elapsed_s : 0;
	if ((only_costs_goodput(l, elapsed_s) || l->delayed_s >= QUEUE_MAX_S) && !fits &&
	    l->latency_ms > l->base_ms)
		rebase(l);
	else
		follow_latency(l, MAX(target_ms(l), fits ? l->timeout_ms / 2 : 0), elapsed_s);
	/* The base was measured with a queue, or while the dependency was slower. */
	if (l->latency_ms < l->base_ms / DELAY_FACTOR)
		l->base_ms += (l->latency_ms - l->base_ms) * r->ok / (r->ok + BASE_MEMORY_CALLS);
	l->limit = MIN(MAX(l->limit, 1), LIMIT_MAX);
	l->fitting.ok += r->ok;
	if (!fits || is_delayed(l, l->latency_ms))
		l->fitting = (struct limiter_calls){ .since_ns = now_ns };
	l->round = (struct limiter_calls){ .since_ns = now_ns };
}

/* Returns true if the calls from before the limit show that it is not needed. After
 * timeouts, most of them succeed. After a surge, they succeed much faster than the supposed
 * capacity allows, as a batch of slow calls does, or the surge ends before any times out. */
static bool
was_false_alarm(const struct limiter *l, int64_t now_ns)
{
	/* Access logs deliver a second of outcomes at once. */
	double possible = l->surge_goodput * MAX(seconds(l->since_ns, now_ns), 1);

	if (l->surge_goodput == 0)
		return l->backlog.ok >= CHANCE_CALLS && l->backlog.ok > l->backlog.timeouts;
	if (l->backlog.timeouts == 0 && has_subsided(l, l->surge_goodput))
		return true;
	/* A surge has twice the demand, so the threshold lies between the two cases. */
	return l->backlog.ok > 1.5 * possible + 3 * sqrt(possible);
}

/* Returns true if the limit rejects nothing, or gets no outcomes to follow. At LIMIT_MAX, the
 * rejections have another cause, such as an ejected instance or `max_concurrency`. */
static bool
is_idle(const struct limiter *l, int64_t now_ns)
{
	return seconds(l->rejected_ns, now_ns) >= IDLE_S || l->limit >= LIMIT_MAX ||
	    seconds(l->ended_ns, now_ns) >= IDLE_S + MAX(l->timeout_ms, l->latency_ms) / 1000;
}

/* Returns true if calls at the usual demand still time out when a queue would have
 * drained. If the timeouts then return in full, the next limit stays. */
static bool
is_only_slow(const struct limiter *l, int64_t now_ns)
{
	double normal = normal_goodput(l);

	return !l->is_slow && l->slow.timeouts > l->slow.ok / 4 &&
	    is_near_timeout(l, l->latency_ms) &&
	    1000 * seconds(l->slow.since_ns, now_ns) >= SLOW_TIMEOUTS * l->timeout_ms &&
	    normal * l->timeout_ms / 1000 >= SLOW_COST * limiter_get(l) &&
	    l->demand < normal + 3 * sqrt(normal);
}

static void
adjust_limit(struct limiter *l, int64_t now_ns)
{
	struct limiter_calls *r = &l->round;
	double round_ms = 1000 * seconds(r->since_ns, now_ns);

	r->rejected += l->batch.rejected;
	if (l->batch.rejected != 0)
		l->rejected_ns = now_ns;
	if (l->batch.ok + l->batch.failed != 0)
		l->ended_ns = now_ns;
	if (r->ok != 0 &&
	    round_ms >= MAX(r->ok < ROUND_CALLS ? 1000 : ROUND_MIN_MS, r->ok_ms / r->ok)) {
		end_round(l, now_ns);
	} else if (r->ok == 0 && r->timeouts != 0 &&
	    2 * round_ms >= DRAIN_TIMEOUTS * l->timeout_ms) {
		l->limit = MAX(l->limit / 2, 1);
		*r = (struct limiter_calls){ .since_ns = now_ns };
	}
	if (is_only_slow(l, now_ns)) {
		l->is_slow = true;
		end_limit(l, now_ns);
	} else if (is_idle(l, now_ns) || was_false_alarm(l, now_ns) ||
	    (l->fitting.ok >= FITTING_CALLS && seconds(l->fitting.since_ns, r->since_ns) >= 1)) {
		end_limit(l, now_ns);
	}
}

void
limiter_commit(struct limiter *l, bool is_open, int64_t now_ns)
{
	if (is_open)
		l->ended_ns = now_ns;
	if (l->queued.since_ns == 0)
		l->queued.since_ns = l->batch.since_ns = now_ns;
	l->demand = l->demand * exp(-seconds(l->batch.since_ns, now_ns)) + l->batch.started +
	    (l->limit != 0 ? l->batch.rejected : 0);
	l->silent.started += l->batch.started;
	l->silent.failed += l->batch.failed;
	if (l->batch.ok != 0) {
		l->succeeded_ns = now_ns;
		l->silent = (struct limiter_calls){ .since_ns = now_ns };
	}
	if (l->limit == 0)
		detect_overload(l, now_ns);
	else
		adjust_limit(l, now_ns);
	l->batch = (struct limiter_calls){ .since_ns = now_ns };
}

uint32_t
limiter_enforce(struct limiter *l, bool is_open, bool (*policy_allows)(void *ctx), void *ctx,
    int64_t now_ns)
{
	bool had_limit = l->limit != 0;

	limiter_commit(l, is_open, now_ns);
	if (l->limit != 0 && (!had_limit || now_ns - l->asked_ns >= POLICY_MS * NS_PER_MS)) {
		l->is_allowed = policy_allows(ctx);
		l->asked_ns = now_ns;
	}
	return l->is_allowed ? limiter_get(l) : 0;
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
	/* A full queue also refuses calls at once. */
	if (l->limit != 0)
		duration_ms = MAX(duration_ms, l->timeout_ms);
	return queue_explains(l, duration_ms, now_ns) ||
	    (l->base_ms > 0 && duration_ms >= 0 && !is_delayed(l, duration_ms) &&
		awaits_answers(l, now_ns));
}
