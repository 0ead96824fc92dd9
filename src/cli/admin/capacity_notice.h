/* The notices for a target that does not state what one replica can do, or whose statement
 * Regent cannot check. */
#pragma once

#include "api/row/spec.h"
#include "cli/client/client.h"

#define CAPACITY_REMEDY \
	"Set `concurrency` to the calls that one replica serves at once, or a goal in `metrics`; " \
	"see regent help first-service."

#define TRUST_REMEDY \
	"State the lower number when in doubt, or use a proxy's metrics; " \
	"see regent help forecasting."

/* Returns true if the size may vary, but the spec has neither `concurrency` nor a goal. */
bool capacity_is_unstated(const struct row_target_spec *spec);

/* Returns the notice in `arena`, or NULL if the target needs none. `explained` is the response to
 * "explain". If it is undefined, the built-in policy is assumed. */
const char *capacity_notice(struct arena *arena, struct str key, const struct row_target_spec *spec,
    struct value explained);

/* Returns the notice that Regent must trust `concurrency`, like capacity_notice(). */
const char *capacity_trust_notice(struct arena *arena, struct str key,
    const struct row_target_spec *spec, struct value explained);

/* Prints the notice of a stored target, if it needs one, and ignores errors. Returns true if that
 * took a request, which costs the leader an evaluation. */
bool capacity_notice_print(const struct client_options *options, struct arena *arena,
    struct str key, struct value spec);
