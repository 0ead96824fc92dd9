/* The `histogram` of a target spec: a selector such as
 * http_request_duration_seconds{job="checkout"}[1m], from which the queries for the
 * request rate, the error rate and the latency follow. All functions are thread-safe. */
#pragma once

#include "value/value.h"

enum { REQUEST_HISTOGRAM_MAX = 400 }; /* Bytes of a selector. */

/* The strings borrow from the selector. */
struct request_histogram {
	struct str name; /* Without _bucket or _count. */
	struct str matchers; /* Without the braces; may be empty. */
	struct str range; /* Such as "1m". */
	int64_t range_s;
};

/* The labels in which instrumentation libraries put a response's status, and the
 * regular expressions for failed calls. The list ends with a NULL name. */
extern const struct status_label {
	const char *name, *errors;
} request_status_labels[];

/* Parses NAME, followed by optional {MATCHERS} and [RANGE]. Returns ERR_INVAL. The
 * matchers are left for Prometheus to check. */
MUST_CHECK enum err request_histogram_parse(struct str selector, struct request_histogram *ret,
    struct diag *diag);

/* Returns PromQL for the requests per second in the counter NAME + `suffix`, in `arena`. */
const char *request_histogram_rate(struct arena *arena, const struct request_histogram *h,
    const char *suffix);
/* Returns PromQL for the fraction of server errors in the counter NAME + `suffix`. It
 * reads the status from `only`, or from all known labels if that is NULL. */
const char *request_histogram_errors(struct arena *arena, const struct request_histogram *h,
    const char *suffix, const struct status_label *only);
/* Returns PromQL for the 99th percentile, in milliseconds. */
const char *request_histogram_p99(struct arena *arena, const struct request_histogram *h);

/* Returns the query for the mean latency of the successful calls, in milliseconds. */
const char *request_histogram_mean(struct arena *arena, const struct request_histogram *h);

/* Returns the query for the share of the calls that were certainly slower than `limit_ms`: those
 * above the lowest bucket boundary that is not below it. */
const char *request_histogram_slow(struct arena *arena, const struct request_histogram *h,
    double limit_ms);

/* Returns a query with one series for each finite bucket boundary. The values are rounded down to
 * milliseconds, so each is an SLO that is checked at its boundary. */
const char *request_histogram_bounds(struct arena *arena, const struct request_histogram *h);

/* Returns the query for the number of instances whose last scrape gave the histogram. */
const char *request_histogram_answered(struct arena *arena, const struct request_histogram *h);

/* Returns the query for the number of instances whose calls the rate includes in full. */
const char *request_histogram_covered(struct arena *arena, const struct request_histogram *h);

/* Returns the query for the number of the histogram's instances whose last scrape timed out. */
const char *request_histogram_timed_out(struct arena *arena, const struct request_histogram *h);

/* Returns true if a histogram's name or selector belongs to a proxy. Its latency then includes
 * the time in the service's socket backlog. */
bool request_histogram_is_proxy(struct str name);
