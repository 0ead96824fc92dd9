/* Bounds the scale runs and the observations in progress. Further targets wait, and their
 * namespaces take turns. Starting a run can block on fork() and exec(), so only a few
 * start before the event loop gets its turn. */
#include "agent/actuator/internal.h"
#include "agent/config/plugins.h"
#include "base/scoped_name.h"
#include "net/io/fd_budget.h"

enum { STARTS_PER_TURN = 16 };

struct waiter {
	struct fair_item item; /* Must be the first member. */
	struct managed_target *target;
	int64_t since_ns; /* Monotonic. */
};

static bool
has_room(const struct run_queue *queue)
{
	enum { FDS_PER_SLOT = 4 }; /* Two pipes per run, in each of the two queues. */
	enum { RESERVED = PLUGINS_MAX * PLUGIN_FDS };
	unsigned fds = fd_budget_share(FD_HOOKS, ACTUATOR_RUNS_MAX * FDS_PER_SLOT + RESERVED);
	size_t max = (MAX(fds, (unsigned)(RESERVED + FDS_PER_SLOT)) - RESERVED) / FDS_PER_SLOT;

	return queue->running.n < max && queue->started < STARTS_PER_TURN;
}

static void
schedule_turn(struct run_queue *queue)
{
	if (!queue->scheduled)
		net_timer_start(queue->timer, 1, 0);
	queue->scheduled = true;
}

static void
on_turn(void *data)
{
	struct run_queue *queue = data;
	struct fair_item *item;

	queue->scheduled = false;
	queue->started = 0;
	while (has_room(queue) && (item = fair_queue_pop(&queue->turns)) != NULL) {
		struct waiter *waiter = (struct waiter *)item;

		(void)map_delete(&queue->waiting, str_from_c(waiter->target->key));
		queue->next = waiter->target;
		queue->resume(waiter->target);
		queue->next = NULL;
		mem_free(waiter);
	}
}

void
run_queue_init(struct run_queue *queue, uv_loop_t *loop,
    void (*resume)(struct managed_target *target))
{
	*queue = (struct run_queue){ .resume = resume,
		.timer = net_timer_new(loop, on_turn, queue) };
	fair_queue_init(&queue->turns);
}

void
run_queue_fini(struct run_queue *queue)
{
	net_timer_free(queue->timer);
	map_fini(&queue->running);
	map_fini(&queue->waiting);
	fair_queue_fini(&queue->turns);
}

bool
run_queue_enter(struct run_queue *queue, struct managed_target *target)
{
	struct str key = str_from_c(target->key);

	schedule_turn(queue);
	if (has_room(queue) && (queue->waiting.n == 0 || queue->next == target)) {
		queue->started++;
		(void)map_put(&queue->running, key, target);
		return true;
	}
	if (!map_has(&queue->waiting, key)) {
		struct waiter *waiter = mem_alloc(sizeof(*waiter));

		*waiter = (struct waiter){ .target = target, .since_ns = clock_mono_ns() };
		fair_queue_push(&queue->turns, scoped_name_namespace(key), &waiter->item);
		(void)map_put(&queue->waiting, key, waiter);
	}
	return false;
}

void
run_queue_leave(struct run_queue *queue, const struct managed_target *target)
{
	struct waiter *waiter = map_delete(&queue->waiting, str_from_c(target->key));

	if (waiter != NULL)
		fair_queue_remove(&queue->turns, &waiter->item);
	mem_free(waiter);
	if (map_delete(&queue->running, str_from_c(target->key)) != NULL)
		schedule_turn(queue);
}

int64_t
run_queue_delay_ms(const struct run_queue *queue)
{
	const struct map_entry *first = map_next(&queue->waiting, &(size_t){ 0 });

	return first == NULL ?
	    0 :
	    (clock_mono_ns() - ((const struct waiter *)first->data)->since_ns) / NS_PER_MS;
}
