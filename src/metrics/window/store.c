/* The window store: report ingestion, coverage tracking, watches and expiry.
 *
 * Invariants:
 * 1. A report (agent, epoch, seq) counts at most once.
 * 2. Windows depend on the set of reports, not on their order, except under
 *    clock skew or at a limit.
 * 3. An agent cannot displace watched keys, use all room for unwatched keys, or
 *    exceed its memory quota. */
#include "base/resource_limits.h"
#include "metrics/window/internal.h"

#include <assert.h>

static void
coverage_init(struct fleet *store)
{
	prefix_init(&store->heard_seconds, RING_SECONDS, sizeof(uint64_t));
	prefix_init(&store->heard_tens, HEARD_TENS, sizeof(uint64_t));
}

struct fleet *
fleet_new(void)
{
	struct fleet *store = mem_zalloc(sizeof(*store));

	coverage_init(store);
	return store;
}

void
fleet_free(struct fleet *store)
{
	struct map_entry *e;
	size_t i;

	if (store == NULL)
		return;
	for (i = 0; (e = map_next(&store->keys, &i)) != NULL;)
		series_free(e->data);
	for (i = 0; (e = map_next(&store->agents, &i)) != NULL;)
		agent_free(e->data);
	map_fini(&store->keys);
	map_fini(&store->agents);
	prefix_fini(&store->heard_seconds);
	prefix_fini(&store->heard_tens);
	tape_fini(store->tape);
	mem_free(store);
}

/* -- Agents, series and partitions -- */

struct agent *
fleet_agent(struct fleet *store, struct str name)
{
	struct agent *agent = map_get(&store->agents, name);

	if (agent != NULL || store->agents.n >= SIGNAL_AGENTS_MAX)
		return agent;
	agent = mem_zalloc(sizeof(*agent));
	agent->name = mem_memdup0(name.p, name.len);
	IGNORE_RESULT(map_put(&store->agents, str_from(agent->name, name.len),
	    agent));
	return agent;
}

static struct series *
put_series(struct fleet *store, struct str key)
{
	static const unsigned keep_s = SIGNAL_KEEP_S;
	struct series *series = series_new(key);

	if (store->round == 0)
		series_keep(series, &keep_s, 1);

	IGNORE_RESULT(map_put(&store->keys, str_from(series->key, key.len),
	    series));
	return series;
}

struct series *
fleet_series(struct fleet *store, struct str key, struct agent *by)
{
	struct series *series = map_get(&store->keys, key);

	if (series != NULL)
		return series;
	if (store->keys.n >= SIGNAL_KEYS_MAX || (by != NULL &&
	    (store->n_unknown >= SIGNAL_UNKNOWN_MAX ||
	    by->n_unknown >= SIGNAL_UNKNOWN_PER_AGENT_MAX)))
		return NULL;
	series = put_series(store, key);
	series->unknown_of = by;
	if (by != NULL)
		by->n_unknown++;
	store->n_unknown++;
	return series;
}

static void
uncount_unknown(struct fleet *store, struct series *series)
{
	store->n_unknown--;
	if (series->unknown_of != NULL)
		series->unknown_of->n_unknown--;
	series->unknown_of = NULL;
}

/* Estimates a partition's size, including rings that are allocated later. */
static size_t
part_bytes(const struct series *series)
{
	size_t bytes = sizeof(struct part) +
	    (series->tens.cap + 1) * sizeof(struct shares) +
	    series->n_gauges * RING_SECONDS * sizeof(struct gauge_slot);

	return !series->is_circuit ? bytes : bytes + RING_SECONDS *
	    (sizeof(struct shares) + sizeof(struct probe_slot));
}

struct part *
fleet_part(struct fleet *store, struct series *series, struct agent *agent)
{
	struct part *part = map_get(&series->parts, str_from_c(agent->name));
	size_t bytes = part_bytes(series);
	bool unwatched = series->watched == 0;

	if (part != NULL)
		return part;
	if (store->bytes + bytes > LIMIT_WINDOW_BYTES ||
	    agent->bytes + bytes > LIMIT_WINDOW_BYTES_AGENT ||
	    (unwatched && store->unwatched_bytes + bytes >
	    LIMIT_WINDOW_BYTES_UNKNOWN))
		return NULL;
	part = series_part(series, agent);
	if (part == NULL)
		return NULL;
	store->bytes += bytes;
	agent->bytes += bytes;
	store->unwatched_bytes += unwatched ? bytes : 0;
	return part;
}

/* Recomputes memory use, which changes as partitions expire and watches change. */
static void
count_bytes(struct fleet *store)
{
	struct map_entry *e, *p;

	store->bytes = store->unwatched_bytes = 0;
	for (size_t i = 0; (e = map_next(&store->agents, &i)) != NULL;)
		((struct agent *)e->data)->bytes = 0;
	for (size_t i = 0; (e = map_next(&store->keys, &i)) != NULL;) {
		const struct series *series = e->data;
		size_t bytes = part_bytes(series);

		store->bytes += series->parts.n * bytes;
		if (series->watched == 0)
			store->unwatched_bytes += series->parts.n * bytes;
		for (size_t k = 0; (p = map_next(&series->parts, &k)) != NULL;)
			((struct part *)p->data)->agent->bytes += bytes;
	}
}

/* -- Ingestion -- */

static bool
is_authorized(const struct series *series, const struct signal_report *report,
    struct str key)
{
	struct str region = report->region;

	/* Zone keys are derived and cannot be reported directly. */
	if (str_find(key, STR("@"), 0) >= 0)
		return false;
	if (region.len != 0 && !str_is_below(key, region))
		return false;
	return series == NULL || series_allows(series, report->agent);
}

/* Counts the agent as a reporter of the second `at`, in case it lies in a gap. */
static void
count_gap_report(struct fleet *store, const struct agent *agent, int64_t at)
{
	struct fill *fill = &store->fill[at % RING_SECONDS];

	if (store->listened_s == 0 || presence_at(&agent->presence, at))
		return;
	if (fill->at != at)
		*fill = (struct fill){ .at = at };
	fill->n++;
}

/* Also adds the bucket to the series of the agent's zone or the called instance. */
static void
add_to_zone(struct fleet *store, struct series *series, struct agent *agent,
    struct str zone_name, const struct signal_bucket *bucket, int64_t at)
{
	struct str name = series->by_instance ? bucket->instance : zone_name;
	bool wanted = series->by_zone || (series->by_instance && name.len != 0);
	struct series *zone = !wanted ? NULL :
	    zones_series(store, series, name);
	struct part *part = zone == NULL ? NULL :
	    fleet_part(store, zone, agent);

	if (part != NULL)
		series_add(zone, part, bucket, at);
	else if (wanted)
		store->counts.full++;
}

/* Returns the bucket as the service-wide circuit sees it. Generations of a
 * per-instance circuit mean nothing there, so they become unknown. */
static struct signal_bucket
without_instance(const struct signal_bucket *bucket,
    struct signal_word words[SIGNAL_FLOWS_MAX])
{
	struct signal_bucket ret = *bucket;

	if (bucket->instance.len == 0)
		return ret;
	for (size_t i = 0; i < bucket->n_words; i++) {
		words[i] = bucket->words[i];
		if (words[i].generation >= SIGNAL_INSTANCE)
			words[i].generation = 0;
	}
	ret.words = words;
	if (ret.probe_generation >= SIGNAL_INSTANCE)
		ret.probe_generation = 0;
	return ret;
}

static enum signal_taken
add_bucket(struct fleet *store, struct agent *agent,
    const struct signal_report *report, const struct signal_bucket *bucket,
    int64_t skew_s, int64_t now_s)
{
	struct series *series = map_get(&store->keys, bucket->key);
	struct signal_word words[SIGNAL_FLOWS_MAX];
	struct signal_bucket service_bucket = without_instance(bucket, words);
	int64_t at = bucket->start_s - skew_s;
	struct part *part;

	if (!is_authorized(series, report, bucket->key)) {
		store->counts.unbound++;
		return SIGNAL_UNBOUND;
	}
	if (at <= now_s - SIGNAL_LATE_MAX_S || at <= 0) {
		store->counts.late++;
		return SIGNAL_TOO_LATE;
	}
	if (at > now_s + SIGNAL_AHEAD_MAX_S) {
		store->counts.ahead++;
		at = now_s;
	}
	if (series == NULL)
		series = fleet_series(store, bucket->key, agent);
	part = series == NULL ? NULL : fleet_part(store, series, agent);
	if (part == NULL) {
		store->counts.full++;
		return SIGNAL_FULL;
	}
	series_add(series, part, &service_bucket, at);
	add_to_zone(store, series, agent, report->zone, bucket, at);
	count_gap_report(store, agent, at);
	agent_heard(agent, report->epoch, at);
	store->counts.taken++;
	return SIGNAL_TAKEN;
}

enum signal_taken
fleet_add(struct fleet *store, const struct signal_report *report,
    int64_t now_s)
{
	struct agent *agent = fleet_agent(store, report->agent);
	enum signal_taken result = SIGNAL_TOO_LATE;
	int64_t skew_s;
	size_t i;

	if (agent == NULL) {
		store->counts.full += report->n_buckets;
		return SIGNAL_FULL;
	}
	if (!agent_take(agent, report->epoch, report->seq)) {
		store->counts.repeated += report->n_buckets;
		return SIGNAL_REPEATED;
	}
	skew_s = agent_skew(agent, report->sent_s, now_s);
	for (i = 0; i < report->n_buckets; i++) {
		enum signal_taken bucket_result = add_bucket(store, agent, report,
		    &report->buckets[i], skew_s, now_s);

		if (result != SIGNAL_TAKEN)
			result = bucket_result;
	}
	if (report->n_buckets == 0)
		result = SIGNAL_TAKEN;
	if (report->bye)
		agent_goodbye(agent, report->epoch);
	return result;
}

void
fleet_goodbye(struct fleet *store, struct str name, uint64_t epoch)
{
	struct agent *agent = map_get(&store->agents, name);

	if (agent != NULL)
		agent_goodbye(agent, epoch);
}

int64_t
fleet_skew(const struct fleet *store, struct str name)
{
	const struct agent *agent = map_get(&store->agents, name);

	return agent == NULL ? 0 : agent->skew.s;
}

/* -- Coverage -- */

static void
coverage_add(struct prefix *ring, int64_t step)
{
	prefix_advance(ring, step);
	for (; prefix_has(ring, step) && step <= ring->head; step++)
		++*(uint64_t *)prefix_at(ring, step);
}

static uint64_t
coverage_count(const struct prefix *ring, int64_t from, int64_t to)
{
	if (from >= to)
		return 0;
	return *(const uint64_t *)prefix_sums(ring, to - 1) -
	    *(const uint64_t *)prefix_sums(ring, from - 1);
}

bool
fleet_heard(const struct fleet *store, int64_t second)
{
	return coverage_count(&store->heard_seconds, second, second + 1) != 0;
}

static void
mark_covered(struct fleet *store, int64_t second)
{
	if (second <= 0 || fleet_heard(store, second))
		return;
	coverage_add(&store->heard_seconds, second);
	coverage_add(&store->heard_tens, second / SIGNAL_TEN_S);
}

void
fleet_know_ten(struct fleet *store, int64_t step, unsigned n)
{
	uint64_t had = coverage_count(&store->heard_tens, step, step + 1);
	int64_t s;

	for (; had < n; had++)
		coverage_add(&store->heard_tens, step);
	for (s = step * SIGNAL_TEN_S; s < step * SIGNAL_TEN_S + n; s++)
		if (!fleet_heard(store, s))
			coverage_add(&store->heard_seconds, s);
}

/* Discards all data after the clock moved back. It would lie in the future and
 * block new buckets until the clock caught up. */
static void
discard_all(struct fleet *store)
{
	struct map_entry *e;
	size_t i;

	for (i = 0; (e = map_next(&store->keys, &i)) != NULL;)
		series_forget(e->data);
	for (i = 0; (e = map_next(&store->agents, &i)) != NULL;)
		agent_forget(e->data);
	prefix_fini(&store->heard_seconds);
	prefix_fini(&store->heard_tens);
	coverage_init(store);
	memset(store->fill, 0, sizeof(store->fill));
}

void
fleet_listen(struct fleet *store, int64_t now_s)
{
	int64_t last = store->listened_s, s;

	if (now_s + SIGNAL_PAST_MAX_S < last)
		discard_all(store);
	if (last == 0 || now_s - last > LISTEN_GAP_MAX_S || now_s < last)
		last = now_s - 1;
	for (s = last; s < now_s; s++)
		mark_covered(store, s);
	for (s = MAX(now_s - SIGNAL_LATE_MAX_S, 1); s < now_s; s++) {
		const struct fill *fill = &store->fill[s % RING_SECONDS];

		if (fill->at == s && 2 * fill->n >= store->agents.n)
			mark_covered(store, s);
	}
	store->listened_s = now_s;
}

unsigned
fleet_heard_ten(const struct fleet *store, int64_t start_s)
{
	int64_t step = start_s / SIGNAL_TEN_S;

	return (unsigned)coverage_count(&store->heard_tens, step, step + 1);
}

unsigned
fleet_keeps(const struct fleet *store)
{
	struct map_entry *e;
	unsigned longest_s = 0;
	size_t i = 0;

	while ((e = map_next(&store->keys, &i)) != NULL)
		longest_s = MAX(longest_s, series_keeps(e->data) * SIGNAL_TEN_S);
	return longest_s;
}

/* Uses the same seconds and intervals as the window's sums. */
unsigned
fleet_known_s(const struct fleet *store, unsigned window_s, int64_t at_s)
{
	int64_t from = MAX(at_s - (int64_t)window_s, 1), known;
	int64_t intervals_to = at_s / SIGNAL_TEN_S;

	if (store->listened_s == 0)
		return window_s;
	if (window_s <= SIGNAL_SECONDS)
		known = (int64_t)coverage_count(&store->heard_seconds, from, at_s);
	else
		known = (int64_t)(coverage_count(&store->heard_tens,
		    from / SIGNAL_TEN_S, intervals_to) +
		    coverage_count(&store->heard_seconds, intervals_to * SIGNAL_TEN_S,
		    at_s));
	return (unsigned)MIN(known, (int64_t)window_s);
}

/* -- Watches -- */

void
fleet_watch_begin(struct fleet *store)
{
	store->round++;
}

static void
allowlist_free(struct series *series)
{
	struct map_entry *e;
	size_t i = 0;

	if (series->bound == NULL)
		return;
	while ((e = map_next(series->bound, &i)) != NULL)
		mem_free(e->data);
	map_fini(series->bound);
	mem_free(series->bound);
	series->bound = NULL;
}

/* The first watch of a round creates the allowlist. Later watches extend it, or
 * remove it if they allow all agents. */
static void
allowlist_update(struct series *series, const struct signal_watch *watch,
    bool first)
{
	size_t i;

	if (first || watch->n_agents == 0)
		allowlist_free(series);
	if (watch->n_agents == 0 || (!first && series->bound == NULL))
		return;
	if (series->bound == NULL)
		series->bound = mem_zalloc(sizeof(*series->bound));
	for (i = 0; i < watch->n_agents &&
	    series->bound->n < SIGNAL_BOUND_MAX; i++) {
		char *name = mem_memdup0(watch->agents[i].p,
		    watch->agents[i].len);

		mem_free(map_put(series->bound,
		    str_from(name, watch->agents[i].len), name));
	}
}

/* Adds a window to the set and returns the new count. A full set keeps the
 * longest windows. */
static size_t
add_window(unsigned windows_s[], size_t n, unsigned window_s)
{
	size_t i, shortest = 0;

	for (i = 0; i < n; i++) {
		if (windows_s[i] == window_s)
			return n;
		if (windows_s[i] < windows_s[shortest])
			shortest = i;
	}
	if (n < SIGNAL_WINDOWS_MAX)
		windows_s[n++] = window_s;
	else if (windows_s[shortest] < window_s)
		windows_s[shortest] = window_s;
	return n;
}

static bool
same_windows(const struct series *series)
{
	size_t i, k;

	for (i = 0; i < series->n_said; i++) {
		for (k = 0; k < series->n_windows; k++)
			if (series->windows_s[k] == series->said_s[i])
				break;
		if (k == series->n_windows)
			return false;
	}
	return series->n_said == series->n_windows;
}

void
fleet_watch(struct fleet *store, const struct signal_watch *watch)
{
	struct series *series = map_get(&store->keys, watch->key);
	bool first;
	size_t i;

	if (series == NULL) {
		if (store->keys.n >= SIGNAL_KEYS_MAX || watch->key.len == 0 ||
		    watch->key.len >= SIGNAL_ZONE_KEY_MAX)
			return;
		series = put_series(store, watch->key);
		store->n_unknown++;
	}
	if (series->watched == 0)
		uncount_unknown(store, series);
	first = series->watched != store->round;
	if (first)
		series->n_said = series->n_said_gauges = 0;
	gauges_say(series, watch);
	series->watched = store->round;
	assert(watch->n_windows <= SIGNAL_WINDOWS_MAX);
	for (i = 0; i < watch->n_windows; i++)
		series->n_said = add_window(series->said_s, series->n_said,
		    MIN(watch->windows_s[i], (unsigned)SIGNAL_WINDOW_MAX_S));
	allowlist_update(series, watch, first);
	series->by_zone = watch->by_zone || (!first && series->by_zone);
	series->by_instance = watch->by_instance ||
	    (!first && series->by_instance);
	zones_watch(store, series, watch);
}

void
fleet_watch_end(struct fleet *store)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&store->keys, &i)) != NULL) {
		struct series *series = e->data;

		if (series->watched != 0 && series->watched != store->round) {
			series->watched = 0;
			series->n_said = series->n_said_gauges = 0;
			series->by_zone = series->by_instance = false;
			allowlist_free(series);
			store->n_unknown++;
		}
		gauges_keep(series);
		if (!same_windows(series))
			series_keep(series, series->said_s, series->n_said);
	}
}

/* -- Expiry -- */

static void
series_expire(struct series *series, int64_t before)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&series->parts, &i)) != NULL) {
		struct part *part = e->data;

		if (part->presence.last_s >= before)
			continue;
		series_drop_part(series, part);
	}
	twice_expire(series, before);
}

/* An unwatched key expires with its last partition, and an agent once no key
 * refers to it. */
void
fleet_expire(struct fleet *store, int64_t now_s)
{
	int64_t before = now_s - SIGNAL_SEEN_S;
	struct map_entry *e;
	size_t i;

	/* Detach zones first, so that no parent refers to a freed series. */
	for (i = 0; (e = map_next(&store->keys, &i)) != NULL;)
		zones_expire(store, e->data, before);
	for (i = 0; (e = map_next(&store->keys, &i)) != NULL;) {
		struct series *series = e->data;

		series_expire(series, before);
		if (series->watched != 0 || series->last_s >= before)
			continue;
		uncount_unknown(store, series);
		IGNORE_RESULT(map_delete(&store->keys, e->key));
		series_free(series);
	}
	for (i = 0; (e = map_next(&store->agents, &i)) != NULL;) {
		struct agent *agent = e->data;

		if (agent->presence.last_s >= before || agent->n_unknown != 0)
			continue;
		IGNORE_RESULT(map_delete(&store->agents, e->key));
		agent_free(agent);
	}
	count_bytes(store);
}

struct signal_counts
fleet_counts(const struct fleet *store, int64_t now_s)
{
	struct signal_counts counts = store->counts;
	struct map_entry *e;
	size_t i = 0;

	counts.agents = store->agents.n;
	counts.keys = store->keys.n;
	counts.unknown = store->n_unknown;
	counts.known_s = fleet_known_s(store, SIGNAL_WINDOW_MAX_S, now_s);
	while ((e = map_next(&store->agents, &i)) != NULL)
		counts.skewed += ((const struct agent *)e->data)->skew.s != 0;
	return counts;
}
