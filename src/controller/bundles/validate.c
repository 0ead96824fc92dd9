/* What a bundle must pass before it may decide, and before a document that its
 * policies see may change. Runs on a worker.
 *
 * A broken policy would be noticed when a region's targets stand still, so it
 * is tried as it will decide: compiled with the documents that it will see,
 * and by its own tests. Those are a stranger's programs: each has its fuel and
 * its memory, and all of them together VET_TESTS_S, after which the bundle is
 * refused.
 *
 * All of it costs a process of its own (apart.h). Each controller compiles again
 * what has passed, between two ticks, so compiling has less time than the tests.
 * Beside that there is a limit of time as it passes. */
#include "controller/bundles/validate.h"

#include "base/resource_limits.h"
#include "daemon/sandbox.h"
#include "decision/sim/sim.h"
#include "rego/tool.h"

/* Limits of one test of a bundle. */
enum {
	VET_TEST_MEMORY = 64 << 20,
	VET_TESTS_MAX = 10000,
	VET_TESTS_S = 20, /* for all of them */
	VET_ALL_S = 120, /* for everything, on a machine that has much to do */
};
/* The builtin's name stands behind it. */
#define VET_OFFLINE \
	"what decides asks no other machine: let `regent data source set` " \
	"bring the answer, or a `queries` of targets"
#define VET_TEST_FUEL UINT64_C(20000000)
#define VET_SEED UINT64_C(1)

void
vet_init(struct vet *vet)
{
	*vet = (struct vet){ .now_ns = clock_wall_ns(),
		.tests_ms = VET_TESTS_S * 1000, .all_ms = VET_ALL_S * 1000 };
}

void
vet_fini(struct vet *vet)
{
	buf_fini(&vet->why);
}

void
vet_refuse(struct vet *vet, enum err code, const char *fmt, ...)
{
	va_list ap;

	vet->code = code;
	va_start(ap, fmt);
	buf_vprintf(&vet->why, fmt, ap);
	va_end(ap);
}

void
vet_refuse_diag(struct vet *vet, const struct diag *diag)
{
	char text[DIAG_TEXT_MAX + DIAG_FILE_MAX];

	diag_format(diag, text, sizeof(text));
	vet_refuse(vet, ERR_REFUSED, "%s", text);
}

/* The settings in data.regent must make sense, for all that they name. */
static bool
vet_settings(struct vet *vet, struct arena *arena, const struct bundle *bundle)
{
	struct rego_errors errors = { .arena = arena };
	struct pipeline_policy *policy = NULL;
	struct diag diag = { 0 };
	enum err e = pipeline_policy_new(bundle, &policy, &errors, &diag);

	pipeline_policy_free(policy);
	if (e != ERR_INVAL)
		return true; /* what does not compile is told below */
	vet_refuse(vet, ERR_REFUSED, "%s", diag.text);
	return false;
}

static bool
vet_said(struct vet *vet, const char *what, const struct rego_errors *errors)
{
	vet->code = ERR_REFUSED;
	buf_add_c(&vet->why, what);
	rego_errors_format(errors, &vet->why);
	return false;
}

/* The policies alone, as they will decide; nothing of a test may be needed. */
static bool
vet_compile(struct vet *vet, struct arena *arena, const struct bundle *bundle,
    struct rego_policy **ret)
{
	struct rego_errors errors = { .arena = arena,
		.parse_limit = REGO_ERRORS_MAX };
	const struct rego_options options = { .data = bundle->data,
		.offline = VET_OFFLINE };

	if (rego_compile(bundle->sources, bundle->n_policies, &options, ret,
		&errors) != OK)
		return vet_said(vet, "the bundle does not compile: ", &errors);
	return true;
}

static bool
vet_compile_tests(struct vet *vet, struct arena *arena,
    const struct bundle *bundle, struct rego_policy **ret)
{
	struct rego_errors errors = { .arena = arena,
		.parse_limit = REGO_ERRORS_MAX };
	struct rego_options options = { .host = true };

	if (test_compile(bundle->sources, bundle->n_sources, &options, ret,
	    &errors) != OK)
		return vet_said(vet,
		    "the bundle's tests do not compile: ", &errors);
	return true;
}

/* Every rule must lie under the bundle's roots. */
static bool
vet_check_roots(struct vet *vet, const struct bundle *bundle,
    const struct rego_policy *policy)
{
	struct rego_rule_info rule;

	if (!bundle_strays(bundle, policy, &rule))
		return true;
	vet_refuse(vet, ERR_REFUSED, "%s:%u: package %s lies outside of the "
	    "bundle's roots", rule.file, rule.row, rule.package);
	return false;
}

static bool
vet_check_entry(struct vet *vet, const struct bundle *bundle,
    struct rego_policy *policy)
{
	struct diag diag = { 0 };

	if (bundle_check_entries(bundle, policy, &diag) != OK) {
		vet_refuse_diag(vet, &diag);
		return false;
	}
	vet->scales = rego_policy_has_path(policy, bundle->scaling);
	vet->breaks = rego_policy_has_path(policy, bundle->circuit);
	if (!vet->scales && !vet->breaks) {
		vet_refuse(vet, ERR_REFUSED, "the bundle decides nothing: "
		    "neither %s nor %s is there (metadata.regent in .manifest "
		    "names others)", bundle->scaling, bundle->circuit);
		return false;
	}
	if (pipeline_check_rules(policy, bundle->scaling, bundle->circuit,
	    &diag) == OK)
		return true;
	vet_refuse_diag(vet, &diag);
	return false;
}

static void
refuse_test(struct vet *vet, bool first, const struct rego_rule_info *rule,
    const struct test_result *result)
{
	bool untrue = result->outcome == TEST_FAIL;

	vet_refuse(vet, ERR_REFUSED, "%s\n%s:%u: %s %s%s",
	    first ? "the bundle fails its own tests:" : "", rule->file,
	    rule->row, rule->path,
	    untrue ? "is not true" : "ended with an error: ",
	    untrue || result->errors.list.n == 0 ?
		"" :
		result->errors.list.items[0].text);
}

static bool
vet_run_tests(struct vet *vet, struct arena *arena, const struct bundle *bundle,
    struct rego_policy *policy, const struct rego_host *host)
{
	struct test_cases cases = test_find(arena, policy);
	struct rego_eval eval = {
		.data = bundle->data,
		.now_ns = vet->now_ns,
		.seed = VET_SEED,
		.limits = { .fuel = VET_TEST_FUEL, .memory = VET_TEST_MEMORY },
		.host = host,
	};
	int64_t deadline_ns = clock_mono_ns() + vet->tests_ms * NS_PER_MS;
	size_t i, failed = 0;

	if (cases.n > VET_TESTS_MAX) {
		vet_refuse(vet, ERR_LIMIT, "more than %d tests", VET_TESTS_MAX);
		return false;
	}
	for (i = 0; i < cases.n; i++) {
		struct arena *scratch;
		struct test_result result;

		if (clock_mono_ns() > deadline_ns) {
			vet_refuse(vet, ERR_LIMIT, "the bundle's tests take "
			    "longer than %d s", VET_TESTS_S);
			return false;
		}
		scratch = arena_new();
		result = test_run(scratch, policy, &cases.list[i], &eval);
		if (result.outcome == TEST_FAIL || result.outcome == TEST_ERROR)
			refuse_test(vet, failed++ == 0, &cases.list[i].rule,
			    &result);
		arena_free(scratch);
	}
	return failed == 0;
}

static bool
vet_test(struct vet *vet, struct arena *arena, const struct bundle *bundle,
    struct rego_policy *policy)
{
	struct rego_errors errors = { .arena = arena };
	struct pipeline_tester *tester;
	struct rego_host host;
	bool passed;

	if (pipeline_tester_new(policy, bundle->scaling, bundle->circuit,
	    &tester, &errors) != OK)
		return vet_said(vet, "the bundle's entry point: ", &errors);
	host = loop_tester_host(tester);
	passed = vet_run_tests(vet, arena, bundle, policy, &host);
	pipeline_tester_free(tester);
	return passed;
}

/* data.external is the operator's. */
static bool
vet_reserved(struct vet *vet, const struct bundle *bundle,
    const struct rego_policy *policy)
{
	size_t i, n = rego_policy_n_rules(policy);

	if (bundle_has_external(bundle)) {
		vet_refuse(vet, ERR_REFUSED, "the bundle holds data.external, "
		    "which is what `regent data put` makes");
		return false;
	}
	for (i = 0; i < n; i++) {
		struct rego_rule_info rule = rego_policy_rule(policy, i);
		struct str package = str_from_c(rule.package);

		if (!str_eq_c(package, "data.external") &&
		    !str_starts_with(package, STR("data.external.")))
			continue;
		vet_refuse(vet, ERR_REFUSED, "%s:%u: data.external is what "
		    "`regent data put` makes, and no package", rule.file,
		    rule.row);
		return false;
	}
	return true;
}

/* Everything that asks for a policy, in the order in which it is told. */
static void
vet_all(struct vet *vet, struct arena *arena, const struct bundle *bundle,
    const struct bundle *with)
{
	struct rego_policy *policy = NULL, *tested = NULL;

	if (vet_settings(vet, arena, with) &&
	    vet_compile(vet, arena, with, &policy))
		apart_limit_cpu(VET_TESTS_S);
	if (policy != NULL && vet_check_roots(vet, bundle, policy) &&
	    vet_reserved(vet, bundle, policy) &&
	    vet_check_entry(vet, bundle, policy) &&
	    vet_compile_tests(vet, arena, with, &tested))
		IGNORE_RESULT(vet_test(vet, arena, with, tested));
	rego_policy_unref(policy);
	rego_policy_unref(tested);
}

/* -- in a process of its own ------------------------------------------------------ */

/* What it says first, in a byte each; behind it stands why. */
enum { SAID_CODE, SAID_SCALES, SAID_BREAKS, SAID_SIZE };

struct vetted {
	struct vet *vet;
	struct arena *arena;
	const struct bundle *bundle, *with;
};

static void
vet_apart(void *data, struct buf *out)
{
	const struct vetted *v = data;
	struct vet *vet = v->vet;

	vet_all(vet, v->arena, v->bundle, v->with);
	buf_add_byte(out, (char)vet->code);
	buf_add_byte(out, vet->scales);
	buf_add_byte(out, vet->breaks);
	buf_add_str(out, buf_str(&vet->why));
}

static void
vet_take(struct vet *vet, struct str said)
{
	if (said.len < SAID_SIZE) {
		vet_refuse(vet, ERR_IO, "the bundle's process said nothing");
		return;
	}
	if (said.p[SAID_CODE] != OK)
		vet_refuse(vet, (enum err)said.p[SAID_CODE], "%.*s",
		    (int)said.len - SAID_SIZE, said.p + SAID_SIZE);
	vet->scales = said.p[SAID_SCALES] != 0;
	vet->breaks = said.p[SAID_BREAKS] != 0;
}

/* False where the process hung. */
static bool
vet_once(struct vetted *v)
{
	struct vet *vet = v->vet;
	struct buf said = { 0 };
	struct apart apart;
	struct diag diag = { 0 };
	enum apart_end end;

	if (apart_begin(&apart, vet_apart, v, vet->all_ms, LIMIT_COMPILE_CPU_S,
	    &diag) != OK) {
		vet_refuse(vet, diag.code, "%s", diag.text);
		return true;
	}
	end = apart_end(&apart, &said);
	if (end == APART_COMPUTED)
		vet_refuse(vet, ERR_LIMIT, "the bundle takes longer than %d s "
		    "to compile, or %d s to test", LIMIT_COMPILE_CPU_S, VET_TESTS_S);
	else if (end == APART_LATE)
		vet_refuse(vet, ERR_LIMIT, "the bundle was not compiled and "
		    "tested after %d s: this controller has too much to do, "
		    "so push it again", VET_ALL_S);
	else if (end == APART_BROKEN)
		vet_refuse(vet, ERR_LIMIT, "the bundle needs more than %d MiB "
		    "to compile and to test", LIMIT_SANDBOX_BYTES >> 20);
	else if (end == APART_DONE)
		vet_take(vet, buf_str(&said));
	buf_fini(&said);
	return end != APART_HANGS;
}

void
vet_bundle(struct vet *vet, struct arena *arena, const struct bundle *bundle,
    struct value external)
{
	struct bundle with = bundle_with_external(arena, bundle, external);
	struct vetted vetted = { vet, arena, bundle, &with };

	for (int i = 0; i < APART_TRIES; i++)
		if (vet_once(&vetted))
			return;
	vet_refuse(vet, ERR_BUSY, "whatever compiles the bundle hangs: push it "
	    "again");
}
