/* Tests that the lanes of a fair queue take turns. */
#include "base/fair_queue.h"
#include "unit/harness.h"

TEST(long_lane_does_not_delay_another)
{
	struct fair_item noisy[4] = { 0 }, quiet = { 0 };
	struct fair_queue queue;

	fair_queue_init(&queue);
	for (size_t i = 0; i < 2 * ARRAY_LEN(noisy); i++)
		fair_queue_push(&queue, STR("noisy"), &noisy[i % ARRAY_LEN(noisy)]);
	fair_queue_push(&queue, STR(""), &quiet);
	fair_queue_remove(&queue, &noisy[2]);
	assert_ptr_equal(fair_queue_pop(&queue), &noisy[0]);
	assert_ptr_equal(fair_queue_pop(&queue), &quiet);
	assert_ptr_equal(fair_queue_pop(&queue), &noisy[1]);
	assert_ptr_equal(fair_queue_pop(&queue), &noisy[3]);
	assert_null(fair_queue_pop(&queue));
	fair_queue_fini(&queue);
}

TEST(free_slot_goes_to_the_lane_with_the_fewest_running)
{
	struct fair_item slow[4] = { 0 }, fast[3] = { 0 };
	struct fair_queue queue;

	fair_queue_init(&queue);
	for (size_t i = 0; i < ARRAY_LEN(slow); i++)
		fair_queue_push(&queue, STR("slow"), &slow[i]);
	assert_ptr_equal(fair_queue_start(&queue, 2), &slow[0]);
	assert_ptr_equal(fair_queue_start(&queue, 2), &slow[1]);
	assert_null(fair_queue_start(&queue, 2));
	for (size_t i = 0; i < ARRAY_LEN(fast); i++)
		fair_queue_push(&queue, STR("fast"), &fast[i]);
	for (size_t i = 0; i < ARRAY_LEN(fast); i++) {
		assert_ptr_equal(fair_queue_start(&queue, 3), &fast[i]);
		fair_queue_remove(&queue, &fast[i]);
	}
	fair_queue_remove(&queue, &slow[0]);
	assert_ptr_equal(fair_queue_start(&queue, 2), &slow[2]);
	for (size_t i = 0; i < ARRAY_LEN(slow); i++)
		fair_queue_remove(&queue, &slow[i]);
	fair_queue_fini(&queue);
}
