/* Compares the leader with each follower: the agents that report to them, region by region, and how
 * far they have got with the log. */
#include "controller/health/handover.h"

#include "storage/raft/membership_rules.h"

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

/* Returns true if rule 3 keeps the leadership from returning to `member`. */
static bool
is_held(const struct handover_member *member, const struct handover_member *last)
{
	return member == last && last->transferred_s < HANDOVER_HOLD_S;
}

/* Returns true if rule 4 forbids another transfer. */
static bool
is_rate_limited(const struct handover *handover, int64_t now_ns)
{
	return handover->due_ns - now_ns > (HANDOVER_BURST - 1) * HANDOVER_HOLD_S * NS_PER_S;
}

static uint64_t
find_successor(const struct handover_member members[], size_t n_members)
{
	const struct handover_member *last = find_last_transfer(members, n_members);
	struct tally best = { 0 };
	uint64_t successor = 0;

	for (size_t i = 1; members[0].agents.tag == VALUE_OBJECT && i < n_members; i++) {
		struct tally tally;

		if (members[i].agents.tag != VALUE_OBJECT || is_held(&members[i], last))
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
	if (handover->n_polls < HANDOVER_CONFIRM_POLLS || is_rate_limited(handover, now_ns))
		return 0;
	handover->n_polls = 0;
	return successor;
}

/* Returns true if `member` could lead, and has been ahead of the leader for `ms`. */
static bool
is_ahead(const struct cluster_member *member, int64_t ms)
{
	return member->suffrage == CLUSTER_VOTER && membership_is_available(member) &&
	    MAX(member->stored_ahead_ms, member->applied_ahead_ms) >= ms;
}

static bool
is_majority_ahead(const struct cluster_status *status, int64_t ms)
{
	size_t n_voters, n_available, n_ahead = 0;

	membership_count_voters(status, 0, &n_voters, &n_available);
	for (size_t i = 1; i < status->n_members; i++)
		n_ahead += is_ahead(&status->members[i], ms);
	return n_ahead > n_voters / 2;
}

static bool
is_stuck(const struct cluster_status *status, int64_t election_ms)
{
	for (size_t i = 1; i < status->n_members; i++)
		if (is_ahead(&status->members[i], CLUSTER_STUCK_TIMEOUTS * election_ms))
			return true;
	return false;
}

/* Returns true if `a` should be asked to take over before `b`. */
static bool
is_preferred(const struct handover *handover, const struct cluster_member *a,
    const struct cluster_member *b)
{
	uint64_t next_id = handover->failed_id + 1;

	if (handover->failed_id == 0)
		return a->applied_index > b->applied_index;
	/* The member that did not take over may have stalled too, so the turn passes to the next
	 * higher id. The subtraction wraps around, which puts that member last. */
	return a->id - next_id < b->id - next_id;
}

uint64_t
handover_check_lag(const struct handover *handover, const struct cluster_status *status,
    const struct handover_member members[], int64_t election_ms, int64_t now_ns)
{
	const struct handover_member *last = NULL;
	const struct cluster_member *best = NULL;

	if (!is_stuck(status, election_ms)) {
		if (!is_majority_ahead(status, election_ms) || is_rate_limited(handover, now_ns))
			return 0;
		last = find_last_transfer(members, status->n_members);
	}
	for (size_t i = 1; i < status->n_members; i++) {
		const struct cluster_member *member = &status->members[i];

		if (is_ahead(member, election_ms) && !is_held(&members[i], last) &&
		    (best == NULL || is_preferred(handover, member, best)))
			best = member;
	}
	return best == NULL ? 0 : best->id;
}

void
handover_record(struct handover *handover, int64_t now_ns)
{
	handover->due_ns = MAX(handover->due_ns, now_ns) + HANDOVER_HOLD_S * NS_PER_S;
	handover->failed_id = 0;
}

void
handover_record_failure(struct handover *handover, uint64_t id)
{
	handover->failed_id = id;
}
