/* Tests the I/O shim with all of its rules enabled. test_io_shim_rules.c shows that each rule is
 * needed. */
#include "shim_node.h"

TEST_FIXTURE(setup, teardown);

TEST(new_leader_drops_acks_until_noop_is_stored)
{
	raft_index last;

	node.log[0].term = 1; /* an entry of an earlier term, not committed */
	node.n_log = 1;
	start();
	win_election();
	last = raft_last_index(&node.raft); /* libraft 0.22 adds its own no-op */
	assert_true(last >= 3);
	acknowledge(2, 2); /* the old entry is on a majority now */
	assert_int_equal(node.raft.commit_index, 1);
	all_appends_done();
	assert_int_equal(node.n_noops, 0);
	assert_int_equal(shim_acknowledged(node.guard, 2), 0);
	acknowledge(2, last);
	acknowledge(3, 2);
	assert_int_equal(node.raft.commit_index, last);
	assert_int_equal(shim_acknowledged(node.guard, 2), last);
	assert_int_equal(shim_acknowledged(node.guard, 3), 0);
	assert_int_equal(node.n_noops, 1);
}

TEST(follower_acks_only_matched_entries)
{
	const struct raft_message *result;

	node.log[0].term = node.log[1].term = 2; /* a stale tail: entries 2 and 3 */
	node.n_log = 2;
	node.disk_term = 2;
	start();
	heartbeat(2, 3, 1, 1, 0); /* a heartbeat of a leader without them */
	result = last_sent(RAFT_APPEND_ENTRIES_RESULT);
	assert_non_null(result);
	assert_int_equal(result->append_entries_result.rejected, 0);
	assert_int_equal(result->append_entries_result.last_log_index, 1);
	send_entries(2, 3, 1, 1, 1);
	append_done();
	result = last_sent(RAFT_APPEND_ENTRIES_RESULT);
	assert_int_equal(result->append_entries_result.last_log_index, 2);
}

TEST(matching_log_is_acked_in_full)
{
	const struct raft_message *result;

	start();
	send_entries(2, 2, 1, 1, 3);
	assert_int_equal(count_sent(RAFT_APPEND_ENTRIES_RESULT), 0);
	append_done();
	result = last_sent(RAFT_APPEND_ENTRIES_RESULT);
	assert_int_equal(result->append_entries_result.last_log_index, 4);
}

TEST(second_proposal_is_busy)
{
	start();
	assert_int_equal(propose(8), ERR_NOTLEADER);
	win_election();
	assert_int_equal(propose(8), ERR_BUSY); /* the no-op is not applied */
	append_done();
	acknowledge(2, 2);
	assert_true(shim_can_propose(node.guard));
	assert_int_equal(propose(12), ERR_INVAL);
	assert_int_equal(propose(8), OK);
	assert_int_equal(propose(8), ERR_BUSY);
	assert_int_equal(shim_barrier(node.guard, on_proposed, NULL), ERR_BUSY);
	append_done();
	acknowledge(2, 3);
	assert_int_equal(proposed.n, 1);
	assert_int_equal(proposed.e, OK);
	assert_int_equal(proposed.index, 3);
	assert_int_equal(node.n_applied, 1);
	assert_int_equal(shim_barrier(node.guard, on_proposed, NULL), OK);
	append_done();
	acknowledge(3, 4);
	assert_int_equal(proposed.n, 2);
}

TEST(lost_leadership_gives_unknown_outcome)
{
	start();
	win_election();
	append_done();
	acknowledge(2, 2);
	assert_int_equal(propose(8), OK);
	append_done();
	heartbeat(3, node.raft.current_term + 1, 1, 1, 0);
	assert_int_equal(raft_state(&node.raft), RAFT_FOLLOWER);
	assert_int_equal(proposed.n, 1);
	assert_int_equal(proposed.e, ERR_TIMEOUT);
	assert_int_equal(propose(8), ERR_NOTLEADER);
}

TEST(deposed_leader_campaigns_only_with_a_durable_log)
{
	start();
	win_election(); /* The write of the no-op stays pending. */
	for (int i = 0; i < 5; i++) {
		node.now += 2001;
		tick();
	}
	assert_int_equal(raft_state(&node.raft), RAFT_FOLLOWER);
	append_done();
	let_election_start();
	assert_int_equal(last_sent(RAFT_REQUEST_VOTE)->request_vote.last_log_index, 2);
}

TEST(no_election_during_snapshot_install)
{
	struct raft_message message = { .type = RAFT_REQUEST_VOTE };

	start();
	send_snapshot(2, 2, 10, 2);
	assert_non_null(node.put);
	message.request_vote.term = 3;
	message.request_vote.candidate_id = 3;
	message.request_vote.disrupt_leader = true;
	receive(&message, 3);
	assert_int_equal(count_sent(RAFT_REQUEST_VOTE_RESULT), 0);
	assert_int_equal(node.raft.current_term, 2);
	send_snapshot(2, 2, 10, 2); /* a second copy is dropped */
	for (int i = 0; i < 5; i++) {
		node.now += 2001;
		tick();
		assert_int_equal(raft_state(&node.raft), RAFT_FOLLOWER);
	}
	snapshot_done();
	assert_int_equal(last_acknowledged(), 10);
}

/* After a failed send, a leader probes from the start of its log. */
TEST(leader_of_an_older_term_learns_the_term_at_every_index)
{
	node.disk_term = 5;
	start();
	for (raft_index prev = 0; prev < 3; prev++) {
		const struct raft_message *result;

		node.n_sent = 0;
		send_entries(2, 2, prev, prev == 0 ? 0 : 1, 1);
		result = last_sent(RAFT_APPEND_ENTRIES_RESULT);
		assert_non_null(result);
		assert_int_equal(result->append_entries_result.term, 5);
		assert_int_equal(last_acknowledged(), 0);
	}
}

/* The answer to a probe from the start of the log looks like a success. */
TEST(success_of_a_newer_term_deposes_the_leader)
{
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES_RESULT };

	start();
	win_election();
	message.append_entries_result.term = 5;
	receive(&message, 2);
	assert_int_equal(raft_state(&node.raft), RAFT_FOLLOWER);
	assert_int_equal(node.disk_term, 5);
}

TEST(dropped_result_frees_entries_once)
{
	unsigned n_blocks;

	start();
	heartbeat(2, 2, 1, 1, 0); /* the first message of a leader */
	n_blocks = count_blocks();
	node.send_status = RAFT_NOCONNECTION;
	send_entries(2, 2, 7, 2, 2); /* mismatch, which libraft rejects */
	assert_int_equal(count_blocks(), n_blocks);
	heartbeat(2, 2, 1, 1, 0);
	assert_int_equal(count_blocks(), n_blocks);
	assert_int_equal(raft_state(&node.raft), RAFT_FOLLOWER);
}

/* Starts a member that has only a snapshot at index 10, term 2. */
static void
start_with_snapshot(void)
{
	start();
	send_snapshot(2, 2, 10, 2);
	snapshot_done();
	assert_int_equal(raft_last_index(&node.raft), 10);
}

TEST(entries_covered_by_snapshot_are_skipped)
{
	const struct raft_message *result;
	unsigned n_blocks;

	start_with_snapshot();
	send_entries(2, 2, 8, 2, 4);
	assert_int_equal(raft_last_index(&node.raft), 12);
	append_done();
	result = last_sent(RAFT_APPEND_ENTRIES_RESULT);
	assert_int_equal(result->append_entries_result.rejected, 0);
	assert_int_equal(result->append_entries_result.last_log_index, 12);
	n_blocks = count_blocks();
	send_entries(2, 2, 0, 0, 3); /* all covered by the snapshot */
	assert_int_equal(count_blocks(), n_blocks);
	assert_int_equal(node.n_appends, 0);
	assert_int_equal(raft_last_index(&node.raft), 12);
}

TEST(leader_conflicting_with_snapshot_stops_node)
{
	start_with_snapshot();
	send_entries(2, 3, 8, 2, 4); /* there, entry 10 has term 3 */
	assert_true(shim_is_dead(node.guard));
	assert_int_equal(raft_last_index(&node.raft), 10);
}

TEST(follower_commits_only_matched_entries)
{
	node.log[0].term = node.log[1].term = 2; /* entries 2 and 3 */
	node.n_log = 2;
	node.disk_term = 2;
	start();
	heartbeat(2, 3, 2, 2, 9);
	assert_int_equal(node.raft.commit_index, 2);
}

TEST(only_a_conflict_truncates_and_not_during_a_write)
{
	start();
	send_entries(2, 2, 1, 1, 2);
	send_entries(3, 3, 1, 1, 1);
	assert_int_equal(node.n_truncations, 0);
	append_done();
	send_entries(3, 3, 1, 1, 1);
	assert_int_equal(node.n_truncations, 1);
	assert_int_equal(shim_term_at(&node.raft, 2), 3);
}

TEST(last_of_several_configurations_in_a_message_is_adopted)
{
	start();
	send_log(2, 2, 1, 1, 3, (struct test_entry[]){ { 2, 4 }, { 2, 0 }, { 2, 5 } });
	append_done();
	heartbeat(2, 2, 4, 2, 3);
	assert_int_equal(node.raft.configuration.n, 5);
	assert_int_equal(libraft_conf_index(&node.raft), 2);
	heartbeat(2, 2, 4, 2, 4);
	assert_int_equal(libraft_conf_index(&node.raft), 4);
	assert_true(shim_can_snapshot(node.guard));
}

TEST(configuration_that_is_replaced_during_its_write_is_not_adopted)
{
	start();
	send_log(2, 2, 1, 1, 2, (struct test_entry[]){ { 2, 4 }, { 2, 5 } });
	for (int i = 0; i < 2; i++) { /* The leader repeats a message that has no answer. */
		send_entries(3, 3, 2, 2, 1);
		all_appends_done();
	}
	assert_int_equal(last_acknowledged(), 3);
	assert_int_equal(node.raft.configuration.n, 4);
}

TEST(snapshot_replaces_a_configuration_during_its_write)
{
	start();
	send_configuration(2, 2, 1, 1, 2);
	send_snapshot(3, 3, 10, 3);
	append_done();
	snapshot_done();
	lead();
	assert_int_equal(node.raft.configuration.n, 3);
	assert_true(shim_can_propose(node.guard));
}

TEST(configuration_from_before_a_restart_is_rolled_back)
{
	node.log[0] = (struct test_entry){ 2, 2 };
	node.disk_term = 2;
	node.n_log = 1;
	start();
	assert_int_equal(node.raft.configuration.n, 2);
	send_entries(3, 3, 1, 1, 1);
	append_done();
	assert_int_equal(node.raft.configuration.n, 3);
}

TEST(rule_names_round_trip)
{
	enum shim_rule rule;

	for (unsigned i = 0; i < GUARD__COUNT; i++) {
		assert_true(shim_rule_parse(shim_rule_name((enum shim_rule)i), &rule));
		assert_int_equal(rule, i);
		assert_true(shim_rule_text(rule)[0] != 0);
	}
	assert_false(shim_rule_parse("noop", &rule));
	start();
}

TEST(configuration_is_past_until_an_entry_of_the_leaders_term_commits)
{
	static struct rejoin rejoin = { .phase = REJOIN_CATCHING_UP, .term = 3 };

	node.options.rejoin = &rejoin;
	start();
	send_snapshot(2, 3, 5, 2);
	snapshot_done();
	assert_true(rejoin_has_past_conf(&rejoin, &node.raft));
	send_entries(2, 3, 5, 2, 1);
	all_appends_done();
	heartbeat(2, 3, 6, 3, 6);
	assert_false(rejoin_has_past_conf(&rejoin, &node.raft));
}
