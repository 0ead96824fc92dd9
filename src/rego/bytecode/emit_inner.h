/* What the files that write C share. */
#pragma once

#include "rego/bytecode/emit.h"
#include "rego/bytecode/leaf.h"

struct emitter {
	const struct ir_program *program;
	const bool *marked;
	const struct ir_func *func;
	const struct code *code; /* with rules spliced in */
	bool *read, *written, *loops; /* by local */
	bool *constants, *labels; /* that are used */
	struct buf body;
};

/* Appends the instruction to the body, and notes what it uses. */
void emit_instr(struct emitter *e, const struct code_instr *in);
/* Appends straight_RULE(), with its constants before it. */
void emit_straight(const struct straight *straight, unsigned rule, struct buf *out);
/* Appends the initialiser of a constant of a function that can be written. */
void emit_constant(struct value v, struct buf *out);
