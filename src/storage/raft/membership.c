/* Raft membership changes (one server at a time), learner promotion, leadership
 * transfer and forced recovery.
 *
 * Invariants:
 * 1. The log defines the membership. Local configuration only supplies
 *    addresses and the first peers of a joining member.
 * 2. One change runs at a time, and never while a command is in flight, because
 *    libraft tests the quorum only at the newest entry.
 * 3. Completion is detected by polling between calls to libraft, since its
 *    callbacks run in the middle of the core (0.15) or never (0.22).
 * 4. No change begins while a write of the member file is pending. Until that file records the
 *    end of a forced recovery, a restart would make this member the only voter again. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "storage/raft/config_codec.h"
#include "storage/raft/membership_rules.h"
#include "storage/raft/internal.h"

enum {
	TRANSFER_CHECK_MS = 20,
	TRANSFER_MS = 3000,
	RECENT_CONTACT_MS = 5000, /* a peer seen this recently may be alive */
};

#define CHANGE_IN_PROGRESS "another membership change is in progress: try again in a moment"

static enum cluster_suffrage
role_to_suffrage(int role)
{
	return role == RAFT_VOTER ? CLUSTER_VOTER :
	    role == RAFT_STANDBY  ? CLUSTER_LEARNER :
				    CLUSTER_SPARE;
}

void
membership_status(const struct cluster *cluster, struct cluster_status *status)
{
	const struct raft_configuration *conf = &cluster->raft.configuration;
	const struct raft_server *server;
	size_t n = 0;

	/* A joining member has no configuration yet. */
	for (size_t i = 0; conf->n != 0 && i < status->n_members; i++) {
		server = conf_find(conf, status->members[i].id);
		if (server == NULL && i != 0)
			continue;
		status->members[n] = status->members[i];
		status->members[n++].suffrage = server == NULL ? CLUSTER_SPARE :
								 role_to_suffrage(server->role);
	}
	if (conf->n != 0)
		status->n_members = n;
	else
		status->members[0].suffrage = CLUSTER_SPARE;
}

/* Following the configuration */

/* Persists the member list and drops the records of removed members, whose ids
 * may be reused. A peer that is still connected knows a newer configuration and
 * is kept. */
static void
persist_members(struct cluster *cluster, struct cluster_peer others[], size_t n)
{
	const struct raft_configuration *conf = &cluster->raft.configuration;
	struct member *member = &cluster->member;
	bool changed = false;

	for (size_t i = member->n_peers; i-- > 0;) {
		uint64_t id = member->peers[i].id;

		if (conf_find(conf, id) != NULL || peers_has(cluster->peers, id))
			continue;
		hash_check_remove(&cluster->hash_check, id);
		changed |= member_remove_peer(member, id);
	}
	others[n].id = cluster->raft.id;
	memcpy(others[n].address, cluster->address, sizeof(others[n].address));
	if (changed)
		member_writer_save(cluster->member_writer);
	member_writer_save_group(cluster->member_writer, others, n + 1);
}

/* Updates the peer connections after a configuration change. A rejoining member keeps its saved
 * member list until it has caught up, because a restart needs it. */
static void
sync_peers(struct cluster *cluster)
{
	const struct raft *raft = &cluster->raft;
	const struct raft_configuration *conf = &raft->configuration;
	struct cluster_peer others[CLUSTER_MEMBERS_MAX];
	bool settled = raft->configuration_uncommitted_index == 0;
	size_t n = 0;

	if (rejoin_has_past_conf(&cluster->rejoin, raft))
		return;
	if (cluster->membership.commit_notifier == libraft_conf_index(raft) &&
	    cluster->membership.uncommitted == raft->configuration_uncommitted_index)
		return;
	cluster->membership.commit_notifier = libraft_conf_index(raft);
	cluster->membership.uncommitted = raft->configuration_uncommitted_index;
	for (unsigned i = 0; i < conf->n && n + 1 < CLUSTER_MEMBERS_MAX; i++) {
		if (conf->servers[i].id == raft->id)
			continue;
		others[n].id = conf->servers[i].id;
		cluster_find_address(cluster, others[n].id, conf->servers[i].address,
		    others[n].address);
		n++;
	}
	if (conf->n == 0)
		return;
	peers_set(cluster->peers, others, n, libraft_conf_index(raft), settled);
	if (settled && conf_find(conf, raft->id) != NULL && cluster->rejoin.phase == REJOIN_DONE)
		persist_members(cluster, others, n);
}

void
membership_on_removed(const char *reason, void *data)
{
	struct cluster *cluster = data;
	struct diag diag = { 0 };

	if (cluster->member.phase == MEMBER_REMOVED)
		return; /* already reported by another peer */
	cluster->member.phase = MEMBER_REMOVED;
	if (member_writer_save_final(cluster->member_writer, &diag) != OK)
		cluster_die(diag.text, cluster);
	(cluster->ops->removed != NULL ? cluster->ops->removed : cluster->ops->die)(reason,
	    cluster->data);
}

/* Membership changes */

/* Logs and reports a member's new suffrage. */
static void
report_suffrage(struct cluster *cluster, const struct change *change)
{
	const char *description = change->role == RAFT_VOTER ? "is now a voter" :
	    change->role == RAFT_STANDBY		     ? "is now a learner" :
							       "is no longer a voter";

	cluster_log(cluster, LOG_INFO, "member suffrage changed: member=%" PRIu64 " suffrage=%s",
	    change->peer.id,
	    change->role == RAFT_VOTER	     ? "voter" :
		change->role == RAFT_STANDBY ? "learner" :
					       "spare");
	if (cluster->ops->on_suffrage != NULL)
		cluster->ops->on_suffrage(change->peer.id, description, cluster->data);
}

static void
change_end(struct cluster *cluster, enum err e)
{
	struct change change = cluster->change;

	cluster->change = cluster->next_change;
	cluster->next_change = (struct change){ .kind = CHANGE_NONE };
	if (e == OK && change.kind == CHANGE_ASSIGN) {
		report_suffrage(cluster, &change);
		if (cluster->member.recovery_pending) { /* the log now records the recovery */
			cluster->member.recovery_pending = false;
			member_writer_save(cluster->member_writer);
		}
	}
	if (change.done != NULL)
		change.done(e, change.data);
}

static void
change_begin(struct cluster *cluster)
{
	struct change *change = &cluster->change;
	struct raft *raft = &cluster->raft;
	int status;

	change->term = raft->current_term;
	if (change->kind == CHANGE_ADD)
		status = raft_add(raft, &cluster->change_req, change->peer.id, change->peer.address,
		    NULL);
	else if (change->kind == CHANGE_REMOVE)
		status = raft_remove(raft, &cluster->change_req, change->peer.id, NULL);
	else
		status = raft_assign(raft, &cluster->change_req, change->peer.id, change->role,
		    NULL);
	change->started = status == 0;
	if (status != 0)
		change_end(cluster, ERR_NOTLEADER);
}

/* Returns true if the configuration reflects the pending change. */
static bool
is_changed(const struct cluster *cluster)
{
	const struct change *change = &cluster->change;
	const struct raft_server *server = conf_find(&cluster->raft.configuration, change->peer.id);

	return change->kind == CHANGE_REMOVE ?
	    server == NULL :
	    server != NULL && (change->kind == CHANGE_ADD || server->role == change->role);
}

/* Gets the leader's status, in which the log of each member ends at its last acknowledgment. A long
 * log proves nothing: it may end in a stale configuration, or still wait for a stalled disk. */
static void
get_acknowledged_status(const struct cluster *cluster, struct cluster_status *status)
{
	cluster_status(cluster, status);
	for (size_t i = 0; i < status->n_members; i++)
		status->members[i].last_index = MIN(status->members[i].last_index,
		    shim_acknowledged(cluster->shim, status->members[i].id));
}

static bool
can_begin(const struct cluster *cluster)
{
	const struct change *change = &cluster->change;
	struct cluster_status status;

	if (cluster->inflight.active || !cluster_is_leader(cluster) ||
	    !shim_can_propose(cluster->shim))
		return false;
	get_acknowledged_status(cluster, &status);
	return membership_config_replicated(&status,
	    change->kind == CHANGE_REMOVE ? change->peer.id : 0,
	    libraft_conf_index(&cluster->raft));
}

static void
change_step(struct cluster *cluster)
{
	const struct change *change = &cluster->change;
	const struct raft *raft = &cluster->raft;

	if (change->kind == CHANGE_NONE)
		return;
	if (raft_state(&cluster->raft) != RAFT_LEADER ||
	    (change->started && change->term != raft->current_term))
		change_end(cluster, change->started ? ERR_TIMEOUT : ERR_NOTLEADER);
	else if (change->started) {
		if (raft->configuration_uncommitted_index == 0 &&
		    raft->leader_state.promotee_id == 0)
			change_end(cluster, is_changed(cluster) ? OK : ERR_TIMEOUT);
	} else if (can_begin(cluster) && member_writer_is_durable(cluster->member_writer)) {
		change_begin(cluster);
	}
}

void
membership_step(struct cluster *cluster)
{
	/* Complete the change first, so that its requester is notified before
	 * connections close. */
	change_step(cluster);
	sync_peers(cluster);
}

/* Selects the next role assignment. After a forced recovery the peers are
 * learners only in memory, and assigning any role writes that to the log. */
static bool
next_assignment(const struct cluster *cluster, uint64_t *ret_id, int *ret_role)
{
	const struct raft_configuration *conf = &cluster->raft.configuration;
	struct cluster_status status;
	enum cluster_suffrage suffrage;
	unsigned i;

	for (i = 0; i < conf->n && conf->servers[i].role == RAFT_VOTER; i++)
		;
	if (i == conf->n)
		return false;
	if (cluster->member.recovery_pending) {
		*ret_id = conf->servers[i].id;
		*ret_role = conf->servers[i].role == RAFT_SPARE ? RAFT_STANDBY : RAFT_SPARE;
		return true;
	}
	cluster_status(cluster, &status);
	if (!membership_next_promotion(&status, ret_id, &suffrage))
		return false;
	*ret_role = suffrage == CLUSTER_VOTER ? RAFT_VOTER : RAFT_STANDBY;
	return true;
}

void
membership_poll(struct cluster *cluster)
{
	struct change *change = &cluster->change;
	uint64_t id;
	int role;

	if (change->kind != CHANGE_NONE || !cluster_is_leader(cluster) || cluster->quiescing ||
	    !next_assignment(cluster, &id, &role))
		return;
	*change = (struct change){ .kind = CHANGE_ASSIGN, .role = role };
	change->peer.id = id;
}

void
membership_force_sole_voter(struct cluster *cluster)
{
	struct raft_configuration *conf = &cluster->raft.configuration;

	for (unsigned i = 0; i < conf->n; i++)
		conf->servers[i].role = conf->servers[i].id == cluster->raft.id ? RAFT_VOTER :
										  RAFT_STANDBY;
}

static enum err
change_start(struct cluster *cluster, const struct change *change, struct diag *diag)
{
	/* One request may wait behind an automatic promotion. */
	struct change *slot = cluster->change.kind == CHANGE_NONE ? &cluster->change :
								    &cluster->next_change;

	if (cluster->change.done != NULL || slot->kind != CHANGE_NONE ||
	    cluster->transfer.done != NULL)
		return err_set(diag, ERR_BUSY, CHANGE_IN_PROGRESS);
	*slot = *change;
	return OK;
}

enum err
cluster_add(struct cluster *cluster, const struct cluster_peer *peer, cluster_changed_fn *done,
    void *data, struct diag *diag)
{
	struct cluster_status status;
	enum err e;

	if (!cluster_is_leader(cluster) || cluster->quiescing)
		return err_set(diag, ERR_NOTLEADER, "%s", err_text(ERR_NOTLEADER));
	cluster_status(cluster, &status);
	e = membership_check_add(&status, peer, cluster->options.pki == NULL, diag);
	return e != OK ?
	    e :
	    change_start(cluster,
		&(struct change){ .kind = CHANGE_ADD, .peer = *peer, .done = done, .data = data },
		diag);
}

enum err
cluster_remove(struct cluster *cluster, uint64_t id, cluster_changed_fn *done, void *data,
    struct diag *diag)
{
	struct cluster_status status;
	enum err e;

	if (!cluster_is_leader(cluster) || cluster->quiescing)
		return err_set(diag, ERR_NOTLEADER, "%s", err_text(ERR_NOTLEADER));
	assert(id != cluster->raft.id);
	cluster_status(cluster, &status);
	e = membership_check_remove(&status, id, diag);
	return e != OK ?
	    e :
	    change_start(cluster,
		&(struct change){
		    .kind = CHANGE_REMOVE, .peer = { .id = id }, .done = done, .data = data },
		diag);
}

/* Leadership transfer */

static void
transfer_check(void *data)
{
	struct cluster *cluster = data;
	struct transfer *transfer = &cluster->transfer;
	uint64_t leader = cluster_leader(cluster);
	cluster_changed_fn *done = transfer->done;
	bool moved = leader != 0 && leader != cluster->raft.id;

	if (!moved && ++transfer->ticks * TRANSFER_CHECK_MS < TRANSFER_MS)
		return;
	net_timer_stop(transfer->timer);
	transfer->done = NULL;
	if (moved)
		transfer->succeeded_ns = clock_mono_ns();
	done(moved ? OK : ERR_TIMEOUT, transfer->data);
}

int64_t
cluster_transferred_s(const struct cluster *cluster)
{
	int64_t succeeded_ns = cluster->transfer.succeeded_ns;

	return succeeded_ns == 0 ? -1 : (clock_mono_ns() - succeeded_ns) / NS_PER_S;
}

/* Makes member `id` start an election, once it has the leader's whole log. */
static enum err
transfer_begin(struct cluster *cluster, uint64_t id, struct diag *diag)
{
	/* libraft would wait for the stalled disk, and so would a membership change. */
	if (lag_is_stalled(cluster) &&
	    lag_stored_index(cluster, id) == raft_last_index(&cluster->raft)) {
		shim_send_timeout_now(cluster->shim, id);
		return OK;
	}
	if (cluster->raft.transfer != NULL || cluster->change.started)
		return err_set(diag, ERR_BUSY, CHANGE_IN_PROGRESS);
	if (raft_transfer(&cluster->raft, &cluster->transfer.req, id, NULL) != 0)
		return err_set(diag, ERR_REFUSED, "member %" PRIu64 " is unreachable", id);
	return OK;
}

enum err
cluster_transfer(struct cluster *cluster, uint64_t id, cluster_changed_fn *done, void *data,
    struct diag *diag)
{
	struct transfer *transfer = &cluster->transfer;
	struct cluster_status status;
	enum err e;

	if (raft_state(&cluster->raft) != RAFT_LEADER)
		return err_set(diag, ERR_NOTLEADER, "%s", err_text(ERR_NOTLEADER));
	if (transfer->done != NULL)
		return err_set(diag, ERR_BUSY, CHANGE_IN_PROGRESS);
	get_acknowledged_status(cluster, &status);
	if (id == 0)
		id = membership_best_successor(&status);
	if (id == 0)
		return err_set(diag, ERR_REFUSED, "no other voter is available to become leader");
	e = membership_check_leader(&status, id, diag);
	if (e == OK)
		e = transfer_begin(cluster, id, diag);
	if (e != OK)
		return e;
	if (transfer->timer == NULL)
		transfer->timer = net_timer_new(cluster->loop, transfer_check, cluster);
	transfer->ticks = 0;
	transfer->done = done;
	transfer->data = data;
	net_timer_start(transfer->timer, TRANSFER_CHECK_MS, TRANSFER_CHECK_MS);
	return OK;
}

static void
handed_over(enum err e, void *data)
{
	struct cluster *cluster = data;

	UNUSED(e);
	cluster->hand_over.done(cluster->hand_over.data);
}

void
cluster_hand_over(struct cluster *cluster, net_fn *done, void *data)
{
	cluster->hand_over.done = done;
	cluster->hand_over.data = data;
	if (cluster_transfer(cluster, 0, handed_over, cluster, NULL) != OK)
		done(data);
}

/* Forced recovery */

bool
cluster_is_recovering(const struct cluster *cluster)
{
	return cluster->member.recovery_pending;
}

enum err
cluster_force_recovery_online(struct cluster *cluster, struct diag *diag)
{
	struct cluster_status status;

	cluster_status(cluster, &status);
	if (status.leader_id != 0)
		return err_set(diag, ERR_REFUSED,
		    "member %" PRIu64 " is the leader: the cluster needs no recovery",
		    status.leader_id);
	for (size_t i = 1; i < status.n_members; i++) {
		const struct cluster_member *member = &status.members[i];

		if (member->contact_ms >= 0 && member->contact_ms < RECENT_CONTACT_MS &&
		    !member->rejoining)
			return err_set(diag, ERR_REFUSED,
			    "member %" PRIu64 " was seen %" PRId64
			    " ms ago, and its data would be lost. Recover on the member with the "
			    "newest data. If that is this one, stop the other first, and wait %d s",
			    member->id, member->contact_ms, RECENT_CONTACT_MS / 1000);
	}
	if (status.n_members < 2 || cluster_is_rejoining(cluster))
		return err_set(diag, ERR_REFUSED, "%s",
		    status.n_members < 2 ?
			"this member is the only one: there is no quorum loss to recover from" :
			"this member is resynchronizing and has an incomplete log");
	member_mark_sole_survivor(&cluster->member);
	return member_writer_save_final(cluster->member_writer, diag);
}
