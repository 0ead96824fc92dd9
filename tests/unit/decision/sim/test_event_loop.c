/* Tests of simulation runs: determinism and statistics. */
#include "fixture.h"

struct totals {
	uint64_t made, sent, good, denied, steps;
	unsigned out; /* Admitted calls that have not ended. */
};

static void
count_second(void *ctx, int64_t at_s, const struct sim_second *s, const char *expected_error)
{
	struct totals *seen = ctx;

	UNUSED(at_s);
	assert_non_null(expected_error);
	seen->made += s->calls;
	seen->sent += s->sent;
	seen->good += s->good;
	seen->denied += s->denied;
}

static void
count_step(void *ctx, const struct sim_step *step)
{
	struct totals *seen = ctx;

	seen->steps++;
	seen->out += step->kind == SIM_ADMITTED;
	seen->out -= step->kind == SIM_SUCCEEDED || step->kind == SIM_FAILED;
}

static struct totals
run_and_count(const struct sim_scenario *s, uint64_t seed, const char *rule)
{
	struct totals seen = { 0 };

	(void)run_of(s,
	    (struct sim_run_options){ .seed = seed,
		.second = count_second,
		.step = count_step,
		.ctx = &seen,
		.breaker = sim_breaker_find(rule) });
	return seen;
}

/* Runs a scenario under the built-in circuit policy. */
static struct sim_run_result
run_default(uint64_t seed, const char *text)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena, arena_printf(arena, "circuit: {}, %s", text));
	struct sim_run_result result = run_of(&s,
	    (struct sim_run_options){
		.seed = seed, .policy = policy_default(), .breaker = sim_breaker_find("regent") });

	arena_free(arena);
	return result;
}

TEST(run_longer_than_a_day_counts_every_second)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    "duration: 25h, from: 1450m, to: 25h, load: 0.2, instances: 2, events: [{from: 86000s, "
	    "added_latency: 300ms}]");
	struct sim_run_result result = run_of(&s, (struct sim_run_options){ 0 });

	assert_float_equal(result.replica_hours, 50, 1e-3);
	assert_float_equal(result.attempted, 18000, 500);
	assert_true(result.good > 0.99);
	/* The event has no end, so it lasts beyond the first day. */
	assert_float_equal(result.p50_latency_ms, 350, 20);
	arena_free(arena);
}

/* The same numbers were obtained on a different processor. */
TEST(a_seed_gives_the_same_calls_everywhere)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    "duration: 100s, to: 100s, tries: 2, events: [{from: 50s, to: 80s, load: 4, ramp: "
	    "10s}]");
	struct totals seen = run_and_count(&s, 1, "none"), other = run_and_count(&s, 2, "none");

	assert_int_equal(seen.made, 52508);
	assert_int_equal(seen.sent, 88516);
	assert_int_equal(seen.good, 16329);
	assert_int_not_equal(seen.made, other.made);
	arena_free(arena);
}

TEST(all_breakers_see_the_same_calls)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    "duration: 100s, to: 100s, events: [{from: 20s, load: 4}]");
	struct totals none = run_and_count(&s, 7, "none"), envoy = run_and_count(&s, 7, "envoy");

	assert_int_equal(none.denied, 0);
	assert_int_equal(none.made, none.sent);
	assert_int_equal(none.made, envoy.made);
	assert_int_equal(envoy.made, envoy.sent + envoy.denied);
	assert_true(envoy.denied > 10000);
	/* Shedding load lets more calls succeed. */
	assert_true(envoy.good > none.good);
	/* The last second's calls are still in flight. */
	assert_in_range(none.out, 1, 1300);
	arena_free(arena);
}

TEST(clients_retry_rejected_calls)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    "duration: 100s, to: 100s, tries: 3, retry_rejected: true, events: [{from: 10s, "
	    "refuses: true}]");
	struct totals insist = run_and_count(&s, 1, "gobreaker"), accept;

	s.retry_rejected = 0;
	accept = run_and_count(&s, 1, "gobreaker");
	assert_int_equal(insist.made, accept.made);
	assert_true(insist.denied > 2 * accept.denied);
	arena_free(arena);
}

TEST(one_agent_handles_a_hang_like_a_library)
{
	const char *text =
	    "duration: 220s, to: 3m, agents: 1, load: 10, events: [{from: 60s, to: 3m, hangs: "
	    "true}]";

	for (uint64_t seed = 1; seed <= 3; seed++) {
		struct sim_run_result r = run_default(seed, text);

		assert_in_range(r.sent * 1200, 20, 45);
		assert_in_range(r.recovery_s, 0, 6);
		assert_int_equal(r.opened, 1);
	}
}

TEST(fleet_sends_one_probe_at_a_time)
{
	const char *text =
	    "duration: 220s, to: 3m, agents: 20, load: 40, events: [{from: 60s, to: 3m, refuses: "
	    "true}]";

	for (uint64_t seed = 1; seed <= 3; seed++) {
		struct sim_run_result r = run_default(seed, text);

		/* Each agent has 5 failures, 3 probes of its own, and 2 more before the fleet opens.
		 * The turns add one probe every 4 s. */
		assert_in_range(r.sent * 4800, 20, 20 * (5 + 3 + 2) + 120 / 4);
		assert_in_range(r.recovery_s, 0, 11);
		assert_int_equal(r.opened, 1);
	}
}

TEST(one_faulty_agent_neither_opens_nor_holds_the_circuit)
{
	struct sim_run_result r = run_default(1,
	    "duration: 200s, from: 150s, to: 200s, agents: 4, load: 40, events: [{from: 40s, "
	    "fails: 1, agent: 1}, {from: 100s, to: 130s, refuses: true}]");

	assert_int_equal(r.opened, 1);
	assert_true(r.good > 0.7 && r.sent < 0.8);
}

TEST(relapse_recovers_under_a_limit)
{
	/* The demand does not rise, so only the relapse shows that load is the cause. */
	struct sim_run_result r = run_default(1,
	    "duration: 4m, from: 150s, to: 4m, max_goodput: 105, events: [{from: 60s, capacity: "
	    "0.3}]");

	assert_in_range(r.good * 100, 25, 105);
}

TEST(result_reports_recovery_time)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    "duration: 200s, to: 100s, from: 50s, events: [{from: 50s, to: 100s, refuses: true}]");
	struct sim_run_result r = run_of(&s, (struct sim_run_options){ 0 });

	assert_true(r.good == 0 && r.sent == 1 && r.recovery_s == 0);
	assert_true(r.overloaded_s == 50);
	r = run_of(&s, (struct sim_run_options){ .breaker = sim_breaker_find("resilience4j") });
	assert_in_range(r.recovery_s, 1, 6);
	assert_true(r.opened >= 10);
	arena_free(arena);
}

/* Regent's breaker */

static struct policy *
policy_of(struct arena *arena)
{
	const char *top = getenv("srcdir");
	struct rego_errors errors = { .arena = arena };
	struct policy *policy = NULL;
	struct diag diag = { 0 };
	struct bundle bundle;

	if (bundle_read_path(arena, arena_printf(arena, "%s/policies", top == NULL ? "." : top),
		&bundle, &diag) != OK ||
	    policy_new(&bundle, &policy, &errors, &diag) != OK)
		fail_msg("%s", diag.text);
	return policy;
}

TEST(circuit_serves_what_a_degraded_service_can)
{
	static const struct {
		const char *scenario;
		double good; /* At least. */
	} cases[] = {
		{ "load: 30, max_goodput: 18, events: [{from: 60s, fails: 0.4}]", 0.94 },
		{ "load: 30, timeout: 30s, events: [{from: 60s, added_latency: 4s}]", 0.95 },
		{ "load: 30, timeout: 30s, events: [{from: 60s, added_latency: 15s}]", 0.9 },
		/* Overload, first with an unbounded queue, then with fast rejections. */
		{ "load: 25, max_goodput: 50, tries: 3, slow_call_duration: 5s, max_queue_time: "
		  "10m, events: [{from: 60s, load: 6}]",
		    0.85 },
		{ "load: 25, max_goodput: 50, tries: 3, max_queue_time: 100ms, events: [{from: "
		  "60s, load: 6}]",
		    0.85 },
		/* The many calls in flight at a slow service are not a queue. */
		{ "load: 35, timeout: 4s, slow_call_duration: 5s, events: [{added_latency: 1.5s}, "
		  "{from: 20s, to: 70s, capacity: 0.25}]",
		    0.75 },
	};
	struct arena *arena = arena_new();
	struct policy *policy = policy_of(arena);

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct sim_scenario s = scenario_of(arena,
		    arena_printf(arena,
			"duration: 380s, to: 6m, agents: 1, instances: 1, anonymous: true, "
			"circuit: {}, %s",
			cases[i].scenario));
		double good = run_of(&s,
		    (struct sim_run_options){
			.policy = policy, .breaker = sim_breaker_find("regent") })
				  .good;

		if (good < cases[i].good)
			fail_msg("%s: %.3f < %.3f", cases[i].scenario, good, cases[i].good);
	}
	policy_free(policy);
	arena_free(arena);
}

TEST(events_cannot_make_endless_calls)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    "duration: 2s, to: 2s, from: 0s, load: 100000, events: [{load: 1000}, {load: 1000}]");

	assert_in_range(run_and_count(&s, 1, "none").made, 198000, 202000);
	arena_free(arena);
}

TEST(circuit_protects_a_failed_service_and_recovers)
{
	struct arena *arena = arena_new();
	struct policy *policy = policy_of(arena);
	struct sim_scenario s = scenario_of(arena,
	    "duration: 5m, to: 3m, settle_time: 10s, circuit: {}, "
	    "events: [{from: 60s, to: 3m, refuses: true}]");
	struct sim_run_options options = { .policy = policy,
		.breaker = sim_breaker_find("regent") };
	struct sim_run_result r = run_of(&s, options), again;

	assert_true(r.settled < 0.03);
	assert_true(r.opened >= 1);
	assert_true(r.recovery_s < 90);
	again = run_of(&s, options);
	/* Padding bytes are undefined. */
	assert_memory_equal(&r, &again, offsetof(struct sim_run_result, opened) + sizeof(r.opened));
	policy_free(policy);
	arena_free(arena);
}
