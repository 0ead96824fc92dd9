/* A directory with a table and this user's ring, and one circuit in it. */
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
	struct circuit_entry entry; /* of KEY */
	/* What was taken out of the ring. */
	uint64_t calls, probes, bad, dropped;
	uint64_t began; /* calls that were let through, */
	unsigned tick; /* the last ones then */
	uint64_t by_call[WORLD_CALLS]; /* the bits of enum regent_call */
	uint64_t by_latency[WORLD_BUCKETS]; /* bucket + 1 */
	unsigned slot, stamp; /* of the last record */
};

void world_begin(struct world *world, const char *socket);
void world_end(struct world *world);
/* The agent ends, without a word, and another one starts. */
void world_restart(struct world *world, const char *socket);
/* Tells the circuit's state; other members of `entry` as they are. */
void world_tell(struct world *world, unsigned state, uint64_t generation);
/* Where KEY stands. */
struct circuit_place world_place(const struct world *world);
/* True where the ring's file was left whole. */
bool world_drain(struct world *world);
struct regent_circuit *world_open(const struct world *world, const char *name);
