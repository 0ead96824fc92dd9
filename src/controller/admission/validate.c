/* Validates a bundle before it is activated, and again before a document that
 * it reads changes.
 *
 * The bundle is compiled with the documents that it will see, and its own tests
 * are run. Tests are untrusted code: each has a fuel and memory limit, and all
 * together have TESTS_CPU_S.
 *
 * Everything runs in a sandbox process that has CPU and wall-clock limits, and no
 * access to the controller's keys or to the data of other regions.
 * Compiling has the tighter limit, because every controller compiles an
 * accepted bundle again between two ticks.
 *
 * Tests that use regent.pipeline run alone and again under the outer layers. Either success is
 * enough, so that an outer freeze cannot block a fix. The second run reports only the names of
 * tests, because its errors could quote an outer bundle or document. */
#include "controller/admission/validate.h"

#include <malloc.h>

#include "base/resource_limits.h"
#include "controller/admission/namespace_bundle.h"
#include "controller/admission/outer_layers.h"
#include "daemon/sandbox.h"
#include "decision/pipeline/pipeline.h"
#include "decision/check/check.h"
#include "rego/tool.h"

/* Limits for a bundle's tests. */
enum {
	TEST_MEMORY_BYTES = 64 << 20,
	TESTS_MAX = 10000,
	TESTS_CPU_S = 20, /* for all tests together */
	WALL_TIME_S = 120, /* wall clock, generous for a busy host */
	NAMESPACE_COMPILE_CPU_S = 1, /* ends a compilation far beyond NAMESPACE_COMPILE_MS */
	NOTED_TESTS_MAX = 5, /* tests that a note names */
};
/* The compiler appends the name of the offending builtin. */
#define OFFLINE_MESSAGE \
	"policies that make decisions cannot use the network; fetch the data " \
	"with `regent data source set` or a target's `queries`"
#define TEST_FUEL UINT64_C(20000000)
#define TEST_SEED UINT64_C(1)

void
validation_init(struct validation *validation)
{
	*validation = (struct validation){ .now_ns = clock_wall_ns(),
		.tests_ms = TESTS_CPU_S * 1000,
		.all_ms = WALL_TIME_S * 1000 };
}

void
validation_fini(struct validation *validation)
{
	buf_fini(&validation->error);
	buf_fini(&validation->scope);
	buf_fini(&validation->outer_layers);
	buf_fini(&validation->notes);
}

void
validation_fail(struct validation *validation, enum err code, const char *fmt, ...)
{
	va_list ap;

	validation->code = code;
	va_start(ap, fmt);
	buf_vprintf(&validation->error, fmt, ap);
	va_end(ap);
}

void
validation_fail_diag(struct validation *validation, const struct diag *diag)
{
	char text[DIAG_TEXT_MAX + DIAG_FILE_MAX];

	diag_format(diag, text, sizeof(text));
	validation_fail(validation, ERR_REFUSED, "%s", text);
}

enum err
validation_set_scope(struct validation *validation, struct scope scope,
    const struct catalog *catalog, struct blob_reader reader, struct diag *diag)
{
	buf_clear(&validation->scope);
	buf_printf(&validation->scope, SCOPE_FMT, SCOPE_ARG(scope));
	buf_clear(&validation->outer_layers);
	return outer_layers_pack(catalog, scope, reader, &validation->outer_layers, diag);
}

static struct scope
get_scope(const struct validation *validation)
{
	return validation->scope.len == 0 ? GLOBAL_SCOPE : scope_parse(buf_str(&validation->scope));
}

static bool
is_for_namespace(const struct validation *validation)
{
	return scope_level(get_scope(validation)) == LEVEL_NAMESPACE;
}

static int
compile_limit_s(const struct validation *validation)
{
	return is_for_namespace(validation) ? NAMESPACE_COMPILE_CPU_S : LIMIT_COMPILE_CPU_S;
}

static int
tests_limit_s(const struct validation *validation)
{
	return is_for_namespace(validation) ? NAMESPACE_TESTS_CPU_S : TESTS_CPU_S;
}

/* Returns the buffer of the notes, ready for one more. */
static struct buf *
begin_note(struct validation *validation)
{
	if (validation->notes.len != 0)
		buf_add_c(&validation->notes, "; ");
	return &validation->notes;
}

/* The checks, which run in the sandbox. Each returns false if it has rejected the bundle. */

/* Under a sanitizer, this is always 0. */
static int64_t
heap_bytes(void)
{
	struct mallinfo2 heap = mallinfo2();

	return (int64_t)(heap.uordblks + heap.hblkhd);
}

/* Loads the bundle of a namespace as the evaluator and the agents will, which also checks its
 * settings, and limits the cost of that. All layers share the documents, so they are left out. */
static bool
check_load_cost(struct validation *validation, struct arena *arena, struct str archive)
{
	const struct scope scope = get_scope(validation);
	const int64_t start_ns = clock_process_ns(), start_bytes = heap_bytes();
	struct policy_cache *cache = policy_cache_new();
	struct blob_set blobs = { .arena = arena };
	struct catalog catalog = { 0 };
	char sha256[SHA256_HEX_SIZE];
	struct policy *policy;
	const char *error;
	int64_t cpu_ms;

	sha256_hex(archive.p, archive.len, sha256);
	blob_set_add(&blobs, str_from_c(sha256), archive);
	catalog_set_bundle(arena, &catalog,
	    (struct catalog_bundle){ .scope = scope, .sha256 = str_from_c(sha256) });
	policy = policy_cache_get(cache, &catalog, scope, blob_set_reader(&blobs));
	cpu_ms = (clock_process_ns() - start_ns) / NS_PER_MS;
	error = policy_layer(policy, LEVEL_NAMESPACE)->error;
	if (error != NULL)
		validation_fail(validation, ERR_REFUSED, "%s", error);
	else if (heap_bytes() - start_bytes > NAMESPACE_COMPILED_BYTES_MAX)
		validation_fail(validation, ERR_LIMIT,
		    "the compiled bundle needs more than %d MiB, which is the limit for a "
		    "namespace: reduce its data",
		    NAMESPACE_COMPILED_BYTES_MAX >> 20);
	else if (cpu_ms > NAMESPACE_COMPILE_MS)
		validation_fail(validation, ERR_LIMIT,
		    "the bundle takes %lld ms to compile, but that of a namespace may take at most "
		    "%d ms: simplify its rules, or reduce its data",
		    (long long)cpu_ms, NAMESPACE_COMPILE_MS);
	policy_free(policy);
	policy_cache_free(cache);
	blob_set_fini(&blobs);
	return validation->code == OK;
}

/* Checks the settings in data.regent. */
static bool
check_settings(struct validation *validation, struct arena *arena, const struct bundle *bundle)
{
	struct rego_errors errors = { .arena = arena };
	struct policy *policy = NULL;
	struct diag diag = { 0 };
	enum err e = policy_new(bundle, &policy, &errors, &diag);

	policy_free(policy);
	if (e != ERR_INVAL)
		return true; /* compile errors are reported by a later step */
	validation_fail(validation, ERR_REFUSED, "%s", diag.text);
	return false;
}

static bool
fail_with_errors(struct validation *validation, const char *prefix,
    const struct rego_errors *errors)
{
	validation->code = ERR_REFUSED;
	buf_add_c(&validation->error, prefix);
	rego_errors_format(errors, &validation->error);
	return false;
}

/* Compiles the policies without their tests, as the evaluator will. */
static bool
compile_policies(struct validation *validation, struct arena *arena, const struct bundle *bundle,
    struct rego_policy **ret)
{
	struct rego_errors errors = { .arena = arena, .parse_limit = REGO_ERRORS_MAX };
	const struct rego_options options = { .data = bundle->data, .offline = OFFLINE_MESSAGE };

	if (rego_compile(bundle->sources, bundle->n_policies, &options, ret, &errors) != OK)
		return fail_with_errors(validation, "the bundle does not compile: ", &errors);
	return true;
}

static bool
compile_tests(struct validation *validation, struct arena *arena, const struct bundle *bundle,
    struct rego_policy **ret)
{
	struct rego_errors errors = { .arena = arena, .parse_limit = REGO_ERRORS_MAX };
	struct rego_options options = { .host = true };

	if (test_compile(bundle->sources, bundle->n_sources, &options, ret, &errors) != OK)
		return fail_with_errors(validation, "the bundle's tests do not compile: ", &errors);
	return true;
}

/* Checks that every rule is under the bundle's roots. */
static bool
check_roots(struct validation *validation, const struct bundle *bundle,
    const struct rego_policy *policy)
{
	struct rego_rule_info rule;

	if (!bundle_find_unowned_rule(bundle, policy, &rule))
		return true;
	validation_fail(validation, ERR_REFUSED, "%s:%u: package %s is outside the bundle's roots",
	    rule.file, rule.row, rule.package);
	return false;
}

static bool
check_entry_points(struct validation *validation, const struct bundle *bundle,
    struct rego_policy *policy)
{
	bool has_rules = rego_policy_has_path(policy, "data.rules");
	struct diag diag = { 0 };

	if (bundle_check_entries(bundle, policy, &diag) != OK) {
		validation_fail_diag(validation, &diag);
		return false;
	}
	validation->scales = has_rules || policy_defines_entry(policy, bundle->scaling);
	validation->breaks = has_rules || policy_defines_entry(policy, bundle->circuit);
	return true;
}

/* `policy` includes the tests. `bundle` lacks data.external, whose values may change. */
static bool
check_rules(struct validation *validation, struct arena *arena, const struct bundle *bundle,
    const struct rego_policy *policy)
{
	struct rego_errors errors = { .arena = arena };
	const struct policy_check check = { .is_for_namespace = is_for_namespace(validation),
		.errors = &errors };

	if (policy_check_compiled(policy, bundle, &check) != OK)
		return fail_with_errors(validation, "the bundle fails the check: ", &errors);
	return true;
}

/* Tests */

struct test_suite {
	const struct bundle *bundle;
	struct rego_policy *policy; /* with the tests */
	struct test_cases cases;
	struct arena *arena;
};

/* Returns the failure of a test as a line in the suite's arena, or NULL if there is none. */
static const char *
describe_failure(const struct test_suite *suite, const struct rego_rule_info *rule,
    const struct test_result *result)
{
	bool failed = result->outcome == TEST_FAIL;

	if (!failed && result->outcome != TEST_ERROR)
		return NULL;
	return arena_printf(suite->arena, "%s:%u: %s %s%s", rule->file, rule->row, rule->path,
	    failed ? "failed" : "failed with an error: ",
	    failed || result->errors.list.n == 0 ? "" : result->errors.list.items[0].text);
}

/* Runs the tests until their time is up, and returns the number that have run. Sets their entries
 * of `failures`, as describe_failure() does. */
static size_t
run_tests(const struct validation *validation, const struct test_suite *suite,
    const struct pipeline_tester *tester, const char **failures)
{
	const struct rego_eval eval = {
		.data = suite->bundle->data,
		.now_ns = validation->now_ns,
		.seed = TEST_SEED,
		.limits = { .fuel = TEST_FUEL, .memory = TEST_MEMORY_BYTES },
		.host = pipeline_tester_host(tester),
	};
	int64_t limit_ms = MIN((int64_t)validation->tests_ms, tests_limit_s(validation) * 1000);
	int64_t deadline_ns = clock_process_ns() + limit_ms * NS_PER_MS;
	size_t i;

	for (i = 0; i < suite->cases.n && clock_process_ns() < deadline_ns; i++) {
		struct arena *scratch = arena_new();
		struct test_result result = test_run(scratch, suite->policy, &suite->cases.list[i],
		    &eval);

		failures[i] = describe_failure(suite, &suite->cases.list[i].rule, &result);
		arena_free(scratch);
	}
	return i;
}

/* Runs the tests under the outer layers, and clears the `failures` of those that pass. Adds a note
 * for those that only fail there. */
static void
run_tests_again(struct validation *validation, const struct test_suite *suite,
    const struct pipeline_tester *tester, const char **failures)
{
	const char **outer = arena_array(suite->arena, suite->cases.n, sizeof(*outer));
	size_t n_run, n_overruled = 0;

	/* Slow outer rules must end at the deadline, and not at the limit of the process. */
	sandbox_limit_cpu(2 * (unsigned)tests_limit_s(validation));
	n_run = run_tests(validation, suite, tester, outer);
	for (size_t i = 0; i < n_run; i++) {
		const struct rego_rule_info *rule = &suite->cases.list[i].rule;

		if (outer[i] == NULL)
			failures[i] = NULL;
		else if (failures[i] == NULL && n_overruled++ < NOTED_TESTS_MAX)
			buf_printf(begin_note(validation),
			    "%s:%u: %s passes alone, but fails under the outer bundles", rule->file,
			    rule->row, rule->path);
	}
	if (n_overruled > NOTED_TESTS_MAX)
		buf_printf(begin_note(validation), "tests that fail only there: %zu in all",
		    n_overruled);
	if (n_run < suite->cases.n)
		buf_printf(begin_note(validation),
		    "only %zu of %zu tests ran under the outer bundles within %d s", n_run,
		    suite->cases.n, tests_limit_s(validation));
}

static void
report_failures(struct validation *validation, const char *const *failures, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (failures[i] != NULL)
			validation_fail(validation, ERR_REFUSED, "%s\n%s",
			    validation->code == OK ? "the bundle fails its own tests:" : "",
			    failures[i]);
}

/* `outer` has the outer layers, or is NULL if the tests only run alone. */
static void
check_tests(struct validation *validation, struct arena *arena, const struct bundle *bundle,
    struct rego_policy *policy, const struct policy *outer)
{
	const struct test_suite suite = { bundle, policy, test_find(arena, policy), arena };
	const char **failures = arena_array(arena, suite.cases.n, sizeof(*failures));
	struct rego_errors errors = { .arena = arena };
	struct pipeline_tester *tester;

	if (suite.cases.n > TESTS_MAX) {
		validation_fail(validation, ERR_LIMIT, "the bundle has more than %d tests",
		    TESTS_MAX);
		return;
	}
	if (pipeline_tester_new(policy, bundle->scaling, bundle->circuit, &tester, &errors) != OK) {
		(void)fail_with_errors(validation, "invalid entry point: ", &errors);
		return;
	}
	if (run_tests(validation, &suite, tester, failures) < suite.cases.n) {
		validation_fail(validation, ERR_LIMIT, "the bundle's tests take longer than %d s",
		    tests_limit_s(validation));
	} else {
		if (outer != NULL) {
			pipeline_tester_set_outer(tester, get_scope(validation), outer);
			run_tests_again(validation, &suite, tester, failures);
		}
		report_failures(validation, failures, suite.cases.n);
	}
	pipeline_tester_free(tester);
}

/* A false match only costs time, so the syntax trees are not searched. */
static bool
may_use_pipeline(const struct bundle *bundle)
{
	for (size_t i = 0; i < bundle->n_sources; i++)
		if (str_find(bundle->sources[i].text, STR("regent.pipeline"), 0) >= 0)
			return true;
	return false;
}

/* Outer layers */

static void
note_replacement(struct validation *validation, const char *own, const char *outer)
{
	buf_printf(begin_note(validation),
	    "the bundle's %s replaces %s of * in this region, and the rules of * still apply", own,
	    outer);
}

/* Compares the entry points of a region's bundle with those of "*". */
static void
compare_entry_points(struct validation *validation, const struct bundle *bundle,
    const struct rego_policy *policy, const struct policy *outer)
{
	const struct policy_layer *scaling = policy_scaling_layer(outer);
	const struct policy_layer *circuit = policy_circuit_layer(outer);
	const struct policy_layer *request = policy_request_layer(outer);
	bool has_rules = policy_rule_set(outer)->rules.n != 0;
	bool is_request_noted = false;

	validation->scales |= has_rules || scaling != NULL;
	validation->breaks |= has_rules || circuit != NULL;
	if (policy_layer(outer, LEVEL_GLOBAL)->error != NULL)
		return;
	if (scaling != NULL && policy_defines_entry(policy, bundle->scaling))
		note_replacement(validation, bundle->scaling, scaling->scaling);
	if (circuit != NULL && policy_defines_entry(policy, bundle->circuit)) {
		note_replacement(validation, bundle->circuit, circuit->circuit);
		is_request_noted = strcmp(bundle->request, bundle->circuit) == 0 &&
		    strcmp(circuit->request, circuit->circuit) == 0;
	}
	if (request != NULL && !is_request_noted && policy_defines_entry(policy, bundle->request))
		note_replacement(validation, bundle->request, request->request);
}

/* Returns the outer layers, or NULL if there are none or the validation does not need them. */
static struct policy *
compile_outer_layers(const struct validation *validation, const struct bundle *bundle,
    struct str packed)
{
	if (is_for_namespace(validation) && !may_use_pipeline(bundle))
		return NULL;
	sandbox_limit_cpu((SCOPE_LEVELS - 1) * LIMIT_COMPILE_CPU_S);
	return outer_layers_compile(packed, get_scope(validation));
}

/* Checks that the bundle leaves data.external to the operator. */
static bool
check_reserved_paths(struct validation *validation, const struct bundle *bundle,
    const struct rego_policy *policy)
{
	size_t i, n = rego_policy_n_rules(policy);

	if (bundle_has_external(bundle)) {
		validation_fail(validation, ERR_REFUSED,
		    "the bundle contains data.external, which is reserved for `regent data put`");
		return false;
	}
	for (i = 0; i < n; i++) {
		struct rego_rule_info rule = rego_policy_rule(policy, i);
		struct str package = str_from_c(rule.package);

		if (!str_eq_c(package, "data.external") &&
		    !str_starts_with(package, STR("data.external.")))
			continue;
		validation_fail(validation, ERR_REFUSED,
		    "%s:%u: data.external is reserved for `regent data put` and cannot be a "
		    "package",
		    rule.file, rule.row);
		return false;
	}
	return true;
}

/* Compiles the bundle of a namespace, and checks what only such a bundle must satisfy. */
static bool
compile_for_namespace(struct validation *validation, struct arena *arena,
    const struct bundle *with_data, struct str archive, struct rego_policy **ret)
{
	struct diag diag = { 0 };
	const char *hint;
	enum err e = namespace_bundle_check_sources(with_data, &diag);

	if (e == OK && !compile_policies(validation, arena, with_data, ret))
		return false;
	if (e == OK)
		e = namespace_bundle_check_packages(with_data, *ret, &diag);
	if (e != OK) {
		validation_fail(validation, e, "%s", diag.text);
		return false;
	}
	hint = namespace_bundle_missing_document(*ret,
	    value_get(with_data->data, value_string_c("external")), arena);
	if (hint != NULL)
		buf_add_c(begin_note(validation), hint);
	/* The first compilation has initialized the engine, which is not the bundle's cost. */
	return check_load_cost(validation, arena, archive);
}

/* Runs the checks in order and stops at the first failure. */
static void
run_checks(struct validation *validation, struct arena *arena, const struct bundle *bundle,
    const struct bundle *with_data, struct str archive, struct str outer_layers)
{
	struct rego_policy *policy = NULL, *tested = NULL;
	struct policy *outer = NULL;
	bool compiles;

	sandbox_limit_cpu((unsigned)compile_limit_s(validation));
	if (is_for_namespace(validation))
		compiles = compile_for_namespace(validation, arena, with_data, archive, &policy);
	else
		compiles = check_settings(validation, arena, with_data) &&
		    compile_policies(validation, arena, with_data, &policy);
	if (!compiles || !check_roots(validation, bundle, policy) ||
	    !check_reserved_paths(validation, bundle, policy) ||
	    !check_entry_points(validation, bundle, policy))
		goto out;
	outer = compile_outer_layers(validation, bundle, outer_layers);
	if (outer != NULL && !is_for_namespace(validation))
		compare_entry_points(validation, bundle, policy, outer);
	sandbox_limit_cpu((unsigned)tests_limit_s(validation));
	if (compile_tests(validation, arena, with_data, &tested) &&
	    check_rules(validation, arena, bundle, tested) && validation->part == VALIDATE_ALL)
		check_tests(validation, arena, with_data, tested,
		    may_use_pipeline(bundle) ? outer : NULL);
out:
	policy_free(outer);
	rego_policy_unref(policy);
	rego_policy_unref(tested);
}

static void
run_only_tests(struct validation *validation, struct arena *arena, const struct bundle *with_data,
    struct str outer_layers)
{
	struct policy *outer = may_use_pipeline(with_data) ?
	    compile_outer_layers(validation, with_data, outer_layers) :
	    NULL;
	struct rego_policy *tested = NULL;

	sandbox_limit_cpu((unsigned)tests_limit_s(validation));
	if (compile_tests(validation, arena, with_data, &tested))
		check_tests(validation, arena, with_data, tested, outer);
	policy_free(outer);
	rego_policy_unref(tested);
}

/* The sandbox */

/* The sandbox writes these bytes, followed by the notes, a NUL and the error message. */
enum { RESULT_CODE, RESULT_SCALES, RESULT_BREAKS, RESULT_SIZE };

#define SANDBOX_NAME "regentd-validate"

/* The sandbox reads a header and then these parts. data.external is MessagePack, or empty. */
enum { INPUT_SCOPE, INPUT_ARCHIVE, INPUT_EXTERNAL, INPUT_OUTER_LAYERS, INPUT__COUNT };

struct input_header {
	int64_t now_ns;
	uint64_t part, tests_ms, lengths[INPUT__COUNT];
};

static void
sandbox_main(void *data, struct buf *out)
{
	static const struct msgpack_limits unlimited = { UINT32_MAX, VALUE_DEPTH_MAX, UINT32_MAX };
	const struct str *input = data;
	const struct input_header *header = (const void *)input->p;
	const char *next = input->p + sizeof(*header);
	struct validation validation = { .now_ns = header->now_ns,
		.part = (enum validation_part)header->part,
		.tests_ms = (unsigned)header->tests_ms };
	struct arena *arena = arena_new();
	struct value external = VALUE_UNDEF;
	struct str parts[INPUT__COUNT];
	struct bundle bundle, with_data;
	struct diag diag = { 0 };

	for (size_t i = 0; i < INPUT__COUNT; i++) {
		parts[i] = str_from(next, header->lengths[i]);
		next += parts[i].len;
	}
	buf_add_str(&validation.scope, parts[INPUT_SCOPE]);
	if (bundle_read_archive(arena, parts[INPUT_ARCHIVE], &bundle, &diag) != OK ||
	    (parts[INPUT_EXTERNAL].len != 0 &&
		value_from_msgpack(arena, parts[INPUT_EXTERNAL], &unlimited, &external, &diag) !=
		    OK)) {
		validation_fail_diag(&validation, &diag);
	} else {
		with_data = bundle_with_external(arena, &bundle, external);
		if (validation.part == VALIDATE_TESTS)
			run_only_tests(&validation, arena, &with_data, parts[INPUT_OUTER_LAYERS]);
		else
			run_checks(&validation, arena, &bundle, &with_data, parts[INPUT_ARCHIVE],
			    parts[INPUT_OUTER_LAYERS]);
	}
	buf_add_byte(out, (char)validation.code);
	buf_add_byte(out, validation.scales);
	buf_add_byte(out, validation.breaks);
	buf_add_c(out, buf_cstr(&validation.notes));
	buf_add_byte(out, '\0');
	buf_add_str(out, buf_str(&validation.error));
}

/* As a constructor, this runs in every program that can validate a bundle, and
 * before main() has loaded any key. */
__attribute__((constructor)) static void
serve_if_sandbox(void)
{
	sandbox_serve(SANDBOX_NAME, sandbox_main);
}

static void
parse_result(struct validation *validation, struct str output)
{
	const char *notes_end = output.len <= RESULT_SIZE ?
	    NULL :
	    memchr(output.p + RESULT_SIZE, '\0', output.len - RESULT_SIZE);

	if (notes_end == NULL) {
		validation_fail(validation, ERR_IO, "the validation process returned no result");
		return;
	}
	if (output.p[RESULT_CODE] != OK)
		validation_fail(validation, (enum err)output.p[RESULT_CODE], "%.*s",
		    (int)(output.p + output.len - notes_end - 1), notes_end + 1);
	validation->scales = output.p[RESULT_SCALES] != 0;
	validation->breaks = output.p[RESULT_BREAKS] != 0;
	buf_add_c(&validation->notes, output.p + RESULT_SIZE);
}

static void
run_sandbox(struct validation *validation, struct str input)
{
	const struct sandbox_limits limits = { .wall_ms = validation->all_ms,
		.cpu_s = (unsigned)tests_limit_s(validation),
		.nice = is_for_namespace(validation) ? SANDBOX_NICE_BACKGROUND : 0 };
	struct buf output = { 0 };
	struct sandbox sandbox;
	struct diag diag = { 0 };
	enum sandbox_result end;

	if (sandbox_exec(&sandbox, SANDBOX_NAME, input, &limits, &diag) != OK) {
		validation_fail(validation, diag.code, "%s", diag.text);
		return;
	}
	end = sandbox_wait(&sandbox, &output);
	if (end == SANDBOX_CPU_EXCEEDED)
		validation_fail(validation, ERR_LIMIT,
		    "the bundle takes longer than %d s to compile, or %d s to test",
		    compile_limit_s(validation), tests_limit_s(validation));
	else if (end == SANDBOX_TIMED_OUT)
		validation_fail(validation, ERR_LIMIT,
		    "validation did not finish after %d s, because this controller is overloaded: "
		    "push the bundle again",
		    WALL_TIME_S);
	else if (end == SANDBOX_EXEC_FAILED)
		validation_fail(validation, ERR_IO,
		    "cannot start the validation process: the controller must be able to execute "
		    "/proc/self/exe");
	else if (end != SANDBOX_DONE)
		validation_fail(validation, ERR_LIMIT,
		    "the bundle needs more than %d MiB to compile and test",
		    LIMIT_SANDBOX_BYTES >> 20);
	else
		parse_result(validation, buf_str(&output));
	buf_fini(&output);
}

void
validate_bundle(struct validation *validation, struct str archive, struct value external)
{
	struct input_header header = { .now_ns = validation->now_ns,
		.part = validation->part,
		.tests_ms = validation->tests_ms };
	struct buf input = { 0 }, packed = { 0 };
	struct str parts[INPUT__COUNT];

	if (value_defined(external))
		value_to_msgpack(external, &packed);
	parts[INPUT_SCOPE] = buf_str(&validation->scope);
	parts[INPUT_ARCHIVE] = archive;
	parts[INPUT_EXTERNAL] = buf_str(&packed);
	parts[INPUT_OUTER_LAYERS] = buf_str(&validation->outer_layers);
	for (size_t i = 0; i < INPUT__COUNT; i++)
		header.lengths[i] = parts[i].len;
	buf_add(&input, &header, sizeof(header));
	for (size_t i = 0; i < INPUT__COUNT; i++)
		buf_add_str(&input, parts[i]);
	buf_fini(&packed);
	buf_clear(&validation->notes);
	run_sandbox(validation, buf_str(&input));
	buf_fini(&input);
}
