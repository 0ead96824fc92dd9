/* Connection tracking for the HTTP server: deadlines, eviction and round-robin
 * scheduling. Event loop thread only. */
#pragma once

#include <microhttpd.h>
#include <stdbool.h>

#include "net/http/client_quota.h"

struct lobby;
struct tls;
struct visitor;

struct visitors { /* All connections of a server. */
	unsigned places, n;
	unsigned host_places; /* limit per remote host; 0 for none */
	struct ratelimited_warning crowd;
	struct lobby *lobby; /* NULL for plaintext */
	struct visitor *newest;
	uint64_t round; /* each connection gets one request per round */
	bool overtime; /* the last run ended before the round did */
};

/* A connection is receiving a request, waiting for the handler, or sending a
 * response. */
enum visit { VISIT_READING, VISIT_ANSWERING, VISIT_WRITING };

/* Registers a connection with the current credentials (NULL for plaintext).
 * Returns its socket context for libmicrohttpd. */
void *visitor_comes(struct visitors *set,
    struct MHD_Connection *connection, struct tls *tls);

/* Unregisters a closed connection and frees its context. */
void visitor_goes(struct visitors *set, void *context);

/* Sets the connection's state and restarts its deadline. */
void visitor_is(struct MHD_Connection *connection, enum visit state);
/* Returns true if the connection may have a request handled now. Each
 * connection gets one per round, so a pipelining client cannot starve others.
 * None is allowed once the run is no longer `in_time`. */
bool visitor_takes_turn(struct visitors *set,
    struct MHD_Connection *connection, bool in_time);
/* Starts a run, and a new round unless a connection is still waiting in the
 * current one. */
void visitors_go_on(struct visitors *set);
/* Returns true if the peer has closed its side. */
bool visitor_left(struct MHD_Connection *connection);
/* Shuts down the socket. libmicrohttpd closes the connection later. */
void visitor_drop(struct MHD_Connection *connection);
/* Drops connections that have missed their deadline. */
void visitors_poll(const struct visitors *set);
/* Returns true if more than half of the slots are used, which disables keep-alive. */
bool visitors_crowd(const struct visitors *set);
