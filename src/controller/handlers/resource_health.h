/* Divides the health model's problems among the custom resources of a region, and counts the
 * objects that each rule of a bundle matches.
 *
 * Invariants:
 * 1. An object and a namespace's bundle get only what a viewer of that namespace may read.
 * 2. Every problem of an object, a namespace or the region itself goes to a resource. Those of
 *    controllers and agents do not. */
#pragma once

#include "controller/health/health.h"

struct resource_health {
	struct arena *arena;
	const struct health *health;
	const struct status_cache *cache;
	struct str region;
	bool is_complete; /* as in struct problem_list */
	bool is_stalled; /* This leader makes no decisions. */
	struct map subjects; /* by the key of an object, or the text of a scope */
};

/* Indexes the current problems of `region`. The index and the values that it gives are in `arena`,
 * and are valid as long as the result of health_problems(). */
void resource_health_init(struct resource_health *index, struct health *health,
    const struct status_cache *cache, struct str region, uint64_t member, struct arena *arena);

/* Frees the index. */
void resource_health_fini(struct resource_health *index);

/* Returns the wire_resource_health of an object, or undefined while that is unknown. */
struct value resource_health_of_object(const struct resource_health *index, struct str key);

/* Returns that of the scope's active bundle, which has the given activation, or 0. */
struct value resource_health_of_bundle(const struct resource_health *index, struct scope scope,
    uint64_t activation);

/* Returns a hash that changes with that of a namespace's bundle, and costs far less. */
uint64_t resource_health_hash(const struct resource_health *index, struct scope scope);
