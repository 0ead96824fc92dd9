/* Tests parsing of capabilities files and the restrictions that they place on
 * policies. */
#include "rego/compile/capabilities.h"

#include "rego/rego.h"
#include "rego/types/types.h"
#include "unit/harness.h"

static const struct rego_capabilities *
read_text(struct arena *arena, const char *text)
{
	const struct rego_capabilities *capabilities = NULL;
	struct diag diag = { 0 };

	if (capabilities_read(arena, str_from_c(text), &capabilities, &diag) != OK)
		fail_msg("%s", diag.text);
	return capabilities;
}

/* Compiles and evaluates the query, and compares its value or the errors with
 * `want`. */
static void
check(const char *capabilities, const char *module, const char *query, const char *want)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	const struct rego_source source = { "t.rego", str_from_c(module), REGO_V1 };
	const struct rego_options options = { .capabilities = read_text(arena, capabilities) };
	const struct rego_eval eval = { .seed = 1 };
	struct rego_policy *policy = NULL;
	struct rego_query *prepared = NULL;
	struct value v = VALUE_UNDEF;
	struct buf out = { 0 };

	if (rego_compile(&source, 1, &options, &policy, &errors) == OK &&
	    rego_prepare(policy, str_from_c(query), NULL, &prepared, &errors) == OK &&
	    rego_eval_value(prepared, &eval, arena, &v, &errors) == OK)
		value_to_json(v, JSON_COMPACT, &out);
	else
		rego_errors_format(&errors, &out);
	assert_string_equal(buf_cstr(&out), want);
	rego_query_free(prepared);
	rego_policy_unref(policy);
	buf_fini(&out);
	arena_free(arena);
}

#define NUMBER "{\"type\": \"number\"}"
#define DECL(args) \
	"\"decl\": {\"type\": \"function\", \"args\": [" args "], " \
	"\"result\": " NUMBER "}"
#define EQ \
	"{\"name\": \"eq\", " DECL("{\"type\": \"any\"}, " \
				   "{\"type\": \"any\"}") "}"

TEST(unlisted_builtins_and_features_are_rejected)
{
	const char *file = "{\"features\": [\"rego_v1\"], \"builtins\": [" EQ
			   ", {\"name\": \"abs\", " DECL(NUMBER) "}]}";

	check(file, "package t\np := abs(-1)\n", "data.t.p", "1");
	check(file, "package t\np := ceil(1.5)\n", "data.t.p",
	    "t.rego:2: rego_type_error: undefined function ceil");
	check(file, "package t\np := 1\n", "ceil(1.5)",
	    "1:1: rego_type_error: undefined function ceil");
	check(file, "package t\nimport rego.v2\np := 1\n", "data.t.p",
	    "t.rego:2: rego_parse_error: invalid import, `rego.v2` is not supported by current "
	    "capabilities\n\timport rego.v2\n\t       ^");
	check("{}", "package t\n", "data.t",
	    "rego_parse_error: illegal capabilities: rego_v1 feature required for parsing v1 Rego");
}

TEST(unimplemented_builtin_fails_evaluation)
{
	const char *file =
	    "{\"features\": [\"rego_v1\"], \"builtins\": [" EQ
	    ", {\"name\": \"acme.f\", " DECL(NUMBER) "}"
						     ", {\"name\": \"abs\", " DECL(NUMBER
							 ", " NUMBER) "}]}";

	check(file, "package t\np := acme.f(-1)\n", "data.t.p",
	    "t.rego:2: eval_internal_error: unsupported built-in: acme.f");
	/* A builtin is never called with the wrong number of operands. */
	check(file, "package t\np := abs(1, 2)\n", "data.t.p",
	    "t.rego:2: eval_internal_error: unsupported built-in: abs");
}

TEST(types_round_trip_through_json)
{
	static const char *const types[] = {
		"{\"type\":\"null\"}",
		"{\"dynamic\":{\"type\":\"any\"},\"type\":\"array\"}",
		"{\"static\":[{\"type\":\"string\"}],\"type\":\"array\"}",
		"{\"dynamic\":{\"key\":{\"type\":\"string\"},\"value\":"
		"{\"type\":\"boolean\"}},\"static\":[{\"key\":\"a\","
		"\"value\":{\"type\":\"number\"}}],\"type\":\"object\"}",
		"{\"of\":{\"type\":\"string\"},\"type\":\"set\"}",
		"{\"of\":[{\"type\":\"number\"},{\"type\":\"string\"}],"
		"\"type\":\"any\"}",
		"{\"type\":\"any\"}",
		"{\"args\":[{\"type\":\"any\"}],\"result\":"
		"{\"type\":\"number\"},\"type\":\"function\"}",
	};
	struct arena *arena = arena_new();
	struct buf out = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(types); i++) {
		const struct type *type;
		struct value v;

		assert_int_equal(value_from_json(arena, str_from_c(types[i]), &json_limits_default,
				     &v, NULL),
		    OK);
		assert_int_equal(type_from_json(arena, v, &type, NULL), OK);
		buf_clear(&out);
		type_to_json(type, &out);
		assert_string_equal(buf_cstr(&out), types[i]);
	}
	buf_fini(&out);
	arena_free(arena);
}

TEST(malformed_capabilities_are_rejected)
{
	static const char *const texts[] = {
		"",
		"[]",
		"{\"features\": 1}",
		"{\"features\": [1]}",
		"{\"future_keywords\": {}}",
		"{\"future_keywords\": [null]}",
		"{\"builtins\": [1]}",
		"{\"builtins\": [{}]}",
		"{\"builtins\": [{\"name\": \"f\", \"decl\": {}}]}",
		"{\"builtins\": [{\"name\": \"f\", \"decl\": " NUMBER "}]}",
		"{\"builtins\": [{\"name\": \"f\", \"decl\": {\"type\": "
		"\"function\", \"args\": [{\"type\": \"number5\"}]}}]}",
		"{\"builtins\": [{\"name\": \"f\", \"decl\": {\"type\": "
		"\"function\", \"args\": [{\"type\": \"object\", "
		"\"dynamic\": {\"key\": " NUMBER "}}]}}]}",
	};
	struct arena *arena = arena_new();

	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		const struct rego_capabilities *capabilities = NULL;
		struct diag diag = { 0 };

		assert_int_equal(capabilities_read(arena, str_from_c(texts[i]), &capabilities,
				     &diag),
		    ERR_SYNTAX);
		assert_null(capabilities);
		assert_true(diag.text[0] != '\0');
	}
	arena_free(arena);
}

TEST(last_duplicate_builtin_wins)
{
	struct arena *arena = arena_new();
	const struct rego_capabilities *capabilities = read_text(arena,
	    "{\"builtins\": [{\"name\": \"f\", " DECL(NUMBER) "}, {\"name\": \"b\", " DECL(
		"") "}, {\"name\": \"f\", " DECL(NUMBER ", " NUMBER) "}]}");

	assert_int_equal(capabilities->n_builtins, 2);
	assert_int_equal(capabilities_builtin(capabilities, STR("f"))->arity, 2);
	assert_null(capabilities_builtin(capabilities, STR("abs")));
	arena_free(arena);
}
