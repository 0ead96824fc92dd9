/* Reads the objects that a change reaches, and the other members of their regions' budgets. */
#include "base/region_key.h"
#include "controller/admission/dry_run.h"
#include "controller/admission/plan/effects_input.h"
#include "controller/replica/eval_inputs.h"

/* Later than any stored one. An activation restarts the stabilization of the scope's targets. */
#define NEW_ACTIVATION (UINT64_C(1) << 52)

struct input {
	const struct effects_request *request;
	struct arena *arena;
	struct dry_run_job job;
	struct map scopes; /* The texts of those whose bundle or documents change. */
};

static void
add_scope(struct input *in, struct scope scope)
{
	if (in->job.scope.region.len == 0)
		in->job.scope = REGION_SCOPE(scope.region);
	if (!str_eq(in->job.scope.region, scope.region))
		in->job.scope = GLOBAL_SCOPE;
}

/* Sets the job's scope to the one region of the change, or to "*". */
static void
list_scopes(struct input *in)
{
	const struct change_set *policies = &in->request->policies;
	const struct joint_edit *edit;

	for (size_t i = 0; i < policies->changes.n; i++) {
		add_scope(in, policies->changes.items[i].scope);
		map_put(&in->scopes,
		    str_from_c(scope_text(in->arena, policies->changes.items[i].scope)), in);
	}
	for (size_t i = 0; (edit = joint_next_edit(in->request->joint, &i)) != NULL;)
		add_scope(in, edit->change->scope);
}

static enum err
read_catalogs(struct input *in, struct state_view *view, struct diag *diag)
{
	const struct change_set *policies = &in->request->policies;
	struct dry_run_job *job = &in->job;
	enum err e = state_catalog(view, job->scope, in->arena, &job->catalogs[BEFORE], diag);

	if (e != OK)
		return e;
	job->catalogs[AFTER] = catalog_copy(in->arena, &job->catalogs[BEFORE]);
	for (size_t i = 0; i < policies->changes.n; i++) {
		const struct change *change = &policies->changes.items[i];

		if (change->kind == CHANGE_BUNDLE && !change->deletes)
			catalog_set_bundle(in->arena, &job->catalogs[AFTER],
			    (struct catalog_bundle){
				change->scope, 1, NEW_ACTIVATION, change->sha256 });
	}
	change_set_apply(policies, in->arena, &job->catalogs[AFTER]);
	return rollout_bundles_read(view, job->scope, in->arena, &job->rollouts, diag);
}

static bool
has_new_policy(const struct input *in, struct str key)
{
	return map_has(&in->scopes, STR("*")) || map_has(&in->scopes, region_key_region(key)) ||
	    map_has(&in->scopes, region_key_scope(key));
}

static void
add_peer(struct input *in, struct value row, struct arena *scratch)
{
	struct budget_peer peer;
	struct row_target target;

	row_target_read(row, &target);
	peer = (struct budget_peer){ .claim = budget_claim_read(scratch, &target) };
	if (peer.claim.n_memberships == 0)
		return;
	peer.key = str_copy(in->arena, target.key);
	peer.claim = budget_claim_copy(in->arena, &peer.claim);
	if (state_access_can_read(in->request->request->access, target.key))
		peer.row = value_copy(in->arena, row);
	avec_push(in->arena, &in->job.peers.list, peer);
}

/* The caller may read each object in the scope of a change. */
static void
add_row(void *data, struct value row, struct arena *scratch)
{
	struct input *in = data;
	const struct str key = value_str(wire_get(row, "key"));
	const enum row_object kind = region_key_is_circuit(key) ? ROW_CIRCUIT : ROW_TARGET;

	if (joint_find_edit(in->request->joint, key) != NULL)
		return;
	if (has_new_policy(in, key)) {
		row = value_copy(in->arena, row);
		avec_push(in->arena, &in->job.rows[kind], ((struct dry_run_rows){ { row, row } }));
	} else if (kind == ROW_TARGET) {
		add_peer(in, row, scratch);
	}
}

static enum err
read_input(struct input *in, struct diag *diag)
{
	const struct state_list_query query = {
		.region = scope_level(in->job.scope) == LEVEL_GLOBAL ? STR("") :
								       in->job.scope.region
	};
	const struct joint_edit *edit;
	struct state_view *view;
	enum err e = replica_open_view(in->request->request->replica, &view, diag);

	if (e != OK)
		return e;
	/* They come first, in case the time runs out. */
	for (size_t i = 0; (edit = joint_next_edit(in->request->joint, &i)) != NULL;)
		avec_push(in->arena,
		    &in->job.rows[edit->change->kind == CHANGE_TARGET ? ROW_TARGET : ROW_CIRCUIT],
		    ((struct dry_run_rows){ { edit->rows[BEFORE], edit->rows[AFTER] }, true }));
	e = read_catalogs(in, view, diag);
	if (e == OK)
		e = table_scan_part(view, STATE_TABLE_TARGET, query, NULL, add_row, in, diag);
	if (e == OK)
		e = table_read_all(view, STATE_TABLE_CIRCUIT, STR(""), in->arena, &in->job.circuits,
		    diag);
	state_view_close(view);
	for (uint32_t i = 0; e == OK && i < in->job.circuits.len; i++)
		add_row(in, in->job.circuits.items[i], in->arena);
	return e;
}

struct value
plan_effects(const struct effects_request *request, struct arena *arena)
{
	struct input in = { request, arena_new(),
		{ DRY_RUN_EFFECTS, .first_hidden_level = SCOPE_LEVELS,
		    .queried = request->queried } };
	const struct dry_run_call call = { request->service, request->request, &in.job,
		&request->joint->blobs };
	struct value effects = value_object_from(NULL, 0), failure;
	struct diag diag = { 0 };
	enum err e = OK;

	list_scopes(&in);
	if (in.job.scope.region.len != 0)
		e = read_input(&in, &diag);
	if (e == OK && in.job.rows[ROW_TARGET].n + in.job.rows[ROW_CIRCUIT].n != 0)
		e = dry_run_process_run(&call, arena, &effects, &diag);
	map_fini(&in.scopes);
	arena_free(in.arena);
	if (e == OK)
		return effects;
	failure = OBJECT(arena,
	    { "reason",
		value_string_c(arena_printf(arena, "no size is known, because %s", diag.text)) });
	return OBJECT(arena,
	    { "unjudged", value_array(arena_memdup(arena, &failure, sizeof(failure)), 1) });
}
