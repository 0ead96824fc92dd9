/* Measures how long this member's writes have been waiting, and how long other members have been
 * ahead of it while it leads.
 *
 * A long wait alone proves little: every member may be applying the same large entry, or share the
 * same slow storage. The comparison with the others shows whether another leader would do better.
 * The owner decides what follows from it (cluster_status()).
 *
 * Times are counted in watchdog ticks rather than read from a clock, so that a suspended process is
 * not mistaken for a stalled disk. */
#include "storage/raft/internal.h"

/* Advances the wait by one tick, unless `reached` has arrived at its goal. It then begins a wait
 * for `latest`. Work that keeps arriving thus does not add up, as long as it also finishes. */
static void
wait_tick(struct lag_wait *wait, uint64_t reached, uint64_t latest)
{
	if (reached < wait->goal)
		wait->ms += WATCHDOG_MS;
	else
		*wait = (struct lag_wait){ .goal = latest };
}

/* Returns the position of member `id` in the configuration, which is its position in `lag.peers`,
 * or -1. */
static int
find_position(const struct cluster *cluster, uint64_t id)
{
	const struct raft_configuration *conf = &cluster->raft.configuration;

	for (unsigned i = 0; i < MIN(conf->n, (unsigned)CLUSTER_MEMBERS_MAX); i++)
		if (conf->servers[i].id == id)
			return (int)i;
	return -1;
}

/* Returns true if the record describes member `id` under this member's current leadership. */
static bool
is_current(const struct cluster *cluster, const struct lag_peer *peer, uint64_t id)
{
	return cluster->raft.state == RAFT_LEADER && peer->id == id &&
	    peer->term == cluster->raft.current_term;
}

static const struct lag_peer *
find_peer(const struct cluster *cluster, uint64_t id)
{
	int i = find_position(cluster, id);

	return i >= 0 && is_current(cluster, &cluster->lag.peers[i], id) ? &cluster->lag.peers[i] :
									   NULL;
}

void
lag_record_stored(struct cluster *cluster, uint64_t id, uint64_t index)
{
	int i = find_position(cluster, id);
	struct lag_peer *peer;

	if (i < 0)
		return;
	peer = &cluster->lag.peers[i];
	if (!is_current(cluster, peer, id))
		*peer = (struct lag_peer){ .id = id, .term = cluster->raft.current_term };
	peer->stored_index = MAX(peer->stored_index, index);
}

static void
peer_tick(struct cluster *cluster, struct lag_peer *peer)
{
	const struct peer_status *status = peers_last_status(cluster->peers, peer->id);

	if (status == NULL || !is_current(cluster, peer, peer->id))
		return;
	wait_tick(&peer->stored, cluster->raft.last_stored, peer->stored_index);
	/* A new leader cannot apply an entry before it has learned that the entry is committed. */
	wait_tick(&peer->applied, cluster->applied,
	    MIN(status->applied_index, cluster->fsm.queued));
}

void
lag_tick(struct cluster *cluster)
{
	const struct log_store *store = cluster->backend.store;
	struct lag *lag = &cluster->lag;

	wait_tick(&lag->log, log_store_commits_done(store), log_store_commits_queued(store));
	wait_tick(&lag->applier, applier_done(cluster->applier), applier_queued(cluster->applier));
	for (size_t i = 0; i < ARRAY_LEN(lag->peers); i++)
		peer_tick(cluster, &lag->peers[i]);
}

bool
lag_is_stalled(const struct cluster *cluster)
{
	const struct lag *lag = &cluster->lag;

	return MAX(lag->log.ms, lag->applier.ms) >= cluster->options.election_timeout_ms;
}

bool
lag_is_log_stuck(const struct cluster *cluster)
{
	return cluster->lag.log.ms >=
	    CLUSTER_STUCK_TIMEOUTS * (int64_t)cluster->options.election_timeout_ms;
}

uint64_t
lag_stored_index(const struct cluster *cluster, uint64_t id)
{
	const struct lag_peer *peer = find_peer(cluster, id);

	return peer == NULL ? 0 : peer->stored_index;
}

void
lag_status(const struct cluster *cluster, struct cluster_status *status)
{
	status->log_wait_ms = cluster->lag.log.ms;
	status->apply_wait_ms = cluster->lag.applier.ms;
	status->members[0].is_log_stuck = lag_is_log_stuck(cluster);
	for (size_t i = 1; i < status->n_members; i++) {
		struct cluster_member *member = &status->members[i];
		const struct lag_peer *peer = find_peer(cluster, member->id);

		if (peer == NULL)
			continue;
		member->stored_ahead_ms = peer->stored.ms;
		member->applied_ahead_ms = peer->applied.ms;
	}
}
