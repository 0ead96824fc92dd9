/* Per-second call outcomes of a circuit, grouped by the breaker generation that
 * admitted the calls. The newest generations are kept separately and the rest
 * together, so the order of reports does not matter. */
#include "metrics/window/internal.h"

static void
entry_add(struct flow_entry *to, const uint32_t counts[FLOW_COUNTS])
{
	for (size_t i = 0; i < FLOW_COUNTS; i++)
		to->counts[i] += MIN(counts[i], UINT32_MAX - to->counts[i]);
}

/* Returns the entry for a generation. Inserting a newer one merges the oldest
 * into the catch-all entry. */
static struct flow_entry *
get_entry(struct flow_slot *slot, uint64_t generation)
{
	struct flow_entry *others = &slot->generations[FLOW_GENERATIONS - 1], *entry;

	for (entry = slot->generations; entry < others; entry++)
		if (entry->generation <= generation)
			break;
	if (entry == others || entry->generation == generation)
		return entry;
	entry_add(others, others[-1].counts);
	memmove(entry + 1, entry, (size_t)(others - entry - 1) * sizeof(*entry));
	*entry = (struct flow_entry){ .generation = generation };
	return entry;
}

static void
slot_add(struct flow_slot *slot, uint64_t generation, const struct metric_flow *flow)
{
	const uint64_t from[FLOW_COUNTS] = { flow->admitted, flow->rejected, flow->good,
		flow->failed, flow->late, flow->succeeded, flow->ended, flow->answered };
	uint32_t counts[FLOW_COUNTS];

	for (size_t i = 0; i < FLOW_COUNTS; i++)
		counts[i] = (uint32_t)MIN(from[i], (uint64_t)UINT32_MAX);
	entry_add(generation == 0 ? &slot->generations[FLOW_GENERATIONS - 1] :
				    get_entry(slot, generation),
	    counts);
}

/* Derives outcomes from completed calls only. The overlap of slow and failed
 * calls is unknown and assumed to be maximal. */
static struct metric_flow
flow_from_sums(const struct metric_sums *sums)
{
	uint64_t bad = MAX(sums->errors, sums->slow);

	return (struct metric_flow){ .admitted = sums->requests,
		.rejected = sums->rejected,
		.good = sums->requests - bad,
		.failed = sums->errors,
		.late = bad - sums->errors,
		.succeeded = sums->requests - sums->errors,
		.ended = sums->requests };
}

void
flow_put(struct series *series, struct part *part, const struct metric_bucket *bucket, int64_t at)
{
	struct flow_slot *slot;
	struct metric_flow flow;

	if (bucket->n_flows == 0 && bucket->sums.requests + bucket->sums.rejected == 0)
		return;
	if (series->flows == NULL)
		series->flows = mem_calloc(RING_SECONDS, sizeof(*slot));
	slot = &series->flows[at % RING_SECONDS];
	if (slot->at > at)
		return;
	if (slot->at != at)
		*slot = (struct flow_slot){ .at = at };
	for (size_t i = 0; i < bucket->n_flows; i++)
		slot_add(slot, bucket->flows[i].generation, &bucket->flows[i].flow);
	if (bucket->n_flows == 0) {
		flow = flow_from_sums(&bucket->sums);
		slot_add(slot, 0, &flow);
		return;
	}
	part->flows_from_s = part->flows_to_s == 0 ? at : MIN(part->flows_from_s, at);
	part->flows_to_s = MAX(part->flows_to_s, at);
}

static void
flow_add(struct metric_flow *to, const struct flow_entry *entry)
{
	uint64_t *counts[FLOW_COUNTS] = { &to->admitted, &to->rejected, &to->good, &to->failed,
		&to->late, &to->succeeded, &to->ended, &to->answered };

	for (size_t i = 0; i < FLOW_COUNTS; i++)
		*counts[i] += entry->counts[i];
}

size_t
window_flow(const struct window_store *store, struct str key, uint64_t generation, int64_t from_s,
    int64_t at_s, struct metric_flow *ret)
{
	const struct series *series = map_get(&store->keys, key);
	struct map_entry *e;
	size_t i = 0, n_agents = 0;

	from_s = MAX(MAX(from_s, at_s - WINDOW_EXACT_S), 0);
	for (int64_t s = from_s; s < at_s; s++)
		ret[s - from_s] = (struct metric_flow){ 0 };
	if (series == NULL || series->flows == NULL)
		return 0;
	while ((e = map_next(&series->parts, &i)) != NULL) {
		const struct part *part = e->data;

		n_agents += part->flows_to_s >= from_s && part->flows_to_s != 0 &&
		    part->flows_from_s < at_s;
	}
	for (int64_t s = from_s; s < at_s; s++) {
		const struct flow_slot *slot = &series->flows[s % RING_SECONDS];

		for (i = 0; slot->at == s && i < FLOW_GENERATIONS; i++)
			if (generation == 0 || n_agents == 0 ||
			    slot->generations[i].generation == generation)
				flow_add(&ret[s - from_s], &slot->generations[i]);
	}
	return n_agents;
}
