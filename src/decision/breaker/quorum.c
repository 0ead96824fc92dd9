/* The quorum of agents that must agree before a circuit opens. One agent may
 * see only a fault of its own host or network, which must not cut off the
 * others. */
#include <stdlib.h>

#include "decision/breaker/internal.h"

struct voter {
	const struct window_share *share;
	uint64_t rank;
};

static int
voter_by_rank(const void *a, const void *b)
{
	const struct voter *x = a, *y = b;

	if (x->rank != y->rank)
		return x->rank < y->rank ? -1 : 1;
	return str_cmp(x->share->agent, y->share->agent);
}

/* Returns the agents that made calls. Above BREAKER_VOTERS_MAX it returns a
 * deterministic sample that changes with each opening. */
static size_t
voters_get(struct breaker_ctx *m, struct voter **ret)
{
	const struct breaker_input *in = m->input;
	const struct window_share *shares;
	size_t n_shares = in->voters(in->ctx, &shares), n = 0;
	struct voter *voters = arena_array(m->arena, n_shares, sizeof(*voters));
	uint64_t seed = decision_hash(in->key, m->breaker->opens);

	for (size_t i = 0; i < n_shares; i++)
		if (shares[i].requests != 0)
			voters[n++] = (struct voter){ &shares[i],
				decision_hash(shares[i].agent, seed) };
	*ret = voters;
	if (n <= BREAKER_VOTERS_MAX)
		return n;
	qsort(voters, n, sizeof(*voters), voter_by_rank);
	return BREAKER_VOTERS_MAX;
}

/* Returns true if the policy still opens the circuit without the agent that has
 * the most failures. At low traffic, a single failure on a healthy agent gives
 * the same ratio as a faulty agent, so votes alone cannot distinguish them. */
static bool
holds_without_worst(struct breaker_ctx *m, enum verdict_source source, const struct voter *voters,
    size_t n)
{
	const struct breaker_input *in = m->input;
	struct window_share rest = { 0 };
	size_t worst = 0;

	if (n < 2)
		return true;
	for (size_t i = 0; i < n; i++) {
		const struct window_share *share = voters[i].share;
		const struct window_share *worst_share = voters[worst].share;

		if (share->errors + share->slow > worst_share->errors + worst_share->slow)
			worst = i;
		rest.requests += share->requests;
		rest.errors += share->errors;
		rest.slow += share->slow;
		rest.rejected += share->rejected;
		rest.retries += share->retries;
		rest.overloads += share->overloads;
	}
	rest.requests -= voters[worst].share->requests;
	rest.errors -= voters[worst].share->errors;
	rest.slow -= voters[worst].share->slow;
	rest.rejected -= voters[worst].share->rejected;
	rest.retries -= voters[worst].share->retries;
	rest.overloads -= voters[worst].share->overloads;
	if (in->agrees(in->ctx, source, &rest))
		return true;
	TRACE(m, "quorum depends on agent " STR_FMT, STR_ARG(voters[worst].share->agent));
	return false;
}

size_t
quorum_required(const struct breaker_ctx *m, size_t n_calling)
{
	size_t share = (n_calling * (size_t)m->input->settings->quorum_percent + 99) / 100;

	return MIN(MAX(share, (size_t)2), MAX((size_t)m->input->expected_agents, n_calling));
}

bool
quorum_agrees(struct breaker_ctx *m, enum verdict_source source, const char **ret_reason)
{
	const struct breaker_input *in = m->input;
	const struct breaker_settings *s = in->settings;
	uint64_t volume = MIN((uint64_t)MIN((int64_t)BREAKER_QUORUM_VOLUME, s->min_volume),
		     in->evidence.samples),
		 agreed_calls = 0;
	struct voter *voters;
	size_t n = voters_get(m, &voters), n_agreeing = 0, n_expected, required, i;

	n_expected = MAX((size_t)in->expected_agents, n);
	required = quorum_required(m, n);
	for (i = 0; i < n && (n_agreeing < required || agreed_calls < volume); i++) {
		if (!in->agrees(in->ctx, source, voters[i].share))
			continue;
		n_agreeing++;
		agreed_calls += voters[i].share->requests;
	}
	if (n_expected == 1)
		TRACE(m, "quorum 1 of 1 (a single agent is its own quorum)");
	else
		TRACE(m, "quorum %zu of %zu agents agree (%zu required, with %llu calls)",
		    n_agreeing, n, required, (unsigned long long)volume);
	if (n != 0 && n < required)
		TRACE(m,
		    "quorum also counts %zu idle or silent agents, for up to 20 min after their "
		    "last call, because the fault may be this agent's own",
		    n_expected - n);
	if (n == 0 || n_agreeing < required || agreed_calls < volume ||
	    !holds_without_worst(m, source, voters, n))
		return false;
	/* The remaining votes are needed only for the reason. */
	for (; i < n; i++)
		n_agreeing += in->agrees(in->ctx, source, voters[i].share);
	*ret_reason = in->cause(in->ctx, source,
	    arena_printf(m->arena, ", %zu of %zu %sagents", n_agreeing, n,
		n == BREAKER_VOTERS_MAX ? "sampled " : ""));
	return true;
}
