/* Scenarios of the I/O shim's rules for libraft 0.22 (see rule_test.h), and tests of its other
 * corrections. */
#include "rule_test.h"

RULE_ARGUMENT(CLAMP,
    "The core answers a snapshot of an old term with a success whose index is uninitialized "
    "(recvInstallSnapshot). The sender would count it if it leads again. No test can choose "
    "that value.");

RULE_ARGUMENT(ONE_IN_FLIGHT,
    "This core commits under any load. The rule is shared because it is also the contract of "
    "shim_can_propose(), with which membership.c waits for the previous change to commit.");

/* The core defers the install, and then starts it through a null pointer. */
RULE_TEST(INSTALLING, install_during_an_own_snapshot_crashes)
{
	start();
	raft_set_snapshot_threshold(&node.raft, 2);
	send_entries(2, 2, 1, 1, 1);
	append_done();
	heartbeat(2, 2, 2, 2, 2);
	tick();
	send_snapshot(2, 2, 10, 2);
	rule_expect_crash();
	snapshot_done();
	return false;
}

RULE_TEST(LEADER_STORED, leader_applies_an_entry_before_it_is_durable)
{
	start();
	lead();
	assert_int_equal(propose(8), OK);
	acknowledge(2, 3);
	acknowledge(3, 3);
	if (node.n_applied != 0)
		return true;
	append_done();
	assert_int_equal(node.n_applied, 1);
	return false;
}

RULE_TEST(FOLLOWER_STORED, follower_applies_an_entry_before_it_is_durable)
{
	start();
	send_entries(2, 2, 1, 1, 2);
	heartbeat(2, 2, 3, 2, 3);
	return node.n_applied != 0;
}

RULE_TEST(FOLLOWER_STORED, delayed_probe_lowers_the_commit_index)
{
	start();
	send_entries(2, 2, 1, 1, 2);
	append_done();
	heartbeat(2, 2, 3, 2, 3);
	assert_int_equal(node.n_applied, 2);
	heartbeat(2, 2, 1, 1, 4);
	return node.raft.commit_index != 3;
}

/* The result carries the term that the member would have campaigned in. A member that adopts it
 * deposes the leader. */
RULE_TEST(LATE_VOTE, late_pre_vote_result_raises_the_term)
{
	struct raft_message message = { .type = RAFT_REQUEST_VOTE_RESULT };

	start();
	message.request_vote_result.term = 2;
	libraft_set_pre_vote(&message.request_vote_result, true);
	receive(&message, 2);
	return node.disk_term != 1;
}

RULE_TEST(LOG_CONF, configuration_after_a_command_never_commits)
{
	start();
	send_log(2, 2, 1, 1, 2, (struct test_entry[]){ { 2, 0 }, { 2, 3 } });
	append_done();
	heartbeat(2, 2, 3, 2, 3);
	lead();
	return propose(8) != OK;
}

RULE_TEST(CONTACT, idle_follower_gets_the_next_entry_late)
{
	start();
	lead();
	for (int i = 0; i < 3; i++) {
		node.now += 100;
		tick();
	}
	node.n_sent = 0;
	assert_int_equal(propose(8), OK);
	return count_sent(RAFT_APPEND_ENTRIES) != 2;
}

RULE_TEST(SEND_FAILURE, unreachable_follower_fails_a_proposal)
{
	start();
	lead();
	node.send_status = RAFT_NOCONNECTION;
	return propose(8) != OK;
}

RULE_TEST(ONE_TRANSFER, each_rejection_reads_the_snapshot_again)
{
	start();
	send_snapshot(2, 2, 10, 2);
	snapshot_done();
	win_election();
	for (int i = 0; i < 3; i++)
		reject(3, 10, 1);
	assert_int_not_equal(node.n_snapshot_reads, 0);
	return node.n_snapshot_reads > 1;
}

TEST(conflict_with_committed_entry_stops_node)
{
	start();
	send_entries(2, 2, 1, 1, 1);
	append_done();
	heartbeat(2, 2, 2, 2, 2);
	send_entries(3, 3, 1, 1, 1);
	assert_true(shim_is_dead(node.guard));
}

/* This also checks the layout of struct raft_progress in compat.h. */
TEST(rejection_lowers_only_the_match_index_of_its_sender)
{
	raft_index match;

	start();
	lead();
	reject(2, 2, 1);
	assert_int_equal(raft_match_index(&node.raft, 2, &match), 0);
	assert_int_equal(match, 1);
	assert_int_equal(raft_match_index(&node.raft, 3, &match), 0);
	assert_int_equal(match, 2);
}

TEST(leader_without_answers_steps_down)
{
	start();
	lead();
	for (int i = 0; i < 4; i++) {
		node.now += 1000;
		tick();
	}
	assert_int_not_equal(raft_state(&node.raft), RAFT_LEADER);
}

TEST(rejection_of_an_old_term_names_the_last_index)
{
	node.disk_term = 3;
	start();
	heartbeat(2, 2, 9, 2, 0);
	assert_int_equal(last_sent(RAFT_APPEND_ENTRIES_RESULT)
			     ->append_entries_result.last_log_index,
	    1);
}
