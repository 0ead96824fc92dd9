/* Disk-backed FIFO queue of decision log events that await upload.
 *
 * A segment file is named NUMBER-OFFSET, where the lines before the offset are
 * acknowledged. A line is `CHECKSUM EVENT`, with a prefix of the event's
 * SHA-256, so a torn or corrupt line is skipped without affecting later ones.
 * Files are never synced: a machine crash can lose the last seconds.
 *
 * A segment is deleted once it is fully acknowledged, or oldest first when the
 * spool is full. Not thread-safe. */
#pragma once

#include "base/base.h"

enum {
	SPOOL_SUM = 16, /* Hexadecimal digits of the checksum. */
	SPOOL_PARTS = 8, /* Minimum segments in a full spool. */
	SPOOL_SEGMENT_MAX = 8 << 20, /* Bytes after which a new segment starts. */
	SPOOL_SEGMENTS_MAX = 1024,
};

struct spool;

/* Opens or creates a spool of at most `max` bytes in `dir`. Returns ERR_BUSY if
 * another process has locked it. */
[[nodiscard]] enum err spool_open(const char *dir, uint64_t max, struct spool **ret,
    struct diag *diag);

/* Closes the spool, which may be NULL. Its files stay on disk. */
void spool_close(struct spool *spool);

/* Appends newline-terminated events. On error they are counted as lost. */
[[nodiscard]] enum err spool_add(struct spool *spool, struct str events, struct diag *diag);
/* Appends the oldest events to `ret`, separated by commas, up to `max` bytes
 * but at least one. Returns their number, or 0 if there are none. */
size_t spool_peek(struct spool *spool, size_t max, struct buf *ret);
/* Acknowledges the events of the last spool_peek(), removing them from the queue. */
void spool_ack(struct spool *spool);

/* Returns the unacknowledged bytes. */
uint64_t spool_bytes(const struct spool *spool);
/* Returns the number of events dropped or found corrupt since the spool was opened. */
uint64_t spool_lost(const struct spool *spool);

/* Consumes one line of `text`. Returns false if no complete line remains. A
 * corrupt line yields an empty event. */
bool spool_line(struct str *text, struct str *ret_event);
/* Returns the number of lines in `text`. */
uint64_t spool_count(struct str text);
