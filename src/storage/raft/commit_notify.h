/* Eager propagation of the commit index. libraft would send it only with the
 * next entry or heartbeat, which delays what followers publish to agents. The
 * leader therefore sends an empty AppendEntries to each follower that has
 * stored the committed entries but has not been notified. Lagging followers are
 * left alone. */
#pragma once

#include "storage/raft/libraft.h"
#include "storage/raft/cluster.h"

/* Per-follower progress. Initialize it with zeros. */
struct commit_notifier {
	raft_term term; /* term of the leadership that `followers` describes */
	struct follower_progress {
		raft_id id;
		raft_index stored; /* highest index that it acknowledged */
		raft_index notified; /* highest commit index sent to it */
	} followers[CLUSTER_MEMBERS_MAX];
};

/* Records a message that libraft sends. */
void commit_notify_on_send(struct commit_notifier *notifier, const struct raft *raft,
    const struct raft_message *message);
/* Records a follower's AppendEntries result. */
void commit_notify_on_receive(struct commit_notifier *notifier, const struct raft *raft,
    const struct raft_message *message);
/* Sends pending notifications through `io`. Must not be called from within libraft. */
void commit_notify_flush(struct commit_notifier *notifier, const struct raft *raft,
    struct raft_io *io);
