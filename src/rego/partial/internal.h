/* What the files of partial evaluation share. */
#pragma once

#include "rego/compile/vars.h"
#include "rego/partial/partial.h"
#include "rego/plan/plan.h"
#include "rego/vm/vm.h"

enum partial_state {
	PARTIAL_UNSEEN,
	PARTIAL_WITHIN,
	PARTIAL_KNOWN,
	PARTIAL_UNKNOWN
};

/* An expression that is still to be taken on this way, and those behind it. Ways share
 * their ends. */
struct partial_goal {
	const struct ast_expr *expr;
	bool settled; /* it is what was left of others already */
	const struct partial_goal *next;
};

struct partial {
	const struct plan *plan;
	const struct partial_how *how;
	struct arena *arena;
	struct rego_eval eval; /* its fuel is what is left */
	size_t bytes_before; /* that it had */
	struct arena *scratch; /* of one look at an expression */
	struct arena *asking; /* of one question */
	/* Of a query. NULL for rules, which stay right where an expression that ends
	 * in an error is kept, and may go on naming what they named. */
	struct rego_errors *errors;
	enum err stopped; /* not OK: what comes of it from now on is of no use */

	/* What is known. */
	VEC(struct ast_list) unknowns; /* the caller's, then what a `with` replaces */
	struct var_set replaced; /* names of builtins that one replaces */
	/* What is looked at may be asked for within a `with` of the policies: what one
	 * replaces is unknown. A query itself never is. */
	bool in_world;
	uint8_t *rules[2]; /* enum partial_state, by in_world and the rules' numbers */
	size_t n_rules; /* with each `else` */
	unsigned depth; /* of rules that are being looked at */
	struct map constants; /* text of a ref -> struct value */
	bool only_small; /* what is too large to be written counts as unknown */

	/* The way that is being gone. A variable is free, or bound to a term, or open:
	 * an expression that was kept binds it, when what is left is evaluated. */
	struct var_set vars; /* `data` is its term; its own where open; NULL where free */
	VEC(size_t) trail; /* places in `vars` of those that are not free, in order */
	VEC(struct ast_expr *) kept;
	unsigned nested; /* bodies of `not` and `every` that are being solved */
	unsigned n_vars; /* that were made */
	bool folded; /* something of a document was evaluated, or taken in */
	bool crowded; /* an expression was kept, for it had too many ways */
};

/* -- known.c: what an expression reads ---------------------------------------- */

/* `query` is NULL where any may be asked. */
void partial_init(struct partial *p, const struct plan *plan,
    const struct partial_how *how, struct ast_body *query, struct arena *arena);
void partial_fini(struct partial *p);

/* Does the expression read nothing unknown, and no variable that is open?
 * `*ret_reads` (or NULL) says whether it reads a document at all. */
bool partial_is_known(struct partial *p, struct ast_expr *expr, bool *ret_reads);
bool partial_term_is_known(struct partial *p, struct ast_term *term);
/* Calls `fn` for each node of the rules that the ref may mean, until one returns false. */
typedef bool partial_node_fn(const struct rule_node *node, void *ctx);
bool partial_each_node(const struct partial *p, const struct ast_list *ref,
    partial_node_fn *fn, void *ctx);

struct partial_rules {
	struct ast_rule **items;
	size_t n, cap;
};
/* The rules that these refs or that body (or NULL) may mean, and all that they name. */
struct partial_rules partial_reach(const struct partial *p,
    const struct ast_list *refs, size_t n, struct ast_body *body);

/* Is the last operand of the call its one result? */
bool partial_has_output(const struct partial *p, const struct ast_expr *call);
/* Is it a builtin's, which cannot take a constant that it gets? */
bool partial_is_ill_typed(struct partial *p, const struct ast_expr *call);
/* May the document be one that is unknown itself? */
bool partial_is_unknown(const struct partial *p, const struct ast_list *ref);
/* Is all of it one of the caller's unknowns? */
bool partial_is_within_unknown(const struct partial *p, const struct ast_list *ref);
/* Did the caller ask for it to be named in what is left? */
bool partial_is_whole(const struct partial *p, const struct ast_list *ref);
/* Do rules alone make the document of data, all of which are here? */
bool partial_is_virtual(const struct partial *p, const struct ast_list *ref);

/* -- terms.c: making them, and what variables stand for ------------------------- */

struct ast_term *partial_constant(struct partial *p, struct value v);
struct ast_term *partial_var(struct partial *p, struct str name);
struct ast_term *partial_new_var(struct partial *p);
/* `head`, and behind it the parts of `ref` from `from` on, if there are any. */
struct ast_term *partial_ref(struct partial *p, struct ast_term *head,
    const struct ast_list *ref, size_t from);
/* `a = b`, and `term` alone, at the place of `at`. */
struct ast_expr *partial_equation(struct partial *p, const struct ast_expr *at,
    struct ast_term *a, struct ast_term *b);
struct ast_expr *partial_holds(struct partial *p, const struct ast_expr *at,
    struct ast_term *term);
bool partial_is_eq(const struct ast_expr *expr);

/* A side of an equation, or the term of an expression that is no more. */
struct partial_side {
	const struct ast_expr *expr;
	struct ast_term *term;
	struct ast_term *other; /* NULL = it must hold */
};
/* False where it has no side `i`. */
bool partial_side(const struct ast_expr *expr, size_t i, struct partial_side *ret);
/* The same expression with `term` on that side. */
struct ast_expr *partial_instead(struct partial *p,
    const struct partial_side *side, struct ast_term *term);

/* False where it is no constant. */
bool partial_value(struct partial *p, const struct ast_term *term,
    struct value *ret);
/* Is it made of constants and variables alone? */
bool partial_is_plain(const struct ast_term *term);
/* Its nodes; a value is one. */
size_t partial_size(struct ast_term *term);
/* What it is, where that is written: VALUE_UNDEF's for a variable or a ref. */
enum value_tag partial_shape(const struct ast_term *term);
/* Of what is written as a collection; 0 for all else. */
size_t partial_n_members(const struct ast_term *term);
struct ast_pair partial_member(struct partial *p, const struct ast_term *term,
    size_t i);

bool partial_is_free(const struct partial *p, struct str var);
bool partial_is_open(const struct partial *p, struct str var);
bool partial_has_free(struct partial *p, const struct ast_term *term);
/* To a term without free variables. */
void partial_bind(struct partial *p, struct str var, struct ast_term *term);
/* Those of them that are free. */
void partial_open(struct partial *p, const struct var_set *vars);
/* Frees all but the first `n` of the trail. */
void partial_unbind(struct partial *p, size_t n);

/* Copies, with what their variables are bound to. */
struct ast_expr *partial_plug(struct partial *p, const struct ast_expr *expr);
struct ast_term *partial_plug_term(struct partial *p, const struct ast_term *term);
/* A copy in which the variables that are free have names that nothing else has. */
struct ast_body partial_fresh_body(struct partial *p, const struct ast_body *body);
/* The same of all variables of a rule, without its `else`. */
struct ast_rule *partial_fresh_rule(struct partial *p, const struct ast_rule *rule);

/* -- solve.c: all ways through a body -------------------------------------------- */

/* What can stand for an expression: bodies of which one must hold. */
struct partial_ways {
	VEC(struct ast_body) list;
	size_t max; /* for which there is room; 1 at least */
	bool settled; /* as a goal may be */
};
/* False where there is no room for so many. */
bool partial_ways_fit(struct partial *p, const struct partial_ways *ways, size_t n);
/* One more, with room for `n` expressions. It stays where it is until the next. */
struct ast_body *partial_way(struct partial *p, struct partial_ways *ways, size_t n);

static inline void
partial_add(struct ast_body *body, struct ast_expr *expr)
{
	body->exprs[body->n++] = expr;
}

static inline void
partial_add_all(struct ast_body *body, const struct ast_body *more)
{
	for (size_t i = 0; i < more->n; i++)
		partial_add(body, more->exprs[i]);
}

/* One of the bodies that another has become, and its head there. */
struct partial_case {
	struct ast_body body;
	struct ast_head head;
};
struct partial_cases {
	struct partial_case *items;
	size_t n, cap;
};

/* What is left of a body on the way that is being gone, which stays as it is: `max`
 * cases at most. The arguments of `head` (or NULL) are unknown; the variables of its
 * ref keep their names. */
struct partial_cases partial_solve(struct partial *p, const struct ast_head *head,
    const struct ast_body *body, size_t max);
/* False where the steps or the bytes are spent, or nobody waits any more. */
bool partial_spend(struct partial *p, uint64_t steps);

/* -- the rest: each finds the ways of one kind of expression, or is false --------- */

/* ask.c: of one that is known. What it binds counts if `head` or the goals have it. */
bool partial_ask(struct partial *p, struct ast_expr *expr,
    const struct partial_goal *goals, const struct ast_head *head,
    struct partial_ways *ret);
/* The value of a ref without variables that is known, which may be undefined. */
bool partial_ask_ref(struct partial *p, struct ast_term *ref, struct value *ret);
bool partial_is_large(struct value v);

/* apart.c: of an equation or a term, by what is known or written of it. */
bool partial_apart(struct partial *p, const struct ast_expr *expr,
    struct partial_ways *ret);

/* inline.c: of what names rules, by their bodies. */
bool partial_inline_ref(struct partial *p, const struct partial_side *side,
    struct partial_ways *ret);
bool partial_inline_call(struct partial *p, const struct ast_expr *expr,
    struct partial_ways *ret);

/* logic.c: of `not`, which `and` and `or` are made of, and of `every`. */
bool partial_not(struct partial *p, const struct ast_expr *expr,
    struct partial_ways *ret);
bool partial_every(struct partial *p, const struct ast_expr *expr,
    struct partial_ways *ret);

/* -- tidy.c ---------------------------------------------------------------------- */

/* Leaves out variables that only carry something from one expression to others,
 * but for those in `kept`. Those in `given` are bound before it. */
void partial_tidy(struct partial *p, struct ast_body *body,
    const struct var_set *kept, const struct var_set *given);

/* -- rules.c --------------------------------------------------------------------- */

/* Appends them as rules; those that say the same once. */
void partial_write(struct partial *p, const struct partial_cases *cases,
    struct buf *out);
