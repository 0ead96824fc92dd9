/* Connection tracking for the HTTP server: deadlines, eviction and round-robin
 * scheduling. Event loop thread only. */
#pragma once

#include <microhttpd.h>

#include "net/http/client_quota.h"

struct handshake_throttle;
struct pki;
struct pki_identity;
struct tls;
struct http_conn;

struct http_conn_set { /* All connections of a server. */
	unsigned max, n;
	unsigned host_max; /* limit per remote host; 0 for none */
	struct ratelimited_warning limit_warning;
	struct handshake_throttle *throttle; /* NULL for plaintext */
	struct http_conn *newest;
	uint64_t round; /* each connection gets one request per round */
	bool overtime; /* the last run ended before the round did */
};

/* A connection is receiving a request, waiting for the handler, or sending a
 * response. */
enum http_conn_state { HTTP_CONN_READING, HTTP_CONN_HANDLING, HTTP_CONN_WRITING };

/* Registers a connection with the current credentials (NULL for plaintext).
 * Returns its socket context for libmicrohttpd. */
void *http_conn_on_accept(struct http_conn_set *set, struct MHD_Connection *connection,
    struct tls *tls);

/* Unregisters a closed connection and frees its context. */
void http_conn_on_close(struct http_conn_set *set, void *context);

/* Sets the connection's state and restarts its deadline. */
void http_conn_set_state(struct MHD_Connection *connection, enum http_conn_state state);
/* Returns true if the connection may have a request handled now. Each
 * connection gets one per round, so a pipelining client cannot starve others.
 * None is allowed once the run is no longer `in_time`. */
bool http_conn_try_schedule(struct http_conn_set *set, struct MHD_Connection *connection,
    bool in_time);
/* Starts a run, and a new round unless a connection is still waiting in the
 * current one. */
void http_conns_start_run(struct http_conn_set *set);
/* Returns true if the peer has closed its side. */
bool http_conn_peer_closed(struct MHD_Connection *connection);
/* Shuts down the socket. libmicrohttpd closes the connection later. */
void http_conn_drop(struct MHD_Connection *connection);
/* Returns the identity in a TLS client's certificate. Returns ERR_NOTFOUND if there is
 * none, or ERR_DENIED if it is not valid now. */
[[nodiscard]] enum err http_conn_get_identity(struct MHD_Connection *connection,
    const struct pki *pki, struct pki_identity *ret, struct diag *diag);
/* Drops connections that have missed their deadline, or whose certificate is no
 * longer valid. */
void http_conns_expire(const struct http_conn_set *set, const struct pki *pki);
/* Returns true if more than half of the slots are used, which disables keep-alive. */
bool http_conns_are_busy(const struct http_conn_set *set);
