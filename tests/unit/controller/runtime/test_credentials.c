/* Tests the loading and reloading of the member's certificate. */
#include "unit/net/pki/fixture.h"

#include "controller/runtime/credentials.h"

static uv_loop_t loop;
static struct runtime rt;
static struct credentials credentials;
static unsigned n_reloads;
static struct controller_config config;

static int
setup(void **state)
{
	struct pki_fixture *certs;

	certs_setup(state);
	certs = *state;
	certs_issue(certs, "ours", "member/2", 100 * NS_PER_S, "two");
	certs_issue(certs, "ours", "agent/eu/n1", CERT_YEAR_NS / 2, "n1");
	config = (struct controller_config){ .id = 2, .pki_dir = "", .front_proxy = "" };
	rt = (struct runtime){ .config = &config, .loop = &loop };
	credentials = (struct credentials){ .watcher = NULL };
	rt.metrics = metrics_new();
	return uv_loop_init(&loop);
}

static int
teardown(void **state)
{
	daemon_credentials_free(credentials.watcher);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	pki_close(rt.pki);
	metrics_free(rt.metrics);
	return certs_teardown(state);
}

TEST_FIXTURE(setup, teardown);

static void
on_reload(void *data)
{
	UNUSED(data);
	n_reloads++;
}

static enum err
open_credentials(struct diag *diag)
{
	return credentials_open(&credentials, &rt, on_reload, NULL, diag);
}

static double
until_s(void)
{
	return metric_value(rt.metrics, METRIC_CERTIFICATE_END, NULL, NULL);
}

TEST(without_credentials_there_is_no_expiry)
{
	struct arena *arena = arena_new();

	assert_int_equal(open_credentials(NULL), OK);
	assert_null(rt.pki);
	assert_false(value_defined(credentials_expiry(&rt, arena)));
	assert_true(until_s() == 0);
	arena_free(arena);
}

TEST(certificate_of_another_identity_is_rejected)
{
	struct diag diag = { 0 };

	config.pki_dir = certs_path(*state, "n1");
	assert_int_equal(open_credentials(&diag), ERR_INVAL);
	assert_non_null(strstr(diag.text, "agent/eu/n1, but this is member 2"));
	assert_null(rt.pki);
	config.pki_dir = certs_path(*state, "two");
	config.id = 3;
	assert_int_equal(open_credentials(&diag), ERR_INVAL);
	assert_non_null(strstr(diag.text, "member/2, but this is member 3"));
	config.pki_dir = certs_path(*state, "none");
	assert_int_equal(open_credentials(&diag), ERR_NOTFOUND);
	assert_non_null(strstr(diag.file, "none/ca.pem"));
}

TEST(rotated_certificate_is_reloaded)
{
	int64_t end = clock_mono_ns() + 60 * NS_PER_S;
	struct arena *arena = arena_new();
	struct value before, after;
	double was;

	config.pki_dir = certs_path(*state, "two");
	assert_int_equal(open_credentials(NULL), OK);
	was = until_s();
	before = credentials_expiry(&rt, arena);
	assert_int_equal(before.tag, VALUE_STRING);
	assert_in_range(was - (double)(clock_wall_ns() / NS_PER_S), 1, 101);
	certs_issue(*state, "ours", "member/2", CERT_YEAR_NS / 2, "two");
	while (until_s() == was && clock_mono_ns() < end)
		uv_run(&loop, UV_RUN_ONCE);
	assert_true(until_s() > was + 86400);
	assert_true(n_reloads > 0);
	after = credentials_expiry(&rt, arena);
	assert_false(value_eq(before, after));
	arena_free(arena);
}
