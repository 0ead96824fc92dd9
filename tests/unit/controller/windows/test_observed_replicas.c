/* How many replicas targets have, as agents say it. */
#include "unit/controller/common.h"
#include "controller/windows/observed_replicas.h"

#define PAY STR("eu/shop/deployment/pay")
#define T(s) ((int64_t)(s)*NS_PER_S)

struct world {
	struct arena *arena;
	struct map map;
	const char *holder; /* NULL = whoever says so */
	uint64_t token; /* of the lease; 0 = whichever is named */
	unsigned asked; /* how often it was asked who that is */
};

static int
setup(void **state)
{
	struct world *w = mem_zalloc(sizeof(*w));

	w->arena = arena_new();
	*state = w;
	return 0;
}

static int
teardown(void **state)
{
	struct world *w = *state;
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&w->map, &i)) != NULL;) {
		struct observed_replicas *seen = e->data;

		mem_free(seen->key);
		mem_free(seen);
	}
	map_fini(&w->map);
	arena_free(w->arena);
	mem_free(w);
	return 0;
}

static bool
holds(void *arg, struct str key, struct str agent, uint64_t token)
{
	struct world *w = arg;

	UNUSED(key);
	w->asked++;
	return (w->holder == NULL || str_eq_c(agent, w->holder)) &&
	    (w->token == 0 || w->token == token);
}

static void
take(struct world *w, const char *agent, struct value list, int64_t wall_ns)
{
	observed_replicas_update(&w->map, str_from_c(agent), list, wall_ns,
	    holds, w);
}

/* A report of PAY, with these fields. */
static struct pipeline_observed
says(struct world *w, int64_t at_s, const char *fields)
{
	take(w, "n1", json(w->arena, "[{\"key\":\"eu/shop/deployment/"
	    "pay\",%s}]", fields), T(at_s));
	return observed_replicas_get(&w->map, PAY);
}

static void
nobody_knows_what_was_never_said(void **state)
{
	struct world *w = *state;

	assert_false(observed_replicas_get(&w->map, PAY).known);
	take(w, "n1", json(w->arena, "[7, {}, {\"key\":\"\"}, "
	    "{\"key\":5}]"), T(1));
	take(w, "n1", json(w->arena, "{\"key\":\"a\"}"), T(1));
	take(w, "n1", VALUE_UNDEF, T(1));
	assert_int_equal(w->map.n, 0);
}

static void
the_newest_word_counts(void **state)
{
	struct world *w = *state;
	struct pipeline_observed o = says(w, 10, "\"replicas\":3");

	assert_true(o.known && !o.ready_known);
	assert_int_equal(o.replicas, 3);
	o = says(w, 20, "\"replicas\":4,\"ready\":2");
	assert_int_equal(o.replicas, 4);
	assert_true(o.ready_known);
	assert_int_equal(o.ready, 2);
	assert_int_equal(o.at_ns, T(20));
}

static void
since_when_is_known_from_the_first_change_on(void **state)
{
	struct world *w = *state;

	assert_int_equal(says(w, 10, "\"replicas\":3").since_ns, 0);
	assert_int_equal(says(w, 20, "\"replicas\":3").since_ns, 0);
	assert_int_equal(says(w, 30, "\"replicas\":4").since_ns, T(30));
	assert_int_equal(says(w, 40, "\"replicas\":4").since_ns, T(30));
	assert_int_equal(says(w, 50, "\"replicas\":4,\"ready\":3").since_ns,
	    T(50));
}

static void
who_lost_the_lease_counts_no_more(void **state)
{
	struct world *w = *state;

	says(w, 10, "\"replicas\":3,\"token\":7");
	w->token = 9;
	says(w, 11, "\"replicas\":5,\"token\":9");
	assert_int_equal(says(w, 12, "\"replicas\":3,\"token\":7").replicas, 5);
	assert_int_equal(says(w, 13, "\"replicas\":6,\"token\":9").replicas, 6);
	w->token = 0; /* the actuator has a name now, and no lease */
	assert_int_equal(says(w, 14, "\"replicas\":2").replicas, 2);
}

static void
only_who_sets_the_target_is_believed(void **state)
{
	struct world *w = *state;
	struct value nine = json(w->arena, "[{\"key\":\"eu/shop/deployment/"
	    "pay\",\"replicas\":9,\"token\":4611686018427387904}]");

	w->holder = "n1";
	take(w, "x", nine, T(9)); /* before anybody */
	assert_false(observed_replicas_get(&w->map, PAY).known);
	assert_int_equal(says(w, 10, "\"replicas\":3").replicas, 3);
	take(w, "x", nine, T(11));
	assert_int_equal(says(w, 12, "\"replicas\":4").replicas, 4);
	assert_int_equal(w->asked, 3); /* n1 once, as it is known */
	w->holder = "n2";
	assert_int_equal(says(w, 13, "\"replicas\":5").replicas, 5);
	assert_int_equal(says(w, 23, "\"replicas\":6").replicas, 5);
}

static void
numbers_that_cannot_be_are_held_in_bounds(void **state)
{
	struct world *w = *state;
	struct pipeline_observed o = says(w, 10,
	    "\"replicas\":99999999999,\"ready\":999999999999");

	assert_int_equal(o.replicas, UINT32_MAX);
	assert_int_equal(o.ready, UINT32_MAX);
	o = says(w, 11, "\"replicas\":2,\"ready\":5");
	assert_int_equal(o.ready, 2);
}

static void
targets_of_which_nobody_tells_are_forgotten(void **state)
{
	struct world *w = *state;

	says(w, 10, "\"replicas\":3");
	observed_replicas_expire(&w->map, T(10 + OBSERVED_TTL_S));
	assert_true(observed_replicas_get(&w->map, PAY).known);
	observed_replicas_expire(&w->map, T(11 + OBSERVED_TTL_S));
	assert_false(observed_replicas_get(&w->map, PAY).known);
}

/* Targets come and go, and a stranger may tell of thousands. */
static void
when_there_are_too_many_those_that_are_known_stay_right(void **state)
{
	struct world *w = *state;

	says(w, 10, "\"replicas\":3");
	for (int i = 0; i < OBSERVED_MAX + 5; i++) {
		take(w, "n1", json(w->arena, "[{\"key\":\"k%d\"}]", i), T(10));
		if (i % 1000 == 0)
			arena_reset(w->arena);
	}
	assert_int_equal(w->map.n, OBSERVED_MAX);
	take(w, "n1", json(w->arena, "[{\"key\":\"one more\"},"
	    "{\"key\":\"eu/shop/deployment/pay\",\"replicas\":4}]"), T(11));
	assert_int_equal(observed_replicas_get(&w->map, PAY).replicas, 4);
	observed_replicas_expire(&w->map, T(11 + OBSERVED_TTL_S));
	assert_int_equal(w->map.n, 1);
}

#define WITH_WORLD(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_WORLD(nobody_knows_what_was_never_said),
		WITH_WORLD(the_newest_word_counts),
		WITH_WORLD(since_when_is_known_from_the_first_change_on),
		WITH_WORLD(who_lost_the_lease_counts_no_more),
		WITH_WORLD(only_who_sets_the_target_is_believed),
		WITH_WORLD(targets_of_which_nobody_tells_are_forgotten),
		WITH_WORLD(
		    when_there_are_too_many_those_that_are_known_stay_right),
		WITH_WORLD(numbers_that_cannot_be_are_held_in_bounds),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
