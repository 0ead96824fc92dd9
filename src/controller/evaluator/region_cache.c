/* Compiles each region's active bundle when it changes, and evicts unused regions. */
#include "controller/evaluator/region_cache.h"

#include "base/fair_share.h"
#include "base/resource_limits.h"
#include "controller/bundles/validate.h"
#include "controller/replica/eval_inputs.h"

/* With LIMIT_REGION_CPU_MS, this is twice what the maximum of 20,000 targets typically takes. */
enum { NAMESPACE_ALLOWANCE_MAX_MS = 1500 };

static void
region_load(struct region *region, struct state_view *view, const struct row_active *active,
    struct value external)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct buf error = { 0 };
	struct diag diag = { 0 };

	if (compile_active_bundle(view, active, external, &region->policy, &errors, &diag) != OK) {
		if (errors.list.n != 0)
			rego_errors_format(&errors, &error);
		else
			buf_add_c(&error, diag.text);
		log_error("cannot compile active bundle: region=%s version=%llu error=%s",
		    region->name, (unsigned long long)active->version, buf_cstr(&error));
	} else if (!region->quiet) {
		log_info("bundle is active: region=%s version=%llu", region->name,
		    (unsigned long long)active->version);
	}
	buf_fini(&error);
	arena_free(arena);
}

void
region_refresh(struct region *region, struct state_view *view)
{
	struct str name = str_from_c(region->name);
	struct arena *arena = arena_new();
	char digest[SHA256_HEX_SIZE] = "";
	struct value row = VALUE_UNDEF, external = VALUE_UNDEF;
	struct row_active active;
	struct diag diag = { 0 };
	enum err e;

	IGNORE_RESULT(state_active(view, name, arena, &row, &diag));
	row_active_read(row, &active);
	e = state_external(view, name, arena, NULL, digest, &diag);
	if (e == OK && active.activation == region->active.activation &&
	    strcmp(digest, region->external) == 0)
		goto out;
	policy_free(region->policy);
	region->policy = NULL;
	region->policy_loads++;
	region->slow_logged = false;
	memcpy(region->external, digest, sizeof(digest));
	if (e == OK && active.activation != 0)
		e = state_external(view, name, arena, &external, digest, &diag);
	if (e != OK) {
		log_error("cannot read documents: region=%s error=%s", region->name, diag.text);
		region->external[0] = '?'; /* forces a retry at the next tick */
	} else if (active.activation != 0) {
		region_load(region, view, &active, external);
		if (region->history != NULL && digest[0] != '\0')
			history_writer_cache_documents(region->history, digest, external);
	}
	region->active = (struct policy_active){ .policy = region->policy,
		.version = active.version,
		.activation = active.activation,
		.external = region->external };
out:
	rollout_sync(&region->rollout, view, &active, &region->active);
	arena_free(arena);
}

struct region *
region_cache_get(const struct tick_job *job, struct state_view *view, struct str name)
{
	struct evaluator *evaluator = job->evaluator;
	struct region *region = map_get(&evaluator->regions, name);

	if (region == NULL) {
		region = mem_zalloc(sizeof(*region));
		region->name = mem_memdup0(name.p, name.len);
		region->history = replica_history(evaluator->replica);
		IGNORE_RESULT(map_put(&evaluator->regions, str_from(region->name, name.len),
		    region));
	}
	if (region->job != job->number)
		region_refresh(region, view);
	region->job = job->number;
	if (!job->watch && tick_job_is_tick(job))
		region->tick[job->kind] = job->number;
	return region;
}

struct namespace_budgets *
region_namespace_budgets(const struct tick_job *job, struct region *region, struct str key)
{
	struct str scope = region_key_scope(key);
	struct namespace_budgets *namespace = map_get(&region->namespaces, scope);

	if (namespace == NULL) {
		namespace = mem_zalloc(sizeof(*namespace) + scope.len + 1);
		memcpy(namespace->scope, scope.p, scope.len);
		IGNORE_RESULT(map_put(&region->namespaces, str_from_c(namespace->scope),
		    namespace));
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

static void
namespaces_sweep(const struct tick_job *job, struct region *region)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&region->namespaces, &i)) != NULL;) {
		struct namespace_budgets *namespace = entry->data;

		if (namespace->job == job->number)
			continue;
		IGNORE_RESULT(map_delete(&region->namespaces, entry->key));
		for (size_t k = 0; k < TICK_KINDS; k++)
			cpu_budget_fini(&namespace->budgets[k]);
		mem_free(namespace);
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
		IGNORE_RESULT(map_delete(regions, entry->key));
		map_fini(&region->namespaces);
		rollout_fini(&region->rollout);
		policy_free(region->policy);
		for (size_t k = 0; k < TICK_KINDS; k++)
			cpu_budget_fini(&region->budgets[k]);
		mem_free(region->name);
		mem_free(region);
	}
}
