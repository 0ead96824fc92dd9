/* Peephole optimization: dead code elimination and jump threading.
 *
 * Most dead code tests locals that are never assigned. A rule with early exit
 * returns its value directly, so the checks of its result local in the `else`
 * branches, the default rule and the epilogue have a known outcome. */
#include "rego/bytecode/peephole.h"

#include "rego/bytecode/rule_index.h"

enum {
	SWEEPS_MAX = 4, /* Two are typical. */
	JUMPS_MAX = 16, /* The longest jump chain that is followed. */
};

struct flow {
	struct code_instr *instrs;
	uint32_t n;
	bool *reached; /* Per instruction. */
	bool *written; /* Per local: it may have a value. */
	bool changed; /* This sweep found a newly written local. */
};

const struct value *
code_reverse_constants(struct arena *arena, const struct value *constants, size_t n)
{
	struct value *reversed = arena_array(arena, n, sizeof(*reversed));

	for (size_t i = 0; i < n; i++)
		reversed[n - 1 - i] = constants[i];
	return reversed + n;
}

struct code_instr
draft_instr(const struct code *code, uint32_t at)
{
	struct code_instr in = code->instrs[at];

	in.fail = (int32_t)code_fails_to(&in, at);
	if (code_skips(&in))
		in.n += (int32_t)at;
	return in;
}

/* Reachability */

static bool
is_written(const struct flow *flow, int32_t operand)
{
	return operand < 0 || flow->written[(size_t)operand / sizeof(struct value)];
}

static void
mark_written(struct flow *flow, int32_t local)
{
	flow->changed |= !is_written(flow, local);
	flow->written[(size_t)local / sizeof(struct value)] = true;
}

static bool
always_fails(const struct flow *flow, const struct code_instr *in)
{
	return in->op == CODE_JUMP ||
	    ((in->op == CODE_IS_DEFINED || in->op == CODE_RETURN) && !is_written(flow, in->a));
}

static bool
does_nothing(const struct flow *flow, const struct code_instr *in)
{
	return (in->op == CODE_IS_UNDEFINED && !is_written(flow, in->a)) ||
	    (in->op == CODE_RESET && !is_written(flow, in->target));
}

/* Marks the successors and the written locals of a reachable instruction. */
static void
follow(struct flow *flow, uint32_t i)
{
	const struct code_instr *in = &flow->instrs[i];
	bool ends = in->op == CODE_END || in->op == CODE_GIVE || in->op == CODE_RETURN ||
	    always_fails(flow, in);

	if (!ends)
		flow->reached[i + 1] = true;
	if (!does_nothing(flow, in) && (in->op != CODE_RETURN || in->a >= 0))
		flow->reached[in->fail] = true;
	if (code_skips(in))
		flow->reached[in->n] = true;
	if (in->op == CODE_SCAN)
		mark_written(flow, in->b);
	if (in->op != CODE_RESET && ir_has_field(in->stmt, 't'))
		mark_written(flow, in->target);
	if (code_skips(in))
		mark_written(flow, in->target);
}

/* Computes reachability to a fixed point. Only loops jump backwards, and to
 * reached code, so another sweep is needed only if a local is written after it
 * is tested. Returns false if it does not converge or the function uses the IR
 * interpreter. */
static bool
find_reached(struct flow *flow, const struct draft *draft)
{
	const struct code_index *index = draft->index;

	flow->reached[0] = flow->reached[flow->n - 1] = true;
	for (uint32_t i = 0; index != NULL && i <= index->n; i++)
		flow->reached[index->offsets[i]] = true;
	memset(flow->written, true, draft->n_args);
	for (unsigned sweep = 0; sweep < SWEEPS_MAX; sweep++) {
		flow->changed = false;
		for (uint32_t i = 0; i < flow->n; i++) {
			if (flow->instrs[i].op == CODE_PLAIN)
				return false;
			if (flow->reached[i])
				follow(flow, i);
		}
		if (!flow->changed)
			return true;
	}
	return false;
}

/* Code removal */

/* Returns the first instruction from `at` on that has an effect. */
static int32_t
thread_jumps(const struct flow *flow, int32_t at)
{
	for (unsigned i = 0; i < JUMPS_MAX; i++) {
		const struct code_instr *in = &flow->instrs[at];

		if (always_fails(flow, in))
			at = in->fail;
		else if (does_nothing(flow, in))
			at++;
		else
			break;
	}
	return at;
}

/* Removes no-ops and redundant jumps. It runs backwards, so that each jump
 * knows whether any code remains before its target. */
static void
remove_dead_code(struct flow *flow)
{
	int32_t next = (int32_t)flow->n - 1; /* The next instruction that is kept. */

	for (int32_t i = next - 1; i >= 0; i--) {
		struct code_instr *in = &flow->instrs[i];

		if (!flow->reached[i])
			continue;
		if (always_fails(flow, in))
			in->op = CODE_JUMP;
		in->fail = thread_jumps(flow, in->fail);
		if (does_nothing(flow, in) ||
		    (in->op == CODE_JUMP && in->fail > i && in->fail <= next))
			flow->reached[i] = false;
		else
			next = i;
	}
}

/* Copies the instructions that `keep` marks. A jump to a removed instruction
 * goes to the next kept one. */
static void
compact(struct draft *draft, const bool *keep, struct arena *arena, struct code *code)
{
	uint32_t all = (uint32_t)draft->instrs.n, n = 0;
	int32_t *moved = mem_calloc(all, sizeof(*moved));
	struct code_index *index = draft->index;
	struct code_instr *instrs;

	for (uint32_t i = 0; i < all; i++) {
		moved[i] = (int32_t)n;
		n += keep[i];
	}
	instrs = arena_array(arena, n, sizeof(*instrs));
	for (uint32_t i = 0; i < all; i++) {
		struct code_instr in = draft->instrs.items[i];

		if (!keep[i])
			continue;
		in.fail = (moved[in.fail] - moved[i]) * (int32_t)sizeof(in);
		if (code_skips(&in))
			in.n = moved[in.n] - moved[i];
		instrs[moved[i]] = in;
	}
	for (uint32_t i = 0; index != NULL && i <= index->n; i++)
		index->offsets[i] = moved[index->offsets[i]];
	code->instrs = instrs;
	code->n = n;
	mem_free(moved);
}

void
draft_finish(struct draft *draft, struct arena *arena, struct code *code)
{
	uint32_t n = (uint32_t)draft->instrs.n;
	/* An instruction without a target refers to local 0. */
	bool *marks = mem_calloc(n + draft->n_locals + 1, sizeof(*marks));
	struct flow flow = { draft->instrs.items, n, marks, marks + n };

	if (find_reached(&flow, draft))
		remove_dead_code(&flow);
	else
		memset(flow.reached, true, n);
	compact(draft, flow.reached, arena, code);
	code->n_locals = draft->n_locals;
	code->index = draft->index;
	mem_free(marks);
}
