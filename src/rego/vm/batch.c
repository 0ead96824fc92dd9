/* Batches: what rules that read no input came to in one evaluation, the next ones know.
 *
 * All evaluations of a batch remember in the same pages. Before each one these forget
 * everything but the results of such rules, which were copied out of the evaluation that
 * made them. To all others such a rule is one that was evaluated already. Indexes of the
 * data are kept, too: see join.c. */
#include "rego/vm/internal.h"

struct rego_batch {
	struct arena *arena; /* this batch lives in it too, and what it keeps */
	struct memo_page **pages;
	size_t n_pages;
	/* By page, a bit for each slot: */
	uint64_t *steady; /* of a rule that comes to the same for every input */
	uint64_t *kept; /* its result is in `arena` */
	struct joins *joins; /* indexes of the data */
};

/* -- which rules are steady ----------------------------------------------- */

struct caller {
	uint32_t func;
	uint32_t next; /* of the same function; 0 = none */
};

struct search {
	bool *changing; /* by function: it may come to something else */
	VEC(uint32_t) found; /* whose callers were not looked at yet */
	VEC(struct caller) callers; /* the first one is nobody */
	uint32_t *first; /* by function, its callers */
};

static void
note_changing(struct search *s, uint32_t func)
{
	if (s->changing[func])
		return;
	s->changing[func] = true;
	vec_push(&s->found, func);
}

/* What is found by cursors, or in another world, is taken for changing: to follow it
 * would pay for few rules. Recursion ends at IR_NEST_MAX. */
static void
look_at(struct search *s, uint32_t func, const struct ir_block *block)
{
	for (uint32_t i = 0; i < block->n; i++) {
		const struct ir_stmt *stmt = &block->stmts[i];
		uint32_t *first;

		switch ((enum ir_op)stmt->op) {
		case IR_INPUT:
		case IR_WITH:
		case IR_DOC:
			note_changing(s, func);
			return;
		case IR_CALL:
			first = &s->first[stmt->func->id];
			vec_push(&s->callers,
			    ((struct caller){ func, *first }));
			*first = (uint32_t)s->callers.n - 1;
			break;
		case IR_CALL_BUILTIN:
			if (!builtin_is_steady(stmt->builtin))
				note_changing(s, func);
			break;
		default:
			break;
		}
		if (stmt->block != NULL)
			look_at(s, func, stmt->block);
	}
}

static void
find_steady(struct rego_batch *batch, const struct ir_program *program)
{
	struct search s = {
		.changing = mem_calloc(program->n_funcs + 1, sizeof(bool)),
		.first = mem_calloc(program->n_funcs + 1, sizeof(uint32_t)),
	};

	vec_push(&s.callers, ((struct caller){ 0 }));
	for (uint32_t i = 0; i < program->n_funcs; i++)
		look_at(&s, i, program->funcs[i]->body);
	while (s.found.n > 0) {
		uint32_t at = s.first[vec_pop(&s.found)];

		for (; at != 0; at = s.callers.items[at].next)
			note_changing(&s, s.callers.items[at].func);
	}
	for (uint32_t i = 0; i < program->n_funcs; i++)
		if (!s.changing[i] && program->funcs[i]->n_args == 0)
			batch->steady[i / VM_MEMO_PAGE] |= UINT64_C(1)
			    << i % VM_MEMO_PAGE;
	vec_fini(&s.found);
	vec_fini(&s.callers);
	mem_free(s.changing);
	mem_free(s.first);
}

/* -- batches -------------------------------------------------------------- */

struct rego_batch *
batch_new(const struct ir_program *program)
{
	struct arena *arena = arena_new();
	struct rego_batch *batch = arena_alloc(arena, sizeof(*batch));
	size_t n = program->n_slots / VM_MEMO_PAGE + 1;

	*batch = (struct rego_batch){
		.arena = arena,
		.pages = arena_array(arena, n, sizeof(*batch->pages)),
		.n_pages = n,
		.steady = arena_zalloc(arena, n * sizeof(*batch->steady)),
		.kept = arena_zalloc(arena, n * sizeof(*batch->kept)),
		.joins = joins_new(arena),
	};
	for (size_t i = 0; i < n; i++)
		batch->pages[i] = arena_alloc(arena, sizeof(**batch->pages));
	find_steady(batch, program);
	return batch;
}

void
rego_batch_free(struct rego_batch *batch)
{
	if (batch != NULL)
		arena_free(batch->arena);
}

struct joins *
batch_joins(const struct rego_batch *batch)
{
	return batch->joins;
}

struct arena *
batch_arena(const struct rego_batch *batch)
{
	return batch->arena;
}

static bool
has_bit(const uint64_t *bits, uint32_t slot)
{
	return (bits[slot / VM_MEMO_PAGE] >> slot % VM_MEMO_PAGE & 1) != 0;
}

bool
batch_wants(const struct rego_batch *batch, uint32_t rule)
{
	return has_bit(batch->steady, rule) && !has_bit(batch->kept, rule);
}

const struct value *
batch_kept(const struct rego_batch *batch, uint32_t rule)
{
	return has_bit(batch->kept, rule) ?
	    &batch->pages[rule / VM_MEMO_PAGE]->values[rule % VM_MEMO_PAGE] :
	    NULL;
}

void
batch_forgo(struct rego_batch *batch, uint32_t rule)
{
	batch->steady[rule / VM_MEMO_PAGE] &= ~(UINT64_C(1) << rule % VM_MEMO_PAGE);
}

struct memo_page **
batch_begin(struct rego_batch *batch, size_t memory)
{
	arena_set_budget(batch->arena, memory);
	for (size_t i = 0; i < batch->n_pages; i++)
		batch->pages[i]->known = batch->kept[i];
	return batch->pages;
}

void
batch_end(struct rego_batch *batch)
{
	for (size_t i = 0; i < batch->n_pages; i++) {
		struct memo_page *page = batch->pages[i];
		uint64_t more = page->known & batch->steady[i] &
		    ~batch->kept[i];

		for (; more != 0; more &= more - 1) {
			struct value *v = &page->values[__builtin_ctzll(more)];

			/* What shares its parts may be too large without. */
			if (!arena_room(batch->arena,
				value_bulk(*v) * sizeof(*v)))
				continue;
			*v = value_copy(batch->arena, *v);
			batch->kept[i] |= more & -more;
		}
	}
}
