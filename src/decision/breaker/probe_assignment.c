/* Assigns probe permits to agents by rendezvous hashing (Thaler and Ravishankar
 * 1998). An agent's rank depends only on the circuit, the generation and its
 * name, so other agents can join or leave without changing it. */
#include <assert.h>
#include <stdlib.h>

#include "decision/breaker/internal.h"

/* FNV-1a, with a final mix so that every bit depends on every byte. */
uint64_t
decision_hash(struct str text, uint64_t seed)
{
	uint64_t h = UINT64_C(0xcbf29ce484222325) ^ rng_mix(seed);

	for (size_t i = 0; i < text.len; i++)
		h = (h ^ (unsigned char)text.p[i]) * UINT64_C(0x100000001b3);
	return rng_mix(h);
}

struct ranked_agent {
	struct str agent;
	bool has_demand;
	uint64_t rank;
};

/* Orders agents with demand first, then by descending rank, then by name. */
static int
by_rank(const void *a, const void *b)
{
	const struct ranked_agent *x = a, *y = b;

	if (x->has_demand != y->has_demand)
		return x->has_demand ? -1 : 1;
	if (x->rank != y->rank)
		return x->rank > y->rank ? -1 : 1;
	return str_cmp(x->agent, y->agent);
}

static int
by_agent(const void *a, const void *b)
{
	return str_cmp(((const struct breaker_permit *)a)->agent,
	    ((const struct breaker_permit *)b)->agent);
}

size_t
breaker_assign_permits(struct arena *arena, struct str key, uint64_t generation, uint32_t n,
    const struct str *agents, size_t n_agents, size_t n_first, const struct breaker_permit **ret)
{
	/* Agents without demand would leave their permits unused. */
	size_t n_eligible = n_first != 0 ? n_first : n_agents;
	size_t n_chosen = MIN((size_t)n, n_eligible);
	struct ranked_agent *ranked = arena_array(arena, n_agents, sizeof(*ranked));
	struct breaker_permit *permits = arena_array(arena, n_chosen, sizeof(*permits));
	uint64_t seed = decision_hash(key, generation);

	assert(n_first <= n_agents);
	*ret = permits;
	if (n_chosen == 0)
		return 0;
	for (size_t i = 0; i < n_agents; i++)
		ranked[i] = (struct ranked_agent){ agents[i], i < n_first,
			decision_hash(agents[i], seed) };
	qsort(ranked, n_agents, sizeof(*ranked), by_rank);
	for (size_t i = 0; i < n_chosen; i++)
		permits[i] = (struct breaker_permit){ ranked[i].agent,
			n / (uint32_t)n_chosen + (i < n % (uint32_t)n_chosen) };
	qsort(permits, n_chosen, sizeof(*permits), by_agent);
	return n_chosen;
}

/* Proportional assignment */

struct part {
	size_t i; /* Index of the share. */
	uint64_t remainder;
};

static int
by_remainder(const void *a, const void *b)
{
	const struct part *x = a, *y = b;

	if (x->remainder != y->remainder)
		return x->remainder > y->remainder ? -1 : 1;
	return x->i < y->i ? -1 : x->i > y->i;
}

/* Counts are at most METRIC_COUNT_MAX per second and `n` is bounded, so no
 * product overflows. */
size_t
breaker_apportion(struct arena *arena, uint64_t n, const struct window_share *shares,
    size_t n_shares, const struct breaker_permit **ret)
{
	struct breaker_permit *permits = arena_array(arena, n_shares, sizeof(*permits));
	struct part *parts = arena_array(arena, n_shares, sizeof(*parts));
	uint64_t total = 0, given = 0;
	size_t kept = 0;

	*ret = permits;
	for (size_t i = 0; i < n_shares; i++)
		total += shares[i].requests + shares[i].rejected;
	if (total == 0)
		return 0;
	n = MIN(n, (uint64_t)BREAKER_RAMP_MAX);
	for (size_t i = 0; i < n_shares; i++) {
		/* A double has 53 bits of precision, which is more than `n` needs. */
		double exact = (double)n *
		    ((double)(shares[i].requests + shares[i].rejected) / (double)total);
		uint64_t whole = MIN((uint64_t)exact, n - given);

		permits[i] = (struct breaker_permit){ shares[i].agent, (uint32_t)whole };
		parts[i] = (struct part){ i, (uint64_t)((exact - (double)whole) * 1e9) };
		given += whole;
	}
	qsort(parts, n_shares, sizeof(*parts), by_remainder);
	for (size_t i = 0; given < n; i = (i + 1) % n_shares, given++)
		permits[parts[i].i].n++;
	for (size_t i = 0; i < n_shares; i++)
		if (permits[i].n != 0)
			permits[kept++] = permits[i];
	return kept;
}
