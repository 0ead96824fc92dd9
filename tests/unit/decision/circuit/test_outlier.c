/* Tests of outlier detection and ejection, with real policies. */
#include "circuit_fixture.h"

#define EACH(settings) \
	"{\"key\": \"" KEY "\", \"revision\": 3, \"state\": \"closed\"," \
	" \"mode\": \"auto\", \"since\": 1600000000000000000, \"opens\": 0," \
	" \"open_until\": 0, \"generation\": 0," \
	" \"spec\": {\"each\": \"instance\", \"min_volume\": 50," \
	" \"settings\": {" settings "}}}"

enum { INSTANCES = 7, AGENTS = 4 };

static unsigned gone = INSTANCES; /* The instance without calls, if any. */

static struct value
instance(struct fixture *w, unsigned i)
{
	return fixture_get(fixture_get(w->row, "instances"), arena_printf(w->arena, "i-%u", i));
}

static const char *
instance_state(struct fixture *w, unsigned i)
{
	struct value v = instance(w, i);

	return value_defined(v) ? fixture_text(w, v, "state") : "closed";
}

/* Reports one second in which each agent makes ten calls to each admitted
 * instance, with the given failures per instance. Probes are reported
 * separately. */
static void
called(struct fixture *w, const uint64_t failed[INSTANCES])
{
	struct window_watch watch = {
		.key = STR(KEY), .windows_s = { 30 }, .n_windows = 1, .by_instance = true
	};

	window_store_watch_begin(w->fleet);
	window_store_watch(w->fleet, &watch);
	window_store_watch_end(w->fleet);
	for (unsigned i = 0; i < INSTANCES * AGENTS; i++) {
		unsigned to = i / AGENTS;
		const char *state = instance_state(w, to);
		bool half = strcmp(state, "half_open") == 0;
		uint64_t n = strcmp(state, "closed") == 0 ? 10 : half ? 2 : 0;
		uint64_t bad = MIN(failed[to], n);

		if (to == gone)
			continue;
		fixture_report(w, arena_printf(w->arena, "a%u", i % AGENTS),
		    &(struct metric_bucket){ .key = STR(KEY),
			.instance = str_from_c(arena_printf(w->arena, "i-%u", to)),
			.start_s = fixture_now(w) - 1,
			.sums = { .requests = n, .errors = bad, .rejected = 10 - n },
			.probe_generation = half ? METRIC_INSTANCE_GEN_MIN +
				(uint64_t)fixture_int(instance(w, to), "generation") :
						   0,
			.probes_ok = half ? n - bad : 0,
			.probes_failed = half ? bad : 0 });
	}
	fixture_circuit(w);
}

static unsigned
count_open(struct fixture *w)
{
	unsigned n = 0;

	for (unsigned i = 0; i < INSTANCES; i++)
		n += strcmp(instance_state(w, i), "closed") != 0;
	return n;
}

TEST(outlier_is_ejected)
{
	const uint64_t bad[INSTANCES] = { [3] = 10 }, no_failures[INSTANCES] = { 0 };
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, EACH(""));
	for (i = 0; i < 20 && count_open(&w) == 0; i++)
		called(&w, bad);
	assert_string_equal(instance_state(&w, 3), "open");
	assert_in_range(i, 1, 5);
	assert_non_null(strstr(fixture_text(&w, w.row, "reason"), "instance i-3: "));
	/* The service has 14% failures, all from one instance. */
	for (i = 0; i < 60; i++) {
		called(&w, bad);
		assert_string_equal(state_of(&w), "closed");
		assert_int_equal(count_open(&w), 1);
	}
	for (i = 0; i < 60 && count_open(&w) != 0; i++)
		called(&w, no_failures);
	assert_int_equal(count_open(&w), 0);
	assert_string_equal(state_of(&w), "closed");
	fixture_fini(&w);
}

TEST(at_most_a_third_are_ejected)
{
	const uint64_t bad[INSTANCES] = { 6, 7, 8 };
	struct fixture w;

	circuit_fixture(&w, BY_ERRORS, EACH("\"max_ejection_percent\": 30"));
	for (int i = 0; i < 10; i++) {
		called(&w, bad);
		assert_in_range(count_open(&w), 0, 2);
		assert_string_equal(state_of(&w), "closed");
	}
	/* The two worst instances. */
	assert_string_equal(instance_state(&w, 0), "closed");
	fixture_fini(&w);
}

/* The ejection limit is reported, and the service's circuit stays closed for
 * the healthy instances. */
TEST(healthy_instances_are_called_if_half_fail)
{
	const uint64_t bad[INSTANCES] = { 10, 0, 10, 0, 10, 0, 10 };
	struct fixture w;
	unsigned n_published = 0, held = 0;

	circuit_fixture(&w, BY_ERRORS, EACH(""));
	for (int i = 0; i < 120; i++) {
		called(&w, bad);
		held += strcmp(fixture_text(&w, fixture_get(w.row, "status"), "limited_by"),
			    "max_open") == 0;
		n_published += !w.result.memory_only &&
		    strstr(fixture_text(&w, w.row, "reason"), "max_ejection_percent is reached") !=
			NULL;
		assert_string_equal(state_of(&w), "closed");
		assert_in_range(count_open(&w), i < 5 ? 0 : 2, 2);
		for (unsigned k = 1; k < INSTANCES; k += 2)
			assert_string_equal(instance_state(&w, k), "closed");
	}
	assert_in_range(held, 110, 120);
	assert_in_range(n_published, 1, 2);
	fixture_fini(&w);
}

/* Earlier successes hide the outliers for a few seconds. */
TEST(new_outliers_do_not_open_the_service)
{
	const uint64_t no_failures[INSTANCES] = { 0 };

	for (unsigned n = 1; n <= 4; n++) {
		uint64_t bad[INSTANCES] = { 0 };
		struct fixture w;

		for (unsigned i = 0; i < n; i++)
			bad[2 * i] = 10;
		circuit_fixture(&w, BY_ERRORS, EACH(""));
		for (int i = 0; i < 60; i++)
			called(&w, no_failures);
		for (int i = 0; i < 60; i++) {
			called(&w, bad);
			if (strcmp(state_of(&w), "closed") != 0)
				fail_msg("%u bad instances, after %d s: %s", n, i,
				    fixture_text(&w, w.row, "reason"));
		}
		assert_int_equal(count_open(&w), MIN(n, 2));
		fixture_fini(&w);
	}
}

/* Without calls, the instance's breaker would stay open forever. */
TEST(uncalled_instance_is_removed)
{
	const uint64_t bad[INSTANCES] = { [3] = 10 };
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, EACH(""));
	for (i = 0; i < WINDOW_EXPECTED_S; i++)
		called(&w, bad);
	assert_int_equal(count_open(&w), 1);
	gone = 3;
	for (i = 0; value_defined(instance(&w, 3)); i++) {
		assert_in_range(i, 0, WINDOW_EXPECTED_S + 60);
		called(&w, bad);
	}
	gone = INSTANCES;
	assert_in_range(i, WINDOW_EXPECTED_S - 60, WINDOW_EXPECTED_S + 60);
	assert_non_null(strstr(fixture_text(&w, w.row, "reason"),
	    "instance i-3: open -> closed: the instance is no longer called"));
	called(&w, (const uint64_t[INSTANCES]){ 0 });
	assert_false(value_defined(fixture_get(fixture_get(w.row, "memory"), "instances")));
	fixture_fini(&w);
}

/* A service-wide failure is not attributed to instances. */
TEST(service_wide_failure_ejects_nothing)
{
	const uint64_t bad[INSTANCES] = { 9, 10, 9, 10, 9, 10, 9 };
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, EACH(""));
	for (i = 0; i < 30 && strcmp(state_of(&w), "closed") == 0; i++) {
		called(&w, bad);
		assert_int_equal(count_open(&w), 0);
	}
	assert_string_equal(state_of(&w), "half_open");
	fixture_fini(&w);
}

/* Half of the calls fail at any load, so the circuit is half-open but rejects
 * nothing. */
TEST(outlier_is_ejected_after_ineffective_trial)
{
	const uint64_t bad[INSTANCES] = { 5, 5, 5, 10, 5, 5, 5 };
	struct fixture w;

	circuit_fixture(&w, BY_ERRORS,
	    "{\"key\": \"" KEY "\", \"revision\": 3,"
	    " \"state\": \"half_open\", \"mode\": \"auto\","
	    " \"since\": 1699999990000000000, \"generation\": 5,"
	    " \"permits\": {\"share\": 100}, \"memory\": {\"format\": 1,"
	    " \"stage\": 4, \"share\": 100, \"failures_before\": 0.5, \"failure_floor\": 0.5,"
	    " \"next_trial\": 1700000600000000000, \"stage_since\":"
	    " 1699999990000000000}, \"spec\": {\"each\": \"instance\","
	    " \"settings\": {\"min_volume\": 50}}}");
	for (int i = 0; i < 20; i++) {
		called(&w, bad);
		assert_string_equal(state_of(&w), "half_open");
	}
	assert_int_equal(count_open(&w), 1);
	assert_string_not_equal(instance_state(&w, 3), "closed");
	fixture_fini(&w);
}

TEST(ejected_instances_return_if_service_fails)
{
	const uint64_t one[INSTANCES] = { [3] = 10 };
	const uint64_t bad[INSTANCES] = { 9, 9, 9, 9, 9, 9, 9 };
	struct fixture w;

	circuit_fixture(&w, BY_ERRORS, EACH(""));
	for (int i = 0; i < 20 && count_open(&w) == 0; i++)
		called(&w, one);
	assert_int_equal(count_open(&w), 1);
	for (int i = 0; i < 60 && strcmp(state_of(&w), "closed") == 0; i++)
		called(&w, bad);
	assert_string_not_equal(state_of(&w), "closed");
	assert_int_equal(count_open(&w), 0);
	fixture_fini(&w);
}
