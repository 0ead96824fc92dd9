/* The admin command that verifies this member's audit log, on a worker. */
#include "controller/handlers/internal.h"

#define VERIFY_ARGS(FIELD) FIELD(anchor, STR, OPTIONAL, "hash of a record that must exist")
RPC_ARGS(verify_args, VERIFY_ARGS)

struct verification {
	struct request *request;
	struct state_audit_chain chain;
	enum err e;
	struct diag diag;
};

static void
verify_job(void *data)
{
	struct verification *v = data;
	struct state_view *view;

	v->e = replica_open_view(v->request->replica, &view, &v->diag);
	if (v->e != OK)
		return;
	v->e = state_audit_verify(view, get_verify_args(v->request).anchor, &v->chain, &v->diag);
	state_view_close(view);
}

/* A broken chain is a result, so that a client can tell it from a failed request. */
static void
on_verified(void *data)
{
	struct verification *v = data;
	struct arena *arena = v->request->arena;

	respond_with(v->request, v->e == ERR_CORRUPT ? OK : v->e,
	    OBJECT(arena, { "records", wire_u64(arena, v->chain.n) },
		{ "first", wire_u64(arena, v->chain.first) },
		{ "last", wire_u64(arena, v->chain.last) },
		{ "hash", value_string_c(v->chain.hash) },
		{ "error", v->e == OK ? VALUE_UNDEF : value_string_c(v->diag.text) }),
	    &v->diag);
}

static void
run_audit_verify(struct request *request)
{
	struct verification *v = arena_zalloc(request->arena, sizeof(*v));

	v->request = request;
	if (net_pool_submit(get_handlers(request)->rt->background_pool, verify_job, on_verified,
		v) != OK)
		request_fail(request, ERR_BUSY, "%s", err_text(ERR_BUSY));
}

const struct rpc_command audit_commands[] = {
	{ "audit verify", ROW_VIEWER, SCOPE_ALL_REGIONS, ROUTE_READ, run_audit_verify,
	    verify_args_specs },
	{ NULL },
};
