/* The network between members: framed streams on which members greet each
 * other and carry Raft's messages, pings, and requests of their owners.
 *
 * Each member dials every other one and sends on the connection that it
 * dialed; only greetings, pongs and answers come back on it. */
#pragma once

#include <raft.h>

#include "storage/raft/node.h"
#include "storage/raft/member_file.h"
#include "storage/raft/rejoin.h"

struct peers;

/* What a member tells about itself with each ping. */
struct peers_vitals {
	enum cluster_role role;
	uint64_t term, applied_index;
	/* Of the state after an entry, which may be a later one that says
	 * nothing; 0 = not known. */
	uint64_t digest, digest_index;
	uint64_t last_index; /* of its log */
	uint64_t conf_index; /* of the members that it knows of; in claims */
	/* Its machine's wall clock; of others, how far that is from ours, where
	 * `has_clock` says that it is known. */
	int64_t clock_ns;
	bool has_clock;
	bool rejoins, alone; /* see member.h */
	unsigned format; /* of entries; 0 = not told */
};

struct peers_events {
	/* A Raft message came; what it holds is the receiver's. */
	void (*on_message)(struct raft_message *message, void *data);
	void (*on_request)(uint64_t from, const unsigned char *bytes,
	    size_t len, struct cluster_reply *reply, void *data);
	void (*on_note)(enum log_level level, const char *text, void *data);
	void (*vitals)(struct peers_vitals *ret_vitals, void *data);
	void (*on_vitals)(uint64_t from, const struct peers_vitals *vitals,
	    void *data);
	/* Another member knows that our disk is not what it was. */
	void (*on_lost)(const char *why, void *data);
	/* It knows that we are no member any more. */
	void (*on_removed)(const char *why, void *data);
};

/* Listens and starts to dial. `member`, the events and the credentials are
 * borrowed; without these (NULL) all members must be on this machine.
 * `addresses` names the others. */
MUST_CHECK enum err peers_new(uv_loop_t *loop, struct member *member,
    const struct net_address *listen, struct pki *pki,
    const struct cluster_peer addresses[], size_t n_addresses,
    const struct peers_events *events, void *data, struct peers **ret_peers,
    struct diag *diag);
/* These are the other members now, by the configuration at `conf_index`. Talks to
 * those that are new, and, if it is `settled`, ends with who is no member: but
 * not with somebody who knows of a newer one. A member that is not found at its
 * address is looked for where it said itself that it is, too. */
void peers_set(struct peers *peers, const struct cluster_peer members[],
    size_t n, uint64_t conf_index, bool settled);
/* Is it talked to, or will be? */
bool peers_has(const struct peers *peers, uint64_t id);
/* Closes all connections for good; twice is fine. The rest stays: its members
 * are still asked for. */
void peers_close(struct peers *peers);
/* Frees it once it was closed and the loop has closed the connections. */
void peers_free(struct peers *peers); /* NULL is fine */

/* raft_io's send: copies what it needs and calls back later, from
 * peers_turn(). RAFT_NOCONNECTION where the peer is away or takes nothing. */
int peers_send(struct peers *peers, struct raft_io_send *req,
    const struct raft_message *message, raft_io_send_cb cb);
/* Calls the callbacks that are due: when the core is at rest. */
void peers_turn(struct peers *peers);

MUST_CHECK enum err peers_request(struct peers *peers, uint64_t to,
    const void *bytes, size_t len, unsigned timeout_ms, cluster_answer_fn *done,
    void *data);
/* What was heard of each other member in this process's life. */
size_t peers_heard(const struct peers *peers,
    struct rejoin_other others[CLUSTER_MEMBERS_MAX]);
/* The member's state is not that of the others: it is refused until it began
 * anew. */
void peers_lost(struct peers *peers, uint64_t id, const char *why);
/* Fills what the network knows of the members (not of this one). */
void peers_status(const struct peers *peers, struct cluster_member members[],
    size_t *ret_n);
