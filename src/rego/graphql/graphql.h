/* GraphQL (October 2021 specification): lexer, parser and validation,
 * compatible with OPA's gqlparser. Internal to this folder.
 *
 * AST nodes are Rego objects in the evaluation's arena. A parsed node has a
 * "Position" of [row, column], which is removed before the AST reaches the
 * policy. Nodes that a policy supplies have none. Error messages go to
 * ctx->diag. */
#pragma once

#include "rego/builtin/value_builder.h"

enum {
	GQL_DEPTH_MAX = 250, /* nesting of selections, lists and types */
	GQL_ERRORS_BYTES_MAX = 1024, /* size of the error text */
};

enum gql_kind {
	GQL_INVALID,
	GQL_EOF,
	GQL_BANG,
	GQL_DOLLAR,
	GQL_AMP,
	GQL_PAREN_L,
	GQL_PAREN_R,
	GQL_SPREAD,
	GQL_COLON,
	GQL_EQUALS,
	GQL_AT,
	GQL_BRACKET_L,
	GQL_BRACKET_R,
	GQL_BRACE_L,
	GQL_BRACE_R,
	GQL_PIPE,
	GQL_NAME,
	GQL_INT,
	GQL_FLOAT,
	GQL_STRING,
	GQL_BLOCK,
	GQL_COMMENT
};

struct gql_token {
	enum gql_kind kind;
	struct str text; /* for a string, its decoded value */
	unsigned row, col;
};

/* Lexer state. */
struct gql_lexer {
	struct builtin_ctx *ctx;
	struct str in;
	size_t at;
	unsigned row;
	unsigned runes, line; /* code points read, and their count at the start of the line */
};

/* Scans the next token. Returns GQL_INVALID on a lexical error. */
struct gql_token gql_read(struct gql_lexer *lexer);
/* Returns the token kind's name in errors, such as "Name" or "{". */
const char *gql_kind_text(enum gql_kind kind);

/* Parser state. After an error or a limit, every token is GQL_INVALID. */
struct gql_parser {
	struct builtin_ctx *ctx;
	struct gql_lexer lexer;
	struct gql_token token, prev;
	struct value comment; /* the comments before the token, or null */
	unsigned depth;
	bool peeked, failed, halted;
};

/* Parses a query document. */
enum builtin_status gql_parse_query(struct builtin_ctx *ctx, struct str text, struct value *ret);

/* Parses a schema document. */
enum builtin_status gql_parse_schema(struct builtin_ctx *ctx, struct str text, struct value *ret);

/* Returns the next token that is not a comment, without consuming it. */
struct gql_token gql_peek(struct gql_parser *p);

/* Consumes and returns the next token. */
struct gql_token gql_next(struct gql_parser *p);

/* Consumes the next token and returns true if it has this kind. */
bool gql_skip(struct gql_parser *p, enum gql_kind kind);

/* Returns true if the next token is the name `word`. */
bool gql_at_word(struct gql_parser *p, const char *word);
/* Consumes a token of this kind or fails. Returns the comments before it. */
struct value gql_expect(struct gql_parser *p, enum gql_kind kind);

/* Consumes the name `word` or fails. Returns the comments before it. */
struct value gql_expect_word(struct gql_parser *p, const char *word);

/* Fails with "Unexpected <token>". */
void gql_unexpected(struct gql_parser *p, struct gql_token token);
/* Creates a node at the next token's position, with room for `max` fields. */
struct record gql_node(struct gql_parser *p, size_t max);
/* Sets a field unless the value is undefined, null or an empty collection. */
void gql_set(struct record *node, const char *name, struct value v);
/* Parses one or more items between `from` and `to`. Returns null if `from` is
 * absent. `ret_comment`, if not NULL, receives the comments before `to`. */
struct value gql_parse_list(struct gql_parser *p, enum gql_kind from, enum gql_kind to,
    struct value (*read)(struct gql_parser *), struct value *ret_comment);

/* Parses a name. */
struct value gql_name(struct gql_parser *p);

/* Parses "query", "mutation" or "subscription". */
struct value gql_operation_kind(struct gql_parser *p);

/* Parses a type reference. */
struct value gql_type(struct gql_parser *p);

/* Parses a value. `constant` forbids variables. */
struct value gql_value(struct gql_parser *p, bool constant);

/* Parses any directives. Returns null if there are none. */
struct value gql_directives(struct gql_parser *p, bool constant);

/* A description string and the comments before it. */
/* The description that may precede a definition. */
struct gql_description {
	struct value text, comment;
	bool present;
};
/* Parses an optional description. */
struct gql_description gql_description(struct gql_parser *p);

/* Normalizes a query AST from a policy by filling in default fields. Returns
 * false if it is malformed. */
bool gql_normalize_query(struct builtin_ctx *ctx, struct value v, struct value *ret);

/* Normalizes a schema AST like gql_normalize_query(). */
bool gql_normalize_schema(struct builtin_ctx *ctx, struct value v, struct value *ret);
/* Returns a copy of the AST without positions. */
struct value gql_strip_positions(struct builtin_ctx *ctx, struct value v);

/* -- schemas --------------------------------------------------------------- */

/* A growable array of types. */
struct gql_types {
	struct gql_type **items;
	size_t n, cap;
};

/* A type merged with its extensions. */
struct gql_type {
	struct value name, kind, position;
	struct list directives, interfaces, fields, types, values;
	struct gql_types possible; /* its possible concrete types */
	bool builtin;
	bool is_finite; /* has no cycle of required input fields */
};

struct gql_schema {
	struct builtin_ctx *ctx;
	struct map types; /* struct gql_type, by name */
	struct map directives; /* struct value, by name */
	struct gql_types sorted;
	struct gql_type *roots[3]; /* query, mutation, subscription */
	bool failed, halted;
};

/* Builds and validates a schema from a document and the built-in definitions.
 * Call gql_schema_fini() afterward in any case. */
enum builtin_status gql_schema_build(struct gql_schema *schema, struct value document);

/* Frees the schema's maps. */
void gql_schema_fini(struct gql_schema *schema);

/* Returns the named type, or NULL. */
struct gql_type *gql_type_find(const struct gql_schema *schema, struct value name);

/* Returns the named directive's definition, or NULL. */
const struct value *gql_directive_find(const struct gql_schema *schema, struct value name);
/* Returns an operation kind's index in `roots`, or 3 if it is unknown. */
unsigned gql_root(struct value operation);

/* Returns a node's field, or null if it is absent. */
struct value gql_get(struct value node, const char *name);
/* Returns the first node in the list with this name, or NULL. Spends fuel, and
 * returns NULL if it is exhausted; the evaluation then halts anyway. */
const struct value *gql_find_by_name(struct builtin_ctx *ctx, struct value list, struct value name);

/* Returns true if the list contains `text`. Spends fuel like gql_find_by_name(). */
bool gql_has(struct builtin_ctx *ctx, struct value list, struct value text);

/* Returns true if `text` is the string `expected`. */
bool gql_is(struct value text, const char *expected);

/* Returns true if the type's kind is in `kinds`: S scalar, O object, F
 * interface, U union, E enum, I input object. */
bool gql_kind_in(const struct gql_type *type, const char *kinds);
/* Returns the name of the type inside any list wrappers. */
struct value gql_type_name(struct value type);

/* Returns a type reference as text, such as "[Int!]". */
struct value gql_type_text(struct builtin_ctx *ctx, struct value type);

/* Returns true for a non-null type. */
bool gql_is_required(struct value type);
/* Returns true if the definition has a default value other than null. */
bool gql_has_default(struct value definition);

/* Returns true if `type` is usable where `wanted` is expected. `required`
 * demands that it is non-null. */
bool gql_types_compatible(struct value type, struct value wanted, bool required);

/* -- queries --------------------------------------------------------------- */

enum { GQL_WALK_MAX = 500 }; /* nesting with fragments expanded */

/* Query validation state. */
struct gql_check {
	struct builtin_ctx *ctx;
	const struct gql_schema *schema;
	struct value operations, fragments;
	struct value operation, variables; /* the current operation, or null */
	bool *used; /* one flag per variable */
	struct map by_name; /* fragments; the first of each name */
	struct map declared; /* variables; the first of each name */
	struct map visited; /* fragments visited in this operation */
	struct map used_fragments; /* fragments that are spread somewhere */
	struct buf errors; /* in OPA's format */
	struct value first; /* position of the first error */
	unsigned depth;
	bool parsed; /* false for an AST from a policy */
	bool past_first_fragment; /* later spreads no longer count as uses */
	bool halted;
};

/* Validates a query document and reports its errors as OPA does. */
enum builtin_status gql_check(const struct gql_schema *schema, struct value document, bool parsed);

/* Adds a validation error at the node's position. */
void gql_error(struct gql_check *c, struct value node, const char *fmt, ...) PRINTF_LIKE(3, 4);
/* Returns the first fragment with this name, or NULL. */
const struct value *gql_fragment(const struct gql_check *c, struct value name);
/* The kinds of selection: a field, an inline fragment or a fragment spread. */
enum gql_selection { GQL_FIELD, GQL_INLINE, GQL_FRAGMENT_SPREAD };
/* Returns the kind of a selection node. */
enum gql_selection gql_selection(const struct gql_check *c, struct value node);
/* Returns the definition of a type's field, including __typename, or NULL. */
const struct value *gql_find_field(const struct gql_check *c, const struct gql_type *type,
    struct value name);

/* The expected type of a value. `type` is null if it is unknown. */
struct gql_expected_type {
	struct value type;
	const struct gql_type *named_type;
	bool has_default;
};

/* Validates a value against its expected type and marks its variables as used. */
void gql_check_value(struct gql_check *c, struct value v, struct gql_expected_type wanted);

/* Checks that fields with the same response name can be merged. */
void gql_check_overlap(struct gql_check *c, const struct gql_type *parent, struct value selections);
