/* The interface between a health scan and its checks. */
#pragma once

#include "controller/health/health.h"

enum { HEALTH_AGENT_TIMEOUT_MS = 10000 }; /* silence until an agent counts as down */

struct health_scan {
	const struct health_sources *sources;
	struct state_view *view; /* not restricted */
	struct arena *arena; /* for the texts of problems */
	struct cluster_status cluster;
	bool is_leader;
	int64_t now_s; /* Unix time */
	size_t n_objects; /* checked so far, as a measure of the cost */
	VEC(struct problem) found;
};

/* Reports a problem. Its strings must live until the scan ends. The scan fills in
 * `id`, and `region` if there is a key. Of two with one ID, the first counts. */
static inline void
problem_add(struct health_scan *scan, const struct problem *problem)
{
	avec_push(scan->arena, &scan->found, *problem);
}

/* Calls `check` for every row of a table. The rows live until the scan ends. */
void health_check_table(struct health_scan *scan, enum state_table table,
    void (*check)(struct health_scan *, struct value));

/* Adds the problems of controllers. */
void health_check_members(struct health_scan *scan);

/* Adds the problems of agents. */
void health_check_agents(struct health_scan *scan);

/* Adds the problem of a history that this member cannot keep in full. */
void health_check_history(struct health_scan *scan);

/* Adds the problems of regions: quotas, held changes, sources and rollouts. */
void health_check_regions(struct health_scan *scan);

/* Adds the problems of targets and circuits, and their overrides. */
void health_check_objects(struct health_scan *scan);

/* Adds the problems of notification receivers. */
void health_check_receivers(struct health_scan *scan);

/* Returns the number of other members that are unreachable now. */
size_t count_unreachable_members(const struct cluster_status *status);
