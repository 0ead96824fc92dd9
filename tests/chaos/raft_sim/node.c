/* Lifecycle of a simulated Raft member: start from its disk and store, event
 * dispatch, and crash without cleanup. This file also provides its raft_io. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "storage/raft/config_codec.h"
#include "sim.h"

struct async_work { /* a thread pool job */
	struct raft_io_async_work *req;
	raft_io_async_work_cb cb;
};

static struct node *
node_from_io(struct raft_io *io)
{
	return CONTAINER_OF(io, struct node, io);
}

/* raft_io */

static int
io_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
	struct node *node = node_from_io(io);

	node->tick = tick;
	node->recv = recv;
	sim_schedule(node->sim, sim_rand_below(node->sim, msecs * SIM_US_PER_MS), EVENT_TICK, node,
	    NULL);
	return 0;
}

static int
io_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *message,
    raft_io_send_cb cb)
{
	check_send(node_from_io(io));
	return net_send(node_from_io(io), req, message, cb);
}

static raft_time
io_time(struct raft_io *io)
{
	const struct node *node = node_from_io(io);

	return node->sim->now * node->clock_rate / 1000 / SIM_US_PER_MS;
}

static int
io_random(struct raft_io *io, int min, int max)
{
	struct node *node = node_from_io(io);

	return min + (int)sim_rand_below(node->sim, (unsigned)(max - min));
}

static int
io_async_work(struct raft_io *io, struct raft_io_async_work *req, raft_io_async_work_cb cb)
{
	struct node *node = node_from_io(io);
	struct async_work *async = mem_alloc(sizeof(*async));

	*async = (struct async_work){ req, cb };
	sim_schedule(node->sim, sim_rand_below(node->sim, 20 * SIM_US_PER_MS), EVENT_ASYNC, node,
	    async);
	return 0;
}

static const struct raft_io io_methods = {
	.start = io_start,
	.send = io_send,
	.time = io_time,
	.random = io_random,
};

/* Lifecycle */

void
node_exit(const char *reason, void *data)
{
	struct node *node = data;

	snprintf(node->exit_reason, sizeof(node->exit_reason), "%s", reason);
	longjmp(node->exit_point, 1); /* Like _exit(), this does not return. */
}

static void
on_lost(const char *reason, void *data)
{
	struct node *node = data;

	node->disk_lost = true;
	node_exit(reason, data);
}

static raft_index
get_applied_index(void *data)
{
	const struct node *node = data;

	return MAX(node->store.started, node->store.queued);
}

static void
on_noop(raft_term term, raft_index index, void *data)
{
	UNUSED(index);
	store_ready(data, term);
}

bool
node_is_leader(const struct node *node)
{
	return node->up && node->raft.state == RAFT_LEADER &&
	    node->ready_term == node->raft.current_term;
}

bool
node_is_in(const struct node *node, unsigned set)
{
	return (set >> node->i & 1) != 0;
}

/* Creates a new identity, and a log whose first entry makes the set `voters` the
 * voters. If that is empty, so is the log. */
static void
create_disk(struct node *node, unsigned voters)
{
	struct raft_configuration conf;

	heap_use(&node->heap);
	raft_configuration_init(&conf);
	for (unsigned i = 0; i < node->sim->n_nodes; i++)
		if (voters >> i & 1)
			MUST(raft_configuration_add(&conf, i + 1, (char[]){ (char)('1' + i), 0 },
				 RAFT_VOTER) == 0);
	disk_create(node, voters == 0 ? NULL : &conf);
	raft_configuration_close(&conf);
	sim_peers_init(node);
	node->peers.group = voters;
	node->seen_term = 0;
	node->seen_applied = 0;
}

void
node_init(struct sim *sim, unsigned i)
{
	struct node *node = &sim->nodes[i];

	memset(node, 0, sizeof(*node));
	node->sim = sim;
	node->i = i;
	node->id = i + 1;
	snprintf(node->address, sizeof(node->address), "%u", i + 1);
	snprintf(node->dir, sizeof(node->dir), "%s/%u", sim->options->dir, i + 1);
	heap_init(&node->heap);
	node->is_deployed = node_is_in(node, sim->checks.conf.members);
	if (node->is_deployed)
		create_disk(node, sim->checks.conf.members);
}

void
node_deploy(struct node *node)
{
	node->is_deployed = true;
	sim_schedule(node->sim, sim_rand_below(node->sim, 200 * SIM_US_PER_MS), EVENT_START, node,
	    NULL);
}

void
node_join(struct node *node)
{
	struct sim *sim = node->sim;

	sim_trace(sim, "member %llu joins with an empty log", node->id);
	sim_count(sim, SIM_JOINED);
	(void)file_remove_tree(node->dir, NULL);
	create_disk(node, 0);
	node->disk_lost = false;
	node->rejoining = node->is_new = true;
	node->image.is_saved = node->image.in_use = node->image.restore_pending = false;
	node->lost_snapshot_index = node->lost_entries.n = 0;
	node->joined_at = sim->now;
	/* A retired node may be deployed again, and must not take this for a lost disk. */
	for (unsigned i = 0; i < sim->n_nodes; i++)
		(void)member_remove_peer(&sim->nodes[i].peers.durable, node->id);
	node_deploy(node);
}

void
node_retire(struct node *node)
{
	sim_trace(node->sim, "member %llu is retired", node->id);
	if (node->up)
		node_crash(node);
	else
		node->epoch++; /* This drops its pending start. */
	node->is_deployed = false;
}

void
node_crash(struct node *node)
{
	struct sim *sim = node->sim;

	sim_trace(sim, "member %llu crashes%s%s", node->id, node->exit_reason[0] == 0 ? "" : ": ",
	    node->exit_reason);
	client_node_crashed(node);
	disk_crash(node);
	store_crash(node);
	heap_use(&node->heap);
	for (unsigned i = 0; i < GUARD__COUNT; i++)
		sim->rule_triggers[i] += shim_rule_hits(node->guard, i);
	shim_free(node->guard);
	node->guard = NULL;
	heap_fini(&node->heap);
	node->up = false;
	node->epoch++;
	node->ready_term = 0;
	node->change = (struct sim_change){ .kind = SIM_CHANGE_NONE };
	node->paused_until = 0;
}

void
node_fini(struct node *node)
{
	if (node->up)
		node_crash(node);
	heap_fini(&node->heap);
	model_fini(&node->disk.model);
	model_fini(&node->image.model);
	vec_fini(&node->lost_entries);
}

/* Lost and stale disks */

/* Destroys the disk and the store, and records which entries the disk had. */
static void
destroy_disk(struct node *node)
{
	const struct model_log *log = &node->disk.model.durable;

	for (size_t i = 0; i < log->entries.n; i++) {
		vec_push(&node->lost_entries, log->first + i);
		vec_push(&node->lost_entries, log->entries.items[i].term);
	}
	node->lost_snapshot_index = MAX(node->lost_snapshot_index, log->snapshot_index);
	(void)file_remove_tree(node->dir, NULL);
	node->seen_applied = 0;
}

static void
reset_disk(struct node *node)
{
	sim_trace(node->sim, "member %llu starts with an empty disk", node->id);
	sim_count(node->sim, SIM_DISKS_LOST);
	destroy_disk(node);
	/* Like cluster_rejoin(), this starts from the last known members. */
	create_disk(node, node->sim->checks.conf.members | 1u << node->i);
	node->disk_lost = node->image.in_use = node->image.restore_pending = false;
	node->rejoining = true;
	node->is_new = false;
}

/* Saves an image of a stopped member's disk. */
static void
save_disk_image(struct node *node)
{
	struct disk_image *image = &node->image;

	disk_save_image(node);
	image->member = node->peers.durable;
	image->is_saved = true;
}

/* Restores the saved disk image. The store is rebuilt from its log. */
static void
restore_disk_image(struct node *node)
{
	struct disk_image *image = &node->image;

	sim_trace(node->sim, "member %llu starts with a stale disk", node->id);
	sim_count(node->sim, SIM_OLD_DISKS);
	destroy_disk(node);
	disk_restore_image(node);
	node->peers.durable = image->member;
	node->seen_term = 0;
	image->is_saved = image->restore_pending = false;
	image->in_use = true;
}

/* Collects the status of all reachable peers, which members exchange when they
 * connect. */
static void
collect_peer_status(struct node *node)
{
	struct sim *sim = node->sim;

	for (unsigned i = 0; i < sim->n_nodes; i++) {
		struct node *other = &sim->nodes[i];
		struct rejoin_peer *peer = &node->peer_status[i];
		bool has_news;

		if (other == node || !other->up)
			continue;
		has_news = !peer->leads_non_voter && rejoin_leads_non_voter(&other->raft, node->id);
		if ((peer->received && peer->healthy && !has_news) ||
		    other->paused_until > sim->now || sim->net.cut_until[i][node->i] > sim->now ||
		    sim->net.cut_until[node->i][i] > sim->now || !sim_peers_connect(node, other))
			continue;
		*peer = (struct rejoin_peer){ .id = other->id,
			.received = true,
			.healthy = !other->rejoining,
			.leads_non_voter = rejoin_leads_non_voter(&other->raft, node->id),
			.term = shim_durable_term(other->guard),
			.last_index = raft_last_index((struct raft *)&other->raft) };
	}
}

static void
rejoin(struct node *node)
{
	struct rejoin_peer others[SIM_NODES_MAX];
	size_t n = 0;

	collect_peer_status(node);
	for (unsigned i = 0; i < node->sim->n_nodes; i++)
		if (node->peers.known >> i & 1)
			others[n++] = node->peer_status[i];
	if (!shim_vote_is_durable(node->guard) ||
	    !rejoin_step(&node->rejoin, &node->raft, others, n))
		return;
	node->rejoining = node->is_new = false;
	node->peers.synced_index = 0;
	node->lost_snapshot_index = 0;
	vec_fini(&node->lost_entries);
	sim_count(node->sim, SIM_REJOINED);
	sim_trace(node->sim, "member %llu has resynchronized", node->id);
}

static void
start(struct node *node, void *data)
{
	struct shim_options options = {
		.lost = on_lost,
		.applied = get_applied_index,
		.on_noop = on_noop,
		.async_work = io_async_work,
		.store_vote = disk_store_vote,
		.rejoin = &node->rejoin,
		.data = node,
	};
	struct sim *sim = node->sim;
	struct raft *raft = &node->raft;
	int status;

	UNUSED(data);
	if (node->disk_lost)
		reset_disk(node);
	else if (node->image.restore_pending)
		restore_disk_image(node);
	sim_peers_start(node);
	node->clock_rate = sim_rand_range(sim, 1000 - sim->faults.clock_drift,
	    1000 + sim->faults.clock_drift);
	memset(node->peer_status, 0, sizeof(node->peer_status));
	node->rejoin = (struct rejoin){ .phase = REJOIN_DONE };
	if (node->rejoining)
		node->rejoin.phase = node->is_new ? REJOIN_CATCHING_UP : REJOIN_AWAIT_TERMS;
	node->io = io_methods;
	store_start(node);
	disk_start(node);
	if (sim->failed)
		return;
	memcpy(options.off, sim->options->off, sizeof(options.off));
	node->guard = shim_new(&node->io, &options);
	store_fsm(node, &node->fsm);
	memset(raft, 0, sizeof(*raft));
	node->up = true;
	status = raft_init(raft, shim_io(node->guard), &node->fsm, node->id, node->address);
	if (status == 0) {
		raft_set_election_timeout(raft, SIM_ELECTION_MS);
		raft_set_heartbeat_timeout(raft, SIM_HEARTBEAT_MS);
		raft_set_install_snapshot_timeout(raft, 2 * SIM_ELECTION_MS);
		raft_set_snapshot_threshold(raft, sim->faults.threshold);
		raft_set_snapshot_trailing(raft, sim->faults.trailing);
		raft_set_pre_vote(raft, true);
		status = shim_start(node->guard);
	}
	if (status != 0) {
		sim_fail(sim, "member %llu cannot start: %s", node->id, raft_errmsg(raft));
		return;
	}
	sim_peers_load(node);
	check_started(node);
}

/* Events */

static void
on_async(struct node *node, void *data)
{
	struct async_work async = *(struct async_work *)data;
	int status;

	if (!store_dumped(node)) {
		sim_schedule(node->sim, SIM_US_PER_MS, EVENT_ASYNC, node, data);
		return;
	}
	mem_free(data);
	status = async.req->work(async.req);
	async.cb(async.req, status);
}

static void
transfer(struct node *node)
{
	struct sim *sim = node->sim;

	if (!node_is_leader(node) || node->raft.transfer != NULL || node->change.term != 0 ||
	    raft_transfer(&node->raft, &node->transfer, node->transfer_to, NULL) != 0)
		return;
	sim_count(sim, SIM_TRANSFERS);
	sim_trace(sim, "member %llu transfers leadership", node->id);
}

bool
node_is_damaged(const struct node *node)
{
	return node->is_deployed &&
	    (node->disk_lost || (node->rejoining && !node->is_new) || node->image.restore_pending ||
		node->image.in_use);
}

/* Makes a leader whose disk hangs hand over to a random member, whether or not that one is ahead. The
 * real leader is more careful, but safety must not depend on that. */
static void
give_way_if_hung(struct node *node)
{
	struct sim *sim = node->sim;
	raft_id to;

	if (node->raft.state != RAFT_LEADER || node->disk.hung_until <= sim->now ||
	    !sim_chance(sim, 100))
		return;
	to = 1 + sim_rand_below(sim, sim->n_nodes);
	if (to == node->id || conf_find(&node->raft.configuration, to) == NULL)
		return;
	sim_count(sim, SIM_HUNG_TRANSFERS);
	shim_send_timeout_now(node->guard, to);
}

static void
dispatch(struct node *node, void *data)
{
	const struct event *event = data;

	switch (event->kind) {
	case EVENT_TICK:
		sim_schedule(node->sim, SIM_HEARTBEAT_MS * SIM_US_PER_MS * 1000 / node->clock_rate,
		    EVENT_TICK, node, NULL);
		sim_peers_tick(node);
		sim_membership_tick(node);
		node->tick(&node->io);
		give_way_if_hung(node);
		break;
	case EVENT_LOG_WRITER:
		disk_on_worker(node, LOG_WORKER_WRITER);
		break;
	case EVENT_SNAPSHOT_WORKER:
		disk_on_worker(node, LOG_WORKER_SNAPSHOTS);
		break;
	case EVENT_ASYNC:
		on_async(node, event->data);
		break;
	case EVENT_MESSAGE:
		net_on_message(node, event->data);
		break;
	case EVENT_SENT:
		net_on_sent(node, event->data);
		break;
	case EVENT_STORE:
		store_on_job(node);
		break;
	case EVENT_TRANSFER:
		transfer(node);
		break;
	case EVENT_CHANGE:
		sim_membership_request(node);
		break;
	case EVENT_CRASH:
	case EVENT_START:
	case EVENT_PARTITION:
	case EVENT_CLIENT:
	case EVENT_FAULT:
		break;
	}
}

/* Checks the invariants and reacts to state changes after libraft has returned. */
static void
after_event(struct node *node)
{
	struct sim *sim = node->sim;
	struct raft *raft = &node->raft;

	if (raft_state(raft) == RAFT_UNAVAILABLE) {
		sim_fail(sim, "libraft shut down on member %llu: %s", node->id, raft_errmsg(raft));
		return;
	}
	check_node(node);
	sim_membership_step(node);
	sim_peers_sync(node);
	if (node->rejoining)
		rejoin(node);
	if (raft_state(raft) == RAFT_LEADER && node->leader_term != raft->current_term) {
		node->leader_term = raft->current_term;
		sim_count(sim, SIM_ELECTED);
		sim_trace(sim, "member %llu is leader in term %llu", node->id, raft->current_term);
		fault_on_leader(node);
	}
}

static void
crash_and_schedule_restart(struct node *node)
{
	struct sim *sim = node->sim;

	sim_count(sim, node->exit_reason[0] == 0 ? SIM_CRASHES : SIM_DIED);
	node_crash(node);
	if (!node->image.is_saved && !node->rejoining && !node->image.in_use &&
	    sim_chance(sim, sim->faults.save_disk))
		save_disk_image(node);
	sim_schedule(sim, sim_rand_range(sim, 50, 3000) * SIM_US_PER_MS, EVENT_START, node, NULL);
}

void
node_enter(struct node *node, node_fn *fn, void *data)
{
	heap_use(&node->heap);
	if (setjmp(node->exit_point) != 0) {
		crash_and_schedule_restart(node);
		return;
	}
	fn(node, data);
	if (!node->sim->failed)
		after_event(node);
}

void
node_start(struct node *node)
{
	assert(!node->up);
	node->exit_reason[0] = 0;
	sim_trace(node->sim, "member %llu starts", node->id);
	node_enter(node, start, NULL);
}

/* Returns the time until which a pause or a hung disk blocks the event, or 0. */
static uint64_t
blocked_until(const struct node *node, const struct event *event)
{
	bool disk = event->kind == EVENT_LOG_WRITER || event->kind == EVENT_SNAPSHOT_WORKER ||
	    event->kind == EVENT_START;
	uint64_t until = MAX(node->paused_until, disk ? node->disk.hung_until : 0);

	return until > node->sim->now ? until : 0;
}

static void
defer_event(struct sim *sim, struct event *event, uint64_t until)
{
	event->at = until;
	event_add(&sim->queue, *event);
}

void
node_event(struct node *node, struct event *event)
{
	struct sim *sim = node->sim;
	uint64_t until = blocked_until(node, event);

	if (event->kind == EVENT_START) {
		if (node->up || event->epoch != node->epoch)
			return;
		if (until != 0)
			defer_event(sim, event, until);
		else
			node_start(node);
		return;
	}
	if (!node->up || (event->kind != EVENT_MESSAGE && event->epoch != node->epoch)) {
		event_discard(event);
		return;
	}
	if (event->kind == EVENT_CRASH) {
		crash_and_schedule_restart(node);
		return;
	}
	if (until != 0)
		defer_event(sim, event, until);
	else
		node_enter(node, dispatch, event);
}
