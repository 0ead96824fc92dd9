/* A work queue without duplicates, in which lanes take turns (round robin). It is
 * intrusive, so its length is bounded by the number of objects. */
#pragma once

#include <sys/queue.h>

#include "base/base.h"

struct fair_item { /* Zero-initialize. */
	TAILQ_ENTRY(fair_item) link;
	struct fair_lane *lane; /* NULL unless the item is queued. */
};

struct fair_queue {
	struct map lanes; /* Only lanes with items exist. */
	TAILQ_HEAD(, fair_lane) turns;
};

/* Initializes an empty queue, which must not move afterwards. */
void fair_queue_init(struct fair_queue *queue);

/* Frees the memory of a queue that is empty. */
void fair_queue_fini(struct fair_queue *queue);

/* Appends an item to the lane `name`, unless it is already queued. */
void fair_queue_push(struct fair_queue *queue, struct str name, struct fair_item *item);

/* Removes and returns the oldest item of the next lane, or returns NULL. */
struct fair_item *fair_queue_pop(struct fair_queue *queue);

/* Removes an item if it is queued. */
void fair_queue_remove(struct fair_queue *queue, struct fair_item *item);
