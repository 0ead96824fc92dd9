/* A consecutive-failure breaker with an adaptive threshold. A fixed threshold of five
 * trips every 160 calls if 40% of them fail at random. The run must therefore also be
 * improbable at the error rate that preceded it. */
#include "decision/breaker/trip.h"

#include <math.h>

/* The short average follows a new partial failure, and the long one has less noise. */
enum { SHORT_CALLS = 16, LONG_CALLS = 256 };
#define RUN_PROBABILITY 1e-7 /* A run that is less likely than this is an outage. */
#define RATE_MAX 0.9 /* Bounds the threshold at 153 calls. */

struct trip_schedule
trip_schedule_read(enum row_state state, int64_t since_ns, int64_t open_until_ns,
    const struct row_permits *permits, struct str agent)
{
	struct trip_schedule schedule = { .since_ns = since_ns };
	struct value agents = permits->agents;
	int64_t cycle_ns;

	if (state != ROW_OPEN || permits->over_ms <= 0 || agents.tag != VALUE_OBJECT)
		return (struct trip_schedule){ 0 };
	cycle_ns = MIN(permits->over_ms, (int64_t)INT32_MAX) * NS_PER_MS;
	open_until_ns = MIN(MAX(open_until_ns, 1), INT64_MAX / 2);
	for (uint32_t i = 0; i < agents.len; i++)
		if (value_eq(agents.pairs[i].key, value_string(agent)))
			schedule.first_ns = open_until_ns + cycle_ns / agents.len * i;
	schedule.cycle_ns = agents.len > 1 ? cycle_ns : 0;
	return schedule;
}

uint64_t
trip_threshold(const struct trip *trip, const struct breaker_settings *settings)
{
	double rate = MIN(MAX(trip->short_rate, trip->long_rate), RATE_MAX);
	uint64_t least = (uint64_t)MAX(settings->trip_failures, settings->consecutive_failures);

	/* A trip ends by admitting all calls at once, which a ramp forbids. */
	if (settings->trip_failures == 0 || settings->ramp_s > 0)
		return UINT64_MAX;
	if (rate <= RUN_PROBABILITY)
		return least;
	return MAX(least, (uint64_t)ceil(log(RUN_PROBABILITY) / log(rate)));
}

/* Moves the run and the given calls into the averages. */
static void
end_run(struct trip *trip, uint64_t ok, uint64_t failed)
{
	double calls = (double)(trip->run + ok + failed), rate;

	if (calls == 0)
		return;
	rate = (double)(trip->run + failed) / calls;
	trip->short_rate += (rate - trip->short_rate) * (1 - exp(-calls / SHORT_CALLS));
	trip->long_rate += (rate - trip->long_rate) * (1 - exp(-calls / LONG_CALLS));
	trip->run = 0;
}

/* The open time grows only if `max_open_ms` asks for it, because one probe is cheap. */
static int64_t
open_ns(const struct trip *trip, const struct breaker_settings *settings)
{
	return NS_PER_MS * (settings->max_open_ms == 0 ? settings->open_ms :
	    MIN(settings->open_ms << MIN(trip->failed_probes, (unsigned)BREAKER_LEVEL_MAX),
		settings->max_open_ms));
}

void
trip_open(struct trip *trip, const struct breaker_settings *settings, int64_t now_ns)
{
	trip->state = ROW_OPEN;
	trip->since_ns = now_ns;
	trip->until_ns = now_ns + open_ns(trip, settings);
}

void
trip_close(struct trip *trip, int64_t now_ns)
{
	if (trip->state != ROW_CLOSED)
		trip->since_ns = now_ns;
	trip->state = ROW_CLOSED;
	trip->failed_probes = 0;
	end_run(trip, 0, 0);
}

bool
trip_record(struct trip *trip, const struct breaker_settings *settings, uint64_t ok,
    uint64_t failed, int64_t now_ns)
{
	int64_t probing_ns = MAX(now_ns - trip->since_ns, 0);

	if (ok != 0) {
		end_run(trip, ok, failed);
		trip_close(trip, now_ns);
		trip->succeeded_ns = now_ns;
	} else if (failed != 0 && trip->state == ROW_CLOSED) {
		trip->run += failed;
		return trip->run >= trip_threshold(trip, settings);
	} else if (failed != 0 && trip->state == ROW_HALF_OPEN) {
		trip->failed_probes++;
		trip_open(trip, settings, now_ns);
		/* A probe that timed out is already old evidence, so the open time
		 * counts from its middle. */
		trip->until_ns -= MIN(probing_ns, open_ns(trip, settings)) / 2;
	}
	return false;
}

int64_t
trip_next_probe_ns(const struct trip *trip)
{
	const struct trip_schedule *s = &trip->schedule;

	if (s->since_ns != 0 && s->first_ns == 0)
		return INT64_MAX;
	if (s->cycle_ns == 0)
		return trip->until_ns;
	/* The first turn after the opening. Clock skew can only shift the turns. */
	return trip->since_ns + s->cycle_ns -
	    ((trip->since_ns - s->first_ns) % s->cycle_ns + s->cycle_ns) % s->cycle_ns;
}

void
trip_advance(struct trip *trip, const struct breaker_settings *settings,
    const struct trip_schedule *schedule, int64_t now_ns)
{
	/* The controllers' view is seconds old, so a later success overrules it. */
	if (schedule->since_ns != trip->schedule.since_ns && trip->state == ROW_CLOSED &&
	    trip->succeeded_ns < schedule->since_ns)
		trip_open(trip, settings, now_ns);
	/* A new schedule has no missed turns, or all its agents would probe at once. */
	if (trip->state == ROW_OPEN && schedule->first_ns != trip->schedule.first_ns)
		trip->since_ns = now_ns;
	trip->schedule = *schedule;
	/* Keep a backward clock step from prolonging the state. */
	trip->since_ns = MIN(trip->since_ns, now_ns);
	trip->until_ns = MIN(trip->until_ns, now_ns + open_ns(trip, settings));
	if (trip->state == ROW_OPEN && now_ns >= trip_next_probe_ns(trip)) {
		trip->state = ROW_HALF_OPEN;
		trip->since_ns = now_ns;
	}
}
