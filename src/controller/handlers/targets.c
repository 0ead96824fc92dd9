/* Admin commands for scaling targets: put, list, show, find, delete and
 * overrides. */
#include "controller/handlers/internal.h"

/* A missing server is only noted, because it may be configured afterwards. */
static void
note_unknown_server(struct request *request)
{
	const struct prometheus_server *server;
	struct row_target_spec spec;
	struct diag diag = { 0 };

	row_target_spec_read(get_create_args(request).spec, &spec);
	for (uint32_t i = 0; spec.metrics.tag == VALUE_ARRAY && i < spec.metrics.len; i++) {
		struct metric_entry entry;

		metric_entry_read(spec.metrics.items[i], &entry);
		if (entry.from == METRIC_FROM_QUERY &&
		    prometheus_servers_find(&get_handlers(request)->rt->config->prometheus,
			entry.server, request->routing.key, &server, &diag) != OK) {
			request_add_note(request, "metrics[%u]: %s", (unsigned)i, diag.text);
			return;
		}
	}
}

static void
run_target_put(struct request *request)
{
	note_unknown_server(request);
	if (check_object(request, STATE_PUT_TARGET))
		propose_spec(request, STATE_PUT_TARGET);
}

static void
on_queries_tried(void *arg, struct value results)
{
	struct request *request = arg;

	request_done(request, value_copy(request->arena, results), 0);
}

/* Checks a target as "target put" does, and responds with the results of its queries. */
static void
run_target_check(struct request *request)
{
	if (check_object(request, STATE_PUT_TARGET) &&
	    prometheus_try(get_handlers(request)->prometheus, request->routing.key,
		get_create_args(request).spec, on_queries_tried, request) != OK)
		request_fail(request, ERR_BUSY, "too many targets are being checked: try again");
}

static void
run_target_list(struct request *request)
{
	list_table(request, STATE_TABLE_TARGET, NULL);
}

static void
run_target_show(struct request *request)
{
	show_key(request, STATE_TABLE_TARGET, NULL);
}

/* Responds with the only target that matches `key`, in which "*" is any segment. It serves
 * the HPA and KEDA. */
static void
run_target_find(struct request *request)
{
	struct state_view *view = request_view(request);
	struct value row = VALUE_UNDEF;
	struct diag diag = { 0 };
	struct row_target target;
	struct str key;
	enum err e;

	if (view == NULL)
		return;
	e = request_require(request->routing.key, "key", &diag);
	if (e == OK)
		e = state_find(view, STATE_TABLE_TARGET, request->routing.key, request->arena, &key,
		    &diag);
	if (e == OK)
		e = state_get(view, STATE_TABLE_TARGET, key, request->arena, &row, &diag);
	state_view_close(view);
	row_target_read(row, &target);
	if (e == OK && !target.spec.actuator.known)
		status_cache_note_read(get_handlers(request)->status_cache, target.key,
		    clock_wall_ns() / NS_PER_S);
	if (e == OK)
		request_done(request, row, 0);
	else
		request_fail_diag(request, &diag);
}

static void
run_target_delete(struct request *request)
{
	propose_args(request, STATE_DELETE_TARGET);
}

static void
run_target_override(struct request *request)
{
	propose_args(request, STATE_OVERRIDE_TARGET);
}

static void
run_target_release(struct request *request)
{
	propose_args(request, STATE_RELEASE_TARGET);
}

const struct rpc_command target_commands[] = {
	{ "target put", ROW_AUTHOR, SCOPE_KEY, ROUTE_LEADER, run_target_put, create_args_specs },
	{ "target check", ROW_AUTHOR, SCOPE_KEY, ROUTE_LEADER, run_target_check,
	    create_args_specs },
	{ "target list", ROW_VIEWER, SCOPE_LIST, ROUTE_READ, run_target_list, list_args_specs },
	{ "target show", ROW_VIEWER, SCOPE_KEY, ROUTE_READ, run_target_show, NULL },
	{ "target find", ROW_VIEWER, SCOPE_KEY, ROUTE_READ, run_target_find, NULL },
	{ "target delete", ROW_AUTHOR, SCOPE_KEY, ROUTE_LEADER, run_target_delete, NULL },
	{ "target override", ROW_OPERATOR, SCOPE_KEY, ROUTE_LEADER, run_target_override, NULL },
	{ "target release", ROW_OPERATOR, SCOPE_KEY, ROUTE_LEADER, run_target_release, NULL },
	{ NULL },
};
