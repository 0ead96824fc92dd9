/* The agent's own breaker goes by the policy: a bundle that is fetched, and
 * calls that this agent saw alone. */
#include "unit/agent/fixture.h"

#include "agent/state/bundle_cache.h"

#define KEY "eu/shop/circuit/payments"
#define RULES "package circuit_breaker\nimport rego.v1\n"

struct scene {
	struct world world;
	int64_t now_s; /* of the agent's ticks, which the test makes */
};

static const char *
rows_of(struct world *world, const char *sha256, const char *mode,
    const char *spec)
{
	return arena_printf(world->arena, "[{\"kind\":\"bundle\","
	    "\"key\":\"eu\",\"value\":{\"sha256\":\"%s\",\"size\":%zu}},"
	    "{\"kind\":\"circuit\",\"key\":\"" KEY "\",\"value\":{"
	    "\"state\":\"closed\",\"mode\":\"%s\",\"generation\":3,"
	    "\"spec\":%s}}]", sha256, world->bundle.len, mode, spec);
}

static void
begin(struct scene *scene, const char *policy)
{
	struct world *world = &scene->world;
	const char *sha256;

	*scene = (struct scene){ .now_s = INT64_C(1900000000) };
	world_start(world, 1);
	sha256 = world_bundle(world, policy);
	world->revision = 5;
	world->rows = rows_of(world, sha256, "auto", "{\"scope\":\"agent\","
	    "\"service\":\"pay\",\"labels\":{\"tier\":\"1\"},"
	    "\"settings\":{\"jitter\":0}}");
	world_open(world);
	world_run(world, world_has_policy);
	net_timer_stop(world->poll_timer);
}

/* A second with such calls, and what the agent makes of it. */
static void
second(struct scene *scene, int requests, int errors)
{
	struct world *world = &scene->world;

	local_breaker_add_buckets(world->breakers,
	    world_json(world,
		arena_printf(world->arena,
		    "[{\"key\":\"" KEY "\",\"start\":%lld,\"requests\":%d,"
		    "\"errors\":%d}]",
		    (long long)scene->now_s, requests, errors)),
	    (scene->now_s + 1) * NS_PER_S);
	scene->now_s++;
	local_breaker_tick(world->breakers, scene->now_s * NS_PER_S);
}

static bool
is_judged(struct world *world)
{
	static const char *const results[] = { "open", "closed", "undefined",
		"error", "out_of_fuel", "cancelled", "unusable", "no_policy" };
	double n = 0;

	for (size_t i = 0; i < ARRAY_LEN(results); i++)
		n += metric_value(world->runtime->metrics, METRIC_LOCAL_VERDICTS,
		    results[i], NULL);
	return n > 0;
}

static const char *
status(struct scene *scene)
{
	struct buf text = { 0 };
	const char *copy;

	value_to_json(local_breaker_status(scene->world.breakers,
			  scene->world.arena, STR(KEY)),
	    JSON_COMPACT, &text);
	copy = arena_strdup(scene->world.arena, buf_cstr(&text));
	buf_fini(&text);
	return copy;
}

#define ENDLESS RULES "open if {\n" \
	"	some i in numbers.range(1, 5000)\n" \
	"	some j in numbers.range(1, 5000)\n" \
	"	i * j < 0\n" \
	"}\n"
#define RATE(limit) RULES "open if input.metrics.error_rate >= " limit "\n" \
	"open := false if input.metrics.error_rate < " limit "\n"

static const struct {
	const char *policy;
	int requests, errors;
	const char *state, *by, *why, *result;
} judgements[] = {
	/* Its own thresholds would say otherwise, both ways. */
	{ RATE("0.05"), 200, 12, "open", "policy", "", "open" },
	{ RATE("0.05"), 200, 9, "closed", "policy", "", "closed" },
	{ RATE("0.9"), 200, 160, "closed", "policy", "", "closed" },
	/* Few calls must be clear. */
	{ RATE("0.05"), 30, 6, "closed", "policy", "", "open" },
	{ RATE("0.05"), 30, 15, "open", "policy", "", "open" },
	/* No opinion is none. */
	{ RULES "open if input.metrics.error_rate > 0.9\n", 200, 160, "closed",
	    "policy", "no result", "undefined" },
	{ RULES "allow if input.metrics.error_rate < 0.7\n"
	    "deny if not allow\n", 200, 160, "open", "policy", "", "open" },
	/* What cannot answer leaves it to the thresholds. */
	{ ENDLESS, 200, 160, "open", "thresholds", "steps", "out_of_fuel" },
	{ ENDLESS, 200, 80, "closed", "thresholds", "steps", "out_of_fuel" },
	{ RULES "open := \"wide\"", 200, 160, "open", "thresholds", "wide",
	    "unusable" },
	{ RULES "open := true\nopen := false if input.region", 200, 160, "open",
	    "thresholds", "", "error" },
	{ "package scaling\ndesired_replicas := 3", 200, 160, "open",
	    "thresholds", "no rule for circuits", "no_policy" },
	/* It sees what controllers would show it, of this agent. */
	{ RULES "open if {\n"
	    "	input.circuit == {\"state\": \"closed\", "
	    "\"since\": \"1970-01-01T00:00:00Z\", \"opens\": 0}\n"
	    "	input.metrics.consecutive_failures == 120\n"
	    "	input.window.samples == 120\n"
	    "	input.window.coverage == 1\n"
	    "	input.window.seconds == 30\n"
	    "	[input.region, input.namespace, input.name, input.service] "
	    "== [\"eu\", \"shop\", \"payments\", \"pay\"]\n"
	    "	input.labels.tier == \"1\"\n"
	    "	time.parse_rfc3339_ns(input.time) == time.now_ns()\n"
	    "}\n", 120, 120, "open", "policy", "", "open" },
};

static void
the_policy_judges_an_agents_own_calls(void **state)
{
	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(judgements); i++) {
		struct scene scene;
		const char *got, *want;

		begin(&scene, judgements[i].policy);
		second(&scene, judgements[i].requests, judgements[i].errors);
		world_run(&scene.world, is_judged);
		got = status(&scene);
		want = arena_printf(scene.world.arena, "\"decided_by\":\"%s\"",
		    judgements[i].by);
		if (strstr(got, want) == NULL ||
		    strstr(got, judgements[i].why) == NULL ||
		    strstr(got, arena_printf(scene.world.arena,
		    "\"state\":\"%s\"", judgements[i].state)) == NULL)
			fail_msg("%zu: %s", i, got);
		if (metric_value(scene.world.runtime->metrics,
		    METRIC_LOCAL_VERDICTS, judgements[i].result, NULL) != 1)
			fail_msg("%zu: not %s", i, judgements[i].result);
		world_end(&scene.world);
	}
}

static void
it_is_asked_with_enough_calls_only_and_while_closed(void **state)
{
	struct scene scene;

	UNUSED(state);
	begin(&scene, RULES "open := true");
	second(&scene, 19, 19); /* local_volume is 20 */
	world_pause(&scene.world, 50);
	assert_false(is_judged(&scene.world));
	assert_non_null(strstr(status(&scene), "\"decided_by\":\"nothing\""));
	second(&scene, 1, 1);
	world_run(&scene.world, is_judged);
	assert_non_null(strstr(status(&scene), "\"state\":\"open\""));
	second(&scene, 100, 100);
	world_pause(&scene.world, 50);
	assert_true(metric_value(scene.world.runtime->metrics,
	    METRIC_LOCAL_VERDICTS, "open", NULL) == 1);
	world_end(&scene.world);
}

static void
what_opened_it_opens_it_no_more_once_it_is_closed(void **state)
{
	struct scene scene;
	struct admission_result answer;
	bool stale;
	int i;

	UNUSED(state);
	begin(&scene, RULES "open if input.metrics.error_rate > 0.1\n");
	second(&scene, 200, 200);
	world_run(&scene.world, is_judged);
	for (i = 0; i < 6; i++)
		second(&scene, 0, 0);
	for (i = 0; i < 3; i++) {
		assert_true(admission_check(scene.world.breakers, STR("payments"),
		    STR(""), scene.now_s * NS_PER_S, &answer));
		assert_true(answer.allow);
		assert_int_equal(admission_settle(scene.world.breakers, STR(KEY),
		    answer.generation, 1, false, scene.now_s * NS_PER_S,
		    &stale), 0);
	}
	for (i = 0; i < 4; i++) {
		second(&scene, 200, 0);
		world_pause(&scene.world, 50);
	}
	assert_non_null(strstr(status(&scene), "\"state\":\"closed\""));
	assert_non_null(strstr(status(&scene), "\"opens\":1"));
	world_end(&scene.world);
}

static void
an_answer_that_comes_after_an_operators_word_is_dropped(void **state)
{
	struct scene scene;
	struct world *world = &scene.world;

	UNUSED(state);
	begin(&scene, RULES "open := true");
	second(&scene, 200, 200); /* asked, and not yet answered */
	world_put(world, 6,
	    rows_of(world, "00", "forced_closed", "{\"scope\":\"agent\"}"));
	second(&scene, 200, 200);
	world_run(world, is_judged);
	assert_true(metric_value(world->runtime->metrics, METRIC_LOCAL_OPENS,
	    KEY, NULL) == 0);
	world_end(world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_policy_judges_an_agents_own_calls),
		cmocka_unit_test(
		    it_is_asked_with_enough_calls_only_and_while_closed),
		cmocka_unit_test(
		    what_opened_it_opens_it_no_more_once_it_is_closed),
		cmocka_unit_test(
		    an_answer_that_comes_after_an_operators_word_is_dropped),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
