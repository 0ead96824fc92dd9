/* Tests the per-region CPU budget. */
#include "unit/controller/json_helpers.h"

#include "base/resource_limits.h"
#include "controller/evaluator/cpu_budget.h"

#define BEGIN_NS (100 * NS_PER_S)
#define LONG_NS (LIMIT_REGION_CPU_MS * 2 * NS_PER_MS)

static const char keys[] = "abcdefghij"; /* one character per object */

/* Runs a tick in which each object takes `elapsed_ns`. Returns the evaluated keys. */
static const char *
tick(struct cpu_budget *budget, int64_t elapsed_ns, int64_t now_ns)
{
	static char decided[sizeof(keys)];
	uint64_t number = budget->tick + 1;
	size_t n = 0;

	for (size_t i = 0; keys[i] != '\0'; i++) {
		struct str key = str_from(&keys[i], 1);

		if (!cpu_budget_allows(budget, number, key, now_ns))
			continue;
		decided[n++] = keys[i];
		(void)cpu_budget_charge(budget, key, elapsed_ns, now_ns);
	}
	decided[n] = '\0';
	return decided;
}

static void
end(struct cpu_budget *budget)
{
	buf_fini(&budget->from);
	buf_fini(&budget->after);
}

TEST(fast_policy_evaluates_all_objects)
{
	struct cpu_budget budget = { 0 };

	for (int i = 0; i < 3; i++)
		assert_string_equal(tick(&budget, NS_PER_MS, BEGIN_NS), keys);
	end(&budget);
}

TEST(slow_policy_is_throttled_round_robin)
{
	struct cpu_budget budget = { 0 };
	int64_t now_ns = BEGIN_NS;

	for (size_t i = 0; i < 2 * strlen(keys); i++) {
		const char *decided = tick(&budget, LONG_NS, now_ns);

		/* After the last object, the round starts again. */
		if (decided[0] == '\0')
			decided = tick(&budget, LONG_NS, now_ns);
		assert_int_equal(strlen(decided), 1);
		assert_int_equal(decided[0], keys[i % strlen(keys)]);
		assert_string_equal(tick(&budget, LONG_NS, now_ns), "");
		now_ns += 3 * LONG_NS;
		assert_string_equal(tick(&budget, LONG_NS, now_ns), "");
		now_ns += LONG_NS;
	}
	end(&budget);
}

TEST(region_gets_500_ms_per_tick)
{
	struct cpu_budget budget = { 0 };

	assert_string_equal(tick(&budget, 260 * NS_PER_MS, BEGIN_NS), "ab");
	end(&budget);
	budget = (struct cpu_budget){ 0 };
	assert_string_equal(tick(&budget, 240 * NS_PER_MS, BEGIN_NS), "abc");
	end(&budget);
}

TEST(allowance_of_many_objects_is_limited)
{
	struct cpu_budget budget = { .allowance_max_ns = 250 * NS_PER_MS };

	assert_true(cpu_budget_allows(&budget, 1, STR("a"), BEGIN_NS));
	while (!cpu_budget_charge(&budget, STR("a"), 400 * NS_PER_US, BEGIN_NS))
		assert_true(budget.n < 10000);
	assert_int_equal(budget.spent_ns / NS_PER_MS, LIMIT_REGION_CPU_MS + 250);
	end(&budget);
}

/* Keys arrive in store order, which differs from byte order. */
TEST(resumption_skips_no_object)
{
	static const char *const names[] = { "eu/shop/d/a", "eu/shop/d/b", "eu/shop-eu/d/a",
		"eu/shop.old/d/a" };
	struct cpu_budget budget = { 0 };
	int64_t now_ns = BEGIN_NS;
	uint64_t number = 0;

	for (size_t turn = 0; turn < ARRAY_LEN(names); turn++) {
		size_t n = 0;

		number++;
		for (size_t i = 0; i < ARRAY_LEN(names); i++) {
			struct str key = str_from_c(names[i]);

			if (!cpu_budget_allows(&budget, number, key, now_ns))
				continue;
			assert_int_equal(i, turn);
			assert_true(cpu_budget_charge(&budget, key, LONG_NS, now_ns));
			n++;
		}
		assert_int_equal(n, 1);
		now_ns += 5 * LONG_NS;
	}
	end(&budget);
}

/* The budget grows with the number of objects. */
TEST(many_fast_objects_stay_within_budget)
{
	struct cpu_budget budget = { 0 };

	for (int i = 0; i < 10000; i++) {
		char key[8];
		int len = snprintf(key, sizeof(key), "%06d", i);

		assert_true(cpu_budget_allows(&budget, 1, str_from(key, (size_t)len), BEGIN_NS));
		assert_false(cpu_budget_charge(&budget, str_from(key, (size_t)len), 200 * NS_PER_US,
		    BEGIN_NS));
	}
	end(&budget);
}
