/* The HTTP server over real sockets. The client is a thread with blocking
 * sockets, so that it knows nothing of the loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/limit.h"
#include "net/http/http.h"

enum {
	PATIENCE_S = 20, /* for an answer: a bound, no measure */
	CROWD_MAX = HTTP_CONNECTIONS_MAX + 20,
};

struct client {
	uv_async_t done;
	uv_loop_t *loop;
	unsigned port; /* 0: the Unix socket */
	const char *path;
	struct str request;
	const char *asks; /* on connections beside it, */
	unsigned beside; /* so many, whose answers begin, and stay open */
	struct buf answer;
};

static void
echo(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	assert_string_equal(owner, "owner");
	buf_printf(&answer->body, "%s %s [%s] ", request->method, request->path,
	    request->rest);
	buf_add_str(&answer->body, request->body);
}

static void
refuse(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	UNUSED(owner);
	UNUSED(request);
	http_fail(answer, 503, "say \"%s\"", "no");
	answer->retry_after_s = 7;
}

static void
dress(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	static const struct http_field fields[] = { { "X-Frame-Options",
							"DENY" },
		{ "ETag", "\"7\"" }, { NULL, NULL } };
	size_t len = http_query(request, "long") != NULL ? HTTP_PACK_MAX + 1 :
	    HTTP_PACK_MIN;

	UNUSED(owner);
	answer->fields = fields;
	answer->pack = true;
	for (size_t i = 0; i < len; i++)
		buf_add_byte(&answer->body, 'a');
}

/* Two of them are too many for a third. */
static void
fill(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	UNUSED(owner);
	UNUSED(request);
	buf_reserve(&answer->body, HTTP_ANSWERS_MAX / 2 + 1);
	answer->body.len = HTTP_ANSWERS_MAX / 2 + 1;
	memset(answer->body.data, 'a', answer->body.len);
}

/* -- an answer that goes on: three pieces come, each when the loop turns -- */

static struct telling {
	struct http_stream *stream;
	unsigned pieces;
	bool flood; /* long ones, all at once */
	bool refused; /* the last one */
	uv_timer_t timer;
} telling;

static void
tell(uv_timer_t *timer)
{
	static char bytes[HTTP_STREAM_BYTES / 2];
	struct str piece = telling.flood ? str_from(bytes, sizeof(bytes)) :
					   STR(" more");

	do
		telling.refused = !http_stream_send(telling.stream, piece);
	while (telling.flood && --telling.pieces != 0 && !telling.refused);
	if (telling.flood || --telling.pieces == 0) {
		http_stream_end(telling.stream);
		telling.stream = NULL;
		IGNORE_RESULT(uv_timer_stop(timer));
	}
}

static void
tell_if(uv_timer_t *timer)
{
	if (telling.stream != NULL)
		tell(timer);
}

static void
follow(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	UNUSED(owner);
	telling.stream = http_stream(request, answer);
	answer->content_type = "text/event-stream";
	buf_add_c(&answer->body, "first");
}

/* Questions that are answered before the loop turns. */
static struct {
	uv_prepare_t prepare;
	unsigned n, most, all;
} turn;

static void
loop_turns(uv_prepare_t *prepare)
{
	UNUSED(prepare);
	turn.n = 0;
}

static void
take_turn(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	UNUSED(owner);
	UNUSED(request);
	UNUSED(answer);
	turn.all++;
	turn.most = MAX(turn.most, ++turn.n);
}

static void
dawdle(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	take_turn(owner, request, answer);
	uv_sleep(LIMIT_TURN_MS + 1);
}

/* Ends what it said would come later, before it has returned. */
static void
hurry(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	UNUSED(owner);
	http_later_end(http_later(request), answer);
}

static const struct http_route routes[] = {
	{ "GET", "/v1/hurry", HTTP_ANYBODY, hurry, "Is wrong." },
	{ "POST", "/v1/echo", HTTP_CALLER, echo, "Echoes." },
	{ "GET", "/v1/things/*", HTTP_VIEWER, echo,
	    "Echoes the rest of the path." },
	{ "GET", "/v1/asked", HTTP_CALLER, echo, "Asked by proxies.", true },
	{ "GET", "/v1/follow", HTTP_VIEWER, follow, "Goes on." },
	{ "GET", "/v1/dress", HTTP_VIEWER, dress, "Has headers." },
	{ "GET", "/v1/refuse", HTTP_ANYBODY, refuse, "Refuses." },
	{ "GET", "/v1/fill", HTTP_VIEWER, fill, "Is long." },
	{ "GET", "/v1/turn", HTTP_VIEWER, take_turn, "Counts." },
	{ "GET", "/v1/dawdle", HTTP_VIEWER, dawdle, "Counts, slowly." },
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
		IGNORE_RESULT(snprintf(local.sun_path, sizeof(local.sun_path), "%s",
		    client->path));
		rv = connect(fd, (struct sockaddr *)&local, sizeof(local));
	}
	assert_int_equal(rv, 0);
	return fd;
}

static void
be_patient(int fd)
{
	const struct timeval patience = { .tv_sec = PATIENCE_S };

	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience,
	    sizeof(patience)), 0);
}

/* Asks on many connections and closes none. */
static void
crowd(struct client *client, int fds[CROWD_MAX])
{
	char request[128], answer[4096];

	IGNORE_RESULT(snprintf(request, sizeof(request), "GET %s HTTP/1.1\r\n"
	    "Host: localhost\r\n\r\n", client->asks));
	for (unsigned i = 0; i < client->beside; i++) {
		fds[i] = client_connect(client);
		be_patient(fds[i]);
		assert_int_equal(file_write_all(fds[i], request,
		    strlen(request), NULL), OK);
		assert_true(read(fds[i], answer, sizeof(answer)) > 0);
	}
}

static void *
client_main(void *arg)
{
	struct client *client = arg;
	int fds[CROWD_MAX], fd;
	char piece[4096];
	struct diag diag;
	ssize_t n;

	crowd(client, fds);
	fd = client_connect(client);
	be_patient(fd);
	IGNORE_RESULT(file_write_all(fd, client->request.p, client->request.len,
	    &diag));
	while ((n = read(fd, piece, sizeof(piece))) > 0)
		buf_add(&client->answer, piece, (size_t)n);
	close(fd);
	while (client->beside > 0)
		close(fds[--client->beside]);
	IGNORE_RESULT(uv_async_send(&client->done));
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
exchange_beside(const char *address, struct str request, const char *asks,
    unsigned beside)
{
	char name[] = "owner";
	struct http_config config = { .door.address = address,
		.routes = routes, .n_routes = ARRAY_LEN(routes),
		.door.owner = name };
	struct client client = { .request = request, .path = address + 5,
		.asks = asks, .beside = beside };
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
	assert_int_equal(uv_prepare_init(&loop, &turn.prepare), 0);
	assert_int_equal(uv_prepare_start(&turn.prepare, loop_turns), 0);
	assert_int_equal(uv_timer_init(&loop, &telling.timer), 0);
	if (telling.pieces != 0)
		assert_int_equal(uv_timer_start(&telling.timer, tell_if, 1, 1),
		    0);
	assert_int_equal(pthread_create(&thread, NULL, client_main, &client),
	    0);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(pthread_join(thread, NULL), 0);
	http_server_free(server);
	uv_close((uv_handle_t *)&client.done, NULL);
	uv_close((uv_handle_t *)&telling.timer, NULL);
	uv_close((uv_handle_t *)&turn.prepare, NULL);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	return buf_take(&client.answer);
}

static char *
exchange(const char *address, struct str request)
{
	return exchange_beside(address, request, "", 0);
}

static void
expect(const char *request, const char *status, const char *body)
{
	char *answer = exchange("127.0.0.1:0", str_from_c(request));

	assert_memory_equal(answer + strlen("HTTP/1.1 "), status,
	    strlen(status));
	assert_non_null(strstr(answer, body));
	mem_free(answer);
}

#define HEAD " HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"

static void
a_request_reaches_its_route(void **state)
{
	UNUSED(state);
	expect("POST /v1/echo" HEAD "Content-Length: 5\r\n\r\nhello", "200",
	    "\r\n\r\nPOST /v1/echo [] hello");
	expect("GET /v1/things/a/b%20c" HEAD "\r\n", "200",
	    "\r\n\r\nGET /v1/things/a/b c [a/b c] ");
	expect("HEAD /v1/things/a" HEAD "\r\n", "200", "Content-Length: ");
}

/* Who sends many at once, and reads no answer before, lets others go on. */
static void
the_loop_turns_between_questions_of_one(void **state)
{
	struct buf request = { 0 };
	char *answer;

	UNUSED(state);
	for (int i = 0; i < 99; i++)
		buf_add_c(&request, "GET /v1/turn HTTP/1.1\r\n"
		    "Host: localhost\r\n\r\n");
	buf_add_c(&request, "GET /v1/turn" HEAD "\r\n");
	answer = exchange("127.0.0.1:0", buf_str(&request));
	assert_int_equal(turn.all, 100);
	assert_in_range(turn.most, 1, 10); /* the loop looks at sockets twice or so */
	mem_free(answer);
	buf_fini(&request);
}

static void
what_has_no_route_is_told_so(void **state)
{
	UNUSED(state);
	expect("GET /v1/things/" HEAD "\r\n", "404", "no such path");
	expect("GET /nothing" HEAD "\r\n", "404", "no such path: /nothing");
	expect("GET /v1/echo" HEAD "\r\n", "405", "does not support GET");
	expect("GET /v1/echo" HEAD "\r\n", "405", "Allow: POST\r\n");
	expect("GET /v1/refuse" HEAD "\r\n", "503",
	    "{\"error\":\"say \\\"no\\\"\"}");
	expect("GET /v1/refuse" HEAD "\r\n", "503", "Retry-After: 7\r\n");
}

static void
an_answer_has_the_headers_that_it_is_given(void **state)
{
	char *answer;

	UNUSED(state);
	expect("GET /v1/dress" HEAD "\r\n", "200", "ETag: \"7\"\r\n");
	expect("GET /v1/dress" HEAD "\r\n", "200", "aaaaaaaa");
	answer = exchange("127.0.0.1:0",
	    STR("GET /v1/dress" HEAD "Accept-Encoding: gzip, br\r\n\r\n"));
	assert_non_null(strstr(answer, "Content-Encoding: gzip\r\n"));
	assert_non_null(strstr(answer, "X-Frame-Options: DENY\r\n"));
	assert_null(strstr(answer, "aaaaaaaa"));
	mem_free(answer);
	/* It would hold the loop. */
	answer = exchange("127.0.0.1:0", STR("GET /v1/dress?long" HEAD
	    "Accept-Encoding: gzip\r\n\r\n"));
	assert_non_null(strstr(answer, "aaaaaaaa"));
	mem_free(answer);
}

static void
an_answer_may_go_on(void **state)
{
	char *answer;

	UNUSED(state);
	telling = (struct telling){ .pieces = 3 };
	answer = exchange("127.0.0.1:0", STR("GET /v1/follow" HEAD "\r\n"));
	assert_non_null(strstr(answer, "text/event-stream"));
	assert_non_null(strstr(answer, "first"));
	assert_int_equal(telling.pieces, 0);
	assert_false(telling.refused);
	answer[strlen(answer) - 7] = '\0'; /* the last chunk, which is empty */
	assert_string_equal(answer + strlen(answer) - 5, " more");
	mem_free(answer);
}

/* However fast it reads: all of it comes at once. */
static void
who_does_not_keep_up_is_dropped(void **state)
{
	UNUSED(state);
	telling = (struct telling){ .pieces = 9, .flood = true };
	mem_free(exchange("127.0.0.1:0", STR("GET /v1/follow" HEAD "\r\n")));
	assert_true(telling.refused);
	telling = (struct telling){ .pieces = 0 };
}

/* Pages of other places may not have a browser ask for them. */
static void
who_was_led_here_is_sent_away(void **state)
{
	static const struct {
		const char *headers, *status;
	} rows[] = {
		{ "Host: 127.0.0.1:80\r\n", "200" },
		{ "Host: LocalHost:80\r\n", "200" },
		{ "Host: [::1]:80\r\n", "200" },
		{ "Host: localhost\r\nOrigin: http://localhost:3000\r\n",
		    "200" },
		{ "Host: evil.example:80\r\n", "403" },
		{ "Host: 127.0.0.1.evil.example\r\n", "403" },
		{ "Host: [::1].evil.example\r\n", "403" },
		{ "Host: localhost\r\nOrigin: http://evil.example\r\n", "403" },
		{ "Host: localhost\r\nOrigin: http://203.0.113.5\r\n", "403" },
		{ "Host: localhost\r\nOrigin: null\r\n", "403" },
	};
	char request[256];

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		snprintf(request, sizeof(request), "GET /v1/things/a HTTP/1.1"
		    "\r\n%sConnection: close\r\n\r\n", rows[i].headers);
		expect(request, rows[i].status, "\r\n\r\n");
	}
}

/* nginx sends them all, for one. */
static void
a_proxy_may_have_the_headers_of_its_client(void **state)
{
	UNUSED(state);
	expect("GET /v1/asked HTTP/1.1\r\nHost: shop.example\r\n"
	    "Origin: https://shop.example\r\nConnection: close\r\n\r\n", "200",
	    "/v1/asked");
}

static void
garbage_reaches_no_route(void **state)
{
	static const char garbage[] = "nonsense\r\n\r\n";
	char *answer = exchange("127.0.0.1:0", str_from_c(garbage));

	UNUSED(state);
	assert_true(answer[0] == '\0' ||
	    strncmp(answer, "HTTP/1.1 4", 10) == 0);
	mem_free(answer);
}

static void
a_body_past_the_limit_is_refused(void **state)
{
	struct buf request = { 0 };
	char *answer;

	UNUSED(state);
	buf_printf(&request, "POST /v1/echo" HEAD "Content-Length: %d\r\n\r\n",
	    HTTP_BODY_MAX + 1);
	buf_reserve(&request, HTTP_BODY_MAX + 1);
	memset(request.data + request.len, 'x', HTTP_BODY_MAX + 1);
	request.len += HTTP_BODY_MAX + 1;
	answer = exchange("127.0.0.1:0", buf_str(&request));
	assert_memory_equal(answer, "HTTP/1.1 413", 12);
	mem_free(answer);
	buf_fini(&request);
}

/* All of it is there at once, and nothing comes after it that would wake the
 * server up. */
static void
a_body_of_many_pieces_is_read_to_its_end(void **state)
{
	struct buf request = { 0 };
	char *answer;

	UNUSED(state);
	buf_printf(&request, "POST /v1/echo" HEAD "Content-Length: %d\r\n\r\n",
	    HTTP_BODY_MAX);
	buf_reserve(&request, HTTP_BODY_MAX);
	memset(request.data + request.len, 'x', HTTP_BODY_MAX);
	request.len += HTTP_BODY_MAX;
	answer = exchange("127.0.0.1:0", buf_str(&request));
	assert_memory_equal(answer, "HTTP/1.1 200", 12);
	assert_true(strlen(answer) > HTTP_BODY_MAX);
	mem_free(answer);
	buf_fini(&request);
}

static void
a_unix_socket_serves_as_well(void **state)
{
	char address[64];
	char *answer;

	UNUSED(state);
	IGNORE_RESULT(snprintf(address, sizeof(address), "unix:/tmp/regent-http-%d",
	    (int)getpid()));
	answer = exchange(address, STR("GET /v1/things/x" HEAD "\r\n"));
	assert_non_null(strstr(answer, "[x]"));
	assert_int_not_equal(access(address + 5, F_OK), 0);
	mem_free(answer);
}

static enum err
serve_at(const char *address, unsigned mode, struct http_server **ret,
    uv_loop_t *loop)
{
	struct http_config config = { .door.address = address,
		.door.unix_mode = mode };
	struct diag diag = { 0 };

	return http_server_new(loop, &config, ret, &diag);
}

/* Those who were answered may keep their connections, but not everybody's. */
static void
many_idle_connections_leave_room_for_others(void **state)
{
	char *answer = exchange_beside("127.0.0.1:0",
	    STR("GET /v1/things/y" HEAD "\r\n"), "/v1/things/x", CROWD_MAX);

	UNUSED(state);
	assert_memory_equal(answer, "HTTP/1.1 200", 12);
	mem_free(answer);
}

static void
long_answers_that_nobody_reads_leave_room_for_others(void **state)
{
	char *answer = exchange_beside("127.0.0.1:0",
	    STR("GET /v1/fill" HEAD "\r\n"), "/v1/fill", 2);

	UNUSED(state);
	assert_memory_equal(answer, "HTTP/1.1 503", 12);
	assert_non_null(strstr(answer, "Retry-After: 1\r\n"));
	mem_free(answer);
	answer = exchange_beside("127.0.0.1:0",
	    STR("GET /v1/things/y" HEAD "\r\n"), "/v1/fill", 2);
	assert_memory_equal(answer, "HTTP/1.1 200", 12);
	mem_free(answer);
}

/* Neither a file of somebody's nor the place of a server that is there. */
static void
a_unix_socket_takes_nothing_away(void **state)
{
	struct http_server *server, *other;
	char address[64];
	const char *path = address + 5;
	struct stat st;
	uv_loop_t loop;

	UNUSED(state);
	IGNORE_RESULT(snprintf(address, sizeof(address), "unix:/tmp/regent-http-%d",
	    (int)getpid()));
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

/* And nobody has a second one answered while another waits for his first. */
static void
the_loop_turns_between_slow_questions_of_many(void **state)
{
#define DAWDLE "GET /v1/dawdle HTTP/1.1\r\nHost: localhost\r\n\r\n"
	const struct http_config config = { .door.address = "127.0.0.1:0",
		.routes = routes, .n_routes = ARRAY_LEN(routes) };
	const struct str requests = STR(DAWDLE DAWDLE DAWDLE);
	struct client client = { 0 };
	struct http_server *server;
	uv_loop_t loop;
	int fds[5];
	char byte;

	UNUSED(state);
	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(http_server_new(&loop, &config, &server, NULL), OK);
	client.port = http_server_port(server);
	for (size_t i = 0; i < ARRAY_LEN(fds); i++) {
		fds[i] = client_connect(&client);
		assert_int_equal(file_write_all(fds[i], requests.p, requests.len,
		    NULL), OK);
	}
	turn.all = turn.most = 0;
	while (turn.all < ARRAY_LEN(fds) + 2) {
		turn.n = 0;
		uv_run(&loop, UV_RUN_ONCE);
	}
	assert_in_range(turn.most, 1, 3); /* its timer, idle and poll */
	for (size_t i = 0; i < ARRAY_LEN(fds); i++) {
		assert_int_equal(recv(fds[i], &byte, 1, MSG_DONTWAIT), 1);
		close(fds[i]);
	}
	http_server_free(server);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	turn.all = turn.most = 0;
}

static void
a_wrong_address_is_refused(void **state)
{
	static const struct {
		const char *address;
		enum err e;
	} wrong[] = {
		{ "0.0.0.0:0", ERR_DENIED },
		{ "[::]:0", ERR_DENIED },
		{ "nonsense", ERR_INVAL },
		{ ":80", ERR_INVAL },
		{ "no.such.host:80", ERR_INVAL },
	};
	struct http_server *server;
	uv_loop_t loop;
	size_t i;

	UNUSED(state);
	assert_int_equal(uv_loop_init(&loop), 0);
	for (i = 0; i < ARRAY_LEN(wrong); i++) {
		struct http_config config = {
			.door.address = wrong[i].address };
		struct diag diag = { 0 };

		assert_int_equal(http_server_new(&loop, &config, &server,
		    &diag), wrong[i].e);
		assert_int_not_equal(diag.text[0], '\0');
	}
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}

static void
no_handler_ends_its_own_later(void **state)
{
	const struct rlimit none = { 0 };
	int status;
	pid_t pid = fork();

	UNUSED(state);
	if (pid == 0) {
		IGNORE_RESULT(setrlimit(RLIMIT_CORE, &none));
		mem_free(exchange("127.0.0.1:0",
		    STR("GET /v1/hurry" HEAD "\r\n")));
		_exit(0);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFSIGNALED(status));
	assert_int_equal(WTERMSIG(status), SIGABRT);
}

/* What its handlers use may be gone already. */
static void
a_server_that_stops_asks_no_handler(void **state)
{
	struct metrics *metrics = metrics_new();
	const struct http_config config = { .door.address = "127.0.0.1:0",
		.metrics = metrics,
		.routes = routes, .n_routes = ARRAY_LEN(routes),
		.door.owner = (char[]){ "owner" } };
	const struct str request = STR("GET /v1/things/x HTTP/1.1\r\n"
	    "Host: localhost\r\n\r\n");
	struct client client = { 0 };
	char answer[4096] = "";
	struct http_server *server;
	struct diag diag = { 0 };
	uv_loop_t loop;
	int fd;

	UNUSED(state);
	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(http_server_new(&loop, &config, &server, &diag), OK);
	client.port = http_server_port(server);
	fd = client_connect(&client);
	assert_int_equal(file_write_all(fd, request.p, request.len, NULL), OK);
	while (recv(fd, answer, sizeof(answer), MSG_DONTWAIT) < 0)
		uv_run(&loop, UV_RUN_ONCE);
	assert_non_null(strstr(answer, " 200 "));
	assert_true(metric_value(metrics, METRIC_HTTP_TIME, NULL, NULL) > 0);
	assert_int_equal(file_write_all(fd, request.p, request.len, NULL), OK);
	http_server_free(server);
	metrics_free(metrics); /* as its owner does, before the loop runs on */
	uv_run(&loop, UV_RUN_DEFAULT);
	be_patient(fd);
	memset(answer, 0, sizeof(answer));
	assert_true(read(fd, answer, sizeof(answer) - 1) >= 0);
	assert_null(strstr(answer, " 200 "));
	close(fd);
	assert_int_equal(uv_loop_close(&loop), 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_request_reaches_its_route),
		cmocka_unit_test(what_has_no_route_is_told_so),
		cmocka_unit_test(an_answer_has_the_headers_that_it_is_given),
		cmocka_unit_test(an_answer_may_go_on),
		cmocka_unit_test(who_does_not_keep_up_is_dropped),
		cmocka_unit_test(who_was_led_here_is_sent_away),
		cmocka_unit_test(a_proxy_may_have_the_headers_of_its_client),
		cmocka_unit_test(garbage_reaches_no_route),
		cmocka_unit_test(a_body_past_the_limit_is_refused),
		cmocka_unit_test(a_body_of_many_pieces_is_read_to_its_end),
		cmocka_unit_test(a_unix_socket_serves_as_well),
		cmocka_unit_test(many_idle_connections_leave_room_for_others),
		cmocka_unit_test(long_answers_that_nobody_reads_leave_room_for_others),
		cmocka_unit_test(a_unix_socket_takes_nothing_away),
		cmocka_unit_test(the_loop_turns_between_questions_of_one),
		cmocka_unit_test(the_loop_turns_between_slow_questions_of_many),
		cmocka_unit_test(a_wrong_address_is_refused),
		cmocka_unit_test(no_handler_ends_its_own_later),
		cmocka_unit_test(a_server_that_stops_asks_no_handler),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
