/* Determines whether this process may write. */
#pragma once

#include "agent/operator/internal.h"

/* Returns true if this process has stood still for so long that another may be active. */
bool operator_was_paused(const struct kube_operator *op);

/* Returns false if another process writes the statuses and Events, or may have begun to. */
bool operator_owns_statuses(const struct kube_operator *op);

/* Returns true if the state cache is current, and this process may change the region. */
bool operator_may_write(const struct kube_operator *op);
