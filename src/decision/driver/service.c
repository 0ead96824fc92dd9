/* Replica start-up as a sliding-window minimum. */
#include "decision/driver/service.h"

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
