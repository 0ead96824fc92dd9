/* Tests the KEDA external scaler: every call ends exactly once, with a value or
 * an error. */
#include "unit/controller/fixture.h"

#include "controller/server/keda.h"
#include "controller/server/internal.h"

#define KEY "eu/shop/deployment/checkout"
#define REFERENCE "\n\bcheckout\x12\x04shop"
#define METRICS \
	"\n\x10" REFERENCE "\x12\x07" \
	"desired"

static struct { /* the client's view of one call */
	struct grpc_call call;
	unsigned n_sent;
	struct str sent; /* the last message */
	bool ended, slow;
	enum grpc_status status;
	char text[DIAG_TEXT_MAX];
} client;

/* Fake gRPC server */

/* Advances the revision and runs one poll of the stream. */
static void
poll_once(void)
{
	m.replica.revision++;
	fire_timer();
}

static struct http_principal caller;

void
grpc_get_principal(const struct grpc_call *call, struct http_principal *ret)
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
grpc_respond(struct grpc_call *call, struct str message)
{
	assert_int_equal(grpc_send(call, message), OK);
	grpc_end(call, GRPC_OK, "%s", "");
}

/* Tests */

static struct api_server server;

static int
open_all(void **state)
{
	member_open_with_commands(state);
	server = (struct api_server){
		.rt = &m.rt, .replica = &m.replica, .rpc = m.rpc, .keda_streams.max = 1
	};
	return 0;
}

TEST_FIXTURE(open_all, member_close);

static void
call_method(void (*handler)(struct grpc_call *call, struct str message), const char *message)
{
	memset(&client, 0, sizeof(client));
	client.call.owner = &server;
	handler(&client.call, str_from_c(message));
}

static void
expect_message(const void *bytes, size_t len)
{
	assert_int_equal(client.sent.len, len);
	assert_memory_equal(client.sent.p, bytes, len);
}

static void
expect_error(enum grpc_status status, const char *text)
{
	assert_true(client.ended);
	if (client.status != status || strstr(client.text, text) == NULL)
		fail_msg("%d: %s", client.status, client.text);
}

static void
set_replicas(unsigned replicas)
{
	does(m.f, STATE_OVERRIDE_TARGET,
	    json(m.f,
		"{\"key\":\"" KEY "\","
		"\"replicas\":%u}",
		replicas));
}

TEST(unary_call_has_one_response)
{
	put_target(m.f, KEY, 0, 20);
	set_replicas(12);
	call_method(keda_get_metric_spec, REFERENCE);
	expect_message("\n\v\n\x07"
		       "desired\x10\x01",
	    13);
	call_method(keda_get_metrics, METRICS);
	expect_message("\n\v\n\x07"
		       "desired\x10\f",
	    13);
	assert_true(client.ended);
	call_method(keda_is_active, REFERENCE);
	expect_message("\b\x01", 2);
	set_replicas(0);
	call_method(keda_get_metrics, METRICS);
	expect_message("\n\v\n\x07"
		       "desired\x10\0",
	    13);
	call_method(keda_is_active, REFERENCE);
	expect_message("\b\0", 2);
}

TEST(missing_value_is_an_error)
{
	put_target(m.f, KEY, 0, 20);
	call_method(keda_get_metrics, METRICS);
	expect_error(GRPC_UNAVAILABLE, "no policy decision for " KEY);
	call_method(keda_is_active,
	    "\n\x07"
	    "chekout");
	expect_error(GRPC_NOT_FOUND, "did you mean " KEY);
	call_method(keda_is_active,
	    "\n\x03"
	    "a/b");
	expect_error(GRPC_INVALID_ARGUMENT, "");
	call_method(keda_get_metrics, REFERENCE); /* the wrong message type */
	expect_error(GRPC_INVALID_ARGUMENT, "ScaledObjectRef");
	m.is_leader = false;
	m.leader = 0;
	call_method(keda_is_active, REFERENCE);
	expect_error(GRPC_UNAVAILABLE, "no quorum");
	assert_int_equal(client.n_sent, 0);
}

TEST(stream_sends_only_changes)
{
	put_target(m.f, KEY, 0, 20);
	set_replicas(0);
	call_method(keda_stream_is_active, REFERENCE);
	expect_message("\b\0", 2);
	poll_once();
	assert_int_equal(client.n_sent, 1);
	set_replicas(1);
	poll_once();
	expect_message("\b\x01", 2);
	set_replicas(2);
	poll_once();
	assert_int_equal(client.n_sent, 2);
	m.is_leader = false; /* contact with the leader is lost */
	poll_once();
	expect_error(GRPC_UNAVAILABLE, "no quorum");
	assert_null(m.timer);
}

TEST(unread_stream_is_closed)
{
	put_target(m.f, KEY, 0, 20);
	set_replicas(0);
	call_method(keda_stream_is_active, REFERENCE);
	client.slow = true;
	set_replicas(1);
	poll_once();
	expect_error(GRPC_UNAVAILABLE, "does not read");
	assert_null(m.timer);
}

/* Cancels once during a stream and once during a read. */
TEST(canceled_call_gets_no_response)
{
	put_target(m.f, KEY, 0, 20);
	set_replicas(1);
	call_method(keda_stream_is_active, REFERENCE);
	keda_on_cancel(&client.call);
	assert_null(m.timer);
	m.is_leader = false;
	m.leader = 2;
	call_method(keda_is_active, REFERENCE);
	keda_on_cancel(&client.call);
	m.sent_done(ERR_TIMEOUT, NULL, 0, m.sent_data);
	assert_false(client.ended);
	assert_int_equal(client.n_sent, 0);
}

/* Roles apply as they do over HTTP. */
TEST(operator_needs_a_role_in_the_region)
{
	put_target(m.f, KEY, 0, 20);
	set_replicas(1);
	caller = (struct http_principal){ .certified = true,
		.identity = { .kind = PKI_OPERATOR, .name = "ann" } };
	call_method(keda_is_active,
	    REFERENCE "\x1a\f\n\x06region\x12\x02"
		      "eu");
	expect_error(GRPC_PERMISSION_DENIED, "requires the role viewer in region eu");
	does(m.f, STATE_GRANT_ROLE,
	    json(m.f,
		"{\"principal\":\"ann\","
		"\"region\":\"eu\",\"role\":\"viewer\"}"));
	call_method(keda_stream_is_active,
	    REFERENCE "\x1a\f\n\x06region\x12\x02"
		      "eu");
	expect_message("\b\x01", 2);
	does(m.f, STATE_REVOKE_ROLE,
	    json(m.f,
		"{\"principal\":\"ann\","
		"\"region\":\"eu\"}"));
	poll_once();
	expect_error(GRPC_PERMISSION_DENIED, "ann has no role");
	assert_null(m.timer);
	caller = (struct http_principal){ 0 };
}
