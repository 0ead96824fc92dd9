/* Reads `metrics`, `histogram`, `slo` and `paused` of a target spec. */
#include "api/row/scaling_spec.h"

#include "api/row/request_histogram.h"
#include "api/wire/wire.h"
#include "base/clock.h"

bool
metric_name_is_builtin(struct str name)
{
	static const char *const names[] = {
#define METRIC(name) name,
#include "api/row/builtin_metrics.def"
	};

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (str_eq_c(name, names[i]))
			return true;
	return false;
}

static struct value
with_name(struct arena *arena, struct value map, struct str name, struct str text)
{
	return value_object_with(arena, map.tag == VALUE_OBJECT ? map : value_object_from(NULL, 0),
	    value_string(name), value_string(text));
}

struct metric_entry
scaling_spec_entry(const struct row_target_spec *spec, struct str name)
{
	struct metric_entry metric = { .from = METRIC_FROM_AGENTS };

	for (uint32_t i = 0; spec->metrics.tag == VALUE_ARRAY && i < spec->metrics.len; i++)
		if (str_eq(wire_str_or(spec->metrics.items[i], "name", STR("")), name))
			metric_entry_read(spec->metrics.items[i], &metric);
	return metric;
}

bool
scaling_spec_has_reader(const struct row_target_spec *spec, enum metric_reader reader)
{
	struct metric_entry metric;

	for (uint32_t i = 0; metric_entry_at(spec->metrics, i, &metric); i++)
		if (metric_traits[metric.from].reader == reader)
			return true;
	return false;
}

struct metric_entry
scaling_spec_surge_goal(const struct row_target_spec *spec)
{
	struct metric_entry entry, found = { .from = METRIC_FROM_AGENTS };

	for (uint32_t i = 0; metric_entry_at(spec->metrics, i, &entry); i++)
		if (metric_entry_is_cpu_goal(&entry) &&
		    (found.resource.len == 0 || entry.container.len == 0))
			found = entry;
	return found;
}

bool
scaling_spec_states_capacity(const struct row_target_spec *spec)
{
	struct metric_entry metric;

	for (uint32_t i = 0; metric_entry_at(spec->metrics, i, &metric); i++)
		if (metric_entry_has_target(&metric))
			return true;
	return spec->concurrency != 0;
}

bool
scaling_spec_scrapes_calls(const struct row_target_spec *spec)
{
	return scaling_spec_entry(spec, STR("request_rate")).from == METRIC_FROM_SCRAPE;
}

bool
scaling_spec_has_ingress(const struct row_target_spec *spec)
{
	return spec->ingress_backends.tag == VALUE_ARRAY && spec->ingress_backends.len != 0;
}

bool
scaling_spec_scrapes_jobs(const struct row_target_spec *spec)
{
	struct metric_entry entry;

	for (uint32_t i = 0; metric_entry_at(spec->metrics, i, &entry); i++)
		if (entry.from == METRIC_FROM_SCRAPE && entry.running)
			return true;
	return false;
}

bool
scaling_spec_is_derived(const struct row_target_spec *spec, struct str name)
{
	return spec->histogram.len != 0 &&
	    scaling_spec_entry(spec, name).from == METRIC_FROM_AGENTS;
}

struct str
scaling_spec_call_metric(const struct row_target_spec *spec)
{
	struct request_histogram h;

	if (scaling_spec_scrapes_calls(spec))
		return wire_str_or(scaling_spec_entry(spec, STR("request_rate")).source, "metric",
		    STR(""));
	if (scaling_spec_is_derived(spec, STR("request_rate")) &&
	    request_histogram_parse(spec->histogram, &h, NULL) == OK)
		return h.name;
	return STR("");
}

static struct value
with_histogram(struct arena *arena, const struct row_target_spec *spec, struct value queries)
{
	static const struct {
		const char *name;
		bool needs_slo;
		bool needs_replicas; /* The scrapes of a proxy say nothing about those behind it. */
	} derived[] = {
		{ "request_rate" },
		{ "error_rate" },
		{ "mean_latency_ms" },
		{ "p99_latency_ms" },
		{ "slow_rate", .needs_slo = true },
		{ "scrapes_answered", .needs_replicas = true },
		{ "scrapes_timed_out", .needs_replicas = true },
	};
	struct request_histogram h;
	const char *rate;
	bool is_proxy;

	if (spec->histogram.len == 0 || request_histogram_parse(spec->histogram, &h, NULL) != OK)
		return queries;
	is_proxy = dialect_is_proxy(h.name, spec->dialect);
	rate = arena_printf(arena, "rate(%s[" STR_FMT "])",
	    request_histogram_series(arena, &h, "_count", ""), STR_ARG(h.range));
	for (size_t i = 0; i < ARRAY_LEN(derived); i++) {
		struct str name = str_from_c(derived[i].name);

		if ((derived[i].needs_slo && !value_defined(spec->slo)) ||
		    (derived[i].needs_replicas && is_proxy) || !scaling_spec_is_derived(spec, name))
			continue;
		queries = with_name(arena, queries, name, str_from_c(rate));
	}
	return queries;
}

struct value
scaling_spec_queries(struct arena *arena, const struct row_target_spec *spec)
{
	struct value queries = VALUE_UNDEF;
	struct metric_entry metric;

	for (uint32_t i = 0; metric_entry_at(spec->metrics, i, &metric); i++)
		if (metric.name.len != 0 && metric.query.len != 0)
			queries = with_name(arena, queries, metric.name, metric.query);
	return with_histogram(arena, spec, queries);
}

struct value
scaling_spec_gauges(struct arena *arena, const struct row_target_spec *spec)
{
	struct value gauges = VALUE_UNDEF;
	struct metric_entry m;

	for (uint32_t i = 0; metric_entry_at(spec->metrics, i, &m); i++)
		if (m.from == METRIC_FROM_AGENTS && m.name.len != 0 &&
		    !metric_name_is_builtin(m.name))
			gauges = with_name(arena, gauges, m.name,
			    m.aggregate.len != 0 ? m.aggregate :
				value_defined(m.per_replica) || value_defined(m.drain) ?
						   STR("sum") :
						   STR("max"));
	return gauges;
}

struct value
scaling_spec_tracked(struct arena *arena, const struct row_target_spec *spec)
{
	VEC(struct value) tracked = { 0 };
	struct metric_entry metric;

	for (uint32_t i = 0; metric_entry_at(spec->metrics, i, &metric); i++)
		if (!metric_entry_is_input_only(&metric))
			avec_push(arena, &tracked, spec->metrics.items[i]);
	return tracked.n == 0 ? VALUE_UNDEF : value_array(tracked.items, tracked.n);
}

struct value
scaling_spec_inverse(struct arena *arena, const struct row_target_spec *spec)
{
	VEC(struct value) names = { 0 };
	struct metric_entry metric;
	bool cpu_by_default = true;

	for (uint32_t i = 0; metric_entry_at(spec->metrics, i, &metric); i++) {
		if (value_defined(metric.inverse))
			cpu_by_default &= !str_eq_c(metric_entry_name(arena, &metric), "cpu_avg");
		if (metric.inverse.tag == VALUE_TRUE)
			avec_push(arena, &names, value_string(metric_entry_name(arena, &metric)));
	}
	if (cpu_by_default)
		avec_push(arena, &names, value_string_c("cpu_avg"));
	return value_array(names.items, names.n);
}

bool
scaling_spec_slo(const struct row_target_spec *spec, double *ret_latency_ms, double *ret_budget)
{
	int64_t us = spec_duration(wire_get(spec->slo, "p99_latency"), NS_PER_US);
	struct value stated = wire_get(spec->slo, "budget");
	double budget = value_defined(stated) ? spec_share(stated) : SPEC_BUDGET_DEFAULT;

	if (us == 0 || !(budget >= SPEC_BUDGET_MIN && budget <= SPEC_BUDGET_MAX))
		return false;
	*ret_latency_ms = (double)us / 1000;
	*ret_budget = budget;
	return true;
}

uint64_t
scaling_spec_paused_replicas(const struct row_target_spec *spec)
{
	return wire_u64_or(spec->paused, "replicas", UINT64_MAX);
}

bool
scaling_spec_is_unscaled(const struct row_target_spec *spec)
{
	return spec->max == UINT32_MAX && (spec->histogram.len != 0 || spec->service.len != 0) &&
	    !value_defined(wire_get(spec->raw, "min")) && !spec->actuator.known;
}

bool
scaling_spec_is_enforced(const struct row_target_spec *spec)
{
	return spec->mode != ROW_OBSERVE && !scaling_spec_is_suspended(spec) &&
	    !scaling_spec_is_unscaled(spec);
}
