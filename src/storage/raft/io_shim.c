/* The guard on libraft's `struct raft_io`.
 *
 * libraft 0.15.0 is correct as a message machine once it is never shown the
 * situations in which it errs. Each rule of guard.def keeps one of them away,
 * by holding back a message, by correcting one that goes out, or by ending the
 * process. Invariants:
 *
 * 1. The core never sees a storage error: it would go on with a log that
 *    differs from the disk, and use an index twice.
 * 2. A leader commits at or behind its own term's no-op only (Raft, section
 *    5.4.2): until the no-op is on its disk it hears no acknowledgement, and
 *    afterwards the core tests the quorum at its last stored entry.
 * 3. What a follower acknowledges is on its disk *and* proven to match the
 *    leader of that term, by the entry before it (section 5.3).
 * 4. The guard calls into the core only when the core called nothing: after
 *    a message, a tick or a completed write was handed to it.
 *
 * Rejected: patching the core's functions in place (`backend->send = ...`),
 * which needs a table from raft_io to guard; a table of its own is simpler. */
#include "storage/raft/io_shim.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "storage/raft/config_codec.h"

struct guard {
	struct raft_io io; /* what the core holds; io.data is the core */
	struct raft_io *backend; /* backend->data is the guard */
	struct guard_options options;
	raft_io_tick_cb tick;
	raft_io_recv_cb recv;
	raft_io_close_cb close;
	raft_term noop_term; /* the term whose no-op was appended, */
	raft_index noop_index; /* where it stands, */
	bool noop_applied; /* and whether the core applied it */
	raft_term match_term; /* the leader of this term */
	raft_id match_leader;
	raft_index match; /* proved that our log is its log up to here */
	unsigned pending; /* appends not confirmed by the disk */
	struct raft_message wake; /* a leader hands over to us, and waits */
	bool woken; /* for them */
	unsigned n_proposals; /* entries of ours not applied yet */
	struct conf conf;
	struct guard_unsent *unsent;
	bool dead;
	uint64_t struck[GUARD__COUNT];
};

/* Wrappers of the core's requests, so that we see the result first. They live
 * in the core's heap, as what they wrap. */
struct guard_append {
	struct raft_io_append req;
	struct raft_io_append *core_req;
	raft_io_append_cb cb;
	struct guard *guard;
};

struct guard_put {
	struct raft_io_snapshot_put req;
	struct raft_io_snapshot_put *core_req;
	raft_io_snapshot_put_cb cb;
	struct guard *guard;
};

struct guard_get {
	struct raft_io_snapshot_get req;
	struct raft_io_snapshot_get *core_req;
	raft_io_snapshot_get_cb cb;
	struct guard *guard;
};

/* A result that did not go out, which the core must learn when it is at rest:
 * where send() fails, it frees the entries of the request a second time. */
struct guard_unsent {
	struct guard_unsent *next;
	struct raft_io_send *req;
	raft_io_send_cb cb;
};

/* An entry of this member: a proposal, a barrier, or the term's no-op. */
struct guard_request {
	union {
		struct raft_apply apply;
		struct raft_barrier barrier;
	};
	struct guard *guard;
	guard_proposed_fn *cb;
	void *data;
};

static struct raft *
core_of(const struct guard *guard)
{
	return guard->io.data;
}

static bool
on(const struct guard *guard, enum guard_rule rule)
{
	return !guard->options.off[rule];
}

/* Counts a stroke; false where the rule is switched off. */
static bool
strike(struct guard *guard, enum guard_rule rule)
{
	if (!on(guard, rule))
		return false;
	guard->struck[rule]++;
	return true;
}

static void
die(struct guard *guard, const char *why)
{
	guard->dead = true;
	guard->options.die(why, guard->options.data);
}

/* This member's own state is not what the group has. */
static void
lost(struct guard *guard, const char *why)
{
	guard->dead = true;
	(guard->options.lost != NULL ? guard->options.lost :
		guard->options.die)(why, guard->options.data);
}

/* Did the store apply the entry, although the leader has another one? */
static bool
was_applied(struct guard *guard, raft_index index)
{
	if (guard->options.applied == NULL ||
	    index > guard->options.applied(guard->options.data) ||
	    !strike(guard, GUARD_APPLIED))
		return false;
	lost(guard, "this member applied entries that the others never "
		    "committed");
	return true;
}

/* A storage error: true where the core must not see it. */
static bool
storage_failed(struct guard *guard, int status, const char *what)
{
	char why[RAFT_ERRMSG_BUF_SIZE + 128];

	if (status == 0 || status == RAFT_CANCELED ||
	    !strike(guard, GUARD_STORAGE))
		return false;
	snprintf(why, sizeof(why), "%s failed: %s%s%s", what,
	    raft_strerror(status), guard->backend->errmsg[0] == 0 ? "" : ": ",
	    guard->backend->errmsg);
	die(guard, why);
	return true;
}

/* The core reports io->errmsg: hand the backend's on. */
static int
answer(struct guard *guard, int status)
{
	if (status != 0)
		snprintf(guard->io.errmsg, sizeof(guard->io.errmsg), "%.*s",
		    (int)sizeof(guard->io.errmsg) - 1, guard->backend->errmsg);
	return status;
}

/* The no-op of a new leader. */

static void
noop_done(struct raft_barrier *barrier, int status)
{
	struct guard_request *request = CONTAINER_OF(barrier,
	    struct guard_request, barrier);
	struct guard *guard = request->guard;
	struct raft *raft = core_of(guard);

	if (status == 0 && raft->state == RAFT_LEADER &&
	    guard->noop_term == raft->current_term) {
		guard->noop_applied = true;
		if (guard->options.on_noop != NULL)
			guard->options.on_noop(guard->noop_term,
			    guard->noop_index, guard->options.data);
	}
	raft_free(request);
}

static void
end_unsent(struct guard *guard)
{
	while (guard->unsent != NULL) {
		struct guard_unsent *unsent = guard->unsent;

		guard->unsent = unsent->next;
		if (!guard->dead && unsent->cb != NULL)
			unsent->cb(unsent->req, RAFT_NOCONNECTION);
		raft_free(unsent);
	}
}

/* Whenever the core is at rest: has it become leader of a new term? */
static void
check_lead(struct guard *guard)
{
	struct raft *raft = core_of(guard);
	struct guard_request *request;

	end_unsent(guard);
	if (guard->dead || raft->state != RAFT_LEADER ||
	    guard->noop_term == raft->current_term)
		return;
	if (!strike(guard, GUARD_NOOP)) {
		guard->noop_term = raft->current_term;
		guard->noop_index = 0;
		guard->noop_applied = true;
		if (guard->options.on_noop != NULL)
			guard->options.on_noop(guard->noop_term,
			    raft_last_index(raft), guard->options.data);
		return;
	}
	request = raft_calloc(1, sizeof(*request));
	request->guard = guard;
	/* Set before: a single voter may store and apply at once. */
	guard->noop_term = raft->current_term;
	guard->noop_index = raft_last_index(raft) + 1;
	guard->noop_applied = false;
	if (raft_barrier(raft, &request->barrier, noop_done) != 0) {
		guard->noop_term = 0;
		raft_free(request);
	}
}

/* Messages that come in. */

static void
message_drop(struct raft_message *message)
{
	struct raft_append_entries *append = &message->append_entries;
	void *batch = NULL;

	if (message->type == RAFT_IO_INSTALL_SNAPSHOT) {
		raft_configuration_close(&message->install_snapshot.conf);
		raft_free(message->install_snapshot.data.base);
	} else if (message->type == RAFT_IO_APPEND_ENTRIES) {
		for (unsigned i = 0; i < append->n_entries; i++) {
			if (append->entries[i].batch != batch)
				raft_free(append->entries[i].batch);
			batch = append->entries[i].batch;
		}
		raft_free(append->entries);
	}
}

/* Notes what a leader's message proves about our log, before the core acts
 * on it: `index` is where the two logs are known to be the same. */
static void
note_match(struct guard *guard, raft_term term, raft_id leader,
    raft_index index)
{
	if (guard->match_term != term || guard->match_leader != leader) {
		guard->match_term = term;
		guard->match_leader = leader;
		guard->match = 0;
	}
	guard->match = MAX(guard->match, index);
}

/* Frees the first n entries and closes the gap. */
static void
entries_drop(struct raft_append_entries *append, unsigned n)
{
	struct raft_entry *entries = append->entries;

	for (unsigned i = 0; i < n; i++)
		if (i + 1 == append->n_entries ||
		    entries[i + 1].batch != entries[i].batch)
			raft_free(entries[i].batch);
	append->n_entries -= n;
	append->prev_log_index += n;
	if (append->n_entries != 0) /* there may be none at all */
		memmove(entries, entries + n, append->n_entries * sizeof(*entries));
	else
		raft_free(entries);
	append->entries = append->n_entries == 0 ? NULL : entries;
}

/* What this member's own snapshot holds is committed: every leader has it,
 * and whoever sends it again starts behind it. The core compares only with
 * what is left of its log. It would refuse such a message for ever, or, where
 * there is nothing to compare, append the entries a second time.
 * True where the message must not reach the core. */
static bool
skip_snapshot(struct guard *guard, struct raft_append_entries *append)
{
	const struct raft *raft = core_of(guard);
	raft_index last = raft->log.snapshot.last_index;
	raft_term term = raft->log.snapshot.last_term;
	raft_index n = last - append->prev_log_index;

	if (append->prev_log_index >= last ||
	    guard_term_of(raft, append->prev_log_index) != 0 ||
	    guard_is_installing(raft) || !strike(guard, GUARD_SKIP_SNAPSHOT))
		return false;
	if (n <= append->n_entries && append->entries[n - 1].term != term) {
		lost(guard, "the leader's log differs from this member's "
			    "snapshot");
		return true;
	}
	entries_drop(append, (unsigned)MIN(n, append->n_entries));
	append->prev_log_index = last;
	append->prev_log_term = term;
	return false;
}

/* True where the message must not reach the core. */
static bool
see_append_entries(struct guard *guard, struct raft_message *message)
{
	struct raft_append_entries *append = &message->append_entries;
	const struct raft *raft = core_of(guard);
	raft_index proven = 0, cut;

	if (append->term < raft->current_term)
		return false;
	if (skip_snapshot(guard, append))
		return true;
	cut = conf_cut(raft, append);
	if (cut != 0 && strike(guard, GUARD_CUT_CONF))
		conf_go_back(&guard->conf, core_of(guard), cut);
	if (append->prev_log_index == 0 ||
	    guard_term_of(raft, append->prev_log_index) ==
	    append->prev_log_term) {
		proven = append->prev_log_index;
		/* The core ignores entries meanwhile. */
		if (!guard_is_installing(raft))
			proven += append->n_entries;
	}
	note_match(guard, append->term, message->server_id, proven);
	return false;
}

/* True where the message must not reach the core. */
static bool
see_install_snapshot(struct guard *guard, const struct raft_message *message)
{
	const struct raft_install_snapshot *install =
	    &message->install_snapshot;
	const struct raft *raft = core_of(guard);
	raft_term local;

	if (install->term < raft->current_term)
		return false;
	if ((raft->snapshot.put.data != NULL ||
		raft->snapshot.pending.term != 0) &&
	    strike(guard, GUARD_INSTALLING))
		return true; /* the leader will send it again */
	local = guard_term_of(raft, install->last_index);
	if (local > install->last_term && strike(guard, GUARD_SNAPSHOT_TERM)) {
		lost(guard, "the leader's snapshot conflicts with a newer "
			    "entry of this member's log, which was never "
			    "committed");
		return true;
	}
	if (install->last_index > raft->log.snapshot.last_index &&
	    local != install->last_term &&
	    was_applied(guard, install->last_index))
		return true;
	note_match(guard, install->term, message->server_id,
	    install->last_index);
	return false;
}

static bool
holds_back_vote(struct guard *guard, const struct raft_message *message)
{
	const struct raft_request_vote *vote = &message->request_vote;
	const struct raft *raft = core_of(guard);

	if (guard_is_installing(raft) && strike(guard, GUARD_INSTALLING))
		return true;
	/* The core forgives a transfer's target that it votes twice. */
	return !vote->pre_vote && vote->term == raft->current_term &&
	    raft->voted_for != 0 && raft->voted_for != vote->candidate_id &&
	    raft->transfer != NULL && strike(guard, GUARD_SECOND_VOTE);
}

/* Whoever leads hands over once, and goes: the word waits for our disk. */
static bool
waits_to_lead(struct guard *guard, const struct raft_message *message)
{
	if (guard->pending == 0 || !strike(guard, GUARD_PENDING))
		return false;
	guard->wake = *message;
	guard->wake.server_address = "";
	guard->woken = true;
	return true;
}

/* True where the message must not reach the core. */
static bool
holds_back(struct guard *guard, struct raft_message *message)
{
	const struct raft *raft = core_of(guard);

	if (guard->options.rejoin != NULL &&
	    rejoin_holds_back(guard->options.rejoin, message) &&
	    strike(guard, GUARD_REJOIN))
		return true;
	switch (message->type) {
	case RAFT_IO_APPEND_ENTRIES:
		return see_append_entries(guard, message);
	case RAFT_IO_INSTALL_SNAPSHOT:
		return see_install_snapshot(guard, message);
	case RAFT_IO_APPEND_ENTRIES_RESULT:
		return raft->state == RAFT_LEADER &&
		    message->append_entries_result.rejected == 0 &&
		    message->append_entries_result.term <= raft->current_term &&
		    (guard->noop_term != raft->current_term ||
			raft->last_stored < guard->noop_index) &&
		    strike(guard, GUARD_NOOP);
	case RAFT_IO_REQUEST_VOTE:
		return holds_back_vote(guard, message);
	case RAFT_IO_REQUEST_VOTE_RESULT:
		return message->request_vote_result.vote_granted &&
		    guard->pending != 0 && strike(guard, GUARD_PENDING);
	case RAFT_IO_TIMEOUT_NOW:
		return waits_to_lead(guard, message) ||
		    (guard_is_installing(raft) && strike(guard, GUARD_INSTALLING));
	default:
		return true;
	}
}

static void
on_recv(struct raft_io *backend, struct raft_message *message)
{
	struct guard *guard = backend->data;

	if (guard->dead || holds_back(guard, message)) {
		message_drop(message);
		return;
	}
	guard->recv(&guard->io, message);
	check_lead(guard);
}

static bool
is_rejoining(const struct guard *guard)
{
	return guard->options.rejoin != NULL &&
	    guard->options.rejoin->phase != REJOIN_WHOLE &&
	    on(guard, GUARD_REJOIN);
}

static void
on_tick(struct raft_io *backend)
{
	struct guard *guard = backend->data;
	struct raft *raft = core_of(guard);

	if (guard->dead)
		return;
	/* No candidate with half a log. */
	if ((guard_is_installing(raft) && raft->state != RAFT_LEADER &&
		on(guard, GUARD_INSTALLING)) || is_rejoining(guard))
		raft->election_timer_start = guard->io.time(&guard->io);
	guard->tick(&guard->io);
	check_lead(guard);
}

/* The functions that the core calls. */

static int
guard_init(struct raft_io *io, raft_id id, const char *address)
{
	struct guard *guard = io->impl;

	return answer(guard, guard->backend->init(guard->backend, id, address));
}

static void
on_close(struct raft_io *backend)
{
	struct guard *guard = backend->data;

	guard->close(&guard->io);
}

static void
guard_close(struct raft_io *io, raft_io_close_cb cb)
{
	struct guard *guard = io->impl;

	guard->close = cb;
	guard->backend->close(guard->backend, cb == NULL ? NULL : on_close);
}

static int
guard_load(struct raft_io *io, raft_term *term, raft_id *voted_for,
    struct raft_snapshot **snapshot, raft_index *start_index,
    struct raft_entry *entries[], size_t *n_entries)
{
	struct guard *guard = io->impl;
	int status = guard->backend->load(guard->backend, term, voted_for,
	    snapshot, start_index, entries, n_entries);

	if (status == 0)
		conf_keep(&guard->conf, *snapshot);
	return answer(guard, status);
}

static int
guard_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick,
    raft_io_recv_cb recv)
{
	struct guard *guard = io->impl;

	guard->tick = tick;
	guard->recv = recv;
	conf_start(&guard->conf, core_of(guard));
	return answer(guard,
	    guard->backend->start(guard->backend, msecs, on_tick, on_recv));
}

static int
guard_bootstrap(struct raft_io *io, const struct raft_configuration *conf)
{
	struct guard *guard = io->impl;

	return answer(guard, guard->backend->bootstrap(guard->backend, conf));
}

static int
guard_recover(struct raft_io *io, const struct raft_configuration *conf)
{
	struct guard *guard = io->impl;

	return answer(guard, guard->backend->recover(guard->backend, conf));
}

static int
guard_set_term(struct raft_io *io, raft_term term)
{
	struct guard *guard = io->impl;
	int status = guard->backend->set_term(guard->backend, term);

	IGNORE_RESULT(storage_failed(guard, status, "writing the term"));
	return answer(guard, status);
}

static int
guard_set_vote(struct raft_io *io, raft_id server_id)
{
	struct guard *guard = io->impl;
	int status = guard->backend->set_vote(guard->backend, server_id);

	IGNORE_RESULT(storage_failed(guard, status, "writing the vote"));
	return answer(guard, status);
}

/* Corrects a successful result; false where it may not go out at all. */
static bool
correct_result(struct guard *guard, const struct raft_message *message,
    struct raft_append_entries_result *result)
{
	const struct raft *raft = core_of(guard);
	bool current = guard->match_term == result->term &&
	    guard->match_leader == message->server_id;
	raft_index proven = current ? MIN(guard->match, raft->last_stored) : 0;

	if (!current && strike(guard, GUARD_STALE_RESULT))
		return false;
	if (result->last_log_index > proven && strike(guard, GUARD_CLAMP))
		result->last_log_index = proven;
	return true;
}

/* Sends a result, or seems to. */
static int
send_result(struct guard *guard, struct raft_io_send *req,
    struct raft_message *message, raft_io_send_cb cb)
{
	struct guard_unsent *unsent;

	if (!guard->dead &&
	    (message->append_entries_result.rejected != 0 ||
		correct_result(guard, message,
		    &message->append_entries_result)) &&
	    guard->backend->send(guard->backend, req, message, cb) == 0)
		return 0;
	unsent = raft_malloc(sizeof(*unsent));
	*unsent = (struct guard_unsent){ guard->unsent, req, cb };
	guard->unsent = unsent;
	return 0;
}

static int
guard_send(struct raft_io *io, struct raft_io_send *req,
    const struct raft_message *message, raft_io_send_cb cb)
{
	struct guard *guard = io->impl;
	const struct raft *raft = core_of(guard);
	struct raft_message copy = *message;
	struct raft_request_vote *vote = &copy.request_vote;

	if (copy.type == RAFT_IO_APPEND_ENTRIES_RESULT)
		return send_result(guard, req, &copy, cb);
	if (guard->dead)
		return RAFT_NOCONNECTION;
	/* Of two that are left, one may have the newer log and the other the
	 * newer term: neither would ever be elected. */
	if (copy.type == RAFT_IO_REQUEST_VOTE_RESULT &&
	    !copy.request_vote_result.vote_granted &&
	    copy.request_vote_result.term < raft->current_term &&
	    strike(guard, GUARD_OWN_TERM))
		copy.request_vote_result.term = raft->current_term;
	if (copy.type == RAFT_IO_REQUEST_VOTE &&
	    vote->last_log_index != raft->last_stored &&
	    strike(guard, GUARD_STORED_VOTE)) {
		vote->last_log_index = raft->last_stored;
		vote->last_log_term = guard_term_of(raft, raft->last_stored);
	}
	return answer(guard,
	    guard->backend->send(guard->backend, req, &copy, cb));
}

static void
on_append(struct raft_io_append *req, int status)
{
	struct guard_append *append = CONTAINER_OF(req, struct guard_append,
	    req);
	struct guard *guard = append->guard;
	struct raft_io_append *core_req = append->core_req;
	raft_io_append_cb cb = append->cb;

	raft_free(append);
	guard->pending--;
	if (guard->dead || storage_failed(guard, status, "writing the log"))
		return;
	cb(core_req, status);
	if (guard->woken && guard->pending == 0 && !guard->dead) {
		guard->woken = false;
		guard->recv(&guard->io, &guard->wake);
	}
	check_lead(guard);
}

static int
guard_append(struct raft_io *io, struct raft_io_append *req,
    const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
	struct guard *guard = io->impl;
	struct guard_append *append = raft_calloc(1, sizeof(*append));
	int status;

	*append = (struct guard_append){ .core_req = req, .cb = cb,
		.guard = guard };
	guard->pending++;
	status = guard->backend->append(guard->backend, &append->req, entries,
	    n, on_append);
	if (status != 0) {
		guard->pending--;
		raft_free(append);
		IGNORE_RESULT(storage_failed(guard, status, "writing the log"));
	}
	return answer(guard, status);
}

static int
guard_truncate(struct raft_io *io, raft_index index)
{
	struct guard *guard = io->impl;
	int status;

	if (was_applied(guard, index))
		return RAFT_CORRUPT;
	status = guard->backend->truncate(guard->backend, index);

	IGNORE_RESULT(storage_failed(guard, status, "truncating the log"));
	return answer(guard, status);
}

static void
on_put(struct raft_io_snapshot_put *req, int status)
{
	struct guard_put *put = CONTAINER_OF(req, struct guard_put, req);
	struct guard *guard = put->guard;
	struct raft_io_snapshot_put *core_req = put->core_req;
	raft_io_snapshot_put_cb cb = put->cb;

	raft_free(put);
	if (guard->dead || storage_failed(guard, status, "writing a snapshot"))
		return;
	cb(core_req, status);
	if (conf_is_passed(core_of(guard)) && strike(guard, GUARD_PASSED_CONF))
		core_of(guard)->configuration_uncommitted_index = 0;
	check_lead(guard);
}

static int
guard_snapshot_put(struct raft_io *io, unsigned trailing,
    struct raft_io_snapshot_put *req, const struct raft_snapshot *snapshot,
    raft_io_snapshot_put_cb cb)
{
	struct guard *guard = io->impl;
	struct guard_put *put = raft_calloc(1, sizeof(*put));
	int status;

	*put = (struct guard_put){ .core_req = req, .cb = cb, .guard = guard };
	conf_keep(&guard->conf, snapshot);
	status = guard->backend->snapshot_put(guard->backend, trailing,
	    &put->req, snapshot, on_put);
	if (status != 0) {
		raft_free(put);
		IGNORE_RESULT(storage_failed(guard, status, "writing a snapshot"));
	}
	return answer(guard, status);
}

static void
on_get(struct raft_io_snapshot_get *req, struct raft_snapshot *snapshot,
    int status)
{
	struct guard_get *get = CONTAINER_OF(req, struct guard_get, req);
	struct guard *guard = get->guard;
	struct raft_io_snapshot_get *core_req = get->core_req;
	raft_io_snapshot_get_cb cb = get->cb;

	raft_free(get);
	if (guard->dead || storage_failed(guard, status, "reading a snapshot"))
		return;
	cb(core_req, snapshot, status);
}

static int
guard_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *req,
    raft_io_snapshot_get_cb cb)
{
	struct guard *guard = io->impl;
	struct guard_get *get = raft_calloc(1, sizeof(*get));
	int status;

	*get = (struct guard_get){ .core_req = req, .cb = cb, .guard = guard };
	status = guard->backend->snapshot_get(guard->backend, &get->req,
	    on_get);
	if (status != 0) {
		raft_free(get);
		IGNORE_RESULT(storage_failed(guard, status, "reading a snapshot"));
	}
	return answer(guard, status);
}

static raft_time
guard_time(struct raft_io *io)
{
	struct guard *guard = io->impl;

	return guard->backend->time(guard->backend);
}

static int
guard_random(struct raft_io *io, int min, int max)
{
	struct guard *guard = io->impl;

	return guard->backend->random(guard->backend, min, max);
}

static int
guard_async_work(struct raft_io *io, struct raft_io_async_work *req,
    raft_io_async_work_cb cb)
{
	struct guard *guard = io->impl;

	return answer(guard,
	    guard->backend->async_work(guard->backend, req, cb));
}

struct guard *
guard_new(struct raft_io *backend, const struct guard_options *options)
{
	struct guard *guard = mem_zalloc(sizeof(*guard));

	assert(options->die != NULL);
	guard->backend = backend;
	guard->options = *options;
	backend->data = guard;
	guard->io = (struct raft_io){
		.version = backend->version,
		.impl = guard,
		.init = guard_init,
		.close = guard_close,
		.load = guard_load,
		.start = guard_start,
		.bootstrap = guard_bootstrap,
		.recover = guard_recover,
		.set_term = guard_set_term,
		.set_vote = guard_set_vote,
		.send = guard_send,
		.append = guard_append,
		.truncate = guard_truncate,
		.snapshot_put = guard_snapshot_put,
		.snapshot_get = guard_snapshot_get,
		.time = guard_time,
		.random = guard_random,
		.async_work = guard_async_work,
	};
	return guard;
}

void
guard_free(struct guard *guard)
{
	if (guard == NULL)
		return;
	guard->dead = true;
	end_unsent(guard);
	conf_fini(&guard->conf);
	mem_free(guard);
}

struct raft_io *
guard_io(struct guard *guard)
{
	return &guard->io;
}

/* Proposals. */

static void
request_done(struct guard_request *request, int status, raft_index index)
{
	struct guard *guard = request->guard;

	guard->n_proposals--;
	if (!guard->dead)
		request->cb(status == 0 ? OK : ERR_TIMEOUT, index,
		    request->data);
	raft_free(request);
}

static void
apply_done(struct raft_apply *apply, int status, void *result)
{
	UNUSED(result);
	request_done(CONTAINER_OF(apply, struct guard_request, apply), status,
	    apply->index);
}

static void
barrier_done(struct raft_barrier *barrier, int status)
{
	request_done(CONTAINER_OF(barrier, struct guard_request, barrier),
	    status, barrier->index);
}

static enum err
may_propose(const struct guard *guard)
{
	const struct raft *raft = core_of(guard);

	if (guard->dead || raft->state != RAFT_LEADER)
		return ERR_NOTLEADER;
	if (guard->noop_term != raft->current_term || !guard->noop_applied)
		return ERR_BUSY;
	if ((guard->n_proposals != 0 ||
		raft->configuration_uncommitted_index != 0) &&
	    on(guard, GUARD_ONE_IN_FLIGHT))
		return ERR_BUSY;
	return OK;
}

bool
guard_may_propose(const struct guard *guard)
{
	return may_propose(guard) == OK;
}

/* Appends; `bytes` NULL for a barrier. */
static enum err
request_start(struct guard *guard, void *bytes, size_t len,
    guard_proposed_fn *cb, void *data)
{
	struct guard_request *request = raft_calloc(1, sizeof(*request));
	struct raft *raft = core_of(guard);
	struct raft_buffer buffer = { bytes, len };
	int status;

	request->guard = guard;
	request->cb = cb;
	request->data = data;
	guard->n_proposals++;
	status = bytes == NULL ?
	    raft_barrier(raft, &request->barrier, barrier_done) :
	    raft_apply(raft, &request->apply, &buffer, 1, apply_done);
	if (status == 0)
		return OK;
	guard->n_proposals--;
	raft_free(request);
	/* Only a leader that hands over refuses before it takes the bytes;
	 * any other failure is the storage's, and it died of it. */
	if (status == RAFT_NOTLEADER) {
		raft_free(bytes);
		return ERR_NOTLEADER;
	}
	return ERR_IO;
}

enum err
guard_propose(struct guard *guard, void *bytes, size_t len,
    guard_proposed_fn *cb, void *data)
{
	enum err e = may_propose(guard);

	/* The core builds its checks without asserts: an odd length would be
	 * acknowledged and make the log unreadable. */
	if (len == 0 || len % 8 != 0)
		e = ERR_INVAL;
	if (e != OK) {
		raft_free(bytes);
		return e;
	}
	return request_start(guard, bytes, len, cb, data);
}

enum err
guard_barrier(struct guard *guard, guard_proposed_fn *cb, void *data)
{
	enum err e = may_propose(guard);

	return e != OK ? e : request_start(guard, NULL, 0, cb, data);
}

bool
guard_may_snapshot(struct guard *guard)
{
	const struct raft *raft = core_of(guard);

	return raft->configuration_uncommitted_index == 0 ||
	    !strike(guard, GUARD_SNAPSHOT_CONF);
}

int
guard_vote_for_leader(struct guard *guard)
{
	struct raft *raft = core_of(guard);

	raft->voted_for = rejoin_leader(raft);
	return guard_set_vote(&guard->io, raft->voted_for);
}

void
guard_receive(struct guard *guard, struct raft_message *message)
{
	on_recv(guard->backend, message);
}

void
guard_stop(struct guard *guard)
{
	guard->dead = true;
}

bool
guard_dead(const struct guard *guard)
{
	return guard->dead;
}

unsigned
guard_pending(const struct guard *guard)
{
	return guard->pending;
}

uint64_t
guard_struck(const struct guard *guard, enum guard_rule rule)
{
	return guard->struck[rule];
}
