/* Fuzzes the Rego compiler and checks the postconditions that compile.h
 * documents. What compiles also goes through the static check of bundles.
 * The first byte selects the options. */
#include <assert.h>

#include "decision/check/check.h"
#include "rego/compile/compile.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/visit.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool
check_term(struct ast_visitor *visitor, struct ast_term *term)
{
	UNUSED(visitor);
	assert(term->kind != TERM_CALL);
	return false;
}

static bool
check_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	const struct ast_term *operator;

	UNUSED(visitor);
	assert(expr->kind != EXPR_SOME);
	if (expr->kind == EXPR_EVERY)
		assert(expr->every->key != NULL);
	if (expr->kind != EXPR_CALL || expr->call.n != 3)
		return false;
	operator = expr->call.items[0];
	assert(operator->kind == TERM_REF);
	if (operator->list.n == 1 && operator->list.items[0]->kind == TERM_VAR)
		assert(!str_eq(operator->list.items[0]->var, STR("assign")));
	return false;
}

static void
check_result(const struct compiled *compiled)
{
	struct ast_visitor visitor = { .term = check_term, .expr = check_expr };

	for (size_t i = 0; i < compiled->n_rules; i++) {
		struct ast_rule *rule = compiled->rules[i];

		for (; rule != NULL; rule = rule->else_rule) {
			assert(rule->body.n > 0);
			assert(rule->path.n >= 3);
			ast_walk_rule(&visitor, rule);
		}
	}
}

static void
check_as_bundle(struct arena *arena, struct str text, enum rego_version version)
{
	const struct rego_source source = { "fuzz.rego", text, version };
	const struct bundle bundle = { .sources = &source,
		.n_sources = 1,
		.scaling = "data.scaling",
		.circuit = "data.circuit_breaker" };
	struct rego_errors errors = { .arena = arena }, warnings = { .arena = arena };
	const struct policy_check check = { .errors = &errors, .warnings = &warnings };
	enum err e = policy_check_sources(&bundle, &check);

	assert((e == OK) == (errors.list.n == 0));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	unsigned mode = size == 0 ? 0 : data[0];
	struct rego_options options = {
		.strict = mode & 1, .print = mode & 2, .not_keyword = mode & 4
	};
	struct ast_module *module;
	struct compiled *compiled;
	struct str text = size == 0 ? STR("") : str_from((const char *)data + 1, size - 1);

	if (parse_module(arena, "fuzz.rego", text, mode & 8 ? REGO_V0 : REGO_V1, &module,
		&errors) == OK) {
		if (compile_modules(arena, &module, 1, &options, &compiled, &errors) == OK)
			check_result(compiled);
		else
			assert(errors.list.n > 0);
	}
	if (errors.list.n == 0)
		check_as_bundle(arena, text, mode & 8 ? REGO_V0 : REGO_V1);
	arena_free(arena);
	return 0;
}
