/* The discrete-event simulation loop: Poisson arrivals, batch jobs, timeouts, retries and
 * the run's statistics. Pending events wait in a timing wheel with slots of
 * SIM_SLOT_MS. Only the last SECONDS seconds are kept, so the memory does not
 * grow with the length of the run. */
#include "decision/sim/internal.h"

#include <math.h>

enum {
	SLOTS = 8192, /* Covers the longest call or retry delay. */
	SECONDS = 1024, /* Covers all attempts of a call, and RECOVERED_S. */
	SECOND_MS = 1000,
	RETRY_DELAY_MS = 50, /* Minimum delay before a retry. */
	RETRY_JITTER_MS = 100, /* Maximum jitter added to it. */
	RECOVERED_S = 3, /* Seconds of success that count as recovery. */
};
#define RECOVERED_RATIO 0.9

enum event_kind { JOB_CALL, TRY, LATE, SUCCEEDED, FAILED };

struct event {
	struct call call;
	enum event_kind kind;
};

struct slot {
	struct event *items;
	size_t n, cap;
};

struct totals { /* Sums over the measured period. */
	double good, attempted, sent, settled, attempted_settled;
	struct hist latency; /* Of the attempts that reached the service. */
};

struct run {
	struct sim_ctx loop;
	struct service *service;
	void *rule, *scaler;
	struct rng arrival_rng, service_rng, retry_rng;
	struct slot wheel[SLOTS];
	struct sim_second seconds[SECONDS]; /* Ring buffer. */
	struct buf notes[SECONDS];
	struct totals totals;
	struct sim_run_result result;
	int64_t recovering_s; /* End of the last event; 0 after the recovery. */
	double next; /* Expected calls until the next arrival. */
	uint32_t calls;
	uint32_t job_calls[SIM_SCENARIO_EVENTS_MAX]; /* Made so far, per event. */
	unsigned desired;
};

static struct sim_second *
second_at(struct run *r, int64_t at_s)
{
	return &r->seconds[at_s % SECONDS];
}

static bool
is_measured(const struct sim_scenario *s, int64_t at_s)
{
	return at_s >= (int64_t)s->from_s && at_s < (int64_t)s->to_s;
}

/* The timing wheel */

static void
schedule(struct run *r, int64_t after_ms, const struct call *call, enum event_kind kind)
{
	int64_t slots = MIN(MAX(after_ms / SIM_SLOT_MS, 1), SLOTS - 1);
	struct slot *slot = &r->wheel[(r->loop.now_ms / SIM_SLOT_MS + slots) % SLOTS];

	vec_push(slot, ((struct event){ *call, kind }));
}

/* Ends a call after its last attempt. A job's worker then goes on to its next call. */
static void
finish(struct run *r, const struct call *call)
{
	if (call->job != 0)
		schedule(r, 0, &(struct call){ .process = call->process, .job = call->job },
		    JOB_CALL);
}

static void
schedule_retry(struct run *r, const struct call *call)
{
	struct call next = { .session = call->session,
		.first_s = call->first_s,
		.agent = call->agent,
		.process = call->process,
		.job = call->job,
		.tries = (uint8_t)(call->tries + 1) };

	if (next.tries < r->loop.scenario->tries)
		schedule(r, RETRY_DELAY_MS + (int64_t)rng_below(&r->retry_rng, RETRY_JITTER_MS),
		    &next, TRY);
	else
		finish(r, call);
}

static void
report_step(const struct run *r, const struct call *call, enum sim_step_kind kind)
{
	const struct sim_run_options *o = r->loop.options;

	if (o->step != NULL)
		o->step(o->ctx,
		    &(struct sim_step){ r->loop.now_ms, call->process, call->id, kind,
			kind < SIM_SUCCEEDED ? 0 : r->loop.now_ms - call->admitted_ms });
}

/* Calls */

/* Checks the breaker. A call that one instance's breaker rejects moves on to
 * the next instance. */
static bool
admitted(struct run *r, struct call *call)
{
	const struct sim_breaker *rule = r->loop.options->breaker;
	unsigned n_skipped = 0;
	bool allowed;

	do {
		service_pick(r->service, call, n_skipped);
		allowed = rule == NULL || rule->admits(r->rule, call);
	} while (!allowed && call->instance_only &&
	    ++n_skipped < service_replicas(r->service)->ready);
	return allowed;
}

static void
attempt(struct run *r, struct call *call)
{
	const struct sim_scenario *scenario = r->loop.scenario;
	const struct sim_scaler *scaler = r->loop.options->scaler;
	struct sim_second *now = second_at(r, r->loop.now_ms / SECOND_MS);
	int64_t timeout_ms = (int64_t)(scenario->timeout_s * 1000), duration_ms;
	int64_t slow_ms = r->loop.slow_ms;
	bool ok;

	call->id = ++r->calls;
	call->admitted_ms = r->loop.now_ms;
	now->retries += call->tries != 0;
	if (!admitted(r, call)) {
		report_step(r, call, SIM_REJECTED);
		now->denied++;
		if (scaler != NULL && scaler->denied != NULL)
			scaler->denied(r->scaler, call);
		if (scenario->retry_rejected != 0)
			schedule_retry(r, call);
		else
			finish(r, call);
		return;
	}
	report_step(r, call, SIM_ADMITTED);
	now->sent++;
	ok = service_serve(r->service, call, &r->service_rng, &duration_ms);
	if (duration_ms > timeout_ms) {
		duration_ms = timeout_ms;
		ok = false;
	}
	if (duration_ms > slow_ms)
		schedule(r, slow_ms, call, LATE);
	call->late = duration_ms > slow_ms;
	schedule(r, duration_ms, call, ok ? SUCCEEDED : FAILED);
}

static void
begin_call(struct run *r, struct call *call, struct rng *rng)
{
	call->agent = (uint16_t)(call->process / r->loop.scenario->processes);
	call->first_s = (uint32_t)(r->loop.now_ms / SECOND_MS);
	call->session = (uint32_t)rng_below(rng, SIM_SESSIONS);
	second_at(r, call->first_s)->calls++;
	attempt(r, call);
}

static void
continue_job(struct run *r, struct call *call)
{
	const struct sim_event *e = &r->loop.scenario->events[call->job - 1];

	if ((double)r->loop.now_ms < e->to_s * 1000 && r->job_calls[call->job - 1]++ < e->job_calls)
		begin_call(r, call, &r->retry_rng);
}

static void
record_latency(struct run *r, const struct call *call)
{
	struct sim_second *first = second_at(r, call->first_s);
	int64_t duration_ms = r->loop.now_ms - call->admitted_ms;

	first->slowest_ms = MAX(first->slowest_ms, (unsigned)duration_ms);
	if (is_measured(r->loop.scenario, call->first_s))
		hist_add(&r->totals.latency, hist_index((double)duration_ms * 1000), 1);
}

static void
handle_event(struct run *r, struct event *e)
{
	const struct sim_run_options *o = r->loop.options;
	bool ok = e->kind == SUCCEEDED;

	switch (e->kind) {
	case JOB_CALL:
		continue_job(r, &e->call);
		return;
	case TRY:
		attempt(r, &e->call);
		return;
	case LATE:
		if (o->breaker != NULL && o->breaker->late != NULL)
			o->breaker->late(r->rule, &e->call);
		return;
	case SUCCEEDED:
	case FAILED:
		break;
	}
	record_latency(r, &e->call);
	report_step(r, &e->call, ok ? SIM_SUCCEEDED : SIM_FAILED);
	if (o->breaker != NULL && o->breaker->ended != NULL)
		o->breaker->ended(r->rule, &e->call, ok);
	if (o->scaler != NULL && o->scaler->ended != NULL)
		o->scaler->ended(r->scaler, &e->call, ok);
	if (ok) {
		second_at(r, e->call.first_s)->good++;
		finish(r, &e->call);
	} else {
		second_at(r, r->loop.now_ms / SECOND_MS)->failed++;
		schedule_retry(r, &e->call);
	}
}

/* Arrivals */

/* The method (von Neumann 1951) uses only comparisons, so the result is identical on every host. */
double
sim_draw_exponential(struct rng *rng)
{
	for (double whole = 0;; whole++) {
		double first = rng_double(rng), last = first, next;
		bool odd = false;

		while ((next = rng_double(rng)) < last) {
			last = next;
			odd = !odd;
		}
		if (!odd)
			return whole + first;
	}
}

double
event_load_factor(const struct sim_event *e, double at_s)
{
	return at_s < e->from_s + e->over_s ? 1 + (e->load - 1) * (at_s - e->from_s) / e->over_s :
					      e->load;
}

double
scenario_load_at(const struct sim_scenario *s, double at_s)
{
	double load = s->load;

	for (const struct sim_event *e = s->events; e < s->events + s->n_events; e++)
		if (event_is_active(e, at_s))
			load *= event_load_factor(e, at_s);
	return load;
}

static void
call_once(struct run *r)
{
	const struct sim_scenario *s = r->loop.scenario;
	struct call call = { 0 };
	double place = rng_double(&r->arrival_rng);

	for (int i = 0; i < (int)s->skew; i++)
		place *= rng_double(&r->arrival_rng);
	call.process = (uint16_t)(place * s->agents * s->processes);
	begin_call(r, &call, &r->arrival_rng);
}

/* Spreads the workers of the jobs that begin in this second evenly over the processes. */
static void
begin_jobs(struct run *r, int64_t at_s)
{
	const struct sim_scenario *s = r->loop.scenario;

	for (size_t i = 0; i < s->n_events; i++) {
		const struct sim_event *e = &s->events[i];

		for (unsigned k = 0; at_s == (int64_t)e->from_s && k < e->job_workers; k++)
			schedule(r, 0,
			    &(struct call){
				.process = (uint16_t)(k % (unsigned)(s->agents * s->processes)),
				.job = (uint8_t)(i + 1) },
			    JOB_CALL);
	}
}

/* Advancing time */

static void
run_slot(struct run *r)
{
	struct slot *slot = &r->wheel[r->loop.now_ms / SIM_SLOT_MS % SLOTS];
	struct sim_second *now = second_at(r, r->loop.now_ms / SECOND_MS);

	service_advance(r->service, r->loop.now_ms);
	/* Handlers never add events to the current slot. */
	for (size_t i = 0; i < slot->n; i++)
		handle_event(r, &slot->items[i]);
	slot->n = 0;
	now->load = MIN(scenario_load_at(r->loop.scenario, (double)r->loop.now_ms / 1000),
	    CALL_MODEL_LOAD_MAX);
	for (r->next -= now->load * SIM_SLOT_MS / 1000; r->next < 0;
	    r->next += sim_draw_exponential(&r->arrival_rng))
		call_once(r);
}

/* Runs the breaker and the autoscaler at the start of a second. */
static enum err
second_begin(struct run *r, int64_t at_s, struct diag *diag)
{
	const struct sim_run_options *o = r->loop.options;
	unsigned previous = r->desired;
	struct sim_second *now = second_at(r, at_s);
	const char *note = "";
	enum err e = OK;

	service_advance(r->service, r->loop.now_ms);
	begin_jobs(r, at_s);
	r->loop.cpu = service_take_utilization(r->service);
	*now = (struct sim_second){ .replicas = service_replicas(r->service)->size,
		.ready = service_replicas(r->service)->ready };
	if (o->breaker != NULL && o->breaker->second != NULL)
		e = o->breaker->second(r->rule, at_s, &note, diag);
	buf_clear(&r->notes[at_s % SECONDS]);
	buf_add_c(&r->notes[at_s % SECONDS], note);
	if (e == OK && o->scaler != NULL)
		e = o->scaler->second(r->scaler, at_s, now->replicas, now->ready, &r->desired,
		    diag);
	sim_count_change(&r->result, previous, r->desired);
	service_set_desired(r->service, r->desired);
	now->desired = r->desired;
	now->capacity = service_capacity(r->service);
	return e;
}

/* Statistics */

/* Returns the end of the last event that ends during the run, or 0. */
static int64_t
last_event_end_s(const struct sim_scenario *s)
{
	int64_t end_s = 0;

	for (size_t i = 0; i < s->n_events; i++)
		if (s->events[i].to_s < s->length_s)
			end_s = MAX(end_s, (int64_t)s->events[i].to_s);
	return end_s;
}

static void
count_recovery(struct run *r, int64_t at_s)
{
	unsigned good = 0, attempted = 0;

	if (r->recovering_s == 0 || at_s < r->recovering_s ||
	    at_s + RECOVERED_S >= (int64_t)r->loop.scenario->length_s)
		return;
	for (int64_t i = at_s; i < at_s + RECOVERED_S; i++) {
		good += second_at(r, i)->good;
		attempted += second_at(r, i)->calls;
	}
	if (good >= RECOVERED_RATIO * attempted)
		r->recovering_s = 0;
	else
		r->result.recovery_s++;
}

/* Adds a second whose calls have all ended to the statistics. */
static void
second_end(struct run *r, int64_t at_s)
{
	const struct sim_scenario *s = r->loop.scenario;
	const struct sim_run_options *o = r->loop.options;
	const struct sim_second *at = second_at(r, at_s);

	if (o->second != NULL)
		o->second(o->ctx, at_s, at, buf_cstr(&r->notes[at_s % SECONDS]));
	count_recovery(r, at_s);
	r->result.overloaded_s += at->load > at->capacity * (1 + 1e-9);
	r->result.replica_hours += at->replicas / 3600.0;
	r->result.attempted += at->calls;
	r->result.denied += at->denied;
	if (!is_measured(s, at_s))
		return;
	r->totals.good += at->good;
	r->totals.attempted += at->calls;
	r->totals.sent += at->sent;
	if (at_s < (int64_t)(s->from_s + s->settle_s))
		return;
	r->totals.settled += at->sent;
	r->totals.attempted_settled += at->calls;
}

static void
compute_result(const struct run *r, struct sim_run_result *ret)
{
	const struct sim_scenario *s = r->loop.scenario;
	const struct sim_breaker *rule = r->loop.options->breaker;
	const struct totals *t = &r->totals;

	*ret = r->result;
	if (rule != NULL && rule->opened != NULL)
		ret->opened = rule->opened(r->rule);
	ret->good = t->good /
	    MAX(s->max_goodput > 0 ? s->max_goodput * (s->to_s - s->from_s) : t->attempted, 1);
	ret->sent = t->sent / MAX(t->attempted, 1);
	ret->settled = t->settled / MAX(t->attempted_settled, 1);
	ret->p50_latency_ms = round(hist_quantile(&t->latency, 0.5) / 1000);
	ret->p99_latency_ms = round(hist_quantile(&t->latency, 0.99) / 1000);
}

/* Running a scenario */

static void
run_begin(struct run *r)
{
	const struct sim_run_options *o = r->loop.options;

	rng_seed(&r->arrival_rng, o->seed);
	rng_seed(&r->service_rng, rng_mix(o->seed));
	rng_seed(&r->retry_rng, rng_mix(o->seed + 1));
	rng_seed(&r->loop.rng, rng_mix(o->seed + 2));
	r->recovering_s = last_event_end_s(r->loop.scenario);
	r->service = service_new(r->loop.scenario);
	r->desired = service_replicas(r->service)->size;
	r->next = sim_draw_exponential(&r->arrival_rng);
	if (o->breaker != NULL)
		r->rule = o->breaker->begin(&r->loop);
	if (o->scaler != NULL)
		r->scaler = o->scaler->begin(&r->loop);
}

static void
run_end(struct run *r)
{
	const struct sim_run_options *o = r->loop.options;

	if (o->breaker != NULL)
		o->breaker->end(r->rule);
	if (o->scaler != NULL)
		o->scaler->end(r->scaler);
	service_free(r->service);
	for (size_t i = 0; i < SLOTS; i++)
		vec_fini(&r->wheel[i]);
	for (size_t i = 0; i < SECONDS; i++)
		buf_fini(&r->notes[i]);
	arena_free(r->loop.arena);
	mem_free(r);
}

static enum err
run_calls(const struct sim_scenario *scenario, const struct sim_run_options *options,
    struct sim_run_result *ret, struct diag *diag)
{
	struct run *r = mem_zalloc(sizeof(*r));
	int64_t length_s = (int64_t)scenario->length_s, at_s;
	enum err e = OK;

	r->loop = (struct sim_ctx){ .scenario = scenario,
		.options = options,
		.arena = arena_new(),
		.slow_ms = (int64_t)(scenario->slow_s * 1000),
		.circuit = VALUE_UNDEF };
	run_begin(r);
	for (at_s = 0; e == OK && at_s < length_s; at_s++) {
		if (at_s >= SECONDS)
			second_end(r, at_s - SECONDS);
		r->loop.now_ms = at_s * SECOND_MS;
		e = second_begin(r, at_s, diag);
		for (; e == OK && r->loop.now_ms < (at_s + 1) * SECOND_MS;
		    r->loop.now_ms += SIM_SLOT_MS)
			run_slot(r);
	}
	for (at_s = MAX(length_s - SECONDS, 0); e == OK && at_s < length_s; at_s++)
		second_end(r, at_s);
	if (e == OK)
		compute_result(r, ret);
	run_end(r);
	return e;
}

enum err
sim_run_scenario(const struct sim_scenario *scenario, const struct sim_run_options *options,
    struct sim_run_result *ret, struct diag *diag)
{
	if (scenario->n_services != 0)
		return graph_run(scenario, options, ret, diag);
	return (scenario->workers != 0 ? worker_run : run_calls)(scenario, options, ret, diag);
}
