/* Safe rejoin of a member that lost its persistent state (amnesia).
 *
 * The member no longer knows its votes or acknowledgments. Treating it as new
 * could lose committed entries or elect two leaders in one term. It therefore
 * passes through three phases:
 *
 * 1. It ignores Raft until it has the terms of enough peers to intersect every
 *    majority that it may have been part of. It then rejects leaders of earlier
 *    terms.
 * 2. It follows the leader, but neither votes nor campaigns.
 * 3. It votes again once it has stored the leader's log as of their first
 *    contact, committed in the leader's term, and has a status from every peer.
 *    The I/O shim has recorded a vote for that leader, so no other candidate
 *    can rely on a lost vote.
 *
 * A new member begins in phase 2. It has no votes to forget, but its id may have
 * been a voter before, and the log takes it through those configurations. If
 * `regentd rejoin` initialized it, phase 1 also ends once a leader reports it as a
 * non-voter and all peers have sent their terms, even the empty ones. Without that,
 * a majority of new members would wait forever for each other.
 *
 * With two members, or after a forced recovery, it may vote for the sole
 * survivor, because no newer log exists.
 *
 * A member that never had data cannot tell a new cluster from a lost disk. It votes at
 * once if every other member reports an empty log too. A majority would not do: it could
 * replace the cluster of a survivor that is down. */
#pragma once

#include <stddef.h>

#include "storage/raft/libraft.h"

/* The first status that a peer sent to this process. */
struct rejoin_peer {
	raft_id id;
	bool received;
	bool healthy; /* it was not itself rejoining */
	bool sole_survivor; /* it is a sole survivor */
	bool leads_non_voter; /* it leads, and this member is no voter in its configuration */
	raft_term term;
	raft_index last_index; /* its last log index */
};

struct rejoin {
	enum { REJOIN_DONE, REJOIN_AWAIT_TERMS, REJOIN_CATCHING_UP } phase;
	raft_term term; /* messages of earlier terms are dropped */
	raft_id vote_for; /* the only candidate allowed, or 0 */
	bool is_new; /* the rejoin began in an empty directory */
};

/* Advances the rejoin, given all other members. Call it only while the member's vote is
 * durable. Returns true on completion; the caller must then persist the new phase. */
bool rejoin_step(struct rejoin *rejoin, const struct raft *raft, const struct rejoin_peer others[],
    size_t n);
/* Returns true while the member's configuration may be a past one that lacks the leader, or has
 * members that are gone. Its connections must not follow that configuration. */
bool rejoin_has_past_conf(const struct rejoin *rejoin, const struct raft *raft);
/* Returns the leader that this follower follows, or 0. */
raft_id rejoin_leader(const struct raft *raft);
/* Returns true if this member leads, and member `id` is a spare or a learner. */
bool rejoin_leads_non_voter(const struct raft *raft, raft_id id);
/* Returns true if the message must not reach libraft in the current phase. */
bool rejoin_blocks_message(const struct rejoin *rejoin, const struct raft_message *message);
