/* regentd, the Regent controller: a member of a Raft cluster that stores
 * policies and objects, evaluates them and publishes the decisions to agents.
 *
 * The daemon consists of components, one folder each. A folder uses only those
 * before it in this order, and reaches later ones through callbacks: config,
 * runtime, replica, rpc, windows, agents, bundles, rollout, evaluator,
 * handlers, dashboard, server. Only controller.c sees all of them.
 *
 * One event loop thread owns Raft, the sockets and the components. The applier
 * thread applies log entries. Worker threads validate bundles and evaluate
 * ticks on read snapshots of the state. A client sees only what this member has
 * applied. */
#pragma once

/* Runs regentd and returns its exit status. */
int controller_main(int argc, char **argv);
