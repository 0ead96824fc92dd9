/* Mergeable exponential latency histograms.
 *
 * Bucket i holds (2^(i/32), 2^((i+1)/32)] microseconds, as in OpenTelemetry's
 * exponential histogram at scale 5 and Prometheus' native histogram schema 5.
 * The relative error is at most 1.09%. The range is fixed, so merging is exact
 * and commutative. No function is thread-safe. */
#pragma once

#include "base/base.h"

enum {
	HIST_SCALE = 5,
	HIST_BUCKETS = 1024, /* 1 us to 71 min; other values are clamped. */
	HIST_FOLD = 4, /* Buckets per coarse ("folded") bucket. */
};

struct hist_pair {
	uint16_t index; /* Below HIST_BUCKETS. */
	uint32_t count; /* Never 0. */
};

/* The dense form, used for queries. Zero-initialize it. */
struct hist {
	uint64_t counts[HIST_BUCKETS];
	uint64_t total;
	unsigned from; /* All lower buckets are empty. */
};

/* The compact form, used for storage: a contiguous range of buckets, with
 * counts as narrow as the largest one allows. A pointer to it starts as NULL,
 * is reallocated as it grows, and is freed with mem_free(). */
struct hist_cells {
	uint64_t total;
	uint16_t from, n; /* In buckets; n is a multiple of 16. */
	uint8_t width; /* Bytes per count: 1, 2, 4 or 8. */
	_Alignas(8) unsigned char counts[];
};

/* Returns the bucket of a latency in microseconds. Negative values and NaN go
 * to bucket 0. */
unsigned hist_index(double us);
/* Returns a bucket's representative value in microseconds: the harmonic mean of its bounds. */
double hist_middle(unsigned index);

/* Adds `count` samples to a bucket. */
void hist_add(struct hist *hist, unsigned index, uint64_t count);
/* Returns the `q` quantile in microseconds, or 0 if the histogram is empty. */
double hist_quantile(const struct hist *hist, double q);
/* Returns the mean in microseconds, or 0 if the histogram is empty. */
double hist_mean(const struct hist *hist);
/* Returns the share of samples in the buckets above that of `us`. */
double hist_share_above(const struct hist *hist, double us);

/* Downsamples `own`, a folded subset of `hist`, to `keep` samples by removing
 * the rest from `hist` proportionally. Within a folded bucket the samples are
 * assumed to be distributed like `hist`, which errs by at most 9%. */
void hist_thin(struct hist *hist, const struct hist *own, uint64_t keep);
/* Adds `cells`, which may be NULL, to a folded histogram. */
void hist_add_folded(struct hist *folded, const struct hist_cells *cells);

/* Reverses hist_add_folded(). */
void hist_subtract_folded(struct hist *folded, const struct hist_cells *cells);

/* Adds `cells`, which may be NULL, to a dense histogram. */
void hist_add_cells(struct hist *hist, const struct hist_cells *cells);

/* Reverses hist_add_cells(). */
void hist_subtract_cells(struct hist *hist, const struct hist_cells *cells);

/* Adds `n` pairs, sorted by ascending index. Sums must stay below 2^64. */
void hist_cells_add(struct hist_cells **cells, const struct hist_pair *pairs, size_t n);

/* Adds `n` sorted pairs to a folded histogram. */
void hist_cells_add_folded(struct hist_cells **cells, const struct hist_pair *pairs, size_t n);

/* Adds `count` samples to one bucket. */
void hist_cells_put(struct hist_cells **cells, unsigned index, uint64_t count);

/* Adds all counts of `from`, which may be NULL. */
void hist_cells_merge(struct hist_cells **cells, const struct hist_cells *from);
/* Subtracts counts that were merged earlier. */
void hist_cells_subtract(struct hist_cells *cells, const struct hist_cells *from);
/* Returns the count of the i-th bucket of the stored range. */
uint64_t hist_cells_count(const struct hist_cells *cells, unsigned i);
