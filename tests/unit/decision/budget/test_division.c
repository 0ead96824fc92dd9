/* Tests the division of budgets, on claims that the tests state. */
#include "decision/budget/division.h"

#include "base/invariant.h"
#include "base/rng.h"
#include "unit/harness.h"

enum { MEMBERS_MAX = 8, BUDGETS = 3 };

struct member {
	uint32_t size, wanted, floor;
	int priority;
	double weights[BUDGETS]; /* 0 if it is not in that budget */
	uint32_t stopping;
	uint32_t overdraft; /* replicas of `size` that were not granted */
	bool is_approved; /* Its floor may displace others. */
	bool has_no_demand;
	const char *scope;
	double own_max; /* in place of that of the first budget, unless 0 */
	uint32_t unapplied;
	uint32_t work, safe; /* 0 stands for `wanted`, and for `work` */
	uint32_t unready, waits_from;
	bool overdraws; /* a result */
};

struct model {
	double max[BUDGETS];
	struct member m[MEMBERS_MAX];
	size_t n;
	enum scope_level level;
};

static struct budget_claim
claim_of(struct arena *arena, const struct model *model, const struct member *m)
{
	static const char *const reasons[BUDGETS] = { "a", "b", "c" };
	struct budget_claim claim = { .known = true,
		.memberships = arena_array(arena, BUDGETS, sizeof(*claim.memberships)),
		.size = m->size,
		.held = m->size + m->stopping,
		.wanted = m->wanted,
		.demand = m->has_no_demand ? 0 : m->wanted,
		.granted = m->size - m->overdraft,
		.unapplied = m->unapplied,
		.unready = m->unready,
		.waits_from = m->waits_from };

	claim.work = m->work != 0 ? MIN(m->work, m->wanted) : m->wanted;
	claim.safe = MAX(claim.work, m->safe);
	claim.reserved = m->waits_from != 0 ? MIN(claim.work, m->waits_from) : claim.work;
	for (size_t b = 0; b < BUDGETS; b++) {
		double max = b == 0 && m->own_max != 0 ? m->own_max : model->max[b];

		if (m->weights[b] != 0)
			claim.memberships[claim.n_memberships++] = (struct budget_membership){
				.level = model->level,
				.package = STR("rules.test"),
				.reason = str_from_c(reasons[b]),
				.terms = { (int64_t)(max * BUDGET_UNIT),
				    (int64_t)(m->weights[b] * BUDGET_UNIT), m->priority },
				.floor = m->floor,
				.approved = m->is_approved ? m->floor : 0,
			};
	}
	return claim;
}

/* Runs one tick, after which each member has what it was allowed. */
static void
tick(struct model *model)
{
	struct budget_division division = { .arena = arena_new() };
	struct budget_member *divided[MEMBERS_MAX];

	for (size_t i = 0; i < model->n; i++) {
		const struct member *m = &model->m[i];
		struct budget_claim claim = claim_of(division.arena, model, m);

		divided[i] = budget_division_add(&division,
		    str_from_c(arena_printf(division.arena, "%s/deployment/t%zu",
			m->scope == NULL ? "eu/shop" : m->scope, i)),
		    &claim);
	}
	budget_division_run(&division);
	for (size_t i = 0; i < model->n; i++) {
		const struct row_allowance *allowance = &divided[i]->allowance;
		struct member *m = &model->m[i];

		m->size = (uint32_t)MIN(allowance->replicas, (uint64_t)m->wanted);
		m->overdraft = m->size - (uint32_t)MIN(allowance->granted, (uint64_t)m->size);
		m->overdraws = divided[i]->shares[0].overdraws;
	}
	arena_free(division.arena);
}

#define EXPECT_TICK(model, a, b) \
	do { \
		tick(&(model)); \
		assert_int_equal((model).m[0].size, a); \
		assert_int_equal((model).m[1].size, b); \
	} while (0)

TEST(simultaneous_growth_is_shared_fairly)
{
	struct model x = { { 12 }, { { 1, 20, 1, 0, { 1 } }, { 1, 20, 1, 0, { 2 } } }, 2 };

	EXPECT_TICK(x, 6, 3);
}

TEST(weights_can_be_fractions)
{
	struct model x = { { 2 }, { { 1, 20, 1, 0, { 0.125 } }, { 1, 20, 1, 0, { 0.5 } } }, 2 };

	EXPECT_TICK(x, 8, 2);
}

TEST(equal_priority_does_not_preempt)
{
	struct model x = { { 10 }, { { 1, 9, 1, 0, { 1 } }, { 8, 8, 1, 0, { 1 } } }, 2 };

	EXPECT_TICK(x, 2, 8);
	EXPECT_TICK(x, 2, 8);
}

TEST(higher_priority_grows_after_the_lower_has_stopped)
{
	struct model x = { { 10 }, { { 8, 8, 3, 0, { 1 } }, { 2, 9, 1, 1, { 1 } } }, 2 };

	EXPECT_TICK(x, 3, 2);
	x.m[0].stopping = 4;
	EXPECT_TICK(x, 3, 3);
	x.m[0].stopping = 0;
	EXPECT_TICK(x, 3, 7);
	x.m[1].wanted = 4;
	EXPECT_TICK(x, 3, 4);
	EXPECT_TICK(x, 6, 4);
}

TEST(extra_replicas_delay_growth_and_evict_nobody)
{
	struct model x = { { 10 }, { { 5, 6, 1, 0, { 1 } }, { 4, 4, 1, 1, { 1 }, 3 } }, 2 };

	EXPECT_TICK(x, 5, 4);
	x.m[1].wanted = 5; /* Its own extra replicas are not room either. */
	x.m[0].wanted = 5;
	EXPECT_TICK(x, 5, 4);
	x.m[1].stopping = 0;
	EXPECT_TICK(x, 5, 5);
}

TEST(scope_of_a_budget_ends_at_its_namespace_or_region)
{
	struct model x = { { 10 }, { { 1, 9, 1, 0, { 1 } }, { 1, 9, 1, 0, { 1 } } }, 2 };
	struct model namespace, region, global;

	x.m[1].scope = "eu/other";
	namespace = region = global = x;
	EXPECT_TICK(namespace, 9, 9);
	region.level = LEVEL_REGION;
	EXPECT_TICK(region, 5, 5);
	global.level = LEVEL_GLOBAL;
	global.m[1].scope = "us/shop";
	EXPECT_TICK(global, 9, 9);
}

TEST(lowest_maximum_limits_growth_but_cuts_nobody)
{
	struct model x = { { 12 }, { { 8, 10, 1, 0, { 1 } }, { 2, 2, 1, 0, { 1 } } }, 2 };

	x.m[1].own_max = 4;
	EXPECT_TICK(x, 8, 2);
}

TEST(only_an_approved_floor_displaces_a_peer)
{
	struct model x = { { 12 }, { { 6, 7, 1, 0, { 1 } }, { 10, 10, 10, 0, { 1 }, 0, 6 } }, 2 };

	for (int i = 0; i < 3; i++) {
		EXPECT_TICK(x, 6, 10);
		assert_false(x.m[0].overdraws);
		assert_true(x.m[1].overdraws);
	}
	x.m[1].is_approved = true;
	EXPECT_TICK(x, 2, 10);
	assert_false(x.m[1].overdraws);
}

TEST(member_at_its_last_replica_is_not_blamed_for_a_high_floor)
{
	struct model x = { { 12 }, { { 6, 7, 1, 0, { 1 } }, { 12, 12, 12, 0, { 1 } } }, 2 };

	EXPECT_TICK(x, 1, 12);
	assert_false(x.m[0].overdraws);
	assert_true(x.m[1].overdraws);
}

TEST(floor_waits_for_the_replicas_that_it_displaces)
{
	struct model x = { { 10 }, { { 7, 7, 1, 0, { 1 } }, { 3, 6, 6, 0, { 1 }, 0, 0, true } },
		2 };
	struct model overdrawn = x;

	EXPECT_TICK(x, 4, 3);
	EXPECT_TICK(x, 4, 6);
	overdrawn.m[0].floor = 7;
	EXPECT_TICK(overdrawn, 7, 6);
}

TEST(replicas_that_cannot_be_started_go_to_a_member_that_can_use_them)
{
	struct model x = { { 12 }, { { 1, 1, 1, 0, { 1 } }, { 11, 11, 1, 1, { 1 } } }, 2 };

	x.m[1].has_no_demand = true;
	x.m[1].unapplied = 8;
	EXPECT_TICK(x, 1, 11);
	x.m[0].wanted = 9;
	EXPECT_TICK(x, 1, 3);
	x.m[1].unapplied = 0;
	EXPECT_TICK(x, 9, 3);
}

TEST(overdraft_above_the_floor_is_cut_first)
{
	struct model x = { { 12 }, { { 8, 8, 1, 0, { 1 } }, { 10, 10, 1, 0, { 1 }, 0, 10 } }, 2 };

	EXPECT_TICK(x, 8, 4);
}

TEST(new_member_of_a_higher_priority_makes_room_for_its_initial_size)
{
	struct model x = { { 12 }, { { 12, 12, 1, 0, { 1 } }, { 3, 3, 3, 1, { 1 }, 0, 3 } }, 2 };

	EXPECT_TICK(x, 9, 3);
	assert_int_equal(x.m[1].overdraft, 0);
}

TEST(nobody_is_preempted_for_replicas_that_cannot_start)
{
	/* The second budget is full, a replica weighs more than can be taken, or the overdraft of a
	 * third member would swallow the room. */
	struct model full = { { 10, 2 }, { { 8, 8, 1, 0, { 1 } }, { 2, 9, 1, 1, { 1, 1 } } }, 2 };
	struct model heavy = { { 8 }, { { 4, 4, 1, 0, { 1 } }, { 1, 2, 1, 1, { 4 } } }, 2 };
	struct model overdrawn = { { 10 },
		{ { 8, 8, 1, 0, { 1 } }, { 2, 4, 1, 1, { 1 } },
		    { 5, 5, 5, 0, { 1 }, 0, 5, false, true } },
		3 };

	EXPECT_TICK(full, 8, 2);
	EXPECT_TICK(heavy, 4, 1);
	EXPECT_TICK(overdrawn, 8, 2);
}

TEST(room_that_the_highest_priority_cannot_use_goes_to_the_next)
{
	struct model x = { { 12, 2 },
		{ { 8, 8, 1, 0, { 1 } }, { 2, 5, 1, 1, { 1 } }, { 2, 20, 1, 2, { 1, 1 } } }, 3 };

	EXPECT_TICK(x, 5, 2);
	EXPECT_TICK(x, 5, 5);
}

TEST(unready_replicas_yield_and_count_until_they_have_stopped)
{
	struct model x = { { 12 }, { { 1, 6, 1, 0, { 1 } }, { 11, 11, 1, 1, { 1 } } }, 2 };

	x.m[1].has_no_demand = true;
	x.m[1].unready = 8;
	EXPECT_TICK(x, 1, 6);
	x.m[1].unready = 3;
	x.m[1].stopping = 4;
	EXPECT_TICK(x, 2, 6);
	x.m[1].stopping = 0;
	EXPECT_TICK(x, 6, 6);
}

/* Work and headroom */

TEST(work_takes_the_headroom_of_a_peer_but_not_its_work)
{
	struct model x = { { 12 },
		{ { 9, 9, 1, 0, { 1 }, .work = 6 }, { 3, 7, 1, 0, { 1 }, .work = 5 } }, 2 };

	EXPECT_TICK(x, 7, 3);
	EXPECT_TICK(x, 7, 5);
	EXPECT_TICK(x, 7, 5);
	x.m[1].wanted = x.m[1].work = 20;
	EXPECT_TICK(x, 6, 5);
	EXPECT_TICK(x, 6, 6);
}

TEST(work_takes_no_headroom_of_a_higher_priority)
{
	struct model x = { { 12 },
		{ { 9, 9, 1, 1, { 1 }, .work = 6 }, { 3, 7, 1, 0, { 1 }, .work = 5 } }, 2 };

	EXPECT_TICK(x, 9, 3);
}

TEST(nearly_full_member_takes_only_what_leaves_its_peer_safe)
{
	struct model x = { { 20 },
		{ { 10, 10, 1, 0, { 1 }, .work = 7, .safe = 8 },
		    { 10, 15, 1, 0, { 1 }, .work = 10, .safe = 14 } },
		2 };

	EXPECT_TICK(x, 8, 10);
	EXPECT_TICK(x, 8, 12);
}

TEST(headroom_is_shared_in_proportion_to_the_work)
{
	struct model x = { { 30 },
		{ { 1, 8, 1, 0, { 1 }, .work = 5 }, { 1, 30, 1, 0, { 1 }, .work = 20 } }, 2 };

	EXPECT_TICK(x, 6, 24);
}

TEST(caller_yields_its_growth_for_a_callee_to_the_work_of_that_callee)
{
	struct model x = { { 10 },
		{ { 7, 10, 1, 0, { 1 }, .work = 7, .waits_from = 4 },
		    { 3, 12, 1, 0, { 1 }, .work = 8 } },
		2 };

	EXPECT_TICK(x, 4, 3);
	EXPECT_TICK(x, 4, 6);
	/* The caller's work in turn precedes the callee's headroom. */
	x.m[1].work = 4;
	EXPECT_TICK(x, 4, 4);
	EXPECT_TICK(x, 6, 4);
}

TEST(budget_beyond_exact_sums_does_not_trip_the_invariants)
{
	struct model x = { { 9e11 }, { { 9, 9, 0, 0, { 1e11 } }, { 3, 3, 0, 0, { 1e-6 } } }, 2 };

	tick(&x);
	assert_in_range(x.m[0].size, 8, 9);
}

/* Random needs */

static double
used(const struct model *model, size_t b)
{
	double sum = 0;

	for (size_t i = 0; i < model->n; i++)
		sum += (model->m[i].size + model->m[i].stopping) * model->m[i].weights[b];
	return sum;
}

/* Returns true if all budgets of a member have room for one more of its replicas. */
static bool
has_room(const struct model *model, const struct member *m)
{
	for (size_t b = 0; b < BUDGETS; b++)
		if (m->weights[b] != 0 && used(model, b) + m->weights[b] > model->max[b])
			return false;
	return true;
}

static struct model
random_model(struct rng *rng)
{
	static const double weights[] = { 0, 0, 1, 1, 2, 4, 0.25 };
	struct model x = { .n = 1 + rng_below(rng, MEMBERS_MAX) };

	for (struct member *m = x.m; m < x.m + x.n; m++) {
		m->size = m->floor = (uint32_t)rng_below(rng, 3);
		m->priority = (int)rng_below(rng, 3);
		for (size_t b = 0; b < BUDGETS; b++)
			m->weights[b] = weights[rng_below(rng, ARRAY_LEN(weights))];
		m->weights[rng_below(rng, BUDGETS)] = 1;
	}
	for (size_t b = 0; b < BUDGETS; b++)
		x.max[b] = used(&x, b) + (double)rng_below(rng, 40);
	return x;
}

/* Runs a tick after which the removed replicas are still stopping, and checks it. */
static void
run_checked_tick(struct model *x, struct rng *rng)
{
	struct model before;

	for (struct member *m = x->m; m < x->m + x->n; m++)
		m->stopping = rng == NULL ? 0 : (uint32_t)rng_below(rng, m->stopping + 1);
	before = *x;
	tick(x);
	for (size_t i = 0; i < x->n; i++) {
		const struct member *old = &before.m[i];
		struct member *m = &x->m[i];
		bool has_preemptor = false;

		assert_in_range(m->size, m->floor, m->wanted);
		m->stopping += old->size - MIN(old->size, m->size);
		for (size_t k = 0; k < x->n; k++)
			has_preemptor |= before.m[k].priority > m->priority &&
			    before.m[k].wanted > before.m[k].size;
		assert_true(has_preemptor || m->size >= MIN(MIN(old->size, m->wanted), m->work));
	}
	for (size_t b = 0; b < BUDGETS; b++)
		assert_true(used(x, b) <= x->max[b]);
}

static void
set_random_need(struct member *m, struct rng *rng, bool has_headroom)
{
	m->wanted = m->floor + (uint32_t)rng_below(rng, 12);
	m->work = has_headroom ? 1 + (uint32_t)rng_below(rng, m->wanted + 1) : m->wanted;
	m->safe = m->work + (uint32_t)rng_below(rng, 2);
}

TEST(random_needs_never_exceed_a_budget_and_then_settle)
{
	for (uint64_t seed = 0; seed < 3000; seed++) {
		struct model x, settled;
		struct rng rng;

		rng_seed(&rng, seed);
		x = random_model(&rng);
		for (int step = 0; step < 8; step++) {
			for (struct member *m = x.m; m < x.m + x.n; m++)
				if (step == 0 || rng_below(&rng, 3) == 0)
					set_random_need(m, &rng, seed % 2 != 0);
			run_checked_tick(&x, &rng);
		}
		for (int step = 0; step < 6; step++) {
			settled = x;
			run_checked_tick(&x, NULL);
		}
		for (size_t i = 0; i < x.n; i++) {
			if (x.m[i].size != settled.m[i].size)
				fail_msg("seed %llu does not settle", (unsigned long long)seed);
			if (x.m[i].size != x.m[i].wanted && has_room(&x, &x.m[i]))
				fail_msg("seed %llu leaves room unused", (unsigned long long)seed);
		}
	}
}

static void
set_random_state(struct member *m, struct rng *rng)
{
	set_random_need(m, rng, true);
	m->size = (uint32_t)rng_below(rng, 8);
	m->stopping = rng_below(rng, 4) == 0;
	m->overdraft = rng_below(rng, 4) == 0 ? (uint32_t)rng_below(rng, m->size + 1) : 0;
	m->unapplied = rng_below(rng, 6) == 0 ? (uint32_t)rng_below(rng, m->size + 1) : 0;
	m->unready = rng_below(rng, 6) == 0 ? (uint32_t)rng_below(rng, m->size + 1) : 0;
	m->waits_from = rng_below(rng, 6) == 0 ? m->size : 0;
	m->own_max = rng_below(rng, 10) == 0 ? 1 + (double)rng_below(rng, 40) : 0;
	m->is_approved = rng_below(rng, 2) == 0;
	m->has_no_demand = rng_below(rng, 4) == 0;
}

/* The division asserts its own invariants, also in states that no earlier tick would leave. */
TEST(invariants_hold_in_random_states)
{
	unsigned cuts = 0;

	assert_true(invariants_enabled);
	for (uint64_t seed = 0; seed < 20000; seed++) {
		struct model x, before;
		struct rng rng;

		rng_seed(&rng, seed);
		x = random_model(&rng);
		for (struct member *m = x.m; m < x.m + x.n; m++)
			set_random_state(m, &rng);
		before = x;
		tick(&x);
		cuts += x.m[0].size < MIN(before.m[0].size, before.m[0].wanted);
	}
	assert_in_range(cuts, 1000, 19000); /* The states include full budgets, and ample ones. */
}
