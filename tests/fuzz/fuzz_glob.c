/* Fuzzes glob.match. The input is a glob, a newline and a subject. Matching
 * must finish within its budget, and the quoted subject must match itself, with
 * and without delimiters. */
#include <assert.h>

#include "rego/builtin/builtin.h"

enum { BUDGET = 8 << 20, FUEL = 1000000 };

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

static enum builtin_status
match(struct builtin_ctx *ctx, struct value glob, struct value delimiters, struct value text,
    struct value *ret)
{
	struct value args[] = { glob, delimiters, text };

	return builtin_find(STR("glob.match"))->fn(ctx, args, ret);
}

static void
check(struct builtin_ctx *ctx, struct value glob, struct value text)
{
	const struct value slash = value_string_c("/");
	struct value delimiters[] = { VALUE_NIL, value_array(&slash, 1) };
	struct value quoted, ret;
	enum builtin_status status;
	size_t i;

	if (builtin_find(STR("glob.quote_meta"))->fn(ctx, &text, &quoted) != BUILTIN_OK)
		return;
	for (i = 0; i < ARRAY_LEN(delimiters); i++) {
		status = match(ctx, glob, delimiters[i], text, &ret);
		assert(status != BUILTIN_TYPE_ERROR);
		if (status == BUILTIN_ERROR)
			assert(ctx->diag.text[0] != '\0');
		status = match(ctx, quoted, delimiters[i], text, &ret);
		assert(status == BUILTIN_HALT || (status == BUILTIN_OK && ret.tag == VALUE_TRUE));
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str input = str_from((const char *)data, size);
	ptrdiff_t cut = size == 0 ? -1 : str_find(input, STR("\n"), 0);
	struct builtin_ctx ctx = { .spend = spend };

	if (cut < 0 || !utf8_valid(input))
		return 0;
	fuel = FUEL;
	ctx.arena = arena_new();
	arena_set_budget(ctx.arena, BUDGET);
	check(&ctx, value_string(str_from(input.p, (size_t)cut)),
	    value_string(str_from(input.p + cut + 1, size - (size_t)cut - 1)));
	builtin_cache_free(ctx.cache);
	arena_free(ctx.arena);
	return 0;
}
