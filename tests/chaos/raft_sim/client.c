/* Simulated clients. They propose random commands to any node that considers
 * itself leader and record the acknowledgments. A command with an unknown
 * outcome is retried with the same client ID and sequence number, which tests
 * the state machine's deduplication. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "sim.h"

enum { QUOTA = 8 << 20, REGIONS = 2, NAMES = 4, LATE_INTERVAL_MS = 300 };

/* The wall-clock time at the start of a run. */
#define BEGIN_NS (INT64_C(1000000000) * NS_PER_S)

/* Commands */

static void
random_command_json(struct sim *sim, struct buf *text, enum state_command_kind *kind)
{
	static const char *const regions[REGIONS] = { "eu", "us" };
	const char *region = regions[sim_rand_below(sim, REGIONS)];
	unsigned name = sim_rand_below(sim, NAMES), min = sim_rand_below(sim, 5);

	switch (sim_rand_below(sim, 6)) {
	case 0:
		*kind = STATE_PUT_CIRCUIT;
		buf_printf(text,
		    "{\"key\":\"%s/p/circuit/c%u\","
		    "\"spec\":{\"service\":\"s%u\"}}",
		    region, name, min);
		break;
	case 1:
		*kind = STATE_REGISTER_AGENT;
		buf_printf(text, "{\"agent\":\"a%u\",\"region\":\"%s\"}", name, region);
		break;
	case 2:
		*kind = STATE_DELETE_TARGET;
		buf_printf(text, "{\"key\":\"%s/p/deployment/t%u\"}", region, name);
		break;
	case 3:
		*kind = STATE_OVERRIDE_CIRCUIT;
		buf_printf(text,
		    "{\"key\":\"%s/p/circuit/c%u\","
		    "\"state\":\"open\"}",
		    region, name);
		break;
	default:
		*kind = STATE_PUT_TARGET;
		buf_printf(text,
		    "{\"key\":\"%s/p/deployment/t%u\","
		    "\"spec\":{\"min\":%u,\"max\":%u}}",
		    region, name, min, min + 3);
		break;
	}
}

/* Creates a random command and returns its index in clients.commands. */
static size_t
command_new(struct sim *sim)
{
	struct clients *clients = &sim->clients;
	struct command command = { .state = COMMAND_PENDING };
	struct state_command encode = {
		.principal = STR("1000@1"), .client = STR("sim"), .seq = clients->commands.n + 1
	};
	struct buf text = { 0 }, bytes = { 0 };
	struct diag diag = { 0 };
	enum err e;

	random_command_json(sim, &text, &encode.kind);
	e = value_from_json(clients->arena, buf_str(&text), NULL, &encode.args, &diag);
	if (e == OK)
		e = state_command_encode(&encode, &bytes, &diag);
	if (e != OK)
		sim_fail(sim, "%s: %s", buf_cstr(&text), diag.text);
	command.blob = blob_new(bytes.data, bytes.len);
	buf_fini(&text);
	buf_fini(&bytes);
	vec_push(&clients->commands, command);
	return clients->commands.n - 1;
}

static size_t
command_choose(struct sim *sim)
{
	struct clients *clients = &sim->clients;
	size_t i, number;

	if (clients->unknown.n == 0 || !sim_chance(sim, 400))
		return command_new(sim);
	i = sim_rand_below(sim, (unsigned)clients->unknown.n);
	number = clients->unknown.items[i];
	clients->unknown.items[i] = vec_pop(&clients->unknown);
	return number;
}

/* Proposals */

static size_t
proposal_new(const struct node *node)
{
	struct sim *sim = node->sim;
	struct clients *clients = &sim->clients;
	struct proposal proposal = { .n = sim_rand_range(sim, 1, PROPOSAL_COMMANDS_MAX) };
	struct state_batch batch = { 0 };
	struct buf bytes = { 0 };
	int64_t now_ns = BEGIN_NS + node->clock_offset_ms * NS_PER_MS +
	    (int64_t)(sim->now * 1000 + clients->proposals.n % 1000);

	for (size_t i = 0; i < proposal.n; i++) {
		size_t number = command_choose(sim);
		struct command *command = &clients->commands.items[number];

		proposal.commands[i] = number;
		command->state = COMMAND_IN_FLIGHT;
		if (!state_batch_add(&batch,
			str_from((const char *)command->blob->bytes, command->blob->len)))
			sim_fail(sim, "%zu commands do not fit into one entry", proposal.n);
	}
	state_batch_finish(&batch, now_ns, QUOTA, &bytes);
	state_batch_fini(&batch);
	proposal.blob = blob_new(bytes.data, bytes.len);
	buf_fini(&bytes);
	vec_push(&clients->proposals, proposal);
	map_put(&clients->by_bytes,
	    str_from((const char *)proposal.blob->bytes, proposal.blob->len),
	    (void *)(uintptr_t)clients->proposals.n);
	return clients->proposals.n - 1;
}

/* Queues the proposal's commands for retry, because their outcome is unknown. */
static void
proposal_retry(struct sim *sim, size_t number)
{
	struct clients *clients = &sim->clients;
	const struct proposal *proposal = &clients->proposals.items[number];

	for (size_t i = 0; i < proposal->n; i++) {
		struct command *command = &clients->commands.items[proposal->commands[i]];

		if (command->state != COMMAND_IN_FLIGHT)
			continue;
		command->state = COMMAND_PENDING;
		vec_push(&clients->unknown, proposal->commands[i]);
		sim_count(sim, SIM_UNKNOWN);
	}
}

static void
inflight_remove(struct inflight_proposal *inflight)
{
	struct inflight_proposal **at = &inflight->node->inflight;

	while (*at != inflight)
		at = &(*at)->next;
	*at = inflight->next;
	mem_free(inflight);
}

static void
on_proposed(enum err e, raft_index index, void *data)
{
	struct inflight_proposal *inflight = data;

	if (e == OK) {
		inflight->committed = true;
		inflight->index = index;
		return;
	}
	proposal_retry(inflight->node->sim, inflight->proposal);
	inflight_remove(inflight);
}

static void
on_barrier(enum err e, raft_index index, void *data)
{
	UNUSED(e);
	UNUSED(index);
	UNUSED(data);
}

static void
propose(struct node *node, void *data)
{
	struct sim *sim = node->sim;
	struct inflight_proposal *inflight;
	const struct blob *blob;
	void *bytes;

	UNUSED(data);
	if (sim_chance(sim, 50)) {
		(void)shim_barrier(node->guard, on_barrier, NULL);
		return;
	}
	inflight = mem_zalloc(sizeof(*inflight));
	inflight->node = node;
	inflight->proposal = proposal_new(node);
	inflight->next = node->inflight;
	node->inflight = inflight;
	blob = sim->clients.proposals.items[inflight->proposal].blob;
	bytes = raft_malloc(blob->len);
	memcpy(bytes, blob->bytes, blob->len);
	sim_count(sim, SIM_PROPOSED);
	if (shim_propose(node->guard, bytes, blob->len, on_proposed, inflight) != OK) {
		proposal_retry(sim, inflight->proposal);
		inflight_remove(inflight);
	}
	fault_on_proposal(node);
}

void
client_event(struct sim *sim)
{
	struct node *ready[SIM_NODES_MAX];
	unsigned n = 0, interval_us = sim->clients.interval_us;

	if (sim->clients.stopped)
		return;
	/* Applying entries takes most of the CPU time, and the run has enough of them. */
	if (sim->checks.last >= SIM_COMMITTED_MIN)
		interval_us = MAX(interval_us, (unsigned)LATE_INTERVAL_MS * SIM_US_PER_MS);
	sim_schedule(sim, interval_us / 2 + sim_rand_below(sim, interval_us), EVENT_CLIENT, NULL,
	    NULL);
	for (unsigned i = 0; i < sim->n_nodes; i++) {
		struct node *node = &sim->nodes[i];

		if (node_is_leader(node) && node->paused_until <= sim->now &&
		    shim_can_propose(node->guard))
			ready[n++] = node;
	}
	if (n > 0)
		node_enter(ready[sim_rand_below(sim, n)], propose, NULL);
}

/* Acknowledgments */

static void
acknowledge(struct node *node, struct inflight_proposal *inflight)
{
	struct sim *sim = node->sim;
	struct clients *clients = &sim->clients;
	const struct proposal *proposal = &clients->proposals.items[inflight->proposal];
	const struct reference_entry *entry = &sim->checks.log.items[inflight->index];

	if (entry->entry_hash != blob_hash(proposal->blob)) {
		sim_fail(sim,
		    "member %llu acknowledged entry %" PRIu64
		    ", but a different entry was applied at that index",
		    node->id, inflight->index);
		return;
	}
	for (size_t i = 0; i < proposal->n; i++) {
		struct command *command = &clients->commands.items[proposal->commands[i]];

		command->state = COMMAND_ACKED;
		command->index = inflight->index;
		clients->n_acked++;
		sim_count(sim, SIM_ACKED);
	}
	clients->last_acked = MAX(clients->last_acked, inflight->index);
}

void
client_applied(struct node *node, uint64_t index)
{
	bool acknowledged = false;

	for (struct inflight_proposal *inflight = node->inflight, *next; inflight != NULL;
	    inflight = next) {
		next = inflight->next;
		if (!inflight->committed || inflight->index != index)
			continue;
		acknowledge(node, inflight);
		inflight_remove(inflight);
		acknowledged = true;
	}
	if (acknowledged)
		fault_on_ack(node);
}

void
client_first_applied(struct sim *sim, const struct blob *entry, uint64_t index,
    const struct state_results *results)
{
	struct clients *clients = &sim->clients;
	size_t number = (uintptr_t)map_get(&clients->by_bytes,
	    str_from((const char *)entry->bytes, entry->len));
	const struct proposal *proposal;

	if (number == 0) {
		sim_fail(sim, "no client proposed entry %" PRIu64, index);
		return;
	}
	proposal = &clients->proposals.items[number - 1];
	for (size_t i = 0; i < proposal->n; i++) {
		struct command *command = &clients->commands.items[proposal->commands[i]];
		const struct state_result *result = &results->items[i];

		if (result->duplicate)
			sim_count(sim, SIM_REPEATED);
		else if (result->code == OK && ++command->n_executions > 1)
			sim_fail(sim,
			    "command %zu was executed twice, the second time by entry %" PRIu64,
			    proposal->commands[i], index);
	}
}

void
client_node_crashed(struct node *node)
{
	while (node->inflight != NULL) {
		proposal_retry(node->sim, node->inflight->proposal);
		inflight_remove(node->inflight);
	}
}

void
client_init(struct sim *sim)
{
	sim->clients.arena = arena_new();
	sim_schedule(sim, SIM_US_PER_MS, EVENT_CLIENT, NULL, NULL);
}

void
client_fini(struct sim *sim)
{
	struct clients *clients = &sim->clients;

	for (size_t i = 0; i < clients->commands.n; i++)
		blob_release(clients->commands.items[i].blob);
	for (size_t i = 0; i < clients->proposals.n; i++)
		blob_release(clients->proposals.items[i].blob);
	vec_fini(&clients->commands);
	vec_fini(&clients->unknown);
	vec_fini(&clients->proposals);
	map_fini(&clients->by_bytes);
	arena_free(clients->arena);
}
