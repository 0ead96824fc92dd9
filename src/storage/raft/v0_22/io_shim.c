/* The I/O shim's rules for libraft 0.22.
 *
 * That version has a new core, and emulates struct raft_io on top of it. Besides
 * the rules in rules.def, this file restores what the emulation lacks: snapshots
 * that are serialized off the event loop. */
#include "storage/raft/io_shim_internal.h"

/* An acknowledgment of entries that the leader has not stored yet. */
struct early_ack {
	raft_id from;
	raft_term term;
	raft_index index;
};

struct early_acks {
	struct early_ack *items;
	size_t n, cap;
};

/* A snapshot that is being read or sent. */
struct snapshot_transfer {
	struct snapshot_transfer *next;
	struct raft_shim *shim;
	struct raft_io_snapshot_get get;
	struct raft_io_send send;
	struct raft_message message;
};

struct shim_version {
	bool conf_in_doubt; /* the current message may change the configuration */
	struct early_acks acks; /* at most one per follower */
	struct { /* the leader's last two quorum checks */
		raft_term term;
		raft_time previous, last;
	} checks;
	struct snapshot_transfer *transfers;
	bool serializes; /* the state machine has snapshot_async */
	struct { /* this member's own snapshot */
		struct raft_io_async_work work;
		unsigned trailing;
		struct raft_io_snapshot_put *req;
		struct raft_snapshot snapshot;
		raft_io_snapshot_put_cb cb;
	} local;
};

/* Followers */

static bool
filter_append_entries(struct raft_shim *shim, struct raft_append_entries *append)
{
	struct shim_version *version = shim->version;
	const struct raft *raft = shim_core(shim);
	raft_index conflict = shim_first_conflict(raft, append);
	raft_index stored = MIN(raft->last_stored, append->prev_log_index + append->n_entries);

	if (append->term < raft->current_term)
		return false;
	/* The core would free the entries twice and continue. */
	if (conflict != 0 && conflict <= raft->commit_index) {
		shim_diverged(shim,
		    "the leader's log differs from this member's committed entries");
		return true;
	}
	if (conflict > append->prev_log_index)
		stored = MIN(stored, conflict - 1);
	/* The store must not get ahead of the log, and the core would lower its
	 * commit index to the end of a delayed message. */
	if (append->leader_commit > MAX(stored, raft->commit_index) &&
	    shim_rule_fires(shim, GUARD_FOLLOWER_STORED))
		append->leader_commit = stored;
	version->conf_in_doubt = raft->configuration_uncommitted_index != 0;
	for (unsigned i = 0; i < append->n_entries; i++)
		version->conf_in_doubt |= append->entries[i].type == RAFT_CHANGE;
	return false;
}

/* Derives the current and the committed configuration from the log. The core
 * gives a configuration the index of the first entry of its message, and loses
 * track when two are uncommitted. */
static void
reload_configuration(struct raft_shim *shim)
{
	struct raft *raft = shim_core(shim);
	raft_index at;

	if (raft->state != RAFT_FOLLOWER || libraft_is_installing(raft) ||
	    !shim_rule_fires(shim, GUARD_LOG_CONF))
		return;
	at = conf_load(&shim->conf, raft, raft_last_index(raft) + 1, &raft->configuration);
	raft->configuration_uncommitted_index = at > raft->commit_index ? at : 0;
	raft->configuration_committed_index = conf_load(&shim->conf, raft, raft->commit_index + 1,
	    &raft->configuration_committed);
}

/* Leaders */

static void
save_early_ack(struct early_acks *acks, struct early_ack ack)
{
	for (size_t i = 0; i < acks->n; i++) {
		struct early_ack *saved = &acks->items[i];

		if (saved->from != ack.from)
			continue;
		if (saved->term != ack.term || saved->index < ack.index)
			*saved = ack;
		return;
	}
	vec_push(acks, ack);
}

static void
correct_result(struct raft_shim *shim, raft_id from, struct raft_append_entries_result *result)
{
	const struct raft *raft = shim_core(shim);

	if (raft->state != RAFT_LEADER || result->term != raft->current_term)
		return;
	if (result->rejected == 0 && result->last_log_index > raft->last_stored &&
	    shim_rule_fires(shim, GUARD_LEADER_STORED)) {
		/* A majority of followers would let the store get ahead of the
		 * leader's own log. */
		save_early_ack(&shim->version->acks,
		    (struct early_ack){ from, result->term, result->last_log_index });
		result->last_log_index = raft->last_stored;
	}
}

/* Delivers the early acknowledgments again. Those that are still early are
 * saved again. */
static void
replay_early_acks(struct raft_shim *shim)
{
	struct early_acks *acks = &shim->version->acks;
	size_t n = acks->n;

	acks->n = 0;
	for (size_t i = 0; i < n; i++) {
		struct early_ack ack = acks->items[i];
		struct raft_message message = {
			.type = RAFT_APPEND_ENTRIES_RESULT,
			.server_id = ack.from,
			.server_address = "",
			.append_entries_result = { .term = ack.term, .last_log_index = ack.index },
		};

		shim_receive(shim, &message);
	}
}

/* Makes the quorum check look back one to two election timeouts. The core looks
 * back one tick. It then stops pipelining to an idle follower, which delays the
 * next entry until a heartbeat is due. */
static void
widen_quorum_check(struct raft_shim *shim)
{
	struct shim_version *version = shim->version;
	struct raft *raft = shim_core(shim);
	raft_time now = shim->io.time(&shim->io);

	if (raft->state != RAFT_LEADER || !shim_rule_fires(shim, GUARD_CONTACT))
		return;
	if (version->checks.term != raft->current_term) {
		version->checks.term = raft->current_term;
		version->checks.previous = raft->election_timer_start;
		version->checks.last = raft->election_timer_start;
	}
	raft->election_timer_start = version->checks.previous;
	if (now - version->checks.last >= raft->election_timeout) {
		version->checks.previous = version->checks.last;
		version->checks.last = now;
	}
}

bool
shim_version_filter(struct raft_shim *shim, struct raft_message *message)
{
	switch (message->type) {
	case RAFT_APPEND_ENTRIES:
		return filter_append_entries(shim, &message->append_entries);
	case RAFT_APPEND_ENTRIES_RESULT:
		correct_result(shim, message->server_id, &message->append_entries_result);
		return false;
	case RAFT_REQUEST_VOTE_RESULT:
		/* The core would read the candidate's member of a union. */
		return shim_core(shim)->state != RAFT_CANDIDATE &&
		    shim_rule_fires(shim, GUARD_LATE_VOTE);
	default:
		return false;
	}
}

void
shim_version_event(struct raft_shim *shim, enum shim_event event)
{
	switch (event) {
	case SHIM_BEFORE_TICK:
		widen_quorum_check(shim);
		break;
	case SHIM_AFTER_MESSAGE:
		if (shim->version->conf_in_doubt)
			reload_configuration(shim);
		shim->version->conf_in_doubt = false;
		break;
	case SHIM_AFTER_APPEND:
		replay_early_acks(shim);
		break;
	case SHIM_AFTER_SNAPSHOT:
		break;
	}
}

/* Sending snapshots
 *
 * The core starts a transfer again whenever the follower rejects a heartbeat,
 * which it does until the snapshot has arrived. It also labels a newer snapshot
 * with the term of the one that it expected. The core therefore gets an empty
 * placeholder, and the shim reads the snapshot once it knows the receiver. */

static int
io_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *req, raft_io_snapshot_get_cb cb)
{
	struct raft_snapshot *placeholder = raft_calloc(1, sizeof(*placeholder));

	placeholder->index = libraft_log(shim_core(io->impl))->snapshot.last_index;
	placeholder->bufs = raft_calloc(1, sizeof(placeholder->bufs[0]));
	placeholder->n_bufs = 1;
	cb(req, placeholder, 0);
	return 0;
}

static void
transfer_end(struct raft_io_send *send, int status)
{
	struct snapshot_transfer *transfer = CONTAINER_OF(send, struct snapshot_transfer, send);
	struct snapshot_transfer **at = &transfer->shim->version->transfers;

	UNUSED(status);
	while (*at != transfer)
		at = &(*at)->next;
	*at = transfer->next;
	raft_configuration_close(&transfer->message.install_snapshot.conf);
	raft_free(transfer->message.install_snapshot.data.base);
	raft_free(transfer);
}

static void
on_snapshot_read(struct raft_io_snapshot_get *get, struct raft_snapshot *snapshot, int status)
{
	struct snapshot_transfer *transfer = CONTAINER_OF(get, struct snapshot_transfer, get);
	struct raft_install_snapshot *install = &transfer->message.install_snapshot;
	struct raft_shim *shim = transfer->shim;

	if (status == 0) {
		install->last_index = snapshot->index;
		install->last_term = snapshot->term;
		install->conf = snapshot->configuration;
		install->conf_index = snapshot->configuration_index;
		install->data = snapshot->bufs[0];
		raft_free(snapshot->bufs);
		raft_free(snapshot);
	}
	if (status != 0 || install->term != shim_core(shim)->current_term ||
	    shim->common.send(&shim->io, &transfer->send, &transfer->message, transfer_end) != 0)
		transfer_end(&transfer->send, status);
}

static void
transfer_start(struct raft_shim *shim, raft_id to, raft_term term)
{
	struct snapshot_transfer *transfer = shim->version->transfers;

	while (transfer != NULL && transfer->message.server_id != to)
		transfer = transfer->next;
	if (transfer != NULL && shim_rule_fires(shim, GUARD_ONE_TRANSFER))
		return;
	transfer = raft_malloc(sizeof(*transfer));
	*transfer = (struct snapshot_transfer){
		.next = shim->version->transfers,
		.shim = shim,
		.message = { .type = RAFT_INSTALL_SNAPSHOT,
		    .server_id = to,
		    .server_address = "",
		    .install_snapshot.term = term },
	};
	shim->version->transfers = transfer;
	if (shim->common.snapshot_get(&shim->io, &transfer->get, on_snapshot_read) != 0)
		transfer_end(&transfer->send, RAFT_IOERR);
}

static int
io_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *message,
    raft_io_send_cb cb)
{
	struct raft_shim *shim = io->impl;
	struct raft_message copy = *message;
	struct raft_append_entries_result *result = &copy.append_entries_result;
	int status = 0;

	/* The core leaves this field uninitialized when it rejects an old term. */
	if (copy.type == RAFT_APPEND_ENTRIES_RESULT && result->rejected != 0)
		result->last_log_index = MIN(raft_last_index(shim_core(shim)),
		    result->rejected - 1);
	if (copy.type == RAFT_INSTALL_SNAPSHOT) {
		transfer_start(shim, copy.server_id, copy.install_snapshot.term);
	} else {
		status = shim->common.send(io, req, &copy, cb);
		/* After a failure, the core would skip its other messages and
		 * not apply what it has just committed. */
		if (status == 0 || !shim_rule_fires(shim, GUARD_SEND_FAILURE))
			return status;
	}
	cb(req, status); /* only frees the message */
	return 0;
}

/* Taking snapshots */

/* Runs on a worker thread. */
static int
serialize(struct raft_io_async_work *work)
{
	struct raft_shim *shim = work->data;
	struct raft_snapshot *snapshot = &shim->version->local.snapshot;
	struct raft_fsm *fsm = shim_core(shim)->fsm;

	return fsm->snapshot_async(fsm, &snapshot->bufs, &snapshot->n_bufs);
}

static void
on_serialized(struct raft_io_async_work *work, int status)
{
	struct raft_shim *shim = work->data;
	struct shim_version *version = shim->version;

	if (status == 0 && !shim->dead)
		status = shim->common.snapshot_put(&shim->io, version->local.trailing,
		    version->local.req, &version->local.snapshot, version->local.cb);
	if (status != 0 && !shim->dead) /* the core skips this snapshot */
		version->local.cb(version->local.req, RAFT_CANCELED);
}

static int
io_snapshot_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct raft_shim *shim = io->impl;
	struct shim_version *version = shim->version;

	if (trailing == 0 || !version->serializes) /* 0 means an install */
		return shim->common.snapshot_put(io, trailing, req, snapshot, cb);
	version->local.work = (struct raft_io_async_work){ shim, serialize };
	version->local.trailing = trailing;
	version->local.req = req;
	version->local.snapshot = *snapshot;
	version->local.cb = cb;
	return shim->options.async_work(shim->backend, &version->local.work, on_serialized);
}

/* Storage */

static int
io_load(struct raft_io *io, raft_term *term, raft_id *voted_for, struct raft_snapshot **snapshot,
    raft_index *start_index, struct raft_entry *entries[], size_t *n_entries)
{
	struct raft_shim *shim = io->impl;
	struct raft *raft = shim_core(shim);
	int status = shim->common.load(io, term, voted_for, snapshot, start_index, entries,
	    n_entries);

	if (status != 0)
		return status;
	/* The core would call snapshot_async on the loop. */
	shim->version->serializes = raft->fsm->version >= 3;
	raft->fsm->version = MIN(raft->fsm->version, 2);
	/* Regent's messages do not carry the free disk space. */
	raft_set_capacity_threshold(raft, 0);
	return 0;
}

static int
io_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
	struct raft_shim *shim = io->impl;

	reload_configuration(shim);
	return shim->common.start(io, msecs, tick, recv);
}

void
shim_version_init(struct raft_shim *shim)
{
	shim->version = mem_zalloc(sizeof(*shim->version));
	shim->io.load = io_load;
	shim->io.start = io_start;
	shim->io.send = io_send;
	shim->io.snapshot_put = io_snapshot_put;
	shim->io.snapshot_get = io_snapshot_get;
}

void
shim_version_fini(struct raft_shim *shim)
{
	vec_fini(&shim->version->acks);
	mem_free(shim->version);
}
