/* Round-robin fair queuing over named FIFO lanes. */
#include "agent/operator/fair_queue.h"

struct fair_lane {
	TAILQ_ENTRY(fair_lane) link;
	TAILQ_HEAD(, fair_item) items;
	size_t len;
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
		TAILQ_INSERT_TAIL(&queue->turns, lane, link);
		IGNORE_RESULT(map_put(&queue->lanes, str_from(lane->name, lane->len), lane));
	}
	item->lane = lane;
	TAILQ_INSERT_TAIL(&lane->items, item, link);
}

void
fair_queue_remove(struct fair_queue *queue, struct fair_item *item)
{
	struct fair_lane *lane = item->lane;

	if (lane == NULL)
		return;
	item->lane = NULL;
	TAILQ_REMOVE(&lane->items, item, link);
	if (!TAILQ_EMPTY(&lane->items))
		return;
	TAILQ_REMOVE(&queue->turns, lane, link);
	IGNORE_RESULT(map_delete(&queue->lanes, str_from(lane->name, lane->len)));
	mem_free(lane);
}

struct fair_item *
fair_queue_pop(struct fair_queue *queue)
{
	struct fair_lane *lane = TAILQ_FIRST(&queue->turns);
	struct fair_item *item;

	if (lane == NULL)
		return NULL;
	TAILQ_REMOVE(&queue->turns, lane, link);
	TAILQ_INSERT_TAIL(&queue->turns, lane, link);
	item = TAILQ_FIRST(&lane->items);
	fair_queue_remove(queue, item);
	return item;
}
