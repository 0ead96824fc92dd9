/* Thread pool, mailbox and timers. The mailbox is a mutex-protected list with a
 * wakeup, and the pool reports completions through its own mailbox. */
#include "net/io/worker_pool.h"

#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/fair_share.h"
#include "base/limit_events.h"
#include "net/io/wakeup.h"

#define LOOP_SLICE_NS (100 * NS_PER_US) /* shortest slice that Linux allows */

struct post {
	struct post *next;
	net_fn *fn;
	void *data;
};

struct net_mailbox {
	struct wakeup wakeup;
	pthread_mutex_t lock;
	struct post *first, **last;
	bool closed;
};

/* Runs the callbacks posted so far. New posts wait for the next iteration, so
 * they cannot starve the loop. */
static void
mailbox_run(struct net_mailbox *mailbox)
{
	struct post *post;

	pthread_mutex_lock(&mailbox->lock);
	post = mailbox->first;
	mailbox->first = NULL;
	mailbox->last = &mailbox->first;
	pthread_mutex_unlock(&mailbox->lock);
	while (post != NULL) {
		struct post *next = post->next;

		post->fn(post->data);
		mem_free(post);
		post = next;
	}
}

static void
on_wakeup(struct wakeup *wakeup)
{
	struct net_mailbox *mailbox = wakeup->data;

	if (!mailbox->closed)
		mailbox_run(mailbox);
}

struct net_mailbox *
net_mailbox_new(uv_loop_t *loop)
{
	struct net_mailbox *mailbox = mem_zalloc(sizeof(*mailbox));

	wakeup_init(&mailbox->wakeup, loop, on_wakeup, mailbox);
	mailbox->last = &mailbox->first;
	pthread_mutex_init(&mailbox->lock, NULL);
	return mailbox;
}

void
net_mailbox_post(struct net_mailbox *mailbox, net_fn *fn, void *data)
{
	struct post *post = mem_alloc(sizeof(*post));

	post->next = NULL;
	post->fn = fn;
	post->data = data;
	pthread_mutex_lock(&mailbox->lock);
	*mailbox->last = post;
	mailbox->last = &post->next;
	pthread_mutex_unlock(&mailbox->lock);
	wakeup_signal(&mailbox->wakeup);
}

static void
mailbox_closed(uv_handle_t *handle)
{
	struct wakeup *wakeup = handle->data;
	struct net_mailbox *mailbox = wakeup->data;
	struct post *post = mailbox->first;

	while (post != NULL) {
		struct post *next = post->next;

		mem_free(post);
		post = next;
	}
	wakeup_fini(&mailbox->wakeup);
	pthread_mutex_destroy(&mailbox->lock);
	mem_free(mailbox);
}

void
net_mailbox_close(struct net_mailbox *mailbox)
{
	if (mailbox == NULL)
		return;
	assert(!mailbox->closed);
	mailbox_run(mailbox);
	mailbox->closed = true;
	uv_close((uv_handle_t *)&mailbox->wakeup.poll, mailbox_closed);
}

struct job {
	struct job *next;
	struct net_pool *pool;
	net_fn *run, *done;
	void *data;
	struct tenant *tenant; /* may be NULL */
};

/* Only one job of a tenant is running or in the pool's queue. When it ends, the next
 * goes to the back of that queue, which results in round-robin scheduling. */
struct tenant {
	struct job *first, **last; /* waiting jobs; guarded by the pool's lock */
	bool active; /* a job is queued or running; guarded by the pool's lock */
	unsigned n_jobs; /* until `done` */
	struct str name;
	char name_bytes[];
};

struct net_pool {
	struct net_mailbox *mailbox;
	pthread_mutex_t lock;
	pthread_cond_t wake;
	struct job *first, **last; /* queued jobs */
	bool stopping;
	unsigned n_jobs, queue_max; /* `n_jobs` counts jobs until `done` */
	unsigned n_tenant_jobs; /* not part of `n_jobs` */
	struct map tenants; /* those with jobs, by name; used only on the loop */
	unsigned n_threads;
	pthread_t threads[NET_POOL_THREADS_MAX];
};

static void
job_done(void *data)
{
	struct job *job = data;
	struct tenant *tenant = job->tenant;

	if (tenant == NULL)
		job->pool->n_jobs--;
	else
		job->pool->n_tenant_jobs--;
	if (tenant != NULL && --tenant->n_jobs == 0)
		mem_free(map_delete(&job->pool->tenants, tenant->name));
	job->done(job->data);
	mem_free(job);
}

/* The caller holds the lock. */
static void
pool_enqueue(struct net_pool *pool, struct job *job)
{
	job->next = NULL;
	*pool->last = job;
	pool->last = &job->next;
	pthread_cond_signal(&pool->wake);
}

/* Moves the tenant's next job to the pool's queue. The caller holds the lock. */
static void
tenant_advance(struct net_pool *pool, struct tenant *tenant)
{
	struct job *job = tenant->first;

	tenant->active = job != NULL;
	if (job == NULL)
		return;
	tenant->first = job->next;
	if (tenant->first == NULL)
		tenant->last = &tenant->first;
	pool_enqueue(pool, job);
}

/* Waits for a job. Returns NULL when the pool is stopping and the queue is empty. */
static struct job *
pool_next_job(struct net_pool *pool)
{
	struct job *job;

	pthread_mutex_lock(&pool->lock);
	while (pool->first == NULL && !pool->stopping)
		pthread_cond_wait(&pool->wake, &pool->lock);
	job = pool->first;
	if (job != NULL) {
		pool->first = job->next;
		if (pool->first == NULL)
			pool->last = &pool->first;
	}
	pthread_mutex_unlock(&pool->lock);
	return job;
}

/* Workers use SCHED_BATCH, so that waking one does not preempt the loop. */
static void *
pool_thread(void *data)
{
	const struct sched_param param = { 0 };
	struct net_pool *pool = data;
	struct job *job;

	(void)pthread_setschedparam(pthread_self(), SCHED_BATCH, &param);
	while ((job = pool_next_job(pool)) != NULL) {
		job->run(job->data);
		if (job->tenant != NULL) {
			pthread_mutex_lock(&pool->lock);
			tenant_advance(pool, job->tenant);
			pthread_mutex_unlock(&pool->lock);
		}
		net_mailbox_post(pool->mailbox, job_done, job);
	}
	return NULL;
}

struct net_pool *
net_pool_new(uv_loop_t *loop, unsigned n_threads, unsigned queue_max)
{
	struct net_pool *pool = mem_zalloc(sizeof(*pool));

	assert(n_threads >= 1 && n_threads <= NET_POOL_THREADS_MAX);
	assert(queue_max >= 1 && queue_max <= NET_POOL_QUEUE_MAX);
	pool->mailbox = net_mailbox_new(loop);
	pool->last = &pool->first;
	pool->n_threads = n_threads;
	pool->queue_max = queue_max;
	pthread_mutex_init(&pool->lock, NULL);
	pthread_cond_init(&pool->wake, NULL);
	for (unsigned i = 0; i < n_threads; i++) {
		int status = pthread_create(&pool->threads[i], NULL, pool_thread, pool);

		assert(status == 0);
		UNUSED(status);
	}
	return pool;
}

enum err
net_pool_submit(struct net_pool *pool, net_fn *run, net_fn *done, void *data)
{
	struct job *job;

	if (pool->stopping)
		return ERR_CLOSED;
	if (pool->n_jobs == pool->queue_max) {
		limit_reached(LIMIT_ID_JOBS);
		return ERR_BUSY;
	}
	job = mem_alloc(sizeof(*job));
	*job = (struct job){ NULL, pool, run, done, data, NULL };
	pool->n_jobs++;
	pthread_mutex_lock(&pool->lock);
	pool_enqueue(pool, job);
	pthread_mutex_unlock(&pool->lock);
	return OK;
}

static struct tenant *
tenant_new(struct net_pool *pool, struct str name)
{
	struct tenant *tenant = mem_zalloc(sizeof(*tenant) + name.len);

	if (name.len != 0)
		memcpy(tenant->name_bytes, name.p, name.len);
	tenant->name = str_from(tenant->name_bytes, name.len);
	tenant->last = &tenant->first;
	(void)map_put(&pool->tenants, tenant->name, tenant);
	return tenant;
}

enum err
net_pool_submit_for(struct net_pool *pool, struct str name, net_fn *run, net_fn *done, void *data)
{
	struct tenant *tenant = map_get(&pool->tenants, name);
	struct job *job;

	if (pool->stopping)
		return ERR_CLOSED;
	/* Any number of tenants may still arrive, and each gets room for one job. */
	if (pool->n_tenant_jobs == NET_POOL_QUEUE_MAX ||
	    (tenant != NULL &&
		tenant->n_jobs >= fair_share(pool->queue_max, pool->n_tenant_jobs - tenant->n_jobs,
				      pool->queue_max)))
		return ERR_BUSY;
	if (tenant == NULL)
		tenant = tenant_new(pool, name);
	job = mem_alloc(sizeof(*job));
	*job = (struct job){ NULL, pool, run, done, data, tenant };
	tenant->n_jobs++;
	pool->n_tenant_jobs++;
	pthread_mutex_lock(&pool->lock);
	*tenant->last = job;
	tenant->last = &job->next;
	if (!tenant->active)
		tenant_advance(pool, tenant);
	pthread_mutex_unlock(&pool->lock);
	return OK;
}

void
net_pool_close(struct net_pool *pool)
{
	if (pool == NULL)
		return;
	pthread_mutex_lock(&pool->lock);
	pool->stopping = true;
	pthread_cond_broadcast(&pool->wake);
	pthread_mutex_unlock(&pool->lock);
	for (unsigned i = 0; i < pool->n_threads; i++)
		pthread_join(pool->threads[i], NULL);
	net_mailbox_close(pool->mailbox); /* runs the last `done` callbacks */
	map_fini(&pool->tenants);
	pthread_cond_destroy(&pool->wake);
	pthread_mutex_destroy(&pool->lock);
	mem_free(pool);
}

/* Version 0 of the kernel's struct sched_attr. glibc does not define it, and
 * the kernel header conflicts with glibc's. */
struct kernel_sched_attr {
	uint32_t size, policy;
	uint64_t flags;
	int32_t nice;
	uint32_t priority;
	uint64_t runtime, deadline, period; /* ns */
};
enum { KERNEL_RESET_ON_FORK = 1 };

/* The scheduler prefers threads with shorter slices. Otherwise a worker on the
 * loop's core could delay it for a full 3 ms slice. */
void
net_loop_set_low_latency(void)
{
	struct kernel_sched_attr attr = { .size = sizeof(attr),
		.policy = SCHED_OTHER,
		.flags = KERNEL_RESET_ON_FORK,
		.nice = getpriority(PRIO_PROCESS, 0),
		.runtime = LOOP_SLICE_NS };

	(void)syscall(SYS_sched_setattr, 0, &attr, 0);
}

struct net_timer {
	uv_timer_t timer;
	net_fn *fn;
	void *data;
};

static void
on_timer(uv_timer_t *timer)
{
	struct net_timer *self = timer->data;

	self->fn(self->data);
}

struct net_timer *
net_timer_new(uv_loop_t *loop, net_fn *fn, void *data)
{
	struct net_timer *timer = mem_zalloc(sizeof(*timer));

	timer->fn = fn;
	timer->data = data;
	uv_timer_init(loop, &timer->timer);
	timer->timer.data = timer;
	return timer;
}

void
net_timer_start(struct net_timer *timer, uint64_t ms, uint64_t repeat_ms)
{
	uv_timer_start(&timer->timer, on_timer, ms, repeat_ms);
}

void
net_timer_stop(struct net_timer *timer)
{
	uv_timer_stop(&timer->timer);
}

static void
timer_closed(uv_handle_t *handle)
{
	mem_free(handle->data);
}

void
net_timer_free(struct net_timer *timer)
{
	if (timer != NULL)
		uv_close((uv_handle_t *)&timer->timer, timer_closed);
}
