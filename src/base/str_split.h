/* Splits and trims a string, without copying it. */
#pragma once

#include "base/ascii.h"
#include "base/str.h"

/* Removes the text up to and including `separator` from `*rest`, and returns the text before the
 * separator. Without a separator, removes and returns all of it. */
static inline struct str
str_take_until(struct str *rest, const char *separator)
{
	ptrdiff_t at = str_find(*rest, str_from_c(separator), 0);
	struct str first = str_from(rest->p, at < 0 ? rest->len : (size_t)at);
	size_t used = first.len + strlen(separator);

	*rest = at < 0 ? STR("") : str_from(rest->p + used, rest->len - used);
	return first;
}

/* Returns `text` without the ASCII white space at its ends. */
static inline struct str
str_trim(struct str text)
{
	while (text.len > 0 && ascii_is_space(text.p[0]))
		text = str_from(text.p + 1, text.len - 1);
	while (text.len > 0 && ascii_is_space(text.p[text.len - 1]))
		text.len--;
	return text;
}
