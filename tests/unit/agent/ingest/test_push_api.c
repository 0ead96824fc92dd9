/* What applications post: all or nothing, and errors that name the field. */
#include "unit/agent/fixture.h"
#include "agent/ingest/internal.h"

#include <stdlib.h>

#define KEY "eu/shop/circuit/payments"
#define TARGET "eu/shop/deployment/checkout"
#define MAILER "eu/shop/deployment/mailer"

static const char *const rows = "["
    "{\"kind\":\"circuit\",\"key\":\"" KEY "\",\"value\":{\"state\":\"closed\","
    "\"mode\":\"auto\",\"generation\":3}},"
    "{\"kind\":\"target\",\"key\":\"" TARGET "\",\"value\":{\"desired\":3,"
    "\"revision\":2,\"spec\":{\"service\":\"shop\"}}},"
    "{\"kind\":\"target\",\"key\":\"" MAILER "\",\"value\":{\"desired\":3,"
    "\"revision\":2,\"spec\":{\"gauges\":{\"depth\":\"sum\"}}}}]";

static void
begin(struct world *world)
{
	world_start(world, 0);
	world_open(world);
	world_put(world, 2, rows);
}

static struct value
post(struct world *world, const char *body)
{
	struct value answer;
	struct diag diag = { 0 };

	if (push_api_handle_outcomes(world->ingest, world->arena, str_from_c(body),
	    100 * NS_PER_S, &answer, &diag) != OK)
		fail_msg("%s", diag.text);
	return answer;
}

static struct value
closed(struct world *world)
{
	admission_report_probes(world->breakers, 100);
	return buckets_flush(world->buckets, world->arena, 101);
}

static void
outcomes_are_counted_by_key(void **state)
{
	struct world world;
	struct value answer, bucket;

	UNUSED(state);
	begin(&world);
	answer = post(&world, "{\"outcomes\":["
	    "{\"circuit\":\"payments\",\"ok\":true,\"duration_ms\":12.5},"
	    "{\"circuit\":\"" KEY "\",\"error\":true,\"count\":4},"
	    "{\"circuit\":\"payments\",\"ok\":false},"
	    "{\"circuit\":\"payments\",\"rejected\":true,\"count\":2}]}");
	assert_int_equal(wire_u64_or(answer, "accepted", 0), 4);
	bucket = closed(&world).items[0];
	assert_true(str_eq_c(wire_str_or(bucket, "key", STR("")), KEY));
	assert_int_equal(wire_u64_or(bucket, "requests", 0), 6);
	assert_int_equal(wire_u64_or(bucket, "errors", 0), 5);
	assert_int_equal(wire_u64_or(bucket, "rejected", 0), 2);
	world_end(&world);
}

static void
a_target_reports_under_its_service(void **state)
{
	struct world world;
	struct value bucket;

	UNUSED(state);
	begin(&world);
	IGNORE_RESULT(post(&world, "{\"outcomes\":[{\"target\":\"" TARGET "\","
	    "\"ok\":true}]}").len);
	bucket = closed(&world).items[0];
	assert_true(str_eq_c(wire_str_or(bucket, "key", STR("")),
	    "eu/shop/service/shop"));
	world_end(&world);
}

static void
unknown_names_are_dropped_and_named(void **state)
{
	struct world world;
	struct value answer;

	UNUSED(state);
	begin(&world);
	answer = post(&world, "{\"outcomes\":["
	    "{\"circuit\":\"nothing\",\"ok\":true},"
	    "{\"circuit\":\"payments\",\"ok\":true}]}");
	assert_int_equal(wire_u64_or(answer, "accepted", 0), 1);
	assert_int_equal(wire_u64_or(answer, "dropped", 0), 1);
	assert_true(str_eq_c(value_str(wire_get(answer, "unknown").items[0]),
	    "nothing"));
	world_end(&world);
}

static void
outcomes_of_an_old_generation_do_not_count(void **state)
{
	struct world world;
	struct value answer;

	UNUSED(state);
	begin(&world);
	answer = post(&world, "{\"outcomes\":["
	    "{\"circuit\":\"payments\",\"ok\":true,\"generation\":2},"
	    "{\"circuit\":\"payments\",\"ok\":true,\"generation\":3}]}");
	assert_int_equal(wire_u64_or(answer, "accepted", 0), 1);
	assert_int_equal(wire_u64_or(answer, "stale", 0), 1);
	assert_int_equal(wire_u64_or(closed(&world).items[0], "requests", 0),
	    1);
	world_end(&world);
}

static void
probe(struct world *world)
{
	struct admission_result gate;

	assert_true(admission_check(world->breakers, STR(KEY), STR(""),
	    99900 * NS_PER_MS, &gate));
	assert_true(gate.allow);
}

#define MANY(...) "{\"outcomes\":[" __VA_ARGS__ "]}"
#define ENDED(how) "{\"circuit\":\"payments\"," how "}"

/* Applications that never heard of generations close a circuit as well. */
static void
probes_are_known_without_their_generation(void **state)
{
	struct world world;
	struct value bucket;

	UNUSED(state);
	begin(&world);
	admission_on_synced(world.breakers);
	world_put(&world, 3, "[{\"kind\":\"circuit\",\"key\":\"" KEY "\","
	    "\"value\":{\"state\":\"half_open\",\"mode\":\"auto\","
	    "\"generation\":4,\"permits\":{\"agents\":{\"a1\":9}}}}]");
	/* Nobody was let through yet. */
	IGNORE_RESULT(post(&world, MANY(ENDED("\"ok\":true"))).len);
	for (int i = 0; i < 5; i++)
		probe(&world);
	/* It began before them; never made, a health check, given up: no
	 * probes, and their permits are free. */
	IGNORE_RESULT(post(&world, MANY(
	    ENDED("\"ok\":false,\"duration_ms\":5000") ","
	    ENDED("\"rejected\":true,\"generation\":4") ","
	    ENDED("\"health\":true,\"ok\":true,\"generation\":4") ","
	    ENDED("\"neutral\":true"))).len);
	IGNORE_RESULT(post(&world, MANY(
	    ENDED("\"ok\":true,\"duration_ms\":50") ","
	    ENDED("\"ok\":false") "," ENDED("\"ok\":true"))).len);
	bucket = closed(&world).items[0];
	assert_int_equal(wire_u64_or(bucket, "requests", 0), 5);
	assert_int_equal(wire_u64_or(bucket, "probe_generation", 0), 4);
	assert_int_equal(wire_u64_or(bucket, "probes_ok", 0), 1);
	assert_int_equal(wire_u64_or(bucket, "probes_failed", 0), 1);
	world_end(&world);
}

#define ONE(outcome) "{\"outcomes\":[{\"circuit\":\"payments\"," outcome "}]}"

static void
bad_bodies_are_refused_with_the_field_and_change_nothing(void **state)
{
	static const struct {
		const char *body, *says;
	} bad[] = {
		{ "", "" },
		{ "{\"outcomes\":[{]}", "" },
		{ "[]", "map" },
		{ "{}", "outcomes" },
		{ "{\"outcomes\":{}}", "outcomes" },
		{ "{\"outcomes\":[],\"more\":1}", "more" },
		{ "{\"outcomes\":[3]}", "outcomes[0]" },
		{ ONE("\"ok\":true,\"durationms\":3"), "durationms" },
		{ ONE("\"ok\":1"), "ok" },
		{ ONE("\"ok\":true,\"error\":true"), "exclude" },
		{ ONE("\"duration_ms\":1"), "missing" },
		{ ONE("\"ok\":true,\"duration_ms\":-1"), "duration_ms" },
		{ ONE("\"ok\":true,\"duration_ms\":1e999"), "duration_ms" },
		{ ONE("\"ok\":true,\"duration_ms\":NaN"), "" },
		{ ONE("\"ok\":true,\"duration_ms\":\"1\""), "duration_ms" },
		{ ONE("\"ok\":true,\"count\":0"), "count" },
		{ ONE("\"ok\":true,\"count\":-3"), "count" },
		{ ONE("\"ok\":true,\"count\":1.5"), "count" },
		{ ONE("\"ok\":true,\"count\":1000001"), "count" },
		{ ONE("\"ok\":true,\"target\":\"x\""), "target" },
		{ ONE("\"ok\":true,\"generation\":-1"), "generation" },
		{ "{\"outcomes\":[{\"ok\":true}]}", "circuit" },
		{ "{\"outcomes\":[{\"circuit\":\"payments\",\"ok\":true},"
		    "{\"circuit\":\"payments\"}]}", "outcomes[1]" },
		{ "{\"outcomes\":[[[[[[[[[[[]]]]]]]]]]]}", "" },
	};
	struct world world;
	size_t i;

	UNUSED(state);
	begin(&world);
	for (i = 0; i < ARRAY_LEN(bad); i++) {
		struct diag diag = { 0 };
		struct value answer;
		enum err e = push_api_handle_outcomes(world.ingest, world.arena,
		    str_from_c(bad[i].body), 100 * NS_PER_S, &answer, &diag);

		if (e == OK || strstr(diag.text, bad[i].says) == NULL)
			fail_msg("%s: %s %s", bad[i].body, err_name(e),
			    diag.text);
	}
	assert_int_equal(closed(&world).len, 0);
	world_end(&world);
}

static void
gauges_are_checked_and_counted(void **state)
{
	static const char *const bad[] = { "{}", "{\"target\":\"" TARGET "\"}",
		"{\"target\":\"" TARGET "\",\"cpu\":-0.1}",
		"{\"target\":\"" TARGET "\",\"cpu\":1e400}",
		"{\"target\":\"" TARGET "\",\"replicas\":1.5}",
		"{\"target\":\"" TARGET "\",\"cpu\":0.5,\"load\":1}",
		"{\"target\":\"" TARGET "\",\"gauges\":{\"q\":\"1\"}}",
		"{\"target\":\"" TARGET "\",\"gauges\":{\"q\":1e16}}",
		"{\"target\":\"" TARGET "\",\"gauges\":{\"\":1}}",
		"{\"target\":\"" TARGET "\",\"gauges\":{\"a\":1,\"b\":1,"
		"\"c\":1,\"d\":1,\"e\":1,\"f\":1,\"g\":1,\"h\":1,\"i\":1}}",
		"{\"target\":\"" TARGET "\",\"gauges\":[1]}" };
	struct world world;
	struct value answer, bucket;
	struct diag diag = { 0 };
	size_t i;

	UNUSED(state);
	begin(&world);
	for (i = 0; i < ARRAY_LEN(bad); i++)
		assert_int_not_equal(push_api_handle_signals(world.ingest,
					 world.arena, str_from_c(bad[i]),
					 100 * NS_PER_S, &answer, &diag),
		    OK);
	assert_int_equal(push_api_handle_signals(world.ingest, world.arena,
	    STR("{\"target\":\"" TARGET "\",\"cpu\":0.5}"), 100 * NS_PER_S,
	    &answer, &diag), OK);
	assert_int_equal(wire_u64_or(answer, "accepted", 0), 1);
	bucket = closed(&world).items[0];
	assert_true(value_to_double(wire_get(bucket, "cpu")) == 0.5);
	assert_false(value_defined(wire_get(bucket, "memory")));
	assert_int_equal(push_api_handle_signals(world.ingest, world.arena,
	    STR("{\"target\":\"" TARGET "\",\"gauges\":{\"depth\":7,"
	    "\"age\":-1.5}}"), 101 * NS_PER_S, &answer, &diag), OK);
	assert_int_equal(wire_u64_or(answer, "accepted", 0), 1);
	bucket = wire_get(buckets_flush(world.buckets, world.arena,
	    102).items[0], "gauges");
	assert_int_equal(bucket.len, 2);
	assert_true(value_to_double(wire_get(bucket, "age")) == -1.5);
	/* This agent does not set the target: its count is not believed. */
	assert_int_equal(push_api_handle_signals(world.ingest, world.arena,
	    STR("{\"target\":\"" TARGET "\",\"replicas\":5}"), 100 * NS_PER_S,
	    &answer, &diag), OK);
	assert_int_equal(wire_u64_or(answer, "dropped", 0), 1);
	assert_true(value_defined(wire_get(answer, "why")));
	/* What else it says is. */
	assert_int_equal(push_api_handle_signals(world.ingest, world.arena,
	    STR("{\"target\":\"" TARGET "\",\"replicas\":5,\"cpu\":0.25}"),
	    102 * NS_PER_S, &answer, &diag), OK);
	assert_int_equal(wire_u64_or(answer, "accepted", 0), 1);
	assert_true(value_defined(wire_get(answer, "why")));
	bucket =
	    buckets_flush(world.buckets, world.arena, 103).items[0];
	assert_true(value_to_double(wire_get(bucket, "cpu")) == 0.25);
	world_end(&world);
}

static void
gauges_that_the_target_does_not_name_are_told(void **state)
{
	struct world world;
	struct value answer, unknown;
	struct diag diag = { 0 };

	UNUSED(state);
	begin(&world);
	assert_int_equal(push_api_handle_signals(world.ingest, world.arena,
	    STR("{\"target\":\"mailer\",\"gauges\":{\"depth\":7,"
	    "\"queue_depth\":7}}"), 100 * NS_PER_S, &answer, &diag), OK);
	unknown = wire_get(answer, "unknown");
	assert_int_equal(unknown.len, 1);
	assert_true(str_eq_c(value_str(unknown.items[0]), "queue_depth"));
	/* Others may name those of a service. */
	assert_int_equal(push_api_handle_signals(world.ingest, world.arena,
	    STR("{\"target\":\"checkout\",\"gauges\":{\"depth\":7}}"),
	    100 * NS_PER_S, &answer, &diag), OK);
	assert_false(value_defined(wire_get(answer, "unknown")));
	world_end(&world);
}

static void
too_much_in_a_second_is_turned_away(void **state)
{
	struct world world;
	struct value answer;
	struct diag diag = { 0 };
	struct str body = STR(ONE("\"ok\":true"));

	UNUSED(state);
	begin(&world);
	world.ingest->limiter = (struct rate_limiter){ 100,
		PUSH_API_PER_S_MAX - 1 };
	assert_int_equal(push_api_handle_outcomes(world.ingest, world.arena, body,
	    100 * NS_PER_S, &answer, &diag), OK);
	assert_int_equal(push_api_handle_outcomes(world.ingest, world.arena, body,
	    100 * NS_PER_S, &answer, &diag), ERR_BUSY);
	assert_int_equal(push_api_handle_outcomes(world.ingest, world.arena, body,
	    101 * NS_PER_S, &answer, &diag), OK);
	world_end(&world);
}

/* -- the schemas ---------------------------------------------------------- */

static struct value
schema(struct world *world, const char *name)
{
	const char *top = getenv("srcdir");
	struct buf text = { 0 }, path = { 0 };
	struct diag diag = { 0 };
	struct value v;

	buf_printf(&path, "%s/src/agent/ingest/schema/%s", top == NULL ? "." : top,
	    name);
	if (file_read(buf_cstr(&path), 1 << 20, &text, &diag) != OK)
		fail_msg("%s", diag.text);
	v = world_json(world, buf_cstr(&text));
	buf_fini(&text);
	buf_fini(&path);
	return v;
}

static void
assert_same_fields(struct value properties, const struct wire_spec *specs,
    size_t n)
{
	static const char *const types[] = {
		[WIRE_FIELD_STR] = "string", [WIRE_FIELD_U64] = "integer",
		[WIRE_FIELD_BOOL] = "boolean", [WIRE_FIELD_ANY] = "number",
		[WIRE_FIELD_MAP] = "object",
	};
	size_t i;

	assert_int_equal(properties.len, n);
	for (i = 0; i < n; i++) {
		struct value property = wire_get(properties, specs[i].name);

		assert_true(str_eq_c(wire_str_or(property, "type", STR("")),
		    types[specs[i].type]));
	}
}

static void
the_schemas_say_what_the_code_does(void **state)
{
	static const char *const outcome[] = { "properties", "outcomes",
		"items", "properties", NULL };
	static const char *const max[] = { "properties", "outcomes", "maxItems",
		NULL };
	struct world world;
	struct value v;

	UNUSED(state);
	begin(&world);
	v = schema(&world, "outcomes.json");
	assert_same_fields(value_path_c(v, outcome), push_api_outcome_fields,
	    push_api_outcome_n_fields);
	assert_int_equal(value_path_c(v, max).i, PUSH_API_OUTCOMES_MAX);
	v = schema(&world, "signals.json");
	assert_same_fields(wire_get(v, "properties"), push_api_signal_fields,
	    push_api_signal_n_fields);
	world_end(&world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(outcomes_are_counted_by_key),
		cmocka_unit_test(a_target_reports_under_its_service),
		cmocka_unit_test(unknown_names_are_dropped_and_named),
		cmocka_unit_test(outcomes_of_an_old_generation_do_not_count),
		cmocka_unit_test(probes_are_known_without_their_generation),
		cmocka_unit_test(
		    bad_bodies_are_refused_with_the_field_and_change_nothing),
		cmocka_unit_test(gauges_are_checked_and_counted),
		cmocka_unit_test(gauges_that_the_target_does_not_name_are_told),
		cmocka_unit_test(too_much_in_a_second_is_turned_away),
		cmocka_unit_test(the_schemas_say_what_the_code_does),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
