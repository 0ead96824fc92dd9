/* The frames between a controller and its dry-run process, on the process's standard input:
 *
 *   kind (1) | length (4) | bytes
 *
 * The controller sends a job. The process then sends requests, each of which gets one frame of the
 * same kind in response, and ends the job with FRAME_DONE. Both sides are the same program. */
#pragma once

#define DRY_RUN_PROCESS_NAME "regent-dry-run"

enum dry_run_frame {
	FRAME_JOB, /* From dry_run_job_encode(). */
	FRAME_TIME, /* The response is the wall-clock time in ns (8). */
	FRAME_BLOB, /* A digest. The response is an enum err (1), and the blob or the error. */
	FRAME_WINDOWS, /* Queries and answers in MessagePack (metrics/window/remote/remote.h). */
	/* The key of a target. The response is its struct pipeline_observed, and then the length
	 * (4) and the bytes of each thing that it borrows, in the order of observed_borrowed(). */
	FRAME_OBSERVED,
	FRAME_OUTPUT, /* JSON that replaces the job's earlier output. It gets no response. */
	FRAME_DONE,
};

enum { FRAME_HEADER_BYTES = 5 };
