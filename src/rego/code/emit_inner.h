/* What the files that write C share. */
#pragma once

#include "rego/code/code.h"
#include "rego/code/emit.h"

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
