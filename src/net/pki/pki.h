/* The front door of pki: who somebody is, proved by a certificate.
 *
 * Each program has a folder with its certificate, its key, and the authorities
 * that it trusts. An identity stands in the certificate as one URI of SPIFFE's
 * form, so that SPIRE, cert-manager or `regent pki` can issue it:
 *
 *	spiffe://CLUSTER/member/2
 *	spiffe://CLUSTER/agent/REGION/ID
 *	spiffe://CLUSTER/operator/NAME
 *
 * Whoever is of another cluster, or shows anything else, is nobody here. What a
 * peer may do is the caller's question: ask for its identity, and refuse.
 *
 * A `struct pki` and what was made from it belong to one thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/base.h"
#include "base/name.h"

enum {
	PKI_CLUSTER_BYTES = 255, /* of a cluster's name */
	PKI_URI_MAX = 9 + PKI_CLUSTER_BYTES + 7 + 2 * (NAME_ID_BYTES + 1),
	PKI_FILE_MAX = 64 << 10, /* bytes of each file of a folder */
	PKI_CHAIN_MAX = 16 << 10, /* bytes of the certificates that a peer shows */
	PKI_CHAIN_CERTS_MAX = 8,
	PKI_SIGNATURE_MAX = 512, /* bytes; 72 of them with `regent pki`'s keys */
	PKI_HOSTS_MAX = 16, /* names of machines in one certificate */
	PKI_REQUEST_MAX = 2048, /* bytes of a request for a certificate */
	PKI_SECRET_SIZE = 16, /* of a one-time token */
	PKI_PRINT_SIZE = 16, /* of an authority's fingerprint (SHA-256), in it */
	PKI_TOKEN_HEX = 2 * (PKI_SECRET_SIZE + PKI_PRINT_SIZE) + 1,
	PKI_PROOF_SIZE = 32,
	PKI_PROOF_HEX = 2 * PKI_PROOF_SIZE + 1, /* NUL included */
	PKI_PROVED_SIZE = 64,
	PKI_PROVED_HEX = 2 * PKI_PROVED_SIZE + 1,
};

enum pki_kind { PKI_MEMBER, PKI_AGENT, PKI_OPERATOR };

struct pki_identity {
	enum pki_kind kind;
	uint64_t member; /* its number; of a member only, never 0 */
	char cluster[PKI_CLUSTER_BYTES + 1];
	char region[NAME_ID_BYTES + 1]; /* of an agent only */
	char name[NAME_ID_BYTES + 1]; /* the agent's id, the operator's name */
};

/* Reads "spiffe://CLUSTER/member/2" and its like. ERR_INVAL for all else. */
MUST_CHECK enum err pki_identity_parse(struct str uri,
    struct pki_identity *ret_identity, struct diag *diag);
/* Writes it the same way, with a NUL behind it. */
void pki_identity_write(const struct pki_identity *identity,
    char out[PKI_URI_MAX]);

/* -- a folder of credentials ------------------------------------------------ */

struct pki;

/* Reads FOLDER: ca.pem, cert.pem and key.pem, or the same under the names that
 * cert-manager (ca.crt, tls.crt, tls.key) or SPIRE (bundle.pem, svid.pem,
 * svid_key.pem) give them. Errors name the file. A certificate whose time is
 * over is read too, as it may be replaced at any moment: see pki_until(). */
MUST_CHECK enum err pki_open(const char *folder, struct pki **ret_pki,
    struct diag *diag);
/* Has the folder a certificate, under one of those names? */
bool pki_is_there(const char *folder);
void pki_close(struct pki *pki); /* NULL is fine; after all made from it */
/* Looks whether the files have changed, and takes them once two looks in a row
 * found them the same: nobody reads half a rotation. To be called every few
 * seconds. Where they cannot be used the old ones stay, and the error is given
 * once. */
MUST_CHECK enum err pki_reload(struct pki *pki, bool *ret_changed,
    struct diag *diag);

/* Who the folder's owner is; stays where it is until pki_close(). */
const struct pki_identity *pki_self(const struct pki *pki);
/* From when and until when the certificate and all above it hold, in
 * nanoseconds since 1970. */
int64_t pki_from_ns(const struct pki *pki);
int64_t pki_until_ns(const struct pki *pki);
/* Is less than a fifth of its life left? Whoever renews has done so by then. */
bool pki_is_due(const struct pki *pki, int64_t wall_ns);

/* Is it a name of the machine that our certificate is for? */
bool pki_has_host(const struct pki *pki, struct str host);

/* The files' texts, for libraries with a TLS of their own (nng, microhttpd,
 * curl). They live until the next pki_reload() that changes something. */
struct pki_pem {
	const char *ca, *cert, *key;
};
struct pki_pem pki_pem(const struct pki *pki);

/* -- proofs: signed messages -------------------------------------------------- */

/* Our certificate with those between it and the authority, for whoever is to
 * check our signatures: bytes for pki_peer_new(). Lives as pki_pem() does. */
struct str pki_chain(const struct pki *pki);
/* Signs the message for one purpose ("publication", "hello"): a signature for one
 * is none for another. Whoever signs puts into the message what makes it fresh
 * and whom it is for. */
void pki_sign(const struct pki *pki, const char *purpose, struct str message,
    unsigned char out[PKI_SIGNATURE_MAX], size_t *ret_len);

/* Somebody else, whose certificate was verified. */
struct pki_peer;

/* Verifies the chain that a stranger sent. ERR_DENIED tells why it proves
 * nothing here. Costs some 0.3 ms: keep the peer for its next messages. */
MUST_CHECK enum err pki_peer_new(const struct pki *pki, struct str chain,
    struct pki_peer **ret_peer, struct diag *diag);
void pki_peer_free(struct pki_peer *peer); /* NULL is fine */
const struct pki_identity *pki_peer_identity(const struct pki_peer *peer);
int64_t pki_peer_until_ns(const struct pki_peer *peer);
/* Does its certificate still hold: now, and with the authorities that we trust
 * now? Costs as much as pki_peer_new(). */
MUST_CHECK enum err pki_peer_check(const struct pki *pki,
    const struct pki_peer *peer, struct diag *diag);
/* Did this peer sign the message for this purpose? ERR_DENIED if not. */
MUST_CHECK enum err pki_peer_verify(const struct pki_peer *peer,
    const char *purpose, struct str message, struct str signature,
    struct diag *diag);

/* -- front proxies -------------------------------------------------------------- */

/* Programs of others that ask for people whom they know and judge themselves, as
 * Kubernetes' API server does. They have another authority. */
struct pki_proxy;

/* `path` has that authority, in PEM; `name` is the common name that its certificate for
 * the proxy has. Errors name the file. */
MUST_CHECK enum err pki_proxy_open(const char *path, const char *name,
    struct pki_proxy **ret_proxy, struct diag *diag);
void pki_proxy_free(struct pki_proxy *proxy); /* NULL is fine */
/* Verifies the chain that a stranger sent. ERR_DENIED: it is not the proxy's. */
MUST_CHECK enum err pki_proxy_check(const struct pki_proxy *proxy,
    struct str chain, struct diag *diag);

/* -- TLS 1.3 without a socket ---------------------------------------------------- */

/* One side of a connection on which both show certificates. Who owns the socket
 * hands in what came and sends what is put out: nothing here waits. */
struct pki_session;

/* `pki` is borrowed. The side that dials begins: it calls pki_session_read()
 * with no bytes. */
struct pki_session *pki_session_new(struct pki *pki, bool dials);
void pki_session_free(struct pki_session *session); /* NULL is fine */
/* Before the first byte: TLS 1.2 will do, which is all that mbed TLS speaks. */
void pki_session_allow_12(struct pki_session *session);
/* Before the first byte: who shows no certificate may come in all the same, and has no
 * peer. `protocol` is what is spoken within ("h2"), for clients that ask. */
void pki_session_welcome(struct pki_session *session, const char *protocol);
/* Takes bytes from the network. Appends what the other side says to `plain`
 * (never more than `len` bytes) and what it is to be sent to `out`, after an
 * error too: that tells the other side why. ERR_DENIED: it did not prove who it
 * is, or refuses us; ERR_CLOSED: it ended the connection. */
MUST_CHECK enum err pki_session_read(struct pki_session *session,
    const void *bytes, size_t len, struct buf *plain, struct buf *out,
    struct diag *diag);
/* Is the handshake over? */
bool pki_session_is_open(const struct pki_session *session);
/* Appends to `out` what carries these bytes; only once it is open. */
void pki_session_write(struct pki_session *session, const void *bytes,
    size_t len, struct buf *out);
/* Who is at the other end; NULL until that is proved, and where nobody said. */
const struct pki_peer *pki_session_peer(const struct pki_session *session);
/* Does its certificate still hold, as pki_peer_check() says it? Cheap enough for each
 * message: the chain is verified again only after a reload. */
MUST_CHECK enum err pki_session_check(struct pki_session *session,
    struct diag *diag);

/* -- an authority of one's own ------------------------------------------------------ */

/* Makes a cluster's authority in a new folder: ca.pem and ca-key.pem. */
MUST_CHECK enum err pki_authority_new(const char *folder, const char *cluster,
    int64_t valid_ns, struct diag *diag);
/* Issues a certificate for `name` ("member/2", "agent/eu/n1", "operator/ann")
 * into a folder for pki_open(), or renews the one that it has. `hosts` are names
 * and addresses of its machine, for those who ask for them, as browsers do. */
MUST_CHECK enum err pki_issue(const char *authority, const char *name,
    const char *const hosts[], size_t n_hosts, int64_t valid_ns,
    const char *folder, struct diag *diag);

/* -- agents that enrol ---------------------------------------------------------------- */

/* Makes, below an authority, an issuer of agents: issuer.pem and issuer-key.pem in a
 * member's folder. `region` NULL = of all regions. ERR_UNSUPPORTED: the authority
 * may have none. */
MUST_CHECK enum err pki_issuer_new(const char *authority, const char *region,
    int64_t valid_ns, const char *folder, struct diag *diag);
/* Has our folder an issuer? */
bool pki_issues(const struct pki *pki);
/* The fingerprint of the authority that vouches for us. */
void pki_authority_print(const struct pki *pki,
    unsigned char out[PKI_PRINT_SIZE]);
/* Issues the certificate that an agent's `request` is for, and appends it as the
 * agent's file is to have it. Who asks was proved before. ERR_INVAL: the request is
 * none; ERR_DENIED: the issuer is for others; ERR_NOTFOUND: there is none. */
MUST_CHECK enum err pki_issue_agent(const struct pki *pki, const char *region,
    const char *agent, struct str request, int64_t valid_ns,
    struct buf *certificate, struct diag *diag);
/* The digest of the key that a request is for. ERR_INVAL. */
MUST_CHECK enum err pki_request_key(struct str request,
    char ret[SHA256_HEX_SIZE], struct diag *diag);

/* A one-time token: a secret, and whom its owner believes. */
struct pki_token {
	unsigned char secret[PKI_SECRET_SIZE], print[PKI_PRINT_SIZE];
};
/* Makes the secret, and what proves it, for the cluster to keep. */
void pki_token_new(struct pki_token *token, char ret_proof[PKI_PROOF_HEX]);
void pki_token_write(const struct pki_token *token, char out[PKI_TOKEN_HEX]);
MUST_CHECK enum err pki_token_read(struct str text, struct pki_token *ret,
    struct diag *diag);
/* Signs an agent's request for a certificate. */
void pki_token_sign(const struct pki_token *token, const char *region,
    const char *agent, struct str request, char out[PKI_PROVED_HEX]);
/* Was it signed by the owner of the token with that proof? ERR_DENIED. */
MUST_CHECK enum err pki_proof_check(struct str proof, const char *region,
    const char *agent, struct str request, struct str proved,
    struct diag *diag);

/* Appends a request for a certificate, for the key in the folder, which is made if
 * there is none. */
MUST_CHECK enum err pki_request(const char *folder, struct buf *request,
    struct diag *diag);
/* Takes the answer into the folder, which is good for pki_open() then. With a token
 * only the authority that it names is believed; without one all, as where a member
 * said them who proved to be one. ERR_DENIED, ERR_INVAL. */
MUST_CHECK enum err pki_answered(const char *folder, const char *region,
    const char *agent, const struct pki_token *token, struct str certificate,
    struct str authorities, struct diag *diag);
/* Is our certificate from an issuer of agents, which renews it? */
bool pki_is_enrolled(const struct pki *pki);
