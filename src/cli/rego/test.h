/* Internal interface of `regent test`, shared by the command (test.c), the
 * runner (test_run.c) and the reporter (test_report.c). All functions run on
 * the main thread. */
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

/* The execution state and result of one test. */
struct test_execution {
	const struct test_case *test;
	struct arena *arena; /* owns the fields below; NULL before the test runs */
	struct test_result result;
	struct rego_host host; /* caches results, so that a rerun makes no network calls */
	struct rego_net_memo host_cache; /* caches host function results */
	struct trace_log log;
	uint64_t ns;
	const struct measure_stats *measured; /* with --bench, if the test passed */
	bool ready; /* protected by the worker pool's lock */
};

/* A failed test, for the summary at the end. */
struct failure {
	struct str name; /* "data.x.test_y: FAIL (1ms)" */
	struct str details; /* one or more lines */
};

struct outcome_json {
	uint64_t ns;
	struct str text;
};

/* One run of the test suite. */
struct run {
	const struct call *call;
	const struct test_options *options;
	const struct rego_capabilities *capabilities;
	struct rego_policy *policy;
	struct rego_policy *traced; /* compiled with tracing after the first error */
	struct pipeline_tester *tester;
	struct rego_eval eval;
	struct rego_host host; /* copied for each test */
	struct test_filter *filter; /* from --run; NULL selects all tests */
	size_t counts[TEST_ERROR + 1];
	size_t n, n_skipped;
	const char *last_file;
	bool dirty; /* output was printed for an individual test */
	VEC(struct failure) failures;
	struct cover cover;
	/* With coverage: the first failure and the first error. An error
	 * suppresses all other output. */
	struct buf first_failure, error;
	struct load load;
	struct buf out;
	VEC(struct outcome_json) json; /* results for --format json */
};

/* -- Flags (test.c) ------------------------------------------------------- */

/* Returns the --threshold percentage, or 0. */
double test_threshold(const struct test_options *options);

/* Returns true for --verbose or --explain. */
bool test_is_verbose(const struct test_options *options);

/* Returns true if any flag enables coverage. */
bool test_is_covering(const struct test_options *options);

/* Returns true if the flags require evaluation with tracing. */
bool test_is_traced(const struct test_options *options);
/* Returns true if failures show variable values. Coverage disables --var-values. */
bool test_shows_values(const struct test_options *options);
/* Returns the compiler options for the run. */
struct rego_options test_compile_options(const struct run *run);

/* -- Running (test_run.c) ------------------------------------------------- */

/* Runs the `n` tests, in parallel where possible, and reports them in order. */
void test_run_all(struct run *run, const struct test_case *const *tests, size_t n);

/* -- Reporting (test_report.c) -------------------------------------------- */

/* Adds one test's result to the output, in the selected format. */
void test_report_result(struct run *run, const struct test_execution *done);
/* Records a test's result in coverage mode, which reports only failures and errors. */
void test_report_failure(struct run *run, const struct test_execution *done);
/* Appends the failure details and the totals to `run->out`. */
void test_report_summary(struct run *run);

/* Appends all results to `run->out` as a JSON array. */
void test_report_json(struct run *run);
