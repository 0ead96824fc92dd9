/* TLS for the HTTP server, through GnuTLS. Every `session` is a
 * gnutls_session_t. Event loop thread only. */
#pragma once

#include "net/http/http.h"

struct tls; /* a reference-counted certificate and key */

/* Returns a listener's current credentials, borrowed. */
struct pki_pem tls_pem(const struct http_listener_config *config);

/* Copies a listener's current certificate and key. Returns ERR_INVAL if
 * GnuTLS rejects them. */
[[nodiscard]] enum err tls_new(const struct http_listener_config *config, struct tls **ret,
    struct diag *diag);

/* Adds a reference and returns `tls`. Accepts NULL. */
struct tls *tls_ref(struct tls *tls);

/* Drops a reference. Accepts NULL. */
void tls_unref(struct tls *tls);

/* Configures a new session to present this certificate and request an optional
 * client certificate. */
void tls_begin(struct tls *tls, void *session);
/* Returns true if the handshake is complete. */
bool tls_is_open(void *session);

/* Returns true if the server has responded to the ClientHello. */
bool tls_has_answered(void *session);

/* Returns true if the interrupted handshake is waiting to write. */
bool tls_wants_write(void *session);
/* Verifies the client certificate and creates its peer. Returns
 * ERR_NOTFOUND if there is none, or ERR_DENIED with the reason. */
[[nodiscard]] enum err tls_peer(void *session, const struct pki *pki, struct pki_peer **ret,
    struct diag *diag);

/* Returns true if a connection has outlived its client certificate from an
 * external CA. `tls` may be NULL. */
bool tls_external_expired(const struct tls *tls, void *session);

/* Implements http_get_certificate(). `tls` may be NULL. */
struct http_certificate tls_external_peer(const struct tls *tls, void *session,
    struct arena *arena);

/* Returns true if the client certificate belongs to the front proxy. */
bool tls_is_proxy(void *session, const struct pki_proxy *proxy);

/* GnuTLS priority string. Finite-field groups are disabled, because the client
 * picks the group and each such handshake would block the loop for 0.1 s. Only
 * AEAD ciphers with forward secrecy remain, which excludes CBC. */
#define TLS_PRIORITIES \
	"NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:-GROUP-ALL:+GROUP-X25519:" \
	"+GROUP-SECP256R1:+GROUP-SECP384R1:-DHE-RSA:-RSA:-MAC-ALL:+AEAD"
