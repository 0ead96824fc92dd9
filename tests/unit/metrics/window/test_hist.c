/* Tests of histogram quantile error, thinning and exact merging. */
#include <math.h>
#include <stdlib.h>

#include "metrics/window/window.h"
#include "unit/harness.h"

static int
by_size(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return (x > y) - (x < y);
}

/* Returns a log-uniform latency between 1 us and an hour. */
static double
latency(struct rng *rng)
{
	return exp(rng_double(rng) * log(3.6e9));
}

TEST(every_quantile_is_within_its_bound)
{
	enum { CALLS = 20000 };
	double *all = mem_calloc(CALLS, sizeof(*all));
	struct hist hist = { 0 };
	struct rng rng;
	size_t i;
	double q;

	rng_seed(&rng, 3);
	for (i = 0; i < CALLS; i++) {
		all[i] = latency(&rng);
		hist_add(&hist, hist_index(all[i]), 1);
	}
	qsort(all, CALLS, sizeof(*all), by_size);
	for (q = 0.01; q < 1; q += 0.01) {
		size_t rank = (size_t)ceil(q * CALLS);
		double exact = all[rank - 1], got = hist_quantile(&hist, q);

		assert_true(fabs(got - exact) / exact <= 0.011);
	}
	mem_free(all);
}

/* Thinning removes the requested number of samples, in proportion from every bucket. */
TEST(thinning_preserves_the_distribution)
{
	static struct hist hist, own, before;
	struct hist_cells *cells = NULL;
	struct rng rng;
	uint64_t keep;
	unsigned i, round;

	rng_seed(&rng, 9);
	for (round = 0; round < 200; round++) {
		memset(&hist, 0, sizeof(hist));
		memset(&own, 0, sizeof(own));
		for (i = 0; i < HIST_BUCKETS; i++)
			if (rng_below(&rng, 3) == 0)
				hist_cells_put(&cells, i,
				    1 + rng_below(&rng, round % 2 ? 3 : 1000000));
		hist_add_cells(&hist, cells);
		hist_add_folded(&own, cells);
		assert_int_equal(own.total, hist.total);
		for (i = 0; i < HIST_BUCKETS; i++)
			hist_add(&hist, i, rng_below(&rng, 5));
		before = hist;
		keep = rng_below(&rng, own.total + 1);
		hist_thin(&hist, &own, keep);
		assert_int_equal(before.total - hist.total, own.total - keep);
		for (i = 0; i < HIST_BUCKETS / HIST_FOLD; i++) {
			double removed = 0,
			       expected = (double)own.counts[i] *
			    (1 - (double)keep / (double)own.total);
			unsigned k;

			for (k = i * HIST_FOLD; k < (i + 1) * HIST_FOLD; k++)
				removed += (double)(before.counts[k] - hist.counts[k]);
			assert_true(fabs(removed - expected) <= 1);
		}
		mem_free(cells);
		cells = NULL;
	}
}

/* In floating point, 1 / 49 x 49 is less than 1. */
TEST(thinning_can_remove_every_sample)
{
	static struct hist hist, own;

	hist_add(&hist, HIST_FOLD, 1);
	hist_add(&hist, HIST_FOLD + 1, 48);
	own.total = own.counts[1] = 49;
	hist_thin(&hist, &own, 0);
	assert_int_equal(hist.total, 0);
	assert_int_equal(hist.counts[HIST_FOLD] + hist.counts[HIST_FOLD + 1], 0);
}

TEST(out_of_range_latencies_are_clamped)
{
	assert_int_equal(hist_index(0), 0);
	assert_int_equal(hist_index(-5), 0);
	assert_int_equal(hist_index((double)NAN), 0);
	assert_int_equal(hist_index((double)INFINITY), HIST_BUCKETS - 1);
	assert_int_equal(hist_index(1e300), HIST_BUCKETS - 1);
	assert_int_equal(hist_index(2), 31);
	assert_int_equal(hist_index(2.0001), 32);
	assert_true(hist_quantile(&(struct hist){ 0 }, 0.5) == 0);
}

TEST(merging_is_exact_in_any_order)
{
	struct hist_cells *cells = NULL, *half = NULL;
	struct hist dense = { 0 }, back = { 0 };
	struct rng rng;
	int round;

	rng_seed(&rng, 4);
	for (round = 0; round < 500; round++) {
		struct hist_pair pairs[20];
		size_t n = 0;
		unsigned index = 0;

		while (n < ARRAY_LEN(pairs)) {
			index += 1 + (unsigned)rng_below(&rng, 60);
			if (index >= HIST_BUCKETS)
				break;
			pairs[n] = (struct hist_pair){ (uint16_t)index,
				1 + (uint32_t)rng_below(&rng, 9) };
			hist_add(&dense, index, pairs[n].count);
			n++;
		}
		hist_cells_add(&cells, pairs, n);
		if (round % 2 == 0)
			hist_cells_add(&half, pairs, n);
	}
	hist_add_cells(&back, cells);
	assert_memory_equal(&dense, &back, offsetof(struct hist, from));
	/* Subtract and merge again in another order. */
	hist_subtract_cells(&back, half);
	hist_cells_subtract(cells, half);
	hist_cells_merge(&half, cells);
	hist_add_cells(&back, half);
	hist_subtract_cells(&back, cells);
	assert_memory_equal(&dense, &back, offsetof(struct hist, from));
	mem_free(cells);
	mem_free(half);
}
