/* The byte code as text: an instruction a line, then where it goes on if it
 * fails, the statement that it was made of, and the source of that.
 *
 *	rule data.shop.allow args=0 locals=2 steps=1
 *	   0 field       -> 3 input ("user") -> L1    # shop.rego:5  input.user ==
 *	   1 is_text     -> 3 equal L1 "ada"
 *	   2 return      -> 3 return true
 *	   3 end */
#include <ctype.h>
#include <stdio.h>

#include "rego/bytecode/leaf.h"
#include "value/projection.h"

enum { PRINT_COLUMN = 72 }; /* where the source begins */

static const char *const names[] = {
#define X(name, text) #name,
#include "rego/bytecode/opcode.def"
#undef X
};

/* Can it go on elsewhere than at the next one? */
static bool
jumps(const struct code_instr *instr)
{
	switch ((enum code_op)instr->op) {
	case CODE_END:
	case CODE_CHOOSE: /* it says where to by itself */
	case CODE_OTHER:
	case CODE_NEAR_ROUND:
	case CODE_ROW:
	case CODE_RESET:
	case CODE_ASSIGN:
	case CODE_ASSIGN_ONCE:
	case CODE_MAKE_ARRAY:
	case CODE_MAKE_OBJECT:
	case CODE_BEGIN:
	case CODE_APPEND:
	case CODE_INSERT:
	case CODE_FINISH:
		return false;
	default:
		return true;
	}
}

/* "L1 * L2 / L4 -> L6" */
static void
print_product(const struct ir_func *func, const struct code_instr *instr,
    struct buf *out)
{
	for (unsigned i = 0; i < instr->stmt->n_args; i++) {
		buf_add_c(out, i == 0 ? "" : i < instr->count ? " * " : " / ");
		ir_print_operand(func, instr->stmt->args[i], out);
	}
	buf_printf(out, " -> L%d", (int)instr->stmt->target);
}

static void
end_line(struct buf *out)
{
	while (out->data[out->len - 1] == ' ')
		out->len--;
	buf_add_byte(out, '\n');
}

static void
print_instr(const struct ir_func *func, uint32_t i,
    const struct ast_loc **shown, struct buf *out)
{
	const struct code_instr *instr = &func->code->spliced->instrs[i];
	char name[16], to[16] = "";
	size_t begin = out->len, n = 0;

	for (const char *c = names[instr->op]; *c != '\0'; c++)
		name[n++] = (char)tolower((unsigned char)*c);
	name[n] = '\0';
	if (jumps(instr))
		snprintf(to, sizeof(to), "-> %u", code_fails_to(instr, i));
	buf_printf(out, "%4u %-12s %-6s ", i, name, to);
	if (instr->stmt->op != IR_BLOCK && instr->op != CODE_JUMP &&
	    instr->op != CODE_TURN) {
		if (instr->op == CODE_NEAR_ROUND || instr->op == CODE_NEAR_COMPARE)
			print_product(func, instr, out);
		else
			ir_print_stmt(func, instr->stmt, out);
		if (instr->test)
			buf_add_c(out, ", not false");
		if (code_skips(instr) && instr->op != CODE_PLAIN)
			buf_printf(out, ", on at %u", i + (uint32_t)instr->n);
		ir_print_source(instr->stmt->loc, begin + PRINT_COLUMN, shown,
		    out);
	}
	end_line(out);
}

void
code_print(const struct ir_func *func, struct buf *out)
{
	const struct code *code = func->code == NULL ? NULL : func->code->spliced;
	const struct ast_loc *shown = NULL;

	if (code == NULL)
		return;
	buf_printf(out, "%s %s args=%u locals=%u steps=%u\n",
	    ir_kind_name(func->kind), func->name, func->n_args,
	    code->n_locals, code->steps);
	for (uint32_t i = 0; i < code->n; i++)
		print_instr(func, i, &shown, out);
}

/* -- straight rules -------------------------------------------------------- */

/* Recursion ends at IR_PATH_MAX. */
static void
print_slot(const struct ir_program *program, unsigned slot, struct buf *out)
{
	if (slot == VALUE_NO_SLOT) {
		buf_add_c(out, "input");
		return;
	}
	print_slot(program, program->inputs.items[slot - 1].parent, out);
	buf_add_byte(out, '[');
	value_to_rego(program->inputs.items[slot - 1].key, out);
	buf_add_byte(out, ']');
}

static void
print_straight_operand(const struct straight *straight, struct straight_operand operand,
    struct buf *out)
{
	unsigned number = straight_number(operand.at);

	buf_add_byte(out, ' ');
	if (operand.base == STRAIGHT_LOCAL)
		buf_printf(out, "L%u", number);
	else if (operand.base == STRAIGHT_SLOT)
		print_slot(straight->program, number, out);
	else if (value_defined(straight->constants[number]))
		value_to_rego(straight->constants[number], out);
	else
		buf_add_c(out, "undefined");
}

void
straight_print(const struct straight *straight, struct buf *out)
{
	static const char *const straight_names[] = {
#define X(NAME, name, reads, text) #name,
#include "rego/bytecode/leaf.def"
#undef X
	};

	buf_add_c(out, "straight\n");
	for (uint32_t i = 0; i < straight->n; i++) {
		const struct straight_instr *in = &straight->instrs[i];
		struct straight_operand pair[2];
		unsigned n;
		const struct straight_operand *reads = straight_reads(in, pair, &n);

		if (!straight_jumps(in)) {
			buf_printf(out, "%4u %s\n", i, straight_names[in->op]);
			continue;
		}
		buf_printf(out, "%4u %-12s -> %-3u", i, straight_names[in->op], in->fail);
		for (unsigned k = 0; k < n; k++)
			print_straight_operand(straight, reads[k], out);
		if (in->op == STRAIGHT_TEXT || in->op == STRAIGHT_OTHER_TEXT)
			print_straight_operand(straight, in->b, out);
		if (straight_writes(in))
			buf_printf(out, " -> L%u", straight_number(in->target));
		end_line(out);
	}
}
