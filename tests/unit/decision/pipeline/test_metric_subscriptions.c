/* Tests of the metric windows that every controller maintains, so that a new
 * leader reads the same data. */
#include "fixture.h"

#define SOURCE "package scaling\ndesired_replicas := 1"
#define DATA \
	"{\"regent\": {\"targets\": {\"*\": {\"window\": \"10m\"}, " \
	"\"shop/deployment/web\": {\"window\": \"1h\", \"short_window\": \"30s\"" \
	"}}, \"circuits\": {\"*\": {\"window\": \"90s\"}}}}"

static struct window_watch
watch(struct fixture *w, const char *row, enum row_object kind)
{
	struct window_watch watch;

	assert_true(pipeline_subscription(w->policy, kind, fixture_json(w, row), w->arena, &watch));
	return watch;
}

TEST(windows_are_those_of_the_settings)
{
	struct window_watch got;
	struct fixture w;

	fixture_init(&w, SOURCE, DATA, "{}");
	got = watch(&w,
	    "{\"key\": \"eu/shop/deployment/web\", \"spec\": {},"
	    " \"tick\": 99}",
	    ROW_TARGET);
	assert_true(str_eq_c(got.key, "eu/shop/deployment/web"));
	assert_int_equal(got.n_windows, 2);
	assert_int_equal(got.windows_s[0], 3600);
	assert_int_equal(got.windows_s[1], 30);
	assert_int_equal(got.n_agents, 0);
	got = watch(&w,
	    "{\"key\": \"eu/shop/deployment/other\", \"spec\": {\"service\": \"front\", "
	    "\"settings\": {\"window\": \"20s\"}}}",
	    ROW_TARGET);
	assert_true(str_eq_c(got.key, "eu/shop/service/front"));
	assert_int_equal(got.windows_s[0], 20);
	got = watch(&w, "{\"key\": \"eu/shop/circuit/pay\", \"spec\": {}}", ROW_CIRCUIT);
	assert_int_equal(got.n_windows, 1);
	assert_int_equal(got.windows_s[0], 90);
	fixture_fini(&w);
}

TEST(without_a_policy_the_defaults_are_kept)
{
	struct window_watch got;
	struct fixture w;

	fixture_init(&w, NULL, NULL, "{}");
	got = watch(&w,
	    "{\"key\": \"eu/shop/circuit/pay\", \"spec\": {\"agents\": [\"a\", \"b\"]}}",
	    ROW_CIRCUIT);
	assert_int_equal(got.windows_s[0], 30);
	assert_int_equal(got.n_agents, 2);
	assert_true(str_eq_c(got.agents[1], "b"));
	assert_false(pipeline_subscription(NULL, ROW_CIRCUIT,
	    fixture_json(&w, "{\"key\": \"a/b\"}"), w.arena, &got));
	fixture_fini(&w);
}

/* Seconds that this controller missed are not evidence. */
TEST(window_with_a_gap_blocks_scale_in)
{
	/* The controller misses `length_s` seconds of the minute, from `from_s`. */
	static const struct {
		int64_t from_s, length_s;
		bool warm;
	} gaps[] = { { 0, 0, true }, { 0, 6, true }, { 0, 7, false }, { 15, 14, false } };
	struct fixture w;
	int64_t s;
	size_t i;

	for (i = 0; i < ARRAY_LEN(gaps); i++) {
		fixture_init(&w, SOURCE, "{}",
		    "{\"key\": \"eu/shop/deployment/web\", \"desired\": 5, \"spec\": {\"min\": 1, "
		    "\"max\": 9}}");
		w.observed = (struct pipeline_observed){ true, 5, w.tick.tick_ns };
		fixture_calls(&w, "a", "eu/shop/deployment/web", 60, 10, 0);
		for (s = 0; s < 60; s++)
			if (s < gaps[i].from_s || s >= gaps[i].from_s + gaps[i].length_s)
				window_store_tick(w.fleet, fixture_now(&w) - 59 + s);
		pipeline_target(&w.tick, w.row, &w.observed, w.arena, &w.result);
		assert_int_equal(w.result.evidence.warm, gaps[i].warm);
		assert_int_equal(w.result.proposed, 1);
		/* With evidence, a different guard limits the count. */
		assert_int_equal(w.result.desired, 5);
		if (gaps[i].warm)
			assert_string_not_equal(w.result.guard, "freshness");
		else
			assert_string_equal(w.result.guard, "freshness");
		fixture_fini(&w);
	}
}
