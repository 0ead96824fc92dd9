/* Tests the rules for forwarding and retrying requests. */
#include "unit/controller/json_helpers.h"

#include "controller/rpc/forwarding.h"

#define NOW_NS (100 * NS_PER_S)

/* An idempotent leader command with a deadline in ten seconds. */
static const struct forwarding command = {
	.deadline_ns = NOW_NS + 10 * NS_PER_S, .for_leader = true, .idempotent = true
};
static const struct forwarding_env follower = { .mono_ns = NOW_NS, .leader = 2 };
static const struct forwarding_env leader = { .mono_ns = NOW_NS, .leader = 1, .is_leader = true };
static const struct forwarding_env leaderless = { .mono_ns = NOW_NS };

TEST(local_command_runs_on_any_member)
{
	struct forwarding local = command;

	local.for_leader = false;
	assert_int_equal(forwarding_next_step(&local, &follower), FORWARDING_RUN);
	assert_int_equal(forwarding_next_step(&local, &leaderless), FORWARDING_RUN);
	local.forwarded = true;
	assert_int_equal(forwarding_next_step(&local, &follower), FORWARDING_RUN);
}

TEST(a_command_goes_to_the_leader)
{
	assert_int_equal(forwarding_next_step(&command, &leader), FORWARDING_RUN);
	assert_int_equal(forwarding_next_step(&command, &follower), FORWARDING_FORWARD);
	assert_int_equal(forwarding_next_step(&command, &leaderless), FORWARDING_NO_LEADER);
}

/* Otherwise two members that each take the other for the leader would loop. */
TEST(command_is_forwarded_only_once)
{
	struct forwarding sent = command;

	sent.forwarded = true;
	assert_int_equal(forwarding_next_step(&sent, &leader), FORWARDING_RUN);
	assert_int_equal(forwarding_next_step(&sent, &follower), FORWARDING_LEADER_MOVED);
	assert_int_equal(forwarding_next_step(&sent, &leaderless), FORWARDING_NO_LEADER);
}

TEST(shutdown_or_cancel_ends_the_request)
{
	struct forwarding canceled = command;
	struct forwarding_env stopping = leader;

	canceled.canceled = true;
	stopping.stopping = true;
	assert_int_equal(forwarding_next_step(&canceled, &leader), FORWARDING_CANCELED);
	assert_int_equal(forwarding_next_step(&command, &stopping), FORWARDING_STOPPING);
}

TEST(unproposed_command_is_retried_until_the_deadline)
{
	struct forwarding attempt = command;
	struct forwarding_env now = leaderless;
	unsigned tries = 0;

	attempt.idempotent = false; /* safe to retry, because nothing was proposed */
	while (forwarding_should_retry(&attempt, tries % 2 == 0 ? ERR_NOLEADER : ERR_NOTLEADER,
	    &now)) {
		now.mono_ns += FORWARDING_RETRY_MS * NS_PER_MS;
		assert_true(now.mono_ns <= attempt.deadline_ns);
		tries++;
	}
	assert_int_equal(tries, 10000 / FORWARDING_RETRY_MS);
	assert_int_equal(forwarding_final_code(&attempt, ERR_NOLEADER), ERR_NOLEADER);
}

TEST(timeout_is_retried_only_if_idempotent)
{
	struct forwarding with = command, without = command;

	without.idempotent = false;
	assert_true(forwarding_should_retry(&with, ERR_TIMEOUT, &follower));
	assert_false(forwarding_should_retry(&without, ERR_TIMEOUT, &follower));
}

TEST(a_refusal_is_final)
{
	static const enum err codes[] = { ERR_REFUSED, ERR_INVAL, ERR_LIMIT, ERR_BUSY, ERR_NOTFOUND,
		ERR_CANCELLED };

	for (size_t i = 0; i < ARRAY_LEN(codes); i++) {
		struct forwarding attempt = command;

		assert_false(forwarding_should_retry(&attempt, codes[i], &leader));
		assert_int_equal(forwarding_final_code(&attempt, codes[i]), codes[i]);
	}
}

/* The first attempt may have committed, even if later ones found no leader. */
TEST(timeout_is_not_reported_as_no_leader)
{
	struct forwarding attempt = command;

	assert_true(forwarding_should_retry(&attempt, ERR_TIMEOUT, &follower));
	assert_true(forwarding_should_retry(&attempt, ERR_NOLEADER, &leaderless));
	assert_int_equal(forwarding_final_code(&attempt, ERR_NOLEADER), ERR_TIMEOUT);
	assert_int_equal(forwarding_final_code(&attempt, ERR_NOTLEADER), ERR_TIMEOUT);
	assert_int_equal(forwarding_final_code(&attempt, ERR_BUSY), ERR_TIMEOUT);
	/* The state machine's verdict covers all attempts. */
	assert_int_equal(forwarding_final_code(&attempt, ERR_REFUSED), ERR_REFUSED);
}

TEST(forwarded_request_is_not_retried_here)
{
	struct forwarding sent = command;

	sent.forwarded = true;
	assert_false(forwarding_should_retry(&sent, ERR_NOTLEADER, &follower));
	assert_int_equal(forwarding_final_code(&sent, ERR_NOTLEADER), ERR_NOTLEADER);
	assert_false(forwarding_should_retry(&sent, ERR_TIMEOUT, &follower));
	assert_int_equal(forwarding_final_code(&sent, ERR_NOTLEADER), ERR_TIMEOUT);
}

TEST(no_retry_after_cancel_or_shutdown)
{
	struct forwarding canceled = command, attempt = command;
	struct forwarding_env stopping = follower;

	canceled.canceled = true;
	stopping.stopping = true;
	assert_false(forwarding_should_retry(&canceled, ERR_NOLEADER, &follower));
	assert_false(forwarding_should_retry(&attempt, ERR_NOLEADER, &stopping));
}
