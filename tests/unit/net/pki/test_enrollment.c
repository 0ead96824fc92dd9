/* Tests agent enrollment: join tokens, CSRs and the restrictions on agent issuers. */
#include "fixture.h"

#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "net/pki/deny_list.h"

TEST_GROUP_FIXTURE(certs_setup, certs_teardown);

struct enrollment {
	struct pki *member;
	struct pki_token token;
	char proof[PKI_PROOF_HEX], signature[PKI_TOKEN_SIGNATURE_HEX];
	struct buf request, certificate;
	struct diag diag;
};

/* Sets up a member with an issuer, and a signed CSR of agent eu/n1. */
static void
begin(struct pki_fixture *certs, struct enrollment *e, const char *region)
{
	*e = (struct enrollment){ .member = NULL };
	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS, "member");
	e->member = certs_open(certs, "member");
	assert_int_equal(pki_issuer_new(certs_path(certs, "ours"), region, CERT_YEAR_NS,
			     certs_path(certs, "member"), &e->diag),
	    OK);
	assert_true(pki_has_issuer(e->member));
	pki_token_new(&e->token, e->proof);
	pki_authority_fingerprint(e->member, e->token.fingerprint);
	assert_int_equal(pki_request(certs_path(certs, "n1"), &e->request, &e->diag), OK);
	pki_token_sign(&e->token, "eu", "n1", buf_str(&e->request), e->signature);
}

static void
end(struct pki_fixture *certs, struct enrollment *e)
{
	pki_close(e->member);
	buf_fini(&e->request);
	buf_fini(&e->certificate);
	assert_int_equal(file_remove_tree(certs_path(certs, "n1"), NULL), OK);
	assert_int_equal(file_remove_tree(certs_path(certs, "member"), NULL), OK);
}

static enum err
issue(struct enrollment *e, const char *region, const char *agent)
{
	buf_clear(&e->certificate);
	return pki_issue_agent(e->member, region, agent, buf_str(&e->request), CERT_YEAR_NS, NULL,
	    &e->certificate, &e->diag);
}

static enum err
install(struct pki_fixture *certs, struct enrollment *e, const struct pki_token *token,
    const char *authorities)
{
	return pki_install_certificate(certs_path(certs, "n1"), "eu", "n1", token,
	    buf_str(&e->certificate), str_from_c(authorities), &e->diag);
}

TEST(token_signature_binds_agent_and_csr)
{
	struct pki_fixture *certs = *state;
	struct pki_token token;
	char text[PKI_TOKEN_HEX], other[PKI_PROOF_HEX], key[SHA256_HEX_SIZE];
	struct enrollment e;
	struct str request, proof, signature;

	begin(certs, &e, NULL);
	request = buf_str(&e.request);
	proof = str_from_c(e.proof);
	signature = str_from_c(e.signature);
	pki_token_write(&e.token, text);
	assert_int_equal(pki_token_read(str_from_c(text), &token, NULL), OK);
	assert_memory_equal(&token, &e.token, sizeof(token));
	assert_int_equal(pki_token_read(str_from_c(text + 1), &token, NULL), ERR_INVAL);
	assert_int_equal(pki_proof_check(proof, "eu", "n1", request, signature, NULL), OK);
	assert_int_equal(pki_proof_check(proof, "eu", "n2", request, signature, NULL), ERR_DENIED);
	assert_int_equal(pki_proof_check(proof, "us", "n1", request, signature, NULL), ERR_DENIED);
	assert_int_equal(pki_proof_check(proof, "eu", "n1", STR("x"), signature, NULL), ERR_DENIED);
	assert_int_equal(pki_proof_check(proof, "eu", "n1", request, STR("00"), NULL), ERR_DENIED);
	pki_token_new(&token, other);
	assert_int_equal(pki_proof_check(str_from_c(other), "eu", "n1", request, signature, NULL),
	    ERR_DENIED);
	assert_int_equal(pki_request_key(request, key, NULL), OK);
	assert_int_equal(pki_request_key(STR("nonsense"), key, NULL), ERR_INVAL);
	end(certs, &e);
}

/* Returns the member's verdict on the installed certificate if `subject` is revoked. */
static enum err
verify_installed(struct pki_fixture *certs, struct enrollment *e, const char *subject,
    int64_t time_ns, struct pki_identity *ret)
{
	struct value_pair entry = { value_string_c(subject), value_int(time_ns) };
	struct pki *agent = certs_open(certs, "n1");
	struct pki_peer *peer = NULL;
	enum err result;

	pki_deny_list_set(e->member, value_object_from(&entry, 1));
	result = pki_peer_new(e->member, pki_chain(agent), &peer, NULL);
	if (result == OK)
		*ret = *pki_peer_identity(peer);
	pki_peer_free(peer);
	pki_close(agent);
	return result;
}

TEST(renewal_does_not_escape_revocation)
{
	struct pki_fixture *certs = *state;
	const char *subjects[3] = { "agent/eu/n1" }, *text;
	struct arena *arena = arena_new();
	struct pki_identity first = { 0 };
	struct enrollment e;
	int64_t now_ns;

	begin(certs, &e, NULL);
	assert_int_equal(issue(&e, "eu", "n1"), OK);
	assert_int_equal(install(certs, &e, NULL, pki_pem(e.member).ca), OK);
	now_ns = clock_wall_ns();
	assert_int_equal(verify_installed(certs, &e, "agent/us/n1", now_ns, &first), OK);
	assert_int_equal(pki_subject_from_file(certs_path(certs, "n1/cert.pem"), arena,
			     &subjects[1], &text, NULL),
	    OK);
	assert_int_equal(pki_subject_from_file(certs_path(certs, "member/issuer.pem"), arena,
			     &subjects[2], &text, NULL),
	    OK);
	buf_clear(&e.certificate);
	assert_int_equal(pki_issue_agent(e.member, "eu", "n1", buf_str(&e.request), CERT_YEAR_NS,
			     &first, &e.certificate, NULL),
	    OK);
	assert_int_equal(install(certs, &e, NULL, pki_pem(e.member).ca), OK);
	for (size_t i = 0; i < ARRAY_LEN(subjects); i++)
		assert_int_equal(verify_installed(certs, &e, subjects[i], now_ns, &first),
		    ERR_DENIED);
	/* A revoked issuer must not replace a certificate that still works. */
	assert_int_equal(issue(&e, "eu", "n1"), ERR_DENIED);
	pki_deny_list_set(e.member, value_object_from(NULL, 0));
	first.key[0] ^= 1;
	assert_int_equal(pki_issue_agent(e.member, "eu", "n1", buf_str(&e.request), CERT_YEAR_NS,
			     &first, &e.certificate, NULL),
	    ERR_DENIED);
	arena_free(arena);
	end(certs, &e);
}

TEST(installed_certificate_is_trusted)
{
	struct pki_fixture *certs = *state;
	char first[SHA256_HEX_SIZE], again[SHA256_HEX_SIZE];
	struct enrollment e;
	struct pki_peer *peer;
	struct pki *agent;

	begin(certs, &e, NULL);
	assert_false(pki_has_certificate(certs_path(certs, "n1")));
	assert_int_equal(issue(&e, "eu", "n1"), OK);
	assert_int_equal(install(certs, &e, &e.token, pki_pem(e.member).ca), OK);
	agent = certs_open(certs, "n1");
	assert_string_equal(pki_self(agent)->name, "n1");
	assert_true(pki_is_enrolled(agent));
	assert_false(pki_is_enrolled(e.member));
	assert_int_equal(pki_peer_new(e.member, pki_chain(agent), &peer, &e.diag), OK);
	pki_peer_free(peer);
	assert_int_equal(pki_peer_new(agent, pki_chain(e.member), &peer, &e.diag), OK);
	pki_peer_free(peer);
	pki_close(agent);
	/* A second CSR reuses the key. */
	assert_int_equal(pki_request_key(buf_str(&e.request), first, NULL), OK);
	buf_clear(&e.request);
	assert_int_equal(pki_request(certs_path(certs, "n1"), &e.request, NULL), OK);
	assert_int_equal(pki_request_key(buf_str(&e.request), again, NULL), OK);
	assert_string_equal(first, again);
	end(certs, &e);
}

TEST(foreign_certificate_is_not_installed)
{
	struct pki_fixture *certs = *state;
	struct buf theirs = { 0 };
	struct enrollment e;

	begin(certs, &e, NULL);
	assert_int_equal(file_read(certs_path(certs, "theirs/ca.pem"), PKI_FILE_MAX, &theirs, NULL),
	    OK);
	assert_int_equal(issue(&e, "eu", "n1"), OK);
	assert_int_equal(install(certs, &e, &e.token, buf_cstr(&theirs)), ERR_DENIED);
	assert_int_equal(install(certs, &e, NULL, buf_cstr(&theirs)), ERR_DENIED);
	assert_int_equal(issue(&e, "eu", "n2"), OK);
	assert_int_equal(install(certs, &e, &e.token, pki_pem(e.member).ca), ERR_DENIED);
	assert_false(pki_has_certificate(certs_path(certs, "n1")));
	buf_fini(&theirs);
	end(certs, &e);
}

TEST(regional_issuer_rejects_other_regions)
{
	struct pki_fixture *certs = *state;
	struct enrollment e;

	begin(certs, &e, "eu");
	assert_int_equal(issue(&e, "eu", "n1"), OK);
	assert_int_equal(issue(&e, "eu2", "n1"), ERR_DENIED);
	assert_int_equal(issue(&e, "us", "n1"), ERR_DENIED);
	end(certs, &e);
}

/* -- Compromised issuer ---------------------------------------------------- */

static void *
read_pem(struct pki_fixture *certs, const char *file, bool is_key)
{
	struct buf text = { 0 };
	void *read;
	BIO *bio;

	assert_int_equal(file_read(certs_path(certs, file), PKI_FILE_MAX, &text, NULL), OK);
	bio = BIO_new_mem_buf(text.data, (int)text.len);
	read = is_key ? (void *)PEM_read_bio_PrivateKey(bio, NULL, NULL, NULL) :
			(void *)PEM_read_bio_X509(bio, NULL, NULL, NULL);
	assert_non_null(read);
	BIO_free(bio);
	buf_fini(&text);
	return read;
}

/* Signs an arbitrary URI with the issuer's key and appends the DER chain. */
static void
forge(struct pki_fixture *certs, const char *uri, struct buf *chain)
{
	X509 *issuer = read_pem(certs, "member/issuer.pem", false);
	EVP_PKEY *key = read_pem(certs, "member/issuer-key.pem", true);
	X509 *cert = X509_new(), *both[2] = { cert, issuer };
	X509_EXTENSION *name = X509V3_EXT_conf_nid(NULL, NULL, NID_subject_alt_name,
	    arena_printf(certs->arena, "URI:%s", uri));

	assert_non_null(name);
	assert_int_equal(X509_set_version(cert, X509_VERSION_3), 1);
	ASN1_INTEGER_set(X509_get_serialNumber(cert), 7);
	X509_gmtime_adj(X509_getm_notBefore(cert), -60);
	X509_gmtime_adj(X509_getm_notAfter(cert), 3600);
	X509_set_issuer_name(cert, X509_get_subject_name(issuer));
	X509_set_pubkey(cert, key);
	X509_add_ext(cert, name, -1);
	assert_true(X509_sign(cert, key, EVP_sha256()) > 0);
	for (int i = 0; i < 2; i++) {
		unsigned char *der = NULL;
		int len = i2d_X509(both[i], &der);

		buf_add(chain, der, (size_t)len);
		OPENSSL_free(der);
		X509_free(both[i]);
	}
	X509_EXTENSION_free(name);
	EVP_PKEY_free(key);
}

TEST(forged_member_or_operator_is_rejected)
{
	static const struct {
		const char *uri;
		enum err e;
	} rows[] = {
		{ "spiffe://shop/agent/eu/n9", OK },
		{ "spiffe://shop/agent/us/n9", ERR_DENIED },
		{ "spiffe://shop/member/2", ERR_DENIED },
		{ "spiffe://shop/operator/ann", ERR_DENIED },
	};
	struct pki_fixture *certs = *state;
	struct enrollment e;

	begin(certs, &e, "eu");
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct buf chain = { 0 };
		struct pki_peer *peer = NULL;

		forge(certs, rows[i].uri, &chain);
		if (pki_peer_new(e.member, buf_str(&chain), &peer, &e.diag) != rows[i].e)
			fail_msg("%s: %s", rows[i].uri, e.diag.text);
		pki_peer_free(peer);
		buf_fini(&chain);
	}
	end(certs, &e);
}
