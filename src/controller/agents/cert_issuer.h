/* Issues agent certificates with this member's intermediate CA. */
#pragma once

#include "controller/runtime/runtime.h"

struct cert_order {
	const char *region, *agent;
	struct str request; /* The certificate signing request, in PEM. */
	const struct pki_identity *renewed; /* NULL unless the agent renews its certificate. */
	int64_t node_issued_ns; /* The time of issue for a node agent that enrolls. */
};

/* Signs the certificate signing request of an agent that the caller has
 * authenticated. Returns the certificate and the trusted CAs as PEM strings in
 * `arena`, or ERR_UNSUPPORTED if this member has no issuer. */
[[nodiscard]] enum err cert_issuer_sign(const struct runtime *rt, struct arena *arena,
    const struct cert_order *order, struct value *ret_certificate, struct value *ret_authorities,
    struct diag *diag);

/* Returns the HTTP status of an enrollment that has failed with `code`. */
unsigned cert_issuer_http_status(enum err code);
