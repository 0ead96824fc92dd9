/* Wraps raft_uv for write-ahead log (WAL) storage only. Its own transport would
 * trust any client and unchecked lengths, so a stub replaces it. Term and vote
 * are also written to a checksummed file. */
#include "storage/raft/disk.h"

#include <stdio.h>
#include <string.h>

#include "storage/raft/truncate.h"

static int
transport_init(struct raft_uv_transport *transport, raft_id id, const char *address)
{
	UNUSED(transport);
	UNUSED(id);
	UNUSED(address);
	return 0;
}

static int
transport_listen(struct raft_uv_transport *transport, raft_uv_accept_cb cb)
{
	UNUSED(transport);
	UNUSED(cb);
	return 0;
}

static int
transport_connect(struct raft_uv_transport *transport, struct raft_uv_connect *req, raft_id id,
    const char *address, raft_uv_connect_cb cb)
{
	UNUSED(transport);
	UNUSED(req);
	UNUSED(id);
	UNUSED(address);
	UNUSED(cb);
	return RAFT_NOCONNECTION;
}

static void
transport_close(struct raft_uv_transport *transport, raft_uv_transport_close_cb cb)
{
	cb(transport);
}

/* Term and vote */

static int
to_raft_status(struct disk *disk, enum err e, const struct diag *diag)
{
	if (e == OK)
		return 0;
	snprintf(disk->io.errmsg, sizeof(disk->io.errmsg), "%.*s", (int)sizeof(disk->io.errmsg) - 1,
	    diag->text);
	return RAFT_IOERR;
}

static int
write_vote(struct disk *disk, const struct vote *vote)
{
	struct diag diag = { 0 };

	disk->vote = *vote;
	return to_raft_status(disk, vote_save(disk->dir, vote, &diag), &diag);
}

static int
set_term(struct raft_io *io, raft_term term)
{
	struct disk *disk = CONTAINER_OF(io, struct disk, io);
	int status = write_vote(disk, &(struct vote){ .term = term });

	return status != 0 ? status : disk->set_term(io, term);
}

static int
set_vote(struct raft_io *io, raft_id server_id)
{
	struct disk *disk = CONTAINER_OF(io, struct disk, io);
	int status = write_vote(disk, &(struct vote){ disk->vote.term, server_id });

	return status != 0 ? status : disk->set_vote(io, server_id);
}

/* Truncation */

struct first_append { /* the first append after a truncation */
	struct raft_io_append req;
	struct disk *disk;
	uint64_t truncation;
	struct raft_io_append *core_req;
	raft_io_append_cb cb;
};

static void
on_first_append(struct raft_io_append *req, int status)
{
	struct first_append *first = CONTAINER_OF(req, struct first_append, req);
	struct raft_io_append *core_req = first->core_req;
	raft_io_append_cb cb = first->cb;
	struct disk *disk = first->disk;
	struct diag diag = { 0 };

	/* Another truncation may have started in the meantime. */
	if (status == 0 && disk->n_truncations == first->truncation)
		status = to_raft_status(disk, truncation_end(disk->dir, &diag), &diag);
	raft_free(first);
	cb(core_req, status);
}

static int
append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[],
    unsigned n, raft_io_append_cb cb)
{
	struct disk *disk = CONTAINER_OF(io, struct disk, io);
	struct first_append *first;
	int status;

	if (disk->truncated_at == 0)
		return disk->append(io, req, entries, n, cb);
	first = raft_malloc(sizeof(*first));
	*first = (struct first_append){
		.disk = disk, .truncation = disk->n_truncations, .core_req = req, .cb = cb
	};
	status = disk->append(io, &first->req, entries, n, on_first_append);
	if (status == 0)
		disk->truncated_at = 0;
	else
		raft_free(first);
	return status;
}

static int
truncate_log(struct raft_io *io, raft_index index)
{
	struct disk *disk = CONTAINER_OF(io, struct disk, io);
	struct diag diag = { 0 };
	int status;

	disk->n_truncations++;
	disk->truncated_at = disk->truncated_at == 0 ? index : MIN(disk->truncated_at, index);
	status = to_raft_status(disk, truncation_begin(disk->dir, disk->truncated_at, &diag),
	    &diag);
	return status != 0 ? status : disk->truncate(io, index);
}

/* Jobs in libuv's pool */

struct async_job {
	uv_work_t work;
	struct raft_io_async_work *req;
	raft_io_async_work_cb cb;
	int status;
};

static void
job_run(uv_work_t *work)
{
	struct async_job *job = CONTAINER_OF(work, struct async_job, work);

	job->status = job->req->work(job->req);
}

static void
job_done(uv_work_t *work, int status)
{
	struct async_job *job = CONTAINER_OF(work, struct async_job, work);

	job->cb(job->req, status != 0 ? RAFT_CANCELED : job->status);
	mem_free(job);
}

int
disk_async_work(struct raft_io *io, struct raft_io_async_work *req, raft_io_async_work_cb cb)
{
	struct disk *disk = CONTAINER_OF(io, struct disk, io);
	struct async_job *job = mem_alloc(sizeof(*job));

	*job = (struct async_job){ .req = req, .cb = cb };
	if (uv_queue_work(disk->loop, &job->work, job_run, job_done) == 0)
		return 0;
	mem_free(job);
	return RAFT_IOERR;
}

enum err
disk_init(struct disk *disk, uv_loop_t *loop, const char *dir, const struct vote *vote,
    struct diag *diag)
{
	int status;

	memset(disk, 0, sizeof(*disk));
	disk->transport.init = transport_init;
	disk->transport.listen = transport_listen;
	disk->transport.connect = transport_connect;
	disk->transport.close = transport_close;
	status = disk_version_init(disk, loop, dir);
	if (status != 0)
		return err_set(diag, ERR_IO, "%s: %s: %s", dir, raft_strerror(status),
		    disk->io.errmsg);
	disk->loop = loop;
	disk->dir = dir;
	disk->vote = *vote;
	disk->set_term = disk->io.set_term;
	disk->set_vote = disk->io.set_vote;
	disk->io.set_term = set_term;
	disk->io.set_vote = set_vote;
	disk->truncate = disk->io.truncate;
	disk->append = disk->io.append;
	disk->io.truncate = truncate_log;
	disk->io.append = append;
	/* Auto-recovery would discard unreadable entries and then vote without them. */
	raft_uv_set_auto_recovery(&disk->io, false);
	return OK;
}

void
disk_fini(struct disk *disk)
{
	raft_uv_close(&disk->io);
}
