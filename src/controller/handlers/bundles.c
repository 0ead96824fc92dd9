/* Admin commands for stored bundle versions and bundle sources. The bundle
 * service handles push and activate. */
#include "controller/handlers/internal.h"

#define BUNDLE_SHOW_ARGS(FIELD) FIELD(version, U64, OPTIONAL, "bundle version")
RPC_ARGS(bundle_show_args, BUNDLE_SHOW_ARGS)

static struct value
with_active(struct request *request, struct value row, struct value list)
{
	struct row_version version;
	struct row_active active;

	row_version_read(row, &version);
	for (uint32_t i = 0; i < list.len; i++) {
		row_active_read(list.items[i], &active);
		if (str_eq(active.region, version.region) && active.version == version.version)
			return value_merge(request->arena, row,
			    OBJECT(request->arena, { "active", value_bool(true) },
				{ "activation", wire_u64(request->arena, active.activation) }));
	}
	return row;
}

/* Lists the versions and marks the active ones. */
static void
run_bundle_list(struct request *request)
{
	struct state_list_query all = { .limit = 0 };
	struct state_view *view = request_view(request);
	struct value list, active = VALUE_UNDEF, *rows;
	struct diag diag = { 0 };

	if (view == NULL)
		return;
	if (state_list(view, STATE_TABLE_ACTIVE, &all, request->arena, &active, &diag) != OK) {
		state_view_close(view);
		request_fail_diag(request, &diag);
		return;
	}
	if (read_page(request, STATE_TABLE_VERSION, view, &list)) {
		rows = arena_array(request->arena, list.len, sizeof(*rows));
		for (uint32_t i = 0; i < list.len; i++)
			rows[i] = with_active(request, list.items[i], active);
		request_done(request, value_array(rows, list.len), 0);
	}
	state_view_close(view);
}

/* Shows the requested version, or the active one. */
static void
run_bundle_show(struct request *request)
{
	struct diag diag = { 0 };
	struct value result = VALUE_UNDEF;
	struct state_view *view;
	struct str region = request->routing.region;
	uint64_t version = get_bundle_show_args(request).version;
	enum err e;

	if (request_require(region, "region", &diag) != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	if (version != 0) {
		show_row(request, STATE_TABLE_VERSION,
		    str_from_c(arena_printf(request->arena, STR_FMT "/%llu", STR_ARG(region),
			(unsigned long long)version)),
		    NULL);
		return;
	}
	view = request_view(request);
	if (view == NULL)
		return;
	e = state_active(view, region, request->arena, &result, &diag);
	state_view_close(view);
	respond_with(request, e, result, &diag);
}

static void
run_bundle_rollback(struct request *request)
{
	bundle_note_source(request);
	bundle_reactivate(get_handlers(request)->bundles, request, STATE_ROLLBACK_BUNDLE,
	    request->args);
}

static void
run_bundle_delete(struct request *request)
{
	bundle_reactivate(get_handlers(request)->bundles, request, STATE_DELETE_BUNDLE,
	    request->args);
}

static void
run_source_set(struct request *request)
{
	propose_source(request, STATE_SET_BUNDLE_SOURCE);
}

/* Omits a row that only records the last delivery. */
static struct value
view_polled_source(struct request *request, struct value value)
{
	struct row_document row;

	UNUSED(request);
	row_document_read(value, &row);
	return row.source.known ? value : VALUE_UNDEF;
}

static void
run_source_list(struct request *request)
{
	list_table(request, STATE_TABLE_PULL, view_polled_source);
}

static void
run_source_delete(struct request *request)
{
	propose_args(request, STATE_DELETE_BUNDLE_SOURCE);
}

const struct rpc_command bundle_commands[] = {
	{ "bundle list", ROW_VIEWER, SCOPE_REGION, ROUTE_READ, run_bundle_list, list_args_specs },
	{ "bundle show", ROW_VIEWER, SCOPE_REGION, ROUTE_READ, run_bundle_show,
	    bundle_show_args_specs },
	{ "bundle rollback", ROW_OPERATOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_bundle_rollback,
	    NULL },
	{ "bundle delete", ROW_AUTHOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_bundle_delete, NULL },
	{ "bundle source set", ROW_AUTHOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_source_set,
	    create_args_specs },
	{ "bundle source delete", ROW_AUTHOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_source_delete,
	    NULL },
	{ "bundle source list", ROW_VIEWER, SCOPE_REGION, ROUTE_READ, run_source_list,
	    list_args_specs },
	{ NULL },
};
