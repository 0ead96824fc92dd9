/* The cmocka includes and a JSON helper, for controller tests that need no state. */
#pragma once

#include <stdio.h>

#include "value/value.h"
#include "unit/harness.h"

enum { ELECTION_MS = 1000 };

PRINTF_LIKE(2, 3)
static inline struct value
json(struct arena *arena, const char *fmt, ...)
{
	struct buf text = { 0 };
	struct diag diag = { 0 };
	struct value v;
	va_list ap;

	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	if (value_from_json(arena, buf_str(&text), NULL, &v, &diag) != OK)
		fail_msg("%s: %s", buf_cstr(&text), diag.text);
	buf_fini(&text);
	return v;
}
