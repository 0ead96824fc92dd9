/* Tests the tracking of replica counts that actuators report. */
#include "base/resource_limits.h"
#include "unit/controller/json_helpers.h"
#include "controller/windows/observed_replicas.h"

#define PAY STR("eu/shop/deployment/pay")
#define T(s) ((int64_t)(s) * NS_PER_S)

struct env {
	struct arena *arena;
	struct map map;
	const char *holder; /* the actuator; NULL accepts any agent */
	uint64_t token; /* the lease token; 0 accepts any */
	unsigned n_checks; /* calls of is_actuator() */
};

static int
setup(void **state)
{
	struct env *w = mem_zalloc(sizeof(*w));

	w->arena = arena_new();
	*state = w;
	return 0;
}

static int
teardown(void **state)
{
	struct env *w = *state;
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&w->map, &i)) != NULL;) {
		struct observed_replicas *observed = e->data;

		buf_fini(&observed->samples);
		mem_free(observed->key);
		mem_free(observed);
	}
	map_fini(&w->map);
	arena_free(w->arena);
	mem_free(w);
	return 0;
}

TEST_FIXTURE(setup, teardown);

static bool
is_actuator(void *arg, struct str key, struct str agent, uint64_t token)
{
	struct env *w = arg;

	UNUSED(key);
	w->n_checks++;
	return (w->holder == NULL || str_eq_c(agent, w->holder)) &&
	    (w->token == 0 || w->token == token);
}

static void
update(struct env *w, const char *agent, struct value list, int64_t wall_ns)
{
	observed_replicas_update(&w->map, str_from_c(agent), list, wall_ns, is_actuator, w);
}

/* Reports PAY with these JSON fields, and returns the observation. */
static struct pipeline_observed
report(struct env *w, int64_t at_s, const char *fields)
{
	update(w, "n1",
	    json(w->arena,
		"[{\"key\":\"eu/shop/deployment/"
		"pay\",%s}]",
		fields),
	    T(at_s));
	return observed_replicas_get(&w->map, PAY);
}

TEST(malformed_entries_are_ignored)
{
	struct env *w = *state;

	assert_false(observed_replicas_get(&w->map, PAY).known);
	update(w, "n1", json(w->arena, "[7, {}, {\"key\":\"\"}, {\"key\":5}]"), T(1));
	update(w, "n1", json(w->arena, "{\"key\":\"a\"}"), T(1));
	update(w, "n1", VALUE_UNDEF, T(1));
	assert_int_equal(w->map.n, 0);
}

TEST(latest_report_wins)
{
	struct env *w = *state;
	struct pipeline_observed o = report(w, 10, "\"replicas\":3");

	assert_true(o.known && !o.ready_known);
	assert_int_equal(o.replicas, 3);
	o = report(w, 20, "\"replicas\":4,\"ready\":2");
	assert_int_equal(o.replicas, 4);
	assert_true(o.ready_known);
	assert_int_equal(o.ready, 2);
	assert_int_equal(o.at_ns, T(20));
}

TEST(stopping_replicas_are_bounded_and_do_not_change_the_size)
{
	struct env *w = *state;
	struct pipeline_observed o;

	assert_int_equal(report(w, 10, "\"replicas\":3,\"stopping\":2").stopping, 2);
	assert_int_equal(report(w, 11, "\"replicas\":3,\"stopping\":4294967296").stopping,
	    SCALE_REPLICAS_MAX);
	o = report(w, 12, "\"replicas\":3");
	assert_int_equal(o.stopping, 0);
	assert_int_equal(o.since_ns, 0);
}

TEST(only_the_current_actuator_may_send_samples)
{
	struct env *w = *state;
	struct value samples = json(w->arena, "{\"eu/shop/deployment/pay\": {\"cpu_avg\": {}}}");

	observed_replicas_set_samples(&w->map, STR("n1"), samples, T(1));
	report(w, 1, "\"replicas\":4");
	observed_replicas_set_samples(&w->map, STR("n2"), samples, T(1));
	observed_replicas_set_samples(&w->map, STR("n1"), samples, T(60));
	assert_int_equal(observed_replicas_get(&w->map, PAY).samples.len, 0);
	observed_replicas_set_samples(&w->map, STR("n1"), samples, T(2));
	/* A plugin's samples outlast the next observation, although it is not of Kubernetes. */
	assert_int_not_equal(report(w, 3, "\"replicas\":4").samples.len, 0);
}

static bool
report_cpu_surge(struct env *w, const char *agent, int64_t at_s)
{
	return observed_replicas_set_cpu_load(&w->map, str_from_c(agent),
	    (struct value_pair){
		value_string(PAY), json(w->arena, "{\"ready\": 4, \"is_surge\": true}") },
	    T(at_s));
}

TEST(only_the_current_actuator_may_report_a_surge_of_cpu)
{
	struct env *w = *state;

	report(w, 100, "\"replicas\":4");
	assert_false(report_cpu_surge(w, "n2", 100));
	assert_int_equal(observed_replicas_get(&w->map, PAY).cpu.at_ns, 0);
	assert_true(report_cpu_surge(w, "n1", 101));
	assert_true(report_cpu_surge(w, "n1", 102));
	assert_int_equal(observed_replicas_get(&w->map, PAY).cpu.at_ns, T(102));
	assert_int_equal(observed_replicas_get(&w->map, PAY).cpu_surge.at_ns, T(101));
}

TEST(samples_exist_exactly_while_kubernetes_measures)
{
	struct env *w = *state;

	assert_int_not_equal(report(w, 1, "\"replicas\":4,\"sampled\":true").samples.len, 0);
	assert_int_equal(report(w, 2, "\"replicas\":4").samples.len, 0);
}

TEST(change_time_is_set_from_the_first_change)
{
	struct env *w = *state;

	assert_int_equal(report(w, 10, "\"replicas\":3").since_ns, 0);
	assert_int_equal(report(w, 20, "\"replicas\":3").since_ns, 0);
	assert_int_equal(report(w, 30, "\"replicas\":4").since_ns, T(30));
	assert_int_equal(report(w, 40, "\"replicas\":4").since_ns, T(30));
	assert_int_equal(report(w, 50, "\"replicas\":4,\"ready\":3").since_ns, T(50));
}

TEST(old_lease_token_is_ignored)
{
	struct env *w = *state;

	report(w, 10, "\"replicas\":3,\"token\":7");
	w->token = 9;
	report(w, 11, "\"replicas\":5,\"token\":9");
	assert_int_equal(report(w, 12, "\"replicas\":3,\"token\":7").replicas, 5);
	assert_int_equal(report(w, 13, "\"replicas\":6,\"token\":9").replicas, 6);
	w->token = 0; /* the target now names its agent and has no lease */
	assert_int_equal(report(w, 14, "\"replicas\":2").replicas, 2);
}

TEST(only_the_actuator_is_trusted)
{
	struct env *w = *state;
	struct value nine = json(w->arena,
	    "[{\"key\":\"eu/shop/deployment/"
	    "pay\",\"replicas\":9,\"token\":4611686018427387904}]");

	w->holder = "n1";
	update(w, "x", nine, T(9)); /* before the actuator's first report */
	assert_false(observed_replicas_get(&w->map, PAY).known);
	assert_int_equal(report(w, 10, "\"replicas\":3").replicas, 3);
	update(w, "x", nine, T(11));
	assert_int_equal(report(w, 12, "\"replicas\":4").replicas, 4);
	assert_int_equal(w->n_checks, 3); /* the check for n1 is cached */
	w->holder = "n2";
	assert_int_equal(report(w, 13, "\"replicas\":5").replicas, 5);
	assert_int_equal(report(w, 23, "\"replicas\":6").replicas, 5);
}

TEST(unreported_targets_expire)
{
	struct env *w = *state;

	report(w, 10, "\"replicas\":3");
	observed_replicas_expire(&w->map, T(10 + OBSERVED_TTL_S));
	assert_true(observed_replicas_get(&w->map, PAY).known);
	observed_replicas_expire(&w->map, T(11 + OBSERVED_TTL_S));
	assert_false(observed_replicas_get(&w->map, PAY).known);
}

/* A misbehaving agent can report thousands of targets. */
TEST(full_map_still_updates_known_targets)
{
	struct env *w = *state;

	report(w, 10, "\"replicas\":3");
	for (int i = 0; i < LIMIT_TRACKED_TARGETS + 5; i++) {
		update(w, "n1", json(w->arena, "[{\"key\":\"k%d\"}]", i), T(10));
		if (i % 1000 == 0)
			arena_reset(w->arena);
	}
	assert_int_equal(w->map.n, LIMIT_TRACKED_TARGETS);
	update(w, "n1",
	    json(w->arena,
		"[{\"key\":\"one more\"},"
		"{\"key\":\"eu/shop/deployment/pay\",\"replicas\":4}]"),
	    T(11));
	assert_int_equal(observed_replicas_get(&w->map, PAY).replicas, 4);
	observed_replicas_expire(&w->map, T(11 + OBSERVED_TTL_S));
	assert_int_equal(w->map.n, 1);
}

TEST(counts_are_clamped)
{
	struct env *w = *state;
	struct pipeline_observed o = report(w, 10,
	    "\"replicas\":99999999999,\"ready\":999999999999");

	assert_int_equal(o.replicas, UINT32_MAX);
	assert_int_equal(o.ready, UINT32_MAX);
	o = report(w, 11, "\"replicas\":2,\"ready\":5");
	assert_int_equal(o.ready, 2);
}
