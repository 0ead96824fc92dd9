/* Tests when a member that lost its disk may follow and vote again. */
#include <string.h>

#include "base/base.h"
#include "fake_log.h"
#include "storage/raft/rejoin.h"
#include "unit/harness.h"

static struct rejoin rejoin;
static struct raft raft;
static struct raft_entry entries[16];
static struct rejoin_peer others[4];

static int
setup(void **state)
{
	UNUSED(state);
	memset(&raft, 0, sizeof(raft));
	memset(others, 0, sizeof(others));
	rejoin = (struct rejoin){ .phase = REJOIN_AWAIT_TERMS };
	/* Creates a follower in term 7 with 10 entries, the last of term 7. */
	raft.state = RAFT_FOLLOWER;
	raft.current_term = 7;
	*fake_log(&raft) = (struct raft_log){
		.entries = entries, .size = ARRAY_LEN(entries), .back = 10
	};
	for (int i = 0; i < 10; i++)
		entries[i].term = i < 8 ? 5 : 7;
	raft.last_stored = 10;
	raft.follower_state.current_leader.id = 1;
	for (unsigned i = 0; i < ARRAY_LEN(others); i++)
		others[i].id = i + 1;
	return 0;
}

TEST_FIXTURE(setup, NULL);

static void
receive_status(unsigned i, bool whole, raft_term term, raft_index last_index)
{
	others[i].received = true;
	others[i].healthy = whole;
	others[i].term = term;
	others[i].last_index = last_index;
}

TEST(leader_lets_a_non_voter_follow_but_not_vote)
{
	const struct raft_message vote = { .type = RAFT_REQUEST_VOTE,
		.request_vote.candidate_id = 1 };

	receive_status(0, true, 7, 10);
	for (unsigned i = 1; i < 4; i++)
		receive_status(i, false, 1, 1);
	assert_false(rejoin_step(&rejoin, &raft, others, 4));
	assert_int_equal(rejoin.phase, REJOIN_AWAIT_TERMS);
	others[0].leads_non_voter = true;
	assert_false(rejoin_step(&rejoin, &raft, others, 4));
	assert_int_equal(rejoin.phase, REJOIN_CATCHING_UP);
	assert_int_equal(rejoin.term, 7);
	assert_true(rejoin_blocks_message(&rejoin, &vote));
}

/* A later leader has promoted this member, and counted on the disk that it then lost. */
TEST(deposed_leader_cannot_make_a_voter_follow_it)
{
	const struct raft_message append = { .type = RAFT_APPEND_ENTRIES,
		.append_entries.term = 7 };

	others[0].leads_non_voter = true;
	for (unsigned i = 0; i < 4; i++) {
		assert_int_equal(rejoin.phase, REJOIN_AWAIT_TERMS);
		receive_status(i, i == 0 || i == 3, i == 3 ? 8 : 7, 10);
		assert_false(rejoin_step(&rejoin, &raft, others, 4));
		assert_true(rejoin_blocks_message(&rejoin, &append));
	}
	assert_int_equal(rejoin.term, 8);
}

static bool
is_blocked(unsigned short type, raft_term term, raft_id candidate)
{
	struct raft_message message = { .type = type };

	if (type == RAFT_APPEND_ENTRIES) {
		message.append_entries.term = term;
	} else {
		message.request_vote.term = term;
		message.request_vote.candidate_id = candidate;
	}
	return rejoin_blocks_message(&rejoin, &message);
}

TEST(messages_are_dropped_until_terms_are_known)
{
	assert_false(rejoin_step(&rejoin, &raft, others, 2));
	assert_true(is_blocked(RAFT_APPEND_ENTRIES, 9, 0));
	receive_status(0, true, 6, 9);
	assert_false(rejoin_step(&rejoin, &raft, others, 2));
	assert_int_equal(rejoin.phase, REJOIN_AWAIT_TERMS);
	/* Another rejoining member's term does not count. */
	receive_status(1, false, 7, 1);
	assert_false(rejoin_step(&rejoin, &raft, others, 2));
	assert_int_equal(rejoin.phase, REJOIN_AWAIT_TERMS);
	receive_status(1, true, 7, 10);
	assert_false(rejoin_step(&rejoin, &raft, others, 2));
	assert_int_equal(rejoin.phase, REJOIN_CATCHING_UP);
	/* The leader of term 6 is outdated. */
	assert_true(is_blocked(RAFT_APPEND_ENTRIES, 6, 0));
	assert_false(is_blocked(RAFT_APPEND_ENTRIES, 7, 0));
	assert_true(is_blocked(RAFT_REQUEST_VOTE, 8, 1));
}

TEST(votes_after_catching_up)
{
	receive_status(0, true, 7, 10);
	receive_status(1, true, 7, 4);
	assert_false(rejoin_step(&rejoin, &raft, others, 2));
	raft.commit_index = 8; /* of an earlier term */
	assert_false(rejoin_step(&rejoin, &raft, others, 2));
	raft.commit_index = 9;
	assert_false(rejoin_step(&rejoin, &raft, others, 2));
	raft.commit_index = 10;
	raft.last_stored = 9;
	assert_false(rejoin_step(&rejoin, &raft, others, 2));
	raft.last_stored = 10;
	assert_true(rejoin_step(&rejoin, &raft, others, 2));
	assert_false(is_blocked(RAFT_REQUEST_VOTE, 8, 1));
}

TEST(of_five_needs_three_to_follow_and_all_to_vote)
{
	raft.commit_index = 10;
	receive_status(0, true, 7, 10);
	receive_status(1, true, 7, 10);
	assert_false(rejoin_step(&rejoin, &raft, others, 4));
	assert_int_equal(rejoin.phase, REJOIN_AWAIT_TERMS);
	receive_status(2, true, 7, 10);
	assert_false(rejoin_step(&rejoin, &raft, others, 4));
	assert_int_equal(rejoin.phase, REJOIN_CATCHING_UP);
	assert_false(rejoin_step(&rejoin, &raft, others, 4));
	receive_status(3, false, 1, 1);
	assert_true(rejoin_step(&rejoin, &raft, others, 4));
}

/* A permanently lost peer would otherwise block the rejoin forever. */
TEST(non_voter_need_not_wait_for_all_peers)
{
	struct raft_server self = { .id = 9, .role = RAFT_STANDBY };

	raft.id = 9;
	raft.configuration = (struct raft_configuration){ &self, 1 };
	raft.commit_index = 10;
	receive_status(0, true, 7, 10);
	receive_status(1, true, 7, 10);
	assert_false(rejoin_step(&rejoin, &raft, others, 3));
	assert_int_equal(rejoin.phase, REJOIN_CATCHING_UP);
	self.role = RAFT_VOTER;
	assert_false(rejoin_step(&rejoin, &raft, others, 3));
	self.role = RAFT_STANDBY;
	raft.configuration_uncommitted_index = 11;
	assert_false(rejoin_step(&rejoin, &raft, others, 3));
	raft.configuration_uncommitted_index = 0;
	assert_true(rejoin_step(&rejoin, &raft, others, 3));
}

TEST(only_peer_gets_the_vote)
{
	receive_status(0, true, 7, 10);
	assert_false(rejoin_step(&rejoin, &raft, others, 1));
	assert_int_equal(rejoin.phase, REJOIN_CATCHING_UP);
	assert_false(is_blocked(RAFT_REQUEST_VOTE, 8, 1));
}

TEST(sole_survivor_gets_the_vote)
{
	receive_status(0, true, 7, 10);
	receive_status(1, false, 1, 1);
	others[0].sole_survivor = true;
	assert_false(rejoin_step(&rejoin, &raft, others, 2));
	assert_int_equal(rejoin.phase, REJOIN_CATCHING_UP);
	assert_false(is_blocked(RAFT_REQUEST_VOTE, 8, 1));
	assert_true(is_blocked(RAFT_REQUEST_VOTE, 8, 2));
}
