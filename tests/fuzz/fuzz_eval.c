/* Fuzzes the Rego evaluator. A module that compiles must evaluate within its
 * limits, deterministically, and identically with the bytecode and IR
 * interpreters. The first byte selects the options. */
#include <assert.h>

#include "rego/rego.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char input[] = "{\"a\":[1,2.5,\"x\"],\"b\":{\"c\":null,\"d\":true}}";
static const char base[] = "{\"a\":{\"b\":[1]},\"z\":{\"2\":3}}";

static enum err
print_result(const struct rego_query *query, const struct rego_eval *eval, struct buf *out)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct rego_results results;
	enum err e = rego_eval(query, eval, arena, &results, &errors);

	buf_clear(out);
	if (e == OK) {
		assert(errors.list.n == 0);
		for (size_t i = 0; i < results.n; i++) {
			value_to_rego(results.list[i].exprs[0], out);
			value_to_rego(results.list[i].bindings, out);
		}
	} else {
		assert(errors.list.n == 1);
		rego_errors_format(&errors, out);
	}
	arena_free(arena);
	return e;
}

static void
evaluate(struct rego_policy *policy, const char *text, unsigned mode)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct rego_eval eval = {
		.strict_errors = mode & 1,
		.limits = { .fuel = 20000, .memory = 4 << 20, .depth = 100 },
	};
	struct rego_query *query;
	struct buf first = { 0 }, second = { 0 };
	enum err e;

	e = value_from_json(arena, str_from_c(input), &json_limits_default, &eval.input, NULL);
	assert(e == OK);
	e = value_from_json(arena, str_from_c(base), &json_limits_default, &eval.data, NULL);
	assert(e == OK);
	e = rego_prepare(policy, str_from_c(text), NULL, &query, &errors);
	assert(e == OK);
	e = print_result(query, &eval, &first);
	(void)print_result(query, &eval, &second);
	assert(str_eq(buf_str(&first), buf_str(&second)));
	/* The two interpreters reach their limits at different steps. */
	eval.plain = true;
	if (print_result(query, &eval, &second) != ERR_LIMIT && e != ERR_LIMIT)
		assert(str_eq(buf_str(&first), buf_str(&second)));
	buf_fini(&first);
	buf_fini(&second);
	rego_query_free(query);
	arena_free(arena);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct rego_errors errors = { .arena = arena_new() };
	unsigned mode = size == 0 ? 0 : data[0];
	struct rego_options options = { .print = mode & 2, .not_keyword = mode & 4 };
	struct rego_source source = { "fuzz.rego", STR(""), mode & 8 ? REGO_V0 : REGO_V1 };
	struct rego_policy *policy;
	const char *text;
	enum err e;

	if (size > 1)
		source.text = str_from((const char *)data + 1, size - 1);
	e = rego_compile(&source, 1, &options, &policy, &errors);
	if (e == OK) {
		evaluate(policy, "data", mode);
		evaluate(policy, "data[x][y]", mode);
		rego_policy_unref(policy);
	} else {
		assert(errors.list.n > 0);
		/* The planner must never see an unbound variable. The compiler rejects
		 * them all, except for user-written names that look generated. */
		text = errors.list.items[0].text;
		assert(errors.list.items[0].code == REGO_PARSE ||
		    strstr(text, "no side of") == NULL);
		assert(errors.list.items[0].code == REGO_PARSE ||
		    strstr(text, "before it is bound") == NULL ||
		    strstr(text, "var __local") != NULL);
	}
	arena_free(errors.arena);
	return 0;
}
