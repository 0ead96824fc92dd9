/* Tests http.send and net.lookup_ip_addr as policies see them, with a fake
 * network host. */
#include "rego/rego.h"
#include "unit/harness.h"

/* A fake host that returns a canned response and counts calls. */
struct fake_net {
	unsigned sent;
	struct rego_reply reply;
	enum err e;
};

static enum err
send(void *ctx, const struct rego_host_call *call, struct rego_reply *ret, struct diag *diag)
{
	struct fake_net *fake = ctx;

	assert_int_equal(call->args[0].tag, VALUE_OBJECT);
	fake->sent++;
	*ret = fake->reply;
	return fake->e == OK ? OK : err_set(diag, fake->e, "it broke");
}

static enum err
addresses(void *ctx, const struct rego_host_call *call, struct value *ret, struct diag *diag)
{
	struct fake_net *fake = ctx;

	UNUSED(diag);
	fake->sent++;
	*ret = value_set_from(arena_memdup(call->arena, call->args, sizeof(struct value)), 1);
	return OK;
}

/* Evaluates a query and returns its result or error as text in the arena. */
static const char *
evaluate(struct fake_net *fake, struct rego_net_memo *memo, struct arena *arena, const char *text)
{
	const struct rego_net net = { send, addresses, fake };
	const struct rego_host host = { .net = &net, .net_memo = memo };
	const struct rego_eval eval = { .host = &host };
	struct rego_errors errors = { .arena = arena };
	struct rego_policy *policy;
	struct rego_query *query;
	struct arena *eval_arena = arena_new();
	struct value v = VALUE_UNDEF;
	struct buf out = { 0 };
	const char *ret;

	assert_int_equal(rego_compile(NULL, 0, NULL, &policy, &errors), OK);
	assert_int_equal(rego_prepare(policy, str_from_c(text), NULL, &query, &errors), OK);
	if (rego_eval_value(query, &eval, eval_arena, &v, &errors) != OK)
		rego_errors_format(&errors, &out);
	else if (value_defined(v))
		value_to_json(v, 0, &out);
	ret = arena_strdup(arena, buf_cstr(&out));
	buf_fini(&out);
	rego_query_free(query);
	rego_policy_unref(policy);
	arena_free(eval_arena);
	return ret;
}

#define SEND "http.send({\"method\": \"get\", \"url\": \"x\""

TEST(response_headers_and_body_are_decoded)
{
	static const struct rego_header headers[] = {
		{ { "X-Two", 5 }, { "a", 1 } },
		{ { "Content-Type", 12 }, { "application/a+json ; b=c", 24 } },
		{ { "x-two", 5 }, { "b", 1 } },
	};
	struct fake_net fake = { .reply = { 200, STR("200 OK"), headers, 3, STR("{\"a\": 1}") } };
	struct arena *arena = arena_new();

	assert_string_equal(evaluate(&fake, NULL, arena, SEND "})"),
	    "{\"body\":{\"a\":1},\"headers\":{\"content-type\":"
	    "[\"application/a+json ; b=c\"],\"x-two\":[\"a\",\"b\"]},"
	    "\"raw_body\":\"{\\\"a\\\": 1}\",\"status\":\"200 OK\","
	    "\"status_code\":200}");
	fake.reply.n_headers = 1;
	assert_string_equal(evaluate(&fake, NULL, arena, SEND "}).body"), "null");
	assert_string_equal(evaluate(&fake, NULL, arena,
				SEND ", \"force_json_decode\": true}).body"),
	    "{\"a\":1}");
	fake.reply.body = STR("a: [1]");
	assert_string_equal(evaluate(&fake, NULL, arena,
				SEND ", \"force_yaml_decode\": true}).body"),
	    "{\"a\":[1]}");
	assert_string_equal(evaluate(&fake, NULL, arena,
				SEND ", \"force_json_decode\": true}).body"),
	    "null");
	arena_free(arena);
}

TEST(equal_requests_are_sent_once)
{
	struct fake_net fake = { .reply = { .status = 500 } };
	struct arena *arena = arena_new();
	struct rego_net_memo memo = { .arena = arena };
	const char *twice =
	    "[" SEND ", \"headers\": {\"a\": \"1\", \"b\": \"2\"}"
	    ", \"cache_ignored_headers\": [\"a\"]}).status_code, " SEND
	    ", \"headers\": {\"a\": \"3\", \"b\": \"2\"}, \"cache_ignored_headers\": "
	    "[\"a\"]}).status_code]";

	assert_string_equal(evaluate(&fake, NULL, arena, twice), "[500,500]");
	assert_int_equal(fake.sent, 1);
	assert_string_equal(evaluate(&fake, NULL, arena,
				"[" SEND "}).status_code, " SEND
				", \"cache\": true}).status_code]"),
	    "[500,500]");
	assert_int_equal(fake.sent, 3);
	assert_string_equal(evaluate(&fake, &memo, arena, twice), "[500,500]");
	assert_string_equal(evaluate(&fake, &memo, arena, twice), "[500,500]");
	assert_int_equal(fake.sent, 4);
	assert_string_equal(evaluate(&fake, &memo, arena,
				"[net.lookup_ip_addr(\"h\"), net.lookup_ip_addr(\"h\")]"),
	    "[[\"h\"],[\"h\"]]");
	assert_int_equal(fake.sent, 5);
	arena_free(arena);
}

TEST(error_is_undefined_unless_raise_error_is_false)
{
	struct fake_net fake = { .e = ERR_TIMEOUT };
	struct arena *arena = arena_new();

	assert_string_equal(evaluate(&fake, NULL, arena, SEND "})"), "");
	assert_string_equal(evaluate(&fake, NULL, arena, SEND ", \"raise_error\": false})"),
	    "{\"error\":{\"code\":"
	    "\"eval_http_send_network_error\",\"message\":\"it broke\"},"
	    "\"status_code\":0}");
	fake.e = ERR_EVAL;
	assert_string_equal(evaluate(&fake, NULL, arena, SEND ", \"raise_error\": false}).error"),
	    "{\"code\":"
	    "\"eval_http_send_internal_error\",\"message\":"
	    "\"eval_builtin_error: http.send: it broke\"}");
	fake.e = ERR_LIMIT;
	assert_string_equal(evaluate(&fake, NULL, arena, SEND ", \"raise_error\": false})"),
	    "eval_cancel_error: http.send: it broke");
	arena_free(arena);
}
