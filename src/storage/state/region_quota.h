/* Per-region quotas on the rows and bytes of the replicated state.
 *
 * The leader checks them before it proposes a command, so they do not change how an entry
 * is applied. A command that is in flight holds a reservation, which counts like stored
 * rows. Not thread-safe. */
#pragma once

#include <sys/queue.h>

#include "storage/state/state.h"

/* A blob whose upload has started, and to which no row refers yet. */
struct pending_upload {
	char region[STATE_NAME_MAX + 1], sha256[SHA256_HEX_SIZE];
	char space[STATE_NAME_MAX + 1]; /* empty for the region's own blob */
	uint64_t size;
	int64_t started_ns; /* monotonic */
	bool idle; /* no chunk has arrived recently */
};

/* What a proposed command will add. Zero-initialize it. */
struct quota_reservation {
	LIST_ENTRY(quota_reservation) link;
	bool held;
	char region[STATE_NAME_MAX + 1];
	char space[STATE_NAME_MAX + 1]; /* empty unless it counts toward a namespace's share */
	enum state_table table;
	uint64_t rows, bytes;
};

/* Zero-initialize it. The state does not record the region of an upload, so this does. */
struct region_quota {
	struct pending_upload uploads[4 * STATE_UPLOADS_MAX];
	size_t n_uploads;
	LIST_HEAD(, quota_reservation) reservations;
	/* The last region that had too few bytes left, or REGION/NAMESPACE that had too few
	 * bytes or rows. The caller may clear it. */
	char out_of_space[2 * (STATE_NAME_MAX + 1)];
};

/* Returns ERR_LIMIT if `command` would take its region, or the namespace that it acts for,
 * above its fair_share() of a table or of `capacity` bytes, or ERR_BUSY if the region has too
 * many uploads. `arena` is scratch space. Otherwise `reservation` counts until it is released,
 * and must not move. */
[[nodiscard]] enum err region_quota_check(struct region_quota *quota, struct state_view *view,
    const struct state_command *command, uint64_t capacity, struct arena *arena,
    struct quota_reservation *reservation, struct diag *diag);

/* Receives a quota that allows no further row. `region` is "*" for a limit of the whole
 * cluster, and `label` is a static plural such as "targets". */
typedef void quota_reached_fn(void *data, struct str region, const char *label, uint64_t quota);

/* Calls `fn` for each reached quota of rows. `regions` is the result of state_regions(), and
 * `arena` is scratch space. Returns the number of rows that it had to read. */
uint64_t region_quota_find_reached(struct state_view *view, struct value regions,
    struct arena *arena, quota_reached_fn *fn, void *data);

/* Ends a reservation, if it is held, once its command has been applied or has failed. */
void quota_reservation_release(struct quota_reservation *reservation);
