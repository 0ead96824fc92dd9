/* Intent file and crash recovery for Raft log truncation. */
#include "storage/raft/truncate.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "storage/raft/checksum_file.h"
#include "storage/raft/log_verify.h"

static void
file_path(const char *dir, const char *name, char out[PATH_MAX])
{
	snprintf(out, PATH_MAX, "%s/%s", dir, name);
}

static enum err
remove_file(const char *dir, const char *name, struct diag *diag)
{
	char path[PATH_MAX];

	file_path(dir, name, path);
	return unlink(path) == 0 || errno == ENOENT ? OK : err_errno(diag, path);
}

enum err
truncation_begin(const char *dir, uint64_t index, struct diag *diag)
{
	struct buf lines = { 0 };
	char path[PATH_MAX];
	enum err e;

	file_path(dir, "cut", path);
	buf_printf(&lines, "index %" PRIu64 "\n", index);
	e = checksum_file_save(path, &lines, diag);
	buf_fini(&lines);
	return e;
}

enum err
truncation_end(const char *dir, struct diag *diag)
{
	enum err e = remove_file(dir, "cut", diag);

	return e == OK ? file_sync_dir(dir, diag) : e;
}

/* Returns the index of the recorded truncation, or 0. */
static uint64_t
pending_truncation(const char *dir)
{
	struct buf lines = { 0 };
	char path[PATH_MAX];
	uint64_t index = 0;

	file_path(dir, "cut", path);
	if (file_read(path, CHECKSUM_FILE_MAX, &lines, NULL) != OK ||
	    !checksum_file_verify(&lines) ||
	    sscanf(buf_cstr(&lines), "index %" SCNu64, &index) != 1)
		index = 0;
	buf_fini(&lines);
	return index;
}

/* Of two segments with one first index, the shorter is the new one and may be
 * incomplete, so it is deleted. If the original is already gone, segments after
 * the gap are deleted. */
static enum err
repair_segments(const char *dir, const struct scan_segments *all, uint64_t index, struct diag *diag)
{
	uint64_t next = 0; /* index after the last kept segment; 0 = none */
	bool gap = false;
	enum err e = OK;

	for (size_t i = 0; e == OK && i < all->n; i++) {
		const struct scan_segment *s = &all->items[i];
		bool duplicate = i + 1 < all->n && !all->items[i + 1].is_open &&
		    all->items[i + 1].first == s->first;

		if (s->is_open)
			break;
		gap = gap || (s->first > index && s->first != next);
		if (gap || duplicate)
			e = remove_file(dir, s->name, diag);
		else
			next = s->last + 1;
	}
	return e;
}

enum err
truncation_recover(const char *dir, struct diag *diag)
{
	struct scan_segments all = { 0 };
	uint64_t index = pending_truncation(dir);
	enum err e;

	if (index == 0)
		return OK;
	e = scan_list(dir, &all, diag);
	if (e == OK)
		e = repair_segments(dir, &all, index, diag);
	vec_fini(&all);
	return e == OK ? truncation_end(dir, diag) : e;
}
