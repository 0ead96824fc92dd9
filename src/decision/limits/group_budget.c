/* Divides the budget of each group by progressive filling (Bertsekas and
 * Gallager, Data Networks, section 6.5.2), one priority at a time. */
#include "decision/limits/group_budget.h"

#include <stdlib.h>

#include "decision/limits/limits.h"

/* Claims */

/* A target keeps its minimum and its last replica, unless it wants fewer. */
static uint32_t
claim_floor(uint32_t min, uint32_t desired, uint32_t wanted)
{
	return MIN(MAX(min, MIN(desired, 1U)), wanted);
}

struct group_claim
target_group_claim(const struct target_ctx *d, uint32_t wanted)
{
	const struct scale_input *in = &d->in;
	uint32_t observed = !in->observed_known ?
	    0 :
	    MAX(in->existing, in->requested_known ? in->requested : 0);
	uint32_t floor = claim_floor(in->min, in->desired, wanted);

	/* Regent does not scale this target, so only its real size counts. */
	if (in->observe)
		return (struct group_claim){ true, observed, observed, observed };
	/* A reduction would publish a size that no observation supports. */
	if (in->override != NULL || !row_size_is_usable(d->size))
		floor = wanted;
	return (struct group_claim){ true, floor, wanted, MAX(in->desired, observed),
		wanted - MIN(wanted, MAX(target_within_platform(d, d->max), floor)) };
}

/* Returns the claim of a target that was not evaluated. */
static struct group_claim
stored_claim(const struct row_target *target)
{
	uint32_t size = target->spec.mode == ROW_OBSERVE ? 0 : clamp_replicas(target->desired);
	struct row_status status;

	row_status_read(target->status, &status);
	size = MAX(size, clamp_replicas(status.observed));
	return (struct group_claim){ true, size, size, size };
}

/* Predicts target_group_claim() for a target that wants to keep its size. */
static struct group_claim
steady_claim(const struct row_target *target)
{
	uint32_t size = clamp_replicas(target->desired);
	uint32_t floor = claim_floor(clamp_replicas(target->spec.min), size, size);
	/* The override of a paused spec ends with the pause, so the spec decides. */
	bool is_overridden = scaling_spec_is_paused(&target->spec) ||
	    (target->override.known && !target->override.from_spec);

	if (target->spec.mode == ROW_OBSERVE || !row_size_is_usable(row_target_size(target)))
		return stored_claim(target);
	return (struct group_claim){ true, is_overridden ? size : floor, size, size };
}

static void
add_member(struct group_budgets *budgets, struct arena *arena, const struct row_target *target,
    struct group_claim claim, size_t index)
{
	const struct row_group *group = &target->spec.group;
	struct str key = str_from(arena_strndup(arena, target->key.p, target->key.len),
	    target->key.len);
	struct group_member member = { .key = key,
		.index = index,
		/* This qualifies the name with the region and the namespace. */
		.name = tick_metric_key(arena, key, group->name),
		.max = MIN(group->max, (uint64_t)UINT32_MAX),
		.weight = MIN(MAX(group->weight, UINT64_C(1)), (uint64_t)SPEC_WEIGHT_MAX),
		.priority = group->priority,
		.claim = claim };

	avec_push(arena, &budgets->members, member);
}

void
group_budgets_add(struct group_budgets *budgets, struct arena *arena, struct value row,
    const struct tick_result *result, size_t index)
{
	bool evaluated = result != NULL && result->claim.known;
	struct row_target target;

	if (evaluated && !result->grouped)
		return;
	row_target_read(row, &target);
	if (target.spec.group.known)
		add_member(budgets, arena, &target,
		    evaluated ? result->claim : stored_claim(&target), index);
}

void
group_budgets_add_steady(struct group_budgets *budgets, struct arena *arena,
    const struct row_target *target)
{
	add_member(budgets, arena, target, steady_claim(target), 0);
}

bool
group_member_eq(const struct group_member *a, const struct group_member *b)
{
	bool has_same_spec = str_eq(a->name, b->name) && a->max == b->max &&
	    a->weight == b->weight && a->priority == b->priority;
	bool has_same_claim = a->claim.floor == b->claim.floor &&
	    a->claim.wanted == b->claim.wanted && a->claim.held == b->claim.held;

	return has_same_spec && has_same_claim;
}

/* Progressive filling */

/* Returns the member's replicas if every member may use `level` units. */
static uint32_t
share_at(const struct group_member *m, uint64_t level)
{
	return (uint32_t)MAX(MIN(level / m->weight, (uint64_t)m->limit), (uint64_t)m->share);
}

static int64_t
cost_at(const struct group_member *members, size_t n, uint64_t level)
{
	uint64_t units = 0;

	for (const struct group_member *m = members; m < members + n; m++)
		units += (share_at(m, level) - m->share) * m->weight;
	return (int64_t)units;
}

/* Raises the shares toward their limits, the smallest first, with at most
 * `spare` units. Returns the units that are left. */
static int64_t
fill(struct group_member *members, size_t n, int64_t spare)
{
	uint64_t low = 0, high = (uint64_t)SCALE_REPLICAS_MAX * SPEC_WEIGHT_MAX;

	if (spare <= 0)
		return spare;
	if (cost_at(members, n, high) <= spare)
		low = high;
	while (low < high) {
		uint64_t middle = high - (high - low) / 2;

		if (cost_at(members, n, middle) <= spare)
			low = middle;
		else
			high = middle - 1;
	}
	spare -= cost_at(members, n, low);
	for (size_t i = 0; i < n; i++)
		members[i].share = share_at(&members[i], low);
	/* The remainder goes first to the members that the next level would
	 * raise, and then to any member whose replicas still fit. */
	for (size_t i = 0; i < 2 * n; i++) {
		struct group_member *m = &members[i % n];
		uint32_t goal = i < n ? share_at(m, low + 1) : MAX(m->limit, m->share);
		int64_t more = MIN((int64_t)(goal - m->share), spare / (int64_t)m->weight);

		m->share += (uint32_t)more;
		spare -= more * (int64_t)m->weight;
	}
	return spare;
}

/* Dividing one group */

/* Returns the number of leading members that have the same priority. */
static size_t
count_peers(const struct group_member *members, size_t n)
{
	size_t k = 1;

	while (k < n && members[k].priority == members[0].priority)
		k++;
	return k;
}

/* Computes the shares as if replicas could move at once. Within a priority,
 * existing replicas come before new ones. Those above a target's `max` come last of all,
 * because nobody has approved that they take from other members. */
static void
entitle(struct group_member *members, size_t n, int64_t spare)
{
	for (struct group_member *m = members; m < members + n; m++) {
		m->share = m->claim.floor;
		m->limit = MIN(m->claim.wanted - m->claim.excess, m->claim.held);
		spare -= (int64_t)(m->share * m->weight);
	}
	for (size_t i = 0, k; i < n; i += k) {
		k = count_peers(members + i, n - i);
		spare = fill(members + i, k, spare);
		for (size_t j = i; j < i + k; j++)
			members[j].limit = members[j].claim.wanted - members[j].claim.excess;
		spare = fill(members + i, k, spare);
	}
	for (size_t i = 0; i < n; i++)
		members[i].limit = members[i].claim.excess != 0 ? members[i].claim.wanted :
								  members[i].share;
	IGNORE_RESULT(fill(members, n, spare));
	for (size_t i = 0; i < n; i++)
		members[i].entitled = members[i].share;
}

/* Grants as much of each entitlement as is held or free now. */
static void
grant(struct group_member *members, size_t n, int64_t spare)
{
	for (struct group_member *m = members; m < members + n; m++) {
		uint32_t held = MAX(m->claim.held, m->claim.floor);

		m->share = MIN(m->entitled, held);
		m->limit = m->entitled;
		spare -= (int64_t)(held * m->weight);
	}
	for (size_t i = 0, k; i < n; i += k) {
		k = count_peers(members + i, n - i);
		spare = fill(members + i, k, spare);
	}
}

static uint64_t
units_taken(const struct group_member *m)
{
	return MAX(m->claim.held, m->entitled) * m->weight;
}

static void
divide(struct group_member *members, size_t n)
{
	uint64_t max = UINT64_MAX, taken = 0;

	for (size_t i = 0; i < n; i++)
		max = MIN(max, members[i].max);
	entitle(members, n, (int64_t)max);
	grant(members, n, (int64_t)max);
	for (size_t i = 0; i < n; i++)
		taken += units_taken(&members[i]);
	for (struct group_member *m = members; m < members + n; m++)
		if (m->share < m->claim.wanted)
			m->allowance = (struct row_allowance){ .known = true,
				.replicas = m->share,
				.max = max,
				.others = taken - units_taken(m) };
}

static int
by_group_and_priority(const void *a, const void *b)
{
	const struct group_member *x = a, *y = b;
	int order = str_cmp(x->name, y->name);

	if (order != 0)
		return order;
	if (x->priority != y->priority)
		return x->priority > y->priority ? -1 : 1;
	return str_cmp(x->key, y->key);
}

void
group_budgets_divide(struct group_budgets *budgets)
{
	struct group_member *members = budgets->members.items;
	size_t n = budgets->members.n;

	if (n == 0)
		return;
	qsort(members, n, sizeof(*members), by_group_and_priority);
	for (size_t first = 0, i = 1; i <= n; i++) {
		if (i < n && str_eq(members[i].name, members[first].name))
			continue;
		divide(members + first, i - first);
		first = i;
	}
}

/* Applying an allowance */

void
target_apply_allowance(struct target_ctx *d)
{
	const struct row_allowance *allowance = &d->object.tick->allowance;
	const struct row_group *group = &d->object.target->spec.group;
	struct arena *arena = d->object.arena;

	if (!allowance->known || !group->known)
		return;
	d->in.allowance = clamp_replicas(allowance->replicas);
	d->in.group = arena_printf(arena,
	    "group " STR_FMT " has a maximum of %llu, and its other targets use or need %llu%s",
	    STR_ARG(group->name), (unsigned long long)allowance->max,
	    (unsigned long long)allowance->others,
	    group->weight == 1 ?
		"" :
		arena_printf(arena, "; a replica uses %llu", (unsigned long long)group->weight));
}

struct value
allowance_value(struct arena *arena, const struct row_allowance *allowance)
{
	return !allowance->known ?
	    VALUE_UNDEF :
	    ROW_WRITE(arena, allowance,
		.replicas = value_number_from_u64(arena, allowance->replicas),
		.max = value_number_from_u64(arena, allowance->max),
		.others = value_number_from_u64(arena, allowance->others));
}
