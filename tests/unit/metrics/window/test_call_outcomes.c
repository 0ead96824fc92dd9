/* What became of calls: by word and second, whatever the order of reports. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "metrics/window/window.h"

enum { NOW = 1000000 };
#define KEY STR("eu/shop/circuit/pay")

static void
send(struct fleet *fleet, const char *agent, uint64_t seq,
    const struct signal_bucket *bucket)
{
	struct signal_report report = { .agent = str_from_c(agent), .epoch = 1,
		.seq = seq, .buckets = bucket, .n_buckets = 1 };

	assert_int_equal(fleet_add(fleet, &report, NOW), SIGNAL_TAKEN);
}

/* `n` calls let through under a word, in the last second but `ago`. */
static void
let(struct fleet *fleet, const char *agent, uint64_t seq, uint64_t generation,
    uint64_t n, int64_t ago)
{
	struct signal_word word = { generation, { .let = n, .good = n / 2,
		.failed = n / 4, .answered = n / 2, .ended = n } };
	struct signal_bucket bucket = { .key = KEY, .start_s = NOW - 1 - ago,
		.words = &word, .n_words = 1 };

	send(fleet, agent, seq, &bucket);
}

static uint64_t
let_under(const struct fleet *fleet, uint64_t generation, size_t told)
{
	struct signal_flow flow[10];
	uint64_t sum = 0;

	assert_int_equal(fleet_flow(fleet, KEY, generation, NOW - 10, NOW,
	    flow), told);
	for (size_t i = 0; i < 10; i++)
		sum += flow[i].let;
	return sum;
}

static void
calls_are_counted_under_their_word(void **state)
{
	struct fleet *fleet = fleet_new();
	struct signal_flow flow[2];

	UNUSED(state);
	let(fleet, "a", 1, 7, 100, 0);
	let(fleet, "b", 1, 7, 20, 0);
	let(fleet, "b", 2, 6, 8, 1);
	assert_int_equal(fleet_flow(fleet, KEY, 7, NOW - 2, NOW, flow), 2);
	assert_int_equal(flow[0].let, 0);
	assert_int_equal(flow[1].let, 120);
	assert_int_equal(flow[1].good, 60);
	assert_int_equal(flow[1].failed, 30);
	assert_int_equal(let_under(fleet, 6, 2), 8);
	assert_int_equal(let_under(fleet, 0, 2), 128);
	fleet_free(fleet);
}

/* Only the newest words of a second are kept apart. */
static void
the_order_of_words_does_not_matter(void **state)
{
	static const uint64_t orders[][5] = { { 1, 2, 3, 4, 5 },
		{ 5, 4, 3, 2, 1 }, { 3, 5, 1, 4, 2 }, { 4, 1, 5, 2, 3 } };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(orders); i++) {
		struct fleet *fleet = fleet_new();

		for (size_t k = 0; k < 5; k++)
			let(fleet, "a", k, orders[i][k], 10 * orders[i][k], 0);
		assert_int_equal(let_under(fleet, 5, 1), 50);
		assert_int_equal(let_under(fleet, 4, 1), 40);
		assert_int_equal(let_under(fleet, 3, 1), 0);
		assert_int_equal(let_under(fleet, 0, 1), 150);
		fleet_free(fleet);
	}
}

static void
counters_alone_stand_for_every_word(void **state)
{
	struct signal_bucket bucket = { .key = KEY, .start_s = NOW - 1,
		.sums = { .requests = 10, .errors = 3, .slow = 5,
			.rejected = 2 } };
	struct fleet *fleet = fleet_new();
	struct signal_flow flow;

	UNUSED(state);
	send(fleet, "a", 1, &bucket);
	assert_int_equal(fleet_flow(fleet, KEY, 9, NOW - 1, NOW, &flow), 0);
	assert_int_equal(flow.let, 10);
	assert_int_equal(flow.denied, 2);
	assert_int_equal(flow.good, 5);
	assert_int_equal(flow.failed, 3);
	assert_int_equal(flow.late, 2);
	assert_int_equal(flow.answered, 7);
	assert_int_equal(flow.ended, 10);
	/* Once somebody says under which word, only that is it. */
	let(fleet, "b", 1, 9, 4, 0);
	assert_int_equal(let_under(fleet, 9, 1), 4);
	assert_int_equal(let_under(fleet, 0, 1), 14);
	fleet_free(fleet);
}

/* Calls of one instance count for it and for the service; only the one of the two
 * knows the words of its circuit. */
static void
calls_of_an_instance_have_words_of_their_own(void **state)
{
	const struct signal_watch watch = { .key = KEY, .by_instance = true };
	struct signal_word word = { SIGNAL_INSTANCE + 2, { .let = 7 } };
	struct signal_bucket bucket = { .key = KEY, .start_s = NOW - 1,
		.instance = STR("i-7"), .words = &word, .n_words = 1,
		.sums = { .requests = 5 } };
	struct fleet *fleet = fleet_new();
	struct str names[SIGNAL_ZONES_MAX];
	char buffer[SIGNAL_ZONE_KEY_MAX];
	struct signal_flow flow;
	struct str key;

	UNUSED(state);
	fleet_watch_begin(fleet);
	fleet_watch(fleet, &watch);
	fleet_watch_end(fleet);
	send(fleet, "a", 1, &bucket);
	bucket.instance = STR("");
	bucket.n_words = 0;
	send(fleet, "a", 2, &bucket);
	assert_int_equal(fleet_zones(fleet, KEY, names), 1);
	assert_true(str_eq_c(names[0], "i-7"));
	key = signal_zone_key(buffer, KEY, names[0]);
	assert_int_equal(fleet_flow(fleet, key, SIGNAL_INSTANCE + 2, NOW - 1,
	    NOW, &flow), 1);
	assert_int_equal(flow.let, 7);
	assert_int_equal(let_under(fleet, 0, 1), 7 + 5);
	assert_int_equal(let_under(fleet, SIGNAL_INSTANCE + 2, 1), 0);
	fleet_free(fleet);
}

static enum err
parse(struct arena *arena, struct value bucket, struct signal_report *ret)
{
	struct value_pair fields[] = {
		{ value_string_c("agent"), value_string_c("a") },
		{ value_string_c("epoch"), value_int(1) },
		{ value_string_c("seq"), value_int(1) },
		{ value_string_c("buckets"), value_array(&bucket, 1) },
	};

	return signal_report_parse(arena,
	    value_object_from(fields, ARRAY_LEN(fields)), ret, NULL);
}

static void
words_are_read_back(void **state)
{
	struct signal_word words[] = { { UINT64_MAX, { 8, 7, 1, 2, 3, 4, 6 } },
		{ 2, { .denied = SIGNAL_COUNT_MAX } } };
	struct signal_bucket bucket = { .key = KEY, .start_s = 5,
		.words = words, .n_words = ARRAY_LEN(words) };
	struct arena *arena = arena_new();
	struct signal_report report;

	UNUSED(state);
	assert_int_equal(parse(arena, signal_bucket_value(arena, &bucket),
	    &report), OK);
	assert_int_equal(report.buckets[0].n_words, 2);
	assert_memory_equal(report.buckets[0].words, words, sizeof(words));
	/* More went well than ended: nobody counted so. */
	words[0].flow.answered = 5;
	assert_int_equal(parse(arena, signal_bucket_value(arena, &bucket),
	    &report), ERR_INVAL);
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(calls_are_counted_under_their_word),
		cmocka_unit_test(the_order_of_words_does_not_matter),
		cmocka_unit_test(counters_alone_stand_for_every_word),
		cmocka_unit_test(calls_of_an_instance_have_words_of_their_own),
		cmocka_unit_test(words_are_read_back),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
