/* Writes the statuses and Events of custom resources. */
#pragma once

#include "agent/operator/internal.h"

/* Writes the statuses that have changed, and new Events. Call once per second. */
void status_writer_run(struct kube_operator *op);

/* Records an Event, or raises the count of an equal one. */
void status_writer_add_event(struct resource *r, bool warning, struct str reason,
    struct str message);

/* Cancels the resource's requests, and frees its Events. The resource remains usable. */
void status_writer_remove(struct resource *r);
