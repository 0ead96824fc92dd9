/* Inlines short rules into their callers.
 *
 * Calling and memoizing a rule costs about three instructions, and most rules
 * have few more. A rule that only reads, compares and computes can be evaluated
 * twice without any observable effect. Its locals and constants are appended to
 * the caller's, and each return becomes an assignment and a jump.
 *
 * To limit code growth, only rules with few callers are inlined, and never
 * inside loops or functions, where memoization is cheaper. */
#include "rego/bytecode/peephole.h"

enum {
	INLINE_CALLERS_MAX = 2, /* Callers of an inlined rule. */
	INLINE_INSTRS_MAX = 128, /* Bounds a function's own and its added instructions. */
	INLINE_NEVER = INLINE_INSTRS_MAX + 1,
	CELL = sizeof(struct value),
};

struct inliner {
	struct arena *arena;
	uint32_t *callers; /* Call counts per function. */
	struct draft draft;
	VEC(struct value) constants;
	uint32_t steps;
};

/* A function that is being copied into the draft. */
struct part {
	const struct ir_func *func;
	int32_t locals, constants; /* The offsets of its locals and constants. */
	/* The call that it replaces; NULL for the caller itself. */
	const struct code_instr *call;
	unsigned depth;
};

/* Placeholder jump targets for the two exits of an inlined rule. */
enum { AT_SUCCEEDED = -1, AT_FAILED = -2 };

/* Inlining heuristics */

/* Returns the instruction count of a rule including its callees, or at least
 * INLINE_NEVER if it cannot be inlined. CODE_INLINE_DEPTH bounds the recursion. */
static uint32_t
inlined_size(const struct inliner *s, const struct ir_func *rule, unsigned depth)
{
	const struct code *code = rule->code;
	uint32_t size = code->n;

	if (depth > CODE_INLINE_DEPTH || rule->kind != IR_COMPLETE ||
	    s->callers[rule->id] > INLINE_CALLERS_MAX)
		return INLINE_NEVER;
	for (uint32_t i = 0; i < code->n && size < INLINE_NEVER; i++)
		switch ((enum code_op)code->instrs[i].op) {
		case CODE_RULE:
			size += inlined_size(s, code->instrs[i].stmt->func, depth + 1);
			break;
		case CODE_PLAIN:
		case CODE_ASSIGN_ONCE: /* A conflict is reported by rerunning its function. */
		case CODE_CHOOSE:
		case CODE_SCAN:
		case CODE_CALL:
		case CODE_BUILTIN:
			return INLINE_NEVER;
		default:
			break;
		}
	return size;
}

/* Marks the calls of a function that are inlined. Returns false if there are none. */
static bool
choose_calls(const struct inliner *s, const struct ir_func *func, bool *ret)
{
	const struct code *code = func->code;
	uint32_t room = INLINE_INSTRS_MAX, loops = 0;

	if (code == NULL || func->n_args > 0 || code->index != NULL || code->n > INLINE_INSTRS_MAX)
		return false;
	for (uint32_t i = 0; i < code->n; i++) {
		const struct code_instr *in = &code->instrs[i];
		uint32_t size = in->op == CODE_RULE && loops == 0 ?
		    inlined_size(s, in->stmt->func, 1) :
		    INLINE_NEVER;

		loops += in->op == CODE_SCAN;
		loops -= in->op == CODE_TURN;
		ret[i] = size <= room;
		room -= ret[i] ? size : 0;
	}
	return room < INLINE_INSTRS_MAX;
}

/* Operand relocation */

static ir_operand
relocate(const struct part *part, ir_operand operand)
{
	return ir_is_constant(operand) ? operand - part->constants : operand + part->locals;
}

static const struct ir_stmt *
relocate_stmt(struct inliner *s, const struct part *part, const struct ir_stmt *stmt)
{
	struct ir_stmt *copy = arena_memdup(s->arena, stmt, sizeof(*stmt));
	ir_operand *args = arena_array(s->arena, stmt->n_args, sizeof(*args));

	for (unsigned i = 0; i < stmt->n_args; i++)
		args[i] = relocate(part, stmt->args[i]);
	copy->args = args;
	copy->target = relocate(part, stmt->target);
	copy->a = relocate(part, stmt->a);
	copy->b = relocate(part, stmt->b);
	return copy;
}

static void
relocate_instr(struct inliner *s, const struct part *part, struct code_instr *in)
{
	in->target = relocate(part, in->target / CELL) * CELL;
	if (in->op != CODE_INPUT) /* The inline cache index of INPUT is not relocated. */
		in->a = relocate(part, in->a / CELL) * CELL;
	in->b = relocate(part, in->b / CELL) * CELL;
	in->stmt = relocate_stmt(s, part, in->stmt);
}

/* Instructions */

/* Adds an instruction that takes the operand of a return. */
static void
add_for_return(struct inliner *s, const struct code_instr *ret, enum code_op op, enum ir_op ir,
    int32_t target, int32_t fail)
{
	struct ir_stmt *stmt = arena_memdup(s->arena, ret->stmt, sizeof(*stmt));

	stmt->op = (uint8_t)ir;
	stmt->target = target / CELL;
	vec_push(&s->draft.instrs,
	    ((struct code_instr){
		.op = (uint8_t)op, .target = target, .a = ret->a, .fail = fail, .stmt = stmt }));
}

static bool
may_be_unset(const struct code *code, int32_t local)
{
	for (uint32_t i = 0; i < code->n; i++)
		if (code->instrs[i].op == CODE_RESET && code->instrs[i].target == local)
			return true;
	return false;
}

/* Adds the instructions that replace a relocated return. */
static void
add_inlined_return(struct inliner *s, const struct part *part, struct code_instr ret)
{
	const struct code_instr *call = part->call;

	if (ret.a >= 0 && may_be_unset(part->func->code, ret.a - part->locals * CELL))
		add_for_return(s, &ret, CODE_IS_DEFINED, IR_IS_DEFINED, 0, ret.fail);
	if (call->test && ret.a >= 0)
		add_for_return(s, &ret, CODE_NOT_FALSE, IR_NOT_FALSE, 0, AT_FAILED);
	if (call->test && ret.a < 0 && s->constants.items[~(ret.a / CELL)].tag == VALUE_FALSE)
		add_for_return(s, &ret, CODE_JUMP, IR_BREAK, 0, AT_FAILED);
	else
		add_for_return(s, &ret, CODE_GIVE, IR_ASSIGN, call->target, AT_SUCCEEDED);
}

static void add_part(struct inliner *s, const struct part *part, const bool *chosen);

/* Inlines the rule that an instruction of `part` calls. */
static void
add_rule(struct inliner *s, const struct part *part, const struct code_instr *call)
{
	const struct ir_func *rule = call->stmt->func;
	const struct part inner = { rule, part->locals + (int32_t)part->func->code->n_locals,
		(int32_t)s->constants.n, call, part->depth + 1 };

	for (uint32_t i = 0; i < rule->n_constants; i++)
		vec_push(&s->constants, rule->constants[i]);
	s->draft.n_locals = MAX(s->draft.n_locals, (uint32_t)inner.locals + rule->code->n_locals);
	s->steps += rule->code->steps;
	add_part(s, &inner, NULL);
}

/* Resolves the jumps of the instructions from `from` to `to`, which replace one
 * original instruction. In an inlined rule, only the exits remain unresolved. */
static void
resolve_jumps(struct inliner *s, uint32_t from, uint32_t to, const struct code_instr *call,
    const int32_t *positions)
{
	for (uint32_t i = from; i < to; i++) {
		struct code_instr *in = &s->draft.instrs.items[i];

		if (call != NULL && in->fail < 0)
			in->fail = in->fail == AT_SUCCEEDED ? (int32_t)to : positions[call->fail];
		else if (call == NULL && in->fail >= 0)
			in->fail = positions[in->fail];
		if (call == NULL && code_skips(in))
			in->n = positions[in->n];
	}
}

/* Copies a function into the draft. `chosen` marks the calls to inline, or is
 * NULL for all. CODE_INLINE_DEPTH bounds the recursion. */
static void
add_part(struct inliner *s, const struct part *part, const bool *chosen)
{
	const struct code *code = part->func->code;
	struct code_instr own[INLINE_INSTRS_MAX];
	int32_t positions[INLINE_INSTRS_MAX + 1];
	bool calls[INLINE_INSTRS_MAX];

	for (uint32_t i = 0; i < code->n; i++) {
		struct code_instr *in = &own[i];

		positions[i] = (int32_t)s->draft.instrs.n;
		*in = draft_instr(code, i);
		calls[i] = chosen != NULL ? chosen[i] : in->op == CODE_RULE;
		if (part->call != NULL)
			relocate_instr(s, part, in);
		if (calls[i])
			add_rule(s, part, in);
		else if (part->call != NULL && in->op == CODE_RETURN)
			add_inlined_return(s, part, *in);
		else if (part->call != NULL && in->op == CODE_END)
			add_for_return(s, in, CODE_JUMP, IR_BREAK, 0, AT_FAILED);
		else
			vec_push(&s->draft.instrs, *in);
	}
	positions[code->n] = (int32_t)s->draft.instrs.n;
	for (uint32_t i = 0; i < code->n; i++)
		resolve_jumps(s, (uint32_t)positions[i], (uint32_t)positions[i + 1],
		    calls[i] ? &own[i] : NULL, positions);
}

/* Functions */

static void
inline_into_func(struct inliner *s, struct ir_func *func, const bool *chosen)
{
	struct code *codes = arena_array(s->arena, 2, sizeof(*codes));
	struct code *inlined = codes + 1;

	s->draft.instrs.n = s->constants.n = 0;
	s->draft.n_locals = func->code->n_locals;
	s->steps = func->code->steps;
	for (uint32_t i = 0; i < func->n_constants; i++)
		vec_push(&s->constants, func->constants[i]);
	add_part(s, &(struct part){ .func = func }, chosen);
	func->constants = arena_memdup(s->arena, s->constants.items,
	    s->constants.n * sizeof(*s->constants.items));
	codes[0] = *inlined = *func->code;
	codes[0].inlined = inlined->inlined = inlined;
	inlined->steps = (uint8_t)MIN(s->steps, (uint32_t)CODE_STEPS_MAX);
	inlined->constants = code_reverse_constants(s->arena, func->constants, s->constants.n);
	inlined->n_constants = (uint32_t)s->constants.n;
	draft_finish(&s->draft, s->arena, inlined);
	func->code = codes;
}

void
inline_rules_all(struct ir_program *program, struct arena *arena)
{
	struct inliner s = { .arena = arena,
		.callers = mem_calloc(program->n_funcs + 1, sizeof(uint32_t)) };
	bool chosen[INLINE_INSTRS_MAX];

	for (size_t i = 0; i < program->n_funcs; i++) {
		const struct code *code = program->funcs[i]->code;

		for (uint32_t k = 0; code != NULL && k < code->n; k++)
			if (code->instrs[k].op == CODE_RULE)
				s.callers[code->instrs[k].stmt->func->id]++;
	}
	for (size_t i = 0; i < program->n_funcs; i++)
		if (choose_calls(&s, program->funcs[i], chosen))
			inline_into_func(&s, program->funcs[i], chosen);
	mem_free(s.callers);
	vec_fini(&s.draft.instrs);
	vec_fini(&s.constants);
}
