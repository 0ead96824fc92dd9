/* Fuzzes the GraphQL builtins. The input is a query, a line "---" and a schema.
 * The builtins must finish within their budget and agree on validity. */
#include <assert.h>

#include "base/utf8.h"
#include "rego/builtin/builtin.h"

enum { BUDGET = 32 << 20, FUEL = 2000000 };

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

/* Calls a builtin and returns undefined on error. Sets `*halted` if a limit was
 * reached. */
static struct value
call(struct builtin_ctx *ctx, const char *name, const struct value *args, bool *halted)
{
	struct value ret = VALUE_UNDEF;
	enum builtin_status status;

	fuel = FUEL;
	ctx->diag.text[0] = '\0';
	status = builtin_find(str_from_c(name))->fn(ctx, args, &ret);
	if (status == BUILTIN_HALT)
		*halted = true;
	assert(status != BUILTIN_ERROR || ctx->diag.text[0] != '\0');
	return status == BUILTIN_OK ? ret : VALUE_UNDEF;
}

static void
check(struct builtin_ctx *ctx, struct value query, struct value schema)
{
	struct value args[] = { query, schema }, trees[2];
	struct value valid, both, verified;
	bool halted = false;

	valid = call(ctx, "graphql.schema_is_valid", &schema, &halted);
	both = call(ctx, "graphql.is_valid", args, &halted);
	verified = call(ctx, "graphql.parse_and_verify", args, &halted);
	trees[0] = call(ctx, "graphql.parse_query", &query, &halted);
	trees[1] = call(ctx, "graphql.parse_schema", &schema, &halted);
	if (halted)
		return;
	assert(verified.items[0].tag == both.tag);
	assert(both.tag != VALUE_TRUE || valid.tag == VALUE_TRUE);
	assert(both.tag != VALUE_TRUE || value_defined(trees[0]));
	assert(valid.tag != VALUE_TRUE || value_defined(trees[1]));
	if (value_defined(trees[0]) && value_defined(trees[1]))
		(void)call(ctx, "graphql.parse", trees, &halted);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct str line = STR("\n---\n");
	struct str input = str_from((const char *)data, size);
	ptrdiff_t cut = size == 0 ? -1 : str_find(input, line, 0);
	struct builtin_ctx ctx = { .spend = spend };
	size_t at = (size_t)cut + line.len;

	if (cut < 0 || !utf8_valid(input))
		return 0;
	ctx.arena = arena_new();
	arena_set_budget(ctx.arena, BUDGET);
	check(&ctx, value_string(str_from(input.p, (size_t)cut)),
	    value_string(str_from(input.p + at, size - at)));
	builtin_cache_free(ctx.cache);
	arena_free(ctx.arena);
	return 0;
}
