/* The windows of all keys, fed by the reports of all agents.
 *
 * Invariants:
 * 1. A report (agent, epoch, seq) counts at most once.
 * 2. What a window says depends on the set of reports, not on their order (but
 *    for agents whose clocks are off, and where a limit is reached).
 * 3. No agent can take the room of keys that are watched, nor all the room of
 *    the others; nor more memory than its share, however many keys it names. */
#include "base/resource_limits.h"
#include "metrics/window/internal.h"

#include <assert.h>

static void
heard_init(struct fleet *fleet)
{
	prefix_init(&fleet->heard_seconds, RING_SECONDS, sizeof(uint64_t));
	prefix_init(&fleet->heard_tens, HEARD_TENS, sizeof(uint64_t));
}

struct fleet *
fleet_new(void)
{
	struct fleet *fleet = mem_zalloc(sizeof(*fleet));

	heard_init(fleet);
	return fleet;
}

void
fleet_free(struct fleet *fleet)
{
	struct map_entry *e;
	size_t i;

	if (fleet == NULL)
		return;
	for (i = 0; (e = map_next(&fleet->keys, &i)) != NULL;)
		series_free(e->data);
	for (i = 0; (e = map_next(&fleet->agents, &i)) != NULL;)
		agent_free(e->data);
	map_fini(&fleet->keys);
	map_fini(&fleet->agents);
	prefix_fini(&fleet->heard_seconds);
	prefix_fini(&fleet->heard_tens);
	tape_fini(fleet->tape);
	mem_free(fleet);
}

/* -- who and what ---------------------------------------------------------- */

struct agent *
fleet_agent(struct fleet *fleet, struct str name)
{
	struct agent *agent = map_get(&fleet->agents, name);

	if (agent != NULL || fleet->agents.n >= SIGNAL_AGENTS_MAX)
		return agent;
	agent = mem_zalloc(sizeof(*agent));
	agent->name = mem_memdup0(name.p, name.len);
	IGNORE_RESULT(map_put(&fleet->agents, str_from(agent->name, name.len),
	    agent));
	return agent;
}

static struct series *
put_series(struct fleet *fleet, struct str key)
{
	static const unsigned keep_s = SIGNAL_KEEP_S;
	struct series *series = series_new(key);

	if (fleet->round == 0)
		series_keep(series, &keep_s, 1);

	IGNORE_RESULT(map_put(&fleet->keys, str_from(series->key, key.len), series));
	return series;
}

struct series *
fleet_series(struct fleet *fleet, struct str key, struct agent *by)
{
	struct series *series = map_get(&fleet->keys, key);

	if (series != NULL)
		return series;
	if (fleet->keys.n >= SIGNAL_KEYS_MAX || (by != NULL &&
	    (fleet->n_unknown >= SIGNAL_UNKNOWN_MAX ||
	    by->n_unknown >= SIGNAL_UNKNOWN_PER_AGENT_MAX)))
		return NULL;
	series = put_series(fleet, key);
	series->unknown_of = by;
	if (by != NULL)
		by->n_unknown++;
	fleet->n_unknown++;
	return series;
}

static void
series_named(struct fleet *fleet, struct series *series)
{
	fleet->n_unknown--;
	if (series->unknown_of != NULL)
		series->unknown_of->n_unknown--;
	series->unknown_of = NULL;
}

/* What one agent's part takes, about: with the rings that come to it later. */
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
fleet_part(struct fleet *fleet, struct series *series, struct agent *agent)
{
	struct part *part = map_get(&series->parts, str_from_c(agent->name));
	size_t bytes = part_bytes(series);
	bool unwatched = series->watched == 0;

	if (part != NULL)
		return part;
	if (fleet->bytes + bytes > LIMIT_WINDOW_BYTES ||
	    agent->bytes + bytes > LIMIT_WINDOW_BYTES_AGENT ||
	    (unwatched && fleet->unwatched_bytes + bytes >
	    LIMIT_WINDOW_BYTES_UNKNOWN))
		return NULL;
	part = series_part(series, agent);
	if (part == NULL)
		return NULL;
	fleet->bytes += bytes;
	agent->bytes += bytes;
	fleet->unwatched_bytes += unwatched ? bytes : 0;
	return part;
}

/* Parts go, and keys are watched and watched no more. */
static void
count_bytes(struct fleet *fleet)
{
	struct map_entry *e, *p;

	fleet->bytes = fleet->unwatched_bytes = 0;
	for (size_t i = 0; (e = map_next(&fleet->agents, &i)) != NULL;)
		((struct agent *)e->data)->bytes = 0;
	for (size_t i = 0; (e = map_next(&fleet->keys, &i)) != NULL;) {
		const struct series *series = e->data;
		size_t bytes = part_bytes(series);

		fleet->bytes += series->parts.n * bytes;
		if (series->watched == 0)
			fleet->unwatched_bytes += series->parts.n * bytes;
		for (size_t k = 0; (p = map_next(&series->parts, &k)) != NULL;)
			((struct part *)p->data)->agent->bytes += bytes;
	}
}

/* -- adding ---------------------------------------------------------------- */

static bool
is_bound(const struct series *series, const struct signal_report *report,
    struct str key)
{
	struct str region = report->region;

	/* Windows of zones are made of what stands under their key. */
	if (str_find(key, STR("@"), 0) >= 0)
		return false;
	if (region.len != 0 && !str_is_below(key, region))
		return false;
	return series == NULL || series_allows(series, report->agent);
}

/* A second that this controller did not listen through. */
static void
fill_add(struct fleet *fleet, const struct agent *agent, int64_t at)
{
	struct fill *fill = &fleet->fill[at % RING_SECONDS];

	if (fleet->listened_s == 0 || presence_at(&agent->presence, at))
		return;
	if (fill->at != at)
		*fill = (struct fill){ .at = at };
	fill->n++;
}

/* Once more, for the agent's zone or the instance that was called. */
static void
add_to_zone(struct fleet *fleet, struct series *series, struct agent *agent,
    struct str zone_name, const struct signal_bucket *bucket, int64_t at)
{
	struct str name = series->by_instance ? bucket->instance : zone_name;
	bool wanted = series->by_zone || (series->by_instance && name.len != 0);
	struct series *zone = !wanted ? NULL :
	    zones_series(fleet, series, name);
	struct part *part = zone == NULL ? NULL :
	    fleet_part(fleet, zone, agent);

	if (part != NULL)
		series_add(zone, part, bucket, at);
	else if (wanted)
		fleet->counts.full++;
}

/* For the circuit of the whole service nobody knows under which of its words
 * calls passed that the one of an instance let through. */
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
add_bucket(struct fleet *fleet, struct agent *agent,
    const struct signal_report *report, const struct signal_bucket *bucket,
    int64_t skew_s, int64_t now_s)
{
	struct series *series = map_get(&fleet->keys, bucket->key);
	struct signal_word words[SIGNAL_FLOWS_MAX];
	struct signal_bucket all = without_instance(bucket, words);
	int64_t at = bucket->start_s - skew_s;
	struct part *part;

	if (!is_bound(series, report, bucket->key)) {
		fleet->counts.unbound++;
		return SIGNAL_UNBOUND;
	}
	if (at <= now_s - SIGNAL_LATE_MAX_S || at <= 0) {
		fleet->counts.late++;
		return SIGNAL_TOO_LATE;
	}
	if (at > now_s + SIGNAL_AHEAD_MAX_S) {
		fleet->counts.ahead++;
		at = now_s;
	}
	if (series == NULL)
		series = fleet_series(fleet, bucket->key, agent);
	part = series == NULL ? NULL : fleet_part(fleet, series, agent);
	if (part == NULL) {
		fleet->counts.full++;
		return SIGNAL_FULL;
	}
	series_add(series, part, &all, at);
	add_to_zone(fleet, series, agent, report->zone, bucket, at);
	fill_add(fleet, agent, at);
	agent_heard(agent, report->epoch, at);
	fleet->counts.taken++;
	return SIGNAL_TAKEN;
}

enum signal_taken
fleet_add(struct fleet *fleet, const struct signal_report *report,
    int64_t now_s)
{
	struct agent *agent = fleet_agent(fleet, report->agent);
	enum signal_taken result = SIGNAL_TOO_LATE;
	int64_t skew_s;
	size_t i;

	if (agent == NULL) {
		fleet->counts.full += report->n_buckets;
		return SIGNAL_FULL;
	}
	if (!agent_take(agent, report->epoch, report->seq)) {
		fleet->counts.repeated += report->n_buckets;
		return SIGNAL_REPEATED;
	}
	skew_s = agent_skew(agent, report->sent_s, now_s);
	for (i = 0; i < report->n_buckets; i++) {
		enum signal_taken taken = add_bucket(fleet, agent, report,
		    &report->buckets[i], skew_s, now_s);

		if (result != SIGNAL_TAKEN)
			result = taken;
	}
	if (report->n_buckets == 0)
		result = SIGNAL_TAKEN;
	if (report->bye)
		agent_goodbye(agent, report->epoch);
	return result;
}

void
fleet_goodbye(struct fleet *fleet, struct str name, uint64_t epoch)
{
	struct agent *agent = map_get(&fleet->agents, name);

	if (agent != NULL)
		agent_goodbye(agent, epoch);
}

int64_t
fleet_skew(const struct fleet *fleet, struct str name)
{
	const struct agent *agent = map_get(&fleet->agents, name);

	return agent == NULL ? 0 : agent->skew.s;
}

/* -- listening ------------------------------------------------------------- */

static void
heard_add(struct prefix *ring, int64_t step)
{
	prefix_advance(ring, step);
	for (; prefix_has(ring, step) && step <= ring->head; step++)
		++*(uint64_t *)prefix_at(ring, step);
}

static uint64_t
heard_in(const struct prefix *ring, int64_t from, int64_t to)
{
	if (from >= to)
		return 0;
	return *(const uint64_t *)prefix_sums(ring, to - 1) -
	    *(const uint64_t *)prefix_sums(ring, from - 1);
}

bool
fleet_heard(const struct fleet *fleet, int64_t second)
{
	return heard_in(&fleet->heard_seconds, second, second + 1) != 0;
}

static void
know(struct fleet *fleet, int64_t second)
{
	if (second <= 0 || fleet_heard(fleet, second))
		return;
	heard_add(&fleet->heard_seconds, second);
	heard_add(&fleet->heard_tens, second / SIGNAL_TEN_S);
}

void
fleet_know_ten(struct fleet *fleet, int64_t step, unsigned n)
{
	uint64_t had = heard_in(&fleet->heard_tens, step, step + 1);
	int64_t s;

	for (; had < n; had++)
		heard_add(&fleet->heard_tens, step);
	for (s = step * SIGNAL_TEN_S; s < step * SIGNAL_TEN_S + n; s++)
		if (!fleet_heard(fleet, s))
			heard_add(&fleet->heard_seconds, s);
}

/* Our clock was set back: what was counted lies in the future now, where
 * nothing can be added before it comes. */
static void
forget_all(struct fleet *fleet)
{
	struct map_entry *e;
	size_t i;

	for (i = 0; (e = map_next(&fleet->keys, &i)) != NULL;)
		series_forget(e->data);
	for (i = 0; (e = map_next(&fleet->agents, &i)) != NULL;)
		agent_forget(e->data);
	prefix_fini(&fleet->heard_seconds);
	prefix_fini(&fleet->heard_tens);
	heard_init(fleet);
	memset(fleet->fill, 0, sizeof(fleet->fill));
}

void
fleet_listen(struct fleet *fleet, int64_t now_s)
{
	int64_t last = fleet->listened_s, s;

	if (now_s + SIGNAL_PAST_MAX_S < last)
		forget_all(fleet);
	if (last == 0 || now_s - last > LISTEN_GAP_MAX_S || now_s < last)
		last = now_s - 1;
	for (s = last; s < now_s; s++)
		know(fleet, s);
	for (s = MAX(now_s - SIGNAL_LATE_MAX_S, 1); s < now_s; s++) {
		const struct fill *fill = &fleet->fill[s % RING_SECONDS];

		if (fill->at == s && 2 * fill->n >= fleet->agents.n)
			know(fleet, s);
	}
	fleet->listened_s = now_s;
}

unsigned
fleet_heard_ten(const struct fleet *fleet, int64_t start_s)
{
	int64_t step = start_s / SIGNAL_TEN_S;

	return (unsigned)heard_in(&fleet->heard_tens, step, step + 1);
}

unsigned
fleet_keeps(const struct fleet *fleet)
{
	struct map_entry *e;
	unsigned most = 0;
	size_t i = 0;

	while ((e = map_next(&fleet->keys, &i)) != NULL)
		most = MAX(most, series_keeps(e->data) * SIGNAL_TEN_S);
	return most;
}

/* Like the sums of a window, from its seconds or its tens. */
unsigned
fleet_known_s(const struct fleet *fleet, unsigned window_s, int64_t at_s)
{
	int64_t from = MAX(at_s - (int64_t)window_s, 1), known;
	int64_t tens_to = at_s / SIGNAL_TEN_S;

	if (fleet->listened_s == 0)
		return window_s;
	if (window_s <= SIGNAL_SECONDS)
		known = (int64_t)heard_in(&fleet->heard_seconds, from, at_s);
	else
		known = (int64_t)(heard_in(&fleet->heard_tens,
		    from / SIGNAL_TEN_S, tens_to) +
		    heard_in(&fleet->heard_seconds, tens_to * SIGNAL_TEN_S,
		    at_s));
	return (unsigned)MIN(known, (int64_t)window_s);
}

/* -- what is watched ------------------------------------------------------- */

void
fleet_watch_begin(struct fleet *fleet)
{
	fleet->round++;
}

static void
unbind(struct series *series)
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

/* The first watch of a round decides whether there is a list, others add to it
 * or, with none of their own, end it. */
static void
bind_agents(struct series *series, const struct signal_watch *watch, bool first)
{
	size_t i;

	if (first || watch->n_agents == 0)
		unbind(series);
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

/* The windows so far and one more; of too many the longest count. */
static size_t
add_window(unsigned windows_s[], size_t n, unsigned window_s)
{
	size_t i, least = 0;

	for (i = 0; i < n; i++) {
		if (windows_s[i] == window_s)
			return n;
		if (windows_s[i] < windows_s[least])
			least = i;
	}
	if (n < SIGNAL_WINDOWS_MAX)
		windows_s[n++] = window_s;
	else if (windows_s[least] < window_s)
		windows_s[least] = window_s;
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
fleet_watch(struct fleet *fleet, const struct signal_watch *watch)
{
	struct series *series = map_get(&fleet->keys, watch->key);
	bool first;
	size_t i;

	if (series == NULL) {
		if (fleet->keys.n >= SIGNAL_KEYS_MAX || watch->key.len == 0 ||
		    watch->key.len >= SIGNAL_ZONE_KEY_MAX)
			return;
		series = put_series(fleet, watch->key);
		fleet->n_unknown++;
	}
	if (series->watched == 0)
		series_named(fleet, series);
	first = series->watched != fleet->round;
	if (first)
		series->n_said = series->n_said_gauges = 0;
	gauges_say(series, watch);
	series->watched = fleet->round;
	assert(watch->n_windows <= SIGNAL_WINDOWS_MAX);
	for (i = 0; i < watch->n_windows; i++)
		series->n_said = add_window(series->said_s, series->n_said,
		    MIN(watch->windows_s[i], (unsigned)SIGNAL_WINDOW_MAX_S));
	bind_agents(series, watch, first);
	series->by_zone = watch->by_zone || (!first && series->by_zone);
	series->by_instance = watch->by_instance ||
	    (!first && series->by_instance);
	zones_watch(fleet, series, watch);
}

void
fleet_watch_end(struct fleet *fleet)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&fleet->keys, &i)) != NULL) {
		struct series *series = e->data;

		if (series->watched != 0 && series->watched != fleet->round) {
			series->watched = 0;
			series->n_said = series->n_said_gauges = 0;
			series->by_zone = series->by_instance = false;
			unbind(series);
			fleet->n_unknown++;
		}
		gauges_keep(series);
		if (!same_windows(series))
			series_keep(series, series->said_s, series->n_said);
	}
}

/* -- forgetting ------------------------------------------------------------ */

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

/* A key goes with its last part unless it is watched, an agent when no key
 * knows it any more: both are older than `before` then. */
void
fleet_expire(struct fleet *fleet, int64_t now_s)
{
	int64_t before = now_s - SIGNAL_SEEN_S;
	struct map_entry *e;
	size_t i;

	/* First, so that no key goes while another knows it. */
	for (i = 0; (e = map_next(&fleet->keys, &i)) != NULL;)
		zones_expire(fleet, e->data, before);
	for (i = 0; (e = map_next(&fleet->keys, &i)) != NULL;) {
		struct series *series = e->data;

		series_expire(series, before);
		if (series->watched != 0 || series->last_s >= before)
			continue;
		series_named(fleet, series);
		IGNORE_RESULT(map_delete(&fleet->keys, e->key));
		series_free(series);
	}
	for (i = 0; (e = map_next(&fleet->agents, &i)) != NULL;) {
		struct agent *agent = e->data;

		if (agent->presence.last_s >= before || agent->n_unknown != 0)
			continue;
		IGNORE_RESULT(map_delete(&fleet->agents, e->key));
		agent_free(agent);
	}
	count_bytes(fleet);
}

struct signal_counts
fleet_counts(const struct fleet *fleet, int64_t now_s)
{
	struct signal_counts counts = fleet->counts;
	struct map_entry *e;
	size_t i = 0;

	counts.agents = fleet->agents.n;
	counts.keys = fleet->keys.n;
	counts.unknown = fleet->n_unknown;
	counts.known_s = fleet_known_s(fleet, SIGNAL_WINDOW_MAX_S, now_s);
	while ((e = map_next(&fleet->agents, &i)) != NULL)
		counts.skewed += ((const struct agent *)e->data)->skew.s != 0;
	return counts;
}
