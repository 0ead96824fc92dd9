/* Builtins whose work the host does, and those that it brings itself. */
#include "rego/builtin/host.h"

#include "rego/builtin/support.h"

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

/* Of a host of tests; NULL = it is none. */
static enum builtin_status
ask_tests(struct builtin_ctx *ctx, rego_tests_fn *fn, const struct value *args,
    struct value *ret)
{
	struct rego_host_call call = builtin_host_call(ctx, args);

	if (fn == NULL) {
		IGNORE_RESULT(err_set(&ctx->diag, ERR_UNSUPPORTED,
		    "only tests may call it, and not within each other"));
		return BUILTIN_HALT;
	}
	return fn(ctx->host->ctx, &call, ret, &ctx->diag) == OK ? BUILTIN_OK :
								  BUILTIN_HALT;
}

enum builtin_status
builtin_regent_pipeline(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	return ask_tests(ctx, ctx->host == NULL ? NULL : ctx->host->pipeline,
	    args, ret);
}

enum builtin_status
builtin_regent_simulate(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	return ask_tests(ctx, ctx->host == NULL ? NULL : ctx->host->simulate,
	    args, ret);
}

enum builtin_status
builtin_own(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	const struct rego_builtin *own = ctx->own;
	struct rego_host_call call = builtin_host_call(ctx, args);
	enum err e;

	call.data = VALUE_UNDEF;
	ctx->diag.text[0] = '\0';
	*ret = VALUE_UNDEF;
	e = own->call(own->ctx, &call, ret, &ctx->diag);
	if (e != OK)
		return e == ERR_EVAL ? BUILTIN_ERROR : BUILTIN_HALT;
	return value_defined(*ret) ? BUILTIN_OK : BUILTIN_UNDEFINED;
}
