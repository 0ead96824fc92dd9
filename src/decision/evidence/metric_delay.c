/* Estimates how much later than a window of reports a target's metrics show a change of its size.
 * The guard `settle` adds that delay to its wait.
 *
 *   metric                                   delay, with a `window` of a minute
 *   any that agents report                   none
 *   a total or a share from a query          the age of its samples, and its `offset`
 *   avg(rate(cpu[3m]))                       2 minutes more
 *   avg(cpu), or an average from a plugin    5 minutes more
 *   any, with the setting metric_delay       that setting
 *
 * An exporter may repeat an old average as a new sample, so only an upper bound of its delay is
 * known. */
#include <ctype.h>

#include "decision/evidence/evidence.h"

enum {
	/* An average from a plugin, or from a query without a rate, is assumed to reach back this
	 * far: CloudWatch's five minutes, plus one scrape interval. */
	UNKNOWN_RANGE_S = 360,
	DURATION_MAX_S = 3600,
};

/* The delay of a query */

/* Parses the duration that follows `at`, such as 1m30s. Returns 0 if there is none. */
static int64_t
duration_at(struct str text, size_t at)
{
	size_t end;
	int64_t s;

	while (at < text.len && isspace((unsigned char)text.p[at]))
		at++;
	for (end = at; end < text.len && isalnum((unsigned char)text.p[end]); end++)
		;
	return clock_parse_duration_in(str_from(text.p + at, end - at), "s", &s) ?
	    MIN(MAX(s, (int64_t)0), (int64_t)DURATION_MAX_S) :
	    0;
}

/* Returns the longest duration that follows `marker` in a query. */
static int64_t
longest_after(struct str text, struct str marker)
{
	int64_t longest = 0;

	for (ptrdiff_t at = 0; (at = str_find(text, marker, (size_t)at)) >= 0;) {
		at += (ptrdiff_t)marker.len;
		longest = MAX(longest, duration_at(text, (size_t)at));
	}
	return longest;
}

/* The rate of a counter is empty unless the range has samples, which bounds their
 * age. A gauge may repeat an old measurement under a new timestamp. */
struct query_timing
query_timing(struct value query)
{
	struct str text = query.tag == VALUE_STRING ? value_str(query) : STR("");
	int64_t offset_s = longest_after(text, STR("offset "));
	int64_t range_s = longest_after(text, STR("["));
	bool is_rate = range_s != 0 &&
	    (str_find(text, STR("rate("), 0) >= 0 || str_find(text, STR("increase("), 0) >= 0);

	return (struct query_timing){ .offset_s = offset_s,
		.range_s = is_rate ? range_s : 0,
		.lookback_s = is_rate ? 0 : range_s };
}

/* The delay of a target's metrics */

/* Returns true if a metric is divided among the replicas, unlike the length of a queue. Only such
 * a metric is worth a longer wait than one `window`. `query` may be undefined. */
static bool
is_average(const struct target_ctx *d, struct str name, struct value query)
{
	struct metric_entry entry = scaling_spec_entry(&d->object.target->spec, name);
	bool has_ratio_goal = metric_entry_goal(&entry) > 0 && !value_defined(entry.per_replica);
	bool takes_mean = query.tag == VALUE_STRING &&
	    str_find(value_str(query), STR("avg"), 0) >= 0;

	return has_ratio_goal || takes_mean || target_is_inverse(d, name);
}

/* Returns by how much an average over `range_s` outlasts a window of reports. */
static int64_t
excess_range_s(const struct target_ctx *d, int64_t range_s)
{
	return MAX(range_s - MIN(d->settings.window_s, (int64_t)WINDOW_EXACT_S), 0);
}

static int64_t
query_delay_s(const struct target_ctx *d, struct value_pair query)
{
	struct query_timing timing = query_timing(query.val);
	int64_t range_s = timing.range_s != 0 ? timing.range_s :
						timing.lookback_s + UNKNOWN_RANGE_S;
	/* A comparison with an earlier hour or day does not respond to the size at all. */
	int64_t offset_s = timing.offset_s < QUERY_COMPARISON_S ? timing.offset_s : 0;
	int64_t age_s = MAX(target_query_age(d, query).age_s, offset_s);

	if (!is_average(d, value_str(query.key), query.val))
		return age_s;
	return age_s + excess_range_s(d, range_s);
}

static int64_t
sample_delay_s(const struct target_ctx *d, const struct target_sample *sample)
{
	bool is_from_plugin = metric_traits[sample->source].reader == METRIC_READER_ACTUATOR;

	if (is_from_plugin && is_average(d, sample->name, VALUE_UNDEF))
		return excess_range_s(d, UNKNOWN_RANGE_S);
	return MAX(sample->age.age_s, 0);
}

/* The age of a metric that has stopped grows without end, and must not prolong the wait. */
int64_t
target_metric_delay_s(const struct target_ctx *d)
{
	struct value queries = d->object.queries;
	int64_t longest = 0;

	if (d->settings.metric_delay_s >= 0)
		return d->settings.metric_delay_s;
	for (uint32_t i = 0; queries.tag == VALUE_OBJECT && i < queries.len; i++)
		if (!target_is_stale(d, target_query_age(d, queries.pairs[i])))
			longest = MAX(longest, query_delay_s(d, queries.pairs[i]));
	for (size_t i = 0; i < d->samples.n; i++)
		if (!target_is_stale(d, d->samples.items[i].age))
			longest = MAX(longest, sample_delay_s(d, &d->samples.items[i]));
	return longest;
}
