/* Evaluates an agent's local circuit breaker. It uses the same settings, input
 * document and policy rules as a controller, on that agent's calls only. */
#include "decision/circuit/internal.h"

enum { TRIP_FUEL = 20000 }; /* Steps per query, or about a millisecond. */
enum { SLOW_CALL_US = 600000000 }; /* Ten minutes exceed any threshold for a call. */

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
	if (local->are_slow) {
		stats.sums.slow = local->errors;
		hist_add(&stats.latency, hist_index(SLOW_CALL_US), local->errors);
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

/* Returns true if the policy says to admit all calls even when they all time out. A verdict that
 * tests only errors or only latency does not say that, and neither does an error of the policy. */
static bool
admits_regardless(const struct policy *policy, struct pipeline_local local,
    const struct breaker_settings *settings, int64_t now_ns, struct arena *arena)
{
	local.errors = (uint64_t)MAX(settings->min_volume, (int64_t)BREAKER_LONG_RUN);
	local.are_slow = true;
	IGNORE_RESULT(pipeline_local_allows_trip(policy, &local, settings, now_ns, arena));
	return local.outcome == POLICY_DEFINED && local.admit >= 1;
}

bool
pipeline_local_trip_settings(const struct policy *policy, struct pipeline_local *local,
    const struct breaker_settings *settings, int64_t now_ns, struct arena *arena,
    struct client_breaker_settings *ret)
{
	uint32_t low = (uint32_t)MAX(settings->trip_failures, settings->consecutive_failures);
	uint32_t high = MAX(low, (uint32_t)BREAKER_LONG_RUN);

	*ret = (struct client_breaker_settings){ .failures = settings->trip_failures == 0 ? 0 : low,
		.wait_ms = settings->has_open_ms ? (uint32_t)settings->open_ms :
						   client_breaker_defaults.wait_ms,
		.max_wait_ms = (uint32_t)(settings->max_open_ms != 0 ? settings->max_open_ms :
								       settings->open_ms) };
	ret->wait_ms = MIN(ret->wait_ms, ret->max_wait_ms);
	if (ret->failures == 0)
		return false;
	local->errors = low;
	if (pipeline_local_allows_trip(policy, local, settings, now_ns, arena))
		return true;
	local->errors = high;
	if (!pipeline_local_allows_trip(policy, local, settings, now_ns, arena)) {
		if (admits_regardless(policy, *local, settings, now_ns, arena))
			ret->failures = 0;
		return false;
	}
	/* The policy accepts `low` failures, but not `high`. Bisection finds its threshold. */
	while (high - low > 1) {
		local->errors = low + (high - low) / 2;
		if (pipeline_local_allows_trip(policy, local, settings, now_ns, arena))
			high = (uint32_t)local->errors;
		else
			low = (uint32_t)local->errors;
	}
	ret->failures = high;
	return true;
}

bool
pipeline_local_allows_limit(const struct policy *policy, const struct row_circuit *row,
    const struct breaker_settings *settings, int64_t now_ns)
{
	const struct pipeline_local local = { .key = row->key, .spec = row->spec.raw };
	struct arena *arena = arena_new();
	bool allowed = settings->strategy != ROW_THRESHOLD &&
	    !admits_regardless(policy, local, settings, now_ns, arena);

	arena_free(arena);
	return allowed;
}
