/* Decides whether a new bundle version is staged, and under which rollout rules.
 *
 * The region's setting comes first. Without one, the active bundle's
 * data.regent.rollout applies, as far as it does not weaken the rules of earlier
 * bundles. The functions only read their view, so any thread may call them. */
#pragma once

#include "controller/bundles/service.h"
#include "opa/bundle/bundle.h"

/* A request to activate a version. */
struct staging_request {
	struct request *request; /* receives notes; its arena holds the plan */
	const struct push_args *args;
	const struct bundle *bundle;
	const char *sha256;
	bool in_steps; /* stage it even if no rules are in force */
	bool automated; /* the bundle comes from a URL or a ConfigMap, not from a user */
};

struct staging_plan {
	struct value rules; /* undefined activates at once */
	struct value kept; /* rules that stay in force for later bundles, or undefined */
	const char *audit; /* a side effect for the audit log, or NULL */
	/* If the region has no bundle of its own: an archive of the policy that it
	 * follows, to be activated first as the baseline, and a name for it. */
	struct str baseline;
	const char *baseline_from;
};

/* Fills `plan`, which must be zeroed. Returns ERR_REFUSED if the request would get
 * around staging, or ERR_INVAL for invalid overrides. */
MUST_CHECK enum err staging_plan_make(struct state_view *view,
    const struct staging_request *request, struct staging_plan *plan, struct diag *diag);

/* Gets the region's setting: its rules, false if staging is off, or undefined. */
MUST_CHECK enum err staging_setting(struct state_view *view, struct str region, struct arena *arena,
    struct value *ret, struct diag *diag);

/* Returns ERR_REFUSED if deleting all bundles of `region` would replace the policy
 * of a staged region. */
MUST_CHECK enum err staging_check_delete(struct state_view *view, struct str region,
    struct arena *arena, struct diag *diag);
