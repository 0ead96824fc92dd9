/* Request queues with group commit, between libraft and the Raft log's database.
 *
 * libraft does not say at which index it appends. The store follows that index through appends,
 * truncations and installs, and the database refuses a write that does not continue its log.
 *
 * The owner bounds the writer's queue through log_store_backlog(). libraft bounds the other one: it
 * writes one snapshot at a time, and reads one for each follower that needs it. */
#include "storage/raft/log_store.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "storage/raft/snapshot_file.h"

enum request_kind {
	REQUEST_COMMIT, /* for the writer; all others are for the snapshot worker */
	REQUEST_WRITE_FILE, /* becomes a commit, which names the file */
	REQUEST_READ_FILE,
	REQUEST_REMOVE_FILE,
};

struct request {
	struct log_write write; /* links the queue; a file request uses only its index */
	enum request_kind kind;
	libraft_vote_cb *vote_cb;
	void *vote_data;
	size_t entry_bytes;
	struct raft_io_append *append;
	raft_io_append_cb append_cb;
	const struct raft_snapshot *snapshot_to_write; /* borrowed until the callback */
	struct raft_io_snapshot_put *put;
	raft_io_snapshot_put_cb put_cb;
	struct raft_snapshot *snapshot_read;
	struct raft_io_snapshot_get *get;
	raft_io_snapshot_get_cb get_cb;
};

struct queue {
	struct log_write *first, *last;
};

struct worker {
	struct queue waiting;
	/* While `job` is not empty, it and the result belong to the worker's thread. */
	struct queue job;
	enum err result;
	struct diag diag;
};

struct log_store {
	struct log_store_options options;
	struct log_db *db;
	struct worker workers[LOG_WORKER__COUNT];
	struct queue finished; /* requests whose callbacks are due */
	raft_index next; /* index of the next append, after all queued writes */
	raft_index snapshot_index; /* of the last snapshot whose callback has run */
	size_t backlog_bytes;
	uint64_t n_commits_queued, n_commits_done;
	struct { /* read at the start, and kept until libraft loads it */
		struct raft_snapshot *snapshot;
		struct raft_entry *entries;
		size_t n_entries;
	} loaded;
};

/* Queues */

static struct request *
request_new(enum request_kind kind, struct log_write write)
{
	struct request *request = mem_alloc(sizeof(*request));

	*request = (struct request){ .write = write, .kind = kind };
	return request;
}

static void
queue_push(struct queue *queue, struct request *request)
{
	request->write.next = NULL;
	if (queue->first == NULL)
		queue->first = &request->write;
	else
		queue->last->next = &request->write;
	queue->last = &request->write;
}

/* Removes and returns the first request, or NULL. */
static struct request *
queue_pop(struct queue *queue)
{
	struct log_write *write = queue->first;

	if (write == NULL)
		return NULL;
	queue->first = write->next;
	return CONTAINER_OF(write, struct request, write);
}

static void
queue_move_all(struct queue *from, struct queue *to)
{
	struct request *request;

	while ((request = queue_pop(from)) != NULL)
		queue_push(to, request);
}

static void
queue_fini(struct queue *queue)
{
	struct request *request;

	while ((request = queue_pop(queue)) != NULL) {
		snapshot_free(request->snapshot_read);
		mem_free(request);
	}
}

/* Workers */

/* Starts the worker, if it is idle and has requests. */
static void
start_next_job(struct log_store *store, enum log_worker id)
{
	struct worker *worker = &store->workers[id];

	if (worker->job.first != NULL || worker->waiting.first == NULL)
		return;
	if (id == LOG_WORKER_WRITER)
		queue_move_all(&worker->waiting, &worker->job);
	else
		queue_push(&worker->job, queue_pop(&worker->waiting));
	store->options.start_worker(id, store->options.data);
}

static void
submit(struct log_store *store, struct request *request)
{
	enum log_worker id = request->kind == REQUEST_COMMIT ? LOG_WORKER_WRITER :
							       LOG_WORKER_SNAPSHOTS;

	store->n_commits_queued += request->kind == REQUEST_COMMIT;
	queue_push(&store->workers[id].waiting, request);
	start_next_job(store, id);
}

static enum err
run_job(struct log_store *store, struct request *first, struct diag *diag)
{
	const char *dir = store->options.dir;

	switch (first->kind) {
	case REQUEST_COMMIT:
		return log_db_commit(store->db, &first->write, diag);
	case REQUEST_WRITE_FILE:
		return snapshot_file_write(dir, first->snapshot_to_write, diag);
	case REQUEST_READ_FILE:
		return snapshot_file_read(dir, first->write.index, &first->snapshot_read, diag);
	case REQUEST_REMOVE_FILE:
		return snapshot_file_remove(dir, first->write.index, diag);
	}
	return ERR_INVAL;
}

void
log_store_work(struct log_store *store, enum log_worker id)
{
	struct worker *worker = &store->workers[id];

	worker->result = run_job(store, CONTAINER_OF(worker->job.first, struct request, write),
	    &worker->diag);
}

static void
die(const struct log_store *store, const char *action, const struct diag *diag)
{
	char reason[DIAG_TEXT_MAX + 128], text[DIAG_TEXT_MAX];

	diag_format(diag, text, sizeof(text));
	snprintf(reason, sizeof(reason), "%s failed: %s", action, text);
	store->options.die(reason, store->options.data);
	MUST(!"die() has returned");
}

/* Removes the previous snapshot. Reads of it were queued earlier, so they end first. */
static void
replace_snapshot(struct log_store *store, raft_index index)
{
	struct log_write previous = { .index = store->snapshot_index };

	store->snapshot_index = index;
	if (previous.index != 0)
		submit(store, request_new(REQUEST_REMOVE_FILE, previous));
}

static void
finish_commit(struct log_store *store, const struct request *request)
{
	store->backlog_bytes -= request->entry_bytes;
	store->n_commits_done++;
	if (store->options.on_durable != NULL)
		store->options.on_durable(&request->write, store->options.data);
	if (request->write.kind == LOG_WRITE_VOTE) {
		request->vote_cb(request->write.term, request->write.voted_for, request->vote_data);
	} else if (request->write.kind == LOG_WRITE_APPEND) {
		request->append_cb(request->append, 0);
	} else if (request->write.kind == LOG_WRITE_SNAPSHOT) {
		replace_snapshot(store, request->write.index);
		request->put_cb(request->put, 0);
	}
}

/* Frees the request first, because a callback may end a simulated process and not return. */
static void
finish(struct log_store *store, struct request *allocated)
{
	const struct request request = *allocated;

	if (request.kind == REQUEST_WRITE_FILE) {
		allocated->kind = REQUEST_COMMIT;
		submit(store, allocated);
		return;
	}
	mem_free(allocated);
	if (request.kind == REQUEST_COMMIT)
		finish_commit(store, &request);
	else if (request.kind == REQUEST_READ_FILE)
		request.get_cb(request.get, request.snapshot_read, 0);
}

void
log_store_complete(struct log_store *store, enum log_worker id)
{
	struct worker *worker = &store->workers[id];
	struct request *request;

	if (worker->result != OK)
		die(store, id == LOG_WORKER_WRITER ? "writing the log" : "accessing a snapshot",
		    &worker->diag);
	queue_move_all(&worker->job, &store->finished);
	start_next_job(store, id);
	while ((request = queue_pop(&store->finished)) != NULL)
		finish(store, request);
}

/* raft_io methods */

static int
io_load(struct raft_io *io, raft_term *term, raft_id *voted_for, struct raft_snapshot **snapshot,
    raft_index *start_index, struct raft_entry *entries[], size_t *n_entries)
{
	struct log_store *store = io->impl;
	struct log_state state = log_db_state(store->db);

	*term = state.term;
	*voted_for = state.voted_for;
	*start_index = state.first;
	*snapshot = store->loaded.snapshot;
	*entries = store->loaded.entries;
	*n_entries = store->loaded.n_entries;
	memset(&store->loaded, 0, sizeof(store->loaded));
	return 0;
}

void
log_store_vote(struct raft_io *io, raft_term term, raft_id voted_for, libraft_vote_cb *cb,
    void *data)
{
	struct request *request = request_new(REQUEST_COMMIT,
	    (struct log_write){ .kind = LOG_WRITE_VOTE, .term = term, .voted_for = voted_for });

	request->vote_cb = cb;
	request->vote_data = data;
	submit(io->impl, request);
}

/* libraft keeps the entries until the callback, so the writer needs no copy. */
static int
io_append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[],
    unsigned n, raft_io_append_cb cb)
{
	struct log_store *store = io->impl;
	struct request *request = request_new(REQUEST_COMMIT,
	    (struct log_write){ .kind = LOG_WRITE_APPEND,
		.index = store->next,
		.entries = entries,
		.n_entries = n });

	request->append = req;
	request->append_cb = cb;
	for (unsigned i = 0; i < n; i++)
		request->entry_bytes += entries[i].buf.len;
	store->backlog_bytes += request->entry_bytes;
	store->next += n;
	submit(store, request);
	return 0;
}

static int
io_truncate(struct raft_io *io, raft_index index)
{
	struct log_store *store = io->impl;
	struct log_write write = { .kind = LOG_WRITE_TRUNCATE, .index = index };

	/* libraft 0.22 truncates before every append, usually at the end of the log. */
	if (index == store->next)
		return 0;
	store->next = index;
	submit(store, request_new(REQUEST_COMMIT, write));
	return 0;
}

static int
io_snapshot_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct log_store *store = io->impl;
	struct request *request = request_new(REQUEST_WRITE_FILE,
	    (struct log_write){
		.kind = LOG_WRITE_SNAPSHOT, .index = snapshot->index, .trailing = trailing });

	request->snapshot_to_write = snapshot;
	request->put = req;
	request->put_cb = cb;
	/* libraft appends nothing until an install has completed. */
	if (trailing == 0)
		store->next = snapshot->index + 1;
	submit(store, request);
	return 0;
}

static int
io_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *req, raft_io_snapshot_get_cb cb)
{
	struct log_store *store = io->impl;
	struct request *request = request_new(REQUEST_READ_FILE,
	    (struct log_write){ .index = store->snapshot_index });

	assert(store->snapshot_index != 0);
	request->get = req;
	request->get_cb = cb;
	submit(store, request);
	return 0;
}

/* Lifecycle */

static enum err
read_contents(struct log_store *store, struct diag *diag)
{
	const char *dir = store->options.dir;
	struct log_state state;
	enum err e = log_db_open(dir, store->options.spare_bytes, &store->db,
	    &store->loaded.entries, diag);

	if (e != OK)
		return e;
	state = log_db_state(store->db);
	store->loaded.n_entries = state.next - state.first;
	store->next = state.next;
	store->snapshot_index = state.snapshot_index;
	if (state.snapshot_index != 0)
		e = snapshot_file_read(dir, state.snapshot_index, &store->loaded.snapshot, diag);
	/* A crash can leave a file that was not named yet, or not removed yet. */
	return e == OK ? snapshot_file_remove_others(dir, state.snapshot_index, diag) : e;
}

enum err
log_store_open(const struct log_store_options *options, struct raft_io *io,
    struct log_store **ret_store, struct diag *diag)
{
	struct log_store *store = mem_zalloc(sizeof(*store));
	enum err e;

	store->options = *options;
	e = read_contents(store, diag);
	if (e != OK) {
		log_store_close(store);
		return e;
	}
	io->impl = store;
	io->load = io_load;
	io->append = io_append;
	io->truncate = io_truncate;
	io->snapshot_put = io_snapshot_put;
	io->snapshot_get = io_snapshot_get;
	*ret_store = store;
	return OK;
}

void
log_store_close(struct log_store *store)
{
	if (store == NULL)
		return;
	for (size_t i = 0; i < LOG_WORKER__COUNT; i++) {
		queue_fini(&store->workers[i].waiting);
		queue_fini(&store->workers[i].job);
	}
	queue_fini(&store->finished);
	snapshot_free(store->loaded.snapshot);
	log_entries_free(store->loaded.entries, store->loaded.n_entries);
	log_db_close(store->db);
	mem_free(store);
}

uint64_t
log_store_commits_queued(const struct log_store *store)
{
	return store->n_commits_queued;
}

uint64_t
log_store_commits_done(const struct log_store *store)
{
	return store->n_commits_done;
}

size_t
log_store_backlog(const struct log_store *store)
{
	return store->backlog_bytes;
}
