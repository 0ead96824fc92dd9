/* Helpers shared by the builtins: OPA-compatible errors, operand conversion,
 * fuel and memory accounting, and a bounded string builder. */
#include "rego/builtin/helpers.h"

#include <stdio.h>

enum {
	VALUES_PER_STEP = 16, /* values per step */
	DIGITS_FREE = 64, /* numbers shorter than this cost no extra fuel */
	DIGITS_PER_STEP = 4,
	DIGIT_PAIRS_PER_STEP = 1024, /* Converting a number from and to text is superlinear. */
};

enum builtin_status
builtin_fail(struct builtin_ctx *ctx, const char *fmt, ...)
{
	char text[DIAG_TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	(void)err_set(&ctx->diag, ERR_EVAL, "%s", text);
	return BUILTIN_ERROR;
}

enum builtin_status
builtin_type_fail(struct builtin_ctx *ctx, const char *fmt, ...)
{
	char text[DIAG_TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	(void)err_set(&ctx->diag, ERR_EVAL, "%s", text);
	return BUILTIN_TYPE_ERROR;
}

enum builtin_status
builtin_fields_fail(struct builtin_ctx *ctx, unsigned operand, const char *problem,
    struct value *names, size_t n)
{
	struct buf text = { 0 };
	enum builtin_status status;

	value_to_rego(value_set_from(names, n), &text);
	status = builtin_type_fail(ctx, "operand %u %s parameters(s): %s", operand, problem,
	    buf_cstr(&text));
	buf_fini(&text);
	return status;
}

enum builtin_status
builtin_operand_fail(struct builtin_ctx *ctx, unsigned pos, const char *want, struct value got)
{
	return builtin_type_fail(ctx, "operand %u must be %s but got %s", pos, want,
	    value_type_name(got));
}

enum builtin_status
builtin_element_fail(struct builtin_ctx *ctx, unsigned pos, const char *want,
    struct value collection, struct value got)
{
	const char *kind = value_type_name(collection);

	return builtin_type_fail(ctx, "operand %u must be %s of %ss but got %s containing %s", pos,
	    kind, want, kind, value_type_name(got));
}

enum builtin_status
builtin_memory_exceeded(struct builtin_ctx *ctx)
{
	(void)err_set(&ctx->diag, ERR_LIMIT,
	    "the result exceeds the memory limit of the evaluation");
	return BUILTIN_HALT;
}

bool
builtin_charge_digits(struct builtin_ctx *ctx, uint64_t digits)
{
	return digits < DIGITS_FREE ||
	    builtin_charge_steps(ctx,
		digits / DIGITS_PER_STEP + digits * digits / DIGIT_PAIRS_PER_STEP);
}

enum builtin_status
builtin_arith(struct builtin_ctx *ctx, enum value_arith op, struct value a, struct value b,
    struct value *ret)
{
	uint64_t digits = (uint64_t)a.len + b.len; /* only big numbers have a length */

	if (!builtin_charge_digits(ctx, digits))
		return BUILTIN_HALT;
	return builtin_status_from_err(ctx, value_arith(ctx->arena, op, a, b, ret, &ctx->diag));
}

bool
builtin_charge_value(struct builtin_ctx *ctx, struct value v)
{
	uint64_t size = value_total_size(v);

	return arena_fits(ctx->arena, size * sizeof(v)) &&
	    builtin_charge_steps(ctx, size / VALUES_PER_STEP);
}

enum builtin_status
builtin_status_from_err(struct builtin_ctx *ctx, enum err e)
{
	if (e == OK)
		return BUILTIN_OK;
	if (ctx->diag.text[0] == '\0')
		(void)err_set(&ctx->diag, e, "%s", err_text(e));
	return e == ERR_LIMIT ? BUILTIN_HALT : BUILTIN_ERROR;
}

bool
value_plain_int(struct value v, int64_t *ret)
{
	char scratch[VALUE_NUMBER_TEXT];
	struct str text;

	if (v.tag == VALUE_INT) {
		*ret = v.i;
		return true;
	}
	if (v.tag != VALUE_NUM)
		return false;
	text = value_number_text(v, scratch);
	return memchr(text.p, 'e', text.len) == NULL && memchr(text.p, 'E', text.len) == NULL &&
	    value_to_int64(v, ret);
}

bool
builtin_int(struct builtin_ctx *ctx, unsigned pos, struct value v, int64_t *ret)
{
	if (value_plain_int(v, ret))
		return true;
	if (value_is_number(v))
		(void)builtin_type_fail(ctx,
		    "operand %u must be integer number but got floating-point number", pos);
	else
		(void)builtin_operand_fail(ctx, pos, "number", v);
	return false;
}

bool
builtin_charge_steps(struct builtin_ctx *ctx, uint64_t n)
{
	return ctx->spend == NULL || ctx->spend(ctx, n / 16 + 1);
}

/* Checks the memory budget and spends fuel for `n` items of `size` bytes. */
static bool
charge_allocation(struct builtin_ctx *ctx, size_t n, size_t size)
{
	if (n > UINT32_MAX || !arena_room(ctx->arena, n * size)) {
		(void)builtin_memory_exceeded(ctx);
		return false;
	}
	return builtin_charge_steps(ctx, n);
}

struct value *
builtin_items(struct builtin_ctx *ctx, size_t n)
{
	if (!charge_allocation(ctx, n, sizeof(struct value)))
		return NULL;
	return arena_array(ctx->arena, n, sizeof(struct value));
}

struct value_pair *
builtin_pairs(struct builtin_ctx *ctx, size_t n)
{
	if (!charge_allocation(ctx, n, sizeof(struct value_pair)))
		return NULL;
	return arena_array(ctx->arena, n, sizeof(struct value_pair));
}

/* Hashes byte by byte, so that the result does not depend on the platform. */
void
builtin_rng(const struct builtin_ctx *ctx, uint64_t salt, struct str name, struct rng *ret)
{
	uint64_t h = rng_mix(ctx->seed ^ salt);
	size_t i;

	for (i = 0; i < name.len; i++)
		h = rng_mix(h ^ (unsigned char)name.p[i]);
	rng_seed(ret, h);
}

/* -- sinks ---------------------------------------------------------------- */

void
sink_init(struct sink *sink, struct builtin_ctx *ctx)
{
	*sink = (struct sink){ .ctx = ctx };
}

/* Returns true if `more` bytes fit. Otherwise marks the sink as full. */
static bool
sink_has_room(struct sink *sink, size_t more)
{
	size_t len = sink->buf.len;

	if (sink->full)
		return false;
	if (more > UINT32_MAX - len || !arena_room(sink->ctx->arena, len + more))
		sink->full = true;
	return !sink->full;
}

void
sink_add(struct sink *sink, const char *p, size_t len)
{
	if (sink_has_room(sink, len))
		buf_add(&sink->buf, p, len);
}

void
sink_str(struct sink *sink, struct str s)
{
	sink_add(sink, s.p, s.len);
}

void
sink_c(struct sink *sink, const char *s)
{
	sink_add(sink, s, strlen(s));
}

void
sink_byte(struct sink *sink, char c)
{
	if (sink_has_room(sink, 1))
		buf_add_byte(&sink->buf, c);
}

void
sink_fill(struct sink *sink, char c, size_t n)
{
	if (!sink_has_room(sink, n) || n == 0)
		return;
	buf_reserve(&sink->buf, n);
	memset(sink->buf.data + sink->buf.len, c, n);
	sink->buf.len += n;
}

void
sink_quote(struct sink *sink, struct str s)
{
	struct buf quoted = { 0 };

	value_to_rego(value_string(s), &quoted);
	sink_str(sink, buf_str(&quoted));
	buf_fini(&quoted);
}

/* Copies `s` and replaces each invalid UTF-8 byte with U+FFFD. */
static void
sanitize_utf8(struct sink *to, struct str s)
{
	char out[UTF8_MAX];
	uint32_t rune;
	size_t i, n;

	for (i = 0; i < s.len; i += n) {
		n = utf8_decode(s.p + i, s.len - i, &rune);
		sink_add(to, out, utf8_encode(rune, out));
	}
}

enum builtin_status
sink_end(struct sink *sink, struct value *ret)
{
	struct sink sanitized;
	char *text;

	if (!sink->full && !utf8_valid(buf_str(&sink->buf))) {
		sink_init(&sanitized, sink->ctx);
		sanitize_utf8(&sanitized, buf_str(&sink->buf));
		buf_fini(&sink->buf);
		*sink = sanitized;
	}
	if (sink->full) {
		buf_fini(&sink->buf);
		return builtin_memory_exceeded(sink->ctx);
	}
	if (!builtin_charge_steps(sink->ctx, sink->buf.len / 4)) {
		buf_fini(&sink->buf);
		return BUILTIN_HALT;
	}
	text = arena_memdup(sink->ctx->arena, buf_str(&sink->buf).p, sink->buf.len);
	*ret = value_string(str_from(text, sink->buf.len));
	buf_fini(&sink->buf);
	return BUILTIN_OK;
}

void
sink_drop(struct sink *sink)
{
	buf_fini(&sink->buf);
}
