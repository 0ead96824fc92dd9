/* Formats the results of `regent test` as text or JSON, matching `opa test`. */
#include <ctype.h>
#include <stdlib.h>

#include "cli/rego/test.h"

static const char *const outcome_names[] = {
	[TEST_PASS] = "PASS", [TEST_FAIL] = "FAIL", [TEST_SKIP] = "SKIPPED", [TEST_ERROR] = "ERROR"
};

/* -- Output --------------------------------------------------------------- */

static void
write_separator(struct buf *out)
{
	for (int i = 0; i < 80; i++)
		buf_add_byte(out, '-');
	buf_add_byte(out, '\n');
}

/* Appends the test's print() output, indented and between blank lines. */
static void
write_output(struct str text, struct buf *out)
{
	bool at_start = true;

	while (text.len > 0 && (text.p[text.len - 1] == '\n' || text.p[text.len - 1] == ' '))
		text.len--;
	buf_add_byte(out, '\n');
	for (size_t i = 0; i < text.len; i++) {
		if (at_start && text.p[i] != '\n')
			buf_add_c(out, "  ");
		buf_add_byte(out, text.p[i]);
		at_start = text.p[i] == '\n';
	}
	buf_add_c(out, "\n\n");
}

static void
write_error(const struct test_result *result, struct buf *out)
{
	struct rego_error error = result->errors.list.items[0];
	struct rego_errors plain = { .list = { &error, 1, 1 } };
	size_t n_stack = error.n_stack;
	struct buf text = { 0 };
	const char *line;

	error.n_stack = 0;
	/* A compile error is printed as an error list. */
	if (error.code < REGO_EVAL_INTERNAL)
		buf_add_c(&text, "1 error occurred: ");
	rego_errors_format(&plain, &text);
	line = buf_cstr(&text);
	while (*line != '\0') {
		size_t len = strcspn(line, "\n");

		/* Continuation lines are already indented. */
		buf_printf(out, "%s%.*s\n", *line == ' ' || *line == '\t' ? "" : "  ", (int)len,
		    line);
		line += len + (line[len] == '\n');
	}
	buf_fini(&text);
	if (n_stack > 0)
		buf_add_c(out, "  Traceback:\n");
	for (size_t i = 0; i < n_stack; i++) {
		buf_add_c(out, "    ");
		rego_frame_format(&error.stack[i], out);
		buf_add_byte(out, '\n');
	}
}

/* Appends the test cases as an indented tree. Passing cases appear only if
 * `verbose` is set. */
static void
write_cases(struct value cases, bool verbose, int depth, struct buf *out)
{
	for (uint32_t i = 0; i < cases.len; i++) {
		struct value val = cases.pairs[i].val;
		bool inner = val.tag == VALUE_OBJECT;
		bool pass = inner ? test_all_pass(val) : val.tag == VALUE_TRUE;

		if (pass && !verbose)
			continue;
		buf_printf(out, "%*s" STR_FMT ": %s\n", 2 + 2 * depth, "",
		    STR_ARG(value_str(cases.pairs[i].key)),
		    outcome_names[pass ? TEST_PASS : TEST_FAIL]);
		if (inner)
			write_cases(val, verbose, depth + 1, out);
	}
}

/* Returns the trace filter for failed tests. */
static enum trace_mode
trace_mode(const struct test_options *options)
{
	return options->explain == TRACE_OFF ? TRACE_NOTES_FAILS :
					       (enum trace_mode)options->explain;
}

/* Appends each failed case below its parent keys. `path` holds the `depth`
 * lines of those keys. The test's key nesting bounds the recursion. */
static void
add_failed_cases(const struct run *run, const struct trace_log *log, struct value cases,
    struct str path, int depth, struct buf *out)
{
	for (uint32_t i = 0; i < cases.len; i++) {
		struct value val = cases.pairs[i].val;
		bool inner = val.tag == VALUE_OBJECT;
		struct buf here = { 0 };

		if (inner ? test_all_pass(val) : val.tag == VALUE_TRUE)
			continue;
		buf_add_str(&here, path);
		buf_printf(&here, "%*s" STR_FMT ": FAIL\n", 2 + 2 * depth, "",
		    STR_ARG(value_str(cases.pairs[i].key)));
		if (inner)
			add_failed_cases(run, log, val, buf_str(&here), depth + 1, out);
		else
			buf_add_str(out, buf_str(&here));
		if (!inner && test_shows_values(run->options)) {
			buf_printf(out, "%*s\n", 4 + 2 * depth, "");
			trace_print_fail(trace_last_fail(log, cases.pairs[i].key),
			    (size_t)(4 + 2 * depth), out);
		}
		buf_fini(&here);
	}
}

static void
record_failure(struct run *run, const struct test_execution *done)
{
	const struct test_options *options = run->options;
	const struct test_case *test = done->test;
	const struct test_result *result = &done->result;
	struct arena *arena = run->call->arena;
	struct buf name = { 0 }, details = { 0 };
	struct failure failure;

	buf_printf(&name, "%s.%s: FAIL (", test->rule.package, test->name);
	report_duration(done->ns, &name);
	buf_add_byte(&name, ')');
	if (test_is_verbose(options)) {
		struct trace_items items = trace_log_select(result->log, trace_mode(options));

		buf_add_byte(&details, '\n');
		trace_print(&items, test_shows_values(options), 2, &details);
	}
	if (value_defined(result->cases)) {
		buf_add_byte(&details, '\n');
		add_failed_cases(run, result->log, result->cases, (struct str){ 0 }, 0, &details);
	} else if (test_shows_values(options)) {
		buf_add_byte(&details, '\n');
		trace_print_fail(trace_last_fail(result->log, VALUE_UNDEF), 0, &details);
	}
	failure.name = str_from(arena_strndup(arena, name.data, name.len), name.len);
	failure.details = str_from(arena_strndup(arena, details.data, details.len), details.len);
	avec_push(arena, &run->failures, failure);
	buf_fini(&name);
	buf_fini(&details);
}

/* Appends a benchmark result named "data.a.test_x", or BenchmarkDataATestX for
 * gobench. */
static void
write_benchmark(struct run *run, const struct test_execution *done)
{
	const struct measure_options opts = { .memory = run->options->bench_memory,
		.timer = MEASURE_TIMER };
	const struct test_case *test = done->test;
	struct measure_stats measured = *done->measured;
	struct buf name = { 0 };
	bool at_start = true;

	buf_printf(&name, "%s.%s", test->rule.package, test->name);
	if (run->options->format == TEST_GOBENCH) {
		struct buf camel = { 0 };

		buf_add_c(&camel, "Benchmark");
		for (size_t i = 0; i < name.len; i++) {
			char c = name.data[i];
			bool is_separator = c == '.' || c == '_';

			if (!is_separator)
				buf_add_byte(&camel,
				    at_start ? (char)toupper((unsigned char)c) : c);
			at_start = is_separator;
		}
		buf_fini(&name);
		name = camel;
	}
	run->dirty = true;
	measure_print(&measured, &opts, MEASURE_GOBENCH, buf_cstr(&name), done->arena, &run->out);
	buf_fini(&name);
}

static void
write_result(struct run *run, const struct test_execution *done)
{
	const struct test_case *test = done->test;
	const struct test_result *result = &done->result;
	struct buf *out = &run->out;

	if (result->outcome == TEST_PASS && done->measured != NULL) {
		write_benchmark(run, done);
		return;
	}
	if (result->outcome == TEST_PASS && !test_is_verbose(run->options))
		return;
	if (run->last_file != NULL && strcmp(run->last_file, test->rule.file) != 0)
		buf_add_byte(out, '\n');
	run->last_file = test->rule.file;
	run->dirty = true;
	buf_printf(out, "%s:%u:\n%s.%s: %s", test->rule.file, test->rule.row, test->rule.package,
	    test->name, outcome_names[result->outcome]);
	if (!test->skip) {
		buf_add_c(out, " (");
		report_duration(done->ns, out);
		buf_add_byte(out, ')');
	}
	buf_add_byte(out, '\n');
	if (value_defined(result->cases))
		write_cases(result->cases, test_is_verbose(run->options), 0, out);
	if (result->output.len > 0)
		write_output(result->output, out);
	if (result->outcome == TEST_ERROR)
		write_error(result, out);
}

void
test_report_failure(struct run *run, const struct test_execution *done)
{
	struct buf *first = &run->first_failure;

	if (run->error.len > 0)
		return;
	if (done->result.outcome == TEST_ERROR) {
		struct rego_error error = done->result.errors.list.items[0];
		struct rego_errors plain = { .list = { &error, 1, 1 } };

		error.n_stack = 0;
		rego_errors_format(&plain, &run->error);
		buf_add_byte(&run->error, '\n');
		return;
	}
	if (done->result.outcome != TEST_FAIL)
		return;
	if (first->len == 0) {
		buf_printf(first, "%s.%s: %s (", done->test->rule.package, done->test->name,
		    outcome_names[done->result.outcome]);
		report_duration(done->ns, first);
		buf_add_c(first, ")\n");
		if (value_defined(done->result.cases))
			write_cases(done->result.cases, true, -1, first);
		buf_add_byte(first, '\n');
	}
	if (test_is_verbose(run->options))
		record_failure(run, done);
	write_result(run, done);
}

static void
write_failures(struct run *run)
{
	struct buf *out = &run->out;

	if (run->counts[TEST_FAIL] == 0 ||
	    !(test_is_verbose(run->options) || test_shows_values(run->options)))
		return;
	write_separator(out);
	buf_add_c(out, "FAILURES\n");
	write_separator(out);
	for (size_t i = 0; i < run->failures.n; i++) {
		const struct failure *failure = &run->failures.items[i];

		buf_add_str(out, failure->name);
		buf_add_byte(out, '\n');
		buf_add_str(out, failure->details);
		buf_add_byte(out, '\n');
	}
}

void
test_report_summary(struct run *run)
{
	static const enum test_outcome order[] = { TEST_PASS, TEST_FAIL, TEST_SKIP, TEST_ERROR };

	write_failures(run);
	if (run->dirty)
		write_separator(&run->out);
	for (size_t i = 0; i < ARRAY_LEN(order); i++)
		if (run->counts[order[i]] > 0)
			buf_printf(&run->out, "%s: %zu/%zu\n", outcome_names[order[i]],
			    run->counts[order[i]], run->n);
}

/* -- JSON output ---------------------------------------------------------- */

/* Appends bytes in base64, as Go's encoding/json does. */
static void
add_base64(struct str s, struct buf *out)
{
	static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
				      "abcdefghijklmnopqrstuvwxyz0123456789+/";

	for (size_t i = 0; i < s.len; i += 3) {
		uint32_t word = 0;
		size_t n = MIN(s.len - i, 3);

		for (size_t k = 0; k < 3; k++)
			word = word << 8 | (k < n ? (unsigned char)s.p[i + k] : 0);
		for (size_t k = 0; k < 4; k++)
			buf_add_byte(out, k > n ? '=' : letters[word >> (18 - 6 * k) & 63]);
	}
}

/* Appends a member name, after a comma unless it is the first member. */
static void
add_json_field(const char *name, struct buf *out)
{
	buf_printf(out, "%s\"%s\":", out->data[out->len - 1] == '{' ? "" : ",", name);
}

static void
add_json_cases(struct value cases, struct buf *out)
{
	add_json_field("sub_results", out);
	buf_add_byte(out, '{');
	for (uint32_t i = 0; i < cases.len; i++) {
		struct value key = cases.pairs[i].key;
		struct value val = cases.pairs[i].val;
		bool inner = val.tag == VALUE_OBJECT;
		bool named = key.len > 0; /* an empty name is omitted (Go's omitempty) */
		bool fail = inner ? !test_all_pass(val) : val.tag != VALUE_TRUE;

		if (i > 0)
			buf_add_byte(out, ',');
		value_to_json(key, JSON_HTML_ESCAPE, out);
		buf_add_c(out, ":{");
		if (named) {
			add_json_field("name", out);
			value_to_json(key, JSON_HTML_ESCAPE, out);
		}
		if (fail) {
			add_json_field("fail", out);
			buf_add_c(out, "true");
		}
		if (inner)
			add_json_cases(val, out);
		buf_add_byte(out, '}');
	}
	buf_add_byte(out, '}');
}

/* Appends the benchmark result, which is all zeros if the test was not measured. */
static void
add_json_measured(const struct run *run, const struct test_execution *done, struct buf *out)
{
	const struct measure_options opts = { .memory = true, .timer = MEASURE_TIMER };

	if (!run->options->bench)
		return;
	buf_add_c(out, ",\"benchmark_result\":");
	if (done->measured != NULL)
		measure_json(done->measured, &opts, done->arena, out);
	else
		buf_add_c(out,
		    "{\"N\":0,\"T\":0,\"Bytes\":0,\"MemAllocs\":0,"
		    "\"MemBytes\":0,\"Extra\":null}");
}

/* Appends the trace for --verbose and --explain, unless it is empty. */
static void
add_json_trace(const struct run *run, const struct test_execution *done, struct buf *out)
{
	struct trace_items items;

	if (!test_is_verbose(run->options) || done->test->skip)
		return;
	items = trace_log_select(done->result.log, trace_mode(run->options));
	if (items.list.n == 0)
		return;
	buf_add_c(out, ",\"trace\":");
	trace_json(&items, out);
}

static void
add_json(struct run *run, const struct test_execution *done)
{
	const struct test_case *test = done->test;
	const struct test_result *result = &done->result;
	struct arena *arena = run->call->arena;
	struct buf text = { 0 }, *out = &text;
	struct outcome_json item = { .ns = done->ns };

	buf_add_c(out, "{\"location\":{\"file\":");
	value_to_json(value_string_c(test->rule.file), JSON_HTML_ESCAPE, out);
	buf_printf(out, ",\"row\":%u,\"col\":%u},\"package\":", test->rule.row, test->rule.col);
	value_to_json(value_string_c(test->rule.package), JSON_HTML_ESCAPE, out);
	buf_add_c(out, ",\"name\":");
	value_to_json(value_string_c(test->name), JSON_HTML_ESCAPE, out);
	if (result->outcome == TEST_FAIL)
		buf_add_c(out, ",\"fail\":true");
	if (result->outcome == TEST_ERROR) {
		buf_add_c(out, ",\"error\":");
		report_error_json(&result->errors.list.items[0], true, out);
	}
	if (test->skip)
		buf_add_c(out, ",\"skip\":true");
	buf_printf(out, ",\"duration\":%llu", (unsigned long long)done->ns);
	add_json_trace(run, done, out);
	if (result->output.len > 0) {
		buf_add_c(out, ",\"output\":\"");
		add_base64(result->output, out);
		buf_add_byte(out, '"');
	}
	add_json_measured(run, done, out);
	if (value_defined(result->cases) && result->cases.len > 0)
		add_json_cases(result->cases, out);
	buf_add_byte(out, '}');
	item.text = str_from(arena_strndup(arena, text.data, text.len), text.len);
	avec_push(arena, &run->json, item);
	buf_fini(&text);
}

static int
slowest_first(const void *a, const void *b)
{
	uint64_t x = ((const struct outcome_json *)a)->ns;
	uint64_t y = ((const struct outcome_json *)b)->ns;

	return x < y ? 1 : x > y ? -1 : 0;
}

void
test_report_json(struct run *run)
{
	struct buf json = { 0 };

	if (run->options->sort == SORT_DURATION && run->json.n > 0)
		qsort(run->json.items, run->json.n, sizeof(*run->json.items), slowest_first);
	buf_add_byte(&json, '[');
	for (size_t i = 0; i < run->json.n; i++) {
		if (i > 0)
			buf_add_byte(&json, ',');
		buf_add_str(&json, run->json.items[i].text);
	}
	buf_add_byte(&json, ']');
	report_indent(buf_str(&json), &run->out);
	buf_add_byte(&run->out, '\n');
	buf_fini(&json);
}

void
test_report_result(struct run *run, const struct test_execution *done)
{
	if (done->result.outcome == TEST_FAIL && !done->test->skip &&
	    (test_is_verbose(run->options) || test_shows_values(run->options)))
		record_failure(run, done);
	if (run->options->format == TEST_JSON)
		add_json(run, done);
	else
		write_result(run, done);
}
