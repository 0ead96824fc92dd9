/* The texts about counters that come from several processes (metrics/collect/counter_trend.h).
 * Every source reports them with the same error, by which its readers choose the remedy. */
#pragma once

#include "base/str.h"

#define MIXED_COUNTERS_ERROR \
	"the counters fall without a restart, so they probably come from several worker " \
	"processes or replicas"
#define MIXED_COUNTERS_REMEDY \
	"Let the worker processes of a replica share their counters, as in the multiprocess mode " \
	"of Python's prometheus_client. Scrape each replica at its own address, not through a " \
	"load balancer."
#define MIXED_COUNTERS_HELP "regent help metric-sources"

/* Returns true if `text` contains MIXED_COUNTERS_ERROR. */
static inline bool
mentions_mixed_counters(struct str text)
{
	return str_find(text, STR(MIXED_COUNTERS_ERROR), 0) >= 0;
}
