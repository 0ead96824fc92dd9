/* Issues agent certificates with this member's intermediate CA. */
#pragma once

#include "controller/runtime/runtime.h"

/* Signs the certificate signing request of an agent that the caller has
 * authenticated. Returns the certificate and the trusted CAs as PEM strings in
 * `arena`, or ERR_UNSUPPORTED if this member has no issuer. */
MUST_CHECK enum err cert_issuer_sign(const struct runtime *rt, struct arena *arena,
    const char *region, const char *agent, struct str request, const struct pki_identity *renewed,
    struct value *ret_certificate, struct value *ret_authorities, struct diag *diag);
