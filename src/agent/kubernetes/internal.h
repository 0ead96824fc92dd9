/* State shared by the files of the workload cache. */
#pragma once

#include "agent/kubernetes/kubernetes.h"
#include "agent/kubernetes/objects.h"
#include "agent/kubernetes/workloads.h"
#include "kubernetes/client/discovery.h"
#include "kubernetes/client/informer.h"

/* The informer of one resource. It keeps all objects, so a new target needs no request. */
struct resource_watch {
	struct workloads *workloads;
	char *id; /* API_VERSION/PLURAL */
	char *api_version, *kind, *plural;
	bool built_in; /* The objects have a known layout, so /scale need not be read. */
	struct k8s_informer *informer;
	struct map objects; /* By reference. */
	size_t n_users;
};

struct api_failure {
	enum err e; /* OK if there is none. */
	char *message;
};

/* The deletion costs of a workload's pods. Times are monotonic, and 0 for never. */
struct deletion_costs {
	struct net_timer *timer; /* NULL unless a scale-in is being prepared. */
	unsigned rounds;
	int64_t started_ns, ended_ns; /* Of the last attempt to prepare one. */
	int64_t first_attempt_ns; /* Of a scale-in that has not been written yet. */
	char *outcome; /* Why the last attempt put a job at risk, or NULL. */

	struct cost_patch *patches; /* Of the last round. */
	size_t n_patches, n_pending;
	int64_t patched_ns;
	char *patch_error;

	struct k8s_call *check_call; /* The dry run that tests the permission. */
	int64_t checked_ns;
	bool may_patch;
	char *denial;
};

/* A tracked key. */
struct workload_entry {
	struct workload public; /* Owns its strings. */
	struct workloads *workloads;
	bool enforce, may_wake;
	bool parked; /* Zero replicas are Regent's doing. */
	bool dirty; /* `public` must be computed again. */
	bool polled; /* It depends on state that has no change notification. */
	char *shares_pods_with; /* The key of another autoscaled workload, or NULL. */
	int64_t stalled_ns; /* Since when a StatefulSet should create a pod; monotonic, or 0. */

	struct resource_watch *watch; /* NULL until the kind is resolved. */
	char *reference; /* Set with `watch`. */
	struct workload_entry *next_alias; /* Another key with the same reference. */

	/* The scale subresource of a custom resource. */
	struct workload_object scale;
	bool scale_current; /* The object has not changed since the last read began. */
	struct k8s_call *read_call;
	struct api_failure read_failure;
	unsigned n_read_failures;
	int64_t read_retry_ns; /* Monotonic. */

	struct workload_write write;
	struct workload_object expected; /* The uid and size that the write tests. */
	bool write_retried;
	struct k8s_call *write_call;
	struct api_failure write_failure;
	struct deletion_costs costs;
};

struct create_failures {
	struct k8s_informer *informer; /* NULL until it is needed. */
	struct map events; /* By NAMESPACE/NAME. */
};

struct workloads_subscriber {
	workloads_fn *fn;
	void *owner;
};

struct workloads {
	const struct agent_kubernetes *kubernetes;
	struct map entries; /* Key to struct workload_entry. */
	struct map by_reference; /* Reference to the first of its entries. */
	struct map watches; /* ID to struct resource_watch. */
	struct autoscalers *autoscalers;
	struct create_failures create_failures;
	VEC(struct workloads_subscriber) subscribers;
	struct workloads_scraper scraper;
	struct net_timer *flush_timer, *poll_timer;
	int64_t shared_pods_checked_ns; /* Monotonic. */
};

/* -- workloads.c ---------------------------------------------------------- */

/* Creates an empty cache. Borrows `kubernetes`. */
struct workloads *workloads_new(const struct agent_kubernetes *kubernetes);

/* Frees the cache, which must track no keys. */
void workloads_free(struct workloads *workloads);

/* Schedules an update of the entry's public state. */
void workload_invalidate(struct workload_entry *entry);

/* Schedules an update of the entries with this reference, or of all if it is NULL. */
void workloads_invalidate(struct workloads *workloads, const char *reference);

/* Updates `shares_pods_with` of all entries, unless that was done within `max_age_ms`. */
void workloads_check_shared_pods(struct workloads *workloads, int64_t max_age_ms);

/* -- workload_state.c ----------------------------------------------------- */

/* Computes the entry's public state. Returns true if it has changed. */
bool workload_state_update(struct workload_entry *entry);

/* Initializes a state with copies of the key and its parts. */
void workload_state_init(struct workload *state, struct str key);

/* Frees the strings of a state. */
void workload_state_fini(struct workload *state);

/* -- resource_watch.c ----------------------------------------------------- */

/* Finds the entry's object, and starts watching its resource if necessary. Sets `*ret`
 * to NULL if the object does not exist. Returns ERR_BUSY before the first list ends,
 * and otherwise the error of the key, of discovery or of the informer. */
MUST_CHECK enum err resource_watch_get(struct workload_entry *entry,
    const struct workload_object **ret, struct diag *diag);

/* Detaches the entry from its watch, if any. The last user stops the informer. */
void resource_watch_release(struct workload_entry *entry);

/* -- scale.c -------------------------------------------------------------- */

/* Keeps `entry->scale` current. Returns OK if it describes the object `uid`, ERR_BUSY
 * before that, or the error of the last read. */
MUST_CHECK enum err scale_refresh(struct workload_entry *entry, const char *uid, struct diag *diag);

/* Returns true if the entry's write is still allowed, and the workload is as it was when the
 * write began. */
bool scale_is_current(const struct workload_entry *entry);

/* Writes the size if `e` is OK, and otherwise ends the write. The entry may be freed. */
void scale_on_prepared(struct workload_entry *entry, enum err e, const char *error);

/* Cancels the entry's requests without callbacks, and frees their state. */
void scale_fini(struct workload_entry *entry);

/* -- deletion_cost.c ------------------------------------------------------ */

/* Starts to prepare the pods for the entry's write, or returns false if it needs no
 * preparation. scale_on_prepared() follows in a later loop iteration. */
bool deletion_costs_prepare(struct workload_entry *entry);

/* Returns why idle pods cannot be, or recently were not, removed first; or NULL. */
const char *deletion_costs_problem(const struct deletion_costs *costs);

/* Cancels the requests without callbacks, and frees their state. */
void deletion_costs_fini(struct deletion_costs *costs);

/* -- create_failures.c ---------------------------------------------------- */

/* Returns why the StatefulSet `uid` last failed to create a pod, or NULL. */
const char *create_failures_find(struct workloads *workloads, const char *namespace,
    const char *uid);

/* Stops the informer and frees the Events. */
void create_failures_fini(struct create_failures *failures);

/* -- autoscalers.c -------------------------------------------------------- */

/* Starts watching HorizontalPodAutoscalers and ScaledObjects. */
struct autoscalers *autoscalers_new(struct workloads *workloads);

/* Stops the informers and frees the index. */
void autoscalers_free(struct autoscalers *autoscalers);

/* Returns OK if all autoscalers of `namespace` are known, ERR_BUSY before that, or the
 * error of an informer. */
MUST_CHECK enum err autoscalers_status(const struct autoscalers *autoscalers, const char *namespace,
    struct diag *diag);

/* Returns the kind and name of a workload's autoscaler, or "". Of several, it prefers
 * one that does not follow Regent. */
const char *autoscalers_find(const struct autoscalers *autoscalers, const char *reference,
    bool *ret_follows);
