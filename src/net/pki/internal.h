/* Certificate structures and OpenSSL helpers. Private to net/pki. */
#pragma once

#include <openssl/evp.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>

#include "net/pki/deny_list.h"

enum { PKI_PATH_BYTES = 4096 };

struct pki {
	char *folder;
	struct pki_identity self;
	struct credentials *current;
	struct deny_list *deny_list;
	uint64_t loads; /* incremented on each successful load */
	int64_t issuer_checked_ns; /* monotonic time of the last success of pki_check_issuer() */
	/* Only the reload functions use these, and pki_prepare_reload() writes no others. */
	struct file_watch watch; /* watches the three files */
	struct credentials *next; /* may be NULL */
};

/* The result of one load of the directory. */
struct credentials {
	struct buf ca, cert, key; /* NUL-terminated PEM files */
	struct buf chain; /* `cert` as concatenated DER */
	X509_STORE *store;
	EVP_PKEY *pkey;
	SSL_CTX *tls;
	int64_t from_ns, until_ns;
};

struct pki_peer {
	struct pki_identity identity;
	STACK_OF(X509) *chain; /* as verified, from the leaf to the trust anchor */
	struct deny_list *deny_list;
	uint64_t checked_version; /* of the deny list, whose mutex guards this field */
	uint64_t checked_at_load; /* value of pki->loads at the last verification */
	int64_t until_ns;
};

/* Returns true for a valid cluster or host name: lowercase letters, digits,
 * '-', '.' and '_'. */
bool pki_is_domain_name(struct str name);

/* Joins `folder` and `name`, or returns ERR_LIMIT. */
[[nodiscard]] enum err pki_path_in(const char *folder, const char *name, char out[PKI_PATH_BYTES],
    struct diag *diag);

/* Reads a file into NUL-terminated `text`, and stores its path for later error
 * messages. */
[[nodiscard]] enum err pki_read_file(const char *folder, const char *name,
    char path[PKI_PATH_BYTES], struct buf *text, struct diag *diag);

/* Works like pki_read_file(), but returns ERR_DENIED if other users can access
 * the file. */
[[nodiscard]] enum err pki_read_private(const char *folder, const char *name,
    char path[PKI_PATH_BYTES], struct buf *text, struct diag *diag);
/* Returns the name of the certificate file that pki_open() would use. */
const char *pki_cert_name(const char *folder);

/* Returns true if the file exists. */
bool pki_exists_in(const char *folder, const char *name);

/* Atomically writes a private key as PKCS #8 PEM with mode 0600. */
[[nodiscard]] enum err pki_write_key(const char *folder, const char *name, EVP_PKEY *key,
    struct diag *diag);

/* Atomically writes certificates as PEM. */
[[nodiscard]] enum err pki_write_certs(const char *folder, const char *name, STACK_OF(X509) *certs,
    struct diag *diag);

/* Creates a store in which each certificate is a trust anchor. The caller frees it. */
X509_STORE *pki_store_new(STACK_OF(X509) *certs);
/* Parses concatenated DER certificates into `certs`, or returns ERR_DENIED. */
[[nodiscard]] enum err pki_read_chain(struct str chain, STACK_OF(X509) *certs, struct diag *diag);
/* Returns a certificate's time in Unix nanoseconds, or 0 if it is invalid. */
int64_t pki_time_ns(const ASN1_TIME *time);
/* Returns true if `uri` is a path below `issuer`. */
bool pki_is_below(const char *uri, const char *issuer);

/* Extracts the URI subject alternative name. Returns ERR_DENIED unless there is
 * exactly one. */
[[nodiscard]] enum err pki_cert_uri(X509 *cert, char out[PKI_URI_MAX], struct diag *diag);
/* Extracts the identity of a leaf certificate. Returns ERR_DENIED for a CA or
 * an invalid URI. */
[[nodiscard]] enum err pki_cert_identity(X509 *cert, struct pki_identity *ret_identity,
    struct diag *diag);
/* Verifies the chain in `ctx` and returns the period in which all of it is
 * valid, or ERR_DENIED. */
[[nodiscard]] enum err pki_ctx_verify(X509_STORE_CTX *ctx, int64_t *ret_from_ns,
    int64_t *ret_until_ns, struct diag *diag);
/* Works like pki_ctx_verify() for `cert` with the untrusted intermediates
 * `others` and X509_V_FLAG_* `flags`. */
[[nodiscard]] enum err pki_cert_verify(X509_STORE *store, X509 *cert, STACK_OF(X509) *others,
    unsigned long flags, int64_t *ret_from_ns, int64_t *ret_until_ns, struct diag *diag);
/* Authenticates the peer of any listener or dialer: verifies the chain in `ctx` for the
 * context's purpose, the identity, its cluster and the deny list. Returns ERR_DENIED,
 * and sets the context's error for the TLS alert. A NULL `cluster` accepts any.
 * Thread-safe. */
[[nodiscard]] enum err pki_peer_verify(X509_STORE_CTX *ctx, const char *cluster,
    struct deny_list *deny_list, struct pki_peer **ret_peer, struct diag *diag);

/* Computes the SHA-256 of a certificate's SubjectPublicKeyInfo. */
void pki_cert_key(const X509 *cert, char out[SHA256_HEX_SIZE]);

/* Returns the time of issue that the built-in CA has recorded in the certificate, or
 * `fallback_ns` for a certificate from another CA. */
int64_t pki_cert_issued_ns(const X509 *cert, int64_t fallback_ns);

/* Returns the program's chain up to its trust anchor. The caller frees it. */
STACK_OF(X509) *pki_own_chain(const struct pki *pki);

/* Creates an empty deny list with one reference. */
struct deny_list *deny_list_new(void);

/* Adds a reference and returns `list`. Thread-safe. */
struct deny_list *deny_list_ref(struct deny_list *list);

/* Drops a reference. Accepts NULL. Thread-safe. */
void deny_list_unref(struct deny_list *list);

/* Returns true if the certificate's key or serial number is listed. The caller must be
 * the thread that owns the list, or hold its mutex. */
bool deny_list_has_cert(const struct deny_list *list, const X509 *cert);

/* Creates a mutual TLS context for clients and servers that trusts `store`. */
SSL_CTX *pki_tls_new(X509_STORE *store, struct deny_list *deny_list);

/* Parses one or more PEM certificates, or returns ERR_INVAL. `path` is only for
 * errors. */
[[nodiscard]] enum err pki_read_certs(const char *path, const struct buf *text,
    STACK_OF(X509) **ret_certs, struct diag *diag);

/* Parses an unencrypted EC or RSA private key. Returns ERR_INVAL or ERR_UNSUPPORTED. */
[[nodiscard]] enum err pki_read_key(const char *path, struct buf *text, EVP_PKEY **ret_key,
    struct diag *diag);
/* Parses a PEM CSR and checks its 256-bit EC key and signature, or returns
 * ERR_INVAL. */
[[nodiscard]] enum err pki_read_request(struct str text, X509_REQ **ret, struct diag *diag);
/* Returns OpenSSL's latest error reason and clears its error queue. */
const char *pki_openssl_error(void);
