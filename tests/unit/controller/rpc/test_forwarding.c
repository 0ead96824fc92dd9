/* A request's way: here, to the leader, or once more. */
#include "unit/controller/common.h"

#include "controller/rpc/forwarding.h"

#define NOW_NS (100 * NS_PER_S)

/* A command for the leader, whose client numbers it and waits ten seconds. */
static const struct course command = { .deadline_ns = NOW_NS + 10 * NS_PER_S,
	.for_leader = true, .numbered = true };
static const struct course_now follower = { .mono_ns = NOW_NS, .leader = 2 };
static const struct course_now leader = { .mono_ns = NOW_NS, .leader = 1,
	.leads = true };
static const struct course_now nobody = { .mono_ns = NOW_NS };

static void
any_member_answers_what_needs_no_leader(void **state)
{
	struct course question = command;

	UNUSED(state);
	question.for_leader = false;
	assert_int_equal(course_next(&question, &follower), COURSE_RUN);
	assert_int_equal(course_next(&question, &nobody), COURSE_RUN);
	question.forwarded = true;
	assert_int_equal(course_next(&question, &follower), COURSE_RUN);
}

static void
a_command_goes_to_the_leader(void **state)
{
	UNUSED(state);
	assert_int_equal(course_next(&command, &leader), COURSE_RUN);
	assert_int_equal(course_next(&command, &follower), COURSE_FORWARD);
	assert_int_equal(course_next(&command, &nobody), COURSE_NO_LEADER);
}

/* Two members that take each other for the leader would else send it on for
 * ever. */
static void
a_command_is_sent_on_once(void **state)
{
	struct course sent = command;

	UNUSED(state);
	sent.forwarded = true;
	assert_int_equal(course_next(&sent, &leader), COURSE_RUN);
	assert_int_equal(course_next(&sent, &follower), COURSE_MOVED);
	assert_int_equal(course_next(&sent, &nobody), COURSE_NO_LEADER);
}

static void
who_stops_or_is_waited_for_by_nobody_does_nothing(void **state)
{
	struct course gone = command;
	struct course_now stopping = leader;

	UNUSED(state);
	gone.gone = true;
	stopping.stopping = true;
	assert_int_equal(course_next(&gone, &leader), COURSE_GONE);
	assert_int_equal(course_next(&command, &stopping), COURSE_STOPPING);
}

static void
what_was_never_proposed_is_tried_until_the_client_gives_up(void **state)
{
	struct course course = command;
	struct course_now now = nobody;
	unsigned tries = 0;

	UNUSED(state);
	course.numbered = false; /* needs no number: nothing was done */
	while (course_again(&course,
	    tries % 2 == 0 ? ERR_NOLEADER : ERR_NOTLEADER, &now)) {
		now.mono_ns += COURSE_RETRY_MS * NS_PER_MS;
		assert_true(now.mono_ns <= course.deadline_ns);
		tries++;
	}
	assert_int_equal(tries, 10000 / COURSE_RETRY_MS);
	assert_int_equal(course_code(&course, ERR_NOLEADER), ERR_NOLEADER);
}

static void
what_may_have_been_done_is_tried_again_only_by_its_number(void **state)
{
	struct course with = command, without = command;

	UNUSED(state);
	without.numbered = false;
	assert_true(course_again(&with, ERR_TIMEOUT, &follower));
	assert_false(course_again(&without, ERR_TIMEOUT, &follower));
}

static void
a_refusal_is_final(void **state)
{
	static const enum err codes[] = { ERR_REFUSED, ERR_INVAL, ERR_LIMIT,
		ERR_BUSY, ERR_NOTFOUND, ERR_CANCELLED };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(codes); i++) {
		struct course course = command;

		assert_false(course_again(&course, codes[i], &leader));
		assert_int_equal(course_code(&course, codes[i]), codes[i]);
	}
}

/* After a time-out nobody knows whether it was done: that no later try reached a
 * leader does not change it. */
static void
a_doubt_is_never_told_as_a_no(void **state)
{
	struct course course = command;

	UNUSED(state);
	assert_true(course_again(&course, ERR_TIMEOUT, &follower));
	assert_true(course_again(&course, ERR_NOLEADER, &nobody));
	assert_int_equal(course_code(&course, ERR_NOLEADER), ERR_TIMEOUT);
	assert_int_equal(course_code(&course, ERR_NOTLEADER), ERR_TIMEOUT);
	assert_int_equal(course_code(&course, ERR_BUSY), ERR_TIMEOUT);
	/* What the state answers, it answers for all tries. */
	assert_int_equal(course_code(&course, ERR_REFUSED), ERR_REFUSED);
}

static void
another_members_request_is_tried_again_by_that_member(void **state)
{
	struct course sent = command;

	UNUSED(state);
	sent.forwarded = true;
	assert_false(course_again(&sent, ERR_NOTLEADER, &follower));
	assert_int_equal(course_code(&sent, ERR_NOTLEADER), ERR_NOTLEADER);
	assert_false(course_again(&sent, ERR_TIMEOUT, &follower));
	assert_int_equal(course_code(&sent, ERR_NOTLEADER), ERR_TIMEOUT);
}

static void
nothing_is_tried_again_for_nobody_or_by_who_stops(void **state)
{
	struct course gone = command, course = command;
	struct course_now stopping = follower;

	UNUSED(state);
	gone.gone = true;
	stopping.stopping = true;
	assert_false(course_again(&gone, ERR_NOLEADER, &follower));
	assert_false(course_again(&course, ERR_NOLEADER, &stopping));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(any_member_answers_what_needs_no_leader),
		cmocka_unit_test(a_command_goes_to_the_leader),
		cmocka_unit_test(a_command_is_sent_on_once),
		cmocka_unit_test(
		    who_stops_or_is_waited_for_by_nobody_does_nothing),
		cmocka_unit_test(
		    what_was_never_proposed_is_tried_until_the_client_gives_up),
		cmocka_unit_test(
		    what_may_have_been_done_is_tried_again_only_by_its_number),
		cmocka_unit_test(a_refusal_is_final),
		cmocka_unit_test(a_doubt_is_never_told_as_a_no),
		cmocka_unit_test(
		    another_members_request_is_tried_again_by_that_member),
		cmocka_unit_test(
		    nothing_is_tried_again_for_nobody_or_by_who_stops),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
