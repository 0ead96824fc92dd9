/* Internal interfaces of the decision history: record encoding, compression and
 * segments. */
#pragma once

#include <pthread.h>

#include "storage/history/compress.h"
#include "storage/history/history.h"

enum {
	BATCH_HEADER = 16,
	BATCH_BYTES = 1 << 20, /* buffered bytes that trigger a write */
	BATCH_PREFIX_BYTES = 32 << 10, /* earlier records that serve as a dictionary */
	SEGMENT_ROTATE_BYTES = 8 << 20, /* bytes of records at which a segment is rotated */
	SEGMENT_ROTATE_S = 6 * 3600, /* age at which a segment is rotated */
	SEGMENT_BYTES_MAX = SEGMENT_ROTATE_BYTES + 2 * (BATCH_BYTES + HISTORY_BODY_MAX),
	SEGMENT_ROTATE_BLOBS = 16384, /* referenced blobs at which a segment is rotated */
	SEGMENT_BLOBS_MAX = 3 * SEGMENT_ROTATE_BLOBS, /* blob references tracked per segment */
	DIGEST_BYTES = SHA256_HEX_SIZE - 1,
	FRAME_BYTES = 512 << 10, /* uncompressed bytes per zstd frame */
	HISTORY_PATH_MAX = 4200,
};

/* Encoding (record.c) */

/* Reader of big-endian data. After a read past the end, `bad` is set and all
 * reads return zero or empty. */
struct history_decoder {
	const char *p, *end;
	bool bad;
};

/* Returns a reader over `bytes`. */
struct history_decoder decoder_from_bytes(struct str bytes);

/* Reads a 32-bit number. */
uint32_t decoder_u32(struct history_decoder *reader);

/* Reads a 64-bit number. */
uint64_t decoder_u64(struct history_decoder *reader);

/* Reads `n` raw bytes. */
struct str decoder_bytes(struct history_decoder *reader, size_t n);
/* Reads a length-prefixed string of at most `max` bytes. */
struct str decoder_string(struct history_decoder *reader, size_t max);

/* Appends a length-prefixed string. */
void text_put(struct str text, struct buf *out);

/* Appends an encoded record. */
void record_put(const struct history_record *record, struct buf *out);
/* Decodes the next record and advances `bytes`. Returns false at the end or if
 * it is malformed. */
bool history_record_decode(struct str *bytes, struct history_record *ret);

/* Appends encoded records as one checksummed batch. `previous` is the end of the
 * segment's earlier records: from 0 to BATCH_PREFIX_BYTES. */
void batch_put(struct str records, struct str previous, struct buf *out);
/* Appends the records of the next batch to `out`, which holds those of the earlier
 * ones, and advances `bytes`. Returns false if it is incomplete or corrupt. */
bool history_batch_decode(struct str *bytes, struct buf *out);

/* Segments (segment.c) */

struct history_segment {
	struct history_record first, last; /* without their strings */
	uint64_t records;
	unsigned kinds; /* mask of the kinds present */
	uint64_t bytes; /* file size */
	uint64_t record_bytes; /* of a log segment, before compression */
	bool compressed; /* sorted and compressed as a whole; otherwise a log segment */
	struct map blobs; /* digests of referenced blobs; owns its keys */
	/* Those keys that are document lists whose documents are not yet among `blobs`. */
	struct map unread_lists;
};

/* The records of a segment, loaded into memory. */
struct loaded_segment {
	struct buf bytes;
	VEC(struct history_record) records; /* borrowed from `bytes` */
};

/* Frees the records and their bytes. */
void loaded_fini(struct loaded_segment *loaded);

/* Adds a record to the segment's summary. */
void segment_add_record(struct history_segment *segment, const struct history_record *record);
/* Adds a digest to the segment's references. */
void segment_add_blob(struct history_segment *segment, struct str digest);
/* Merges the summary `more`, which covers later records, into `segment`, and
 * empties it. */
void segment_merge(struct history_segment *segment, struct history_segment *more);

/* Frees and resets a summary. */
void segment_fini(struct history_segment *segment);

/* Parses the valid batches of a log segment and returns their length. */
size_t segment_scan(struct str file, struct loaded_segment *ret);
/* Builds a compressed segment file. Sorts the loaded records by key. */
void segment_compress(const struct history_segment *segment, struct loaded_segment *loaded,
    struct buf *ret_file);
/* Reads the summary of a compressed segment. Returns ERR_CORRUPT on failure. */
[[nodiscard]] enum err segment_read_summary(struct str file, struct history_segment *ret,
    struct diag *diag);
/* Decompresses the frames that may match `query` and sorts their records by
 * number. Returns ERR_CORRUPT on failure. */
[[nodiscard]] enum err segment_decompress(struct str file, const struct history_query *query,
    struct loaded_segment *ret, struct diag *diag);

/* History (history.c) */

struct history_blob {
	uint64_t bytes; /* file size; 0 = unavailable */
	bool fresh; /* its first reference may not be written yet */
	char digest[SHA256_HEX_SIZE];
};

struct history {
	char *dir;
	struct history_options options;
	/* Used only by the appending thread. */
	struct history_record last;
	struct buf buffer;
	struct history_segment buffered; /* summary of the buffered records */
	struct buf previous; /* the end of the active segment's records */
	bool needs_gap; /* records were lost since the last one in `buffer` or on disk */
	int fd; /* active segment; -1 = none */
	pthread_mutex_t compact_lock; /* serializes maintenance; acquired before `lock` */
	pthread_mutex_t blob_lock; /* serializes blob writes; acquired before `lock` */
	pthread_mutex_t lock; /* protects the fields below */
	VEC(struct history_segment *) segments; /* oldest first */
	struct map blobs; /* digest to struct history_blob */
	uint64_t damaged;
	int64_t evicted_ns; /* as in struct history_counts */
	bool failing;
};

/* Makes the segments reference the documents of their stored document lists. */
void history_read_lists(struct history *history);

/* Formats the path of a segment. */
void history_path(const struct history *history, uint64_t number, bool compressed,
    char path[HISTORY_PATH_MAX]);

/* Formats the path of a blob. */
void history_blob_path(const struct history *history, const char *digest,
    char path[HISTORY_PATH_MAX]);
