/* Admission control for commands that implicitly put stored versions in control: a rollback, the
 * resumption of a rollout, and the deletion of a scope's bundles. Only the deletion needs a dry
 * run, because it is no return to a state that has worked. */
#include "controller/admission/dry_run.h"
#include "controller/admission/internal.h"
#include "controller/admission/signature.h"
#include "controller/admission/staging.h"

struct reactivation {
	struct request *request;
	enum state_command_kind kind;
	struct value args;
	struct scope scope;
	struct str sha256; /* of the bundle to verify; empty if there is none */
	bool deletes_active, approved;
	bool only_checks; /* A deletion is not proposed. */
	bool deactivates; /* A rollback leaves a scope that requires signatures without a bundle. */
	struct dry_run_options options;
	struct dry_run_result dry_run;
	struct signature_proof proof;
	enum err e;
	struct diag diag;
};

static void
set_arg(struct reactivation *r, const char *name, uint64_t number)
{
	r->args = value_object_with(r->request->arena, r->args, value_string_c(name),
	    wire_u64(r->request->arena, number));
}

/* With `verify`, the command names its exact effect, so that a concurrent change
 * cannot redirect it to a version that was not verified. */
static enum err
resolve_rollback(struct reactivation *r, struct state_view *view, const struct row_active *active,
    bool verify)
{
	struct arena *arena = r->request->arena;
	struct args_rollback_bundle args;
	struct row_version version;
	enum err e = OK;

	args_rollback_bundle_read(r->args, &args);
	/* Any other error would be about a state that the user has not seen. */
	if (args.if_revision != UINT64_MAX && args.if_revision != active->revision)
		return err_set(&r->diag, ERR_CONFLICT,
		    "the bundle of %s is at revision %llu, not %llu",
		    scope_describe(arena, r->scope), (unsigned long long)active->revision,
		    (unsigned long long)args.if_revision);
	if (args.version == 0 && state_rollout_in_progress(&active->rollout)) {
		r->kind = STATE_ABORT_ROLLOUT;
		r->args = wire_object(arena,
		    ARGS_FIELDS(abort_rollout, .region = value_string(active->region),
			.namespace = row_text(active->namespace), .note = wire_text(args.note)));
	} else {
		e = state_rollback_version(view, active, args.version, arena, &version, &r->diag);
		if (e != OK || !verify)
			return e;
		r->deactivates = !version.known && !state_rollout_is_watching(&active->rollout);
		if (version.known) {
			r->sha256 = version.sha256;
			set_arg(r, "version", version.version);
		}
	}
	set_arg(r, "if_revision",
	    args.if_revision == UINT64_MAX ? active->revision : args.if_revision);
	return e;
}

/* An abort during the watch reactivates the baseline. */
static enum err
resolve_baseline(struct reactivation *r, struct state_view *view, const struct row_active *active)
{
	struct row_version version;
	enum err e = state_rollback_version(view, active, active->rollout.baseline,
	    r->request->arena, &version, &r->diag);

	if (e == OK)
		r->sha256 = version.sha256;
	return e;
}

/* Finds the bundle whose signature must be verified, if any. */
static enum err
resolve(struct reactivation *r, struct state_view *view)
{
	struct request *request = r->request;
	bool verify = signature_is_required(view, r->scope, NULL);
	struct args_rollback_bundle args; /* delete_bundle has the same arguments */
	struct value row = VALUE_UNDEF;
	struct row_active active;
	enum err e;

	args_rollback_bundle_read(r->args, &args);
	r->deletes_active = r->kind == STATE_DELETE_BUNDLE && args.version == 0;
	if (r->kind == STATE_DELETE_BUNDLE)
		return OK;
	if (!verify && (r->kind != STATE_ROLLBACK_BUNDLE || args.version == 0))
		return OK;
	/* A retry must get its original result, although the state has moved on. */
	if (state_is_duplicate(view, request->client, request->seq))
		return OK;
	e = state_get_in_scope(view, STATE_TABLE_ACTIVE, r->scope, STR(""), request->arena, &row,
	    &r->diag);
	row_active_read(row, &active);
	if (r->kind == STATE_ROLLBACK_BUNDLE)
		return e == OK ? resolve_rollback(r, view, &active, verify) : e;
	if (r->kind == STATE_ABORT_ROLLOUT)
		return state_rollout_is_watching(&active.rollout) ?
		    resolve_baseline(r, view, &active) :
		    OK;
	r->sha256 = active.rollout.sha256;
	return e == ERR_NOTFOUND ? OK : e;
}

/* Tries the removal of the scope's bundle. It is held if it ends a limit. Other harm counts only
 * where the entry points of "*" take over a region, because the built-in policy needs no trial. */
static enum err
dry_run_removal(struct reactivation *r)
{
	struct state_view *view;
	bool has_outer;
	enum err e = replica_open_view(r->request->replica, &view, &r->diag);

	if (e != OK)
		return e;
	has_outer = scope_level(r->scope) == LEVEL_REGION &&
	    scope_is_under_bundle(view, GLOBAL_SCOPE, r->request->arena);
	state_view_close(view);
	r->options.removes_bundle = true;
	r->dry_run = dry_run(&r->options, r->request->arena);
	if (!has_outer && !r->dry_run.breaks_limit)
		r->dry_run.verdict = ROW_VERDICT_PASSED;
	return OK;
}

static void
verify_job(void *data)
{
	struct reactivation *r = data;
	struct state_view *view;

	r->e = replica_open_view(r->request->replica, &view, &r->diag);
	if (r->e != OK)
		return;
	/* A viewer's preview gets the refusal that an author would get. */
	if (r->deletes_active || r->deactivates)
		r->e = signature_check_removal(view, r->scope, r->request->access, &r->diag);
	if (r->e == OK && r->deletes_active)
		r->e = staging_check_delete(view, SCOPE_OF(r->request->routing), r->request->arena,
		    &r->diag);
	if (r->e == OK && r->sha256.len != 0)
		r->e = signature_check_stored(view, r->scope, r->sha256, &r->proof, &r->diag);
	state_view_close(view);
	if (r->e == OK && r->deletes_active && !r->approved)
		r->e = dry_run_removal(r);
}

static void
finish(void *data)
{
	struct reactivation *r = data;

	if (r->e == OK && r->sha256.len != 0)
		r->e = signature_confirm(r->request->replica, r->scope, &r->proof, &r->diag);
	if (r->e != OK)
		request_fail_diag(r->request, &r->diag);
	else if (r->dry_run.verdict > ROW_VERDICT_PASSED)
		dry_run_refuse(r->request, &r->dry_run);
	else if (r->only_checks)
		request_done(r->request, value_object_from(NULL, 0), 0);
	else
		request_propose(r->request, r->kind, r->args);
}

/* A signature alone is verified quickly, so a rollback does not queue behind its scope's pushes. */
static enum err
submit_job(struct bundle_service *service, struct reactivation *r)
{
	const char *tenant = arena_printf(r->request->arena, "reactivate/" SCOPE_FMT,
	    SCOPE_ARG(r->scope));

	if (r->deletes_active)
		return bundle_service_submit(service, r->request, r->scope, verify_job, finish, r);
	return net_pool_submit_for(service->rt->background_pool, str_from_c(tenant), verify_job,
	    finish, r);
}

void
bundle_reactivate(struct bundle_service *service, struct request *request,
    enum state_command_kind kind, struct value args)
{
	struct reactivation *r = arena_alloc(request->arena, sizeof(*r));
	struct state_view *view = request_view(request);

	if (view == NULL)
		return;
	*r = (struct reactivation){ .request = request,
		.kind = kind,
		.args = args,
		.scope = SCOPE_OF(request->routing),
		.options = {
		    .service = service, .scope = SCOPE_OF(request->routing), .request = request } };
	if (kind == STATE_DELETE_BUNDLE) {
		r->only_checks = wire_bool_or(args, "dry_run", false);
		r->approved = dry_run_take_approval(request->arena, &r->args);
		r->approved |= dry_run_take_planned(request->arena, &r->args);
		(void)prometheus_latest(service->prometheus, request->arena, &r->options.queried);
	}
	r->e = request_require(r->scope.region, "region", &r->diag);
	if (r->e == OK)
		r->e = state_scope_check(r->scope, &r->diag);
	if (r->e == OK)
		r->e = resolve(r, view);
	state_view_close(view);
	if (r->e != OK || (r->sha256.len == 0 && !r->deletes_active && !r->deactivates))
		finish(r);
	else if (submit_job(service, r) != OK)
		request_fail(request, ERR_BUSY, "%s", err_text(ERR_BUSY));
}
