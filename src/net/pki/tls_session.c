/* TLS 1.3 over buffers: both sides show certificates, and prove them.
 *
 * Who the other side is gets decided within the handshake, so that whoever is
 * refused hears it as TLS says such things. */
#include <assert.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>

#include "net/pki/internal.h"

struct pki_session {
	struct pki *pki;
	SSL *ssl;
	BIO *in, *out; /* the SSL's */
	struct pki_peer *peer; /* proved once the handshake is over */
	uint64_t believed; /* by which load of our credentials it was checked */
	struct diag refused; /* why we refuse the other side */
	const char *protocol; /* that is spoken within, or NULL */
};

/* Named, as a system may begin with a curve that takes ten times as long; the
 * loop waits for each handshake. */
#define GROUPS "X25519:P-256"

enum { RECORD_MAX = 16 << 10 /* bytes of what one record says */ };

/* OpenSSL asks: do we believe the certificates that came? */
static int
verify(X509_STORE_CTX *ctx, void *unused)
{
	SSL *ssl = X509_STORE_CTX_get_ex_data(ctx,
	    SSL_get_ex_data_X509_STORE_CTX_idx());
	struct pki_session *session = SSL_get_app_data(ssl);
	X509 *cert = X509_STORE_CTX_get0_cert(ctx);
	struct diag *diag = &session->refused;
	struct pki_identity identity;
	int64_t from, until;

	UNUSED(unused);
	if (pki_ctx_verify(ctx, &from, &until, diag) != OK)
		return 0;
	if (pki_cert_identity(cert, &identity, diag) != OK ||
	    pki_check_cluster(session->pki, &identity, diag) != OK) {
		X509_STORE_CTX_set_error(ctx,
		    X509_V_ERR_APPLICATION_VERIFICATION);
		return 0;
	}
	pki_peer_free(session->peer);
	session->peer = pki_peer_of(cert, X509_STORE_CTX_get0_untrusted(ctx),
	    &identity, until);
	return 1;
}

/* Which of the protocols that the other side offers is spoken? (ALPN, RFC 7301) */
static int
choose(SSL *ssl, const unsigned char **ret, unsigned char *ret_len,
    const unsigned char *offered, unsigned len, void *unused)
{
	const struct pki_session *session = SSL_get_app_data(ssl);
	const char *protocol = session->protocol;
	unsigned i;

	UNUSED(unused);
	for (i = 0; protocol != NULL && i < len; i += offered[i] + 1u) {
		if (offered[i] != strlen(protocol) || i + offered[i] >= len ||
		    memcmp(offered + i + 1, protocol, offered[i]) != 0)
			continue;
		*ret = offered + i + 1;
		*ret_len = offered[i];
		return SSL_TLSEXT_ERR_OK;
	}
	return SSL_TLSEXT_ERR_NOACK;
}

SSL_CTX *
pki_tls_new(X509_STORE *store)
{
	SSL_CTX *tls = SSL_CTX_new(TLS_method());

	MUST(tls != NULL &&
	    SSL_CTX_set_min_proto_version(tls, TLS1_3_VERSION) == 1 &&
	    SSL_CTX_set1_groups_list(tls, GROUPS) == 1 &&
	    SSL_CTX_set_num_tickets(tls, 0) == 1);
	SSL_CTX_set1_cert_store(tls, store);
	SSL_CTX_set_session_cache_mode(tls, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_max_cert_list(tls, PKI_CHAIN_MAX);
	SSL_CTX_set_verify(tls,
	    SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
	SSL_CTX_set_cert_verify_callback(tls, verify, NULL);
	SSL_CTX_set_alpn_select_cb(tls, choose, NULL);
	return tls;
}

struct pki_session *
pki_session_new(struct pki *pki, bool dials)
{
	struct pki_session *session = mem_zalloc(sizeof(*session));

	session->pki = pki;
	session->ssl = SSL_new(pki->now->tls);
	session->in = BIO_new(BIO_s_mem());
	session->out = BIO_new(BIO_s_mem());
	MUST(session->ssl != NULL && session->in != NULL &&
	    session->out != NULL);
	SSL_set_bio(session->ssl, session->in, session->out);
	SSL_set_app_data(session->ssl, session);
	if (dials)
		SSL_set_connect_state(session->ssl);
	else
		SSL_set_accept_state(session->ssl);
	return session;
}

void
pki_session_free(struct pki_session *session)
{
	if (session == NULL)
		return;
	pki_peer_free(session->peer);
	SSL_free(session->ssl);
	mem_free(session);
}

void
pki_session_allow_12(struct pki_session *session)
{
	MUST(SSL_set_min_proto_version(session->ssl, TLS1_2_VERSION) == 1);
	SSL_set_options(session->ssl, SSL_OP_NO_RENEGOTIATION);
}

void
pki_session_welcome(struct pki_session *session, const char *protocol)
{
	session->protocol = protocol;
	SSL_set_verify(session->ssl, SSL_VERIFY_PEER, NULL);
}

bool
pki_session_is_open(const struct pki_session *session)
{
	return SSL_is_init_finished(session->ssl);
}

const struct pki_peer *
pki_session_peer(const struct pki_session *session)
{
	return SSL_is_init_finished(session->ssl) ? session->peer : NULL;
}

/* The end of a chain is known, and what else is believed only a reload changes. */
enum err
pki_session_check(struct pki_session *session, struct diag *diag)
{
	const struct pki *pki = session->pki;
	enum err e;

	if (session->believed == pki->loads &&
	    clock_wall_ns() < session->peer->until_ns)
		return OK;
	e = pki_peer_check(pki, session->peer, diag);
	if (e == OK)
		session->believed = pki->loads;
	return e;
}

/* Hands on what TLS wants to be sent. */
static void
take_out(struct pki_session *session, struct buf *out)
{
	size_t n = BIO_ctrl_pending(session->out);

	if (n == 0)
		return;
	buf_reserve(out, n);
	MUST(BIO_read(session->out, out->data + out->len, (int)n) == (int)n);
	out->len += n;
}

/* Why a session ended, in words for whoever reads the log. */
static enum err
ended(struct pki_session *session, int why, struct diag *diag)
{
	int reason = ERR_GET_REASON(ERR_peek_error());

	if (why == SSL_ERROR_ZERO_RETURN)
		return err_set(diag, ERR_CLOSED, "closed the connection");
	if (session->refused.code != OK)
		return err_set(diag, ERR_DENIED, "%s", session->refused.text);
	if (reason >= SSL_AD_REASON_OFFSET)
		return err_set(diag, ERR_DENIED, "refuses our certificate: %s",
		    SSL_alert_desc_string_long(reason - SSL_AD_REASON_OFFSET));
	return err_set(diag, ERR_DENIED, "%s: %s",
	    SSL_is_init_finished(session->ssl) ?
		"sends what was changed on its way" :
		"does not prove by TLS 1.3 who it is", pki_openssl_says());
}

enum err
pki_session_read(struct pki_session *session, const void *bytes, size_t len,
    struct buf *plain, struct buf *out, struct diag *diag)
{
	enum err e = OK;
	int n, why;

	assert(len <= INT32_MAX);
	ERR_clear_error();
	MUST(len == 0 || BIO_write(session->in, bytes, (int)len) == (int)len);
	do {
		buf_reserve(plain, RECORD_MAX);
		n = SSL_read(session->ssl, plain->data + plain->len,
		    RECORD_MAX);
		if (n > 0)
			plain->len += (size_t)n;
	} while (n > 0);
	why = SSL_get_error(session->ssl, n);
	if (why != SSL_ERROR_WANT_READ)
		e = ended(session, why, diag);
	ERR_clear_error();
	take_out(session, out);
	return e;
}

void
pki_session_write(struct pki_session *session, const void *bytes, size_t len,
    struct buf *out)
{
	assert(pki_session_is_open(session) && len <= INT32_MAX);
	ERR_clear_error();
	/* Into memory it takes all at once. */
	MUST(len == 0 || SSL_write(session->ssl, bytes, (int)len) == (int)len);
	take_out(session, out);
}
