/* Tests the estimate of a controller's clock. The agent's monotonic clock starts at WALL. */
#include "agent/sync/clock_offset.h"
#include "unit/harness.h"

#define MS(n) ((int64_t)(n) * NS_PER_MS)
#define WALL MS(1700000000000)

TEST(delay_in_either_direction_is_no_skew)
{
	struct clock_offset offset = { .ns = WALL };

	for (int upstream_ms = 0; upstream_ms <= 60000; upstream_ms += 20000) {
		clock_offset_update(&offset, 0, WALL + MS(upstream_ms), MS(60000));
		assert_int_equal(clock_offset_skew_s(&offset, WALL, 0), 0);
	}
}

TEST(measured_skew_survives_a_delay_and_follows_a_step)
{
	for (int skew_s = -300; skew_s <= 300; skew_s += 600) {
		struct clock_offset offset = { .ns = WALL + MS(1000 * skew_s) };

		clock_offset_update(&offset, 0, WALL + MS(5), MS(10));
		clock_offset_update(&offset, 0, WALL + MS(59000), MS(60000));
		assert_int_equal(clock_offset_skew_s(&offset, WALL + MS(1000 * skew_s), 0), skew_s);
		assert_int_equal(clock_offset_skew_s(&offset, WALL, 0), 0);
	}
}

TEST(skew_of_half_a_second_does_not_flap)
{
	struct clock_offset offset = { .ns = WALL };

	assert_int_equal(clock_offset_skew_s(&offset, WALL + MS(600), 0), 0);
	assert_int_equal(clock_offset_skew_s(&offset, WALL + MS(800), 0), 1);
	assert_int_equal(clock_offset_skew_s(&offset, WALL + MS(400), 0), 1);
}
