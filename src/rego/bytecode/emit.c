/* Rules in C: a function each, an instruction after the other.
 *
 *	rule data.t.over		static struct regent_cell
 *					rule_0(struct regent_run *run, ...)
 *					{
 *					...
 *	0 field_2 -> 3 cpu -> L1	REGENT_FIELD(l1, k0_0, 0, at_3);
 *
 * Locals are variables, and constants are initialisers. A function with a statement
 * that the plain evaluator has to run is left to the library. What a stranger wrote
 * comes into the text as numbers and as escaped literals only. */
#include "base/ascii.h"
#include "rego/bytecode/emit_inner.h"

enum {
	EMIT_INSTRS_MAX = 1000, /* of a function: long ones compile slowly */
	EMIT_CELLS_MAX = 4000, /* of its frame, which are on the C stack */
	EMIT_TEXT_MAX = 1000, /* bytes of a constant */
	EMIT_ITEMS_MAX = 1000, /* values in one, itself included */
	EMIT_DEPTH_MAX = 10,
	EMIT_BYTES = 16, /* in a line */
};

/* -- constants ------------------------------------------------------------ */

static bool
has_text(struct value v)
{
	return v.tag == VALUE_STRING || (v.tag == VALUE_NUM && v.len > 0);
}

/* Is it small enough to be written? Recursion ends at EMIT_DEPTH_MAX. */
static bool
fits(struct value v, unsigned depth)
{
	const struct value *items = v.items;
	uint32_t n = v.tag == VALUE_OBJECT ? 2 * v.len : v.len;

	if (v.tag < VALUE_ARRAY)
		return !has_text(v) || v.len <= EMIT_TEXT_MAX;
	if (depth == EMIT_DEPTH_MAX || value_bulk(v) > EMIT_ITEMS_MAX)
		return false;
	for (uint32_t i = 0; i < n; i++)
		if (!fits(items[i], depth + 1))
			return false;
	return true;
}

static bool
is_plain(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
	    ascii_is_digit(c) || c == '_' || c == '.';
}

/* All but letters and digits as three octal digits, so that there are neither
 * trigraphs nor ends. */
static void
write_text(struct str text, struct buf *out)
{
	buf_add_byte(out, '"');
	for (size_t i = 0; i < text.len; i++) {
		char c = text.p[i];

		if (is_plain(c))
			buf_add_byte(out, c);
		else
			buf_printf(out, "\\%03o", (unsigned)(unsigned char)c);
	}
	buf_add_byte(out, '"');
}

/* As fits() has seen it. */
void
emit_constant(struct value v, struct buf *out)
{
	uint32_t n = v.tag == VALUE_OBJECT ? 2 * v.len : v.len;

	buf_printf(out, "{ REGENT_HEAD(%u, %u, %u, %u), ", v.tag, v.flags, v.extent,
	    v.len);
	if (has_text(v)) {
		buf_add_c(out, "{ .text = ");
		write_text(str_from(v.text, v.len), out);
	} else if (v.tag < VALUE_ARRAY) {
		/* The least one has no literal of its own. */
		buf_printf(out, "{ .i = (int64_t)UINT64_C(%llu)",
		    (unsigned long long)v.i);
	} else if (n == 0) {
		buf_add_c(out, "{ .items = NULL");
	} else {
		buf_add_c(out, "{ .items = (const struct regent_cell[]){ ");
		for (uint32_t i = 0; i < n; i++) {
			emit_constant(v.items[i], out);
			buf_add_c(out, ", ");
		}
		buf_add_byte(out, '}');
	}
	buf_add_c(out, " } }");
}

/* -- functions ------------------------------------------------------------ */

/* Can all of it be written? */
static bool
is_writable(const struct ir_func *func)
{
	const struct code *code = func->code == NULL ? NULL : func->code->spliced;
	size_t cells;

	if (code == NULL || code->n > EMIT_INSTRS_MAX)
		return false;
	cells = code->n_locals;
	for (uint32_t i = 0; i < code->n; i++) {
		const struct code_instr *in = &code->instrs[i];

		if (in->op == CODE_PLAIN || in->op == CODE_ROW ||
		    (in->op == CODE_SCAN && in->stmt->join != NULL))
			return false;
		cells += in->stmt->n_args;
	}
	if (cells > EMIT_CELLS_MAX)
		return false;
	for (uint32_t i = 0; i < code->n_constants; i++)
		if (!fits(func->constants[i], 0))
			return false;
	return true;
}

/* For people: the name without what could end a comment. */
static void
write_name(const char *name, struct buf *out)
{
	buf_add_c(out, "/* ");
	for (; *name != '\0'; name++)
		buf_add_byte(out, is_plain(*name) ? *name : '_');
	buf_add_c(out, " */\n");
}

static void
write_constants(const struct emitter *e, struct buf *out)
{
	for (uint32_t i = 0; i < e->code->n_constants; i++) {
		if (!e->constants[i])
			continue;
		buf_printf(out,
		    "static const struct regent_cell k%u_%u = ", e->func->id,
		    i);
		emit_constant(e->func->constants[i], out);
		buf_add_c(out, ";\n");
	}
}

/* All have a value from the beginning, and are used: compilers leave out what is
 * in vain, and have nothing to warn of. */
static void
write_variables(const struct emitter *e, struct buf *out)
{
	for (uint32_t i = 0; i < e->code->n_locals; i++) {
		if (!e->read[i] && !e->written[i])
			continue;
		buf_printf(out, "\tstruct regent_cell l%u = ", i);
		if (i < e->func->n_args)
			buf_printf(out, "args[%u];\n", i);
		else
			buf_add_c(out, "REGENT_TAG(REGENT_CELL_NONE);\n");
	}
	for (uint32_t i = 0; i < e->code->n_locals; i++)
		if (e->loops[i])
			buf_printf(out,
			    "\tstruct regent_cell s%u = "
			    "REGENT_TAG(REGENT_CELL_NONE);\n"
			    "\tuint32_t i%u = 0;\n",
			    i, i);
	if (e->code->index != NULL)
		buf_add_c(out, "\tstruct regent_lists lists;\n");
	buf_add_c(out,
	    "\tstruct regent_cell done = "
	    "REGENT_TAG(REGENT_CELL_NONE);\n\n"
	    "\t(void)run;\n\t(void)args;\n\t(void)done;\n");
	for (uint32_t i = 0; i < e->code->n_locals; i++)
		if (e->written[i] && !e->read[i])
			buf_printf(out, "\t(void)l%u;\n", i);
}

static void
emit_func(struct emitter *e, struct buf *out)
{
	const struct ir_func *func = e->func;
	const struct code *code = e->code;
	size_t *starts = mem_calloc(code->n + 1, sizeof(*starts));

	e->read = mem_calloc(code->n_locals, sizeof(bool));
	e->written = mem_calloc(code->n_locals, sizeof(bool));
	e->constants = mem_calloc(code->n_constants + 1, sizeof(bool));
	e->labels = mem_calloc(code->n + 1, sizeof(bool));
	e->loops = mem_calloc(code->n_locals, sizeof(bool));
	buf_clear(&e->body);
	for (uint32_t i = 0; i < code->n; i++) {
		starts[i] = e->body.len;
		emit_instr(e, &code->instrs[i]);
	}
	starts[code->n] = e->body.len;
	buf_add_byte(out, '\n');
	write_constants(e, out);
	write_name(func->name, out);
	buf_printf(out,
	    "static struct regent_cell\nrule_%u(struct regent_run "
	    "*run, const struct regent_cell *args)\n{\n",
	    func->id);
	write_variables(e, out);
	for (uint32_t i = 0; i < code->n; i++) {
		if (e->labels[i])
			buf_printf(out, "at_%u:;\n", i);
		buf_add(out, e->body.data + starts[i],
		    starts[i + 1] - starts[i]);
	}
	buf_add_c(out, "}\n");
	mem_free(starts);
	mem_free(e->read);
	mem_free(e->written);
	mem_free(e->constants);
	mem_free(e->labels);
	mem_free(e->loops);
}

/* Of those functions that have a straight form, and the table of them. */
static void
emit_straights(const struct ir_program *program, const bool *marked, struct buf *out)
{
	struct arena *arena = arena_new();
	struct buf table = { 0 };

	for (size_t i = 0; i < program->n_funcs; i++) {
		const struct straight *straight = !marked[i] ? NULL :
		    straight_make(program, program->funcs[i], arena);

		if (straight != NULL) {
			buf_add_byte(out, '\n');
			write_name(program->funcs[i]->name, out);
			emit_straight(straight, (unsigned)i, out);
			buf_printf(&table, "\t[%zu] = straight_%zu,\n", i, i);
		}
		arena_reset(arena);
	}
	buf_printf(out, "\nstatic regent_straight *const straights[] = {\n%s"
	    "\t[%zu] = NULL,\n};\n", buf_cstr(&table), program->n_funcs);
	buf_fini(&table);
	arena_free(arena);
}

void
emit_rules(const struct ir_program *program, const bool *marked,
    struct buf *out)
{
	struct emitter e = { .program = program, .marked = marked };

	for (size_t i = 0; i < program->n_funcs; i++)
		if (marked[i])
			buf_printf(out, "static regent_rule rule_%zu;\n", i);
	for (size_t i = 0; i < program->n_funcs; i++) {
		if (!marked[i])
			continue;
		e.func = program->funcs[i];
		e.code = e.func->code->spliced;
		emit_func(&e, out);
	}
	buf_fini(&e.body);
	buf_add_c(out, "\nstatic regent_rule *const rules[] = {\n");
	for (size_t i = 0; i < program->n_funcs; i++)
		if (marked[i])
			buf_printf(out, "\t[%zu] = rule_%zu,\n", i, i);
	buf_printf(out, "\t[%zu] = NULL,\n};\n", program->n_funcs);
	emit_straights(program, marked, out);
}

/* -- files ---------------------------------------------------------------- */

void
emit_digest(const struct ir_program *program, const bool *marked,
    char ret[SHA256_HEX_SIZE])
{
	struct buf text = { 0 };

	emit_rules(program, marked, &text);
	sha256_hex(text.data, text.len, ret);
	buf_fini(&text);
}

/* As numbers: a literal may not be that long. */
static void
write_bytes(struct str bytes, struct buf *out)
{
	for (size_t i = 0; i < bytes.len; i++)
		buf_printf(out, "%s%u,", i % EMIT_BYTES == 0 ? "\n\t" : " ",
		    (unsigned)(unsigned char)bytes.p[i]);
}

void
emit_file(const struct ir_program *program, const bool *marked,
    struct str bundle, const char *name, struct buf *out)
{
	char digest[SHA256_HEX_SIZE];

	emit_digest(program, marked, digest);
	buf_printf(out,
	    "/* Made by regent build -t c, for libregent %s. Change "
	    "the policy instead. */\n#include <regent/compiled.h>\n\n",
	    REGENT_VERSION);
	emit_rules(program, marked, out);
	buf_add_c(out, "\nstatic const unsigned char bundle[] = {");
	write_bytes(bundle, out);
	buf_printf(out,
	    "\n};\n\nextern const struct regent_compiled %s;\n"
	    "const struct regent_compiled %s = {\n"
	    "\tREGENT_VERSION,\n\t\"%s\",\n"
	    "\tbundle,\n\tsizeof(bundle),\n\trules,\n\tstraights,\n\t%zu,\n};\n",
	    name, name, digest, program->n_funcs);
}

/* -- what is needed ------------------------------------------------------- */

struct chooser {
	const struct ir_program *program;
	bool *needed; /* by function */
	VEC(const struct ir_func *) rest; /* heap: whose bodies wait */
};

static void
need_func(struct chooser *c, const struct ir_func *func)
{
	if (func == NULL || c->needed[func->id])
		return;
	c->needed[func->id] = true;
	vec_push(&c->rest, func);
	need_func(c, func->keyed);
	need_func(c, func->whole);
}

static void
need_node(struct chooser *c, int32_t node)
{
	for (int32_t i = node; i < c->program->nodes[node].end; i++)
		need_func(c, c->program->nodes[i].func);
}

/* Recursion ends at IR_NEST_MAX. */
static void
need_block(struct chooser *c, const struct ir_block *block)
{
	for (uint32_t i = 0; i < block->n; i++) {
		const struct ir_stmt *stmt = &block->stmts[i];

		if (stmt->block != NULL)
			need_block(c, stmt->block);
		if (stmt->op == IR_CALL)
			need_func(c, stmt->func);
		else if (stmt->op == IR_DOC)
			need_node(c, stmt->node);
		for (uint32_t k = 0; stmt->op == IR_WITH && k < stmt->with->n;
		     k++)
			need_func(c, stmt->with->targets[k].by_func);
	}
}

void
emit_choose(const struct ir_program *program, int32_t node, bool *ret)
{
	struct chooser c = { program,
		mem_calloc(program->n_funcs + 1, sizeof(bool)), { 0 } };

	need_node(&c, node);
	while (c.rest.n > 0)
		need_block(&c, c.rest.items[--c.rest.n]->body);
	for (size_t i = 0; i < program->n_funcs; i++)
		ret[i] |= c.needed[i] && is_writable(program->funcs[i]);
	vec_fini(&c.rest);
	mem_free(c.needed);
}
