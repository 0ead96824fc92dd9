/* Status reports of `regent run --server`. Event loop thread only. */
#pragma once

#include "cli/rego/serve_bundles.h"

struct status_reporter;

/* Creates a reporter. `settings` and `opa` must outlive it. */
struct status_reporter *status_reporter_new(uv_loop_t *loop, const struct opa_settings *settings,
    struct opa *opa);

/* Cancels an upload in progress and frees the reporter. Accepts NULL. */
void status_reporter_free(struct status_reporter *reporter);

/* Publishes the current state to /health, /v1/status, the console and the
 * status service. Returns true if every bundle is active. */
bool status_report(struct status_reporter *reporter, const struct bundle_poller *poller);
