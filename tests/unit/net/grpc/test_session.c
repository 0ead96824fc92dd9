/* gRPC between a client and a session, whose bytes are carried by hand. */
#include "client.h"

#include "base/limit.h"
#include "net/grpc/session.h"

struct world {
	struct grpc_session *session;
	struct client client;
	struct http_door door;
	struct client_quota calls;
	struct buf log; /* what methods saw */
	struct grpc_call *kept; /* answered later */
	unsigned woken;
};

static void
echo(struct grpc_call *call, struct str message)
{
	grpc_answer(call, message);
}

static void
keep(struct grpc_call *call, struct str message)
{
	struct world *world = call->owner;

	buf_printf(&world->log, "take:" STR_FMT " ", STR_ARG(message));
	world->kept = call;
}

static void
last(struct grpc_call *call)
{
	buf_add_c(&((struct world *)call->owner)->log, "last ");
}

static void
gone(struct grpc_call *call)
{
	struct world *world = call->owner;

	buf_add_c(&world->log, "gone ");
	world->kept = NULL;
}

static void
refuse(struct grpc_call *call, struct str message)
{
	UNUSED(message);
	grpc_end(call, GRPC_NOT_FOUND, "100%% \"no\"\n");
}

static const struct grpc_method methods[] = {
	{ "/t.T/Echo", HTTP_CALLER, false, echo, NULL, NULL, "" },
	{ "/t.T/Keep", HTTP_CALLER, false, keep, NULL, gone, "" },
	{ "/t.T/Refuse", HTTP_CALLER, false, refuse, NULL, NULL, "" },
	{ "/t.T/Talk", HTTP_CALLER, true, keep, last, gone, "" },
};

static void
wake(void *data)
{
	((struct world *)data)->woken++;
}

static void
who(void *data, struct str authorization, struct http_who *ret)
{
	UNUSED(data);
	UNUSED(authorization);
	*ret = (struct http_who){ .here = true };
}

static int
setup(void **state)
{
	static const struct grpc_config config = { .methods = methods,
		.n_methods = ARRAY_LEN(methods) };
	struct world *world = mem_zalloc(sizeof(*world));
	const struct grpc_session_owner owner = { .config = &config,
		.door = &world->door, .calls = &world->calls, .wake = wake,
		.who = who, .data = world };

	world->door.loopback = true;
	world->calls = (struct client_quota){ .resource = "calls", .max = 10 };
	world->door.config.owner = world;
	world->session = grpc_session_new(&owner);
	client_init(&world->client);
	*state = world;
	return 0;
}

static int
teardown(void **state)
{
	struct world *world = *state;

	grpc_session_free(world->session);
	assert_int_equal(world->calls.n, 0);
	client_fini(&world->client);
	buf_fini(&world->log);
	mem_free(world);
	return 0;
}

/* Carries bytes to and fro until nobody has any more. */
static void
carry(struct world *world)
{
	struct buf bytes = { 0 };
	bool more = true;

	while (more) {
		buf_clear(&bytes);
		client_write(&world->client, &bytes);
		more = bytes.len != 0;
		assert_true(grpc_session_read(world->session, buf_str(&bytes).p,
		    bytes.len));
		buf_clear(&bytes);
		grpc_session_write(world->session, &bytes);
		more |= bytes.len != 0;
		if (!world->client.is_deaf)
			client_read(&world->client, buf_str(&bytes));
	}
	buf_fini(&bytes);
}

static void
a_question_is_answered_at_once_or_later(void **state)
{
	struct world *world = *state;
	struct client *client = &world->client;
	struct client_call *now = client_ask(client, "/t.T/Echo", STR("hello"),
	    NULL);
	struct client_call *later = client_ask(client, "/t.T/Keep",
	    STR("wait"), NULL);
	struct client_call *empty = client_ask(client, "/t.T/Echo", STR(""),
	    NULL);

	carry(world);
	client_expect(now, GRPC_OK, "", "hello");
	client_expect(empty, GRPC_OK, "", "");
	assert_int_equal(later->status, -1);
	assert_int_equal(world->woken, 0);
	grpc_answer(world->kept, STR("done"));
	assert_int_equal(world->woken, 1);
	carry(world);
	client_expect(later, GRPC_OK, "", "done");
	assert_true(later->closed);
	assert_int_equal(grpc_session_n_calls(world->session), 0);
	assert_string_equal(buf_cstr(&world->log), "take:wait ");
}

static void
both_sides_talk_as_long_as_they_like(void **state)
{
	struct world *world = *state;
	struct client *client = &world->client;
	struct client_call *call = client_call_raw(client, "/t.T/Talk",
	    STR("\0\0\0\0\1a\0\0\0\0\2b"), true, NULL);

	carry(world);
	assert_string_equal(buf_cstr(&world->log), "take:a ");
	assert_int_equal(grpc_session_partial(world->session), 6);
	buf_add_c(&call->said, "c");
	client_say(client, call, STR("d"));
	carry(world);
	assert_string_equal(buf_cstr(&world->log), "take:a take:bc take:d ");
	assert_int_equal(grpc_session_partial(world->session), 0);
	assert_int_equal(grpc_send(world->kept, STR("x")), OK);
	carry(world);
	assert_int_equal(grpc_send(world->kept, STR("y")), OK);
	client_end(client, call);
	carry(world);
	assert_string_equal(buf_cstr(&world->log),
	    "take:a take:bc take:d last ");
	assert_int_equal(call->heard.len, 12);
	assert_false(call->closed);
	grpc_end(world->kept, GRPC_OK, "%s", "");
	carry(world);
	assert_int_equal(call->status, GRPC_OK);
	assert_true(call->closed);
}

/* Whoever ends the call first: the other side hears of it. */
static void
a_call_may_end_before_its_client_does(void **state)
{
	struct world *world = *state;
	struct client *client = &world->client;
	struct client_call *call = client_call_raw(client, "/t.T/Talk",
	    STR("\0\0\0\0\1a"), true, NULL);

	carry(world);
	grpc_end(world->kept, GRPC_UNAVAILABLE, "later");
	carry(world);
	client_expect(call, GRPC_UNAVAILABLE, "later", NULL);
	assert_true(call->closed);
	assert_int_equal(call->code, NGHTTP2_NO_ERROR);
	call = client_call_raw(client, "/t.T/Talk", STR("\0\0\0\0\1b"), true,
	    NULL);
	carry(world);
	nghttp2_submit_rst_stream(client->h2, 0, call->stream, NGHTTP2_CANCEL);
	carry(world);
	assert_string_equal(buf_cstr(&world->log), "take:a take:b gone ");
	assert_int_equal(grpc_session_n_calls(world->session), 0);
}

/* Of all connections. */
static void
there_are_not_too_many_calls_at_once(void **state)
{
	struct world *world = *state;
	struct client *client = &world->client;
	struct client_call *kept, *more;

	world->calls.max = 1;
	kept = client_ask(client, "/t.T/Keep", STR("a"), NULL);
	more = client_ask(client, "/t.T/Echo", STR("b"), NULL);
	carry(world);
	client_expect(more, GRPC_RESOURCE_EXHAUSTED, "too many concurrent", NULL);
	grpc_answer(world->kept, STR("c"));
	carry(world);
	client_expect(kept, GRPC_OK, "", "c");
	more = client_ask(client, "/t.T/Echo", STR("d"), NULL);
	carry(world);
	client_expect(more, GRPC_OK, "", "d");
}

static void
what_cannot_be_answered_is_told_so(void **state)
{
	static const struct {
		const char *path;
		struct client_header header;
		struct str bytes;
		enum grpc_status status;
		const char *text;
	} rows[] = {
		{ "/t.T/None", { 0 }, STR("\0\0\0\0\0"), GRPC_UNIMPLEMENTED,
		    "unknown method" },
		{ "/t.T/Refuse", { 0 }, STR("\0\0\0\0\0"), GRPC_NOT_FOUND,
		    "100%25 \"no\"%0A" },
		{ "/t.T/Echo", { "origin", "http://localhost" }, STR(""),
		    GRPC_PERMISSION_DENIED, "browsers" },
		{ "/t.T/Echo", { "content-type", "application/json" }, STR(""),
		    GRPC_INTERNAL, "not a gRPC" },
		{ "/t.T/Echo", { "grpc-encoding", "zstd" }, STR(""),
		    GRPC_UNIMPLEMENTED, "gzip" },
		{ "/t.T/Echo", { 0 }, STR(""), GRPC_INTERNAL, "incomplete" },
		{ "/t.T/Echo", { 0 }, STR("\0\0\0\0\2x"), GRPC_INTERNAL,
		    "incomplete" },
		{ "/t.T/Echo", { 0 }, STR("\0\0\0\0\0\0\0\0\0\0"),
		    GRPC_INTERNAL, "more than one" },
		{ "/t.T/Echo", { 0 }, STR("\1\0\0\0\3abc"),
		    GRPC_INVALID_ARGUMENT, "" },
		{ "/t.T/Echo", { 0 }, STR("\0\1\0\0\0x"),
		    GRPC_RESOURCE_EXHAUSTED, "too long" },
		{ "/t.T/Talk", { 0 }, STR("\0\1\0\0\0x"),
		    GRPC_RESOURCE_EXHAUSTED, "too long" },
	};
	struct world *world = *state;

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		const struct client_header headers[] = { rows[i].header,
			{ 0 } };
		struct client_call *call = client_call_raw(&world->client,
		    rows[i].path, rows[i].bytes, false, headers);

		carry(world);
		client_expect(call, rows[i].status, rows[i].text, NULL);
		assert_true(call->closed);
	}
	assert_int_equal(grpc_session_partial(world->session), 0);
}

static void
a_packed_message_is_unpacked(void **state)
{
	const struct client_header headers[] = { { "grpc-encoding", "gzip" },
		{ 0 } };
	struct world *world = *state;
	struct buf text = { 0 }, bytes = { 0 };
	struct client_call *call;

	buf_add_c(&text, "hello");
	gzip_pack(&text);
	client_frame(&bytes, buf_str(&text));
	bytes.data[0] = 1;
	call = client_call_raw(&world->client, "/t.T/Echo", buf_str(&bytes),
	    false, headers);
	carry(world);
	client_expect(call, GRPC_OK, "", "hello");
	buf_fini(&text);
	buf_fini(&bytes);
}

/* As Envoy's first question for its configuration; and the longest. */
static void
long_messages_pass_in_both_directions(void **state)
{
	static const size_t sizes[] = { 57700, 1 << 20 };
	struct world *world = *state;

	for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
		char *text = mem_zalloc(sizes[i] + 1);
		struct client_call *call;

		memset(text, 'x', sizes[i]);
		call = client_ask(&world->client, "/t.T/Echo",
		    str_from_c(text), NULL);
		carry(world);
		client_expect(call, GRPC_OK, "", text);
		mem_free(text);
	}
}

static void
a_call_whose_time_is_over_ends(void **state)
{
	const struct client_header in_time[] = { { "grpc-timeout", "200m" },
		{ 0 } };
	struct world *world = *state;
	struct client *client = &world->client;
	struct client_call *late = client_ask(client, "/t.T/Keep", STR("a"),
	    in_time);
	struct client_call *slow = client_call_raw(client, "/t.T/Echo",
	    STR("\0\0\0"), true, NULL);
	struct client_call *quiet = client_call_raw(client, "/t.T/Talk",
	    STR("\0\0\0\0\1b"), true, NULL);
	int64_t now_ns;

	carry(world);
	now_ns = clock_mono_ns();
	assert_true(grpc_session_poll(world->session, now_ns + NS_PER_S));
	carry(world);
	client_expect(late, GRPC_DEADLINE_EXCEEDED, "deadline", NULL);
	assert_false(slow->closed);
	assert_true(grpc_session_poll(world->session, now_ns + NS_PER_S +
	    LIMIT_MESSAGE_MS * NS_PER_MS));
	carry(world);
	client_expect(slow, GRPC_DEADLINE_EXCEEDED, "timed out", NULL);
	assert_false(quiet->closed);
	assert_string_equal(buf_cstr(&world->log), "take:a take:b gone ");
}

static void
who_does_not_read_is_told_no_more(void **state)
{
	struct world *world = *state;
	char *text = mem_zalloc(LIMIT_ANSWER_BYTES / 4);
	struct str message = str_from(text, LIMIT_ANSWER_BYTES / 4);
	unsigned n = 0;

	client_call_raw(&world->client, "/t.T/Talk", STR("\0\0\0\0\1a"), true,
	    NULL);
	carry(world);
	world->client.is_deaf = true;
	while (grpc_send(world->kept, message) == OK) {
		carry(world);
		assert_true(++n < 10);
	}
	assert_true(grpc_session_poll(world->session, clock_mono_ns()));
	assert_false(grpc_session_poll(world->session, clock_mono_ns() +
	    (LIMIT_WRITE_MS + 1) * NS_PER_MS));
	mem_free(text);
}

/* Its other calls do not notice. */
static void
who_says_too_much_waits(void **state)
{
	struct world *world = *state;
	struct client *client = &world->client;
	struct client_call *call = client_call_raw(client, "/t.T/Talk",
	    STR("\0\0\0\0\1a"), true, NULL);
	struct client_call *other;
	struct str text = str_from(mem_zalloc(3 << 20), 3 << 20);

	carry(world);
	grpc_hold(world->kept);
	client_say(client, call, text);
	carry(world);
	assert_true(call->said.len > 1 << 20);
	other = client_ask(client, "/t.T/Echo", STR("hello"), NULL);
	carry(world);
	client_expect(other, GRPC_OK, "", "hello");
	assert_true(grpc_session_poll(world->session, clock_mono_ns()));
	carry(world);
	assert_int_equal(call->said.len, 0);
	assert_int_equal(grpc_session_partial(world->session), 0);
	mem_free((char *)text.p);
}

static void
who_stops_says_so(void **state)
{
	struct world *world = *state;
	struct client_call *call = client_ask(&world->client, "/t.T/Keep",
	    STR("a"), NULL);

	carry(world);
	grpc_session_stop(world->session);
	carry(world);
	client_expect(call, GRPC_UNAVAILABLE, "stopping", NULL);
	assert_true(world->client.gone_away);
	assert_string_equal(buf_cstr(&world->log), "take:a gone ");
}

static void
what_is_no_http_2_ends_the_session(void **state)
{
	static const char other[] = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n";
	struct world *world = *state;

	assert_false(grpc_session_has_begun(world->session));
	assert_false(grpc_session_read(world->session, other, strlen(other)));
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

/* It would keep its place for ever, whoever asks. */
static void
headers_without_an_end_have_a_time(void **state)
{
	enum { FRAME_HEAD = 9, FLAGS = 4 };
	struct world *world = *state;
	struct buf bytes = { 0 };

	carry(world);
	IGNORE_RESULT(client_ask(&world->client, "/t.T/Echo", STR("hello"), NULL));
	client_write(&world->client, &bytes);
	bytes.data[FLAGS] &= (char)~NGHTTP2_FLAG_END_HEADERS;
	assert_true(grpc_session_read(world->session, bytes.data, FRAME_HEAD +
	    ((size_t)(unsigned char)bytes.data[1] << 8) +
	    (unsigned char)bytes.data[2]));
	assert_int_equal(grpc_session_n_calls(world->session), 1);
	assert_true(grpc_session_poll(world->session, clock_mono_ns() +
	    2 * LIMIT_MESSAGE_MS * NS_PER_MS));
	buf_clear(&bytes);
	grpc_session_write(world->session, &bytes);
	assert_int_equal(grpc_session_n_calls(world->session), 0);
	buf_fini(&bytes);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(a_question_is_answered_at_once_or_later),
		CASE(both_sides_talk_as_long_as_they_like),
		CASE(a_call_may_end_before_its_client_does),
		CASE(there_are_not_too_many_calls_at_once),
		CASE(what_cannot_be_answered_is_told_so),
		CASE(a_packed_message_is_unpacked),
		CASE(long_messages_pass_in_both_directions),
		CASE(a_call_whose_time_is_over_ends),
		CASE(who_does_not_read_is_told_no_more),
		CASE(who_says_too_much_waits),
		CASE(who_stops_says_so),
		CASE(what_is_no_http_2_ends_the_session),
		CASE(headers_without_an_end_have_a_time),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
