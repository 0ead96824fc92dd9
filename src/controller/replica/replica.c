/* The state under Raft: entries are made of commands, applied on the store
 * thread, and their results come back to the loop.
 *
 * Invariants:
 *  1. Nothing is acknowledged that is not stored, nor a state that is not what
 *     was written: in doubt the process ends, and the others go on.
 *  2. What the loop knows of the state (revision, timeline) moves in
 *     on_applied alone, behind the commit: a view that is opened afterwards
 *     has at least that.
 *  3. A command ends as applied, as never proposed, or as not known. Who tries
 *     again after the last numbers it, so that the state can tell a repeat. */
#include "controller/replica/replica.h"

#include <assert.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "controller/replica/history_writer.h"

struct replica {
	const struct runtime *rt;
	struct state *state;
	struct cluster *cluster;
	struct history_writer *history; /* NULL if history is disabled */
	VEC(struct replica_subscriber) subscribers;
	struct waiter *waiters;
	int64_t ahead_ns; /* cluster time minus this host's clock */
	/* The event loop's copy of the position in the state. */
	uint64_t applied_revision, timeline;

	/* The hash and last index of the state when it was opened or replaced. */
	uint64_t digest, digest_index;
};

/* A caller that waits for a revision to be applied here. */
struct waiter {
	uint64_t revision;
	net_fn *fn;
	void *data;
	struct net_timer *timer;
	struct waiter *next, **link;
};

/* One command on its way. */
struct submitted {
	replica_done_fn *done;
	void *data;
};

/* -- what the cluster calls ------------------------------------------------ */

enum {
	ROOM_MIB = 64, /* less is most often why */
	CLOCK_STEP_MS = 500, /* a correction is corrected by no less */
	VERSION_BYTES_MAX = 64,
};

static void
waiter_end(void *data)
{
	struct waiter *waiter = data;
	net_fn *fn = waiter->fn;
	void *arg = waiter->data;

	*waiter->link = waiter->next;
	if (waiter->next != NULL)
		waiter->next->link = waiter->link;
	net_timer_free(waiter->timer);
	mem_free(waiter);
	fn(arg);
}

static void
replica_wake(struct replica *replica)
{
	struct waiter *waiter = replica->waiters;

	while (waiter != NULL) {
		struct waiter *next = waiter->next;

		if (waiter->revision <= replica->applied_revision)
			waiter_end(waiter);
		waiter = next;
	}
}

static void
die(const char *why, void *data)
{
	const struct replica *replica = data;
	struct statvfs disk;

	if (statvfs(replica->rt->config->directory, &disk) == 0 &&
	    disk.f_bavail * disk.f_frsize < (uint64_t)ROOM_MIB << 20)
		log_error("the disk of %s is full: %llu MiB are left",
		    replica->rt->config->directory,
		    (unsigned long long)(disk.f_bavail * disk.f_frsize >> 20));
	log_error("%s: ending now, so that nothing wrong is acknowledged", why);
	_exit(CLUSTER_EXIT_STATUS);
}

/* As a new process, since libraft has no way back. */
static void
restart(void *data)
{
	enum { FILES_MAX = 65536 };
	const struct replica *replica = data;

	for (int fd = STDERR_FILENO + 1; fd < FILES_MAX; fd++)
		IGNORE_RESULT(fcntl(fd, F_SETFD, FD_CLOEXEC));
	IGNORE_RESULT(execv("/proc/self/exe", replica->rt->config->argv));
	die("it cannot be started again", data);
}

void
replica_restart(struct replica *replica)
{
	enum { FLUSH_MS = 200 };

	net_timer_start(net_timer_new(replica->rt->loop, restart, replica),
	    FLUSH_MS, 0);
}

/* The others removed it. Nothing is left to do for it, and nobody to hand over
 * to. */
static void
removed(const char *why, void *data)
{
	const struct replica *replica = data;

	log_error("%s: this controller ends, and does not start again from %s. "
	    "regentd join there makes a new member of it", why,
	    replica->rt->config->directory);
	IGNORE_RESULT(kill(getpid(), SIGTERM)); /* in order: who waits hears of it */
}

static void
on_part(uint64_t id, const char *change, void *data)
{
	const struct replica *replica = data;

	for (size_t i = 0; i < replica->subscribers.n; i++) {
		const struct replica_subscriber *s =
		    &replica->subscribers.items[i];

		if (s->on_member_change != NULL)
			s->on_member_change(s->data, id, change);
	}
}

/* Begins anew at once. */
static void
lost(const char *why, void *data)
{
	const struct replica *replica = data;

	log_error("%s: this member begins anew from the others, and votes once "
	    "it has everything; what it had is kept in %s/before", why,
	    replica->rt->config->directory);
	IGNORE_RESULT(sleep(1)); /* no hurry, should it happen again */
	restart(data);
}

/* A command waits behind the number of the object that it changes. */
enum { SUBJECT_SIZE = sizeof(uint64_t) };

static size_t
make_entry(const struct cluster_command commands[], size_t n, struct buf *entry,
    void *data)
{
	static const char none[SUBJECT_SIZE];
	struct replica *replica = data;
	struct state_batch batch = { 0 };
	struct map subjects = { 0 };
	size_t i;

	for (i = 0; i < n; i++) {
		const char *bytes = commands[i].bytes;
		struct str subject = str_from(bytes, SUBJECT_SIZE);

		if (map_has(&subjects, subject) || !state_batch_add(&batch,
		    str_from(bytes + SUBJECT_SIZE,
		    commands[i].len - SUBJECT_SIZE)))
			break;
		if (memcmp(bytes, none, SUBJECT_SIZE) != 0)
			IGNORE_RESULT(map_put(&subjects, subject, replica));
	}
	assert(i > 0);
	map_fini(&subjects);
	state_batch_finish(&batch, clock_wall_ns(), state_quota(replica->state),
	    entry);
	state_batch_fini(&batch);
	return i;
}

static enum err
apply(uint64_t index, uint64_t term, const unsigned char *bytes, size_t len,
    struct cluster_results **ret_results, struct diag *diag, void *data)
{
	struct replica *replica = data;
	struct state_results *results = NULL;
	enum err e;

	e = state_apply(replica->state, index, term,
	    str_from((const char *)bytes, len), &results, diag);
	if (e == OK)
		history_writer_add(replica->history, results);
	if (e == OK)
		*ret_results = (struct cluster_results *)results;
	return e;
}

static enum err
commit(struct diag *diag, void *data)
{
	struct replica *replica = data;

	history_writer_flush(replica->history);
	return state_commit(replica->state, diag);
}

static enum err
settle(struct diag *diag, void *data)
{
	struct replica *replica = data;

	return state_settle(replica->state, diag);
}

static void
notify_applied(const struct replica *replica,
    const struct state_results *results)
{
	for (size_t i = 0; i < replica->subscribers.n; i++) {
		const struct replica_subscriber *s =
		    &replica->subscribers.items[i];

		if (s->on_applied != NULL)
			s->on_applied(s->data, results);
	}
}

static void
on_applied(uint64_t index, uint64_t term, struct cluster_results *opaque,
    void *data)
{
	struct state_results *results = (struct state_results *)opaque;
	struct replica *replica = data;

	metric_set(replica->rt->metrics, METRIC_RAFT_APPLIED, NULL, NULL,
	    (double)index);
	metric_set(replica->rt->metrics, METRIC_RAFT_TERM, NULL, NULL,
	    (double)term);
	if (results != NULL && !results->skipped) {
		replica->applied_revision = results->revision;
		replica->timeline = results->timeline;
		metric_set(replica->rt->metrics, METRIC_REVISION, NULL, NULL,
		    (double)results->revision);
		notify_applied(replica, results);
		replica_wake(replica);
	}
	state_results_free(results);
}

static enum err
snapshot_open(void **ret_view, struct diag *diag, void *data)
{
	struct replica *replica = data;

	return state_view_open(replica->state, (struct state_view **)ret_view,
	    diag);
}

/* Rows that are not what was written are nothing to go on with, and a log that
 * no snapshot ever shortens would fill the memory. */
static enum err
snapshot_dump(void *view, struct buf *bytes, struct diag *diag, void *data)
{
	size_t before = bytes->len;
	struct diag why = { 0 };
	enum err e = state_dump(view, bytes, &why);

	UNUSED(diag);
	state_view_close(view);
	if (e == OK)
		e = state_check_dump(str_from(bytes->data + before,
		    bytes->len - before), &why);
	if (e != OK)
		die(why.text, data);
	return e;
}

static enum err
restore(const unsigned char *bytes, size_t len, struct diag *diag, void *data)
{
	struct replica *replica = data;
	enum err e = state_restore(replica->state,
	    str_from((const char *)bytes, len), diag);

	if (e == OK)
		history_writer_catch_up(replica->history);
	return e;
}

/* Reads revision and timeline anew: the state was replaced, or opened. */
static enum err
replica_renew(struct replica *replica, struct diag *diag)
{
	struct state_view *view;
	struct state_status status;
	enum err e = state_view_open(replica->state, &view, diag);

	if (e != OK)
		return e;
	e = state_status(view, &status, diag);
	state_view_close(view);
	if (e != OK)
		return e;
	replica->applied_revision = status.revision;
	replica->timeline = status.timeline;
	replica->digest = status.digest;
	replica->digest_index = status.index;
	return OK;
}

static void
on_restored(uint64_t index, void *data)
{
	struct replica *replica = data;
	struct diag diag = { 0 };

	log_info("state replaced by a snapshot, applied up to index %llu",
	    (unsigned long long)index);
	if (replica_renew(replica, &diag) != OK)
		log_error("%s", diag.text);
	replica_wake(replica);
}

static uint64_t
digest(const struct cluster_results *opaque, uint64_t *index, void *data)
{
	const struct state_results *results = (const struct state_results *)
	    opaque;
	const struct replica *replica = data;

	if (results == NULL) {
		*index = MAX(*index, replica->digest_index);
		return replica->digest;
	}
	return results->skipped ? 0 : results->digest;
}

/* Times that are decided, and those of windows, are the members' common time:
 * the clock of one that is wrong reaches nobody. */
static void
on_clock(int64_t ahead_ns, void *data)
{
	struct replica *replica = data;
	int64_t before_ns = replica->ahead_ns;

	if ((ahead_ns == 0) != (before_ns == 0))
		log_line(ahead_ns == 0 ? LOG_INFO : LOG_WARN, ahead_ns == 0 ?
		    "this machine's clock is right again" : "this machine's "
		    "clock is %lld s %s those of the other members, whose time "
		    "counts: see to its time service",
		    llabs(ahead_ns / NS_PER_S), ahead_ns < 0 ? "ahead of" :
		    "behind");
	if (ahead_ns == 0 || before_ns == 0 ||
	    llabs(ahead_ns - before_ns) > CLOCK_STEP_MS * NS_PER_MS) {
		replica->ahead_ns = ahead_ns;
		clock_wall_shift(ahead_ns);
	}
}

static void
on_role(enum cluster_role role, uint64_t term, uint64_t leader_id, void *data)
{
	static const char *const names[] = { "follower", "candidate",
		"leader" };
	struct replica *replica = data;

	log_info("now %s in term %llu, leader %llu", names[role],
	    (unsigned long long)term, (unsigned long long)leader_id);
	metric_set(replica->rt->metrics, METRIC_RAFT_LEADER, NULL, NULL,
	    role == CLUSTER_LEADER);
	metric_set(replica->rt->metrics, METRIC_RAFT_TERM, NULL, NULL,
	    (double)term);
}

static void
on_request(uint64_t from, const unsigned char *bytes, size_t len,
    struct cluster_reply *reply, void *data)
{
	const struct replica *replica = data;

	UNUSED(from);
	for (size_t i = 0; i < replica->subscribers.n; i++) {
		const struct replica_subscriber *s =
		    &replica->subscribers.items[i];

		if (s->on_peer_request != NULL)
			s->on_peer_request(s->data, bytes, len, reply);
	}
}

static void
on_note(enum log_level level, const char *text, void *data)
{
	UNUSED(data);
	log_record(level, text);
}

static const struct cluster_ops replica_ops = {
	.make_entry = make_entry,
	.apply = apply,
	.commit = commit,
	.settle = settle,
	.on_applied = on_applied,
	.digest = digest,
	.on_clock = on_clock,
	.snapshot_open = snapshot_open,
	.snapshot_dump = snapshot_dump,
	.restore = restore,
	.on_restored = on_restored,
	.on_role = on_role,
	.on_request = on_request,
	.on_note = on_note,
	.die = die,
	.lost = lost,
	.removed = removed,
	.on_part = on_part,
};

/* -- opening ---------------------------------------------------------------- */

/* Reads all of the state once: what the disk damaged is found before anybody
 * gets it as an answer. `*ret_index` is the last applied entry. */
static enum err
verify_state(struct replica *replica, uint64_t *ret_index, struct diag *diag)
{
	struct state_view *view;
	struct state_status status;
	enum err e = state_view_open(replica->state, &view, diag);

	if (e != OK)
		return e;
	e = state_verify(view, diag);
	if (e == OK)
		e = state_status(view, &status, diag);
	state_view_close(view);
	if (e == OK)
		*ret_index = status.index;
	return e;
}

/* The log, whose own damage is another matter, has all that the state had. */
#define STATE_DAMAGED \
	"is damaged: remove it, and it is made again from this member's log"

/* LMDB trusts its pages, so that damaged ones may end it in the middle. */
static const int crashes[] = { SIGSEGV, SIGBUS, SIGFPE, SIGABRT };
static char crash_text[PATH_MAX + 128];

static void
on_crash(int number)
{
	UNUSED(number);
	IGNORE_RESULT(write(STDERR_FILENO, crash_text, strlen(crash_text)));
	_exit(EXIT_FAILURE);
}

static enum err
open_state(struct replica *replica, const char *dir, uint64_t *ret_index,
    struct diag *diag)
{
	struct store_options store = { .map_bytes = replica->rt->config->map_mib
		    << 20 };
	struct sigaction crash = { .sa_handler = on_crash };
	struct sigaction before[ARRAY_LEN(crashes)];
	char why[DIAG_TEXT_MAX];
	enum err e = file_make_dirs(dir, diag);

	IGNORE_RESULT(snprintf(crash_text, sizeof(crash_text),
	    "regentd: %s " STATE_DAMAGED "\n", dir));
	for (size_t i = 0; i < ARRAY_LEN(crashes); i++)
		IGNORE_RESULT(sigaction(crashes[i], &crash, &before[i]));
	if (e == OK)
		e = state_open(dir, &store, &replica->state, diag);
	if (e == OK)
		e = replica_renew(replica, diag);
	if (e == OK)
		e = verify_state(replica, ret_index, diag);
	for (size_t i = 0; i < ARRAY_LEN(crashes); i++)
		IGNORE_RESULT(sigaction(crashes[i], &before[i], NULL));
	if (e != ERR_CORRUPT)
		return e;
	IGNORE_RESULT(snprintf(why, sizeof(why), "%s", diag->text));
	return err_set(diag, e, "%s " STATE_DAMAGED " (%s)", dir, why);
}

enum err
replica_rejoin(const struct controller_config *config, struct diag *diag)
{
	return cluster_rejoin(config->directory, config->id,
	    config->cluster_name, config->members, config->n_members, "state",
	    diag);
}

/* Which version worked in the directory last: who finds a format there that it does
 * not know says whose it is. */
static enum err
note_version(const char *dir, enum err e, struct diag *diag)
{
	struct buf text = { 0 };
	char path[PATH_MAX], why[DIAG_TEXT_MAX];

	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/version", dir));
	IGNORE_RESULT(file_read_regular(path, VERSION_BYTES_MAX, &text, NULL));
	if (e == OK && !str_eq_c(buf_str(&text), REGENT_VERSION "\n")) {
		e = file_write_atomic(path, REGENT_VERSION "\n",
		    sizeof(REGENT_VERSION), diag);
	} else if (e == ERR_VERSION && text.len > 1) {
		IGNORE_RESULT(snprintf(why, sizeof(why), "%s", diag->text));
		e = err_set(diag, e, "%s; regentd %.*s worked here last, and "
		    "reads it", why, (int)text.len - 1, text.data);
	}
	buf_fini(&text);
	return e;
}

enum err
replica_join(const struct controller_config *config, struct diag *diag)
{
	enum err e = file_make_dirs(config->directory, diag);

	return e == OK ? cluster_join(config->directory, config->id, "state",
	    diag) : e;
}

enum err
replica_open(const struct runtime *rt, struct replica **ret, struct diag *diag)
{
	struct replica *replica = mem_zalloc(sizeof(*replica));
	const struct controller_config *config = rt->config;
	char dir[PATH_MAX];
	struct cluster_options options = {
		.dir = config->directory,
		.id = config->id,
		.peers = config->members,
		.n_peers = config->n_members,
		.listen = config->peer_address,
		.pki = rt->pki,
		.election_timeout_ms = (unsigned)config->election_ms,
		.heartbeat_ms = (unsigned)MAX(config->election_ms / 10, 20),
		.snapshot_entries = (unsigned)config->snapshot_entries,
		.format = STATE_ENTRY_FORMAT,
	};
	enum err e = OK;

	replica->rt = rt;
	if (cluster_must_renew(config->directory))
		e = replica_rejoin(config, diag);
	/* Beside the cluster's own files: each locks its directory. */
	IGNORE_RESULT(snprintf(dir, sizeof(dir), "%s/state", config->directory));
	if (e == OK)
		e = open_state(replica, dir, &options.applied_index, diag);
	if (e == OK)
		replica->history = history_writer_open(replica->rt,
		    replica->state);
	if (e == OK)
		e = cluster_start(replica->rt->loop, &options, &replica_ops,
		    replica, &replica->cluster, diag);
	e = note_version(config->directory, e, diag);
	if (e == OK)
		*ret = replica;
	return e;
}

/* -- commands --------------------------------------------------------------- */

static void
submitted_done(enum err e, struct cluster_results *opaque, size_t i, void *data)
{
	struct state_results *results = (struct state_results *)opaque;
	struct submitted *submitted = data;
	const struct state_result *result = NULL;

	if (e == OK) {
		assert(results != NULL && i < results->n);
		result = &results->items[i];
	}
	submitted->done(e, result, submitted->data);
	mem_free(submitted);
}

enum err
replica_submit(struct replica *replica, const struct state_command *command,
    replica_done_fn *done, void *data, struct diag *diag)
{
	uint64_t subject = state_command_subject(command);
	struct submitted *submitted;
	struct buf bytes = { 0 };
	enum err e;

	buf_add(&bytes, &subject, SUBJECT_SIZE);
	e = state_command_encode(command, &bytes, diag);
	if (e != OK)
		goto out;
	submitted = mem_alloc(sizeof(*submitted));
	*submitted = (struct submitted){ done, data };
	e = cluster_propose(replica->cluster, bytes.data, bytes.len,
	    submitted_done, submitted);
	if (e != OK) {
		mem_free(submitted);
		err_set(diag, e, "%s", err_text(e));
	}
	metric_add(replica->rt->metrics, METRIC_RAFT_PROPOSED,
	    e == OK ? "accepted" : err_name(e), NULL, 1);
out:
	buf_fini(&bytes);
	return e;
}

bool
replica_members_support(const struct replica *replica, unsigned format)
{
	struct cluster_status status;
	bool all = true;

	cluster_status(replica->cluster, &status);
	for (size_t i = 1; i < status.n_members; i++)
		all &= !status.members[i].heard ||
		    status.members[i].format >= format;
	return all;
}

/* -- waiting ----------------------------------------------------------------- */

void
replica_wait(struct replica *replica, uint64_t revision, unsigned timeout_ms,
    net_fn *fn, void *data)
{
	struct waiter *waiter;

	if (replica->applied_revision >= revision) {
		fn(data);
		return;
	}
	waiter = mem_zalloc(sizeof(*waiter));
	*waiter = (struct waiter){ .revision = revision,
		.fn = fn,
		.data = data,
		.next = replica->waiters,
		.link = &replica->waiters };
	if (replica->waiters != NULL)
		replica->waiters->link = &waiter->next;
	replica->waiters = waiter;
	waiter->timer = net_timer_new(replica->rt->loop, waiter_end, waiter);
	net_timer_start(waiter->timer, timeout_ms, 0);
}

bool
replica_is_healthy(const struct replica *replica)
{
	int64_t contact = cluster_leader_contact_ms(replica->cluster);

	return cluster_leader(replica->cluster) != 0 && contact >= 0 &&
	    contact < (int64_t)(3 * replica->rt->config->election_ms);
}

void
replica_subscribe(struct replica *replica,
    const struct replica_subscriber *subscriber)
{
	vec_push(&replica->subscribers, *subscriber);
}

enum err
replica_open_view(const struct replica *replica, struct state_view **ret,
    struct diag *diag)
{
	return state_view_open(replica->state, ret, diag);
}

uint64_t
replica_revision(const struct replica *replica)
{
	return replica->applied_revision;
}

uint64_t
replica_timeline(const struct replica *replica)
{
	return replica->timeline;
}

uint64_t
replica_quota(const struct replica *replica)
{
	return state_quota(replica->state);
}

struct cluster *
replica_cluster(const struct replica *replica)
{
	return replica->cluster;
}

struct history_writer *
replica_history(const struct replica *replica)
{
	return replica->history;
}
