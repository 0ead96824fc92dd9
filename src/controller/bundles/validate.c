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
 * accepted bundle again between two ticks. */
#include "controller/bundles/validate.h"

#include "base/resource_limits.h"
#include "daemon/sandbox.h"
#include "decision/pipeline/pipeline.h"
#include "decision/policy/check.h"
#include "rego/tool.h"

/* Limits for a bundle's tests. */
enum {
	TEST_MEMORY_BYTES = 64 << 20,
	TESTS_MAX = 10000,
	TESTS_CPU_S = 20, /* for all tests together */
	WALL_TIME_S = 120, /* wall clock, generous for a busy host */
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
	bool has_rules = rego_policy_has_path(policy, "data.rules") ||
	    rego_policy_has_path(policy, "data.teams");
	struct diag diag = { 0 };

	if (bundle_check_entries(bundle, policy, &diag) != OK) {
		validation_fail_diag(validation, &diag);
		return false;
	}
	validation->scales = has_rules || rego_policy_has_path(policy, bundle->scaling);
	validation->breaks = has_rules || rego_policy_has_path(policy, bundle->circuit);
	return true;
}

/* `policy` includes the tests. `bundle` lacks data.external, whose values may change. */
static bool
check_rules(struct validation *validation, struct arena *arena, const struct bundle *bundle,
    const struct rego_policy *policy)
{
	struct rego_errors errors = { .arena = arena };

	if (policy_check_compiled(policy, bundle, &(struct policy_check){ .errors = &errors }) !=
	    OK)
		return fail_with_errors(validation, "the bundle fails the check: ", &errors);
	return true;
}

static void
report_failed_test(struct validation *validation, bool first, const struct rego_rule_info *rule,
    const struct test_result *result)
{
	bool failed = result->outcome == TEST_FAIL;

	validation_fail(validation, ERR_REFUSED, "%s\n%s:%u: %s %s%s",
	    first ? "the bundle fails its own tests:" : "", rule->file, rule->row, rule->path,
	    failed ? "failed" : "failed with an error: ",
	    failed || result->errors.list.n == 0 ? "" : result->errors.list.items[0].text);
}

static bool
run_tests(struct validation *validation, struct arena *arena, const struct bundle *bundle,
    struct rego_policy *policy, const struct rego_host *host)
{
	struct test_cases cases = test_find(arena, policy);
	struct rego_eval eval = {
		.data = bundle->data,
		.now_ns = validation->now_ns,
		.seed = TEST_SEED,
		.limits = { .fuel = TEST_FUEL, .memory = TEST_MEMORY_BYTES },
		.host = host,
	};
	int64_t deadline_ns = clock_mono_ns() + validation->tests_ms * NS_PER_MS;
	size_t i, failed = 0;

	if (cases.n > TESTS_MAX) {
		validation_fail(validation, ERR_LIMIT, "the bundle has more than %d tests",
		    TESTS_MAX);
		return false;
	}
	for (i = 0; i < cases.n; i++) {
		struct arena *scratch;
		struct test_result result;

		if (clock_mono_ns() > deadline_ns) {
			validation_fail(validation, ERR_LIMIT,
			    "the bundle's tests take longer than %d s", TESTS_CPU_S);
			return false;
		}
		scratch = arena_new();
		result = test_run(scratch, policy, &cases.list[i], &eval);
		if (result.outcome == TEST_FAIL || result.outcome == TEST_ERROR)
			report_failed_test(validation, failed++ == 0, &cases.list[i].rule, &result);
		arena_free(scratch);
	}
	return failed == 0;
}

static bool
test_with_pipeline(struct validation *validation, struct arena *arena, const struct bundle *bundle,
    struct rego_policy *policy)
{
	struct rego_errors errors = { .arena = arena };
	struct pipeline_tester *tester;
	bool passed;

	if (pipeline_tester_new(policy, bundle->scaling, bundle->circuit, &tester, &errors) != OK)
		return fail_with_errors(validation, "invalid entry point: ", &errors);
	passed = run_tests(validation, arena, bundle, policy, pipeline_tester_host(tester));
	pipeline_tester_free(tester);
	return passed;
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

/* Runs the checks in order and stops at the first failure. */
static void
run_checks(struct validation *validation, struct arena *arena, const struct bundle *bundle,
    const struct bundle *with_data)
{
	struct rego_policy *policy = NULL, *tested = NULL;

	if (check_settings(validation, arena, with_data) &&
	    compile_policies(validation, arena, with_data, &policy))
		sandbox_limit_cpu(TESTS_CPU_S);
	if (policy != NULL && check_roots(validation, bundle, policy) &&
	    check_reserved_paths(validation, bundle, policy) &&
	    check_entry_points(validation, bundle, policy) &&
	    compile_tests(validation, arena, with_data, &tested) &&
	    check_rules(validation, arena, bundle, tested))
		IGNORE_RESULT(test_with_pipeline(validation, arena, with_data, tested));
	rego_policy_unref(policy);
	rego_policy_unref(tested);
}

/* The sandbox */

/* The sandbox writes these bytes, followed by the error message. */
enum { RESULT_CODE, RESULT_SCALES, RESULT_BREAKS, RESULT_SIZE };

#define SANDBOX_NAME "regentd-validate"

/* The sandbox reads this header, the archive, and data.external as MessagePack
 * if it is defined. */
struct input_header {
	int64_t now_ns;
	uint64_t tests_ms, archive_len;
};

static void
sandbox_main(void *data, struct buf *out)
{
	static const struct msgpack_limits unlimited = { UINT32_MAX, VALUE_DEPTH_MAX, UINT32_MAX };
	const struct str *input = data;
	const struct input_header *header = (const void *)input->p;
	struct str archive = str_from(input->p + sizeof(*header), header->archive_len);
	struct str packed = str_from(archive.p + archive.len,
	    input->len - sizeof(*header) - archive.len);
	struct validation validation = { .now_ns = header->now_ns,
		.tests_ms = (unsigned)header->tests_ms };
	struct arena *arena = arena_new();
	struct value external = VALUE_UNDEF;
	struct bundle bundle, with_data;
	struct diag diag = { 0 };

	if (bundle_read_archive(arena, archive, &bundle, &diag) != OK ||
	    (packed.len != 0 &&
		value_from_msgpack(arena, packed, &unlimited, &external, &diag) != OK)) {
		validation_fail_diag(&validation, &diag);
	} else {
		with_data = bundle_with_external(arena, &bundle, external);
		sandbox_limit_cpu(LIMIT_COMPILE_CPU_S);
		run_checks(&validation, arena, &bundle, &with_data);
	}
	buf_add_byte(out, (char)validation.code);
	buf_add_byte(out, validation.scales);
	buf_add_byte(out, validation.breaks);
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
	if (output.len < RESULT_SIZE) {
		validation_fail(validation, ERR_IO, "the validation process returned no result");
		return;
	}
	if (output.p[RESULT_CODE] != OK)
		validation_fail(validation, (enum err)output.p[RESULT_CODE], "%.*s",
		    (int)output.len - RESULT_SIZE, output.p + RESULT_SIZE);
	validation->scales = output.p[RESULT_SCALES] != 0;
	validation->breaks = output.p[RESULT_BREAKS] != 0;
}

static void
run_sandbox(struct validation *validation, struct str input)
{
	const struct sandbox_limits limits = { .wall_ms = validation->all_ms,
		.cpu_s = TESTS_CPU_S };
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
		    LIMIT_COMPILE_CPU_S, TESTS_CPU_S);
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
	const struct input_header header = { validation->now_ns, validation->tests_ms,
		archive.len };
	struct buf input = { 0 };

	buf_add(&input, &header, sizeof(header));
	buf_add_str(&input, archive);
	if (value_defined(external))
		value_to_msgpack(external, &input);
	run_sandbox(validation, buf_str(&input));
	buf_fini(&input);
}
