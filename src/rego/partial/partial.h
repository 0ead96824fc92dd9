/* Partial evaluation: what policies say once a part of what they read is known.
 *
 * A body is a conjunction in the compiler's order. An expression that reads
 * nothing unknown is a query, which the plain evaluator answers: where it has no
 * solution the body is gone, where it has several there is one body for each, and
 * the values stand in what follows. There is no second evaluator here that could
 * disagree with the first one. Any other expression is taken apart as far as that goes:
 * into the bodies of the rules that it names, the members of its collections, the
 * opposite of what it denies, a body for each of `every`. What cannot be is kept.
 *
 * Unknown are: the documents that the caller names; in rules also those that a
 * `with` somewhere replaces, so that what is left holds in every world; calls whose
 * result may change (the time, random numbers); what depends on one of these
 * through rules.
 *
 * Kept are: what needs a rule with `else`, a default, or all of a set or an object;
 * comprehensions; expressions with `with`; those with too many ways. The rules that
 * they name are part of a query's answer, and evaluated in the same way. */
#pragma once

#include "rego/syntax/ast.h"
#include "rego/vm/eval.h"

struct compiled_query;
struct plan;

enum {
	PARTIAL_BODIES_MAX = 64, /* that one of a rule may become, and */
	PARTIAL_WAYS_MAX = 1024, /* ways through it meanwhile */
	PARTIAL_VALUE_MAX = 4096, /* bytes of a value in it; of a larger one the ref stays */
	PARTIAL_QUERIES_MAX = 10000, /* that a query may become, */
	PARTIAL_ANSWER_MAX = 16 << 20, /* and bytes of them all */
	PARTIAL_EXPRS_MAX = 1000, /* of a body, beyond which nothing is taken in */
	/* Rules that depend on each other: what is behind more is unknown. Also bodies
	 * within bodies. */
	PARTIAL_DEPTH_MAX = 200,
	PARTIAL_BOUND_MAX = 256, /* nodes of a term that stands for a variable */
	PARTIAL_STEP_FUEL = 100, /* steps that taking an expression counts for, */
	PARTIAL_ASK_FUEL = 1000, /* and planning a question */
	PARTIAL_BYTES_MAX = 512 << 20, /* of the arena, */
	PARTIAL_INLINED_MAX = 128 << 20, /* and those beyond which nothing is taken in */
};
/* Steps of all together. */
#define PARTIAL_FUEL_MAX UINT64_C(200000000)

struct partial_how {
	const struct ast_list *unknowns; /* refs to documents */
	size_t n_unknowns;
	const struct ast_list *whole; /* documents that are named in what is left */
	size_t n_whole;
	/* Of the questions: what is known of the input, the base documents, and so on. */
	struct rego_eval eval;
	/* What is left is for this moment alone: so the time, chance, and what other
	 * machines say are known. */
	bool for_now;
	bool inlines; /* rules that read something unknown are taken in */
	/* What is known is written out member by member, where an unknown chooses one or
	 * `every` asks for all; and `or` is several bodies. */
	bool enumerates;
	/* Only the queries are wanted: they go on naming rules, and what comprehensions
	 * and `every` read. */
	bool bare;
	/* Paths such as "a/b", an array: what is not below one of them is
	 * unknown, and so is what is not in the data, for it may come later.
	 * UNDEF = the data is all that there is. */
	struct value roots;
};

/* Is the document that one, or a part of it? A variable in `above` is any key. */
bool partial_ref_is_below(const struct ast_list *ref, const struct ast_list *above);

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
	VEC(struct str) queries; /* expressions, a line each; an empty one always holds */
	VEC(struct ast_body) bodies; /* of which these were written */
	VEC(struct partial_module) modules; /* rules that they name, as data.partial.a.b */
	bool crowded; /* it would have been more than PARTIAL_QUERIES_MAX */
};

/* What is left needs no more than the unknowns, unless a `with` replaces a document, or a
 * ref may mean both rules and base documents: then the policy and its data. The result lives
 * in `arena`, but for what _fini frees. Fails as an evaluation does, if a question
 * does. */
MUST_CHECK enum err partial_query(const struct plan *plan,
    const struct partial_how *how, const struct compiled_query *query,
    struct arena *arena, struct partial_answer *ret, struct rego_errors *errors);
void partial_answer_fini(struct partial_answer *answer);
/* Strings are printed with Go's escapes, of which Rego does not read \x01, \a, \v and
 * \U. */
void partial_mend_escapes(struct buf *text);
/* Appends the expressions, a line each, as a query has them. */
void partial_write_body(const struct ast_body *body, const char *indent,
    struct buf *out);
