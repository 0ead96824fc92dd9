/* Cache of the FailedCreate Events of StatefulSets. */
#pragma once

#include "agent/kubernetes/internal.h"

/* Returns why the StatefulSet `uid` last failed to create a pod, or NULL. */
const char *create_failures_find(struct workloads *workloads, const char *namespace,
    const char *uid);

/* Stops the informer and frees the Events. */
void create_failures_fini(struct create_failures *failures);
