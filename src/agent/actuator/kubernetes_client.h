/* The API server of a Kubernetes cluster, in the place of an operator's programs: it
 * sets and observes targets whose keys name its workloads (workload.h). */
#pragma once

#include <uv.h>

#include "agent/actuator/exec_hook.h"
#include "agent/actuator/kubernetes_scale.h"

struct kube_client;

struct kube_client_config { /* borrowed */
	const char *url; /* "" = as a pod is told by its environment */
	const char *token_file, *ca_file; /* "" = none; the system's authorities */
};

/* ERR_INVAL: there is no such server, or the token would travel in the clear. */
MUST_CHECK enum err kube_client_open(uv_loop_t *loop,
    const struct kube_client_config *config, struct kube_client **ret,
    struct diag *diag);
/* Runs end with ERR_CANCELLED. NULL is fine. */
void kube_client_close(struct kube_client *kube);

struct kube_run {
	enum workload_job job;
	const char *key; /* of the target */
	uint64_t desired;
	int64_t until_ns; /* clock_boot_ns; 0 = none. Nothing is changed after */
	unsigned timeout_ms;
	/* Hears of it as of a program: what was observed is its output, what went
	 * wrong its errors. `e` is OK, ERR_CANCELLED (`until_ns` had passed) or
	 * ERR_DENIED. */
	hook_fn *fn;
	void *owner;
};
/* ERR_INVAL: the key names no workload, or there is no token. No callback comes
 * then. */
MUST_CHECK enum err kube_client_start(struct kube_client *kube,
    const struct kube_run *run, struct diag *diag);
/* Says in the log whether the target could be set, and if not, which rule of a role
 * is missing. */
void kube_client_check_access(struct kube_client *kube, const char *key);
