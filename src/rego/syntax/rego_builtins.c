/* The rego.* builtins: rego.parse_module, rego.metadata.rule and
 * rego.metadata.chain. */
#include "rego/builtin/helpers.h"
#include "rego/syntax/ast_compare.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/ast_dump.h"

enum {
	TREE_PER_BYTE = 64, /* estimated AST bytes per source byte */
	TREE_JSON_MAX = 64 << 20, /* bytes of the AST as JSON */
};

/* Fails a rego.metadata call. In modules the compiler replaces these calls with
 * the annotations, so only calls from queries get here. */
static enum builtin_status
fail_outside_rule(struct builtin_ctx *ctx, const char *name)
{
	return builtin_fail(ctx, "the %s function must only be called within the scope of a rule",
	    name);
}

enum builtin_status
builtin_rego_metadata_chain(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	UNUSED(args);
	UNUSED(ret);
	return fail_outside_rule(ctx, "rego.metadata.chain");
}

enum builtin_status
builtin_rego_metadata_rule(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	UNUSED(args);
	UNUSED(ret);
	return fail_outside_rule(ctx, "rego.metadata.rule");
}

/* -- rego.parse_module ------------------------------------------------------ */

static enum builtin_status
syntax_fail(struct builtin_ctx *ctx, const struct rego_errors *errors)
{
	struct buf text = { 0 };
	enum builtin_status status;

	if (errors->list.n == 1)
		buf_add_c(&text, "1 error occurred: ");
	rego_errors_format(errors, &text);
	status = builtin_fail(ctx, "%s", buf_cstr(&text));
	buf_fini(&text);
	return status;
}

/* Converts the AST to a value through JSON. The size is unknown in advance, so
 * it is checked while writing and again before parsing. */
static enum builtin_status
tree_value(struct builtin_ctx *ctx, const struct ast_module *module, struct value *ret)
{
	enum { TREE_JSON_FIRST = 8 << 10 }; /* bytes; enough for a few rules */
	const struct ast_dump_options options = { .max = TREE_JSON_MAX };
	struct buf json = { 0 };
	enum builtin_status status = BUILTIN_HALT;

	buf_reserve(&json, TREE_JSON_FIRST);
	if (!ast_dump_json(module, &options, &json) || !arena_room(ctx->arena, json.len))
		status = builtin_memory_exceeded(ctx);
	else if (builtin_charge_steps(ctx, json.len))
		status = builtin_status_from_err(ctx,
		    value_from_json(ctx->arena, buf_str(&json), &json_limits_default, ret,
			&ctx->diag));
	buf_fini(&json);
	return status;
}

enum builtin_status
builtin_rego_parse_module(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct rego_errors errors = { 0 };
	enum builtin_status status;
	struct ast_module *module;
	const char *file;

	if (!builtin_charge_steps(ctx, args[1].len))
		return BUILTIN_HALT;
	if (!arena_room(ctx->arena, (size_t)args[1].len * TREE_PER_BYTE))
		return builtin_memory_exceeded(ctx);
	errors.arena = arena_new();
	file = arena_strndup(errors.arena, args[0].text, args[0].len);
	if (parse_module(errors.arena, file, value_str(args[1]), REGO_V1, &module, &errors) != OK) {
		status = syntax_fail(ctx, &errors);
	} else {
		ast_sort_module(errors.arena, module);
		status = tree_value(ctx, module, ret);
	}
	arena_free(errors.arena);
	return status;
}
