/* Tests that the lanes of the operator's work queue take turns. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/operator/fair_queue.h"

static void
long_lane_does_not_delay_another(void **state)
{
	struct fair_item noisy[4] = { 0 }, quiet = { 0 };
	struct fair_queue queue;

	UNUSED(state);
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

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(long_lane_does_not_delay_another) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
