/* How agents get certificates: tokens, requests, and issuers that make agents
 * only. */
#include "fixture.h"

#include <openssl/pem.h>
#include <openssl/x509v3.h>

struct enrolling {
	struct pki *member;
	struct pki_token token;
	char proof[PKI_PROOF_HEX], proved[PKI_PROVED_HEX];
	struct buf request, certificate;
	struct diag diag;
};

/* A member with an issuer, and the request of agent eu/n1. */
static void
begin(struct made *made, struct enrolling *e, const char *region)
{
	*e = (struct enrolling){ .member = NULL };
	made_issue(made, "ours", "member/1", MADE_YEAR, "member");
	e->member = made_open(made, "member");
	assert_int_equal(pki_issuer_new(made_path(made, "ours"), region,
			     MADE_YEAR, made_path(made, "member"), &e->diag),
	    OK);
	assert_true(pki_issues(e->member));
	pki_token_new(&e->token, e->proof);
	pki_authority_print(e->member, e->token.print);
	assert_int_equal(pki_request(made_path(made, "n1"), &e->request,
			     &e->diag), OK);
	pki_token_sign(&e->token, "eu", "n1", buf_str(&e->request), e->proved);
}

static void
end(struct made *made, struct enrolling *e)
{
	pki_close(e->member);
	buf_fini(&e->request);
	buf_fini(&e->certificate);
	assert_int_equal(file_remove_tree(made_path(made, "n1"), NULL), OK);
	assert_int_equal(file_remove_tree(made_path(made, "member"), NULL), OK);
}

static enum err
issue(struct enrolling *e, const char *region, const char *agent)
{
	buf_clear(&e->certificate);
	return pki_issue_agent(e->member, region, agent, buf_str(&e->request),
	    MADE_YEAR, &e->certificate, &e->diag);
}

static enum err
answered(struct made *made, struct enrolling *e, const struct pki_token *token,
    const char *authorities)
{
	return pki_answered(made_path(made, "n1"), "eu", "n1", token,
	    buf_str(&e->certificate), str_from_c(authorities), &e->diag);
}

static void
a_token_proves_one_request_of_one_agent(void **state)
{
	struct made *made = *state;
	struct pki_token token;
	char text[PKI_TOKEN_HEX], other[PKI_PROOF_HEX], key[SHA256_HEX_SIZE];
	struct enrolling e;
	struct str request, proof, proved;

	begin(made, &e, NULL);
	request = buf_str(&e.request);
	proof = str_from_c(e.proof);
	proved = str_from_c(e.proved);
	pki_token_write(&e.token, text);
	assert_int_equal(pki_token_read(str_from_c(text), &token, NULL), OK);
	assert_memory_equal(&token, &e.token, sizeof(token));
	assert_int_equal(pki_token_read(str_from_c(text + 1), &token, NULL),
	    ERR_INVAL);
	assert_int_equal(pki_proof_check(proof, "eu", "n1", request, proved,
			     NULL), OK);
	assert_int_equal(pki_proof_check(proof, "eu", "n2", request, proved,
			     NULL), ERR_DENIED);
	assert_int_equal(pki_proof_check(proof, "us", "n1", request, proved,
			     NULL), ERR_DENIED);
	assert_int_equal(pki_proof_check(proof, "eu", "n1", STR("x"), proved,
			     NULL), ERR_DENIED);
	assert_int_equal(pki_proof_check(proof, "eu", "n1", request, STR("00"),
			     NULL), ERR_DENIED);
	pki_token_new(&token, other);
	assert_int_equal(pki_proof_check(str_from_c(other), "eu", "n1",
			     request, proved, NULL), ERR_DENIED);
	assert_int_equal(pki_request_key(request, key, NULL), OK);
	assert_int_equal(pki_request_key(STR("nonsense"), key, NULL),
	    ERR_INVAL);
	end(made, &e);
}

static void
an_answer_makes_a_folder_that_members_believe(void **state)
{
	struct made *made = *state;
	char first[SHA256_HEX_SIZE], again[SHA256_HEX_SIZE];
	struct enrolling e;
	struct pki_peer *peer;
	struct pki *agent;

	begin(made, &e, NULL);
	assert_false(pki_is_there(made_path(made, "n1")));
	assert_int_equal(issue(&e, "eu", "n1"), OK);
	assert_int_equal(answered(made, &e, &e.token, pki_pem(e.member).ca),
	    OK);
	agent = made_open(made, "n1");
	assert_string_equal(pki_self(agent)->name, "n1");
	assert_true(pki_is_enrolled(agent));
	assert_false(pki_is_enrolled(e.member));
	assert_int_equal(pki_peer_new(e.member, pki_chain(agent), &peer,
			     &e.diag), OK);
	pki_peer_free(peer);
	assert_int_equal(pki_peer_new(agent, pki_chain(e.member), &peer,
			     &e.diag), OK);
	pki_peer_free(peer);
	pki_close(agent);
	/* The next one is for the same key. */
	assert_int_equal(pki_request_key(buf_str(&e.request), first, NULL), OK);
	buf_clear(&e.request);
	assert_int_equal(pki_request(made_path(made, "n1"), &e.request, NULL),
	    OK);
	assert_int_equal(pki_request_key(buf_str(&e.request), again, NULL), OK);
	assert_string_equal(first, again);
	end(made, &e);
}

static void
an_answer_of_somebody_else_is_not_taken(void **state)
{
	struct made *made = *state;
	struct buf theirs = { 0 };
	struct enrolling e;

	begin(made, &e, NULL);
	assert_int_equal(file_read(made_path(made, "theirs/ca.pem"),
			     PKI_FILE_MAX, &theirs, NULL), OK);
	assert_int_equal(issue(&e, "eu", "n1"), OK);
	assert_int_equal(answered(made, &e, &e.token, buf_cstr(&theirs)),
	    ERR_DENIED);
	assert_int_equal(answered(made, &e, NULL, buf_cstr(&theirs)),
	    ERR_DENIED);
	assert_int_equal(issue(&e, "eu", "n2"), OK);
	assert_int_equal(answered(made, &e, &e.token, pki_pem(e.member).ca),
	    ERR_DENIED);
	assert_false(pki_is_there(made_path(made, "n1")));
	buf_fini(&theirs);
	end(made, &e);
}

static void
an_issuer_of_one_region_makes_no_agents_of_another(void **state)
{
	struct made *made = *state;
	struct enrolling e;

	begin(made, &e, "eu");
	assert_int_equal(issue(&e, "eu", "n1"), OK);
	assert_int_equal(issue(&e, "eu2", "n1"), ERR_DENIED);
	assert_int_equal(issue(&e, "us", "n1"), ERR_DENIED);
	end(made, &e);
}

/* -- an issuer that was taken over ---------------------------------------------- */

static void *
read_pem(struct made *made, const char *file, bool is_key)
{
	struct buf text = { 0 };
	void *read;
	BIO *bio;

	assert_int_equal(file_read(made_path(made, file), PKI_FILE_MAX, &text,
			     NULL), OK);
	bio = BIO_new_mem_buf(text.data, (int)text.len);
	read = is_key ? (void *)PEM_read_bio_PrivateKey(bio, NULL, NULL, NULL) :
	    (void *)PEM_read_bio_X509(bio, NULL, NULL, NULL);
	assert_non_null(read);
	BIO_free(bio);
	buf_fini(&text);
	return read;
}

/* A certificate with that name, as the issuer's key can sign any, and the
 * issuer's behind it. */
static void
forge(struct made *made, const char *uri, struct buf *chain)
{
	X509 *issuer = read_pem(made, "member/issuer.pem", false);
	EVP_PKEY *key = read_pem(made, "member/issuer-key.pem", true);
	X509 *cert = X509_new(), *both[2] = { cert, issuer };
	X509_EXTENSION *name = X509V3_EXT_conf_nid(NULL, NULL,
	    NID_subject_alt_name, arena_printf(made->arena, "URI:%s", uri));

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

static void
an_issuer_makes_neither_members_nor_operators(void **state)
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
	struct made *made = *state;
	struct enrolling e;

	begin(made, &e, "eu");
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct buf chain = { 0 };
		struct pki_peer *peer = NULL;

		forge(made, rows[i].uri, &chain);
		if (pki_peer_new(e.member, buf_str(&chain), &peer, &e.diag) !=
		    rows[i].e)
			fail_msg("%s: %s", rows[i].uri, e.diag.text);
		pki_peer_free(peer);
		buf_fini(&chain);
	}
	end(made, &e);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_token_proves_one_request_of_one_agent),
		cmocka_unit_test(an_answer_makes_a_folder_that_members_believe),
		cmocka_unit_test(an_answer_of_somebody_else_is_not_taken),
		cmocka_unit_test(
		    an_issuer_of_one_region_makes_no_agents_of_another),
		cmocka_unit_test(an_issuer_makes_neither_members_nor_operators),
	};

	return cmocka_run_group_tests(tests, made_setup, made_teardown);
}
