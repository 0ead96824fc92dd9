/* Fuzzes all builtins. The input is a builtin's name, a newline, and a JSON
 * array of operands in which {"$set": [...]} denotes a set. The call must
 * return a result or an error within its budget, and a result must serialize to
 * valid JSON. */
#include <assert.h>

#include "rego/builtin/builtin.h"

enum { BUDGET = 8 << 20, FUEL = 200000 };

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

static struct value
with_sets(struct arena *arena, struct value v)
{
	const struct value *set;
	struct value_pair *pairs;
	struct value *items;
	size_t i;

	if (v.tag == VALUE_OBJECT) {
		set = value_object_get_c(v, "$set");
		if (set != NULL && set->tag == VALUE_ARRAY) {
			v = with_sets(arena, *set);
			items = arena_memdup(arena, v.items, v.len * sizeof(*items));
			return value_set_from(items, v.len);
		}
		pairs = arena_array(arena, v.len, sizeof(*pairs));
		for (i = 0; i < v.len; i++) {
			pairs[i].key = v.pairs[i].key;
			pairs[i].val = with_sets(arena, v.pairs[i].val);
		}
		return value_object_from(pairs, v.len);
	}
	if (v.tag != VALUE_ARRAY)
		return v;
	items = arena_array(arena, v.len, sizeof(*items));
	for (i = 0; i < v.len; i++)
		items[i] = with_sets(arena, v.items[i]);
	return value_array(items, v.len);
}

static void
call(const struct builtin *b, struct arena *arena, struct value list)
{
	struct builtin_ctx ctx = { .arena = arena, .spend = spend };
	struct value args[BUILTIN_ARGS_MAX], ret = VALUE_UNDEF, parsed;
	struct arena *copy;
	struct buf json = { 0 };
	enum builtin_status status;
	enum err e;
	unsigned i;

	for (i = 0; i < b->arity; i++)
		args[i] = i < list.len ? list.items[i] : VALUE_NIL;
	fuel = FUEL;
	status = b->fn(&ctx, args, &ret);
	if (status == BUILTIN_OK) {
		assert(value_defined(ret));
		copy = arena_new(); /* without a budget */
		value_to_json(value_to_json_value(copy, ret), JSON_COMPACT, &json);
		e = value_from_json(copy, buf_str(&json), NULL, &parsed, &ctx.diag);
		assert(e == OK);
		arena_free(copy);
		buf_fini(&json);
	} else if (status == BUILTIN_ERROR || status == BUILTIN_TYPE_ERROR) {
		assert(ctx.diag.text[0] != '\0');
	}
	builtin_cache_free(ctx.cache);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str text = str_from((const char *)data, size);
	ptrdiff_t cut = size == 0 ? -1 : str_find(text, STR("\n"), 0);
	const struct builtin *b;
	struct arena *arena;
	struct value list;

	if (cut < 0)
		return 0;
	b = builtin_find(str_from(text.p, (size_t)cut));
	if (b == NULL || b->fn == NULL)
		return 0;
	arena = arena_new();
	if (value_from_json(arena, str_from(text.p + cut + 1, size - (size_t)cut - 1), NULL, &list,
		NULL) == OK &&
	    list.tag == VALUE_ARRAY) {
		list = with_sets(arena, list);
		arena_set_budget(arena, arena_bytes(arena) + BUDGET);
		call(b, arena, list);
	}
	arena_free(arena);
	return 0;
}
