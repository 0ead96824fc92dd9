/* A discrete-event model of services that call one another, call by call.
 *
 * Each service has the workers of its ready replicas, and one queue in front of them, like the
 * proxy of `regent integrate haproxy --target`. A call does its own work and then calls its
 * callees, and keeps its worker until they have answered. A caller that gives up does not stop the
 * work that it has started. */
#include <math.h>

#include "decision/sim/internal.h"

enum {
	DEPTH_MAX = 16, /* A call that has come through this many services calls no further one. */
	WORK_PHASES = 4, /* The work is the sum of these exponential times: it varies by 50%. */
	NEED_ROUNDS = DEPTH_MAX,
	FAN_OUT_MAX =
	    100, /* Of all events together. It bounds the calls that one call sends at once. */
};
#define RETRY_DELAY_S 0.1 /* A retry comes after one to two of these. */

struct graph_call { /* One attempt. */
	struct graph_service *service;
	struct graph_call *parent; /* NULL for the call of a client. */
	struct graph_call *next; /* In the service's queue. */
	unsigned refs; /* One for each of its events and children, and one for the queue. */
	unsigned depth, tries;
	double first_s, arrived_s, started_s; /* `first_s` is when the first attempt arrived. */
	double own_s; /* Its mean work if it calls no callee; negative for an ordinary call. */
	bool is_anonymous; /* It belongs to a flood, whose outcomes are not scored. */
	bool is_queued, is_answered, has_failed;
	size_t n_edges_begun;
	unsigned n_unsent; /* The calls that it has yet to make to the last of those callees. */
	unsigned n_awaited;
};

enum event_kind { ARRIVAL, END_OF_WORK, QUEUE_TIMEOUT, CLIENT_TIMEOUT };

struct event {
	double at_s;
	uint64_t number; /* Orders events of the same time. */
	enum event_kind kind;
	struct graph_call *call;
};

struct graph_model {
	const struct sim_scenario *scenario;
	struct graph_observer observer;
	struct rng arrival_rng, work_rng;
	double now_s;
	VEC(struct event) agenda; /* A binary heap. */
	uint64_t n_events;
	unsigned n_arrivals; /* In the current second. */
	struct graph_service services[SIM_SERVICES_MAX];
};

/* The agenda */

static bool
is_before(const struct event *a, const struct event *b)
{
	return a->at_s != b->at_s ? a->at_s < b->at_s : a->number < b->number;
}

static void
schedule(struct graph_model *m, double after_s, enum event_kind kind, struct graph_call *call)
{
	const struct event event = { m->now_s + after_s, m->n_events++, kind, call };
	size_t i = m->agenda.n;

	call->refs++;
	vec_push(&m->agenda, event);
	for (; i > 0 && is_before(&event, &m->agenda.items[(i - 1) / 2]); i = (i - 1) / 2)
		m->agenda.items[i] = m->agenda.items[(i - 1) / 2];
	m->agenda.items[i] = event;
}

static struct event
take_event(struct graph_model *m)
{
	struct event *heap = m->agenda.items, first = heap[0], last = vec_pop(&m->agenda);
	size_t i = 0;

	for (size_t child = 1; child < m->agenda.n; i = child, child = 2 * child + 1) {
		child += child + 1 < m->agenda.n && is_before(&heap[child + 1], &heap[child]);
		if (!is_before(&heap[child], &last))
			break;
		heap[i] = heap[child];
	}
	heap[i] = last;
	return first;
}

/* The life of a call */

static void
release(struct graph_call *call)
{
	while (call != NULL && --call->refs == 0) {
		struct graph_call *parent = call->parent;

		mem_free(call);
		call = parent;
	}
}

/* Lets a new attempt like `model` arrive after `after_s`. */
static void
send_call(struct graph_model *m, double after_s, struct graph_call model)
{
	struct graph_call *call = mem_alloc(sizeof(*call));

	*call = (struct graph_call){ .service = model.service,
		.parent = model.parent,
		.depth = model.depth,
		.tries = model.tries + 1,
		.first_s = model.tries == 0 ? m->now_s + after_s : model.first_s,
		.own_s = model.own_s,
		.is_anonymous = model.is_anonymous };
	if (call->parent != NULL)
		call->parent->refs++;
	schedule(m, after_s, ARRIVAL, call);
}

static void
start_calls(struct graph_model *m, struct graph_service *s)
{
	while (s->first != NULL && s->busy < s->fleet.ready * (unsigned)s->scenario->workers) {
		struct graph_call *call = s->first;
		double mean_s = call->own_s < 0 ? s->own_s : call->own_s, work = 0;

		s->first = call->next;
		if (call->is_queued) {
			for (int i = 0; i < WORK_PHASES; i++)
				work += sim_draw_exponential(&m->work_rng) / WORK_PHASES;
			call->is_queued = false;
			call->started_s = m->now_s;
			s->queued--;
			s->busy++;
			schedule(m, work * mean_s, END_OF_WORK, call);
		}
		release(call);
	}
}

static void
arrive(struct graph_model *m, struct graph_call *call)
{
	struct graph_service *s = call->service;

	m->n_arrivals++;
	s->arrived++;
	s->queued++;
	call->arrived_s = m->now_s;
	call->is_queued = true;
	call->refs++;
	*(s->first == NULL ? &s->first : &s->last->next) = call;
	s->last = call;
	start_calls(m, s);
	if (call->is_queued)
		schedule(m, s->scenario->queue_s, QUEUE_TIMEOUT, call);
	if (!call->is_anonymous)
		schedule(m, s->scenario->timeout_s, CLIENT_TIMEOUT, call);
}

/* Gives the caller the outcome of an attempt, unless it has given up. Returns the parent if that
 * now has the last outcome of one of its calls. */
static struct graph_call *
answer(struct graph_model *m, struct graph_call *call, bool ok)
{
	if (call->is_answered || call->is_anonymous)
		return NULL;
	call->is_answered = true;
	if (!ok && call->tries < call->service->scenario->tries) {
		send_call(m, RETRY_DELAY_S * (1 + rng_double(&m->work_rng)), *call);
		return NULL;
	}
	if (call->parent == NULL) {
		m->observer.answered(m->observer.ctx, call->service, ok, m->now_s - call->first_s);
		return NULL;
	}
	call->parent->n_awaited--;
	call->parent->has_failed |= !ok;
	return call->parent;
}

/* Makes the next call to a callee, or all that are left if they are parallel. */
static void
call_callees(struct graph_model *m, struct graph_call *call)
{
	const struct sim_scenario *scenario = call->service->scenario;
	size_t n_edges = call->own_s < 0 && call->depth < DEPTH_MAX ? scenario->n_calls : 0;

	while (!call->has_failed && (call->n_awaited == 0 || scenario->parallel != 0)) {
		if (call->n_unsent != 0) {
			size_t callee = scenario->calls[call->n_edges_begun - 1].service;

			call->n_unsent--;
			call->n_awaited++;
			send_call(m, 0,
			    (struct graph_call){ .service = &m->services[callee],
				.parent = call,
				.depth = call->depth + 1,
				.own_s = -1 });
		} else if (call->n_edges_begun < n_edges) {
			double ratio = scenario->calls[call->n_edges_begun++].ratio;

			call->n_unsent = (unsigned)(ratio * call->service->fan_out +
			    rng_double(&m->work_rng));
		} else {
			break;
		}
	}
}

static void
report_end(struct graph_model *m, const struct graph_call *call, bool ok, double service_s)
{
	call->service->failed += !ok;
	m->observer.ended(m->observer.ctx, call->service, ok, m->now_s - call->arrived_s,
	    service_s);
}

/* Continues a call whose own work or callee has ended, and then each caller that this ends. */
static void
proceed(struct graph_model *m, struct graph_call *call)
{
	while (call != NULL) {
		call_callees(m, call);
		if (call->n_awaited != 0)
			return;
		call->service->busy--;
		report_end(m, call, !call->has_failed, m->now_s - call->started_s);
		start_calls(m, call->service);
		call = answer(m, call, !call->has_failed);
	}
}

static void
handle(struct graph_model *m, enum event_kind kind, struct graph_call *call)
{
	switch (kind) {
	case ARRIVAL:
		arrive(m, call);
		break;
	case END_OF_WORK:
		call->has_failed = rng_double(&m->work_rng) < call->service->fails;
		proceed(m, call);
		break;
	case QUEUE_TIMEOUT:
		if (!call->is_queued)
			break;
		call->is_queued = false;
		call->service->queued--;
		report_end(m, call, false, 0);
		proceed(m, answer(m, call, false));
		break;
	case CLIENT_TIMEOUT:
		proceed(m, answer(m, call, false));
		break;
	}
}

/* The events of the scenario */

/* Sends the Poisson arrivals of one second. Returns their number. */
static unsigned
send_load(struct graph_model *m, double rate, struct graph_call model)
{
	unsigned n = 0;

	rate = MIN(rate, (double)GRAPH_MODEL_CALLS_MAX + 1);
	for (double at = 0; rate > 0 && (at += sim_draw_exponential(&m->arrival_rng)) < rate; n++)
		send_call(m, at / rate, model);
	return n;
}

static double
mean_speed(const struct worker_fleet *fleet)
{
	double speed = 0;

	for (size_t i = 0; i < fleet->groups.n; i++)
		if (fleet->groups.items[i].ready_s <= fleet->now_s)
			speed += fleet->groups.items[i].n *
			    worker_fleet_speed(fleet, &fleet->groups.items[i]);
	return speed / MAX(fleet->ready, 1);
}

/* Applies the events that are active in the second which begins now, and sends its load. */
static void
begin_second(struct graph_model *m, struct graph_service *s)
{
	const struct sim_scenario *scenario = s->scenario;
	double speed = 1, blocked_s = 0;

	s->load = scenario->load;
	s->fan_out = 1;
	s->fails = s->cached_work = 0;
	s->is_silent = false;
	s->calls = s->arrived = s->failed = 0;
	for (const struct sim_event *e = scenario->events;
	    e < scenario->events + scenario->n_events; e++) {
		struct graph_call own = { .service = s, .own_s = e->call_s };
		double added = scenario->load * (event_load_factor(e, m->now_s) - 1);

		if (!event_is_active(e, m->now_s))
			continue;
		if (e->call_s == 0) {
			s->load *= event_load_factor(e, m->now_s);
		} else {
			s->calls += send_load(m, added, own);
			s->cached_work += added * e->call_s;
		}
		own.is_anonymous = true;
		(void)send_load(m, e->cheap_requests, own);
		s->arrived += (unsigned)MIN(e->abandoned_requests, (double)GRAPH_MODEL_CALLS_MAX);
		speed *= e->capacity;
		blocked_s += e->blocks_s;
		s->fan_out = MIN(s->fan_out * e->fan_out, (double)FAN_OUT_MAX);
		s->fails = MAX(s->fails, e->fails);
		s->is_silent |= e->no_metrics != 0;
	}
	/* A service without capacity holds each call for a thousand times as long. */
	s->warm_s = scenario->call_s / MAX(speed, 0.001) + blocked_s;
	s->own_s = s->warm_s / MAX(mean_speed(&s->fleet), scenario->cold_capacity);
	s->calls += send_load(m, s->load, (struct graph_call){ .service = s, .own_s = -1 });
}

/* Sets the replicas that each service would keep busy if no call waited or failed. Each round
 * follows the calls through one more service. Parallel calls count as the longest of their mean
 * times, which is a little less than the truth. */
static void
find_needs(struct graph_model *m)
{
	double rate[SIM_SERVICES_MAX] = { 0 }, call_s[SIM_SERVICES_MAX] = { 0 };
	size_t n = m->scenario->n_services;

	for (int round = 0; round < NEED_ROUNDS; round++) {
		double next[SIM_SERVICES_MAX] = { 0 };

		for (size_t i = 0; i < n; i++) {
			const struct graph_service *s = &m->services[i];
			double wait_s = 0;

			next[i] += s->load;
			for (size_t k = 0; k < s->scenario->n_calls; k++) {
				const struct sim_edge *edge = &s->scenario->calls[k];
				double ratio = edge->ratio * s->fan_out;

				next[edge->service] += rate[i] * ratio;
				wait_s = s->scenario->parallel == 0 ?
				    wait_s + ratio * call_s[edge->service] :
				    MAX(wait_s, MIN(ratio, 1) * call_s[edge->service]);
			}
			call_s[i] = s->warm_s + wait_s;
		}
		memcpy(rate, next, sizeof(rate));
	}
	for (size_t i = 0; i < n; i++)
		m->services[i].busy_replicas = (rate[i] * call_s[i] + m->services[i].cached_work) /
		    m->services[i].scenario->workers;
}

/* The interface */

struct graph_model *
graph_model_new(const struct sim_scenario *scenario, uint64_t seed, struct graph_observer observer)
{
	struct graph_model *m = mem_zalloc(sizeof(*m));

	m->scenario = scenario;
	m->observer = observer;
	rng_seed(&m->arrival_rng, seed);
	rng_seed(&m->work_rng, rng_mix(seed));
	for (size_t i = 0; i < scenario->n_services; i++) {
		struct graph_service *s = &m->services[i];

		s->index = i;
		s->scenario = &scenario->services[i];
		worker_fleet_init(&s->fleet, s->scenario);
		s->desired = s->fleet.existing = (unsigned)s->scenario->instances;
	}
	return m;
}

void
graph_model_free(struct graph_model *m)
{
	for (size_t i = 0; i < m->agenda.n; i++)
		release(m->agenda.items[i].call);
	for (size_t i = 0; i < m->scenario->n_services; i++) {
		for (struct graph_call *call = m->services[i].first, *next; call != NULL;
		    call = next) {
			next = call->next;
			release(call);
		}
		worker_fleet_fini(&m->services[i].fleet);
	}
	vec_fini(&m->agenda);
	mem_free(m);
}

struct graph_service *
graph_model_service(struct graph_model *m, size_t i)
{
	return &m->services[i];
}

bool
graph_model_step(struct graph_model *m)
{
	double end_s = m->now_s + 1;

	m->n_arrivals = 0;
	for (size_t i = 0; i < m->scenario->n_services; i++) {
		struct graph_service *s = &m->services[i];

		worker_fleet_advance(&s->fleet, s->desired, (int64_t)m->now_s);
		begin_second(m, s);
		start_calls(m, s);
	}
	find_needs(m);
	while (m->agenda.n != 0 && m->agenda.items[0].at_s < end_s) {
		struct event event = take_event(m);

		m->now_s = event.at_s;
		handle(m, event.kind, event.call);
		release(event.call);
		if (m->n_arrivals > GRAPH_MODEL_CALLS_MAX)
			return false;
	}
	m->now_s = end_s;
	return true;
}
