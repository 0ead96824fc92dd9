/* Reads and writes the scale subresource. */
#pragma once

#include "agent/kubernetes/internal.h"

/* Keeps `entry->scale` current. Returns OK if it describes the object `uid`, ERR_BUSY
 * before that, or the error of the last read. */
[[nodiscard]] enum err scale_refresh(struct workload_entry *entry, const char *uid,
    struct diag *diag);

/* Copies `write`, and records the uid and the size that it must find unchanged. */
void scale_init_write(struct workload_entry *entry, const struct workload_write *write);

/* Sends the entry's write. Its `done` follows in a later loop iteration, unless this fails. */
[[nodiscard]] enum err scale_send_patch(struct workload_entry *entry, struct diag *diag);

/* Returns true if the entry's write is still allowed, and the workload is as it was when the
 * write began. */
bool scale_is_current(const struct workload_entry *entry);

/* Writes the size if `e` is OK, and otherwise ends the write. The entry may be freed. */
void scale_on_prepared(struct workload_entry *entry, enum err e, const char *error);

/* Cancels the entry's requests without callbacks, and frees their state. */
void scale_fini(struct workload_entry *entry);
