/* One circuit for each instance of a service, with the real engine. */
#include "circuit.h"

#define EACH(settings) \
	"{\"key\": \"" KEY "\", \"revision\": 3, \"state\": \"closed\"," \
	" \"mode\": \"auto\", \"since\": 1600000000000000000, \"opens\": 0," \
	" \"open_until\": 0, \"generation\": 0," \
	" \"spec\": {\"each\": \"instance\", \"min_volume\": 50," \
	" \"settings\": {" settings "}}}"

enum { INSTANCES = 7, AGENTS = 4 };

static unsigned gone = INSTANCES; /* the instance that nobody calls; none */

static struct value
instance(struct world *w, unsigned i)
{
	return world_get(world_get(w->row, "instances"),
	    arena_printf(w->arena, "i-%u", i));
}

static const char *
instance_state(struct world *w, unsigned i)
{
	struct value v = instance(w, i);

	return value_defined(v) ? world_text(w, v, "state") : "closed";
}

/* One second of calls, ten of each agent to each instance that is not open; of
 * those to instance `i` so many fail. Probes are told as their own. */
static void
called(struct world *w, const uint64_t failed[INSTANCES])
{
	struct signal_watch watch = { .key = STR(KEY), .windows_s = { 30 },
		.n_windows = 1, .by_instance = true };

	fleet_watch_begin(w->fleet);
	fleet_watch(w->fleet, &watch);
	fleet_watch_end(w->fleet);
	for (unsigned i = 0; i < INSTANCES * AGENTS; i++) {
		unsigned to = i / AGENTS;
		const char *state = instance_state(w, to);
		bool half = strcmp(state, "half_open") == 0;
		uint64_t n = strcmp(state, "closed") == 0 ? 10 : half ? 2 : 0;
		uint64_t bad = MIN(failed[to], n);

		if (to == gone)
			continue;
		world_report(w, arena_printf(w->arena, "a%u", i % AGENTS),
		    &(struct signal_bucket){ .key = STR(KEY),
		    .instance = str_from_c(arena_printf(w->arena, "i-%u",
		    to)), .start_s = world_now(w) - 1, .sums = {
		    .requests = n, .errors = bad, .rejected = 10 - n },
		    .probe_generation = half ? SIGNAL_INSTANCE + (uint64_t)
		    world_int(instance(w, to), "generation") : 0,
		    .probes_ok = half ? n - bad : 0,
		    .probes_failed = half ? bad : 0 });
	}
	world_circuit(w);
}

static unsigned
count_open(struct world *w)
{
	unsigned n = 0;

	for (unsigned i = 0; i < INSTANCES; i++)
		n += strcmp(instance_state(w, i), "closed") != 0;
	return n;
}

static void
one_that_is_worse_than_the_others_is_left_out(void **state)
{
	const uint64_t bad[INSTANCES] = { [3] = 10 }, well[INSTANCES] = { 0 };
	struct world w;
	int i;

	UNUSED(state);
	circuit_world(&w, BY_ERRORS, EACH(""));
	for (i = 0; i < 20 && count_open(&w) == 0; i++)
		called(&w, bad);
	assert_string_equal(instance_state(&w, 3), "open");
	assert_in_range(i, 1, 5);
	assert_non_null(strstr(world_text(&w, w.row, "reason"),
	    "instance i-3: "));
	/* The service has 14 % of failures, and no trouble of its own. */
	for (i = 0; i < 60; i++) {
		called(&w, bad);
		assert_string_equal(state_of(&w), "closed");
		assert_int_equal(count_open(&w), 1);
	}
	for (i = 0; i < 60 && count_open(&w) != 0; i++)
		called(&w, well);
	assert_int_equal(count_open(&w), 0);
	assert_string_equal(state_of(&w), "closed");
	world_fini(&w);
}

static void
no_more_than_a_third_are_left_out(void **state)
{
	const uint64_t bad[INSTANCES] = { 6, 7, 8 };
	struct world w;

	UNUSED(state);
	circuit_world(&w, BY_ERRORS, EACH("\"max_open_percent\": 30"));
	for (int i = 0; i < 10; i++) {
		called(&w, bad);
		assert_in_range(count_open(&w), 0, 2);
		assert_string_equal(state_of(&w), "closed");
	}
	/* The worst two. */
	assert_string_equal(instance_state(&w, 0), "closed");
	world_fini(&w);
}

/* There are too many to leave them all out. That is said, and the others go on: the
 * service's own circuit would deny them as well. */
static void
where_half_are_bad_the_others_are_called(void **state)
{
	const uint64_t bad[INSTANCES] = { 10, 0, 10, 0, 10, 0, 10 };
	struct world w;
	unsigned told = 0, held = 0;

	UNUSED(state);
	circuit_world(&w, BY_ERRORS, EACH(""));
	for (int i = 0; i < 120; i++) {
		called(&w, bad);
		held += strcmp(world_text(&w, world_get(w.row, "status"),
		    "held"), "max_open") == 0;
		told += !w.result.quiet && strstr(world_text(&w, w.row,
		    "reason"), "enough of them are open") != NULL;
		assert_string_equal(state_of(&w), "closed");
		assert_in_range(count_open(&w), i < 5 ? 0 : 2, 2);
		for (unsigned k = 1; k < INSTANCES; k += 2)
			assert_string_equal(instance_state(&w, k), "closed");
	}
	assert_in_range(held, 110, 120);
	assert_in_range(told, 1, 2);
	world_fini(&w);
}

/* What went well before hides for some seconds who is bad. */
static void
instances_that_turn_bad_are_not_the_services_trouble(void **state)
{
	const uint64_t well[INSTANCES] = { 0 };

	UNUSED(state);
	for (unsigned n = 1; n <= 4; n++) {
		uint64_t bad[INSTANCES] = { 0 };
		struct world w;

		for (unsigned i = 0; i < n; i++)
			bad[2 * i] = 10;
		circuit_world(&w, BY_ERRORS, EACH(""));
		for (int i = 0; i < 60; i++)
			called(&w, well);
		for (int i = 0; i < 60; i++) {
			called(&w, bad);
			if (strcmp(state_of(&w), "closed") != 0)
				fail_msg("%u bad, after %d s: %s", n, i,
				    world_text(&w, w.row, "reason"));
		}
		assert_int_equal(count_open(&w), MIN(n, 2));
		world_fini(&w);
	}
}

/* It was open when the last one called it, and would be for ever. */
static void
who_is_not_called_any_more_is_forgotten(void **state)
{
	const uint64_t bad[INSTANCES] = { [3] = 10 };
	struct world w;
	int i;

	UNUSED(state);
	circuit_world(&w, BY_ERRORS, EACH(""));
	for (i = 0; i < SIGNAL_SEEN_S; i++)
		called(&w, bad);
	assert_int_equal(count_open(&w), 1);
	gone = 3;
	for (i = 0; value_defined(instance(&w, 3)); i++) {
		assert_in_range(i, 0, SIGNAL_SEEN_S + 60);
		called(&w, bad);
	}
	gone = INSTANCES;
	assert_in_range(i, SIGNAL_SEEN_S - 60, SIGNAL_SEEN_S + 60);
	assert_non_null(strstr(world_text(&w, w.row, "reason"),
	    "instance i-3: nobody calls it any more"));
	called(&w, (const uint64_t[INSTANCES]){ 0 });
	assert_false(value_defined(world_get(world_get(w.row, "memory"),
	    "instances")));
	world_fini(&w);
}

/* It is the service's own trouble, and what instances do to it is none. */
static void
where_all_fail_no_instance_is_left_out(void **state)
{
	const uint64_t bad[INSTANCES] = { 9, 10, 9, 10, 9, 10, 9 };
	struct world w;
	int i;

	UNUSED(state);
	circuit_world(&w, BY_ERRORS, EACH(""));
	for (i = 0; i < 30 && strcmp(state_of(&w), "closed") == 0; i++) {
		called(&w, bad);
		assert_int_equal(count_open(&w), 0);
	}
	assert_string_equal(state_of(&w), "open");
	world_fini(&w);
}

/* Half of the calls fail however few pass: it is half open, and denies nothing. */
static void
a_service_that_denying_does_not_help_leaves_the_worst_out(void **state)
{
	const uint64_t bad[INSTANCES] = { 5, 5, 5, 10, 5, 5, 5 };
	struct world w;

	UNUSED(state);
	circuit_world(&w, BY_ERRORS, "{\"key\": \"" KEY "\", \"revision\": 3,"
	    " \"state\": \"half_open\", \"mode\": \"auto\","
	    " \"since\": 1699999990000000000, \"generation\": 5,"
	    " \"permits\": {\"share\": 100}, \"memory\": {\"format\": 3,"
	    " \"stage\": 4, \"share\": 100, \"was\": 0.5, \"base\": 0.5,"
	    " \"again\": 1700000600000000000, \"word\":"
	    " 1699999990000000000}, \"spec\": {\"each\": \"instance\","
	    " \"min_volume\": 50}}");
	for (int i = 0; i < 20; i++) {
		called(&w, bad);
		assert_string_equal(state_of(&w), "half_open");
	}
	assert_int_equal(count_open(&w), 1);
	assert_string_not_equal(instance_state(&w, 3), "closed");
	world_fini(&w);
}

static void
those_that_are_left_out_come_back_when_the_service_fails(void **state)
{
	const uint64_t one[INSTANCES] = { [3] = 10 };
	const uint64_t bad[INSTANCES] = { 9, 9, 9, 9, 9, 9, 9 };
	struct world w;

	UNUSED(state);
	circuit_world(&w, BY_ERRORS, EACH(""));
	for (int i = 0; i < 20 && count_open(&w) == 0; i++)
		called(&w, one);
	assert_int_equal(count_open(&w), 1);
	for (int i = 0; i < 60 && strcmp(state_of(&w), "closed") == 0; i++)
		called(&w, bad);
	assert_string_not_equal(state_of(&w), "closed");
	assert_int_equal(count_open(&w), 0);
	world_fini(&w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(one_that_is_worse_than_the_others_is_left_out),
		cmocka_unit_test(no_more_than_a_third_are_left_out),
		cmocka_unit_test(where_half_are_bad_the_others_are_called),
		cmocka_unit_test(
		    instances_that_turn_bad_are_not_the_services_trouble),
		cmocka_unit_test(who_is_not_called_any_more_is_forgotten),
		cmocka_unit_test(where_all_fail_no_instance_is_left_out),
		cmocka_unit_test(
		    a_service_that_denying_does_not_help_leaves_the_worst_out),
		cmocka_unit_test(
		    those_that_are_left_out_come_back_when_the_service_fails),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
