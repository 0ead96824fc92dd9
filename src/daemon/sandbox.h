/* Sandbox: runs untrusted work, such as a bundle's tests, in a forked child
 * process with CPU, memory and wall-clock limits (setrlimit).
 *
 * The kernel enforces the limits, so the engine does not have to poll them, and
 * a crash affects only the child. The child sees a copy-on-write snapshot of
 * the parent's memory, so no input has to be serialized. Use each sandbox from
 * one thread; the waiting functions block. */
#pragma once

#include <sys/types.h>

#include "base/base.h"

/* Runs in the child and appends its result to `out`. It must not take a lock or
 * open a view of the state, because the parent's other threads do not exist
 * there. */
typedef void apart_fn(void *data, struct buf *out);

struct apart {
	pid_t pid;
	int fd;
	/* Deadlock detection: the time of the last check, the child's CPU time
	 * then, and the number of consecutive checks without progress. */
	int64_t looked_ns, computed_ns;
	int idle;
};

enum { APART_TRIES = 3 }; /* Attempts that callers make if the child deadlocks. */

enum apart_end {
	APART_DONE,
	APART_HANGS, /* The child blocked on a lock held at fork time; retry. */
	APART_COMPUTED, /* The CPU limit was exceeded. */
	APART_LATE, /* The wall-clock limit was exceeded. */
	APART_BROKEN, /* The child failed, most likely for lack of memory. */
};

/* Forks a child that calls `fn`, limited to `ms` of wall-clock time and `cpu_s`
 * of CPU time. Returns ERR_IO on failure. After success the caller must call
 * sandbox_wait(). */
MUST_CHECK enum err apart_begin(struct apart *sandbox, apart_fn *fn, void *data,
    unsigned ms, unsigned cpu_s, struct diag *diag);
/* Waits up to `ms` for output or exit. Returns true if the child is still
 * working, and false if it has output, has exited or is deadlocked. */
bool apart_works(struct apart *sandbox, unsigned ms);
/* Waits for the child to exit, appends its output, and releases the sandbox.
 * Kills a child that is deadlocked. */
enum apart_end apart_end(struct apart *sandbox, struct buf *output);
/* Allows the child `seconds` more CPU time from now. Call it in the child. */
void apart_limit_cpu(unsigned seconds);
