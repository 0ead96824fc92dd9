/* Exponential latency histograms: quantiles (percentiles), merging and compact
 * storage. */
#include "metrics/window/hist.h"

#include <assert.h>
#include <math.h>

unsigned
hist_index(double us)
{
	double position;

	if (!(us > 1)) /* Also true for NaN. */
		return 0;
	/* Upper bounds are inclusive, as in OpenTelemetry. */
	position = ceil(log2(us) * (1 << HIST_SCALE)) - 1;
	if (position < 0)
		return 0;
	if (position >= HIST_BUCKETS)
		return HIST_BUCKETS - 1;
	return (unsigned)position;
}

/* For a bucket (a, b], the harmonic mean 2ab / (a + b) has the smallest
 * possible relative error, (b - a) / (b + a). The arithmetic mean errs by up to
 * (b - a) / 2a. */
double
hist_middle(unsigned index)
{
	double a, b;

	assert(index < HIST_BUCKETS);
	a = exp2((double)index / (1 << HIST_SCALE));
	b = exp2((double)(index + 1) / (1 << HIST_SCALE));
	return 2 * a * b / (a + b);
}

/* Lowers `from` before counts are added at `index` or above. */
static void
extend_from(struct hist *hist, unsigned index)
{
	hist->from = hist->total == 0 ? index : MIN(hist->from, index);
}

void
hist_add(struct hist *hist, unsigned index, uint64_t count)
{
	assert(index < HIST_BUCKETS);
	extend_from(hist, index);
	hist->counts[index] += count;
	hist->total += count;
}

double
hist_quantile(const struct hist *hist, double q)
{
	enum { BLOCK = 16 };
	uint64_t rank, cumulative = 0;
	size_t i, k;

	assert(q >= 0 && q <= 1);
	if (hist->total == 0)
		return 0;
	rank = (uint64_t)ceil(q * (double)hist->total);
	if (rank == 0)
		rank = 1;
	/* Skip whole blocks first. Their independent additions pipeline well. */
	for (i = hist->from; i < HIST_BUCKETS - BLOCK; i += BLOCK) {
		const uint64_t *block = hist->counts + i;
		uint64_t sum = 0;

		for (k = 0; k < BLOCK; k += 4)
			sum += (block[k] + block[k + 1]) + (block[k + 2] + block[k + 3]);
		if (cumulative + sum >= rank)
			break;
		cumulative += sum;
	}
	for (; i < HIST_BUCKETS - 1; i++) {
		cumulative += hist->counts[i];
		if (cumulative >= rank)
			break;
	}
	return hist_middle((unsigned)i);
}

double
hist_mean(const struct hist *hist)
{
	const double ratio = 1.0218971486541166; /* 2^(1/32), between buckets */
	uint64_t left = hist->total;
	double sum = 0, value;

	if (left == 0)
		return 0;
	value = hist_middle(hist->from);
	for (unsigned i = hist->from; i < HIST_BUCKETS && left != 0; i++) {
		sum += value * (double)hist->counts[i];
		left -= MIN(left, hist->counts[i]);
		value *= ratio;
	}
	return sum / (double)hist->total;
}

double
hist_share_above(const struct hist *hist, double us)
{
	uint64_t left = hist->total;

	if (left == 0)
		return 0;
	for (unsigned i = hist->from, last = hist_index(us); i <= last; i++)
		left -= MIN(left, hist->counts[i]);
	return (double)left / (double)hist->total;
}

/* Removes `n_remove` samples proportionally from the buckets of folded bucket `i`. */
static void
remove_from_folded(struct hist *hist, unsigned i, uint64_t n_remove)
{
	uint64_t *counts = hist->counts + (size_t)i * HIST_FOLD;
	uint64_t all = 0, cumulative = 0, removed = 0;
	unsigned k;

	for (k = 0; k < HIST_FOLD; k++)
		all += counts[k];
	n_remove = MIN(n_remove, all);
	hist->total -= n_remove;
	for (k = 0; k < HIST_FOLD && n_remove != 0; k++) {
		uint64_t upto, here;

		cumulative += counts[k];
		upto = MIN(n_remove,
		    (uint64_t)((double)cumulative / (double)all * (double)n_remove));
		/* Rounding must not leave more to remove than the later buckets have. */
		upto = MAX(upto, n_remove - MIN(n_remove, all - cumulative));
		here = MIN(upto - removed, counts[k]);
		counts[k] -= here;
		removed += here;
	}
	assert(removed == n_remove);
}

/* Rounds the cumulative count, so that many small buckets do not all round to zero. */
void
hist_thin(struct hist *hist, const struct hist *own, uint64_t keep)
{
	double share = own->total == 0 ? 0 : (double)keep / (double)own->total;
	uint64_t cumulative = 0, kept = 0;
	unsigned i;

	assert(keep <= own->total);
	for (i = 0; i < HIST_BUCKETS / HIST_FOLD; i++) {
		uint64_t upto;

		if (own->counts[i] == 0)
			continue;
		cumulative += own->counts[i];
		upto = cumulative == own->total ? keep :
						  MIN(keep, (uint64_t)((double)cumulative * share));
		remove_from_folded(hist, i, own->counts[i] - MIN(upto - kept, own->counts[i]));
		kept = upto;
	}
}

void
hist_add_folded(struct hist *folded, const struct hist_cells *cells)
{
	unsigned i;

	for (i = 0; cells != NULL && i < cells->n; i++)
		folded->counts[(cells->from + i) / HIST_FOLD] += hist_cells_count(cells, i);
	folded->total += cells == NULL ? 0 : cells->total;
}

void
hist_subtract_folded(struct hist *folded, const struct hist_cells *cells)
{
	unsigned i;

	for (i = 0; cells != NULL && i < cells->n; i++)
		folded->counts[(cells->from + i) / HIST_FOLD] -= hist_cells_count(cells, i);
	folded->total -= cells == NULL ? 0 : cells->total;
}

/* -- Compact form -- */

enum { CELLS_STEP = 16 }; /* Ranges are aligned to this many buckets. */

static uint64_t
width_max(unsigned width)
{
	return width == 8 ? UINT64_MAX : (UINT64_C(1) << 8 * width) - 1;
}

/* Counts are aligned integers in host byte order. */
static uint64_t
cell_get(const struct hist_cells *cells, unsigned i)
{
	const void *at = cells->counts + (size_t)i * cells->width;

	switch (cells->width) {
	case 1:
		return *(const uint8_t *)at;
	case 2:
		return *(const uint16_t *)at;
	case 4:
		return *(const uint32_t *)at;
	}
	return *(const uint64_t *)at;
}

static void
cell_set(struct hist_cells *cells, unsigned i, uint64_t count)
{
	void *at = cells->counts + (size_t)i * cells->width;

	assert(count <= width_max(cells->width));
	switch (cells->width) {
	case 1:
		*(uint8_t *)at = (uint8_t)count;
		return;
	case 2:
		*(uint16_t *)at = (uint16_t)count;
		return;
	case 4:
		*(uint32_t *)at = (uint32_t)count;
		return;
	}
	*(uint64_t *)at = count;
}

uint64_t
hist_cells_count(const struct hist_cells *cells, unsigned i)
{
	assert(i < cells->n);
	return cell_get(cells, i);
}

/* Returns a copy with a range and count width that are at least those of `old`. */
static struct hist_cells *
cells_resized(const struct hist_cells *old, unsigned from, unsigned n, unsigned width)
{
	struct hist_cells *cells = mem_zalloc(sizeof(*cells) + (size_t)n * width);
	unsigned i;

	cells->total = old == NULL ? 0 : old->total;
	cells->from = (uint16_t)from;
	cells->n = (uint16_t)n;
	cells->width = (uint8_t)width;
	for (i = 0; old != NULL && i < old->n; i++)
		cell_set(cells, old->from - from + i, cell_get(old, i));
	return cells;
}

/* Grows the range to include the buckets `first` to `last`. */
static void
cells_span(struct hist_cells **cells, unsigned first, unsigned last)
{
	struct hist_cells *old = *cells;
	unsigned from = first - first % CELLS_STEP;
	unsigned end = last - last % CELLS_STEP + CELLS_STEP;

	assert(first <= last && last < HIST_BUCKETS);
	if (old != NULL) {
		from = MIN(from, old->from);
		end = MAX(end, (unsigned)old->from + old->n);
		if (from == old->from && end - from == old->n)
			return;
	}
	*cells = cells_resized(old, from, end - from, old == NULL ? 1 : old->width);
	mem_free(old);
}

static void
cell_add(struct hist_cells **cells, unsigned index, uint64_t count)
{
	struct hist_cells *old = *cells;
	unsigned i = index - old->from, width = old->width;
	uint64_t sum = cell_get(old, i) + count;

	assert(sum >= count);
	while (sum > width_max(width))
		width *= 2;
	if (width != old->width) {
		*cells = cells_resized(old, old->from, old->n, width);
		mem_free(old);
	}
	cell_set(*cells, i, sum);
	(*cells)->total += count;
}

/* Fast path: adds pairs until one would overflow the current width. */
#define ADD_FITTING(type) \
	do { \
		type *at = (void *)cells->counts; \
		for (i = 0; i < n; i++) { \
			unsigned k = pairs[i].index - (unsigned)cells->from; \
			uint64_t sum = (uint64_t)at[k] + pairs[i].count; \
			if (sum > (type) - 1) \
				break; \
			at[k] = (type)sum; \
			cells->total += pairs[i].count; \
		} \
	} while (0)

static size_t
add_fitting(struct hist_cells *cells, const struct hist_pair *pairs, size_t n)
{
	size_t i = 0;

	switch (cells->width) {
	case 1:
		ADD_FITTING(uint8_t);
		break;
	case 2:
		ADD_FITTING(uint16_t);
		break;
	case 4:
		ADD_FITTING(uint32_t);
		break;
	}
	return i;
}

void
hist_cells_add(struct hist_cells **cells, const struct hist_pair *pairs, size_t n)
{
	size_t i;

	if (n == 0)
		return;
	cells_span(cells, pairs[0].index, pairs[n - 1].index);
	for (i = 0; i < n; i++) {
		i += add_fitting(*cells, pairs + i, n - i);
		if (i < n)
			cell_add(cells, pairs[i].index, pairs[i].count);
	}
}

void
hist_cells_add_folded(struct hist_cells **cells, const struct hist_pair *pairs, size_t n)
{
	struct hist_pair folded[HIST_BUCKETS / HIST_FOLD];
	size_t i, k = 0;

	for (i = 0; i < n; i++) {
		uint16_t index = pairs[i].index / HIST_FOLD;

		if (k == 0 || folded[k - 1].index != index)
			folded[k++] = (struct hist_pair){ index, 0 };
		folded[k - 1].count += pairs[i].count;
	}
	hist_cells_add(cells, folded, k);
}

void
hist_cells_put(struct hist_cells **cells, unsigned index, uint64_t count)
{
	cells_span(cells, index, index);
	cell_add(cells, index, count);
}

void
hist_cells_merge(struct hist_cells **cells, const struct hist_cells *from)
{
	unsigned i;

	if (from == NULL || from->n == 0)
		return;
	cells_span(cells, from->from, from->from + from->n - 1u);
	for (i = 0; i < from->n; i++) {
		uint64_t count = cell_get(from, i);

		if (count != 0)
			cell_add(cells, from->from + i, count);
	}
}

void
hist_cells_subtract(struct hist_cells *cells, const struct hist_cells *from)
{
	unsigned i;

	for (i = 0; from != NULL && i < from->n; i++) {
		uint64_t count = cell_get(from, i), old;
		unsigned at = from->from + i - cells->from;

		if (count == 0)
			continue;
		assert(from->from + i >= cells->from && at < cells->n);
		old = cell_get(cells, at);
		assert(old >= count);
		cell_set(cells, at, old - count);
		cells->total -= count;
	}
}

/* These loops dominate the cost of reading a window. The fixed block size lets
 * the compiler vectorize them. */
#define EACH_COUNT(name, type, operator) \
	static void name(uint64_t *restrict counts, const type *restrict from, unsigned n) \
	{ \
		for (; n != 0; n -= CELLS_STEP) { \
			for (unsigned k = 0; k < CELLS_STEP; k++) \
				counts[k] operator from[k]; \
			counts += CELLS_STEP; \
			from += CELLS_STEP; \
		} \
	}
EACH_COUNT(add_1, uint8_t, +=)
EACH_COUNT(add_2, uint16_t, +=)
EACH_COUNT(add_4, uint32_t, +=)
EACH_COUNT(add_8, uint64_t, +=)
EACH_COUNT(subtract_1, uint8_t, -=)
EACH_COUNT(subtract_2, uint16_t, -=)
EACH_COUNT(subtract_4, uint32_t, -=)
EACH_COUNT(subtract_8, uint64_t, -=)

#define EACH_CELL(operation) \
	do { \
		uint64_t *counts = hist->counts + cells->from; \
		const void *from = cells->counts; \
		switch (cells->width) { \
		case 1: \
			operation##_1(counts, from, cells->n); \
			break; \
		case 2: \
			operation##_2(counts, from, cells->n); \
			break; \
		case 4: \
			operation##_4(counts, from, cells->n); \
			break; \
		default: \
			operation##_8(counts, from, cells->n); \
			break; \
		} \
	} while (0)

void
hist_add_cells(struct hist *hist, const struct hist_cells *cells)
{
	if (cells == NULL)
		return;
	extend_from(hist, cells->from);
	EACH_CELL(add);
	hist->total += cells->total;
}

void
hist_subtract_cells(struct hist *hist, const struct hist_cells *cells)
{
	if (cells == NULL)
		return;
	EACH_CELL(subtract);
	hist->total -= cells->total;
}
