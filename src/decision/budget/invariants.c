/* Asserts the four invariants of division.h on a finished division. It uses only the claims and the
 * results, so a mistake in the filling cannot hide itself. */
#include "base/invariant.h"
#include "decision/budget/division.h"

static double
amount(const struct budget_share *s, uint32_t replicas)
{
	return replicas * (double)s->membership->terms.weight;
}

static bool
grows_into_free_room(const struct budget *budget)
{
	const bool is_overdrawn = budget->entitled > budget->highest_max;
	bool needs_room = false;
	double used = budget->held;

	for (size_t i = 0; i < budget->shares.n; i++) {
		const struct budget_share *s = budget->shares.items[i];
		const struct budget_member *m = s->member;

		if (m->allowed <= m->claim.size)
			continue;
		used += amount(s, m->allowed - m->claim.size);
		needs_room |= !is_overdrawn || m->allowed > s->membership->floor;
	}
	return !needs_room || used <= budget->max;
}

/* Returns the replicas that a member has and wants. */
static uint32_t
wanted_size(const struct budget_claim *claim)
{
	return MIN(claim->size, claim->wanted);
}

static bool
keeps_its_floor(const struct budget_member *m)
{
	uint32_t least = wanted_size(&m->claim);

	for (size_t i = 0; i < m->claim.n_memberships; i++)
		least = MIN(least, m->claim.memberships[i].floor);
	return m->allowed >= least;
}

/* Returns the replicas that were granted to a member, have started, and are still wanted. */
static uint32_t
established(const struct budget_claim *claim)
{
	uint32_t idle = MIN(MAX(claim->unapplied, claim->unready), claim->size);

	return MIN(MIN(claim->size - idle, claim->granted), claim->wanted);
}

static bool
may_displace(const struct budget_share *own)
{
	const struct budget *budget = own->budget;
	double used = 0;

	for (size_t i = 0; i < budget->shares.n; i++) {
		const struct budget_share *s = budget->shares.items[i];
		const struct budget_claim *claim = &s->member->claim;
		const uint32_t has = established(claim);
		/* A floor counts as approved as far as the budgets have had room for it. */
		const uint32_t approved = MAX(s->membership->approved, claim->granted);
		bool is_higher = s->membership->terms.priority > own->membership->terms.priority;

		if (is_higher && MAX(claim->demand, s->membership->floor) > has)
			return true;
		used += amount(s, MAX(has, MIN(s->membership->floor, approved)));
	}
	return used > budget->highest_max;
}

static bool
keeps_its_reserve(const struct budget_member *m)
{
	if (m->allowed >= MIN(established(&m->claim), m->claim.reserved))
		return true;
	for (size_t i = 0; i < m->claim.n_memberships; i++)
		if (may_displace(&m->shares[i]))
			return true;
	return false;
}

static bool
keeps_what_fits(const struct budget_member *m)
{
	return m->allowed >= MIN(wanted_size(&m->claim), budget_member_room(m));
}

/* Beyond 2^53 millionths, a sum can round a small member's weight away. */
static bool
has_exact_sums(const struct budget_division *division)
{
	for (size_t i = 0; i < division->budgets.n; i++) {
		const struct budget *budget = division->budgets.items[i];

		if (MAX(MAX(budget->highest_max, budget->held), budget->entitled) > 0x1p53)
			return false;
	}
	return true;
}

void
budget_division_assert(const struct budget_division *division)
{
	if (!invariants_enabled || !has_exact_sums(division))
		return;
	for (size_t i = 0; i < division->budgets.n; i++)
		INVARIANT(grows_into_free_room(division->budgets.items[i]));
	for (size_t i = 0; i < division->members.n; i++) {
		INVARIANT(keeps_its_floor(division->members.items[i]));
		INVARIANT(keeps_its_reserve(division->members.items[i]));
		INVARIANT(keeps_what_fits(division->members.items[i]));
	}
}
