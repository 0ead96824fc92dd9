/* What the files of `regent test` share: running tests, and telling of them. */
#pragma once

#include "cli/rego/bench_loop.h"
#include "cli/rego/loader.h"

struct test_options {
	struct policy_options policy;
	bool bundle, verbose, fail_on_empty, exit_zero_on_skipped, strict;
	bool strict_errors;
	const char *run;
	unsigned format, sort, explain, target;
	struct option_list coverage_runs;
	bool coverage, var_values, bench, bench_memory, watch;
	const char *schema;
	const char *threshold;
	int64_t timeout;
	uint64_t count, parallel;
	uint64_t max_errors;
};

enum { TEST_PRETTY, TEST_JSON, TEST_GOBENCH };
enum { SORT_NONE, SORT_DURATION };

/* A test that was run. */
struct test_done {
	const struct test_case *test;
	struct arena *arena; /* of what follows; NULL = not run yet */
	struct test_result result;
	struct rego_host host; /* a run again asks nobody again */
	struct rego_asked asked; /* of host */
	struct trace_log log;
	uint64_t ns;
	const struct measured *measured; /* of --bench, where it passed */
	bool ready; /* guarded by what runs them */
};

/* What is told of a failed test when all have run. */
struct failure {
	struct str name; /* "data.x.test_y: FAIL (1ms)" */
	struct str details; /* lines */
};

struct outcome_json {
	uint64_t ns;
	struct str text;
};

/* One run over all tests. */
struct run {
	const struct call *call;
	const struct test_options *options;
	const struct rego_capabilities *capabilities;
	struct rego_policy *policy;
	struct rego_policy *traced; /* made for the first error */
	struct pipeline_tester *tester;
	struct rego_eval eval;
	struct rego_host host; /* of each test */
	struct test_filter *filter; /* of --run; NULL = all */
	size_t counts[TEST_ERROR + 1];
	size_t n, n_skipped;
	const char *last_file;
	bool dirty; /* something was told of a single test */
	VEC(struct failure) failures;
	struct cover cover;
	/* As coverage tells of them: an error is all that it tells. */
	struct buf first_failure, error;
	struct load load;
	struct buf out;
	VEC(struct outcome_json) json; /* of --format json */
};

/* -- test.c --------------------------------------------------------------- */

double test_threshold(const struct test_options *options);
bool test_is_verbose(const struct test_options *options);
bool test_is_covering(const struct test_options *options);
bool test_is_traced(const struct test_options *options);
/* Of the variables in lines that failed? Not beside coverage. */
bool test_shows_values(const struct test_options *options);
/* How the policy is compiled. */
struct rego_options test_compile_options(const struct run *run);

/* -- test_run.c ----------------------------------------------------------- */

/* Runs the `n` tests, several at a time, and tells of each in their order. */
void test_run_all(struct run *run, const struct test_case *const *tests,
    size_t n);

/* -- test_tell.c ---------------------------------------------------------- */

/* Tells of a test as the options want it. */
void test_tell(struct run *run, const struct test_done *done);
/* Where coverage is wanted only failures are told. */
void test_tell_failed(struct run *run, const struct test_done *done);
/* What is told when all have run. */
void test_tell_counts(struct run *run);
void test_tell_json(struct run *run);
