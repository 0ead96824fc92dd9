/* The bundle poller of `regent run --server`. Event loop thread only. */
#pragma once

#include "cli/rego/loader.h"
#include "cli/rego/opa_settings.h"
#include "net/net.h"

struct bundle_poller_config { /* The pointers must outlive the poller. */
	const struct opa_settings *settings;
	const struct policy_options *policy;
	struct opa *opa;
	net_fn *on_status; /* called after each request or activation */
	void *owner;
};

struct bundle_poller;

/* Activates the saved bundles, and starts polling once the loop runs. */
struct bundle_poller *bundle_poller_new(uv_loop_t *loop, const struct bundle_poller_config *config);

/* Waits for pending activations and frees the poller. Accepts NULL. */
void bundle_poller_free(struct bundle_poller *poller);

/* Returns the names of the bundles that have never been active, in `arena`, or
 * NULL if there are none. */
const char *bundle_poller_missing(const struct bundle_poller *poller, struct arena *arena);

/* Returns the `bundles` object of OPA's status report in `arena`, or undefined
 * without bundles. */
struct value bundle_poller_status(const struct bundle_poller *poller, struct arena *arena);
