/* Fuzzes the OIDC verifier. The input serves as a key set, as a token and as the
 * claims of a signed token. No token may pass, and every user name is valid. */
#include "controller/runtime/oidc_token.h"
#include "storage/state/state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct oidc_config config = {
		.issuer = "i", .audience = "a", .username_claim = "email", .groups_claim = "groups"
	};
	struct str input = str_from((const char *)data, size);
	struct arena *arena = arena_new();
	struct oidc_keys keys = { 0 };
	struct diag diag = { 0 };
	struct http_user user;

	(void)oidc_keys_load(&keys, input, &diag);
	MUST(oidc_token_verify(&config, &keys, input, 0, &user, &diag) != OK);
	if (oidc_claims_verify(&config, oidc_parse_object(arena, input), NS_PER_S, &user, &diag) ==
	    OK)
		MUST(state_principal_is_oidc(str_from_c(user.name)) && user.expires_ns > 0);
	oidc_keys_fini(&keys);
	arena_free(arena);
	return 0;
}
