/* Logging without a format string, for frequent lines that must not be dropped. */
#pragma once

#include "base/str.h"

struct log_field {
	const char *key; /* a short constant, in lower case */
	struct str value;
};

/* Logs like log_info(), but without the level and the rate limit, so that a flood of other
 * lines cannot hide the event. The caller must limit the rate. `message` is a constant
 * without characters that need escaping. Thread-safe. */
void log_fields(const char *message, const struct log_field fields[], size_t n);
