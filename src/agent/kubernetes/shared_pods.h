/* Detects workloads that select the same pods. */
#pragma once

#include "agent/kubernetes/internal.h"

/* Updates `shares_pods_with` of all entries, unless that was done within `max_age_ms`. */
void workloads_check_shared_pods(struct workloads *workloads, int64_t max_age_ms);
