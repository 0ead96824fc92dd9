/* Computes the status of a custom resource. */
#pragma once

#include "agent/operator/internal.h"

/* Returns a hash of all that status_build() reads, apart from the resource's manifest. */
uint64_t status_inputs(const struct resource *r);

/* Returns the status that follows `old`, in `arena`. Returns undefined while a result is
 * pending. */
struct value status_build(const struct resource *r, struct value old, struct arena *arena);

/* Returns true if the status says that no controller can be reached. */
bool status_shows_outage(struct value status);

/* Returns a Kubernetes timestamp, which has whole seconds, in `arena`. */
struct value status_time(struct arena *arena, int64_t wall_ns);

/* Returns the condition of this type in a status, or undefined. */
struct value status_find_condition(struct value status, struct str type);
