/* The lease service, which entitles one agent at a time to scale each target.
 * Call all functions on the event loop thread.
 * An agent is named by its key, REGION/ID. */
#pragma once

#include "controller/agents/registry.h"
#include "controller/agents/registry_internal.h"
#include "controller/rpc/rpc.h"

struct lease_service;

/* Registers the "agent lease" command and starts polling. The service lives
 * until the process exits. */
struct lease_service *lease_service_start(const struct runtime *rt, struct replica *replica,
    struct rpc *rpc, struct agent_registry *registry);

/* Stops polling. */
void lease_service_stop(struct lease_service *leases);

/* Returns the number of leases that the agent held at the last scan of the
 * state. */
uint64_t lease_service_count(const struct lease_service *leases, struct str agent);

/* Returns true if this member is the leader, and no agent has a usable lease on the target. */
bool lease_service_is_unconfirmed(const struct lease_service *leases, struct str key);
