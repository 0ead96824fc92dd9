/* Reads the fields of a Kubernetes object for `regent import`, and tracks which were used.
 *
 * A field is used once it has been read or named in a note. source_report_unused() names
 * all others, so a field that no translator knows cannot be lost silently. Notes contain
 * paths but no values, which can be credentials. A null field counts as absent. */
#pragma once

#include "value/value.h"

enum { SOURCE_PATH_MAX = 256 }; /* A field with a longer path is reported as a whole. */

struct source_note {
	const char *path, *text;
	bool is_error;
};

/* The state of reading one object. Everything but `used` is in `arena`. */
struct source_reader {
	struct arena *arena;
	struct map used; /* set of paths */
	VEC(struct source_note) notes;
};

struct source_field {
	struct source_reader *reader;
	struct value value; /* undefined if the field is absent */
	const char *path; /* such as "spec.triggers[0].type"; "" for the object */
	bool ignore_case; /* of the keys below, as Go's JSON decoder does */
};

/* Advice for the unused fields whose path matches one of the patterns, which are for
 * fnmatch() and separated by |. A NULL `text` marks bookkeeping, which is not reported. */
struct source_advice {
	const char *patterns, *text;
};

/* Returns true if the field is present. */
static inline bool
source_has(struct source_field field)
{
	return value_defined(field.value);
}

/* Returns true if `text` matches one of `patterns`, as in struct source_advice. */
bool source_matches(const char *patterns, const char *text);

/* Returns a member of an object, without using it. `keys` may list alternatives that are
 * separated by |; the first that is present applies. */
struct source_field source_get(struct source_field object, const char *keys);

/* Returns element or member `i` of a collection, without using it. */
struct source_field source_at(struct source_field collection, uint32_t i);

/* Returns a scalar as text without using it, or "" for anything else. */
const char *source_peek(struct source_field field);

/* Marks the field and everything in it as used. */
void source_use(struct source_field field);

/* Returns true if the field is present, and has not been used as a whole. */
bool source_is_unused(struct source_field field);

/* Uses the field, and records what the user needs to know about it. */
void source_note(struct source_field field, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* Records a note about a collection, whose members still need to be used. */
void source_remark(struct source_field field, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* Uses the field, and records that it cannot be translated. */
void source_reject(struct source_field field, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* Returns the length of a list, or 0 if it is absent. Rejects any other value. */
uint32_t source_count(struct source_field list);

/* The following functions use a field and return its value. They accept numbers and
 * booleans as strings, as KEDA writes them. An absent or empty field gives `fallback`,
 * and is rejected if that is NULL or SOURCE_REQUIRED. An invalid one is rejected. */
enum { SOURCE_REQUIRED = -1 };

/* Reads a text. Returns "" after a rejection. */
const char *source_text(struct source_field field, const char *fallback);

/* Reads an integer that is not negative, and lowers it to `max` with a note. */
int64_t source_integer(struct source_field field, int64_t fallback, int64_t max);

/* Reads a quantity that is not negative, in plain units. */
double source_quantity(struct source_field field, double fallback);

/* Reads a boolean. */
bool source_bool(struct source_field field, bool fallback);

/* Adds a note for each unused leaf, from the first row of `advice` that matches it. The
 * last row has the pattern "*". */
void source_report_unused(struct source_field field, const struct source_advice *advice);
