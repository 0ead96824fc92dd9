/* Tests the HTTP client against Regent's server on one loop and against a
 * scripted raw socket. */
#include <arpa/inet.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/http/http.h"
#include "unit/harness.h"

enum { REPLIES_MAX = 64 };

struct fixture {
	uv_loop_t loop;
	struct http_server *server;
	struct http_client *client;
	struct result {
		enum err e;
		unsigned status, retry_after_s;
		char type[64], etag[64], body[256], text[256];
		size_t len;
	} results[REPLIES_MAX];
	size_t n_results, wanted;
	size_t streamed;
	bool free_in_callback;
	size_t n_later, later_wanted;
	uv_timer_t *reply_timer; /* Of the latest deferred request. */
};

static void
echo(void *owner, const struct http_request *request, struct http_response *response)
{
	UNUSED(owner);
	buf_printf(&response->body, "%s %s ", request->method, request->rest);
	buf_add_str(&response->body, request->body);
}

static void
serve_large(void *owner, const struct http_request *request, struct http_response *response)
{
	size_t i;

	UNUSED(owner);
	UNUSED(request);
	for (i = 0; i < 1000; i++)
		buf_add_c(&response->body, "0123456789");
}

/* A response that is completed by a timer. */
struct delay {
	uv_timer_t timer;
	struct http_deferred *later;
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
	struct http_response response;

	http_response_init(&response);
	buf_add_str(&response.body, buf_str(&delay->text));
	http_deferred_complete(delay->later, &response);
	uv_close((uv_handle_t *)timer, delay_closed);
}

static void
serve_later(void *owner, const struct http_request *request, struct http_response *response)
{
	struct delay *delay = mem_zalloc(sizeof(*delay));
	struct fixture *f = owner;

	buf_add_c(&response->body, "ignored");
	delay->later = http_defer(request);
	buf_add_c(&delay->text, request->rest);
	assert_int_equal(uv_timer_init(&f->loop, &delay->timer), 0);
	delay->timer.data = delay;
	uv_timer_start(&delay->timer, delay_over, 20, 0);
	f->reply_timer = &delay->timer;
	f->n_later++;
	if (f->n_later == f->later_wanted)
		uv_stop(&f->loop);
}

static const struct http_route routes[] = {
	{ "GET", "/later/*", HTTP_PUBLIC, serve_later, "" },
	{ "POST", "/echo/*", HTTP_PUBLIC, echo, "" },
	{ "GET", "/echo/*", HTTP_PUBLIC, echo, "" },
	{ "PUT", "/echo/*", HTTP_PUBLIC, echo, "" },
	{ "GET", "/large", HTTP_PUBLIC, serve_large, "" },
};

static void
copy_text(char *out, size_t size, struct str s)
{
	(void)snprintf(out, size, STR_FMT, (int)MIN(s.len, size - 1), s.p);
}

static void
on_reply(void *owner, const struct http_reply *reply)
{
	struct fixture *f = owner;
	struct result *result = &f->results[f->n_results++];

	result->e = reply->e;
	result->status = reply->status;
	result->retry_after_s = reply->retry_after_s;
	result->len = reply->body.len;
	copy_text(result->type, sizeof(result->type), reply->content_type);
	copy_text(result->etag, sizeof(result->etag), reply->etag);
	copy_text(result->body, sizeof(result->body), reply->body);
	copy_text(result->text, sizeof(result->text), str_from_c(reply->text));
	if (f->free_in_callback) {
		http_client_free(f->client);
		f->client = NULL;
	}
	if (f->n_results == f->wanted)
		uv_stop(&f->loop);
}

static struct fixture *
fixture_new(void)
{
	struct fixture *f = mem_zalloc(sizeof(*f));
	struct http_config config = { .listener.address = "127.0.0.1:0",
		.routes = routes,
		.n_routes = ARRAY_LEN(routes),
		.listener.owner = f };
	struct diag diag = { 0 };

	assert_int_equal(uv_loop_init(&f->loop), 0);
	assert_int_equal(http_server_new(&f->loop, &config, &f->server, &diag), OK);
	f->client = http_client_new(&f->loop);
	return f;
}

static void
fixture_free(struct fixture *f)
{
	http_client_free(f->client);
	http_server_free(f->server);
	(void)uv_run(&f->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&f->loop), 0);
	mem_free(f);
}

static void
send_request(struct fixture *f, unsigned port, const char *path,
    const struct http_call_options *options, struct http_call **ret)
{
	struct http_call_options copy = *options;
	char url[128];
	struct diag diag = { 0 };

	(void)snprintf(url, sizeof(url), "http://127.0.0.1:%u%s", port, path);
	copy.url = url;
	copy.fn = on_reply;
	copy.owner = f;
	assert_int_equal(http_call(f->client, &copy, ret, &diag), OK);
}

static void
wait_replies(struct fixture *f, size_t n)
{
	f->wanted = n;
	(void)uv_run(&f->loop, UV_RUN_DEFAULT);
	assert_int_equal(f->n_results, n);
}

static unsigned
server_port(const struct fixture *f)
{
	return http_server_port(f->server);
}

/* -- Scripted server ------------------------------------------------------- */

struct raw_server {
	pthread_t thread;
	int fd;
	unsigned port;
	const char *head; /* sent once, or NULL */
	const char *response; /* NULL never responds */
	size_t times; /* repetitions of `response`; 0 means once */
	char request[2048];
};

static void *
raw_main(void *arg)
{
	struct raw_server *raw = arg;
	int fd = accept(raw->fd, NULL, NULL);
	struct diag diag;
	char chunk[512];
	size_t i;

	if (fd < 0)
		return NULL;
	IGNORE_RESULT(read(fd, raw->request, sizeof(raw->request) - 1));
	if (raw->head != NULL)
		(void)file_write_all(fd, raw->head, strlen(raw->head), &diag);
	for (i = 0; raw->response != NULL && i < MAX(raw->times, 1); i++)
		if (file_write_all(fd, raw->response, strlen(raw->response), &diag) != OK)
			break;
	while (raw->response == NULL && read(fd, chunk, sizeof(chunk)) > 0)
		;
	close(fd);
	return NULL;
}

static void
raw_start(struct raw_server *raw)
{
	struct sockaddr_in address = { .sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t len = sizeof(address);

	raw->fd = socket(AF_INET, SOCK_STREAM, 0);
	assert_int_equal(bind(raw->fd, (struct sockaddr *)&address, len), 0);
	assert_int_equal(listen(raw->fd, 1), 0);
	assert_int_equal(getsockname(raw->fd, (struct sockaddr *)&address, &len), 0);
	raw->port = ntohs(address.sin_port);
	assert_int_equal(pthread_create(&raw->thread, NULL, raw_main, raw), 0);
}

static void
raw_stop(struct raw_server *raw)
{
	(void)shutdown(raw->fd, SHUT_RDWR);
	assert_int_equal(pthread_join(raw->thread, NULL), 0);
	close(raw->fd);
}

/* Sends one request to the scripted server and waits for the reply. */
static void
request_raw(struct fixture *f, struct raw_server *raw, const struct http_call_options *options)
{
	signal(SIGPIPE, SIG_IGN);
	raw_start(raw);
	send_request(f, raw->port, "/", options, NULL);
	wait_replies(f, 1);
	raw_stop(raw);
}

/* -- Tests ----------------------------------------------------------------- */

TEST(get_returns_status_and_body)
{
	struct fixture *f = fixture_new();

	send_request(f, server_port(f), "/echo/a", &(struct http_call_options){ 0 }, NULL);
	wait_replies(f, 1);
	assert_int_equal(f->results[0].e, OK);
	assert_int_equal(f->results[0].status, 200);
	assert_string_equal(f->results[0].body, "GET a ");
	assert_string_equal(f->results[0].type, "application/json");
	assert_string_equal(f->results[0].text, "");
	fixture_free(f);
}

TEST(request_past_deadline_is_not_sent)
{
	struct fixture *f = fixture_new();
	int64_t now = clock_boot_ns();

	send_request(f, server_port(f), "/echo/a", &(struct http_call_options){ .until_ns = now },
	    NULL);
	wait_replies(f, 1);
	assert_int_equal(f->results[0].e, ERR_CANCELLED);
	assert_int_equal(f->results[0].status, 0);
	assert_non_null(strstr(f->results[0].text, "deadline"));
	send_request(f, server_port(f), "/echo/a",
	    &(struct http_call_options){ .until_ns = now + 60 * NS_PER_S }, NULL);
	wait_replies(f, 2);
	assert_int_equal(f->results[1].e, OK);
	fixture_free(f);
}

TEST(body_defaults_to_post)
{
	struct fixture *f = fixture_new();

	send_request(f, server_port(f), "/echo/b",
	    &(struct http_call_options){ .body = STR("a\0b") }, NULL);
	wait_replies(f, 1);
	assert_int_equal(f->results[0].len, strlen("POST b ") + 3);
	send_request(f, server_port(f), "/echo/b",
	    &(struct http_call_options){ .body = STR("x"), .method = "PUT" }, NULL);
	wait_replies(f, 2);
	assert_string_equal(f->results[1].body, "PUT b x");
	fixture_free(f);
}

TEST(error_status_is_not_a_transport_error)
{
	struct fixture *f = fixture_new();

	send_request(f, server_port(f), "/nothing", &(struct http_call_options){ 0 }, NULL);
	wait_replies(f, 1);
	assert_int_equal(f->results[0].e, OK);
	assert_int_equal(f->results[0].status, 404);
	fixture_free(f);
}

TEST(concurrent_requests_all_complete)
{
	struct fixture *f = fixture_new();
	size_t i;

	for (i = 0; i < REPLIES_MAX; i++)
		send_request(f, server_port(f), "/echo/c", &(struct http_call_options){ 0 }, NULL);
	wait_replies(f, REPLIES_MAX);
	for (i = 0; i < REPLIES_MAX; i++)
		assert_int_equal(f->results[i].status, 200);
	fixture_free(f);
}

TEST(too_many_calls_return_busy)
{
	struct fixture *f = fixture_new();
	struct http_call_options options = {
		.url = "http://127.0.0.1:1/", .fn = on_reply, .owner = f
	};
	struct diag diag = { 0 };
	size_t i;

	for (i = 0; i < HTTP_CALLS_MAX; i++)
		assert_int_equal(http_call(f->client, &options, NULL, &diag), OK);
	assert_int_equal(http_call(f->client, &options, NULL, &diag), ERR_BUSY);
	fixture_free(f);
}

TEST(oversized_body_returns_limit)
{
	struct fixture *f = fixture_new();
	struct raw_server endless = { .head = "HTTP/1.0 200 OK\r\n\r\n",
		.response = "0123456789012345678901234567890123456789",
		.times = 100000 };

	send_request(f, server_port(f), "/large", &(struct http_call_options){ .reply_max = 9999 },
	    NULL);
	wait_replies(f, 1);
	assert_int_equal(f->results[0].e, ERR_LIMIT);
	assert_string_equal(f->results[0].text, "the response is too large");
	send_request(f, server_port(f), "/large", &(struct http_call_options){ .reply_max = 10000 },
	    NULL);
	wait_replies(f, 2);
	assert_int_equal(f->results[1].e, OK);
	assert_int_equal(f->results[1].len, 10000);
	f->n_results = 0;
	request_raw(f, &endless, &(struct http_call_options){ .reply_max = 5000 });
	assert_int_equal(f->results[0].e, ERR_LIMIT);
	fixture_free(f);
}

TEST(oversized_headers_return_limit)
{
	struct fixture *f = fixture_new();
	struct raw_server raw = { .head = "HTTP/1.1 200 OK\r\n",
		.response = "X-Long: 0123456789012345678901234567890123456789\r\n",
		.times = 10000 };

	request_raw(f, &raw, &(struct http_call_options){ 0 });
	assert_int_equal(f->results[0].e, ERR_LIMIT);
	fixture_free(f);
}

TEST(unresponsive_server_times_out)
{
	struct fixture *f = fixture_new();
	struct raw_server raw = { 0 };

	request_raw(f, &raw, &(struct http_call_options){ .timeout_ms = 100 });
	assert_int_equal(f->results[0].e, ERR_TIMEOUT);
	assert_int_equal(f->results[0].status, 0);
	assert_true(f->results[0].text[0] != '\0');
	fixture_free(f);
}

TEST(garbage_is_an_error)
{
	struct fixture *f = fixture_new();
	struct raw_server raw = { .response = "ceci n'est pas HTTP\r\n" };

	request_raw(f, &raw, &(struct http_call_options){ 0 });
	assert_int_equal(f->results[0].e, ERR_IO);
	fixture_free(f);
}

TEST(a_redirect_is_not_followed)
{
	struct fixture *f = fixture_new();
	struct raw_server raw = { .response = "HTTP/1.1 302 Found\r\nLocation: "
					      "http://127.0.0.1:1/\r\nETag:  \"v1\" \r\n"
					      "Content-Length: 0\r\n\r\n" };
	static const char *const headers[] = { "X-One: 1", NULL };

	request_raw(f, &raw, &(struct http_call_options){ .headers = headers });
	assert_int_equal(f->results[0].e, OK);
	assert_int_equal(f->results[0].status, 302);
	assert_string_equal(f->results[0].etag, "\"v1\"");
	assert_non_null(strstr(raw.request, "\r\nX-One: 1\r\n"));
	fixture_free(f);
}

TEST(etag_that_could_inject_a_header_is_dropped)
{
	struct fixture *f = fixture_new();
	struct raw_server raw = { .response = "HTTP/1.1 200 OK\r\nETag: 1\rHost: internal\r\n"
					      "Content-Length: 0\r\n\r\n" };

	request_raw(f, &raw, &(struct http_call_options){ 0 });
	assert_string_equal(f->results[0].etag, "");
	fixture_free(f);
}

TEST(proxy_environment_is_ignored)
{
	struct fixture *f;

	assert_int_equal(setenv("http_proxy", "http://127.0.0.1:1", 1), 0);
	assert_int_equal(setenv("no_proxy", "", 1), 0);
	f = fixture_new();
	send_request(f, server_port(f), "/echo/d", &(struct http_call_options){ 0 }, NULL);
	wait_replies(f, 1);
	assert_int_equal(f->results[0].e, OK);
	fixture_free(f);
}

TEST(other_schemes_are_refused)
{
	static const char *const urls[] = { "file:///etc/passwd", "", "ftp://x/", "127.0.0.1:80",
		"gopher://x", "http:/x", "http://[x" };
	struct fixture *f = fixture_new();
	size_t i;

	for (i = 0; i < ARRAY_LEN(urls); i++) {
		struct http_call_options options = { .url = urls[i], .fn = on_reply, .owner = f };
		struct diag diag = { 0 };

		if (http_call(f->client, &options, NULL, &diag) == OK) {
			wait_replies(f, 1); /* libcurl fails asynchronously. */
			assert_int_equal(f->results[0].e, ERR_IO);
			f->n_results = 0;
			continue;
		}
		assert_int_equal(diag.code, ERR_INVAL);
	}
	fixture_free(f);
}

TEST(canceled_call_gets_no_callback)
{
	struct fixture *f = fixture_new();
	struct http_call *call;

	send_request(f, server_port(f), "/echo/gone", &(struct http_call_options){ 0 }, &call);
	http_call_cancel(call);
	send_request(f, server_port(f), "/echo/stays", &(struct http_call_options){ 0 }, &call);
	wait_replies(f, 1);
	assert_string_equal(f->results[0].body, "GET stays ");
	fixture_free(f);
}

TEST(a_callback_may_free_the_client)
{
	struct fixture *f = fixture_new();
	size_t i;

	f->free_in_callback = true;
	for (i = 0; i < 5; i++)
		send_request(f, server_port(f), "/echo/e", &(struct http_call_options){ 0 }, NULL);
	wait_replies(f, 1);
	fixture_free(f);
}

static void
on_data(void *owner, struct str data)
{
	struct fixture *f = owner;

	assert_int_equal(f->n_results, 0);
	f->streamed += data.len;
	if (f->free_in_callback)
		on_reply(f,
		    &(struct http_reply){
			.text = "", .body = data, .content_type = STR(""), .etag = STR("") });
}

TEST(stream_is_not_limited_in_size)
{
	struct fixture *f = fixture_new();

	request_raw(f,
	    &(struct raw_server){
		.head = "HTTP/1.1 200 OK\r\n\r\n", .response = "0123456789", .times = 1000 },
	    &(struct http_call_options){ .data = on_data, .reply_max = 100 });
	assert_int_equal(f->results[0].e, OK);
	assert_int_equal(f->results[0].len, 0);
	assert_int_equal(f->streamed, 10000);
	fixture_free(f);
}

TEST(open_stream_delivers_and_may_free_the_client)
{
	struct fixture *f = fixture_new();

	f->free_in_callback = true;
	request_raw(f, &(struct raw_server){ .head = "HTTP/1.1 200 OK\r\n\r\nevent" },
	    &(struct http_call_options){ .data = on_data, .exclusive = true });
	assert_string_equal(f->results[0].body, "event");
	fixture_free(f);
}

TEST(silent_stream_times_out_with_its_status)
{
	struct fixture *f = fixture_new();

	request_raw(f, &(struct raw_server){ .head = "HTTP/1.1 200 OK\r\n\r\n" },
	    &(struct http_call_options){ .data = on_data,
		.access = &(struct http_access){ .silence_s = 3 },
		.timeout_ms = 3600 * 1000 });
	assert_int_equal(f->results[0].e, ERR_TIMEOUT);
	assert_int_equal(f->results[0].status, 200);
	fixture_free(f);
}

TEST(refused_stream_has_body_and_retry_after)
{
	struct fixture *f = fixture_new();

	request_raw(f,
	    &(struct raw_server){ .response = "HTTP/1.1 429 Busy\r\nRetry-After: 7\r\n\r\nlater" },
	    &(struct http_call_options){ .data = on_data });
	assert_int_equal(f->streamed, 0);
	assert_int_equal(f->results[0].retry_after_s, 7);
	assert_string_equal(f->results[0].body, "later");
	fixture_free(f);
}

TEST(deferred_responses_arrive)
{
	struct fixture *f = fixture_new();
	size_t i;

	for (i = 0; i < 10; i++)
		send_request(f, server_port(f), "/later/x", &(struct http_call_options){ 0 }, NULL);
	wait_replies(f, 10);
	for (i = 0; i < 10; i++)
		assert_string_equal(f->results[i].body, "x");
	fixture_free(f);
}

TEST(server_stop_fails_deferred_requests)
{
	struct fixture *f = fixture_new();

	send_request(f, server_port(f), "/later/x", &(struct http_call_options){ 0 }, NULL);
	f->later_wanted = 1;
	(void)uv_run(&f->loop, UV_RUN_DEFAULT);
	assert_int_equal(f->n_results, 0);
	/* On a busy machine, the reply could otherwise overtake the stop. */
	uv_timer_stop(f->reply_timer);
	http_server_free(f->server);
	f->server = NULL;
	wait_replies(f, 1);
	delay_over(f->reply_timer);
	assert_true(f->results[0].status == 503 || f->results[0].e == ERR_IO);
	fixture_free(f);
}

TEST(deferred_response_survives_disconnect)
{
	struct fixture *f = fixture_new();
	struct http_call *call;

	send_request(f, server_port(f), "/later/x", &(struct http_call_options){ 0 }, &call);
	f->later_wanted = 1;
	(void)uv_run(&f->loop, UV_RUN_DEFAULT);
	http_call_cancel(call);
	send_request(f, server_port(f), "/later/y", &(struct http_call_options){ 0 }, NULL);
	wait_replies(f, 1);
	assert_string_equal(f->results[0].body, "y");
	fixture_free(f);
}
