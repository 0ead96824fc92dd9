/* TLS of the HTTP server, which is GnuTLS's: our certificate, and theirs. */
#pragma once

#include "net/pki/pki.h"

struct tls; /* a certificate and its key, as long as a connection has it */

MUST_CHECK enum err tls_new(const struct pki *pki, struct tls **ret,
    struct diag *diag);
struct tls *tls_ref(struct tls *tls); /* NULL is fine, here and below */
void tls_unref(struct tls *tls);

/* Before the first byte of a `session` (gnutls_session_t): it shows this
 * certificate, and asks for one, but does without. */
void tls_begin(struct tls *tls, void *session);
/* Has its handshake ended? And until then: does it wait for room to write? */
bool tls_is_open(void *session);
bool tls_writes(void *session);
/* Whose certificate was shown in that session? ERR_NOTFOUND: none; ERR_DENIED
 * tells why it proves nothing here. */
MUST_CHECK enum err tls_peer(void *session, const struct pki *pki,
    struct pki_identity *ret, struct diag *diag);

/* Is it the front proxy that showed a certificate there? */
bool tls_is_proxy(void *session, const struct pki_proxy *proxy);

/* What is spoken, as GnuTLS writes it. The client chooses among the groups: those of
 * finite fields would take the loop a tenth of a second for each. */
#define TLS_PRIORITIES \
	"NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:-GROUP-ALL:+GROUP-X25519:" \
	"+GROUP-SECP256R1:+GROUP-SECP384R1:-DHE-RSA"
