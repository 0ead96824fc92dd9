/* Interprets the names and weights that the kubelet gives to cgroups. A Burstable pod has one of
 * these paths, depending on the cgroup driver, and a Guaranteed pod lacks the middle part:
 *
 *   cgroupfs  ROOT/kubepods/burstable/pod1b4e28ba-2fa1-11d2-883f-0016d3cca427
 *   systemd   ROOT/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod1b4e28ba_....slice
 *
 * ROOT is the kubelet's cgroupRoot. systemd repeats it in each name, as in kubelet-kubepods.slice.
 * The functions do no I/O. */
#pragma once

#include "base/base.h"

enum { POD_UID_MAX = 36 };

/* Returns true if `name` is that of the kubelet's cgroup `part`, such as "kubepods". */
bool pod_cgroup_is_named(struct str name, const char *part);

/* Writes the UID in the name of a pod's cgroup. Returns false for any other name. */
bool pod_cgroup_uid(struct str name, char uid[POD_UID_MAX + 1]);

/* Finds the pod in `text`, the contents of /proc/PID/cgroup. `controller` selects a hierarchy of
 * cgroup v1, and is "" for v2. Writes the UID, and the path up to the pod's cgroup, which borrows
 * from `text`. Returns false if the process is in no pod.
 *
 * The outermost pod counts, because a container may be able to name the cgroups below its own. */
bool pod_cgroup_of_process(struct str text, const char *controller, char uid[POD_UID_MAX + 1],
    struct str *ret_path);

/* Returns true if the result `seen` of pod_cgroup_of_process() can be the cgroup that has `path`
 * below the mount point. */
bool pod_cgroup_is_at(struct str seen, struct str path);

/* How a cgroup's weight derives from its request. */
enum weight_scale {
	WEIGHT_SHARES, /* cpu.shares of cgroup v1. */
	WEIGHT_LINEAR, /* cpu.weight, as the kubelet computes it. */
	WEIGHT_UNKNOWN, /* cpu.weight, by that formula or the one of runc 1.3.2 and crun 1.23. */
};

/* Returns the smallest request, in cores, that results in `weight`. It is positive. */
double pod_cgroup_request(double weight, enum weight_scale scale);
