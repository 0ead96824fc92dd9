/* Type checking of scaling and circuit policies against Regent's input JSON
 * Schemas, which finds misspelled input fields before activation. */
#pragma once

#include "cli/client/client.h"
#include "cli/rego/loader.h"

/* Adds the input schemas to `opts` for the packages named in the bundle
 * manifests, or else for scaling and circuit_breaker. If `region` is NULL, any
 * metric name is accepted unless it resembles a standard one. Otherwise the
 * region's targets are fetched from a controller, and only their gauges and
 * queries are added. The schemas are allocated in `arena`. */
enum exit_code input_schemas_add(struct arena *arena, const struct policy_paths *paths,
    const char *region, struct rego_options *opts);

/* Appends the input type errors of `bundle` for `region`, formatted as by
 * `regent check`. Appends nothing if the bundle also fails to compile without
 * schemas, because the controller reports that. Also warns of circuit rules
 * that do less than they appear to. */
enum exit_code input_schemas_check_bundle(struct arena *arena, const struct client_options *options,
    const char *region, const struct bundle *bundle, struct buf *out);
