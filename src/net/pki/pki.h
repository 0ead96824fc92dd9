/* Public key infrastructure (PKI): X.509 identities, mutual TLS, certificate
 * issuance and rotation.
 *
 * Each program has a directory with its certificate, key and trusted CAs. An
 * identity is a SPIFFE ID in the certificate's URI name, so SPIRE, cert-manager
 * or `regent auth cert` can issue it:
 *
 *   spiffe://CLUSTER/member/2
 *   spiffe://CLUSTER/agent/REGION/ID
 *   spiffe://CLUSTER/operator/NAME
 *
 * Other identities and other clusters are rejected. This module only
 * authenticates; the caller authorizes. A `struct pki` and everything created
 * from it belong to one thread, except as noted under "Sessions on other
 * threads". */
#pragma once

#include <stdint.h>

#include "base/base.h"
#include "base/name_validation.h"

enum {
	PKI_CLUSTER_BYTES = 255, /* longest cluster name */
	PKI_URI_MAX = 9 + PKI_CLUSTER_BYTES + 7 + 2 * (NAME_ID_BYTES + 1),
	PKI_FILE_MAX = 64 << 10, /* largest PEM file */
	PKI_CHAIN_MAX = 16 << 10, /* largest DER chain from a peer */
	PKI_CHAIN_CERTS_MAX = 8,
	PKI_SIGNATURE_MAX = 512, /* bytes; P-256 needs 72 */
	PKI_HOSTS_MAX = 16, /* host names per certificate */
	PKI_REQUEST_MAX = 2048, /* largest certificate signing request (CSR) */
	PKI_SECRET_SIZE = 16, /* bytes of a join token's secret */
	PKI_FINGERPRINT_SIZE = 16, /* bytes of the CA's SHA-256 fingerprint in a token */
	PKI_TOKEN_HEX = 2 * (PKI_SECRET_SIZE + PKI_FINGERPRINT_SIZE) + 1,
	PKI_PROOF_SIZE = 32,
	PKI_PROOF_HEX = 2 * PKI_PROOF_SIZE + 1, /* including the NUL */
	PKI_TOKEN_SIGNATURE_SIZE = 64,
	PKI_TOKEN_SIGNATURE_HEX = 2 * PKI_TOKEN_SIGNATURE_SIZE + 1,
};

enum pki_kind { PKI_MEMBER, PKI_AGENT, PKI_OPERATOR };

struct pki_identity {
	enum pki_kind kind;
	uint64_t member; /* members only; never 0 */
	char cluster[PKI_CLUSTER_BYTES + 1];
	char region[NAME_ID_BYTES + 1]; /* agents only */
	char name[NAME_ID_BYTES + 1]; /* agent id or operator name */
	/* The remaining fields are set only for a verified peer. */
	char key[SHA256_HEX_SIZE]; /* SHA-256 of the public key */
	int64_t issued_ns; /* time of issue, which an agent's renewals keep */
};

/* Parses a SPIFFE ID in one of the three forms, or returns ERR_INVAL. */
[[nodiscard]] enum err pki_identity_parse(struct str uri, struct pki_identity *ret_identity,
    struct diag *diag);
/* Formats the identity as a NUL-terminated SPIFFE ID. */
void pki_identity_write(const struct pki_identity *identity, char out[PKI_URI_MAX]);

/* -- Credentials ----------------------------------------------------------- */

struct pki;

/* Loads ca.pem, cert.pem and key.pem from `folder`, or their equivalents from
 * cert-manager (ca.crt, tls.crt, tls.key) or SPIRE (bundle.pem, svid.pem,
 * svid_key.pem). Errors name the file. An expired certificate is accepted,
 * because it may be rotated soon; see pki_until_ns(). */
[[nodiscard]] enum err pki_open(const char *folder, struct pki **ret_pki, struct diag *diag);
/* Loads only the CAs of `folder`, for a client that has no certificate. The
 * result serves only for pki_session_new(), and accepts peers of any cluster
 * that those CAs have signed. */
[[nodiscard]] enum err pki_open_anonymous(const char *folder, struct pki **ret_pki,
    struct diag *diag);
/* Returns true if `folder` contains a certificate under a supported name. */
bool pki_has_certificate(const char *folder);

/* Frees the credentials, after all sessions that use them. Accepts NULL. */
void pki_close(struct pki *pki);
/* Reads the files once they have changed and stayed stable for two calls, which
 * avoids reading half a rotation. Call this every few seconds. If they are invalid,
 * returns the error once. It may run on another thread, beside any function other
 * than itself, pki_commit_reload() and pki_close(). */
[[nodiscard]] enum err pki_prepare_reload(struct pki *pki, struct diag *diag);
/* Switches to the files that pki_prepare_reload() has read. Returns false if there
 * are none. */
bool pki_commit_reload(struct pki *pki);

/* Returns the program's own identity, valid until pki_close(). */
const struct pki_identity *pki_self(const struct pki *pki);
/* Returns the start of the chain's validity period, in Unix nanoseconds. */
int64_t pki_from_ns(const struct pki *pki);

/* Returns the end of the chain's validity period, in Unix nanoseconds. */
int64_t pki_until_ns(const struct pki *pki);
/* Returns the expiry of the trusted CA that has signed the chain, or 0 if it is unknown. */
int64_t pki_authority_until_ns(const struct pki *pki);
/* Returns the expiry of the first certificate in a PEM text, or 0 if it has none. */
int64_t pki_pem_until_ns(const char *pem);
/* Returns true if less than a fifth of the validity period remains. */
bool pki_needs_renewal(const struct pki *pki, int64_t wall_ns);

struct pki_period { /* Unix nanoseconds; all zeros if unknown */
	int64_t from_ns, until_ns;
};
/* Reads the validity period of a PEM file. A chain ends with the certificate that expires
 * first, and a bundle of CAs with the one that expires last. Can block. Thread-safe. */
struct pki_period pki_file_period(const char *path, bool is_bundle);
/* Returns true if less than a fifth of the period remains at `wall_ns`. */
bool pki_period_is_ending(int64_t from_ns, int64_t until_ns, int64_t wall_ns);

/* Returns true if the certificate is valid for the DNS name `host`. */
bool pki_has_host(const struct pki *pki, struct str host);

/* PEM texts for libraries that do their own TLS. */
struct pki_pem {
	const char *ca, *cert, *key;
};

/* Returns the current texts, valid until the next reload that changes them. */
struct pki_pem pki_pem(const struct pki *pki);

/* -- Peers ----------------------------------------------------------------- */

/* Returns the program's certificate chain as DER, for pki_peer_new(). Valid as
 * long as pki_pem(). */
struct str pki_chain(const struct pki *pki);

/* A peer whose certificate has been verified. */
struct pki_peer;

/* Starts the error text for a peer whose chain is untrusted, expired or revoked. */
#define PKI_VERIFY_FAILED "certificate verification failed: "

/* Verifies a TLS client's untrusted DER chain, including its extended key usage and
 * the deny list, or returns ERR_DENIED with the reason. This takes about 0.3 ms, so
 * reuse the peer. */
[[nodiscard]] enum err pki_peer_new(const struct pki *pki, struct str chain,
    struct pki_peer **ret_peer, struct diag *diag);
void pki_peer_free(struct pki_peer *peer); /* Accepts NULL. */
/* Returns the identity, which the peer owns. */
const struct pki_identity *pki_peer_identity(const struct pki_peer *peer);

/* Returns the expiry of the peer's chain, in Unix nanoseconds. */
int64_t pki_peer_until_ns(const struct pki_peer *peer);
/* Returns ERR_DENIED if the peer has since expired, been revoked or lost its CA. This
 * is cheap enough for every message, because only a change repeats the work. */
[[nodiscard]] enum err pki_peer_check(const struct pki *pki, struct pki_peer *peer,
    struct diag *diag);
/* Returns ERR_DENIED if the deny list matches the peer. Thread-safe. */
[[nodiscard]] enum err pki_peer_check_revoked(struct pki_peer *peer, struct diag *diag);

/* -- Front proxies --------------------------------------------------------- */

/* A trusted proxy with its own CA that authenticates and authorizes its users,
 * such as the Kubernetes API server. */
struct pki_proxy;

/* Loads the proxy's CA from the PEM file `path`. `name` is the required common
 * name. Errors name the file. */
[[nodiscard]] enum err pki_proxy_open(const char *path, const char *name,
    struct pki_proxy **ret_proxy, struct diag *diag);
void pki_proxy_free(struct pki_proxy *proxy); /* Accepts NULL. */
/* Verifies that an untrusted DER chain belongs to the proxy, or returns ERR_DENIED. */
[[nodiscard]] enum err pki_proxy_check(const struct pki_proxy *proxy, struct str chain,
    struct diag *diag);

/* -- TLS sessions ---------------------------------------------------------- */

/* The OpenSSL cipher list for TLS 1.2: AEAD with forward secrecy, and so no CBC. */
#define PKI_TLS12_CIPHERS "ECDHE+AESGCM:ECDHE+CHACHA20"

/* One side of a mutual TLS 1.3 connection. It works on buffers and never
 * blocks; the caller does the socket I/O. */
struct pki_session;

/* Creates a session that borrows `pki`. A client starts the handshake by
 * calling pki_session_read() with no bytes. */
struct pki_session *pki_session_new(struct pki *pki, bool is_client);
void pki_session_free(struct pki_session *session); /* Accepts NULL. */
/* Also allows TLS 1.2 with AEAD ciphers. Call this before the handshake. */
void pki_session_allow_12(struct pki_session *session);
/* Makes the client certificate optional and sets the ALPN protocol, such as
 * "h2". Call this before the handshake. */
void pki_session_allow_anonymous(struct pki_session *session, const char *protocol);
/* Processes received bytes. Appends decrypted data to `plain` and bytes to send
 * to `out`; after an error, `out` holds the alert. Returns ERR_DENIED if either
 * side rejects the other, or ERR_CLOSED after close_notify. */
[[nodiscard]] enum err pki_session_read(struct pki_session *session, const void *bytes, size_t len,
    struct buf *plain, struct buf *out, struct diag *diag);
/* Returns true once the handshake is complete. */
bool pki_session_is_open(const struct pki_session *session);
/* Encrypts `bytes` and appends the records to `out`. The session must be open. */
void pki_session_write(struct pki_session *session, const void *bytes, size_t len, struct buf *out);
/* Returns the peer, or NULL during the handshake or without a client certificate. */
struct pki_peer *pki_session_peer(const struct pki_session *session);
/* Calls pki_peer_check() for the session's peer, which must exist. */
[[nodiscard]] enum err pki_session_check(struct pki_session *session, struct diag *diag);

/* -- Sessions on other threads --------------------------------------------- */

struct bio_st;
struct ssl_ctx_st;
struct ssl_st;

/* Returns a reference to the current credentials as an immutable OpenSSL context,
 * which any thread may use. Free it with SSL_CTX_free(). */
struct ssl_ctx_st *pki_context_ref(const struct pki *pki);

/* Creates a session that owns `bio` and is independent of any `struct pki`. The caller
 * reads and writes with OpenSSL, and must not call pki_session_check(). */
struct pki_session *pki_session_on_bio(struct ssl_ctx_st *context, struct bio_st *bio,
    bool is_client);

/* Returns the session's OpenSSL connection. */
struct ssl_st *pki_session_ssl(const struct pki_session *session);

/* Describes a result of SSL_get_error(). Returns ERR_CLOSED or ERR_DENIED. */
enum err pki_session_error(struct pki_session *session, int ssl_error, struct diag *diag);

/* -- Certificate authority ------------------------------------------------- */

/* Creates a root CA as ca.pem and ca-key.pem in `folder`. Returns ERR_EXISTS if
 * there is one. */
[[nodiscard]] enum err pki_authority_new(const char *folder, const char *cluster, int64_t valid_ns,
    struct diag *diag);
/* Issues or renews a certificate and key for `name` ("member/2", "agent/eu/n1",
 * "operator/ann") in `folder`. `hosts` are DNS names and IP addresses for
 * clients that check them. Returns ERR_EXISTS if `folder` holds another
 * identity, or ERR_INVAL if the CA has expired. */
[[nodiscard]] enum err pki_issue(const char *authority, const char *name, const char *const hosts[],
    size_t n_hosts, int64_t valid_ns, const char *folder, struct diag *diag);

/* -- Agent enrollment ------------------------------------------------------ */

#define PKI_ISSUER_CERT "issuer.pem"

/* Creates an intermediate CA for agents as issuer.pem and issuer-key.pem in a
 * member's `folder`. A NULL `region` covers all regions. Returns
 * ERR_UNSUPPORTED if the root forbids intermediates. */
[[nodiscard]] enum err pki_issuer_new(const char *authority, const char *region, int64_t valid_ns,
    const char *folder, struct diag *diag);
/* Returns true if the program's directory has an agent issuer. */
bool pki_has_issuer(const struct pki *pki);
/* Returns an error unless the program's issuer can sign certificates that the program itself would
 * accept. The check takes milliseconds, so a success is reused for `max_age_ns`. */
[[nodiscard]] enum err pki_check_issuer(struct pki *pki, int64_t max_age_ns, struct diag *diag);
/* Computes the truncated SHA-256 fingerprint of the program's trust anchor. */
void pki_authority_fingerprint(const struct pki *pki, unsigned char out[PKI_FINGERPRINT_SIZE]);
/* Signs the CSR of an agent that the caller has authenticated, and appends the
 * PEM chain. Returns ERR_INVAL for a bad CSR, ERR_DENIED if the issuer does not
 * cover the agent, or ERR_NOTFOUND without an issuer. `renewed` is the peer that
 * renews its certificate, or NULL. A renewal must keep the key and inherits the time
 * of issue, so that it cannot escape a revocation. */
[[nodiscard]] enum err pki_issue_agent(const struct pki *pki, const char *region, const char *agent,
    struct str request, int64_t valid_ns, const struct pki_identity *renewed,
    struct buf *certificate, struct diag *diag);
/* Computes the SHA-256 of a CSR's public key, or returns ERR_INVAL. */
[[nodiscard]] enum err pki_request_key(struct str request, char ret[SHA256_HEX_SIZE],
    struct diag *diag);

/* A one-time join token: a secret and the pinned CA fingerprint. */
struct pki_token {
	unsigned char secret[PKI_SECRET_SIZE], fingerprint[PKI_FINGERPRINT_SIZE];
};
/* Generates the token's secret. `ret_proof` receives its public key, which the
 * cluster stores. */
void pki_token_new(struct pki_token *token, char ret_proof[PKI_PROOF_HEX]);

/* Formats the token as hexadecimal. */
void pki_token_write(const struct pki_token *token, char out[PKI_TOKEN_HEX]);

/* Parses a hexadecimal token, or returns ERR_INVAL. */
[[nodiscard]] enum err pki_token_read(struct str text, struct pki_token *ret, struct diag *diag);
/* Signs an agent's CSR with the token's secret. */
void pki_token_sign(const struct pki_token *token, const char *region, const char *agent,
    struct str request, char out[PKI_TOKEN_SIGNATURE_HEX]);
/* Verifies a pki_token_sign() signature against the stored `proof`, or returns
 * ERR_DENIED. */
[[nodiscard]] enum err pki_proof_check(struct str proof, const char *region, const char *agent,
    struct str request, struct str signature, struct diag *diag);

/* Appends a PEM CSR for the key in `folder`, generating the key if needed. */
[[nodiscard]] enum err pki_request(const char *folder, struct buf *request, struct diag *diag);
/* Appends a PEM CSR for the key that is in use. */
void pki_renewal_request(const struct pki *pki, struct buf *request);
/* Verifies an issued certificate and stores it in `folder` for pki_open(). With
 * a token, only the pinned CA is trusted. Without one, all `authorities` are,
 * so they must come from an authenticated member. Returns ERR_DENIED or
 * ERR_INVAL. */
[[nodiscard]] enum err pki_install_certificate(const char *folder, const char *region,
    const char *agent, const struct pki_token *token, struct str certificate,
    struct str authorities, struct diag *diag);
/* Returns true if the certificate came from an agent issuer, which can renew it. */
bool pki_is_enrolled(const struct pki *pki);
