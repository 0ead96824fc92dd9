/* Access to the log of a struct raft that a test fills in without raft_init(). */
#pragma once

#include "storage/raft/libraft.h"

/* Returns the log, after emptying it. Only one struct raft can have one. */
static inline struct raft_log *
fake_log(struct raft *raft)
{
#if LIBRAFT_MINOR == 15
	struct raft_log *log = &raft->log;
#else
	static struct raft_log storage;
	struct raft_log *log = raft->legacy.log = &storage;
#endif

	*log = (struct raft_log){ .size = 0 };
	return log;
}
