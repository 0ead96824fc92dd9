/* "term N", "vote N" and their sum, in the file `vote`.
 *
 * raft_uv keeps `metadata1` and `metadata2`, written in turns: four numbers of
 * 8 bytes, little-endian: its format (1), a version that grows (odd in the
 * first file), term, vote. A bit that flips there drags everybody into a term
 * that nobody was elected in, or lets a member vote twice. So what we wrote
 * counts, and theirs is made from it. */
#include "storage/raft/vote_file.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "storage/raft/checksum_file.h"
#include "storage/raft/member_file.h"

enum { NUMBERS = 4, METADATA_SIZE = 8 * NUMBERS, METADATA_FORMAT = 1 };

static void
file_path(const char *dir, const char *name, char out[600])
{
	snprintf(out, 600, "%s/%s", dir, name);
}

enum err
vote_save(const char *dir, const struct vote *vote, struct diag *diag)
{
	struct buf lines = { 0 };
	char path[600];
	enum err e;

	file_path(dir, "vote", path);
	buf_printf(&lines, "term %" PRIu64 "\nvote %" PRIu64 "\n", vote->term,
	    vote->voted_for);
	e = lines_save(path, &lines, diag);
	buf_fini(&lines);
	return e;
}

/* -- raft_uv's files ------------------------------------------------------ */

struct metadata {
	uint64_t numbers[NUMBERS]; /* format, version, term, vote */
};

/* All zero where there is no such file, or not of its format. */
static void
metadata_read(const char *dir, const char *name, struct metadata *ret)
{
	struct buf bytes = { 0 };
	char path[600];

	*ret = (struct metadata){ { 0 } };
	file_path(dir, name, path);
	if (file_read(path, LINES_FILE_MAX, &bytes, NULL) == OK &&
	    bytes.len >= METADATA_SIZE)
		for (size_t i = 0; i < METADATA_SIZE; i++)
			ret->numbers[i / 8] |= (uint64_t)(unsigned char)
			    bytes.data[i] << 8 * (i % 8);
	buf_fini(&bytes);
	if (ret->numbers[0] != METADATA_FORMAT)
		*ret = (struct metadata){ { 0 } };
}

static enum err
metadata_write(const char *dir, const struct vote *vote, struct diag *diag)
{
	const uint64_t numbers[NUMBERS] = { METADATA_FORMAT, 1, vote->term,
		vote->voted_for };
	char bytes[METADATA_SIZE], path[600];
	enum err e;

	for (size_t i = 0; i < METADATA_SIZE; i++)
		bytes[i] = (char)(numbers[i / 8] >> 8 * (i % 8));
	file_path(dir, "metadata1", path);
	e = file_write_atomic(path, bytes, sizeof(bytes), diag);
	if (e != OK)
		return e;
	/* After a crash here it would be the newer one, and all of this is
	 * done again. */
	file_path(dir, "metadata2", path);
	if (unlink(path) != 0 && errno != ENOENT)
		return err_errno(diag, path);
	return file_sync_dir(dir, diag);
}

/* What raft_uv would go on with; false where it would not find anything. */
static bool
metadata_newest(const char *dir, struct vote *ret)
{
	struct metadata a, b;

	metadata_read(dir, "metadata1", &a);
	metadata_read(dir, "metadata2", &b);
	if (b.numbers[1] > a.numbers[1])
		a = b;
	*ret = (struct vote){ a.numbers[2], a.numbers[3] };
	return a.numbers[1] != 0;
}

/* -- both ----------------------------------------------------------------- */

static enum err
vote_read(const char *dir, struct vote *ret, struct diag *diag)
{
	struct buf lines = { 0 };
	char path[600];
	enum err e;

	file_path(dir, "vote", path);
	e = file_read(path, LINES_FILE_MAX, &lines, diag);
	if (e != OK || !lines_check(&lines) || sscanf(buf_cstr(&lines),
		"term %" SCNu64 " vote %" SCNu64, &ret->term,
		&ret->voted_for) != 2)
		e = err_set(diag, ERR_CORRUPT, "%s is %s, and with it this "
		    "member's last vote. " MEMBER_ANEW, path,
		    e == OK ? "damaged" : "gone");
	buf_fini(&lines);
	return e;
}

enum err
vote_open(const char *dir, bool old, struct vote *ret_vote, bool *ret_mended,
    struct diag *diag)
{
	struct vote vote = { 0 }, theirs;
	bool there = metadata_newest(dir, &theirs);
	char path[600];
	enum err e = OK;

	file_path(dir, "vote", path);
	if (old && there && access(path, F_OK) != 0)
		e = vote_save(dir, &theirs, diag);
	if (e == OK)
		e = vote_read(dir, &vote, diag);
	if (e != OK)
		return e;
	*ret_mended = !there || theirs.term != vote.term ||
	    theirs.voted_for != vote.voted_for;
	*ret_vote = vote;
	return *ret_mended ? metadata_write(dir, &vote, diag) : OK;
}
