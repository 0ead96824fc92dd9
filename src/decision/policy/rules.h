/* Composable rules: the packages under `rules`, which add to the default behavior.
 *
 *   package rules.critical
 *
 *   at_least["a critical service"] := 6 if input.labels.tier == "critical"
 *
 * A package runs for every object in the scope of its bundle. rule_kinds.def lists the rules. This
 * file finds and evaluates them; decision/target and decision/circuit give them their effect.
 *
 * Invariants:
 * 1. Each definition is evaluated on its own, so that every result has a file and a line.
 * 2. A rule that fails does not affect the results of the rules that do not refer to it.
 * 3. The results do not depend on the order of the files.
 * 4. A rule reads only the data of its own layer. Equal package names in two layers never meet. */
#pragma once

#include "decision/budget/terms.h"
#include "base/scope.h"
#include "rego/rego.h"

enum {
	RULES_MAX = 4096, /* Definitions in one bundle. */
	RULE_REASON_MAX = 120, /* Bytes of a reason. A longer one is cut, and ends in "...". */
	RULE_REASONS_MAX = 4, /* Reasons of one definition for one object. The strictest stay. */
	RULE_BUDGETS_MAX = 8, /* Budgets of one target in one layer. Its row stores them all. */
	/* The packages of a region, or of "*", together get the fuel of this many evaluations,
	 * which takes about two seconds. Those of a namespace get that of one, since other teams
	 * wait for them. */
	RULE_FUEL_SHARES = 10,
};

/* The kinds of rules */

enum rule_kind {
#define RULE(id, ...) RULE_##id,
#include "decision/policy/rule_kinds.def"
};
enum {
	RULE__COUNT = 0
#define RULE(...) +1
#include "decision/policy/rule_kinds.def"
};
#define RULE_BIT(kind) (1u << (kind))
#define RULE_HOLDS (RULE_BIT(RULE_NO_SCALE_IN) | RULE_BIT(RULE_NO_SCALE_OUT))
#define RULE_LIMITS \
	(RULE_HOLDS | RULE_BIT(RULE_AT_LEAST) | RULE_BIT(RULE_AT_MOST) | RULE_BIT(RULE_BUDGET))

enum rule_objects { RULE_FOR_TARGETS = 1, RULE_FOR_CIRCUITS = 2, RULE_FOR_BOTH = 3 }; /* A mask. */
enum rule_result_type {
	RULE_TYPE_NUMBERS,
	RULE_TYPE_REASONS,
	RULE_TYPE_SETTINGS,
	RULE_TYPE_BUDGETS
};

struct rule_kind_info { /* A row of rule_kinds.def. */
	const char *name;
	enum rule_objects objects;
	enum rule_result_type type;
	double least, most;
	const char *meaning;
};
extern const struct rule_kind_info rule_kinds[RULE__COUNT];

/* The rules of a bundle */

struct rule_origin {
	const char *package; /* Without "data.", such as "rules.critical". */
	const char *file; /* Within the bundle. */
	unsigned line;
	enum scope_level level; /* Of its layer. */
	const char *scope; /* The name of that layer, such as "eu/shop"; "" outside a cluster. */
	/* Identifies the rule within its layer, on every host and across versions of the bundle.
	 * Definitions with one package, kind and constant reason are one rule. It is 0 only for a
	 * whole bundle that has failed. */
	uint32_t id;
};

/* For printf(): "eu/shop: sale.rego:3", or "sale.rego:3" outside a cluster. A whole bundle that
 * has failed has the line 0, which "%.0u" omits. */
#define ORIGIN_FMT "%s%s%s%s%.0u"
#define ORIGIN_ARG(origin) \
	(origin).scope, (origin).scope[0] == '\0' ? "" : ": ", (origin).file, \
	    (origin).line == 0 ? "" : ":", (origin).line

/* Returns that text in `arena`. */
const char *rule_origin_text(struct arena *arena, const struct rule_origin *origin);

/* Returns true if both lie in one package of one layer. */
bool rule_origin_same_package(const struct rule_origin *a, const struct rule_origin *b);

/* The metrics that a definition may read, directly or through other rules and functions. */
struct rule_metrics {
	VEC(struct str) names;
	bool reads_capacity; /* It names input.capacity. */
	bool may_read_need; /* It names input.need, or computes the name of a field. */
	bool may_read_size; /* It may read a count of the target's replicas, or input.history. */
	bool reads_zone; /* It names input.zone. */
	/* Its result can change by itself: it may read input.time or input.circuit, or call a
	 * function such as time.now_ns(). */
	bool may_read_time;
	bool may_read_state; /* It may read more of the input than names, labels and parameters. */
};
/* Among the names, stands for a computed name, or for a derived value such as the forecast. */
#define RULE_ANY_METRIC "*"
/* Among the names, stands for input.need, which depends on all metrics. */
#define RULE_NEED_METRIC "input.need"

/* Returns true if RULE_NEED_METRIC is among the names. */
bool rule_metrics_has_need(const struct rule_metrics *metrics);

struct document_path {
	struct str constant; /* Such as "status/pay/ok". */
	/* The reference into the input that gives the next name, such as input.service, or NULL. */
	const struct ast_term *next;
};

/* The parts of data.external that a definition may read. */
struct rule_documents {
	VEC(struct document_path) paths;
};

struct rule { /* One definition. */
	enum rule_kind kind;
	enum rule_objects objects;
	struct rule_origin origin;
	struct str reason; /* Empty if the rule computes it. */
	struct str team; /* The only namespace of a stored rule under `teams.NAME`, or empty. */
	size_t rego_index; /* For rego_policy_rule(). */
	unsigned ordinal; /* The number of earlier definitions with the same `origin.id`. */
	struct rule_metrics metrics;
	struct rule_documents documents; /* Only for `trip`. */
	/* The remaining fields are private. */
	struct rego_query *query;
	bool is_document; /* The query gives a set or an object, instead of its members. */
	/* For `settings`: these give the settings of the whole package, and those in the field of
	 * this definition. The latter is NULL if the definition has no constant field. */
	struct rego_query *settings, *field;
};

struct policy_layer;

/* The rules of one bundle, or of all layers of a policy. All zeros is an empty set. It is
 * immutable, so threads can share it. */
struct rule_set {
	struct arena *arena;
	/* Those of outer layers come first. Within a layer, they are sorted by package, file and
	 * line. */
	VEC(struct rule) rules;
	unsigned kinds; /* The RULE_BIT() of each kind that occurs. */
	unsigned
	    need_readers; /* The RULE_BIT() of each kind that gets input.need and may read it. */
	size_t n_packages[SCOPE_LEVELS];
	/* They supply the data. Without one, a rule reads that of the request. */
	const struct policy_layer *layers[SCOPE_LEVELS];
};

/* Returns true if `module` is under `rules`. */
bool rule_module_is_composable(const struct ast_module *module);

/* Finds and compiles the rules of `rego`, which must outlive the set. They have the level of a
 * region. Returns ERR_SYNTAX and appends to `errors` if there are more than RULES_MAX. Call
 * rule_set_fini() in either case. */
[[nodiscard]] enum err rule_set_init(struct rule_set *set, struct rego_policy *rego,
    struct rego_errors *errors);

/* Appends the rules of one bundle to `all` as those of `layer`, which must be inner to the layers
 * that `all` has. `all` needs an arena, borrows from both, and gets no rule_set_fini(). */
void rule_set_add_layer(struct rule_set *all, const struct rule_set *rules,
    const struct policy_layer *layer);

/* Returns the fuel for one package of a layer. It is at most `fuel`. The packages get equal parts
 * of the layer's total, so none can use up another's. */
uint64_t rule_set_fuel(const struct rule_set *set, enum scope_level level, uint64_t fuel);

/* Returns true if the set has a `trip` that reads no metric, and so needs no calls. */
bool rule_set_trips_without_calls(const struct rule_set *set);

/* Returns a timer for the rules of a namespace, which share it while they run for one object. Their
 * fuel lasts for about a fifth of it. The rules of outer scopes are trusted, and have only fuel. */
static inline struct rego_timer
namespace_timer(void)
{
	return (struct rego_timer){ .limit_ms = 1000 };
}

/* Frees the rules, and leaves an empty set. */
void rule_set_fini(struct rule_set *set);

/* Evaluation */

/* What a matching rule has done to a decision. The caller of rules_evaluate() sets it. */
enum rule_effect {
	RULE_SATISFIED, /* The decision agrees with the rule, but has another cause. */
	RULE_DECIDED, /* The rule is the cause of the decision. At most one match has this. */
	RULE_OVERRULED, /* The decision violates the rule. */
};

/* The index of a `budget` that comes from another policy than the target's (budget/canary.h). */
#define RULE_FOREIGN SIZE_MAX

struct rule_match {
	enum rule_kind kind;
	struct rule_origin origin;
	size_t rule; /* The index of the definition in its rule_set, or RULE_FOREIGN. */
	const char *reason; /* One line of at most RULE_REASON_MAX bytes. */
	double value; /* Whole replicas, or the factor of `headroom`; 0 for a set of reasons. */
	struct budget_terms budget; /* For `budget`, whose `value` is its maximum. */
	struct value settings; /* For `settings`: those of its package, which are valid. */
	bool is_negative; /* The rule gave a number below 0. */
	bool lacks_document; /* A missing or stale document overrules this `trip`. */
	double uncapped; /* A `headroom` above its limit, as the rule gave it; otherwise 0. */
	unsigned n_omitted; /* In a definition's last match: its reasons beyond RULE_REASONS_MAX. */
	enum rule_effect effect;
	const char *overruled_by; /* With RULE_OVERRULED, such as "the minimum"; otherwise NULL. */
};

struct rule_failure { /* A rule that has failed, or a bundle that cannot be loaded. */
	struct rule_origin origin; /* Of the error, which may be in a helper. */
	enum err error; /* ERR_EVAL, ERR_LIMIT, ERR_CANCELLED, or ERR_INVAL for a bad result. */
	/* One line, without the location. It can quote the source and the documents of its layer;
	 * see rule_failure_public_text(). */
	const char *text;
};

struct kept_ceiling { /* An `at_most` that cannot tell its number, and keeps its last one. */
	struct rule_origin origin;
	const char *reason; /* "" if the rule computes it, or its bundle cannot be loaded. */
	uint32_t replicas;
	const char *gap; /* Describes the metric that it has lost. It is NULL if the rule fails. */
};

/* The results for one object, in the order of the rule_set. All zeros is none. */
struct rule_results {
	VEC(struct rule_match) matches;
	VEC(struct rule_failure) failures; /* At most one for each rule. */
	VEC(struct kept_ceiling) kept; /* A target's decision adds these, the lowest first. */
};

/* Remembers the definitions that can never match one object, for a caller that evaluates many
 * ticks of it with one spec. */
struct rule_memo {
	const struct rule_set *set; /* Any other set ignores the memo. */
	bool *never_matches; /* By the index of the definition; all false at first. */
};

struct rule_request {
	enum rule_objects object; /* RULE_FOR_TARGETS or RULE_FOR_CIRCUITS. */
	unsigned kinds; /* The RULE_BIT() of each kind to evaluate. */
	enum scope_level least_level; /* Inner layers do not run. */
	const struct rule_origin *package; /* Only its package runs, unless it is NULL. */
	/* Its limits are per package; see rule_set_fuel(). Its timer binds only the namespace's
	 * layer, which gets a new namespace_timer() if it has none. */
	struct rego_eval eval;
	struct arena *scratch; /* It is reset, so it must not own the input. */
	uint64_t *layer_fuel; /* Accumulates the fuel spent, by level; may be NULL. */
	struct rule_memo memo;
};

/* Evaluates the rules that `request` selects, and appends to `results` in `arena`. A layer
 * that could not be loaded gives one failure. The origins borrow from the set. */
void rules_evaluate(const struct rule_set *set, const struct rule_request *request,
    struct arena *arena, struct rule_results *results);

/* Evaluates one definition, and returns the errors of built-in functions in `arena`. For
 * rules_evaluate(), such a call is merely undefined. */
struct rego_errors rule_builtin_errors(const struct rule *rule, struct rego_eval eval,
    struct arena *arena);

/* Returns a copy of `results` in `arena` that borrows nothing. */
struct rule_results rule_results_copy(struct arena *arena, const struct rule_results *results);

/* Returns the match of `kind` with the highest value, or NULL. */
struct rule_match *rule_results_highest(const struct rule_results *results, enum rule_kind kind);

/* Returns the match with the kind, the reason and the package of `match`, which may be of another
 * version, or NULL. */
const struct rule_match *rule_results_find_same(const struct rule_results *results,
    const struct rule_match *match);

/* Returns the strictest match of the definition with the index `rule`, or NULL. */
const struct rule_match *rule_results_of_definition(const struct rule_results *results,
    size_t rule);

/* Returns true if the rule of `origin`, which may be of another version, is among the failures. */
bool rule_results_has_failed(const struct rule_results *results, const struct rule_origin *origin);

/* Returns the failure's text as everyone who may read the object may see it. That of a region's
 * rule, or of one of "*", is replaced. Use it for every text that a decision stores. */
const char *rule_failure_public_text(const struct rule_failure *failure);

/* Returns a phrase in `arena`, such as `the last ceiling of the rule "db" (eu: db.rego:3)`. */
const char *kept_ceiling_text(struct arena *arena, const struct kept_ceiling *kept);

/* Returns the match with RULE_DECIDED, or NULL. */
const struct rule_match *rule_results_winner(const struct rule_results *results);

/* Returns `reason` in `arena`, as one line of valid UTF-8 within RULE_REASON_MAX bytes. */
const char *rule_reason_text(struct arena *arena, struct str reason);

/* Returns the reason and its origin in `arena`, such as "a sale (eu/shop: sale.rego:3)". */
const char *rule_match_text(struct arena *arena, const struct rule_match *match);
