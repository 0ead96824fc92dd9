/* What is kept of one key: running sums by second and by ten, a histogram per
 * ten, and the histogram of each window that is watched, which moves along
 * with the tens. Nothing here looks at who may report what, or when. */
#include "metrics/window/internal.h"

#include <assert.h>
#include <math.h>

/* -- sums ----------------------------------------------------------------- */

static uint64_t
steps_of(double gauge)
{
	return (uint64_t)rint(gauge * GAUGE_STEPS);
}

struct sums
sums_from(const struct signal_sums *s)
{
	return (struct sums){ .v = {
		[SUM_REQUESTS] = s->requests,
		[SUM_ERRORS] = s->errors,
		[SUM_SLOW] = s->slow,
		[SUM_REJECTED] = s->rejected,
		[SUM_HEALTH] = s->health,
		[SUM_CPU] = steps_of(s->cpu_sum),
		[SUM_CPU_N] = s->cpu_n,
		[SUM_MEMORY] = steps_of(s->memory_sum),
		[SUM_MEMORY_N] = s->memory_n,
		[SUM_BUCKETS] = 1,
	} };
}

struct signal_sums
sums_public(const struct sums *s)
{
	return (struct signal_sums){
		.requests = s->v[SUM_REQUESTS],
		.errors = s->v[SUM_ERRORS],
		.slow = s->v[SUM_SLOW],
		.rejected = s->v[SUM_REJECTED],
		.health = s->v[SUM_HEALTH],
		.cpu_sum = (double)s->v[SUM_CPU] / GAUGE_STEPS,
		.cpu_n = s->v[SUM_CPU_N],
		.memory_sum = (double)s->v[SUM_MEMORY] / GAUGE_STEPS,
		.memory_n = s->v[SUM_MEMORY_N],
	};
}

void
sums_add(struct sums *to, const struct sums *from)
{
	size_t i;

	for (i = 0; i < SUM__COUNT; i++)
		to->v[i] += from->v[i];
}

struct sums
series_sums(const struct prefix *ring, int64_t from, int64_t to)
{
	struct sums sums = { 0 };
	const struct sums *last, *before;
	size_t i;

	if (from >= to)
		return sums;
	last = prefix_sums(ring, to - 1);
	before = prefix_sums(ring, from - 1);
	for (i = 0; i < SUM__COUNT; i++)
		sums.v[i] = last->v[i] - before->v[i];
	return sums;
}

/* Adds to a step and, since sums run on, to all after it. */
static void
ring_add(struct prefix *ring, int64_t step, const struct sums *sums)
{
	prefix_advance(ring, step);
	if (!prefix_has(ring, step))
		return;
	for (; step <= ring->head; step++)
		sums_add(prefix_at(ring, step), sums);
}

/* -- one agent's part ------------------------------------------------------ */

static uint32_t
share_of_gauge(double gauge)
{
	return (uint32_t)MIN(rint(gauge * SHARE_GAUGE_STEPS),
	    (double)SHARE_STEP_MAX);
}

static struct shares
shares_from(const struct signal_bucket *bucket)
{
	const struct signal_sums *s = &bucket->sums;
	uint64_t latencies = 0;
	size_t i;

	for (i = 0; i < bucket->n_latency; i++)
		latencies += bucket->latency[i].count;
#define SHARE(n) (uint32_t) MIN((uint64_t)(n), (uint64_t)SHARE_STEP_MAX)
	return (struct shares){ .v = {
		[SHARE_REQUESTS] = SHARE(s->requests),
		[SHARE_ERRORS] = SHARE(s->errors),
		[SHARE_SLOW] = SHARE(s->slow),
		[SHARE_REJECTED] = SHARE(s->rejected),
		[SHARE_CPU] = share_of_gauge(s->cpu_sum),
		[SHARE_MEMORY] = share_of_gauge(s->memory_sum),
		[SHARE_LATENCY] = SHARE(latencies),
	} };
#undef SHARE
}

static void
ring_add_shares(struct prefix *ring, int64_t step, struct shares shares)
{
	struct shares had;
	int64_t s;
	size_t i;

	if (ring->cap == 0)
		return;
	prefix_advance(ring, step);
	if (!prefix_has(ring, step))
		return;
	had = part_shares(ring, step, step + 1);
	for (i = 0; i < SHARE__COUNT; i++)
		shares.v[i] = MIN(shares.v[i],
		    SHARE_STEP_MAX - MIN(had.v[i], SHARE_STEP_MAX));
	for (s = step; s <= ring->head; s++) {
		struct shares *at = prefix_at(ring, s);

		for (i = 0; i < SHARE__COUNT; i++)
			at->v[i] += shares.v[i];
	}
}

/* Of two generations in one second the newer counts. */
static void
probes_put(struct part *part, const struct signal_bucket *bucket, int64_t at)
{
	struct probe_slot *slot;

	if (bucket->probe_generation == 0)
		return;
	if (part->probes == NULL)
		part->probes = mem_calloc(RING_SECONDS, sizeof(*slot));
	slot = &part->probes[at % RING_SECONDS];
	if (slot->at != at || slot->generation < bucket->probe_generation)
		*slot = (struct probe_slot){ .at = at,
		    .generation = bucket->probe_generation };
	if (slot->generation != bucket->probe_generation)
		return;
	slot->ok += (uint32_t)bucket->probes_ok;
	slot->failed += (uint32_t)bucket->probes_failed;
}

struct part *
series_part(struct series *series, struct agent *agent)
{
	struct str name = str_from_c(agent->name);
	struct part *part = map_get(&series->parts, name);

	if (part != NULL || series->parts.n >= SIGNAL_AGENTS_PER_KEY_MAX)
		return part;
	part = mem_zalloc(sizeof(*part));
	part->agent = agent;
	prefix_init(&part->tens, series->tens.cap, sizeof(struct shares));
	if (series->is_circuit)
		prefix_init(&part->seconds, RING_SECONDS,
		    sizeof(struct shares));
	IGNORE_RESULT(map_put(&series->parts, name, part));
	return part;
}

void
part_free(struct part *part)
{
	prefix_fini(&part->seconds);
	prefix_fini(&part->tens);
	mem_free(part->probes);
	mem_free(part->gauges);
	top_forget_part(part);
	mem_free(part);
}

/* -- the series ------------------------------------------------------------ */

struct series *
series_new(struct str key)
{
	struct series *series = mem_zalloc(sizeof(*series));

	series->key = mem_memdup0(key.p, key.len);
	series->is_circuit = str_find(key, STR("/circuit/"), 0) >= 0;
	prefix_init(&series->seconds, RING_SECONDS, sizeof(struct sums));
	prefix_init(&series->tens, RING_TENS_MIN, sizeof(struct sums));
	series->latency = mem_calloc(RING_TENS_MIN, sizeof(*series->latency));
	return series;
}

static void
rolling_clear(struct series *series)
{
	size_t i;

	for (i = 0; i < series->n_rolling; i++) {
		mem_free(series->rolling[i].cells);
		series->rolling[i].cells = NULL;
		top_unroll(&series->rolling[i]);
	}
}

static void
latency_free(struct series *series)
{
	struct map_entry *e;
	size_t k;
	uint32_t i;

	rolling_clear(series);
	for (i = 0; i < series->tens.cap; i++)
		ten_clear(&series->latency[i]);
	for (k = 0; (e = map_next(&series->parts, &k)) != NULL;)
		top_forget_part(e->data);
}

static void
parts_free(struct series *series)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&series->parts, &i)) != NULL)
		part_free(e->data);
	map_fini(&series->parts);
}

void
series_forget(struct series *series)
{
	uint32_t cap = series->tens.cap;

	parts_free(series);
	series->parts = (struct map){ 0 };
	latency_free(series);
	prefix_fini(&series->seconds);
	prefix_fini(&series->tens);
	prefix_init(&series->seconds, RING_SECONDS, sizeof(struct sums));
	prefix_init(&series->tens, cap, sizeof(struct sums));
	mem_free(series->flows);
	series->flows = NULL;
	series->last_s = series->twice_s = 0;
	series->fresh = 0;
	twice_expire(series, INT64_MAX);
}

void
series_free(struct series *series)
{
	struct map_entry *e;
	size_t i;

	parts_free(series);
	if (series->bound != NULL) {
		for (i = 0; (e = map_next(series->bound, &i)) != NULL;)
			mem_free(e->data);
		map_fini(series->bound);
		mem_free(series->bound);
	}
	zones_free(series);
	twice_expire(series, INT64_MAX);
	latency_free(series);
	mem_free(series->latency);
	mem_free(series->flows);
	prefix_fini(&series->seconds);
	prefix_fini(&series->tens);
	mem_free(series->key);
	mem_free(series);
}

bool
series_allows(const struct series *series, struct str agent)
{
	return series->bound == NULL || map_has(series->bound, agent);
}

void
series_drop_part(struct series *series, struct part *part)
{
	struct ten *ten = series->latency;
	size_t i;

	for (i = 0; i < series->n_rolling; i++)
		if (series->rolling[i].top == part->agent)
			top_unroll(&series->rolling[i]);
	for (; ten < series->latency + series->tens.cap; ten++)
		if (ten->top == part->agent) {
			mem_free(ten->own);
			ten->own = NULL;
			ten->top = NULL;
		}
	IGNORE_RESULT(map_delete(&series->parts, str_from_c(part->agent->name)));
	part_free(part);
}

/* Moves on by one ten: the oldest goes; the newest is closed, and moves into
 * the windows, each of which loses its oldest. */
static void
latency_step(struct series *series)
{
	int64_t next = series->tens.head + 1;
	size_t i;

	top_close(series, next - OPEN_TENS);
	for (i = 0; i < series->n_rolling; i++) {
		struct rolling *rolling = &series->rolling[i];
		int64_t oldest = next - 1 - (int64_t)rolling->n;

		if (rolling->cells != NULL && oldest >= 0)
			hist_cells_subtract(rolling->cells,
			    series_ten(series, oldest)->all);
		hist_cells_merge(&rolling->cells,
		    series_ten(series, next - 1)->all);
	}
	ten_clear(series_ten(series, next));
}

static void
series_advance(struct series *series, int64_t step)
{
	struct prefix *tens = &series->tens;

	if (tens->head == 0 || step - tens->head > (int64_t)tens->cap)
		latency_free(series);
	else
		while (tens->head < step) {
			latency_step(series);
			prefix_advance(tens, tens->head + 1);
			top_roll(series);
		}
	prefix_advance(tens, step);
}

/* Is the ten one of the window's, which ends before the newest: that one is
 * open still? */
static bool
rolling_has(const struct series *series, const struct rolling *rolling,
    int64_t step)
{
	return step < series->tens.head &&
	    step >= series->tens.head - (int64_t)rolling->n;
}

/* What is of the key, whoever told it. */
static void
add_counts(struct series *series, struct part *part,
    const struct signal_bucket *bucket, int64_t at)
{
	struct sums sums = sums_from(&bucket->sums);
	int64_t step = at / SIGNAL_TEN_S;
	size_t i;

	ring_add(&series->seconds, at, &sums);
	if (prefix_has(&series->tens, step)) {
		ring_add(&series->tens, step, &sums);
		top_add(series, part, bucket, step);
		hist_cells_add(&series_ten(series, step)->all, bucket->latency,
		    bucket->n_latency);
		series->fresh |= UINT64_C(1) << (step % 64);
	}
	for (i = 0; i < series->n_rolling; i++)
		if (rolling_has(series, &series->rolling[i], step))
			hist_cells_add(&series->rolling[i].cells,
			    bucket->latency, bucket->n_latency);
	gauges_put(series, part, bucket, at);
}

void
series_add(struct series *series, struct part *part,
    const struct signal_bucket *bucket, int64_t at)
{
	struct shares shares = shares_from(bucket);
	int64_t step = at / SIGNAL_TEN_S;

	series_advance(series, step);
	if (twice_counts(series, part, bucket, at))
		add_counts(series, part, bucket, at);
	series->last_s = MAX(series->last_s, at);
	presence_add(&part->presence, at);
	ring_add_shares(&part->seconds, at, shares);
	ring_add_shares(&part->tens, step, shares);
	if (series->is_circuit) {
		probes_put(part, bucket, at);
		flow_put(series, part, bucket, at);
	}
}

/* -- what is watched ------------------------------------------------------- */

unsigned
series_keeps(const struct series *series)
{
	unsigned most = 0;
	size_t i;

	for (i = 0; i < series->n_windows; i++)
		most = MAX(most, series->windows_s[i]);
	return (most + SIGNAL_TEN_S - 1) / SIGNAL_TEN_S;
}

static void
series_resize(struct series *series, uint32_t cap)
{
	struct ten *latency;
	struct map_entry *e;
	uint32_t old = series->tens.cap;
	size_t i = 0;
	int64_t step;

	if (cap == old)
		return;
	latency = mem_calloc(cap, sizeof(*latency));
	for (step = MAX(series->tens.head - (int64_t)MIN(cap, old) + 1, 0);
	    step <= series->tens.head; step++) {
		latency[step % cap] = *series_ten(series, step);
		*series_ten(series, step) = (struct ten){ 0 };
	}
	for (i = 0; i < old; i++)
		ten_clear(&series->latency[i]);
	mem_free(series->latency);
	series->latency = latency;
	prefix_resize(&series->tens, cap);
	for (i = 0; (e = map_next(&series->parts, &i)) != NULL;)
		prefix_resize(&((struct part *)e->data)->tens, cap);
}

/* A short window is read from its tens: that is as fast. */
void
series_keep(struct series *series, const unsigned *windows_s, size_t n)
{
	enum { DIRECT_S = 2 * SIGNAL_TEN_S };
	int64_t step;
	size_t i, k;

	assert(n <= SIGNAL_WINDOWS_MAX);
	memmove(series->windows_s, windows_s, n * sizeof(*windows_s));
	series->n_windows = n;
	series_resize(series, MAX(series_keeps(series) + RING_TENS_MORE,
	    (unsigned)RING_TENS_MIN));
	rolling_clear(series);
	series->n_rolling = 0;
	for (i = 0; i < n; i++) {
		unsigned tens = (windows_s[i] + SIGNAL_TEN_S - 1) /
		    SIGNAL_TEN_S;

		assert(windows_s[i] <= SIGNAL_WINDOW_MAX_S);
		if (windows_s[i] > DIRECT_S)
			series->rolling[series->n_rolling++] =
			    (struct rolling){ .n = tens };
	}
	for (k = 0; k < series->n_rolling; k++) {
		struct rolling *rolling = &series->rolling[k];

		for (step = MAX(series->tens.head - (int64_t)rolling->n, 0);
		    step < series->tens.head; step++)
			hist_cells_merge(&rolling->cells,
			    series_ten(series, step)->all);
	}
}

/* -- putting back ---------------------------------------------------------- */

static struct sums
sums_difference(const struct sums *a, const struct sums *b)
{
	struct sums sums;
	size_t i;

	for (i = 0; i < SUM__COUNT; i++)
		sums.v[i] = a->v[i] - b->v[i];
	return sums;
}

void
series_set_ten(struct series *series, int64_t step, const struct sums *sums,
    struct hist_cells *cells)
{
	struct sums had, more;
	struct ten *ten;
	size_t i;

	series_advance(series, step);
	if (!prefix_has(&series->tens, step)) {
		mem_free(cells);
		return;
	}
	had = series_sums(&series->tens, step, step + 1);
	more = sums_difference(sums, &had);
	ring_add(&series->tens, step, &more);
	ten = series_ten(series, step);
	for (i = 0; i < series->n_rolling; i++) {
		struct rolling *rolling = &series->rolling[i];

		top_unroll(rolling);
		if (!rolling_has(series, rolling, step))
			continue;
		if (rolling->cells != NULL)
			hist_cells_subtract(rolling->cells, ten->all);
		hist_cells_merge(&rolling->cells, cells);
	}
	ten_clear(ten);
	ten->all = cells;
	top_forget_ten(series, step);
}

void
part_set_ten(struct part *part, int64_t step, const struct shares *shares)
{
	struct shares had;
	int64_t s;
	size_t i;

	prefix_advance(&part->tens, step);
	if (!prefix_has(&part->tens, step))
		return;
	had = part_shares(&part->tens, step, step + 1);
	for (s = step; s <= part->tens.head; s++) {
		struct shares *at = prefix_at(&part->tens, s);

		for (i = 0; i < SHARE__COUNT; i++)
			at->v[i] += MIN(shares->v[i], SHARE_STEP_MAX) -
			    had.v[i];
	}
}

/* The i-th of n equal parts, the first ones with the remainder. */
static uint64_t
split(uint64_t whole, unsigned n, unsigned i)
{
	return whole / n + (i < whole % n);
}

static void
fill_ten(struct series *series, int64_t step, unsigned n)
{
	int64_t begin = step * SIGNAL_TEN_S;
	struct sums ten = series_sums(&series->tens, step, step + 1);
	struct sums had = series_sums(&series->seconds, begin,
	    begin + SIGNAL_TEN_S);
	struct map_entry *e;
	unsigned i;
	size_t k;

	if (had.v[SUM_BUCKETS] != 0 || ten.v[SUM_BUCKETS] == 0)
		return;
	for (i = 0; i < n; i++) {
		struct sums second;

		/* Most are 0, and a division takes long. */
		for (k = 0; k < SUM__COUNT; k++)
			second.v[k] = ten.v[k] == 0 ? 0 : split(ten.v[k], n, i);
		ring_add(&series->seconds, begin + i, &second);
	}
	/* Of others there are no seconds by agent. */
	for (k = 0; series->is_circuit &&
	     (e = map_next(&series->parts, &k)) != NULL;) {
		struct part *part = e->data;
		struct shares all = part_shares(&part->tens, step, step + 1);

		for (i = 0; i < n; i++) {
			struct shares second;
			size_t j;

			for (j = 0; j < SHARE__COUNT; j++)
				second.v[j] = (uint32_t)split(all.v[j], n, i);
			ring_add_shares(&part->seconds, begin + i, second);
		}
	}
}

void
series_fill_seconds(struct series *series, int64_t partial_step,
    unsigned partial_s)
{
	int64_t step = MAX(series->tens.head - RING_SECONDS / SIGNAL_TEN_S, 1);

	for (; step <= series->tens.head; step++)
		fill_ten(series, step,
		    step == partial_step ? partial_s : SIGNAL_TEN_S);
}
