/* Acts on the peers' status pings: state hash mismatches, clock skew,
 * staleness, acknowledged indexes and rejoin progress. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "storage/raft/internal.h"

/* Watchdog ticks between writes of the acknowledged indexes. */
enum { ACKED_TICKS = 10 };

static void
give_up_data(struct cluster *cluster, enum member_phase phase, const char *reason)
{
	struct diag diag = { 0 };

	cluster->member.phase = cluster->member.phase == MEMBER_HEALTHY ? phase : MEMBER_LOST_AGAIN;
	if (member_writer_save_final(cluster->member_writer, &diag) != OK)
		cluster_die(diag.text, cluster);
	(cluster->ops->lost != NULL ? cluster->ops->lost : cluster->ops->die)(reason,
	    cluster->data);
}

void
cluster_require_resync(const char *reason, void *data)
{
	give_up_data(data, MEMBER_LOST, reason);
}

/* A survivor takes over from members that were formed again, but not once they have restored a
 * backup: agents follow them then, and they have acknowledged writes. A member that is only an old
 * copy of a disk cannot be the leader, and so orders nobody to resynchronize. */
bool
peer_monitor_outranks(uint64_t from, void *data)
{
	struct cluster *cluster = data;

	if (cluster->ops->is_from_backup == NULL || !cluster->ops->is_from_backup(cluster->data))
		return false;
	if (raft_state(&cluster->raft) == RAFT_LEADER)
		peers_require_resync(cluster->peers, from,
		    "its data is from before the cluster was formed again and restored");
	return true;
}

void
cluster_on_diverged(const char *reason, void *data)
{
	give_up_data(data, MEMBER_DIVERGED, reason);
}

void
cluster_log(const struct cluster *cluster, enum log_level level, const char *fmt, ...)
{
	char text[DIAG_TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	log_vformat(text, sizeof(text), fmt, ap);
	va_end(ap);
	cluster->ops->on_log(level, text, cluster->data);
}

void
peer_monitor_on_written(const char *error, void *data)
{
	struct cluster *cluster = data;

	if (error != NULL)
		cluster_die(error, cluster);
	else
		peers_resume_handshakes(cluster->peers);
}

static void
finish_rejoin(struct cluster *cluster)
{
	cluster->rejoin.phase = REJOIN_DONE;
	cluster->membership.commit_notifier = 0; /* The next step saves the member list. */
	if (raft_last_index(&cluster->raft) <= 1)
		cluster_log(cluster, LOG_INFO, "all members are empty, so they form a new cluster");
	else if (!cluster->was_joining)
		cluster_log(cluster, LOG_INFO,
		    "this member has caught up and votes again: index=%" PRIu64, cluster->applied);
}

/* The member votes only once its new phase is durable. Otherwise a crash could leave a majority
 * with committed entries waiting to rejoin. */
void
peer_monitor_step_rejoin(struct cluster *cluster)
{
	struct rejoin_peer others[CLUSTER_MEMBERS_MAX];
	size_t n = peers_first_statuses(cluster->peers, others);
	struct rejoin next = cluster->rejoin;

	/* It may also vote again only once its vote for the leader is durable. */
	if (!shim_vote_is_durable(cluster->shim))
		return;
	if (cluster->member.phase == MEMBER_HEALTHY) {
		if (member_writer_is_durable(cluster->member_writer))
			finish_rejoin(cluster);
	} else if (rejoin_step(&next, &cluster->raft, others, n)) {
		cluster->member.phase = MEMBER_HEALTHY;
		member_writer_save(cluster->member_writer);
	} else {
		cluster->rejoin = next;
	}
}

/* Advances the hash check's complete index if the apply queue is empty. */
static void
check_complete(struct cluster *cluster)
{
	if (applier_queued(cluster->applier) == applier_done(cluster->applier))
		cluster->hash_check.complete = MAX(cluster->hash_check.complete,
		    raft_last_applied(&cluster->raft));
}

/* Returns the milliseconds since a majority of voters, including this member,
 * was last in contact, or -1 if never. */
static int64_t
majority_ms(const struct cluster *cluster)
{
	int64_t contacts[CLUSTER_MEMBERS_MAX], best = -1;
	struct cluster_status status;
	size_t n = 0;

	cluster_status(cluster, &status);
	for (size_t i = 0; i < status.n_members; i++)
		if (status.members[i].suffrage == CLUSTER_VOTER)
			contacts[n++] = status.members[i].contact_ms;
	for (size_t i = 0; i < n; i++) {
		size_t in_contact = 0;

		for (size_t k = 0; k < n; k++)
			in_contact += contacts[k] >= 0 && contacts[k] <= contacts[i];
		if (contacts[i] >= 0 && in_contact > n / 2 && (best < 0 || contacts[i] < best))
			best = contacts[i];
	}
	return best;
}

void
peer_monitor_update_staleness(struct cluster *cluster)
{
	int64_t ms;

	if (cluster_is_leader(cluster)) {
		ms = majority_ms(cluster);
		if (ms >= 0)
			cluster->age.current_ms = MAX(cluster->age.current_ms,
			    uv_now(cluster->loop) - (uint64_t)ms);
		cluster->age.at_ms = 0;
		return;
	}
	check_complete(cluster);
	if (cluster->age.at_ms == 0 || cluster->hash_check.complete < cluster->age.index)
		return;
	cluster->age.current_ms = MAX(cluster->age.current_ms, cluster->age.at_ms);
	cluster->age.at_ms = 0;
}

void
peer_monitor_get_status(struct peer_status *ret_status, void *data)
{
	struct cluster *cluster = data;

	check_complete(cluster);
	*ret_status = (struct peer_status){
		.role = cluster->reported.role,
		.term = shim_durable_term(cluster->shim),
		.applied_index = cluster->applied,
		.digest = hash_check_digest(&cluster->hash_check, cluster->hash_check.complete),
		.digest_index = cluster->hash_check.complete,
		.last_index = raft_last_index(&cluster->raft),
		.conf_index = libraft_conf_index(&cluster->raft),
		.clock_ns = clock_system_ns(),
		.rejoining = cluster_is_rejoining(cluster),
		.sole_survivor = cluster->member.sole_survivor,
		.is_log_stuck = lag_is_log_stuck(cluster),
		.format = MIN(cluster->options.format, (unsigned)CLUSTER_FORMAT_MAX),
	};
}

bool
peer_monitor_leads_non_voter(uint64_t id, void *data)
{
	struct cluster *cluster = data;

	return rejoin_leads_non_voter(&cluster->raft, id);
}

/* Handles a state hash mismatch. If a majority matches this member, the peer
 * must resynchronize. */
static void
handle_mismatch(struct cluster *cluster, struct hash_check_peer *other)
{
	bool majority = hash_check_is_majority(&cluster->hash_check, cluster->raft.configuration.n,
	    other);
	char reason[DIAG_TEXT_MAX];

	snprintf(reason, sizeof(reason),
	    "the state of member %" PRIu64 " differs since entry %" PRIu64 " from that of %s",
	    other->id, other->differs_at, majority ? "a majority" : "this member");
	if (!other->logged)
		cluster_log(cluster, LOG_ERROR,
		    "state hash mismatch: member=%" PRIu64 " index=%" PRIu64 " action=%s",
		    other->id, other->differs_at,
		    majority ? "the member must resynchronize" :
			       "a third member is needed to decide which is correct");
	other->logged = true;
	if (majority)
		peers_require_resync(cluster->peers, other->id, reason);
}

/* Returns true if a peer has applied entries beyond this leader's log. That
 * happens if an old disk was restored and reused a term; without new writes, no
 * digest would reveal it. */
static bool
is_ahead_of_leader(struct cluster *cluster, const struct peer_status *status)
{
	return raft_state(&cluster->raft) == RAFT_LEADER && status->term == cluster_term(cluster) &&
	    !status->rejoining && status->applied_index > raft_last_index(&cluster->raft);
}

void
peer_monitor_on_status(uint64_t from, const struct peer_status *status, void *data)
{
	struct cluster *cluster = data;
	struct hash_check_peer *other;

	check_complete(cluster);
	other = hash_check_report(&cluster->hash_check, from, status->digest_index,
	    status->rejoining ? 0 : status->digest);
	if (status->rejoining) /* its previous state was discarded */
		other->differs_at = other->equal_at = other->digest = 0;
	else
		other->snapshot_index = 0;
	if (is_ahead_of_leader(cluster, status))
		hash_check_mark_diverged(&cluster->hash_check, other);
	/* Applied entries are in its log, whichever member led at the time. */
	cluster->acked.dirty |= member_record_acked(&cluster->member, from, status->applied_index);
	if (status->has_clock) {
		other->has_clock = true;
		other->clock_ns = status->clock_ns;
		if (cluster->ops->on_clock != NULL)
			cluster->ops->on_clock(hash_check_clock_offset_ns(&cluster->hash_check),
			    cluster->data);
	}
	if (other->differs_at != 0)
		handle_mismatch(cluster, other);
	else
		other->logged = false;
}

/* Persistence of acknowledged indexes */
static void
acked_write(uv_work_t *work)
{
	struct cluster *cluster = work->data;

	cluster->acked.e = member_save_acked(&cluster->acked.copy, NULL);
}

static void
acked_written(uv_work_t *work, int status)
{
	struct cluster *cluster = work->data;

	UNUSED(status);
	cluster->acked.busy = false;
	if (cluster->acked.e != OK)
		cluster_die("cannot write the peers' acknowledged indexes", cluster);
}

/* Clears the sole survivor flag once a majority has caught up. */
static void
check_recovery_done(struct cluster *cluster)
{
	struct cluster_status status;
	size_t n = 0;

	if (!cluster->member.sole_survivor || cluster->reported.role != CLUSTER_LEADER)
		return;
	cluster_status(cluster, &status);
	/* A peer with term 0 has not sent a status yet and may be rejoining. */
	for (size_t i = 0; i < status.n_members; i++)
		n += status.members[i].connected && !status.members[i].rejoining &&
		    status.members[i].term != 0;
	if (n <= status.n_members / 2)
		return;
	cluster->member.sole_survivor = false;
	member_writer_save(cluster->member_writer);
	cluster_log(cluster, LOG_INFO, "a majority of the members has caught up");
}

void
peer_monitor_save_acked(struct cluster *cluster)
{
	check_recovery_done(cluster);
	if (++cluster->acked.ticks < ACKED_TICKS || !cluster->acked.dirty || cluster->acked.busy)
		return;
	cluster->acked.ticks = 0;
	cluster->acked.dirty = false;
	cluster->acked.copy = cluster->member;
	cluster->acked.work.data = cluster;
	cluster->acked.busy = uv_queue_work(cluster->loop, &cluster->acked.work, acked_write,
				  acked_written) == 0;
}
