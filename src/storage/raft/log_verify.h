/* Read-only integrity check of raft_uv's log segments and snapshot, run before
 * the member may vote. */
#pragma once

#include <limits.h>
#include <stdint.h>

#include "base/base.h"

enum { SCAN_FILE_MAX = 512 << 20 };

struct scan_segment {
	char name[NAME_MAX + 1];
	bool is_open;
	uint64_t first, last; /* entry range if closed; `first` orders open ones */
};

struct scan_segments {
	struct scan_segment *items;
	size_t n, cap;
};

/* Lists the closed segments by entry range, then the open ones. The caller
 * calls vec_fini(). */
MUST_CHECK enum err scan_list(const char *dir, struct scan_segments *ret, struct diag *diag);

/* Returns ERR_CORRUPT if the log in `dir` has damage that raft_uv would mistake
 * for a torn write and silently truncate. */
MUST_CHECK enum err scan_log(const char *dir, struct diag *diag);
/* Gets the path of the newest snapshot, even if its data or .meta file is
 * missing, or "" if there is none. */
void scan_snapshot(const char *dir, char out[PATH_MAX]);
