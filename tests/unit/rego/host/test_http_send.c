/* http.send and net.lookup_ip_addr as policies see them; who asks is made up. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "rego/rego.h"

/* Answers with what the URL says, and counts. */
struct world {
	unsigned sent;
	struct rego_reply reply;
	enum err e;
};

static enum err
send(void *ctx, const struct rego_host_call *call, struct rego_reply *ret,
    struct diag *diag)
{
	struct world *world = ctx;

	assert_int_equal(call->args[0].tag, VALUE_OBJECT);
	world->sent++;
	*ret = world->reply;
	return world->e == OK ? OK : err_set(diag, world->e, "it broke");
}

static enum err
addresses(void *ctx, const struct rego_host_call *call, struct value *ret,
    struct diag *diag)
{
	struct world *world = ctx;

	UNUSED(diag);
	world->sent++;
	*ret = value_set_from(arena_memdup(call->arena, call->args,
				  sizeof(struct value)),
	    1);
	return OK;
}

/* What the query says, or its error, as text in the arena. */
static const char *
ask(struct world *world, struct rego_asked *asked, struct arena *arena,
    const char *text)
{
	const struct rego_net net = { send, addresses, world };
	const struct rego_host host = { .net = &net, .asked = asked };
	const struct rego_eval eval = { .host = &host };
	struct rego_errors errors = { .arena = arena };
	struct rego_policy *policy;
	struct rego_query *query;
	struct arena *own = arena_new();
	struct value v = VALUE_UNDEF;
	struct buf out = { 0 };
	const char *ret;

	assert_int_equal(rego_compile(NULL, 0, NULL, &policy, &errors), OK);
	assert_int_equal(rego_prepare(policy, str_from_c(text), NULL, &query,
			     &errors),
	    OK);
	if (rego_eval_value(query, &eval, own, &v, &errors) != OK)
		rego_errors_format(&errors, &out);
	else if (value_defined(v))
		value_to_json(v, 0, &out);
	ret = arena_strdup(arena, buf_cstr(&out));
	buf_fini(&out);
	rego_query_free(query);
	rego_policy_unref(policy);
	arena_free(own);
	return ret;
}

#define ASK "http.send({\"method\": \"get\", \"url\": \"x\""

static void
an_answer_has_its_headers_and_its_body_read(void **state)
{
	static const struct rego_header headers[] = {
		{ { "X-Two", 5 }, { "a", 1 } },
		{ { "Content-Type", 12 }, { "application/a+json ; b=c", 24 } },
		{ { "x-two", 5 }, { "b", 1 } },
	};
	struct world world = { .reply = { 200, STR("200 OK"), headers, 3,
				   STR("{\"a\": 1}") } };
	struct arena *arena = arena_new();

	UNUSED(state);
	assert_string_equal(ask(&world, NULL, arena, ASK "})"),
	    "{\"body\":{\"a\":1},\"headers\":{\"content-type\":"
	    "[\"application/a+json ; b=c\"],\"x-two\":[\"a\",\"b\"]},"
	    "\"raw_body\":\"{\\\"a\\\": 1}\",\"status\":\"200 OK\","
	    "\"status_code\":200}");
	world.reply.n_headers = 1;
	assert_string_equal(ask(&world, NULL, arena, ASK "}).body"), "null");
	assert_string_equal(ask(&world, NULL, arena,
				ASK ", \"force_json_decode\": true}).body"),
	    "{\"a\":1}");
	world.reply.body = STR("a: [1]");
	assert_string_equal(ask(&world, NULL, arena,
				ASK ", \"force_yaml_decode\": true}).body"),
	    "{\"a\":[1]}");
	assert_string_equal(ask(&world, NULL, arena,
				ASK ", \"force_json_decode\": true}).body"),
	    "null");
	arena_free(arena);
}

static void
equal_questions_are_asked_once(void **state)
{
	struct world world = { .reply = { .status = 500 } };
	struct arena *arena = arena_new();
	struct rego_asked asked = { .arena = arena };
	const char *twice =
	    "[" ASK ", \"headers\": {\"a\": \"1\", \"b\": \"2\"}"
	    ", \"cache_ignored_headers\": [\"a\"]}).status_code, " ASK
	    ", \"headers\": {\"a\": \"3\", \"b\": \"2\"}, "
	    "\"cache_ignored_headers\": [\"a\"]}).status_code]";

	UNUSED(state);
	assert_string_equal(ask(&world, NULL, arena, twice), "[500,500]");
	assert_int_equal(world.sent, 1);
	assert_string_equal(ask(&world, NULL, arena,
				"[" ASK "}).status_code, " ASK
				", \"cache\": true}).status_code]"),
	    "[500,500]");
	assert_int_equal(world.sent, 3);
	assert_string_equal(ask(&world, &asked, arena, twice), "[500,500]");
	assert_string_equal(ask(&world, &asked, arena, twice), "[500,500]");
	assert_int_equal(world.sent, 4);
	assert_string_equal(
	    ask(&world, &asked, arena,
		"[net.lookup_ip_addr(\"h\"), net.lookup_ip_addr(\"h\")]"),
	    "[[\"h\"],[\"h\"]]");
	assert_int_equal(world.sent, 5);
	arena_free(arena);
}

static void
an_error_is_undefined_or_an_answer(void **state)
{
	struct world world = { .e = ERR_TIMEOUT };
	struct arena *arena = arena_new();

	UNUSED(state);
	assert_string_equal(ask(&world, NULL, arena, ASK "})"), "");
	assert_string_equal(ask(&world, NULL, arena,
				ASK ", \"raise_error\": false})"),
	    "{\"error\":{\"code\":"
	    "\"eval_http_send_network_error\",\"message\":\"it broke\"},"
	    "\"status_code\":0}");
	world.e = ERR_EVAL;
	assert_string_equal(ask(&world, NULL, arena,
				ASK ", \"raise_error\": false}).error"),
	    "{\"code\":"
	    "\"eval_http_send_internal_error\",\"message\":"
	    "\"eval_builtin_error: http.send: it broke\"}");
	world.e = ERR_LIMIT;
	assert_string_equal(ask(&world, NULL, arena,
				ASK ", \"raise_error\": false})"),
	    "eval_cancel_error: http.send: it broke");
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_answer_has_its_headers_and_its_body_read),
		cmocka_unit_test(equal_questions_are_asked_once),
		cmocka_unit_test(an_error_is_undefined_or_an_answer),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
