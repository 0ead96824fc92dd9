/* The `histogram` of a target spec: a selector such as
 * http_request_duration_seconds{job="checkout"}[1m], from which the request rate, the error rate
 * and the latency follow. All functions are thread-safe. */
#pragma once

#include "api/row/dialect.h"

enum { REQUEST_HISTOGRAM_MAX = 400 }; /* Bytes of a selector. */

/* Among the results of "target check", an object that describes the histogram: `boundaries_ms`,
 * `lacks_buckets`, `lacks_status`, `long_route`, `long_time_share` and `busy_health_check`, as in
 * metrics/promql/call_rates.h. */
#define HISTOGRAM_DETAILS "details of the histogram"

/* The strings borrow from the selector. */
struct request_histogram {
	struct str name; /* Without _bucket or _count. */
	struct str whole_name; /* As it is written. */
	struct str matchers; /* Without the braces and the name; may be empty. */
	struct str range; /* Such as "1m". */
	int64_t range_s;
};

/* Parses NAME{MATCHERS}[RANGE], whose last two parts are optional, or {"NAME",MATCHERS}[RANGE],
 * which is how Prometheus 3 writes a name with dots. Returns ERR_INVAL. The matchers are left for
 * Prometheus to check. */
[[nodiscard]] enum err request_histogram_parse(struct str selector, struct request_histogram *ret,
    struct diag *diag);

/* Returns the PromQL for the series NAME + `suffix`, without the range, in `arena`. `more` has
 * further matchers, each with a trailing comma. */
const char *request_histogram_series(struct arena *arena, const struct request_histogram *h,
    const char *suffix, const char *more);

/* Returns the selector as a spec would state it, in `arena`, with `more` matchers as above. */
const char *request_histogram_format(struct arena *arena, const struct request_histogram *h,
    const char *more);

/* Returns the matchers that also apply to the histogram's counter of statuses, in `arena`. */
struct str request_histogram_counter_matchers(struct arena *arena,
    const struct request_histogram *h);

/* Returns true if the name has dots, so that the names of its labels may have them too. */
bool request_histogram_is_dotted(const struct request_histogram *h);

/* Returns the dialect of the selected series, in `arena`. `stated` is as for dialect_get(). */
struct dialect request_histogram_dialect(struct arena *arena, const struct request_histogram *h,
    struct value stated);
