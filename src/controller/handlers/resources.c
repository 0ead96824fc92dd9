/* The admin command from which an agent fills in the status of custom resources. It
 * returns what the change feed lacks: the result of each target's latest tick, and the
 * progress of the region's bundle. */
#include "base/region_key.h"
#include "controller/handlers/internal.h"

enum { HEALTH_PAGE_ROWS = 500 }; /* A page must fit into a message to an agent. */

static bool
is_in_region(void *region, struct str group)
{
	return str_eq(region_key_region(group), *(const struct str *)region);
}

/* A rule that only estimates the need is left out, because it wins and loses with the load. */
static struct value
limiting_rule(struct arena *arena, const struct status_object *object)
{
	const struct rule_facts *rules = &object->facts.rules;
	uint32_t desired = vec_last(&object->steps).desired;

	if (!rules->is_decided_by_limit)
		return VALUE_UNDEF;
	return value_string_c(arena_printf(arena, "%u replica%s: %s", desired,
	    desired == 1 ? "" : "s", rules->texts[RULE_FACT_WINNER]));
}

static struct value
list_health(struct request *request, struct str *ret_next)
{
	const struct status_query query = { .after = request->routing.cursor,
		.limit = HEALTH_PAGE_ROWS };
	struct status_cache *cache = get_handlers(request)->status_cache;
	struct arena *arena = request->arena;
	const struct status_object **objects;
	VEC(struct value) rows = { 0 };
	size_t n;

	status_cache_set_visibility(cache, is_in_region, &request->routing.region);
	n = status_cache_list_page(cache, &query, arena, &objects, ret_next);
	for (size_t i = 0; i < n; i++) {
		const struct status_object *object = objects[i];

		if (object->kind != ROW_TARGET || object->steps.n == 0)
			continue;
		avec_push(arena, &rows,
		    wire_object(arena,
			WIRE_FIELDS(target_health, .key = value_string_c(object->key),
			    .signals = wire_text_c(object->signals),
			    .detail = wire_text_c(object->signals_detail),
			    .rule = limiting_rule(arena, object),
			    .guard = value_string_c(vec_last(&object->steps).guard),
			    .proposed = value_int(vec_last(&object->steps).proposed))));
	}
	return value_array(rows.items, rows.n);
}

/* Reads the region's row in `table`. A missing row leaves `*ret` unchanged. */
static enum err
get_region_row(struct request *request, struct state_view *view, enum state_table table,
    struct value *ret, struct diag *diag)
{
	enum err e = state_get(view, table, request->routing.region, request->arena, ret, diag);

	return e == ERR_NOTFOUND ? OK : e;
}

static void
run_resource_status(struct request *request)
{
	struct value active = VALUE_UNDEF, source = VALUE_UNDEF, targets;
	struct state_view *view = request_view(request);
	struct diag diag = { 0 };
	struct str next;
	enum err e;

	if (view == NULL)
		return;
	e = request_require(request->routing.region, "region", &diag);
	if (e == OK)
		e = get_region_row(request, view, STATE_TABLE_ACTIVE, &active, &diag);
	if (e == OK)
		e = get_region_row(request, view, STATE_TABLE_PULL, &source, &diag);
	state_view_close(view);
	targets = list_health(request, &next);
	respond_with(request, e,
	    wire_object(request->arena,
		WIRE_FIELDS(resource_status, .targets = targets, .next = row_text(next),
		    .active = active, .source = source)),
	    &diag);
}

const struct rpc_command resource_commands[] = {
	{ "resource status", ROW_VIEWER, SCOPE_REGION, ROUTE_LEADER, run_resource_status, NULL },
	{ NULL },
};
