/* Members compare what they hold, and what time it is. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "storage/raft/hash_check.h"

static struct agree agree;

static int
setup(void **state)
{
	UNUSED(state);
	agree = (struct agree){ .n = 0 };
	for (uint64_t i = 1; i <= 100; i++)
		agree_applied(&agree, i, 1000 + i);
	return 0;
}

static void
equal_states_are_found_equal(void **state)
{
	const struct agree_other *other = agree_heard(&agree, 2, 90, 1090);

	UNUSED(state);
	assert_int_equal(other->differs_at, 0);
	assert_int_equal(other->equal_at, 90);
}

static void
a_difference_is_found_and_who_is_alone_with_it(void **state)
{
	const struct agree_other *wrong = agree_heard(&agree, 2, 90, 5);

	UNUSED(state);
	assert_int_equal(wrong->differs_at, 90);
	/* With two of three it is not known who is wrong; nor with a third that
	 * was equal before. */
	assert_false(agree_is_majority(&agree, 3, wrong));
	assert_int_equal(agree_heard(&agree, 3, 80, 1080)->differs_at, 0);
	assert_false(agree_is_majority(&agree, 3, wrong));
	assert_int_equal(agree_heard(&agree, 3, 91, 1091)->differs_at, 0);
	assert_true(agree_is_majority(&agree, 3, wrong));
	/* It began anew. */
	assert_int_equal(agree_heard(&agree, 2, 100, 1100)->differs_at, 0);
}

static void
who_applied_what_the_leader_never_had_differs(void **state)
{
	struct agree_other *wrong = agree_heard(&agree, 2, 103, 5);

	UNUSED(state);
	assert_int_equal(wrong->differs_at, 0);
	agree_foreign(&agree, wrong);
	assert_int_equal(wrong->differs_at, 100);
	assert_false(agree_is_majority(&agree, 3, wrong));
	assert_int_equal(agree_heard(&agree, 3, 100, 1100)->differs_at, 0);
	assert_true(agree_is_majority(&agree, 3, wrong));
	/* It says the same again: that is no news, and no excuse. */
	assert_int_equal(agree_heard(&agree, 2, 103, 5)->differs_at, 100);
}

static void
who_is_ahead_is_compared_once_we_are_there(void **state)
{
	struct agree_other *other = agree_heard(&agree, 2, 103, 5);

	UNUSED(state);
	assert_int_equal(other->differs_at, 0);
	for (uint64_t i = 101; i <= 110; i++)
		agree_applied(&agree, i, 1000 + i);
	/* What it says next is ahead again; what it said is not forgotten. */
	IGNORE_RESULT(agree_heard(&agree, 2, 120, 6));
	assert_int_equal(other->differs_at, 103);
}

static void
what_is_not_known_is_not_compared(void **state)
{
	UNUSED(state);
	assert_int_equal(agree_heard(&agree, 2, 90, 0)->equal_at, 0);
	for (uint64_t i = 101; i <= 90 + AGREE_ENTRIES; i++)
		agree_applied(&agree, i, 1000 + i);
	assert_int_equal(agree_heard(&agree, 2, 90, 5)->differs_at, 0);
}

/* Two leaders of one term, of whom one had a command where the other has
 * nothing, give entries that Raft takes for the same. */
static void
what_only_one_of_them_did_is_found(void **state)
{
	UNUSED(state);
	assert_int_equal(agree_heard(&agree, 2, 104, 1104)->differs_at, 0);
	agree.complete = 104;
	assert_int_equal(agree_heard(&agree, 2, 104, 1104)->differs_at, 104);
	assert_int_equal(agree_heard(&agree, 3, 103, 1100)->equal_at, 103);
}

/* What a snapshot left out was never seen here. */
static void
behind_a_restored_state_nothing_is_known(void **state)
{
	UNUSED(state);
	agree_restored(&agree, 200, 1200);
	assert_int_equal(agree_digest(&agree, 150), 0);
	assert_int_equal(agree_digest(&agree, 200), 1200);
	agree_applied(&agree, 199, 7); /* the restored state has it */
	assert_int_equal(agree_digest(&agree, 200), 1200);
	assert_int_equal(agree_digest(&agree, 199), 0);
	agree_applied(&agree, 201, 1201);
	assert_int_equal(agree_digest(&agree, 201), 1201);
}

static void
set_clock(uint64_t id, int64_t ms)
{
	struct agree_other *other = agree_heard(&agree, id, 1, 0);

	other->has_clock = true;
	other->clock_ns = ms * NS_PER_MS;
}

static void
the_clock_in_the_middle_counts(void **state)
{
	enum { HOURS_3 = 3 * 3600 * 1000 };

	UNUSED(state);
	assert_int_equal(agree_clock_ns(&agree), 0);
	/* Another one is ahead, then behind: ours is right. */
	set_clock(2, HOURS_3);
	set_clock(3, 20);
	assert_int_equal(agree_clock_ns(&agree), 0);
	set_clock(2, -HOURS_3);
	assert_int_equal(agree_clock_ns(&agree), 0);
	/* Both say that it is earlier. */
	set_clock(3, -HOURS_3 + 50);
	assert_int_equal(agree_clock_ns(&agree), (-HOURS_3 + 50) * NS_PER_MS);
}

static void
of_two_clocks_the_earlier_one_counts(void **state)
{
	UNUSED(state);
	set_clock(2, -60000);
	assert_int_equal(agree_clock_ns(&agree), -60000 * NS_PER_MS);
	set_clock(2, 60000);
	assert_int_equal(agree_clock_ns(&agree), 0);
}

int
main(void)
{
#define TEST(name) cmocka_unit_test_setup(name, setup)
	const struct CMUnitTest tests[] = {
		TEST(equal_states_are_found_equal),
		TEST(a_difference_is_found_and_who_is_alone_with_it),
		TEST(who_applied_what_the_leader_never_had_differs),
		TEST(who_is_ahead_is_compared_once_we_are_there),
		TEST(what_is_not_known_is_not_compared),
		TEST(what_only_one_of_them_did_is_found),
		TEST(behind_a_restored_state_nothing_is_known),
		TEST(the_clock_in_the_middle_counts),
		TEST(of_two_clocks_the_earlier_one_counts),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
