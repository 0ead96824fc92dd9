/* Converts explicit and exponential buckets to cumulative ones. */
#include "metrics/collect/bucket_list.h"

#include <math.h>

bool
bucket_list_add(struct bucket_list *list, double le, double count)
{
	double below = list->n == 0 ? 0 : list->items[list->n - 1].now;

	if (list->n == PUSH_BUCKETS_MAX)
		return false;
	list->items[list->n++] = (struct bucket){ .le = le, .now = below + count };
	return true;
}

bool
bucket_list_add_exponential(struct bucket_list *list, int scale, int64_t index, double count)
{
	double low;

	if (count == 0)
		return true;
	low = exp2(ldexp((double)index, -scale));
	/* After a gap, an empty bucket gives the lower bound. */
	if ((list->n == 0 || list->items[list->n - 1].le < low) && !bucket_list_add(list, low, 0))
		return false;
	return bucket_list_add(list, exp2(ldexp((double)index + 1, -scale)), count);
}
