/* Open buckets, one per key and second; at most two seconds of a key are open
 * at a time, because the clock may have passed a border before the timer.
 *
 * A second that was closed is never opened again, so that controllers need no
 * more than to add up what they get: what comes late counts in the oldest
 * second that is open. A key of which somebody spoke lately has a bucket each
 * second, also an empty one: that nobody called, and that nobody tells, are
 * not the same to who decides. */
#include "agent/state/buckets.h"

enum { WORDS = SIGNAL_FLOWS_MAX - 1 }; /* one place is for all others */

struct open {
	bool used;
	int64_t start_s;
	struct signal_sums sums;
	struct hist latency;
	uint64_t generation, probes_ok, probes_failed;
	struct signal_word words[WORDS]; /* the newest first */
	size_t n_words;
	struct signal_flow others;
	bool told; /* more than how calls ended */
	struct signal_sums counted; /* by sources, under this word: */
	uint64_t counted_generation;
	struct {
		char name[SIGNAL_GAUGE_NAME_MAX + 1];
		double value;
	} gauges[SIGNAL_GAUGES_MAX];
	size_t n_gauges;
};

struct series {
	char *key;
	int64_t used_s; /* last outcome or gauge */
	int64_t closed_s; /* buckets before this second are closed */
	uint64_t held_errors, held_slow; /* more than requests so far */
	struct open open[2];
};

struct buckets {
	struct map series;
};

struct buckets *
buckets_new(void)
{
	return mem_zalloc(sizeof(struct buckets));
}

static void
series_free(struct series *series)
{
	mem_free(series->key);
	mem_free(series);
}

void
buckets_free(struct buckets *outcomes)
{
	struct map_entry *e;
	size_t i = 0;

	if (outcomes == NULL)
		return;
	while ((e = map_next(&outcomes->series, &i)) != NULL)
		series_free(e->data);
	map_fini(&outcomes->series);
	mem_free(outcomes);
}

/* The bucket of this second; NULL when there are too many keys. */
static struct open *
open_of(struct buckets *outcomes, struct str key, int64_t now_s)
{
	struct series *series = map_get(&outcomes->series, key);
	struct open *open;

	if (series == NULL) {
		if (outcomes->series.n >= BUCKETS_KEYS_MAX)
			return NULL;
		series = mem_zalloc(sizeof(*series));
		series->key = mem_memdup0(key.p, key.len);
		series->closed_s = now_s;
		IGNORE_RESULT(map_put(&outcomes->series,
		    str_from(series->key, key.len), series));
	}
	series->used_s = now_s;
	/* A clock that went back a little adds to the oldest open second. */
	now_s = MAX(now_s, series->closed_s);
	open = &series->open[now_s % 2];
	if (!open->used)
		*open = (struct open){ .used = true, .start_s = now_s };
	return open;
}

/* -- what became of calls -------------------------------------------------- */

static void
flow_sum(struct signal_flow *to, const struct signal_flow *add)
{
	to->let += add->let;
	to->denied += add->denied;
	to->good += add->good;
	to->failed += add->failed;
	to->late += add->late;
	to->answered += add->answered;
	to->ended += add->ended;
}

/* The newest words have places of their own, all others one together. */
static struct signal_flow *
flow_of(struct open *open, uint64_t generation)
{
	size_t i = 0;

	while (i < open->n_words && open->words[i].generation > generation)
		i++;
	if (i < open->n_words && open->words[i].generation == generation)
		return &open->words[i].flow;
	if (i == WORDS || generation == 0)
		return &open->others;
	if (open->n_words == WORDS)
		flow_sum(&open->others, &open->words[WORDS - 1].flow);
	else
		open->n_words++;
	memmove(open->words + i + 1, open->words + i,
	    (open->n_words - 1 - i) * sizeof(*open->words));
	open->words[i] = (struct signal_word){ .generation = generation };
	return &open->words[i].flow;
}

static void
flow_add(struct open *open, uint64_t generation, const struct signal_flow *add)
{
	flow_sum(flow_of(open, generation), add);
	open->told |= generation != 0;
}

/* Those that were late count no second time as bad. */
static void
add_outcome(struct open *open, const struct outcome *outcome)
{
	uint64_t count = outcome->count;
	uint64_t fresh = count - MIN(count, (uint64_t)outcome->late);
	struct signal_flow flow = { .let = outcome->told ? 0 : fresh,
		.ended = count };

	if (outcome->rejected && !outcome->told)
		flow = (struct signal_flow){ .denied = count };
	if (!outcome->neutral && !outcome->rejected && !outcome->health) {
		flow.answered = outcome->error ? 0 : count;
		*(outcome->error ? &flow.failed : outcome->slow ? &flow.late :
		    &flow.good) = fresh;
	}
	flow_add(open, outcome->generation, &flow);
}

void
buckets_add_admitted(struct buckets *outcomes, struct str key, uint64_t generation,
    uint32_t n, int64_t now_s)
{
	struct open *open = open_of(outcomes, key, now_s);

	if (open == NULL)
		return;
	flow_add(open, generation, &(struct signal_flow){ .let = n });
	open->told = true;
}

void
buckets_add_abandoned(struct buckets *outcomes, struct str key, uint64_t generation,
    uint32_t n, int64_t now_s)
{
	struct open *open = open_of(outcomes, key, now_s);

	if (open != NULL)
		flow_add(open, generation, &(struct signal_flow){ .ended = n });
}

void
buckets_add_hung(struct buckets *outcomes, struct str key, uint64_t generation,
    uint32_t n, bool told, int64_t now_s)
{
	struct open *open = open_of(outcomes, key, now_s);

	if (open == NULL || open->sums.requests + n > SIGNAL_COUNT_MAX)
		return;
	open->sums.requests += n;
	open->sums.slow += n;
	flow_add(open, generation,
	    &(struct signal_flow){ .let = told ? 0 : n, .late = n });
	open->told = true;
}

void
buckets_add_probes(struct buckets *outcomes, struct str key, uint64_t generation,
    uint64_t ok, uint64_t failed, int64_t now_s)
{
	struct open *open = open_of(outcomes, key, now_s);

	if (open == NULL || generation < open->generation)
		return;
	if (generation > open->generation)
		open->probes_ok = open->probes_failed = 0;
	open->generation = generation;
	open->probes_ok += ok;
	open->probes_failed += failed;
}

void
buckets_set_collector_generation(struct buckets *outcomes, struct str key,
    uint64_t generation, int64_t now_s)
{
	struct open *open = open_of(outcomes, key, now_s);

	if (open != NULL)
		open->counted_generation = MAX(open->counted_generation,
		    generation);
}

/* -- adding ---------------------------------------------------------------- */

/* More than SIGNAL_COUNT_MAX is not believed, and would spoil the whole report. So
 * that no process takes all of it, beyond the half nobody may take more at once
 * than a small part of the rest. */
static bool
has_room(const struct signal_sums *sums, uint64_t n)
{
	uint64_t used = sums->requests + sums->rejected + sums->health;
	uint64_t left = SIGNAL_COUNT_MAX - MIN(used, SIGNAL_COUNT_MAX);

	return n <= left && (used + n <= SIGNAL_COUNT_MAX / 2 ||
	    n <= MAX(left / BUCKETS_SHARE_DIVISOR, UINT64_C(1)));
}

bool
buckets_add_outcome(struct buckets *outcomes, struct str key,
    const struct outcome *outcome, int64_t now_s)
{
	struct open *open = open_of(outcomes, key, now_s);
	uint32_t fresh = outcome->count - MIN(outcome->count, outcome->late);
	struct signal_sums *sums;

	if (open == NULL)
		return false;
	sums = &open->sums;
	if (!has_room(sums, outcome->count))
		return false;
	add_outcome(open, outcome);
	if (outcome->neutral || outcome->stale)
		return true;
	if (outcome->health) {
		sums->health += outcome->count;
		return true;
	}
	if (outcome->rejected) {
		sums->rejected += outcome->count;
		return true;
	}
	sums->requests += fresh;
	if (outcome->error)
		sums->errors += outcome->count;
	if (outcome->slow)
		sums->slow += fresh;
	if (outcome->duration_ms >= 0)
		hist_add(&open->latency,
		    hist_index(outcome->duration_ms * 1000), outcome->count);
	return true;
}

bool
buckets_set_utilization(struct buckets *outcomes, struct str key, double cpu,
    double memory, int64_t now_s)
{
	struct open *open = open_of(outcomes, key, now_s);

	if (open == NULL)
		return false;
	if (cpu >= 0) {
		open->sums.cpu_sum = cpu;
		open->sums.cpu_n = 1;
	}
	if (memory >= 0) {
		open->sums.memory_sum = memory;
		open->sums.memory_n = 1;
	}
	return true;
}

static bool
gauge_put(struct open *open, const struct signal_gauge *gauge)
{
	size_t i;

	for (i = 0; i < open->n_gauges; i++)
		if (str_eq_c(gauge->name, open->gauges[i].name))
			break;
	if (i == SIGNAL_GAUGES_MAX || gauge->name.len > SIGNAL_GAUGE_NAME_MAX)
		return false;
	if (i == open->n_gauges) {
		memcpy(open->gauges[i].name, gauge->name.p, gauge->name.len);
		open->gauges[i].name[gauge->name.len] = '\0';
		open->n_gauges++;
	}
	open->gauges[i].value = gauge->value;
	return true;
}

bool
buckets_set_gauges(struct buckets *outcomes, struct str key,
    const struct signal_gauge *gauges, size_t n, int64_t now_s)
{
	struct open *open = open_of(outcomes, key, now_s);
	bool taken = open != NULL;

	for (size_t i = 0; open != NULL && i < n; i++)
		taken &= gauge_put(open, &gauges[i]);
	return taken;
}

/* One number for a second, whatever it is the mean of. */
static void
gauge_mean(double sum, uint64_t n, double *ret_sum, uint64_t *ret_n)
{
	if (n == 0)
		return;
	*ret_sum = sum / (double)n;
	*ret_n = 1;
}

static void
sums_count(struct signal_sums *to, const struct signal_sums *sums)
{
	to->requests += sums->requests;
	to->errors += sums->errors;
	to->slow += sums->slow;
	to->rejected += sums->rejected;
	to->health += sums->health;
}

bool
buckets_add_sums(struct buckets *outcomes, struct str key,
    const struct signal_sums *sums, const struct hist_pair *latency,
    size_t n_latency, int64_t now_s)
{
	struct open *open = open_of(outcomes, key, now_s);
	struct signal_sums *to;
	size_t i;

	if (open == NULL)
		return false;
	to = &open->sums;
	if (!has_room(to, sums->requests + sums->rejected + sums->health) ||
	    to->errors + sums->errors > SIGNAL_COUNT_MAX ||
	    to->slow + sums->slow > SIGNAL_COUNT_MAX)
		return false;
	sums_count(to, sums);
	sums_count(&open->counted, sums);
	gauge_mean(sums->cpu_sum, sums->cpu_n, &to->cpu_sum, &to->cpu_n);
	gauge_mean(sums->memory_sum, sums->memory_n, &to->memory_sum,
	    &to->memory_n);
	for (i = 0; i < n_latency; i++)
		hist_add(&open->latency, latency[i].index, latency[i].count);
	return true;
}

/* Errors that a source counted apart may come a moment before their requests:
 * what is too much waits for the next second, once. */
static void
hold_back(uint64_t requests, uint64_t *count, uint64_t *held)
{
	uint64_t all = MIN(*count + *held, SIGNAL_COUNT_MAX);

	*held = *count > requests ? *count - requests : 0;
	*count = MIN(all, requests);
}

static void
bucket_gauges(struct arena *arena, const struct open *open,
    struct signal_bucket *bucket)
{
	struct signal_gauge *gauges = open->n_gauges == 0 ? NULL :
	    arena_array(arena, open->n_gauges, sizeof(*gauges));

	for (size_t i = 0; i < open->n_gauges; i++)
		gauges[i] = (struct signal_gauge){ str_from_c(arena_strdup(
		    arena, open->gauges[i].name)), open->gauges[i].value };
	bucket->gauges = gauges;
	bucket->n_gauges = open->n_gauges;
}

/* More is not believed, and would spoil the whole report. */
static struct signal_flow
flow_limited(struct signal_flow flow)
{
	uint64_t *counts[] = { &flow.let, &flow.denied, &flow.good,
		&flow.failed, &flow.late, &flow.answered, &flow.ended };

	for (size_t i = 0; i < ARRAY_LEN(counts); i++)
		*counts[i] = MIN(*counts[i], SIGNAL_COUNT_MAX);
	flow.failed = MIN(flow.failed, flow.ended - flow.answered);
	return flow;
}

/* What only sources counted. Errors may come a moment before their requests. */
static struct signal_flow
flow_counted(const struct signal_sums *sums)
{
	uint64_t errors = MIN(sums->errors, sums->requests);
	uint64_t bad = MIN(MAX(errors, sums->slow), sums->requests);

	return (struct signal_flow){ .let = sums->requests,
		.denied = sums->rejected, .good = sums->requests - bad,
		.failed = errors, .late = bad - errors,
		.answered = sums->requests - errors,
		.ended = sums->requests };
}

static void
bucket_words(struct arena *arena, struct open *open,
    struct signal_bucket *bucket)
{
	struct signal_word *words = arena_zalloc(arena,
	    SIGNAL_FLOWS_MAX * sizeof(*words));
	struct signal_flow counted = flow_counted(&open->counted);

	if (open->counted.requests + open->counted.rejected != 0)
		flow_add(open, open->counted_generation, &counted);
	if (!open->told)
		return;
	for (size_t i = 0; i < open->n_words; i++)
		words[i] = (struct signal_word){ open->words[i].generation,
			flow_limited(open->words[i].flow) };
	words[open->n_words].flow = flow_limited(open->others);
	bucket->words = words;
	bucket->n_words = open->n_words +
	    (open->others.let + open->others.denied + open->others.ended != 0);
}

/* Takes what stands behind the first `c` off the name. */
static struct str
cut_behind(struct str *name, struct str c)
{
	ptrdiff_t at = str_find(*name, c, 0);
	struct str rest = STR("");

	if (at >= 0) {
		rest = str_from(name->p + at + 1, name->len - (size_t)at - 1);
		name->len = (size_t)at;
	}
	return rest;
}

/* A series is called KEY[@INSTANCE][\nENDPOINT]. */
static struct value
bucket_value(struct arena *arena, struct series *series, struct open *open)
{
	/* Copied: the series may be forgotten before the report is made. */
	struct str key = str_from_c(arena_strdup(arena, series->key));
	struct str endpoint = cut_behind(&key, STR("\n"));
	struct str instance = cut_behind(&key, STR("@"));
	struct signal_bucket bucket = {
		.key = key, .instance = instance, .endpoint = endpoint,
		.start_s = open->start_s, .sums = open->sums,
		.probe_generation = open->generation,
		.probes_ok = open->probes_ok,
		.probes_failed = open->probes_failed };
	struct hist_pair *pairs = open->latency.total == 0 ? NULL :
	    arena_array(arena, HIST_BUCKETS, sizeof(*pairs));
	unsigned i;

	hold_back(bucket.sums.requests, &bucket.sums.errors,
	    &series->held_errors);
	hold_back(bucket.sums.requests, &bucket.sums.slow, &series->held_slow);
	for (i = 0; open->latency.total != 0 && i < HIST_BUCKETS; i++)
		if (open->latency.counts[i] != 0)
			pairs[bucket.n_latency++] = (struct hist_pair){
				(uint16_t)i, (uint32_t)MIN(
				    open->latency.counts[i],
				    SIGNAL_COUNT_MAX) };
	bucket.latency = pairs;
	bucket_gauges(arena, open, &bucket);
	bucket_words(arena, open, &bucket);
	return signal_bucket_value(arena, &bucket);
}

/* A clock that was set back: nothing may wait until it has come so far again. */
static void
series_set_back(struct series *series, int64_t now_s)
{
	size_t k;

	if (series->closed_s <= now_s + BUCKETS_CLOCK_STEP_S)
		return;
	series->closed_s = now_s;
	for (k = 0; k < ARRAY_LEN(series->open); k++)
		series->open[k].start_s = now_s - 1;
}

/* For how long it may be silent. */
static int64_t
idle_s(const struct buckets *outcomes, const struct series *series)
{
	return str_find(str_from_c(series->key), STR("/circuit/"), 0) >= 0 ||
	    outcomes->series.n > BUCKETS_MANY_KEYS ?
	    BUCKETS_IDLE_S : BUCKETS_TARGET_IDLE_S;
}

bool
buckets_has_key(const struct buckets *outcomes, struct str key)
{
	return map_has(&outcomes->series, key);
}

struct value
buckets_flush(struct buckets *outcomes, struct arena *arena, int64_t now_s)
{
	struct value *buckets = arena_array(arena, outcomes->series.n * 2,
	    sizeof(*buckets));
	struct map_entry *e;
	size_t i = 0, k, n = 0;

	while ((e = map_next(&outcomes->series, &i)) != NULL) {
		struct series *series = e->data;
		size_t before = n;

		series_set_back(series, now_s);
		for (k = 0; k < ARRAY_LEN(series->open); k++) {
			struct open *open = &series->open[k];

			if (!open->used || open->start_s >= now_s)
				continue;
			buckets[n++] = bucket_value(arena, series, open);
			open->used = false;
		}
		if (n == before && series->closed_s < now_s) {
			struct open silence = { .start_s = now_s - 1 };

			buckets[n++] = bucket_value(arena, series, &silence);
		}
		series->closed_s = MAX(series->closed_s, now_s);
		if (series->used_s + idle_s(outcomes, series) < now_s) {
			IGNORE_RESULT(map_delete(&outcomes->series, e->key));
			series_free(series);
		}
	}
	return value_array(buckets, n);
}
