/* The print, trace and opa.runtime builtins, and template string interpolation. */
#include "rego/builtin/host_interface.h"
#include "rego/builtin/helpers.h"

/* Appends a value as OPA prints it; a string has no quotes. */
static void
add_plain(struct buf *out, struct value v)
{
	if (v.tag == VALUE_STRING)
		buf_add_str(out, value_str(v));
	else
		value_to_rego(v, out);
}

/* Returns the number of alternatives of an operand. A set holds the
 * alternatives, and an empty set means undefined. */
static size_t
choices(struct value operand)
{
	return operand.tag == VALUE_SET && operand.len > 0 ? operand.len : 1;
}

static void
add_choice(struct buf *out, struct value operand, size_t i)
{
	if (operand.tag != VALUE_SET)
		add_plain(out, operand);
	else if (operand.len == 0)
		buf_add_c(out, "<undefined>");
	else
		add_plain(out, operand.items[i]);
}

/* Prints one line per combination of alternatives, varying the last operand fastest. */
enum builtin_status
builtin_print(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value list = args[0];
	size_t lines = 1, line, i, rest, block;

	*ret = value_bool(true);
	if (ctx->print == NULL || list.tag != VALUE_ARRAY)
		return BUILTIN_OK;
	for (i = 0; i < list.len && lines <= UINT32_MAX; i++)
		lines *= choices(list.items[i]);
	if (!builtin_charge_value(ctx, list))
		return builtin_memory_exceeded(ctx);
	for (line = 0; line < lines; line++) {
		if (!builtin_charge_steps(ctx, 16 * (list.len + 1)))
			return BUILTIN_HALT;
		if (!arena_room(ctx->arena, ctx->print->len))
			return builtin_memory_exceeded(ctx);
		rest = line;
		block = lines;
		for (i = 0; i < list.len; i++) {
			block /= choices(list.items[i]);
			if (i > 0)
				buf_add_byte(ctx->print, ' ');
			add_choice(ctx->print, list.items[i], rest / block);
			rest %= block;
		}
		buf_add_byte(ctx->print, '\n');
	}
	return BUILTIN_OK;
}

enum builtin_status
builtin_template_string(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value parts = args[0];
	struct buf text = { 0 };
	struct sink sink;

	if (!builtin_charge_value(ctx, parts))
		return builtin_memory_exceeded(ctx);
	sink_init(&sink, ctx);
	for (size_t i = 0; i < parts.len && !sink.full; i++) {
		if (choices(parts.items[i]) > 1) {
			sink_drop(&sink);
			buf_fini(&text);
			return builtin_fail(ctx,
			    "template-strings must not produce multiple outputs");
		}
		buf_clear(&text);
		add_choice(&text, parts.items[i], 0);
		sink_str(&sink, buf_str(&text));
	}
	buf_fini(&text);
	return sink_end(&sink, ret);
}

/* Does nothing, because the test runner finds the test cases itself. */
enum builtin_status
builtin_test_case(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	UNUSED(ctx);
	UNUSED(args);
	return builtin_bool(true, ret);
}

enum builtin_status
builtin_trace(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	UNUSED(ctx);
	UNUSED(args);
	return builtin_bool(true, ret);
}

enum builtin_status
builtin_opa_runtime(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	UNUSED(args);
	*ret = ctx->host != NULL && value_defined(ctx->host->runtime) ? ctx->host->runtime :
									value_object_from(NULL, 0);
	return BUILTIN_OK;
}
