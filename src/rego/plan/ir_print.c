/* Prints the IR as text, with one line per statement and indented blocks. The
 * source of each statement is shown on request:
 *
 *   rule data.shop.allow args=0 locals=3
 *     block
 *       input -> L1            # shop.rego:5  input.user == "ada"
 *       dot L1 "user" -> L2
 *       equal L2 "ada"
 *       return true
 *
 * L1 is a local, and all other operands are constants. A source line appears
 * beside the first statement that it produced. */
#include "rego/plan/ir.h"

#include <ctype.h>

enum {
	PRINT_COLUMN = 48, /* The column of the source text. */
	PRINT_SOURCE_MAX = 60, /* Bytes of source that are shown. */
};

struct printer {
	const struct ir_func *func;
	struct buf *out;
	bool source; /* Show source lines. */
	const struct ast_loc *shown; /* The last source line printed. */
};

static void
print_operand(struct printer *p, ir_operand operand)
{
	if (!ir_is_constant(operand))
		buf_printf(p->out, "L%d", (int)operand);
	else
		value_to_rego(p->func->constants[~operand], p->out);
}

static void
print_list(struct printer *p, const struct ir_stmt *stmt)
{
	buf_add_byte(p->out, '(');
	for (unsigned i = 0; i < stmt->n_args; i++) {
		if (i > 0)
			buf_add_c(p->out, ", ");
		print_operand(p, stmt->args[i]);
	}
	buf_add_byte(p->out, ')');
}

static void
print_with_target(struct printer *p, const struct ir_with_target *target)
{
	struct buf *out = p->out;

	switch (target->kind) {
	case IR_WITH_INPUT:
	case IR_WITH_DATA:
		buf_add_c(out, target->kind == IR_WITH_INPUT ? "input" : "data");
		for (uint32_t i = 0; i < target->n_path; i++) {
			buf_add_byte(out, '[');
			value_to_rego(target->path[i], out);
			buf_add_byte(out, ']');
		}
		break;
	case IR_WITH_MOCK:
		buf_add_c(out, target->func != NULL ? target->func->name : target->builtin->name);
		break;
	}
	buf_add_c(out, " as ");
	if (target->by_func != NULL)
		buf_add_c(out, target->by_func->name);
	else if (target->by_builtin != NULL)
		buf_add_c(out, target->by_builtin->name);
	else
		print_operand(p, target->value);
}

static void
print_field(struct printer *p, const struct ir_stmt *stmt, char field)
{
	switch (field) {
	case 'a':
	case 'p':
		print_operand(p, stmt->a);
		break;
	case 'b':
		print_operand(p, stmt->b);
		break;
	case 'v':
		buf_printf(p->out, "-> L%d", (int)stmt->b);
		break;
	case 't':
	case 'u':
		buf_printf(p->out, "-> L%d", (int)stmt->target);
		break;
	case 'l':
		print_list(p, stmt);
		break;
	case 'n':
		buf_printf(p->out, "%u", (unsigned)stmt->n);
		break;
	case 'd':
		buf_printf(p->out, "node %d", (int)stmt->node);
		break;
	case 'f':
		buf_add_c(p->out, stmt->func->name);
		break;
	case 'i':
		buf_add_c(p->out, stmt->builtin->name);
		break;
	case 'w':
		for (uint32_t i = 0; i < stmt->with->n; i++) {
			if (i > 0)
				buf_add_c(p->out, ", ");
			print_with_target(p, &stmt->with->targets[i]);
		}
		break;
	default:
		break;
	}
}

void
ir_print_source(const struct ast_loc *loc, size_t column, const struct ast_loc **shown,
    struct buf *out)
{
	struct str text;

	if (loc == NULL || loc->text.len == 0 ||
	    (*shown != NULL && (*shown)->row == loc->row && (*shown)->file == loc->file))
		return;
	*shown = loc;
	text = str_from(loc->text.p, MIN(loc->text.len, (size_t)PRINT_SOURCE_MAX));
	for (size_t i = 0; i < text.len; i++)
		if (text.p[i] == '\n' || text.p[i] == '\r')
			text.len = i;
	text.len = utf8_invalid_at(text); /* Drop a truncated UTF-8 sequence. */
	while (out->len < column)
		buf_add_byte(out, ' ');
	buf_printf(out, " # %s:%u  " STR_FMT, loc->file != NULL ? loc->file : "", loc->row,
	    STR_ARG(text));
}

static void
print_op_and_fields(struct printer *p, const struct ir_stmt *stmt)
{
	const char *name = ir_op_name(stmt->op);

	for (; *name != '\0'; name++)
		buf_add_byte(p->out, (char)tolower((unsigned char)*name));
	for (const char *f = ir_op_fields(stmt->op); *f != '\0'; f++) {
		if (*f == 'k')
			continue;
		buf_add_byte(p->out, ' ');
		print_field(p, stmt, *f);
	}
}

void
ir_print_operand(const struct ir_func *func, ir_operand operand, struct buf *out)
{
	print_operand(&(struct printer){ .func = func, .out = out }, operand);
}

void
ir_print_stmt(const struct ir_func *func, const struct ir_stmt *stmt, struct buf *out)
{
	print_op_and_fields(&(struct printer){ .func = func, .out = out }, stmt);
}

static void print_block(struct printer *p, const struct ir_block *block, unsigned depth);

static void
print_stmt(struct printer *p, const struct ir_stmt *stmt, unsigned depth)
{
	size_t begin = p->out->len;

	for (unsigned i = 0; i < depth; i++)
		buf_add_c(p->out, "  ");
	print_op_and_fields(p, stmt);
	/* The statements inside a block show their own source. */
	if (p->source && stmt->op != IR_BLOCK)
		ir_print_source(stmt->loc, begin + PRINT_COLUMN, &p->shown, p->out);
	buf_add_byte(p->out, '\n');
	if (stmt->block != NULL)
		print_block(p, stmt->block, depth + 1);
}

/* IR_NEST_MAX bounds the recursion. */
static void
print_block(struct printer *p, const struct ir_block *block, unsigned depth)
{
	for (uint32_t i = 0; i < block->n; i++)
		print_stmt(p, &block->stmts[i], depth);
}

const char *
ir_kind_name(enum ir_func_kind kind)
{
	static const char *const kinds[] = {
		[IR_COMPLETE] = "rule",
		[IR_FUNCTION] = "function",
		[IR_PARTIAL] = "partial",
		[IR_KEYED] = "keyed",
		[IR_QUERY] = "query",
	};

	return kinds[kind];
}

void
ir_print_func(const struct ir_func *func, bool source, struct buf *out)
{
	struct printer printer = { .func = func, .out = out, .source = source };

	buf_printf(out, "%s %s args=%u locals=%u\n", ir_kind_name(func->kind), func->name,
	    (unsigned)func->n_args, (unsigned)func->n_locals);
	print_block(&printer, func->body, 1);
}

void
ir_print(const struct ir_program *program, bool source, struct buf *out)
{
	for (size_t i = 0; i < program->n_funcs; i++)
		ir_print_func(program->funcs[i], source, out);
}
