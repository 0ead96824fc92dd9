/* Connection limits and eviction for a listener. This module only counts; it
 * does no I/O. Not thread-safe. */
#pragma once

#include <stddef.h>

#include "base/base.h"

/* A connection's slot, embedded in the connection. */
struct conn_slot {
	struct conn_slot *newer, *older; /* list of unauthenticated connections */
	bool unauthenticated;
	bool received; /* has sent at least one byte */
	struct conn_host *host; /* source host; NULL unless admitted */
	size_t partial; /* bytes in incomplete frames */
};

struct conn_limit { /* Zero-initialize and set the limits; 0 is unlimited. */
	unsigned unauthenticated_max, all_max, host_max;
	unsigned n_unauthenticated, n_all;
	struct conn_slot *newest, *oldest; /* unauthenticated connections */
	struct map hosts;
	size_t partial; /* total over all slots */
};

/* Frees the limiter. All slots must have been released. */
void conn_limit_fini(struct conn_limit *limit);
/* Adds a connection from `host_name`. It counts as unauthenticated if those are
 * limited. */
void conn_limit_add(struct conn_limit *limit, struct conn_slot *slot, struct str host_name);

/* Releases a slot. Does nothing if it was never added. */
void conn_limit_remove(struct conn_limit *limit, struct conn_slot *slot);

/* Marks the connection as authenticated, which exempts it from eviction. */
void conn_limit_mark_authenticated(struct conn_limit *limit, struct conn_slot *slot);

/* Returns true if the host of `slot`, which may stand for a region, holds more than its
 * fair_share() of `capacity`. */
bool conn_limit_exceeds_share(const struct conn_limit *limit, const struct conn_slot *slot,
    unsigned capacity);

/* Sets the bytes that the connection buffers in incomplete frames. */
void conn_limit_set_partial(struct conn_limit *limit, struct conn_slot *slot, size_t partial);
/* Returns the connection to evict so that `slot` fits, `slot` itself if no
 * other can be evicted, or NULL if all limits are met. */
struct conn_slot *conn_limit_pick_victim(const struct conn_limit *limit, struct conn_slot *slot);

/* An idle connection of a server that also evicts established ones, as HTTP and gRPC do. */
struct idle_conn {
	void *conn;
	bool established; /* Others are evicted first. */
	int64_t rank; /* Then the lowest is. */
	bool answered; /* The server has responded to its ClientHello. */
};

struct eviction { /* The best victims so far. Zero-initialize. */
	struct idle_conn any, of_host, established, unanswered, unanswered_of_host;
	unsigned n_new; /* Candidates that are not established. */
	unsigned n_answered; /* New candidates that are answered. */
};

/* Adds a candidate. `same_host` means that it is from the host of the new connection. */
void eviction_add(struct eviction *eviction, struct idle_conn idle, bool same_host);

/* Returns the connection to evict, or NULL. A host that has used its share (`host_full`) can
 * only evict its own. The new connections of other hosts are spared while they are fewer than a
 * quarter of `capacity`, or a flood would end every handshake. Pass 0 to spare none.
 *
 * Among new connections, the answered ones are evicted last, or a storm of clients would end each
 * handshake after its first step. That holds only while they are at most half, so that stalled
 * handshakes leave room for others. */
void *eviction_choose(const struct eviction *eviction, bool host_full, unsigned capacity);
