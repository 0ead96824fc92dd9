/* Translates bytecode to a leaf rule, one instruction at a time. leaf_opt.c
 * then removes the redundancy.
 *
 * Leaf tests only continue or fail, so a boolean result needs two extra moves. */
#include "rego/bytecode/leaf_rule.h"
#include "rego/bytecode/packed_value.h"

#include "value/projection.h"

/* Constants that are appended to the function's own. */
enum special { SPECIAL_TRUE, SPECIAL_FALSE, SPECIAL_MISSING, SPECIALS };

/* During translation, a jump target is a bytecode index. This bit marks a
 * target that is already a leaf index. */
enum { RESOLVED = 1 << 15 };

enum { KEY_MAX = 128 }; /* Bytes per key, so that the total size fits in a byte. */

struct leaf_compiler {
	struct arena *arena;
	const struct ir_func *rule;
	const struct code *code;
	const struct code_instr *from; /* The current bytecode instruction. */
	uint16_t at; /* Its index. */
	VEC(struct leaf_instr) instrs; /* On the heap. */
	bool reads[VALUE_SLOTS];
};

/* Operands */

static struct leaf_operand
from_ir_operand(ir_operand operand)
{
	return ir_is_constant(operand) ? leaf_operand(LEAF_CONSTANT, (size_t)~operand) :
					 leaf_operand(LEAF_LOCAL, (size_t)operand);
}

static struct leaf_operand
operand_at(int32_t bytes)
{
	return from_ir_operand(code_operand(bytes));
}

static struct leaf_operand
special(const struct leaf_compiler *s, enum special which)
{
	return leaf_operand(LEAF_CONSTANT, s->code->n_constants + which);
}

/* Returns the value of a constant operand, or VALUE_UNDEF. */
static struct value
get_constant(const struct leaf_compiler *s, struct leaf_operand operand)
{
	return operand.base == LEAF_CONSTANT ? s->rule->constants[leaf_operand_index(operand.at)] :
					       VALUE_UNDEF;
}

/* Instructions */

/* Adds an instruction with the fields of the current bytecode instruction. */
static struct leaf_instr *
add(struct leaf_compiler *s, enum leaf_op op)
{
	const struct code_instr *from = s->from;

	vec_push(&s->instrs,
	    ((struct leaf_instr){ .op = (uint8_t)op,
		.mode = from->mode,
		.target = (uint16_t)from->target,
		.fail = (uint16_t)code_fails_to(from, s->at),
		.a = operand_at(from->a),
		.b = operand_at(from->b) }));
	return &vec_last(&s->instrs);
}

/* Returns the jump target `n` instructions after the next one to be added. */
static uint16_t
leaf_target_after(const struct leaf_compiler *s, unsigned n)
{
	return (uint16_t)(RESOLVED | (s->instrs.n + n));
}

static void
add_move(struct leaf_compiler *s, struct leaf_operand from, uint16_t to)
{
	struct leaf_instr *in = add(s, LEAF_MOVE);

	in->a = from;
	in->fail = to;
}

/* Adds the moves that store the boolean result of the preceding test. */
static void
add_bool_result(struct leaf_compiler *s)
{
	if (!s->from->test)
		vec_last(&s->instrs).fail = leaf_target_after(s, 1);
	add_move(s, special(s, SPECIAL_TRUE), s->at + 1);
	if (!s->from->test)
		add_move(s, special(s, SPECIAL_FALSE), s->at + 1);
}

/* Finishes a fast path: tests the result if required, then jumps `skip`
 * instructions ahead. */
static void
add_end(struct leaf_compiler *s, int32_t skip)
{
	if (s->from->test)
		add(s, LEAF_HOLDS)->a = operand_at(s->from->target);
	add(s, LEAF_JUMP)->fail = (uint16_t)(s->at + skip);
}

static void
add_input(struct leaf_compiler *s)
{
	struct leaf_operand slot = leaf_operand(LEAF_SLOT, s->from->count);

	if (s->from->count == VALUE_NO_SLOT) {
		add(s, LEAF_GIVE_UP);
		return;
	}
	s->reads[s->from->count] = true;
	add(s, LEAF_HAS)->a = slot;
	add_move(s, slot, s->at + 1);
}

/* Comparisons */

/* Returns the smallest integer, scaled to `places` decimal places, that is
 * above the bound, or not below it. Non-integers have at most 18 digits, so the
 * result can saturate. */
static int64_t
least_units(struct packed_value bound, unsigned places, bool above)
{
	int64_t units = bound.i;
	bool whole = true;

	for (unsigned i = packed_extent(bound); i < places; i++)
		if (__builtin_mul_overflow(units, 10, &units))
			return bound.i < 0 ? INT64_MIN : INT64_MAX;
	for (unsigned i = places; i < packed_extent(bound); i++) {
		whole = whole && units % 10 == 0;
		units = units / 10 - (units % 10 < 0);
	}
	return units + (above || !whole);
}

/* Specializes a comparison to ABOVE or BELOW. Returns false if the constant
 * does not allow it. */
static bool
make_bound(struct leaf_compiler *s, struct leaf_instr *in)
{
	struct value v = get_constant(s, in->b);
	bool less = (in->mode & CODE_LESS) != 0, same = (in->mode & CODE_SAME) != 0;
	struct packed_value bound = packed_load(&v);
	int64_t *least;

	if (!packed_is_fixed_point(bound) || bound.i == INT64_MAX ||
	    less == ((in->mode & CODE_MORE) != 0))
		return false;
	least = arena_array(s->arena, LEAF_PLACES, sizeof(*least));
	for (unsigned i = 0; i < LEAF_PLACES; i++)
		least[i] = least_units(bound, i, less == same);
	in->op = less ? LEAF_BELOW : LEAF_ABOVE;
	in->least = least;
	return true;
}

static bool
is_short_text(struct value v)
{
	return v.tag == VALUE_STRING && v.len < PACKED_SMALL;
}

/* Adds a comparison with any constant as second operand. `mode` is an enum
 * code_order. */
static void
add_compare(struct leaf_compiler *s, unsigned mode)
{
	struct leaf_instr *in = add(s, LEAF_COMPARE);
	struct leaf_operand a = in->a;

	in->mode = (uint8_t)mode;
	if (a.base == LEAF_CONSTANT) {
		in->a = in->b;
		in->b = a;
		in->mode = (uint8_t)((mode & CODE_SAME) | (mode & CODE_LESS) << 2 |
		    (mode & CODE_MORE) >> 2);
	}
	if (make_bound(s, in) || !is_short_text(get_constant(s, in->b)))
		return;
	in->keys = &s->rule->constants[leaf_operand_index(in->b.at)];
	in->n_args = 1;
	if (mode == CODE_SAME)
		in->op = LEAF_TEXT;
	if (mode == (CODE_LESS | CODE_MORE))
		in->op = LEAF_OTHER_TEXT;
}

static void
add_member(struct leaf_compiler *s)
{
	struct leaf_instr *in = add(s, LEAF_MEMBER);
	struct value of = get_constant(s, in->b);
	bool texts = (of.tag == VALUE_ARRAY || of.tag == VALUE_SET) && of.len > 0;

	if (of.len > CODE_FEW) {
		in->op = LEAF_GIVE_UP;
		return;
	}
	for (uint32_t i = 0; texts && i < of.len; i++)
		texts = is_short_text(of.items[i]);
	if (!texts)
		return;
	in->op = LEAF_TEXT;
	in->keys = of.items;
	in->n_args = (uint8_t)of.len;
}

/* Operand lists */

/* Adds an instruction with the last of every `step` operands of the statement. */
static struct leaf_instr *
add_list(struct leaf_compiler *s, enum leaf_op op, unsigned step)
{
	const struct ir_stmt *stmt = s->from->stmt;
	struct leaf_instr *in = add(s, op);
	struct leaf_operand *args;

	if (stmt->n_args == 0 || stmt->n_args > LEAF_ARGS_MAX) {
		in->op = LEAF_GIVE_UP;
		return in;
	}
	in->n_args = (uint8_t)(stmt->n_args / step);
	in->total_size = (uint8_t)stmt->n_args;
	in->args = args = arena_array(s->arena, in->n_args, sizeof(*args));
	for (unsigned i = 0; i < in->n_args; i++)
		args[i] = from_ir_operand(stmt->args[i * step + step - 1]);
	return in;
}

static void
add_object(struct leaf_compiler *s)
{
	struct leaf_instr *in = add_list(s, LEAF_OBJECT, 2);
	struct value *keys = arena_array(s->arena, in->n_args, sizeof(*keys));

	for (size_t i = 0; i < in->n_args; i++) {
		keys[i] = s->rule->constants[~s->from->stmt->args[2 * i]];
		in->total_size += (uint8_t)(keys[i].len / sizeof(*keys));
		if (keys[i].tag != VALUE_STRING || keys[i].len > KEY_MAX)
			in->op = LEAF_GIVE_UP;
	}
	in->keys = keys;
}

static void
add_product(struct leaf_compiler *s, enum leaf_op op)
{
	struct leaf_instr *in = add_list(s, op, 1);

	in->n_above = s->from->count;
	in->fail = s->at + 1;
	add_end(s, s->from->n);
}

/* Adds min or max as a chain of pairwise instructions. The target is written
 * early, but is never an operand. */
static void
add_extreme(struct leaf_compiler *s)
{
	const struct ir_stmt *stmt = s->from->stmt;

	for (unsigned i = MIN(1u, stmt->n_args - 1u); i < stmt->n_args; i++) {
		struct leaf_instr *in = add(s, LEAF_EITHER);

		in->a = i > 1 ? operand_at(s->from->target) : from_ir_operand(stmt->args[0]);
		in->b = from_ir_operand(stmt->args[i]);
	}
	add_end(s, s->from->n);
}

/* Rules */

/* Translates ASSIGN_ONCE. A second value is rare and may be a conflict, so it
 * bails out. */
static void
add_once(struct leaf_compiler *s)
{
	uint16_t second = leaf_target_after(s, 2);
	struct leaf_instr *in = add(s, LEAF_LACKS);

	in->a = operand_at(s->from->target);
	in->fail = second;
	add_move(s, operand_at(s->from->a), s->at + 1);
	add(s, LEAF_GIVE_UP);
}

/* Returns the leaf instruction with the same fields, or GIVE_UP if there is none. */
static enum leaf_op
equivalent_op(enum code_op op)
{
	static const struct {
		enum code_op code;
		enum leaf_op leaf;
	} same[] = {
		{ CODE_JUMP, LEAF_JUMP },
		{ CODE_END, LEAF_END },
		{ CODE_RETURN, LEAF_RETURN },
		{ CODE_GIVE, LEAF_MOVE },
		{ CODE_ARITH, LEAF_ARITH },
		{ CODE_ROUND, LEAF_ROUND },
		{ CODE_COUNT, LEAF_COUNT },
		{ CODE_TYPE, LEAF_TYPE },
		{ CODE_AFFIX, LEAF_AFFIX },
		{ CODE_NOT_FALSE, LEAF_HOLDS },
		{ CODE_IS_DEFINED, LEAF_HAS },
		{ CODE_IS_UNDEFINED, LEAF_LACKS },
	};

	for (size_t i = 0; i < ARRAY_LEN(same); i++)
		if (same[i].code == op)
			return same[i].leaf;
	return LEAF_GIVE_UP;
}

static void
add_instr(struct leaf_compiler *s)
{
	enum code_op op = (enum code_op)s->from->op;

	switch (op) {
	case CODE_FIELD_2:
	case CODE_FIELD_4:
	case CODE_FIELD_8:
	case CODE_INPUT:
		add_input(s);
		break;
	case CODE_COMPARE:
	case CODE_BOUND:
		add_compare(s, s->from->mode);
		break;
	case CODE_EQUAL:
	case CODE_IS_TEXT:
		add_compare(s, CODE_SAME);
		break;
	case CODE_MEMBER:
		add_member(s);
		break;
	case CODE_EITHER:
	case CODE_EXTREME_OF:
		add_extreme(s);
		break;
	case CODE_NEAR_ROUND:
		add_product(s, LEAF_NEAR_ROUND);
		break;
	case CODE_NEAR_COMPARE:
		add_product(s, LEAF_NEAR_COMPARE);
		break;
	case CODE_RESET:
		add_move(s, special(s, SPECIAL_MISSING), s->at + 1);
		break;
	case CODE_ASSIGN:
		add_move(s, operand_at(s->from->a), s->at + 1);
		break;
	case CODE_ASSIGN_ONCE:
		add_once(s);
		break;
	case CODE_MAKE_ARRAY:
		add_list(s, LEAF_ARRAY, 1);
		break;
	case CODE_MAKE_OBJECT:
		add_object(s);
		break;
	default:
		add(s, equivalent_op(op));
		break;
	}
	if (op == CODE_COMPARE || op == CODE_BOUND || op == CODE_MEMBER || op == CODE_TYPE ||
	    op == CODE_AFFIX)
		add_bool_result(s);
}

/* Translates all reachable instructions. Returns false if one is unsupported. */
static bool
add_all(struct leaf_compiler *s)
{
	uint16_t positions[LEAF_CODE_MAX];
	bool reached[LEAF_CODE_MAX] = { true };

	for (s->at = 0; s->at < s->code->n; s->at++) {
		size_t first = s->instrs.n;

		positions[s->at] = (uint16_t)first;
		s->from = &s->code->instrs[s->at];
		if (!reached[s->at] && s->from->op != CODE_END)
			continue;
		add_instr(s);
		if (s->instrs.items[first].op == LEAF_GIVE_UP)
			return false;
		for (size_t i = first; i < s->instrs.n; i++)
			if ((s->instrs.items[i].fail & RESOLVED) == 0)
				reached[s->instrs.items[i].fail] = true;
		if (leaf_falls_through(&vec_last(&s->instrs)))
			reached[s->at + 1] = true;
	}
	for (size_t i = 0; i < s->instrs.n; i++) {
		uint16_t *fail = &s->instrs.items[i].fail;

		*fail = (*fail & RESOLVED) != 0 ? *fail & (RESOLVED - 1) : positions[*fail];
	}
	return true;
}

/* Lists the slots that are read and their ancestors, which have lower numbers. */
static void
list_slots(struct leaf_compiler *s, struct leaf *leaf)
{
	const struct ir_program *program = leaf->program;
	uint8_t *slots = arena_alloc(s->arena, program->inputs.n);

	for (size_t i = program->inputs.n; i > 0; i--)
		s->reads[program->inputs.items[i - 1].parent] |= s->reads[i];
	for (size_t i = 1; i <= program->inputs.n; i++)
		if (s->reads[i])
			slots[leaf->n_slots++] = (uint8_t)i;
	leaf->slots = slots;
}

static const struct value *
build_constants(const struct leaf_compiler *s)
{
	uint32_t n = s->code->n_constants;
	struct value *all = arena_array(s->arena, n + SPECIALS, sizeof(*all));

	for (uint32_t i = 0; i < n; i++)
		all[i] = s->rule->constants[i];
	all[n + SPECIAL_TRUE] = value_bool(true);
	all[n + SPECIAL_FALSE] = value_bool(false);
	all[n + SPECIAL_MISSING] = VALUE_MISSING;
	return all;
}

const struct leaf *
leaf_compile(const struct ir_program *program, const struct ir_func *rule, struct arena *arena)
{
	const struct code *code = rule->code != NULL ? rule->code->inlined : NULL;
	struct leaf_compiler s = { .arena = arena, .rule = rule, .code = code };
	struct leaf *leaf = NULL;

	if (code == NULL || rule->kind != IR_COMPLETE || code->n > LEAF_CODE_MAX ||
	    code->n_constants > LEAF_CODE_MAX || code->n_locals > LEAF_LOCALS)
		return NULL;
	if (add_all(&s)) {
		leaf = arena_alloc(arena, sizeof(*leaf));
		*leaf = (struct leaf){ .constants = build_constants(&s), .program = program };
		list_slots(&s, leaf);
		leaf_optimize(s.instrs.items, (uint32_t)s.instrs.n, arena, leaf);
	}
	vec_fini(&s.instrs);
	return leaf;
}
