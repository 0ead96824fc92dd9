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
typedef void sandbox_fn(void *data, struct buf *out);

struct sandbox {
	pid_t pid;
	int fd;
	/* Deadlock detection: the time of the last check, the child's CPU time
	 * then, and the number of consecutive checks without progress. */
	int64_t checked_ns, cpu_ns;
	int n_idle_checks;
};

enum { SANDBOX_ATTEMPTS = 3 }; /* Attempts that callers make if the child deadlocks. */

enum sandbox_result {
	SANDBOX_DONE,
	SANDBOX_DEADLOCKED, /* The child blocked on a lock held at fork time; retry. */
	SANDBOX_CPU_EXCEEDED, /* The CPU limit was exceeded. */
	SANDBOX_TIMED_OUT, /* The wall-clock limit was exceeded. */
	SANDBOX_CRASHED, /* The child failed, most likely for lack of memory. */
};

/* Forks a child that calls `fn`, limited to `ms` of wall-clock time and `cpu_s`
 * of CPU time. Returns ERR_IO on failure. After success the caller must call
 * sandbox_wait(). */
MUST_CHECK enum err sandbox_start(struct sandbox *sandbox, sandbox_fn *fn,
    void *data, unsigned ms, unsigned cpu_s, struct diag *diag);
/* Waits up to `ms` for output or exit. Returns true if the child is still
 * working, and false if it has output, has exited or is deadlocked. */
bool sandbox_is_running(struct sandbox *sandbox, unsigned ms);
/* Waits for the child to exit, appends its output, and releases the sandbox.
 * Kills a child that is deadlocked. */
enum sandbox_result sandbox_wait(struct sandbox *sandbox, struct buf *output);
/* Allows the child `seconds` more CPU time from now. Call it in the child. */
void sandbox_limit_cpu(unsigned seconds);
