/* The problem of a controller whose own writes keep it waiting: a stalled disk, or a long job such
 * as a restore, whose progress it shows. */
#include <inttypes.h>

#include "controller/health/internal.h"

enum {
	/* A commit has two syncs, so a disk with syncs of 2 s stays below this. */
	SLOW_MS = 5000,
	MIB = 1 << 20,
};

static void
describe_restore(struct health_scan *scan, const struct store_progress *progress,
    struct problem *problem)
{
	const char *action = progress->job == STORE_JOB_BACKUP ?
	    "restoring a backup" :
	    "rebuilding its state from a snapshot";
	const char *step = progress->done_bytes < progress->total_bytes ?
	    arena_printf(scan->arena, "It has loaded %" PRIu64 " %%.",
		100 * progress->done_bytes / progress->total_bytes) :
	    "It has loaded everything, and is writing it to its disk.";

	problem->summary = arena_printf(scan->arena, "Controller %" PRIu64 " is %s",
	    problem->member, action);
	problem->cause = arena_printf(scan->arena, "The job has taken %" PRId64 " s so far. %s",
	    scan->cluster.apply_wait_ms / 1000, step);
	problem->remedy = "Wait until it has finished. A restart would repeat the job.";
	/* The size of the state is a total over all regions. */
	problem_add_private_cause(scan, problem, STR("*"),
	    arena_printf(scan->arena, "Its size is %.1f MiB.",
		(double)progress->total_bytes / MIB));
}

static void
describe_applier(struct health_scan *scan, struct problem *problem)
{
	const struct cluster_status *cluster = &scan->cluster;

	problem->summary = arena_printf(scan->arena,
	    "Controller %" PRIu64 " is slow to apply committed entries", problem->member);
	problem->cause = arena_printf(scan->arena,
	    "It has applied entry %" PRIu64 " of %" PRIu64 ", and has been behind for %" PRId64
	    " s.",
	    cluster->applied_index, MAX(cluster->queued_index, cluster->applied_index),
	    cluster->apply_wait_ms / 1000);
	problem->remedy = "Wait while the gap shrinks. Otherwise check the latency of its disk.";
}

static void
describe_log(struct health_scan *scan, struct problem *problem)
{
	problem->summary = arena_printf(scan->arena,
	    "The disk of controller %" PRIu64 " is slow or stalled", problem->member);
	problem->cause = arena_printf(scan->arena,
	    "A write of its Raft log has been waiting for %" PRId64 " s.",
	    scan->cluster.log_wait_ms / 1000);
	problem->remedy = "Wait if large writes, such as those of a restore, have just been made. "
			  "Otherwise repair its disk. It catches up by itself.";
}

int64_t
health_slow_write_s(const struct cluster_status *cluster)
{
	int64_t wait_ms = MAX(cluster->log_wait_ms, cluster->apply_wait_ms);

	return wait_ms < SLOW_MS ? 0 : wait_ms / 1000;
}

bool
health_writes_stop_decisions(const struct cluster_status *cluster)
{
	return cluster->is_elected && health_slow_write_s(cluster) >= HEALTH_STALL_S;
}

void
health_check_writes(struct health_scan *scan)
{
	const struct cluster_status *cluster = &scan->cluster;
	const struct store_progress progress = replica_progress(scan->sources->replica);
	struct problem problem = {
		.type = health_writes_stop_decisions(cluster) ? PROBLEM_DECISIONS_STALLED :
								PROBLEM_MEMBER_BEHIND,
		.member = cluster->id,
		.command = "regent cluster status",
	};

	if (health_slow_write_s(cluster) == 0)
		return;
	/* A restore can keep the disk so busy that the log waits too, and then explains both. */
	if (progress.job != STORE_JOB_NONE && cluster->apply_wait_ms >= cluster->log_wait_ms)
		describe_restore(scan, &progress, &problem);
	else if (cluster->log_wait_ms >= SLOW_MS)
		describe_log(scan, &problem);
	else
		describe_applier(scan, &problem);
	problem_add(scan, &problem);
}
