/* Tests an agent's view of its processes, and its breaker for callers without one. */
#include "decision/breaker/trip.h"
#include "unit/harness.h"

#define MS(n) ((int64_t)(n) * NS_PER_MS)
#define RECORD(trip, process, at_ms, ...) \
	trip_record(trip, process, &(struct trip_calls){ __VA_ARGS__ }, MS(at_ms))

static const struct breaker_settings settings = { .open_ms = 5000 };
static const struct trip_schedule no_outage;

static struct trip
default_trip(void)
{
	return (struct trip){ .settings = client_breaker_defaults, .may_trip = true };
}

static void
assert_counts(const struct trip *trip, int64_t at_ms, uint64_t calling, uint64_t succeeding,
    uint64_t tripped)
{
	struct metric_processes counts = trip_count_processes(trip, MS(at_ms));

	assert_int_equal(counts.calling, calling);
	assert_int_equal(counts.succeeding, succeeding);
	assert_int_equal(counts.tripped, tripped);
}

TEST(process_with_a_breaker_is_only_counted)
{
	struct trip trip = default_trip();

	RECORD(&trip, 1, 0, .ok = 1);
	assert_false(trip.has_news);
	RECORD(&trip, 2, 0, .failed = 1000, .is_tripped = true);
	assert_true(trip.has_news);
	assert_int_equal(trip.cause, TRIP_NONE);
	assert_counts(&trip, 0, 2, 1, 1);
	RECORD(&trip, 2, 9000, .rejected = 1, .is_tripped = true);
	assert_counts(&trip, 10000, 2, 0, 1);
	assert_counts(&trip, 60000, 1, 0, 0);
	trip_fini(&trip);
}

TEST(process_that_an_overload_tripped_is_no_sign_of_an_outage)
{
	struct trip trip = default_trip();

	RECORD(&trip, 1, 0, .overloaded = 5, .is_tripped = true);
	RECORD(&trip, 1, 100, .rejected = 5, .is_tripped = true);
	assert_counts(&trip, 100, 1, 0, 0);
	RECORD(&trip, 1, 300, .failed = 1, .is_tripped = true);
	assert_counts(&trip, 300, 1, 0, 1);
	trip_fini(&trip);
}

TEST(success_between_failures_outlasts_the_next_ones)
{
	struct trip trip = default_trip();

	RECORD(&trip, 1, 0, .failed = 4);
	RECORD(&trip, 1, 1000, .ok = 1);
	RECORD(&trip, 1, 2000, .failed = 9, .is_tripped = true);
	assert_counts(&trip, 5900, 1, 1, 1);
	assert_counts(&trip, 6000, 1, 0, 1);
	trip_fini(&trip);
}

TEST(many_processes_are_sampled)
{
	struct trip trip = default_trip();

	for (unsigned id = 1; id <= 1000; id++)
		RECORD(&trip, id, id, .ok = 1);
	assert_counts(&trip, 1000, TRIP_PROCESSES_MAX, TRIP_PROCESSES_MAX, 0);
	trip_fini(&trip);
}

TEST(proxy_is_probed_like_a_client_whatever_its_neighbors_see)
{
	static const int64_t probes_ms[] = { 250, 750, 1750, 3750, 7750, 12750, 17750 };
	struct trip trip = default_trip();

	RECORD(&trip, TRIP_NO_PROCESS, 0, .failed = 5);
	assert_counts(&trip, 0, 1, 0, 0);
	RECORD(&trip, TRIP_NO_PROCESS, 0, .rejected = 1);
	assert_counts(&trip, 0, 1, 0, 1);
	for (size_t i = 0; i < ARRAY_LEN(probes_ms); i++) {
		RECORD(&trip, 1, probes_ms[i], .ok = 1);
		assert_int_equal(trip_next_probe_ns(&trip), MS(probes_ms[i]));
		trip_advance(&trip, &settings, &no_outage, MS(probes_ms[i]));
		assert_int_equal(trip.breaker.generation, i + 1);
		/* Every other probe hangs. */
		RECORD(&trip, TRIP_NO_PROCESS, probes_ms[i], .failed = i % 2);
	}
	RECORD(&trip, TRIP_NO_PROCESS, 18000, .ok = 1);
	assert_int_equal(trip.breaker.state, ROW_CLOSED);
	trip_fini(&trip);
}

TEST(late_outage_does_not_stop_an_agent_whose_calls_succeed)
{
	const struct trip_schedule outage = { .since_ns = MS(2000) };
	struct trip trip = default_trip();

	RECORD(&trip, 1, 1000, .ok = 1);
	trip_advance(&trip, &settings, &outage, MS(3000));
	assert_int_equal(trip.cause, TRIP_NONE);
	trip_fini(&trip);
}

TEST(new_schedule_has_no_missed_turns)
{
	struct trip_schedule schedule = { .since_ns = MS(1000), .cycle_ns = MS(35000) };
	struct trip trip = default_trip();

	for (int64_t at_ms = 1000; at_ms < 9000; at_ms += 250) {
		trip_advance(&trip, &settings, &schedule, MS(at_ms));
		RECORD(&trip, 1, at_ms, .failed = 1);
	}
	assert_int_equal(trip.breaker.generation, 3);
	assert_int_equal(trip_next_probe_ns(&trip), INT64_MAX);
	schedule.first_ns = MS(70000);
	trip_advance(&trip, &settings, &schedule, MS(63000));
	assert_int_equal(trip.breaker.state, ROW_OPEN);
	assert_int_equal(trip_next_probe_ns(&trip), schedule.first_ns);
	trip_fini(&trip);
}

TEST(random_failures_rarely_trip)
{
	unsigned trips = 0;

	/* Each run is ten minutes at 10 calls/s. A fixed threshold trips 37 times in each. */
	for (uint64_t run = 0; run < 100; run++) {
		struct trip trip = default_trip();

		for (uint64_t i = 0; i < 6000; i++) {
			bool failed = rng_mix(run * 6000 + i) % 100 < 40;
			bool was_closed = trip.cause == TRIP_NONE;

			RECORD(&trip, TRIP_NO_PROCESS, 0, .ok = !failed, .failed = failed);
			trips += was_closed && trip.cause != TRIP_NONE;
		}
		trip_fini(&trip);
	}
	assert_in_range(trips, 0, 10);
}
