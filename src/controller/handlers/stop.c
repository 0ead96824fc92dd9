/* Delays the response to an emergency stop until the agents have acknowledged it, and warns of
 * those that have not. The stop is committed either way, so the command succeeds. */
#include "api/row/stop.h"

#include "controller/agents/gc.h"
#include "controller/handlers/internal.h"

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
};

/* Returns the next agent in the stop's region that has neither acknowledged it nor shut down. */
static const struct agent_liveness *
next_lacking(const struct delivery *delivery, size_t *i)
{
	struct str region = region_key_region(delivery->request->routing.key);
	const struct agent_liveness *agent;

	while ((agent = liveness_next(get_handlers(delivery->request)->registry, i)) != NULL)
		if (!agent->left && agent->revision < delivery->revision &&
		    (str_eq_c(region, "*") || str_is_below(str_from_c(agent->agent), region)) &&
		    !agent_is_unregistered(delivery->request->replica, str_from_c(agent->agent)))
			break;
	return agent;
}

/* The operator of a namespace learns only the number, because agents belong to the region. */
static const char *
describe_lacking(const struct delivery *delivery)
{
	const struct request *request = delivery->request;
	const struct agent_liveness *agent;
	struct buf names = { 0 };
	size_t n = 0, n_named = 0;

	for (size_t i = 0; (agent = next_lacking(delivery, &i)) != NULL; n++)
		if (n_named < NAMES_MAX &&
		    state_access_can_read(request->access,
			region_key_region(str_from_c(agent->agent))))
			buf_printf(&names, "%s %s", n_named++ == 0 ? ":" : ",", agent->agent);
	buf_add_c(&names, n_named != 0 && n_named < n ? " and others." : ".");
	return arena_printf(request->arena,
	    "%zu %s not acknowledged the stop%s Without it, an agent %s.", n,
	    n == 1 ? "agent has" : "agents have", buf_move(request->arena, &names).p,
	    stop_kind(request->routing.key) == ROW_CIRCUIT ? "may still reject calls" :
							     "stops scaling within 5 s");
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

	*delivery = (struct delivery){ .request = request,
		.result = value_copy(request->arena, result),
		.revision = revision,
		.deadline_ns = clock_mono_ns() + wait_ms * NS_PER_MS,
		.timer = net_timer_new(get_handlers(request)->rt->loop, poll_delivery, delivery) };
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
