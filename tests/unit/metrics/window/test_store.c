/* Tests the window store against brute-force sums, with reports in any order. */
#include <math.h>
#include <stdio.h>

#include "base/resource_limits.h"
#include "metrics/window/window.h"
#include "unit/harness.h"

enum {
	NOW = 1000000, /* A multiple of the interval. */
	AGENTS = 5,
	SPAN = 700, /* Seconds of history. */
};
#define KEY STR("eu/shop/circuit/pay")

static char names[AGENTS][8];

/* Returns a deterministic bucket for agent `a` and second `s`. */
static struct metric_bucket
bucket_at(unsigned a, int64_t s)
{
	static struct hist_pair pair;
	uint64_t mixed = rng_mix(a * 1000003u + (uint64_t)s);
	struct metric_bucket bucket = { .key = KEY, .start_s = s };

	bucket.sums.requests = mixed % 50;
	bucket.sums.errors = bucket.sums.requests / 3;
	bucket.sums.slow = bucket.sums.requests / 5;
	bucket.sums.rejected = mixed % 7;
	bucket.sums.cpu_sum = (double)(mixed % 1000) / 777;
	bucket.sums.cpu_n = 1;
	bucket.sums.memory_sum = (double)(mixed % 1000) / 1e9 + 1e5;
	bucket.sums.memory_n = 1;
	pair = (struct hist_pair){ (uint16_t)(mixed % HIST_BUCKETS),
		(uint32_t)MAX(bucket.sums.requests, UINT64_C(1)) };
	bucket.latency = &pair;
	bucket.n_latency = 1;
	return bucket;
}

static struct str
agent_name(unsigned a)
{
	(void)snprintf(names[a], sizeof(names[a]), "n%u", a);
	return str_from_c(names[a]);
}

static enum window_add_result
send(struct window_store *store, unsigned a, int64_t s, int64_t now)
{
	struct metric_bucket bucket = bucket_at(a, s);
	struct metric_report report = { .agent = agent_name(a),
		.epoch = 1,
		.seq = (uint64_t)(s - (NOW - SPAN)),
		.buckets = &bucket,
		.n_buckets = 1 };

	return window_store_add(store, &report, now);
}

/* Replaces the watched windows of KEY. */
static void
watch(struct window_store *store, const unsigned windows_s[], size_t n)
{
	struct window_watch watch = { .key = KEY, .n_windows = n };

	memcpy(watch.windows_s, windows_s, n * sizeof(*windows_s));
	window_store_watch_begin(store);
	window_store_watch(store, &watch);
	window_store_watch_end(store);
}

/* Sends the whole history, shuffled in chunks of 50 seconds, with every report
 * twice. */
static void
fill(struct window_store *store, uint64_t seed)
{
	struct rng rng;
	int64_t minute;

	rng_seed(&rng, seed);
	for (minute = NOW - SPAN; minute < NOW; minute += 50) {
		int64_t order[AGENTS * 50];
		size_t i, n = ARRAY_LEN(order);

		for (i = 0; i < n; i++)
			order[i] = (int64_t)i;
		for (i = n; seed != 0 && i > 1; i--) {
			size_t k = (size_t)rng_below(&rng, i);
			int64_t swap = order[i - 1];

			order[i - 1] = order[k];
			order[k] = swap;
		}
		for (i = 0; i < n; i++) {
			unsigned a = (unsigned)(order[i] % AGENTS);
			int64_t s = minute + order[i] / AGENTS;

			assert_int_equal(send(store, a, s, minute + 50), WINDOW_ACCEPTED);
			assert_int_equal(send(store, a, s, minute + 50), WINDOW_DUPLICATE);
		}
	}
}

static struct window_store *
filled(uint64_t seed)
{
	struct window_store *store = window_store_new();

	fill(store, seed);
	return store;
}

static uint64_t
requests_of(struct window_store *store, unsigned window_s)
{
	static struct window_stats stats;

	window_store_read(store, KEY, window_s, NOW, &stats);
	return stats.sums.requests;
}

static void
windows_equal_brute_force_until(struct window_store *store)
{
	static const unsigned windows[] = { 1, 10, 30, 60, 120, 300, 590, 600 };
	size_t i;

	for (i = 0; i < ARRAY_LEN(windows); i++) {
		static struct window_stats stats;
		static struct hist latency;
		uint64_t requests = 0, errors = 0;
		unsigned a;
		int64_t s;

		latency = (struct hist){ 0 };

		for (s = NOW - windows[i]; s < NOW; s++) {
			for (a = 0; a < AGENTS; a++) {
				requests += bucket_at(a, s).sums.requests;
				errors += bucket_at(a, s).sums.errors;
			}
		}
		for (s = NOW - (int64_t)((windows[i] + 9) / 10 * 10); s < NOW; s++)
			for (a = 0; a < AGENTS; a++)
				hist_add(&latency, bucket_at(a, s).latency->index,
				    bucket_at(a, s).latency->count);
		window_store_read(store, KEY, windows[i], NOW, &stats);
		assert_int_equal(stats.sums.requests, requests);
		assert_int_equal(stats.sums.errors, errors);
		assert_true(stats.known);
		assert_int_equal(stats.known_s, windows[i]);
		assert_memory_equal(&stats.latency, &latency, offsetof(struct hist, from));
	}
}

TEST(numbers_are_rounded_to_six_digits)
{
	static const struct {
		double d;
		const char *text;
	} numbers[] = {
		{ 0, "0" },
		{ 1, "1" },
		{ -1.5, "-1.5" },
		{ 0.1, "0.1" },
		{ 310.5, "310.5" },
		{ 1.0 / 3, "0.333333" },
		{ 2.0 / 3, "0.666667" },
		{ 1234567.8, "1234568" },
		{ 123456.78, "123457" },
		{ 99999.99, "100000" },
		{ 0.000123456789, "0.000123457" },
		{ 1e-6, "0.000001" },
		{ 0.9999999, "1" },
		{ 12.5, "12.5" },
		{ 5e14, "500000000000000" },
	};
	struct arena *arena = arena_new();
	struct rng rng;
	char scratch[VALUE_NUMBER_TEXT];
	int i;

	for (size_t k = 0; k < ARRAY_LEN(numbers); k++) {
		struct value v = metric_round(arena, numbers[k].d);

		assert_true(value_is_number(v));
		if (!str_eq_c(value_number_text(v, scratch), numbers[k].text))
			fail_msg("%s: " STR_FMT, numbers[k].text,
			    STR_ARG(value_number_text(v, scratch)));
	}
	rng_seed(&rng, 3);
	for (i = 0; i < 20000; i++) {
		double d = ldexp(rng_double(&rng) - 0.5, (int)rng_below(&rng, 70) - 20);
		double back = value_to_double(metric_round(arena, d));

		if (fabs(back - d) > fabs(d) * 5.1e-6)
			fail_msg("%.17g: %.17g", d, back);
	}
	arena_free(arena);
}

TEST(windows_equal_brute_force)
{
	static const unsigned some[] = { 120, 300 }, more[] = { 590, 60, 600 };
	struct window_store *store = filled(0);

	windows_equal_brute_force_until(store);
	watch(store, more, ARRAY_LEN(more));
	windows_equal_brute_force_until(store);
	window_store_free(store);
	store = window_store_new();
	watch(store, more, ARRAY_LEN(more));
	fill(store, 4);
	windows_equal_brute_force_until(store);
	/* Data dropped by a shorter watch does not return. */
	watch(store, some, ARRAY_LEN(some));
	watch(store, more, ARRAY_LEN(more));
	assert_true(requests_of(store, 300) > 0);
	assert_int_equal(requests_of(store, 600), requests_of(store, 400));
	window_store_free(store);
}

/* A missed tick can be evaluated later with the same result. */
TEST(past_window_is_unchanged_by_new_reports)
{
	static const unsigned windows[] = { 60, 300, 600 };
	static struct window_stats then[3], later;
	struct window_store *store = window_store_new();
	int64_t s;
	unsigned a;
	size_t i;

	watch(store, windows, ARRAY_LEN(windows));
	fill(store, 0);
	for (i = 0; i < ARRAY_LEN(windows); i++)
		window_store_read(store, KEY, windows[i], NOW, &then[i]);
	for (s = NOW; s < NOW + 30; s++)
		for (a = 0; a < AGENTS; a++)
			assert_int_equal(send(store, a, s, s + 1), WINDOW_ACCEPTED);
	for (i = 0; i < ARRAY_LEN(windows); i++) {
		window_store_read(store, KEY, windows[i], NOW, &later);
		assert_memory_equal(&then[i].sums, &later.sums, sizeof(later.sums));
		assert_memory_equal(&then[i].latency, &later.latency, offsetof(struct hist, from));
		assert_int_equal(then[i].agents_active, later.agents_active);
	}
	window_store_free(store);
}

TEST(the_order_of_arrival_does_not_matter)
{
	struct window_store *in_order = filled(0), *shuffled = filled(9);
	static struct window_stats a, b;
	unsigned window;

	for (window = 1; window <= 600; window += 7) {
		window_store_read(in_order, KEY, window, NOW, &a);
		window_store_read(shuffled, KEY, window, NOW, &b);
		assert_memory_equal(&a.sums, &b.sums, sizeof(a.sums));
		assert_memory_equal(&a.latency, &b.latency, offsetof(struct hist, from));
	}
	window_store_free(in_order);
	window_store_free(shuffled);
}

TEST(shares_add_up_to_the_window)
{
	struct window_store *store = filled(2);
	struct window_share shares[AGENTS];
	static struct window_stats stats;
	uint64_t requests = 0;
	size_t i;

	window_store_read(store, KEY, 30, NOW, &stats);
	assert_int_equal(window_store_shares(store, KEY, 30, NOW, shares, AGENTS), AGENTS);
	for (i = 0; i < AGENTS; i++) {
		requests += shares[i].requests;
		assert_true(str_eq(shares[i].agent, agent_name((unsigned)i)));
	}
	assert_int_equal(requests, stats.sums.requests);
	window_store_free(store);
}

TEST(late_and_future_buckets_are_counted)
{
	struct window_store *store = window_store_new();
	static struct window_stats stats;

	assert_int_equal(send(store, 0, NOW - 60, NOW), WINDOW_TOO_LATE);
	assert_int_equal(send(store, 0, NOW + 3, NOW), WINDOW_TOO_LATE);
	window_store_read(store, KEY, 1, NOW + 1, &stats);
	assert_int_equal(stats.sums.requests, 0);
	assert_int_equal(window_store_counters(store, NOW).late, 1);
	assert_int_equal(window_store_counters(store, NOW).ahead, 1);
	window_store_free(store);
}

TEST(coverage_is_active_over_expected_agents)
{
	struct window_store *store = window_store_new();
	static struct window_stats stats;
	unsigned a;

	window_store_read(store, KEY, 10, NOW, &stats);
	assert_false(stats.known);
	for (a = 0; a < 4; a++)
		(void)send(store, a, NOW - 20, NOW - 20);
	(void)send(store, 0, NOW - 1, NOW);
	window_store_read(store, KEY, 10, NOW, &stats);
	assert_int_equal(stats.agents_expected, 4);
	assert_int_equal(stats.agents_active, 1);
	assert_true(stats.coverage == 0.25);
	window_store_agent_left(store, agent_name(3), 1);
	window_store_agent_left(store, agent_name(2), 1);
	window_store_read(store, KEY, 10, NOW, &stats);
	assert_true(stats.coverage == 0.5);
	window_store_expire(store, NOW + WINDOW_EXPECTED_S);
	assert_int_equal(window_store_counters(store, NOW).agents, 0);
	assert_int_equal(window_store_counters(store, NOW).keys, 0);
	window_store_free(store);
}

TEST(each_epoch_has_its_own_sequence)
{
	struct window_store *store = window_store_new();
	struct metric_bucket bucket = bucket_at(0, NOW);
	struct metric_report report = {
		.agent = agent_name(0), .epoch = 7, .seq = 500, .buckets = &bucket, .n_buckets = 1
	};

	assert_int_equal(window_store_add(store, &report, NOW), WINDOW_ACCEPTED);
	report.epoch = 8;
	report.seq = 0;
	assert_int_equal(window_store_add(store, &report, NOW), WINDOW_ACCEPTED);
	report.epoch = 7;
	report.seq = 499;
	assert_int_equal(window_store_add(store, &report, NOW), WINDOW_ACCEPTED);
	assert_int_equal(window_store_add(store, &report, NOW), WINDOW_DUPLICATE);
	report.seq = 500 - WINDOW_SEQ_BITS;
	assert_int_equal(window_store_add(store, &report, NOW), WINDOW_DUPLICATE);
	window_store_free(store);
}

TEST(reports_are_read_back)
{
	struct arena *arena = arena_new();
	struct metric_bucket bucket = bucket_at(1, NOW);
	struct metric_report report;
	struct value fields, list;
	struct diag diag = { 0 };
	struct buf json = { 0 };

	bucket.sums.cpu_sum = 0.5;
	bucket.sums.cpu_n = 1;
	list = metric_bucket_to_value(arena, &bucket);
	value_to_json(list, JSON_COMPACT, &json);
	assert_int_equal(value_from_json(arena, buf_str(&json), NULL, &list, &diag), OK);
	buf_clear(&json);
	buf_add_c(&json,
	    "{\"agent\":\"n1\",\"epoch\":18446744073709551615,"
	    "\"seq\":3,\"buckets\":[");
	value_to_json(list, JSON_COMPACT, &json);
	buf_add_c(&json, "]}");
	assert_int_equal(value_from_json(arena, buf_str(&json), NULL, &fields, &diag), OK);
	assert_int_equal(metric_report_parse(arena, fields, &report, &diag), OK);
	assert_true(report.epoch == UINT64_MAX);
	assert_int_equal(report.n_buckets, 1);
	assert_int_equal(report.buckets[0].sums.requests, bucket.sums.requests);
	assert_int_equal(report.buckets[0].latency[0].index, bucket.latency[0].index);
	assert_true(report.buckets[0].sums.cpu_sum == 0.5);
	buf_fini(&json);
	arena_free(arena);
}

TEST(implausible_reports_are_refused)
{
	static const char *const wrong[] = { "\"requests\":-1", "\"requests\":1e300",
		"\"requests\":1.5", "\"requests\":9223372036854775808", "\"requests\":\"1\"",
		"\"requests\":1,\"errors\":2", "\"requests\":1,\"slow\":2", "\"cpu\":-0.1",
		"\"cpu\":1e7", "\"cpu\":true", "\"replicas\":3", "\"replicas\":[0]",
		"\"replicas\":[\"a\"]", "\"requests\":9,\"hist\":[1,0]",
		"\"requests\":9,\"hist\":[2,1,2,1]", "\"requests\":9,\"hist\":[1024,1]",
		"\"hist\":{}", "\"requests\":9,\"hist\":[1]", "\"start\":-1", "\"key\":\"\"" };
	struct arena *arena = arena_new();
	size_t i;

	for (i = 0; i < ARRAY_LEN(wrong); i++) {
		struct metric_report report;
		struct value fields;
		struct diag diag = { 0 };
		struct buf json = { 0 };

		buf_printf(&json,
		    "{\"agent\":\"a\",\"epoch\":1,\"seq\":1,"
		    "\"buckets\":[{\"key\":\"k\",\"start\":5,%s}]}",
		    wrong[i]);
		assert_int_equal(value_from_json(arena, buf_str(&json), NULL, &fields, &diag), OK);
		assert_int_equal(metric_report_parse(arena, fields, &report, &diag), ERR_INVAL);
		assert_int_not_equal(diag.text[0], '\0');
		buf_fini(&json);
	}
	arena_free(arena);
}

/* Names that differ only after a NUL would collide as C strings. */
TEST(names_with_a_nul_are_refused)
{
	static const char *const right =
	    "{\"agent\":\"a\",\"region\":\"eu\","
	    "\"zone\":\"b c\",\"epoch\":1,\"seq\":1,\"buckets\":[{\"key\":"
	    "\"k/d\",\"start\":5,\"instance\":\"e:1\",\"endpoint\":\"f #1\","
	    "\"gauges\":{\"g\":1}}]}";
	static const char *const quoted[] = { "\"a\"", "\"eu\"", "\"b c\"", "\"k/d\"", "\"e:1\"",
		"\"f #1\"", "\"g\"" };
	struct arena *arena = arena_new();

	for (size_t i = 0; i <= ARRAY_LEN(quoted); i++) {
		struct metric_report report;
		struct value fields;
		struct diag diag = { 0 };
		struct buf json = { 0 };
		const char *end = i == 0 ? right + strlen(right) :
					   strstr(right, quoted[i - 1]) + strlen(quoted[i - 1]) - 1;

		buf_add(&json, right, (size_t)(end - right));
		buf_add_c(&json, i == 0 ? "" : "\\u0000x");
		buf_add_c(&json, end);
		assert_int_equal(value_from_json(arena, buf_str(&json), NULL, &fields, &diag), OK);
		assert_int_equal(metric_report_parse(arena, fields, &report, &diag),
		    i == 0 ? OK : ERR_INVAL);
		buf_fini(&json);
	}
	arena_free(arena);
}

TEST(unknown_metrics_are_absent)
{
	struct arena *arena = arena_new();
	static struct window_stats stats;
	struct buf out = { 0 };

	stats = (struct window_stats){ .window_s = 10, .known_s = 10 };
	assert_int_equal(window_stats_to_value(arena, &stats).len, 0);
	/* Without an active agent, the rate is unknown instead of 0. */
	stats.known = true;
	assert_int_equal(window_stats_to_value(arena, &stats).len, 0);
	stats.agents_active = 1;
	assert_int_equal(window_stats_to_value(arena, &stats).len, 1);
	stats.sums = (struct metric_sums){ .requests = 30, .errors = 1, .rejected = 10 };
	value_to_json(window_stats_to_value(arena, &stats), JSON_COMPACT, &out);
	assert_string_equal(buf_cstr(&out),
	    "{\"error_rate\":0.0333333,"
	    "\"rejected_rate\":0.25,\"request_rate\":3,\"slow_rate\":0}");
	buf_fini(&out);
	arena_free(arena);
}

static void
send_probes(struct window_store *store, unsigned a, uint64_t seq, int64_t s, uint64_t generation,
    uint64_t ok, uint64_t failed)
{
	struct metric_bucket bucket = { .key = KEY,
		.start_s = s,
		.sums.requests = ok + failed,
		.sums.errors = failed,
		.probe_generation = generation,
		.probes_ok = ok,
		.probes_failed = failed };
	struct metric_report report = {
		.agent = agent_name(a), .epoch = 1, .seq = seq, .buckets = &bucket, .n_buckets = 1
	};

	assert_int_equal(window_store_add(store, &report, NOW), WINDOW_ACCEPTED);
}

TEST(probes_of_another_generation_do_not_count)
{
	struct window_store *store = window_store_new();
	struct window_probes probes[AGENTS];
	struct str names_now[AGENTS];

	send_probes(store, 1, 1, NOW - 3, 7, 2, 1);
	send_probes(store, 1, 2, NOW - 2, 7, 1, 0);
	send_probes(store, 1, 3, NOW - 1, 6, 0, 9);
	send_probes(store, 0, 1, NOW - 30, 7, 4, 0);
	send_probes(store, 2, 1, NOW - 1, 6, 5, 5);
	assert_int_equal(window_store_probes(store, KEY, 7, NOW - 10, NOW, probes, AGENTS), 1);
	assert_true(str_eq_c(probes[0].agent, "n1"));
	assert_int_equal(probes[0].ok, 3);
	assert_int_equal(probes[0].failed, 1);
	assert_int_equal(window_store_probes(store, KEY, 7, NOW - 40, NOW, probes, AGENTS), 2);
	assert_int_equal(window_store_probes(store, KEY, 7, NOW - 40, NOW - 3, probes, AGENTS), 1);
	assert_int_equal(window_store_agents(store, KEY, NOW, names_now, AGENTS), 2);
	assert_true(str_eq_c(names_now[0], "n1"));
	assert_true(str_eq_c(names_now[1], "n2"));
	window_store_free(store);
}

TEST(probes_are_read_back)
{
	struct metric_bucket bucket = {
		.key = KEY, .start_s = 5, .probe_generation = UINT64_MAX, .probes_ok = 3
	};
	struct arena *arena = arena_new();
	struct value map = metric_bucket_to_value(arena, &bucket);
	struct value_pair fields[] = {
		{ value_string_c("agent"), value_string_c("a") },
		{ value_string_c("epoch"), value_int(1) },
		{ value_string_c("seq"), value_int(1) },
		{ value_string_c("buckets"), value_array(&map, 1) },
	};
	struct metric_report report;
	struct diag diag = { 0 };

	assert_int_equal(metric_report_parse(arena, value_object_from(fields, 4), &report, &diag),
	    OK);
	assert_true(report.buckets[0].probe_generation == UINT64_MAX);
	assert_int_equal(report.buckets[0].probes_ok, 3);
	assert_int_equal(report.buckets[0].probes_failed, 0);
	arena_free(arena);
}

/* Watches `n` targets of a namespace, which are large if they have gauges. */
static void
watch_namespace(struct window_store *store, const char *space, int n, size_t n_gauges)
{
	struct window_watch watch = { .windows_s = { 60 }, .n_windows = 1, .n_gauges = n_gauges };
	char key[64];

	for (size_t i = 0; i < n_gauges; i++)
		watch.gauges[i].name = str_from(&"abcdefgh"[i], 1);
	for (int i = 0; i < n; i++) {
		watch.key = str_from(key,
		    (size_t)snprintf(key, sizeof(key), "eu/%s/d/%d", space, i));
		window_store_watch(store, &watch);
	}
}

/* Returns how many of a namespace's first `n` targets one agent can report. */
static int
report_namespace(struct window_store *store, const char *space, int n)
{
	static uint64_t seq;
	struct metric_bucket bucket = { .start_s = NOW - 1, .sums = { .requests = 1 } };
	struct metric_report report = { .agent = STR("n1"),
		.region = STR("eu"),
		.epoch = 1,
		.buckets = &bucket,
		.n_buckets = 1 };
	char key[64];
	int accepted = 0;

	for (int i = 0; i < n; i++) {
		bucket.key = str_from(key,
		    (size_t)snprintf(key, sizeof(key), "eu/%s/d/%d", space, i));
		report.seq = ++seq;
		accepted += window_store_add(store, &report, NOW) == WINDOW_ACCEPTED;
	}
	return accepted;
}

TEST(namespace_that_enlarges_its_windows_leaves_room)
{
	enum { MANY = 6000 }; /* With all gauges, they exceed an agent's quota. */
	struct window_store *store = window_store_new();

	for (size_t n_gauges = 0; n_gauges <= METRIC_GAUGES_MAX; n_gauges += METRIC_GAUGES_MAX) {
		window_store_watch_begin(store);
		watch_namespace(store, "blog", MANY, n_gauges);
		watch_namespace(store, "shop", MANY, METRIC_GAUGES_MAX);
		window_store_watch_end(store);
		window_store_expire(store, NOW);
		assert_int_equal(report_namespace(store, "blog", MANY) == MANY, n_gauges == 0);
	}
	assert_in_range(report_namespace(store, "shop", 2000), 500, 1999);
	assert_true(str_eq_c(window_store_limited_by(store, STR("eu")), "eu/blog"));
	window_store_free(store);
}

TEST(namespace_cannot_use_all_keys)
{
	struct window_store *store = window_store_new();

	window_store_watch_begin(store);
	watch_namespace(store, "blog", WINDOW_KEYS_MAX, 0);
	watch_namespace(store, "shop", 10, 0);
	window_store_watch_end(store);
	assert_int_equal(report_namespace(store, "shop", 10), 10);
	window_store_free(store);
}

/* With all gauges, the partitions of FLEET agents for CROWDED targets exceed a namespace's
 * share. Gauges are allocated only when they are reported, so the test needs little of it. */
enum { FLEET = 100, CROWDED = 660 };

/* Sends one failed call from each of the first `n_agents`, and returns how many fit. */
static int
report_fleet(struct window_store *store, const char *key, int n_agents)
{
	static uint64_t seq;
	struct metric_bucket bucket = {
		.key = str_from_c(key), .start_s = NOW - 1, .sums = { .requests = 1, .errors = 1 }
	};
	struct metric_report report = {
		.region = STR("eu"), .epoch = 1, .seq = ++seq, .buckets = &bucket, .n_buckets = 1
	};
	int accepted = 0;
	char name[16];

	for (int i = 0; i < n_agents; i++) {
		report.agent = str_from(name, (size_t)snprintf(name, sizeof(name), "n%d", i));
		accepted += window_store_add(store, &report, NOW) == WINDOW_ACCEPTED;
	}
	return accepted;
}

static const char *
crowded_key(int i)
{
	static char key[64];

	(void)snprintf(key, sizeof(key), "eu/shop/d/%d", i);
	return key;
}

static void
watch_crowded(struct window_store *store, size_t n_gauges)
{
	window_store_watch_begin(store);
	watch_namespace(store, "shop", CROWDED, n_gauges);
	window_store_watch(store,
	    &(struct window_watch){ .key = KEY, .windows_s = { 30 }, .n_windows = 1 });
	window_store_watch_end(store);
}

TEST(totals_and_a_sample_of_agents_outlive_other_partitions)
{
	struct window_store *store = window_store_new();
	struct window_stats *stats = mem_alloc(sizeof(*stats));
	struct window_share shares[FLEET];
	int n = 0;

	watch_crowded(store, METRIC_GAUGES_MAX);
	for (int i = 0; i < CROWDED; i++)
		n = report_fleet(store, crowded_key(i), FLEET);
	assert_int_equal(n, WINDOW_SAMPLE_AGENTS);
	window_store_read(store, str_from_c(crowded_key(CROWDED - 1)), 30, NOW, stats);
	assert_true(stats->coverage < 1); /* Its gauges lack agents. */
	assert_int_equal(report_fleet(store, KEY.p, FLEET), WINDOW_SAMPLE_AGENTS);
	assert_true(str_eq_c(window_store_limited_by(store, STR("eu")), "eu/shop"));
	window_store_read(store, KEY, 30, NOW, stats);
	assert_int_equal(stats->sums.errors, FLEET);
	assert_true(stats->coverage == 1);
	assert_true(stats->agents_expected > WINDOW_SAMPLE_AGENTS);
	assert_int_equal(window_store_shares(store, KEY, 30, NOW, shares, FLEET),
	    WINDOW_SAMPLE_AGENTS);
	mem_free(stats);
	window_store_free(store);
}

TEST(eviction_stops_at_the_share_and_spares_the_sample)
{
	/* The gauges of a partition: a time and a value for each second. */
	const size_t gauge_bytes = METRIC_GAUGES_MAX * (WINDOW_EXACT_S + WINDOW_PAST_MAX_S) * 16;
	const size_t n_max = (size_t)LIMIT_WINDOW_BYTES / 100 * LIMIT_REGION_SHARE / gauge_bytes;
	struct window_store *store = window_store_new();
	struct str agents[FLEET];
	size_t n_parts = 0;

	watch_crowded(store, 0);
	for (int i = 0; i < CROWDED; i++)
		assert_int_equal(report_fleet(store, crowded_key(i), FLEET), FLEET);
	watch_crowded(store, METRIC_GAUGES_MAX);
	window_store_expire(store, NOW);
	for (int i = 0; i < CROWDED; i++) {
		size_t n = window_store_agents(store, str_from_c(crowded_key(i)), NOW, agents,
		    FLEET);

		assert_true(n >= WINDOW_SAMPLE_AGENTS);
		n_parts += n;
	}
	assert_in_range(n_parts, n_max * 95 / 100, n_max);
	window_store_free(store);
}

TEST(one_namespace_has_keys_for_all_objects)
{
	enum { OBJECTS = 40000 }; /* The most targets and circuits. */
	struct window_store *store = window_store_new();

	window_store_watch_begin(store);
	watch_namespace(store, "shop", OBJECTS, 0);
	window_store_watch_end(store);
	assert_int_equal(window_store_counters(store, NOW).keys, OBJECTS);
	window_store_free(store);
}
