/* Optimizes leaf rules. All jumps go forward, so each pass is a single sweep:
 * 1. Copy propagation: a read of a local that copies the same operand on all
 *    paths reads that operand instead.
 * 2. Dead store elimination, by liveness analysis: a move to a dead local
 *    becomes a jump.
 * 3. A test that a slot is defined is removed if its next reader would fail to
 *    the same target.
 * 4. Jump threading and removal of unreachable code. */
#include "rego/bytecode/leaf_rule.h"

enum { AHEAD_MAX = 8 }; /* Instructions that pass 3 looks ahead. */

/* The operand that each local copies, or the local itself. */
struct copies {
	bool reached;
	struct leaf_operand of[LEAF_LOCALS];
};

const struct leaf_operand *
leaf_reads(const struct leaf_instr *in, struct leaf_operand pair[2], unsigned *ret_n)
{
	enum reads { NOTHING, A, AB, ARGS };
	static const uint8_t reads[] = {
#define X(NAME, name, reads, text) reads,
#include "rego/bytecode/leaf_opcode.def"
#undef X
	};

	pair[0] = in->a;
	pair[1] = in->b;
	*ret_n = reads[in->op] == ARGS ? in->n_args : reads[in->op];
	return reads[in->op] == ARGS ? in->args : pair;
}

static bool
is_same_operand(struct leaf_operand a, struct leaf_operand b)
{
	return a.base == b.base && a.at == b.at;
}

/* Copy propagation */

static void
copies_join(struct copies *to, const struct copies *from)
{
	if (!to->reached)
		*to = *from;
	for (size_t i = 0; i < LEAF_LOCALS; i++)
		if (!is_same_operand(to->of[i], from->of[i]))
			to->of[i] = leaf_operand(LEAF_LOCAL, i);
}

static void
copies_write(struct copies *copies, const struct leaf_instr *in)
{
	const struct leaf_operand target = { LEAF_LOCAL, in->target };

	for (size_t i = 0; i < LEAF_LOCALS; i++)
		if (is_same_operand(copies->of[i], target))
			copies->of[i] = leaf_operand(LEAF_LOCAL, i);
	copies->of[leaf_operand_index(in->target)] = in->op == LEAF_MOVE ? in->a : target;
}

static void
read_originals(struct leaf_instr *in, const struct copies *copies, struct arena *arena)
{
	struct leaf_operand pair[2], own[LEAF_ARGS_MAX] = { in->a, in->b };
	unsigned n;
	const struct leaf_operand *reads = leaf_reads(in, pair, &n);

	for (unsigned i = 0; i < n; i++)
		own[i] = reads[i].base == LEAF_LOCAL ? copies->of[leaf_operand_index(reads[i].at)] :
						       reads[i];
	if (reads != pair) {
		in->args = arena_memdup(arena, own, n * sizeof(*own));
		return;
	}
	in->a = own[0];
	in->b = own[1];
}

static void
propagate_copies(struct leaf_instr *instrs, uint32_t n, struct arena *arena)
{
	struct copies *at = mem_calloc(n, sizeof(*at));

	at->reached = true;
	for (size_t i = 0; i < LEAF_LOCALS; i++)
		at->of[i] = leaf_operand(LEAF_LOCAL, i);
	for (uint32_t i = 0; i < n; i++) {
		struct leaf_instr *in = &instrs[i];

		if (!at[i].reached)
			continue;
		read_originals(in, &at[i], arena);
		if (leaf_writes(in))
			copies_write(&at[i], in);
		if (leaf_jumps(in))
			copies_join(&at[in->fail], &at[i]);
		if (leaf_falls_through(in))
			copies_join(&at[i + 1], &at[i]);
	}
	mem_free(at);
}

/* Dead stores and redundant tests */

/* Computes the live locals at each instruction, and turns dead moves into jumps. */
static void
drop_moves(struct leaf_instr *instrs, uint32_t n, uint64_t *live)
{
	for (uint32_t i = n; i-- > 0;) {
		struct leaf_instr *in = &instrs[i];
		uint64_t target = leaf_writes(in) ? UINT64_C(1) << leaf_operand_index(in->target) :
						    0;
		struct leaf_operand pair[2];
		const struct leaf_operand *reads;
		unsigned n_reads;

		live[i] = leaf_jumps(in) ? live[in->fail] : 0;
		if (in->op == LEAF_MOVE && (live[i] & target) == 0)
			in->op = LEAF_JUMP;
		if (in->op == LEAF_MOVE)
			live[i] &= ~target;
		if (leaf_falls_through(in))
			live[i] |= live[i + 1] & ~target;
		reads = leaf_reads(in, pair, &n_reads);
		for (unsigned k = 0; k < n_reads; k++)
			if (reads[k].base == LEAF_LOCAL)
				live[i] |= UINT64_C(1) << leaf_operand_index(reads[k].at);
	}
}

static uint16_t
thread_jumps(const struct leaf_instr *instrs, unsigned at)
{
	while (instrs[at].op == LEAF_JUMP)
		at = instrs[at].fail;
	return (uint16_t)at;
}

static bool
fails_without(const struct leaf_instr *in, struct leaf_operand operand)
{
	struct leaf_operand pair[2];
	unsigned n;
	const struct leaf_operand *reads = leaf_reads(in, pair, &n);

	for (unsigned i = 0; i < n; i++)
		if (is_same_operand(reads[i], operand))
			return in->op != LEAF_MOVE && in->op != LEAF_LACKS;
	return false;
}

/* Returns true if, with the operand of `has` undefined, execution from `at`
 * reaches the failure target of `has` without any effect. AHEAD_MAX bounds the
 * recursion. */
static bool
fails_to_same_target(const struct leaf_instr *instrs, const struct leaf_instr *has, unsigned at,
    unsigned depth)
{
	const struct leaf_instr *in = &instrs[thread_jumps(instrs, at)];

	if (in == &instrs[thread_jumps(instrs, has->fail)])
		return true;
	if (depth == AHEAD_MAX)
		return false;
	if (fails_without(in, has->a))
		return fails_to_same_target(instrs, has, in->fail, depth + 1);
	return in->op == LEAF_HAS && fails_to_same_target(instrs, has, in->fail, depth + 1) &&
	    fails_to_same_target(instrs, has, (unsigned)(in - instrs) + 1, depth + 1);
}

static void
drop_tests(struct leaf_instr *instrs, uint32_t n)
{
	for (uint32_t i = n; i-- > 0;) {
		struct leaf_instr *in = &instrs[i];

		if (in->op == LEAF_HAS && fails_to_same_target(instrs, in, i + 1, 0)) {
			in->op = LEAF_JUMP;
			in->fail = (uint16_t)(i + 1);
		}
	}
}

/* Unreachable code */

/* Threads jumps and marks the reachable instructions, except jumps to the next one. */
static void
mark_kept(struct leaf_instr *instrs, uint32_t n, bool *keep)
{
	uint32_t next = n - 1;

	keep[0] = keep[n - 1] = true;
	for (uint32_t i = 0; i < n; i++) {
		if (!keep[i] || !leaf_jumps(&instrs[i]))
			continue;
		instrs[i].fail = thread_jumps(instrs, instrs[i].fail);
		keep[instrs[i].fail] = true;
		keep[i + 1] |= leaf_falls_through(&instrs[i]);
	}
	for (uint32_t i = n - 1; i-- > 0;) {
		if (instrs[i].op == LEAF_JUMP && instrs[i].fail == next)
			keep[i] = false;
		if (keep[i])
			next = i;
	}
}

void
leaf_optimize(struct leaf_instr *instrs, uint32_t n, struct arena *arena, struct leaf *leaf)
{
	uint64_t *live = mem_calloc(n, sizeof(*live));
	uint16_t *moved = mem_calloc(n, sizeof(*moved));
	bool *keep = mem_calloc(n, sizeof(*keep));
	uint16_t kept = 0;

	propagate_copies(instrs, n, arena);
	drop_moves(instrs, n, live);
	drop_tests(instrs, n);
	mark_kept(instrs, n, keep);
	for (uint32_t i = 0; i < n; i++) {
		moved[i] = kept;
		kept += keep[i];
	}
	for (uint32_t i = 0; i < n; i++) {
		if (!keep[i])
			continue;
		instrs[i].fail = moved[instrs[i].fail];
		instrs[moved[i]] = instrs[i];
	}
	leaf->instrs = arena_memdup(arena, instrs, kept * sizeof(*instrs));
	leaf->n = kept;
	mem_free(live);
	mem_free(moved);
	mem_free(keep);
}
