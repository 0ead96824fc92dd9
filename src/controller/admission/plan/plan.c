/* The command "plan", which judges a change set and changes nothing (api/plan.h).
 *
 * 1. A worker compares the changes with the stored state.
 * 2. Each change goes through the command that would write it, as a dry run with the caller's roles
 *    and with the other changes in place. A plan so has no admission rules of its own.
 * 3. A worker finds the effects of the changes that remain. */
#include "controller/admission/internal.h"
#include "controller/admission/plan/change_access.h"
#include "controller/admission/plan/effects_input.h"
#include "controller/admission/plan/parts.h"

#define PLAN_ARGS(FIELD) \
	FIELD(create_region, BOOL, OPTIONAL, "allow an unknown region") \
	FIELD(for_apply, BOOL, OPTIONAL, "require the role that the writes need")
RPC_ARGS(plan_args, PLAN_ARGS)

struct plan_call {
	struct bundle_service *service;
	struct request *request;
	struct plan_parts parts;
	struct plan_part **next; /* The part that is being judged, and then the remaining ones. */
	struct net_timer *timer; /* Starts it, so that other requests run between two parts. */
	struct value queried, effects;
	struct diag failure; /* Its code is set if the plan has no result. */
};

/* The effects */

/* The reads are checked again, because a refused document no longer covers one of "*". */
static void
find_effects(void *data)
{
	struct plan_call *call = data;
	const struct request *request = call->request;
	struct effects_request effects = { call->service, request, &call->parts.joint,
		.queried = call->queried };
	struct diag diag = { 0 };
	enum err e;

	effects.policies = plan_parts_policies(&call->parts);
	e = change_set_check_reads(request->replica, request->access, &effects.policies, &diag);
	if (e == OK)
		call->effects = plan_effects(&effects, request->arena);
	else
		(void)err_set(&call->failure, e, "%s", diag.text);
}

static void
respond(void *data)
{
	struct plan_call *call = data;
	struct request *request = call->request;

	if (call->failure.code != OK)
		request_fail(request, call->failure.code, "%s", call->failure.text);
	else
		request_done(request,
		    value_merge(request->arena, plan_parts_report(&call->parts), call->effects), 0);
}

static void
submit(struct plan_call *call, net_fn *run, net_fn *done)
{
	if (bundle_service_submit_preview(call->service, call->request, run, done, call) != OK)
		request_fail(call->request, ERR_BUSY, "too many plans are queued: try again later");
}

/* The parts */

/* Returns true if an error says something about the change, and not about the cluster. */
static bool
is_verdict(enum err code)
{
	static const enum err verdicts[] = { OK, ERR_HELD, ERR_REFUSED, ERR_INVAL, ERR_SYNTAX,
		ERR_LIMIT, ERR_DENIED, ERR_NOTFOUND, ERR_CONFLICT };

	for (size_t i = 0; i < ARRAY_LEN(verdicts); i++)
		if (code == verdicts[i])
			return true;
	return false;
}

static void
on_part_judged(struct request *part, enum err code, const char *text, struct value result,
    uint64_t revision, bool more)
{
	struct plan_call *call = part->owner;

	UNUSED(result);
	UNUSED(revision);
	UNUSED(more);
	if (is_verdict(code))
		plan_parts_record(&call->parts, *call->next++, code, text);
	else
		(void)err_set(&call->failure, code, "%s", text);
	request_free(part);
	net_timer_start(call->timer, 0, 0);
}

static struct wire_message
write_message(const struct plan_call *call, const struct change *change, struct arena *arena)
{
	static const char *const commands[][2] = { [CHANGE_TARGET] = { "target put" },
		[CHANGE_CIRCUIT] = { "circuit put" },
		[CHANGE_BUNDLE] = { "bundle push", "bundle delete" },
		[CHANGE_DOCUMENT] = { "data put", "data delete" } };
	struct value args = OBJECT(arena, { "key", value_string(change->name) },
	    { "spec", change->spec });

	if (!change_is_spec(change))
		args = OBJECT(arena, { "region", value_string(change->scope.region) },
		    { "namespace", row_text(change->scope.namespace) },
		    { "path", row_text(change->name) });
	args = value_merge(arena, args,
	    OBJECT(arena, { "dry_run", value_bool(true) },
		{ "create_region", value_bool(get_plan_args(call->request).create_region) }));
	return (struct wire_message){ WIRE_REQUEST,
		wire_object(arena,
		    WIRE_FIELDS(request,
			.cmd = value_string_c(commands[change->kind][change->deletes]),
			.args = args,
			.timeout_ms = value_int(request_remaining_ms(call->request)))),
		change->content };
}

static void
judge_part(struct plan_call *call, const struct change *change)
{
	const struct request *request = call->request;
	struct request *part = request_new(request->rpc);
	const struct wire_message message = write_message(call, change, part->arena);

	part->respond = on_part_judged;
	part->owner = call;
	part->principal = request->principal;
	part->rbac_enforced = request->rbac_enforced;
	part->caller = request->caller;
	part->joint = &call->parts.joint;
	part->rate_checked = part->preview_checked = true;
	/* If the leader changes, the part fails, and the whole plan is tried again. */
	part->forwarding.forwarded = true;
	request_start(part, &message);
}

static void
continue_plan(void *data)
{
	struct plan_call *call = data;
	const struct request *request = call->request;

	if (call->failure.code == OK && request->forwarding.canceled)
		(void)err_set(&call->failure, ERR_CANCELLED, "the client has disconnected");
	if (call->failure.code == OK && request_remaining_ms(request) == 1)
		(void)err_set(&call->failure, ERR_BUSY,
		    "the plan ran out of time: raise --timeout");
	if (call->failure.code != OK) {
		respond(call);
	} else if (*call->next != NULL) {
		judge_part(call, (*call->next)->change);
	} else {
		(void)prometheus_latest(call->service->prometheus, request->arena, &call->queried);
		submit(call, find_effects, respond);
	}
}

/* The request */

static void
read_parts(void *data)
{
	struct plan_call *call = data;
	const struct request *request = call->request;
	struct plan_parts *parts = &call->parts;
	struct diag diag = { 0 };
	enum err e = change_set_decode(parts->arena, request->body, &parts->set, &diag);

	if (e == OK)
		e = change_set_authorize(request, &parts->set, &diag);
	if (e == OK)
		e = plan_parts_read(parts, request, &diag);
	for (size_t i = 0; e == OK && get_plan_args(request).for_apply && i < parts->set.changes.n;
	    i++)
		if (parts->items[i].action != PART_NONE)
			e = change_require_role(request, parts->items[i].change, ROW_AUTHOR, &diag);
	if (e == OK)
		e = change_set_check_reads(request->replica, request->access,
		    &parts->joint.policies, &diag);
	if (e == OK)
		call->next = plan_parts_in_order(parts);
	else
		(void)err_set(&call->failure, e, "%s", diag.text);
}

static void
plan_free(void *data)
{
	struct plan_call *call = data;

	plan_parts_fini(&call->parts);
	net_timer_free(call->timer);
}

static void
run_plan(struct request *request)
{
	struct bundle_service *service = request->service;
	struct plan_call *call;

	if (!rate_limit_preview(request))
		return;
	call = arena_alloc(request->arena, sizeof(*call));
	*call = (struct plan_call){ service, request, { request->arena },
		.timer = net_timer_new(service->rt->loop, continue_plan, call) };
	request->data = call;
	request->data_free = plan_free;
	submit(call, read_parts, continue_plan);
}

const struct rpc_command plan_commands[] = {
	/* The handler checks the scope of each change. */
	{ "plan", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_LEADER, run_plan, plan_args_specs },
	{ NULL },
};
