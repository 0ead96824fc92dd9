/* HTTP/2 state and gRPC calls of one connection, independent of the socket
 * (sans I/O). Event loop thread only. */
#pragma once

#include "net/grpc/grpc.h"

struct grpc_session;

/* Dependencies and callbacks that the connection provides to its session. */
struct grpc_session_owner {
	const struct grpc_config *config;
	const struct http_listener *listener;
	struct client_quota *calls; /* shared by all sessions */
	/* Signals new output. The callback must schedule the write, not perform it. */
	void (*wake)(void *data);
	/* Gets what the connection proves about the client. */
	void (*get_peer)(void *data, struct http_principal *ret);
	void *data;
	/* Counts the sessions on which a namespace has calls; may be NULL. */
	struct namespace_share *connections;
};

/* Creates a session with a copy of `owner`, and queues the initial SETTINGS. */
struct grpc_session *grpc_session_new(const struct grpc_session_owner *owner);
void grpc_session_free(struct grpc_session *session); /* Accepts NULL. */

/* Processes received bytes. Returns false on a protocol error; any remaining
 * output should still be sent. */
bool grpc_session_read(struct grpc_session *session, const void *bytes, size_t len);
/* Appends up to about 64 KiB of pending output. */
void grpc_session_write(struct grpc_session *session, struct buf *out);
/* Implements grpc_server_resume() for one connection. */
void grpc_session_resume(struct grpc_session *session);
/* Ends the calls that have expired or lost their permission; call it about once a second.
 * Returns false if the client has stopped reading its output. */
bool grpc_session_poll(struct grpc_session *session, int64_t now_ns);
/* Cancels all calls and queues GOAWAY. */
void grpc_session_stop(struct grpc_session *session);

/* Returns true if the session has nothing more to read or write. */
bool grpc_session_is_finished(const struct grpc_session *session);
/* Returns true once the client's HTTP/2 SETTINGS have arrived. */
bool grpc_session_is_established(const struct grpc_session *session);

/* Returns the number of open calls. */
size_t grpc_session_n_calls(const struct grpc_session *session);
/* Returns true if a call is open that has valid credentials or needs none on this host. */
bool grpc_session_is_in_use(const struct grpc_session *session);
/* Returns the bytes buffered in incomplete messages. */
size_t grpc_session_partial(const struct grpc_session *session);
