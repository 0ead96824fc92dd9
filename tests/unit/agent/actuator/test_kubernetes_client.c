/* Tests the Kubernetes client against a fake API server on the same event loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "agent/actuator/kubernetes_client.h"
#include "net/http/http.h"

#define KEY "eu/shop/deployment/web"

struct fixture {
	uv_loop_t loop;
	struct http_server *server;
	struct kube_client *kube;
	char token[32], url[64];
	unsigned read, patched, ended;
	enum err e; /* Result of the last run. */
	char output[64], errors[512];
};

static void
on_get(void *owner, const struct http_request *request,
    struct http_response *response)
{
	struct fixture *fixture = owner;

	UNUSED(request);
	fixture->read++;
	buf_add_c(&response->body, "{\"spec\":{\"replicas\":8},\"status\":"
	    "{\"replicas\":7,\"readyReplicas\":6}}");
}

static void
on_patch(void *owner, const struct http_request *request,
    struct http_response *response)
{
	struct fixture *fixture = owner;

	UNUSED(request);
	fixture->patched++;
	buf_add_c(&response->body, "{}");
}

static const struct http_route routes[] = {
	{ "GET", "/apis/*", HTTP_ANONYMOUS, on_get, "" },
	{ "PATCH", "/apis/*", HTTP_ANONYMOUS, on_patch, "" },
};

static void
begin(struct fixture *fixture)
{
	struct http_config config = { .listener.address = "127.0.0.1:0",
		.routes = routes, .n_routes = ARRAY_LEN(routes),
		.listener.owner = fixture };
	struct kube_client_config client_config = { .url = fixture->url,
		.token_file = fixture->token, .ca_file = "" };
	struct diag diag = { 0 };
	int fd;

	*fixture = (struct fixture){ .token = "/tmp/test-kube-XXXXXX" };
	fd = mkstemp(fixture->token);
	assert_true(fd >= 0);
	assert_int_equal(file_write_all(fd, "secret\n", 7, &diag), OK);
	close(fd);
	assert_int_equal(uv_loop_init(&fixture->loop), 0);
	assert_int_equal(http_server_new(&fixture->loop, &config,
	    &fixture->server, &diag), OK);
	IGNORE_RESULT(snprintf(fixture->url, sizeof(fixture->url),
	    "http://127.0.0.1:%u/", http_server_port(fixture->server)));
	assert_int_equal(kube_client_open(&fixture->loop, &client_config,
			     &fixture->kube, &diag),
	    OK);
}

static void
end(struct fixture *fixture)
{
	kube_client_close(fixture->kube);
	http_server_free(fixture->server);
	while (uv_run(&fixture->loop, UV_RUN_DEFAULT) != 0)
		; /* Canceled runs stop the loop, so run it again. */
	assert_int_equal(uv_loop_close(&fixture->loop), 0);
	IGNORE_RESULT(unlink(fixture->token));
}

static void
on_end(void *owner, const struct hook_result *result)
{
	struct fixture *fixture = owner;

	fixture->ended++;
	fixture->e = result->e;
	IGNORE_RESULT(snprintf(fixture->output, sizeof(fixture->output), STR_FMT,
	    STR_ARG(result->output)));
	IGNORE_RESULT(snprintf(fixture->errors, sizeof(fixture->errors), STR_FMT,
	    STR_ARG(result->errors)));
	uv_stop(&fixture->loop);
}

static enum err
start(struct fixture *fixture, enum workload_job job, int64_t until_ns)
{
	struct kube_run run = { .job = job, .key = KEY, .desired = 5,
		.until_ns = until_ns, .timeout_ms = 60000, .fn = on_end,
		.owner = fixture };
	struct diag diag = { 0 };

	return kube_client_start(fixture->kube, &run, &diag);
}

static void
run(struct fixture *fixture, enum workload_job job, int64_t until_ns)
{
	unsigned ended = fixture->ended;

	assert_int_equal(start(fixture, job, until_ns), OK);
	while (fixture->ended == ended)
		IGNORE_RESULT(uv_run(&fixture->loop, UV_RUN_DEFAULT));
}

static void
a_workload_is_set_and_observed(void **state)
{
	struct fixture fixture;

	UNUSED(state);
	begin(&fixture);
	run(&fixture, WORKLOAD_SET, clock_boot_ns() + 60 * NS_PER_S);
	assert_int_equal(fixture.e, OK);
	assert_int_equal(fixture.patched, 1);
	run(&fixture, WORKLOAD_OBSERVE, 0);
	assert_int_equal(fixture.e, OK);
	assert_string_equal(fixture.output, "{\"replicas\":7,\"ready\":6,\"requested\":8}");
	end(&fixture);
}

static void
nothing_is_written_after_the_lease(void **state)
{
	struct fixture fixture;

	UNUSED(state);
	begin(&fixture);
	run(&fixture, WORKLOAD_SET, clock_boot_ns());
	assert_int_equal(fixture.e, ERR_CANCELLED);
	assert_int_equal(fixture.read, 1);
	assert_int_equal(fixture.patched, 0);
	end(&fixture);
}

static void
missing_token_sends_no_request(void **state)
{
	struct fixture fixture;

	UNUSED(state);
	begin(&fixture);
	assert_int_equal(truncate(fixture.token, 0), 0);
	assert_int_equal(start(&fixture, WORKLOAD_SET, 0), ERR_INVAL);
	assert_int_equal(unlink(fixture.token), 0);
	assert_int_equal(start(&fixture, WORKLOAD_SET, 0), ERR_NOTFOUND);
	end(&fixture);
	assert_int_equal(fixture.ended, 0);
}

static void
closing_client_cancels_runs(void **state)
{
	struct fixture fixture;

	UNUSED(state);
	begin(&fixture);
	assert_int_equal(start(&fixture, WORKLOAD_SET, 0), OK);
	assert_int_equal(start(&fixture, WORKLOAD_OBSERVE, 0), OK);
	kube_client_check_access(fixture.kube, KEY);
	end(&fixture);
	assert_int_equal(fixture.ended, 2);
	assert_int_equal(fixture.e, ERR_CANCELLED);
}

static void
remote_plaintext_url_is_rejected(void **state)
{
	struct kube_client_config client_config = { .url = "http://10.0.0.1:8001",
		.token_file = "", .ca_file = "" };
	struct diag diag = { 0 };
	struct kube_client *kube;

	UNUSED(state);
	assert_int_equal(kube_client_open(NULL, &client_config, &kube, &diag),
	    ERR_INVAL);
	client_config.url = "";
	IGNORE_RESULT(unsetenv("KUBERNETES_SERVICE_HOST"));
	assert_int_equal(kube_client_open(NULL, &client_config, &kube, &diag),
	    ERR_INVAL);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_workload_is_set_and_observed),
		cmocka_unit_test(nothing_is_written_after_the_lease),
		cmocka_unit_test(missing_token_sends_no_request),
		cmocka_unit_test(closing_client_cancels_runs),
		cmocka_unit_test(remote_plaintext_url_is_rejected),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
