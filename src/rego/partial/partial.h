/* Partial evaluation: specializes a query or rules to the known data, leaving a
 * residual that depends only on the unknowns.
 *
 * A body is a conjunction in the compiler's order. A known expression runs as a
 * subquery on the ordinary VM, so there is no second evaluator that could
 * disagree. Each solution continues as its own branch with the values
 * substituted. Other expressions are expanded where possible, by inlining
 * rules, decomposing collections, distributing negation and unrolling `every`.
 * The rest is kept in the residual.
 *
 * The unknowns are the documents that the caller names, calls whose result can
 * vary (time, random numbers), and whatever depends on those through rules.
 * Inside rules, every `with` target is unknown too, so that the residual is
 * valid in any scope.
 *
 * The residual keeps comprehensions, expressions with `with` or with too many
 * branches, and references that need `else`, a default, or a whole set or
 * object. The rules that it refers to become support modules, which are
 * partially evaluated in the same way. */
#pragma once

#include "rego/syntax/ast.h"
#include "rego/vm/eval.h"

struct compiled_query;
struct plan;

enum {
	PARTIAL_BODIES_MAX = 64, /* Residual bodies per rule body. */
	PARTIAL_BRANCHES_MAX = 1024, /* Intermediate branches per rule body. */
	PARTIAL_VALUE_MAX = 4096, /* Bytes of a substituted value; a larger one stays a ref. */
	PARTIAL_QUERIES_MAX = 10000, /* Residual queries. */
	PARTIAL_RESULT_MAX = 16 << 20, /* Total bytes of their constants. */
	PARTIAL_EXPRS_MAX = 1000, /* Expressions in a body, above which inlining stops. */
	/* The depth of rule dependencies and of nested bodies. Anything deeper
	 * counts as unknown. */
	PARTIAL_DEPTH_MAX = 200,
	PARTIAL_BOUND_MAX = 256, /* Nodes of a term that is bound to a variable. */
	PARTIAL_STEP_FUEL = 100, /* Fuel for processing an expression. */
	PARTIAL_SUBQUERY_FUEL = 1000, /* Fuel for planning a subquery. */
	PARTIAL_BYTES_MAX = 512 << 20, /* Arena bytes. */
	PARTIAL_INLINED_MAX = 128 << 20, /* Arena bytes above which inlining stops. */
};
/* The total fuel of one partial evaluation. */
#define PARTIAL_FUEL_MAX UINT64_C(200000000)

struct partial_options {
	const struct ast_list *unknowns; /* Refs to the unknown documents. */
	size_t n_unknowns;
	const struct ast_list *preserved; /* Documents that are neither evaluated nor inlined. */
	size_t n_preserved;
	/* The known input, base documents and limits. */
	struct rego_eval eval;
	/* The residual is used immediately, so the time, random numbers and
	 * network results count as known. */
	bool eval_nondeterministic;
	bool inlines; /* Inlines rules that depend on unknowns. */
	/* Enumerates known collections that an unknown indexes or `every`
	 * iterates over, and expands `or` into several bodies. */
	bool enumerates;
	/* The bundle roots, as an array of paths such as "a/b". Documents
	 * outside them or missing from the data are unknown, since they may be
	 * loaded later. VALUE_UNDEF means that the data is complete. */
	struct value roots;
};

/* A replacement for the source text of a rule. */
struct partial_edit {
	const char *file; /* The module's file name. */
	size_t start, end; /* The byte range in the source. */
	struct str text;
	const struct ast_list *path; /* The rule's path, borrowed from the policy. */
};
struct partial_edits {
	VEC(struct partial_edit) list;
};

/* Returns the refs of the entry points that annotations declare, in `arena`. */
struct ast_list *partial_entries(const struct plan *plan, struct arena *arena, size_t *ret_n);
/* Optimizes the rules at `entries` and their dependencies. The edits live in
 * `arena`, sorted by file and offset. */
void partial_rules(const struct plan *plan, const struct partial_options *options,
    const struct ast_list *entries, size_t n_entries, struct arena *arena,
    struct partial_edits *ret);

/* A support module: rules that the residual queries refer to. */
struct partial_module {
	const char *package; /* The original package: data.a.b. */
	struct buf text;
};
struct partial_result {
	/* A disjunction, with one expression per line. An empty query always holds. */
	VEC(struct str) queries;
	VEC(struct partial_module) modules; /* Support rules, as data.partial.a.b. */
};

/* Partially evaluates a query. The residual needs only the unknowns, except
 * that it also needs the policy and its data if a `with` replaces a document or
 * a ref may cover both rules and base documents. The result lives in `arena`;
 * also call partial_result_fini(). Fails like an evaluation, appending to
 * `errors`. */
[[nodiscard]] enum err partial_query(const struct plan *plan, const struct partial_options *options,
    const struct compiled_query *query, struct arena *arena, struct partial_result *ret,
    struct rego_errors *errors);

/* Frees the text of the support modules. */
void partial_result_fini(struct partial_result *result);
/* Rewrites the Go escapes \x01, \a, \v and \U, which the printer emits but Rego
 * cannot parse. */
void partial_fix_escapes(struct buf *text);
/* Appends the expressions of a body, one per line. */
void partial_write_body(const struct ast_body *body, const char *indent, struct buf *out);
