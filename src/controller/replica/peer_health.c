/* What the other members are like, as this one sees it: gauges for alerts, and a
 * line in the log when nothing can be written or decided any more. */
#include "controller/replica/peer_health.h"

#include <stdio.h>
#include <sys/statvfs.h>

enum {
	CHECK_MS = 1000,
	ALONE_MS = 3000, /* without a leader: more than an election takes */
	ALONE_AGAIN_S = 300, /* from one line about it to the next */
	DISK_LOW_MIB = 512,
};

struct peer_health {
	const struct runtime *rt;
	struct replica *replica;
	struct net_timer *timer;
	int64_t led_ns; /* when there was a leader last; monotonic */
	int64_t told_ns; /* 0 = there is one, or nobody was told yet */
	bool told_state, told_disk; /* that there is little room */
	uint64_t ids[CLUSTER_MEMBERS_MAX]; /* of whom there are metrics */
	size_t n_ids;
};

static const enum metric_id of_members[] = { METRIC_MEMBER_UP,
	METRIC_MEMBER_APPLIED, METRIC_MEMBER_REFUSED, METRIC_MEMBER_REJOINING,
	METRIC_MEMBER_HASH_MISMATCH, METRIC_MEMBER_CLOCK, METRIC_MEMBER_IS_VOTER };

static void
write_id(uint64_t id, char out[24])
{
	IGNORE_RESULT(snprintf(out, 24, "%llu", (unsigned long long)id));
}

/* An alert would wait for ever for one that was removed. */
static void
drop_removed(struct peer_health *members, const struct cluster_status *status)
{
	char id[24];
	size_t k;

	for (size_t i = 0; i < members->n_ids; i++) {
		for (k = 1; k < status->n_members &&
		    status->members[k].id != members->ids[i]; k++)
			;
		write_id(members->ids[i], id);
		for (size_t n = 0; k == status->n_members &&
		    n < ARRAY_LEN(of_members); n++)
			metric_remove(members->rt->metrics, of_members[n], id,
			    NULL);
	}
	members->n_ids = 0;
	for (k = 1; k < status->n_members; k++)
		members->ids[members->n_ids++] = status->members[k].id;
}

static void
say_member(struct metrics *metrics, const struct cluster_member *m,
    const char *id)
{
	metric_set(metrics, METRIC_MEMBER_IS_VOTER, id, NULL,
	    m->part == CLUSTER_VOTER);
	metric_set(metrics, METRIC_MEMBER_UP, id, NULL,
	    m->connected && m->refused[0] == '\0');
	metric_set(metrics, METRIC_MEMBER_APPLIED, id, NULL,
	    (double)m->applied_index);
	metric_set(metrics, METRIC_MEMBER_REFUSED, id, NULL,
	    m->refused[0] != '\0');
	metric_set(metrics, METRIC_MEMBER_REJOINING, id, NULL, m->rejoins);
	metric_set(metrics, METRIC_MEMBER_HASH_MISMATCH, id, NULL,
	    m->differs_at != 0);
	metric_set(metrics, METRIC_MEMBER_CLOCK, id, NULL,
	    (double)m->clock_ms / 1000);
}

static void
say_disk(struct peer_health *members)
{
	struct statvfs disk;
	uint64_t free_mib;

	if (statvfs(members->rt->config->directory, &disk) != 0)
		return;
	metric_set(members->rt->metrics, METRIC_DISK_FREE, NULL, NULL,
	    (double)disk.f_bavail * (double)disk.f_frsize);
	free_mib = disk.f_bavail * disk.f_frsize >> 20;
	if (free_mib < DISK_LOW_MIB && !members->told_disk)
		log_warn("%llu MiB are left on the disk of %s: when it is full, "
		    "this controller ends", (unsigned long long)free_mib,
		    members->rt->config->directory);
	members->told_disk = free_mib < DISK_LOW_MIB;
}

static void
say_memory(const struct peer_health *members)
{
	size_t bytes;

	if (uv_resident_set_memory(&bytes) == 0)
		metric_set(members->rt->metrics, METRIC_MEMORY, NULL, NULL,
		    (double)bytes);
}

static void
say_state(struct peer_health *members)
{
	struct state_status status = { 0 };
	uint64_t quota = replica_quota(members->replica);
	struct state_view *view;
	bool full;

	if (replica_open_view(members->replica, &view, NULL) != OK)
		return;
	IGNORE_RESULT(state_status(view, &status, NULL));
	state_view_close(view);
	metric_set(members->rt->metrics, METRIC_STATE_BYTES, NULL, NULL,
	    (double)status.bytes);
	metric_set(members->rt->metrics, METRIC_STATE_MAX, NULL, NULL,
	    (double)quota);
	full = status.bytes > quota / 10 * 9;
	if (full && !members->told_state)
		log_warn("the state takes %llu of %llu MiB: then new objects "
		    "are refused. Delete what is not needed, or give all "
		    "controllers a larger --db-max-size", (unsigned long long)
		    status.bytes >> 20, (unsigned long long)quota >> 20);
	members->told_state = full;
}

/* Who begins anew waits for a leader, whom nobody elects where too many do. */
static bool
is_stuck(const struct cluster_status *status, size_t n_voters)
{
	size_t n = 0;

	for (size_t i = 0; i < status->n_members; i++)
		n += status->members[i].part == CLUSTER_VOTER &&
		    status->members[i].rejoins;
	return n_voters - n < n_voters / 2 + 1;
}

/* Is there somebody who can write? Says so once it changes, and again. */
static void
say_leader(struct peer_health *members, const struct cluster_status *status,
    size_t n_voters, size_t n_here)
{
	int64_t now = clock_mono_ns();

	if (status->leader_id != 0) {
		if (members->told_ns != 0)
			log_info("member %llu leads: there is a leader again "
			    "after %lld s", (unsigned long long)
			    status->leader_id, (long long)((now -
			    members->led_ns) / NS_PER_S));
		members->led_ns = now;
		members->told_ns = 0;
		return;
	}
	if (now - members->led_ns < ALONE_MS * NS_PER_MS +
	    (int64_t)members->rt->config->election_ms * NS_PER_MS ||
	    (members->told_ns != 0 &&
	    now - members->told_ns < ALONE_AGAIN_S * NS_PER_S))
		return;
	members->told_ns = now;
	log_warn("no leader for %lld s: %zu of %zu members are here, %zu are "
	    "needed; until then nothing can be written or decided, and agents "
	    "keep what they have", (long long)((now - members->led_ns) /
	    NS_PER_S), n_here, n_voters, n_voters / 2 + 1);
	if (is_stuck(status, n_voters))
		log_warn("too many members begin anew: `regent cluster recover` "
		    "on one that does not has the others go on from it");
}

static void
members_check(void *data)
{
	struct peer_health *members = data;
	struct cluster_status status;
	size_t n_voters = 0, n_here = 0;
	char id[24];

	cluster_status(replica_cluster(members->replica), &status);
	drop_removed(members, &status);
	for (size_t i = 0; i < status.n_members; i++) {
		const struct cluster_member *m = &status.members[i];
		bool votes = m->part == CLUSTER_VOTER;

		write_id(m->id, id);
		if (i != 0)
			say_member(members->rt->metrics, m, id);
		n_voters += votes;
		n_here += votes && m->connected;
	}
	say_disk(members);
	say_state(members);
	say_memory(members);
	say_leader(members, &status, n_voters, n_here);
}

struct peer_health *
peer_health_start(const struct runtime *rt, struct replica *replica)
{
	struct peer_health *members = mem_zalloc(sizeof(*members));

	members->rt = rt;
	members->replica = replica;
	members->led_ns = clock_mono_ns();
	members->timer = net_timer_new(rt->loop, members_check, members);
	net_timer_start(members->timer, CHECK_MS, CHECK_MS);
	return members;
}

void
peer_health_stop(struct peer_health *members)
{
	net_timer_stop(members->timer);
}
