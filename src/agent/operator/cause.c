/* Stores the reason and message of a condition. */
#include "agent/operator/cause.h"

#include <stdio.h>

void
cause_clear(struct cause *cause)
{
	mem_free(cause->message);
	*cause = (struct cause){ 0 };
}

void
cause_set(struct cause *cause, const char *reason, const char *fmt, ...)
{
	char text[RESOURCE_MESSAGE_MAX];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	utf8_sanitize(text);
	mem_free(cause->message);
	*cause = (struct cause){ reason, mem_memdup0(text, strlen(text)) };
}
