/* Policy tests: rules called test_x, which must be true. */
#pragma once

#include "rego/rego.h"

struct trace_log;

enum test_outcome { TEST_PASS, TEST_FAIL, TEST_SKIP, TEST_ERROR };

enum {
	TEST_CASES_DEPTH_MAX = 16, /* keys of one case: test_x[a][b]... */
	TEST_FILTER_BYTES_MAX = 64 << 20,
};

struct test_case {
	struct rego_rule_info rule;
	size_t number; /* of that rule in its policy */
	const char *name; /* "test_x", "test_x#01" */
	bool skip; /* todo_test_x */
};
struct test_cases {
	const struct test_case *list;
	size_t n;
};

struct test_result {
	enum test_outcome outcome;
	/* Of test_x[note]: {"a": true, "b": {"c": false}}; else UNDEF. */
	struct value cases;
	struct str output; /* what it printed */
	struct rego_errors errors; /* TEST_ERROR: why */
	const struct trace_log *log; /* the caller's: what it did; or NULL */
};

/* Compiles policies for testing: rules that share a name are tests of their
 * own, and the cases of test_x[note] can be told. As rego_compile else. */
MUST_CHECK enum err test_compile(const struct rego_source *sources, size_t n,
    const struct rego_options *options, struct rego_policy **ret,
    struct rego_errors *errors);

/* The policy's tests, module by module, each once. Borrows from the policy. */
struct test_cases test_find(struct arena *arena,
    const struct rego_policy *policy);

/* A pattern of Go's syntax that the paths of tests may match. ERR_SYNTAX with
 * Go's words. */
struct test_filter;
MUST_CHECK enum err test_filter_new(const char *pattern,
    struct test_filter **ret, struct diag *diag);
void test_filter_free(struct test_filter *filter); /* NULL is fine */
bool test_filter_has(const struct test_filter *filter, const char *path);

/* Runs one of them, with limits, data, seed and time of `eval`. All of the
 * result lives in `arena`. */
/* With eval->strict_errors an error of a builtin is one of the test. */
struct test_result test_run(struct arena *arena, struct rego_policy *policy,
    const struct test_case *test, const struct rego_eval *eval);

/* How many of the cases, those in cases too, are `pass`. */
size_t test_count(struct value cases, bool pass);
/* Did all of them pass? */
bool test_all_pass(struct value cases);
