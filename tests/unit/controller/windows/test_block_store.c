/* Tests the block store: recovery after a crash, torn records, retention and reads. */
#include "unit/controller/json_helpers.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/limit_events.h"
#include "controller/windows/block_store.h"

#define WEB "eu/shop/circuit/web"

enum { START_S = 1700000400 }; /* the start of a file of 10-second blocks */

/* Fake worker pool, backfill and clock */

static struct {
	net_fn *run, *done;
	void *data;
} job; /* the last submitted job */

enum err
net_pool_submit(struct net_pool *pool, net_fn *run, net_fn *done, void *data)
{
	UNUSED(pool);
	job.run = run;
	job.done = done;
	job.data = data;
	return OK;
}

void
backfill_poll(struct block_store *blocks, int64_t now_s)
{
	UNUSED(blocks);
	UNUSED(now_s);
}

static int64_t wall_s;

/* The linker substitutes this for clock_wall_ns() (see module.mk). */
int64_t __wrap_clock_wall_ns(void);

int64_t
__wrap_clock_wall_ns(void)
{
	return wall_s * NS_PER_S;
}

/* Tests */

struct env {
	struct controller_config config;
	struct runtime rt;
	struct windows *windows;
	struct block_store *blocks;
	struct window_counters counts;
	uint64_t seq;
	int n_others; /* keys that are reported besides WEB */
};

/* Opens the block store separately from the windows, so that tests can reach
 * it. */
static void
start(struct env *w)
{
	w->config.metrics_retention_mib = 0;
	w->windows = windows_new(&w->rt, NULL);
	w->config.metrics_retention_mib = 16;
	w->blocks = block_store_open(&w->rt, NULL, w->windows, &w->counts);
	assert_non_null(w->blocks);
}

/* Stops without flushing, like a killed process. */
static void
crash(struct env *w)
{
	windows_free(w->windows);
	mem_free(w->blocks);
}

static int
setup(void **state)
{
	struct env *w = mem_zalloc(sizeof(*w));
	char dir[] = "/tmp/regent-slots-XXXXXX";

	assert_non_null(mkdtemp(dir));
	w->config.data_dir = mem_memdup0(dir, strlen(dir));
	w->rt.config = &w->config;
	w->rt.metrics = metrics_new();
	wall_s = START_S;
	start(w);
	*state = w;
	return 0;
}

static int
teardown(void **state)
{
	struct env *w = *state;

	crash(w);
	assert_int_equal(file_remove_tree(w->config.data_dir, NULL), OK);
	mem_free((void *)(uintptr_t)w->config.data_dir);
	metrics_free(w->rt.metrics);
	mem_free(w);
	return 0;
}

TEST_FIXTURE(setup, teardown);

/* Runs for `seconds`, with three requests in each. */
static void
run_for(struct env *w, int seconds)
{
	for (int i = 0; i < seconds; i++) {
		struct metric_bucket bucket = {
			.key = STR(WEB), .start_s = wall_s, .sums = { .requests = 3 }
		};
		struct metric_report report = { .agent = STR("a"),
			.region = STR("eu"),
			.epoch = 1,
			.seq = ++w->seq,
			.buckets = &bucket,
			.n_buckets = 1 };

		wall_s++;
		window_store_tick(windows_store(w->windows), wall_s);
		assert_int_equal(window_store_add(windows_store(w->windows), &report, wall_s),
		    WINDOW_ACCEPTED);
		for (int k = 0; k < w->n_others; k++) {
			char key[64];

			bucket.key = str_from(key, (size_t)snprintf(key, sizeof(key), WEB "%d", k));
			report.seq = ++w->seq;
			assert_int_equal(window_store_add(windows_store(w->windows), &report,
					     wall_s),
			    WINDOW_ACCEPTED);
		}
		block_store_poll(w->blocks, wall_s);
		job.run(job.data);
		job.done(job.data);
	}
}

/* Returns the requests of the last full minute. */
static uint64_t
last_minute_requests(struct env *w)
{
	struct window_stats *stats = mem_zalloc(sizeof(*stats));
	uint64_t n;

	window_store_read(windows_store(w->windows), STR(WEB), 60, wall_s - wall_s % 10, stats);
	n = stats->sums.requests;
	mem_free(stats);
	return n;
}

/* Formats the path of the newest file of 10-second blocks. */
static void
newest_file(struct env *w, char path[BLOCK_PATH_MAX])
{
	struct block_file *files;
	size_t n = block_store_list_files(w->blocks, &files);

	while (n > 0 && files[n - 1].width_s != WINDOW_INTERVAL_S)
		n--;
	assert_true(n > 0);
	block_file_path(w->blocks, WINDOW_INTERVAL_S, files[n - 1].start_s, path);
	mem_free(files);
}

static off_t
size_of(const char *path)
{
	struct stat st;

	assert_int_equal(stat(path, &st), 0);
	return st.st_size;
}

TEST(windows_are_restored_after_a_crash)
{
	struct env *w = *state;

	run_for(w, 127);
	assert_int_equal(last_minute_requests(w), 180);
	crash(w);
	wall_s++;
	start(w);
	assert_int_equal(last_minute_requests(w), 180);
	assert_true(w->counts.known_s >= 120);
	/* Downtime counts as unknown, not as zero traffic. */
	crash(w);
	wall_s += 300;
	start(w);
	assert_in_range(w->counts.known_s, 120, 130);
}

/* Otherwise the torn record would hide all later ones. */
TEST(torn_record_is_truncated)
{
	struct env *w = *state;
	char path[BLOCK_PATH_MAX];
	off_t whole;

	run_for(w, 127);
	newest_file(w, path);
	whole = size_of(path);
	crash(w);
	assert_int_equal(truncate(path, whole - 5), 0);
	start(w);
	assert_true(size_of(path) < whole - 5);
	run_for(w, 70);
	assert_int_equal(last_minute_requests(w), 180);
	crash(w);
	start(w);
	assert_int_equal(last_minute_requests(w), 180);
}

/* Reads return whole records, in order and once each. */
TEST(blocks_are_read_by_width)
{
	static const unsigned widths[] = { WINDOW_INTERVAL_S, BLOCK_MINUTE_S };
	struct env *w = *state;

	run_for(w, 1300);
	for (size_t i = 0; i < ARRAY_LEN(widths); i++) {
		struct buf records = { 0 };
		uint64_t position = 0;
		int64_t last_s = 0;
		size_t size, n = 0;

		do
			position = block_store_read(w->blocks, widths[i], START_S + 300, position,
			    &records);
		while (position != 0);
		for (struct str rest = buf_str(&records); rest.len != 0; n++) {
			struct block_span span;

			assert_int_equal(metric_block_peek(rest, &size, &span, NULL), OK);
			assert_int_equal(span.width_s, widths[i]);
			assert_true(span.start_s >= MAX(last_s, START_S + 300));
			last_s = span.start_s;
			rest = str_from(rest.p + size, rest.len - size);
		}
		assert_in_range(n, 900 / widths[i], 1000 / widths[i]);
		buf_fini(&records);
	}
	assert_int_equal(block_store_read(NULL, WINDOW_INTERVAL_S, 0, 0, NULL), 0);
	/* Only the last moments and the time before the start are missing. */
	for (size_t i = 0; i < ARRAY_LEN(widths); i++) {
		assert_in_range(block_store_missing_s(w->blocks, widths[i], START_S + 300,
				    START_S + 1300),
		    0, 150);
		assert_in_range(block_store_missing_s(w->blocks, widths[i], START_S - 5000,
				    START_S + 1300),
		    5000, 5150);
	}
	assert_int_equal(block_store_missing_s(NULL, WINDOW_INTERVAL_S, 10, 30), 20);
	assert_int_equal(block_store_missing_s(NULL, WINDOW_INTERVAL_S, INT64_MIN, 30), 30);
}

/* The newest data survives any quota. */
TEST(quota_deletes_the_oldest_files)
{
	struct env *w = *state;
	char path[BLOCK_PATH_MAX], first[BLOCK_PATH_MAX];
	struct block_file *files;
	uint64_t bytes = 0;
	size_t n;

	run_for(w, 590);
	newest_file(w, first);
	w->blocks->max_bytes = 2 * (uint64_t)size_of(first);
	run_for(w, 3000);
	newest_file(w, path);
	assert_int_not_equal(access(first, F_OK), 0);
	n = block_store_list_files(w->blocks, &files);
	for (size_t i = 0; i < n; i++)
		bytes += files[i].bytes;
	mem_free(files);
	assert_true(bytes <= w->blocks->max_bytes);
	crash(w);
	start(w);
	assert_int_equal(last_minute_requests(w), 180);
}

TEST(minute_blocks_outlive_ten_second_blocks)
{
	struct env *w = *state;

	run_for(w, 2 * 3600);
	assert_int_equal(w->blocks->lost_until_s[0] + w->blocks->lost_until_s[1], 0);
	w->blocks->max_bytes = w->blocks->bytes;
	run_for(w, 1800);
	assert_in_range(block_store_missing_s(w->blocks, BLOCK_MINUTE_S, START_S, wall_s), 0, 150);
	assert_in_range(block_store_missing_s(w->blocks, WINDOW_INTERVAL_S, START_S, wall_s), 1800,
	    3600);
	assert_true(w->blocks->lost_until_s[0] > wall_s);
	assert_int_equal(w->blocks->lost_until_s[1], 0);
	assert_true(limit_was_reached(LIMIT_ID_FINE_METRICS));
	w->blocks->max_bytes /= 4;
	run_for(w, 20);
	assert_true(w->blocks->lost_until_s[1] > wall_s);
	assert_true(limit_was_reached(LIMIT_ID_METRICS));
}

static void
count_requests(void *data, const struct block_span *span, struct str key,
    const struct metric_sums *sums, const struct hist_cells *latency)
{
	UNUSED(span);
	UNUSED(key);
	UNUSED(latency);
	*(uint64_t *)data += sums->requests;
}

TEST(minute_blocks_are_compressed)
{
	struct env *w = *state;
	struct buf records = { 0 };
	char path[BLOCK_PATH_MAX];
	uint64_t n = 0;
	size_t size;

	w->n_others = 199;
	run_for(w, 190);
	block_file_path(w->blocks, BLOCK_MINUTE_S, START_S - START_S % (6 * 3600), path);
	assert_int_equal(block_store_read(w->blocks, BLOCK_MINUTE_S, 0, 0, &records), 0);
	assert_in_range(size_of(path), 1, records.len / 2);
	size = records.len / 2;
	/* A torn record is left out. */
	assert_int_equal(truncate(path, size_of(path) - 5), 0);
	buf_clear(&records);
	assert_int_equal(block_store_read(w->blocks, BLOCK_MINUTE_S, 0, 0, &records), 0);
	assert_int_equal(records.len, size);
	assert_int_equal(metric_block_visit(buf_str(&records), count_requests, &n, NULL), OK);
	assert_int_equal(n, 200 * 180);
	buf_fini(&records);
}
