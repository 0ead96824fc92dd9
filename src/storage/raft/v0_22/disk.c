/* Storage settings for libraft 0.22, whose raft_uv differs from 0.15 in two
 * ways that matter.
 *
 * It still reads snapshots in the LZ4 frame format, but writes them without a
 * checksum. This file compresses them, so both versions write the same format.
 *
 * It never reports a failed write. It retries, and the retry of an append
 * dereferences the wrong pointer. The only sign of the failure is a trace
 * message, on which this file ends the process. */
#include "storage/raft/disk.h"

#include <assert.h>
#include <lz4frame.h>
#include <stdio.h>
#include <string.h>

/* A failure to create a segment is traced only when it is retried. */
enum { RETRY_MS = 100 };

struct compression {
	struct raft_io_async_work work;
	struct raft_io_snapshot_put put;
	struct disk *disk;
	unsigned trailing;
	struct raft_snapshot snapshot; /* the core's, until it is compressed */
	struct raft_buffer frame;
	struct raft_io_snapshot_put *core_req;
	raft_io_snapshot_put_cb cb;
};

/* Runs on a worker thread. */
static int
compress_snapshot(struct raft_io_async_work *work)
{
	struct compression *job = CONTAINER_OF(work, struct compression, work);
	const struct raft_buffer *data = &job->snapshot.bufs[0];
	const LZ4F_preferences_t preferences = {
		.frameInfo = { .contentChecksumFlag = LZ4F_contentChecksumEnabled,
		    .contentSize = data->len }
	};
	size_t max = LZ4F_compressFrameBound(data->len, &preferences);

	job->frame.base = mem_alloc(max);
	job->frame.len = LZ4F_compressFrame(job->frame.base, max, data->base, data->len,
	    &preferences);
	job->snapshot.bufs = &job->frame;
	return LZ4F_isError(job->frame.len) ? RAFT_IOERR : 0;
}

static void
on_put(struct raft_io_snapshot_put *put, int status)
{
	struct compression *job = CONTAINER_OF(put, struct compression, put);

	mem_free(job->frame.base);
	job->cb(job->core_req, status);
	mem_free(job);
}

static void
on_compressed(struct raft_io_async_work *work, int status)
{
	struct compression *job = CONTAINER_OF(work, struct compression, work);

	if (status == 0)
		status = job->disk->snapshot_put(&job->disk->io, job->trailing, &job->put,
		    &job->snapshot, on_put);
	if (status != 0)
		on_put(&job->put, status);
}

static int
snapshot_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct compression *job = mem_alloc(sizeof(*job));
	int status;

	assert(snapshot->n_bufs == 1);
	*job = (struct compression){ .work.work = compress_snapshot,
		.disk = CONTAINER_OF(io, struct disk, io),
		.trailing = trailing,
		.snapshot = *snapshot,
		.core_req = req,
		.cb = cb };
	status = disk_async_work(io, &job->work, on_compressed);
	if (status != 0)
		mem_free(job);
	return status;
}

/* Runs on any thread, but retries are traced only on the loop. */
static void
on_trace(struct raft_tracer *tracer, int type, const void *data)
{
	const struct raft_tracer_info *info = data;
	struct disk *disk = tracer->impl;
	char reason[RAFT_ERRMSG_BUF_SIZE + 128];

	if (type != RAFT_TRACER_DIAGNOSTIC ||
	    strncmp(info->diagnostic.message, "retry ", strlen("retry ")) != 0)
		return;
	snprintf(reason, sizeof(reason), "writing the log failed: %s",
	    info->diagnostic.message + strlen("retry "));
	disk->die(reason, disk->die_data);
}

int
disk_version_init(struct disk *disk, uv_loop_t *loop, const char *dir)
{
	int status;

	disk->transport.version = 1;
	status = raft_uv_init(&disk->io, loop, dir, &disk->transport);
	if (status != 0)
		return status;
	disk->snapshot_put = disk->io.snapshot_put;
	disk->io.snapshot_put = snapshot_put;
	disk->tracer = (struct raft_tracer){ .impl = disk, .version = 2, .emit = on_trace };
	raft_uv_set_tracer(&disk->io, &disk->tracer);
	raft_uv_set_disk_retry(&disk->io, RETRY_MS);
	return 0;
}
