/* Bundles are tried on the live input before they decide: for push.c. */
#pragma once

#include "controller/windows/windows.h"
#include "opa/bundle/bundle.h"

struct trial {
	const struct runtime *rt;
	const struct replica *replica;
	struct windows *windows;
	struct str region; /* whose bundle it is to be, or "*" */
	const struct bundle *bundle;
	const char *sha256; /* of its archive */
	unsigned percent; /* a number that changes by more is told */
	unsigned ms; /* it may take */
	/* What monitoring answered, as pipeline_tick has it. */
	struct value queried;
};

/* On a worker: what is to be said of the targets and circuits that the bundle would
 * decide, as `struct trial_found` reads it, in `arena`. Undefined where it answers as
 * the active one does. */
struct value trial_run(const struct trial *trial, struct arena *arena);
