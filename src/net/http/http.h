/* The front door of http: a small HTTP server on the event loop, a client, and
 * metrics.
 *
 * libmicrohttpd does HTTP; its epoll descriptor is watched by the loop, so
 * that every handler runs on the loop's thread and needs no lock. */
#pragma once

#include <stdbool.h>
#include <uv.h>

#include "base/base.h"
#include "net/http/client.h"
#include "net/http/auth.h"
#include "net/http/gzip.h"
#include "base/telemetry.h"
#include "net/http/client_quota.h"

enum {
	HTTP_BODY_MAX = 1 << 20, /* bytes of a request's body */
	HTTP_ANSWERS_MAX = 64 << 20, /* bytes that wait to be read: then no more
				      * long answers begin */
	HTTP_CONNECTIONS_MAX = 256,
	HTTP_IDLE_S = 30, /* from an answer to the end of the next question */
	HTTP_PATH_MAX = 1024,
	HTTP_STREAMS_MAX = 16, /* answers of a server that go on */
	HTTP_STREAM_BYTES = 1 << 20, /* that a reader of one may be behind */
	HTTP_STREAMS_RETRY_S = 10, /* others are told to come again then */
	HTTP_PACK_MIN = 1 << 10, /* bytes that are worth to be packed, */
	HTTP_PACK_MAX = 256 << 10, /* and take the loop no more than some 10 ms */
};

struct http_request {
	const char *method; /* "GET", "POST", ... */
	const char *path; /* decoded, without the query */
	const char *rest; /* what a route's trailing '*' matched, or "" */
	struct str body;
	enum http_role role; /* of who asks */
	void *state; /* the server's own */
};

/* Path and query as they were sent: "/a%2Fb?c=d". */
const char *http_target(const struct http_request *request);

void http_who(const struct http_request *request, struct http_who *ret);

/* The address of who asks, "127.0.0.1:50123"; "@" over a Unix socket. */
enum { HTTP_FROM_MAX = 128 };
void http_from(const struct http_request *request, char out[HTTP_FROM_MAX]);

/* Calls `fn` for each header of the request, in their order; a name is as it was
 * sent. */
void http_headers(const struct http_request *request,
    void (*fn)(void *ctx, const char *name, const char *value), void *ctx);

/* The decoded value of `name` in the request's query: NULL where it is not there,
 * "" without one. Lives as long as the request. */
const char *http_query(const struct http_request *request, const char *name);

/* The value of a header, "" where it is not there; lives as long as the request. */
const char *http_header(const struct http_request *request, const char *name);

struct http_field { /* a header */
	const char *name, *value;
};

/* Starts as 200 with no body and "application/json". */
struct http_answer {
	unsigned status;
	const char *content_type; /* borrowed: a literal; NULL = none */
	const char *encoding; /* of the body, the same */
	/* More headers, up to one without a name; borrowed like these. */
	const struct http_field *fields;
	struct arena *arena; /* where they are, taken; NULL = they stay by themselves */
	bool pack; /* by gzip, where that is understood and worth it */
	struct buf body;
	unsigned retry_after_s; /* 0 = no such header */
};

typedef void http_fn(void *owner, const struct http_request *request,
    struct http_answer *answer);

/* For a handler whose answer takes a while: what it leaves in its `answer` is
 * ignored, and http_later_end() is due exactly once, on the loop, after the
 * handler returned: an assertion holds whoever ends it within any handler. */
struct http_later;
struct http_later *http_later(const struct http_request *request);
/* Takes the answer's body, which is empty then. Whoever asked may be gone by
 * now, and the server too: then nothing happens. */
void http_later_end(struct http_later *later, struct http_answer *answer);

/* For a handler whose answer goes on while somebody reads it, as server-sent events do:
 * the status, the headers and the body that it leaves are how it begins. NULL where
 * HTTP_STREAMS_MAX do so already; that is answered then. */
struct http_stream;
struct http_stream *http_stream(const struct http_request *request,
    struct http_answer *answer);
/* Sends more, on the loop. False where nobody reads any more, or so slowly that
 * HTTP_STREAM_BYTES wait: then http_stream_end() is all that is left to do. */
bool http_stream_send(struct http_stream *stream, struct str bytes);
/* Ends the answer, and is due once for each; the server may be gone. NULL is fine. */
void http_stream_end(struct http_stream *stream);

/* One row of a program's table of routes. A path that ends with '*' matches
 * every path with that prefix and at least one character more; the method "*"
 * is any. */
struct http_route {
	const char *method;
	const char *path;
	enum http_role role; /* that is due */
	http_fn *fn;
	const char *help; /* for people */
	bool any_host; /* a proxy asks, with the Host and Origin of its client */
};

struct http_config {
	struct http_door_config door;
	/* Who asks for people whom it judged itself, and may look; NULL = nobody. */
	const struct pki_proxy *proxy;
	size_t body_max; /* bytes of a request's body; 0 = HTTP_BODY_MAX */
	struct metrics *metrics; /* how long answers take; NULL = nobody asks */
	const struct http_route *routes;
	size_t n_routes;
};

struct http_server;

/* Listens. A path that no route has answers 404, a wrong method 405, a body
 * past its limit 413. The config's pointers must outlive the server. */
MUST_CHECK enum err http_server_new(uv_loop_t *loop,
    const struct http_config *config, struct http_server **ret,
    struct diag *diag);
/* The credentials have changed: whoever connects from now on is shown the new
 * ones. NULL is fine. */
MUST_CHECK enum err http_server_renew(struct http_server *server,
    struct diag *diag);
/* Closes; freed when the loop has run once more. NULL is fine. */
void http_server_free(struct http_server *server);
/* Is it asked over TLS? */
bool http_server_is_secure(const struct http_server *server);
unsigned http_server_port(const struct http_server *server);

/* Answers as a handler's answer starts. */
void http_answer_init(struct http_answer *answer);
/* Says which methods are allowed, "GET, PUT", as a 405 must. It has no other fields. */
void http_allow(struct http_answer *answer, const char *methods);
/* Answers `status` with {"error": TEXT}, escaped. */
void http_fail(struct http_answer *answer, unsigned status, const char *fmt,
    ...) PRINTF_LIKE(3, 4);
