/* Index from workloads to the HorizontalPodAutoscalers and KEDA ScaledObjects that scale
 * them, kept current by informers. */
#include "agent/kubernetes/autoscalers.h"

#include "agent/kubernetes/invalidation.h"

static const struct autoscaler_kind {
	const char *api_version, *kind, *plural;
	bool optional; /* Its CRD may be absent. The informer then keeps trying. */
	bool pausable; /* It obeys KEDA's annotations. */
} kinds[] = {
	{ "autoscaling/v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers", false, false },
	{ "keda.sh/v1alpha1", "ScaledObject", "scaledobjects", true, true },
};

struct autoscaler {
	char *key, *title;
	struct autoscaler_object fields;
	struct autoscaler *next; /* Another one of the same workload. */
};

struct autoscaler_watch {
	struct autoscalers *autoscalers;
	const struct autoscaler_kind *kind;
	struct k8s_informer *informer;
	struct map objects; /* NAMESPACE/NAME to struct autoscaler. */
};

struct autoscalers {
	struct workloads *workloads;
	struct autoscaler_watch watches[ARRAY_LEN(kinds)];
	struct map by_workload; /* Reference to the first of its autoscalers. */
};

static void
on_deleted(void *owner, struct str key)
{
	struct autoscaler_watch *watch = owner;
	struct map *index = &watch->autoscalers->by_workload;
	struct autoscaler *autoscaler = map_delete(&watch->objects, key);
	struct autoscaler *first, **link = &first;

	if (autoscaler == NULL)
		return;
	first = map_delete(index, str_from_c(autoscaler->fields.reference));
	while (*link != autoscaler)
		link = &(*link)->next;
	*link = autoscaler->next;
	if (first != NULL)
		(void)map_put(index, str_from_c(first->fields.reference), first);
	workloads_invalidate(watch->autoscalers->workloads, autoscaler->fields.reference);
	mem_free(autoscaler->fields.reference);
	mem_free(autoscaler->title);
	mem_free(autoscaler->key);
	mem_free(autoscaler);
}

static void
on_upsert(void *owner, struct str key, struct value object)
{
	struct autoscaler_watch *watch = owner;
	struct map *index = &watch->autoscalers->by_workload;
	struct autoscaler_object fields = autoscaler_object_read(object);
	struct autoscaler *autoscaler;
	struct str name = k8s_string(object, "metadata.name");
	struct buf title = { 0 };

	on_deleted(watch, key);
	/* A paused ScaledObject only serves metrics. Its HPA, which gets the same annotations,
	 * counts until KEDA has stopped scaling and deleted it. */
	if (fields.handed_over && watch->kind->pausable) {
		mem_free(fields.reference);
		return;
	}
	autoscaler = mem_zalloc(sizeof(*autoscaler));
	buf_printf(&title, "%s " STR_FMT, watch->kind->kind, STR_ARG(name));
	autoscaler->title = buf_take(&title);
	autoscaler->key = mem_memdup0(key.p, key.len);
	autoscaler->fields = fields;
	autoscaler->next = map_delete(index, str_from_c(autoscaler->fields.reference));
	(void)map_put(index, str_from_c(autoscaler->fields.reference), autoscaler);
	(void)map_put(&watch->objects, str_from(autoscaler->key, key.len), autoscaler);
	workloads_invalidate(watch->autoscalers->workloads, autoscaler->fields.reference);
}

static void
on_synced(void *owner, const char *namespace)
{
	const struct autoscaler_watch *watch = owner;

	UNUSED(namespace);
	workloads_invalidate(watch->autoscalers->workloads, NULL);
}

static void
remove_all(struct autoscaler_watch *watch)
{
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&watch->objects, &i)) != NULL;)
		on_deleted(watch, e->key);
}

static void
on_error(void *owner, const char *namespace, enum err e, const char *message)
{
	struct autoscaler_watch *watch = owner;

	UNUSED(namespace);
	UNUSED(message);
	/* The CRD was removed while the watch was down. */
	if (e == ERR_NOTFOUND && watch->kind->optional && watch->objects.n != 0) {
		remove_all(watch);
		k8s_informer_resync(watch->informer);
	}
	workloads_invalidate(watch->autoscalers->workloads, NULL);
}

/* Returns true if the error `e` of an informer means that its CRD is not installed. */
static bool
is_absent(const struct autoscaler_watch *watch, enum err e)
{
	struct k8s_discovery *discovery = watch->autoscalers->workloads->discovery;
	const struct k8s_resource *resource;

	if (!watch->kind->optional)
		return false;
	/* The API server authorizes a request before it looks up the resource. */
	if (e == ERR_DENIED)
		e = k8s_discovery_find_kind(discovery, str_from_c(watch->kind->api_version),
		    str_from_c(watch->kind->kind), &resource, NULL);
	return e == ERR_NOTFOUND;
}

enum err
autoscalers_status(const struct autoscalers *autoscalers, const char *namespace, struct diag *diag)
{
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
		const struct autoscaler_watch *watch = &autoscalers->watches[i];
		enum err e = k8s_informer_status(watch->informer, str_from_c(namespace), NULL);

		if (e != OK && !is_absent(watch, e))
			return k8s_informer_status(watch->informer, str_from_c(namespace), diag);
	}
	return OK;
}

/* Orders the autoscalers of a workload. A ScaledObject speaks for the HPA that it owns. */
static bool
precedes(const struct autoscaler *a, const struct autoscaler *b)
{
	if (a->fields.generated != b->fields.generated)
		return b->fields.generated;
	if (a->fields.follows != b->fields.follows)
		return b->fields.follows;
	return strcmp(a->title, b->title) < 0;
}

const char *
autoscalers_find(const struct autoscalers *autoscalers, const char *reference, bool *ret_follows)
{
	const struct autoscaler *best = map_get(&autoscalers->by_workload, str_from_c(reference));

	for (const struct autoscaler *other = best; other != NULL; other = other->next)
		if (precedes(other, best))
			best = other;
	*ret_follows = best != NULL && best->fields.follows;
	return best == NULL ? "" : best->title;
}

struct autoscalers *
autoscalers_new(struct workloads *workloads)
{
	struct autoscalers *autoscalers = mem_zalloc(sizeof(*autoscalers));

	autoscalers->workloads = workloads;
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
		struct autoscaler_watch *watch = &autoscalers->watches[i];

		watch->autoscalers = autoscalers;
		watch->kind = &kinds[i];
		watch->informer = k8s_informer_new(workloads->client,
		    &(struct k8s_informer_config){ .api_version = kinds[i].api_version,
			.resource = kinds[i].plural,
			.fields = autoscaler_object_fields,
			.namespaces = workloads->namespaces,
			.upsert = on_upsert,
			.deleted = on_deleted,
			.synced = on_synced,
			.error = on_error,
			.owner = watch });
	}
	return autoscalers;
}

void
autoscalers_free(struct autoscalers *autoscalers)
{
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
		k8s_informer_free(autoscalers->watches[i].informer);
		remove_all(&autoscalers->watches[i]);
		map_fini(&autoscalers->watches[i].objects);
	}
	map_fini(&autoscalers->by_workload);
	mem_free(autoscalers);
}
