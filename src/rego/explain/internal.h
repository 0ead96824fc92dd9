/* Internal interface of the explainer. Everything is allocated in the
 * explanation's arena and used by one thread. */
#pragma once

#include "rego/compile/var_set.h"
#include "rego/vm/vm.h"
#include "rego/explain/explain.h"

/* The state of one explanation. */
struct explainer {
	const struct plan *plan;
	struct rego_eval eval; /* Its fuel limit is the remaining fuel. */
	struct arena *arena;
	struct buf *out;
	unsigned lines;
	unsigned depth; /* The depth of nested rule explanations. */
	unsigned names; /* The number of generated variables. */
	bool stopped; /* A limit was reached, so all further subqueries fail. */
	const char *failure; /* The error of the last subquery, or NULL. */
	const char *builtin_error; /* Its first builtin error, or NULL. */
	const char *near; /* The first hint about a misspelled input field. */
};

/* The context of a body: the expressions that precede it and the `with`
 * modifiers that apply to it. Everything is borrowed. */
struct context {
	struct ast_body before;
	const struct ast_with *with;
	size_t n_with;
};

/* A prefix of a body, in its context. */
struct prefix {
	const struct context *context;
	const struct ast_body *body;
	size_t n; /* The number of expressions. */
};

/* subquery.c */

/* Evaluates a prefix and returns true if it has solutions. `*ret` then has one
 * row of variable values per solution. */
bool subquery_body(struct explainer *ex, const struct prefix *prefix, const struct query_var *vars,
    size_t n_vars, struct vm_rows *ret);

/* Returns true if a prefix has a solution. */
bool subquery_holds(struct explainer *ex, const struct prefix *prefix);
/* Evaluates a term after a prefix, under the `with` modifiers of `expr`, which
 * may be NULL. Returns false if it is undefined. */
bool subquery_term(struct explainer *ex, const struct prefix *prefix, const struct ast_expr *expr,
    const struct ast_term *term, struct vm_rows *ret);
/* Evaluates several terms like subquery_term(), with one column each. */
bool subquery_terms(struct explainer *ex, const struct prefix *prefix, const struct ast_expr *expr,
    struct ast_term *const *terms, size_t n, struct vm_rows *ret);

/* Creates a constant term. */
struct ast_term *explain_new_constant(struct explainer *ex, struct value v);

/* Creates `a = b`. */
struct ast_expr *explain_new_equation(struct explainer *ex, struct ast_term *a, struct ast_term *b);
/* Returns the context for a body nested in `expr`: the prefix and the `with`
 * modifiers of `expr`. */
struct context context_nested(struct explainer *ex, const struct prefix *prefix,
    const struct ast_expr *expr);
/* Returns a context with only the `with` modifiers, whose values are evaluated
 * to constants. */
struct context context_detached(struct explainer *ex, const struct prefix *prefix,
    const struct ast_expr *expr);

/* Appends an expression to a context. */
void context_add(struct explainer *ex, struct context *context, struct ast_expr *expr);

/* output.c */

/* Starts an indented line. Returns false if the line limit is reached. */
bool explain_line_begin(struct explainer *ex, unsigned indent);

/* Ends the current line. */
void explain_line_end(struct explainer *ex);

/* Writes a whole line, unless the line limit is reached. */
void explain_line(struct explainer *ex, unsigned indent, const char *fmt, ...) PRINTF_LIKE(3, 4);

/* Appends a value, truncated if it is long. */
void explain_add_value(struct explainer *ex, struct value v);
/* Appends the distinct values of a column, such as "1, 2 or 3", or "undefined". */
void explain_add_values(struct explainer *ex, const struct vm_rows *rows, size_t column);
/* Appends the first line of a source text, truncated if it is long. */
void explain_add_source(struct explainer *ex, struct str text);
/* Returns true if the text is a whole `else`. As in OPA, the condition of an
 * `else` without braces has that location. */
bool source_is_else(struct str text);

/* Returns true if the expression binds the variable. */
bool expr_binds_var(const struct ast_expr *expr, struct str var);

/* operands.c */

/* Appends the operand values of `expr`: ", where x is 1, input.y is undefined". */
void explain_add_operands(struct explainer *ex, const struct prefix *prefix,
    const struct ast_expr *expr);
/* Writes a hint if a number is compared with a numeric string. */
void explain_types(struct explainer *ex, unsigned indent, const struct prefix *prefix,
    const struct ast_expr *expr);
/* Writes which part of each undefined ref is missing. */
void explain_missing(struct explainer *ex, unsigned indent, const struct prefix *prefix,
    const struct ast_expr *expr);

/* body.c */

/* Returns the source expression from which `expr` was generated, or `expr`. */
const struct ast_expr *body_source_expr(const struct ast_body *body, const struct ast_expr *expr);
/* Returns the length of the longest prefix that has a solution. */
size_t body_satisfied_len(struct explainer *ex, const struct context *context,
    const struct ast_body *body);
/* Finishes the current line with the failing expression after the prefix, such
 * as "line 3: x > 1, where x is 0", and then explains its cause. */
void explain_failure(struct explainer *ex, unsigned indent, const struct prefix *prefix);
/* Lists the conditions of a body that holds. */
void explain_success(struct explainer *ex, unsigned indent, const struct context *context,
    const struct ast_body *body);

/* explain.c */

/* The rule tree node to explain, with its arguments or key. */
struct subject {
	const struct rule_node *node;
	const struct value *args; /* For a function. */
	size_t n_args;
	struct value key; /* For a partial rule; otherwise VALUE_UNDEF. */
};

/* Prepares `ex` for subqueries. Returns true and the subject if the query is a single ref. */
bool explain_begin(struct explainer *ex, const struct compiled_query *query, struct subject *ret);
/* Returns the context of a rule's body, with the requested arguments and key bound. */
struct context explain_rule_context(struct explainer *ex, const struct context *outer,
    const struct ast_rule *rule, const struct subject *subject);

/* Explains a node. The context may contain only `with` modifiers. */
void explain_node(struct explainer *ex, unsigned indent, const struct context *context,
    const struct subject *subject);
/* Explains the rules that a failing expression refers to. */
void explain_referenced_rules(struct explainer *ex, unsigned indent, const struct prefix *prefix,
    const struct ast_expr *expr);
