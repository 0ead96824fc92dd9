/* The reason and message of a condition. */
#pragma once

#include "base/base.h"

enum { RESOURCE_MESSAGE_MAX = 1024 }; /* Bytes of the message of a condition or an Event. */

struct cause {
	const char *reason; /* Static; NULL if there is no cause. */
	char *message;
};

/* Sets a cause. The message is truncated to RESOURCE_MESSAGE_MAX. */
void cause_set(struct cause *cause, const char *reason, const char *fmt, ...) PRINTF_LIKE(3, 4);

/* Frees the message, and leaves no cause. */
void cause_clear(struct cause *cause);
