/* The front door of row: the rows of the state, and what they are made of, as
 * structs.
 *
 * A row travels as a value (an object), from the store to controllers, agents
 * and people. Whoever needs its fields reads it once, into the struct of its
 * kind, and uses members, which the compiler knows, and so does who writes one: no
 * name of a field is written anywhere but in KIND.def, which also tells names to
 * documents and help.
 * So are documents read that policies see, and the arguments of their tests.
 *
 * Each file KIND.def lists the fields of one kind:
 *	TEXT(name, what)		struct str; "" where absent
 *	COUNT(name, fallback, what)	uint64_t
 *	NUMBER(name, fallback, what)	int64_t
 *	FLAG(name, what)		bool
 *	WORD(name, words, what)		enum row_WORDS, the first where absent
 *	PART(name, kind, what)		struct row_KIND
 *	ANY(name, what)			struct value; undefined where absent
 *	HOLD(key, what)			struct row_override `hold`; `key` in rows
 *	ANY_AS(name, key, what)		the same, where the key can be no name
 *
 * Rows were checked when they came in (storage/state/command.def, api/wire/message.def), so
 * reading cannot fail: what is absent, null or of another type reads as the
 * fallback. Each struct begins with `known`, whether the row or the part was
 * there at all, and `raw`, the value that it was read from: who changes a row
 * changes that, and so keeps what a later version wrote. */
#pragma once

#include "value/value.h"

/* -- words ---------------------------------------------------------------- */

/* X(ident, text): each list, in the order of its enum. */
#define ROW_OBJECTS(X) /* what is decided */ \
	X(TARGET, "target") X(CIRCUIT, "circuit")
#define ROW_STATES(X) /* what a circuit's machine says */ \
	X(CLOSED, "closed") X(OPEN, "open") X(HALF_OPEN, "half_open")
#define ROW_MODES(X) /* and what an operator says */ \
	X(AUTO, "auto") X(HELD_OPEN, "forced_open") \
	X(HELD_CLOSED, "forced_closed")
#define ROW_SCOPES(X) /* for whom a circuit opens */ \
	X(FLEET, "fleet") X(ZONE, "zone") X(AGENT, "agent")
#define ROW_DUTIES(X) /* is what is decided also done? */ \
	X(ENFORCE, "enforce") X(OBSERVE, "observe") X(SHADOW, "shadow")
#define ROW_HOLDS(X) /* how an operator holds a target */ \
	X(AS_IS, "pause") X(AT_SIZE, "set")
#define ROW_ROLES(X) /* what a person may do; each also what those before may */ \
	X(VIEWER, "viewer") X(OPERATOR, "operator") X(AUTHOR, "author") \
	X(ADMIN, "admin")
#define ROW_STEPS(X) /* of a version: over the past, beside, for some, all */ \
	X(STEP_REPLAY, "replay") \
	X(STEP_SHADOW, "shadow") X(STEP_CANARY, "canary") X(STEP_ALL, "all")
#define ROW_COURSES(X) /* how a rollout stands */ \
	X(GOING, "going") X(WAITING, "waiting") X(STOPPED, "stopped") X(DONE, "done")

/* W(words, LIST): all of them. */
#define ROW_WORDS(W) \
	W(object, ROW_OBJECTS) W(state, ROW_STATES) W(mode, ROW_MODES) W(scope, ROW_SCOPES) \
	W(duty, ROW_DUTIES) W(held, ROW_HOLDS) W(role, ROW_ROLES) \
	W(step, ROW_STEPS) W(course, ROW_COURSES)

#define ROW_IDENT(ident, text) ROW_##ident,
#define ROW_ENUM(words, LIST) enum row_##words{ LIST(ROW_IDENT) };
ROW_WORDS(ROW_ENUM)
#undef ROW_ENUM
#undef ROW_IDENT

enum row_words {
#define ROW_LIST(words, LIST) ROW_WORDS_##words,
	ROW_WORDS(ROW_LIST)
#undef ROW_LIST
};
/* The word's text, as it stands in rows. */
const char *row_word(enum row_words words, int word);
static inline struct value
row_word_value(enum row_words words, int word)
{
	return value_string_c(row_word(words, word));
}
/* A text as it stands in rows: an empty one does not. */
static inline struct value
row_text(struct str text)
{
	return text.len == 0 ? VALUE_UNDEF : value_string(text);
}
/* False where there is no such word. */
bool row_word_read(enum row_words words, struct str text, int *ret);

/* -- kinds ---------------------------------------------------------------- */

/* K(kind, what), parts before the rows that hold them. */
#define ROW_KINDS(K) \
	K(change, "who changed an object last") \
	K(last_decision, "the last decision about an object") \
	K(override, "what an operator holds for a time") \
	K(actuator, "who sets a target") \
	K(lease, "the agent that may set a target") \
	K(last_actuation, "what was done of a target last") \
	K(permits, "calls that a half-open circuit lets through") \
	K(breaker_state, "a circuit's machine, or that of one of its zones") \
	K(target_spec, "what an operator says of a target") \
	K(circuit_spec, "what an operator says of a circuit") \
	K(object_common, "what targets and circuits both have") \
	K(target, "a target") \
	K(circuit, "a circuit") \
	K(status, "what was seen of an object") \
	K(agent, "an agent") \
	K(sub_breakers, "machines of a circuit's zones and instances") \
	K(data, "the data of a bundle") \
	K(manifest, "of a bundle") \
	K(bundle_settings, "data.regent of a bundle") \
	K(window, "what an input's metrics rest on") \
	K(metrics, "of an input") \
	K(input, "what policies see of an object") \
	K(test_scenario, "what regent.pipeline plays") \
	K(test_step, "one tick of that") \
	K(version, "a version of a region's bundle") \
	K(rollout_rules, "how a region's bundles go out") \
	K(divergence, "an object for which a version on its way decided otherwise") \
	K(rollout_comparison, "a version on its way, beside the one that decides") \
	K(rollout_step, "a step that such a version has behind it") \
	K(rollout, "a version on its way") \
	K(active, "the bundle that decides in a region") \
	K(pull, "where a document comes from") \
	K(failure, "what went wrong") \
	K(document, "a document that policies see") \
	K(grant, "what a person may do in a region") \
	K(key, "a key that signs bundles") \
	K(token, "by which an agent gets its certificate") \
	K(audit, "what was asked of the cluster, and by whom") \
	K(blob, "the pieces of a bundle or a document") \
	K(decision, "a decision that was kept") \
	K(proposed_decision, "a row that a tick made") \
	K(dropped_decision, "a decision that was dropped") \
	K(decisions, "what a decide command came to") \
	K(tape, "what a decision was made of, beside the object's row") \
	K(history_entry, "a decision in this member's history") \
	K(checkpoint, "what stood in a region, in its history") \
	K(result, "what a command gives who sent it") \
	K(dedup_result, "what a command came to") \
	K(object_ref, "what a row is about") \
	K(change_event, "an object that changed") \
	K(feed, "what one revision changed")

#define TEXT(name, what) struct str name;
#define COUNT(name, fallback, what) uint64_t name;
#define NUMBER(name, fallback, what) int64_t name;
#define FLAG(name, what) bool name;
#define WORD(name, words, what) enum row_##words name;
#define PART(name, kind, what) struct row_##kind name;
#define ANY(name, what) struct value name;
#define HOLD(key, what) struct row_override hold;
#define ANY_AS(name, key, what) struct value name;

#define ROW_BEGIN(kind) \
	struct row_##kind { \
		bool known; \
		struct value raw;
#define ROW_END };
#include "api/row/each.def"
#undef ROW_BEGIN
#undef ROW_END

#undef TEXT
#undef COUNT
#undef NUMBER
#undef FLAG
#undef WORD
#undef PART
#undef ANY
#undef HOLD
#undef ANY_AS

/* struct row_KIND_values: what such a row is written of. */
#define TEXT(name, what) struct value name;
#define COUNT(name, fallback, what) struct value name;
#define NUMBER(name, fallback, what) struct value name;
#define FLAG(name, what) struct value name;
#define WORD(name, words, what) struct value name;
#define PART(name, kind, what) struct value name;
#define ANY(name, what) struct value name;
#define HOLD(key, what) struct value hold;
#define ANY_AS(name, key, what) struct value name;

#define ROW_BEGIN(kind) struct row_##kind##_values {
#define ROW_END };
#include "api/row/each.def"
#undef ROW_BEGIN
#undef ROW_END

#undef TEXT
#undef COUNT
#undef NUMBER
#undef FLAG
#undef WORD
#undef PART
#undef ANY
#undef HOLD
#undef ANY_AS

/* -- fields --------------------------------------------------------------- */

enum row_type {
	ROW_TEXT,
	ROW_COUNT,
	ROW_NUMBER,
	ROW_FLAG,
	ROW_WORD,
	ROW_PART,
	ROW_ANY,
};
struct row_table;
struct row_field {
	const char *name, *what;
	size_t len; /* of the name */
	enum row_type type;
	size_t offset; /* in the struct */
	union {
		uint64_t count; /* that stands for an absent one */
		int64_t number;
		int words; /* enum row_words */
		const struct row_table *part;
	};
};
struct row_table {
	const char *name, *what;
	size_t size; /* of the struct */
	const struct row_field *fields; /* by name */
	size_t n_fields;
	struct row_finder *finder;
};
#define K(kind, what) extern const struct row_table row_##kind##_table;
ROW_KINDS(K)
#undef K

/* Reads the fields of `row` into the struct `ret` of the table's kind; borrows
 * from the row. What is no object reads as an empty one. */
void row_read(const struct row_table *table, struct value row, void *ret);

/* row_target_read(row, &target). */
#define K(kind, what) \
	static inline void \
	row_##kind##_read(struct value row, struct row_##kind *ret) \
	{ \
		row_read(&row_##kind##_table, row, ret); \
	}
ROW_KINDS(K)
#undef K

/* -- writing -------------------------------------------------------------- */

/* A row of the table's kind, of its struct row_KIND_values: what is undefined there
 * is left out. */
struct value row_write(const struct row_table *table, struct arena *arena,
    const void *values);
/* `row` with these values, and without those that are null. */
struct value row_rewrite(const struct row_table *table, struct arena *arena,
    struct value row, const void *values);

/* ROW_WRITE(arena, target, .desired = value_int(3), .reason = ...). */
#define ROW_WRITE(arena, kind, ...) \
	row_write(&row_##kind##_table, arena, \
	    &(const struct row_##kind##_values){ __VA_ARGS__ })
#define ROW_REWRITE(arena, row, kind, ...) \
	row_rewrite(&row_##kind##_table, arena, row, \
	    &(const struct row_##kind##_values){ __VA_ARGS__ })
