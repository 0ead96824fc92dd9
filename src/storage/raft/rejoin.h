/* A member whose disk was lost, or is not what it was, and that learns
 * everything again from the others.
 *
 * In the life that it lost it voted, and acknowledged entries; it knows of
 * neither. To take it for an empty member that never was one would let a
 * majority go on without what it acknowledged, or elect two leaders in a term.
 * So it
 *
 *  1. hears nothing of Raft until so many others told it their term that each
 *     majority it may have been part of has one of them. The leader of an
 *     earlier term than these is nobody's leader any more;
 *  2. follows, but votes for nobody and stands for nothing;
 *  3. is whole again, and votes, once its log holds what its leader had when
 *     the two met, committed in that leader's own term. It has then voted for
 *     that leader; and it has heard from everybody, so that no other candidate
 *     counts on a vote of the life before.
 *
 * With two members, of which the other can be elected only by this one, and
 * where an operator said that one member is all that is left, it votes for that
 * one: there is nothing newer. */
#pragma once

#include <raft.h>
#include <stdbool.h>
#include <stddef.h>

/* What the rejoining member heard of another, in this life. */
struct rejoin_other {
	raft_id id;
	bool heard;
	bool whole; /* it was, when it was heard first */
	bool alone; /* all that is left */
	raft_term term;
	raft_index last_index; /* of its log then */
};

struct rejoin {
	enum { REJOIN_WHOLE, REJOIN_DEAF, REJOIN_LEARNS } phase;
	raft_term term; /* nothing older is heard */
	raft_id vote_for; /* 0 = nobody */
};

/* Looks whether it goes on, when the core is at rest. `others` are all other
 * members. True when the member is whole again: the caller has the vote for
 * the leader (see rejoin_leader) written, and that it is whole. */
bool rejoin_turn(struct rejoin *rejoin, const struct raft *raft,
    const struct rejoin_other others[], size_t n);
/* Whom this follower follows; 0 = nobody. */
raft_id rejoin_leader(const struct raft *raft);
/* Must the core not see this message? */
bool rejoin_holds_back(const struct rejoin *rejoin,
    const struct raft_message *message);
