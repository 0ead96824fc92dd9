/* The controller's side of the dry-run process.
 *
 * Any viewer can submit rules, so the process is executed anew, shares no memory with the
 * controller, and reads no files. It asks for the blobs and the metrics that its evaluation needs.
 *
 * Starting it costs more than most jobs. It therefore stays for a few seconds, with its compiled
 * bundles, for the next job of the same user and scope. The functions are thread-safe. */
#pragma once

#include "controller/dry_run/process/job.h"
#include "controller/admission/service.h"

struct dry_run_call {
	const struct bundle_service *service;
	const struct request *request; /* Gives the user and the deadline; may be NULL. */
	struct dry_run_job *job; /* The call sets its times. */
	struct blob_set *pending; /* The blobs that are not stored. */
};

/* Runs a job, and returns its last output in `arena`, even if the process has ended after that.
 * Returns ERR_LIMIT if there is none. Blocks; call on a worker without an open view. */
[[nodiscard]] enum err dry_run_process_run(const struct dry_run_call *call, struct arena *arena,
    struct value *ret, struct diag *diag);
