/* Entry points of regent-agent, the per-node daemon that enforces the controllers'
 * decisions and reports workload metrics.
 *
 * The agent is a stack of components, one per folder. A component receives the ones
 * that it uses in its constructor, and may use only those listed before it:
 *
 *	config		configuration keys
 *	runtime		event loop, metrics registry, credentials, controller addresses
 *	state		cached region state and bundle, connectivity, metric buckets
 *	breaker		admission control, local breakers
 *	plugin		supervision of plugin processes
 *	actuator	reconciliation of replica counts
 *	ingest		metrics from applications and collectors
 *	api		per-request policy and the OPA REST API
 *	envoy		ext_authz, access log service, RTDS
 *	sync		subscription to controllers, reports, enrollment
 *	server		HTTP and gRPC listeners
 *
 * Only agent.c holds all of them. A component reaches a later one only through a
 * registered callback. All components run on one event loop thread; worker threads
 * only compile and evaluate policies. */
#pragma once

#include "agent/config/config.h"
#include "daemon/reload.h"

/* Runs an agent until the process receives a stop signal, then shuts it down
 * gracefully. Notifies the service manager once the agent is ready. Returns an error
 * only if the agent cannot start. `config` must stay valid until the process exits. */
[[nodiscard]] enum err agent_run(const struct agent_config *config,
    struct config_reloader *reloader, struct diag *diag);

/* Receives the revision that the agent has applied, or 0 while it is catching up. */
typedef void agent_progress_fn(void *arg, uint64_t revision);

/* Runs an agent on the calling thread without signal handlers, so that a load test
 * can run many agents in one process. Calls `on_progress` on that thread twice per
 * second. Returns only if the agent cannot start. */
[[nodiscard]] enum err agent_run_embedded(const struct agent_config *config,
    agent_progress_fn *on_progress, void *arg, struct diag *diag);
