/* Tests of the OPA REST API without HTTP. They cover what the recorded OPA
 * responses in tests/conformance/rest_api cannot. */
#include <pthread.h>

#include "opa/server/opa.h"
#include "unit/harness.h"

#define POLICY \
	"package p\n\nx := data.n\n\nslow if { " \
	"numbers.range(1, 1000000)[_] == -1 }\n\nsay if print(\"hello\")\n\n" \
	"long if { print(\"on its way\"); numbers.range(1, 2000)[_] == -1 }\n"

/* Handles a request, stores the body in `out` and returns the status. */
static unsigned
call_api(struct opa *opa, const char *method, const char *target, const char *body, struct buf *out)
{
	const struct opa_request request = {
		.method = str_from_c(method), .target = str_from_c(target), .body = str_from_c(body)
	};
	struct opa_response response = { 0 };

	opa_handle(opa, &request, NULL, &response);
	buf_clear(out);
	buf_add_str(out, buf_str(&response.body));
	buf_fini(&response.body);
	buf_fini(&response.printed);
	return response.status;
}

static void
put_policy(struct opa *opa)
{
	struct buf out = { 0 };

	assert_int_equal(call_api(opa, "PUT", "/v1/policies/p", POLICY, &out), 200);
	buf_fini(&out);
}

TEST(write_preserves_other_documents)
{
	struct opa *opa = opa_new(&(struct opa_config){ .version = REGO_V1 });
	struct buf out = { 0 }, target = { 0 };

	put_policy(opa);
	/* Enough writes to compact the snapshot chain. */
	for (unsigned i = 0; i < 500; i++) {
		buf_clear(&target);
		buf_printf(&target, "/v1/data/many/k%u", i);
		assert_int_equal(call_api(opa, "PUT", buf_cstr(&target), "[1]", &out), 204);
	}
	assert_int_equal(call_api(opa, "PUT", "/v1/data/n", "7", &out), 204);
	assert_int_equal(call_api(opa, "GET", "/v1/data/many/k0", "", &out), 200);
	assert_string_equal(buf_cstr(&out), "{\"result\":[1]}\n");
	assert_int_equal(call_api(opa, "GET", "/v1/data/p/x", "", &out), 200);
	assert_string_equal(buf_cstr(&out), "{\"result\":7}\n");
	assert_int_equal(call_api(opa, "GET", "/v1/policies/p", "", &out), 200);
	buf_fini(&target);
	buf_fini(&out);
	opa_free(opa);
}

TEST(fuel_limit_stops_an_evaluation)
{
	const struct opa_config config = { .version = REGO_V1, .limits = { .fuel = 10000 } };
	struct opa *opa = opa_new(&config);
	struct buf out = { 0 };

	put_policy(opa);
	assert_int_equal(call_api(opa, "GET", "/v1/data/p/slow", "", &out), 500);
	assert_non_null(strstr(buf_cstr(&out), "\"internal_error\""));
	buf_fini(&out);
	opa_free(opa);
}

TEST(canceled_evaluation_returns_an_error)
{
	struct opa *opa = opa_new(&(struct opa_config){ .version = REGO_V1 });
	const struct opa_request request = { .method = STR("GET"),
		.target = STR("/v1/data/p/slow") };
	struct opa_response response = { 0 };
	atomic_bool cancel = true;

	put_policy(opa);
	opa_handle(opa, &request, &cancel, &response);
	assert_int_equal(response.status, 500);
	assert_non_null(strstr(buf_cstr(&response.body), "eval_cancel_error"));
	buf_fini(&response.body);
	buf_fini(&response.printed);
	opa_free(opa);
}

TEST(print_output_is_returned)
{
	struct opa *opa = opa_new(&(struct opa_config){ .version = REGO_V1 });
	const struct opa_request request = { .method = STR("GET"),
		.target = STR("/v1/data/p/say") };
	struct opa_response response = { 0 };

	put_policy(opa);
	opa_handle(opa, &request, NULL, &response);
	assert_string_equal(buf_cstr(&response.printed), "hello\n");
	buf_fini(&response.body);
	buf_fini(&response.printed);
	opa_free(opa);
}

/* The event loop uses the fast path and defers everything else to workers. */
TEST(fast_path_handles_only_cheap_queries)
{
	struct opa *opa = opa_new(&(struct opa_config){ .version = REGO_V1 });
	struct opa_request request = {
		.method = STR("POST"), .target = STR("/v1/data/p/x"), .body = STR("{\"input\": 1}")
	};
	struct opa_response response = { 0 };
	struct buf out = { 0 };

	put_policy(opa);
	assert_int_equal(call_api(opa, "PUT", "/v1/data/n", "7", &out), 204);
	assert_false(opa_handle_fast(opa, &request, &response)); /* Not compiled yet. */
	assert_int_equal(call_api(opa, "POST", "/v1/data/p/x", "{}", &out), 200);
	assert_int_equal(call_api(opa, "POST", "/v1/data/p/long", "{}", &out), 200);
	assert_true(opa_handle_fast(opa, &request, &response));
	assert_int_equal(response.status, 200);
	assert_string_equal(buf_cstr(&response.body), "{\"result\":7}\n");
	buf_fini(&response.body);
	response = (struct opa_response){ 0 };
	request.target = STR("/v1/data/p/long");
	assert_false(opa_handle_fast(opa, &request, &response));
	assert_int_equal(response.status + response.body.len + response.printed.len, 0);
	request.target = STR("/v1/data/p/x");
	for (unsigned i = 0; i < OPA_FAST_SKIPS; i++)
		assert_false(opa_handle_fast(opa, &request, &response));
	assert_true(opa_handle_fast(opa, &request, &response));
	buf_fini(&response.body);
	buf_fini(&response.printed);
	buf_fini(&out);
	opa_free(opa);
}

TEST(data_filters_refer_to_opa)
{
	const struct opa_config config = { .version = REGO_V1 };
	struct opa *opa = opa_new(&config);
	struct buf response = { 0 };

	assert_int_equal(call_api(opa, "POST", "/v1/compile/a/b", "{\"query\":\"true\"}",
			     &response),
	    400);
	assert_non_null(strstr(buf_cstr(&response), "use opa"));
	buf_fini(&response);
	opa_free(opa);
}

/* Compile time grows much faster than the query's length. */
TEST(a_long_query_is_refused)
{
	const struct opa_config config = { .version = REGO_V1, .query_max = 5 };
	static const struct {
		const char *method, *target, *body;
		int status;
	} rows[] = {
		{ "GET", "/v1/query?q=x%3D1", "", 200 },
		{ "GET", "/v1/query?q=x%3D1000", "", 400 },
		{ "POST", "/v1/query", "{\"query\":\"x=1\"}", 200 },
		{ "POST", "/v1/query", "{\"query\":\"x=1000\"}", 400 },
		{ "POST", "/v1/compile", "{\"query\":\"x=1000\"}", 400 },
	};
	struct opa *opa = opa_new(&config);
	struct buf response = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		buf_clear(&response);
		assert_int_equal(call_api(opa, rows[i].method, rows[i].target, rows[i].body,
				     &response),
		    rows[i].status);
		assert_int_equal(strstr(buf_cstr(&response), "more than 5 bytes") != NULL,
		    rows[i].status == 400);
	}
	buf_fini(&response);
	opa_free(opa);
}

TEST(decisions_have_ids_of_their_own)
{
	const struct opa_config config = { .version = REGO_V1, .decision_ids = true };
	struct opa *opa = opa_new(&config);
	struct buf one = { 0 }, other = { 0 };

	assert_int_equal(call_api(opa, "GET", "/v1/data/n", "", &one), 200);
	assert_int_equal(call_api(opa, "GET", "/v1/data/n", "", &other), 200);
	assert_int_equal(one.len, strlen("{\"decision_id\":\"\"}\n") + 36);
	assert_string_not_equal(buf_cstr(&one), buf_cstr(&other));
	buf_fini(&one);
	buf_fini(&other);
	opa_free(opa);
}

TEST(authz_sees_the_normalized_path)
{
	static const char *const secrets[] = { "/v1/data/secret", "/v1/data/secret/",
		"/v1/data//secret", "/v1/data///secret//", "/v1/data/%73ecret/?pretty" };
	struct opa_config config = { .version = REGO_V1, .authorizes = true };
	struct opa *opa = opa_new(&config);
	const struct rego_source source = { .file = "a.rego",
		.version = REGO_V1,
		.text = STR(
		    "package system.authz\n\ndefault allow := true\n\n"
		    "allow := false if input.path == [\"v1\", \"data\", \"secret\"]\n\nallow := "
		    "false if input.path == [\"\"]\n") };
	const struct opa_parts parts = { .sources = &source, .n_sources = 1 };
	struct rego_errors errors = { .arena = arena_new() };
	struct buf out = { 0 };

	assert_int_equal(opa_load(opa, &parts, &errors), OK);
	assert_int_equal(call_api(opa, "GET", "/v1/data/open", "", &out), 200);
	for (size_t i = 0; i < ARRAY_LEN(secrets); i++)
		assert_int_equal(call_api(opa, "GET", secrets[i], "", &out), 401);
	assert_int_equal(call_api(opa, "GET", "/", "", &out), 401);
	arena_free(errors.arena);
	buf_fini(&out);
	opa_free(opa);
}

TEST(system_is_protected_from_both_apis)
{
	static const char *const refused[][3] = {
		{ "PUT", "/v1/policies/x", "package system.authz\nallow := true" },
		{ "PUT", "/v1/policies/x", "package system\nauthz.allow := true" },
		{ "PUT", "/v1/policies/x", "package system[\"a-b\"]\nx := 1" },
		{ "PUT", "/v1/policies/a.rego", "package other" },
		{ "DELETE", "/v1/policies/a.rego", "" },
		{ "GET", "/v1/policies/a.rego", "" },
		{ "PUT", "/v1/data/system/log/drop", "true" },
		{ "PUT", "/v1/data//%73ystem/token", "1" },
		{ "DELETE", "/v1/data/system", "" },
		{ "PUT", "/v1/data", "{}" },
		{ "PUT", "/v1/data", "{\"system\":{\"token\":2}}" },
		{ "PATCH", "/v1/data", "[{\"op\":\"add\",\"path\":\"/system/x\",\"value\":1}]" },
		{ "PATCH", "/v1/data", "[{\"op\":\"replace\",\"path\":\"/\",\"value\":{}}]" },
	};
	struct opa *opa = opa_new(&(struct opa_config){ .version = REGO_V1 });
	const struct rego_source source = { .file = "a.rego",
		.version = REGO_V1,
		.text = STR("package system.authz\ndefault allow := false") };
	struct opa_parts parts = { .sources = &source, .n_sources = 1 };
	struct rego_errors errors = { .arena = arena_new() };
	struct buf out = { 0 };

	assert_int_equal(rego_parse_value(errors.arena, STR("{\"system\":{\"token\":1}}"),
			     &parts.data, &errors),
	    OK);
	assert_int_equal(opa_load(opa, &parts, &errors), OK);
	for (size_t i = 0; i < ARRAY_LEN(refused); i++) {
		assert_int_equal(call_api(opa, refused[i][0], refused[i][1], refused[i][2], &out),
		    400);
		assert_non_null(strstr(buf_cstr(&out), "protected"));
	}
	assert_int_equal(call_api(opa, "GET", "/v1/policies", "", &out), 200);
	assert_string_equal(buf_cstr(&out), "{\"result\":[]}\n");
	assert_int_equal(call_api(opa, "PUT", "/v1/data/systems", "1", &out), 204);
	assert_int_equal(call_api(opa, "PUT", "/v1/policies/x",
			     "package systemd\nsystem.authz.allow := true", &out),
	    200);
	assert_int_equal(call_api(opa, "GET", "/v1/data/system/authz/allow", "", &out), 200);
	assert_string_equal(buf_cstr(&out), "{\"result\":false}\n");
	buf_fini(&out);
	opa_free(opa);
	arena_free(errors.arena);
}

TEST(diagnostic_parameters_do_not_change_a_result)
{
	static const char *const params[] = { "", "explain=fails", "explain=full",
		"explain=notes&pretty", "instrument", "rule_labels" };
	struct opa *opa = opa_new(&(struct opa_config){ .version = REGO_V1, .limits.fuel = 9000 });
	struct arena *arena = arena_new();
	struct buf out = { 0 };

	assert_int_equal(
	    call_api(opa, "PUT", "/v1/policies/p",
		"package p\n"
		"c := 1\nc := 2\ndeny if { c; input.m == 1 }\nallow if not deny\n"
		"n := sum([x | some x in numbers.range(1, input); x > 0; x > 1; x > 2])",
		&out),
	    200);
	for (size_t i = 0; i < ARRAY_LEN(params); i++) {
		assert_int_equal(call_api(opa, "GET",
				     arena_printf(arena, "/v1/data/p/allow?%s", params[i]), "",
				     &out),
		    500);
		/* Only the traced run exceeds the fuel limit. */
		assert_int_equal(call_api(opa, "POST",
				     arena_printf(arena, "/v1/data/p/n?%s", params[i]),
				     "{\"input\":600}", &out),
		    200);
		assert_non_null(strstr(buf_cstr(&out), "180297"));
		if (strstr(params[i], "notes") != NULL)
			assert_non_null(strstr(buf_cstr(&out), "incomplete"));
	}
	buf_fini(&out);
	arena_free(arena);
	opa_free(opa);
}

static void *
count_up(void *opa)
{
	struct buf out = { 0 };

	for (unsigned i = 0; i < 100; i++)
		assert_int_equal(call_api(opa, "PATCH", "/v1/data/list",
				     "[{\"op\":\"add\",\"path\":\"-\",\"value\":1}]", &out),
		    204);
	buf_fini(&out);
	return NULL;
}

TEST(concurrent_writes_are_not_lost)
{
	struct opa *opa = opa_new(&(struct opa_config){ .version = REGO_V1 });
	struct buf out = { 0 };
	pthread_t threads[4];

	assert_int_equal(call_api(opa, "PUT", "/v1/data/list", "[]", &out), 204);
	for (size_t i = 0; i < ARRAY_LEN(threads); i++)
		assert_int_equal(pthread_create(&threads[i], NULL, count_up, opa), 0);
	for (size_t i = 0; i < ARRAY_LEN(threads); i++)
		assert_int_equal(pthread_join(threads[i], NULL), 0);
	assert_int_equal(call_api(opa, "POST", "/v1/query", "{\"query\":\"n = count(data.list)\"}",
			     &out),
	    200);
	assert_string_equal(buf_cstr(&out), "{\"result\":[{\"n\":400}]}\n");
	buf_fini(&out);
	opa_free(opa);
}

TEST(response_size_is_bounded_by_memory_limit)
{
	const struct opa_config config = { .version = REGO_V1, .limits = { .memory = 8 << 20 } };
	struct opa *opa = opa_new(&config);
	struct buf body = { 0 }, out = { 0 };

	buf_printf(&body, "{\"input\":\"%0100000d\",\"query\":", 0);
	buf_add_c(&body, "\"some i in numbers.range(1, 200); x := input\"}");
	assert_int_equal(call_api(opa, "POST", "/v1/query", buf_cstr(&body), &out), 500);
	assert_non_null(strstr(buf_cstr(&out), "query a part of it"));
	/* The result is small, but its explanation is large. */
	buf_clear(&body);
	buf_printf(&body, "{\"input\":\"%0100000d\",\"query\":", 0);
	buf_add_c(&body,
	    "\"n = count([i | x := input; some i in numbers.range(1, 200); x != i])\"}");
	assert_int_equal(call_api(opa, "POST", "/v1/query?explain=full", buf_cstr(&body), &out),
	    200);
	assert_in_range(out.len, 4 << 20, 9 << 20);
	assert_non_null(strstr(buf_cstr(&out), "\"result\":[{\"n\":200}]"));
	/* Pretty-printing is limited too, since indentation grows with depth. */
	buf_clear(&body);
	buf_add_c(&body, "{\"query\":\"x := input\",\"input\":");
	for (unsigned i = 0; i < 18000; i++)
		buf_add_byte(&body, i < 9000 ? '[' : ']');
	buf_add_byte(&body, '}');
	assert_int_equal(call_api(opa, "POST", "/v1/query?pretty", buf_cstr(&body), &out), 200);
	assert_in_range(out.len, 18000, 9 << 20);
	buf_fini(&body);
	buf_fini(&out);
	opa_free(opa);
}

/* Before the first bundle, the mask rules are unknown. */
TEST(nothing_is_logged_before_the_first_bundle)
{
	uv_loop_t loop;
	struct metrics *metrics = metrics_new();
	const struct decision_log_config to = { .to = "/dev/null", .metrics = metrics };
	struct opa_config config = { .version = REGO_V1 };
	struct opa_parts parts = { .awaiting_bundle = true };
	struct rego_errors errors = { .arena = arena_new() };
	struct buf out = { 0 };
	struct opa *opa;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(decision_log_new(&loop, &to, &config.log.logger, NULL), OK);
	opa = opa_new(&config);
	for (unsigned i = 0; i < 2; i++) {
		assert_int_equal(opa_load(opa, &parts, &errors), OK);
		assert_int_equal(call_api(opa, "POST", "/v1/data/p/x",
				     "{\"input\":{\"password\":\"x\"}}", &out),
		    200);
		parts.awaiting_bundle = false;
	}
	decision_log_stop(config.log.logger);
	assert_int_equal(metric_value(metrics, METRIC_DECISION_EVENTS, "lost", NULL), 1);
	assert_int_equal(metric_value(metrics, METRIC_DECISION_EVENTS, "written", NULL), 1);
	opa_free(opa);
	decision_log_free(config.log.logger);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&loop), 0);
	metrics_free(metrics);
	arena_free(errors.arena);
	buf_fini(&out);
}
