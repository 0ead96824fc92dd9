/* Inside pki: what its files share about certificates. */
#pragma once

#include <openssl/evp.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>

#include "net/pki/pki.h"

enum { PKI_PATH_BYTES = 4096 };

struct pki {
	char *folder;
	struct pki_identity self;
	struct credentials *now;
	uint64_t loads; /* how often `now` became another */
	struct file_watch watch; /* of the three files */
};

/* What one load of the folder gave. */
struct credentials {
	struct buf ca, cert, key; /* the files, each with a NUL behind it */
	struct buf chain; /* the certificates of `cert` as they travel */
	X509_STORE *store;
	EVP_PKEY *pkey;
	SSL_CTX *tls;
	int64_t from_ns, until_ns;
};

struct pki_peer {
	struct pki_identity identity;
	X509 *cert;
	STACK_OF(X509) * others; /* those that it showed beside its own */
	int64_t until_ns;
};

/* identity.c: a cluster's name, and a machine's: as domains are written */
bool pki_is_cluster(struct str name);

/* folder.c: of files in a folder; `path` is filled for errors about what is in
 * them. A private one must be nobody else's to read. */
MUST_CHECK enum err pki_path_in(const char *folder, const char *name,
    char out[PKI_PATH_BYTES], struct diag *diag);
MUST_CHECK enum err pki_read_file(const char *folder, const char *name,
    char path[PKI_PATH_BYTES], struct buf *text, struct diag *diag);
MUST_CHECK enum err pki_read_private(const char *folder, const char *name,
    char path[PKI_PATH_BYTES], struct buf *text, struct diag *diag);
/* Under which name pki_open() looks for the certificate there. */
const char *pki_cert_name(const char *folder);

/* issue.c */
bool pki_exists_in(const char *folder, const char *name);
MUST_CHECK enum err pki_write_key(const char *folder, const char *name,
    EVP_PKEY *key, struct diag *diag);
MUST_CHECK enum err pki_write_certs(const char *folder, const char *name,
    STACK_OF(X509) * certs, struct diag *diag);

/* verify.c */

/* Trusts each of the certificates as it stands there. */
X509_STORE *pki_store_of(STACK_OF(X509) * certs);
/* Reads certificates that stand one behind the other. */
MUST_CHECK enum err pki_read_chain(struct str chain, STACK_OF(X509) * certs,
    struct diag *diag);
/* Is the name below that of the authority? */
bool pki_is_below(const char *uri, const char *issuer);

/* The one URI among the certificate's names. */
MUST_CHECK enum err pki_cert_uri(X509 *cert, char out[PKI_URI_MAX],
    struct diag *diag);
/* Who the certificate says its owner is; no authority. */
MUST_CHECK enum err pki_cert_identity(X509 *cert,
    struct pki_identity *ret_identity, struct diag *diag);
/* Verifies what the context holds, and tells the time in which all certificates
 * up to the authority's hold. */
MUST_CHECK enum err pki_ctx_verify(X509_STORE_CTX *ctx, int64_t *ret_from_ns,
    int64_t *ret_until_ns, struct diag *diag);
/* The same for a certificate with those that came along; `flags` are OpenSSL's
 * (X509_V_FLAG). */
MUST_CHECK enum err pki_cert_verify(X509_STORE *store, X509 *cert,
    STACK_OF(X509) * others, unsigned long flags, int64_t *ret_from_ns,
    int64_t *ret_until_ns, struct diag *diag);
/* Is it somebody of our cluster? */
MUST_CHECK enum err pki_check_cluster(const struct pki *pki,
    const struct pki_identity *identity, struct diag *diag);
/* A peer whose certificates were verified already; takes neither. */
struct pki_peer *pki_peer_of(X509 *cert, STACK_OF(X509) * others,
    const struct pki_identity *identity, int64_t until_ns);

/* session.c: for connections of either side, with `store`'s authorities. */
SSL_CTX *pki_tls_new(X509_STORE *store);

/* pem.c */
MUST_CHECK enum err pki_read_certs(const char *path, const struct buf *text,
    STACK_OF(X509) * *ret_certs, struct diag *diag);
MUST_CHECK enum err pki_read_key(const char *path, struct buf *text,
    EVP_PKEY **ret_key, struct diag *diag);
/* A request for a certificate, which its key signed. */
MUST_CHECK enum err pki_read_request(struct str text, X509_REQ **ret,
    struct diag *diag);
/* The newest of OpenSSL's reasons; forgets all. */
const char *pki_openssl_says(void);
