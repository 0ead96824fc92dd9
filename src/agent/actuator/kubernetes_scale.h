/* State machine for scaling and observing a Kubernetes workload through its
 * scale subresource. It builds requests and interprets responses, and does no
 * I/O.
 *
 * Scaling is a compare-and-swap: read the size, then send a JSON Patch that
 * tests it. Comparing resourceVersion would fail needlessly, because that
 * changes with every pod. After a transient error the sequence restarts once;
 * the reconciler retries further failures. */
#pragma once

#include "base/base.h"

enum {
	WORKLOAD_REPLY_MAX = 2 << 20, /* Bytes; etcd accepts objects of up to 1.5 MiB. */
	WORKLOAD_DEPTH_MAX = 100, /* JSON nesting depth of a response. */
	WORKLOAD_MESSAGE_MAX = 500, /* Bytes kept of the server's error message. */
};

enum workload_job {
	WORKLOAD_SET, /* Scale to `desired`. */
	WORKLOAD_DRY_RUN, /* Check access without changing anything. */
	WORKLOAD_OBSERVE,
};

struct workload { /* State of one job. */
	enum workload_job job;
	uint64_t desired;
	struct str namespace, name; /* Borrowed from the key. */
	const char *resource; /* For example "deployments". */
	bool patching; /* The size has been read, and the patch is next. */
	bool retried; /* The sequence has been restarted. */
	uint64_t replicas, requested, ready; /* From the last read. */
};

/* Initializes a job for the key REGION/NAMESPACE/KIND/NAME, which must outlive
 * it. Returns ERR_INVAL if the key cannot name a scalable workload. */
MUST_CHECK enum err workload_init(struct workload *workload,
    enum workload_job job, struct str key, uint64_t desired, struct diag *diag);

/* Appends the next request's path and query to `path`, and its body, if any, to
 * `patch`. Returns the HTTP method. */
const char *workload_next_request(const struct workload *workload, struct buf *path,
    struct buf *patch);

enum workload_step { WORKLOAD_CONTINUE, WORKLOAD_DONE, WORKLOAD_FAILED };

/* Processes a response and returns the next step. For WORKLOAD_FAILED, `diag`
 * describes the failure and any missing RBAC rule. */
enum workload_step workload_handle_response(struct workload *workload,
    unsigned status, struct str body, struct diag *diag);
