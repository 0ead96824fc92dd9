/* Tests which replica counts as broken. */
#include "base/rng.h"
#include "decision/replacement/outlier.h"
#include "unit/harness.h"

enum { REPLICAS_MAX = 20 };

struct calls {
	uint64_t calls, failures, mean_ms;
};

/* The replicas are named a, b and so on. */
static struct outlier
find(const struct calls *calls, size_t n, const char *known)
{
	static const char names[] = "abcdefghijklmnopqrst";
	struct replica_calls all[REPLICAS_MAX];
	struct replica_summary summary = { .window_s = 20 };

	for (size_t i = 0; i < n; i++) {
		uint64_t good = calls[i].calls - calls[i].failures;

		all[i] = (struct replica_calls){ .name = str_from(names + i, 1),
			.counts = { calls[i].calls, calls[i].failures, good,
			    1000 * good * calls[i].mean_ms } };
	}
	replica_summary_build(all, n, &summary);
	return outlier_find(&summary, str_from_c(known));
}

#define CALLS(...) ((const struct calls[]){ __VA_ARGS__ })
#define FIND_KNOWN(known, ...) \
	find(CALLS(__VA_ARGS__), sizeof(CALLS(__VA_ARGS__)) / sizeof(struct calls), known)
#define KIND(...) FIND_KNOWN("", __VA_ARGS__).kind
#define WELL { 50, 0, 100 }

TEST(replica_that_fails_most_calls_is_an_outlier)
{
	struct outlier o = FIND_KNOWN("", WELL, { 50, 35, 100 }, WELL, { 50, 2, 100 });

	assert_int_equal(o.kind, OUTLIER_FAILS);
	assert_true(str_eq_c(o.replica.name, "b"));
	assert_int_equal(o.n_peers, 3);
	assert_int_equal(o.peers.failures, 2);
	assert_int_equal(KIND(WELL, { 50, 50 }), OUTLIER_FAILS);
	/* Behind a shared queue, it gets far more calls than its peers. */
	assert_int_equal(KIND(WELL, WELL, { 900, 900 }), OUTLIER_FAILS);
	assert_int_equal(KIND(WELL, WELL, { 50, 20, 100 }), OUTLIER_FAILS_SOME);
	assert_int_equal(KIND(WELL, WELL, { 50, 3, 100 }), OUTLIER_NONE);
	assert_int_equal(KIND({ 50, 50 }), OUTLIER_NONE);
}

TEST(no_replica_is_named_while_peers_fail_too)
{
	assert_int_equal(KIND({ 50, 50 }, { 50, 50 }, { 50, 50 }), OUTLIER_NONE);
	assert_int_equal(KIND({ 50, 50 }, { 50, 10, 100 }, { 50, 10, 100 }), OUTLIER_NONE);
	/* The third one hardly shows in the sum of eleven peers. */
	assert_int_equal(KIND({ 50, 50 }, { 50, 50 }, { 50, 40, 100 }, WELL, WELL, WELL, WELL, WELL,
			     WELL, WELL, WELL, WELL, WELL),
	    OUTLIER_NONE);
}

TEST(two_failing_replicas_are_outliers_if_as_many_are_well)
{
	struct outlier o = FIND_KNOWN("c", WELL, { 50, 50 }, { 50, 40, 100 }, WELL);

	assert_int_equal(o.kind, OUTLIER_FAILS);
	assert_true(o.is_one_of_two);
	assert_true(str_eq_c(o.replica.name, "c"));
	assert_int_equal(o.n_peers, 2);
	assert_int_equal(KIND(WELL, WELL, { 50, 50 }, { 50, 20, 100 }), OUTLIER_FAILS_SOME);
	assert_int_equal(KIND(WELL, { 50, 50 }, { 50, 50 }), OUTLIER_NONE);
	assert_int_equal(KIND(WELL, WELL, { 550, 500, 100 }, { 550, 500, 100 }), OUTLIER_NONE);
}

TEST(sticky_client_makes_no_outlier)
{
	assert_int_equal(KIND(WELL, WELL, { 550, 500, 100 }), OUTLIER_NONE);
	assert_int_equal(KIND(WELL, WELL, { 200, 0, 2000 }), OUTLIER_NONE);
}

TEST(few_calls_name_no_replica_but_keep_a_known_one)
{
	assert_int_equal(KIND(WELL, WELL, { 3, 3 }), OUTLIER_NONE);
	assert_int_equal(KIND({ 2, 0, 100 }, { 2, 0, 100 }, { 30, 30 }), OUTLIER_NONE);
	assert_int_equal(KIND(WELL, WELL, { 3, 0, 9000 }), OUTLIER_NONE);
	assert_int_equal(FIND_KNOWN("c", WELL, WELL, { 3, 3 }).kind, OUTLIER_FAILS);
}

TEST(replica_must_be_many_times_slower_than_each_peer)
{
	assert_int_equal(KIND(WELL, WELL, { 20, 0, 600 }), OUTLIER_IS_SLOW);
	assert_int_equal(KIND(WELL, WELL, { 50, 0, 300 }), OUTLIER_NONE);
	assert_int_equal(KIND({ 50, 0, 1 }, { 50, 0, 1 }, { 50, 0, 20 }), OUTLIER_NONE);
	assert_int_equal(KIND(WELL, WELL, WELL, { 10, 0, 900 }, { 10, 0, 1000 }), OUTLIER_NONE);
}

/* These are two days of ticks. */
TEST(steady_errors_make_no_outlier_by_chance)
{
	struct rng rng;

	rng_seed(&rng, 1);
	for (int reading = 0; reading < 17280; reading++) {
		struct calls calls[6] = { 0 };

		for (size_t i = 0; i < ARRAY_LEN(calls); i++)
			for (uint64_t n = 2 + rng_below(&rng, 8); n > 0; n--) {
				calls[i].calls++;
				calls[i].failures += rng_below(&rng, 100) < 8;
			}
		assert_int_equal(find(calls, ARRAY_LEN(calls), "").kind, OUTLIER_NONE);
	}
}
