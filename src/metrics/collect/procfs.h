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
[[nodiscard]] enum err group_read_cgroup(const char *path, struct resource_usage *ret,
    struct diag *diag);

/* Reads the process named in `pid_file`. Fails like group_read_cgroup(). */
[[nodiscard]] enum err group_read_process(const char *pid_file, struct resource_usage *ret,
    struct diag *diag);

/* Reads the machine's load average, memory and pressure. Returns ERR_NOTFOUND
 * or ERR_IO if /proc cannot be read. */
[[nodiscard]] enum err group_read_machine(struct resource_usage *ret, struct diag *diag);

/* Replaces `ret` with the file `name` in `dir`. Fails like file_read_regular(), beyond 64 KiB with
 * ERR_LIMIT. */
[[nodiscard]] enum err procfs_read_text(const char *dir, const char *name, struct buf *ret,
    struct diag *diag);

/* Reads the number after `prefix` at the start of a line. Fails like procfs_read_text(), and with
 * ERR_SYNTAX if there is none. */
[[nodiscard]] enum err procfs_read_number(const char *dir, const char *name, const char *prefix,
    double *ret, struct diag *diag);

/* Reads the bytes that the network namespace of `process`, a directory /proc/PID, has received.
 * Loopback is left out, since a sidecar would count each call twice. Fails like
 * procfs_read_text(). */
[[nodiscard]] enum err procfs_read_received_bytes(const char *process, double *ret,
    struct diag *diag);

/* Returns true if `process` is the first of a PID namespace directly below that of its /proc. */
bool procfs_is_container_init(const char *process);
