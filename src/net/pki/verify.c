/* X.509 chain verification and peer identities.
 *
 * Every certificate in ca.pem is a trust anchor, so the file may contain only
 * an intermediate CA.
 *
 * A CA whose URI has a path, like the agent issuer "spiffe://CLUSTER/agent/eu",
 * may only issue identities below that path. This is checked here because X.509
 * name constraints on URIs cover only the host. */
#include <assert.h>
#include <limits.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
#include <time.h>

#include "net/pki/internal.h"

X509_STORE *
pki_store_new(STACK_OF(X509) *certs)
{
	X509_STORE *store = X509_STORE_new();

	MUST(store != NULL && X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN) == 1);
	for (int i = 0; i < sk_X509_num(certs); i++)
		MUST(X509_STORE_add_cert(store, sk_X509_value(certs, i)) == 1);
	return store;
}

/* -- Certificates ---------------------------------------------------------- */

enum err
pki_cert_uri(X509 *cert, char out[PKI_URI_MAX], struct diag *diag)
{
	GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
	struct str uri = { 0 };
	unsigned n_uris = 0;

	for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
		const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
		const ASN1_STRING *text = name->d.uniformResourceIdentifier;

		if (name->type != GEN_URI)
			continue;
		uri = str_from((const char *)ASN1_STRING_get0_data(text),
		    (size_t)ASN1_STRING_length(text));
		n_uris++;
	}
	/* An embedded NUL would truncate the name. */
	if (n_uris == 1 && uri.len < PKI_URI_MAX && uri.len > 0 &&
	    memchr(uri.p, 0, uri.len) == NULL) {
		memcpy(out, uri.p, uri.len);
		out[uri.len] = '\0';
	} else {
		uri.len = 0;
	}
	GENERAL_NAMES_free(names);
	ERR_clear_error();
	return uri.len != 0 ? OK :
			      err_set(diag, ERR_DENIED,
				  "the certificate has %s identity (a URI spiffe://CLUSTER/...)",
				  n_uris == 0	  ? "no" :
				      n_uris == 1 ? "no usable" :
						    "more than one");
}

enum err
pki_cert_identity(X509 *cert, struct pki_identity *ret_identity, struct diag *diag)
{
	char uri[PKI_URI_MAX];
	enum err e = pki_cert_uri(cert, uri, diag);

	if (e == OK && X509_check_ca(cert) != 0)
		e = err_set(diag, ERR_DENIED, "a CA certificate cannot be used as an identity");
	if (e == OK && pki_identity_parse(str_from_c(uri), ret_identity, diag) != OK)
		e = ERR_DENIED;
	return e;
}

int64_t
pki_time_ns(const ASN1_TIME *time)
{
	struct tm tm;
	int64_t s;

	if (ASN1_TIME_to_tm(time, &tm) != 1)
		return 0;
	s = timegm(&tm);
	/* "99991231235959Z" means no expiry, so saturate. */
	return s >= INT64_MAX / NS_PER_S ? INT64_MAX : s * NS_PER_S;
}

struct pki_period
pki_file_period(const char *path, bool is_bundle)
{
	enum { BUNDLE_BYTES_MAX = 4 << 20 }; /* A system's bundle has about 200 KiB. */
	struct pki_period period = { 0 };
	STACK_OF(X509) *certs = NULL;
	struct buf text = { 0 };

	if (file_read_regular(path, BUNDLE_BYTES_MAX, &text, NULL) == OK && text.len != 0)
		(void)pki_read_certs(path, &text, &certs, NULL);
	for (int i = 0; i < sk_X509_num(certs); i++) {
		const X509 *cert = sk_X509_value(certs, i);
		int64_t until_ns = pki_time_ns(X509_get0_notAfter(cert));

		if (i != 0 && (until_ns > period.until_ns) != is_bundle)
			continue;
		/* Backdating is no part of the lifetime that the operator chose. */
		period.from_ns = MAX(pki_cert_issued_ns(cert, 0),
		    pki_time_ns(X509_get0_notBefore(cert)));
		period.until_ns = until_ns;
	}
	sk_X509_pop_free(certs, X509_free);
	buf_fini(&text);
	return period;
}

int64_t
pki_pem_until_ns(const char *pem)
{
	STACK_OF(X509) *certs = NULL;
	struct buf text = { 0 };
	int64_t until_ns = 0;

	buf_printf(&text, "%s\n", pem);
	if (pki_read_certs("", &text, &certs, NULL) == OK)
		until_ns = pki_time_ns(X509_get0_notAfter(sk_X509_value(certs, 0)));
	sk_X509_pop_free(certs, X509_free);
	buf_fini(&text);
	return until_ns;
}

bool
pki_is_below(const char *uri, const char *issuer)
{
	size_t len = strlen(issuer);

	return strncmp(uri, issuer, len) == 0 && uri[len] == '/';
}

/* Checks that the leaf's identity is below the path of every CA in the chain. */
[[nodiscard]] static enum err
check_names(const STACK_OF(X509) *chain, struct diag *diag)
{
	char uri[PKI_URI_MAX], issuer[PKI_URI_MAX];
	const char *host;

	for (int i = 1; i < sk_X509_num(chain); i++) {
		if (pki_cert_uri(sk_X509_value(chain, i), issuer, NULL) != OK)
			continue; /* External CAs need no URI. */
		host = strstr(issuer, "://");
		if (host == NULL || strchr(host + 3, '/') == NULL)
			continue;
		if (pki_cert_uri(sk_X509_value(chain, 0), uri, diag) != OK ||
		    !pki_is_below(uri, issuer))
			return err_set(diag, ERR_DENIED, PKI_VERIFY_FAILED "%s may not issue it",
			    issuer);
	}
	return OK;
}

enum err
pki_ctx_verify(X509_STORE_CTX *ctx, int64_t *ret_from_ns, int64_t *ret_until_ns, struct diag *diag)
{
	int64_t from = 0, until = INT64_MAX;
	const STACK_OF(X509) *chain;

	if (X509_verify_cert(ctx) != 1)
		return err_set(diag, ERR_DENIED, PKI_VERIFY_FAILED "%s",
		    X509_verify_cert_error_string(X509_STORE_CTX_get_error(ctx)));
	chain = X509_STORE_CTX_get0_chain(ctx);
	if (check_names(chain, diag) != OK) {
		X509_STORE_CTX_set_error(ctx, X509_V_ERR_APPLICATION_VERIFICATION);
		return ERR_DENIED;
	}
	for (int i = 0; i < sk_X509_num(chain); i++) {
		const X509 *link = sk_X509_value(chain, i);

		from = MAX(from, pki_time_ns(X509_get0_notBefore(link)));
		until = MIN(until, pki_time_ns(X509_get0_notAfter(link)));
	}
	*ret_from_ns = from;
	*ret_until_ns = until;
	return OK;
}

enum err
pki_cert_verify(X509_STORE *store, X509 *cert, STACK_OF(X509) *others, unsigned long flags,
    int64_t *ret_from_ns, int64_t *ret_until_ns, struct diag *diag)
{
	X509_STORE_CTX *ctx = X509_STORE_CTX_new();
	enum err e;

	MUST(ctx != NULL && X509_STORE_CTX_init(ctx, store, cert, others) == 1);
	X509_STORE_CTX_set_flags(ctx, flags);
	e = pki_ctx_verify(ctx, ret_from_ns, ret_until_ns, diag);
	X509_STORE_CTX_free(ctx);
	ERR_clear_error();
	return e;
}

/* -- Peers ----------------------------------------------------------------- */

enum err
pki_peer_verify(X509_STORE_CTX *ctx, const char *cluster, struct deny_list *deny_list,
    struct pki_peer **ret_peer, struct diag *diag)
{
	X509 *cert = X509_STORE_CTX_get0_cert(ctx);
	struct pki_identity identity;
	struct pki_peer *peer;
	int64_t from = 0, until = 0;
	enum err e = pki_ctx_verify(ctx, &from, &until, diag);

	if (e != OK)
		return e;
	e = pki_cert_identity(cert, &identity, diag);
	if (e == OK && cluster != NULL && strcmp(cluster, identity.cluster) != 0)
		e = err_set(diag, ERR_DENIED, "the certificate is for the cluster %s, not %s",
		    identity.cluster, cluster);
	if (e != OK) {
		X509_STORE_CTX_set_error(ctx, X509_V_ERR_APPLICATION_VERIFICATION);
		return e;
	}
	pki_cert_key(cert, identity.key);
	identity.issued_ns = pki_cert_issued_ns(cert, pki_time_ns(X509_get0_notBefore(cert)));
	peer = mem_alloc(sizeof(*peer));
	*peer = (struct pki_peer){ .identity = identity,
		.until_ns = until,
		.chain = X509_STORE_CTX_get1_chain(ctx),
		.deny_list = deny_list_ref(deny_list) };
	MUST(peer->chain != NULL);
	e = pki_peer_check_revoked(peer, diag);
	if (e != OK) {
		X509_STORE_CTX_set_error(ctx, X509_V_ERR_CERT_REVOKED);
		pki_peer_free(peer);
		return e;
	}
	*ret_peer = peer;
	return OK;
}

void
pki_peer_free(struct pki_peer *peer)
{
	if (peer == NULL)
		return;
	deny_list_unref(peer->deny_list);
	sk_X509_pop_free(peer->chain, X509_free);
	mem_free(peer);
}

const struct pki_identity *
pki_peer_identity(const struct pki_peer *peer)
{
	return &peer->identity;
}

int64_t
pki_peer_until_ns(const struct pki_peer *peer)
{
	return peer->until_ns;
}

enum err
pki_read_chain(struct str chain, STACK_OF(X509) *certs, struct diag *diag)
{
	const unsigned char *at = (const unsigned char *)chain.p;
	const unsigned char *end = at + chain.len;

	if (chain.len == 0 || chain.len > PKI_CHAIN_MAX)
		return err_set(diag, ERR_DENIED,
		    "the certificate chain is empty or exceeds %d bytes", PKI_CHAIN_MAX);
	while (at < end) {
		X509 *cert = d2i_X509(NULL, &at, end - at);

		if (cert == NULL)
			return err_set(diag, ERR_DENIED, "cannot parse the certificate: %s",
			    pki_openssl_error());
		MUST(sk_X509_push(certs, cert) > 0);
		if (sk_X509_num(certs) > PKI_CHAIN_CERTS_MAX)
			return err_set(diag, ERR_DENIED, "more than %d certificates",
			    PKI_CHAIN_CERTS_MAX);
	}
	return OK;
}

enum err
pki_peer_new(const struct pki *pki, struct str chain, struct pki_peer **ret_peer, struct diag *diag)
{
	STACK_OF(X509) *certs = sk_X509_new_null();
	X509_STORE_CTX *ctx = X509_STORE_CTX_new();
	enum err e;

	MUST(certs != NULL && ctx != NULL);
	e = pki_read_chain(chain, certs, diag);
	if (e == OK) {
		/* OpenSSL sets the same purpose in its own handshakes. */
		MUST(X509_STORE_CTX_init(ctx, pki->current->store, sk_X509_value(certs, 0),
			 certs) == 1 &&
		    X509_STORE_CTX_set_purpose(ctx, X509_PURPOSE_SSL_CLIENT) == 1);
		e = pki_peer_verify(ctx, pki->self.cluster, pki->deny_list, ret_peer, diag);
	}
	if (e == OK)
		(*ret_peer)->checked_at_load = pki->loads;
	X509_STORE_CTX_free(ctx);
	sk_X509_pop_free(certs, X509_free);
	ERR_clear_error();
	return e;
}

enum err
pki_peer_check(const struct pki *pki, struct pki_peer *peer, struct diag *diag)
{
	int64_t from, until;
	enum err e = pki_peer_check_revoked(peer, diag);

	if (e != OK || (peer->checked_at_load == pki->loads && clock_wall_ns() < peer->until_ns))
		return e;
	e = pki_cert_verify(pki->current->store, sk_X509_value(peer->chain, 0), peer->chain, 0,
	    &from, &until, diag);
	if (e == OK)
		peer->checked_at_load = pki->loads;
	return e;
}
