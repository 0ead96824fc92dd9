/* Schema of stored records (rows), with X-macro-generated structs, decoders and
 * encoders.
 *
 * A row travels as an object value from the store to controllers, agents and
 * clients. Code decodes it once into the struct of its kind and then uses
 * struct members, so the compiler checks every field name. Field names appear
 * only in KIND.def, which also feeds the manual. Policy input documents and
 * test scenarios are decoded in this way too.
 *
 * Specs have their fields in spec_fields.h. Each KIND.def lists those of another kind:
 *
 *   TEXT(name, help)              struct str; "" if absent
 *   COUNT(name, fallback, help)   uint64_t
 *   NUMBER(name, fallback, help)  int64_t
 *   FLAG(name, help)              bool
 *   ENUM(name, list, help)        enum row_LIST; its first value if absent
 *   PART(name, kind, help)        nested struct row_KIND
 *   ANY(name, help)               struct value; undefined if absent
 *
 * The stored key is the member name. ANY_AS(name, key, help) declares a key that is a C keyword.
 *
 * Rows are validated on entry (storage/state/command.def,
 * api/wire/message.def), so decoding cannot fail: an absent, null or mistyped
 * field reads as its fallback. Each struct starts with `known`, which is true
 * if the row was present, and `raw`, the source value. Updates are applied to
 * `raw`, which preserves fields written by newer versions. All functions are
 * thread-safe. */
#pragma once

#include "api/row/spec_fields.h"
#include "value/value.h"

enum { SCALE_REPLICAS_MAX = 100000 }; /* the largest count in a spec, decision or observation */

/* Enumerations */

/* Each list calls X(ident, text) for the values of one enum, in order. */
#define ROW_OBJECTS(X) /* object kinds */ X(TARGET, "target") X(CIRCUIT, "circuit")
#define ROW_STATES(X) /* breaker states */ \
	X(CLOSED, "closed") X(OPEN, "open") X(HALF_OPEN, "half_open")
/* clang-format off */
#define ROW_MODES(X) /* override modes */ \
	X(AUTO, "auto") X(FORCED_OPEN, "forced_open") \
	X(FORCED_CLOSED, "forced_closed")
/* clang-format on */
#define ROW_SCOPES(X) /* breaker scopes */ X(FLEET, "fleet") X(ZONE, "zone") X(AGENT, "agent")
#define ROW_ENFORCEMENTS(X) /* enforcement modes */ X(ENFORCE, "enforce") X(OBSERVE, "observe")
#define ROW_STRATEGIES(X) /* breaker strategies */ \
	X(ADAPTIVE, "adaptive") X(THRESHOLD, "threshold") X(AS_WRITTEN, "as_written")
#define ROW_OVERRIDE_KINDS(X) /* kinds of target override */ \
	X(OVERRIDE_PAUSE, "pause") X(OVERRIDE_SET, "set")
#define ROW_SIZES(X) /* what a target's desired count is based on */ \
	X(SIZE_CONFIRMED, "confirmed") /* an observation, or `target override --replicas` */ \
	X(SIZE_PROVISIONAL, "provisional") /* applies while nothing is observed */ \
	X(SIZE_OUTDATED, "outdated") /* a backup, or an override that has ended */ \
	X(SIZE_UNKNOWN, "unknown") /* nothing: the count is a placeholder */ \
	X(SIZE_HELD, "held") /* nothing yet, because a new target's max is far below its size */
#define ROW_TERMS(X) /* where the terms of a budget's member come from */ \
	X(TERMS_CURRENT, "current") /* the rule, with all of its metrics */ \
	X(TERMS_KEPT, "kept") /* an earlier tick, because the rule fails or has lost a metric */ \
	X(TERMS_PARTIAL, "partial") /* the rule, without a metric that it has never had */
/* clang-format off */
#define ROW_ROLES(X) /* RBAC roles; each includes the earlier ones */ \
	X(VIEWER, "viewer") X(OPERATOR, "operator") X(AUTHOR, "author") \
	X(ADMIN, "admin")
/* clang-format on */
#define ROW_STEPS(X) /* rollout steps */ \
	X(STEP_REPLAY, "replay") \
	X(STEP_SHADOW, "shadow") X(STEP_CANARY, "canary") X(STEP_ALL, "all")
#define ROW_PHASES(X) /* rollout phases */ \
	X(IN_PROGRESS, "in_progress") X(WAITING, "waiting") X(STOPPED, "stopped") X(DONE, "done")
#define ROW_VERDICTS(X) /* of a rollout step, in order of severity */ \
	X(VERDICT_PENDING, "pending") \
	X(VERDICT_PASSED, "passed") \
	X(VERDICT_INCONCLUSIVE, "inconclusive") X(VERDICT_FAILED, "failed")

/* clang-format off */
/* Calls W(name, LIST) for every enumeration. */
#define ROW_ENUMS(W) \
	W(object, ROW_OBJECTS) W(state, ROW_STATES) W(mode, ROW_MODES) W(scope, ROW_SCOPES) \
	W(enforcement, ROW_ENFORCEMENTS) W(override_kind, ROW_OVERRIDE_KINDS) \
	W(role, ROW_ROLES) W(step, ROW_STEPS) W(phase, ROW_PHASES) W(size, ROW_SIZES) \
	W(verdict, ROW_VERDICTS) W(strategy, ROW_STRATEGIES) W(terms, ROW_TERMS)
/* clang-format on */

#define ROW_IDENT(ident, text) ROW_##ident,
#define ROW_DEFINE_ENUM(list, LIST) enum row_##list{ LIST(ROW_IDENT) };
ROW_ENUMS(ROW_DEFINE_ENUM)
#undef ROW_DEFINE_ENUM
#undef ROW_IDENT

enum row_enum_id {
#define ROW_LIST(list, LIST) ROW_ENUM_##list,
	ROW_ENUMS(ROW_LIST)
#undef ROW_LIST
};
/* Returns the stored name of an enum value as a static string. */
const char *row_enum_name(enum row_enum_id list, int value);

/* Returns the stored name of an enum value as a string value. */
static inline struct value
row_enum_value(enum row_enum_id list, int value)
{
	return value_string_c(row_enum_name(list, value));
}
/* Returns `text` as a string value, or undefined if it is empty, so that rows
 * omit it. */
static inline struct value
row_text(struct str text)
{
	return text.len == 0 ? VALUE_UNDEF : value_string(text);
}
/* Parses the stored name of an enum value. Returns false if the name is unknown. */
bool row_enum_parse(enum row_enum_id list, struct str text, int *ret);

/* Row kinds */

/* Calls K(kind, description) for every row kind, nested kinds first. */
#define ROW_KINDS(K) \
	K(change, "latest change by a user") \
	K(last_decision, "latest decision about an object") \
	K(layer, "bundle that took part in a decision") \
	K(manager, "custom resource that owns an object") \
	K(override, "operator override") \
	K(actuator, "selector of the agent that scales a target") \
	K(membership, "membership of a target in a budget") \
	K(claim, "claim of a target on its budgets") \
	K(allowance, "limit that budgets put on a target") \
	K(lease, "actuation lease of a target") \
	K(last_actuation, "latest scaling action") \
	K(incident, "period in which a circuit is not closed") \
	K(permits, "probe permits of a half-open circuit") \
	K(breaker_state, "circuit breaker state") \
	K(target_spec, "target spec") \
	K(circuit_spec, "circuit spec") \
	K(object_common, "fields common to targets and circuits") \
	K(target, "a target") \
	K(circuit, "a circuit") \
	K(status, "observed status of an object") \
	K(agent, "an agent") \
	K(sub_breakers, "breakers of a circuit's zones and instances") \
	K(data, "the data of a bundle") \
	K(manifest, "bundle manifest") \
	K(bundle_settings, "data.regent of a bundle") \
	K(window, "metric window of a policy input") \
	K(metrics, "metrics of a policy input") \
	K(input, "policy input") \
	K(test_scenario, "scenario for regent.pipeline") \
	K(test_step, "one tick of a scenario") \
	K(version, "bundle version") \
	K(rollout_rules, "rollout rules of a region") \
	K(call_outcomes, "outcomes of the calls in a period") \
	K(rollout_outcome, "outcomes before and during a rollout step") \
	K(divergence, "object on which a candidate diverged") \
	K(rollout_comparison, "comparison of candidate and active version") \
	K(rollout_step, "completed rollout step") \
	K(rollout, "bundle rollout") \
	K(active, "active bundle of a region") \
	K(polled_source, "polled source") \
	K(failure, "latest error") \
	K(document, "external data document") \
	K(grant, "role binding") \
	K(key, "bundle signing key") \
	K(revocation, "certificate revocation") \
	K(token, "join token") \
	K(audit, "audit log entry") \
	K(blob, "blob metadata") \
	K(decision, "committed decision") \
	K(proposed_decision, "proposed decision") \
	K(dropped_decision, "dropped decision") \
	K(decisions, "result of a decide command") \
	K(recorded_inputs, "recorded inputs of a decision") \
	K(history_entry, "decision history entry") \
	K(checkpoint, "per-minute checkpoint of a region") \
	K(forecast_checkpoint, "checkpoint of a forecaster") \
	K(result, "result of a command") \
	K(dedup_result, "cached result for deduplication") \
	K(object_ref, "subject of a row") \
	K(change_event, "changed object") \
	K(feed, "change feed entry")

/* Defines struct row_KIND. */
#define ROW_FIELD(name, key, help, c_type, ...) c_type name;
#define ROW_BEGIN(kind) \
	struct row_##kind { \
		bool known; \
		struct value raw;
#define ROW_END \
	} \
	;
#include "api/row/all_kinds.def"
#undef ROW_FIELD
#undef ROW_BEGIN
#undef ROW_END

/* Defines struct row_KIND_values, the input of row_write(). */
#define ROW_FIELD(name, ...) struct value name;
#define ROW_BEGIN(kind) struct row_##kind##_values {
#define ROW_END \
	} \
	;
#include "api/row/all_kinds.def"
#undef ROW_FIELD
#undef ROW_BEGIN
#undef ROW_END

/* Field descriptors */

enum row_type {
	ROW_TEXT,
	ROW_COUNT,
	ROW_SECONDS, /* a uint64_t that is stored as a duration, such as "5m" */
	ROW_NUMBER,
	ROW_FLAG,
	ROW_ENUM,
	ROW_PART,
	ROW_ANY,
};
struct row_table;
struct row_field {
	const char *name, *description;
	size_t len; /* length of `name` */
	enum row_type type;
	size_t offset; /* offset in the row struct */
	union {
		uint64_t count; /* default value */
		int64_t number;
		int enum_id; /* enum row_enum_id */
		const struct row_table *part;
	};
};
struct row_table {
	const char *name, *description;
	size_t size; /* size of the row struct */
	const struct row_field *fields; /* in table order */
	size_t n_fields;
	struct row_field_index *index;
};
#define K(kind, description) extern const struct row_table row_##kind##_table;
ROW_KINDS(K)
#undef K

/* Decodes `row` into `ret`, a struct of the table's kind, which borrows from
 * `row`. A value that is not an object decodes as an empty row. */
void row_read(const struct row_table *table, struct value row, void *ret);

/* Defines a typed decoder for each kind, such as row_target_read(row, &target). */
#define K(kind, description) \
	static inline void row_##kind##_read(struct value row, struct row_##kind *ret) \
	{ \
		row_read(&row_##kind##_table, row, ret); \
	}
ROW_KINDS(K)
#undef K

/* Returns the basis of a stored target's desired count. Agents do not receive
 * all fields that this needs, and read the row's `size` instead. */
enum row_size row_target_size(const struct row_target *target);

/* Returns true if going from `before` to `after` replicas is below `min_replicas_percent`.
 * With NULL for `rules`, the default percentage applies. */
bool row_size_is_collapse(const struct row_rollout_rules *rules, uint64_t before, uint64_t after);

/* Returns the lease of a target; its agent is empty if nobody holds it. The lease of a
 * named actuator follows from the spec, so that it costs no write. */
struct row_lease row_target_lease(const struct row_target *target);

/* Returns a target's `hook_timeout` in milliseconds, or `fallback` if it has none. */
uint64_t row_target_hook_ms(const struct row_target_spec *spec, uint64_t fallback);

/* Returns true if both are maps, and `labels` has every entry of `selector`. */
bool row_labels_match(struct value selector, struct value labels);

/* The label that names an agent's failover group. One agent of a group at a time syncs
 * custom resources and wins leases (controller/agents/lessor.h). */
#define ROW_LABEL_FAILOVER "failover"

/* Returns true if agent `id` may belong to the failover group: its ID is GROUP-SUFFIX. A
 * certificate vouches for an ID, but not for labels. */
bool row_agent_fits_group(struct str id, struct str group);

/* Returns true if an agent with this list `actuates` accepts the target. Anyone may name
 * any agent, so the choice of a namespace's author needs an entry that covers the key. */
bool row_agent_actuates(struct value actuates, struct str key, bool namespace_assigned);

/* Returns true if a count with this basis may be applied or published. */
static inline bool
row_size_is_usable(enum row_size size)
{
	return size == ROW_SIZE_CONFIRMED || size == ROW_SIZE_PROVISIONAL;
}

/* Returns true if a count with this basis has never described the workload. */
static inline bool
row_size_is_placeholder(enum row_size size)
{
	return size == ROW_SIZE_UNKNOWN || size == ROW_SIZE_HELD;
}

/* Returns `size` as a row's value, which is undefined for the default. */
static inline struct value
row_size_value(enum row_size size)
{
	return size == ROW_SIZE_CONFIRMED ? VALUE_UNDEF : row_enum_value(ROW_ENUM_size, (int)size);
}

/* Encoding */

/* Builds a row in `arena` from a struct row_KIND_values. Undefined members are
 * omitted. */
struct value row_write(const struct row_table *table, struct arena *arena, const void *values);
/* Returns a copy of `row` in `arena`, updated with the defined members of
 * `values`. Null removes a field. */
struct value row_rewrite(const struct row_table *table, struct arena *arena, struct value row,
    const void *values);

/* Builds a row from named members: ROW_WRITE(arena, target, .desired =
 * value_int(3)). */
#define ROW_WRITE(arena, kind, ...) \
	row_write(&row_##kind##_table, arena, &(const struct row_##kind##_values){ __VA_ARGS__ })
#define ROW_REWRITE(arena, row, kind, ...) \
	row_rewrite(&row_##kind##_table, arena, row, \
	    &(const struct row_##kind##_values){ __VA_ARGS__ })
