/* Tests ext_authz circuit checks, route matching, the protobuf codec and HTTP
 * status mapping. */
#include "agent/envoy/ext_authz.h"
#include "base/protobuf.h"
#include "unit/agent/fixture.h"

#include <stdlib.h>

#define ROW(name, fields) \
	"{\"kind\":\"circuit\",\"key\":\"eu/shop/circuit/" name "\",\"value\":{" \
	"\"mode\":\"auto\",\"generation\":3," fields "}}"

static const char *const routes[] = { "/=rest", "/pay=payments", "/pay/back=refunds",
	"shop.example/=shop" };

static void
begin(struct fixture *fixture)
{
	fixture_start(fixture, 0);
	fixture->config.authz_routes = (struct config_list){ (const char **)routes,
		ARRAY_LEN(routes) };
	fixture_open(fixture);
	fixture_set_state(fixture, 1, "[]");
	admission_on_synced(fixture->breakers);
}

static struct opa_authz_result
check(struct fixture *fixture, const char *circuit, const char *host, const char *path)
{
	const struct opa_envoy_route request = {
		.circuit = str_from_c(circuit), .host = str_from_c(host), .path = str_from_c(path)
	};
	struct opa_authz_result ruling = { 0 };

	ext_authz_check_circuit(fixture->envoy, fixture->arena, STR(""), &request, &ruling);
	return ruling;
}

static const char *
header(const struct opa_authz_result *ruling, const char *name)
{
	const struct opa_fields *headers = &ruling->lists[OPA_HEADERS];

	for (size_t i = 0; i < headers->n; i++)
		if (strcmp(headers->items[i].name, name) == 0)
			return headers->items[i].value;
	return "";
}

static void
end_call(struct fixture *fixture)
{
	const struct reported_outcome logged = { .object = ROW_CIRCUIT,
		.name = STR("payments"),
		.outcome = { .count = 1, .duration_ms = -1 },
		.has_generation = true,
		.generation = 3 };

	assert_int_equal(push_api_add_outcomes(fixture->ingest, fixture->arena, STR(""), &logged, 1,
			     clock_wall_ns(), NULL),
	    OK);
}

/* A proxy that logs no outcomes would never give up its places. */
TEST(concurrency_limit_denies_only_if_outcomes_are_logged)
{
	for (int logs = 0; logs <= 1; logs++) {
		struct fixture fixture;
		struct opa_authz_result ruling;
		uint32_t limit;

		begin(&fixture);
		fixture_set_state(&fixture, 2, "[" ROW("payments", "\"state\":\"closed\"") "]");
		if (logs) {
			assert_false(check(&fixture, "payments", "", "/").denied);
			end_call(&fixture);
		}
		limit = fixture_overload(&fixture, "eu/shop/circuit/payments");
		assert_int_not_equal(limit, 0);
		for (uint32_t i = 0; i < limit; i++)
			assert_false(check(&fixture, "payments", "", "/").denied);
		ruling = check(&fixture, "payments", "", "/");
		assert_int_equal(ruling.denied, logs);
		if (logs) {
			assert_true(str_find(ruling.body, STR("concurrency limit"), 0) >= 0);
			end_call(&fixture);
			assert_false(check(&fixture, "payments", "", "/").denied);
		}
		fixture_stop(&fixture);
	}
}

TEST(open_circuit_denies_with_reason)
{
	struct fixture fixture;
	struct opa_authz_result ruling;

	begin(&fixture);
	fixture_set_state(&fixture, 2,
	    arena_printf(fixture.arena,
		"[" ROW("payments", "\"state\":\"open\",\"open_until\":%lld") "]",
		(long long)(clock_wall_ns() + 3600 * NS_PER_S)));
	ruling = check(&fixture, "payments", "", "/");
	assert_true(ruling.denied);
	assert_int_equal(ruling.status, 503);
	assert_string_equal(header(&ruling, "retry-after"), "3600");
	assert_true(str_eq_c(ruling.body,
	    "{\"circuit\":\"payments\",\"reason\":"
	    "\"the circuit is open\",\"state\":\"open\"}\n"));
	fixture_stop(&fixture);
}

TEST(closed_circuit_allows_with_settings)
{
	struct fixture fixture;
	struct opa_authz_result ruling;

	begin(&fixture);
	fixture_set_state(&fixture, 2,
	    "[" ROW("payments",
		"\"state\":\"closed\","
		"\"settings\":{\"timeout\":\"250ms\",\"retries\":0,\"x\":1}") "]");
	ruling = check(&fixture, "payments", "", "/");
	assert_false(ruling.denied);
	assert_int_equal(ruling.lists[OPA_HEADERS].n, 3);
	assert_string_equal(header(&ruling, "x-envoy-upstream-rq-timeout-ms"), "0");
	assert_string_equal(header(&ruling, "x-envoy-upstream-rq-per-try-timeout-ms"), "250");
	assert_string_equal(header(&ruling, "x-envoy-max-retries"), "0");
	fixture_stop(&fixture);
}

TEST(half_open_circuit_admits_probes)
{
	struct fixture fixture;
	unsigned passed = 0;

	begin(&fixture);
	fixture_set_state(&fixture, 2,
	    "[" ROW("payments",
		"\"state\":\"half_open\","
		"\"permits\":{\"agents\":{\"a1\":2},\"total\":2,\"probe_ms\":60000}") "]");
	for (unsigned i = 0; i < 10; i++) {
		struct opa_authz_result ruling = check(&fixture, "payments", "", "/");

		passed += !ruling.denied;
		if (ruling.denied)
			assert_string_equal(header(&ruling, "retry-after"), "1");
	}
	assert_int_equal(passed, 2);
	fixture_stop(&fixture);
}

/* The policy runs first, so only requests that it allows consume a permit. */
TEST(policy_denial_consumes_no_permit)
{
	const struct opa_envoy_route request = { .circuit = STR("payments") };
	struct opa_authz_result ruling = { .denied = true, .status = 401 };
	struct fixture fixture;

	begin(&fixture);
	fixture_set_state(&fixture, 2,
	    "[" ROW("payments",
		"\"state\":\"half_open\","
		"\"permits\":{\"agents\":{\"a1\":1},\"total\":1,\"probe_ms\":60000}") "]");
	ext_authz_check_circuit(fixture.envoy, fixture.arena, STR(""), &request, &ruling);
	assert_int_equal(ruling.status, 401);
	assert_false(check(&fixture, "payments", "", "/").denied);
	assert_true(check(&fixture, "payments", "", "/").denied);
	fixture_stop(&fixture);
}

/* nginx and Envoy decide by the status alone. */
TEST(http_denial_is_never_2xx_or_5xx)
{
	static const unsigned rows[][2] = { { 200, 403 }, { 204, 403 }, { 100, 403 }, { 302, 302 },
		{ 401, 401 }, { 503, 429 } };

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		const struct opa_authz_result ruling = { .denied = true, .status = rows[i][0] };

		assert_int_equal(ext_authz_http_status(&ruling), rows[i][1]);
	}
	assert_int_equal(ext_authz_http_status(&(struct opa_authz_result){ .status = 403 }), 200);
}

TEST(routes_select_circuit)
{
	static const struct {
		const char *host, *path, *circuit;
	} rows[] = {
		{ "x", "/", "rest" },
		{ "x", "/payments", "rest" },
		{ "x", "/pay", "payments" },
		{ "x", "/pay?a=/b", "payments" },
		{ "x:80", "/pay/x", "payments" },
		{ "", "/pay/back", "refunds" },
		{ "Shop.Example:8080", "/pay", "shop" },
		{ "x", "//pay", "payments" },
		{ "x", "/%70ay", "payments" },
		{ "x", "/./pay", "payments" },
		{ "x", "/x/../../pay", "payments" },
		{ "x", "/x/%2e%2E/pay", "payments" },
		{ "x", "/x/..;a/pay", "payments" },
		{ "x", "/pay;v=1/x", "payments" },
		{ "x", "/pay%2fx", "payments" },
		{ "x", "/pay\\x", "payments" },
		{ "x", "/pay/%zz", "payments" },
		{ "x", "/pay%00x", "payments" },
		{ "x", "/pay#x", "payments" },
		{ "x", "http://x/pay", "payments" },
		{ "x", "/pay//back", "refunds" },
		{ "x", "/pay%3Fx", "rest" },
		{ "shop.example.:80", "/pay", "shop" },
		{ "other.shop.example", "/pay", "payments" },
	};
	struct fixture fixture;
	char text[64];

	begin(&fixture);
	fixture_set_state(&fixture, 2,
	    "[" ROW("rest", "\"state\":\"open\"") "," ROW("payments",
		"\"state\":\"open\"") "," ROW("refunds", "\"state\":\"open\"") "," ROW("shop",
		"\"state\":\"open\"") "]");
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct opa_authz_result ruling = check(&fixture, "", rows[i].host, rows[i].path);

		snprintf(text, sizeof(text), "{\"circuit\":\"%s\"", rows[i].circuit);
		assert_true(str_starts_with(ruling.body, str_from_c(text)));
	}
	fixture_stop(&fixture);
}

TEST(unknown_circuit_fails_open)
{
	struct fixture fixture;

	begin(&fixture);
	assert_false(check(&fixture, "nothing", "", "/").denied);
	assert_false(check(&fixture, "", "", "").denied);
	fixture_stop(&fixture);
}

TEST(malformed_route_is_rejected)
{
	static const char *const invalid[] = { "payments", "/pay", "/pay=", "shop=payments", "a=/b",
		"/a=b,/c=d" };
	struct str s;

	for (size_t i = 0; i < ARRAY_LEN(invalid); i++)
		assert_int_equal(agent_route_read(invalid[i], &s, &s, &s, NULL), ERR_INVAL);
}

/* The request was recorded from Envoy 1.39, which also accepted the expected
 * responses. */
TEST(codec_matches_recorded_envoy_messages)
{
	const char *top = getenv("srcdir");
	const struct http_field retry = { "retry-after", "7" };
	struct opa_authz_result ruling = { .denied = true, .status = 503, .body = STR("no") };
	struct buf path = { 0 }, message = { 0 }, out = { 0 };
	struct arena *arena = arena_new();
	struct opa_envoy_route request;
	struct value input;

	buf_printf(&path, "%s/tests/fuzz/corpus/envoy/get", top == NULL ? "." : top);
	assert_int_equal(file_read(buf_cstr(&path), 1 << 20, &message, NULL), OK);
	assert_int_equal(opa_envoy_decode_route(buf_str(&message), &request, NULL), OK);
	assert_true(str_eq_c(request.circuit, "payments"));
	assert_true(str_eq_c(request.path, "/a/x?q=1"));
	assert_true(str_eq_c(request.host, "127.0.0.1:25001"));
	assert_int_equal(opa_envoy_parse_request(arena, buf_str(&message), &input, NULL), OK);
	value_to_json(input, JSON_COMPACT, &out);
	assert_non_null(strstr(buf_cstr(&out),
	    "\"contextExtensions\":{"
	    "\"circuit\":\"payments\"},\"destination\":{\"address\":{"
	    "\"socketAddress\":{\"address\":\"127.0.0.1\","
	    "\"portValue\":25001}}},\"metadataContext\":{},\"request\":{"
	    "\"http\":{\"headers\":{\":authority\":"));
	buf_clear(&out);
	message.len--;
	assert_int_equal(opa_envoy_decode_route(buf_str(&message), &request, NULL), ERR_SYNTAX);
	avec_push(arena, &ruling.lists[OPA_HEADERS], retry);
	opa_envoy_encode_response(&ruling, &out);
	assert_true(str_eq(buf_str(&out),
	    STR("\x0a\x02\x08\x07\x12\x1d"
		"\x0a\x03\x08\xf7\x03\x12\x12\x0a\x10\x0a\x0bretry-after\x12\x01"
		"7\x1a\x02no")));
	buf_clear(&out);
	ruling = (struct opa_authz_result){ 0 };
	opa_envoy_encode_response(&ruling, &out);
	assert_true(str_eq(buf_str(&out), STR("\x0a\0\x1a\0")));
	buf_fini(&path);
	buf_fini(&message);
	buf_fini(&out);
	arena_free(arena);
}
