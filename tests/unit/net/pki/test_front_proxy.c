/* Tests front proxy authentication by CA and common name. */
#include "fixture.h"

TEST_GROUP_FIXTURE(certs_setup, certs_teardown);

static enum err
check_proxy(struct pki_fixture *certs, const char *name, const char *folder)
{
	struct pki *pki = certs_open(certs, folder);
	struct pki_proxy *proxy;
	struct diag diag = { 0 };
	enum err e;

	assert_int_equal(pki_proxy_open(certs_path(certs, "theirs/ca.pem"), name, &proxy, &diag),
	    OK);
	e = pki_proxy_check(proxy, pki_chain(pki), &diag);
	pki_proxy_free(proxy);
	pki_close(pki);
	return e;
}

TEST(proxy_needs_matching_ca_and_name)
{
	struct pki_fixture *certs = *state;
	struct pki_proxy *proxy;
	struct diag diag = { 0 };

	certs_issue(certs, "theirs", "operator/front", CERT_YEAR_NS, "a");
	certs_issue(certs, "ours", "operator/front", CERT_YEAR_NS, "b");
	assert_int_equal(check_proxy(certs, "operator/front", "a"), OK);
	assert_int_equal(check_proxy(certs, "operator/fron", "a"), ERR_DENIED);
	assert_int_equal(check_proxy(certs, "operator/front2", "a"), ERR_DENIED);
	assert_int_equal(check_proxy(certs, "operator/front", "b"), ERR_DENIED);
	assert_int_equal(pki_proxy_open(certs_path(certs, "a/key.pem"), "x", &proxy, &diag),
	    ERR_INVAL);
	assert_int_equal(pki_proxy_open(certs_path(certs, "none"), "x", &proxy, &diag),
	    ERR_NOTFOUND);
	assert_int_equal(file_write(certs_path(certs, "empty"), "", 0, &diag), OK);
	assert_int_equal(pki_proxy_open(certs_path(certs, "empty"), "x", &proxy, &diag), ERR_INVAL);
}
