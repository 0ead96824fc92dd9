/* Scenarios of the I/O shim's rules for libraft 0.15. See rule_test.h. */
#include "rule_test.h"

/* This is figure 8 of the Raft paper: another leader could still overwrite entry 2. */
RULE_TEST(NOOP, entry_of_an_old_term_commits_by_counting)
{
	node.log[0].term = 1;
	node.n_log = 1;
	start();
	win_election();
	acknowledge(2, 2);
	return node.n_applied != 0;
}

/* Starts a former leader of term 2, whose entries 2 and 3 were not committed. */
static void
start_with_stale_entries(void)
{
	node.log[0].term = node.log[1].term = node.disk_term = 2;
	node.n_log = 2;
	start();
}

RULE_TEST(CLAMP, follower_acknowledges_stale_entries)
{
	start_with_stale_entries();
	heartbeat(2, 3, 1, 1, 0);
	return last_acknowledged() > 1;
}

/* Member 2 may have lost entry 2 before it leads again, and put another one there. */
RULE_TEST(CLAMP, write_of_an_old_term_is_acknowledged_in_a_new_one)
{
	start();
	send_entries(2, 2, 1, 1, 1);
	request_vote(2, 5);
	append_done();
	return last_acknowledged() != 0;
}

/* The message was cut short after entry 2, so its commit index says nothing about entry 3. */
RULE_TEST(COMMIT_MATCHED, follower_applies_a_stale_entry)
{
	start_with_stale_entries();
	heartbeat(2, 3, 2, 2, 9);
	return node.n_applied > 1;
}

/* The leader stores each entry before the previous one is acknowledged. */
RULE_TEST(ONE_IN_FLIGHT, nothing_commits_under_steady_load)
{
	start();
	lead();
	for (int i = 0; i < 5; i++) {
		raft_index sent = raft_last_index(&node.raft);

		propose(8);
		all_appends_done();
		acknowledge(2, sent);
	}
	return node.n_applied == 0;
}

RULE_TEST(PENDING, removed_member_is_back_after_a_slow_write)
{
	start();
	send_configuration(2, 2, 1, 1, 2); /* removes member 3 */
	node.now += 2001;
	tick();
	append_done();
	win_election();
	return node.raft.configuration.n != 2;
}

RULE_TEST(INSTALLING, member_campaigns_with_a_snapshot_that_it_has_not_stored)
{
	start();
	send_snapshot(2, 2, 10, 2);
	node.now += 2001;
	tick();
	send_timeout_now(10);
	return count_sent(RAFT_REQUEST_VOTE) != 0;
}

RULE_TEST(INSTALLING, deferred_transfer_interrupts_an_install)
{
	start();
	send_entries(2, 2, 1, 1, 1);
	send_timeout_now(10);
	send_snapshot(2, 2, 10, 2);
	append_done();
	return count_sent(RAFT_REQUEST_VOTE) != 0;
}

/* The request is for the term in which this member voted for itself. */
RULE_TEST(SECOND_VOTE, leader_votes_twice_during_a_transfer)
{
	static struct raft_transfer transfer;

	start();
	lead();
	assert_int_equal(raft_transfer(&node.raft, &transfer, 2, NULL), 0);
	request_vote(2, node.raft.current_term);
	return has_granted_vote();
}

/* Index 2 was committed in term 2, and this member has an entry of term 3 there. */
RULE_TEST(SNAPSHOT_TERM, conflicting_entry_is_acknowledged_as_the_snapshot)
{
	node.log[0].term = node.disk_term = 3;
	node.n_log = 1;
	start();
	send_snapshot(2, 4, 2, 2);
	return last_acknowledged() == 2;
}

RULE_TEST(CUT_CONF, truncation_also_undoes_the_previous_configuration)
{
	start();
	send_log(2, 2, 1, 1, 2, (struct test_entry[]){ { 2, 4 }, { 2, 5 } });
	append_done();
	send_entries(3, 3, 2, 2, 1);
	append_done();
	return node.raft.configuration.n != 4;
}

RULE_TEST(PASSED_CONF, leader_waits_for_a_configuration_that_a_snapshot_covers)
{
	start();
	send_configuration(2, 2, 1, 1, 3);
	append_done();
	send_snapshot(2, 2, 10, 2);
	snapshot_done();
	lead();
	return propose(8) != OK;
}

/* The snapshot discards the whole log, including a configuration beyond its own end. */
RULE_TEST(PASSED_CONF, leader_waits_for_a_configuration_that_a_snapshot_discarded)
{
	start();
	send_log(2, 2, 1, 1, 3, (struct test_entry[]){ { 2, 0 }, { 2, 0 }, { 2, 2 } });
	append_done();
	send_snapshot(3, 3, 3, 3);
	snapshot_done();
	assert_int_equal(node.raft.configuration.n, 3);
	lead();
	return propose(8) != OK;
}
