/* What the evaluator keeps about each region and its namespaces between jobs: their policies and
 * their CPU budgets. Only the tick's worker uses them. */
#pragma once

#include "controller/evaluator/cpu_budget.h"
#include "controller/evaluator/internal.h"
#include "controller/replica/history_writer.h"
#include "decision/policy/policy_cache.h"

struct scope_policy { /* The policy of a region or a namespace. */
	struct policy *policy; /* NULL without a bundle. A namespace has one only with its own. */
	uint64_t n_catalogs; /* of the region, when the policy was last checked */
	/* Identifies this policy among all that the objects of a namespace have had. */
	uint64_t serial;
};

struct namespace
{
	uint64_t job; /* number of the last job that found an object of the namespace */
	struct scope_policy own;
	struct cpu_budget budgets[TICK_KINDS];
	char scope[]; /* REGION/NAMESPACE */
};

struct region {
	char *name;
	struct policy_cache *cache; /* borrowed */
	struct arena *arena; /* owns `catalog` */
	struct catalog catalog; /* of the region, its namespaces and "*" */
	char catalog_digest[SHA256_HEX_SIZE];
	uint64_t n_catalogs; /* counts the changes of the catalog */
	uint64_t n_policies; /* counts the changes of all its policies */
	uint64_t snapshot; /* number of the snapshot that the catalog was read from */
	struct scope_policy own;
	struct policy_active active; /* for `own` */
	struct history_writer *history; /* NULL if history is disabled */
	uint64_t job; /* number of the last job that used the region */
	uint64_t tick[TICK_KINDS]; /* number of the last tick that found an object in it */
	int64_t spent_ns[TICK_KINDS]; /* CPU time in the current tick */
	struct cpu_budget budgets[TICK_KINDS];
	int64_t costliest_ns[TICK_KINDS]; /* CPU time of the tick's costliest namespace */
	struct map namespaces; /* REGION/NAMESPACE -> struct namespace */
	bool slow_logged;
};

/* Reads the region's catalog, and updates its own policy. */
void region_refresh(struct region *region, struct state_view *view);

/* Frees the contents of a region. */
void region_fini(struct region *region);

/* Returns the region, refreshed once per snapshot. */
struct region *region_cache_get(const struct tick_job *job, struct state_view *view,
    struct str name);

/* Returns the namespace of the object `key`. However many objects it has, its budgets leave the
 * other namespaces their share of each interval. */
struct namespace *region_namespace(const struct tick_job *job, struct region *region,
    struct str key);

/* Returns the policy of the object `key`. It is valid until the region is refreshed again. */
const struct scope_policy *region_object_policy(const struct tick_job *job, struct state_view *view,
    struct region *region, struct str key);

/* Evicts the regions and namespaces in which the job found no object. */
void region_cache_sweep(const struct tick_job *job);
