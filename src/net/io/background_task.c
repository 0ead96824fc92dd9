/* A worker pool with one thread and room for one job. */
#include "net/io/background_task.h"

struct net_task {
	net_fn *run, *done;
	void *data;
	struct net_pool *pool; /* This and the following fields are used only on the loop. */
	bool running, closing;
};

static void
task_run(void *data)
{
	const struct net_task *task = data;

	task->run(task->data);
}

static void
task_done(void *data)
{
	struct net_task *task = data;

	task->running = false;
	if (!task->closing)
		task->done(task->data);
}

struct net_task *
net_task_new(uv_loop_t *loop, net_fn *run, net_fn *done, void *data)
{
	struct net_task *task = mem_alloc(sizeof(*task));

	*task = (struct net_task){
		.run = run, .done = done, .data = data, .pool = net_pool_new(loop, 1, 1)
	};
	return task;
}

void
net_task_start(struct net_task *task)
{
	if (task->running)
		return;
	task->running = true;
	MUST(net_pool_submit(task->pool, task_run, task_done, task) == OK);
}

bool
net_task_is_running(const struct net_task *task)
{
	return task->running;
}

void
net_task_free(struct net_task *task)
{
	if (task == NULL)
		return;
	task->closing = true;
	net_pool_close(task->pool);
	mem_free(task);
}
