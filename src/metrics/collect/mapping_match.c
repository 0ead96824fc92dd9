/* Finds the mapping rules that match a series, and computes histogram deltas. */
#include "metrics/collect/mapping_match.h"

#include <math.h>

size_t
rule_matches_find(const struct mapping_rules *rules,
    const struct exposition_sample *s, struct buf *to,
    struct rule_match ret[RULE_MATCHES_MAX])
{
	size_t i, n = 0;

	for (i = 0; i < rules->n && n < RULE_MATCHES_MAX; i++) {
		struct mapping_rule *rule = &rules->items[i];

		if (rule_accepts_type(rule, s) && mapping_rule_matches(rule,
		    &s->sample, to))
			ret[n++] = (struct rule_match){ rule, str_from(
			    mem_memdup0(to->data, to->len), to->len), NAN };
	}
	return n;
}

void
rule_matches_fini(struct rule_match *matches, size_t n)
{
	size_t i;

	for (i = 0; i < n; i++)
		mem_free((void *)(uintptr_t)matches[i].to.p);
}

bool
buckets_to_update(const struct bucket *buckets, size_t n,
    const struct rule_match *match, struct update_builder *builder)
{
	double below = 0, low = 0;
	bool reset = false;
	size_t i;

	for (i = 0; i < n; i++)
		reset |= buckets[i].now < buckets[i].last;
	update_begin_histogram(match->rule, match->to, builder);
	for (i = 0; i < n; i++) {
		const struct bucket *b = &buckets[i];
		double upto = reset ? b->now : b->now - b->last;
		/* The +Inf bucket is treated as lying at the last finite bound. */
		double high = isinf(b->le) ? low : b->le;

		if (upto < below || upto - below > (double)METRIC_COUNT_MAX ||
		    (i != 0 && b->le <= buckets[i - 1].le) ||
		    !update_add_range(match->rule, low, high,
		    (uint64_t)(upto - below), builder))
			return false;
		below = upto;
		low = high;
	}
	return true;
}

void
buckets_set_baseline(struct bucket *buckets, size_t n)
{
	size_t i;

	for (i = 0; i < n; i++)
		buckets[i].last = buckets[i].now;
}
