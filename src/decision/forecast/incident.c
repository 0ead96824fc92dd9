/* The transitions of an incident. incident.h has the diagram. */
#include "decision/forecast/incident.h"

#include <assert.h>

enum { HEALTHY_STEPS_MIN = 3 }; /* They span two scrapes. Fewer do not show health. */

/* The phases that may follow each phase. */
#define TO(phase) (1u << INCIDENT_##phase)
static const unsigned next_phases[] = {
	[INCIDENT_NONE] = TO(SUSPECTED),
	[INCIDENT_SUSPECTED] = TO(CONFIRMED) | TO(FADING) | TO(NONE),
	[INCIDENT_CONFIRMED] = TO(RECOVERING) | TO(NONE),
	[INCIDENT_FADING] = TO(SUSPECTED) | TO(NONE),
	[INCIDENT_RECOVERING] = TO(CONFIRMED) | TO(NONE),
};
#undef TO

static void
enter(struct incident *i, enum incident_phase phase)
{
	assert((next_phases[i->phase] & 1u << phase) != 0);
	i->phase = phase;
	i->healthy_steps = 0;
	if (phase == INCIDENT_NONE)
		*i = (struct incident){ 0 };
}

/* Predicates */

static bool
has_lasting_symptom(const struct incident *i, const struct incident_input *in)
{
	return incident_has_lasting_symptom(i, in->symptom, in->span_steps);
}

/* An overload usually calls for action at once. Mere slowness gets a small step, which can be
 * judged only against metrics that the symptom has filled. That step is therefore ordered such
 * that its replicas become ready at that time. */
static bool
calls_for_action(const struct incident *i, const struct incident_input *in)
{
	if (!symptom_is_overload(in->symptom))
		return has_lasting_symptom(i, in);
	return !in->is_only_slowness || i->steps + in->startup_steps >= in->span_steps - 1.0;
}

static bool
is_over(const struct incident *i, const struct incident_input *in)
{
	if (in->symptom != SYMPTOM_NONE)
		return in->is_incurable && has_lasting_symptom(i, in);
	/* The metrics must first lose the wait, or it would become the normal time of a call. */
	return in->is_measured && i->healthy_steps >= HEALTHY_STEPS_MIN &&
	    i->healthy_steps >= in->span_steps;
}

/* Phases */

static void
note_symptom(struct incident *i, const struct incident_input *in)
{
	if (i->phase == INCIDENT_NONE || i->phase == INCIDENT_FADING)
		enter(i, INCIDENT_SUSPECTED);
	else if (i->phase == INCIDENT_RECOVERING)
		enter(i, INCIDENT_CONFIRMED);
	if (i->phase == INCIDENT_SUSPECTED && calls_for_action(i, in))
		enter(i, INCIDENT_CONFIRMED);
	if (symptom_is_overload(in->symptom))
		i->mild_steps = 0;
}

static void
note_health(struct incident *i)
{
	if (i->phase == INCIDENT_SUSPECTED)
		enter(i, INCIDENT_FADING);
	else if (i->phase == INCIDENT_CONFIRMED)
		enter(i, INCIDENT_RECOVERING);
	/* A stall that follows must not count as a lasting symptom. */
	if (++i->healthy_steps >= HEALTHY_STEPS_MIN)
		i->mild_steps = 0;
}

bool
incident_advance(struct incident *i, const struct incident_input *in, struct incident_summary *ret)
{
	if (in->symptom != SYMPTOM_NONE)
		note_symptom(i, in);
	if (incident_is_open(i)) {
		i->steps++;
		i->mild_steps++;
	}
	if (in->symptom == SYMPTOM_NONE && in->is_measured)
		note_health(i);
	if (!incident_is_open(i) || !is_over(i, in))
		return false;
	*ret = (struct incident_summary){ .was_confirmed = incident_is_confirmed(i),
		.symptom_steps = i->steps - i->healthy_steps };
	enter(i, INCIDENT_NONE);
	return true;
}
