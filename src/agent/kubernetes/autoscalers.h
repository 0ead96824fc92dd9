/* Index from workloads to their other autoscalers. */
#pragma once

#include "agent/kubernetes/internal.h"

/* Starts watching HorizontalPodAutoscalers and ScaledObjects. */
struct autoscalers *autoscalers_new(struct workloads *workloads);

/* Stops the informers and frees the index. */
void autoscalers_free(struct autoscalers *autoscalers);

/* Returns OK if all autoscalers of `namespace` are known, ERR_BUSY before that, or the
 * error of an informer. */
[[nodiscard]] enum err autoscalers_status(const struct autoscalers *autoscalers,
    const char *namespace, struct diag *diag);

/* Returns the kind and name of a workload's autoscaler, or "". Of several, it prefers
 * one that does not follow Regent. */
const char *autoscalers_find(const struct autoscalers *autoscalers, const char *reference,
    bool *ret_follows);
