/* Dry run of a bundle or a document change against live input, before it takes effect. */
#pragma once

#include "controller/bundles/service.h"
#include "opa/bundle/bundle.h"
#include "storage/state/data_history.h"

struct dry_run_options {
	const struct bundle_service *service;
	struct str region; /* that the change is for, or "*" */
	/* The change is either a bundle with the digest of its archive, or a document. */
	const struct bundle *bundle;
	const char *sha256;
	const struct data_change *document;
	struct value peaks; /* from the document's previous dry run, or undefined */
	uint64_t percent; /* report changes larger than this; UINT64_MAX = default */
	struct request *request; /* gives the deadline and receives notes; may be NULL */
	/* The latest Prometheus results, in the format of pipeline_tick.queried. */
	struct value queried;
};

struct dry_run_result {
	/* Failed if the change would collapse a target, open a circuit or break an
	 * evaluation. Inconclusive if that cannot be ruled out now. */
	enum row_verdict verdict;
	struct str reason; /* empty if it passed */
	struct value findings; /* a wire_dry_run, or undefined if there is nothing to report */
	/* The sizes that targets had before this and other recent changes shrank them, or
	 * undefined. They expose a collapse in several steps. */
	struct value peaks;
};

/* Compares the decisions before and after the change for every affected target and
 * circuit. The result is allocated in `arena`. Blocks; call on a worker. */
struct dry_run_result dry_run(const struct dry_run_options *options, struct arena *arena);
