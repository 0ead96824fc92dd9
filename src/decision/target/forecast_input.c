/* Feeds a target's short window to its forecaster, and builds input.forecast. */
#include "api/row/request_histogram.h"
#include "decision/target/internal.h"

/* Sampling */

/* Returns a metric, or -1 if it is unknown or implausible. */
static double
get_named(struct value metrics, struct str name)
{
	struct value v = value_get(metrics, value_string(name));
	double number = value_is_number(v) ? value_to_double(v) : -1;

	return number >= 0 && number <= METRIC_NUMBER_MAX ? number : -1;
}

static double
get_metric(struct value metrics, const char *name)
{
	return get_named(metrics, str_from_c(name));
}

/* Returns a metric of the load. A partial window would teach a load that is too low, but
 * says nothing about a metric from another source. */
static double
get_load(const struct target_ctx *d, struct value metrics, struct str name)
{
	const struct window_stats *window = &d->windows->short_window;
	bool is_partial = window->known &&
	    (!window_is_complete(window) || window->coverage * 100 < COVERAGE_MIN_PERCENT);

	return is_partial && !value_defined(value_get(d->queried, value_string(name))) ?
	    -1 :
	    get_named(metrics, name);
}

/* Reads the entries of `metrics` that state the load and the backlog. A gauge that is reported
 * rarely may be absent from the short window. */
static void
sample_entries(struct target_ctx *d, struct value recent, struct forecast_sample *s)
{
	struct metric_entry entry;

	s->stated_load = s->backlog = -1;
	for (uint32_t i = 0; metric_entry_at(d->object.tracked, i, &entry); i++) {
		struct value metrics = recent;
		struct str name;
		double value;

		if (!entry.forecast && !value_defined(entry.drain))
			continue;
		name = metric_entry_name(d->object.arena, &entry);
		if (get_named(recent, name) < 0)
			metrics = value_get(d->input, value_string_c("metrics"));
		value = get_load(d, metrics, name);
		if (value_defined(entry.drain)) {
			s->backlog = get_named(metrics, name);
			s->drain_s = (double)spec_duration(entry.drain, NS_PER_S);
		} else if (value_defined(entry.per_replica)) {
			s->stated_load = value;
			s->stated_capacity = value_to_double(entry.per_replica);
		} else {
			s->stated_load = value < 0 || s->ready == 0 ? -1 : value * s->ready;
			s->stated_capacity = value_to_double(entry.utilization) / 100;
		}
	}
}

/* Query results have no histogram. The slow share is then derived from the p99, as for an
 * exponential distribution near its SLO. */
static void
sample_latency(const struct hist *hist, struct value metrics, struct forecast_sample *s)
{
	double mean_ms = get_metric(metrics, "mean_latency_ms");
	double p99_ms = get_metric(metrics, "p99_latency_ms");

	s->latency_s = s->slow_share = -1;
	if (hist->total != 0) {
		s->latency_s = mean_ms > 0 ? mean_ms / 1000 : hist_mean(hist) / 1e6;
		if (s->slo_s > 0)
			s->slow_share = hist_share_above(hist, s->slo_s * 1e6);
		return;
	}
	s->is_tail_latency = mean_ms <= 0;
	s->latency_s = (s->is_tail_latency ? p99_ms : mean_ms) / 1000;
	if (s->slo_s > 0 && p99_ms >= 0) {
		double ratio = p99_ms / 1000 / s->slo_s;

		s->slow_share = MIN(0.01 * ratio * ratio * ratio, 1);
	}
}

/* The metrics come from the input rather than from the windows, so that they
 * include query results and a backtest's rescaling. */
static struct forecast_sample
read_sample(struct target_ctx *d)
{
	const struct window_stats *window = &d->windows->short_window;
	const struct scale_input *in = &d->in;
	struct value metrics = value_get(value_get(value_get(d->input, value_string_c("window")),
					     value_string_c("short")),
	    value_string_c("metrics"));
	double rejected_share = get_metric(metrics, "rejected_rate");
	struct forecast_sample s = { .time_s = object_tick_s(&d->object),
		.completed = get_metric(metrics, TICK_QUERY_RATE),
		.error_share = MIN(get_metric(metrics, "error_rate"), 1),
		.cpu = get_load(d, metrics, STR("cpu_avg")),
		.range_s = (unsigned)query_timing(value_get(d->object.queries,
						      value_string_c(TICK_QUERY_RATE)))
			       .range_s,
		.ready = in->ready_known ? in->ready : in->observed,
		.scrape_s = get_metric(metrics, "scrape_duration_ms") / 1000,
		.has_proxy_latency = request_histogram_is_proxy(d->object.target->spec.histogram),
		.desired = in->desired,
		.is_passive = in->override != NULL || in->observe,
		.external = !in->observe || !in->ready_known ? 0 :
		    in->requested_known			     ? in->requested :
							       in->observed,
		.constrained = in->override != NULL || in->observe || in->desired >= in->max ||
		    in->freeze_out != NULL };
	double slo_ms;

	if (scaling_spec_slo(&d->object.target->spec, &slo_ms, &s.budget))
		s.slo_s = slo_ms / 1000;
	sample_latency(&window->latency, metrics, &s);
	sample_entries(d, metrics, &s);
	if (rejected_share >= 1)
		s.rejected = (double)window->sums.rejected / window->window_s;
	else if (rejected_share > 0 && s.completed > 0)
		s.rejected = s.completed * rejected_share / (1 - rejected_share);
	s.completed = get_load(d, metrics, STR(TICK_QUERY_RATE));
	return s;
}

/* The input's value */

/* Appends a number with at most one decimal. It avoids floating-point
 * formatting, because every tick of every target builds a summary. */
static void
add_rounded(struct buf *text, double number, bool is_whole)
{
	uint64_t tenths = (uint64_t)(MIN(number, 1e15) * 10 + 0.5);
	char digits[24], *p = digits + sizeof(digits);

	if (tenths < 1000 && tenths % 10 != 0 && !is_whole) {
		*--p = (char)('0' + tenths % 10);
		*--p = '.';
	} else {
		tenths += 5;
	}
	do
		*--p = (char)('0' + (tenths /= 10) % 10);
	while (tenths >= 10);
	buf_add(text, p, (size_t)(digits + sizeof(digits) - p));
}

static void
add_load(struct buf *text, const char *label, double load, enum forecast_signal signal)
{
	bool cpu = signal == FORECAST_CPU;

	buf_add_c(text, label);
	/* One decimal would show the rate of long calls as 0. %g needs no exponent from 1e-4 on. */
	if (!cpu && load >= 1e-4 && load < 1)
		buf_printf(text, "%.2g", load);
	else
		add_rounded(text, cpu ? load * 100 : load, cpu);
	buf_add_c(text, cpu ? "% CPU" : signal == FORECAST_METRIC ? "" : "/s");
}

static const struct {
	const char *name, *text;
} activities[] = {
	[FORECAST_STEADY] = { NULL, "" },
	[FORECAST_TESTS_LIMIT] = { "testing_limit",
	    "; trying more replicas, because throughput is at its record and may hide a queue" },
	[FORECAST_RELIEVES] = { "relieving",
	    "; trying more replicas against failures or a missed SLO" },
	[FORECAST_OVERLOADED] = { "overloaded",
	    "; trying more replicas, because calls or scrapes seem to wait" },
	[FORECAST_NO_HELP] = { "no_help",
	    "; more replicas did not help, and are tried again later" },
	[FORECAST_RESTORES] = { "restoring", "; undoing the scale-ins until it is known again" },
	[FORECAST_PROBES] = { "probing", "; trying whether fewer replicas are enough" },
	[FORECAST_UNKNOWN_LIMIT] = { "unknown_limit", "; a replica's true limit may be higher" },
};

/* Returns the text that follows `per_replica`, or NULL to omit that term.
 *
 * By throughput, it is the planned rate with its headroom (capacity_estimate()), which can lie on
 * either side of a replica's limit. Until the first trial ends, it assumes that the initial size
 * suits the offered load, so an overload inflates it. */
static const char *
describe_capacity(const struct forecast *f)
{
	bool in_trial = f->activity == FORECAST_TESTS_LIMIT || f->activity == FORECAST_RELIEVES ||
	    f->activity == FORECAST_OVERLOADED;

	if (f->basis == FORECAST_BY_SPEC)
		return " per replica";
	if (f->basis == FORECAST_NO_BASIS || (f->cold_start && in_trial))
		return NULL;
	if (f->basis == FORECAST_BY_THROUGHPUT)
		return " per replica (a planning value, not a measured limit)";
	return f->signal == FORECAST_CPU ? " per replica (the default)" :
					   " per replica (estimated from CPU)";
}

static void
add_terms(struct buf *text, const struct forecast *f)
{
	const char *capacity = describe_capacity(f);

	add_load(text, "load ", f->load, f->signal);
	add_load(text, ", expected peak ", f->expected, f->signal);
	buf_printf(text, " within %u s", f->horizon_s);
	if (f->seasonal > 0.05 * f->expected) {
		add_load(text, " (", f->seasonal, f->signal);
		buf_add_c(text, " of it is the usual rise at this time)");
	}
	add_load(text, ", provisioning for ", f->provide, f->signal);
	if (f->drain > 0.05 * f->provide) {
		add_load(text, " (", f->drain, f->signal);
		buf_add_c(text, " of it drains the backlog)");
	}
	if (f->cold_start)
		buf_add_c(text, " while learning");
	if (capacity != NULL) {
		add_load(text, " at ", f->per_replica, f->signal);
		buf_add_c(text, capacity);
	}
}

static const char *
summarize(struct arena *arena, const struct forecast *f)
{
	struct buf text = { 0 };
	const char *summary;

	if (f->load >= 0)
		add_terms(&text, f);
	else
		buf_add_c(&text,
		    f->activity == FORECAST_RESTORES ?
			"the load is unknown" :
			"the load is unknown, and its metrics stopped under overload");
	if (f->cpu_decides)
		buf_add_c(&text, ", but the current CPU usage needs more");
	if (f->budget_unmet)
		buf_add_c(&text, ", but the SLO budget cannot be met");
	buf_add_c(&text, activities[f->activity].text);
	summary = arena_strndup(arena, text.data, text.len);
	buf_fini(&text);
	return summary;
}

static struct value
forecast_value(struct arena *arena, const struct forecast *f)
{
	static const char *const signals[] = { [FORECAST_REQUEST_RATE] = TICK_QUERY_RATE,
		[FORECAST_CPU] = "cpu",
		[FORECAST_METRIC] = "metric" };
	const char *activity = activities[f->activity].name;
	bool known = f->load >= 0;

	return OBJECT(arena,
	    { "activity", activity != NULL ? value_string_c(activity) : VALUE_UNDEF },
	    { "budget_unmet", f->budget_unmet ? value_bool(true) : VALUE_UNDEF },
	    { "expected", known ? metric_round(arena, f->expected) : VALUE_UNDEF },
	    { "horizon_s", value_int(f->horizon_s) },
	    { "load", known ? metric_round(arena, f->load) : VALUE_UNDEF },
	    { "per_replica",
		f->basis != FORECAST_NO_BASIS ? metric_round(arena, f->per_replica) : VALUE_UNDEF },
	    { "provisioned", known ? metric_round(arena, f->provide) : VALUE_UNDEF },
	    { "replicas", f->is_sized ? value_int(f->replicas) : VALUE_UNDEF },
	    { "signal", value_string_c(signals[f->signal]) },
	    { "summary", value_string_c(summarize(arena, f)) });
}

void
target_add_forecast(struct target_ctx *d, struct forecaster *forecaster)
{
	struct arena *arena = d->object.arena;
	struct value value = d->object.tick->recorded_forecast;

	if (forecaster != NULL) {
		struct forecast_sample sample = read_sample(d);
		struct forecast forecast;

		if (d->object.tick->learn)
			forecaster_observe(forecaster, &sample);
		if (forecaster_recommend(forecaster, &sample, &forecast))
			value = forecast_value(arena, &forecast);
	}
	if (value.tag == VALUE_OBJECT)
		d->input = value_object_with(arena, d->input, value_string_c("forecast"), value);
}
