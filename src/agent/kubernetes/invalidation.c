/* Marks the workloads whose state must be computed again. The flush timer of workloads.c does
 * that in a later loop iteration, so any callback of an informer or a request may mark one. */
#include "agent/kubernetes/invalidation.h"

void
workload_invalidate(struct workload_entry *entry)
{
	if (!entry->dirty)
		net_timer_start(entry->workloads->flush_timer, 0, 0);
	entry->dirty = true;
}

void
workloads_invalidate(struct workloads *workloads, const char *reference)
{
	struct workload_entry *entry;
	struct map_entry *e;

	if (reference == NULL) {
		for (size_t i = 0; (e = map_next(&workloads->entries, &i)) != NULL;)
			workload_invalidate(e->data);
		return;
	}
	for (entry = map_get(&workloads->by_reference, str_from_c(reference)); entry != NULL;
	    entry = entry->next_alias)
		workload_invalidate(entry);
}
