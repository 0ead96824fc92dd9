/* Backups on their way to people, and back.
 *
 * A backup is written to a file of this member that has no name, so that nobody
 * holds up the state's pages, nor this member's memory, while it is fetched in
 * pieces. What is fetched no more is dropped.
 *
 * On the way back the pieces go through the log, as those of a bundle do; what
 * makes them the state is one command more (storage/state/restore.c). */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "controller/handlers/internal.h"
#include "controller/replica/blob_upload.h"

enum {
	BACKUPS_MAX = 4, /* that wait to be fetched */
	BACKUP_IDLE_MS = 60000,
	BACKUP_PIECE = 1 << 20, /* bytes of an answer */
	BACKUP_SPARE_MIB = 128, /* of the disk, that stay free */
};

#define BACKUP_ARGS(FIELD) \
	FIELD(backup, U64, OPTIONAL, "backup number on this member") \
	FIELD(offset, U64, OPTIONAL, "in bytes") \
	FIELD(sha256, STR, OPTIONAL, "digest of the whole backup")
RPC_ARGS(backup_args, BACKUP_ARGS)

/* One that was made here. */
struct backup {
	struct handlers *handlers;
	struct request *request; /* until it is made */
	int fd;
	uint64_t number;
	char cluster[2 * CLUSTER_ID_SIZE + 1];
	struct state_backup made;
	enum err e; /* why there is none */
	struct diag diag;
	struct net_timer *timer;
	struct backup *next;
};

static void
backup_free(struct backup *backup)
{
	struct backup **link = &backup->handlers->backups;

	while (*link != backup)
		link = &(*link)->next;
	*link = backup->next;
	net_timer_free(backup->timer);
	if (backup->fd >= 0)
		close(backup->fd);
	mem_free(backup);
}

static void
backup_idle(void *data)
{
	backup_free(data);
}

/* -- making one, on a worker ----------------------------------------------- */

static enum err
sink(const void *p, size_t len, void *data, struct diag *diag)
{
	const struct backup *backup = data;

	return file_write_all(backup->fd, p, len, diag);
}

static enum err
make_file(struct backup *backup)
{
	char path[PATH_MAX];

	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/backup.XXXXXX",
	    backup->handlers->rt->config->directory));
	backup->fd = mkostemp(path, O_CLOEXEC);
	if (backup->fd < 0 || unlink(path) != 0)
		return err_errno(&backup->diag, path);
	return OK;
}

/* A controller whose disk is full ends: no backup is worth that. */
static enum err
check_disk(struct backup *backup, struct state_view *view)
{
	const char *dir = backup->handlers->rt->config->directory;
	struct state_status status;
	struct statvfs disk;
	uint64_t free_mib;
	enum err e = state_status(view, &status, &backup->diag);

	if (e != OK || statvfs(dir, &disk) != 0)
		return e;
	free_mib = disk.f_bavail * disk.f_frsize >> 20;
	if (free_mib >= (status.bytes >> 20) + BACKUP_SPARE_MIB)
		return OK;
	return err_set(&backup->diag, ERR_LIMIT, "%llu MiB are left on the disk "
	    "of %s, too few to write a backup there: ask another member",
	    (unsigned long long)free_mib, dir);
}

static void
backup_make(void *data)
{
	struct backup *backup = data;
	struct state_view *view;

	backup->e = make_file(backup);
	if (backup->e == OK)
		backup->e = replica_open_view(backup->handlers->replica, &view,
		    &backup->diag);
	if (backup->e != OK)
		return;
	backup->e = check_disk(backup, view);
	if (backup->e == OK)
		backup->e = state_backup(view, str_from_c(backup->cluster),
		    sink, backup, &backup->made, &backup->diag);
	state_view_close(view);
}

/* -- on the loop ----------------------------------------------------------- */

static void
backup_made(void *data)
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
	backup->timer = net_timer_new(backup->handlers->rt->loop, backup_idle,
	    backup);
	net_timer_start(backup->timer, BACKUP_IDLE_MS, 0);
	request_done(request, wire_object(arena, (struct wire_field[]){
	    { "backup", wire_u64(arena, backup->number) },
	    { "bytes", wire_u64(arena, backup->made.bytes) },
	    { "rows", wire_u64(arena, backup->made.rows) },
	    { "revision", wire_u64(arena, backup->made.revision) },
	    { "time", value_int(backup->made.time) },
	    { NULL, VALUE_UNDEF } }), 0);
}

static void
backup_run(struct request *request)
{
	struct backup *backup, *other;
	struct cluster_status status;
	uint64_t number = 1;
	size_t n = 0;

	for (other = get_handlers(request)->backups; other != NULL;
	     other = other->next, n++)
		number = MAX(number, other->number + 1);
	if (n >= BACKUPS_MAX) {
		request_fail(request, ERR_BUSY, "%d backups are being fetched "
		    "from this member", BACKUPS_MAX);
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
	if (net_pool_submit(get_handlers(request)->rt->background_pool,
		backup_make, backup_made, backup) == OK)
		return;
	backup_free(backup);
	request_fail(request, ERR_BUSY, "too much is to be done here");
}

/* {backup, offset}: the next piece, as the answer's body. */
static void
backup_read(struct request *request)
{
	struct backup *backup = get_handlers(request)->backups;
	const struct backup_args said = get_backup_args(request);
	char *bytes;
	ssize_t n;

	while (backup != NULL && backup->number != said.backup)
		backup = backup->next;
	if (backup == NULL || backup->timer == NULL) {
		request_fail(request, ERR_NOTFOUND, "the backup is no longer "
		    "here: begin again");
		return;
	}
	bytes = arena_alloc(request->arena, BACKUP_PIECE);
	do
		n = pread(backup->fd, bytes, BACKUP_PIECE,
		    (off_t)MIN(said.offset, backup->made.bytes));
	while (n < 0 && errno == EINTR);
	if (n < 0) {
		request_fail(request, ERR_IO, "the backup cannot be read");
		return;
	}
	request->reply = str_from(bytes, (size_t)n);
	net_timer_start(backup->timer, BACKUP_IDLE_MS, 0);
	if (said.offset + (uint64_t)n >= backup->made.bytes)
		backup_free(backup);
	request_done(request, VALUE_UNDEF, 0);
}

/* -- back ------------------------------------------------------------------ */

static void
piece_put(enum err e, const struct state_result *result, void *data)
{
	struct request *request = data;

	if (e != OK)
		request_fail(request, e, "%s", err_text(e));
	else if (result->code != OK)
		request_fail(request, result->code, "%s", result->text);
	else
		request_done(request, VALUE_UNDEF, result->revision);
}

static void
put_piece(struct request *request)
{
	const struct backup_args said = get_backup_args(request);

	blob_upload_start(request->replica, request->arena, request->principal,
	    &(struct blob_range){ arena_strndup(request->arena,
	    said.sha256.p, said.sha256.len), request->body,
	    said.offset / STATE_CHUNK_SIZE }, piece_put, request);
}

/* {sha256, offset}, and bytes of the file from there as body. The first piece finds out
 * whether the others would come in vain. */
static void
backup_put(struct request *request)
{
	const struct backup_args said = get_backup_args(request);

	if (said.sha256.len != SHA256_HEX_SIZE - 1 || request->body.len == 0 ||
	    said.offset % STATE_CHUNK_SIZE != 0)
		request_fail(request, ERR_INVAL, "no piece of a backup");
	else if (said.offset == 0)
		require_member_support(request, STATE_RESTORE, put_piece);
	else
		put_piece(request);
}

static void
write_restore(struct request *request)
{
	propose_args(request, STATE_RESTORE);
}

static void
run_restore(struct request *request)
{
	require_member_support(request, STATE_RESTORE, write_restore);
}

const struct rpc_command backup_commands[] = {
	{ "backup", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_READ,
	    backup_run, NULL },
	{ "backup read", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LOCAL,
	    backup_read, backup_args_specs },
	{ "restore put", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER,
	    backup_put, backup_args_specs },
	{ "restore", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER,
	    run_restore, NULL },
	{ NULL },
};
