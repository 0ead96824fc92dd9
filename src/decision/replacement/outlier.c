/* Compares each replica's calls with those of its peers.
 *
 * An example. In 20 s, one replica has failed 40 of 50 calls, and its three peers 3 of 150. At the
 * peers' share, chance gives so many failures less than once in 10^50 readings. The replica has
 * also served only 10 calls, where each peer has served 49, so it is an outlier.
 *
 * The rules, and why they are right:
 *
 * 1. The peers must be well. A dependency, a release or an overload affects them too, and a new
 *    replica would share their trouble.
 * 2. The failures must be beyond chance. Each replica is examined every ten seconds, and at low
 *    traffic a steady share of errors often falls on one of them.
 * 3. A replica that serves as many calls as its peers is not broken, however many more it fails.
 *    Those come from a client that sticks to it. Likewise, one that is slow under more calls than
 *    its peers get is a hot spot.
 * 4. Two failing replicas are outliers if each would be one without the other, and at least as many
 *    are well. A summary lists only the three worst, so it cannot tell three from a whole zone. */
#include "decision/replacement/outlier.h"

#include <math.h>

#include "decision/ablation.h"

enum {
	FAILURES_MIN = 5,
	CALLS_MIN = 10, /* For a mean time, and for the peers. */
	PEER_FAILURES_MIN = 3, /* Fewer say nothing about one peer. */
	PAIR_REPLICAS_MIN = 4,
};
#define MOST 0.5
#define SOME 0.05
#define WELL_FAILURES 0.1 /* Of all peers' calls. A service may always fail a few. */
#define WELL_PEER_FAILURES 0.3 /* Of the calls of a single peer. */
#define FALSE_ALARMS 1e-6 /* For each reading. That is one in four months of steady errors. */
#define SERVES_ITS_SHARE 0.67 /* Of a peer's successful calls. */
#define MANY_TIMES 5.0
#define MANY_TIMES_A_PEER 2.5 /* The slowest one. */
#define SLOWER_MIN_S 0.1 /* The way to another zone can multiply the time of a shorter call. */
#define HOT_SPOT 1.5 /* Of a peer's calls. */

static bool
fails_most(const struct replica_counts *counts)
{
	return replica_counts_failure_share(counts) > MOST;
}

/* Returns the sum of the peers of listed[i], which may be beyond the list. */
static struct replica_counts
sum_peers(const struct replica_summary *s, size_t i)
{
	struct replica_counts sum = s->others;

	for (size_t k = 0; k < s->n_listed; k++)
		if (k != i)
			replica_counts_add(&sum, &s->listed[k].counts);
	return sum;
}

static bool
peers_succeed(const struct replica_summary *s, size_t i)
{
	struct replica_counts peers = sum_peers(s, i);

	for (size_t k = 0; k < s->n_listed; k++) {
		const struct replica_counts *peer = &s->listed[k].counts;

		if (k != i && peer->failures >= PEER_FAILURES_MIN &&
		    replica_counts_failure_share(peer) > WELL_PEER_FAILURES)
			return false;
	}
	return replica_counts_failure_share(&peers) <= WELL_FAILURES;
}

/* Applies the Chernoff bound of the binomial distribution to each replica. The peers' share follows
 * Laplace's rule of succession, so that a few calls without a failure prove little. */
static bool
is_beyond_chance(const struct outlier *o)
{
	double p = ((double)o->peers.failures + 1) / ((double)o->peers.calls + 2);
	double q = replica_counts_failure_share(&o->replica.counts);
	double divergence = q * log(q / p) + (q < 1 ? (1 - q) * log((1 - q) / (1 - p)) : 0);

	return o->replica.counts.failures >= FAILURES_MIN &&
	    (double)o->replica.counts.calls * divergence > log((o->n_peers + 1.0) / FALSE_ALARMS);
}

static double
successes(const struct replica_counts *counts)
{
	return (double)counts->calls - (double)counts->failures;
}

static bool
is_failing(const struct outlier *o, bool is_known)
{
	const struct replica_counts *own = &o->replica.counts;

	if (!fails_most(own))
		return false;
	if (rule_acts(CONTROL_RULE_STICKY_CLIENT,
		successes(own) * o->n_peers > SERVES_ITS_SHARE * successes(&o->peers)))
		return false;
	return is_known || !rule_acts(CONTROL_RULE_OUTLIER_BY_CHANCE, !is_beyond_chance(o));
}

static bool
fails_some(const struct outlier *o)
{
	double share = replica_counts_failure_share(&o->replica.counts);
	double peers = replica_counts_failure_share(&o->peers);

	return rule_acts(CONTROL_RULE_EARLY_SUSPECT,
	    share <= MOST && share > MAX(SOME, MANY_TIMES * peers) && is_beyond_chance(o));
}

static bool
is_slow(const struct replica_summary *s, size_t i, const struct outlier *o, bool is_known)
{
	const struct replica_counts *own = &o->replica.counts;
	double own_s = replica_counts_mean_s(own), peers_s = replica_counts_mean_s(&o->peers);

	if (own_s < MAX(MANY_TIMES * peers_s, peers_s + SLOWER_MIN_S) || o->peers.timed < CALLS_MIN)
		return false;
	for (size_t k = 0; k < s->n_listed; k++)
		if (k != i &&
		    own_s < MANY_TIMES_A_PEER * replica_counts_mean_s(&s->listed[k].counts))
			return false;
	if (rule_acts(CONTROL_RULE_STICKY_CLIENT,
		(double)own->calls * o->n_peers > HOT_SPOT * (double)o->peers.calls))
		return false;
	return is_known || !rule_acts(CONTROL_RULE_OUTLIER_BY_CHANCE, own->timed < CALLS_MIN);
}

static struct outlier
find_single(const struct replica_summary *s, struct str known)
{
	struct outlier weaker = { .kind = OUTLIER_NONE };

	for (size_t i = 0; i < s->n_listed && s->n_replicas > 1; i++) {
		bool is_known = str_eq(s->listed[i].name, known);
		struct outlier o = { .replica = s->listed[i],
			.peers = sum_peers(s, i),
			.n_peers = s->n_replicas - 1 };

		if (o.peers.calls < (is_known ? 1 : CALLS_MIN))
			continue;
		if (is_failing(&o, is_known))
			o.kind = OUTLIER_FAILS;
		else if (is_slow(s, i, &o, is_known))
			o.kind = OUTLIER_IS_SLOW;
		else if (fails_some(&o))
			o.kind = OUTLIER_FAILS_SOME;
		if (o.kind == OUTLIER_NONE ||
		    rule_acts(CONTROL_RULE_WELL_PEERS, !peers_succeed(s, i)))
			continue;
		if (o.kind != OUTLIER_FAILS_SOME)
			return o;
		if (weaker.kind == OUTLIER_NONE)
			weaker = o;
	}
	return weaker;
}

static struct replica_summary
without_listed(const struct replica_summary *s, size_t i)
{
	struct replica_summary rest = *s;

	rest.n_replicas--;
	rest.n_listed--;
	memmove(rest.listed + i, rest.listed + i + 1, (rest.n_listed - i) * sizeof(*rest.listed));
	return rest;
}

/* Judges the two replicas with the highest shares of failures. */
static struct outlier
find_pair(const struct replica_summary *s, struct str known)
{
	struct outlier pair[2], *first;

	if (s->n_listed < ARRAY_LEN(pair) || s->n_replicas < PAIR_REPLICAS_MIN)
		return (struct outlier){ .kind = OUTLIER_NONE };
	for (size_t i = 0; i < ARRAY_LEN(pair); i++) {
		struct replica_summary rest = without_listed(s, 1 - i);

		pair[i] = find_single(&rest, known);
		if (pair[i].kind == OUTLIER_IS_SLOW ||
		    !str_eq(pair[i].replica.name, s->listed[i].name))
			return (struct outlier){ .kind = OUTLIER_NONE };
	}
	first = &pair[str_eq(pair[1].replica.name, known)];
	first->is_one_of_two = true;
	if (pair[0].kind != pair[1].kind)
		first->kind = OUTLIER_FAILS_SOME;
	return *first;
}

struct outlier
outlier_find(const struct replica_summary *s, struct str known)
{
	struct outlier single = find_single(s, known);

	return single.kind != OUTLIER_NONE ? single : find_pair(s, known);
}

bool
outlier_peers_are_well(const struct replica_summary *s, struct str name)
{
	size_t i = 0;

	while (i < s->n_listed && !str_eq(s->listed[i].name, name))
		i++;
	return peers_succeed(s, i);
}

size_t
outlier_count_failing(const struct replica_summary *s, struct replica_counts *ret_peers)
{
	struct replica_counts peers = s->others;
	size_t n = 0;

	while (n < s->n_listed && fails_most(&s->listed[n].counts) &&
	    s->listed[n].counts.failures >= CALLS_MIN)
		n++;
	for (size_t i = n; i < s->n_listed; i++)
		replica_counts_add(&peers, &s->listed[i].counts);
	if (peers.calls < CALLS_MIN || replica_counts_failure_share(&peers) > WELL_FAILURES)
		return 0;
	*ret_peers = peers;
	return n;
}

bool
outlier_any_fails(const struct replica_summary *s)
{
	for (size_t i = 0; i < s->n_listed; i++)
		if (fails_most(&s->listed[i].counts))
			return true;
	return false;
}
