/* The evaluator: the leader's periodic control loop over all circuits and
 * targets.
 *
 * Each tick reads one snapshot of the state and the current metric windows on a
 * worker, and proposes what changed. Only compiled policies survive between
 * ticks. All decision state is in the rows, so a new leader continues
 * seamlessly. A failed proposal is not retried; the next tick decides again. */
#pragma once

#include "controller/evaluator/status_cache.h"
#include "controller/windows/promql_queries.h"
#include "controller/windows/windows.h"

struct evaluator;
struct opa_decision;

/* The destination for the decision log entries of ticks. */
struct tick_logger {
	/* The decision log, for reporting dropped entries. NULL disables
	 * logging. */
	struct decision_logger *log;

	/* Returns the thread pool on which `write` must run, or NULL at
	 * shutdown. */
	struct net_pool *(*get_pool)(void *data);

	/* Logs one decision of `region`. */
	void (*write)(void *data, struct str region, const struct opa_decision *decision);
	void *data;
};

/* Starts the loop on the event loop thread. Copies `logger`. The evaluator
 * lives until the process exits. */
struct evaluator *evaluator_start(const struct runtime *rt, struct replica *replica,
    struct windows *windows, struct prometheus *prometheus, const struct tick_logger *logger);

/* Stops starting new ticks. */
void evaluator_stop(struct evaluator *evaluator);

/* Returns the cache of tick results, for use on the event loop thread. */
struct status_cache *evaluator_status_cache(const struct evaluator *evaluator);
