/* What agents are heard of: when they spoke, whether two have one id, how their
 * hooks went and what they opened for themselves. */
#include "unit/controller/common.h"

#include "base/resource_limits.h"
#include "controller/agents/registry_internal.h"

#define S(n) ((int64_t)(n)*NS_PER_S)

struct world {
	struct arena *arena;
	struct runtime rt;
	struct agent_registry *registry;
};

static int
setup(void **state)
{
	struct world *w = mem_zalloc(sizeof(*w));

	w->arena = arena_new();
	w->rt.metrics = metrics_new();
	w->registry = agent_registry_new(&w->rt);
	*state = w;
	return 0;
}

static int
teardown(void **state)
{
	struct world *w = *state;

	agent_registry_expire(w->registry, INT64_MAX);
	assert_int_equal(w->registry->liveness.n + w->registry->actuations.n +
		w->registry->breakers.n,
	    0);
	agent_registry_free(w->registry);
	metrics_free(w->rt.metrics);
	arena_free(w->arena);
	mem_free(w);
	return 0;
}

static bool
is_twin(struct world *w)
{
	const struct agent_liveness *heard = map_get(&w->registry->liveness,
	    STR("a"));
	bool told = metric_value(w->rt.metrics, METRIC_AGENT_DUPLICATE_ID, "a", NULL) == 1;

	assert_int_equal(told, heard != NULL && heard->twin_ns != 0);
	return told;
}

/* -- when they spoke, and how many they are ------------------------------------- */

static void
who_is_silent_is_forgotten(void **state)
{
	struct world *w = *state;

	IGNORE_RESULT(liveness_touch(w->registry, STR("a"), S(100)));
	liveness_expire(w->registry, S(100) + LIVENESS_TTL_MS * NS_PER_MS);
	assert_int_equal(w->registry->liveness.n, 1);
	liveness_expire(w->registry, S(100) + LIVENESS_TTL_MS * NS_PER_MS + 1);
	assert_int_equal(w->registry->liveness.n, 0);
}

/* Some that waited may come at once; who goes on like that is heard as often as one that
 * works. */
static void
an_agent_reports_so_often_and_no_more(void **state)
{
	struct world *w = *state;
	int n = 0, more = 0;

	while (n < 10000 &&
	    liveness_admit_report(w->registry, STR("a"), 1, S(100)))
		n++;
	assert_in_range(n, 60, 1000);
	while (more < 10000 &&
	    liveness_admit_report(w->registry, STR("a"), 1, S(101)))
		more++;
	assert_int_equal(more, LIMIT_REPORTS);
	assert_true(liveness_admit_report(w->registry, STR("b"), 1, S(101)));
}

static void
there_is_always_room_for_who_speaks_now(void **state)
{
	struct world *w = *state;
	char name[16];

	for (int i = 0; i < LIVENESS_AGENTS_MAX + 100; i++) {
		IGNORE_RESULT(snprintf(name, sizeof(name), "a%d", i));
		assert_string_equal(liveness_touch(w->registry,
					str_from_c(name), S(100))
					->agent,
		    name);
		assert_true(w->registry->liveness.n <= LIVENESS_AGENTS_MAX);
	}
}

static void
two_processes_with_one_id_are_told(void **state)
{
	struct world *w = *state;
	int64_t now = S(100);

	for (int i = 0; i < 4; i++) {
		liveness_admit_report(w->registry, STR("a"), 1, now += S(1));
		liveness_admit_report(w->registry, STR("a"), 2, now += S(1));
	}
	assert_true(is_twin(w));
	/* One of them is stopped. */
	for (int i = 0; i < 29; i++) {
		liveness_admit_report(w->registry, STR("a"), 2, now += S(1));
		liveness_expire(w->registry, now);
		assert_true(is_twin(w));
	}
	for (int i = 0; i < 3; i++)
		liveness_admit_report(w->registry, STR("a"), 2, now += S(1));
	liveness_expire(w->registry, now);
	assert_false(is_twin(w));
}

/* A restart goes from one to the next; a late report of the one before comes
 * back once. */
static void
restarts_are_no_twins(void **state)
{
	struct world *w = *state;
	int64_t now = S(100);

	for (uint64_t epoch = 1; epoch < 50; epoch++) {
		liveness_admit_report(w->registry, STR("a"), epoch,
		    now += S(1));
		liveness_admit_report(w->registry, STR("a"), epoch + 1,
		    now += S(1));
		liveness_admit_report(w->registry, STR("a"), epoch,
		    now += S(1));
		assert_false(is_twin(w));
	}
}

static void
turns_that_lie_far_apart_are_no_twins(void **state)
{
	struct world *w = *state;
	int64_t now = S(100);

	for (int i = 0; i < 50; i++)
		liveness_admit_report(w->registry, STR("a"),
		    1 + (uint64_t)i % 2, now += S(10));
	assert_false(is_twin(w));
}

static void
a_twin_that_is_forgotten_leaves_no_metric(void **state)
{
	struct world *w = *state;

	liveness_mark_duplicate_id(w->registry,
	    liveness_touch(w->registry, STR("a"), S(100)));
	assert_true(is_twin(w));
	liveness_expire(w->registry, S(1000));
	assert_false(is_twin(w));
	assert_int_equal(w->registry->liveness.n, 0);
}

/* -- hooks ------------------------------------------------------------------------- */

static void
hooks(struct world *w, const char *agent, int64_t now_ns, const char *list)
{
	struct wire_report said;

	wire_report_read(json(w->arena, "{\"agent\":\"%s\",\"hooks\":%s}",
	    agent, list), &said);
	actuation_status_update(w->registry, &said, 100, now_ns);
}

static struct str
hook_says(struct world *w, const char *field)
{
	return wire_str_or(actuation_status_get(w->registry, w->arena,
			       STR("k")),
	    field, STR("(none)"));
}

static void
how_a_hook_went_is_told_with_its_agent(void **state)
{
	struct world *w = *state;

	assert_true(str_eq_c(hook_says(w, "agent"), "(none)"));
	hooks(w, "a", S(1), "[{\"key\":\"k\",\"result\":\"failed\"}]");
	assert_true(str_eq_c(hook_says(w, "agent"), "a"));
	assert_true(str_eq_c(hook_says(w, "result"), "failed"));
	assert_int_equal(actuation_status_count_failed(w->registry, STR("a")),
	    1);
	assert_int_equal(actuation_status_count_failed(w->registry, STR("b")),
	    0);
	hooks(w, "a", S(2), "[{\"key\":\"k\",\"result\":\"ok\"}]");
	assert_int_equal(actuation_status_count_failed(w->registry, STR("a")),
	    0);
}

static void
the_hook_of_who_lost_the_lease_counts_no_more(void **state)
{
	struct world *w = *state;

	hooks(w, "b", S(1), "[{\"key\":\"k\",\"result\":\"ok\",\"token\":9}]");
	hooks(w, "a", S(2), "[{\"key\":\"k\",\"result\":\"hangs\",\"token\":7}]");
	assert_true(str_eq_c(hook_says(w, "agent"), "b"));
	/* Nobody was given that one. */
	hooks(w, "x", S(3), "[{\"key\":\"k\",\"result\":\"ok\","
	    "\"token\":4611686018427387904},{\"key\":\"new\","
	    "\"result\":\"ok\",\"token\":101}]");
	assert_true(str_eq_c(hook_says(w, "agent"), "b"));
	assert_int_equal(w->registry->actuations.n, 1);
}

static void
hooks_that_are_no_more_told_of_are_forgotten(void **state)
{
	struct world *w = *state;

	hooks(w, "a", S(100), "[{\"key\":\"k\",\"result\":\"failed\"}]");
	actuation_status_expire(w->registry, S(220));
	assert_int_equal(w->registry->actuations.n, 1);
	actuation_status_expire(w->registry, S(221));
	assert_int_equal(w->registry->actuations.n, 0);
	assert_int_equal(actuation_status_count_failed(w->registry, STR("a")),
	    0);
}

static void
what_is_no_hook_is_not_kept(void **state)
{
	struct world *w = *state;
	char *long_text = arena_zalloc(w->arena, (20 << 10) + 1);

	memset(long_text, 'x', 20 << 10);
	hooks(w, "a", S(1), "[1, {}, {\"key\":\"\"}, \"k\"]");
	hooks(w, "a", S(1), "{\"key\":\"k\"}");
	hooks(w, "a", S(1), arena_printf(w->arena, "[{\"key\":\"k\","
	    "\"text\":\"%s\"},{\"key\":\"%s\"}]", long_text, long_text));
	assert_int_equal(w->registry->actuations.n, 0);
}

/* -- what they opened for themselves ------------------------------------------------- */

static void
owns(struct world *w, const char *agent, int64_t now_ns, const char *list)
{
	struct wire_report said;

	wire_report_read(json(w->arena, "{\"agent\":\"%s\",\"own\":%s}",
	    agent, list), &said);
	local_breakers_update(w->registry, &said, now_ns);
}

static uint32_t
n_own(struct world *w, const char *key)
{
	return local_breakers_get(w->registry, w->arena, str_from_c(key)).len;
}

static void
the_newest_list_of_each_agent_counts(void **state)
{
	struct world *w = *state;

	owns(w, "a", S(1), "[{\"key\":\"k\"},{\"key\":\"l\"}]");
	owns(w, "b", S(1), "[{\"key\":\"k\"}]");
	assert_int_equal(n_own(w, "k"), 2);
	owns(w, "a", S(2), "[{\"key\":\"l\"}]");
	assert_int_equal(n_own(w, "k"), 1);
	assert_int_equal(n_own(w, "l"), 1);
	owns(w, "b", S(2), "null"); /* nothing new */
	assert_int_equal(n_own(w, "k"), 1);
	owns(w, "b", S(2), "[]"); /* all closed */
	assert_int_equal(n_own(w, "k"), 0);
}

static void
lists_that_are_not_told_again_are_forgotten(void **state)
{
	struct world *w = *state;

	owns(w, "a", S(100), "[{\"key\":\"k\"}]");
	local_breakers_expire(w->registry, S(130));
	assert_int_equal(n_own(w, "k"), 1);
	local_breakers_expire(w->registry, S(131));
	assert_int_equal(n_own(w, "k"), 0);
}

#define WITH_WORLD(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_WORLD(who_is_silent_is_forgotten),
		WITH_WORLD(an_agent_reports_so_often_and_no_more),
		WITH_WORLD(there_is_always_room_for_who_speaks_now),
		WITH_WORLD(two_processes_with_one_id_are_told),
		WITH_WORLD(restarts_are_no_twins),
		WITH_WORLD(turns_that_lie_far_apart_are_no_twins),
		WITH_WORLD(a_twin_that_is_forgotten_leaves_no_metric),
		WITH_WORLD(how_a_hook_went_is_told_with_its_agent),
		WITH_WORLD(the_hook_of_who_lost_the_lease_counts_no_more),
		WITH_WORLD(hooks_that_are_no_more_told_of_are_forgotten),
		WITH_WORLD(what_is_no_hook_is_not_kept),
		WITH_WORLD(the_newest_list_of_each_agent_counts),
		WITH_WORLD(lists_that_are_not_told_again_are_forgotten),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
