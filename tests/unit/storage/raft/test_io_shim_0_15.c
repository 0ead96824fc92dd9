/* Tests the I/O shim's rules for libraft 0.15. */
#include "shim_node.h"

TEST_FIXTURE(setup, teardown);

TEST(without_noop_rule_old_entry_commits)
{
	node.log[0] = 1;
	node.n_log = 1;
	start(GUARD_NOOP);
	win_election();
	assert_int_equal(node.n_appends, 0);
	acknowledge(2, 2);
	assert_int_equal(node.raft.commit_index, 2);
}

TEST(without_clamp_rule_stale_tail_is_acked)
{
	node.log[0] = node.log[1] = 2;
	node.n_log = 2;
	node.disk_term = 2;
	start(GUARD_CLAMP);
	send_entries(2, 3, 1, 1, 0);
	assert_int_equal(last_sent(RAFT_APPEND_ENTRIES_RESULT)
			     ->append_entries_result.last_log_index,
	    3);
}

TEST(candidate_advertises_only_durable_log)
{
	const struct raft_message *vote;

	start(GUARD_PENDING);
	send_entries(2, 2, 1, 1, 2); /* 2 and 3 are in memory only */
	let_election_start();
	vote = last_sent(RAFT_REQUEST_VOTE);
	assert_int_equal(vote->request_vote.last_log_index, 1);
	assert_int_equal(vote->request_vote.last_log_term, 1);
	assert_true(shim_rule_hits(node.guard, GUARD_STORED_VOTE) > 0);
}

TEST(transfer_gets_no_second_vote)
{
	static struct raft_transfer transfer;
	struct raft_message message = { .type = RAFT_REQUEST_VOTE };

	start(GUARD__COUNT);
	win_election();
	append_done(0);
	acknowledge(2, 2);
	acknowledge(3, 2);
	assert_int_equal(raft_transfer(&node.raft, &transfer, 2, NULL), 0);
	node.n_sent = 0;
	/* The request is for the term in which this member voted for itself. */
	message.request_vote.term = node.raft.current_term;
	message.request_vote.candidate_id = 2;
	message.request_vote.last_log_index = 100;
	message.request_vote.last_log_term = node.raft.current_term;
	message.request_vote.disrupt_leader = true;
	receive(&message, 2);
	assert_int_equal(node.raft.voted_for, 1);
	assert_int_equal(shim_rule_hits(node.guard, GUARD_SECOND_VOTE), 1);
	assert_int_equal(count_sent(RAFT_REQUEST_VOTE_RESULT), 0);
	node.raft.transfer = NULL; /* lives in this function */
}

TEST(conflicting_old_snapshot_stops_node)
{
	node.log[0] = 3; /* never committed; index 2 was committed in term 2 */
	node.n_log = 1;
	node.disk_term = 3;
	start(GUARD__COUNT);
	send_snapshot(2, 4, 2, 2);
	assert_true(shim_is_dead(node.guard));
	assert_int_equal(shim_rule_hits(node.guard, GUARD_SNAPSHOT_TERM), 1);
	assert_int_equal(count_sent(RAFT_APPEND_ENTRIES_RESULT), 0);
}
