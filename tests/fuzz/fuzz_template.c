/* Fuzzes strings.render_template. The input is a JSON object, a newline and a
 * template. Rendering must stay within its budget, and a template without
 * actions must render unchanged. */
#include <assert.h>

#include "rego/builtin/builtin.h"

enum { BUDGET = 8 << 20, FUEL = 100000 };

static uint64_t fuel;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool
spend(struct builtin_ctx *ctx, uint64_t n)
{
	UNUSED(ctx);
	if (n > fuel)
		return false;
	fuel -= n;
	return true;
}

/* Returns false for variables with characters that Go quotes differently from
 * JSON. The builtin rejects those, as in OPA. */
static bool
is_readable(struct arena *arena, struct value data)
{
	struct buf text = { 0 };
	struct value again;
	bool readable;

	value_to_rego(data, &text);
	readable = value_from_json(arena, buf_str(&text), NULL, &again, NULL) == OK;
	buf_fini(&text);
	return readable;
}

static void
render(struct builtin_ctx *ctx, struct value template, struct value data)
{
	struct value args[] = { template, data }, ret;
	enum builtin_status status;
	bool plain = str_find(value_str(template), STR("{{"), 0) < 0 &&
	    str_find(value_str(template), STR("<no value>"), 0) < 0;

	status = builtin_find(STR("strings.render_template"))->fn(ctx, args, &ret);
	assert(status != BUILTIN_TYPE_ERROR || data.tag != VALUE_OBJECT);
	if (status == BUILTIN_ERROR)
		assert(ctx->diag.text[0] != '\0');
	if (plain && data.tag == VALUE_OBJECT && status != BUILTIN_HALT &&
	    is_readable(ctx->arena, data))
		assert(status == BUILTIN_OK && value_eq(ret, template));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str input = str_from((const char *)data, size);
	ptrdiff_t cut = size == 0 ? -1 : str_find(input, STR("\n"), 0);
	struct builtin_ctx ctx = { .spend = spend };
	struct value object;

	if (cut < 0 || !utf8_valid(input))
		return 0;
	fuel = FUEL;
	ctx.arena = arena_new();
	if (value_from_json(ctx.arena, str_from(input.p, (size_t)cut), NULL, &object, NULL) == OK) {
		arena_set_budget(ctx.arena, arena_bytes(ctx.arena) + BUDGET);
		render(&ctx, value_string(str_from(input.p + cut + 1, size - (size_t)cut - 1)),
		    object);
	}
	builtin_cache_free(ctx.cache);
	arena_free(ctx.arena);
	return 0;
}
