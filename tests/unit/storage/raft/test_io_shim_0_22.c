/* Tests the I/O shim's rules for libraft 0.22. */
#include "shim_node.h"

TEST_FIXTURE(setup, teardown);

/* Makes the member a leader whose no-op, entry 2, is on all members. */
static void
lead(void)
{
	start(GUARD__COUNT);
	win_election();
	append_done(0);
	acknowledge(2, 2);
	acknowledge(3, 2);
}

static void
reject(raft_id from, raft_index rejected, raft_index last_index)
{
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES_RESULT };

	message.append_entries_result.term = node.raft.current_term;
	message.append_entries_result.rejected = rejected;
	message.append_entries_result.last_log_index = last_index;
	receive(&message, from);
}

/* Delivers a heartbeat from member 2, the leader of term 2. */
static void
heartbeat(raft_index prev, raft_term prev_term, raft_index commit)
{
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES };

	message.append_entries = (struct raft_append_entries){ .term = 2,
		.prev_log_index = prev,
		.prev_log_term = prev_term,
		.leader_commit = commit };
	receive(&message, 2);
}

TEST(leader_commits_after_its_own_write)
{
	lead();
	assert_int_equal(propose(8), OK);
	acknowledge(2, 3);
	acknowledge(3, 3);
	assert_int_equal(node.n_applied, 0);
	append_done(0);
	assert_int_equal(node.n_applied, 1);
}

TEST(follower_commits_after_its_own_write)
{
	start(GUARD__COUNT);
	send_entries(2, 2, 1, 1, 2);
	heartbeat(3, 2, 3);
	assert_int_equal(node.n_applied, 0);
	append_done(0);
	heartbeat(3, 2, 3);
	assert_int_equal(node.n_applied, 2);
	heartbeat(1, 1, 4); /* a delayed probe */
	assert_int_equal(node.raft.commit_index, 3);
}

TEST(conflict_with_committed_entry_stops_node)
{
	start(GUARD__COUNT);
	send_entries(2, 2, 1, 1, 1);
	append_done(0);
	heartbeat(2, 2, 2);
	send_entries(3, 3, 1, 1, 1);
	assert_true(shim_is_dead(node.guard));
}

TEST(only_a_conflict_truncates_and_not_during_a_write)
{
	start(GUARD__COUNT);
	send_entries(2, 2, 1, 1, 2);
	send_entries(3, 3, 1, 1, 1);
	assert_int_equal(node.n_truncations, 0);
	append_done(0);
	send_entries(3, 3, 1, 1, 1);
	assert_int_equal(node.n_truncations, 1);
	assert_int_equal(shim_term_at(&node.raft, 2), 3);
}

TEST(repeated_vote_does_not_rewrite_the_term)
{
	struct raft_message message = { .type = RAFT_REQUEST_VOTE };

	start(GUARD__COUNT);
	message.request_vote = (struct raft_request_vote){
		.term = 2, .candidate_id = 2, .last_log_index = 1, .last_log_term = 1
	};
	receive(&message, 2);
	node.set_term_status = RAFT_IOERR;
	receive(&message, 2);
	assert_false(shim_is_dead(node.guard));
	assert_int_equal(count_sent(RAFT_REQUEST_VOTE_RESULT), 2);
}

TEST(late_pre_vote_result_keeps_the_term)
{
	struct raft_message message = { .type = RAFT_REQUEST_VOTE_RESULT };

	start(GUARD__COUNT);
	message.request_vote_result.term = 2;
	libraft_set_pre_vote(&message.request_vote_result, true);
	receive(&message, 2);
	assert_int_equal(node.raft.current_term, 1);
}

TEST(follower_that_lost_its_log_gets_entries)
{
	raft_index match;

	lead();
	node.n_sent = 0;
	reject(2, 2, 1);
	assert_int_equal(raft_match_index(&node.raft, 2, &match), 0);
	assert_int_equal(match, 1);
	assert_int_equal(raft_match_index(&node.raft, 3, &match), 0);
	assert_int_equal(match, 2);
	assert_int_equal(last_sent(RAFT_APPEND_ENTRIES)->append_entries.n_entries, 1);
}

TEST(configuration_after_a_command_commits)
{
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES };
	struct raft_entry *entries = raft_calloc(2, sizeof(*entries));
	struct raft_buffer conf;

	start(GUARD__COUNT);
	assert_int_equal(raft_configuration_encode(&node.raft.configuration, &conf), 0);
	entries[0] = (struct raft_entry){ 2, RAFT_COMMAND, { conf.base, 8 }, conf.base };
	entries[1] = (struct raft_entry){ 2, RAFT_CHANGE, conf, conf.base };
	message.append_entries = (struct raft_append_entries){ .term = 2,
		.prev_log_index = 1,
		.prev_log_term = 1,
		.entries = entries,
		.n_entries = 2 };
	receive(&message, 2);
	assert_int_equal(node.raft.configuration_uncommitted_index, 3);
	append_done(0);
	heartbeat(3, 2, 3);
	assert_int_equal(node.raft.configuration_uncommitted_index, 0);
	assert_int_equal(libraft_conf_index(&node.raft), 3);
}

TEST(idle_follower_gets_the_next_entry_at_once)
{
	lead();
	for (int i = 0; i < 3; i++) {
		node.now += 100;
		tick();
	}
	node.n_sent = 0;
	assert_int_equal(propose(8), OK);
	assert_int_equal(count_sent(RAFT_APPEND_ENTRIES), 2);
	/* Without any answer, the leader still steps down. */
	for (int i = 0; i < 3; i++) {
		node.now += 1000;
		tick();
	}
	assert_int_not_equal(raft_state(&node.raft), RAFT_LEADER);
}

TEST(failed_send_does_not_fail_a_proposal)
{
	lead();
	node.send_status = RAFT_NOCONNECTION;
	assert_int_equal(propose(8), OK);
}

TEST(rejection_of_an_old_term_names_the_last_index)
{
	node.disk_term = 3;
	start(GUARD__COUNT);
	heartbeat(9, 2, 0);
	assert_int_equal(last_sent(RAFT_APPEND_ENTRIES_RESULT)
			     ->append_entries_result.last_log_index,
	    1);
}

TEST(snapshot_is_read_once_for_a_follower)
{
	start(GUARD__COUNT);
	send_snapshot(2, 2, 10, 2);
	node.put_cb(node.put, 0);
	node.put = NULL;
	win_election();
	for (int i = 0; i < 3; i++)
		reject(3, 10, 1);
	assert_int_equal(node.n_snapshot_reads, 1);
	assert_int_equal(shim_rule_hits(node.guard, GUARD_ONE_TRANSFER), 2);
}
