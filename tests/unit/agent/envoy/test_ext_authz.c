/* What a proxy is answered: by the circuit, in Envoy's messages and over HTTP. */
#include "agent/envoy/ext_authz.h"
#include "base/protobuf.h"
#include "unit/agent/fixture.h"

#include <stdlib.h>

#define ROW(name, fields) \
	"{\"kind\":\"circuit\",\"key\":\"eu/shop/circuit/" name "\",\"value\":{" \
	"\"mode\":\"auto\",\"generation\":3," fields "}}"

static const char *const routes[] = { "/=rest", "/pay=payments",
	"/pay/back=refunds", "shop.example/=shop" };

static void
begin(struct world *world)
{
	world_start(world, 0);
	world->config.authz_routes = (struct config_texts){
		(const char **)routes, ARRAY_LEN(routes) };
	world_open(world);
	world_put(world, 1, "[]");
	admission_on_synced(world->breakers);
}

static struct opa_ruling
judge(struct world *world, const char *circuit, const char *host,
    const char *path)
{
	const struct authz_request request = { .circuit = str_from_c(circuit),
		.host = str_from_c(host), .path = str_from_c(path) };
	struct opa_ruling answer = { 0 };

	ext_authz_check_circuit(world->envoy, world->arena, &request, &answer);
	return answer;
}

static const char *
header(const struct opa_ruling *answer, const char *name)
{
	const struct opa_fields *headers = &answer->lists[OPA_HEADERS];

	for (size_t i = 0; i < headers->n; i++)
		if (strcmp(headers->items[i].name, name) == 0)
			return headers->items[i].value;
	return "";
}

static void
an_open_circuit_denies_and_says_why(void **state)
{
	struct world world;
	struct opa_ruling answer;

	UNUSED(state);
	begin(&world);
	world_put(&world, 2, arena_printf(world.arena, "[" ROW("payments",
	    "\"state\":\"open\",\"open_until\":%lld") "]",
	    (long long)(clock_wall_ns() + 3600 * NS_PER_S)));
	answer = judge(&world, "payments", "", "/");
	assert_true(answer.denied);
	assert_int_equal(answer.status, 503);
	assert_string_equal(header(&answer, "retry-after"), "3600");
	assert_true(str_eq_c(answer.body, "{\"circuit\":\"payments\",\"reason\":"
	    "\"the circuit is open\",\"state\":\"open\"}\n"));
	world_end(&world);
}

static void
a_closed_one_passes_with_its_settings(void **state)
{
	struct world world;
	struct opa_ruling answer;

	UNUSED(state);
	begin(&world);
	world_put(&world, 2, "[" ROW("payments", "\"state\":\"closed\","
	    "\"settings\":{\"timeout_ms\":250,\"retries\":0,\"x\":1}") "]");
	answer = judge(&world, "payments", "", "/");
	assert_false(answer.denied);
	assert_int_equal(answer.lists[OPA_HEADERS].n, 2);
	assert_string_equal(header(&answer, "x-envoy-upstream-rq-timeout-ms"),
	    "250");
	assert_string_equal(header(&answer, "x-envoy-max-retries"), "0");
	world_end(&world);
}

static void
a_half_open_one_lets_probes_pass(void **state)
{
	struct world world;
	unsigned passed = 0;

	UNUSED(state);
	begin(&world);
	world_put(&world, 2, "[" ROW("payments", "\"state\":\"half_open\","
	    "\"permits\":{\"agents\":{\"a1\":2},\"total\":2,\"probe_ms\":60000}") "]");
	for (unsigned i = 0; i < 10; i++) {
		struct opa_ruling answer = judge(&world, "payments", "", "/");

		passed += !answer.denied;
		if (answer.denied)
			assert_string_equal(header(&answer, "retry-after"),
			    "1");
	}
	assert_int_equal(passed, 2);
	world_end(&world);
}

static void
routes_say_which_circuit_it_is(void **state)
{
	static const struct {
		const char *host, *path, *circuit;
	} rows[] = {
		{ "x", "/", "rest" }, { "x", "/payments", "rest" },
		{ "x", "/pay", "payments" }, { "x", "/pay?a=/b", "payments" },
		{ "x:80", "/pay/x", "payments" }, { "", "/pay/back", "refunds" },
		{ "Shop.Example:8080", "/pay", "shop" },
		{ "other.shop.example", "/pay", "payments" },
	};
	struct world world;
	char text[64];

	UNUSED(state);
	begin(&world);
	world_put(&world, 2, "[" ROW("rest", "\"state\":\"open\"") ","
	    ROW("payments", "\"state\":\"open\"") "," ROW("refunds",
	    "\"state\":\"open\"") "," ROW("shop", "\"state\":\"open\"") "]");
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct opa_ruling answer = judge(&world, "", rows[i].host,
		    rows[i].path);

		snprintf(text, sizeof(text), "{\"circuit\":\"%s\"",
		    rows[i].circuit);
		assert_true(str_starts_with(answer.body, str_from_c(text)));
	}
	world_end(&world);
}

static void
a_circuit_that_nobody_knows_denies_nobody(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world);
	assert_false(judge(&world, "nothing", "", "/").denied);
	assert_false(judge(&world, "", "", "").denied);
	world_end(&world);
}

static void
a_route_that_is_none_is_refused(void **state)
{
	static const char *const wrong[] = { "payments", "/pay", "/pay=",
		"shop=payments", "a=/b", "/a=b,/c=d" };
	struct str s;

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(wrong); i++)
		assert_int_equal(agent_route_read(wrong[i], &s, &s, &s, NULL),
		    ERR_INVAL);
}

/* As Envoy 1.39 sent it; and what is written is what that understood. */
static void
envoys_messages_are_read_and_written(void **state)
{
	const char *top = getenv("srcdir");
	const struct http_field retry = { "retry-after", "7" };
	struct opa_ruling answer = { .denied = true, .status = 503,
		.body = STR("no") };
	struct buf path = { 0 }, message = { 0 }, out = { 0 };
	struct arena *arena = arena_new();
	struct authz_request request;
	struct value attributes;

	UNUSED(state);
	buf_printf(&path, "%s/tests/fuzz/corpus/envoy/get",
	    top == NULL ? "." : top);
	assert_int_equal(file_read(buf_cstr(&path), 1 << 20, &message, NULL),
	    OK);
	assert_int_equal(ext_authz_decode_request(buf_str(&message), &request,
			     NULL),
	    OK);
	assert_true(str_eq_c(request.circuit, "payments"));
	assert_true(str_eq_c(request.path, "/a/x?q=1"));
	assert_true(str_eq_c(request.host, "127.0.0.1:25001"));
	attributes = ext_authz_decode_attributes(arena, buf_str(&message));
	value_to_json(attributes, JSON_COMPACT, &out);
	assert_non_null(strstr(buf_cstr(&out), "\"contextExtensions\":{"
	    "\"circuit\":\"payments\"},\"destination\":{\"address\":{"
	    "\"socketAddress\":{\"address\":\"127.0.0.1\","
	    "\"portValue\":25001}}},\"metadataContext\":{},\"request\":{"
	    "\"http\":{\"headers\":{\":authority\":"));
	buf_clear(&out);
	message.len--;
	assert_int_equal(ext_authz_decode_request(buf_str(&message), &request,
			     NULL),
	    ERR_SYNTAX);
	avec_push(arena, &answer.lists[OPA_HEADERS], retry);
	ext_authz_encode_response(&answer, &out);
	assert_true(str_eq(buf_str(&out), STR("\x0a\x02\x08\x07\x12\x1d"
	    "\x0a\x03\x08\xf7\x03\x12\x12\x0a\x10\x0a\x0bretry-after\x12\x01"
	    "7\x1a\x02no")));
	buf_clear(&out);
	answer = (struct opa_ruling){ 0 };
	ext_authz_encode_response(&answer, &out);
	assert_true(str_eq(buf_str(&out), STR("\x0a\0\x1a\0")));
	buf_fini(&path);
	buf_fini(&message);
	buf_fini(&out);
	arena_free(arena);
}

/* It counts before the circuit: a probe is for those whom it lets through. */
static void
whom_the_policy_denied_the_circuit_does_not_see(void **state)
{
	const struct authz_request request = { .circuit = STR("payments") };
	struct opa_ruling ruling = { .denied = true, .status = 401 };
	struct world world;

	UNUSED(state);
	begin(&world);
	world_put(&world, 2, "[" ROW("payments", "\"state\":\"half_open\","
	    "\"permits\":{\"agents\":{\"a1\":1},\"total\":1,\"probe_ms\":60000}")
	    "]");
	ext_authz_check_circuit(world.envoy, world.arena, &request, &ruling);
	assert_int_equal(ruling.status, 401);
	assert_false(judge(&world, "payments", "", "/").denied);
	assert_true(judge(&world, "payments", "", "/").denied);
	world_end(&world);
}

/* nginx and Envoy look at nothing else. */
static void
over_http_no_denial_looks_like_a_yes(void **state)
{
	static const unsigned rows[][2] = { { 200, 403 }, { 204, 403 },
		{ 100, 403 }, { 302, 302 }, { 401, 401 }, { 503, 429 } };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		const struct opa_ruling ruling = { .denied = true,
			.status = rows[i][0] };

		assert_int_equal(ext_authz_http_status(&ruling), rows[i][1]);
	}
	assert_int_equal(ext_authz_http_status(&(struct opa_ruling){
			     .status = 403 }),
	    200);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_open_circuit_denies_and_says_why),
		cmocka_unit_test(a_closed_one_passes_with_its_settings),
		cmocka_unit_test(a_half_open_one_lets_probes_pass),
		cmocka_unit_test(
		    whom_the_policy_denied_the_circuit_does_not_see),
		cmocka_unit_test(over_http_no_denial_looks_like_a_yes),
		cmocka_unit_test(routes_say_which_circuit_it_is),
		cmocka_unit_test(a_circuit_that_nobody_knows_denies_nobody),
		cmocka_unit_test(a_route_that_is_none_is_refused),
		cmocka_unit_test(envoys_messages_are_read_and_written),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
