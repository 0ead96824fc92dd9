/* Prepares a scale-in so that it removes idle pods. */
#pragma once

#include "agent/kubernetes/internal.h"

/* Starts to prepare the pods for the entry's write, or returns false if it needs no
 * preparation. scale_on_prepared() follows in a later loop iteration. */
bool deletion_costs_prepare(struct workload_entry *entry);

/* Returns why idle pods cannot be, or recently were not, removed first; or NULL. */
const char *deletion_costs_problem(const struct deletion_costs *costs);

/* Cancels the requests without callbacks, and frees their state. */
void deletion_costs_fini(struct deletion_costs *costs);
