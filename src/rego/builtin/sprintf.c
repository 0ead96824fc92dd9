/* The sprintf builtin: a port of the verbs, flags and error output of Go's fmt
 * package.
 *
 * This file parses the format string and assigns operands to verbs. As in Go, a
 * mistake is written into the result, such as %!d(string=x), and is never an
 * error. */
#include "rego/builtin/sprintf.h"

#include <assert.h>

/* The cursor in the format string and the operands. */
struct printer {
	struct sink *out;
	struct str format;
	size_t i; /* next byte of the format */
	const struct format_arg *args;
	size_t n_args;
	size_t arg; /* next operand */
	bool reordered; /* an index such as %[1]d was used */
	bool index_valid; /* the index was in range */
	bool after_index; /* the previous item was an index */
};

static struct format_arg
format_number_arg(struct builtin_ctx *ctx, struct value v)
{
	struct format_arg arg = { .kind = FORMAT_INT };
	char scratch[VALUE_NUMBER_TEXT];
	struct str s = value_number_text(v, scratch);

	if (memchr(s.p, '.', s.len) != NULL || memchr(s.p, 'e', s.len) != NULL ||
	    memchr(s.p, 'E', s.len) != NULL) {
		arg.d = value_to_double(v);
		arg.kind = arg.d - arg.d == 0 ? FORMAT_FLOAT : FORMAT_STRING;
	} else if (!value_to_int64(v, &arg.i)) {
		arg.kind = FORMAT_BIG;
	}
	if (arg.kind == FORMAT_STRING || arg.kind == FORMAT_BIG)
		arg.s = str_from(arena_memdup(ctx->arena, s.p, s.len), s.len);
	return arg;
}

/* As in OPA, composite values and numbers beyond the range of a double become
 * strings. */
struct format_arg
format_arg_from_value(struct builtin_ctx *ctx, struct value v)
{
	struct format_arg arg = { .kind = FORMAT_STRING };
	struct buf text = { 0 };

	if (v.tag == VALUE_STRING) {
		arg.s = value_str(v);
		return arg;
	}
	if (v.tag == VALUE_NUM)
		return format_number_arg(ctx, v);
	if (v.tag == VALUE_INT) {
		arg.kind = FORMAT_INT;
		arg.i = v.i;
		return arg;
	}
	value_to_rego(v, &text);
	arg.s = buf_move(ctx->arena, &text);
	return arg;
}

static bool
has_more(const struct printer *p)
{
	return p->i < p->format.len;
}

static char
peek(const struct printer *p)
{
	assert(has_more(p));
	return p->format.p[p->i];
}

/* Reads digits up to `end`. As in Go, a number above the limit consumes the
 * rest of the format. */
static bool
read_number(struct printer *p, size_t end, size_t *ret)
{
	size_t n = 0, from = p->i;

	for (; p->i < end && p->format.p[p->i] >= '0' && p->format.p[p->i] <= '9'; p->i++) {
		if (n > FORMAT_NUMBER_MAX) {
			p->i = p->format.len;
			return false;
		}
		n = n * 10 + (size_t)(p->format.p[p->i] - '0');
	}
	if (p->i == from)
		return false;
	*ret = n;
	return true;
}

/* Reads an optional argument index such as [3]. */
static void
read_index(struct printer *p)
{
	size_t start = p->i, end, n;

	p->after_index = false;
	if (!has_more(p) || peek(p) != '[')
		return;
	p->reordered = true;
	for (end = start + 1; end < p->format.len; end++)
		if (p->format.p[end] == ']')
			break;
	if (p->format.len - start < 3 || end == p->format.len) {
		p->index_valid = false;
		p->i = start + 1;
		return;
	}
	p->i = start + 1;
	if (read_number(p, end, &n) && p->i == end) {
		p->after_index = true;
		if (n >= 1 && n <= p->n_args)
			p->arg = n - 1;
		else
			p->index_valid = false;
	} else {
		p->index_valid = false;
	}
	p->i = end + 1;
}

/* Consumes the operand for a '*'. Returns false if it is not an integer in range. */
static bool
read_star_operand(struct printer *p, int64_t *ret)
{
	struct format_arg arg;

	if (p->arg >= p->n_args)
		return false;
	arg = p->args[p->arg++];
	if (arg.kind != FORMAT_INT || arg.i > FORMAT_NUMBER_MAX || arg.i < -FORMAT_NUMBER_MAX)
		return false;
	*ret = arg.i;
	return true;
}

static void
read_width(struct printer *p, struct format *f)
{
	int64_t n = 0;

	if (!has_more(p) || peek(p) != '*') {
		f->has_width = read_number(p, p->format.len, &f->width);
		if (p->after_index && f->has_width)
			p->index_valid = false;
		return;
	}
	p->i++;
	f->has_width = read_star_operand(p, &n);
	if (!f->has_width)
		sink_c(p->out, "%!(BADWIDTH)");
	if (n < 0) {
		n = -n;
		f->minus = true;
		f->zero = false;
	}
	f->width = (size_t)n;
	p->after_index = false;
}

static void
read_precision(struct printer *p, struct format *f)
{
	int64_t n = 0;

	if (p->i + 1 >= p->format.len || peek(p) != '.')
		return;
	p->i++;
	if (p->after_index)
		p->index_valid = false;
	read_index(p);
	if (!has_more(p) || peek(p) != '*') {
		f->prec = 0;
		(void)read_number(p, p->format.len, &f->prec);
		f->has_prec = true;
		return;
	}
	p->i++;
	f->has_prec = read_star_operand(p, &n) && n >= 0;
	if (!f->has_prec)
		sink_c(p->out, "%!(BADPREC)");
	f->prec = f->has_prec ? (size_t)n : 0;
	p->after_index = false;
}

/* Writes an error such as "%!d(MISSING)" in place of an operand. */
static void
write_verb_error(struct printer *p, uint32_t verb, const char *text)
{
	char rune[UTF8_MAX];

	sink_c(p->out, "%!");
	sink_add(p->out, rune, utf8_encode(verb, rune));
	sink_c(p->out, text);
}

static void
read_flags(struct printer *p, struct format *f)
{
	for (; has_more(p); p->i++) {
		switch (peek(p)) {
		case '#':
			f->sharp = true;
			break;
		case '0':
			f->zero = true;
			break;
		case '+':
			f->plus = true;
			break;
		case '-':
			f->minus = true;
			break;
		case ' ':
			f->space = true;
			break;
		default:
			return;
		}
	}
}

static void
print_verb(struct printer *p, struct format *f, uint32_t verb)
{
	struct format_arg arg;

	if (verb == '%') {
		sink_byte(p->out, '%');
		return;
	}
	if (!p->index_valid) {
		write_verb_error(p, verb, "(BADINDEX)");
		return;
	}
	if (p->arg >= p->n_args) {
		write_verb_error(p, verb, "(MISSING)");
		return;
	}
	if (verb == 'v' || verb == 'w') {
		f->sharp_v = f->sharp;
		f->plus_v = f->plus;
		f->sharp = f->plus = false;
	}
	arg = p->args[p->arg++];
	format_arg(f, &arg, verb);
}

/* Formats the directive after a '%'. Returns false if the format ends before
 * the verb. */
static bool
directive(struct printer *p)
{
	struct format f = { .out = p->out };
	uint32_t verb;

	p->index_valid = true;
	p->after_index = false;
	read_flags(p, &f);
	read_index(p);
	read_width(p, &f);
	read_precision(p, &f);
	if (!p->after_index)
		read_index(p);
	if (!has_more(p)) {
		sink_c(p->out, "%!(NOVERB)");
		return false;
	}
	p->i += utf8_decode(p->format.p + p->i, p->format.len - p->i, &verb);
	print_verb(p, &f, verb);
	return true;
}

/* Lists the operands that no verb used. */
static void
write_extra_operands(struct printer *p)
{
	struct format f = { .out = p->out };
	struct format_arg arg;
	size_t i;

	if (p->reordered || p->arg >= p->n_args)
		return;
	sink_c(p->out, "%!(EXTRA ");
	for (i = p->arg; i < p->n_args; i++) {
		if (i > p->arg)
			sink_c(p->out, ", ");
		arg = p->args[i];
		sink_c(p->out, format_type(&arg));
		sink_byte(p->out, '=');
		format_arg(&f, &arg, 'v');
	}
	sink_byte(p->out, ')');
}

enum builtin_status
format_text(struct builtin_ctx *ctx, struct str format, const struct format_arg *args, size_t n,
    struct value *ret)
{
	struct sink out;
	struct printer printer = { .out = &out, .format = format, .args = args, .n_args = n },
		       *p = &printer;
	ptrdiff_t at;

	sink_init(&out, ctx);
	while (has_more(p)) {
		at = str_find(format, STR("%"), p->i);
		if (at < 0)
			at = (ptrdiff_t)format.len;
		sink_add(&out, format.p + p->i, (size_t)at - p->i);
		p->i = (size_t)at + 1;
		if ((size_t)at == format.len || !directive(p) || out.full)
			break;
		if (!builtin_charge_steps(ctx, 16)) {
			sink_drop(&out);
			return BUILTIN_HALT;
		}
	}
	write_extra_operands(p);
	return sink_end(&out, ret);
}

enum builtin_status
builtin_sprintf(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct format_arg *operands;
	size_t n = args[1].len;

	if (!builtin_charge_value(ctx, args[1]) || !arena_room(ctx->arena, n * sizeof(*operands)))
		return builtin_memory_exceeded(ctx);
	/* Convert each operand once, even if the format uses it several times. */
	operands = arena_array(ctx->arena, n, sizeof(*operands));
	for (size_t i = 0; i < n; i++)
		operands[i] = format_arg_from_value(ctx, args[1].items[i]);
	return format_text(ctx, value_str(args[0]), operands, n, ret);
}
