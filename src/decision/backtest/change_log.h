/* A compact in-memory queue of the decisions, observations and query results of
 * many days, in time order. It holds millions of changes of a few bytes each,
 * and frees them as they are read. Not thread-safe. */
#pragma once

#include "value/value.h"

enum { CHANGE_LOG_BYTES_MAX = 256 << 20 }; /* Per log; a backtest may use two. */

struct change {
	int64_t tick_s;
	uint32_t target; /* Index of the target. */
	enum change_kind {
		CHANGE_DECIDED,
		CHANGE_OBSERVED, /* The observed replicas changed. */
		CHANGE_QUERIED, /* A Prometheus query result changed. */
	} kind;
	uint32_t number; /* Replicas; UINT32_MAX = unknown. */
	struct str queried; /* A MessagePack value. */
};

struct change_log { /* Zero-initialize before use. */
	VEC(struct buf) blocks; /* A change never spans two blocks. */
	uint64_t bytes; /* Total bytes added. */
	int64_t added_s; /* Time of the last change. */
	/* The read position. */
	size_t block, at;
	struct change next;
	bool has_next;
};

/* Frees the log's blocks. */
void change_log_fini(struct change_log *log);
/* Appends a copy of `change`. An out-of-order change gets the time of the
 * previous one. Returns ERR_LIMIT above CHANGE_LOG_BYTES_MAX. */
[[nodiscard]] enum err change_log_add(struct change_log *log, const struct change *change,
    struct diag *diag);
/* Removes the next change, which is valid until the next call. Returns false if
 * the log is empty or the change is later than `until_s`. */
bool change_log_next(struct change_log *log, int64_t until_s, struct change *ret);
