/* Who has most of a ten's latencies, and which they are: so that in a window one
 * agent can be made to count for no more than all others.
 *
 * Of every agent a histogram is kept, a coarse one, as long as a ten can be
 * added to.
 * Then one of them at most is, that of an agent with more than all others
 * together: in all other tens nobody has more. So who has more in a window has
 * it in tens of which its own part is known, and taking away from these alone
 * is enough (read.c). A sum of reports decides, not their order. */
#include "metrics/window/internal.h"

#include <assert.h>

struct ten *
series_ten(const struct series *series, int64_t step)
{
	return &series->latency[step % (int64_t)series->tens.cap];
}

void
ten_clear(struct ten *ten)
{
	mem_free(ten->all);
	mem_free(ten->own);
	*ten = (struct ten){ 0 };
}

static bool
is_open(const struct series *series, int64_t step)
{
	return step > series->tens.head - OPEN_TENS;
}

static struct hist_cells **
own_at(struct part *part, int64_t step)
{
	return &part->own[step % OPEN_TENS];
}

static void
fold_all(struct hist_cells **folded, const struct hist_cells *all)
{
	unsigned i;

	for (i = 0; all != NULL && i < all->n; i++)
		hist_cells_put(folded, (all->from + i) / HIST_FOLD,
		    hist_cells_count(all, i));
}

static void
unroll_all(struct series *series)
{
	size_t i;

	for (i = 0; i < series->n_rolling; i++)
		top_unroll(&series->rolling[i]);
}

/* A ten that is closed is added to only where our clock went back: its top
 * stays. */
void
top_add(struct series *series, struct part *part,
    const struct signal_bucket *bucket, int64_t step)
{
	struct ten *ten = series_ten(series, step);

	if (is_open(series, step)) {
		hist_cells_add_folded(own_at(part, step), bucket->latency,
		    bucket->n_latency);
		return;
	}
	if (ten->top == NULL)
		return;
	unroll_all(series);
	if (ten->own == NULL)
		fold_all(&ten->own, ten->all);
	if (ten->top == part->agent)
		hist_cells_add_folded(&ten->own, bucket->latency,
		    bucket->n_latency);
}

static bool
has_most(const struct hist_cells *own, const struct hist_cells *all)
{
	return own != NULL && all != NULL && own->total <= all->total &&
	    own->total > all->total - own->total;
}

bool
top_has(const struct series *series, const struct part *part, int64_t step)
{
	const struct ten *ten = series_ten(series, step);

	if (is_open(series, step))
		return has_most(part->own[step % OPEN_TENS], ten->all);
	return ten->top == part->agent;
}

const struct hist_cells *
top_own(const struct series *series, const struct part *part, int64_t step)
{
	if (is_open(series, step))
		return part->own[step % OPEN_TENS];
	return series_ten(series, step)->own;
}

const struct part *
top_part(const struct series *series, int64_t step)
{
	const struct ten *ten = series_ten(series, step);
	struct map_entry *e;
	size_t i = 0;

	if (!is_open(series, step) && ten->top != NULL)
		return map_get(&series->parts, str_from_c(ten->top->name));
	while (is_open(series, step) &&
	    (e = map_next(&series->parts, &i)) != NULL)
		if (top_has(series, e->data, step))
			return e->data;
	return NULL;
}

void
top_close(struct series *series, int64_t step)
{
	struct ten *ten;
	struct map_entry *e;
	size_t i = 0;

	if (step < 1 || !prefix_has(&series->tens, step))
		return;
	ten = series_ten(series, step);
	while ((e = map_next(&series->parts, &i)) != NULL) {
		struct part *part = e->data;
		struct hist_cells **own = own_at(part, step);

		if (has_most(*own, ten->all)) {
			ten->top = part->agent;
			if ((*own)->total != ten->all->total) {
				ten->own = *own;
				*own = NULL;
			}
		}
		mem_free(*own);
		*own = NULL;
	}
}

void
top_set(struct series *series, struct part *part, int64_t step,
    struct hist_cells *own)
{
	struct ten *ten = series_ten(series, step);

	if (!prefix_has(&series->tens, step)) {
		mem_free(own);
		return;
	}
	if (!is_open(series, step)) {
		unroll_all(series);
		mem_free(ten->own);
		ten->own = own;
		ten->top = part->agent;
		return;
	}
	if (own == NULL)
		fold_all(&own, ten->all);
	mem_free(*own_at(part, step));
	*own_at(part, step) = own;
}

void
top_forget_ten(struct series *series, int64_t step)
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

/* -- along with a window ---------------------------------------------------- */

void
top_unroll(struct rolling *rolling)
{
	mem_free(rolling->own);
	rolling->own = NULL;
	rolling->top = NULL;
	rolling->shares = 0;
}

/* A copy of what is the part's own of the ten; NULL where it has not most. */
static struct hist_cells *
own_copy(const struct series *series, const struct part *part, int64_t step)
{
	struct hist_cells *copy = NULL;
	const struct hist_cells *own;

	if (step < 1 || !prefix_has(&series->tens, step) ||
	    !top_has(series, part, step))
		return NULL;
	own = top_own(series, part, step);
	if (own != NULL)
		hist_cells_merge(&copy, own);
	else
		fold_all(&copy, series_ten(series, step)->all);
	return copy;
}

static uint64_t
latencies_in(const struct part *part, int64_t from, int64_t to)
{
	return part_shares(&part->tens, from, to).v[SHARE_LATENCY];
}

static void
roll_in(const struct series *series, struct rolling *rolling,
    const struct part *part, int64_t step)
{
	struct hist_cells *own = own_copy(series, part, step);

	if (own == NULL)
		return;
	hist_cells_merge(&rolling->own, own);
	rolling->shares += latencies_in(part, step, step + 1);
	mem_free(own);
}

static void
roll_out(const struct series *series, struct rolling *rolling,
    const struct part *part, int64_t step)
{
	struct hist_cells *own = own_copy(series, part, step);

	if (own == NULL)
		return;
	hist_cells_subtract(rolling->own, own);
	rolling->shares -= latencies_in(part, step, step + 1);
	mem_free(own);
}

/* Another agent is followed if it has more of the window; only one that has
 * most of the ten that was closed now can have come to more. */
static void
roll(struct series *series, struct rolling *rolling)
{
	int64_t closed = series->tens.head - OPEN_TENS;
	int64_t from = series->tens.head - (int64_t)rolling->n, step;
	const struct part *had = rolling->top == NULL ? NULL :
	    map_get(&series->parts, str_from_c(rolling->top->name));
	const struct part *top = closed < 1 ? NULL : top_part(series, closed);

	if (had != NULL && (top == NULL || top == had ||
	    latencies_in(had, from, closed + 1) >=
	    latencies_in(top, from, closed + 1))) {
		roll_out(series, rolling, had, from - 1);
		roll_in(series, rolling, had, closed);
		return;
	}
	top_unroll(rolling);
	if (top == NULL)
		return;
	rolling->top = top->agent;
	for (step = from; step <= closed; step++)
		roll_in(series, rolling, top, step);
}

void
top_roll(struct series *series)
{
	size_t i;

	for (i = 0; i < series->n_rolling; i++) {
		if (series->rolling[i].n <= OPEN_TENS)
			continue;
		if (series->parts.n < SIGNAL_CAP_AGENTS)
			top_unroll(&series->rolling[i]);
		else
			roll(series, &series->rolling[i]);
	}
}

void
top_forget_part(struct part *part)
{
	size_t i;

	for (i = 0; i < OPEN_TENS; i++) {
		mem_free(part->own[i]);
		part->own[i] = NULL;
	}
}
