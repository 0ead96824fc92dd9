/* Tests the asynchronous write of the term and the vote, and elections on slow disks. */
#include "rule_test.h"

enum { ELECTION_MS = 1000, TICK_MS = 100 }; /* libraft's defaults */

/* Lets time pass, with a tick every TICK_MS. */
static void
run_ms(unsigned ms)
{
	for (unsigned i = 0; i < ms / TICK_MS; i++) {
		node.now += TICK_MS;
		tick();
		node.n_sent = MIN(node.n_sent, SENT_MAX / 2u);
	}
}

static void
pre_vote_from(raft_id from)
{
	struct raft_message message = { .type = RAFT_REQUEST_VOTE_RESULT };

	message.request_vote_result.term = node.raft.current_term + 1;
	message.request_vote_result.vote_granted = true;
	libraft_set_pre_vote(&message.request_vote_result, true);
	receive(&message, from);
}

/* Returns the milliseconds until the candidate gives up its term for the next one. */
static unsigned
time_election(void)
{
	raft_term term = node.raft.current_term;
	unsigned ms = 0;

	for (; node.raft.current_term == term; ms += TICK_MS)
		run_ms(TICK_MS);
	return ms;
}

/* After a crash, the member could vote for a second candidate in that term. */
RULE_TEST(DURABLE_VOTE, vote_is_granted_before_it_is_durable)
{
	bool is_early;

	node.delays_votes = true;
	start();
	request_vote(2, 2);
	is_early = has_granted_vote();
	votes_done();
	assert_true(has_granted_vote());
	assert_int_equal(node.disk_vote, 2);
	return is_early;
}

RULE_TEST(SLOW_VOTERS, candidate_gives_up_before_an_equally_slow_voter_responds)
{
	enum { COMMIT_MS = 4000 };

	node.delays_votes = true;
	start();
	let_election_start();
	run_ms(COMMIT_MS);
	votes_done();
	run_ms(COMMIT_MS);
	return node.raft.current_term != 2;
}

/* The member would depose the leader when the partition heals. */
RULE_TEST(PRE_VOTE, candidate_that_is_cut_off_keeps_raising_its_term)
{
	start();
	raft_set_pre_vote(&node.raft, true);
	let_election_start();
	pre_vote_from(2);
	assert_int_equal(node.raft.current_term, 2);
	run_ms(10 * ELECTION_MS);
	return node.raft.current_term != 2;
}

TEST(term_and_vote_take_one_write)
{
	start();
	request_vote(2, 2);
	assert_int_equal(node.n_stored_votes, 1);
	assert_int_equal(node.disk_term, 2);
	assert_int_equal(node.disk_vote, 2);
}

/* libraft 0.22 sets the term again, which must not erase the vote. */
TEST(repeated_request_writes_nothing)
{
	start();
	request_vote(2, 2);
	request_vote(2, 2);
	assert_int_equal(count_sent(RAFT_REQUEST_VOTE_RESULT), 2);
	assert_int_equal(node.n_stored_votes, 1);
}

TEST(term_is_submitted_before_the_entries_of_its_leader)
{
	node.delays_votes = true;
	start();
	send_entries(2, 2, 1, 1, 1);
	assert_int_equal(node.n_votes_before_append, 1);
	assert_int_equal(shim_durable_term(node.guard), 1);
	heartbeat(2, 2, 2, 2, 1);
	assert_int_equal(node.n_sent, 0);
	votes_done();
	append_done();
	assert_int_equal(shim_durable_term(node.guard), 2);
	assert_int_equal(last_acknowledged(), 2);
}

TEST(stalled_disk_holds_one_response_for_each_candidate)
{
	node.delays_votes = true;
	start();
	for (raft_term term = 2; term < 6; term++)
		request_vote(2 + term % 2, term);
	run_ms(60 * ELECTION_MS);
	assert_int_equal(node.raft.current_term, 5); /* It has not campaigned. */
	votes_done();
	assert_int_equal(node.n_sent, 2);
}

TEST(wait_for_votes_doubles_up_to_a_limit_and_returns_with_a_leader)
{
	/* The election timer adds one to two timeouts, and starts with a tick. */
	static const unsigned extra_timeouts[] = { 0, 1, 3, 7, 7 };

	start();
	let_election_start();
	for (size_t i = 0; i < ARRAY_LEN(extra_timeouts); i++)
		assert_in_range(time_election(), (extra_timeouts[i] + 1) * ELECTION_MS - TICK_MS,
		    (extra_timeouts[i] + 2) * ELECTION_MS + TICK_MS);
	heartbeat(2, node.raft.current_term, 1, 1, 1);
	(void)time_election();
	assert_in_range(time_election(), ELECTION_MS - TICK_MS, 2 * ELECTION_MS + TICK_MS);
}

TEST(leader_stays_while_a_slow_disk_stores_its_noop)
{
	start();
	win_election();
	for (unsigned ms = 0; ms < 4 * ELECTION_MS; ms += TICK_MS) {
		acknowledge(2, 2);
		run_ms(TICK_MS);
	}
	assert_int_equal(raft_state(&node.raft), RAFT_LEADER);
	assert_int_equal(node.n_noops, 0);
	all_appends_done();
	acknowledge(2, 2);
	assert_int_equal(node.n_noops, 1);
}

TEST(leader_hands_over_without_its_disk)
{
	start();
	lead();
	assert_int_equal(propose(8), OK);
	shim_send_timeout_now(node.guard, 2);
	assert_int_equal(last_sent(RAFT_TIMEOUT_NOW)->timeout_now.last_log_index, 3);
	node.delays_votes = true;
	heartbeat(2, 3, 3, 2, 2);
	assert_int_equal(rejoin_leader(&node.raft), 2);
}

TEST(rejoining_member_votes_for_its_leader)
{
	static struct rejoin rejoin = { .phase = REJOIN_CATCHING_UP };

	node.options.rejoin = &rejoin;
	start();
	heartbeat(3, 2, 1, 1, 1);
	assert_int_equal(node.disk_term, 2);
	assert_int_equal(node.disk_vote, 3);
}
