/* A snapshot of a Kubernetes cluster, which tells the workload behind a pod or a Service.
 *
 * The answers follow from owner references and selectors. A similar name is never evidence, because
 * a Service or a scrape job may have the name of one workload and lead to another. All results are
 * in the inventory's arena. */
#pragma once

#include "value/value.h"

/* The labels that can identify the pod of a series, as a list for PromQL's `by`. */
#define INVENTORY_POD_LABELS \
	"instance,pod,pod_name,kubernetes_pod_name,kubernetes_namespace,k8s_pod_name," \
	"k8s_namespace_name,exported_pod,exported_instance"

struct workload {
	const char *kind, *space, *name;
	const char *api_version; /* NULL for an owner of pods that `regent init` does not scale. */
	struct value pod_labels; /* Those of its template. */
	double replicas;
	const char *target; /* The name of its ScalingTarget, or NULL. */
};

/* The one workload that something leads to, or why there is none. */
struct workload_match {
	const struct workload *workload;
	const char *reason; /* NULL if there is a workload. */
	bool is_absent; /* The inventory has nothing of that name. */
};

struct inventory;

/* Reads one namespace, or all if `space` is NULL, in kubectl's current context. Returns ERR_IO,
 * ERR_LIMIT or ERR_SYNTAX. Routes that the user may not list are left out. */
[[nodiscard]] enum err inventory_read(struct arena *arena, const char *space,
    struct inventory **ret_inventory, struct diag *diag);

/* Returns the array of objects of a kind, such as "Ingress". It is empty if there are none. */
struct value inventory_objects(const struct inventory *inventory, const char *kind);

/* Returns true if all namespaces were read. */
bool inventory_is_complete(const struct inventory *inventory);

/* Returns the owner of the pod that the labels of one series name, or NULL. */
const struct workload *inventory_pod_workload(const struct inventory *inventory,
    struct value labels);

/* Finds the workload that exports an array of series. They need INVENTORY_POD_LABELS, `namespace`,
 * `exported_namespace` and `exported_job`. */
struct workload_match inventory_match_series(const struct inventory *inventory,
    struct value series);

/* Finds the workload whose pods a Service selects. */
struct workload_match inventory_match_service(const struct inventory *inventory, const char *space,
    const char *name);

/* Finds a workload by its name. `kind` may be NULL. */
struct workload_match inventory_match_name(const struct inventory *inventory, const char *kind,
    const char *space, const char *name);

/* Returns the string at a dotted path of an object, or "". */
const char *object_text(struct arena *arena, struct value object, const char *path);

/* Returns the array at a dotted path of an object, or an empty one. */
struct value object_array(struct value object, const char *path);
