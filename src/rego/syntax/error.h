/* Rego errors in OPA's format (code, location, message), and lists of them. */
#pragma once

#include "rego/syntax/ast.h"

/* X(name, code): OPA's compile-time and evaluation error codes. */
#define REGO_CODES(X) \
	X(PARSE, "rego_parse_error") \
	X(COMPILE, "rego_compile_error") \
	X(TYPE, "rego_type_error") \
	X(UNSAFE_VAR, "rego_unsafe_var_error") \
	X(RECURSION, "rego_recursion_error") \
	X(FORMAT, "rego_format_error") \
	X(FRAGMENT, "pe_fragment_error") \
	X(EVAL_INTERNAL, "eval_internal_error") \
	X(EVAL_CANCEL, "eval_cancel_error") \
	X(EVAL_CONFLICT, "eval_conflict_error") \
	X(EVAL_TYPE, "eval_type_error") \
	X(EVAL_BUILTIN, "eval_builtin_error") \
	X(EVAL_WITH_MERGE, "eval_with_merge_error")

enum rego_code {
	REGO_OK,
#define X(name, code) REGO_##name,
	REGO_CODES(X)
#undef X
};

/* Returns the code's name as a static string, such as "rego_parse_error". */
const char *rego_code_text(enum rego_code code);

/* A stack frame: a query that was active when an evaluation failed. */
struct rego_frame {
	uint64_t query; /* query ID, as in traces */
	struct ast_loc loc; /* the current expression; file is NULL if unknown */
	struct str text; /* the expression with variable values substituted */
};

struct rego_error {
	enum rego_code code; /* REGO_OK for an unreadable file */
	struct ast_loc loc; /* file is NULL if there is no location */
	const char *text; /* OPA's message, without code and location */
	const char *details; /* additional lines, or NULL */
	const char *details_json; /* the details as JSON, or NULL */
	const char *hint; /* Regent's suggested fix, printed on its own line, or NULL */
	struct str line; /* the source line that OPA quotes; p is NULL if absent */
	size_t line_offset; /* offset of the error in `line` */
	/* Innermost frame first. Set only for traced evaluations. */
	const struct rego_frame *stack;
	size_t n_stack;
};

enum {
	REGO_ERRORS_MAX = 10, /* OPA's default limit on compile errors */
	REGO_PARSE_ERRORS_MAX = 10000, /* OPA does not limit parse errors */
};

/* The errors of one compilation in the order of detection. They are allocated
 * in `arena`. */
struct rego_errors {
	struct arena *arena;
	VEC(struct rego_error) list;
	size_t limit; /* 0 = REGO_ERRORS_MAX */
	size_t parse_limit; /* for REGO_PARSE and REGO_OK errors; 0 = REGO_PARSE_ERRORS_MAX */
	bool limit_reached; /* the last entry is "error limit reached" */
};

/* Adds an error and formats its message into the arena. `loc` may be NULL. At
 * the limit, adds "error limit reached" once and drops further errors. */
void rego_error_add(struct rego_errors *errors, enum rego_code code, const struct ast_loc *loc,
    const char *fmt, ...) PRINTF_LIKE(4, 5);
/* Sets the details of the last error. `details` has no trailing newline; `json`
 * is a JSON object or NULL. Copies both. */
void rego_error_details(struct rego_errors *errors, const char *details, const char *json);
/* Sets the hint of the last error. Copies `hint`. */
void rego_error_hint(struct rego_errors *errors, const char *hint);
/* Copies the line of `source` that contains byte `offset` into the last error. */
void rego_error_set_source_line(struct rego_errors *errors, struct str source, size_t offset);
/* Appends a stack frame as "file:row: text". */
void rego_frame_format(const struct rego_frame *frame, struct buf *out);
/* Appends the errors as OPA prints them: "file:row: code: message", followed by
 * the source line and the hint. Several errors are preceded by "N errors
 * occurred:". */
void rego_errors_format(const struct rego_errors *errors, struct buf *out);
