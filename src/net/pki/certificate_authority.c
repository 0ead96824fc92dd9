/* Built-in certificate authority (CA). It issues certificates for members,
 * operators and agents, and intermediate CAs for agent enrollment. The root key
 * is needed only for issuing and can be kept offline. */
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <unistd.h>

#include "net/pki/internal.h"
#include "net/pki/node_identity.h"

#define CA_CERT "ca.pem"
#define CA_KEY "ca-key.pem"
#define ISSUER_KEY "issuer-key.pem"

enum {
	SERIAL_BYTES = 20,
	SERIAL_MAGIC = 0x52474e54, /* "RGNT" */
	BACKDATE_S = 86400, /* backdating, to tolerate clock skew */
	LABEL_BYTES = 64, /* X.509 limit for a common name; longer ones are truncated */
};

/* Parameters of a certificate to issue. */
struct cert_spec {
	const char *uri; /* SPIFFE ID */
	const char *label; /* common name, for display only */
	const char *const *hosts;
	size_t n_hosts;
	int64_t valid_ns;
	const struct pki_identity *renewed; /* NULL unless an agent renews */
	const struct node_certificate *node; /* NULL unless it is for a node agent */
	bool is_ca;
	X509 *issuer; /* NULL for a self-signed certificate */
	EVP_PKEY *issuer_key;
};

static void
add_extension(X509 *cert, X509 *issuer, int nid, const char *value)
{
	X509_EXTENSION *extension;
	X509V3_CTX ctx;

	X509V3_set_ctx(&ctx, issuer, cert, NULL, NULL, 0);
	extension = X509V3_EXT_conf_nid(NULL, &ctx, nid, value);
	MUST(extension != NULL && X509_add_ext(cert, extension, -1) == 1);
	X509_EXTENSION_free(extension);
}

/* Adds the subject alternative names: the identity, host names and IP addresses. */
[[nodiscard]] static enum err
add_names(X509 *cert, const struct cert_spec *spec, struct diag *diag)
{
	GENERAL_NAMES *names = sk_GENERAL_NAME_new_null();
	enum err e = OK;

	MUST(names != NULL);
	for (size_t i = 0; e == OK && i <= spec->n_hosts; i++) {
		const char *text = i == 0 ? spec->uri : spec->hosts[i - 1];
		ASN1_OCTET_STRING *ip = i == 0 ? NULL : a2i_IPADDRESS(text);
		GENERAL_NAME *name = GENERAL_NAME_new();
		ASN1_IA5STRING *string;

		MUST(name != NULL && sk_GENERAL_NAME_push(names, name) > 0);
		if (ip != NULL) {
			GENERAL_NAME_set0_value(name, GEN_IPADD, ip);
			continue;
		}
		string = ASN1_IA5STRING_new();
		MUST(string != NULL && ASN1_STRING_set(string, text, -1) == 1);
		GENERAL_NAME_set0_value(name, i == 0 ? GEN_URI : GEN_DNS, string);
		if (i > 0 && !pki_is_domain_name(str_from_c(text)))
			e = err_set(diag, ERR_INVAL,
			    "\"%s\" is not an IP address or a host name (a-z, 0-9, '-', '.')",
			    text);
	}
	MUST(X509_add1_ext_i2d(cert, NID_subject_alt_name, names, 0, 0) == 1);
	GENERAL_NAMES_free(names);
	ERR_clear_error();
	return e;
}

/* A serial number is SERIAL_MAGIC, the time of issue and 64 random bits. Revoking an
 * identity needs that time, and notBefore is backdated and has only seconds. For a node
 * agent, its tag replaces half of the random bits. */
static void
set_serial(X509 *cert, const struct cert_spec *spec)
{
	const struct node_certificate *node = spec->node;
	int64_t issued_ns = node != NULL ? node->issued_ns : clock_wall_ns();
	struct buf serial = { 0 };

	if (spec->renewed != NULL)
		issued_ns = spec->renewed->issued_ns;
	buf_add_u32(&serial, SERIAL_MAGIC);
	buf_add_u64(&serial, (uint64_t)issued_ns);
	buf_add_u32(&serial, (uint32_t)rng_os_u64());
	buf_add_u32(&serial,
	    node != NULL ? node_identity_serial_tag(node->region, node->agent) :
			   (uint32_t)rng_os_u64());
	MUST(ASN1_STRING_set(X509_get_serialNumber(cert), serial.data, SERIAL_BYTES) == 1);
	buf_fini(&serial);
}

int64_t
pki_cert_issued_ns(const X509 *cert, int64_t fallback_ns)
{
	const ASN1_INTEGER *serial = X509_get0_serialNumber(cert);
	const unsigned char *bytes = ASN1_STRING_get0_data(serial);

	if (ASN1_STRING_length(serial) != SERIAL_BYTES || bytes_get_u32(bytes) != SERIAL_MAGIC)
		return fallback_ns;
	return (int64_t)bytes_get_u64(bytes + sizeof(uint32_t));
}

/* Returns the basic constraints. The root allows one level of intermediate CAs. */
static const char *
basic_constraints(const struct cert_spec *spec)
{
	return !spec->is_ca	 ? "critical,CA:FALSE" :
	    spec->issuer == NULL ? "critical,CA:TRUE,pathlen:1" :
				   "critical,CA:TRUE,pathlen:0";
}

/* Sets the validity period, ending no later than the issuer's. */
static void
set_times(X509 *cert, const struct cert_spec *spec)
{
	time_t now = (time_t)(clock_wall_ns() / NS_PER_S);
	time_t until = now + (time_t)(spec->valid_ns / NS_PER_S);

	MUST(ASN1_TIME_set(X509_getm_notBefore(cert), now - BACKDATE_S) != NULL &&
	    ASN1_TIME_set(X509_getm_notAfter(cert), until) != NULL);
	if (spec->issuer != NULL &&
	    ASN1_TIME_compare(X509_get0_notAfter(cert), X509_get0_notAfter(spec->issuer)) > 0)
		MUST(X509_set1_notAfter(cert, X509_get0_notAfter(spec->issuer)) == 1);
}

[[nodiscard]] static enum err
create_cert(const struct cert_spec *spec, EVP_PKEY *key, X509 **ret_cert, struct diag *diag)
{
	bool is_ca = spec->is_ca, self_signed = spec->issuer == NULL;
	X509 *cert = X509_new(), *issuer = self_signed ? cert : spec->issuer;
	X509_NAME *subject;
	enum err e;

	MUST(cert != NULL && X509_set_version(cert, X509_VERSION_3) == 1 &&
	    X509_set_pubkey(cert, key) == 1);
	set_serial(cert, spec);
	set_times(cert, spec);
	subject = X509_get_subject_name(cert);
	MUST(X509_NAME_add_entry_by_txt(subject, "O", MBSTRING_ASC, (const unsigned char *)"regent",
		 -1, -1, 0) == 1 &&
	    X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_ASC,
		(const unsigned char *)spec->label, -1, -1, 0) == 1 &&
	    X509_set_issuer_name(cert, X509_get_subject_name(issuer)) == 1);
	add_extension(cert, issuer, NID_basic_constraints, basic_constraints(spec));
	add_extension(cert, issuer, NID_key_usage,
	    is_ca ? "critical,keyCertSign,cRLSign" : "critical,digitalSignature");
	if (!is_ca)
		add_extension(cert, issuer, NID_ext_key_usage, "serverAuth,clientAuth");
	add_extension(cert, issuer, NID_subject_key_identifier, "hash");
	/* A root needs none (RFC 5280, 4.2.1.1), and OpenSSL 3.0 would write an
	 * empty one, which other libraries refuse to parse. */
	if (!self_signed)
		add_extension(cert, issuer, NID_authority_key_identifier, "keyid");
	e = add_names(cert, spec, diag);
	if (e != OK) {
		X509_free(cert);
		return e;
	}
	MUST(X509_sign(cert, self_signed ? key : spec->issuer_key, EVP_sha256()) > 0);
	*ret_cert = cert;
	return OK;
}

/* -- Files ----------------------------------------------------------------- */

bool
pki_exists_in(const char *folder, const char *name)
{
	char path[PKI_PATH_BYTES];

	return pki_path_in(folder, name, path, NULL) == OK && access(path, F_OK) == 0;
}

[[nodiscard]] static enum err
write_in(const char *folder, const char *name, const void *p, size_t len, struct diag *diag)
{
	char path[PKI_PATH_BYTES];
	enum err e = pki_path_in(folder, name, path, diag);

	return e != OK ? e : file_write_atomic(path, p, len, diag);
}

[[nodiscard]] static enum err
write_bio(const char *folder, const char *name, BIO *bio, struct diag *diag)
{
	char *text = NULL;
	long len = BIO_get_mem_data(bio, &text);
	enum err e = write_in(folder, name, text, (size_t)len, diag);

	OPENSSL_cleanse(text, (size_t)len);
	BIO_free(bio);
	return e;
}

enum err
pki_write_key(const char *folder, const char *name, EVP_PKEY *key, struct diag *diag)
{
	BIO *bio = BIO_new(BIO_s_mem());

	MUST(bio != NULL &&
	    PEM_write_bio_PKCS8PrivateKey(bio, key, NULL, NULL, 0, NULL, NULL) == 1);
	return write_bio(folder, name, bio, diag);
}

static BIO *
certs_to_bio(STACK_OF(X509) *certs)
{
	BIO *bio = BIO_new(BIO_s_mem());

	MUST(bio != NULL);
	for (int i = 0; i < sk_X509_num(certs); i++)
		MUST(PEM_write_bio_X509(bio, sk_X509_value(certs, i)) == 1);
	return bio;
}

enum err
pki_write_certs(const char *folder, const char *name, STACK_OF(X509) *certs, struct diag *diag)
{
	return write_bio(folder, name, certs_to_bio(certs), diag);
}

/* Writes the key first, so that the new certificate never appears with the old key. */
[[nodiscard]] static enum err
write_pair(const char *folder, const char *key_name, EVP_PKEY *key, const char *cert_name,
    X509 *cert, struct diag *diag)
{
	STACK_OF(X509) *certs = sk_X509_new_null();
	enum err e = pki_write_key(folder, key_name, key, diag);

	MUST(certs != NULL && sk_X509_push(certs, cert) > 0);
	if (e == OK)
		e = pki_write_certs(folder, cert_name, certs, diag);
	sk_X509_free(certs);
	return e;
}

enum err
pki_authority_new(const char *folder, const char *cluster, int64_t valid_ns, struct diag *diag)
{
	char uri[PKI_URI_MAX], label[LABEL_BYTES + 1];
	struct cert_spec spec = { .uri = uri, .label = label, .valid_ns = valid_ns, .is_ca = true };
	EVP_PKEY *key;
	X509 *cert;
	enum err e;

	if (!pki_is_domain_name(str_from_c(cluster)))
		return err_set(diag, ERR_INVAL,
		    "invalid cluster name \"%s\": use at most %d of a-z, 0-9, '-', '.' and '_'",
		    cluster, PKI_CLUSTER_BYTES);
	e = file_make_dirs(folder, diag);
	if (e != OK)
		return e;
	if (pki_exists_in(folder, CA_CERT) || pki_exists_in(folder, CA_KEY))
		return err_at(diag, ERR_EXISTS, folder, 0, 0,
		    "a CA already exists here, and replacing it would invalidate its certificates");
	snprintf(uri, sizeof(uri), "spiffe://%s", cluster);
	snprintf(label, sizeof(label), "authority of %s", cluster);
	key = EVP_EC_gen("P-256");
	MUST(key != NULL);
	e = create_cert(&spec, key, &cert, diag);
	if (e == OK) {
		e = write_pair(folder, CA_KEY, key, CA_CERT, cert, diag);
		X509_free(cert);
	}
	EVP_PKEY_free(key);
	return e;
}

/* A loaded CA certificate and key. */
struct authority {
	struct buf cert_text, key_text;
	STACK_OF(X509) *certs;
	EVP_PKEY *key;
	char uri[PKI_URI_MAX];
	const char *cluster; /* points into `uri` */
};

static void
authority_fini(struct authority *authority)
{
	if (authority->key_text.data != NULL)
		OPENSSL_cleanse(authority->key_text.data, authority->key_text.cap);
	buf_fini(&authority->key_text);
	buf_fini(&authority->cert_text);
	sk_X509_pop_free(authority->certs, X509_free);
	EVP_PKEY_free(authority->key);
}

[[nodiscard]] static enum err
authority_read(const char *folder, const char *cert_name, const char *key_name,
    struct authority *authority, struct diag *diag)
{
	char path[PKI_PATH_BYTES];
	enum err e;

	e = pki_read_private(folder, key_name, path, &authority->key_text, diag);
	if (e == OK)
		e = pki_read_key(path, &authority->key_text, &authority->key, diag);
	if (e == OK)
		e = pki_read_file(folder, cert_name, path, &authority->cert_text, diag);
	if (e == OK)
		e = pki_read_certs(path, &authority->cert_text, &authority->certs, diag);
	if (e != OK)
		return e;
	if (str_find(buf_str(&authority->cert_text), STR("PRIVATE KEY-----"), 0) >= 0)
		return err_at(diag, ERR_INVAL, path, 0, 0,
		    "every certificate comes with this file: remove the private key from it");
	if (X509_check_private_key(sk_X509_value(authority->certs, 0), authority->key) != 1)
		return err_at(diag, ERR_INVAL, path, 0, 0,
		    "the first certificate does not match the key in %s", key_name);
	if (pki_cert_uri(sk_X509_value(authority->certs, 0), authority->uri, diag) != OK ||
	    !str_starts_with(str_from_c(authority->uri), STR("spiffe://")))
		return err_at(diag, ERR_INVAL, path, 0, 0,
		    "not a cluster CA: create one with regent auth ca init");
	authority->cluster = authority->uri + strlen("spiffe://");
	return OK;
}

/* Loads the cluster's root CA, unless all that it signs would be invalid. */
[[nodiscard]] static enum err
root_read(const char *folder, struct authority *root, struct diag *diag)
{
	enum err e = authority_read(folder, CA_CERT, CA_KEY, root, diag);
	char until[RFC3339_MAX];
	int64_t until_ns;

	if (e != OK)
		return e;
	if (!pki_is_domain_name(str_from_c(root->cluster)))
		return err_at(diag, ERR_INVAL, folder, 0, 0,
		    "not a cluster CA: create one with regent auth ca init");
	until_ns = pki_time_ns(X509_get0_notAfter(sk_X509_value(root->certs, 0)));
	if (clock_wall_ns() < until_ns)
		return OK;
	clock_format_rfc3339(until_ns, until);
	return err_at(diag, ERR_INVAL, folder, 0, 0,
	    "the CA expired at %s: follow \"Replace an expired CA\" in regent help tls", until);
}

/* Refuses to overwrite the certificate of a different identity. */
[[nodiscard]] static enum err
check_owner(const char *folder, const char *uri, struct diag *diag)
{
	char path[PKI_PATH_BYTES], existing_uri[PKI_URI_MAX];
	const char *name = pki_cert_name(folder);
	STACK_OF(X509) *certs = NULL;
	struct buf text = { 0 };
	enum err e = OK;

	if (pki_exists_in(folder, name) && pki_read_file(folder, name, path, &text, NULL) == OK &&
	    pki_read_certs(path, &text, &certs, NULL) == OK &&
	    pki_cert_uri(sk_X509_value(certs, 0), existing_uri, NULL) == OK &&
	    strcmp(existing_uri, uri) != 0)
		e = err_at(diag, ERR_EXISTS, path, 0, 0,
		    "this certificate belongs to %s: use a separate directory for each identity",
		    existing_uri);
	sk_X509_pop_free(certs, X509_free);
	buf_fini(&text);
	return e;
}

[[nodiscard]] static enum err
issue(const struct authority *authority, struct cert_spec *spec, const char *folder,
    struct diag *diag)
{
	EVP_PKEY *key = EVP_EC_gen("P-256");
	X509 *cert = NULL;
	enum err e;

	MUST(key != NULL);
	spec->issuer = sk_X509_value(authority->certs, 0);
	spec->issuer_key = authority->key;
	e = create_cert(spec, key, &cert, diag);
	if (e == OK)
		e = file_make_dirs(folder, diag);
	if (e == OK)
		e = write_in(folder, "ca.pem", authority->cert_text.data, authority->cert_text.len,
		    diag);
	if (e == OK)
		e = write_pair(folder, "key.pem", key, "cert.pem", cert, diag);
	X509_free(cert);
	EVP_PKEY_free(key);
	return e;
}

enum err
pki_issue(const char *authority_folder, const char *name, const char *const hosts[], size_t n_hosts,
    int64_t valid_ns, const char *folder, struct diag *diag)
{
	struct authority authority = { 0 };
	char uri[PKI_URI_MAX + 1], label[LABEL_BYTES + 1];
	struct pki_identity identity;
	struct cert_spec spec = {
		.uri = uri, .label = label, .hosts = hosts, .n_hosts = n_hosts, .valid_ns = valid_ns
	};
	enum err e;

	if (n_hosts > PKI_HOSTS_MAX)
		return err_set(diag, ERR_LIMIT, "more than %d host names", PKI_HOSTS_MAX);
	e = root_read(authority_folder, &authority, diag);
	if (e == OK) {
		snprintf(uri, sizeof(uri), "spiffe://%s/%s", authority.cluster, name);
		snprintf(label, sizeof(label), "%s", name);
		e = pki_identity_parse(str_from_c(uri), &identity, NULL);
		if (e != OK)
			e = err_set(diag, e,
			    "invalid name \"%s\": expected member/NUMBER, agent/REGION/ID or "
			    "operator/NAME",
			    name);
	}
	if (e == OK && identity.kind == PKI_AGENT)
		e = node_identity_refuse(str_from_c(identity.name), diag);
	if (e == OK)
		e = check_owner(folder, uri, diag);
	if (e == OK)
		e = issue(&authority, &spec, folder, diag);
	authority_fini(&authority);
	return e;
}

/* -- Agent issuers --------------------------------------------------------- */

enum err
pki_issuer_new(const char *authority_folder, const char *region, int64_t valid_ns,
    const char *folder, struct diag *diag)
{
	struct authority root = { 0 };
	char uri[2 * PKI_URI_MAX], label[LABEL_BYTES + 1];
	struct cert_spec spec = { .uri = uri, .label = label, .valid_ns = valid_ns, .is_ca = true };
	EVP_PKEY *key = EVP_EC_gen("P-256");
	X509 *cert = NULL;
	enum err e = root_read(authority_folder, &root, diag);

	MUST(key != NULL);
	if (e == OK && region != NULL)
		e = name_check(NAME_ID, str_from_c(region), "region", diag);
	if (e == OK && X509_get_pathlen(sk_X509_value(root.certs, 0)) == 0)
		e = err_at(diag, ERR_UNSUPPORTED, authority_folder, 0, 0,
		    "this CA does not allow intermediate CAs: create a new one with regent auth ca "
		    "init");
	if (e == OK) {
		snprintf(uri, sizeof(uri), "%s/agent%s%s", root.uri, region == NULL ? "" : "/",
		    region == NULL ? "" : region);
		snprintf(label, sizeof(label), "issuer of agents%s%s", region == NULL ? "" : " in ",
		    region == NULL ? "" : region);
		spec.issuer = sk_X509_value(root.certs, 0);
		spec.issuer_key = root.key;
		e = create_cert(&spec, key, &cert, diag);
	}
	if (e == OK)
		e = file_make_dirs(folder, diag);
	if (e == OK)
		e = write_pair(folder, ISSUER_KEY, key, PKI_ISSUER_CERT, cert, diag);
	X509_free(cert);
	EVP_PKEY_free(key);
	authority_fini(&root);
	return e;
}

bool
pki_has_issuer(const struct pki *pki)
{
	return pki_exists_in(pki->folder, PKI_ISSUER_CERT);
}

/* Loads the program's issuer, unless all that it signs would be refused. */
[[nodiscard]] static enum err
issuer_read(const struct pki *pki, struct authority *issuer, struct diag *diag)
{
	struct diag cause = { 0 };
	int64_t from_ns, until_ns;
	X509 *cert;
	enum err e;

	if (!pki_has_issuer(pki))
		return err_set(diag, ERR_NOTFOUND, "this controller has no certificate issuer");
	e = authority_read(pki->folder, PKI_ISSUER_CERT, ISSUER_KEY, issuer, &cause);
	if (e != OK)
		return err_set(diag, e, "this controller cannot load its issuer: %s", cause.text);
	cert = sk_X509_value(issuer->certs, 0);
	if (deny_list_has_cert(pki->deny_list, cert))
		return err_set(diag, ERR_DENIED, "this controller's issuer was revoked");
	e = pki_cert_verify(pki->current->store, cert, issuer->certs, 0, &from_ns, &until_ns,
	    &cause);
	return e == OK ? OK :
			 err_set(diag, e, "this controller's issuer is invalid: %s", cause.text);
}

enum err
pki_check_issuer(struct pki *pki, int64_t max_age_ns, struct diag *diag)
{
	struct authority issuer = { 0 };
	enum err e;

	if (pki->issuer_checked_ns != 0 && clock_mono_ns() - pki->issuer_checked_ns < max_age_ns)
		return OK;
	e = issuer_read(pki, &issuer, diag);
	pki->issuer_checked_ns = e == OK ? clock_mono_ns() : 0;
	authority_fini(&issuer);
	ERR_clear_error();
	return e;
}

/* Appends the agent's certificate and then the issuer's, as PEM. */
static void
add_chain(X509 *cert, const struct authority *issuer, struct buf *out)
{
	BIO *bio = BIO_new(BIO_s_mem());
	char *text = NULL;
	long len;

	MUST(bio != NULL && PEM_write_bio_X509(bio, cert) == 1);
	len = BIO_get_mem_data(bio, &text);
	buf_add(out, text, (size_t)len);
	buf_add_str(out, buf_str(&issuer->cert_text));
	BIO_free(bio);
}

/* The issuer is loaded on every call, so a replacement takes effect immediately. */
static enum err
issue_agent(const struct pki *pki, const char *region, const char *agent, struct str request_text,
    struct cert_spec spec, struct buf *certificate, struct diag *diag)
{
	struct authority issuer = { 0 };
	struct pki_identity identity = { .kind = PKI_AGENT };
	char uri[PKI_URI_MAX], label[LABEL_BYTES + 1];
	X509_REQ *request = NULL;
	X509 *cert = NULL;
	enum err e = pki_read_request(request_text, &request, diag);

	if (e == OK)
		e = issuer_read(pki, &issuer, diag);
	if (e == OK) {
		snprintf(identity.cluster, sizeof(identity.cluster), "%s", pki->self.cluster);
		snprintf(identity.region, sizeof(identity.region), "%s", region);
		snprintf(identity.name, sizeof(identity.name), "%s", agent);
		pki_identity_write(&identity, uri);
		snprintf(label, sizeof(label), "%s", agent);
		spec.uri = uri;
		spec.label = label;
		spec.issuer = sk_X509_value(issuer.certs, 0);
		spec.issuer_key = issuer.key;
		if (!pki_is_below(uri, issuer.uri))
			e = err_set(diag, ERR_DENIED,
			    "this member's issuer covers %s and cannot issue %s", issuer.uri, uri);
	}
	if (e == OK)
		e = create_cert(&spec, X509_REQ_get0_pubkey(request), &cert, diag);
	if (e == OK)
		pki_cert_key(cert, identity.key);
	if (e == OK && spec.renewed != NULL && strcmp(identity.key, spec.renewed->key) != 0)
		e = err_set(diag, ERR_DENIED,
		    "a renewal must keep the key of the current certificate: enroll again to "
		    "change the key");
	if (e == OK)
		add_chain(cert, &issuer, certificate);
	X509_free(cert);
	X509_REQ_free(request);
	authority_fini(&issuer);
	return e;
}

enum err
pki_issue_agent(const struct pki *pki, const char *region, const char *agent, struct str request,
    int64_t valid_ns, const struct pki_identity *renewed, struct buf *certificate,
    struct diag *diag)
{
	const struct cert_spec spec = { .valid_ns = valid_ns, .renewed = renewed };

	return issue_agent(pki, region, agent, request, spec, certificate, diag);
}

enum err
pki_issue_node_agent(const struct pki *pki, const struct node_certificate *node, struct str request,
    int64_t valid_ns, const struct pki_identity *renewed, struct buf *certificate,
    struct diag *diag)
{
	const struct cert_spec spec = { .hosts = node->hosts,
		.n_hosts = node->n_hosts,
		.valid_ns = valid_ns,
		.renewed = renewed,
		.node = node };

	return issue_agent(pki, node->region, node->agent, request, spec, certificate, diag);
}
