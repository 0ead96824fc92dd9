/* Fuzzes the JSON Schema builtins. The input is a schema, a newline and a
 * document. Both builtins must stay within their budget, and a match must have
 * errors if and only if it is false. */
#include <assert.h>

#include "rego/builtin/builtin.h"

enum { BUDGET = 16 << 20, FUEL = 500000 };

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

static void
check(struct builtin_ctx *ctx, struct value schema, struct value document)
{
	struct value args[] = { document, schema }, verdict, ret;
	enum builtin_status status;

	status = builtin_find(STR("json.verify_schema"))->fn(ctx, &schema, &verdict);
	if (status == BUILTIN_HALT)
		return;
	assert(status == BUILTIN_OK);
	status = builtin_find(STR("json.match_schema"))->fn(ctx, args, &ret);
	if (status != BUILTIN_OK) {
		assert(ctx->diag.text[0] != '\0' || status == BUILTIN_HALT);
		return;
	}
	assert(verdict.items[0].tag == VALUE_TRUE);
	assert((ret.items[0].tag == VALUE_TRUE) == (ret.items[1].len == 0));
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
