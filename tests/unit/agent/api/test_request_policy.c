/* What the policy says of single requests: a bundle that is fetched from a
 * controller, and questions over HTTP. */
#include "unit/agent/fixture.h"

#include <unistd.h>

#include "agent/state/bundle_cache.h"

#define KEY "eu/shop/circuit/payments"
#define ROW(state, mode, more) \
	"{\"state\":\"" state "\",\"mode\":\"" mode "\",\"generation\":3," \
	"\"open_until\":4102444800000000000,\"spec\":{\"service\":\"pay\"}" \
	more "}"

static const char admins[] =
    "package circuit_breaker\n"
    "import rego.v1\n"
    "allow if input.metrics.error_rate < 0.1\n"
    "allow if input.request.role == \"admin\"\n"
    "deny if input.request.path == \"/never\"\n"
    "reason := sprintf(\"%v failed\", [input.metrics.error_rate]) if "
    "input.service == \"pay\"\n";

/* No end within any deadline. */
static const char endless[] =
    "package circuit_breaker\n"
    "import rego.v1\n"
    "allow if {\n"
    "	some i in numbers.range(1, 5000)\n"
    "	some j in numbers.range(1, 5000)\n"
    "	i * j < 0\n"
    "}\n";

struct scene {
	struct world world;
	const char *sha256;
	struct http_client *client;
	unsigned status;
	char body[1024]; /* of the last answer */
};

static const char *
rows_of(struct scene *scene, const char *sha256, const char *circuit)
{
	return arena_printf(scene->world.arena, "[{\"kind\":\"bundle\","
	    "\"key\":\"eu\",\"value\":{\"sha256\":\"%s\",\"size\":%zu}},"
	    "{\"kind\":\"circuit\",\"key\":\"" KEY "\",\"value\":%s}]",
	    sha256, scene->world.bundle.len, circuit);
}

static const char *const open_row = ROW("open", "auto", ",\"frozen\":{"
    "\"metrics\":{\"error_rate\":0.5}},\"settings\":{\"timeout_ms\":80}");

static void
begin(struct scene *scene, const char *policy, const char *circuit)
{
	struct world *world = &scene->world;

	*scene = (struct scene){ 0 };
	world_start(world, 1);
	scene->sha256 = world_bundle(world, policy);
	IGNORE_RESULT(world_directory(world));
	world->config.http_address = "127.0.0.1:0";
	world->revision = 5;
	world->rows = rows_of(scene, scene->sha256, circuit);
	world_open(world);
	world_run(world, world_has_policy);
	scene->client = http_client_new(&world->loop);
}

static void
end(struct scene *scene)
{
	http_client_free(scene->client);
	world_end(&scene->world);
}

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
post(struct scene *scene, const char *name, const char *body)
{
	char url[128];
	struct http_ask ask = { .url = url, .method = "POST",
		.body = str_from_c(body), .fn = on_reply, .owner = scene };
	struct diag diag = { 0 };

	IGNORE_RESULT(snprintf(url, sizeof(url), "http://127.0.0.1:%u/v1/circuits/"
	    "%s/check", agent_listeners_http_port(scene->world.listeners), name));
	scene->status = 0;
	assert_int_equal(http_call(scene->client, &ask, NULL, &diag), OK);
	world_run(&scene->world, answered);
}

#define assert_says(scene, text) \
	do { \
		assert_int_equal((scene)->status, 200); \
		if (strstr((scene)->body, text) == NULL) \
			fail_msg("%s", (scene)->body); \
	} while (0)

static double
checks(const struct scene *scene, const char *result)
{
	return metric_value(scene->world.runtime->metrics, METRIC_REQUEST_CHECKS,
	    result, NULL);
}

static void
admins_pass_and_others_hear_why_not(void **state)
{
	struct scene scene;

	UNUSED(state);
	begin(&scene, admins, open_row);
	post(&scene, "payments", "{\"request\":{\"role\":\"admin\"}}");
	assert_says(&scene, "\"allow\":true");
	assert_says(&scene, "\"retry_after_ms\":0");
	post(&scene, "payments", "{\"request\":{\"role\":\"guest\"}}");
	assert_says(&scene, "\"allow\":false");
	assert_says(&scene, "\"reason\":\"0.5 failed\"");
	assert_says(&scene, "\"state\":\"open\"");
	assert_says(&scene, "\"settings\":{\"timeout_ms\":80}");
	post(&scene, KEY, "{\"request\":{\"role\":\"admin\",\"path\":"
	    "\"/never\"}}");
	assert_says(&scene, "\"allow\":false");
	post(&scene, "payments", ""); /* nothing is known of it */
	assert_says(&scene, "\"allow\":false");
	end(&scene);
}

static void
only_a_circuit_that_denies_is_asked_about(void **state)
{
	static const char *const request =
	    "{\"request\":{\"role\":\"guest\",\"path\":\"/never\"}}";
	struct scene scene;

	UNUSED(state);
	begin(&scene, admins, ROW("closed", "auto", ""));
	post(&scene, "payments", request);
	assert_says(&scene, "\"allow\":true");
	assert_true(checks(&scene, "deny") + checks(&scene, "allow") == 0);
	end(&scene);
	begin(&scene, admins, ROW("closed", "forced_open", ""));
	post(&scene, "payments", "{\"request\":{\"role\":\"admin\"}}");
	assert_says(&scene, "\"reason\":\"forced open\"");
	assert_true(checks(&scene, "allow") == 0);
	end(&scene);
}

static void
a_policy_without_an_end_leaves_the_circuits_answer(void **state)
{
	struct scene scene;
	int i;

	UNUSED(state);
	begin(&scene, endless, open_row);
	scene.world.config.ask_us = 1000;
	for (i = 0; i < 5; i++) {
		post(&scene, "payments", "{\"request\":{}}");
		assert_says(&scene, "\"allow\":false");
		assert_says(&scene, "the circuit is open");
	}
	assert_true(checks(&scene, "late") + checks(&scene, "failed") == 5);
	end(&scene);
}

static bool
own_is_open(struct world *world)
{
	return local_breaker_get(world->breakers, STR(KEY)).state == ROW_OPEN;
}

/* By what opened it, and not by the nothing that the fleet's row has. */
static void
an_agents_own_circuit_is_asked_about_with_what_opened_it(void **state)
{
	struct scene scene;
	struct world *world = &scene.world;
	int64_t now_s = clock_wall_ns() / NS_PER_S;

	UNUSED(state);
	begin(&scene, "package circuit_breaker\nimport rego.v1\n"
	    "bad if input.metrics.error_rate > 0.1\n"
	    "open if bad\n"
	    "allow if not bad\n"
	    "allow if input.request.role == \"admin\"\n"
	    "reason := sprintf(\"%v: %v failed\", [input.circuit.state, "
	    "input.metrics.error_rate])\n",
	    "{\"state\":\"closed\",\"mode\":\"auto\",\"generation\":0,"
	    "\"spec\":{\"service\":\"pay\",\"scope\":\"agent\","
	    "\"open_ms\":3600000,\"max_open_ms\":3600000}}");
	local_breaker_add_buckets(world->breakers,
	    world_json(world,
		arena_printf(world->arena,
		    "[{\"key\":\"" KEY "\",\"start\":%lld,\"requests\":200,"
		    "\"errors\":100}]",
		    (long long)now_s - 1)),
	    now_s * NS_PER_S);
	world_run(world, own_is_open); /* at a tick of the agent's */
	post(&scene, "payments", "{\"request\":{}}");
	assert_says(&scene, "\"allow\":false");
	assert_says(&scene, "open: 0.5 failed");
	post(&scene, "payments", "{\"request\":{\"role\":\"admin\"}}");
	assert_says(&scene, "\"allow\":true");
	end(&scene);
}

static void
a_policy_that_fails_leaves_the_circuits_answer(void **state)
{
	struct scene scene;

	UNUSED(state);
	begin(&scene, "package circuit_breaker\n"
	    "allow := true if input.service == \"pay\"\n"
	    "allow := false if input.name == \"payments\"\n", open_row);
	post(&scene, "payments", "{\"request\":{}}");
	assert_says(&scene, "the circuit is open");
	assert_true(checks(&scene, "failed") == 1 ||
	    checks(&scene, "late") == 1);
	end(&scene);
}

static void
what_is_not_a_question_is_refused(void **state)
{
	static const char *const bad[] = { "{", "[]", "{\"reqest\":1}" };
	struct scene scene;
	size_t i;

	UNUSED(state);
	begin(&scene, admins, open_row);
	for (i = 0; i < ARRAY_LEN(bad); i++) {
		post(&scene, "payments", bad[i]);
		assert_int_equal(scene.status, 400);
	}
	post(&scene, "nobody", "{}");
	assert_int_equal(scene.status, 404);
	end(&scene);
}

static void
the_bundle_is_kept_for_a_start_without_controllers(void **state)
{
	struct scene scene;
	unsigned asked;

	UNUSED(state);
	begin(&scene, admins, open_row);
	asked = scene.world.fakes[0].asked[WIRE_FETCH];
	assert_true(asked > 1); /* in pieces */
	post(&scene, "payments", "{\"request\":{\"role\":\"admin\"}}");
	world_run(&scene.world, world_acked);
	http_client_free(scene.client);
	world_close(&scene.world);
	scene.world.fakes[0].mute = true;
	scene.world.rows = "[]";
	world_open(&scene.world);
	scene.client = http_client_new(&scene.world.loop);
	world_run(&scene.world, world_has_policy);
	post(&scene, "payments", "{\"request\":{\"role\":\"admin\"}}");
	assert_says(&scene, "\"allow\":true");
	assert_int_equal(scene.world.fakes[0].asked[WIRE_FETCH], asked);
	end(&scene);
}

/* -- documents ------------------------------------------------------------- */

static const char listed[] =
    "package circuit_breaker\n"
    "import rego.v1\n"
    "allow if input.request.role in data.external.roles.trusted\n"
    "reason := data.external.text\n";

static const char *
data_row(struct scene *scene, const char *path, const char *text)
{
	return arena_printf(scene->world.arena, "{\"kind\":\"data\",\"key\":"
	    "\"%s\",\"value\":{\"sha256\":\"%s\",\"size\":%zu}}", path,
	    world_document(&scene->world, text), strlen(text));
}

static bool
sees_a_document(struct world *world)
{
	return metric_value(world->runtime->metrics, METRIC_EXTERNAL, NULL, NULL) >
	    0;
}

static bool
is_refused(struct world *world)
{
	return metric_value(world->runtime->metrics, METRIC_POLICY_REFUSED,
	    NULL, NULL) == 1;
}

static void
publish_rows(struct scene *scene, const char *rows)
{
	struct world *world = &scene->world;

	world->revision++;
	world_publish(world, world->revision - 1, world->revision,
	    arena_printf(world->arena, "[%s]", rows));
}

static void
the_policy_sees_what_operators_put(void **state)
{
	struct scene scene;
	const char *row;

	UNUSED(state);
	begin(&scene, listed, open_row);
	post(&scene, "payments", "{\"request\":{\"role\":\"admin\"}}");
	assert_says(&scene, "\"allow\":false");
	row = data_row(&scene, "roles/trusted", "[\"admin\",\"batch\"]");
	publish_rows(&scene, row);
	world_run(&scene.world, sees_a_document);
	post(&scene, "payments", "{\"request\":{\"role\":\"batch\"}}");
	assert_says(&scene, "\"allow\":true");
	post(&scene, "payments", "{\"request\":{\"role\":\"guest\"}}");
	assert_says(&scene, "\"allow\":false");
	/* Another one beside it. */
	publish_rows(&scene, data_row(&scene, "text", "\"closed for repairs, "
	    "which take so long that this text comes in several pieces: "
	    "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\""));
	world_pause(&scene.world, 500);
	post(&scene, "payments", "{\"request\":{\"role\":\"guest\"}}");
	assert_says(&scene, "closed for repairs");
	post(&scene, "payments", "{\"request\":{\"role\":\"batch\"}}");
	assert_says(&scene, "\"allow\":true");
	/* And gone. */
	publish_rows(&scene, "{\"kind\":\"data\",\"key\":\"roles/trusted\","
	    "\"value\":null}");
	world_pause(&scene.world, 500);
	post(&scene, "payments", "{\"request\":{\"role\":\"batch\"}}");
	assert_says(&scene, "\"allow\":false");
	end(&scene);
}

static void
documents_are_kept_for_a_start_without_controllers(void **state)
{
	struct scene scene;
	unsigned asked;

	UNUSED(state);
	begin(&scene, listed, open_row);
	publish_rows(&scene, data_row(&scene, "roles/trusted", "[\"batch\"]"));
	world_run(&scene.world, sees_a_document);
	world_run(&scene.world, world_acked);
	world_pause(&scene.world, 1200); /* the state is saved each second */
	asked = scene.world.fakes[0].asked[WIRE_FETCH];
	http_client_free(scene.client);
	world_close(&scene.world);
	scene.world.fakes[0].mute = true;
	scene.world.rows = "[]";
	world_open(&scene.world);
	scene.client = http_client_new(&scene.world.loop);
	world_run(&scene.world, sees_a_document);
	post(&scene, "payments", "{\"request\":{\"role\":\"batch\"}}");
	assert_says(&scene, "\"allow\":true");
	assert_int_equal(scene.world.fakes[0].asked[WIRE_FETCH], asked);
	end(&scene);
}

/* Without them the policy might say anything: it is not asked. */
static void
with_too_large_documents_the_circuits_answer_stands(void **state)
{
	struct arena *arena = arena_new();
	struct scene scene;
	struct value status;
	const char *row;

	UNUSED(state);
	begin(&scene, admins, open_row);
	row = data_row(&scene, "big", "1");
	publish_rows(&scene, arena_printf(scene.world.arena, "%.*s%d}}",
	    (int)(strlen(row) - 3), row, POLICY_EXTERNAL_MAX + 1));
	world_run(&scene.world, is_refused);
	post(&scene, "payments", "{\"request\":{\"role\":\"admin\"}}");
	assert_says(&scene, "\"allow\":false");
	assert_says(&scene, "the circuit is open");
	status = bundle_cache_status(scene.world.bundles, arena);
	assert_false(wire_bool_or(status, "ready", true));
	assert_true(str_find(wire_str_or(status, "why", STR("")),
	    STR("more than 16777216"), 0) >= 0);
	/* And is asked again as soon as they fit. */
	publish_rows(&scene, data_row(&scene, "big", "2"));
	world_run(&scene.world, world_has_policy);
	post(&scene, "payments", "{\"request\":{\"role\":\"admin\"}}");
	assert_says(&scene, "\"allow\":true");
	assert_false(is_refused(&scene.world));
	end(&scene);
	arena_free(arena);
}

static void
a_document_that_is_no_json_leaves_the_last_good_ones(void **state)
{
	struct scene scene;

	UNUSED(state);
	begin(&scene, listed, open_row);
	publish_rows(&scene, data_row(&scene, "roles/trusted", "[\"batch\"]"));
	world_run(&scene.world, sees_a_document);
	publish_rows(&scene, data_row(&scene, "roles/trusted", "[\"ad"));
	world_run(&scene.world, is_refused);
	post(&scene, "payments", "{\"request\":{\"role\":\"batch\"}}");
	assert_says(&scene, "\"allow\":true");
	end(&scene);
}

static bool
new_one_is_refused(struct world *world)
{
	return world->fakes[0].asked[WIRE_FETCH] > 20;
}

/* What comes must be what was named, or the last good one goes on. */
static void
a_bundle_of_another_digest_is_not_taken(void **state)
{
	struct scene scene;
	char other[SHA256_HEX_SIZE];

	UNUSED(state);
	begin(&scene, admins, open_row);
	memset(other, 'a', sizeof(other) - 1);
	other[sizeof(other) - 1] = '\0';
	scene.world.revision = 6;
	scene.world.fakes[0].asked[WIRE_FETCH] = (unsigned)(20 -
	    scene.world.bundle.len / WORLD_PIECE);
	world_publish(&scene.world, 5, 6, rows_of(&scene, other, open_row));
	world_run(&scene.world, new_one_is_refused);
	world_pause(&scene.world, 300);
	post(&scene, "payments", "{\"request\":{\"role\":\"admin\"}}");
	assert_says(&scene, "\"allow\":true");
	end(&scene);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(admins_pass_and_others_hear_why_not),
		cmocka_unit_test(only_a_circuit_that_denies_is_asked_about),
		cmocka_unit_test(
		    a_policy_without_an_end_leaves_the_circuits_answer),
		cmocka_unit_test(
		    an_agents_own_circuit_is_asked_about_with_what_opened_it),
		cmocka_unit_test(
		    a_policy_that_fails_leaves_the_circuits_answer),
		cmocka_unit_test(what_is_not_a_question_is_refused),
		cmocka_unit_test(
		    the_bundle_is_kept_for_a_start_without_controllers),
		cmocka_unit_test(a_bundle_of_another_digest_is_not_taken),
		cmocka_unit_test(the_policy_sees_what_operators_put),
		cmocka_unit_test(
		    documents_are_kept_for_a_start_without_controllers),
		cmocka_unit_test(
		    with_too_large_documents_the_circuits_answer_stands),
		cmocka_unit_test(
		    a_document_that_is_no_json_leaves_the_last_good_ones),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
