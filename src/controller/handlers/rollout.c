/* Admin commands that start, list, pause, resume, approve, promote and abort rollouts. */
#include "controller/admission/staging.h"
#include "controller/handlers/internal.h"
#include "storage/state/rollout.h"

#define ROLLOUT_ARGS(FIELD) \
	FIELD(next, BOOL, OPTIONAL, "advance to the next step") \
	FIELD(version, ANY, OPTIONAL, "required candidate version") \
	FIELD(if_revision, ANY, OPTIONAL, "required current revision") \
	FIELD(note, STR, OPTIONAL, "reason, for the audit log")
RPC_ARGS(rollout_args, ROLLOUT_ARGS)

static void
run_rollout_start(struct request *request)
{
	struct scope scope = SCOPE_OF(request->routing);
	struct state_view *view = request_view(request);
	bool has_objects;

	if (view == NULL)
		return;
	has_objects = staging_has_objects(view, scope, request->arena);
	state_view_close(view);
	if (has_objects)
		bundle_start_rollout(get_handlers(request)->bundles, request);
	else
		request_fail(request, ERR_REFUSED,
		    "%s has no target or circuit to compare versions on: use `regent bundle "
		    "activate` instead",
		    scope_describe(request->arena, scope));
}

/* Returns the rollout with its scope, the active version, and the scope that pauses it. A team
 * learns nothing else about that scope's rollout, whose evidence names other teams' objects. */
static struct value
listed_rollout(struct state_view *view, const struct row_active *active, struct arena *arena)
{
	return value_merge(arena, state_rollout_for_reader(view, active, arena).raw,
	    OBJECT(arena, { "region", value_string(active->region) },
		{ "namespace", row_text(active->namespace) },
		{ "active", wire_u64(arena, active->version) }));
}

/* Without a namespace, it lists the region's own rollout and those of its namespaces. The view
 * leaves out the scopes in which the caller has no role. */
static void
run_rollout_list(struct request *request)
{
	const struct state_list_query query = { .region = request->routing.region,
		.space = request->routing.namespace,
		.with_namespaces = true };
	struct arena *arena = request->arena;
	struct state_view *view = request_view(request);
	struct value list = value_array(NULL, 0);
	VEC(struct value) rows = { 0 };
	struct diag diag = { 0 };
	enum err e;

	if (view == NULL)
		return;
	e = state_list(view, STATE_TABLE_ACTIVE, &query, arena, &list, &diag);
	for (uint32_t i = 0; e == OK && i < list.len; i++) {
		struct row_active active;

		row_active_read(list.items[i], &active);
		if (active.rollout.known)
			avec_push(arena, &rows, listed_rollout(view, &active, arena));
	}
	state_view_close(view);
	respond_with(request, e, value_array(rows.items, rows.n), &diag);
}

/* Builds the arguments of any command that acts on the current rollout. */
static struct value
action_args(struct request *request, bool next)
{
	const struct rollout_args args = get_rollout_args(request);

	return wire_object(request->arena,
	    ARGS_FIELDS(resume_rollout, .region = wire_text(request->routing.region),
		.namespace = row_text(request->routing.namespace), .version = args.version,
		.next = next ? value_bool(true) : VALUE_UNDEF, .if_revision = args.if_revision,
		.note = wire_text(args.note)));
}

/* Proposes an action that may put a stored version in control. */
static void
reactivate(struct request *request, enum state_command_kind kind, bool next)
{
	bundle_reactivate(get_handlers(request)->bundles, request, kind,
	    action_args(request, next));
}

static void
run_rollout_pause(struct request *request)
{
	request_propose(request, STATE_PAUSE_ROLLOUT, action_args(request, false));
}

static void
run_rollout_resume(struct request *request)
{
	reactivate(request, STATE_RESUME_ROLLOUT, get_rollout_args(request).next);
}

static void
run_rollout_abort(struct request *request)
{
	reactivate(request, STATE_ABORT_ROLLOUT, false);
}

static void
run_rollout_approve(struct request *request)
{
	reactivate(request, STATE_APPROVE_ROLLOUT, false);
}

static void
run_rollout_promote(struct request *request)
{
	reactivate(request, STATE_PROMOTE_ROLLOUT, false);
}

const struct rpc_command rollout_commands[] = {
	{ "rollout start", ROW_AUTHOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_rollout_start,
	    push_args_specs },
	{ "rollout list", ROW_VIEWER, SCOPE_LIST, ROUTE_READ, run_rollout_list, NULL },
	{ "rollout pause", ROW_OPERATOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_rollout_pause,
	    rollout_args_specs },
	{ "rollout resume", ROW_AUTHOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_rollout_resume,
	    rollout_args_specs },
	{ "rollout approve", ROW_AUTHOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_rollout_approve,
	    rollout_args_specs },
	{ "rollout promote", ROW_AUTHOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_rollout_promote,
	    rollout_args_specs },
	{ "rollout abort", ROW_OPERATOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_rollout_abort,
	    rollout_args_specs },
	{ NULL },
};
