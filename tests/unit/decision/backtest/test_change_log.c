/* Tests of the backtest's change log. */
#include "decision/backtest/change_log.h"
#include "unit/harness.h"

#define T0 INT64_C(1700000000)

static void
add(struct change_log *changes, const struct change *change)
{
	struct diag diag = { 0 };

	assert_int_equal(change_log_add(changes, change, &diag), OK);
}

static struct change
next(struct change_log *changes, int64_t until_s)
{
	struct change change;

	assert_true(change_log_next(changes, until_s, &change));
	return change;
}

TEST(changes_are_returned_in_time_order)
{
	struct change_log changes = { 0 };
	struct change change;

	assert_false(change_log_next(&changes, INT64_MAX, &change));
	add(&changes, &(struct change){ .tick_s = T0, .target = 7, .number = UINT32_MAX });
	add(&changes,
	    &(struct change){ .tick_s = T0 + 60,
		.kind = CHANGE_QUERIED,
		.target = 19999,
		.queried = STR("abc") });
	/* This change is out of order. */
	add(&changes,
	    &(struct change){ .tick_s = T0 + 50, .kind = CHANGE_OBSERVED, .number = UINT32_MAX });
	assert_false(change_log_next(&changes, T0 - 1, &change));
	change = next(&changes, T0);
	assert_true(change.kind == CHANGE_DECIDED && change.target == 7);
	assert_true(change.number == UINT32_MAX);
	assert_false(change_log_next(&changes, T0 + 59, &change));
	change = next(&changes, T0 + 60);
	assert_true(change.kind == CHANGE_QUERIED && change.target == 19999);
	assert_true(str_eq_c(change.queried, "abc"));
	change = next(&changes, T0 + 60);
	assert_true(change.kind == CHANGE_OBSERVED && change.target == 0);
	assert_true(change.number == UINT32_MAX);
	assert_false(change_log_next(&changes, INT64_MAX, &change));
	/* Writing continues after reading. */
	add(&changes, &(struct change){ .tick_s = T0 + 61 });
	assert_int_equal(next(&changes, INT64_MAX).tick_s, T0 + 61);
	change_log_fini(&changes);
}

TEST(million_changes_use_few_bytes_each)
{
	enum { N = 1000000, TARGETS = 1000 };
	struct change_log changes = { 0 };

	for (uint32_t i = 0; i < N; i++)
		add(&changes,
		    &(struct change){ .tick_s = T0 + i / TARGETS * 60,
			.target = i % TARGETS,
			.number = i % 100 });
	assert_in_range(changes.bytes, N, 6 * N);
	for (uint32_t i = 0; i < N; i++) {
		struct change change = next(&changes, T0 + i / TARGETS * 60);

		assert_true(change.target == i % TARGETS && change.number == i % 100);
	}
	change_log_fini(&changes);
}
