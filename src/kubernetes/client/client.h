/* Asynchronous client of the Kubernetes API server.
 *
 * Requests wait in one queue per priority, and each priority has its own
 * connections, so bulk work cannot delay scaling. A 429 response pauses all
 * queues for its Retry-After, and the request is sent again.
 *
 * Use a client only on its loop's thread. No callback runs inside the function
 * that starts a request. A callback may start and cancel other calls, but must
 * not free the client. */
#pragma once

#include <uv.h>

#include "base/base.h"
#include "base/telemetry.h"
#include "value/value.h"

/* The folder with the token and the CA that Kubernetes mounts into a pod. */
#define K8S_POD_FILES "/var/run/secrets/kubernetes.io/serviceaccount/"

enum {
	K8S_IN_FLIGHT_MAX = 8, /* requests per priority, watches apart */
	K8S_WATCHES_MAX = 1024,
	K8S_QUEUE_MAX = 32768, /* waiting requests per priority */
	K8S_TIMEOUT_MS = 30000,
	K8S_WATCH_SILENCE_S = 90, /* a silent watch ends with ERR_TIMEOUT */
	K8S_RETRIES_MAX = 5, /* per request, after a 429 */
	/* Bytes of JSON: etcd stores at most 1.5 MiB, and an escape has six bytes. */
	K8S_OBJECT_MAX = 10 << 20,
	/* Bytes of the `fields` of one object. A custom resource's spec and status may have
	 * 32 KiB each, and a pod's fields have about 1 KiB. */
	K8S_FIELDS_MAX = 256 << 10,
	K8S_PAGE_MAX = 64 << 20, /* bytes of a GET's response; a larger page is split */
	K8S_PAGE_ITEMS = 500,
	K8S_PAGES_MAX = 10000,
	K8S_DEPTH_MAX = VALUE_DEPTH_MAX, /* JSON nesting */
};

struct k8s_client;
struct k8s_call; /* a request that is queued or in flight */

struct k8s_client_config { /* Strings are copied. NULL and "" mean unset. */
	/* Its options (net/http/service.h) take precedence over the two files. If it is unset, the
	 * in-cluster address comes from the environment. */
	const char *url;
	const char *token_file; /* read for each request, because it is rotated */
	const char *ca_file; /* unset: the system's CAs */
	const char *program; /* for User-Agent and fieldManager; unset: regent-agent */
	struct metrics *metrics; /* borrowed; may be NULL */
};

/* Returns true if the `url` of a configuration names a server on loopback. */
bool k8s_url_is_local(const char *configured);

/* Creates a client without contacting the server. Returns ERR_INVAL if there is
 * no address, or if a remote one does not use HTTPS. */
[[nodiscard]] enum err k8s_client_new(uv_loop_t *loop, const struct k8s_client_config *config,
    struct k8s_client **ret, struct diag *diag);
/* Cancels all calls without their callbacks. Free informers and discovery
 * first. Accepts NULL. */
void k8s_client_free(struct k8s_client *client);
/* Returns the client's event loop. */
uv_loop_t *k8s_client_loop(const struct k8s_client *client);

enum k8s_verb {
	K8S_GET,
	K8S_LIST, /* follows all pages, and passes each object to `item` */
	K8S_WATCH, /* passes each event to `item`; see informer.h instead */
	K8S_CREATE,
	K8S_UPDATE,
	K8S_DELETE,
	K8S_DELETE_COLLECTION, /* deletes all objects that match the selectors */
	K8S_JSON_PATCH, /* RFC 6902 */
	K8S_MERGE_PATCH, /* RFC 7386 */
	K8S_APPLY, /* server-side apply with force=true; the body is JSON */
};

enum k8s_priority {
	K8S_NORMAL, /* lists, discovery, metrics */
	K8S_URGENT, /* reads and writes of /scale */
	K8S_BACKGROUND, /* status writes, Events, dry runs */
	K8S_PRIORITIES,
};

struct k8s_response {
	/* OK for 2xx. ERR_DENIED for 401 and 403, ERR_NOTFOUND for 404,
	 * ERR_CONFLICT for 409, ERR_STALE for 410, ERR_BUSY for 429 after all
	 * retries, ERR_INVAL for other 4xx, ERR_CANCELLED if `until_ns` passed,
	 * ERR_TIMEOUT, ERR_LIMIT, ERR_SYNTAX for a malformed body, or ERR_IO. */
	enum err e;
	unsigned status; /* HTTP status, or 0 if there was no response */
	/* A complete message for users, or "". It names the request, the
	 * server's reason and, for an RBAC refusal, the missing rule. */
	const char *error;
	/* The object, or the Status of a failure; may be undefined then. For a
	 * list, the metadata of the last page. */
	struct value object;
};

/* Receives the result once. `response` is valid until the callback returns. */
typedef void k8s_response_fn(void *owner, const struct k8s_response *response);

struct k8s_item {
	struct value object; /* a list's item or a watch event, with the requested fields */
	size_t bytes; /* of these, as JSON */
	/* They exceed `fields_max`. Only the name, namespace, uid, resourceVersion,
	 * generation and creationTimestamp are certain to be present. */
	bool too_large;
};

/* Receives one object, which is valid until the callback returns. It may cancel
 * its own call. A list can repeat items, and can still fail after some of them. */
typedef void k8s_item_fn(void *owner, const struct k8s_item *item);

struct k8s_request { /* Everything is copied and escaped. NULL and "" mean unset. */
	enum k8s_verb verb;
	enum k8s_priority priority;
	const char *api_version; /* "v1" or "apps/v1"; unset: /apis */
	const char *namespace; /* unset: all namespaces, or cluster scope */
	const char *resource; /* the plural; unset: the version's discovery document */
	const char *name; /* "*" is allowed, for the custom metrics API */
	const char *subresource; /* "scale", "status", or a custom metric's name */
	const char *label_selector, *field_selector;
	/* More parameters as name, value, ..., NULL. Empty values are left out.
	 * Writes always get fieldManager. */
	const char *const *query;
	const char *accept; /* unset: application/json */
	struct str body;
	bool dry_run;
	int64_t until_ns; /* nothing is sent after this clock_boot_ns(); 0 = no limit */
	unsigned timeout_ms; /* per attempt, queueing apart; 0 = K8S_TIMEOUT_MS */
	k8s_item_fn *item; /* for K8S_LIST and K8S_WATCH */
	/* The dotted paths that `item` needs besides an object's identity, up to NULL. A
	 * path passes through arrays, as in "spec.containers.name". */
	const char *const *fields;
	size_t fields_max; /* bytes; 0 = K8S_FIELDS_MAX */
	k8s_response_fn *fn; /* may be NULL */
	void *owner;
};

/* Queues a request. Returns ERR_BUSY at K8S_QUEUE_MAX, ERR_LIMIT at
 * K8S_WATCHES_MAX, and ERR_INVAL for a name that is not a path segment; `fn` is
 * then not called. `ret` may be NULL, and `*ret` is valid until `fn` is called. */
[[nodiscard]] enum err k8s_call(struct k8s_client *client, const struct k8s_request *request,
    struct k8s_call **ret, struct diag *diag);
/* Cancels a call without further callbacks. Accepts NULL. */
void k8s_call_cancel(struct k8s_call *call);

/* Returns the member at a dotted path such as "spec.replicas", or VALUE_UNDEF. */
struct value k8s_field(struct value object, const char *path);
/* Returns the string at `path`, or "". It is not NUL-terminated. */
struct str k8s_string(struct value object, const char *path);
/* Returns a NUL-terminated copy of k8s_string(), which the caller frees. */
char *k8s_strdup(struct value object, const char *path);
/* Returns the non-negative integer at `path`, or 0, which the API omits. */
uint64_t k8s_u64(struct value object, const char *path);
/* Returns the array at `path`, or an empty array. */
struct value k8s_array(struct value object, const char *path);

/* Returns the error that k8s_client_new() would for this `url` in its configuration. */
[[nodiscard]] enum err k8s_client_check_url(const char *configured, struct diag *diag);
