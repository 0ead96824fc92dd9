/* The sources from which Regent reads the CPU of the worker model. They differ in their age, and
 * in the replicas that they describe:
 *
 *   by default            One agent reports the mean of the ready replicas, every second.
 *   instance_agents       Each replica's agent reports every second, while the replica exists.
 *   pod_metrics_interval  metrics-server has each pod's mean of an earlier interval.
 *   cpu_query_delay       A query has one mean of all replicas and of a minute, minutes later.
 */
#include <math.h>

#include "api/wire/sample.h"
#include "decision/policy/internal.h"
#include "decision/sim/internal.h"

enum {
	KUBELET_LAG_S = 7, /* Half of cAdvisor's mean interval: the age of what a scrape finds. */
	POLL_S = 5, /* The agent reads the metrics API this often. */
	POD_YOUNG_S = 300, /* The HPA's CPU initialization period. */
	REQUEST = 1000, /* Of each pod, in thousandths of a core. */
	PERIOD_S = 60, /* Of CloudWatch's detailed monitoring. */
	PERIODS_MAX = SIM_DELAY_MAX_S / PERIOD_S + 2,
};

struct snapshot { /* The kubelets' counters at one time. */
	int64_t at_s;
	VEC(struct replica_group) groups;
};

struct period { /* Sums over the replicas and the seconds. */
	double cpu, n;
};

struct cpu_source {
	struct sim_ctx *sim;
	VEC(uint64_t) agents; /* The ids of those that report only a replica's CPU. */
	uint64_t last_agent;
	/* metrics-server serves the rate from `first` to `last`, and has yet to scrape `next`. */
	struct snapshot first, last, next;
	struct arena *arena;
	struct buf samples;
	struct period periods[PERIODS_MAX]; /* Ring buffer. */
	double queried; /* Negative if the query has no result. */
};

/* Agents */

/* Reports the CPU of the replica at position `i` of the fleet. The first replicas share the agents
 * that report the calls, as on hosts that run both callers and replicas. */
static void
report_replica(struct cpu_source *c, size_t i, double cpu, int64_t at_s, struct reporter *reporter)
{
	size_t n_shared = (size_t)c->sim->scenario->agents;

	if (i < n_shared) {
		struct report_series to = reporter_series(reporter, i, 0);

		(void)buckets_set_utilization(to.buckets, to.key, cpu, -1, to.now_s);
		return;
	}
	if (i - n_shared == c->agents.n)
		vec_push(&c->agents, ++c->last_agent);
	reporter_replica_load(reporter, c->agents.items[i - n_shared], cpu, SIM_BEGIN_S + at_s);
}

static void
report_replicas(struct cpu_source *c, int64_t at_s, const struct worker_second *second,
    struct reporter *reporter)
{
	const struct worker_fleet *f = second->fleet;
	size_t n_shared = (size_t)c->sim->scenario->agents, i = 0;
	size_t n_heard = f->existing - (size_t)round(f->existing * second->no_metrics);

	for (size_t k = 0; k < f->groups.n + f->removed.n; k++) {
		const struct replica_group *g = k < f->groups.n ?
		    &f->groups.items[k] :
		    &f->removed.items[k - f->groups.n];

		for (unsigned n = 0; n < g->n && i < n_heard; n++)
			report_replica(c, i++, g->cpu, at_s, reporter);
	}
	while (c->agents.n != 0 && n_shared + c->agents.n > f->existing)
		reporter_replica_end(reporter, c->agents.items[--c->agents.n], SIM_BEGIN_S + at_s);
}

/* Kubernetes */

static void
take_snapshot(struct snapshot *snapshot, const struct worker_fleet *fleet, int64_t at_s)
{
	snapshot->at_s = at_s;
	snapshot->groups.n = 0;
	for (size_t i = 0; i < fleet->groups.n; i++)
		vec_push(&snapshot->groups, fleet->groups.items[i]);
}

static const struct replica_group *
find_group(const struct snapshot *snapshot, uint64_t id)
{
	for (size_t i = 0; i < snapshot->groups.n; i++)
		if (snapshot->groups.items[i].id == id)
			return &snapshot->groups.items[i];
	return NULL;
}

/* Sorts pods as the HPA and agent/polled_metrics/pod_sample.c do. */
static void
add_pods(const struct cpu_source *c, const struct replica_group *g,
    const struct worker_second *second, struct wire_sample *sample)
{
	const struct replica_group *first = find_group(&c->first, g->id);
	const struct replica_group *last = find_group(&c->last, g->id);
	int64_t now_s = second->fleet->now_s;
	bool has_reading = first != NULL && last != NULL;
	bool may_show_startup = now_s - g->created_s < POD_YOUNG_S && c->first.at_s < g->ready_s;
	unsigned measured = g->n - (unsigned)round(g->n * second->no_metrics);

	if (g->ready_s > now_s || (has_reading && may_show_startup)) {
		sample->unready += g->n;
	} else if (!has_reading) {
		sample->missing += g->n;
	} else {
		sample->pods += measured;
		sample->missing += g->n - measured;
		sample->sum += (uint64_t)round(REQUEST * measured * (last->cpu_s - first->cpu_s) /
		    (double)(c->last.at_s - c->first.at_s));
	}
}

static struct value
encode_sample(struct arena *arena, const struct wire_sample *s, int64_t age_s)
{
	struct value source = value_int(METRIC_FROM_RESOURCE);

	if (s->pods == 0)
		return OBJECT(arena, { "error", value_string_c("no pod has a value") },
		    { "source", source });
	/* The agent regards an age of up to a minute as normal. */
	return OBJECT(arena, { "age_s", value_int(age_s) },
	    { "delay_s", value_int(MIN(age_s, (int64_t)60)) },
	    { "missing", value_int((int64_t)s->missing) },
	    { "missing_requests", value_int((int64_t)s->missing * REQUEST) },
	    { "pods", value_int((int64_t)s->pods) },
	    { "requests", value_int((int64_t)s->pods * REQUEST) }, { "source", source },
	    { "sum", value_int((int64_t)s->sum) }, { "unready", value_int((int64_t)s->unready) },
	    { "unready_requests", value_int((int64_t)s->unready * REQUEST) });
}

static void
poll_pods(struct cpu_source *c, int64_t end_s, const struct worker_second *second)
{
	struct wire_sample sample = { 0 };

	for (size_t i = 0; i < second->fleet->groups.n; i++)
		add_pods(c, &second->fleet->groups.items[i], second, &sample);
	arena_reset(c->arena);
	buf_clear(&c->samples);
	value_to_msgpack(OBJECT(c->arena,
			     { "cpu_avg", encode_sample(c->arena, &sample, end_s - c->last.at_s) }),
	    &c->samples);
	c->sim->samples = buf_str(&c->samples);
	c->sim->samples_ns = (SIM_BEGIN_S + end_s) * NS_PER_S;
}

static void
measure_pods(struct cpu_source *c, int64_t end_s, const struct worker_second *second)
{
	int64_t interval_s = (int64_t)ceil(c->sim->scenario->pod_metrics_s);

	if ((end_s - 1) % interval_s == 0)
		take_snapshot(&c->next, second->fleet, end_s);
	if (end_s - c->next.at_s == MIN((int64_t)KUBELET_LAG_S, interval_s - 1)) {
		struct snapshot oldest = c->first;

		c->first = c->last;
		c->last = c->next;
		c->next.groups = oldest.groups;
	}
	if (end_s % POLL_S == 0)
		poll_pods(c, end_s, second);
}

/* A late average */

static void
add_to_period(struct period *period, const struct replica_group *groups, size_t n_groups)
{
	for (const struct replica_group *g = groups; g < groups + n_groups; g++) {
		period->cpu += g->n * g->cpu;
		period->n += g->n;
	}
}

/* The exporter gives the old value a new timestamp, so nothing shows its age. */
static void
average_fleet(struct cpu_source *c, int64_t at_s, const struct worker_second *second)
{
	const struct worker_fleet *f = second->fleet;
	struct period *period = &c->periods[at_s / PERIOD_S % PERIODS_MAX];
	int64_t n_published = (at_s + 1 - (int64_t)c->sim->scenario->cpu_query_s) / PERIOD_S;

	if (at_s % PERIOD_S == 0)
		*period = (struct period){ 0 };
	add_to_period(period, f->groups.items, f->groups.n);
	add_to_period(period, f->removed.items, f->removed.n);
	c->queried = -1;
	if (n_published <= 0 || second->no_metrics == 1)
		return;
	period = &c->periods[(n_published - 1) % PERIODS_MAX];
	c->queried = period->cpu / period->n;
}

/* Choosing the source */

void
cpu_source_add(struct cpu_source *c, int64_t at_s, const struct worker_second *second,
    struct reporter *reporter)
{
	const struct sim_scenario *s = c->sim->scenario;

	c->sim->cpu = -1;
	if (second->cpu < 0)
		return;
	if (s->pod_metrics_s != 0) {
		measure_pods(c, at_s + 1, second);
	} else if (s->cpu_query_s != 0) {
		average_fleet(c, at_s, second);
	} else if (s->instance_agents != 0) {
		report_replicas(c, at_s, second, reporter);
	} else {
		c->sim->cpu = second->cpu;
	}
}

struct value
cpu_source_query(const struct cpu_source *c, struct arena *arena)
{
	if (c->sim->scenario->cpu_query_s == 0)
		return VALUE_UNDEF;
	return c->queried < 0 ? VALUE_NIL : metric_round(arena, c->queried);
}

struct cpu_source *
cpu_source_new(struct sim_ctx *sim)
{
	struct cpu_source *c = mem_zalloc(sizeof(*c));

	c->sim = sim;
	c->arena = arena_new();
	c->queried = -1;
	return c;
}

void
cpu_source_free(struct cpu_source *c)
{
	vec_fini(&c->agents);
	vec_fini(&c->first.groups);
	vec_fini(&c->last.groups);
	vec_fini(&c->next.groups);
	buf_fini(&c->samples);
	arena_free(c->arena);
	mem_free(c);
}
