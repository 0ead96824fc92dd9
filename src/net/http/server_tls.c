/* GnuTLS credentials and client certificates (mutual TLS) for the HTTP server.
 *
 * GnuTLS only checks that the client holds its certificate's key. net/pki
 * verifies the chain, so trust is decided in one place and reloaded credentials
 * apply immediately. Only the clients of an external CA, which have no identity
 * in the cluster, are verified by GnuTLS during the handshake. */
#include "net/http/server_tls.h"

#include <gnutls/gnutls.h>
#include <gnutls/x509.h>

/* OpenSSL's limits for a client's RSA key, including the sign byte. */
enum { MODULUS_BYTES_MAX = 2049, EXPONENT_BYTES_MAX = 9 };

struct tls {
	gnutls_certificate_credentials_t credentials;
	unsigned refs;
	bool verifies; /* requires a client certificate from an external CA */
	bool only_tls13;
};

static gnutls_datum_t
datum(const char *text)
{
	return (gnutls_datum_t){ (unsigned char *)text, (unsigned)strlen(text) };
}

struct pki_pem
tls_pem(const struct http_listener_config *config)
{
	return config->external != NULL ? config->external->pem : pki_pem(config->pki);
}

/* Returns a negative GnuTLS error on failure. */
static int
set_external(struct tls *tls, const struct http_external_tls *external)
{
	gnutls_datum_t ca;
	int n;

	tls->only_tls13 = external->only_tls13;
	tls->verifies = external->pem.ca != NULL;
	if (!tls->verifies)
		return 0;
	ca = datum(external->pem.ca);
	n = gnutls_certificate_set_x509_trust_mem(tls->credentials, &ca, GNUTLS_X509_FMT_PEM);
	return n == 0 ? GNUTLS_E_NO_CERTIFICATE_FOUND : n;
}

enum err
tls_new(const struct http_listener_config *config, struct tls **ret, struct diag *diag)
{
	const struct pki_pem pem = tls_pem(config);
	const gnutls_datum_t cert = datum(pem.cert), key = datum(pem.key);
	struct tls *tls = mem_zalloc(sizeof(*tls));
	int rv;

	MUST(gnutls_certificate_allocate_credentials(&tls->credentials) == GNUTLS_E_SUCCESS);
	tls->refs = 1;
	rv = gnutls_certificate_set_x509_key_mem(tls->credentials, &cert, &key,
	    GNUTLS_X509_FMT_PEM);
	if (rv >= 0 && config->external != NULL)
		rv = set_external(tls, config->external);
	if (rv < 0) {
		tls_unref(tls);
		return err_set(diag, ERR_INVAL, "cannot use the certificate for HTTPS: %s",
		    gnutls_strerror(rv));
	}
	*ret = tls;
	return OK;
}

struct tls *
tls_ref(struct tls *tls)
{
	if (tls != NULL)
		tls->refs++;
	return tls;
}

void
tls_unref(struct tls *tls)
{
	if (tls == NULL || --tls->refs != 0)
		return;
	gnutls_certificate_free_credentials(tls->credentials);
	mem_free(tls);
}

/* Rejects oversized RSA keys. The signature is verified before the chain, and a
 * crafted key could make that take seconds. */
static int
refuse_slow_key(gnutls_session_t session, unsigned type, unsigned when, unsigned incoming,
    const gnutls_datum_t *message)
{
	const gnutls_datum_t *certs;
	gnutls_datum_t modulus = { 0 }, exponent = { 0 };
	gnutls_x509_crt_t cert;
	unsigned n = 0;
	bool slow;

	UNUSED(type);
	UNUSED(when);
	UNUSED(message);
	certs = incoming ? gnutls_certificate_get_peers(session, &n) : NULL;
	if (certs == NULL || n == 0)
		return 0;
	MUST(gnutls_x509_crt_init(&cert) == GNUTLS_E_SUCCESS);
	slow = gnutls_x509_crt_import(cert, certs, GNUTLS_X509_FMT_DER) == 0 &&
	    gnutls_x509_crt_get_pk_rsa_raw(cert, &modulus, &exponent) == 0 &&
	    (modulus.size > MODULUS_BYTES_MAX || exponent.size > EXPONENT_BYTES_MAX);
	gnutls_free(modulus.data);
	gnutls_free(exponent.data);
	gnutls_x509_crt_deinit(cert);
	return slow ? GNUTLS_E_CERTIFICATE_ERROR : 0;
}

void
tls_begin(struct tls *tls, void *session)
{
	static gnutls_typed_vdata_st client_usage = { GNUTLS_DT_KEY_PURPOSE_OID,
		(unsigned char *)GNUTLS_KP_TLS_WWW_CLIENT, 0 };

	if (tls == NULL || session == NULL)
		return;
	MUST(gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, tls->credentials) ==
	    GNUTLS_E_SUCCESS);
	gnutls_certificate_server_set_request(session,
	    tls->verifies ? GNUTLS_CERT_REQUIRE : GNUTLS_CERT_REQUEST);
	if (tls->verifies)
		gnutls_session_set_verify_cert2(session, &client_usage, 1, 0);
	if (tls->only_tls13)
		MUST(gnutls_priority_set_direct(session, TLS_PRIORITIES ":-VERS-TLS1.2", NULL) ==
		    GNUTLS_E_SUCCESS);
	gnutls_handshake_set_hook_function(session, GNUTLS_HANDSHAKE_CERTIFICATE_VERIFY,
	    GNUTLS_HOOK_PRE, refuse_slow_key);
}

bool
tls_is_open(void *session)
{
	char *description = gnutls_session_get_desc(session);
	bool result = description != NULL;

	gnutls_free(description);
	return result;
}

bool
tls_has_answered(void *session)
{
	/* GnuTLS reports -1 before its first message, and again after the handshake. */
	return (int)gnutls_handshake_get_last_out(session) != -1 || tls_is_open(session);
}

bool
tls_wants_write(void *session)
{
	return gnutls_record_get_direction(session) == 1;
}

/* Appends the peer's DER certificates to `chain`. */
static enum err
tls_chain(void *session, struct buf *chain, struct diag *diag)
{
	const gnutls_datum_t *certs;
	unsigned n = 0;

	certs = gnutls_certificate_get_peers(session, &n);
	if (certs == NULL || n == 0)
		return err_set(diag, ERR_NOTFOUND, "no certificate");
	for (unsigned i = 0; i < n && chain->len <= PKI_CHAIN_MAX; i++)
		buf_add(chain, certs[i].data, certs[i].size);
	return OK;
}

enum err
tls_peer(void *session, const struct pki *pki, struct pki_peer **ret, struct diag *diag)
{
	struct buf chain = { 0 };
	enum err e = pki == NULL ? ERR_NOTFOUND : tls_chain(session, &chain, diag);

	if (e == OK)
		e = pki_peer_new(pki, buf_str(&chain), ret, diag);
	buf_fini(&chain);
	return e;
}

bool
tls_external_expired(const struct tls *tls, void *session)
{
	return tls != NULL && tls->verifies &&
	    gnutls_certificate_expiration_time_peers(session) < clock_wall_ns() / NS_PER_S;
}

struct http_certificate
tls_external_peer(const struct tls *tls, void *session, struct arena *arena)
{
	struct http_certificate peer = { 0 };
	gnutls_datum_t text = { 0 };
	struct buf chain = { 0 };
	gnutls_x509_crt_t leaf;
	unsigned n = 0;
	const gnutls_datum_t *certs = tls == NULL || !tls->verifies ?
	    NULL :
	    gnutls_certificate_get_peers(session, &n);

	if (certs == NULL || n == 0 || tls_external_expired(tls, session))
		return peer;
	MUST(gnutls_x509_crt_init(&leaf) == GNUTLS_E_SUCCESS);
	peer.subject = STR("");
	if (gnutls_x509_crt_import(leaf, certs, GNUTLS_X509_FMT_DER) == 0 &&
	    gnutls_x509_crt_get_dn3(leaf, &text, 0) == 0) {
		peer.subject = utf8_to_valid(arena,
		    str_from(arena_memdup(arena, text.data, text.size), text.size));
		gnutls_free(text.data);
	}
	gnutls_x509_crt_deinit(leaf);
	for (unsigned i = 0; i < n; i++) {
		MUST(gnutls_pem_base64_encode2("CERTIFICATE", &certs[i], &text) == 0);
		buf_add(&chain, text.data, text.size);
		gnutls_free(text.data);
	}
	peer.chain = buf_move(arena, &chain);
	return peer;
}

bool
tls_is_proxy(void *session, const struct pki_proxy *proxy)
{
	struct buf chain = { 0 };
	bool result = proxy != NULL && tls_chain(session, &chain, NULL) == OK &&
	    pki_proxy_check(proxy, buf_str(&chain), NULL) == OK;

	buf_fini(&chain);
	return result;
}
