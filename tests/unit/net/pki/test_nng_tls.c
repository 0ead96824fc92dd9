/* Tests that nng's own TLS (mbed TLS) accepts Regent's certificates and rejects
 * other CAs. */
#include "fixture.h"

#include <nng/nng.h>
#include <nng/protocol/pipeline0/pull.h>
#include <nng/protocol/pipeline0/push.h>
#include <nng/supplemental/tls/tls.h>

TEST_FIXTURE(certs_setup, certs_teardown);

static const char *const hosts[] = { "localhost" };

static nng_tls_config *
make_tls_config(struct pki *pki, nng_tls_mode mode)
{
	struct pki_pem pem = pki_pem(pki);
	nng_tls_config *config;

	assert_int_equal(nng_tls_config_alloc(&config, mode), 0);
	assert_int_equal(nng_tls_config_ca_chain(config, pem.ca, NULL), 0);
	assert_int_equal(nng_tls_config_own_cert(config, pem.cert, pem.key, NULL), 0);
	assert_int_equal(nng_tls_config_auth_mode(config, NNG_TLS_AUTH_MODE_REQUIRED), 0);
	return config;
}

/* Pushes a message to a listener and returns true if it arrives. */
static bool
arrives(struct pki *listener, struct pki *dialer, nng_duration ms)
{
	nng_tls_config *server = make_tls_config(listener, NNG_TLS_MODE_SERVER);
	nng_tls_config *client = make_tls_config(dialer, NNG_TLS_MODE_CLIENT);
	nng_socket pull, push;
	nng_listener at;
	nng_dialer to;
	char url[64], message[8];
	size_t len = sizeof(message);
	int port, status;

	/* Current mbed TLS refuses to verify a server without a name. */
	assert_int_equal(nng_tls_config_server_name(client, hosts[0]), 0);
	assert_int_equal(nng_pull0_open(&pull), 0);
	assert_int_equal(nng_push0_open(&push), 0);
	assert_int_equal(nng_listener_create(&at, pull, "tls+tcp://127.0.0.1:0"), 0);
	assert_int_equal(nng_listener_set_ptr(at, NNG_OPT_TLS_CONFIG, server), 0);
	assert_int_equal(nng_listener_start(at, 0), 0);
	assert_int_equal(nng_listener_get_int(at, NNG_OPT_TCP_BOUND_PORT, &port), 0);
	snprintf(url, sizeof(url), "tls+tcp://127.0.0.1:%d", port);
	assert_int_equal(nng_dialer_create(&to, push, url), 0);
	assert_int_equal(nng_dialer_set_ptr(to, NNG_OPT_TLS_CONFIG, client), 0);
	assert_int_equal(nng_socket_set_ms(push, NNG_OPT_SENDTIMEO, ms), 0);
	assert_int_equal(nng_socket_set_ms(pull, NNG_OPT_RECVTIMEO, ms), 0);
	assert_int_equal(nng_dialer_start(to, NNG_FLAG_NONBLOCK), 0);
	status = nng_send(push, (void *)(uintptr_t)"hello", 5, 0);
	if (status == 0)
		status = nng_recv(pull, message, &len, 0);
	nng_close(push);
	nng_close(pull);
	nng_tls_config_free(server);
	nng_tls_config_free(client);
	return status == 0 && str_eq(str_from(message, len), STR("hello"));
}

static struct pki *
issue_for_host(struct pki_fixture *certs, const char *authority, const char *name,
    const char *folder)
{
	assert_int_equal(pki_issue(certs_path(certs, authority), name, hosts, ARRAY_LEN(hosts),
			     CERT_YEAR_NS / 2, certs_path(certs, folder), NULL),
	    OK);
	return certs_open(certs, folder);
}

TEST(nng_accepts_own_ca_and_rejects_others)
{
	struct pki_fixture *certs = *state;
	struct pki *member = issue_for_host(certs, "ours", "member/1", "one");
	struct pki *agent = issue_for_host(certs, "ours", "agent/eu/n1", "n1");
	struct pki *untrusted = issue_for_host(certs, "theirs", "member/1", "stranger");

	assert_true(arrives(member, agent, 30000));
	assert_false(arrives(member, untrusted, 1000));
	assert_false(arrives(untrusted, agent, 1000));
	pki_close(member);
	pki_close(agent);
	pki_close(untrusted);
}
