/* Reads the resource usage of a cgroup, a process or the machine from the kernel. */
#pragma once

#include "metrics/collect/collect.h"

/* One reading. Unknown values are negative. */
struct resource_usage {
	double cpu_s; /* Cumulative CPU time. */
	double cpu_share; /* Utilization, if the kernel reports it directly. */
	double cpus; /* CPU limit, in cores. */
	double memory, memory_max; /* Bytes. */
	double periods, throttled; /* Cumulative CFS scheduler periods. */
	double cpu_pressure, memory_pressure; /* PSI avg10, as a fraction. */
	double start_time; /* Process start time, to detect restarts. */
};

/* Reads the cgroup v2 directory `path`. Returns ERR_NOTFOUND or ERR_IO if it
 * cannot be read, and ERR_SYNTAX for unexpected contents. */
MUST_CHECK enum err group_read_cgroup(const char *path, struct resource_usage *ret,
    struct diag *diag);

/* Reads the process named in `pid_file`. Fails like group_read_cgroup(). */
MUST_CHECK enum err group_read_process(const char *pid_file, struct resource_usage *ret,
    struct diag *diag);

/* Reads the machine's load average, memory and pressure. Returns ERR_NOTFOUND
 * or ERR_IO if /proc cannot be read. */
MUST_CHECK enum err group_read_machine(struct resource_usage *ret, struct diag *diag);
