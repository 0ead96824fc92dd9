/* One thread, one queue of jobs. The loop queues, the thread works, and each
 * job comes back to the loop through the mailbox, so that the loop sees the
 * ends in the order of the queue.
 *
 * Entries that wait together share one commit. On a follower they are let wait:
 * nobody's answer depends on it, and members that share a disk, or a leader that
 * shares one with others, have its time for what somebody does wait for. */
#include "storage/raft/applier.h"

#include <assert.h>
#include <inttypes.h>
#include <pthread.h>
#include <raft.h>
#include <stdio.h>

enum {
	GATHER_NS = 300 * 1000, /* after an entry: its clients ask again */
	LEISURE_NS = 10 * NS_PER_MS, /* between commits, at leisure */
	SETTLE_NS = 10 * NS_PER_MS, /* after it, and none came since */
	SHARE_MAX = 64, /* entries of one commit */
};

enum job_kind { JOB_ENTRY, JOB_RESTORE, JOB_MARKER, JOB_VIEW, JOB_STOP };

struct job {
	struct job *next;
	struct applier *applier;
	enum job_kind kind;
	uint64_t index, term;
	unsigned char *bytes; /* raft_malloc for a restore, else ours */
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
	size_t n_entries, n_pressing; /* in the queue; of other jobs */
	bool at_leisure;
	size_t backlog; /* on the loop, as the next two */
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
fail(struct applier *applier, const char *what, uint64_t index,
    const struct diag *diag)
{
	char why[DIAG_TEXT_MAX + 128], text[DIAG_TEXT_MAX];

	diag_format(diag, text, sizeof(text));
	snprintf(why, sizeof(why), "%s %" PRIu64 " failed: %s", what, index,
	    text);
	applier->ops->die(why, applier->owner);
}

/* The work of a job, on the thread. */
static void
job_run(struct applier *applier, struct job *job)
{
	struct diag diag = { 0 };
	enum err e = OK;

	switch (job->kind) {
	case JOB_ENTRY:
		e = applier->ops->apply(job->index, job->term, job->bytes,
		    job->len, &job->results, &diag, applier->owner);
		if (e != OK)
			fail(applier, "applying entry", job->index, &diag);
		break;
	case JOB_RESTORE:
		e = applier->ops->restore(job->bytes + job->offset, job->len,
		    &diag, applier->owner);
		if (e != OK)
			fail(applier, "restoring the snapshot of entry",
			    job->index, &diag);
		break;
	case JOB_VIEW:
		pthread_mutex_lock(&job->view->lock);
		e = applier->ops->snapshot_open(&job->view->view, &diag,
		    applier->owner);
		if (e != OK)
			fail(applier, "opening a view at job", applier->n_done,
			    &diag);
		job->view->is_open = true;
		pthread_cond_signal(&job->view->opened);
		pthread_mutex_unlock(&job->view->lock);
		break;
	case JOB_MARKER:
	case JOB_STOP:
		break;
	}
}

/* The end of a job, on the loop. */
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
		applier->events.on_applied(job->index, job->term, job->results,
		    applier->data);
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

/* -- the thread ----------------------------------------------------------- */

/* What the thread knows of the last entry it applied. */
struct rest {
	bool unsettled, told;
	uint64_t index;
	int64_t applied_ns; /* monotonic */
};

static void
rested(void *data)
{
	struct applier *applier = data;

	applier->events.on_rested(applier->data);
}

static void
settle(struct applier *applier, struct rest *rest)
{
	struct diag diag = { 0 };

	if (rest->unsettled && applier->ops->settle != NULL &&
	    applier->ops->settle(&diag, applier->owner) != OK)
		fail(applier, "settling entry", rest->index, &diag);
	rest->unsettled = false;
}

/* When the next job, or a step of the rest, is due; monotonic. */
static int64_t
next_ns(const struct applier *applier, const struct rest *rest)
{
	if (applier->n_pressing > 0 || applier->n_entries >= SHARE_MAX ||
	    (applier->n_entries > 0 && !applier->at_leisure))
		return 0;
	if (applier->n_entries > 0)
		return rest->applied_ns + LEISURE_NS;
	if (rest->unsettled)
		return rest->applied_ns + (rest->told ? SETTLE_NS : GATHER_NS);
	return INT64_MAX;
}

/* Waits for a job; false when it is time for the rest instead. */
static bool
job_wait(struct applier *applier, const struct rest *rest)
{
	int64_t due;

	while ((due = next_ns(applier, rest)) > clock_mono_ns()) {
		struct timespec until = { due / NS_PER_S, due % NS_PER_S };

		if (due == INT64_MAX)
			pthread_cond_wait(&applier->wake, &applier->lock);
		else
			pthread_cond_timedwait(&applier->wake, &applier->lock,
			    &until);
	}
	return applier->first != NULL;
}

static struct job *
job_take(struct applier *applier)
{
	struct job *job = applier->first;

	applier->first = job->next;
	if (applier->first == NULL)
		applier->last = &applier->first;
	job->next = NULL;
	*(job->kind == JOB_ENTRY ? &applier->n_entries :
	    &applier->n_pressing) -= 1;
	return job;
}

/* The next job. An entry's commit settles the entry before it, too: only when
 * none comes for a while is that done by itself. */
static struct job *
job_next(struct applier *applier, struct rest *rest)
{
	struct job *job;

	pthread_mutex_lock(&applier->lock);
	while (!job_wait(applier, rest)) {
		pthread_mutex_unlock(&applier->lock);
		if (rest->told)
			settle(applier, rest);
		else
			net_mailbox_post(applier->mailbox, rested, applier);
		rest->told = true;
		pthread_mutex_lock(&applier->lock);
	}
	job = job_take(applier);
	pthread_mutex_unlock(&applier->lock);
	return job;
}

/* The next entry, when one waits. */
static struct job *
entry_next(struct applier *applier)
{
	struct job *job = NULL;

	pthread_mutex_lock(&applier->lock);
	if (applier->first != NULL && applier->first->kind == JOB_ENTRY)
		job = job_take(applier);
	pthread_mutex_unlock(&applier->lock);
	return job;
}

/* Applies the entry and those that wait behind it, which become its list, and
 * commits them. */
static void
entries_run(struct applier *applier, struct job *job, struct rest *rest)
{
	struct diag diag = { 0 };
	struct job *last = job;

	for (int n = 1; job != NULL; n++) {
		job_run(applier, job);
		if (last != job)
			last = last->next = job;
		job = n < SHARE_MAX ? entry_next(applier) : NULL;
	}
	if (applier->ops->commit(&diag, applier->owner) != OK)
		fail(applier, "committing entry", last->index, &diag);
	*rest = (struct rest){ .unsettled = true, .index = last->index,
		.applied_ns = clock_mono_ns() };
}

static void *
thread_main(void *data)
{
	struct applier *applier = data;
	struct rest rest = { .unsettled = false };
	bool stop = false;

	while (!stop) {
		struct job *job = job_next(applier, &rest);

		stop = job->kind == JOB_STOP;
		if (stop || job->kind == JOB_RESTORE)
			settle(applier, &rest);
		if (job->kind == JOB_ENTRY)
			entries_run(applier, job, &rest);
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
	*(job->kind == JOB_ENTRY ? &applier->n_entries :
	    &applier->n_pressing) += 1;
	pthread_cond_signal(&applier->wake);
	pthread_mutex_unlock(&applier->lock);
}

void
applier_pace(struct applier *applier, bool at_leisure)
{
	if (applier->at_leisure == at_leisure)
		return; /* only the loop sets it */
	pthread_mutex_lock(&applier->lock);
	applier->at_leisure = at_leisure;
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
applier_entry(struct applier *applier, uint64_t index, uint64_t term,
    const void *bytes, size_t len)
{
	struct job *job = job_new(applier, JOB_ENTRY);

	job->index = index;
	job->term = term;
	/* The core may drop the entry from its log before it is applied. */
	job->bytes = (unsigned char *)mem_memdup0(bytes, len);
	job->len = len;
	applier->backlog += len;
	job_queue(job);
}

void
applier_restore(struct applier *applier, uint64_t index, void *bytes,
    size_t offset, size_t len)
{
	struct job *job = job_new(applier, JOB_RESTORE);

	job->index = index;
	job->bytes = bytes;
	job->offset = offset;
	job->len = len;
	job_queue(job);
}

void
applier_marker(struct applier *applier, net_fn *fn, void *data)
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
	return applier->ops->snapshot_dump(view->view, bytes, diag,
	    applier->owner);
}

void
applier_view_free(struct applier_view *view)
{
	struct buf bytes = { 0 };

	if (view == NULL)
		return;
	if (!view->dumped)
		IGNORE_RESULT(applier_dump(view, &bytes, NULL));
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
applier_stop(struct applier *applier, net_fn *quiet, void *data)
{
	struct job *job = job_new(applier, JOB_STOP);

	job->fn = quiet;
	job->data = data;
	job_queue(job);
}
