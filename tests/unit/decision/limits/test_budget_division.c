/* Tests the division of a group's maximum, and the guard that applies it. */
#include "unit/decision/pipeline/fixture.h"

#include "decision/limits/group_budget.h"

enum { MEMBERS_MAX = 8 };

struct member {
	uint32_t min, held, wanted, weight, max;
	int priority;
	const char *namespace;
};

static void
add(struct group_budgets *budgets, struct arena *arena, const struct member *m, size_t i)
{
	const char *text = arena_printf(arena,
	    "{\"key\": \"eu/%s/deployment/t%zu\", \"spec\": {\"group\": {\"name\": \"db\", "
	    "\"max\": %u, \"weight\": %u, \"priority\": %d}}}",
	    m->namespace == NULL ? "shop" : m->namespace, i, m->max, m->weight, m->priority);
	struct value row;

	assert_int_equal(value_from_json(arena, str_from_c(text), &json_limits_default, &row, NULL),
	    OK);
	group_budgets_add(budgets, arena, row,
	    &(struct tick_result){ .grouped = true, .claim = { true, m->min, m->wanted, m->held } },
	    i);
}

/* Runs one tick, after which each member holds what it was allowed. */
static void
tick(struct member *members, size_t n)
{
	struct arena *arena = arena_new();
	struct group_budgets budgets = { 0 };

	for (size_t i = 0; i < n; i++)
		add(&budgets, arena, &members[i], i);
	group_budgets_divide(&budgets);
	assert_int_equal(budgets.members.n, n);
	for (size_t i = 0; i < n; i++) {
		const struct group_member *divided = &budgets.members.items[i];
		struct member *m = &members[divided->index];

		m->held = divided->allowance.known ? (uint32_t)divided->allowance.replicas :
						     m->wanted;
	}
	arena_free(arena);
}

#define EXPECT_TICK(members, a, b) \
	do { \
		tick(members, 2); \
		assert_int_equal((members)[0].held, a); \
		assert_int_equal((members)[1].held, b); \
	} while (0)

TEST(simultaneous_growth_is_shared_fairly)
{
	struct member m[] = { { 1, 1, 20, 1, 12 }, { 1, 1, 20, 2, 12 } };

	EXPECT_TICK(m, 6, 3);
}

TEST(equal_priority_does_not_preempt)
{
	struct member m[] = { { 1, 1, 9, 1, 10 }, { 1, 8, 8, 1, 10 } };

	EXPECT_TICK(m, 2, 8);
	EXPECT_TICK(m, 2, 8);
}

TEST(higher_priority_grows_after_the_lower_has_shrunk)
{
	struct member m[] = { { 3, 8, 8, 1, 10 }, { 1, 2, 9, 1, 10, 1 } };

	EXPECT_TICK(m, 3, 2);
	EXPECT_TICK(m, 3, 7);
	m[1].wanted = 4;
	EXPECT_TICK(m, 3, 4);
	EXPECT_TICK(m, 6, 4);
}

TEST(lowest_maximum_applies_within_a_namespace)
{
	struct member m[] = { { 1, 1, 9, 1, 50 }, { 1, 1, 1, 1, 6 } };

	EXPECT_TICK(m, 5, 1);
	m[1].namespace = "other";
	EXPECT_TICK(m, 9, 1);
}

static uint32_t
units(const struct member *members, size_t n)
{
	uint32_t sum = 0;

	for (size_t i = 0; i < n; i++)
		sum += members[i].held * members[i].weight;
	return sum;
}

/* Checks one tick from `before` to `after`. */
static void
check_tick(const struct member *before, const struct member *after, size_t n)
{
	uint32_t max = before->max, peak = 0;
	int top = 0;

	for (size_t i = 0; i < n; i++) {
		peak += MAX(before[i].held, after[i].held) * before[i].weight;
		if (before[i].wanted > before[i].held)
			top = MAX(top, before[i].priority);
	}
	/* The maximum holds even if no scale-in takes effect. */
	assert_true(peak <= MAX(max, units(before, n)));
	for (size_t i = 0; i < n; i++) {
		assert_in_range(after[i].held, after[i].min, after[i].wanted);
		if (units(before, n) <= max && before[i].priority >= top)
			assert_true(after[i].held >= MIN(before[i].held, before[i].wanted));
	}
}

TEST(random_groups_keep_the_invariants_and_settle)
{
	for (uint64_t seed = 0; seed < 1000; seed++) {
		struct member m[MEMBERS_MAX], before[MEMBERS_MAX];
		uint32_t max = 0;
		struct rng rng;
		size_t n;

		rng_seed(&rng, seed);
		n = 1 + rng_below(&rng, MEMBERS_MAX);
		for (size_t i = 0; i < n; i++) {
			uint32_t min = (uint32_t)rng_below(&rng, 3);

			m[i] = (struct member){ .min = min,
				.held = min + (uint32_t)rng_below(&rng, 6),
				.wanted = min + (uint32_t)rng_below(&rng, 12),
				.weight = 1 + (uint32_t)rng_below(&rng, 4),
				.priority = (int)rng_below(&rng, 3) };
			max += min * m[i].weight + (uint32_t)rng_below(&rng, 20);
		}
		for (size_t i = 0; i < n; i++)
			m[i].max = max;
		for (int k = 0; k < 4; k++) {
			memcpy(before, m, n * sizeof(*m));
			tick(m, n);
			check_tick(before, m, n);
		}
		assert_true(units(m, n) <= max);
		for (size_t i = 0; i < n; i++) {
			assert_int_equal(m[i].held, before[i].held);
			/* No capacity that a member could use stays idle. */
			assert_true(m[i].held == m[i].wanted || units(m, n) + m[i].weight > max);
		}
	}
}

/* The pipeline */

#define KEY "eu/shop/deployment/web"

static void
begin(struct fixture *w, const char *spec, const char *more)
{
	fixture_init(w, "package scaling\ndesired_replicas := 8", "{}", "{}");
	w->row = fixture_json(w,
	    arena_printf(w->arena,
		"{\"key\": \"" KEY
		"\", \"desired\": 6, \"decided\": {}, \"spec\": {\"max\": 50, \"group\": "
		"{\"name\": \"db\", \"max\": 20, \"weight\": 2}, %s}%s}",
		spec, more));
	fixture_calls(w, "a", KEY, 60, 10, 0);
	w->observed = (struct pipeline_observed){ true, 7, w->tick.tick_ns };
}

TEST(allowance_limits_the_target_and_is_replayed)
{
	struct fixture w;

	begin(&w, "\"min\": 2", "");
	w.tick.allowance = (struct row_allowance){
		.known = true, .replicas = 4, .max = 20, .others = 12
	};
	fixture_target(&w);
	assert_int_equal(w.result.desired, 4);
	assert_string_equal(w.result.guard, "group");
	assert_non_null(strstr(fixture_text(&w, w.result.row, "reason"), "group db"));
	fixture_fini(&w);
}

TEST(claim_protects_what_a_group_may_not_take)
{
	static const struct {
		const char *spec, *more;
		uint32_t floor;
	} cases[] = {
		{ "\"min\": 2", "", 2 },
		{ "\"min\": 0", "", 1 },
		{ "\"min\": 2, \"mode\": \"observe\"", "", 7 },
		{ "\"min\": 2", ", \"override\": {\"kind\": \"set\", \"replicas\": 6}", 6 },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct fixture w;

		begin(&w, cases[i].spec, cases[i].more);
		fixture_target(&w);
		assert_int_equal(w.result.claim.floor, cases[i].floor);
		assert_int_equal(w.result.claim.held, 7);
		fixture_fini(&w);
	}
}

TEST(surge_replicas_count_against_the_group)
{
	struct fixture w;

	begin(&w, "\"min\": 2", "");
	w.observed.requested_known = true;
	w.observed.requested = 6;
	fixture_target(&w);
	assert_int_equal(w.result.claim.held, 7);
	fixture_fini(&w);
}

TEST(skipped_target_keeps_its_capacity)
{
	struct group_budgets budgets = { 0 };
	struct fixture w;

	begin(&w, "\"min\": 2", "");
	group_budgets_add(&budgets, w.arena, w.row, NULL, 0);
	add(&budgets, w.arena, &(struct member){ 1, 1, 30, 1, 20, 1 }, 1);
	group_budgets_divide(&budgets);
	assert_int_equal(budgets.members.items[0].allowance.replicas, 8);
	assert_false(budgets.members.items[1].allowance.known);
	fixture_fini(&w);
}
