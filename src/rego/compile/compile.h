/* The compiler's front door: parsed modules in, rewritten ones out.
 *
 * After it the planner may rely on this:
 *
 * 1. Every ref is absolute: it begins with the variable `data` or `input`, or
 *    with a local variable. Bare `data` and `input` are refs of one part.
 * 2. The user's local variables, arguments too, are called __local<n>__;
 *    generated ones share that numbering. Wildcards are called $<n>.
 * 3. Bodies stand in an order in which every variable is bound before an
 *    expression that needs it.
 * 4. There are no nested calls: f(g(x)) is two expressions, `g(x, l)` with its
 *    output as last argument, and `f(l)`. Operands of calls and of `=` hold no
 *    refs but at the top of an `=`; refs and comprehensions in other places
 *    are bound to generated variables before.
 * 5. `:=`, `some` and (in modules) `==` are gone: they have become `=`.
 *    `every` always has a key. `print` is gone, or internal.print.
 * 6. Heads (key, value, arguments, parts of the ref) hold no refs and no
 *    comprehensions. */
#pragma once

#include "rego/compile/annotations.h"
#include "rego/syntax/error.h"
#include "rego/builtin/builtin.h"
#include "rego/compile/capabilities.h"
#include "rego/compile/guess.h"
#include "rego/compile/options.h"
#include "rego/syntax/ast.h"

/* A node of the rule tree. Rules stand at the longest part of their path that
 * has no variable: p[x].q at p. */
struct rule_node {
	struct value key; /* a string for all but odd paths such as p[1] */
	struct rule_node *parent; /* NULL at the root, which is `data` */
	struct ast_rule **rules; /* as written, module by module; may be none */
	size_t n_rules;
	struct rule_node **children; /* by value_cmp of their keys */
	size_t n_children;
	struct guesses guesses;
	bool hidden; /* data.system: not seen when data is iterated */
};

/* Variables that the compiler made, and what the user called them. */
struct renamed_vars;
struct str renamed_var(const struct renamed_vars *renamed, struct str var);
struct rule_graph;
struct type;
struct type_node;

struct compiled {
	struct arena *arena;
	struct ast_module **modules; /* by file name */
	size_t n_modules;
	struct rule_node *root; /* never NULL */
	struct ast_rule **rules; /* all but the elses, module by module */
	size_t n_rules;
	struct rule_graph *graph; /* the compiler's: who depends on whom */
	struct type_node *types; /* the compiler's: what rules make */
	const struct type *input; /* what a schema says of it, or NULL */
	struct rego_options options;
	const struct renamed_vars *renamed;
	struct annotation_set annotations;
	struct builtin_set own; /* builtins of the caller's */
};

/* Are they written the same? */
bool term_eq(const struct ast_term *a, const struct ast_term *b);

/* The operator's name as a builtin has it: "count", "io.jwt.decode". Empty where it
 * is no ref of names. */
struct str operator_name(struct arena *arena, const struct ast_term *ref);

/* What a rule makes. */
enum rule_kind { RULE_SINGLE_VALUE, RULE_MULTI_VALUE };

static inline enum rule_kind
rule_kind(const struct ast_rule *rule)
{
	return rule->head.value != NULL ? RULE_SINGLE_VALUE : RULE_MULTI_VALUE;
}

/* Compiles the modules together, in place: they belong to the result, and must
 * live in `arena` like all it makes. The result is immutable. ERR_SYNTAX with
 * `errors` filled. */
MUST_CHECK enum err compile_modules(struct arena *arena,
    struct ast_module **modules, size_t n, const struct rego_options *options,
    struct compiled **ret, struct rego_errors *errors);

/* NULL where there is none. */
const struct rule_node *rule_node_child(const struct rule_node *node,
    struct value key);
/* Follows the constant parts of a ref that begins with `data`, as far as there
 * are nodes; `*ret_used` says how many parts were followed (at least 1). NULL
 * where it begins with something else. */
const struct rule_node *compiled_walk(const struct compiled *compiled,
    const struct ast_term *ref, size_t *ret_used);
/* The node that all of the ref leads to, or NULL. */
const struct rule_node *compiled_find(const struct compiled *compiled,
    const struct ast_term *ref);

/* A variable of a query that its results show. */
struct query_var {
	struct str var; /* its name in the compiled body */
	struct str name; /* as the user wrote it */
};

struct compiled_query {
	struct ast_body body;
	struct query_var *vars; /* in order of first appearance */
	size_t n_vars;
	/* For each expression of the query as written: the variable that has
	 * its value, empty where the value is `true`. */
	struct str *exprs;
	struct ast_loc *expr_locs; /* with the text of each */
	size_t n_exprs;
	const struct renamed_vars *renamed;
};

/* Compiles an ad-hoc query against modules; it is rewritten in place. Both
 * the body and the result live in `arena`. Names in it mean what they mean in
 * `context`, a module without rules, or NULL. */
MUST_CHECK enum err compile_query(struct arena *arena,
    const struct compiled *compiled, struct ast_module *context,
    struct ast_body body, const struct rego_options *options,
    struct compiled_query *ret, struct rego_errors *errors);
/* What that makes of `path`, which is the text of the rule's. False where the rule is a
 * function, or its path has more than names. */
bool compile_rule_query(struct arena *arena, const struct compiled *compiled,
    const struct ast_rule *rule, struct str path, struct compiled_query *ret);
