/* sprintf, with the verbs, flags and complaints of Go's fmt package.
 *
 * This file reads the format and deals out the operands; format_arg.c and
 * format_float.c write them. What goes wrong is written into the result, as
 * in %!d(string=x), and never an error. */
#include "rego/builtin/format.h"

#include <assert.h>

/* The position in the format and in the operands. */
struct printer {
	struct sink *out;
	struct str format;
	size_t i; /* next byte of the format */
	const struct format_arg *args;
	size_t n_args;
	size_t arg; /* next operand */
	bool reordered; /* an index such as %[1]d was used */
	bool good; /* the index was in range */
	bool after_index; /* the last thing read was an index */
};

static struct format_arg
format_number_arg(struct builtin_ctx *ctx, struct value v)
{
	struct format_arg arg = { .kind = FORMAT_INT };
	char scratch[VALUE_NUMBER_TEXT];
	struct str s = value_number_text(v, scratch);

	if (memchr(s.p, '.', s.len) != NULL ||
	    memchr(s.p, 'e', s.len) != NULL ||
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

/* Composites and what is not a finite double become text, as in OPA. */
struct format_arg
format_arg_of(struct builtin_ctx *ctx, struct value v)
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
	arg.s = str_from(arena_memdup(ctx->arena, buf_cstr(&text), text.len),
	    text.len);
	buf_fini(&text);
	return arg;
}

static bool
more(const struct printer *p)
{
	return p->i < p->format.len;
}

static char
peek(const struct printer *p)
{
	assert(more(p));
	return p->format.p[p->i];
}

/* Reads digits up to `end`. A number past the limit eats all that follows. */
static bool
read_number(struct printer *p, size_t end, size_t *ret)
{
	size_t n = 0, from = p->i;

	for (; p->i < end && p->format.p[p->i] >= '0' &&
	    p->format.p[p->i] <= '9'; p->i++) {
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

/* Reads an index such as [3] if one stands here. */
static void
read_index(struct printer *p)
{
	size_t start = p->i, end, n;

	p->after_index = false;
	if (!more(p) || peek(p) != '[')
		return;
	p->reordered = true;
	for (end = start + 1; end < p->format.len; end++)
		if (p->format.p[end] == ']')
			break;
	if (p->format.len - start < 3 || end == p->format.len) {
		p->good = false;
		p->i = start + 1;
		return;
	}
	p->i = start + 1;
	if (read_number(p, end, &n) && p->i == end) {
		p->after_index = true;
		if (n >= 1 && n <= p->n_args)
			p->arg = n - 1;
		else
			p->good = false;
	} else {
		p->good = false;
	}
	p->i = end + 1;
}

/* The operand for a '*'; false where it is no integer in range. */
static bool
star(struct printer *p, int64_t *ret)
{
	struct format_arg arg;

	if (p->arg >= p->n_args)
		return false;
	arg = p->args[p->arg++];
	if (arg.kind != FORMAT_INT || arg.i > FORMAT_NUMBER_MAX ||
	    arg.i < -FORMAT_NUMBER_MAX)
		return false;
	*ret = arg.i;
	return true;
}

static void
read_width(struct printer *p, struct format *f)
{
	int64_t n = 0;

	if (!more(p) || peek(p) != '*') {
		f->has_width = read_number(p, p->format.len, &f->width);
		if (p->after_index && f->has_width)
			p->good = false;
		return;
	}
	p->i++;
	f->has_width = star(p, &n);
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
		p->good = false;
	read_index(p);
	if (!more(p) || peek(p) != '*') {
		f->prec = 0;
		IGNORE_RESULT(read_number(p, p->format.len, &f->prec));
		f->has_prec = true;
		return;
	}
	p->i++;
	f->has_prec = star(p, &n) && n >= 0;
	if (!f->has_prec)
		sink_c(p->out, "%!(BADPREC)");
	f->prec = f->has_prec ? (size_t)n : 0;
	p->after_index = false;
}

/* "%!" verb text: a complaint in the place of an operand. */
static void
complain(struct printer *p, uint32_t verb, const char *text)
{
	char rune[UTF8_MAX];

	sink_c(p->out, "%!");
	sink_add(p->out, rune, utf8_encode(verb, rune));
	sink_c(p->out, text);
}

static void
read_flags(struct printer *p, struct format *f)
{
	for (; more(p); p->i++) {
		switch (peek(p)) {
		case '#': f->sharp = true; break;
		case '0': f->zero = true; break;
		case '+': f->plus = true; break;
		case '-': f->minus = true; break;
		case ' ': f->space = true; break;
		default: return;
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
	if (!p->good) {
		complain(p, verb, "(BADINDEX)");
		return;
	}
	if (p->arg >= p->n_args) {
		complain(p, verb, "(MISSING)");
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

/* One directive; p->i is behind its '%'. False ends the format. */
static bool
directive(struct printer *p)
{
	struct format f = { .out = p->out };
	uint32_t verb;

	p->good = true;
	p->after_index = false;
	read_flags(p, &f);
	read_index(p);
	read_width(p, &f);
	read_precision(p, &f);
	if (!p->after_index)
		read_index(p);
	if (!more(p)) {
		sink_c(p->out, "%!(NOVERB)");
		return false;
	}
	p->i += utf8_decode(p->format.p + p->i, p->format.len - p->i, &verb);
	print_verb(p, &f, verb);
	return true;
}

/* Lists the operands that no verb used. */
static void
extra(struct printer *p)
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
format_text(struct builtin_ctx *ctx, struct str format,
    const struct format_arg *args, size_t n, struct value *ret)
{
	struct sink out;
	struct printer printer = { .out = &out, .format = format, .args = args,
		.n_args = n }, *p = &printer;
	ptrdiff_t at;

	sink_init(&out, ctx);
	while (more(p)) {
		at = str_find(format, STR("%"), p->i);
		if (at < 0)
			at = (ptrdiff_t)format.len;
		sink_add(&out, format.p + p->i, (size_t)at - p->i);
		p->i = (size_t)at + 1;
		if ((size_t)at == format.len || !directive(p) || out.full)
			break;
		if (!builtin_work(ctx, 16)) {
			sink_drop(&out);
			return BUILTIN_HALT;
		}
	}
	extra(p);
	return sink_end(&out, ret);
}

enum builtin_status
builtin_sprintf(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	struct format_arg *operands;
	size_t n = args[1].len;

	if (!builtin_whole(ctx, args[1]) ||
	    !arena_room(ctx->arena, n * sizeof(*operands)))
		return builtin_no_room(ctx);
	/* Once each, however often the format names one. */
	operands = arena_array(ctx->arena, n, sizeof(*operands));
	for (size_t i = 0; i < n; i++)
		operands[i] = format_arg_of(ctx, args[1].items[i]);
	return format_text(ctx, value_str(args[0]), operands, n, ret);
}
