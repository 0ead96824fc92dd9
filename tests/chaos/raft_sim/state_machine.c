/* Simulated state machine thread, and libraft's raft_fsm callbacks.
 *
 * As in src/storage/raft, the apply callback only queues a job. Jobs run later,
 * in order, on the real state database. A snapshot is a read view that a job in
 * the same queue opens. Each job commits its transaction, so a crash keeps the
 * result of the last completed job. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "sim.h"

enum { ENVELOPE_SIZE = 16 }; /* snapshot header: index and term */

static void
job_add(struct node *node, enum job_kind kind, uint64_t index, uint64_t term, struct blob *blob)
{
	struct store *store = &node->store;
	struct job *job = mem_alloc(sizeof(*job));

	*job = (struct job){ NULL, kind, index, term, blob };
	*store->last = job;
	store->last = &job->next;
	store_schedule(node);
}

static struct job *
job_pop(struct store *store)
{
	struct job *job = store->jobs;

	store->jobs = job->next;
	if (store->jobs == NULL)
		store->last = &store->jobs;
	return job;
}

static void
job_free(struct job *job)
{
	blob_release(job->blob);
	mem_free(job);
}

bool
store_status(struct node *node, struct state_status *ret_status)
{
	struct state_view *view;
	struct diag diag = { 0 };
	enum err e = state_view_open(node->store.state, &view, &diag);

	if (e == OK) {
		e = state_status(view, ret_status, &diag);
		state_view_close(view);
	}
	if (e != OK)
		sim_fail(node->sim, "member %llu cannot read its state: %s", node->id, diag.text);
	return e == OK;
}

/* Dumps the state immediately. The result equals that of the production
 * thread's read view. */
static void
dump(struct node *node, struct diag *diag)
{
	struct store *store = &node->store;
	struct state_view *view;

	if (state_view_open(store->state, &view, diag) != OK) {
		sim_fail(node->sim, "member %llu cannot open a read view: %s", node->id,
		    diag->text);
		return;
	}
	buf_clear(&store->dump);
	buf_add(&store->dump, &store->view_index, 8);
	buf_add(&store->dump, &store->view_term, 8);
	if (state_dump(view, &store->dump, diag) != OK)
		sim_fail(node->sim, "member %llu cannot dump its state: %s", node->id, diag->text);
	state_view_close(view);
	store->dumped = true;
}

static void
apply(struct node *node, const struct job *job, struct diag *diag)
{
	struct state_results *results = NULL;
	enum err e = state_apply(node->store.state, job->index, job->term,
	    str_from((const char *)job->blob->bytes, job->blob->len), &results, diag);

	if (e == OK)
		e = state_commit(node->store.state, diag);
	if (e != OK)
		sim_fail(node->sim, "member %llu cannot apply entry %" PRIu64 ": %s", node->id,
		    job->index, diag->text);
	else if (results->skipped)
		check_skipped(node, job->index, job->term, job->blob);
	else {
		node->store.applied = job->index;
		check_applied(node, job->index, job->term, job->blob, results);
		client_applied(node, job->index);
	}
	state_results_free(results);
}

static void
restore(struct node *node, const struct job *job, struct diag *diag)
{
	struct str bytes = str_from((const char *)job->blob->bytes, job->blob->len);
	struct state_status status;

	bytes.p += ENVELOPE_SIZE;
	bytes.len -= ENVELOPE_SIZE;
	if (state_restore(node->store.state, bytes, diag) != OK) {
		sim_fail(node->sim,
		    "member %llu cannot restore the snapshot of entry %" PRIu64 ": %s", node->id,
		    job->index, diag->text);
		return;
	}
	/* The store's index may be lower than the snapshot's, because
	 * non-command entries do not advance it. */
	if (!store_status(node, &status))
		return;
	node->store.applied = status.index;
	check_applied(node, status.index, status.term, NULL, NULL);
}

/* Runs the oldest queued job. */
static void
job_run(struct node *node)
{
	struct store *store = &node->store;
	struct job *job = job_pop(store);
	struct diag diag = { 0 };

	switch (job->kind) {
	case JOB_ENTRY:
		apply(node, job, &diag);
		break;
	case JOB_RESTORE:
		restore(node, job, &diag);
		break;
	case JOB_READY:
		node->ready_term = job->term;
		break;
	case JOB_VIEW:
		dump(node, &diag);
		break;
	}
	job_free(job);
}

void
store_schedule(struct node *node)
{
	struct store *store = &node->store;
	struct sim *sim = node->sim;
	uint64_t us = sim_rand_below(sim, 2 * SIM_US_PER_MS);

	if (store->busy || store->jobs == NULL)
		return;
	if (store->slow_until > sim->now)
		us += sim_rand_range(sim, 5, 100) * SIM_US_PER_MS;
	store->busy = true;
	sim_schedule(sim, us, EVENT_STORE, node, NULL);
}

void
store_on_job(struct node *node)
{
	node->store.busy = false;
	job_run(node);
	store_schedule(node);
}

void
store_ready(struct node *node, raft_term term)
{
	job_add(node, JOB_READY, 0, term, NULL);
}

/* raft_fsm */

static int
on_apply(struct raft_fsm *fsm, const struct raft_buffer *buffer, void **result)
{
	struct node *node = fsm->data;
	/* libraft increments last_applied after this call. */
	uint64_t index = raft_last_applied(&node->raft) + 1;

	*result = NULL;
	if (index <= node->store.started)
		return 0; /* The entry was applied before the restart. */
	node->store.queued = index;
	job_add(node, JOB_ENTRY, index, shim_term_at(&node->raft, index),
	    blob_new(buffer->base, buffer->len));
	return 0;
}

static int
on_snapshot(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *n)
{
	struct node *node = fsm->data;
	struct store *store = &node->store;

	if (store->snapshotting || !shim_can_snapshot(node->guard))
		return RAFT_BUSY;
	store->snapshotting = true;
	store->dumped = false;
	store->view_index = raft_last_applied(&node->raft);
	store->view_term = shim_term_at(&node->raft, store->view_index);
	job_add(node, JOB_VIEW, 0, 0, NULL);
	store->buffers[0] = (struct raft_buffer){ NULL, 0 };
	*buffers = store->buffers;
	*n = 1;
	return 0;
}

bool
store_dumped(const struct node *node)
{
	return !node->store.snapshotting || node->store.dumped;
}

static int
on_snapshot_async(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *n)
{
	struct node *node = fsm->data;
	struct store *store = &node->store;

	assert(store->dumped);
	store->buffers[0] = (struct raft_buffer){ store->dump.data, store->dump.len };
	*buffers = store->buffers;
	*n = 1;
	return 0;
}

static int
on_finalize(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *n)
{
	struct node *node = fsm->data;

	node->store.snapshotting = false;
	*buffers = NULL;
	*n = 0;
	return 0;
}

static int
on_restore(struct raft_fsm *fsm, struct raft_buffer *buffer)
{
	struct node *node = fsm->data;
	struct store *store = &node->store;
	uint64_t index, term;

	assert(buffer->len > ENVELOPE_SIZE);
	memcpy(&index, buffer->base, 8);
	memcpy(&term, (char *)buffer->base + 8, 8);
	if (index > store->started && index > store->queued) {
		store->queued = index;
		job_add(node, JOB_RESTORE, index, term, blob_new(buffer->base, buffer->len));
	}
	raft_free(buffer->base);
	return 0;
}

void
store_fsm(struct node *node, struct raft_fsm *fsm)
{
	*fsm = (struct raft_fsm){
		.version = 3,
		.data = node,
		.apply = on_apply,
		.snapshot = on_snapshot,
		.restore = on_restore,
		.snapshot_finalize = on_finalize,
		.snapshot_async = on_snapshot_async,
	};
}

/* Lifecycle */

void
store_start(struct node *node)
{
	static const struct store_options options = {
		.map_bytes = 16 << 20,
		.sparse = true,
		.no_sync = true,
	};
	struct store *store = &node->store;
	struct state_status status = { 0 };
	struct diag diag = { 0 };

	memset(store, 0, sizeof(*store));
	store->last = &store->jobs;
	if (state_open(node->dir, &options, &store->state, &diag) != OK)
		sim_fail(node->sim, "%s: %s", node->dir, diag.text);
	else if (store_status(node, &status))
		store->applied = store->started = status.index;
}

void
store_crash(struct node *node)
{
	struct store *store = &node->store;

	while (store->jobs != NULL)
		job_free(job_pop(store));
	buf_fini(&store->dump);
	state_close(store->state);
	store->state = NULL;
}
