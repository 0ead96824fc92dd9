/* Reads the inputs of a policy evaluation from a state snapshot: object rows,
 * the active policy and the tick time. All functions are meant for worker
 * threads. */
#pragma once

#include "decision/pipeline/pipeline.h"
#include "decision/policy/policy_cache.h"
#include "storage/state/state.h"

/* Receives one row. The row and the scratch `arena` are valid only during the
 * call. */
typedef void table_scan_fn(void *data, struct value row, struct arena *arena);

/* Calls `fn` for every row of a table in key order, using bounded memory. */
[[nodiscard]] enum err table_scan(struct state_view *view, enum state_table table,
    table_scan_fn *fn, void *data, struct diag *diag);

/* Scans like table_scan(), but only the rows that `query` selects. Reads no further page once `fn`
 * has set `*stop`, which may be NULL. */
[[nodiscard]] enum err table_scan_part(struct state_view *view, enum state_table table,
    struct state_list_query query, const bool *stop, table_scan_fn *fn, void *data,
    struct diag *diag);

/* Reads all rows of `region` ("" for all regions) into an array in `arena`. */
[[nodiscard]] enum err table_read_all(struct state_view *view, enum state_table table,
    struct str region, struct arena *arena, struct value *ret, struct diag *diag);

enum view_disposal { VIEW_KEEP, VIEW_CLOSE };

/* Reads and unpacks the stored bundle with the digest `sha256` into `arena`. Returns ERR_NOTFOUND
 * if it is not stored. With VIEW_CLOSE, it closes `view` before unpacking, and also on failure.
 * Prefer that, because an open view can block the writes of all regions, and unpacking is slow. */
[[nodiscard]] enum err stored_bundle_read(struct state_view *view, enum view_disposal disposal,
    struct str sha256, struct arena *arena, struct bundle *ret, struct diag *diag);

/* Returns a reader of the stored bundles and documents, which borrows `view`. */
struct blob_reader stored_blob_reader(struct state_view *view);

/* Returns the latest tick time that can be evaluated now, and at least one that
 * is after `decided_ns`, the object's last tick. */
int64_t latest_tick_ns(int64_t decided_ns);
