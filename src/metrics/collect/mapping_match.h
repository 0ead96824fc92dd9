/* What rules want of a series, and what becomes of a histogram's buckets. */
#pragma once

#include "metrics/collect/exposition_parser.h"

enum { WISHES_MAX = 8 }; /* rules that want the same series */

struct wish {
	struct source_rule *rule;
	struct str to; /* whom it speaks of */
	double gauge; /* what it says, where that is kept; NAN = nothing */
};

/* Which rules want that sample? Their number. A whole histogram is one of type
 * EXPOSE_TIMES. */
size_t wishes_find(const struct source_rules *rules,
    const struct expose_sample *s, struct buf *to, struct wish ret[WISHES_MAX]);
void wishes_fini(struct wish *wishes, size_t n);

struct bucket {
	double le;
	double now, last; /* cumulative */
	int64_t time_ms; /* of `now`, where they come one by one */
};

/* What was counted since `last`, for a rule that wants times; all of `now` where
 * one of them is smaller than before. False when it makes no sense. */
bool buckets_draft(const struct bucket *buckets, size_t n,
    const struct wish *wish, struct source_draft *draft);
/* The next ones are compared with these. */
void buckets_keep(struct bucket *buckets, size_t n);
