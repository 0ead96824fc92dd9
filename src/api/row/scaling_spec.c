/* Validates and parses `metrics`, `slo` and `parameters` of a target spec. */
#include "api/row/scaling_spec.h"

#include <math.h>
#include <stdio.h>

#include "api/wire/wire.h"
#include "base/clock.h"
#include "base/name_validation.h"

enum {
	UTILIZATION_MAX = 1000, /* Percent; usage may exceed a resource request. */
	LATENCY_MAX_S = 3600,
};

#define METRIC_FIELDS(FIELD) \
	FIELD(resource, STR, OPTIONAL, "cpu or memory") \
	FIELD(utilization, ANY, OPTIONAL, "target utilization in percent") \
	FIELD(name, STR, OPTIONAL, "name in input.metrics") \
	FIELD(query, STR, OPTIONAL, "PromQL query") \
	FIELD(per_replica, ANY, OPTIONAL, "target value per replica") \
	FIELD(value, ANY, OPTIONAL, "target value")
WIRE_STRUCT(metric, METRIC_FIELDS)

#define SLO_FIELDS(FIELD) \
	FIELD(p99_latency, ANY, REQUIRED, "duration") \
	FIELD(budget, ANY, OPTIONAL, "percentage or fraction")
WIRE_STRUCT(slo, SLO_FIELDS)

/* Metric sources */

static uint32_t
metric_count(const struct row_target_spec *spec)
{
	return spec->metrics.tag == VALUE_ARRAY ? spec->metrics.len : 0;
}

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

static bool
has_name(struct value map, struct str name)
{
	return value_defined(value_get(map, value_string(name)));
}

static struct value
with_name(struct arena *arena, struct value map, struct str name, struct str text)
{
	return value_object_with(arena, map.tag == VALUE_OBJECT ? map :
	    value_object_from(NULL, 0), value_string(name), value_string(text));
}

struct value
scaling_spec_queries(struct arena *arena, const struct row_target_spec *spec)
{
	struct value queries = spec->queries.tag == VALUE_OBJECT ? spec->queries :
	    VALUE_UNDEF;

	for (uint32_t i = 0; i < metric_count(spec); i++) {
		struct metric metric;

		metric_read(spec->metrics.items[i], &metric);
		if (metric.name.len != 0 && metric.query.len != 0)
			queries = with_name(arena, queries, metric.name,
			    metric.query);
	}
	return queries;
}

struct value
scaling_spec_gauges(struct arena *arena, const struct row_target_spec *spec)
{
	struct value queries = scaling_spec_queries(arena, spec);
	struct value gauges = spec->gauges.tag == VALUE_OBJECT ? spec->gauges :
	    VALUE_UNDEF;

	for (uint32_t i = 0; i < metric_count(spec); i++) {
		struct metric metric;

		metric_read(spec->metrics.items[i], &metric);
		if (metric.name.len != 0 && !metric_name_is_builtin(metric.name) &&
		    !has_name(queries, metric.name) &&
		    !has_name(gauges, metric.name))
			gauges = with_name(arena, gauges, metric.name,
			    value_defined(metric.per_replica) ? STR("sum") :
			    STR("max"));
	}
	return gauges;
}

/* Validating `metrics` */

static bool
is_positive(struct value v)
{
	return value_is_number(v) && value_to_double(v) > 0 &&
	    isfinite(value_to_double(v));
}

static enum err
check_resource(const struct metric *metric, const char *at, struct diag *diag)
{
	if (!str_eq_c(metric->resource, "cpu") &&
	    !str_eq_c(metric->resource, "memory"))
		return err_set(diag, ERR_INVAL,
		    "%s: resource: expected \"cpu\" or \"memory\"", at);
	if (metric->query.p != NULL || value_defined(metric->per_replica) ||
	    value_defined(metric->value))
		return err_set(diag, ERR_INVAL, "%s: a resource takes only "
		    "utilization; query, per_replica and value need a name", at);
	if (!is_positive(metric->utilization) ||
	    value_to_double(metric->utilization) < 1 ||
	    value_to_double(metric->utilization) > UTILIZATION_MAX)
		return err_set(diag, ERR_INVAL, "%s: utilization: expected a "
		    "percentage from 1 to %d, such as 70", at, UTILIZATION_MAX);
	return OK;
}

static enum err
check_named(const struct metric *metric, const char *at, struct diag *diag)
{
	bool average = value_defined(metric->per_replica);
	struct diag cause = { 0 };

	if (name_check(NAME_ID, metric->name, "name", &cause) != OK)
		return err_set(diag, ERR_INVAL, "%s: %s", at, cause.text);
	if (value_defined(metric->utilization) ||
	    average == value_defined(metric->value))
		return err_set(diag, ERR_INVAL, "%s: a named metric takes either "
		    "per_replica or value", at);
	if (!is_positive(average ? metric->per_replica : metric->value))
		return err_set(diag, ERR_INVAL, "%s: %s: expected a number "
		    "above 0", at, average ? "per_replica" : "value");
	if (metric->query.p != NULL &&
	    (metric->query.len == 0 || metric->query.len > SPEC_QUERY_MAX))
		return err_set(diag, ERR_INVAL, "%s: a query has 1 to %d bytes",
		    at, SPEC_QUERY_MAX);
	return OK;
}

/* Returns the name of a valid entry's metric in input.metrics. */
static struct str
input_name(const struct metric *metric)
{
	return metric->name.p != NULL ? metric->name :
	    str_eq_c(metric->resource, "cpu") ? STR("cpu_avg") : STR("memory_avg");
}

/* Validates entry `i` of `metrics`, whose earlier entries are valid. */
static enum err
check_metric(const struct row_target_spec *spec, uint32_t i, struct diag *diag)
{
	static const struct wire_spec fields[] = { METRIC_FIELDS(WIRE_SPEC) };
	struct value entry = spec->metrics.items[i];
	struct metric metric, earlier;
	char at[32];
	enum err e;

	snprintf(at, sizeof(at), "metrics[%u]", (unsigned)i);
	e = wire_check(entry, fields, ARRAY_LEN(fields), at, diag);
	if (e != OK)
		return e;
	for (uint32_t k = 0; k < entry.len; k++)
		if (entry.pairs[k].val.tag == VALUE_NULL)
			return err_set(diag, ERR_INVAL, "%s: " STR_FMT " has no "
			    "value", at, STR_ARG(value_str(entry.pairs[k].key)));
	metric_read(entry, &metric);
	if ((metric.resource.p != NULL) == (metric.name.p != NULL))
		return err_set(diag, ERR_INVAL,
		    "%s: specify either resource or name", at);
	e = metric.name.p != NULL ? check_named(&metric, at, diag) :
	    check_resource(&metric, at, diag);
	for (uint32_t k = 0; e == OK && k < i; k++) {
		metric_read(spec->metrics.items[k], &earlier);
		if (str_eq(input_name(&metric), input_name(&earlier)))
			e = err_set(diag, ERR_INVAL, "%s: metrics[%u] has the "
			    "same metric", at, (unsigned)k);
	}
	if (e == OK && metric.query.p != NULL &&
	    has_name(spec->queries, metric.name))
		e = err_set(diag, ERR_INVAL, "%s: " STR_FMT " already has a "
		    "query under \"queries\"", at, STR_ARG(metric.name));
	return e;
}

static bool
exceeds_source_limit(struct value sources)
{
	return value_defined(sources) && sources.len > SPEC_SOURCES_MAX;
}

static enum err
check_metrics(const struct row_target_spec *spec, struct diag *diag)
{
	struct arena *arena;
	enum err e = OK;

	if (spec->metrics.tag != VALUE_ARRAY)
		return err_set(diag, ERR_INVAL, "metrics: expected a list, such "
		    "as [{resource: cpu, utilization: 70}]");
	if (spec->metrics.len > SPEC_METRICS_MAX)
		return err_set(diag, ERR_INVAL, "metrics: at most %d are allowed",
		    SPEC_METRICS_MAX);
	for (uint32_t i = 0; e == OK && i < spec->metrics.len; i++)
		e = check_metric(spec, i, diag);
	if (e != OK)
		return e;
	arena = arena_new();
	if (exceeds_source_limit(scaling_spec_queries(arena, spec)) ||
	    exceeds_source_limit(scaling_spec_gauges(arena, spec)))
		e = err_set(diag, ERR_INVAL, "metrics: a target has at most %d "
		    "queries and %d gauges in total", SPEC_SOURCES_MAX,
		    SPEC_SOURCES_MAX);
	arena_free(arena);
	return e;
}

/* Parsing `slo` */

/* Parses a fraction such as 0.01, or a percentage such as "0.5%". Returns 0 if
 * it is neither. The parser does not depend on the locale. */
static double
budget_parse(struct value v)
{
	double digits = 0, divisor = 100;
	bool fraction = false;

	if (value_is_number(v))
		return value_to_double(v);
	if (v.tag != VALUE_STRING || v.len < 2 || v.text[v.len - 1] != '%')
		return 0;
	for (uint32_t i = 0; i < v.len - 1; i++) {
		if (v.text[i] == '.' && !fraction) {
			fraction = true;
			continue;
		}
		if (v.text[i] < '0' || v.text[i] > '9')
			return 0;
		digits = digits * 10 + (v.text[i] - '0');
		divisor *= fraction ? 10 : 1;
	}
	return digits / divisor;
}

static enum err
slo_parse(struct value v, double *ret_latency_ms, double *ret_budget,
    struct diag *diag)
{
	static const struct wire_spec fields[] = { SLO_FIELDS(WIRE_SPEC) };
	enum err e = wire_check(v, fields, ARRAY_LEN(fields), "slo", diag);
	struct slo slo;
	int64_t us;
	double budget;

	if (e != OK)
		return e;
	slo_read(v, &slo);
	if (slo.p99_latency.tag != VALUE_STRING ||
	    !clock_parse_duration_in(value_str(slo.p99_latency), "us", &us) ||
	    us <= 0 || us > LATENCY_MAX_S * NS_PER_S / NS_PER_US)
		return err_set(diag, ERR_INVAL, "slo: p99_latency: expected a "
		    "duration of up to 1h with a unit, such as 500ms");
	budget = value_defined(slo.budget) ? budget_parse(slo.budget) :
	    SPEC_BUDGET_DEFAULT;
	if (!(budget >= SPEC_BUDGET_MIN && budget <= SPEC_BUDGET_MAX))
		return err_set(diag, ERR_INVAL, "slo: budget: expected a "
		    "percentage from %g%% to %g%%, such as 1%%",
		    SPEC_BUDGET_MIN * 100, SPEC_BUDGET_MAX * 100);
	*ret_latency_ms = (double)us / 1000;
	*ret_budget = budget;
	return OK;
}

bool
scaling_spec_slo(const struct row_target_spec *spec, double *ret_latency_ms,
    double *ret_budget)
{
	return value_defined(spec->slo) &&
	    slo_parse(spec->slo, ret_latency_ms, ret_budget, NULL) == OK;
}

/* Validating the spec */

/* The size is limited because every recorded input has a copy. */
static enum err
check_parameters(struct value parameters, struct diag *diag)
{
	struct buf json = { 0 };
	size_t len;

	if (parameters.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "parameters: expected a map, "
		    "got %s", value_type_name(parameters));
	value_to_json(parameters, JSON_COMPACT, &json);
	len = json.len;
	buf_fini(&json);
	return len <= SPEC_PARAMETERS_MAX ? OK : err_set(diag, ERR_INVAL,
	    "parameters: %zu bytes as JSON exceed the limit of %d; store larger "
	    "documents with `regent data put`", len, SPEC_PARAMETERS_MAX);
}

enum err
scaling_spec_check(struct value spec, struct diag *diag)
{
	struct row_target_spec parsed;
	double latency_ms, budget;
	enum err e = OK;

	row_target_spec_read(spec, &parsed);
	if (value_defined(parsed.metrics))
		e = check_metrics(&parsed, diag);
	if (e == OK && value_defined(parsed.slo))
		e = slo_parse(parsed.slo, &latency_ms, &budget, diag);
	if (e == OK && value_defined(parsed.parameters))
		e = check_parameters(parsed.parameters, diag);
	return e;
}
