/* What a member knows by comparing itself with the others: whether its state is
 * theirs, what time it is, what they acknowledged, and, where it lost its disk,
 * when it has everything again. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "storage/raft/internal.h"

/* From one note of what others hold to the next. */
enum { ACKED_TICKS = 10 };

void
cluster_lost(const char *why, void *data)
{
	struct cluster *cluster = data;
	struct diag diag = { 0 };

	cluster->member.phase = cluster->member.phase == MEMBER_WHOLE ?
	    MEMBER_LOST : MEMBER_LOST_AGAIN;
	if (member_save(&cluster->member, &diag) != OK)
		cluster_die(diag.text, cluster);
	(cluster->ops->lost != NULL ? cluster->ops->lost :
		cluster->ops->die)(why, cluster->data);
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
	cluster_note(cluster, LOG_INFO, "this member has everything again, up to "
	    "entry %" PRIu64 ", and votes", cluster->applied);
}

/* Everything that was committed is in the store once its thread rests. */
static void
check_complete(struct cluster *cluster)
{
	if (applier_queued(cluster->applier) == applier_done(cluster->applier))
		cluster->agree.complete = MAX(cluster->agree.complete,
		    raft_last_applied(&cluster->raft));
}

/* How long ago more than half of those who vote were heard, this member among them;
 * -1 = they never were. */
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
		size_t heard = 0;

		for (size_t k = 0; k < n; k++)
			heard += contacts[k] >= 0 && contacts[k] <= contacts[i];
		if (contacts[i] >= 0 && heard > n / 2 &&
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
others_vitals(struct peers_vitals *ret_vitals, void *data)
{
	struct cluster *cluster = data;

	check_complete(cluster);
	*ret_vitals = (struct peers_vitals){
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

/* Another one holds other rows after the same entry. Where a majority holds
 * ours, that one is wrong. */
static void
see_difference(struct cluster *cluster, struct agree_other *other)
{
	bool majority = agree_is_majority(&cluster->agree,
	    cluster->raft.configuration.n, other);
	char why[DIAG_TEXT_MAX];

	snprintf(why, sizeof(why), "the state of member %" PRIu64 " differs "
	    "since entry %" PRIu64 " from that of %s", other->id,
	    other->differs_at, majority ? "a majority" : "this member");
	if (!other->told)
		cluster_note(cluster, LOG_ERROR, "%s%s", why, majority ?
		    ": it begins anew" : "; which is right is not known "
		    "before another member is there");
	other->told = true;
	if (majority)
		peers_lost(cluster->peers, other->id, why);
}

/* Whoever leads has all that was ever committed, unless a majority lost it: an old
 * disk was put back, and led again in a term that it had forgotten. While nobody
 * writes, no digest would tell. */
static bool
is_beyond(struct cluster *cluster, const struct peers_vitals *vitals)
{
	return raft_state(&cluster->raft) == RAFT_LEADER &&
	    vitals->term == cluster_term(cluster) && !vitals->rejoins &&
	    vitals->applied_index > raft_last_index(&cluster->raft);
}

void
others_on_vitals(uint64_t from, const struct peers_vitals *vitals, void *data)
{
	struct cluster *cluster = data;
	struct agree_other *other;

	check_complete(cluster);
	other = agree_heard(&cluster->agree, from, vitals->digest_index,
	    vitals->rejoins ? 0 : vitals->digest);
	if (vitals->rejoins) /* what it held is gone */
		other->differs_at = other->equal_at = 0;
	if (is_beyond(cluster, vitals))
		agree_foreign(&cluster->agree, other);
	/* What it applied is in its log, whoever led then. */
	cluster->acked.news |= member_note_acked(&cluster->member, from,
	    vitals->applied_index);
	if (vitals->has_clock) {
		other->has_clock = true;
		other->clock_ns = vitals->clock_ns;
		if (cluster->ops->on_clock != NULL)
			cluster->ops->on_clock(agree_clock_ns(&cluster->agree),
			    cluster->data);
	}
	if (other->differs_at != 0)
		see_difference(cluster, other);
	else
		other->told = false;
}

/* What others acknowledged, for the time after the next start. */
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
		cluster_die("what others hold cannot be written", cluster);
}

/* An operator's word that this member is all that is left holds until others
 * have what it has. */
static void
see_alone(struct cluster *cluster)
{
	struct cluster_status status;
	struct diag diag = { 0 };
	size_t n = 0;

	if (!cluster->member.alone || cluster->told.role != CLUSTER_LEADER)
		return;
	cluster_status(cluster, &status);
	/* Who has just come has not said yet whether it begins anew: then it has no
	 * term, either. */
	for (size_t i = 0; i < status.n_members; i++)
		n += status.members[i].connected && !status.members[i].rejoins &&
		    status.members[i].term != 0;
	if (n <= status.n_members / 2)
		return;
	cluster->member.alone = false;
	if (member_save(&cluster->member, &diag) != OK)
		cluster_die(diag.text, cluster);
	cluster_note(cluster, LOG_INFO, "a majority has everything again");
}

void
others_note_acked(struct cluster *cluster)
{
	see_alone(cluster);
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
