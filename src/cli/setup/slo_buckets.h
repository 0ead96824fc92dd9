/* Relates an SLO to a histogram's bucket boundaries, the only latencies that it can check. */
#pragma once

#include "api/row/request_histogram.h"

/* Returns PromQL with one series for each finite boundary, in `arena`. The values are rounded
 * down to milliseconds, so each is an SLO that is checked at its boundary. */
const char *slo_buckets_query(struct arena *arena, const struct request_histogram *h);
