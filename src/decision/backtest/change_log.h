/* What changed beside the signals in many days, in the order in which it happened:
 * millions of changes, of a few bytes each. What was read is gone. */
#pragma once

#include "value/value.h"

enum { CHANGES_BYTES_MAX = 256 << 20 }; /* a replay has two of them */

struct change {
	int64_t tick_s;
	uint32_t target; /* by its place */
	enum change_kind {
		CHANGE_DECIDED,
		CHANGE_THERE, /* replicas, as they were observed */
		CHANGE_QUERIED, /* what monitoring answered */
	} kind;
	uint32_t number,
	    needed; /* UINT32_MAX = not known; the last of a decision */
	struct str queried; /* a value in MessagePack */
};

struct changes { /* starts zeroed */
	VEC(struct buf) blocks; /* a change stands in one of them */
	uint64_t bytes; /* that were added */
	int64_t added_s; /* the last one */
	/* Where it is read: */
	size_t block, at;
	struct change next;
	bool has_next;
};

void changes_fini(struct changes *changes);
/* One that comes late happens with the one before. ERR_LIMIT. */
MUST_CHECK enum err changes_add(struct changes *changes,
    const struct change *change, struct diag *diag);
/* The next one, which lives until the next call; false where it happened after `until_s`,
 * or there is none. */
bool changes_next(struct changes *changes, int64_t until_s, struct change *ret);
