/* The front door of grpc: a server of gRPC on the event loop.
 *
 * A method takes each message of a call as it comes. It answers at once or later, with
 * one message or with many, until it ends the call. So the four kinds of gRPC are one
 * here: a plain question is answered by grpc_answer(), a stream is told news by
 * grpc_send() for as long as both sides like.
 *
 * Who may ask is what http says (net/http/auth.h), with the same addresses, certificates,
 * tokens and roles. All is called on the loop. */
#pragma once

#include <stdbool.h>
#include <uv.h>

#include "base/base.h"
#include "net/http/http.h"

enum {
	GRPC_CONNECTIONS_MAX = 256,
	GRPC_CALLS_MAX = 1000, /* of one connection, at the same time */
	GRPC_CALLS_ALL_MAX = 16000, /* of all */
	GRPC_MESSAGE_MAX = 4 << 20, /* bytes, unpacked too */
	GRPC_HEADERS_MAX = 16 << 10, /* bytes of those that are looked at */
};

/* How a call ended, in gRPC's numbers. */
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

/* A call is there until grpc_end(), grpc_answer() or its method's `gone`, whichever
 * comes first; whoever keeps a pointer to it drops it then. None of these functions calls
 * `gone`. */
struct grpc_call {
	void *owner; /* the server's (http_door_config.owner) */
	void *data; /* the method's own, starts as NULL */
	enum http_role role; /* of who calls */
	int64_t deadline_ns; /* monotonic; INT64_MAX = none. Watched here */
};

/* Who calls, as http_who(). */
void grpc_who(const struct grpc_call *call, struct http_who *ret);

/* One row of a program's table of methods. */
struct grpc_method {
	const char *path; /* "/package.Service/Method" */
	enum http_role role; /* that is due */
	bool streams; /* the client sends any number of messages, not just one */
	void (*take)(struct grpc_call *call, struct str message);
	/* Of a client that streams: it has nothing more to say, and may still
	 * listen. NULL = that ends the call. */
	void (*last)(struct grpc_call *call);
	/* The client has left, or its deadline has passed. NULL = never mind. */
	void (*gone)(struct grpc_call *call);
	const char *help; /* for people */
	/* Ends a unary call whose message exceeds GRPC_MESSAGE_MAX. If NULL, the
	 * call fails with an error status. */
	void (*on_oversized)(struct grpc_call *call);
};

/* Sends a message; the call goes on. ERR_LIMIT: the client does not read what it was
 * sent before (LIMIT_ANSWER_BYTES), and this was not sent. */
MUST_CHECK enum err grpc_send(struct grpc_call *call, struct str message);
/* The client of a stream says too much: beyond what it may send without waiting it has
 * to, for a second or so. Its other calls go on. */
void grpc_hold(struct grpc_call *call);
/* Ends the call, behind what was sent. The text is for people; may be "". */
void grpc_end(struct grpc_call *call, enum grpc_status status, const char *fmt,
    ...) PRINTF_LIKE(3, 4);
/* Sends the only message, or the last one, and ends the call. */
void grpc_answer(struct grpc_call *call, struct str message);

/* gRPC's protocol of health, for those who probe: a row of the table, whose `fn` says
 * by grpc_answer_health() whether all is well. */
#define GRPC_HEALTH(fn) \
	{ "/grpc.health.v1.Health/Check", HTTP_ANYBODY, false, fn, NULL, NULL, \
	    "As /health of HTTP." }
void grpc_answer_health(struct grpc_call *call, bool well);

struct grpc_config {
	struct http_door_config door;
	const struct grpc_method *methods;
	size_t n_methods;
};

struct grpc_server;

/* Listens. The config's pointers must outlive the server. */
MUST_CHECK enum err grpc_server_new(uv_loop_t *loop,
    const struct grpc_config *config, struct grpc_server **ret,
    struct diag *diag);
/* Tells the clients, and closes; freed when the loop has run once more. NULL is
 * fine. */
void grpc_server_free(struct grpc_server *server);
unsigned grpc_server_port(const struct grpc_server *server);
