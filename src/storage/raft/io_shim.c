/* I/O shim around libraft's struct raft_io that enforces Raft's safety
 * properties.
 *
 * libraft is correct as long as it never meets certain situations. Each rule in
 * io_shim_rules.def prevents one by dropping an incoming message, correcting an
 * outgoing one or ending the process. Invariants:
 *
 * 1. A leader commits only at or after its own term's no-op (Raft paper,
 *    section 5.4.2). Acknowledgments are voided until the no-op is durable.
 * 2. A follower acknowledges only entries that are durable and proven to match
 *    that term's leader (Log Matching, section 5.3).
 * 3. The whole log of a candidate is durable. Only followers and leaders write,
 *    and a follower does not campaign during a write or an install.
 * 4. The shim never reenters the core. It calls it only after a message, tick
 *    or write completion has returned.
 *
 * Patching the backend's methods in place was rejected, because it needs a map
 * from raft_io to shim. */
#include "storage/raft/io_shim.h"

#include <assert.h>
#include <string.h>

#include "storage/raft/io_shim_internal.h"

/* Wrappers that intercept the completion of the core's requests. They are
 * allocated on libraft's heap. */
struct shim_append {
	struct raft_io_append req;
	struct raft_io_append *core_req;
	raft_io_append_cb cb;
	struct raft_shim *shim;
};

struct shim_put {
	struct raft_io_snapshot_put req;
	struct raft_io_snapshot_put *core_req;
	raft_io_snapshot_put_cb cb;
	struct raft_shim *shim;
};

struct shim_get {
	struct raft_io_snapshot_get req;
	struct raft_io_snapshot_get *core_req;
	raft_io_snapshot_get_cb cb;
	struct raft_shim *shim;
};

/* A failed send of an AppendEntries result. It is reported later, because a
 * synchronous failure makes the core free the entries twice. */
struct shim_unsent {
	struct shim_unsent *next;
	struct raft_io_send *req;
	raft_io_send_cb cb;
};

/* An entry that this member proposed: a command, barrier or no-op. */
struct shim_request {
	union {
		struct raft_apply apply;
		struct raft_barrier barrier;
	};
	struct shim_request *next;
	raft_term term;
	raft_index index;
	shim_proposed_fn *cb;
	void *data;
};

static bool
is_enabled(const struct raft_shim *shim, enum shim_rule rule)
{
	return !shim->options.off[rule];
}

bool
shim_rule_fires(struct raft_shim *shim, enum shim_rule rule)
{
	if (!is_enabled(shim, rule))
		return false;
	shim->hits[rule]++;
	return true;
}

void
shim_diverged(struct raft_shim *shim, const char *reason)
{
	shim->dead = true;
	shim->options.lost(reason, shim->options.data);
}

/* Stops and returns true if the store has applied the entry that the leader is
 * about to overwrite. */
static bool
was_applied(struct raft_shim *shim, raft_index index)
{
	if (shim->options.applied == NULL || index > shim->options.applied(shim->options.data) ||
	    !shim_rule_fires(shim, GUARD_APPLIED))
		return false;
	shim_diverged(shim, "this member applied entries that the others never committed");
	return true;
}

/* Requests */

/* Submits an entry, or a barrier if `bytes` is NULL. */
static enum err
request_start(struct raft_shim *shim, void *bytes, size_t len, shim_proposed_fn *cb, void *data)
{
	struct shim_request *request = raft_calloc(1, sizeof(*request));
	struct shim_request **last = &shim->requests;
	struct raft *raft = shim_core(shim);
	struct raft_buffer buffer = { bytes, len };
	int status;

	request->term = raft->current_term;
	request->index = raft_last_index(raft) + 1;
	request->cb = cb;
	request->data = data;
	status = bytes == NULL ? raft_barrier(raft, &request->barrier, NULL) :
				 raft_apply(raft, &request->apply, &buffer, 1, NULL);
	if (status == 0) {
		while (*last != NULL)
			last = &(*last)->next;
		*last = request;
		return OK;
	}
	raft_free(request);
	/* Only a leader that is transferring leadership refuses before taking
	 * the bytes. After any other failure, the core has them. */
	if (status == RAFT_NOTLEADER) {
		raft_free(bytes);
		return ERR_NOTLEADER;
	}
	return ERR_IO;
}

/* Completes the requests that the core has applied or given up. The shim polls,
 * because libraft 0.22 leaves it to its own file storage to run the callbacks. */
static void
end_requests(struct raft_shim *shim)
{
	const struct raft *raft = shim_core(shim);

	while (shim->requests != NULL) {
		struct shim_request *request = shim->requests;
		bool leads = !shim->dead && raft->state == RAFT_LEADER &&
		    raft->current_term == request->term;

		if (leads && raft->last_applied < request->index)
			return;
		shim->requests = request->next;
		if (!shim->dead)
			request->cb(leads ? OK : ERR_TIMEOUT, request->index, request->data);
		raft_free(request);
	}
}

static void
noop_done(enum err e, raft_index index, void *data)
{
	struct raft_shim *shim = data;

	shim->noop_applied = e == OK;
	if (e == OK && shim->options.on_noop != NULL)
		shim->options.on_noop(shim->noop_term, index, shim->options.data);
}

static void
end_unsent(struct raft_shim *shim)
{
	while (shim->unsent != NULL) {
		struct shim_unsent *unsent = shim->unsent;

		shim->unsent = unsent->next;
		if (!shim->dead && unsent->cb != NULL)
			unsent->cb(unsent->req, RAFT_NOCONNECTION);
		raft_free(unsent);
	}
}

static bool
is_rejoining(const struct raft_shim *shim)
{
	return shim->options.rejoin != NULL && shim->options.rejoin->phase != REJOIN_DONE &&
	    is_enabled(shim, GUARD_REJOIN);
}

/* Makes a rejoining member vote for its leader, if it has one. It may have voted in that term
 * before it lost its disk, and must not be able to vote a second time once it has caught up. */
static void
vote_for_leader(struct raft_shim *shim)
{
	struct raft *raft = shim_core(shim);

	if (!is_rejoining(shim) || raft->voted_for != 0)
		return;
	raft->voted_for = rejoin_leader(raft);
	MUST(shim_set_vote(&shim->io, raft->voted_for) == 0);
}

/* Stores the vote, reports completions, and appends the no-op if the core has become leader of a
 * new term. Called whenever the core returns. */
static void
after_core(struct raft_shim *shim)
{
	struct raft *raft = shim_core(shim);

	end_unsent(shim);
	if (shim->dead)
		return;
	vote_for_leader(shim);
	shim_vote_submit(shim);
	end_requests(shim);
	if (raft->state != RAFT_LEADER || shim->noop_term == raft->current_term)
		return;
	shim->noop_term = raft->current_term;
	shim->noop_index = 0;
	shim->noop_applied = false;
	if (!shim_rule_fires(shim, GUARD_NOOP)) {
		noop_done(OK, raft_last_index(raft), shim);
		return;
	}
	shim->noop_index = raft_last_index(raft) + 1;
	if (request_start(shim, NULL, 0, noop_done, shim) != OK)
		shim->noop_term = 0;
}

/* Incoming messages */

static void
message_drop(struct raft_message *message)
{
	struct raft_append_entries *append = &message->append_entries;
	void *batch = NULL;

	if (message->type == RAFT_INSTALL_SNAPSHOT) {
		raft_configuration_close(&message->install_snapshot.conf);
		raft_free(message->install_snapshot.data.base);
	} else if (message->type == RAFT_APPEND_ENTRIES) {
		for (unsigned i = 0; i < append->n_entries; i++) {
			if (append->entries[i].batch != batch)
				raft_free(append->entries[i].batch);
			batch = append->entries[i].batch;
		}
		raft_free(append->entries);
	}
}

/* Records that our log matches the leader's up to `index`, before the core acts
 * on the message. */
static void
record_match(struct raft_shim *shim, raft_term term, raft_id leader, raft_index index)
{
	if (shim->match_term != term || shim->match_leader != leader) {
		shim->match_term = term;
		shim->match_leader = leader;
		shim->match = 0;
	}
	shim->match = MAX(shim->match, index);
}

/* Frees the first `n` entries of the message. */
static void
entries_drop(struct raft_append_entries *append, unsigned n)
{
	struct raft_entry *entries = append->entries;

	for (unsigned i = 0; i < n; i++)
		if (i + 1 == append->n_entries || entries[i + 1].batch != entries[i].batch)
			raft_free(entries[i].batch);
	append->n_entries -= n;
	append->prev_log_index += n;
	if (append->n_entries != 0) /* `entries` may be NULL */
		memmove(entries, entries + n, append->n_entries * sizeof(*entries));
	else
		raft_free(entries);
	append->entries = append->n_entries == 0 ? NULL : entries;
}

/* Strips entries that this member's snapshot already covers, which are
 * committed. The core compares only with its log, so it would reject the
 * message forever or append the entries twice. Returns true if the message must
 * be dropped. */
static bool
skip_snapshot(struct raft_shim *shim, struct raft_append_entries *append)
{
	const struct raft *raft = shim_core(shim);
	raft_index last = libraft_log(raft)->snapshot.last_index;
	raft_term term = libraft_log(raft)->snapshot.last_term;
	raft_index n = last - append->prev_log_index;

	if (append->term < raft->current_term || append->prev_log_index >= last ||
	    shim_term_at(raft, append->prev_log_index) != 0 || libraft_is_installing(raft) ||
	    !shim_rule_fires(shim, GUARD_SKIP_SNAPSHOT))
		return false;
	if (n <= append->n_entries && append->entries[n - 1].term != term) {
		shim_diverged(shim, "the leader's log differs from this member's snapshot");
		return true;
	}
	entries_drop(append, (unsigned)MIN(n, append->n_entries));
	append->prev_log_index = last;
	append->prev_log_term = term;
	return false;
}

/* Returns true if the message would truncate the log during a write, and must be dropped. The
 * leader will send it again. The core identifies a write by its index and term, so it would
 * confuse two writes of an entry that is truncated and then restored. */
static bool
must_wait_to_truncate(struct raft_shim *shim, const struct raft_append_entries *append)
{
	const struct raft *raft = shim_core(shim);

	return shim->pending != 0 && append->term >= raft->current_term &&
	    shim_first_conflict(raft, append) > MAX(append->prev_log_index, raft->commit_index) &&
	    shim_rule_fires(shim, GUARD_CONFLICT_WAIT);
}

/* Records how far an AppendEntries proves that the logs match. */
static void
record_append_entries(struct raft_shim *shim, const struct raft_message *message)
{
	const struct raft_append_entries *append = &message->append_entries;
	const struct raft *raft = shim_core(shim);
	raft_index proven = 0;

	if (append->term < raft->current_term)
		return;
	if (append->prev_log_index == 0 ||
	    shim_term_at(raft, append->prev_log_index) == append->prev_log_term) {
		proven = append->prev_log_index;
		/* The core ignores entries during an install. */
		if (!libraft_is_installing(raft))
			proven += append->n_entries;
	}
	record_match(shim, append->term, message->server_id, proven);
}

/* Inspects InstallSnapshot. Returns true if it must be dropped. */
static bool
filter_install_snapshot(struct raft_shim *shim, const struct raft_message *message)
{
	const struct raft_install_snapshot *install = &message->install_snapshot;
	const struct raft *raft = shim_core(shim);
	raft_term local;

	if (install->term < raft->current_term)
		return false;
	if (libraft_is_writing_snapshot(raft) && shim_rule_fires(shim, GUARD_INSTALLING))
		return true; /* the leader will send it again */
	local = shim_term_at(raft, install->last_index);
	if (install->last_index > libraft_log(raft)->snapshot.last_index &&
	    local != install->last_term && was_applied(shim, install->last_index))
		return true;
	record_match(shim, install->term, message->server_id, install->last_index);
	return false;
}

/* Defers TimeoutNow until pending appends are durable. The leader sends it only
 * once, so it cannot be dropped. */
static bool
defer_timeout_now(struct raft_shim *shim, const struct raft_message *message)
{
	if (shim->pending == 0 || !shim_rule_fires(shim, GUARD_PENDING))
		return false;
	shim->timeout_now = *message;
	shim->timeout_now.server_address = "";
	shim->timeout_now_deferred = true;
	return true;
}

/* Lowers the match index of a follower that rejects entries to what it still has. The core
 * ignores acknowledgments below that index. For a follower that lost its disk, 0.22 would
 * never send entries again, and 0.15 would wait for its snapshot to time out. */
static void
forget_lost_entries(struct raft_shim *shim, const struct raft_message *message)
{
	const struct raft_append_entries_result *result = &message->append_entries_result;
	const struct raft *raft = shim_core(shim);
	raft_index last;

	if (raft->state != RAFT_LEADER || result->term != raft->current_term ||
	    result->rejected == 0)
		return;
	last = MIN(result->last_log_index, result->rejected - 1);
	for (unsigned i = 0; i < raft->configuration.n; i++) {
		struct raft_progress *progress = &raft->leader_state.progress[i];

		if (raft->configuration.servers[i].id == message->server_id &&
		    progress->match_index > last && shim_rule_fires(shim, GUARD_LOST_LOG))
			progress->match_index = last;
	}
}

/* Lets a result acknowledge nothing until this leader's no-op is durable. The core must still see
 * the result: without any, it would step down before a slow disk has stored the no-op. */
static void
void_early_result(struct raft_shim *shim, struct raft_append_entries_result *result)
{
	const struct raft *raft = shim_core(shim);
	bool has_stored_noop = shim->noop_term == raft->current_term &&
	    raft->last_stored >= shim->noop_index;

	if (raft->state == RAFT_LEADER && result->rejected == 0 && !has_stored_noop &&
	    shim_rule_fires(shim, GUARD_NOOP))
		result->last_log_index = 0;
}

/* Applies the rules for incoming messages. Returns true if the message must not
 * reach the core. */
static bool
filter_message(struct raft_shim *shim, struct raft_message *message)
{
	const struct raft *raft = shim_core(shim);

	if (shim->options.rejoin != NULL && rejoin_blocks_message(shim->options.rejoin, message) &&
	    shim_rule_fires(shim, GUARD_REJOIN))
		return true;
	if (message->type == RAFT_APPEND_ENTRIES &&
	    (skip_snapshot(shim, &message->append_entries) ||
		must_wait_to_truncate(shim, &message->append_entries)))
		return true;
	if (shim_version_filter(shim, message))
		return true;
	switch (message->type) {
	case RAFT_APPEND_ENTRIES:
		record_append_entries(shim, message);
		return false;
	case RAFT_INSTALL_SNAPSHOT:
		return filter_install_snapshot(shim, message);
	case RAFT_APPEND_ENTRIES_RESULT:
		forget_lost_entries(shim, message);
		void_early_result(shim, &message->append_entries_result);
		return false;
	case RAFT_REQUEST_VOTE:
		return libraft_is_installing(raft) && shim_rule_fires(shim, GUARD_INSTALLING);
	case RAFT_REQUEST_VOTE_RESULT:
		return false;
	case RAFT_TIMEOUT_NOW:
		return defer_timeout_now(shim, message) ||
		    (libraft_is_installing(raft) && shim_rule_fires(shim, GUARD_INSTALLING));
	default:
		return true;
	}
}

/* Returns true for a follower that never campaigns, but whose vote a candidate may need. A
 * candidate asks a learner only if it has the learner's promotion, and rejoin_blocks_message()
 * admits only a request that is safe to grant. */
static bool
is_passive_voter(const struct raft_shim *shim)
{
	const struct raft *raft = shim_core(shim);
	const struct raft_server *self = conf_find(&raft->configuration, raft->id);

	return raft->state == RAFT_FOLLOWER &&
	    (is_rejoining(shim) || (self != NULL && self->role == RAFT_STANDBY));
}

/* Lets the core decide on a vote by terms and logs alone (Raft dissertation, section 4.1). It would
 * refuse unless its own configuration makes it a voter, and while it remembers a leader, which only
 * a campaign makes it forget. A cluster of two would then never have a leader again. */
static void
vote_passively(struct raft_shim *shim, struct raft_message *message)
{
	struct raft *raft = shim_core(shim);
	struct raft_server self = { .id = raft->id, .address = raft->address, .role = RAFT_VOTER };
	struct raft_configuration actual = raft->configuration;

	message->request_vote.disrupt_leader = true;
	raft->configuration = (struct raft_configuration){ .servers = &self, .n = 1 };
	shim->recv(&shim->io, message);
	raft->configuration = actual;
}

static void
on_recv(struct raft_io *backend, struct raft_message *message)
{
	struct raft_shim *shim = backend->data;

	if (shim->dead || filter_message(shim, message)) {
		message_drop(message);
		return;
	}
	if (message->type == RAFT_REQUEST_VOTE && is_passive_voter(shim) &&
	    shim_rule_fires(shim, GUARD_PASSIVE_VOTE))
		vote_passively(shim, message);
	else
		shim->recv(&shim->io, message);
	shim_version_event(shim, SHIM_AFTER_MESSAGE);
	after_core(shim);
}

/* Returns true if the member must not become a candidate now. */
static bool
must_hold_election(const struct raft_shim *shim)
{
	const struct raft *raft = shim_core(shim);

	/* libraft 0.15 adopts a configuration when its write completes, and only as a follower. */
	if (raft->state == RAFT_FOLLOWER && shim->pending != 0 && is_enabled(shim, GUARD_PENDING))
		return true;
	if (raft->state != RAFT_LEADER && libraft_is_installing(raft) &&
	    is_enabled(shim, GUARD_INSTALLING))
		return true;
	return is_rejoining(shim);
}

/* Advances the core's `term`, with a vote for this member. */
static void
begin_own_term(struct raft_shim *shim, raft_term *term, raft_id *voted_for)
{
	*term += 1;
	*voted_for = shim_core(shim)->id;
	MUST(shim_set_term(&shim->io, *term) == 0);
	MUST(shim_set_vote(&shim->io, *voted_for) == 0);
}

/* Begins a term for a member that is about to elect itself. The core would lead in the old term
 * again. After a crash, it would then write other entries with the index and term of those that
 * only a learner has stored. */
static void
prepare_self_election(struct raft_shim *shim, raft_term *term, raft_id *voted_for)
{
	if (shim_rule_fires(shim, GUARD_SELF_ELECTION))
		begin_own_term(shim, term, voted_for);
}

/* Returns true if the next tick makes this member the leader without an election. */
static bool
is_self_election_due(struct raft_shim *shim)
{
	const struct raft *raft = shim_core(shim);

	return raft->state == RAFT_FOLLOWER && conf_is_sole_voter(&raft->configuration, raft->id) &&
	    shim->io.time(&shim->io) - raft->election_timer_start >=
	    raft->follower_state.randomized_election_timeout;
}

static void
on_tick(struct raft_io *backend)
{
	struct raft_shim *shim = backend->data;
	struct raft *raft = shim_core(shim);
	raft_time now = shim->io.time(&shim->io);

	if (shim->dead)
		return;
	if (must_hold_election(shim) || shim_vote_holds_timer(shim, now))
		raft->election_timer_start = now;
	else if (is_self_election_due(shim))
		prepare_self_election(shim, &raft->current_term, &raft->voted_for);
	shim_vote_before_tick(shim, now);
	shim_version_event(shim, SHIM_BEFORE_TICK);
	shim->tick(&shim->io);
	after_core(shim);
}

/* raft_io methods */

static int
io_init(struct raft_io *io, raft_id id, const char *address)
{
	UNUSED(io);
	UNUSED(id);
	UNUSED(address);
	return 0;
}

/* Only tests close the core, after they have completed its requests. */
static void
io_close(struct raft_io *io, raft_io_close_cb cb)
{
	if (cb != NULL)
		cb(io);
}

/* Returns true if the loaded log makes this member the leader as soon as the core starts. */
static bool
starts_as_sole_voter(const struct raft_shim *shim, const struct raft_snapshot *snapshot,
    const struct raft_entry entries[], size_t n)
{
	raft_id id = shim_core(shim)->id;
	struct raft_configuration conf;
	bool is_sole_voter;

	while (n > 0 && entries[n - 1].type != RAFT_CHANGE)
		n--;
	if (n == 0)
		return snapshot != NULL && conf_is_sole_voter(&snapshot->configuration, id);
	if (!conf_decode(entries[n - 1].buf.base, entries[n - 1].buf.len, &conf))
		return false;
	is_sole_voter = conf_is_sole_voter(&conf, id);
	raft_configuration_close(&conf);
	return is_sole_voter;
}

static int
io_load(struct raft_io *io, raft_term *term, raft_id *voted_for, struct raft_snapshot **snapshot,
    raft_index *start_index, struct raft_entry *entries[], size_t *n_entries)
{
	struct raft_shim *shim = io->impl;
	int status = shim->backend->load(shim->backend, term, voted_for, snapshot, start_index,
	    entries, n_entries);

	if (status != 0)
		return status;
	conf_save_snapshot(&shim->conf, *snapshot);
	shim_vote_load(shim, *term, *voted_for);
	if (shim->options.is_recovering)
		begin_own_term(shim, term, voted_for);
	if (!starts_as_sole_voter(shim, *snapshot, *entries, *n_entries))
		return 0;
	/* A partial log can end in a past configuration. The core does not elect itself under
	 * another id, and shim_start() restores the real one. */
	if (is_rejoining(shim))
		shim_core(shim)->id = ~shim_core(shim)->id;
	else
		prepare_self_election(shim, term, voted_for);
	return 0;
}

static int
io_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
	struct raft_shim *shim = io->impl;

	shim->tick = tick;
	shim->recv = recv;
	return shim->backend->start(shim->backend, msecs, on_tick, on_recv);
}

/* Passes a message to the backend, unless it must wait for the disk. */
static int
send_message(struct raft_shim *shim, struct raft_io_send *req, const struct raft_message *message,
    raft_io_send_cb cb)
{
	if (shim->dead || shim_vote_withholds(shim, message))
		return RAFT_NOCONNECTION;
	return shim->backend->send(shim->backend, req, message, cb);
}

static void
on_sent(struct raft_io_send *req, int status)
{
	UNUSED(status);
	raft_free(req);
}

void
shim_send(struct raft_shim *shim, const struct raft_message *message)
{
	struct raft_io_send *req = raft_calloc(1, sizeof(*req));

	if (send_message(shim, req, message, on_sent) != 0)
		raft_free(req);
}

/* Limits a successful AppendEntries result to the durable entries that match its receiver's log. A
 * result for another leader or term than that of its request acknowledges nothing. */
static void
clamp_result(struct raft_shim *shim, raft_id to, struct raft_append_entries_result *result)
{
	bool current = shim->match_term == result->term && shim->match_leader == to;
	raft_index proven = current ? MIN(shim->match, shim_core(shim)->last_stored) : 0;

	if (result->last_log_index > proven && shim_rule_fires(shim, GUARD_CLAMP))
		result->last_log_index = proven;
}

/* Sends an AppendEntries result. It always returns 0 and reports a failure later. */
static int
send_result(struct raft_shim *shim, struct raft_io_send *req, struct raft_message *message,
    raft_io_send_cb cb)
{
	struct shim_unsent *unsent;

	if (message->append_entries_result.rejected == 0)
		clamp_result(shim, message->server_id, &message->append_entries_result);
	if (send_message(shim, req, message, cb) == 0)
		return 0;
	unsent = raft_malloc(sizeof(*unsent));
	*unsent = (struct shim_unsent){ shim->unsent, req, cb };
	shim->unsent = unsent;
	return 0;
}

static int
io_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *message,
    raft_io_send_cb cb)
{
	struct raft_shim *shim = io->impl;
	const struct raft *raft = shim_core(shim);
	struct raft_message copy = *message;

	if (copy.type == RAFT_APPEND_ENTRIES_RESULT)
		return send_result(shim, req, &copy, cb);
	/* Report our own term. Otherwise two survivors, one with the newer log
	 * and one with the newer term, could never elect a leader. */
	if (copy.type == RAFT_REQUEST_VOTE_RESULT && !copy.request_vote_result.vote_granted &&
	    copy.request_vote_result.term < raft->current_term &&
	    shim_rule_fires(shim, GUARD_OWN_TERM))
		copy.request_vote_result.term = raft->current_term;
	return send_message(shim, req, &copy, cb);
}

static void
on_append(struct raft_io_append *req, int status)
{
	struct shim_append *append = CONTAINER_OF(req, struct shim_append, req);
	struct raft_shim *shim = append->shim;
	struct raft_io_append *core_req = append->core_req;
	raft_io_append_cb cb = append->cb;

	raft_free(append);
	shim->pending--;
	if (shim->dead)
		return;
	cb(core_req, status);
	shim_version_event(shim, SHIM_AFTER_APPEND);
	if (shim->timeout_now_deferred && shim->pending == 0) {
		shim->timeout_now_deferred = false;
		on_recv(shim->backend, &shim->timeout_now);
	}
	after_core(shim);
}

static int
io_append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[],
    unsigned n, raft_io_append_cb cb)
{
	struct raft_shim *shim = io->impl;
	struct shim_append *append = raft_calloc(1, sizeof(*append));

	*append = (struct shim_append){ .core_req = req, .cb = cb, .shim = shim };
	shim->pending++;
	shim_vote_submit(shim);
	return shim->backend->append(shim->backend, &append->req, entries, n, on_append);
}

static int
io_truncate(struct raft_io *io, raft_index index)
{
	struct raft_shim *shim = io->impl;

	if (was_applied(shim, index))
		return RAFT_CORRUPT;
	shim_vote_submit(shim);
	return shim->backend->truncate(shim->backend, index);
}

static void
on_put(struct raft_io_snapshot_put *req, int status)
{
	struct shim_put *put = CONTAINER_OF(req, struct shim_put, req);
	struct raft_shim *shim = put->shim;
	struct raft_io_snapshot_put *core_req = put->core_req;
	raft_io_snapshot_put_cb cb = put->cb;

	raft_free(put);
	if (shim->dead)
		return;
	cb(core_req, status);
	shim_version_event(shim, SHIM_AFTER_SNAPSHOT);
	after_core(shim);
}

static int
io_snapshot_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct raft_shim *shim = io->impl;
	struct shim_put *put = raft_calloc(1, sizeof(*put));

	*put = (struct shim_put){ .core_req = req, .cb = cb, .shim = shim };
	conf_save_snapshot(&shim->conf, snapshot);
	shim_vote_submit(shim);
	return shim->backend->snapshot_put(shim->backend, trailing, &put->req, snapshot, on_put);
}

static void
on_get(struct raft_io_snapshot_get *req, struct raft_snapshot *snapshot, int status)
{
	struct shim_get *get = CONTAINER_OF(req, struct shim_get, req);
	struct raft_shim *shim = get->shim;
	struct raft_io_snapshot_get *core_req = get->core_req;
	raft_io_snapshot_get_cb cb = get->cb;

	raft_free(get);
	if (shim->dead)
		return;
	cb(core_req, snapshot, status);
}

static int
io_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *req, raft_io_snapshot_get_cb cb)
{
	struct raft_shim *shim = io->impl;
	struct shim_get *get = raft_calloc(1, sizeof(*get));

	*get = (struct shim_get){ .core_req = req, .cb = cb, .shim = shim };
	return shim->backend->snapshot_get(shim->backend, &get->req, on_get);
}

static raft_time
io_time(struct raft_io *io)
{
	struct raft_shim *shim = io->impl;

	return shim->backend->time(shim->backend);
}

static int
io_random(struct raft_io *io, int min, int max)
{
	struct raft_shim *shim = io->impl;

	return shim->backend->random(shim->backend, min, max);
}

struct raft_shim *
shim_new(struct raft_io *backend, const struct shim_options *options)
{
	struct raft_shim *shim = mem_zalloc(sizeof(*shim));

	assert(options->lost != NULL);
	assert(options->store_vote != NULL);
	shim->backend = backend;
	shim->options = *options;
	backend->data = shim;
	shim->io = (struct raft_io){
		.version = 2,
		.impl = shim,
		.init = io_init,
		.close = io_close,
		.load = io_load,
		.start = io_start,
		.set_term = shim_set_term,
		.set_vote = shim_set_vote,
		.send = io_send,
		.append = io_append,
		.truncate = io_truncate,
		.snapshot_put = io_snapshot_put,
		.snapshot_get = io_snapshot_get,
		.time = io_time,
		.random = io_random,
	};
	shim->common = shim->io;
	shim_version_init(shim);
	return shim;
}

void
shim_free(struct raft_shim *shim)
{
	if (shim == NULL)
		return;
	shim->dead = true;
	end_unsent(shim);
	end_requests(shim);
	shim_version_fini(shim);
	conf_fini(&shim->conf);
	vec_fini(&shim->vote.held);
	mem_free(shim);
}

struct raft_io *
shim_io(struct raft_shim *shim)
{
	return &shim->io;
}

int
shim_start(struct raft_shim *shim)
{
	struct raft *raft = shim_core(shim);
	raft_id id = raft->id;
	int status = raft_start(raft);

	raft->id = id;
	if (status == 0)
		shim_vote_submit(shim);
	return status;
}

/* Proposals */

static enum err
check_propose(const struct raft_shim *shim)
{
	const struct raft *raft = shim_core(shim);

	if (shim->dead || raft->state != RAFT_LEADER)
		return ERR_NOTLEADER;
	if (shim->noop_term != raft->current_term || !shim->noop_applied)
		return ERR_BUSY;
	if ((shim->requests != NULL || raft->configuration_uncommitted_index != 0) &&
	    is_enabled(shim, GUARD_ONE_IN_FLIGHT))
		return ERR_BUSY;
	return OK;
}

bool
shim_can_propose(const struct raft_shim *shim)
{
	return check_propose(shim) == OK;
}

enum err
shim_propose(struct raft_shim *shim, void *bytes, size_t len, shim_proposed_fn *cb, void *data)
{
	enum err e = check_propose(shim);

	/* libraft requires this, and peers refuse any other length (codec.h). */
	if (len == 0 || len % 8 != 0)
		e = ERR_INVAL;
	if (e != OK) {
		raft_free(bytes);
		return e;
	}
	return request_start(shim, bytes, len, cb, data);
}

enum err
shim_barrier(struct raft_shim *shim, shim_proposed_fn *cb, void *data)
{
	enum err e = check_propose(shim);

	return e != OK ? e : request_start(shim, NULL, 0, cb, data);
}

raft_index
shim_acknowledged(const struct raft_shim *shim, raft_id id)
{
	const struct raft *raft = shim_core(shim);

	for (unsigned i = 0; raft->state == RAFT_LEADER && i < raft->configuration.n; i++)
		if (raft->configuration.servers[i].id == id &&
		    raft->leader_state.progress[i].match_index >= shim->noop_index)
			return raft->leader_state.progress[i].match_index;
	return 0;
}

bool
shim_can_snapshot(struct raft_shim *shim)
{
	const struct raft *raft = shim_core(shim);

	return raft->configuration_uncommitted_index == 0 ||
	    !shim_rule_fires(shim, GUARD_SNAPSHOT_CONF);
}

void
shim_receive(struct raft_shim *shim, struct raft_message *message)
{
	on_recv(shim->backend, message);
}

void
shim_stop(struct raft_shim *shim)
{
	shim->dead = true;
}

bool
shim_is_dead(const struct raft_shim *shim)
{
	return shim->dead;
}

unsigned
shim_pending_appends(const struct raft_shim *shim)
{
	return shim->pending;
}

uint64_t
shim_rule_hits(const struct raft_shim *shim, enum shim_rule rule)
{
	return shim->hits[rule];
}
