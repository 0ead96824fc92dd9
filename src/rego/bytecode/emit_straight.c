/* Straight rules in C. Each instruction is its quick way; for other operands the function
 * returns its number, with the locals that are needed from there on in memory, and the
 * library goes on. So it calls nothing, and compilers keep all in registers.
 *
 *	0 above -> 2 input.cpu 0.85	if (!regent_is_counted(slots[1]))
 *						return 0;
 *					if (slots[1].of.i < own_3_0[...])
 *						goto at_2;
 *
 * Instructions are written from patterns, in which $a and $b are the operands, $t is the
 * target, $h is `how`, $f goes on where it fails, and $l leaves to the library. */
#include <stdio.h>

#include "rego/bytecode/emit_inner.h"

struct writer {
	const struct straight *straight;
	const struct straight_instr *in;
	unsigned rule;
	struct buf *out;
};

#define IF_NONE "\tif (regent_tag($a) == REGENT_CELL_NONE)\n\t\t$l\n"
#define UNLESS_COUNTED "\tif (!REGENT_MOSTLY(regent_is_counted($a)))\n\t\t$l\n"

/* $k are the constants of its own, $n is how many operands it has, $x are these, $p and $q
 * the two products of them, and $u their bulk. */
static const char *const patterns[] = {
	[STRAIGHT_RETURN] = "\tif (!REGENT_MOSTLY(regent_is_flat($a)))\n\t\t$l\n"
	    "\t*ret = $a;\n\treturn -1;\n",
	[STRAIGHT_END] = "\t*ret = REGENT_TAG(REGENT_CELL_NONE);\n\treturn -1;\n",
	[STRAIGHT_GIVE_UP] = "\t$l\n",
	[STRAIGHT_JUMP] = "\t$f\n",
	[STRAIGHT_MOVE] = "\t$t = $a;\n\t$f\n",
	[STRAIGHT_HAS] = IF_NONE,
	[STRAIGHT_LACKS] = "\tif (regent_tag($a) != REGENT_CELL_NONE)\n\t\t$f\n",
	[STRAIGHT_HOLDS] = IF_NONE "\tif (regent_tag($a) == REGENT_CELL_FALSE)\n\t\t$f\n",
	[STRAIGHT_ABOVE] = UNLESS_COUNTED "\tif ($a.of.i < $k[regent_extent($a)])\n\t\t$f\n",
	[STRAIGHT_BELOW] = UNLESS_COUNTED "\tif ($a.of.i >= $k[regent_extent($a)])\n\t\t$f\n",
	[STRAIGHT_COMPARE] = "\tif (!regent_align($a, $b, &x, &y))\n\t\t$l\n"
	    "\tif (!regent_is_in_order($h, x, y))\n\t\t$f\n",
	[STRAIGHT_TEXT] = "\tif (!regent_is_among($a, $k, $n)) {\n" IF_NONE "\t$f\n\t}\n",
	[STRAIGHT_OTHER_TEXT] = IF_NONE "\tif (regent_is_among($a, $k, $n))\n\t\t$f\n",
	[STRAIGHT_MEMBER] = "\tif (!regent_is_short_text($a) || !regent_is_few($b))\n\t\t$l\n"
	    "\tif (!regent_has_text($b, $a))\n\t\t$f\n",
	[STRAIGHT_AFFIX] = "\tif (!regent_is_short_text($a) || !regent_is_short_text($b))\n"
	    "\t\t$l\n\tif (!regent_has_affix($h, $a, $b))\n\t\t$f\n",
	[STRAIGHT_TYPE] = IF_NONE
	    "\tif (regent_tag($a) < $h >> 4 || regent_tag($a) > ($h & 15))\n\t\t$f\n",
	[STRAIGHT_ARITH] = "\tif (!regent_sum($h, $a, $b, &x))\n\t\t$l\n\t$t = regent_int(x);\n",
	[STRAIGHT_ROUND] = "\t$l\n",
	[STRAIGHT_COUNT] = "\tif (regent_tag($a) < REGENT_CELL_ARRAY)\n\t\t$l\n"
	    "\t$t = regent_int(regent_len($a));\n",
	[STRAIGHT_EITHER] = "\tif (!REGENT_MOSTLY(regent_is_int($a) && regent_is_int($b)))\n"
	    "\t\t$l\n\t$t = regent_int(regent_extreme_int($h, $a.of.i, $b.of.i));\n",
	[STRAIGHT_NEAR_ROUND] = "\tif (!REGENT_MOSTLY(regent_round($h, $p / ($q), &x)))\n"
	    "\t\t$f\n\t$t = regent_int(x);\n",
	[STRAIGHT_NEAR_COMPARE] = "\tif (!regent_apart($p, $q))\n\t\t$f\n"
	    "\t$t = regent_bool(($h & ($p < $q ? 1 : 4)) != 0);\n",
	[STRAIGHT_ARRAY] = "\tif (!regent_make_flat(room, false, $x, $n, $u, &$t))\n\t\t$l\n",
	[STRAIGHT_OBJECT] = "\tif (!regent_make_flat(room, true, $x, 2 * $n, $u, &$t))\n"
	    "\t\t$l\n",
};

static unsigned
number_of(const struct writer *w)
{
	return (unsigned)(w->in - w->straight->instrs);
}

static void
write_operand(const struct writer *w, struct straight_operand operand)
{
	unsigned number = straight_number(operand.at);

	if (operand.base == STRAIGHT_SLOT)
		buf_printf(w->out, "slots[%u]", number);
	else if (operand.base == STRAIGHT_LOCAL)
		buf_printf(w->out, "l%u", number);
	else
		buf_printf(w->out, "constants_%u[%u]", w->rule, number);
}

static void
write_leave(const struct writer *w)
{
	uint64_t live = w->straight->live[number_of(w)];

	buf_add_c(w->out, "return ");
	for (unsigned i = 0; i < STRAIGHT_LOCALS; i++)
		if ((live >> i & 1) != 0)
			buf_printf(w->out, "locals[%u] = l%u, ", i, i);
	buf_printf(w->out, "%u;", number_of(w));
}

/* A call for each operand from one to before another. */
static void
write_each(const struct writer *w, const char *before, unsigned from, unsigned to)
{
	for (unsigned i = from; i < to; i++) {
		buf_add_c(w->out, before);
		write_operand(w, w->in->args[i]);
		buf_add_byte(w->out, ')');
	}
}

static void
write_items(const struct writer *w)
{
	buf_add_c(w->out, "(const struct regent_cell[]){ ");
	for (unsigned i = 0; i < w->in->n_args; i++) {
		if (w->in->op == STRAIGHT_OBJECT)
			buf_printf(w->out, "own_%u_%u[%u], ", w->rule, number_of(w), i);
		write_operand(w, w->in->args[i]);
		buf_add_c(w->out, ", ");
	}
	buf_add_byte(w->out, '}');
}

static void
write_field(const struct writer *w, char name)
{
	const struct straight_instr *in = w->in;

	switch (name) {
	case 'a':
	case 'b':
		write_operand(w, name == 'a' ? in->a : in->b);
		break;
	case 't':
		buf_printf(w->out, "l%u", straight_number(in->target));
		break;
	case 'h':
	case 'n':
		buf_printf(w->out, "%u", name == 'h' ? in->how : in->n_args);
		break;
	case 'f':
		buf_printf(w->out, "goto at_%u;", in->fail);
		break;
	case 'l':
		write_leave(w);
		break;
	case 'k':
		buf_printf(w->out, "own_%u_%u", w->rule, number_of(w));
		break;
	case 'x':
		write_items(w);
		break;
	case 'u':
		buf_printf(w->out, "%u", in->bulk);
		write_each(w, " + regent_more_bulk(", 0, in->n_args);
		break;
	default:
		buf_add_byte(w->out, '1');
		write_each(w, " * regent_factor(", name == 'p' ? 0 : in->n_above,
		    name == 'p' ? in->n_above : in->n_args);
		break;
	}
}

static void
write_table(const char *name, const struct value *values, size_t n, struct buf *out)
{
	buf_printf(out, "static const struct regent_cell %s[] = {\n", name);
	for (size_t i = 0; i < n; i++) {
		buf_add_byte(out, '\t');
		emit_constant(values[i], out);
		buf_add_c(out, ",\n");
	}
	buf_add_c(out, "};\n");
}

/* What $k stands for. */
static void
write_own(const struct writer *w, const char *name)
{
	const struct straight_instr *in = w->in;

	if (in->op == STRAIGHT_TEXT || in->op == STRAIGHT_OTHER_TEXT ||
	    in->op == STRAIGHT_OBJECT)
		write_table(name, in->keys, in->n_args, w->out);
	if (in->op != STRAIGHT_ABOVE && in->op != STRAIGHT_BELOW)
		return;
	buf_printf(w->out, "static const int64_t %s[] = {\n", name);
	for (unsigned i = 0; i < STRAIGHT_PLACES; i++) /* the least one has no literal */
		buf_printf(w->out, "\t(int64_t)UINT64_C(%llu),\n",
		    (unsigned long long)in->least[i]);
	buf_add_c(w->out, "};\n");
}

/* All are used, so that compilers have nothing to warn of. */
static void
write_head(const struct writer *w)
{
	const struct straight *straight = w->straight;
	uint64_t locals = 0;

	buf_printf(w->out, "static int\nstraight_%u(const struct regent_cell *slots, "
	    "struct regent_cell *locals,\n    struct regent_room *room, "
	    "struct regent_cell *ret)\n{\n\tint64_t x = 0, y = 0;\n", w->rule);
	for (uint32_t i = 0; i < straight->n; i++) {
		locals |= straight->live[i];
		if (straight_writes(&straight->instrs[i]))
			locals |= UINT64_C(1) << straight_number(straight->instrs[i].target);
	}
	for (unsigned i = 0; i < STRAIGHT_LOCALS; i++)
		if ((locals >> i & 1) != 0)
			buf_printf(w->out, "\tREGENT_LOCAL(l%u);\n", i);
	buf_printf(w->out, "\n\t(void)slots, (void)locals, (void)room, (void)x, (void)y, "
	    "(void)constants_%u;\n", w->rule);
}

void
emit_straight(const struct straight *straight, unsigned rule, struct buf *out)
{
	struct writer w = { straight, .rule = rule, .out = out };
	const struct straight_instr *end = straight->instrs + straight->n;
	bool *labels = mem_calloc(straight->n, sizeof(*labels));
	char name[32];

	IGNORE_RESULT(snprintf(name, sizeof(name), "constants_%u", rule));
	write_table(name, straight->constants, straight->n_constants, out);
	for (w.in = straight->instrs; w.in < end; w.in++) {
		IGNORE_RESULT(snprintf(name, sizeof(name), "own_%u_%u", rule, number_of(&w)));
		write_own(&w, name);
	}
	write_head(&w);
	for (w.in = straight->instrs; w.in < end; w.in++) {
		const char *pattern = patterns[w.in->op];

		if (labels[number_of(&w)])
			buf_printf(out, "at_%u:\n", number_of(&w));
		labels[w.in->fail] |= strstr(pattern, "$f") != NULL;
		for (const char *p = pattern; *p != '\0'; p++)
			if (*p == '$')
				write_field(&w, *++p);
			else
				buf_add_byte(out, *p);
	}
	buf_add_c(out, "}\n");
	mem_free(labels);
}
