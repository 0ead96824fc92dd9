/* The closed loop of a call graph. One agent reports all services, and their targets are evaluated
 * in the order of the controller (controller/evaluator/evaluate.c). */
#include <math.h>

#include "decision/budget/division.h"
#include "decision/policy/internal.h"
#include "decision/sim/internal.h"

struct target { /* A service that has a spec. */
	struct str key, metric_key;
	struct driver driver;
	struct forecaster *forecaster;
	unsigned observed; /* Its replicas since `since_s`. */
	int64_t since_s;
	unsigned in_flight; /* At the last report. */
	bool is_pending; /* It has made `claim`, and is decided once the budgets are divided. */
	struct budget_claim claim;
	struct graph_input graph; /* Of its current evaluation. */
};

struct run {
	struct sim_ctx sim;
	struct graph_model *model;
	struct target targets[SIM_SERVICES_MAX]; /* By service; `forecaster` is NULL without one. */
	struct reporter *reporter; /* NULL unless Regent scales. */
	struct call_graph *graph;
	struct arena *tick_arena;
	struct sim_second second; /* Of the clients of all services. */
	struct { /* The clients' calls that ended in the measured period. */
		double good, ended;
		struct hist latency;
	} totals;
	struct sim_run_result result;
};

/* Metrics */

static struct report_series
get_series(const struct run *r, const struct graph_service *s)
{
	struct report_series to = reporter_series(r->reporter, 0, 0);

	to.key = r->targets[s->index].metric_key;
	return to;
}

static bool
is_reported(const struct run *r, const struct graph_service *s)
{
	return r->targets[s->index].forecaster != NULL && !s->is_silent;
}

static void
on_ended(void *ctx, const struct graph_service *s, bool ok, double latency_s, double service_s)
{
	struct run *r = ctx;
	const struct outcome outcome = { .error = !ok,
		.count = 1,
		.duration_ms = 1000 * latency_s,
		.has_service_time = ok && s->scenario->server_metrics == 0,
		.service_ms = 1000 * service_s };
	struct report_series to;

	if (!is_reported(r, s))
		return;
	to = get_series(r, s);
	(void)buckets_add_outcome(to.buckets, to.key, &outcome, to.now_s);
}

/* Reports a scrape of the proxy, or the calls in flight of the service's middleware. */
static void
report_arrivals(struct run *r, const struct graph_service *s)
{
	struct target *t = &r->targets[s->index];
	struct report_series to = get_series(r, s);
	struct arrival_counts counts = { 0 };
	unsigned in_flight = s->busy + s->queued;

	if (s->scenario->server_metrics != 0) {
		counts.v[ARRIVAL_GAUGES] = 1;
		counts.v[ARRIVAL_GAINED] = in_flight - MIN(t->in_flight, in_flight);
		counts.v[ARRIVAL_LOST] = t->in_flight - MIN(t->in_flight, in_flight);
	} else {
		counts.v[ARRIVAL_COUNTERS] = counts.v[ARRIVAL_FAILURE_COUNTERS] = 1;
		counts.v[ARRIVAL_QUEUES] = counts.v[ARRIVAL_INTERVAL_S] = 1;
		counts.v[ARRIVAL_ARRIVED] = s->arrived;
		counts.v[ARRIVAL_FAILED] = s->failed;
		counts.v[ARRIVAL_QUEUED] = s->queued;
	}
	t->in_flight = in_flight;
	buckets_add_arrivals(to.buckets, to.key, &counts, to.now_s);
	buckets_mark_counted(to.buckets, to.key, false, to.now_s);
}

/* Scores the last outcome of a client's call. */
static void
on_answered(void *ctx, const struct graph_service *s, bool ok, double latency_s)
{
	struct run *r = ctx;
	const struct sim_run_options *o = r->sim.options;
	double at_s = (double)r->sim.now_ms / 1000;

	r->second.good += ok;
	r->second.lost += !ok;
	r->second.slowest_ms = MAX(r->second.slowest_ms, (unsigned)(1000 * latency_s));
	if (o->step != NULL)
		o->step(o->ctx,
		    &(struct sim_step){ .at_ms = r->sim.now_ms,
			.process = (unsigned)s->index,
			.kind = ok ? SIM_SUCCEEDED : SIM_FAILED,
			.duration_ms = (int64_t)(1000 * latency_s) });
	if (at_s < r->sim.scenario->from_s || at_s >= r->sim.scenario->to_s)
		return;
	r->totals.good += ok;
	r->totals.ended++;
	hist_add(&r->totals.latency, hist_index(latency_s * 1e6), 1);
}

/* Regent */

static void
begin_regent(struct run *r)
{
	const struct sim_scenario *scenario = r->sim.scenario;
	struct call_graph_builder *builder = call_graph_builder_new();
	struct value rows[SIM_SERVICES_MAX];
	size_t n = 0;

	for (size_t i = 0; i < scenario->n_services; i++) {
		const struct sim_scenario *service = &scenario->services[i];
		struct target *t = &r->targets[i];
		struct sim_ctx own = r->sim;
		struct row_target target;

		if (!value_defined(service->target))
			continue;
		own.scenario = service;
		t->key = sim_service_key(r->sim.arena, service->name);
		t->forecaster = forecaster_new();
		driver_init(&t->driver, ROW_TARGET, t->key, sim_object_spec(&own, ROW_TARGET),
		    (uint32_t)service->instances);
		row_target_read(t->driver.row, &target);
		t->metric_key = tick_metric_key(r->sim.arena, t->key, target.spec.service);
		call_graph_builder_add(builder, ROW_TARGET, t->driver.row);
		rows[n++] = t->driver.row;
	}
	r->graph = call_graph_build(builder, NULL);
	r->reporter = reporter_new_for_targets(&r->sim, value_array(rows, n));
	r->tick_arena = arena_new();
}

static void
end_regent(struct run *r)
{
	for (size_t i = 0; i < SIM_SERVICES_MAX; i++) {
		driver_fini(&r->targets[i].driver);
		mem_free(r->targets[i].forecaster);
	}
	call_graph_free(r->graph);
	reporter_free(r->reporter);
	arena_free(r->tick_arena);
}

static struct pipeline_observed
observe(const struct run *r, size_t i)
{
	const struct graph_service *s = graph_model_service(r->model, i);
	const struct target *t = &r->targets[i];

	return (struct pipeline_observed){ .known = true,
		.replicas = t->observed,
		.at_ns = (SIM_BEGIN_S + r->sim.now_ms / 1000 - TICK_LATE_S) * NS_PER_S,
		.since_ns = (SIM_BEGIN_S + t->since_s) * NS_PER_S,
		.ready_known = true,
		.ready = s->fleet.ready,
		.requested_known = true,
		.requested = s->desired,
		.forecaster = t->forecaster,
		.graph = t->graph };
}

static enum err
decide(struct run *r, size_t i, const struct tick *tick, struct diag *diag)
{
	const struct graph_service *s = graph_model_service(r->model, i);
	const struct sim_run_options *o = r->sim.options;
	const struct pipeline_observed observed = observe(r, i);
	struct target *t = &r->targets[i];
	uint32_t before = t->driver.desired;
	struct row_object_common row;
	struct tick_result result;

	driver_tick(&t->driver, tick, &observed, r->tick_arena, &result);
	call_graph_note(r->graph, t->key, tick->is_event, &result);
	if (o->evaluated != NULL && !tick->is_event)
		o->evaluated(o->ctx, t->key, tick->tick_ns / NS_PER_S, &result, &observed,
		    r->graph);
	sim_count_change(&r->result, before, t->driver.desired);
	row_object_common_read(t->driver.row, &row);
	if (o->decided != NULL && before != t->driver.desired)
		o->decided(o->ctx,
		    &(struct sim_decision){ r->sim.now_ms / 1000, s->scenario->name.p,
			value_int(before), value_int(t->driver.desired), row.reason });
	return tick->is_event ? OK : sim_check_result(t->key.p, &result, diag);
}

/* Decides a target. If the policy has budgets, it only finds the claim for divide_budgets(). */
static enum err
evaluate(struct run *r, size_t i, const struct tick *tick, struct diag *diag)
{
	struct target *t = &r->targets[i];
	struct pipeline_observed observed;
	struct tick_result result;

	t->graph = call_graph_input(r->graph, t->key, tick->is_event);
	if ((policy_rule_set(tick->active.policy)->kinds & RULE_BIT(RULE_BUDGET)) == 0)
		return decide(r, i, tick, diag);
	observed = observe(r, i);
	pipeline_target(tick, t->driver.row, &observed, r->tick_arena, &result);
	call_graph_note(r->graph, t->key, tick->is_event, &result);
	t->claim = result.claim;
	t->is_pending = true;
	return OK;
}

/* Decides the pending targets with their allowances. The others count with their stored claims. */
static enum err
divide_budgets(struct run *r, struct tick tick, struct diag *diag)
{
	struct budget_division division = { .arena = r->tick_arena };
	const struct budget_member *members[SIM_SERVICES_MAX];
	size_t n = r->sim.scenario->n_services;
	enum err e = OK;

	for (size_t i = 0; i < n; i++) {
		struct target *t = &r->targets[i];
		struct row_target row;

		if (!t->is_pending || !t->claim.known) {
			row_target_read(t->driver.row, &row);
			t->claim = budget_claim_read(r->tick_arena, &row);
		}
		members[i] = budget_division_add(&division, t->key, &t->claim);
	}
	budget_division_run(&division);
	for (size_t i = 0; e == OK && i < n; i++) {
		tick.allowance = members[i] != NULL ? members[i]->allowance :
						      (struct row_allowance){ .known = false };
		if (r->targets[i].is_pending)
			e = decide(r, i, &tick, diag);
		r->targets[i].is_pending = false;
	}
	arena_reset(r->tick_arena);
	return e;
}

static size_t
find_target(const struct run *r, struct str key)
{
	size_t i = 0;

	while (!str_eq(r->targets[i].key, key))
		i++;
	return i;
}

/* A policy's failure in an event is left to the next tick. */
static void
evaluate_surge(struct run *r, struct str key, const struct tick *tick)
{
	struct graph_walk rest;

	if (call_graph_begin_surge(r->graph, key, tick->tick_ns, &rest))
		key = call_graph_next_surge(r->graph, tick->windows, &rest);
	for (; key.len != 0; key = call_graph_next_surge(r->graph, tick->windows, &rest))
		(void)evaluate(r, find_target(r, key), tick, NULL);
}

static enum err
run_regent(struct run *r, int64_t at_s, struct diag *diag)
{
	const struct policy_active active = {
		.policy = r->sim.options->policy, .version = 1, .activation = 1
	};
	struct tick tick = tick_init(reporter_windows(r->reporter),
	    (SIM_BEGIN_S + at_s - TICK_LATE_S) * NS_PER_S, TICK_SCALE_S * NS_PER_S, &active);
	bool is_tick = at_s > TICK_LATE_S && (at_s - TICK_LATE_S) % TICK_SCALE_S == 0;
	size_t n = r->sim.scenario->n_services;
	enum err e = OK;

	tick.learn = true;
	if (is_tick)
		call_graph_tick(r->graph, tick.windows, tick.tick_ns);
	for (size_t i = 0; is_tick && e == OK && i < n; i++)
		if (r->targets[i].forecaster != NULL)
			e = evaluate(r, i, &tick, diag);
	if (is_tick && e == OK)
		e = divide_budgets(r, tick, diag);
	if (e != OK || !reporter_take_event(r->reporter))
		return e;
	tick.tick_ns = (SIM_BEGIN_S + at_s) * NS_PER_S;
	tick.is_event = true;
	tick.learn = false;
	for (size_t i = 0; i < n; i++)
		if (r->targets[i].forecaster != NULL)
			evaluate_surge(r, r->targets[i].key, &tick);
	return divide_budgets(r, tick, diag);
}

/* The loop */

/* Sets the size of a service for the next second. Regent's decisions apply a second later. */
static void
actuate(struct run *r, int64_t at_s, struct graph_service *s)
{
	const struct sim_run_options *o = r->sim.options;
	struct target *t = &r->targets[s->index];
	unsigned before = s->desired;

	if (t->forecaster != NULL) {
		s->desired = t->driver.desired;
		t->since_s = t->observed != s->fleet.existing ? at_s : t->since_s;
		t->observed = s->fleet.existing;
	} else if (o->baseline != NULL && value_defined(s->scenario->target)) {
		const struct sim_signals signals = { .service = s->index,
			.rate = s->is_silent ? -1.0 : s->arrived,
			.in_service = s->is_silent ? -1.0 : s->busy,
			.in_flight = s->is_silent ? -1.0 : s->busy + s->queued,
			.cpu = -1 };

		s->desired = o->baseline(o->ctx, at_s, &signals, s->desired);
		sim_count_change(&r->result, before, s->desired);
	}
}

/* Adds a service's second to the totals. One of a fixed size has no replicas to pay for. */
static void
count_service(struct run *r, int64_t at_s, const struct graph_service *s)
{
	const struct sim_run_options *o = r->sim.options;
	const struct sim_second own = { .calls = s->calls,
		.sent = s->arrived,
		.failed = s->failed,
		.ready = s->fleet.ready,
		.replicas = s->fleet.existing,
		.desired = s->desired,
		.busy_replicas = s->busy_replicas };

	if (o->service_second != NULL)
		o->service_second(o->ctx, at_s, s->index, &own);
	r->second.calls += own.calls;
	if (!value_defined(s->scenario->target))
		return;
	r->second.ready += own.ready;
	r->second.replicas += own.replicas;
	r->second.desired += own.desired;
}

static enum err
run_second(struct run *r, int64_t at_s, struct diag *diag)
{
	const struct sim_run_options *o = r->sim.options;
	size_t n = r->sim.scenario->n_services;
	bool is_overloaded = false;

	r->sim.now_ms = at_s * 1000;
	r->second = (struct sim_second){ .calls = 0 };
	for (size_t i = 0; i < n; i++)
		actuate(r, at_s, graph_model_service(r->model, i));
	if (r->reporter != NULL && run_regent(r, at_s, diag) != OK)
		return ERR_EVAL;
	if (!graph_model_step(r->model))
		return err_set(diag, ERR_LIMIT,
		    "the services get more than %d calls in second %lld; lower `load` or `calls`",
		    GRAPH_MODEL_CALLS_MAX, (long long)at_s);
	for (size_t i = 0; i < n; i++) {
		const struct graph_service *s = graph_model_service(r->model, i);

		if (is_reported(r, s))
			report_arrivals(r, s);
		count_service(r, at_s, s);
		is_overloaded |= s->busy_replicas > s->fleet.ready;
	}
	if (r->reporter != NULL)
		reporter_send(r->reporter, SIM_BEGIN_S + at_s);
	r->result.overloaded_s += is_overloaded;
	r->result.replica_hours += r->second.replicas / 3600.0;
	r->result.attempted += r->second.calls;
	if (o->second != NULL)
		o->second(o->ctx, at_s, &r->second, "");
	return OK;
}

enum err
graph_run(const struct sim_scenario *scenario, const struct sim_run_options *options,
    struct sim_run_result *ret, struct diag *diag)
{
	struct run *r = mem_zalloc(sizeof(*r));
	struct sim_scenario with_agent = *scenario;
	enum err e = OK;

	with_agent.agents = 1;
	r->sim = (struct sim_ctx){
		.scenario = &with_agent, .options = options, .arena = arena_new()
	};
	r->model = graph_model_new(scenario, options->seed,
	    (struct graph_observer){ on_ended, on_answered, r });
	if (options->scaler == &scaler_regent)
		begin_regent(r);
	for (int64_t at_s = 0; e == OK && at_s < (int64_t)scenario->length_s; at_s++)
		e = run_second(r, at_s, diag);
	r->result.good = r->totals.ended == 0 ? 1 : r->totals.good / r->totals.ended;
	r->result.p50_latency_ms = round(hist_quantile(&r->totals.latency, 0.5) / 1000);
	r->result.p99_latency_ms = round(hist_quantile(&r->totals.latency, 0.99) / 1000);
	if (e == OK)
		*ret = r->result;
	if (r->reporter != NULL)
		end_regent(r);
	graph_model_free(r->model);
	arena_free(r->sim.arena);
	mem_free(r);
	return e;
}
