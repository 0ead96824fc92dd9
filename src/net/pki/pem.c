/* PEM parsing of certificates, private keys and certificate signing requests. */
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include "net/pki/internal.h"

const char *
pki_openssl_error(void)
{
	const char *reason = ERR_reason_error_string(ERR_peek_last_error());

	ERR_clear_error();
	return reason == NULL ? "no reason given" : reason;
}

/* Rejects encrypted input, for which OpenSSL would prompt on the terminal. */
static int
no_password(char *out, int size, int writes, void *data)
{
	UNUSED(out);
	UNUSED(size);
	UNUSED(writes);
	UNUSED(data);
	return -1;
}

enum err
pki_read_certs(const char *path, const struct buf *text, STACK_OF(X509) **ret_certs,
    struct diag *diag)
{
	BIO *bio = BIO_new_mem_buf(text->data, (int)text->len);
	STACK_OF(X509) *certs = sk_X509_new_null();
	X509 *cert;

	MUST(bio != NULL && certs != NULL);
	while ((cert = PEM_read_bio_X509(bio, NULL, no_password, NULL)) != NULL)
		MUST(sk_X509_push(certs, cert) > 0);
	BIO_free(bio);
	/* NO_START_LINE is the normal end of input. Any other error means
	 * corruption. */
	if (sk_X509_num(certs) > 0 &&
	    ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE) {
		ERR_clear_error();
		*ret_certs = certs;
		return OK;
	}
	sk_X509_pop_free(certs, X509_free);
	return err_at(diag, ERR_INVAL, path, 0, 0, "cannot read PEM certificates: %s",
	    pki_openssl_error());
}

enum err
pki_read_key(const char *path, struct buf *text, EVP_PKEY **ret_key, struct diag *diag)
{
	BIO *bio = BIO_new_mem_buf(text->data, (int)text->len);
	EVP_PKEY *key;

	MUST(bio != NULL);
	key = PEM_read_bio_PrivateKey(bio, NULL, no_password, NULL);
	BIO_free(bio);
	if (key == NULL)
		return err_at(diag, ERR_INVAL, path, 0, 0,
		    "cannot read an unencrypted PEM private key: %s", pki_openssl_error());
	if (!EVP_PKEY_is_a(key, "EC") && !EVP_PKEY_is_a(key, "RSA")) {
		EVP_PKEY_free(key);
		return err_at(diag, ERR_UNSUPPORTED, path, 0, 0,
		    "the key must be ECDSA (P-256) or RSA");
	}
	*ret_key = key;
	return OK;
}

enum err
pki_read_request(struct str text, X509_REQ **ret, struct diag *diag)
{
	X509_REQ *request = NULL;
	EVP_PKEY *key;
	BIO *bio;

	if (text.len > 0 && text.len <= PKI_REQUEST_MAX) {
		bio = BIO_new_mem_buf(text.p, (int)text.len);
		MUST(bio != NULL);
		request = PEM_read_bio_X509_REQ(bio, NULL, no_password, NULL);
		BIO_free(bio);
	}
	key = request == NULL ? NULL : X509_REQ_get0_pubkey(request);
	if (key != NULL && EVP_PKEY_is_a(key, "EC") && EVP_PKEY_get_bits(key) == 256 &&
	    X509_REQ_verify(request, key) == 1) {
		*ret = request;
		return OK;
	}
	X509_REQ_free(request);
	ERR_clear_error();
	return err_set(diag, ERR_INVAL,
	    "invalid certificate signing request: expected PEM, signed with its own P-256 key");
}
