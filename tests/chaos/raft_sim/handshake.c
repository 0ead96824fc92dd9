/* Simulated peer handshake. As in src/storage/raft/connections.c, two members
 * exchange identities before any Raft message, and validate them with the
 * production check, which detects lost and stale disks.
 *
 * A member persists a peer's identity before it accepts the peer. The index
 * that a peer has acknowledged is persisted only once per second. */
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
		.conf_index = 1 };
	struct diag diag = { 0 };
	bool changed = false;
	enum err e;

	memcpy(claim.cluster_id, identity->cluster_id, sizeof(claim.cluster_id));
	memcpy(claim.incarnation, identity->incarnation, sizeof(claim.incarnation));
	memcpy(claim.run, identity->run, sizeof(claim.run));
	memcpy(claim.recent_runs, identity->recent_runs, sizeof(claim.recent_runs));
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

/* Performs the handshake in both directions, as src/storage/raft/connections.c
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

bool
sim_peers_connect(struct node *a, struct node *b)
{
	unsigned *accepted_b = &a->peers.accepted_epoch[b->i],
		 *accepted_a = &b->peers.accepted_epoch[a->i];

	if (*accepted_b == b->epoch + 1 && *accepted_a == a->epoch + 1)
		return true;
	if (a->disk_lost || b->disk_lost ||
	    !(sim_chance(a->sim, 500) ? exchange_identities(a, b) : exchange_identities(b, a)))
		return false;
	*accepted_b = b->epoch + 1;
	*accepted_a = a->epoch + 1;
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
			IGNORE_RESULT(sim_peers_connect(node, other));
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
		IGNORE_RESULT(member_record_acked(&node->peers.member, from->id,
		    MIN(result->last_log_index, raft->commit_index)));
}

static const struct member_peer *
find_peer(const struct member *member, raft_id id)
{
	for (size_t i = 0; i < member->n_peers; i++)
		if (member->peers[i].id == id)
			return &member->peers[i];
	return NULL;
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

		if (i == node->i)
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
