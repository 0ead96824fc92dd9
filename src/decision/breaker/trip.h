/* One agent's breaker: the state machine of state_machine.c with a fleet of one. It has
 * no I/O, so that agents and the simulator share it. Two triggers open it:
 *
 * - The fast trip, an improbable run of failures. The dependency is dead, so one probe at a
 *   time suffices, and any successful call closes the breaker.
 * - The error rate. Some calls succeed anyway, so a round of probes decides.
 *
 * Once the controllers confirm the outage (outage.c), the agents take turns to probe. */
#pragma once

#include "api/row/row.h"
#include "decision/breaker/breaker.h"

/* A tripped agent reports its run of failures every second, as failed probes of this
 * generation. No circuit ever reaches it. */
#define TRIP_GENERATION (METRIC_INSTANCE_GEN_MIN - 1)

enum { TRIP_POLICY_PAUSE_MS = 100 }; /* Between evaluations of a policy that refuses. */

struct trip_schedule { /* One agent's turns to probe during a confirmed outage. */
	int64_t since_ns; /* Start of the outage; 0 if there is none. */
	int64_t first_ns; /* The first turn; 0 if only other agents have turns. */
	int64_t cycle_ns; /* Time between turns; 0 if no other agent probes. */
};

struct trip { /* All zeros is a closed breaker without history. */
	struct breaker breaker;
	struct str key; /* Seeds the jitter. */
	bool by_rate; /* The error rate opened it, and it has not closed since. */
	bool last_failed; /* The last call failed. Unlike `run`, this outlasts trip_close(). */
	uint64_t probes_ok, probes_failed; /* With `by_rate`: outcomes of this generation. */
	int64_t succeeded_ns; /* Time of the last successful call. */
	uint64_t run; /* Consecutive failures. */
	unsigned failed_probes;
	double short_rate, long_rate; /* Moving averages of the error rate before the run. */
	double peak_rate; /* The highest short average of a recent partial failure, or 0. */
	int64_t peak_ns; /* When that failure was last seen. */
	struct trip_schedule schedule;
	int64_t announced_ns; /* Start of the last opening that trip_announce() returned. */
	struct arena *scratch; /* For the state machine's texts; NULL while closed. */
};

/* Frees the memory of a breaker in any state. */
void trip_fini(struct trip *trip);

/* Returns the schedule of `agent`, given the fields of a breaker's row. */
struct trip_schedule trip_schedule_read(enum row_state state, int64_t since_ns,
    int64_t open_until_ns, const struct row_permits *permits, struct str agent);

/* Returns the consecutive failures that trip the breaker, or UINT64_MAX if it is off. */
uint64_t trip_threshold(const struct trip *trip, const struct breaker_settings *settings);

/* Records calls that ended in unknown order. Returns true if the breaker is closed and
 * has reached its threshold; call trip_open() if the policy agrees. */
bool trip_record(struct trip *trip, const struct breaker_settings *settings, uint64_t ok,
    uint64_t failed, int64_t now_ns);

/* Opens a closed breaker because of its run of failures. */
void trip_open(struct trip *trip, const struct breaker_settings *settings, int64_t now_ns);

/* Call it when a call is rejected, which shows that callers obey the breaker. Returns true once
 * for each fast trip, with a bucket of `key` for a report that is sent at once. */
bool trip_announce(struct trip *trip, struct str key, int64_t now_ns, struct metric_bucket *ret);

/* Opens a closed breaker because of its error rate. */
void trip_open_by_rate(struct trip *trip, const struct breaker_settings *settings, int64_t now_ns);

/* Returns the number of probes that a half-open breaker admits. */
uint32_t trip_permits(const struct trip *trip, const struct breaker_settings *settings);

/* Closes the breaker and ends the run of failures. */
void trip_close(struct trip *trip, int64_t now_ns);

/* Applies the current schedule, the probes' outcomes and the passage of time. */
void trip_advance(struct trip *trip, const struct breaker_settings *settings,
    const struct trip_schedule *schedule, int64_t now_ns);

/* Returns when an open breaker admits its next probe, or INT64_MAX if it has no turn and its
 * last call failed. */
int64_t trip_next_probe_ns(const struct trip *trip);
