/* API discovery: a cache of the resources that the API server serves.
 *
 * Lookups answer from memory, in constant time. The first lookup loads the
 * cache, and a miss refreshes it with backoff, so repeat a lookup to find a CRD
 * that is installed later. Without misses there are no requests. A group that
 * fails, such as a broken aggregated API, does not affect the others. */
#pragma once

#include "kubernetes/client/client.h"

enum {
	K8S_GROUP_VERSIONS_MAX = 4096,
	K8S_RESOURCES_MAX = 65536,
};

struct k8s_discovery;

struct k8s_resource { /* Valid until control returns to the event loop. */
	const char *group; /* "apps", or "" for the core group */
	const char *api_version; /* "apps/v1": the most preferred that has the kind */
	/* `singular` is always the kind in lowercase, so a reference implies it. */
	const char *kind, *singular, *plural; /* Deployment, deployment, deployments */
	bool namespaced;
	bool scalable; /* It has the subresource /scale. */
};

/* Creates an empty cache. `refreshed`, which may be NULL, is called after each
 * attempt to load it, and must not free it. */
struct k8s_discovery *k8s_discovery_new(struct k8s_client *client, void (*refreshed)(void *owner),
    void *owner);
/* Cancels its requests and frees the cache. Accepts NULL. */
void k8s_discovery_free(struct k8s_discovery *discovery);

/* Finds the namespaced resource with /scale for the KIND of a target key:
 * "rollout" or "rollout.argoproj.io". Without a group, a built-in kind wins over
 * custom ones. Returns ERR_BUSY while the cache is first loading, ERR_NOTFOUND,
 * ERR_CONFLICT if several groups have the kind, ERR_INVAL if it cannot be
 * scaled, or the error that made discovery fail. `diag` may be NULL. */
[[nodiscard]] enum err k8s_discovery_find_scalable(struct k8s_discovery *discovery, struct str kind,
    const struct k8s_resource **ret, struct diag *diag);
/* Finds any resource by an object reference, such as "apps/v1" and "Deployment".
 * Only the group of `api_version` counts. Fails like the function above. */
[[nodiscard]] enum err k8s_discovery_find_kind(struct k8s_discovery *discovery,
    struct str api_version, struct str kind, const struct k8s_resource **ret, struct diag *diag);
/* Finds a group's preferred version, such as "custom.metrics.k8s.io/v1beta2".
 * Fails like the functions above, and the result is valid as long as theirs. */
[[nodiscard]] enum err k8s_discovery_find_group(struct k8s_discovery *discovery, struct str group,
    const char **ret_api_version, struct diag *diag);

/* Requests a refresh, with backoff. Call it after a 404 for a whole resource. */
void k8s_discovery_refresh(struct k8s_discovery *discovery);
