/* Caches the mapping rules that match a series, and converts cumulative
 * histogram buckets to latency updates. */
#pragma once

#include "metrics/collect/exposition_parser.h"

enum { WISHES_MAX = 8 }; /* Matching rules per series. */

struct wish {
	struct source_rule *rule;
	struct str to; /* The expanded target or circuit name. */
	double gauge; /* The last gauge value, or NAN. */
};

/* Finds the rules that match a sample and returns their number. `to` is scratch
 * space. Release the result with rule_matches_fini(). */
size_t wishes_find(const struct source_rules *rules,
    const struct expose_sample *s, struct buf *to, struct wish ret[WISHES_MAX]);

/* Frees the names owned by `n` matches. */
void wishes_fini(struct wish *matches, size_t n);

struct bucket {
	double le;
	double now, last; /* Cumulative counts. */
	int64_t time_ms; /* Timestamp of `now`, if buckets arrive separately. */
};

/* Builds a latency update from the buckets' increase since `last`. If any
 * bucket decreased, the histogram was reset and all of `now` counts. Returns
 * false if the buckets are inconsistent. */
bool buckets_draft(const struct bucket *buckets, size_t n,
    const struct wish *match, struct source_draft *builder);
/* Makes the current counts the baseline for the next update. */
void buckets_keep(struct bucket *buckets, size_t n);
