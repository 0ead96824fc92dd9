/* Members greet each other before they hear anything else, as peers.c has them
 * do, and judge each other by the real member_check().
 *
 * What a member remembers of the others is on its disk before it accepts them;
 * but what they acknowledged is written once a second only. */
#include <string.h>

#include "sim.h"

enum { ACKED_TICKS = 10 }; /* as in src/storage/raft/peer_monitor.c */

static const unsigned char cluster_id[CLUSTER_ID_SIZE] = "a simulated one";

void
meet_init(struct node *node)
{
	struct memory *memory = &node->memory;

	member_make(&memory->member, "", cluster_id, node->id);
	memory->durable = memory->member;
}

void
meet_start(struct node *node)
{
	struct memory *memory = &node->memory;

	memory->member = memory->durable;
	member_begin(&memory->member);
	memory->durable = memory->member;
	memset(memory->met, 0, sizeof(memory->met));
}

/* What `node` says to `other`. */
static enum err
judge(struct node *node, const struct node *other)
{
	const struct member *is = &other->memory.member;
	struct member_claim claim = { .from = other->id, .to = node->id,
		.starts = is->starts, .rejoins = other->rejoins,
		.last_index = raft_last_index((struct raft *)&other->raft),
		.conf_index = 1 };
	struct diag diag = { 0 };
	bool changed = false;
	enum err e;

	memcpy(claim.cluster_id, is->cluster_id, sizeof(claim.cluster_id));
	memcpy(claim.incarnation, is->incarnation, sizeof(claim.incarnation));
	memcpy(claim.run, is->run, sizeof(claim.run));
	memcpy(claim.lives, is->lives, sizeof(claim.lives));
	e = member_check(&node->memory.member, &claim, false, &changed, &diag);
	if (changed)
		node->memory.durable = node->memory.member;
	if (e == ERR_REFUSED)
		sim_fail(node->sim, "member %llu refuses another: %s", node->id,
		    diag.text);
	else if (e != OK)
		sim_say(node->sim, "member %llu says: %s", node->id, diag.text);
	else if (other->old.runs)
		sim_fail(node->sim, "member %llu takes member %llu with an old "
		    "disk for the one that it knew", node->id, other->id);
	return e;
}

static void
lose(struct node *node)
{
	node->lost = true;
	sim_after(node->sim, 0, EVENT_CRASH, node, NULL);
}

/* See see_claim() in peers.c. */
static bool
greet(struct node *dialer, struct node *listener)
{
	enum err first = judge(listener, dialer), second;

	if (first == ERR_STALE) {
		lose(dialer);
		return false;
	}
	second = judge(dialer, listener);
	if (second == ERR_STALE || (second != OK && first == OK))
		lose(listener);
	else if (second == OK && first != OK)
		lose(dialer);
	return first == OK && second == OK;
}

bool
meet(struct node *a, struct node *b)
{
	unsigned *of_b = &a->memory.met[b->i], *of_a = &b->memory.met[a->i];

	if (*of_b == b->life + 1 && *of_a == a->life + 1)
		return true;
	if (a->lost || b->lost ||
	    !(sim_chance(a->sim, 500) ? greet(a, b) : greet(b, a)))
		return false;
	*of_b = b->life + 1;
	*of_a = a->life + 1;
	return true;
}

/* They dial each other, whether they have something to say or not. */
static void
greet_all(struct node *node)
{
	struct sim *sim = node->sim;

	for (unsigned i = 0; i < sim->n_nodes; i++) {
		struct node *other = &sim->nodes[i];

		if (other != node && other->up &&
		    other->paused_until <= sim->now &&
		    sim->net.cut_until[i][node->i] <= sim->now &&
		    sim->net.cut_until[node->i][i] <= sim->now)
			IGNORE_RESULT(meet(node, other));
	}
}

void
meet_tick(struct node *node)
{
	struct memory *memory = &node->memory;

	greet_all(node);
	if (++memory->ticks < ACKED_TICKS)
		return;
	memory->ticks = 0;
	memory->durable = memory->member;
}

/* What was on its way when its sender ended arrives, as long as nobody knows. */
bool
meet_hears(struct node *node, struct node *from, unsigned life)
{
	return node->memory.met[from->i] > life ||
	    (from->up && meet(node, from));
}

void
meet_acked(struct node *node, const struct node *from, unsigned life,
    const struct raft_append_entries_result *result)
{
	const struct raft *raft = &node->raft;

	if (node->memory.met[from->i] == life + 1 && result->rejected == 0 &&
	    raft->state == RAFT_LEADER && result->term == raft->current_term)
		IGNORE_RESULT(member_note_acked(&node->memory.member, from->id,
		    MIN(result->last_log_index, raft->commit_index)));
}

static const struct member_peer *
memory_of(const struct member *member, raft_id id)
{
	for (size_t i = 0; i < member->n_peers; i++)
		if (member->peers[i].id == id)
			return &member->peers[i];
	return NULL;
}

static bool
is_same_life(const unsigned char a[MEMBER_RANDOM_SIZE],
    const unsigned char b[MEMBER_RANDOM_SIZE])
{
	return memcmp(a, b, MEMBER_RANDOM_SIZE) == 0;
}

/* Where all others began anew since, neither side could tell which is the old
 * one: they refuse each other, until an operator says so. */
bool
meet_all_know(const struct node *node)
{
	const struct member *old = &node->old.member;
	const struct sim *sim = node->sim;
	bool hears = false;

	for (unsigned i = 0; i < sim->n_nodes; i++) {
		const struct member *other = &sim->nodes[i].memory.durable;
		const struct member_peer *is = memory_of(other, node->id);
		const struct member_peer *was = memory_of(old, other->id);

		if (i == node->i)
			continue;
		if (is == NULL || (is->starts <= old->starts &&
			is_same_life(is->incarnation, old->incarnation)))
			return false;
		hears = hears || was == NULL ||
		    is_same_life(was->incarnation, other->incarnation);
	}
	return hears;
}
