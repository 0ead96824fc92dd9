/* Mutual TLS (mTLS) over OpenSSL memory BIOs.
 *
 * The peer's identity is checked inside the handshake, so a rejected peer
 * receives a proper TLS alert. */
#include <assert.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>

#include "net/pki/internal.h"

struct pki_session {
	struct pki *pki; /* NULL after pki_session_on_bio() */
	SSL *ssl;
	BIO *in, *out; /* owned by `ssl` */
	struct pki_peer *peer; /* authenticated once the handshake completes */
	struct diag rejection; /* reason for rejecting the peer */
	const char *protocol; /* ALPN protocol, or NULL */
};

/* The groups are fixed because a system default can be ten times slower, and
 * handshakes block the loop. */
#define GROUPS "X25519:P-256"

enum { RECORD_MAX = 16 << 10 /* plaintext bytes per record */ };

/* Verifies the peer's chain and identity for OpenSSL. It uses nothing of `struct pki`,
 * so it can run on any thread. */
static int
verify(X509_STORE_CTX *ctx, void *deny_list)
{
	SSL *ssl = X509_STORE_CTX_get_ex_data(ctx, SSL_get_ex_data_X509_STORE_CTX_idx());
	struct pki_session *session = SSL_get_app_data(ssl);
	X509 *own = SSL_get_certificate(ssl); /* NULL after pki_open_anonymous() */
	struct pki_identity self;

	/* Other threads use the peer, so a second handshake must not replace it. */
	return session->peer == NULL &&
	    (own == NULL || pki_cert_identity(own, &self, &session->rejection) == OK) &&
	    pki_peer_verify(ctx, own == NULL ? NULL : self.cluster, deny_list, &session->peer,
		&session->rejection) == OK;
}

/* The slot in which a context holds its reference to the deny list. */
static int deny_list_index;

static void
release_deny_list(void *context, void *deny_list, CRYPTO_EX_DATA *data, int index, long number,
    void *arg)
{
	UNUSED(context);
	UNUSED(data);
	UNUSED(index);
	UNUSED(number);
	UNUSED(arg);
	deny_list_unref(deny_list);
}

static void
reserve_deny_list_index(void)
{
	deny_list_index = SSL_CTX_get_ex_new_index(0, NULL, NULL, NULL, release_deny_list);
}

/* Selects the application protocol (ALPN, RFC 7301). */
static int
select_alpn(SSL *ssl, const unsigned char **ret, unsigned char *ret_len,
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
pki_tls_new(X509_STORE *store, struct deny_list *deny_list)
{
	static CRYPTO_ONCE once = CRYPTO_ONCE_STATIC_INIT;
	SSL_CTX *tls = SSL_CTX_new(TLS_method());

	MUST(tls != NULL && SSL_CTX_set_min_proto_version(tls, TLS1_3_VERSION) == 1 &&
	    SSL_CTX_set1_groups_list(tls, GROUPS) == 1 && SSL_CTX_set_num_tickets(tls, 0) == 1);
	SSL_CTX_set1_cert_store(tls, store);
	/* A resumed session would skip verify(), and so the deny list. */
	SSL_CTX_set_session_cache_mode(tls, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_max_cert_list(tls, PKI_CHAIN_MAX);
	SSL_CTX_set_verify(tls, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
	MUST(CRYPTO_THREAD_run_once(&once, reserve_deny_list_index) == 1 &&
	    SSL_CTX_set_ex_data(tls, deny_list_index, deny_list_ref(deny_list)) == 1);
	SSL_CTX_set_cert_verify_callback(tls, verify, deny_list);
	SSL_CTX_set_alpn_select_cb(tls, select_alpn, NULL);
	return tls;
}

struct ssl_ctx_st *
pki_context_ref(const struct pki *pki)
{
	MUST(SSL_CTX_up_ref(pki->current->tls) == 1);
	return pki->current->tls;
}

static struct pki_session *
session_new(SSL_CTX *context, BIO *in, BIO *out, bool is_client)
{
	struct pki_session *session = mem_zalloc(sizeof(*session));

	session->ssl = SSL_new(context);
	session->in = in;
	session->out = out;
	MUST(session->ssl != NULL && in != NULL && out != NULL);
	SSL_set_bio(session->ssl, in, out);
	SSL_set_app_data(session->ssl, session);
	if (is_client)
		SSL_set_connect_state(session->ssl);
	else
		SSL_set_accept_state(session->ssl);
	return session;
}

struct pki_session *
pki_session_new(struct pki *pki, bool is_client)
{
	struct pki_session *session = session_new(pki->current->tls, BIO_new(BIO_s_mem()),
	    BIO_new(BIO_s_mem()), is_client);

	session->pki = pki;
	return session;
}

struct pki_session *
pki_session_on_bio(struct ssl_ctx_st *context, struct bio_st *bio, bool is_client)
{
	return session_new(context, bio, bio, is_client);
}

struct ssl_st *
pki_session_ssl(const struct pki_session *session)
{
	return session->ssl;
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
	MUST(SSL_set_min_proto_version(session->ssl, TLS1_2_VERSION) == 1 &&
	    SSL_set_cipher_list(session->ssl, PKI_TLS12_CIPHERS) == 1);
	SSL_set_options(session->ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
}

void
pki_session_allow_anonymous(struct pki_session *session, const char *protocol)
{
	session->protocol = protocol;
	SSL_set_verify(session->ssl, SSL_VERIFY_PEER, NULL);
}

bool
pki_session_is_open(const struct pki_session *session)
{
	return SSL_is_init_finished(session->ssl);
}

struct pki_peer *
pki_session_peer(const struct pki_session *session)
{
	return SSL_is_init_finished(session->ssl) ? session->peer : NULL;
}

enum err
pki_session_check(struct pki_session *session, struct diag *diag)
{
	return pki_peer_check(session->pki, session->peer, diag);
}

/* Moves pending TLS output to `out`. */
static void
drain_output(struct pki_session *session, struct buf *out)
{
	size_t n = BIO_ctrl_pending(session->out);

	if (n == 0)
		return;
	buf_reserve(out, n);
	MUST(BIO_read(session->out, out->data + out->len, (int)n) == (int)n);
	out->len += n;
}

enum err
pki_session_error(struct pki_session *session, int ssl_error, struct diag *diag)
{
	int reason = ERR_GET_REASON(ERR_peek_error());

	if (ssl_error == SSL_ERROR_ZERO_RETURN)
		return err_set(diag, ERR_CLOSED, "closed the connection");
	if (session->rejection.code != OK)
		return err_set(diag, ERR_DENIED, "%s", session->rejection.text);
	if (reason >= SSL_AD_REASON_OFFSET)
		return err_set(diag, ERR_DENIED, "the peer rejected our certificate: %s",
		    SSL_alert_desc_string_long(reason - SSL_AD_REASON_OFFSET));
	return err_set(diag, ERR_DENIED, "%s: %s",
	    SSL_is_init_finished(session->ssl) ? "received a corrupt TLS record" :
						 "TLS 1.3 handshake failed",
	    pki_openssl_error());
}

enum err
pki_session_read(struct pki_session *session, const void *bytes, size_t len, struct buf *plain,
    struct buf *out, struct diag *diag)
{
	enum err e = OK;
	int n, ssl_error;

	assert(len <= INT32_MAX);
	ERR_clear_error();
	MUST(len == 0 || BIO_write(session->in, bytes, (int)len) == (int)len);
	do {
		buf_reserve(plain, RECORD_MAX);
		n = SSL_read(session->ssl, plain->data + plain->len, RECORD_MAX);
		if (n > 0)
			plain->len += (size_t)n;
	} while (n > 0);
	ssl_error = SSL_get_error(session->ssl, n);
	if (ssl_error != SSL_ERROR_WANT_READ)
		e = pki_session_error(session, ssl_error, diag);
	ERR_clear_error();
	drain_output(session, out);
	return e;
}

void
pki_session_write(struct pki_session *session, const void *bytes, size_t len, struct buf *out)
{
	assert(pki_session_is_open(session) && len <= INT32_MAX);
	ERR_clear_error();
	/* A write to a memory BIO is never partial. */
	MUST(len == 0 || SSL_write(session->ssl, bytes, (int)len) == (int)len);
	drain_output(session, out);
}
