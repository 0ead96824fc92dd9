/* Follows all objects of one resource with list and watch, like client-go's
 * reflector. It remembers only each object's key, uid and version; its user
 * copies the fields that it needs.
 *
 * Failures are retried forever, with backoff. An object is reported as deleted
 * only by a watch event or after a complete list, never because of an error.
 * An object or a namespace that exceeds its limit affects no other namespace.
 * Callbacks run on the loop, never inside k8s_informer_new(), and may free the
 * informer. */
#pragma once

#include "kubernetes/client/client.h"

enum {
	K8S_INFORMER_OBJECTS_MAX = 500000, /* per list; more is ERR_LIMIT */
	/* Estimated memory of one namespace's objects. It holds about 25,000 pods, and
	 * at most 65,536 objects of any kind. */
	K8S_NAMESPACE_BYTES_MAX = 64 << 20,
};

struct k8s_informer;

struct k8s_informer_config { /* Strings are copied. NULL and "" mean unset. */
	const char *api_version, *resource; /* "apps/v1", "deployments" */
	/* Comma-separated, with one watch each. Unset: all, or cluster scope. */
	const char *namespaces;
	const char *label_selector, *field_selector;
	const char *const *fields; /* as in struct k8s_request; must outlive the informer */
	size_t fields_max;

	/* Receives a new or changed object; a relist skips unchanged ones. `key`
	 * is NAMESPACE/NAME, or NAME at cluster scope. Both are valid until the
	 * callback returns. */
	void (*upsert)(void *owner, struct str key, struct value object);
	/* Optional. Takes the place of `upsert` for an object whose fields are too large,
	 * with its identity and a message for users. Without this callback, such an object
	 * makes its namespace incomplete. */
	void (*too_large)(void *owner, struct str key, struct value identity, const char *message);
	/* Reports a deletion. A new uid under the same key is a deletion that is
	 * followed by an upsert. */
	void (*deleted)(void *owner, struct str key);
	/* Optional. Reports that a namespace ("" for all) has become synced, at
	 * first or after an error. */
	void (*synced)(void *owner, const char *namespace);
	/* Optional. Reports each failed attempt, and a namespace that has become incomplete.
	 * ERR_NOTFOUND means that the
	 * resource is not served, as when its CRD is not installed. */
	void (*error)(void *owner, const char *namespace, enum err e, const char *message);
	void *owner;
};

/* Creates an informer and starts it. */
struct k8s_informer *k8s_informer_new(struct k8s_client *client,
    const struct k8s_informer_config *config);
/* Stops and frees the informer, without callbacks. Accepts NULL. */
void k8s_informer_free(struct k8s_informer *informer);

/* Returns OK if the reported objects of `namespace` are complete and current.
 * An empty `namespace` asks about all that are watched. Otherwise returns
 * ERR_BUSY before the first list ends, ERR_INVAL for a namespace that is not
 * watched, the last failure, or ERR_LIMIT with the name of an object of that namespace
 * that was skipped. `diag` may be NULL. */
enum err k8s_informer_status(const struct k8s_informer *informer, struct str namespace,
    struct diag *diag);
/* Lists again soon, and reports every object, even an unchanged one. */
void k8s_informer_resync(struct k8s_informer *informer);
