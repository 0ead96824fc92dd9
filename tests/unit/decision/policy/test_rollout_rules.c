/* Tests of shadow evaluation and of the rules that stop a rollout. */
#include "unit/decision/pipeline/fixture.h"

#define KEY "eu/shop/deployment/web"
#define ROW \
	"{\"key\": \"" KEY "\", \"revision\": 7, \"desired\": 10," \
	" \"spec\": {\"min\": 1, \"max\": 20}}"

static struct policy *
policy_of(struct fixture *w, const char *text)
{
	const struct rego_source source = {
		.file = "other.rego", .text = str_from_c(text), .version = REGO_V1
	};
	const struct bundle bundle = { .sources = &source,
		.n_sources = 1,
		.n_policies = 1,
		.data = value_object_from(NULL, 0),
		.scaling = "data.scaling",
		.circuit = "data.circuit_breaker" };
	struct rego_errors errors = { .arena = w->arena };
	struct policy *policy = NULL;
	struct diag diag = { 0 };

	assert_int_equal(policy_new(&bundle, &policy, &errors, &diag), OK);
	return policy;
}

TEST(shadow_version_does_not_affect_decisions)
{
	struct pipeline_shadow beside = { .active = { .activation = 900 } };
	struct policy *other;
	struct value alone, watched;
	struct fixture w;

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
	    .status = ROW_REWRITE(w.arena, fixture_get(w.result.row, "status"), status,
		.candidate_divergence = VALUE_NIL));
	assert_true(value_eq(alone, watched));
	assert_true(beside.evaluated);
	assert_int_equal(beside.active_result.settled, 12);
	assert_int_equal(beside.candidate_result.settled, 20); /* The target's maximum. */
	assert_int_equal(beside.memory.activation, 900);
	assert_true(beside.candidate_result.desired > beside.active_result.desired);
	policy_free(other);
	fixture_fini(&w);
}

/* Returns why a rollout stops after several ticks with the given comparison. */
static const char *
stop_reason(struct fixture *w, uint64_t differing, uint64_t ticks)
{
	struct row_rollout rollout;

	row_rollout_read(ROW_WRITE(w->arena, rollout, .user = value_string_c("ann"),
			     .step = row_enum_value(ROW_ENUM_step, ROW_STEP_SHADOW)),
	    &rollout);
	rollout.comparison.differing = differing;
	rollout.comparison.ticks = ticks;
	return policy_check_rollout(w->policy, &rollout, w->tick.tick_ns, w->arena);
}

TEST(region_deny_rules_stop_a_rollout)
{
	struct fixture w;

	fixture_init(&w,
	    "package regent.rollout\n"
	    "deny contains sprintf(\"%d differ at %s, by %s\", [input.comparison.differing, "
	    "input.step, input.user]) if input.comparison.differing > 0",
	    "{}", ROW);
	assert_null(stop_reason(&w, 0, 3));
	assert_string_equal(stop_reason(&w, 30, 3), "30 differ at shadow, by ann");
	fixture_fini(&w);
}
