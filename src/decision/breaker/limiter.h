/* The adaptive concurrency limit: how many calls one agent's callers may have in flight while
 * a dependency is overloaded. It has no I/O, so that agents and the simulator share it.
 *
 * There is no limit until a queue costs calls or is about to, because a queue that every caller
 * outwaits loses none. A queue delays all successes before calls time out, which tells an
 * overload from an outage, a hung endpoint or one faulty caller. The limit starts at goodput
 * times normal latency (Little's law), and follows the latency as in TCP Vegas.
 *
 *             successes               calls fail,               calls under the
 *            are delayed             or soon will                limit succeed
 *   NORMAL <-------------> QUEUED ----------------> DRAINING ------------------> REGULATING
 *      ^                                             |    ^                        |  |
 *      |                                             |    | it may be enforced,    |  |
 *      |                                             |    v or not                 |  |
 *      |                                             |  OBSERVING <----------------'  |
 *      |       the limit is not needed any more      |    |                           |
 *      '---------------------------------------------+----+---------------------------'
 *
 * DRAINING returns to QUEUED if the dependency turns out to drop waiting calls itself.
 *
 * Agents need no coordination: they wait in the same queue, so each converges to its share. */
#pragma once

#include "base/base.h"

enum limiter_phase {
	LIMITER_NORMAL, /* It learns the base latency and the normal goodput. */
	LIMITER_QUEUED, /* It measures the capacity, at which a dependency with a queue works. */
	LIMITER_OBSERVING, /* It counts the calls that a limit would reject. */
	LIMITER_DRAINING, /* There is a limit, and the calls from before it are still queued. */
	LIMITER_REGULATING, /* The limit follows the latency. */
};

struct limiter_calls { /* Sums over a period. */
	int64_t since_ns;
	double ok, ok_ms, ok_squares; /* The last sums the squared durations. */
	double failed, failed_ms;
	double delayed; /* Successes that seem to have waited in a queue. */
	double timeouts; /* Failures that took as long as those, or longer. */
	double started, rejected;
};

struct limiter { /* All zeros is a limiter without a limit or a history. */
	enum limiter_phase phase;
	int64_t now_ns; /* Time of the latest commit. */
	struct limiter_calls calls; /* Calls since the phase began. */
	double limit; /* Calls in flight for the whole agent; 0 = no limit. */
	double base_ms; /* The mean latency without a queue. */
	double base_squares; /* The mean of its square. */
	double latency_ms; /* The mean latency of recent successes. */
	double timeout_ms; /* The longest timeout of the last batch that had one, or 0. */
	double deadline_ms; /* The longest timeout that a caller has stated, or 0. */
	int64_t stated_ns; /* When it did so. */
	int64_t succeeded_ns; /* Time of the last success. */
	struct limiter_calls batch; /* Calls since the last commit. */
	struct limiter_calls silent; /* Calls since the last batch with a success. */
	/* Without a limit. */
	double normal_ok, normal_s; /* Decaying sums of successes and time without a queue. */
	double demand; /* Calls per second. */
	double failing, timing_out; /* Shares of the recent calls. */
	int64_t served_ns; /* When the youngest of the successful calls began. */
	int64_t learned_ns; /* The successes until then are part of the base, or never will be. */
	struct limiter_calls onset; /* The batch that began the phase QUEUED. */
	int64_t hung_ns; /* The last timeout of a call that a success had overtaken, or 0. */
	double slowest_ms; /* The longest of the recent successes. */
	int64_t slowest_ns; /* When it ended. */
	double dropped_ms; /* The wait of the last call that this queue dropped, or 0. */
	/* With a limit. */
	int64_t since_ns, rejected_ns; /* Its start, and the last rejection. */
	bool is_forbidden; /* The answer of `may_enforce` at `asked_ns`. */
	int64_t asked_ns;
	int64_t ended_ns; /* Time of the last outcome, or at which none was due. */
	double queued_goodput; /* The capacity that was measured before it. */
	double excess; /* Calls of the last batch above that capacity, while OBSERVING. */
	double capacity; /* The best goodput under it, in calls per second. */
	unsigned increases; /* Consecutive rounds without a queue. */
	struct limiter_calls round; /* Calls since the last adjustment. */
	struct limiter_calls fitting; /* Calls since the last round that rejected many. */
	double normal_ms; /* The base latency at its start. */
	double steady_ms, steady_for_s; /* The latency of the last rounds, and their duration. */
	double delayed_s; /* For how long every round has been delayed. */
	double steady_ok, steady_s; /* Decaying sums over those rounds. */
};

/* All times are from one clock that never goes back. */

/* Adds `n` calls that began to the current batch. */
void limiter_add_started(struct limiter *limiter, uint64_t n);

/* States that current calls may take `timeout_ms`; 0 means unknown. Of different timeouts the
 * longest counts, so that an impatient caller starts no limit until calls really fail. */
void limiter_add_timeout(struct limiter *limiter, double timeout_ms, int64_t now_ns);

/* Adds `n` calls that were not made. */
void limiter_add_rejected(struct limiter *limiter, uint64_t n);

/* Like limiter_add_ended(), for calls that failed with an answer that does not ask for less load,
 * such as status 500. They start no limit, because one caller can cause any number of them. */
void limiter_add_answered(struct limiter *limiter, uint64_t n, double duration_ms, int64_t now_ns);

/* Adds `n` calls that ended after `duration_ms`, which must not be negative. */
void limiter_add_ended(struct limiter *limiter, uint64_t n, bool ok, double duration_ms,
    int64_t now_ns);

/* Ends the batch, within which the order means nothing, and updates the limit. Call it at
 * least once a second while there is a limit. `is_open` says that the circuit admits almost no
 * calls, so that no outcomes are due. The limit then remains for its recovery. */
void limiter_commit(struct limiter *limiter, bool is_open, int64_t now_ns);

/* Commits the batch, and returns the limit to enforce, or 0. Calls `may_enforce` when a limit
 * starts, and then up to twice a second. */
uint32_t limiter_enforce(struct limiter *limiter, bool is_open, bool (*may_enforce)(void *ctx),
    void *ctx, int64_t now_ns);

/* Returns the limit in whole calls, or 0 if there is none. */
uint32_t limiter_get(const struct limiter *limiter);

/* Returns each of `processes` (at least 1) equal parts of `limit`, or 0 if that is 0. */
uint32_t limiter_divide(uint32_t limit, unsigned processes);

/* Returns true if a queue or slow answers explain a failure after `duration_ms`, which is
 * then no evidence of an outage. */
bool limiter_explains(const struct limiter *limiter, double duration_ms, int64_t now_ns);
