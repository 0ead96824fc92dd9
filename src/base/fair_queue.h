/* A work queue without duplicates, in which lanes take turns (round robin). It is
 * intrusive, so its length is bounded by the number of objects. */
#pragma once

#include <sys/queue.h>

#include "base/base.h"

struct fair_item { /* Zero-initialize. */
	TAILQ_ENTRY(fair_item) link;
	struct fair_lane *lane; /* NULL unless the item is queued or running. */
	bool running;
};

struct fair_queue {
	struct map lanes; /* Only lanes with items exist. */
	TAILQ_HEAD(, fair_lane) turns; /* The lanes with queued items. */
};

/* Initializes an empty queue, which must not move afterwards. */
void fair_queue_init(struct fair_queue *queue);

/* Frees the memory of a queue that has no queued or running items. */
void fair_queue_fini(struct fair_queue *queue);

/* Appends an item to the lane `name`, unless it is already queued or running. */
void fair_queue_push(struct fair_queue *queue, struct str name, struct fair_item *item);

/* Removes and returns the oldest item of the next lane, or returns NULL. */
struct fair_item *fair_queue_pop(struct fair_queue *queue);

/* Returns the oldest item of the next lane among those with the fewest running items (max-min
 * fairness). It counts as running until fair_queue_remove(). Returns NULL if no lane with
 * queued items has fewer than `running_max` running. */
struct fair_item *fair_queue_start(struct fair_queue *queue, size_t running_max);

/* Removes an item if it is queued or running. */
void fair_queue_remove(struct fair_queue *queue, struct fair_item *item);
