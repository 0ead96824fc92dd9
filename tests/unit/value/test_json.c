/* Tests JSON parsing and encoding, and the formatting of Rego terms. */
#include <stdio.h>

#include "value/value.h"
#include "unit/harness.h"

static int
setup(void **state)
{
	*state = arena_new();
	return 0;
}

static int
teardown(void **state)
{
	arena_free(*state);
	return 0;
}

TEST_FIXTURE(setup, teardown);

static struct value
read_json(struct arena *arena, const char *text)
{
	struct value v = VALUE_UNDEF;
	struct diag diag = { 0 };

	if (value_from_json(arena, str_from_c(text), NULL, &v, &diag) != OK)
		fail_msg("%s: %u:%u: %s", text, diag.row, diag.col, diag.text);
	return v;
}

static void
expect(struct arena *arena, const char *text, unsigned flags, const char *expected)
{
	struct buf out = { 0 };

	value_to_json(read_json(arena, text), flags, &out);
	assert_string_equal(buf_cstr(&out), expected);
	buf_fini(&out);
}

static void
expect_error(struct arena *arena, const char *text, enum err e, unsigned row, unsigned col)
{
	struct value v = value_int(42);
	struct diag diag = { 0 };

	assert_int_equal(value_from_json(arena, str_from_c(text), NULL, &v, &diag), e);
	assert_int_equal(v.i, 42);
	assert_int_equal(diag.row, row);
	assert_int_equal(diag.col, col);
	assert_true(diag.text[0] != '\0');
}

TEST(canonical_json_round_trips)
{
	/* clang-format off */
	static const char *const texts[] = {
		"null", "true", "false", "0", "-1", "1.0", "1e2", "0.10",
		"-0", "9223372036854775807", "-9223372036854775808",
		"9223372036854775808", "\"\"", "\"a\"", "[]", "{}",
		"[1,[2,[3]],{}]", "{\"a\":1,\"b\":[null]}",
		"\"\\\"\\\\\\b\\f\\n\\r\\t\\u0001/\xc3\xa4\xf0\x9f\x98\x80\"",
	};
	/* clang-format on */

	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		expect(*state, texts[i], JSON_COMPACT, texts[i]);
}

TEST(keys_are_sorted_and_the_last_duplicate_wins)
{
	expect(*state, " { \"b\" : 1 ,\t\"a\":2,\r\n\"b\":3 } ", 0, "{\"a\":2,\"b\":3}");
}

TEST(escapes_are_decoded)
{
	struct value v = read_json(*state, "\"\\u0041\\u00e4\\ud83d\\ude00\\u0000\\/\\n\"");

	assert_true(str_eq(value_str(v), STR("A\xc3\xa4\xf0\x9f\x98\x80\0/\n")));
}

TEST(invalid_unicode_becomes_replacement_character)
{
	expect(*state, "\"\\ud83d\"", 0, "\"\xef\xbf\xbd\"");
	expect(*state, "\"\\ude00x\\ud83d\\n\"", 0, "\"\xef\xbf\xbdx\xef\xbf\xbd\\n\"");
	expect(*state, "\"\\ud83d\\u0041\"", 0,
	    "\"\xef\xbf\xbd"
	    "A\"");
	expect(*state, "\"\xff\xff\xff\xff\xffzz\\t\xc3\"", 0,
	    "\"\xef\xbf\xbd\xef\xbf\xbd\xef\xbf\xbd\xef\xbf\xbd\xef\xbf\xbd"
	    "zz\\t\xef\xbf\xbd\"");
}

TEST(errors_have_row_and_column)
{
	expect_error(*state, "", ERR_SYNTAX, 1, 1);
	expect_error(*state, "\n [1,\n 2", ERR_SYNTAX, 3, 3);
	expect_error(*state, "[\"\\n\\n\",\nx]", ERR_SYNTAX, 2, 1);
	expect_error(*state, "1 2", ERR_SYNTAX, 1, 3);
}

TEST(invalid_json_is_rejected)
{
	/* clang-format off */
	static const char *const texts[] = {
		"tru", "nul", "[1,]", "{\"a\":1,}", "{a:1}", "{\"a\" 1}",
		"{1:2}", "'a'", "\"a", "\"\\", "\"\\u12", "\"\\x\"", "\"\n\"",
		"01", "+1", ".5", "1.", "1e", "1e+", "-", "[", "{", "[1 2]",
		"\"\x01\"", "Infinity", "NaN", "[1]]", "/**/1", ("\xef\xbb\xbf" "1"),
	};
	/* clang-format on */

	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		struct value v;

		if (value_from_json(*state, str_from_c(texts[i]), NULL, &v, NULL) != ERR_SYNTAX)
			fail_msg("accepted: %s", texts[i]);
	}
}

TEST(embedded_nul_is_syntax_error)
{
	struct value v;

	assert_int_equal(value_from_json(*state, STR("1\0"), NULL, &v, NULL), ERR_SYNTAX);
	assert_int_equal(value_from_json(*state, STR("\"a\0b\""), NULL, &v, NULL), ERR_SYNTAX);
}

TEST(nesting_is_limited)
{
	struct json_limits limits = { 100, 3 };
	struct buf text = { 0 };
	struct diag diag;
	struct value v;

	assert_int_equal(value_from_json(*state, STR("[[[1]]]"), &limits, &v, &diag), OK);
	assert_int_equal(value_from_json(*state, STR("[[{\"a\":[]}]]"), &limits, &v, &diag),
	    ERR_LIMIT);
	for (int i = 0; i < 100000; i++)
		buf_add_byte(&text, '[');
	assert_int_equal(value_from_json(*state, buf_str(&text), NULL, &v, &diag), ERR_LIMIT);
	assert_int_equal(diag.col, JSON_DEPTH_MAX + 1);
	limits.bytes = 3;
	assert_int_equal(value_from_json(*state, STR("1234"), &limits, &v, &diag), ERR_LIMIT);
	buf_fini(&text);
}

TEST(arena_budget_is_enforced)
{
	struct value v;

	arena_set_budget(*state, 100);
	assert_int_equal(value_from_json(*state, STR("[0,0,0,0,0,0,0,0,0,0,0,0,0,0]"), NULL, &v,
			     NULL),
	    ERR_LIMIT);
}

TEST(huge_exponents_are_rejected)
{
	expect_error(*state, "[1e999999999]", ERR_SYNTAX, 1, 2);
	expect_error(*state, "1e-99999999999999999999", ERR_SYNTAX, 1, 1);
	expect(*state, "0e999999999", 0, "0e999999999");
}

TEST(html_and_separators_are_escaped_as_go_does)
{
	expect(*state, "\"<&>\xe2\x80\xa8\xe2\x80\xa9\xe2\x80\xaa\x7f\"", JSON_COMPACT,
	    "\"<&>\\u2028\\u2029\xe2\x80\xaa\x7f\"");
	expect(*state, "\"<&>\"", JSON_HTML_ESCAPE, "\"\\u003c\\u0026\\u003e\"");
}

/* Covers every position in strings of every length. */
TEST(single_special_byte_is_escaped)
{
	enum { LENGTH_MAX = 40 };
	static const char specials[] = "\"\\\n";
	static const char *const escapes[] = { "\\\"", "\\\\", "\\n" };
	char text[LENGTH_MAX], expected[LENGTH_MAX + 8];
	struct buf out = { 0 };

	for (int n = 1; n <= LENGTH_MAX; n++)
		for (int at = 0; at < n; at++) {
			memset(text, 'a', sizeof(text));
			snprintf(expected, sizeof(expected), "\"%.*s%s%.*s\"", at, text,
			    escapes[at % 3], n - at - 1, text);
			text[at] = specials[at % 3];
			buf_clear(&out);
			value_to_json(value_string(str_from(text, (size_t)n)), JSON_COMPACT, &out);
			assert_string_equal(buf_cstr(&out), expected);
		}
	buf_fini(&out);
}

TEST(indentation_matches_go)
{
	expect(*state, "{\"a\":[1,{}],\"b\":{\"c\":[]}}", JSON_INDENT,
	    "{\n  \"a\": [\n    1,\n    {}\n  ],\n  \"b\": {\n"
	    "    \"c\": []\n  }\n}");
}

TEST(sets_and_other_keys_become_json)
{
	struct value items[] = { value_int(2), value_int(1), value_int(2) };
	struct value_pair pairs[] = {
		{ value_int(10), value_bool(true) },
		{ value_int(9), value_set_from(items, 3) },
		{ value_string_c("1"), VALUE_NIL },
	};
	struct value v = value_object_from(pairs, 3);
	struct buf out = { 0 };

	value_to_json(v, JSON_COMPACT, &out);
	assert_string_equal(buf_cstr(&out), "{\"1\":null,\"10\":true,\"9\":[1,2]}");
	buf_clear(&out);
	value_to_json(value_to_json_value(*state, v), JSON_COMPACT, &out);
	assert_string_equal(buf_cstr(&out), "{\"1\":null,\"10\":true,\"9\":[1,2]}");
	buf_clear(&out);
	value_to_rego(v, &out);
	assert_string_equal(buf_cstr(&out), "{9: {1, 2}, 10: true, \"1\": null}");
	buf_fini(&out);
}

TEST(rego_terms_print_as_opa_prints_them)
{
	struct value v = read_json(*state,
	    "{\"a\\u0007\\u007f\\u0080\\u200b\\n\\\"\": [1.0, null, true, {}, "
	    "[], \"\xc3\xa4\"]}");
	struct buf out = { 0 };

	value_to_rego(v, &out);
	assert_string_equal(buf_cstr(&out),
	    "{\"a\\a\\x7f\\u0080\\u200b\\n\\\"\": [1.0, null, true, {}, [], "
	    "\"\xc3\xa4\"]}");
	buf_clear(&out);
	value_to_rego(value_set_from(NULL, 0), &out);
	assert_string_equal(buf_cstr(&out), "set()");
	buf_fini(&out);
}
