/* Main loop for test drivers that speak JSON Lines: one request and one
 * response per line. */
#pragma once

#include <stdio.h>
#include <stdlib.h>

#include "value/value.h"

/* Calls `handle` for each line of standard input and prints the text that it
 * appends to `out`. Returns the exit status: 2 if a line exceeds `max` bytes or
 * is not JSON, otherwise 0. */
static inline int
serve_json_lines(ssize_t max,
    void (*handle)(struct arena *arena, struct value request, struct buf *out))
{
	struct arena *arena = arena_new();
	struct buf out = { 0 };
	char *line = NULL;
	size_t capacity = 0;
	ssize_t len;
	int status = 0;

	while ((len = getline(&line, &capacity, stdin)) > 0) {
		struct diag diag = { 0 };
		struct value request;

		arena_reset(arena);
		buf_clear(&out);
		if (len > max ||
		    value_from_json(arena, str_from(line, (size_t)len), &json_limits_default,
			&request, &diag) != OK) {
			status = 2;
			break;
		}
		handle(arena, request, &out);
		fwrite(out.data, 1, out.len, stdout);
		fflush(stdout);
	}
	free(line);
	buf_fini(&out);
	arena_free(arena);
	return status;
}
