/* Dispatches builtins that the host implements: regent.pipeline and
 * application-defined (custom) builtins. */
#include "rego/builtin/host_interface.h"

#include "rego/builtin/helpers.h"

static bool
host_spend(const struct rego_host_call *call, uint64_t n)
{
	struct builtin_ctx *ctx = call->engine;

	return ctx->spend(ctx, n);
}

struct rego_host_call
builtin_host_call(struct builtin_ctx *ctx, const struct value *args)
{
	return (struct rego_host_call){ .args = args,
		.data = ctx->data,
		.arena = ctx->arena,
		.cancel = ctx->cancel,
		.spend = host_spend,
		.engine = ctx };
}

enum builtin_status
builtin_regent_pipeline(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct rego_host_call call = builtin_host_call(ctx, args);
	const struct rego_host *host = ctx->host;

	if (host == NULL || host->pipeline == NULL) {
		(void)err_set(&ctx->diag, ERR_UNSUPPORTED,
		    "available only in tests, and calls cannot be nested");
		return BUILTIN_HALT;
	}
	return host->pipeline(host->ctx, &call, ret, &ctx->diag) == OK ? BUILTIN_OK : BUILTIN_HALT;
}

enum builtin_status
builtin_call_custom(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	const struct rego_builtin *custom = ctx->custom;
	struct rego_host_call call = builtin_host_call(ctx, args);
	enum err e;

	call.data = VALUE_UNDEF;
	ctx->diag.text[0] = '\0';
	*ret = VALUE_UNDEF;
	e = custom->call(custom->ctx, &call, ret, &ctx->diag);
	if (e != OK)
		return e == ERR_EVAL ? BUILTIN_ERROR : BUILTIN_HALT;
	return value_defined(*ret) ? BUILTIN_OK : BUILTIN_UNDEFINED;
}
