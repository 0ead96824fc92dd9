/* A target as a workload of Kubernetes: what its API server is asked, and what the
 * answers mean.
 *
 * A size is read and then patched on condition that it is still what was read.
 * That compares just what matters: the resourceVersion changes with every pod. An
 * answer that may be another one the next time is asked for once more, from the
 * reading on; what then fails is tried again as a hook is.
 *
 * Pure: kube.c does the asking. */
#pragma once

#include "base/base.h"

enum {
	WORKLOAD_REPLY_MAX = 2 << 20, /* bytes; etcd takes objects of 1.5 MiB */
	WORKLOAD_DEPTH_MAX = 100, /* of an answer's JSON */
	WORKLOAD_MESSAGE_MAX = 500, /* bytes kept of what the server explains */
};

enum workload_job {
	WORKLOAD_SET, /* to `desired` */
	WORKLOAD_DRY_RUN, /* may it be set? Changes nothing */
	WORKLOAD_OBSERVE,
};

struct workload { /* one job */
	enum workload_job job;
	uint64_t desired;
	struct str namespace, name; /* of the key */
	const char *resource; /* "deployments" */
	bool patching; /* the size was read: */
	bool retried; /* it is the second time */
	uint64_t replicas, ready; /* as the last answer had them */
};

/* Of a target's key, REGION/NAMESPACE/KIND/NAME, which must outlive it. ERR_INVAL:
 * there is no such workload, and why. */
MUST_CHECK enum err workload_init(struct workload *workload,
    enum workload_job job, struct str key, uint64_t desired, struct diag *diag);

/* What is asked next: appends the path with its query, and the JSON patch, if it is
 * one. Returns the method. */
const char *workload_next_request(const struct workload *workload, struct buf *path,
    struct buf *patch);

enum workload_step { WORKLOAD_CONTINUE, WORKLOAD_DONE, WORKLOAD_FAILED };

/* Takes the answer with this status. For WORKLOAD_FAILED `why` says what went wrong,
 * and names the rule that a role lacks. */
enum workload_step workload_handle_response(struct workload *workload,
    unsigned status, struct str body, struct diag *why);
