/* Runs the scenarios of rule_test.h, and defines those that apply to all releases of libraft. */
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "rule_test.h"

TEST_FIXTURE(setup, teardown);

enum { EXIT_HARM = 10, EXIT_NO_HARM, EXIT_BROKEN };

bool rule_is_covered[GUARD__COUNT];
static volatile sig_atomic_t expects_crash;

void
rule_expect_crash(void)
{
	expects_crash = true;
}

static void
on_fatal_signal(int number)
{
	_exit(number == SIGSEGV && expects_crash ? EXIT_HARM : EXIT_BROKEN);
}

/* The run without the rule is in a child process, because it may leave the core damaged. */
void
rule_check(enum shim_rule rule, bool (*scenario)(void))
{
	pid_t child = fork();
	int status = 0;

	if (child == 0) {
		/* A failed assertion must not return to cmocka's loop over the tests. */
		setenv("CMOCKA_TEST_ABORT", "1", true);
		signal(SIGABRT, on_fatal_signal);
		signal(SIGSEGV, on_fatal_signal);
		expects_crash = false;
		node.options.off[rule] = true;
		_exit(scenario() ? EXIT_HARM : EXIT_NO_HARM);
	}
	assert_true(child > 0 && waitpid(child, &status, 0) == child);
	if (scenario())
		fail_msg("the harm occurs despite the rule");
	if (WIFEXITED(status) && WEXITSTATUS(status) == EXIT_NO_HARM)
		fail_msg("the harm does not occur without the rule");
	if (!WIFEXITED(status) || WEXITSTATUS(status) != EXIT_HARM)
		fail_msg("the scenario does not finish without the rule");
}

TEST(every_rule_has_a_scenario_or_an_argument)
{
	start();
	for (unsigned i = 0; i < GUARD__COUNT; i++)
		if (!rule_is_covered[i])
			fail_msg("rule %s has neither", shim_rule_name((enum shim_rule)i));
}

/* The previous leader may have committed entry 2, so a read would be stale without it. */
RULE_TEST(NOOP, leader_is_ready_before_it_has_applied_its_log)
{
	node.log[0].term = 1;
	node.n_log = 1;
	start();
	win_election();
	all_appends_done();
	return node.n_noops != 0 && node.n_applied == 0;
}

/* On 0.15, the member becomes a candidate too early, and misses the configuration. On 0.22, it
 * ignores the message. */
RULE_TEST(PENDING, transfer_during_a_write_goes_wrong)
{
	start();
	send_configuration(2, 2, 1, 1, 2);
	send_timeout_now(2);
	append_done();
	return raft_state(&node.raft) != RAFT_CANDIDATE || node.raft.configuration.n != 2;
}

/* The leader of term 4 restores entry 2 of term 2, whose first write is still pending. On 0.15,
 * that write is acknowledged although a truncation follows it. On 0.22, the entry is never stored. */
RULE_TEST(CONFLICT_WAIT, entry_that_returns_during_its_write_is_not_durable)
{
	const struct test_entry first = { 2, 0 };

	start();
	send_log(2, 2, 1, 1, 1, &first);
	send_entries(3, 3, 1, 1, 1);
	send_log(2, 4, 1, 1, 1, &first);
	append_done();
	if (last_acknowledged() == 2 && node.n_appends != 0)
		return true;
	all_appends_done();
	send_log(2, 4, 1, 1, 1, &first);
	all_appends_done();
	return last_acknowledged() != 2;
}

/* Entry 2 is committed and entry 3 is not, so a snapshot at 2 must have four voters. */
RULE_TEST(SNAPSHOT_CONF, snapshot_has_the_wrong_configuration)
{
	start();
	raft_set_snapshot_threshold(&node.raft, 2);
	send_configuration(2, 2, 1, 1, 4);
	send_configuration(2, 2, 2, 2, 5);
	all_appends_done();
	heartbeat(2, 2, 3, 2, 2);
	return node.put != NULL && node.put_n_voters != 4;
}

RULE_TEST(SKIP_SNAPSHOT, entries_that_overlap_the_snapshot_are_rejected)
{
	start();
	send_snapshot(2, 2, 10, 2);
	snapshot_done();
	send_entries(2, 2, 8, 2, 4);
	all_appends_done();
	return last_acknowledged() != 12;
}

/* The candidate would repeat its pre-vote for a term that this member has already left. */
RULE_TEST(OWN_TERM, candidate_never_learns_the_newer_term)
{
	struct raft_message message = { .type = RAFT_REQUEST_VOTE };

	node.disk_term = 5;
	start();
	message.request_vote = (struct raft_request_vote){
		.term = 3, .candidate_id = 2, .pre_vote = true
	};
	receive(&message, 2);
	return last_sent(RAFT_REQUEST_VOTE_RESULT)->request_vote_result.term != 5;
}

/* Starts a member that lost its disk in term 2. */
static void
start_rejoining(void)
{
	static struct rejoin rejoin = { .phase = REJOIN_CATCHING_UP, .term = 2 };

	node.options.rejoin = &rejoin;
	start();
}

RULE_TEST(REJOIN, member_votes_in_a_term_whose_vote_it_has_lost)
{
	start_rejoining();
	request_vote(3, 2);
	return has_granted_vote();
}

RULE_TEST(REJOIN, member_campaigns_with_an_empty_log)
{
	start_rejoining();
	node.now += 2001;
	tick();
	return count_sent(RAFT_REQUEST_VOTE) != 0;
}

RULE_TEST(REJOIN, member_elects_itself_in_a_past_configuration)
{
	node.log[0] = (struct test_entry){ 1, 1 };
	node.n_log = 1;
	start_rejoining();
	node.now += 2001;
	tick();
	assert_int_equal(node.raft.id, 1);
	return raft_state(&node.raft) == RAFT_LEADER;
}

static jmp_buf process_end;

static void
end_process(const char *reason, void *data)
{
	UNUSED(reason);
	UNUSED(data);
	longjmp(process_end, 1);
}

static raft_index
applied_is_2(void *data)
{
	UNUSED(data);
	return 2;
}

/* Restarts a member whose store has applied entry 2. The core has forgotten that. */
static void
start_with_applied_entry(void)
{
	node.log[0].term = node.disk_term = 2;
	node.n_log = 1;
	node.options.applied = applied_is_2;
	start();
}

RULE_TEST(APPLIED, store_keeps_an_entry_that_the_leader_overwrites)
{
	node.options.lost = end_process;
	start_with_applied_entry();
	if (setjmp(process_end) != 0)
		return false;
	send_entries(3, 3, 1, 1, 1);
	all_appends_done();
	return last_acknowledged() == 2;
}

RULE_TEST(APPLIED, store_keeps_an_entry_that_a_snapshot_contradicts)
{
	start_with_applied_entry();
	send_snapshot(3, 3, 2, 3);
	return node.put != NULL;
}

RULE_TEST(LOST_LOG, follower_that_lost_its_log_gets_no_entries)
{
	start();
	lead();
	node.n_sent = 0;
	reject(2, 2, 1);
	node.now += 100;
	tick();
	for (unsigned i = 0; i < node.n_sent; i++)
		if (node.sent[i].server_id == 2 && node.sent[i].append_entries.n_entries != 0)
			return false;
	return true;
}

/* Starts the only voter, which has led in term 2. */
static void
start_sole_voter(void)
{
	node.log[0] = (struct test_entry){ 2, 1 };
	node.n_log = 1;
	node.disk_term = 2;
	start();
	assert_int_equal(raft_state(&node.raft), RAFT_LEADER);
}

RULE_TEST(SELF_ELECTION, restarted_sole_voter_leads_in_the_same_term)
{
	start_sole_voter();
	return node.raft.current_term == 2 || node.disk_term == 2;
}

RULE_TEST(SELF_ELECTION, deposed_sole_voter_leads_in_the_term_of_another)
{
	start_sole_voter();
	request_vote(2, 9);
	assert_true(has_granted_vote());
	node.now += 2001;
	tick();
	assert_int_equal(raft_state(&node.raft), RAFT_LEADER);
	return node.raft.current_term == 9 || node.disk_term == 9;
}

/* Lets member 2 lead, step down, and then ask for a vote in the usual way. Returns true if the
 * vote is refused. */
static bool
refuses_former_leader(void)
{
	struct raft_message message = { .type = RAFT_REQUEST_VOTE };

	heartbeat(2, 2, 1, 1, 1);
	node.now += 2001;
	tick();
	message.request_vote = (struct raft_request_vote){
		.term = 3, .candidate_id = 2, .last_log_index = 2, .last_log_term = 2
	};
	receive(&message, 2);
	return !has_granted_vote();
}

RULE_TEST(PASSIVE_VOTE, learner_refuses_the_candidate_that_has_promoted_it)
{
	node.is_learner = true;
	start();
	return refuses_former_leader();
}

RULE_TEST(PASSIVE_VOTE, rejoining_member_refuses_the_sole_survivor)
{
	start_rejoining();
	node.options.rejoin->vote_for = 2;
	return refuses_former_leader();
}
