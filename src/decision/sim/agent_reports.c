/* Simulated agents: aggregates calls into per-second reports for one key and
 * feeds them to the window store. */
#include "decision/sim/internal.h"

#include <stdio.h>
#include <stdlib.h>

struct accumulator { /* One agent's calls to one instance in the current second. */
	bool used;
	uint64_t carried_errors; /* Errors carried over from calls counted earlier. */
	struct metric_sums sums;
	struct hist_pair latency[SIM_LATENCIES_MAX];
	size_t n_latency;
	uint64_t probe_generation, probes_ok, probes_failed;
	struct generation_flow generations[METRIC_FLOWS_MAX];
	size_t n_generations;
};

struct reporter {
	struct str key;
	struct window_store *windows;
	uint64_t seq;
	size_t n, n_instances;
	struct metric_bucket *buckets; /* Buffer for one report. */
	char (*names)[SIM_NAME_SIZE]; /* Instance names. */
	struct accumulator accumulators[]; /* Per agent: each instance, then all others. */
};

struct reporter *
reporter_new(struct str key, size_t n_agents, size_t n_instances)
{
	struct reporter *r = mem_zalloc(sizeof(*r) +
	    n_agents * (n_instances + 1) * sizeof(r->accumulators[0]));

	r->key = key;
	r->windows = window_store_new();
	r->n = n_agents;
	r->n_instances = n_instances;
	r->buckets = mem_calloc(n_instances + 1, sizeof(*r->buckets));
	r->names = mem_calloc(n_instances + 1, sizeof(*r->names));
	for (size_t i = 0; i < n_instances; i++)
		IGNORE_RESULT(instance_name(r->names[i], i));
	return r;
}

void
reporter_free(struct reporter *r)
{
	window_store_free(r->windows);
	mem_free(r->buckets);
	mem_free(r->names);
	mem_free(r);
}

void
reporter_watch(struct reporter *r, const struct pipeline_policy *policy,
    enum row_object kind, struct value row)
{
	struct arena *arena = arena_new();
	struct window_watch watch;

	window_store_watch_begin(r->windows);
	if (pipeline_subscription(policy, kind, row, arena, &watch))
		window_store_watch(r->windows, &watch);
	window_store_watch_end(r->windows);
	arena_free(arena);
}

const struct window_store *
reporter_windows(const struct reporter *r)
{
	return r->windows;
}

static struct accumulator *
get_accumulator(struct reporter *r, const struct call *call)
{
	struct accumulator *acc =
	    &r->accumulators[call->agent * (r->n_instances + 1) +
		MIN(call->instance, r->n_instances)];

	acc->used = true;
	return acc;
}

/* Returns the counters of a generation. The last entry absorbs any overflow. */
static struct metric_flow *
get_flow(struct accumulator *acc, uint64_t generation)
{
	for (size_t i = 0; i < acc->n_generations; i++)
		if (acc->generations[i].generation == generation)
			return &acc->generations[i].flow;
	if (acc->n_generations == METRIC_FLOWS_MAX)
		return &acc->generations[METRIC_FLOWS_MAX - 1].flow;
	acc->generations[acc->n_generations] = (struct generation_flow){
		.generation = generation
	};
	return &acc->generations[acc->n_generations++].flow;
}

void
reporter_admission(struct reporter *r, const struct call *call, bool admitted)
{
	struct accumulator *acc = get_accumulator(r, call);
	struct metric_flow *flow = get_flow(acc, call->generation);

	flow->admitted += admitted;
	flow->rejected += !admitted;
	acc->sums.rejected += !admitted;
}

void
reporter_late(struct reporter *r, const struct call *call)
{
	struct accumulator *acc = get_accumulator(r, call);

	get_flow(acc, call->generation)->late++;
	acc->sums.requests++;
	acc->sums.slow++;
}

void
reporter_probe(struct reporter *r, const struct call *call, bool ok)
{
	struct accumulator *acc = get_accumulator(r, call);

	if (acc->probe_generation != call->generation)
		acc->probes_ok = acc->probes_failed = 0;
	acc->probe_generation = call->generation;
	acc->probes_ok += ok;
	acc->probes_failed += !ok;
}

void
reporter_ended(struct reporter *r, const struct call *call, bool ok,
    int64_t lasted_ms)
{
	struct accumulator *acc = get_accumulator(r, call);
	struct metric_flow *flow = get_flow(acc, call->generation);
	uint16_t index = (uint16_t)hist_index((double)lasted_ms * 1000);
	size_t i = 0;

	flow->ended++;
	flow->succeeded += ok;
	flow->good += ok && !call->late;
	flow->failed += !ok && !call->late;
	acc->sums.requests += !call->late;
	acc->sums.errors += !ok;
	while (i < acc->n_latency && acc->latency[i].index != index)
		i++;
	if (i == SIM_LATENCIES_MAX)
		return;
	acc->n_latency = MAX(acc->n_latency, i + 1);
	acc->latency[i].index = index;
	acc->latency[i].count++;
}

void
reporter_collected(struct reporter *r, const struct metric_sums *sums,
    const struct hist_pair *latency, size_t n_latency)
{
	struct accumulator *acc = &r->accumulators[r->n_instances];

	acc->used = true;
	acc->sums = *sums;
	acc->n_latency = n_latency;
	memcpy(acc->latency, latency, n_latency * sizeof(*latency));
}

void
reporter_load(struct reporter *r, double cpu)
{
	/* Every agent reports the value, because a single one would be capped
	 * as an outlier. */
	for (size_t a = 0; a < r->n; a++) {
		struct accumulator *acc =
		    &r->accumulators[a * (r->n_instances + 1) + r->n_instances];

		acc->used = true;
		acc->sums.cpu_sum += cpu;
		acc->sums.cpu_n++;
	}
}

static int
by_index(const void *a, const void *b)
{
	const struct hist_pair *x = a, *y = b;

	return (int)x->index - (int)y->index;
}

static struct metric_bucket
build_bucket(const struct reporter *r, struct accumulator *acc, int64_t start_s)
{
	uint64_t errors = acc->carried_errors + acc->sums.errors;

	/* A second cannot have more errors than calls. */
	acc->sums.errors = MIN(errors, acc->sums.requests);
	acc->carried_errors = errors - acc->sums.errors;
	qsort(acc->latency, acc->n_latency, sizeof(acc->latency[0]),
	    by_index);
	return (struct metric_bucket){ .key = r->key, .start_s = start_s,
		.sums = acc->sums, .latency = acc->latency,
		.n_latency = acc->n_latency,
		.probe_generation = acc->probe_generation,
		.probes_ok = acc->probes_ok,
		.probes_failed = acc->probes_failed, .flows = acc->generations,
		.n_flows = acc->n_generations };
}

void
reporter_send(struct reporter *r, int64_t start_s)
{
	size_t each = r->n_instances + 1;
	char name[SIM_NAME_SIZE];

	r->seq++;
	for (size_t a = 0; a < r->n; a++) {
		struct accumulator *acc = &r->accumulators[a * each];
		struct metric_report report = { .epoch = 1, .seq = r->seq,
			.buckets = r->buckets };

		/* An agent without calls sends an empty bucket. */
		for (size_t i = 0; i < each; i++) {
			if (!acc[i].used && i != r->n_instances)
				continue;
			r->buckets[report.n_buckets] = build_bucket(r, &acc[i],
			    start_s);
			r->buckets[report.n_buckets++].instance =
			    str_from_c(r->names[i]);
		}
		report.agent = str_from_c(agent_name(name, a));
		IGNORE_RESULT(window_store_add(r->windows, &report, start_s + 1));
		for (size_t i = 0; i < each; i++)
			if (acc[i].used)
				acc[i] = (struct accumulator){
					.carried_errors = acc[i].carried_errors
				};
	}
}

const char *
agent_name(char name[SIM_NAME_SIZE], size_t i)
{
	IGNORE_RESULT(snprintf(name, SIM_NAME_SIZE, "a%zu", i));
	return name;
}

const char *
instance_name(char name[SIM_NAME_SIZE], size_t i)
{
	IGNORE_RESULT(snprintf(name, SIM_NAME_SIZE, "i-%zu", i));
	return name;
}
