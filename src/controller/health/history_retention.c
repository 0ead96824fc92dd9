/* Health check of this member's decision history. */
#include <inttypes.h>

#include "controller/health/internal.h"
#include "controller/replica/history_writer.h"

void
health_check_history(struct health_scan *scan)
{
	struct history_extent extent =
	    history_writer_extent(replica_history(scan->sources->replica));
	uint64_t deleted = disk_reclaimer_deleted_bytes(scan->sources->reclaimer);
	struct problem problem = { .type = PROBLEM_HISTORY_TRUNCATED,
		.member = scan->cluster.id,
		.command = "regent help sizing",
		.remedy = "Free space on the disk of its data directory, or enlarge the disk." };

	if (deleted != 0) {
		problem.cause = arena_printf(scan->arena,
		    "It has deleted %.1f MiB of the oldest metrics and decisions, to keep disk "
		    "space for the Raft log.",
		    (double)deleted / (1 << 20));
	} else if (extent.failing) {
		problem.cause = "Its last write to the history failed; its log has the error.";
	} else if (extent.size_limited) {
		problem.cause = "The history has reached history-retention-size.";
		problem.remedy = "Raise history-retention-size, and restart the controller.";
	} else {
		return;
	}
	problem.summary = arena_printf(scan->arena,
	    "Controller %" PRIu64 " is losing history, and has %.1f of %d days of decisions",
	    problem.member, extent.days, HISTORY_KEEP_DAYS);
	problem_add(scan, &problem);
}
