/* Event queue of the discrete-event simulation: a binary min-heap ordered by
 * virtual time, then by insertion order. */
#include "sim.h"

static bool
is_before(const struct event *a, const struct event *b)
{
	return a->at != b->at ? a->at < b->at : a->seq < b->seq;
}

void
event_add(struct event_queue *queue, struct event event)
{
	size_t i = queue->n;

	event.seq = queue->n_added++;
	vec_push(queue, event);
	while (i > 0 && is_before(&event, &queue->items[(i - 1) / 2])) {
		queue->items[i] = queue->items[(i - 1) / 2];
		i = (i - 1) / 2;
	}
	queue->items[i] = event;
}

bool
event_pop(struct event_queue *queue, struct event *ret_event)
{
	struct event last;
	size_t i = 0;

	if (queue->n == 0)
		return false;
	*ret_event = queue->items[0];
	last = vec_pop(queue);
	for (;;) {
		size_t child = 2 * i + 1;

		if (child >= queue->n)
			break;
		if (child + 1 < queue->n &&
		    is_before(&queue->items[child + 1], &queue->items[child]))
			child++;
		if (!is_before(&queue->items[child], &last))
			break;
		queue->items[i] = queue->items[child];
		i = child;
	}
	if (queue->n > 0)
		queue->items[i] = last;
	return true;
}
