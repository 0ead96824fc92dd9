/* The HTTP server: libmicrohttpd without threads of its own. Its epoll
 * descriptor is readable when something came; a timer covers its time-outs, and
 * what it left for the next time: it takes one piece of a body at a time.
 *
 * Its own time-out begins anew with each byte: how long a connection may take is
 * said in visitor.c, and when it may go on with its handshake in lobby.c.
 *
 * Who may ask at all, and with which role, is said by door.c; each route names the
 * role that is due from other machines. */
#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <microhttpd.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/limit.h"
#include "net/http/http.h"
#include "net/http/handshake_throttle.h"
#include "net/http/stream.h"
#include "net/http/tls.h"
#include "net/http/bearer_tokens.h"
#include "net/http/connection.h"
#include "net/net.h"

enum {
	HTTP_POLL_MS = 1000,
	PLACES_PERCENT = 20, /* of the files that the process may open */
	BODIES_MAX = 16 << 20, /* bytes of bodies that are not whole yet */
	BODY_SHORT = 64 << 10, /* there is always room for it, also in answers */
};

#define STOPPING "stopping"

struct http_server {
	struct http_config config;
	struct visitors visitors;
	struct streams streams;
	struct MHD_Daemon *daemon;
	struct http_door door;
	struct tls *tls; /* NULL = in the clear */
	uv_poll_t poll;
	uv_timer_t timer;
	uv_idle_t soon;
	unsigned handles; /* open uv handles */
	struct pending *later; /* those whose answer comes later */
	struct pending *held; /* until this run has ended */
	int64_t run_ends_ns; /* no more questions are answered in it then */
	bool running; /* libmicrohttpd does, and may be in a handler */
	bool stopping; /* what handlers use may be gone already */
	size_t body_bytes; /* of all that are collected */
	size_t answer_bytes; /* of all that are sent */
};

/* What is collected of one request until it is whole. */
struct pending {
	char *target;
	bool begun; /* its headers have come */
	struct buf body;
	bool too_large, no_room;
	/* Where the answer comes later: while `later` is set the connection
	 * is suspended; then it is `ready`. */
	struct http_server *server;
	struct MHD_Connection *connection;
	struct http_later *later;
	struct http_stream *stream; /* NULL, or the answer goes on */
	struct pending *prev, *next; /* in server->later */
	struct pending *next_held;
	bool ready;
	struct http_answer answer;
	size_t answer_bytes; /* that are sent */
	int64_t asked_ns; /* since when it is whole */
};

struct http_later {
	struct pending *pending; /* NULL: nobody waits any more */
};

static void http_run_soon(void *data);

/* Does the route's path match? Then *ret_rest is what its '*' stands for. */
static bool
route_matches(const struct http_route *route, const char *path,
    const char **ret_rest)
{
	size_t len = strlen(route->path);

	*ret_rest = "";
	if (len == 0 || route->path[len - 1] != '*')
		return strcmp(route->path, path) == 0;
	if (strncmp(route->path, path, len - 1) != 0 || path[len - 1] == '\0')
		return false;
	*ret_rest = path + len - 1;
	return true;
}

/* A HEAD is a GET whose body the library leaves out (RFC 9110, 9.3.2). */
static bool
method_matches(const struct http_route *route, const char *method)
{
	return strcmp(route->method, method) == 0 ||
	    strcmp(route->method, "*") == 0 ||
	    (strcmp(method, MHD_HTTP_METHOD_HEAD) == 0 &&
	    strcmp(route->method, MHD_HTTP_METHOD_GET) == 0);
}

/* -- who may ---------------------------------------------------------------- */

static struct str
header_of(struct MHD_Connection *connection, const char *name)
{
	const char *value = MHD_lookup_connection_value(connection,
	    MHD_HEADER_KIND, name);

	return value == NULL ? str_from(NULL, 0) : str_from_c(value);
}

static enum http_role
role_of_certificate(const struct http_server *server,
    struct MHD_Connection *connection, struct diag *diag)
{
	const union MHD_ConnectionInfo *info = MHD_get_connection_info(
	    connection, MHD_CONNECTION_INFO_GNUTLS_SESSION);
	const struct http_door_config *door = &server->door.config;
	struct pki_identity who;

	if (info != NULL && tls_is_proxy(info->tls_session,
	    server->config.proxy))
		return HTTP_VIEWER;
	if (info == NULL || door->role == NULL ||
	    tls_peer(info->tls_session, door->pki, &who, diag) != OK)
		return HTTP_ANYBODY;
	return door->role(door->owner, &who);
}

void
http_who(const struct http_request *request, struct http_who *ret)
{
	const struct pending *pending = request->state;
	const struct http_server *server = pending->server;
	const union MHD_ConnectionInfo *tls = MHD_get_connection_info(
	    pending->connection, MHD_CONNECTION_INFO_GNUTLS_SESSION);

	http_door_who(&server->door, MHD_get_connection_info(
	    pending->connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd,
	    header_of(pending->connection, MHD_HTTP_HEADER_AUTHORIZATION), ret);
	ret->certified = server->tls != NULL && tls != NULL &&
	    tls_peer(tls->tls_session, server->door.config.pki, &ret->identity,
	    NULL) == OK;
}

void
http_from(const struct http_request *request, char out[HTTP_FROM_MAX])
{
	const struct pending *pending = request->state;
	const union MHD_ConnectionInfo *info = MHD_get_connection_info(
	    pending->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);

	_Static_assert((int)HTTP_FROM_MAX == (int)NET_ADDRESS_TEXT_MAX,
	    "it is such a text");
	strcpy(out, "@");
	if (info != NULL && info->client_addr->sa_family != AF_UNIX)
		net_address_format(info->client_addr, out);
}

/* What who asks may do. Where that is nothing, the diag may say why. */
static enum http_role
role_of(const struct http_server *server, struct MHD_Connection *connection,
    struct diag *diag)
{
	enum http_role role;

	return http_door_role(&server->door, header_of(connection,
	    MHD_HTTP_HEADER_AUTHORIZATION), &role) ? role :
	    role_of_certificate(server, connection, diag);
}

/* May he? If not, that is the answer. */
static bool
may(const struct http_server *server, const struct http_route *route,
    struct http_request *request, struct http_answer *answer)
{
	const struct pending *pending = request->state;
	const char *refused = route->any_host ? NULL : http_door_refuses(
	    &server->door,
	    header_of(pending->connection, MHD_HTTP_HEADER_HOST),
	    header_of(pending->connection, MHD_HTTP_HEADER_ORIGIN));
	struct diag diag = { 0 };

	if (refused != NULL) {
		http_fail(answer, MHD_HTTP_FORBIDDEN, "%s", refused);
		return false;
	}
	request->role = role_of(server, pending->connection, &diag);
	if (request->role >= route->role)
		return true;
	if (request->role == HTTP_ANYBODY)
		http_fail(answer, MHD_HTTP_UNAUTHORIZED, "who asks from "
		    "another machine shows a certificate or a token that may "
		    "do this%s%s", diag.code == ERR_DENIED ? ": " : "",
		    diag.code == ERR_DENIED ? diag.text : "");
	else
		http_fail(answer, MHD_HTTP_FORBIDDEN,
		    "this takes the role caller");
	return false;
}

static void
no_route(const struct http_server *server, const struct http_request *request,
    struct http_answer *answer)
{
	const char *rest;
	struct buf methods = { 0 };

	for (size_t i = 0; i < server->config.n_routes; i++) {
		const struct http_route *route = &server->config.routes[i];

		if (route_matches(route, request->path, &rest))
			buf_printf(&methods, "%s%s%s", methods.len > 0 ? ", " : "",
			    route->method,
			    method_matches(route, MHD_HTTP_METHOD_HEAD) ? ", HEAD" : "");
	}
	if (methods.len == 0) {
		http_fail(answer, MHD_HTTP_NOT_FOUND, "no such path: %s",
		    request->path);
		return;
	}
	http_fail(answer, MHD_HTTP_METHOD_NOT_ALLOWED, "%s does not take %s",
	    request->path, request->method);
	http_allow(answer, buf_cstr(&methods));
	buf_fini(&methods);
}

static void
http_dispatch(struct http_server *server, struct http_request *request,
    struct http_answer *answer)
{
	size_t i;

	if (strlen(request->path) > HTTP_PATH_MAX) {
		http_fail(answer, MHD_HTTP_URI_TOO_LONG,
		    "the path is longer than %d bytes", HTTP_PATH_MAX);
		return;
	}
	/* What stands behind it would not be seen: "pay%00x" would mean pay. */
	if (strstr(http_target(request), "%00") != NULL) {
		http_fail(answer, MHD_HTTP_BAD_REQUEST, "no name has a NUL");
		return;
	}
	for (i = 0; i < server->config.n_routes; i++) {
		const struct http_route *route = &server->config.routes[i];

		if (!route_matches(route, request->path, &request->rest))
			continue;
		if (!method_matches(route, request->method))
			continue;
		if (may(server, route, request, answer))
			route->fn(server->door.config.owner, request, answer);
		return;
	}
	no_route(server, request, answer);
}

static void
http_connection(void *arg, struct MHD_Connection *connection, void **context,
    enum MHD_ConnectionNotificationCode code)
{
	struct http_server *server = arg;

	if (code == MHD_CONNECTION_NOTIFY_STARTED) {
		*context = visitor_comes(&server->visitors, connection,
		    server->tls);
		lobby_comes(server->visitors.lobby, connection);
	} else {
		lobby_goes(server->visitors.lobby, connection);
		visitor_goes(&server->visitors, *context);
	}
}

/* -- answers ---------------------------------------------------------------- */

static void
answer_fini(struct http_answer *answer)
{
	buf_fini(&answer->body);
	arena_free(answer->arena);
	answer->arena = NULL;
}

static void
add_header(struct MHD_Response *response, const char *name, const char *value)
{
	if (value != NULL)
		IGNORE_RESULT(MHD_add_response_header(response, name, value));
}

static void
answer_pack(struct MHD_Connection *connection, struct http_answer *answer)
{
	if (answer->pack && answer->encoding == NULL &&
	    answer->body.len >= HTTP_PACK_MIN &&
	    answer->body.len <= HTTP_PACK_MAX &&
	    str_find(header_of(connection, MHD_HTTP_HEADER_ACCEPT_ENCODING),
		STR("gzip"), 0) >= 0) {
		gzip_pack(&answer->body);
		answer->encoding = "gzip";
	}
}

static void
answer_headers(const struct http_server *server, struct MHD_Response *response,
    const struct http_answer *answer)
{
	const struct http_field *field = answer->fields;
	char retry[16];

	add_header(response, MHD_HTTP_HEADER_CONTENT_TYPE,
	    answer->content_type);
	add_header(response, MHD_HTTP_HEADER_CONTENT_ENCODING,
	    answer->encoding);
	if (answer->pack)
		add_header(response, MHD_HTTP_HEADER_VARY, "Accept-Encoding");
	for (; field != NULL && field->name != NULL; field++)
		add_header(response, field->name, field->value);
	IGNORE_RESULT(snprintf(retry, sizeof(retry), "%u", answer->retry_after_s));
	if (answer->retry_after_s != 0)
		add_header(response, MHD_HTTP_HEADER_RETRY_AFTER, retry);
	if (answer->status == MHD_HTTP_UNAUTHORIZED)
		add_header(response, MHD_HTTP_HEADER_WWW_AUTHENTICATE,
		    "Bearer");
	if (visitors_crowd(&server->visitors))
		add_header(response, MHD_HTTP_HEADER_CONNECTION, "close");
}

/* Many who ask for long ones and do not read them leave room for others. */
static void
answer_count(struct http_server *server, struct pending *pending,
    struct http_answer *answer)
{
	if (answer->body.len > BODY_SHORT &&
	    server->answer_bytes > HTTP_ANSWERS_MAX) {
		answer_fini(answer);
		http_answer_init(answer);
		http_fail(answer, MHD_HTTP_SERVICE_UNAVAILABLE,
		    "too many long answers at once");
		answer->retry_after_s = 1;
	}
	pending->answer_bytes = answer->body.len;
	server->answer_bytes += pending->answer_bytes;
}

static enum MHD_Result
http_answer_send(struct http_server *server, struct MHD_Connection *connection,
    struct pending *pending, struct http_answer *answer)
{
	struct http_stream *stream = pending->stream;
	struct MHD_Response *response;
	enum MHD_Result result;

	answer_count(server, pending, answer);
	if (stream != NULL) {
		response = stream_response(stream, buf_str(&answer->body));
	} else {
		answer_pack(connection, answer);
		response = MHD_create_response_from_buffer(answer->body.len,
		    answer->body.data, MHD_RESPMEM_MUST_COPY);
	}
	assert(response != NULL);
	answer_headers(server, response, answer);
	visitor_is(connection, VISIT_WRITING);
	if (server->config.metrics != NULL && !server->stopping)
		metric_time(server->config.metrics, METRIC_HTTP_TIME, NULL,
		    NULL, clock_mono_ns() - pending->asked_ns);
	result = MHD_queue_response(connection, answer->status, response);
	MHD_destroy_response(response);
	return result;
}

const char *
http_target(const struct http_request *request)
{
	return ((const struct pending *)request->state)->target;
}

struct header_reader {
	void (*fn)(void *ctx, const char *name, const char *value);
	void *ctx;
};

static enum MHD_Result
header_read(void *arg, enum MHD_ValueKind kind, const char *name,
    const char *value)
{
	const struct header_reader *reader = arg;

	UNUSED(kind);
	reader->fn(reader->ctx, name, value == NULL ? "" : value);
	return MHD_YES;
}

void
http_headers(const struct http_request *request,
    void (*fn)(void *ctx, const char *name, const char *value), void *ctx)
{
	const struct pending *pending = request->state;
	struct header_reader reader = { fn, ctx };

	IGNORE_RESULT(MHD_get_connection_values(pending->connection, MHD_HEADER_KIND,
	    header_read, &reader));
}

const char *
http_query(const struct http_request *request, const char *name)
{
	const struct pending *pending = request->state;
	const char *value = NULL;

	if (MHD_lookup_connection_value_n(pending->connection,
	    MHD_GET_ARGUMENT_KIND, name, strlen(name), &value,
	    NULL) == MHD_NO)
		return NULL;
	return value == NULL ? "" : value;
}

const char *
http_header(const struct http_request *request, const char *name)
{
	const struct pending *pending = request->state;
	struct str value = header_of(pending->connection, name);

	return value.p == NULL ? "" : value.p;
}

/* -- answers that come later ---------------------------------------------- */

struct http_later *
http_later(const struct http_request *request)
{
	struct pending *pending = request->state;
	struct http_server *server = pending->server;

	assert(pending->later == NULL);
	pending->later = mem_zalloc(sizeof(*pending->later));
	pending->later->pending = pending;
	pending->next = server->later;
	if (pending->next != NULL)
		pending->next->prev = pending;
	server->later = pending;
	return pending->later;
}

/* Lets the connection go on, with the answer that it has now. */
static void
pending_resume(struct pending *pending)
{
	struct http_server *server = pending->server;

	if (pending->next != NULL)
		pending->next->prev = pending->prev;
	if (pending->prev != NULL)
		pending->prev->next = pending->next;
	else
		server->later = pending->next;
	pending->later->pending = NULL;
	pending->later = NULL;
	pending->ready = true;
	MHD_resume_connection(pending->connection);
}

void
http_later_end(struct http_later *later, struct http_answer *answer)
{
	struct pending *pending = later->pending;

	if (pending != NULL) {
		/* What its own callback still reads would change. */
		assert(!pending->server->running);
		pending->answer = *answer;
		answer->body = (struct buf){ 0 };
		answer->arena = NULL;
		pending_resume(pending);
		/* One run for all that end in this turn of the loop: a run goes over
		 * all connections. */
		http_run_soon(pending->server);
	}
	answer_fini(answer);
	mem_free(later);
}

/* Those who wait are told that the server stops. */
static void
http_later_abort(struct http_server *server)
{
	while (server->later != NULL) {
		http_answer_init(&server->later->answer);
		http_fail(&server->later->answer, MHD_HTTP_SERVICE_UNAVAILABLE,
		    STOPPING);
		pending_resume(server->later);
	}
	streams_abort(&server->streams);
	IGNORE_RESULT(MHD_run(server->daemon));
}

struct http_stream *
http_stream(const struct http_request *request, struct http_answer *answer)
{
	struct pending *pending = request->state;
	struct http_who who;

	assert(pending->stream == NULL);
	http_who(request, &who);
	pending->stream = stream_new(&pending->server->streams,
	    pending->connection, &who);
	if (pending->stream == NULL) {
		http_fail(answer, MHD_HTTP_SERVICE_UNAVAILABLE,
		    "%d may follow at once, and one person, token or machine "
		    "%d %% of these", HTTP_STREAMS_MAX, LIMIT_PERSON_SHARE);
		answer->retry_after_s = HTTP_STREAMS_RETRY_S;
	}
	return pending->stream;
}

static size_t
body_max(const struct http_server *server)
{
	return server->config.body_max == 0 ? HTTP_BODY_MAX :
	    server->config.body_max;
}

/* Is it not this connection's turn? Then its question waits for the next run. */
static bool
http_hold(struct http_server *server, struct MHD_Connection *connection,
    struct pending *pending)
{
	if (server->stopping || visitor_takes_turn(&server->visitors, connection,
	    clock_mono_ns() < server->run_ends_ns))
		return false;
	pending->connection = connection;
	pending->next_held = server->held;
	server->held = pending;
	MHD_suspend_connection(connection);
	return true;
}

static enum MHD_Result
http_whole(struct http_server *server, struct MHD_Connection *connection,
    const char *url, const char *method, struct pending *pending)
{
	struct http_request request = { .method = method, .path = url,
		.rest = "", .body = buf_str(&pending->body),
		.state = pending };
	struct http_answer answer;
	enum MHD_Result result;

	if (pending->ready)
		return http_answer_send(server, connection, pending,
		    &pending->answer);
	if (http_hold(server, connection, pending))
		return MHD_YES;
	http_answer_init(&answer);
	pending->asked_ns = clock_mono_ns();
	pending->connection = connection;
	pending->server = server;
	if (server->stopping)
		http_fail(&answer, MHD_HTTP_SERVICE_UNAVAILABLE, STOPPING);
	else if (pending->too_large)
		http_fail(&answer, MHD_HTTP_CONTENT_TOO_LARGE,
		    "the body is larger than %zu bytes", body_max(server));
	else if (pending->no_room)
		http_fail(&answer, MHD_HTTP_SERVICE_UNAVAILABLE,
		    "too many long bodies at once");
	else
		http_dispatch(server, &request, &answer);
	if (pending->later != NULL) {
		answer_fini(&answer);
		visitor_is(connection, VISIT_ANSWERING);
		MHD_suspend_connection(connection);
		return MHD_YES;
	}
	result = http_answer_send(server, connection, pending, &answer);
	answer_fini(&answer);
	return result;
}

static void
body_drop(struct http_server *server, struct pending *pending)
{
	server->body_bytes -= pending->body.len;
	buf_fini(&pending->body);
}

/* Many who never end a long one leave room for the short ones of others. */
static void
body_add(struct http_server *server, struct pending *pending, const char *data,
    size_t len)
{
	size_t all = pending->body.len + len;

	if (all > body_max(server))
		pending->too_large = true;
	else if (all > BODY_SHORT && server->body_bytes + len >
	    MAX((size_t)BODIES_MAX, 2 * body_max(server)))
		pending->no_room = true;
	if (pending->too_large || pending->no_room) {
		body_drop(server, pending);
		return;
	}
	buf_add(&pending->body, data, len);
	server->body_bytes += len;
}

/* The request's first line has come: what is made here is its state from now on. */
static void *
http_begin(void *arg, const char *target, struct MHD_Connection *connection)
{
	struct pending *pending = mem_zalloc(sizeof(*pending));

	UNUSED(arg);
	UNUSED(connection);
	pending->target = mem_strdup(target);
	return pending;
}

/* libmicrohttpd calls this with the headers, for each piece of the body, and
 * once more when the request is whole. */
static enum MHD_Result
http_access(void *arg, struct MHD_Connection *connection, const char *url,
    const char *method, const char *version, const char *data, size_t *size,
    void **state)
{
	struct pending *pending = *state;

	UNUSED(version);
	if (!pending->begun) {
		pending->begun = true;
		return MHD_YES;
	}
	if (*size != 0) {
		body_add(arg, pending, data, *size);
		*size = 0;
		return MHD_YES;
	}
	return http_whole(arg, connection, url, method, pending);
}

static void
http_completed(void *arg, struct MHD_Connection *connection, void **state,
    enum MHD_RequestTerminationCode code)
{
	struct pending *pending = *state;

	UNUSED(code);
	visitor_is(connection, VISIT_READING);
	if (pending == NULL)
		return;
	assert(pending->later == NULL); /* it was suspended */
	body_drop(arg, pending);
	((struct http_server *)arg)->answer_bytes -= pending->answer_bytes;
	answer_fini(&pending->answer);
	mem_free(pending->target);
	mem_free(pending);
	*state = NULL;
}

/* -- the loop ------------------------------------------------------------- */

/* The descriptor tells of nothing twice: whoever has more to read or to write
 * than one run took is due at once, behind what else the loop has to do. */
static void
http_run(struct http_server *server, int64_t questions_ms)
{
	MHD_UNSIGNED_LONG_LONG ms = HTTP_POLL_MS;

	server->running = true;
	server->run_ends_ns = clock_mono_ns() + questions_ms * NS_PER_MS;
	visitors_go_on(&server->visitors);
	IGNORE_RESULT(MHD_run(server->daemon));
	server->running = false;
	lobby_sweep(server->visitors.lobby);
	if (server->held != NULL)
		http_run_soon(server);
	for (; server->held != NULL; server->held = server->held->next_held)
		MHD_resume_connection(server->held->connection);
	if (MHD_get_timeout(server->daemon, &ms) == MHD_YES && ms == 0)
		http_run_soon(server);
}

/* What it takes is counted as a handshake's: so questions wait for the next run. */
static void
http_greet(void *server)
{
	http_run(server, 0);
}

static void
http_poll(uv_timer_t *timer)
{
	struct http_server *server = timer->data;

	visitors_poll(&server->visitors);
	http_door_poll(&server->door);
	http_run(server, LIMIT_TURN_MS);
}

static void
http_soon(uv_idle_t *soon)
{
	IGNORE_RESULT(uv_idle_stop(soon));
	http_run(soon->data, LIMIT_TURN_MS);
}

/* Not at once: handlers could run, and change what the sender is going through. And not
 * by a timer: where one is due at once again, libuv 1.44 comes to nothing else. */
static void
http_run_soon(void *data)
{
	struct http_server *server = data;

	if (!server->stopping)
		IGNORE_RESULT(uv_idle_start(&server->soon, http_soon));
}

static void
http_readable(uv_poll_t *poll, int status, int events)
{
	UNUSED(status);
	UNUSED(events);
	http_run(poll->data, LIMIT_TURN_MS);
}

static enum err
http_watch(struct http_server *server, uv_loop_t *loop, struct diag *diag)
{
	const union MHD_DaemonInfo *info = MHD_get_daemon_info(server->daemon,
	    MHD_DAEMON_INFO_EPOLL_FD);

	if (info == NULL ||
	    uv_poll_init(loop, &server->poll, info->epoll_fd) != 0)
		return err_set(diag, ERR_IO, "cannot watch the HTTP server");
	server->poll.data = server;
	server->handles++;
	MUST(uv_poll_start(&server->poll, UV_READABLE, http_readable) == 0);
	MUST(uv_idle_init(loop, &server->soon) == 0);
	server->soon.data = server;
	server->handles++;
	MUST(uv_timer_init(loop, &server->timer) == 0);
	server->timer.data = server;
	server->handles++;
	MUST(uv_timer_start(&server->timer, http_poll, HTTP_POLL_MS,
	    HTTP_POLL_MS) == 0);
	return OK;
}

/* The TLS's certificate and key are those of whoever comes first; each connection
 * has its own (visitor_comes). */
static enum err
http_start(struct http_server *server, int fd, struct diag *diag)
{
	const struct pki_pem pem = server->tls == NULL ? (struct pki_pem){ 0 } :
	    pki_pem(server->door.config.pki);
	struct MHD_OptionItem secure[] = {
		{ MHD_OPTION_HTTPS_MEM_KEY, 0, (void *)pem.key },
		{ MHD_OPTION_HTTPS_MEM_CERT, 0, (void *)pem.cert },
		{ MHD_OPTION_HTTPS_PRIORITIES, 0, (void *)TLS_PRIORITIES },
		{ MHD_OPTION_END, 0, NULL },
	};

	server->daemon = MHD_start_daemon(MHD_USE_EPOLL |
		MHD_ALLOW_SUSPEND_RESUME |
		(server->tls == NULL ? 0 : MHD_USE_TLS),
	    0, NULL, NULL, http_access, server, MHD_OPTION_LISTEN_SOCKET, fd,
	    MHD_OPTION_CONNECTION_LIMIT, server->visitors.places,
	    MHD_OPTION_PER_IP_CONNECTION_LIMIT, server->visitors.host_places,
	    MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)HTTP_IDLE_S,
	    MHD_OPTION_URI_LOG_CALLBACK, http_begin, server,
	    MHD_OPTION_NOTIFY_COMPLETED, http_completed, server,
	    MHD_OPTION_NOTIFY_CONNECTION, http_connection, server,
	    MHD_OPTION_ARRAY,
	    server->tls == NULL ? secure + ARRAY_LEN(secure) - 1 : secure,
	    MHD_OPTION_END);
	return server->daemon != NULL ? OK : err_set(diag, ERR_IO,
	    "cannot start the HTTP server");
}

enum err
http_server_new(uv_loop_t *loop, const struct http_config *config,
    struct http_server **ret, struct diag *diag)
{
	struct http_server *server = mem_zalloc(sizeof(*server));
	int fd = -1;
	enum err e;

	server->config = *config;
	server->streams.run = http_run_soon;
	server->streams.server = server;
	server->streams.seats = (struct client_quota){ .resource = "event streams",
		.max = HTTP_STREAMS_MAX,
		.warning = { .log = config->door.crowded } };
	server->visitors.places = net_places(HTTP_CONNECTIONS_MAX,
	    PLACES_PERCENT);
	server->visitors.crowd.log = config->door.crowded;
	e = http_door_open(&server->door, &config->door, &fd, diag);
	if (server->door.remote)
		server->visitors.host_places = MAX(server->visitors.places *
		    LIMIT_HOST_SHARE / 100, 1u);
	if (e == OK && server->door.secure)
		e = tls_new(config->door.pki, &server->tls, diag);
	if (e == OK && server->door.secure)
		e = lobby_new(loop, http_greet, server,
		    &server->visitors.lobby, diag);
	if (e == OK)
		e = http_start(server, fd, diag);
	if (e != OK)
		goto fail;
	fd = -1; /* the daemon's now */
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
http_server_renew(struct http_server *server, struct diag *diag)
{
	struct tls *tls = NULL;
	enum err e;

	if (server == NULL || server->tls == NULL)
		return OK;
	e = tls_new(server->door.config.pki, &tls, diag);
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
		http_later_abort(server);
		MHD_stop_daemon(server->daemon);
	}
	http_door_close(&server->door);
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
	lobby_free(server->visitors.lobby);
	server->visitors.lobby = NULL;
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
	struct sockaddr_storage address;
	socklen_t len = sizeof(address);

	if (info == NULL || getsockname(info->listen_fd,
	    (struct sockaddr *)&address, &len) != 0)
		return 0;
	if (address.ss_family == AF_INET6)
		return ntohs(((struct sockaddr_in6 *)&address)->sin6_port);
	if (address.ss_family == AF_INET)
		return ntohs(((struct sockaddr_in *)&address)->sin_port);
	return 0;
}
