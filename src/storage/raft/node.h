/* The front door of cluster: a member of the Raft group, and all it owns:
 * log, peers, proposals, snapshots.
 *
 * Everything is called, and calls back, on the loop's thread unless it says
 * otherwise. A storage error, here or in the owner's apply, ends the process
 * through `die`: there is no going on with a disk that lied. For the same
 * reason there is no orderly shutdown of Raft: a process ends by _exit once
 * cluster_quiesce() says that the store is quiet.
 *
 * Life of a command:
 *
 *	cluster_propose -> queue -> make_entry (many commands) -> raft log
 *	-> committed -> [store thread] apply -> done, then on_applied -> next
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/base.h"
#include "net/net.h"
#include "net/pki/pki.h"

enum {
	CLUSTER_MEMBERS_MAX = 9,
	CLUSTER_QUEUE_MAX = 4096, /* commands that wait */
	CLUSTER_QUEUE_BYTES_MAX = 16 << 20, /* and their bytes */
	CLUSTER_READS_MAX = 4096, /* linearizable reads that wait */
	CLUSTER_ENTRY_MAX = 512 << 10, /* bytes of one entry */
	CLUSTER_REQUEST_MAX = 8 << 20, /* bytes of a request or answer */
	CLUSTER_REQUESTS_MAX = 1024, /* outstanding, each way and peer */
	CLUSTER_SNAPSHOT_MAX = 320 << 20,
	CLUSTER_ID_SIZE = 16,
	CLUSTER_NAME_MAX = 64, /* bytes of a cluster's name */
	CLUSTER_FORMAT_MAX = 63, /* of entries */
	CLUSTER_EXIT_STATUS = 75, /* for who writes `die`: try again */
};

struct cluster;

struct cluster_peer {
	uint64_t id; /* > 0 */
	char address[NET_ADDRESS_TEXT_MAX]; /* of its peer listener */
};

/* What `regentd init` does: gives `dir` the identity of member `id` and the
 * first configuration, which must be the same at all members. `peers` holds
 * all members, this one too; the cluster's id follows from `name` and peers.
 * ERR_EXISTS where the directory was initialised before. */
MUST_CHECK enum err cluster_init(const char *dir, uint64_t id, const char *name,
    const struct cluster_peer peers[], size_t n_peers, struct diag *diag);
/* Was it? (A directory that was not never votes.) */
bool cluster_is_initialised(const char *dir);
/* Has member `id` begin anew, from the others: what is in `dir` is put aside, to
 * `dir`/before, with the owner's `state` (a name in `dir`), and the member gets
 * a new log, and votes only once it has everything again. No process may work
 * there. Again after a crash. ERR_REFUSED where there are no others. */
MUST_CHECK enum err cluster_rejoin(const char *dir, uint64_t id,
    const char *name, const struct cluster_peer peers[], size_t n_peers,
    const char *state, struct diag *diag);
/* Must it, before it may start? Others found that its disk is an old one, or
 * that its state is not theirs. */
bool cluster_must_renew(const char *dir);
/* The others are lost for good: what this member has is all that there is. From
 * its next start on it leads alone; whoever comes back begins anew, and votes
 * again once it has everything. ERR_REFUSED where there are no others, or where it
 * begins anew itself. */
MUST_CHECK enum err cluster_survive(const char *dir, struct diag *diag);
/* Makes `dir` that of a member which a running cluster lets in (cluster_add):
 * it learns from there which cluster that is, and who is in it. What a member
 * that was removed had there is put aside, as by cluster_rejoin. */
MUST_CHECK enum err cluster_join(const char *dir, uint64_t id,
    const char *state, struct diag *diag);

/* What the group goes on with when an entry was applied: made by `apply`,
 * known to the owner only. */
struct cluster_results;

/* A command that waits to be proposed. */
struct cluster_command {
	const void *bytes;
	size_t len;
};

/* The end of one command. With OK, `results` are those of its entry and `i`
 * its place in it; they live until the call returns. ERR_NOTLEADER: was never
 * proposed. ERR_TIMEOUT: the outcome is unknown. */
typedef void cluster_done_fn(enum err e, struct cluster_results *results,
    size_t i, void *data);
/* The end of a read: OK = what this member applied now holds everything that
 * was acknowledged before the read began. */
typedef void cluster_read_fn(enum err e, void *data);
/* The end of a request to another member. */
typedef void cluster_answer_fn(enum err e, const unsigned char *bytes,
    size_t len, void *data);

struct cluster_reply; /* the way back to who asked */

enum cluster_role { CLUSTER_FOLLOWER, CLUSTER_CANDIDATE, CLUSTER_LEADER };

struct cluster_ops {
	/* Encodes as many of the n commands as fit, in order, into one entry
	 * (appended to `entry`, at most CLUSTER_ENTRY_MAX bytes), and returns
	 * how many: at least 1. The cluster pads it to 8 bytes. */
	size_t (*make_entry)(const struct cluster_command commands[], size_t n,
	    struct buf *entry, void *data);
	/* STORE THREAD. Applies one entry, in the transaction that `commit`
	 * ends. An index that is not above the applied one must be skipped.
	 * Any error is the end of the process. `ret_results` may be left NULL. */
	enum err (*apply)(uint64_t index, uint64_t term,
	    const unsigned char *bytes, size_t len,
	    struct cluster_results **ret_results, struct diag *diag,
	    void *data);
	/* STORE THREAD. Commits the entries applied since the last time: one,
	 * or all that waited. */
	enum err (*commit)(struct diag *diag, void *data);
	/* STORE THREAD. Makes durable what commit left, when no entry came for
	 * a while: until then it is in the logs of a majority, and the next
	 * entry's commit makes it durable, too. May be NULL. */
	enum err (*settle)(struct diag *diag, void *data);
	/* An entry was applied, on every member. After the answers to its
	 * commands; the results are given away. */
	void (*on_applied)(uint64_t index, uint64_t term,
	    struct cluster_results *results, void *data);
	/* Some digest of the state after that entry, equal where the state is;
	 * 0 = not known. With NULL: of the state that the member started with,
	 * or that was restored; where more was applied since, `*index` moves to
	 * the entry that it is of. May be NULL. */
	uint64_t (*digest)(const struct cluster_results *results,
	    uint64_t *index, void *data);
	/* STORE THREAD. Opens a view of what is applied now, for a dump. */
	enum err (*snapshot_open)(void **ret_view, struct diag *diag,
	    void *data);
	/* ANY THREAD. Appends the dump of the view to `bytes` and closes the
	 * view, whatever it returns. An error only skips this snapshot. */
	enum err (*snapshot_dump)(void *view, struct buf *bytes,
	    struct diag *diag, void *data);
	/* STORE THREAD. Replaces everything by a dump, which it verifies.
	 * Called only when the dump is newer than what is applied. */
	enum err (*restore)(const unsigned char *bytes, size_t len,
	    struct diag *diag, void *data);
	/* The state was replaced; the index is applied. May be NULL. */
	void (*on_restored)(uint64_t index, void *data);
	/* Role, term or leader (0 = none known) changed. CLUSTER_LEADER only
	 * when all entries of former leaders are applied here. */
	void (*on_role)(enum cluster_role role, uint64_t term,
	    uint64_t leader_id, void *data);
	/* Member `from` asks. Answer with cluster_reply, now or later. */
	void (*on_request)(uint64_t from, const unsigned char *bytes,
	    size_t len, struct cluster_reply *reply, void *data);
	/* Something an operator should read: a refused peer, a lost one. */
	void (*on_note)(enum log_level level, const char *text, void *data);
	/* The members' clocks say that it is this much later than here. May be
	 * NULL. */
	void (*on_clock)(int64_t ahead_ns, void *data);
	/* ANY THREAD. Logs and ends the process at once; never returns. */
	void (*die)(const char *why, void *data);
	/* The same, but the member must begin anew (cluster_must_renew), and
	 * may be started again at once. NULL = as `die`. */
	void (*lost)(const char *why, void *data);
	/* The others removed this member: it should end, and cannot start again.
	 * NULL = as `die`. */
	void (*removed)(const char *why, void *data);
	/* Another member has a new part. At the leader. May be NULL. */
	void (*on_part)(uint64_t id, const char *what, void *data);
};

struct cluster_options {
	const char *dir;
	uint64_t id; /* must be the one that the directory has */
	/* Where to reach the members now; an id that is missing here is
	 * reached where the first configuration says. */
	const struct cluster_peer *peers;
	size_t n_peers;
	const char *listen; /* NULL = this member's peer address */
	struct pki *pki; /* borrowed; NULL = all members on this machine */
	uint64_t applied_index; /* what the owner's store holds */
	/* The newest format of entries that this member applies: others learn it;
	 * CLUSTER_FORMAT_MAX at most. */
	unsigned format;
	unsigned election_timeout_ms; /* 0 = 1000 */
	unsigned heartbeat_ms; /* 0 = 100 */
	/* Entries and bytes of log after which a snapshot is taken, and
	 * entries kept behind it; 0 = 8192, 32 MiB, and 1024 or
	 * half of what a snapshot is taken after. */
	unsigned snapshot_entries, snapshot_trailing;
	size_t snapshot_bytes;
};

/* Starts the member: checks the disk before it may vote, replays the log into
 * `apply`, listens and dials. ERR_REFUSED: never initialised, or removed.
 * ERR_CORRUPT: the disk lost or damaged what it had acknowledged. `ops` is
 * borrowed, the options are copied. After an error the process should end:
 * parts of libraft stay on the loop. */
MUST_CHECK enum err cluster_start(uv_loop_t *loop,
    const struct cluster_options *options, const struct cluster_ops *ops,
    void *data, struct cluster **ret_cluster, struct diag *diag);
/* Has another member lead, where this one does and another can; `done` is called
 * once that is so, or after three seconds. */
void cluster_hand_over(struct cluster *cluster, net_fn *done, void *data);
/* Takes no more commands, fails those that wait, and calls `quiet` once the
 * store thread has nothing to do and stopped: now _exit. */
void cluster_quiesce(struct cluster *cluster, net_fn *quiet, void *data);

/* Queues a command (a copy). ERR_NOTLEADER, or ERR_BUSY when the queue is
 * full; `done` is then not called, else exactly once. */
MUST_CHECK enum err cluster_propose(struct cluster *cluster, const void *bytes,
    size_t len, cluster_done_fn *done, void *data);
/* Waits until this member may answer a linearizable read. Same errors. */
MUST_CHECK enum err cluster_read(struct cluster *cluster, cluster_read_fn *done,
    void *data);

bool cluster_is_leader(const struct cluster *cluster);
uint64_t cluster_leader(const struct cluster *cluster); /* 0 = not known */
uint64_t cluster_term(const struct cluster *cluster);

/* Asks another member; the bytes do not begin with a NUL. ERR_NOTFOUND for an
 * unknown id, ERR_CLOSED when there is no connection, ERR_BUSY when too much is
 * outstanding, ERR_LIMIT when it is too long; `done` is then not called. Later
 * ERR_TIMEOUT (also when the connection was lost): the outcome is unknown. */
MUST_CHECK enum err cluster_request(struct cluster *cluster, uint64_t to,
    const void *bytes, size_t len, unsigned timeout_ms, cluster_answer_fn *done,
    void *data);
/* Answers and frees the reply; fine when the asker is gone. */
void cluster_reply(struct cluster_reply *reply, const void *bytes, size_t len);

/* -- members: at the leader ------------------------------------------------- */

/* The end of a change. OK; ERR_NOTLEADER: nothing was changed; ERR_TIMEOUT: it is
 * not known whether it was. */
typedef void cluster_changed_fn(enum err e, void *data);
/* Lets a member in. It learns as soon as it is there, and then votes. ERR_BUSY
 * while there is another change; else see change.h. `done` is called if this
 * returns OK. */
MUST_CHECK enum err cluster_add(struct cluster *cluster,
    const struct cluster_peer *peer, cluster_changed_fn *done, void *data,
    struct diag *diag);
/* Removes one: not this one, which hands over before. */
MUST_CHECK enum err cluster_remove(struct cluster *cluster, uint64_t id,
    cluster_changed_fn *done, void *data, struct diag *diag);
/* Has member `id` lead, or whoever can best (0). ERR_TIMEOUT: it did not take
 * over, and this one leads still. */
MUST_CHECK enum err cluster_transfer(struct cluster *cluster, uint64_t id,
    cluster_changed_fn *done, void *data, struct diag *diag);
/* As cluster_survive, for the member that runs: it must be started again. */
MUST_CHECK enum err cluster_take_over(struct cluster *cluster,
    struct diag *diag);

enum cluster_part {
	CLUSTER_VOTER,
	CLUSTER_LEARNER, /* gets everything, and votes once it has it */
	CLUSTER_SPARE, /* was let in, but was not there yet */
};

struct cluster_member {
	uint64_t id;
	char address[NET_ADDRESS_TEXT_MAX];
	bool connected; /* both hellos were accepted */
	enum cluster_role role; /* as it said last */
	enum cluster_part part;
	uint64_t term, applied_index, last_index;
	int64_t contact_ms; /* since it was heard last; -1 = never */
	bool rejoins; /* it learns everything again, and does not vote */
	/* Of entries that it applies; 0 = it was not heard yet, or is of a version
	 * that does not tell. */
	unsigned format;
	bool heard; /* did it ever tell how it is? */
	uint64_t differs_at; /* from this entry on its state is not ours */
	int64_t clock_ms; /* its clock less ours */
	char refused[DIAG_TEXT_MAX]; /* why one of us refuses the other */
};

struct cluster_status {
	enum cluster_role role;
	uint64_t id, leader_id, term;
	uint64_t last_index, commit_index, applied_index;
	unsigned char cluster_id[CLUSTER_ID_SIZE];
	size_t n_queued; /* commands */
	size_t n_members; /* this one first */
	struct cluster_member members[CLUSTER_MEMBERS_MAX];
};

void cluster_status(const struct cluster *cluster,
    struct cluster_status *ret_status);
/* Milliseconds since this member led or heard the leader; -1 = never. */
int64_t cluster_leader_contact_ms(const struct cluster *cluster);
/* How old what this member has may be, in milliseconds: everything that was
 * acknowledged earlier is in it. -1 = not known, since it started. */
int64_t cluster_age_ms(struct cluster *cluster);
