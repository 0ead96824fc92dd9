/* Test fixture: a directory with a circuit table, this user's ring and one circuit. */
#pragma once

#include <stdio.h>

#include "api/shm/shm.h"
#include "regent/circuit.h"
#include "unit/harness.h"

#define KEY "eu/shop/circuit/payments"

enum { SHM_ENV_BUCKETS = 1025, SHM_ENV_CALLS = 32 };

struct shm_env {
	char dir[64];
	struct circuit_table *table;
	struct circuit_ring *ring;
	struct circuit_entry entry; /* published state of KEY */
	/* Totals of the records drained from the ring. */
	uint64_t calls, probes, bad, dropped;
	uint64_t began; /* admitted calls */
	unsigned tick; /* tick of the last admitted calls */
	uint64_t by_call[SHM_ENV_CALLS]; /* the bits of enum regent_call */
	uint64_t by_latency[SHM_ENV_BUCKETS]; /* bucket + 1 */
	unsigned slot, stamp; /* of the last record */
};

void shm_env_init(struct shm_env *env, const char *socket);
void shm_env_fini(struct shm_env *env);
/* Simulates an abrupt restart of the agent. */
void shm_env_restart(struct shm_env *env, const char *socket);
/* Publishes the circuit's state, keeping the other members of `entry`. */
void shm_env_publish(struct shm_env *env, unsigned state, uint64_t generation);
/* Returns the slot of KEY. */
struct circuit_slot_info shm_env_slot(const struct shm_env *env);
/* Drains the ring. Returns true if its file is intact. */
bool shm_env_drain(struct shm_env *env);
struct regent_circuit *shm_env_open(const struct shm_env *env, const char *name);
