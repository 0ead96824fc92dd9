/* Tracks the state of each calling process, and runs the agent's breaker (trip.h). */
#include "decision/breaker/trip.h"

#include "decision/breaker/internal.h"

enum {
	RATE_PERMITS = 3, /* `permits` is for a whole fleet; one agent needs fewer. */
	PROCESS_IDLE_S = 60, /* A process without calls still counts as a caller for this long. */
	/* Each agent probes by itself while its wait is at most this long: after 0.25, 0.75 and
	 * 1.75 s by default. A brief failure therefore ends without the controllers. The fleet's
	 * turns follow after 4 and 8 s, about when a client would probe next. */
	OWN_PROBES_WAIT_MS = 1000,
	/* A success after this many failures shows that the failure is partial. The process then
	 * counts as succeeding until every tripped breaker has had a probe. */
	PARTIAL_RUN = 2,
	PARTIAL_S = 5,
	NOISE_STEPS_MAX = 128, /* So many successes leave 2% of the noise: (31/32)^128. */
};

/* Processes */

enum process_state { PROCESS_SUCCEEDING, PROCESS_FAILING, PROCESS_OVERLOADED, PROCESS_TRIPPED };

struct trip_process {
	uint64_t id;
	enum process_state state;
	int64_t seen_ns; /* Time of its last report. */
	uint64_t run; /* Failures since its last report with a success. */
	int64_t partial_until_ns; /* Until then, it counts as succeeding in any state. */
};

/* Returns the process's entry. A new one replaces the oldest, if that is idle or there is no
 * room. */
static struct trip_process *
get_process(struct trip *trip, uint64_t id, int64_t now_ns)
{
	const struct trip_process added = { .id = id, .state = PROCESS_FAILING };
	struct trip_process *oldest = NULL;

	for (size_t i = 0; i < trip->processes.n; i++) {
		struct trip_process *process = &trip->processes.items[i];

		if (process->id == id)
			return process;
		if (oldest == NULL || process->seen_ns < oldest->seen_ns)
			oldest = process;
	}
	if (oldest != NULL &&
	    (trip->processes.n == TRIP_PROCESSES_MAX ||
		now_ns - oldest->seen_ns > PROCESS_IDLE_S * NS_PER_S)) {
		*oldest = added;
		return oldest;
	}
	vec_push(&trip->processes, added);
	return &vec_last(&trip->processes);
}

struct metric_processes
trip_count_processes(const struct trip *trip, int64_t now_ns)
{
	struct metric_processes counts = { 0 };

	for (size_t i = 0; i < trip->processes.n; i++) {
		const struct trip_process *process = &trip->processes.items[i];
		int64_t age_s = (now_ns - process->seen_ns) / NS_PER_S;

		if (age_s < 0 || age_s >= PROCESS_IDLE_S)
			continue;
		counts.calling++;
		if (age_s >= WINDOW_ACTIVE_S)
			continue;
		counts.succeeding += process->state == PROCESS_SUCCEEDING ||
		    now_ns < process->partial_until_ns;
		counts.tripped += process->state == PROCESS_TRIPPED;
	}
	return counts;
}

static enum process_state
next_state(enum process_state state, const struct trip_calls *calls, bool is_tripped)
{
	uint64_t ended = calls->ok + calls->failed + calls->overloaded;

	if (!is_tripped && calls->ok != 0 && calls->ok >= ended / BREAKER_DOWN_DIVISOR)
		return PROCESS_SUCCEEDING;
	/* A dependency whose calls queue up is not dead, and needs a limit instead. */
	if (calls->overloaded > calls->failed || (ended == 0 && state == PROCESS_OVERLOADED))
		return PROCESS_OVERLOADED;
	return is_tripped ? PROCESS_TRIPPED : PROCESS_FAILING;
}

static void
record_process(struct trip *trip, uint64_t id, const struct trip_calls *calls, int64_t now_ns)
{
	bool is_tripped = calls->is_tripped, was_tripped;
	struct trip_process *process;

	/* The agent's own trip counts once a rejection shows that its callers obey it. If they
	 * do not, their calls give the controllers the usual evidence. */
	if (id == TRIP_NO_PROCESS)
		is_tripped = trip->cause == TRIP_RUN && calls->rejected != 0;
	if (!is_tripped && calls->ok + calls->failed + calls->overloaded == 0)
		return;
	process = get_process(trip, id, now_ns);
	was_tripped = process->state == PROCESS_TRIPPED;
	if (id == TRIP_NO_PROCESS && was_tripped && trip->cause == TRIP_RUN)
		is_tripped = true;
	process->state = next_state(process->state, calls, is_tripped);
	process->seen_ns = now_ns;
	if (process->run >= PARTIAL_RUN && calls->ok > process->run / BREAKER_DOWN_DIVISOR)
		process->partial_until_ns = now_ns + PARTIAL_S * NS_PER_S;
	process->run = calls->ok != 0 ? 0 : process->run + calls->failed + calls->overloaded;
	if (was_tripped != (process->state == PROCESS_TRIPPED))
		trip->has_news = true;
}

/* The error rate: the controllers' state machine, with a fleet of one */

uint32_t
trip_permits(const struct trip *trip, const struct breaker_settings *settings)
{
	if (trip->cause != TRIP_RATE)
		return 1;
	return (uint32_t)MIN(settings->permits, (int64_t)RATE_PERMITS);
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
	struct breaker_settings local = *settings;
	const struct breaker_input input = { .settings = &local,
		.key = trip->key,
		.tick_ns = now_ns,
		.evidence = { .warm = true },
		.agents = list_self,
		.probes_ok = trip->probes_ok,
		.probes_failed = trip->probes_failed };
	struct breaker_decision decision = { .changed = false };
	struct breaker_ctx m = { .input = &input, .breaker = &trip->breaker, .ret = &decision };

	local.permits = trip_permits(trip, settings);
	local.ramp_s = 0;
	local.max_open_ms = breaker_max_open_ms(settings);
	if (trip->scratch == NULL)
		trip->scratch = arena_new();
	arena_reset(trip->scratch);
	m.arena = trip->scratch;
	transition(&m, "");
	if (decision.changed)
		trip->probes_ok = trip->probes_failed = 0;
	if (trip->breaker.state == ROW_CLOSED)
		trip->cause = TRIP_NONE;
}

void
trip_open_by_rate(struct trip *trip, const struct breaker_settings *settings, int64_t now_ns)
{
	trip_close(trip, now_ns);
	trip->cause = TRIP_RATE;
	run_machine(trip, settings, breaker_trip, now_ns);
}

/* Runs of failures, and outages */

static void
set_state(struct trip *trip, enum row_state state, int64_t now_ns)
{
	trip->breaker.state = state;
	trip->breaker.since_ns = now_ns;
}

void
trip_close(struct trip *trip, int64_t now_ns)
{
	if (trip->cause != TRIP_NONE) {
		set_state(trip, ROW_CLOSED, now_ns);
		trip->breaker.level = 0;
		trip->breaker.carried = 0;
	}
	trip->cause = TRIP_NONE;
	client_breaker_success(&trip->backoff);
}

/* Feeds the calls of callers without a breaker to the agent's, which is closed. */
static void
count_run(struct trip *trip, const struct trip_calls *calls, int64_t now_ns)
{
	struct client_breaker *backoff = &trip->backoff;
	uint64_t failed = MIN(calls->failed, METRIC_COUNT_MAX);

	/* The order is unknown, so the failures are spread evenly between the successes. */
	for (uint64_t i = 0; i < MIN(calls->ok, (uint64_t)NOISE_STEPS_MAX); i++) {
		backoff->run += (i + 1) * failed / calls->ok - i * failed / calls->ok;
		client_breaker_success(backoff);
	}
	if (calls->ok != 0 || failed == 0)
		return;
	if (!trip->may_trip) {
		backoff->run += failed;
		return;
	}
	backoff->run += failed - 1;
	client_breaker_failure(backoff, &trip->settings, now_ns / NS_PER_MS);
	if (backoff->is_open) {
		trip->cause = TRIP_RUN;
		set_state(trip, ROW_OPEN, now_ns);
	}
}

void
trip_record(struct trip *trip, uint64_t process, const struct trip_calls *calls, int64_t now_ns)
{
	bool has_failed = calls->ok == 0 && calls->failed + calls->overloaded != 0;
	bool is_probe = trip->cause == TRIP_OUTAGE ||
	    (trip->cause == TRIP_RUN && process == TRIP_NO_PROCESS);

	if (calls->ok != 0 || has_failed)
		trip->last_failed = has_failed;
	if (is_probe && calls->ok != 0) {
		trip->has_news |= trip->cause == TRIP_OUTAGE;
		trip_close(trip, now_ns);
	} else if (is_probe && has_failed && trip->breaker.state == ROW_HALF_OPEN) {
		set_state(trip, ROW_OPEN, now_ns);
	}
	if (trip->cause == TRIP_NONE && process == TRIP_NO_PROCESS)
		count_run(trip, calls, now_ns);
	record_process(trip, process, calls, now_ns);
}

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

static int64_t
next_outage_probe_ns(const struct trip *trip)
{
	const struct trip_schedule *s = &trip->schedule;
	int64_t since_ns = trip->breaker.since_ns;
	bool is_alone = s->first_ns != 0 && s->cycle_ns == 0;

	/* The agents with turns may have a fault of their own, and an agent that rarely calls
	 * may never get one. It therefore probes unless its own last call failed. */
	if (!trip->last_failed)
		return since_ns + trip->settings.max_wait_ms * NS_PER_MS;
	if (is_alone ||
	    (trip->backoff.wait_ms <= OWN_PROBES_WAIT_MS &&
		trip->backoff.wait_ms < trip->settings.max_wait_ms))
		return trip->backoff.until_ms * NS_PER_MS;
	if (s->first_ns == 0)
		return INT64_MAX;
	/* The first turn after the last probe. Clock skew can only shift the turns. */
	return since_ns + s->cycle_ns -
	    ((since_ns - s->first_ns) % s->cycle_ns + s->cycle_ns) % s->cycle_ns;
}

int64_t
trip_next_probe_ns(const struct trip *trip)
{
	if (trip->cause == TRIP_RUN)
		return trip->backoff.until_ms * NS_PER_MS;
	if (trip->cause == TRIP_OUTAGE)
		return next_outage_probe_ns(trip);
	return trip->breaker.state == ROW_OPEN ? trip->breaker.open_until_ns : INT64_MAX;
}

static void
apply_schedule(struct trip *trip, const struct trip_schedule *schedule, int64_t now_ns)
{
	bool is_new = schedule->since_ns != 0 && schedule->since_ns != trip->schedule.since_ns;

	if (schedule->since_ns == 0 && trip->cause == TRIP_OUTAGE)
		trip_close(trip, now_ns);
	/* The controllers' view is older than this agent's, so a success overrules it. */
	if (is_new && trip_count_processes(trip, now_ns).succeeding == 0) {
		if (!trip->backoff.is_open) {
			client_breaker_open(&trip->backoff, &trip->settings, now_ns / NS_PER_MS);
			set_state(trip, ROW_OPEN, now_ns);
		}
		trip->cause = TRIP_OUTAGE;
	}
	/* A new schedule has no missed turns, or all its agents would probe at once. */
	if (trip->breaker.state == ROW_OPEN && schedule->first_ns != trip->schedule.first_ns)
		trip->breaker.since_ns = now_ns;
	trip->schedule = *schedule;
}

void
trip_advance(struct trip *trip, const struct breaker_settings *settings,
    const struct trip_schedule *schedule, int64_t now_ns)
{
	struct breaker *b = &trip->breaker;
	int64_t now_ms = now_ns / NS_PER_MS;

	apply_schedule(trip, schedule, now_ns);
	/* Keep a backward clock step, or an earlier setting, from prolonging the state. */
	b->since_ns = MIN(b->since_ns, now_ns);
	b->open_until_ns = MIN(b->open_until_ns,
	    now_ns + breaker_max_open_ms(settings) * NS_PER_MS);
	trip->backoff.until_ms = MIN(trip->backoff.until_ms, now_ms + trip->settings.max_wait_ms);
	if (trip->cause == TRIP_RATE) {
		run_machine(trip, settings, evaluate_probes, now_ns);
	} else if (now_ns >= trip_next_probe_ns(trip)) {
		/* As in a client, a probe that never ends does not block the next one. */
		client_breaker_begin_probe(&trip->backoff, &trip->settings, now_ms);
		b->generation++;
		set_state(trip, ROW_HALF_OPEN, now_ns);
	}
}

void
trip_fini(struct trip *trip)
{
	arena_free(trip->scratch);
	trip->scratch = NULL;
	vec_fini(&trip->processes);
}
