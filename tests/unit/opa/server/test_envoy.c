/* Tests of the OPA-Envoy plugin's input and result formats. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "opa/envoy/envoy.h"
#include "opa/server/opa.h"

static struct value
json(struct arena *arena, const char *text)
{
	struct value v;

	assert_int_equal(value_from_json(arena, str_from_c(text), NULL, &v,
	    NULL), OK);
	return v;
}

static void
input_has_parsed_path_query_and_body(void **state)
{
	static const struct {
		const char *http, *input; /* A NULL input expects an error. */
	} rows[] = {
		{ "\"path\":\"/a/b%2Fc?x=1&x=2&y\"", "\"parsed_body\":null,"
		    "\"parsed_path\":[\"a\",\"b\",\"c\"],\"parsed_query\":"
		    "{\"x\":[\"1\",\"2\"],\"y\":[\"\"]},"
		    "\"truncated_body\":false," },
		{ "\"path\":\"/\"", "\"parsed_path\":[\"\"],"
		    "\"parsed_query\":{}" },
		{ "\"path\":\"//admin/a/\"",
		    "\"parsed_path\":[\"admin\",\"a\",\"\"]" },
		{ "\"path\":\"/a?x=%zz\"", NULL },
		{ "\"path\":\"/a?x=1;y=2\"", NULL },
		{ "\"path\":\"/a#/../b\"", NULL },
		{ "\"path\":\"/a%00\"", NULL },
		{ "\"path\":\"/a\\t\"", NULL },
		{ "\"headers\":{\"content-type\":"
		    "\"application/x-www-form-urlencoded\"},\"body\":\"a=%\"", NULL },
		{ "\"path\":\"/%zz\"", NULL },
		{ "\"headers\":{\"content-type\":\"application/json\"},"
		    "\"body\":\"{\\\"a\\\":[1]}\"",
		    "\"parsed_body\":{\"a\":[1]}" },
		{ "\"headers\":{\"content-type\":\"application/json\","
		    "\"content-length\":\"9\"},\"body\":\"{\\\"a\\\":\"",
		    "\"parsed_body\":null" },
		{ "\"headers\":{\"content-type\":\"application/json\"},"
		    "\"body\":\"{\"", NULL },
		{ "\"headers\":{\"content-type\":"
		    "\"application/x-www-form-urlencoded\"},\"body\":\"a=b+c\"",
		    "\"parsed_body\":{\"a\":[\"b c\"]}" },
	};

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct arena *arena = arena_new();
		struct value attributes = json(arena, arena_printf(arena,
		    "{\"request\":{\"http\":{%s}}}", rows[i].http));
		struct diag diag = { 0 };
		struct buf text = { 0 };
		struct value input;

		if (rows[i].input == NULL) {
			assert_int_equal(opa_envoy_input(arena, attributes,
			    &input, &diag), ERR_SYNTAX);
		} else {
			assert_int_equal(opa_envoy_input(arena, attributes,
			    &input, &diag), OK);
			value_to_json(input, JSON_COMPACT, &text);
			if (strstr(buf_cstr(&text), rows[i].input) == NULL)
				fail_msg("%s", buf_cstr(&text));
		}
		buf_fini(&text);
		arena_free(arena);
	}
}

static void
a_decision_is_a_boolean_or_an_object(void **state)
{
	static const char *const wrong[] = { "null", "\"yes\"", "{}",
		"{\"allowed\":1}", "{\"allowed\":true,\"headers\":{\"a\":1}}",
		"{\"allowed\":false,\"http_status\":1000}",
		"{\"allowed\":false,\"body\":{}}",
		"{\"allowed\":true,\"request_headers_to_remove\":{\"a\":\"b\"}}",
		"{\"allowed\":true,\"dynamic_metadata\":[]}" };
	struct arena *arena = arena_new();
	struct opa_authz_result result;
	struct diag diag = { 0 };

	UNUSED(state);
	assert_int_equal(opa_envoy_parse_result(arena, value_bool(true), &result,
	    &diag), OK);
	assert_false(result.denied);
	assert_int_equal(opa_envoy_parse_result(arena, value_bool(false), &result,
	    &diag), OK);
	assert_true(result.denied);
	assert_int_equal(result.status, 403);
	assert_int_equal(
	    opa_envoy_parse_result(arena,
		json(arena,
		    "{\"allowed\":false,"
		    "\"http_status\":401,\"body\":\"no\",\"headers\":[{\"a\":\"b\"},"
		    "{\"c\":[\"d\",\"e\"]}]}"),
		&result, &diag),
	    OK);
	assert_int_equal(result.status, 401);
	assert_true(str_eq_c(result.body, "no"));
	assert_int_equal(result.lists[OPA_HEADERS].n, 3);
	assert_string_equal(result.lists[OPA_HEADERS].items[2].value, "e");
	for (size_t i = 0; i < ARRAY_LEN(wrong); i++)
		assert_int_equal(opa_envoy_parse_result(arena,
				     json(arena, wrong[i]), &result, &diag),
		    ERR_INVAL);
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(input_has_parsed_path_query_and_body),
		cmocka_unit_test(a_decision_is_a_boolean_or_an_object),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
