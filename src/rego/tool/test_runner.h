/* Runner for Rego unit tests (`opa test`). A test is a rule named test_*, and
 * passes if it is true. */
#pragma once

#include "rego/rego.h"

struct trace_log;

enum test_outcome { TEST_PASS, TEST_FAIL, TEST_SKIP, TEST_ERROR };

enum {
	TEST_CASES_DEPTH_MAX = 16, /* keys per parameterized case: test_x[a][b]... */
	TEST_FILTER_BYTES_MAX = 64 << 20,
};

struct test_case {
	struct rego_rule_info rule;
	size_t number; /* the rule's index in its policy */
	const char *name; /* "test_x", "test_x#01" */
	bool skip; /* todo_test_x */
};
struct test_cases {
	const struct test_case *list;
	size_t n;
};

struct test_result {
	enum test_outcome outcome;
	/* Results of a parameterized test, such as {"a": true, "b": {"c":
	 * false}}; otherwise UNDEF. */
	struct value cases;
	struct str output; /* output of print() */
	struct rego_errors errors; /* the cause of TEST_ERROR */
	const struct trace_log *log; /* trace, set and owned by the caller; may be NULL */
};

/* Compiles like rego_compile(), but for testing: rules that share a name become
 * separate tests, and the cases of a parameterized test_x[note] can be
 * enumerated. */
[[nodiscard]] enum err test_compile(const struct rego_source *sources, size_t n,
    const struct rego_options *options, struct rego_policy **ret, struct rego_errors *errors);

/* Returns the policy's tests in module order, without duplicates. The list is
 * allocated in `arena` and borrows from the policy. */
struct test_cases test_find(struct arena *arena, const struct rego_policy *policy);

/* A regular expression that selects tests by path (`--run`). */
struct test_filter;

/* Compiles a pattern in Go's syntax. Returns ERR_SYNTAX with Go's message if it
 * is invalid. */
[[nodiscard]] enum err test_filter_new(const char *pattern, struct test_filter **ret,
    struct diag *diag);
void test_filter_free(struct test_filter *filter); /* Accepts NULL. */
/* Returns true if the pattern matches anywhere in `path`. */
bool test_filter_matches(const struct test_filter *filter, const char *path);

/* Runs one test with the limits, data, seed and time in `eval`. If
 * eval->strict_errors is set, a builtin error gives TEST_ERROR. The result is
 * allocated in `arena`. */
struct test_result test_run(struct arena *arena, struct rego_policy *policy,
    const struct test_case *test, const struct rego_eval *eval);

/* Counts the cases, including nested ones, whose result equals `pass`. */
size_t test_count(struct value cases, bool pass);
/* Returns true if no case failed. */
bool test_all_pass(struct value cases);
