/* Loads this member's TLS certificate and reloads it after a rotation. */
#pragma once

#include "controller/runtime/runtime.h"

/* Certificate reload state. It must stay at one address while it is in use. */
struct credentials {
	const struct runtime *rt;
	struct daemon_credentials *watcher; /* NULL without credentials */
	net_fn *on_reload;
	void *data;
};

/* Opens the configured PKI directory. The caller closes the result, which is
 * NULL if no directory is configured. Returns ERR_INVAL if the certificate is
 * not this member's. */
[[nodiscard]] enum err credentials_load(const struct controller_config *config,
    struct pki **ret_pki, struct diag *diag);

/* Sets rt->pki and rt->proxy, and watches the certificate files. Calls
 * `on_reload` on the event loop thread whenever a certificate was loaded. */
[[nodiscard]] enum err credentials_open(struct credentials *credentials, struct runtime *rt,
    net_fn *on_reload, void *data, struct diag *diag);

/* Returns the certificate's expiry as an RFC 3339 string in `arena`, or
 * undefined without credentials. */
struct value credentials_expiry(const struct runtime *rt, struct arena *arena);
