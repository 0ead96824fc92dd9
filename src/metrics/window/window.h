/* The front door of signal: what agents report, as sliding windows.
 *
 * Pure: time comes in as seconds since 1970, nothing reads a clock, and the
 * same reports in any order give the same windows. An agent closes a bucket a
 * second for each key (a target or a circuit) and sends reports of buckets
 * numbered within its epoch, so that repeats and late ones do no harm.
 *
 * Per key there are running sums by the second for SIGNAL_SECONDS and by ten
 * seconds for the longest window that is watched, each ten with a histogram of
 * latencies; per agent and key only sums, and for as long as ten seconds can be
 * added to (then of one agent at most) a histogram. Reading a window costs the same
 * whatever its length.
 *
 * What is not known is no zero: seconds that this controller did not listen
 * through are holes, and a window knows how many of its seconds are none. */
#pragma once

#include "metrics/window/hist.h"
#include "value/value.h"

enum {
	SIGNAL_SECONDS = 60, /* windows up to this are exact to the second */
	SIGNAL_TEN_S = 10, /* longer ones begin at a multiple of this */
	SIGNAL_WINDOW_MAX_S = 3600,
	SIGNAL_WINDOWS_MAX = 4, /* watched, of one key */
	SIGNAL_LATE_MAX_S = 60, /* older buckets are dropped */
	SIGNAL_AHEAD_MAX_S = 2, /* later ones are moved to now */
	SIGNAL_KEEP_MIN_S = 140, /* of keys that nobody watches, or */
	SIGNAL_KEEP_S = 600, /* where nothing was ever watched */
	SIGNAL_PAST_MAX_S = 36, /* windows that end so long ago can be read */
	SIGNAL_SKEW_MAX_S = 2, /* clocks that differ more are told of */
	SIGNAL_SKEW_SETTLE_S = 15, /* before a slow clock is believed */
	SIGNAL_NOW_S = 10, /* an agent heard within this reports "now" */
	SIGNAL_SEEN_S = 600, /* and is expected for this long */
	SIGNAL_SEQ_BITS = 128, /* reports that may overtake each other */
	SIGNAL_EPOCHS = 4, /* starts of an agent that are told apart */
	SIGNAL_CAP_AGENTS = 4, /* from so many on one agent's share is capped */
	SIGNAL_WHOLE_PERCENT = 90, /* of a window known: it can be judged by */
	SIGNAL_AGENTS_MAX = 10000, /* in a fleet */
	SIGNAL_AGENTS_PER_KEY_MAX = 10000,
	SIGNAL_KEYS_MAX = 40000, /* watched ones and others */
	SIGNAL_UNKNOWN_MAX = 4000, /* keys that nobody watches */
	SIGNAL_UNKNOWN_PER_AGENT_MAX = 500, /* of which one agent brought */
	SIGNAL_BOUND_MAX = 256, /* names of agents that a key is bound to */
	SIGNAL_BUCKETS_MAX = 5000, /* of one report */
	SIGNAL_NAME_MAX = 256, /* bytes of a key or an agent's id */
	SIGNAL_GAUGES_MAX = 8, /* by name, of one key */
	SIGNAL_GAUGE_NAME_MAX = 64, /* bytes */
	SIGNAL_ZONES_MAX = 100, /* or instances, of one key */
	SIGNAL_ZONE_MAX = 64, /* bytes of a zone's or an instance's name */
	SIGNAL_FLOWS_MAX = 4, /* words of a circuit, of one key and second */
};
/* The largest count or gauge that is believed. */
#define SIGNAL_COUNT_MAX UINT64_C(1000000000)
#define SIGNAL_GAUGE_MAX 1e6
#define SIGNAL_NUMBER_MAX 1e15 /* of a gauge by name, either way */

#define SIGNAL_UNSURE '?'

/* Sums of one slot or of a whole window. */
struct signal_sums {
	uint64_t requests; /* completed calls, own rejections excluded */
	uint64_t errors; /* of those */
	uint64_t slow; /* of those */
	uint64_t rejected; /* turned away by the breaker itself */
	uint64_t health; /* health checks: counted nowhere else */
	double cpu_sum, memory_sum; /* of gauges, shares of the limit */
	uint64_t cpu_n, memory_n;
};

/* A number that somebody gave a name to: the depth of a queue ... Below zero it is
 * taken for "not known", which is what most exporters mean by -1. */
struct signal_gauge {
	struct str name;
	double value;
};
/* How the values of several agents become one. */
enum signal_merge { SIGNAL_SUM, SIGNAL_MAX, SIGNAL_LAST };

/* What became of a circuit's calls in one second: each counts as let or denied
 * when it asks, once as good, failed or late when that is known, and as ended.
 * Ended ones that are none of the three had no outcome (a caller that gave up,
 * a probe never sent), or were late before. */
struct signal_flow {
	uint64_t let; /* through */
	uint64_t denied;
	uint64_t good; /* ended well, and in time */
	uint64_t failed; /* before they were late */
	uint64_t late; /* as soon as they have lasted too long */
	uint64_t answered; /* ended well, late or not */
	uint64_t ended;
};
/* Those that were let through, or denied, under one word of the circuit; 0 =
 * nobody knows under which. */
struct signal_word {
	uint64_t generation;
	struct signal_flow flow;
};

/* Words of the circuit of one instance have generations from here on; they are
 * whole numbers in any JSON reader. */
#define SIGNAL_INSTANCE (UINT64_C(1) << 48)

/* What one agent saw of one key in one second. */
struct signal_bucket {
	struct str key;
	struct str instance; /* of the service, that was called; "" = not known */
	int64_t start_s;
	struct signal_sums sums;
	const struct hist_pair *latency; /* microseconds, ascending index */
	size_t n_latency;
	/* Outcomes of the half-open circuit's probes, which are calls as well:
	 * of this generation of permits. 0 = none. */
	uint64_t probe_generation, probes_ok, probes_failed;
	const struct signal_gauge *gauges; /* at most SIGNAL_GAUGES_MAX */
	size_t n_gauges;
	/* "" or the endpoint that all of it was scraped from. Where several
	 * agents tell of one it counts once, but not where its name begins with
	 * SIGNAL_UNSURE: there may be more of that name. */
	struct str endpoint;
	/* At most SIGNAL_FLOWS_MAX; none where only ended calls are known. */
	const struct signal_word *words;
	size_t n_words;
};

struct signal_report {
	struct str agent;
	struct str region; /* keys must be of it; "" = any */
	struct str zone; /* the agent's; "" = none */
	uint64_t epoch, seq;
	int64_t sent_s; /* the agent's clock; 0 = not known */
	bool bye; /* its last: the agent stops on purpose */
	const struct signal_bucket *buckets;
	size_t n_buckets;
};

/* Reads the fields of a REPORT message: {agent, region, zone, epoch, seq, time,
 * bye, buckets: [{key, instance, endpoint, start, requests, errors, slow, rejected, health, hist:
 * [index, count, index, ...], cpu, memory, gauges: {name: number},
 * probe_generation, probes_ok, probes_failed, flows: [[generation, let, denied,
 * good, failed, late, answered, ended], ...]}]}. All of it lives in `arena`.
 * ERR_INVAL with the field's name for anything that is not a plausible number:
 * negative (but for gauges), not finite, more errors than requests, past
 * SIGNAL_COUNT_MAX. Latencies may be of calls that are counted elsewhere. */
MUST_CHECK enum err signal_report_parse(struct arena *arena,
    struct value fields, struct signal_report *ret, struct diag *diag);
/* The bucket as such a map, for the sender. */
struct value signal_bucket_value(struct arena *arena,
    const struct signal_bucket *bucket);

struct fleet; /* all windows of one controller */

struct fleet *fleet_new(void);
void fleet_free(struct fleet *fleet); /* NULL is fine */

enum signal_taken {
	SIGNAL_TAKEN, /* at least one bucket counted */
	SIGNAL_REPEATED, /* this report was taken before */
	SIGNAL_TOO_LATE, /* every bucket was */
	SIGNAL_UNBOUND, /* every bucket is of a key that is not the agent's */
	SIGNAL_FULL, /* a limit of the fleet was reached */
};
/* Adds a report at `now_s`. The agent's clock is the newest that any of its
 * reports of the last minute showed: where it differs from ours by more than
 * SIGNAL_SKEW_MAX_S, its buckets are moved by as much. */
enum signal_taken fleet_add(struct fleet *fleet,
    const struct signal_report *report, int64_t now_s);
/* Of this key two agents scrape the same endpoint; tells each endpoint once. What
 * it points to lives until the fleet changes. */
struct signal_twice {
	const char *endpoint, *agents[2];
	bool sure; /* it counts once; else it may be another one */
};
bool fleet_twice(struct fleet *fleet, struct str key, struct signal_twice *ret);
/* This start of the agent said goodbye: it is expected no more. */
void fleet_goodbye(struct fleet *fleet, struct str agent, uint64_t epoch);
/* Forgets keys and agents that nobody spoke of for SIGNAL_SEEN_S. */
void fleet_expire(struct fleet *fleet, int64_t now_s);
/* Called every second: this controller is listening. What lies between two
 * calls that are more than a few seconds apart is a hole, and so is all before
 * the first; unless it is never called. A second of a hole becomes known when
 * at least half of the agents report it late. Where the clock went back by more
 * than SIGNAL_PAST_MAX_S, everything begins anew. */
void fleet_listen(struct fleet *fleet, int64_t now_s);

struct signal_counts {
	uint64_t taken, repeated, late, ahead, unbound, full; /* buckets */
	size_t agents, keys, unknown; /* unknown: keys that nobody watches */
	size_t skewed; /* agents whose clock is off */
	unsigned known_s; /* seconds of the last hour that are no hole */
};
struct signal_counts fleet_counts(const struct fleet *fleet, int64_t now_s);
/* By how many seconds the agent's clock is ahead of ours; 0 within
 * SIGNAL_SKEW_MAX_S, and for agents that are not known. */
int64_t fleet_skew(const struct fleet *fleet, struct str agent);

/* -- what is watched ------------------------------------------------------ */

/* A key of which windows will be read. Without, a key keeps
 * SIGNAL_KEEP_MIN_S, or SIGNAL_KEEP_S as long as no key is watched. */
struct signal_watch {
	struct str key;
	unsigned windows_s[SIGNAL_WINDOWS_MAX]; /* up to SIGNAL_WINDOW_MAX_S */
	size_t n_windows;
	/* The agents that may report it; none = all of the key's region. */
	const struct str *agents;
	size_t n_agents;
	/* Gauges by name that are kept; those of other names are not. */
	struct {
		struct str name;
		enum signal_merge merge;
	} gauges[SIGNAL_GAUGES_MAX];
	size_t n_gauges;
	bool by_zone; /* each zone has windows of its own, too: fleet_zones */
	bool by_instance; /* or each instance */
};
/* All watches are said anew, between begin and end; a key may be in several,
 * whose windows and agents add up. Those not said are watched no more. */
void fleet_watch_begin(struct fleet *fleet);
void fleet_watch(struct fleet *fleet, const struct signal_watch *watch);
void fleet_watch_end(struct fleet *fleet);

/* -- zones ---------------------------------------------------------------- */

/* Of a key that is watched by zone, what the agents of one zone report stands
 * under a key of its own, which can be read like any other; no agent can report
 * it. Those without a zone have one, too: "". It is the same with instances, but
 * for calls of which the instance is not known: they count for the key alone. */
enum { SIGNAL_ZONE_KEY_MAX = SIGNAL_NAME_MAX + SIGNAL_ZONE_MAX + 2 };
/* Writes "KEY@ZONE" to `buffer`. */
struct str signal_zone_key(char buffer[SIGNAL_ZONE_KEY_MAX], struct str key,
    struct str zone);
/* The zones, or instances, that were heard of the key, by name, "" not among them; at most
 * SIGNAL_ZONES_MAX. Names are borrowed from the fleet. */
size_t fleet_zones(const struct fleet *fleet, struct str key,
    struct str zones[SIGNAL_ZONES_MAX]);

/* -- reading -------------------------------------------------------------- */

struct signal_stats {
	struct signal_sums sums;
	double coverage; /* 0 to 1; 1 where no agent is expected */
	unsigned agents_now, agents_seen;
	unsigned window_s;
	unsigned known_s; /* seconds of the window that are no hole */
	/* The agent whose share was more than that of all others, and was
	 * counted as theirs; NULL = none. So it is with calls, gauges, and
	 * latencies, of which those of the tens go in which it has most, of
	 * all lengths the same share: no agent is more than half of a
	 * percentile's calls. */
	const char *capped;
	bool known; /* was the key ever reported? */
	/* Calls that were not reported: an agent that is expected and silent
	 * counts with its own mean of the last minute in which it was heard. No
	 * agent has more of these than all others called. */
	double unheard;
	/* Gauges by name that are known. Of each agent that did not go the
	 * mean over the window, of SIGNAL_SECONDS at most, or what it said last
	 * in those; then the sum of these, or the largest, or the newest of
	 * all. Of a sum one agent's share is capped. */
	struct {
		const char *name; /* borrowed from the fleet */
		double value;
		double filled; /* of a sum, with those of silent agents */
	} gauges[SIGNAL_GAUGES_MAX];
	size_t n_gauges;
	uint64_t gauge_samples;
	/* Empty for windows of which no call is known; of a key that is not
	 * known its counts are not even cleared. */
	struct hist latency;
};
/* The window of `window_s` seconds that ends before `at_s`. Latencies come
 * from the ten-second slots that the window touches. `capped` is borrowed from
 * the fleet. */
void fleet_read(const struct fleet *fleet, struct str key, unsigned window_s,
    int64_t at_s, struct signal_stats *ret);
/* Its sums alone, which cost next to nothing; false where too few of its seconds
 * are known. Nobody's share is capped. */
bool fleet_sums(const struct fleet *fleet, struct str key, unsigned window_s,
    int64_t at_s, struct signal_sums *ret);
/* Calls in a second. */
struct signal_rates {
	double now; /* of the last ten seconds */
	double before; /* of the best ten of their minute before */
};
/* False where they are not known, or where the last ten seconds have all calls of their
 * minute. */
bool fleet_rates(const struct fleet *fleet, struct str key, int64_t at_s,
    struct signal_rates *ret);
/* Are so many of the window's seconds known that it may be judged by? */
bool signal_whole(const struct signal_stats *stats);

/* One agent's part in a circuit's window. */
struct signal_share {
	struct str agent;
	uint64_t requests, errors, slow, rejected;
};
/* Those agents that saw or turned away calls of a circuit (a key with
 * "/circuit/" in it), by name; at most `max` of them. Returns how many; none
 * for other keys. */
size_t fleet_shares(const struct fleet *fleet, struct str key,
    unsigned window_s, int64_t at_s, struct signal_share *shares, size_t max);

/* How many calls failed one after the other, of all: those of the whole seconds before
 * `at_s`, `max_s` at most, in which all failed. Never more than there were, for within a
 * second nobody knows the order. */
uint64_t fleet_run(const struct fleet *fleet, struct str key, unsigned max_s,
    int64_t at_s);
struct signal_run {
	struct str agent;
	uint64_t n;
};
/* The same of each agent that fleet_shares gives for `max_s`, by name; at most `max` of
 * them. */
size_t fleet_runs(const struct fleet *fleet, struct str key, unsigned max_s,
    int64_t at_s, struct signal_run *runs, size_t max);

/* The agents that report the key now, by name; at most `max` of them. Names are
 * borrowed from the fleet. */
size_t fleet_agents(const struct fleet *fleet, struct str key, int64_t at_s,
    struct str *names, size_t max);

/* What one agent reported of one generation's probes. */
struct signal_probes {
	struct str agent;
	uint64_t ok, failed;
};
/* Those agents that had probes in the seconds from `from_s` (not longer than
 * SIGNAL_SECONDS ago) before `at_s`, by name; at most `max` of them. */
size_t fleet_probes(const struct fleet *fleet, struct str key,
    uint64_t generation, int64_t from_s, int64_t at_s,
    struct signal_probes *probes, size_t max);

/* What became of the calls of a circuit, for each second from `from_s` (not
 * longer than SIGNAL_SECONDS ago) before `at_s`: `ret` has room for as many.
 * Generation 0 = of all words together. Returns how many agents told which calls
 * were let through. Of the others only ended calls are known, which count as let
 * through under a word that nobody knows; where there are no others than these,
 * they are what is returned for every generation. */
size_t fleet_flow(const struct fleet *fleet, struct str key,
    uint64_t generation, int64_t from_s, int64_t at_s, struct signal_flow *ret);

/* The policy's view: {"cpu_avg", "memory_avg", "p99_latency_ms", "error_rate",
 * "slow_rate", "rejected_rate", "request_rate"}, and gauges by their names; what
 * is not known is absent, never 0. Rounded, so that it is the same text everywhere. */
struct value signal_metrics(struct arena *arena,
    const struct signal_stats *stats);
/* Calls in a second, with what is not known of silent agents (`filled`) or
 * without; negative where there is no such rate. */
double signal_rate(const struct signal_stats *stats, bool filled);
/* As if so many of the worst calls had gone well and were never slow. */
void signal_forgive(struct signal_stats *stats, uint64_t calls);
/* `d`, which is finite, with six significant digits, or to a whole number where
 * it has more before the point. What is below 10^-6 or from 10^15 on stays. */
struct value signal_rounded(struct arena *arena, double d);

/* -- tapes ------------------------------------------------------------------ */

/* A tape has what was read of a fleet: all of the functions above that read one. So
 * whatever was made of it can be made again when the fleet has long forgotten it. */

/* Writes down what is read from now on, in `arena`, until fleet_tape gives it. Of the
 * slowest calls of each window a hundredth is told exactly, and `worst` more. Nobody
 * else may read it meanwhile. */
void fleet_tape_begin(struct fleet *fleet, struct arena *arena, uint64_t worst);
struct value fleet_tape(struct fleet *fleet);
/* A fleet that answers what is on the tape, which it borrows as it does the arena.
 * Whatever stands there, it can be read. */
struct fleet *fleet_of_tape(struct arena *arena, struct value tape);
/* What was read first that is not on the tape, for people; NULL = all of it was. */
const char *fleet_tape_lacks(const struct fleet *fleet);

/* -- closed slots --------------------------------------------------------- */

/* A record holds what was counted of some keys in 10 or 60 s: fields of
 * variable length behind a header with a checksum. Records of the same key and
 * slot replace each other. */
enum {
	SLOT_HEADER = 16, /* bytes */
	SLOT_PEEK = 64, /* bytes that hold the header and the span */
	SLOT_RECORD_MAX = 6 << 20, /* bytes */
	SLOT_MINUTE_S = 60,
	SLOT_TENS_KEPT_S = 86400, /* of ten seconds; then there are minutes */
};
struct slot_span {
	int64_t start_s; /* a multiple of the width */
	unsigned width_s; /* SIGNAL_TEN_S or SLOT_MINUTE_S */
	unsigned known_s; /* of its seconds are known */
};
/* Appends records of the span, which must lie within the last
 * SIGNAL_KEEP_MIN_S; with `fresh` only of keys that changed since the last such
 * call, and none if there are no such keys. Returns of how many. */
size_t fleet_slot_write(struct fleet *fleet, const struct slot_span *span,
    bool fresh, struct buf *buf);
/* How many bytes the record has that these bytes begin with (at least
 * SLOT_HEADER of them), and its span. ERR_CORRUPT. */
MUST_CHECK enum err slot_peek(struct str bytes, size_t *ret_size,
    struct slot_span *ret, struct diag *diag);
/* Puts a whole record back, instead of what the fleet has of its time; a key that
 * nobody watches yet keeps what the record says. ERR_CORRUPT leaves the fleet as it
 * was; what has no room is left out. Of a minute each ten seconds have an equal part,
 * and its latencies are those of the last: windows are right where it ends. */
MUST_CHECK enum err fleet_slot_read(struct fleet *fleet, struct str bytes,
    struct diag *diag);
/* Appends such a record without the keys of other regions, and without the names of
 * agents that only those tell of. ERR_CORRUPT. */
MUST_CHECK enum err slot_of_region(struct str bytes, struct str region,
    struct buf *ret, struct diag *diag);
/* From now on what is put back is only of keys that are watched: for who reads few of
 * them, and many slots. */
void fleet_slots_watched(struct fleet *fleet);
/* After the last: spreads tens over their seconds, where nothing is known of
 * those. */
void fleet_slots_done(struct fleet *fleet);
/* The longest window that any key keeps, in seconds. */
unsigned fleet_keeps(const struct fleet *fleet);
/* How many of the ten's seconds are no hole. */
unsigned fleet_heard_ten(const struct fleet *fleet, int64_t start_s);
