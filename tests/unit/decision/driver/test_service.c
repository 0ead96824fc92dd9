/* Tests of the shared service models. */
#include "base/rng.h"
#include "decision/driver/service.h"
#include "unit/harness.h"

/* The reference keeps a start time for each replica, and removes the newest first. */
TEST(each_replica_is_ready_after_its_own_startup)
{
	enum { REPLICAS = 20 };
	struct rng rng;

	rng_seed(&rng, 1);
	for (int64_t startup = 0; startup < 100; startup += 3) {
		struct replica_set set = { .size = 5, .ready = 5 };
		int64_t ready_at[REPLICAS] = { 0 };

		for (int64_t now = 0; now < 500; now += (int64_t)rng_below(&rng, 3)) {
			uint32_t size = (set.size + REPLICAS - 2 + (uint32_t)rng_below(&rng, 5)) %
			    REPLICAS,
				 ready = 0;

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

TEST(range_covers_only_the_startup_time)
{
	struct replica_set set = { .size = 1, .ready = 1 };

	replica_set_resize(&set, 9, 10, 60);
	replica_set_resize(&set, 4, 20, 60);
	assert_int_equal(replica_set_range(&set, 9).low, 1);
	assert_int_equal(replica_set_range(&set, 10).low, 4);
	assert_int_equal(replica_set_range(&set, 19).high, 9);
	replica_set_resize(&set, 4, 80, 60);
	assert_int_equal(replica_set_range(&set, 0).high, 4);
	replica_set_fini(&set);
}

TEST(overload_without_a_backlog_is_dropped_at_once)
{
	struct fluid_service service = {
		.step_s = 5, .capacity = 8, .idle_min = 0.125, .replicas = { 2, 2 }
	};
	struct fluid_step step = fluid_service_step(&service, 20, 1);

	assert_true(step.served == 16 && step.dropped == 4 && step.cpu == 1);
	assert_true(step.backlog_s == 0 && step.response_s == 1);
	step = fluid_service_step(&service, 8, 1);
	assert_true(step.served == 8 && step.dropped == 0 && step.cpu == 0.5);
	assert_true(step.response_s == 0.25);
}

TEST(every_request_is_served_dropped_or_queued)
{
	struct fluid_service service = { .step_s = 5,
		.startup_s = 30,
		.capacity = 50,
		.backlog_max_s = 3,
		.idle_min = 0.02,
		.replicas = { 4, 4 } };
	double queued = 0;
	struct rng rng;

	rng_seed(&rng, 1);
	for (int i = 0; i < 1000; i++) {
		struct fluid_step step = fluid_service_step(&service, 200 * rng_double(&rng), 1);

		queued += (step.offered - step.served - step.dropped) * 5;
		assert_float_equal(queued, service.backlog, 1e-3);
		assert_true(step.ready >= 1 && step.served <= step.ready * 50 + 1e-9);
		assert_true(service.backlog <= step.ready * 50 * 3);
		fluid_service_resize(&service, (unsigned)rng_below(&rng, 8));
	}
	replica_set_fini(&service.replicas);
}
