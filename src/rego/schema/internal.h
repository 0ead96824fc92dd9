/* JSON Schema, drafts 4, 6 and 7: what the files of the validator share.
 *
 * A schema is read into a tree (read.c) whose references were made
 * absolute before (ref.c); a document is checked against the tree
 * (check.c). Without a known "$schema" the drafts are mixed: what any
 * of them knows is known. No reference is ever loaded: what is neither in the
 * schema nor a metaschema is an error. */
#pragma once

#include "rego/builtin/helpers.h"

enum {
	SCHEMA_DEPTH_MAX = 500, /* nesting of schemas, and of checks */
	SCHEMA_NODE_WORK = 64, /* what reading or checking one costs */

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

/* A schema and the key it stands at. */
struct schema_child {
	struct str key;
	const struct schema *schema; /* NULL: `names` is a dependency's list */
	struct value names;
};

struct schema_list {
	VEC(struct schema_child) all;
};

/* Undefined values and NULL are absent. */
struct schema {
	unsigned draft;
	bool is_bool, pass; /* a schema that is true or false */
	const struct schema *ref; /* stands for another one, */
	struct str ref_name; /* by this reference */
	unsigned types; /* enum schema_type, as bits */
	struct str types_text; /* as an error lists them */

	struct value multiple_of, minimum, maximum; /* numbers */
	struct value exclusive_minimum, exclusive_maximum;
	struct value min_length, max_length, min_items, max_items;
	struct value min_properties, max_properties; /* integers */
	struct value pattern, format; /* strings */
	struct value constant; /* canonical text */
	struct value options; /* "enum": an array of canonical texts */
	bool unique_items;

	struct schema_list properties, pattern_properties, dependencies;
	struct value required; /* an array of strings */
	const struct schema *additional_properties, *property_names;
	struct schema_list items;
	bool items_are_one; /* one schema for all */
	const struct schema *additional_items, *contains;

	struct schema_list one_of, any_of, all_of;
	const struct schema *negated, *condition, *then, *otherwise;
};

/* A document that references may name, and its draft (0: none is known). */
struct schema_document {
	struct value value;
	unsigned draft;
};

/* Reading a schema. The functions return false where it is refused: then
 * `status` says why, and the error's text is in ctx->diag. */
struct schema_reader {
	struct builtin_ctx *ctx;
	/* Patterns do not matter: those of others (ECMA-262) may stand there,
	 * which cannot be compiled. */
	bool any_pattern;
	enum builtin_status status;
	unsigned depth;
	struct map documents; /* absolute reference -> struct schema_document */
	struct map absolute; /* identity of an object -> its "$ref", a str */
	struct map read; /* absolute reference -> struct schema */
};

bool schema_refuse(struct schema_reader *r, const char *fmt, ...)
    PRINTF_LIKE(2, 3);
/* BUILTIN_HALT: past SCHEMA_DEPTH_MAX. */
enum builtin_status schema_too_deep(struct builtin_ctx *ctx);
/* Work for one more schema within the nesting; leave with r->depth--. */
bool schema_enter(struct schema_reader *r);

/* Draft of a document that says so, 0 where it does not. */
bool schema_draft(struct schema_reader *r, struct value document,
    unsigned *ret);
/* Registers a document at `base` and what in it has an id, and makes its
 * references absolute. */
bool schema_register(struct schema_reader *r, struct value document,
    struct str base);
/* The "$ref" of an object, absolute where it could be made so. */
struct str schema_reference(const struct schema_reader *r, struct value object,
    struct str ref);
/* What an absolute reference names. */
bool schema_resolve(struct schema_reader *r, struct str ref,
    struct schema_document *ret);

/* Reads the schema; ends with schema_reader_fini either way. */
bool schema_read(struct schema_reader *r, struct value document,
    const struct schema **ret);
void schema_reader_fini(struct schema_reader *r);

/* The text by which const, enum and uniqueItems compare: JSON whose numbers
 * are doubles. */
struct value schema_canonical(struct builtin_ctx *ctx, struct value v);
enum builtin_status schema_is_multiple(struct builtin_ctx *ctx, struct value v,
    struct value of, bool *ret);
/* Is it a text of this format? Unknown formats fit all. */
enum builtin_status schema_format(struct builtin_ctx *ctx, struct str format,
    struct str text, bool *ret);

/* Checks a document; *ret_errors is an array of objects, empty if it fits. */
enum builtin_status schema_check(struct builtin_ctx *ctx,
    const struct schema *schema, struct value document,
    struct value *ret_errors);
