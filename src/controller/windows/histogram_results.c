/* Names the numbers of struct call_rates as a policy and `regent doctor` read them. */
#include "controller/windows/histogram_results.h"

#include <math.h>

#include "api/mixed_counters.h"
#include "api/wire/wire.h"
#include "decision/pipeline/pipeline.h"

static struct value
number_value(struct arena *arena, double number)
{
	return isfinite(number) ? value_number_from_double(arena, number) : VALUE_UNDEF;
}

struct value
histogram_result(struct arena *arena, const struct call_rates *rates, bool is_mixed,
    struct str name, double slo_ms)
{
	const struct {
		const char *name;
		double number;
		bool counts_instances; /* It does not depend on the counters. */
	} results[] = {
		{ TICK_QUERY_RATE, rates->rate },
		{ "error_rate", rates->error_share },
		{ "mean_latency_ms", rates->mean_ms },
		{ "p99_latency_ms", call_rates_p99_ms(rates) },
		{ "slow_rate", call_rates_slow_share(rates, slo_ms) },
		{ "scrapes_answered", rates->answered, true },
		{ "scrapes_timed_out", rates->timed_out, true },
		{ TICK_QUERY_COVERED, rates->covered, true },
	};

	if (rates->is_other_metric)
		return value_string_c("`histogram` names a counter or a gauge, not a histogram");
	if (rates->lacks_buckets && str_eq_c(name, "slow_rate"))
		return value_string_c("the histogram has no buckets: export some, or remove `slo`");
	for (size_t i = 0; i < ARRAY_LEN(results); i++) {
		if (!str_eq_c(name, results[i].name))
			continue;
		if (is_mixed && !results[i].counts_instances)
			return value_string_c(MIXED_COUNTERS_ERROR);
		return number_value(arena, results[i].number);
	}
	return VALUE_UNDEF;
}

struct value
histogram_details(struct arena *arena, const struct call_rates *rates, struct value long_route,
    struct value health_check)
{
	return OBJECT(arena, { "boundaries_ms", call_rates_boundaries(arena, rates) },
	    { "lacks_buckets", value_bool(rates->lacks_buckets) },
	    { "lacks_status", value_bool(rates->lacks_status) }, { "long_route", long_route },
	    { "long_time_share", number_value(arena, call_rates_long_time_share(rates)) },
	    { "busy_health_check", health_check });
}

struct value
histogram_long_route(struct arena *arena, const struct call_source *source, struct value series)
{
	struct long_route route;

	if (!call_rates_find_long_route(source, series, &route))
		return VALUE_UNDEF;
	return OBJECT(arena, { "label", value_string(str_copy(arena, route.label)) },
	    { "name", value_string(str_copy(arena, route.name)) },
	    { "mean_ms", number_value(arena, route.mean_ms) },
	    { "call_share", number_value(arena, route.call_share) },
	    { "time_share", number_value(arena, route.time_share) });
}

struct value
histogram_health_check(struct arena *arena, const struct call_source *source, struct value series)
{
	struct str name = STR("");
	double in_progress = call_rates_find_busy_health_check(source, series, &name);

	if (in_progress == 0)
		return VALUE_UNDEF;
	return OBJECT(arena, { "name", value_string(str_copy(arena, name)) },
	    { "in_progress", number_value(arena, in_progress) });
}
