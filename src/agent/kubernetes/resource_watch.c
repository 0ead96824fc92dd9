/* Resolves the KIND of a key through discovery, and runs one reference-counted informer
 * for each resource in use. */
#include "agent/kubernetes/resource_watch.h"

#include "agent/kubernetes/invalidation.h"

struct cached_object {
	char *reference;
	struct workload_object fields;
	char *error; /* Why there are no fields, or NULL. */
};

static void
cached_object_free(struct cached_object *object)
{
	if (object == NULL)
		return;
	workload_object_fini(&object->fields);
	mem_free(object->error);
	mem_free(object->reference);
	mem_free(object);
}

/* Removes the object NAMESPACE/NAME and marks its entries. Returns its reference, which
 * the caller frees. */
static char *
evict(struct resource_watch *watch, struct str key)
{
	size_t name_at = (size_t)(str_find(key, STR("/"), 0) + 1);
	char *reference = workload_reference(str_from_c(watch->api_version),
	    str_from_c(watch->kind), str_from(key.p, name_at - (name_at != 0)),
	    str_from(key.p + name_at, key.len - name_at));
	struct workload_entry *entry = map_get(&watch->workloads->by_reference,
	    str_from_c(reference));

	cached_object_free(map_delete(&watch->objects, str_from_c(reference)));
	for (; entry != NULL; entry = entry->next_alias) {
		entry->scale_current = false;
		workload_invalidate(entry);
	}
	return reference;
}

/* Replaces the object NAMESPACE/NAME with an empty one. */
static struct cached_object *
replace(struct resource_watch *watch, struct str key)
{
	struct cached_object *object = mem_zalloc(sizeof(*object));

	object->reference = evict(watch, key);
	(void)map_put(&watch->objects, str_from_c(object->reference), object);
	return object;
}

static void
on_upsert(void *owner, struct str key, struct value from)
{
	workload_object_read(&replace(owner, key)->fields, from);
}

static void
on_too_large(void *owner, struct str key, struct value identity, const char *message)
{
	UNUSED(identity);
	replace(owner, key)->error = mem_strdup(message);
}

static void
on_deleted(void *owner, struct str key)
{
	mem_free(evict(owner, key));
}

static void
on_synced(void *owner, const char *namespace)
{
	const struct resource_watch *watch = owner;

	UNUSED(namespace);
	workloads_invalidate(watch->workloads, NULL);
}

static void
on_error(void *owner, const char *namespace, enum err e, const char *message)
{
	const struct resource_watch *watch = owner;

	UNUSED(namespace);
	UNUSED(message);
	if (e == ERR_NOTFOUND)
		k8s_discovery_refresh(watch->workloads->discovery);
	workloads_invalidate(watch->workloads, NULL);
}

static struct resource_watch *
get_watch(struct workloads *workloads, const struct k8s_resource *resource)
{
	struct resource_watch *watch;
	struct buf id = { 0 };

	buf_printf(&id, "%s/%s", resource->api_version, resource->plural);
	watch = map_get(&workloads->watches, buf_str(&id));
	if (watch != NULL) {
		buf_fini(&id);
		return watch;
	}
	watch = mem_zalloc(sizeof(*watch));
	watch->workloads = workloads;
	watch->id = buf_take(&id);
	watch->api_version = mem_strdup(resource->api_version);
	watch->kind = mem_strdup(resource->kind);
	watch->plural = mem_strdup(resource->plural);
	watch->built_in = strcmp(resource->group, "apps") == 0;
	watch->informer = k8s_informer_new(workloads->client,
	    &(struct k8s_informer_config){ .api_version = watch->api_version,
		.resource = watch->plural,
		.fields = workload_object_fields,
		.namespaces = workloads->namespaces,
		.upsert = on_upsert,
		.deleted = on_deleted,
		.synced = on_synced,
		.too_large = on_too_large,
		.error = on_error,
		.owner = watch });
	(void)map_put(&workloads->watches, str_from_c(watch->id), watch);
	return watch;
}

static void
watch_free(struct resource_watch *watch)
{
	struct map_entry *e;

	(void)map_delete(&watch->workloads->watches, str_from_c(watch->id));
	k8s_informer_free(watch->informer);
	for (size_t i = 0; (e = map_next(&watch->objects, &i)) != NULL;)
		cached_object_free(e->data);
	map_fini(&watch->objects);
	mem_free(watch->id);
	mem_free(watch->api_version);
	mem_free(watch->kind);
	mem_free(watch->plural);
	mem_free(watch);
}

void
resource_watch_release(struct workload_entry *entry)
{
	struct map *index = &entry->workloads->by_reference;
	struct workload_entry *first, **link = &first;

	if (entry->watch == NULL)
		return;
	first = map_delete(index, str_from_c(entry->reference));
	while (*link != entry)
		link = &(*link)->next_alias;
	*link = entry->next_alias;
	if (first != NULL)
		(void)map_put(index, str_from_c(first->reference), first);
	workloads_invalidate(entry->workloads, entry->reference);
	if (--entry->watch->n_users == 0)
		watch_free(entry->watch);
	mem_free(entry->reference);
	entry->reference = NULL;
	entry->watch = NULL;
}

/* Attaches the entry to the watch of the resource that serves its kind now. */
static enum err
resolve(struct workload_entry *entry, struct diag *diag)
{
	struct workloads *workloads = entry->workloads;
	const struct k8s_resource *resource;
	struct resource_watch *watch;
	struct workload_key key;
	enum err e = workload_key_parse(str_from_c(entry->public.key), &key, diag);

	if (e != OK)
		return e;
	e = k8s_discovery_find_scalable(workloads->discovery, key.kind, &resource, diag);
	if (e != OK)
		return e;
	watch = get_watch(workloads, resource);
	if (watch == entry->watch)
		return OK;
	resource_watch_release(entry);
	watch->n_users++;
	entry->watch = watch;
	entry->scale_current = false;
	entry->reference = workload_reference(str_from_c(watch->api_version),
	    str_from_c(watch->kind), key.namespace, key.name);
	workloads_invalidate(workloads, entry->reference);
	entry->next_alias = map_delete(&workloads->by_reference, str_from_c(entry->reference));
	(void)map_put(&workloads->by_reference, str_from_c(entry->reference), entry);
	return OK;
}

enum err
resource_watch_get(struct workload_entry *entry, const struct workload_object **ret,
    struct diag *diag)
{
	struct str namespace = str_from_c(entry->public.namespace);
	const struct cached_object *object;
	enum err e = OK;

	/* A CRD can be removed, or stop serving a version. */
	if (entry->watch == NULL ||
	    k8s_informer_status(entry->watch->informer, namespace, NULL) == ERR_NOTFOUND)
		e = resolve(entry, diag);
	if (e == OK)
		e = k8s_informer_status(entry->watch->informer, namespace, diag);
	if (e != OK)
		return e;
	object = map_get(&entry->watch->objects, str_from_c(entry->reference));
	if (object != NULL && object->error != NULL)
		return err_set(diag, ERR_LIMIT, "%s", object->error);
	*ret = object == NULL ? NULL : &object->fields;
	return OK;
}
