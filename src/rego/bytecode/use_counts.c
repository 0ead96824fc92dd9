/* How often values are read. The bodies of a rule have the same locals, one after the
 * other: so what counts is the reads behind one statement that writes, in its block. */
#include "rego/bytecode/peephole.h"

enum { READS_MANY = 2 };

struct written {
	uint32_t depth; /* of the block that has given it a value; 0 = none */
	uint32_t reads; /* since */
};

struct counter {
	struct written *locals;
	uint32_t *most;
};

static void
note_read(struct counter *c, ir_operand local)
{
	struct written *w = ir_is_constant(local) ? NULL : &c->locals[local];

	if (w == NULL)
		return;
	w->reads += w->depth != 0 ? 1 : READS_MANY;
	c->most[local] = MAX(c->most[local], w->reads);
}

/* What an inner block writes into a local of an outer one may be read behind it. */
static void
note_write(struct counter *c, ir_operand local, uint32_t depth)
{
	struct written *w = &c->locals[local];

	if (w->depth != 0 && w->depth < depth)
		c->most[local] = MAX(c->most[local], (uint32_t)READS_MANY);
	else
		*w = (struct written){ depth, 0 };
}

static void
note_stmt(struct counter *c, const struct ir_stmt *stmt, uint32_t depth)
{
	for (unsigned i = 0; i < stmt->n_args; i++)
		note_read(c, stmt->args[i]);
	for (uint32_t i = 0; stmt->op == IR_WITH && i < stmt->with->n; i++)
		note_read(c, stmt->with->targets[i].value);
	for (const char *field = ir_op_fields((enum ir_op)stmt->op);
	    *field != '\0'; field++) {
		if (*field == 'a' || *field == 'p')
			note_read(c, stmt->a);
		else if (*field == 'b')
			note_read(c, stmt->b);
		else if (*field == 't')
			note_write(c, stmt->target, depth);
	}
}

/* Recursion ends at IR_NEST_MAX. */
static void
note_block(struct counter *c, const struct ir_block *block, uint32_t depth)
{
	for (uint32_t i = 0; i < block->n; i++) {
		note_stmt(c, &block->stmts[i], depth);
		if (block->stmts[i].block != NULL)
			note_block(c, block->stmts[i].block, depth + 1);
	}
	for (uint32_t i = 0; i < block->n; i++) {
		struct written *w = &c->locals[block->stmts[i].target];

		if (w->depth == depth)
			w->depth = 0;
	}
}

uint32_t *
reads_count(const struct ir_func *func)
{
	/* A statement without a target names the first local. */
	struct counter c = { mem_calloc(func->n_locals + 1, sizeof(*c.locals)),
		mem_calloc(func->n_locals + 1, sizeof(*c.most)) };

	note_block(&c, func->body, 1);
	mem_free(c.locals);
	return c.most;
}
