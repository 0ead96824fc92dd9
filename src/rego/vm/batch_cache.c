/* Batch cache: memoizes input-independent rules across consecutive evaluations.
 *
 * All evaluations of a batch share the same memo pages. Before each one, the
 * pages are cleared except for the results of those rules, which were copied
 * out of the evaluation that computed them. Hash join indexes of the data are
 * kept too (hash_join.c). */
#include "rego/vm/internal.h"

struct rego_batch {
	struct arena *arena; /* Holds this struct and the cached results. */
	struct memo_page **pages;
	size_t n_pages;
	/* Bitmaps with one word per page. */
	uint64_t *invariant; /* The rule is input-independent. */
	uint64_t *cached; /* Its result is cached in `arena`. */
	struct joins *joins; /* Indexes of the data. */
};

/* Finding input-independent rules */

struct caller {
	uint32_t func;
	uint32_t next; /* The next caller of the same function, or 0. */
};

struct search {
	bool *varying; /* Per function: its result can vary. */
	VEC(uint32_t) found; /* A worklist of functions whose callers are unvisited. */
	VEC(struct caller) callers; /* Entry 0 is a sentinel. */
	uint32_t *first; /* Per function, the head of its caller list. */
};

static void
mark_varying(struct search *s, uint32_t func)
{
	if (s->varying[func])
		return;
	s->varying[func] = true;
	vec_push(&s->found, func);
}

/* Records the calls in a block, and whether the function can vary. Cursors and
 * `with` count as varying, since analyzing them would rarely pay off.
 * IR_NEST_MAX bounds the recursion. */
static void
scan_block(struct search *s, uint32_t func, const struct ir_block *block)
{
	for (uint32_t i = 0; i < block->n; i++) {
		const struct ir_stmt *stmt = &block->stmts[i];
		uint32_t *first;

		switch ((enum ir_op)stmt->op) {
		case IR_INPUT:
		case IR_WITH:
		case IR_DOC:
			mark_varying(s, func);
			return;
		case IR_CALL:
			first = &s->first[stmt->func->id];
			vec_push(&s->callers, ((struct caller){ func, *first }));
			*first = (uint32_t)s->callers.n - 1;
			break;
		case IR_CALL_BUILTIN:
			if (!builtin_is_pure(stmt->builtin))
				mark_varying(s, func);
			break;
		default:
			break;
		}
		if (stmt->block != NULL)
			scan_block(s, func, stmt->block);
	}
}

static void
find_invariant_rules(struct rego_batch *batch, const struct ir_program *program)
{
	struct search s = {
		.varying = mem_calloc(program->n_funcs + 1, sizeof(bool)),
		.first = mem_calloc(program->n_funcs + 1, sizeof(uint32_t)),
	};

	vec_push(&s.callers, ((struct caller){ 0 }));
	for (uint32_t i = 0; i < program->n_funcs; i++)
		scan_block(&s, i, program->funcs[i]->body);
	while (s.found.n > 0) {
		uint32_t at = s.first[vec_pop(&s.found)];

		for (; at != 0; at = s.callers.items[at].next)
			mark_varying(&s, s.callers.items[at].func);
	}
	for (uint32_t i = 0; i < program->n_funcs; i++)
		if (!s.varying[i] && program->funcs[i]->n_args == 0)
			batch->invariant[i / VM_MEMO_PAGE] |= UINT64_C(1) << i % VM_MEMO_PAGE;
	vec_fini(&s.found);
	vec_fini(&s.callers);
	mem_free(s.varying);
	mem_free(s.first);
}

/* Batches */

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
		.invariant = arena_zalloc(arena, n * sizeof(*batch->invariant)),
		.cached = arena_zalloc(arena, n * sizeof(*batch->cached)),
		.joins = joins_new(arena),
	};
	for (size_t i = 0; i < n; i++)
		batch->pages[i] = arena_alloc(arena, sizeof(**batch->pages));
	find_invariant_rules(batch, program);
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
batch_needs_rule(const struct rego_batch *batch, uint32_t rule)
{
	return has_bit(batch->invariant, rule) && !has_bit(batch->cached, rule);
}

const struct value *
batch_get_rule(const struct rego_batch *batch, uint32_t rule)
{
	return has_bit(batch->cached, rule) ?
	    &batch->pages[rule / VM_MEMO_PAGE]->values[rule % VM_MEMO_PAGE] :
	    NULL;
}

void
batch_exclude_rule(struct rego_batch *batch, uint32_t rule)
{
	batch->invariant[rule / VM_MEMO_PAGE] &= ~(UINT64_C(1) << rule % VM_MEMO_PAGE);
}

struct memo_page **
batch_begin(struct rego_batch *batch, size_t memory)
{
	arena_set_budget(batch->arena, memory);
	for (size_t i = 0; i < batch->n_pages; i++)
		batch->pages[i]->known = batch->cached[i];
	return batch->pages;
}

void
batch_end(struct rego_batch *batch)
{
	for (size_t i = 0; i < batch->n_pages; i++) {
		struct memo_page *page = batch->pages[i];
		uint64_t more = page->known & batch->invariant[i] & ~batch->cached[i];

		for (; more != 0; more &= more - 1) {
			struct value *v = &page->values[__builtin_ctzll(more)];

			/* Copying expands shared parts, so the value may be too large. */
			if (!arena_room(batch->arena, value_total_size(*v) * sizeof(*v)))
				continue;
			*v = value_copy(batch->arena, *v);
			batch->cached[i] |= more & -more;
		}
	}
}
