/* The simulated service: a queueing model of instances that each serve one call
 * at a time.
 *
 * Work stays in an instance's queue after its caller has timed out. An
 * overloaded service therefore spends its capacity on calls that can no longer
 * succeed (congestion collapse). */
#include "decision/sim/internal.h"

enum {
	LATENCY_MS = 20, /* Minimum base latency. */
	LATENCY_JITTER_MS = 30, /* Maximum jitter added to it. */
	NEVER_MS = INT32_MAX,
};
#define COLD 0.2 /* Share of its capacity that a restarted service has. */

struct instance {
	double free_ms; /* When its queue is drained. */
	double work_ms; /* Work accepted, and not yet counted as utilization. */
};

struct service {
	const struct sim_scenario *scenario;
	int64_t now_ms, measured_ms;
	struct instance items[SIM_INSTANCES_MAX]; /* Oldest first. */
	struct replica_set replicas;
	unsigned turn;
	unsigned desired; /* A rolling update adds surge instances. */
	/* The effects of the current events. */
	double rate; /* Calls per millisecond per instance. */
	double slower_ms, fails, tenants, endpoint;
	unsigned bad_instance, bad_agent, bad_process;
	bool refuses, hangs, answered;
};

struct service *
service_new(const struct sim_scenario *scenario)
{
	struct service *s = mem_zalloc(sizeof(*s));

	s->scenario = scenario;
	s->replicas.size = s->replicas.ready = s->desired = (unsigned)scenario->instances;
	return s;
}

void
service_free(struct service *service)
{
	replica_set_fini(&service->replicas);
	mem_free(service);
}

static void
apply_event(struct service *s, const struct sim_event *e, double at_s, double *capacity,
    double *surge)
{
	double since_s = at_s - e->to_s;

	if (since_s >= 0 && since_s < e->warm_s)
		*capacity *= COLD + (1 - COLD) * since_s / e->warm_s;
	if (at_s < e->from_s || at_s >= e->to_s)
		return;
	*capacity *= e->capacity;
	*surge = MAX(*surge, e->surge);
	s->slower_ms += e->slower_s * 1000;
	s->refuses |= e->refuses != 0;
	s->hangs |= e->hangs != 0;
	s->answered |= e->answered != 0;
	s->bad_process = MAX(s->bad_process, (unsigned)e->process);
	s->endpoint = MIN(s->endpoint, e->endpoint);
	if (e->every_s > 0) {
		double rounds = (at_s - e->from_s) / e->every_s;

		if (rounds - (double)(int64_t)rounds >= 0.5)
			return;
	}
	s->tenants = MAX(s->tenants, e->tenants);
	if (e->fails > 0) {
		s->fails = e->fails;
		s->bad_instance = (unsigned)e->instance;
		s->bad_agent = (unsigned)e->agent;
	}
}

void
service_advance(struct service *s, int64_t now_ms)
{
	const struct sim_scenario *scenario = s->scenario;
	double capacity = scenario->capacity, surge = 0;
	unsigned n;

	s->now_ms = now_ms;
	s->slower_ms = s->fails = s->tenants = 0;
	s->bad_instance = s->bad_agent = s->bad_process = 0;
	s->refuses = s->hangs = s->answered = false;
	s->endpoint = 1;
	for (size_t i = 0; i < scenario->n_events; i++)
		apply_event(s, &scenario->events[i], (double)now_ms / 1000, &capacity, &surge);
	s->rate = MAX(capacity, 0.001) / 1000;
	/* Round the surge up, as a Deployment does. */
	n = MIN(s->desired + (unsigned)(s->desired * surge + 0.999999),
	    (unsigned)SIM_INSTANCES_MAX);
	for (unsigned i = s->replicas.size; i < n; i++)
		s->items[i] = (struct instance){ 0 };
	replica_set_resize(&s->replicas, n, now_ms, (int64_t)(scenario->start_s * 1000));
}

void
service_set_desired(struct service *service, unsigned replicas)
{
	service->desired = replicas;
}

static bool
is_down(const struct service *s)
{
	return s->refuses || (s->hangs && s->endpoint == 1 && s->bad_process == 0);
}

static bool
fails(const struct service *s, const struct call *call, struct rng *rng)
{
	if (call->session < s->tenants * SIM_SESSIONS)
		return true;
	if (s->fails <= 0 || (s->bad_instance != 0 && s->bad_instance != call->instance + 1U) ||
	    (s->bad_process != 0 && s->bad_process != call->process + 1U) ||
	    (s->bad_agent != 0 && s->bad_agent != call->agent + 1U))
		return false;
	return rng_double(rng) < s->fails;
}

void
service_pick(const struct service *s, struct call *call, unsigned n_skipped)
{
	call->instance = (uint16_t)((s->turn + n_skipped) % MAX(s->replicas.ready, 1));
}

/* Returns a log-normal factor with the mean 1. */
static double
draw_variation(const struct service *s, struct rng *rng)
{
	double sigma = s->scenario->traits.variation;

	return sigma == 0 ? 1 : exp(sigma * sim_draw_normal(rng) - sigma * sigma / 2);
}

bool
service_serve(struct service *s, struct call *call, struct rng *rng, int64_t *ret_ms)
{
	double now = (double)s->now_ms, work = 1 / s->rate, wait;
	struct instance *at;
	double latency = LATENCY_MS + LATENCY_JITTER_MS * rng_double(rng);
	double size = 0.5 + rng_double(rng), variation = draw_variation(s, rng);
	double remote_ms = 1000 * s->scenario->traits.remote_s;
	double drop_ms = 1000 * s->scenario->traits.drop_s;
	bool is_affected = call->session < s->endpoint * SIM_SESSIONS &&
	    (s->bad_process == 0 || s->bad_process == call->process + 1U);

	call->answered = false;
	if (s->replicas.ready == 0) {
		*ret_ms = (int64_t)latency;
		return false;
	}
	at = &s->items[call->instance];
	s->turn = call->instance + 1U;
	wait = MAX(at->free_ms - now, 0);
	*ret_ms = s->hangs && is_affected ? NEVER_MS : (int64_t)latency;
	if (is_down(s)) {
		at->work_ms -= wait;
		at->free_ms = now;
		return false;
	}
	if (drop_ms != 0 && wait > drop_ms) {
		*ret_ms = (int64_t)drop_ms;
		return false;
	}
	if (wait > s->scenario->queue_s * 1000) {
		at->free_ms += s->scenario->refusal * work;
		at->work_ms += s->scenario->refusal * work;
		return false;
	}
	if (*ret_ms == NEVER_MS)
		return false;
	if (fails(s, call, rng)) {
		call->answered = s->answered;
		return false;
	}
	at->free_ms = now + wait + size * work;
	at->work_ms += size * work;
	remote_ms += is_affected ? s->slower_ms : 0;
	*ret_ms = (int64_t)(latency + wait + work + variation * remote_ms);
	return true;
}

const struct replica_set *
service_replicas(const struct service *service)
{
	return &service->replicas;
}

double
service_take_utilization(struct service *s)
{
	double busy_ms = 0, all_ms = (double)(s->now_ms - s->measured_ms) * s->replicas.ready;

	for (unsigned i = 0; i < s->replicas.ready; i++) {
		struct instance *at = &s->items[i];
		double queued_ms = MAX(at->free_ms - (double)s->now_ms, 0);

		busy_ms += at->work_ms - queued_ms;
		at->work_ms = queued_ms;
	}
	s->measured_ms = s->now_ms;
	return all_ms == 0 ? 0 : MIN(MAX(busy_ms / all_ms, 0), 1);
}

double
service_capacity(const struct service *service)
{
	return is_down(service) ? 0 : service->replicas.ready * service->rate * 1000;
}
