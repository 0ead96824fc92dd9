/* Finds the series selectors of a PromQL query, and builds the query for the time of their
 * samples. The functions do no I/O and are thread-safe. */
#pragma once

#include "base/base.h"

enum { PROMQL_SELECTORS_MAX = 8 }; /* Further selectors of a query are not examined. */

/* For `calls{job="web"}[1m] offset 30s`, `name` is `calls` and `text` is `calls{job="web"}`. */
struct promql_selector {
	struct str name, text;
	int64_t range_s, offset_s; /* 0 = none */
};

struct promql_selectors {
	struct promql_selector items[PROMQL_SELECTORS_MAX];
	size_t n;
	bool per_metric;
	bool has_range; /* The query has a range or a subquery. */
};

/* Fills `ret`, which borrows from `query`. The query need not be valid. With `per_metric`, only the
 * shortest selector of each metric is kept. */
void promql_selectors_find(struct arena *arena, struct str query, bool per_metric,
    struct promql_selectors *ret);

/* Returns a query in `arena` whose response promql_read_times() parses, or NULL without selectors.
 * Its result is empty once all series have ended, or with `includes_ended` once they have also
 * left their range. */
const char *promql_sample_time_query(struct arena *arena, const struct promql_selectors *selectors,
    bool includes_ended);
