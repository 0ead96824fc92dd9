/* Test fixture that plays the agent's side of the shared memory. */
#include "fixture.h"

#include <stdlib.h>
#include <unistd.h>

static void
agent_begin(struct world *world, const char *socket)
{
	struct diag diag = { 0 };

	if (circuit_table_open(world->dir, socket, &world->table,
	    &diag) != OK || circuit_ring_open(world->dir, geteuid(),
	    circuit_table_lanes(world->table), &world->ring, &diag) != OK)
		fail_msg("%s", diag.text);
	circuit_table_beat(world->table, clock_mono_ns());
}

static void
agent_end(struct world *world)
{
	circuit_ring_close(world->ring);
	circuit_table_close(world->table);
}

void
world_begin(struct world *world, const char *socket)
{
	*world = (struct world){ .dir = "/tmp/regent-circuit-XXXXXX",
		.entry = { .permits = 1 } };
	assert_non_null(mkdtemp(world->dir));
	agent_begin(world, socket);
	world_tell(world, 0, 1);
}

void
world_end(struct world *world)
{
	struct diag diag = { 0 };

	agent_end(world);
	assert_int_equal(file_remove_tree(world->dir, &diag), OK);
}

void
world_restart(struct world *world, const char *socket)
{
	agent_end(world);
	agent_begin(world, socket);
}

void
world_tell(struct world *world, unsigned state, uint64_t generation)
{
	world->entry.state = state;
	world->entry.generation = generation;
	circuit_table_begin(world->table);
	assert_true(circuit_table_put(world->table, STR(KEY), &world->entry));
	circuit_table_end(world->table);
}

struct circuit_place
world_place(const struct world *world)
{
	struct circuit_place place;

	assert_true(circuit_table_find(world->table, STR(KEY), &place));
	return place;
}

static void
on_record(void *owner, const struct circuit_record *record)
{
	struct world *world = owner;

	if (record->slot >= CIRCUIT_SLOTS_MAX || record->latency < -1 ||
	    record->latency >= WORLD_BUCKETS - 1 || record->count == 0) {
		world->bad++;
		return;
	}
	if (record->began) {
		world->began += record->count;
		world->tick = record->tick;
		return;
	}
	world->calls += record->count;
	world->probes += record->probe ? record->count : 0;
	world->by_call[record->failed * REGENT_CALL_FAILED +
	    record->slow * REGENT_CALL_SLOW +
	    (record->rejected || record->denied) * REGENT_CALL_REJECTED +
	    record->health * REGENT_CALL_HEALTH +
	    record->neutral * REGENT_CALL_NEUTRAL] += record->count;
	world->by_latency[record->latency + 1] += record->count;
	world->slot = record->slot;
	world->stamp = record->stamp;
}

bool
world_drain(struct world *world)
{
	uint64_t dropped;
	bool whole = circuit_ring_drain(world->ring, on_record, world, &dropped);

	world->dropped += dropped;
	return whole;
}

struct regent_circuit *
world_open(const struct world *world, const char *name)
{
	struct regent_circuit *circuit;

	assert_int_equal(regent_circuit_open(world->dir, name, &circuit), 0);
	return circuit;
}
