/* A series of ticks for one target or circuit, on given inputs instead of metric windows.
 * The `regent.pipeline` builtin uses it. */
#pragma once

#include "decision/pipeline/pipeline.h"
#include "decision/target/internal.h"

#define SERIES_BAD_KEY "%s.key: expected REGION/NAMESPACE/KIND/NAME"
enum {
	SERIES_FUEL = 1000, /* Fuel charged per tick, besides the policy's own. */
	SERIES_SAMPLES = 1000, /* Default if an input has no sample count. */
	SERIES_AGENTS_MAX = 1000, /* Per tick. */
	SERIES_RATES_MAX = 60, /* Request rates kept from the last minute. */
};

struct series_rate { /* The request rate in one tick's input. */
	int64_t tick_ns;
	double rate;
};

struct series {
	struct arena *results; /* Owns the results of ticks. */
	struct layer layer; /* Of a Rego test; the policy of `tick` points to it. */
	bool owns_queries; /* The test has named an entry point, whose queries must be freed. */
	bool has_outer_layers; /* A test runs under the real bundles of outer scopes. */
	struct tick tick;
	unsigned number; /* From 1 among several targets; otherwise 0. */
	enum row_object kind;
	const char *kind_name; /* `kind` as text. */
	struct row_target target; /* `kind` selects `target` or `circuit`. */
	struct row_circuit circuit;
	/* State of a target. */
	struct scale_memory memory;
	uint32_t desired;
	struct budget_claim claim; /* At the latest tick. */
	struct value stored_claim; /* As a row would have it after that tick. */
	bool converging; /* At the previous tick. */
	int64_t since_ns; /* When the observed count was reached; 0 = long ago. */
	struct series_rate rates[SERIES_RATES_MAX]; /* Oldest first. */
	unsigned n_rates;
	/* State of a circuit, with the current generation's permits, admitted
	 * share (0 = probes) and outcomes. */
	struct breaker breaker;
	uint64_t permits, probes_ok, probes_failed;
	double share;
	struct breaker_flows flows;
	struct value frozen; /* The last result of breaker_rules_freeze(). */
	struct arena *arena; /* Reset for each tick. */
	uint64_t fuel; /* Spent by the policy but not yet charged to the test. */
	struct diag *diag;
};

/* Returns a tick's input with the defaults. Under outer layers, the region and the namespace are
 * always those of the key, so that a test cannot ask what the outer rules do for another team. */
static inline struct value
series_input(const struct series *s, struct value input, struct value defaults)
{
	if (s->has_outer_layers && input.tag == VALUE_OBJECT) {
		input = value_object_without(s->arena, input, value_string_c("region"));
		input = value_object_without(s->arena, input, value_string_c("namespace"));
	}
	return input_with_defaults(s->arena, input, defaults);
}

/* Returns ERR_INVAL for tick `i` of the series; `problem` is appended to its position. */
static inline enum err
series_fail(const struct series *s, uint32_t i, const char *problem)
{
	return err_set(s->diag, ERR_INVAL, "series[%u]%s", i, problem);
}

/* Checks that `object`, the part `where` of step `i`, is an object with no key outside the
 * NULL-terminated `names`. Returns ERR_INVAL with the nearest name. */
[[nodiscard]] enum err series_check_keys(const struct series *s, uint32_t i, struct value object,
    const char *where, const char *const *names);

/* Runs tick `i` on `entry`, a step as described for pipeline_tester, and stores its result
 * in *ret. Returns ERR_INVAL for a malformed step. */
[[nodiscard]] enum err series_tick(struct series *s, uint32_t i, struct value entry,
    struct value *ret);

/* Circuits */

/* Initializes a closed circuit. Returns ERR_INVAL if its scope is "agent". */
[[nodiscard]] enum err series_circuit_begin(struct series *s);

/* Implements series_tick() for a circuit. */
[[nodiscard]] enum err series_circuit_tick(struct series *s, uint32_t i,
    const struct row_test_step *step, struct value *ret);
