/* The fields of a target spec that state how it should scale: `metrics`, `slo`,
 * `parameters` and `paused`. All functions are thread-safe. */
#pragma once

#include "api/row/metric_entry.h"
#include "api/row/row.h"

enum {
	SPEC_METRICS_MAX = 16, /* Entries of `metrics`. */
	SPEC_SOURCES_MAX = 16, /* Queries of one target. */
	SPEC_GAUGES_MAX = 8, /* Gauges of one target. */
	SPEC_PAUSED_REPLICAS_MAX = 100000, /* As for `max`. */
	SPEC_PARAMETERS_MAX = 2048, /* Bytes of `parameters` as JSON. */
};
/* The default and the range of `slo.budget`. */
#define SPEC_BUDGET_DEFAULT 0.01
#define SPEC_BUDGET_MIN 0.0001
#define SPEC_BUDGET_MAX 0.5

/* Validates `metrics`, `histogram`, `slo`, `parameters` and `paused` of a target spec. Returns
 * ERR_INVAL with the offending field. */
MUST_CHECK enum err scaling_spec_check(struct value spec, struct diag *diag);

/* Returns true if the spec is paused, with or without a size. */
static inline bool
scaling_spec_is_paused(const struct row_target_spec *spec)
{
	return spec->paused.tag == VALUE_TRUE || spec->paused.tag == VALUE_OBJECT;
}

/* Returns true if the spec is paused without a size, so that others may set one. */
static inline bool
scaling_spec_is_suspended(const struct row_target_spec *spec)
{
	return spec->paused.tag == VALUE_TRUE;
}

/* Returns the size at which `paused` holds the target, or UINT64_MAX if it names none. */
uint64_t scaling_spec_paused_replicas(const struct row_target_spec *spec);

/* Returns true if versions without Kubernetes support understand the spec. */
bool scaling_spec_is_legacy(struct value spec);

/* Parses the spec's `slo` into a latency in milliseconds and a budget as a
 * fraction. Returns false if it is absent or invalid. */
bool scaling_spec_slo(const struct row_target_spec *spec, double *ret_latency_ms,
    double *ret_budget);

/* Returns true if Regent computes the metric `name` itself. */
bool metric_name_is_builtin(struct str name);

/* Returns {name: PromQL} from `queries`, `metrics` and `histogram`, or undefined without
 * queries. The result is allocated in `arena` and borrows from the spec. */
struct value scaling_spec_queries(struct arena *arena,
    const struct row_target_spec *spec);

/* Returns the entry of `metrics` with this name. Without one, all fields are absent. */
struct metric_entry scaling_spec_entry(const struct row_target_spec *spec, struct str name);

/* Returns true if an entry of `metrics` has a source with this reader. */
bool scaling_spec_has_reader(const struct row_target_spec *spec, enum metric_reader reader);

/* Returns true if the target's calls and latencies come from scraping its pods. */
bool scaling_spec_scrapes_calls(const struct row_target_spec *spec);

/* Returns {name: aggregation} for the gauges that agents report, like
 * scaling_spec_queries(). Besides `gauges`, it has the `metrics` entries without
 * another source: their sum with `per_replica`, and otherwise their maximum. */
struct value scaling_spec_gauges(struct arena *arena,
    const struct row_target_spec *spec);
