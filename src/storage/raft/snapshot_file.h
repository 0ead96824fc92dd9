/* Raft snapshots as compressed, checksummed files with the name snapshot-INDEX.
 *
 * A file counts only once the log names it (log_db.h). Any thread may call these functions. */
#pragma once

#include "base/base.h"
#include "storage/raft/libraft.h"

/* Appends the content of the file for `snapshot`, which must have one buffer. */
void snapshot_encode(const struct raft_snapshot *snapshot, struct buf *out);
/* Decodes the content of a file. Returns NULL if it is damaged. */
struct raft_snapshot *snapshot_decode(struct str bytes);
/* Frees a decoded snapshot, unless libraft has taken it. Accepts NULL. */
void snapshot_free(struct raft_snapshot *snapshot);

/* Writes the file, and syncs it and `dir`. */
[[nodiscard]] enum err snapshot_file_write(const char *dir, const struct raft_snapshot *snapshot,
    struct diag *diag);
/* Reads and decodes the snapshot at `index`. Returns ERR_CORRUPT if its file is damaged or
 * missing. */
[[nodiscard]] enum err snapshot_file_read(const char *dir, raft_index index,
    struct raft_snapshot **ret_snapshot, struct diag *diag);
/* Removes the file of the snapshot at `index`, if there is one. */
[[nodiscard]] enum err snapshot_file_remove(const char *dir, raft_index index, struct diag *diag);
/* Removes all snapshot files but the one at `index`, including partly written ones. */
[[nodiscard]] enum err snapshot_file_remove_others(const char *dir, raft_index index,
    struct diag *diag);
