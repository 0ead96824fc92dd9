/* Reads the fields of a target spec that state how it should scale: `metrics`, `histogram`,
 * `slo` and `paused`. All functions are thread-safe. */
#pragma once

#include "api/row/metric_entry.h"
#include "api/row/spec.h"

enum {
	SPEC_METRICS_MAX = 16, /* Entries of `metrics` with a goal, or that an agent polls. */
	SPEC_SOURCES_MAX = 16, /* Queries of one target. */
	SPEC_GAUGES_MAX = 8, /* Gauges of one target. */
	SPEC_ENTRIES_MAX = SPEC_METRICS_MAX + SPEC_SOURCES_MAX + SPEC_GAUGES_MAX,
	SPEC_REPLICAS_MAX = 100000,
	SPEC_CONCURRENCY_MAX = 1000000, /* Calls that one replica serves at once. */
};
/* The default and the range of `slo.budget`. */
#define SPEC_BUDGET_DEFAULT 0.01
#define SPEC_BUDGET_MIN 0.0001
#define SPEC_BUDGET_MAX 0.5

/* The only fields that the spec of an unscaled dependency may have. */
#define SPEC_UNSCALED_FIELDS \
	"agents", "caller_namespaces", "depends_on", "dialect", "histogram", "labels", "service", \
	    "settings"

/* Returns true if the spec is paused, with or without a size. */
static inline bool
scaling_spec_is_paused(const struct row_target_spec *spec)
{
	return spec->paused.tag == VALUE_TRUE || spec->paused.tag == VALUE_OBJECT;
}

/* Returns true for a dependency that Regent only measures, such as a database. Its spec has a
 * source of calls, and neither `min` nor `max`. */
bool scaling_spec_is_unscaled(const struct row_target_spec *spec);

/* Returns true if Regent sets the size: the spec has bounds, and neither observes nor has
 * `paused: true`. */
bool scaling_spec_is_enforced(const struct row_target_spec *spec);

/* Returns true if the spec is paused without a size, so that others may set one. */
static inline bool
scaling_spec_is_suspended(const struct row_target_spec *spec)
{
	return spec->paused.tag == VALUE_TRUE;
}

/* Returns the size at which `paused` holds the target, or UINT64_MAX if it names none. */
uint64_t scaling_spec_paused_replicas(const struct row_target_spec *spec);

/* Parses the spec's `slo` into a latency in milliseconds and a budget as a
 * fraction. Returns false if it is absent or invalid. */
bool scaling_spec_slo(const struct row_target_spec *spec, double *ret_latency_ms,
    double *ret_budget);

/* Returns true if the spec states what a replica can serve, with `concurrency` or a goal. */
bool scaling_spec_states_capacity(const struct row_target_spec *spec);

/* Returns the goal to which a surge of CPU applies: one for whole replicas, or else the first one
 * for a container. Without any, the result is no metric_entry_is_cpu_goal(). */
struct metric_entry scaling_spec_surge_goal(const struct row_target_spec *spec);

/* Returns true if Regent computes the metric `name` itself. */
bool metric_name_is_builtin(struct str name);

/* Returns true if a metric of calls comes from `histogram`, and not from a source of its own. */
bool scaling_spec_is_derived(const struct row_target_spec *spec, struct str name);

/* Returns {name: PromQL} from `metrics` and `histogram`, or undefined without queries. The metrics
 * of the histogram share one query (metrics/promql/call_query.h), so their text only names its
 * series and its range. The result is allocated in `arena` and borrows from the spec. */
struct value scaling_spec_queries(struct arena *arena, const struct row_target_spec *spec);

/* Returns the entry of `metrics` with this name. Without one, all fields are absent. */
struct metric_entry scaling_spec_entry(const struct row_target_spec *spec, struct str name);

/* Returns true if an entry of `metrics` has a source with this reader. */
bool scaling_spec_has_reader(const struct row_target_spec *spec, enum metric_reader reader);

/* Returns true if the target's calls and latencies come from scraping its pods. */
bool scaling_spec_scrapes_calls(const struct row_target_spec *spec);

/* Returns true if the target's actuator counts its calls at the cluster's ingress proxies. */
bool scaling_spec_has_ingress(const struct row_target_spec *spec);

/* Returns the exporter's metric from which the spec takes the calls, or "" if it names none. */
struct str scaling_spec_call_metric(const struct row_target_spec *spec);

/* Returns true if the running jobs of each pod are scraped, so that idle pods can go first. */
bool scaling_spec_scrapes_jobs(const struct row_target_spec *spec);

/* Returns {name: aggregation} for the gauges that agents report, like scaling_spec_queries(). */
struct value scaling_spec_gauges(struct arena *arena, const struct row_target_spec *spec);

/* Returns the entries of `metrics` that are not only input, or undefined if all of them are. Only
 * these affect how the target is scaled. The result is allocated like scaling_spec_queries(). */
struct value scaling_spec_tracked(struct arena *arena, const struct row_target_spec *spec);

/* Returns the names of the metrics that are inverse to the size, as an array in `arena`. */
struct value scaling_spec_inverse(struct arena *arena, const struct row_target_spec *spec);
