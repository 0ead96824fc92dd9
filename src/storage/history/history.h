/* Local decision history: an append-only, segmented log of decisions and their
 * inputs, with compression and retention by age and size.
 *
 * The replicated state keeps only recent decisions. Each member appends all of
 * them here as it applies entries. Segments are synced only when they are
 * compressed, so a power failure can lose the most recent records, and a torn
 * record ends its file.
 *
 *   DIRECTORY/NUMBER         log segment, named by its first record
 *   DIRECTORY/NUMBER.pack    segment that is sorted and compressed as a whole
 *   DIRECTORY/named/DIGEST   blob: a bundle, a document list or a document
 *
 * A record references bundles and document lists. Each line of such a list starts
 * with the digest of a document, which is retained as long as that record.
 *
 * To read a region's decisions since yesterday:
 *
 *   const struct history_query query = { .region = STR("eu"),
 *           .from_ns = yesterday };
 *   struct history_reader *reader = history_read(history, &query);
 *   struct history_record record;
 *
 *   while (history_next(reader, &record))
 *           ...
 *   history_reader_free(reader);
 *
 * One thread appends, one thread compacts, and any thread may read. */
#pragma once

#include "base/base.h"

/* Record kinds, as X(ident, name, description). A body is a MessagePack row
 * from api/row. */
#define HISTORY_KINDS(X) \
	X(DECISION, "decision", "a history_entry row, keyed by object") \
	X(GAP, "gap", \
	    "key *: this member may have missed decisions since the previous " \
	    "record") \
	X(CHECKPOINT, "checkpoint", "a checkpoint row, with key REGION/*") \
	X(ROLLUP, "rollup", \
	    "no row, but rollups of one region (decision/report), keyed by the first")

enum history_kind {
#define X(ident, name, description) HISTORY_##ident,
	HISTORY_KINDS(X)
#undef X
};
enum {
	HISTORY__COUNT = 0
#define X(ident, name, description) +1
	HISTORY_KINDS(X)
#undef X
};

enum {
	HISTORY_KEY_MAX = 1024, /* bytes */
	HISTORY_BODY_MAX = 1 << 20, /* bytes; larger records are dropped */
	HISTORY_DIGESTS_MAX = 8, /* bundles of a record, and its document lists */
	HISTORY_BLOB_MAX = 64 << 20, /* bytes of a blob */
};

struct history_record {
	enum history_kind kind;
	uint64_t number; /* local sequence number, from 1 */
	/* Cluster-wide identity: timeline, revision and position within the entry. */
	uint64_t timeline, revision;
	uint32_t position;
	int64_t time_ns; /* commit time */
	struct str key; /* object key; "*" = none */
	/* The referenced blobs, as hexadecimal digests without separators. */
	struct str bundles, document_lists;
	struct str body;
};

struct history;

struct history_options {
	uint64_t max_bytes; /* total size limit; at least 1 MiB */
	int64_t retention_ns; /* retention period */
};

/* Opens the history in `dir`, creating it if needed. Unreadable segments are
 * deleted. */
[[nodiscard]] enum err history_open(const char *dir, const struct history_options *options,
    struct history **ret, struct diag *diag);
/* Flushes and closes the history, which must have no readers. Accepts NULL. */
void history_close(struct history *history);

/* Writing */

/* Buffers a record under the next number. A duplicate from a replayed entry is
 * ignored. */
void history_add(struct history *history, const struct history_record *record);
/* Writes the buffered records. On failure they are lost, and a gap record
 * precedes the next one. */
[[nodiscard]] enum err history_write(struct history *history, struct diag *diag);
/* Returns the latest record without its strings. Its number is 0 if there is none. */
struct history_record history_last(const struct history *history);

/* Maintenance, on a worker thread */

/* Compresses finished segments and enforces the retention limits. */
[[nodiscard]] enum err history_compact(struct history *history, int64_t now_ns, struct diag *diag);
/* Deletes the oldest segments and their blobs to free `bytes` of disk space, but keeps
 * at least `keep_bytes` of segments. Returns the bytes freed. Thread-safe. */
uint64_t history_reclaim(struct history *history, uint64_t bytes, uint64_t keep_bytes);
/* Finds a blob that records or their stored document lists reference, but that is
 * not stored. Returns false if there is none. */
bool history_find_missing_blob(struct history *history, char ret[SHA256_HEX_SIZE]);
/* Returns true if the blob is stored, and protects it from the next garbage
 * collection. */
bool history_has_blob(struct history *history, const char *digest);
/* Stores a blob. Empty `bytes` mark it as unavailable, so that it is not
 * requested again. An unreferenced blob survives one history_compact(), as do
 * all blobs after history_open(). */
[[nodiscard]] enum err history_put_blob(struct history *history, const char *digest,
    struct str bytes, struct diag *diag);

/* Reading */

struct history_query {
	struct str key; /* object key; "" = all */
	struct str region; /* region; "" = all */
	unsigned kinds; /* mask of 1 << kind; 0 = all */
	int64_t from_ns, to_ns; /* from <= time < to; to 0 = no limit */
	uint64_t after; /* only records after this number */
	bool newest_first; /* reverses the order and `after`, unless that is 0 */
};

/* Converts a client's time in seconds to one for a query, saturating. */
static inline int64_t
history_time_ns(int64_t seconds)
{
	return MIN(MAX(seconds, (int64_t)0), INT64_MAX / NS_PER_S - 1) * NS_PER_S;
}

struct history_reader;

/* Opens a reader. Copies the query. */
struct history_reader *history_read(struct history *history, const struct history_query *query);
/* Gets the next record, which is valid until the next call. Returns false at
 * the end. Corrupt or deleted segments are skipped. */
bool history_next(struct history_reader *reader, struct history_record *ret);

/* Frees the reader. Accepts NULL. */
void history_reader_free(struct history_reader *reader);

/* Appends a blob to `ret`. Returns ERR_NOTFOUND if it is not stored. */
[[nodiscard]] enum err history_get_blob(struct history *history, struct str digest, struct buf *ret,
    struct diag *diag);

/* Returns statistics of the history. */
struct history_counts {
	uint64_t records, bytes;
	uint64_t blob_bytes; /* part of `bytes` that is blobs */
	int64_t from_ns; /* time of the oldest record; 0 = none */
	int64_t evicted_ns; /* time of the last record deleted for `max_bytes`; 0 = none */
	bool failing; /* the last write failed */
	uint64_t damaged; /* unreadable segments found at startup */
};

/* Returns the size and age of the stored history. Takes the history's lock. */
struct history_counts history_counts(struct history *history);
