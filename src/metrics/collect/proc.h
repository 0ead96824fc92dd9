/* What the kernel knows: control groups, processes, and the whole machine. */
#pragma once

#include "metrics/collect/collect.h"

/* One look. What is not known is negative. */
struct group_seen {
	double cpu_s; /* used so far */
	double cpu_share; /* used of what it may use, where that is told */
	double cpus; /* that it may use */
	double memory, memory_max; /* bytes */
	double periods, throttled; /* of the scheduler, so far */
	double cpu_pressure, memory_pressure; /* share of ten seconds waited */
	double born; /* who it is: another one starts anew */
};

/* ERR_NOTFOUND, ERR_IO: it is not there; ERR_SYNTAX: not as the kernel writes
 * it. */
MUST_CHECK enum err group_read_cgroup(const char *path, struct group_seen *ret,
    struct diag *diag);
MUST_CHECK enum err group_read_process(const char *pid_file,
    struct group_seen *ret, struct diag *diag);
MUST_CHECK enum err group_read_machine(struct group_seen *ret,
    struct diag *diag);
