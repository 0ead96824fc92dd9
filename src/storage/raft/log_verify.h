/* A read-only look at raft_uv's segment files before the member may vote. */
#pragma once

#include <limits.h>
#include <stdint.h>

#include "base/base.h"

enum { SCAN_FILE_MAX = 512 << 20 };

struct scan_segment {
	char name[NAME_MAX + 1];
	bool is_open;
	uint64_t first, last; /* of a closed one; `first` orders open ones */
};

struct scan_segments {
	struct scan_segment *items;
	size_t n, cap;
};

/* The closed ones by their first and last entry, then the open ones. The caller calls
 * vec_fini. */
MUST_CHECK enum err scan_list(const char *dir, struct scan_segments *ret,
    struct diag *diag);

/* ERR_CORRUPT where the log in `dir` is damaged in a way that raft_uv would
 * take for an unfinished write and cut off in silence; `diag` says where and
 * what to do. */
MUST_CHECK enum err scan_log(const char *dir, struct diag *diag);
/* The path of the newest snapshot, which raft_uv should load, also where only half
 * of it is there: it has a second file, .meta. Empty where there is none. */
void scan_snapshot(const char *dir, char out[PATH_MAX]);
