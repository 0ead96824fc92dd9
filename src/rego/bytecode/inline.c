/* Short rules in the code of those who ask for them.
 *
 * To call a rule and to remember what it came to takes as long as three of its
 * instructions, and most rules have few more. One that only reads, compares and computes
 * may be evaluated twice: nobody sees that. Its locals come behind those of its caller,
 * its constants too, and where it returns it gives its value and goes on behind itself.
 *
 * Code grows little by that: a rule is spliced where few ask for it, and not in loops and
 * functions, where to remember it is cheaper. */
#include "rego/bytecode/peephole.h"

enum {
	SPLICE_CALLERS_MAX = 2, /* of a rule */
	SPLICE_INSTRS_MAX = 128, /* that one function gets, and that it has before */
	SPLICE_NEVER = SPLICE_INSTRS_MAX + 1,
	CELL = sizeof(struct value),
};

struct splicer {
	struct arena *arena;
	uint32_t *callers; /* by function; heap, as all here */
	struct draft draft;
	VEC(struct value) constants;
	uint32_t steps;
};

/* A function's code in the draft. */
struct part {
	const struct ir_func *func;
	int32_t locals, constants; /* how many stand before its own */
	const struct code_instr *call; /* in the draft's terms; NULL = it is none's */
	unsigned depth;
};

/* Where an instruction of a part goes on while that has no end. */
enum { AT_BEHIND = -1, AT_FAILED = -2 };

/* -- which ----------------------------------------------------------------- */

/* How many instructions the rule has with all that it calls; SPLICE_NEVER or more where it
 * cannot be spliced. Recursion ends at CODE_SPLICE_DEPTH. */
static uint32_t
size_of(const struct splicer *s, const struct ir_func *rule, unsigned depth)
{
	const struct code *code = rule->code;
	uint32_t size = code->n;

	if (depth > CODE_SPLICE_DEPTH || rule->kind != IR_COMPLETE ||
	    s->callers[rule->id] > SPLICE_CALLERS_MAX)
		return SPLICE_NEVER;
	for (uint32_t i = 0; i < code->n && size < SPLICE_NEVER; i++)
		switch ((enum code_op)code->instrs[i].op) {
		case CODE_RULE:
			size += size_of(s, code->instrs[i].stmt->func, depth + 1);
			break;
		case CODE_PLAIN:
		case CODE_ASSIGN_ONCE: /* a conflict is told of its function */
		case CODE_CHOOSE:
		case CODE_SCAN:
		case CODE_CALL:
		case CODE_BUILTIN:
			return SPLICE_NEVER;
		default:
			break;
		}
	return size;
}

/* Marks the calls of a function that are spliced; false where there is none. */
static bool
choose_calls(const struct splicer *s, const struct ir_func *func, bool *ret)
{
	const struct code *code = func->code;
	uint32_t room = SPLICE_INSTRS_MAX, loops = 0;

	if (code == NULL || func->n_args > 0 || code->index != NULL ||
	    code->n > SPLICE_INSTRS_MAX)
		return false;
	for (uint32_t i = 0; i < code->n; i++) {
		const struct code_instr *in = &code->instrs[i];
		uint32_t size = in->op == CODE_RULE && loops == 0 ?
		    size_of(s, in->stmt->func, 1) : SPLICE_NEVER;

		loops += in->op == CODE_SCAN;
		loops -= in->op == CODE_TURN;
		ret[i] = size <= room;
		room -= ret[i] ? size : 0;
	}
	return room < SPLICE_INSTRS_MAX;
}

/* -- operands -------------------------------------------------------------- */

static ir_operand
moved(const struct part *part, ir_operand operand)
{
	return ir_is_constant(operand) ? operand - part->constants :
					 operand + part->locals;
}

static const struct ir_stmt *
move_stmt(struct splicer *s, const struct part *part, const struct ir_stmt *stmt)
{
	struct ir_stmt *copy = arena_memdup(s->arena, stmt, sizeof(*stmt));
	ir_operand *args = arena_array(s->arena, stmt->n_args, sizeof(*args));

	for (unsigned i = 0; i < stmt->n_args; i++)
		args[i] = moved(part, stmt->args[i]);
	copy->args = args;
	copy->target = moved(part, stmt->target);
	copy->a = moved(part, stmt->a);
	copy->b = moved(part, stmt->b);
	return copy;
}

static void
move_instr(struct splicer *s, const struct part *part, struct code_instr *in)
{
	in->target = moved(part, in->target / CELL) * CELL;
	if (in->op != CODE_INPUT) /* where its keys stood is the same here */
		in->a = moved(part, in->a / CELL) * CELL;
	in->b = moved(part, in->b / CELL) * CELL;
	in->stmt = move_stmt(s, part, in->stmt);
}

/* -- instructions ---------------------------------------------------------- */

/* One for the operand of a return. */
static void
add_like(struct splicer *s, const struct code_instr *ret, enum code_op op,
    enum ir_op ir, int32_t target, int32_t fail)
{
	struct ir_stmt *stmt = arena_memdup(s->arena, ret->stmt, sizeof(*stmt));

	stmt->op = (uint8_t)ir;
	stmt->target = target / CELL;
	vec_push(&s->draft.instrs, ((struct code_instr){ .op = (uint8_t)op,
	    .target = target, .a = ret->a, .fail = fail, .stmt = stmt }));
}

static bool
may_be_unset(const struct code *code, int32_t local)
{
	for (uint32_t i = 0; i < code->n; i++)
		if (code->instrs[i].op == CODE_RESET &&
		    code->instrs[i].target == local)
			return true;
	return false;
}

/* What takes the place of a return, which was moved. */
static void
add_give(struct splicer *s, const struct part *part, struct code_instr ret)
{
	const struct code_instr *call = part->call;

	if (ret.a >= 0 &&
	    may_be_unset(part->func->code, ret.a - part->locals * CELL))
		add_like(s, &ret, CODE_IS_DEFINED, IR_IS_DEFINED, 0, ret.fail);
	if (call->test && ret.a >= 0)
		add_like(s, &ret, CODE_NOT_FALSE, IR_NOT_FALSE, 0, AT_FAILED);
	if (call->test && ret.a < 0 &&
	    s->constants.items[~(ret.a / CELL)].tag == VALUE_FALSE)
		add_like(s, &ret, CODE_JUMP, IR_BREAK, 0, AT_FAILED);
	else
		add_like(s, &ret, CODE_GIVE, IR_ASSIGN, call->target, AT_BEHIND);
}

static void add_part(struct splicer *s, const struct part *part,
    const bool *chosen);

/* The rule that an instruction of the part calls. */
static void
add_rule(struct splicer *s, const struct part *part,
    const struct code_instr *call)
{
	const struct ir_func *rule = call->stmt->func;
	const struct part inner = { rule,
		part->locals + (int32_t)part->func->code->n_locals,
		(int32_t)s->constants.n, call, part->depth + 1 };

	for (uint32_t i = 0; i < rule->n_constants; i++)
		vec_push(&s->constants, rule->constants[i]);
	s->draft.n_locals = MAX(s->draft.n_locals,
	    (uint32_t)inner.locals + rule->code->n_locals);
	s->steps += rule->code->steps;
	add_part(s, &inner, NULL);
}

/* The instructions from `from` on are of one of the part's, and go on at others of the
 * part, whose places are known now. Those of a rule know theirs, but for its ends. */
static void
place_jumps(struct splicer *s, uint32_t from, uint32_t to,
    const struct code_instr *call, const int32_t *places)
{
	for (uint32_t i = from; i < to; i++) {
		struct code_instr *in = &s->draft.instrs.items[i];

		if (call != NULL && in->fail < 0)
			in->fail = in->fail == AT_BEHIND ? (int32_t)to :
							   places[call->fail];
		else if (call == NULL && in->fail >= 0)
			in->fail = places[in->fail];
		if (call == NULL && code_skips(in))
			in->n = places[in->n];
	}
}

/* `chosen`: which of its calls are spliced; NULL = all. Recursion ends at
 * CODE_SPLICE_DEPTH. */
static void
add_part(struct splicer *s, const struct part *part, const bool *chosen)
{
	const struct code *code = part->func->code;
	struct code_instr own[SPLICE_INSTRS_MAX];
	int32_t places[SPLICE_INSTRS_MAX + 1];
	bool calls[SPLICE_INSTRS_MAX];

	for (uint32_t i = 0; i < code->n; i++) {
		struct code_instr *in = &own[i];

		places[i] = (int32_t)s->draft.instrs.n;
		*in = draft_instr(code, i);
		calls[i] = chosen != NULL ? chosen[i] : in->op == CODE_RULE;
		if (part->call != NULL)
			move_instr(s, part, in);
		if (calls[i])
			add_rule(s, part, in);
		else if (part->call != NULL && in->op == CODE_RETURN)
			add_give(s, part, *in);
		else if (part->call != NULL && in->op == CODE_END)
			add_like(s, in, CODE_JUMP, IR_BREAK, 0, AT_FAILED);
		else
			vec_push(&s->draft.instrs, *in);
	}
	places[code->n] = (int32_t)s->draft.instrs.n;
	for (uint32_t i = 0; i < code->n; i++)
		place_jumps(s, (uint32_t)places[i], (uint32_t)places[i + 1],
		    calls[i] ? &own[i] : NULL, places);
}

/* -- functions ------------------------------------------------------------- */

static void
splice_func(struct splicer *s, struct ir_func *func, const bool *chosen)
{
	struct code *codes = arena_array(s->arena, 2, sizeof(*codes));
	struct code *spliced = codes + 1;

	s->draft.instrs.n = s->constants.n = 0;
	s->draft.n_locals = func->code->n_locals;
	s->steps = func->code->steps;
	for (uint32_t i = 0; i < func->n_constants; i++)
		vec_push(&s->constants, func->constants[i]);
	add_part(s, &(struct part){ .func = func }, chosen);
	func->constants = arena_memdup(s->arena, s->constants.items,
	    s->constants.n * sizeof(*s->constants.items));
	codes[0] = *spliced = *func->code;
	codes[0].spliced = spliced->spliced = spliced;
	spliced->steps = (uint8_t)MIN(s->steps, (uint32_t)CODE_STEPS_MAX);
	spliced->constants = code_turn(s->arena, func->constants,
	    s->constants.n);
	spliced->n_constants = (uint32_t)s->constants.n;
	draft_finish(&s->draft, s->arena, spliced);
	func->code = codes;
}

void
splice_all(struct ir_program *program, struct arena *arena)
{
	struct splicer s = { .arena = arena,
		.callers = mem_calloc(program->n_funcs + 1, sizeof(uint32_t)) };
	bool chosen[SPLICE_INSTRS_MAX];

	for (size_t i = 0; i < program->n_funcs; i++) {
		const struct code *code = program->funcs[i]->code;

		for (uint32_t k = 0; code != NULL && k < code->n; k++)
			if (code->instrs[k].op == CODE_RULE)
				s.callers[code->instrs[k].stmt->func->id]++;
	}
	for (size_t i = 0; i < program->n_funcs; i++)
		if (choose_calls(&s, program->funcs[i], chosen))
			splice_func(&s, program->funcs[i], chosen);
	mem_free(s.callers);
	vec_fini(&s.draft.instrs);
	vec_fini(&s.constants);
}
