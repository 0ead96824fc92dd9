/* How long a region's policy may compute, while others wait. */
#include "unit/controller/common.h"

#include "base/resource_limits.h"
#include "controller/evaluator/cpu_budget.h"

#define BEGIN_NS (100 * NS_PER_S)
#define LONG_NS (LIMIT_REGION_CPU_MS * 2 * NS_PER_MS)

static const char keys[] = "abcdefghij"; /* of ten objects */

/* The keys of those that are decided in this tick, each of which takes so long. */
static const char *
tick(struct share *share, int64_t took_ns, int64_t now_ns)
{
	static char decided[sizeof(keys)];
	uint64_t number = share->tick + 1;
	size_t n = 0;

	for (size_t i = 0; keys[i] != '\0'; i++) {
		struct str key = str_from(&keys[i], 1);

		if (!share_allows(share, number, key, now_ns))
			continue;
		decided[n++] = keys[i];
		IGNORE_RESULT(share_spend(share, key, took_ns, now_ns));
	}
	decided[n] = '\0';
	return decided;
}

static void
end(struct share *share)
{
	buf_fini(&share->from);
	buf_fini(&share->after);
}

static void
a_usual_policy_decides_all_in_each_tick(void **state)
{
	struct share share = { 0 };

	UNUSED(state);
	for (int i = 0; i < 3; i++)
		assert_string_equal(tick(&share, NS_PER_MS, BEGIN_NS), keys);
	end(&share);
}

static void
a_slow_one_decides_one_after_the_other_and_rests_between(void **state)
{
	struct share share = { 0 };
	int64_t now_ns = BEGIN_NS;

	UNUSED(state);
	for (size_t i = 0; i < 2 * strlen(keys); i++) {
		const char *decided = tick(&share, LONG_NS, now_ns);

		/* Behind the last one it begins anew. */
		if (decided[0] == '\0')
			decided = tick(&share, LONG_NS, now_ns);
		assert_int_equal(strlen(decided), 1);
		assert_int_equal(decided[0], keys[i % strlen(keys)]);
		assert_string_equal(tick(&share, LONG_NS, now_ns), "");
		now_ns += 3 * LONG_NS;
		assert_string_equal(tick(&share, LONG_NS, now_ns), "");
		now_ns += LONG_NS;
	}
	end(&share);
}

/* They come as the store has them: a name before those that only begin with it. */
static void
none_is_passed_over(void **state)
{
	static const char *const names[] = { "eu/shop/d/a", "eu/shop/d/b",
		"eu/shop-eu/d/a", "eu/shop.old/d/a" };
	struct share share = { 0 };
	int64_t now_ns = BEGIN_NS;
	uint64_t number = 0;

	UNUSED(state);
	for (size_t turn = 0; turn < ARRAY_LEN(names); turn++) {
		size_t n = 0;

		number++;
		for (size_t i = 0; i < ARRAY_LEN(names); i++) {
			struct str key = str_from_c(names[i]);

			if (!share_allows(&share, number, key, now_ns))
				continue;
			assert_int_equal(i, turn);
			assert_true(share_spend(&share, key, LONG_NS, now_ns));
			n++;
		}
		assert_int_equal(n, 1);
		now_ns += 5 * LONG_NS;
	}
	end(&share);
}

/* Ten thousand take their time, and each of them none. */
static void
many_objects_are_no_slow_policy(void **state)
{
	struct share share = { 0 };

	UNUSED(state);
	for (int i = 0; i < 10000; i++) {
		char key[8];
		int len = snprintf(key, sizeof(key), "%06d", i);

		assert_true(share_allows(&share, 1, str_from(key, (size_t)len),
		    BEGIN_NS));
		assert_false(share_spend(&share, str_from(key, (size_t)len),
		    200 * NS_PER_US, BEGIN_NS));
	}
	end(&share);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_usual_policy_decides_all_in_each_tick),
		cmocka_unit_test(
		    a_slow_one_decides_one_after_the_other_and_rests_between),
		cmocka_unit_test(none_is_passed_over),
		cmocka_unit_test(many_objects_are_no_slow_policy),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
