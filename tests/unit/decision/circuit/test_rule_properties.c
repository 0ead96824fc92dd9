/* Property tests of random rules for circuits, over simulated faults. Two runs are equal if every
 * call is admitted, rejected and answered at the same millisecond. */
#include "unit/decision/policy/policy_fixture.h"
#include "unit/decision/sim/fixture.h"

enum { FILES = 4, TRIALS = 40 };

static const char *const faults[] = { "fails: 0.15", "fails: 0.6", "load: 3.5", "capacity: 0.3",
	"refuses: true", "hangs: true", "added_latency: 600ms", "fails: 1, instance: 3" };
static const char *const specs[] = { "", "each: instance", "strategy: threshold",
	"error_percent: 20", "settings: {ramp_step_duration: 2s}" };

static const char *const conditions[] = { "input.metrics.error_rate > 0.02",
	"input.metrics.error_rate > 0.4", "input.metrics.p99_latency_ms > 400",
	"input.metrics.slow_rate > 0.1", "input.metrics.consecutive_failures >= 3",
	"input.circuit.opens < 2" };
static const char *const never[] = { "input.service == \"another\"", "input.labels.tier == \"low\"",
	"data.external.maintenance", "input.metrics.request_rate > 20000",
	"input.metrics.p99_latency_ms > 60000" };
static const char *const heads[] = { "trip contains \"a\"", "trip contains \"b\"",
	"trip contains \"c\"", "warn contains \"d\"", "exempt contains \"e\"",
	"settings.retries := 1" };
static const char *const verdicts[] = { "open", "deny", "deny contains 1", "admit := 0.5",
	"decision := \"deny\"", "allow := false" };

#define PICK(rng, list) (list)[rng_below(rng, ARRAY_LEN(list))]

static void
hash_step(void *ctx, const struct sim_step *step)
{
	uint64_t *hash = ctx;

	*hash = rng_mix(*hash ^ ((uint64_t)step->at_ms << 32 | step->id << 2 | step->kind));
}

static void
hash_decision(void *ctx, const struct sim_decision *decision)
{
	uint64_t *hash = ctx;

	*hash = rng_mix(*hash ^ policy_seed(value_str(decision->current), decision->at_s));
}

/* Runs one pair of a fault and a spec, without a bundle if `n` is 0. Returns the run's hash. */
static uint64_t
simulate(struct arena *arena, size_t trial, const char *const *texts, size_t n)
{
	struct sim_scenario scenario = scenario_of(arena,
	    arena_printf(arena,
		"duration: 100s, from: 35s, to: 70s, "
		"agents: 3, load: 40, instances: 5, capacity: 12, timeout: 1s, "
		"max_queue_time: 3s, slow_call_duration: 500ms, circuit: {%s}, "
		"events: [{from: 35s, to: 70s, %s}]",
		specs[trial % ARRAY_LEN(specs)], faults[trial % ARRAY_LEN(faults)]));
	struct policy *policy = n == 0 ? NULL : policy_of_files(arena, "eu/loop", texts, n);
	uint64_t hash = 0;

	run_of(&scenario,
	    (struct sim_run_options){ .breaker = &rule_regent,
		.policy = policy,
		.seed = trial,
		.step = hash_step,
		.decided = hash_decision,
		.ctx = &hash });
	policy_free(policy);
	return hash;
}

static const char *
random_file(struct arena *arena, struct rng *rng, const char *package, const char *head,
    const char *guard)
{
	return arena_printf(arena, "package %s\n%s if { %s; %s }", package, head,
	    PICK(rng, conditions), guard);
}

TEST(rules_that_do_not_match_change_nothing)
{
	struct arena *arena = arena_new();
	struct rng rng;

	rng_seed(&rng, 1);
	for (size_t trial = 0; trial < TRIALS; trial++) {
		const char *texts[FILES];

		texts[0] = random_file(arena, &rng, "rules.a", heads[0], PICK(&rng, never));
		texts[1] = random_file(arena, &rng, "rules.a # scope eu/loop", PICK(&rng, heads),
		    PICK(&rng, never));
		texts[2] = random_file(arena, &rng, "rules.a # scope eu/another", PICK(&rng, heads),
		    "true");
		texts[3] = random_file(arena, &rng, "circuit_breaker", PICK(&rng, verdicts),
		    PICK(&rng, never));
		if (simulate(arena, trial, texts, FILES) != simulate(arena, trial, NULL, 0))
			fail_msg("trial %zu:\n%s\n%s\n%s", trial, texts[0], texts[1], texts[3]);
	}
	arena_free(arena);
}

TEST(order_of_files_changes_nothing)
{
	static const char *const packages[] = { "rules.a", "rules.b", "rules.a # scope *",
		"rules.a # scope eu/loop" };
	struct arena *arena = arena_new();
	size_t n_effective = 0;
	struct rng rng;

	rng_seed(&rng, 2);
	for (size_t trial = 0; trial < TRIALS; trial++) {
		const char *texts[FILES], *reversed[FILES];
		uint64_t hash;

		for (size_t i = 0; i < FILES; i++)
			texts[i] = reversed[FILES - 1 - i] = random_file(arena, &rng,
			    PICK(&rng, packages), PICK(&rng, heads), "true");
		hash = simulate(arena, trial, texts, FILES);
		assert_int_equal(hash, simulate(arena, trial, reversed, FILES));
		n_effective += hash != simulate(arena, trial, NULL, 0);
	}
	/* The property would also hold if the rules had no effect at all. */
	assert_true(n_effective >= TRIALS / 4);
	arena_free(arena);
}

TEST(scenario_without_a_circuit_gets_one_only_from_a_matching_rule)
{
	static const char *const texts[] = {
		"package rules.a\ntrip contains \"a\" if input.labels.missing",
		"package rules.a\ntrip contains \"a\" if input.metrics.error_rate > 0.3",
	};
	struct arena *arena = arena_new();
	struct sim_scenario scenario = scenario_of(arena,
	    "duration: 80s, from: 35s, to: 70s, load: 40, events: [{from: 35s, fails: 1}]");

	for (size_t matches = 0; matches < ARRAY_LEN(texts); matches++) {
		struct policy *policy = policy_of_files(arena, "eu/loop", &texts[matches], 1);
		struct sim_run_result result = run_of(&scenario,
		    (struct sim_run_options){ .breaker = &rule_regent, .policy = policy });

		assert_int_equal(result.denied > 0, matches);
		policy_free(policy);
	}
	arena_free(arena);
}
