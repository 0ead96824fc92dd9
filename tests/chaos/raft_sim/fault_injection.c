/* Fault injection: crashes, partitions, disk errors, pauses and clock skew.
 *
 * Each seed draws its own mix of faults (swarm testing). It also draws the
 * probabilities of targeted faults, which hit a leader right after its
 * election, a proposal or an acknowledgment, or any member while it writes a
 * configuration. A recovery phase heals all faults and injects none. */
#include <stdio.h>
#include <string.h>

#include "sim.h"

/* Returns a deployed node. */
static struct node *
random_node(struct sim *sim)
{
	struct node *node;

	do
		node = &sim->nodes[sim_rand_below(sim, sim->n_nodes)];
	while (!node->is_deployed);
	return node;
}

/* Picks a node to fault, preferring a leader. */
static struct node *
pick_victim(struct sim *sim)
{
	if (sim_chance(sim, 600))
		for (unsigned i = 0; i < sim->n_nodes; i++)
			if (node_is_leader(&sim->nodes[i]))
				return &sim->nodes[i];
	return random_node(sim);
}

static void
crash_later(struct node *node, unsigned ms)
{
	if (node->up)
		sim_schedule(node->sim, sim_rand_below(node->sim, ms * SIM_US_PER_MS + 1),
		    EVENT_CRASH, node, NULL);
}

static void
cut_link(struct node *from, struct node *to, unsigned ms)
{
	struct sim *sim = from->sim;

	sim->net.cut_until[from->i][to->i] = sim->now + ms * SIM_US_PER_MS;
	sim_count(sim, SIM_CUTS);
}

/* Cuts all links of the node for `ms` milliseconds. 0 restores them. */
static void
isolate(struct node *node, unsigned ms)
{
	struct sim *sim = node->sim;

	sim_trace(sim, "member %llu is isolated for %u ms", node->id, ms);
	for (unsigned i = 0; i < sim->n_nodes; i++) {
		if (i == node->i)
			continue;
		cut_link(node, &sim->nodes[i], ms);
		cut_link(&sim->nodes[i], node, ms);
	}
}

/* Cuts the node's outbound links, its inbound links, or both. */
static void
partition(struct node *node, unsigned ms)
{
	struct sim *sim = node->sim;
	unsigned direction = sim_rand_below(sim, 6);

	sim_trace(sim, "member %llu is partitioned for %u ms%s", node->id, ms,
	    direction == 0     ? " (outbound)" :
		direction == 1 ? " (inbound)" :
				 "");
	for (unsigned i = 0; i < sim->n_nodes; i++) {
		struct node *other = &sim->nodes[i];

		if (other == node)
			continue;
		if (direction != 1)
			cut_link(node, other, ms);
		if (direction != 0)
			cut_link(other, node, ms);
	}
}

static void
partition_later(struct node *node, unsigned ms)
{
	sim_schedule(node->sim, sim_rand_below(node->sim, ms * SIM_US_PER_MS + 1), EVENT_PARTITION,
	    node, NULL);
}

void
fault_partition_event(struct node *node)
{
	if (node->sim->faults.enabled)
		partition(node, sim_rand_range(node->sim, 500, 4000));
}

/* Fault kinds */

static void
fault_crash(struct sim *sim)
{
	crash_later(pick_victim(sim), 50);
}

static void
fault_crash_all(struct sim *sim)
{
	for (unsigned i = 0; i < sim->n_nodes; i++)
		crash_later(&sim->nodes[i], 50);
}

static void
fault_partition(struct sim *sim)
{
	partition(pick_victim(sim), sim_rand_range(sim, 100, 4000));
}

static void
fault_split(struct sim *sim)
{
	unsigned ms = sim_rand_range(sim, 100, 4000);
	unsigned side = sim_rand_below(sim, 1u << sim->n_nodes);

	for (unsigned i = 0; i < sim->n_nodes; i++)
		for (unsigned j = 0; j < sim->n_nodes; j++)
			if ((side >> i & 1) != (side >> j & 1))
				cut_link(&sim->nodes[i], &sim->nodes[j], ms);
}

static void
fault_cut_link(struct sim *sim)
{
	struct node *from = pick_victim(sim), *to = random_node(sim);

	if (from != to)
		cut_link(from, to, sim_rand_range(sim, 100, 4000));
}

static void
fault_network_conditions(struct sim *sim)
{
	struct net_conditions *conditions = &sim->net.conditions;

	*conditions = sim->faults.baseline;
	conditions->drop = sim_rand_below(sim, 3) == 0 ? sim_rand_below(sim, 300) : 0;
	conditions->duplicate = sim_rand_below(sim, 2) * sim_rand_below(sim, 200);
	conditions->slow = sim_rand_below(sim, 2) * sim_rand_below(sim, 100);
	conditions->slow_ms = sim_rand_range(sim, 100, 2000);
	conditions->refuse = sim_rand_below(sim, 2) * sim_rand_below(sim, 50);
	conditions->jitter_ms = sim_rand_range(sim, 0, 60);
	conditions->reorder = sim_chance(sim, 500);
}

static void
fault_log_error(struct sim *sim)
{
	pick_victim(sim)->disk.fail_log = true;
}

static void
fault_vote_error(struct sim *sim)
{
	random_node(sim)->disk.fail_vote = true;
}

static void
fault_snapshot_error(struct sim *sim)
{
	random_node(sim)->disk.fail_snapshot = true;
}

static void
fault_slow_disk(struct sim *sim)
{
	pick_victim(sim)->disk.slow_until = sim->now +
	    sim_rand_range(sim, 100, 3000) * SIM_US_PER_MS;
	sim_count(sim, SIM_SLOW_DISKS);
}

/* Hangs a disk. After STALL_MS the node crashes, as if an operator had restarted it. */
static void
fault_hung_disk(struct sim *sim)
{
	enum { STALL_MS = 5000 };
	struct node *node = pick_victim(sim);
	unsigned ms = sim_rand_range(sim, 100, 8000);

	if (node->disk.hung_until > sim->now)
		return;
	node->disk.hung_until = sim->now + ms * SIM_US_PER_MS;
	if (node->up && ms > STALL_MS)
		sim_schedule(sim, STALL_MS * SIM_US_PER_MS, EVENT_CRASH, node, NULL);
	sim_trace(sim, "the disk of member %llu hangs for %u ms", node->id, ms);
	sim_count(sim, SIM_HUNG_DISKS);
}

static void
fault_slow_store(struct sim *sim)
{
	pick_victim(sim)->store.slow_until = sim->now +
	    sim_rand_range(sim, 100, 3000) * SIM_US_PER_MS;
	sim_count(sim, SIM_SLOW_STORES);
}

/* Returns true if a disk may be lost now. Only one may be lost at a time, and not
 * that of a sole voter, because data that a majority loses is unrecoverable; other
 * members may be down. No disk is lost during a membership change, because the
 * quorum could then need the damaged one. */
static bool
may_lose_disk(const struct sim *sim)
{
	for (unsigned i = 0; i < sim->n_nodes; i++)
		if (node_is_damaged(&sim->nodes[i]))
			return false;
	return __builtin_popcount(sim->checks.conf.voters) > 1 && sim_membership_is_settled(sim);
}

static bool
lose_disk(struct node *node)
{
	if (!may_lose_disk(node->sim))
		return false;
	node->disk_lost = true;
	if (node->up)
		sim_schedule(node->sim, 0, EVENT_CRASH, node, NULL);
	return true;
}

static void
fault_lose_disk(struct sim *sim)
{
	lose_disk(pick_victim(sim));
}

bool
fault_lose_final_disk(struct sim *sim)
{
	return lose_disk(random_node(sim));
}

/* Restores a stale disk image, but only if the peers have seen a later start of
 * the node. Otherwise they could not detect the rollback. Nor could they stop a
 * node whose old configuration does not need them. */
static void
fault_stale_disk(struct sim *sim)
{
	struct node *node = random_node(sim);

	if (node->image.is_saved && !model_has_conf(&node->image.model, sim->checks.conf) &&
	    !node->image.restore_pending)
		node->image.is_saved = false;
	if (!node->image.is_saved || !may_lose_disk(sim) || !sim_peers_detect_stale_disk(node))
		return;
	node->image.restore_pending = true;
	if (node->up)
		sim_schedule(sim, 0, EVENT_CRASH, node, NULL);
}

static void
fault_pause(struct sim *sim)
{
	pick_victim(sim)->paused_until = sim->now + sim_rand_range(sim, 50, 3000) * SIM_US_PER_MS;
	sim_count(sim, SIM_PAUSES);
}

/* Skews a wall clock by up to a day, so that entry timestamps jump when the
 * leader changes. */
static void
fault_clock(struct sim *sim)
{
	enum { DAY_MS = 24 * 3600 * 1000 };

	pick_victim(sim)->clock_offset_ms = (int)sim_rand_below(sim, 2 * DAY_MS) - DAY_MS;
	sim_count(sim, SIM_CLOCKS);
}

static void
transfer_later(struct node *node, raft_id to, unsigned ms)
{
	node->transfer_to = to;
	if (node->up)
		sim_schedule(node->sim, ms * SIM_US_PER_MS, EVENT_TRANSFER, node, NULL);
}

/* Starts a leadership transfer whose TimeoutNow message may arrive after it has
 * expired. */
static void
fault_transfer(struct sim *sim)
{
	struct node *node = pick_victim(sim);

	sim->net.timeout_now_ms = sim_chance(sim, 500) ? sim_rand_range(sim, 0, 3000) : 0;
	transfer_later(node, 0, 0);
	if (sim_chance(sim, 500))
		partition_later(node, 1);
}

static void
request_change(struct node *node)
{
	if (node_is_leader(node))
		sim_schedule(node->sim, 0, EVENT_CHANGE, node, NULL);
}

/* Starts a leadership transfer from a leader that receives no messages and
 * steps down before the transfer completes. The transferee and another
 * candidate, which cannot reach each other, may then both request its vote. */
static void
fault_partitioned_transfer(struct sim *sim)
{
	struct node *leader = pick_victim(sim), *to = random_node(sim);
	unsigned ms = sim_rand_range(sim, 1000, 2200);

	if (!node_is_leader(leader) || to == leader)
		return;
	sim_trace(sim, "member %llu receives nothing for %u ms and will transfer leadership",
	    leader->id, ms);
	for (unsigned i = 0; i < sim->n_nodes; i++) {
		struct node *node = &sim->nodes[i];

		if (node == leader)
			continue;
		cut_link(node, leader, ms);
		if (node == to)
			continue;
		cut_link(leader, node, ms);
		cut_link(node, to, 4000);
		cut_link(to, node, 4000);
	}
	sim->net.timeout_now_ms = sim_rand_range(sim, 0, 1500);
	transfer_later(leader, to->id, sim_rand_range(sim, 500, ms));
}

/* Starts the scenario of figure 8 in the Raft paper. A leader proposes and is
 * isolated. So is its successor, while the first leader returns, may be
 * reelected and replicates its old entry. At its next proposal it is isolated
 * again, and the second leader, whose log ends with a newer term, returns. That
 * log must contain every entry committed in between. */
static void
fault_figure_8(struct sim *sim)
{
	sim->faults.figure_8 = FIGURE_8_FIRST;
}

static void
figure_8(struct node *node)
{
	enum { LONG_MS = 30000 };
	struct faults *faults = &node->sim->faults;

	switch (faults->figure_8) {
	case FIGURE_8_NONE:
		break;
	case FIGURE_8_FIRST:
		isolate(node, LONG_MS);
		faults->first = node;
		faults->figure_8 = FIGURE_8_SECOND;
		break;
	case FIGURE_8_SECOND:
		if (node == faults->first)
			break;
		isolate(faults->first, 0);
		isolate(node, LONG_MS);
		faults->second = node;
		faults->figure_8 = FIGURE_8_RETURN;
		break;
	case FIGURE_8_RETURN:
		if (node == faults->second)
			break;
		isolate(faults->second, 0);
		isolate(node, LONG_MS);
		faults->figure_8 = FIGURE_8_NONE;
		break;
	}
}

static const struct {
	void (*inject)(struct sim *sim);
	unsigned weight; /* upper bound of the random weight */
} kinds[] = {
	{ fault_crash, 10 },
	{ fault_crash_all, 2 },
	{ fault_partition, 10 },
	{ fault_split, 5 },
	{ fault_cut_link, 5 },
	{ fault_network_conditions, 5 },
	{ fault_log_error, 5 },
	{ fault_vote_error, 2 },
	{ fault_snapshot_error, 2 },
	{ fault_slow_disk, 5 },
	{ fault_hung_disk, 3 },
	{ fault_slow_store, 3 },
	{ fault_pause, 5 },
	{ fault_clock, 3 },
	{ fault_lose_disk, 3 },
	{ fault_stale_disk, 5 },
	{ fault_transfer, 3 },
	{ fault_partitioned_transfer, 3 },
	{ fault_figure_8, 5 },
};
_Static_assert(ARRAY_LEN(kinds) <= ARRAY_LEN(((struct faults *)0)->weights),
    "faults.weights needs one element per fault kind");

/* Scheduling */

/* Lowers the proposal rate. A leader may then have no entry of its own term,
 * and a partitioned leader that had one may return (Raft, figure 8). */
static void
use_low_proposal_rate(struct sim *sim)
{
	struct faults *faults = &sim->faults;

	sim->clients.interval_us = sim_rand_range(sim, 100, 800) * SIM_US_PER_MS;
	faults->partition_proposer = sim_rand_below(sim, 2) * sim_rand_range(sim, 100, 700);
	faults->partition_new_leader = sim_rand_below(sim, 2) * sim_rand_below(sim, 500);
	faults->crash_new_leader = sim_rand_below(sim, 2) * sim_rand_below(sim, 500);
}

/* Turns snapshots off, so that a member with an empty log passes through every
 * past configuration. libraft delivers only two shortened messages in three
 * heartbeats, so they need several entries for it to catch up in time. */
static void
keep_whole_log(struct sim *sim)
{
	sim->faults.threshold = 10 * SIM_COMMITTED_MIN;
	sim->net.message_bytes_max = sim_rand_range(sim, 2048, 4096);
}

void
fault_init(struct sim *sim)
{
	struct faults *faults = &sim->faults;
	unsigned kind_permille;

	/* Few fault kinds allow long scenarios, while many kinds test their
	 * interactions. */
	kind_permille = sim_chance(sim, 500) ? 600 : sim_rand_range(sim, 50, 200);
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
		faults->weights[i] = sim_chance(sim, kind_permille) ?
		    sim_rand_range(sim, 1, kinds[i].weight) :
		    0;
	faults->weights[sim_rand_below(sim, ARRAY_LEN(kinds))]++;
	faults->interval_ms = sim_rand_range(sim, 100, 1200);
	faults->partition_new_leader = sim_rand_below(sim, 2) * sim_rand_below(sim, 700);
	faults->crash_new_leader = sim_rand_below(sim, 2) * sim_rand_below(sim, 300);
	faults->partition_proposer = sim_rand_below(sim, 2) * sim_rand_below(sim, 100);
	faults->crash_after_ack = sim_rand_below(sim, 2) * sim_rand_below(sim, 100);
	faults->save_disk = sim_rand_below(sim, 2) * sim_rand_below(sim, 500);
	faults->crash_writer = sim_rand_below(sim, 2) * sim_rand_below(sim, 30);
	faults->change_membership = sim_chance(sim, 600) ? sim_rand_range(sim, 200, 700) : 0;
	faults->hit_conf_writer = sim_chance(sim, 700) ? sim_rand_below(sim, 400) : 0;
	faults->baseline.delay_ms = sim_rand_range(sim, 0, 20);
	faults->baseline.jitter_ms = sim_rand_range(sim, 0, 10);
	faults->disk_ms = sim_rand_range(sim, 1, 10);
	faults->slow_disk_ms = sim_rand_range(sim, 100, 4000);
	faults->snapshot_ms = sim_rand_range(sim, 1, sim_chance(sim, 500) ? 30 : 3000);
	faults->threshold = sim_chance(sim, 300) ? sim_rand_range(sim, 1, 6) :
						   sim_rand_range(sim, 8, 60);
	faults->trailing = sim_rand_range(sim, 1, MIN(faults->threshold, 20));
	faults->clock_drift = sim_rand_below(sim, 2) * sim_rand_below(sim, 200);
	/* An entry has up to a few hundred bytes. The limit ranges from one entry in a
	 * message to the whole log. */
	sim->net.message_bytes_max = (size_t)1 << sim_rand_range(sim, 6, 15);
	if (sim_chance(sim, 200))
		keep_whole_log(sim);
	sim->clients.interval_us = sim_rand_range(sim, 2, 40) * SIM_US_PER_MS;
	if (sim_chance(sim, 300))
		use_low_proposal_rate(sim);
	sim_schedule(sim, 0, EVENT_FAULT, NULL, NULL);
}

void
fault_enable(struct sim *sim)
{
	sim->faults.enabled = true;
	fault_network_conditions(sim);
	if (sim_chance(sim, 300)) /* Every run needs several terms. */
		crash_later(pick_victim(sim), 2000);
}

void
fault_heal(struct sim *sim)
{
	sim->faults.enabled = false;
	sim->faults.figure_8 = FIGURE_8_NONE;
	sim->net.conditions = sim->faults.baseline;
	memset(sim->net.cut_until, 0, sizeof(sim->net.cut_until));
	sim->net.timeout_now_ms = 0;
	for (unsigned i = 0; i < sim->n_nodes; i++) {
		struct node *node = &sim->nodes[i];
		struct disk *disk = &node->disk;

		disk->fail_log = disk->fail_vote = disk->fail_snapshot = false;
		disk->slow_until = node->store.slow_until = 0;
	}
}

void
fault_event(struct sim *sim)
{
	struct faults *faults = &sim->faults;
	unsigned sum = 0, at;

	sim_schedule(sim, sim_rand_range(sim, 1, 2 * faults->interval_ms) * SIM_US_PER_MS,
	    EVENT_FAULT, NULL, NULL);
	sim_membership_reconcile(sim);
	if (!faults->enabled)
		return;
	if (sim_chance(sim, faults->change_membership)) {
		for (unsigned i = 0; i < sim->n_nodes; i++)
			request_change(&sim->nodes[i]);
		return;
	}
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
		sum += faults->weights[i];
	at = sim_rand_below(sim, sum);
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
		if (at < faults->weights[i]) {
			kinds[i].inject(sim);
			return;
		}
		at -= faults->weights[i];
	}
}

void
fault_on_leader(struct node *node)
{
	struct sim *sim = node->sim;

	if (!sim->faults.enabled)
		return;
	if (sim_chance(sim, sim->faults.partition_new_leader))
		partition_later(node, sim_chance(sim, 500) ? 0 : 500);
	if (sim_chance(sim, sim->faults.crash_new_leader))
		crash_later(node, 200);
}

void
fault_on_proposal(struct node *node)
{
	struct sim *sim = node->sim;

	if (!sim->faults.enabled)
		return;
	if (sim_chance(sim, sim->faults.partition_proposer))
		partition_later(node, 0);
	figure_8(node);
}

void
fault_on_ack(struct node *node)
{
	struct sim *sim = node->sim;

	if (sim->faults.enabled && sim_chance(sim, sim->faults.crash_after_ack))
		crash_later(node, 1);
}

void
fault_on_write(struct node *node)
{
	struct sim *sim = node->sim;

	if (sim->faults.enabled && sim_chance(sim, sim->faults.crash_writer))
		crash_later(node, sim->faults.disk_ms);
}

/* A write that outlasts the election timeout, on a member without contact to the
 * leader, makes the member campaign between two configurations. */
void
fault_on_conf_write(struct node *node)
{
	struct sim *sim = node->sim;
	unsigned ms;

	if (!sim->faults.enabled || !sim_chance(sim, sim->faults.hit_conf_writer))
		return;
	sim_count(sim, SIM_CONF_FAULTS);
	ms = sim_rand_range(sim, 100, 3 * SIM_ELECTION_MS);
	if (sim_chance(sim, 600)) {
		sim_trace(sim, "the disk of member %llu hangs for %u ms", node->id, ms);
		node->disk.hung_until = MAX(node->disk.hung_until, sim->now + ms * SIM_US_PER_MS);
	}
	if (sim_chance(sim, 600))
		partition_later(node, sim_chance(sim, 500) ? 0 : 20);
	if (sim_chance(sim, 200))
		crash_later(node, sim_chance(sim, 500) ? 2 * sim->faults.disk_ms : ms);
}

/* Changes in quick succession leave a lagging member several configurations
 * behind, so that its majorities and the current ones need not overlap. */
void
fault_on_changed(struct node *node)
{
	struct sim *sim = node->sim;

	if (sim->faults.enabled && sim_chance(sim, sim->faults.change_membership))
		request_change(node);
}
