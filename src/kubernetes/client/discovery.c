/* Loads the API server's resources into an indexed catalog.
 *
 * Aggregated discovery (Kubernetes 1.30) describes all groups in one response.
 * An older server needs a request per group version. A new catalog replaces the
 * old one when it is complete, and inherits the versions that failed to load. */
#include "kubernetes/client/discovery.h"

#include <ctype.h>

#include "kubernetes/client/protocol.h"
#include "net/net.h"

#define ACCEPT_AGGREGATED \
	"application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json"

enum {
	REFRESH_MIN_MS = 1000,
	REFRESH_MAX_MS = 30000,
	REFRESH_PER_REQUEST_MS = 4000, /* raises that maximum for an older server */
	REFRESH_FAILED_MAX_MS = 8000,
	VERSION_TIMEOUT_MS = 10000, /* A broken aggregated API may never answer. */
};

struct catalog_entry {
	struct k8s_resource resource;
	struct catalog_entry *homonym; /* the same kind in another group */
};

struct group_version {
	struct k8s_discovery *discovery;
	const char *group, *api_version;
	VEC(struct catalog_entry) entries;
	struct k8s_call *call;
	const char *error; /* NULL if it was loaded */
};

struct catalog {
	struct arena *arena;
	struct map versions; /* by API version, in order of preference */
	struct map groups; /* the preferred struct group_version */
	struct map kinds; /* struct catalog_entry by lowercase kind */
	const struct group_version *failed; /* the first with an error */
	size_t n_resources;
	bool too_large;
};

struct k8s_discovery {
	struct k8s_client *client;
	void (*refreshed)(void *owner);
	void *owner;
	struct catalog current, next;
	struct diag status; /* of the last attempt */
	struct net_timer *timer;
	struct k8s_call *call; /* for the list of groups */
	size_t n_pending, n_requests;
	bool refreshing; /* The timer or a call is active. */
	uint64_t refreshed_ms, backoff_ms;
};

/* -- The catalog ----------------------------------------------------------- */

static void
catalog_fini(struct catalog *catalog)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&catalog->versions, &i)) != NULL;)
		k8s_call_cancel(((struct group_version *)entry->data)->call);
	map_fini(&catalog->versions);
	map_fini(&catalog->groups);
	map_fini(&catalog->kinds);
	arena_free(catalog->arena);
	*catalog = (struct catalog){ 0 };
}

/* Returns a new version in the next catalog, or NULL for a duplicate. */
static struct group_version *
version_add(struct k8s_discovery *discovery, struct str group, struct str name)
{
	struct catalog *catalog = &discovery->next;
	struct group_version *version;

	catalog->too_large |= catalog->versions.n == K8S_GROUP_VERSIONS_MAX;
	if (name.len == 0 || catalog->too_large)
		return NULL;
	version = arena_zalloc(catalog->arena, sizeof(*version));
	version->discovery = discovery;
	version->group = arena_strndup(catalog->arena, group.p, group.len);
	version->api_version = arena_printf(catalog->arena, "%s%s" STR_FMT, version->group,
	    group.len > 0 ? "/" : "", STR_ARG(name));
	if (map_has(&catalog->versions, str_from_c(version->api_version)))
		return NULL;
	map_put(&catalog->versions, str_from_c(version->api_version), version);
	return version;
}

static char *
lowercase(char *text)
{
	for (char *p = text; *p != '\0'; p++)
		*p = (char)tolower((unsigned char)*p);
	return text;
}

static void
resource_add(struct group_version *version, struct str kind, struct str plural, bool namespaced,
    bool scalable)
{
	struct catalog *catalog = &version->discovery->next;
	struct catalog_entry entry = { .resource = { .group = version->group,
					   .api_version = version->api_version,
					   .namespaced = namespaced,
					   .scalable = scalable } };

	/* The metrics APIs list every metric as a resource. */
	if (kind.len == 0 || plural.len == 0 || str_ends_with(kind, STR("MetricValueList")))
		return;
	catalog->too_large |= ++catalog->n_resources > K8S_RESOURCES_MAX;
	if (catalog->too_large)
		return;
	entry.resource.kind = arena_strndup(catalog->arena, kind.p, kind.len);
	entry.resource.singular = lowercase(arena_strdup(catalog->arena, entry.resource.kind));
	entry.resource.plural = arena_strndup(catalog->arena, plural.p, plural.len);
	avec_push(catalog->arena, &version->entries, entry);
}

static void
version_fail(struct group_version *version, const char *error)
{
	const struct group_version *old = map_get(&version->discovery->current.versions,
	    str_from_c(version->api_version));

	version->error = arena_strdup(version->discovery->next.arena, error);
	for (size_t i = 0; old != NULL && i < old->entries.n; i++) {
		const struct k8s_resource *r = &old->entries.items[i].resource;

		resource_add(version, str_from_c(r->kind), str_from_c(r->plural), r->namespaced,
		    r->scalable);
	}
}

static const struct k8s_resource *
catalog_find(const struct catalog *catalog, struct str singular, struct str group)
{
	const struct catalog_entry *entry = map_get(&catalog->kinds, singular);

	while (entry != NULL && !str_eq_c(group, entry->resource.group))
		entry = entry->homonym;
	return entry != NULL ? &entry->resource : NULL;
}

static void
catalog_index(struct catalog *catalog, struct group_version *version)
{
	struct str group = str_from_c(version->group);
	const struct group_version *preferred = map_get(&catalog->groups, group);

	if (preferred == NULL || (preferred->error != NULL && version->error == NULL))
		map_put(&catalog->groups, group, version);
	for (size_t i = 0; i < version->entries.n; i++) {
		struct catalog_entry *entry = &version->entries.items[i];
		struct str singular = str_from_c(entry->resource.singular);

		if (catalog_find(catalog, singular, group) == NULL)
			entry->homonym = map_put(&catalog->kinds, singular, entry);
	}
	/* The metrics APIs are often broken, and never have workloads. */
	if (version->error != NULL && catalog->failed == NULL &&
	    !str_ends_with(group, STR("metrics.k8s.io")))
		catalog->failed = version;
}

/* -- Loading --------------------------------------------------------------- */

static void
refresh_end(struct k8s_discovery *discovery, enum err e, const char *error)
{
	uint64_t max_ms = e != OK ?
	    REFRESH_FAILED_MAX_MS :
	    MAX((size_t)REFRESH_MAX_MS, discovery->n_requests * REFRESH_PER_REQUEST_MS);

	/* Lookups give other meanings to most codes. */
	err_set(&discovery->status, e == OK || e == ERR_DENIED || e == ERR_LIMIT ? e : ERR_IO, "%s",
	    error);
	catalog_fini(&discovery->next);
	discovery->refreshing = false;
	discovery->refreshed_ms = uv_now(k8s_client_loop(discovery->client));
	discovery->backoff_ms = MIN(discovery->backoff_ms * 2 + REFRESH_MIN_MS, max_ms);
	if (e != OK && discovery->current.arena == NULL)
		k8s_discovery_refresh(discovery);
	if (discovery->refreshed != NULL)
		discovery->refreshed(discovery->owner);
}

/* Installs the next catalog once all of its versions have answered. */
static void
refresh_commit(struct k8s_discovery *discovery)
{
	struct catalog old = discovery->current;
	struct map_entry *entry;

	if (discovery->n_pending > 0)
		return;
	if (discovery->next.too_large) {
		refresh_end(discovery, ERR_LIMIT,
		    "the API server has too many groups or resources for discovery");
		return;
	}
	for (size_t i = 0; (entry = map_next(&discovery->next.versions, &i)) != NULL;)
		catalog_index(&discovery->next, entry->data);
	discovery->current = discovery->next;
	discovery->next = old;
	refresh_end(discovery, OK, "");
}

/* Reads an APIResourceList, where a subresource is an entry of its own. */
static void
on_version(void *owner, const struct k8s_response *response)
{
	struct group_version *version = owner;
	struct value resources = k8s_array(response->object, "resources");
	struct map scalable = { 0 };

	version->call = NULL;
	if (response->e != OK)
		version_fail(version, response->error);
	for (uint32_t i = 0; i < resources.len; i++) {
		struct str name = k8s_string(resources.items[i], "name");

		if (str_ends_with(name, STR("/scale")))
			map_put(&scalable, str_from(name.p, name.len - strlen("/scale")), NULL);
	}
	for (uint32_t i = 0; i < resources.len; i++) {
		struct value item = resources.items[i];
		struct str name = k8s_string(item, "name");

		if (str_find(name, STR("/"), 0) < 0)
			resource_add(version, k8s_string(item, "kind"), name,
			    k8s_field(item, "namespaced").tag == VALUE_TRUE,
			    map_has(&scalable, name));
	}
	map_fini(&scalable);
	version->discovery->n_pending--;
	refresh_commit(version->discovery);
}

static void
version_fetch(struct k8s_discovery *discovery, struct str group, struct str name)
{
	struct group_version *version = version_add(discovery, group, name);
	struct k8s_request request = {
		.timeout_ms = VERSION_TIMEOUT_MS, .fn = on_version, .owner = version
	};
	struct diag diag = { 0 };

	if (version == NULL)
		return;
	request.api_version = version->api_version;
	discovery->n_requests++;
	if (k8s_call(discovery->client, &request, &version->call, &diag) == OK)
		discovery->n_pending++;
	else
		version_fail(version, diag.text);
}

/* Reads an APIVersionDiscovery of the aggregated document. */
static void
version_read(struct k8s_discovery *discovery, struct str group, struct value document)
{
	struct value resources = k8s_array(document, "resources");
	struct group_version *version = version_add(discovery, group,
	    k8s_string(document, "version"));

	if (version == NULL)
		return;
	if (resources.len == 0 && str_eq_c(k8s_string(document, "freshness"), "Stale"))
		version_fail(version,
		    arena_printf(discovery->next.arena,
			"the API %s is unavailable: see `kubectl get apiservices`",
			version->api_version));
	for (uint32_t i = 0; i < resources.len; i++) {
		struct value item = resources.items[i], parts = k8s_array(item, "subresources");
		bool scalable = false;

		for (uint32_t j = 0; j < parts.len; j++)
			scalable |= str_eq_c(k8s_string(parts.items[j], "subresource"), "scale");
		resource_add(version, k8s_string(item, "responseKind.kind"),
		    k8s_string(item, "resource"), str_eq_c(k8s_string(item, "scope"), "Namespaced"),
		    scalable);
	}
}

static void
on_groups(void *owner, const struct k8s_response *response)
{
	struct k8s_discovery *discovery = owner;
	bool aggregated = value_defined(k8s_field(response->object, "items"));
	struct value groups = k8s_array(response->object, aggregated ? "items" : "groups");

	discovery->call = NULL;
	if (response->e != OK || groups.len == 0) {
		refresh_end(discovery, response->e != OK ? response->e : ERR_IO,
		    response->e != OK ? response->error : "the API server lists no groups");
		return;
	}
	discovery->next.arena = arena_new();
	version_fetch(discovery, STR(""), STR("v1"));
	for (uint32_t i = 0; i < groups.len; i++) {
		struct value group = groups.items[i], versions = k8s_array(group, "versions");
		struct str name = k8s_string(group, aggregated ? "metadata.name" : "name");

		version_fetch(discovery, name, k8s_string(group, "preferredVersion.version"));
		for (uint32_t j = 0; j < versions.len; j++) {
			if (aggregated)
				version_read(discovery, name, versions.items[j]);
			else
				version_fetch(discovery, name,
				    k8s_string(versions.items[j], "version"));
		}
	}
	refresh_commit(discovery);
}

static void
refresh_start(void *owner)
{
	struct k8s_discovery *discovery = owner;
	struct k8s_request request = {
		.accept = ACCEPT_AGGREGATED, .fn = on_groups, .owner = discovery
	};
	struct diag diag = { 0 };

	discovery->n_requests = 1;
	if (k8s_call(discovery->client, &request, &discovery->call, &diag) != OK)
		refresh_end(discovery, diag.code, diag.text);
}

void
k8s_discovery_refresh(struct k8s_discovery *discovery)
{
	uint64_t age_ms = uv_now(k8s_client_loop(discovery->client)) - discovery->refreshed_ms;

	if (discovery->refreshing)
		return;
	discovery->refreshing = true;
	if (age_ms > discovery->backoff_ms + 2 * REFRESH_MAX_MS)
		discovery->backoff_ms = 0;
	net_timer_start(discovery->timer,
	    discovery->backoff_ms > age_ms ? discovery->backoff_ms - age_ms : 1, 0);
}

struct k8s_discovery *
k8s_discovery_new(struct k8s_client *client, void (*refreshed)(void *owner), void *owner)
{
	struct k8s_discovery *discovery = mem_zalloc(sizeof(*discovery));

	discovery->client = client;
	discovery->refreshed = refreshed;
	discovery->owner = owner;
	discovery->timer = net_timer_new(k8s_client_loop(client), refresh_start, discovery);
	err_set(&discovery->status, ERR_BUSY, "waiting for API discovery");
	return discovery;
}

void
k8s_discovery_free(struct k8s_discovery *discovery)
{
	if (discovery == NULL)
		return;
	k8s_call_cancel(discovery->call);
	net_timer_free(discovery->timer);
	catalog_fini(&discovery->current);
	catalog_fini(&discovery->next);
	mem_free(discovery);
}

/* -- Lookups --------------------------------------------------------------- */

/* Explains a miss. `version`, which may be NULL, is where the name could be. */
static enum err
lookup_miss(struct k8s_discovery *discovery, const struct group_version *version, const char *noun,
    struct str name, struct diag *diag)
{
	k8s_discovery_refresh(discovery);
	if (discovery->status.code != OK)
		return err_set(diag, discovery->status.code, "%s", discovery->status.text);
	if (version != NULL && version->error != NULL)
		return err_set(diag, ERR_IO, "cannot find the %s " STR_FMT ": %s", noun,
		    STR_ARG(name), version->error);
	return err_set(diag, ERR_NOTFOUND,
	    "the API server has no %s " STR_FMT ": check the name, and that it is installed", noun,
	    STR_ARG(name));
}

/* Ranks the resources of one kind. The group of a CRD always contains a dot. */
static int
resource_rank(const struct k8s_resource *resource)
{
	if (!resource->scalable || !resource->namespaced)
		return 0;
	return strchr(resource->group, '.') != NULL ? 1 : 2;
}

enum err
k8s_discovery_find_scalable(struct k8s_discovery *discovery, struct str kind,
    const struct k8s_resource **ret, struct diag *diag)
{
	const struct catalog *catalog = &discovery->current;
	const struct k8s_resource *best = NULL, *rival = NULL;
	ptrdiff_t dot = str_find(kind, STR("."), 0);
	struct str singular = dot < 0 ? kind : str_from(kind.p, (size_t)dot);
	struct str group = dot < 0 ? STR("") :
				     str_from(kind.p + dot + 1, kind.len - singular.len - 1);
	bool can_scale;

	for (const struct catalog_entry *entry = map_get(&catalog->kinds, singular); entry != NULL;
	    entry = entry->homonym) {
		if (dot >= 0 && !str_eq_c(group, entry->resource.group))
			continue;
		if (best == NULL || resource_rank(&entry->resource) > resource_rank(best)) {
			best = &entry->resource;
			rival = NULL;
		} else if (resource_rank(&entry->resource) == resource_rank(best)) {
			rival = &entry->resource;
		}
	}
	if (best == NULL)
		return lookup_miss(discovery,
		    dot < 0 ? catalog->failed : map_get(&catalog->groups, group), "kind", kind,
		    diag);
	can_scale = resource_rank(best) > 0;
	if (can_scale && rival == NULL) {
		*ret = best;
		return OK;
	}
	k8s_discovery_refresh(discovery);
	if (!can_scale)
		return err_set(diag, ERR_INVAL, "cannot scale the kind " STR_FMT ": it %s",
		    STR_ARG(kind),
		    best->scalable ? "is not namespaced" : "has no scale subresource");
	return err_set(diag, ERR_CONFLICT,
	    "the kind %s is ambiguous: write %s.%s or %s.%s in the target's key", best->singular,
	    best->singular, rival->group, best->singular, best->group);
}

enum err
k8s_discovery_find_kind(struct k8s_discovery *discovery, struct str api_version, struct str kind,
    const struct k8s_resource **ret, struct diag *diag)
{
	struct str group = k8s_api_group(api_version);
	char *singular = lowercase(mem_memdup0(kind.p, kind.len));
	const struct k8s_resource *found = catalog_find(&discovery->current, str_from_c(singular),
	    group);

	mem_free(singular);
	if (found == NULL)
		return lookup_miss(discovery, map_get(&discovery->current.groups, group), "kind",
		    kind, diag);
	*ret = found;
	return OK;
}

enum err
k8s_discovery_find_group(struct k8s_discovery *discovery, struct str group,
    const char **ret_api_version, struct diag *diag)
{
	const struct group_version *version = map_get(&discovery->current.groups, group);

	if (version == NULL)
		return lookup_miss(discovery, NULL, "API group", group, diag);
	*ret_api_version = version->api_version;
	return OK;
}
