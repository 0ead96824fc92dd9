/* Short-lived cache for dashboard responses.
 *
 * Many browsers poll for the same data. A response is built once and reused for
 * CACHE_TTL_MS by all callers who may see the same objects. Nothing is computed
 * while no client asks. */
#include "controller/dashboard/internal.h"

enum {
	CACHE_TTL_MS = 900,
	CACHE_ENTRIES = 32,
};

struct cache_entry { /* a cached response */
	char *key; /* cache key: the command, its arguments and the visible regions */
	int64_t built_ns;
	struct arena *arena;
	struct value value;
};

struct response_cache {
	struct cache_entry entries[CACHE_ENTRIES];
};

bool
region_filter_allows(void *data, struct str path)
{
	const struct region_filter *filter = data;

	return state_access_can_read(filter->access, path);
}

/* Returns the entry for the key, evicting the oldest one on a miss. */
static struct cache_entry *
get_entry(struct response_cache *cache, struct str key)
{
	struct cache_entry *oldest = &cache->entries[0];

	for (size_t i = 0; i < CACHE_ENTRIES; i++) {
		struct cache_entry *entry = &cache->entries[i];

		if (entry->key != NULL && str_eq_c(key, entry->key))
			return entry;
		if (entry->built_ns < oldest->built_ns)
			oldest = entry;
	}
	arena_free(oldest->arena);
	mem_free(oldest->key);
	*oldest = (struct cache_entry){ .key = mem_memdup0(key.p, key.len) };
	return oldest;
}

void
response_cache_clear(struct dashboard *dashboard)
{
	struct response_cache *cache = dashboard->cache;

	if (cache == NULL)
		return;
	for (size_t i = 0; i < CACHE_ENTRIES; i++) {
		arena_free(cache->entries[i].arena);
		mem_free(cache->entries[i].key);
	}
	mem_free(cache);
	dashboard->cache = NULL;
}

static bool
is_fresh(int64_t built_ns)
{
	return built_ns != 0 && clock_mono_ns() - built_ns < CACHE_TTL_MS * NS_PER_MS;
}

static enum err
rebuild(struct cache_entry *entry, struct response_ctx *ctx, response_build_fn *build,
    struct diag *diag)
{
	enum err e;

	arena_free(entry->arena);
	entry->arena = ctx->arena = arena_new();
	entry->built_ns = 0;
	/* The scan labels the objects in the status cache. */
	(void)health_problems(ctx->dashboard->health);
	status_cache_set_visibility(ctx->dashboard->status_cache, region_filter_allows,
	    &ctx->filter);
	e = build(ctx, &entry->value, diag);
	if (e == OK)
		entry->built_ns = clock_mono_ns();
	return e;
}

/* Builds the cache key. Callers with roles in the same scopes share an entry. */
static void
build_key(const struct request *request, struct buf *ret)
{
	const struct state_access *access = request->access;

	buf_printf(ret, "%s ", request->command->name);
	value_to_json(request->args, JSON_COMPACT, ret);
	if (state_access_can_read(access, STR("*")))
		return;
	buf_add_c(ret, " of");
	for (size_t i = 0; i < access->grants.n; i++) {
		buf_printf(ret, " " STR_FMT "/", STR_ARG(access->grants.items[i].region));
		buf_add_str(ret, access->grants.items[i].namespace);
	}
}

void
response_cache_serve(struct request *request, response_build_fn *build,
    const struct stored_steps *older)
{
	struct response_ctx ctx = { .request = request,
		.dashboard = get_dashboard(request),
		.older = older,
		.filter = { request_view(request), request->access },
		.now_s = clock_wall_ns() / NS_PER_S };
	struct buf key = { 0 };
	struct diag diag = { 0 };
	struct cache_entry *entry;
	enum err e = OK;

	if (ctx.filter.view == NULL)
		return;
	if (get_dashboard(request)->cache == NULL)
		get_dashboard(request)->cache = mem_zalloc(sizeof(*get_dashboard(request)->cache));
	state_view_restrict(ctx.filter.view, NULL);
	build_key(request, &key);
	entry = get_entry(get_dashboard(request)->cache, buf_str(&key));
	if (!is_fresh(entry->built_ns))
		e = rebuild(entry, &ctx, build, &diag);
	buf_fini(&key);
	state_view_close(ctx.filter.view);
	if (e == OK)
		request_done(request, entry->value, 0);
	else
		request_fail_diag(request, &diag);
}

void
read_object_row(struct response_ctx *ctx, const struct status_object *object,
    struct row_target *ret_target, struct row_circuit *ret_circuit)
{
	struct value row = VALUE_UNDEF;
	bool circuit = object->kind == ROW_CIRCUIT;

	if (state_get(ctx->filter.view, circuit ? STATE_TABLE_CIRCUIT : STATE_TABLE_TARGET,
		str_from_c(object->key), ctx->arena, &row, NULL) != OK)
		row = VALUE_UNDEF;
	row_circuit_read(circuit ? row : VALUE_UNDEF, ret_circuit);
	row_target_read(circuit ? VALUE_UNDEF : row, ret_target);
}
