/* Tests of the simulated service's capacity and overload behavior. */
#include "fixture.h"

enum { SLOT_MS = SIM_SLOT_MS };

struct served {
	unsigned succeeded, refused;
	int64_t longest_ms;
};

/* Sends `each` calls in every slot between two times. */
static struct served
serve(struct service *service, int64_t from_ms, int64_t to_ms, unsigned each)
{
	struct served ret = { 0 };
	struct rng rng;

	rng_seed(&rng, 1);
	for (int64_t now = from_ms; now < to_ms; now += SLOT_MS) {
		service_advance(service, now);
		for (unsigned i = 0; i < each; i++) {
			struct call call = { 0 };
			int64_t ms;
			bool succeeded;

			service_pick(service, &call, 0);
			succeeded = service_serve(service, &call, &rng, &ms);
			ret.succeeded += succeeded;
			ret.refused += !succeeded;
			ret.longest_ms = MAX(ret.longest_ms, succeeded ? ms : 0);
		}
	}
	return ret;
}

TEST(load_below_capacity_is_served_immediately)
{
	struct arena *arena = arena_new();
	/* 100 calls/s against a capacity of 140. */
	struct sim_scenario s = scenario_of(arena, "instances: 7, capacity: 20");
	struct service *service = service_new(&s);
	struct served served = serve(service, 0, 60000, 1);

	assert_int_equal(served.succeeded, 6000);
	assert_true(served.longest_ms < 500);
	assert_float_equal(service_take_utilization(service), 100.0 / 140, 0.02);
	/* No work remains a second later. */
	service_advance(service, 61000);
	assert_true(service_take_utilization(service) < 0.1);
	service_advance(service, 62000);
	assert_true(service_take_utilization(service) == 0);
	assert_true(service_capacity(service) > 139.9 && service_capacity(service) < 140.1);
	service_free(service);
	arena_free(arena);
}

TEST(overload_queues_and_then_rejects)
{
	struct arena *arena = arena_new();
	/* Twice the capacity. */
	struct sim_scenario s = scenario_of(arena,
	    "instances: 5, capacity: 10, max_queue_time: 2s");
	struct service *service = service_new(&s);
	struct served served = serve(service, 0, 60000, 1);

	/* The capacity, plus the final queue. */
	assert_in_range(served.succeeded, 2950, 3250);
	assert_in_range(served.longest_ms, 2000, 2400);
	/* Work for timed-out calls is still done. */
	served = serve(service, 60000, 60010, 1);
	assert_true(served.refused == 1 || served.longest_ms > 1500);
	served = serve(service, 70000, 70010, 1);
	assert_true(served.longest_ms < 200);
	service_free(service);
	arena_free(arena);
}

TEST(new_instances_serve_after_their_start)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena, "instances: 2, startup: 30s");
	struct service *service = service_new(&s);

	service_advance(service, 0);
	service_set_desired(service, 5);
	service_advance(service, 10);
	assert_int_equal(service_replicas(service)->size, 5);
	assert_int_equal(service_replicas(service)->ready, 2);
	/* Starting instances are removed first. */
	service_set_desired(service, 3);
	service_advance(service, 1000);
	service_set_desired(service, 4);
	service_advance(service, 2000);
	service_advance(service, 30010);
	assert_int_equal(service_replicas(service)->ready, 3);
	service_advance(service, 32000);
	assert_int_equal(service_replicas(service)->ready, 4);
	service_free(service);
	arena_free(arena);
}

TEST(an_update_adds_instances_for_as_long_as_it_lasts)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    "instances: 7, startup: 1s, events: [{from: 10s, to: 20s, surge: 0.25}]");
	struct service *service = service_new(&s);

	service_advance(service, 9990);
	assert_int_equal(service_replicas(service)->size, 7);
	service_advance(service, 10000);
	assert_int_equal(service_replicas(service)->size, 9); /* Rounded up. */
	assert_int_equal(service_replicas(service)->ready, 7);
	service_advance(service, 20000);
	assert_int_equal(service_replicas(service)->size, 7);
	service_free(service);
	arena_free(arena);
}

TEST(events_start_and_end)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    "events: ["
	    "{from: 10s, to: 20s, refuses: true, warm_up: 10s}, {from: 30s, to: 40s, fails: 1, "
	    "instance: 3}, {from: 50s, to: 60s, fails: 1, period: 4s}]");
	struct service *service = service_new(&s);

	assert_int_equal(serve(service, 9000, 10000, 1).refused, 0);
	assert_int_equal(serve(service, 10000, 20000, 1).succeeded, 0);
	/* The service restarts with a fifth of its capacity. */
	service_advance(service, 20000);
	assert_true(service_capacity(service) < 71);
	service_advance(service, 30000);
	assert_true(service_capacity(service) > 349);
	assert_in_range(serve(service, 30000, 37000, 1).refused, 99, 101);
	assert_int_equal(serve(service, 50000, 52000, 1).succeeded, 0);
	assert_int_equal(serve(service, 52000, 54000, 1).refused, 0);
	assert_int_equal(serve(service, 54000, 56000, 1).succeeded, 0);
	service_free(service);
	arena_free(arena);
}
