/* Internal interface of sprintf: formats one operand for one Go format verb. */
#pragma once

#include "rego/builtin/helpers.h"

/* The Go type that OPA passes to fmt for a value. */
enum format_kind {
	FORMAT_INT,
	FORMAT_FLOAT,
	FORMAT_BIG,
	FORMAT_STRING,
	FORMAT_JSON, /* a Go value decoded from JSON, as used by templates */
};

/* Formats any operand, or writes Go's error text if the verb does not apply. */
struct format_arg {
	enum format_kind kind;
	int64_t i;
	double d;
	struct str s; /* FORMAT_STRING, or the digits of FORMAT_BIG */
	struct value v; /* FORMAT_JSON; undefined means nil */
};

/* One verb with its flags. */
struct format {
	struct sink *out;
	bool sharp, zero, plus, minus, space;
	bool sharp_v, plus_v; /* %#v and %+v */
	bool has_width, has_prec;
	size_t width, prec; /* at most FORMAT_NUMBER_MAX */
};

enum { FORMAT_NUMBER_MAX = 1000000 };

/* Converts a Rego value to a sprintf operand. */
struct format_arg format_arg_from_value(struct builtin_ctx *ctx, struct value v);
/* Formats `n` operands like Go's fmt.Sprintf and returns a string value. */
enum builtin_status format_text(struct builtin_ctx *ctx, struct str format,
    const struct format_arg *args, size_t n, struct value *ret);
/* Formats a FORMAT_JSON operand. */
void format_json(struct format *f, struct value v, uint32_t verb);

/* Returns the Go type name of a FORMAT_JSON operand. */
const char *format_json_type(struct value v);
/* Formats a string. Returns false if the verb does not apply to strings. */
bool format_string(struct format *f, struct str s, uint32_t verb);

/* Formats one operand according to `verb`, as Go's fmt package does. */
void format_arg(struct format *f, const struct format_arg *arg, uint32_t verb);
/* Returns the operand's Go type name, such as "int64" or "*big.Int". */
const char *format_type(const struct format_arg *arg);

/* Formats a float. Returns false if the verb does not apply to floats. */
bool format_float(struct format *f, double d, uint32_t verb);
/* Writes `s`, padded to the field width. */
void format_pad(struct format *f, struct str s);
