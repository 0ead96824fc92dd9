/* Def-use analysis: counts how often each value is read. The bodies of a rule
 * reuse the same locals, so reads are counted per write, within the block of
 * the write. */
#include "rego/bytecode/peephole.h"

enum { READS_MANY = 2 };

struct definition {
	uint32_t depth; /* The depth of the writing block; 0 if unwritten. */
	uint32_t reads; /* Reads since that write. */
};

struct counter {
	struct definition *locals;
	uint32_t *max_reads;
};

static void
count_read(struct counter *c, ir_operand local)
{
	struct definition *w = ir_is_constant(local) ? NULL : &c->locals[local];

	if (w == NULL)
		return;
	w->reads += w->depth != 0 ? 1 : READS_MANY;
	c->max_reads[local] = MAX(c->max_reads[local], w->reads);
}

/* Records a write. A value that an inner block writes to an outer local may be
 * read after the block. */
static void
count_write(struct counter *c, ir_operand local, uint32_t depth)
{
	struct definition *w = &c->locals[local];

	if (w->depth != 0 && w->depth < depth)
		c->max_reads[local] = MAX(c->max_reads[local], (uint32_t)READS_MANY);
	else
		*w = (struct definition){ depth, 0 };
}

static void
count_stmt(struct counter *c, const struct ir_stmt *stmt, uint32_t depth)
{
	for (unsigned i = 0; i < stmt->n_args; i++)
		count_read(c, stmt->args[i]);
	for (uint32_t i = 0; stmt->op == IR_WITH && i < stmt->with->n; i++)
		count_read(c, stmt->with->targets[i].value);
	for (const char *field = ir_op_fields((enum ir_op)stmt->op); *field != '\0'; field++) {
		if (*field == 'a' || *field == 'p')
			count_read(c, stmt->a);
		else if (*field == 'b')
			count_read(c, stmt->b);
		else if (*field == 't')
			count_write(c, stmt->target, depth);
	}
}

/* IR_NEST_MAX bounds the recursion. */
static void
count_block(struct counter *c, const struct ir_block *block, uint32_t depth)
{
	for (uint32_t i = 0; i < block->n; i++) {
		count_stmt(c, &block->stmts[i], depth);
		if (block->stmts[i].block != NULL)
			count_block(c, block->stmts[i].block, depth + 1);
	}
	for (uint32_t i = 0; i < block->n; i++) {
		struct definition *w = &c->locals[block->stmts[i].target];

		if (w->depth == depth)
			w->depth = 0;
	}
}

uint32_t *
use_counts_compute(const struct ir_func *func)
{
	/* A statement without a target refers to local 0. */
	struct counter c = { mem_calloc(func->n_locals + 1, sizeof(*c.locals)),
		mem_calloc(func->n_locals + 1, sizeof(*c.max_reads)) };

	count_block(&c, func->body, 1);
	mem_free(c.locals);
	return c.max_reads;
}
