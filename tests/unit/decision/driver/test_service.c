/* Tests of the shared service models. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/rng.h"
#include "decision/driver/service.h"

/* The reference keeps a start time for each replica, and removes the newest first. */
static void
each_replica_is_ready_after_its_own_startup(void **state)
{
	enum { REPLICAS = 20 };
	struct rng rng;

	UNUSED(state);
	rng_seed(&rng, 1);
	for (int64_t startup = 0; startup < 100; startup += 3) {
		struct replica_set set = { .size = 5, .ready = 5 };
		int64_t ready_at[REPLICAS] = { 0 };

		for (int64_t now = 0; now < 500; now += (int64_t)rng_below(&rng, 3)) {
			uint32_t size = (set.size + REPLICAS - 2 + (uint32_t)rng_below(&rng, 5)) %
			    REPLICAS, ready = 0;

			for (uint32_t i = set.size; i < size; i++)
				ready_at[i] = now + startup;
			while (ready < size && ready_at[ready] <= now)
				ready++;
			replica_set_resize(&set, size, now, startup);
			assert_int_equal(set.ready, ready);
		}
		replica_set_fini(&set);
	}
}

static void
range_covers_only_the_startup_time(void **state)
{
	struct replica_set set = { .size = 1, .ready = 1 };

	UNUSED(state);
	replica_set_resize(&set, 9, 10, 60);
	replica_set_resize(&set, 4, 20, 60);
	assert_int_equal(replica_set_range(&set, 9).low, 1);
	assert_int_equal(replica_set_range(&set, 10).low, 4);
	assert_int_equal(replica_set_range(&set, 19).high, 9);
	replica_set_resize(&set, 4, 80, 60);
	assert_int_equal(replica_set_range(&set, 0).high, 4);
	replica_set_fini(&set);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_replica_is_ready_after_its_own_startup),
		cmocka_unit_test(range_covers_only_the_startup_time),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
