/* Membership changes, as in src/storage/raft/membership.c and with its rules.
 *
 * An operator asks a leader to add or remove a member. A new member starts with
 * an empty log, and the leader promotes it from spare to learner to voter. A
 * removed member keeps running until the operator stops it. Its id can return,
 * with or without its disk. */
#include <stdio.h>
#include <string.h>

#include "storage/raft/membership_rules.h"
#include "sim.h"

struct sim_conf
sim_conf_from_raft(const struct raft_configuration *from, raft_index index)
{
	struct sim_conf conf = { .index = index };

	for (unsigned i = 0; i < from->n; i++) {
		unsigned bit = 1u << (from->servers[i].id - 1);

		conf.members |= bit;
		conf.learners |= from->servers[i].role == RAFT_STANDBY ? bit : 0;
		conf.voters |= from->servers[i].role == RAFT_VOTER ? bit : 0;
	}
	return conf;
}

bool
sim_conf_equals(struct sim_conf a, struct sim_conf b)
{
	return a.members == b.members && a.learners == b.learners && a.voters == b.voters;
}

const char *
sim_conf_format(struct sim_conf conf, char out[SIM_CONF_TEXT_SIZE])
{
	size_t len = 0;

	for (unsigned i = 0; i < SIM_NODES_MAX; i++)
		if (conf.members >> i & 1)
			len += (size_t)snprintf(out + len, SIM_CONF_TEXT_SIZE - len, "%s%u%s",
			    len == 0 ? "" : " ", i + 1,
			    conf.voters >> i & 1       ? "" :
				conf.learners >> i & 1 ? "(learner)" :
							 "(spare)");
	return len == 0 ? "none" : out;
}

/* The leader */

/* Fills in what cluster_status() would return on this node. */
static void
get_status(const struct node *node, struct cluster_status *status)
{
	const struct raft_configuration *conf = &node->raft.configuration;

	status->id = node->id;
	status->commit_index = node->raft.commit_index;
	status->n_members = conf->n;
	for (unsigned i = 0; i < conf->n; i++) {
		const struct node *other = &node->sim->nodes[conf->servers[i].id - 1];
		int role = conf->servers[i].role;

		status->members[i] = (struct cluster_member){ .id = other->id,
			.connected = other == node || sim_peers_are_connected(node, other),
			.suffrage = role == RAFT_VOTER ? CLUSTER_VOTER :
			    role == RAFT_STANDBY       ? CLUSTER_LEARNER :
							 CLUSTER_SPARE,
			.last_index = model_last(&other->disk.model.latest),
			.rejoining = other->rejoining };
	}
}

static bool
can_begin(const struct node *node)
{
	struct cluster_status status;

	if (!node_is_leader(node) || !shim_can_propose(node->guard))
		return false;
	get_status(node, &status);
	for (size_t i = 0; i < status.n_members; i++)
		status.members[i].last_index = MIN(status.members[i].last_index,
		    shim_acknowledged(node->guard, status.members[i].id));
	return membership_config_replicated(&status,
	    node->change.kind == SIM_CHANGE_REMOVE ? node->change.id : 0,
	    libraft_conf_index(&node->raft));
}

static void
begin(struct node *node)
{
	struct sim_change *change = &node->change;
	struct raft *raft = &node->raft;
	int status;

	if (change->kind == SIM_CHANGE_ADD)
		status = raft_add(raft, &node->change_req, change->id,
		    node->sim->nodes[change->id - 1].address, NULL);
	else if (change->kind == SIM_CHANGE_REMOVE)
		status = raft_remove(raft, &node->change_req, change->id, NULL);
	else
		status = raft_assign(raft, &node->change_req, change->id, change->role, NULL);
	if (status == 0)
		change->term = raft->current_term;
	else
		*change = (struct sim_change){ .kind = SIM_CHANGE_NONE };
}

void
sim_membership_step(struct node *node)
{
	struct sim_change *change = &node->change;
	const struct raft *raft = &node->raft;

	if (change->kind == SIM_CHANGE_NONE)
		return;
	if (raft->state != RAFT_LEADER ||
	    (change->term != 0 && change->term != raft->current_term)) {
		*change = (struct sim_change){ .kind = SIM_CHANGE_NONE };
	} else if (change->term == 0) {
		if (can_begin(node))
			begin(node);
	} else if (raft->configuration_uncommitted_index == 0 &&
	    raft->leader_state.promotee_id == 0) {
		*change = (struct sim_change){ .kind = SIM_CHANGE_NONE };
		fault_on_changed(node);
	}
}

void
sim_membership_tick(struct node *node)
{
	struct cluster_status status;
	enum cluster_suffrage suffrage;
	uint64_t id;

	if (node->change.kind != SIM_CHANGE_NONE || !node_is_leader(node))
		return;
	get_status(node, &status);
	if (membership_next_promotion(&status, &id, &suffrage))
		node->change = (struct sim_change){ .kind = SIM_CHANGE_ASSIGN,
			.id = id,
			.role = suffrage == CLUSTER_VOTER ? RAFT_VOTER : RAFT_STANDBY };
}

/* The operator */

static bool
has_damaged_disk(const struct sim *sim)
{
	for (unsigned i = 0; i < sim->n_nodes; i++)
		if (node_is_damaged(&sim->nodes[i]))
			return true;
	return false;
}

/* Requests the change of a random other node: its removal if it is a member, and
 * else its addition. Returns false if that is refused. */
static bool
request_change(struct node *node)
{
	struct sim *sim = node->sim;
	struct node *other = &sim->nodes[sim_rand_below(sim, sim->n_nodes)];
	bool adds = !node_is_in(other, sim_conf_from_raft(&node->raft.configuration, 0).members);
	struct cluster_status status;

	if (other == node)
		return false;
	get_status(node, &status);
	if (!adds && membership_check_remove(&status, other->id, NULL) != OK)
		return false;
	if (adds && !other->is_deployed) {
		if (!sim_peers_have_forgotten(other))
			return false;
		node_join(other);
		heap_use(&node->heap);
	}
	sim_trace(sim, "member %llu is asked to %s member %llu", node->id, adds ? "add" : "remove",
	    other->id);
	node->change = (struct sim_change){ .kind = adds ? SIM_CHANGE_ADD : SIM_CHANGE_REMOVE,
		.id = other->id };
	return true;
}

void
sim_membership_request(struct node *node)
{
	if (!node_is_leader(node) || node->change.kind != SIM_CHANGE_NONE ||
	    has_damaged_disk(node->sim))
		return;
	for (unsigned i = 0; i < SIM_NODES_MAX && !request_change(node); i++)
		;
}

void
sim_membership_reconcile(struct sim *sim)
{
	for (unsigned i = 0; i < sim->n_nodes; i++) {
		struct node *node = &sim->nodes[i];
		bool is_member = node_is_in(node, sim->checks.conf.members);

		/* An addition can commit after the operator has given up on it. */
		if (is_member && !node->is_deployed)
			node_deploy(node);
		else if (!is_member && node->is_deployed &&
		    (!sim->faults.enabled || sim_chance(sim, 200)))
			node_retire(node);
	}
}

bool
sim_membership_is_settled(const struct sim *sim)
{
	struct sim_conf conf = sim->checks.conf;

	for (unsigned i = 0; i < sim->n_nodes; i++) {
		const struct node *node = &sim->nodes[i];

		if (node->is_deployed != node_is_in(node, conf.voters) ||
		    node->change.kind != SIM_CHANGE_NONE ||
		    (node->is_deployed && !model_has_conf(&node->disk.model, conf)))
			return false;
	}
	return conf.voters == conf.members;
}
