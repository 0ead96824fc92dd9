/* Output of untrusted values without terminal escape sequences. */
#pragma once

#include "value/value.h"

/* Appends a value for display: a string without quotes, "-" for null or
 * undefined, and anything else as compact JSON. Control characters in a string,
 * except newline and tab, are escaped. */
void show_text(struct value value, struct buf *out);
