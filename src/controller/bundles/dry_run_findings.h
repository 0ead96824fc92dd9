/* The part of a dry run that evaluates objects and collects findings. It runs in the
 * sandbox, which exits without freeing anything. */
#pragma once

#include "controller/bundles/dry_run.h"
#include "decision/pipeline/pipeline.h"

enum { DRY_RUN_CPU_S = 3 };
enum { BEFORE, AFTER, SIDES }; /* of a change */

/* A target or circuit that the change affects. */
struct dry_run_object {
	enum row_object kind;
	struct value row;
	const struct pipeline_active *versions; /* one for each side */
};

/* Evaluates the objects on the windows of `tick` until the monotonic time `end_ns`, or
 * until the process has used DRY_RUN_CPU_S. Returns a wire_dry_run, and stores
 * dry_run_result.peaks. */
struct value dry_run_findings(const struct dry_run_options *options, struct pipeline_tick *tick,
    const struct dry_run_object objects[], size_t n, int64_t end_ns, struct value *ret_peaks);
