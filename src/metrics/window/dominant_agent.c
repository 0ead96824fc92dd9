/* Tracks the agent that dominates each interval's latencies, so that a faulty
 * or malicious agent can be capped at half of a window's samples.
 *
 * While an interval is open, every agent has a coarse histogram. When it
 * closes, only the histogram of an agent with the majority of the samples is
 * kept. An agent that dominates a window has its whole excess in such
 * intervals, so thinning only those is sufficient (query.c). The result does not
 * depend on report order, unless an agent adds to seconds that it reported more than an
 * interval ago (dominant_prune()). */
#include "metrics/window/internal.h"

#include <assert.h>

struct interval_latency *
series_interval(const struct series *series, int64_t step)
{
	return &series->latency[step % (int64_t)series->intervals.cap];
}

void
interval_clear(struct interval_latency *interval)
{
	mem_free(interval->all);
	mem_free(interval->own);
	*interval = (struct interval_latency){ 0 };
}

static bool
is_open(const struct series *series, int64_t step)
{
	return step > series->intervals.head - OPEN_INTERVALS;
}

static struct hist_cells **
own_at(struct part *part, int64_t step)
{
	return &part->own[step % OPEN_INTERVALS];
}

static void
fold_all(struct hist_cells **folded, const struct hist_cells *all)
{
	unsigned i;

	for (i = 0; all != NULL && i < all->n; i++)
		hist_cells_put(folded, (all->from + i) / HIST_FOLD, hist_cells_count(all, i));
}

static void
reset_all_rolling(struct series *series)
{
	size_t i;

	for (i = 0; i < series->n_rolling; i++)
		dominant_reset(&series->rolling[i]);
}

/* A closed interval receives data only after the clock moved back. Its dominant
 * agent does not change. */
void
dominant_add(struct series *series, struct part *part, const struct metric_bucket *bucket,
    int64_t step)
{
	struct interval_latency *interval = series_interval(series, step);

	if (is_open(series, step)) {
		hist_cells_add_folded(own_at(part, step), bucket->latency, bucket->n_latency);
		return;
	}
	if (interval->top == NULL)
		return;
	reset_all_rolling(series);
	if (interval->own == NULL)
		fold_all(&interval->own, interval->all);
	if (interval->top == part->agent)
		hist_cells_add_folded(&interval->own, bucket->latency, bucket->n_latency);
}

static bool
has_majority(const struct hist_cells *own, const struct hist_cells *all)
{
	return own != NULL && all != NULL && own->total <= all->total &&
	    own->total > all->total - own->total;
}

bool
dominant_is(const struct series *series, const struct part *part, int64_t step)
{
	const struct interval_latency *interval = series_interval(series, step);

	if (is_open(series, step))
		return has_majority(part->own[step % OPEN_INTERVALS], interval->all);
	return interval->top == part->agent;
}

const struct hist_cells *
dominant_hist(const struct series *series, const struct part *part, int64_t step)
{
	if (is_open(series, step))
		return part->own[step % OPEN_INTERVALS];
	return series_interval(series, step)->own;
}

const struct part *
top_part(const struct series *series, int64_t step)
{
	const struct interval_latency *interval = series_interval(series, step);
	struct map_entry *e;
	size_t i = 0;

	if (!is_open(series, step) && interval->top != NULL)
		return map_get(&series->parts, str_from_c(interval->top->name));
	while (is_open(series, step) && (e = map_next(&series->parts, &i)) != NULL)
		if (dominant_is(series, e->data, step))
			return e->data;
	return NULL;
}

void
dominant_close(struct series *series, int64_t step)
{
	struct interval_latency *interval;
	struct map_entry *e;
	size_t i = 0;

	if (step < 1 || !prefix_has(&series->intervals, step))
		return;
	interval = series_interval(series, step);
	while ((e = map_next(&series->parts, &i)) != NULL) {
		struct part *part = e->data;
		struct hist_cells **own = own_at(part, step);

		if (has_majority(*own, interval->all)) {
			interval->top = part->agent;
			if ((*own)->total != interval->all->total) {
				interval->own = *own;
				*own = NULL;
			}
		}
		mem_free(*own);
		*own = NULL;
	}
}

/* An agent that has reported every second is done with the interval, whose total can only
 * grow. If it adds more anyway, it hides at most a third of what the others have. */
void
dominant_prune(struct series *series, int64_t step)
{
	enum { SMALL_DIVISOR = 4 };
	const struct hist_cells *all = step < 1 ? NULL : series_interval(series, step)->all;
	struct map_entry *e;

	for (size_t i = 0; all != NULL && (e = map_next(&series->parts, &i)) != NULL;) {
		struct part *part = e->data;
		struct hist_cells **own = own_at(part, step);
		bool is_done = *own != NULL && (*own)->total <= all->total / SMALL_DIVISOR;

		for (int64_t s = 0; is_done && s < WINDOW_INTERVAL_S; s++)
			is_done = presence_at(&part->presence, step * WINDOW_INTERVAL_S + s);
		if (!is_done)
			continue;
		mem_free(*own);
		*own = NULL;
	}
}

void
dominant_set(struct series *series, struct part *part, int64_t step, struct hist_cells *own)
{
	struct interval_latency *interval = series_interval(series, step);

	if (!prefix_has(&series->intervals, step)) {
		mem_free(own);
		return;
	}
	if (!is_open(series, step)) {
		reset_all_rolling(series);
		mem_free(interval->own);
		interval->own = own;
		interval->top = part->agent;
		return;
	}
	if (own == NULL)
		fold_all(&own, interval->all);
	mem_free(*own_at(part, step));
	*own_at(part, step) = own;
}

void
dominant_clear_interval(struct series *series, int64_t step)
{
	struct map_entry *e;
	size_t i = 0;

	if (!is_open(series, step))
		return;
	while ((e = map_next(&series->parts, &i)) != NULL) {
		mem_free(*own_at(e->data, step));
		*own_at(e->data, step) = NULL;
	}
}

/* -- Rolling windows -- */

void
dominant_reset(struct rolling *rolling)
{
	mem_free(rolling->own);
	rolling->own = NULL;
	rolling->top = NULL;
	rolling->shares = 0;
}

/* Returns a copy of the partition's coarse histogram, or NULL if it does not
 * dominate the interval. */
static struct hist_cells *
own_copy(const struct series *series, const struct part *part, int64_t step)
{
	struct hist_cells *copy = NULL;
	const struct hist_cells *own;

	if (step < 1 || !prefix_has(&series->intervals, step) || !dominant_is(series, part, step))
		return NULL;
	own = dominant_hist(series, part, step);
	if (own != NULL)
		hist_cells_merge(&copy, own);
	else
		fold_all(&copy, series_interval(series, step)->all);
	return copy;
}

static uint64_t
latencies_in(const struct part *part, int64_t from, int64_t to)
{
	return part_shares(&part->intervals, from, to).v[SHARE_LATENCY];
}

static void
roll_in(const struct series *series, struct rolling *rolling, const struct part *part, int64_t step)
{
	struct hist_cells *own = own_copy(series, part, step);

	if (own == NULL)
		return;
	hist_cells_merge(&rolling->own, own);
	rolling->shares += latencies_in(part, step, step + 1);
	mem_free(own);
}

static void
roll_out(const struct series *series, struct rolling *rolling, const struct part *part,
    int64_t step)
{
	struct hist_cells *own = own_copy(series, part, step);

	if (own == NULL)
		return;
	hist_cells_subtract(rolling->own, own);
	rolling->shares -= latencies_in(part, step, step + 1);
	mem_free(own);
}

/* Switches to another agent if that has more samples in the window. Only the
 * dominant agent of the interval just closed can have overtaken. */
static void
roll(struct series *series, struct rolling *rolling)
{
	int64_t closed = series->intervals.head - OPEN_INTERVALS;
	int64_t from = series->intervals.head - (int64_t)rolling->n, step;
	const struct part *previous = rolling->top == NULL ?
	    NULL :
	    map_get(&series->parts, str_from_c(rolling->top->name));
	const struct part *top = closed < 1 ? NULL : top_part(series, closed);

	if (previous != NULL &&
	    (top == NULL || top == previous ||
		latencies_in(previous, from, closed + 1) >= latencies_in(top, from, closed + 1))) {
		roll_out(series, rolling, previous, from - 1);
		roll_in(series, rolling, previous, closed);
		return;
	}
	dominant_reset(rolling);
	if (top == NULL)
		return;
	rolling->top = top->agent;
	for (step = from; step <= closed; step++)
		roll_in(series, rolling, top, step);
}

void
dominant_roll(struct series *series)
{
	size_t i;

	for (i = 0; i < series->n_rolling; i++) {
		if (series->rolling[i].n <= OPEN_INTERVALS)
			continue;
		if (series->parts.n < WINDOW_CAP_AGENTS)
			dominant_reset(&series->rolling[i]);
		else
			roll(series, &series->rolling[i]);
	}
}

void
dominant_clear_part(struct part *part)
{
	size_t i;

	for (i = 0; i < OPEN_INTERVALS; i++) {
		mem_free(part->own[i]);
		part->own[i] = NULL;
	}
}
