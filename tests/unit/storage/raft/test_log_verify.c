/* Tests corruption detection on log files in raft_uv's format. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "storage/raft/log_verify.h"
#include "unit/harness.h"

enum { OPEN_SIZE = 16384 };

static char dir[64];

static int
setup(void **state)
{
	UNUSED(state);
	strcpy(dir, "/tmp/scan_XXXXXX");
	return mkdtemp(dir) == NULL ? -1 : 0;
}

static int
teardown(void **state)
{
	UNUSED(state);
	return file_remove_tree(dir, NULL) == OK ? 0 : -1;
}

TEST_FIXTURE(setup, teardown);

/* The closed segment that raft_uv writes for the first configuration of one
 * voter with the address "a". */
/* clang-format off */
static const unsigned char first_segment[] = {
	1, 0, 0, 0, 0, 0, 0, 0, 0x7f, 0xf2, 0x04, 0x9b, 0xdf, 0x6c, 0x12, 0x79,
	1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0,
	3, 0, 0, 0, 0x18, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 0,
	0, 1, 0, 0, 0, 0, 0, 0, 0, 0x61, 0, 1, 0xff, 0xff, 0xff, 0x7f,
};
/* clang-format on */
enum { BATCH = sizeof(first_segment) - 8 };

static void
write_file(const char *name, const void *p, size_t len)
{
	char path[128];

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	assert_int_equal(file_write_atomic(path, p, len, NULL), OK);
}

/* Writes an open segment of `n` batches. `bad` is the offset of a byte to flip,
 * or 0. */
static void
write_open(const char *name, unsigned n, size_t bad)
{
	unsigned char *p = mem_zalloc(OPEN_SIZE);

	if (n != 0)
		p[0] = 1;
	for (unsigned i = 0; i < n; i++)
		memcpy(p + 8 + i * BATCH, first_segment + 8, BATCH);
	if (bad != 0)
		p[bad] ^= 0xff;
	write_file(name, p, OPEN_SIZE);
	mem_free(p);
}

static void
expect_damage(const char *file, const char *what)
{
	struct diag diag = { 0 };

	assert_int_equal(scan_log(dir, &diag), ERR_CORRUPT);
	assert_non_null(strstr(diag.text, file));
	assert_non_null(strstr(diag.text, what));
	assert_non_null(strstr(diag.text, "regentd rejoin"));
}

TEST(empty_and_intact_logs_pass)
{
	assert_int_equal(scan_log(dir, NULL), OK);
	write_file("0000000000000001-0000000000000001", first_segment, sizeof(first_segment));
	write_open("open-1", 3, 0);
	write_open("open-2", 0, 0);
	write_file("metadata1", "xx", 2);
	assert_int_equal(scan_log(dir, NULL), OK);
}

TEST(torn_last_write_passes)
{
	write_open("open-1", 3, 8 + 2 * BATCH + 50);
	write_open("open-2", 0, 0);
	assert_int_equal(scan_log(dir, NULL), OK);
}

TEST(valid_batch_after_bad_one_is_corrupt)
{
	write_open("open-1", 3, 8 + 1 * BATCH + 50);
	expect_damage("open-1, byte 64", "followed by valid batches");
}

TEST(corrupt_header_is_detected)
{
	write_open("open-1", 3, 8 + 8); /* the number of entries */
	expect_damage("open-1, byte 8", "followed by valid batches");
}

TEST(valid_batch_in_next_file_is_corrupt)
{
	write_open("open-1", 2, 8 + 1 * BATCH + 50);
	write_open("open-2", 1, 0);
	expect_damage("open-1", "next file");
}

TEST(incomplete_closed_segment_is_corrupt)
{
	unsigned char bytes[sizeof(first_segment)];

	memcpy(bytes, first_segment, sizeof(bytes));
	bytes[50] ^= 1;
	write_file("0000000000000001-0000000000000001", bytes, sizeof(bytes));
	expect_damage("0000000000000001-0000000000000001", "fewer valid entries");
	write_file("0000000000000001-0000000000000001", first_segment, sizeof(first_segment));
	write_file("0000000000000002-0000000000000003", first_segment, sizeof(first_segment));
	expect_damage("0000000000000002-0000000000000003", "fewer valid entries");
}

TEST(unknown_format_is_corrupt)
{
	unsigned char bytes[sizeof(first_segment)];

	memcpy(bytes, first_segment, sizeof(bytes));
	bytes[0] = 2;
	write_file("0000000000000001-0000000000000001", bytes, sizeof(bytes));
	expect_damage("0000000000000001", "format");
}

static void
newest_is(const char *name)
{
	char path[PATH_MAX];

	scan_snapshot(dir, path);
	assert_non_null(strstr(path, name));
	assert_string_equal(path + strlen(path) - strlen(name), name);
}

TEST(newest_snapshot_is_found_by_either_file)
{
	char path[PATH_MAX];

	scan_snapshot(dir, path);
	assert_string_equal(path, "");
	write_file("snapshot-1-512-9", "x", 1);
	write_file("snapshot-1-512-9.meta", "x", 1);
	newest_is("/snapshot-1-512-9");
	write_file("snapshot-1-640-10.meta", "x", 1);
	newest_is("/snapshot-1-640-10");
	write_file("snapshot-2-600-11", "x", 1);
	write_file("snapshot-3-700-12.tmp", "x", 1);
	newest_is("/snapshot-2-600-11");
}

/* An LZ4 frame with two blocks and a trailing checksum. */
TEST(truncated_snapshot_is_corrupt)
{
	static const unsigned char frame[] = { 0x04, 0x22, 0x4d, 0x18, 0x64, 0x40, 0xa7, 3, 0, 0,
		0x80, 'a', 'b', 'c', 2, 0, 0, 0x80, 'd', 'e', 0, 0, 0, 0, 1, 2, 3, 4 };

	for (size_t len = 7; len < sizeof(frame); len++) {
		write_file("snapshot-1-512-9", frame, len);
		expect_damage("snapshot-1-512-9", "is missing");
	}
	write_file("snapshot-1-512-9", frame, sizeof(frame));
	assert_int_equal(scan_log(dir, NULL), OK);
	write_file("snapshot-1-512-9", "another format", 14);
	assert_int_equal(scan_log(dir, NULL), OK);
}
