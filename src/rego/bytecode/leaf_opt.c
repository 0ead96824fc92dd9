/* What makes a straight rule short. All ways go forward, so each pass is one sweep:
 *
 *	1. Who reads a local that is a copy of the same operand on all ways there, reads
 *	   that instead.
 *	2. A move to a local that nobody reads then is a jump.
 *	3. So is a test whether a slot has a value, where the next to read it would fail
 *	   to the same place.
 *	4. Jumps are followed, and what is not reached is left out. */
#include "rego/bytecode/leaf.h"

enum { AHEAD_MAX = 8 }; /* instructions that 3 follows */

/* What each local is a copy of; itself where it is of none. */
struct copies {
	bool reached;
	struct straight_operand of[STRAIGHT_LOCALS];
};

const struct straight_operand *
straight_reads(const struct straight_instr *in, struct straight_operand pair[2],
    unsigned *ret_n)
{
	enum reads { NOTHING, A, AB, ARGS };
	static const uint8_t reads[] = {
#define X(NAME, name, reads, text) reads,
#include "rego/bytecode/leaf.def"
#undef X
	};

	pair[0] = in->a;
	pair[1] = in->b;
	*ret_n = reads[in->op] == ARGS ? in->n_args : reads[in->op];
	return reads[in->op] == ARGS ? in->args : pair;
}

static bool
is_same_operand(struct straight_operand a, struct straight_operand b)
{
	return a.base == b.base && a.at == b.at;
}

/* -- copies ---------------------------------------------------------------- */

static void
copies_join(struct copies *to, const struct copies *from)
{
	if (!to->reached)
		*to = *from;
	for (size_t i = 0; i < STRAIGHT_LOCALS; i++)
		if (!is_same_operand(to->of[i], from->of[i]))
			to->of[i] = straight_operand(STRAIGHT_LOCAL, i);
}

static void
copies_write(struct copies *copies, const struct straight_instr *in)
{
	const struct straight_operand target = { STRAIGHT_LOCAL, in->target };

	for (size_t i = 0; i < STRAIGHT_LOCALS; i++)
		if (is_same_operand(copies->of[i], target))
			copies->of[i] = straight_operand(STRAIGHT_LOCAL, i);
	copies->of[straight_number(in->target)] = in->op == STRAIGHT_MOVE ? in->a : target;
}

static void
read_originals(struct straight_instr *in, const struct copies *copies,
    struct arena *arena)
{
	struct straight_operand pair[2], own[STRAIGHT_ARGS_MAX] = { in->a, in->b };
	unsigned n;
	const struct straight_operand *reads = straight_reads(in, pair, &n);

	for (unsigned i = 0; i < n; i++)
		own[i] = reads[i].base == STRAIGHT_LOCAL ?
		    copies->of[straight_number(reads[i].at)] : reads[i];
	if (reads != pair) {
		in->args = arena_memdup(arena, own, n * sizeof(*own));
		return;
	}
	in->a = own[0];
	in->b = own[1];
}

static void
follow_copies(struct straight_instr *instrs, uint32_t n, struct arena *arena)
{
	struct copies *at = mem_calloc(n, sizeof(*at));

	at->reached = true;
	for (size_t i = 0; i < STRAIGHT_LOCALS; i++)
		at->of[i] = straight_operand(STRAIGHT_LOCAL, i);
	for (uint32_t i = 0; i < n; i++) {
		struct straight_instr *in = &instrs[i];

		if (!at[i].reached)
			continue;
		read_originals(in, &at[i], arena);
		if (straight_writes(in))
			copies_write(&at[i], in);
		if (straight_jumps(in))
			copies_join(&at[in->fail], &at[i]);
		if (straight_goes_on(in))
			copies_join(&at[i + 1], &at[i]);
	}
	mem_free(at);
}

/* -- what is done in vain -------------------------------------------------- */

/* Writes which locals are read from each instruction on, before they are written. */
static void
drop_moves(struct straight_instr *instrs, uint32_t n, uint64_t *live)
{
	for (uint32_t i = n; i-- > 0;) {
		struct straight_instr *in = &instrs[i];
		uint64_t target = straight_writes(in) ?
		    UINT64_C(1) << straight_number(in->target) : 0;
		struct straight_operand pair[2];
		const struct straight_operand *reads;
		unsigned n_reads;

		live[i] = straight_jumps(in) ? live[in->fail] : 0;
		if (in->op == STRAIGHT_MOVE && (live[i] & target) == 0)
			in->op = STRAIGHT_JUMP;
		if (in->op == STRAIGHT_MOVE)
			live[i] &= ~target;
		if (straight_goes_on(in))
			live[i] |= live[i + 1] & ~target;
		reads = straight_reads(in, pair, &n_reads);
		for (unsigned k = 0; k < n_reads; k++)
			if (reads[k].base == STRAIGHT_LOCAL)
				live[i] |= UINT64_C(1) << straight_number(reads[k].at);
	}
}

static uint16_t
behind_jumps(const struct straight_instr *instrs, unsigned at)
{
	while (instrs[at].op == STRAIGHT_JUMP)
		at = instrs[at].fail;
	return (uint16_t)at;
}

static bool
fails_without(const struct straight_instr *in, struct straight_operand operand)
{
	struct straight_operand pair[2];
	unsigned n;
	const struct straight_operand *reads = straight_reads(in, pair, &n);

	for (unsigned i = 0; i < n; i++)
		if (is_same_operand(reads[i], operand))
			return in->op != STRAIGHT_MOVE && in->op != STRAIGHT_LACKS;
	return false;
}

/* Where the operand of the HAS is undefined, does the way from `at` lead to where that
 * fails to, and nothing is done on it? Recursion ends at AHEAD_MAX. */
static bool
fails_alike(const struct straight_instr *instrs, const struct straight_instr *has,
    unsigned at, unsigned depth)
{
	const struct straight_instr *in = &instrs[behind_jumps(instrs, at)];

	if (in == &instrs[behind_jumps(instrs, has->fail)])
		return true;
	if (depth == AHEAD_MAX)
		return false;
	if (fails_without(in, has->a))
		return fails_alike(instrs, has, in->fail, depth + 1);
	return in->op == STRAIGHT_HAS &&
	    fails_alike(instrs, has, in->fail, depth + 1) &&
	    fails_alike(instrs, has, (unsigned)(in - instrs) + 1, depth + 1);
}

static void
drop_tests(struct straight_instr *instrs, uint32_t n)
{
	for (uint32_t i = n; i-- > 0;) {
		struct straight_instr *in = &instrs[i];

		if (in->op == STRAIGHT_HAS && fails_alike(instrs, in, i + 1, 0)) {
			in->op = STRAIGHT_JUMP;
			in->fail = (uint16_t)(i + 1);
		}
	}
}

/* -- what stays ------------------------------------------------------------ */

/* Marks what is reached, but for jumps to where it would go on without them. */
static void
mark_staying(struct straight_instr *instrs, uint32_t n, bool *stays)
{
	uint32_t next = n - 1;

	stays[0] = stays[n - 1] = true;
	for (uint32_t i = 0; i < n; i++) {
		if (!stays[i] || !straight_jumps(&instrs[i]))
			continue;
		instrs[i].fail = behind_jumps(instrs, instrs[i].fail);
		stays[instrs[i].fail] = true;
		stays[i + 1] |= straight_goes_on(&instrs[i]);
	}
	for (uint32_t i = n - 1; i-- > 0;) {
		if (instrs[i].op == STRAIGHT_JUMP && instrs[i].fail == next)
			stays[i] = false;
		if (stays[i])
			next = i;
	}
}

void
straight_trim(struct straight_instr *instrs, uint32_t n, struct arena *arena,
    struct straight *straight)
{
	uint64_t *live = arena_array(arena, n, sizeof(*live));
	uint16_t *moved = mem_calloc(n, sizeof(*moved));
	bool *stays = mem_calloc(n, sizeof(*stays));
	uint16_t kept = 0;

	follow_copies(instrs, n, arena);
	drop_moves(instrs, n, live);
	drop_tests(instrs, n);
	mark_staying(instrs, n, stays);
	for (uint32_t i = 0; i < n; i++) {
		moved[i] = kept;
		kept += stays[i];
	}
	for (uint32_t i = 0; i < n; i++) {
		if (!stays[i])
			continue;
		instrs[i].fail = moved[instrs[i].fail];
		instrs[moved[i]] = instrs[i];
		live[moved[i]] = live[i];
	}
	straight->instrs = arena_memdup(arena, instrs, kept * sizeof(*instrs));
	straight->live = live;
	straight->n = kept;
	mem_free(moved);
	mem_free(stays);
}
