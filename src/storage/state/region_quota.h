/* Per-region quotas on the rows and bytes of the replicated state.
 *
 * The leader checks them before it proposes a command, so they do not change how an entry
 * is applied. Commands that are in flight together can exceed a quota by their own size.
 * Not thread-safe. */
#pragma once

#include "storage/state/state.h"

/* A blob whose upload has started, and to which no row refers yet. */
struct pending_upload {
	char region[STATE_NAME_MAX + 1], sha256[SHA256_HEX_SIZE];
	uint64_t size;
	int64_t started_ns; /* monotonic */
	bool idle; /* no chunk has arrived recently */
};

/* Zero-initialize it. The state does not record the region of an upload, so this does. */
struct region_quota {
	struct pending_upload uploads[4 * STATE_UPLOADS_MAX];
	size_t n_uploads;
};

/* Returns ERR_LIMIT if `command` would take its region above its fair_share() of a table
 * or of `capacity` bytes, or ERR_BUSY if it has too many uploads. `arena` is scratch space. */
MUST_CHECK enum err region_quota_check(struct region_quota *quota, struct state_view *view,
    const struct state_command *command, uint64_t capacity, struct arena *arena,
    struct diag *diag);
