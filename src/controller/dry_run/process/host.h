/* What the code in the dry-run process gets from its controller. The process exits if the
 * controller is gone. */
#pragma once

#include "controller/dry_run/process/job.h"

typedef void dry_run_job_fn(struct dry_run_job *job, struct tick *tick, struct arena *arena);

/* Calls `run` for each job, until the controller has no more. */
void host_serve(dry_run_job_fn *run);

/* Returns the controller's time, which stands still for some seconds. */
int64_t host_now_ns(void);

/* Works like latest_tick_ns(). Call it only between evaluations, because it may drop the cached
 * metrics. */
int64_t host_tick_ns(int64_t decided_ns);

/* Works like windows_get_observed(). The forecaster is valid until a call for another key. */
struct pipeline_observed host_observed(struct str key);

/* Compiles the layers of `scope` and of the scopes outer to it. `rollout` is one of the job's, or
 * NULL. The policies are never freed. */
void host_policies(const struct dry_run_job *job, struct scope scope,
    const struct catalog_bundle *rollout, struct policy_active ret[SIDES]);

/* Sends the job's output, which replaces any earlier one, and survives a crash. */
void host_write_output(struct value output);
