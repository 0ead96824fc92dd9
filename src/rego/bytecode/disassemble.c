/* The bytecode disassembler. Each line shows an instruction, its failure
 * target, its IR statement and its source:
 *
 *   rule data.shop.allow args=0 locals=2 steps=1
 *      0 field       -> 3 input ("user") -> L1    # shop.rego:5  input.user ==
 *      1 is_text     -> 3 equal L1 "ada"
 *      2 return      -> 3 return true
 *      3 end */
#include <ctype.h>
#include <stdio.h>

#include "rego/bytecode/bytecode.h"

enum { PRINT_COLUMN = 72 }; /* The column of the source text. */

static const char *const names[] = {
#define X(name, text) #name,
#include "rego/bytecode/opcode.def"
#undef X
};

/* Returns true if the instruction uses its failure target. */
static bool
jumps(const struct code_instr *instr)
{
	switch ((enum code_op)instr->op) {
	case CODE_END:
	case CODE_CHOOSE: /* The index determines the target. */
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

/* Appends a product, such as "L1 * L2 / L4 -> L6". */
static void
print_product(const struct ir_func *func, const struct code_instr *instr, struct buf *out)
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
print_instr(const struct ir_func *func, uint32_t i, const struct ast_loc **shown, struct buf *out)
{
	const struct code_instr *instr = &func->code->inlined->instrs[i];
	char name[16], to[16] = "";
	size_t begin = out->len, n = 0;

	for (const char *c = names[instr->op]; *c != '\0'; c++)
		name[n++] = (char)tolower((unsigned char)*c);
	name[n] = '\0';
	if (jumps(instr))
		snprintf(to, sizeof(to), "-> %u", code_fails_to(instr, i));
	buf_printf(out, "%4u %-12s %-6s ", i, name, to);
	if (instr->stmt->op != IR_BLOCK && instr->op != CODE_JUMP && instr->op != CODE_TURN) {
		if (instr->op == CODE_NEAR_ROUND || instr->op == CODE_NEAR_COMPARE)
			print_product(func, instr, out);
		else
			ir_print_stmt(func, instr->stmt, out);
		if (instr->test)
			buf_add_c(out, ", not false");
		if (code_skips(instr) && instr->op != CODE_PLAIN)
			buf_printf(out, ", skip to %u", i + (uint32_t)instr->n);
		ir_print_source(instr->stmt->loc, begin + PRINT_COLUMN, shown, out);
	}
	end_line(out);
}

void
code_print(const struct ir_func *func, struct buf *out)
{
	const struct code *code = func->code == NULL ? NULL : func->code->inlined;
	const struct ast_loc *shown = NULL;

	if (code == NULL)
		return;
	buf_printf(out, "%s %s args=%u locals=%u steps=%u\n", ir_kind_name(func->kind), func->name,
	    func->n_args, code->n_locals, code->steps);
	for (uint32_t i = 0; i < code->n; i++)
		print_instr(func, i, &shown, out);
}
