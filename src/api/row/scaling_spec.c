/* Validates and parses `metrics`, `slo` and `parameters` of a target spec. */
#include "api/row/scaling_spec.h"

#include <stdio.h>

#include "api/row/request_histogram.h"
#include "api/wire/wire.h"
#include "base/clock.h"

enum {
	LATENCY_MAX_S = 3600,
	/* The limits of versions without Kubernetes support. */
	LEGACY_ENTRIES_MAX = 8,
	LEGACY_QUERY_MAX = 1024,
	LEGACY_UTILIZATION_MAX = 1000,
};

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

struct metric_entry
scaling_spec_entry(const struct row_target_spec *spec, struct str name)
{
	struct metric_entry metric;

	for (uint32_t i = 0; i < metric_count(spec); i++) {
		metric_entry_read(spec->metrics.items[i], &metric);
		if (str_eq(metric.name, name))
			return metric;
	}
	return (struct metric_entry){ .from = METRIC_FROM_AGENTS };
}

bool
scaling_spec_has_reader(const struct row_target_spec *spec, enum metric_reader reader)
{
	struct metric_entry metric;

	for (uint32_t i = 0; i < metric_count(spec); i++) {
		metric_entry_read(spec->metrics.items[i], &metric);
		if (metric_traits[metric.from].reader == reader)
			return true;
	}
	return false;
}

bool
scaling_spec_scrapes_calls(const struct row_target_spec *spec)
{
	return scaling_spec_entry(spec, STR("request_rate")).from == METRIC_FROM_SCRAPE;
}

/* Adds a query of the histogram, unless the metric has a source of its own. */
static struct value
with_derived(struct arena *arena, const struct row_target_spec *spec, struct value queries,
    struct str name, const char *query)
{
	if (has_name(queries, name) || scaling_spec_entry(spec, name).from != METRIC_FROM_AGENTS)
		return queries;
	return with_name(arena, queries, name, str_from_c(query));
}

static struct value
with_histogram(struct arena *arena, const struct row_target_spec *spec, struct value queries)
{
	struct request_histogram h;

	if (spec->histogram.len == 0 || request_histogram_parse(spec->histogram, &h, NULL) != OK)
		return queries;
	queries = with_derived(arena, spec, queries, STR("request_rate"),
	    request_histogram_rate(arena, &h, "_count"));
	queries = with_derived(arena, spec, queries, STR("error_rate"),
	    request_histogram_errors(arena, &h, "_count", NULL));
	queries = with_derived(arena, spec, queries, STR("mean_latency_ms"),
	    request_histogram_mean(arena, &h));
	queries = with_derived(arena, spec, queries, STR("scrape_duration_ms"),
	    request_histogram_scrape_duration(arena, &h));
	return with_derived(arena, spec, queries, STR("p99_latency_ms"),
	    request_histogram_p99(arena, &h));
}

struct value
scaling_spec_queries(struct arena *arena, const struct row_target_spec *spec)
{
	struct value queries = spec->queries.tag == VALUE_OBJECT ? spec->queries :
	    VALUE_UNDEF;

	for (uint32_t i = 0; i < metric_count(spec); i++) {
		struct metric_entry metric;

		metric_entry_read(spec->metrics.items[i], &metric);
		if (metric.name.len != 0 && metric.query.len != 0)
			queries = with_name(arena, queries, metric.name,
			    metric.query);
	}
	return with_histogram(arena, spec, queries);
}

struct value
scaling_spec_gauges(struct arena *arena, const struct row_target_spec *spec)
{
	struct value queries = scaling_spec_queries(arena, spec);
	struct value gauges = spec->gauges.tag == VALUE_OBJECT ? spec->gauges :
	    VALUE_UNDEF;

	for (uint32_t i = 0; i < metric_count(spec); i++) {
		struct metric_entry metric;

		metric_entry_read(spec->metrics.items[i], &metric);
		if (metric.from == METRIC_FROM_AGENTS && metric.name.len != 0 &&
		    !metric_name_is_builtin(metric.name) &&
		    !has_name(queries, metric.name) &&
		    !has_name(gauges, metric.name))
			gauges = with_name(arena, gauges, metric.name,
			    value_defined(metric.per_replica) || metric.drain_s != 0 ?
			    STR("sum") : STR("max"));
	}
	return gauges;
}

/* Validating `metrics` */

/* Validates entry `i` of `metrics`, whose earlier entries are valid. */
static enum err
check_metric(struct arena *arena, const struct row_target_spec *spec, uint32_t i,
    struct diag *diag)
{
	struct metric_entry metric, earlier;
	char at[32];
	enum err e;

	snprintf(at, sizeof(at), "metrics[%u]", (unsigned)i);
	e = metric_entry_check(spec->metrics.items[i], at, diag);
	if (e != OK)
		return e;
	metric_entry_read(spec->metrics.items[i], &metric);
	for (uint32_t k = 0; k < i; k++) {
		metric_entry_read(spec->metrics.items[k], &earlier);
		if (str_eq(metric_entry_name(arena, &metric), metric_entry_name(arena, &earlier)))
			return err_set(diag, ERR_INVAL, "%s: metrics[%u] has the "
			    "same metric", at, (unsigned)k);
		if ((metric.forecast && earlier.forecast) ||
		    (metric.drain_s != 0 && earlier.drain_s != 0))
			return err_set(diag, ERR_INVAL, "%s: only one entry may have %s, and "
			    "metrics[%u] has it", at, metric.forecast ? "forecast" : "drain",
			    (unsigned)k);
	}
	if (metric.forecast && !value_defined(metric.per_replica) &&
	    !value_defined(metric.utilization))
		return err_set(diag, ERR_INVAL,
		    "%s: forecast needs per_replica or utilization", at);
	if (metric.running && (!value_defined(metric.per_replica) || metric.forecast ||
	    value_defined(metric.activation)))
		return err_set(diag, ERR_INVAL, "%s: running needs per_replica, and cannot be "
		    "used with forecast or activation", at);
	if (metric.name.p != NULL && metric.from != METRIC_FROM_AGENTS &&
	    has_name(spec->queries, metric.name))
		return err_set(diag, ERR_INVAL, "%s: " STR_FMT " already has a "
		    "query under \"queries\"", at, STR_ARG(metric.name));
	return OK;
}

static uint32_t
source_count(struct value sources)
{
	return value_defined(sources) ? sources.len : 0;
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
	arena = arena_new();
	for (uint32_t i = 0; e == OK && i < spec->metrics.len; i++)
		e = check_metric(arena, spec, i, diag);
	arena_free(arena);
	if (e == OK && spec->service.len != 0 && scaling_spec_scrapes_calls(spec))
		e = err_set(diag, ERR_INVAL, "metrics: request_rate is scraped, but service takes "
		    "it from the callers' reports: remove one of them");
	return e;
}

static enum err
check_source_count(const struct row_target_spec *spec, struct diag *diag)
{
	struct arena *arena = arena_new();
	enum err e = OK;

	if (source_count(scaling_spec_queries(arena, spec)) > SPEC_SOURCES_MAX ||
	    source_count(scaling_spec_gauges(arena, spec)) > SPEC_GAUGES_MAX)
		e = err_set(diag, ERR_INVAL, "metrics: a target has at most %d "
		    "queries and %d gauges in total", SPEC_SOURCES_MAX, SPEC_GAUGES_MAX);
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

#define PAUSED(FIELD) FIELD(replicas, U64, REQUIRED, "size to hold")

static enum err
check_paused(const struct row_target_spec *spec, struct diag *diag)
{
	static const struct wire_spec fields[] = { PAUSED(WIRE_SPEC) };
	enum err e;

	if (spec->paused.tag != VALUE_OBJECT)
		return value_is_bool(spec->paused) ? OK : err_set(diag, ERR_INVAL, "paused: "
		    "expected true, false or {replicas: N}, got %s", value_type_name(spec->paused));
	e = wire_check(spec->paused, fields, ARRAY_LEN(fields), "paused", diag);
	if (e == OK && scaling_spec_paused_replicas(spec) > SPEC_PAUSED_REPLICAS_MAX)
		e = err_set(diag, ERR_INVAL, "paused: replicas is not between 0 and %d",
		    SPEC_PAUSED_REPLICAS_MAX);
	return e;
}

uint64_t
scaling_spec_paused_replicas(const struct row_target_spec *spec)
{
	return wire_u64_or(spec->paused, "replicas", UINT64_MAX);
}

enum err
scaling_spec_check(struct value spec, struct diag *diag)
{
	struct request_histogram histogram;
	struct row_target_spec parsed;
	double latency_ms, budget;
	enum err e = OK;

	row_target_spec_read(spec, &parsed);
	if (value_defined(parsed.metrics))
		e = check_metrics(&parsed, diag);
	if (e == OK && has_name(spec, STR("histogram")))
		e = request_histogram_parse(parsed.histogram, &histogram, diag);
	if (e == OK && (value_defined(parsed.metrics) || parsed.histogram.len != 0))
		e = check_source_count(&parsed, diag);
	if (e == OK && value_defined(parsed.slo))
		e = slo_parse(parsed.slo, &latency_ms, &budget, diag);
	if (e == OK && value_defined(parsed.parameters))
		e = check_parameters(parsed.parameters, diag);
	if (e == OK && value_defined(parsed.paused))
		e = check_paused(&parsed, diag);
	return e;
}

/* Compatibility */

static bool
is_legacy_entry(struct value entry)
{
	struct metric_entry metric;

	metric_entry_read(entry, &metric);
	/* It had a name or a resource, a target value and an optional query. */
	return entry.len == (metric.from == METRIC_FROM_QUERY ? 3 : 2) &&
	    !value_defined(metric.average) && (!value_is_number(metric.utilization) ||
	    value_to_double(metric.utilization) <= LEGACY_UTILIZATION_MAX);
}

bool
scaling_spec_is_legacy(struct value raw)
{
	struct arena *arena = arena_new();
	struct row_target_spec spec;
	struct value queries;
	bool legacy;

	row_target_spec_read(raw, &spec);
	queries = scaling_spec_queries(arena, &spec);
	legacy = !scaling_spec_is_paused(&spec) &&
	    !has_name(spec.settings, STR("zero_cooldown_s")) &&
	    MAX(metric_count(&spec), source_count(queries)) <= LEGACY_ENTRIES_MAX;
	for (uint32_t i = 0; legacy && i < metric_count(&spec); i++)
		legacy = is_legacy_entry(spec.metrics.items[i]);
	for (uint32_t i = 0; legacy && i < source_count(queries); i++)
		legacy = queries.pairs[i].val.len <= LEGACY_QUERY_MAX;
	arena_free(arena);
	return legacy;
}
