/* The HTTP client, against our own server on the same loop and against a bare
 * socket that answers whatever the test wants. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/http/http.h"

enum { REPLIES_MAX = 64 };

struct world {
	uv_loop_t loop;
	struct http_server *server;
	struct http_client *client;
	struct seen {
		enum err e;
		unsigned status;
		char type[64], etag[64], body[256], text[256];
		size_t len;
	} seen[REPLIES_MAX];
	size_t n_seen, wanted;
	bool free_in_callback;
	size_t n_later, later_wanted;
};

static void
echo(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	UNUSED(owner);
	buf_printf(&answer->body, "%s %s ", request->method, request->rest);
	buf_add_str(&answer->body, request->body);
}

static void
answer_large(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	size_t i;

	UNUSED(owner);
	UNUSED(request);
	for (i = 0; i < 1000; i++)
		buf_add_c(&answer->body, "0123456789");
}

/* Answers after a while. */
struct delay {
	uv_timer_t timer;
	struct http_later *later;
	struct buf text;
};

static void
delay_closed(uv_handle_t *handle)
{
	struct delay *delay = handle->data;

	buf_fini(&delay->text);
	mem_free(delay);
}

static void
delay_over(uv_timer_t *timer)
{
	struct delay *delay = timer->data;
	struct http_answer answer;

	http_answer_init(&answer);
	buf_add_str(&answer.body, buf_str(&delay->text));
	http_later_end(delay->later, &answer);
	uv_close((uv_handle_t *)timer, delay_closed);
}

static void
serve_later(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct delay *delay = mem_zalloc(sizeof(*delay));
	struct world *world = owner;

	buf_add_c(&answer->body, "ignored");
	delay->later = http_later(request);
	buf_add_c(&delay->text, request->rest);
	assert_int_equal(uv_timer_init(&world->loop, &delay->timer), 0);
	delay->timer.data = delay;
	uv_timer_start(&delay->timer, delay_over, 20, 0);
	world->n_later++;
	if (world->n_later == world->later_wanted)
		uv_stop(&world->loop);
}

static const struct http_route routes[] = {
	{ "GET", "/later/*", HTTP_ANYBODY, serve_later, "" },
	{ "POST", "/echo/*", HTTP_ANYBODY, echo, "" },
	{ "GET", "/echo/*", HTTP_ANYBODY, echo, "" },
	{ "PUT", "/echo/*", HTTP_ANYBODY, echo, "" },
	{ "GET", "/large", HTTP_ANYBODY, answer_large, "" },
};

static void
keep(char *out, size_t size, struct str s)
{
	IGNORE_RESULT(snprintf(out, size, STR_FMT, (int)MIN(s.len, size - 1), s.p));
}

static void
on_reply(void *owner, const struct http_reply *reply)
{
	struct world *world = owner;
	struct seen *seen = &world->seen[world->n_seen++];

	seen->e = reply->e;
	seen->status = reply->status;
	seen->len = reply->body.len;
	keep(seen->type, sizeof(seen->type), reply->content_type);
	keep(seen->etag, sizeof(seen->etag), reply->etag);
	keep(seen->body, sizeof(seen->body), reply->body);
	keep(seen->text, sizeof(seen->text), str_from_c(reply->text));
	if (world->free_in_callback) {
		http_client_free(world->client);
		world->client = NULL;
	}
	if (world->n_seen == world->wanted)
		uv_stop(&world->loop);
}

static struct world *
world_new(void)
{
	struct world *world = mem_zalloc(sizeof(*world));
	struct http_config config = { .door.address = "127.0.0.1:0",
		.routes = routes, .n_routes = ARRAY_LEN(routes),
		.door.owner = world };
	struct diag diag = { 0 };

	assert_int_equal(uv_loop_init(&world->loop), 0);
	assert_int_equal(http_server_new(&world->loop, &config,
	    &world->server, &diag), OK);
	world->client = http_client_new(&world->loop);
	return world;
}

static void
world_free(struct world *world)
{
	http_client_free(world->client);
	http_server_free(world->server);
	IGNORE_RESULT(uv_run(&world->loop, UV_RUN_DEFAULT));
	assert_int_equal(uv_loop_close(&world->loop), 0);
	mem_free(world);
}

static void
ask(struct world *world, unsigned port, const char *path,
    const struct http_ask *how, struct http_call **ret)
{
	struct http_ask copy = *how;
	char url[128];
	struct diag diag = { 0 };

	IGNORE_RESULT(snprintf(url, sizeof(url), "http://127.0.0.1:%u%s", port,
	    path));
	copy.url = url;
	copy.fn = on_reply;
	copy.owner = world;
	assert_int_equal(http_call(world->client, &copy, ret, &diag), OK);
}

static void
wait_replies(struct world *world, size_t n)
{
	world->wanted = n;
	IGNORE_RESULT(uv_run(&world->loop, UV_RUN_DEFAULT));
	assert_int_equal(world->n_seen, n);
}

static unsigned
port_of(const struct world *world)
{
	return http_server_port(world->server);
}

/* -- a bare server -------------------------------------------------------- */

struct bare {
	pthread_t thread;
	int fd;
	unsigned port;
	const char *head; /* said once, or NULL */
	const char *answer; /* NULL: never */
	size_t times; /* how often the answer is said; 0 = once */
	char request[2048];
};

static void *
bare_main(void *arg)
{
	struct bare *bare = arg;
	int fd = accept(bare->fd, NULL, NULL);
	struct diag diag;
	char piece[512];
	size_t i;

	if (fd < 0)
		return NULL;
	IGNORE_RESULT(read(fd, bare->request, sizeof(bare->request) - 1));
	if (bare->head != NULL)
		IGNORE_RESULT(file_write_all(fd, bare->head, strlen(bare->head),
		    &diag));
	for (i = 0; bare->answer != NULL && i < MAX(bare->times, 1); i++)
		if (file_write_all(fd, bare->answer, strlen(bare->answer),
		    &diag) != OK)
			break;
	while (bare->answer == NULL && read(fd, piece, sizeof(piece)) > 0)
		;
	close(fd);
	return NULL;
}

static void
bare_start(struct bare *bare)
{
	struct sockaddr_in address = { .sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t len = sizeof(address);

	bare->fd = socket(AF_INET, SOCK_STREAM, 0);
	assert_int_equal(bind(bare->fd, (struct sockaddr *)&address, len), 0);
	assert_int_equal(listen(bare->fd, 1), 0);
	assert_int_equal(getsockname(bare->fd, (struct sockaddr *)&address,
	    &len), 0);
	bare->port = ntohs(address.sin_port);
	assert_int_equal(pthread_create(&bare->thread, NULL, bare_main, bare),
	    0);
}

static void
bare_end(struct bare *bare)
{
	IGNORE_RESULT(shutdown(bare->fd, SHUT_RDWR));
	assert_int_equal(pthread_join(bare->thread, NULL), 0);
	close(bare->fd);
}

/* One request to it; the reply is world->seen[0]. */
static void
ask_bare(struct world *world, struct bare *bare, const struct http_ask *how)
{
	signal(SIGPIPE, SIG_IGN);
	bare_start(bare);
	ask(world, bare->port, "/", how, NULL);
	wait_replies(world, 1);
	bare_end(bare);
}

/* -- tests ---------------------------------------------------------------- */

static void
a_request_is_answered(void **state)
{
	struct world *world = world_new();

	UNUSED(state);
	ask(world, port_of(world), "/echo/a", &(struct http_ask){ 0 }, NULL);
	wait_replies(world, 1);
	assert_int_equal(world->seen[0].e, OK);
	assert_int_equal(world->seen[0].status, 200);
	assert_string_equal(world->seen[0].body, "GET a ");
	assert_string_equal(world->seen[0].type, "application/json");
	assert_string_equal(world->seen[0].text, "");
	world_free(world);
}

static void
what_is_too_late_is_not_sent(void **state)
{
	struct world *world = world_new();
	int64_t now = clock_boot_ns();

	UNUSED(state);
	ask(world, port_of(world), "/echo/a",
	    &(struct http_ask){ .until_ns = now }, NULL);
	wait_replies(world, 1);
	assert_int_equal(world->seen[0].e, ERR_CANCELLED);
	assert_int_equal(world->seen[0].status, 0);
	assert_non_null(strstr(world->seen[0].text, "deadline"));
	ask(world, port_of(world), "/echo/a",
	    &(struct http_ask){ .until_ns = now + 60 * NS_PER_S }, NULL);
	wait_replies(world, 2);
	assert_int_equal(world->seen[1].e, OK);
	world_free(world);
}

static void
a_body_is_posted_and_a_method_may_be_named(void **state)
{
	struct world *world = world_new();

	UNUSED(state);
	ask(world, port_of(world), "/echo/b",
	    &(struct http_ask){ .body = STR("a\0b") }, NULL);
	wait_replies(world, 1);
	assert_int_equal(world->seen[0].len, strlen("POST b ") + 3);
	ask(world, port_of(world), "/echo/b",
	    &(struct http_ask){ .body = STR("x"), .method = "PUT" }, NULL);
	wait_replies(world, 2);
	assert_string_equal(world->seen[1].body, "PUT b x");
	world_free(world);
}

static void
an_error_status_is_an_answer(void **state)
{
	struct world *world = world_new();

	UNUSED(state);
	ask(world, port_of(world), "/nothing", &(struct http_ask){ 0 }, NULL);
	wait_replies(world, 1);
	assert_int_equal(world->seen[0].e, OK);
	assert_int_equal(world->seen[0].status, 404);
	world_free(world);
}

static void
many_requests_fly_at_once(void **state)
{
	struct world *world = world_new();
	size_t i;

	UNUSED(state);
	for (i = 0; i < REPLIES_MAX; i++)
		ask(world, port_of(world), "/echo/c", &(struct http_ask){ 0 },
		    NULL);
	wait_replies(world, REPLIES_MAX);
	for (i = 0; i < REPLIES_MAX; i++)
		assert_int_equal(world->seen[i].status, 200);
	world_free(world);
}

static void
there_is_a_limit_of_calls_in_flight(void **state)
{
	struct world *world = world_new();
	struct http_ask how = { .url = "http://127.0.0.1:1/", .fn = on_reply,
		.owner = world };
	struct diag diag = { 0 };
	size_t i;

	UNUSED(state);
	for (i = 0; i < HTTP_CALLS_MAX; i++)
		assert_int_equal(http_call(world->client, &how, NULL, &diag),
		    OK);
	assert_int_equal(http_call(world->client, &how, NULL, &diag), ERR_BUSY);
	world_free(world);
}

static void
an_answer_that_is_too_long_is_cut_off(void **state)
{
	struct world *world = world_new();
	struct bare endless = { .head = "HTTP/1.0 200 OK\r\n\r\n",
		.answer = "0123456789012345678901234567890123456789", .times = 100000 };

	UNUSED(state);
	ask(world, port_of(world), "/large",
	    &(struct http_ask){ .reply_max = 9999 }, NULL);
	wait_replies(world, 1);
	assert_int_equal(world->seen[0].e, ERR_LIMIT);
	assert_string_equal(world->seen[0].text, "the response is too large");
	ask(world, port_of(world), "/large",
	    &(struct http_ask){ .reply_max = 10000 }, NULL);
	wait_replies(world, 2);
	assert_int_equal(world->seen[1].e, OK);
	assert_int_equal(world->seen[1].len, 10000);
	world->n_seen = 0;
	ask_bare(world, &endless, &(struct http_ask){ .reply_max = 5000 });
	assert_int_equal(world->seen[0].e, ERR_LIMIT);
	world_free(world);
}

static void
headers_have_a_limit_too(void **state)
{
	struct world *world = world_new();
	struct bare bare = { .head = "HTTP/1.1 200 OK\r\n",
		.answer = "X-Long: 0123456789012345678901234567890123456789\r\n",
		.times = 10000 };

	UNUSED(state);
	ask_bare(world, &bare, &(struct http_ask){ 0 });
	assert_int_equal(world->seen[0].e, ERR_LIMIT);
	world_free(world);
}

static void
a_server_that_says_nothing_is_given_up(void **state)
{
	struct world *world = world_new();
	struct bare bare = { 0 };

	UNUSED(state);
	ask_bare(world, &bare, &(struct http_ask){ .timeout_ms = 100 });
	assert_int_equal(world->seen[0].e, ERR_TIMEOUT);
	assert_int_equal(world->seen[0].status, 0);
	assert_true(world->seen[0].text[0] != '\0');
	world_free(world);
}

static void
garbage_is_an_error(void **state)
{
	struct world *world = world_new();
	struct bare bare = { .answer = "ceci n'est pas HTTP\r\n" };

	UNUSED(state);
	ask_bare(world, &bare, &(struct http_ask){ 0 });
	assert_int_equal(world->seen[0].e, ERR_IO);
	world_free(world);
}

static void
a_redirect_is_not_followed(void **state)
{
	struct world *world = world_new();
	struct bare bare = { .answer = "HTTP/1.1 302 Found\r\nLocation: "
		"http://127.0.0.1:1/\r\nETag:  \"v1\" \r\n"
		"Content-Length: 0\r\n\r\n" };
	static const char *const headers[] = { "X-One: 1", NULL };

	UNUSED(state);
	ask_bare(world, &bare, &(struct http_ask){ .headers = headers });
	assert_int_equal(world->seen[0].e, OK);
	assert_int_equal(world->seen[0].status, 302);
	assert_string_equal(world->seen[0].etag, "\"v1\"");
	assert_non_null(strstr(bare.request, "\r\nX-One: 1\r\n"));
	world_free(world);
}

static void
the_environment_names_no_proxy(void **state)
{
	struct world *world;

	UNUSED(state);
	assert_int_equal(setenv("http_proxy", "http://127.0.0.1:1", 1), 0);
	assert_int_equal(setenv("no_proxy", "", 1), 0);
	world = world_new();
	ask(world, port_of(world), "/echo/d", &(struct http_ask){ 0 }, NULL);
	wait_replies(world, 1);
	assert_int_equal(world->seen[0].e, OK);
	world_free(world);
}

static void
other_schemes_are_refused(void **state)
{
	static const char *const urls[] = { "file:///etc/passwd", "", "ftp://x/",
		"127.0.0.1:80", "gopher://x", "http:/x", "http://[x" };
	struct world *world = world_new();
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(urls); i++) {
		struct http_ask how = { .url = urls[i], .fn = on_reply,
			.owner = world };
		struct diag diag = { 0 };

		if (http_call(world->client, &how, NULL, &diag) == OK) {
			wait_replies(world, 1); /* found out later */
			assert_int_equal(world->seen[0].e, ERR_IO);
			world->n_seen = 0;
			continue;
		}
		assert_int_equal(diag.code, ERR_INVAL);
	}
	world_free(world);
}

static void
a_cancelled_call_is_never_heard_of(void **state)
{
	struct world *world = world_new();
	struct http_call *call;

	UNUSED(state);
	ask(world, port_of(world), "/echo/gone", &(struct http_ask){ 0 },
	    &call);
	http_call_cancel(call);
	ask(world, port_of(world), "/echo/stays", &(struct http_ask){ 0 },
	    &call);
	wait_replies(world, 1);
	assert_string_equal(world->seen[0].body, "GET stays ");
	world_free(world);
}

static void
a_callback_may_free_the_client(void **state)
{
	struct world *world = world_new();
	size_t i;

	UNUSED(state);
	world->free_in_callback = true;
	for (i = 0; i < 5; i++)
		ask(world, port_of(world), "/echo/e", &(struct http_ask){ 0 },
		    NULL);
	wait_replies(world, 1);
	world_free(world);
}

static void
answers_may_come_later(void **state)
{
	struct world *world = world_new();
	size_t i;

	UNUSED(state);
	for (i = 0; i < 10; i++)
		ask(world, port_of(world), "/later/x", &(struct http_ask){ 0 },
		    NULL);
	wait_replies(world, 10);
	for (i = 0; i < 10; i++)
		assert_string_equal(world->seen[i].body, "x");
	world_free(world);
}

static void
who_waits_when_the_server_stops_is_told(void **state)
{
	struct world *world = world_new();

	UNUSED(state);
	ask(world, port_of(world), "/later/x", &(struct http_ask){ 0 }, NULL);
	world->later_wanted = 1;
	IGNORE_RESULT(uv_run(&world->loop, UV_RUN_DEFAULT));
	assert_int_equal(world->n_seen, 0);
	http_server_free(world->server);
	world->server = NULL;
	wait_replies(world, 1);
	assert_true(world->seen[0].status == 503 || world->seen[0].e == ERR_IO);
	world_free(world);
}

static void
who_asked_may_be_gone_by_then(void **state)
{
	struct world *world = world_new();
	struct http_call *call;

	UNUSED(state);
	ask(world, port_of(world), "/later/x", &(struct http_ask){ 0 }, &call);
	world->later_wanted = 1;
	IGNORE_RESULT(uv_run(&world->loop, UV_RUN_DEFAULT));
	http_call_cancel(call);
	ask(world, port_of(world), "/later/y", &(struct http_ask){ 0 }, NULL);
	wait_replies(world, 1);
	assert_string_equal(world->seen[0].body, "y");
	world_free(world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_request_is_answered),
		cmocka_unit_test(what_is_too_late_is_not_sent),
		cmocka_unit_test(a_body_is_posted_and_a_method_may_be_named),
		cmocka_unit_test(an_error_status_is_an_answer),
		cmocka_unit_test(many_requests_fly_at_once),
		cmocka_unit_test(there_is_a_limit_of_calls_in_flight),
		cmocka_unit_test(an_answer_that_is_too_long_is_cut_off),
		cmocka_unit_test(headers_have_a_limit_too),
		cmocka_unit_test(a_server_that_says_nothing_is_given_up),
		cmocka_unit_test(garbage_is_an_error),
		cmocka_unit_test(a_redirect_is_not_followed),
		cmocka_unit_test(the_environment_names_no_proxy),
		cmocka_unit_test(other_schemes_are_refused),
		cmocka_unit_test(a_cancelled_call_is_never_heard_of),
		cmocka_unit_test(a_callback_may_free_the_client),
		cmocka_unit_test(answers_may_come_later),
		cmocka_unit_test(who_waits_when_the_server_stops_is_told),
		cmocka_unit_test(who_asked_may_be_gone_by_then),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
