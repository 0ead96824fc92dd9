/* The parts of the static check:
 *
 *   index.c    the bundle's names, and what refers to them
 *   domain.c   the values that a schema or a type allows
 *   input.c    the fields of the input
 *   infer.c    follows values through rules and functions
 *   calls.c    judges comparisons and the arguments of built-in functions
 *   budget.c   judges the fields of a budget
 *   check.c    judges the names and results of the rules that Regent evaluates */
#pragma once

#include "decision/check/check.h"
#include "decision/policy/internal.h"
#include "rego/types/types.h"

/* What lies beyond these limits is accepted, with a warning. */
enum {
	CHECK_DEPTH_MAX = 128, /* Nested terms, bodies and rules. */
	CHECK_STEPS_MAX = 4000000,
	CHECK_MEMORY_MAX = 64 << 20,
	CHECK_NAME_MAX = 200, /* Bytes of a name. */
};

enum input_kind {
	INPUT_TARGET,
	INPUT_SCALING, /* A target's, with input.rules. */
	INPUT_CIRCUIT,
	INPUT_REQUEST, /* A circuit's, with input.request. */
	INPUT__COUNT,
};
#define INPUT_BIT(kind) (1u << (kind))
#define INPUTS_ALL (INPUT_BIT(INPUT__COUNT) - 1)
#define INPUTS_OF_CIRCUITS (INPUT_BIT(INPUT_CIRCUIT) | INPUT_BIT(INPUT_REQUEST))
#define TYPE_BIT(kind) (1u << (kind))

struct finding {
	const struct ast_loc *loc;
	const char *text, *hint;
};

/* What is known about a value, provided that it is defined. All zeros is nothing. */
struct fact {
	unsigned types; /* The TYPE_BIT() of each possible type; 0 allows all. */
	struct value constant;
	struct value table; /* A constant object, if the value is one of its values. */
	bool is_named; /* The constant comes from a rule, a document or an argument. */
	bool exceeds_size; /* It is computed to be above the target's present size. */
	/* Such as "input.metrics", if the value is a part of the input; or a call whose result has
	 * a schema. */
	const char *field;
	struct value schemas[INPUT__COUNT]; /* Of `field`; undefined where it does not exist. */
};

/* What is known about one definition, including the helpers that it uses. */
struct summary {
	struct fact key, value;
	/* For each kind of input, the first condition that makes no sense with it, or NULL. */
	const struct finding *misfits[INPUT__COUNT];
	unsigned undefined_for; /* The inputs with which it has no value. */
	unsigned unlikely_for; /* The inputs that lack something that it reads. */
	const struct finding *custom_metric; /* The warning in case a circuit uses it, or NULL. */
	const struct finding *never; /* Why it cannot hold with any input, or NULL. */
	bool needs_instance; /* It holds only for one instance of a circuit's service. */
	/* A condition tests a named constant, which may switch the definition off. Its named
	 * constants therefore prove nothing. */
	bool is_guarded;
};

struct definition { /* Each `else` branch is one too. */
	const struct ast_rule *ast;
	struct name_node *name;
	const struct summary *summary; /* NULL until it is inferred. */
};

enum { USED_BY_POLICY = 1, USED_BY_TEST = 2 };

/* A node of the tree of names: a part of a package's path, or the first word of a rule's head. */
struct name_node {
	struct str word;
	struct name_node *parent; /* NULL for `data`. */
	VEC(struct name_node *) children;
	VEC(struct definition *) definitions;
	unsigned uses; /* USED_BY_*; they apply to the descendants too. */
	bool is_package;
	bool is_shared; /* A policy in another package refers to a rule of this package. */
	unsigned inputs; /* Those with which Regent evaluates rules of this package. */
};

struct analysis {
	struct arena *arena;
	const struct rego_policy *rego;
	struct value data; /* The bundle's own documents. */
	struct policy_check options;
	struct name_node root;
	struct map nodes; /* By parent and word. */
	VEC(struct definition *) definitions; /* Without tests, in the order of the source. */
	struct definition **by_index; /* Parallel to the rules of `rego`; NULL for a test. */
	struct fact input;
	unsigned inputs; /* Those of the rule that is being checked, for hints; 0 allows all. */
	struct map signatures; /* The types of built-in functions, by name. */
	size_t steps;
	unsigned depth;
	bool is_incomplete, has_error;
};

struct condition { /* A comparison of a field with a constant, which a definition requires. */
	const char *field;
	unsigned holds_if; /* The orders of the two for which it is true. */
	struct value constant;
};

struct frame { /* The inference of one definition. */
	struct analysis *analysis;
	struct summary summary;
	const struct ast_loc *loc; /* Of the current expression. */
	struct map variables; /* Maps their names to facts. */
	VEC(struct str) scope; /* The variables, in the order in which they were bound. */
	VEC(struct condition) conditions;
	bool is_call; /* The facts about the arguments come from one call. */
	bool is_optional; /* The definition can hold although the current expression fails. */
	bool has_fallback; /* The author expects that the current field may be absent. */
	bool is_replaced; /* A `with` may replace the input and any rule. */
};

/* index.c */

/* Indexes the rules of `rego`, which must outlive the analysis. */
void analysis_init(struct analysis *a, const struct rego_policy *rego);
/* Frees the analysis and all its facts. */
void analysis_fini(struct analysis *a);
/* Counts one step. Returns false, and marks the analysis as incomplete, at a limit. */
bool analysis_step(struct analysis *a);
/* Reports an error, unless it repeats an earlier one. The location and the hint may be NULL. */
void analysis_refuse(struct analysis *a, struct finding finding);
/* Likewise reports a warning. */
void analysis_warn(struct analysis *a, struct finding finding);
/* Returns the hint that suggests `name`. */
const char *analysis_suggest(struct analysis *a, struct str name);
/* Sets `uses` and `is_shared` in all nodes. */
void analysis_find_uses(struct analysis *a);
/* Follows a reference into `data` as far as names exist, and counts the parts in *ret_used. */
struct name_node *analysis_find_name(struct analysis *a, const struct ast_list *ref,
    size_t *ret_used);
/* Returns the USED_BY_* flags of a node and its ancestors. */
unsigned name_uses(const struct name_node *node);
/* Returns true for a rule of the built-in scaling policy. */
bool definition_is_built_in(const struct definition *definition);

/* domain.c */

struct domain { /* A set of values. */
	unsigned types; /* As in struct fact. */
	double least, most; /* Infinite if there is no bound. */
	struct value choices; /* An array, or undefined. */
};

/* Returns the embedded schema `name`, such as "scaling-input", in `arena`. */
struct value check_schema_read(struct arena *arena, const char *name);
/* Returns all values of these types. */
struct domain domain_from_types(unsigned types);
/* Returns the values that a JSON Schema allows. */
struct domain domain_from_schema(struct value schema);
/* Returns false if a value with this fact is certainly outside the domain. */
bool domain_admits(const struct domain *domain, const struct fact *fact);
/* Returns a text such as "a number from 0 to 1". */
const char *domain_text(struct arena *arena, const struct domain *domain);
/* Returns advice on a value that the domain does not admit, or NULL. */
const char *domain_hint(struct analysis *a, const struct domain *domain, const struct fact *fact);
/* Returns the TYPE_BIT() of each alternative of a type of the type checker. */
unsigned types_from_type(const struct type *type);
/* Returns a text such as "a number or a set". */
const char *types_text(struct arena *arena, unsigned types);
/* Returns the fact about a constant, which may be undefined. */
struct fact fact_from_value(struct value v);
/* Returns a short scalar as in Rego, or else describes the type. */
const char *fact_text(struct arena *arena, const struct fact *fact);

/* input.c */

/* Returns the fact about `input` itself. */
struct fact input_fact(struct arena *arena);
/* Returns the fact about the member `key` of a part of the input, and reports an unknown field.
 * `key` is undefined if it is computed. */
struct fact input_select(struct frame *f, const struct fact *parent, struct value key);
/* Records that the current expression makes no sense with the inputs `wrong`. That is an error at
 * once if no other input has `field`. */
void input_misfit(struct frame *f, const struct fact *field, unsigned wrong,
    struct finding finding);

/* infer.c */

/* Returns the summary of a definition. The first call reports the mistakes in it and in its
 * helpers that do not depend on the kind of input. */
const struct summary *infer_definition(struct analysis *a, struct definition *definition);
/* Returns the objects whose input suits rule `i`, which is a `warn`. */
enum rule_objects infer_rule_objects(struct analysis *a, size_t i);

/* Records that the definition cannot hold, unless it can do without the current expression. */
void infer_never_holds(struct frame *f, const char *text, const char *hint);

/* calls.c */

/* Checks a call of the built-in function `name`, and returns the fact about its result. */
struct fact check_builtin_call(struct frame *f, const char *name, const struct type *signature,
    const struct fact *args);
/* Checks a comparison, such as "equal" or "gt". Returns false if `name` is another function. */
bool check_comparison(struct frame *f, const char *name, const struct fact *left,
    const struct fact *right);
/* Checks that a comparison that must hold agrees with the earlier ones of its definition. */
void check_condition(struct frame *f, const char *name, const struct fact *left,
    const struct fact *right);
/* Checks that `item` can equal each member of `collection`, if that is a constant. */
void check_membership(struct frame *f, const struct fact *item, const struct fact *collection);

/* budget.c */

/* Checks the fields in the head of a definition of `budget`. */
void check_budget(struct analysis *a, const struct definition *definition);

/* call_settings.c */

/* Checks the names and constants in all definitions of the rule `settings` at `path`. Returns
 * ERR_REFUSED with the file and line. */
[[nodiscard]] enum err check_settings_rule(struct analysis *a, const struct ast_list *path,
    struct diag *diag);
