/* Exponential backoff. */
#pragma once

#include "base/base.h"

struct retry {
	unsigned failures;
	int64_t due_ns; /* Monotonic. */
};

/* Sets the time of the next attempt: in one second, or later with each failure in a row. */
void retry_schedule(struct retry *retry, bool failed);

/* Returns true once the time of the next attempt has come. */
bool retry_is_due(const struct retry *retry);
