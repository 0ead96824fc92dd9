/* Fuzzes the builtins that parse DER certificates, certificate requests and
 * keys. They must finish within their budget. */
#include <assert.h>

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

static struct value
call(struct arena *arena, const char *name, struct value first, struct value second)
{
	struct builtin_ctx ctx = {
		.arena = arena, .spend = spend, .now_ns = INT64_C(1700000000000000000)
	};
	const struct value args[] = { first, second };
	struct value ret = VALUE_UNDEF;
	enum builtin_status status;

	fuel = FUEL;
	status = builtin_find(str_from_c(name))->fn(&ctx, args, &ret);
	assert(status == BUILTIN_OK || ctx.diag.text[0] != '\0' || fuel < FUEL);
	builtin_cache_free(ctx.cache);
	return status == BUILTIN_OK ? ret : VALUE_UNDEF;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const types[] = { "RSA PRIVATE KEY", "PRIVATE KEY", "EC PRIVATE KEY",
		"CERTIFICATE", "PUBLIC KEY" };
	struct arena *arena = arena_new();
	const struct value bytes = value_string(str_from((const char *)data, size));
	struct builtin_ctx ctx = { .arena = arena };
	struct value text, pem, none = value_string_c("e30.e30.AA");

	MUST(builtin_find(STR("base64.encode"))->fn(&ctx, &bytes, &text) == BUILTIN_OK);
	arena_set_budget(arena, arena_bytes(arena) + BUDGET);
	(void)call(arena, "crypto.x509.parse_certificates", text, none);
	(void)call(arena, "crypto.x509.parse_and_verify_certificates", text, none);
	(void)call(arena, "crypto.x509.parse_certificate_request", text, none);
	for (size_t i = 0; i < ARRAY_LEN(types); i++) {
		pem = value_string_c(arena_printf(arena,
		    "-----BEGIN %s-----\n" STR_FMT "\n-----END %s-----\n", types[i],
		    STR_ARG(value_str(text)), types[i]));
		(void)call(arena, "crypto.parse_private_keys", pem, none);
		(void)call(arena, "io.jwt.verify_rs256", none, pem);
	}
	arena_free(arena);
	return 0;
}
