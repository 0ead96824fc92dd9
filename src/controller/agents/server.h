/* The agent-facing server: publishes state changes to agents, answers their
 * requests and ingests their metric reports.
 *
 * Only applied changes are published. Publications can be lost, so each one
 * names the previous revision and agents fetch what they missed. With TLS
 * credentials, a message is attributed to the agent in the connection's
 * certificate. Call all functions on the event loop thread. */
#pragma once

#include "controller/agents/registry.h"
#include "controller/rpc/rpc.h"
#include "controller/windows/windows.h"

struct agent_server;

/* Listens on the agent address and subscribes to the replica. The
 * server lives until the process exits. */
[[nodiscard]] enum err agent_server_open(const struct runtime *rt, struct replica *replica,
    struct rpc *rpc, struct windows *windows, struct agent_registry *registry,
    struct agent_server **ret, struct diag *diag);

/* Closes the sockets, and drops queued reports and publications. */
void agent_server_close(struct agent_server *server);

/* Switches to reloaded TLS credentials. Agents are disconnected and reconnect. */
void agent_server_reload_credentials(struct agent_server *server);
