/* What the files of the planner share.
 *
 * The planner emits statements into the current block. A loop opens a block
 * inside of it, and what follows goes there: so the rest of a body lands in
 * its innermost loop without any continuation.
 *
 * An error (a limit, or what the compiler should have refused) is recorded
 * once; planning then goes on without effect. So its functions return no
 * error. */
#pragma once

#include "rego/compile/vars.h"
#include "rego/plan/plan.h"

/* A block that still grows. Its statements go to the arena once it ends. */
struct open_block {
	struct ir_block *block;
	VEC(struct ir_stmt) stmts; /* heap; room that later blocks use again */
};

struct binding {
	struct str name;
	ir_operand operand;
};

/* What is being planned: one function. */
struct planner {
	const struct plan *plan;
	struct arena *arena;
	struct arena *scratch; /* reset after each function */
	struct rego_errors *errors;
	bool failed;

	struct ir_func *func;
	uint32_t n_locals; /* in use; func->n_locals is the most of them */
	VEC(struct open_block) open; /* heap; the first `nest` are */
	unsigned nest; /* blocks around and including the current one */
	const struct ast_loc *loc; /* of what is planned now */
	VEC(struct value) constants; /* heap */
	VEC(struct binding) bound; /* heap, innermost scope last */
	struct var_set vars; /* in `scratch`; `number` is the place in `bound` */
	unsigned position; /* of the expression in its body */
	const struct ast_body *body; /* which is this one */
	const struct renamed_vars *renamed; /* of the query, or NULL */
};

/* A place to come back to: the block, the variables known in it, and the
 * locals in use: those of a scope are used again behind it. */
struct scope {
	unsigned nest;
	size_t n_bound;
	uint32_t n_locals;
};

/* -- emit.c: functions, blocks, locals, constants, variables -------------- */

void planner_init(struct planner *p, const struct plan *plan,
    struct arena *arena, struct rego_errors *errors);
void planner_fini(struct planner *p);
void func_begin(struct planner *p, struct ir_func *func);
void func_end(struct planner *p);

void planner_fail(struct planner *p, const char *fmt, ...) PRINTF_LIKE(2, 3);
int32_t new_local(struct planner *p);
ir_operand new_constant(struct planner *p, struct value v);

/* Adds a statement to the current block; the result is valid until the next
 * one is added. */
struct ir_stmt *emit(struct planner *p, enum ir_op op);
struct ir_stmt *emit_a(struct planner *p, enum ir_op op, ir_operand a);
/* Adds a statement with a fresh target local, which it returns. */
int32_t emit_to(struct planner *p, enum ir_op op, ir_operand a, ir_operand b);
void emit_args(struct planner *p, struct ir_stmt *stmt, const ir_operand *args,
    size_t n);
/* Fails always. */
void emit_fail(struct planner *p);
/* Leaves all blocks down to the one that `outer` stands in, and that one as
 * well if `extra` is 1. */
void emit_break(struct planner *p, const struct scope *outer, unsigned extra);
/* Opens the block of the statement added last. */
void open_block(struct planner *p);

struct scope scope_begin(struct planner *p);
void scope_end(struct planner *p, struct scope scope);

bool var_get(struct planner *p, struct str name, ir_operand *ret);
void var_bind(struct planner *p, struct str name, ir_operand operand);
/* A variable that is read and has no value, which the compiler lets pass where
 * it cannot be bound: in a set that is the operand of a ref, at the head of a
 * ref in an array that is unified, or where a policy uses names such as
 * __local0__. As in OPA nothing equals it: what reads it fails. */
ir_operand var_unbound(struct planner *p, struct str name);

/* -- term.c --------------------------------------------------------------- */

/* Emits what computes the term, and returns where its value is. */
ir_operand plan_term(struct planner *p, const struct ast_term *term);
/* Is the term a constant? */
bool term_constant(struct planner *p, const struct ast_term *term,
    struct value *ret);
/* Does it have a variable that is not bound yet, other than in an operand of
 * a ref or inside of a comprehension? */
bool term_needs_vars(struct planner *p, const struct ast_term *term);
/* The same, operands of refs included. */
bool term_has_unseen(struct planner *p, const struct ast_term *term);
/* "a.b.c" of a ref of names, until the function ends; false where it is no such ref. */
bool term_dotted(struct planner *p, const struct ast_term *term,
    struct str *ret);

/* -- ref.c ---------------------------------------------------------------- */

ir_operand plan_ref(struct planner *p, const struct ast_term *ref);
/* The function that a ref to it names, or NULL. */
const struct ir_func *ref_func(struct planner *p, const struct ast_term *ref);
/* The node that all of a constant ref into data leads to, or -1. */
int32_t ref_node(struct planner *p, const struct ast_term *ref);

/* -- unify.c -------------------------------------------------------------- */

void plan_unify(struct planner *p, const struct ast_term *a,
    const struct ast_term *b);
/* The value of an operand against a pattern. */
void plan_match(struct planner *p, ir_operand value,
    const struct ast_term *pattern);

/* -- expr.c --------------------------------------------------------------- */

void plan_body(struct planner *p, const struct ast_body *body);
void plan_expr(struct planner *p, const struct ast_expr *expr);
/* A call in the place of a term: its result. */
ir_operand plan_call_term(struct planner *p, const struct ast_term *call);

/* -- with.c --------------------------------------------------------------- */

/* Opens the world of the expression's `with`; `with_restore` opens the world
 * around it for what follows. */
void with_open(struct planner *p, const struct ast_expr *expr);
void with_restore(struct planner *p);

/* -- join.c --------------------------------------------------------------- */

/* Gives the scans of a planned function their joins. */
void plan_joins(struct planner *p, struct ir_block *block);

/* -- trace.c: nothing where the policy is not traced ----------------------- */

bool is_traced(const struct planner *p);
void trace_expr_begin(struct planner *p, const struct ast_expr *expr);
/* What is planned now follows the expression. */
void trace_expr_next(struct planner *p, const struct ast_expr *expr);
void trace_body_begin(struct planner *p, const struct ast_body *body);
/* What is planned now is done with a solution of the body. */
void trace_body_exit(struct planner *p, const struct ast_body *body,
    bool early);
void trace_rule_begin(struct planner *p, const struct ast_rule *rule);
/* What is planned now is what the rule's head must fit, and after `next` what
 * follows it. */
void trace_head_begin(struct planner *p, const struct ast_rule *rule);
void trace_head_next(struct planner *p, const struct ast_rule *rule);
/* The same for a rule; `result` has its value behind it. */
void trace_rule_exit(struct planner *p, const struct ast_rule *rule,
    int32_t result);
/* Opens the block of a loop that goes on where its block is left by a break
 * that aims here. */
void trace_every(struct planner *p, const struct ast_expr *expr,
    ir_operand domain, int32_t key, int32_t member);
void trace_note(struct planner *p, ir_operand text);

/* -- place.c: where traced expressions stand ------------------------------- */

/* The expression with the variables that are bound now; `key` and `member` are
 * those of an `every`, else unused. */
struct ir_place place_of_expr(struct planner *p, const struct ast_expr *expr,
    int32_t key, int32_t member);
struct ir_place place_of_term(struct planner *p, const struct ast_term *term);

/* -- index.c --------------------------------------------------------------- */

void plan_index(struct planner *p, struct ir_func *func,
    const struct rule_node *node);
uint32_t index_of_rule(const struct ir_index *index,
    const struct ast_rule *rule);

/* -- rule.c --------------------------------------------------------------- */

/* The function of a rule tree's node: of its rules, and for rules with
 * variables in their refs of those below it too. */
void plan_rules(struct planner *p, struct ir_func *func);
/* Does the function of this node hold those below it? */
bool node_is_whole(const struct rule_node *node);
enum ir_func_kind node_kind(const struct rule_node *node);
/* The names that heads below the node have behind its first key, added to
 * `names`; returns how far behind it the last of them stands. */
struct names {
	VEC(struct value) list; /* in the arena */
};
unsigned node_names(struct arena *arena, const struct rule_node *node,
    struct names *names);
unsigned node_n_args(const struct rule_node *node);
