/* HTTP server: libmicrohttpd in external event loop mode, with routing,
 * authorization and memory limits.
 *
 * The loop runs libmicrohttpd when its epoll descriptor is readable, on a timer
 * for timeouts, and again when a run leaves work behind. libmicrohttpd's own
 * timeout restarts with every byte, so connection_tracker.c enforces the real
 * deadlines. handshake_throttle.c paces TLS handshakes, and auth.c decides
 * whether a client has a route's permission. */
#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <microhttpd.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/resource_limits.h"
#include "net/http/http.h"
#include "net/http/framing.h"
#include "net/http/handshake_throttle.h"
#include "net/http/header_budget.h"
#include "net/http/response_stream.h"
#include "net/http/routes.h"
#include "net/http/server_tls.h"
#include "net/http/connection_tracker.h"
#include "net/io/fd_budget.h"
#include "net/net.h"

enum {
	HTTP_POLL_MS = 1000,
	BODIES_MAX = 16 << 20, /* total bytes of incomplete request bodies */
	BODY_SHORT = 64 << 10, /* bodies up to this size are exempt from the totals */
};

#define STOPPING "stopping"

struct http_server {
	struct http_config config;
	struct http_conn_set conns;
	struct streams streams;
	struct MHD_Daemon *daemon;
	struct http_listener listener;
	struct tls *tls; /* NULL for plaintext */
	uv_poll_t poll;
	uv_timer_t timer;
	uv_idle_t soon;
	unsigned handles; /* open libuv handles */
	struct request_state *deferred; /* requests with a deferred response */
	struct request_state *suspended; /* requests suspended until this run ends */
	int64_t run_ends_ns; /* no handler starts after this time */
	bool running; /* inside MHD_run(), possibly in a handler */
	bool stopping; /* handlers' dependencies may already be freed */
	size_t body_bytes; /* total of all buffered request bodies */
	size_t response_bytes; /* total of all responses being sent */
};

/* State of one request. */
struct request_state {
	char *target;
	struct http_grant grant; /* resolved once, so that all checks agree */
	bool awaits_identity; /* deferred until http_server_resume() */
	bool has_headers; /* the headers have arrived */
	struct buf body;
	bool too_large, over_budget;
	/* While `deferred` is set, the connection is suspended. `ready` marks
	 * that its response is available. */
	struct http_server *server;
	struct MHD_Connection *connection;
	struct http_deferred *deferred;
	struct http_stream *stream; /* NULL unless streaming */
	struct request_state *prev, *next; /* links in server->deferred */
	struct request_state *next_suspended;
	bool ready;
	struct http_response response;
	size_t response_bytes; /* this request's part of the server's total */
	int64_t received_ns; /* time at which the request was complete */
};

struct http_deferred {
	struct request_state *pending; /* NULL once the request is gone */
};

static void http_run_soon(void *data);

/* -- Authorization --------------------------------------------------------- */

static struct str
get_header(struct MHD_Connection *connection, const char *name)
{
	const char *value = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);

	return value == NULL ? str_from(NULL, 0) : str_from_c(value);
}

/* Returns the GnuTLS session, or NULL without TLS. The value is copied at once,
 * because each MHD_get_connection_info() may overwrite the previous result. */
static void *
get_tls_session(struct MHD_Connection *connection)
{
	const union MHD_ConnectionInfo *info = MHD_get_connection_info(connection,
	    MHD_CONNECTION_INFO_GNUTLS_SESSION);

	return info == NULL ? NULL : info->tls_session;
}

/* Gets what the connection proves. `diag` receives the reason for a refused certificate. */
static void
get_peer(const struct http_server *server, struct MHD_Connection *connection,
    struct http_principal *ret, struct diag *diag)
{
	const struct http_listener_config *config = &server->listener.config;
	void *session = server->tls == NULL ? NULL : get_tls_session(connection);

	http_listener_get_peer(&server->listener,
	    MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd,
	    ret);
	if (session == NULL)
		return;
	ret->expired = tls_external_expired(server->tls, session);
	ret->front_proxy = tls_is_proxy(session, server->config.proxy);
	ret->certified = config->external == NULL && config->role != NULL &&
	    http_conn_get_identity(connection, config->pki, &ret->identity, diag) == OK;
}

static bool
renew_grant(void *data, struct MHD_Connection *connection, struct http_grant *grant)
{
	const struct http_server *server = data;
	struct http_principal peer;

	get_peer(server, connection, &peer, NULL);
	return http_grant_renew(&server->listener, &peer, grant);
}

void
http_get_principal(const struct http_request *request, struct http_principal *ret)
{
	*ret = ((const struct request_state *)request->state)->grant.principal;
}

void
http_remote_address(const struct http_request *request, char out[HTTP_ADDRESS_MAX])
{
	const struct request_state *pending = request->state;
	const union MHD_ConnectionInfo *info = MHD_get_connection_info(pending->connection,
	    MHD_CONNECTION_INFO_CLIENT_ADDRESS);

	_Static_assert((int)HTTP_ADDRESS_MAX == (int)NET_ADDRESS_TEXT_MAX,
	    "the buffer must hold a formatted address");
	strcpy(out, "@");
	if (info != NULL && info->client_addr->sa_family != AF_UNIX)
		net_address_format(info->client_addr, out);
}

struct http_certificate
http_get_certificate(const struct http_request *request, struct arena *arena)
{
	const struct request_state *pending = request->state;

	return tls_external_peer(pending->server->tls, get_tls_session(pending->connection), arena);
}

/* Checks the origin and the permission. Returns false after it has set the error response or
 * deferred the request. */
static bool
authorize(const struct http_server *server, const struct http_route *route,
    struct http_request *request, struct http_response *response)
{
	struct request_state *pending = request->state;
	const char *refused = route->any_host ?
	    NULL :
	    http_listener_check_origin(&server->listener,
		get_header(pending->connection, MHD_HTTP_HEADER_HOST),
		get_header(pending->connection, MHD_HTTP_HEADER_ORIGIN));
	/* A local proxy passes on the header of its own client, who must not choose its scope. */
	struct str authorization = route->any_host && !server->listener.remote ?
	    STR("") :
	    get_header(pending->connection, MHD_HTTP_HEADER_AUTHORIZATION);
	struct diag diag = { 0 }, certificate = { 0 };
	struct http_principal peer;
	enum err e;

	if (refused != NULL) {
		http_fail(response, MHD_HTTP_FORBIDDEN, "%s", refused);
		return false;
	}
	get_peer(server, pending->connection, &peer, &certificate);
	http_grant_fini(&pending->grant);
	e = http_authorize(&server->listener, &peer, authorization, route->permission,
	    &pending->grant, &diag);
	request->role = pending->grant.principal.role;
	request->namespace = str_from_c(pending->grant.principal.namespace);
	pending->awaits_identity = e == ERR_BUSY;
	if (e == ERR_BUSY)
		(void)http_defer(request);
	else if (e == ERR_DENIED && certificate.code == ERR_DENIED)
		http_fail(response, MHD_HTTP_UNAUTHORIZED, "%s: %s", diag.text, certificate.text);
	else if (e != OK)
		http_fail(response,
		    e == ERR_IO		 ? routes_overload_status(&server->config, request->path) :
			e == ERR_REFUSED ? MHD_HTTP_FORBIDDEN :
					   MHD_HTTP_UNAUTHORIZED,
		    "%s", diag.text);
	return e == OK;
}

static void
http_dispatch(struct http_server *server, struct http_request *request,
    struct http_response *response)
{
	const struct http_route *route;

	if (strlen(request->path) > HTTP_PATH_MAX) {
		http_fail(response, MHD_HTTP_URI_TOO_LONG, "the path is longer than %d bytes",
		    HTTP_PATH_MAX);
		return;
	}
	/* A NUL would truncate the decoded path: "pay%00x" would match "pay". */
	if (strstr(http_target(request), "%00") != NULL) {
		http_fail(response, MHD_HTTP_BAD_REQUEST, "the URL contains a NUL");
		return;
	}
	route = routes_find(&server->config, request, response);
	if (route != NULL && authorize(server, route, request, response))
		route->fn(server->listener.config.owner, request, response);
}

static void
http_connection(void *arg, struct MHD_Connection *connection, void **context,
    enum MHD_ConnectionNotificationCode code)
{
	struct http_server *server = arg;

	if (code == MHD_CONNECTION_NOTIFY_STARTED) {
		*context = http_conn_on_accept(&server->conns, connection, server->tls);
		handshake_throttle_add(server->conns.throttle, connection);
	} else {
		handshake_throttle_remove(server->conns.throttle, connection);
		http_conn_on_close(&server->conns, *context);
	}
}

/* -- Responses ------------------------------------------------------------- */

static void
response_fini(struct http_response *response)
{
	buf_fini(&response->body);
	arena_free(response->arena);
	response->arena = NULL;
}

static void
add_header(struct MHD_Response *mhd_response, const char *name, const char *value)
{
	if (value != NULL)
		(void)MHD_add_response_header(mhd_response, name, value);
}

static void
response_compress(struct MHD_Connection *connection, struct http_response *response)
{
	if (response->compress && response->encoding == NULL &&
	    response->body.len >= HTTP_COMPRESS_MIN && response->body.len <= HTTP_COMPRESS_MAX &&
	    str_find(get_header(connection, MHD_HTTP_HEADER_ACCEPT_ENCODING), STR("gzip"), 0) >=
		0) {
		gzip_compress(&response->body);
		response->encoding = "gzip";
	}
}

static void
response_add_headers(const struct http_server *server, struct MHD_Response *mhd_response,
    const struct http_response *response)
{
	const struct http_field *field = response->fields;
	char retry[16];

	add_header(mhd_response, MHD_HTTP_HEADER_CONTENT_TYPE, response->content_type);
	add_header(mhd_response, MHD_HTTP_HEADER_CONTENT_ENCODING, response->encoding);
	if (response->compress)
		add_header(mhd_response, MHD_HTTP_HEADER_VARY, "Accept-Encoding");
	for (; field != NULL && field->name != NULL; field++)
		add_header(mhd_response, field->name, field->value);
	(void)snprintf(retry, sizeof(retry), "%u", response->retry_after_s);
	if (response->retry_after_s != 0)
		add_header(mhd_response, MHD_HTTP_HEADER_RETRY_AFTER, retry);
	if (response->status == MHD_HTTP_UNAUTHORIZED)
		add_header(mhd_response, MHD_HTTP_HEADER_WWW_AUTHENTICATE, "Bearer");
	if (http_conns_are_busy(&server->conns))
		add_header(mhd_response, MHD_HTTP_HEADER_CONNECTION, "close");
}

/* Accounts for the response's memory. Replaces a large response with 503 if too
 * much output is unread. */
static void
response_account(struct http_server *server, struct request_state *pending,
    struct http_response *response)
{
	if (response->body.len > BODY_SHORT && server->response_bytes > HTTP_UNSENT_BYTES_MAX) {
		response_fini(response);
		http_response_init(response);
		http_fail(response, MHD_HTTP_SERVICE_UNAVAILABLE,
		    "too many large responses in progress");
		response->retry_after_s = 1;
	}
	pending->response_bytes = response->body.len;
	server->response_bytes += pending->response_bytes;
}

static enum MHD_Result
response_send(struct http_server *server, struct MHD_Connection *connection,
    struct request_state *pending, struct http_response *response)
{
	struct http_stream *stream = pending->stream;
	struct MHD_Response *mhd_response;
	enum MHD_Result result;

	if (stream == NULL && response->fields != NULL &&
	    !header_budget_check(connection, pending->target, response->fields))
		return MHD_NO;
	response_account(server, pending, response);
	if (stream != NULL) {
		mhd_response = stream_response(stream, buf_str(&response->body));
	} else {
		response_compress(connection, response);
		mhd_response = MHD_create_response_from_buffer(response->body.len,
		    response->body.data, MHD_RESPMEM_MUST_COPY);
	}
	assert(mhd_response != NULL);
	response_add_headers(server, mhd_response, response);
	http_conn_set_state(connection, HTTP_CONN_WRITING);
	if (server->config.metrics != NULL && !server->stopping)
		metric_time(server->config.metrics, METRIC_HTTP_TIME, NULL, NULL,
		    clock_mono_ns() - pending->received_ns);
	result = MHD_queue_response(connection, response->status, mhd_response);
	MHD_destroy_response(mhd_response);
	return result;
}

const char *
http_target(const struct http_request *request)
{
	return ((const struct request_state *)request->state)->target;
}

struct header_reader {
	void (*fn)(void *ctx, const char *name, const char *value);
	void *ctx;
	bool hide_token; /* Policies read the headers, and must not get a user's token. */
};

static enum MHD_Result
header_read(void *arg, enum MHD_ValueKind kind, const char *name, const char *value)
{
	const struct header_reader *reader = arg;

	UNUSED(kind);
	if (!reader->hide_token || strcasecmp(name, MHD_HTTP_HEADER_AUTHORIZATION) != 0)
		reader->fn(reader->ctx, name, value == NULL ? "" : value);
	return MHD_YES;
}

void
http_headers(const struct http_request *request,
    void (*fn)(void *ctx, const char *name, const char *value), void *ctx)
{
	const struct request_state *pending = request->state;
	struct header_reader reader = { fn, ctx,
		pending->grant.principal.user != NULL || request->namespace.len != 0 };

	(void)MHD_get_connection_values(pending->connection, MHD_HEADER_KIND, header_read, &reader);
}

const char *
http_query(const struct http_request *request, const char *name)
{
	const struct request_state *pending = request->state;
	const char *value = NULL;

	if (MHD_lookup_connection_value_n(pending->connection, MHD_GET_ARGUMENT_KIND, name,
		strlen(name), &value, NULL) == MHD_NO)
		return NULL;
	return value == NULL ? "" : value;
}

const char *
http_header(const struct http_request *request, const char *name)
{
	const struct request_state *pending = request->state;
	struct str value = get_header(pending->connection, name);

	return value.p == NULL ? "" : value.p;
}

/* -- Deferred responses ---------------------------------------------------- */

struct http_deferred *
http_defer(const struct http_request *request)
{
	struct request_state *pending = request->state;
	struct http_server *server = pending->server;

	assert(pending->deferred == NULL);
	pending->deferred = mem_zalloc(sizeof(*pending->deferred));
	pending->deferred->pending = pending;
	pending->prev = NULL;
	pending->next = server->deferred;
	if (pending->next != NULL)
		pending->next->prev = pending;
	server->deferred = pending;
	return pending->deferred;
}

/* Resumes the connection, whose response is now ready. */
static void
pending_resume(struct request_state *pending)
{
	struct http_server *server = pending->server;

	if (pending->next != NULL)
		pending->next->prev = pending->prev;
	if (pending->prev != NULL)
		pending->prev->next = pending->next;
	else
		server->deferred = pending->next;
	pending->deferred->pending = NULL;
	pending->deferred = NULL;
	pending->ready = true;
	MHD_resume_connection(pending->connection);
}

void
http_deferred_complete(struct http_deferred *deferred, struct http_response *response)
{
	struct request_state *pending = deferred->pending;

	if (pending != NULL) {
		/* Completing inside a handler would modify state that the handler still
		 * reads. */
		assert(!pending->server->running);
		pending->response = *response;
		response->body = (struct buf){ 0 };
		response->arena = NULL;
		pending_resume(pending);
		/* Batch completions into one run, because a run visits every connection. */
		http_run_soon(pending->server);
	}
	response_fini(response);
	mem_free(deferred);
}

void
http_server_resume(struct http_server *server)
{
	struct request_state *pending, *next;

	for (pending = server == NULL ? NULL : server->deferred; pending != NULL; pending = next) {
		struct http_deferred *deferred = pending->deferred;

		next = pending->next;
		if (!pending->awaits_identity)
			continue;
		pending_resume(pending);
		pending->ready = pending->awaits_identity = false;
		mem_free(deferred);
		http_run_soon(server);
	}
}

/* Fails all deferred requests with 503 and ends all streams. */
static void
abort_deferred(struct http_server *server)
{
	http_server_resume(server);
	while (server->deferred != NULL) {
		http_response_init(&server->deferred->response);
		http_fail(&server->deferred->response, MHD_HTTP_SERVICE_UNAVAILABLE, STOPPING);
		pending_resume(server->deferred);
	}
	streams_abort(&server->streams);
	(void)MHD_run(server->daemon);
}

struct http_stream *
http_stream(const struct http_request *request, struct http_response *response)
{
	struct request_state *pending = request->state;

	assert(pending->stream == NULL);
	pending->stream = stream_new(&pending->server->streams, pending->connection,
	    &pending->grant);
	if (pending->stream == NULL) {
		http_fail(response, MHD_HTTP_SERVICE_UNAVAILABLE,
		    "event stream quota exceeded: at most %u in total, and %d%% of them per client",
		    pending->server->streams.quota.max, LIMIT_CLIENT_SHARE);
		response->retry_after_s = HTTP_STREAMS_RETRY_S;
	}
	return pending->stream;
}

static size_t
body_max(const struct http_server *server)
{
	return server->config.body_max == 0 ? HTTP_BODY_MAX : server->config.body_max;
}

/* Suspends the request until the next run and returns true if it is not this
 * connection's turn. */
static bool
http_hold(struct http_server *server, struct MHD_Connection *connection,
    struct request_state *pending)
{
	if (server->stopping ||
	    http_conn_try_schedule(&server->conns, connection,
		clock_mono_ns() < server->run_ends_ns))
		return false;
	pending->connection = connection;
	pending->next_suspended = server->suspended;
	server->suspended = pending;
	MHD_suspend_connection(connection);
	return true;
}

static enum MHD_Result
handle_request(struct http_server *server, struct MHD_Connection *connection, const char *url,
    const char *method, struct request_state *pending)
{
	struct http_request request = { .method = method,
		.path = url,
		.rest = "",
		.body = buf_str(&pending->body),
		.state = pending };
	struct http_response response;
	enum MHD_Result result;

	if (pending->ready)
		return response_send(server, connection, pending, &pending->response);
	if (!header_budget_check(connection, pending->target, NULL))
		return MHD_NO;
	if (http_hold(server, connection, pending))
		return MHD_YES;
	http_response_init(&response);
	pending->received_ns = clock_mono_ns();
	pending->connection = connection;
	pending->server = server;
	if (server->stopping)
		http_fail(&response, MHD_HTTP_SERVICE_UNAVAILABLE, STOPPING);
	else if (pending->too_large)
		http_fail(&response, MHD_HTTP_CONTENT_TOO_LARGE,
		    "the body is larger than %zu bytes", body_max(server));
	else if (pending->over_budget)
		http_fail(&response, routes_overload_status(&server->config, request.path),
		    "too many large request bodies in progress");
	else
		http_dispatch(server, &request, &response);
	if (pending->deferred != NULL) {
		response_fini(&response);
		http_conn_set_state(connection, HTTP_CONN_HANDLING);
		MHD_suspend_connection(connection);
		return MHD_YES;
	}
	result = response_send(server, connection, pending, &response);
	response_fini(&response);
	return result;
}

static void
body_drop(struct http_server *server, struct request_state *pending)
{
	server->body_bytes -= pending->body.len;
	buf_fini(&pending->body);
}

/* Buffers a body chunk. Large bodies share a limit, so that unfinished uploads
 * cannot block small requests. With many connections, fewer bodies count as small. */
static void
body_add(struct http_server *server, struct request_state *pending, const char *data, size_t len)
{
	size_t all = pending->body.len + len;
	size_t small = BODY_SHORT / (1 + (server->conns.n - 1) / HTTP_CONNECTIONS_MAX);

	if (all > body_max(server))
		pending->too_large = true;
	else if (all > small &&
	    server->body_bytes + len > MAX((size_t)BODIES_MAX, 2 * body_max(server)))
		pending->over_budget = true;
	if (pending->too_large || pending->over_budget) {
		body_drop(server, pending);
		return;
	}
	buf_add(&pending->body, data, len);
	server->body_bytes += len;
}

/* Creates the request's state when its request line arrives. */
static void *
http_begin(void *arg, const char *target, struct MHD_Connection *connection)
{
	struct request_state *pending = mem_zalloc(sizeof(*pending));

	UNUSED(arg);
	header_budget_check_target(connection, target);
	pending->target = mem_strdup(target);
	return pending;
}

/* Responds with 400 and closes the connection, because the start of the next request is unknown. */
static enum MHD_Result
refuse_ambiguous(struct http_server *server, struct MHD_Connection *connection,
    struct request_state *pending, const char *reason)
{
	static const struct http_field fields[] = { { MHD_HTTP_HEADER_CONNECTION, "close" },
		{ NULL, NULL } };

	pending->received_ns = clock_mono_ns();
	http_response_init(&pending->response);
	http_fail(&pending->response, MHD_HTTP_BAD_REQUEST, "ambiguous request: %s", reason);
	pending->response.fields = fields;
	return response_send(server, connection, pending, &pending->response);
}

/* libmicrohttpd calls this for the headers, for each body chunk, and once more
 * when the request is complete. */
static enum MHD_Result
http_access(void *arg, struct MHD_Connection *connection, const char *url, const char *method,
    const char *version, const char *data, size_t *size, void **state)
{
	struct request_state *pending = *state;
	const char *reason;

	if (!pending->has_headers) {
		pending->has_headers = true;
		reason = framing_check_head(connection, method, pending->target, version);
		return reason == NULL ? MHD_YES :
					refuse_ambiguous(arg, connection, pending, reason);
	}
	if (*size != 0) {
		body_add(arg, pending, data, *size);
		*size = 0;
		return MHD_YES;
	}
	reason = framing_check_trailers(connection);
	if (reason != NULL)
		return refuse_ambiguous(arg, connection, pending, reason);
	return handle_request(arg, connection, url, method, pending);
}

static void
http_completed(void *arg, struct MHD_Connection *connection, void **state,
    enum MHD_RequestTerminationCode code)
{
	struct request_state *pending = *state;

	UNUSED(code);
	http_conn_set_state(connection, HTTP_CONN_READING);
	if (pending == NULL)
		return;
	assert(pending->deferred == NULL); /* A suspended connection cannot complete. */
	body_drop(arg, pending);
	((struct http_server *)arg)->response_bytes -= pending->response_bytes;
	response_fini(&pending->response);
	mem_free(pending->target);
	http_grant_fini(&pending->grant);
	mem_free(pending);
	*state = NULL;
}

/* -- Event loop ------------------------------------------------------------ */

/* Runs libmicrohttpd once. Its descriptor is edge-triggered, so leftover work
 * schedules another run after the loop's other events. */
static void
http_run(struct http_server *server, int64_t handlers_ms)
{
	MHD_UNSIGNED_LONG_LONG ms = HTTP_POLL_MS;

	server->running = true;
	server->run_ends_ns = clock_mono_ns() + handlers_ms * NS_PER_MS;
	http_conns_start_run(&server->conns);
	(void)MHD_run(server->daemon);
	server->running = false;
	handshake_throttle_sweep(server->conns.throttle);
	if (server->suspended != NULL)
		http_run_soon(server);
	for (; server->suspended != NULL; server->suspended = server->suspended->next_suspended)
		MHD_resume_connection(server->suspended->connection);
	if (MHD_get_timeout(server->daemon, &ms) == MHD_YES && ms == 0)
		http_run_soon(server);
}

/* This run is charged to the handshake budget, so it starts no handlers. */
static void
run_handshake(void *server)
{
	http_run(server, 0);
}

static void
http_poll(uv_timer_t *timer)
{
	struct http_server *server = timer->data;

	http_conns_expire(&server->conns, server->listener.config.pki);
	http_listener_poll(&server->listener);
	streams_recheck(&server->streams);
	http_run(server, LIMIT_LOOP_SLICE_MS);
}

static void
http_soon(uv_idle_t *soon)
{
	(void)uv_idle_stop(soon);
	http_run(soon->data, LIMIT_LOOP_SLICE_MS);
}

/* Schedules a run. Running immediately could invoke handlers that modify the
 * caller's data. An idle handle is used because a zero timer can starve libuv
 * 1.44. */
static void
http_run_soon(void *data)
{
	struct http_server *server = data;

	if (!server->stopping)
		(void)uv_idle_start(&server->soon, http_soon);
}

static void
http_readable(uv_poll_t *poll, int status, int events)
{
	UNUSED(status);
	UNUSED(events);
	http_run(poll->data, LIMIT_LOOP_SLICE_MS);
}

static enum err
http_watch(struct http_server *server, uv_loop_t *loop, struct diag *diag)
{
	const union MHD_DaemonInfo *info = MHD_get_daemon_info(server->daemon,
	    MHD_DAEMON_INFO_EPOLL_FD);

	if (info == NULL || uv_poll_init(loop, &server->poll, info->epoll_fd) != 0)
		return err_set(diag, ERR_IO, "cannot poll the HTTP server's descriptor");
	server->poll.data = server;
	server->handles++;
	MUST(uv_poll_start(&server->poll, UV_READABLE, http_readable) == 0);
	MUST(uv_idle_init(loop, &server->soon) == 0);
	server->soon.data = server;
	server->handles++;
	MUST(uv_timer_init(loop, &server->timer) == 0);
	server->timer.data = server;
	server->handles++;
	MUST(uv_timer_start(&server->timer, http_poll, HTTP_POLL_MS, HTTP_POLL_MS) == 0);
	return OK;
}

/* The daemon gets the initial certificate, and http_conn_on_accept() sets the
 * current one for each connection. */
static enum err
http_start(struct http_server *server, int fd, struct diag *diag)
{
	const struct pki_pem pem = server->tls == NULL ? (struct pki_pem){ 0 } :
							 tls_pem(&server->listener.config);
	struct MHD_OptionItem secure[] = {
		{ MHD_OPTION_HTTPS_MEM_KEY, 0, (void *)pem.key },
		{ MHD_OPTION_HTTPS_MEM_CERT, 0, (void *)pem.cert },
		{ MHD_OPTION_HTTPS_PRIORITIES, 0, (void *)TLS_PRIORITIES },
		{ MHD_OPTION_END, 0, NULL },
	};

	server->daemon = MHD_start_daemon(MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME |
		(server->tls == NULL ? 0 : MHD_USE_TLS),
	    0, NULL, NULL, http_access, server, MHD_OPTION_LISTEN_SOCKET, fd,
	    MHD_OPTION_CONNECTION_LIMIT, server->conns.max, MHD_OPTION_PER_IP_CONNECTION_LIMIT,
	    server->conns.host_max, MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)HTTP_IDLE_S,
	    MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)HEADER_BUDGET_BYTES,
	    MHD_OPTION_URI_LOG_CALLBACK, http_begin, server, MHD_OPTION_NOTIFY_COMPLETED,
	    http_completed, server, MHD_OPTION_NOTIFY_CONNECTION, http_connection, server,
	    MHD_OPTION_ARRAY, server->tls == NULL ? secure + ARRAY_LEN(secure) - 1 : secure,
	    MHD_OPTION_END);
	return server->daemon != NULL ? OK : err_set(diag, ERR_IO, "cannot start the HTTP server");
}

enum err
http_server_new(uv_loop_t *loop, const struct http_config *config, struct http_server **ret,
    struct diag *diag)
{
	struct http_server *server = mem_zalloc(sizeof(*server));
	int fd = -1;
	enum err e = OK;

	server->config = *config;
	server->streams.run = http_run_soon;
	server->streams.renew = renew_grant;
	server->streams.server = server;
	server->streams.quota = (struct client_quota){ .resource = "event streams",
		.max = HTTP_STREAMS_MAX,
		.warning = { .log = config->listener.on_overload } };
	server->conns.max = fd_budget_share(config->streams_max != 0 ? FD_STREAMING_SERVER :
								       FD_HTTP_SERVER,
	    MAX((unsigned)HTTP_CONNECTIONS_MAX, config->streams_max * HTTP_CONNECTIONS_PER_STREAM));
	if (config->streams_max != 0)
		server->streams.quota.max = MIN(config->streams_max,
		    server->conns.max / HTTP_CONNECTIONS_PER_STREAM);
	server->conns.limit_warning.log = config->listener.on_overload;
	for (size_t i = 0; e == OK && i < config->n_routes; i++)
		e = http_permission_check(config->routes[i].permission, config->routes[i].path,
		    diag);
	if (e == OK)
		e = http_listener_open(&server->listener, loop, &config->listener, &fd, diag);
	if (server->listener.remote)
		server->conns.host_max = MAX(server->conns.max * LIMIT_HOST_SHARE / 100, 1u);
	if (e == OK && server->listener.secure)
		e = tls_new(&config->listener, &server->tls, diag);
	if (e == OK && server->listener.secure)
		e = handshake_throttle_new(loop, run_handshake, server, &server->conns.throttle,
		    diag);
	if (e == OK)
		e = http_start(server, fd, diag);
	if (e != OK)
		goto fail;
	fd = -1; /* now owned by the daemon */
	e = http_watch(server, loop, diag);
	if (e != OK)
		goto fail;
	*ret = server;
	return OK;
fail:
	if (fd >= 0)
		close(fd);
	http_server_free(server);
	return e;
}

enum err
http_server_reload_tls(struct http_server *server, struct diag *diag)
{
	struct tls *tls = NULL;
	enum err e;

	if (server == NULL || server->tls == NULL)
		return OK;
	e = tls_new(&server->listener.config, &tls, diag);
	if (e != OK)
		return e;
	tls_unref(server->tls);
	server->tls = tls;
	return OK;
}

static void
http_release(struct http_server *server)
{
	if (server->daemon != NULL) {
		abort_deferred(server);
		MHD_stop_daemon(server->daemon);
	}
	http_listener_close(&server->listener);
	tls_unref(server->tls);
	mem_free(server);
}

static void
http_handle_closed(uv_handle_t *handle)
{
	struct http_server *server = handle->data;

	if (--server->handles == 0)
		http_release(server);
}

void
http_server_free(struct http_server *server)
{
	if (server == NULL)
		return;
	server->stopping = true;
	handshake_throttle_free(server->conns.throttle);
	server->conns.throttle = NULL;
	if (server->handles == 0) {
		http_release(server);
		return;
	}
	uv_close((uv_handle_t *)&server->soon, http_handle_closed);
	uv_close((uv_handle_t *)&server->timer, http_handle_closed);
	uv_close((uv_handle_t *)&server->poll, http_handle_closed);
}

bool
http_server_is_secure(const struct http_server *server)
{
	return server->tls != NULL;
}

unsigned
http_server_port(const struct http_server *server)
{
	const union MHD_DaemonInfo *info = MHD_get_daemon_info(server->daemon,
	    MHD_DAEMON_INFO_LISTEN_FD);

	return info == NULL ? 0 : net_socket_port(info->listen_fd);
}
