/* Runs the real log store in virtual time, with latency and write errors.
 *
 * A worker's job takes two events. The first does the work, and the second
 * reports it. A crash between them leaves a write that is durable although it
 * never completed. disk_model.c follows every write, so that a restart can check
 * what the store loads.
 *
 * An injected error makes system calls fail during one job. The store must end
 * the process after such an error, and at no other time.
 *
 * A hung disk runs no job, while its member keeps running. */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "sim.h"

enum {
	/* A commit writes and syncs its pages, and writes a meta page. A snapshot file
	 * and its directory are synced. */
	COMMIT_CALLS = 3,
	SNAPSHOT_CALLS = 2,
	FILE_BYTES_MAX = 64 << 20,
};

/* Errors */

/* Prepares an error among the next `n_calls` system calls, if `is_due`. */
static void
injection_begin(struct sim *sim, bool is_due, unsigned n_calls)
{
	bool persists;
	int error;

	if (!is_due)
		return;
	persists = sim_chance(sim, 500);
	error = sim_chance(sim, 500) ? ENOSPC : EIO;
	system_calls_fail(sim_rand_below(sim, n_calls), persists, error);
}

/* Ends the injection for a worker's job, and records whether a call has failed. */
static void
injection_end(struct node *node, enum log_worker worker)
{
	struct disk *disk = &node->disk;

	disk->has_failed[worker] = system_calls_restore();
	if (!disk->has_failed[worker])
		return;
	if (worker == LOG_WORKER_SNAPSHOTS) {
		disk->fail_snapshot = false;
		sim_count(node->sim, SIM_SNAPSHOT_ERRORS);
	} else if (disk->fail_vote && disk->job_has_vote) {
		disk->fail_vote = false;
		sim_count(node->sim, SIM_VOTE_ERRORS);
	} else {
		disk->fail_log = false;
		sim_count(node->sim, SIM_LOG_ERRORS);
	}
}

static void
on_die(const char *reason, void *data)
{
	struct node *node = data;
	struct disk *disk = &node->disk;

	if (!disk->has_failed[LOG_WORKER_WRITER] && !disk->has_failed[LOG_WORKER_SNAPSHOTS])
		sim_fail(node->sim, "the log store of member %llu failed on a sound disk: %s",
		    node->id, reason);
	node_exit(reason, node);
}

/* Workers */

/* Schedules one of the two events of the worker's job. */
static void
schedule_worker(struct node *node, enum log_worker worker)
{
	struct sim *sim = node->sim;
	struct disk *disk = &node->disk;
	unsigned us = sim->faults.disk_ms * SIM_US_PER_MS;

	us = us / 2 + sim_rand_below(sim, us);
	if (disk->slow_until > sim->now)
		us += sim_rand_range(sim, 50, sim->faults.slow_disk_ms) * SIM_US_PER_MS;
	if (worker == LOG_WORKER_SNAPSHOTS && disk->snapshot_is_due)
		us += sim_rand_below(sim, sim->faults.snapshot_ms * SIM_US_PER_MS);
	sim_schedule(sim, us / 2,
	    worker == LOG_WORKER_WRITER ? EVENT_LOG_WRITER : EVENT_SNAPSHOT_WORKER, node, NULL);
}

static void
start_worker(enum log_worker worker, void *data)
{
	struct node *node = data;

	schedule_worker(node, worker);
	if (worker != LOG_WORKER_WRITER)
		return;
	node->disk.job_has_vote = node->disk.vote_is_queued;
	node->disk.vote_is_queued = false;
	fault_on_write(node);
}

void
disk_on_worker(struct node *node, enum log_worker worker)
{
	struct disk *disk = &node->disk;

	disk->has_worked[worker] = !disk->has_worked[worker];
	if (!disk->has_worked[worker]) {
		log_store_complete(disk->store, worker);
		if (disk->has_failed[worker])
			sim_fail(node->sim, "the log store of member %llu ignored a write error",
			    node->id);
		return;
	}
	if (worker == LOG_WORKER_WRITER)
		injection_begin(node->sim,
		    disk->fail_log || (disk->fail_vote && disk->job_has_vote), COMMIT_CALLS);
	else
		injection_begin(node->sim, disk->fail_snapshot, SNAPSHOT_CALLS);
	log_store_work(disk->store, worker);
	injection_end(node, worker);
	schedule_worker(node, worker);
	if (worker == LOG_WORKER_SNAPSHOTS)
		disk->snapshot_is_due = false;
}

static void
on_durable(const struct log_write *write, void *data)
{
	struct node *node = data;

	if (!model_on_durable(&node->disk.model, write))
		sim_fail(node->sim,
		    "the log store of member %llu reordered the write at entry %llu", node->id,
		    write->index);
	if (write->kind == LOG_WRITE_TRUNCATE)
		sim_count(node->sim, SIM_TRUNCATED);
	else if (write->kind == LOG_WRITE_SNAPSHOT)
		sim_count(node->sim, write->trailing == 0 ? SIM_INSTALLED : SIM_SNAPSHOTS);
}

/* raft_io methods, which record each request and pass it to the store */

static struct node *
node_from_io(struct raft_io *io)
{
	return CONTAINER_OF(io, struct node, io);
}

static int
io_load(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot,
    raft_index *start_index, struct raft_entry *entries[], size_t *n_entries)
{
	struct node *node = node_from_io(io);
	struct disk *disk = &node->disk;
	struct log_state state;

	MUST(disk->store_io.load(&disk->store_io, term, vote, snapshot, start_index, entries,
		 n_entries) == 0);
	state = (struct log_state){ .term = *term,
		.voted_for = *vote,
		.first = *start_index,
		.next = *start_index + *n_entries,
		.snapshot_index = *snapshot == NULL ? 0 : (*snapshot)->index };
	if (!model_on_load(&disk->model, &state, *snapshot, *entries))
		sim_fail(node->sim, "member %llu loaded a log that it has not written", node->id);
	return 0;
}

void
disk_store_vote(struct raft_io *io, raft_term term, raft_id vote, libraft_vote_cb *cb, void *data)
{
	struct disk *disk = &node_from_io(io)->disk;

	model_vote(&disk->model, term, vote);
	disk->vote_is_queued = true;
	log_store_vote(&disk->store_io, term, vote, cb, data);
}

static int
io_append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[],
    unsigned n, raft_io_append_cb cb)
{
	struct node *node = node_from_io(io);
	struct disk *disk = &node->disk;
	const struct model_log *log = &disk->model.latest;

	for (unsigned i = 0; i < n; i++) {
		model_append(&disk->model, &entries[i]);
		check_written(node, model_last(log), model_at(log, model_last(log)));
		if (entries[i].type == RAFT_CHANGE)
			fault_on_conf_write(node);
	}
	return disk->store_io.append(&disk->store_io, req, entries, n, cb);
}

static int
io_truncate(struct raft_io *io, raft_index index)
{
	struct disk *disk = &node_from_io(io)->disk;

	model_truncate(&disk->model, index);
	return disk->store_io.truncate(&disk->store_io, index);
}

static int
io_snapshot_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct node *node = node_from_io(io);
	struct disk *disk = &node->disk;

	model_snapshot(&disk->model, snapshot, trailing);
	check_snapshot(node, snapshot->index, disk->model.latest.snapshot.conf);
	disk->snapshot_is_due = true;
	return disk->store_io.snapshot_put(&disk->store_io, trailing, req, snapshot, cb);
}

static int
io_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *req, raft_io_snapshot_get_cb cb)
{
	struct disk *disk = &node_from_io(io)->disk;

	return disk->store_io.snapshot_get(&disk->store_io, req, cb);
}

/* Lifecycle */

void
disk_start(struct node *node)
{
	struct disk *disk = &node->disk;
	const struct log_store_options options = {
		.dir = disk->dir,
		.start_worker = start_worker,
		.on_durable = on_durable,
		.die = on_die,
		.data = node,
	};
	struct diag diag = { 0 };

	if (log_store_open(&options, &disk->store_io, &disk->store, &diag) != OK)
		sim_fail(node->sim, "member %llu cannot open its log: %s", node->id, diag.text);
	node->io.load = io_load;
	node->io.append = io_append;
	node->io.truncate = io_truncate;
	node->io.snapshot_put = io_snapshot_put;
	node->io.snapshot_get = io_snapshot_get;
}

void
disk_crash(struct node *node)
{
	struct disk *disk = &node->disk;

	node->sim->counts[SIM_LOST] += disk->model.pending.n;
	log_store_close(disk->store);
	disk->store = NULL;
	memset(disk->has_worked, 0, sizeof(disk->has_worked));
	memset(disk->has_failed, 0, sizeof(disk->has_failed));
	disk->snapshot_is_due = disk->vote_is_queued = false;
}

void
disk_create(struct node *node, const struct raft_configuration *conf)
{
	struct disk *disk = &node->disk;
	struct diag diag = { 0 };

	snprintf(disk->dir, sizeof(disk->dir), "%s/raft", node->dir);
	if (log_db_create(disk->dir, conf, &diag) != OK)
		sim_fail(node->sim, "member %llu cannot create its log: %s", node->id, diag.text);
	model_fini(&disk->model);
	model_init(&disk->model, conf);
}

/* Images */

/* Replaces the directory `to` with a copy of the files in `from`. */
static void
copy_files(struct sim *sim, const char *from, const char *to)
{
	struct diag diag = { 0 };
	struct buf bytes = { 0 };
	DIR *dir = opendir(from);
	const struct dirent *entry;
	char path[PATH_MAX];
	enum err e = dir == NULL ? err_errno(&diag, from) : file_remove_tree(to, &diag);

	if (e == OK)
		e = file_make_dirs(to, &diag);
	while (e == OK && (entry = readdir(dir)) != NULL) {
		if (entry->d_name[0] == '.')
			continue;
		buf_clear(&bytes);
		snprintf(path, sizeof(path), "%s/%s", from, entry->d_name);
		e = file_read(path, FILE_BYTES_MAX, &bytes, &diag);
		snprintf(path, sizeof(path), "%s/%s", to, entry->d_name);
		if (e == OK)
			e = file_write_atomic(path, bytes.data, bytes.len, &diag);
	}
	if (e != OK)
		sim_fail(sim, "cannot copy a disk: %s", diag.text);
	if (dir != NULL)
		closedir(dir);
	buf_fini(&bytes);
}

void
disk_save_image(struct node *node)
{
	struct disk_image *image = &node->image;

	snprintf(image->dir, sizeof(image->dir), "%s.image", node->dir);
	copy_files(node->sim, node->disk.dir, image->dir);
	model_fini(&image->model);
	model_copy(&image->model, &node->disk.model);
}

void
disk_restore_image(struct node *node)
{
	copy_files(node->sim, node->image.dir, node->disk.dir);
	model_fini(&node->disk.model);
	model_copy(&node->disk.model, &node->image.model);
}
