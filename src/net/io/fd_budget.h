/* Divides the open-file limit among everything that holds many descriptors. A reserve
 * for files, Raft connections and the event loop comes first. The rest is shared by
 * weight, so that all consumers can be at their limits at once. */
#pragma once

enum fd_consumer {
	FD_AGENT_PORT,
	FD_AGENT_PORT_CLOSING, /* Closed connections that nng has not released yet. */
	FD_HTTP_SERVER,
	FD_STREAMING_SERVER, /* An HTTP server that applications stay connected to. */
	FD_GRPC_SERVER,
	FD_ADMIN_LISTENER,
	FD_PEER_LISTENER, /* Raft connections before their handshake. */
	FD_HTTP_CLIENT, /* One that makes concurrent calls. */
	FD_HOOKS,
	FD_CONSUMER__COUNT
};

/* Raises the soft limit to `wanted`, as far as the hard limit allows, and declares how
 * many consumers of each kind the process has. Call it before creating them. Without
 * it, the weights are percentages. */
void fd_budget_init(unsigned wanted, const unsigned counts[FD_CONSUMER__COUNT]);

/* Returns the number of descriptors for one consumer, at most `max`. Thread-safe. */
unsigned fd_budget_share(enum fd_consumer consumer, unsigned max);
