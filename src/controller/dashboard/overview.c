/* How all of it stands, and what a person should look at: from what the leader's ticks
 * came to, its view of the members, and what operators hold.
 *
 * Many may look at once, and all of them ask for the same. So an answer is made once,
 * and given again to whoever may see as much for as long as it is fresh; while nobody
 * asks, nothing is made. */

#include <stdio.h>

#include "controller/dashboard/internal.h"

static enum err
now_make(struct response_ctx *ctx, struct value *ret, struct diag *diag)
{
	struct arena *arena = ctx->arena;
	struct value alerts;
	size_t omitted;
	size_t there, reporting;
	struct cluster_status status;
	uint64_t next;
	struct value marks;
	enum err e = timeline_annotations_read(&ctx->sight, arena, 0, &marks,
	    &next, diag);

	if (e != OK)
		return e;
	alerts = alerts_build(ctx, &omitted);
	liveness_count(ctx->dashboard->registry, DASHBOARD_AGENT_TIMEOUT_MS,
	    &there, &reporting);
	cluster_status(replica_cluster(ctx->dashboard->replica), &status);
	*ret = wire_object(arena,
	    (struct wire_field[]){ { "time", value_int(ctx->now_s) },
		{ "members", value_int((int64_t)status.n_members) },
		{ "away",
		    value_int((int64_t)count_unreachable_members(&status)) },
		{ "leader",
		    wire_u64(arena,
			cluster_leader(replica_cluster(ctx->dashboard
							   ->replica))) },
		{ "revision",
		    wire_u64(arena,
			replica_revision(ctx->dashboard->replica)) },
		{ "agents", value_int((int64_t)there) },
		{ "reporting", value_int((int64_t)reporting) },
		{ "well_since",
		    time_value(seen_well_since(ctx->dashboard->seen)) },
		{ "needs", alerts },
		{ "more",
		    omitted == 0 ? VALUE_UNDEF : value_int((int64_t)omitted) },
		{ "marks", marks },
		{ "groups", seen_groups(ctx->dashboard->seen, arena) },
		{ NULL, VALUE_UNDEF } });
	return OK;
}

static void
board_now(struct request *request)
{
	response_cache_serve(request, now_make, NULL);
}

/* "board alone" is the fallback for a member that cannot reach a leader. */
const struct rpc_command overview_commands[] = {
	{ "board now", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_LEADER,
	    board_now, NULL },
	{ "board alone", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_LOCAL,
	    board_now, NULL },
	{ NULL },
};
