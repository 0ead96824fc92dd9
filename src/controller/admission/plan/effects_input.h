/* Has the dry-run process find the effects of a plan (dry_run/plan/effects.h). */
#pragma once

#include "controller/admission/plan/joint.h"

struct effects_request {
	const struct bundle_service *service;
	const struct request *request;
	struct joint_change *joint; /* Supplies the edits and the blobs. */
	struct change_set policies; /* As in the joint change, but with the staged bundles. */
	struct value queried; /* As in struct dry_run_options. */
};

/* Returns the members of a PLAN_RESULT that describe effects, in `arena`. If they cannot be found,
 * `unjudged` says why. It names only the objects that the caller may read. Blocks; call on a worker
 * without an open view. */
struct value plan_effects(const struct effects_request *request, struct arena *arena);
