/* Closed slots on disk, for slots.c and fetch.c. */
#pragma once

#include "controller/windows/windows.h"

enum {
	SLOTS_PATH_MAX = 4200,
	FETCH_TENS = SIGNAL_WINDOW_MAX_S / SIGNAL_TEN_S,
};

struct block_store {
	const struct runtime *rt;
	struct replica *replica;
	struct windows *windows;
	char dir[SLOTS_PATH_MAX - 64];
	uint64_t max_bytes;
	bool busy; /* a job writes */
	/* Below: the job's while it runs. */
	uint64_t bytes; /* of all files */
	int64_t now_s;
	int64_t next_ten_s, next_minute_s; /* not closed yet */
	int64_t open_due_s, room_due_s;
	/* What other members are asked for (fetch.c). */
	int64_t fetch_s; /* since when; 0 = nothing is missing */
	int64_t fetch_due_s;
	size_t fetch_member; /* whose turn it is */
	uint64_t fetch_position, fetch_bytes;
	bool asked, fetching;
	bool own[FETCH_TENS]; /* heard by ourselves, from the oldest on */
	size_t fetched; /* records */
};

/* Opens the block directory and loads recent blocks into `windows`, logging and
 * skipping unreadable ones. Stores the resulting counts in `*ret_counts`.
 * Returns NULL if persistence is disabled or the directory cannot be created. */
struct block_store *block_store_open(const struct runtime *rt,
    struct replica *replica, struct windows *windows,
    struct signal_counts *ret_counts);

/* Starts a job that writes closed blocks, and advances the backfill. Call every
 * second on the event loop thread. Accepts NULL. */
void block_store_poll(struct block_store *slots, int64_t now_s);

/* Writes the open blocks synchronously, unless a job is already writing.
 * Accepts NULL. */
void block_store_flush(struct block_store *slots);

struct slots_file {
	unsigned width_s;
	int64_t start_s;
	uint64_t bytes;
};

void slots_path(const struct block_store *slots, unsigned width_s,
    int64_t start_s, char path[SLOTS_PATH_MAX]);
/* All files by their start; the caller frees them with mem_free. */
size_t slots_files(const struct block_store *slots, struct slots_file **ret);
/* Appends `n` bytes; ERR_IO when there are fewer. */
MUST_CHECK enum err slots_read_at(int fd, uint64_t offset, size_t n,
    struct buf *buf);
/* The record at an offset; false where none begins. */
bool slots_peek_at(int fd, uint64_t offset, size_t *ret_size,
    struct slot_span *ret);

/* Appends about a megabyte of records, whole ones, of this width that begin at `since_s`
 * or later. A position is where the call before ended, 0 = at the beginning; returns the
 * next one, 0 = these were all. NULL has none. Any thread. */
uint64_t slots_give(const struct block_store *slots, unsigned width_s,
    int64_t since_s, uint64_t position, struct buf *records);

/* How many of the seconds since then are in no record of this width. Any thread. */
int64_t slots_lack_s(const struct block_store *slots, unsigned width_s,
    int64_t since_s, int64_t now_s);

/* -- fetch.c ---------------------------------------------------------------- */

void slots_fetch_poll(struct block_store *slots, int64_t now_s);
