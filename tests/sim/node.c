/* A member: starts from what its disk and its store hold, lives by events,
 * and is taken away by a crash, of which it learns nothing. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "storage/raft/membership_rules.h"
#include "sim.h"

struct async { /* work of the pool */
	struct raft_io_async_work *req;
	raft_io_async_work_cb cb;
};

static struct node *
node_of(struct raft_io *io)
{
	return CONTAINER_OF(io, struct node, io);
}

/* -- raft_io -------------------------------------------------------------- */

static int
io_init(struct raft_io *io, raft_id id, const char *address)
{
	UNUSED(io);
	UNUSED(id);
	UNUSED(address);
	return 0;
}

static void
io_close(struct raft_io *io, raft_io_close_cb cb)
{
	if (cb != NULL)
		cb(io);
}

static int
io_load(struct raft_io *io, raft_term *term, raft_id *vote,
    struct raft_snapshot **snapshot, raft_index *start_index,
    struct raft_entry *entries[], size_t *n_entries)
{
	return disk_load(node_of(io), term, vote, snapshot, start_index,
	    entries, n_entries);
}

static int
io_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick,
    raft_io_recv_cb recv)
{
	struct node *node = node_of(io);

	node->tick = tick;
	node->recv = recv;
	sim_after(node->sim, sim_below(node->sim, msecs * SIM_US_PER_MS),
	    EVENT_TICK, node, NULL);
	return 0;
}

static int
io_no_conf(struct raft_io *io, const struct raft_configuration *conf)
{
	UNUSED(io);
	UNUSED(conf);
	return RAFT_INVALID; /* the disks begin with a configuration */
}

static int
io_set_term(struct raft_io *io, raft_term term)
{
	return disk_set_term(node_of(io), term);
}

static int
io_set_vote(struct raft_io *io, raft_id vote)
{
	return disk_set_vote(node_of(io), vote);
}

static int
io_send(struct raft_io *io, struct raft_io_send *req,
    const struct raft_message *message, raft_io_send_cb cb)
{
	return net_send(node_of(io), req, message, cb);
}

static int
io_append(struct raft_io *io, struct raft_io_append *req,
    const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
	return disk_append(node_of(io), req, entries, n, cb);
}

static int
io_truncate(struct raft_io *io, raft_index index)
{
	return disk_truncate(node_of(io), index);
}

static int
io_snapshot_put(struct raft_io *io, unsigned trailing,
    struct raft_io_snapshot_put *req, const struct raft_snapshot *snapshot,
    raft_io_snapshot_put_cb cb)
{
	return disk_snapshot_put(node_of(io), trailing, req, snapshot, cb);
}

static int
io_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *req,
    raft_io_snapshot_get_cb cb)
{
	return disk_snapshot_get(node_of(io), req, cb);
}

static raft_time
io_time(struct raft_io *io)
{
	const struct node *node = node_of(io);

	return node->sim->now * node->pace / 1000 / SIM_US_PER_MS;
}

static int
io_random(struct raft_io *io, int min, int max)
{
	struct node *node = node_of(io);

	return min + (int)sim_below(node->sim, (unsigned)(max - min));
}

static int
io_async_work(struct raft_io *io, struct raft_io_async_work *req,
    raft_io_async_work_cb cb)
{
	struct node *node = node_of(io);
	struct async *async = mem_alloc(sizeof(*async));

	*async = (struct async){ req, cb };
	sim_after(node->sim, sim_below(node->sim, 20 * SIM_US_PER_MS),
	    EVENT_ASYNC, node, async);
	return 0;
}

static const struct raft_io functions = {
	.version = 2, .init = io_init, .close = io_close, .load = io_load,
	.start = io_start, .bootstrap = io_no_conf, .recover = io_no_conf,
	.set_term = io_set_term, .set_vote = io_set_vote, .send = io_send,
	.append = io_append, .truncate = io_truncate,
	.snapshot_put = io_snapshot_put, .snapshot_get = io_snapshot_get,
	.time = io_time, .random = io_random, .async_work = io_async_work,
};

/* -- lives ---------------------------------------------------------------- */

static void
on_die(const char *why, void *data)
{
	struct node *node = data;

	snprintf(node->died, sizeof(node->died), "%s", why);
	longjmp(node->end, 1); /* as _exit(), it does not return */
}

static void
on_lost(const char *why, void *data)
{
	struct node *node = data;

	node->lost = true;
	on_die(why, data);
}

static raft_index
applied(void *data)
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

static void
on_transferred(struct raft_transfer *transfer)
{
	UNUSED(transfer);
}

bool
node_leads(const struct node *node)
{
	return node->up && node->raft.state == RAFT_LEADER &&
	    node->ready_term == node->raft.current_term;
}

/* An empty disk, with the first configuration. */
static void
make_disk(struct node *node)
{
	struct conf conf = { .n = node->sim->n_nodes };

	for (unsigned j = 0; j < conf.n; j++) {
		conf.servers[j].id = j + 1;
		conf.servers[j].role = RAFT_VOTER;
	}
	heap_use(&node->heap);
	disk_init(&node->disk, &conf);
	node->seen_term = node->disk.term;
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
	snprintf(node->dir, sizeof(node->dir), "%s/%u", sim->options->dir,
	    i + 1);
	heap_init(&node->heap);
	make_disk(node);
	meet_init(node);
}

void
node_crash(struct node *node)
{
	struct sim *sim = node->sim;

	sim_say(sim, "member %llu crashes%s%s", node->id,
	    node->died[0] == 0 ? "" : ": ", node->died);
	client_node_crashed(node);
	disk_crash(node);
	store_crash(node);
	heap_use(&node->heap);
	for (unsigned i = 0; i < GUARD__COUNT; i++)
		sim->struck[i] += guard_struck(node->guard, i);
	guard_free(node->guard);
	node->guard = NULL;
	heap_fini(&node->heap);
	node->up = false;
	node->life++;
	node->ready_term = 0;
	node->paused_until = 0;
}

void
node_fini(struct node *node)
{
	if (node->up)
		node_crash(node);
	heap_fini(&node->heap);
	disk_fini(&node->disk);
	if (node->old.is_kept)
		disk_fini(&node->old.disk);
	vec_fini(&node->had);
}

/* -- disks that are not what they were ------------------------------------ */

/* The disk goes, and all that the store had. */
static void
lose(struct node *node)
{
	const struct disk *disk = &node->disk;

	for (raft_index i = disk->first; i <= disk_last(disk); i++) {
		vec_push(&node->had, i);
		vec_push(&node->had, disk_term_of(disk, i));
	}
	if (disk->snapshot != NULL)
		node->had_snapshot = MAX(node->had_snapshot,
		    disk->snapshot->index);
	disk_fini(&node->disk);
	IGNORE_RESULT(file_remove_tree(node->dir, NULL));
	node->seen_applied = 0;
}

static void
begin_anew(struct node *node)
{
	sim_say(node->sim, "member %llu begins anew", node->id);
	sim_count(node->sim, SIM_DISKS_LOST);
	lose(node);
	make_disk(node);
	meet_init(node);
	node->lost = node->old.runs = node->old.is_due = false;
	node->rejoins = true;
}

/* Somebody copies the disk of a member that is down. */
static void
keep_disk(struct node *node)
{
	struct old_disk *old = &node->old;

	disk_copy(&old->disk, &node->disk);
	old->member = node->memory.durable;
	old->is_kept = true;
}

/* And puts it back later. Its store is made again, from the log. */
static void
put_back(struct node *node)
{
	struct old_disk *old = &node->old;

	sim_say(node->sim, "member %llu has an old disk", node->id);
	sim_count(node->sim, SIM_OLD_DISKS);
	lose(node);
	disk_copy(&node->disk, &old->disk);
	disk_fini(&old->disk);
	node->memory.durable = old->member;
	node->seen_term = node->disk.term;
	old->is_kept = old->is_due = false;
	old->runs = true;
}

/* Members tell each other how they are as soon as they are connected. */
static void
hear_others(struct node *node)
{
	struct sim *sim = node->sim;

	for (unsigned i = 0; i < sim->n_nodes; i++) {
		struct node *other = &sim->nodes[i];
		struct rejoin_other *heard = &node->heard[i];

		if (other == node || !other->up ||
		    (heard->heard && heard->whole) ||
		    other->paused_until > sim->now ||
		    sim->net.cut_until[i][node->i] > sim->now ||
		    sim->net.cut_until[node->i][i] > sim->now ||
		    !meet(node, other))
			continue;
		*heard = (struct rejoin_other){ .id = other->id,
			.heard = true, .whole = !other->rejoins,
			.term = other->raft.current_term, .last_index =
			    raft_last_index((struct raft *)&other->raft) };
	}
}

static void
rejoin(struct node *node)
{
	struct rejoin_other others[SIM_NODES_MAX];
	size_t n = 0;

	hear_others(node);
	for (unsigned i = 0; i < node->sim->n_nodes; i++)
		if (i != node->i)
			others[n++] = node->heard[i];
	if (!rejoin_turn(&node->rejoin, &node->raft, others, n) ||
	    guard_vote_for_leader(node->guard) != 0)
		return;
	node->rejoins = false;
	node->had_snapshot = 0;
	vec_fini(&node->had);
	sim_count(node->sim, SIM_REJOINED);
	sim_say(node->sim, "member %llu has everything again", node->id);
}

static void
start(struct node *node, void *data)
{
	struct guard_options options = {
		.die = on_die, .lost = on_lost, .applied = applied,
		.on_noop = on_noop, .rejoin = &node->rejoin, .data = node,
	};
	struct sim *sim = node->sim;
	struct raft *raft = &node->raft;
	int status;

	UNUSED(data);
	if (node->lost)
		begin_anew(node);
	else if (node->old.is_due)
		put_back(node);
	meet_start(node);
	node->pace = sim_between(sim, 1000 - sim->faults.pace_off,
	    1000 + sim->faults.pace_off);
	memset(node->heard, 0, sizeof(node->heard));
	node->rejoin = (struct rejoin){ .phase = node->rejoins ?
		REJOIN_DEAF : REJOIN_WHOLE };
	store_start(node);
	if (sim->failed)
		return;
	memcpy(options.off, sim->options->off, sizeof(options.off));
	node->io = functions;
	node->guard = guard_new(&node->io, &options);
	store_fsm(node, &node->fsm);
	memset(raft, 0, sizeof(*raft));
	node->up = true;
	status = raft_init(raft, guard_io(node->guard), &node->fsm, node->id,
	    node->address);
	if (status == 0) {
		raft_set_election_timeout(raft, SIM_ELECTION_MS);
		raft_set_heartbeat_timeout(raft, SIM_HEARTBEAT_MS);
		raft_set_install_snapshot_timeout(raft, 2 * SIM_ELECTION_MS);
		raft_set_snapshot_threshold(raft, sim->faults.threshold);
		raft_set_snapshot_trailing(raft, sim->faults.trailing);
		raft_set_pre_vote(raft, true);
		status = raft_start(raft);
	}
	if (status != 0)
		sim_fail(sim, "member %llu does not start: %s", node->id,
		    raft_errmsg(raft));
	else
		check_started(node);
}

/* -- events --------------------------------------------------------------- */

static void
on_async(struct node *node, void *data)
{
	struct async async = *(struct async *)data;
	int status;

	if (!store_dumped(node)) {
		sim_after(node->sim, SIM_US_PER_MS, EVENT_ASYNC, node, data);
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

	if (!node_leads(node) || node->raft.transfer != NULL ||
	    raft_transfer(&node->raft, &node->transfer, node->transfer_to,
		on_transferred) != 0)
		return;
	sim_count(sim, SIM_TRANSFERS);
	sim_say(sim, "member %llu hands over", node->id);
}

static void
on_changed(struct raft_change *change, int status)
{
	UNUSED(change);
	UNUSED(status);
}

bool
node_all_vote(const struct node *node)
{
	const struct raft_configuration *conf = &node->raft.configuration;

	/* The core of one that is down is gone. */
	for (unsigned i = 0; node->up && i < conf->n; i++)
		if (conf->servers[i].role != RAFT_VOTER)
			return false;
	return node->up;
}

bool
node_is_damaged(const struct node *node)
{
	return node->lost || node->rejoins || node->old.is_due ||
	    node->old.runs;
}

static bool
is_disk_lost(const struct sim *sim)
{
	for (unsigned i = 0; i < sim->n_nodes; i++)
		if (node_is_damaged(&sim->nodes[i]))
			return true;
	return false;
}

/* As the leader's roster has it. */
static bool
is_known(const struct node *node, raft_id but)
{
	const struct raft_configuration *conf = &node->raft.configuration;
	struct cluster_status status = { .n_members = conf->n };

	for (unsigned i = 0; i < conf->n; i++) {
		const struct raft_server *server = &conf->servers[i];

		status.members[i] = (struct cluster_member){ .id = server->id,
			.part = server->role == RAFT_VOTER ? CLUSTER_VOTER :
							     CLUSTER_LEARNER,
			.last_index =
			    disk_last(&node->sim->nodes[server->id - 1].disk) };
	}
	return change_is_known(&status, but, node->raft.configuration_index);
}

/* One member learns only, or votes again: never more than one, so that each
 * majority is one of all members, too. Not while a disk is lost: of two that
 * vote, neither could be elected without the other. */
static void
change(struct node *node)
{
	struct sim *sim = node->sim;
	const struct raft_configuration *conf = &node->raft.configuration;
	raft_id id = 1 +
	    (node->i + 1 + sim_below(sim, sim->n_nodes - 1)) % sim->n_nodes;
	int role = RAFT_STANDBY;

	for (unsigned i = 0; i < conf->n; i++) {
		if (conf->servers[i].role == RAFT_VOTER)
			continue;
		id = conf->servers[i].id;
		role = RAFT_VOTER;
	}
	if (node_leads(node) && !guard_may_propose(node->guard))
		sim_after(sim, SIM_US_PER_MS, EVENT_CHANGE, node, NULL);
	if (!node_leads(node) || !guard_may_propose(node->guard) ||
	    is_disk_lost(sim) || !is_known(node, id) ||
	    raft_assign(&node->raft, &node->change, id, role, on_changed) != 0)
		return;
	sim_count(sim, SIM_CHANGES);
	sim_say(sim, "member %llu is to %s, says member %llu", id,
	    role == RAFT_VOTER ? "vote" : "learn only", node->id);
}

static void
dispatch(struct node *node, void *data)
{
	const struct event *event = data;

	switch (event->kind) {
	case EVENT_TICK:
		sim_after(node->sim, SIM_HEARTBEAT_MS * SIM_US_PER_MS * 1000 /
		    node->pace, EVENT_TICK, node, NULL);
		meet_tick(node);
		node->tick(&node->io);
		break;
	case EVENT_LOG_WRITE:
		disk_log_written(node);
		break;
	case EVENT_SNAPSHOT_WRITE:
		disk_snapshot_written(node);
		break;
	case EVENT_SNAPSHOT_READ:
		disk_snapshot_read(node);
		break;
	case EVENT_ASYNC:
		on_async(node, event->data);
		break;
	case EVENT_MESSAGE:
		net_arrive(node, event->data);
		break;
	case EVENT_SENT:
		net_sent(node, event->data);
		break;
	case EVENT_STORE:
		store_done(node);
		break;
	case EVENT_TRANSFER:
		transfer(node);
		break;
	case EVENT_CHANGE:
		change(node);
		break;
	case EVENT_CRASH:
	case EVENT_START:
	case EVENT_CUT_OFF:
	case EVENT_CLIENT:
	case EVENT_FAULT:
		break;
	}
}

/* What follows when the core is at rest. */
static void
settle(struct node *node)
{
	struct sim *sim = node->sim;
	struct raft *raft = &node->raft;

	if (raft_state(raft) == RAFT_UNAVAILABLE) {
		sim_fail(sim, "the core of member %llu gave up: %s", node->id,
		    raft_errmsg(raft));
		return;
	}
	check_node(node);
	if (node->rejoins)
		rejoin(node);
	if (raft_state(raft) == RAFT_LEADER &&
	    node->led_term != raft->current_term) {
		node->led_term = raft->current_term;
		sim_count(sim, SIM_ELECTED);
		sim_say(sim, "member %llu leads in term %llu", node->id,
		    raft->current_term);
		fault_on_leader(node);
	}
}

static void
end_of_life(struct node *node)
{
	struct sim *sim = node->sim;

	sim_count(sim, node->died[0] == 0 ? SIM_CRASHES : SIM_DIED);
	node_crash(node);
	if (!node->old.is_kept && !node->rejoins && !node->old.runs &&
	    sim_chance(sim, sim->faults.keep_disk))
		keep_disk(node);
	sim_after(sim, sim_between(sim, 50, 3000) * SIM_US_PER_MS, EVENT_START,
	    node, NULL);
}

void
node_enter(struct node *node, node_fn *fn, void *data)
{
	heap_use(&node->heap);
	if (setjmp(node->end) != 0) {
		end_of_life(node);
		return;
	}
	fn(node, data);
	if (!node->sim->failed)
		settle(node);
}

void
node_start(struct node *node)
{
	assert(!node->up);
	node->died[0] = 0;
	sim_say(node->sim, "member %llu starts", node->id);
	node_enter(node, start, NULL);
}

/* Until when nothing happens; 0 = it may. */
static uint64_t
waits_until(const struct node *node, const struct event *event)
{
	bool disk = event->kind == EVENT_LOG_WRITE ||
	    event->kind == EVENT_SNAPSHOT_WRITE ||
	    event->kind == EVENT_SNAPSHOT_READ || event->kind == EVENT_START;
	uint64_t until = MAX(node->paused_until,
	    disk ? node->disk.hung_until : 0);

	return until > node->sim->now ? until : 0;
}

static void
put_off(struct sim *sim, struct event *event, uint64_t until)
{
	event->at = until;
	event_add(&sim->queue, *event);
}

void
node_event(struct node *node, struct event *event)
{
	struct sim *sim = node->sim;
	uint64_t until = waits_until(node, event);

	if (event->kind == EVENT_START) {
		if (node->up || event->life != node->life)
			return;
		if (until != 0)
			put_off(sim, event, until);
		else
			node_start(node);
		return;
	}
	if (!node->up ||
	    (event->kind != EVENT_MESSAGE && event->life != node->life)) {
		net_forget(event);
		return;
	}
	if (event->kind == EVENT_CRASH) {
		end_of_life(node);
		return;
	}
	if (until != 0)
		put_off(sim, event, until);
	else
		node_enter(node, dispatch, event);
}
