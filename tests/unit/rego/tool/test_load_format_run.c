/* Tests the file loader, output formatting and the Rego test runner. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "rego/tool.h"

struct fixture {
	struct arena *arena;
	struct rego_errors errors;
	char dir[64]; /* temporary directory, removed by tear_down() */
	struct load load;
};

static int
set_up(void **state)
{
	struct fixture *f = mem_zalloc(sizeof(*f));

	f->arena = arena_new();
	f->errors.arena = f->arena;
	IGNORE_RESULT(snprintf(f->dir, sizeof(f->dir), "/tmp/test_tool_XXXXXX"));
	assert_non_null(mkdtemp(f->dir));
	*state = f;
	return 0;
}

static int
tear_down(void **state)
{
	struct fixture *f = *state;
	struct diag diag;

	assert_int_equal(file_remove_tree(f->dir, &diag), OK);
	arena_free(f->arena);
	mem_free(f);
	return 0;
}

static const char *
fixture_path(struct fixture *f, const char *name)
{
	return arena_printf(f->arena, "%s/%s", f->dir, name);
}

/* Creates a file and its parent directories in the fixture's directory. */
static void
put(struct fixture *f, const char *name, const char *text)
{
	struct diag diag;
	char *path = arena_printf(f->arena, "%s/%s", f->dir, name);
	char *slash = strrchr(path, '/');

	*slash = '\0';
	assert_int_equal(file_make_dirs(path, &diag), OK);
	*slash = '/';
	assert_int_equal(file_write_atomic(path, text, strlen(text), &diag),
	    OK);
}

static const char *
json(struct fixture *f, struct value v)
{
	struct buf out = { 0 };
	const char *text;

	value_to_json(v, JSON_COMPACT, &out);
	text = arena_strndup(f->arena, out.data, out.len);
	buf_fini(&out);
	return text;
}

static enum err
load(struct fixture *f, const char *path)
{
	return load_path(f->arena, path, REGO_V1, &f->load, &f->errors);
}

/* -- loading -------------------------------------------------------------- */

static void
directory_loads_policies_and_nested_data(void **state)
{
	struct fixture *f = *state;

	put(f, "b.rego", "package b");
	put(f, "a/z.rego", "package a");
	put(f, "a/x/data.json", "{\"k\": [1, 2.50]}");
	put(f, "a/more.yaml", "v: yes");
	put(f, "top.yml", "t: 1");
	put(f, "notes.txt", "not data");
	assert_int_equal(load(f, f->dir), OK);
	assert_int_equal(f->load.sources.n, 2);
	assert_string_equal(f->load.sources.items[0].file,
	    fixture_path(f, "a/z.rego"));
	assert_string_equal(f->load.sources.items[1].file,
	    fixture_path(f, "b.rego"));
	assert_string_equal(json(f, f->load.data),
	    "{\"a\":{\"v\":\"yes\",\"x\":{\"k\":[1,2.50]}},\"t\":1}");
}

static void
prefix_sets_the_data_path(void **state)
{
	struct fixture *f = *state;

	put(f, "d.json", "{\"k\": 1}");
	assert_int_equal(load(f, arena_printf(f->arena, "p.q:%s",
	    fixture_path(f, "d.json"))), OK);
	assert_string_equal(json(f, f->load.data),
	    "{\"p\":{\"q\":{\"k\":1}}}");
}

static void
a_file_named_twice_is_read_once(void **state)
{
	struct fixture *f = *state;

	put(f, "d.json", "{\"k\": 1}");
	assert_int_equal(load(f, f->dir), OK);
	assert_int_equal(load(f, fixture_path(f, "d.json")), OK);
	assert_int_equal(f->load.docs.n, 1);
}

static void
data_conflict_error_names_both_files(void **state)
{
	struct fixture *f = *state;

	put(f, "a.json", "{\"x\": {\"y\": 1, \"z\": 1}}");
	put(f, "b.json", "{\"x\": {\"y\": 1}}");
	assert_int_equal(load(f, f->dir), ERR_SYNTAX);
	assert_int_equal(f->errors.list.n, 1);
	assert_string_equal(f->errors.list.items[0].text,
	    arena_printf(f->arena, "%s: merge error: conflicting values at "
	    "data.x.y, also defined in %s", fixture_path(f, "b.json"),
	    fixture_path(f, "a.json")));
}

static void
every_unreadable_file_is_reported(void **state)
{
	struct fixture *f = *state;
	struct buf out = { 0 };

	put(f, "a.json", "[1]");
	put(f, "b.json", "{\n  1}");
	put(f, "c.yaml", "a: 1\nb: *x\n");
	assert_int_equal(load(f, f->dir), ERR_SYNTAX);
	assert_int_equal(load(f, fixture_path(f, "none")), ERR_SYNTAX);
	put(f, "t.txt", "x");
	assert_int_equal(load(f, fixture_path(f, "t.txt")), ERR_SYNTAX);
	assert_int_equal(f->errors.list.n, 5);
	report_errors(&f->errors, report_is_loading(&f->errors), &out);
	assert_true(str_starts_with(buf_str(&out),
	    STR("5 errors occurred during loading:\n")));
	assert_non_null(strstr(buf_cstr(&out),
	    "a.json: document must be of type object\n"));
	assert_non_null(strstr(buf_cstr(&out), "b.json:2:"));
	assert_non_null(strstr(buf_cstr(&out),
	    "/none: no such file or directory\n"));
	buf_fini(&out);
}

static void
directory_depth_is_limited(void **state)
{
	struct fixture *f = *state;
	struct buf name = { 0 };

	for (int i = 0; i <= LOAD_DEPTH_MAX; i++)
		buf_add_c(&name, "d/");
	buf_add_c(&name, "x.json");
	put(f, buf_cstr(&name), "{}");
	assert_int_equal(load(f, f->dir), ERR_SYNTAX);
	assert_non_null(strstr(f->errors.list.items[0].text, "levels deep"));
	buf_fini(&name);
}

/* -- reporting ------------------------------------------------------------ */

static void
json_indentation_matches_go(void **state)
{
	static const char *const cases[][2] = {
		{ "[]", "[]" },
		{ "{\"a\":{}}", "{\n  \"a\": {}\n}" },
		{ "[1,\"a,[{\\\"\"]", "[\n  1,\n  \"a,[{\\\"\"\n]" },
		{ "{\"a\":[{\"b\":1}],\"c\":\"\\\\\"}", "{\n  \"a\": [\n    "
		    "{\n      \"b\": 1\n    }\n  ],\n  \"c\": \"\\\\\"\n}" },
	};

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct buf out = { 0 };

		report_indent(str_from_c(cases[i][0]), &out);
		assert_string_equal(buf_cstr(&out), cases[i][1]);
		buf_fini(&out);
	}
}

static void
duration_format_matches_go(void **state)
{
	static const struct {
		uint64_t ns;
		const char *text;
	} cases[] = { { 0, "0s" }, { 999, "999ns" }, { 1500, "1.5µs" },
		{ 1000000, "1ms" }, { 363312, "363.312µs" },
		{ 2227088, "2.227088ms" }, { 1305469000, "1.305469s" },
		{ UINT64_C(61000000000), "1m1s" },
		{ UINT64_C(3600000000000), "1h0m0s" } };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct buf out = { 0 };

		report_duration(cases[i].ns, &out);
		assert_string_equal(buf_cstr(&out), cases[i].text);
		buf_fini(&out);
	}
}

static void
tables_fit_their_widest_cells(void **state)
{
	struct fixture *f = *state;
	struct table table = { .arena = f->arena };
	struct buf out = { 0 };

	table_column(&table, STR("name"));
	table_cell(&table, STR("é世"));
	table_json(&table, value_int(7));
	table_column(&table, STR("n"));
	table_cell(&table, STR("12345"));
	table_json(&table, VALUE_UNDEF);
	table_print(&table, &out);
	assert_string_equal(buf_cstr(&out),
	    "┌──────┬───────┐\n"
	    "│ name │   n   │\n"
	    "├──────┼───────┤\n"
	    "│ é世  │ 12345 │\n"
	    "│ 7    │ null  │\n"
	    "└──────┴───────┘\n");
	buf_fini(&out);
}

/* -- test runner -- */

static struct rego_policy *
compiled(struct fixture *f, const char *text)
{
	const struct rego_source source = { "t.rego", str_from_c(text),
		REGO_V1 };
	const struct rego_options options = { .print = true };
	struct rego_policy *policy;

	assert_int_equal(test_compile(&source, 1, &options, &policy,
	    &f->errors), OK);
	return policy;
}

static void
tests_pass_fail_err_or_are_skipped(void **state)
{
	static const enum test_outcome outcomes[] = { TEST_PASS, TEST_FAIL,
		TEST_FAIL, TEST_FAIL, TEST_SKIP, TEST_ERROR };
	struct fixture *f = *state;
	struct rego_policy *policy = compiled(f, "package t\n"
	    "test_a if { print(\"x\", 1); 1 == 1 }\n"
	    "test_b if data.no\n"
	    "test_c := false\n"
	    "test_d := \"true\"\n"
	    "todo_test_e if false\n"
	    "no_test := true\n"
	    "p := 1\np := 2\n"
	    "test_f if p == 1\n");
	struct test_cases tests = test_find(f->arena, policy);
	const struct rego_eval eval = { 0 };

	assert_int_equal(tests.n, ARRAY_LEN(outcomes));
	for (size_t i = 0; i < tests.n; i++) {
		struct test_result result = test_run(f->arena, policy,
		    &tests.list[i], &eval);

		assert_int_equal(result.outcome, outcomes[i]);
		assert_int_equal(result.errors.list.n,
		    result.outcome == TEST_ERROR);
		if (i == 0)
			assert_true(str_eq_c(result.output, "x 1\n"));
	}
	assert_string_equal(tests.list[0].rule.path, "data.t.test_a");
	assert_int_equal(tests.list[1].rule.row, 3);
	rego_policy_unref(policy);
}

/* Runs the module's only test and returns its result. */
static struct test_result
only_test(struct fixture *f, const char *text)
{
	struct rego_policy *policy = compiled(f, text);
	struct test_cases tests = test_find(f->arena, policy);
	const struct rego_eval eval = { 0 };
	struct test_result result;

	assert_int_equal(tests.n, 1);
	result = test_run(f->arena, policy, &tests.list[0], &eval);
	rego_policy_unref(policy);
	return result;
}

static void
failed_cases_are_reported(void **state)
{
	struct fixture *f = *state;
	struct test_result result = only_test(f, "package t\n"
	    "test_x[c.note][k] if { some c in [{\"note\": \"a\", \"v\": 1}, "
	    "{\"note\": 7, \"v\": 2}]; some k in [\"p\"]; c.v == 1 }\n");

	assert_int_equal(result.outcome, TEST_FAIL);
	assert_string_equal(json(f, result.cases),
	    "{\"7\":{\"p\":false},\"a\":{\"p\":true}}");
	assert_int_equal(test_count(result.cases, true), 1);
	assert_int_equal(test_count(result.cases, false), 1);
}

static void
case_keys_may_share_calls_with_conditions(void **state)
{
	static const char *const keys[] = { "$\"{x}-{count([x])}\"",
		"sprintf(\"%v-%v\", [x, count([x])])" };
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		struct test_result result = only_test(f, arena_printf(f->arena,
		    "package t\ntest_x[%s] if { some x in [1, 2]; x == 2; "
		    "count([x]) == 1 }\n", keys[i]));

		assert_int_equal(result.outcome, TEST_FAIL);
		assert_string_equal(json(f, result.cases),
		    "{\"1-1\":false,\"2-1\":true}");
	}
}

static void
late_bound_case_keys_are_an_error(void **state)
{
	struct fixture *f = *state;
	struct test_result result = only_test(f, "package t\n"
	    "test_x[k] if { k = y; y = [1, 2][_] }\n");

	assert_int_equal(result.outcome, TEST_ERROR);
	assert_int_equal(result.errors.list.n, 1);
}

static void
tests_with_the_same_name_run_separately(void **state)
{
	struct fixture *f = *state;
	struct rego_policy *policy = compiled(f, "package t\n"
	    "test_x if false\ntest_x if true else := 2 if false\n"
	    "a.b.test_x if true\na.b.test_x := 3\n");
	static const char *const names[] = { "test_x", "test_x#01",
		"a.b.test_x", "test_x#01" };
	static const enum test_outcome outcomes[] = { TEST_FAIL, TEST_PASS,
		TEST_PASS, TEST_FAIL };
	struct test_cases tests = test_find(f->arena, policy);
	const struct rego_eval eval = { 0 };

	assert_int_equal(tests.n, ARRAY_LEN(names));
	for (size_t i = 0; i < tests.n; i++) {
		struct test_result result = test_run(f->arena, policy,
		    &tests.list[i], &eval);

		assert_int_equal(result.outcome, outcomes[i]);
		if (i < 3)
			assert_string_equal(tests.list[i].name, names[i]);
	}
	rego_policy_unref(policy);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(directory_loads_policies_and_nested_data),
		TEST(prefix_sets_the_data_path),
		TEST(a_file_named_twice_is_read_once),
		TEST(data_conflict_error_names_both_files),
		TEST(every_unreadable_file_is_reported),
		TEST(directory_depth_is_limited),
		TEST(json_indentation_matches_go),
		TEST(duration_format_matches_go),
		TEST(tables_fit_their_widest_cells),
		TEST(tests_pass_fail_err_or_are_skipped),
		TEST(failed_cases_are_reported),
		TEST(case_keys_may_share_calls_with_conditions),
		TEST(late_bound_case_keys_are_an_error),
		TEST(tests_with_the_same_name_run_separately),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
