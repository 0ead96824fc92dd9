/* Tests when a leader hands over, in a model of three members. */
#include "controller/health/handover.h"
#include "unit/harness.h"

enum { N = 3, POLL_S = 2 };

static struct {
	struct arena *arena;
	struct handover handovers[N];
	struct value agents[N];
	int64_t now_s, transferred_s[N]; /* 0 = never */
	size_t leader;
	unsigned n_transfers;
} m;

static int
setup(void **state)
{
	UNUSED(state);
	memset(&m, 0, sizeof(m));
	m.arena = arena_new();
	m.now_s = 1;
	return 0;
}

static int
teardown(void **state)
{
	UNUSED(state);
	arena_free(m.arena);
	return 0;
}

TEST_FIXTURE(setup, teardown);

/* Sets the agents that report to the leader and to the two members after it. */
static void
set_reporting(const char *leader, const char *next, const char *third)
{
	const char *texts[N] = { leader, next, third };

	for (size_t i = 0; i < N; i++)
		assert_int_equal(value_from_json(m.arena, str_from_c(texts[i]), NULL,
				     &m.agents[(m.leader + i) % N], NULL),
		    OK);
}

static void
transfer(size_t to)
{
	m.transferred_s[m.leader] = m.now_s;
	m.leader = to;
	m.n_transfers++;
}

static void
run(int64_t seconds)
{
	for (; seconds > 0; seconds -= POLL_S) {
		struct handover_member members[N];
		uint64_t id;

		m.now_s += POLL_S;
		for (size_t i = 0; i < N; i++) {
			size_t k = (m.leader + i) % N;

			members[i] = (struct handover_member){ k + 1, m.agents[k],
				m.transferred_s[k] == 0 ? -1 : m.now_s - m.transferred_s[k] };
		}
		id = handover_poll(&m.handovers[m.leader], members, N, m.now_s * NS_PER_S);
		if (id == 0)
			continue;
		handover_record(&m.handovers[m.leader], m.now_s * NS_PER_S);
		transfer((size_t)id - 1);
	}
}

TEST(follower_that_hears_most_takes_over_once)
{
	set_reporting("{}", "{\"eu\":6}", "{\"eu\":9}");
	run(8);
	assert_int_equal(m.n_transfers, 0);
	run(2);
	assert_int_equal(m.leader, 2);
	run(7200);
	assert_int_equal(m.n_transfers, 1);
}

TEST(leader_that_receives_a_third_fewer_hands_over)
{
	set_reporting("{\"eu\":201}", "{\"eu\":300}", "{}");
	run(60);
	assert_int_equal(m.n_transfers, 0);
	set_reporting("{\"eu\":200}", "{\"eu\":300}", "{}");
	run(10);
	assert_int_equal(m.leader, 1);
}

TEST(small_brief_or_balanced_differences_change_nothing)
{
	set_reporting("{\"eu\":7}", "{\"eu\":10}", "null");
	run(60);
	set_reporting("{\"eu\":1}", "{\"us\":1000}", "{}");
	run(60);
	for (int i = 0; i < 10; i++) {
		set_reporting("{}", "{\"eu\":1}", "{\"eu\":1}");
		run(8);
		set_reporting("{\"eu\":1}", "{\"eu\":1}", "{\"eu\":1}");
		run(2);
	}
	assert_int_equal(m.n_transfers, 0);
}

TEST(one_region_moves_leadership_once_per_hour)
{
	for (int s = 0; s < 3600; s += POLL_S) {
		set_reporting("{\"eu\":1,\"us\":1}", "{\"eu\":1,\"us\":1,\"evil\":1000}",
		    "{\"eu\":1,\"us\":1,\"evil\":1000}");
		run(POLL_S);
	}
	assert_int_equal(m.n_transfers, 1);
	/* It cannot keep a leader in place that the other regions do not reach. */
	set_reporting("{\"evil\":1000}", "{\"eu\":1,\"us\":1}", "{\"eu\":1,\"us\":1}");
	run(10);
	assert_int_equal(m.n_transfers, 2);
}

TEST(operators_transfer_is_not_reversed)
{
	set_reporting("{\"eu\":3}", "{}", "{}");
	transfer(1);
	run(580);
	assert_int_equal(m.leader, 1);
	set_reporting("{}", "{\"eu\":2}", "{\"eu\":3}"); /* The third member may take over. */
	run(10);
	assert_int_equal(m.leader, 2);
}

TEST(loss_that_follows_the_leader_is_rate_limited)
{
	for (int s = 0; s < 600; s += POLL_S) {
		set_reporting("{}", "{\"eu\":1}", "{\"eu\":1}");
		run(POLL_S);
	}
	assert_int_equal(m.n_transfers, N * 2);
	for (int s = 0; s < 600; s += POLL_S) {
		set_reporting("{}", "{\"eu\":1}", "{\"eu\":1}");
		run(POLL_S);
	}
	assert_int_equal(m.n_transfers, N * 3);
}

/* A leader that has fallen behind */

enum { ELECTION_MS = 1000, STUCK_MS = CLUSTER_STUCK_TIMEOUTS * ELECTION_MS };

/* Returns the status of leader 1, whose followers have stored more than it for so long. */
static struct cluster_status
lagging(int64_t second_ms, int64_t third_ms)
{
	return (struct cluster_status){ .id = 1,
		.log_wait_ms = MAX(second_ms, third_ms),
		.n_members = N,
		.members = {
		    { .id = 1, .connected = true },
		    { .id = 2, .connected = true, .stored_ahead_ms = second_ms },
		    { .id = 3, .connected = true, .stored_ahead_ms = third_ms },
		} };
}

/* Returns the successor, if member 2 gave up the leadership `transferred_s` ago (-1 = never). */
static uint64_t
successor(struct cluster_status status, int64_t transferred_s)
{
	const struct handover_member members[N] = {
		{ 1, VALUE_UNDEF, -1 },
		{ 2, VALUE_UNDEF, transferred_s },
		{ 3, VALUE_UNDEF, -1 },
	};

	return handover_check_lag(&m.handovers[0], &status, members, ELECTION_MS,
	    m.now_s * NS_PER_S);
}

TEST(leader_gives_way_only_to_a_majority_that_is_clearly_ahead)
{
	struct cluster_status status = lagging(0, 0);

	status.log_wait_ms = 60 * ELECTION_MS; /* All disks are stalled. */
	assert_int_equal(successor(status, -1), 0);
	assert_int_equal(successor(lagging(ELECTION_MS - 1, ELECTION_MS - 1), -1), 0);
	assert_int_equal(successor(lagging(STUCK_MS - 1, 0), -1), 0);
	assert_int_equal(successor(lagging(ELECTION_MS, ELECTION_MS), -1), 2);
	status = lagging(ELECTION_MS, ELECTION_MS);
	status.members[2].suffrage = CLUSTER_LEARNER;
	assert_int_equal(successor(status, -1), 0);
}

TEST(successor_has_applied_the_most)
{
	struct cluster_status status = lagging(ELECTION_MS, ELECTION_MS);

	status.members[2].applied_index = 7;
	assert_int_equal(successor(status, -1), 3);
}

TEST(slow_leader_obeys_the_limits_and_a_stuck_one_does_not)
{
	assert_int_equal(successor(lagging(ELECTION_MS, ELECTION_MS), HANDOVER_HOLD_S - 1), 3);
	for (int i = 0; i < HANDOVER_BURST; i++)
		handover_record(&m.handovers[0], m.now_s * NS_PER_S);
	assert_int_equal(successor(lagging(STUCK_MS - 1, STUCK_MS - 1), -1), 0);
	assert_int_equal(successor(lagging(STUCK_MS, STUCK_MS), 1), 2);
	m.now_s += HANDOVER_HOLD_S;
	assert_int_equal(successor(lagging(ELECTION_MS, ELECTION_MS), -1), 2);
}

TEST(stuck_leader_needs_only_one_successor)
{
	struct cluster_status status = lagging(0, 0);

	status.members[1].connected = false;
	status.members[2].applied_ahead_ms = STUCK_MS - 1;
	assert_int_equal(successor(status, -1), 0);
	status.members[2].applied_ahead_ms = STUCK_MS;
	assert_int_equal(successor(status, -1), 3);
	assert_int_equal(successor(lagging(0, STUCK_MS), -1), 3);
}

TEST(successors_take_turns_after_a_failed_transfer)
{
	struct cluster_status status = lagging(STUCK_MS, STUCK_MS);

	status.members[1].applied_index = 7;
	handover_record_failure(&m.handovers[0], 2);
	assert_int_equal(successor(status, -1), 3);
	assert_int_equal(successor(lagging(STUCK_MS, 0), -1), 2);
	handover_record_failure(&m.handovers[0], 3);
	assert_int_equal(successor(status, -1), 2);
}
