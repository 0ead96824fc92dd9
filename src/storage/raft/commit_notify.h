/* Followers hear at once what is committed: the core would tell them with the next
 * entry or heartbeat, and what they do with it, such as telling agents, would be
 * late by that. The leader sends those a message without entries whom no other
 * message told, and who have all of it: so it never disturbs who is behind. */
#pragma once

#include <raft.h>

#include "storage/raft/node.h"

/* Starts zeroed. */
struct committed {
	raft_term term; /* in which this member leads, and heard all below */
	struct committed_other {
		raft_id id;
		raft_index stored; /* that it said it has */
		raft_index told; /* to be committed */
	} others[CLUSTER_MEMBERS_MAX];
};

/* The core sends a message. */
void committed_sent(struct committed *committed, const struct raft *raft,
    const struct raft_message *message);
/* Another member answers. */
void committed_heard(struct committed *committed, const struct raft *raft,
    const struct raft_message *message);
/* Tells them through `io`, when the core is at rest. */
void committed_tell(struct committed *committed, const struct raft *raft,
    struct raft_io *io);
