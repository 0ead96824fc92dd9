/* Simulated peer handshake. As in src/storage/raft/handshake.c, two members
 * exchange identities before any Raft message, and validate them with the
 * production check, which detects lost and stale disks.
 *
 * A member persists a peer's identity before it accepts the peer. The index
 * that a peer has acknowledged is persisted only once per second.
 *
 * A member dials the others of its configuration. It accepts those, and any
 * member with a newer configuration. */
#include <string.h>

#include "sim.h"

enum { ACKED_TICKS = 10 }; /* as in src/storage/raft/peer_monitor.c */

static const unsigned char cluster_id[CLUSTER_ID_SIZE] = "a simulated one";

void
sim_peers_init(struct node *node)
{
	struct peer_state *peers = &node->peers;

	member_create(&peers->member, "", cluster_id, node->id);
	peers->durable = peers->member;
}

void
sim_peers_start(struct node *node)
{
	struct peer_state *peers = &node->peers;

	peers->member = peers->durable;
	member_new_run(&peers->member);
	peers->durable = peers->member;
	memset(peers->accepted_epoch, 0, sizeof(peers->accepted_epoch));
	memset(peers->conf_index, 0, sizeof(peers->conf_index));
	peers->synced_index = peers->synced_uncommitted_index = 0;
}

/* Follows known_members() in src/storage/raft/cluster.c. */
void
sim_peers_load(struct node *node)
{
	struct peer_state *peers = &node->peers;

	peers->known = sim_conf_from_raft(&node->raft.configuration, 0).members;
	if (node->rejoin.phase == REJOIN_AWAIT_TERMS)
		peers->known = peers->group;
	else if (node->raft.configuration_uncommitted_index != 0)
		peers->known |= peers->group;
	peers->known &= ~(1u << node->i);
}

/* Follows sync_peers() in src/storage/raft/membership.c. A peer with a newer
 * configuration is kept, because it may have joined since. */
void
sim_peers_sync(struct node *node)
{
	struct peer_state *peers = &node->peers;
	raft_index index = libraft_conf_index(&node->raft);
	raft_index uncommitted = node->raft.configuration_uncommitted_index;
	unsigned members = sim_conf_from_raft(&node->raft.configuration, 0).members;
	bool persists = node_is_in(node, members) && !node->rejoining;

	if (rejoin_has_past_conf(&node->rejoin, &node->raft) ||
	    (peers->synced_index == index && peers->synced_uncommitted_index == uncommitted))
		return;
	peers->synced_index = index;
	peers->synced_uncommitted_index = uncommitted;
	peers->known = (peers->known | members) & ~(1u << node->i);
	if (uncommitted == 0 && persists)
		peers->group = members;
	for (unsigned i = 0; uncommitted == 0 && i < node->sim->n_nodes; i++) {
		struct node *other = &node->sim->nodes[i];

		if (node_is_in(other, members) || peers->conf_index[i] > index)
			continue;
		peers->known &= ~(1u << i);
		peers->conf_index[i] = 0;
		peers->accepted_epoch[i] = other->peers.accepted_epoch[node->i] = 0;
		if (persists && member_remove_peer(&peers->member, other->id))
			peers->durable = peers->member;
	}
}

static bool
can_dial(const struct node *dialer, const struct node *listener)
{
	return node_is_in(listener, dialer->peers.known) &&
	    (node_is_in(dialer, listener->peers.known) ||
		libraft_conf_index(&dialer->raft) > libraft_conf_index(&listener->raft));
}

/* Validates the handshake of `other` at `node` and returns the verdict. */
static enum err
validate_peer(struct node *node, const struct node *other)
{
	const struct member *identity = &other->peers.member;
	struct member_hello claim = { .from = other->id,
		.to = node->id,
		.starts = identity->starts,
		.rejoining = other->rejoining,
		.last_index = raft_last_index((struct raft *)&other->raft),
		.conf_index = libraft_conf_index(&other->raft) };
	struct diag diag = { 0 };
	bool changed = false;
	enum err e;

	memcpy(claim.cluster_id, identity->cluster_id, sizeof(claim.cluster_id));
	memcpy(claim.incarnation, identity->incarnation, sizeof(claim.incarnation));
	memcpy(claim.run, identity->run, sizeof(claim.run));
	memcpy(claim.recent_runs, identity->recent_runs, sizeof(claim.recent_runs));
	claim.newer = claim.conf_index > libraft_conf_index(&node->raft);
	e = member_check(&node->peers.member, &claim, false, &changed, &diag);
	if (changed)
		node->peers.durable = node->peers.member;
	if (e == ERR_REFUSED)
		sim_fail(node->sim, "member %llu refused a peer: %s", node->id, diag.text);
	else if (e != OK)
		sim_trace(node->sim, "member %llu rejected a handshake: %s", node->id, diag.text);
	else if (other->image.in_use)
		sim_fail(node->sim, "member %llu accepted member %llu although its disk is stale",
		    node->id, other->id);
	return e;
}

static void
reset_node(struct node *node)
{
	node->disk_lost = true;
	sim_schedule(node->sim, 0, EVENT_CRASH, node, NULL);
}

/* Performs the handshake in both directions, as src/storage/raft/handshake.c
 * does. A node whose disk is found to be stale is reset. */
static bool
exchange_identities(struct node *dialer, struct node *listener)
{
	enum err first = validate_peer(listener, dialer), second;

	if (first == ERR_STALE) {
		reset_node(dialer);
		return false;
	}
	second = validate_peer(dialer, listener);
	if (second == ERR_STALE || (second != OK && first == OK))
		reset_node(listener);
	else if (second == OK && first != OK)
		reset_node(dialer);
	return first == OK && second == OK;
}

static void
accept_peer(struct node *node, const struct node *other)
{
	struct peer_state *peers = &node->peers;

	peers->known |= 1u << other->i;
	peers->accepted_epoch[other->i] = other->epoch + 1;
	peers->conf_index[other->i] = MAX(peers->conf_index[other->i],
	    libraft_conf_index(&other->raft));
}

bool
sim_peers_are_connected(const struct node *a, const struct node *b)
{
	return a->peers.accepted_epoch[b->i] == b->epoch + 1 &&
	    b->peers.accepted_epoch[a->i] == a->epoch + 1;
}

bool
sim_peers_connect(struct node *a, struct node *b)
{
	bool a_dials;

	if (sim_peers_are_connected(a, b))
		return true;
	if (a->disk_lost || b->disk_lost || (!can_dial(a, b) && !can_dial(b, a)))
		return false;
	a_dials = can_dial(a, b) && (!can_dial(b, a) || sim_chance(a->sim, 500));
	if (!(a_dials ? exchange_identities(a, b) : exchange_identities(b, a)))
		return false;
	accept_peer(a, b);
	accept_peer(b, a);
	return true;
}

/* Connects to all reachable peers. Members dial each other even without
 * messages to send. */
static void
connect_all(struct node *node)
{
	struct sim *sim = node->sim;

	for (unsigned i = 0; i < sim->n_nodes; i++) {
		struct node *other = &sim->nodes[i];

		if (other != node && other->up && other->paused_until <= sim->now &&
		    sim->net.cut_until[i][node->i] <= sim->now &&
		    sim->net.cut_until[node->i][i] <= sim->now)
			(void)sim_peers_connect(node, other);
	}
}

void
sim_peers_tick(struct node *node)
{
	struct peer_state *peers = &node->peers;

	connect_all(node);
	if (++peers->ticks < ACKED_TICKS)
		return;
	peers->ticks = 0;
	peers->durable = peers->member;
}

/* Messages from a crashed sender are still delivered if the receiver had
 * accepted that epoch. */
bool
sim_peers_accepts(struct node *node, struct node *from, unsigned epoch)
{
	return node->peers.accepted_epoch[from->i] > epoch ||
	    (from->up && sim_peers_connect(node, from));
}

void
sim_peers_record_ack(struct node *node, const struct node *from, unsigned epoch,
    const struct raft_append_entries_result *result)
{
	const struct raft *raft = &node->raft;

	if (node->peers.accepted_epoch[from->i] == epoch + 1 && result->rejected == 0 &&
	    raft->state == RAFT_LEADER && result->term == raft->current_term)
		(void)member_record_acked(&node->peers.member, from->id,
		    MIN(result->last_log_index, raft->commit_index));
}

static const struct member_peer *
find_peer(const struct member *member, raft_id id)
{
	for (size_t i = 0; i < member->n_peers; i++)
		if (member->peers[i].id == id)
			return &member->peers[i];
	return NULL;
}

bool
sim_peers_have_forgotten(const struct node *node)
{
	for (unsigned i = 0; i < node->sim->n_nodes; i++) {
		const struct node *other = &node->sim->nodes[i];

		if (other->is_deployed && find_peer(&other->peers.durable, node->id) != NULL)
			return false;
	}
	return true;
}

static bool
is_same_incarnation(const unsigned char a[MEMBER_RANDOM_SIZE],
    const unsigned char b[MEMBER_RANDOM_SIZE])
{
	return memcmp(a, b, MEMBER_RANDOM_SIZE) == 0;
}

/* If all peers have since been reset, neither side can determine which disk is
 * stale, and they refuse each other until an operator intervenes. The simulator
 * avoids that case. */
bool
sim_peers_detect_stale_disk(const struct node *node)
{
	const struct member *old = &node->image.member;
	const struct sim *sim = node->sim;
	bool detectable = false;

	for (unsigned i = 0; i < sim->n_nodes; i++) {
		const struct member *other = &sim->nodes[i].peers.durable;
		const struct member_peer *peer_record = find_peer(other, node->id);
		const struct member_peer *stale_record = find_peer(old, other->id);

		if (i == node->i || !sim->nodes[i].is_deployed)
			continue;
		if (peer_record == NULL ||
		    (peer_record->starts <= old->starts &&
			is_same_incarnation(peer_record->incarnation, old->incarnation)))
			return false;
		detectable = detectable || stale_record == NULL ||
		    is_same_incarnation(stale_record->incarnation, other->incarnation);
	}
	return detectable;
}
