/* Estimates how far back a target's metrics reach, which is how long the guard `settle` waits.
 *
 *   metric                                   range         delay
 *   any that agents report                   the window    none
 *   a total or a share from a query          the window    its age, with the `offset`
 *   avg(rate(cpu[3m]))                       3 minutes     its age, with the `offset`
 *   avg(cpu), or an average from a plugin    6 minutes     its age, if it is a query
 *   an average, with metric_delay            `window`      that setting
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

static void
note_timing(struct decision_evidence *e, int64_t range_s, int64_t delay_s)
{
	e->range_s = MAX(e->range_s, range_s);
	e->delay_s = MAX(e->delay_s, delay_s);
}

static void
note_query(struct target_ctx *d, struct value_pair query)
{
	struct query_timing timing = query_timing(query.val);
	struct metric_age age = target_query_age(d, query);
	int64_t range_s = timing.range_s != 0 ? timing.range_s :
						timing.lookback_s + UNKNOWN_RANGE_S;
	/* A comparison with an earlier hour or day does not respond to the size at all. */
	int64_t offset_s = timing.offset_s < QUERY_COMPARISON_S ? timing.offset_s : 0;

	/* The age of a metric that has stopped grows without end, and must not prolong the wait. */
	if (!target_is_stale(d, age))
		note_timing(&d->in.evidence,
		    is_average(d, value_str(query.key), query.val) ? range_s : 0,
		    MAX(age.age_s, offset_s));
}

static void
note_sample(struct target_ctx *d, const struct target_sample *sample)
{
	bool is_from_plugin = metric_traits[sample->source].reader == METRIC_READER_ACTUATOR;

	if (is_from_plugin && is_average(d, sample->name, VALUE_UNDEF))
		note_timing(&d->in.evidence, UNKNOWN_RANGE_S, 0);
	else if (!target_is_stale(d, sample->age))
		note_timing(&d->in.evidence, 0, sample->age.age_s);
}

void
target_find_delay(struct target_ctx *d)
{
	struct decision_evidence *e = &d->in.evidence;
	struct value queries = d->object.queries;

	for (uint32_t i = 0; queries.tag == VALUE_OBJECT && i < queries.len; i++)
		note_query(d, queries.pairs[i]);
	for (size_t i = 0; i < d->samples.n; i++)
		note_sample(d, &d->samples.items[i]);
	if (d->settings.metric_delay_s < 0)
		return;
	/* The statement replaces both estimates. An average then covers at most one `window`. */
	e->range_s = MIN(e->range_s, d->settings.window_s);
	e->delay_s = d->settings.metric_delay_s;
}
