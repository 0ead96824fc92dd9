/* The API server in the place of a program, beside a server of ours on the same
 * loop. */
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

struct world {
	uv_loop_t loop;
	struct http_server *server;
	struct kube_client *kube;
	char token[32], url[64];
	unsigned read, patched, ended;
	enum err e; /* of the last run: */
	char output[64], errors[512];
};

static void
on_get(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct world *world = owner;

	UNUSED(request);
	world->read++;
	buf_add_c(&answer->body, "{\"spec\":{\"replicas\":8},\"status\":"
	    "{\"replicas\":7,\"readyReplicas\":6}}");
}

static void
on_patch(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct world *world = owner;

	UNUSED(request);
	world->patched++;
	buf_add_c(&answer->body, "{}");
}

static const struct http_route routes[] = {
	{ "GET", "/apis/*", HTTP_ANYBODY, on_get, "" },
	{ "PATCH", "/apis/*", HTTP_ANYBODY, on_patch, "" },
};

static void
begin(struct world *world)
{
	struct http_config config = { .door.address = "127.0.0.1:0",
		.routes = routes, .n_routes = ARRAY_LEN(routes),
		.door.owner = world };
	struct kube_client_config said = { .url = world->url,
		.token_file = world->token, .ca_file = "" };
	struct diag diag = { 0 };
	int fd;

	*world = (struct world){ .token = "/tmp/test-kube-XXXXXX" };
	fd = mkstemp(world->token);
	assert_true(fd >= 0);
	assert_int_equal(file_write_all(fd, "secret\n", 7, &diag), OK);
	close(fd);
	assert_int_equal(uv_loop_init(&world->loop), 0);
	assert_int_equal(http_server_new(&world->loop, &config,
	    &world->server, &diag), OK);
	IGNORE_RESULT(snprintf(world->url, sizeof(world->url),
	    "http://127.0.0.1:%u/", http_server_port(world->server)));
	assert_int_equal(kube_client_open(&world->loop, &said, &world->kube, &diag),
	    OK);
}

static void
end(struct world *world)
{
	kube_client_close(world->kube);
	http_server_free(world->server);
	while (uv_run(&world->loop, UV_RUN_DEFAULT) != 0)
		; /* runs that ended just now have stopped it */
	assert_int_equal(uv_loop_close(&world->loop), 0);
	IGNORE_RESULT(unlink(world->token));
}

static void
on_end(void *owner, const struct hook_result *result)
{
	struct world *world = owner;

	world->ended++;
	world->e = result->e;
	IGNORE_RESULT(snprintf(world->output, sizeof(world->output), STR_FMT,
	    STR_ARG(result->output)));
	IGNORE_RESULT(snprintf(world->errors, sizeof(world->errors), STR_FMT,
	    STR_ARG(result->errors)));
	uv_stop(&world->loop);
}

static enum err
start(struct world *world, enum workload_job job, int64_t until_ns)
{
	struct kube_run run = { .job = job, .key = KEY, .desired = 5,
		.until_ns = until_ns, .timeout_ms = 60000, .fn = on_end,
		.owner = world };
	struct diag diag = { 0 };

	return kube_client_start(world->kube, &run, &diag);
}

static void
run(struct world *world, enum workload_job job, int64_t until_ns)
{
	unsigned ended = world->ended;

	assert_int_equal(start(world, job, until_ns), OK);
	while (world->ended == ended)
		IGNORE_RESULT(uv_run(&world->loop, UV_RUN_DEFAULT));
}

static void
a_workload_is_set_and_observed(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world);
	run(&world, WORKLOAD_SET, clock_boot_ns() + 60 * NS_PER_S);
	assert_int_equal(world.e, OK);
	assert_int_equal(world.patched, 1);
	run(&world, WORKLOAD_OBSERVE, 0);
	assert_int_equal(world.e, OK);
	assert_string_equal(world.output, "{\"replicas\":7,\"ready\":6}");
	end(&world);
}

static void
nothing_is_written_after_the_lease(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world);
	run(&world, WORKLOAD_SET, clock_boot_ns());
	assert_int_equal(world.e, ERR_CANCELLED);
	assert_int_equal(world.read, 1);
	assert_int_equal(world.patched, 0);
	end(&world);
}

static void
without_a_token_nothing_is_asked(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world);
	assert_int_equal(truncate(world.token, 0), 0);
	assert_int_equal(start(&world, WORKLOAD_SET, 0), ERR_INVAL);
	assert_int_equal(unlink(world.token), 0);
	assert_int_equal(start(&world, WORKLOAD_SET, 0), ERR_NOTFOUND);
	end(&world);
	assert_int_equal(world.ended, 0);
}

static void
runs_end_with_the_server(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world);
	assert_int_equal(start(&world, WORKLOAD_SET, 0), OK);
	assert_int_equal(start(&world, WORKLOAD_OBSERVE, 0), OK);
	kube_client_check_access(world.kube, KEY);
	end(&world);
	assert_int_equal(world.ended, 2);
	assert_int_equal(world.e, ERR_CANCELLED);
}

static void
a_token_does_not_travel_in_the_clear(void **state)
{
	struct kube_client_config said = { .url = "http://10.0.0.1:8001",
		.token_file = "", .ca_file = "" };
	struct diag diag = { 0 };
	struct kube_client *kube;

	UNUSED(state);
	assert_int_equal(kube_client_open(NULL, &said, &kube, &diag), ERR_INVAL);
	said.url = "";
	IGNORE_RESULT(unsetenv("KUBERNETES_SERVICE_HOST"));
	assert_int_equal(kube_client_open(NULL, &said, &kube, &diag), ERR_INVAL);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_workload_is_set_and_observed),
		cmocka_unit_test(nothing_is_written_after_the_lease),
		cmocka_unit_test(without_a_token_nothing_is_asked),
		cmocka_unit_test(runs_end_with_the_server),
		cmocka_unit_test(a_token_does_not_travel_in_the_clear),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
