/* Apply thread with one FIFO job queue. Completed jobs return to the loop
 * through a mailbox, in queue order.
 *
 * Queued entries share one commit (group commit). A follower delays entries on
 * purpose: no client waits for them, and this leaves a shared disk to the
 * leader. */
#include "storage/raft/applier.h"

#include <assert.h>
#include <inttypes.h>
#include <pthread.h>
#include <raft.h>
#include <stdio.h>

enum {
	IDLE_NS = 300 * 1000, /* quiet time before on_idle is reported */
	LAZY_COMMIT_NS = 10 * NS_PER_MS, /* commit interval in lazy mode */
	/* Quiet time before a sync. It outlasts the gap between the entries of a busy
	 * cluster, whose commits would otherwise wait behind a second sync. */
	SYNC_DELAY_NS = 100 * NS_PER_MS,
	GROUP_COMMIT_MAX = 64, /* entries per commit */
};

enum job_kind { JOB_ENTRY, JOB_RESTORE, JOB_MARKER, JOB_VIEW, JOB_STOP };

struct job {
	struct job *next;
	struct applier *applier;
	enum job_kind kind;
	uint64_t index, term;
	unsigned char *bytes; /* from raft_malloc() for a restore */
	size_t offset, len;
	struct cluster_results *results;
	struct applier_view *view;
	net_fn *fn;
	void *data;
};

struct applier {
	const struct cluster_ops *ops;
	void *owner;
	struct applier_events events;
	void *data;
	struct net_mailbox *mailbox;
	pthread_t thread;
	pthread_mutex_t lock;
	pthread_cond_t wake;
	struct job *first, **last;
	size_t n_entries, n_urgent; /* queued entries, and other queued jobs */
	bool lazy;
	size_t backlog; /* loop thread only, like the next two */
	uint64_t n_queued, n_done;
};

struct applier_view {
	struct applier *applier;
	pthread_mutex_t lock;
	pthread_cond_t opened;
	bool is_open, dumped;
	void *view;
};

static void
fail(struct applier *applier, const char *action, uint64_t index, const struct diag *diag)
{
	char message[DIAG_TEXT_MAX + 128], text[DIAG_TEXT_MAX];

	diag_format(diag, text, sizeof(text));
	snprintf(message, sizeof(message), "%s %" PRIu64 " failed: %s", action, index, text);
	applier->ops->die(message, applier->owner);
}

/* Runs a job on the apply thread. */
static void
job_run(struct applier *applier, struct job *job)
{
	struct diag diag = { 0 };
	enum err e = OK;

	switch (job->kind) {
	case JOB_ENTRY:
		e = applier->ops->apply(job->index, job->term, job->bytes, job->len, &job->results,
		    &diag, applier->owner);
		if (e != OK)
			fail(applier, "applying entry", job->index, &diag);
		break;
	case JOB_RESTORE:
		e = applier->ops->restore(job->bytes + job->offset, job->len, &diag,
		    applier->owner);
		if (e != OK)
			fail(applier, "restoring the snapshot of entry", job->index, &diag);
		break;
	case JOB_VIEW:
		pthread_mutex_lock(&job->view->lock);
		e = applier->ops->snapshot_open(&job->view->view, &diag, applier->owner);
		if (e != OK)
			fail(applier, "opening a view at job", applier->n_done, &diag);
		job->view->is_open = true;
		pthread_cond_signal(&job->view->opened);
		pthread_mutex_unlock(&job->view->lock);
		break;
	case JOB_MARKER:
	case JOB_STOP:
		break;
	}
}

/* Completes a job on the loop. */
static void
job_done(void *data)
{
	struct job *job = data;
	struct applier *applier = job->applier;

	applier->n_done++;
	switch (job->kind) {
	case JOB_ENTRY:
		applier->backlog -= job->len;
		mem_free(job->bytes);
		applier->events.on_applied(job->index, job->term, job->results, applier->data);
		break;
	case JOB_RESTORE:
		raft_free(job->bytes);
		applier->events.on_restored(job->index, applier->data);
		break;
	case JOB_MARKER:
		job->fn(job->data);
		break;
	case JOB_VIEW:
		break;
	case JOB_STOP:
		pthread_join(applier->thread, NULL);
		job->fn(job->data);
		net_mailbox_close(applier->mailbox);
		pthread_cond_destroy(&applier->wake);
		pthread_mutex_destroy(&applier->lock);
		mem_free(applier);
		break;
	}
	mem_free(job);
}

/* Apply thread */

/* State of the apply thread since its last commit. */
struct idle_state {
	bool needs_sync, idle_reported;
	uint64_t index;
	int64_t applied_ns; /* monotonic */
};

static void
report_idle(void *data)
{
	struct applier *applier = data;

	applier->events.on_idle(applier->data);
}

static void
sync_store(struct applier *applier, struct idle_state *idle)
{
	struct diag diag = { 0 };

	if (idle->needs_sync && applier->ops->sync != NULL &&
	    applier->ops->sync(&diag, applier->owner) != OK)
		fail(applier, "syncing entry", idle->index, &diag);
	idle->needs_sync = false;
}

/* Returns the monotonic time of the next job or idle action. */
static int64_t
next_ns(const struct applier *applier, const struct idle_state *idle)
{
	if (applier->n_urgent > 0 || applier->n_entries >= GROUP_COMMIT_MAX ||
	    (applier->n_entries > 0 && !applier->lazy))
		return 0;
	if (applier->n_entries > 0)
		return idle->applied_ns + LAZY_COMMIT_NS;
	if (idle->needs_sync)
		return idle->applied_ns + (idle->idle_reported ? SYNC_DELAY_NS : IDLE_NS);
	return INT64_MAX;
}

/* Waits for a job. Returns false if an idle action is due instead. */
static bool
job_wait(struct applier *applier, const struct idle_state *idle)
{
	int64_t deadline;

	while ((deadline = next_ns(applier, idle)) > clock_mono_ns()) {
		struct timespec until = { deadline / NS_PER_S, deadline % NS_PER_S };

		if (deadline == INT64_MAX)
			pthread_cond_wait(&applier->wake, &applier->lock);
		else
			pthread_cond_timedwait(&applier->wake, &applier->lock, &until);
	}
	return applier->first != NULL;
}

static struct job *
job_dequeue(struct applier *applier)
{
	struct job *job = applier->first;

	applier->first = job->next;
	if (applier->first == NULL)
		applier->last = &applier->first;
	job->next = NULL;
	*(job->kind == JOB_ENTRY ? &applier->n_entries : &applier->n_urgent) -= 1;
	return job;
}

/* Waits for the next job. Each commit also syncs the previous one, so an
 * explicit sync is needed only when idle. */
static struct job *
job_next(struct applier *applier, struct idle_state *idle)
{
	struct job *job;

	pthread_mutex_lock(&applier->lock);
	while (!job_wait(applier, idle)) {
		pthread_mutex_unlock(&applier->lock);
		if (idle->idle_reported)
			sync_store(applier, idle);
		else
			net_mailbox_post(applier->mailbox, report_idle, applier);
		idle->idle_reported = true;
		pthread_mutex_lock(&applier->lock);
	}
	job = job_dequeue(applier);
	pthread_mutex_unlock(&applier->lock);
	return job;
}

/* Dequeues the next job if it is an entry. */
static struct job *
entry_next(struct applier *applier)
{
	struct job *job = NULL;

	pthread_mutex_lock(&applier->lock);
	if (applier->first != NULL && applier->first->kind == JOB_ENTRY)
		job = job_dequeue(applier);
	pthread_mutex_unlock(&applier->lock);
	return job;
}

/* Applies `job` and the entries queued after it, which are chained to it, and
 * commits them together. */
static void
entries_run(struct applier *applier, struct job *job, struct idle_state *idle)
{
	struct diag diag = { 0 };
	struct job *last = job;

	assert(job != NULL);
	for (int n = 1; job != NULL; n++) {
		job_run(applier, job);
		if (last != job)
			last = last->next = job;
		job = n < GROUP_COMMIT_MAX ? entry_next(applier) : NULL;
	}
	if (applier->ops->commit(&diag, applier->owner) != OK)
		fail(applier, "committing entry", last->index, &diag);
	*idle = (struct idle_state){
		.needs_sync = true, .index = last->index, .applied_ns = clock_mono_ns()
	};
}

static void *
thread_main(void *data)
{
	struct applier *applier = data;
	struct idle_state idle = { .needs_sync = false };
	bool stop = false;

	while (!stop) {
		struct job *job = job_next(applier, &idle);

		stop = job->kind == JOB_STOP;
		if (stop || job->kind == JOB_RESTORE)
			sync_store(applier, &idle);
		if (job->kind == JOB_ENTRY)
			entries_run(applier, job, &idle);
		else
			job_run(applier, job);
		while (job != NULL) {
			struct job *next = job->next;

			net_mailbox_post(applier->mailbox, job_done, job);
			job = next;
		}
	}
	return NULL;
}

static struct job *
job_new(struct applier *applier, enum job_kind kind)
{
	struct job *job = mem_zalloc(sizeof(*job));

	job->applier = applier;
	job->kind = kind;
	return job;
}

static void
job_queue(struct job *job)
{
	struct applier *applier = job->applier;

	applier->n_queued++;
	pthread_mutex_lock(&applier->lock);
	*applier->last = job;
	applier->last = &job->next;
	*(job->kind == JOB_ENTRY ? &applier->n_entries : &applier->n_urgent) += 1;
	pthread_cond_signal(&applier->wake);
	pthread_mutex_unlock(&applier->lock);
}

void
applier_set_lazy(struct applier *applier, bool lazy)
{
	if (applier->lazy == lazy)
		return; /* only the loop writes this field */
	pthread_mutex_lock(&applier->lock);
	applier->lazy = lazy;
	pthread_cond_signal(&applier->wake);
	pthread_mutex_unlock(&applier->lock);
}

struct applier *
applier_new(uv_loop_t *loop, const struct cluster_ops *ops, void *owner,
    const struct applier_events *events, void *data)
{
	struct applier *applier = mem_zalloc(sizeof(*applier));
	pthread_condattr_t attr;
	int status;

	applier->ops = ops;
	applier->owner = owner;
	applier->events = *events;
	applier->data = data;
	applier->last = &applier->first;
	applier->mailbox = net_mailbox_new(loop);
	pthread_mutex_init(&applier->lock, NULL);
	pthread_condattr_init(&attr);
	pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
	pthread_cond_init(&applier->wake, &attr);
	pthread_condattr_destroy(&attr);
	status = pthread_create(&applier->thread, NULL, thread_main, applier);
	assert(status == 0);
	UNUSED(status);
	return applier;
}

void
applier_entry(struct applier *applier, uint64_t index, uint64_t term, const void *bytes, size_t len)
{
	struct job *job = job_new(applier, JOB_ENTRY);

	job->index = index;
	job->term = term;
	/* libraft may compact the entry before it is applied. */
	job->bytes = (unsigned char *)mem_memdup0(bytes, len);
	job->len = len;
	applier->backlog += len;
	job_queue(job);
}

void
applier_restore(struct applier *applier, uint64_t index, void *bytes, size_t offset, size_t len)
{
	struct job *job = job_new(applier, JOB_RESTORE);

	job->index = index;
	job->bytes = bytes;
	job->offset = offset;
	job->len = len;
	job_queue(job);
}

void
applier_after_queued(struct applier *applier, net_fn *fn, void *data)
{
	struct job *job = job_new(applier, JOB_MARKER);

	job->fn = fn;
	job->data = data;
	job_queue(job);
}

struct applier_view *
applier_view(struct applier *applier)
{
	struct applier_view *view = mem_zalloc(sizeof(*view));
	struct job *job = job_new(applier, JOB_VIEW);

	view->applier = applier;
	pthread_mutex_init(&view->lock, NULL);
	pthread_cond_init(&view->opened, NULL);
	job->view = view;
	job_queue(job);
	return view;
}

enum err
applier_dump(struct applier_view *view, struct buf *bytes, struct diag *diag)
{
	struct applier *applier = view->applier;

	assert(!view->dumped);
	pthread_mutex_lock(&view->lock);
	while (!view->is_open)
		pthread_cond_wait(&view->opened, &view->lock);
	pthread_mutex_unlock(&view->lock);
	view->dumped = true;
	return applier->ops->snapshot_dump(view->view, bytes, diag, applier->owner);
}

void
applier_view_free(struct applier_view *view)
{
	struct buf bytes = { 0 };

	if (view == NULL)
		return;
	if (!view->dumped)
		(void)applier_dump(view, &bytes, NULL);
	buf_fini(&bytes);
	pthread_cond_destroy(&view->opened);
	pthread_mutex_destroy(&view->lock);
	mem_free(view);
}

size_t
applier_backlog(const struct applier *applier)
{
	return applier->backlog;
}

uint64_t
applier_queued(const struct applier *applier)
{
	return applier->n_queued;
}

uint64_t
applier_done(const struct applier *applier)
{
	return applier->n_done;
}

void
applier_stop(struct applier *applier, net_fn *on_quiesced, void *data)
{
	struct job *job = job_new(applier, JOB_STOP);

	job->fn = on_quiesced;
	job->data = data;
	job_queue(job);
}
