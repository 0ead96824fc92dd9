/* This member's replica of the replicated state machine: proposes commands to
 * Raft, applies committed entries and notifies subscribers.
 *
 * Invariants:
 * 1. Only durable, verified state is acknowledged. In doubt the process exits
 *    and the other members continue.
 * 2. The revision and timeline advance only after the commit, so a view that is
 *    opened later has at least that revision.
 * 3. A proposal ends as applied, as never proposed, or with an unknown outcome.
 *    A retry of the last kind needs a client sequence number, which lets the
 *    state machine deduplicate it.
 *
 * Call all functions on the event loop thread unless noted otherwise. */
#pragma once

#include "api/wire/wire.h"
#include "controller/runtime/runtime.h"
#include "storage/raft/cluster.h"
#include "storage/state/args.h"
#include "storage/state/state.h"

struct history_writer;
struct replica;

/* Callbacks of a higher component. Each may be NULL, and all run on the event
 * loop thread. */
struct replica_subscriber {
	/* Reports a committed entry. `results` is valid during the call. */
	void (*on_applied)(void *data, const struct state_results *results);

	/* Handles a request from another member and must answer it with
	 * cluster_reply(). Exactly one subscriber sets this callback. */
	void (*on_peer_request)(void *data, const unsigned char *bytes, size_t len,
	    struct cluster_reply *reply);

	/* Reports that a member became a voter or a learner. */
	void (*on_member_change)(void *data, uint64_t id, const char *change);
	void *data;
};

/* Called when the state and the history are open, and Raft has not started yet. */
typedef void replica_opened_fn(struct replica *replica, void *data);

/* Opens and verifies the state, opens the history and starts Raft. The replica
 * lives until the process exits. Returns ERR_CORRUPT for a damaged state and
 * ERR_VERSION for a newer data format. */
[[nodiscard]] enum err replica_open(const struct runtime *rt, replica_opened_fn *before_raft,
    void *data, struct replica **ret, struct diag *diag);

/* Registers a copy of `subscriber`. Subscribers are called in registration
 * order. */
void replica_subscribe(struct replica *replica, const struct replica_subscriber *subscriber);

/* Sets the local data aside so that the member resynchronizes from the leader.
 * The member must not be running. */
[[nodiscard]] enum err replica_rejoin(const struct controller_config *config, struct diag *diag);

/* Prepares the data directory of a member that joins an existing cluster. */
[[nodiscard]] enum err replica_join(const struct controller_config *config, struct diag *diag);

/* Re-executes the process after a short delay that lets pending responses go
 * out. */
void replica_restart(struct replica *replica);

/* Receives the outcome of a proposal. With OK, `result` is the state machine's
 * verdict, which may be a rejection, and is valid during the call.
 * ERR_NOTLEADER and ERR_NOLEADER mean never proposed; ERR_TIMEOUT means an
 * unknown outcome. */
typedef void replica_done_fn(enum err e, const struct state_result *result, void *data);

/* Proposes a command. If the result is OK, `done` is called exactly once.
 * Returns ERR_INVAL, ERR_LIMIT, ERR_REFUSED, ERR_NOTLEADER or ERR_BUSY otherwise. */
[[nodiscard]] enum err replica_submit(struct replica *replica, const struct state_command *command,
    replica_done_fn *done, void *data, struct diag *diag);

/* A position in the log. An entry that only adds to the history keeps the revision, so a
 * linearizable read needs the index too. A field of 0 is always reached. */
struct replica_position {
	uint64_t revision, index;
};

/* Returns true if `applied` is at or after `position`. */
static inline bool
replica_position_reached(struct replica_position applied, struct replica_position position)
{
	return applied.revision >= position.revision && applied.index >= position.index;
}

/* Returns the position of the last applied command. */
struct replica_position replica_applied(const struct replica *replica);

/* Calls `fn` once `position` is applied here, possibly at once, or after
 * `timeout_ms`. */
void replica_wait(struct replica *replica, struct replica_position position, unsigned timeout_ms,
    net_fn *fn, void *data);

/* Opens a read snapshot of the applied state, which the caller closes with
 * state_view_close(). Thread-safe. */
[[nodiscard]] enum err replica_open_view(const struct replica *replica, struct state_view **ret,
    struct diag *diag);

/* Returns the last applied revision. */
uint64_t replica_revision(const struct replica *replica);

/* Returns the timeline of the state, which a restore or a recovery changes. */
uint64_t replica_timeline(const struct replica *replica);

/* Returns the cluster format (api/format.h). Code that proposes commands by itself, as a tick does,
 * must leave out what a newer format has added. */
unsigned replica_format(const struct replica *replica);

/* Returns the size limit of the state in bytes. */
uint64_t replica_quota(const struct replica *replica);

/* Returns the Raft node, for leadership, membership and requests to peers. */
struct cluster *replica_cluster(const struct replica *replica);

/* Returns the writer of the decision history, or NULL if history is disabled.
 * Thread-safe. */
struct history_writer *replica_history(const struct replica *replica);

/* Returns true if this member is the leader or had contact with the leader
 * within three election timeouts. */
bool replica_is_healthy(const struct replica *replica);

/* Returns true unless this member's state was current a few seconds ago. A member whose disk is
 * stalled stays in contact with the leader, but its agents and clients should use another one. */
bool replica_is_behind(const struct replica *replica);

/* Returns the progress of a restore or a rebuild of this member's state. */
struct store_progress replica_progress(const struct replica *replica);
