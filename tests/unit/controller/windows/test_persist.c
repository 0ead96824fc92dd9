/* Closed slots on disk: what a member knows after it was killed, whatever became
 * of its files. */
#include "unit/controller/common.h"

#include <dirent.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "controller/windows/persist.h"

#define WEB "eu/shop/circuit/web"

enum { START_S = 1700000400 }; /* a file of tens begins */

/* -- in place of the loop, of other members, and of the clock ------------------- */

static struct {
	net_fn *run, *done;
	void *data;
} job; /* for a worker */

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
slots_fetch_poll(struct block_store *slots, int64_t now_s)
{
	UNUSED(slots);
	UNUSED(now_s);
}

static int64_t wall_s;

/* The linker puts it in place of clock_wall_ns (module.mk). */
int64_t __wrap_clock_wall_ns(void);

int64_t
__wrap_clock_wall_ns(void)
{
	return wall_s * NS_PER_S;
}

/* -- a member ----------------------------------------------------------------------- */

struct world {
	struct controller_config config;
	struct runtime rt;
	struct windows *windows;
	struct block_store *slots;
	struct signal_counts counts;
	uint64_t seq;
};

/* Opens the block store separately from the windows, so that tests can reach
 * it. */
static void
starts(struct world *w)
{
	w->config.slots_mib = 0;
	w->windows = windows_new(&w->rt, NULL);
	w->config.slots_mib = 16;
	w->slots = block_store_open(&w->rt, NULL, w->windows, &w->counts);
	assert_non_null(w->slots);
}

/* Nothing is written any more. */
static void
killed(struct world *w)
{
	windows_free(w->windows);
	mem_free(w->slots);
}

static int
setup(void **state)
{
	struct world *w = mem_zalloc(sizeof(*w));
	char dir[] = "/tmp/regent-slots-XXXXXX";

	assert_non_null(mkdtemp(dir));
	w->config.directory = mem_memdup0(dir, strlen(dir));
	w->rt.config = &w->config;
	w->rt.metrics = metrics_new();
	wall_s = START_S;
	starts(w);
	*state = w;
	return 0;
}

static int
teardown(void **state)
{
	struct world *w = *state;

	killed(w);
	assert_int_equal(file_remove_tree(w->config.directory, NULL), OK);
	mem_free((void *)(uintptr_t)w->config.directory);
	metrics_free(w->rt.metrics);
	mem_free(w);
	return 0;
}

/* Each second an agent tells of three calls. */
static void
lives(struct world *w, int seconds)
{
	for (int i = 0; i < seconds; i++) {
		struct signal_bucket bucket = { .key = STR(WEB),
			.start_s = wall_s, .sums = { .requests = 3 } };
		struct signal_report report = { .agent = STR("a"),
			.region = STR("eu"), .epoch = 1, .seq = ++w->seq,
			.buckets = &bucket, .n_buckets = 1 };

		wall_s++;
		fleet_listen(windows_store(w->windows), wall_s);
		assert_int_equal(fleet_add(windows_store(w->windows), &report,
				     wall_s),
		    SIGNAL_TAKEN);
		block_store_poll(w->slots, wall_s);
		job.run(job.data);
		job.done(job.data);
	}
}

/* Calls of the last whole minute. */
static uint64_t
calls(struct world *w)
{
	struct signal_stats *stats = mem_zalloc(sizeof(*stats));
	uint64_t n;

	fleet_read(windows_store(w->windows), STR(WEB), 60,
	    wall_s - wall_s % 10, stats);
	n = stats->sums.requests;
	mem_free(stats);
	return n;
}

/* The newest file of tens. */
static void
newest(struct world *w, char path[SLOTS_PATH_MAX])
{
	struct slots_file *files;
	size_t n = slots_files(w->slots, &files);

	while (n > 0 && files[n - 1].width_s != SIGNAL_TEN_S)
		n--;
	assert_true(n > 0);
	slots_path(w->slots, SIGNAL_TEN_S, files[n - 1].start_s, path);
	mem_free(files);
}

static off_t
size_of(const char *path)
{
	struct stat st;

	assert_int_equal(stat(path, &st), 0);
	return st.st_size;
}

static void
who_was_killed_knows_what_it_heard(void **state)
{
	struct world *w = *state;

	lives(w, 127);
	assert_int_equal(calls(w), 180);
	killed(w);
	wall_s++;
	starts(w);
	assert_int_equal(calls(w), 180);
	assert_true(w->counts.known_s >= 120);
	/* It was away for longer: that much is not known, and not 0 calls. */
	killed(w);
	wall_s += 300;
	starts(w);
	assert_in_range(w->counts.known_s, 120, 130);
}

/* The next record must not stand behind half a one, where nobody finds it. */
static void
half_a_record_is_cut_off(void **state)
{
	struct world *w = *state;
	char path[SLOTS_PATH_MAX];
	off_t whole;

	lives(w, 127);
	newest(w, path);
	whole = size_of(path);
	killed(w);
	assert_int_equal(truncate(path, whole - 5), 0);
	starts(w);
	assert_true(size_of(path) < whole - 5);
	lives(w, 70);
	assert_int_equal(calls(w), 180);
	killed(w);
	starts(w);
	assert_int_equal(calls(w), 180);
}

/* Whatever the quota is, the newest is there. */
static void
the_oldest_files_make_room(void **state)
{
	struct world *w = *state;
	char path[SLOTS_PATH_MAX], first[SLOTS_PATH_MAX];
	struct slots_file *files;
	uint64_t bytes = 0;
	size_t n;

	lives(w, 590);
	newest(w, first);
	w->slots->max_bytes = 2 * (uint64_t)size_of(first);
	lives(w, 3000);
	newest(w, path);
	assert_int_not_equal(access(first, F_OK), 0);
	n = slots_files(w->slots, &files);
	for (size_t i = 0; i < n; i++)
		bytes += files[i].bytes;
	mem_free(files);
	assert_true(bytes <= w->slots->max_bytes);
	killed(w);
	starts(w);
	assert_int_equal(calls(w), 180);
}

/* What others ask for comes in pieces, each of whole records, and each record once. */
static void
closed_slots_are_given_by_their_width(void **state)
{
	static const unsigned widths[] = { SIGNAL_TEN_S, SLOT_MINUTE_S };
	struct world *w = *state;

	lives(w, 1300);
	for (size_t i = 0; i < ARRAY_LEN(widths); i++) {
		struct buf records = { 0 };
		uint64_t position = 0;
		int64_t last_s = 0;
		size_t size, n = 0;

		do
			position = slots_give(w->slots, widths[i],
			    START_S + 300, position, &records);
		while (position != 0);
		for (struct str rest = buf_str(&records); rest.len != 0; n++) {
			struct slot_span span;

			assert_int_equal(slot_peek(rest, &size, &span, NULL), OK);
			assert_int_equal(span.width_s, widths[i]);
			assert_true(span.start_s >= MAX(last_s, START_S + 300));
			last_s = span.start_s;
			rest = str_from(rest.p + size, rest.len - size);
		}
		assert_in_range(n, 900 / widths[i], 1000 / widths[i]);
		buf_fini(&records);
	}
	assert_int_equal(slots_give(NULL, SIGNAL_TEN_S, 0, 0, NULL), 0);
	/* All is there but the last moments, and what was before. */
	for (size_t i = 0; i < ARRAY_LEN(widths); i++) {
		assert_in_range(slots_lack_s(w->slots, widths[i],
				    START_S + 300, START_S + 1300),
		    0, 150);
		assert_in_range(slots_lack_s(w->slots, widths[i],
				    START_S - 5000, START_S + 1300),
		    5000, 5150);
	}
	assert_int_equal(slots_lack_s(NULL, SIGNAL_TEN_S, 10, 30), 20);
	assert_int_equal(slots_lack_s(NULL, SIGNAL_TEN_S, INT64_MIN, 30), 30);
}

#define CASE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(who_was_killed_knows_what_it_heard),
		CASE(half_a_record_is_cut_off),
		CASE(closed_slots_are_given_by_their_width),
		CASE(the_oldest_files_make_room),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
