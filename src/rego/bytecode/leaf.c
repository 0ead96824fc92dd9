/* From byte code to a straight rule, an instruction after the other; straight_trim.c takes
 * away what that leaves to be done in vain.
 *
 * Tests only go on or fail here, so where the byte code has true or false as a result, two
 * moves follow. */
#include "rego/bytecode/leaf.h"
#include "rego/bytecode/packed_value.h"

#include "value/projection.h"

/* Constants that follow those of the function. */
enum special { SPECIAL_TRUE, SPECIAL_FALSE, SPECIAL_MISSING, SPECIALS };

/* Where an instruction goes on is the number of one of the byte code until all are there;
 * with this bit it is that of one of its own already. */
enum { OWN = 1 << 15 };

enum { KEY_MAX = 128 }; /* bytes: the bulk of all fits one */

struct straightener {
	struct arena *arena;
	const struct ir_func *rule;
	const struct code *code;
	const struct code_instr *from; /* the one in hand */
	uint16_t at; /* its number */
	VEC(struct straight_instr) instrs; /* heap */
	bool reads[VALUE_SLOTS];
};

/* -- operands -------------------------------------------------------------- */

static struct straight_operand
operand_of(ir_operand operand)
{
	return ir_is_constant(operand) ?
	    straight_operand(STRAIGHT_CONSTANT, (size_t)~operand) :
	    straight_operand(STRAIGHT_LOCAL, (size_t)operand);
}

static struct straight_operand
operand_at(int32_t bytes)
{
	return operand_of(code_operand(bytes));
}

static struct straight_operand
special(const struct straightener *s, enum special which)
{
	return straight_operand(STRAIGHT_CONSTANT, s->code->n_constants + which);
}

/* Undefined where it is none. */
static struct value
constant_of(const struct straightener *s, struct straight_operand operand)
{
	return operand.base == STRAIGHT_CONSTANT ?
	    s->rule->constants[straight_number(operand.at)] : VALUE_UNDEF;
}

/* -- instructions ---------------------------------------------------------- */

/* With the fields of the one in hand. */
static struct straight_instr *
add(struct straightener *s, enum straight_op op)
{
	const struct code_instr *from = s->from;

	vec_push(&s->instrs, ((struct straight_instr){ .op = (uint8_t)op,
	    .how = from->how,
	    .target = (uint16_t)from->target,
	    .fail = (uint16_t)code_fails_to(from, s->at),
	    .a = operand_at(from->a),
	    .b = operand_at(from->b) }));
	return &vec_last(&s->instrs);
}

/* The number of the one that will be added behind `n` others. */
static uint16_t
own_after(const struct straightener *s, unsigned n)
{
	return (uint16_t)(OWN | (s->instrs.n + n));
}

static void
add_move(struct straightener *s, struct straight_operand from, uint16_t to)
{
	struct straight_instr *in = add(s, STRAIGHT_MOVE);

	in->a = from;
	in->fail = to;
}

/* The last one was a test, of which the byte code has a result. */
static void
add_truth(struct straightener *s)
{
	if (!s->from->test)
		vec_last(&s->instrs).fail = own_after(s, 1);
	add_move(s, special(s, SPECIAL_TRUE), s->at + 1);
	if (!s->from->test)
		add_move(s, special(s, SPECIAL_FALSE), s->at + 1);
}

/* The target has its value: fails if that is false and must not be, and goes on `skip`
 * instructions further. */
static void
add_end(struct straightener *s, int32_t skip)
{
	if (s->from->test)
		add(s, STRAIGHT_HOLDS)->a = operand_at(s->from->target);
	add(s, STRAIGHT_JUMP)->fail = (uint16_t)(s->at + skip);
}

static void
add_input(struct straightener *s)
{
	struct straight_operand slot = straight_operand(STRAIGHT_SLOT, s->from->count);

	if (s->from->count == VALUE_NO_SLOT) {
		add(s, STRAIGHT_GIVE_UP);
		return;
	}
	s->reads[s->from->count] = true;
	add(s, STRAIGHT_HAS)->a = slot;
	add_move(s, slot, s->at + 1);
}

/* -- comparisons ----------------------------------------------------------- */

/* The least units of a number with so many places that are above the bound, or not below
 * it. All but integers have 18 digits at most, so that the ends of int64 can stand for what
 * is beyond them. */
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

/* False where the constant is not one that it can be made for. */
static bool
make_bound(struct straightener *s, struct straight_instr *in)
{
	struct value v = constant_of(s, in->b);
	bool less = (in->how & CODE_LESS) != 0, same = (in->how & CODE_SAME) != 0;
	struct packed_value bound = packed_load(&v);
	int64_t *least;

	if (!packed_is_fixed_point(bound) || bound.i == INT64_MAX ||
	    less == ((in->how & CODE_MORE) != 0))
		return false;
	least = arena_array(s->arena, STRAIGHT_PLACES, sizeof(*least));
	for (unsigned i = 0; i < STRAIGHT_PLACES; i++)
		least[i] = least_units(bound, i, less == same);
	in->op = less ? STRAIGHT_BELOW : STRAIGHT_ABOVE;
	in->least = least;
	return true;
}

static bool
is_short_text(struct value v)
{
	return v.tag == VALUE_STRING && v.len < PACKED_SMALL;
}

/* `how`: enum code_order. A constant comes to stand second. */
static void
add_compare(struct straightener *s, unsigned how)
{
	struct straight_instr *in = add(s, STRAIGHT_COMPARE);
	struct straight_operand a = in->a;

	in->how = (uint8_t)how;
	if (a.base == STRAIGHT_CONSTANT) {
		in->a = in->b;
		in->b = a;
		in->how = (uint8_t)((how & CODE_SAME) | (how & CODE_LESS) << 2 |
		    (how & CODE_MORE) >> 2);
	}
	if (make_bound(s, in) || !is_short_text(constant_of(s, in->b)))
		return;
	in->keys = &s->rule->constants[straight_number(in->b.at)];
	in->n_args = 1;
	if (how == CODE_SAME)
		in->op = STRAIGHT_TEXT;
	if (how == (CODE_LESS | CODE_MORE))
		in->op = STRAIGHT_OTHER_TEXT;
}

static void
add_member(struct straightener *s)
{
	struct straight_instr *in = add(s, STRAIGHT_MEMBER);
	struct value of = constant_of(s, in->b);
	bool texts = (of.tag == VALUE_ARRAY || of.tag == VALUE_SET) && of.len > 0;

	if (of.len > CODE_FEW) {
		in->op = STRAIGHT_GIVE_UP;
		return;
	}
	for (uint32_t i = 0; texts && i < of.len; i++)
		texts = is_short_text(of.items[i]);
	if (!texts)
		return;
	in->op = STRAIGHT_TEXT;
	in->keys = of.items;
	in->n_args = (uint8_t)of.len;
}

/* -- lists of operands ----------------------------------------------------- */

/* With every `step`-th operand of the statement, from the last of the first so many on. */
static struct straight_instr *
add_list(struct straightener *s, enum straight_op op, unsigned step)
{
	const struct ir_stmt *stmt = s->from->stmt;
	struct straight_instr *in = add(s, op);
	struct straight_operand *args;

	if (stmt->n_args == 0 || stmt->n_args > STRAIGHT_ARGS_MAX) {
		in->op = STRAIGHT_GIVE_UP;
		return in;
	}
	in->n_args = (uint8_t)(stmt->n_args / step);
	in->bulk = (uint8_t)stmt->n_args;
	in->args = args = arena_array(s->arena, in->n_args, sizeof(*args));
	for (unsigned i = 0; i < in->n_args; i++)
		args[i] = operand_of(stmt->args[i * step + step - 1]);
	return in;
}

static void
add_object(struct straightener *s)
{
	struct straight_instr *in = add_list(s, STRAIGHT_OBJECT, 2);
	struct value *keys = arena_array(s->arena, in->n_args, sizeof(*keys));

	for (size_t i = 0; i < in->n_args; i++) {
		keys[i] = s->rule->constants[~s->from->stmt->args[2 * i]];
		in->bulk += (uint8_t)(keys[i].len / sizeof(*keys));
		if (keys[i].tag != VALUE_STRING || keys[i].len > KEY_MAX)
			in->op = STRAIGHT_GIVE_UP;
	}
	in->keys = keys;
}

static void
add_product(struct straightener *s, enum straight_op op)
{
	struct straight_instr *in = add_list(s, op, 1);

	in->n_above = s->from->count;
	in->fail = s->at + 1;
	add_end(s, s->from->n);
}

/* The target is written before the last operand is read, but it is none of them. */
static void
add_extreme(struct straightener *s)
{
	const struct ir_stmt *stmt = s->from->stmt;

	for (unsigned i = MIN(1u, stmt->n_args - 1u); i < stmt->n_args; i++) {
		struct straight_instr *in = add(s, STRAIGHT_EITHER);

		in->a = i > 1 ? operand_at(s->from->target) : operand_of(stmt->args[0]);
		in->b = operand_of(stmt->args[i]);
	}
	add_end(s, s->from->n);
}

/* -- rules ----------------------------------------------------------------- */

/* A second value is rare, and may be a conflict. */
static void
add_once(struct straightener *s)
{
	uint16_t second = own_after(s, 2);
	struct straight_instr *in = add(s, STRAIGHT_LACKS);

	in->a = operand_at(s->from->target);
	in->fail = second;
	add_move(s, operand_at(s->from->a), s->at + 1);
	add(s, STRAIGHT_GIVE_UP);
}

/* Those that have one of the same fields; GIVE_UP for all that have none at all. */
static enum straight_op
same_as(enum code_op op)
{
	static const struct {
		enum code_op code;
		enum straight_op straight;
	} same[] = {
		{ CODE_JUMP, STRAIGHT_JUMP },
		{ CODE_END, STRAIGHT_END },
		{ CODE_RETURN, STRAIGHT_RETURN },
		{ CODE_GIVE, STRAIGHT_MOVE },
		{ CODE_ARITH, STRAIGHT_ARITH },
		{ CODE_ROUND, STRAIGHT_ROUND },
		{ CODE_COUNT, STRAIGHT_COUNT },
		{ CODE_TYPE, STRAIGHT_TYPE },
		{ CODE_AFFIX, STRAIGHT_AFFIX },
		{ CODE_NOT_FALSE, STRAIGHT_HOLDS },
		{ CODE_IS_DEFINED, STRAIGHT_HAS },
		{ CODE_IS_UNDEFINED, STRAIGHT_LACKS },
	};

	for (size_t i = 0; i < ARRAY_LEN(same); i++)
		if (same[i].code == op)
			return same[i].straight;
	return STRAIGHT_GIVE_UP;
}

static void
add_instr(struct straightener *s)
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
		add_compare(s, s->from->how);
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
		add_product(s, STRAIGHT_NEAR_ROUND);
		break;
	case CODE_NEAR_COMPARE:
		add_product(s, STRAIGHT_NEAR_COMPARE);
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
		add_list(s, STRAIGHT_ARRAY, 1);
		break;
	case CODE_MAKE_OBJECT:
		add_object(s);
		break;
	default:
		add(s, same_as(op));
		break;
	}
	if (op == CODE_COMPARE || op == CODE_BOUND || op == CODE_MEMBER ||
	    op == CODE_TYPE || op == CODE_AFFIX)
		add_truth(s);
}

/* False where it would give up on a way that is not rare. */
static bool
add_all(struct straightener *s)
{
	uint16_t places[STRAIGHT_CODE_MAX];
	bool reached[STRAIGHT_CODE_MAX] = { true };

	for (s->at = 0; s->at < s->code->n; s->at++) {
		size_t first = s->instrs.n;

		places[s->at] = (uint16_t)first;
		s->from = &s->code->instrs[s->at];
		if (!reached[s->at] && s->from->op != CODE_END)
			continue;
		add_instr(s);
		if (s->instrs.items[first].op == STRAIGHT_GIVE_UP)
			return false;
		for (size_t i = first; i < s->instrs.n; i++)
			if ((s->instrs.items[i].fail & OWN) == 0)
				reached[s->instrs.items[i].fail] = true;
		if (straight_goes_on(&vec_last(&s->instrs)))
			reached[s->at + 1] = true;
	}
	for (size_t i = 0; i < s->instrs.n; i++) {
		uint16_t *fail = &s->instrs.items[i].fail;

		*fail = (*fail & OWN) != 0 ? *fail & (OWN - 1) : places[*fail];
	}
	return true;
}

/* The slots that are read, with those above them: these have lower numbers. */
static void
list_slots(struct straightener *s, struct straight *straight)
{
	const struct ir_program *program = straight->program;
	uint8_t *slots = arena_alloc(s->arena, program->inputs.n);

	for (size_t i = program->inputs.n; i > 0; i--)
		s->reads[program->inputs.items[i - 1].parent] |= s->reads[i];
	for (size_t i = 1; i <= program->inputs.n; i++)
		if (s->reads[i])
			slots[straight->n_slots++] = (uint8_t)i;
	straight->slots = slots;
}

static const struct value *
constants_of(const struct straightener *s)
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

const struct straight *
straight_make(const struct ir_program *program, const struct ir_func *rule,
    struct arena *arena)
{
	const struct code *code = rule->code != NULL ? rule->code->spliced : NULL;
	struct straightener s = { .arena = arena, .rule = rule, .code = code };
	struct straight *straight = NULL;

	if (code == NULL || rule->kind != IR_COMPLETE ||
	    code->n > STRAIGHT_CODE_MAX || code->n_constants > STRAIGHT_CODE_MAX ||
	    code->n_locals > STRAIGHT_LOCALS)
		return NULL;
	if (add_all(&s)) {
		straight = arena_alloc(arena, sizeof(*straight));
		*straight = (struct straight){ .constants = constants_of(&s),
			.n_constants = code->n_constants + SPECIALS,
			.program = program };
		list_slots(&s, straight);
		straight_trim(s.instrs.items, (uint32_t)s.instrs.n, arena, straight);
	}
	vec_fini(&s.instrs);
	return straight;
}
