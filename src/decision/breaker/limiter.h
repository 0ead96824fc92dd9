/* The adaptive concurrency limit: how many calls one agent's callers may have in flight while
 * a dependency is overloaded. It has no I/O, so that agents and the simulator share it.
 *
 * There is no limit until a queue costs calls, because a queue that every caller outwaits
 * loses none. A queue delays all successes before calls time out, which tells an overload from
 * an outage. The limit then starts at goodput times normal latency (Little's law), follows the
 * latency as in TCP Vegas, and ends when calls fit again.
 *
 * Agents need no coordination: they wait in the same queue, so each converges to its share. */
#pragma once

#include "base/base.h"

struct limiter_calls { /* Sums over a period. */
	int64_t since_ns;
	double ok, ok_ms;
	double failed, failed_ms;
	double delayed; /* Successes that seem to have waited in a queue. */
	double timeouts; /* Failures that took as long as those, or longer. */
	double started, rejected;
};

struct limiter { /* All zeros is a limiter without a limit or a history. */
	double limit; /* Calls in flight for the whole agent; 0 = no limit. */
	double base_ms; /* The mean latency without a queue. */
	double latency_ms; /* The mean latency of recent successes. */
	double timeout_ms; /* The duration of the last call that timed out, or 0. */
	int64_t succeeded_ns; /* Time of the last success. */
	struct limiter_calls batch; /* Calls since the last commit. */
	struct limiter_calls silent; /* Calls since the last batch with a success. */
	/* Without a limit. */
	double normal_ok, normal_s; /* Decaying sums of successes and time without a queue. */
	double demand; /* Calls per second. */
	double failing, timing_out; /* Shares of the recent calls. */
	int64_t served_ns; /* The last time at which few calls failed. */
	struct limiter_calls queued; /* Successes since the last one without a delay. */
	bool is_slow; /* A limit did not remove the current delay. */
	/* With a limit. */
	int64_t since_ns, rejected_ns; /* Its start, and the last rejection. */
	bool is_allowed; /* The policy's answer at `asked_ns`. */
	int64_t asked_ns;
	int64_t ended_ns; /* Time of the last outcome, or at which none was due. */
	double surge_goodput; /* The supposed capacity if a surge began it; 0 if timeouts did. */
	struct limiter_calls backlog; /* Calls that began before it. */
	struct limiter_calls slow; /* Its calls since the first of a run of delayed successes. */
	double capacity; /* The best goodput under it, in calls per second. */
	unsigned increases; /* Consecutive rounds without a queue. */
	struct limiter_calls round; /* Calls since the last adjustment. */
	struct limiter_calls fitting; /* Calls since the last round that rejected many. */
	double normal_ms; /* The base latency at its start. */
	unsigned mistakes; /* Higher bases that led to timeouts. */
	double steady_ms, steady_for_s; /* The latency of the last rounds, and their duration. */
	double delayed_s; /* For how long every round has been delayed. */
	double steady_ok, steady_s; /* Decaying sums over those rounds. */
};

/* All times are from one clock that never goes back. */

/* Adds `n` calls that began to the current batch. */
void limiter_add_started(struct limiter *limiter, uint64_t n);

/* Adds `n` calls that were not made. */
void limiter_add_rejected(struct limiter *limiter, uint64_t n);

/* Adds `n` calls that ended after `duration_ms`, which must not be negative. */
void limiter_add_ended(struct limiter *limiter, uint64_t n, bool ok, double duration_ms,
    int64_t now_ns);

/* Ends the batch, within which the order means nothing, and updates the limit. Call it at
 * least once a second while there is a limit. `is_open` says that the circuit admits almost no
 * calls, so that no outcomes are due. The limit then remains for its recovery. */
void limiter_commit(struct limiter *limiter, bool is_open, int64_t now_ns);

/* Commits the batch, and returns the limit to enforce, or 0. Calls `policy_allows` when a limit
 * starts, and then up to twice a second. */
uint32_t limiter_enforce(struct limiter *limiter, bool is_open, bool (*policy_allows)(void *ctx),
    void *ctx, int64_t now_ns);

/* Returns the limit in whole calls, or 0 if there is none. */
uint32_t limiter_get(const struct limiter *limiter);

/* Returns each of `processes` (at least 1) equal parts of `limit`, or 0 if that is 0. */
uint32_t limiter_divide(uint32_t limit, unsigned processes);

/* Returns true if a queue or slow answers explain a failure after `duration_ms`, which is
 * then no evidence of an outage. */
bool limiter_explains(const struct limiter *limiter, double duration_ms, int64_t now_ns);
