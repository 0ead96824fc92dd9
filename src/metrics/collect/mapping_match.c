/* Finds the mapping rules that match a series, and computes histogram deltas. */
#include "metrics/collect/mapping_match.h"

#include <math.h>

#include "base/limit_events.h"

#define CUT_MAX 0.999 /* Of a bucket's range. Rounding must not swap its ends. */

size_t
rule_matches_find(const struct mapping_rules *rules, const struct exposition_sample *s,
    struct buf *to, struct rule_match ret[RULE_MATCHES_MAX])
{
	size_t i, n = 0;

	for (i = 0; i < rules->n; i++) {
		struct mapping_rule *rule = &rules->items[i];

		if (!rule_accepts_type(rule, s) || !mapping_rule_matches(rule, &s->sample, to))
			continue;
		if (n == RULE_MATCHES_MAX) {
			limit_reached(LIMIT_ID_RULE_MATCHES);
			break;
		}
		ret[n++] = (struct rule_match){ rule,
			str_from(mem_memdup0(to->data, to->len), to->len), NAN,
			mapping_unit_factor(rule, &s->sample) };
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

static bool
buckets_were_reset(const struct bucket *buckets, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (buckets[i].now < buckets[i].last)
			return true;
	return false;
}

bool
buckets_accept(const struct bucket *buckets, size_t n, double elapsed_s,
    struct counter_trend *trend)
{
	bool reset = buckets_were_reset(buckets, n);

	return n == 0 ||
	    counter_trend_accept(trend, buckets[n - 1].now - (reset ? 0 : buckets[n - 1].last),
		elapsed_s, reset);
}

double
buckets_sum_increase(const struct bucket *buckets, size_t n, double last, double now)
{
	return buckets_were_reset(buckets, n) ? now : now - last;
}

/* Adds `n` calls that took longer than `bound`, with a total duration of at least
 * `sum`. They count at their mean duration, and at least two histogram buckets above
 * the bound, which distinguishes them from the calls below it. */
static bool
add_overflow(const struct mapping_rule *rule, double bound, uint64_t n, double sum,
    struct update_builder *builder)
{
	double duration = MAX(bound, 0.0) * exp2(2.0 / (1 << HIST_SCALE));

	if (n == 0)
		return true;
	if (sum / (double)n > duration)
		duration = sum / (double)n;
	builder->update.overflow_index = MAX(hist_index(bound * rule->scale), 1u);
	return update_add_range(rule, duration, duration, n, builder);
}

static double
cumulative_increase(const struct bucket *b, bool reset)
{
	return reset ? b->now : b->now - b->last;
}

/* The sum says little about the few slowest calls, which decide the p99. Buckets above the p90
 * therefore keep their whole range, as in Prometheus' histogram_quantile(). */
static bool
is_tail(double below, double total)
{
	return below >= 0.9 * total;
}

/* Returns the share of each bucket's range to cut off, so that the calls add up to `sum`. It is
 * positive for the lower end and negative for the upper one. It is 0 if the sum is unknown,
 * contradicts the buckets, or includes calls above the highest bound. */
static double
find_cut(const struct bucket *buckets, size_t n, bool reset, double sum)
{
	double total = n == 0 ? 0 : cumulative_increase(&buckets[n - 1], reset);
	double below = 0, low = 0, middles = 0, slack = 0, movable = 0;

	for (size_t i = 0; i < n && buckets[i].le != INFINITY; i++) {
		double count = cumulative_increase(&buckets[i], reset) - below;
		double half_width = (buckets[i].le - low) / 2;

		middles += count * (low + half_width);
		slack += count * half_width;
		movable += is_tail(below, total) ? 0 : count * half_width;
		below += count;
		low = buckets[i].le;
	}
	if (below != total || !(fabs(sum - middles) < slack) || !(movable > 0))
		return 0;
	return (sum - middles) / movable;
}

struct bucket_increase
buckets_increase(const struct bucket *buckets, size_t n, double sum)
{
	bool reset = buckets_were_reset(buckets, n);

	return (struct bucket_increase){ .buckets = buckets,
		.n = n,
		.reset = reset,
		.sum = sum,
		.cut = find_cut(buckets, n, reset, sum) };
}

bool
buckets_to_update(const struct bucket_increase *increase, const struct rule_match *match,
    struct update_builder *builder)
{
	const struct bucket *buckets = increase->buckets;
	double below = 0, low = 0, cut = increase->cut, sum = increase->sum * match->unit_factor;
	bool reset = increase->reset;
	size_t n = increase->n;

	update_begin_histogram(match->rule, match->to, builder);
	for (size_t i = 0; i < n; i++) {
		const struct bucket *b = &buckets[i];
		double upto = cumulative_increase(b, reset), high = b->le * match->unit_factor;
		double removed = is_tail(below, cumulative_increase(&buckets[n - 1], reset)) ?
		    0 :
		    MIN(fabs(cut), CUT_MAX) * (high - low);
		uint64_t count;

		if (upto < below || upto - below > (double)METRIC_COUNT_MAX ||
		    (i != 0 && !(b->le > buckets[i - 1].le)))
			return false;
		count = (uint64_t)(upto - below);
		if (b->le == INFINITY)
			return i + 1 == n && add_overflow(match->rule, low, count, sum, builder);
		if (!update_add_range(match->rule, cut > 0 ? low + removed : low,
			cut < 0 ? high - removed : high, count, builder))
			return false;
		sum -= (double)count * high;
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
