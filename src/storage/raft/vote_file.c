/* The file `vote`: "term N", "vote N" and a checksum.
 *
 * raft_uv alternates between `metadata1` and `metadata2`, each with four
 * little-endian 64-bit numbers: format (1), version (odd in the first file),
 * term and vote. A bit flip there could disrupt the cluster's term or allow a
 * double vote, so `vote` is authoritative and those files are rebuilt from it. */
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
	buf_printf(&lines, "term %" PRIu64 "\nvote %" PRIu64 "\n", vote->term, vote->voted_for);
	e = checksum_file_save(path, &lines, diag);
	buf_fini(&lines);
	return e;
}

/* raft_uv's metadata files */

struct metadata {
	uint64_t numbers[NUMBERS]; /* format, version, term, vote */
};

/* Reads a metadata file. The result is zero if it is missing or has another format. */
static void
metadata_read(const char *dir, const char *name, struct metadata *ret)
{
	struct buf bytes = { 0 };
	char path[600];

	*ret = (struct metadata){ { 0 } };
	file_path(dir, name, path);
	if (file_read(path, CHECKSUM_FILE_MAX, &bytes, NULL) == OK && bytes.len >= METADATA_SIZE)
		for (size_t i = 0; i < METADATA_SIZE; i++)
			ret->numbers[i / 8] |= (uint64_t)(unsigned char)bytes.data[i]
			    << 8 * (i % 8);
	buf_fini(&bytes);
	if (ret->numbers[0] != METADATA_FORMAT)
		*ret = (struct metadata){ { 0 } };
}

static enum err
metadata_write(const char *dir, const struct vote *vote, struct diag *diag)
{
	const uint64_t numbers[NUMBERS] = { METADATA_FORMAT, 1, vote->term, vote->voted_for };
	char bytes[METADATA_SIZE], path[600];
	enum err e;

	for (size_t i = 0; i < METADATA_SIZE; i++)
		bytes[i] = (char)(numbers[i / 8] >> 8 * (i % 8));
	file_path(dir, "metadata1", path);
	e = file_write_atomic(path, bytes, sizeof(bytes), diag);
	if (e != OK)
		return e;
	/* After a crash here, metadata2 is still the newer file and the repair
	 * is repeated. */
	file_path(dir, "metadata2", path);
	if (unlink(path) != 0 && errno != ENOENT)
		return err_errno(diag, path);
	return file_sync_dir(dir, diag);
}

/* Gets the vote that raft_uv would load. Returns false if there is none. */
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

/* Reconciliation */

static enum err
vote_read(const char *dir, struct vote *ret, struct diag *diag)
{
	struct buf lines = { 0 };
	char path[600];
	enum err e;

	file_path(dir, "vote", path);
	e = file_read(path, CHECKSUM_FILE_MAX, &lines, diag);
	if (e != OK || !checksum_file_verify(&lines) ||
	    sscanf(buf_cstr(&lines), "term %" SCNu64 " vote %" SCNu64, &ret->term,
		&ret->voted_for) != 2)
		e = err_set(diag, ERR_CORRUPT,
		    "%s is %s, so this member's last vote is unknown. " MEMBER_REJOIN_HINT, path,
		    e == OK ? "damaged" : "gone");
	buf_fini(&lines);
	return e;
}

enum err
vote_open(const char *dir, struct vote *ret_vote, bool *ret_repaired, struct diag *diag)
{
	struct vote vote = { 0 }, uv_vote;
	bool found = metadata_newest(dir, &uv_vote);
	enum err e = vote_read(dir, &vote, diag);

	if (e != OK)
		return e;
	*ret_repaired = !found || uv_vote.term != vote.term || uv_vote.voted_for != vote.voted_for;
	*ret_vote = vote;
	return *ret_repaired ? metadata_write(dir, &vote, diag) : OK;
}
