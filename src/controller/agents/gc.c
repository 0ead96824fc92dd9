/* Garbage collection of agent rows. Hosts come and go, and their rows would
 * otherwise fill the state.
 *
 * Every running agent reports to the leader and periodically registers again.
 * An agent is deleted if it has not registered within agent-ttl and the leader
 * has no liveness record of it. */
#include "controller/agents/gc.h"

enum {
	GC_POLL_MS = 10000,
	GC_WARMUP_POLLS = 6, /* polls for which a new leader only collects reports */
	GC_BATCH_MAX = 64, /* deletions per poll */
};

struct candidate { /* an agent whose registration has expired */
	char *agent; /* REGION/ID */
	int64_t last;
};

struct agent_gc {
	const struct runtime *rt;
	struct replica *replica;
	const struct agent_registry *registry;
	struct net_timer *timer;
	unsigned leader_polls; /* polls since this member became leader */
	int64_t before; /* registrations before this time have expired */
	bool scanning;
	VEC(struct candidate) candidates;
};

static void
on_deleted(enum err e, const struct state_result *result, void *data)
{
	struct candidate *candidate = data;

	if (e == OK && result->code == OK)
		log_info("deleted expired agent: agent=%s", candidate->agent);
	mem_free(candidate->agent);
	mem_free(candidate);
}

static void
propose_delete(struct agent_gc *gc, const struct candidate *expired)
{
	struct arena *arena = arena_new();
	struct candidate *candidate = mem_zalloc(sizeof(*candidate));
	struct str key = str_from_c(expired->agent);
	struct state_command command = { .kind = STATE_DELETE_AGENT,
		.args = wire_object(arena,
		    ARGS_FIELDS(delete_agent, .agent = value_string(region_key_name(key)),
			.region = value_string(region_key_region(key)),
			.last = value_int(expired->last), .note = value_string_c("expired"))),
		.principal = runtime_principal(gc->rt, arena) };
	struct diag diag = { 0 };

	candidate->agent = mem_strdup(expired->agent);
	if (replica_submit(gc->replica, &command, on_deleted, candidate, &diag) != OK) {
		mem_free(candidate->agent);
		mem_free(candidate); /* a later poll retries */
	}
	arena_free(arena);
}

/* Collects the expired registrations of one page. Returns ERR_NOTFOUND after
 * the last page. The scan has no limit, because only the event loop knows which
 * of these agents are alive, and live ones must not crowd out dead ones. */
static enum err
scan_page(struct agent_gc *gc, struct state_view *view, struct state_list_query *query,
    struct arena *arena, struct diag *diag)
{
	struct state_page page;
	enum err e = state_list_page(view, STATE_TABLE_AGENT, query, arena, &page, diag);

	if (e != OK)
		return e;
	for (uint32_t i = 0; i < page.rows.len; i++) {
		struct row_agent row;
		struct str key;

		row_agent_read(page.rows.items[i], &row);
		key = AGENT_KEY(row.region, row.agent);
		if (row.last < gc->before)
			vec_push(&gc->candidates,
			    ((struct candidate){ mem_memdup0(key.p, key.len), row.last }));
	}
	query->cursor = page.next;
	return page.next.len == 0 ? ERR_NOTFOUND : OK;
}

/* Scans the agent table, on a worker. */
static void
scan_run(void *data)
{
	struct agent_gc *gc = data;
	struct state_list_query query = { .limit = 0 };
	struct arena *arena = arena_new();
	struct state_view *view;
	struct diag diag = { 0 };

	if (replica_open_view(gc->replica, &view, &diag) == OK) {
		while (scan_page(gc, view, &query, arena, &diag) == OK)
			continue;
		state_view_close(view);
	}
	arena_free(arena);
}

static void
scan_done(void *data)
{
	struct agent_gc *gc = data;
	unsigned n = 0;

	gc->scanning = false;
	for (size_t i = 0; i < gc->candidates.n; i++) {
		struct candidate *candidate = &gc->candidates.items[i];

		if (n < GC_BATCH_MAX && !gc->rt->stopping &&
		    liveness_find(gc->registry, str_from_c(candidate->agent)) == NULL) {
			propose_delete(gc, candidate);
			n++;
		}
		mem_free(candidate->agent);
	}
	gc->candidates.n = 0;
}

static void
on_timer(void *data)
{
	struct agent_gc *gc = data;

	net_timer_start(gc->timer, GC_POLL_MS, 0);
	if (!cluster_is_leader(replica_cluster(gc->replica)) || gc->rt->stopping)
		gc->leader_polls = 0;
	else if (gc->leader_polls < GC_WARMUP_POLLS)
		gc->leader_polls++;
	else if (!gc->scanning && gc->rt->config->agent_ttl_s != 0) {
		gc->before = clock_wall_ns() - NS_PER_S * (int64_t)gc->rt->config->agent_ttl_s;
		gc->scanning = net_pool_submit(gc->rt->pool, scan_run, scan_done, gc) == OK;
	}
}

void
agent_gc_start(const struct runtime *rt, struct replica *replica,
    const struct agent_registry *registry)
{
	struct agent_gc *gc = mem_zalloc(sizeof(*gc));

	gc->rt = rt;
	gc->replica = replica;
	gc->registry = registry;
	gc->timer = net_timer_new(rt->loop, on_timer, gc);
	net_timer_start(gc->timer, GC_POLL_MS, 0);
}

bool
agent_is_unregistered(const struct replica *replica, struct str agent)
{
	struct arena *arena;
	struct state_view *view;
	struct value row;
	bool missing;

	if (replica_open_view(replica, &view, NULL) != OK)
		return false;
	arena = arena_new();
	missing = state_get(view, STATE_TABLE_AGENT, agent, arena, &row, NULL) == ERR_NOTFOUND;
	arena_free(arena);
	state_view_close(view);
	return missing;
}
