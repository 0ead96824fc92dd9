/* Internal interface of the planner. A struct planner is used by one thread.
 *
 * The planner emits statements into the current block. A loop opens a nested
 * block that receives everything after it, so the rest of a body ends up in its
 * innermost loop without continuations.
 *
 * The first error (a limit, or a construct that the compiler should have
 * rejected) is recorded, and planning then continues without effect. The
 * functions here therefore return no errors. */
#pragma once

#include "rego/compile/var_set.h"
#include "rego/plan/plan.h"

/* A block under construction. Its statements move to the arena when it ends. */
struct open_block {
	struct ir_block *block;
	VEC(struct ir_stmt) stmts; /* On the heap; reused by later blocks. */
};

struct binding {
	struct str name;
	ir_operand operand;
};

/* State of planning one function. */
struct planner {
	const struct plan *plan;
	struct arena *arena;
	struct arena *scratch; /* Reset after each function. */
	struct rego_errors *errors;
	bool failed;

	struct ir_func *func;
	uint32_t n_locals; /* In use; func->n_locals is the peak. */
	VEC(struct open_block) open; /* On the heap; the first `nest` are open. */
	unsigned nest; /* Nesting depth, including the current block. */
	const struct ast_loc *loc; /* The current source location. */
	VEC(struct value) constants; /* On the heap. */
	VEC(struct binding) bound; /* On the heap, innermost scope last. */
	struct var_set vars; /* In `scratch`; `number` indexes `bound`. */
	unsigned position; /* The expression's index in `body`. */
	const struct ast_body *body; /* The current body. */
	const struct renamed_vars *renamed; /* The query's source names, or NULL. */
};

/* A saved planner state: the open blocks, the bound variables and the locals in
 * use. Locals allocated inside a scope are reused after it ends. */
struct scope {
	unsigned nest;
	size_t n_bound;
	uint32_t n_locals;
};

/* ir_builder.c */

/* Initializes a planner that allocates IR in `arena` and reports to `errors`. */
void planner_init(struct planner *p, const struct plan *plan, struct arena *arena,
    struct rego_errors *errors);

/* Frees the planner's working memory. */
void planner_fini(struct planner *p);

/* Starts a function and opens its body block. */
void func_begin(struct planner *p, struct ir_func *func);

/* Closes all blocks, stores the constants and plans the joins of the function. */
void func_end(struct planner *p);

/* Reports a compile error at the current location, unless one was already reported. */
void planner_fail(struct planner *p, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* Allocates a local. Fails the planner beyond IR_LOCALS_MAX. */
int32_t new_local(struct planner *p);

/* Adds a constant and returns its operand. */
ir_operand new_constant(struct planner *p, struct value v);

/* Appends a statement to the current block. The pointer is valid until the next
 * statement is added. */
struct ir_stmt *emit(struct planner *p, enum ir_op op);

/* Appends a statement with the operand `a`. */
struct ir_stmt *emit_a(struct planner *p, enum ir_op op, ir_operand a);
/* Appends a statement with a fresh target local, and returns that local. */
int32_t emit_to(struct planner *p, enum ir_op op, ir_operand a, ir_operand b);

/* Copies an operand list into a statement. */
void emit_args(struct planner *p, struct ir_stmt *stmt, const ir_operand *args, size_t n);
/* Appends a statement that always fails. */
void emit_fail(struct planner *p);
/* Appends a break out of all blocks opened since `outer`, and out of the block
 * of `outer` too if `extra` is 1. */
void emit_break(struct planner *p, const struct scope *outer, unsigned extra);
/* Opens the block of the most recent statement. */
void open_block(struct planner *p);

/* Saves the current scope. */
struct scope scope_begin(struct planner *p);

/* Closes the blocks, and releases the variables and locals, added since `scope`. */
void scope_end(struct planner *p, struct scope scope);

/* Looks up the operand of a variable. Returns false if it is unbound. */
bool var_get(struct planner *p, struct str name, ir_operand *ret);

/* Binds a variable to an operand until the scope ends. */
void var_bind(struct planner *p, struct str name, ir_operand operand);
/* Emits a failure for a read of an unbound variable, as OPA does, and returns a
 * placeholder. The compiler lets such reads pass in a set that is a ref
 * operand, at the head of a ref in a unified array, and if a policy uses names
 * such as __local0__. */
ir_operand var_unbound(struct planner *p, struct str name);

/* term.c */

/* Emits the statements that compute a term, and returns its operand. */
ir_operand plan_term(struct planner *p, const struct ast_term *term);
/* Folds a term to a constant. Returns false if it is not constant. */
bool term_constant(struct planner *p, const struct ast_term *term, struct value *ret);
/* Returns true if the term has an unbound variable outside ref operands and
 * comprehensions. */
bool term_needs_vars(struct planner *p, const struct ast_term *term);
/* Returns true if the term has an unbound variable outside comprehensions. */
bool term_has_unbound(struct planner *p, const struct ast_term *term);
/* Returns the dotted name of a ref, such as "a.b.c", valid until the function
 * ends. Returns false if the ref is not a sequence of names. */
bool term_dotted(struct planner *p, const struct ast_term *term, struct str *ret);

/* ref.c */

/* Emits the lookups and loops for a ref, and returns its operand. */
ir_operand plan_ref(struct planner *p, const struct ast_term *ref);
/* Returns the function that a ref names, or NULL. */
const struct ir_func *ref_func(struct planner *p, const struct ast_term *ref);
/* Returns the rule tree node that a constant `data` ref leads to, or -1. */
int32_t ref_node(struct planner *p, const struct ast_term *ref);

/* unify.c */

/* Emits the unification `a = b`. */
void plan_unify(struct planner *p, const struct ast_term *a, const struct ast_term *b);
/* Matches an operand against a pattern, binding the pattern's unbound variables. */
void plan_match(struct planner *p, ir_operand value, const struct ast_term *pattern);

/* expr.c */

/* Emits the expressions of a body. Later statements run once per solution. */
void plan_body(struct planner *p, const struct ast_body *body);

/* Emits one expression with its `with` modifiers and negation. */
void plan_expr(struct planner *p, const struct ast_expr *expr);
/* Emits a call that is used as a term, and returns its result. */
ir_operand plan_call_term(struct planner *p, const struct ast_term *call);

/* with.c */

/* Opens a block in which the expression's `with` modifiers apply. */
void with_open(struct planner *p, const struct ast_expr *expr);

/* Opens a block that restores the outer scope for the rest of the body. */
void with_restore(struct planner *p);

/* hash_join.c */

/* Attaches hash join plans to the scans in a block. The IR nesting limits bound
 * the recursion. */
void plan_joins(struct planner *p, struct ir_block *block);

/* trace.c. Except for trace_every(), these do nothing without tracing. */

/* Returns true if the policy is compiled with tracing. */
bool is_traced(const struct planner *p);

/* Opens the trace block around an expression and what follows it. */
void trace_expr_begin(struct planner *p, const struct ast_expr *expr);
/* Opens the trace block for what follows the expression. */
void trace_expr_next(struct planner *p, const struct ast_expr *expr);

/* Opens the trace block around a body. */
void trace_body_begin(struct planner *p, const struct ast_body *body);
/* Opens the trace block that consumes a solution of the body. */
void trace_body_exit(struct planner *p, const struct ast_body *body, bool early);

/* Opens the trace block around a rule. */
void trace_rule_begin(struct planner *p, const struct ast_rule *rule);
/* Opens the trace block in which the rule's head is matched. */
void trace_head_begin(struct planner *p, const struct ast_rule *rule);

/* Opens the trace block for what follows a matched head. */
void trace_head_next(struct planner *p, const struct ast_rule *rule);
/* Opens the trace block that consumes a solution of the rule. The local
 * `result` holds the rule's value afterwards. */
void trace_rule_exit(struct planner *p, const struct ast_rule *rule, int32_t result);
/* Opens the block of a traced `every` loop. An iteration succeeds by breaking
 * out of the block. */
void trace_every(struct planner *p, const struct ast_expr *expr, ir_operand domain, int32_t key,
    int32_t member);

/* Emits the event for a call of trace(). */
void trace_note(struct planner *p, ir_operand text);

/* source_map.c */

/* Maps the variables in an expression's source text to their current operands.
 * `key` and `member` are used only for `every`. */
struct ir_source_map source_map_expr(struct planner *p, const struct ast_expr *expr, int32_t key,
    int32_t member);

/* Maps the variables in a term's source text to their current operands. */
struct ir_source_map source_map_term(struct planner *p, const struct ast_term *term);

/* trace_index.c */

/* Builds the OPA-compatible rule index of a traced function. */
void plan_index(struct planner *p, struct ir_func *func, const struct rule_node *node);

/* Returns the position of a rule in the index, or IR_INDEX_NONE. */
uint32_t index_of_rule(const struct ir_index *index, const struct ast_rule *rule);

/* rule.c */

/* Plans the function for the rules of a rule tree node. If their refs have
 * variables, it includes the rules below the node. */
void plan_rules(struct planner *p, struct ir_func *func);
/* Returns true if the node's function also covers the nodes below it. */
bool node_covers_subtree(const struct rule_node *node);

/* Returns the kind of function that the node's rules become. */
enum ir_func_kind node_kind(const struct rule_node *node);
/* A list of the constant names in rule heads. */
struct names {
	VEC(struct value) list; /* In the arena. */
};

/* Appends the constant names that follow the first key in the heads at and
 * below a node. Returns the greatest distance of a name from that key. */
unsigned node_names(struct arena *arena, const struct rule_node *node, struct names *names);

/* Returns the number of arguments of the node's function. */
unsigned node_n_args(const struct rule_node *node);
