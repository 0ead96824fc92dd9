/* Health monitoring of the Raft peers, the disk and the state quota. Exports
 * gauges for alerts, and logs a warning when the cluster has no leader. */
#include "controller/replica/peer_health.h"

#include <stdio.h>

#include "daemon/host_status.h"

enum {
	CHECK_MS = 1000,
	NO_LEADER_MS = 3000, /* without a leader; longer than an election */
	NO_LEADER_REPEAT_S = 300, /* interval between repeated warnings */
	DISK_LOW_MIB = 512,
};

struct peer_health {
	const struct runtime *rt;
	struct replica *replica;
	struct net_timer *timer;
	int64_t leader_seen_ns; /* when a leader was last known; monotonic */
	int64_t warned_ns; /* of the last no-leader warning, or 0 */
	bool warned_stuck; /* that warning advised a recovery */
	bool state_warned, disk_warned; /* a low-space warning has been logged */
	uint64_t ids[CLUSTER_MEMBERS_MAX]; /* members that have metric series */
	size_t n_ids;
};

static const enum metric_id member_metrics[] = { METRIC_MEMBER_UP, METRIC_MEMBER_APPLIED,
	METRIC_MEMBER_REFUSED, METRIC_MEMBER_REJOINING, METRIC_MEMBER_HASH_MISMATCH,
	METRIC_MEMBER_CLOCK, METRIC_MEMBER_IS_VOTER };

static void
write_id(uint64_t id, char out[24])
{
	(void)snprintf(out, 24, "%llu", (unsigned long long)id);
}

/* Removes the series of removed members, which would otherwise alert forever. */
static void
drop_removed(struct peer_health *health, const struct cluster_status *status)
{
	char id[24];
	size_t k;

	for (size_t i = 0; i < health->n_ids; i++) {
		for (k = 1; k < status->n_members && status->members[k].id != health->ids[i]; k++)
			;
		write_id(health->ids[i], id);
		for (size_t n = 0; k == status->n_members && n < ARRAY_LEN(member_metrics); n++)
			metric_remove(health->rt->metrics, member_metrics[n], id, NULL);
	}
	health->n_ids = 0;
	for (k = 1; k < status->n_members; k++)
		health->ids[health->n_ids++] = status->members[k].id;
}

static void
export_member(struct metrics *metrics, const struct cluster_member *m, const char *id)
{
	metric_set(metrics, METRIC_MEMBER_IS_VOTER, id, NULL, m->suffrage == CLUSTER_VOTER);
	metric_set(metrics, METRIC_MEMBER_UP, id, NULL, m->connected && m->refused[0] == '\0');
	metric_set(metrics, METRIC_MEMBER_APPLIED, id, NULL, (double)m->applied_index);
	metric_set(metrics, METRIC_MEMBER_REFUSED, id, NULL, m->refused[0] != '\0');
	metric_set(metrics, METRIC_MEMBER_REJOINING, id, NULL, m->rejoining);
	metric_set(metrics, METRIC_MEMBER_HASH_MISMATCH, id, NULL, m->differs_at != 0);
	metric_set(metrics, METRIC_MEMBER_CLOCK, id, NULL, (double)m->clock_ms / 1000);
}

static void
check_disk(struct peer_health *health)
{
	struct host_disk disk = host_disk_probe_get(health->rt->disk);
	uint64_t free_mib = disk.free_bytes >> 20;

	if (disk.size_bytes == 0)
		return;
	metric_set(health->rt->metrics, METRIC_DISK_FREE, NULL, NULL, (double)disk.free_bytes);
	if (free_mib < DISK_LOW_MIB && !health->disk_warned)
		log_warn("disk space is low, the controller exits when it runs out: free_mib=%llu "
			 "path=%s",
		    (unsigned long long)free_mib, health->rt->config->data_dir);
	health->disk_warned = free_mib < DISK_LOW_MIB;
}

static void
export_memory(const struct peer_health *health)
{
	size_t bytes;

	if (uv_resident_set_memory(&bytes) == 0)
		metric_set(health->rt->metrics, METRIC_MEMORY, NULL, NULL, (double)bytes);
}

static void
check_state_size(struct peer_health *health)
{
	struct state_status status = { 0 };
	uint64_t quota = replica_quota(health->replica);
	struct state_view *view;
	bool full;

	if (replica_open_view(health->replica, &view, NULL) != OK)
		return;
	(void)state_status(view, &status, NULL);
	state_view_close(view);
	metric_set(health->rt->metrics, METRIC_STATE_BYTES, NULL, NULL, (double)status.bytes);
	metric_set(health->rt->metrics, METRIC_STATE_MAX, NULL, NULL, (double)quota);
	full = state_is_nearly_full(status.bytes, quota);
	if (full && !health->state_warned)
		log_warn(
		    "state is nearly full, new objects will be rejected; delete objects or raise "
		    "--db-max-size on all controllers: used_mib=%llu max_mib=%llu",
		    (unsigned long long)status.bytes >> 20, (unsigned long long)quota >> 20);
	health->state_warned = full;
}

/* Returns true if too many voters are resynchronizing to elect the leader that
 * they wait for. */
static bool
is_stuck(const struct cluster_status *status, size_t n_voters)
{
	size_t n = 0;

	for (size_t i = 0; i < status->n_members; i++)
		n += status->members[i].suffrage == CLUSTER_VOTER && status->members[i].rejoining;
	return n_voters - n < n_voters / 2 + 1;
}

/* Returns true if a reachable member has more than the initial configuration, at index 1. Without
 * one there is nothing to recover, as in a new cluster whose members start one by one. */
static bool
has_survivor(const struct cluster_status *status)
{
	for (size_t i = 0; i < status->n_members; i++) {
		const struct cluster_member *m = &status->members[i];

		if (m->connected && !m->rejoining && m->last_index > 1)
			return true;
	}
	return false;
}

/* A new member's list of voters is only its own setting, so the cluster may have a leader. */
static bool
reaches_leader(const struct cluster_status *status)
{
	for (size_t i = 0; i < status->n_members; i++)
		if (status->members[i].connected && status->members[i].role == CLUSTER_LEADER)
			return true;
	return false;
}

/* Logs when the leader is lost or back, and repeats the warning periodically. */
static void
check_leader(struct peer_health *health, const struct cluster_status *status, size_t n_voters,
    size_t n_reachable)
{
	int64_t now = clock_mono_ns();
	bool needs_recovery = is_stuck(status, n_voters) && has_survivor(status) &&
	    !reaches_leader(status);

	if (status->leader_id != 0) {
		if (health->warned_ns != 0)
			log_info("cluster has a leader again: member=%llu outage_s=%lld",
			    (unsigned long long)status->leader_id,
			    (long long)((now - health->leader_seen_ns) / NS_PER_S));
		health->leader_seen_ns = now;
		health->warned_ns = 0;
		return;
	}
	if (now - health->leader_seen_ns <
		NO_LEADER_MS * NS_PER_MS + (int64_t)health->rt->config->election_ms * NS_PER_MS ||
	    (health->warned_ns != 0 && (!needs_recovery || health->warned_stuck) &&
		now - health->warned_ns < NO_LEADER_REPEAT_S * NS_PER_S))
		return;
	health->warned_ns = now;
	health->warned_stuck = needs_recovery;
	log_warn(
	    "no leader, writes and decisions are suspended: outage_s=%lld reachable=%zu voters=%zu "
	    "quorum=%zu",
	    (long long)((now - health->leader_seen_ns) / NS_PER_S), n_reachable, n_voters,
	    n_voters / 2 + 1);
	if (needs_recovery)
		log_warn(
		    "too many members are resynchronizing to elect a leader; run `regent cluster "
		    "recover` on a member that has its data");
	else if (status->members[0].rejoining && n_reachable < n_voters)
		log_info("this member has no data yet, and waits for the other members to start");
}

static void
on_timer(void *data)
{
	struct peer_health *health = data;
	struct cluster_status status;
	size_t n_voters = 0, n_reachable = 0;
	char id[24];

	cluster_status(replica_cluster(health->replica), &status);
	drop_removed(health, &status);
	for (size_t i = 0; i < status.n_members; i++) {
		const struct cluster_member *m = &status.members[i];
		bool votes = m->suffrage == CLUSTER_VOTER;

		write_id(m->id, id);
		if (i != 0)
			export_member(health->rt->metrics, m, id);
		n_voters += votes;
		n_reachable += votes && m->connected;
	}
	check_disk(health);
	check_state_size(health);
	export_memory(health);
	check_leader(health, &status, n_voters, n_reachable);
}

struct peer_health *
peer_health_start(const struct runtime *rt, struct replica *replica)
{
	struct peer_health *health = mem_zalloc(sizeof(*health));

	health->rt = rt;
	health->replica = replica;
	health->leader_seen_ns = clock_mono_ns();
	health->timer = net_timer_new(rt->loop, on_timer, health);
	net_timer_start(health->timer, CHECK_MS, CHECK_MS);
	return health;
}

void
peer_health_stop(struct peer_health *health)
{
	net_timer_stop(health->timer);
}
