/* Keeps the policies of regions and namespaces current, and evicts the unused ones. */
#include "controller/evaluator/region_cache.h"

#include "base/fair_share.h"
#include "base/resource_limits.h"
#include "controller/replica/eval_inputs.h"

/* With LIMIT_REGION_CPU_MS, this is twice what the maximum of 20,000 targets typically takes. */
enum { NAMESPACE_ALLOWANCE_MAX_MS = 1500 };

static bool
is_same_bundle(const struct policy_layer *a, const struct policy_layer *b)
{
	return a != NULL && a->activation == b->activation &&
	    (a->error == NULL) == (b->error == NULL);
}

/* Logs the layers of `now` that `before` did not have. A namespace logs only its own. */
static void
log_layers(struct scope scope, const struct policy *before, const struct policy *now)
{
	int outermost = scope_level(scope) == LEVEL_NAMESPACE ? LEVEL_NAMESPACE : LEVEL_GLOBAL;

	for (int level = outermost; level >= 0; level--) {
		const struct policy_layer *layer = policy_layer(now, (enum scope_level)level);

		if (layer == NULL ||
		    is_same_bundle(policy_layer(before, (enum scope_level)level), layer))
			continue;
		if (layer->error != NULL)
			log_error("cannot compile active bundle: region=" STR_FMT
				  " version=%llu scope=%s error=%s",
			    STR_ARG(scope.region), (unsigned long long)layer->version, layer->name,
			    layer->error);
		else
			log_info("bundle is active: region=" STR_FMT " version=%llu scope=%s",
			    STR_ARG(scope.region), (unsigned long long)layer->version, layer->name);
	}
}

/* Replaces the policy of `scope` if the region's catalog gives it other layers. */
static void
update_policy(struct region *region, struct state_view *view, struct scope scope,
    struct scope_policy *own)
{
	struct policy *policy = NULL;

	if (own->n_catalogs == region->n_catalogs)
		return;
	own->n_catalogs = region->n_catalogs;
	if (scope_level(scope) != LEVEL_NAMESPACE ||
	    catalog_find_bundle(&region->catalog, scope) != NULL)
		policy = policy_cache_get(region->cache, &region->catalog, scope,
		    stored_blob_reader(view));
	if (policy_has_same_layers(policy, own->policy)) {
		policy_free(policy);
		return;
	}
	log_layers(scope, own->policy, policy);
	policy_free(own->policy);
	own->policy = policy;
	own->serial = ++region->n_policies;
	region->slow_logged = false;
}

/* A catalog that cannot be read leaves the last one in place. The state machine drops the
 * decisions of an outdated bundle. */
static void
read_catalog(struct region *region, struct state_view *view)
{
	struct arena *arena = arena_new();
	char digest[SHA256_HEX_SIZE];
	struct catalog catalog;
	struct diag diag = { 0 };

	if (state_catalog(view, REGION_SCOPE(str_from_c(region->name)), arena, &catalog, &diag) !=
	    OK) {
		log_error("cannot read bundles and documents: region=%s error=%s", region->name,
		    diag.text);
		arena_free(arena);
		return;
	}
	catalog_digest(&catalog, digest);
	if (strcmp(digest, region->catalog_digest) != 0) {
		region->n_catalogs++;
		history_writer_cache_catalog(region->history, &catalog, stored_blob_reader(view));
	}
	memcpy(region->catalog_digest, digest, sizeof(digest));
	arena_free(region->arena);
	region->arena = arena;
	region->catalog = catalog;
}

void
region_refresh(struct region *region, struct state_view *view)
{
	struct scope scope = REGION_SCOPE(str_from_c(region->name));

	read_catalog(region, view);
	update_policy(region, view, scope, &region->own);
	region->active = policy_as_active(region->own.policy);
}

static void
namespace_free(struct namespace *namespace)
{
	policy_free(namespace->own.policy);
	for (size_t k = 0; k < TICK_KINDS; k++)
		cpu_budget_fini(&namespace->budgets[k]);
	mem_free(namespace);
}

void
region_fini(struct region *region)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&region->namespaces, &i)) != NULL;)
		namespace_free(entry->data);
	map_fini(&region->namespaces);
	policy_free(region->own.policy);
	for (size_t k = 0; k < TICK_KINDS; k++)
		cpu_budget_fini(&region->budgets[k]);
	arena_free(region->arena);
	mem_free(region->name);
}

struct region *
region_cache_get(const struct tick_job *job, struct state_view *view, struct str name)
{
	struct evaluator *evaluator = job->evaluator;
	struct region *region = map_get(&evaluator->regions, name);

	if (region == NULL) {
		region = mem_zalloc(sizeof(*region));
		region->name = mem_memdup0(name.p, name.len);
		region->cache = evaluator->policies;
		region->history = replica_history(evaluator->replica);
		(void)map_put(&evaluator->regions, str_from(region->name, name.len), region);
	}
	if (region->snapshot != evaluator->n_snapshots)
		region_refresh(region, view);
	region->snapshot = evaluator->n_snapshots;
	region->job = job->number;
	if (!job->watch && tick_job_is_tick(job))
		region->tick[job->kind] = job->number;
	return region;
}

struct namespace *
region_namespace(const struct tick_job *job, struct region *region, struct str key)
{
	struct str scope = region_key_scope(key);
	struct namespace *namespace = map_get(&region->namespaces, scope);

	if (namespace == NULL) {
		namespace = mem_zalloc(sizeof(*namespace) + scope.len + 1);
		memcpy(namespace->scope, scope.p, scope.len);
		(void)map_put(&region->namespaces, str_from_c(namespace->scope), namespace);
		for (size_t k = 0; k < TICK_KINDS; k++) {
			int64_t share_ns = (int64_t)
			    fair_share((uint64_t)job->evaluator->scheduler.period_ns[k], 0,
				FAIR_ANY_NUMBER);

			namespace->budgets[k].allowance_max_ns = MIN(share_ns -
				LIMIT_REGION_CPU_MS * NS_PER_MS,
			    NAMESPACE_ALLOWANCE_MAX_MS * NS_PER_MS);
		}
	}
	namespace->job = job->number;
	return namespace;
}

const struct scope_policy *
region_object_policy(const struct tick_job *job, struct state_view *view, struct region *region,
    struct str key)
{
	struct scope_policy *own = &region_namespace(job, region, key)->own;

	update_policy(region, view, scope_parse(key), own);
	return own->policy != NULL ? own : &region->own;
}

static void
namespaces_sweep(const struct tick_job *job, struct region *region)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&region->namespaces, &i)) != NULL;) {
		struct namespace *namespace = entry->data;

		if (namespace->job == job->number)
			continue;
		(void)map_delete(&region->namespaces, entry->key);
		namespace_free(namespace);
	}
}

void
region_cache_sweep(const struct tick_job *job)
{
	struct map *regions = &job->evaluator->regions;
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(regions, &i)) != NULL;) {
		struct region *region = entry->data;

		namespaces_sweep(job, region);
		if (region->job == job->number)
			continue;
		(void)map_delete(regions, entry->key);
		region_fini(region);
		mem_free(region);
	}
}
