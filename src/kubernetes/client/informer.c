/* List and watch, as described under "Efficient detection of changes" in the
 * Kubernetes API concepts. One reflector follows each namespace.
 *
 * A watch that ends resumes from the last version. Any failure leads to a new
 * list, which finds deletions by mark and sweep. So does a timer, because a watch
 * from a version in the future, after a restore of etcd, just stays silent. */
#include "kubernetes/client/informer.h"

#include <stdio.h>

#include "base/backoff.h"
#include "kubernetes/client/protocol.h"
#include "net/net.h"

enum {
	WATCH_MIN_S = 300, /* A watch lasts up to twice as long. */
	WATCH_GRACE_S = 15, /* for the server to end it first */
	WATCH_HEALTHY_MS = 2000, /* A watch of this age resets the backoff. */
	RELIST_MS = 15 * 60 * 1000, /* checked when a watch ends */
	RELIST_SKIPPED_MS = 60 * 1000, /* at the earliest, for objects that may fit now */
	OBJECT_BYTES_MIN = 1024, /* an object's entries in the informer and in its user */
	LABEL_BYTES = 160, /* a label's entries in an index, which dwarf its JSON */
	BACKOFF_MIN_MS = 250,
	BACKOFF_MAX_MS = 8000,
	BACKOFF_REFUSED_MAX_MS = 30000, /* A missing CRD or role can be permanent. */
};

struct known_object {
	uint64_t uid, version; /* keyed hashes; version 0 forces an upsert */
	uint64_t list; /* the last list that had the object */
	size_t bytes; /* charged to its namespace */
	bool reported; /* The informer's user knows it. */
	char key[];
};

/* The objects of one namespace, or of the cluster scope. It exists while there are any. */
struct namespace_usage {
	size_t bytes;
	struct map too_large; /* of struct known_object; the user has no callback for them */
	char *overflow; /* the key of an object for which there was no room, or NULL */
	uint64_t overflow_list; /* the last list during or after which that happened */
	bool incomplete; /* as last reported */
	char name[];
};

struct reflector {
	struct k8s_informer *informer;
	const char *namespace;
	struct net_timer *timer; /* starts the next call, in place of any current one */
	struct k8s_call *call;
	struct map objects; /* of struct known_object */
	struct map usage; /* of struct namespace_usage */
	struct buf version; /* where to resume; empty if a list is next */
	uint64_t lists, listed_ms, started_ms, backoff_ms;
	bool resync;
	struct diag status;
};

struct k8s_informer {
	struct k8s_client *client;
	struct k8s_informer_config config;
	struct arena *arena; /* owns the informer, its strings and its reflectors */
	struct map reflectors; /* by namespace */
	bool in_use, freed; /* A callback's k8s_informer_free() is deferred. */
};

static uint64_t
now_ms(const struct reflector *r)
{
	return uv_now(k8s_client_loop(r->informer->client));
}

static void
informer_release(struct k8s_informer *informer)
{
	informer->in_use = false;
	if (informer->freed)
		k8s_informer_free(informer);
}

/* Ends the current call, and schedules the next with exponential backoff. */
static void
reflector_retry(struct reflector *r, uint64_t max_ms)
{
	uint64_t ms = MIN(r->backoff_ms, max_ms);

	k8s_call_cancel(r->call);
	r->call = NULL;
	net_timer_start(r->timer, 1 + backoff_jitter(ms - ms / 3, ms), 0);
	r->backoff_ms = MAX(2 * ms, (uint64_t)BACKOFF_MIN_MS);
}

static void
reflector_fail(struct reflector *r, enum err e, const char *message)
{
	const struct k8s_informer_config *config = &r->informer->config;

	/* ERR_BUSY is reserved for the time before the first result. */
	err_set(&r->status, e == ERR_BUSY ? ERR_IO : e, "%s", message);
	buf_clear(&r->version);
	reflector_retry(r,
	    e == ERR_IO || e == ERR_TIMEOUT ? BACKOFF_MAX_MS : BACKOFF_REFUSED_MAX_MS);
	if (config->error != NULL && !r->informer->freed)
		config->error(config->owner, r->namespace, r->status.code, message);
}

/* -- Namespaces ------------------------------------------------------------ */

static struct namespace_usage *
usage_get(struct reflector *r, struct str key)
{
	struct str name = str_from(key.p, (size_t)MAX(str_find(key, STR("/"), 0), 0));
	struct namespace_usage *usage = map_get(&r->usage, name);

	if (usage == NULL) {
		usage = mem_zalloc(sizeof(*usage) + name.len + 1);
		memcpy(usage->name, name.p, name.len);
		map_put(&r->usage, str_from(usage->name, name.len), usage);
	}
	return usage;
}

static void
usage_free(struct namespace_usage *usage)
{
	map_fini(&usage->too_large);
	mem_free(usage->overflow);
	mem_free(usage);
}

static enum err
describe_too_large(const struct k8s_informer_config *config, struct str key, struct diag *diag)
{
	return err_set(diag, ERR_LIMIT,
	    "%s " STR_FMT
	    " is skipped, because the fields that Regent reads exceed %zu KiB: make it smaller, or "
	    "delete it",
	    config->resource, STR_ARG(key),
	    (config->fields_max != 0 ? config->fields_max : K8S_FIELDS_MAX) >> 10);
}

static enum err
usage_status(const struct reflector *r, const struct namespace_usage *usage, struct diag *diag)
{
	size_t i = 0;

	if (usage != NULL && usage->overflow != NULL)
		return err_set(diag, ERR_LIMIT,
		    "%s %s and others are skipped, because those of its namespace need more than "
		    "%d MiB: delete some, or use more namespaces",
		    r->informer->config.resource, usage->overflow, K8S_NAMESPACE_BYTES_MAX >> 20);
	return usage == NULL || usage->too_large.n == 0 ?
	    OK :
	    describe_too_large(&r->informer->config, map_next(&usage->too_large, &i)->key, diag);
}

/* Reports a change of the namespace's status, and frees `usage` if it is empty. */
static void
usage_settle(struct reflector *r, struct namespace_usage *usage)
{
	const struct k8s_informer_config *config = &r->informer->config;
	bool incomplete = usage->overflow != NULL || usage->too_large.n != 0;
	bool changed = incomplete != usage->incomplete && !r->informer->freed;
	struct diag diag;

	usage->incomplete = incomplete;
	if (changed && incomplete && config->error != NULL) {
		diag = (struct diag){ 0 };
		config->error(config->owner, usage->name, usage_status(r, usage, &diag), diag.text);
	}
	if (changed && !incomplete && config->synced != NULL && r->status.code == OK)
		config->synced(config->owner, usage->name);
	if (usage->bytes == 0 && !incomplete)
		usage_free(map_delete(&r->usage, str_from_c(usage->name)));
}

/* -- Objects --------------------------------------------------------------- */

static uint64_t
hash_field(struct value object, const char *path)
{
	struct str text = k8s_string(object, path);

	return text.len > 0 ? hash_bytes(text.p, text.len) : 0;
}

static void
reflector_delete(struct reflector *r, struct str key)
{
	struct known_object *known = map_delete(&r->objects, key);
	struct namespace_usage *usage;

	if (known == NULL)
		return;
	usage = usage_get(r, key);
	usage->bytes -= known->bytes;
	map_delete(&usage->too_large, key);
	if (known->reported && !r->informer->freed)
		r->informer->config.deleted(r->informer->config.owner, key);
	usage_settle(r, usage);
	mem_free(known);
}

/* Charges an object's current size to its namespace. Returns false if there is no room. */
static bool
reflector_charge(struct reflector *r, struct namespace_usage *usage, struct str key, size_t before,
    size_t now)
{
	if (usage->bytes - before + now <= K8S_NAMESPACE_BYTES_MAX) {
		usage->bytes += now - before;
		return true;
	}
	if (usage->overflow == NULL)
		usage->overflow = mem_memdup0(key.p, key.len);
	usage->overflow_list = r->lists;
	return false;
}

/* Passes a new version of an object to the informer's user. */
static void
reflector_report(struct reflector *r, struct namespace_usage *usage, struct known_object *known,
    const struct k8s_item *item)
{
	const struct k8s_informer_config *config = &r->informer->config;
	struct str key = str_from_c(known->key);

	map_delete(&usage->too_large, key);
	if (item->too_large && config->too_large == NULL) {
		map_put(&usage->too_large, key, known);
		return;
	}
	known->reported = true;
	if (item->too_large) {
		struct diag diag = { 0 };

		describe_too_large(config, key, &diag);
		config->too_large(config->owner, key, item->object, diag.text);
	} else {
		config->upsert(config->owner, key, item->object);
	}
}

static void
reflector_upsert(struct reflector *r, struct str key, const struct k8s_item *item)
{
	struct known_object *known = map_get(&r->objects, key);
	uint64_t uid = hash_field(item->object, "metadata.uid");
	uint64_t version = hash_field(item->object, "metadata.resourceVersion");
	struct value labels = k8s_field(item->object, "metadata.labels");
	size_t bytes = MAX(item->bytes +
		(labels.tag == VALUE_OBJECT ? labels.len : 0) * (size_t)LABEL_BYTES,
	    (size_t)OBJECT_BYTES_MIN);
	struct namespace_usage *usage;

	if (known != NULL && known->uid != uid) {
		reflector_delete(r, key);
		known = NULL;
	}
	if (known == NULL && r->objects.n >= K8S_INFORMER_OBJECTS_MAX) {
		struct diag diag = { 0 };

		err_set(&diag, ERR_LIMIT, "cannot watch more than %d %s: set kubernetes-namespaces",
		    K8S_INFORMER_OBJECTS_MAX, r->informer->config.resource);
		reflector_fail(r, diag.code, diag.text);
		return;
	}
	if (known != NULL)
		known->list = r->lists;
	if ((known != NULL && version != 0 && known->version == version) || r->informer->freed)
		return;
	/* The user may still hold an earlier version of an object that is too large. */
	if (item->too_large)
		bytes = known != NULL ? known->bytes : OBJECT_BYTES_MIN;
	usage = usage_get(r, key);
	if (reflector_charge(r, usage, key, known != NULL ? known->bytes : 0, bytes)) {
		if (known == NULL) {
			known = mem_zalloc(sizeof(*known) + key.len + 1);
			memcpy(known->key, key.p, key.len);
			map_put(&r->objects, str_from(known->key, key.len), known);
		}
		known->uid = uid;
		known->version = version;
		known->list = r->lists;
		known->bytes = bytes;
		reflector_report(r, usage, known, item);
	}
	usage_settle(r, usage);
}

/* Objects without room are not remembered, so only a list can find them again. */
static void
reflector_relist_if_overflowed(struct reflector *r, struct str namespace)
{
	const struct namespace_usage *usage = map_get(&r->usage, namespace);
	uint64_t age_ms = MIN(now_ms(r) - r->listed_ms, (uint64_t)RELIST_SKIPPED_MS);

	if (usage == NULL || usage->overflow == NULL || r->resync)
		return;
	r->resync = true;
	net_timer_start(r->timer, 1 + RELIST_SKIPPED_MS - age_ms, 0);
}

/* Applies a change. The reflector may be freed when this returns. */
static void
reflector_apply(struct reflector *r, const struct k8s_item *item, bool deleted)
{
	struct str namespace = k8s_string(item->object, "metadata.namespace");
	struct str name = k8s_string(item->object, "metadata.name");
	struct buf key = { 0 };

	buf_printf(&key, STR_FMT "%s" STR_FMT, STR_ARG(namespace), namespace.len > 0 ? "/" : "",
	    STR_ARG(name));
	r->informer->in_use = true;
	if (name.len == 0 || name.p[0] == '\0') {
		reflector_fail(r, ERR_SYNTAX, "the API server sent an object without a name");
	} else if (deleted) {
		reflector_relist_if_overflowed(r, namespace);
		reflector_delete(r, str_from_c(buf_cstr(&key)));
	} else {
		reflector_upsert(r, str_from_c(buf_cstr(&key)), item);
	}
	buf_fini(&key);
	informer_release(r->informer);
}

static void
reflector_set_version(struct reflector *r, struct value object)
{
	buf_clear(&r->version);
	buf_add_str(&r->version, k8s_string(object, "metadata.resourceVersion"));
}

/* -- List ------------------------------------------------------------------ */

static void
on_list_item(void *owner, const struct k8s_item *item)
{
	reflector_apply(owner, item, false);
}

static void
reflector_synced(struct reflector *r)
{
	const struct k8s_informer_config *config = &r->informer->config;
	bool was_synced = r->status.code == OK;
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&r->objects, &i)) != NULL;)
		if (((struct known_object *)entry->data)->list != r->lists)
			reflector_delete(r, entry->key);
	for (size_t i = 0; (entry = map_next(&r->usage, &i)) != NULL;) {
		struct namespace_usage *usage = entry->data;

		if (usage->overflow == NULL || usage->overflow_list == r->lists)
			continue;
		mem_free(usage->overflow);
		usage->overflow = NULL;
		usage_settle(r, usage);
	}
	r->status.code = OK;
	r->listed_ms = now_ms(r);
	net_timer_start(r->timer, 1, 0);
	if (!was_synced && config->synced != NULL && !r->informer->freed)
		config->synced(config->owner, r->namespace);
}

static void
on_list_end(void *owner, const struct k8s_response *response)
{
	struct reflector *r = owner;

	r->call = NULL;
	r->informer->in_use = true;
	reflector_set_version(r, response->object);
	if (response->e != OK)
		reflector_fail(r, response->e, response->error);
	else if (r->version.len == 0)
		reflector_fail(r, ERR_SYNTAX,
		    "the API server sent a list without a resourceVersion, so the resource cannot "
		    "be watched");
	else
		reflector_synced(r);
	informer_release(r->informer);
}

/* -- Watch ----------------------------------------------------------------- */

static void
on_watch_event(void *owner, const struct k8s_item *event)
{
	struct str type = k8s_string(event->object, "type");
	struct k8s_item item = { k8s_field(event->object, "object"), event->bytes,
		event->too_large };

	/* A BOOKMARK looks like an empty object, and only its version counts. */
	reflector_set_version(owner, item.object);
	if (str_eq_c(type, "ADDED") || str_eq_c(type, "MODIFIED"))
		reflector_apply(owner, &item, false);
	else if (str_eq_c(type, "DELETED"))
		reflector_apply(owner, &item, true);
}

static void
on_watch_end(void *owner, const struct k8s_response *response)
{
	struct reflector *r = owner;
	/* Proxies cut idle streams. If the server is gone, the next watch fails. */
	bool interrupted = response->status == 200 &&
	    (response->e == ERR_IO || response->e == ERR_TIMEOUT);

	r->call = NULL;
	r->informer->in_use = true;
	if (response->status == 200 && now_ms(r) - r->started_ms >= WATCH_HEALTHY_MS)
		r->backoff_ms = 0;
	if (response->e == ERR_STALE || now_ms(r) - r->listed_ms >= RELIST_MS)
		buf_clear(&r->version);
	if (response->e == OK || response->e == ERR_STALE || interrupted)
		reflector_retry(r, BACKOFF_MAX_MS);
	else
		reflector_fail(r, response->e, response->error);
	informer_release(r->informer);
}

static void
reflector_forget_versions(struct reflector *r)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&r->objects, &i)) != NULL;)
		((struct known_object *)entry->data)->version = 0;
	buf_clear(&r->version);
	r->resync = false;
}

/* Starts the next list or watch. */
static void
reflector_start(void *owner)
{
	struct reflector *r = owner;
	struct k8s_informer *informer = r->informer;
	unsigned timeout_s = WATCH_MIN_S + (unsigned)(rng_os_u64() % WATCH_MIN_S);
	char timeout[16];
	const char *query[] = { "resourceVersion", buf_cstr(&r->version), "allowWatchBookmarks",
		"true", "timeoutSeconds", timeout, NULL };
	struct k8s_request request = { .verb = K8S_LIST,
		.api_version = informer->config.api_version,
		.namespace = r->namespace,
		.resource = informer->config.resource,
		.label_selector = informer->config.label_selector,
		.field_selector = informer->config.field_selector,
		.fields = informer->config.fields,
		.fields_max = informer->config.fields_max,
		.item = on_list_item,
		.fn = on_list_end,
		.owner = r };
	struct diag diag = { 0 };

	k8s_call_cancel(r->call);
	r->call = NULL;
	if (r->resync)
		reflector_forget_versions(r);
	if (r->version.len == 0) {
		r->lists++;
	} else {
		(void)snprintf(timeout, sizeof(timeout), "%u", timeout_s);
		request.verb = K8S_WATCH;
		request.query = query;
		request.timeout_ms = (timeout_s + WATCH_GRACE_S) * 1000;
		request.item = on_watch_event;
		request.fn = on_watch_end;
	}
	r->started_ms = now_ms(r);
	informer->in_use = true;
	if (k8s_call(informer->client, &request, &r->call, &diag) != OK)
		reflector_fail(r, diag.code, diag.text);
	informer_release(informer);
}

/* -- The informer ---------------------------------------------------------- */

static void
informer_add_namespace(struct k8s_informer *informer, struct str namespace)
{
	struct reflector *r = arena_zalloc(informer->arena, sizeof(*r));

	r->informer = informer;
	r->namespace = arena_strndup(informer->arena, namespace.p, namespace.len);
	r->backoff_ms = BACKOFF_MIN_MS;
	err_set(&r->status, ERR_BUSY, "waiting for the API server to list %s",
	    informer->config.resource);
	r->timer = net_timer_new(k8s_client_loop(informer->client), reflector_start, r);
	net_timer_start(r->timer, 1, 0);
	map_put(&informer->reflectors, str_from_c(r->namespace), r);
}

struct k8s_informer *
k8s_informer_new(struct k8s_client *client, const struct k8s_informer_config *config)
{
	struct arena *arena = arena_new();
	struct k8s_informer *informer = arena_zalloc(arena, sizeof(*informer));
	struct k8s_informer_config *copy = &informer->config;
	const char **strings[] = { &copy->api_version, &copy->resource, &copy->namespaces,
		&copy->label_selector, &copy->field_selector };

	informer->client = client;
	informer->arena = arena;
	*copy = *config;
	for (size_t i = 0; i < ARRAY_LEN(strings); i++)
		*strings[i] = arena_strdup(arena, k8s_text(*strings[i]));
	for (const char *p = copy->namespaces; *p != '\0'; p += strspn(p, ", ")) {
		struct str namespace = str_from(p, strcspn(p, ", "));

		if (namespace.len > 0 && !map_has(&informer->reflectors, namespace))
			informer_add_namespace(informer, namespace);
		p += namespace.len;
	}
	if (informer->reflectors.n == 0)
		informer_add_namespace(informer, STR(""));
	return informer;
}

void
k8s_informer_free(struct k8s_informer *informer)
{
	struct map_entry *entry, *object;

	if (informer == NULL)
		return;
	informer->freed = true;
	if (informer->in_use)
		return;
	for (size_t i = 0; (entry = map_next(&informer->reflectors, &i)) != NULL;) {
		struct reflector *r = entry->data;

		k8s_call_cancel(r->call);
		net_timer_free(r->timer);
		for (size_t j = 0; (object = map_next(&r->objects, &j)) != NULL;)
			mem_free(object->data);
		map_fini(&r->objects);
		for (size_t j = 0; (object = map_next(&r->usage, &j)) != NULL;)
			usage_free(object->data);
		map_fini(&r->usage);
		buf_fini(&r->version);
	}
	map_fini(&informer->reflectors);
	arena_free(informer->arena);
}

/* An empty `namespace` stands for all. */
static enum err
reflector_status(const struct reflector *r, struct str namespace, struct diag *diag)
{
	struct map_entry *entry;
	enum err e = OK;

	if (r->status.code != OK)
		return err_set(diag, r->status.code, "%s", r->status.text);
	if (namespace.len > 0)
		return usage_status(r, map_get(&r->usage, namespace), diag);
	for (size_t i = 0; e == OK && (entry = map_next(&r->usage, &i)) != NULL;)
		e = usage_status(r, entry->data, diag);
	return e;
}

enum err
k8s_informer_status(const struct k8s_informer *informer, struct str namespace, struct diag *diag)
{
	struct map_entry *entry;
	enum err e = OK;

	if (namespace.len > 0 && !map_has(&informer->reflectors, STR(""))) {
		const struct reflector *r = map_get(&informer->reflectors, namespace);

		return r != NULL ? reflector_status(r, namespace, diag) :
				   err_set(diag, ERR_INVAL,
				       "the agent does not watch the namespace " STR_FMT
				       ": add it to kubernetes-namespaces",
				       STR_ARG(namespace));
	}
	for (size_t i = 0; e == OK && (entry = map_next(&informer->reflectors, &i)) != NULL;)
		e = reflector_status(entry->data, namespace, diag);
	return e;
}

void
k8s_informer_resync(struct k8s_informer *informer)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&informer->reflectors, &i)) != NULL;) {
		struct reflector *r = entry->data;

		/* A list in progress ends first, so that repeated calls cannot
		 * starve it, and a backoff is not cut short. */
		r->resync = true;
		if (r->call == NULL || r->version.len == 0)
			continue;
		k8s_call_cancel(r->call);
		r->call = NULL;
		net_timer_start(r->timer, BACKOFF_MIN_MS, 0);
	}
}
