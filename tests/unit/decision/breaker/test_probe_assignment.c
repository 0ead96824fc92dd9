/* Tests of probe permit assignment by rendezvous hashing. */
#include <stdio.h>

#include "decision/breaker/internal.h"
#include "unit/harness.h"

enum { AGENTS = 1000, ROUNDS = 300 };
#define KEY STR("eu/shop/circuit/pay")

static char names[AGENTS][8];
static struct str agents[AGENTS];

static int
make_agents(void **state)
{
	UNUSED(state);
	for (unsigned i = 0; i < AGENTS; i++) {
		(void)snprintf(names[i], sizeof(names[i]), "n%03u", i);
		agents[i] = str_from_c(names[i]);
	}
	return 0;
}

TEST_GROUP_FIXTURE(make_agents, NULL);

TEST(permits_never_exceed_the_total)
{
	struct arena *arena = arena_new();
	struct rng rng;

	rng_seed(&rng, 1);
	for (unsigned round = 0; round < ROUNDS; round++) {
		size_t n_agents = (size_t)rng_below(&rng, AGENTS + 1);
		size_t n_first = n_agents == 0 ? 0 : (size_t)rng_below(&rng, n_agents + 1);
		uint32_t n = (uint32_t)rng_below(&rng, 2000);
		const struct breaker_permit *permits;
		size_t n_permits = breaker_assign_permits(arena, KEY, round, n, agents, n_agents,
		    n_first, &permits);
		uint64_t sum = 0;

		for (size_t i = 0; i < n_permits; i++) {
			assert_true(permits[i].n >= 1);
			sum += permits[i].n;
			if (i > 0)
				assert_true(str_cmp(permits[i - 1].agent, permits[i].agent) < 0);
		}
		assert_int_equal(sum, n_agents == 0 ? 0 : n);
		arena_reset(arena);
	}
	arena_free(arena);
}

TEST(agents_with_demand_get_all_permits)
{
	struct arena *arena = arena_new();
	const struct breaker_permit *permits;

	assert_int_equal(breaker_assign_permits(arena, KEY, 3, 10, agents, AGENTS, 4, &permits), 4);
	for (unsigned i = 0; i < 4; i++) {
		assert_true(str_eq(permits[i].agent, agents[i]));
		assert_true(permits[i].n == 2 || permits[i].n == 3);
	}
	arena_free(arena);
}

TEST(the_order_of_agents_does_not_matter)
{
	struct arena *arena = arena_new();
	const struct breaker_permit *a, *b;
	static struct str backwards[AGENTS];

	for (unsigned i = 0; i < AGENTS; i++)
		backwards[i] = agents[AGENTS - 1 - i];
	assert_int_equal(breaker_assign_permits(arena, KEY, 9, 10, agents, AGENTS, 0, &a), 10);
	assert_int_equal(breaker_assign_permits(arena, KEY, 9, 10, backwards, AGENTS, 0, &b), 10);
	for (unsigned i = 0; i < 10; i++)
		assert_true(str_eq(a[i].agent, b[i].agent));
	arena_free(arena);
}

/* Each agent has a 1% chance, so over 5,000 generations it is chosen about 50 times. */
TEST(assignment_is_fair_over_generations)
{
	static unsigned chosen[AGENTS];
	struct arena *arena = arena_new();

	for (unsigned round = 0; round < 5000; round++) {
		const struct breaker_permit *permits;
		size_t n = breaker_assign_permits(arena, KEY, round, 1, agents, 100, 0, &permits);

		assert_int_equal(n, 1);
		for (unsigned i = 0; i < 100; i++)
			chosen[i] += str_eq(permits[0].agent, agents[i]);
		arena_reset(arena);
	}
	for (unsigned i = 0; i < 100; i++)
		assert_in_range(chosen[i], 15, 100);
	arena_free(arena);
}

TEST(the_hash_is_the_same_everywhere)
{
	assert_true(decision_hash(STR("a"), 1) != decision_hash(STR("b"), 1));
	assert_true(decision_hash(STR("a"), 1) != decision_hash(STR("a"), 2));
	assert_true(decision_hash(KEY, 7) == UINT64_C(0xc6d6783220568743));
}
