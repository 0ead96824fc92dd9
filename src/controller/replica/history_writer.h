/* Writes applied decisions to this member's on-disk history, together with the
 * bundles and documents that they refer to. */
#pragma once

#include "controller/runtime/runtime.h"
#include "decision/policy/policy_cache.h"
#include "storage/history/history.h"
#include "storage/state/state.h"

enum { HISTORY_KEEP_DAYS = 7 };

struct history_writer;

/* Opens the history and adds the decisions and blobs that only `state` has. Call on
 * the event loop thread before any entry is applied. Returns NULL if history is
 * disabled or cannot be opened, which is logged. */
struct history_writer *history_writer_open(const struct runtime *rt, struct state *state);

/* Closes the history. No job may be running. Accepts NULL. */
void history_writer_close(struct history_writer *writer);

struct history_extent {
	double days; /* age of the oldest record, rounded to two decimals */
	uint64_t bytes;
	bool size_limited; /* the size limit has deleted unexpired records since the start */
	bool failing; /* the last write failed */
};

/* Returns how much the history held about a second ago, or zeros if `writer` is NULL.
 * Call on the event loop thread; it never waits for the disk. */
struct history_extent history_writer_extent(const struct history_writer *writer);

/* Returns the underlying history, for reading. Thread-safe. */
struct history *history_writer_store(const struct history_writer *writer);

/* Returns the separate history of the rollups for reports, or NULL if `writer` is NULL.
 * Thread-safe. */
struct history *history_writer_rollups(const struct history_writer *writer);

/* Buffers the decisions and checkpoints of an applied entry. Call on the store
 * thread. Accepts NULL. */
void history_writer_add(struct history_writer *writer, const struct state_results *results);

/* Writes the buffered records. Call on the store thread before the state is
 * committed. Accepts NULL. */
void history_writer_flush(struct history_writer *writer);

/* Adds the decisions that the state has and the history lacks, after a snapshot
 * replaced the state. Call on the store thread. Accepts NULL. */
void history_writer_catch_up(struct history_writer *writer);

/* Marks that rollups are missing, after a snapshot replaced the state. Call on the
 * store thread. Accepts NULL. */
void history_writer_skip_rollups(struct history_writer *writer);

/* Caches for a minute what `catalog` names and the history lacks, because the state may drop it
 * before a decision refers to it. Thread-safe. Accepts NULL. */
void history_writer_cache_catalog(struct history_writer *writer, const struct catalog *catalog,
    struct blob_reader reader);

/* Writes the bundles and documents of a decision's `layers` to disk. A worker calls this before it
 * proposes the decision, because no other member may have them and this one may crash. Accepts
 * NULL. */
void history_writer_store_layers(struct history_writer *writer, struct value layers);

/* Appends an archive, a document list or a document from the history, the cache or the state.
 * Returns ERR_NOTFOUND if none has it. It checks no role. Thread-safe. */
[[nodiscard]] enum err history_writer_read_blob(struct history_writer *writer, struct str digest,
    struct buf *out, struct diag *diag);
