/* Tests of shadow evaluation and of the rules that stop a rollout. */
#include "fixture.h"

#define KEY "eu/shop/deployment/web"
#define ROW \
	"{\"key\": \"" KEY "\", \"revision\": 7, \"desired\": 10," \
	" \"spec\": {\"min\": 1, \"max\": 20}}"

static struct pipeline_policy *
policy_of(struct fixture *w, const char *text)
{
	const struct rego_source source = { .file = "other.rego",
		.text = str_from_c(text),
		.version = REGO_V1 };
	const struct bundle bundle = { .sources = &source,
		.n_sources = 1,
		.n_policies = 1,
		.data = value_object_from(NULL, 0),
		.scaling = "data.scaling",
		.circuit = "data.circuit_breaker" };
	struct rego_errors errors = { .arena = w->arena };
	struct pipeline_policy *policy = NULL;
	struct diag diag = { 0 };

	assert_int_equal(pipeline_policy_new(&bundle, &policy, &errors, &diag),
	    OK);
	return policy;
}

static void
shadow_version_does_not_affect_decisions(void **state)
{
	struct pipeline_shadow beside = { .active = { .activation = 900 } };
	struct pipeline_policy *other;
	struct value alone, watched;
	struct fixture w;

	UNUSED(state);
	fixture_init(&w, "package scaling\ndesired_replicas := 12", "{}", ROW);
	other = policy_of(&w, "package scaling\ndesired_replicas := 25");
	beside.active.policy = other;
	fixture_calls(&w, "a", KEY, 60, 10, 0);
	pipeline_target(&w.tick, w.row, &w.observed, w.arena, &w.result);
	alone = w.result.row;
	w.tick.shadow = &beside;
	pipeline_target(&w.tick, w.row, &w.observed, w.arena, &w.result);
	assert_non_null(w.result.candidate_divergence); /* The only visible effect. */
	watched = ROW_REWRITE(w.arena, w.result.row, proposed_decision,
	    .status = ROW_REWRITE(w.arena, fixture_get(w.result.row, "status"),
		status, .candidate_divergence = VALUE_NIL));
	assert_true(value_eq(alone, watched));
	assert_true(beside.evaluated);
	assert_int_equal(beside.active_result.proposed, 12);
	assert_int_equal(beside.candidate_result.proposed,
	    20); /* The target's maximum. */
	assert_int_equal(beside.memory.activation, 900);
	assert_true(beside.candidate_result.desired > beside.active_result.desired);
	pipeline_policy_free(other);
	fixture_fini(&w);
}

/* Returns why a rollout stops after several ticks with the given comparison. */
static const char *
stop_reason(struct fixture *w, struct pipeline_version_result now,
    struct pipeline_version_result then, int ticks)
{
	struct row_rollout rollout;

	row_rollout_read(ROW_WRITE(w->arena, rollout,
			     .user = value_string_c("ann"),
			     .step = row_enum_value(ROW_ENUM_step,
				 ROW_STEP_SHADOW)),
	    &rollout);
	for (int t = 0; t < ticks; t++) {
		for (int i = 0; i < 10; i++)
			pipeline_compare(&rollout.comparison, &now, &then);
		pipeline_compare_end(&rollout.comparison, 10 * NS_PER_S);
	}
	assert_int_equal(rollout.comparison.seconds, 10 * ticks);
	return pipeline_check_rollout(w->policy, &rollout, w->tick.tick_ns,
	    w->arena);
}

#define WANTS(n) ((struct pipeline_version_result){ .proposed = n, .desired = n })

static void
default_limits_stop_bad_versions(void **state)
{
	const struct pipeline_version_result fails = { .failure = PIPELINE_ERROR };
	struct fixture w;

	UNUSED(state);
	fixture_init(&w, "package scaling\ndesired_replicas := 12", "{}", ROW);
	assert_null(stop_reason(&w, WANTS(10), WANTS(10), 100));
	assert_null(stop_reason(&w, WANTS(10), WANTS(8), 100));
	assert_null(stop_reason(&w, WANTS(10), WANTS(15), 100));
	assert_null(stop_reason(&w, WANTS(10), WANTS(5), ROLLOUT_TICKS_MIN - 1));
	assert_string_equal(stop_reason(&w, WANTS(10), WANTS(5), ROLLOUT_TICKS_MIN),
	    "the candidate proposes 50 replicas and the active version 100");
	/* Older ticks decay equally in all sums. */
	assert_string_equal(stop_reason(&w, WANTS(10), WANTS(5), 1000),
	    "the candidate proposes 50 replicas and the active version 100");
	assert_non_null(stop_reason(&w, WANTS(10), WANTS(21), 100));
	assert_non_null(stop_reason(&w, WANTS(10), fails, 100));
	assert_null(stop_reason(&w, fails, fails, 100));
	fixture_fini(&w);
}

static void
region_deny_rules_stop_a_rollout(void **state)
{
	struct fixture w;

	UNUSED(state);
	fixture_init(&w,
	    "package regent.release\n"
	    "deny contains sprintf(\"%d differ at %s, by %s\", "
	    "[input.compared.differ, input.step, input.by]) if "
	    "input.compared.differ > 0",
	    "{}", ROW);
	assert_null(stop_reason(&w, WANTS(10), WANTS(10), 3));
	assert_string_equal(stop_reason(&w, WANTS(10), WANTS(9), 3),
	    "30 differ at shadow, by ann");
	fixture_fini(&w);
}

static void
a_circuit_that_lets_a_share_through_counts_as_opened(void **state)
{
	const struct pipeline_result closed = { .state = ROW_CLOSED };
	const struct pipeline_result some = { .state = ROW_HALF_OPEN };
	struct row_rollout_comparison sums = { .circuits = 0 };

	UNUSED(state);
	pipeline_compare_circuit(&sums, &some, &some);
	pipeline_compare_circuit(&sums, &some, &closed);
	assert_int_equal(sums.opened, 0);
	pipeline_compare_circuit(&sums, &closed, &some);
	assert_int_equal(sums.opened, 1);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(shadow_version_does_not_affect_decisions),
		cmocka_unit_test(default_limits_stop_bad_versions),
		cmocka_unit_test(a_circuit_that_lets_a_share_through_counts_as_opened),
		cmocka_unit_test(region_deny_rules_stop_a_rollout),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
