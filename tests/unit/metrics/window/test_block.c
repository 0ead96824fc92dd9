/* Tests that metric blocks restore the windows that they were written from. */
#include "fixture.h"

enum { START = 1000000, SPAN = 250 };

static const char *const agents[] = { "n0", "n1", "n2", "n3", "n4" };
static const unsigned windows[] = { 60, 200 };

static void
watch(struct window_store *store)
{
	const struct str keys[] = { CIRCUIT, TARGET };
	size_t i;

	window_store_watch_begin(store);
	for (i = 0; i < ARRAY_LEN(keys); i++)
		window_store_watch(store,
		    &(struct window_watch){
			.key = keys[i], .windows_s = { windows[0], windows[1] }, .n_windows = 2 });
	window_store_watch_end(store);
}

static void
report_second(struct window_store *store, int64_t s)
{
	size_t a, k;

	for (a = 0; a < ARRAY_LEN(agents); a++)
		for (k = 0; k < 2; k++) {
			uint64_t mixed = rng_mix((uint64_t)s * 10 + a);
			struct hist_pair pair = { (uint16_t)(mixed % HIST_BUCKETS),
				1 + (uint32_t)(mixed % 999) };
			/* One agent dominates most intervals. */
			bool dominant = a == 3 && s / 20 % 3 != 0;

			struct report_spec spec = { .agent = agents[a],
				.epoch = 1,
				.seq = (uint64_t)(2 * s) + k,
				.bucket = { .key = k == 0 ? CIRCUIT : TARGET,
				    .start_s = s,
				    .latency = &pair,
				    .n_latency = 1,
				    .sums = { .requests = 1000 + mixed % 50,
					.errors = mixed % 7,
					.slow = mixed % 5,
					.rejected = mixed % 3,
					.health = 1,
					.retries = mixed % 11,
					.overloads = mixed % 2,
					.cpu_sum = (double)(mixed % 100) / 64,
					.cpu_n = 1 } } };

			if (dominant)
				pair.count *= 100;
			assert_int_equal(send_report(store, &spec, s + 1), WINDOW_ACCEPTED);
		}
}

/* Returns a store with SPAN seconds of reports, and writes its blocks to `disk`. */
static struct window_store *
recorded(struct buf *disk)
{
	struct window_store *store = window_store_new();
	int64_t s;

	watch(store);
	for (s = START; s < START + SPAN; s++) {
		report_second(store, s);
		window_store_tick(store, s + 1);
		if ((s + 1) % WINDOW_INTERVAL_S != 0)
			continue;
		assert_int_equal(window_store_write_block(store,
				     &(struct block_span){ s - 9, WINDOW_INTERVAL_S,
					 window_store_interval_coverage(store, s - 9) },
				     true, disk),
		    2);
	}
	return store;
}

static enum err
read_all(struct window_store *store, struct str disk, struct diag *diag)
{
	struct block_span span;
	size_t size;
	enum err e = OK;

	for (; e == OK && disk.len != 0; disk = str_from(disk.p + size, disk.len - size)) {
		if (disk.len < BLOCK_HEADER_SIZE)
			return ERR_CORRUPT;
		e = metric_block_peek(disk, &size, &span, diag);
		if (e == OK && size > disk.len)
			return ERR_CORRUPT;
		if (e == OK)
			e = window_store_restore_block(store, str_from(disk.p, size), diag);
	}
	return e;
}

static void
assert_same(struct window_store *a, struct window_store *b, struct str key, unsigned window_s)
{
	static struct window_stats one;
	struct window_stats *other;

	window_store_read(a, key, window_s, START + SPAN, &one);
	other = read_window(b, key, window_s, START + SPAN);
	assert_memory_equal(&one.sums, &other->sums, sizeof(one.sums));
	assert_memory_equal(&one.latency, &other->latency, offsetof(struct hist, from));
	assert_int_equal(one.known_s, other->known_s);
	assert_true(one.coverage == other->coverage);
	assert_int_equal(one.agents_expected, other->agents_expected);
	assert_int_equal(one.agents_active, other->agents_active);
	assert_string_equal(one.capped, "n3");
	assert_string_equal(other->capped, "n3");
}

TEST(blocks_round_trip)
{
	struct window_share before[5], after[5];
	struct buf disk = { 0 };
	struct window_store *store = recorded(&disk), *restored = window_store_new();
	struct diag diag = { 0 };
	size_t i, round;

	/* Restoring a block twice replaces it. */
	for (round = 0; round < 2; round++) {
		assert_int_equal(read_all(restored, buf_str(&disk), &diag), OK);
		window_store_restore_end(restored);
		window_store_tick(restored, START + SPAN);
		for (i = 0; i < ARRAY_LEN(windows); i++) {
			assert_same(store, restored, TARGET, windows[i]);
			assert_same(store, restored, CIRCUIT, windows[i]);
		}
		watch(restored);
	}
	assert_int_equal(window_store_shares(store, CIRCUIT, 60, START + SPAN, before, 5), 5);
	assert_int_equal(window_store_shares(restored, CIRCUIT, 60, START + SPAN, after, 5), 5);
	for (i = 0; i < 5; i++) {
		assert_int_equal(before[i].requests, after[i].requests);
		assert_int_equal(before[i].errors, after[i].errors);
		assert_int_not_equal(after[i].retries, 0);
		assert_int_equal(before[i].retries, after[i].retries);
		assert_int_equal(before[i].overloads, after[i].overloads);
	}
	window_store_free(store);
	window_store_free(restored);
	buf_fini(&disk);
}

/* A restore of one watched key skips the others and gives the same result. */
TEST(restore_can_skip_unwatched_keys)
{
	struct buf disk = { 0 };
	struct window_store *store = recorded(&disk), *restored = window_store_new();
	struct diag diag = { 0 };

	window_store_watch_begin(restored);
	window_store_watch(restored,
	    &(struct window_watch){
		.key = TARGET, .windows_s = { windows[0], windows[1] }, .n_windows = 2 });
	window_store_watch_end(restored);
	window_store_restore_watched(restored);
	assert_int_equal(read_all(restored, buf_str(&disk), &diag), OK);
	window_store_restore_end(restored);
	window_store_tick(restored, START + SPAN);
	for (size_t i = 0; i < ARRAY_LEN(windows); i++)
		assert_same(store, restored, TARGET, windows[i]);
	assert_false(read_window(restored, CIRCUIT, 60, START + SPAN)->known);
	assert_int_equal(window_store_counters(restored, START + SPAN).agents, ARRAY_LEN(agents));
	window_store_free(store);
	window_store_free(restored);
	buf_fini(&disk);
}

/* Only changed keys are rewritten, and the new record replaces the old one. */
TEST(late_report_rewrites_its_block)
{
	struct buf disk = { 0 }, more = { 0 };
	struct window_store *store = recorded(&disk), *restored = window_store_new();
	struct block_span span = { START + SPAN - 20, WINDOW_INTERVAL_S, 10 };
	struct report_spec late = { .agent = "n0",
		.epoch = 9,
		.bucket = { .key = TARGET, .start_s = START + SPAN - 15, .sums.requests = 77 } };
	struct diag diag = { 0 };

	assert_int_equal(window_store_write_block(store, &span, true, &more), 0);
	assert_int_equal(more.len, 0);
	assert_int_equal(send_report(store, &late, START + SPAN), WINDOW_ACCEPTED);
	assert_int_equal(window_store_write_block(store, &span, true, &more), 1);
	buf_add_str(&disk, buf_str(&more));
	assert_int_equal(read_all(restored, buf_str(&disk), &diag), OK);
	window_store_restore_end(restored);
	window_store_tick(restored, START + SPAN);
	assert_same(store, restored, TARGET, 200);
	assert_same(store, restored, TARGET, 60);
	window_store_free(store);
	window_store_free(restored);
	buf_fini(&disk);
	buf_fini(&more);
}

/* Simulates a controller that is killed in the middle of an interval and restarts. */
TEST(open_interval_continues_after_restart)
{
	struct buf disk = { 0 };
	struct window_store *store = recorded(&disk), *restored = window_store_new();
	struct block_span span = { START + SPAN, WINDOW_INTERVAL_S, 0 };
	struct window_stats *stats;
	uint64_t before;
	int64_t s;
	struct diag diag = { 0 };

	for (s = START + SPAN; s < START + SPAN + 4; s++) {
		report_second(store, s);
		window_store_tick(store, s + 1);
	}
	span.known_s = window_store_interval_coverage(store, span.start_s);
	assert_int_equal(span.known_s, 4);
	assert_int_equal(window_store_write_block(store, &span, false, &disk), 2);
	/* Blocks have no per-second data, so start at an interval boundary. */
	before = read_window(store, TARGET, 54, START + SPAN + 4)->sums.requests;
	assert_int_equal(read_all(restored, buf_str(&disk), &diag), OK);
	window_store_restore_end(restored);
	window_store_tick(restored, START + SPAN + 7); /* Three seconds are missing. */
	stats = read_window(restored, TARGET, 54, START + SPAN + 4);
	assert_int_equal(stats->sums.requests, before);
	assert_int_equal(stats->known_s, 54);
	for (s = START + SPAN + 7; s < START + SPAN + 10; s++) {
		report_second(restored, s);
		window_store_tick(restored, s + 1);
	}
	stats = read_window(restored, TARGET, 200, START + SPAN + 10);
	assert_int_equal(stats->known_s, 200 - 2);
	assert_true(window_is_complete(stats));
	window_store_free(store);
	window_store_free(restored);
	buf_fini(&disk);
}

TEST(corrupt_record_leaves_the_store_unchanged)
{
	struct buf disk = { 0 };
	struct window_store *store = recorded(&disk), *restored = window_store_new();
	struct block_span span;
	size_t size, i;
	struct diag diag = { 0 };

	assert_int_equal(metric_block_peek(buf_str(&disk), &size, &span, &diag), OK);
	assert_int_equal(span.start_s, START);
	assert_int_equal(span.width_s, WINDOW_INTERVAL_S);
	for (i = 0; i < size; i++) {
		disk.data[i] = (char)(disk.data[i] ^ 0x41);
		assert_int_equal(window_store_restore_block(restored, str_from(disk.data, size),
				     &diag),
		    ERR_CORRUPT);
		assert_int_equal(window_store_restore_block(restored, str_from(disk.data, i),
				     &diag),
		    ERR_CORRUPT);
		disk.data[i] = (char)(disk.data[i] ^ 0x41);
	}
	assert_int_equal(window_store_counters(restored, START).keys, 0);
	assert_int_equal(window_store_counters(restored, START).agents, 0);
	assert_int_equal(window_store_restore_block(restored, str_from(disk.data, size), &diag),
	    OK);
	window_store_free(store);
	window_store_free(restored);
	buf_fini(&disk);
}

TEST(minute_block_restores_six_intervals)
{
	static struct window_stats is;
	struct window_store *restored = window_store_new();
	uint64_t requests = 0;
	struct buf disk = { 0 };
	struct window_store *store = recorded(&disk);
	struct block_span span = { 0 }, minute = { START + 140, BLOCK_MINUTE_S, 60 };
	struct diag diag = { 0 };
	size_t size;

	buf_clear(&disk);
	assert_int_equal(minute.start_s % BLOCK_MINUTE_S, 0);
	assert_int_equal(window_store_write_block(store, &minute, false, &disk), 2);
	assert_int_equal(metric_block_peek(buf_str(&disk), &size, &span, &diag), OK);
	assert_int_equal(size, disk.len);
	assert_int_equal(span.width_s, BLOCK_MINUTE_S);
	/* At the end of the minute, the window contains all of it. */
	for (int64_t s = minute.start_s; s < minute.start_s + 60; s++)
		for (uint64_t a = 0; a < ARRAY_LEN(agents); a++)
			requests += 1000 + rng_mix((uint64_t)s * 10 + a) % 50;
	assert_int_equal(window_store_restore_block(restored, buf_str(&disk), &diag), OK);
	window_store_restore_end(restored);
	window_store_read(restored, CIRCUIT, 60, minute.start_s + 60, &is);
	assert_int_equal(is.sums.requests, requests);
	assert_int_equal(is.agents_active, ARRAY_LEN(agents));
	assert_true(is.latency.total != 0);
	window_store_read(restored, CIRCUIT, 10, minute.start_s + 60, &is);
	assert_int_equal(is.sums.requests, requests / 6);
	window_store_free(restored);
	window_store_free(store);
	buf_fini(&disk);
}

TEST(many_keys_take_several_records)
{
	enum { KEYS = 3000 };
	struct window_store *store = window_store_new(), *restored = window_store_new();
	struct hist_pair pairs[HIST_BUCKETS];
	struct buf disk = { 0 };
	struct diag diag = { 0 };
	char key[32];
	size_t i;

	for (i = 0; i < HIST_BUCKETS; i++)
		pairs[i] = (struct hist_pair){ (uint16_t)i, 1 };
	for (i = 0; i < KEYS; i++) {
		struct report_spec spec = { .agent = agents[i % 5],
			.epoch = i,
			.bucket = { .start_s = START,
			    .latency = pairs,
			    .n_latency = ARRAY_LEN(pairs),
			    .sums.requests = ARRAY_LEN(pairs) } };

		(void)snprintf(key, sizeof(key), "eu/a/b/%zu", i);
		spec.bucket.key = str_from_c(key);
		(void)send_report(store, &spec, START);
	}
	assert_int_equal(window_store_write_block(store,
			     &(struct block_span){ START, WINDOW_INTERVAL_S, 10 }, true, &disk),
	    window_store_counters(store, START).keys);
	assert_true(disk.len > 2 << 20);
	assert_int_equal(read_all(restored, buf_str(&disk), &diag), OK);
	assert_int_equal(window_store_counters(restored, START).keys,
	    window_store_counters(store, START).keys);
	window_store_free(store);
	window_store_free(restored);
	buf_fini(&disk);
}

/* A filtered block reveals nothing about other regions. */
TEST(region_filter_hides_other_keys_and_agents)
{
	static const char *const keys[] = { "eu/a/b/c", "us/a/b/c", "eu/a/b/d" };
	const struct block_span span = { START, WINDOW_INTERVAL_S, 10 };
	struct window_store *store = window_store_new(), *restored = window_store_new();
	struct buf disk = { 0 }, part = { 0 };
	struct diag diag = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		for (size_t a = i; a < i + 2; a++) {
			const struct metric_bucket bucket = { .key = str_from_c(keys[i]),
				.start_s = START,
				.sums.requests = 10 * (i + 1) };
			const struct metric_report report = { .agent = str_from_c(agents[a]),
				.epoch = 1,
				.seq = i + 1,
				.buckets = &bucket,
				.n_buckets = 1 };

			assert_int_equal(window_store_add(store, &report, START + 1),
			    WINDOW_ACCEPTED);
		}
	assert_int_equal(window_store_write_block(store, &span, false, &disk), 3);
	assert_int_equal(metric_block_filter_region(buf_str(&disk), STR("us"), &part, &diag), OK);
	assert_true(str_find(buf_str(&part), STR("eu/"), 0) < 0);
	assert_true(str_find(buf_str(&part), STR("n0"), 0) < 0);
	assert_true(str_find(buf_str(&part), STR("n3"), 0) < 0);
	assert_int_equal(window_store_restore_block(restored, buf_str(&part), &diag), OK);
	window_store_restore_end(restored);
	assert_int_equal(window_store_counters(restored, START + 10).keys, 1);
	assert_int_equal(window_store_counters(restored, START + 10).agents, 2);
	assert_int_equal(read_window(restored, str_from_c(keys[1]), 10, START + 10)->sums.requests,
	    40);
	/* A region without data still yields a valid record. */
	buf_clear(&part);
	assert_int_equal(metric_block_filter_region(buf_str(&disk), STR("e"), &part, &diag), OK);
	assert_int_equal(window_store_restore_block(restored, buf_str(&part), &diag), OK);
	assert_int_equal(metric_block_filter_region(str_from(disk.data, disk.len - 1), STR("us"),
			     &part, &diag),
	    ERR_CORRUPT);
	window_store_free(store);
	window_store_free(restored);
	buf_fini(&disk);
	buf_fini(&part);
}
