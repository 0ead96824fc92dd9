/* The spool: events on disk, until a collector has taken them.
 *
 *	FOLDER/NUMBER-OFFSET	a segment: lines, of which those before the
 *				offset were taken
 *
 * A line is `SUM EVENT`: the beginning of the event's SHA-256, and the event as JSON.
 * So a line that was cut off, or that a disk has changed, is passed over, and what
 * stands behind it is still good. Files are appended to and never synced: what the
 * machine itself loses are the last seconds before it went down.
 *
 * Segments are removed whole: when all of one was taken, and the oldest first where
 * there is no more room. One thread at a time. */
#pragma once

#include "base/base.h"

enum {
	SPOOL_SUM = 16, /* digits before an event */
	SPOOL_PARTS = 8, /* segments that a full spool has, at least */
	SPOOL_SEGMENT_MAX = 8 << 20, /* bytes; another begins then */
	SPOOL_SEGMENTS_MAX = 1024,
};

struct spool;

/* Takes over what is in the folder, which is made where there is none. `max` bytes are
 * kept. */
MUST_CHECK enum err spool_open(const char *dir, uint64_t max, struct spool **ret,
    struct diag *diag);
void spool_close(struct spool *spool); /* NULL is fine; all stays on disk */

/* Appends events, a line each: "EVENT\n". Where they cannot be written they are lost. */
MUST_CHECK enum err spool_add(struct spool *spool, struct str events,
    struct diag *diag);
/* Appends the oldest events, with a comma between them: as many as have `max` bytes, and
 * one in any case. 0 where there is none. */
size_t spool_peek(struct spool *spool, size_t max, struct buf *ret);
/* Those that spool_peek gave last were taken: they are never given again. */
void spool_take(struct spool *spool);

/* Bytes that wait on disk. */
uint64_t spool_bytes(const struct spool *spool);
/* Events that were lost since it was opened: without room, or damaged. */
uint64_t spool_lost(const struct spool *spool);

/* Takes the next line off the text. False where what is left is no whole line; an event
 * that is damaged is empty. */
bool spool_line(struct str *text, struct str *ret_event);
/* How many lines the text has. */
uint64_t spool_count(struct str text);
