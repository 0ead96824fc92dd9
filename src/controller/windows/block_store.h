/* The block store: closed metric blocks in files on this member's disk. */
#pragma once

#include "controller/windows/windows.h"

enum {
	BLOCK_PATH_MAX = 4200,
	BACKFILL_BLOCKS = WINDOW_MAX_S / WINDOW_INTERVAL_S,
};

struct block_store {
	const struct runtime *rt;
	struct replica *replica;
	struct windows *windows;
	char dir[BLOCK_PATH_MAX - 64];
	uint64_t max_bytes;
	bool busy; /* a write job is running */
	/* The write job owns the following fields while it runs. */
	uint64_t bytes; /* total size of the files */
	bool failing[3]; /* by file kind: a write failure has been logged */
	int64_t lost_until_s[2]; /* by file kind: when the data that did not fit would expire */
	int64_t now_s;
	int64_t next_ten_s, next_minute_s; /* starts of the first blocks that are still open */
	int64_t open_due_s, retention_due_s;
	/* Backfill state. */
	int64_t fetch_s; /* when the backfill began; 0 if nothing is missing */
	int64_t fetch_due_s;
	size_t fetch_member; /* index of the peer to ask */
	uint64_t fetch_position, fetch_bytes;
	bool own_marked, fetching;
	bool own[BACKFILL_BLOCKS]; /* blocks received completely, oldest first */
	size_t fetched; /* records loaded */
};

/* Opens the block directory and loads recent blocks into `windows`, logging and
 * skipping unreadable ones. Stores the resulting counts in `*ret_counts`.
 * Returns NULL if persistence is disabled or the directory cannot be created. */
struct block_store *block_store_open(const struct runtime *rt, struct replica *replica,
    struct windows *windows, struct window_counters *ret_counts);

/* Starts a job that writes closed blocks, and advances the backfill. Call every
 * second on the event loop thread. Accepts NULL. */
void block_store_poll(struct block_store *blocks, int64_t now_s);

/* Writes the open blocks synchronously, unless a job is already writing.
 * Accepts NULL. */
void block_store_flush(struct block_store *blocks);

/* Deletes the oldest files of this block width to free `bytes` of disk space, but keeps
 * at least `keep_bytes` of them. Returns the bytes freed. Thread-safe. */
uint64_t block_store_reclaim(const char *data_dir, unsigned width_s, uint64_t bytes,
    uint64_t keep_bytes);

struct block_file {
	unsigned width_s;
	int64_t start_s;
	uint64_t bytes;
};

/* Formats the path of the file with this block width and start time. */
void block_file_path(const struct block_store *blocks, unsigned width_s, int64_t start_s,
    char path[BLOCK_PATH_MAX]);
/* Lists the files by start time and returns their number. The caller frees
 * `*ret` with mem_free(). */
size_t block_store_list_files(const struct block_store *blocks, struct block_file **ret);

/* Appends about 1 MiB of whole records of this width that start at `since_s` or
 * later. Pass `position` 0 first, then the previous result, until the result is
 * 0. Accepts NULL. Thread-safe. */
uint64_t block_store_read(const struct block_store *blocks, unsigned width_s, int64_t since_s,
    uint64_t position, struct buf *records);

/* Returns how many seconds since `since_s` no record of this width covers.
 * Accepts NULL. Thread-safe. */
int64_t block_store_missing_s(const struct block_store *blocks, unsigned width_s, int64_t since_s,
    int64_t now_s);

/* Requests the next chunk of missing blocks from a peer when one is due. Call
 * every second on the event loop thread. */
void backfill_poll(struct block_store *blocks, int64_t now_s);
