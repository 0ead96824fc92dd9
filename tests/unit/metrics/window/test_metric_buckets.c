/* Tests the metric buckets: every outcome is flushed exactly once, after its
 * second has ended. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "metrics/window/metric_buckets.h"

#define KEY STR("eu/shop/circuit/payments")

static uint64_t
number(struct value bucket, const char *name)
{
	const struct value *v = value_object_get_c(bucket, name);
	int64_t n = 0;

	if (v != NULL)
		assert_true(value_to_int64(*v, &n));
	return (uint64_t)n;
}

static void
add(struct buckets *set, struct outcome outcome, int64_t now_s)
{
	if (outcome.count == 0)
		outcome.count = 1;
	assert_true(buckets_add_outcome(set, KEY, &outcome, now_s));
}

static void
a_bucket_is_closed_once_when_its_second_is_over(void **state)
{
	struct buckets *set = buckets_new();
	struct arena *arena = arena_new();
	struct value buckets;

	UNUSED(state);
	add(set, (struct outcome){ .duration_ms = 4 }, 100);
	assert_int_equal(buckets_flush(set, arena, 100).len, 0);
	add(set, (struct outcome){ .duration_ms = 4, .error = true,
	    .slow = true }, 100);
	add(set, (struct outcome){ .duration_ms = 4 }, 101);
	buckets = buckets_flush(set, arena, 101);
	assert_int_equal(buckets.len, 1);
	assert_int_equal(number(buckets.items[0], "start"), 100);
	assert_int_equal(number(buckets.items[0], "requests"), 2);
	assert_int_equal(number(buckets.items[0], "errors"), 1);
	assert_int_equal(number(buckets.items[0], "slow"), 1);
	assert_int_equal(value_object_get_c(buckets.items[0], "hist")->len, 2);
	buckets = buckets_flush(set, arena, 102);
	assert_int_equal(buckets.len, 1);
	assert_int_equal(number(buckets.items[0], "requests"), 1);
	arena_free(arena);
	buckets_free(set);
}

static void
rejections_and_health_checks_are_no_requests(void **state)
{
	struct buckets *set = buckets_new();
	struct arena *arena = arena_new();
	struct value bucket;

	UNUSED(state);
	add(set, (struct outcome){ .duration_ms = -1, .rejected = true,
	    .error = true, .count = 5 }, 100);
	add(set, (struct outcome){ .duration_ms = 9, .health = true,
	    .error = true }, 100);
	bucket = buckets_flush(set, arena, 101).items[0];
	assert_int_equal(number(bucket, "requests"), 0);
	assert_int_equal(number(bucket, "errors"), 0);
	assert_int_equal(number(bucket, "rejected"), 5);
	assert_int_equal(number(bucket, "health"), 1);
	assert_null(value_object_get_c(bucket, "hist"));
	arena_free(arena);
	buckets_free(set);
}

static void
probes_are_counted_for_the_newest_generation(void **state)
{
	struct buckets *set = buckets_new();
	struct arena *arena = arena_new();
	struct value bucket;

	UNUSED(state);
	buckets_add_probes(set, KEY, 7, 5, 0, 100);
	buckets_add_probes(set, KEY, 8, 0, 1, 100);
	buckets_add_probes(set, KEY, 8, 1, 0, 100);
	buckets_add_probes(set, KEY, 7, 0, 3, 100);
	bucket = buckets_flush(set, arena, 101).items[0];
	assert_int_equal(number(bucket, "probe_generation"), 8);
	assert_int_equal(number(bucket, "probes_ok"), 1);
	assert_int_equal(number(bucket, "probes_failed"), 1);
	arena_free(arena);
	buckets_free(set);
}

/* Returns the flows as JSON: [generation, admitted, denied, good, failed, late,
 * answered, ended]. */
static const char *
flush_flows(struct arena *arena, struct buckets *set, int64_t now_s)
{
	struct value bucket = buckets_flush(set, arena, now_s).items[0];
	const struct value *v = value_object_get_c(bucket, "flows");
	struct buf text = { 0 };
	const char *json;

	if (v != NULL)
		value_to_json(*v, JSON_COMPACT, &text);
	json = arena_strndup(arena, text.data, text.len);
	buf_fini(&text);
	return json;
}

static void
flows_are_reported_by_generation(void **state)
{
	struct buckets *set = buckets_new();
	struct arena *arena = arena_new();

	UNUSED(state);
	buckets_add_admitted(set, KEY, 3, 10, 100);
	add(set, (struct outcome){ .admission_counted = true, .generation = 3,
	    .count = 4, .duration_ms = 1 }, 100);
	add(set, (struct outcome){ .admission_counted = true, .generation = 3,
	    .neutral = true, .duration_ms = -1 }, 100);
	add(set, (struct outcome){ .admission_counted = true, .generation = 2,
	    .stale = true, .error = true, .duration_ms = 1 }, 100);
	add(set, (struct outcome){ .rejected = true, .generation = 3,
	    .count = 7, .duration_ms = -1 }, 100);
	assert_string_equal(flush_flows(arena, set, 101),
	    "[[3,10,7,4,0,0,4,5],[2,0,0,0,1,0,0,1]]");
	/* A call that hangs and then fails counts as bad once. */
	buckets_add_hung(set, KEY, 3, 3, true, 101);
	add(set, (struct outcome){ .admission_counted = true, .generation = 3,
	    .hung = 3, .count = 3, .error = true, .duration_ms = 1 }, 101);
	assert_string_equal(flush_flows(arena, set, 102),
	    "[[3,0,0,0,0,3,0,3]]");
	/* The newest three of five generations are listed, and the others are
	 * merged. */
	for (uint64_t i = 5; i > 0; i--)
		buckets_add_admitted(set, KEY, i, (uint32_t)i, 102);
	assert_string_equal(flush_flows(arena, set, 103),
	    "[[5,5,0,0,0,0,0,0],[4,4,0,0,0,0,0,0],[3,3,0,0,0,0,0,0],"
	    "[0,3,0,0,0,0,0,0]]");
	/* Outcomes without a generation produce no flows. */
	add(set, (struct outcome){ .duration_ms = 1 }, 103);
	assert_string_equal(flush_flows(arena, set, 104), "");
	arena_free(arena);
	buckets_free(set);
}

static void
idle_key_is_reported_until_evicted(void **state)
{
	struct buckets *set = buckets_new();
	struct arena *arena = arena_new();
	struct value buckets;
	int64_t now;

	UNUSED(state);
	add(set, (struct outcome){ .duration_ms = 1 }, 100);
	for (now = 101; now < 700; now++) {
		buckets = buckets_flush(set, arena, now);
		assert_int_equal(buckets.len, 1);
		assert_int_equal(number(buckets.items[0], "start"), now - 1);
	}
	IGNORE_RESULT(buckets_flush(set, arena, 701).len);
	assert_int_equal(buckets_flush(set, arena, 702).len, 0);
	arena_free(arena);
	buckets_free(set);
}

/* An idle target only scales in while its idleness is reported. */
static void
idle_target_is_reported_for_days(void **state)
{
	const struct outcome outcome = { .duration_ms = 4, .count = 1 };
	struct buckets *set = buckets_new();
	struct arena *arena = arena_new();
	struct value buckets;
	char name[40];

	UNUSED(state);
	assert_true(buckets_add_outcome(set, STR("eu/shop/deployment/web"),
	    &outcome, 100));
	for (int64_t s = 101; s < 5 * 86400; s += 7200)
		buckets = buckets_flush(set, arena, s);
	assert_int_equal(buckets.len, 1);
	assert_int_equal(number(buckets.items[0], "requests"), 0);
	/* With many keys, targets expire as quickly as circuits. */
	for (int i = 0; i < BUCKETS_MANY_KEYS; i++) {
		snprintf(name, sizeof(name), "eu/shop/deployment/n%d", i);
		assert_true(buckets_add_outcome(set, str_from_c(name),
		    &outcome, 5 * 86400));
	}
	buckets_flush(set, arena, 5 * 86400 + BUCKETS_IDLE_S);
	assert_int_equal(buckets_flush(set, arena, 5 * 86400 +
	    BUCKETS_IDLE_S).len, 0);
	buckets = buckets_flush(set, arena, 5 * 86400 +
	    BUCKETS_IDLE_S + 1);
	assert_int_equal(buckets.len, BUCKETS_MANY_KEYS);
	arena_free(arena);
	buckets_free(set);
}

static void
backward_clock_step_does_not_stall_flush(void **state)
{
	struct buckets *set = buckets_new();
	struct arena *arena = arena_new();
	struct value buckets;

	UNUSED(state);
	add(set, (struct outcome){ .duration_ms = 1 }, 5000);
	add(set, (struct outcome){ .duration_ms = 1 }, 1000);
	IGNORE_RESULT(buckets_flush(set, arena, 1001).len);
	add(set, (struct outcome){ .duration_ms = 1 }, 1001);
	buckets = buckets_flush(set, arena, 1002);
	assert_int_equal(buckets.len, 1);
	assert_int_equal(number(buckets.items[0], "start"), 1001);
	assert_int_equal(number(buckets.items[0], "requests"), 1);
	arena_free(arena);
	buckets_free(set);
}

static void
number_of_keys_is_limited(void **state)
{
	struct buckets *set = buckets_new();
	struct outcome outcome = { .duration_ms = 1, .count = 1 };
	char key[32];
	int i, accepted = 0;

	UNUSED(state);
	for (i = 0; i < BUCKETS_KEYS_MAX + 10; i++) {
		IGNORE_RESULT(snprintf(key, sizeof(key), "key-%d", i));
		accepted += buckets_add_outcome(set, str_from_c(key),
		    &outcome, 1);
	}
	assert_int_equal(accepted, BUCKETS_KEYS_MAX);
	buckets_free(set);
}

/* One process reports billions of calls. */
static void
large_counts_cannot_starve_single_calls(void **state)
{
	struct buckets *set = buckets_new();
	struct outcome outcome = { .duration_ms = 1,
		.count = OUTCOME_COUNT_MAX };
	uint64_t accepted = 0;
	int i;

	UNUSED(state);
	for (i = 0; i < 2000; i++)
		accepted += buckets_add_outcome(set, KEY, &outcome, 1);
	assert_int_equal(accepted * OUTCOME_COUNT_MAX, METRIC_COUNT_MAX / 2);
	/* Single calls from other processes are still counted. */
	for (i = 0; i < BUCKETS_SHARE_DIVISOR; i++) {
		outcome.count = i % 2 == 0 ? 1 : 10000;
		accepted = buckets_add_outcome(set, KEY, &outcome, 1);
		assert_true(accepted || outcome.count != 1);
	}
	buckets_free(set);
}

/* Checks conservation under random flushes and clock jumps. */
static void
every_outcome_is_flushed_once(void **state)
{
	uint64_t seed;

	UNUSED(state);
	for (seed = 1; seed <= 50; seed++) {
		struct buckets *set = buckets_new();
		struct arena *arena = arena_new();
		struct rng rng;
		int64_t now = 1000;
		uint64_t in = 0, out = 0;
		unsigned i;
		uint32_t k;

		rng_seed(&rng, seed);
		for (i = 0; i < 500; i++) {
			struct value buckets;

			if (rng_below(&rng, 40) == 0)
				now -= (int64_t)rng_below(&rng, 100);
			now += rng_below(&rng, 4) == 0;
			if (rng_below(&rng, 3) != 0) {
				add(set,
				    (struct outcome){ .duration_ms = 1 }, now);
				in++;
				continue;
			}
			buckets = buckets_flush(set, arena, now);
			for (k = 0; k < buckets.len; k++)
				out += number(buckets.items[k], "requests");
		}
		for (i = 0; i < 200; i++) {
			struct value buckets = buckets_flush(set, arena,
			    now + i);

			for (k = 0; k < buckets.len; k++)
				out += number(buckets.items[k], "requests");
		}
		assert_int_equal(in, out);
		arena_free(arena);
		buckets_free(set);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
		    a_bucket_is_closed_once_when_its_second_is_over),
		cmocka_unit_test(rejections_and_health_checks_are_no_requests),
		cmocka_unit_test(probes_are_counted_for_the_newest_generation),
		cmocka_unit_test(flows_are_reported_by_generation),
		cmocka_unit_test(idle_key_is_reported_until_evicted),
		cmocka_unit_test(idle_target_is_reported_for_days),
		cmocka_unit_test(backward_clock_step_does_not_stall_flush),
		cmocka_unit_test(number_of_keys_is_limited),
		cmocka_unit_test(large_counts_cannot_starve_single_calls),
		cmocka_unit_test(every_outcome_is_flushed_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
