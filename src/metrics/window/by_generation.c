/* What became of a circuit's calls, by the word under which they were let
 * through: per second the newest words one by one, and all others together, so
 * that it does not matter in which order reports come. */
#include "metrics/window/internal.h"

static void
word_add(struct flow_word *to, const uint32_t counts[FLOW_COUNTS])
{
	for (size_t i = 0; i < FLOW_COUNTS; i++)
		to->counts[i] += MIN(counts[i], UINT32_MAX - to->counts[i]);
}

/* The place of a word: a newer one drives the oldest to the others. */
static struct flow_word *
word_of(struct flow_slot *slot, uint64_t generation)
{
	struct flow_word *others = &slot->words[FLOW_WORDS - 1], *word;

	for (word = slot->words; word < others; word++)
		if (word->generation <= generation)
			break;
	if (word == others || word->generation == generation)
		return word;
	word_add(others, others[-1].counts);
	memmove(word + 1, word, (size_t)(others - word - 1) * sizeof(*word));
	*word = (struct flow_word){ .generation = generation };
	return word;
}

static void
slot_add(struct flow_slot *slot, uint64_t generation,
    const struct signal_flow *flow)
{
	const uint64_t from[FLOW_COUNTS] = { flow->let, flow->denied,
		flow->good, flow->failed, flow->late, flow->answered,
		flow->ended };
	uint32_t counts[FLOW_COUNTS];

	for (size_t i = 0; i < FLOW_COUNTS; i++)
		counts[i] = (uint32_t)MIN(from[i], (uint64_t)UINT32_MAX);
	word_add(generation == 0 ? &slot->words[FLOW_WORDS - 1] :
	    word_of(slot, generation), counts);
}

/* Of ended calls alone. Nobody knows which of the slow ones failed as well: as
 * many as can be. */
static struct signal_flow
flow_of_sums(const struct signal_sums *sums)
{
	uint64_t bad = MAX(sums->errors, sums->slow);

	return (struct signal_flow){ .let = sums->requests,
		.denied = sums->rejected, .good = sums->requests - bad,
		.failed = sums->errors, .late = bad - sums->errors,
		.answered = sums->requests - sums->errors,
		.ended = sums->requests };
}

void
flow_put(struct series *series, struct part *part,
    const struct signal_bucket *bucket, int64_t at)
{
	struct flow_slot *slot;
	struct signal_flow flow;

	if (bucket->n_words == 0 &&
	    bucket->sums.requests + bucket->sums.rejected == 0)
		return;
	if (series->flows == NULL)
		series->flows = mem_calloc(RING_SECONDS, sizeof(*slot));
	slot = &series->flows[at % RING_SECONDS];
	if (slot->at > at)
		return;
	if (slot->at != at)
		*slot = (struct flow_slot){ .at = at };
	for (size_t i = 0; i < bucket->n_words; i++)
		slot_add(slot, bucket->words[i].generation,
		    &bucket->words[i].flow);
	if (bucket->n_words == 0) {
		flow = flow_of_sums(&bucket->sums);
		slot_add(slot, 0, &flow);
		return;
	}
	part->told_from_s = part->told_to_s == 0 ? at :
	    MIN(part->told_from_s, at);
	part->told_to_s = MAX(part->told_to_s, at);
}

static void
flow_add(struct signal_flow *to, const struct flow_word *word)
{
	uint64_t *counts[FLOW_COUNTS] = { &to->let, &to->denied, &to->good,
		&to->failed, &to->late, &to->answered, &to->ended };

	for (size_t i = 0; i < FLOW_COUNTS; i++)
		*counts[i] += word->counts[i];
}

size_t
window_flow(const struct fleet *fleet, struct str key, uint64_t generation,
    int64_t from_s, int64_t at_s, struct signal_flow *ret)
{
	const struct series *series = map_get(&fleet->keys, key);
	struct map_entry *e;
	size_t i = 0, told = 0;

	from_s = MAX(MAX(from_s, at_s - SIGNAL_SECONDS), 0);
	for (int64_t s = from_s; s < at_s; s++)
		ret[s - from_s] = (struct signal_flow){ 0 };
	if (series == NULL || series->flows == NULL)
		return 0;
	while ((e = map_next(&series->parts, &i)) != NULL) {
		const struct part *part = e->data;

		told += part->told_to_s >= from_s && part->told_to_s != 0 &&
		    part->told_from_s < at_s;
	}
	for (int64_t s = from_s; s < at_s; s++) {
		const struct flow_slot *slot = &series->flows[s % RING_SECONDS];

		for (i = 0; slot->at == s && i < FLOW_WORDS; i++)
			if (generation == 0 || told == 0 ||
			    slot->words[i].generation == generation)
				flow_add(&ret[s - from_s], &slot->words[i]);
	}
	return told;
}
