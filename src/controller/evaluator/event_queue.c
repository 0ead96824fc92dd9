/* A fair queue of keys under a mutex. The event loop fills it, and the worker drains it. */
#include "controller/evaluator/event_queue.h"

#include <pthread.h>

#include "base/fair_queue.h"
#include "base/region_key.h"

struct event {
	struct fair_item item; /* first, so that an item is its event */
	size_t len;
	char key[];
};

struct event_queue {
	pthread_mutex_t mutex;
	struct fair_queue turns;
	struct map by_key;
};

struct event_queue *
event_queue_new(void)
{
	struct event_queue *queue = mem_zalloc(sizeof(*queue));

	MUST(pthread_mutex_init(&queue->mutex, NULL) == 0);
	fair_queue_init(&queue->turns);
	return queue;
}

void
event_queue_push(struct event_queue *queue, struct str key)
{
	pthread_mutex_lock(&queue->mutex);
	if (!map_has(&queue->by_key, key)) {
		struct event *event = mem_zalloc(sizeof(*event) + key.len + 1);

		event->len = key.len;
		key.p = memcpy(event->key, key.p, key.len);
		(void)map_put(&queue->by_key, key, event);
		fair_queue_push(&queue->turns, region_key_scope(key), &event->item);
	}
	pthread_mutex_unlock(&queue->mutex);
}

struct str
event_queue_pop(struct event_queue *queue, struct arena *arena)
{
	struct str key = STR("");
	struct event *event;

	pthread_mutex_lock(&queue->mutex);
	event = (struct event *)fair_queue_pop(&queue->turns);
	if (event != NULL) {
		key = str_from(arena_memdup(arena, event->key, event->len), event->len);
		mem_free(map_delete(&queue->by_key, key));
	}
	pthread_mutex_unlock(&queue->mutex);
	return key;
}

bool
event_queue_is_empty(struct event_queue *queue)
{
	bool is_empty;

	pthread_mutex_lock(&queue->mutex);
	is_empty = queue->by_key.n == 0;
	pthread_mutex_unlock(&queue->mutex);
	return is_empty;
}

void
event_queue_clear(struct event_queue *queue)
{
	struct arena *arena = arena_new();

	while (event_queue_pop(queue, arena).len != 0)
		arena_reset(arena);
	arena_free(arena);
}
