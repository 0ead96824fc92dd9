/* Buckets: every outcome counts once, in a second that is over. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "agent/state/buckets.h"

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
add(struct buckets *outcomes, struct outcome outcome, int64_t now_s)
{
	if (outcome.count == 0)
		outcome.count = 1;
	assert_true(buckets_add_outcome(outcomes, KEY, &outcome, now_s));
}

static void
a_bucket_is_closed_once_when_its_second_is_over(void **state)
{
	struct buckets *outcomes = buckets_new();
	struct arena *arena = arena_new();
	struct value buckets;

	UNUSED(state);
	add(outcomes, (struct outcome){ .duration_ms = 4 }, 100);
	assert_int_equal(buckets_flush(outcomes, arena, 100).len, 0);
	add(outcomes, (struct outcome){ .duration_ms = 4, .error = true,
	    .slow = true }, 100);
	add(outcomes, (struct outcome){ .duration_ms = 4 }, 101);
	buckets = buckets_flush(outcomes, arena, 101);
	assert_int_equal(buckets.len, 1);
	assert_int_equal(number(buckets.items[0], "start"), 100);
	assert_int_equal(number(buckets.items[0], "requests"), 2);
	assert_int_equal(number(buckets.items[0], "errors"), 1);
	assert_int_equal(number(buckets.items[0], "slow"), 1);
	assert_int_equal(value_object_get_c(buckets.items[0], "hist")->len, 2);
	buckets = buckets_flush(outcomes, arena, 102);
	assert_int_equal(buckets.len, 1);
	assert_int_equal(number(buckets.items[0], "requests"), 1);
	arena_free(arena);
	buckets_free(outcomes);
}

static void
rejections_and_health_checks_are_no_requests(void **state)
{
	struct buckets *outcomes = buckets_new();
	struct arena *arena = arena_new();
	struct value bucket;

	UNUSED(state);
	add(outcomes, (struct outcome){ .duration_ms = -1, .rejected = true,
	    .error = true, .count = 5 }, 100);
	add(outcomes, (struct outcome){ .duration_ms = 9, .health = true,
	    .error = true }, 100);
	bucket = buckets_flush(outcomes, arena, 101).items[0];
	assert_int_equal(number(bucket, "requests"), 0);
	assert_int_equal(number(bucket, "errors"), 0);
	assert_int_equal(number(bucket, "rejected"), 5);
	assert_int_equal(number(bucket, "health"), 1);
	assert_null(value_object_get_c(bucket, "hist"));
	arena_free(arena);
	buckets_free(outcomes);
}

static void
probes_are_counted_for_the_newest_generation(void **state)
{
	struct buckets *outcomes = buckets_new();
	struct arena *arena = arena_new();
	struct value bucket;

	UNUSED(state);
	buckets_add_probes(outcomes, KEY, 7, 5, 0, 100);
	buckets_add_probes(outcomes, KEY, 8, 0, 1, 100);
	buckets_add_probes(outcomes, KEY, 8, 1, 0, 100);
	buckets_add_probes(outcomes, KEY, 7, 0, 3, 100);
	bucket = buckets_flush(outcomes, arena, 101).items[0];
	assert_int_equal(number(bucket, "probe_generation"), 8);
	assert_int_equal(number(bucket, "probes_ok"), 1);
	assert_int_equal(number(bucket, "probes_failed"), 1);
	arena_free(arena);
	buckets_free(outcomes);
}

/* [generation, let, denied, good, failed, late, answered, ended] */
static const char *
words(struct arena *arena, struct buckets *outcomes, int64_t now_s)
{
	struct value bucket = buckets_flush(outcomes, arena, now_s).items[0];
	const struct value *v = value_object_get_c(bucket, "flows");
	struct buf text = { 0 };
	const char *kept;

	if (v != NULL)
		value_to_json(*v, JSON_COMPACT, &text);
	kept = arena_strndup(arena, text.data, text.len);
	buf_fini(&text);
	return kept;
}

static void
what_became_of_calls_is_told_by_their_word(void **state)
{
	struct buckets *outcomes = buckets_new();
	struct arena *arena = arena_new();

	UNUSED(state);
	buckets_add_admitted(outcomes, KEY, 3, 10, 100);
	add(outcomes, (struct outcome){ .told = true, .generation = 3,
	    .count = 4, .duration_ms = 1 }, 100);
	add(outcomes, (struct outcome){ .told = true, .generation = 3,
	    .neutral = true, .duration_ms = -1 }, 100);
	add(outcomes, (struct outcome){ .told = true, .generation = 2,
	    .stale = true, .error = true, .duration_ms = 1 }, 100);
	add(outcomes, (struct outcome){ .rejected = true, .generation = 3,
	    .count = 7, .duration_ms = -1 }, 100);
	assert_string_equal(words(arena, outcomes, 101),
	    "[[3,10,7,4,0,0,4,5],[2,0,0,0,1,0,0,1]]");
	/* It hangs, and fails in the end: bad once. */
	buckets_add_hung(outcomes, KEY, 3, 3, true, 101);
	add(outcomes, (struct outcome){ .told = true, .generation = 3,
	    .late = 3, .count = 3, .error = true, .duration_ms = 1 }, 101);
	assert_string_equal(words(arena, outcomes, 102),
	    "[[3,0,0,0,0,3,0,3]]");
	/* Of five words the newest three, and the others together. */
	for (uint64_t i = 5; i > 0; i--)
		buckets_add_admitted(outcomes, KEY, i, (uint32_t)i, 102);
	assert_string_equal(words(arena, outcomes, 103),
	    "[[5,5,0,0,0,0,0,0],[4,4,0,0,0,0,0,0],[3,3,0,0,0,0,0,0],"
	    "[0,3,0,0,0,0,0,0]]");
	/* Ended calls alone are no news. */
	add(outcomes, (struct outcome){ .duration_ms = 1 }, 103);
	assert_string_equal(words(arena, outcomes, 104), "");
	arena_free(arena);
	buckets_free(outcomes);
}

static void
silence_is_reported_and_ends(void **state)
{
	struct buckets *outcomes = buckets_new();
	struct arena *arena = arena_new();
	struct value buckets;
	int64_t now;

	UNUSED(state);
	add(outcomes, (struct outcome){ .duration_ms = 1 }, 100);
	for (now = 101; now < 700; now++) {
		buckets = buckets_flush(outcomes, arena, now);
		assert_int_equal(buckets.len, 1);
		assert_int_equal(number(buckets.items[0], "start"), now - 1);
	}
	IGNORE_RESULT(buckets_flush(outcomes, arena, 701).len);
	assert_int_equal(buckets_flush(outcomes, arena, 702).len, 0);
	arena_free(arena);
	buckets_free(outcomes);
}

/* A target that nobody calls shrinks only as long as somebody says so. */
static void
of_targets_silence_is_reported_for_days(void **state)
{
	const struct outcome outcome = { .duration_ms = 4, .count = 1 };
	struct buckets *outcomes = buckets_new();
	struct arena *arena = arena_new();
	struct value buckets;
	char name[40];

	UNUSED(state);
	assert_true(buckets_add_outcome(outcomes, STR("eu/shop/deployment/web"),
	    &outcome, 100));
	for (int64_t s = 101; s < 5 * 86400; s += 7200)
		buckets = buckets_flush(outcomes, arena, s);
	assert_int_equal(buckets.len, 1);
	assert_int_equal(number(buckets.items[0], "requests"), 0);
	/* Not where there are more names than anybody watches. */
	for (int i = 0; i < BUCKETS_MANY_KEYS; i++) {
		snprintf(name, sizeof(name), "eu/shop/deployment/n%d", i);
		assert_true(buckets_add_outcome(outcomes, str_from_c(name),
		    &outcome, 5 * 86400));
	}
	buckets_flush(outcomes, arena, 5 * 86400 + BUCKETS_IDLE_S);
	assert_int_equal(buckets_flush(outcomes, arena, 5 * 86400 +
	    BUCKETS_IDLE_S).len, 0);
	buckets = buckets_flush(outcomes, arena, 5 * 86400 +
	    BUCKETS_IDLE_S + 1);
	assert_int_equal(buckets.len, BUCKETS_MANY_KEYS);
	arena_free(arena);
	buckets_free(outcomes);
}

static void
a_clock_that_is_set_back_stops_nothing(void **state)
{
	struct buckets *outcomes = buckets_new();
	struct arena *arena = arena_new();
	struct value buckets;

	UNUSED(state);
	add(outcomes, (struct outcome){ .duration_ms = 1 }, 5000);
	add(outcomes, (struct outcome){ .duration_ms = 1 }, 1000);
	IGNORE_RESULT(buckets_flush(outcomes, arena, 1001).len);
	add(outcomes, (struct outcome){ .duration_ms = 1 }, 1001);
	buckets = buckets_flush(outcomes, arena, 1002);
	assert_int_equal(buckets.len, 1);
	assert_int_equal(number(buckets.items[0], "start"), 1001);
	assert_int_equal(number(buckets.items[0], "requests"), 1);
	arena_free(arena);
	buckets_free(outcomes);
}

static void
there_is_a_most_of_keys(void **state)
{
	struct buckets *outcomes = buckets_new();
	struct outcome outcome = { .duration_ms = 1, .count = 1 };
	char key[32];
	int i, taken = 0;

	UNUSED(state);
	for (i = 0; i < BUCKETS_KEYS_MAX + 10; i++) {
		IGNORE_RESULT(snprintf(key, sizeof(key), "key-%d", i));
		taken += buckets_add_outcome(outcomes, str_from_c(key),
		    &outcome, 1);
	}
	assert_int_equal(taken, BUCKETS_KEYS_MAX);
	buckets_free(outcomes);
}

/* One process says that it made thousands of millions of calls. */
static void
there_is_a_most_of_calls_in_a_second_but_not_for_one(void **state)
{
	struct buckets *outcomes = buckets_new();
	struct outcome outcome = { .duration_ms = 1,
		.count = OUTCOME_COUNT_MAX };
	uint64_t taken = 0;
	int i;

	UNUSED(state);
	for (i = 0; i < 2000; i++)
		taken += buckets_add_outcome(outcomes, KEY, &outcome, 1);
	assert_int_equal(taken * OUTCOME_COUNT_MAX, SIGNAL_COUNT_MAX / 2);
	/* Whatever it tries, single calls of others are counted. */
	for (i = 0; i < BUCKETS_SHARE_DIVISOR; i++) {
		outcome.count = i % 2 == 0 ? 1 : 10000;
		taken = buckets_add_outcome(outcomes, KEY, &outcome, 1);
		assert_true(taken || outcome.count != 1);
	}
	buckets_free(outcomes);
}

/* Whatever the seconds, timers and jumps: what goes in comes out, once. */
static void
every_outcome_comes_out_once(void **state)
{
	uint64_t seed;

	UNUSED(state);
	for (seed = 1; seed <= 50; seed++) {
		struct buckets *outcomes = buckets_new();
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
				add(outcomes,
				    (struct outcome){ .duration_ms = 1 }, now);
				in++;
				continue;
			}
			buckets = buckets_flush(outcomes, arena, now);
			for (k = 0; k < buckets.len; k++)
				out += number(buckets.items[k], "requests");
		}
		for (i = 0; i < 200; i++) {
			struct value buckets = buckets_flush(outcomes, arena,
			    now + i);

			for (k = 0; k < buckets.len; k++)
				out += number(buckets.items[k], "requests");
		}
		assert_int_equal(in, out);
		arena_free(arena);
		buckets_free(outcomes);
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
		cmocka_unit_test(what_became_of_calls_is_told_by_their_word),
		cmocka_unit_test(silence_is_reported_and_ends),
		cmocka_unit_test(of_targets_silence_is_reported_for_days),
		cmocka_unit_test(a_clock_that_is_set_back_stops_nothing),
		cmocka_unit_test(there_is_a_most_of_keys),
		cmocka_unit_test(there_is_a_most_of_calls_in_a_second_but_not_for_one),
		cmocka_unit_test(every_outcome_comes_out_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
