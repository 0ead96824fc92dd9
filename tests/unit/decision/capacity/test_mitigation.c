/* Tests the state machine of an episode's mitigation directly, from a table of transitions. */
#include "decision/capacity/mitigation.h"
#include "unit/harness.h"

enum { SPAN_STEPS = 5 };

/* Runs steps with the input `in`, while a trial from 8 to 10 replicas is in `phase`. */
static void
run(struct mitigation *m, int steps, enum trial_phase phase, struct mitigation_input in)
{
	const struct trial trial = { .phase = phase, .from = 8, .to = 10 };

	in.trial = &trial;
	in.span_steps = SPAN_STEPS;
	while (steps-- > 0)
		mitigation_advance(m, &in);
}

/* Before each row, 8 replicas have reported, and the latest trial, if any, has left 9. */
TEST(each_step_leads_to_its_phase)
{
#define P(phase) MITIGATION_##phase
	/* clang-format off */
	static const struct {
		enum mitigation_phase before;
		struct trial trial;
		uint32_t reported_size;
		bool has_returned;
		enum mitigation_phase after;
		uint32_t trial_size;
	} rows[] = {
		/* Replicas that the load has ordered are no step. */
		{ P(UNTRIED),  { .phase = TRIAL_IDLE },               12, false, P(UNTRIED),  0 },
		{ P(TRIED),    { .phase = TRIAL_STARTING, .to = 16 }, 12, false, P(TRIED),    16 },
		{ P(TRIED),    { .phase = TRIAL_PAUSED },             12, false, P(TRIED),    9 },
		/* A step is in place once its replicas have reported, and stays so. */
		{ P(UNTRIED),  { .phase = TRIAL_STARTING, .to = 10 },  8, false, P(TRIED),    10 },
		{ P(TRIED),    { .phase = TRIAL_MEASURING, .to = 9 },  8, false, P(TRIED),    9 },
		{ P(TRIED),    { .phase = TRIAL_MEASURING, .to = 9 },  9, false, P(IN_PLACE), 9 },
		{ P(TRIED),    { .phase = TRIAL_IDLE },                9, false, P(IN_PLACE), 9 },
		{ P(IN_PLACE), { .phase = TRIAL_STARTING, .to = 18 },  8, false, P(IN_PLACE), 18 },
		/* An undo takes the step back. */
		{ P(UNTRIED),  { .phase = TRIAL_UNDOING, .from = 6 },  8, false, P(TRIED),    6 },
		{ P(TRIED),    { .phase = TRIAL_UNDOING, .from = 6 },  8, false, P(TRIED),    6 },
		{ P(IN_PLACE), { .phase = TRIAL_UNDOING, .from = 6 },  8, false, P(TRIED),    6 },
		{ P(UNTRIED),  { .phase = TRIAL_UNDOING, .from = 0 },  8, false, P(UNTRIED),  0 },
		{ P(TRIED),    { .phase = TRIAL_UNDOING, .from = 0 },  8, false, P(UNTRIED),  0 },
		{ P(IN_PLACE), { .phase = TRIAL_UNDOING, .from = 0 },  8, false, P(UNTRIED),  0 },
		/* A returned symptom inherits the replicas of the last episode. */
		{ P(UNTRIED),  { .phase = TRIAL_IDLE },                8, true,  P(TRIED),    8 },
		{ P(IN_PLACE), { .phase = TRIAL_IDLE },                8, true,  P(IN_PLACE), 9 },
	};
	/* clang-format on */
#undef P

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct mitigation m = { .phase = rows[i].before,
			.measured_size = 8,
			.trial_size = rows[i].before == MITIGATION_UNTRIED ? 0 : 9 };
		const struct mitigation_input in = { .trial = &rows[i].trial,
			.desired = rows[i].reported_size,
			.size = rows[i].reported_size,
			.span_steps = SPAN_STEPS,
			.has_reported = true,
			.has_returned = rows[i].has_returned };

		mitigation_advance(&m, &in);
		if (m.phase != rows[i].after || m.trial_size != rows[i].trial_size)
			fail_msg("row %zu: got phase %d and size %u", i, (int)m.phase,
			    m.trial_size);
		assert_int_equal(m.measured_size, rows[i].reported_size);
	}
}

TEST(size_that_keeps_rising_is_measured_after_two_spans)
{
	const struct mitigation_input in = { .size = 12, .smallest_size = 10 };
	struct mitigation m;

	mitigation_init(&m, 8);
	run(&m, 2 * SPAN_STEPS, TRIAL_MEASURING, in);
	assert_int_equal(m.measured_size, 8);
	assert_int_equal(m.phase, MITIGATION_TRIED);
	run(&m, 1, TRIAL_MEASURING, in);
	assert_int_equal(m.measured_size, 10);
	assert_int_equal(m.phase, MITIGATION_IN_PLACE);
}

TEST(smaller_size_needs_no_report)
{
	struct mitigation m;

	mitigation_init(&m, 10);
	run(&m, 1, TRIAL_UNDOING, (struct mitigation_input){ .size = 8 });
	assert_int_equal(m.measured_size, 8);
}

TEST(only_a_running_trial_restarts_the_idle_steps)
{
	const struct mitigation_input in = { .size = 8 };
	struct mitigation m;

	mitigation_init(&m, 8);
	run(&m, 4, TRIAL_IDLE, in);
	assert_int_equal(m.idle_steps, 4);
	run(&m, 1, TRIAL_STARTING, in);
	run(&m, 1, TRIAL_UNDOING, in);
	run(&m, 2, TRIAL_PAUSED, in);
	assert_int_equal(m.idle_steps, 3);
}

TEST(recurrence_expires_after_five_minutes)
{
	struct mitigation_input in = { .desired = 8, .size = 8, .has_returned = true };
	struct mitigation m;

	mitigation_init(&m, 8);
	run(&m, 1, TRIAL_IDLE, in);
	in.has_returned = false;
	run(&m, 5 * 60 / FORECAST_STEP_S - 2, TRIAL_IDLE, in);
	assert_int_not_equal(m.recurrence_steps, 0);
	run(&m, 1, TRIAL_IDLE, in);
	assert_int_equal(m.recurrence_steps, 0);
}
