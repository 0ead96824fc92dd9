/* Finds the mapping rules that match a series, and computes histogram deltas. */
#include "metrics/collect/mapping_match.h"

#include <math.h>

size_t
wishes_find(const struct source_rules *rules, const struct expose_sample *s,
    struct buf *to, struct wish ret[WISHES_MAX])
{
	size_t i, n = 0;

	for (i = 0; i < rules->n && n < WISHES_MAX; i++) {
		struct source_rule *rule = &rules->items[i];

		if (expose_suits(rule, s) && source_rule_wants(rule,
		    &s->sample, to))
			ret[n++] = (struct wish){ rule, str_from(
			    mem_memdup0(to->data, to->len), to->len), NAN };
	}
	return n;
}

void
wishes_fini(struct wish *matches, size_t n)
{
	size_t i;

	for (i = 0; i < n; i++)
		mem_free((void *)(uintptr_t)matches[i].to.p);
}

bool
buckets_draft(const struct bucket *buckets, size_t n, const struct wish *match,
    struct source_draft *builder)
{
	double below = 0, low = 0;
	bool reset = false;
	size_t i;

	for (i = 0; i < n; i++)
		reset |= buckets[i].now < buckets[i].last;
	source_draft_times(match->rule, match->to, builder);
	for (i = 0; i < n; i++) {
		const struct bucket *b = &buckets[i];
		double upto = reset ? b->now : b->now - b->last;
		/* The +Inf bucket is treated as lying at the last finite bound. */
		double high = isinf(b->le) ? low : b->le;

		if (upto < below || upto - below > (double)SIGNAL_COUNT_MAX ||
		    (i != 0 && b->le <= buckets[i - 1].le) ||
		    !source_draft_range(match->rule, low, high,
		    (uint64_t)(upto - below), builder))
			return false;
		below = upto;
		low = high;
	}
	return true;
}

void
buckets_keep(struct bucket *buckets, size_t n)
{
	size_t i;

	for (i = 0; i < n; i++)
		buckets[i].last = buckets[i].now;
}
