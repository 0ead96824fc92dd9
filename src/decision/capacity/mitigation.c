/* The transitions of an episode's mitigation. mitigation.h has the diagram. */
#include "decision/capacity/mitigation.h"

#include <assert.h>

#include "decision/ablation.h"

/* The phases that may follow each phase. */
#define TO(phase) (1u << MITIGATION_##phase)
static const unsigned next_phases[] = {
	[MITIGATION_UNTRIED] = TO(TRIED),
	[MITIGATION_TRIED] = TO(IN_PLACE) | TO(UNTRIED),
	[MITIGATION_IN_PLACE] = TO(TRIED) | TO(UNTRIED),
};
#undef TO

static void
enter(struct mitigation *m, enum mitigation_phase phase)
{
	assert((next_phases[m->phase] & 1u << phase) != 0);
	m->phase = phase;
}

/* The replicas that the last episode has left count as a trial of this one. */
static void
note_recurrence(struct mitigation *m, const struct mitigation_input *in)
{
	m->recurrence_steps = RECURRENCE_STEPS;
	if (m->phase == MITIGATION_UNTRIED) {
		m->trial_size = in->desired;
		enter(m, MITIGATION_TRIED);
	}
}

static void
follow_size(struct mitigation *m, const struct mitigation_input *in)
{
	/* In the other phases of a trial, only the load can have changed the size. */
	bool may_be_step = in->trial->phase == TRIAL_MEASURING || in->trial->phase == TRIAL_IDLE;
	uint32_t size = in->size;

	if (!in->has_reported && size >= m->measured_size) {
		/* A size that keeps changing, as on a ramp, must not block the next step. */
		if (!rule_acts(CONTROL_RULE_STEP_ON_RAMP,
			++m->unmeasured_steps > 2 * in->span_steps))
			return;
		size = MAX(in->smallest_size, m->measured_size);
	}
	if (m->phase == MITIGATION_TRIED && size > m->measured_size && may_be_step)
		enter(m, MITIGATION_IN_PLACE);
	m->measured_size = size;
	m->unmeasured_steps = 0;
}

static void
follow_trial(struct mitigation *m, const struct trial *trial)
{
	m->idle_steps = trial_is_running(trial) ? 0 : m->idle_steps + 1;
	if (trial_is_running(trial)) {
		m->trial_size = trial->to;
		if (m->phase == MITIGATION_UNTRIED)
			enter(m, MITIGATION_TRIED);
	} else if (trial->phase == TRIAL_UNDOING) {
		enum mitigation_phase phase = trial->from == 0 ? MITIGATION_UNTRIED :
								 MITIGATION_TRIED;

		m->trial_size = trial->from;
		if (m->phase != phase)
			enter(m, phase);
	}
}

void
mitigation_init(struct mitigation *m, uint32_t size)
{
	*m = (struct mitigation){ .measured_size = size };
}

void
mitigation_release(struct mitigation *m)
{
	m->idle_steps = 0;
}

void
mitigation_advance(struct mitigation *m, const struct mitigation_input *in)
{
	if (in->has_returned)
		note_recurrence(m, in);
	if (m->recurrence_steps > 0)
		m->recurrence_steps--;
	follow_size(m, in);
	follow_trial(m, in->trial);
}
