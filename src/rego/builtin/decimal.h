/* Exact decimal representation of numbers, and number formatting as in Go. */
#pragma once

#include "rego/builtin/helpers.h"

/* A number as an integer times a power of ten. */
struct decimal {
	struct buf digits; /* includes the sign */
	int64_t exponent;
};

/* Initializes `d` from a number. The caller frees `d->digits` with buf_fini(). */
void decimal_init(struct decimal *d, struct value v);
/* Formats a number in the arena. Uses fixed notation if its decimal exponent is
 * in [lo, hi), otherwise an exponent of at least `exponent_digits` digits. */
struct str decimal_text(struct builtin_ctx *ctx, struct value v, int lo, int hi,
    int exponent_digits);
/* Formats a number as Go prints a big.Float. */
struct str decimal_float_text(struct builtin_ctx *ctx, struct value v);
