/* Backup and restore commands, with chunked transfer in both directions.
 *
 * A backup is written to an unlinked temporary file, so a slow download holds
 * neither an LMDB snapshot nor memory. An abandoned backup is dropped after
 * BACKUP_IDLE_MS. No backup starts before its audit record is committed.
 *
 * A restore uploads its chunks through the Raft log like a bundle. The leader verifies
 * them, and one more command then replaces the state. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "controller/handlers/internal.h"
#include "controller/replica/admission.h"
#include "controller/replica/blob_upload.h"
#include "controller/rpc/http_bridge.h"

enum {
	BACKUPS_MAX = 4, /* waiting to be downloaded */
	BACKUP_IDLE_MS = 60000,
	BACKUP_CHUNK_BYTES = 1 << 20, /* bytes per response */
	BACKUP_SPARE_MIB = 128, /* disk space that must stay free */
	FORMAT_OF_RECREATE = 2, /* the cluster format that has this argument of a restore */
};

#define BACKUP_ARGS(FIELD) \
	FIELD(backup, U64, OPTIONAL, "backup number on this member") \
	FIELD(offset, U64, OPTIONAL, "in bytes")
RPC_ARGS(backup_args, BACKUP_ARGS)

/* A backup that is being created or downloaded. */
struct backup {
	struct handlers *handlers;
	struct request *request; /* that a worker is busy with, or NULL */
	int fd;
	uint64_t number;
	char cluster[2 * CLUSTER_ID_SIZE + 1];
	struct state_backup summary;
	enum err e; /* result of the worker */
	struct diag diag;
	uint64_t offset; /* of the chunk that a worker reads */
	char *chunk; /* in the request's arena */
	ssize_t chunk_len; /* -1 after an error */
	struct net_timer *timer;
	struct backup *next;
};

static void
close_job(void *data)
{
	const struct backup *backup = data;

	close(backup->fd);
}

/* Closing the file frees its blocks, which waits for the disk. */
static void
backup_free(struct backup *backup)
{
	struct backup **link = &backup->handlers->backups;

	while (*link != backup)
		link = &(*link)->next;
	*link = backup->next;
	net_timer_free(backup->timer);
	if (backup->fd >= 0) {
		if (net_pool_submit(backup->handlers->rt->background_pool, close_job, mem_free,
			backup) == OK)
			return;
		close_job(backup);
	}
	mem_free(backup);
}

static void
backup_idle(void *data)
{
	backup_free(data);
}

/* Creating a backup, on a worker */

static enum err
sink(const void *p, size_t len, void *data, struct diag *diag)
{
	const struct backup *backup = data;

	return file_write_all(backup->fd, p, len, diag);
}

static enum err
create_file(struct backup *backup)
{
	char path[PATH_MAX];

	(void)snprintf(path, sizeof(path), "%s/backup.XXXXXX",
	    backup->handlers->rt->config->data_dir);
	backup->fd = mkostemp(path, O_CLOEXEC);
	if (backup->fd < 0 || unlink(path) != 0)
		return err_errno(&backup->diag, path);
	return OK;
}

/* Checks for enough disk space, because a controller exits when its disk is full. */
static enum err
check_disk(struct backup *backup, struct state_view *view)
{
	const char *dir = backup->handlers->rt->config->data_dir;
	struct state_status status;
	struct statvfs disk;
	uint64_t free_mib;
	enum err e = state_status(view, &status, &backup->diag);

	if (e != OK || statvfs(dir, &disk) != 0)
		return e;
	free_mib = disk.f_bavail * disk.f_frsize >> 20;
	if (free_mib >= (status.bytes >> 20) + BACKUP_SPARE_MIB)
		return OK;
	return err_set(&backup->diag, ERR_LIMIT,
	    "not enough disk space for a backup: %llu MiB are free in %s; use another member",
	    (unsigned long long)free_mib, dir);
}

static void
create_job(void *data)
{
	struct backup *backup = data;
	struct state_view *view;

	backup->e = create_file(backup);
	if (backup->e == OK)
		backup->e = replica_open_view(backup->handlers->replica, &view, &backup->diag);
	if (backup->e != OK)
		return;
	backup->e = check_disk(backup, view);
	if (backup->e == OK)
		backup->e = state_backup(view, str_from_c(backup->cluster), sink, backup,
		    &backup->summary, &backup->diag);
	state_view_close(view);
}

/* Downloading, on the event loop */

static void
on_created(void *data)
{
	struct backup *backup = data;
	struct request *request = backup->request;
	struct arena *arena = request->arena;

	backup->request = NULL;
	if (backup->e != OK) {
		request_fail_diag(request, &backup->diag);
		backup_free(backup);
		return;
	}
	backup->timer = net_timer_new(backup->handlers->rt->loop, backup_idle, backup);
	net_timer_start(backup->timer, BACKUP_IDLE_MS, 0);
	request_done(request,
	    OBJECT(arena, { "backup", wire_u64(arena, backup->number) },
		{ "bytes", wire_u64(arena, backup->summary.bytes) },
		{ "rows", wire_u64(arena, backup->summary.rows) },
		{ "revision", wire_u64(arena, backup->summary.revision) },
		{ "time", value_int(backup->summary.time) }),
	    0);
}

static void
start_backup(struct request *request)
{
	struct backup *backup, *other;
	struct cluster_status status;
	uint64_t number = 1;
	size_t n = 0;

	for (other = get_handlers(request)->backups; other != NULL; other = other->next, n++)
		number = MAX(number, other->number + 1);
	if (n >= BACKUPS_MAX) {
		request_fail(request, ERR_BUSY,
		    "%d backups are already being downloaded from this member", BACKUPS_MAX);
		return;
	}
	backup = mem_zalloc(sizeof(*backup));
	*backup = (struct backup){ .handlers = get_handlers(request),
		.request = request,
		.fd = -1,
		.number = number,
		.next = get_handlers(request)->backups };
	get_handlers(request)->backups = backup;
	cluster_status(replica_cluster(request->replica), &status);
	hex_encode(status.cluster_id, CLUSTER_ID_SIZE, backup->cluster);
	if (net_pool_submit_for(get_handlers(request)->rt->background_pool, STR("/backup"),
		create_job, on_created, backup) == OK)
		return;
	backup_free(backup);
	request_fail(request, ERR_BUSY, "this member's job queue is full: try again later");
}

static void
on_audited(struct request *audit, enum err code, const char *text, struct value result,
    uint64_t revision, bool more)
{
	UNUSED(result);
	UNUSED(revision);
	UNUSED(more);
	if (code == OK)
		start_backup(audit->owner);
	else
		request_fail(audit->owner, code, "cannot record the backup in the audit log: %s",
		    text == NULL ? err_text(code) : text);
	request_free(audit);
}

/* Any member can create a backup, but only the leader can audit it. */
static void
run_backup(struct request *request)
{
	struct request *audit = request_new(request->rpc);
	const struct wire_message message = request_build_message(audit->arena, "backup audit",
	    value_object_from(NULL, 0), request_remaining_ms(request));

	audit->owner = request;
	audit->respond = on_audited;
	audit->principal = request->principal;
	audit->rbac_enforced = request->rbac_enforced;
	audit->caller = request->caller;
	request_start(audit, &message);
}

static void
run_backup_audit(struct request *request)
{
	request_propose(request, STATE_RECORD_EVENT,
	    wire_object(request->arena,
		ARGS_FIELDS(record_event, .event = value_string_c("backup"),
		    .text = value_string_c("requested a backup"))));
}

/* Runs on a worker. */
static void
read_job(void *data)
{
	struct backup *backup = data;

	do
		backup->chunk_len = pread(backup->fd, backup->chunk, BACKUP_CHUNK_BYTES,
		    (off_t)backup->offset);
	while (backup->chunk_len < 0 && errno == EINTR);
}

static void
on_chunk_read(void *data)
{
	struct backup *backup = data;
	struct request *request = backup->request;

	backup->request = NULL;
	net_timer_start(backup->timer, BACKUP_IDLE_MS, 0);
	if (backup->chunk_len < 0) {
		request_fail(request, ERR_IO, "cannot read the backup file");
		return;
	}
	request->reply = str_from(backup->chunk, (size_t)backup->chunk_len);
	if (backup->offset + request->reply.len >= backup->summary.bytes)
		backup_free(backup);
	request_done(request, VALUE_UNDEF, 0);
}

/* Handles "backup read": responds with the chunk at `offset` as the body. */
static void
run_backup_read(struct request *request)
{
	struct backup *backup = get_handlers(request)->backups;
	const struct backup_args args = get_backup_args(request);

	while (backup != NULL && backup->number != args.backup)
		backup = backup->next;
	if (backup == NULL || backup->timer == NULL) {
		request_fail(request, ERR_NOTFOUND, "the backup has expired: start a new one");
		return;
	}
	if (backup->request != NULL) {
		request_fail(request, ERR_BUSY, "another part of the backup is being read");
		return;
	}
	backup->offset = MIN(args.offset, backup->summary.bytes);
	backup->chunk = arena_alloc(request->arena, BACKUP_CHUNK_BYTES);
	if (net_pool_submit(backup->handlers->rt->background_pool, read_job, on_chunk_read,
		backup) != OK) {
		request_fail(request, ERR_BUSY, "this member's job queue is full: try again later");
		return;
	}
	backup->request = request;
	net_timer_stop(backup->timer);
}

/* Restoring */

static void
on_chunk_stored(enum err e, const struct state_result *result, void *data)
{
	struct request *request = data;

	if (e != OK)
		request_fail(request, e, "%s", err_text(e));
	else if (result->code != OK)
		request_fail(request, result->code, "%s", result->text);
	else
		request_done(request, VALUE_UNDEF, result->revision);
}

/* Handles "restore put", whose body is the chunk at `offset`. */
static void
run_restore_put(struct request *request)
{
	const struct backup_args args = get_backup_args(request);

	if (request->body.len == 0 || args.offset % STATE_CHUNK_SIZE != 0)
		request_fail(request, ERR_INVAL, "invalid backup chunk: check offset and body");
	else
		blob_upload_start(request->replica, request->arena, request->principal,
		    &(struct blob_range){ STATE_RESTORE_BLOB, request->body,
			args.offset / STATE_CHUNK_SIZE, STR("") },
		    on_chunk_stored, request);
}

struct verification {
	struct request *request;
	struct format_addition need;
	enum err e;
	struct diag diag;
};

static void
verify_job(void *data)
{
	struct verification *v = data;
	struct request *request = v->request;
	struct state_view *view;

	v->e = replica_open_view(request->replica, &view, &v->diag);
	if (v->e != OK)
		return;
	/* A retry gets its original result, although the upload may be gone. */
	if (!state_is_duplicate(view, request->client, request->seq))
		v->e = state_verify_restore(view, request->args, &v->need, &v->diag);
	state_view_close(view);
}

static void
propose_restore(struct request *request)
{
	if (replica_format(request->replica) >= FORMAT_OF_RECREATE)
		request->args = value_object_with(request->arena, request->args,
		    value_string_c("recreate"), value_bool(true));
	propose_args(request, STATE_RESTORE_BACKUP);
}

/* The format is checked first, because it explains why a newer backup looks invalid. */
static void
on_verified(void *data)
{
	struct verification *v = data;

	if (admission_check_format(v->request->replica, v->need, &v->diag) != OK)
		request_fail(v->request, ERR_REFUSED,
		    "%s; or restore a backup that was taken before the format was raised",
		    v->diag.text);
	else if (v->e != OK)
		request_fail_diag(v->request, &v->diag);
	else
		propose_restore(v->request);
}

static void
run_restore(struct request *request)
{
	struct verification *v = arena_zalloc(request->arena, sizeof(*v));

	v->request = request;
	if (net_pool_submit_for(get_handlers(request)->rt->background_pool, STR("/backup"),
		verify_job, on_verified, v) != OK)
		request_fail(request, ERR_BUSY, "this member's job queue is full: try again later");
}

const struct rpc_command backup_commands[] = {
	{ "backup", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_READ, run_backup, NULL },
	{ "backup audit", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER, run_backup_audit, NULL },
	{ "backup read", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LOCAL, run_backup_read,
	    backup_args_specs },
	{ "restore put", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER, run_restore_put,
	    backup_args_specs },
	{ "restore", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER, run_restore, NULL },
	{ NULL },
};
