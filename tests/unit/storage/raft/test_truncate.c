/* Tests recovery from interrupted log truncations, and a complete one with raft_uv. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "storage/raft/truncate.h"
#include "storage/raft/disk.h"
#include "storage/raft/log_verify.h"
#include "unit/harness.h"

static char dir[64];

static int
setup(void **state)
{
	UNUSED(state);
	strcpy(dir, "/tmp/cut_XXXXXX");
	return mkdtemp(dir) == NULL ? -1 : 0;
}

static int
teardown(void **state)
{
	UNUSED(state);
	return file_remove_tree(dir, NULL) == OK ? 0 : -1;
}

TEST_FIXTURE(setup, teardown);

static bool
file_is_present(const char *name)
{
	char path[128];

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	return access(path, F_OK) == 0;
}

/* Names are FIRST-LAST with 16 digits each, or open-N. */
static void
put_files(const unsigned ranges[][2], size_t n)
{
	char path[128];

	for (size_t i = 0; i < n; i++) {
		snprintf(path, sizeof(path), "%s/%016u-%016u", dir, ranges[i][0], ranges[i][1]);
		assert_int_equal(file_write_atomic(path, "x", 1, NULL), OK);
	}
	snprintf(path, sizeof(path), "%s/open-1", dir);
	assert_int_equal(file_write_atomic(path, "x", 1, NULL), OK);
}

/* Checks the last indexes of the remaining segments, in order. */
static void
expect_lasts(const unsigned lasts[], size_t n)
{
	struct scan_segments all = { 0 };

	assert_int_equal(scan_list(dir, &all, NULL), OK);
	assert_int_equal(all.n, n + 1);
	for (size_t i = 0; i < n; i++)
		assert_int_equal(all.items[i].last, lasts[i]);
	assert_true(all.items[n].is_open);
	vec_fini(&all);
	assert_false(file_is_present("cut"));
}

#define PUT(...) \
	put_files((const unsigned[][2]){ __VA_ARGS__ }, \
	    ARRAY_LEN(((const unsigned[][2]){ __VA_ARGS__ })))
#define EXPECT(...) \
	expect_lasts((const unsigned[]){ __VA_ARGS__ }, \
	    ARRAY_LEN(((const unsigned[]){ __VA_ARGS__ })))

TEST(new_segment_is_deleted_if_original_exists)
{
	PUT({ 1, 10 }, { 11, 14 }, { 11, 20 }, { 21, 30 });
	assert_int_equal(truncation_begin(dir, 15, NULL), OK);
	assert_int_equal(truncation_recover(dir, NULL), OK);
	EXPECT(10, 20, 30);
}

TEST(segments_after_gap_are_deleted)
{
	PUT({ 1, 10 }, { 11, 14 }, { 21, 30 }, { 31, 40 });
	assert_int_equal(truncation_begin(dir, 15, NULL), OK);
	assert_int_equal(truncation_recover(dir, NULL), OK);
	EXPECT(10, 14);
}

TEST(truncation_at_segment_boundary_is_clean)
{
	PUT({ 1, 10 }, { 21, 30 });
	assert_int_equal(truncation_begin(dir, 11, NULL), OK);
	assert_int_equal(truncation_recover(dir, NULL), OK);
	EXPECT(10);
}

TEST(appends_after_truncation_are_kept)
{
	PUT({ 1, 10 }, { 11, 14 }, { 15, 30 }, { 31, 40 });
	assert_int_equal(truncation_begin(dir, 15, NULL), OK);
	assert_int_equal(truncation_recover(dir, NULL), OK);
	EXPECT(10, 14, 30, 40);
}

/* A missing segment is corruption, which other checks report. */
TEST(nothing_is_deleted_without_intent_file)
{
	PUT({ 1, 10 }, { 11, 14 }, { 11, 20 }, { 31, 40 });
	assert_int_equal(truncation_recover(dir, NULL), OK);
	EXPECT(10, 14, 20, 40);
}

/* With raft_uv */

static bool written;

static void
on_written(struct raft_io_append *req, int status)
{
	UNUSED(req);
	assert_int_equal(status, 0);
	written = true;
}

static void
write_entries(struct disk *disk, uv_loop_t *loop, unsigned n)
{
	struct raft_io_append req;
	struct raft_entry entries[8] = { 0 };

	for (unsigned i = 0; i < n; i++) {
		entries[i].term = 1;
		entries[i].type = RAFT_COMMAND;
		entries[i].buf.len = 8;
		entries[i].buf.base = raft_calloc(1, 8);
	}
	written = false;
	assert_int_equal(disk->io.append(&disk->io, &req, entries, n, on_written), 0);
	while (!written)
		uv_run(loop, UV_RUN_ONCE);
	for (unsigned i = 0; i < n; i++)
		raft_free(entries[i].buf.base);
}

static void
on_closed(struct raft_io *io)
{
	UNUSED(io);
}

TEST(intent_file_lasts_until_next_append)
{
	const struct vote vote = { .term = 1 };
	struct raft_snapshot *snapshot;
	struct raft_entry *entries;
	struct disk disk;
	uv_loop_t loop;
	raft_term term;
	raft_id voted_for;
	raft_index start;
	size_t n;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(disk_init(&disk, &loop, dir, &vote, NULL), OK);
	assert_int_equal(disk.io.init(&disk.io, 1, "a"), 0);
	assert_int_equal(disk.io.load(&disk.io, &term, &voted_for, &snapshot, &start, &entries, &n),
	    0);
	write_entries(&disk, &loop, 5);
	assert_false(file_is_present("cut"));
	assert_int_equal(disk.io.truncate(&disk.io, 3), 0);
	assert_true(file_is_present("cut"));
	write_entries(&disk, &loop, 2);
	assert_false(file_is_present("cut"));
	disk.io.close(&disk.io, on_closed);
	uv_run(&loop, UV_RUN_DEFAULT);
	disk_fini(&disk);
	assert_int_equal(uv_loop_close(&loop), 0);
}
