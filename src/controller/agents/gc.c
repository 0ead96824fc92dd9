/* Agents that are gone for long are forgotten: machines come and go, and what each
 * left in the state would fill it.
 *
 * An agent reports to every controller, so the leader hears each that runs; and it
 * enrols again from time to time, which the state remembers. Who did neither for
 * the time that is set goes. */
#include "controller/agents/gc.h"

enum {
	FORGET_POLL_MS = 10000,
	FORGET_LISTEN = 6, /* polls: a new leader hears first who is there */
	FORGET_AT_ONCE = 64, /* of one poll */
};

struct gone { /* an agent that may be forgotten */
	char *agent;
	int64_t last;
};

struct forgetter {
	const struct runtime *rt;
	struct replica *replica;
	const struct agent_registry *registry;
	struct net_timer *timer;
	unsigned led; /* polls, since this member leads */
	int64_t before; /* who enrolled last before this is gone */
	bool scanning;
	VEC(struct gone) gone;
};

static void
forgotten(enum err e, const struct state_result *result, void *data)
{
	struct gone *gone = data;

	if (e == OK && result->code == OK)
		log_info("agent %s is gone for long: forgotten", gone->agent);
	mem_free(gone->agent);
	mem_free(gone);
}

static void
forget(struct forgetter *forgetter, const struct gone *who)
{
	struct arena *arena = arena_new();
	struct gone *gone = mem_zalloc(sizeof(*gone));
	struct state_command command = { .kind = STATE_DELETE_AGENT,
		.args = wire_object(arena,
		    ARGS_FIELDS(delete_agent,
			.agent = value_string_c(who->agent),
			.last = value_int(who->last),
			.note = value_string_c(arena_printf(arena,
			    "%s: gone for long",
			    who->agent)))), /* as of people */
		.principal = runtime_principal(forgetter->rt, arena) };
	struct diag diag = { 0 };

	gone->agent = mem_strdup(who->agent);
	if (replica_submit(forgetter->replica, &command, forgotten, gone,
		&diag) != OK) {
		mem_free(gone->agent);
		mem_free(gone); /* at another poll */
	}
	arena_free(arena);
}

/* Those of one page that enrolled long ago; ERR_NOTFOUND after the last page. Some
 * of them may live, which only the loop's thread knows: however many these are, they
 * hide nobody who is gone. */
static enum err
scan_page(struct forgetter *forgetter, struct state_view *view,
    struct state_list_query *query, struct arena *arena, struct diag *diag)
{
	struct value rows;
	enum err e = state_list(view, STATE_TABLE_AGENT, query, arena, &rows,
	    diag);

	if (e != OK)
		return e;
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_agent row;

		row_agent_read(rows.items[i], &row);
		query->after = row.agent;
		if (row.last < forgetter->before)
			vec_push(&forgetter->gone, ((struct gone){
			    mem_memdup0(row.agent.p, row.agent.len),
			    row.last }));
	}
	return rows.len < STATE_LIST_MAX ? ERR_NOTFOUND : OK;
}

/* On a worker. */
static void
scan_run(void *data)
{
	struct forgetter *forgetter = data;
	struct state_list_query query = { .limit = 0 };
	struct arena *arena = arena_new();
	struct state_view *view;
	struct diag diag = { 0 };

	if (replica_open_view(forgetter->replica, &view, &diag) == OK) {
		while (scan_page(forgetter, view, &query, arena, &diag) == OK)
			continue;
		state_view_close(view);
	}
	arena_free(arena);
}

static void
scan_done(void *data)
{
	struct forgetter *forgetter = data;
	unsigned n = 0;

	forgetter->scanning = false;
	for (size_t i = 0; i < forgetter->gone.n; i++) {
		struct gone *gone = &forgetter->gone.items[i];

		if (n < FORGET_AT_ONCE && !forgetter->rt->stopping &&
		    liveness_find(forgetter->registry,
			str_from_c(gone->agent)) == NULL) {
			forget(forgetter, gone);
			n++;
		}
		mem_free(gone->agent);
	}
	forgetter->gone.n = 0;
}

static void
forget_poll(void *data)
{
	struct forgetter *forgetter = data;

	net_timer_start(forgetter->timer, FORGET_POLL_MS, 0);
	if (!cluster_is_leader(replica_cluster(forgetter->replica)) ||
	    forgetter->rt->stopping)
		forgetter->led = 0;
	else if (forgetter->led < FORGET_LISTEN)
		forgetter->led++;
	else if (!forgetter->scanning) {
		forgetter->before = clock_wall_ns() -
		    NS_PER_S * (int64_t)forgetter->rt->config->forget_s;
		forgetter->scanning = net_pool_submit(forgetter->rt->pool,
					  scan_run, scan_done, forgetter) == OK;
	}
}

void
agent_gc_start(const struct runtime *rt, struct replica *replica,
    const struct agent_registry *registry)
{
	struct forgetter *forgetter;

	if (rt->config->forget_s == 0)
		return;
	forgetter = mem_zalloc(sizeof(*forgetter));
	forgetter->rt = rt;
	forgetter->replica = replica;
	forgetter->registry = registry;
	forgetter->timer = net_timer_new(rt->loop, forget_poll, forgetter);
	net_timer_start(forgetter->timer, FORGET_POLL_MS, 0);
}

bool
agent_is_unregistered(const struct replica *replica, struct str agent)
{
	struct arena *arena;
	struct state_view *view;
	struct value row;
	bool has;

	if (replica_open_view(replica, &view, NULL) != OK)
		return false;
	arena = arena_new();
	has = state_get(view, STATE_TABLE_AGENT, agent, arena, &row, NULL) ==
	    ERR_NOTFOUND;
	arena_free(arena);
	state_view_close(view);
	return has;
}
