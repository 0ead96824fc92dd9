/* Makes a rejoining member start from a new snapshot. If it replayed the log, a member
 * that applies some entry differently would diverge at that entry again.
 *
 * libraft sends its latest snapshot to a follower whose next entry was compacted. The
 * leader therefore treats a rejoining member with an empty log as unreachable, until it has
 * a snapshot that covers its log as of their first contact, and has compacted the first entry.
 *
 * The rule holds for every rejoin, whatever its cause, so no member has to remember a
 * divergence across a restart or an election. */
#include "storage/raft/internal.h"

/* Returns true if a majority of the voters is neither rejoining nor known to differ from this
 * leader. Otherwise the leader may be unable to commit, which a snapshot needs. Its state
 * may also be the wrong one, and a copy would give that state a majority. */
static bool
has_healthy_majority(const struct cluster *cluster)
{
	struct cluster_status status;
	size_t n_voters = 0, n_healthy = 0;

	cluster_status(cluster, &status);
	for (size_t i = 0; i < status.n_members; i++) {
		const struct cluster_member *member = &status.members[i];

		if (member->suffrage != CLUSTER_VOTER)
			continue;
		n_voters++;
		n_healthy += !member->rejoining && member->differs_at == 0;
	}
	return n_healthy > n_voters / 2;
}

bool
rejoin_snapshot_is_pending(struct cluster *cluster, uint64_t id)
{
	const struct peer_status *status = peers_last_status(cluster->peers, id);
	struct raft *raft = &cluster->raft;
	const struct raft_log *log = libraft_log(raft);
	struct hash_check_peer *peer;

	/* An empty log holds only the initial configuration, at index 1. */
	if (status == NULL || !status->rejoining || status->last_index > 1 ||
	    raft_state(raft) != RAFT_LEADER || !has_healthy_majority(cluster))
		return false;
	peer = hash_check_peer(&cluster->hash_check, id);
	if (peer->snapshot_index == 0)
		peer->snapshot_index = raft_last_index(raft);
	if (log->snapshot.last_index >= peer->snapshot_index && log->offset != 0)
		return false;
	/* Until the log records a forced recovery, the configuration exists only in memory. */
	if (raft->commit_index >= peer->snapshot_index && !libraft_is_writing_snapshot(raft) &&
	    !cluster->member.recovery_pending)
		fsm_request_snapshot(&cluster->fsm);
	return true;
}
