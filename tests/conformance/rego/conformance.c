/* Runs OPA's conformance test cases against Regent's engine.
 *
 *     conformance [--folder NAME] [--all] [--list-failed]
 *         [--not-keyword] [--ways] DIR...
 *
 * DIR contains the directories v0 and v1, is one of them, or is a case
 * directory below them. The nearest v0 or v1 in the path selects the Rego
 * version. Without --all, directories not in conformance_folders.def are
 * skipped.
 *
 * With --ways, every case runs in these variants, which must all agree:
 * - bytecode, recording the results of nondeterministic builtins
 * - the IR interpreter, with another time and seed but those recorded results
 * - twice in one batch, and with precomputed rules
 * - traced, as for --explain, profiling and coverage
 * - with --not-keyword
 * - after `regent fmt`, `regent build -O 1` and `regent build -O 2`
 * - through the residual of partial evaluation (tests/conformance/rego/residual_check.h)
 *
 * A case with want_errors is a compiler test. Other cases are compared as in
 * OPA's runner: results as a set of bindings converted to JSON, and error
 * messages by substring.
 *
 * The last line of output is "N passed, M failed, K skipped". The exit status
 * is 1 if a case failed, and 2 for invalid arguments or unreadable cases. */
#include <dirent.h>
#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>

#include "rego/host/host.h"
#include "rego/format/format.h"
#include "rego/rego.h"
#include "rego/tool.h"
#include "residual_check.h"

enum {
	CASE_FILE_MAX = 16 << 20, /* bytes */
	MODULES_MAX = 64, /* per case */
	SHOWN_MAX = 10, /* failures that are shown in detail */
	FUEL_MAX = 50 * 1000 * 1000, /* per case */
};

static const char *const listed[] = {
#define X(name) name,
#include "conformance_folders.def"
#undef X
};

struct options {
	const char *folder; /* run only this directory, or NULL for all */
	bool all, list_failed, not_keyword, all_variants;
};

enum variant {
	VARIANT_DEFAULT,
	VARIANT_TRACED,
	VARIANT_NOT_KEYWORD,
	VARIANT_FORMATTED,
	VARIANT_OPTIMIZED,
	VARIANT_INLINED,
	VARIANT_PARTIAL,
};
static const char *const variant_names[] = { "unmodified", "instrumented",
	"parsed with the not keyword", "formatted", "optimized", "inlined", "partially evaluated" };

struct tally {
	unsigned passed, failed, skipped;
};

struct run {
	struct options options;
	struct tally total;
	unsigned shown;
	bool broken; /* a file could not be read */
	struct buf failures; /* printed after the table */
	struct rego_host host; /* provides DNS lookups */
};

/* The state of one running case. */
struct case_run {
	struct run *run;
	struct arena *arena;
	enum rego_version version;
	struct value spec; /* the case's object */
	enum variant variant;
	const struct rego_source *sources; /* as compiled */
	size_t n_sources;
	struct rego_errors errors; /* from compilation or evaluation */
	struct buf failure; /* description of the failure */
};

/* -- case fields -- */

static struct value
field(const struct case_run *t, const char *name)
{
	const struct value *v = value_object_get_c(t->spec, name);

	return v == NULL ? VALUE_UNDEF : *v;
}

static bool
flag(const struct case_run *t, const char *name)
{
	return field(t, name).tag == VALUE_TRUE;
}

static struct str
text(const struct case_run *t, const char *name)
{
	struct value v = field(t, name);

	return v.tag == VALUE_STRING ? value_str(v) : STR("");
}

/* Implements test.sleep(), which OPA's runner provides. The cases only need the clock to advance,
 * so the duration is ignored. */
static enum err
sleep_briefly(void *ctx, const struct rego_host_call *call, struct value *ret, struct diag *diag)
{
	const struct timespec pause = { .tv_nsec = NS_PER_MS };

	UNUSED(ctx);
	UNUSED(call);
	UNUSED(diag);
	nanosleep(&pause, NULL);
	*ret = value_bool(true);
	return OK;
}

static struct rego_options
compile_options(const struct case_run *t)
{
	static const struct rego_builtin test_sleep = {
		.name = "test.sleep", .arity = 1, .call = sleep_briefly
	};

	return (struct rego_options){ .trace = t->variant == VARIANT_TRACED,
		.builtins = &test_sleep,
		.n_builtins = 1,
		.not_keyword = t->run->options.not_keyword || t->variant == VARIANT_NOT_KEYWORD };
}

/* -- comparing -------------------------------------------------------------- */

static int
compare_values(const void *a, const void *b)
{
	return value_cmp(*(const struct value *)a, *(const struct value *)b);
}

/* Returns a sorted copy of an array, for cases in which order does not matter. */
static struct value
sorted(struct arena *arena, struct value v)
{
	struct value *items;

	if (v.tag != VALUE_ARRAY || v.len < 2)
		return v;
	items = arena_memdup(arena, v.items, v.len * sizeof(*items));
	qsort(items, v.len, sizeof(*items), compare_values);
	return value_array(items, v.len);
}

/* Converts one solution's bindings to the form that cases use. */
static struct value
normalize_bindings(const struct case_run *t, struct value bindings)
{
	struct value_pair *pairs = arena_array(t->arena, bindings.len, sizeof(*pairs));
	size_t i, n = 0;

	for (i = 0; i < bindings.len; i++) {
		pairs[n] = bindings.pairs[i];
		if (flag(t, "ignore_generated_vars") &&
		    str_starts_with(value_str(pairs[n].key), STR("__localq")))
			continue;
		pairs[n].val = value_to_json_value(t->arena, pairs[n].val);
		if (flag(t, "sort_bindings"))
			pairs[n].val = sorted(t->arena, pairs[n].val);
		n++;
	}
	return value_object_from(pairs, n);
}

static struct value
solutions(const struct case_run *t, const struct rego_results *results)
{
	struct value *items = arena_array(t->arena, results->n, sizeof(*items));
	size_t i;

	for (i = 0; i < results->n; i++)
		items[i] = normalize_bindings(t, results->list[i].bindings);
	return value_set_from(items, results->n);
}

static bool
check_results(struct case_run *t, const struct rego_results *results)
{
	struct value want = field(t, "want_result"), got, set;
	struct value *items;

	if (want.tag != VALUE_ARRAY) {
		if (value_is_bool(field(t, "want_defined")) &&
		    flag(t, "want_defined") == (results->n > 0))
			return true;
		buf_add_c(&t->failure, "  want an error\n  got  a result\n");
		return false;
	}
	items = arena_memdup(t->arena, want.items, want.len * sizeof(*items));
	set = value_set_from(items, want.len);
	got = solutions(t, results);
	if (value_eq(set, got))
		return true;
	buf_add_c(&t->failure, "  want ");
	value_to_rego(set, &t->failure);
	buf_add_c(&t->failure, "\n  got  ");
	value_to_rego(got, &t->failure);
	buf_add_byte(&t->failure, '\n');
	return false;
}

/* Returns true if the error is the one that the case expects. */
static bool
check_error(struct case_run *t)
{
	struct str want = text(t, "want_error");
	struct str code = text(t, "want_error_code");
	struct buf got = { 0 };
	bool ok;

	rego_errors_format(&t->errors, &got);
	ok = (want.len > 0 || code.len > 0) && t->errors.list.n > 0 &&
	    (want.len == 0 || str_find(buf_str(&got), want, 0) >= 0) &&
	    (code.len == 0 || str_eq_c(code, rego_code_text(t->errors.list.items[0].code)));
	if (!ok)
		buf_printf(&t->failure,
		    "  want " STR_FMT " " STR_FMT "%s\n"
		    "  got  " STR_FMT "\n",
		    STR_ARG(code), STR_ARG(want), want.len + code.len == 0 ? "no error" : "",
		    STR_ARG(buf_str(&got)));
	buf_fini(&got);
	return ok;
}

/* -- running ---------------------------------------------------------------- */

static enum err
read_input(struct case_run *t, struct value *ret)
{
	struct str term = text(t, "input_term");

	*ret = field(t, "input");
	if (term.len == 0)
		return OK;
	return rego_parse_value(t->arena, term, ret, &t->errors);
}

/* Appends an evaluation's complete results or errors. */
static void
format_outcome(enum err e, const struct rego_results *results, const struct rego_errors *errors,
    struct buf *out)
{
	if (e != OK)
		rego_errors_format(errors, out);
	for (size_t i = 0; e == OK && i < results->n; i++) {
		for (size_t k = 0; k < results->list[i].n_exprs; k++)
			value_to_rego(results->list[i].exprs[k], out);
		value_to_rego(results->list[i].bindings, out);
		buf_add_byte(out, '\n');
	}
}

/* Evaluates again and returns true if the output equals `first`. */
static bool
check_repeat(struct case_run *t, const struct rego_query *query, const struct rego_eval *eval,
    const char *mode, struct str first)
{
	struct rego_errors errors = { .arena = t->arena };
	struct arena *arena = arena_new();
	struct rego_results results = { 0 };
	struct buf again = { 0 };
	enum err e;
	bool ok;

	e = rego_eval(query, eval, arena, &results, &errors);
	format_outcome(e, &results, &errors, &again);
	ok = str_eq(first, buf_str(&again));
	if (!ok)
		buf_printf(&t->failure, "  %s returns " STR_FMT ", expected " STR_FMT "\n", mode,
		    STR_ARG(buf_str(&again)), STR_ARG(first));
	buf_fini(&again);
	arena_free(arena);
	return ok;
}

/* Checks the other evaluation modes, which replay the nondeterministic results
 * of the first evaluation. */
static bool
check_all_modes(struct case_run *t, const struct rego_policy *policy,
    const struct rego_query *query, struct rego_eval eval, struct value nondet, struct str first)
{
	struct rego_precomputed *precomputed;
	bool ok;

	eval.now_ns += 86400 * INT64_C(1000000000) + 1;
	eval.seed++;
	eval.nondet = nondet;
	eval.nondet_used = NULL;
	eval.plain = true;
	ok = check_repeat(t, query, &eval, "the IR interpreter", first);
	eval.plain = false;
	eval.batch = rego_batch_new(policy);
	ok = ok && check_repeat(t, query, &eval, "the first evaluation of a batch", first) &&
	    check_repeat(t, query, &eval, "the second evaluation of a batch", first);
	rego_batch_free(eval.batch);
	eval.batch = NULL;
	eval.precomputed = precomputed = rego_precomputed_new(policy, eval.data);
	ok = ok && check_repeat(t, query, &eval, "evaluation with precomputed rules", first);
	rego_precomputed_free(precomputed);
	return ok;
}

static void
count_event(void *ctx, const struct trace_event *event)
{
	(void)event;
	(*(size_t *)ctx)++;
}

static bool
evaluate(struct case_run *t, const struct rego_policy *policy, const struct rego_query *query)
{
	size_t n_events = 0;
	const struct rego_trace trace = { .event = count_event, .ctx = &n_events, .vars = true };
	struct value nondet = VALUE_UNDEF;
	struct rego_eval eval = {
		.data = field(t, "data"),
		.now_ns = clock_wall_ns(),
		.strict_errors = flag(t, "strict_error"),
		.limits = { .fuel = FUEL_MAX },
		.host = &t->run->host,
		.nondet_used = t->run->options.all_variants ? &nondet : NULL,
		.trace = t->variant == VARIANT_TRACED ? &trace : NULL,
		.plain = t->variant == VARIANT_TRACED,
	};
	struct rego_results results = { 0 };
	struct arena *eval_arena = arena_new();
	struct buf outcome = { 0 };
	enum err e = read_input(t, &eval.input);
	bool ok;

	if (e == OK)
		e = rego_eval(query, &eval, eval_arena, &results, &t->errors);
	format_outcome(e, &results, &t->errors, &outcome);
	ok = e != OK ? check_error(t) : check_results(t, &results);
	if (ok && e == OK && eval.trace != NULL && n_events == 0) {
		buf_add_c(&t->failure, "  nothing was traced\n");
		ok = false;
	}
	if (ok && t->run->options.all_variants && eval.trace == NULL)
		ok = check_all_modes(t, policy, query, eval, nondet, buf_str(&outcome));
	buf_fini(&outcome);
	arena_free(eval_arena);
	return ok;
}

static bool
evaluate_partially(struct case_run *t, struct rego_policy *policy)
{
	struct residual_check check = { t->arena, t->sources, t->n_sources, compile_options(t),
		.eval = { .data = field(t, "data"),
		    .now_ns = clock_wall_ns(),
		    .limits = { .fuel = FUEL_MAX } },
		.failure = &t->failure };

	return read_input(t, &check.eval.input) != OK ||
	    residual_agrees(&check, policy, text(t, "query"));
}

/* Formats the source like `regent fmt`, unless it does not parse. Fails if the
 * formatter detects that it would change the meaning. */
[[nodiscard]] static enum err
format(struct case_run *t, struct rego_source *source)
{
	const struct format_options options = { .oldest = source->version,
		.newest = source->version };
	struct rego_errors errors = { .arena = t->arena };
	struct buf text = { 0 };
	enum err e = format_source(t->arena, source->file, source->text, source->version, &options,
	    &text, &errors);

	if (e == OK)
		source->text = str_from(arena_strndup(t->arena, text.data, text.len), text.len);
	else if (e == ERR_INVAL && vec_last(&errors.list).code == REGO_FORMAT)
		rego_errors_format(&errors, &t->failure);
	else
		e = OK;
	buf_fini(&text);
	return e;
}

/* Optimizes the sources with every document as an entrypoint, and formats the
 * result. */
[[nodiscard]] static enum err
optimize(struct case_run *t, struct rego_source *sources, size_t n,
    const struct rego_options *options)
{
	static const char *const all = "";
	const struct value root = value_string_c("");
	const struct tool_optimize_options optimize_options = { .options = options,
		.level = t->variant == VARIANT_INLINED ? 2 : 1,
		.data = field(t, "data"),
		.roots = value_array(&root, 1),
		.entries = &all,
		.n_entries = 1 };
	struct diag diag = { 0 };
	enum err e;

	e = tool_optimize(t->arena, sources, n, &optimize_options, &t->errors, &diag);
	for (size_t i = 0; i < n && e == OK; i++)
		e = format(t, &sources[i]);
	return e;
}

static enum err
compile(struct case_run *t, struct rego_policy **ret)
{
	struct rego_options options = compile_options(t);
	struct rego_source sources[MODULES_MAX] = { 0 };
	struct value modules = field(t, "modules");
	size_t n = modules.tag == VALUE_ARRAY ? modules.len : 0, i;

	options.strict = flag(t, "strict");
	options.print = flag(t, "print_statements");
	n = MIN(n, MODULES_MAX);
	for (i = 0; i < n; i++) {
		sources[i].file = arena_printf(t->arena, "test-%zu.rego", i);
		sources[i].text = modules.items[i].tag == VALUE_STRING ?
		    value_str(modules.items[i]) :
		    STR("");
		sources[i].version = str_eq(text(t, "rego_version"), STR("v0")) ? REGO_V0 :
										  t->version;
		if (t->variant == VARIANT_FORMATTED && format(t, &sources[i]) != OK)
			return ERR_INVAL;
	}
	/* Skip strict cases, because constant folding drops builtin errors. */
	if ((t->variant == VARIANT_OPTIMIZED || t->variant == VARIANT_INLINED) && n > 0 &&
	    !flag(t, "strict_error") && optimize(t, sources, n, &options) != OK)
		return ERR_INVAL;
	t->sources = arena_memdup(t->arena, sources, n * sizeof(*sources));
	t->n_sources = n;
	return rego_compile(sources, n, &options, ret, &t->errors);
}

/* -- compile error cases -- */

static int64_t
number(struct value of, const char *name)
{
	const struct value *v = value_object_get_c(of, name);

	return v != NULL && v->tag == VALUE_INT ? v->i : -1;
}

static bool
is_wanted(const struct rego_error *error, struct value want)
{
	const struct value *code = value_object_get_c(want, "code");
	const struct value *message = value_object_get_c(want, "message");

	return code != NULL && message != NULL &&
	    str_eq_c(value_str(*code), rego_code_text(error->code)) &&
	    number(want, "row") == error->loc.row && number(want, "col") == error->loc.col &&
	    str_eq_c(value_str(*message), error->text);
}

/* Returns true if every expected error occurred and, in an exhaustive case, no
 * other. */
static bool
check_errors(struct case_run *t, struct value wanted)
{
	for (uint32_t i = 0; i < wanted.len; i++) {
		bool found = false;

		for (size_t k = 0; k < t->errors.list.n; k++)
			found |= is_wanted(&t->errors.list.items[k], wanted.items[i]);
		if (!found || (flag(t, "exhaustive") && t->errors.list.n != wanted.len)) {
			buf_add_c(&t->failure, "  want ");
			value_to_json(wanted, JSON_COMPACT, &t->failure);
			buf_add_c(&t->failure, "\n  got  ");
			rego_errors_format(&t->errors, &t->failure);
			buf_add_byte(&t->failure, '\n');
			return false;
		}
	}
	return wanted.len > 0;
}

static bool
run_variant(struct case_run *t)
{
	struct rego_options options = compile_options(t);
	struct rego_policy *policy = NULL;
	struct rego_query *query = NULL;
	struct value wanted = field(t, "want_errors");
	bool ok;

	if (wanted.tag == VALUE_ARRAY) {
		if (compile(t, &policy) == OK)
			rego_policy_unref(policy);
		return check_errors(t, wanted);
	}
	if (compile(t, &policy) != OK ||
	    rego_prepare(policy, text(t, "query"), &options, &query, &t->errors) != OK)
		ok = check_error(t);
	else if (t->variant == VARIANT_PARTIAL)
		ok = evaluate_partially(t, policy);
	else
		ok = evaluate(t, policy, query);
	rego_query_free(query);
	rego_policy_unref(policy);
	return ok;
}

static bool
run_case(struct case_run *t)
{
	size_t n = t->run->options.all_variants ? ARRAY_LEN(variant_names) : 1;

	for (size_t i = 0; i < n; i++) {
		t->variant = (enum variant)i;
		t->errors = (struct rego_errors){ .arena = t->arena };
		if (run_variant(t))
			continue;
		if (i > 0)
			buf_printf(&t->failure, "  in variant: %s\n", variant_names[i]);
		return false;
	}
	return true;
}

/* -- files and folders ------------------------------------------------------ */

static bool
is_listed(const char *folder)
{
	size_t i;

	for (i = 0; i < ARRAY_LEN(listed); i++)
		if (strcmp(listed[i], folder) == 0)
			return true;
	return false;
}

static void
record_failure(struct run *run, const char *where, const struct case_run *t)
{
	struct str note = text(t, "note");

	if (run->options.list_failed) {
		buf_printf(&run->failures, "%s: " STR_FMT "\n", where, STR_ARG(note));
		return;
	}
	if (run->shown++ < SHOWN_MAX)
		buf_printf(&run->failures, "%s: " STR_FMT "\n" STR_FMT, where, STR_ARG(note),
		    STR_ARG(buf_str(&t->failure)));
}

static void
run_cases(struct run *run, const char *where, struct value cases, enum rego_version version,
    bool skip, struct tally *tally)
{
	struct case_run t;
	size_t i;

	for (i = 0; i < cases.len; i++) {
		if (skip) {
			tally->skipped++;
			continue;
		}
		t = (struct case_run){
			.run = run, .arena = arena_new(), .version = version, .spec = cases.items[i]
		};
		if (run_case(&t)) {
			tally->passed++;
		} else {
			tally->failed++;
			record_failure(run, where, &t);
		}
		buf_fini(&t.failure);
		arena_free(t.arena);
	}
}

static void
run_file(struct run *run, const char *path, const char *where, enum rego_version version, bool skip,
    struct tally *tally)
{
	const struct value *cases = NULL;
	struct arena *arena = arena_new();
	struct diag diag = { 0 };
	struct buf bytes = { 0 };
	char message[DIAG_FILE_MAX + DIAG_TEXT_MAX];
	struct value v;

	if (file_read(path, CASE_FILE_MAX, &bytes, &diag) == OK &&
	    yaml_to_value(arena, buf_str(&bytes), path, &v, &diag) == OK && v.tag == VALUE_OBJECT)
		cases = value_object_get_c(v, "cases");
	if (cases == NULL || cases->tag != VALUE_ARRAY) {
		diag_format(&diag, message, sizeof(message));
		fprintf(stderr, "conformance: %s: %s\n", path,
		    diag.code == OK ? "the file has no list of cases" : message);
		run->broken = true;
	} else {
		run_cases(run, where, *cases, version, skip, tally);
	}
	buf_fini(&bytes);
	arena_free(arena);
}

static int
compare_names(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

/* The sorted entries of a directory, without hidden files. */
struct name_list {
	char **items;
	size_t n, cap;
};

static void
name_list_fini(struct name_list *names)
{
	while (names->n > 0)
		mem_free(names->items[--names->n]);
	mem_free(names->items);
}

static bool
name_list_read(struct name_list *names, const char *dir)
{
	DIR *d = opendir(dir);
	struct dirent *entry;

	*names = (struct name_list){ 0 };
	if (d == NULL) {
		perror(dir);
		return false;
	}
	while ((entry = readdir(d)) != NULL)
		if (entry->d_name[0] != '.')
			vec_push(names, mem_strdup(entry->d_name));
	closedir(d);
	if (names->n > 0)
		qsort(names->items, names->n, sizeof(*names->items), compare_names);
	return true;
}

static bool
is_directory(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 && S_ISDIR(st.st_mode);
}

/* Returns true for directories of compiler cases, which are never skipped. */
static bool
is_compile_case(const char *dir)
{
	return strstr(dir, "/compile/") != NULL;
}

static void
run_folder(struct run *run, const char *dir, enum rego_version version)
{
	const char *name = strrchr(dir, '/') + 1;
	struct tally tally = { 0 };
	struct name_list names;
	struct buf path = { 0 }, where = { 0 };
	bool skip = !run->options.all && !is_listed(name);
	size_t i;

	if (is_compile_case(dir))
		skip = false;
	if (run->options.folder != NULL && strcmp(run->options.folder, name) != 0)
		return;
	if (!name_list_read(&names, dir)) {
		run->broken = true;
		return;
	}
	buf_printf(&where, "v%d/%s", version == REGO_V1, name);
	for (i = 0; i < names.n; i++) {
		buf_clear(&path);
		buf_printf(&path, "%s/%s", dir, names.items[i]);
		if (str_ends_with(buf_str(&path), STR(".yaml")))
			run_file(run, buf_cstr(&path), buf_cstr(&where), version, skip, &tally);
	}
	printf("%-50s %5u passed %5u failed %5u skipped\n", buf_cstr(&where), tally.passed,
	    tally.failed, tally.skipped);
	run->total.passed += tally.passed;
	run->total.failed += tally.failed;
	run->total.skipped += tally.skipped;
	name_list_fini(&names);
	buf_fini(&path);
	buf_fini(&where);
}

/* Runs all case directories in a directory named v0 or v1. */
static void
run_version(struct run *run, const char *dir, enum rego_version version)
{
	struct name_list names;
	struct buf path = { 0 };
	size_t i;

	if (!name_list_read(&names, dir)) {
		run->broken = true;
		return;
	}
	for (i = 0; i < names.n; i++) {
		buf_clear(&path);
		buf_printf(&path, "%s/%s", dir, names.items[i]);
		if (is_directory(buf_cstr(&path)))
			run_folder(run, buf_cstr(&path), version);
	}
	name_list_fini(&names);
	buf_fini(&path);
}

/* Finds the Rego version from the last v0 or v1 component of `path`. Returns
 * false if there is none. Sets `*ret_last` if it is the final component. */
static bool
version_from_path(const char *path, enum rego_version *ret, bool *ret_last)
{
	const char *end = path + strlen(path), *slash;

	*ret_last = true;
	while ((slash = memrchr(path, '/', (size_t)(end - path))) != NULL) {
		if (end - slash == 3 && slash[1] == 'v' && (slash[2] == '0' || slash[2] == '1')) {
			*ret = slash[2] == '0' ? REGO_V0 : REGO_V1;
			return true;
		}
		*ret_last = false;
		end = slash;
	}
	return false;
}

static bool
run_directory(struct run *run, const char *arg)
{
	static const char *const names[] = { "/v0", "/v1" };
	char dir[PATH_MAX], sub[PATH_MAX + 4];
	enum rego_version version;
	bool found = false, last;
	size_t i;

	if (realpath(arg, dir) == NULL) {
		perror(arg);
		return false;
	}
	for (i = 0; i < 2; i++) {
		snprintf(sub, sizeof(sub), "%s%s", dir, names[i]);
		if (!is_directory(sub))
			continue;
		found = true;
		run_version(run, sub, i == 0 ? REGO_V0 : REGO_V1);
	}
	if (found)
		return true;
	if (!version_from_path(dir, &version, &last)) {
		fprintf(stderr,
		    "conformance: %s: expected a directory that contains v0 or v1, or is below one "
		    "of them\n",
		    arg);
		return false;
	}
	if (last)
		run_version(run, dir, version);
	else
		run_folder(run, dir, version);
	return true;
}

static int
usage(void)
{
	fputs("usage: conformance [--folder NAME] [--all] [--list-failed] [--not-keyword] [--ways] "
	      "DIR...\n",
	    stderr);
	return 2;
}

static bool
parse_options(int argc, char **argv, struct options *ret)
{
	static const struct option long_options[] = {
		{ "folder", required_argument, NULL, 'f' },
		{ "all", no_argument, NULL, 'a' },
		{ "list-failed", no_argument, NULL, 'l' },
		{ "not-keyword", no_argument, NULL, 'n' },
		{ "ways", no_argument, NULL, 'w' },
		{ NULL, 0, NULL, 0 },
	};
	int c;

	while ((c = getopt_long(argc, argv, "", long_options, NULL)) != -1) {
		switch (c) {
		case 'f':
			ret->folder = optarg;
			break;
		case 'a':
			ret->all = true;
			break;
		case 'l':
			ret->list_failed = true;
			break;
		case 'n':
			ret->not_keyword = true;
			break;
		case 'w':
			ret->all_variants = true;
			break;
		default:
			return false;
		}
	}
	return optind < argc;
}

int
main(int argc, char **argv)
{
	struct run run = { 0 };
	struct fetch *fetch;
	int i;

	if (!parse_options(argc, argv, &run.options))
		return usage();
	fetch = fetch_new(VALUE_UNDEF);
	run.host.net = fetch_net(fetch);
	for (i = optind; i < argc; i++)
		if (!run_directory(&run, argv[i]))
			run.broken = true;
	printf(STR_FMT, STR_ARG(buf_str(&run.failures)));
	if (run.shown > SHOWN_MAX)
		printf("and %u more: see --list-failed\n", run.shown - SHOWN_MAX);
	buf_fini(&run.failures);
	fetch_free(fetch);
	printf("%u passed, %u failed, %u skipped\n", run.total.passed, run.total.failed,
	    run.total.skipped);
	if (run.total.failed > 0)
		return 1;
	return run.broken ? 2 : 0;
}
