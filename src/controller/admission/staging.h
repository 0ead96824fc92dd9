/* Decides whether a new bundle version is staged, and under which rollout rules.
 *
 * For each scope, its setting comes first; a namespace has none. Without one, the active bundle's
 * data.regent.rollout applies, as far as it does not weaken the rules of earlier bundles. What an
 * outer scope requires binds the inner ones, which can only be stricter.
 *
 * The functions only read their view, so any thread may call them. */
#pragma once

#include "controller/admission/service.h"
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
};

/* Fills `plan`, which must be zeroed. Returns ERR_REFUSED if the request would get
 * around staging, or ERR_INVAL for invalid overrides. */
[[nodiscard]] enum err staging_plan_make(struct state_view *view,
    const struct staging_request *request, struct staging_plan *plan, struct diag *diag);

/* Gets the setting of a region or of "*": its rules, false if staging is off, or undefined. */
[[nodiscard]] enum err staging_setting(struct state_view *view, struct str region,
    struct arena *arena, struct value *ret, struct diag *diag);

/* Returns true if the scope contains a target or a circuit on which to compare versions. */
bool staging_has_objects(struct state_view *view, struct scope scope, struct arena *arena);

/* Returns ERR_REFUSED if the scope itself requires staging, so that its active bundle must not be
 * deleted. A namespace may always delete its bundle. */
[[nodiscard]] enum err staging_check_delete(struct state_view *view, struct scope scope,
    struct arena *arena, struct diag *diag);
