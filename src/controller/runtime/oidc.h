/* OpenID Connect (OIDC) authentication: provider discovery and a cache of its
 * keys, which is refreshed in the background. Event loop thread only. */
#pragma once

#include "controller/runtime/runtime.h"

/* The provider's endpoints. They are empty until discovery has found them. */
struct oidc_endpoints {
	char keys[HTTP_URL_MAX], authorization[HTTP_URL_MAX], token[HTTP_URL_MAX];
};

/* Validates the oidc keys. Returns ERR_INVAL with the name of the key. */
[[nodiscard]] enum err oidc_config_check(const struct oidc_config *oidc, struct diag *diag);

/* Starts loading the provider's keys, or returns NULL without oidc-issuer. The
 * result lives until the process exits. */
struct oidc *oidc_start(const struct runtime *rt);

/* Verifies a token with the cached keys, and never waits for the provider.
 * Returns ERR_NOTFOUND if it is not a JWT of the issuer, or else ERR_DENIED. */
[[nodiscard]] enum err oidc_authenticate(struct oidc *oidc, struct str token, struct http_user *ret,
    struct diag *diag);

/* Returns the endpoints, which `oidc` owns. */
const struct oidc_endpoints *oidc_get_endpoints(const struct oidc *oidc);
