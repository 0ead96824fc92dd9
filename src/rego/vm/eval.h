/* The parameters of an evaluation: input, data, limits, caches and instrumentation. */
#pragma once

#include <stdatomic.h>

#include "rego/builtin/host_interface.h"
#include "rego/plan/trace.h"
#include "rego/syntax/error.h"
#include "value/value.h"

/* The limits of one evaluation. 0 selects the default. */
struct rego_limits {
	uint64_t fuel; /* Steps: statements and loop iterations. */
	size_t memory; /* Bytes in the evaluation's arena. */
	unsigned depth; /* Nested rule and function calls. */
};
enum { REGO_DEPTH_DEFAULT = 10000 };
#define REGO_FUEL_DEFAULT UINT64_C(2000000000)
#define REGO_MEMORY_DEFAULT ((size_t)1 << 30)

/* Limits the CPU time of consecutive evaluations on one thread. Set `limit_ms`, and zero the rest.
 *
 * Fuel gives the same result on every machine, but a step can cost far more than its fuel, as the
 * lookup of a key of a megabyte does. A timer is the backstop for a policy that is not trusted. */
struct rego_timer {
	unsigned limit_ms;
	int64_t due_ns; /* The monotonic time before which the limit cannot be reached. */
	int64_t start_ns; /* The thread's CPU time at the start; 0 during the first millisecond. */
};

/* A cache for consecutive evaluations of one policy with the same data. It
 * holds the results of deterministic rules that read no input, so only the
 * first evaluation pays for them. It is not thread-safe. */
struct rego_batch;

/* Frees a batch cache. Accepts NULL. */
void rego_batch_free(struct rego_batch *batch);

/* The results of input-independent rules, precomputed within fixed limits. It
 * is immutable, so threads may share it. */
struct rego_precomputed;

/* Frees precomputed results. Accepts NULL. */
void rego_precomputed_free(struct rego_precomputed *precomputed);

enum rego_op {
	REGO_OP_BUILTIN_CALL,
	REGO_OP_RESOLVE, /* A read of an input or base document path. */
	REGO_OP__COUNT
};

/* Instrumentation hooks. The caller provides the clock. */
struct rego_meter {
	int64_t (*now_ns)(void);
	void (*record)(struct rego_meter *meter, enum rego_op op, int64_t ns);
	/* Rule references that hit and missed the memo cache. */
	uint64_t cache_hits, cache_misses;
};

/* The parameters of one evaluation. Zero values select no input, empty data and
 * the default limits. */
struct rego_eval {
	struct value input; /* VALUE_UNDEF if there is no input. */
	struct value data; /* The base documents: an object or VALUE_UNDEF. */
	int64_t now_ns; /* The result of time.now_ns(). */
	uint64_t seed;
	bool strict_errors; /* Builtin errors end the evaluation. */
	bool plain; /* Uses only the IR interpreter, as a reference. */
	struct rego_limits limits;
	const atomic_bool *cancel; /* Another thread sets it to cancel; may be NULL. */
	struct rego_timer *timer; /* May be NULL. Its end is an ERR_LIMIT. */
	/* Receives non-fatal builtin errors; may be NULL. */
	struct rego_errors *builtin_errors;
	struct buf *print; /* Receives print() output; may be NULL. */
	/* The non-deterministic builtin cache, as {builtin: {[operand, ...]:
	 * result}}. Calls of builtins for time, random numbers and UUIDs take
	 * their results from `nondet`, which may be VALUE_UNDEF. Unless it is
	 * NULL, `nondet_used` receives the results that were used, in the
	 * evaluation's arena. Passing those as `nondet` replays the evaluation. */
	struct value nondet;
	struct value *nondet_used;
	const struct rego_host *host; /* If NULL, host builtins are errors. */
	const struct rego_trace *trace; /* Receives trace events; may be NULL. */
	struct rego_meter *meter; /* May be NULL. It requires `plain`. */
	uint64_t *fuel_used; /* Incremented by the fuel used; may be NULL. */
	/* An optional batch cache, from which results borrow. All its
	 * evaluations must have the same `data` and `strict_errors`. They must
	 * not use `trace` or `builtin_errors`, which would miss cached work. */
	struct rego_batch *batch;
	/* Optional precomputed results for the same policy, from which results
	 * borrow. They are ignored if `data` differs or builtin errors are
	 * reported. */
	const struct rego_precomputed *precomputed;
};

/* A comparison of two numbers that contributed to a result. */
struct rego_comparison {
	struct str name; /* Field name or source text of `value`; borrowed from the policy. */
	double value, threshold;
};
