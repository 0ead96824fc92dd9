/* Finds the concurrency limit (limiter.h).
 *
 * Rejected designs: a permanent limit (it rejects bursts and batch jobs that would succeed);
 * the minimum latency as the base (varying calls then look like a queue); a limit from the
 * controllers (their three seconds of delay queue six seconds of work at threefold load).
 *
 * Invariants (tests/unit/decision/breaker/test_limiter.c):
 * 1. Errors or a constant latency alone never start a limit.
 * 2. A limit that lowers the goodput, but not the latency, is raised again.
 * 3. A limit ends at most IDLE_S after the last rejection, or after outcomes were last due. */
#include "decision/breaker/limiter.h"

#include <math.h>

enum {
	BASE_CALLS = 5, /* Successes before the base latency counts as known. */
	BASE_MEMORY_CALLS = 32, /* It averages at least this many, and... */
	BASE_MEMORY_S = 30, /* ...those of this time. */
	DELAY_MIN_MS = 20, /* Scheduling alone causes shorter delays. */
	CHANCE_CALLS = 8, /* Fewer delayed successes in a row are ordinary variation. */
	QUEUE_MAX_S = 60, /* A delay that costs no calls for this long is the new base. */
	SURGE_CALLS = 20, /* Successes that show the capacity before any call times out. */
	/* The delay at which a surge is limited while the timeout is unknown. At threefold
	 * load, six seconds of work are queued by then. */
	SURGE_DELAY_MS = 2000,
	/* At N times the capacity, N timeouts of work are queued when the first call times
	 * out. The dependency gets this many to answer again. */
	DRAIN_TIMEOUTS = 5,
	ROUND_MIN_MS = 200, /* Just below the clients' report interval. */
	ROUND_CALLS = 8, /* A round with fewer successes lasts at least a second. */
	STEADY_S = 4, /* Time in which the limits of several agents converge to equal shares. */
	MISTAKES_MAX = 4, /* Doublings of that time. */
	FITTING_CALLS = 16, /* Calls that must fit, for a second, to end the limit. */
	IDLE_S = 10,
	ANSWER_WAIT_S = 10, /* Bounds the effect of calls whose outcomes were lost. */
	TARGET_SLACK_MS = 2, /* Keeps jitter from counting as a queue at a fast dependency. */
	LIMIT_MAX = 1000000,
};
#define DELAY_FACTOR 1.5 /* Multiple of the base latency from which a call is delayed. */
#define TARGET_FACTOR 1.1 /* The queue that keeps a dependency busy, with one call more. */
#define FEW_REJECTED 0.1 /* Below this share, a longer queue can still save the calls. */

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
	return TARGET_FACTOR * l->base_ms + TARGET_SLACK_MS;
}

/* One delayed success may be chance, unless its delay or the demand is twice as high. */
static bool
has_queue(const struct limiter *l)
{
	return l->queued.ok >= 2 || (l->queued.ok >= 1 &&
	    (is_delayed(l, l->latency_ms / 2) || l->demand >= 2 * normal_goodput(l)));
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

void
limiter_note_open(struct limiter *l, int64_t now_ns)
{
	l->ended_ns = now_ns;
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
	/* Calls from before the limit say nothing about it. */
	if (l->limit != 0)
		add_ended(l, duration_ms <= 1000 * seconds(l->since_ns, now_ns) ? &l->round :
		    &l->backlog, (double)n, ok, duration_ms);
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
}

/* A dependency that has a queue works at its capacity. */
static double
queued_goodput(const struct limiter *l)
{
	return l->queued.ok / MAX(seconds(l->queued.since_ns, l->succeeded_ns), l->base_ms / 1000);
}

/* Returns true if the dependency serves more than usual, yet at most half of the demand, and
 * calls fail or soon will. */
static bool
is_surge(const struct limiter *l)
{
	double delay_ms = l->timeout_ms == 0 ? SURGE_DELAY_MS :
	    MIN(l->timeout_ms / 3, SURGE_DELAY_MS);
	double goodput;

	if (l->queued.ok < SURGE_CALLS)
		return false;
	goodput = queued_goodput(l);
	/* The square root is the standard deviation of random arrivals in a second. */
	return goodput >= 1.1 * normal_goodput(l) && l->demand >= 2 * goodput + 3 * sqrt(goodput) &&
	    (l->latency_ms >= l->base_ms + delay_ms ||
	    (l->failing >= 1.0 / 3 && seconds(l->queued.since_ns, l->succeeded_ns) >= 1));
}

static void
begin_limit(struct limiter *l, int64_t now_ns)
{
	double goodput = l->queued.ok != 0 ? queued_goodput(l) : normal_goodput(l);

	l->limit = MIN(goodput * target_ms(l) / 1000 + 1, LIMIT_MAX);
	l->capacity = MAX(goodput, normal_goodput(l));
	l->since_ns = l->rejected_ns = l->ended_ns = now_ns;
	l->round = l->fitting = l->backlog = (struct limiter_calls){ .since_ns = now_ns };
	l->surge_goodput = is_surge(l) ? goodput : 0;
	l->steady_ms = 0;
	l->increases = l->mistakes = 0;
	l->normal_ms = l->base_ms;
}

static void
detect_overload(struct limiter *l, bool is_trial, int64_t now_ns)
{
	const struct limiter_calls *b = &l->batch;
	double ended = b->ok + b->failed;
	/* The shares cover a quarter of a second. Four calls take them to two thirds. */
	double weight = ended / (ended + MAX(3, normal_goodput(l) / 4));

	l->demand = l->demand * exp(-seconds(b->since_ns, now_ns)) + b->started;
	if (ended == 0)
		return;
	l->failing += weight * (b->failed / ended - l->failing);
	l->timing_out += weight * (b->timeouts / ended - l->timing_out);
	if (b->ok != 0)
		track_queue(l, now_ns);
	/* If two thirds of the calls time out, a wrong limit loses little. */
	if (is_surge(l) || (l->timing_out >= 2.0 / 3 &&
	    (is_trial || queue_explains(l, l->timeout_ms, now_ns))))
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
	l->capacity = l->steady_ok / l->steady_s;
	l->steady_ms = 0;
}

/* Moves the limit half of the way to the one at which calls take `goal_ms`. Without a queue
 * that point is unknown, so the steps grow from a tenth to a half. */
static void
follow_latency(struct limiter *l, double goal_ms, double elapsed_s)
{
	double in_flight = MIN((l->round.ok_ms + l->round.failed_ms) / 1000 / elapsed_s, l->limit);
	double at_capacity = 0.95 * l->capacity * l->latency_ms / 1000;

	if (l->latency_ms > 0.95 * goal_ms) {
		l->increases = 0;
		l->limit += ((in_flight + 1) * goal_ms / l->latency_ms - in_flight) / 2;
		/* A small delay may be a busy caller's own, and must not cost goodput. */
		if (!is_delayed(l, l->latency_ms))
			l->limit = MAX(l->limit, MIN(l->limit + 1, at_capacity));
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
	bool fits = r->rejected <= FEW_REJECTED * (r->rejected + ended);
	double weight = l->steady_ms == 0 ? 1 : r->ok / (r->ok + ROUND_CALLS / 4.0);

	l->latency_ms += weight * ((r->ok_ms + r->timeouts * l->timeout_ms) /
	    (r->ok + r->timeouts) - l->latency_ms);
	/* The higher base was a queue after all. All agents see the timeouts, and return to
	 * the same base. */
	if (r->timeouts != 0 && l->base_ms > l->normal_ms) {
		l->base_ms = l->normal_ms;
		l->mistakes = MIN(l->mistakes + 1, (unsigned)MISTAKES_MAX);
	}
	if (only_costs_goodput(l, elapsed_s) && !fits && l->latency_ms > l->base_ms)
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

/* Returns true if the calls from before the limit show that there was no queue. After
 * timeouts, most of them succeed. After a surge, they succeed much faster than the supposed
 * capacity allows, as a batch of slow calls does. */
static bool
was_false_alarm(const struct limiter *l, int64_t now_ns)
{
	/* Access logs deliver a second of outcomes at once. */
	double possible = l->surge_goodput * MAX(seconds(l->since_ns, now_ns), 1);

	if (l->surge_goodput == 0)
		return l->backlog.ok >= CHANCE_CALLS && l->backlog.ok > l->backlog.timeouts;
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
	if (r->ok != 0 && round_ms >= MAX(r->ok < ROUND_CALLS ? 1000 : ROUND_MIN_MS,
	    r->ok_ms / r->ok)) {
		end_round(l, now_ns);
	} else if (r->ok == 0 && r->timeouts != 0 &&
	    2 * round_ms >= DRAIN_TIMEOUTS * l->timeout_ms) {
		l->limit = MAX(l->limit / 2, 1);
		*r = (struct limiter_calls){ .since_ns = now_ns };
	}
	if (is_idle(l, now_ns) || was_false_alarm(l, now_ns) ||
	    (l->fitting.ok >= FITTING_CALLS && seconds(l->fitting.since_ns, r->since_ns) >= 1))
		end_limit(l, now_ns);
}

void
limiter_commit(struct limiter *l, bool is_trial, int64_t now_ns)
{
	if (l->queued.since_ns == 0)
		l->queued.since_ns = l->batch.since_ns = now_ns;
	l->silent.started += l->batch.started;
	l->silent.failed += l->batch.failed;
	if (l->batch.ok != 0) {
		l->succeeded_ns = now_ns;
		l->silent = (struct limiter_calls){ .since_ns = now_ns };
	}
	if (l->limit == 0)
		detect_overload(l, is_trial, now_ns);
	else
		adjust_limit(l, now_ns);
	l->batch = (struct limiter_calls){ .since_ns = now_ns };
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
	return queue_explains(l, duration_ms, now_ns) || (l->base_ms > 0 && duration_ms >= 0 &&
	    !is_delayed(l, duration_ms) && awaits_answers(l, now_ns));
}
