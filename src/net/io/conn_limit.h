/* Connection limits and eviction for a listener. This module only counts; it
 * does no I/O. Not thread-safe. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/base.h"

/* A connection's slot, embedded in the connection. */
struct place {
	struct place *newer, *older; /* list of unauthenticated connections */
	bool stranger;
	bool heard; /* has sent at least one byte */
	struct place_host *host; /* source host; NULL unless admitted */
	size_t partial; /* bytes in incomplete frames */
};

struct places { /* Zero-initialize and set the limits; 0 is unlimited. */
	unsigned strangers_max, all_max, host_max;
	unsigned n_strangers, n_all;
	struct place *newest, *oldest; /* unauthenticated connections */
	struct map hosts;
	size_t partial; /* total over all slots */
};

/* Frees the limiter. All slots must have been released. */
void places_fini(struct places *limit);
/* Adds a connection from `host_name`. It counts as unauthenticated if those are
 * limited. */
void place_join(struct places *limit, struct place *slot, struct str host_name);

/* Releases a slot. Does nothing if it was never added. */
void place_leave(struct places *limit,
    struct place *slot);

/* Marks the connection as authenticated, which exempts it from eviction. */
void place_keep(struct places *limit, struct place *slot);

/* Sets the bytes that the connection buffers in incomplete frames. */
void place_holds(struct places *limit, struct place *slot, size_t partial);
/* Returns the connection to evict so that `slot` fits, `slot` itself if no
 * other can be evicted, or NULL if all limits are met. */
struct place *places_crowded(const struct places *limit, struct place *slot);
