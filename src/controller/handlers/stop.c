/* Delays the response to an emergency stop until the agents have acknowledged it, and warns of
 * those that have not. The stop is committed either way, so the command succeeds. */
#include "api/row/stop.h"

#include "controller/handlers/internal.h"
#include "controller/replica/eval_inputs.h"

enum {
	WAIT_MS = 2000, /* within which the manual promises a stop to reach connected agents */
	POLL_MS = 20,
	NAMES_MAX = 20, /* per warning */
};

struct delivery {
	struct request *request;
	struct value result;
	uint64_t revision;
	int64_t deadline_ns; /* monotonic */
	struct net_timer *timer;
	VEC(const char *) agents; /* REGION/ID of those that need the stop */
};

/* The registration of a host that is gone lasts for days, so an agent counts only if it was running
 * recently. A controller that has just started cannot know that, and counts all. */
static void
add_agent(void *data, struct value row, struct arena *scratch)
{
	struct delivery *delivery = data;
	const struct request *request = delivery->request;
	struct str region = region_key_region(request->routing.key), key;
	int64_t uptime_ms = (clock_wall_ns() - get_handlers(request)->rt->started_ns) / NS_PER_MS;
	struct row_agent agent;

	UNUSED(scratch);
	row_agent_read(row, &agent);
	key = AGENT_KEY(agent.region, agent.agent);
	if ((str_eq_c(region, "*") || str_eq(region, agent.region)) &&
	    (uptime_ms < LIVENESS_TTL_MS ||
		liveness_find(get_handlers(request)->registry, key) != NULL))
		avec_push(request->arena, &delivery->agents,
		    arena_strndup(request->arena, key.p, key.len));
}

/* Returns the next agent that has neither acknowledged the stop nor shut down, or NULL. */
static const char *
next_lacking(const struct delivery *delivery, size_t *i)
{
	while (*i < delivery->agents.n) {
		const char *key = delivery->agents.items[(*i)++];
		const struct agent_liveness *agent =
		    liveness_find(get_handlers(delivery->request)->registry, str_from_c(key));

		if (agent == NULL || (!agent->left && agent->revision < delivery->revision))
			return key;
	}
	return NULL;
}

/* The operator of a namespace learns only the number, because agents belong to the region. */
static const char *
describe_lacking(const struct delivery *delivery)
{
	const struct request *request = delivery->request;
	const char *agent;
	struct buf names = { 0 };
	size_t n = 0, n_named = 0;

	for (size_t i = 0; (agent = next_lacking(delivery, &i)) != NULL; n++)
		if (n_named < NAMES_MAX &&
		    state_access_can_read(request->access, region_key_region(str_from_c(agent))))
			buf_printf(&names, "%s %s", n_named++ == 0 ? ":" : ",", agent);
	buf_add_c(&names, n_named != 0 && n_named < n ? " and others." : ".");
	return arena_printf(request->arena, "%zu %s not acknowledged the stop%s %s.", n,
	    n == 1 ? "agent has" : "agents have", buf_move(request->arena, &names).p,
	    stop_kind(request->routing.key) == ROW_CIRCUIT ?
		"Such an agent may still reject calls" :
		"Even so, no scale command starts after 5 s");
}

static void
add_warning(struct delivery *delivery, const char *text)
{
	struct arena *arena = delivery->request->arena;
	VEC(struct value) warnings = { 0 };
	struct stop_result result;

	stop_result_read(delivery->result, &result);
	for (uint32_t i = 0; i < result.warnings.len; i++)
		avec_push(arena, &warnings, result.warnings.items[i]);
	avec_push(arena, &warnings, value_string_c(text));
	delivery->result = ROW_REWRITE(arena, delivery->result, result,
	    .warnings = value_array(warnings.items, warnings.n));
}

static void
poll_delivery(void *data)
{
	struct delivery *delivery = data;

	if (next_lacking(delivery, &(size_t){ 0 }) != NULL) {
		if (clock_mono_ns() < delivery->deadline_ns &&
		    !get_handlers(delivery->request)->rt->stopping)
			return;
		add_warning(delivery, describe_lacking(delivery));
	}
	net_timer_free(delivery->timer);
	request_done(delivery->request, delivery->result, delivery->revision);
}

static void
await_delivery(struct request *request, struct value result, uint64_t revision)
{
	struct delivery *delivery = arena_alloc(request->arena, sizeof(*delivery));
	/* The other half of a short timeout is left for the response. */
	int64_t wait_ms = MIN(request_remaining_ms(request) / 2, (unsigned)WAIT_MS);
	struct state_view *view;

	*delivery = (struct delivery){ .request = request,
		.result = value_copy(request->arena, result),
		.revision = revision,
		.deadline_ns = clock_mono_ns() + wait_ms * NS_PER_MS,
		.timer = net_timer_new(get_handlers(request)->rt->loop, poll_delivery, delivery) };
	if (replica_open_view(request->replica, &view, NULL) == OK) {
		(void)table_scan(view, STATE_TABLE_AGENT, add_agent, delivery, NULL);
		state_view_close(view);
	}
	net_timer_start(delivery->timer, POLL_MS, POLL_MS);
	poll_delivery(delivery);
}

void
propose_override(struct request *request, enum state_command_kind kind)
{
	if (stop_is_key(request->routing.key))
		request->on_applied = await_delivery;
	propose_args(request, kind);
}
