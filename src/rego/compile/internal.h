/* Internal interface of the compiler: the state and the helpers that its stages
 * share. A struct compiler is used by one thread. */
#pragma once

#include "rego/builtin/builtin.h"
#include "rego/compile/compile.h"
#include "rego/compile/var_set.h"

enum {
	COMPILE_BODY_MAX = 10000, /* Expressions in a body. */
	COMPILE_PATH_MAX = 500, /* Parts of a package path plus a rule's ref. */
};

/* Features that a rule uses, so that stages can skip it. A flag may be set when
 * the feature is absent, but is never clear when it is present. */
enum {
	HAS_TEMPLATES = 1 << 0,
	HAS_PRINT = 1 << 1, /* A variable named `print`. */
	HAS_METADATA = 1 << 2, /* A variable named `rego`. */
	HAS_WITH = 1 << 3,
	HAS_DEPRECATED = 1 << 4, /* Calls of deprecated builtins. */
	HAS_VOID = 1 << 5, /* Terms that call builtins without a result. */
	HAS_COMPS = 1 << 6,
	HAS_HEAD_REF = 1 << 7, /* A head ref with more than one part. */
	HAS_HEAD_TERMS = 1 << 8, /* A non-constant key, value or argument. */
	HAS_OVERRIDE = 1 << 9, /* `input :=` or `data :=`. */
	HAS_BODIES = 1 << 10, /* Bodies of `every`, `not`, `and` or `or`. */
	/* Constructs that are or become comprehensions. */
	HAS_ANY_COMPS = HAS_COMPS | HAS_TEMPLATES | HAS_PRINT,
};

struct compiler {
	struct arena *arena; /* Holds the result. */
	struct arena *scratch; /* Reset after each rule. */
	struct arena *temp; /* Reset after each short computation. */
	struct compiled *compiled;
	const struct rego_options *options;
	struct rego_errors *errors;
	size_t n_errors; /* Errors that predate this compilation. */
	bool fatal; /* Later stages must not run. */
	bool is_query; /* Compiling a query instead of modules. */
	unsigned has; /* The HAS_* flags of all rules. */
	unsigned needs; /* The stage's HAS_* filter; 0 selects all rules. */
	struct ast_rule *rule; /* The current rule, or NULL. */
	struct var_gen gen;
	struct var_gen other_gen; /* The generator that is not in use. */
	bool in_added; /* `gen` is the generator for tool-added rules. */
	/* For each generated variable, by number, the term that it replaces, or
	 * NULL. Type errors show that term instead of the variable. Allocated
	 * on the heap. */
	VEC(const struct ast_term *) source_terms;
	bool show_source_terms;
	struct ast_term *eq; /* The shared `=` operator, or NULL. */
	struct ast_module *module; /* The current module, or NULL. */
};

/* Frees the compiler's working memory. Returns the source names of the
 * generated variables, in the result arena. */
const struct renamed_vars *compile_end(struct compiler *c);

/* Returns true if the body has at most COMPILE_BODY_MAX expressions. Reports an
 * error otherwise. */
bool compile_check_body_size(struct compiler *c, const struct ast_body *body);

/* Callbacks that process a module, a rule, or a rule with its `else` chain. */
typedef void compile_module_fn(struct compiler *c, struct ast_module *module);
typedef void compile_rule_fn(struct compiler *c, struct ast_rule *rule);
typedef void compile_chain_fn(struct compiler *c, struct ast_rule *first, void *ctx);

/* Sets HAS_* flags on the current rule. They also cover its `else` branches. */
void compile_set_flags(struct compiler *c, unsigned has);
/* Returns true if the current rule has any of the flags. Without a current
 * rule, tests the whole compilation. */
static inline bool
compile_has(const struct compiler *c, unsigned has)
{
	return ((c->rule != NULL ? c->rule->has : c->has) & has) != 0;
}

/* Prefetches the rules that follow `at` in an array that ends before `end`. */
void compile_prefetch(const struct compiler *c, struct ast_rule *const *at,
    struct ast_rule *const *end);
/* Calls `fn` for each rule of the module that passes the stage's filter. */
void compile_each_chain(struct compiler *c, struct ast_module *module, compile_chain_fn *fn,
    void *ctx);
/* Calls `fn` for each rule that passes the stage's filter, and for each of its
 * `else` branches. */
void compile_each_rule(struct compiler *c, struct ast_module *module, compile_rule_fn *fn);

/* Reports an error that stops the compilation after this stage. */
void compile_error(struct compiler *c, enum rego_code code, const struct ast_loc *loc,
    const char *fmt, ...) PRINTF_LIKE(4, 5);
/* Reports an error but lets later stages run, so that they can find more. */
void compile_error_nonfatal(struct compiler *c, enum rego_code code, const struct ast_loc *loc,
    const char *fmt, ...) PRINTF_LIKE(4, 5);

/* Details of an error, as text lines (NULL if there are none) and as JSON. */
struct error_details {
	const char *lines, *json;
};

/* Reports a non-fatal error with details. */
void compile_error_details(struct compiler *c, enum rego_code code, const struct ast_loc *loc,
    struct error_details details, const char *fmt, ...) PRINTF_LIKE(5, 6);

/* Stages */

/* Normalizes syntax variants, checks size limits and sets the HAS_* flags. */
void stage_normalize(struct compiler *c, struct ast_module *module);

/* Resolves imports and rule names to absolute refs. */
void stage_resolve_refs(struct compiler *c);

/* Moves composite parts of head refs into the body. */
void stage_head_refs(struct compiler *c, struct ast_module *module);

/* Rejects rules and variables that shadow `input` or `data`. */
void stage_root_overrides(struct compiler *c, struct ast_module *module);

/* Rejects duplicate import names. */
void stage_imports(struct compiler *c, struct ast_module *module);

/* Builds the rule tree. */
void stage_rule_tree(struct compiler *c);

/* Renames local variables uniquely and removes `:=` and `some`. */
void stage_local_vars(struct compiler *c, struct ast_module *module);

/* Rewrites template strings as calls. */
void stage_templates(struct compiler *c, struct ast_module *module);

/* Rejects calls of void builtins that are used as values. */
void stage_void_calls(struct compiler *c, struct ast_module *module);

/* Erases print() calls or rewrites them as internal.print. */
void stage_print_calls(struct compiler *c, struct ast_module *module);

/* Hoists nested calls into separate expressions. */
void stage_expr_terms(struct compiler *c, struct ast_module *module);

/* Parses and indexes METADATA annotations. */
void stage_annotations(struct compiler *c);

/* Replaces calls of rego.metadata with constants. */
void stage_metadata_calls(struct compiler *c, struct ast_module *module);

/* Moves refs from comprehension heads into their bodies. */
void stage_comp_terms(struct compiler *c, struct ast_module *module);

/* Moves refs and comprehensions from rule heads into their bodies. */
void stage_refs_in_head(struct compiler *c, struct ast_module *module);

/* Validates `with` modifiers and hoists their values. */
void stage_with_values(struct compiler *c, struct ast_module *module);

/* Converts the input schema to a type. */
void stage_input_schema(struct compiler *c);

/* Rejects conflicting rule definitions. */
void stage_rule_conflicts(struct compiler *c);

/* Rejects calls of undefined functions and calls with the wrong arity. */
void stage_undefined_funcs(struct compiler *c, struct ast_module *module);

/* Rejects head variables that the body does not bind. */
void stage_safety_heads(struct compiler *c, struct ast_module *module);

/* Reorders bodies for safety and rejects unsafe variables. */
void stage_safety_bodies(struct compiler *c, struct ast_module *module);

/* Hoists refs and comprehensions out of operands. */
void stage_dynamic_terms(struct compiler *c, struct ast_module *module);

/* Evaluates each side of a comparison in a test rule separately. */
void stage_test_values(struct compiler *c, struct ast_module *module);

/* Builds the dependency graph and rejects recursive rules. */
void stage_recursion(struct compiler *c);

/* Runs the type checker. */
void stage_types(struct compiler *c);

/* Rejects deprecated builtins, except in non-strict v0 modules. */
void stage_deprecated(struct compiler *c, struct ast_module *module);

/* Rejects rules that overlap base documents, if `data_last` is set. */
void stage_data_conflicts(struct compiler *c);

/* Single-body forms of the stages, for queries */

/* Normalizes syntax variants and sets the HAS_* flags. */
void normalize_body(struct compiler *c, struct ast_body *body, bool not_keyword);
/* Resolves the names in a query against `c->module`. */
void resolve_query(struct compiler *c, struct ast_body *body);

/* Rejects assignments to `input` and `data` in strict mode. */
void root_overrides_body(struct compiler *c, struct ast_body *body);

/* Renames local variables uniquely and removes `:=` and `some`. */
void local_vars_body(struct compiler *c, struct ast_body *body);

/* Rewrites template strings as calls. */
void templates_body(struct compiler *c, struct ast_body *body);

/* Rejects calls of void builtins that are used as values. */
void void_calls_body(struct compiler *c, struct ast_body *body);

/* Erases or rewrites print() calls. `safe` holds the variables bound outside. */
void print_calls_body(struct compiler *c, struct ast_body *body, const struct var_set *safe);

/* Hoists nested calls into separate expressions. */
void expr_terms_body(struct compiler *c, struct ast_body *body);

/* Moves refs from comprehension heads into their bodies. */
void comp_terms_body(struct compiler *c, struct ast_body *body);

/* Validates `with` modifiers and hoists their values. */
void with_values_body(struct compiler *c, struct ast_body *body);

/* Rejects calls of undefined functions and calls with the wrong arity. */
void undefined_funcs_body(struct compiler *c, struct ast_body *body);
/* Reorders a body for safety. `safe` holds the variables bound outside, and
 * `scope` is appended to error messages. */
void safety_body(struct compiler *c, struct ast_body *body, const struct var_set *safe,
    const char *scope);

/* Rewrites `==` as `=` in a query for partial evaluation. */
void equals_body(struct compiler *c, struct ast_body *body);

/* Hoists refs and comprehensions out of operands. */
void dynamic_terms_body(struct compiler *c, struct ast_body *body);

/* Type-checks a body against the inferred rule types. */
void types_body(struct compiler *c, struct ast_body *body);

/* Rejects deprecated builtins in strict mode. */
void deprecated_body(struct compiler *c, struct ast_body *body);

/* Adds the variables that `:=` and `some` declare outside of comprehensions. */
void declared_vars(struct arena *arena, const struct ast_body *body, struct var_set *set);

/* AST helpers (ast_helpers.c). New nodes live in `c->arena`. */

/* Converts the variable `data` or `input` to a one-part ref, in place. */
void root_var_to_ref(struct compiler *c, struct ast_term *term);
/* Adds `data` and `input` to the set. */
void root_vars(struct compiler *c, struct var_set *set);

/* Creates a variable term. */
struct ast_term *make_var(struct compiler *c, struct str var, const struct ast_loc *loc);

/* Creates a string term that borrows `s`. */
struct ast_term *make_string(struct compiler *c, struct str s, const struct ast_loc *loc);

/* Creates the term `true`. */
struct ast_term *make_true(struct compiler *c, const struct ast_loc *loc);
/* Creates an operator, which is a ref of one variable. */
struct ast_term *make_operator(struct compiler *c, struct str name, const struct ast_loc *loc);

/* Copies an array of term pointers into a new list. */
struct ast_list make_list(struct compiler *c, struct ast_term *const *items, size_t n);

/* Appends to a list by copying it, so lists that share its array do not change. */
void list_append(struct compiler *c, struct ast_list *list, struct ast_term *item);

/* Creates an expression that consists of one term. */
struct ast_expr *expr_of_term(struct compiler *c, struct ast_term *term);
/* Creates `left = right`. All such expressions share one operator term. */
struct ast_expr *expr_eq(struct compiler *c, struct ast_term *left, struct ast_term *right,
    const struct ast_loc *loc);
/* Creates `local = term` with a fresh variable, marked as generated. */
struct ast_expr *expr_capture(struct compiler *c, struct ast_term *term);

/* A body under construction, in the scratch arena. Most stages leave a body's
 * length unchanged, so it needs no permanent allocation. Zero-initialize it. */
struct exprs {
	VEC(struct ast_expr *) list;
};

/* Appends an expression. */
static inline void
exprs_add(struct compiler *c, struct exprs *exprs, struct ast_expr *expr)
{
	avec_push(c->scratch, &exprs->list, expr);
}

/* Replaces the expressions of a body and renumbers them. */
void body_set(struct compiler *c, struct ast_body *body, const struct exprs *exprs);

/* Creates a body with one expression. */
struct ast_body body_of_expr(struct compiler *c, struct ast_expr *expr);
/* Appends an expression to a body, replacing a lone `true`. */
void body_extend(struct compiler *c, struct ast_body *body, struct ast_expr *expr);
/* Appends several expressions to a body, replacing a lone `true`. */
void body_extend_all(struct compiler *c, struct ast_body *body, const struct exprs *extra);

/* Records the term that a generated variable replaces. */
void source_term_set(struct compiler *c, struct str var, const struct ast_term *term);

/* Returns the term that a generated variable replaces, or NULL if there is none
 * or `show_source_terms` is false. */
const struct ast_term *source_term_get(const struct compiler *c, struct str var);

/* Returns true if the expression calls the operator with that one-part name. */
static inline bool
expr_is(const struct ast_expr *expr, const char *operator)
{
	const struct ast_term *ref;

	if (expr->kind != EXPR_CALL)
		return false;
	ref = expr->call.items[0];
	return ref->kind == TERM_REF && ref->list.n == 1 &&
	    ast_is_var(ref->list.items[0], operator);
}

/* Returns true for `a = b` with exactly two operands. */
static inline bool
expr_is_eq(const struct ast_expr *expr)
{
	return expr_is(expr, "eq") && expr->call.n == 3;
}

/* Returns true for `a := b` with exactly two operands. */
bool expr_is_assign(const struct ast_expr *expr);
/* Changes the operator of a parsed call to `=`, in place. */
void expr_to_eq(struct ast_expr *expr);

/* Returns true for a bare `data` or `input`. */
bool term_is_root_doc(const struct ast_term *term);

/* Returns true for a null, boolean, number or string literal. */
static inline bool
term_is_scalar(const struct ast_term *term)
{
	return term->kind == TERM_SCALAR;
}

/* Returns true if the term has no variables, refs, calls, templates or
 * comprehensions. */
bool term_is_constant(const struct ast_term *term);

/* Returns true if the term, which may be NULL, contains refs or comprehensions. */
bool term_has_eval(struct ast_term *term);

/* Formats a term for an error message, such as data.p.f or x[y], with the
 * source names of variables. The text lives in `c->arena`. */
const char *ref_text(struct compiler *c, const struct ast_term *ref);

/* Formats the first `n` parts of a ref like ref_text(). */
const char *list_text(struct compiler *c, const struct ast_list *ref, size_t n);

/* Returns the source name of a variable. */
struct str var_text(struct compiler *c, struct str var);

/* Returns the builtin that a ref or a variable names, or NULL. */
const struct builtin *compile_builtin(struct compiler *c, const struct ast_term *operator);
/* Returns the arity of a function or builtin, or -1 if it is undefined. */
int compile_arity(struct compiler *c, const struct ast_term *operator);
/* Returns the arity like compile_arity(), given the result of compile_builtin(). */
int compile_arity_resolved(struct compiler *c, const struct ast_term *operator,
    const struct builtin * builtin);
/* Reports a builtin call with too many or too few operands. */
void typing_arity_error(struct compiler *c, const struct ast_expr *expr,
    const struct builtin *builtin);
/* Returns the node at exactly this path if it has rules, or else NULL. */
const struct rule_node *compile_rules_exact(struct compiler *c, const struct ast_term *ref);
/* Returns data.<package>.<current head ref> in `arena`. */
struct ast_list rule_path(struct arena *arena, const struct ast_rule *rule);

/* Returns the number of ref parts before the first non-scalar one. The head
 * counts as one. */
size_t ground_prefix(const struct ast_list *ref);

/* desugar_and_or.c */

/* Rewrites an `and` or `or` expression as nested `not` bodies, in place. */
void logic_to_not(struct compiler *c, struct ast_expr *expr);

/* output_vars.c */

/* Adds to `ret` the variables that `expr` binds, given that `safe` is bound. */
void expr_output_vars(struct compiler *c, struct ast_expr *expr, const struct var_set *safe,
    struct var_set *ret);
