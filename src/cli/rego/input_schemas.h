/* What the input is of the packages that decide, so that misspelt names in them are
 * found before they are missed. */
#pragma once

#include "cli/client/client.h"
#include "cli/rego/loader.h"

/* Tells the compiler of the published schemas, for the packages that the manifests of
 * bundles and folders name, or else for scaling and circuit_breaker. Metrics of
 * targets may have any name that is not nearly one of the known ones; with a `region`
 * (else NULL) a controller is asked which gauges and queries its targets have, and
 * there are no others. All of it lives in `arena`. */
enum exit_code inputs_add(struct arena *arena, const struct policy_paths *paths,
    const char *region, struct rego_options *how);

/* Appends what is wrong with names of the input in policies that a region is to have, as
 * check tells it. Where they do not compile without that either, nothing is said: the
 * controller does. */
enum exit_code inputs_misspelt(struct arena *arena,
    const struct client_options *options, const char *region,
    const struct bundle *bundle, struct buf *out);
