/* HTTP server on the libuv event loop: routing, deferred responses and
 * streaming.
 *
 * libmicrohttpd implements the protocol, and the loop polls its epoll
 * descriptor. All handlers run on the loop's thread and need no locks. Call
 * every function here on that thread. */
#pragma once

#include <uv.h>

#include "base/base.h"
#include "net/http/client.h"
#include "net/http/auth.h"
#include "net/http/gzip.h"
#include "base/telemetry.h"
#include "net/http/client_quota.h"

enum {
	HTTP_BODY_MAX = 1 << 20, /* default limit for a request body */
	HTTP_UNSENT_BYTES_MAX = 64 << 20, /* unsent bytes above which large responses get 503 */
	HTTP_CONNECTIONS_MAX = 256,
	HTTP_IDLE_S = 30, /* from a response to the end of the next request */
	HTTP_PATH_MAX = 1024,
	HTTP_STREAMS_MAX = 16, /* default for streaming responses per server */
	HTTP_CONNECTIONS_PER_STREAM = 3, /* leaves room for other requests */
	HTTP_STREAM_BYTES = 1 << 20, /* backlog of a slow stream reader */
	HTTP_STREAMS_RETRY_S = 10, /* Retry-After when the stream quota is used up */
	HTTP_COMPRESS_MIN = 1 << 10, /* smallest body worth compressing */
	HTTP_COMPRESS_MAX = 256 << 10, /* largest body compressed; takes about 10 ms */
};

struct http_request {
	const char *method; /* "GET", "POST", ... */
	const char *path; /* decoded, without the query */
	const char *rest; /* text matched by the route's trailing '*', or "" */
	struct str body;
	enum http_role role; /* the client's role */
	struct str namespace; /* the only one that the client may use; empty for all */
	void *state; /* private to the server */
};

/* Returns the raw path and query, such as "/a%2Fb?c=d". */
const char *http_target(const struct http_request *request);

/* Stores the client's identity in `ret`, which is valid as long as the request. */
void http_get_principal(const struct http_request *request, struct http_principal *ret);

/* A client certificate from the CAs of struct http_external_tls. */
struct http_certificate {
	struct str subject; /* RFC 4514 */
	struct str chain; /* PEM, leaf first */
};

/* Returns the client's verified certificate in `arena`, or empty strings. */
struct http_certificate http_get_certificate(const struct http_request *request,
    struct arena *arena);

/* Buffer size for http_remote_address(). */
enum { HTTP_ADDRESS_MAX = 128 };

/* Writes the client's address, such as "127.0.0.1:50123", or "@" for a Unix socket. */
void http_remote_address(const struct http_request *request, char out[HTTP_ADDRESS_MAX]);

/* Calls `fn` for each request header, in order and with the original case. */
void http_headers(const struct http_request *request,
    void (*fn)(void *ctx, const char *name, const char *value), void *ctx);

/* Returns the decoded query parameter `name`: NULL if absent, or "" if it has
 * no value. Valid as long as the request. */
const char *http_query(const struct http_request *request, const char *name);

/* Returns a header's value, or "" if absent. Valid as long as the request. */
const char *http_header(const struct http_request *request, const char *name);

struct http_field { /* A response header. */
	const char *name, *value;
};

/* A response. It starts as an empty 200 of type "application/json". */
struct http_response {
	unsigned status;
	const char *content_type; /* static string, or NULL */
	const char *encoding; /* Content-Encoding; static string, or NULL */
	/* Extra headers, borrowed and terminated by a NULL name. */
	const struct http_field *fields;
	struct arena *arena; /* owns `fields` and is freed with the response; may be NULL */
	bool compress; /* allow gzip if the client accepts it */
	struct buf body;
	unsigned retry_after_s; /* 0 omits Retry-After */
};

typedef void http_fn(void *owner, const struct http_request *request,
    struct http_response *response);

/* A deferred response. */
struct http_deferred;

/* Defers the response; whatever the handler leaves in its response is ignored.
 * Call http_deferred_complete() exactly once, outside any handler. */
struct http_deferred *http_defer(const struct http_request *request);
/* Sends a deferred response, taking its body and arena. Only frees them if the
 * client or the server is gone. */
void http_deferred_complete(struct http_deferred *deferred, struct http_response *response);

/* A streaming response, such as server-sent events. */
struct http_stream;

/* Starts a stream with the status, headers and body that the handler leaves in
 * `response`. If the stream quota is used up, sets a 503 and returns NULL. */
struct http_stream *http_stream(const struct http_request *request, struct http_response *response);
/* Queues more data. Returns false if the client has disconnected, has lost the route's
 * permission or is HTTP_STREAM_BYTES behind; the caller must then end the stream. */
bool http_stream_send(struct http_stream *stream, struct str bytes);
/* Returns true if the client is connected and earlier data is still queued. */
bool http_stream_is_behind(const struct http_stream *stream);
/* Ends and releases the stream. Call this exactly once, even if the server is
 * gone. Accepts NULL. */
void http_stream_end(struct http_stream *stream);

/* An entry in a server's route table. A trailing '*' in the path matches one or
 * more characters. The method "*" matches any method. */
struct http_route {
	const char *method;
	const char *path;
	enum http_permission permission;
	http_fn *fn;
	const char *help; /* description for the manual */
	bool any_host; /* skip the Host and Origin checks, for proxies */
};

struct http_config {
	struct http_listener_config listener;
	/* Front proxy that authenticates its own users and gets the viewer
	 * role, or NULL. */
	const struct pki_proxy *proxy;
	size_t body_max; /* request body limit; 0 for HTTP_BODY_MAX */
	unsigned streams_max; /* also raises the connection limit; 0 for HTTP_STREAMS_MAX */
	struct metrics *metrics; /* records request latency; may be NULL */
	const struct http_route *routes;
	size_t n_routes;
};

struct http_server;

/* Starts listening. An unknown path gets 404, a wrong method 405 and an
 * oversized body 413. The pointers in `config` must outlive the server. Fails
 * like http_listener_open() and http_permission_check(). */
[[nodiscard]] enum err http_server_new(uv_loop_t *loop, const struct http_config *config,
    struct http_server **ret, struct diag *diag);
/* Uses the current certificate for new connections. On error, keeps the old
 * one. Accepts NULL. */
[[nodiscard]] enum err http_server_reload_tls(struct http_server *server, struct diag *diag);
/* Authorizes the requests again for which `authenticate` returned ERR_BUSY. Call it outside
 * any handler. Accepts NULL. */
void http_server_resume(struct http_server *server);
/* Closes the server. Memory is freed in the next loop iteration. Accepts NULL. */
void http_server_free(struct http_server *server);
/* Returns true if the server uses TLS. */
bool http_server_is_secure(const struct http_server *server);

/* Returns the TCP port, or 0 for a Unix socket. */
unsigned http_server_port(const struct http_server *server);

/* Initializes a response to its defaults. */
void http_response_init(struct http_response *response);
/* Replaces the extra headers with an Allow header, such as "GET, PUT", for a 405. */
void http_allow(struct http_response *response, const char *methods);
/* Sets `status` and the JSON body {"error": TEXT}. */
void http_fail(struct http_response *response, unsigned status, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
