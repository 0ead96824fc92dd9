/* The dashboard overview: cluster health, agent counts, alerts, annotations and
 * object groups. The leader builds it, because only it has the tick results. */

#include <stdio.h>

#include "controller/dashboard/internal.h"

static enum err
build_overview(struct response_ctx *ctx, struct value *ret, struct diag *diag)
{
	struct arena *arena = ctx->arena;
	struct value alerts;
	size_t omitted;
	size_t known, reporting;
	struct cluster_status status;
	uint64_t next;
	struct value annotations;
	enum err e = timeline_annotations_read(&ctx->filter, arena, 0, &annotations,
	    &next, diag);

	if (e != OK)
		return e;
	alerts = alerts_build(ctx, &omitted);
	liveness_count(ctx->dashboard->registry, DASHBOARD_AGENT_TIMEOUT_MS,
	    ctx->filter.access, &known, &reporting);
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
		{ "agents", value_int((int64_t)known) },
		{ "reporting", value_int((int64_t)reporting) },
		{ "well_since",
		    time_value(status_cache_healthy_since(
			ctx->dashboard->status_cache)) },
		{ "needs", alerts },
		{ "more",
		    omitted == 0 ? VALUE_UNDEF : value_int((int64_t)omitted) },
		{ "marks", annotations },
		{ "groups",
		    status_cache_list_groups(ctx->dashboard->status_cache,
			arena) },
		{ NULL, VALUE_UNDEF } });
	return OK;
}

static void
run_overview(struct request *request)
{
	response_cache_serve(request, build_overview, NULL);
}

/* "board alone" is the fallback for a member that cannot reach a leader. */
const struct rpc_command overview_commands[] = {
	{ "board now", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_LEADER,
	    run_overview, NULL },
	{ "board alone", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_LOCAL,
	    run_overview, NULL },
	{ NULL },
};
