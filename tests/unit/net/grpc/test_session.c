/* Tests gRPC sessions against an in-memory client, without sockets. */
#include "memory_client.h"

#include "base/resource_limits.h"
#include "net/grpc/session.h"

struct fixture {
	struct grpc_session *session;
	struct client client;
	struct http_listener listener;
	struct client_quota calls;
	struct buf log; /* trace of handler callbacks */
	struct grpc_call *open_call; /* call awaiting a deferred response */
	unsigned woken;
};

static void
echo(struct grpc_call *call, struct str message)
{
	grpc_respond(call, message);
}

static void
hold_call(struct grpc_call *call, struct str message)
{
	struct fixture *f = call->owner;

	buf_printf(&f->log, "take:" STR_FMT " ", STR_ARG(message));
	f->open_call = call;
}

static void
last(struct grpc_call *call)
{
	buf_add_c(&((struct fixture *)call->owner)->log, "last ");
}

static void
gone(struct grpc_call *call)
{
	struct fixture *f = call->owner;

	buf_add_c(&f->log, "gone ");
	f->open_call = NULL;
}

static void
refuse(struct grpc_call *call, struct str message)
{
	UNUSED(message);
	grpc_end(call, GRPC_NOT_FOUND, "100%% \"no\"\n");
}

static const struct grpc_method methods[] = {
	{ "/t.T/Echo", HTTP_CALL, false, echo, NULL, NULL, "" },
	{ "/t.T/Keep", HTTP_CALL, false, hold_call, NULL, gone, "" },
	{ "/t.T/Refuse", HTTP_CALL, false, refuse, NULL, NULL, "" },
	{ "/t.T/Talk", HTTP_CALL, true, hold_call, last, gone, "" },
};

static void
wake(void *data)
{
	((struct fixture *)data)->woken++;
}

static void
fake_get_peer(void *data, struct http_principal *ret)
{
	UNUSED(data);
	*ret = (struct http_principal){ .same_host = true };
}

static int
setup(void **state)
{
	static const struct grpc_config config = { .methods = methods,
		.n_methods = ARRAY_LEN(methods) };
	struct fixture *f = mem_zalloc(sizeof(*f));
	const struct grpc_session_owner owner = { .config = &config,
		.listener = &f->listener,
		.calls = &f->calls,
		.wake = wake,
		.get_peer = fake_get_peer,
		.data = f };

	f->listener.loopback = true;
	f->calls = (struct client_quota){ .resource = "calls", .max = 10 };
	f->listener.config.owner = f;
	f->session = grpc_session_new(&owner);
	client_init(&f->client);
	*state = f;
	return 0;
}

static int
teardown(void **state)
{
	struct fixture *f = *state;

	grpc_session_free(f->session);
	assert_int_equal(f->calls.n, 0);
	client_fini(&f->client);
	buf_fini(&f->log);
	mem_free(f);
	return 0;
}

TEST_FIXTURE(setup, teardown);

/* Moves bytes in both directions until neither side has output. */
static void
pump(struct fixture *f)
{
	struct buf bytes = { 0 };
	bool more = true;

	while (more) {
		buf_clear(&bytes);
		client_write(&f->client, &bytes);
		more = bytes.len != 0;
		assert_true(grpc_session_read(f->session, buf_str(&bytes).p, bytes.len));
		buf_clear(&bytes);
		grpc_session_write(f->session, &bytes);
		more |= bytes.len != 0;
		if (!f->client.stalled)
			client_read(&f->client, buf_str(&bytes));
	}
	buf_fini(&bytes);
}

TEST(unary_call_completes_immediately_or_later)
{
	struct fixture *f = *state;
	struct client *client = &f->client;
	struct client_call *now = client_unary_call(client, "/t.T/Echo", STR("hello"), NULL);
	struct client_call *later = client_unary_call(client, "/t.T/Keep", STR("wait"), NULL);
	struct client_call *empty = client_unary_call(client, "/t.T/Echo", STR(""), NULL);

	pump(f);
	client_expect(now, GRPC_OK, "", "hello");
	client_expect(empty, GRPC_OK, "", "");
	assert_int_equal(later->status, -1);
	assert_int_equal(f->woken, 0);
	grpc_respond(f->open_call, STR("done"));
	assert_int_equal(f->woken, 1);
	pump(f);
	client_expect(later, GRPC_OK, "", "done");
	assert_true(later->closed);
	assert_int_equal(grpc_session_n_calls(f->session), 0);
	assert_string_equal(buf_cstr(&f->log), "take:wait ");
}

TEST(bidirectional_stream_delivers_all_messages)
{
	struct fixture *f = *state;
	struct client *client = &f->client;
	struct client_call *call = client_call_raw(client, "/t.T/Talk",
	    STR("\0\0\0\0\1a\0\0\0\0\2b"), true, NULL);

	pump(f);
	assert_string_equal(buf_cstr(&f->log), "take:a ");
	assert_int_equal(grpc_session_partial(f->session), 6);
	buf_add_c(&call->request, "c");
	client_send(client, call, STR("d"));
	pump(f);
	assert_string_equal(buf_cstr(&f->log), "take:a take:bc take:d ");
	assert_int_equal(grpc_session_partial(f->session), 0);
	assert_int_equal(grpc_send(f->open_call, STR("x")), OK);
	pump(f);
	assert_int_equal(grpc_send(f->open_call, STR("y")), OK);
	client_end(client, call);
	pump(f);
	assert_string_equal(buf_cstr(&f->log), "take:a take:bc take:d last ");
	assert_int_equal(call->response.len, 12);
	assert_false(call->closed);
	grpc_end(f->open_call, GRPC_OK, "%s", "");
	pump(f);
	assert_int_equal(call->status, GRPC_OK);
	assert_true(call->closed);
}

/* Each side is notified when the other ends the call first. */
TEST(either_side_can_end_a_stream)
{
	struct fixture *f = *state;
	struct client *client = &f->client;
	struct client_call *call = client_call_raw(client, "/t.T/Talk", STR("\0\0\0\0\1a"), true,
	    NULL);

	pump(f);
	grpc_end(f->open_call, GRPC_UNAVAILABLE, "later");
	pump(f);
	client_expect(call, GRPC_UNAVAILABLE, "later", NULL);
	assert_true(call->closed);
	assert_int_equal(call->code, NGHTTP2_NO_ERROR);
	call = client_call_raw(client, "/t.T/Talk", STR("\0\0\0\0\1b"), true, NULL);
	pump(f);
	nghttp2_submit_rst_stream(client->h2, 0, call->stream, NGHTTP2_CANCEL);
	pump(f);
	assert_string_equal(buf_cstr(&f->log), "take:a take:b gone ");
	assert_int_equal(grpc_session_n_calls(f->session), 0);
}

/* The quota is shared by all connections. */
TEST(call_quota_is_enforced)
{
	struct fixture *f = *state;
	struct client *client = &f->client;
	struct client_call *kept, *more;

	f->calls.max = 1;
	kept = client_unary_call(client, "/t.T/Keep", STR("a"), NULL);
	more = client_unary_call(client, "/t.T/Echo", STR("b"), NULL);
	pump(f);
	client_expect(more, GRPC_RESOURCE_EXHAUSTED, "too many concurrent", NULL);
	grpc_respond(f->open_call, STR("c"));
	pump(f);
	client_expect(kept, GRPC_OK, "", "c");
	more = client_unary_call(client, "/t.T/Echo", STR("d"), NULL);
	pump(f);
	client_expect(more, GRPC_OK, "", "d");
}

TEST(invalid_requests_get_error_status)
{
	static const struct {
		const char *path;
		struct client_header header;
		struct str bytes;
		enum grpc_status status;
		const char *text;
	} rows[] = {
		{ "/t.T/None", { 0 }, STR("\0\0\0\0\0"), GRPC_UNIMPLEMENTED, "unknown method" },
		{ "/t.T/Refuse", { 0 }, STR("\0\0\0\0\0"), GRPC_NOT_FOUND, "100%25 \"no\"%0A" },
		{ "/t.T/Echo", { "origin", "http://localhost" }, STR(""), GRPC_PERMISSION_DENIED,
		    "browsers" },
		{ "/t.T/Echo", { "content-type", "application/json" }, STR(""), GRPC_INTERNAL,
		    "not a gRPC" },
		{ "/t.T/Echo", { "grpc-encoding", "zstd" }, STR(""), GRPC_UNIMPLEMENTED, "gzip" },
		{ "/t.T/Echo", { 0 }, STR(""), GRPC_INTERNAL, "incomplete" },
		{ "/t.T/Echo", { 0 }, STR("\0\0\0\0\2x"), GRPC_INTERNAL, "incomplete" },
		{ "/t.T/Echo", { 0 }, STR("\0\0\0\0\0\0\0\0\0\0"), GRPC_INTERNAL, "more than one" },
		{ "/t.T/Echo", { 0 }, STR("\1\0\0\0\3abc"), GRPC_INVALID_ARGUMENT, "" },
		{ "/t.T/Echo", { 0 }, STR("\0\1\0\0\0x"), GRPC_RESOURCE_EXHAUSTED, "too long" },
		{ "/t.T/Talk", { 0 }, STR("\0\1\0\0\0x"), GRPC_RESOURCE_EXHAUSTED, "too long" },
	};
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		const struct client_header headers[] = { rows[i].header, { 0 } };
		struct client_call *call = client_call_raw(&f->client, rows[i].path, rows[i].bytes,
		    false, headers);

		pump(f);
		client_expect(call, rows[i].status, rows[i].text, NULL);
		assert_true(call->closed);
	}
	assert_int_equal(grpc_session_partial(f->session), 0);
}

TEST(gzip_message_is_decompressed)
{
	const struct client_header headers[] = { { "grpc-encoding", "gzip" }, { 0 } };
	struct fixture *f = *state;
	struct buf text = { 0 }, bytes = { 0 };
	struct client_call *call;

	buf_add_c(&text, "hello");
	gzip_compress(&text);
	client_frame(&bytes, buf_str(&text));
	bytes.data[0] = 1;
	call = client_call_raw(&f->client, "/t.T/Echo", buf_str(&bytes), false, headers);
	pump(f);
	client_expect(call, GRPC_OK, "", "hello");
	buf_fini(&text);
	buf_fini(&bytes);
}

/* The sizes are Envoy's first discovery request and a full flow-control window. */
TEST(long_messages_pass_in_both_directions)
{
	static const size_t sizes[] = { 57700, 1 << 20 };
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
		char *text = mem_zalloc(sizes[i] + 1);
		struct client_call *call;

		memset(text, 'x', sizes[i]);
		call = client_unary_call(&f->client, "/t.T/Echo", str_from_c(text), NULL);
		pump(f);
		client_expect(call, GRPC_OK, "", text);
		mem_free(text);
	}
}

TEST(expired_call_gets_deadline_exceeded)
{
	const struct client_header in_time[] = { { "grpc-timeout", "200m" }, { 0 } };
	struct fixture *f = *state;
	struct client *client = &f->client;
	struct client_call *late = client_unary_call(client, "/t.T/Keep", STR("a"), in_time);
	struct client_call *slow = client_call_raw(client, "/t.T/Echo", STR("\0\0\0"), true, NULL);
	struct client_call *quiet = client_call_raw(client, "/t.T/Talk", STR("\0\0\0\0\1b"), true,
	    NULL);
	int64_t now_ns;

	pump(f);
	now_ns = clock_mono_ns();
	assert_true(grpc_session_poll(f->session, now_ns + NS_PER_S));
	pump(f);
	client_expect(late, GRPC_DEADLINE_EXCEEDED, "deadline", NULL);
	assert_false(slow->closed);
	assert_true(grpc_session_poll(f->session,
	    now_ns + NS_PER_S + LIMIT_MESSAGE_MS * NS_PER_MS));
	pump(f);
	client_expect(slow, GRPC_DEADLINE_EXCEEDED, "timed out", NULL);
	assert_false(quiet->closed);
	assert_string_equal(buf_cstr(&f->log), "take:a take:b gone ");
}

TEST(unread_output_is_limited)
{
	struct fixture *f = *state;
	char *text = mem_zalloc(LIMIT_UNREAD_BYTES / 4);
	struct str message = str_from(text, LIMIT_UNREAD_BYTES / 4);
	unsigned n = 0;

	client_call_raw(&f->client, "/t.T/Talk", STR("\0\0\0\0\1a"), true, NULL);
	pump(f);
	f->client.stalled = true;
	while (grpc_send(f->open_call, message) == OK) {
		pump(f);
		assert_true(++n < 10);
	}
	assert_true(grpc_session_poll(f->session, clock_mono_ns()));
	assert_false(grpc_session_poll(f->session,
	    clock_mono_ns() + (LIMIT_WRITE_MS + 1) * NS_PER_MS));
	mem_free(text);
}

/* Throttling one call must not affect the others. */
TEST(throttled_call_gets_backpressure)
{
	struct fixture *f = *state;
	struct client *client = &f->client;
	struct client_call *call = client_call_raw(client, "/t.T/Talk", STR("\0\0\0\0\1a"), true,
	    NULL);
	struct client_call *other;
	struct str text = str_from(mem_zalloc(3 << 20), 3 << 20);

	pump(f);
	grpc_throttle(f->open_call);
	client_send(client, call, text);
	pump(f);
	assert_true(call->request.len > 1 << 20);
	other = client_unary_call(client, "/t.T/Echo", STR("hello"), NULL);
	pump(f);
	client_expect(other, GRPC_OK, "", "hello");
	assert_true(grpc_session_poll(f->session, clock_mono_ns()));
	pump(f);
	assert_int_equal(call->request.len, 0);
	assert_int_equal(grpc_session_partial(f->session), 0);
	mem_free((char *)text.p);
}

TEST(stop_cancels_calls_and_sends_goaway)
{
	struct fixture *f = *state;
	struct client_call *call = client_unary_call(&f->client, "/t.T/Keep", STR("a"), NULL);

	pump(f);
	grpc_session_stop(f->session);
	pump(f);
	client_expect(call, GRPC_UNAVAILABLE, "stopping", NULL);
	assert_true(f->client.got_goaway);
	assert_string_equal(buf_cstr(&f->log), "take:a gone ");
}

TEST(http1_request_ends_session)
{
	static const char other[] = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n";
	struct fixture *f = *state;

	assert_false(grpc_session_is_established(f->session));
	assert_false(grpc_session_read(f->session, other, strlen(other)));
}

/* Otherwise an unauthenticated client could hold a stream forever. */
TEST(incomplete_headers_time_out)
{
	enum { FRAME_HEAD = 9, FLAGS = 4 };
	struct fixture *f = *state;
	struct buf bytes = { 0 };

	pump(f);
	(void)client_unary_call(&f->client, "/t.T/Echo", STR("hello"), NULL);
	client_write(&f->client, &bytes);
	bytes.data[FLAGS] &= (char)~NGHTTP2_FLAG_END_HEADERS;
	assert_true(grpc_session_read(f->session, bytes.data,
	    FRAME_HEAD + ((size_t)(unsigned char)bytes.data[1] << 8) +
		(unsigned char)bytes.data[2]));
	assert_int_equal(grpc_session_n_calls(f->session), 1);
	assert_true(grpc_session_poll(f->session,
	    clock_mono_ns() + 2 * LIMIT_MESSAGE_MS * NS_PER_MS));
	buf_clear(&bytes);
	grpc_session_write(f->session, &bytes);
	assert_int_equal(grpc_session_n_calls(f->session), 0);
	buf_fini(&bytes);
}
