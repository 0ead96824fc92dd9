/* Dry run of a candidate bundle against live input, before it is activated. */
#pragma once

#include "controller/windows/windows.h"
#include "opa/bundle/bundle.h"

struct dry_run_options {
	const struct runtime *rt;
	const struct replica *replica;
	struct windows *windows;
	struct str region; /* that the bundle is for, or "*" */
	const struct bundle *bundle;
	const char *sha256; /* of the archive */
	unsigned percent; /* report changes larger than this */
	unsigned ms; /* time limit */
	/* The latest Prometheus results, in the format of pipeline_tick.queried. */
	struct value queried;
};

/* Compares the bundle with the active one for every affected target and
 * circuit. Returns a wire_dry_run object in `arena`, or undefined if there is
 * nothing to report. Blocks; call on a worker. */
struct value bundle_dry_run(const struct dry_run_options *options,
    struct arena *arena);
