/* Tests of the OPA-Envoy plugin's input and result formats. */
#include "base/protobuf.h"
#include "opa/envoy/envoy.h"
#include "unit/harness.h"

static struct value
json(struct arena *arena, const char *text)
{
	struct value v;

	assert_int_equal(value_from_json(arena, str_from_c(text), NULL, &v, NULL), OK);
	return v;
}

/* Asserts that a member of the request's input equals `expected`, or that the request
 * is malformed if that is NULL. */
static void
assert_input(const char *target, const char *type, const char *body, const char *member,
    const char *expected)
{
	struct arena *arena = arena_new();
	struct buf out = { 0 };
	size_t attributes = proto_begin(&out, 1), request = proto_begin(&out, 4);
	size_t http = proto_begin(&out, 2), header = proto_begin(&out, 3);
	struct diag diag = { 0 };
	struct value input;
	enum err e;

	proto_add_bytes(&out, 1, STR("Content-Type"));
	proto_add_bytes(&out, 2, str_from_c(type));
	proto_end(&out, header);
	proto_add_bytes(&out, 4, str_from_c(target));
	proto_add_bytes(&out, 11, str_from_c(body));
	proto_end(&out, http);
	proto_end(&out, request);
	proto_end(&out, attributes);
	e = opa_envoy_parse_request(arena, buf_str(&out), &input, &diag);
	if (expected == NULL ? e != ERR_SYNTAX :
			       e != OK ||
		    value_cmp(*value_object_get_c(input, member), json(arena, expected)) != 0)
		fail_msg("%s %s %s: %s", target, type, body, diag.text);
	buf_fini(&out);
	arena_free(arena);
}

TEST(target_is_normalized_or_rejected)
{
	/* clang-format off */
	static const char *const rows[][2] = {
		{ "/a/b%2Fc?x=/..", "[\"a\",\"b\",\"c\"]" },
		{ "//a/.//%62/", "[\"a\",\"b\",\"\"]" },
		{ "/.a/..b/%3b+%2541", "[\".a\",\"..b\",\";+%41\"]" },
		{ "/", "[\"\"]" }, { "", "[\"\"]" }, { "*", "[\"*\"]" },
		{ "/a?x=%zz" }, { "/a?x=1;y=2" }, { "/a#/b" }, { "/a%00" }, { "/a\t" },
		{ "/%zz" }, { "/%4" }, { "/a/../b" }, { "/a/.%2E" }, { "/a/..%3b/b" },
		{ "/a;x/b" }, { "/a\\b" }, { "/a%5cb" }, { "/%c0%af" }, { "/\xff" },
		{ "/a%0a" }, { "http://a/b" }, { "a/b" }, { "/?a%00b=1" },
	};
	/* clang-format on */

	for (size_t i = 0; i < ARRAY_LEN(rows); i++)
		assert_input(rows[i][0], "", "", "parsed_path", rows[i][1]);
	assert_input("/", "", "", "parsed_query", "{}");
	assert_input("/?x=2&y&&x=1", "", "", "parsed_query", "{\"x\":[\"2\",\"1\"],\"y\":[\"\"]}");
}

#define JSON "application/json"
#define FORM "application/x-www-form-urlencoded"
#define MULTIPART "multipart/form-data; boundary=B"
#define PART(rest, value) "--B\r\nContent-Disposition: form-data; " rest "\r\n\r\n" value "\r\n"
#define FIELD(rest) PART(rest, "1") "--B--\r\n"

TEST(body_is_parsed_or_rejected)
{
	static const char *const rows[][3] = {
		{ JSON, "{\"a\":[\"\\\":\"]}", "{\"a\":[\"\\\":\"]}" },
		{ "Application/Vnd.API+JSON ; charset=\"UTF-8\";", "1", "1" },
		{ "text/plain", "1", "null" },
		{ JSON, "", "null" },
		{ JSON, "{" },
		{ JSON, "1 2" },
		{ JSON, "\"\xff\"" },
		{ JSON, "[{\"a\":1,\"\\u0061\":2}]" },
		{ JSON "; charset=utf-7", "1" },
		{ JSON "," FORM, "1" },
		{ "text/plain;a=b," JSON, "1" },
		{ "text/plain;a=" JSON, "1" },
		{ FORM, "a=b+c", "{\"a\":[\"b c\"]}" },
		{ FORM, "a=%" },
		{ FORM, "a%00=1" },
		{ MULTIPART, PART("name=a", "") FIELD("NAME=\"a\"; filename=\"x;y\""),
		    "{\"a\":[\"\",\"1\"]}" },
		{ MULTIPART, FIELD("name=a\r\nContent-Type: " JSON), "{\"a\":[1]}" },
		{ MULTIPART, "--B--", "{}" },
		{ "multipart/form-data", FIELD("name=a") },
		{ MULTIPART "; boundary=C", FIELD("name=a") },
		{ MULTIPART "; boundary*0=C", FIELD("name=a") },
		{ MULTIPART "; xboundary=C", FIELD("name=a") },
		{ MULTIPART, PART("name=a", "1") },
		{ MULTIPART, FIELD("name=a") FIELD("name=b") },
		{ MULTIPART, PART("name=a", "1") "\n" FIELD("name=b") },
		{ MULTIPART, FIELD("name=a; name=b") },
		{ MULTIPART, FIELD("name=a; name*=utf-8''b") },
		{ MULTIPART, FIELD("name=\"\\a\"") },
		{ MULTIPART, FIELD("name='a'") },
		{ MULTIPART, FIELD("filename=a") },
		{ MULTIPART, FIELD("name=a; filename=\"; name=b\"") },
		{ MULTIPART, FIELD("name=a\r\n ; name=b:") },
		{ MULTIPART, FIELD("name=a\r\nContent-Disposition: form-data; name=b") },
		{ MULTIPART, FIELD("name=a\r\nContent-Transfer-Encoding: base64") },
		{ MULTIPART, FIELD("name=a\r\nContent-Type: text/plain; charset=utf-16") },
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++)
		assert_input("/", rows[i][0], rows[i][1], "parsed_body", rows[i][2]);
}

TEST(a_decision_is_a_boolean_or_an_object)
{
	static const char *const wrong[] = { "null", "\"yes\"", "{}", "{\"allowed\":1}",
		"{\"allowed\":true,\"headers\":{\"a\":1}}",
		"{\"allowed\":false,\"http_status\":1000}", "{\"allowed\":false,\"body\":{}}",
		"{\"allowed\":true,\"request_headers_to_remove\":{\"a\":\"b\"}}",
		"{\"allowed\":true,\"dynamic_metadata\":[]}" };
	struct arena *arena = arena_new();
	struct opa_authz_result result;
	struct diag diag = { 0 };

	assert_int_equal(opa_envoy_parse_result(arena, value_bool(true), &result, &diag), OK);
	assert_false(result.denied);
	assert_int_equal(opa_envoy_parse_result(arena, value_bool(false), &result, &diag), OK);
	assert_true(result.denied);
	assert_int_equal(result.status, 403);
	assert_int_equal(opa_envoy_parse_result(arena,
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
		assert_int_equal(opa_envoy_parse_result(arena, json(arena, wrong[i]), &result,
				     &diag),
		    ERR_INVAL);
	arena_free(arena);
}
