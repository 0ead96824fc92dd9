/* Routing and retry rules for requests: run locally, forward to the leader, or
 * retry until the client's deadline. The functions do no I/O.
 *
 * After a timeout the command may have been committed. It is retried only if it
 * has a client sequence number, which lets the state machine deduplicate it.
 * Once any attempt has timed out, the client gets ERR_TIMEOUT and never
 * ERR_NOLEADER. */
#pragma once

#include "base/base.h"

enum { FORWARDING_RETRY_MS = 150 /* delay between attempts */ };

struct forwarding {
	int64_t deadline_ns; /* monotonic */
	bool for_leader; /* only the leader can run the command */
	bool idempotent; /* has a client sequence number */
	bool forwarded; /* came from a peer, so it is not forwarded again */
	bool canceled; /* the client has disconnected */
	bool maybe_applied; /* an earlier attempt timed out */
};

struct forwarding_env {
	int64_t mono_ns;
	bool stopping; /* this member is shutting down */
	bool is_leader;
	uint64_t leader; /* 0 if unknown */
};

enum forwarding_step {
	FORWARDING_RUN, /* on this member */
	FORWARDING_FORWARD, /* to the leader */
	FORWARDING_STOPPING, /* this and the remaining steps fail the attempt */
	FORWARDING_CANCELED,
	FORWARDING_NO_LEADER,
	FORWARDING_LEADER_MOVED, /* leadership moved after the peer forwarded the request */
};

/* Returns what to do with the request now. */
enum forwarding_step forwarding_next_step(const struct forwarding *forwarding,
    const struct forwarding_env *env);
/* Records that an attempt failed with `code`. Returns true if the request
 * should be retried after FORWARDING_RETRY_MS. */
bool forwarding_should_retry(struct forwarding *forwarding, enum err code,
    const struct forwarding_env *env);
/* Returns the error for the client when the last attempt failed with `code`. */
enum err forwarding_final_code(const struct forwarding *forwarding, enum err code);
