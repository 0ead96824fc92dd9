/* Evicts expendable files under disk pressure, the least valuable first. */
#include "controller/windows/disk_reclaim.h"

#include <sys/statvfs.h>

#include "controller/replica/history_writer.h"
#include "controller/windows/block_store.h"

enum {
	POLL_MS = 1000,
	SETTLE_POLLS = 5, /* pause after a deletion; some file systems report free space late */
	LOG_RESERVE_BYTES = 128 << 20, /* the Raft log between snapshots, with a margin */
	STATE_COPIES = 2, /* a snapshot, and the database that is restored from it */
	/* Each store keeps this much of its newest data. It explains the incident at hand,
	 * and would make little room for the Raft log. */
	KEEP_BYTES = 8 << 20,
};

struct disk_reclaimer {
	const struct runtime *rt;
	struct replica *replica;
	struct history_writer *history; /* NULL if disabled */
	struct net_timer *timer;
	uint64_t deleted_bytes;
	unsigned skipped_polls;
	bool busy; /* a job is running, and owns the fields below */
	uint64_t needed, freed;
	bool ample; /* twice the reserve is free */
};

static uint64_t
reserve_bytes(const struct replica *replica)
{
	struct state_status status = { .bytes = 0 };
	struct state_view *view;

	if (replica_open_view(replica, &view, NULL) == OK) {
		(void)state_status(view, &status, NULL);
		state_view_close(view);
	}
	return LOG_RESERVE_BYTES + STATE_COPIES * (status.bytes + status.restore_bytes);
}

static void
count_freed(struct disk_reclaimer *r, const char *store, uint64_t bytes)
{
	if (bytes != 0)
		log_warn("disk space is low, deleted the oldest data: store=%s size_kib=%llu",
		    store, (unsigned long long)bytes >> 10);
	r->freed += bytes;
	r->needed -= MIN(bytes, r->needed);
}

static void
reclaim(void *data)
{
	struct disk_reclaimer *r = data;
	uint64_t reserve = reserve_bytes(r->replica), available;
	const char *dir = r->rt->config->data_dir;
	struct statvfs disk;

	r->freed = 0;
	/* A file system without a size, such as ramfs, reports zeros. */
	if (statvfs(dir, &disk) != 0 || disk.f_blocks == 0)
		return;
	available = (uint64_t)disk.f_bavail * disk.f_frsize;
	r->ample = available >= 2 * reserve;
	if (available >= reserve)
		return;
	r->needed = reserve - available;
	count_freed(r, "metrics_10s",
	    block_store_reclaim(dir, WINDOW_INTERVAL_S, r->needed, KEEP_BYTES));
	count_freed(r, "metrics_60s",
	    block_store_reclaim(dir, BLOCK_MINUTE_S, r->needed, KEEP_BYTES));
	if (r->history == NULL)
		return;
	count_freed(r, "decisions",
	    history_reclaim(history_writer_store(r->history), r->needed, KEEP_BYTES));
	count_freed(r, "rollups",
	    history_reclaim(history_writer_rollups(r->history), r->needed, KEEP_BYTES));
}

static void
on_reclaimed(void *data)
{
	struct disk_reclaimer *r = data;

	r->busy = false;
	r->deleted_bytes = r->ample ? 0 : r->deleted_bytes + r->freed;
	r->skipped_polls = r->freed != 0 ? SETTLE_POLLS : 0;
}

static void
on_timer(void *data)
{
	struct disk_reclaimer *r = data;

	if (r->skipped_polls != 0)
		r->skipped_polls--;
	else if (!r->busy && !r->rt->stopping)
		r->busy = net_pool_submit(r->rt->pool, reclaim, on_reclaimed, r) == OK;
}

struct disk_reclaimer *
disk_reclaimer_start(const struct runtime *rt, struct replica *replica)
{
	struct disk_reclaimer *r = mem_alloc(sizeof(*r));

	*r = (struct disk_reclaimer){ .rt = rt,
		.replica = replica,
		.history = replica_history(replica),
		.timer = net_timer_new(rt->loop, on_timer, r) };
	reclaim(r);
	on_reclaimed(r);
	net_timer_start(r->timer, POLL_MS, POLL_MS);
	return r;
}

uint64_t
disk_reclaimer_deleted_bytes(const struct disk_reclaimer *reclaimer)
{
	return reclaimer == NULL ? 0 : reclaimer->deleted_bytes;
}
