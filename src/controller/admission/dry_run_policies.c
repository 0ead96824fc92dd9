/* Builds the catalogs before and after a change. */
#include "controller/admission/dry_run_policies.h"

#include "controller/admission/plan/joint.h"

/* Rollouts */

static enum err
add_rollout(struct state_view *view, struct value row, struct arena *arena,
    struct rollout_bundles *rollouts, struct diag *diag)
{
	struct row_version baseline;
	struct row_active active;
	struct str sha256;

	row_active_read(row, &active);
	if (state_rollout_in_progress(&active.rollout)) {
		sha256 = active.rollout.sha256;
	} else if (state_rollout_is_watching(&active.rollout)) {
		enum err e = state_rollback_version(view, &active, active.rollout.baseline, arena,
		    &baseline, diag);

		/* A watch cannot return to a version that is gone. */
		if (e != OK)
			return e == ERR_NOTFOUND || e == ERR_REFUSED ? OK : e;
		sha256 = baseline.sha256;
	} else {
		return OK;
	}
	avec_push(arena, &rollouts->list,
	    ((struct catalog_bundle){
		SCOPE_OF(active), active.version, active.activation, sha256 }));
	return OK;
}

enum err
rollout_bundles_read(struct state_view *view, struct scope scope, struct arena *arena,
    struct rollout_bundles *rollouts, struct diag *diag)
{
	const enum scope_level own = scope_level(scope);
	const struct state_list_query within = { .region = scope.region, .with_namespaces = true };
	struct value rows = value_array(NULL, 0), row;
	enum err e = OK;

	if (own != LEVEL_NAMESPACE)
		e = state_list(view, STATE_TABLE_ACTIVE, own == LEVEL_GLOBAL ? NULL : &within,
		    arena, &rows, diag);
	for (uint32_t i = 0; e == OK && i < rows.len; i++)
		e = add_rollout(view, rows.items[i], arena, rollouts, diag);
	/* The list has the scope's own row, unless that is a namespace. */
	for (int level = own == LEVEL_NAMESPACE ? LEVEL_NAMESPACE : (int)own + 1;
	    e == OK && level < SCOPE_LEVELS; level++) {
		e = state_get_in_scope(view, STATE_TABLE_ACTIVE,
		    scope_outer(scope, (enum scope_level)level), STR(""), arena, &row, diag);
		if (e == OK)
			e = add_rollout(view, row, arena, rollouts, diag);
		else if (e == ERR_NOTFOUND)
			e = OK;
	}
	return e;
}

/* Catalogs */

/* Returns the change that the options describe, which is none for a spec or a size. */
static struct change_set
own_change(const struct dry_run_options *options, struct arena *arena)
{
	const struct catalog_document *document = options->document;
	struct change change = { CHANGE_BUNDLE, .scope = options->scope,
		.content = options->content };
	struct change_set set = { 0 };

	if (options->bundle != NULL)
		change.sha256 = str_from_c(options->sha256);
	if (document != NULL) {
		change.kind = CHANGE_DOCUMENT;
		change.name = document->path;
		change.sha256 = document->sha256;
	}
	if (options->bundle != NULL || options->removes_bundle || document != NULL)
		avec_push(arena, &set.changes, change);
	return set;
}

/* A new bundle ends the rollout of its scope. */
static void
end_rollouts(struct rollout_bundles *rollouts, const struct dry_run_options *options)
{
	const bool has_bundle = options->bundle != NULL || options->removes_bundle;
	size_t n = 0;

	for (size_t i = 0; i < rollouts->list.n; i++) {
		const struct scope scope = rollouts->list.items[i].scope;

		if (!(has_bundle && scope_eq(scope, options->scope)) &&
		    joint_find_bundle(request_joint(options->request), scope) == NULL)
			rollouts->list.items[n++] = rollouts->list.items[i];
	}
	rollouts->list.n = n;
}

enum err
dry_run_policies_read(struct dry_run_job *job, const struct dry_run_options *options,
    struct state_view *view, struct scope scope, struct arena *arena, struct diag *diag)
{
	const struct change_set own = own_change(options, arena);
	enum err e = state_catalog(view, scope, arena, &job->catalogs[BEFORE], diag);

	/* Only the active rules bind an override. */
	if (e == OK && (options->size == NULL || value_defined(options->size->spec)))
		e = rollout_bundles_read(view, scope, arena, &job->rollouts, diag);
	if (e != OK)
		return e;
	job->catalogs[AFTER] = catalog_copy(arena, &job->catalogs[BEFORE]);
	joint_apply(request_joint(options->request), scope, arena, &job->catalogs[AFTER]);
	change_set_apply(&own, arena, &job->catalogs[AFTER]);
	end_rollouts(&job->rollouts, options);
	/* A spec must obey the rules that will be in force. */
	if (options->size != NULL)
		job->catalogs[BEFORE] = job->catalogs[AFTER];
	dry_run_job_compare_catalogs(job);
	return OK;
}
