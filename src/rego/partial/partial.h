/* Partial evaluation: what policies say once a part of what they read is known.
 *
 * A body is a conjunction in the compiler's order. An expression that reads
 * nothing unknown is a query, which the plain evaluator answers: where it has no
 * solution the body is gone, where it has several there is one body for each, and
 * the values stand in what follows. There is no second evaluator here that could
 * disagree with the first one. All other expressions stay as they are.
 *
 * Unknown are: the documents that the caller names; in rules also those that a
 * `with` somewhere replaces, so that what is left holds in every world; calls whose
 * result may change (the time, random numbers); what depends on one of these
 * through rules.
 *
 * Left as they are: rules with `else`, defaults, what stands inside of
 * comprehensions, `every` and `not` and reads something unknown, an expression with
 * too many solutions, one whose evaluation ends in an error. Less is saved there,
 * and nothing is wrong. */
#pragma once

#include <stdatomic.h>

#include "rego/syntax/ast.h"
#include "value/value.h"

struct compiled_query;
struct plan;

enum {
	PARTIAL_BODIES_MAX = 64, /* that one may become, and */
	PARTIAL_ROWS_MAX = 1024, /* solutions on the way there */
	PARTIAL_QUERIES_MAX = 1000, /* that one may become */
	PARTIAL_EXPRS_MAX = 1000, /* of a query that takes in what rules say */
	/* Bytes of a value as text; of a larger one the expression stays. */
	PARTIAL_VALUE_MAX = 4096,
	/* Rules that depend on each other: what is behind more is unknown. */
	PARTIAL_DEPTH_MAX = 200,
	PARTIAL_ASK_FUEL = 1000, /* steps that planning a question counts for */
};
/* Steps of all questions together. */
#define PARTIAL_FUEL_MAX UINT64_C(200000000)

struct partial_how {
	const struct ast_list *unknowns; /* refs to documents */
	size_t n_unknowns;
	const struct ast_list *whole; /* rules that stay rules */
	size_t n_whole;
	/* As an evaluation's, or NULL: what is left is kept. */
	const atomic_bool *cancel;
	/* What is left is for this moment alone: so the time and chance are known, as in an
	 * evaluation with these. 0 = it is for any. */
	int64_t now_ns;
	uint64_t seed;
	struct value input; /* what is known of it */
	struct value data; /* base documents */
	/* Paths such as "a/b", an array: what is not below one of them is
	 * unknown, and so is what is not in `data`, for it may come later.
	 * UNDEF = `data` is all that there is. */
	struct value roots;
};

/* A rule in its source, and the text that says the same. */
struct partial_edit {
	const char *file; /* as the policy's module has it */
	size_t start, end; /* bytes of the source */
	struct str text;
};
struct partial_edits {
	VEC(struct partial_edit) list;
};

/* The documents that annotations name as entry points: `*ret_n` refs. */
struct ast_list *partial_entries(const struct plan *plan, struct arena *arena,
    size_t *ret_n);
/* Finds what can be said shorter of the rules at `entries`, and of all rules that
 * these depend on. The result lives in `arena`, by files and places. */
void partial_rules(const struct plan *plan, const struct partial_how *how,
    const struct ast_list *entries, size_t n_entries, struct arena *arena,
    struct partial_edits *ret);

/* What is left of a query: it holds where one of `queries` does. */
struct partial_module {
	const char *package; /* of the rules that it stands for: data.a.b */
	struct buf text;
};
struct partial_answer {
	VEC(struct str)
	queries; /* expressions, a line each; an empty one always
				  * holds */
	VEC(struct ast_body) bodies; /* of which these were written */
	VEC(struct partial_module)
	modules; /* rules that these name, as
					     * data.partial.a.b */
};

/* Rules that cannot be taken apart are named as they were: who asks what is left
 * needs them, too. The result lives in `arena`, but for what _fini frees. */
void partial_query(const struct plan *plan, const struct partial_how *how,
    const struct compiled_query *query, struct arena *arena,
    struct partial_answer *ret);
void partial_answer_fini(struct partial_answer *answer);
