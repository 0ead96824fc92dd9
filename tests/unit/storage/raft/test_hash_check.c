/* Tests state hash comparison and clock skew detection between members. */
#include "storage/raft/hash_check.h"
#include "unit/harness.h"

static struct hash_check agree;

static int
setup(void **state)
{
	UNUSED(state);
	agree = (struct hash_check){ .n = 0 };
	for (uint64_t i = 1; i <= 100; i++)
		hash_check_applied(&agree, i, 1000 + i);
	return 0;
}

TEST_FIXTURE(setup, NULL);

TEST(equal_digests_match)
{
	const struct hash_check_peer *other = hash_check_report(&agree, 2, 90, 1090);

	assert_int_equal(other->differs_at, 0);
	assert_int_equal(other->equal_at, 90);
}

TEST(mismatch_is_attributed_by_majority)
{
	const struct hash_check_peer *wrong = hash_check_report(&agree, 2, 90, 5);

	assert_int_equal(wrong->differs_at, 90);
	/* Two of three members cannot decide which is wrong, nor can a third
	 * that matched only earlier. */
	assert_false(hash_check_is_majority(&agree, 3, wrong));
	assert_int_equal(hash_check_report(&agree, 3, 80, 1080)->differs_at, 0);
	assert_false(hash_check_is_majority(&agree, 3, wrong));
	assert_int_equal(hash_check_report(&agree, 3, 91, 1091)->differs_at, 0);
	assert_true(hash_check_is_majority(&agree, 3, wrong));
	/* The peer has resynchronized. */
	assert_int_equal(hash_check_report(&agree, 2, 100, 1100)->differs_at, 0);
}

TEST(peer_ahead_of_leader_is_diverged)
{
	struct hash_check_peer *wrong = hash_check_report(&agree, 2, 103, 5);

	assert_int_equal(wrong->differs_at, 0);
	hash_check_mark_diverged(&agree, wrong);
	assert_int_equal(wrong->differs_at, 100);
	assert_false(hash_check_is_majority(&agree, 3, wrong));
	assert_int_equal(hash_check_report(&agree, 3, 100, 1100)->differs_at, 0);
	assert_true(hash_check_is_majority(&agree, 3, wrong));
	/* Repeating the old digest does not clear the mismatch. */
	assert_int_equal(hash_check_report(&agree, 2, 103, 5)->differs_at, 100);
}

TEST(peer_ahead_is_compared_after_catching_up)
{
	struct hash_check_peer *other = hash_check_report(&agree, 2, 103, 5);

	assert_int_equal(other->differs_at, 0);
	for (uint64_t i = 101; i <= 110; i++)
		hash_check_applied(&agree, i, 1000 + i);
	/* The next report is ahead again, and the pending one is kept. */
	(void)hash_check_report(&agree, 2, 120, 6);
	assert_int_equal(other->differs_at, 103);
}

TEST(unknown_digest_is_not_compared)
{
	assert_int_equal(hash_check_report(&agree, 2, 90, 0)->equal_at, 0);
	for (uint64_t i = 101; i <= 90 + HASH_CHECK_ENTRIES; i++)
		hash_check_applied(&agree, i, 1000 + i);
	assert_int_equal(hash_check_report(&agree, 2, 90, 5)->differs_at, 0);
}

/* Two leaders of one term wrote a command and a no-op at one index, which Raft
 * treats as equal. */
TEST(command_on_one_member_only_is_detected)
{
	assert_int_equal(hash_check_report(&agree, 2, 104, 1104)->differs_at, 0);
	agree.complete = 104;
	assert_int_equal(hash_check_report(&agree, 2, 104, 1104)->differs_at, 104);
	assert_int_equal(hash_check_report(&agree, 3, 103, 1100)->equal_at, 103);
}

TEST(report_that_a_snapshot_skipped_does_not_block_later_ones)
{
	assert_int_equal(hash_check_report(&agree, 2, 150, 1150)->equal_at, 0);
	hash_check_restored(&agree, 200, 1200);
	assert_int_equal(hash_check_report(&agree, 2, 200, 1200)->equal_at, 200);
}

/* This member never had the digests that the snapshot skipped. */
TEST(digests_before_restore_are_unknown)
{
	hash_check_restored(&agree, 200, 1200);
	assert_int_equal(hash_check_digest(&agree, 150), 0);
	assert_int_equal(hash_check_digest(&agree, 200), 1200);
	hash_check_applied(&agree, 199, 7); /* covered by the restored state */
	assert_int_equal(hash_check_digest(&agree, 200), 1200);
	assert_int_equal(hash_check_digest(&agree, 199), 0);
	hash_check_applied(&agree, 201, 1201);
	assert_int_equal(hash_check_digest(&agree, 201), 1201);
}

static void
set_clock(uint64_t id, int64_t ms)
{
	struct hash_check_peer *other = hash_check_report(&agree, id, 1, 0);

	other->has_clock = true;
	other->clock_ns = ms * NS_PER_MS;
}

TEST(median_clock_is_used)
{
	enum { HOURS_3 = 3 * 3600 * 1000 };

	assert_int_equal(hash_check_clock_offset_ns(&agree), 0);
	/* One peer is ahead and one is behind, so the local clock is the median. */
	set_clock(2, HOURS_3);
	set_clock(3, 20);
	assert_int_equal(hash_check_clock_offset_ns(&agree), 0);
	set_clock(2, -HOURS_3);
	assert_int_equal(hash_check_clock_offset_ns(&agree), 0);
	/* Both peers report an earlier time. */
	set_clock(3, -HOURS_3 + 50);
	assert_int_equal(hash_check_clock_offset_ns(&agree), (-HOURS_3 + 50) * NS_PER_MS);
	/* Less than a second is tolerated. */
	set_clock(2, 999);
	set_clock(3, 1000);
	assert_int_equal(hash_check_clock_offset_ns(&agree), 0);
	set_clock(2, 1000);
	assert_int_equal(hash_check_clock_offset_ns(&agree), NS_PER_S);
}

TEST(earlier_of_two_clocks_is_used)
{
	set_clock(2, -60000);
	assert_int_equal(hash_check_clock_offset_ns(&agree), -60000 * NS_PER_MS);
	set_clock(2, 60000);
	assert_int_equal(hash_check_clock_offset_ns(&agree), 0);
}
