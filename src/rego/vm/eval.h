/* What an evaluation is given. */
#pragma once

#include <stdatomic.h>

#include "rego/builtin/host.h"
#include "rego/plan/trace.h"
#include "rego/syntax/error.h"
#include "value/value.h"

/* Limits of one evaluation. 0 means the default. */
struct rego_limits {
	uint64_t fuel; /* steps: IR statements executed, loop turns */
	size_t memory; /* bytes of the evaluation's arena */
	unsigned depth; /* nested rule and function calls */
};
enum { REGO_DEPTH_DEFAULT = 10000 };
#define REGO_FUEL_DEFAULT UINT64_C(2000000000)
#define REGO_MEMORY_DEFAULT ((size_t)1 << 30)

/* What evaluations of one policy with the same data, one after the other, keep for each
 * other: the results of rules that read no input and call nothing that may answer
 * otherwise another time. Only the first that needs one spends steps and memory on it. */
struct rego_batch;
void rego_batch_free(struct rego_batch *batch); /* NULL is fine */

/* The same, computed beforehand within fixed limits, and immutable: threads share it. */
struct rego_steady;
void rego_steady_free(struct rego_steady *steady); /* NULL is fine */

enum rego_op {
	REGO_OP_BUILTIN_CALL,
	REGO_OP_RESOLVE, /* a path of the input or of base documents is read */
	REGO_OP__COUNT
};

/* Who measures an evaluation brings the clock: the engine has none. */
struct rego_meter {
	int64_t (*now_ns)(void);
	void (*took)(struct rego_meter *meter, enum rego_op op, int64_t ns);
	/* Rules that were asked for by name: whose value was there, and others. */
	uint64_t rules_known, rules_new;
};

/* One evaluation's inputs. Zeroed = no input, empty data, defaults. */
struct rego_eval {
	struct value input; /* VALUE_UNDEF = no input */
	/* NULL, or rego_query_n_slots(): what the reader of `input` has written, who was given
	 * rego_query_reads() of the same query. All others are undefined. */
	const struct value *slots;
	struct value data; /* base documents: an object, or VALUE_UNDEF */
	int64_t now_ns; /* what time.now_ns() says */
	uint64_t seed;
	bool strict_errors; /* builtin errors end the evaluation */
	bool plain; /* without byte code: to compare what it says */
	struct rego_limits limits;
	const atomic_bool *cancel; /* NULL, or set by another thread to stop */
	/* NULL, or where errors of builtins go that do not end it. */
	struct rego_errors *builtin_errors;
	struct buf *print; /* where print() writes, or NULL */
	/* The non-determinism cache, {builtin: {[operand, ...]: result}}: calls
	 * of such builtins (the time, random numbers, UUIDs) have the results
	 * that stand in `nondet` (UNDEF = none); *nondet_used (unless NULL) says
	 * which they had, and lives in the evaluation's arena. The second given
	 * as the first to another evaluation makes that repeat this one. */
	struct value nondet;
	struct value *nondet_used;
	const struct rego_host *host; /* NULL = its builtins are errors */
	const struct rego_trace *trace; /* NULL, or whom it is told */
	struct rego_meter *meter; /* NULL, or with `plain`: byte code tells nothing */
	uint64_t *fuel_used; /* NULL, or the steps made are added to it */
	/* NULL, or the batch it belongs to, which results borrow from. Whoever gives
	 * one has the same `data` and `strict_errors` each time, and neither `trace`
	 * nor `builtin_errors`: they would not see what was done before. */
	struct rego_batch *batch;
	/* NULL, or of the same policy; results borrow from it. It is left aside where `data`
	 * is another value, and where errors of builtins are told. */
	const struct rego_steady *steady;
};
