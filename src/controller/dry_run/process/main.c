/* The entry of the dry-run process: lists the objects of a job under each variant of their layers,
 * and has them compared or checked. It frees nothing but the job's arena. */
#include "controller/dry_run/process/main.h"

#include "base/region_key.h"
#include "controller/dry_run/findings.h"
#include "controller/dry_run/plan/effects.h"
#include "controller/dry_run/process/frames.h"
#include "controller/dry_run/process/host.h"
#include "daemon/sandbox.h"

struct variant {
	struct dry_run_variant layers;
	struct map inner; /* the text of a namespace with a bundle -> struct inner_layers */
};

struct dry_run_objects {
	VEC(struct dry_run_object) list;
	bool has_inner;
};

struct walk {
	struct dry_run_job *job;
	struct arena *arena;
	struct map regions; /* the names of those that have variants of their own */
};

static struct inner_layers *
get_inner_layers(const struct walk *ctx, struct variant *variant, struct scope scope)
{
	const struct str name = str_from_c(scope_text(ctx->arena, scope));
	struct inner_layers *inner = map_get(&variant->inner, name);

	if (inner == NULL) {
		inner = arena_zalloc(ctx->arena, sizeof(*inner));
		inner->scope = scope;
		inner->rollouts[inner->n_rollouts++] = variant->layers.rollout;
		map_put(&variant->inner, name, inner);
	}
	return inner;
}

static bool
is_inner(const struct walk *ctx, struct scope scope)
{
	return scope_level(scope) == LEVEL_NAMESPACE && !scope_eq(scope, ctx->job->scope);
}

/* Returns true if the change can alter a result under `variant` and the inner layer of `scope`. */
static bool
needs_inner_pass(const struct walk *ctx, const struct variant *variant, struct scope scope)
{
	const struct dry_run_job *job = ctx->job;

	if (ctx->job->is_unchanged || !is_inner(ctx, scope) ||
	    !scope_contains(variant->layers.scope, scope))
		return false;
	if (variant->layers.is_affected || variant->layers.rollout != NULL ||
	    job->kind != DRY_RUN_DOCUMENT)
		return variant->layers.is_affected;
	for (size_t i = 0; i < job->inner_readers.n; i++)
		if (scope_eq(job->inner_readers.items[i], scope))
			return true;
	return false;
}

/* An object has at most one candidate, so inner rollouts combine only with an active variant. */
static void
index_inner_layers(const struct walk *ctx, struct variant *variant)
{
	const struct rollout_bundles *rollouts = &ctx->job->rollouts;

	for (int side = 0; side < SIDES; side++) {
		const struct catalog *catalog = &ctx->job->catalogs[side];

		for (size_t i = 0; i < catalog->bundles.n; i++)
			if (needs_inner_pass(ctx, variant, catalog->bundles.items[i].scope))
				get_inner_layers(ctx, variant, catalog->bundles.items[i].scope);
	}
	for (size_t i = 0; variant->layers.rollout == NULL && i < rollouts->list.n; i++) {
		const struct catalog_bundle *rollout = &rollouts->list.items[i];
		struct inner_layers *inner;

		if (!needs_inner_pass(ctx, variant, rollout->scope))
			continue;
		inner = get_inner_layers(ctx, variant, rollout->scope);
		inner->rollouts[inner->n_rollouts++] = rollout;
	}
}

static bool
variant_has_object(const struct walk *ctx, const struct variant *variant, struct str key)
{
	if (scope_level(variant->layers.scope) == LEVEL_GLOBAL)
		return map_get(&ctx->regions, region_key_region(key)) == NULL;
	return str_eq(variant->layers.scope.region, region_key_region(key));
}

static void
add_objects(const struct walk *ctx, const struct variant *variant, struct dry_run_object object,
    struct dry_run_objects *objects)
{
	for (size_t i = 0; i < ctx->job->rows[object.kind].n; i++) {
		const struct dry_run_rows *rows = &ctx->job->rows[object.kind].items[i];
		const struct str key = value_str(wire_get(rows->sides[BEFORE], "key"));

		if (!variant_has_object(ctx, variant, key))
			continue;
		memcpy(object.rows, rows->sides, sizeof(object.rows));
		object.is_edited = rows->is_edited;
		object.is_unchanged = ctx->job->is_unchanged || rows->is_new;
		object.inner = rows->is_new ? NULL :
					      map_get(&variant->inner, region_key_scope(key));
		objects->has_inner |= object.inner != NULL;
		if (object.versions != NULL || object.inner != NULL)
			avec_push(ctx->arena, &objects->list, object);
	}
}

static bool
has_load_error(const struct policy_active *version, struct scope scope)
{
	const struct policy_layer *layer = policy_layer(version->policy, scope_level(scope));

	return layer != NULL && layer->error != NULL;
}

/* Returns true if the bundle of the change's scope would not compile, or if that of the variant's
 * region would stop compiling. */
static bool
breaks_compilation(const struct walk *ctx, const struct variant *variant,
    const struct policy_active versions[SIDES])
{
	return has_load_error(&versions[AFTER], ctx->job->scope) ||
	    (has_load_error(&versions[AFTER], variant->layers.scope) &&
		!has_load_error(&versions[BEFORE], variant->layers.scope));
}

/* Adds the objects under one variant. `counts` may be NULL. Returns false if a bundle would not
 * compile. */
static bool
add_variant_objects(struct walk *ctx, struct variant *variant, struct rule_counts *counts,
    struct dry_run_objects *objects)
{
	struct dry_run_object object = { 0 };

	if (variant->layers.is_affected) {
		struct policy_active *versions = arena_array(ctx->arena, SIDES, sizeof(*versions));

		host_policies(ctx->job, variant->layers.scope, variant->layers.rollout, versions);
		if (ctx->job->kind != DRY_RUN_SPEC && breaks_compilation(ctx, variant, versions))
			return false;
		object.versions = versions;
		if (counts != NULL && variant->layers.rollout == NULL)
			object.counts = scope_eq(variant->layers.scope, ctx->job->scope) ?
			    counts :
			    rule_counts_add_region(counts, variant->layers.scope, versions);
	}
	index_inner_layers(ctx, variant);
	object.kind = ROW_TARGET;
	add_objects(ctx, variant, object, objects);
	object.kind = ROW_CIRCUIT;
	add_objects(ctx, variant, object, objects);
	return true;
}

/* A spec that leaves a limit of a rollout's version would be free of it after the promotion. */
static const char *
find_rollout_conflict(struct walk *ctx, struct scope scope, struct tick *tick)
{
	const struct rollout_bundles *rollouts = &ctx->job->rollouts;

	for (size_t i = 0; scope_level(scope) != LEVEL_NAMESPACE && i < rollouts->list.n; i++) {
		struct policy_active versions[SIDES];
		const char *conflict;

		if (!scope_eq(rollouts->list.items[i].scope, scope))
			continue;
		host_policies(ctx->job, scope, &rollouts->list.items[i], versions);
		tick->active = versions[BEFORE];
		conflict = rule_conflict_find_left(&ctx->job->size, scope_level(scope), tick,
		    ctx->arena);
		if (conflict == NULL)
			return NULL;
		return arena_printf(ctx->arena,
		    "%s, which a rollout could put in force: you can repeat this once that "
		    "rollout and its watch have ended",
		    conflict);
	}
	return NULL;
}

/* Each scope's rules are evaluated without the inner layers. The settings in an inner bundle could
 * otherwise hide a rule until the spec is admitted, and then be withdrawn. */
static struct value
evaluate_size(struct walk *ctx, struct tick *tick)
{
	const struct dry_run_job *job = ctx->job;

	for (int level = LEVEL_GLOBAL; level >= (int)scope_level(job->scope); level--) {
		const struct scope scope = scope_outer(job->scope, (enum scope_level)level);
		struct policy_active versions[SIDES];
		const char *conflict = NULL;

		if (catalog_find_bundle(&ctx->job->catalogs[BEFORE], scope) != NULL) {
			host_policies(ctx->job, scope, NULL, versions);
			tick->active = versions[BEFORE];
			conflict = rule_conflict_find(&job->size, scope_level(scope), tick,
			    &ctx->job->peers, ctx->arena);
		}
		if (conflict == NULL)
			conflict = find_rollout_conflict(ctx, scope, tick);
		if (conflict != NULL)
			return OBJECT(ctx->arena, { "conflict_level", value_int(level) },
			    { "needs_peers", value_bool(ctx->job->peers.is_needed) },
			    { "findings",
				wire_object(ctx->arena,
				    WIRE_FIELDS(dry_run, .reason = value_string_c(conflict),
					.verdict = row_enum_value(ROW_ENUM_verdict,
					    ROW_VERDICT_FAILED))) });
	}
	return OBJECT(ctx->arena, { "needs_peers", value_bool(ctx->job->peers.is_needed) },
	    { "budget_uses", ctx->job->peers.uses });
}

/* The verdict is written first, because the hints also need the bundle of the namespace. */
static void
check_size(struct walk *ctx, struct tick *tick)
{
	const struct dry_run_job *job = ctx->job;
	const struct value verdict = evaluate_size(ctx, tick);
	struct policy_active versions[SIDES];
	const char *hints;

	host_write_output(verdict);
	if (!size_change_may_get_hints(&job->size))
		return;
	host_policies(ctx->job, job->scope, NULL, versions);
	tick->active = versions[BEFORE];
	hints = rule_conflict_hints(&job->size, tick, ctx->arena);
	if (hints != NULL)
		host_write_output(value_object_with(ctx->arena, verdict, value_string_c("hints"),
		    value_string_c(hints)));
}

static void
compare_objects(struct walk *ctx, struct tick *tick)
{
	struct value of_counts = value_object_from(NULL, 0);
	struct dry_run_objects objects = { 0 };
	struct rule_counts *counts = NULL;
	struct comparison *run;

	if (ctx->job->kind != DRY_RUN_SPEC) {
		struct policy_active versions[SIDES];

		host_policies(ctx->job, ctx->job->scope, NULL, versions);
		counts = rule_counts_new(ctx->arena, ctx->job->scope, versions,
		    !ctx->job->changes_bundle && ctx->job->kind == DRY_RUN_DOCUMENT);
	}
	for (size_t i = 0; i < ctx->job->variants.n; i++)
		if (!add_variant_objects(ctx, &(struct variant){ ctx->job->variants.items[i] },
			counts, &objects)) {
			host_write_output(OBJECT(ctx->arena,
			    { "findings",
				dry_run_error_findings(ctx->arena, ROW_VERDICT_FAILED,
				    "the policy would not compile") }));
			return;
		}
	run = dry_run_compare(ctx->job, tick, objects.list.items, objects.list.n);
	if (counts != NULL)
		of_counts = OBJECT(ctx->arena, { "rules", rule_counts_list(counts) },
		    { "overruled", value_string_c(rule_counts_overruled(counts)) });
	host_write_output(value_merge(ctx->arena, dry_run_output(run), of_counts));
	if (!objects.has_inner)
		return;
	dry_run_compare_inner(run);
	host_write_output(value_merge(ctx->arena, dry_run_output(run), of_counts));
}

static void
run_job(struct dry_run_job *job, struct tick *tick, struct arena *arena)
{
	struct walk ctx = { job, arena };

	tick->omits_builtin_failures = job->kind != DRY_RUN_EFFECTS;
	for (size_t i = 0; i < job->variants.n; i++)
		map_put(&ctx.regions, job->variants.items[i].scope.region, job);
	if (job->kind == DRY_RUN_EFFECTS)
		host_write_output(plan_effects_find(job, tick, arena));
	else if (job->kind == DRY_RUN_SIZE)
		check_size(&ctx, tick);
	else
		compare_objects(&ctx, tick);
	map_fini(&ctx.regions);
}

static void
sandbox_main(void *data, struct buf *out)
{
	UNUSED(data);
	UNUSED(out);
	host_serve(run_job);
}

void
dry_run_serve_if_sandbox(void)
{
	sandbox_serve_stream(DRY_RUN_PROCESS_NAME, sandbox_main);
}
