/* regent.pipeline in tests of policies: one call, of a target or a circuit. */
#pragma once

#include "decision/pipeline/internal.h"

#define SERIES_BAD_KEY "%s.key: REGION/NAMESPACE/KIND/NAME is due"
enum {
	SERIES_SAMPLES = 1000, /* where an input says nothing */
	SERIES_AGENTS_MAX = 1000, /* of one tick */
	SERIES_RATES_MAX = 60, /* ticks of a minute that are remembered */
};

struct series_rate { /* of calls, as an input had it */
	int64_t tick_ns;
	double rate;
};

struct series {
	const struct rego_host_call *call;
	struct pipeline_policy policy;
	bool owns_queries; /* of the policy */
	struct pipeline_tick tick;
	enum row_object kind;
	const char *what; /* the same, as text */
	struct row_target target; /* one of these is played */
	struct row_circuit circuit;
	/* Of a target: */
	struct scale_memory memory;
	uint32_t desired;
	bool converging; /* at the tick before */
	int64_t since_ns; /* that there are as many as there are; 0 = for long */
	struct series_rate rates[SERIES_RATES_MAX]; /* oldest first */
	unsigned n_rates;
	/* Of a circuit; of its generation the permits, the share of the calls
	 * that they are (0 = probes), and the outcomes so far: */
	struct breaker breaker;
	uint64_t permits, probes_ok, probes_failed;
	double share;
	struct breaker_flows flows;
	struct arena *arena; /* of one tick */
	uint64_t fuel; /* spent by the policy and not yet told */
	struct diag *diag;
};

static inline enum err
series_fail(const struct series *s, uint32_t i, const char *what)
{
	return err_set(s->diag, ERR_INVAL, "series[%u]%s", i, what);
}

/* -- circuits (series_circuit.c) ------------------------------------------ */

MUST_CHECK enum err series_circuit_begin(struct series *s);
MUST_CHECK enum err series_circuit_tick(struct series *s, uint32_t i,
    const struct row_test_step *moment, struct value *ret);
