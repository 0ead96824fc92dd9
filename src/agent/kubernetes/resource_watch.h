/* The informers of the resources that targets name. */
#pragma once

#include "agent/kubernetes/internal.h"

/* Finds the entry's object, and starts watching its resource if necessary. Sets `*ret`
 * to NULL if the object does not exist. Returns ERR_BUSY before the first list ends,
 * and otherwise the error of the key, of discovery or of the informer. */
[[nodiscard]] enum err resource_watch_get(struct workload_entry *entry,
    const struct workload_object **ret, struct diag *diag);

/* Detaches the entry from its watch, if any. The last user stops the informer. */
void resource_watch_release(struct workload_entry *entry);
