/* Dead-time compensation for metrics that arrive late.
 *
 * A per-replica average describes the fleet at the time of its measurement.
 * Multiplied by today's size, the same overload would justify one step after
 * another. An exporter may repeat an old value as a new sample, so only an upper bound
 * of the delay is known, and the result may describe any size within that time.
 *
 * The load is therefore between `average x smallest size` and `average x largest
 * size`. The estimate is the value in that range that is closest to the load at
 * the last size change. For example, 2 replicas at 150% CPU become 6. While the
 * metric stays at 150%, the load stays at 3 and the policy sees 50%. At 200% the
 * load is at least 4, which justifies another step.
 *
 * Once the metric responds to a change, the delay is known, and older sizes are
 * dropped. guard_metric_delay() covers per-replica averages other than CPU. */
#include <ctype.h>
#include <math.h>

#include "decision/evidence/evidence.h"

enum {
	/* Assumed for a plugin, and for a query without a rate: CloudWatch's five minutes, plus
	 * one scrape interval. */
	UNKNOWN_DELAY_S = 360,
	DURATION_MAX_S = 3600,
	LOAD_STEPS = 1000, /* The stored load is in thousandths of a replica. */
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
		.lookback_s = is_rate ? 0 : range_s,
		.delay_s = offset_s + range_s + (is_rate ? 0 : UNKNOWN_DELAY_S) };
}

/* Returns how long a size change may take to show fully in the metrics, or 0 if
 * they are prompt. */
static int64_t
delay_bound_s(const struct target_ctx *d, struct value queries)
{
	int64_t longest = scaling_spec_has_reader(&d->object.target->spec, METRIC_READER_ACTUATOR) ?
	    UNKNOWN_DELAY_S :
	    0;

	if (d->settings.metric_delay_s >= 0)
		return d->settings.metric_delay_s == 0 ?
		    0 :
		    d->settings.metric_delay_s + d->settings.window_s;
	for (uint32_t i = 0; queries.tag == VALUE_OBJECT && i < queries.len; i++) {
		struct query_timing timing = query_timing(queries.pairs[i].val);
		int64_t lag_s = target_query_age(d, queries.pairs[i]).age_s - timing.offset_s;
		int64_t delay_s = timing.delay_s + MAX(lag_s, 0);

		if (str_eq_c(value_str(queries.pairs[i].key), "cpu_avg"))
			return delay_s;
		longest = MAX(longest, delay_s);
	}
	return longest;
}

/* Past sizes */

struct size_range
scale_delay_sizes(const struct scale_delay *delay)
{
	struct size_range range = { delay->size, delay->size };

	for (unsigned i = 0; i < delay->n_past; i++) {
		range.low = MIN(range.low, delay->past[i].n);
		range.high = MAX(range.high, delay->past[i].n);
	}
	return range;
}

/* An average needs one more window to complete the response. */
void
scale_delay_measure(struct scale_delay *delay, const struct scale_input *in)
{
	if (delay->measured_s == 0 && delay->n_past != 0)
		delay->measured_s = in->settings->window_s +
		    MAX(in->tick_ns - delay->past[0].end_ns, (int64_t)0) / NS_PER_S;
}

static void
sizes_expire(struct scale_delay *delay, int64_t now_ns, int64_t bound_s)
{
	int64_t delay_ns = NS_PER_S *
	    (delay->measured_s != 0 ? MIN(delay->measured_s, bound_s) : bound_s);
	unsigned kept = 0;

	for (unsigned i = 0; i < delay->n_past; i++)
		if (delay->past[i].end_ns > now_ns - delay_ns)
			delay->past[kept++] = delay->past[i];
	delay->n_past = kept;
	if (kept == 0)
		delay->measured_s = delay->load = 0;
}

/* Appends the size that ended at `end_ns`. A full list merges its last two
 * entries into the smaller size, which errs toward fewer steps out. */
static void
sizes_add(struct scale_delay *delay, int64_t end_ns)
{
	uint32_t size = delay->size;

	if (delay->n_past == SCALE_SLOTS_MAX) {
		delay->n_past--;
		size = MIN(size, delay->past[delay->n_past].n);
	}
	delay->past[delay->n_past++] = (struct scale_event){ end_ns, size };
}

/* CPU utilization */

/* Returns the CPU utilization if it may be late, and otherwise a negative number. */
static double
late_cpu(const struct target_ctx *d, struct value queried)
{
	const struct metric_sums *sums = &d->windows->long_window.sums;
	struct value result = value_get(queried, value_string_c("cpu_avg"));

	if (value_defined(result))
		return value_is_number(result) && value_to_double(result) <= METRIC_GAUGE_MAX ?
		    value_to_double(result) :
		    -1;
	return d->settings.metric_delay_s > 0 && sums->cpu_n != 0 ?
	    sums->cpu_sum / (double)sums->cpu_n :
	    -1;
}

/* Returns the load in replicas' worth of CPU. */
static double
estimate_load(const struct scale_delay *delay, double cpu)
{
	struct size_range sizes = scale_delay_sizes(delay);

	if (delay->load == 0)
		return cpu * delay->size;
	return MIN(MAX((double)delay->load / LOAD_STEPS, cpu * sizes.low), cpu * sizes.high);
}

/* Returns true if the utilization has moved in the direction that the change from
 * the oldest size predicts: by half of the change, or by more than noise would. */
static bool
has_responded(const struct scale_delay *delay, double cpu)
{
	double load = (double)delay->load / LOAD_STEPS, first = delay->past[0].n;
	double half = sqrt(first / delay->size), noise = 1 - SCALE_RESPONSE_PERCENT / 100.0;

	return load != 0 && first != delay->size &&
	    (first < delay->size ? cpu * first < load * MAX(half, noise) :
				   cpu * first > load * MIN(half, 1 / noise));
}

/* Converts the utilization to the current size. */
static struct value
correct_cpu(struct target_ctx *d, struct value queried, double cpu)
{
	struct scale_delay *delay = &d->memory->delay;
	double corrected = estimate_load(delay, cpu) / delay->size;
	struct value name = value_string_c("cpu_avg");

	d->in.evidence.cpu_corrected = true;
	if (has_responded(delay, cpu))
		scale_delay_measure(delay, &d->in);
	if (cpu == 0 || fabs(corrected - cpu) < cpu * 1e-3)
		return queried;
	d->measured_cpu = metric_round(d->object.arena, cpu);
	if (value_defined(value_get(queried, name)))
		return value_object_with(d->object.arena, queried, name,
		    metric_round(d->object.arena, corrected));
	d->windows->long_window.sums.cpu_sum *= corrected / cpu;
	d->windows->short_window.sums.cpu_sum *= corrected / cpu;
	return queried;
}

struct value
target_compensate_delay(struct target_ctx *d, struct value queried)
{
	const struct scale_input *in = &d->in;
	struct scale_delay *delay = &d->memory->delay;
	uint32_t size = in->ready_known ? in->ready : in->observed;
	int64_t bound_s = delay_bound_s(d, d->object.queries);
	double cpu = late_cpu(d, queried);

	if (bound_s == 0 || (in->observed_known && in->observed == 0)) {
		memset(delay, 0, sizeof(*delay));
		return queried;
	}
	sizes_expire(delay, in->tick_ns, bound_s);
	if (!in->observed_known || size == 0)
		return queried;
	if (delay->size != 0 && delay->size != size) {
		if (cpu >= 0)
			delay->load = llrint(estimate_load(delay, cpu) * LOAD_STEPS);
		sizes_add(delay,
		    MIN(MAX(in->observed_since_ns, in->tick_ns - in->period_ns), in->tick_ns));
	}
	delay->size = size;
	return cpu < 0 || delay->n_past == 0 ? queried : correct_cpu(d, queried, cpu);
}
