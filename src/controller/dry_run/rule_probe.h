/* Evaluates rules on a counterfactual input or data, to find out which part of a change has an
 * effect. That follows aliases and computed keys, which a static analysis cannot. It runs in the
 * sandbox, which exits without freeing anything. */
#pragma once

#include "controller/dry_run/rule_counts.h"

struct rule_probe { /* It serves all objects of a dry run. Initialize the first three members. */
	struct arena *arena;
	const struct tick *tick; /* gives the time, and the steps of one evaluation */
	uint64_t *fuel_used;
	struct map rules; /* the address of a rule -> struct probed_rule */
};

struct probed_object {
	const struct policy *policy;
	enum rule_objects kind;
	struct str key;
	struct value input;
	struct value data; /* replaces that of the layer; undefined keeps it */
	bool documents_may_change; /* for rule_probe_may_match() */
};

/* Returns the object as one side of a change has it. */
struct probed_object probed_side(const struct rule_comparison *object, int side);

/* What the source of a definition and of its helpers shows. */
struct probed_rule {
	VEC(struct str) strings; /* all constants and keys, in the order of the source */
	VEC(const struct ast_term *) tables; /* its object literals */
	bool reads_whole_input;
	/* It depends on the time, on metrics or on the object's state, so it may match later
	 * although it does not now. */
	bool is_volatile;
	struct rego_query *query; /* private */
};

/* Returns the description of `rule`, which the probe owns. */
struct probed_rule *rule_probe_get(struct rule_probe *probe, const struct policy *policy,
    const struct rule *rule);

/* Returns true if `name` is among the rule's strings. */
bool probed_rule_names(const struct probed_rule *rule, struct str name);

/* Returns the results of the rules of `kinds` in the layer of `level`, in `arena`. */
struct rule_results rule_probe_evaluate(struct rule_probe *probe,
    const struct probed_object *object, enum scope_level level, unsigned kinds,
    struct arena *arena);

/* Returns the errors of built-in functions in `rule`, in `arena`. It always has the steps of a
 * tick, because it cannot use precomputed results. */
struct rego_errors rule_probe_errors(struct rule_probe *probe, const struct probed_object *object,
    const struct rule *rule, struct arena *arena);

/* The loads under which the limits of two versions are compared. */
enum probed_load { LOAD_PRESENT, LOAD_HIGH, LOAD_NONE, LOAD__COUNT };

/* Gives `object` another load: a very high value, or 0, for each metric that a ceiling or a budget
 * of `level` names. Returns false, and changes nothing, if they name none. */
bool rule_probe_set_load(struct probed_object *object, enum scope_level level,
    enum probed_load load, struct arena *arena);

struct rule_outlook { /* What one definition can give an object at any time, load or state. */
	bool may_match;
	double ceiling; /* the lowest constant number of an `at_most`, or NAN */
};

/* Uses partial evaluation. If that fails, the rule may match. */
struct rule_outlook rule_probe_outlook(struct rule_probe *probe, const struct probed_object *object,
    const struct rule *rule);

/* Returns `may_match` of rule_probe_outlook(). */
bool rule_probe_may_match(struct rule_probe *probe, const struct probed_object *object,
    const struct rule *rule);

/* Specializes `rule` to the data of `object`, for any input and any documents except `document`,
 * which may be empty. Equal texts then mean equal results. Returns the text in `arena`, "" if the
 * rule cannot match, or NULL if the text would still depend on the known data. */
const char *rule_probe_specialize(struct rule_probe *probe, const struct probed_object *object,
    const struct rule *rule, struct str document, struct arena *arena);

/* Returns a text such as `at_most "the limit" (eu: limit.rego:3)`, in `arena`. `reason` may be NULL
 * for that in the rule's head. */
const char *rule_describe(struct arena *arena, const struct rule *rule, const char *reason);
