/* Extends a service of three hours to days, which show what a learned limit does later. */
#include "harm.h"

/* Events begin in the first RUN_S of a period, and lasting changes end in its last RUN_S. The 6.5
 * hours between those outlast the six after which a confirmed limit rises. */
enum { PERIOD_S = 2 * RUN_S + 390 * 60 };

void
prolong_scenario(struct sim_scenario *s, uint64_t hours)
{
	size_t n_events = s->n_events;

	s->length_s = s->to_s = 3600.0 * (double)hours;
	/* Lasting changes end in the opposite order, so the service returns through states that it
	 * has had. */
	for (struct sim_event *e = s->events; e < s->events + n_events; e++)
		if (e->to_s > RUN_S)
			e->to_s = PERIOD_S - e->from_s;
	for (double start_s = PERIOD_S; start_s < s->length_s; start_s += PERIOD_S) {
		/* A service with many events has room for fewer periods, and then stays calm. */
		if (s->n_events + n_events > SIM_SCENARIO_EVENTS_MAX)
			return;
		for (size_t i = 0; i < n_events; i++) {
			struct sim_event *copy = &s->events[s->n_events++];

			*copy = s->events[i];
			copy->from_s += start_s;
			copy->to_s += start_s;
		}
	}
}
