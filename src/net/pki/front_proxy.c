/* Authenticates a front proxy, such as the Kubernetes API aggregation layer, by
 * a separate CA and a common name. */
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include "net/pki/internal.h"

struct pki_proxy {
	X509_STORE *store;
	char *name;
};

enum err
pki_proxy_open(const char *path, const char *name, struct pki_proxy **ret, struct diag *diag)
{
	STACK_OF(X509) *certs = NULL;
	struct pki_proxy *proxy;
	struct buf text = { 0 };
	enum err e = file_read_regular(path, PKI_FILE_MAX, &text, diag);

	(void)buf_cstr(&text); /* An empty file must still yield a buffer. */
	if (e == OK)
		e = pki_read_certs(path, &text, &certs, diag);
	buf_fini(&text);
	if (e != OK)
		return e;
	proxy = mem_zalloc(sizeof(*proxy));
	proxy->name = mem_strdup(name);
	proxy->store = pki_store_new(certs);
	MUST(X509_STORE_set_purpose(proxy->store, X509_PURPOSE_SSL_CLIENT) == 1);
	sk_X509_pop_free(certs, X509_free);
	*ret = proxy;
	return OK;
}

void
pki_proxy_free(struct pki_proxy *proxy)
{
	if (proxy == NULL)
		return;
	X509_STORE_free(proxy->store);
	mem_free(proxy->name);
	mem_free(proxy);
}

/* Returns true if the subject has exactly one common name and it equals `name`. */
static bool
has_common_name(X509 *cert, const char *name)
{
	X509_NAME *subject = X509_get_subject_name(cert);
	int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
	unsigned char *text = NULL;
	bool matches;
	int len;

	if (at < 0 || X509_NAME_get_index_by_NID(subject, NID_commonName, at) >= 0)
		return false;
	len = ASN1_STRING_to_UTF8(&text,
	    X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
	matches = len >= 0 && str_eq_c(str_from((const char *)text, (size_t)len), name);
	OPENSSL_free(text);
	return matches;
}

enum err
pki_proxy_check(const struct pki_proxy *proxy, struct str chain, struct diag *diag)
{
	STACK_OF(X509) *certs = sk_X509_new_null();
	int64_t from, until;
	X509 *cert = NULL;
	enum err e;

	MUST(certs != NULL);
	e = pki_read_chain(chain, certs, diag);
	if (e == OK) {
		cert = sk_X509_shift(certs);
		e = pki_cert_verify(proxy->store, cert, certs, 0, &from, &until, diag);
	}
	if (e == OK && !has_common_name(cert, proxy->name))
		e = err_set(diag, ERR_DENIED,
		    "the certificate does not belong to the front proxy %s", proxy->name);
	X509_free(cert);
	sk_X509_pop_free(certs, X509_free);
	ERR_clear_error();
	return e;
}
