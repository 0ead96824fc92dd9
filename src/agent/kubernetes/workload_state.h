/* Derives the state of a workload from the cached objects. */
#pragma once

#include "agent/kubernetes/internal.h"

/* Computes the entry's public state. Returns true if it has changed. */
bool workload_state_update(struct workload_entry *entry);

/* Initializes a state with copies of the key and its parts. */
void workload_state_init(struct workload *state, struct str key);

/* Frees the strings of a state. */
void workload_state_fini(struct workload *state);
