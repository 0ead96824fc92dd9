/* The metric keys with an event that the leader has not examined yet. Namespaces take turns, and
 * a key is queued once, so the windows' limit on keys bounds the queue. Thread-safe. */
#pragma once

#include "base/base.h"

struct event_queue;

/* Creates an empty queue, which lives until the process exits. */
struct event_queue *event_queue_new(void);

/* Adds a copy of `key`, unless it is queued. */
void event_queue_push(struct event_queue *queue, struct str key);

/* Removes the next key and returns it in `arena`, or returns "". */
struct str event_queue_pop(struct event_queue *queue, struct arena *arena);

/* Returns true if no key is queued. */
bool event_queue_is_empty(struct event_queue *queue);

/* Removes all keys. */
void event_queue_clear(struct event_queue *queue);
