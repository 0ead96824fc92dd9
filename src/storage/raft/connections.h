/* Peer transport between Raft members: a full mesh of framed streams that carry
 * handshakes, Raft messages, pings and application requests.
 *
 * Each member dials every other one and sends on its outbound connection; only
 * handshake replies, pongs and responses come back on it. All functions run on
 * the loop thread. */
#pragma once

#include <raft.h>

#include "storage/raft/cluster.h"
#include "storage/raft/member_writer.h"
#include "storage/raft/rejoin.h"

struct peers;

/* Status that a member sends with each ping and pong. */
struct peer_status {
	enum cluster_role role;
	uint64_t term, applied_index;
	/* State digest after entry `digest_index`, which may be a later no-op;
	 * 0 = unknown. */
	uint64_t digest, digest_index;
	uint64_t last_index; /* last log index */
	uint64_t conf_index; /* configuration index; sent in hellos */
	/* When sent, the host's wall clock. When received, its offset from
	 * ours, valid if `has_clock` is set. */
	int64_t clock_ns;
	bool has_clock;
	bool rejoining, sole_survivor; /* see struct member */
	bool is_log_stuck; /* see struct cluster_member */
	unsigned format; /* supported cluster format; 0 = unknown */
};

struct peers_events {
	/* Delivers a Raft message. The callee owns its memory. */
	void (*on_message)(struct raft_message *message, void *data);
	void (*on_request)(uint64_t from, const unsigned char *bytes, size_t len,
	    struct cluster_reply *reply, void *data);
	void (*on_log)(enum log_level level, const char *text, void *data);
	void (*get_status)(struct peer_status *ret_status, void *data);
	/* Returns true if this member leads, and that peer is a spare or a learner. */
	bool (*leads_non_voter)(uint64_t id, void *data);
	void (*on_status)(uint64_t from, const struct peer_status *status, void *data);
	/* A peer detected that this member lost data and must resynchronize. */
	void (*on_lost)(const char *reason, void *data);
	/* Returns true if this member keeps its data, although that peer knows an earlier disk. */
	bool (*outranks)(uint64_t from, void *data);
	/* A peer detected that this member's state differs from the majority's. */
	void (*on_diverged)(const char *reason, void *data);
	/* A peer reported that this member was removed. */
	void (*on_removed)(const char *reason, void *data);
};

/* Starts listening and dialing the peers in `addresses`. Borrows `member`, its `writer` and
 * `pki`. If `pki` is NULL, all members must be on this host. */
[[nodiscard]] enum err peers_new(uv_loop_t *loop, struct member *member,
    struct member_writer *writer, const struct net_address *listen, struct pki *pki,
    const struct cluster_peer addresses[], size_t n_addresses, const struct peers_events *events,
    void *data, struct peers **ret_peers, struct diag *diag);
/* Continues the handshakes that wait for the member file. Call it when a write has ended. */
void peers_resume_handshakes(struct peers *peers);
/* Updates the peers to the configuration at `conf_index`. If `settled`
 * (committed), disconnects removed members unless they know a newer
 * configuration. A peer that is unreachable at its address is also tried at the
 * one that it advertised. */
void peers_set(struct peers *peers, const struct cluster_peer members[], size_t n,
    uint64_t conf_index, bool settled);
/* Returns true if `id` is a current peer. */
bool peers_has(const struct peers *peers, uint64_t id);
/* Returns the latest status of a peer, or NULL for an unknown id. */
const struct peer_status *peers_last_status(const struct peers *peers, uint64_t id);
/* Closes the listener and all connections. It is idempotent, and status queries
 * keep working. */
void peers_close(struct peers *peers);
/* Frees the transport after peers_close() and after the loop has closed all
 * connections. Accepts NULL. */
void peers_free(struct peers *peers);

/* Implements raft_io.send. The callback runs later, from peers_run_callbacks().
 * Returns RAFT_NOCONNECTION if the peer is disconnected or its queue is full. */
int peers_send(struct peers *peers, struct raft_io_send *req, const struct raft_message *message,
    raft_io_send_cb cb);
/* Runs the callbacks of completed sends. Must not be called from within libraft. */
void peers_run_callbacks(struct peers *peers);

/* Sends a request to a peer, as described for cluster_request(). */
[[nodiscard]] enum err peers_request(struct peers *peers, uint64_t to, const void *bytes,
    size_t len, unsigned timeout_ms, cluster_response_fn *done, void *data);
/* Fails the requests to a peer with ERR_TIMEOUT, if it has sent nothing for `silence_ms`. */
void peers_expire_if_silent(struct peers *peers, uint64_t id, unsigned silence_ms);
/* Gets the first status that each peer sent to this process, and returns their
 * number. */
size_t peers_first_statuses(const struct peers *peers,
    struct rejoin_peer others[CLUSTER_MEMBERS_MAX]);
/* Refuses a peer whose state has diverged until it resynchronizes. */
void peers_require_resync(struct peers *peers, uint64_t id, const char *reason);
/* Gets the status of all peers, excluding this member. */
void peers_status(const struct peers *peers, struct cluster_member members[], size_t *ret_n);

/* Parses the address of peer `id`. Returns ERR_DENIED for a remote one without `pki`. */
[[nodiscard]] enum err peers_parse_address(const struct pki *pki, uint64_t id, const char *address,
    struct net_address *ret_where, struct diag *diag);
