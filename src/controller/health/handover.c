/* Compares the agents that report to the leader with those of each follower, region by region. */
#include "controller/health/handover.h"

struct tally {
	int64_t n_regions, n_for, n_against;
	int64_t n_agents; /* that report to the follower */
};

static int64_t
count_in(struct value agents, struct value region)
{
	struct value count = value_get(agents, region);

	return count.tag != VALUE_INT ? 0 : MAX(MIN(count.i, (int64_t)INT32_MAX), (int64_t)0);
}

static void
vote(struct tally *tally, int64_t by_leader, int64_t by_follower)
{
	if (by_leader + by_follower == 0)
		return;
	tally->n_regions++;
	tally->n_for += 3 * by_leader <= 2 * by_follower;
	tally->n_against += 3 * by_follower <= 2 * by_leader;
	tally->n_agents += by_follower;
}

static struct tally
count_votes(struct value leader, struct value follower)
{
	struct tally tally = { 0 };

	for (uint32_t i = 0; i < leader.len; i++)
		vote(&tally, count_in(leader, leader.pairs[i].key),
		    count_in(follower, leader.pairs[i].key));
	for (uint32_t i = 0; i < follower.len; i++)
		if (!value_defined(value_get(leader, follower.pairs[i].key)))
			vote(&tally, 0, count_in(follower, follower.pairs[i].key));
	return tally;
}

static bool
is_better(const struct tally *a, const struct tally *b)
{
	if (a->n_for - a->n_against != b->n_for - b->n_against)
		return a->n_for - a->n_against > b->n_for - b->n_against;
	if (a->n_against != b->n_against)
		return a->n_against < b->n_against;
	return a->n_agents > b->n_agents;
}

/* Returns the member that gave up leadership last, if that was recent, or NULL. */
static const struct handover_member *
find_last_transfer(const struct handover_member members[], size_t n_members)
{
	const struct handover_member *last = NULL;

	for (size_t i = 0; i < n_members; i++)
		if (members[i].transferred_s >= 0 &&
		    members[i].transferred_s < HANDOVER_MINORITY_HOLD_S &&
		    (last == NULL || members[i].transferred_s < last->transferred_s))
			last = &members[i];
	return last;
}

static uint64_t
find_successor(const struct handover_member members[], size_t n_members)
{
	const struct handover_member *last = find_last_transfer(members, n_members);
	struct tally best = { 0 };
	uint64_t successor = 0;

	for (size_t i = 1; members[0].agents.tag == VALUE_OBJECT && i < n_members; i++) {
		struct tally tally;

		if (members[i].agents.tag != VALUE_OBJECT ||
		    (&members[i] == last && last->transferred_s < HANDOVER_HOLD_S))
			continue;
		tally = count_votes(members[0].agents, members[i].agents);
		if (tally.n_for <= tally.n_against ||
		    (last != NULL && 2 * tally.n_for <= tally.n_regions) ||
		    !is_better(&tally, &best))
			continue;
		best = tally;
		successor = members[i].id;
	}
	return successor;
}

uint64_t
handover_poll(struct handover *handover, const struct handover_member members[], size_t n_members,
    int64_t now_ns)
{
	uint64_t successor = find_successor(members, n_members);

	handover->n_polls = successor == 0 ? 0 : handover->n_polls + 1;
	if (handover->n_polls < HANDOVER_CONFIRM_POLLS ||
	    handover->due_ns - now_ns > (HANDOVER_BURST - 1) * HANDOVER_HOLD_S * NS_PER_S)
		return 0;
	handover->n_polls = 0;
	return successor;
}

void
handover_record(struct handover *handover, int64_t now_ns)
{
	handover->due_ns = MAX(handover->due_ns, now_ns) + HANDOVER_HOLD_S * NS_PER_S;
}
