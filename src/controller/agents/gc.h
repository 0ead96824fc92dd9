/* Garbage collection of agents that have been gone for longer than agent-ttl. */
#pragma once

#include "controller/agents/registry.h"
#include "controller/agents/registry_internal.h"
#include "controller/replica/replica.h"

/* Starts the periodic collection on the event loop, unless agent-ttl is 0. It
 * runs until the process exits. */
void agent_gc_start(const struct runtime *rt, struct replica *replica,
    const struct agent_registry *registry);

/* Returns true if the agent has no row, for example after `cluster agent delete`. A
 * running agent must then register again. */
bool agent_is_unregistered(const struct replica *replica, struct str agent);
