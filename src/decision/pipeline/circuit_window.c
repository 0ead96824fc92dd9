/* Reads a circuit's metric window: the calls since it closed, and its
 * consecutive failures. */
#include "decision/pipeline/internal.h"

enum {
	HIST_SPAN_S = 10, /* Time span of one latency histogram. */
	DISCONNECTED_MAX = 64, /* Disconnected agents that are still in the windows. */
	STREAK_WINDOW_S = 30, /* Window for counting consecutive failures. */
};

size_t
circuit_agents_max(const struct deciding *d)
{
	return d->stats.agents_seen + DISCONNECTED_MAX;
}

/* The window */

/* Returns true if the window's first histogram starts before the circuit last
 * closed. */
static bool
latency_is_old(const struct deciding *d)
{
	int64_t begin_s = object_tick_s(&d->object) - (int64_t)d->window_s;

	return d->breaker.opens != 0 &&
	    begin_s - begin_s % HIST_SPAN_S < d->breaker.since_ns / NS_PER_S;
}

void
circuit_window_read(struct deciding *d)
{
	const struct pipeline_tick *tick = d->object.tick;
	struct decide_evidence *evidence = &d->in.evidence;
	int64_t window_s = d->settings.window_s;
	int64_t since_s = (tick->tick_ns - d->breaker.since_ns) / NS_PER_S;

	if (d->breaker.state == ROW_CLOSED)
		window_s = MIN(window_s, since_s);
	d->window_s = (unsigned)MAX(window_s, 1);
	fleet_read(tick->fleet, d->signal, d->window_s,
	    object_tick_s(&d->object), &d->stats);
	if (d->breaker.state == ROW_CLOSED && latency_is_old(d))
		d->stats.latency = (struct hist){ 0 };
	evidence->warm = window_s >= 1 && signal_whole(&d->stats);
	evidence->samples = d->stats.sums.requests;
	evidence->coverage = d->stats.coverage;
	evidence->agents_now = d->stats.agents_now;
	d->in.bound = d->stats.agents_seen;
	d->in.rate = (d->stats.sums.requests + d->stats.sums.rejected) * 1000 /
	    d->window_s;
}

/* Consecutive failures */

static unsigned
streak_window_s(const struct deciding *d)
{
	return MIN(d->window_s, (unsigned)STREAK_WINDOW_S);
}

void
circuit_run_read(struct deciding *d)
{
	d->run = d->stats.sums.errors == 0 ?
	    0 :
	    fleet_run(d->object.tick->fleet, d->signal, streak_window_s(d),
		object_tick_s(&d->object));
}

uint64_t
circuit_run_of(struct deciding *d, struct str agent)
{
	size_t max = circuit_agents_max(d);

	if (d->run == 0)
		return 0;
	if (d->runs == NULL) {
		d->runs = arena_array(d->object.arena, max, sizeof(*d->runs));
		d->n_runs = fleet_runs(d->object.tick->fleet, d->signal,
		    streak_window_s(d), object_tick_s(&d->object), d->runs, max);
	}
	for (size_t i = 0; i < d->n_runs; i++)
		if (str_eq(d->runs[i].agent, agent))
			return d->runs[i].n;
	return 0;
}
