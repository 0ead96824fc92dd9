/* The dry-run processes that wait for another job. The functions are thread-safe, and those that
 * end a process block. */
#pragma once

#include "base/sha256.h"
#include "daemon/sandbox.h"

struct dry_run_process {
	struct sandbox sandbox;
	char owner[SHA256_HEX_SIZE]; /* Only jobs with this digest may use it. */
	int64_t started_ns, idle_since_ns; /* Monotonic. */
	unsigned n_jobs;
	size_t n_bytes; /* That it has received. */
};

/* Takes a process of `owner`. Returns false if none waits. */
bool idle_process_take(const char *owner, struct dry_run_process *ret);

/* Lets the process wait, in place of the one that has waited longest if there are too many. */
void idle_process_put(const struct dry_run_process *process);

/* Returns true if idle_processes_expire() has work. Does not block. */
bool idle_processes_are_due(void);

/* Ends those that have waited too long. */
void idle_processes_expire(void);

/* Ends a process that is not waiting, and returns how it has ended. */
enum sandbox_result dry_run_process_end(struct dry_run_process *process);
