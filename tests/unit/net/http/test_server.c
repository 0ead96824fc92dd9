/* Tests the HTTP server over real sockets. The client runs on a thread with
 * blocking sockets. */
#include <arpa/inet.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/resource_limits.h"
#include "net/http/http.h"
#include "unit/harness.h"

enum {
	TIMEOUT_S = 20, /* generous response timeout */
	EXTRA_MAX = HTTP_CONNECTIONS_MAX + 20,
};

struct client {
	uv_async_t done;
	uv_loop_t *loop;
	unsigned port; /* 0 for the Unix socket */
	const char *path;
	struct str request;
	const char *extra_path; /* path requested on the extra connections */
	unsigned n_extra; /* number of extra connections, which stay open */
	struct buf response;
};

static void
echo(void *owner, const struct http_request *request, struct http_response *response)
{
	assert_string_equal(owner, "owner");
	buf_printf(&response->body, "%s %s [%s] ", request->method, request->path, request->rest);
	buf_add_str(&response->body, request->body);
}

static void
refuse(void *owner, const struct http_request *request, struct http_response *response)
{
	UNUSED(owner);
	UNUSED(request);
	http_fail(response, 503, "say \"%s\"", "no");
	response->retry_after_s = 7;
}

static void
serve_with_headers(void *owner, const struct http_request *request, struct http_response *response)
{
	static const struct http_field fields[] = { { "X-Frame-Options", "DENY" },
		{ "ETag", "\"7\"" }, { NULL, NULL } };
	size_t len = http_query(request, "long") != NULL ? HTTP_COMPRESS_MAX + 1 :
							   HTTP_COMPRESS_MIN;

	UNUSED(owner);
	response->fields = fields;
	response->compress = true;
	for (size_t i = 0; i < len; i++)
		buf_add_byte(&response->body, 'a');
}

/* Two unread responses of this size exhaust the server's limit. */
static void
serve_large(void *owner, const struct http_request *request, struct http_response *response)
{
	UNUSED(owner);
	UNUSED(request);
	buf_reserve(&response->body, HTTP_UNSENT_BYTES_MAX / 2 + 1);
	response->body.len = HTTP_UNSENT_BYTES_MAX / 2 + 1;
	memset(response->body.data, 'a', response->body.len);
}

/* -- Streaming: a timer sends the chunks ----------------------------------- */

static struct streamer {
	struct http_stream *stream;
	unsigned chunks;
	bool flood; /* send large chunks without pausing */
	bool refused; /* the last send failed */
	uv_timer_t timer;
} streamer;

static void
send_chunks(uv_timer_t *timer)
{
	static char bytes[HTTP_STREAM_BYTES / 2];
	struct str chunk = streamer.flood ? str_from(bytes, sizeof(bytes)) : STR(" more");

	do
		streamer.refused = !http_stream_send(streamer.stream, chunk);
	while (streamer.flood && --streamer.chunks != 0 && !streamer.refused);
	if (streamer.flood || --streamer.chunks == 0) {
		http_stream_end(streamer.stream);
		streamer.stream = NULL;
		(void)uv_timer_stop(timer);
	}
}

static void
on_stream_timer(uv_timer_t *timer)
{
	if (streamer.stream != NULL)
		send_chunks(timer);
}

static void
serve_stream(void *owner, const struct http_request *request, struct http_response *response)
{
	UNUSED(owner);
	streamer.stream = http_stream(request, response);
	response->content_type = "text/event-stream";
	buf_add_c(&response->body, "first");
}

/* Counts the requests handled per loop iteration. */
static struct {
	uv_prepare_t prepare;
	unsigned n, max, all;
} iteration;

static void
on_iteration(uv_prepare_t *prepare)
{
	UNUSED(prepare);
	iteration.n = 0;
}

static void
count_request(void *owner, const struct http_request *request, struct http_response *response)
{
	UNUSED(owner);
	UNUSED(request);
	UNUSED(response);
	iteration.all++;
	iteration.max = MAX(iteration.max, ++iteration.n);
}

static void
count_request_slowly(void *owner, const struct http_request *request,
    struct http_response *response)
{
	count_request(owner, request, response);
	uv_sleep(LIMIT_LOOP_SLICE_MS + 1);
}

/* Completes a deferred response inside the handler, which is a bug. */
static void
complete_too_early(void *owner, const struct http_request *request, struct http_response *response)
{
	UNUSED(owner);
	http_deferred_complete(http_defer(request), response);
}

static const struct http_route routes[] = {
	{ "GET", "/v1/hurry", HTTP_PUBLIC, complete_too_early, "Misuses deferral." },
	{ "POST", "/v1/echo", HTTP_CALL, echo, "Echoes." },
	{ "GET", "/v1/things/*", HTTP_READ, echo, "Echoes the rest of the path." },
	{ "GET", "/v1/asked", HTTP_CALL, echo, "Accepts any Host.", true },
	{ "GET", "/v1/follow", HTTP_READ, serve_stream, "Streams." },
	{ "GET", "/v1/dress", HTTP_READ, serve_with_headers, "Has headers." },
	{ "GET", "/v1/refuse", HTTP_PUBLIC, refuse, "Refuses." },
	{ "GET", "/v1/fill", HTTP_READ, serve_large, "Is long." },
	{ "GET", "/v1/turn", HTTP_READ, count_request, "Counts." },
	{ "GET", "/v1/dawdle", HTTP_READ, count_request_slowly, "Counts, slowly." },
};

static int
client_connect(struct client *client)
{
	struct sockaddr_in tcp = { .sin_family = AF_INET,
		.sin_port = htons((uint16_t)client->port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	struct sockaddr_un local = { .sun_family = AF_UNIX };
	int fd = socket(client->port != 0 ? AF_INET : AF_UNIX, SOCK_STREAM, 0);
	int rv;

	if (client->port != 0) {
		rv = connect(fd, (struct sockaddr *)&tcp, sizeof(tcp));
	} else {
		(void)snprintf(local.sun_path, sizeof(local.sun_path), "%s", client->path);
		rv = connect(fd, (struct sockaddr *)&local, sizeof(local));
	}
	assert_int_equal(rv, 0);
	return fd;
}

static void
set_read_timeout(int fd)
{
	const struct timeval timeout = { .tv_sec = TIMEOUT_S };

	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)), 0);
}

/* Sends a request on each extra connection and leaves it open. */
static void
open_extra(struct client *client, int fds[EXTRA_MAX])
{
	char request[128], response[4096];

	(void)snprintf(request, sizeof(request),
	    "GET %s HTTP/1.1\r\n"
	    "Host: localhost\r\n\r\n",
	    client->extra_path);
	for (unsigned i = 0; i < client->n_extra; i++) {
		fds[i] = client_connect(client);
		set_read_timeout(fds[i]);
		assert_int_equal(file_write_all(fds[i], request, strlen(request), NULL), OK);
		assert_true(read(fds[i], response, sizeof(response)) > 0);
	}
}

static void *
client_main(void *arg)
{
	struct client *client = arg;
	int fds[EXTRA_MAX], fd;
	char chunk[4096];
	struct diag diag;
	ssize_t n;

	open_extra(client, fds);
	fd = client_connect(client);
	set_read_timeout(fd);
	(void)file_write_all(fd, client->request.p, client->request.len, &diag);
	while ((n = read(fd, chunk, sizeof(chunk))) > 0)
		buf_add(&client->response, chunk, (size_t)n);
	close(fd);
	while (client->n_extra > 0)
		close(fds[--client->n_extra]);
	(void)uv_async_send(&client->done);
	return NULL;
}

static void
client_done(uv_async_t *done)
{
	struct client *client = done->data;

	uv_stop(client->loop);
}

/* Starts a server at `address`, sends `request` and returns the answer, which
 * the caller frees. */
static char *
exchange_with_extra(const char *address, struct str request, const char *extra_path,
    unsigned n_extra)
{
	char name[] = "owner";
	struct http_config config = { .listener.address = address,
		.routes = routes,
		.n_routes = ARRAY_LEN(routes),
		.listener.owner = name };
	struct client client = { .request = request,
		.path = address + 5,
		.extra_path = extra_path,
		.n_extra = n_extra };
	struct http_server *server;
	struct diag diag = { 0 };
	pthread_t thread;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(http_server_new(&loop, &config, &server, &diag), OK);
	client.port = http_server_port(server);
	client.loop = &loop;
	assert_int_equal(uv_async_init(&loop, &client.done, client_done), 0);
	client.done.data = &client;
	assert_int_equal(uv_prepare_init(&loop, &iteration.prepare), 0);
	assert_int_equal(uv_prepare_start(&iteration.prepare, on_iteration), 0);
	assert_int_equal(uv_timer_init(&loop, &streamer.timer), 0);
	if (streamer.chunks != 0)
		assert_int_equal(uv_timer_start(&streamer.timer, on_stream_timer, 1, 1), 0);
	assert_int_equal(pthread_create(&thread, NULL, client_main, &client), 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(pthread_join(thread, NULL), 0);
	http_server_free(server);
	uv_close((uv_handle_t *)&client.done, NULL);
	uv_close((uv_handle_t *)&streamer.timer, NULL);
	uv_close((uv_handle_t *)&iteration.prepare, NULL);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	return buf_take(&client.response);
}

static char *
exchange(const char *address, struct str request)
{
	return exchange_with_extra(address, request, "", 0);
}

static void
expect(const char *request, const char *status, const char *body)
{
	char *response = exchange("127.0.0.1:0", str_from_c(request));

	assert_memory_equal(response + strlen("HTTP/1.1 "), status, strlen(status));
	assert_non_null(strstr(response, body));
	mem_free(response);
}

#define HEAD " HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"

TEST(a_request_reaches_its_route)
{
	expect("POST /v1/echo" HEAD "Content-Length: 5\r\n\r\nhello", "200",
	    "\r\n\r\nPOST /v1/echo [] hello");
	expect("GET /v1/things/a/b%20c" HEAD "\r\n", "200",
	    "\r\n\r\nGET /v1/things/a/b c [a/b c] ");
	expect("HEAD /v1/things/a" HEAD "\r\n", "200", "Content-Length: ");
}

TEST(route_without_permission_does_not_start)
{
	const struct http_route route = { .method = "GET", .path = "/new", .fn = echo };
	const struct http_config config = {
		.listener.address = "127.0.0.1:0", .routes = &route, .n_routes = 1
	};
	struct http_server *server;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(http_server_new(&loop, &config, &server, NULL), ERR_INVAL);
	assert_int_equal(uv_loop_close(&loop), 0);
}

TEST(errors_have_status_body_and_headers)
{
	expect("GET /v1/things/" HEAD "\r\n", "404", "no such path");
	expect("GET /nothing" HEAD "\r\n", "404", "no such path: /nothing");
	expect("GET /v1/echo" HEAD "\r\n", "405", "does not support GET");
	expect("GET /v1/echo" HEAD "\r\n", "405", "Allow: POST\r\n");
	expect("GET /v1/refuse" HEAD "\r\n", "503", "{\"error\":\"say \\\"no\\\"\"}");
	expect("GET /v1/refuse" HEAD "\r\n", "503", "Retry-After: 7\r\n");
}

TEST(response_has_headers_and_compression)
{
	char *response;

	expect("GET /v1/dress" HEAD "\r\n", "200", "ETag: \"7\"\r\n");
	expect("GET /v1/dress" HEAD "\r\n", "200", "aaaaaaaa");
	response = exchange("127.0.0.1:0",
	    STR("GET /v1/dress" HEAD "Accept-Encoding: gzip, br\r\n\r\n"));
	assert_non_null(strstr(response, "Content-Encoding: gzip\r\n"));
	assert_non_null(strstr(response, "X-Frame-Options: DENY\r\n"));
	assert_null(strstr(response, "aaaaaaaa"));
	mem_free(response);
	/* Compressing a large body would block the loop. */
	response = exchange("127.0.0.1:0",
	    STR("GET /v1/dress?long" HEAD "Accept-Encoding: gzip\r\n\r\n"));
	assert_non_null(strstr(response, "aaaaaaaa"));
	mem_free(response);
}

TEST(stream_delivers_all_chunks)
{
	char *response;

	streamer = (struct streamer){ .chunks = 3 };
	response = exchange("127.0.0.1:0", STR("GET /v1/follow" HEAD "\r\n"));
	assert_non_null(strstr(response, "text/event-stream"));
	assert_non_null(strstr(response, "first"));
	assert_int_equal(streamer.chunks, 0);
	assert_false(streamer.refused);
	response[strlen(response) - 7] = '\0'; /* Drop the empty final chunk. */
	assert_string_equal(response + strlen(response) - 5, " more");
	mem_free(response);
}

/* The backlog overflows before the client can read anything. */
TEST(lagging_stream_reader_is_dropped)
{
	streamer = (struct streamer){ .chunks = 9, .flood = true };
	mem_free(exchange("127.0.0.1:0", STR("GET /v1/follow" HEAD "\r\n")));
	assert_true(streamer.refused);
	streamer = (struct streamer){ .chunks = 0 };
}

/* Cross-site and DNS rebinding requests must fail. */
TEST(foreign_host_or_origin_is_forbidden)
{
	static const struct {
		const char *headers, *status;
	} rows[] = {
		{ "Host: 127.0.0.1:80\r\n", "200" },
		{ "Host: LocalHost:80\r\n", "200" },
		{ "Host: [::1]:80\r\n", "200" },
		{ "Host: localhost\r\nOrigin: http://localhost:3000\r\n", "200" },
		{ "Host: evil.example:80\r\n", "403" },
		{ "Host: 127.0.0.1.evil.example\r\n", "403" },
		{ "Host: [::1].evil.example\r\n", "403" },
		{ "Host: localhost\r\nOrigin: http://evil.example\r\n", "403" },
		{ "Host: localhost\r\nOrigin: http://203.0.113.5\r\n", "403" },
		{ "Host: localhost\r\nOrigin: null\r\n", "403" },
	};
	char request[256];

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		snprintf(request, sizeof(request),
		    "GET /v1/things/a HTTP/1.1"
		    "\r\n%sConnection: close\r\n\r\n",
		    rows[i].headers);
		expect(request, rows[i].status, "\r\n\r\n");
	}
}

/* For example, nginx forwards its client's headers. */
TEST(any_host_route_skips_origin_check)
{
	expect("GET /v1/asked HTTP/1.1\r\nHost: shop.example\r\n"
	       "Origin: https://shop.example\r\nConnection: close\r\n\r\n",
	    "200", "/v1/asked");
}

TEST(garbage_reaches_no_route)
{
	static const char garbage[] = "nonsense\r\n\r\n";
	char *response = exchange("127.0.0.1:0", str_from_c(garbage));

	assert_true(response[0] == '\0' || strncmp(response, "HTTP/1.1 4", 10) == 0);
	mem_free(response);
}

TEST(a_body_past_the_limit_is_refused)
{
	struct buf request = { 0 };
	char *response;

	buf_printf(&request, "POST /v1/echo" HEAD "Content-Length: %d\r\n\r\n", HTTP_BODY_MAX + 1);
	buf_reserve(&request, HTTP_BODY_MAX + 1);
	memset(request.data + request.len, 'x', HTTP_BODY_MAX + 1);
	request.len += HTTP_BODY_MAX + 1;
	response = exchange("127.0.0.1:0", buf_str(&request));
	assert_memory_equal(response, "HTTP/1.1 413", 12);
	mem_free(response);
	buf_fini(&request);
}

/* The whole body arrives at once, so no later event wakes the server. */
TEST(large_body_is_read_completely)
{
	struct buf request = { 0 };
	char *response;

	buf_printf(&request, "POST /v1/echo" HEAD "Content-Length: %d\r\n\r\n", HTTP_BODY_MAX);
	buf_reserve(&request, HTTP_BODY_MAX);
	memset(request.data + request.len, 'x', HTTP_BODY_MAX);
	request.len += HTTP_BODY_MAX;
	response = exchange("127.0.0.1:0", buf_str(&request));
	assert_memory_equal(response, "HTTP/1.1 200", 12);
	assert_true(strlen(response) > HTTP_BODY_MAX);
	mem_free(response);
	buf_fini(&request);
}

TEST(unix_socket_serves_requests)
{
	char address[64];
	char *response;

	(void)snprintf(address, sizeof(address), "unix:/tmp/regent-http-%d", (int)getpid());
	response = exchange(address, STR("GET /v1/things/x" HEAD "\r\n"));
	assert_non_null(strstr(response, "[x]"));
	assert_int_not_equal(access(address + 5, F_OK), 0);
	mem_free(response);
}

static enum err
serve_at(const char *address, unsigned mode, struct http_server **ret, uv_loop_t *loop)
{
	struct http_config config = { .listener.address = address, .listener.unix_mode = mode };
	struct diag diag = { 0 };

	return http_server_new(loop, &config, ret, &diag);
}

/* Keep-alive connections must not use up all slots. */
TEST(many_idle_connections_leave_room_for_others)
{
	char *response = exchange_with_extra("127.0.0.1:0", STR("GET /v1/things/y" HEAD "\r\n"),
	    "/v1/things/x", EXTRA_MAX);

	assert_memory_equal(response, "HTTP/1.1 200", 12);
	mem_free(response);
}

TEST(unread_large_responses_do_not_block_small_ones)
{
	char *response = exchange_with_extra("127.0.0.1:0", STR("GET /v1/fill" HEAD "\r\n"),
	    "/v1/fill", 2);

	assert_memory_equal(response, "HTTP/1.1 503", 12);
	assert_non_null(strstr(response, "Retry-After: 1\r\n"));
	mem_free(response);
	response = exchange_with_extra("127.0.0.1:0", STR("GET /v1/things/y" HEAD "\r\n"),
	    "/v1/fill", 2);
	assert_memory_equal(response, "HTTP/1.1 200", 12);
	mem_free(response);
}

/* Binding must replace neither a regular file nor a live socket. */
TEST(unix_socket_does_not_replace_used_path)
{
	struct http_server *server, *other;
	char address[64];
	const char *path = address + 5;
	struct stat st;
	uv_loop_t loop;

	(void)snprintf(address, sizeof(address), "unix:/tmp/regent-http-%d", (int)getpid());
	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(file_write_atomic(path, "x", 1, NULL), OK);
	assert_int_equal(serve_at(address, 0, &server, &loop), ERR_EXISTS);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(serve_at(address, 0666, &server, &loop), OK);
	assert_int_equal(stat(path, &st), 0);
	assert_int_equal(st.st_mode & 0777, 0666);
	assert_int_equal(serve_at(address, 0, &other, &loop), ERR_EXISTS);
	http_server_free(server);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}

/* A pipelining client must not starve others. */
TEST(pipelined_requests_yield_to_loop)
{
	struct buf request = { 0 };
	char *response;

	for (int i = 0; i < 99; i++)
		buf_add_c(&request,
		    "GET /v1/turn HTTP/1.1\r\n"
		    "Host: localhost\r\n\r\n");
	buf_add_c(&request, "GET /v1/turn" HEAD "\r\n");
	response = exchange("127.0.0.1:0", buf_str(&request));
	assert_int_equal(iteration.all, 100);
	assert_in_range(iteration.max, 1, 10); /* One iteration can poll more than once. */
	mem_free(response);
	buf_fini(&request);
}

/* No client gets a second response while another waits for its first. */
TEST(slow_requests_are_scheduled_round_robin)
{
#define DAWDLE "GET /v1/dawdle HTTP/1.1\r\nHost: localhost\r\n\r\n"
	const struct http_config config = {
		.listener.address = "127.0.0.1:0", .routes = routes, .n_routes = ARRAY_LEN(routes)
	};
	const struct str requests = STR(DAWDLE DAWDLE DAWDLE);
	struct client client = { 0 };
	struct http_server *server;
	uv_loop_t loop;
	int fds[5];
	char byte;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(http_server_new(&loop, &config, &server, NULL), OK);
	client.port = http_server_port(server);
	for (size_t i = 0; i < ARRAY_LEN(fds); i++) {
		fds[i] = client_connect(&client);
		assert_int_equal(file_write_all(fds[i], requests.p, requests.len, NULL), OK);
	}
	iteration.all = iteration.max = 0;
	while (iteration.all < ARRAY_LEN(fds) + 2) {
		iteration.n = 0;
		uv_run(&loop, UV_RUN_ONCE);
	}
	assert_in_range(iteration.max, 1, 3); /* timer, idle and poll callbacks */
	for (size_t i = 0; i < ARRAY_LEN(fds); i++) {
		assert_int_equal(recv(fds[i], &byte, 1, MSG_DONTWAIT), 1);
		close(fds[i]);
	}
	http_server_free(server);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	iteration.all = iteration.max = 0;
}

TEST(a_wrong_address_is_refused)
{
	static const struct {
		const char *address;
		enum err e;
	} wrong[] = {
		{ "0.0.0.0:0", ERR_DENIED },
		{ "[::]:0", ERR_DENIED },
		{ "nonsense", ERR_INVAL },
		{ ":80", ERR_DENIED },
		{ "no.such.host:80", ERR_INVAL },
	};
	struct http_server *server;
	uv_loop_t loop;
	size_t i;

	assert_int_equal(uv_loop_init(&loop), 0);
	for (i = 0; i < ARRAY_LEN(wrong); i++) {
		struct http_config config = { .listener.address = wrong[i].address };
		struct diag diag = { 0 };

		assert_int_equal(http_server_new(&loop, &config, &server, &diag), wrong[i].e);
		assert_int_not_equal(diag.text[0], '\0');
	}
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}

TEST(completing_inside_handler_aborts)
{
	const struct rlimit none = { 0 };
	int status;
	pid_t pid = fork();

	if (pid == 0) {
		(void)setrlimit(RLIMIT_CORE, &none);
		mem_free(exchange("127.0.0.1:0", STR("GET /v1/hurry" HEAD "\r\n")));
		_exit(0);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFSIGNALED(status));
	assert_int_equal(WTERMSIG(status), SIGABRT);
}

/* The handlers' dependencies may already be freed. */
TEST(stopping_server_calls_no_handler)
{
	struct metrics *metrics = metrics_new();
	const struct http_config config = { .listener.address = "127.0.0.1:0",
		.metrics = metrics,
		.routes = routes,
		.n_routes = ARRAY_LEN(routes),
		.listener.owner = (char[]){ "owner" } };
	const struct str request = STR("GET /v1/things/x HTTP/1.1\r\n"
				       "Host: localhost\r\n\r\n");
	struct client client = { 0 };
	char response[4096] = "";
	struct http_server *server;
	struct diag diag = { 0 };
	uv_loop_t loop;
	int fd;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(http_server_new(&loop, &config, &server, &diag), OK);
	client.port = http_server_port(server);
	fd = client_connect(&client);
	assert_int_equal(file_write_all(fd, request.p, request.len, NULL), OK);
	while (recv(fd, response, sizeof(response), MSG_DONTWAIT) < 0)
		uv_run(&loop, UV_RUN_ONCE);
	assert_non_null(strstr(response, " 200 "));
	assert_true(metric_value(metrics, METRIC_HTTP_TIME, NULL, NULL) > 0);
	assert_int_equal(file_write_all(fd, request.p, request.len, NULL), OK);
	http_server_free(server);
	metrics_free(metrics); /* The owner frees these before the loop runs again. */
	uv_run(&loop, UV_RUN_DEFAULT);
	set_read_timeout(fd);
	memset(response, 0, sizeof(response));
	assert_true(read(fd, response, sizeof(response) - 1) >= 0);
	assert_null(strstr(response, " 200 "));
	close(fd);
	assert_int_equal(uv_loop_close(&loop), 0);
}
