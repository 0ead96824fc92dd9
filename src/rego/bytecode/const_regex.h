/* Precompilation of the constant regular expressions in a policy. */
#pragma once

#include "rego/plan/ir.h"

/* The patterns of a policy that is being compiled, and what they have cost so far. */
struct pattern_set {
	struct map *patterns; /* from the text to a struct regex, or to NULL */
	uint64_t steps;
	size_t bytes;
};

/* Compiles the constant pattern of a regex builtin call, if it has one, into
 * `set`. The map borrows the pattern text as key. */
void patterns_add(struct pattern_set *set, const struct ir_func *func, const struct ir_stmt *call);

/* Frees the compiled patterns and the map. */
void patterns_free(struct map *patterns);
