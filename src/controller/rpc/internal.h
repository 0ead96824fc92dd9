/* Private state of the RPC dispatcher, shared by the files in this folder. */
#pragma once

#include "controller/rpc/rpc.h"

struct rpc_registration {
	const struct rpc_command *command;
	void *service;
};

struct rpc_peer_handler {
	enum wire_type type;
	rpc_peer_fn *fn;
	void *data;
};

struct rpc {
	const struct runtime *rt;
	struct replica *replica;
	VEC(struct rpc_registration) commands;
	VEC(struct rpc_peer_handler) peer_handlers;

	/* ReadIndex batches: the next one, and the one that the leader is
	 * answering. */
	struct {
		struct request *waiting, *in_flight;
	} reads;

	/* Rate limit for denials in the audit log: start of the period, and
	 * count. */
	int64_t denied_since_ns;
	unsigned n_denied;
};

/* Dispatches the request again after the retry interval. */
void request_retry_later(struct request *request);

/* Runs a read whose consistency check is complete. */
void request_run_read(struct request *request);

/* Runs a read once this member has applied every write that was acknowledged
 * before the read began. */
void linearizable_read_start(struct request *request);

/* Handles the "read" command on the leader: responds with the read index, as a
 * revision. */
void read_index_serve(struct request *request);
