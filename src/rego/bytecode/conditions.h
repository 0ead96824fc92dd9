/* What the blocks of a function ask first: of that an index is made. */
#pragma once

#include "rego/bytecode/index.h"

enum { HELD_MAX = 16 }; /* locals of a block whose documents are known */

struct condition {
	uint32_t document, block;
	enum index_test test;
	struct value value;
};

/* Arguments of the function are documents; paths are numbered behind them. */
struct document {
	uint32_t id;
	const struct ir_stmt *path; /* that reads it; NULL of an argument */
	uint32_t distinct; /* conditions about it */
};

struct reader {
	const struct ir_func *func;
	struct arena *arena;
	struct map paths; /* by name, a struct document */
	VEC(struct condition) conditions; /* heap; by block */
	/* Instead of what documents are: which keys the objects of the input have. Each is
	 * told as INDEX_EQUAL, one for a block. */
	bool by_keys;
	uint32_t block;
	struct {
		ir_operand local;
		uint32_t document;
	} held[HELD_MAX];
	unsigned n_held;
};

/* Adds the conditions of the block whose number is `r->block`. */
void conditions_read(struct reader *r, const struct ir_block *block);
