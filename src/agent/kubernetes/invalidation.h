/* Marks the workloads whose state must be computed again. */
#pragma once

#include "agent/kubernetes/internal.h"

/* Schedules an update of the entry's public state. */
void workload_invalidate(struct workload_entry *entry);

/* Schedules an update of the entries with this reference, or of all if it is NULL. */
void workloads_invalidate(struct workloads *workloads, const char *reference);
