/* Helpers shared by the builtins: OPA-compatible errors, operand conversion,
 * fuel and memory accounting, and a bounded string builder. Error messages go
 * to ctx->diag. Internal to the engine. */
#pragma once

#include <stdio.h>

#include "rego/builtin/builtin.h"
#include "rego/builtin/host_interface.h"

/* Records the message and returns BUILTIN_ERROR. */
enum builtin_status builtin_fail(struct builtin_ctx *ctx, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* Records the message and returns BUILTIN_TYPE_ERROR. */
enum builtin_status builtin_type_fail(struct builtin_ctx *ctx, const char *fmt, ...)
    PRINTF_LIKE(2, 3);
/* Fails with a type error such as "operand 1 invalid request parameters(s):
 * {...}". `operand` is 1-based. Sorts `names`. */
enum builtin_status builtin_fields_fail(struct builtin_ctx *ctx, unsigned operand,
    const char *problem, struct value *names, size_t n);
/* Fails with "operand <pos> must be <want> but got <type>". `want` is, for
 * example, "number" or "one of {set, array}". */
enum builtin_status builtin_operand_fail(struct builtin_ctx *ctx, unsigned pos, const char *want,
    struct value got);
/* Fails with "operand <pos> must be <type> of <want>s but got <type> containing
 * ...", for an element of the wrong type. */
enum builtin_status builtin_element_fail(struct builtin_ctx *ctx, unsigned pos, const char *want,
    struct value collection, struct value got);
/* Records that the result exceeds the memory limit and returns BUILTIN_HALT. */
enum builtin_status builtin_memory_exceeded(struct builtin_ctx *ctx);
/* Converts an error code to a status: ERR_LIMIT halts the evaluation and any
 * other error is a builtin error. Fills ctx->diag if it is empty. */
enum builtin_status builtin_status_from_err(struct builtin_ctx *ctx, enum err e);

/* Parses JSON and reports syntax errors with OPA's messages. */
enum builtin_status builtin_read_json(struct builtin_ctx *ctx, struct str text, struct value *ret);
/* Sets `diag` to OPA's syntax error for the JSON text. Leaves it unchanged if
 * OPA accepts the text. */
void builtin_json_error(struct str text, struct diag *diag);

/* Reads an int64 operand. As in OPA it must have no exponent: 10 and 10.00 are
 * valid, 1e1 is not. Returns false and records a type error otherwise. */
bool builtin_int(struct builtin_ctx *ctx, unsigned pos, struct value v, int64_t *ret);

/* Converts a value like builtin_int(), without recording an error. */
bool value_plain_int(struct value v, int64_t *ret);

/* Calls value_arith() and spends fuel in proportion to the digits of big numbers. */
enum builtin_status builtin_arith(struct builtin_ctx *ctx, enum value_arith op, struct value a,
    struct value b, struct value *ret);
/* Checks the memory budget and spends fuel for serializing or deep-copying `v`.
 * On false, return builtin_memory_exceeded(). */
bool builtin_charge_value(struct builtin_ctx *ctx, struct value v);

/* Spends fuel for `n` cheap steps. On false, return BUILTIN_HALT. */
bool builtin_charge_steps(struct builtin_ctx *ctx, uint64_t n);
/* Spends fuel for work on numbers with so many digits. On false, return BUILTIN_HALT. */
bool builtin_charge_digits(struct builtin_ctx *ctx, uint64_t digits);
/* Allocates `n` values and spends fuel for them. Returns NULL at a limit; the
 * builtin must then halt. */
struct value *builtin_items(struct builtin_ctx *ctx, size_t n);

/* Allocates `n` pairs like builtin_items(). */
struct value_pair *builtin_pairs(struct builtin_ctx *ctx, size_t n);

/* A string builder that respects the memory budget. Beyond it, appends are
 * ignored and sink_end() returns BUILTIN_HALT. */
struct sink {
	struct builtin_ctx *ctx;
	struct buf buf;
	bool full;
};

/* Initializes an empty sink. Finish it with sink_end() or sink_drop(). */
void sink_init(struct sink *sink, struct builtin_ctx *ctx);

/* Appends `len` bytes. */
void sink_add(struct sink *sink, const char *p, size_t len);

/* Appends a string. */
void sink_str(struct sink *sink, struct str s);

/* Appends a C string. */
void sink_c(struct sink *sink, const char *s);

/* Appends one byte. */
void sink_byte(struct sink *sink, char c);

/* Appends `c` `n` times. */
void sink_fill(struct sink *sink, char c, size_t n);
/* Frees the buffer and returns its contents as a string value. Invalid UTF-8
 * becomes U+FFFD, as in OPA's output. */
enum builtin_status sink_end(struct sink *sink, struct value *ret);
/* Frees the buffer without producing a value. */
void sink_drop(struct sink *sink);

/* Returns `s` from byte offset `from` on. */
static inline struct str
str_tail(struct str s, size_t from)
{
	return str_from(s.p + from, s.len - from);
}

/* Returns a substring that shares the string's bytes. */
static inline enum builtin_status
builtin_slice(struct value string, size_t from, size_t len, struct value *ret)
{
	*ret = value_string(str_from(string.text + from, len));
	return BUILTIN_OK;
}

/* Stores a boolean result and returns BUILTIN_OK. */
static inline enum builtin_status
builtin_bool(bool b, struct value *ret)
{
	*ret = value_bool(b);
	return BUILTIN_OK;
}

/* Builds the call descriptor that is passed to a host function. */
struct rego_host_call builtin_host_call(struct builtin_ctx *ctx, const struct value *args);

/* Checks that an http.send request has the required parameters and no unknown ones. */
enum builtin_status http_check_request(struct builtin_ctx *ctx, struct value request);

/* Appends `s` as a quoted Go string. */
void sink_quote(struct sink *sink, struct str s);

/* Seeds a generator from the evaluation's seed, `salt` and `name` only, so that
 * equal calls yield equal numbers. */
void builtin_rng(const struct builtin_ctx *ctx, uint64_t salt, struct str name, struct rng *ret);

/* Returns a JSON path's segments: an array unchanged, or a string split at '/'.
 * Errors refer to operand 2. */
enum builtin_status builtin_json_path(struct builtin_ctx *ctx, struct value path,
    struct value *ret);

/* The prototypes of all builtins. */
#define X(fn, name, infix, arity, flags, operands, type, help) builtin_fn builtin_##fn;
#define N(name, infix, arity, flags, type, help)
#include "rego/builtin/builtin.def"
#undef X
#undef N
