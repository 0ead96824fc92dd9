/* Tests connection limits and the eviction order. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "net/io/conn_limit.h"

static void
eviction_prefers_silent_then_oldest(void **state)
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
	place_keep(&places, &p[0]); /* now exempt from eviction */
	assert_null(places_crowded(&places, &p[2]));
	for (int i = 0; i < 4; i++)
		place_leave(&places, &p[i]);
	assert_int_equal(places.n_all + places.n_strangers, 0);
	places_fini(&places);
}

static void
new_connection_loses_to_authenticated_ones(void **state)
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

/* A flooding host can only evict its own connections. */
static void
host_over_its_share_evicts_its_own(void **state)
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
partial_bytes_are_summed(void **state)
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
		    eviction_prefers_silent_then_oldest),
		cmocka_unit_test(new_connection_loses_to_authenticated_ones),
		cmocka_unit_test(host_over_its_share_evicts_its_own),
		cmocka_unit_test(partial_bytes_are_summed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
