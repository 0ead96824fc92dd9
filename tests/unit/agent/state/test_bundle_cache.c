/* Tests that the agent loads each layer of its policy on its own. */
#include "unit/agent/fixture.h"

#include <unistd.h>

#include "agent/breaker/internal.h"
#include "agent/state/bundle_cache.h"

#define SHOP "eu/shop/circuit/pay"
#define BLOG "eu/blog/circuit/pay"
#define CIRCUIT(key) \
	"{\"kind\":\"circuit\",\"key\":\"" key "\",\"value\":{\"state\":\"closed\"," \
	"\"mode\":\"auto\",\"generation\":3,\"spec\":{\"scope\":\"agent\"}}}"
#define CIRCUITS CIRCUIT(SHOP) "," CIRCUIT(BLOG)
#define RULES "package rules.a\nexempt contains \"a guest\" if input.request.guest\n"

static const char *
bundle_row(struct fixture *fixture, const char *scope, unsigned version, const char *policy)
{
	return arena_printf(fixture->arena,
	    "{\"kind\":\"bundle\",\"key\":\"%s\",\"value\":{\"version\":%u,\"sha256\":\"%s\"}}",
	    scope, version, fixture_bundle(fixture, policy));
}

/* Returns the row of a bundle that the controller does not have. */
static const char *
lost_row(struct fixture *fixture, const char *scope)
{
	return arena_printf(fixture->arena,
	    "{\"kind\":\"bundle\",\"key\":\"%s\",\"value\":{\"version\":9,\"sha256\":\"%s\"}}",
	    scope, FIXTURE_LOST_DIGEST);
}

static const char *
data_row(struct fixture *fixture, const char *key, const char *text, size_t size)
{
	return arena_printf(fixture->arena,
	    "{\"kind\":\"data\",\"key\":\"%s\",\"value\":{\"sha256\":\"%s\",\"size\":%zu}}", key,
	    fixture_document(fixture, text), size);
}

#define ROWS(fixture, ...) join_rows(fixture, (const char *const[]){ __VA_ARGS__, NULL })

static const char *
join_rows(struct fixture *fixture, const char *const *rows)
{
	struct buf text = { 0 };

	for (size_t i = 0; rows[i] != NULL; i++)
		buf_printf(&text, "%c%s", i == 0 ? '[' : ',', rows[i]);
	buf_add_byte(&text, ']');
	return buf_move(fixture->arena, &text).p;
}

static void
begin(struct fixture *fixture, const char *rows)
{
	fixture->revision = 5;
	fixture->rows = rows;
	fixture_open(fixture);
	fixture_run_until(fixture, fixture_acked);
}

static void
publish(struct fixture *fixture, const char *rows)
{
	fixture->revision++;
	fixture_publish(fixture, fixture->revision - 1, fixture->revision, rows);
	fixture_run_until(fixture, fixture_caught_up);
}

static const char *
versions(struct fixture *fixture, const char *key)
{
	return layers_summary(fixture->arena,
	    policy_recorded_layers(bundle_cache_policy(fixture->bundles, str_from_c(key))));
}

static const char *awaited_key, *awaited_text;

static bool
has_awaited_versions(struct fixture *fixture)
{
	return strcmp(versions(fixture, awaited_key), awaited_text) == 0;
}

static void
await_versions(struct fixture *fixture, const char *key, const char *text)
{
	awaited_key = key;
	awaited_text = text;
	fixture_run_until(fixture, has_awaited_versions);
}

static bool
has_awaited_error(struct fixture *fixture)
{
	const char *error = bundle_cache_error(fixture->bundles);

	return error != NULL && strstr(error, awaited_text) != NULL;
}

static void
await_error(struct fixture *fixture, const char *text)
{
	awaited_text = text;
	fixture_run_until(fixture, has_awaited_error);
}

static bool
is_current(struct fixture *fixture)
{
	return wire_bool_or(bundle_cache_status(fixture->bundles, fixture->arena), "current",
	    false);
}

static const struct policy_layer *
layer_of(struct fixture *fixture, const char *key, enum scope_level level)
{
	return policy_layer(bundle_cache_policy(fixture->bundles, str_from_c(key)), level);
}

TEST(failing_layer_keeps_its_version_and_stops_no_other)
{
	struct fixture fixture, *f = &fixture;

	fixture_start(f, 1);
	begin(f,
	    ROWS(f, CIRCUITS, bundle_row(f, "*", 1, RULES), bundle_row(f, "eu", 1, RULES),
		bundle_row(f, "eu/shop", 1, RULES), bundle_row(f, "eu/blog", 1, RULES)));
	fixture_run_until(f, is_current);
	publish(f, ROWS(f, bundle_row(f, "eu/shop", 2, "package rules.a\nx := unknown(1)\n")));
	await_error(f, "eu/shop: ");
	publish(f,
	    ROWS(f, lost_row(f, "*"), bundle_row(f, "eu", 2, RULES "# 2\n"),
		bundle_row(f, "eu/blog", 2, RULES "# 3\n")));
	await_versions(f, BLOG, "* v1, eu v2, eu/blog v2");
	assert_string_equal(versions(f, SHOP), "* v1, eu v2, eu/shop v1");
	await_error(f, "* (one of 2 scopes): cannot download the bundle");
	assert_false(bundle_cache_lacks_layer(f->bundles, STR(SHOP)));

	publish(f,
	    ROWS(f, bundle_row(f, "*", 1, RULES),
		"{\"kind\":\"bundle\",\"key\":\"eu/shop\",\"value\":null}"));
	fixture_run_until(f, is_current);
	assert_string_equal(versions(f, SHOP), "* v1, eu v2");
	assert_null(bundle_cache_error(f->bundles));
	fixture_stop(f);
}

/* It might replace the authorization policy of "*" with a stricter one. */
TEST(region_that_was_never_loaded_is_not_ready)
{
	struct fixture fixture, *f = &fixture;

	fixture_start(f, 1);
	begin(f, ROWS(f, CIRCUITS, bundle_row(f, "*", 1, RULES), lost_row(f, "eu")));
	fixture_run_until(f, fixture_has_policy);
	assert_null(layer_of(f, SHOP, LEVEL_GLOBAL)->error);
	assert_false(compiled_bundle_is_ready(bundle_cache_region(f->bundles)));
	assert_true(bundle_cache_lacks_layer(f->bundles, STR(SHOP)));

	/* Once the agent has seen the region without a bundle, that is its last good state. */
	publish(f, "[{\"kind\":\"bundle\",\"key\":\"eu\",\"value\":null}]");
	assert_true(compiled_bundle_is_ready(bundle_cache_region(f->bundles)));
	publish(f, ROWS(f, lost_row(f, "eu")));
	assert_true(compiled_bundle_is_ready(bundle_cache_region(f->bundles)));
	fixture_stop(f);
}

TEST(namespace_is_loaded_only_for_a_circuit_or_an_own_target)
{
	struct fixture fixture, *f = &fixture;

	fixture_start(f, 1);
	begin(f, ROWS(f, bundle_row(f, "eu/shop", 1, RULES), bundle_row(f, "eu/blog", 1, RULES)));
	assert_int_equal(f->fakes[0].requests[WIRE_FETCH], 0);
	publish(f, ROWS(f, CIRCUIT(SHOP)));
	await_versions(f, SHOP, "eu/shop v1");
	assert_string_equal(versions(f, BLOG), "");
	/* For a target of its own, the agent changes to the full feed, and requests a snapshot. */
	f->rows = ROWS(f, bundle_row(f, "eu/shop", 1, RULES), bundle_row(f, "eu/blog", 1, RULES),
	    "{\"kind\":\"target\",\"key\":\"eu/blog/vm/web\",\"value\":{\"desired\":1,"
	    "\"revision\":1,\"spec\":{\"actuator\":{\"agent\":\"a1\"}}}}");
	publish(f, f->rows);
	await_versions(f, "eu/blog/vm/web", "eu/blog v1");
	await_versions(f, SHOP, "");
	fixture_stop(f);
}

static struct value
shared_list(const struct policy_layer *layer)
{
	return value_path_c(layer->data,
	    (const char *const[]){ "external", "shared", "list", NULL });
}

#define READER RULES "x := [data.external.shared, data.external.own, data.external.big]\n"

TEST(documents_are_shared_and_limited_by_layer)
{
	struct fixture fixture, *f = &fixture;
	const struct policy_layer *global, *blog;

	fixture_start(f, 1);
	begin(f,
	    ROWS(f, CIRCUITS, data_row(f, "*:shared/list", "[1,2]", 5),
		bundle_row(f, "*", 1, READER), bundle_row(f, "eu/shop", 1, READER),
		bundle_row(f, "eu/blog", 1, READER)));
	fixture_run_until(f, is_current);
	global = layer_of(f, BLOG, LEVEL_GLOBAL);
	blog = layer_of(f, BLOG, LEVEL_NAMESPACE);
	assert_int_equal(shared_list(global).len, 2);
	assert_ptr_equal(shared_list(global).items, shared_list(blog).items);
	assert_true(metric_value(f->runtime->metrics, METRIC_EXTERNAL, NULL, NULL) == 5);

	publish(f,
	    ROWS(f, data_row(f, "eu/shop:own", "3", 1),
		data_row(f, "eu/shop:unread", "5", POLICY_EXTERNAL_MAX + 1)));
	fixture_run_until(f, is_current);
	assert_true(metric_value(f->runtime->metrics, METRIC_EXTERNAL, NULL, NULL) == 6);
	assert_ptr_equal(layer_of(f, SHOP, LEVEL_GLOBAL), global);
	assert_ptr_equal(layer_of(f, BLOG, LEVEL_NAMESPACE), blog);

	publish(f,
	    ROWS(f, data_row(f, "eu/shop:big", "4", POLICY_EXTERNAL_MAX),
		data_row(f, "*:shared/list", "[1,2,3]", 7), bundle_row(f, "eu/blog", 2, READER)));
	await_versions(f, BLOG, "* v1, eu/blog v2");
	await_error(f, "eu/shop: its data.external has");
	assert_int_equal(shared_list(layer_of(f, BLOG, LEVEL_NAMESPACE)).len, 3);
	assert_int_equal(shared_list(layer_of(f, SHOP, LEVEL_NAMESPACE)).len, 2);
	fixture_stop(f);
}

static void
restart_without_controllers(struct fixture *fixture)
{
	agent_state_save(fixture->state);
	fixture_close(fixture);
	fixture->fakes[0].silent = true;
	fixture_open(fixture);
}

TEST(last_good_version_and_its_documents_survive_restarts)
{
	struct fixture fixture, *f = &fixture;
	const char *path;

	fixture_start(f, 1);
	f->config.data_dir = fixture_directory(f);
	path = arena_printf(f->arena, "%s/last-good-eu", f->config.data_dir);
	begin(f,
	    ROWS(f, CIRCUITS, data_row(f, "eu:shared/list", "[1,2]", 5),
		bundle_row(f, "eu", 1, READER), bundle_row(f, "eu/shop", 1, READER)));
	fixture_run_until(f, is_current);
	f->rows = ROWS(f, CIRCUITS, lost_row(f, "*"), lost_row(f, "eu"),
	    data_row(f, "eu:shared/list", "[1,2,3]", 7),
	    bundle_row(f, "eu/shop", 2, "package rules.a\nx := unknown(1)\n"));
	publish(f, f->rows);
	for (int restarts = 0; restarts < 2; restarts++) {
		restart_without_controllers(f);
		await_versions(f, SHOP, "eu v1, eu/shop v1");
		assert_int_equal(shared_list(layer_of(f, SHOP, LEVEL_REGION)).len, 2);
		assert_int_equal(shared_list(layer_of(f, SHOP, LEVEL_NAMESPACE)).len, 2);
		assert_true(compiled_bundle_is_ready(bundle_cache_region(f->bundles)));
		assert_false(is_current(f));
	}
	assert_int_equal(access(path, F_OK), 0);

	f->fakes[0].silent = false;
	f->rows = ROWS(f, CIRCUITS, "{\"kind\":\"bundle\",\"key\":\"*\",\"value\":null}",
	    data_row(f, "eu:shared/list", "[1,2,3]", 7), bundle_row(f, "eu", 1, READER),
	    bundle_row(f, "eu/shop", 3, READER));
	publish(f, f->rows);
	fixture_run_until(f, is_current);
	assert_string_equal(versions(f, SHOP), "eu v1, eu/shop v3");
	assert_int_equal(shared_list(layer_of(f, SHOP, LEVEL_REGION)).len, 3);
	restart_without_controllers(f);
	assert_int_not_equal(access(path, F_OK), 0);
	fixture_stop(f);
}

static double
n_verdicts(struct fixture *fixture)
{
	return metric_value(fixture->runtime->metrics, METRIC_LOCAL_VERDICTS, "open", NULL) +
	    metric_value(fixture->runtime->metrics, METRIC_LOCAL_VERDICTS, "closed", NULL);
}

static bool
blog_is_open(struct fixture *fixture)
{
	return local_breaker_get(fixture->breakers, STR(BLOG)).state == ROW_OPEN;
}

TEST(costly_trip_delays_only_its_own_namespace)
{
	enum { N_COSTLY = 200, NOW_S = 1900000000 };
	struct fixture fixture, *f = &fixture;
	struct buf circuits = { 0 }, buckets = { 0 };

	for (unsigned i = 0; i < N_COSTLY; i++) {
		buf_printf(&circuits, CIRCUIT("eu/shop/circuit/c%u") ",", i);
		buf_printf(&buckets,
		    "{\"key\":\"eu/shop/circuit/c%u\",\"start\":%d,\"requests\":200},", i, NOW_S);
	}
	buf_add_c(&circuits, CIRCUIT(BLOG));
	fixture_start(f, 1);
	begin(f,
	    ROWS(f, buf_cstr(&circuits),
		bundle_row(f, "eu/shop", 1,
		    "package rules.a\ntrip contains \"never\" if {\n"
		    "some i in numbers.range(1, 5000)\nsome j in numbers.range(1, 5000)\n"
		    "i * j < input.metrics.error_rate\n}\n"),
		bundle_row(f, "eu/blog", 1,
		    "package rules.a\n"
		    "trip contains \"errors\" if input.metrics.error_rate > 0.01\n")));
	fixture_run_until(f, is_current);
	net_timer_stop(f->poll_timer);
	local_breaker_add_buckets(f->breakers,
	    fixture_json(f,
		arena_printf(f->arena,
		    "[%s{\"key\":\"" BLOG "\",\"start\":%d,\"requests\":200,\"errors\":6}]",
		    buf_cstr(&buckets), NOW_S)),
	    (NOW_S + 1) * NS_PER_S);
	local_breaker_tick(f->breakers, (NOW_S + 1) * NS_PER_S);
	fixture_run_until(f, blog_is_open);
	assert_true(n_verdicts(f) < N_COSTLY / 2);
	assert_int_equal(wire_u64_or(local_breaker_get(f->breakers, STR(BLOG)).frozen, "level", 9),
	    LEVEL_NAMESPACE);
	buf_fini(&circuits);
	buf_fini(&buckets);
	fixture_stop(f);
}
