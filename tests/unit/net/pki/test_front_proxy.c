/* Tests front proxy authentication by CA and common name. */
#include "fixture.h"

static enum err
check_proxy(struct made *made, const char *name, const char *folder)
{
	struct pki *pki = made_open(made, folder);
	struct pki_proxy *proxy;
	struct diag diag = { 0 };
	enum err e;

	assert_int_equal(pki_proxy_open(made_path(made, "theirs/ca.pem"), name,
	    &proxy, &diag), OK);
	e = pki_proxy_check(proxy, pki_chain(pki), &diag);
	pki_proxy_free(proxy);
	pki_close(pki);
	return e;
}

static void
proxy_needs_matching_ca_and_name(void **state)
{
	struct made *made = *state;
	struct pki_proxy *proxy;
	struct diag diag = { 0 };

	made_issue(made, "theirs", "operator/front", MADE_YEAR, "a");
	made_issue(made, "ours", "operator/front", MADE_YEAR, "b");
	assert_int_equal(check_proxy(made, "operator/front", "a"), OK);
	assert_int_equal(check_proxy(made, "operator/fron", "a"), ERR_DENIED);
	assert_int_equal(check_proxy(made, "operator/front2", "a"), ERR_DENIED);
	assert_int_equal(check_proxy(made, "operator/front", "b"), ERR_DENIED);
	assert_int_equal(pki_proxy_open(made_path(made, "a/key.pem"), "x",
	    &proxy, &diag), ERR_INVAL);
	assert_int_equal(pki_proxy_open(made_path(made, "none"), "x", &proxy,
	    &diag), ERR_NOTFOUND);
	assert_int_equal(file_write(made_path(made, "empty"), "", 0,
	    &diag), OK);
	assert_int_equal(pki_proxy_open(made_path(made, "empty"), "x", &proxy,
	    &diag), ERR_INVAL);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(proxy_needs_matching_ca_and_name),
	};

	return cmocka_run_group_tests(tests, made_setup, made_teardown);
}
