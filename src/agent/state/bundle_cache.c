/* Keeps each layer of the policy at the latest version that can be loaded.
 *
 * A layer is loaded on its own: its missing files are downloaded (policy_files.h), and a worker
 * compiles it. Its last known good version stays in use until that succeeds, whatever happens to
 * the other layers, and across a restart (last_good.h). Outer layers go first, and the namespaces
 * take turns, one chunk or one compilation at a time. The event loop then combines the layers of
 * each namespace.
 *
 * If a scope has documents, the worker first scans the archive for those that the rules refer to.
 * No other document is downloaded, unless clients may read it through OPA's API.
 *
 * While the worker runs, it owns the policy cache, and the listing, the layers and the complete
 * files do not change. */
#include "agent/state/bundle_cache.h"

#include "agent/state/last_good.h"
#include "agent/state/layer_input.h"
#include "agent/state/unknown_parts.h"
#include "api/row/summary.h"
#include "decision/policy/policy_cache.h"

enum {
	POLICY_QUEUE = 4,
	ERROR_MAX = 512, /* Bytes of a layer's error. */
};

struct cached_layer {
	char *name; /* "*", "eu" or "eu/shop". */
	enum scope_level level;
	struct layer_input *loaded; /* The last known good version, or NULL. */
	struct policy *policy; /* That version, without any other layer. */
	struct compiled_bundle *combined; /* For a loaded namespace: with the outer layers. */
	/* The latest version, unless it is the loaded one. After a restart, the last good one may
	 * precede it. */
	struct layer_input *wanted;
	char *rejection; /* Why `wanted` can never be loaded, or NULL. */
	/* The scope is known to have had no bundle, which then counts as its last good version. */
	bool was_absent;
	bool is_listed; /* The current refresh has found its bundle. */
	bool is_logged; /* The log has its error. */
	uint64_t turn; /* When it last got a chunk or the worker. */
};

struct bundle_cache {
	const struct agent_runtime *runtime;
	const struct state_cache *state_cache;
	bundle_fetch_fn *fetch; /* NULL while there is no subscription. */
	void *fetch_arg;
	struct net_pool *pool; /* One thread that reads, verifies and compiles. */
	struct policy_cache *policies;
	struct policy_files files;
	struct last_good_file last_good;
	/* By name. Those of "*" and of the region always exist, and come first. */
	struct map layers;
	struct cached_layer *global, *regional;
	struct compiled_bundle *region; /* NULL unless one of those two is loaded. */
	/* What the last refresh has seen. */
	uint64_t policy_changes, namespaces_hash;
	struct policy_listing listing;
	struct arena *listing_arena;
	bool has_namespace_bundles;
	bool is_busy; /* The worker is running. */
	bool needs_refresh; /* The state has changed meanwhile. */
	bool is_closing;
	uint64_t n_turns;
	char *error; /* For bundle_cache_error(). */
};

static struct cached_layer *
next_layer(const struct bundle_cache *cache, size_t *i)
{
	const struct map_entry *entry = map_next(&cache->layers, i);

	return entry == NULL ? NULL : entry->data;
}

static struct cached_layer *
add_layer(struct bundle_cache *cache, struct str name)
{
	struct cached_layer *layer = mem_zalloc(sizeof(*layer));

	layer->name = mem_memdup0(name.p, name.len);
	layer->level = scope_level(scope_parse(name));
	(void)map_put(&cache->layers, str_from_c(layer->name), layer);
	return layer;
}

/* Takes `input`, which may be NULL. */
static void
set_wanted(struct cached_layer *layer, struct layer_input *input)
{
	layer_input_free(layer->wanted);
	layer->wanted = input;
	mem_free(layer->rejection);
	layer->rejection = NULL;
	layer->is_logged = false;
}

static void
unload(struct cached_layer *layer)
{
	compiled_bundle_unref(layer->combined);
	policy_free(layer->policy);
	layer_input_free(layer->loaded);
	layer->combined = NULL;
	layer->policy = NULL;
	layer->loaded = NULL;
}

static void
remove_layer(struct bundle_cache *cache, struct cached_layer *layer)
{
	(void)map_delete(&cache->layers, str_from_c(layer->name));
	set_wanted(layer, NULL);
	unload(layer);
	mem_free(layer->name);
	mem_free(layer);
}

/* Returns true if the scope has a bundle, and the agent has no earlier state to enforce. */
static bool
is_lacking(const struct cached_layer *layer)
{
	return layer != NULL && layer->wanted != NULL && layer->loaded == NULL &&
	    !layer->was_absent;
}

static bool
is_restoring(const struct cached_layer *layer)
{
	return layer->wanted != NULL && layer->wanted->is_restored;
}

/* Returns "eu/shop" for the key "eu/shop/circuit/db", borrowed from it. */
static struct str
namespace_name(struct str key)
{
	struct scope scope = scope_parse(key);

	return str_from(key.p, MIN(key.len, scope.region.len + 1 + scope.namespace.len));
}

/* -- Combining the layers --------------------------------------------------- */

static enum err
read_nothing(void *data, struct str sha256, struct buf *out, struct diag *diag)
{
	UNUSED(data);
	UNUSED(sha256);
	UNUSED(out);
	return err_set(diag, ERR_NOTFOUND, "the agent has not loaded the bundle yet");
}

/* Returns a policy whose only layer has an error, or NULL unless `layer` is lacking. That keeps the
 * entry points of "*" from standing in for those of a region. */
static struct policy *
placeholder(const struct cached_layer *layer)
{
	struct catalog catalog = { 0 };
	struct policy_cache *empty;
	struct policy *policy;

	if (!is_lacking(layer))
		return NULL;
	empty = policy_cache_new();
	vec_push(&catalog.bundles, layer->wanted->bundle);
	policy = policy_cache_get(empty, &catalog, layer->wanted->bundle.scope,
	    (struct blob_reader){ read_nothing, NULL });
	vec_fini(&catalog.bundles);
	policy_cache_free(empty);
	return policy;
}

/* Returns the policy of the region, or of `namespace` unless that is NULL. */
static struct policy *
compose(const struct bundle_cache *cache, const struct cached_layer *namespace)
{
	struct policy *no_global = placeholder(cache->global);
	struct policy *no_regional = placeholder(cache->regional);
	const struct policy *const parts[SCOPE_LEVELS] = {
		[LEVEL_GLOBAL] = no_global != NULL ? no_global : cache->global->policy,
		[LEVEL_REGION] = no_regional != NULL ? no_regional : cache->regional->policy,
		[LEVEL_NAMESPACE] = namespace == NULL ? NULL : namespace->policy,
	};
	struct policy *policy = policy_compose(parts);

	policy_free(no_global);
	policy_free(no_regional);
	return policy;
}

static void
combine_namespace(struct bundle_cache *cache, struct cached_layer *layer)
{
	compiled_bundle_unref(layer->combined);
	layer->combined = compiled_bundle_for_namespace(compose(cache, layer), cache->region);
}

/* Combines all layers again, after an outer one has changed. */
static void
combine_all(struct bundle_cache *cache)
{
	struct cached_layer *layer;

	compiled_bundle_unref(cache->region);
	cache->region = NULL;
	if (cache->global->loaded != NULL || cache->regional->loaded != NULL)
		cache->region = compiled_bundle_for_region(compose(cache, NULL),
		    cache->runtime->config);
	for (size_t i = 0; (layer = next_layer(cache, &i)) != NULL;)
		if (layer->level == LEVEL_NAMESPACE && layer->loaded != NULL)
			combine_namespace(cache, layer);
}

/* -- Reports ---------------------------------------------------------------- */

/* Returns why the layer's latest version is not loaded, in `arena`, or NULL if nothing fails. */
static const char *
layer_error(const struct cached_layer *layer, struct arena *arena)
{
	if (layer->rejection != NULL)
		return arena_strdup(arena, layer->rejection);
	for (size_t i = 0; layer->wanted != NULL && i < layer->wanted->files.n; i++) {
		const struct policy_file *file = layer->wanted->files.items[i];

		if (policy_file_error(file) != NULL)
			return arena_printf(arena, "cannot download the %s %.12s: %.*s",
			    file->kind == POLICY_FILE_BUNDLE ? "bundle" : "document", file->sha256,
			    ERROR_MAX, policy_file_error(file));
	}
	return NULL;
}

/* Returns the bytes of the documents that are loaded, each of which counts once. */
static uint64_t
external_bytes(const struct bundle_cache *cache)
{
	const struct map_entry *entry;
	uint64_t sum = 0;

	for (size_t i = 0; (entry = map_next(&cache->files.by_path, &i)) != NULL;) {
		const struct policy_file *file = entry->data;

		if (file->n_compiled != 0)
			sum += file->size;
	}
	return sum;
}

/* Updates the log, the metrics and the error. */
static void
report(struct bundle_cache *cache)
{
	struct metrics *metrics = cache->runtime->metrics;
	struct arena *arena = arena_new();
	const char *first_name = NULL, *first_error = NULL;
	struct cached_layer *layer;
	size_t n_failing = 0;

	for (size_t i = 0; (layer = next_layer(cache, &i)) != NULL;) {
		const char *error = layer_error(layer, arena);

		if (error == NULL)
			continue;
		if (!layer->is_logged)
			log_warn("cannot load policy, keeping the last good one: scope=%s error=%s",
			    layer->name, error);
		layer->is_logged = true;
		if (n_failing++ == 0) {
			first_name = layer->name;
			first_error = error;
		}
	}
	if (n_failing > 1)
		first_name = arena_printf(arena, "%s (one of %zu scopes)", first_name, n_failing);
	mem_free(cache->error);
	cache->error = NULL;
	if (n_failing != 0)
		cache->error = mem_strdup(arena_printf(arena, "%s: %s", first_name, first_error));
	metric_set(metrics, METRIC_POLICY_UNSUPPORTED, NULL, NULL, n_failing != 0);
	metric_set(metrics, METRIC_EXTERNAL, NULL, NULL, (double)external_bytes(cache));
	arena_free(arena);
}

static struct value
layer_status(const struct cached_layer *layer, const char *error, struct arena *arena)
{
	const struct layer_input *loaded = layer->loaded;
	struct value status = OBJECT(arena,
	    { "scope", value_string_c(arena_strdup(arena, layer->name)) },
	    { "current", value_bool(layer->wanted == NULL) },
	    { "reason", error == NULL ? VALUE_UNDEF : value_string_c(error) });

	if (loaded == NULL)
		return status;
	return value_merge(arena, status,
	    OBJECT(arena, { "version", wire_u64(arena, loaded->bundle.version) },
		{ "bundle", value_string_c(arena_strdup(arena, loaded->files.items[0]->sha256)) },
		{ "documents", wire_u64(arena, loaded->files.n - 1) },
		{ "external_bytes", wire_u64(arena, loaded->external_bytes) }));
}

struct value
bundle_cache_status(const struct bundle_cache *cache, struct arena *arena)
{
	bool is_ready = true, is_current = !cache->needs_refresh;
	struct value reason = VALUE_UNDEF;
	VEC(struct value) layers = { 0 };
	const struct cached_layer *layer;
	size_t n_loaded = 0;

	for (size_t i = 0; (layer = next_layer(cache, &i)) != NULL;) {
		const char *error = layer_error(layer, arena);

		if (layer->loaded == NULL && layer->wanted == NULL)
			continue;
		n_loaded += layer->loaded != NULL;
		is_ready &= !is_lacking(layer);
		is_current &= layer->wanted == NULL;
		if (error != NULL && !value_defined(reason))
			reason = value_string_c(arena_printf(arena, "%s: %s", layer->name, error));
		avec_push(arena, &layers, layer_status(layer, error, arena));
	}
	return OBJECT(arena, { "ready", value_bool(n_loaded != 0 && is_ready) },
	    { "current", value_bool(n_loaded != 0 && is_current) }, { "reason", reason },
	    { "layers", value_array(layers.items, layers.n) });
}

const char *
bundle_cache_error(const struct bundle_cache *cache)
{
	return cache->error;
}

/* -- Compilation ------------------------------------------------------------ */

struct load_job {
	struct bundle_cache *cache;
	struct cached_layer *layer;
	VEC(struct policy_file_source) sources;
	/* The results. */
	struct policy *policy; /* NULL after a scan. */
	struct policy_file *unreadable; /* NULL unless a file is missing or corrupt. */
	struct diag diag; /* Why it is. */
};

static enum err
read_source(void *data, struct str sha256, struct buf *out, struct diag *diag)
{
	struct load_job *job = data;

	for (size_t i = 0; i < job->sources.n; i++) {
		const struct policy_file_source *source = &job->sources.items[i];

		if (!str_eq_c(sha256, source->file->sha256))
			continue;
		if (policy_file_read(source, out, &job->diag) == OK)
			return OK;
		job->unreadable = source->file;
	}
	return err_set(diag, ERR_NOTFOUND, "cannot read the file " STR_FMT, STR_ARG(sha256));
}

static void
job_run(void *data)
{
	struct load_job *job = data;
	const struct layer_input *input = job->layer->wanted;
	struct arena *arena = arena_new();
	const struct catalog catalog = layer_input_catalog(input, &job->cache->listing, arena);

	policy_cache_load_all_documents(job->cache->policies, input->has_all_documents);
	job->policy = policy_cache_get(job->cache->policies, &catalog, input->bundle.scope,
	    (struct blob_reader){ read_source, job });
	arena_free(arena);
}

static void
scan_run(void *data)
{
	struct load_job *job = data;
	struct layer_input *input = job->layer->wanted;
	struct buf archive = { 0 };

	if (read_source(job, input->bundle.sha256, &archive, NULL) == OK)
		input->refs = document_refs_of_archive(input->arena, buf_str(&archive), false);
	buf_fini(&archive);
}

static void
reject(struct cached_layer *layer, const char *error)
{
	layer->rejection = mem_memdup0(error, MIN(strlen(error), (size_t)ERROR_MAX));
	utf8_sanitize(layer->rejection);
	layer->is_logged = false;
}

/* Returns true if the configuration lets clients read the layer's documents through OPA's API. */
static bool
serves_documents(const struct bundle_cache *cache, const struct cached_layer *layer)
{
	const struct agent_config *config = cache->runtime->config;

	return layer->level != LEVEL_NAMESPACE &&
	    (config->anonymous_data_api ||
		(config->http_tokens != NULL && config->http_tokens[0] != '\0'));
}

/* Makes the wanted version the loaded one, and takes its `policy`. */
static void
activate(struct bundle_cache *cache, struct cached_layer *layer, struct policy *policy)
{
	struct layer_input *input = layer->wanted;

	layer->wanted = NULL;
	unload(layer);
	layer->loaded = input;
	layer->policy = policy;
	layer_input_set_compiled(input, &cache->files);
	if (layer->level == LEVEL_NAMESPACE)
		combine_namespace(cache, layer);
	else
		combine_all(cache);
	if (serves_documents(cache, layer) && !input->has_all_documents)
		log_warn("too many documents, serving only those that rules refer to: scope=%s "
			 "limit=%dMiB",
		    layer->name, POLICY_EXTERNAL_MAX >> 20);
	log_info("loaded policy: scope=%s version=%llu bundle=%.12s documents=%zu", layer->name,
	    (unsigned long long)input->bundle.version, input->files.items[0]->sha256,
	    input->files.n - 1);
}

static void advance(struct bundle_cache *cache);
static void want_bundle(struct bundle_cache *cache, struct cached_layer *layer,
    const struct catalog_bundle *bundle);

/* Continues with the latest version, whether or not the last good one could be loaded. */
static void
end_restoring(struct bundle_cache *cache, struct cached_layer *layer)
{
	const struct policy_listing *listing = &cache->listing;

	if (layer->wanted != NULL)
		layer->wanted->is_restored = false;
	for (size_t i = 0; i < listing->bundles.n; i++)
		if (scope_eq(listing->bundles.items[i].scope, scope_parse(str_from_c(layer->name))))
			want_bundle(cache, layer, &listing->bundles.items[i]);
}

static void
job_done(void *data)
{
	struct load_job *job = data;
	struct bundle_cache *cache = job->cache;
	const bool was_restoring = is_restoring(job->layer);
	const char *error = job->policy == NULL ?
	    NULL :
	    policy_layer(job->policy, job->layer->level)->error;

	cache->is_busy = false;
	if (job->policy != NULL && error == NULL) {
		activate(cache, job->layer, job->policy);
	} else if (job->unreadable != NULL) {
		policy_file_discard(job->unreadable, job->diag.text);
	} else if (error != NULL) {
		reject(job->layer, error);
	} else {
		/* Adds the documents that the scan has found. A refresh would visit every row. */
		job->layer->wanted->has_refs = true;
		want_bundle(cache, job->layer, &job->layer->wanted->bundle);
	}
	if (was_restoring)
		end_restoring(cache, job->layer);
	if (error != NULL)
		policy_free(job->policy);
	vec_fini(&job->sources);
	mem_free(job);
	if (cache->is_closing)
		return;
	if (cache->needs_refresh)
		bundle_cache_refresh(cache);
	policy_cache_sweep(cache->policies);
	report(cache);
	advance(cache);
}

static void
job_start(struct bundle_cache *cache, struct cached_layer *layer)
{
	struct load_job *job = mem_zalloc(sizeof(*job));

	job->cache = cache;
	job->layer = layer;
	for (size_t i = 0; i < layer->wanted->files.n; i++)
		vec_push(&job->sources, policy_file_locate(layer->wanted->files.items[i]));
	layer->turn = ++cache->n_turns;
	cache->is_busy = true;
	MUST(net_pool_submit(cache->pool, layer->wanted->needs_refs ? scan_run : job_run, job_done,
		 job) == OK);
}

/* -- Scheduling ------------------------------------------------------------- */

static bool
is_pending(const struct cached_layer *layer)
{
	return layer->wanted != NULL && layer->rejection == NULL;
}

static bool
has_all_files(const struct bundle_cache *cache, const struct cached_layer *layer)
{
	for (size_t i = 0; i < layer->wanted->files.n; i++)
		if (!policy_files_has(&cache->files, layer->wanted->files.items[i]))
			return false;
	return true;
}

/* Returns the next file to download for a pending layer, or NULL. */
static const struct policy_file *
file_to_fetch(const struct bundle_cache *cache, const struct cached_layer *layer)
{
	for (size_t i = 0; i < layer->wanted->files.n; i++)
		if (policy_files_should_fetch(&cache->files, layer->wanted->files.items[i]))
			return layer->wanted->files.items[i];
	return NULL;
}

/* `other` may be NULL. */
static bool
goes_before(const struct cached_layer *layer, const struct cached_layer *other)
{
	if (other == NULL)
		return true;
	return layer->level != other->level ? layer->level > other->level :
					      layer->turn < other->turn;
}

/* Requests the next chunk, and compiles the next layer that has all of its files. */
static void
advance(struct bundle_cache *cache)
{
	struct cached_layer *layer, *to_fetch = NULL, *to_compile = NULL;

	for (size_t i = 0; (layer = next_layer(cache, &i)) != NULL;) {
		/* The controllers may have pruned the files of an earlier version. */
		if (is_restoring(layer) && !cache->is_busy && !has_all_files(cache, layer))
			end_restoring(cache, layer);
		if (!is_pending(layer))
			continue;
		if (goes_before(layer, to_compile) && has_all_files(cache, layer))
			to_compile = layer;
		if (goes_before(layer, to_fetch) && file_to_fetch(cache, layer) != NULL)
			to_fetch = layer;
	}
	if (to_fetch != NULL && cache->fetch != NULL) {
		const struct policy_file *file = file_to_fetch(cache, to_fetch);

		cache->fetch(cache->fetch_arg, file->sha256, policy_file_offset(file));
	}
	if (to_compile != NULL && !cache->is_busy)
		job_start(cache, to_compile);
}

static bool
consists_of(const struct layer_input *input, const struct policy_file *file)
{
	for (size_t i = 0; i < input->files.n; i++)
		if (input->files.items[i] == file)
			return true;
	return false;
}

void
bundle_cache_on_chunk(struct bundle_cache *cache, const struct wire_message *message)
{
	const struct policy_file *file = policy_files_add_chunk(&cache->files, message);
	struct cached_layer *layer;

	for (size_t i = 0; (layer = next_layer(cache, &i)) != NULL;)
		if (is_pending(layer) && consists_of(layer->wanted, file))
			layer->turn = ++cache->n_turns;
	advance(cache);
}

/* Records the last good state of each layer that is behind. */
static void
save_last_good(struct bundle_cache *cache)
{
	struct last_good_layers layers = { 0 };
	struct arena *arena = arena_new();
	const struct cached_layer *layer;

	for (size_t i = 0; (layer = next_layer(cache, &i)) != NULL;) {
		const struct layer_input *good = is_restoring(layer) ? layer->wanted :
								       layer->loaded;

		if (layer->wanted != NULL && good != NULL)
			avec_push(arena, &layers.list,
			    ((struct last_good_layer){ good->bundle, good->read }));
		else if (layer->wanted != NULL && layer->was_absent)
			avec_push(arena, &layers.list,
			    ((struct last_good_layer){
				{ layer->wanted->bundle.scope, .sha256 = STR("") } }));
	}
	last_good_save(&cache->last_good, &layers, arena);
	arena_free(arena);
}

/* The first refresh drops the layers whose scopes no longer have a bundle. */
static void
restore_last_good(struct bundle_cache *cache, const struct last_good_layer *good,
    struct arena *arena)
{
	const struct str name = str_from_c(scope_text(arena, good->bundle.scope));
	struct cached_layer *layer = map_get(&cache->layers, name);

	if (layer == NULL && scope_level(good->bundle.scope) == LEVEL_NAMESPACE)
		layer = add_layer(cache, name);
	if (layer == NULL)
		return;
	if (good->bundle.sha256.len == 0) {
		layer->was_absent = true;
		return;
	}
	set_wanted(layer,
	    layer_input_new(&good->listing, &good->bundle, &layer_input_all_documents,
		&cache->files));
	layer->wanted->is_restored = true;
	layer->wanted->id = 0; /* No version of the state may count as this one. */
}

void
bundle_cache_poll(struct bundle_cache *cache)
{
	save_last_good(cache);
	/* Without a state, it is unknown which of the stored files are in use. */
	if (!cache->is_busy && state_cache_revision(cache->state_cache) != 0) {
		policy_files_poll(&cache->files);
		policy_cache_sweep(cache->policies);
	}
	report(cache);
	advance(cache);
}

/* -- Following the state ---------------------------------------------------- */

/* Adds the namespaces whose bundles can matter to this agent to `set`, and returns their hash. The
 * settings of a target's layers limit its size, and its time to become ready. */
static uint64_t
find_namespaces(const struct bundle_cache *cache, struct map *set)
{
	const struct row_circuit *circuit;
	const struct row_target *target;
	const struct map_entry *entry;
	uint64_t hash = 0;
	struct str key;

	for (size_t i = 0; state_cache_next_circuit(cache->state_cache, &i, &key, &circuit);)
		(void)map_put(set, namespace_name(key), NULL);
	for (size_t i = 0; state_cache_next_target(cache->state_cache, &i, &key, &target);)
		if (str_eq_c(row_target_lease(target).agent, cache->runtime->config->id))
			(void)map_put(set, namespace_name(key), NULL);
	for (size_t i = 0; (entry = map_next(set, &i)) != NULL;)
		hash ^= hash_bytes(entry->key.p, entry->key.len);
	return hash;
}

static void
want_bundle(struct bundle_cache *cache, struct cached_layer *layer,
    const struct catalog_bundle *bundle)
{
	const struct policy_listing *listing = &cache->listing;
	const struct document_refs *refs = layer_input_refs(layer->loaded, bundle);
	uint64_t id;

	if (is_restoring(layer))
		return;
	if (refs == NULL)
		refs = layer_input_refs(layer->wanted, bundle);
	if (serves_documents(cache, layer) &&
	    layer_input_visible_bytes(listing, bundle) <= POLICY_EXTERNAL_MAX)
		refs = &layer_input_all_documents;
	id = layer_input_id(listing, bundle, refs);
	if (layer->loaded != NULL && layer->loaded->id == id) {
		set_wanted(layer, NULL);
		return;
	}
	if (layer->wanted != NULL && layer->wanted->id == id)
		return;
	set_wanted(layer, layer_input_new(listing, bundle, refs, &cache->files));
	if (layer->wanted->external_bytes > POLICY_EXTERNAL_MAX)
		reject(layer,
		    arena_printf(layer->wanted->arena,
			"its data.external has %llu bytes, more than %d: delete some documents",
			(unsigned long long)layer->wanted->external_bytes, POLICY_EXTERNAL_MAX));
}

static void
drop_unlisted(struct bundle_cache *cache)
{
	struct cached_layer *layer;

	for (size_t i = 0; (layer = next_layer(cache, &i)) != NULL;) {
		if (layer->is_listed) {
			layer->is_listed = false;
		} else if (layer->level == LEVEL_NAMESPACE) {
			remove_layer(cache, layer);
		} else {
			set_wanted(layer, NULL);
			unload(layer);
			layer->was_absent |= state_cache_revision(cache->state_cache) != 0;
		}
	}
}

/* Returns a number that changes when an outer layer is unloaded, or starts or stops lacking. */
static unsigned
outer_state(const struct bundle_cache *cache)
{
	const struct cached_layer *const outer[] = { cache->global, cache->regional };
	unsigned state = 0;

	for (size_t i = 0; i < ARRAY_LEN(outer); i++)
		state = state * 3 + (outer[i]->loaded != NULL ? 2U : is_lacking(outer[i]));
	return state;
}

static void
follow_state(struct bundle_cache *cache, const struct map *namespaces)
{
	struct arena *arena = arena_new();
	unsigned before = outer_state(cache);

	arena_free(cache->listing_arena);
	cache->listing_arena = arena;
	cache->listing = policy_listing_read(cache->state_cache, arena);
	cache->has_namespace_bundles = false;
	for (size_t i = 0; i < cache->listing.bundles.n; i++) {
		const struct catalog_bundle *bundle = &cache->listing.bundles.items[i];
		struct str name = str_from_c(scope_text(arena, bundle->scope));
		struct cached_layer *layer = map_get(&cache->layers, name);

		if (scope_level(bundle->scope) == LEVEL_NAMESPACE) {
			cache->has_namespace_bundles = true;
			if (!map_has(namespaces, name))
				continue;
			if (layer == NULL)
				layer = add_layer(cache, name);
		}
		if (layer == NULL)
			continue;
		layer->is_listed = true;
		want_bundle(cache, layer, bundle);
	}
	drop_unlisted(cache);
	if (outer_state(cache) != before)
		combine_all(cache);
}

void
bundle_cache_refresh(struct bundle_cache *cache)
{
	uint64_t changes = state_cache_policy_changes(cache->state_cache), hash;
	struct map namespaces = { 0 };

	cache->needs_refresh = cache->is_busy;
	if (cache->is_busy || (changes == cache->policy_changes && !cache->has_namespace_bundles))
		return;
	hash = find_namespaces(cache, &namespaces);
	if (changes != cache->policy_changes || hash != cache->namespaces_hash) {
		cache->policy_changes = changes;
		cache->namespaces_hash = hash;
		follow_state(cache, &namespaces);
		report(cache);
		advance(cache);
	}
	map_fini(&namespaces);
}

/* -- Queries and life cycle ------------------------------------------------- */

struct compiled_bundle *
bundle_cache_region(const struct bundle_cache *cache)
{
	return cache->region;
}

struct compiled_bundle *
bundle_cache_get(const struct bundle_cache *cache, struct str key)
{
	const struct cached_layer *layer = map_get(&cache->layers, namespace_name(key));

	return layer != NULL && layer->combined != NULL ? layer->combined : cache->region;
}

const struct policy *
bundle_cache_policy(const struct bundle_cache *cache, struct str key)
{
	const struct compiled_bundle *compiled = bundle_cache_get(cache, key);

	return compiled == NULL ? NULL : compiled->policy;
}

bool
bundle_cache_lacks_layer(const struct bundle_cache *cache, struct str key)
{
	return is_lacking(cache->global) || is_lacking(cache->regional) ||
	    is_lacking(map_get(&cache->layers, namespace_name(key)));
}

struct bundle_cache *
bundle_cache_new(const struct agent_runtime *runtime, const struct state_cache *state_cache,
    struct file_writer *writer)
{
	struct bundle_cache *cache = mem_zalloc(sizeof(*cache));
	struct arena *arena = arena_new();
	const struct last_good_layers saved = last_good_open(&cache->last_good,
	    runtime->config->data_dir, runtime->config->region, writer, arena);

	cache->runtime = runtime;
	cache->state_cache = state_cache;
	cache->policy_changes = UINT64_MAX;
	cache->policies = policy_cache_new();
	policy_cache_set_data_filter(cache->policies, unknown_bundle_settings_drop);
	policy_files_init(&cache->files, runtime->config->data_dir, writer);
	cache->global = add_layer(cache, STR("*"));
	cache->regional = add_layer(cache, str_from_c(runtime->config->region));
	cache->pool = net_pool_new(runtime->loop, 1, POLICY_QUEUE);
	for (size_t i = 0; i < saved.list.n; i++)
		restore_last_good(cache, &saved.list.items[i], arena);
	arena_free(arena);
	bundle_cache_refresh(cache);
	return cache;
}

void
bundle_cache_set_fetcher(struct bundle_cache *cache, bundle_fetch_fn *fetch, void *arg)
{
	cache->fetch = fetch;
	cache->fetch_arg = arg;
}

void
bundle_cache_free(struct bundle_cache *cache)
{
	struct cached_layer *layer;

	if (cache == NULL)
		return;
	cache->is_closing = true;
	net_pool_close(cache->pool);
	save_last_good(cache);
	last_good_close(&cache->last_good);
	for (size_t i = 0; (layer = next_layer(cache, &i)) != NULL;)
		remove_layer(cache, layer);
	map_fini(&cache->layers);
	compiled_bundle_unref(cache->region);
	policy_cache_free(cache->policies);
	policy_files_fini(&cache->files);
	arena_free(cache->listing_arena);
	mem_free(cache->error);
	mem_free(cache);
}
