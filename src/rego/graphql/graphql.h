/* GraphQL (the specification of October 2021): documents as OPA has them, which are
 * objects; and what is wrong with them. An inner header of this folder.
 *
 * Each node has its "Position", [row, column], until the document is given to the
 * policy. One that a policy made has none. */
#pragma once

#include "rego/builtin/value_builder.h"

enum {
	GQL_DEPTH_MAX = 250, /* levels of selections, lists and types */
	GQL_ERRORS_BYTES_MAX = 1024, /* of a text that says what is wrong */
};

enum gql_kind {
	GQL_INVALID, GQL_EOF, GQL_BANG, GQL_DOLLAR, GQL_AMP, GQL_PAREN_L,
	GQL_PAREN_R, GQL_SPREAD, GQL_COLON, GQL_EQUALS, GQL_AT, GQL_BRACKET_L,
	GQL_BRACKET_R, GQL_BRACE_L, GQL_BRACE_R, GQL_PIPE, GQL_NAME, GQL_INT,
	GQL_FLOAT, GQL_STRING, GQL_BLOCK, GQL_COMMENT
};

struct gql_token {
	enum gql_kind kind;
	struct str text; /* of a string, what it stands for */
	unsigned row, col;
};

/* lexer.c */
struct gql_lexer {
	struct builtin_ctx *ctx;
	struct str in;
	size_t at;
	unsigned row;
	unsigned runes, line; /* read so far, and where the row began */
};
struct gql_token gql_read(struct gql_lexer *lexer);
/* "Name", "{": what errors call it. */
const char *gql_kind_text(enum gql_kind kind);

/* parser.c; definition.c has what only schemas have. */
struct gql_parser {
	struct builtin_ctx *ctx;
	struct gql_lexer lexer;
	struct gql_token token, prev;
	struct value comment; /* what stands before the token, or null */
	unsigned depth;
	bool peeked, failed, halted;
};

enum builtin_status gql_parse_query(struct builtin_ctx *ctx, struct str text,
    struct value *ret);
enum builtin_status gql_parse_schema(struct builtin_ctx *ctx, struct str text,
    struct value *ret);

struct gql_token gql_peek(struct gql_parser *p);
struct gql_token gql_next(struct gql_parser *p);
bool gql_skip(struct gql_parser *p, enum gql_kind kind);
bool gql_at_word(struct gql_parser *p, const char *word);
/* The comment before it. */
struct value gql_expect(struct gql_parser *p, enum gql_kind kind);
struct value gql_expect_word(struct gql_parser *p, const char *word);
void gql_unexpected(struct gql_parser *p, struct gql_token token);
/* A node at the token, with room for `max` fields. */
struct record gql_node(struct gql_parser *p, size_t max);
/* Sets what is there: no null, no empty list. */
void gql_set(struct record *node, const char *name, struct value v);
/* One or more between the two; NIL without the first. *ret_comment is what stands
 * before the end, and may be NULL. */
struct value gql_some(struct gql_parser *p, enum gql_kind from,
    enum gql_kind to, struct value (*read)(struct gql_parser *),
    struct value *ret_comment);
struct value gql_name(struct gql_parser *p);
struct value gql_operation_kind(struct gql_parser *p);
struct value gql_type(struct gql_parser *p);
struct value gql_value(struct gql_parser *p, bool constant);
struct value gql_directives(struct gql_parser *p, bool constant);

/* A text before a definition, and the comment before that. */
struct gql_description {
	struct value text, comment;
	bool present;
};
struct gql_description gql_description(struct gql_parser *p);

/* shape.c: a document that a policy made, with all that is not said; false: it is
 * none. */
bool gql_shape_query(struct builtin_ctx *ctx, struct value v,
    struct value *ret);
bool gql_shape_schema(struct builtin_ctx *ctx, struct value v,
    struct value *ret);
/* The document without positions. */
struct value gql_plain(struct builtin_ctx *ctx, struct value v);

/* -- schemas --------------------------------------------------------------- */

/* Definitions that grow together. */
struct gql_types {
	struct gql_type **items;
	size_t n, max;
};

/* A type with what extends it. */
struct gql_type {
	struct value name, kind, position;
	struct list directives, interfaces, fields, types, values;
	struct gql_types possible; /* the objects that it can be */
	bool builtin;
	bool ends; /* an input that does not need itself */
};

struct gql_schema {
	struct builtin_ctx *ctx;
	struct map types; /* struct gql_type, by name */
	struct map directives; /* struct value, by name */
	struct gql_types sorted;
	struct gql_type *roots[3]; /* of queries, mutations, subscriptions */
	bool failed, halted;
};

/* schema.c: what the document defines, with what GraphQL does itself; the errors are
 * in the context. The caller frees the maps, whatever is returned. */
enum builtin_status gql_schema_make(struct gql_schema *schema,
    struct value document);
void gql_schema_fini(struct gql_schema *schema);
struct gql_type *gql_type_find(const struct gql_schema *schema,
    struct value name);
const struct value *gql_directive_find(const struct gql_schema *schema,
    struct value name);
/* Which of the three an operation is, 0 to 2; 3 = none of them. */
unsigned gql_root(struct value operation);

struct value gql_get(struct value node, const char *name); /* null without it */
/* The first node of the list with this name, or NULL; is the text in the list? Each pays
 * for the search: without steps left nothing is found, and nobody hears of it. */
const struct value *gql_named(struct builtin_ctx *ctx, struct value list,
    struct value name);
bool gql_has(struct builtin_ctx *ctx, struct value list, struct value text);
bool gql_is(struct value text, const char *what);
bool gql_kind_in(const struct gql_type *type, const char *kinds);
/* Of a type with its lists around it. */
struct value gql_type_name(struct value type);
struct value gql_type_text(struct builtin_ctx *ctx, struct value type);
bool gql_is_required(struct value type);
/* Is there a value that is not null? */
bool gql_has_default(struct value definition);
bool gql_types_fit(struct value type, struct value wanted, bool required);

/* -- queries --------------------------------------------------------------- */

enum { GQL_WALK_MAX = 500 }; /* levels, with fragments in their places */

/* A query while it is held against a schema. */
struct gql_check {
	struct builtin_ctx *ctx;
	const struct gql_schema *schema;
	struct value operations, fragments;
	struct value operation, variables; /* where we are; or null */
	bool *used; /* of the variables */
	struct map by_name; /* of the fragments: the first of each name */
	struct map declared; /* the same of the variables */
	struct map visited; /* fragments of this operation */
	struct map named; /* fragments that are used */
	struct buf errors; /* in opa's form */
	struct value first; /* where the first error is */
	unsigned depth;
	bool parsed; /* else a policy made it */
	bool behind; /* the first fragment: what is named there is not used */
	bool halted;
};

/* check.c: the query's errors, one after the other, as opa has them. */
enum builtin_status gql_check(const struct gql_schema *schema,
    struct value document, bool parsed);
void gql_error(struct gql_check *c, struct value node, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
/* The first fragment with this name, or NULL. */
const struct value *gql_fragment(const struct gql_check *c, struct value name);
/* What is selected: a field, a fragment in place, or one by name. */
enum gql_selection { GQL_FIELD, GQL_INLINE, GQL_BY_NAME };
enum gql_selection gql_selection(const struct gql_check *c, struct value node);
/* The field of a type, or NULL: also those that every type has. */
const struct value *gql_field_of(const struct gql_check *c,
    const struct gql_type *type, struct value name);

/* value.c: what a value must be. `type` is null where that is not known. */
struct gql_wanted {
	struct value type;
	const struct gql_type *of;
	bool has_default;
};
void gql_check_value(struct gql_check *c, struct value v,
    struct gql_wanted wanted);

/* overlap.c: fields with the same name in the answer must be the same. */
void gql_check_overlap(struct gql_check *c, const struct gql_type *parent,
    struct value selections);
