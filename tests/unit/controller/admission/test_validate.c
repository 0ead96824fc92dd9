/* Tests bundle validation: compilation, entry points, roots, tests and resource
 * limits. */
#include "unit/controller/json_helpers.h"

#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include "controller/admission/namespace_bundle.h"
#include "controller/admission/validate.h"

#define SCALING "package scaling\n\ndesired_replicas := 3\n"
#define CIRCUIT "package circuit_breaker\n\nopen := false\n"

struct env {
	struct arena *arena;
	struct rego_source sources[8];
	size_t n_sources;
	const char *data, *manifest, *external;
	struct validation validation;
};

static int
setup(void **state)
{
	struct env *w = mem_zalloc(sizeof(*w));

	w->arena = arena_new();
	w->data = w->manifest = w->external = "{}";
	validation_init(&w->validation);
	*state = w;
	return 0;
}

static int
teardown(void **state)
{
	struct env *w = *state;

	validation_fini(&w->validation);
	arena_free(w->arena);
	mem_free(w);
	return 0;
}

TEST_FIXTURE(setup, teardown);

static void
file_put(struct env *w, const char *file, const char *text)
{
	w->sources[w->n_sources++] = (struct rego_source){ .file = file, .text = str_from_c(text) };
}

/* Packs the sources into an archive and validates it. */
static enum err
validate(struct env *w)
{
	const struct bundle_parts parts = { .sources = w->sources,
		.n_sources = w->n_sources,
		.data = json(w->arena, "%s", w->data),
		.manifest = json(w->arena, "%s", w->manifest) };
	struct buf archive = { 0 };
	struct diag diag = { 0 };

	if (bundle_write(&parts, &archive, &diag) != OK)
		fail_msg("cannot build the bundle: %s", diag.text);
	validate_bundle(&w->validation, buf_str(&archive), json(w->arena, "%s", w->external));
	buf_fini(&archive);
	return w->validation.code;
}

static void
expect_error(struct env *w, const char *text)
{
	if (strstr(buf_cstr(&w->validation.error), text) == NULL)
		fail_msg("\"%s\" does not contain \"%s\"", buf_cstr(&w->validation.error), text);
}

TEST(scaling_policy_is_accepted)
{
	struct env *w = *state;

	file_put(w, "scaling.rego", SCALING);
	assert_int_equal(validate(w), OK);
	assert_int_equal(w->validation.error.len, 0);
}

TEST(circuit_policy_is_accepted)
{
	struct env *w = *state;

	file_put(w, "circuit.rego", CIRCUIT);
	assert_int_equal(validate(w), OK);
}

TEST(tests_may_use_the_pipeline)
{
	struct env *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "circuit.rego", CIRCUIT);
	file_put(w, "scaling_test.rego",
	    "package scaling_test\n\n"
	    "ticks := regent.pipeline({\"desired\": 3}, [{\"time\": 1, \"input\": {}}])\n\n"
	    "test_it_is_obeyed if ticks[0].desired == 3\n");
	assert_int_equal(validate(w), OK);
}

TEST(network_builtin_is_rejected)
{
	struct env *w = *state;

	file_put(w, "scaling.rego",
	    SCALING "\nratio := http.send({\"method\": "
		    "\"get\", \"url\": \"http://x\"}).body.ratio\n");
	assert_int_equal(validate(w), ERR_REFUSED);
	expect_error(w, "scaling.rego:5");
	expect_error(w, "`regent data source set`");
	expect_error(w, ": http.send");
}

TEST(bundle_without_entry_point_is_rejected)
{
	struct env *w = *state;

	file_put(w, "other.rego", "package other\n\nx := 1\n");
	assert_int_equal(validate(w), ERR_REFUSED);
	expect_error(w, "no entry point");
}

TEST(a_package_without_a_rule_that_decides_is_refused)
{
	struct env *w = *state;

	file_put(w, "circuit.rego", CIRCUIT);
	file_put(w, "scaling.rego",
	    "package scaling\n\n"
	    "desired_replica := 3\n\nreasons := \"none\"\n");
	assert_int_equal(validate(w), ERR_REFUSED);
	expect_error(w, "data.scaling cannot decide anything");
}

TEST(a_rule_that_can_have_no_usable_type_is_refused)
{
	static const char *const rules[][2] = {
		{ "desired_replicas := \"three\"", "a number" },
		{ "desired_replicas := {1 | data.x}", "a number" },
	};
	struct env *w = *state;

	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		w->n_sources = 0;
		validation_fini(&w->validation);
		validation_init(&w->validation);
		file_put(w, "scaling.rego",
		    arena_printf(w->arena, "package scaling\n\n%s\n", rules[i][0]));
		assert_int_equal(validate(w), ERR_REFUSED);
		expect_error(w, "scaling.rego:3");
		expect_error(w, arena_printf(w->arena, "must be %s", rules[i][1]));
	}
}

TEST(a_rule_that_may_have_a_usable_type_passes)
{
	static const char *const rules[] = {
		"desired_replicas := data.x",
		"desired_replicas := data.x.y",
		"default desired_replicas := null\n\ndesired_replicas := 3 if x",
		"desired_replicas := round(data.x * 1.5)",
	};
	struct env *w = *state;

	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		w->n_sources = 0;
		file_put(w, "scaling.rego",
		    arena_printf(w->arena, "package scaling\n\nx := data.x\n\n%s\n", rules[i]));
		if (validate(w) != OK)
			fail_msg("%s: %s", rules[i], buf_cstr(&w->validation.error));
	}
}

TEST(compile_error_has_its_location)
{
	struct env *w = *state;

	file_put(w, "scaling.rego", "package scaling\n\ndesired_replicas := x\n");
	assert_int_equal(validate(w), ERR_REFUSED);
	expect_error(w, "the bundle does not compile: ");
	expect_error(w, "scaling.rego:3");
}

TEST(a_package_outside_of_the_roots_is_refused)
{
	struct env *w = *state;

	w->manifest = "{\"roots\":[\"scaling\"]}";
	file_put(w, "other.rego", "package other\n\nx := 1\n");
	file_put(w, "scaling.rego", SCALING);
	assert_int_equal(validate(w), ERR_REFUSED);
	expect_error(w, "other.rego:3: package data.other is outside");
}

TEST(missing_entry_point_is_rejected)
{
	struct env *w = *state;

	w->manifest = "{\"metadata\":{\"regent\":{\"scaling\":"
		      "\"data.scalng\"}}}";
	file_put(w, "scaling.rego", SCALING);
	assert_int_equal(validate(w), ERR_REFUSED);
	expect_error(w, "data.scalng");
}

TEST(any_rule_that_decides_makes_an_entry_point)
{
	static const struct {
		const char *entry, *rule;
	} rules[] = {
#define X(ident, entry, rule) { #entry, rule },
		BUNDLE_DECIDING_RULES(X)
#undef X
	};
	struct env *w = *state;

	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		w->n_sources = 0;
		w->manifest = arena_printf(w->arena,
		    "{\"metadata\":{\"regent\":"
		    "{\"%s\":\"mine\"}}}",
		    rules[i].entry);
		file_put(w, "mine.rego",
		    arena_printf(w->arena, "package mine\n\n%s := data.x\n", rules[i].rule));
		if (validate(w) != OK)
			fail_msg("%s: %s", rules[i].rule, buf_cstr(&w->validation.error));
	}
}

TEST(bundle_data_under_external_is_rejected)
{
	struct env *w = *state;

	w->data = "{\"external\":{\"x\":1}}";
	file_put(w, "scaling.rego", SCALING);
	assert_int_equal(validate(w), ERR_REFUSED);
	expect_error(w, "`regent data put`");
}

TEST(package_under_external_is_rejected)
{
	struct env *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "mine.rego", "package external.mine\n\nx := 1\n");
	assert_int_equal(validate(w), ERR_REFUSED);
	expect_error(w, "mine.rego:3: data.external is reserved");
}

TEST(package_with_a_similar_name_is_accepted)
{
	struct env *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "mine.rego", "package externals\n\nx := 1\n");
	assert_int_equal(validate(w), OK);
}

/* The bundle's tests */

TEST(every_test_that_fails_is_named)
{
	struct env *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "scaling_test.rego",
	    "package scaling_test\n\n"
	    "test_three if data.scaling.desired_replicas == 3\n\n"
	    "test_four if data.scaling.desired_replicas == 4\n\n"
	    "test_five if data.scaling.desired_replicas == 5\n");
	assert_int_equal(validate(w), ERR_REFUSED);
	expect_error(w, "the bundle fails its own tests:\n");
	expect_error(w, "scaling_test.rego:5: ");
	expect_error(w, "scaling_test.rego:7: ");
	assert_null(strstr(buf_cstr(&w->validation.error), "test_three"));
}

TEST(policy_cannot_depend_on_test_files)
{
	struct env *w = *state;

	file_put(w, "scaling.rego",
	    "package scaling\n\n"
	    "desired_replicas := data.scaling.helper(2)\n");
	file_put(w, "scaling_test.rego",
	    "package scaling\n\n"
	    "helper(x) := x\n\ntest_it if replicas == 2\n");
	assert_int_equal(validate(w), ERR_REFUSED);
	expect_error(w, "the bundle does not compile: ");
}

TEST(test_compile_error_is_reported_separately)
{
	struct env *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "scaling_test.rego",
	    "package scaling_test\n\n"
	    "test_it if nothing_like_it\n");
	assert_int_equal(validate(w), ERR_REFUSED);
	expect_error(w, "the bundle's tests do not compile: ");
}

TEST(tests_have_a_time_limit)
{
	struct env *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "scaling_test.rego",
	    "package scaling_test\n\n"
	    "test_three if data.scaling.desired_replicas == 3\n");
	w->validation.tests_ms = 0;
	assert_int_equal(validate(w), ERR_LIMIT);
	expect_error(w, "longer than 20 s");
}

TEST(builtins_that_need_the_system_work_in_the_sandbox)
{
	struct env *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "scaling_test.rego",
	    "package scaling_test\n\n"
	    "test_zone if time.clock([0, \"Europe/Berlin\"]) == [1, 0, 0]\n"
	    "test_openssl if count(crypto.hmac.sha256(\"a\", \"b\")) == 64\n");
	assert_int_equal(validate(w), OK);
}

#define LONG_TEST \
	"package scaling_test\n\n" \
	"test_long if count([1 | all := numbers.range(1, 10000); " \
	"some x in all; some y in all; x * y == -1]) == 7\n"

TEST(test_has_a_fuel_limit)
{
	struct env *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "scaling_test.rego", LONG_TEST);
	assert_int_equal(validate(w), ERR_REFUSED);
	expect_error(w, "failed with an error: evaluation stopped: more than 20000000 steps");
}

TEST(validation_has_a_wall_clock_limit)
{
	struct env *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "scaling_test.rego", LONG_TEST);
	w->validation.all_ms = 10;
	assert_int_equal(validate(w), ERR_LIMIT);
	expect_error(w, "after 120 s");
}

/* Documents */

#define BY_DOCUMENT "package scaling\n\ndesired_replicas := data.external.least\n"
#define TEST_OF_IT \
	"package scaling_test\n\n" \
	"test_it if data.scaling.desired_replicas == 2\n"

TEST(tests_see_external_documents)
{
	struct env *w = *state;

	w->external = "{\"least\":2}";
	file_put(w, "scaling.rego", BY_DOCUMENT);
	file_put(w, "scaling_test.rego", TEST_OF_IT);
	assert_int_equal(validate(w), OK);
}

TEST(a_document_that_fails_the_tests_is_refused)
{
	struct env *w = *state;

	w->external = "{\"least\":\"two\"}";
	file_put(w, "scaling.rego", BY_DOCUMENT);
	file_put(w, "scaling_test.rego", TEST_OF_IT);
	assert_int_equal(validate(w), ERR_REFUSED);
	expect_error(w, "fails its own tests");
}

TEST(documents_may_lie_outside_of_the_roots)
{
	struct env *w = *state;

	w->manifest = "{\"roots\":[\"scaling\"]}";
	w->external = "{\"least\":2}";
	file_put(w, "scaling.rego", BY_DOCUMENT);
	assert_int_equal(validate(w), OK);
}

TEST(invalid_settings_are_rejected)
{
	struct env *w = *state;

	w->data = "{\"regent\":{\"circuits\":{\"*\":"
		  "{\"no_such_setting\":1}}}}";
	file_put(w, "scaling.rego", SCALING);
	assert_int_equal(validate(w), ERR_REFUSED);
	expect_error(w, "no_such_setting");
}

/* Namespaces */

#define FLOOR "package rules.a\n\nat_least[\"a\"] := "

static enum err
validate_in_namespace(struct env *w)
{
	const struct catalog empty = { 0 };

	validation_fini(&w->validation);
	validation_init(&w->validation);
	assert_int_equal(validation_set_scope(&w->validation, scope_parse(STR("eu/shop")), &empty,
			     (struct blob_reader){ 0 }, NULL),
	    OK);
	return validate(w);
}

TEST(namespace_may_have_libraries_that_its_rules_use)
{
	struct env *w = *state;

	file_put(w, "a.rego", FLOOR "data.lib.near.size\n");
	file_put(w, "near.rego", "package lib.near\n\nsize := 2\n\nother := data.lib.far.size\n");
	file_put(w, "far.rego", "package lib.far\n\nsize := 3\n");
	file_put(w, "functions.rego", "package lib.functions\n\ntwice(x) := 2 * x\n");
	file_put(w, "default.rego",
	    "package rules.b\n\nneeds[\"b\"] := data.regent.scaling.desired_replicas\n");
	file_put(w, "rollout.rego", "package regent.rollout\n\ndeny contains \"no\" if false\n");
	if (validate_in_namespace(w) != OK)
		fail_msg("%s", buf_cstr(&w->validation.error));
}

TEST(namespace_cannot_have_a_package_that_only_tests_use)
{
	struct env *w = *state;

	file_put(w, "a.rego", FLOOR "2\n");
	file_put(w, "authz.rego", "package authz\n\nallow := true\n");
	file_put(w, "authz_test.rego", "package authz_test\n\ntest_it if data.authz.allow\n");
	assert_int_equal(validate_in_namespace(w), ERR_REFUSED);
	expect_error(w, "authz.rego:3: no rule uses the package authz");
}

TEST(namespace_cannot_have_entry_points)
{
	struct env *w = *state;

	file_put(w, "a.rego", FLOOR "2 if not data.circuit_breaker.open\n");
	file_put(w, "circuit.rego", CIRCUIT);
	assert_int_equal(validate_in_namespace(w), ERR_REFUSED);
	expect_error(w, "circuit.rego:3: the bundle of a namespace cannot define circuit_breaker");
	w->manifest = "{\"metadata\":{\"regent\":{\"circuit\":\"rules.a\"}}}";
	assert_int_equal(validate_in_namespace(w), ERR_REFUSED);
	expect_error(w, "remove metadata.regent");
}

TEST(namespace_has_a_limit_of_definitions)
{
	struct env *w = *state;
	struct buf text = { 0 };

	buf_add_c(&text, "package rules.a\n");
	for (int i = 0; i <= NAMESPACE_DEFINITIONS_MAX; i++)
		buf_printf(&text, "at_least[\"%d\"] := 2\n", i);
	file_put(w, "a.rego", buf_move(w->arena, &text).p);
	assert_int_equal(validate_in_namespace(w), ERR_LIMIT);
	expect_error(w, "501 rules and functions");
}

TEST(namespace_has_a_limit_for_the_compiled_bundle)
{
	struct env *w = *state;
	struct buf data = { 0 };

	/* Each number takes 2 bytes here, and a whole value in memory. */
	buf_add_c(&data, "{\"table\":[0");
	for (int i = 0; i < 2000000; i++)
		buf_add_c(&data, ",0");
	buf_add_c(&data, "]}");
	w->data = buf_move(w->arena, &data).p;
	file_put(w, "a.rego", FLOOR "2\n");
	assert_int_equal(validate_in_namespace(w), ERR_LIMIT);
	expect_error(w, "compile");
}

TEST(namespace_needs_valid_settings)
{
	struct env *w = *state;

	w->data = "{\"regent\":{\"targets\":{\"*\":{\"widnow\":\"1m\"}}}}";
	file_put(w, "a.rego", FLOOR "2\n");
	assert_int_equal(validate_in_namespace(w), ERR_REFUSED);
	expect_error(w, "widnow");
}
