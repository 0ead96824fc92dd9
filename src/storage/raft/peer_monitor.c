/* Acts on the peers' status pings: state hash mismatches, clock skew,
 * staleness, acknowledged indexes and rejoin progress. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "storage/raft/internal.h"

/* Watchdog ticks between writes of the acknowledged indexes. */
enum { ACKED_TICKS = 10 };

void
cluster_lost(const char *reason, void *data)
{
	struct cluster *cluster = data;
	struct diag diag = { 0 };

	cluster->member.phase = cluster->member.phase == MEMBER_WHOLE ?
	    MEMBER_LOST : MEMBER_LOST_AGAIN;
	if (member_save(&cluster->member, &diag) != OK)
		cluster_die(diag.text, cluster);
	(cluster->ops->lost != NULL ? cluster->ops->lost :
		cluster->ops->die)(reason, cluster->data);
}

void
cluster_note(const struct cluster *cluster, enum log_level level,
    const char *fmt, ...)
{
	char text[DIAG_TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	log_vformat(text, sizeof(text), fmt, ap);
	va_end(ap);
	cluster->ops->on_note(level, text, cluster->data);
}

void
others_rejoin(struct cluster *cluster)
{
	struct rejoin_other others[CLUSTER_MEMBERS_MAX];
	size_t n = peers_heard(cluster->peers, others);
	struct diag diag = { 0 };

	if (!rejoin_turn(&cluster->rejoin, &cluster->raft, others, n) ||
	    guard_vote_for_leader(cluster->guard) != 0)
		return;
	cluster->member.phase = MEMBER_WHOLE;
	if (member_save(&cluster->member, &diag) != OK)
		cluster_die(diag.text, cluster);
	cluster_note(cluster, LOG_INFO,
	    "this member has caught up to entry %" PRIu64 " and votes again",
	    cluster->applied);
}

/* Advances the hash check's complete index if the apply queue is empty. */
static void
check_complete(struct cluster *cluster)
{
	if (applier_queued(cluster->applier) == applier_done(cluster->applier))
		cluster->agree.complete = MAX(cluster->agree.complete,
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
		if (status.members[i].part == CLUSTER_VOTER)
			contacts[n++] = status.members[i].contact_ms;
	for (size_t i = 0; i < n; i++) {
		size_t in_contact = 0;

		for (size_t k = 0; k < n; k++)
			in_contact += contacts[k] >= 0 &&
			    contacts[k] <= contacts[i];
		if (contacts[i] >= 0 && in_contact > n / 2 &&
		    (best < 0 || contacts[i] < best))
			best = contacts[i];
	}
	return best;
}

void
others_see_age(struct cluster *cluster)
{
	int64_t ms;

	if (cluster_is_leader(cluster)) {
		ms = majority_ms(cluster);
		if (ms >= 0)
			cluster->age.whole_ms = MAX(cluster->age.whole_ms,
			    uv_now(cluster->loop) - (uint64_t)ms);
		cluster->age.at_ms = 0;
		return;
	}
	check_complete(cluster);
	if (cluster->age.at_ms == 0 ||
	    cluster->agree.complete < cluster->age.index)
		return;
	cluster->age.whole_ms = MAX(cluster->age.whole_ms, cluster->age.at_ms);
	cluster->age.at_ms = 0;
}

void
others_vitals(struct peers_vitals *ret_status, void *data)
{
	struct cluster *cluster = data;

	check_complete(cluster);
	*ret_status = (struct peers_vitals){
		.role = cluster->told.role,
		.term = cluster_term(cluster),
		.applied_index = cluster->applied,
		.digest = agree_digest(&cluster->agree,
		    cluster->agree.complete),
		.digest_index = cluster->agree.complete,
		.last_index = raft_last_index(&cluster->raft),
		.conf_index = cluster->raft.configuration_index,
		.clock_ns = clock_machine_ns(),
		.rejoins = cluster->member.phase != MEMBER_WHOLE,
		.alone = cluster->member.alone,
		.format = MIN(cluster->options.format,
		    (unsigned)CLUSTER_FORMAT_MAX),
	};
}

/* Handles a state hash mismatch. If a majority matches this member, the peer
 * must resynchronize. */
static void
handle_mismatch(struct cluster *cluster, struct agree_other *other)
{
	bool majority = agree_is_majority(&cluster->agree,
	    cluster->raft.configuration.n, other);
	char reason[DIAG_TEXT_MAX];

	snprintf(reason, sizeof(reason), "the state of member %" PRIu64 " differs "
	    "since entry %" PRIu64 " from that of %s", other->id,
	    other->differs_at, majority ? "a majority" : "this member");
	if (!other->told)
		cluster_note(cluster, LOG_ERROR, "%s%s", reason,
		    majority ? ": it must resynchronize" :
			       "; a third member is needed to decide "
			       "which is correct");
	other->told = true;
	if (majority)
		peers_lost(cluster->peers, other->id, reason);
}

/* Returns true if a peer has applied entries beyond this leader's log. That
 * happens if an old disk was restored and reused a term; without new writes, no
 * digest would reveal it. */
static bool
is_ahead_of_leader(struct cluster *cluster, const struct peers_vitals *status)
{
	return raft_state(&cluster->raft) == RAFT_LEADER &&
	    status->term == cluster_term(cluster) && !status->rejoins &&
	    status->applied_index > raft_last_index(&cluster->raft);
}

void
others_on_vitals(uint64_t from, const struct peers_vitals *status, void *data)
{
	struct cluster *cluster = data;
	struct agree_other *other;

	check_complete(cluster);
	other = agree_heard(&cluster->agree, from, status->digest_index,
	    status->rejoins ? 0 : status->digest);
	if (status->rejoins) /* its previous state was discarded */
		other->differs_at = other->equal_at = 0;
	if (is_ahead_of_leader(cluster, status))
		agree_foreign(&cluster->agree, other);
	/* Applied entries are in its log, whichever member led at the time. */
	cluster->acked.news |= member_note_acked(&cluster->member, from,
	    status->applied_index);
	if (status->has_clock) {
		other->has_clock = true;
		other->clock_ns = status->clock_ns;
		if (cluster->ops->on_clock != NULL)
			cluster->ops->on_clock(agree_clock_ns(&cluster->agree),
			    cluster->data);
	}
	if (other->differs_at != 0)
		handle_mismatch(cluster, other);
	else
		other->told = false;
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
		cluster_die("cannot write the peers' acknowledged indexes",
		    cluster);
}

/* Clears the sole survivor flag once a majority has caught up. */
static void
check_recovery_done(struct cluster *cluster)
{
	struct cluster_status status;
	struct diag diag = { 0 };
	size_t n = 0;

	if (!cluster->member.alone || cluster->told.role != CLUSTER_LEADER)
		return;
	cluster_status(cluster, &status);
	/* A peer with term 0 has not sent a status yet and may be rejoining. */
	for (size_t i = 0; i < status.n_members; i++)
		n += status.members[i].connected && !status.members[i].rejoins &&
		    status.members[i].term != 0;
	if (n <= status.n_members / 2)
		return;
	cluster->member.alone = false;
	if (member_save(&cluster->member, &diag) != OK)
		cluster_die(diag.text, cluster);
	cluster_note(cluster, LOG_INFO, "a majority of the members has caught up");
}

void
others_note_acked(struct cluster *cluster)
{
	check_recovery_done(cluster);
	if (++cluster->acked.ticks < ACKED_TICKS || !cluster->acked.news ||
	    cluster->acked.busy)
		return;
	cluster->acked.ticks = 0;
	cluster->acked.news = false;
	cluster->acked.copy = cluster->member;
	cluster->acked.work.data = cluster;
	cluster->acked.busy = uv_queue_work(cluster->loop,
	    &cluster->acked.work, acked_write, acked_written) == 0;
}
