/* Lists the objects through kubectl, and joins pods, Services and ScalingTargets with workloads. */
#include "cli/setup/inventory.h"

#include <assert.h>

#include "api/row/row.h"
#include "cli/client/client.h"
#include "cli/kubernetes/cluster_reader.h"
#include "cli/setup/series_labels.h"
#include "kubernetes/resources/convert.h"

enum { NAMED_WORKLOADS_MAX = 4 }; /* In one reason. */

static const struct object_kind {
	const char *kind, *resource;
	const char *api_version; /* Only workloads have one. */
	const char *hash_label; /* Its value follows the workload's name in that of a ReplicaSet. */
	bool is_route;
} kinds[] = {
	{ "Deployment", "deployments.apps", "apps/v1", .hash_label = "pod-template-hash" },
	{ "StatefulSet", "statefulsets.apps", .api_version = "apps/v1" },
	{ "Rollout", "rollouts.argoproj.io", "argoproj.io/v1alpha1",
	    .hash_label = "rollouts-pod-template-hash" },
	{ "Pod", .resource = "pods" },
	{ "Service", .resource = "services" },
	{ "ScalingTarget", .resource = "scalingtargets." CUSTOM_RESOURCE_GROUP },
	{ "Ingress", "ingresses.networking.k8s.io", .is_route = true },
	{ "IngressRoute", "ingressroutes.traefik.io", .is_route = true },
	{ "HTTPRoute", "httproutes.gateway.networking.k8s.io", .is_route = true },
	{ "GRPCRoute", "grpcroutes.gateway.networking.k8s.io", .is_route = true },
};

/* The pairs of labels that name a pod. Those that an exporter has set come first, because the
 * others name the pod that Prometheus has scraped, which may be a collector. */
static const struct pod_label {
	const char *space, *name;
	bool is_scrape_target;
} pod_labels[] = {
	{ "k8s_namespace_name", "k8s_pod_name", false },
	{ "exported_namespace", "exported_pod", false },
	{ "namespace", "pod", true },
	{ "namespace", "pod_name", true },
	{ "namespace", "kubernetes_pod_name", true },
	{ "kubernetes_namespace", "kubernetes_pod_name", true },
};

struct pod {
	const char *name, *address; /* The address is "" if it is the node's. */
	struct value labels;
	const struct workload *workload;
};

struct workloads {
	VEC(const struct workload *) list;
};

struct inventory {
	struct arena *arena;
	const char *space;
	struct value objects[ARRAY_LEN(kinds)];
	VEC(struct workload *) workloads;
	VEC(struct pod) pods;
};

const char *
object_text(struct arena *arena, struct value object, const char *path)
{
	struct value v = show_value_at(object, path);

	return v.tag == VALUE_STRING ? arena_strndup(arena, v.text, v.len) : "";
}

struct value
object_array(struct value object, const char *path)
{
	struct value v = show_value_at(object, path);

	return v.tag == VALUE_ARRAY ? v : value_array(NULL, 0);
}

struct value
inventory_objects(const struct inventory *inventory, const char *kind)
{
	size_t i = 0;

	while (i < ARRAY_LEN(kinds) && strcmp(kinds[i].kind, kind) != 0)
		i++;
	assert(i < ARRAY_LEN(kinds));
	return inventory->objects[i];
}

bool
inventory_is_complete(const struct inventory *inventory)
{
	return inventory->space == NULL;
}

/* Reading */

static bool
workload_is(const struct workload *w, const char *kind, const char *space, const char *name)
{
	return strcmp(w->name, name) == 0 && strcmp(w->space, space) == 0 &&
	    (kind == NULL || strcmp(w->kind, kind) == 0);
}

/* Returns a workload, and adds it if it is new. */
static struct workload *
workload_get(struct inventory *inventory, const char *kind, const char *space, const char *name)
{
	struct workload *w;

	for (size_t i = 0; i < inventory->workloads.n; i++)
		if (workload_is(inventory->workloads.items[i], kind, space, name))
			return inventory->workloads.items[i];
	w = arena_alloc(inventory->arena, sizeof(*w));
	*w = (struct workload){ kind, space, name, .pod_labels = VALUE_UNDEF };
	avec_push(inventory->arena, &inventory->workloads, w);
	return w;
}

static void
add_workload(struct inventory *inventory, const struct object_kind *kind, struct value object)
{
	struct workload *w = workload_get(inventory, kind->kind,
	    object_text(inventory->arena, object, "metadata.namespace"),
	    object_text(inventory->arena, object, "metadata.name"));

	w->api_version = kind->api_version;
	w->pod_labels = show_value_at(object, "spec.template.metadata.labels");
	w->replicas = (double)wire_u64_or(wire_get(object, "spec"), "replicas", 1);
}

/* Returns the controller of a pod, or of its ReplicaSet. A pod without one stands for itself. */
static const struct workload *
pod_owner(struct inventory *inventory, struct value pod)
{
	struct arena *arena = inventory->arena;
	struct value owners = object_array(pod, "metadata.ownerReferences");
	const char *kind = "Pod", *name = object_text(arena, pod, "metadata.name");

	for (uint32_t i = 0; i < owners.len; i++)
		if (wire_bool_or(owners.items[i], "controller", false)) {
			kind = object_text(arena, owners.items[i], "kind");
			name = object_text(arena, owners.items[i], "name");
		}
	for (size_t i = 0; i < ARRAY_LEN(kinds) && strcmp(kind, "ReplicaSet") == 0; i++) {
		const char *hash = kinds[i].hash_label == NULL ?
		    NULL :
		    label_get(arena, show_value_at(pod, "metadata.labels"), kinds[i].hash_label);

		if (hash != NULL &&
		    str_ends_with(str_from_c(name), str_from_c(arena_printf(arena, "-%s", hash)))) {
			kind = kinds[i].kind;
			name = arena_strndup(arena, name, strlen(name) - strlen(hash) - 1);
		}
	}
	return workload_get(inventory, kind, object_text(arena, pod, "metadata.namespace"), name);
}

static void
add_pod(struct inventory *inventory, struct value object)
{
	struct arena *arena = inventory->arena;
	const char *phase = object_text(arena, object, "status.phase");
	struct pod pod = { object_text(arena, object, "metadata.name"),
		object_text(arena, object, "status.podIP"),
		show_value_at(object, "metadata.labels"), NULL };

	/* A pod that has ended gets no calls, and another pod may have its address by now. */
	if (strcmp(phase, "Succeeded") == 0 || strcmp(phase, "Failed") == 0)
		return;
	if (wire_bool_or(wire_get(object, "spec"), "hostNetwork", false))
		pod.address = "";
	pod.workload = pod_owner(inventory, object);
	avec_push(arena, &inventory->pods, pod);
}

static void
add_target(struct inventory *inventory, struct value object)
{
	struct arena *arena = inventory->arena;
	struct workload *w = workload_get(inventory,
	    object_text(arena, object, "spec.scaleTargetRef.kind"),
	    object_text(arena, object, "metadata.namespace"),
	    object_text(arena, object, "spec.scaleTargetRef.name"));

	w->target = object_text(arena, object, "metadata.name");
}

static enum err
read_kind(struct inventory *inventory, const struct cluster_reader *reader, size_t k,
    struct diag *diag)
{
	struct value list;
	struct str json;
	enum err e = cluster_reader_list(inventory->arena, reader, kinds[k].resource, &json, diag);

	if (e != OK)
		return kinds[k].is_route ? OK : e;
	e = value_from_json(inventory->arena, json, NULL, &list, diag);
	if (e != OK)
		return e;
	list = inventory->objects[k] = object_array(list, "items");
	for (uint32_t i = 0; i < list.len; i++)
		if (kinds[k].api_version != NULL)
			add_workload(inventory, &kinds[k], list.items[i]);
		else if (strcmp(kinds[k].kind, "Pod") == 0)
			add_pod(inventory, list.items[i]);
		else if (strcmp(kinds[k].kind, "ScalingTarget") == 0)
			add_target(inventory, list.items[i]);
	return OK;
}

enum err
inventory_read(struct arena *arena, const char *space, struct inventory **ret_inventory,
    struct diag *diag)
{
	const struct cluster_reader reader = { .namespace = space,
		.all_namespaces = space == NULL,
		.alternative = space == NULL ? ", or read one namespace with --namespace" : "" };
	struct inventory *inventory = arena_alloc(arena, sizeof(*inventory));
	const char *served = "";
	enum err e = cluster_reader_discover(arena, &reader, &served, diag);

	*inventory = (struct inventory){ .arena = arena, .space = space };
	for (size_t k = 0; e == OK && k < ARRAY_LEN(kinds); k++) {
		inventory->objects[k] = value_array(NULL, 0);
		if (cluster_reader_serves(served, kinds[k].resource))
			e = read_kind(inventory, &reader, k, diag);
	}
	if (e == OK)
		*ret_inventory = inventory;
	return e;
}

/* Matching */

static void
workloads_add(struct arena *arena, struct workloads *set, const struct workload *w)
{
	for (size_t i = 0; i < set->list.n; i++)
		if (set->list.items[i] == w)
			return;
	avec_push(arena, &set->list, w);
}

/* Returns the only workload of a set that is not empty. `subject` begins the reason. */
static struct workload_match
workloads_match(struct arena *arena, const struct workloads *set, const char *subject)
{
	struct buf reason = { 0 };

	if (set->list.n == 1 && set->list.items[0]->api_version != NULL)
		return (struct workload_match){ .workload = set->list.items[0] };
	buf_printf(&reason, "%s %s", subject, set->list.n > 1 ? "several workloads, " : "the ");
	for (size_t i = 0; i < MIN(set->list.n, (size_t)NAMED_WORKLOADS_MAX); i++)
		buf_printf(&reason, "%s%s %s/%s", i == 0 ? "" : " and ", set->list.items[i]->kind,
		    set->list.items[i]->space, set->list.items[i]->name);
	if (set->list.n > NAMED_WORKLOADS_MAX)
		buf_add_c(&reason, " and more");
	if (set->list.n == 1)
		buf_add_c(&reason, ", and not a Deployment, StatefulSet or Rollout");
	return (struct workload_match){ .reason = buf_move(arena, &reason).p };
}

/* What the labels of a series state about its pod. Any member may be NULL. */
struct pod_reference {
	const char *space, *name, *address;
};

static struct pod_reference
pod_reference_read(struct arena *arena, struct value labels)
{
	bool is_relayed = label_get(arena, labels, "exported_job") != NULL ||
	    label_get(arena, labels, "exported_instance") != NULL;
	const char *instance = label_get(arena, labels, "instance");
	struct pod_reference ref;

	for (const struct pod_label *l = pod_labels; l < pod_labels + ARRAY_LEN(pod_labels); l++) {
		ref = (struct pod_reference){ label_get(arena, labels, l->space),
			label_get(arena, labels, l->name), NULL };
		if (ref.space != NULL && ref.name != NULL && !(is_relayed && l->is_scrape_target))
			return ref;
	}
	if (is_relayed || instance == NULL || strrchr(instance, ':') == NULL)
		return (struct pod_reference){ 0 };
	instance += instance[0] == '[';
	return (struct pod_reference){ .space = label_get(arena, labels, "namespace"),
		.address = arena_strndup(arena, instance,
		    strcspn(instance, strchr(instance, ']') != NULL ? "]" : ":")) };
}

static const struct pod *
pod_find(const struct inventory *inventory, struct pod_reference ref)
{
	const char *wanted = ref.name != NULL ? ref.name : ref.address;

	for (size_t i = 0; wanted != NULL && wanted[0] != '\0' && i < inventory->pods.n; i++) {
		const struct pod *pod = &inventory->pods.items[i];

		if (strcmp(ref.name != NULL ? pod->name : pod->address, wanted) == 0 &&
		    (ref.space == NULL || strcmp(pod->workload->space, ref.space) == 0))
			return pod;
	}
	return NULL;
}

const struct workload *
inventory_pod_workload(const struct inventory *inventory, struct value labels)
{
	const struct pod *pod = pod_find(inventory, pod_reference_read(inventory->arena, labels));

	return pod != NULL ? pod->workload : NULL;
}

struct workload_match
inventory_match_series(const struct inventory *inventory, struct value series)
{
	struct arena *arena = inventory->arena;
	VEC(struct pod_reference) unknown = { 0 };
	struct workloads set = { 0 };

	for (uint32_t i = 0; i < series.len; i++) {
		struct pod_reference ref = pod_reference_read(arena,
		    wire_get(series.items[i], "metric"));
		const struct pod *pod = pod_find(inventory, ref);

		if (pod != NULL)
			workloads_add(arena, &set, pod->workload);
		else
			avec_push(arena, &unknown, ref);
	}
	if (set.list.n == 0)
		return (struct workload_match){ .reason = "its labels name no pod of the cluster",
			.is_absent = true };
	/* An unknown pod of the same namespace has just started or ended. */
	for (size_t i = 0; set.list.n == 1 && i < unknown.n; i++)
		if (unknown.items[i].space == NULL ||
		    strcmp(unknown.items[i].space, set.list.items[0]->space) != 0)
			return (struct workload_match){
				.reason =
				    "the labels of some of its series name no pod of the cluster"
			};
	return workloads_match(arena, &set, "it comes from");
}

/* A Service without a selector selects nothing. */
static bool
selects(struct value selector, struct value labels)
{
	return row_labels_match(selector, labels) && selector.len != 0;
}

/* Pods come before templates. A workload without pods, such as the idle half of a blue-green
 * deployment, takes no share of the calls. */
static struct workload_match
match_selector(const struct inventory *inventory, const char *space, struct value selector,
    const char *subject)
{
	struct arena *arena = inventory->arena;
	struct workloads set = { 0 };
	bool has_pods;

	for (size_t i = 0; i < inventory->pods.n; i++) {
		const struct pod *pod = &inventory->pods.items[i];

		if (strcmp(pod->workload->space, space) == 0 && selects(selector, pod->labels))
			workloads_add(arena, &set, pod->workload);
	}
	has_pods = set.list.n != 0;
	for (size_t i = 0; !has_pods && i < inventory->workloads.n; i++) {
		const struct workload *w = inventory->workloads.items[i];

		if (strcmp(w->space, space) == 0 && selects(selector, w->pod_labels))
			workloads_add(arena, &set, w);
	}
	if (set.list.n == 0)
		return (struct workload_match){ .reason = arena_printf(arena, "%s no workload",
						    subject) };
	return workloads_match(arena, &set, subject);
}

struct workload_match
inventory_match_service(const struct inventory *inventory, const char *space, const char *name)
{
	struct value services = inventory_objects(inventory, "Service");
	const char *title = arena_printf(inventory->arena, "the Service %s/%s", space, name);

	for (uint32_t i = 0; i < services.len; i++) {
		struct value metadata = wire_get(services.items[i], "metadata");

		if (str_eq_c(wire_str_or(metadata, "name", STR("")), name) &&
		    str_eq_c(wire_str_or(metadata, "namespace", STR("")), space))
			return match_selector(inventory, space,
			    show_value_at(services.items[i], "spec.selector"),
			    arena_printf(inventory->arena, "%s selects", title));
	}
	return (struct workload_match){ .reason = arena_printf(inventory->arena,
					    "%s does not exist", title),
		.is_absent = true };
}

struct workload_match
inventory_match_name(const struct inventory *inventory, const char *kind, const char *space,
    const char *name)
{
	struct workloads set = { 0 };

	for (size_t i = 0; i < inventory->workloads.n; i++)
		if (workload_is(inventory->workloads.items[i], kind, space, name))
			workloads_add(inventory->arena, &set, inventory->workloads.items[i]);
	if (set.list.n == 0)
		return (struct workload_match){ .reason = "no workload has this name",
			.is_absent = true };
	return workloads_match(inventory->arena, &set, "it names");
}
