/* What is computed once for all evaluations with the same data: the rules that read no
 * input, and the indexes by which scans of the data find equal elements.
 *
 * It is a batch that has seen all of these, and does not change any more: so threads share
 * it, and what an evaluation spends does not depend on those before it. What fails, or is
 * too much, is not kept; evaluations come to it as they would without. */
#include "rego/vm/internal.h"

enum {
	STEADY_FUEL = 40000000, /* steps for all; half of them for one */
	STEADY_KEPT = 32 << 20, /* bytes, and twice as many for the work on one */
};

struct rego_steady {
	struct rego_batch *batch;
	struct value data;
};

struct maker {
	const struct ir_program *program;
	struct rego_eval eval;
	struct arena *scratch;
	uint64_t used; /* steps */
	/* What is being done: */
	const struct ir_func *func;
	const struct ir_stmt *scan; /* of it; NULL = its value */
};

static bool
compute(struct vm *vm, void *arg)
{
	const struct maker *m = arg;
	struct value ignored;

	arena_set_budget(batch_arena(m->eval.batch), STEADY_KEPT);
	return m->scan != NULL ? join_prepare(vm, m->func, m->scan) :
				 vm_rule(vm, m->func, &ignored);
}

static void
attempt(struct maker *m, const struct ir_stmt *scan)
{
	struct rego_errors errors = { .arena = m->scratch };

	if (m->used >= STEADY_FUEL)
		return;
	m->scan = scan;
	m->eval.limits.fuel = MIN(STEADY_FUEL - m->used, STEADY_FUEL / 2);
	IGNORE_RESULT(vm_run_job(m->program, &m->eval, m->scratch, &errors, compute,
	    m));
	arena_reset(m->scratch);
}

/* Recursion ends at IR_NEST_MAX. */
static void
index_scans(struct maker *m, const struct ir_block *block)
{
	for (uint32_t i = 0; i < block->n; i++) {
		const struct ir_stmt *stmt = &block->stmts[i];

		if (stmt->op == IR_SCAN && stmt->join != NULL && stmt->join->lasts)
			attempt(m, stmt);
		if (stmt->block != NULL)
			index_scans(m, stmt->block);
	}
}

struct rego_steady *
steady_new(const struct ir_program *program, struct value data)
{
	struct rego_batch *batch = batch_new(program);
	struct rego_steady *steady = arena_alloc(batch_arena(batch),
	    sizeof(*steady));
	struct maker m = { .program = program, .scratch = arena_new() };

	*steady = (struct rego_steady){ batch, data };
	m.eval = (struct rego_eval){ .data = data, .batch = batch,
		.limits.memory = 2 * (size_t)STEADY_KEPT, .fuel_used = &m.used };
	for (uint32_t i = 0; i < program->n_funcs; i++) {
		const struct code *code = program->funcs[i]->code;

		if (code == NULL || code_is_brief(code))
			batch_forgo(batch, i);
	}
	for (uint32_t i = 0; i < program->n_funcs; i++) {
		m.func = program->funcs[i];
		if (m.func->code != NULL)
			index_scans(&m, m.func->body);
	}
	for (uint32_t i = 0; i < program->n_funcs; i++) {
		m.func = program->funcs[i];
		if (batch_wants(batch, i))
			attempt(&m, NULL);
	}
	arena_free(m.scratch);
	return steady;
}

void
rego_steady_free(struct rego_steady *steady)
{
	if (steady != NULL)
		rego_batch_free(steady->batch);
}

const struct rego_batch *
steady_batch(const struct vm *vm)
{
	const struct rego_eval *eval = vm->eval;

	return vm->fast && vm->quiet && !eval->strict_errors &&
		vm->world->shadows == NULL && vm->world->mocks == NULL &&
		is_same(eval->steady->data, eval->data) ?
	    eval->steady->batch :
	    NULL;
}
