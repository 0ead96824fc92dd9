/* OPA's REST API at an agent: the region's policy, as far as it is there. */
#include "unit/agent/fixture.h"

#include "agent/state/bundle_cache.h"

static const char policy[] =
    "package shop\n"
    "import rego.v1\n"
    "allow if input.user in data.external.staff\n";

struct scene {
	struct world world;
	struct http_client *client;
	unsigned status;
	char body[1024]; /* of the last answer */
};

static void
on_reply(void *owner, const struct http_reply *reply)
{
	struct scene *scene = owner;

	assert_int_equal(reply->e, OK);
	scene->status = reply->status;
	IGNORE_RESULT(snprintf(scene->body, sizeof(scene->body), STR_FMT,
	    STR_ARG(reply->body)));
}

static bool
answered(struct world *world)
{
	return ((struct scene *)(void *)world)->status != 0;
}

static void
ask(struct scene *scene, const char *method, const char *path, const char *body)
{
	char url[128];
	struct http_ask what = { .url = url, .method = method,
		.body = str_from_c(body), .fn = on_reply, .owner = scene };
	struct diag diag = { 0 };

	IGNORE_RESULT(snprintf(url, sizeof(url), "http://127.0.0.1:%u%s",
	    agent_listeners_http_port(scene->world.listeners), path));
	scene->status = 0;
	assert_int_equal(http_call(scene->client, &what, NULL, &diag), OK);
	world_run(&scene->world, answered);
}

static void
begin(struct scene *scene, const char *rows)
{
	struct world *world = &scene->world;

	world->config.http_address = "127.0.0.1:0";
	world->revision = 5;
	world->rows = rows;
	world_open(world);
	scene->client = http_client_new(&world->loop);
}

static void
end(struct scene *scene)
{
	http_client_free(scene->client);
	world_end(&scene->world);
}

static void
documents_of_the_policy_are_told_and_not_written(void **state)
{
	struct scene scene = { 0 };
	struct world *world = &scene.world;
	const char *bundle, *staff;

	UNUSED(state);
	world_start(world, 1);
	bundle = world_bundle(world, policy);
	staff = world_document(world, "[\"ann\"]");
	begin(&scene, arena_printf(world->arena, "[{\"kind\":\"bundle\","
	    "\"key\":\"eu\",\"value\":{\"sha256\":\"%s\",\"size\":%zu}},"
	    "{\"kind\":\"data\",\"key\":\"staff\",\"value\":{\"sha256\":\"%s\","
	    "\"size\":7}}]", bundle, world->bundle.len, staff));
	world_run(world, world_has_policy);
	ask(&scene, "POST", "/v1/data/shop/allow", "{\"input\":{\"user\":"
	    "\"ann\"}}");
	assert_int_equal(scene.status, 200);
	assert_non_null(strstr(scene.body, "\"decision_id\":"));
	assert_non_null(strstr(scene.body, "\"result\":true"));
	ask(&scene, "GET", "/v1/data/external", "");
	assert_non_null(strstr(scene.body, "\"result\":{\"staff\":[\"ann\"]}"));
	ask(&scene, "GET", "/v1/policies", "");
	assert_non_null(strstr(scene.body, "package shop"));
	ask(&scene, "PUT", "/v1/data/external/staff", "[]");
	assert_int_equal(scene.status, 400);
	assert_non_null(strstr(scene.body,
	    "all paths owned by bundle \\\"eu\\\""));
	ask(&scene, "PUT", "/v1/policies/mine", "package mine\n");
	assert_int_equal(scene.status, 400);
	ask(&scene, "GET", "/health?bundles", "");
	assert_int_equal(scene.status, 200);
	end(&scene);
}

static void
without_a_policy_the_health_says_so(void **state)
{
	struct scene scene = { 0 };

	UNUSED(state);
	world_start(&scene.world, 1);
	begin(&scene, "[]");
	ask(&scene, "GET", "/health?bundles", "");
	assert_int_equal(scene.status, 500);
	assert_non_null(strstr(scene.body, "bundles are not activated"));
	ask(&scene, "GET", "/health?plugins=true", "");
	assert_int_equal(scene.status, 500);
	ask(&scene, "GET", "/health?plugins&exclude-plugin=bundle", "");
	assert_string_equal(scene.body, "{}\n");
	ask(&scene, "POST", "/v1/data/shop/allow", "{\"input\":{}}");
	assert_int_equal(scene.status, 200);
	assert_null(strstr(scene.body, "result"));
	ask(&scene, "PUT", "/v1/data/x", "1");
	assert_int_equal(scene.status, 400);
	end(&scene);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
		    documents_of_the_policy_are_told_and_not_written),
		cmocka_unit_test(without_a_policy_the_health_says_so),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
