/* Corrections to nng's address lookups and their errors. Private to net/sp. */
#pragma once

#include <nng/nng.h>

/* Returns the static text of an error that nng has passed on from getaddrinfo(), or else NULL. */
const char *sp_lookup_error_text(int error);

/* Returns the text of any error of nng, which is valid until the next call. It is inline because
 * getaddrinfo() also links lookup.c into the CLI, which must not need nng. */
static inline const char *
sp_error_text(int error)
{
	const char *text = sp_lookup_error_text(error);

	return text != NULL ? text : nng_strerror(error);
}
