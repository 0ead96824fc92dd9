/* Precomputes the input-independent rules and the hash join indexes of the
 * data, once for all evaluations with that data.
 *
 * The result is a batch cache that no longer changes. Threads can share it, and
 * the cost of an evaluation does not depend on earlier ones. Anything that
 * fails or exceeds the limits is left for evaluations to compute. */
#include "rego/vm/internal.h"

enum {
	PRECOMPUTE_FUEL = 40000000, /* Total steps; one item may use half. */
	/* Cache size; one item may use twice as much temporarily. */
	PRECOMPUTE_BYTES = 32 << 20,
};

struct rego_precomputed {
	struct rego_batch *batch;
	struct value data;
};

struct precomputer {
	const struct ir_program *program;
	struct rego_eval eval;
	struct arena *scratch;
	uint64_t used; /* Steps used so far. */
	/* The current item. */
	const struct ir_func *func;
	const struct ir_stmt *scan; /* A scan in `func`, or NULL for its value. */
};

static bool
compute(struct vm *vm, void *arg)
{
	const struct precomputer *m = arg;
	struct value ignored;

	arena_set_budget(batch_arena(m->eval.batch), PRECOMPUTE_BYTES);
	return m->scan != NULL ? join_prepare(vm, m->func, m->scan) :
				 vm_rule(vm, m->func, &ignored);
}

static void
attempt(struct precomputer *m, const struct ir_stmt *scan)
{
	struct rego_errors errors = { .arena = m->scratch };

	if (m->used >= PRECOMPUTE_FUEL)
		return;
	m->scan = scan;
	m->eval.limits.fuel = MIN(PRECOMPUTE_FUEL - m->used, PRECOMPUTE_FUEL / 2);
	(void)vm_run_job(m->program, &m->eval, m->scratch, &errors, compute, m);
	arena_reset(m->scratch);
}

/* IR_NEST_MAX bounds the recursion. */
static void
index_scans(struct precomputer *m, const struct ir_block *block)
{
	for (uint32_t i = 0; i < block->n; i++) {
		const struct ir_stmt *stmt = &block->stmts[i];

		if (stmt->op == IR_SCAN && stmt->join != NULL && stmt->join->persistent)
			attempt(m, stmt);
		if (stmt->block != NULL)
			index_scans(m, stmt->block);
	}
}

struct rego_precomputed *
precomputed_new(const struct ir_program *program, struct value data)
{
	struct rego_batch *batch = batch_new(program);
	struct rego_precomputed *precomputed = arena_alloc(batch_arena(batch),
	    sizeof(*precomputed));
	struct precomputer m = { .program = program, .scratch = arena_new() };

	*precomputed = (struct rego_precomputed){ batch, data };
	m.eval = (struct rego_eval){ .data = data,
		.batch = batch,
		.limits.memory = 2 * (size_t)PRECOMPUTE_BYTES,
		.fuel_used = &m.used };
	for (uint32_t i = 0; i < program->n_funcs; i++) {
		const struct code *code = program->funcs[i]->code;

		if (code == NULL || code_is_short(code))
			batch_exclude_rule(batch, i);
	}
	for (uint32_t i = 0; i < program->n_funcs; i++) {
		m.func = program->funcs[i];
		if (m.func->code != NULL)
			index_scans(&m, m.func->body);
	}
	for (uint32_t i = 0; i < program->n_funcs; i++) {
		m.func = program->funcs[i];
		if (batch_needs_rule(batch, i))
			attempt(&m, NULL);
	}
	arena_free(m.scratch);
	return precomputed;
}

void
rego_precomputed_free(struct rego_precomputed *precomputed)
{
	if (precomputed != NULL)
		rego_batch_free(precomputed->batch);
}

const struct rego_batch *
precomputed_batch(const struct vm *vm)
{
	const struct rego_eval *eval = vm->eval;

	return vm->use_bytecode && vm->may_reevaluate && !eval->strict_errors &&
		vm->scope->shadows == NULL && vm->scope->mocks == NULL &&
		value_is_identical(eval->precomputed->data, eval->data) ?
	    eval->precomputed->batch :
	    NULL;
}
