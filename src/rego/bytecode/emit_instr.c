/* Instructions in C. Each writes its target, or goes on where it fails. */
#include "rego/bytecode/emit_inner.h"
#include "rego/bytecode/index.h"

/* -- operands ------------------------------------------------------------- */

static void
write_operand(struct emitter *e, ir_operand operand)
{
	if (ir_is_constant(operand)) {
		e->constants[~operand] = true;
		buf_printf(&e->body, "k%u_%d", e->func->id, (int)~operand);
	} else {
		e->read[operand] = true;
		buf_printf(&e->body, "l%d", (int)operand);
	}
}

/* "l5 = " */
static void
begin_target(struct emitter *e, const struct code_instr *in)
{
	ir_operand target = code_operand(in->target);

	e->written[target] = true;
	buf_printf(&e->body, "\tl%d = ", (int)target);
}

static uint32_t
number_of(const struct emitter *e, const struct code_instr *in)
{
	return (uint32_t)(in - e->code->instrs);
}

static void
write_label(struct emitter *e, uint32_t at)
{
	e->labels[at] = true;
	buf_printf(&e->body, "at_%u", at);
}

/* Where it goes on if it fails. */
static void
write_fail(struct emitter *e, const struct code_instr *in)
{
	write_label(e, code_fails_to(in, number_of(e, in)));
}

/* The target has its value, or there is none. */
static void
write_some(struct emitter *e, const struct code_instr *in, bool test)
{
	ir_operand target = code_operand(in->target);

	e->read[target] = true;
	buf_printf(&e->body, "\t%s(l%d, ",
	    test ? "REGENT_HOLDS" : "REGENT_SOME", (int)target);
	write_fail(e, in);
	buf_add_c(&e->body, ");\n");
}

static void
end_target(struct emitter *e, const struct code_instr *in, bool test)
{
	buf_add_c(&e->body, ";\n");
	write_some(e, in, test);
}

static void
write_list(struct emitter *e, const ir_operand *args, size_t n)
{
	if (n == 0) {
		buf_add_c(&e->body, "NULL");
		return;
	}
	buf_add_c(&e->body, "(const struct regent_cell[]){ ");
	for (size_t i = 0; i < n; i++) {
		write_operand(e, args[i]);
		buf_add_c(&e->body, i + 1 < n ? ", " : " }");
	}
}

/* The call by which the library runs the instruction. */
static void
write_step(struct emitter *e, const struct code_instr *in,
    const ir_operand *args, size_t n)
{
	buf_printf(&e->body, "run->calls->step(run, %u, %u, ", e->func->id,
	    number_of(e, in));
	write_list(e, args, n);
	buf_add_byte(&e->body, ')');
}

static void
write_pair(struct emitter *e, const struct code_instr *in)
{
	write_operand(e, code_operand(in->a));
	buf_add_c(&e->body, ", ");
	write_operand(e, code_operand(in->b));
}

/* A function of the header, with what it needs to leave the rest to the library. */
static void
write_builtin(struct emitter *e, const struct code_instr *in, const char *name,
    int how)
{
	buf_printf(&e->body, "%s(run, %u, %u, ", name, e->func->id,
	    number_of(e, in));
	if (how >= 0)
		buf_printf(&e->body, "%d, ", how);
	write_pair(e, in);
	buf_add_byte(&e->body, ')');
}

/* -- instructions --------------------------------------------------------- */

static void
write_get(struct emitter *e, ir_operand of, ir_operand key, int32_t place)
{
	buf_add_c(&e->body, "regent_get(run, ");
	write_operand(e, of);
	buf_add_c(&e->body, ", ");
	write_operand(e, key);
	buf_printf(&e->body, ", %d)", (int)place);
}

/* What the input has under a path, key by key. */
static void
emit_input(struct emitter *e, const struct code_instr *in)
{
	const struct ir_stmt *stmt = in->stmt;
	int32_t place = in->op == CODE_INPUT ? in->a : in->n;
	ir_operand target = code_operand(in->target);

	if (stmt->n_args == 0) {
		begin_target(e, in);
		buf_add_c(&e->body, "*run->input");
		end_target(e, in, false);
		return;
	}
	e->read[target] = true;
	buf_printf(&e->body, "\tif (!regent_slot(run, %u, &l%d)) {\n", in->count,
	    (int)target);
	buf_printf(&e->body, "\tREGENT_FIELD(l%d, ", (int)target);
	write_operand(e, stmt->args[0]);
	buf_printf(&e->body, ", %d, ", (int)place);
	write_fail(e, in);
	buf_add_c(&e->body, ");\n");
	for (unsigned i = 1; i < stmt->n_args; i++) {
		begin_target(e, in);
		write_get(e, target, stmt->args[i], place + (int32_t)i);
		end_target(e, in, false);
	}
	buf_add_c(&e->body, "\t}\n");
}

static void
emit_call(struct emitter *e, const struct code_instr *in)
{
	const struct ir_func *func = in->stmt->func;
	bool known = e->marked[func->id];

	begin_target(e, in);
	if (known && in->op == CODE_RULE) {
		buf_printf(&e->body, "regent_value_of(run, %u, %u, rule_%u)",
		    func->id, func->code->spliced->steps, func->id);
	} else {
		if (known && func->code->brief)
			buf_printf(&e->body,
			    "regent_call(run, %u, %u, rule_%u, ", func->id,
			    func->code->spliced->steps, func->id);
		else
			buf_printf(&e->body, "run->calls->call(run, %u, ",
			    func->id);
		write_list(e, in->stmt->args, in->stmt->n_args);
		buf_add_byte(&e->body, ')');
	}
	end_target(e, in, in->test);
}

static void
write_element(struct emitter *e, const struct code_instr *in)
{
	ir_operand state = code_operand(in->n), item = code_operand(in->b);

	e->loops[state] = true;
	if (in->how) {
		begin_target(e, in);
		buf_printf(&e->body, "regent_key(s%d, i%d);\n", (int)state,
		    (int)state);
	}
	e->written[item] = true;
	buf_printf(&e->body, "\tl%d = regent_item(s%d, i%d);\n", (int)item,
	    (int)state, (int)state);
}

static void
emit_loop(struct emitter *e, const struct code_instr *in)
{
	int state = (int)code_operand(in->n);

	if (in->op == CODE_SCAN) {
		buf_printf(&e->body, "\ts%d = ", state);
		write_operand(e, code_operand(in->a));
		buf_printf(&e->body,
		    ";\n\ti%d = 0;\n"
		    "\tif (regent_tag(s%d) < REGENT_CELL_ARRAY || regent_len(s%d) == 0)\n"
		    "\t\tgoto ",
		    state, state, state);
		write_fail(e, in);
		buf_add_c(&e->body, ";\n");
		write_element(e, in);
		return;
	}
	buf_printf(&e->body,
	    "\tif (!regent_steps(run, %u))\n"
	    "\t\treturn REGENT_TAG(REGENT_CELL_HALT);\n"
	    "\tif (++i%d < regent_len(s%d)) {\n",
	    in->count, state, state);
	write_element(e, in);
	buf_add_c(&e->body, "\t\tgoto ");
	write_fail(e, in);
	buf_add_c(&e->body, ";\n\t}\n");
}

/* The choice of rules; those that did not hold come back to `other`. */
static void
emit_choose_rule(struct emitter *e, const struct code_instr *in)
{
	const struct code_index *index = e->code->index;

	if (in->op == CODE_OTHER) {
		buf_add_c(&e->body, "\tgoto other;\n");
		return;
	}
	buf_printf(&e->body, "\trun->calls->choose(run, %u, %u, ", e->func->id,
	    number_of(e, in));
	if (in->how)
		write_operand(e, code_operand(in->a));
	else
		buf_add_c(&e->body, "REGENT_TAG(REGENT_CELL_NONE)");
	buf_add_c(&e->body,
	    ", &lists);\nother:\n\tif (!regent_steps(run, 1))\n"
	    "\t\treturn REGENT_TAG(REGENT_CELL_HALT);\n"
	    "\tswitch (run->calls->next(&lists)) {\n");
	for (uint32_t i = 0; i <= index->n; i++) {
		if (i < index->n)
			buf_printf(&e->body, "\tcase %u:\n\t\tgoto ", i);
		else
			buf_add_c(&e->body, "\tdefault:\n\t\tgoto ");
		write_label(e, (uint32_t)index->places[i]);
		buf_add_c(&e->body, ";\n");
	}
	buf_add_c(&e->body, "\t}\n");
}

/* -- short cuts ----------------------------------------------------------- */

/* The end of a block in which the target has got its value. */
static void
write_skip(struct emitter *e, const struct code_instr *in)
{
	if (in->test) {
		e->read[code_operand(in->target)] = true;
		buf_printf(&e->body,
		    "\t\tif (regent_tag(l%d) == REGENT_CELL_FALSE)\n"
		    "\t\t\tgoto ",
		    (int)code_operand(in->target));
		write_fail(e, in);
		buf_add_c(&e->body, ";\n");
	}
	buf_add_c(&e->body, "\t\tgoto ");
	write_label(e, number_of(e, in) + (uint32_t)in->n);
	buf_add_c(&e->body, ";\n\t}\n");
}

static void
emit_extreme(struct emitter *e, const struct code_instr *in)
{
	const struct ir_stmt *stmt = in->stmt;

	begin_target(e, in);
	if (in->op == CODE_EITHER) {
		buf_printf(&e->body, "regent_either(run, %d, ", in->how);
		write_pair(e, in);
	} else {
		buf_printf(&e->body, "regent_extreme(run, %d, ", in->how);
		write_list(e, stmt->args, stmt->n_args);
		buf_printf(&e->body, ", %u", stmt->n_args);
	}
	buf_printf(&e->body, ");\n\tif (regent_tag(l%d) != REGENT_CELL_NONE) {\n",
	    (int)code_operand(in->target));
	e->read[code_operand(in->target)] = true;
	write_skip(e, in);
}

static void
write_product(struct emitter *e, const char *name, const ir_operand *factors,
    unsigned n)
{
	buf_printf(&e->body, "\t%s = 1", name);
	for (unsigned i = 0; i < n; i++) {
		buf_add_c(&e->body, " * regent_factor(");
		write_operand(e, factors[i]);
		buf_add_byte(&e->body, ')');
	}
	buf_add_c(&e->body, ";\n");
}

static void
emit_near(struct emitter *e, const struct code_instr *in)
{
	const struct ir_stmt *stmt = in->stmt;

	buf_add_c(&e->body, "\t{\n");
	write_product(e, "double above", stmt->args, in->count);
	write_product(e, "double below", stmt->args + in->count,
	    stmt->n_args - in->count);
	if (in->op == CODE_NEAR_ROUND) {
		buf_printf(&e->body, "\tint64_t whole;\n\n"
		    "\tif (regent_round(%u, above / below, &whole)) {\n\t",
		    in->how);
		begin_target(e, in);
		buf_add_c(&e->body, "regent_int(whole);\n");
	} else {
		buf_add_c(&e->body, "\n\tif (regent_apart(above, below)) {\n\t");
		begin_target(e, in);
		buf_printf(&e->body, "regent_bool((%u & (above < below ? %d : %d)) "
		    "!= 0);\n", in->how, CODE_LESS, CODE_MORE);
	}
	write_skip(e, in);
	buf_add_c(&e->body, "\t}\n");
}

/* -- all others ----------------------------------------------------------- */

static bool
is_text(const struct emitter *e, int32_t bytes)
{
	return bytes < 0 &&
	    e->func->constants[~code_operand(bytes)].tag == VALUE_STRING;
}

/* Is it compared with a string of the policy? That is all that compilers need to see
 * then. */
static bool
has_text(const struct emitter *e, const struct code_instr *in)
{
	return is_text(e, in->a) || is_text(e, in->b);
}

static void
write_is_text(struct emitter *e, const struct code_instr *in)
{
	bool first = is_text(e, in->a);

	buf_add_c(&e->body, "regent_is_text(");
	write_operand(e, code_operand(first ? in->b : in->a));
	buf_add_c(&e->body, ", ");
	write_operand(e, code_operand(first ? in->a : in->b));
	buf_add_byte(&e->body, ')');
}

static void
write_compare(struct emitter *e, const struct code_instr *in)
{
	if ((in->how != CODE_SAME && in->how != (CODE_LESS | CODE_MORE)) ||
	    !has_text(e, in)) {
		write_builtin(e, in, "regent_compare", in->how);
		return;
	}
	buf_printf(&e->body, "regent_bool(%d == ", in->how == CODE_SAME);
	write_is_text(e, in);
	buf_add_byte(&e->body, ')');
}

/* Is it an array or a set of the policy, of a few strings? */
static bool
are_texts(const struct emitter *e, int32_t bytes)
{
	struct value v = bytes < 0 ? e->func->constants[~code_operand(bytes)] :
				     VALUE_UNDEF;

	if ((v.tag != VALUE_ARRAY && v.tag != VALUE_SET) || v.len > CODE_FEW)
		return false;
	for (uint32_t i = 0; i < v.len; i++)
		if (v.items[i].tag != VALUE_STRING)
			return false;
	return v.len > 0;
}

static void
write_among(struct emitter *e, const struct code_instr *in)
{
	buf_add_c(&e->body, "regent_bool(regent_is_among(");
	write_pair(e, in);
	buf_printf(&e->body, ".of.items, %u))",
	    e->func->constants[~code_operand(in->b)].len);
}

static void
write_make(struct emitter *e, const struct code_instr *in)
{
	const struct ir_stmt *stmt = in->stmt;
	bool few = stmt->n_args > 0 && stmt->n_args <= 2 * CODE_FEW;

	buf_printf(&e->body, "%s(run, %d, ",
	    few ? "regent_make" : "run->calls->make", in->op == CODE_MAKE_OBJECT);
	write_list(e, stmt->args, stmt->n_args);
	buf_printf(&e->body, ", %u", stmt->n_args);
	if (few)
		buf_printf(&e->body, ", %u", stmt->n_args);
	for (unsigned i = 0; few && i < stmt->n_args; i++) {
		buf_add_c(&e->body, " + regent_more_bulk(");
		write_operand(e, stmt->args[i]);
		buf_add_byte(&e->body, ')');
	}
	buf_add_byte(&e->body, ')');
}

/* Any other with a target: by a function of the header, or by the library. */
static void
write_value(struct emitter *e, const struct code_instr *in)
{
	const struct ir_stmt *stmt = in->stmt;
	const ir_operand pair[] = { stmt->a, stmt->b };

	switch ((enum code_op)in->op) {
	case CODE_BOUND:
	case CODE_COMPARE:
		write_compare(e, in);
		break;
	case CODE_ARITH:
		write_builtin(e, in, "regent_arith", in->how);
		break;
	case CODE_AFFIX:
		write_builtin(e, in, "regent_affix", in->how);
		break;
	case CODE_MEMBER:
		if (are_texts(e, in->b))
			write_among(e, in);
		else
			write_builtin(e, in, "regent_member", -1);
		break;
	case CODE_TYPE:
		buf_printf(&e->body, "regent_is_type(%d, %d, ", in->how >> 4,
		    in->how & 15);
		write_operand(e, code_operand(in->a));
		buf_add_byte(&e->body, ')');
		break;
	case CODE_DOT:
		write_get(e, code_operand(in->a), code_operand(in->b), in->n);
		break;
	case CODE_MAKE_ARRAY:
	case CODE_MAKE_OBJECT:
		write_make(e, in);
		break;
	case CODE_DATA_DOT:
		write_step(e, in, pair, 2);
		break;
	case CODE_FINISH:
		write_step(e, in, pair, 1);
		break;
	case CODE_DATA: /* the keys are constants, which the library has */
	case CODE_BEGIN:
		write_step(e, in, NULL, 0);
		break;
	default:
		write_step(e, in, stmt->args, stmt->n_args);
		break;
	}
}

/* "done" is what a step comes to that has no target. */
static void
emit_step(struct emitter *e, const struct code_instr *in)
{
	const struct ir_stmt *stmt = in->stmt;
	const ir_operand args[] = { stmt->target, stmt->a, stmt->b };

	if (in->op == CODE_IS_TEXT) {
		buf_add_c(&e->body, "\tif (!");
		write_is_text(e, in);
		buf_add_c(&e->body, ")\n\t\tgoto ");
		write_fail(e, in);
		buf_add_c(&e->body, ";\n");
		return;
	}
	buf_add_c(&e->body, "\tdone = ");
	if (in->op == CODE_EQUAL) {
		write_builtin(e, in, "regent_equal", -1);
		buf_add_c(&e->body, ";\n\tREGENT_HOLDS(done, ");
		write_fail(e, in);
		buf_add_c(&e->body, ");\n");
		return;
	}
	write_step(e, in, args, in->op == CODE_INSERT ? 3 : 2);
	buf_add_c(&e->body, ";\n\tREGENT_DO(done);\n");
}

/* Goes on elsewhere where the operand's tag is this one, or is not. */
static void
emit_test(struct emitter *e, const struct code_instr *in, const char *tag)
{
	buf_add_c(&e->body, "\tif (regent_tag(");
	write_operand(e, code_operand(in->a));
	buf_printf(&e->body, ") %s)\n\t\tgoto ", tag);
	write_fail(e, in);
	buf_add_c(&e->body, ";\n");
}

static void
emit_return(struct emitter *e, const struct code_instr *in)
{
	if (code_operand(in->a) >= 0)
		emit_test(e, in, "== REGENT_CELL_NONE");
	buf_add_c(&e->body, "\treturn ");
	write_operand(e, code_operand(in->a));
	buf_add_c(&e->body, ";\n");
}

static void
emit_assign(struct emitter *e, const struct code_instr *in)
{
	begin_target(e, in);
	write_operand(e, code_operand(in->a));
	buf_add_c(&e->body, ";\n");
}

static void
emit_jump(struct emitter *e, const struct code_instr *in)
{
	if (in->op == CODE_GIVE)
		emit_assign(e, in);
	buf_add_c(&e->body, "\tgoto ");
	write_fail(e, in);
	buf_add_c(&e->body, ";\n");
}

/* A second value that differs is an error, which the library tells of. */
static void
emit_assign_once(struct emitter *e, const struct code_instr *in)
{
	int target = (int)code_operand(in->target);

	e->read[target] = true;
	buf_printf(&e->body,
	    "\tif (regent_tag(l%d) != REGENT_CELL_NONE &&\n"
	    "\t    run->calls->order(l%d, ",
	    target, target);
	write_operand(e, code_operand(in->a));
	buf_add_c(&e->body,
	    ") != 0)\n"
	    "\t\treturn REGENT_TAG(REGENT_CELL_AGAIN);\n");
	buf_printf(&e->body, "\tif (regent_tag(l%d) == REGENT_CELL_NONE)\n\t", target);
	emit_assign(e, in);
}

void
emit_instr(struct emitter *e, const struct code_instr *in)
{
	switch ((enum code_op)in->op) {
	case CODE_GIVE:
	case CODE_JUMP:
		emit_jump(e, in);
		break;
	case CODE_END:
		buf_add_c(&e->body, "\treturn REGENT_TAG(REGENT_CELL_NONE);\n");
		break;
	case CODE_RETURN:
		emit_return(e, in);
		break;
	case CODE_SCAN:
	case CODE_TURN:
		emit_loop(e, in);
		break;
	case CODE_CHOOSE:
	case CODE_OTHER:
		emit_choose_rule(e, in);
		break;
	case CODE_FIELD_2:
	case CODE_FIELD_4:
	case CODE_FIELD_8:
	case CODE_INPUT:
		emit_input(e, in);
		break;
	case CODE_RULE:
	case CODE_CALL:
		emit_call(e, in);
		break;
	case CODE_EXTREME_OF:
	case CODE_EITHER:
		emit_extreme(e, in);
		break;
	case CODE_NEAR_ROUND:
	case CODE_NEAR_COMPARE:
		emit_near(e, in);
		break;
	case CODE_EQUAL:
	case CODE_IS_TEXT:
	case CODE_APPEND:
	case CODE_INSERT:
		emit_step(e, in);
		break;
	case CODE_NOT_FALSE:
		emit_test(e, in, "== REGENT_CELL_FALSE");
		break;
	case CODE_IS_DEFINED:
		emit_test(e, in, "== REGENT_CELL_NONE");
		break;
	case CODE_IS_UNDEFINED:
		emit_test(e, in, "!= REGENT_CELL_NONE");
		break;
	case CODE_RESET:
		begin_target(e, in);
		buf_add_c(&e->body, "REGENT_TAG(REGENT_CELL_NONE);\n");
		break;
	case CODE_ASSIGN_ONCE:
		emit_assign_once(e, in);
		break;
	case CODE_ASSIGN:
		emit_assign(e, in);
		break;
	default:
		begin_target(e, in);
		write_value(e, in);
		end_target(e, in, in->test);
		break;
	}
}
