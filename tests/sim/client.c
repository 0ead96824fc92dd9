/* Clients: they propose at whoever says to lead, note what was acknowledged,
 * and repeat what ended without an answer, under the same client and sequence,
 * so that the state must recognise it. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "sim.h"

enum { QUOTA = 8 << 20, REGIONS = 2, NAMES = 4 };

/* The wall's clock when a history begins. */
#define BEGIN_NS (INT64_C(1000000000) * NS_PER_S)

/* -- commands ------------------------------------------------------------- */

static void
command_text(struct sim *sim, struct buf *text, enum state_command_kind *kind)
{
	static const char *const regions[REGIONS] = { "eu", "us" };
	const char *region = regions[sim_below(sim, REGIONS)];
	unsigned name = sim_below(sim, NAMES), min = sim_below(sim, 5);

	switch (sim_below(sim, 6)) {
	case 0:
		*kind = STATE_PUT_CIRCUIT;
		buf_printf(text, "{\"key\":\"%s/p/circuit/c%u\","
		    "\"spec\":{\"service\":\"s%u\"}}", region, name, min);
		break;
	case 1:
		*kind = STATE_REGISTER_AGENT;
		buf_printf(text, "{\"agent\":\"a%u\",\"region\":\"%s\"}", name,
		    region);
		break;
	case 2:
		*kind = STATE_DELETE_TARGET;
		buf_printf(text, "{\"key\":\"%s/p/deployment/t%u\"}", region,
		    name);
		break;
	case 3:
		*kind = STATE_FORCE_CIRCUIT;
		buf_printf(text, "{\"key\":\"%s/p/circuit/c%u\","
		    "\"state\":\"open\"}", region, name);
		break;
	default:
		*kind = STATE_PUT_TARGET;
		buf_printf(text, "{\"key\":\"%s/p/deployment/t%u\","
		    "\"spec\":{\"min\":%u,\"max\":%u}}", region, name, min,
		    min + 3);
		break;
	}
}

/* A new command; returns its number. */
static size_t
command_new(struct sim *sim)
{
	struct clients *clients = &sim->clients;
	struct command command = { .state = COMMAND_OPEN };
	struct state_command encode = { .principal = STR("1000@1"),
		.client = STR("sim"), .seq = clients->commands.n + 1 };
	struct buf text = { 0 }, bytes = { 0 };
	struct diag diag = { 0 };
	enum err e;

	command_text(sim, &text, &encode.kind);
	e = value_from_json(clients->arena, buf_str(&text), NULL, &encode.args,
	    &diag);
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
	i = sim_below(sim, (unsigned)clients->unknown.n);
	number = clients->unknown.items[i];
	clients->unknown.items[i] = vec_pop(&clients->unknown);
	return number;
}

/* -- proposals ------------------------------------------------------------ */

static size_t
proposal_new(const struct node *node)
{
	struct sim *sim = node->sim;
	struct clients *clients = &sim->clients;
	struct proposal proposal = { .n = sim_between(sim, 1,
	    PROPOSAL_COMMANDS_MAX) };
	struct state_batch batch = { 0 };
	struct buf bytes = { 0 };
	int64_t now_ns = BEGIN_NS + node->ahead_ms * NS_PER_MS +
	    (int64_t)(sim->now * 1000 + clients->proposals.n % 1000);

	for (size_t i = 0; i < proposal.n; i++) {
		size_t number = command_choose(sim);
		struct command *command = &clients->commands.items[number];

		proposal.commands[i] = number;
		command->state = COMMAND_FLYING;
		if (!state_batch_add(&batch, str_from(
			(const char *)command->blob->bytes,
			command->blob->len)))
			sim_fail(sim, "an entry has no room for %zu commands",
			    proposal.n);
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

/* The outcome is not known: the clients will ask again. */
static void
proposal_lost(struct sim *sim, size_t number)
{
	struct clients *clients = &sim->clients;
	const struct proposal *proposal = &clients->proposals.items[number];

	for (size_t i = 0; i < proposal->n; i++) {
		struct command *command =
		    &clients->commands.items[proposal->commands[i]];

		if (command->state != COMMAND_FLYING)
			continue;
		command->state = COMMAND_OPEN;
		vec_push(&clients->unknown, proposal->commands[i]);
		sim_count(sim, SIM_UNKNOWN);
	}
}

static void
flight_remove(struct flight *flight)
{
	struct flight **at = &flight->node->flights;

	while (*at != flight)
		at = &(*at)->next;
	*at = flight->next;
	mem_free(flight);
}

static void
on_proposed(enum err e, raft_index index, void *data)
{
	struct flight *flight = data;

	if (e == OK) {
		flight->committed = true;
		flight->index = index;
		return;
	}
	proposal_lost(flight->node->sim, flight->proposal);
	flight_remove(flight);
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
	struct flight *flight;
	const struct blob *blob;
	void *bytes;

	UNUSED(data);
	if (sim_chance(sim, 50)) {
		IGNORE_RESULT(guard_barrier(node->guard, on_barrier, NULL));
		return;
	}
	flight = mem_zalloc(sizeof(*flight));
	flight->node = node;
	flight->proposal = proposal_new(node);
	flight->next = node->flights;
	node->flights = flight;
	blob = sim->clients.proposals.items[flight->proposal].blob;
	bytes = raft_malloc(blob->len);
	memcpy(bytes, blob->bytes, blob->len);
	sim_count(sim, SIM_PROPOSED);
	if (guard_propose(node->guard, bytes, blob->len, on_proposed, flight) !=
	    OK) {
		proposal_lost(sim, flight->proposal);
		flight_remove(flight);
	}
	fault_on_proposal(node);
}

void
client_event(struct sim *sim)
{
	struct node *ready[SIM_NODES_MAX];
	unsigned n = 0;

	if (sim->clients.stopped)
		return;
	sim_after(sim, sim->clients.interval_us / 2 +
	    sim_below(sim, sim->clients.interval_us), EVENT_CLIENT, NULL,
	    NULL);
	for (unsigned i = 0; i < sim->n_nodes; i++) {
		struct node *node = &sim->nodes[i];

		if (node_leads(node) && node->paused_until <= sim->now &&
		    guard_may_propose(node->guard))
			ready[n++] = node;
	}
	if (n > 0)
		node_enter(ready[sim_below(sim, n)], propose, NULL);
}

/* -- answers -------------------------------------------------------------- */

static void
acknowledge(struct node *node, struct flight *flight)
{
	struct sim *sim = node->sim;
	struct clients *clients = &sim->clients;
	const struct proposal *proposal =
	    &clients->proposals.items[flight->proposal];
	const struct committed *entry = &sim->checks.log.items[flight->index];

	if (entry->bytes != blob_hash(proposal->blob)) {
		sim_fail(sim, "member %llu acknowledged entry %" PRIu64
		    ", where another one was applied", node->id,
		    flight->index);
		return;
	}
	for (size_t i = 0; i < proposal->n; i++) {
		struct command *command =
		    &clients->commands.items[proposal->commands[i]];

		command->state = COMMAND_ACKED;
		command->index = flight->index;
		clients->n_acked++;
		sim_count(sim, SIM_ACKED);
	}
	clients->last_acked = MAX(clients->last_acked, flight->index);
}

void
client_applied(struct node *node, uint64_t index)
{
	bool answered = false;

	for (struct flight *flight = node->flights, *next; flight != NULL;
	     flight = next) {
		next = flight->next;
		if (!flight->committed || flight->index != index)
			continue;
		acknowledge(node, flight);
		flight_remove(flight);
		answered = true;
	}
	if (answered)
		fault_on_answer(node);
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
		sim_fail(sim, "nobody proposed what is entry %" PRIu64, index);
		return;
	}
	proposal = &clients->proposals.items[number - 1];
	for (size_t i = 0; i < proposal->n; i++) {
		struct command *command =
		    &clients->commands.items[proposal->commands[i]];
		const struct state_result *result = &results->items[i];

		if (result->repeated)
			sim_count(sim, SIM_REPEATED);
		else if (result->code == OK && ++command->n_done > 1)
			sim_fail(sim, "command %zu was done twice, at last "
			    "by entry %" PRIu64, proposal->commands[i],
			    index);
	}
}

void
client_node_crashed(struct node *node)
{
	while (node->flights != NULL) {
		proposal_lost(node->sim, node->flights->proposal);
		flight_remove(node->flights);
	}
}

void
client_init(struct sim *sim)
{
	sim->clients.arena = arena_new();
	sim_after(sim, SIM_US_PER_MS, EVENT_CLIENT, NULL, NULL);
}

void
client_fini(struct sim *sim)
{
	struct clients *clients = &sim->clients;

	for (size_t i = 0; i < clients->commands.n; i++)
		piece_unref(clients->commands.items[i].blob);
	for (size_t i = 0; i < clients->proposals.n; i++)
		piece_unref(clients->proposals.items[i].blob);
	vec_fini(&clients->commands);
	vec_fini(&clients->unknown);
	vec_fini(&clients->proposals);
	map_fini(&clients->by_bytes);
	arena_free(clients->arena);
}
