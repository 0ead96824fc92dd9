/* Replica start-up as a sliding-window minimum, and a fluid queue. */
#include "decision/driver/service.h"

#include <math.h>

void
replica_set_fini(struct replica_set *set)
{
	vec_fini(&set->past);
}

void
replica_set_resize(struct replica_set *set, uint32_t size, int64_t now, int64_t startup)
{
	if (size != set->size)
		vec_push(&set->past, ((struct past_size){ now, set->size }));
	while (set->past.n != 0 && set->past.items[0].end <= now - startup)
		memmove(set->past.items, set->past.items + 1,
		    --set->past.n * sizeof(*set->past.items));
	set->size = size;
	set->ready = replica_set_range(set, now - startup).low;
}

struct size_range
replica_set_range(const struct replica_set *set, int64_t since)
{
	struct size_range range = { set->size, set->size };

	for (size_t i = set->past.n; i-- > 0 && set->past.items[i].end > since;) {
		range.low = MIN(range.low, set->past.items[i].size);
		range.high = MAX(range.high, set->past.items[i].size);
	}
	return range;
}

void
fluid_service_resize(struct fluid_service *s, unsigned replicas)
{
	replica_set_resize(&s->replicas, MIN(MAX(replicas, 1), (unsigned)FLUID_REPLICAS_MAX),
	    s->now_s, s->startup_s);
}

struct fluid_step
fluid_service_step(struct fluid_service *s, double offered, double cpu_error)
{
	struct fluid_step step = { .at_s = s->now_s,
		.offered = offered,
		.replicas = s->replicas.size,
		.ready = s->replicas.ready };
	double capacity = step.ready * s->capacity, step_s = (double)s->step_s;
	double idle = 1 - MIN(offered / capacity, 1);
	double queued = MAX(s->backlog + (offered - capacity) * step_s, 0);
	double left = MIN(queued, s->backlog_max_s * capacity);

	step.served = offered + (s->backlog - queued) / step_s;
	step.dropped = (queued - left) / step_s;
	step.cpu = MIN((s->idle_cpu + (1 - s->idle_cpu) * step.served / capacity) * cpu_error, 1);
	step.backlog_s = (s->backlog + left) / 2 / capacity;
	step.response_s = 1 / (s->capacity * MAX(idle, s->idle_min));
	/* In an M/M/1 queue, P(response > t) = exp(-t * spare capacity). */
	step.slow = exp(-MAX((s->slow_s - step.backlog_s) * s->capacity * idle, 0));
	s->backlog = left;
	s->now_s += s->step_s;
	return step;
}
