/* Admin commands that start, list, pause, resume, approve, promote and abort rollouts. */
#include "controller/handlers/internal.h"
#include "controller/rpc/typo_check.h"

#define ROLLOUT_ARGS(FIELD) \
	FIELD(next, BOOL, OPTIONAL, "advance to the next step") \
	FIELD(version, ANY, OPTIONAL, "required candidate version") \
	FIELD(if_revision, ANY, OPTIONAL, "required current revision") \
	FIELD(note, STR, OPTIONAL, "reason, for the audit log")
RPC_ARGS(rollout_args, ROLLOUT_ARGS)

static void
run_rollout_start(struct request *request)
{
	struct str region = request->routing.region;
	struct state_view *view = request_view(request);
	bool has_objects;

	if (view == NULL)
		return;
	has_objects = region_has_object(view, request->arena, region);
	state_view_close(view);
	if (has_objects)
		bundle_start_rollout(get_handlers(request)->bundles, request);
	else
		request_fail(request, ERR_REFUSED,
		    "region " STR_FMT
		    " has no target or circuit to compare versions on: use `regent bundle "
		    "activate` instead",
		    STR_ARG(region));
}

static void
run_rollout_list(struct request *request)
{
	const struct state_list_query all = { .limit = 0 };
	struct arena *arena = request->arena;
	struct state_view *view = request_view(request);
	struct value list = VALUE_UNDEF, *rows;
	struct diag diag = { 0 };
	size_t n = 0;
	enum err e;

	if (view == NULL)
		return;
	e = state_list(view, STATE_TABLE_ACTIVE, &all, arena, &list, &diag);
	state_view_close(view);
	if (e != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	rows = arena_array(arena, list.len, sizeof(*rows));
	for (uint32_t i = 0; i < list.len; i++) {
		struct row_active active;

		row_active_read(list.items[i], &active);
		if (active.rollout.known &&
		    (request->routing.region.len == 0 ||
			str_eq(active.region, request->routing.region)))
			rows[n++] = value_merge(arena, active.rollout.raw,
			    OBJECT(arena, { "region", value_string(active.region) },
				{ "active", wire_u64(arena, active.version) }));
	}
	request_done(request, value_array(rows, n), 0);
}

/* Builds the arguments of any command that acts on the current rollout. */
static struct value
action_args(struct request *request, bool next)
{
	const struct rollout_args args = get_rollout_args(request);

	return wire_object(request->arena,
	    ARGS_FIELDS(resume_rollout, .region = wire_text(request->routing.region),
		.version = args.version, .next = next ? value_bool(true) : VALUE_UNDEF,
		.if_revision = args.if_revision, .note = wire_text(args.note)));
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
	{ "rollout start", ROW_AUTHOR, SCOPE_REGION, ROUTE_LEADER, run_rollout_start,
	    push_args_specs },
	{ "rollout list", ROW_VIEWER, SCOPE_REGION, ROUTE_READ, run_rollout_list, NULL },
	{ "rollout pause", ROW_OPERATOR, SCOPE_REGION, ROUTE_LEADER, run_rollout_pause,
	    rollout_args_specs },
	{ "rollout resume", ROW_AUTHOR, SCOPE_REGION, ROUTE_LEADER, run_rollout_resume,
	    rollout_args_specs },
	{ "rollout approve", ROW_AUTHOR, SCOPE_REGION, ROUTE_LEADER, run_rollout_approve,
	    rollout_args_specs },
	{ "rollout promote", ROW_AUTHOR, SCOPE_REGION, ROUTE_LEADER, run_rollout_promote,
	    rollout_args_specs },
	{ "rollout abort", ROW_OPERATOR, SCOPE_REGION, ROUTE_LEADER, run_rollout_abort,
	    rollout_args_specs },
	{ NULL },
};
