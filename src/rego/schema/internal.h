/* Internal interface of the JSON Schema validator (drafts 4, 6 and 7).
 *
 * References are first made absolute, then the schema is parsed into a tree,
 * and documents are validated against that tree. Without a known "$schema", the
 * keywords of all three drafts are accepted. Remote references are never
 * loaded: a reference must point into the schema or to a metaschema. */
#pragma once

#include "rego/builtin/helpers.h"

enum {
	SCHEMA_DEPTH_MAX = 500, /* nesting of schemas and of validation */
	SCHEMA_NODE_WORK = 64, /* steps to parse or check one schema */

	DRAFT_4 = 4,
	DRAFT_6 = 6,
	DRAFT_7 = 7,
	DRAFT_MIXED = 100,
};

enum schema_type {
	SCHEMA_ARRAY = 1,
	SCHEMA_BOOLEAN = 2,
	SCHEMA_INTEGER = 4,
	SCHEMA_NUMBER = 8,
	SCHEMA_NULL = 16,
	SCHEMA_OBJECT = 32,
	SCHEMA_STRING = 64,
};

struct schema;

/* A subschema and its key. */
struct schema_child {
	struct str key;
	const struct schema *schema; /* NULL if `names` lists dependent properties */
	struct value names;
};

struct schema_list {
	VEC(struct schema_child) all;
};

/* A parsed schema. Absent keywords are undefined or NULL. */
struct schema {
	unsigned draft;
	bool is_bool, pass; /* the boolean schemas true and false */
	const struct schema *ref; /* the target of "$ref" */
	struct str ref_name; /* the text of "$ref" */
	unsigned types; /* enum schema_type, as bits */
	struct str types_text; /* the types as listed in errors */

	struct value multiple_of, minimum, maximum; /* numbers */
	struct value exclusive_minimum, exclusive_maximum;
	struct value min_length, max_length, min_items, max_items;
	struct value min_properties, max_properties; /* integers */
	struct value pattern, format; /* strings */
	struct value constant; /* canonical text */
	struct value enum_values; /* "enum": an array of canonical texts */
	bool unique_items;

	struct schema_list properties, pattern_properties, dependencies;
	struct value required; /* an array of strings */
	const struct schema *additional_properties, *property_names;
	struct schema_list items;
	bool single_items_schema; /* one schema applies to all items */
	const struct schema *additional_items, *contains;

	struct schema_list one_of, any_of, all_of;
	const struct schema *negated, *condition, *then, *otherwise;
};

/* A reference target and its draft (0 if unknown). */
struct schema_document {
	struct value value;
	unsigned draft;
};

/* Schema parser state. The functions below return false for an invalid schema
 * or at a limit; they then set `status` and leave the message in ctx->diag. */
struct schema_reader {
	struct builtin_ctx *ctx;
	/* Do not compile "pattern", which may use ECMA-262 syntax that RE2 lacks. */
	bool skip_patterns;
	enum builtin_status status;
	unsigned depth;
	struct map documents; /* absolute reference -> struct schema_document */
	struct map absolute; /* identity of an object -> its "$ref", a str */
	struct map read; /* absolute reference -> struct schema */
};

/* Records an error about the schema and returns false. */
bool schema_fail(struct schema_reader *r, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* Records that SCHEMA_DEPTH_MAX is exceeded and returns BUILTIN_HALT. */
enum builtin_status schema_too_deep(struct builtin_ctx *ctx);
/* Enters a nested schema and charges for it. The caller leaves with r->depth--. */
bool schema_enter(struct schema_reader *r);

/* Gets the draft that "$schema" names, or 0. */
bool schema_draft(struct schema_reader *r, struct value document, unsigned *ret);
/* Registers a document at `base`, and every subschema with an id, and makes its
 * references absolute. */
bool schema_register(struct schema_reader *r, struct value document, struct str base);
/* Returns the absolute form of an object's "$ref", or `ref` if none was registered. */
struct str schema_reference(const struct schema_reader *r, struct value object, struct str ref);
/* Finds the target of an absolute reference. */
bool schema_resolve(struct schema_reader *r, struct str ref, struct schema_document *ret);

/* Parses a schema into the context's arena. Call schema_reader_fini() afterward
 * in any case. */
bool schema_read(struct schema_reader *r, struct value document, const struct schema **ret);

/* Frees the reader's maps. The parsed schema stays valid. */
void schema_reader_fini(struct schema_reader *r);

/* Returns the canonical text that const, enum and uniqueItems compare: JSON
 * with numbers rounded to doubles. */
struct value schema_canonical(struct builtin_ctx *ctx, struct value v);

/* Tests exactly whether `v` is a multiple of `divisor`. */
enum builtin_status schema_is_multiple(struct builtin_ctx *ctx, struct value v,
    struct value divisor, bool *ret);
/* Tests whether a string has the given format. Unknown formats accept everything. */
enum builtin_status schema_format(struct builtin_ctx *ctx, struct str format, struct str text,
    bool *ret);

/* Validates a document. `*ret_errors` is an array of error objects, which is
 * empty if the document is valid. */
enum builtin_status schema_check(struct builtin_ctx *ctx, const struct schema *schema,
    struct value document, struct value *ret_errors);
