/* When a member that lost its disk may hear, follow, and vote again. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "base/base.h"
#include "storage/raft/rejoin.h"

static struct rejoin rejoin;
static struct raft raft;
static struct raft_entry entries[16];
static struct rejoin_other others[4];

static int
setup(void **state)
{
	UNUSED(state);
	memset(&raft, 0, sizeof(raft));
	memset(others, 0, sizeof(others));
	rejoin = (struct rejoin){ .phase = REJOIN_DEAF };
	/* A follower in term 7 whose log has 10 entries, the last of term 7. */
	raft.state = RAFT_FOLLOWER;
	raft.current_term = 7;
	raft.log.entries = entries;
	raft.log.size = ARRAY_LEN(entries);
	raft.log.back = 10;
	for (int i = 0; i < 10; i++)
		entries[i].term = i < 8 ? 5 : 7;
	raft.last_stored = 10;
	raft.follower_state.current_leader.id = 1;
	for (unsigned i = 0; i < ARRAY_LEN(others); i++)
		others[i].id = i + 1;
	return 0;
}

static void
hear(unsigned i, bool whole, raft_term term, raft_index last_index)
{
	others[i].heard = true;
	others[i].whole = whole;
	others[i].term = term;
	others[i].last_index = last_index;
}

static bool
held_back(unsigned short type, raft_term term, raft_id candidate)
{
	struct raft_message message = { .type = type };

	if (type == RAFT_IO_APPEND_ENTRIES) {
		message.append_entries.term = term;
	} else {
		message.request_vote.term = term;
		message.request_vote.candidate_id = candidate;
	}
	return rejoin_holds_back(&rejoin, &message);
}

static void
nothing_is_heard_before_enough_others_told_their_term(void **state)
{
	UNUSED(state);
	assert_false(rejoin_turn(&rejoin, &raft, others, 2));
	assert_true(held_back(RAFT_IO_APPEND_ENTRIES, 9, 0));
	hear(0, true, 6, 9);
	assert_false(rejoin_turn(&rejoin, &raft, others, 2));
	assert_int_equal(rejoin.phase, REJOIN_DEAF);
	/* Another one that lost its disk knows as little. */
	hear(1, false, 7, 1);
	assert_false(rejoin_turn(&rejoin, &raft, others, 2));
	assert_int_equal(rejoin.phase, REJOIN_DEAF);
	hear(1, true, 7, 10);
	assert_false(rejoin_turn(&rejoin, &raft, others, 2));
	assert_int_equal(rejoin.phase, REJOIN_LEARNS);
	/* The leader of term 6 is nobody's any more. */
	assert_true(held_back(RAFT_IO_APPEND_ENTRIES, 6, 0));
	assert_false(held_back(RAFT_IO_APPEND_ENTRIES, 7, 0));
	assert_true(held_back(RAFT_IO_REQUEST_VOTE, 8, 1));
}

static void
it_votes_once_it_has_what_its_leader_had(void **state)
{
	UNUSED(state);
	hear(0, true, 7, 10);
	hear(1, true, 7, 4);
	assert_false(rejoin_turn(&rejoin, &raft, others, 2));
	raft.commit_index = 8; /* of an earlier term */
	assert_false(rejoin_turn(&rejoin, &raft, others, 2));
	raft.commit_index = 9;
	assert_false(rejoin_turn(&rejoin, &raft, others, 2));
	raft.commit_index = 10;
	raft.last_stored = 9;
	assert_false(rejoin_turn(&rejoin, &raft, others, 2));
	raft.last_stored = 10;
	assert_true(rejoin_turn(&rejoin, &raft, others, 2));
	assert_false(held_back(RAFT_IO_REQUEST_VOTE, 8, 1));
}

static void
of_five_three_are_enough_to_follow_and_all_are_needed_to_vote(void **state)
{
	UNUSED(state);
	raft.commit_index = 10;
	hear(0, true, 7, 10);
	hear(1, true, 7, 10);
	assert_false(rejoin_turn(&rejoin, &raft, others, 4));
	assert_int_equal(rejoin.phase, REJOIN_DEAF);
	hear(2, true, 7, 10);
	assert_false(rejoin_turn(&rejoin, &raft, others, 4));
	assert_int_equal(rejoin.phase, REJOIN_LEARNS);
	assert_false(rejoin_turn(&rejoin, &raft, others, 4));
	hear(3, false, 1, 1);
	assert_true(rejoin_turn(&rejoin, &raft, others, 4));
}

/* One that is gone for good would keep it from that for ever. */
static void
who_does_not_count_need_not_hear_all(void **state)
{
	struct raft_server self = { .id = 9, .role = RAFT_STANDBY };

	UNUSED(state);
	raft.id = 9;
	raft.configuration = (struct raft_configuration){ &self, 1 };
	raft.commit_index = 10;
	hear(0, true, 7, 10);
	hear(1, true, 7, 10);
	assert_false(rejoin_turn(&rejoin, &raft, others, 3));
	assert_int_equal(rejoin.phase, REJOIN_LEARNS);
	self.role = RAFT_VOTER;
	assert_false(rejoin_turn(&rejoin, &raft, others, 3));
	self.role = RAFT_STANDBY;
	raft.configuration_uncommitted_index = 11;
	assert_false(rejoin_turn(&rejoin, &raft, others, 3));
	raft.configuration_uncommitted_index = 0;
	assert_true(rejoin_turn(&rejoin, &raft, others, 3));
}

static void
the_only_other_one_gets_the_vote(void **state)
{
	UNUSED(state);
	hear(0, true, 7, 10);
	assert_false(rejoin_turn(&rejoin, &raft, others, 1));
	assert_int_equal(rejoin.phase, REJOIN_LEARNS);
	assert_false(held_back(RAFT_IO_REQUEST_VOTE, 8, 1));
}

static void
who_is_all_that_is_left_gets_the_vote(void **state)
{
	UNUSED(state);
	hear(0, true, 7, 10);
	hear(1, false, 1, 1);
	others[0].alone = true;
	assert_false(rejoin_turn(&rejoin, &raft, others, 2));
	assert_int_equal(rejoin.phase, REJOIN_LEARNS);
	assert_false(held_back(RAFT_IO_REQUEST_VOTE, 8, 1));
	assert_true(held_back(RAFT_IO_REQUEST_VOTE, 8, 2));
}

int
main(void)
{
#define TEST(name) cmocka_unit_test_setup(name, setup)
	const struct CMUnitTest tests[] = {
		TEST(nothing_is_heard_before_enough_others_told_their_term),
		TEST(it_votes_once_it_has_what_its_leader_had),
		TEST(of_five_three_are_enough_to_follow_and_all_are_needed_to_vote),
		TEST(who_does_not_count_need_not_hear_all),
		TEST(the_only_other_one_gets_the_vote),
		TEST(who_is_all_that_is_left_gets_the_vote),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
