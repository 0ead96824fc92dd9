/* The last step of byte code: what the planner says for every case, and this function has
 * no use for, is left out.
 *
 * Most of it is about locals that never get a value. A rule whose first solution is its
 * last returns it at once; so its result is not there when its `else`, its default and its
 * end ask for it, and they need not ask. */
#include "rego/bytecode/peephole.h"

#include "rego/bytecode/index.h"

enum {
	SWEEPS_MAX = 4, /* two are usual */
	JUMPS_MAX = 16, /* that are followed */
};

struct flow {
	struct code_instr *instrs;
	uint32_t n;
	bool *reached; /* by instruction */
	bool *written; /* by local: may it have a value? */
	bool more; /* one was found that was not known to */
};

const struct value *
code_turn(struct arena *arena, const struct value *constants, size_t n)
{
	struct value *turned = arena_array(arena, n, sizeof(*turned));

	for (size_t i = 0; i < n; i++)
		turned[n - 1 - i] = constants[i];
	return turned + n;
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

/* -- what is reached ------------------------------------------------------- */

static bool
is_written(const struct flow *flow, int32_t operand)
{
	return operand < 0 || flow->written[(size_t)operand / sizeof(struct value)];
}

static void
note_written(struct flow *flow, int32_t local)
{
	flow->more |= !is_written(flow, local);
	flow->written[(size_t)local / sizeof(struct value)] = true;
}

static bool
always_fails(const struct flow *flow, const struct code_instr *in)
{
	return in->op == CODE_JUMP ||
	    ((in->op == CODE_IS_DEFINED || in->op == CODE_RETURN) &&
		!is_written(flow, in->a));
}

static bool
does_nothing(const struct flow *flow, const struct code_instr *in)
{
	return (in->op == CODE_IS_UNDEFINED && !is_written(flow, in->a)) ||
	    (in->op == CODE_RESET && !is_written(flow, in->target));
}

/* What follows an instruction that is reached, and what it writes. */
static void
follow(struct flow *flow, uint32_t i)
{
	const struct code_instr *in = &flow->instrs[i];
	bool ends = in->op == CODE_END || in->op == CODE_GIVE ||
	    in->op == CODE_RETURN || always_fails(flow, in);

	if (!ends)
		flow->reached[i + 1] = true;
	if (!does_nothing(flow, in) && (in->op != CODE_RETURN || in->a >= 0))
		flow->reached[in->fail] = true;
	if (code_skips(in))
		flow->reached[in->n] = true;
	if (in->op == CODE_SCAN)
		note_written(flow, in->b);
	if (in->op != CODE_RESET && ir_has_field(in->stmt, 't'))
		note_written(flow, in->target);
	if (code_skips(in))
		note_written(flow, in->target);
}

/* Only the turn of a loop goes back, to what was reached before: so one sweep finds all,
 * unless a local gets a value behind who asks for it. False where that does not end, or
 * the plain evaluator has a part in the function. */
static bool
find_reached(struct flow *flow, const struct draft *draft)
{
	const struct code_index *index = draft->index;

	flow->reached[0] = flow->reached[flow->n - 1] = true;
	for (uint32_t i = 0; index != NULL && i <= index->n; i++)
		flow->reached[index->places[i]] = true;
	memset(flow->written, true, draft->n_args);
	for (unsigned sweep = 0; sweep < SWEEPS_MAX; sweep++) {
		flow->more = false;
		for (uint32_t i = 0; i < flow->n; i++) {
			if (flow->instrs[i].op == CODE_PLAIN)
				return false;
			if (flow->reached[i])
				follow(flow, i);
		}
		if (!flow->more)
			return true;
	}
	return false;
}

/* -- what stays ------------------------------------------------------------ */

/* The first instruction from there on that does something. */
static int32_t
settled(const struct flow *flow, int32_t at)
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

/* From the end, so that a jump sees whether anything stays between it and its aim. */
static void
leave_out(struct flow *flow)
{
	int32_t next = (int32_t)flow->n - 1; /* that stays */

	for (int32_t i = next - 1; i >= 0; i--) {
		struct code_instr *in = &flow->instrs[i];

		if (!flow->reached[i])
			continue;
		if (always_fails(flow, in))
			in->op = CODE_JUMP;
		in->fail = settled(flow, in->fail);
		if (does_nothing(flow, in) ||
		    (in->op == CODE_JUMP && in->fail > i && in->fail <= next))
			flow->reached[i] = false;
		else
			next = i;
	}
}

/* `stay`: by instruction. Who went on at one that does not, goes on at the next. */
static void
compact(struct draft *draft, const bool *stay, struct arena *arena,
    struct code *code)
{
	uint32_t all = (uint32_t)draft->instrs.n, n = 0;
	int32_t *moved = mem_calloc(all, sizeof(*moved));
	struct code_index *index = draft->index;
	struct code_instr *instrs;

	for (uint32_t i = 0; i < all; i++) {
		moved[i] = (int32_t)n;
		n += stay[i];
	}
	instrs = arena_array(arena, n, sizeof(*instrs));
	for (uint32_t i = 0; i < all; i++) {
		struct code_instr in = draft->instrs.items[i];

		if (!stay[i])
			continue;
		in.fail = (moved[in.fail] - moved[i]) * (int32_t)sizeof(in);
		if (code_skips(&in))
			in.n = moved[in.n] - moved[i];
		instrs[moved[i]] = in;
	}
	for (uint32_t i = 0; index != NULL && i <= index->n; i++)
		index->places[i] = moved[index->places[i]];
	code->instrs = instrs;
	code->n = n;
	mem_free(moved);
}

void
draft_finish(struct draft *draft, struct arena *arena, struct code *code)
{
	uint32_t n = (uint32_t)draft->instrs.n;
	/* An instruction without a target names the first local. */
	bool *marks = mem_calloc(n + draft->n_locals + 1, sizeof(*marks));
	struct flow flow = { draft->instrs.items, n, marks, marks + n };

	if (find_reached(&flow, draft))
		leave_out(&flow);
	else
		memset(flow.reached, true, n);
	compact(draft, flow.reached, arena, code);
	code->n_locals = draft->n_locals;
	code->index = draft->index;
	mem_free(marks);
}
