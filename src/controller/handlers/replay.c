/* The requests "backtest" and "history replay", of `regent policy replay` and of plans.
 *
 * Each runs in two steps. The first finds out how much history this member lacks, so that a member
 * with more can take the request. The second feeds a sandbox (controller/replay/process.h), on a
 * pool of its own, where namespaces take turns. No bundle, document or metric leaves the
 * controller. */
#include "controller/admission/plan/change_access.h"
#include "controller/handlers/internal.h"
#include "controller/replay/replay.h"
#include "controller/replica/history_writer.h"
#include "decision/backtest/result.h"

enum { CANCEL_CHECK_MS = 200 };

static const struct wire_spec replay_args_specs[] = { REPLAY_ARGS(WIRE_SPEC){ NULL } };

struct replay_call {
	struct request *request;
	struct replay_job job;
	replay_fn *measure, *run;
	struct net_timer *timer; /* looks for a client that has left */
	enum err e;
};

/* Returns the caller's namespace if all of its roles are in namespaces, and NULL otherwise. */
static const char *
own_namespace(const struct request *request)
{
	const struct state_access *access = request->access;

	if (access == NULL || access->grants.n == 0)
		return NULL;
	for (size_t i = 0; i < access->grants.n; i++)
		if (access->grants.items[i].namespace.len == 0)
			return NULL;
	return scope_text(request->arena, SCOPE_OF(access->grants.items[0]));
}

/* The users of one team share a queue, so that more certificates do not give it more turns. */
static const char *
queue_name(const struct request *request)
{
	const char *namespace = own_namespace(request);

	return namespace != NULL ?
	    arena_printf(request->arena, "namespace/%s", namespace) :
	    arena_printf(request->arena, "user/" STR_FMT, STR_ARG(request->principal));
}

/* The second step */

static void
evaluate(void *data)
{
	struct replay_call *call = data;
	struct request *request = call->request;
	unsigned limit_s = own_namespace(request) != NULL ? REPLAY_NAMESPACE_S : REPLAY_REGION_S;

	call->job.time_ms = MIN(request_remaining_ms(request), limit_s * 1000);
	if (call->job.time_ms == 1 || atomic_load(&call->job.cancel))
		call->e = err_set(&call->job.diag, ERR_TIMEOUT,
		    "other replays kept this one waiting: repeat it, or raise --timeout");
	else
		call->e = call->run(&call->job);
}

static void
respond(void *data)
{
	struct replay_call *call = data;
	struct request *request = call->request;

	net_timer_free(call->timer);
	if (call->e == OK) {
		request->reply = call->job.body;
		request->cursor = call->job.next;
	}
	respond_with(request, call->e, call->job.result, &call->job.diag);
}

static void
check_client(void *data)
{
	struct replay_call *call = data;

	if (call->request->forwarding.canceled)
		atomic_store(&call->job.cancel, true);
}

static void
evaluate_here(void *data)
{
	struct replay_call *call = data;
	struct request *request = call->request;
	struct handlers *handlers = get_handlers(request);

	if (call->e != OK) {
		request_fail_diag(request, &call->job.diag);
		return;
	}
	if (handlers->replay_pool == NULL)
		handlers->replay_pool = net_pool_new(handlers->rt->loop, REPLAYS_AT_ONCE,
		    REPLAYS_QUEUED_MAX);
	call->timer = net_timer_new(handlers->rt->loop, check_client, call);
	net_timer_start(call->timer, CANCEL_CHECK_MS, CANCEL_CHECK_MS);
	if (net_pool_submit_for(handlers->replay_pool, str_from_c(queue_name(request)), evaluate,
		respond, call) == OK)
		return;
	call->e = err_set(&call->job.diag, ERR_BUSY,
	    "too many of your replays are queued: try again later");
	respond(call);
}

/* The first step */

static void
measure(void *data)
{
	struct replay_call *call = data;
	struct replay_job *job = &call->job;
	struct history_query range = replay_history_range(job);
	const char *note = NULL;

	if (job->cursor.len != 0)
		return;
	job->missing_s = history_missing_seconds(history_writer_store(job->history), &range,
	    job->arena, &note);
	/* A client that asks for recordings has already seen the note. */
	call->request->note = job->args.prefer_recorded ? NULL : note;
	call->e = call->measure(job);
}

static void
choose_member(void *data)
{
	struct replay_call *call = data;

	if (call->job.args.missing_only)
		request_done(call->request, value_int(call->job.missing_s), 0);
	else
		history_proxy_search(call->request, call->job.missing_s, evaluate_here, call);
}

/* Reads the change set in the body, which gives the job its scope. */
static enum err
read_change(struct request *request, struct replay_job *job)
{
	enum err e = change_set_decode(request->arena, request->body, &job->change, &job->diag);

	if (e == OK)
		e = change_set_authorize(request, &job->change, &job->diag);
	job->scope = replay_change_region(&job->change);
	return e;
}

static void
start(struct request *request, replay_fn *measure_fn, replay_fn *run_fn)
{
	struct replay_call *call = arena_zalloc(request->arena, sizeof(*call));
	struct replay_job *job = &call->job;

	if (history_proxy_continue(request))
		return;
	*call = (struct replay_call){ .request = request, .measure = measure_fn, .run = run_fn };
	job->arena = request->arena;
	job->replica = request->replica;
	job->history = replica_history(request->replica);
	job->windows = get_handlers(request)->windows;
	job->access = request->access;
	job->scope = request->routing.region.len == 0 ? GLOBAL_SCOPE : SCOPE_OF(request->routing);
	job->target = request->routing.target;
	job->cursor = request->routing.cursor;
	job->candidate = request->body;
	replay_args_read(request->args, &job->args);
	if (request->routing.namespace.len != 0 && str_eq_c(job->scope.region, "*")) {
		request_fail(request, ERR_INVAL, "--namespace needs the name of a region");
	} else if (run_fn == replay_change && read_change(request, job) != OK) {
		request_fail_diag(request, &job->diag);
	} else if (job->history == NULL) {
		call->e = err_set(&job->diag, run_fn == replay_change ? ERR_REFUSED : ERR_NOTFOUND,
		    HISTORY_DISABLED_TEXT);
		job->missing_s = INT32_MAX;
		choose_member(call);
	} else {
		request_submit_read(request, get_handlers(request)->rt->background_pool, measure,
		    choose_member, call);
	}
}

static void
run_backtest(struct request *request)
{
	bool is_change = wire_u64_or(request->args, "version", 0) == BACKTEST_VERSION_CHANGE;

	if (is_change && !request->forwarding.forwarded && !rate_limit_preview(request))
		return;
	start(request, replay_measure_backtest, is_change ? replay_change : replay_backtest);
}

static void
run_history_replay(struct request *request)
{
	start(request, replay_measure_decisions, replay_decisions);
}

const struct rpc_command replay_commands[] = {
	{ "backtest", ROW_VIEWER, SCOPE_NAMESPACE, ROUTE_READ_OR_PEER, run_backtest,
	    replay_args_specs },
	{ "history replay", ROW_VIEWER, SCOPE_LIST, ROUTE_READ_OR_PEER, run_history_replay,
	    replay_args_specs },
	{ NULL },
};
