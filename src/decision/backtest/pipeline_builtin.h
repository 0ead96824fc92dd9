/* State of one call of the `regent.pipeline` builtin, which runs a series of
 * ticks for a target or a circuit in a Rego test. */
#pragma once

#include "decision/pipeline/internal.h"

#define SERIES_BAD_KEY "%s.key: expected REGION/NAMESPACE/KIND/NAME"
enum {
	SERIES_SAMPLES = 1000, /* Default if an input has no sample count. */
	SERIES_AGENTS_MAX = 1000, /* Per tick. */
	SERIES_RATES_MAX = 60, /* Request rates kept from the last minute. */
};

struct series_rate { /* The request rate in one tick's input. */
	int64_t tick_ns;
	double rate;
};

struct series {
	const struct rego_host_call *call;
	struct pipeline_policy policy;
	bool owns_queries; /* The queries of `policy` must be freed. */
	struct pipeline_tick tick;
	enum row_object kind;
	const char *kind_name; /* `kind` as text. */
	struct row_target target; /* `kind` selects `target` or `circuit`. */
	struct row_circuit circuit;
	/* State of a target. */
	struct scale_memory memory;
	uint32_t desired;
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
	struct arena *arena; /* Reset for each tick. */
	uint64_t fuel; /* Spent by the policy but not yet charged to the test. */
	struct diag *diag;
};

/* Returns ERR_INVAL for tick `i` of the series; `problem` is appended to its position. */
static inline enum err
series_fail(const struct series *s, uint32_t i, const char *problem)
{
	return err_set(s->diag, ERR_INVAL, "series[%u]%s", i, problem);
}

/* Circuits */

/* Initializes a closed circuit. Returns ERR_INVAL if its scope is "agent". */
MUST_CHECK enum err series_circuit_begin(struct series *s);

/* Runs tick `i` and stores its result, in the call's arena, in *ret. Returns
 * ERR_INVAL for a malformed step. */
MUST_CHECK enum err series_circuit_tick(struct series *s, uint32_t i,
    const struct row_test_step *step, struct value *ret);
