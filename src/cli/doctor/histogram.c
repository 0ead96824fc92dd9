/* The checks of regent doctor on what a target's `histogram` can measure. */
#include <math.h>

#include "api/row/request_histogram.h"
#include "api/row/scaling_spec.h"
#include "cli/doctor/internal.h"

#define LONG_CALLS_CAUSE "Regent counts that time as work, and adds replicas for it."
/* Calls in progress on one instance. A scrape of 1 s every 15 s stays below it. */
#define HEALTH_CHECKS_IN_PROGRESS_MAX 0.1

static void
check_slo(struct doctor *doctor, struct str key, const struct row_target_spec *spec,
    struct value boundaries)
{
	static const char remedy[] =
	    "Set slo.p99_latency to a boundary, or add a bucket to the histogram.";
	double slo_ms, budget, below_ms = 0;

	if (!scaling_spec_slo(spec, &slo_ms, &budget) || boundaries.tag != VALUE_ARRAY ||
	    boundaries.len == 0)
		return;
	slo_ms = floor(slo_ms);
	for (uint32_t i = 0; i < boundaries.len; i++) {
		double ms = value_to_double(boundaries.items[i]);

		if (ms > slo_ms)
			doctor_add(doctor, SECTION_METRIC, CHECK_WARN, remedy,
			    STR_FMT ": its SLO of %.0f ms is between the bucket boundaries %.0f ms "
				    "and %.0f ms, and is checked at the higher one",
			    STR_ARG(key), slo_ms, below_ms, ms);
		if (ms >= slo_ms)
			return;
		below_ms = ms;
	}
	doctor_add(doctor, SECTION_METRIC, CHECK_WARN, remedy,
	    STR_FMT ": its SLO of %.0f ms is above the highest bucket boundary, %.0f ms, so it "
		    "cannot be checked",
	    STR_ARG(key), slo_ms, below_ms);
}

/* Returns the selector of `h` without a route. */
static const char *
selector_without(struct arena *arena, const struct request_histogram *h, struct value route)
{
	struct str label = wire_str_or(route, "label", STR(""));
	const char *quote = str_is_identifier(label) ? "" : "\"";
	struct buf matcher = { 0 };

	buf_printf(&matcher, "%s" STR_FMT "%s!=", quote, STR_ARG(label), quote);
	value_to_json(value_string(wire_str_or(route, "name", STR(""))), JSON_COMPACT, &matcher);
	buf_add_byte(&matcher, ',');
	return request_histogram_format(arena, h, buf_move(arena, &matcher).p);
}

static void
check_routes(struct doctor *doctor, struct str key, const struct request_histogram *h,
    struct value route)
{
	if (route.tag == VALUE_STRING)
		doctor_ok(doctor, SECTION_METRIC,
		    STR_FMT ": its routes were not checked for long polls: " STR_FMT, STR_ARG(key),
		    STR_ARG(value_str(route)));
	if (route.tag != VALUE_OBJECT)
		return;
	doctor_add(doctor, SECTION_METRIC, CHECK_WARN,
	    arena_printf(doctor->arena,
		"If it is a long poll or a stream that occupies no worker, set `histogram` to %s",
		selector_without(doctor->arena, h, route)),
	    STR_FMT ": the route " STR_FMT " takes %.0f%% of the time, with %.2g%% of the calls at "
		    "%.0f s each",
	    STR_ARG(key), STR_ARG(wire_str_or(route, "name", STR(""))),
	    100 * value_to_double(wire_get(route, "time_share")),
	    100 * value_to_double(wire_get(route, "call_share")),
	    value_to_double(wire_get(route, "mean_ms")) / 1000);
	vec_last(&doctor->checks).cause = LONG_CALLS_CAUSE;
}

static void
check_long_calls(struct doctor *doctor, struct str key, struct value time_share)
{
	if (!value_is_number(time_share))
		return;
	doctor_add(doctor, SECTION_METRIC, CHECK_WARN,
	    "If they are long polls or streams that occupy no worker, use a histogram with a label "
	    "for the route, and exclude theirs; see regent help metric-sources.",
	    STR_FMT ": calls of over %d s take %.0f%% of the time, and no route stands out",
	    STR_ARG(key), LONG_CALL_MS / 1000, 100 * value_to_double(time_share));
	vec_last(&doctor->checks).cause = LONG_CALLS_CAUSE;
}

/* Returns true if it warns. The mean can show a few long calls that the buckets do not. */
static bool
check_mean(struct doctor *doctor, struct str key, struct value results)
{
	struct value mean = wire_get(results, "mean_latency_ms"),
		     p99 = wire_get(results, "p99_latency_ms");

	/* The p99 is an estimate, so it needs a margin. */
	if (!value_is_number(mean) || !value_is_number(p99) ||
	    value_to_double(mean) <= 1.1 * value_to_double(p99))
		return false;
	doctor_add(doctor, SECTION_METRIC, CHECK_WARN,
	    "If streams or long polls cause that, exclude them, or use a histogram whose labels "
	    "tell them apart. Otherwise add higher buckets.",
	    STR_FMT ": its mean latency of %.0f ms exceeds its p99 of %.0f ms", STR_ARG(key),
	    value_to_double(mean), value_to_double(p99));
	return true;
}

static void
check_health_checks(struct doctor *doctor, struct str key, struct value route, struct value results)
{
	struct value busy = wire_get(route, "in_progress");
	struct value answered = wire_get(results, "scrapes_answered");
	double instances = value_is_number(answered) ? fmax(value_to_double(answered), 1) : 1;

	if (!value_is_number(busy) ||
	    value_to_double(busy) < HEALTH_CHECKS_IN_PROGRESS_MAX * instances)
		return;
	doctor_add(doctor, SECTION_METRIC, CHECK_WARN,
	    "If those are real calls, name the true health checks, as in `dialect: {health_checks: "
	    "{LABEL: /healthz}}`, or none with `dialect: {health_checks: {}}`.",
	    STR_FMT ": the route " STR_FMT " counts as a health check, but has %.1f calls in "
		    "progress on average",
	    STR_ARG(key), STR_ARG(wire_str_or(route, "name", STR(""))), value_to_double(busy));
	vec_last(&doctor->checks).cause =
	    "Regent leaves health checks out of the request rate, and keeps no replicas for them.";
}

void
doctor_check_histogram(struct doctor *doctor, struct str key, const struct row_target_spec *spec,
    struct value results)
{
	struct value details = wire_get(results, HISTOGRAM_DETAILS);
	struct request_histogram h;

	if (request_histogram_parse(spec->histogram, &h, NULL) != OK)
		return;
	if (wire_bool_or(details, "lacks_status", false) &&
	    scaling_spec_is_derived(spec, STR("error_rate")))
		doctor_add(doctor, SECTION_METRIC, CHECK_WARN,
		    "Name the label in `dialect.failures`, or a counter that has one in "
		    "`dialect.counter`; see regent help exporters.",
		    STR_FMT ": its histogram has %s, so no call counts as failed", STR_ARG(key),
		    value_defined(wire_get(spec->dialect, "failures")) ?
			"none of the labels in `dialect.failures`" :
			"no status label with known values");
	check_slo(doctor, key, spec, wire_get(details, "boundaries_ms"));
	if (!value_defined(wire_get(spec->dialect, "health_checks")))
		check_health_checks(doctor, key, wire_get(details, "busy_health_check"), results);
	check_routes(doctor, key, &h, wire_get(details, "long_route"));
	if (wire_get(details, "long_route").tag != VALUE_OBJECT &&
	    !check_mean(doctor, key, results))
		check_long_calls(doctor, key, wire_get(details, "long_time_share"));
}
