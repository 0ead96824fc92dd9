/* Checksummed on-disk records of the state cache, and the data directory lock. */
#pragma once

#include "api/wire/wire.h"

#define STATE_RECORD(FIELD) \
	FIELD(cluster, STR, REQUIRED, "cluster ID in hexadecimal") \
	FIELD(timeline, U64, REQUIRED, "timeline of the state") \
	FIELD(revision, U64, REQUIRED, "last applied revision") \
	FIELD(previous, U64, REQUIRED, "revision of the previous record; 0 in the first") \
	FIELD(summary, BOOL, REQUIRED, "the rows are from the summary feed") \
	FIELD(lossy, BOOL, REQUIRED, "the file omits some of that feed's changes") \
	FIELD(rows, LIST, REQUIRED, "rows, encoded as changes")
WIRE_STRUCT(state_record, STATE_RECORD)

/* Appends a record. */
void state_file_encode(const struct state_record *record, struct buf *file);

/* Decodes the record at the start of `rest` into `arena`, and removes it from `rest`. The
 * result refers to those bytes. Returns false if its checksum, format version or structure
 * is wrong. The caller validates the rows. */
bool state_file_decode(struct str *rest, struct arena *arena, struct state_record *ret);

/* Locks `dir` with flock(2), because two agents would delete each other's files.
 * Closing `*ret_fd` releases the lock. Returns ERR_BUSY if the lock is held. */
[[nodiscard]] enum err state_file_lock(const char *dir, int *ret_fd, struct diag *diag);
