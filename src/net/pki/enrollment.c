/* Agent enrollment (TLS bootstrapping) with a one-time join token, and
 * certificate renewal.
 *
 * A token holds a secret and the fingerprint of the cluster's CA. The secret
 * seeds an Ed25519 key, and the cluster stores only the public key, so reading
 * the state does not allow impersonation. The agent signs its certificate
 * signing request (CSR) with that key and checks the response against the
 * pinned CA. The exchange therefore needs no trusted channel.
 *
 * An intermediate CA, the agent issuer, signs the certificate. Its key is on
 * some members, and verify.c restricts it to agent identities, so a compromised
 * member cannot create members or operators. The root key can stay offline.
 *
 * For renewal, the agent authenticates with its current certificate and keeps
 * its key. Only the certificate changes, so a crash never leaves a mismatched
 * pair. */
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <unistd.h>

#include "net/pki/internal.h"

/* -- Join tokens ----------------------------------------------------------- */

static EVP_PKEY *
token_key(const unsigned char secret[PKI_SECRET_SIZE])
{
	unsigned char seed[SHA256_SIZE];
	EVP_PKEY *key;

	sha256_bytes(secret, PKI_SECRET_SIZE, seed);
	key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed, sizeof(seed));
	OPENSSL_cleanse(seed, sizeof(seed));
	MUST(key != NULL);
	return key;
}

void
pki_token_new(struct pki_token *token, char ret_proof[PKI_PROOF_HEX])
{
	unsigned char public[PKI_PROOF_SIZE];
	size_t len = sizeof(public);
	EVP_PKEY *key;

	rng_os_bytes(token->secret, sizeof(token->secret));
	key = token_key(token->secret);
	MUST(EVP_PKEY_get_raw_public_key(key, public, &len) == 1);
	EVP_PKEY_free(key);
	hex_encode(public, len, ret_proof);
}

void
pki_token_write(const struct pki_token *token, char out[PKI_TOKEN_HEX])
{
	hex_encode(token->secret, PKI_SECRET_SIZE, out);
	hex_encode(token->fingerprint, PKI_FINGERPRINT_SIZE, out + 2 * PKI_SECRET_SIZE);
}

enum err
pki_token_read(struct str text, struct pki_token *ret, struct diag *diag)
{
	struct pki_token token;

	if (text.len == PKI_TOKEN_HEX - 1 &&
	    hex_decode(str_from(text.p, 2 * PKI_SECRET_SIZE), token.secret, PKI_SECRET_SIZE) ==
		OK &&
	    hex_decode(str_from(text.p + 2 * PKI_SECRET_SIZE, 2 * PKI_FINGERPRINT_SIZE),
		token.fingerprint, PKI_FINGERPRINT_SIZE) == OK) {
		*ret = token;
		return OK;
	}
	return err_set(diag, ERR_INVAL,
	    "invalid join token: it must end with %d hexadecimal digits", PKI_TOKEN_HEX - 1);
}

/* Builds the signed message, which binds the CSR to the region and the agent. */
static void
add_message(const char *region, const char *agent, struct str request, struct buf *out)
{
	buf_printf(out, "enrol %s/%s", region, agent);
	buf_add_byte(out, '\0');
	buf_add_str(out, request);
}

void
pki_token_sign(const struct pki_token *token, const char *region, const char *agent,
    struct str request, char out[PKI_TOKEN_SIGNATURE_HEX])
{
	unsigned char bytes[PKI_TOKEN_SIGNATURE_SIZE];
	EVP_PKEY *key = token_key(token->secret);
	EVP_MD_CTX *ctx = EVP_MD_CTX_new();
	size_t len = sizeof(bytes);
	struct buf message = { 0 };

	add_message(region, agent, request, &message);
	MUST(ctx != NULL && EVP_DigestSignInit(ctx, NULL, NULL, NULL, key) == 1 &&
	    EVP_DigestSign(ctx, bytes, &len, (const unsigned char *)message.data, message.len) ==
		1);
	hex_encode(bytes, len, out);
	buf_fini(&message);
	EVP_MD_CTX_free(ctx);
	EVP_PKEY_free(key);
}

enum err
pki_proof_check(struct str proof, const char *region, const char *agent, struct str request,
    struct str signature, struct diag *diag)
{
	unsigned char public[PKI_PROOF_SIZE], bytes[PKI_TOKEN_SIGNATURE_SIZE];
	struct buf message = { 0 };
	EVP_MD_CTX *ctx;
	EVP_PKEY *key;
	bool ok = false;

	if (hex_decode(proof, public, sizeof(public)) != OK ||
	    hex_decode(signature, bytes, sizeof(bytes)) != OK)
		return err_set(diag, ERR_DENIED, "the join token does not match");
	add_message(region, agent, request, &message);
	key = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, public, sizeof(public));
	ctx = EVP_MD_CTX_new();
	MUST(ctx != NULL);
	ok = key != NULL && EVP_DigestVerifyInit(ctx, NULL, NULL, NULL, key) == 1 &&
	    EVP_DigestVerify(ctx, bytes, sizeof(bytes), (const unsigned char *)message.data,
		message.len) == 1;
	EVP_MD_CTX_free(ctx);
	EVP_PKEY_free(key);
	buf_fini(&message);
	ERR_clear_error();
	return ok ? OK : err_set(diag, ERR_DENIED, "the join token does not match");
}

/* -- Certificate signing requests ------------------------------------------ */

enum err
pki_request_key(struct str text, char ret[SHA256_HEX_SIZE], struct diag *diag)
{
	unsigned char *der = NULL;
	X509_REQ *request;
	enum err e = pki_read_request(text, &request, diag);
	int len;

	if (e != OK)
		return e;
	len = i2d_PUBKEY(X509_REQ_get0_pubkey(request), &der);
	MUST(len > 0);
	sha256_hex(der, (size_t)len, ret);
	OPENSSL_free(der);
	X509_REQ_free(request);
	return OK;
}

static void
add_request(EVP_PKEY *key, struct buf *out)
{
	X509_REQ *request = X509_REQ_new();
	BIO *bio = BIO_new(BIO_s_mem());
	char *text = NULL;
	long len;

	MUST(request != NULL && bio != NULL && X509_REQ_set_pubkey(request, key) == 1 &&
	    X509_REQ_sign(request, key, EVP_sha256()) > 0 &&
	    PEM_write_bio_X509_REQ(bio, request) == 1);
	len = BIO_get_mem_data(bio, &text);
	buf_add(out, text, (size_t)len);
	BIO_free(bio);
	X509_REQ_free(request);
}

/* -- The agent's directory ------------------------------------------------- */

[[nodiscard]] static enum err
read_key(const char *folder, EVP_PKEY **ret, struct diag *diag)
{
	char path[PKI_PATH_BYTES];
	struct buf text = { 0 };
	enum err e = pki_read_private(folder, "key.pem", path, &text, diag);

	if (e == OK)
		e = pki_read_key(path, &text, ret, diag);
	if (text.data != NULL)
		OPENSSL_cleanse(text.data, text.cap);
	buf_fini(&text);
	return e;
}

/* An existing key is reused, because an interrupted enrollment has already
 * bound the token to it. */
enum err
pki_request(const char *folder, struct buf *request, struct diag *diag)
{
	EVP_PKEY *key = NULL;
	enum err e;

	if (pki_exists_in(folder, "key.pem")) {
		e = read_key(folder, &key, diag);
	} else {
		key = EVP_EC_gen("P-256");
		MUST(key != NULL);
		e = file_make_dirs(folder, diag);
		if (e == OK)
			e = pki_write_key(folder, "key.pem", key, diag);
	}
	if (e == OK)
		add_request(key, request);
	EVP_PKEY_free(key);
	return e;
}

void
pki_renewal_request(const struct pki *pki, struct buf *request)
{
	add_request(pki->current->pkey, request);
}

/* Returns the CA with the pinned fingerprint, or NULL. The other certificates
 * are untrusted. */
static X509 *
find_pinned(STACK_OF(X509) *certs, const unsigned char fingerprint[PKI_FINGERPRINT_SIZE])
{
	unsigned char digest[EVP_MAX_MD_SIZE];
	unsigned len;

	for (int i = 0; i < sk_X509_num(certs); i++) {
		X509 *cert = sk_X509_value(certs, i);

		if (X509_digest(cert, EVP_sha256(), digest, &len) == 1 &&
		    memcmp(digest, fingerprint, PKI_FINGERPRINT_SIZE) == 0)
			return cert;
	}
	return NULL;
}

[[nodiscard]] static enum err
read_text(struct str text, const char *label, STACK_OF(X509) **ret, struct diag *diag)
{
	const struct buf copy = { (char *)text.p, text.len, text.len };

	return text.len == 0 || text.len > PKI_FILE_MAX ?
	    err_set(diag, ERR_INVAL, "%s: empty or too large", label) :
	    pki_read_certs(label, &copy, ret, diag);
}

/* Checks that the certificate is trusted and matches the key, region and agent. */
[[nodiscard]] static enum err
check_issued_cert(STACK_OF(X509) *certs, STACK_OF(X509) *trusted, EVP_PKEY *key, const char *region,
    const char *agent, struct diag *diag)
{
	X509_STORE *store = X509_STORE_new();
	X509 *cert = sk_X509_value(certs, 0);
	struct pki_identity identity;
	int64_t from, until;
	enum err e;

	MUST(store != NULL && X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN) == 1);
	for (int i = 0; i < sk_X509_num(trusted); i++)
		MUST(X509_STORE_add_cert(store, sk_X509_value(trusted, i)) == 1);
	e = pki_cert_verify(store, cert, certs, 0, &from, &until, diag);
	if (e == OK)
		e = pki_cert_identity(cert, &identity, diag);
	if (e == OK &&
	    (X509_check_private_key(cert, key) != 1 || identity.kind != PKI_AGENT ||
		strcmp(identity.region, region) != 0 || strcmp(identity.name, agent) != 0))
		e = err_set(diag, ERR_DENIED,
		    "the received certificate is for a different agent or key");
	X509_STORE_free(store);
	ERR_clear_error();
	return e;
}

/* The certificate is written last, because its presence marks the directory as
 * complete. */
enum err
pki_install_certificate(const char *folder, const char *region, const char *agent,
    const struct pki_token *token, struct str certificate, struct str authorities,
    struct diag *diag)
{
	STACK_OF(X509) *certs = NULL, *trusted = NULL;
	STACK_OF(X509) *pinned_only = sk_X509_new_null();
	EVP_PKEY *key = NULL;
	X509 *pinned;
	enum err e = read_key(folder, &key, diag);

	MUST(pinned_only != NULL);
	if (e == OK)
		e = read_text(certificate, "certificate", &certs, diag);
	/* The whole chain is stored, so reject certificates that an attacker
	 * may have appended. An authenticated member may add an external CA's intermediates. */
	if (e == OK && token != NULL && sk_X509_num(certs) != 2)
		e = err_set(diag, ERR_DENIED, "expected exactly a certificate and its issuer");
	if (e == OK)
		e = read_text(authorities, "authorities", &trusted, diag);
	if (e == OK && token != NULL) {
		pinned = find_pinned(trusted, token->fingerprint);
		if (pinned == NULL)
			e = err_set(diag, ERR_DENIED,
			    "the server belongs to a different cluster than the join token, or its "
			    "CA certificate has changed: create a new token");
		else
			MUST(sk_X509_push(pinned_only, pinned) > 0);
	}
	if (e == OK)
		e = check_issued_cert(certs, token == NULL ? trusted : pinned_only, key, region,
		    agent, diag);
	if (e == OK)
		e = pki_write_certs(folder, "ca.pem", token == NULL ? trusted : pinned_only, diag);
	if (e == OK)
		e = pki_write_certs(folder, "cert.pem", certs, diag);
	sk_X509_free(pinned_only);
	sk_X509_pop_free(certs, X509_free);
	sk_X509_pop_free(trusted, X509_free);
	EVP_PKEY_free(key);
	return e;
}

/* -- Inspecting the current certificate ------------------------------------ */

static STACK_OF(X509) *
own_certs(const struct pki *pki)
{
	STACK_OF(X509) *certs = NULL;

	/* The chain was validated when it was loaded. */
	MUST(pki_read_certs(pki->folder, &pki->current->cert, &certs, NULL) == OK);
	return certs;
}

bool
pki_is_enrolled(const struct pki *pki)
{
	STACK_OF(X509) *chain = NULL;
	char issuer[PKI_URI_MAX];

	return pki->self.kind == PKI_AGENT &&
	    SSL_CTX_get0_chain_certs(pki->current->tls, &chain) == 1 && sk_X509_num(chain) > 0 &&
	    pki_cert_uri(sk_X509_value(chain, 0), issuer, NULL) == OK &&
	    strstr(issuer, "/agent") != NULL;
}

STACK_OF(X509) *
pki_own_chain(const struct pki *pki)
{
	STACK_OF(X509) *certs = own_certs(pki), *chain;
	X509_STORE_CTX *ctx = X509_STORE_CTX_new();

	MUST(ctx != NULL &&
	    X509_STORE_CTX_init(ctx, pki->current->store, sk_X509_value(certs, 0), certs) == 1);
	X509_STORE_CTX_set_flags(ctx, X509_V_FLAG_NO_CHECK_TIME);
	MUST(X509_verify_cert(ctx) == 1); /* verified at load time */
	chain = X509_STORE_CTX_get1_chain(ctx);
	MUST(chain != NULL);
	X509_STORE_CTX_free(ctx);
	sk_X509_pop_free(certs, X509_free);
	return chain;
}

void
pki_authority_fingerprint(const struct pki *pki, unsigned char out[PKI_FINGERPRINT_SIZE])
{
	STACK_OF(X509) *chain = pki_own_chain(pki);
	unsigned char digest[EVP_MAX_MD_SIZE];
	unsigned len;

	MUST(X509_digest(sk_X509_value(chain, sk_X509_num(chain) - 1), EVP_sha256(), digest,
		 &len) == 1);
	memcpy(out, digest, PKI_FINGERPRINT_SIZE);
	sk_X509_pop_free(chain, X509_free);
}
