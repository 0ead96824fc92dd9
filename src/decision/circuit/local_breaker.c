/* Evaluates an agent's local circuit breaker. It uses the same settings, input
 * document and policy rules as a controller, on that agent's calls only. */
#include "decision/circuit/internal.h"

enum { TRIP_FUEL = 20000 }; /* Steps per query, or about a millisecond. */
/* A million calls of ten minutes each exceed any threshold for volume or latency. */
enum { WORST_CALLS = 1000000, WORST_CALL_US = 600000000 };

/* Builds a circuit row without any decision from the agent's copy. */
static void
build_row(const struct pipeline_local *local, struct row_circuit *ret)
{
	row_circuit_read(VALUE_UNDEF, ret);
	ret->key = local->key;
	row_circuit_spec_read(local->spec, &ret->spec);
}

void
pipeline_local_read(const struct tick *tick, struct pipeline_local *local,
    const struct breaker_settings *settings, struct arena *arena)
{
	struct circuit_ctx d = { .breaker = local->breaker, .settings = *settings };
	struct row_circuit row;

	local->requests = local->errors = 0;
	local->input = VALUE_UNDEF;
	build_row(local, &row);
	if (!object_init_circuit(&d.object, tick, &row, arena))
		return;
	d.metric_key = d.object.key;
	d.object.zone = local->zone;
	if (tick->tick_ns - local->breaker.since_ns >= NS_PER_S) {
		circuit_window_read(&d);
		circuit_read_streak(&d);
		local->requests = d.stats.sums.requests;
		local->errors = d.stats.sums.errors;
		local->input = input_circuit(&d.object, &d.stats, d.streak, &d.breaker);
	}
	object_fini(&d.object);
}

bool
pipeline_local_has_evidence(const struct pipeline_local *local, int64_t min_volume)
{
	return local->requests >= (uint64_t)min_volume ||
	    (local->requests >= BREAKER_QUORUM_VOLUME &&
		local->errors * 100 >= LOCAL_FAILED_PERCENT * local->requests);
}

/* Replaces the verdict if a `trip` rule matches, and has the calls that its scope requires. */
static void
apply_trip_rules(const struct object *object, const struct breaker_settings *settings,
    struct pipeline_local *local)
{
	bool has_evidence[SCOPE_LEVELS];
	struct breaker_rules rules;

	if ((policy_rule_set(object->tick->active.policy)->kinds & RULE_BIT(RULE_TRIP)) == 0)
		return;
	breaker_rules_evaluate(&rules, object, VALUE_UNDEF, local->input, local->input);
	for (size_t level = 0; level < SCOPE_LEVELS; level++)
		has_evidence[level] = local->is_run ||
		    pipeline_local_has_evidence(local, settings->trip_evidence[level].min_volume);
	breaker_rules_restrict(&rules, has_evidence);
	if (rules.trip == NULL)
		return;
	local->outcome = POLICY_DEFINED;
	local->source = VERDICT_RULE;
	local->rule = rules.trip->reason;
	local->rule_level = breaker_rules_trip_level(&rules);
	local->ignores_calls = breaker_rules_ignore_calls(&rules);
	local->open = true;
	local->admit = 0;
	local->cause = rule_match_text(object->arena, rules.trip);
}

void
pipeline_local_evaluate(const struct tick *tick, struct pipeline_local *local, struct arena *arena)
{
	struct breaker_verdict verdict;
	struct breaker_settings settings;
	struct row_circuit row;
	struct object object;

	local->outcome = POLICY_FAILED;
	local->open = false;
	local->failure = TICK_BAD_SPEC;
	local->text = "the circuit's key is invalid";
	build_row(local, &row);
	if (!object_init_circuit(&object, tick, &row, arena))
		return;
	object_breaker_settings(&object, &settings);
	local->outcome = evaluate_circuit_policy(&object, local->input, &verdict);
	/* A local breaker admits all calls or none. */
	local->open = verdict.open && (!verdict.has_admit || verdict.admit < 0.5);
	local->admit = verdict.has_admit ? verdict.admit : !verdict.open;
	local->cause = local->open ? evaluate_circuit_cause(&object, local->input, "") : "";
	local->failure = object.failure;
	local->text = object.text;
	local->source = verdict.source;
	/* A rule that matches only an imagined worst case must not change any setting. */
	if (!local->is_worst_case)
		apply_trip_rules(&object, &settings, local);
	object_fini(&object);
}

bool
pipeline_local_allows_trip(const struct policy *policy, struct pipeline_local *local,
    const struct breaker_settings *settings, int64_t now_ns, struct arena *arena)
{
	const struct policy_active active = { .policy = policy };
	struct window_stats stats = { .known = true,
		.coverage = 1,
		.window_s = (unsigned)settings->window_s,
		.known_s = (unsigned)settings->window_s,
		.agents_active = 1,
		.agents_expected = 1,
		.sums = { .requests = local->errors, .errors = local->errors } };
	struct tick tick = tick_init(NULL, now_ns, NS_PER_S, &active);
	struct row_circuit row;
	struct object object;

	tick.fuel = TRIP_FUEL;
	local->is_run = true;
	if (local->is_worst_case) {
		stats.sums.requests = stats.sums.errors = stats.sums.slow = WORST_CALLS;
		hist_add(&stats.latency, hist_index(WORST_CALL_US), WORST_CALLS);
	}
	build_row(local, &row);
	if (!object_init_circuit(&object, &tick, &row, arena))
		return false;
	object.zone = local->zone;
	local->input = input_circuit(&object, &stats, local->errors, &local->breaker);
	object_fini(&object);
	pipeline_local_evaluate(&tick, local, arena);
	return local->outcome == POLICY_DEFINED && local->open && local->admit == 0;
}

/* Returns true if the policy says to admit all calls after `run` consecutive failures, however
 * bad the other metrics are. An error or an undefined result counts as `otherwise`. */
static bool
admits_run(const struct policy *policy, struct pipeline_local local, uint32_t run, bool otherwise,
    const struct breaker_settings *settings, int64_t now_ns)
{
	struct arena *arena = arena_new();

	local.errors = run;
	local.is_worst_case = true;
	local.outcome = POLICY_FAILED;
	(void)pipeline_local_allows_trip(policy, &local, settings, now_ns, arena);
	arena_free(arena);
	return local.outcome == POLICY_DEFINED ? local.admit >= 1 : otherwise;
}

static uint32_t
find_trip_failures(const struct policy *policy, struct pipeline_local local,
    const struct breaker_settings *settings, int64_t now_ns)
{
	uint32_t low = (uint32_t)MAX(settings->trip_failures, settings->consecutive_failures);
	uint32_t high = MAX(low, (uint32_t)BREAKER_LONG_RUN);

	if (settings->trip_failures == 0)
		return 0;
	if (!admits_run(policy, local, low, true, settings, now_ns) ||
	    admits_run(policy, local, high, true, settings, now_ns))
		return low;
	/* The policy accepts `low` failures, but not `high`. Bisection finds its threshold. */
	while (high - low > 1) {
		uint32_t middle = low + (high - low) / 2;

		if (admits_run(policy, local, middle, true, settings, now_ns))
			low = middle;
		else
			high = middle;
	}
	return high;
}

struct client_breaker_settings
pipeline_local_trip_settings(const struct policy *policy, struct pipeline_local local,
    const struct breaker_settings *settings, int64_t now_ns)
{
	int64_t wait_ms = settings->stated_open_ms != 0 ? settings->open_ms :
							  client_breaker_defaults.wait_ms;
	int64_t max_wait_ms = settings->max_open_ms != 0 ? settings->max_open_ms :
							   settings->open_ms;

	return (struct client_breaker_settings){
		.failures = find_trip_failures(policy, local, settings, now_ns),
		.wait_ms = (uint32_t)MIN(wait_ms, max_wait_ms),
		.max_wait_ms = (uint32_t)max_wait_ms,
	};
}

bool
pipeline_local_allows_limit(const struct policy *policy, const struct row_circuit *row,
    const struct breaker_settings *settings, int64_t now_ns)
{
	const struct pipeline_local local = { .key = row->key, .spec = row->spec.raw };

	return settings->strategy != ROW_THRESHOLD &&
	    !admits_run(policy, local, BREAKER_LONG_RUN, false, settings, now_ns);
}
