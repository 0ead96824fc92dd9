/* What signal's files share: a series per key, a part of it per agent. */
#pragma once

#include "metrics/window/prefix_sum.h"
#include "metrics/window/window.h"

enum {
	/* The longest window, and what lies behind it. */
	RING_SECONDS = SIGNAL_SECONDS + SIGNAL_PAST_MAX_S,
	/* Tens behind a window: its far end, what can be read of the past,
	 * and the one that is open. */
	RING_TENS_MORE = 6,
	RING_TENS_MIN = SIGNAL_KEEP_MIN_S / SIGNAL_TEN_S,
	HEARD_TENS = SIGNAL_WINDOW_MAX_S / SIGNAL_TEN_S + RING_TENS_MORE,
	/* Those which can be added to, at the newest and before it. */
	OPEN_TENS = 8,
	LISTEN_GAP_MAX_S = 10, /* between two calls of fleet_listen */
};

/* -- sums ----------------------------------------------------------------- */

/* Everything that is summed, as whole numbers, so that the order of adding
 * does not matter; gauges in steps of 2^-20. */
enum sum {
	SUM_REQUESTS,
	SUM_ERRORS,
	SUM_SLOW,
	SUM_REJECTED,
	SUM_HEALTH,
	SUM_CPU,
	SUM_CPU_N,
	SUM_MEMORY,
	SUM_MEMORY_N,
	SUM_BUCKETS, /* how many were added */
	SUM__COUNT,
};
struct sums {
	uint64_t v[SUM__COUNT];
};
enum { GAUGE_STEPS = 1 << 20 };

struct sums sums_from(const struct signal_sums *sums);
struct signal_sums sums_public(const struct sums *sums);
void sums_add(struct sums *to, const struct sums *from);

/* One agent's part, in steps of which no sum over a ring passes 2^32: what is
 * more per step counts as SHARE_STEP_MAX. */
enum share {
	SHARE_REQUESTS,
	SHARE_ERRORS,
	SHARE_SLOW,
	SHARE_REJECTED,
	SHARE_CPU,
	SHARE_MEMORY,
	SHARE_LATENCY, /* latencies, whatever the requests are */
	SHARE__COUNT,
};
struct shares {
	uint32_t v[SHARE__COUNT];
};
#define SHARE_STEP_MAX (UINT32_MAX / (HEARD_TENS + 1))
enum { SHARE_GAUGE_STEPS = 64 };

/* -- when somebody was heard ----------------------------------------------- */

/* By the time of buckets. */
struct presence {
	int64_t first_s; /* since when without a silence of SIGNAL_SEEN_S */
	int64_t last_s; /* 0 = never */
	uint64_t bits; /* bit i: heard at last_s - i */
};
void presence_add(struct presence *presence, int64_t at_s);
/* Heard in the SIGNAL_SEEN_S, or SIGNAL_NOW_S, before `at_s`? */
bool presence_seen(const struct presence *presence, int64_t at_s);
bool presence_now(const struct presence *presence, int64_t at_s);
/* Heard in that very second, of the last 64? */
bool presence_at(const struct presence *presence, int64_t at_s);

/* -- agents --------------------------------------------------------------- */

/* Which reports of one start were taken: all before `base`, and those whose
 * bit is set. */
struct epoch {
	uint64_t id;
	bool used, bye;
	int64_t last_s; /* newest bucket */
	uint64_t base;
	uint64_t bits[SIGNAL_SEQ_BITS / 64];
};

/* The least late of the reports of this half minute, and of the one before:
 * a report waits, but none comes before it was sent. */
struct skew {
	int64_t since_s; /* 0 = no report yet */
	int64_t half; /* since 1970 */
	int64_t best[2]; /* seconds ahead of us; [1] is the older one */
	bool has[2];
	int64_t s; /* as it is now: 0 within SIGNAL_SKEW_MAX_S */
};

struct agent {
	char *name;
	struct presence presence;
	struct epoch epochs[SIGNAL_EPOCHS];
	struct skew skew;
	size_t n_unknown; /* keys that nobody watches, brought by it */
	size_t bytes; /* of its parts in windows, about */
	uint32_t number; /* while a slot is written */
};

/* Did its newest start say goodbye, with nothing reported from `at_s` on? */
bool agent_gone(const struct agent *agent, int64_t at_s);
/* Was this report new? It is not from now on. */
bool agent_take(struct agent *agent, uint64_t epoch, uint64_t seq);
void agent_goodbye(struct agent *agent, uint64_t epoch);
/* A bucket of this start came. */
void agent_heard(struct agent *agent, uint64_t epoch, int64_t at_s);
/* How far to move the buckets of a report sent at `sent_s`. */
int64_t agent_skew(struct agent *agent, int64_t sent_s, int64_t now_s);
/* When it was heard, by clocks that no longer hold; not what it sent. */
void agent_forget(struct agent *agent);
void agent_free(struct agent *agent);

/* -- series --------------------------------------------------------------- */

/* What an agent's probes came to in one second. */
struct probe_slot {
	int64_t at;
	uint64_t generation;
	uint32_t ok, failed;
};

/* What became of calls in one second, of all agents: the newest words, and last
 * all others. Counts stop at UINT32_MAX. */
enum { FLOW_WORDS = 3, FLOW_COUNTS = 7 };
struct flow_word {
	uint64_t generation; /* 0 = free, or the others */
	uint32_t counts[FLOW_COUNTS]; /* as in struct signal_flow */
};
struct flow_slot {
	int64_t at;
	struct flow_word words[FLOW_WORDS];
};

/* What an agent said of a gauge by name in one second. */
struct gauge_slot {
	int64_t at;
	double value;
};

struct named { /* a gauge that is watched */
	char name[SIGNAL_GAUGE_NAME_MAX + 1];
	enum signal_merge merge;
};

/* One agent's part in one key. */
struct part {
	struct agent *agent;
	struct presence presence;
	int64_t twice_s; /* another one told of its endpoint, too; 0 = never */
	struct prefix seconds; /* of struct shares; circuits only */
	struct prefix tens;
	int64_t told_from_s, told_to_s; /* words of the circuit; 0 = never */
	struct probe_slot *probes; /* RING_SECONDS; NULL until there are any */
	/* RING_SECONDS of each of the series' gauges; NULL until there are
	 * any. */
	struct gauge_slot *gauges;
	/* Its latencies in the tens that are open, by step % OPEN_TENS:
	 * HIST_FOLD buckets are one. */
	struct hist_cells *own[OPEN_TENS];
};

/* The latencies of ten seconds. Once it is closed there is the agent that has
 * more of them than all others, if one has, and its own, folded; NULL = all of
 * them. */
struct ten {
	struct hist_cells *all, *own;
	const struct agent *top;
};

/* The histogram of a window that is watched: of the `n` tens before the newest,
 * which is what a tick reads. */
struct rolling {
	unsigned n;
	struct hist_cells *cells;
	/* Of those that are closed, what one agent has of the tens in which it
	 * has most, folded, and how many it said these are: of the agent that
	 * is most likely to have most in the window. NULL = of nobody. */
	const struct agent *top;
	struct hist_cells *own;
	uint64_t shares;
};

struct series {
	char *key;
	bool is_circuit;
	int64_t last_s;
	struct agent *unknown_of; /* who brought it, while nobody watches */
	struct prefix seconds, tens; /* of struct sums */
	struct ten *latency; /* as many as tens.cap */
	struct flow_slot *flows; /* RING_SECONDS; NULL until there are any */
	uint64_t fresh; /* bit step % 64: changed since it was written */
	struct rolling rolling[SIGNAL_WINDOWS_MAX];
	size_t n_rolling;
	struct map parts; /* agent's name -> struct part */
	unsigned windows_s[SIGNAL_WINDOWS_MAX]; /* that are kept */
	size_t n_windows;
	/* The round that watched it last (0 = nobody watches), and the windows
	 * that this round says. */
	uint64_t watched;
	unsigned said_s[SIGNAL_WINDOWS_MAX];
	size_t n_said;
	struct map *bound; /* names; NULL = every agent of the region */
	struct named gauges[SIGNAL_GAUGES_MAX], said_gauges[SIGNAL_GAUGES_MAX];
	size_t n_gauges, n_said_gauges; /* kept; said in this round */
	bool by_zone, by_instance; /* as this round says */
	struct map zones; /* name -> struct series, which the fleet owns */
	struct map endpoints; /* name -> struct endpoint (twice.c) */
	const struct endpoint *twice; /* of which nobody was told yet */
	int64_t twice_s; /* when two agents told of one endpoint; 0 = never */
};

struct series *series_new(struct str key);
void series_free(struct series *series);
/* Everything that was reported; what is watched stays. */
void series_forget(struct series *series);
bool series_allows(const struct series *series, struct str agent);
struct part *series_part(struct series *series, struct agent *agent);
void part_free(struct part *part);
/* Adds a bucket of `part`'s agent at the second `at_s`. */
void series_add(struct series *series, struct part *part,
    const struct signal_bucket *bucket, int64_t at_s);
/* Forgets the part, and that it was the top of any ten. */
void series_drop_part(struct series *series, struct part *part);
/* What a ten had is replaced; gives away `cells`. */
void series_set_ten(struct series *series, int64_t step,
    const struct sums *sums, struct hist_cells *cells);
void part_set_ten(struct part *part, int64_t step, const struct shares *shares);
/* Keeps what these windows need, each up to SIGNAL_WINDOW_MAX_S. */
void series_keep(struct series *series, const unsigned *windows_s, size_t n);
/* The longest window that is watched, in tens. */
unsigned series_keeps(const struct series *series);

/* Spans of steps: from <= step < to. */
struct sums series_sums(const struct prefix *ring, int64_t from, int64_t to);
static inline struct shares
part_shares(const struct prefix *ring, int64_t from, int64_t to)
{
	struct shares shares = { 0 };
	const struct shares *last, *before;

	if (from >= to || ring->items == NULL)
		return shares;
	last = prefix_sums(ring, to - 1);
	before = prefix_sums(ring, from - 1);
	for (size_t i = 0; i < SHARE__COUNT; i++)
		shares.v[i] = last->v[i] - before->v[i];
	return shares;
}
/* Spreads tens over seconds of which nothing is known. */
void series_fill_seconds(struct series *series, int64_t partial_step,
    unsigned partial_s);

/* -- top.c: who has most of a ten's latencies ------------------------------- */

/* The ten of a step that `tens` has. */
struct ten *series_ten(const struct series *series, int64_t step);
void ten_clear(struct ten *ten);
/* Before the same is added to the ten's own. */
void top_add(struct series *series, struct part *part,
    const struct signal_bucket *bucket, int64_t step);
/* The step can be added to no more. */
void top_close(struct series *series, int64_t step);
/* Are the part's own latencies of a ten that there is more than those of all
 * others? Then top_own() has them, folded; NULL = all are its own. */
bool top_has(const struct series *series, const struct part *part,
    int64_t step);
const struct hist_cells *top_own(const struct series *series,
    const struct part *part, int64_t step);
/* The part that has most, or NULL. */
const struct part *top_part(const struct series *series, int64_t step);
/* Puts back what was written of a ten that was just set; gives away `own`. */
void top_set(struct series *series, struct part *part, int64_t step,
    struct hist_cells *own);
/* The newest ten moved on by one. */
void top_roll(struct series *series);
void top_unroll(struct rolling *rolling);
/* Nothing is left of it: of an open ten, or of a part. */
void top_forget_ten(struct series *series, int64_t step);
void top_forget_part(struct part *part);

/* -- flow.c: what became of calls ------------------------------------------ */

void flow_put(struct series *series, struct part *part,
    const struct signal_bucket *bucket, int64_t at);

struct fleet;

/* -- gauges by name ------------------------------------------------------- */

/* What this round says is kept from now on; what was kept under another list
 * is forgotten. */
void gauges_keep(struct series *series);
/* One more watch of this round. */
void gauges_say(struct series *series, const struct signal_watch *watch);
void gauges_put(struct series *series, struct part *part,
    const struct signal_bucket *bucket, int64_t at);
void gauges_read(const struct series *series, unsigned window_s, int64_t at_s,
    struct signal_stats *ret);

/* -- twice.c: endpoints that several agents scrape -------------------------- */

/* Does the bucket count, or did another agent tell the same? */
bool twice_counts(struct series *series, struct part *part,
    const struct signal_bucket *bucket, int64_t at);
/* Forgets those that nobody told of since `before`. */
void twice_expire(struct series *series, int64_t before);

/* -- fill.c: agents that are silent ----------------------------------------- */

/* It is expected, and was not heard of this key lately. */
bool part_is_silent(const struct part *part, int64_t at_s);
/* What `unheard` of the stats is; all before it are read already. */
double fill_read(const struct fleet *fleet, const struct series *series,
    const struct signal_stats *stats, int64_t at_s);

/* -- zones ---------------------------------------------------------------- */

/* The windows of the report's zone, of a key that is watched by zone. NULL where
 * a limit is reached. */
struct series *zones_series(struct fleet *fleet, struct series *series,
    struct str zone);
/* Watches the zones of a key as the key is. */
void zones_watch(struct fleet *fleet, const struct series *series,
    const struct signal_watch *watch);
/* Forgets the zones that were not heard since `before`. */
void zones_expire(struct fleet *fleet, struct series *series, int64_t before);
void zones_free(struct series *series);

/* -- the fleet ------------------------------------------------------------ */

/* -- what is read (read.c, flow.c, zone.c) ---------------------------------- */

/* The public functions of these names, which also go on tapes: tape.c. */
void window_read(const struct fleet *fleet, struct str key, unsigned window_s,
    int64_t at_s, struct signal_stats *ret);
bool window_sums(const struct fleet *fleet, struct str key, unsigned window_s,
    int64_t at_s, struct signal_sums *ret);
size_t window_shares(const struct fleet *fleet, struct str key,
    unsigned window_s, int64_t at_s, struct signal_share *shares, size_t max);
size_t window_agents(const struct fleet *fleet, struct str key, int64_t at_s,
    struct str *names, size_t max);
size_t window_probes(const struct fleet *fleet, struct str key,
    uint64_t generation, int64_t from_s, int64_t at_s,
    struct signal_probes *probes, size_t max);
size_t window_flow(const struct fleet *fleet, struct str key,
    uint64_t generation, int64_t from_s, int64_t at_s, struct signal_flow *ret);
size_t window_zones(const struct fleet *fleet, struct str key,
    struct str zones[SIGNAL_ZONES_MAX]);
bool window_rates(const struct fleet *fleet, struct str key, int64_t at_s,
    struct signal_rates *ret);
uint64_t window_run(const struct fleet *fleet, struct str key, unsigned max_s,
    int64_t at_s);
size_t window_runs(const struct fleet *fleet, struct str key, unsigned max_s,
    int64_t at_s, struct signal_run *runs, size_t max);

/* Of a fleet that ends; it lives in an arena. NULL is fine. */
struct tape;
void tape_fini(struct tape *tape);

/* How many agents reported a second that is a hole. */
struct fill {
	int64_t at;
	size_t n;
};

struct fleet {
	struct map agents; /* name -> struct agent */
	struct map keys; /* key -> struct series */
	size_t n_unknown;
	/* What agents' parts take, about, and those in keys that nobody watches:
	 * counted anew by fleet_expire(). */
	size_t bytes, unwatched_bytes;
	uint64_t round; /* of watches */
	struct signal_counts counts;
	/* Seconds that are known, by second and by ten: uint64_t each. */
	struct prefix heard_seconds, heard_tens;
	int64_t listened_s; /* the last call of fleet_listen; 0 = none */
	struct fill fill[RING_SECONDS];
	/* The newest ten that was put back, if it is not whole. */
	int64_t partial_step;
	unsigned partial_s;
	bool only_watched; /* keys are put back from closed slots */
	struct tape *tape; /* of what is read; NULL = none */
};

/* NULL where a limit is reached; by NULL: no agent brings it. */
struct agent *fleet_agent(struct fleet *fleet, struct str name);
struct series *fleet_series(struct fleet *fleet, struct str key,
    struct agent *by);
/* The agent's part in the series, within the limits of bytes; or NULL. */
struct part *fleet_part(struct fleet *fleet, struct series *series,
    struct agent *agent);
/* Did this controller listen in that second? */
bool fleet_heard(const struct fleet *fleet, int64_t second);
/* Seconds of the window that are no hole. */
unsigned fleet_known_s(const struct fleet *fleet, unsigned window_s,
    int64_t at_s);
/* Are these enough to judge by? */
bool window_whole(const struct fleet *fleet, unsigned window_s, int64_t at_s);
/* The first `n` seconds of the ten are no hole. */
void fleet_know_ten(struct fleet *fleet, int64_t step, unsigned n);
