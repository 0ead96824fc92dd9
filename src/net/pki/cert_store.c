/* Loads a program's certificate, key and trusted CAs from a directory, and
 * reloads them on certificate rotation.
 *
 * Each load produces one `struct credentials`, which replaces the previous one
 * as a whole. Existing TLS sessions hold their own references to the old data. */
#include <assert.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
#include <stdio.h>

#include "net/pki/host_names.h"
#include "net/pki/internal.h"

/* Supported file naming conventions. */
static const struct layout {
	const char *ca, *cert, *key;
} layouts[] = {
	{ "ca.pem", "cert.pem", "key.pem" },
	{ "ca.crt", "tls.crt", "tls.key" }, /* cert-manager Secret */
	{ "bundle.pem", "svid.pem", "svid_key.pem" }, /* spiffe-helper */
};

enum { RSA_BITS_MIN = 2048 };

enum err
pki_path_in(const char *folder, const char *name, char out[PKI_PATH_BYTES], struct diag *diag)
{
	if (snprintf(out, PKI_PATH_BYTES, "%s/%s", folder, name) < PKI_PATH_BYTES)
		return OK;
	return err_set(diag, ERR_LIMIT, "the directory path is too long");
}

static const struct layout *
find_layout(const char *folder)
{
	for (size_t i = 0; i < ARRAY_LEN(layouts); i++)
		if (pki_exists_in(folder, layouts[i].cert))
			return &layouts[i];
	return &layouts[0];
}

const char *
pki_cert_name(const char *folder)
{
	return find_layout(folder)->cert;
}

bool
pki_has_certificate(const char *folder)
{
	return pki_exists_in(folder, pki_cert_name(folder));
}

/* Returns a hash that changes when any of the three files does. */
static uint64_t
stamp(const char *folder)
{
	const struct layout *layout = find_layout(folder);
	const char *const names[] = { layout->ca, layout->cert, layout->key };
	char path[PKI_PATH_BYTES];
	uint64_t sum = 0;

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (pki_path_in(folder, names[i], path, NULL) == OK)
			sum = file_stamp(path, sum);
	return sum;
}

static void
credentials_free(struct credentials *c)
{
	if (c == NULL)
		return;
	if (c->key.data != NULL)
		OPENSSL_cleanse(c->key.data, c->key.cap);
	buf_fini(&c->ca);
	buf_fini(&c->cert);
	buf_fini(&c->key);
	buf_fini(&c->chain);
	X509_STORE_free(c->store);
	EVP_PKEY_free(c->pkey);
	SSL_CTX_free(c->tls);
	mem_free(c);
}

enum err
pki_read_file(const char *folder, const char *name, char path[PKI_PATH_BYTES], struct buf *text,
    struct diag *diag)
{
	enum err e = pki_path_in(folder, name, path, diag);

	if (e == OK)
		e = file_read_regular(path, PKI_FILE_MAX, text, diag);
	if (e == OK)
		buf_cstr(text); /* Other libraries expect a C string. */
	return e;
}

enum err
pki_read_private(const char *folder, const char *name, char path[PKI_PATH_BYTES], struct buf *text,
    struct diag *diag)
{
	enum err e = pki_path_in(folder, name, path, diag);

	if (e == OK)
		e = file_check_private(path, diag);
	return e != OK ? e : pki_read_file(folder, name, path, text, diag);
}

[[nodiscard]] static enum err
load_ca(struct credentials *c, const char *folder, const char *name, struct diag *diag)
{
	STACK_OF(X509) *certs = NULL;
	char path[PKI_PATH_BYTES];
	enum err e = pki_read_file(folder, name, path, &c->ca, diag);

	if (e == OK)
		e = pki_read_certs(path, &c->ca, &certs, diag);
	if (e != OK)
		return e;
	c->store = pki_store_new(certs);
	sk_X509_pop_free(certs, X509_free);
	return OK;
}

[[nodiscard]] static enum err
load_key(struct credentials *c, const char *folder, const char *name, struct diag *diag)
{
	char path[PKI_PATH_BYTES];
	enum err e = pki_read_private(folder, name, path, &c->key, diag);

	if (e == OK)
		e = pki_read_key(path, &c->key, &c->pkey, diag);
	if (e == OK && EVP_PKEY_is_a(c->pkey, "RSA") &&
	    (EVP_PKEY_get_bits(c->pkey) < RSA_BITS_MIN ||
		EVP_PKEY_get_size(c->pkey) > PKI_SIGNATURE_MAX))
		e = err_at(diag, ERR_UNSUPPORTED, path, 0, 0, "an RSA key must have %d to %d bits",
		    RSA_BITS_MIN, 8 * PKI_SIGNATURE_MAX);
	return e;
}

static void
add_der(struct buf *out, X509 *cert)
{
	unsigned char *der = NULL;
	int len = i2d_X509(cert, &der);

	MUST(len > 0);
	buf_add(out, der, (size_t)len);
	OPENSSL_free(der);
}

/* Loads the program's certificate and checks it against the key and the CAs. An
 * expired certificate is accepted. */
[[nodiscard]] static enum err
load_cert(struct credentials *c, const char *folder, const char *name,
    struct pki_identity *ret_self, struct diag *diag)
{
	STACK_OF(X509) *certs = NULL;
	struct diag cause = { 0 };
	char path[PKI_PATH_BYTES];
	X509 *cert;
	enum err e = pki_read_file(folder, name, path, &c->cert, diag);

	if (e == OK)
		e = pki_read_certs(path, &c->cert, &certs, diag);
	if (e != OK)
		return e;
	for (int i = 0; i < sk_X509_num(certs); i++)
		add_der(&c->chain, sk_X509_value(certs, i));
	/* OpenSSL would send the leaf twice if it stayed in the chain. */
	cert = sk_X509_shift(certs);
	if (c->chain.len > PKI_CHAIN_MAX || sk_X509_num(certs) >= PKI_CHAIN_CERTS_MAX)
		e = err_set(&cause, ERR_LIMIT, "too many certificates");
	else if (X509_check_private_key(cert, c->pkey) != 1)
		e = err_set(&cause, ERR_INVAL, "the certificate does not match the private key");
	else if (pki_cert_identity(cert, ret_self, &cause) != OK)
		e = ERR_INVAL;
	else if (pki_cert_verify(c->store, cert, certs, X509_V_FLAG_NO_CHECK_TIME, &c->from_ns,
		     &c->until_ns, &cause) != OK)
		e = ERR_INVAL;
	else
		MUST(SSL_CTX_use_cert_and_key(c->tls, cert, c->pkey, certs, 1) == 1);
	ERR_clear_error();
	X509_free(cert);
	sk_X509_pop_free(certs, X509_free);
	return e == OK ? OK : err_at(diag, e, path, 0, 0, "%s", cause.text);
}

[[nodiscard]] static enum err
load(const char *folder, struct deny_list *deny_list, struct credentials **ret,
    struct pki_identity *ret_self, struct diag *diag)
{
	const struct layout *layout = find_layout(folder);
	struct credentials *c = mem_zalloc(sizeof(*c));
	enum err e = load_ca(c, folder, layout->ca, diag);

	if (e == OK)
		e = load_key(c, folder, layout->key, diag);
	if (e == OK) {
		c->tls = pki_tls_new(c->store, deny_list);
		e = load_cert(c, folder, layout->cert, ret_self, diag);
	}
	if (e != OK) {
		credentials_free(c);
		return e;
	}
	*ret = c;
	return OK;
}

enum err
pki_open(const char *folder, struct pki **ret_pki, struct diag *diag)
{
	struct pki *pki = mem_zalloc(sizeof(*pki));
	enum err e;

	pki->watch.last_polled = pki->watch.last_reported = stamp(folder);
	pki->deny_list = deny_list_new();
	e = load(folder, pki->deny_list, &pki->current, &pki->self, diag);
	if (e != OK) {
		pki_close(pki);
		return e;
	}
	pki->folder = mem_strdup(folder);
	pki->loads = 1;
	*ret_pki = pki;
	return OK;
}

enum err
pki_open_anonymous(const char *folder, struct pki **ret_pki, struct diag *diag)
{
	struct credentials *c = mem_zalloc(sizeof(*c));
	enum err e = load_ca(c, folder, find_layout(folder)->ca, diag);

	if (e != OK) {
		credentials_free(c);
		return e;
	}
	*ret_pki = mem_zalloc(sizeof(**ret_pki));
	(*ret_pki)->current = c;
	(*ret_pki)->deny_list = deny_list_new();
	c->tls = pki_tls_new(c->store, (*ret_pki)->deny_list);
	return OK;
}

void
pki_close(struct pki *pki)
{
	if (pki == NULL)
		return;
	credentials_free(pki->current);
	credentials_free(pki->next);
	deny_list_unref(pki->deny_list);
	mem_free(pki->folder);
	mem_free(pki);
}

enum err
pki_prepare_reload(struct pki *pki, struct diag *diag)
{
	char old_uri[PKI_URI_MAX], new_uri[PKI_URI_MAX];
	struct pki_identity self;
	struct credentials *c;
	enum err e;

	if (!file_watch_poll(&pki->watch, stamp(pki->folder)))
		return OK;
	e = load(pki->folder, pki->deny_list, &c, &self, diag);
	if (e != OK)
		return e;
	pki_identity_write(&pki->self, old_uri);
	pki_identity_write(&self, new_uri);
	if (strcmp(old_uri, new_uri) != 0) {
		credentials_free(c);
		return err_set(diag, ERR_CONFLICT,
		    "%s now holds the certificate of %s, but this program runs as %s: restart it "
		    "to change its identity",
		    pki->folder, new_uri, old_uri);
	}
	credentials_free(pki->next);
	pki->next = c;
	return OK;
}

bool
pki_commit_reload(struct pki *pki)
{
	if (pki->next == NULL)
		return false;
	credentials_free(pki->current);
	pki->current = pki->next;
	pki->next = NULL;
	pki->loads++;
	return true;
}

const struct pki_identity *
pki_self(const struct pki *pki)
{
	return &pki->self;
}

int64_t
pki_from_ns(const struct pki *pki)
{
	return pki->current->from_ns;
}

int64_t
pki_until_ns(const struct pki *pki)
{
	return pki->current->until_ns;
}

int64_t
pki_authority_until_ns(const struct pki *pki)
{
	STACK_OF(X509) *authorities = X509_STORE_get1_all_certs(pki->current->store), *chain = NULL;
	X509 *last = SSL_CTX_get0_certificate(pki->current->tls);
	int64_t until_ns = 0;

	if (SSL_CTX_get0_chain_certs(pki->current->tls, &chain) == 1 && sk_X509_num(chain) > 0)
		last = sk_X509_value(chain, sk_X509_num(chain) - 1);
	for (int i = 0; i < sk_X509_num(authorities); i++) {
		X509 *authority = sk_X509_value(authorities, i);

		if (X509_check_issued(authority, last) == X509_V_OK)
			until_ns = MAX(until_ns, pki_time_ns(X509_get0_notAfter(authority)));
	}
	sk_X509_pop_free(authorities, X509_free);
	return until_ns;
}

bool
pki_period_is_ending(int64_t from_ns, int64_t until_ns, int64_t wall_ns)
{
	return wall_ns >= until_ns || until_ns - wall_ns < (until_ns - from_ns) / 5;
}

bool
pki_needs_renewal(const struct pki *pki, int64_t wall_ns)
{
	return pki_period_is_ending(pki->current->from_ns, pki->current->until_ns, wall_ns);
}

bool
pki_has_host(const struct pki *pki, struct str host)
{
	X509 *cert = SSL_CTX_get0_certificate(pki->current->tls);

	return host.len != 0 && X509_check_host(cert, host.p, host.len, 0, NULL) == 1;
}

bool
pki_names_a_host(const struct pki *pki)
{
	GENERAL_NAMES *names = X509_get_ext_d2i(SSL_CTX_get0_certificate(pki->current->tls),
	    NID_subject_alt_name, NULL, NULL);
	bool found = false;

	for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
		int type = sk_GENERAL_NAME_value(names, i)->type;

		found |= type == GEN_DNS || type == GEN_IPADD;
	}
	GENERAL_NAMES_free(names);
	return found;
}

struct pki_pem
pki_pem(const struct pki *pki)
{
	return (struct pki_pem){ pki->current->ca.data, pki->current->cert.data,
		pki->current->key.data };
}

struct str
pki_chain(const struct pki *pki)
{
	return buf_str(&pki->current->chain);
}
