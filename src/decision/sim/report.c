/* What agents report of one key, second by second. */
#include "decision/sim/internal.h"

#include <stdio.h>
#include <stdlib.h>

enum { LATENCIES_MAX = 256 }; /* that are told apart in one second */

struct seen { /* by one agent, of one instance, in the second that it is */
	bool used;
	uint64_t held; /* errors of calls that were counted before */
	struct signal_sums sums;
	struct hist_pair latency[LATENCIES_MAX];
	size_t n_latency;
	uint64_t probe_generation, probes_ok, probes_failed;
	struct signal_word words[SIGNAL_FLOWS_MAX];
	size_t n_words;
};

struct reporter {
	struct str key;
	struct fleet *fleet;
	uint64_t seq;
	size_t n, n_instances;
	struct signal_bucket *buckets; /* of one report */
	char (*names)[LOOP_NAME_SIZE]; /* of instances */
	struct seen seen[]; /* of each agent: each instance, and all others */
};

struct reporter *
reporter_new(struct str key, size_t n_agents, size_t n_instances)
{
	struct reporter *r = mem_zalloc(sizeof(*r) +
	    n_agents * (n_instances + 1) * sizeof(r->seen[0]));

	r->key = key;
	r->fleet = fleet_new();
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
	fleet_free(r->fleet);
	mem_free(r->buckets);
	mem_free(r->names);
	mem_free(r);
}

void
reporter_watch(struct reporter *r, const struct pipeline_policy *policy,
    enum row_object kind, struct value row)
{
	struct arena *arena = arena_new();
	struct signal_watch watch;

	fleet_watch_begin(r->fleet);
	if (pipeline_watch(policy, kind, row, arena, &watch))
		fleet_watch(r->fleet, &watch);
	fleet_watch_end(r->fleet);
	arena_free(arena);
}

const struct fleet *
reporter_fleet(const struct reporter *r)
{
	return r->fleet;
}

static struct seen *
seen_of(struct reporter *r, const struct call *call)
{
	struct seen *seen = &r->seen[call->agent * (r->n_instances + 1) +
	    MIN(call->instance, r->n_instances)];

	seen->used = true;
	return seen;
}

/* Of the call's word; the last row is for all others, if there are so many. */
static struct signal_flow *
flow_of(struct seen *seen, uint64_t generation)
{
	for (size_t i = 0; i < seen->n_words; i++)
		if (seen->words[i].generation == generation)
			return &seen->words[i].flow;
	if (seen->n_words == SIGNAL_FLOWS_MAX)
		return &seen->words[SIGNAL_FLOWS_MAX - 1].flow;
	seen->words[seen->n_words] = (struct signal_word){ .generation =
		generation };
	return &seen->words[seen->n_words++].flow;
}

void
reporter_asked(struct reporter *r, const struct call *call, bool let)
{
	struct seen *seen = seen_of(r, call);
	struct signal_flow *flow = flow_of(seen, call->word);

	flow->let += let;
	flow->denied += !let;
	seen->sums.rejected += !let;
}

void
reporter_late(struct reporter *r, const struct call *call)
{
	struct seen *seen = seen_of(r, call);

	flow_of(seen, call->word)->late++;
	seen->sums.requests++;
	seen->sums.slow++;
}

void
reporter_probe(struct reporter *r, const struct call *call, bool well)
{
	struct seen *seen = seen_of(r, call);

	if (seen->probe_generation != call->word)
		seen->probes_ok = seen->probes_failed = 0;
	seen->probe_generation = call->word;
	seen->probes_ok += well;
	seen->probes_failed += !well;
}

void
reporter_ended(struct reporter *r, const struct call *call, bool well,
    int64_t lasted_ms)
{
	struct seen *seen = seen_of(r, call);
	struct signal_flow *flow = flow_of(seen, call->word);
	uint16_t index = (uint16_t)hist_index((double)lasted_ms * 1000);
	size_t i = 0;

	flow->ended++;
	flow->answered += well;
	flow->good += well && !call->late;
	flow->failed += !well && !call->late;
	seen->sums.requests += !call->late;
	seen->sums.errors += !well;
	while (i < seen->n_latency && seen->latency[i].index != index)
		i++;
	if (i == LATENCIES_MAX)
		return;
	seen->n_latency = MAX(seen->n_latency, i + 1);
	seen->latency[i].index = index;
	seen->latency[i].count++;
}

void
reporter_load(struct reporter *r, unsigned busy, unsigned ready)
{
	/* All agents say the same: one alone would not be believed. */
	for (size_t a = 0; a < r->n; a++) {
		struct seen *seen =
		    &r->seen[a * (r->n_instances + 1) + r->n_instances];

		seen->used = true;
		seen->sums.cpu_sum += (double)busy / MAX(ready, 1);
		seen->sums.cpu_n++;
	}
}

static int
by_index(const void *a, const void *b)
{
	const struct hist_pair *x = a, *y = b;

	return (int)x->index - (int)y->index;
}

static struct signal_bucket
bucket_of(const struct reporter *r, struct seen *seen, int64_t start_s)
{
	uint64_t errors = seen->held + seen->sums.errors;

	/* A second has no more errors than calls. */
	seen->sums.errors = MIN(errors, seen->sums.requests);
	seen->held = errors - seen->sums.errors;
	qsort(seen->latency, seen->n_latency, sizeof(seen->latency[0]),
	    by_index);
	return (struct signal_bucket){ .key = r->key, .start_s = start_s,
		.sums = seen->sums, .latency = seen->latency,
		.n_latency = seen->n_latency,
		.probe_generation = seen->probe_generation,
		.probes_ok = seen->probes_ok,
		.probes_failed = seen->probes_failed, .words = seen->words,
		.n_words = seen->n_words };
}

void
reporter_send(struct reporter *r, int64_t start_s)
{
	size_t each = r->n_instances + 1;
	char name[LOOP_NAME_SIZE];

	r->seq++;
	for (size_t a = 0; a < r->n; a++) {
		struct seen *seen = &r->seen[a * each];
		struct signal_report report = { .epoch = 1, .seq = r->seq,
			.buckets = r->buckets };

		/* Who saw nothing says that. */
		for (size_t i = 0; i < each; i++) {
			if (!seen[i].used && i != r->n_instances)
				continue;
			r->buckets[report.n_buckets] = bucket_of(r, &seen[i],
			    start_s);
			r->buckets[report.n_buckets++].instance =
			    str_from_c(r->names[i]);
		}
		report.agent = str_from_c(agent_name(name, a));
		IGNORE_RESULT(fleet_add(r->fleet, &report, start_s + 1));
		for (size_t i = 0; i < each; i++)
			if (seen[i].used)
				seen[i] = (struct seen){ .held = seen[i].held };
	}
}

const char *
agent_name(char name[LOOP_NAME_SIZE], size_t i)
{
	IGNORE_RESULT(snprintf(name, LOOP_NAME_SIZE, "a%zu", i));
	return name;
}

const char *
instance_name(char name[LOOP_NAME_SIZE], size_t i)
{
	IGNORE_RESULT(snprintf(name, LOOP_NAME_SIZE, "i-%zu", i));
	return name;
}
