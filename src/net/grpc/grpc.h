/* gRPC server on the libuv event loop.
 *
 * A method's handler receives each request message as it arrives, and responds
 * immediately or later with any number of messages. This covers unary and
 * streaming calls: grpc_respond() completes a unary call, and grpc_send()
 * writes to a stream.
 *
 * Addresses, authentication and roles are shared with HTTP (net/http/auth.h).
 * Call all functions on the event loop thread. */
#pragma once

#include <uv.h>

#include "base/namespace_share.h"
#include "net/http/http.h"

enum {
	GRPC_CONNECTIONS_MAX = 256,
	GRPC_CALLS_MAX = 1000, /* concurrent calls per connection */
	GRPC_CALLS_ALL_MAX = 16000, /* concurrent calls per server */
	/* Calls per connection that wait for an identity provider, and so have no quota yet. */
	GRPC_WAITING_MAX = 32,
	GRPC_MESSAGE_MAX = 4 << 20, /* bytes, before and after decompression */
	GRPC_HEADERS_MAX = 16 << 10, /* total bytes of the recognized headers */
};

/* The standard gRPC status codes that the server uses. */
enum grpc_status {
	GRPC_OK = 0,
	GRPC_INVALID_ARGUMENT = 3,
	GRPC_DEADLINE_EXCEEDED = 4,
	GRPC_NOT_FOUND = 5,
	GRPC_PERMISSION_DENIED = 7,
	GRPC_RESOURCE_EXHAUSTED = 8,
	GRPC_UNIMPLEMENTED = 12,
	GRPC_INTERNAL = 13,
	GRPC_UNAVAILABLE = 14,
	GRPC_UNAUTHENTICATED = 16,
};

/* A call is valid until grpc_end(), grpc_respond() or the method's `on_cancel`
 * callback, whichever comes first. The functions below never invoke
 * `on_cancel`. */
struct grpc_call {
	void *owner; /* from the listener's configuration */
	void *data; /* for the handler; initially NULL */
	struct str namespace; /* the only one that the client may use; empty for all */
	int64_t deadline_ns; /* monotonic, enforced by the server; INT64_MAX for none */
};

/* Stores the client's identity in `ret`, which is valid as long as the call. */
void grpc_get_principal(const struct grpc_call *call, struct http_principal *ret);

/* An entry in a server's method table. */
struct grpc_method {
	const char *path; /* "/package.Service/Method" */
	enum http_permission permission;
	bool client_streaming; /* client streaming */
	void (*on_message)(struct grpc_call *call, struct str message);
	/* Called when a streaming client half-closes. If NULL, that ends the call. */
	void (*on_half_close)(struct grpc_call *call);
	/* Called when the client disconnects or loses its permission, or the deadline passes.
	 * May be NULL. */
	void (*on_cancel)(struct grpc_call *call);
	const char *help; /* description for the manual */
	/* Ends a unary call whose message exceeds GRPC_MESSAGE_MAX. If NULL, the
	 * call fails with an error status. */
	void (*on_oversized)(struct grpc_call *call);
};

/* Queues a response message and keeps the call open. Returns ERR_LIMIT, without
 * sending, if the connection's unread output would exceed LIMIT_UNREAD_BYTES. */
[[nodiscard]] enum err grpc_send(struct grpc_call *call, struct str message);
/* Applies backpressure by withholding this call's flow-control credit for up to
 * a second. Other calls are unaffected. */
void grpc_throttle(struct grpc_call *call);
/* Ends the call after its queued messages, with a status message that may be "". */
void grpc_end(struct grpc_call *call, enum grpc_status status, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
/* Sends the final message and ends the call. */
void grpc_respond(struct grpc_call *call, struct str message);

/* clang-format off */
/* Method table entry for the gRPC health checking protocol. `fn` must call
 * grpc_respond_health(). */
#define GRPC_HEALTH(fn) \
	{ "/grpc.health.v1.Health/Check", HTTP_PUBLIC, false, fn, NULL, NULL, \
	    "Report health, like GET /health." }
/* clang-format on */
/* Responds to a health check with SERVING or NOT_SERVING. */
void grpc_respond_health(struct grpc_call *call, bool healthy);

struct grpc_config {
	struct http_listener_config listener;
	const struct grpc_method *methods;
	size_t n_methods;
	struct share_observer shares; /* receives the refusals of a namespace's connections */
};

struct grpc_server;

/* Starts listening. The pointers in `config` must outlive the server. Fails
 * like http_listener_open() and http_permission_check(). */
[[nodiscard]] enum err grpc_server_new(uv_loop_t *loop, const struct grpc_config *config,
    struct grpc_server **ret, struct diag *diag);
/* Authorizes the calls again for which `authenticate` returned ERR_BUSY. Call it outside any
 * handler. Accepts NULL. */
void grpc_server_resume(struct grpc_server *server);
/* Cancels all calls, sends GOAWAY and closes the server. Memory is freed in the
 * next loop iteration. Accepts NULL. */
void grpc_server_free(struct grpc_server *server);

/* Returns the TCP port, or 0 for a Unix socket. */
unsigned grpc_server_port(const struct grpc_server *server);
