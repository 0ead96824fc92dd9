/* Tests that term and vote survive damage to raft_uv's metadata files. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "storage/raft/vote_file.h"
#include "unit/harness.h"

static char dir[64];

static int
setup(void **state)
{
	UNUSED(state);
	strcpy(dir, "/tmp/vote_XXXXXX");
	return mkdtemp(dir) == NULL ? -1 : 0;
}

static int
teardown(void **state)
{
	UNUSED(state);
	return file_remove_tree(dir, NULL) == OK ? 0 : -1;
}

TEST_FIXTURE(setup, teardown);

/* Writes a metadata file in raft_uv's format. */
static void
write_metadata(int file, unsigned char version, unsigned char term, unsigned char vote)
{
	char bytes[32] = { 1 }, path[100];

	bytes[8] = (char)version;
	bytes[16] = (char)term;
	bytes[24] = (char)vote;
	snprintf(path, sizeof(path), "%s/metadata%d", dir, file);
	assert_int_equal(file_write_atomic(path, bytes, sizeof(bytes), NULL), OK);
}

static void
expect(uint64_t term, uint64_t voted_for, bool mended)
{
	struct vote vote;
	bool was_mended;

	assert_int_equal(vote_open(dir, &vote, &was_mended, NULL), OK);
	assert_int_equal(vote.term, term);
	assert_int_equal(vote.voted_for, voted_for);
	assert_int_equal(was_mended, mended);
}

TEST(vote_file_overrides_metadata)
{
	const struct vote vote = { 9, 2 };

	assert_int_equal(vote_save(dir, &vote, NULL), OK);
	write_metadata(1, 5, 9, 2);
	write_metadata(2, 4, 9, 0);
	expect(9, 2, false);
	/* Flip a bit of the term; then one of the version, so that the older
	 * vote appears newer; then delete both files. */
	write_metadata(1, 5, 73, 2);
	expect(9, 2, true);
	expect(9, 2, false);
	write_metadata(2, 2, 9, 0);
	expect(9, 2, true);
	expect(9, 2, false);
}

TEST(damaged_vote_file_is_reported)
{
	const struct vote vote = { 9, 2 };
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	struct vote read;
	char path[100];
	bool mended;

	write_metadata(1, 5, 9, 2);
	assert_int_equal(vote_open(dir, &read, &mended, &diag), ERR_CORRUPT);
	assert_non_null(strstr(diag.text, "/vote is gone"));
	assert_int_equal(vote_save(dir, &vote, NULL), OK);
	snprintf(path, sizeof(path), "%s/vote", dir);
	assert_int_equal(file_read(path, 4096, &bytes, NULL), OK);
	bytes.data[5] ^= 1;
	assert_int_equal(file_write_atomic(path, bytes.data, bytes.len, NULL), OK);
	buf_fini(&bytes);
	assert_int_equal(vote_open(dir, &read, &mended, &diag), ERR_CORRUPT);
	assert_non_null(strstr(diag.text, "/vote is damaged"));
	assert_non_null(strstr(diag.text, "regentd rejoin"));
}
