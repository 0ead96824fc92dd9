/* Reads the CPU time and the received bytes of each pod of a Kubernetes node from the kernel.
 *
 *   ROOT/sys/fs/cgroup/.../podUID/cpu.stat   the CPU time of all of the pod's containers
 *   ROOT/proc/PID/cgroup                     the pod of a process
 *   ROOT/proc/PID/net/dev                    the bytes of that process's network namespace
 *
 * Any user may read these files. A cgroup's own list of processes is of no use, because it omits
 * those outside the reader's PID namespace. */
#pragma once

#include "base/base.h"

enum {
	HOST_PODS_MAX = 1024, /* Four times the most that managed clusters allow on a node. */
	/* Per poll. A process takes about 25 microseconds, and most nodes have fewer. */
	HOST_PROCESSES_PER_POLL = 1000,
};

struct host_pods;

struct pod_reading {
	const char *uid;
	double used_s, received_bytes;
	double request; /* In cores. It may be too low, because the kernel has it rounded. */
};

/* Receives a reading at once, so that it can note the time. It is valid during the call. */
typedef void pod_reading_fn(void *arg, const struct pod_reading *reading);

/* Creates a reader for a node with `n_cpus`, and reads nothing yet. Borrows `root`. */
struct host_pods *host_pods_new(const char *root, unsigned n_cpus);

/* Frees the reader. Accepts NULL. */
void host_pods_free(struct host_pods *host);

/* Calls `fn` for each running pod, except BestEffort pods and those on the host's network. Call it
 * once a second. A new pod appears after a few polls.
 *
 * Fails if a mount is missing or unreadable, or shows no pod, if a pod's files stay unreadable, or
 * with ERR_LIMIT beyond HOST_PODS_MAX. The readings of the other pods are delivered even then. */
[[nodiscard]] enum err host_pods_poll(struct host_pods *host, pod_reading_fn *fn, void *arg,
    struct diag *diag);
