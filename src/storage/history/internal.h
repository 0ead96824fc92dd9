/* Internal interfaces of the decision history: record encoding, compression and
 * segments. */
#pragma once

#include <pthread.h>

#include "storage/history/history.h"

enum {
	BATCH_HEADER = 16,
	BATCH_BYTES =
	    1 << 20, /* buffered bytes that trigger a write */
	CHAPTER_BYTES = 8 << 20, /* size at which a segment is rotated */
	CHAPTER_S = 6 * 3600, /* age at which a segment is rotated */
	CHAPTER_MAX = CHAPTER_BYTES + 2 * (BATCH_BYTES + HISTORY_BODY_MAX),
	CHAPTER_NAMES_MAX = 4096, /* blob references tracked per segment */
	FRAME_BYTES = 512 << 10, /* uncompressed bytes per zstd frame */
	HISTORY_PATH_MAX = 4200,
};

/* Encoding (record.c) */

/* Reader of big-endian data. After a read past the end, `bad` is set and all
 * reads return zero or empty. */
struct piece {
	const char *p, *end;
	bool bad;
};

/* Returns a reader over `bytes`. */
struct piece piece_of(struct str bytes);

/* Read a number or `n` raw bytes. */
uint32_t piece_u32(struct piece *reader);
uint64_t piece_u64(struct piece *reader);
struct str piece_bytes(struct piece *reader, size_t n);
/* Reads a length-prefixed string of at most `max` bytes. */
struct str piece_text(struct piece *reader, size_t max);

/* Appends a length-prefixed string. */
void text_put(struct str text, struct buf *out);

/* Appends an encoded record. */
void record_put(const struct history_record *record, struct buf *out);
/* Decodes the next record and advances `bytes`. Returns false at the end or if
 * it is malformed. */
bool record_take(struct str *bytes, struct history_record *ret);

/* Appends encoded records as one checksummed batch. */
void batch_put(struct str records, struct buf *out);
/* Verifies the next batch and advances `bytes`. Returns false if it is
 * incomplete or corrupt. */
bool batch_take(struct str *bytes, struct str *ret_records);

/* Compression (compress.c) */

/* Appends `bytes` as one zstd frame. */
void pack_add(struct str bytes, struct buf *out);
/* Decompresses a frame, appending exactly `size` bytes. Returns ERR_CORRUPT on
 * failure. */
MUST_CHECK enum err pack_undo(struct str compressed, size_t size, struct buf *out,
    struct diag *diag);

/* Segments (segment.c) */

struct chapter {
	struct history_record first, last; /* without their strings */
	uint64_t records;
	unsigned kinds; /* mask of the kinds present */
	uint64_t bytes; /* file size */
	bool packed;
	struct map names; /* digests of referenced blobs; owns its keys */
};

/* The records of a segment, loaded into memory. */
struct loaded {
	struct buf bytes;
	VEC(struct history_record) records; /* borrowed from `bytes` */
};

/* Frees the records and their bytes. */
void loaded_fini(struct loaded *loaded);

/* Adds a record to the segment's summary. */
void chapter_note(struct chapter *segment, const struct history_record *record);
/* Merges the summary `more`, which covers later records, into `segment`, and
 * empties it. */
void chapter_join(struct chapter *segment, struct chapter *more);

/* Frees and resets a summary. */
void chapter_fini(struct chapter *segment);

/* Parses the valid batches of an uncompressed segment and returns their length.
 * The records borrow from `file`. */
size_t chapter_scan(struct str file, struct loaded *ret);
/* Builds a compressed segment file. Sorts the loaded records by key. */
void chapter_pack(const struct chapter *segment, struct loaded *loaded,
    struct buf *ret_file);
/* Reads the summary of a compressed segment. Returns ERR_CORRUPT on failure. */
MUST_CHECK enum err chapter_peek(struct str file, struct chapter *ret,
    struct diag *diag);
/* Decompresses the frames that may match `query` and sorts their records by
 * number. Returns ERR_CORRUPT on failure. */
MUST_CHECK enum err chapter_unpack(struct str file,
    const struct history_query *query, struct loaded *ret, struct diag *diag);

/* History (history.c) */

struct named {
	uint64_t bytes; /* file size; 0 = unavailable */
	bool fresh; /* its first reference may not be written yet */
	char digest[SHA256_HEX_SIZE];
};

struct history {
	char *dir;
	struct history_options options;
	/* Used only by the appending thread. */
	struct history_record last;
	struct buf waiting;
	struct chapter written; /* summary of the buffered records */
	int fd; /* active segment; -1 = none */
	pthread_mutex_t keeping; /* serializes blob writes; acquired before `lock` */
	pthread_mutex_t lock; /* protects the fields below */
	VEC(struct chapter *) chapters; /* oldest first */
	struct map named; /* digest to struct history_blob */
	uint64_t damaged;
};

/* Formats the path of a segment. */
void history_path(const struct history *history, uint64_t number, bool compressed,
    char path[HISTORY_PATH_MAX]);

/* Formats the path of a blob. */
void history_named_path(const struct history *history, const char *digest,
    char path[HISTORY_PATH_MAX]);
