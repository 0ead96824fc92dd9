/* Builtins: one table that the parser, the compiler, the planner, the
 * evaluator, the help text and the documentation read.
 *
 * Adding one is a row in builtin.def and a function. */
#pragma once

#include <stdatomic.h>

#include "value/value.h"

struct rego_host;
struct type;
struct rego_builtin;

/* What a call may use. One per evaluation; the evaluator owns it. */
struct builtin_ctx {
	struct arena *arena; /* results live here; it has the memory budget */
	int64_t now_ns; /* the evaluation's time: constant within one */
	uint64_t seed; /* rand.intn and uuid draw from it, by argument */
	bool strict; /* the caller raises errors instead of being undefined */
	/* Spends `n` units of fuel; false = exhausted or cancelled, and the
	 * builtin returns BUILTIN_HALT at once. Long loops call it every
	 * BUILTIN_FUEL_STRIDE steps. */
	bool (*spend)(struct builtin_ctx *ctx, uint64_t n);
	struct buf *print; /* print() appends here; NULL = dropped */
	const struct rego_host *host; /* NULL = there is none */
	const atomic_bool *cancel;
	struct value data; /* where a builtin of the host is called */
	const struct rego_builtin *own; /* where one of the caller's is */
	void *cache; /* per-evaluation cache of the builtins, see cache.h */
	/* Regular expressions by their text, a struct regex each, which
	 * evaluations share; or NULL. */
	const struct map *patterns;
	/* Filled by the builtin when it returns an error: OPA's message
	 * without the leading "name: ". */
	struct diag diag;
};

enum { BUILTIN_FUEL_STRIDE = 1024, BUILTIN_ARGS_MAX = 8 };

enum builtin_status {
	BUILTIN_OK, /* *ret is set */
	BUILTIN_UNDEFINED, /* no result and no error */
	BUILTIN_TYPE_ERROR, /* eval_type_error: an operand of the wrong type */
	BUILTIN_ERROR, /* eval_builtin_error */
	BUILTIN_HALT, /* a limit or cancellation: ends the evaluation */
	BUILTIN_ABSENT, /* not implemented: ends the evaluation */
};

typedef enum builtin_status builtin_fn(struct builtin_ctx *ctx,
    const struct value *args, struct value *ret);

enum builtin_flags {
	BUILTIN_RELATION = 1, /* walk: *ret is an array of results, each one
			       * unified with the output operand */
	BUILTIN_NONDET = 2, /* constant per evaluation and argument; see
			      * `nondet` in struct rego_eval */
	BUILTIN_DEPRECATED = 4, /* v0 only */
	BUILTIN_INFIX = 8,
	BUILTIN_VARIADIC = 16, /* print */
	BUILTIN_VOID = 32, /* print, trace-like: no result */
	BUILTIN_INTERNAL = 64, /* emitted by the compiler only */
	BUILTIN_HOST = 128, /* the host's, where a policy may call it */
	BUILTIN_ASKS = 256, /* asks other machines, see struct rego_net */
};

struct builtin {
	const char *name; /* "plus", "object.get" */
	const char *infix; /* "+" or NULL */
	unsigned arity; /* operands without the output */
	unsigned flags;
	builtin_fn *fn; /* NULL: known, not implemented: a call ends the
			 * evaluation with an error that names it */
	const char *type; /* OPA's declaration, e.g. "(number, number) number";
			   * for help and, later, the type checker */
	const char *help; /* one sentence */
	const struct type *decl; /* what stands for `type`, or NULL */
	const struct rego_builtin *own; /* NULL = one of the language */
};

/* False where that operand, from 0, is an error whatever the others are. */
bool builtin_may_take(const struct builtin *builtin, unsigned operand, struct value v);
/* Does a call with the same operands come to the same at any time, and do nothing else? */
bool builtin_is_steady(const struct builtin *builtin);
/* NULL where there is none. */
const struct builtin *builtin_find(struct str name);
/* What a call of one of the caller's own does; the context names it. */
builtin_fn builtin_own;
const struct builtin *builtin_find_infix(struct str infix);
/* All of them, sorted by name; `*ret_n` of them. */
const struct builtin *builtin_all(size_t *ret_n);
/* Frees what `ctx->cache` holds. */
void builtin_cache_free(void *cache);
