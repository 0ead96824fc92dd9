/* Extracts the leading conditions of a function's rule blocks, from which the
 * rule index is built. */
#pragma once

#include "rego/bytecode/rule_index.h"

enum { HELD_MAX = 16 }; /* Locals per block whose documents are tracked. */

struct condition {
	uint32_t document, block;
	enum index_test test;
	struct value value;
};

/* A document that conditions refer to. Function arguments are numbered first,
 * and paths after them. */
struct document {
	uint32_t id;
	const struct ir_stmt *path; /* The statement that reads it; NULL for an argument. */
	uint32_t distinct; /* The number of distinct conditions on it. */
};

struct reader {
	const struct ir_func *func;
	struct arena *arena;
	struct map paths; /* Maps path names to struct document. */
	VEC(struct condition) conditions; /* On the heap, ordered by block. */
	/* Collects the input keys that blocks require instead of values, as one
	 * INDEX_EQUAL condition per block. */
	bool by_keys;
	uint32_t block;
	struct {
		ir_operand local;
		uint32_t document;
	} held[HELD_MAX];
	unsigned n_held;
};

/* Appends the conditions of `block`, whose number is `r->block`. */
void conditions_read(struct reader *r, const struct ir_block *block);
