/* Raft node: wires together storage, the I/O shim, libraft, the state machine
 * and peers, and batches proposals. The consensus algorithm itself, including
 * leader election with pre-vote and log replication, is libraft's.
 *
 * Invariants:
 * 1. libraft is never reentered. It is called from step(), which runs before
 *    and after the loop polls, and from the shim's entry points.
 * 2. One proposal (a batch of commands or a barrier) is in flight at a time.
 *    Its commands complete when it is applied or leadership is lost.
 * 3. The owner sees this member as leader only after the term's no-op, and thus
 *    every earlier entry, is applied. */
#include "storage/raft/cluster.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/limit_events.h"
#include "storage/raft/codec.h"
#include "storage/raft/internal.h"

enum {
	ELECTION_TIMEOUT_MS = 1000,
	HEARTBEAT_MS = 100,
	SNAPSHOT_ENTRIES = 8192,
	SNAPSHOT_TRAILING = 1024,
	SNAPSHOT_BYTES = 32 << 20,
	INSTALL_TIMEOUT_MS = 30000,
	BACKLOG_MAX = 64 << 20, /* bytes of entries that wait for the log, or for the store */
	BATCH_COMMANDS_MAX = 1024, /* commands per entry */
};

void
cluster_die(const char *reason, void *data)
{
	struct cluster *cluster = data;

	cluster->ops->die(reason, cluster->data);
}

/* Roles */

static enum cluster_role
current_role(const struct cluster *cluster)
{
	switch (raft_state((struct raft *)&cluster->raft)) {
	case RAFT_LEADER:
		return cluster->ready_term == cluster->raft.current_term ? CLUSTER_LEADER :
									   CLUSTER_CANDIDATE;
	case RAFT_CANDIDATE:
		return CLUSTER_CANDIDATE;
	default:
		return CLUSTER_FOLLOWER;
	}
}

bool
cluster_is_leader(const struct cluster *cluster)
{
	return current_role(cluster) == CLUSTER_LEADER;
}

uint64_t
cluster_leader(const struct cluster *cluster)
{
	const char *address;
	raft_id id = 0;

	if (raft_state((struct raft *)&cluster->raft) == RAFT_LEADER)
		return cluster_is_leader(cluster) ? cluster->raft.id : 0;
	raft_leader((struct raft *)&cluster->raft, &id, &address);
	return id;
}

uint64_t
cluster_term(const struct cluster *cluster)
{
	return cluster->raft.current_term;
}

int64_t
cluster_leader_contact_ms(const struct cluster *cluster)
{
	if (cluster_is_leader(cluster))
		return 0;
	if (cluster->leader_seen_ms == 0)
		return -1;
	return (int64_t)(uv_now(cluster->loop) - cluster->leader_seen_ms);
}

int64_t
cluster_staleness_ms(struct cluster *cluster)
{
	peer_monitor_update_staleness(cluster);
	return cluster->age.current_ms == 0 ?
	    -1 :
	    (int64_t)(uv_now(cluster->loop) - cluster->age.current_ms);
}

static void
report_role(struct cluster *cluster)
{
	enum cluster_role role = current_role(cluster);
	uint64_t term = cluster_term(cluster);
	uint64_t leader = cluster_leader(cluster);

	if (role == cluster->reported.role && term == cluster->reported.term &&
	    leader == cluster->reported.leader)
		return;
	cluster->reported.role = role;
	cluster->reported.term = term;
	cluster->reported.leader = leader;
	cluster->ops->on_role(role, term, leader, cluster->data);
	if (leader == 0 || leader == cluster->last_leader)
		return;
	/* A leader that froze has been silent for about an election timeout, and keeps its
	 * connections open. One that has handed over still responds. */
	peers_expire_if_silent(cluster->peers, cluster->last_leader,
	    cluster->options.election_timeout_ms / 2);
	cluster->last_leader = leader;
}

struct ready { /* tracks the no-op through the apply queue */
	struct cluster *cluster;
	uint64_t term;
};

static void
on_ready(void *data)
{
	struct ready *ready = data;

	ready->cluster->ready_term = ready->term;
	mem_free(ready);
}

static void
on_noop(raft_term term, raft_index index, void *data)
{
	struct cluster *cluster = data;
	struct ready *ready = mem_alloc(sizeof(*ready));

	UNUSED(index);
	*ready = (struct ready){ cluster, term };
	applier_after_queued(cluster->applier, on_ready, ready);
}

/* Proposals */

static void
commands_end(struct command *command, enum err e, struct cluster_results *results)
{
	for (size_t i = 0; command != NULL; i++) {
		struct command *next = command->next;

		command->done(e, results, i, command->data);
		mem_free(command);
		command = next;
	}
}

/* Completes the in-flight proposal. It is cleared first, because callbacks may
 * propose again. */
static void
proposal_end(struct cluster *cluster, enum err e, struct cluster_results *results)
{
	struct inflight_entry proposal = cluster->inflight;

	cluster->inflight = (struct inflight_entry){ .active = false };
	cluster->expected = proposal.n_commands + cluster->n_queued;
	commands_end(proposal.commands, e, results);
	/* A read has no side effects, so it is always safe to retry. */
	reads_end(proposal.reads, e == OK ? OK : ERR_NOTLEADER, 0);
}

static void
on_proposal_failed(void *data)
{
	struct cluster *cluster = data;

	if (cluster->inflight.active && !cluster->inflight.committed)
		proposal_end(cluster, ERR_TIMEOUT, NULL);
}

static void
on_barrier_applied(void *data)
{
	struct cluster *cluster = data;

	if (cluster->inflight.active && cluster->inflight.commands == NULL)
		proposal_end(cluster, OK, NULL);
}

/* Runs inside the shim, so it only records the result and queues work. */
static void
on_proposed(enum err e, raft_index index, void *data)
{
	struct cluster *cluster = data;
	struct inflight_entry *proposal = &cluster->inflight;

	assert(proposal->active);
	if (e != OK) {
		/* Apply the entries committed earlier first. */
		applier_after_queued(cluster->applier, on_proposal_failed, cluster);
		return;
	}
	proposal->committed = true;
	proposal->index = index;
	if (proposal->commands == NULL)
		applier_after_queued(cluster->applier, on_barrier_applied, cluster);
}

static void
record_digest(struct cluster *cluster, uint64_t index, const struct cluster_results *results)
{
	uint64_t digest;

	if (cluster->ops->digest == NULL)
		return;
	digest = cluster->ops->digest(results, &index, cluster->data);
	if (results == NULL)
		hash_check_restored(&cluster->hash_check, index, digest);
	else
		hash_check_applied(&cluster->hash_check, index, digest);
}

static void
on_applied(uint64_t index, uint64_t term, struct cluster_results *results, void *data)
{
	struct cluster *cluster = data;
	struct inflight_entry *proposal = &cluster->inflight;

	cluster->applied = index;
	cluster->busy = true;
	record_digest(cluster, index, results);
	if (proposal->active && proposal->committed && proposal->commands != NULL &&
	    proposal->index == index)
		proposal_end(cluster, OK, results);
	cluster->ops->on_applied(index, term, results, cluster->data);
}

static void
on_idle(void *data)
{
	struct cluster *cluster = data;

	cluster->busy = false;
}

static void
on_restored(uint64_t index, void *data)
{
	struct cluster *cluster = data;

	cluster->applied = index;
	if (cluster->ops->on_restored != NULL)
		cluster->ops->on_restored(index, cluster->data);
	record_digest(cluster, index, NULL);
}

/* Dequeues the first `n` commands. */
static struct command *
dequeue_commands(struct cluster *cluster, size_t n)
{
	struct command *first = cluster->queue, **at = &cluster->queue;

	for (size_t i = 0; i < n; i++) {
		cluster->n_queued--;
		cluster->queued_bytes -= (*at)->len;
		at = &(*at)->next;
	}
	cluster->queue = *at;
	*at = NULL;
	if (cluster->queue == NULL)
		cluster->queue_last = &cluster->queue;
	return first;
}

/* Encodes the next entry and returns its number of commands. */
static size_t
make_entry(struct cluster *cluster)
{
	struct cluster_command commands[BATCH_COMMANDS_MAX];
	const struct command *command = cluster->queue;
	size_t n = 0, taken;

	for (; command != NULL && n < BATCH_COMMANDS_MAX; n++) {
		commands[n] = (struct cluster_command){ command->bytes, command->len };
		command = command->next;
	}
	buf_clear(&cluster->entry);
	taken = cluster->ops->make_entry(commands, n, &cluster->entry, cluster->data);
	assert(taken >= 1 && taken <= n);
	while (cluster->entry.len % 8 != 0)
		buf_add_byte(&cluster->entry, 0);
	assert(cluster->entry.len > 0 && cluster->entry.len <= CLUSTER_ENTRY_MAX);
	return taken;
}

static void
propose_next(struct cluster *cluster)
{
	struct inflight_entry *proposal = &cluster->inflight;
	void *bytes;
	size_t n;
	enum err e;

	*proposal = (struct inflight_entry){ .active = true, .reads = cluster->reads };
	cluster->reads = NULL;
	if (cluster->queue == NULL) {
		e = shim_barrier(cluster->shim, on_proposed, cluster);
	} else {
		n = make_entry(cluster);
		proposal->commands = dequeue_commands(cluster, n);
		proposal->n_commands = n;
		bytes = raft_malloc(cluster->entry.len);
		memcpy(bytes, cluster->entry.data, cluster->entry.len);
		e = shim_propose(cluster->shim, bytes, cluster->entry.len, on_proposed, cluster);
	}
	if (e != OK)
		proposal_end(cluster, ERR_NOTLEADER, NULL);
}

static void
fail_waiting(struct cluster *cluster)
{
	struct command *commands = dequeue_commands(cluster, cluster->n_queued);
	struct read *reads = cluster->reads, *index_reads = cluster->read_index.reads;

	cluster->reads = cluster->read_index.reads = NULL;
	cluster->read_index.n = 0;
	commands_end(commands, ERR_NOTLEADER, NULL);
	reads_end(reads, ERR_NOTLEADER, 0);
	reads_end(index_reads, ERR_NOTLEADER, 0);
}

/* Returns true if the next batch should be proposed. Clients often send again
 * right after a response, so waiting briefly for the previous batch size saves
 * most of them a round trip. */
static bool
batch_is_ready(const struct cluster *cluster)
{
	return !cluster->busy || cluster->queue == NULL || cluster->n_queued >= cluster->expected;
}

/* Does the pending work between calls into libraft. */
static void
step(struct cluster *cluster)
{
	if (!cluster->started || shim_is_dead(cluster->shim))
		return;
	if (raft_state(&cluster->raft) == RAFT_UNAVAILABLE) {
		cluster_die(raft_errmsg(&cluster->raft)[0] == 0 ? "libraft became unavailable" :
								  raft_errmsg(&cluster->raft),
		    cluster);
		return;
	}
	if (cluster->queue == NULL)
		commit_notify_flush(&cluster->commit_notifier, &cluster->raft,
		    &cluster->backend.io); /* otherwise the next entry carries the index */
	peers_run_callbacks(cluster->peers);
	membership_step(cluster);
	if (raft_state(&cluster->raft) == RAFT_LEADER)
		cluster->leader_seen_ms = uv_now(cluster->loop);
	if (cluster->rejoin.phase != REJOIN_DONE)
		peer_monitor_step_rejoin(cluster);
	/* A candidate may soon be the leader, so only followers apply lazily. */
	applier_set_lazy(cluster->applier, raft_state(&cluster->raft) == RAFT_FOLLOWER);
	report_role(cluster);
	if (cluster_is_leader(cluster))
		read_index_start(cluster);
	else
		fail_waiting(cluster);
	/* In an idle cluster, a barrier is the entry that starts a requested snapshot. */
	if ((cluster->queue != NULL || cluster->reads != NULL || cluster->fsm.snapshot_requested) &&
	    !cluster->inflight.active && !cluster->quiescing && batch_is_ready(cluster) &&
	    shim_can_propose(cluster->shim))
		propose_next(cluster);
	peers_run_callbacks(cluster->peers);
}

static void
on_prepare(uv_prepare_t *prepare)
{
	step(prepare->data);
}

static void
on_check(uv_check_t *check)
{
	step(check->data);
}

enum err
cluster_propose(struct cluster *cluster, const void *bytes, size_t len, cluster_done_fn *done,
    void *data)
{
	struct command *command;

	if (!cluster_is_leader(cluster) || cluster->quiescing)
		return ERR_NOTLEADER;
	if (cluster->n_queued == CLUSTER_QUEUE_MAX ||
	    cluster->queued_bytes + len > CLUSTER_QUEUE_BYTES_MAX) {
		limit_reached(LIMIT_ID_PROPOSALS);
		return ERR_BUSY;
	}
	command = mem_alloc(sizeof(*command) + len);
	command->next = NULL;
	command->done = done;
	command->data = data;
	command->len = len;
	if (len != 0)
		memcpy(command->bytes, bytes, len);
	*cluster->queue_last = command;
	cluster->queue_last = &command->next;
	cluster->n_queued++;
	cluster->queued_bytes += len;
	return OK;
}

enum err
cluster_read(struct cluster *cluster, cluster_read_fn *done, void *data)
{
	struct read *read;

	if (!cluster_is_leader(cluster) || cluster->quiescing)
		return ERR_NOTLEADER;
	if (cluster->read_index.n == CLUSTER_READS_MAX)
		return ERR_BUSY;
	read = mem_alloc(sizeof(*read));
	*read = (struct read){ cluster->read_index.reads, done, data };
	cluster->read_index.reads = read;
	cluster->read_index.n++;
	return OK;
}

enum err
cluster_request(struct cluster *cluster, uint64_t to, const void *bytes, size_t len,
    unsigned timeout_ms, cluster_response_fn *done, void *data)
{
	return peers_request(cluster->peers, to, bytes, len, timeout_ms, done, data);
}

/* Network callbacks */

static int
on_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *message,
    raft_io_send_cb cb)
{
	struct cluster *cluster = CONTAINER_OF(io, struct cluster, backend.io);

	commit_notify_on_send(&cluster->commit_notifier, &cluster->raft, message);
	if (rejoin_snapshot_is_pending(cluster, message->server_id))
		return RAFT_NOCONNECTION;
	return peers_send(cluster->peers, req, message, cb);
}

static void
on_leader_contact(struct cluster *cluster, uint64_t committed)
{
	cluster->leader_seen_ms = uv_now(cluster->loop);
	peer_monitor_update_staleness(cluster);
	if (cluster->age.at_ms != 0)
		return; /* the previous commit index is not applied yet */
	cluster->age.index = committed;
	cluster->age.at_ms = cluster->leader_seen_ms;
}

static bool
has_full_backlog(const struct cluster *cluster)
{
	return log_store_backlog(cluster->backend.store) > BACKLOG_MAX ||
	    applier_backlog(cluster->applier) > BACKLOG_MAX;
}

static void
on_message(struct raft_message *message, void *data)
{
	struct cluster *cluster = data;
	const struct raft_append_entries *append = &message->append_entries;
	const struct raft_append_entries_result *result = &message->append_entries_result;

	if (message->type == RAFT_APPEND_ENTRIES) {
		if (append->term >= cluster->raft.current_term)
			on_leader_contact(cluster, append->leader_commit);
		/* Apply backpressure, so that a slow disk does not exhaust memory. */
		if (append->n_entries != 0 && has_full_backlog(cluster)) {
			limit_reached(LIMIT_ID_RAFT_BACKLOG);
			codec_free(message);
			return;
		}
	}
	if (message->type == RAFT_APPEND_ENTRIES_RESULT && result->rejected == 0 &&
	    raft_state(&cluster->raft) == RAFT_LEADER &&
	    result->term == cluster->raft.current_term) {
		/* A member may legitimately lose uncommitted entries. */
		cluster->acked.dirty |= member_record_acked(&cluster->member, message->server_id,
		    MIN(result->last_log_index, cluster->raft.commit_index));
		lag_record_stored(cluster, message->server_id, result->last_log_index);
	}
	commit_notify_on_receive(&cluster->commit_notifier, &cluster->raft, message);
	shim_receive(cluster->shim, message);
}

static void
on_request(uint64_t from, const unsigned char *bytes, size_t len, struct cluster_reply *reply,
    void *data)
{
	struct cluster *cluster = data;

	if (!read_index_respond(cluster, bytes, len, reply))
		cluster->ops->on_request(from, bytes, len, reply, cluster->data);
}

static void
on_log(enum log_level level, const char *text, void *data)
{
	struct cluster *cluster = data;

	cluster->ops->on_log(level, text, cluster->data);
}

static void
on_watchdog(void *data)
{
	struct cluster *cluster = data;

	peer_monitor_save_acked(cluster);
	peer_monitor_update_staleness(cluster);
	membership_poll(cluster);
	lag_tick(cluster);
	/* The last proposal of a former leader would wait for the applier. Its clients are better
	 * served by the new leader, which also knows the result if the entry was committed. */
	if (cluster->inflight.active && raft_state(&cluster->raft) != RAFT_LEADER &&
	    lag_is_stalled(cluster))
		proposal_end(cluster, ERR_TIMEOUT, NULL);
}

/* Startup */

static enum err
load_identity(const struct cluster_options *options, struct member *member, struct diag *diag)
{
	enum err e = member_load(member, options->dir, diag);
	char raft_dir[600];

	snprintf(raft_dir, sizeof(raft_dir), "%s/raft", options->dir);
	if (e == OK)
		e = log_db_check_format(raft_dir, diag);
	if (e != OK)
		return e;
	if (member->id != options->id)
		return err_set(diag, ERR_REFUSED,
		    "%s belongs to member %" PRIu64 ", not to member %" PRIu64, options->dir,
		    member->id, options->id);
	if (member->phase == MEMBER_REMOVED)
		return err_set(diag, ERR_REFUSED,
		    "member %" PRIu64
		    " was removed from its cluster. To add it again, run `regentd join` and "
		    "`regent cluster member add`",
		    member->id);
	if (member->phase == MEMBER_DIVERGED && !cluster_must_rejoin(options->dir))
		return err_set(diag, ERR_REFUSED,
		    "the state of member %" PRIu64
		    " has diverged twice within an hour. Install the version that the others "
		    "run, and check this machine's disk and memory. " MEMBER_REJOIN_HINT,
		    member->id);
	return OK;
}

static enum err
check_identity(struct cluster *cluster, struct diag *diag)
{
	const struct cluster_options *options = &cluster->options;
	struct member *member = &cluster->member;
	enum err e = load_identity(options, member, diag);

	if (e != OK)
		return e;
	if (member->phase == MEMBER_JOINING) {
		cluster->rejoin.phase = REJOIN_CATCHING_UP;
		cluster->was_joining = true;
	} else if (member->phase != MEMBER_HEALTHY) {
		cluster->rejoin.phase = REJOIN_AWAIT_TERMS;
		cluster->rejoin.is_new = !cluster_has_previous_data(options->dir);
		cluster_log(cluster, LOG_INFO,
		    "this member is resynchronizing and will not vote until it has caught up");
	}
	return member_start(member, diag);
}

/* Returns the index that the store has applied or has queued. */
static raft_index
applied(void *data)
{
	const struct cluster *cluster = data;

	return MAX(cluster->fsm.applied, cluster->fsm.queued);
}

/* Loads the log and starts libraft. */
static enum err
start_raft(struct cluster *cluster, struct diag *diag)
{
	const struct cluster_options *options = &cluster->options;
	struct shim_options shim_options = {
		.lost = cluster_require_resync,
		.applied = applied,
		.on_noop = on_noop,
		.async_work = backend_async_work,
		.store_vote = log_store_vote,
		.rejoin = &cluster->rejoin,
		.is_recovering = cluster->member.recovery_pending,
		.data = cluster,
	};
	struct raft *raft = &cluster->raft;
	int status;

	cluster->backend.io.send = on_send;
	cluster->shim = shim_new(&cluster->backend.io, &shim_options);
	cluster->fsm.shim = cluster->shim;
	status = raft_init(raft, shim_io(cluster->shim), &cluster->fsm.raft_fsm, options->id,
	    cluster->address);
	if (status == 0) {
		raft_set_election_timeout(raft, options->election_timeout_ms);
		raft_set_heartbeat_timeout(raft, options->heartbeat_ms);
		raft_set_install_snapshot_timeout(raft, INSTALL_TIMEOUT_MS);
		raft_set_snapshot_threshold(raft, options->snapshot_entries);
		raft_set_snapshot_trailing(raft, options->snapshot_trailing);
		raft_set_pre_vote(raft, true);
		status = shim_start(cluster->shim);
	}
	if (status != 0)
		return err_set(diag, ERR_CORRUPT,
		    "libraft cannot start from the log in %s: %s: %s. " MEMBER_REJOIN_HINT,
		    cluster->raft_dir, raft_strerror(status), raft_errmsg(raft));
	if (raft_last_index(raft) < options->applied_index)
		return err_set(diag, ERR_CORRUPT,
		    "the log in %s ends at entry %llu, but entry %" PRIu64
		    " was applied: the disk lost entries. " MEMBER_REJOIN_HINT,
		    cluster->raft_dir, raft_last_index(raft), options->applied_index);
	return OK;
}

void
cluster_find_address(const struct cluster *cluster, uint64_t id, const char *fallback,
    char out[NET_ADDRESS_TEXT_MAX])
{
	for (size_t i = 0; i < cluster->options.n_peers; i++)
		if (cluster->options.peers[i].id == id)
			fallback = cluster->options.peers[i].address;
	snprintf(out, NET_ADDRESS_TEXT_MAX, "%s", fallback);
}

/* Adds the members of the last committed configuration to the `n` in `members`, and returns their
 * new number. */
static size_t
add_saved_members(const struct cluster *cluster, struct cluster_peer members[], size_t n)
{
	struct cluster_peer group[CLUSTER_MEMBERS_MAX];
	size_t n_group = member_load_group(cluster->member.dir, group);

	for (size_t i = 0, k; i < n_group && n < CLUSTER_MEMBERS_MAX; i++) {
		for (k = 0; k < n && members[k].id != group[i].id; k++)
			;
		if (k < n)
			continue;
		members[n].id = group[i].id;
		cluster_find_address(cluster, group[i].id, group[i].address, members[n++].address);
	}
	return n;
}

/* Gets the members from the log, or from the options if the log has no
 * configuration yet. */
static enum err
known_members(const struct cluster *cluster, struct cluster_peer out[CLUSTER_MEMBERS_MAX],
    size_t *ret_n, struct diag *diag)
{
	const struct raft_configuration *conf = &cluster->raft.configuration;
	const struct cluster_options *options = &cluster->options;

	/* The partial log of a rejoining member may name members that are long gone. */
	if (cluster->rejoin.phase == REJOIN_AWAIT_TERMS &&
	    (*ret_n = add_saved_members(cluster, out, 0)) != 0)
		return OK;
	*ret_n = conf->n != 0 ? conf->n : options->n_peers;
	if (*ret_n > CLUSTER_MEMBERS_MAX)
		return err_set(diag, ERR_LIMIT, "more than %d members", CLUSTER_MEMBERS_MAX);
	if (conf->n == 0)
		memcpy(out, options->peers, *ret_n * sizeof(out[0]));
	for (unsigned i = 0; i < conf->n; i++) {
		out[i].id = conf->servers[i].id;
		cluster_find_address(cluster, out[i].id, conf->servers[i].address, out[i].address);
	}
	/* The log may end in a removal that never commits. If that member is the leader by now,
	 * only a connection to it can truncate the entry. */
	if (conf->n != 0 && cluster->raft.configuration_uncommitted_index != 0)
		*ret_n = add_saved_members(cluster, out, conf->n);
	return OK;
}

/* A member with a DNS name listens on all interfaces by default, because the name may
 * not resolve yet, or may belong to a load balancer. */
static enum err
get_listen_address(const char *listen, const char *advertised, struct net_address *ret_address,
    struct diag *diag)
{
	enum err e;

	if (listen != NULL)
		return net_address_parse(listen, ret_address, diag);
	e = net_address_parse_remote(advertised, ret_address, diag);
	if (e != OK || !ret_address->is_name)
		return e;
	return net_address_parse(strrchr(advertised, ':'), ret_address, diag);
}

enum err
cluster_check_options(const struct cluster_options *options, const char *name,
    struct net_address *ret_listen, struct diag *diag)
{
	const struct net_listener_config listener = { .stream.pki = options->pki };
	const char *advertised = "";
	struct net_address address;
	struct member member;
	enum err e = cluster_check_peers(options->id, name, options->peers, options->n_peers, diag);

	for (size_t i = 0; e == OK && i < options->n_peers; i++)
		if (options->peers[i].id == options->id)
			advertised = options->peers[i].address;
		else
			e = peers_parse_address(options->pki, options->peers[i].id,
			    options->peers[i].address, &address, diag);
	if (e == OK && options->dir != NULL && cluster_is_initialized(options->dir))
		e = load_identity(options, &member, diag);
	if (e == OK)
		e = get_listen_address(options->listen, advertised, ret_listen, diag);
	return e == OK ? net_listen_check(ret_listen, &listener, diag) : e;
}

static enum err
start_peers(struct cluster *cluster, struct diag *diag)
{
	static const struct peers_events events = {
		.on_message = on_message,
		.on_request = on_request,
		.on_log = on_log,
		.get_status = peer_monitor_get_status,
		.leads_non_voter = peer_monitor_leads_non_voter,
		.on_status = peer_monitor_on_status,
		.on_lost = cluster_require_resync,
		.outranks = peer_monitor_outranks,
		.on_diverged = cluster_on_diverged,
		.on_removed = membership_on_removed,
	};
	struct cluster_peer others[CLUSTER_MEMBERS_MAX];
	struct net_address listen;
	size_t n = 0;
	enum err e = known_members(cluster, others, &n, diag);

	if (e != OK)
		return e;
	cluster_find_address(cluster, cluster->raft.id, "", cluster->address);
	for (size_t i = 0; i < n; i++) {
		if (others[i].id != cluster->raft.id)
			continue;
		memcpy(cluster->address, others[i].address, sizeof(cluster->address));
		others[i] = others[--n];
	}
	memcpy(cluster->member.address, cluster->address, sizeof(cluster->member.address));
	e = get_listen_address(cluster->options.listen, cluster->address, &listen, diag);
	if (e != OK)
		return e;
	return peers_new(cluster->loop, &cluster->member, cluster->member_writer, &listen,
	    cluster->options.pki, others, n, &events, cluster, &cluster->peers, diag);
}

static void
set_options(struct cluster *cluster, const struct cluster_options *options)
{
	struct cluster_options *set = &cluster->options;

	*set = *options;
	if (set->election_timeout_ms == 0)
		set->election_timeout_ms = ELECTION_TIMEOUT_MS;
	if (set->heartbeat_ms == 0)
		set->heartbeat_ms = HEARTBEAT_MS;
	if (set->snapshot_entries == 0)
		set->snapshot_entries = SNAPSHOT_ENTRIES;
	if (set->snapshot_trailing == 0)
		set->snapshot_trailing = MIN(SNAPSHOT_TRAILING, set->snapshot_entries / 2);
	if (set->snapshot_bytes == 0)
		set->snapshot_bytes = SNAPSHOT_BYTES;
}

static void
set_fsm(struct cluster *cluster)
{
	struct fsm *fsm = &cluster->fsm;

	fsm_init(fsm);
	fsm->raft = &cluster->raft;
	fsm->applier = cluster->applier;
	fsm->ops = cluster->ops;
	fsm->owner = cluster->data;
	fsm->applied = cluster->options.applied_index;
	fsm->snapshot_entries = cluster->options.snapshot_entries;
	fsm->snapshot_trailing = cluster->options.snapshot_trailing;
	fsm->snapshot_bytes = cluster->options.snapshot_bytes;
}

enum err
cluster_start(uv_loop_t *loop, const struct cluster_options *options, const struct cluster_ops *ops,
    void *data, struct cluster **ret_cluster, struct diag *diag)
{
	static const struct applier_events events = {
		.on_applied = on_applied,
		.on_idle = on_idle,
		.on_restored = on_restored,
	};
	struct cluster *cluster = mem_zalloc(sizeof(*cluster));
	enum err e;

	shim_heap_install();
	cluster->loop = loop;
	cluster->ops = ops;
	cluster->data = data;
	cluster->queue_last = &cluster->queue;
	cluster->applied = options->applied_index;
	set_options(cluster, options);
	snprintf(cluster->raft_dir, sizeof(cluster->raft_dir), "%s/raft", options->dir);
	e = check_identity(cluster, diag);
	if (e == OK)
		e = backend_open(cluster, diag);
	if (e != OK) {
		member_fini(&cluster->member);
		mem_free(cluster);
		return e;
	}
	cluster->member_writer = member_writer_new(loop, &cluster->member, peer_monitor_on_written,
	    cluster);
	cluster->applier = applier_new(loop, ops, data, &events, cluster);
	set_fsm(cluster);
	e = start_raft(cluster, diag);
	if (e == OK && cluster->member.recovery_pending)
		membership_force_sole_voter(cluster);
	if (e == OK)
		e = start_peers(cluster, diag);
	if (e != OK)
		return e; /* libraft still references the cluster */
	uv_prepare_init(loop, &cluster->prepare);
	uv_check_init(loop, &cluster->check);
	cluster->prepare.data = cluster->check.data = cluster;
	uv_prepare_start(&cluster->prepare, on_prepare);
	uv_check_start(&cluster->check, on_check);
	cluster->watchdog = net_timer_new(loop, on_watchdog, cluster);
	net_timer_start(cluster->watchdog, WATCHDOG_MS, WATCHDOG_MS);
	record_digest(cluster, cluster->applied, NULL);
	cluster->started = true;
	*ret_cluster = cluster;
	return OK;
}

static void
on_applier_stopped(void *data)
{
	struct cluster *cluster = data;

	/* The entry may be in the log, but is not known to be committed. */
	if (cluster->inflight.active)
		proposal_end(cluster, ERR_TIMEOUT, NULL);
	cluster->on_quiesced(cluster->quiesced_data);
}

void
cluster_quiesce(struct cluster *cluster, net_fn *on_quiesced, void *data)
{
	assert(!cluster->quiescing);
	cluster->quiescing = true;
	cluster->on_quiesced = on_quiesced;
	cluster->quiesced_data = data;
	fail_waiting(cluster);
	/* Stop the shim, so that nothing is queued after the apply thread's
	 * stop job. */
	shim_stop(cluster->shim);
	net_timer_stop(cluster->watchdog);
	peers_close(cluster->peers);
	applier_stop(cluster->applier, on_applier_stopped, cluster);
}

void
cluster_status(const struct cluster *cluster, struct cluster_status *ret_status)
{
	struct cluster_status *status = ret_status;
	struct cluster_member *self = &status->members[0];

	memset(status, 0, sizeof(*status));
	status->role = current_role(cluster);
	status->is_elected = cluster->raft.state == RAFT_LEADER;
	status->id = cluster->raft.id;
	status->leader_id = cluster_leader(cluster);
	status->term = cluster_term(cluster);
	status->last_index = raft_last_index((struct raft *)&cluster->raft);
	status->commit_index = cluster->raft.commit_index;
	status->queued_index = cluster->fsm.queued;
	status->applied_index = cluster->applied;
	memcpy(status->cluster_id, cluster->member.cluster_id, CLUSTER_ID_SIZE);
	status->n_queued = cluster->n_queued;
	*self = (struct cluster_member){ .id = status->id,
		.connected = true,
		.role = status->role,
		.term = status->term,
		.applied_index = status->applied_index };
	memcpy(self->address, cluster->address, sizeof(self->address));
	self->last_index = status->last_index;
	self->rejoining = cluster_is_rejoining(cluster);
	peers_status(cluster->peers, status->members + 1, &status->n_members);
	status->n_members++;
	membership_status(cluster, status);
	lag_status(cluster, status);
	for (size_t i = 1; i < status->n_members; i++) {
		struct cluster_member *member = &status->members[i];
		const struct hash_check_peer *other = hash_check_get(&cluster->hash_check,
		    member->id);

		if (other == NULL)
			continue;
		member->differs_at = other->differs_at;
		member->clock_ms = other->clock_ns / NS_PER_MS;
	}
}
