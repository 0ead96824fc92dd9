/* What the evaluator keeps about each region between jobs: its compiled policy, its rollout, and
 * the CPU budgets of the region and its namespaces. */
#pragma once

#include "controller/evaluator/cpu_budget.h"
#include "controller/evaluator/internal.h"
#include "controller/replica/history_writer.h"
#include "controller/rollout/driver.h"

struct namespace_budgets {
	uint64_t job; /* number of the last job that found an object of the namespace */
	struct cpu_budget budgets[TICK_KINDS];
	char scope[]; /* REGION/NAMESPACE */
};

/* The cached policy of a region. Only the tick's worker uses it. */
struct region {
	char *name;
	struct policy_active active; /* has no policy if the bundle does not compile */
	struct policy *policy; /* owns active.policy */
	char external[SHA256_HEX_SIZE]; /* digest of the documents */
	struct rollout rollout;
	struct history_writer *history; /* NULL if history is disabled */
	uint64_t job; /* number of the last job that used the region */
	uint64_t tick[TICK_KINDS]; /* number of the last tick that found an object in it */
	uint64_t policy_loads; /* counts the changes of the bundle and the documents */
	int64_t spent_ns[TICK_KINDS]; /* CPU time in the current tick */
	bool quiet; /* for an explanation: do not log activations */
	struct cpu_budget budgets[TICK_KINDS];
	int64_t costliest_ns[TICK_KINDS]; /* CPU time of the tick's costliest namespace */
	struct map namespaces; /* REGION/NAMESPACE -> struct namespace_budgets */
	bool slow_logged;
	bool recorded; /* the current job recorded the inputs of a decision */
};

/* Recompiles the region's policy if its bundle or documents have changed. */
void region_refresh(struct region *region, struct state_view *view);

/* Returns the region, refreshed once per job. */
struct region *region_cache_get(const struct tick_job *job, struct state_view *view,
    struct str name);

/* Returns the budgets of an object's namespace. However many objects it has, it leaves the other
 * namespaces their share of each interval. */
struct namespace_budgets *region_namespace_budgets(const struct tick_job *job,
    struct region *region, struct str key);

/* Evicts the regions and namespaces in which the job found no object. */
void region_cache_sweep(const struct tick_job *job);
