/* What /metrics says of targets and circuits: what came of their last tick, and
 * nothing of those that are gone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controller/evaluator/metrics.h"

#define WEB "eu/shop/deployment/web"
#define PAY "eu/shop/circuit/pay"

struct world {
	struct metrics *metrics;
	struct gauges *gauges;
};

static int
begin(void **state)
{
	struct world *w = mem_zalloc(sizeof(*w));

	w->metrics = metrics_new();
	w->gauges = gauges_new(w->metrics);
	*state = w;
	return 0;
}

static int
end(void **state)
{
	/* They live until the process ends. */
	static struct gauges *lives[16];
	static size_t n;
	struct world *w = *state;

	assert_true(n < ARRAY_LEN(lives));
	lives[n++] = w->gauges;
	gauges_clear(w->gauges);
	metrics_free(w->metrics);
	mem_free(w);
	return 0;
}

/* Is there such a line, whatever its number? 0 is one, too. */
static bool
says(const struct world *w, enum metric_id id, const char *key)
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
is(const struct world *w, enum metric_id id, const char *key, const char *label)
{
	return metric_value(w->metrics, id, key, label);
}

/* A set of states has a line for each, and 1 for the one that holds. */
static bool
in(const struct world *w, enum metric_id id, const char *state)
{
	struct buf all = { 0 }, line = { 0 };
	bool found;

	metrics_render(w->metrics, &all);
	buf_printf(&line, "%s{circuit=\"" PAY "\",%s=\"%s\"} 1\n",
	    metric_name(id), metric_name(id), state);
	found = strstr(buf_cstr(&all), buf_cstr(&line)) != NULL;
	buf_fini(&all);
	buf_fini(&line);
	return found;
}

/* -- targets ---------------------------------------------------------------- */

static void
target(struct world *w, uint64_t tick, const char *guard,
    struct pipeline_observed observed)
{
	const struct pipeline_result result = { .proposed = 7, .desired = 5,
		.guard = guard, .stuck = tick % 2 == 1,
		.evidence = { .coverage = 0.5 } };

	gauges_target(w->gauges, STR(WEB), tick, &result, &observed);
}

static void
a_target_is_told_as_its_tick_had_it(void **state)
{
	struct world *w = *state;

	target(w, 1, "max", (struct pipeline_observed){ .known = true,
	    .replicas = 4, .ready_known = true, .ready = 3 });
	assert_true(is(w, METRIC_PROPOSED, WEB, NULL) == 7);
	assert_true(is(w, METRIC_DESIRED, WEB, NULL) == 5);
	assert_true(is(w, METRIC_OBSERVED, WEB, NULL) == 4);
	assert_true(is(w, METRIC_READY, WEB, NULL) == 3);
	assert_true(is(w, METRIC_STUCK, WEB, NULL) == 1);
	assert_true(is(w, METRIC_COVERAGE, WEB, NULL) == 0.5);
	assert_true(is(w, METRIC_LIMITED, WEB, "max") == 1);
	target(w, 2, "max",
	    (struct pipeline_observed){ .known = true, .replicas = 5 });
	assert_true(is(w, METRIC_STUCK, WEB, NULL) == 0);
	assert_true(is(w, METRIC_OBSERVED, WEB, NULL) == 5);
}

/* A 0 would be a number of replicas. */
static void
what_nobody_observes_has_no_line(void **state)
{
	struct world *w = *state;

	target(w, 1, "",
	    (struct pipeline_observed){ .known = true, .replicas = 4 });
	assert_true(says(w, METRIC_OBSERVED, WEB));
	assert_false(says(w, METRIC_READY, WEB));
	target(w, 2, "", (struct pipeline_observed){ .known = false });
	assert_false(says(w, METRIC_OBSERVED, WEB));
	assert_true(says(w, METRIC_DESIRED, WEB));
}

static void
only_the_guard_of_now_holds_it(void **state)
{
	struct world *w = *state;
	const struct pipeline_observed none = { .known = false };

	target(w, 1, "max", none);
	target(w, 2, "frozen", none);
	assert_true(is(w, METRIC_LIMITED, WEB, "max") == 0);
	assert_true(is(w, METRIC_LIMITED, WEB, "frozen") == 1);
	target(w, 3, NULL, none);
	assert_false(says(w, METRIC_LIMITED, WEB));
}

/* Few targets are: the others have no line. */
static void
what_is_unusual_is_told_while_it_is(void **state)
{
	struct world *w = *state;
	const struct pipeline_observed none = { .known = false };
	const struct pipeline_result odd = { .unusual = "4", .contested = "5" };

	gauges_target(w->gauges, STR(WEB), 1, &odd, &none);
	assert_true(is(w, METRIC_ANOMALY, WEB, NULL) == 1);
	assert_true(is(w, METRIC_CANDIDATE_DIVERGENT, WEB, NULL) == 1);
	target(w, 2, "", none);
	assert_false(says(w, METRIC_ANOMALY, WEB));
	assert_false(says(w, METRIC_CANDIDATE_DIVERGENT, WEB));
}

/* -- circuits --------------------------------------------------------------- */

static void
circuit(struct world *w, uint64_t tick, enum row_state state,
    enum breaker_mode mode, uint64_t permits)
{
	const struct pipeline_result result = { .state = state, .mode = mode,
		.permits = permits, .permits_used = permits / 2, .kept = "" };

	gauges_circuit(w->gauges, STR(PAY), tick, &result);
}

static void
a_circuit_is_in_one_state(void **state)
{
	struct world *w = *state;

	circuit(w, 1, ROW_OPEN, BREAKER_AUTO, 0);
	assert_true(in(w, METRIC_CIRCUIT_STATE, "open"));
	assert_false(in(w, METRIC_CIRCUIT_STATE, "closed"));
	assert_true(in(w, METRIC_CIRCUIT_MODE, "auto"));
	circuit(w, 2, ROW_HALF_OPEN, BREAKER_AUTO, 10);
	assert_false(in(w, METRIC_CIRCUIT_STATE, "open"));
	assert_true(in(w, METRIC_CIRCUIT_STATE, "half_open"));
}

/* The machine goes on below what an operator says. */
static void
callers_meet_what_an_operator_forces(void **state)
{
	struct world *w = *state;

	circuit(w, 1, ROW_CLOSED, BREAKER_HELD_OPEN, 0);
	assert_true(in(w, METRIC_CIRCUIT_STATE, "open"));
	assert_true(in(w, METRIC_CIRCUIT_COMPUTED_STATE, "closed"));
	assert_true(in(w, METRIC_CIRCUIT_MODE, "forced_open"));
	circuit(w, 2, ROW_OPEN, BREAKER_SHADOW, 0);
	assert_true(in(w, METRIC_CIRCUIT_STATE, "closed"));
	assert_true(in(w, METRIC_CIRCUIT_COMPUTED_STATE, "open"));
}

static void
permits_are_told_while_it_is_half_open(void **state)
{
	struct world *w = *state;

	circuit(w, 1, ROW_HALF_OPEN, BREAKER_AUTO, 10);
	assert_true(is(w, METRIC_PERMITS, PAY, NULL) == 10);
	assert_true(is(w, METRIC_PERMITS_USED, PAY, NULL) == 5);
	circuit(w, 2, ROW_CLOSED, BREAKER_AUTO, 0);
	assert_false(says(w, METRIC_PERMITS, PAY));
}

/* -- what is gone ----------------------------------------------------------- */

static void
a_tick_forgets_what_it_did_not_meet(void **state)
{
	struct world *w = *state;
	const struct pipeline_observed none = { .known = false };

	target(w, 1, "max", none);
	circuit(w, 2, ROW_OPEN, BREAKER_AUTO, 0);
	gauges_sweep(w->gauges, ROW_TARGET, 1);
	assert_true(says(w, METRIC_DESIRED, WEB));
	/* It was another one's turn. */
	gauges_stay(w->gauges, ROW_TARGET, STR(WEB), 2);
	gauges_sweep(w->gauges, ROW_TARGET, 2);
	assert_true(says(w, METRIC_DESIRED, WEB));
	/* A tick of targets says nothing of circuits. */
	gauges_sweep(w->gauges, ROW_TARGET, 3);
	assert_false(says(w, METRIC_DESIRED, WEB));
	assert_false(says(w, METRIC_LIMITED, WEB));
	assert_true(says(w, METRIC_CIRCUIT_STATE, PAY));
	gauges_sweep(w->gauges, ROW_CIRCUIT, 4);
	assert_false(says(w, METRIC_CIRCUIT_STATE, PAY));
	assert_false(says(w, METRIC_CIRCUIT_MODE, PAY));
}

/* Two controllers that tell of one target would be added up. */
static void
who_leads_no_more_says_nothing(void **state)
{
	struct world *w = *state;

	target(w, 1, "max", (struct pipeline_observed){ .known = true });
	circuit(w, 1, ROW_OPEN, BREAKER_AUTO, 0);
	gauges_clear(w->gauges);
	assert_false(says(w, METRIC_DESIRED, WEB));
	assert_false(says(w, METRIC_CIRCUIT_STATE, PAY));
	target(w, 2, "max", (struct pipeline_observed){ .known = true });
	assert_true(is(w, METRIC_DESIRED, WEB, NULL) == 5);
	assert_true(is(w, METRIC_LIMITED, WEB, "max") == 1);
}

static void
a_region_is_spoken_of_while_it_has_objects(void **state)
{
	const struct world *w = *state;

	gauges_region(w->gauges, ROW_TARGET, "eu", 1, 7, NS_PER_S / 2);
	gauges_sweep(w->gauges, ROW_TARGET, 1);
	gauges_region(w->gauges, ROW_CIRCUIT, "eu", 2, 8, NS_PER_S);
	gauges_sweep(w->gauges, ROW_CIRCUIT, 2);
	assert_true(is(w, METRIC_BUNDLE_VERSION, "eu", NULL) == 8);
	assert_true(is(w, METRIC_EVAL_TIME, "eu", "scale") == 0.5);
	gauges_region(w->gauges, ROW_TARGET, "eu", 3, 8, NS_PER_S);
	gauges_sweep(w->gauges, ROW_TARGET, 3);
	assert_true(is(w, METRIC_EVAL_TIME, "eu", "scale") == 1.5);
	gauges_sweep(w->gauges, ROW_TARGET, 4);
	assert_true(says(w, METRIC_BUNDLE_VERSION, "eu"));
	gauges_sweep(w->gauges, ROW_CIRCUIT, 5);
	assert_false(says(w, METRIC_BUNDLE_VERSION, "eu"));
	assert_false(says(w, METRIC_EVAL_TIME, "eu"));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
#define T(test) cmocka_unit_test_setup_teardown(test, begin, end)
		T(a_target_is_told_as_its_tick_had_it),
		T(what_nobody_observes_has_no_line),
		T(only_the_guard_of_now_holds_it),
		T(what_is_unusual_is_told_while_it_is),
		T(a_circuit_is_in_one_state),
		T(callers_meet_what_an_operator_forces),
		T(permits_are_told_while_it_is_half_open),
		T(a_tick_forgets_what_it_did_not_meet),
		T(who_leads_no_more_says_nothing),
		T(a_region_is_spoken_of_while_it_has_objects),
#undef T
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
