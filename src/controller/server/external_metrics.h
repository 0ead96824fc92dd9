/* Exposes a target's desired replica count to the Kubernetes
 * HorizontalPodAutoscaler (External Metrics API) and to KEDA. Functions that
 * return strings allocate them in `arena`. */
#pragma once

#include "controller/rpc/http_bridge.h"

enum {
	DESIRED_LABELS_MAX = 8, /* in a label selector */
	/* KEDA gives up after 3 s, and an error with a reason is better than a
	 * timeout. */
	DESIRED_TIMEOUT_MS = 2000,
};

/* Returns a pattern for state_find(), with "*" for each empty part of the key. */
const char *desired_pattern(struct arena *arena, const struct state_key *key);
/* Returns the pattern for a key suffix such as "deployment/checkout". */
const char *desired_path(struct arena *arena, const char *key);
/* Parses a label selector such as "region=eu,kind=job,target=checkout". Keeps
 * the namespace in `*ret`. Returns ERR_INVAL for an unknown label or a missing
 * target. */
[[nodiscard]] enum err desired_selector(struct str selector, struct state_key *ret,
    struct diag *diag);
/* Reads the desired replicas from a target's row. Returns ERR_REFUSED in
 * observe mode, and ERR_NOLEADER if there is no valid decision. */
[[nodiscard]] enum err desired_read(struct value row, uint64_t *ret, struct diag *diag);

/* The command that returns the only target that matches a pattern. */
#define DESIRED_FIND "target find"
/* Returns the arguments of that command for `pattern`. */
struct value desired_args(struct arena *arena, const char *pattern);

/* Returns the principal, stored in `principal`, of an operator, whose roles apply.
 * Returns NULL for any other authenticated client, which may read everything. */
const struct rpc_principal *desired_principal(const struct runtime *rt,
    const struct http_principal *client, struct rpc_principal *principal);

/* Converts the outcome of the command to an HTTP status. Sets `*ret` with
 * status 200, and `diag` otherwise. */
unsigned desired_http_status(enum err code, const char *text, struct value row, uint64_t *ret,
    struct diag *diag);

/* Build the HTTP response for Kubernetes and for KEDA. They ignore `data`. */
http_bridge_done_fn desired_respond_kubernetes, desired_respond_keda;

/* The HTTP handlers for external.metrics.k8s.io and for KEDA's metrics-api
 * scaler. Their owner is the API server. */
http_fn desired_serve_group, desired_serve_resources, desired_serve_metric, desired_serve_keda;
