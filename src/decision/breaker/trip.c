/* A consecutive-failure breaker with an adaptive threshold. A fixed threshold of five
 * trips every 160 calls if 40% of them fail at random. The run must therefore also be
 * improbable at the error rate that preceded it. */
#include "decision/breaker/trip.h"

#include <math.h>

#include "decision/internal.h"

/* The short average follows a new partial failure within one run of the default threshold, and
 * the long one has less noise. */
enum { SHORT_CALLS = 4, LONG_CALLS = 256 };
enum { PEAK_S = 60 }; /* Twice the default window, in which the controllers see it too. */
enum { RATE_PERMITS = 3 }; /* `permits` is for a whole fleet; one agent needs fewer. */
/* Within this time, a call in flight usually ends a trip that a moment's failures caused. */
enum { ANNOUNCE_AFTER_MS = 100 };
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
	double rate = MIN(MAX(MAX(trip->short_rate, trip->long_rate), trip->peak_rate), RATE_MAX);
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

/* Called when a failure follows a success. If most calls fail, that is a partial failure, which
 * often comes and goes. The averages would forget it within a few hundred calls. */
static void
track_peak(struct trip *trip, int64_t now_ns)
{
	if (now_ns - trip->peak_ns >= PEAK_S * NS_PER_S)
		trip->peak_rate = 0;
	if (trip->short_rate <= 0.5)
		return;
	trip->peak_rate = MAX(trip->peak_rate, trip->short_rate);
	trip->peak_ns = now_ns;
}

uint32_t
trip_permits(const struct trip *trip, const struct breaker_settings *settings)
{
	return trip->by_rate ? (uint32_t)MIN(settings->permits, (int64_t)RATE_PERMITS) : 1;
}

/* Returns the settings for a fleet of one, which admits all calls or none. After a fast
 * trip, the open time grows only if `max_open_ms` asks for it, because one probe is cheap. */
static struct breaker_settings
local_settings(const struct trip *trip, const struct breaker_settings *settings)
{
	struct breaker_settings local = *settings;

	local.permits = trip_permits(trip, settings);
	local.ramp_s = 0;
	local.jitter = trip->by_rate ? settings->jitter : 0;
	if (settings->max_open_ms == 0)
		local.max_open_ms = trip->by_rate ? breaker_max_open_ms(settings) : local.open_ms;
	return local;
}

static size_t
list_self(void *ctx, const struct str **ret_agents, size_t *ret_n_first)
{
	static const struct str self = { "", 0 };

	UNUSED(ctx);
	*ret_agents = &self;
	*ret_n_first = 1;
	return 1;
}

static void
evaluate_probes(struct breaker_ctx *m, const char *reason)
{
	UNUSED(reason);
	probe_tick(m);
}

/* Runs one transition of the state machine. */
static void
run_machine(struct trip *trip, const struct breaker_settings *settings,
    void (*transition)(struct breaker_ctx *m, const char *reason), int64_t now_ns)
{
	const struct breaker_settings local = local_settings(trip, settings);
	const struct breaker_input input = { .settings = &local,
		.key = trip->key,
		.tick_ns = now_ns,
		.evidence = { .warm = true },
		.agents = list_self,
		.probes_ok = trip->probes_ok,
		.probes_failed = trip->probes_failed };
	struct breaker_decision decision = { .changed = false };
	struct breaker_ctx m = { .input = &input, .breaker = &trip->breaker, .ret = &decision };

	if (trip->scratch == NULL)
		trip->scratch = arena_new();
	arena_reset(trip->scratch);
	m.arena = trip->scratch;
	transition(&m, "");
	if (decision.changed)
		trip->probes_ok = trip->probes_failed = 0;
	if (trip->breaker.state == ROW_CLOSED) {
		trip->by_rate = false;
		trip_fini(trip);
	}
}

void
trip_fini(struct trip *trip)
{
	arena_free(trip->scratch);
	trip->scratch = NULL;
}

void
trip_open(struct trip *trip, const struct breaker_settings *settings, int64_t now_ns)
{
	trip->breaker.level = 0;
	run_machine(trip, settings, breaker_open, now_ns);
}

bool
trip_announce(struct trip *trip, struct str key, int64_t now_ns, struct metric_bucket *ret)
{
	const struct breaker *b = &trip->breaker;

	if (b->state != ROW_OPEN || trip->by_rate || trip->schedule.since_ns != 0 ||
	    trip->failed_probes != 0 || trip->announced_ns == b->since_ns ||
	    now_ns - b->since_ns < ANNOUNCE_AFTER_MS * NS_PER_MS)
		return false;
	trip->announced_ns = b->since_ns;
	*ret = (struct metric_bucket){ .key = key,
		.start_s = now_ns / NS_PER_S,
		.probe_generation = METRIC_TRIP_EVENT_GEN,
		.probes_failed = MIN(trip->run, METRIC_COUNT_MAX) };
	return true;
}

void
trip_open_by_rate(struct trip *trip, const struct breaker_settings *settings, int64_t now_ns)
{
	end_run(trip, 0, 0);
	trip->by_rate = true;
	run_machine(trip, settings, breaker_trip, now_ns);
}

void
trip_close(struct trip *trip, int64_t now_ns)
{
	if (trip->breaker.state != ROW_CLOSED) {
		run_machine(trip, &(struct breaker_settings){ 0 }, breaker_close, now_ns);
		trip->breaker.level = 0;
	}
	trip->failed_probes = 0;
	end_run(trip, 0, 0);
}

bool
trip_record(struct trip *trip, const struct breaker_settings *settings, uint64_t ok,
    uint64_t failed, int64_t now_ns)
{
	struct breaker *b = &trip->breaker;
	int64_t probing_ns = MAX(now_ns - b->since_ns, 0);

	if (ok + failed != 0)
		trip->last_failed = ok == 0;
	if (trip->by_rate)
		return false;
	if (ok != 0) {
		end_run(trip, ok, failed);
		trip_close(trip, now_ns);
		trip->succeeded_ns = now_ns;
	}
	if (failed != 0 && trip->run == 0)
		track_peak(trip, now_ns);
	if (ok != 0)
		return false;
	if (failed != 0 && b->state == ROW_CLOSED) {
		trip->run += failed;
		return trip->run >= trip_threshold(trip, settings);
	} else if (failed != 0 && b->state == ROW_HALF_OPEN) {
		trip->failed_probes++;
		run_machine(trip, settings, breaker_open, now_ns);
		/* A probe that timed out is already old evidence, so the open time
		 * counts from its middle. */
		b->open_until_ns -= MIN(probing_ns, b->open_until_ns - now_ns) / 2;
	}
	return false;
}

int64_t
trip_next_probe_ns(const struct trip *trip)
{
	const struct trip_schedule *s = &trip->schedule;

	/* The agents with turns may have a fault of their own, and an agent that rarely calls
	 * may never get one. It therefore probes once unless its own last call failed. */
	if (s->since_ns != 0 && s->first_ns == 0)
		return trip->last_failed ? INT64_MAX : trip->breaker.open_until_ns;
	if (s->cycle_ns == 0)
		return trip->breaker.open_until_ns;
	/* The first turn after the opening. Clock skew can only shift the turns. */
	return trip->breaker.since_ns + s->cycle_ns -
	    ((trip->breaker.since_ns - s->first_ns) % s->cycle_ns + s->cycle_ns) % s->cycle_ns;
}

void
trip_advance(struct trip *trip, const struct breaker_settings *settings,
    const struct trip_schedule *schedule, int64_t now_ns)
{
	struct breaker *b = &trip->breaker;

	/* The controllers' view is seconds old, so a later success overrules it. */
	if (schedule->since_ns != trip->schedule.since_ns && b->state == ROW_CLOSED &&
	    trip->succeeded_ns < schedule->since_ns)
		trip_open(trip, settings, now_ns);
	/* A new schedule has no missed turns, or all its agents would probe at once. */
	if (b->state == ROW_OPEN && schedule->first_ns != trip->schedule.first_ns)
		b->since_ns = now_ns;
	trip->schedule = *schedule;
	/* Keep a backward clock step from prolonging the state. */
	b->since_ns = MIN(b->since_ns, now_ns);
	if (b->state == ROW_OPEN) {
		b->open_until_ns = MIN(b->open_until_ns,
		    now_ns + local_settings(trip, settings).max_open_ms * NS_PER_MS);
		if (now_ns >= trip_next_probe_ns(trip))
			run_machine(trip, settings, probe_begin, now_ns);
	} else if (trip->by_rate) {
		run_machine(trip, settings, evaluate_probes, now_ns);
	}
}
