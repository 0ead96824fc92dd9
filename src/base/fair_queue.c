/* Round-robin fair queuing over named FIFO lanes. */
#include "base/fair_queue.h"

struct fair_lane {
	TAILQ_ENTRY(fair_lane) link;
	TAILQ_HEAD(, fair_item) items;
	size_t n_running, len;
	char name[];
};

void
fair_queue_init(struct fair_queue *queue)
{
	queue->lanes = (struct map){ 0 };
	TAILQ_INIT(&queue->turns);
}

void
fair_queue_fini(struct fair_queue *queue)
{
	MUST(queue->lanes.n == 0);
	map_fini(&queue->lanes);
}

void
fair_queue_push(struct fair_queue *queue, struct str name, struct fair_item *item)
{
	struct fair_lane *lane;

	if (item->lane != NULL)
		return;
	lane = map_get(&queue->lanes, name);
	if (lane == NULL) {
		lane = mem_zalloc(sizeof(*lane) + name.len + 1);
		lane->len = name.len;
		memcpy(lane->name, name.p, name.len);
		TAILQ_INIT(&lane->items);
		(void)map_put(&queue->lanes, str_from(lane->name, lane->len), lane);
	}
	if (TAILQ_EMPTY(&lane->items))
		TAILQ_INSERT_TAIL(&queue->turns, lane, link);
	item->lane = lane;
	TAILQ_INSERT_TAIL(&lane->items, item, link);
}

static void
item_dequeue(struct fair_queue *queue, struct fair_item *item)
{
	TAILQ_REMOVE(&item->lane->items, item, link);
	if (TAILQ_EMPTY(&item->lane->items))
		TAILQ_REMOVE(&queue->turns, item->lane, link);
}

void
fair_queue_remove(struct fair_queue *queue, struct fair_item *item)
{
	struct fair_lane *lane = item->lane;

	if (lane == NULL)
		return;
	if (item->running)
		lane->n_running--;
	else
		item_dequeue(queue, item);
	item->lane = NULL;
	item->running = false;
	if (!TAILQ_EMPTY(&lane->items) || lane->n_running != 0)
		return;
	(void)map_delete(&queue->lanes, str_from(lane->name, lane->len));
	mem_free(lane);
}

/* The search ends at the first idle lane, so it visits at most one per running item more. */
struct fair_item *
fair_queue_start(struct fair_queue *queue, size_t running_max)
{
	struct fair_lane *lane, *best = NULL;
	struct fair_item *item;

	TAILQ_FOREACH (lane, &queue->turns, link) {
		if (lane->n_running < (best == NULL ? running_max : best->n_running))
			best = lane;
		if (lane->n_running == 0)
			break;
	}
	if (best == NULL)
		return NULL;
	TAILQ_REMOVE(&queue->turns, best, link);
	TAILQ_INSERT_TAIL(&queue->turns, best, link);
	item = TAILQ_FIRST(&best->items);
	item_dequeue(queue, item);
	item->running = true;
	best->n_running++;
	return item;
}

struct fair_item *
fair_queue_pop(struct fair_queue *queue)
{
	struct fair_item *item = fair_queue_start(queue, SIZE_MAX);

	if (item != NULL)
		fair_queue_remove(queue, item);
	return item;
}
