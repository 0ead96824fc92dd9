/* Types that the header of libraft 0.22 lacks. Include libraft.h instead. */
#pragma once

#define LIBRAFT_MINOR 22
#define LIBRAFT_RULES "storage/raft/v0_22/rules.def"

/* The layouts of two private types, which is why configure accepts no other
 * release than 0.22.1. The shim's unit tests fail if they do not match. */
struct raft_log { /* a ring buffer */
	struct raft_entry *entries;
	size_t size, front, back;
	raft_index offset; /* index before the first entry */
	void *unused_pointer;
	size_t unused_size;
	struct {
		raft_index last_index;
		raft_term last_term;
	} snapshot;
};

struct raft_progress { /* the leader's view of one member */
	uint64_t unused_before[2];
	raft_index match_index;
	uint64_t unused_after[4];
};

/* A job for another thread. */
struct raft_io_async_work {
	void *data;
	int (*work)(struct raft_io_async_work *req);
};
typedef void (*raft_io_async_work_cb)(struct raft_io_async_work *req, int status);
