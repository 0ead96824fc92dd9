/* What the files of the explainer share. */
#pragma once

#include "rego/compile/vars.h"
#include "rego/vm/vm.h"
#include "rego/explain/explain.h"

/* One explanation. */
struct why {
	const struct plan *plan;
	struct rego_eval eval; /* its limits are what is left of them */
	struct arena *arena;
	struct buf *out;
	unsigned lines;
	unsigned depth; /* of rules that explain each other */
	unsigned names; /* variables that were made */
	bool stopped; /* a limit ended it: no question is answered any more */
	const char *failure; /* the error of the last question, or NULL */
	const char *builtin_error; /* of a builtin in it, or NULL */
	const char *near; /* the first field of the input that is nearly one */
};

/* What is true around a body: expressions to put before it, and the `with`s
 * that all of it is evaluated in. Everything is borrowed. */
struct scene {
	struct ast_body before;
	const struct ast_with *with;
	size_t n_with;
};

/* The part of a body that is evaluated already, and where. */
struct place {
	const struct scene *scene;
	const struct ast_body *body;
	size_t n; /* expressions of it that hold */
};

/* -- ask.c: questions ------------------------------------------------------- */

/* Do the first `n` expressions of the body hold? Then *ret has a row for each
 * solution, with the values of the variables. */
bool why_ask_body(struct why *w, const struct place *place,
    const struct query_var *vars, size_t n_vars, struct vm_rows *ret);
bool why_ask_holds(struct why *w, const struct place *place);
/* The values that a term has where the place is, in the world of `expr`; none
 * where it is undefined. */
bool why_ask_term(struct why *w, const struct place *place,
    const struct ast_expr *expr, const struct ast_term *term,
    struct vm_rows *ret);
/* The same for several at once: a row has all of them. */
bool why_ask_terms(struct why *w, const struct place *place,
    const struct ast_expr *expr, struct ast_term *const *terms, size_t n,
    struct vm_rows *ret);

struct ast_term *make_constant(struct why *w, struct value v);
struct ast_expr *make_equation(struct why *w, struct ast_term *a,
    struct ast_term *b);
/* The scene with what holds at the place before it, in the world of `expr`. */
struct scene why_scene_inside(struct why *w, const struct place *place,
    const struct ast_expr *expr);
/* An empty scene in that world, its `with`s as constants. */
struct scene why_scene_apart(struct why *w, const struct place *place,
    const struct ast_expr *expr);
void why_scene_add(struct why *w, struct scene *scene, struct ast_expr *expr);

/* -- show.c: lines ---------------------------------------------------------- */

/* Begins a line, indented; false where there is no room for it any more. */
bool why_begin(struct why *w, unsigned indent);
void why_end(struct why *w);
void why_line(struct why *w, unsigned indent, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
void why_value(struct why *w, struct value v);
/* The distinct values of a column: "1, 2 or 3"; "undefined" without any. */
void why_values(struct why *w, const struct vm_rows *rows, size_t column);
/* The first line of a source text, cut. */
void why_source(struct why *w, struct str text);
/* Where an `else` has no braces, its condition has the place and the text of all
 * of it, as OPA has it. */
bool why_is_else(struct str text);

/* Does the expression give the variable its value? */
bool why_gives(const struct ast_expr *expr, struct str var);

/* -- term.c: what the parts of an expression are ---------------------------- */

/* Appends ", where x is 1, input.y is undefined" for what `expr` is made of. */
void why_parts(struct why *w, const struct place *place,
    const struct ast_expr *expr);
/* A line where a number is compared with a string that is one. */
void tell_types(struct why *w, unsigned indent, const struct place *place,
    const struct ast_expr *expr);
/* Lines about what is missing in a ref that is undefined. */
void tell_missing(struct why *w, unsigned indent, const struct place *place,
    const struct ast_expr *expr);

/* -- body.c: conditions ----------------------------------------------------- */

/* The expression that the user wrote, of which `expr` is all or a part. */
const struct ast_expr *body_written(const struct ast_body *body,
    const struct ast_expr *expr);
/* How much of a body holds: `body->n` if all of it does. */
size_t body_reach(struct why *w, const struct scene *scene,
    const struct ast_body *body);
/* Appends "line 3: x > 1, where x is 0" about the expression that fails at the
 * place, ends the line, and goes on with lines about what is behind it. */
void tell_failing(struct why *w, unsigned indent, const struct place *place);
/* Lines for the conditions of a body that holds. */
void tell_holding(struct why *w, unsigned indent, const struct scene *scene,
    const struct ast_body *body);

/* -- why.c: rules ----------------------------------------------------------- */

/* What of a rule tree's node is asked for. */
struct subject {
	const struct rule_node *node;
	const struct value *args; /* of a function */
	size_t n_args;
	struct value key; /* of a partial rule, or undefined */
};

/* Lines about a node in the world of the scene, which has nothing before. */
void tell_node(struct why *w, unsigned indent, const struct scene *scene,
    const struct subject *subject);
/* Goes on with the rules that the failing expression at the place refers to. */
void tell_rules_of(struct why *w, unsigned indent, const struct place *place,
    const struct ast_expr *expr);
