/* raft_fsm callbacks: apply, asynchronous snapshot (for log compaction) and
 * restore.
 *
 * A snapshot is taken at libraft's applied index, which the apply thread may
 * not have reached. A queued job therefore opens the view, and a libuv worker
 * waits for it and writes the dump.
 *
 * A snapshot is a header { magic, index, term, length } and the owner's dump,
 * which has its own hash. */
#include "storage/raft/fsm.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { ENVELOPE_SIZE = 32 };
static const char envelope_magic[8] = { 'R', 'G', 'S', 'N', 'A', 'P', 0, 1 };

static int
on_apply(struct raft_fsm *raft_fsm, const struct raft_buffer *buf, void **result)
{
	struct fsm *fsm = raft_fsm->data;
	/* libraft increments last_applied after this call. */
	uint64_t index = raft_last_applied(fsm->raft) + 1;

	*result = NULL;
	fsm->log_bytes += buf->len;
	/* Large entries would exhaust memory before the entry count triggers a
	 * snapshot. */
	if (fsm->log_bytes >= fsm->snapshot_bytes)
		raft_set_snapshot_threshold(fsm->raft, 1);
	if (index <= fsm->applied)
		return 0; /* replayed at startup */
	fsm->queued = index;
	applier_entry(fsm->applier, index, shim_term_at(fsm->raft, index), buf->base, buf->len);
	return 0;
}

/* Returns the number of trailing entries that fit in half of the log's byte limit. They
 * exclude the first entry, so that a member with an empty log gets the snapshot. */
static unsigned
trailing_entries(const struct fsm *fsm)
{
	const struct raft_log *log = libraft_log(fsm->raft);
	size_t bytes = 0, at = log->back;
	unsigned n = 0;

	while (n < fsm->snapshot_trailing && n + 1 < fsm->view_index && at != log->front) {
		at = (at + log->size - 1) % log->size;
		bytes += log->entries[at].buf.len;
		if (bytes > fsm->snapshot_bytes / 2)
			break;
		n++;
	}
	return MAX(n, 1);
}

static int
on_snapshot(struct raft_fsm *raft_fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
	struct fsm *fsm = raft_fsm->data;

	if (fsm->view != NULL || !shim_can_snapshot(fsm->shim))
		return RAFT_BUSY;
	fsm->view_index = raft_last_applied(fsm->raft);
	fsm->view_term = shim_term_at(fsm->raft, fsm->view_index);
	fsm->view = applier_view(fsm->applier);
	fsm->log_bytes = 0;
	fsm->snapshot_requested = false;
	raft_set_snapshot_trailing(fsm->raft, trailing_entries(fsm));
	raft_set_snapshot_threshold(fsm->raft, fsm->snapshot_entries);
	fsm->buffers[0] = (struct raft_buffer){ NULL, 0 };
	*bufs = fsm->buffers;
	*n_bufs = 1;
	return 0;
}

/* Serializes the snapshot on a libuv worker thread. */
static int
on_snapshot_async(struct raft_fsm *raft_fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
	struct fsm *fsm = raft_fsm->data;
	char header[ENVELOPE_SIZE] = { 0 };
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	unsigned char *p;

	buf_add(&bytes, header, sizeof(header));
	if (applier_dump(fsm->view, &bytes, &diag) != OK || bytes.len > CLUSTER_SNAPSHOT_MAX) {
		buf_fini(&bytes);
		return RAFT_IOERR; /* libraft skips this snapshot */
	}
	p = (unsigned char *)bytes.data;
	memcpy(p, envelope_magic, sizeof(envelope_magic));
	bytes_put_u64(p + 8, fsm->view_index);
	bytes_put_u64(p + 16, fsm->view_term);
	bytes_put_u64(p + 24, bytes.len - ENVELOPE_SIZE);
	fsm->buffers[0].len = bytes.len;
	fsm->buffers[0].base = buf_take(&bytes);
	*bufs = fsm->buffers;
	*n_bufs = 1;
	return 0;
}

static int
on_finalize(struct raft_fsm *raft_fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
	struct fsm *fsm = raft_fsm->data;

	mem_free(fsm->buffers[0].base);
	fsm->buffers[0] = (struct raft_buffer){ NULL, 0 };
	applier_view_free(fsm->view);
	fsm->view = NULL;
	*bufs = NULL;
	*n_bufs = 0;
	return 0;
}

static int
on_restore(struct raft_fsm *raft_fsm, struct raft_buffer *buf)
{
	struct fsm *fsm = raft_fsm->data;
	const unsigned char *p = buf->base;
	char message[128];
	uint64_t index;

	if (buf->len < ENVELOPE_SIZE || memcmp(p, envelope_magic, sizeof(envelope_magic)) != 0 ||
	    bytes_get_u64(p + 24) != buf->len - ENVELOPE_SIZE) {
		snprintf(message, sizeof(message), "snapshot of %zu bytes has an unknown format",
		    buf->len);
		fsm->ops->die(message, fsm->owner);
		return RAFT_CORRUPT;
	}
	index = bytes_get_u64(p + 8);
	fsm->log_bytes = 0;
	if (index <= fsm->applied || index <= fsm->queued) {
		raft_free(buf->base);
		return 0;
	}
	fsm->queued = index;
	applier_restore(fsm->applier, index, buf->base, ENVELOPE_SIZE, buf->len - ENVELOPE_SIZE);
	return 0;
}

void
fsm_request_snapshot(struct fsm *fsm)
{
	fsm->snapshot_requested = true;
	raft_set_snapshot_threshold(fsm->raft, 1);
}

void
fsm_init(struct fsm *fsm)
{
	memset(fsm, 0, sizeof(*fsm));
	fsm->raft_fsm = (struct raft_fsm){
		.version = 3,
		.data = fsm,
		.apply = on_apply,
		.snapshot = on_snapshot,
		.restore = on_restore,
		.snapshot_finalize = on_finalize,
		.snapshot_async = on_snapshot_async,
	};
}
