/* Splits a string at separators, without copying it. */
#pragma once

#include "base/str.h"

/* Removes the text up to and including `separator` from `*rest`, and returns the text
 * before the separator. */
static inline struct str
str_take_until(struct str *rest, const char *separator)
{
	ptrdiff_t at = str_find(*rest, str_from_c(separator), 0);
	struct str first = str_from(rest->p, at < 0 ? rest->len : (size_t)at);

	*rest = at < 0 ? STR("") : str_from(rest->p + at + 1, rest->len - first.len - 1);
	return first;
}
