/* One-second metric buckets, kept in a two-slot ring per key. Two slots are
 * needed because the clock may enter a new second before the flush timer fires.
 *
 * A flushed second is never reopened, so the controllers only have to add up
 * what they receive. Late data is counted in the oldest open second, apart from the
 * backlog of a stall, which gets buckets for the stalled seconds. A recently
 * used key yields a bucket every second, even an empty one, because the
 * controllers must distinguish no traffic from no data. */
#include "metrics/window/metric_buckets.h"

#include <math.h>

#include "base/scoped_name.h"

enum {
	/* One flow is reserved for all other generations. */
	GENERATIONS_MAX = METRIC_FLOWS_MAX - 1,
	/* A collector's counts are overdue after this many of its usual pauses. */
	OVERDUE_PAUSES = 3,
	PAUSE_INITIAL_S = 5,
	PAUSE_MAX_S = 40,
	BACKLOG_S = 2, /* A backlog drains in the rest of one second, and in the next. */
	OUTDATED_S = 5, /* After a stall this long, calls that have ended would count as hung. */
	USUAL_S = 5, /* The usual rate is a mean over half of the default short window. */
	STALLS_APART_S = 30, /* The default window of a circuit. */
};

struct bucket {
	bool used;
	int64_t start_s;
	struct metric_sums sums;
	struct hist *latency; /* It is large, so it is allocated on first use. */
	uint64_t generation, probes_ok, probes_failed;
	struct metric_processes processes;
	struct generation_flow flows[GENERATIONS_MAX]; /* Newest first. */
	size_t n_flows;
	struct metric_flow others;
	bool has_flows; /* The report needs per-generation flows. */
	struct metric_sums collected; /* Counted by collectors, under `collector_generation`. */
	uint64_t collector_generation;
	struct {
		char name[METRIC_GAUGE_NAME_MAX + 1];
		double value;
	} gauges[METRIC_GAUGES_MAX];
	size_t n_gauges;
	unsigned lost_s, overflow_index; /* As in struct metric_bucket. */
};

struct series {
	char *key;
	bool is_circuit;
	int64_t used_s; /* Time of the last outcome or gauge. */
	int64_t closed_s; /* Buckets before this second have been flushed. */
	/* Excess over the requests, carried to the next second. */
	uint64_t carried_errors, carried_slow, carried_retries, carried_overloads;
	bool has_outcomes; /* Calls are reported one by one, so silence means idle. */
	int64_t counted_s; /* When a collector last counted calls; 0 if never. */
	double pause_s; /* Decaying maximum of the time between its counts. */
	bool is_sampled; /* That collector samples counters. */
	bool is_reporter; /* It has had data other than rejected demand. */
	enum metric_source sources[MEASURE__COUNT]; /* The latest of each. */
	double usual_calls; /* Per second, as a moving average outside of stalls. */
	struct metric_sums backlog; /* Counts of the last stall that are not reported yet. */
	int64_t filled_s; /* The end of the last stall whose seconds got their backlog. */
	struct bucket slots[2];
};

struct stall { /* The agent did not run in [from_s, to_s). */
	int64_t from_s, to_s;
};

struct buckets {
	struct map series;
	struct namespace_share keys;
	bool overflowed;
	int64_t polled_s; /* The last buckets_poll(); 0 if none. */
	struct stall stall, previous_stall; /* The last two; all zeros if none. */
	buckets_request_fn *on_request; /* May be NULL. */
	void *on_request_arg;
};

struct buckets *
buckets_new(void)
{
	struct buckets *set = mem_zalloc(sizeof(*set));

	set->keys = (struct namespace_share){ "objects and instances with metrics",
		BUCKETS_KEYS_MAX };
	return set;
}

void
buckets_observe_share(struct buckets *set, struct share_observer observer)
{
	set->keys.observer = observer;
}

static void
series_free(struct series *series)
{
	for (size_t i = 0; i < ARRAY_LEN(series->slots); i++)
		mem_free(series->slots[i].latency);
	mem_free(series->key);
	mem_free(series);
}

void
buckets_free(struct buckets *set)
{
	struct map_entry *e;
	size_t i = 0;

	if (set == NULL)
		return;
	while ((e = map_next(&set->series, &i)) != NULL)
		series_free(e->data);
	map_fini(&set->series);
	namespace_share_clear(&set->keys);
	mem_free(set);
}

/* Finds or creates the key's series. Returns NULL if there are too many keys. */
static struct series *
get_series(struct buckets *set, struct str key, int64_t now_s)
{
	struct series *series = map_get(&set->series, key);

	if (series == NULL) {
		if (namespace_share_acquire(&set->keys, scoped_name_namespace(key), 1, NULL) !=
		    OK) {
			set->overflowed = true;
			return NULL;
		}
		series = mem_zalloc(sizeof(*series));
		series->key = mem_memdup0(key.p, key.len);
		series->closed_s = now_s;
		series->is_circuit = str_find(key, STR("/circuit/"), 0) >= 0;
		IGNORE_RESULT(map_put(&set->series, str_from(series->key, key.len), series));
	}
	series->used_s = now_s;
	return series;
}

static struct bucket *
series_bucket(struct series *series, int64_t now_s)
{
	struct bucket *slot;

	/* After a small backward clock jump, use the oldest open second. */
	now_s = MAX(now_s, series->closed_s);
	slot = &series->slots[now_s % 2];
	if (!slot->used)
		*slot = (struct bucket){ .used = true, .start_s = now_s };
	return slot;
}

static struct hist *
bucket_latency(struct bucket *slot)
{
	if (slot->latency == NULL)
		slot->latency = mem_zalloc(sizeof(*slot->latency));
	return slot->latency;
}

/* Marks the series as measured by this agent, and returns its bucket for `now_s`.
 * Returns NULL if `series` is NULL. */
static struct bucket *
measured_bucket(struct series *series, int64_t now_s)
{
	if (series == NULL)
		return NULL;
	series->is_reporter = true;
	return series_bucket(series, now_s);
}

/* Returns the key's bucket for `now_s`, or NULL if there are too many keys. */
static struct bucket *
get_bucket(struct buckets *set, struct str key, int64_t now_s)
{
	return measured_bucket(get_series(set, key, now_s), now_s);
}

/* -- Call flows by generation ---------------------------------------------- */

static void
flow_sum(struct metric_flow *to, const struct metric_flow *add)
{
	to->admitted += add->admitted;
	to->rejected += add->rejected;
	to->good += add->good;
	to->failed += add->failed;
	to->late += add->late;
	to->succeeded += add->succeeded;
	to->answered += add->answered;
	to->ended += add->ended;
}

/* Returns the counters of a generation. The newest generations have their own;
 * all others share one set. */
static struct metric_flow *
get_flow(struct bucket *slot, uint64_t generation)
{
	size_t i = 0;

	while (i < slot->n_flows && slot->flows[i].generation > generation)
		i++;
	if (i < slot->n_flows && slot->flows[i].generation == generation)
		return &slot->flows[i].flow;
	if (i == GENERATIONS_MAX || generation == 0)
		return &slot->others;
	if (slot->n_flows == GENERATIONS_MAX)
		flow_sum(&slot->others, &slot->flows[GENERATIONS_MAX - 1].flow);
	else
		slot->n_flows++;
	memmove(slot->flows + i + 1, slot->flows + i,
	    (slot->n_flows - 1 - i) * sizeof(*slot->flows));
	slot->flows[i] = (struct generation_flow){ .generation = generation };
	return &slot->flows[i].flow;
}

static void
flow_add(struct bucket *slot, uint64_t generation, const struct metric_flow *add)
{
	flow_sum(get_flow(slot, generation), add);
	slot->has_flows |= generation != 0;
}

/* Adds an outcome to its flow. Calls already counted as hung are not counted as
 * bad again. */
static void
add_outcome(struct bucket *slot, const struct outcome *outcome)
{
	uint64_t count = outcome->count;
	uint64_t uncounted = count - MIN(count, (uint64_t)outcome->hung);
	struct metric_flow flow = { .admitted = outcome->admission_counted ?
		    0 :
		    uncounted - MIN(uncounted, (uint64_t)outcome->admitted),
		.ended = count };

	if (outcome->rejected)
		flow = (struct metric_flow){ .rejected = count };
	if (!outcome->neutral && !outcome->rejected && !outcome->health) {
		flow.succeeded = outcome->error ? 0 : count;
		flow.answered = outcome->answered ? count : 0;
		*(outcome->error      ? &flow.failed :
			outcome->slow ? &flow.late :
					&flow.good) = uncounted;
	}
	flow_add(slot, outcome->generation, &flow);
	/* The sums cannot describe answers, or calls that were partly counted earlier. */
	slot->has_flows |= outcome->answered || outcome->hung != 0 || outcome->admitted != 0;
}

void
buckets_add_admitted(struct buckets *set, struct str key, uint64_t generation, uint32_t n,
    int64_t now_s)
{
	struct bucket *slot = get_bucket(set, key, now_s);

	if (slot == NULL)
		return;
	flow_add(slot, generation, &(struct metric_flow){ .admitted = n });
	slot->has_flows = true;
}

void
buckets_add_abandoned(struct buckets *set, struct str key, uint64_t generation, uint32_t n,
    int64_t now_s)
{
	struct bucket *slot = get_bucket(set, key, now_s);

	if (slot != NULL)
		flow_add(slot, generation, &(struct metric_flow){ .ended = n });
}

void
buckets_add_hung(struct buckets *set, struct str key, uint64_t generation, uint32_t n,
    bool admission_counted, int64_t now_s)
{
	struct bucket *slot = get_bucket(set, key, now_s);

	if (slot == NULL || slot->sums.requests + n > METRIC_COUNT_MAX)
		return;
	slot->sums.requests += n;
	slot->sums.slow += n;
	flow_add(slot, generation,
	    &(struct metric_flow){ .admitted = admission_counted ? 0 : n, .late = n });
	slot->has_flows = true;
}

void
buckets_add_probes(struct buckets *set, struct str key, uint64_t generation, uint64_t ok,
    uint64_t failed, int64_t now_s)
{
	struct bucket *slot = get_bucket(set, key, now_s);

	if (slot == NULL || generation < slot->generation)
		return;
	if (generation > slot->generation)
		slot->probes_ok = slot->probes_failed = 0;
	slot->generation = generation;
	slot->probes_ok += ok;
	slot->probes_failed += failed;
}

void
buckets_set_processes(struct buckets *set, struct str key, struct metric_processes counts,
    int64_t now_s)
{
	struct bucket *slot = counts.calling == 0 ? NULL : get_bucket(set, key, now_s);

	if (slot != NULL)
		slot->processes = counts;
}

void
buckets_set_collector_generation(struct buckets *set, struct str key, uint64_t generation,
    int64_t now_s)
{
	struct bucket *slot = get_bucket(set, key, now_s);

	if (slot != NULL)
		slot->collector_generation = MAX(slot->collector_generation, generation);
}

/* -- Counting --------------------------------------------------------------- */

void
buckets_watch_requests(struct buckets *set, buckets_request_fn *fn, void *arg)
{
	set->on_request = fn;
	set->on_request_arg = arg;
}

static void
notify_request(const struct buckets *set, struct str key)
{
	ptrdiff_t end;

	if (set->on_request == NULL)
		return;
	end = str_find(key, STR("\n"), 0);
	set->on_request(set->on_request_arg, end < 0 ? key : str_from(key.p, (size_t)end));
}

/* Returns true if `n` more calls fit. A count above METRIC_COUNT_MAX would
 * invalidate the whole report. Once a bucket is half full, one addition may use
 * only a small part of the rest, so that a single process cannot fill it. */
static bool
has_room(const struct metric_sums *sums, uint64_t n)
{
	uint64_t used = sums->requests + sums->rejected + sums->health;
	uint64_t left = METRIC_COUNT_MAX - MIN(used, METRIC_COUNT_MAX);

	return n <= left &&
	    (used + n <= METRIC_COUNT_MAX / 2 ||
		n <= MAX(left / BUCKETS_SHARE_DIVISOR, UINT64_C(1)));
}

/* Counts the failed attempts that preceded those of `outcome`. Their kind is not reported, so
 * it is taken to be that of the last one. */
static void
add_earlier_attempts(struct bucket *slot, const struct outcome *outcome, uint64_t n)
{
	flow_add(slot, outcome->generation,
	    &(struct metric_flow){
		.admitted = n, .failed = n, .ended = n, .answered = outcome->answered ? n : 0 });
	if (outcome->stale)
		return;
	slot->sums.requests += n;
	slot->sums.errors += n;
	slot->sums.retries += outcome->retry ? n : n - outcome->count;
}

bool
buckets_add_outcome(struct buckets *set, struct str key, const struct outcome *outcome,
    int64_t now_s)
{
	struct series *series = get_series(set, key, now_s);
	struct bucket *slot = measured_bucket(series, now_s);
	uint32_t uncounted = outcome->count - MIN(outcome->count, outcome->hung);
	uint64_t earlier = 0;
	struct metric_sums *sums;

	if (slot == NULL)
		return false;
	sums = &slot->sums;
	if (series->is_circuit && outcome->attempts > 1 && !outcome->health)
		earlier = (uint64_t)outcome->count * (outcome->attempts - 1);
	if (!has_room(sums, outcome->count + earlier))
		return false;
	if (earlier != 0)
		add_earlier_attempts(slot, outcome, earlier);
	add_outcome(slot, outcome);
	series->has_outcomes = true;
	if (outcome->neutral || outcome->stale)
		return true;
	if (outcome->health) {
		sums->health += outcome->count;
		return true;
	}
	if (outcome->count != 0)
		notify_request(set, key);
	if (outcome->rejected) {
		sums->rejected += outcome->count;
		return true;
	}
	sums->requests += uncounted;
	if (outcome->error)
		sums->errors += outcome->count;
	if (outcome->retry || earlier != 0)
		sums->retries += outcome->count;
	if (outcome->overload)
		sums->overloads += outcome->count;
	if (outcome->slow)
		sums->slow += uncounted;
	if (outcome->duration_ms >= 0)
		hist_add(bucket_latency(slot), hist_index(outcome->duration_ms * 1000),
		    outcome->count);
	return true;
}

void
buckets_add_rejected(struct buckets *set, struct str key, uint64_t n, int64_t now_s)
{
	struct series *series = get_series(set, key, now_s);
	struct bucket *slot = series == NULL ? NULL : series_bucket(series, now_s);

	if (slot != NULL && has_room(&slot->sums, n))
		slot->sums.rejected += n;
	notify_request(set, key);
}

bool
buckets_set_utilization(struct buckets *set, struct str key, double cpu, double memory,
    int64_t now_s)
{
	struct bucket *slot = get_bucket(set, key, now_s);

	if (slot == NULL)
		return false;
	if (cpu >= 0) {
		slot->sums.cpu_sum = cpu;
		slot->sums.cpu_n = 1;
	}
	if (memory >= 0) {
		slot->sums.memory_sum = memory;
		slot->sums.memory_n = 1;
	}
	return true;
}

static bool
gauge_put(struct bucket *slot, const struct metric_gauge *gauge)
{
	size_t i;

	for (i = 0; i < slot->n_gauges; i++)
		if (str_eq_c(gauge->name, slot->gauges[i].name))
			break;
	if (i == METRIC_GAUGES_MAX || gauge->name.len > METRIC_GAUGE_NAME_MAX)
		return false;
	if (i == slot->n_gauges) {
		memcpy(slot->gauges[i].name, gauge->name.p, gauge->name.len);
		slot->gauges[i].name[gauge->name.len] = '\0';
		slot->n_gauges++;
	}
	slot->gauges[i].value = gauge->value;
	return true;
}

bool
buckets_set_gauges(struct buckets *set, struct str key, const struct metric_gauge *gauges, size_t n,
    int64_t now_s)
{
	struct bucket *slot = get_bucket(set, key, now_s);
	bool stored = slot != NULL;

	for (size_t i = 0; slot != NULL && i < n; i++)
		stored &= gauge_put(slot, &gauges[i]);
	return stored;
}

/* Stores the mean of `n` samples as the single sample of this second. */
static void
gauge_mean(double sum, uint64_t n, double *ret_sum, uint64_t *ret_n)
{
	if (n == 0)
		return;
	*ret_sum = sum / (double)n;
	*ret_n = 1;
}

static void
sums_add(struct metric_sums *to, const struct metric_sums *sums)
{
	to->requests += sums->requests;
	to->errors += sums->errors;
	to->slow += sums->slow;
	to->rejected += sums->rejected;
	to->health += sums->health;
}

bool
buckets_add_sums(struct buckets *set, struct str key, const struct metric_sums *sums,
    const struct hist_pair *latency, size_t n_latency, int64_t now_s)
{
	struct bucket *slot = get_bucket(set, key, now_s);
	struct metric_sums *to;
	size_t i;

	if (slot == NULL)
		return false;
	to = &slot->sums;
	if (!has_room(to, sums->requests + sums->rejected + sums->health) ||
	    to->errors + sums->errors > METRIC_COUNT_MAX ||
	    to->slow + sums->slow > METRIC_COUNT_MAX)
		return false;
	if (sums->requests + sums->rejected != 0)
		notify_request(set, key);
	sums_add(to, sums);
	sums_add(&slot->collected, sums);
	slot->collected.answered += sums->answered;
	slot->has_flows |= sums->answered != 0;
	gauge_mean(sums->cpu_sum, sums->cpu_n, &to->cpu_sum, &to->cpu_n);
	gauge_mean(sums->memory_sum, sums->memory_n, &to->memory_sum, &to->memory_n);
	for (i = 0; i < n_latency; i++)
		hist_add(bucket_latency(slot), latency[i].index, latency[i].count);
	return true;
}

/* -- Quality of the counts -------------------------------------------------- */

void
buckets_mark_counted(struct buckets *set, struct str key, bool is_sampled, int64_t now_s)
{
	struct series *series = get_series(set, key, now_s);

	if (series == NULL || series->counted_s == now_s)
		return;
	if (is_sampled)
		series->pause_s = 1;
	else if (series->counted_s == 0)
		series->pause_s = PAUSE_INITIAL_S;
	else
		series->pause_s = MAX(MAX(series->pause_s * 0.95, 1.0),
		    (double)MIN(now_s - series->counted_s, (int64_t)PAUSE_MAX_S));
	series->counted_s = now_s;
	series->is_sampled = is_sampled;
}

/* Returns the lower of two numbers, of which 0 means unset. */
static unsigned
lowest_set(unsigned a, unsigned b)
{
	return a == 0 || b == 0 ? a + b : MIN(a, b);
}

void
buckets_mark_lost(struct buckets *set, struct str key, unsigned lost_s, int64_t now_s)
{
	struct bucket *slot = get_bucket(set, key, now_s);

	if (slot != NULL)
		slot->lost_s = lowest_set(slot->lost_s, lost_s);
}

void
buckets_mark_overflow(struct buckets *set, struct str key, unsigned index, int64_t now_s)
{
	struct bucket *slot = get_bucket(set, key, now_s);

	if (slot != NULL)
		slot->overflow_index = lowest_set(slot->overflow_index, index);
}

static void
encode_quality(const struct series *series, const struct bucket *slot, struct metric_bucket *bucket)
{
	int64_t silent_s = slot->start_s - series->counted_s;
	bool is_counted = series->counted_s != 0 &&
	    (double)silent_s <= OVERDUE_PAUSES * series->pause_s;

	bucket->is_passive = !series->is_reporter;
	if (series->is_circuit || bucket->is_passive)
		return;
	bucket->overflow_index = slot->overflow_index;
	bucket->lost_s = slot->lost_s;
	/* A sampling collector misses at most one second, when its timer drifts. */
	if (series->counted_s != 0 && (!is_counted || (series->is_sampled && silent_s > 1)))
		bucket->lost_s = lowest_set(slot->lost_s, (unsigned)silent_s);
	if (!series->has_outcomes && (!is_counted || series->is_sampled))
		bucket->calls = is_counted ? METRIC_CALLS_SAMPLED : METRIC_CALLS_UNKNOWN;
}

/* -- Encoding --------------------------------------------------------------- */

/* Limits `*count` to `requests` and carries the excess into the next second,
 * once. A collector may deliver errors shortly before their requests. */
static void
carry_excess(uint64_t requests, uint64_t *count, uint64_t *carried)
{
	uint64_t all = MIN(*count + *carried, METRIC_COUNT_MAX);

	*carried = *count > requests ? *count - requests : 0;
	*count = MIN(all, requests);
}

static void
encode_gauges(struct arena *arena, const struct bucket *slot, struct metric_bucket *bucket)
{
	struct metric_gauge *gauges = slot->n_gauges == 0 ?
	    NULL :
	    arena_array(arena, slot->n_gauges, sizeof(*gauges));

	for (size_t i = 0; i < slot->n_gauges; i++)
		gauges[i] = (struct metric_gauge){
			str_from_c(arena_strdup(arena, slot->gauges[i].name)), slot->gauges[i].value
		};
	bucket->gauges = gauges;
	bucket->n_gauges = slot->n_gauges;
}

/* Clamps the counts, because larger ones would invalidate the whole report. */
static struct metric_flow
flow_clamp(struct metric_flow flow)
{
	uint64_t *counts[] = { &flow.admitted, &flow.rejected, &flow.good, &flow.failed, &flow.late,
		&flow.succeeded, &flow.ended };

	for (size_t i = 0; i < ARRAY_LEN(counts); i++)
		*counts[i] = MIN(*counts[i], METRIC_COUNT_MAX);
	flow.failed = MIN(flow.failed, flow.ended - flow.succeeded);
	flow.answered = MIN(flow.answered, flow.ended - flow.succeeded);
	return flow;
}

/* Derives a flow from a collector's sums, in which errors may precede their
 * requests. */
static struct metric_flow
flow_from_sums(const struct metric_sums *sums)
{
	uint64_t errors = MIN(sums->errors, sums->requests);
	uint64_t bad = MIN(MAX(errors, sums->slow), sums->requests);

	return (struct metric_flow){ .admitted = sums->requests,
		.rejected = sums->rejected,
		.good = sums->requests - bad,
		.failed = errors,
		.late = bad - errors,
		.succeeded = sums->requests - errors,
		.answered = MIN(sums->answered, errors),
		.ended = sums->requests };
}

static void
encode_flows(struct arena *arena, struct bucket *slot, struct metric_bucket *bucket)
{
	struct generation_flow *flows = arena_zalloc(arena, METRIC_FLOWS_MAX * sizeof(*flows));
	struct metric_flow counted = flow_from_sums(&slot->collected);

	if (slot->collected.requests + slot->collected.rejected != 0)
		flow_add(slot, slot->collector_generation, &counted);
	if (!slot->has_flows)
		return;
	for (size_t i = 0; i < slot->n_flows; i++)
		flows[i] = (struct generation_flow){ slot->flows[i].generation,
			flow_clamp(slot->flows[i].flow) };
	flows[slot->n_flows].flow = flow_clamp(slot->others);
	bucket->flows = flows;
	bucket->n_flows = slot->n_flows +
	    (slot->others.admitted + slot->others.rejected + slot->others.late +
		    slot->others.ended !=
		0);
}

/* Removes the first `separator` and the rest from `*name`, and returns that rest. */
static struct str
split_suffix(struct str *name, struct str separator)
{
	ptrdiff_t at = str_find(*name, separator, 0);
	struct str rest = STR("");

	if (at >= 0) {
		rest = str_from(name->p + at + 1, name->len - (size_t)at - 1);
		name->len = (size_t)at;
	}
	return rest;
}

/* Encodes a bucket for a report, splitting its key into KEY[@INSTANCE][\nENDPOINT]. */
static struct value
encode_bucket(struct arena *arena, struct series *series, struct bucket *slot)
{
	/* Copy the key, because the series may be evicted before the report is sent. */
	struct str key = str_from_c(arena_strdup(arena, series->key));
	struct str endpoint = split_suffix(&key, STR("\n"));
	struct str instance = split_suffix(&key, STR("@"));
	struct metric_bucket bucket = { .key = key,
		.instance = instance,
		.endpoint = endpoint,
		.start_s = slot->start_s,
		.sums = slot->sums,
		.processes = slot->processes,
		.probe_generation = slot->generation,
		.probes_ok = slot->probes_ok,
		.probes_failed = slot->probes_failed };
	uint64_t left = slot->latency == NULL ? 0 : slot->latency->total;
	struct hist_pair *pairs = left == 0 ?
	    NULL :
	    arena_array(arena, MIN(left, (uint64_t)HIST_BUCKETS), sizeof(*pairs));

	carry_excess(bucket.sums.requests, &bucket.sums.errors, &series->carried_errors);
	carry_excess(bucket.sums.requests, &bucket.sums.slow, &series->carried_slow);
	carry_excess(bucket.sums.requests, &bucket.sums.retries, &series->carried_retries);
	carry_excess(bucket.sums.requests, &bucket.sums.overloads, &series->carried_overloads);
	for (unsigned i = left == 0 ? 0 : slot->latency->from; left != 0; i++) {
		uint64_t count = slot->latency->counts[i];

		if (count != 0)
			pairs[bucket.n_latency++] = (struct hist_pair){ (uint16_t)i,
				(uint32_t)MIN(count, METRIC_COUNT_MAX) };
		left -= count;
	}
	bucket.latency = pairs;
	memcpy(bucket.sources, series->sources, sizeof(bucket.sources));
	encode_gauges(arena, slot, &bucket);
	encode_flows(arena, slot, &bucket);
	encode_quality(series, slot, &bucket);
	return metric_bucket_to_value(arena, &bucket);
}

/* -- Stalls of the agent ---------------------------------------------------- */

struct bucket_list {
	struct arena *arena;
	VEC(struct value) values;
};

static void
list_add(struct bucket_list *list, struct series *series, struct bucket *slot)
{
	struct value bucket = encode_bucket(list->arena, series, slot);

	avec_push(list->arena, &list->values, bucket);
}

static bool
is_backlog(const struct buckets *set, int64_t at_s)
{
	return set->stall.to_s != 0 && at_s < set->stall.to_s + BACKLOG_S;
}

unsigned
buckets_poll(struct buckets *set, int64_t now_s)
{
	int64_t elapsed_s = set->polled_s == 0 ? 0 :
						 MIN(now_s - set->polled_s, (int64_t)WINDOW_MAX_S);

	set->polled_s = now_s;
	if (elapsed_s < 0) /* The clock has moved back. */
		set->stall = (struct stall){ 0 };
	if (elapsed_s <= 1)
		return 0;
	set->previous_stall = set->stall;
	set->stall = (struct stall){ now_s - elapsed_s, now_s };
	return (unsigned)elapsed_s;
}

/* An agent that keeps stalling has only backlogs, and its circuits must still open. */
static bool
outdates_outcomes(struct stall stall, struct stall previous)
{
	bool repeats = previous.to_s - previous.from_s >= OUTDATED_S &&
	    stall.to_s - previous.to_s < STALLS_APART_S;

	return stall.to_s - stall.from_s >= OUTDATED_S && !repeats;
}

static bool
is_outdated_backlog(const struct buckets *set, int64_t at_s)
{
	return is_backlog(set, at_s) && outdates_outcomes(set->stall, set->previous_stall);
}

bool
buckets_are_outdated(const struct buckets *set, int64_t at_s)
{
	/* Outcomes can be read before the poll that notices the stall. */
	if (set->polled_s != 0 &&
	    outdates_outcomes((struct stall){ set->polled_s, at_s }, set->stall))
		return true;
	return is_outdated_backlog(set, at_s);
}

static double
offered_calls(const struct metric_sums *sums)
{
	return (double)sums->requests + (double)sums->rejected;
}

static void
move_count(uint64_t *from, uint64_t *to, double share)
{
	uint64_t n = MIN((uint64_t)round((double)*from * share), *from);

	*from -= n;
	*to = MIN(*to + n, METRIC_COUNT_MAX);
}

static void
move_counts(struct metric_sums *from, struct metric_sums *to, double share)
{
	move_count(&from->requests, &to->requests, share);
	move_count(&from->errors, &to->errors, share);
	move_count(&from->slow, &to->slow, share);
	move_count(&from->rejected, &to->rejected, share);
	move_count(&from->retries, &to->retries, share);
	move_count(&from->overloads, &to->overloads, share);
}

/* Returns true if the last stall began while the backlog of the previous one was draining. */
static bool
continues_stall(const struct buckets *set)
{
	return set->previous_stall.to_s != 0 &&
	    set->stall.from_s < set->previous_stall.to_s + BACKLOG_S;
}

/* Takes the calls beyond the usual ones out of a target's bucket, if it follows a stall. Sampled
 * counters have only a gap, because their collectors know the time that they cover. */
static void
collect_backlog(const struct buckets *set, struct series *series, struct bucket *slot)
{
	double calls = offered_calls(&slot->sums);

	if (series->is_circuit)
		return;
	if (!is_backlog(set, slot->start_s)) {
		series->usual_calls += (calls - series->usual_calls) / USUAL_S;
	} else if (series->is_sampled && !series->has_outcomes) {
		slot->lost_s = (unsigned)MAX(slot->start_s + 1 - set->stall.from_s, 1);
	} else if (slot->start_s < set->stall.to_s && !continues_stall(set)) {
		/* The stall cut this second short, so it must not count as reported yet. */
		move_counts(&slot->sums, &series->backlog, 1);
		slot->start_s = set->stall.to_s;
	} else if (calls > series->usual_calls) {
		move_counts(&slot->sums, &series->backlog, 1 - series->usual_calls / calls);
	}
}

/* Spreads the backlog evenly over the stalled seconds. A backlog that is too small for them may
 * have lost calls, as a full statsd socket does. It is then dropped, and the controllers treat
 * those seconds as unreported. */
static void
spread_backlog(const struct buckets *set, struct series *series, struct bucket_list *list)
{
	struct stall stall = set->stall;
	double calls = offered_calls(&series->backlog);
	double expected = series->usual_calls * (double)(stall.to_s - stall.from_s - 1);

	/* The bucket with most of the backlog is flushed one poll after the stall. */
	if (calls == 0 || (set->polled_s == stall.to_s && !continues_stall(set)))
		return;
	if (series->filled_s != stall.to_s && 100 * calls < WINDOW_COMPLETE_PERCENT * expected) {
		if (!is_backlog(set, set->polled_s))
			series->backlog = (struct metric_sums){ 0 };
		return;
	}
	series->filled_s = stall.to_s;
	if (continues_stall(set))
		stall.from_s = set->previous_stall.from_s;
	for (int64_t s = stall.from_s; s < stall.to_s; s++) {
		struct bucket share = { .start_s = s };

		move_counts(&series->backlog, &share.sums, 1 / (double)(stall.to_s - s));
		if (s > stall.to_s - WINDOW_LATE_MAX_S)
			list_add(list, series, &share);
	}
}

/* -- Flushing --------------------------------------------------------------- */

/* Rewinds a series after a backward clock step, so that its buckets do not wait
 * for the clock to catch up. */
static void
series_rewind(struct series *series, int64_t now_s)
{
	size_t k;

	if (series->closed_s <= now_s + BUCKETS_CLOCK_STEP_S)
		return;
	series->closed_s = now_s;
	for (k = 0; k < ARRAY_LEN(series->slots); k++)
		series->slots[k].start_s = now_s - 1;
}

/* Returns true if there are many keys, and the namespace of `key` has more than an equal part. */
static bool
has_many_keys(const struct buckets *set, struct str key)
{
	return set->series.n > BUCKETS_MANY_KEYS &&
	    namespace_share_used(&set->keys, scoped_name_namespace(key)) >
	    BUCKETS_MANY_KEYS / MAX(set->keys.holders.n, (size_t)1);
}

/* Returns the idle time after which the series is evicted. */
static int64_t
idle_timeout_s(const struct buckets *set, const struct series *series)
{
	return series->is_circuit || !series->is_reporter ||
		has_many_keys(set, str_from_c(series->key)) ?
	    BUCKETS_IDLE_S :
	    BUCKETS_TARGET_IDLE_S;
}

void
buckets_set_source(struct buckets *set, struct str key, enum metric_measure measure,
    enum metric_source source)
{
	struct series *series = map_get(&set->series, key);

	if (series != NULL)
		series->sources[measure] = source;
}

bool
buckets_has_key(const struct buckets *set, struct str key)
{
	return map_has(&set->series, key);
}

bool
buckets_check_overflow(struct buckets *set)
{
	bool overflowed = set->overflowed;

	set->overflowed = false;
	return overflowed;
}

struct value
buckets_flush(struct buckets *set, struct arena *arena, int64_t now_s)
{
	struct bucket_list list = { arena };
	struct map_entry *e;
	size_t i = 0, k;

	while ((e = map_next(&set->series, &i)) != NULL) {
		struct series *series = e->data;
		size_t before = list.values.n;

		series_rewind(series, now_s);
		for (k = 0; k < ARRAY_LEN(series->slots); k++) {
			struct bucket *slot = &series->slots[k];

			if (!slot->used || slot->start_s >= now_s)
				continue;
			collect_backlog(set, series, slot);
			if (!series->is_circuit || !is_outdated_backlog(set, slot->start_s))
				list_add(&list, series, slot);
			slot->used = false;
			mem_free(slot->latency);
			slot->latency = NULL;
		}
		if (list.values.n == before && series->closed_s < now_s && series->is_reporter) {
			struct bucket empty = { .start_s = now_s - 1 };

			collect_backlog(set, series, &empty);
			list_add(&list, series, &empty);
		}
		spread_backlog(set, series, &list);
		series->closed_s = MAX(series->closed_s, now_s);
		if (series->used_s + idle_timeout_s(set, series) < now_s) {
			namespace_share_release(&set->keys, scoped_name_namespace(e->key), 1);
			IGNORE_RESULT(map_delete(&set->series, e->key));
			series_free(series);
		}
	}
	return value_array(list.values.items, list.values.n);
}

/* A closed bucket should not wait long, but a fleet must not report all at once. */
uint64_t
buckets_flush_delay_ms(int64_t now_ns, uint64_t seed)
{
	enum {
		SECOND_MS = 1000,
		EARLIEST_MS = 20, /* A timer that fires early must not precede the second. */
		SPREAD_MS = 300,
		SLEW_MS = 100, /* Timeouts that count flushes stay accurate to a tenth. */
	};
	int64_t early_ms = EARLIEST_MS + (int64_t)(seed % SPREAD_MS) -
	    now_ns / NS_PER_MS % SECOND_MS;

	return (uint64_t)(SECOND_MS + MAX(MIN(early_ms, (int64_t)SLEW_MS), (int64_t)-SLEW_MS));
}
