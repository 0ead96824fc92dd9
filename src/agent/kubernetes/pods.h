/* A compact cache of the cluster's pods, kept current by an informer.
 *
 * Only the fields that autoscaling needs are stored. Pods with equal labels share
 * them, and an inverted index from labels to pods makes a selection cost about
 * as much as its result. The informer starts at the first selection, so an agent
 * without workloads lists none. All functions run on the event loop. */
#pragma once

#include "value/value.h"

#define POD_COST_ANNOTATION "controller.kubernetes.io/pod-deletion-cost"
/* Regent sets the cost only to POD_MARK_COST, and together with this annotation. */
#define POD_MARK_ANNOTATION "regent.example/scale-in"
#define POD_MARK_COST "-1"

/* A kubelet kills a pod within this time after its grace period. A pod that remains for longer is
 * on a lost node or waits for a finalizer, and may remain for ever. */
enum { POD_KILL_MS = 10000 };

struct k8s_client;
struct pod_cache;

enum pod_phase { POD_PENDING, POD_RUNNING, POD_SUCCEEDED, POD_FAILED, POD_PHASE_UNKNOWN };

/* The status of a pod's Ready condition. */
enum pod_readiness { POD_READY_ABSENT, POD_READY_TRUE, POD_READY_FALSE, POD_READY_UNKNOWN };

/* Who has set a pod's deletion cost. */
enum pod_cost_owner { POD_COST_UNSET, POD_COST_REGENT, POD_COST_FOREIGN };

enum pod_resource { POD_CPU, POD_MEMORY, POD_RESOURCES };

/* A regular or sidecar container. */
struct pod_container {
	const char *name;
	double requests[POD_RESOURCES]; /* thousandths; -1 if not set */
};

/* Strings are empty, never NULL, if the pod lacks the field. */
struct pod {
	const char *name, *uid, *ip, *node;
	const char *version; /* its resourceVersion */
	const char *unschedulable; /* the scheduler's message */
	enum pod_phase phase;
	enum pod_readiness readiness;
	enum pod_cost_owner cost_owner;
	int32_t deletion_cost;
	bool terminating, host_network;
	int64_t start_ms, ready_change_ms; /* Unix time; 0 if not set */
	int64_t grace_end_ms; /* the deletionTimestamp, in Unix time; 0 if not set */
	double requests[POD_RESOURCES]; /* of the whole pod; -1 if a container has none */
	const struct pod_container *containers;
	uint32_t n_containers;
};

struct pod_list {
	const struct pod **items;
	size_t n, cap;
};

/* Counts of the selected pods. */
struct pod_summary {
	int64_t total, ready, unschedulable; /* among the active pods */
	const char *unschedulable_cause; /* of one such pod, or NULL */
	int64_t stopping; /* terminating, but neither finished nor overdue */
	int64_t overdue; /* terminating for POD_KILL_MS longer than their grace period */
};

/* Returns "cpu" or "memory". */
const char *pod_resource_name(enum pod_resource resource);

/* Returns true if the pod is neither terminating nor finished. */
bool pod_is_active(const struct pod *pod);

/* Creates a cache of the pods in `namespaces`, which are separated by commas, or
 * in all for "". The arguments must outlive it. */
struct pod_cache *pod_cache_new(struct k8s_client *client, const char *namespaces);
void pod_cache_free(struct pod_cache *cache); /* Accepts NULL. */

/* Returns true if a cached pod of the namespace is terminating. */
bool pod_cache_has_terminating(const struct pod_cache *cache, const char *namespace);

/* Lists the pods of a namespace that match `selector`, in the string syntax. The
 * list is in `arena`, and the pods are valid until the caller returns to the
 * event loop. Returns ERR_BUSY before the first list is complete, the informer's
 * error while it fails, and ERR_INVAL for an empty selector. */
[[nodiscard]] enum err pod_cache_select(struct pod_cache *cache, struct arena *arena,
    const char *namespace, const char *selector, struct pod_list *ret, struct diag *diag);

/* Counts the pods that pod_cache_select() would list, with the same errors. */
[[nodiscard]] enum err pod_cache_summarize(struct pod_cache *cache, const char *namespace,
    const char *selector, struct pod_summary *ret, struct diag *diag);
