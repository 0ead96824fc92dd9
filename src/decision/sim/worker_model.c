/* The worker model: a fluid queueing model of replicas that each serve a fixed number of
 * concurrent calls. It has one queue, a client timeout, retries and a start-up time.
 *
 * The model shares no assumption with the autoscaler. In particular, CPU need not show the
 * limit, and the metrics need not show the queue or the calls that are dropped.
 *
 * Time advances in seconds, and calls move in groups, so the cost of a run does not depend
 * on the load. A call's duration is uniform from 0.5 to 1.5 times the mean. */
#include <math.h>

#include "decision/sim/internal.h"

enum {
	TRIES_MAX = WORKER_MODEL_TRIES_MAX,
	QUEUE_SLOTS = 4096, /* Exceeds the longest timeout. */
	WHEEL_SLOTS = 8192, /* Longer calls are cut to this many seconds. */
	REPLICAS_MAX = 10000,
	/* Calls that are at most this long end in the second in which they start. Their queue
	 * also changes within a second, so a formula replaces the simulation of that part. */
	SHORT_CALL_S = 2,
	POISSON_EXACT_MAX = 30, /* Above this mean, the normal approximation is good. */
};
#define NOISE_CORRELATION_S 30.0
#define CPU_IDLE 0.02
/* Above this utilization, the simulated queue takes over from the formula. */
#define FORMULA_UTILIZATION_MAX 0.9
#define VARIABILITY 0.54 /* (1 + cv^2) / 2 of the uniform distribution (Kingman). */
#define NEGLIGIBLE 1e-9 /* Calls. */

/* The bounds of the quantile ranges into which calls are grouped. They resolve the p99. */
static const double strata[] = { 0, 0.2, 0.4, 0.6, 0.8, 0.9, 0.96, 0.985, 0.996, 1 };
enum { STRATA = ARRAY_LEN(strata) - 1 };

struct calls {
	double n;
	float by_try[TRIES_MAX]; /* Shares of `n`. */
};

struct cohort { /* The calls that arrived in one second. */
	struct calls calls; /* Those that still wait. */
	double arrived;
};

struct ending { /* What happens to a group of calls at a later second. */
	struct calls calls;
	enum { FREES_WORKERS, SERVER_ENDS, CLIENT_ENDS } kind;
	bool failed;
	double latency_s;
};

struct conditions { /* The effects of the current events. */
	double work_s; /* The part of `hold_s` that uses CPU. */
	double hold_s; /* Mean time for which a call holds a worker. */
	double latency_s, fails;
	double no_metrics, scrape_delay_s;
};

struct worker_model {
	const struct sim_scenario *scenario;
	struct rng arrival_rng, service_rng;
	int64_t now_s, begin_s; /* The scenario begins at `begin_s`. */
	double wander; /* Autocorrelated noise with variance 1. */
	struct conditions conditions;
	struct {
		double share, mean_s; /* The calls that wait, and their mean wait. */
	} formula;
	struct replica_set replicas;
	struct replica_set routed; /* The ready replicas of the last removal_delay. */
	struct cohort queue[QUEUE_SLOTS]; /* By the second of arrival. */
	int64_t oldest_s; /* Earlier cohorts are empty. */
	double waiting; /* Calls in the cohorts. */
	double abandoned; /* Calls in front of them, whose clients have timed out. */
	double busy; /* Workers that hold long calls. */
	double retrying[TRIES_MAX]; /* Attempts of the next second. */
	double throughput; /* Calls that started in the last second. */
	VEC(struct ending) wheel[WHEEL_SLOTS];
	VEC(struct measured_calls) measured;
	struct worker_second second;
};

static double
scenario_time_s(const struct worker_model *m)
{
	return (double)(m->now_s - m->begin_s);
}

/* Arrivals */

/* Approximates a standard normal variable by an Irwin-Hall sum. */
static double
draw_normal(struct rng *rng)
{
	return (rng_double(rng) + rng_double(rng) + rng_double(rng) + rng_double(rng) - 2) *
	    sqrt(3);
}

static double
draw_poisson(struct rng *rng, double mean)
{
	double n = 0, limit;

	if (mean > POISSON_EXACT_MAX)
		return fmax(round(mean + sqrt(mean) * draw_normal(rng)), 0);
	limit = exp(-mean);
	for (double product = rng_double(rng); product > limit; product *= rng_double(rng))
		n++;
	return n;
}

/* Returns the first attempts of this second, and the retries of the last one's failures. */
static struct calls
arrive(struct worker_model *m)
{
	double kept = 1 - 1 / NOISE_CORRELATION_S;
	struct calls calls = { 0 };

	m->wander = kept * m->wander + sqrt(1 - kept * kept) * draw_normal(&m->arrival_rng);
	m->second.load = MIN(scenario_load_at(m->scenario, scenario_time_s(m)) *
		MAX(1 + m->scenario->noise * m->wander, 0),
	    (double)METRIC_COUNT_MAX / TRIES_MAX);
	m->second.calls = m->retrying[0] = draw_poisson(&m->arrival_rng, m->second.load);
	for (size_t i = 0; i < TRIES_MAX; i++)
		calls.n += m->retrying[i];
	for (size_t i = 0; calls.n > 0 && i < TRIES_MAX; i++)
		calls.by_try[i] = (float)(m->retrying[i] / calls.n);
	m->second.retries = calls.n - m->second.calls;
	memset(m->retrying, 0, sizeof(m->retrying));
	return calls;
}

/* Outcomes */

static struct calls
part_of(struct calls calls, double n)
{
	calls.n = n;
	return calls;
}

static void
measure(struct worker_model *m, double n, double latency_s, bool failed)
{
	vec_push(&m->measured, ((struct measured_calls){ n, latency_s, failed }));
}

static void
end_at_client(struct worker_model *m, const struct calls *calls, double latency_s, bool failed)
{
	size_t last = (size_t)m->scenario->tries - 1;

	if (m->scenario->server_metrics == 0)
		measure(m, calls->n, latency_s, failed);
	if (!failed) {
		m->second.good += calls->n;
		return;
	}
	m->second.failed += calls->n;
	m->second.lost += calls->n * calls->by_try[last];
	for (size_t i = 0; i < last; i++)
		m->retrying[i + 1] += calls->n * calls->by_try[i];
}

/* Fails calls that no worker will serve. */
static void
drop(struct worker_model *m, const struct calls *calls, double waited_s)
{
	const struct sim_scenario *s = m->scenario;

	end_at_client(m, calls, waited_s + m->conditions.latency_s, true);
	if (s->server_metrics != 0 && s->hidden_drops == 0)
		measure(m, calls->n, s->hidden_queue != 0 ? 0 : waited_s, true);
}

static void
apply_ending(struct worker_model *m, const struct ending *e)
{
	if (e->kind == FREES_WORKERS)
		m->busy = MAX(m->busy - e->calls.n, 0);
	else if (e->kind == CLIENT_ENDS)
		end_at_client(m, &e->calls, e->latency_s, e->failed);
	else
		measure(m, e->calls.n, e->latency_s, e->failed);
}

static void
schedule(struct worker_model *m, int64_t after_s, struct ending ending)
{
	int64_t at_s = m->now_s + MIN(after_s, (int64_t)WHEEL_SLOTS - 1);

	if (ending.calls.n < NEGLIGIBLE)
		return;
	if (after_s <= 0)
		apply_ending(m, &ending);
	else
		vec_push(&m->wheel[at_s % WHEEL_SLOTS], ending);
}

/* Schedules the end of calls for which the dependency gives one result. */
static void
schedule_results(struct worker_model *m, struct calls calls, double wait_s, double service_s,
    bool failed, bool has_client)
{
	const struct sim_scenario *s = m->scenario;
	double left_s = s->timeout_s - (s->cancels != 0 ? 0 : wait_s);

	if (s->server_metrics != 0)
		schedule(m, (int64_t)service_s,
		    (struct ending){ calls, SERVER_ENDS, failed,
			service_s + (s->hidden_queue != 0 ? 0 : wait_s) });
	if (has_client)
		schedule(m, (int64_t)MIN(service_s, left_s),
		    (struct ending){ calls, CLIENT_ENDS, failed || service_s > left_s,
			wait_s + MIN(service_s, left_s) });
}

/* Serving */

static double
total_workers(const struct worker_model *m)
{
	return m->replicas.ready * m->scenario->workers;
}

/* Computes the wait that the seconds of the simulation do not resolve. It uses Sakasegawa's
 * approximation of Erlang's C formula. */
static void
compute_formula(struct worker_model *m)
{
	const struct sim_scenario *s = m->scenario;
	double servers = s->round_robin != 0 ? s->workers : total_workers(m);
	double busy = MIN(m->second.load / m->second.capacity, FORMULA_UTILIZATION_MAX);

	m->formula.share = s->round_robin == 0 && m->conditions.hold_s > SHORT_CALL_S ?
	    0 :
	    pow(busy, sqrt(2 * (servers + 1)) - 1);
	m->formula.mean_s = VARIABILITY * m->conditions.hold_s / (servers * (1 - busy));
}

/* Returns the quantile `q` of that wait. */
static double
formula_wait_s(const struct worker_model *m, double q)
{
	return 1 - q >= m->formula.share ? 0 : m->formula.mean_s * log(m->formula.share / (1 - q));
}

/* Starts calls whose duration is the quantile `q`. */
static void
start_group(struct worker_model *m, struct calls calls, double q, double wait_s, bool has_client)
{
	const struct conditions *c = &m->conditions;
	double hold_s = c->hold_s * (0.5 + q), failing = calls.n * c->fails;

	if (c->hold_s > SHORT_CALL_S) {
		m->busy += calls.n;
		schedule(m, (int64_t)(hold_s + rng_double(&m->service_rng)),
		    (struct ending){ .calls = calls, .kind = FREES_WORKERS });
	}
	wait_s += formula_wait_s(m, q);
	schedule_results(m, part_of(calls, calls.n - failing), wait_s, hold_s + c->latency_s, false,
	    has_client);
	if (failing > 0)
		schedule_results(m, part_of(calls, failing), wait_s, hold_s + c->latency_s, true,
		    has_client);
}

/* Few calls each get a random duration, and many get the whole distribution. */
static void
start_calls(struct worker_model *m, struct calls calls, double wait_s, bool has_client)
{
	if (calls.n > STRATA) {
		for (size_t i = 0; i < STRATA; i++)
			start_group(m, part_of(calls, calls.n * (strata[i + 1] - strata[i])),
			    (strata[i] + strata[i + 1]) / 2, wait_s, has_client);
		return;
	}
	for (double left = calls.n; left > NEGLIGIBLE; left--)
		start_group(m, part_of(calls, MIN(left, 1)), rng_double(&m->service_rng), wait_s,
		    has_client);
}

static double
queue_wait_s(const struct worker_model *m)
{
	return (m->waiting + m->abandoned) / m->second.capacity;
}

/* Starts waiting calls in order of arrival, as far as workers are free. */
static void
serve(struct worker_model *m)
{
	double free = MAX(total_workers(m) - m->busy, 0), hold_s = m->conditions.hold_s;
	double room = hold_s > SHORT_CALL_S ? free : free / hold_s;
	double started = MIN(m->abandoned, room);

	start_calls(m, (struct calls){ .n = started }, MAX(queue_wait_s(m), m->scenario->timeout_s),
	    false);
	m->abandoned -= started;
	for (; m->oldest_s <= m->now_s && room - started > NEGLIGIBLE; m->oldest_s++) {
		struct cohort *cohort = &m->queue[m->oldest_s % QUEUE_SLOTS];
		double n = MIN(cohort->calls.n, room - started);

		/* Calls arrive and start evenly over their seconds. */
		if (n > 0)
			start_calls(m, part_of(cohort->calls, n),
			    MAX((double)(m->now_s - m->oldest_s) +
				    (hold_s > SHORT_CALL_S ? 0 :
							     (started + n / 2) / room - 1 +
						(cohort->calls.n - n / 2) / cohort->arrived),
				0),
			    true);
		started += n;
		m->waiting = MAX(m->waiting - n, 0);
		cohort->calls.n -= n;
		if (cohort->calls.n > NEGLIGIBLE)
			break;
	}
	m->throughput = started;
}

/* Rejects the newest calls of a full queue, and times out the oldest. */
static void
trim_queue(struct worker_model *m)
{
	const struct sim_scenario *s = m->scenario;
	struct cohort *newest = &m->queue[m->now_s % QUEUE_SLOTS];
	double limit = s->queue_s * total_workers(m) / s->call_s;
	struct calls excess = part_of(newest->calls,
	    MIN(m->waiting + m->abandoned - limit, newest->calls.n));

	if (excess.n > NEGLIGIBLE) {
		drop(m, &excess, 0);
		newest->calls.n -= excess.n;
		newest->arrived -= excess.n;
		m->waiting -= excess.n;
	}
	for (; (double)(m->now_s - m->oldest_s) >= s->timeout_s; m->oldest_s++) {
		struct calls *calls = &m->queue[m->oldest_s % QUEUE_SLOTS].calls;

		if (calls->n <= NEGLIGIBLE)
			continue;
		m->waiting = MAX(m->waiting - calls->n, 0);
		if (s->cancels != 0) {
			drop(m, calls, s->timeout_s);
		} else {
			end_at_client(m, calls, s->timeout_s, true);
			m->abandoned += calls->n;
		}
	}
}

/* Fails the new calls that the load balancer sends to removed replicas. */
static void
misroute(struct worker_model *m, struct calls *calls)
{
	int64_t delay_s = (int64_t)m->scenario->removal_s;
	struct calls lost = *calls;

	replica_set_resize(&m->routed, m->replicas.ready, m->now_s, delay_s);
	lost.n *= 1 -
	    (double)m->replicas.ready / replica_set_range(&m->routed, m->now_s - delay_s).high;
	if (lost.n > NEGLIGIBLE)
		end_at_client(m, &lost, m->scenario->timeout_s, true);
	calls->n -= lost.n;
}

/* Advancing time */

static struct conditions
apply_events(const struct worker_model *m)
{
	const struct sim_scenario *s = m->scenario;
	struct conditions c = { .work_s = s->call_s, .latency_s = s->latency_s };
	double blocks_s = 0, bottleneck = INFINITY, demand = m->second.load;

	for (const struct sim_event *e = s->events; e < s->events + s->n_events; e++) {
		if (scenario_time_s(m) < e->from_s || scenario_time_s(m) >= e->to_s)
			continue;
		c.work_s /= MAX(e->capacity, 0.001);
		c.latency_s += e->slower_s;
		c.fails = MAX(c.fails, MAX(e->fails, MAX(e->hangs, e->refuses)));
		c.no_metrics = MAX(c.no_metrics, e->no_metrics);
		c.scrape_delay_s = MAX(c.scrape_delay_s, e->scrape_delay_s);
		blocks_s += e->hangs != 0 ? s->timeout_s : e->blocks_s;
		bottleneck = e->bottleneck != 0 ? MIN(bottleneck, e->bottleneck) : bottleneck;
	}
	c.hold_s = c.work_s + blocks_s;
	/* The workers queue at the dependency, so more of them only wait longer. */
	if (demand > bottleneck)
		c.hold_s = MAX(c.hold_s, MIN(total_workers(m) / bottleneck, WHEEL_SLOTS / 2));
	return c;
}

static double
cpu_utilization(struct worker_model *m)
{
	const struct conditions *c = &m->conditions;
	double busy = m->busy + (c->hold_s > SHORT_CALL_S ? 0 : m->throughput * c->hold_s);
	double share = MIN(busy / total_workers(m), 1) * c->work_s / c->hold_s;

	return m->scenario->cpu == 0 ?
	    -1 :
	    MIN(CPU_IDLE + MAX(m->scenario->cpu - CPU_IDLE, 0) * share, 1);
}

struct worker_second
worker_model_step(struct worker_model *m, unsigned desired)
{
	struct cohort *cohort = &m->queue[m->now_s % QUEUE_SLOTS];
	size_t slot = (size_t)(m->now_s % WHEEL_SLOTS);

	replica_set_resize(&m->replicas, MIN(MAX(desired, 1), (unsigned)REPLICAS_MAX), m->now_s,
	    (int64_t)m->scenario->start_s);
	m->second = (struct worker_second){ .replicas = m->replicas.size,
		.ready = m->replicas.ready };
	m->measured.n = 0;
	cohort->calls = arrive(m);
	misroute(m, &cohort->calls);
	cohort->arrived = cohort->calls.n;
	m->waiting += cohort->arrived;
	m->conditions = apply_events(m);
	m->second.capacity = total_workers(m) / m->conditions.hold_s;
	compute_formula(m);
	for (size_t i = 0; i < m->wheel[slot].n; i++)
		apply_ending(m, &m->wheel[slot].items[i]);
	vec_fini(&m->wheel[slot]);
	serve(m);
	trim_queue(m);
	m->second.cpu = cpu_utilization(m);
	m->second.wait_s = queue_wait_s(m) + formula_wait_s(m, rng_double(&m->service_rng));
	m->second.queued = m->waiting;
	m->second.service_s = m->conditions.hold_s + m->conditions.latency_s;
	m->second.no_metrics = m->conditions.no_metrics;
	m->second.scrape_delay_s = m->conditions.scrape_delay_s;
	m->second.measured = m->measured.items;
	m->second.n_measured = m->measured.n;
	m->now_s++;
	return m->second;
}

struct worker_model *
worker_model_new(const struct sim_scenario *scenario, uint64_t seed)
{
	struct worker_model *m = mem_zalloc(sizeof(*m));

	m->scenario = scenario;
	m->replicas.size = m->replicas.ready = (unsigned)scenario->instances;
	rng_seed(&m->arrival_rng, seed);
	rng_seed(&m->service_rng, rng_mix(seed));
	/* The service has been running, so its first calls do not find it empty. */
	m->begin_s = (int64_t)(2 * scenario->call_s);
	while (m->now_s < m->begin_s)
		worker_model_step(m, m->replicas.size);
	return m;
}

void
worker_model_free(struct worker_model *m)
{
	for (size_t i = 0; i < WHEEL_SLOTS; i++)
		vec_fini(&m->wheel[i]);
	vec_fini(&m->measured);
	replica_set_fini(&m->replicas);
	replica_set_fini(&m->routed);
	mem_free(m);
}
