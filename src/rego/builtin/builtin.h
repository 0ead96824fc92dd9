/* Rego's built-in functions. The parser, compiler, planner, evaluator and
 * documentation all read one table.
 *
 * To add a builtin, add a row to builtin.def and define its function. A builtin
 * allocates its result in the evaluation's arena, respects that arena's memory
 * budget, and spends fuel in proportion to its work. Error messages match
 * OPA's. The table is immutable and its lookups are thread-safe. */
#pragma once

#include <stdatomic.h>

#include "value/value.h"

struct rego_host;
struct type;
struct rego_builtin;

/* The context of a builtin call. The evaluator owns one per evaluation. */
struct builtin_ctx {
	struct arena *arena; /* holds results and enforces the memory budget */
	int64_t now_ns; /* constant during an evaluation */
	uint64_t seed; /* seeds rand.intn and uuid.rfc4122 */
	bool strict; /* builtin errors abort the evaluation */
	/* Spends `n` units of fuel. Returns false if the fuel is exhausted or
	 * the evaluation is canceled; the builtin must then return
	 * BUILTIN_HALT. Long loops call it every BUILTIN_FUEL_STRIDE steps. */
	bool (*spend)(struct builtin_ctx *ctx, uint64_t n);
	struct buf *print; /* output of print(); NULL discards it */
	const struct rego_host *host; /* may be NULL */
	const atomic_bool *cancel;
	struct value data; /* the data document, for host builtins */
	const struct rego_builtin *custom; /* the custom builtin being called */
	void *cache; /* the per-evaluation struct builtin_cache */
	/* Precompiled patterns (text -> struct regex) shared between
	 * evaluations, or NULL. */
	const struct map *patterns;
	/* The error of a failed call: OPA's message without the leading "name: ". */
	struct diag diag;
};

enum { BUILTIN_FUEL_STRIDE = 1024, BUILTIN_ARGS_MAX = 8 };

enum builtin_status {
	BUILTIN_OK, /* *ret is set */
	BUILTIN_UNDEFINED, /* no result and no error */
	BUILTIN_TYPE_ERROR, /* eval_type_error: an operand of the wrong type */
	BUILTIN_ERROR, /* eval_builtin_error */
	BUILTIN_HALT, /* limit or cancellation; ends the evaluation */
	BUILTIN_UNIMPLEMENTED, /* not implemented; ends the evaluation */
};

typedef enum builtin_status builtin_fn(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret);

enum builtin_flags {
	/* walk: *ret is an array of results, each of which is unified with the
	 * output operand */
	BUILTIN_RELATION = 1,
	/* non-deterministic, but constant per evaluation and arguments; see
	 * `nondet` in struct rego_eval */
	BUILTIN_NONDET = 2,
	BUILTIN_DEPRECATED = 4, /* v0 only */
	BUILTIN_INFIX = 8,
	BUILTIN_VARIADIC = 16, /* print */
	BUILTIN_VOID = 32, /* has no result, like print */
	BUILTIN_INTERNAL = 64, /* emitted by the compiler only */
	BUILTIN_HOST = 128, /* implemented by the host, if available */
	BUILTIN_NETWORK = 256, /* uses the network; see struct rego_net */
};

struct builtin {
	const char *name; /* "plus", "object.get" */
	const char *infix; /* "+" or NULL */
	unsigned arity; /* number of operands, without the output */
	unsigned flags;
	/* NULL if not implemented; a call then ends the evaluation with an error */
	builtin_fn *fn;
	const char *type; /* OPA's signature, such as "(number, number) number" */
	const char *help; /* one sentence */
	const struct type *decl; /* overrides `type` if not NULL */
	const struct rego_builtin *custom; /* NULL for a standard builtin */
};

/* Returns false if `v` as the operand at this 0-based index is always a type error. */
bool builtin_accepts_operand(const struct builtin *builtin, unsigned operand, struct value v);
/* Returns true if the builtin is pure: it has no side effects and its result
 * depends only on its operands. */
bool builtin_is_pure(const struct builtin *builtin);
/* Returns the builtin with this name, or NULL. */
const struct builtin *builtin_find(struct str name);
/* Calls the application-defined builtin that the context names. */
builtin_fn builtin_call_custom;

/* Returns all builtins, sorted by name, and their number in `*ret_n`. */
const struct builtin *builtin_all(size_t *ret_n);
/* Frees a context's cache. Accepts NULL. */
void builtin_cache_free(void *cache);
