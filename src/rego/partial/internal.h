/* Internal interface of partial evaluation. A struct partial is used by one
 * thread, and new AST nodes live in its arena. */
#pragma once

#include "rego/compile/var_set.h"
#include "rego/partial/partial.h"
#include "rego/plan/plan.h"
#include "rego/vm/vm.h"

enum partial_state { PARTIAL_UNSEEN, PARTIAL_IN_PROGRESS, PARTIAL_KNOWN, PARTIAL_UNKNOWN };

/* A linked list of the expressions that remain on a branch. Branches share
 * their tails. */
struct partial_goal {
	const struct ast_expr *expr;
	bool is_residual; /* It needs no further evaluation. */
	const struct partial_goal *next;
};

struct partial {
	const struct plan *plan;
	const struct partial_options *options;
	struct arena *arena;
	struct rego_eval eval; /* Its fuel limit is the remaining fuel. */
	size_t bytes_before; /* The arena's size at the start. */
	struct arena *scratch; /* Reset for each analysis of an expression. */
	struct arena *subquery_arena; /* Reset for each subquery. */
	/* Receives the errors of a query. NULL when optimizing rules, which
	 * keep a failing expression and may still refer to the original rules. */
	struct rego_errors *errors;
	enum err stopped; /* Unless it is OK, all further results are invalid. */

	/* What is known and unknown. */
	VEC(struct ast_list) unknowns; /* The caller's unknowns, then the `with` targets. */
	struct var_set replaced; /* The builtins that some `with` replaces. */
	/* The current code may run under a `with` of the policy, so all `with`
	 * targets are unknown. This never holds for the query itself. */
	bool under_with;
	uint8_t *rules[2]; /* enum partial_state, by `under_with` and rule number. */
	/* enum partial_state, by the number of a node's first rule. KNOWN means
	 * that the node cannot raise a conflict error. */
	uint8_t *conflict_free;
	size_t n_rules; /* Includes `else` branches. */
	unsigned depth; /* The depth of the rules being analyzed. */
	struct map constants; /* Maps the text of a ref to its struct value. */
	bool only_small; /* Values too large to print count as unknown. */

	/* The current branch. A variable is free, bound to a term, or deferred:
	 * a residual expression binds it at run time. */
	struct var_set vars; /* `data` is its term, itself if deferred, or NULL if free. */
	VEC(size_t) trail; /* The indexes in `vars` of all bindings, for backtracking. */
	VEC(struct ast_expr *) kept;
	unsigned nested; /* The nesting depth of `not` and `every` bodies. */
	unsigned n_vars; /* The number of generated variables. */
	bool folded; /* A document was evaluated or a rule was inlined. */
	bool may_conflict; /* A kept expression can raise a conflict error. */
};

/* Returns true when rules are optimized, which must preserve every answer. The
 * residual of a query follows OPA instead. */
static inline bool
partial_is_exact(const struct partial *p)
{
	return p->errors == NULL;
}

/* soundness.c */

/* Returns true unless the expression certainly raises no conflict error. */
bool partial_may_conflict(struct partial *p, struct ast_expr *expr);
/* Returns true if an expression in one of the node's rules may raise a conflict error. */
bool partial_bodies_may_conflict(struct partial *p, const struct rule_node *node);
/* Returns true for a number, or a string that may spell one. */
bool partial_key_is_numeric(struct value key);
/* Returns true if part `at` of the ref may find a key that it does not equal. In
 * base documents, 42 also finds the key "42", and "0" the first element. */
bool partial_lookup_converts(struct partial *p, const struct ast_list *ref, size_t at);

/* unknowns.c */

/* Initializes the evaluator. `query` limits the analysis of `with` targets to
 * the rules that it reaches; NULL analyzes all rules. */
void partial_init(struct partial *p, const struct plan *plan, const struct partial_options *options,
    struct ast_body *query, struct arena *arena);

/* Frees the working memory outside the caller's arena. */
void partial_fini(struct partial *p);

/* Returns true if the expression reads no unknown and no deferred variable.
 * `ret_reads`, which may be NULL, is set if it reads any document. */
bool partial_is_known(struct partial *p, struct ast_expr *expr, bool *ret_reads);

/* Returns true if the term reads no unknown and no deferred variable. */
bool partial_term_is_known(struct partial *p, struct ast_term *term);
/* Visits a rule tree node. Returns false to stop. */
typedef bool partial_node_fn(const struct rule_node *node, void *ctx);

/* Calls `fn` for each node that the ref may refer to. Returns false if `fn`
 * stopped it. */
bool partial_each_node(const struct partial *p, const struct ast_list *ref, partial_node_fn *fn,
    void *ctx);

struct partial_rules {
	struct ast_rule **items;
	size_t n, cap;
};
/* Returns the rules that the refs and the body, which may be NULL, refer to
 * transitively. */
struct partial_rules partial_reachable_rules(const struct partial *p, const struct ast_list *refs,
    size_t n, struct ast_body *body);

/* Returns true if the last operand of the call is its single output. */
bool partial_has_output(const struct partial *p, const struct ast_expr *call);
/* Returns true if the call passes a builtin a constant of the wrong type. */
bool partial_is_ill_typed(struct partial *p, const struct ast_expr *call);
/* Returns true if the document may overlap an unknown. */
bool partial_is_unknown(const struct partial *p, const struct ast_list *ref);
/* Returns true if the document lies entirely within one of the caller's unknowns. */
bool partial_is_within_unknown(const struct partial *p, const struct ast_list *ref);
/* Returns true if the caller requires the residual to keep referring to the
 * document. */
bool partial_is_preserved(const struct partial *p, const struct ast_list *ref);
/* Returns true if the `data` document is defined only by rules, all of which
 * are available. */
bool partial_is_virtual(const struct partial *p, const struct ast_list *ref);

/* substitution.c */

/* Creates a constant term. */
struct ast_term *partial_constant(struct partial *p, struct value v);

/* Creates a variable term. */
struct ast_term *partial_var(struct partial *p, struct str name);

/* Creates a fresh variable. */
struct ast_term *partial_new_var(struct partial *p);
/* Returns `head` followed by the parts of `ref` from `from` on, or `head` if
 * there are none. */
struct ast_term *partial_ref(struct partial *p, struct ast_term *head, const struct ast_list *ref,
    size_t from);
/* Creates `a = b` at the location of `at`, which may be NULL. */
struct ast_expr *partial_equation(struct partial *p, const struct ast_expr *at, struct ast_term *a,
    struct ast_term *b);

/* Creates an expression of one term at the location of `at`, which may be NULL. */
struct ast_expr *partial_term_expr(struct partial *p, const struct ast_expr *at,
    struct ast_term *term);

/* Returns true for `a = b`. */
bool partial_is_eq(const struct ast_expr *expr);

/* One side of an equation, or the term of a single-term expression. */
struct partial_side {
	const struct ast_expr *expr;
	struct ast_term *term;
	struct ast_term *other; /* NULL for a single term. */
};
/* Gets side `i` of an expression. Returns false if there is none. */
bool partial_side(const struct ast_expr *expr, size_t i, struct partial_side *ret);
/* Returns a new expression with `term` on that side. */
struct ast_expr *partial_replace_side(struct partial *p, const struct partial_side *side,
    struct ast_term *term);

/* Converts a term to a value. Returns false if it is not constant. */
bool partial_value(struct partial *p, const struct ast_term *term, struct value *ret);
/* Returns true if the term consists only of constants and variables. */
bool partial_is_plain(const struct ast_term *term);
/* Returns the number of AST nodes in a term. A value counts as one. */
size_t partial_size(struct ast_term *term);
/* Returns the value tag of a literal, or that of VALUE_UNDEF for other terms. */
enum value_tag partial_shape(const struct ast_term *term);
/* Returns the number of members of a collection literal, or 0 for other terms. */
size_t partial_n_members(const struct ast_term *term);

/* Returns the key and the value of member `i` of a collection literal. */
struct ast_pair partial_member(struct partial *p, const struct ast_term *term, size_t i);

/* Returns true if the variable is neither bound nor deferred. */
bool partial_is_free(const struct partial *p, struct str var);

/* Returns true if a residual expression binds the variable. */
bool partial_is_deferred(const struct partial *p, struct str var);

/* Returns true if the term has a free variable. Resets the scratch arena. */
bool partial_has_free(struct partial *p, const struct ast_term *term);
/* Binds a free variable to a term without free variables. */
void partial_bind(struct partial *p, struct str var, struct ast_term *term);
/* Defers those of the variables that are free. */
void partial_defer(struct partial *p, const struct var_set *vars);
/* Undoes all bindings after the first `n` of the trail. */
void partial_unbind(struct partial *p, size_t n);

/* Returns a copy of an expression with the current bindings substituted. */
struct ast_expr *partial_plug(struct partial *p, const struct ast_expr *expr);

/* Returns a copy of a term with the current bindings substituted. */
struct ast_term *partial_plug_term(struct partial *p, const struct ast_term *term);
/* Returns a copy of a body with its free variables renamed apart. */
struct ast_body partial_fresh_body(struct partial *p, const struct ast_body *body);
/* Returns a copy of a rule, without `else` branches, with all variables renamed
 * apart. */
struct ast_rule *partial_fresh_rule(struct partial *p, const struct ast_rule *rule);

/* solve.c */

/* The expansion of an expression: a disjunction of bodies. */
struct partial_branches {
	VEC(struct ast_body) list;
	size_t max; /* The limit on branches; at least 1. */
	bool is_residual; /* The bodies need no further evaluation. */
};
/* Adds a branch with room for `n` expressions. The pointer is valid until the
 * next one is added. */
struct ast_body *partial_add_branch(struct partial *p, struct partial_branches *branches, size_t n);

/* Appends an expression to a body that has room for it. */
static inline void
partial_add(struct ast_body *body, struct ast_expr *expr)
{
	body->exprs[body->n++] = expr;
}

/* Appends all expressions of `more` to a body that has room for them. */
static inline void
partial_add_all(struct ast_body *body, const struct ast_body *more)
{
	for (size_t i = 0; i < more->n; i++)
		partial_add(body, more->exprs[i]);
}

/* One residual body, with its specialized head. */
struct partial_case {
	struct ast_body body;
	struct ast_head head;
};
struct partial_cases {
	struct partial_case *items;
	size_t n, cap;
};

/* Returns at most `max` residual cases of a body under the current bindings,
 * which it restores. `head` may be NULL. Its arguments are unknown, and the
 * variables of its ref keep their names. */
struct partial_cases partial_solve(struct partial *p, const struct ast_head *head,
    const struct ast_body *body, size_t max);
/* Charges fuel. Returns false if the fuel or the memory is exhausted, or the
 * evaluation is cancelled. */
bool partial_spend(struct partial *p, uint64_t steps);

/* Expansion of expressions. False means that the expression is kept. */

/* Evaluates a known expression, with one branch per solution. Only the
 * variables that `head` or the goals use are bound. */
bool partial_eval_known(struct partial *p, struct ast_expr *expr, const struct partial_goal *goals,
    const struct ast_head *head, struct partial_branches *ret);
/* Evaluates a known ground ref, whose value may be undefined. Results are
 * cached, since many branches read the same documents. Returns false if the
 * value is unavailable. */
bool partial_eval_ref(struct partial *p, struct ast_term *ref, struct value *ret);

/* Returns true if the value prints as more than PARTIAL_VALUE_MAX bytes. */
bool partial_is_large(struct value v);

/* Expands a partly unknown equation or term. */
bool partial_decompose(struct partial *p, const struct ast_expr *expr,
    struct partial_branches *ret);

/* Expands a ref to the bodies of its rules. */
bool partial_inline_ref(struct partial *p, const struct partial_side *side,
    struct partial_branches *ret);

/* Expands a call to the bodies of its function. */
bool partial_inline_call(struct partial *p, const struct ast_expr *expr,
    struct partial_branches *ret);

/* Expands a negation, including the compiled forms of `and` and `or`. */
bool partial_not(struct partial *p, const struct ast_expr *expr, struct partial_branches *ret);

/* Unrolls an `every` over a known domain. */
bool partial_every(struct partial *p, const struct ast_expr *expr, struct partial_branches *ret);

/* copy_propagation.c */

/* Removes variables that only copy a term, except those in `kept`. Those in
 * `given` are bound before the body. */
void partial_propagate_copies(struct partial *p, struct ast_body *body, const struct var_set *kept,
    const struct var_set *given);

/* optimize_rules.c */

/* Appends the cases as rules, without duplicates. */
void partial_write(struct partial *p, const struct partial_cases *cases, struct buf *out);
