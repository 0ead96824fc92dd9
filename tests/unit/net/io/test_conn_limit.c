/* Who may stay at a listener. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "net/io/conn_limit.h"

static void
strangers_go_in_the_order_they_came_and_the_silent_first(void **state)
{
	struct places places = { .strangers_max = 2 };
	struct place p[4] = { 0 };

	UNUSED(state);
	place_join(&places, &p[0], STR("a"));
	place_join(&places, &p[1], STR("a"));
	assert_null(places_crowded(&places, &p[1]));
	p[0].heard = true;
	place_join(&places, &p[2], STR("a"));
	assert_ptr_equal(places_crowded(&places, &p[2]), &p[1]);
	p[1].heard = true;
	assert_ptr_equal(places_crowded(&places, &p[2]), &p[0]);
	place_keep(&places, &p[0]); /* its owner knows it */
	assert_null(places_crowded(&places, &p[2]));
	for (int i = 0; i < 4; i++)
		place_leave(&places, &p[i]);
	assert_int_equal(places.n_all + places.n_strangers, 0);
	places_fini(&places);
}

static void
where_all_are_known_the_new_one_goes(void **state)
{
	struct places places = { .strangers_max = 9, .all_max = 2 };
	struct place p[3] = { 0 };

	UNUSED(state);
	for (int i = 0; i < 3; i++) {
		place_join(&places, &p[i], STR("a"));
		if (i < 2)
			place_keep(&places, &p[i]);
	}
	assert_ptr_equal(places_crowded(&places, &p[2]), &p[2]);
	for (int i = 0; i < 3; i++)
		place_leave(&places, &p[i]);
	places_fini(&places);
}

/* Whoever floods has the places of its own machine alone. */
static void
no_machine_has_all_places(void **state)
{
	struct places places = { .strangers_max = 9, .all_max = 9,
		.host_max = 2 };
	struct place p[4] = { 0 };

	UNUSED(state);
	place_join(&places, &p[0], STR("b"));
	place_join(&places, &p[1], STR("a"));
	place_join(&places, &p[2], STR("a"));
	place_join(&places, &p[3], STR("a"));
	assert_ptr_equal(places_crowded(&places, &p[3]), &p[1]);
	assert_null(places_crowded(&places, &p[0]));
	for (int i = 0; i < 4; i++)
		place_leave(&places, &p[i]);
	places_fini(&places);
}

static void
what_is_not_whole_is_counted(void **state)
{
	struct places places = { 0 };
	struct place p[2] = { 0 };

	UNUSED(state);
	place_join(&places, &p[0], STR("a"));
	place_join(&places, &p[1], STR("a"));
	place_holds(&places, &p[0], 100);
	place_holds(&places, &p[1], 50);
	place_holds(&places, &p[0], 10);
	assert_int_equal(places.partial, 60);
	place_leave(&places, &p[1]);
	assert_int_equal(places.partial, 10);
	place_leave(&places, &p[0]);
	places_fini(&places);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
		    strangers_go_in_the_order_they_came_and_the_silent_first),
		cmocka_unit_test(where_all_are_known_the_new_one_goes),
		cmocka_unit_test(no_machine_has_all_places),
		cmocka_unit_test(what_is_not_whole_is_counted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
