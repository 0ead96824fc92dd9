/* The raft_io behind the I/O shim in a real process: the log store with its threads, the clock and
 * the tick. cluster.c adds the network. */
#include "storage/raft/internal.h"

enum {
	/* Room for 32 of the largest entries. On a full disk, that lasts until old history has
	 * been deleted (controller/windows/disk_reclaim.h). */
	LOG_SPARE_BYTES = 32 * CLUSTER_ENTRY_MAX,
};

static struct cluster *
cluster_from_io(struct raft_io *io)
{
	return CONTAINER_OF(io, struct cluster, backend.io);
}

/* The log store */

static void
worker_run(void *data)
{
	const struct backend_worker *worker = data;

	log_store_work(worker->store, worker->id);
}

static void
worker_done(void *data)
{
	const struct backend_worker *worker = data;

	log_store_complete(worker->store, worker->id);
}

static void
start_worker(enum log_worker id, void *data)
{
	struct cluster *cluster = data;
	struct backend_worker *worker = &cluster->backend.workers[id];

	/* The store gives each worker one job at a time, so the queue has room. */
	MUST(net_pool_submit(worker->thread, worker_run, worker_done, worker) == OK);
}

/* Logs the two writes that discard entries. Both are normal after a member was cut off. */
static void
on_durable(const struct log_write *write, void *data)
{
	const struct cluster *cluster = data;

	if (write->kind == LOG_WRITE_TRUNCATE)
		cluster_log(cluster, LOG_INFO,
		    "removed uncommitted entries from the Raft log: first_index=%llu",
		    write->index);
	else if (write->kind == LOG_WRITE_SNAPSHOT && write->trailing == 0)
		cluster_log(cluster, LOG_INFO, "installed the leader's snapshot: index=%llu",
		    write->index);
}

/* Time */

static void
on_tick(void *data)
{
	struct backend *backend = data;

	backend->tick(&backend->io);
}

/* Messages arrive through shim_receive(), so `recv` is not needed. */
static int
io_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
	struct cluster *cluster = cluster_from_io(io);
	struct backend *backend = &cluster->backend;

	UNUSED(recv);
	backend->tick = tick;
	backend->timer = net_timer_new(cluster->loop, on_tick, backend);
	net_timer_start(backend->timer, msecs, msecs);
	return 0;
}

static raft_time
io_time(struct raft_io *io)
{
	return uv_now(cluster_from_io(io)->loop);
}

/* Returns a number in [min, max), for an election timeout. */
static int
io_random(struct raft_io *io, int min, int max)
{
	UNUSED(io);
	return min + (int)(rng_os_u64() % (unsigned)(max - min));
}

/* Jobs in libuv's pool */

struct async_job {
	uv_work_t work;
	struct raft_io_async_work *req;
	raft_io_async_work_cb cb;
	int status;
};

static void
job_run(uv_work_t *work)
{
	struct async_job *job = CONTAINER_OF(work, struct async_job, work);

	job->status = job->req->work(job->req);
}

static void
job_done(uv_work_t *work, int status)
{
	struct async_job *job = CONTAINER_OF(work, struct async_job, work);

	job->cb(job->req, status != 0 ? RAFT_CANCELED : job->status);
	mem_free(job);
}

int
backend_async_work(struct raft_io *io, struct raft_io_async_work *req, raft_io_async_work_cb cb)
{
	struct async_job *job = mem_alloc(sizeof(*job));

	*job = (struct async_job){ .req = req, .cb = cb };
	if (uv_queue_work(cluster_from_io(io)->loop, &job->work, job_run, job_done) == 0)
		return 0;
	mem_free(job);
	return RAFT_IOERR;
}

enum err
backend_open(struct cluster *cluster, struct diag *diag)
{
	const struct log_store_options options = {
		.dir = cluster->raft_dir,
		.spare_bytes = LOG_SPARE_BYTES,
		.start_worker = start_worker,
		.on_durable = on_durable,
		.die = cluster_die,
		.data = cluster,
	};
	struct backend *backend = &cluster->backend;
	enum err e = log_store_open(&options, &backend->io, &backend->store, diag);

	if (e != OK)
		return e;
	backend->io.start = io_start;
	backend->io.time = io_time;
	backend->io.random = io_random;
	for (enum log_worker id = 0; id < (int)LOG_WORKER__COUNT; id++)
		backend->workers[id] = (struct backend_worker){
			.store = backend->store,
			.id = id,
			.thread = net_pool_new(cluster->loop, 1, 1),
		};
	return OK;
}
