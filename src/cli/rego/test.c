/* regent test: loads policies, runs their tests and reports coverage, like `opa
 * test`. */
#include <stdlib.h>

#include "cli/rego/test.h"
#include "cli/rego/file_watch.h"
#include "decision/pipeline/pipeline.h"

static const char *const test_formats[] = { "pretty", "json", "gobench", NULL };
/* The values of enum trace_mode, in order. The empty first one is the default of -v. */
static const char *const test_explains[] = { "", "notes", "fails", "full", "debug", NULL };
static const char *const test_targets[] = { "rego", NULL };
static const char *const test_sorts[] = { "none", "duration", NULL };

#define AT(field) offsetof(struct test_options, field)
static const struct option test_table[] = {
	{ "bundle", 'b', OPTION_FLAG, AT(bundle), NULL, "Load the paths as bundles", NULL },
	{ "verbose", 'v', OPTION_FLAG, AT(verbose), NULL,
	    "List every test, including those that pass", NULL },
	{ "run", 'r', OPTION_TEXT, AT(run), "REGEX",
	    "Run only tests whose path (data.pkg.test_x) matches this regular expression", NULL },
	{ "format", 'f', OPTION_CHOICE, AT(format), "FORMAT", "Set the output format",
	    test_formats },
	{ "count", 0, OPTION_NUMBER, AT(count), "N",
	    "Repeat the tests N times, stopping at the first failure", NULL },
	{ "parallel", 'p', OPTION_NUMBER, AT(parallel), "N",
	    "Run N tests in parallel (default: one, then one per CPU after 20 ms)", NULL },
	{ "bench", 0, OPTION_FLAG, AT(bench), NULL, "Benchmark the tests that pass", NULL },
	{ "benchmem", 0, OPTION_FLAG, AT(bench_memory), NULL,
	    "Report memory use in benchmarks (default true)", NULL },
	{ "sort", 0, OPTION_CHOICE, AT(sort), "ORDER", "Sort the results in JSON output",
	    test_sorts },
	{ "timeout", 0, OPTION_DURATION, AT(timeout), "DURATION",
	    "Cancel a test after this duration (default 5s, or 30s with --bench)", NULL },
	POLICY_MAX_ERRORS(struct test_options, max_errors),
	{ "coverage", 'c', OPTION_FLAG, AT(coverage), NULL, "Report policy coverage", NULL },
	{ "coverage-runs", 0, OPTION_COMMA_LIST, AT(coverage_runs), "KIND,...",
	    "Report why code was not covered: index_excluded, early_exit, or an empty list", NULL },
	{ "threshold", 0, OPTION_TEXT, AT(threshold), "PERCENT",
	    "Exit with status 2 if line coverage is below this percentage", NULL },
	{ "explain", 0, OPTION_CHOICE, AT(explain), "MODE",
	    "Print a trace for failed tests (implies --verbose)", test_explains },
	{ "var-values", 0, OPTION_FLAG, AT(var_values), NULL,
	    "Show the failing expression with its variable values", NULL },
	{ "target", 't', OPTION_CHOICE, AT(target), "NAME", NULL, test_targets },
	{ "fail-on-empty", 0, OPTION_FLAG, AT(fail_on_empty), NULL,
	    "Exit with status 1 if no test ran", NULL },
	{ "exit-zero-on-skipped", 'z', OPTION_FLAG, AT(exit_zero_on_skipped), NULL,
	    "Exit with status 0 even if tests are skipped", NULL },
	{ "strict-builtin-errors", 0, OPTION_FLAG, AT(strict_errors), NULL,
	    "Treat built-in function errors as test errors", NULL },
	{ "watch", 'w', OPTION_FLAG, AT(watch), NULL, "Rerun the tests whenever a file changes",
	    NULL },
	{ "strict", 'S', OPTION_FLAG, AT(strict), NULL, "Enable strict mode", NULL },
	POLICY_SCHEMA(struct test_options, schema),
	POLICY_OPTIONS(struct test_options, policy),
	POLICY_CAPABILITIES(struct test_options, policy),
	POLICY_VERIFY(struct test_options, policy),
	{ 0 },
};
#undef AT

static const struct test_options test_defaults = { .count = 1, .bench_memory = true };

bool
test_is_verbose(const struct test_options *options)
{
	return options->verbose || options->explain != TRACE_OFF;
}

double
test_threshold(const struct test_options *options)
{
	return options->threshold != NULL ? strtod(options->threshold, NULL) : 0;
}

bool
test_is_covering(const struct test_options *options)
{
	return options->coverage || options->coverage_runs.given || test_threshold(options) > 0;
}

bool
test_shows_values(const struct test_options *options)
{
	return options->var_values && !test_is_covering(options);
}

bool
test_is_traced(const struct test_options *options)
{
	return test_is_verbose(options) || options->var_values || test_is_covering(options);
}

struct rego_options
test_compile_options(const struct run *run)
{
	const struct test_options *options = run->options;

	return (struct rego_options){ .strict = options->strict,
		.print = !options->bench,
		.host = true,
		.borrow = true,
		.trace = test_is_traced(options) && !options->bench,
		.test_values = options->var_values && !options->bench,
		.errors_max = options->max_errors,
		.capabilities = run->capabilities };
}

static void
print_stderr(const char *text)
{
	struct buf out = { 0 };

	buf_add_c(&out, text);
	command_print_error(&out);
	buf_fini(&out);
}

static enum exit_code
print_error_line(const char *text)
{
	print_stderr(text);
	print_stderr("\n");
	return EXIT_FAILED;
}

static enum exit_code
report_coverage(struct run *run)
{
	const struct test_options *options = run->options;
	struct cover_report report;
	struct buf text = { 0 };

	if (run->error.len > 0) {
		command_print_error(&run->error);
		return EXIT_FAILED;
	}
	if (run->first_failure.len > 0) {
		test_report_summary(run);
		command_print(&run->out);
		command_print_error(&run->first_failure);
		return EXIT_FAILED;
	}
	report = cover_report(&run->cover, run->load.sources.items, run->load.sources.n);
	if (report.percent < test_threshold(options)) {
		buf_printf(&text, "Code coverage threshold not met: got %.2f instead of %.2f\n",
		    report.percent, test_threshold(options));
		if (test_is_verbose(options) && report.missing.len > 0) {
			buf_add_c(&text, "Lines not covered:");
			buf_add_str(&text, report.missing);
			buf_add_byte(&text, '\n');
		}
		command_print_error(&text);
		buf_fini(&text);
		return EXIT_ERROR;
	}
	report_indent(report.json, &text);
	buf_add_byte(&text, '\n');
	command_print(&text);
	buf_fini(&text);
	return run->n_skipped > 0 && !options->exit_zero_on_skipped ? EXIT_ERROR : EXIT_OK;
}

static enum exit_code
run_all(struct run *run)
{
	const struct test_options *options = run->options;
	struct test_cases tests = test_find(run->call->arena, run->policy);
	const struct test_case **chosen;
	size_t n = 0;

	memset(run->counts, 0, sizeof(run->counts));
	run->n = run->n_skipped = 0;
	run->failures.n = 0;
	run->last_file = NULL;
	run->dirty = false;
	run->json.n = 0;
	chosen = arena_array(run->call->arena, tests.n, sizeof(*chosen));
	for (size_t i = 0; i < tests.n; i++)
		if (run->filter == NULL ||
		    test_filter_matches(run->filter, tests.list[i].rule.path))
			chosen[n++] = &tests.list[i];
	test_run_all(run, chosen, n);
	if (test_is_covering(options))
		return report_coverage(run);
	if (options->format == TEST_JSON)
		test_report_json(run);
	else
		test_report_summary(run);
	command_print(&run->out);
	if (run->n == 0 && options->fail_on_empty) {
		print_stderr("no tests were run\n");
		return EXIT_FAILED;
	}
	if (run->counts[TEST_FAIL] > 0 || run->counts[TEST_ERROR] > 0 ||
	    (run->counts[TEST_SKIP] > 0 && !options->exit_zero_on_skipped))
		return EXIT_ERROR;
	return EXIT_OK;
}

static enum exit_code
print_errors(const struct run *run, const struct rego_errors *errors)
{
	struct buf out = { 0 };

	policy_format_errors(errors, run->options->bundle, &out);
	command_print_error(&out);
	buf_fini(&out);
	return EXIT_FAILED;
}

static void
add_process_host(struct run *run)
{
	const struct rego_host *host = policy_host(run->capabilities, NULL);

	run->host.net = host->net;
	run->host.runtime = host->runtime;
}

static enum err
compile(struct run *run, struct rego_errors *errors)
{
	const struct test_options *options = run->options;
	struct rego_options opts = test_compile_options(run);
	struct policy_paths paths = { .options = &options->policy,
		.capabilities = run->capabilities,
		.bundle_error = "unable to load bundle ",
		.bundle_named = true };
	enum err e;

	if (options->bundle)
		paths.bundles = run->call->args, paths.n_bundles = run->call->n_args;
	else
		paths.data = run->call->args, paths.n_data = run->call->n_args;
	e = policy_read(run->call->arena, &paths, &run->load, errors);
	if (e == OK)
		e = policy_schemas(run->call->arena, options->schema, &opts, errors);
	if (e != OK)
		return e;
	run->eval.data = run->load.data;
	load_set_conflict_check(&run->load, &opts);
	e = test_compile(run->load.sources.items, run->load.sources.n, &opts, &run->policy, errors);
	if (e == OK)
		e = pipeline_tester_new(run->policy, "data.scaling", "data.circuit_breaker",
		    &run->tester, errors);
	if (e == OK) {
		run->host = *pipeline_tester_host(run->tester);
		add_process_host(run);
	}
	return e;
}

static bool
is_number(const char *text)
{
	char *end;

	(void)strtod(text, &end);
	return text[0] != '\0' && *end == '\0';
}

/* Validates the combination of flags. On failure, returns false and stores the
 * exit code in `*ret`. */
static bool
check_options(const struct test_options *options, enum exit_code *ret)
{
	*ret = EXIT_FAILED;
	if (options->format == TEST_GOBENCH && !options->bench) {
		print_stderr(
		    "cannot use output format gobench without running benchmarks (--bench)\n");
		*ret = EXIT_OK;
	} else if (options->threshold != NULL && !is_number(options->threshold)) {
		*ret = command_usage(&command_policy_test, "--threshold must be a number, not %s",
		    options->threshold);
	} else if (!(test_threshold(options) >= 0 && test_threshold(options) <= 100)) {
		print_stderr("Code coverage threshold must be between 0 and 100\n");
	} else if (options->bench && test_is_covering(options)) {
		print_stderr("coverage reporting is not supported when benchmarking tests\n"
			     "coverage reporting is not supported when benchmarking tests\n");
	} else {
		return true;
	}
	return false;
}

/* Loads the policies and runs their tests. */
static enum exit_code
run_tests(const struct call *call)
{
	struct run run = { .call = call, .options = call->options };
	struct rego_errors errors = { .arena = call->arena, .limit = run.options->max_errors };
	struct diag diag = { 0 };
	enum exit_code code = EXIT_OK;
	enum err e;

	if (policy_capabilities(call->arena, &run.options->policy, &run.capabilities, &diag) != OK)
		return command_usage(&command_policy_test, "%s", diag.text);
	cover_init(&run.cover, call->arena);
	if (run.options->coverage_runs.given &&
	    cover_select_passes(&run.cover, run.options->coverage_runs.items,
		run.options->coverage_runs.n, &diag) != OK)
		return command_usage(&command_policy_test, "%s", diag.text);
	run.eval.seed = (uint64_t)clock_wall_ns();
	run.eval.strict_errors = run.options->strict_errors;
	e = compile(&run, &errors);
	if (run.options->sort != SORT_NONE && run.options->format != TEST_JSON &&
	    !test_is_covering(run.options) && (e == OK || !report_is_loading(&errors)))
		print_stderr("warning: --sort is only supported with JSON format\n");
	if (e != OK)
		code = print_errors(&run, &errors);
	else if (run.options->run != NULL &&
	    test_filter_new(run.options->run, &run.filter, &diag) != OK)
		code = print_error_line(diag.text);
	else
		for (uint64_t i = 0; i < run.options->count && code == EXIT_OK; i++)
			code = run_all(&run);
	test_filter_free(run.filter);
	pipeline_tester_free(run.tester);
	rego_policy_unref(run.policy);
	rego_policy_unref(run.traced);
	buf_fini(&run.out);
	buf_fini(&run.first_failure);
	buf_fini(&run.error);
	cover_fini(&run.cover);
	return code;
}

/* Runs the tests after each change. The watch starts before the files are read,
 * so that no change is missed. */
static enum exit_code
run_and_watch(const struct call *call)
{
	struct call iteration = *call;
	bool running = true;

	while (running) {
		struct buf out = { 0 };
		struct diag diag = { 0 };
		struct watch *watch;
		enum exit_code code;

		if (watch_new(call->args, call->n_args, &watch, &diag) != OK)
			return print_error_line(diag.text);
		iteration.arena = arena_new();
		code = run_tests(&iteration);
		arena_free(iteration.arena);
		running = code != EXIT_USAGE;
		if (running) {
			for (int i = 0; i < 80; i++)
				buf_add_byte(&out, '*');
			buf_add_c(&out, "\nWatching for changes ...\n");
			running = watch_wait(watch, &out);
		}
		buf_fini(&out);
		watch_free(watch);
	}
	return EXIT_OK;
}

static enum exit_code
test_command_run(const struct call *call)
{
	const struct test_options *options = call->options;
	enum exit_code code;

	if (!check_options(options, &code))
		return code;
	return options->watch ? run_and_watch(call) : run_tests(call);
}

const struct command command_policy_test = {
	.name = "policy test",
	.arguments = "PATH...",
	.args_min = 1,
	.args_max = SIZE_MAX,
	.summary = "Run Rego tests",
	.about =
	    "A test is a rule whose name starts with test_. It passes if it is true. Rules that "
	    "start with todo_test_ are skipped.\n\n"
	    "regent.pipeline(spec, ticks) runs all rules, the default policy and the guards for a "
	    "target or a circuit, and returns the result of each tick: see regent help policies. "
	    "Put tests that call it in *_pipeline_test.rego files, so that opa test --ignore can "
	    "skip them.",
	.options = test_table,
	.defaults = &test_defaults,
	.options_size = sizeof(struct test_options),
	.run = test_command_run,
};
