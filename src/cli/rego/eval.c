/* regent eval: evaluates a Rego query, like `opa eval`, with tracing,
 * profiling, coverage and partial evaluation. */
#include "cli/rego/loader.h"

enum {
	PROFILE_LINES = 10, /* default of --profile-limit */
};
#define NOT_GIVEN UINT64_MAX

struct eval_options {
	struct policy_options policy;
	struct option_list data, bundles;
	const char *input;
	const char *package;
	struct option_list imports;
	bool stdin_input, stdin_query, fail, fail_defined, strict_errors, show_errors, strict,
	    metrics, instrument, dump_ir, dump_code, explain_why, partial, shallow,
	    nondeterministic;
	struct option_list unknowns, no_inline;
	unsigned format, target, explain;
	bool var_values, profile, coverage, no_index, no_early_exit;
	struct option_list profile_sort, coverage_runs;
	uint64_t profile_limit; /* 0 means all; NOT_GIVEN if unset */
	uint64_t count;
	int64_t timeout;
	const char *schema;
	struct policy_unused unused;
};

/* The values of enum report_format in order, followed by "source". */
static const char *const eval_formats[] = { "json", "pretty", "raw", "values", "bindings",
	"discard", "source", NULL };
enum { FORMAT_SOURCE = REPORT_DISCARD + 1 }; /* for partial evaluation only */

static const char *const eval_targets[] = { "rego", NULL };

/* The values of enum trace_mode, in order. */
static const char *const eval_explains[] = { "off", "notes", "fails", "full", "debug", NULL };

#define AT(field) offsetof(struct eval_options, field)
static const struct option eval_table[] = {
	{ "data", 'd', OPTION_LIST, AT(data), "PATH",
	    "Load policies and data from a file or directory (repeatable)", NULL },
	{ "bundle", 'b', OPTION_LIST, AT(bundles), "PATH",
	    "Load a bundle from a directory or .tar.gz file (repeatable)", NULL },
	{ "input", 'i', OPTION_TEXT, AT(input), "FILE",
	    "Read the input document from a JSON or YAML file", NULL },
	{ "stdin-input", 'I', OPTION_FLAG, AT(stdin_input), NULL,
	    "Read the input document from standard input", NULL },
	{ "stdin", 0, OPTION_FLAG, AT(stdin_query), NULL, "Read the query from standard input",
	    NULL },
	{ "format", 'f', OPTION_CHOICE, AT(format), "FORMAT", "Set the output format",
	    eval_formats },
	{ "fail", 0, OPTION_FLAG, AT(fail), NULL, "Exit with status 1 if the result is undefined",
	    NULL },
	{ "fail-defined", 0, OPTION_FLAG, AT(fail_defined), NULL,
	    "Exit with status 1 if the result is defined", NULL },
	{ "strict-builtin-errors", 0, OPTION_FLAG, AT(strict_errors), NULL,
	    "Treat the first built-in function error as fatal", NULL },
	{ "show-builtin-errors", 0, OPTION_FLAG, AT(show_errors), NULL,
	    "Report all built-in function errors without failing", NULL },
	{ "package", 0, OPTION_TEXT, AT(package), "PACKAGE", "Evaluate the query in this package",
	    NULL },
	{ "import", 0, OPTION_LIST, AT(imports), "REF", "Add an import to the query (repeatable)",
	    NULL },
	{ "explain", 0, OPTION_CHOICE, AT(explain), "MODE", "Print an evaluation trace",
	    eval_explains },
	{ "var-values", 0, OPTION_FLAG, AT(var_values), NULL, "Show variable values in the trace",
	    NULL },
	{ "disable-indexing", 0, OPTION_FLAG, AT(no_index), NULL,
	    "Disable rule indexing in traces and profiles", NULL },
	{ "disable-early-exit", 0, OPTION_FLAG, AT(no_early_exit), NULL,
	    "Disable early exit in traces and profiles", NULL },
	{ "profile", 0, OPTION_FLAG, AT(profile), NULL,
	    "Report evaluation counts and times per expression", NULL },
	{ "profile-sort", 0, OPTION_COMMA_LIST, AT(profile_sort), "KEY,...",
	    "Sort the profile by total_time_ns, num_eval, num_redo, num_gen_expr, file or line",
	    NULL },
	{ "profile-limit", 0, OPTION_NUMBER, AT(profile_limit), "N",
	    "Show at most N profile rows (default 10)", NULL },
	{ "coverage", 0, OPTION_FLAG, AT(coverage), NULL, "Report policy coverage", NULL },
	{ "coverage-runs", 0, OPTION_COMMA_LIST, AT(coverage_runs), "KIND,...",
	    "Report why code was not covered: index_excluded, early_exit, or an empty list", NULL },
	{ "metrics", 0, OPTION_FLAG, AT(metrics), NULL, "Report the time spent in each phase",
	    NULL },
	{ "instrument", 0, OPTION_FLAG, AT(instrument), NULL,
	    "Report metrics for built-in calls and document reads too (implies --metrics)", NULL },
	{ "count", 0, OPTION_NUMBER, AT(count), "N",
	    "Repeat the evaluation N times and report the distribution of metrics and profile "
	    "times",
	    NULL },
	{ "strict", 'S', OPTION_FLAG, AT(strict), NULL, "Enable strict mode", NULL },
	{ "timeout", 0, OPTION_DURATION, AT(timeout), "DURATION",
	    "Cancel the evaluation after this duration", NULL },
	POLICY_SCHEMA(struct eval_options, schema),
	POLICY_OPTIONS(struct eval_options, policy),
	POLICY_CAPABILITIES(struct eval_options, policy),
	POLICY_VERIFY(struct eval_options, policy),
	{ "target", 't', OPTION_CHOICE, AT(target), "NAME", NULL, eval_targets },
#define UNUSED_FLAG(name) POLICY_UNUSED_FLAG(name, struct eval_options, unused)
#define UNUSED_TEXT(name, letter) POLICY_UNUSED(name, letter, struct eval_options, unused)
	UNUSED_FLAG("optimize-store-for-read-speed"),
	UNUSED_TEXT("pretty-limit", 0), /* OPA does not truncate for it either */
	UNUSED_TEXT("entrypoint", 'e'),
	UNUSED_TEXT("optimize", 'O'),
#undef UNUSED_FLAG
#undef UNUSED_TEXT
	{ "partial", 'p', OPTION_FLAG, AT(partial), NULL,
	    "Perform partial evaluation and print the residual query", NULL },
	{ "unknowns", 'u', OPTION_LIST, AT(unknowns), "REF",
	    "Treat this reference as unknown, such as input.user (repeatable, default input)",
	    NULL },
	{ "disable-inlining", 0, OPTION_LIST, AT(no_inline), "REF",
	    "Do not inline this document in partial evaluation (repeatable)", NULL },
	{ "shallow-inlining", 0, OPTION_FLAG, AT(shallow), NULL,
	    "Do not inline rules that depend on unknowns", NULL },
	{ "nondeterminstic-builtins", 0, OPTION_FLAG, AT(nondeterministic), NULL,
	    "Evaluate nondeterministic built-ins (time, random numbers, http.send) during partial "
	    "evaluation",
	    NULL },
	{ "why", 0, OPTION_FLAG, AT(explain_why), NULL,
	    "Show which conditions of a rule succeed or fail, with their values, instead of the "
	    "result",
	    NULL },
	{ "dump-ir", 0, OPTION_FLAG, AT(dump_ir), NULL,
	    "Print the query plan (IR) next to the source instead of evaluating", NULL },
	{ "dump-code", 0, OPTION_FLAG, AT(dump_code), NULL,
	    "Print the bytecode next to the source instead of evaluating", NULL },
	{ 0 },
};
#undef AT

struct evaluation {
	const struct call *call;
	const struct eval_options *options;
	struct rego_errors errors;
	struct rego_errors builtin_errors;
	struct rego_policy *policy;
	struct rego_query *query;
	struct rego_eval eval;
	struct rego_host host; /* used by `eval` */
	struct rego_net_memo host_cache; /* caches host function results */
	struct buf printed;
	struct rego_results results;
	struct tool_residual residual; /* replaces `results` with --partial */
	struct stopwatch watch;
	struct trace_log log;
	struct profile profile;
	struct cover cover;
	struct rego_trace sink;
	struct load load;
	struct str text; /* query text */
	struct rego_options compile_opts;
	const struct rego_capabilities *capabilities;
};

/* Prints an error that occurred before the policies were loaded. It is plain
 * text in every output format. */
static enum err
print_diag(const struct diag *diag, const char *prefix)
{
	struct buf text = { 0 };

	if (diag->row != 0)
		buf_printf(&text, "%s%u:%u: %s\n", prefix, diag->row, diag->col, diag->text);
	else
		buf_printf(&text, "%s%s\n", prefix, diag->text);
	command_print_error(&text);
	buf_fini(&text);
	return ERR_INVAL;
}

/* Prints schema loading errors as plain text. */
static enum err
print_schema_errors(struct evaluation *ev)
{
	struct buf text = { 0 };

	report_errors(&ev->errors, true, &text);
	command_print_error(&text);
	buf_fini(&text);
	ev->errors.list.n = 0;
	return ERR_INVAL;
}

static bool
is_blank(struct str text)
{
	size_t i = 0;

	while (i < text.len && strchr(" \t\r\n", text.p[i]) != NULL)
		i++;
	return i == text.len;
}

static enum err
read_input(struct evaluation *ev)
{
	const char *path = ev->options->stdin_input ? "-" : ev->options->input;
	struct diag diag = { 0 };
	struct str text;

	if (path == NULL || path[0] == '\0')
		return OK;
	if (input_file_read(ev->call->arena, path, &text, &diag) != OK)
		return print_diag(&diag, "");
	if (load_input(ev->call->arena, text, &ev->eval.input, &diag) != OK)
		return print_diag(&diag, "unable to parse input: ");
	return OK;
}

static enum err
read_query(struct evaluation *ev, struct str *ret)
{
	struct diag diag = { 0 };

	if (!ev->options->stdin_query)
		*ret = str_from_c(ev->call->args[0]);
	else if (input_file_read(ev->call->arena, "-", ret, &diag) != OK)
		return print_diag(&diag, "");
	return OK;
}

/* Returns true if profiling is on. Any --profile-* flag implies --profile. */
static bool
is_profiled(const struct eval_options *options)
{
	return options->profile || options->profile_sort.given ||
	    options->profile_limit != NOT_GIVEN;
}

static bool
is_traced(const struct eval_options *options)
{
	return options->explain != TRACE_OFF || is_profiled(options) || options->coverage;
}

/* Dispatches a trace event to the enabled tracers. */
static void
on_trace(void *ctx, const struct trace_event *event)
{
	struct evaluation *ev = ctx;

	if (ev->options->explain != TRACE_OFF)
		ev->log.sink.event(ev->log.sink.ctx, event);
	if (is_profiled(ev->options))
		ev->profile.sink.event(ev->profile.sink.ctx, event);
	if (ev->options->coverage)
		ev->cover.sets[COVER_PLAIN].sink.event(ev->cover.sets[COVER_PLAIN].sink.ctx, event);
}

/* Runs the extra coverage passes that find code skipped by indexing or early
 * exit. They produce no other output. */
static void
run_coverage_passes(struct evaluation *ev)
{
	for (size_t i = COVER_PLAIN + 1; i < COVER__PASSES; i++) {
		struct rego_eval eval = ev->eval;
		struct rego_errors errors = { .arena = ev->call->arena };
		struct rego_results results;

		if (!ev->cover.enabled[i])
			continue;
		eval.trace = &ev->cover.sets[i].sink;
		eval.meter = NULL;
		eval.print = NULL;
		eval.builtin_errors = NULL;
		(void)rego_eval(ev->query, &eval, ev->call->arena, &results, &errors);
	}
}

static enum err
compile(struct evaluation *ev, struct str query)
{
	const struct eval_options *options = ev->options;
	enum rego_version version = compatible_version(options->policy.compatible);
	const struct policy_paths paths = {
		.data = options->data.items,
		.n_data = options->data.n,
		.bundles = options->bundles.items,
		.n_bundles = options->bundles.n,
		.options = &options->policy,
		.bundle_error = "loading error: ",
		.activation_error = "bundle activation failed: ",
		.capabilities = ev->capabilities,
	};
	struct rego_watch watch = { stopwatch_done, &ev->watch };
	struct rego_options opts = { .strict = options->strict,
		.print = !options->partial,
		.partial_query = options->partial,
		.host = true,
		.trace = is_traced(options),
		.watch = &watch,
		.package = options->package == NULL || options->package[0] == '\0' ?
		    NULL :
		    options->package,
		.imports = options->imports.items,
		.n_imports = options->imports.n,
		.capabilities = ev->capabilities,
		.query_v0 = version == REGO_V0,
		.query_v2 = version == REGO_V2 };
	enum err e;

	stopwatch_start(&ev->watch);
	e = policy_schemas(ev->call->arena, options->schema, &opts, &ev->errors);
	if (e != OK)
		return print_schema_errors(ev);
	e = policy_read(ev->call->arena, &paths, &ev->load, &ev->errors);
	if (paths.n_data > 0)
		stopwatch_lap(&ev->watch, "rego_load_files");
	else if (paths.n_bundles > 0)
		stopwatch_lap(&ev->watch, "rego_load_bundles");
	if (ev->load.data_ns > 0)
		stopwatch_record(&ev->watch, "rego_data_parse", ev->load.data_ns);
	ev->watch.only_query = ev->load.sources.n == 0 && paths.n_bundles == 0;
	load_set_conflict_check(&ev->load, &opts);
	if (e == OK)
		e = rego_compile(ev->load.sources.items, ev->load.sources.n, &opts, &ev->policy,
		    &ev->errors);
	opts.strict = false; /* strict mode applies only to modules */
	opts.watch = NULL;
	ev->compile_opts = opts;
	opts.watch = &watch;
	if (e == OK)
		e = rego_prepare(ev->policy, query, &opts, &ev->query, &ev->errors);
	if (e == OK)
		ev->eval.data = ev->load.data;
	return e;
}

static enum err
prepare(struct evaluation *ev)
{
	struct str query;
	enum err e = read_query(ev, &query);

	if (e == OK)
		e = read_input(ev);
	if (e != OK)
		return e;
	if (is_blank(query)) {
		rego_error_add(&ev->errors, REGO_OK, NULL, "cannot evaluate empty query");
		return ERR_SYNTAX;
	}
	ev->text = query;
	return compile(ev, query);
}

static enum err
fail_with_first_builtin_error(struct evaluation *ev)
{
	ev->errors.list.n = 0;
	avec_push(ev->call->arena, &ev->errors.list, ev->builtin_errors.list.items[0]);
	ev->builtin_errors.list.n = 0;
	ev->results = (struct rego_results){ 0 };
	return ERR_EVAL;
}

/* Evaluates again with tracing to add stack traces to the errors. */
static void
add_stacks(struct evaluation *ev)
{
	struct rego_errors errors = { .arena = ev->call->arena };
	struct rego_policy *policy = NULL;

	ev->compile_opts.trace = true;
	if (rego_compile(ev->load.sources.items, ev->load.sources.n, &ev->compile_opts, &policy,
		&errors) == OK)
		trace_add_stacks(policy, ev->text, &ev->compile_opts, &ev->eval, &ev->errors,
		    &ev->builtin_errors);
	rego_policy_unref(policy);
}

static void
begin_eval(struct evaluation *ev)
{
	ev->eval.now_ns = clock_wall_ns();
	ev->eval.seed = (uint64_t)clock_wall_ns();
	/* With --strict-builtin-errors the first error is fatal, but it is
	 * reported only at the end, so that print output and traces cover the
	 * whole evaluation. */
	if (ev->options->show_errors || ev->options->strict_errors)
		ev->eval.builtin_errors = &ev->builtin_errors;
	ev->eval.cancel = policy_deadline(ev->options->timeout);
	/* Cache host function results, so that evaluating again does not repeat
	 * network calls. */
	ev->host_cache = (struct rego_net_memo){ .arena = ev->call->arena };
	ev->host.net_memo = &ev->host_cache;
	ev->eval.host = &ev->host;
	ev->eval.print = &ev->printed;
	trace_log_init(&ev->log, ev->call->arena, ev->options->var_values);
	profile_init(&ev->profile, ev->call->arena);
	ev->sink = (struct rego_trace){ .event = on_trace,
		.ctx = ev,
		.vars = ev->options->var_values,
		.no_index = ev->options->no_index,
		.no_early_exit = ev->options->no_early_exit };
	if (is_traced(ev->options))
		ev->eval.trace = &ev->sink;
}

static enum err
run_query(struct evaluation *ev)
{
	const struct eval_options *options = ev->options;
	const struct tool_unknowns opts = { .refs = options->unknowns.items,
		.n_refs = options->unknowns.n,
		.no_inline = options->no_inline.items,
		.n_no_inline = options->no_inline.n,
		.shallow = options->shallow,
		.nondeterministic = options->nondeterministic };
	struct arena *arena = ev->call->arena;
	enum err e;

	begin_eval(ev);
	if (options->instrument)
		stopwatch_instrument(&ev->watch, &ev->eval);
	stopwatch_start(&ev->watch);
	e = options->partial ?
	    tool_partial_eval(ev->query, &opts, &ev->eval, arena, &ev->residual, &ev->errors) :
	    rego_eval(ev->query, &ev->eval, arena, &ev->results, &ev->errors);
	stopwatch_lap(&ev->watch, options->partial ? "rego_partial_eval" : "rego_query_eval");
	profile_end(&ev->profile);
	return e;
}

static enum err
evaluate(struct evaluation *ev)
{
	enum err e = prepare(ev);

	if (e != OK)
		return e;
	e = run_query(ev);
	if (e == OK && ev->options->coverage && !ev->options->partial &&
	    (!ev->options->strict_errors || ev->builtin_errors.list.n == 0))
		run_coverage_passes(ev);
	if (!is_traced(ev->options) && !ev->options->partial &&
	    (e == ERR_EVAL || ev->builtin_errors.list.n > 0))
		add_stacks(ev);
	(void)policy_deadline(0);
	command_print_error(&ev->printed);
	if (ev->options->strict_errors && ev->builtin_errors.list.n > 0)
		e = fail_with_first_builtin_error(ev);
	return e;
}

/* Adds the non-fatal built-in errors to the report. They do not fail the evaluation. */
static void
join_errors(struct evaluation *ev)
{
	for (size_t i = 0; i < ev->builtin_errors.list.n; i++)
		avec_push(ev->call->arena, &ev->errors.list, ev->builtin_errors.list.items[i]);
}

/* Appends a hint for an undefined result if an input field seems to be misspelled. */
static void
add_hint(struct evaluation *ev, struct buf *out)
{
	struct buf hint = { 0 };

	if (rego_explain_hint(ev->query, &ev->eval, &hint))
		buf_printf(out, "\thint: %s\n", buf_cstr(&hint));
	buf_fini(&hint);
}

static struct report_part
coverage(struct evaluation *ev)
{
	struct cover_report report = cover_report(&ev->cover, ev->load.sources.items,
	    ev->load.sources.n);
	struct arena *arena = ev->call->arena;
	struct table table = { .arena = arena };
	struct buf json = { 0 }, pretty = { 0 };

	table_column(&table, (struct str){ 0 });
	table_cell(&table, STR("Overall Coverage"));
	table_column(&table, (struct str){ 0 });
	table_cell(&table, str_from_c(arena_printf(arena, "%.02f", report.percent)));
	table_print(&table, &pretty);
	buf_add_str(&json, report.json);
	return report_part_new(arena, "coverage", &json, &pretty);
}

/* Adds the optional report sections in the order of OPA's JSON output. */
static void
add_parts(struct evaluation *ev, struct report *report)
{
	const struct eval_options *options = ev->options;

	if (options->metrics || options->instrument || is_profiled(options))
		report->parts[report->n_parts++] = stopwatch_report(&ev->watch, ev->call->arena);
	if (ev->query == NULL && options->coverage) {
		ev->load.sources.n = 0;
		report->parts[report->n_parts++] = coverage(ev);
	}
	if (ev->query == NULL)
		return;
	if (options->explain != TRACE_OFF)
		trace_report(&ev->log, (enum trace_mode)options->explain, options->var_values,
		    report);
	if (is_profiled(options))
		report->parts[report->n_parts++] = profile_report(&ev->profile,
		    options->profile_sort.items, options->profile_sort.n,
		    options->profile_limit == NOT_GIVEN ? PROFILE_LINES : options->profile_limit);
	if (options->coverage)
		report->parts[report->n_parts++] = coverage(ev);
}

static struct report_part
residual_part(struct evaluation *ev)
{
	struct buf json = { 0 }, pretty = { 0 };

	if (ev->options->format == REPORT_JSON)
		tool_residual_json(&ev->residual, "modules", &json);
	else if (ev->options->format == FORMAT_SOURCE)
		tool_residual_source(&ev->residual, &pretty);
	else
		tool_residual_table(&ev->residual, ev->call->arena, &pretty);
	return report_part_new(ev->call->arena, "partial", &json, &pretty);
}

static enum exit_code
print_result(struct evaluation *ev, bool failed)
{
	const struct eval_options *options = ev->options;
	struct report report = { .errors = &ev->errors,
		.query = ev->query,
		.results = ev->results,
		.arena = ev->call->arena };
	struct buf out = { 0 }, errors = { 0 };
	bool defined = ev->results.n > 0 || ev->residual.queries.list.n > 0;

	join_errors(ev);
	if (options->partial && !failed)
		report.replacement = residual_part(ev);
	if (options->format != FORMAT_SOURCE)
		add_parts(ev, &report);
	report_write(&report, options->format == FORMAT_SOURCE ? REPORT_PRETTY : options->format,
	    &out, &errors);
	if (!failed && !defined && options->format == REPORT_PRETTY && !options->partial)
		add_hint(ev, &errors);
	command_print_data(&out);
	command_print_error(&errors);
	buf_fini(&out);
	buf_fini(&errors);
	if (failed)
		return EXIT_ERROR;
	if ((options->fail && !defined) || (options->fail_defined && ev->results.n > 0))
		return EXIT_FAILED;
	return EXIT_OK;
}

/* Prints the output of --dump-ir, --dump-code or --why instead of a result. */
static enum exit_code
print_analysis(struct evaluation *ev)
{
	struct buf out = { 0 };

	if (ev->options->dump_ir) {
		rego_query_print(ev->query, &out);
	} else if (ev->options->dump_code) {
		rego_query_print_code(ev->query, &out);
	} else {
		begin_eval(ev);
		rego_explain(ev->query, &ev->eval, &out);
		(void)policy_deadline(0);
	}
	command_print_data(&out);
	buf_fini(&out);
	return EXIT_OK;
}

/* Validates the combination of flags. */
static enum exit_code
check_options(const struct call *call, struct evaluation *ev)
{
	const struct eval_options *options = ev->options;
	struct diag diag = { 0 };

	if (options->stdin_query == (call->n_args == 1))
		return command_usage(&command_policy_eval,
		    "specify exactly one of QUERY and --stdin");
	if (options->fail && options->fail_defined)
		return command_usage(&command_policy_eval,
		    "--fail and --fail-defined are mutually exclusive");
	if (options->stdin_input && options->stdin_query)
		return command_usage(&command_policy_eval,
		    "--stdin and --stdin-input are mutually exclusive");
	if (options->stdin_input && options->input != NULL)
		return command_usage(&command_policy_eval,
		    "--stdin-input and --input are mutually exclusive");
	if (options->partial ? options->format > REPORT_PRETTY && options->format != FORMAT_SOURCE :
			       options->format == FORMAT_SOURCE)
		return command_usage(&command_policy_eval,
		    "--format %s is not supported for %s evaluation", eval_formats[options->format],
		    options->partial ? "partial" : "full");
	if (options->count == 0)
		return command_usage(&command_policy_eval, "--count must be at least 1");
	if (options->strict_errors && options->show_errors)
		return command_usage(&command_policy_eval,
		    "--strict-builtin-errors and --show-builtin-errors are mutually exclusive");
	for (size_t i = 0; i < options->profile_sort.n; i++)
		if (!profile_is_key(options->profile_sort.items[i]))
			return command_usage(&command_policy_eval, "--profile-sort: unknown key %s",
			    options->profile_sort.items[i]);
	if (options->coverage_runs.given &&
	    cover_select_passes(&ev->cover, options->coverage_runs.items, options->coverage_runs.n,
		&diag) != OK)
		return command_usage(&command_policy_eval, "%s", diag.text);
	if (policy_capabilities(call->arena, &options->policy, &ev->capabilities, &diag) != OK)
		return command_usage(&command_policy_eval, "%s", diag.text);
	ev->host = *policy_host(ev->capabilities, NULL);
	return EXIT_OK;
}

static void
evaluation_init(struct evaluation *ev, const struct call *call)
{
	*ev = (struct evaluation){ .call = call,
		.options = call->options,
		.errors = { .arena = call->arena },
		.builtin_errors = { .arena = call->arena, .limit = SIZE_MAX },
		.watch = { .arena = call->arena } };
	cover_init(&ev->cover, call->arena);
}

static void
evaluation_fini(struct evaluation *ev)
{
	rego_query_free(ev->query);
	rego_policy_unref(ev->policy);
	buf_fini(&ev->printed);
	profile_fini(&ev->profile);
	trace_log_fini(&ev->log);
	cover_fini(&ev->cover);
}

/* Repeats loading, compilation and evaluation for --count, and adds the timings
 * to `first`. */
static enum err
run_again(struct evaluation *first)
{
	struct call call = *first->call;
	struct evaluation ev;
	enum err e;

	call.arena = arena_new();
	evaluation_init(&ev, &call);
	ev.capabilities = first->capabilities;
	ev.eval.input = first->eval.input;
	ev.host = first->host;
	e = compile(&ev, first->text);
	if (e == OK)
		e = run_query(&ev);
	(void)policy_deadline(0);
	command_print_error(&ev.printed);
	if (e == OK) {
		stopwatch_add_run(&first->watch, &ev.watch);
		profile_add_run(&first->profile, &ev.profile);
	}
	evaluation_fini(&ev);
	arena_free(call.arena);
	return e;
}

static enum exit_code
eval_run(const struct call *call)
{
	const struct eval_options *options = call->options;
	bool analyze = options->dump_ir || options->dump_code || options->explain_why;
	struct evaluation ev;
	enum exit_code code;
	enum err e;

	evaluation_init(&ev, call);
	code = check_options(call, &ev);
	if (code != EXIT_OK)
		return code;
	e = analyze ? prepare(&ev) : evaluate(&ev);
	for (uint64_t i = 1; i < options->count && e == OK && !analyze; i++)
		if (run_again(&ev) != OK)
			break; /* for example, on a timeout */
	if (e == ERR_INVAL && ev.errors.list.n == 0)
		code = EXIT_ERROR; /* already printed */
	else if (e == OK && analyze)
		code = print_analysis(&ev);
	else
		code = print_result(&ev, e != OK);
	evaluation_fini(&ev);
	return code;
}

static const struct eval_options eval_defaults = { .profile_limit = NOT_GIVEN, .count = 1 };

const struct command command_policy_eval = {
	.name = "policy eval",
	.arguments = "QUERY",
	.args_max = 1,
	.summary = "Evaluate a Rego query",
	.about =
	    "QUERY is Rego, such as 'data.scaling' or 'x := input.replicas; x > 3'. The default "
	    "output is JSON that includes source locations and variable bindings.",
	.options = eval_table,
	.defaults = &eval_defaults,
	.options_size = sizeof(struct eval_options),
	.run = eval_run,
};
