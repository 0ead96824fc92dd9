/* KEDA's external scaler: each call ends once, with a number or with why there is none. */
#include "unit/controller/fixture.h"

#include "controller/server/keda.h"
#include "controller/server/internal.h"

#define KEY "eu/shop/deployment/checkout"
#define REFERENCE "\n\bcheckout\x12\x04shop"
#define METRICS "\n\x10" REFERENCE "\x12\x07" "desired"

static struct { /* what the client of one call sees */
	struct grpc_call call;
	unsigned n_sent;
	struct str sent; /* the last message */
	bool ended, slow;
	enum grpc_status status;
	char text[DIAG_TEXT_MAX];
} client;

/* -- in place of others ------------------------------------------------------- */

/* Something was decided meanwhile. */
static void
second(void)
{
	m.replica.revision++;
	ring();
}

static struct http_who caller;

void
grpc_who(const struct grpc_call *call, struct http_who *ret)
{
	assert_ptr_equal(call, &client.call);
	*ret = caller;
}

enum err
grpc_send(struct grpc_call *call, struct str message)
{
	assert_ptr_equal(call, &client.call);
	assert_false(client.ended);
	if (client.slow)
		return ERR_LIMIT;
	client.n_sent++;
	client.sent = keep(message.p, message.len);
	return OK;
}

void
grpc_end(struct grpc_call *call, enum grpc_status status, const char *fmt, ...)
{
	va_list ap;

	assert_ptr_equal(call, &client.call);
	assert_false(client.ended);
	client.ended = true;
	client.status = status;
	va_start(ap, fmt);
	vsnprintf(client.text, sizeof(client.text), fmt, ap);
	va_end(ap);
}

void
grpc_answer(struct grpc_call *call, struct str message)
{
	assert_int_equal(grpc_send(call, message), OK);
	grpc_end(call, GRPC_OK, "%s", "");
}

/* -- calls ------------------------------------------------------------------------ */

static struct api_server server;

static int
open_all(void **state)
{
	member_open_with_commands(state);
	server = (struct api_server){ .rt = &m.rt,
		.replica = &m.replica,
		.rpc = m.rpc,
		.keda_streams.max = 1 };
	return 0;
}

#define WITH_SERVER(test) \
	cmocka_unit_test_setup_teardown(test, open_all, member_close)

static void
calls(void (*take)(struct grpc_call *call, struct str message),
    const char *message)
{
	memset(&client, 0, sizeof(client));
	client.call.owner = &server;
	take(&client.call, str_from_c(message));
}

static void
hears(const void *bytes, size_t len)
{
	assert_int_equal(client.sent.len, len);
	assert_memory_equal(client.sent.p, bytes, len);
}

static void
hears_why(enum grpc_status status, const char *text)
{
	assert_true(client.ended);
	if (client.status != status || strstr(client.text, text) == NULL)
		fail_msg("%d: %s", client.status, client.text);
}

static void
hold(unsigned replicas)
{
	does(m.f, STATE_PIN_TARGET, json(m.f, "{\"key\":\"" KEY "\","
	    "\"replicas\":%u}", replicas));
}

static void
a_question_has_one_answer(void **state)
{
	UNUSED(state);
	put_target(m.f, KEY, 0, 20);
	hold(12);
	calls(keda_take_spec, REFERENCE);
	hears("\n\v\n\x07" "desired\x10\x01", 13);
	calls(keda_take_metrics, METRICS);
	hears("\n\v\n\x07" "desired\x10\f", 13);
	assert_true(client.ended);
	calls(keda_take_active, REFERENCE);
	hears("\b\x01", 2);
	hold(0);
	calls(keda_take_metrics, METRICS);
	hears("\n\v\n\x07" "desired\x10\0", 13);
	calls(keda_take_active, REFERENCE);
	hears("\b\0", 2);
}

static void
what_is_not_known_is_an_error(void **state)
{
	UNUSED(state);
	put_target(m.f, KEY, 0, 20);
	calls(keda_take_metrics, METRICS);
	hears_why(GRPC_UNAVAILABLE, "no policy decides on " KEY);
	calls(keda_take_active, "\n\x07" "chekout");
	hears_why(GRPC_NOT_FOUND, "did you mean " KEY);
	calls(keda_take_active, "\n\x03" "a/b");
	hears_why(GRPC_INVALID_ARGUMENT, "");
	calls(keda_take_metrics, REFERENCE); /* as if it were the other message */
	hears_why(GRPC_INVALID_ARGUMENT, "ScaledObjectRef");
	m.leads = false;
	m.leader = 0;
	calls(keda_take_active, REFERENCE);
	hears_why(GRPC_UNAVAILABLE, "no majority");
	assert_int_equal(client.n_sent, 0);
}

static void
a_stream_tells_what_is_news(void **state)
{
	UNUSED(state);
	put_target(m.f, KEY, 0, 20);
	hold(0);
	calls(keda_take_stream, REFERENCE);
	hears("\b\0", 2);
	second();
	assert_int_equal(client.n_sent, 1);
	hold(1);
	second();
	hears("\b\x01", 2);
	hold(2);
	second();
	assert_int_equal(client.n_sent, 2);
	m.leads = false; /* another member may know more */
	second();
	hears_why(GRPC_UNAVAILABLE, "no majority");
	assert_null(m.timer);
}

static void
a_stream_that_nobody_reads_ends(void **state)
{
	UNUSED(state);
	put_target(m.f, KEY, 0, 20);
	hold(0);
	calls(keda_take_stream, REFERENCE);
	client.slow = true;
	hold(1);
	second();
	hears_why(GRPC_UNAVAILABLE, "not read");
	assert_null(m.timer);
}

/* While it is streamed to, and while the leader is asked. */
static void
who_has_left_is_told_nothing(void **state)
{
	UNUSED(state);
	put_target(m.f, KEY, 0, 20);
	hold(1);
	calls(keda_take_stream, REFERENCE);
	keda_gone(&client.call);
	assert_null(m.timer);
	m.leads = false;
	m.leader = 2;
	calls(keda_take_active, REFERENCE);
	keda_gone(&client.call);
	m.sent_done(ERR_TIMEOUT, NULL, 0, m.sent_data);
	assert_false(client.ended);
	assert_int_equal(client.n_sent, 0);
}

/* As over HTTP. */
static void
people_are_told_of_their_regions(void **state)
{
	UNUSED(state);
	put_target(m.f, KEY, 0, 20);
	hold(1);
	caller = (struct http_who){ .certified = true, .identity = {
	    .kind = PKI_OPERATOR, .name = "ann" } };
	calls(keda_take_active, REFERENCE "\x1a\f\n\x06region\x12\x02" "eu");
	hears_why(GRPC_PERMISSION_DENIED, "needs the role viewer in region eu");
	does(m.f, STATE_GRANT, json(m.f, "{\"who\":\"ann\","
	    "\"region\":\"eu\",\"role\":\"viewer\"}"));
	calls(keda_take_stream, REFERENCE "\x1a\f\n\x06region\x12\x02" "eu");
	hears("\b\x01", 2);
	does(m.f, STATE_REVOKE, json(m.f, "{\"who\":\"ann\","
	    "\"region\":\"eu\"}"));
	second();
	hears_why(GRPC_PERMISSION_DENIED, "ann has no role there any more");
	assert_null(m.timer);
	caller = (struct http_who){ 0 };
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_SERVER(a_question_has_one_answer),
		WITH_SERVER(what_is_not_known_is_an_error),
		WITH_SERVER(a_stream_tells_what_is_news),
		WITH_SERVER(a_stream_that_nobody_reads_ends),
		WITH_SERVER(who_has_left_is_told_nothing),
		WITH_SERVER(people_are_told_of_their_regions),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
