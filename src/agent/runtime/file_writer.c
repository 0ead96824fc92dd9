/* Double buffering: the loop collects requests while the thread works on the previous batch.
 * During a run both may read the batch's map. Only the thread uses a request's content and
 * error, and only the loop its callback. */
#include "agent/runtime/file_writer.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <unistd.h>

#include "net/io/background_task.h"

struct job {
	struct file_write request;
	struct diag *error; /* NULL on success. */
	char path[];
};

struct file_writer {
	struct net_task *task; /* NULL while closing. */
	struct map waiting, batch; /* Path to struct job, in the order of the requests. */
	bool completing; /* The callbacks of the batch are running. */
	_Atomic int64_t started_ns; /* Of the current write (monotonic), or 0. */
};

static void
job_free(struct job *job)
{
	if (job == NULL)
		return;
	buf_fini(&job->request.content);
	mem_free(job->error);
	mem_free(job);
}

/* -- The thread ------------------------------------------------------------- */

static enum err
write_in_place(const char *path, struct str content, bool append, struct diag *diag)
{
	int fd = open(path,
	    O_WRONLY | (append ? O_APPEND : O_CREAT) | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
	enum err e;

	if (fd < 0)
		return err_errno(diag, "open");
	e = file_write_all(fd, content.p, content.len, diag);
	if (e == OK && append && fdatasync(fd) != 0)
		e = err_errno(diag, "fdatasync");
	(void)close(fd);
	return e;
}

static enum err
perform(const struct file_write *request, struct diag *diag)
{
	struct str content = buf_str(&request->content);
	const char *path = request->path;

	switch (request->mode) {
	case FILE_WRITE_REMOVE:
		return unlink(path) == 0 || errno == ENOENT ? OK : err_errno(diag, "unlink");
	case FILE_WRITE_UNSYNCED:
	case FILE_WRITE_APPEND:
		return write_in_place(path, content, request->mode == FILE_WRITE_APPEND, diag);
	case FILE_WRITE_PUBLIC:
		return file_write_public(path, content.p, content.len, diag);
	case FILE_WRITE_ATOMIC:
		break;
	}
	return file_write_atomic(path, content.p, content.len, diag);
}

static void
write_batch(void *data)
{
	struct file_writer *writer = data;
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&writer->batch, &i)) != NULL;) {
		struct job *job = entry->data;
		struct diag diag = { 0 };

		atomic_store(&writer->started_ns, clock_mono_ns());
		if (perform(&job->request, &diag) != OK)
			job->error = memcpy(mem_alloc(sizeof(diag)), &diag, sizeof(diag));
	}
	atomic_store(&writer->started_ns, 0);
}

/* -- The event loop --------------------------------------------------------- */

/* A callback may submit or detach requests, also those of this batch. */
static void
complete_batch(struct file_writer *writer)
{
	struct map_entry *entry;

	writer->completing = true;
	for (size_t i = 0; (entry = map_next(&writer->batch, &i)) != NULL;) {
		struct job *job = map_delete(&writer->batch, entry->key);

		if (job->request.done != NULL)
			job->request.done(job->request.owner, job->error);
		job_free(job);
	}
	map_fini(&writer->batch);
	writer->completing = false;
}

static void
start_batch(struct file_writer *writer)
{
	if (writer->waiting.n == 0 || writer->completing || net_task_is_running(writer->task))
		return;
	writer->batch = writer->waiting;
	writer->waiting = (struct map){ 0 };
	net_task_start(writer->task);
}

static void
on_batch_written(void *data)
{
	complete_batch(data);
	start_batch(data);
}

struct file_writer *
file_writer_new(uv_loop_t *loop)
{
	struct file_writer *writer = mem_zalloc(sizeof(*writer));

	atomic_init(&writer->started_ns, 0);
	writer->task = net_task_new(loop, write_batch, on_batch_written, writer);
	return writer;
}

void
file_writer_close(struct file_writer *writer)
{
	if (writer == NULL)
		return;
	net_task_free(writer->task);
	writer->task = NULL;
	complete_batch(writer);
	writer->batch = writer->waiting;
	writer->waiting = (struct map){ 0 };
	write_batch(writer);
	complete_batch(writer);
	mem_free(writer);
}

void
file_writer_submit(struct file_writer *writer, struct file_write request)
{
	size_t len = strlen(request.path);
	struct job *job = mem_alloc(sizeof(*job) + len + 1);

	MUST(writer->task != NULL);
	job->request = request;
	job->request.path = memcpy(job->path, request.path, len + 1);
	job->error = NULL;
	job_free(map_delete(&writer->waiting, str_from(job->path, len)));
	if (writer->waiting.n == FILE_WRITER_WAITING_MAX) {
		struct diag diag = { 0 };

		err_at(&diag, ERR_BUSY, job->path, 0, 0, "too many files wait for the disk");
		job_free(job);
		if (request.done != NULL)
			request.done(request.owner, &diag);
		return;
	}
	(void)map_put(&writer->waiting, str_from(job->path, len), job);
	start_batch(writer);
}

bool
file_writer_is_pending(const struct file_writer *writer, const char *path)
{
	return map_has(&writer->waiting, str_from_c(path)) ||
	    map_has(&writer->batch, str_from_c(path));
}

void
file_writer_detach(struct file_writer *writer, const char *path)
{
	struct job *jobs[] = { map_get(&writer->waiting, str_from_c(path)),
		map_get(&writer->batch, str_from_c(path)) };

	for (size_t i = 0; i < ARRAY_LEN(jobs); i++)
		if (jobs[i] != NULL)
			jobs[i]->request.done = NULL;
}

int64_t
file_writer_wait_ns(const struct file_writer *writer)
{
	int64_t started_ns = atomic_load(&writer->started_ns);

	return started_ns == 0 ? 0 : clock_mono_ns() - started_ns;
}
