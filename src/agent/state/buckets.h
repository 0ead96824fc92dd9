/* What applications report, as closed one-second buckets.
 *
 * Outcomes are counted into the bucket of the second in which they arrive.
 * Each second the buckets that are over are closed into one report, numbered
 * within this start (epoch), for every controller. A key that was used within
 * the last ten minutes reports its silence too, so that a quiet agent is not
 * taken for a lost one.
 *
 * A key may be "KEY@INSTANCE": what was called, beside the circuit's key. */
#pragma once

#include "metrics/window/window.h"

enum {
	/* That one agent reports for: 1,000 circuits and 500 targets have room. */
	BUCKETS_KEYS_MAX = 2000,
	/* A key is forgotten after this silence. A target's stays longer: that
	 * nobody calls is said each second, or it would never shrink. */
	BUCKETS_IDLE_S = 600,
	BUCKETS_TARGET_IDLE_S = 7 * 86400,
	BUCKETS_MANY_KEYS = 400, /* keys; with more all go after OUTCOME_IDLE_S */
	BUCKETS_CLOCK_STEP_S = 3, /* the clock went back by more: it was set */
	OUTCOME_COUNT_MAX = 1000000, /* calls that one outcome may stand for */
	BUCKETS_SHARE_DIVISOR = 50000, /* as many as come in a second */
};
#define OUTCOME_DURATION_MAX_MS 86400000.0

struct outcome {
	bool error, slow, rejected, health;
	bool neutral; /* given up, or never made: it counts for nothing */
	double duration_ms; /* negative = not known */
	uint32_t count; /* calls like this one */
	/* Of a circuit: */
	uint64_t generation; /* of the word that let them through; 0 = unknown */
	bool stale; /* that word is old: it says nothing of the service now */
	bool told; /* that they were let through: outcomes_let() */
	uint32_t late; /* counted before, as outcomes_late() */
};

/* What was scraped from an endpoint has buckets of its own: the key is KEY, a new
 * line, and the endpoint (signal.h). */
struct buckets; /* all open buckets */

struct buckets *buckets_new(void);
void buckets_free(struct buckets *outcomes); /* NULL is fine */

/* Counts one outcome; false when OUTCOME_KEYS_MAX, or of this key in this second
 * SIGNAL_COUNT_MAX is reached; one that stands for many even before, so that
 * single calls of others are counted. */
bool buckets_add_outcome(struct buckets *outcomes, struct str key,
    const struct outcome *outcome, int64_t now_s);
/* Calls of a circuit that were let through. */
void buckets_add_admitted(struct buckets *outcomes, struct str key,
    uint64_t generation, uint32_t n, int64_t now_s);
/* Calls that have not ended and count as slow from now on; `told` as above. */
void buckets_add_hung(struct buckets *outcomes, struct str key,
    uint64_t generation, uint32_t n, bool told, int64_t now_s);
/* Calls of which nobody will say how they ended. */
void buckets_add_abandoned(struct buckets *outcomes, struct str key,
    uint64_t generation, uint32_t n, int64_t now_s);
/* How probes of a half-open circuit ended, of the newest generation; they are
 * counted as calls as well. */
void buckets_add_probes(struct buckets *outcomes, struct str key,
    uint64_t generation, uint64_t ok, uint64_t failed, int64_t now_s);
/* What sources count in this second was let through under this word. */
void buckets_set_collector_generation(struct buckets *outcomes, struct str key,
    uint64_t generation, int64_t now_s);
/* Counts sums and latencies of whatever source, whose gauges are sums over
 * their n; false as above. */
bool buckets_add_sums(struct buckets *outcomes, struct str key,
    const struct signal_sums *sums, const struct hist_pair *latency,
    size_t n_latency, int64_t now_s);
/* Gauges of a key: negative = not given. The last one of a second counts. */
bool buckets_set_utilization(struct buckets *outcomes, struct str key, double cpu,
    double memory, int64_t now_s);
/* Gauges by name; the last one of a second counts. False as above, and where the
 * key has more than SIGNAL_GAUGES_MAX in a second. */
bool buckets_set_gauges(struct buckets *outcomes, struct str key,
    const struct signal_gauge *gauges, size_t n, int64_t now_s);
/* Was anything said of the key lately? */
bool buckets_has_key(const struct buckets *outcomes, struct str key);
/* Closes what is older than `now_s` and returns it as an array of buckets as
 * in signal.h; an empty array when there is nothing to say. */
struct value buckets_flush(struct buckets *outcomes, struct arena *arena,
    int64_t now_s);
