/* Asynchronous Kubernetes API client that scales and observes the workloads
 * named by target keys (see kubernetes_scale.h). Call on the event loop thread. */
#pragma once

#include <uv.h>

#include "agent/actuator/exec_hook.h"
#include "agent/actuator/kubernetes_scale.h"

struct kube_client;

struct kube_client_config { /* The client borrows the file names. */
	const char *url; /* "" selects the in-cluster address from the environment. */
	const char *token_file, *ca_file; /* "" means no token, or the system's CAs. */
};

/* Creates a client without contacting the server. Returns ERR_INVAL if there is
 * no address, or if a remote one does not use HTTPS. */
MUST_CHECK enum err kube_client_open(uv_loop_t *loop,
    const struct kube_client_config *config, struct kube_client **ret,
    struct diag *diag);
/* Ends all runs with ERR_CANCELLED and frees the client. Accepts NULL. */
void kube_client_close(struct kube_client *kube);

struct kube_run {
	enum workload_job job;
	const char *key; /* The target's key. */
	uint64_t desired;
	/* No patch is sent after this time (clock_boot_ns); 0 for no deadline. */
	int64_t until_ns;
	unsigned timeout_ms;
	/* Receives the result in the form of a command's: the observation as
	 * output, the failure as errors. `e` is OK, ERR_CANCELLED (deadline
	 * passed or client closed) or ERR_DENIED. */
	hook_fn *fn;
	void *owner;
};
/* Starts a run and copies `run`. Fails if the key names no workload or the
 * token cannot be read; the callback does not run after an error. */
MUST_CHECK enum err kube_client_start(struct kube_client *kube,
    const struct kube_run *run, struct diag *diag);
/* Checks with a server-side dry run that the target can be scaled. Logs a
 * failure, including the missing RBAC rule. */
void kube_client_check_access(struct kube_client *kube, const char *key);
