/* Admin commands that list and delete regions. */
#include "controller/handlers/internal.h"

static void
run_region_list(struct request *request)
{
	struct arena *arena = request->arena;
	struct state_view *view = request_view(request);
	struct value names = VALUE_UNDEF, *rows = NULL;
	struct diag diag = { 0 };
	enum err e;

	if (view == NULL)
		return;
	e = state_regions(view, arena, &names, &diag);
	if (e == OK)
		rows = arena_array(arena, names.len, sizeof(*rows));
	for (uint32_t i = 0; e == OK && i < names.len; i++) {
		uint64_t revision = 0;

		e = state_stream_revision(view, value_str(names.items[i]),
		    &revision, &diag);
		rows[i] = wire_object(arena, (struct wire_field[]){
		    { "region", names.items[i] },
		    { "revision", wire_u64(arena, revision) },
		    { NULL, VALUE_UNDEF } });
	}
	state_view_close(view);
	respond_with(request, e,
	    e == OK ? value_array(rows, names.len) : VALUE_UNDEF, &diag);
}

static void
run_region_delete(struct request *request)
{
	propose_args(request, STATE_DELETE_REGION);
}

const struct rpc_command region_commands[] = {
	{ "region list", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_READ,
	    run_region_list, NULL },
	{ "region delete", ROW_ADMIN, SCOPE_REGION, ROUTE_LEADER,
	    run_region_delete, NULL },
	{ NULL },
};
