/* What the compile stages share. Inside of compile/ only. */
#pragma once

#include "rego/builtin/builtin.h"
#include "rego/compile/compile.h"
#include "rego/compile/vars.h"

enum {
	COMPILE_BODY_MAX = 10000, /* expressions */
	COMPILE_PATH_MAX = 500, /* parts of a package and a rule's ref */
};

/* What a rule has, as far as whole stages are there for nothing else. Each may say
 * yes where the stage then finds nothing, but never no. */
enum {
	HAS_TEMPLATES = 1 << 0,
	HAS_PRINT = 1 << 1, /* a variable of that name, to be exact */
	HAS_METADATA = 1 << 2, /* one called `rego` */
	HAS_WITH = 1 << 3,
	HAS_DEPRECATED = 1 << 4, /* calls of builtins that are */
	HAS_VOID = 1 << 5, /* terms that call builtins without a result */
	HAS_COMPS = 1 << 6,
	HAS_HEAD_REF = 1 << 7, /* of more than one part */
	HAS_HEAD_TERMS = 1 << 8, /* a key, value or argument that is no constant */
	HAS_OVERRIDE = 1 << 9, /* `input :=` or `data :=` */
	HAS_BODIES = 1 << 10, /* of `every`, `not`, `and` or `or` */
	/* What is a comprehension, or becomes one. */
	HAS_ANY_COMPS = HAS_COMPS | HAS_TEMPLATES | HAS_PRINT,
};

struct compiler {
	struct arena *arena; /* the result's */
	struct arena *scratch; /* reset after each rule */
	struct arena *passing; /* reset after each question */
	struct compiled *compiled;
	const struct rego_options *options;
	struct rego_errors *errors;
	size_t n_errors; /* those that were there before */
	bool fatal; /* later stages cannot run */
	bool is_query; /* not modules */
	unsigned has; /* HAS_*, of all rules together */
	unsigned needs; /* one of them, of the stage; 0 = it works on all rules */
	struct ast_rule *rule; /* the one that a stage is at, or NULL */
	struct var_gen gen;
	struct var_gen other_gen; /* for rules that are added, or for others */
	bool in_added; /* what `gen` is for */
	/* By the number of a generated variable: the term that it stands for,
	 * or NULL. Type errors show that instead of the variable. On the heap. */
	VEC(const struct ast_term *) subjects;
	bool show_subjects;
	struct ast_term *eq; /* the operator of what expr_eq makes, or NULL */
	struct ast_module *module; /* the one that a stage is at, or NULL */
};

/* Frees what it has needed for its work. Returns what users called the variables that
 * it has made, for those who come after it. */
const struct renamed_vars *compile_end(struct compiler *c);

/* Is the body small enough to go on with? Reports where it is not. */
bool compile_body_fits(struct compiler *c, const struct ast_body *body);

/* A stage works on one module, or on all of them at once. */
typedef void compile_module_fn(struct compiler *c, struct ast_module *module);
typedef void compile_rule_fn(struct compiler *c, struct ast_rule *rule);
typedef void compile_chain_fn(struct compiler *c, struct ast_rule *first,
    void *ctx);

/* Notes what the rule that a stage is at has, itself or in one of its elses. */
void compile_note(struct compiler *c, unsigned has);
/* Has it one of these? Where it is at none: has anything that is compiled? */
static inline bool
compile_has(const struct compiler *c, unsigned has)
{
	return ((c->rule != NULL ? c->rule->has : c->has) & has) != 0;
}

/* Who goes through a list of rules that stops before `end` calls it at each: see
 * ast_foresee(). */
void compile_foresee(const struct compiler *c, struct ast_rule *const *at,
    struct ast_rule *const *end);
/* Calls `fn` for each rule of the module that has what the stage needs. */
void compile_each_chain(struct compiler *c, struct ast_module *module,
    compile_chain_fn *fn, void *ctx);
/* The same, and for each of its elses. */
void compile_each_rule(struct compiler *c, struct ast_module *module,
    compile_rule_fn *fn);

/* Reports; the stages that follow do not run. */
void compile_error(struct compiler *c, enum rego_code code,
    const struct ast_loc *loc, const char *fmt, ...) PRINTF_LIKE(4, 5);
/* Reports; the stages that follow run nevertheless, to find more. */
void compile_complain(struct compiler *c, enum rego_code code,
    const struct ast_loc *loc, const char *fmt, ...) PRINTF_LIKE(4, 5);

/* The same with details: lines (NULL = none) and JSON. */
struct error_details {
	const char *lines, *json;
};
void compile_complain_details(struct compiler *c, enum rego_code code,
    const struct ast_loc *loc, struct error_details details,
    const char *fmt, ...) PRINTF_LIKE(5, 6);

/* -- the stages ----------------------------------------------------------- */

void stage_normalise(struct compiler *c, struct ast_module *module);
void stage_resolve_refs(struct compiler *c);
void stage_head_refs(struct compiler *c, struct ast_module *module);
void stage_root_overrides(struct compiler *c, struct ast_module *module);
void stage_imports(struct compiler *c, struct ast_module *module);
void stage_rule_tree(struct compiler *c);
void stage_local_vars(struct compiler *c, struct ast_module *module);
void stage_templates(struct compiler *c, struct ast_module *module);
void stage_void_calls(struct compiler *c, struct ast_module *module);
void stage_print_calls(struct compiler *c, struct ast_module *module);
void stage_expr_terms(struct compiler *c, struct ast_module *module);
void stage_annotations(struct compiler *c);
void stage_metadata_calls(struct compiler *c, struct ast_module *module);
void stage_comp_terms(struct compiler *c, struct ast_module *module);
void stage_refs_in_head(struct compiler *c, struct ast_module *module);
void stage_with_values(struct compiler *c, struct ast_module *module);
void stage_input_schema(struct compiler *c);
void stage_rule_conflicts(struct compiler *c);
void stage_undefined_funcs(struct compiler *c, struct ast_module *module);
void stage_safety_heads(struct compiler *c, struct ast_module *module);
void stage_safety_bodies(struct compiler *c, struct ast_module *module);
void stage_dynamic_terms(struct compiler *c, struct ast_module *module);
void stage_test_values(struct compiler *c, struct ast_module *module);
void stage_recursion(struct compiler *c);
void stage_types(struct compiler *c);
void stage_deprecated(struct compiler *c, struct ast_module *module);
void stage_data_conflicts(struct compiler *c);

/* -- the same for one body, as queries need them -------------------------- */

void normalise_body(struct compiler *c, struct ast_body *body,
    bool not_keyword);
/* What names mean in a query, by `c->module`. */
void resolve_query(struct compiler *c, struct ast_body *body);
void root_overrides_body(struct compiler *c, struct ast_body *body);
void local_vars_body(struct compiler *c, struct ast_body *body);
void templates_body(struct compiler *c, struct ast_body *body);
void void_calls_body(struct compiler *c, struct ast_body *body);
void print_calls_body(struct compiler *c, struct ast_body *body,
    const struct var_set *safe);
void expr_terms_body(struct compiler *c, struct ast_body *body);
void comp_terms_body(struct compiler *c, struct ast_body *body);
void with_values_body(struct compiler *c, struct ast_body *body);
void undefined_funcs_body(struct compiler *c, struct ast_body *body);
/* Reorders it; `safe` holds what is bound outside. */
void safety_body(struct compiler *c, struct ast_body *body,
    const struct var_set *safe, const char *scope);
void equals_body(struct compiler *c, struct ast_body *body);
void dynamic_terms_body(struct compiler *c, struct ast_body *body);
void types_body(struct compiler *c, struct ast_body *body);
void deprecated_body(struct compiler *c, struct ast_body *body);

/* What `:=` and `some` declare in it, outside of comprehensions. */
void declared_vars(struct arena *arena, const struct ast_body *body,
    struct var_set *set);

/* -- helpers (build.c) ---------------------------------------------------- */

/* Makes a ref of one part of the variable `data` or `input`. */
void root_var_to_ref(struct compiler *c, struct ast_term *term);
/* Adds `data` and `input`. */
void root_vars(struct compiler *c, struct var_set *set);
struct ast_term *make_var(struct compiler *c, struct str var,
    const struct ast_loc *loc);
struct ast_term *make_string(struct compiler *c, struct str s,
    const struct ast_loc *loc);
struct ast_term *make_true(struct compiler *c, const struct ast_loc *loc);
/* A ref of one variable, as operators are. */
struct ast_term *make_operator(struct compiler *c, struct str name,
    const struct ast_loc *loc);
struct ast_list make_list(struct compiler *c, struct ast_term *const *items,
    size_t n);
void list_append(struct compiler *c, struct ast_list *list,
    struct ast_term *item);
struct ast_expr *expr_of_term(struct compiler *c, struct ast_term *term);
/* `left = right`. All of these share their operator. */
struct ast_expr *expr_eq(struct compiler *c, struct ast_term *left,
    struct ast_term *right, const struct ast_loc *loc);
/* `local = term` for a new variable; marked as generated. */
struct ast_expr *expr_capture(struct compiler *c, struct ast_term *term);

/* The expressions of a body that is being made, in the scratch arena: most bodies
 * leave a stage as they came, and then need no new room. Starts zeroed. */
struct exprs {
	VEC(struct ast_expr *) list;
};

static inline void
exprs_add(struct compiler *c, struct exprs *exprs, struct ast_expr *expr)
{
	avec_push(c->scratch, &exprs->list, expr);
}

/* They take the place of what the body has, and are numbered. */
void body_set(struct compiler *c, struct ast_body *body,
    const struct exprs *exprs);
struct ast_body body_of_expr(struct compiler *c, struct ast_expr *expr);
/* Appends one, which takes the place of a lone `true`. */
void body_extend(struct compiler *c, struct ast_body *body,
    struct ast_expr *expr);
/* The same for several. */
void body_extend_all(struct compiler *c, struct ast_body *body,
    const struct exprs *by);

/* Notes what the generated variable stands for. */
void subject_set(struct compiler *c, struct str var,
    const struct ast_term *term);

/* That, while these are shown; else NULL. */
const struct ast_term *subject_of(const struct compiler *c, struct str var);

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

/* `a = b` and `a := b` with exactly two operands. */
static inline bool
expr_is_eq(const struct ast_expr *expr)
{
	return expr_is(expr, "eq") && expr->call.n == 3;
}

bool expr_is_assign(const struct ast_expr *expr);
/* Makes `=` of the operator that a call has as the parser has made it. */
void expr_to_eq(struct ast_expr *expr);
bool term_is_root_doc(const struct ast_term *term);

static inline bool
term_is_scalar(const struct ast_term *term)
{
	return term->kind == TERM_SCALAR;
}

bool term_is_constant(const struct ast_term *term);
bool term_has_eval(struct ast_term *term); /* refs or comprehensions; NULL ok */

/* As users know it: "data.p.f", x[y]; generated variables by their names
 * before. */
const char *ref_text(struct compiler *c, const struct ast_term *ref);
const char *list_text(struct compiler *c, const struct ast_list *ref, size_t n);
struct str var_text(struct compiler *c, struct str var);

/* The builtin that a ref or a variable names, or NULL. */
const struct builtin *compile_builtin(struct compiler *c,
    const struct ast_term *operator);
/* Operands that a function or builtin takes; -1 where there is none. */
int compile_arity(struct compiler *c, const struct ast_term *operator);
/* The same for who knows what compile_builtin() says. */
int compile_arity_of(struct compiler *c, const struct ast_term *operator,
    const struct builtin *builtin);
/* Reports a call of a builtin with too many or too few operands. */
void typing_arity_error(struct compiler *c, const struct ast_expr *expr,
    const struct builtin *builtin);
/* The rules of exactly this path. */
const struct rule_node *compile_rules_exact(struct compiler *c,
    const struct ast_term *ref);
/* data.<package>.<the head's ref as it is now>, in the arena. */
struct ast_list rule_path(struct arena *arena, const struct ast_rule *rule);
size_t ground_prefix(const struct ast_list *ref);

/* -- logic.c ---------------------------------------------------------------- */

/* Makes bodies under `not` of an `and` or `or`. */
void logic_to_not(struct compiler *c, struct ast_expr *expr);

/* -- safety's parts (outputs.c), which print calls need too --------------- */

/* What `expr` binds when `safe` is bound already. */
void outputs_of_expr(struct compiler *c, struct ast_expr *expr,
    const struct var_set *safe, struct var_set *ret);
