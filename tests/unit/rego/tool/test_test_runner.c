/* Tests discovery and execution of Rego unit tests. */
#include "rego/tool.h"
#include "unit/harness.h"

struct fixture {
	struct arena *arena;
	struct rego_errors errors;
};

static int
set_up(void **state)
{
	struct fixture *f = mem_zalloc(sizeof(*f));

	f->arena = arena_new();
	f->errors.arena = f->arena;
	*state = f;
	return 0;
}

static int
tear_down(void **state)
{
	struct fixture *f = *state;

	arena_free(f->arena);
	mem_free(f);
	return 0;
}

TEST_FIXTURE(set_up, tear_down);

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

static struct rego_policy *
compiled(struct fixture *f, const char *text)
{
	const struct rego_source source = { "t.rego", str_from_c(text), REGO_V1 };
	const struct rego_options options = { .print = true };
	struct rego_policy *policy;

	assert_int_equal(test_compile(&source, 1, &options, &policy, &f->errors), OK);
	return policy;
}

TEST(tests_pass_fail_err_or_are_skipped)
{
	static const enum test_outcome outcomes[] = { TEST_PASS, TEST_FAIL, TEST_FAIL, TEST_FAIL,
		TEST_SKIP, TEST_ERROR };
	struct fixture *f = *state;
	struct rego_policy *policy = compiled(f,
	    "package t\n"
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
		struct test_result result = test_run(f->arena, policy, &tests.list[i], &eval);

		assert_int_equal(result.outcome, outcomes[i]);
		assert_int_equal(result.errors.list.n, result.outcome == TEST_ERROR);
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

TEST(failed_cases_are_reported)
{
	struct fixture *f = *state;
	struct test_result result = only_test(f,
	    "package t\n"
	    "test_x[c.note][k] if { some c in [{\"note\": \"a\", \"v\": 1}, {\"note\": 7, \"v\": "
	    "2}]; some k in [\"p\"]; c.v == 1 }\n");

	assert_int_equal(result.outcome, TEST_FAIL);
	assert_string_equal(json(f, result.cases), "{\"7\":{\"p\":false},\"a\":{\"p\":true}}");
	assert_int_equal(test_count(result.cases, true), 1);
	assert_int_equal(test_count(result.cases, false), 1);
}

TEST(case_keys_may_share_calls_with_conditions)
{
	static const char *const keys[] = { "$\"{x}-{count([x])}\"",
		"sprintf(\"%v-%v\", [x, count([x])])" };
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		struct test_result result = only_test(f,
		    arena_printf(f->arena,
			"package t\ntest_x[%s] if { some x in [1, 2]; x == 2; "
			"count([x]) == 1 }\n",
			keys[i]));

		assert_int_equal(result.outcome, TEST_FAIL);
		assert_string_equal(json(f, result.cases), "{\"1-1\":false,\"2-1\":true}");
	}
}

TEST(late_bound_case_keys_are_an_error)
{
	struct fixture *f = *state;
	struct test_result result = only_test(f,
	    "package t\n"
	    "test_x[k] if { k = y; y = [1, 2][_] }\n");

	assert_int_equal(result.outcome, TEST_ERROR);
	assert_int_equal(result.errors.list.n, 1);
}

TEST(tests_with_the_same_name_run_separately)
{
	struct fixture *f = *state;
	struct rego_policy *policy = compiled(f,
	    "package t\n"
	    "test_x if false\ntest_x if true else := 2 if false\n"
	    "a.b.test_x if true\na.b.test_x := 3\n");
	static const char *const names[] = { "test_x", "test_x#01", "a.b.test_x", "test_x#01" };
	static const enum test_outcome outcomes[] = { TEST_FAIL, TEST_PASS, TEST_PASS, TEST_FAIL };
	struct test_cases tests = test_find(f->arena, policy);
	const struct rego_eval eval = { 0 };

	assert_int_equal(tests.n, ARRAY_LEN(names));
	for (size_t i = 0; i < tests.n; i++) {
		struct test_result result = test_run(f->arena, policy, &tests.list[i], &eval);

		assert_int_equal(result.outcome, outcomes[i]);
		if (i < 3)
			assert_string_equal(tests.list[i].name, names[i]);
	}
	rego_policy_unref(policy);
}
