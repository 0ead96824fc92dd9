/* Divides each budget by progressive filling (Bertsekas and Gallager, Data Networks, section
 * 6.5.2), one priority at a time.
 *
 * The first step computes entitlements, as if replicas could move at once. The second one grants as
 * much of them as is free now. Amounts are whole numbers in doubles, which cannot overflow, and are
 * exact up to a maximum of nine billion. */
#include "decision/budget/division.h"

#include <math.h>
#include <stdlib.h>

#include "base/hash_map.h"

/* If one budget limits a member, the next round divides that member's other budgets again. Each
 * round settles one more link of such a chain. What is then left goes to any member that fits. */
enum { ROUNDS_MAX = 4 };

struct peers { /* Shares of one budget. */
	struct budget_share **items;
	size_t n;
};

static double
weight(const struct budget_share *s)
{
	return (double)s->membership->terms.weight;
}

static size_t
position(const struct budget_share *s)
{
	return (size_t)(s - s->member->shares);
}

/* Returns the shares from `first` on that have the same priority. They are empty at the end. */
static struct peers
peers_at(const struct budget *budget, size_t first)
{
	struct peers peers = { budget->shares.items + first, 0 };

	while (first + peers.n < budget->shares.n &&
	    peers.items[peers.n]->membership->terms.priority ==
		peers.items[0]->membership->terms.priority)
		peers.n++;
	return peers;
}

/* Progressive filling */

/* Returns the replicas of a share once the filling has reached `level`. */
static uint32_t
replicas_at(const struct budget_share *s, int64_t level)
{
	return (uint32_t)MAX(MIN(level / s->step, (int64_t)s->limit), (int64_t)s->replicas);
}

static double
cost_at(struct peers peers, int64_t level)
{
	double cost = 0;

	for (size_t i = 0; i < peers.n; i++)
		cost += (replicas_at(peers.items[i], level) - peers.items[i]->replicas) *
		    weight(peers.items[i]);
	return cost;
}

/* Returns the highest level that costs at most `spare`. */
static int64_t
find_level(struct peers peers, double spare)
{
	int64_t low = 0, high = 0;

	for (size_t i = 0; i < peers.n; i++) {
		const struct budget_share *s = peers.items[i];
		/* No member can have more than the whole budget, so the product cannot overflow. */
		double most = MIN((double)s->limit, floor(s->budget->highest_max / weight(s)));

		high = MAX(high, (int64_t)most * s->step);
	}
	if (cost_at(peers, high) <= spare)
		return high;
	while (low < high) {
		int64_t middle = high - (high - low) / 2;

		if (cost_at(peers, middle) <= spare)
			low = middle;
		else
			high = middle - 1;
	}
	return low;
}

/* Raises a share toward `goal` as far as `spare` allows. Returns what is left of it. */
static double
raise_share(struct budget_share *s, uint32_t goal, double spare)
{
	uint32_t more = (uint32_t)MIN((double)(MAX(goal, s->replicas) - s->replicas),
	    floor(spare / weight(s)));

	s->replicas += more;
	return spare - more * weight(s);
}

typedef uint32_t goal_fn(const struct budget_share *share);

struct stage { /* One filling. A list of them ends with a NULL goal. */
	goal_fn *goal;
	/* The member with the least replicas for its work comes first. Otherwise the one that uses
	 * the smallest amount does, which would leave all of a shortage to the largest. */
	bool is_by_work;
};

/* Raises the shares toward their goals, with at most the amount `spare`. Returns what is left. */
static double
fill(struct peers peers, const struct stage *stage, double spare)
{
	bool has_taker = false;
	int64_t level;

	for (size_t i = 0; i < peers.n; i++) {
		struct budget_share *s = peers.items[i];

		s->limit = stage->goal(s);
		s->step = stage->is_by_work ?
		    MAX(BUDGET_UNIT / MAX(s->member->claim.work, 1U), 1U) :
		    s->membership->terms.weight;
		has_taker |= s->limit > s->replicas && weight(s) <= spare;
	}
	if (!has_taker)
		return spare;
	level = find_level(peers, spare);
	for (size_t i = 0; i < peers.n; i++)
		spare = raise_share(peers.items[i], replicas_at(peers.items[i], level), spare);
	/* The remainder goes first to the members that the next level would raise, and then to any
	 * member whose replicas still fit. */
	for (size_t i = 0; i < peers.n; i++)
		spare = raise_share(peers.items[i], replicas_at(peers.items[i], level + 1), spare);
	for (size_t i = 0; i < peers.n; i++)
		spare = raise_share(peers.items[i], peers.items[i]->limit, spare);
	return spare;
}

/* Serves the priorities in turn, each through all `stages`. Returns what is left of `spare`. */
static double
fill_by_priority(const struct budget *budget, const struct stage *stages, double spare)
{
	struct peers peers;

	for (size_t i = 0; (peers = peers_at(budget, i)).n != 0; i += peers.n)
		for (const struct stage *stage = stages; stage->goal != NULL; stage++)
			spare = fill(peers, stage, spare);
	return spare;
}

#define STAGES(...) ((const struct stage[]){ __VA_ARGS__, { NULL } })

/* Sets each share to `start`, and returns the amount that they use. */
static double
start_at(const struct budget *budget, goal_fn *start)
{
	double used = 0;

	for (size_t i = 0; i < budget->shares.n; i++) {
		struct budget_share *s = budget->shares.items[i];

		s->replicas = start(s);
		used += s->replicas * weight(s);
	}
	return used;
}

/* Goals. None exceeds what the budgets that were divided earlier have left to the member. */

static uint32_t
entitled_goal(const struct budget_share *s)
{
	return s->member->entitled;
}

static uint32_t
floor_goal(const struct budget_share *s)
{
	return MIN(s->membership->floor, s->member->entitled);
}

/* Returns the replicas that the member has, or gets through its floor. Those that do not start
 * are left out, so they keep only the room that no other member wants. */
static uint32_t
existing_goal(const struct budget_share *s)
{
	const struct budget_claim *claim = &s->member->claim;
	uint32_t idle = MIN(MAX(claim->unapplied, claim->unready), claim->size);

	return MIN(MAX(claim->size - idle, s->membership->floor), s->member->entitled);
}

static uint32_t
granted_goal(const struct budget_share *s)
{
	return MIN(s->member->claim.granted, existing_goal(s));
}

/* Returns the floor without its overdraft. */
static uint32_t
approved_floor_goal(const struct budget_share *s)
{
	return MIN(floor_goal(s), MAX(granted_goal(s), s->membership->approved));
}

static uint32_t
demand_goal(const struct budget_share *s)
{
	return MIN(s->member->claim.demand, s->member->entitled);
}

static uint32_t
existing_demand_goal(const struct budget_share *s)
{
	return MIN(demand_goal(s), existing_goal(s));
}

static uint32_t
kept_goal(const struct budget_share *s)
{
	return MAX(s->kept, floor_goal(s));
}

static uint32_t
kept_reserved_goal(const struct budget_share *s)
{
	return MIN(kept_goal(s), s->member->claim.reserved);
}

static uint32_t
work_goal(const struct budget_share *s)
{
	return MIN(demand_goal(s), s->member->claim.work);
}

/* Returns the work without the growth for a callee in trouble. More workers would only wait for
 * that callee, so it gets its own replicas first. */
static uint32_t
own_work_goal(const struct budget_share *s)
{
	uint32_t waits_from = s->member->claim.waits_from;

	return waits_from != 0 ? MIN(work_goal(s), waits_from) : work_goal(s);
}

static uint32_t
kept_work_goal(const struct budget_share *s)
{
	return MIN(kept_goal(s), work_goal(s));
}

static uint32_t
safe_goal(const struct budget_share *s)
{
	return MIN(demand_goal(s), s->member->claim.safe);
}

static uint32_t
kept_safe_goal(const struct budget_share *s)
{
	return MIN(kept_goal(s), safe_goal(s));
}

static uint32_t
allowed_own_work_goal(const struct budget_share *s)
{
	return MIN(own_work_goal(s), s->member->allowed);
}

static uint32_t
allowed_work_goal(const struct budget_share *s)
{
	return MIN(work_goal(s), s->member->allowed);
}

static uint32_t
allowed_safe_goal(const struct budget_share *s)
{
	return MIN(safe_goal(s), s->member->allowed);
}

static uint32_t
allowed_floor_goal(const struct budget_share *s)
{
	return MIN(s->membership->floor, s->member->allowed);
}

static uint32_t
allowed_goal(const struct budget_share *s)
{
	return s->member->allowed;
}

/* Entitlements */

/* Decides which of the existing replicas stay. An overdraft is not counted here, so it displaces
 * no other member, unless it is the demand of a higher priority. */
static void
keep_existing(const struct budget *budget)
{
	double spare = budget->highest_max - start_at(budget, approved_floor_goal);

	spare = fill_by_priority(budget, STAGES({ granted_goal }, { existing_demand_goal }), spare);
	(void)fill_by_priority(budget, STAGES({ existing_goal }), spare);
	for (size_t i = 0; i < budget->shares.n; i++)
		budget->shares.items[i]->kept = budget->shares.items[i]->replicas;
}

/* The order among members of one priority. At each rank, existing replicas precede new ones, so a
 * replica moves only to a member that needs it for a higher rank. */
/* clang-format off */
static const struct stage within_priority[] = {
	{ kept_reserved_goal },   { own_work_goal },
	{ kept_work_goal, true }, { work_goal, true },
	{ kept_safe_goal, true }, { safe_goal },
	{ kept_goal, true },      { demand_goal, true },
	{ NULL },
};
/* clang-format on */

/* Lowers the entitlement of each member to its share of one budget. */
static void
entitle(const struct budget *budget)
{
	keep_existing(budget);
	/* In an overdrawn budget, preempted replicas would only pay back the overdraft. */
	if (start_at(budget, kept_goal) <= budget->max) {
		double spare = budget->max - start_at(budget, floor_goal);

		spare = fill_by_priority(budget, within_priority, spare);
		(void)fill_by_priority(budget, STAGES({ entitled_goal }), spare);
	}
	for (size_t i = 0; i < budget->shares.n; i++) {
		struct budget_share *s = budget->shares.items[i];

		if (s->replicas < s->member->entitled)
			s->member->limiting = position(s);
		s->member->entitled = s->replicas;
	}
}

/* Returns the most replicas that a member can get in this division. */
static uint32_t
most_replicas(const struct budget_member *m)
{
	/* The outermost budget has the lowest floor. */
	uint32_t existing = MAX(m->claim.size, m->claim.memberships[0].floor);

	return m->must_wait ? MIN(m->claim.wanted, existing) : m->claim.wanted;
}

/* Divides all budgets once. Returns true if one has set aside growth that a later one has refused.
 * The next round then leaves that room to other members. */
static bool
run_round(const struct budget_division *division)
{
	bool has_unused_share = false;

	for (size_t i = 0; i < division->members.n; i++)
		division->members.items[i]->entitled = division->members.items[i]->ceiling;
	for (size_t i = 0; i < division->budgets.n; i++)
		entitle(division->budgets.items[i]);
	for (size_t i = 0; i < division->members.n; i++) {
		struct budget_member *m = division->members.items[i];
		uint32_t usable = MAX(m->entitled, m->claim.size);

		for (size_t k = 0; k < m->claim.n_memberships; k++)
			if (m->shares[k].replicas > usable) {
				m->ceiling = usable;
				has_unused_share = true;
			}
	}
	return has_unused_share;
}

/* Returns the replicas of a member that fit beside all entitlements. An overdraft is negative. */
static double
unentitled_replicas(const struct budget_share *s)
{
	return floor((s->budget->max - s->budget->entitled) / weight(s));
}

/* Raises an entitlement toward `goal`, as far as all budgets of the member have room. */
static void
top_up(struct budget_member *m, uint32_t goal)
{
	double more = (double)goal - m->entitled;

	for (size_t i = 0; more > 0 && i < m->claim.n_memberships; i++) {
		const struct budget_share *s = &m->shares[i];
		double room = unentitled_replicas(s);

		if (room < more && m->entitled >= s->membership->floor)
			m->limiting = i;
		more = MIN(more, room);
	}
	if (more <= 0)
		return;
	m->entitled += (uint32_t)more;
	for (size_t i = 0; i < m->claim.n_memberships; i++)
		m->shares[i].budget->entitled += more * weight(&m->shares[i]);
}

uint32_t
budget_member_room(const struct budget_member *member)
{
	double more = UINT32_MAX - member->entitled;

	for (size_t i = 0; i < member->claim.n_memberships; i++)
		more = MIN(more, unentitled_replicas(&member->shares[i]));
	return member->entitled + (uint32_t)MAX(more, 0);
}

/* Hands out the room that members of several budgets have left, first to existing replicas. */
static void
use_leftovers(const struct budget_division *division, bool allows_growth)
{
	for (size_t i = 0; i < division->budgets.n; i++) {
		const struct budget *budget = division->budgets.items[i];

		for (size_t k = 0; k < budget->shares.n; k++) {
			struct budget_member *m = budget->shares.items[k]->member;

			top_up(m,
			    allows_growth ? most_replicas(m) : MIN(m->claim.size, m->claim.wanted));
		}
	}
}

/* Allowances */

static bool
is_overdrawn(const struct budget *budget)
{
	return budget->entitled > budget->highest_max;
}

/* Lowers the growth of each member to its share of the room that is free in one budget. Even a
 * floor waits for the replicas that it displaces, unless there will never be room for it. */
static void
grant(const struct budget *budget)
{
	double spare = budget->max;

	for (size_t i = 0; i < budget->shares.n; i++) {
		struct budget_share *s = budget->shares.items[i];
		const struct budget_claim *claim = &s->member->claim;

		s->replicas = MIN(claim->size, s->member->allowed);
		if (is_overdrawn(budget))
			s->replicas = MAX(s->replicas, allowed_floor_goal(s));
		spare -= (claim->held + s->replicas - MIN(s->replicas, claim->size)) * weight(s);
	}
	spare = fill_by_priority(budget, STAGES({ allowed_floor_goal }), spare);
	(void)fill_by_priority(budget,
	    STAGES({ allowed_own_work_goal }, { allowed_work_goal, true }, { allowed_safe_goal },
		{ allowed_goal, true }),
	    spare);
	for (size_t i = 0; i < budget->shares.n; i++) {
		struct budget_share *s = budget->shares.items[i];

		if (s->replicas < s->member->allowed)
			s->member->limiting = position(s);
		s->member->allowed = s->replicas;
	}
}

static bool
has_overdraft(const struct budget_share *s)
{
	return is_overdrawn(s->budget) && s->member->entitled > s->kept;
}

/* Ranks the causes of an overdrawn budget: an overdraft, then a floor above the last replica, and
 * then any floor. */
static int
blame(const struct budget_share *s)
{
	return has_overdraft(s) ? 3 : (int)MIN(floor_goal(s), 2U);
}

static void
find_overdrafts(const struct budget *budget)
{
	int highest = 1;

	if (!is_overdrawn(budget))
		return;
	for (size_t i = 0; i < budget->shares.n; i++)
		highest = MAX(highest, blame(budget->shares.items[i]));
	for (size_t i = 0; i < budget->shares.n; i++)
		budget->shares.items[i]->overdraws = blame(budget->shares.items[i]) == highest;
}

static void
set_allowance(struct budget_member *m)
{
	bool is_limited = m->allowed < m->claim.wanted;
	uint32_t granted = m->allowed;

	for (size_t i = 0; i < m->claim.n_memberships; i++)
		if (has_overdraft(&m->shares[i]))
			granted = MIN(granted, m->shares[i].kept);
	m->allowance = (struct row_allowance){ .known = is_limited || granted < m->allowed,
		.replicas = is_limited ? m->allowed : UINT64_MAX,
		.budget = is_limited ? m->limiting : 0,
		.granted = granted < m->allowed ? granted : UINT64_MAX };
}

/* Finding the members of each budget */

struct budget_member *
budget_division_add(struct budget_division *division, struct str key,
    const struct budget_claim *claim)
{
	struct budget_member *member;

	if (claim->n_memberships == 0)
		return NULL;
	member = arena_zalloc(division->arena, sizeof(*member));
	member->key = key;
	member->claim = *claim;
	member->shares = arena_zalloc(division->arena,
	    claim->n_memberships * sizeof(*member->shares));
	avec_push(division->arena, &division->members, member);
	return member;
}

/* Writes the name that identifies a budget in the cluster. One of "*" counts for each region. */
static void
write_name(const struct budget_share *s, struct buf *name)
{
	struct scope scope = scope_parse(s->member->key);

	buf_clear(name);
	buf_add_byte(name, (uint8_t)('0' + s->membership->level));
	buf_add_str(name, scope.region);
	buf_add_byte(name, '\n');
	if (s->membership->level == LEVEL_NAMESPACE)
		buf_add_str(name, scope.namespace);
	buf_add_byte(name, '\n');
	buf_add_str(name, s->membership->package);
	buf_add_byte(name, '\n');
	buf_add_str(name, s->membership->reason);
}

static void
find_budgets(struct budget_division *division)
{
	struct map by_name = { 0 };
	struct buf name = { 0 };

	for (size_t i = 0; i < division->members.n; i++) {
		struct budget_member *m = division->members.items[i];

		for (size_t k = 0; k < m->claim.n_memberships; k++) {
			struct budget_share *s = &m->shares[k];

			s->member = m;
			s->membership = &m->claim.memberships[k];
			write_name(s, &name);
			s->budget = map_get(&by_name, buf_str(&name));
			if (s->budget == NULL) {
				s->budget = arena_zalloc(division->arena, sizeof(*s->budget));
				s->budget->name = buf_move(division->arena, &name);
				map_put(&by_name, s->budget->name, s->budget);
				avec_push(division->arena, &division->budgets, s->budget);
			}
			avec_push(division->arena, &s->budget->shares, s);
		}
	}
	map_fini(&by_name);
	buf_fini(&name);
}

static int
by_name(const void *a, const void *b)
{
	return str_cmp((*(struct budget *const *)a)->name, (*(struct budget *const *)b)->name);
}

static int
by_priority(const void *a, const void *b)
{
	const struct budget_share *x = *(struct budget_share *const *)a;
	const struct budget_share *y = *(struct budget_share *const *)b;

	if (x->membership->terms.priority != y->membership->terms.priority)
		return x->membership->terms.priority > y->membership->terms.priority ? -1 : 1;
	return str_cmp(x->member->key, y->member->key);
}

static double
idle_amount(const struct budget_share *s)
{
	const struct budget_claim *claim = &s->member->claim;

	return ((double)claim->held - claim->size + claim->unready) * weight(s);
}

/* Terms that are outdated or rest on missing data count only if no member has current ones. */
static void
read_totals(struct budget *budget)
{
	bool has_current = false;

	for (size_t i = 0; i < budget->shares.n; i++)
		has_current |= budget->shares.items[i]->membership->source == ROW_TERMS_CURRENT;
	budget->max = INFINITY;
	for (size_t i = 0; i < budget->shares.n; i++) {
		const struct budget_share *s = budget->shares.items[i];

		budget->held += s->member->claim.held * weight(s);
		if (idle_amount(s) > (budget->idlest == NULL ? 0 : idle_amount(budget->idlest)))
			budget->idlest = s;
		if (has_current && s->membership->source != ROW_TERMS_CURRENT)
			continue;
		budget->max = MIN(budget->max, (double)s->membership->terms.max);
		budget->highest_max = MAX(budget->highest_max, (double)s->membership->terms.max);
	}
}

void
budget_division_run(struct budget_division *division)
{
	struct budget_member **members = division->members.items;
	struct budget **budgets;

	if (division->members.n == 0)
		return;
	find_budgets(division);
	budgets = division->budgets.items;
	qsort(budgets, division->budgets.n, sizeof(*budgets), by_name);
	for (size_t i = 0; i < division->budgets.n; i++) {
		qsort(budgets[i]->shares.items, budgets[i]->shares.n,
		    sizeof(*budgets[i]->shares.items), by_priority);
		read_totals(budgets[i]);
	}

	for (size_t i = 0; i < division->members.n; i++)
		members[i]->ceiling = most_replicas(members[i]);
	for (int round = 1; run_round(division) && round < ROUNDS_MAX;)
		round++;
	for (size_t i = 0; i < division->budgets.n; i++)
		budgets[i]->entitled = start_at(budgets[i], entitled_goal);
	use_leftovers(division, false);
	use_leftovers(division, true);

	for (size_t i = 0; i < division->members.n; i++)
		members[i]->allowed = members[i]->entitled;
	for (size_t i = 0; i < division->budgets.n; i++) {
		grant(budgets[i]);
		find_overdrafts(budgets[i]);
	}
	for (size_t i = 0; i < division->members.n; i++)
		set_allowance(members[i]);
	budget_division_assert(division);
}
