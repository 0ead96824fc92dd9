/* One connection's HTTP/2 and the calls on it, without its socket: bytes come in, and
 * bytes go out. */
#pragma once

#include "net/grpc/grpc.h"

struct grpc_session;

/* What a session asks of who has its socket. */
struct grpc_session_owner {
	const struct grpc_config *config;
	const struct http_door *door;
	struct client_quota *calls; /* of all sessions */
	/* There is something to write, and nobody reads now. Not to be written at once,
	 * but soon. */
	void (*wake)(void *data);
	/* Who is it that says `authorization`? As http_who(). */
	void (*who)(void *data, struct str authorization, struct http_who *ret);
	void *data;
};

struct grpc_session *grpc_session_new(const struct grpc_session_owner *owner);
void grpc_session_free(struct grpc_session *session); /* NULL is fine */

/* False: this is no HTTP/2. What is left to write says why. */
bool grpc_session_read(struct grpc_session *session, const void *bytes, size_t len);
/* Appends some of what is to be sent, as long as there is any. */
void grpc_session_write(struct grpc_session *session, struct buf *out);
/* Every second or so: ends calls whose time is over. False where the client reads
 * nothing of what waits for it. */
bool grpc_session_poll(struct grpc_session *session, int64_t now_ns);
/* Tells the client that nothing more is answered here. */
void grpc_session_stop(struct grpc_session *session);

bool grpc_session_is_over(const struct grpc_session *session);
/* Did the client say that it speaks HTTP/2? */
bool grpc_session_has_begun(const struct grpc_session *session);
size_t grpc_session_n_calls(const struct grpc_session *session);
/* Bytes of messages that are not whole yet. */
size_t grpc_session_partial(const struct grpc_session *session);
