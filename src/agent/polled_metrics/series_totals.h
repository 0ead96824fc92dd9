/* Sums the series of one metric in a pod's Prometheus text. Only the sums are kept
 * between scrapes, so memory does not grow with a pod's cardinality. */
#pragma once

#include "kubernetes/resources/selector.h"
#include "metrics/collect/mapping_match.h"

enum { TOTALS_BUCKETS_MAX = 128 };

struct series_totals { /* Zero-initialize it. */
	bool cumulative; /* It is a counter, or the count of a histogram or summary. */
	double value;
	size_t n_series; /* The terms of `value`. */
	double errors; /* The part of `value` whose labels show a failure. */
	bool has_unlabeled_streams; /* Only the counter of statuses shows them. */
	double sum, unit_factor; /* A histogram's sum, and its unit in seconds. */
	VEC(struct bucket) buckets; /* By ascending bound. */
};

struct series_query {
	struct str metric;
	struct kube_selector selector;
	/* The rest is zero unless the metric counts calls. */
	struct dialect dialect;
	bool has_stated_unit;
	struct str counter; /* If the pod has it, it gives the calls and their statuses. */
	struct kube_selector counter_selector;
};

/* Makes a query classify its series as calls. `stated` is the target's `dialect`, or undefined.
 * What the query needs of it is copied to `arena`. */
void series_query_set_dialect(struct series_query *query, struct arena *arena, struct value stated);

/* Sums the series that match the query. Returns ERR_NOTFOUND if there is
 * none, and ERR_LIMIT beyond TOTALS_BUCKETS_MAX. No error quotes `text`. */
[[nodiscard]] enum err series_totals_parse(struct str text, const struct series_query *query,
    struct series_totals *ret, struct diag *diag);

/* Adds `count` to the bucket that the label `le` names. Returns false beyond TOTALS_BUCKETS_MAX. */
bool series_totals_add_bucket(struct series_totals *totals, struct value labels, double count);

/* Frees the buckets. */
void series_totals_fini(struct series_totals *totals);

/* Builds the latencies of the calls between two scrapes. Returns false unless both
 * have consistent buckets with the same bounds. `slo_ms` is the target's SLO, or 0. */
bool series_totals_latency(const struct series_totals *before, struct series_totals *now,
    double slo_ms, struct update_builder *ret);
