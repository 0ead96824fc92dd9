/* The Rego parser: recursive descent with backtracking, from source text to the
 * AST.
 *
 * The grammar, precedence, locations and messages match OPA's. Results are
 * allocated in the caller's arena and borrow the source text, which must
 * outlive them. On failure the functions return ERR_SYNTAX and add to `errors`. */
#pragma once

#include "rego/syntax/error.h"
#include "rego/syntax/ast.h"
#include "rego/syntax/features.h"

enum {
	PARSE_SOURCE_MAX = 16 << 20, /* bytes per module */
	/* Maximum nesting of productions; each bracket uses about 10. With
	 * sanitizer-sized frames this needs 5 MiB of the 8 MiB stack. */
	PARSE_DEPTH_MAX = 2000,
	/* Maximum height of an operator tree such as a + b + c. Each operator
	 * adds a level, and later stages are recursive. */
	PARSE_CHAINED_MAX = 20000,
	/* Backtracking budget. Text is reparsed when only its end distinguishes
	 * a comprehension from a union. The budget suffices for realistic input
	 * and stops hostile input. */
	PARSE_STEPS_PER_BYTE = 64,
};

/* Parser options. */
struct parser_options {
	enum rego_version version;
	bool also_v1; /* a v0 module must also be valid v1 */
	bool annotated; /* also parse METADATA annotations */
	bool not_keyword; /* queries only: as if future.keywords.not were imported */
	bool one_statement; /* queries only: spaces do not separate expressions */
	const struct features *features; /* enabled features; NULL = all */
};

/* Parses a module with the given options. */
[[nodiscard]] enum err parse_source(struct arena *arena, const char *file, struct str text,
    const struct parser_options *options, struct ast_module **ret, struct rego_errors *errors);
/* Parses a module with all features enabled. */
[[nodiscard]] enum err parse_module(struct arena *arena, const char *file, struct str text,
    enum rego_version version, struct ast_module **ret, struct rego_errors *errors);
/* Parses a module and its METADATA annotations, with all features enabled. */
[[nodiscard]] enum err parse_annotated(struct arena *arena, const char *file, struct str text,
    enum rego_version version, struct ast_module **ret, struct rego_errors *errors);
/* Parses a query: expressions separated by ';' or newlines. */
[[nodiscard]] enum err parse_query(struct arena *arena, const char *file, struct str text,
    enum rego_version version, bool not_keyword, struct ast_body *ret, struct rego_errors *errors);

/* Parses a query with the given options. */
[[nodiscard]] enum err parse_query_with_options(struct arena *arena, const char *file,
    struct str text, const struct parser_options *options, struct ast_body *ret,
    struct rego_errors *errors);
/* Parses the whole text as one Rego v1 term. */
[[nodiscard]] enum err parse_term_text(struct arena *arena, struct str text, struct ast_term **ret,
    struct rego_errors *errors);

/* Converts a constant term to a value. Returns ERR_SYNTAX if it contains a
 * variable, ref, call, comprehension or template. */
[[nodiscard]] enum err term_to_value(struct arena *arena, const struct ast_term *term,
    struct value *ret);
