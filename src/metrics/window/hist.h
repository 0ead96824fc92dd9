/* Histograms of latencies that merge exactly.
 *
 * Base-2 exponential buckets at scale 5: bucket i holds (2^(i/32),
 * 2^((i+1)/32)] microseconds, so that the middle of a bucket is off by at most
 * 1.09 % (OpenTelemetry's exponential histogram; Prometheus' schema 5). The
 * range is fixed, counts are added: merging is exact, in any order. */
#pragma once

#include "base/base.h"

enum {
	HIST_SCALE = 5,
	HIST_BUCKETS = 1024, /* 1 us to 71 min; beyond counts at the ends */
	HIST_FOLD = 4, /* buckets are one where it need not be so exact */
};

struct hist_pair {
	uint16_t index; /* below HIST_BUCKETS */
	uint32_t count; /* never 0 */
};

/* Dense, for reading. Starts zeroed. */
struct hist {
	uint64_t counts[HIST_BUCKETS];
	uint64_t total;
	unsigned from; /* buckets before are empty; some after it may be */
};

/* Small, for keeping: the counts of one span of buckets, each in as few bytes
 * as the largest of them needs. */
struct hist_cells {
	uint64_t total;
	uint16_t from, n; /* buckets; n is a multiple of 16 */
	uint8_t width; /* of a count: 1, 2, 4 or 8 bytes */
	_Alignas(8) unsigned char counts[];
};

/* The bucket of a latency in microseconds; negative and NaN count as 0. */
unsigned hist_index(double us);
/* The middle of a bucket, in microseconds (the geometric mean of its ends
 * would be off more often). */
double hist_middle(unsigned index);

void hist_add(struct hist *hist, unsigned index, uint64_t count);
/* The latency in microseconds below which a share `q` of the calls lies;
 * 0 when empty. */
double hist_quantile(const struct hist *hist, double q);

/* Leaves only `keep` of the counts of `own`, which are part of `hist`: of each
 * bucket about the same share. `own` is folded; which of the buckets its counts
 * are in is taken to be as in `hist`, so that they are off by 9 % at most. */
void hist_thin(struct hist *hist, const struct hist *own, uint64_t keep);
/* Adds the counts of `cells` (NULL = none) to a folded one, or takes away. */
void hist_add_folded(struct hist *folded, const struct hist_cells *cells);
void hist_subtract_folded(struct hist *folded, const struct hist_cells *cells);

/* Adds the counts of `cells` (NULL = none), or takes away what was added. */
void hist_add_cells(struct hist *hist, const struct hist_cells *cells);
void hist_subtract_cells(struct hist *hist, const struct hist_cells *cells);

/* Cells are a pointer that starts as NULL and moves as they grow; mem_free
 * frees them. No sum of counts comes near 2^64. */
void hist_cells_add(struct hist_cells **cells, const struct hist_pair *pairs,
    size_t n); /* by ascending index */
void hist_cells_add_folded(struct hist_cells **cells,
    const struct hist_pair *pairs, size_t n);
void hist_cells_put(struct hist_cells **cells, unsigned index,
    uint64_t count); /* one of them */
void hist_cells_merge(struct hist_cells **cells, const struct hist_cells *from);
/* Takes away what was merged before. */
void hist_cells_subtract(struct hist_cells *cells,
    const struct hist_cells *from);
/* The count of the i-th bucket of the span. */
uint64_t hist_cells_count(const struct hist_cells *cells, unsigned i);
