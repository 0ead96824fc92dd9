/* What a bundle must pass before it may decide. */
#include "unit/controller/common.h"

#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include "controller/bundles/validate.h"

#define SCALING "package scaling\n\ndesired_replicas := 3\n"
#define CIRCUIT "package circuit_breaker\n\nopen := false\n"

struct world {
	struct arena *arena;
	struct rego_source sources[8];
	size_t n_sources;
	const char *data, *manifest, *external;
	struct vet vet;
};

static int
setup(void **state)
{
	struct world *w = mem_zalloc(sizeof(*w));

	w->arena = arena_new();
	w->data = w->manifest = w->external = "{}";
	vet_init(&w->vet);
	*state = w;
	return 0;
}

static int
teardown(void **state)
{
	struct world *w = *state;

	vet_fini(&w->vet);
	arena_free(w->arena);
	mem_free(w);
	return 0;
}

static void
file_put(struct world *w, const char *file, const char *text)
{
	w->sources[w->n_sources++] = (struct rego_source){ .file = file,
		.text = str_from_c(text) };
}

/* As it comes from `regent push`. */
static enum err
vet(struct world *w)
{
	const struct bundle_parts parts = { .sources = w->sources,
		.n_sources = w->n_sources, .data = json(w->arena, "%s",
		w->data), .manifest = json(w->arena, "%s", w->manifest) };
	struct buf archive = { 0 };
	struct bundle bundle;
	struct diag diag = { 0 };

	if (bundle_write(&parts, &archive, &diag) != OK ||
	    bundle_read_archive(w->arena, buf_str(&archive), &bundle,
	    &diag) != OK)
		fail_msg("no bundle: %s", diag.text);
	buf_fini(&archive);
	vet_bundle(&w->vet, w->arena, &bundle,
	    json(w->arena, "%s", w->external));
	return w->vet.code;
}

static void
says(struct world *w, const char *text)
{
	if (strstr(buf_cstr(&w->vet.why), text) == NULL)
		fail_msg("\"%s\" does not say \"%s\"", buf_cstr(&w->vet.why),
		    text);
}

static void
one_that_decides_something_passes(void **state)
{
	struct world *w = *state;

	file_put(w, "scaling.rego", SCALING);
	assert_int_equal(vet(w), OK);
	assert_int_equal(w->vet.why.len, 0);
}

static void
one_for_circuits_alone_passes(void **state)
{
	struct world *w = *state;

	file_put(w, "circuit.rego", CIRCUIT);
	assert_int_equal(vet(w), OK);
}

/* Half an hour of a service, and all that its policies say meanwhile. */
static void
its_tests_may_simulate(void **state)
{
	struct world *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "circuit.rego", CIRCUIT);
	file_put(w, "scaling_test.rego",
	    "package scaling_test\n\n"
	    "run := regent.simulate({\"length_s\": 1800, \"load\": 100})\n\n"
	    "test_it_is_obeyed if run.minutes[29].replicas == 3\n");
	assert_int_equal(vet(w), OK);
}

static void
one_that_would_wait_for_other_machines_is_refused(void **state)
{
	struct world *w = *state;

	file_put(w, "scaling.rego", SCALING "\nratio := http.send({\"method\": "
	    "\"get\", \"url\": \"http://x\"}).body.ratio\n");
	assert_int_equal(vet(w), ERR_REFUSED);
	says(w, "scaling.rego:5");
	says(w, "let `regent data source set` bring the answer");
	says(w, ": http.send");
}

static void
one_that_decides_nothing_is_refused(void **state)
{
	struct world *w = *state;

	file_put(w, "other.rego", "package other\n\nx := 1\n");
	assert_int_equal(vet(w), ERR_REFUSED);
	says(w, "neither data.scaling nor data.circuit_breaker");
}

static void
a_package_without_a_rule_that_decides_is_refused(void **state)
{
	struct world *w = *state;

	file_put(w, "circuit.rego", CIRCUIT);
	file_put(w, "scaling.rego", "package scaling\n\n"
	    "desired_replica := 3\n\nreasons := \"none\"\n");
	assert_int_equal(vet(w), ERR_REFUSED);
	says(w, "data.scaling cannot decide anything: define one of the rules "
	    "desired_replicas, proposals, ratio");
}

static void
a_rule_that_can_have_no_usable_type_is_refused(void **state)
{
	static const char *const rules[][2] = {
		{ "desired_replicas := \"three\"", "a number" },
		{ "desired_replicas := {1 | input.x}", "a number" },
		{ "proposals := {\"a\": \"three\"}", "an object of numbers" },
		{ "proposals[name] := \"3\" if some name in input.x",
		    "an object of numbers" },
		{ "ratio := true", "a number" },
	};
	struct world *w = *state;

	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		w->n_sources = 0;
		vet_fini(&w->vet);
		vet_init(&w->vet);
		file_put(w, "scaling.rego", arena_printf(w->arena,
		    "package scaling\n\n%s\n", rules[i][0]));
		assert_int_equal(vet(w), ERR_REFUSED);
		says(w, "scaling.rego:3");
		says(w, arena_printf(w->arena, "is never %s", rules[i][1]));
	}
}

static void
a_rule_that_may_have_a_usable_type_passes(void **state)
{
	static const char *const rules[] = {
		"desired_replicas := input.x",
		"desired_replicas := data.x.y",
		"default desired_replicas := null\n\ndesired_replicas := 3 if x",
		"desired_replicas := round(input.x * 1.5)",
		"proposals.latency := 3 if input.x",
		"proposals[name] := n if some name, n in input.x",
		"proposals := {\"a\": 1, \"b\": \"unknown\"}",
	};
	struct world *w = *state;

	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		w->n_sources = 0;
		file_put(w, "scaling.rego", arena_printf(w->arena,
		    "package scaling\n\nx := input.x\n\n%s\n", rules[i]));
		if (vet(w) != OK)
			fail_msg("%s: %s", rules[i], buf_cstr(&w->vet.why));
	}
}

static void
what_does_not_compile_is_told_with_its_place(void **state)
{
	struct world *w = *state;

	file_put(w, "scaling.rego", "package scaling\n\ndesired_replicas := x\n");
	assert_int_equal(vet(w), ERR_REFUSED);
	says(w, "the bundle does not compile: ");
	says(w, "scaling.rego:3");
}

static void
a_package_outside_of_the_roots_is_refused(void **state)
{
	struct world *w = *state;

	w->manifest = "{\"roots\":[\"scaling\"]}";
	file_put(w, "other.rego", "package other\n\nx := 1\n");
	file_put(w, "scaling.rego", SCALING);
	assert_int_equal(vet(w), ERR_REFUSED);
	says(w, "other.rego:3: package data.other lies outside");
}

static void
an_entry_point_that_is_not_there_is_refused(void **state)
{
	struct world *w = *state;

	w->manifest = "{\"metadata\":{\"regent\":{\"scaling\":"
	    "\"data.scalng\"}}}";
	file_put(w, "scaling.rego", SCALING);
	assert_int_equal(vet(w), ERR_REFUSED);
	says(w, "data.scalng");
}

static void
any_rule_that_decides_makes_an_entry_point(void **state)
{
	static const struct {
		const char *entry, *rule;
	} rules[] = {
#define X(ident, entry, rule, type) { #entry, rule },
		BUNDLE_DECIDING_RULES(X)
#undef X
	};
	struct world *w = *state;

	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		w->n_sources = 0;
		w->manifest = arena_printf(w->arena, "{\"metadata\":{\"regent\":"
		    "{\"%s\":\"mine\"}}}", rules[i].entry);
		file_put(w, "mine.rego", arena_printf(w->arena,
		    "package mine\n\n%s := input.x\n", rules[i].rule));
		if (vet(w) != OK)
			fail_msg("%s: %s", rules[i].rule, buf_cstr(&w->vet.why));
	}
}

static void
the_operators_data_is_no_bundles(void **state)
{
	struct world *w = *state;

	w->data = "{\"external\":{\"x\":1}}";
	file_put(w, "scaling.rego", SCALING);
	assert_int_equal(vet(w), ERR_REFUSED);
	says(w, "`regent data put`");
}

static void
a_package_below_the_operators_data_is_refused(void **state)
{
	struct world *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "mine.rego", "package external.mine\n\nx := 1\n");
	assert_int_equal(vet(w), ERR_REFUSED);
	says(w, "mine.rego:3: data.external is what");
}

static void
a_package_of_a_like_name_is_fine(void **state)
{
	struct world *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "mine.rego", "package externals\n\nx := 1\n");
	assert_int_equal(vet(w), OK);
}

/* -- its own tests ------------------------------------------------------------ */

static void
every_test_that_fails_is_named(void **state)
{
	struct world *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "scaling_test.rego", "package scaling_test\n\n"
	    "test_three if data.scaling.desired_replicas == 3\n\n"
	    "test_four if data.scaling.desired_replicas == 4\n\n"
	    "test_five if data.scaling.desired_replicas == 5\n");
	assert_int_equal(vet(w), ERR_REFUSED);
	says(w, "the bundle fails its own tests:\n");
	says(w, "scaling_test.rego:5: ");
	says(w, "scaling_test.rego:7: ");
	assert_null(strstr(buf_cstr(&w->vet.why), "test_three"));
}

static void
what_a_test_needs_is_not_there_when_it_decides(void **state)
{
	struct world *w = *state;

	file_put(w, "scaling.rego", "package scaling\n\n"
	    "desired_replicas := data.scaling.helper(2)\n");
	file_put(w, "scaling_test.rego", "package scaling\n\n"
	    "helper(x) := x\n\ntest_it if replicas == 2\n");
	assert_int_equal(vet(w), ERR_REFUSED);
	says(w, "the bundle does not compile: ");
}

static void
tests_that_do_not_compile_are_told_as_such(void **state)
{
	struct world *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "scaling_test.rego", "package scaling_test\n\n"
	    "test_it if nothing_like_it\n");
	assert_int_equal(vet(w), ERR_REFUSED);
	says(w, "the bundle's tests do not compile: ");
}

static void
tests_that_take_too_long_are_ended(void **state)
{
	struct world *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "scaling_test.rego", "package scaling_test\n\n"
	    "test_three if data.scaling.desired_replicas == 3\n");
	w->vet.tests_ms = 0;
	assert_int_equal(vet(w), ERR_LIMIT);
	says(w, "longer than 20 s");
}

#define LONG_TEST \
	"package scaling_test\n\n" \
	"test_long if count([1 | all := numbers.range(1, 10000); " \
	"some x in all; some y in all; x * y == -1]) == 7\n"

static void
a_test_that_counts_for_ever_is_ended(void **state)
{
	struct world *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "scaling_test.rego", LONG_TEST);
	assert_int_equal(vet(w), ERR_REFUSED);
	says(w,
	    "ended with an error: evaluation stopped: more than 20000000 steps");
}

static void
who_waits_for_it_waits_no_longer_than_that(void **state)
{
	struct world *w = *state;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "scaling_test.rego", LONG_TEST);
	w->vet.all_ms = 10;
	assert_int_equal(vet(w), ERR_LIMIT);
	says(w, "after 120 s");
}

/* Stops the first child that the main thread has, as a lock would. */
static void *
stop_child(void *data)
{
	char path[64];
	pid_t *pid = data;

	snprintf(path, sizeof(path), "/proc/self/task/%d/children", getpid());
	while (*pid == 0) {
		FILE *file = fopen(path, "re");

		assert_non_null(file);
		if (fscanf(file, "%d", pid) != 1)
			*pid = 0;
		fclose(file);
	}
	IGNORE_RESULT(kill(*pid, SIGSTOP));
	return NULL;
}

static void
another_process_takes_the_place_of_one_that_hangs(void **state)
{
	struct world *w = *state;
	pthread_t thread;
	pid_t pid = 0;
	enum err e;

	file_put(w, "scaling.rego", SCALING);
	file_put(w, "scaling_test.rego", LONG_TEST);
	assert_int_equal(pthread_create(&thread, NULL, stop_child, &pid), 0);
	e = vet(w);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_int_equal(kill(pid, 0), -1);
	assert_int_equal(e, ERR_REFUSED);
	says(w, "ended with an error");
}

/* -- with documents ------------------------------------------------------------- */

#define BY_DOCUMENT "package scaling\n\ndesired_replicas := data.external.least\n"
#define TEST_OF_IT "package scaling_test\n\n" \
	"test_it if data.scaling.desired_replicas == 2\n"

static void
tests_see_what_operators_put(void **state)
{
	struct world *w = *state;

	w->external = "{\"least\":2}";
	file_put(w, "scaling.rego", BY_DOCUMENT);
	file_put(w, "scaling_test.rego", TEST_OF_IT);
	assert_int_equal(vet(w), OK);
}

static void
a_document_that_fails_the_tests_is_refused(void **state)
{
	struct world *w = *state;

	w->external = "{\"least\":\"two\"}";
	file_put(w, "scaling.rego", BY_DOCUMENT);
	file_put(w, "scaling_test.rego", TEST_OF_IT);
	assert_int_equal(vet(w), ERR_REFUSED);
	says(w, "fails its own tests");
}

static void
documents_may_lie_outside_of_the_roots(void **state)
{
	struct world *w = *state;

	w->manifest = "{\"roots\":[\"scaling\"]}";
	w->external = "{\"least\":2}";
	file_put(w, "scaling.rego", BY_DOCUMENT);
	assert_int_equal(vet(w), OK);
}

static void
settings_that_make_no_sense_are_refused(void **state)
{
	struct world *w = *state;

	w->data = "{\"regent\":{\"circuits\":{\"*\":"
	    "{\"no_such_setting\":1}}}}";
	file_put(w, "scaling.rego", SCALING);
	assert_int_equal(vet(w), ERR_REFUSED);
	says(w, "no_such_setting");
}

#define WITH_WORLD(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_WORLD(one_that_decides_something_passes),
		WITH_WORLD(one_for_circuits_alone_passes),
		WITH_WORLD(its_tests_may_simulate),
		WITH_WORLD(one_that_would_wait_for_other_machines_is_refused),
		WITH_WORLD(one_that_decides_nothing_is_refused),
		WITH_WORLD(a_package_without_a_rule_that_decides_is_refused),
		WITH_WORLD(a_rule_that_can_have_no_usable_type_is_refused),
		WITH_WORLD(a_rule_that_may_have_a_usable_type_passes),
		WITH_WORLD(what_does_not_compile_is_told_with_its_place),
		WITH_WORLD(a_package_outside_of_the_roots_is_refused),
		WITH_WORLD(an_entry_point_that_is_not_there_is_refused),
		WITH_WORLD(any_rule_that_decides_makes_an_entry_point),
		WITH_WORLD(the_operators_data_is_no_bundles),
		WITH_WORLD(a_package_below_the_operators_data_is_refused),
		WITH_WORLD(a_package_of_a_like_name_is_fine),
		WITH_WORLD(every_test_that_fails_is_named),
		WITH_WORLD(what_a_test_needs_is_not_there_when_it_decides),
		WITH_WORLD(tests_that_do_not_compile_are_told_as_such),
		WITH_WORLD(tests_that_take_too_long_are_ended),
		WITH_WORLD(a_test_that_counts_for_ever_is_ended),
		WITH_WORLD(who_waits_for_it_waits_no_longer_than_that),
		WITH_WORLD(another_process_takes_the_place_of_one_that_hangs),
		WITH_WORLD(tests_see_what_operators_put),
		WITH_WORLD(a_document_that_fails_the_tests_is_refused),
		WITH_WORLD(documents_may_lie_outside_of_the_roots),
		WITH_WORLD(settings_that_make_no_sense_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
