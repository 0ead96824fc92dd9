/* Test fixture: a directory with a circuit table, this user's ring and one circuit. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "api/shm/shm.h"
#include "regent/circuit.h"

#define KEY "eu/shop/circuit/payments"

enum { WORLD_BUCKETS = 1025, WORLD_CALLS = 32 };

struct world {
	char dir[64];
	struct circuit_table *table;
	struct circuit_ring *ring;
	struct circuit_entry entry; /* published state of KEY */
	/* Totals of the records drained from the ring. */
	uint64_t calls, probes, bad, dropped;
	uint64_t began; /* admitted calls */
	unsigned tick; /* tick of the last admitted calls */
	uint64_t by_call[WORLD_CALLS]; /* the bits of enum regent_call */
	uint64_t by_latency[WORLD_BUCKETS]; /* bucket + 1 */
	unsigned slot, stamp; /* of the last record */
};

void world_begin(struct world *world, const char *socket);
void world_end(struct world *world);
/* Simulates an abrupt restart of the agent. */
void world_restart(struct world *world, const char *socket);
/* Publishes the circuit's state, keeping the other members of `entry`. */
void world_tell(struct world *world, unsigned state, uint64_t generation);
/* Returns the slot of KEY. */
struct circuit_place world_place(const struct world *world);
/* Drains the ring. Returns true if its file is intact. */
bool world_drain(struct world *world);
struct regent_circuit *world_open(const struct world *world, const char *name);
