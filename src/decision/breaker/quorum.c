/* Who must agree before a circuit opens: one agent sees its own trouble, and that
 * of its network, and must not cut off the others. */
#include <stdlib.h>

#include "decision/internal.h"

struct voter {
	const struct signal_share *share;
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

/* The agents that saw calls; of very many, a sample that changes with each
 * opening and is the same on every machine. */
static size_t
voters_get(struct machine *m, struct voter **ret)
{
	const struct breaker_input *in = m->input;
	const struct signal_share *shares;
	size_t n_shares = in->voters(in->ctx, &shares), n = 0;
	struct voter *voters = arena_array(m->arena, n_shares, sizeof(*voters));
	uint64_t seed = decide_hash(in->key, m->breaker->opens);

	for (size_t i = 0; i < n_shares; i++)
		if (shares[i].requests != 0)
			voters[n++] = (struct voter){ &shares[i],
				decide_hash(shares[i].agent, seed) };
	*ret = voters;
	if (n <= BREAKER_VOTERS_MAX)
		return n;
	qsort(voters, n, sizeof(*voters), voter_by_rank);
	return BREAKER_VOTERS_MAX;
}

/* Would the policy open it for what all saw but the agent with the most
 * failures? Where calls are few, one failure of a healthy agent looks like the
 * share that a sick one has: votes alone would not tell them apart. */
static bool
holds_without_worst(struct machine *m, const struct voter *voters, size_t n)
{
	const struct breaker_input *in = m->input;
	struct signal_share rest = { 0 };
	size_t worst = 0;

	if (n < 2)
		return true;
	for (size_t i = 0; i < n; i++) {
		const struct signal_share *share = voters[i].share;
		const struct signal_share *most = voters[worst].share;

		if (share->errors + share->slow > most->errors + most->slow)
			worst = i;
		rest.requests += share->requests;
		rest.errors += share->errors;
		rest.slow += share->slow;
		rest.rejected += share->rejected;
	}
	rest.requests -= voters[worst].share->requests;
	rest.errors -= voters[worst].share->errors;
	rest.slow -= voters[worst].share->slow;
	rest.rejected -= voters[worst].share->rejected;
	if (in->agrees(in->ctx, &rest))
		return true;
	TRACE(m, "quorum not without agent " STR_FMT,
	    STR_ARG(voters[worst].share->agent));
	return false;
}

bool
quorum_agrees(struct machine *m, const char **ret_why)
{
	const struct breaker_input *in = m->input;
	const struct breaker_settings *s = in->settings;
	uint64_t volume = MIN((uint64_t)MIN(s->quorum_volume, s->min_volume),
	    in->evidence.samples), seen = 0;
	struct voter *voters;
	size_t n = voters_get(m, &voters), agreed = 0, bound, k;

	bound = MAX((size_t)in->bound, n);
	k = MAX((n * (size_t)s->quorum_percent + 99) / 100, (size_t)2);
	k = MIN(k, bound);
	for (size_t i = 0; i < n && (agreed < k || seen < volume); i++) {
		if (!in->agrees(in->ctx, voters[i].share))
			continue;
		agreed++;
		seen += voters[i].share->requests;
	}
	if (bound == 1)
		TRACE(m, "quorum 1 of 1 (a fleet of one agent opens alone)");
	else
		TRACE(m, "quorum %zu of %zu agents agree (%zu must, with "
		    "%llu calls)", agreed, n, k, (unsigned long long)volume);
	*ret_why = bound == 1 ? "the only agent sees it" :
	    arena_printf(m->arena, "%zu agents see it", agreed);
	return n != 0 && agreed >= k && seen >= volume &&
	    holds_without_worst(m, voters, n);
}
