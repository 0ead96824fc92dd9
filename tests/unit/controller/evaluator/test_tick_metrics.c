/* Tests that the per-object gauges reflect the last tick and disappear with
 * their objects. */
#include "controller/evaluator/tick_metrics.h"
#include "unit/harness.h"

#define WEB "eu/shop/deployment/web"
#define PAY "eu/shop/circuit/pay"

struct env {
	struct metrics *metrics;
	struct tick_metrics *gauges;
};

static int
begin(void **state)
{
	struct env *w = mem_zalloc(sizeof(*w));

	w->metrics = metrics_new();
	w->gauges = tick_metrics_new(w->metrics);
	*state = w;
	return 0;
}

static int
end(void **state)
{
	/* Gauges are never freed, so keep them reachable. */
	static struct tick_metrics *kept[16];
	static size_t n;
	struct env *w = *state;

	assert_true(n < ARRAY_LEN(kept));
	kept[n++] = w->gauges;
	tick_metrics_clear(w->gauges);
	metrics_free(w->metrics);
	mem_free(w);
	return 0;
}

TEST_FIXTURE(begin, end);

/* Returns true if the series exists, with any value. */
static bool
has_series(const struct env *w, enum metric_id id, const char *key)
{
	struct buf all = { 0 }, line = { 0 };
	bool found;

	metrics_render(w->metrics, &all);
	buf_printf(&line, "%s{", metric_name(id));
	found = strstr(buf_cstr(&all), buf_cstr(&line)) != NULL &&
	    strstr(strstr(buf_cstr(&all), buf_cstr(&line)), key) != NULL;
	buf_fini(&all);
	buf_fini(&line);
	return found;
}

static double
gauge_value(const struct env *w, enum metric_id id, const char *key, const char *label)
{
	return metric_value(w->metrics, id, key, label);
}

/* Returns true if `state` is the current one in a state set. */
static bool
has_state(const struct env *w, enum metric_id id, const char *state)
{
	struct buf all = { 0 }, line = { 0 };
	bool found;

	metrics_render(w->metrics, &all);
	buf_printf(&line, "%s{circuit=\"" PAY "\",%s=\"%s\"} 1\n", metric_name(id), metric_name(id),
	    state);
	found = strstr(buf_cstr(&all), buf_cstr(&line)) != NULL;
	buf_fini(&all);
	buf_fini(&line);
	return found;
}

/* Targets */

static void
target(struct env *w, uint64_t tick, const char *guard, struct pipeline_observed observed)
{
	const struct tick_result result = { .proposed = 7,
		.desired = 5,
		.guard = guard,
		.stuck = tick % 2 == 1,
		.evidence = { .coverage = 0.5 } };

	tick_metrics_target(w->gauges, STR(WEB), tick, &result, &observed);
}

TEST(target_gauges_match_the_tick)
{
	struct env *w = *state;

	target(w, 1, "max",
	    (struct pipeline_observed){ .known = true,
		.replicas = 4,
		.ready_known = true,
		.ready = 3,
		.requested_known = true,
		.requested = 6 });
	assert_true(gauge_value(w, METRIC_REQUESTED, WEB, NULL) == 6);
	assert_true(gauge_value(w, METRIC_PROPOSED, WEB, NULL) == 7);
	assert_true(gauge_value(w, METRIC_DESIRED, WEB, NULL) == 5);
	assert_true(gauge_value(w, METRIC_OBSERVED, WEB, NULL) == 4);
	assert_true(gauge_value(w, METRIC_READY, WEB, NULL) == 3);
	assert_true(gauge_value(w, METRIC_STUCK, WEB, NULL) == 1);
	assert_true(gauge_value(w, METRIC_COVERAGE, WEB, NULL) == 0.5);
	assert_true(gauge_value(w, METRIC_LIMITED, WEB, "max") == 1);
	target(w, 2, "max", (struct pipeline_observed){ .known = true, .replicas = 5 });
	assert_true(gauge_value(w, METRIC_STUCK, WEB, NULL) == 0);
	assert_true(gauge_value(w, METRIC_OBSERVED, WEB, NULL) == 5);
}

/* A 0 would be mistaken for a replica count. */
TEST(unobserved_replicas_have_no_series)
{
	struct env *w = *state;

	target(w, 1, "", (struct pipeline_observed){ .known = true, .replicas = 4 });
	assert_true(has_series(w, METRIC_OBSERVED, WEB));
	assert_false(has_series(w, METRIC_REQUESTED, WEB));
	assert_false(has_series(w, METRIC_READY, WEB));
	target(w, 2, "", (struct pipeline_observed){ .known = false });
	assert_false(has_series(w, METRIC_OBSERVED, WEB));
	assert_true(has_series(w, METRIC_DESIRED, WEB));
}

TEST(only_the_current_guard_is_exported)
{
	struct env *w = *state;
	const struct pipeline_observed none = { .known = false };

	target(w, 1, "max", none);
	target(w, 2, "frozen", none);
	assert_true(gauge_value(w, METRIC_LIMITED, WEB, "max") == 0);
	assert_true(gauge_value(w, METRIC_LIMITED, WEB, "frozen") == 1);
	target(w, 3, NULL, none);
	assert_false(has_series(w, METRIC_LIMITED, WEB));
}

/* Anomalies are rare, so other targets have no series. */
TEST(anomaly_series_exists_only_while_active)
{
	struct env *w = *state;
	const struct pipeline_observed none = { .known = false };
	const struct tick_result anomalous = { .anomaly = "4", .candidate_divergence = "5" };

	tick_metrics_target(w->gauges, STR(WEB), 1, &anomalous, &none);
	assert_true(gauge_value(w, METRIC_ANOMALY, WEB, NULL) == 1);
	assert_true(gauge_value(w, METRIC_CANDIDATE_DIVERGENT, WEB, NULL) == 1);
	target(w, 2, "", none);
	assert_false(has_series(w, METRIC_ANOMALY, WEB));
	assert_false(has_series(w, METRIC_CANDIDATE_DIVERGENT, WEB));
}

/* Circuits */

static void
circuit(struct env *w, uint64_t tick, enum row_state state, enum breaker_mode mode,
    uint64_t permits)
{
	const struct tick_result result = { .state = state,
		.mode = mode,
		.permits = permits,
		.permits_used = permits / 2,
		.limited_by = "" };

	tick_metrics_circuit(w->gauges, STR(PAY), tick, &result);
}

TEST(a_circuit_is_in_one_state)
{
	struct env *w = *state;

	circuit(w, 1, ROW_OPEN, BREAKER_AUTO, 0);
	assert_true(has_state(w, METRIC_CIRCUIT_STATE, "open"));
	assert_false(has_state(w, METRIC_CIRCUIT_STATE, "closed"));
	assert_true(has_state(w, METRIC_CIRCUIT_MODE, "auto"));
	circuit(w, 2, ROW_HALF_OPEN, BREAKER_AUTO, 10);
	assert_false(has_state(w, METRIC_CIRCUIT_STATE, "open"));
	assert_true(has_state(w, METRIC_CIRCUIT_STATE, "half_open"));
}

/* The computed state continues underneath an override. */
TEST(override_sets_the_effective_state)
{
	struct env *w = *state;

	circuit(w, 1, ROW_CLOSED, BREAKER_FORCED_OPEN, 0);
	assert_true(has_state(w, METRIC_CIRCUIT_STATE, "open"));
	assert_true(has_state(w, METRIC_CIRCUIT_COMPUTED_STATE, "closed"));
	assert_true(has_state(w, METRIC_CIRCUIT_MODE, "forced_open"));
	circuit(w, 2, ROW_OPEN, BREAKER_OBSERVE, 0);
	assert_true(has_state(w, METRIC_CIRCUIT_STATE, "closed"));
	assert_true(has_state(w, METRIC_CIRCUIT_COMPUTED_STATE, "open"));
}

TEST(permits_are_exported_while_half_open)
{
	struct env *w = *state;

	circuit(w, 1, ROW_HALF_OPEN, BREAKER_AUTO, 10);
	assert_true(gauge_value(w, METRIC_PERMITS, PAY, NULL) == 10);
	assert_true(gauge_value(w, METRIC_PERMITS_USED, PAY, NULL) == 5);
	circuit(w, 2, ROW_CLOSED, BREAKER_AUTO, 0);
	assert_false(has_series(w, METRIC_PERMITS, PAY));
}

/* Removal */

TEST(sweep_removes_unvisited_objects)
{
	struct env *w = *state;
	const struct pipeline_observed none = { .known = false };

	target(w, 1, "max", none);
	circuit(w, 2, ROW_OPEN, BREAKER_AUTO, 0);
	tick_metrics_sweep(w->gauges, ROW_TARGET, 1);
	assert_true(has_series(w, METRIC_DESIRED, WEB));
	/* The CPU budget skipped the target. */
	tick_metrics_keep(w->gauges, ROW_TARGET, STR(WEB), 2);
	tick_metrics_sweep(w->gauges, ROW_TARGET, 2);
	assert_true(has_series(w, METRIC_DESIRED, WEB));
	/* A scaling tick does not affect circuits. */
	tick_metrics_sweep(w->gauges, ROW_TARGET, 3);
	assert_false(has_series(w, METRIC_DESIRED, WEB));
	assert_false(has_series(w, METRIC_LIMITED, WEB));
	assert_true(has_series(w, METRIC_CIRCUIT_STATE, PAY));
	tick_metrics_sweep(w->gauges, ROW_CIRCUIT, 4);
	assert_false(has_series(w, METRIC_CIRCUIT_STATE, PAY));
	assert_false(has_series(w, METRIC_CIRCUIT_MODE, PAY));
}

/* Series from two controllers for one target would be summed. */
TEST(deposed_leader_exports_nothing)
{
	struct env *w = *state;

	target(w, 1, "max", (struct pipeline_observed){ .known = true });
	circuit(w, 1, ROW_OPEN, BREAKER_AUTO, 0);
	tick_metrics_clear(w->gauges);
	assert_false(has_series(w, METRIC_DESIRED, WEB));
	assert_false(has_series(w, METRIC_CIRCUIT_STATE, PAY));
	target(w, 2, "max", (struct pipeline_observed){ .known = true });
	assert_true(gauge_value(w, METRIC_DESIRED, WEB, NULL) == 5);
	assert_true(gauge_value(w, METRIC_LIMITED, WEB, "max") == 1);
}

TEST(region_series_last_while_it_has_objects)
{
	const struct env *w = *state;

	tick_metrics_region(w->gauges, ROW_TARGET, "eu", 1, NS_PER_S / 2);
	tick_metrics_sweep(w->gauges, ROW_TARGET, 1);
	tick_metrics_region(w->gauges, ROW_CIRCUIT, "eu", 2, NS_PER_S);
	tick_metrics_sweep(w->gauges, ROW_CIRCUIT, 2);
	assert_true(gauge_value(w, METRIC_EVAL_TIME, "eu", "scale") == 0.5);
	tick_metrics_region(w->gauges, ROW_TARGET, "eu", 3, NS_PER_S);
	tick_metrics_sweep(w->gauges, ROW_TARGET, 3);
	assert_true(gauge_value(w, METRIC_EVAL_TIME, "eu", "scale") == 1.5);
	tick_metrics_sweep(w->gauges, ROW_TARGET, 4);
	assert_true(gauge_value(w, METRIC_EVAL_TIME, "eu", "scale") == 1.5);
	tick_metrics_sweep(w->gauges, ROW_CIRCUIT, 5);
	assert_true(gauge_value(w, METRIC_EVAL_TIME, "eu", "scale") == 0);
}

TEST(each_scope_has_its_own_bundle_version)
{
	struct str text = STR("[{\"region\":\"eu\",\"version\":5},"
			      "{\"region\":\"eu\",\"namespace\":\"shop\",\"version\":2}]");
	struct arena *arena = arena_new();
	struct env *w = *state;
	struct value rows;

	assert_int_equal(value_from_json(arena, text, NULL, &rows, NULL), OK);
	tick_metrics_bundles(w->gauges, arena, rows);
	assert_true(gauge_value(w, METRIC_BUNDLE_VERSION, "eu", NULL) == 5);
	assert_true(gauge_value(w, METRIC_BUNDLE_VERSION, "eu/shop", NULL) == 2);
	tick_metrics_bundles(w->gauges, arena, value_array(rows.items, 1));
	assert_false(has_series(w, METRIC_BUNDLE_VERSION, "eu/shop"));
	arena_free(arena);
}

TEST(rollout_needs_attention_until_it_is_aborted)
{
	static const char *const cases[][2] = {
		{ "\"stopped\"", "failed" },
		{ "\"stopped\",\"aborted\":true", NULL },
		{ "\"waiting\",\"verdict\":\"inconclusive\"", "inconclusive" },
		{ "\"waiting\"", NULL },
		{ "\"stopped\",\"rolled_back\":true", "rolled_back" },
	};
	struct arena *arena = arena_new();
	struct env *w = *state;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		const char *reason = cases[i][1],
			   *text = arena_printf(arena,
			       "[{\"region\":\"eu\",\"rollout\":{\"phase\":%s}}]", cases[i][0]);
		struct value rows;

		assert_int_equal(value_from_json(arena, str_from_c(text), NULL, &rows, NULL), OK);
		tick_metrics_bundles(w->gauges, arena, rows);
		if (reason == NULL)
			assert_false(has_series(w, METRIC_ROLLOUT_ATTENTION, "eu"));
		else
			assert_true(gauge_value(w, METRIC_ROLLOUT_ATTENTION, "eu", reason) == 1);
	}
	tick_metrics_clear(w->gauges);
	assert_false(has_series(w, METRIC_ROLLOUT_ATTENTION, "eu"));
	arena_free(arena);
}
