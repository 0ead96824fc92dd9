/* Test fixture that plays the agent's side of the shared memory. */
#include "fixture.h"

#include <stdlib.h>
#include <unistd.h>

static void
agent_begin(struct shm_env *env, const char *socket)
{
	struct diag diag = { 0 };

	if (circuit_table_open(env->dir, socket, &env->table, &diag) != OK ||
	    circuit_ring_open(env->dir, geteuid(), circuit_table_lanes(env->table), &env->ring,
		&diag) != OK)
		fail_msg("%s", diag.text);
	circuit_table_heartbeat(env->table, clock_mono_ns());
}

static void
agent_end(struct shm_env *env)
{
	circuit_ring_close(env->ring);
	circuit_table_close(env->table);
}

void
shm_env_init(struct shm_env *env, const char *socket)
{
	*env = (struct shm_env){ .dir = "/tmp/regent-circuit-XXXXXX", .entry = { .permits = 1 } };
	assert_non_null(mkdtemp(env->dir));
	agent_begin(env, socket);
	shm_env_publish(env, 0, 1);
}

void
shm_env_fini(struct shm_env *env)
{
	struct diag diag = { 0 };

	agent_end(env);
	assert_int_equal(file_remove_tree(env->dir, &diag), OK);
}

void
shm_env_restart(struct shm_env *env, const char *socket)
{
	agent_end(env);
	agent_begin(env, socket);
}

void
shm_env_publish(struct shm_env *env, unsigned state, uint64_t generation)
{
	env->entry.state = state;
	env->entry.generation = generation;
	circuit_table_begin(env->table);
	assert_true(circuit_table_put(env->table, STR(KEY), &env->entry));
	circuit_table_end(env->table);
}

struct circuit_slot_info
shm_env_slot(const struct shm_env *env)
{
	struct circuit_slot_info place;

	assert_true(circuit_table_find(env->table, STR(KEY), &place));
	return place;
}

static void
on_record(void *owner, const struct circuit_record *record)
{
	struct shm_env *env = owner;

	if (record->slot >= CIRCUIT_SLOTS_MAX || record->latency < -1 ||
	    record->latency >= SHM_ENV_BUCKETS - 1 || record->count == 0) {
		env->bad++;
		return;
	}
	if (record->began) {
		env->began += record->count;
		env->tick = record->tick;
		return;
	}
	env->calls += record->count;
	env->probes += record->probe ? record->count : 0;
	env->by_call[record->failed * REGENT_CALL_FAILED + record->slow * REGENT_CALL_SLOW +
	    (record->rejected || record->denied) * REGENT_CALL_REJECTED +
	    record->health * REGENT_CALL_HEALTH + record->neutral * REGENT_CALL_NEUTRAL] +=
	    record->count;
	env->by_latency[record->latency + 1] += record->count;
	env->slot = record->slot;
	env->stamp = record->stamp;
}

bool
shm_env_drain(struct shm_env *env)
{
	uint64_t dropped;
	bool whole = circuit_ring_drain(env->ring, on_record, env, &dropped);

	env->dropped += dropped;
	return whole;
}

struct regent_circuit *
shm_env_open(const struct shm_env *env, const char *name)
{
	struct regent_circuit *circuit;

	assert_int_equal(regent_circuit_open(env->dir, name, &circuit), 0);
	return circuit;
}
