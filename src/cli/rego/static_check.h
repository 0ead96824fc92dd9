/* Runs the static check of bundles (decision/check/check.h) for commands. */
#pragma once

#include "base/scope.h"
#include "cli/client/client.h"
#include "decision/check/check.h"

/* Fetches the names of the custom metrics of a region's targets, for struct policy_check. The
 * result lives in `arena`, and is undefined for a region without targets. */
enum exit_code static_check_fetch_metrics(struct arena *arena, const struct client_options *options,
    struct scope scope, struct value *ret);

/* Prints each warning on standard error. */
void static_check_print_warnings(const struct rego_errors *warnings);

/* Checks a bundle as a push does, and prints the findings. Returns false if there is an error. */
bool static_check_passes(struct arena *arena, const struct bundle *bundle);
