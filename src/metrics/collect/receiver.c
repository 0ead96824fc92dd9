/* Series that others send. */
#include "metrics/collect/receiver.h"

#include <math.h>

#include "metrics/collect/internal.h"
#include "api/wire/wire.h"

enum { DELTAS_KEPT = 8 }; /* of a series: they are known when they come again */

struct series {
	struct str key;
	int64_t time_ms; /* of the last sample; 0 = there was none */
	int64_t heard_ms; /* when that came */
	int64_t deltas_ms[DELTAS_KEPT]; /* when the newest were taken, unsorted */
	int64_t until_ms; /* its gauges stand until then */
	double last; /* NAN: it was none that may be counted from */
	/* Of a histogram, by their bounds; `time_ms` is when the last of them was
	 * taken, and `n_now` are as new as that. */
	VEC(struct bucket) buckets;
	size_t n_now;
	int64_t whole_ms; /* when all were of one time; 0 = it starts here */
	bool is_times; /* a histogram, which other rules want than a number */
	size_t n_wishes;
	struct wish wishes[];
};

struct push {
	struct source_rules rules;
	const struct source_owner *owner;
	const char *source;
	int64_t began_ms; /* series that are younger are known from their start */
	int64_t now_ms; /* of the request in hand */
	size_t n; /* samples of it */
	size_t n_refused; /* of these */
	bool is_refused; /* the one in hand */
	size_t key_bytes; /* that were looked for */
	size_t n_read; /* buckets, of PUSH_BUCKETS_READ_MAX */
	struct tally *tally;
	struct map series;
	size_t n_buckets; /* of all of them */
	struct buf to;
	struct source_draft draft;
};

static void
refuse(struct push *push, enum source_fate fate)
{
	source_count(push->owner, push->source, fate);
	push->n_refused += !push->is_refused;
	push->is_refused = true;
}

void
push_bad(struct push *push)
{
	refuse(push, SOURCE_BAD);
}

void
push_read(struct push *push, size_t n_buckets)
{
	push->n_read += n_buckets;
}

size_t
push_refused(const struct push *push)
{
	return push->n_refused;
}

static void
series_free(struct push *push, struct series *series)
{
	push->n_buckets -= series->buckets.n;
	wishes_fini(series->wishes, series->n_wishes);
	vec_fini(&series->buckets);
	mem_free((void *)(uintptr_t)series->key.p);
	mem_free(series);
}

static struct series *
series_find(struct push *push, struct str key)
{
	push->key_bytes += key.len;
	return map_get(&push->series, key);
}

/* NULL where no rule wants it, or there are too many, or it was a number and is a
 * histogram now, or the other way round. */
static struct series *
series_of(struct push *push, const struct expose_sample *s)
{
	struct series *series = series_find(push, s->series);
	bool is_times = s->type == EXPOSE_TIMES;
	struct wish wishes[WISHES_MAX];
	size_t n;

	if (series != NULL && series->is_times != is_times) {
		push_bad(push);
		return NULL;
	}
	if (series != NULL)
		return series;
	n = wishes_find(&push->rules, s, &push->to, wishes);
	if (n == 0 || push->series.n == PUSH_SERIES_MAX) {
		wishes_fini(wishes, n);
		if (n == 0)
			source_count(push->owner, push->source, SOURCE_UNUSED);
		else
			refuse(push, SOURCE_LIMIT);
		return NULL;
	}
	series = mem_zalloc(sizeof(*series) + n * sizeof(*wishes));
	series->key = str_from(mem_memdup0(s->series.p, s->series.len),
	    s->series.len);
	series->heard_ms = push->now_ms;
	series->is_times = is_times;
	series->n_wishes = n;
	memcpy(series->wishes, wishes, n * sizeof(*wishes));
	IGNORE_RESULT(map_put(&push->series, series->key, series));
	return series;
}

/* Over how many seconds is given out what was counted since `since_ms`? As long
 * as it took to count it, or to hear of it. */
static unsigned
spread_s(const struct push *push, const struct series *series, int64_t since_ms,
    int64_t time_ms)
{
	int64_t ms = MAX(time_ms - since_ms, push->now_ms - series->heard_ms);

	return (unsigned)((MIN(ms, (int64_t)PUSH_GAP_MS) + 500) / 1000);
}

static bool
is_late(struct push *push, int64_t time_ms)
{
	if (time_ms >= push->now_ms - PUSH_LATE_MS)
		return false;
	source_count(push->owner, push->source, SOURCE_LATE);
	return true;
}

/* -- numbers -------------------------------------------------------------- */

static bool
may_be_counted(double value)
{
	return value >= 0 && isfinite(value);
}

/* What a rule makes of a new sample; `elapsed_ms` 0 = nothing is known of what it
 * grew by. */
static void
wish_take(struct push *push, const struct series *series, struct wish *wish,
    const struct expose_sample *s, int64_t elapsed_ms, unsigned seconds)
{
	double grew = s->value < series->last ? s->value :
	    s->value - series->last;
	bool counts = expose_is_growth(wish->rule, s);

	wish->gauge = NAN;
	if (counts && !may_be_counted(s->value)) {
		push_bad(push);
	} else if (wish->rule->kind == SOURCE_KIND_GAUGE) {
		if (!counts)
			wish->gauge = s->value;
		else if (elapsed_ms != 0)
			wish->gauge = grew * 1000 / (double)elapsed_ms;
		source_count(push->owner, push->source, SOURCE_USED);
	} else if (elapsed_ms != 0 &&
	    source_draft_count(wish->rule, grew, wish->to, &push->draft)) {
		tally_add(push->tally, &push->draft.take, seconds);
	}
}

/* Since when does the sample count, if the last one was of `last_ms`? 0 = nobody
 * knows. From `since_ms` on it is counted from zero. */
static int64_t
known_since(const struct push *push, int64_t last_ms, struct push_time at)
{
	int64_t since_ms = at.is_delta || (last_ms == 0 &&
	    at.since_ms >= push->began_ms) ? at.since_ms : last_ms;

	return since_ms < at.ms && since_ms >= at.ms - PUSH_GAP_MS ?
	    since_ms : 0;
}

/* Deltas of several processes may come in any order. */
static bool
came_before(const struct series *series, struct push_time at)
{
	size_t i;

	for (i = 0; at.is_delta && i < DELTAS_KEPT; i++)
		if (series->deltas_ms[i] == at.ms)
			return true;
	return !at.is_delta && at.ms <= series->time_ms;
}

static void
time_keep(struct series *series, struct push_time at)
{
	int64_t *oldest = &series->deltas_ms[0];
	size_t i;

	series->time_ms = at.ms;
	for (i = 1; i < DELTAS_KEPT; i++)
		if (series->deltas_ms[i] < *oldest)
			oldest = &series->deltas_ms[i];
	if (at.is_delta)
		*oldest = MAX(*oldest, at.ms);
}

void
push_number(struct push *push, const struct expose_sample *s,
    struct push_time at)
{
	struct series *series = series_of(push, s);
	int64_t since_ms, elapsed_ms;
	unsigned seconds;
	size_t i;

	if (series == NULL || came_before(series, at))
		return;
	since_ms = known_since(push, series->time_ms, at);
	elapsed_ms = since_ms == 0 ? 0 : at.ms - since_ms;
	seconds = spread_s(push, series, since_ms, at.ms);
	if (at.is_delta)
		series->last = 0;
	if (!is_late(push, at.ms)) {
		for (i = 0; i < series->n_wishes; i++)
			wish_take(push, series, &series->wishes[i], s,
			    elapsed_ms, seconds);
		series->until_ms = push->now_ms + 2 * MAX(elapsed_ms != 0 ?
		    elapsed_ms : PUSH_INTERVAL_MS,
		    (int64_t)PUSH_INTERVAL_MIN_MS);
	}
	series->last = may_be_counted(s->value) ? s->value : NAN;
	time_keep(series, at);
	series->heard_ms = push->now_ms;
}

/* Counters go on where they are when the series comes back. */
void
push_end(struct push *push, struct str key)
{
	struct series *series = series_find(push, key);

	if (series != NULL)
		series->until_ms = 0;
}

/* -- histograms ----------------------------------------------------------- */

/* Is there room for so many more buckets? */
static bool
buckets_fit(struct push *push, size_t n)
{
	if (push->n_buckets + n <= PUSH_BUCKETS_ALL)
		return true;
	refuse(push, SOURCE_LIMIT);
	return false;
}

/* The bucket with that bound; a new one has the histogram start anew. NULL: there
 * are too many. */
static struct bucket *
bucket_of(struct push *push, struct series *series, double le)
{
	size_t i, n = series->buckets.n;

	for (i = 0; i < n && series->buckets.items[i].le < le; i++)
		;
	if (i < n && series->buckets.items[i].le == le)
		return &series->buckets.items[i];
	if (n == PUSH_BUCKETS_MAX || !buckets_fit(push, 1))
		return NULL;
	push->n_buckets++;
	vec_push(&series->buckets, (struct bucket){ 0 });
	memmove(series->buckets.items + i + 1, series->buckets.items + i,
	    (n - i) * sizeof(struct bucket));
	series->buckets.items[i] = (struct bucket){ .le = le };
	series->whole_ms = 0;
	return &series->buckets.items[i];
}

/* All buckets are of one time, and compared with those of `whole_ms`. */
static void
histogram_end(struct push *push, struct series *series)
{
	bool known = series->whole_ms != 0 &&
	    series->time_ms - series->whole_ms <= PUSH_GAP_MS;
	unsigned seconds = spread_s(push, series, series->whole_ms,
	    series->time_ms);
	size_t i;

	known = known && !is_late(push, series->time_ms);
	for (i = 0; known && i < series->n_wishes; i++) {
		push_read(push, series->buckets.n);
		if (buckets_draft(series->buckets.items, series->buckets.n,
		    &series->wishes[i], &push->draft))
			tally_add(push->tally, &push->draft.take, seconds);
		else
			push_bad(push);
	}
	buckets_keep(series->buckets.items, series->buckets.n);
	series->whole_ms = series->time_ms;
	series->heard_ms = push->now_ms;
}

/* How many were not above `le`, as far as `*i`, which goes on from there. */
static double
upto(const struct series *series, double le, size_t *i)
{
	while (*i < series->buckets.n && series->buckets.items[*i].le <= le)
		++*i;
	return *i == 0 ? 0 : series->buckets.items[*i - 1].last;
}

void
push_times(struct push *push, const struct expose_sample *s,
    const struct bucket *buckets, size_t n, struct push_time at)
{
	struct series *series = series_of(push, s), old;
	size_t i, k = 0;

	if (series == NULL || came_before(series, at) || !buckets_fit(push, n))
		return;
	push->n_buckets += n - series->buckets.n;
	old = *series;
	series->buckets.items = NULL;
	series->buckets.n = series->buckets.cap = 0;
	for (i = 0; i < n; i++) {
		struct bucket bucket = buckets[i];

		bucket.last = at.is_delta ? 0 : upto(&old, bucket.le, &k);
		vec_push(&series->buckets, bucket);
	}
	vec_fini(&old.buckets);
	series->whole_ms = known_since(push, series->time_ms, at);
	time_keep(series, at);
	histogram_end(push, series);
}

void
push_bucket(struct push *push, const struct expose_sample *s, double le,
    int64_t time_ms)
{
	struct series *series = series_of(push, s);
	struct bucket *bucket;

	if (series == NULL)
		return;
	bucket = bucket_of(push, series, le);
	if (bucket == NULL || !may_be_counted(s->value)) {
		push_bad(push);
		return;
	}
	if (time_ms <= bucket->time_ms)
		return; /* it was sent again */
	bucket->now = s->value;
	bucket->time_ms = time_ms;
	if (time_ms > series->time_ms) {
		series->time_ms = time_ms;
		series->n_now = 0;
	}
	if (time_ms == series->time_ms && ++series->n_now == series->buckets.n)
		histogram_end(push, series);
}

/* -- each second ---------------------------------------------------------- */

static void
gauges_repeat(struct push *push, const struct series *series)
{
	size_t i;

	for (i = 0; i < series->n_wishes; i++) {
		const struct wish *wish = &series->wishes[i];

		if (wish->rule->kind == SOURCE_KIND_GAUGE &&
		    !isnan(wish->gauge) && source_draft_gauge(wish->rule,
		    wish->gauge, wish->to, &push->draft))
			IGNORE_RESULT(!tally_put(push->tally, &push->draft.take, 1));
	}
}

void
push_poll(struct push *push, int64_t now_ms)
{
	struct map_entry *e;
	size_t i = 0;

	if (push->began_ms == 0)
		push->began_ms = now_ms;
	while ((e = map_next(&push->series, &i)) != NULL) {
		struct series *series = e->data;

		if (now_ms < series->until_ms)
			gauges_repeat(push, series);
		if (now_ms - series->heard_ms <= PUSH_GAP_MS)
			continue;
		IGNORE_RESULT(map_delete(&push->series, e->key));
		series_free(push, series);
	}
	tally_poll(push->tally);
}

/* -- requests ------------------------------------------------------------- */

void
push_begin(struct push *push, int64_t now_ms)
{
	if (push->began_ms == 0)
		push->began_ms = now_ms;
	push->now_ms = now_ms;
	push->n = push->key_bytes = push->n_refused = push->n_read = 0;
}

enum err
push_more(struct push *push, struct diag *diag)
{
	push->is_refused = false;
	if (push->key_bytes > PUSH_KEYS_MAX)
		return err_set(diag, ERR_LIMIT, "names and labels of %zu "
		    "samples are more than %d bytes", push->n, PUSH_KEYS_MAX);
	if (push->n_read > PUSH_BUCKETS_READ_MAX)
		return err_set(diag, ERR_LIMIT, "the buckets of %zu histograms "
		    "are too much for one request: send fewer at once",
		    push->n);
	return push->n++ < PUSH_SAMPLES_MAX ? OK : err_set(diag, ERR_LIMIT,
	    "more than %d samples in one request", PUSH_SAMPLES_MAX);
}

WIRE_STRUCT(push_said, SOURCE_KEYS_PUSH)

enum err
push_open(struct arena *arena, struct value config,
    const struct source_owner *owner, const char *source, struct push **ret,
    struct diag *diag)
{
	static const struct wire_spec fields[] = { SOURCE_KEYS_PUSH(WIRE_SPEC) };
	struct push_said said;
	struct source_rules rules = { 0 };
	struct push *push;
	enum err e = wire_check(config, fields, ARRAY_LEN(fields), source,
	    diag);

	push_said_read(config, &said);
	if (e == OK)
		e = source_rules_parse(arena, said.rules, 1e6, &rules, diag);
	if (e != OK)
		return e;
	push = mem_zalloc(sizeof(*push));
	push->rules = rules;
	push->owner = owner;
	push->source = source;
	push->tally = tally_new(owner, source);
	*ret = push;
	return OK;
}

void
push_close(struct push *push)
{
	struct map_entry *e;
	size_t i = 0;

	if (push == NULL)
		return;
	while ((e = map_next(&push->series, &i)) != NULL)
		series_free(push, e->data);
	map_fini(&push->series);
	tally_free(push->tally);
	buf_fini(&push->to);
	mem_free(push);
}
