/* Tests of per-second call outcomes by circuit generation. */
#include "metrics/window/window.h"
#include "unit/harness.h"

enum { NOW = 1000000 };
#define KEY STR("eu/shop/circuit/pay")

static void
send(struct window_store *store, const char *agent, uint64_t seq,
    const struct metric_bucket *bucket)
{
	struct metric_report report = { .agent = str_from_c(agent),
		.epoch = 1,
		.seq = seq,
		.buckets = bucket,
		.n_buckets = 1 };

	assert_int_equal(window_store_add(store, &report, NOW), WINDOW_ACCEPTED);
}

/* Reports `n` calls admitted under `generation`, `ago` seconds before the last
 * second. */
static void
admit(struct window_store *store, const char *agent, uint64_t seq, uint64_t generation, uint64_t n,
    int64_t ago)
{
	struct generation_flow entry = { generation,
		{ .admitted = n, .good = n / 2, .failed = n / 4, .succeeded = n / 2, .ended = n } };
	struct metric_bucket bucket = {
		.key = KEY, .start_s = NOW - 1 - ago, .flows = &entry, .n_flows = 1
	};

	send(store, agent, seq, &bucket);
}

static uint64_t
admitted_under(const struct window_store *store, uint64_t generation, size_t n_agents)
{
	struct metric_flow flow[10];
	uint64_t sum = 0;

	assert_int_equal(window_store_flow(store, KEY, generation, NOW - 10, NOW, flow), n_agents);
	for (size_t i = 0; i < 10; i++)
		sum += flow[i].admitted;
	return sum;
}

TEST(calls_are_counted_by_generation)
{
	struct window_store *store = window_store_new();
	struct metric_flow flow[2];

	admit(store, "a", 1, 7, 100, 0);
	admit(store, "b", 1, 7, 20, 0);
	admit(store, "b", 2, 6, 8, 1);
	assert_int_equal(window_store_flow(store, KEY, 7, NOW - 2, NOW, flow), 2);
	assert_int_equal(flow[0].admitted, 0);
	assert_int_equal(flow[1].admitted, 120);
	assert_int_equal(flow[1].good, 60);
	assert_int_equal(flow[1].failed, 30);
	assert_int_equal(admitted_under(store, 6, 2), 8);
	assert_int_equal(admitted_under(store, 0, 2), 128);
	window_store_free(store);
}

/* Only the newest generations of a second are kept separately. */
TEST(generation_order_does_not_matter)
{
	static const uint64_t orders[][5] = { { 1, 2, 3, 4, 5 }, { 5, 4, 3, 2, 1 },
		{ 3, 5, 1, 4, 2 }, { 4, 1, 5, 2, 3 } };

	for (size_t i = 0; i < ARRAY_LEN(orders); i++) {
		struct window_store *store = window_store_new();

		for (size_t k = 0; k < 5; k++)
			admit(store, "a", k, orders[i][k], 10 * orders[i][k], 0);
		assert_int_equal(admitted_under(store, 5, 1), 50);
		assert_int_equal(admitted_under(store, 4, 1), 40);
		assert_int_equal(admitted_under(store, 3, 1), 0);
		assert_int_equal(admitted_under(store, 0, 1), 150);
		window_store_free(store);
	}
}

TEST(plain_counters_match_every_generation)
{
	struct metric_bucket bucket = { .key = KEY,
		.start_s = NOW - 1,
		.sums = { .requests = 10, .errors = 3, .slow = 5, .rejected = 2 } };
	struct window_store *store = window_store_new();
	struct metric_flow flow;

	send(store, "a", 1, &bucket);
	assert_int_equal(window_store_flow(store, KEY, 9, NOW - 1, NOW, &flow), 0);
	assert_int_equal(flow.admitted, 10);
	assert_int_equal(flow.rejected, 2);
	assert_int_equal(flow.good, 5);
	assert_int_equal(flow.failed, 3);
	assert_int_equal(flow.late, 2);
	assert_int_equal(flow.succeeded, 7);
	assert_int_equal(flow.ended, 10);
	/* Once an agent reports generations, a query for one generation
	 * excludes the other agents. */
	admit(store, "b", 1, 9, 4, 0);
	assert_int_equal(admitted_under(store, 9, 1), 4);
	assert_int_equal(admitted_under(store, 0, 1), 14);
	window_store_free(store);
}

/* An instance's calls also count for the service, but without the instance
 * circuit's generation. */
TEST(instance_has_its_own_generations)
{
	const struct window_watch watch = { .key = KEY, .by_instance = true };
	struct generation_flow entry = { METRIC_INSTANCE_GEN_MIN + 2, { .admitted = 7 } };
	struct metric_bucket bucket = { .key = KEY,
		.start_s = NOW - 1,
		.instance = STR("i-7"),
		.flows = &entry,
		.n_flows = 1,
		.sums = { .requests = 5 } };
	struct window_store *store = window_store_new();
	struct str names[METRIC_ZONES_MAX];
	char buffer[METRIC_ZONE_KEY_MAX];
	struct metric_flow flow;
	struct str key;

	window_store_watch_begin(store);
	window_store_watch(store, &watch);
	window_store_watch_end(store);
	send(store, "a", 1, &bucket);
	bucket.instance = STR("");
	bucket.n_flows = 0;
	send(store, "a", 2, &bucket);
	assert_int_equal(window_store_zones(store, KEY, names), 1);
	assert_true(str_eq_c(names[0], "i-7"));
	key = metric_zone_key(buffer, KEY, names[0]);
	assert_int_equal(window_store_flow(store, key, METRIC_INSTANCE_GEN_MIN + 2, NOW - 1, NOW,
			     &flow),
	    1);
	assert_int_equal(flow.admitted, 7);
	assert_int_equal(admitted_under(store, 0, 1), 7 + 5);
	assert_int_equal(admitted_under(store, METRIC_INSTANCE_GEN_MIN + 2, 1), 0);
	window_store_free(store);
}

static enum err
parse(struct arena *arena, struct value bucket, struct metric_report *ret)
{
	struct value_pair fields[] = {
		{ value_string_c("agent"), value_string_c("a") },
		{ value_string_c("epoch"), value_int(1) },
		{ value_string_c("seq"), value_int(1) },
		{ value_string_c("buckets"), value_array(&bucket, 1) },
	};

	return metric_report_parse(arena, value_object_from(fields, ARRAY_LEN(fields)), ret, NULL);
}

TEST(flows_round_trip)
{
	struct generation_flow words[] = { { UINT64_MAX, { 8, 7, 1, 2, 3, 4, 6 } },
		{ 2, { .rejected = METRIC_COUNT_MAX } } };
	struct metric_bucket bucket = {
		.key = KEY, .start_s = 5, .flows = words, .n_flows = ARRAY_LEN(words)
	};
	struct arena *arena = arena_new();
	struct metric_report report;

	assert_int_equal(parse(arena, metric_bucket_to_value(arena, &bucket), &report), OK);
	assert_int_equal(report.buckets[0].n_flows, 2);
	assert_memory_equal(report.buckets[0].flows, words, sizeof(words));
	/* More calls succeeded or failed than ended. */
	words[0].flow.succeeded = 5;
	assert_int_equal(parse(arena, metric_bucket_to_value(arena, &bucket), &report), ERR_INVAL);
	arena_free(arena);
}
