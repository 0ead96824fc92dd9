/* Work in a process of its own: for bundles, which are strangers' programs.
 *
 * Whatever one is made of, it costs that process: it has a limit of processor time
 * and of memory, which no loop in the engine has to look at, and its end is not
 * ours. It begins as a copy of this one, so it needs nothing to be handed over, and
 * sees what was there at that moment, whatever is done here meanwhile. */
#pragma once

#include <sys/types.h>

#include "base/base.h"

/* What it does: all that it has to say goes into `out`. It opens no view of the
 * state, and takes no lock. */
typedef void apart_fn(void *data, struct buf *out);

struct apart {
	pid_t pid;
	int fd;
	/* When it was looked at last, what it had computed then, and how often that was
	 * the same before. */
	int64_t looked_ns, computed_ns;
	int idle;
};

enum { APART_TRIES = 3 }; /* of one that hangs */

enum apart_end {
	APART_DONE,
	APART_HANGS, /* it waited for a lock of a thread that is not there: again */
	APART_COMPUTED, /* too long */
	APART_LATE, /* it lived too long */
	APART_BROKEN, /* most likely it had too little memory */
};

/* Begins it, for `ms` at most, and so many seconds of processor time. ERR_IO. */
MUST_CHECK enum err apart_begin(struct apart *apart, apart_fn *fn, void *data,
    unsigned ms, unsigned cpu_s, struct diag *diag);
/* Is it at work? Waits so long for what it says, or for its end. */
bool apart_works(struct apart *apart, unsigned ms);
/* Waits for its end, and appends what it said. */
enum apart_end apart_end(struct apart *apart, struct buf *said);
/* In that process: from now on it may compute for so long. */
void apart_limit_cpu(unsigned seconds);
