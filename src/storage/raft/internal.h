/* Internal state of a Raft node, shared by cluster.c, backend.c, lag.c,
 * membership.c, read_index.c, rejoin_snapshot.c and peer_monitor.c. Loop thread only. */
#pragma once

#include "storage/raft/hash_check.h"
#include "storage/raft/codec.h"
#include "storage/raft/commit_notify.h"
#include "storage/raft/fsm.h"
#include "storage/raft/io_shim.h"
#include "storage/raft/log_store.h"
#include "storage/raft/member_writer.h"
#include "storage/raft/connections.h"

enum { WATCHDOG_MS = 100 }; /* period of the timer for all polling */

struct command {
	struct command *next;
	cluster_done_fn *done;
	void *data;
	size_t len;
	unsigned char bytes[];
};

struct read {
	struct read *next;
	cluster_read_fn *done;
	void *data;
};

struct inflight_entry {
	bool active;
	bool committed; /* committed, but perhaps not yet applied to the store */
	uint64_t index;
	struct command *commands; /* NULL for a barrier */
	size_t n_commands;
	struct read *reads; /* reads that complete with this entry */
};

/* A membership change. Only one is in progress at a time. */
struct change {
	enum { CHANGE_NONE, CHANGE_ADD, CHANGE_REMOVE, CHANGE_ASSIGN } kind;
	bool started; /* submitted to libraft */
	raft_term term; /* term of the submission */
	struct cluster_peer peer;
	int role; /* RAFT_VOTER, ... */
	cluster_changed_fn *done; /* NULL for an automatic promotion */
	void *data;
};

/* A leadership transfer. */
struct transfer {
	struct raft_transfer req; /* may outlive the callback */
	struct net_timer *timer;
	unsigned ticks;
	int64_t succeeded_ns; /* of the last one (monotonic), or 0 */
	cluster_changed_fn *done; /* NULL if none is in progress */
	void *data;
};

/* The wait for a counter or an index to reach `goal`. */
struct lag_wait {
	uint64_t goal;
	int64_t ms; /* 0 if it has reached the goal */
};

/* State of lag.c. */
struct lag {
	struct lag_wait log, applier; /* for this member's oldest unfinished work */
	struct lag_peer { /* the leader's comparison with one member */
		uint64_t id, term;
		uint64_t stored_index; /* the highest that the member has acknowledged */
		struct lag_wait stored, applied; /* for the leader to get as far as the member */
	} peers[CLUSTER_MEMBERS_MAX];
};

/* The raft_io behind the I/O shim. */
struct backend {
	struct raft_io io;
	struct log_store *store;
	struct backend_worker {
		struct log_store *store;
		enum log_worker id;
		struct net_pool *thread;
	} workers[LOG_WORKER__COUNT];
	struct net_timer *timer;
	raft_io_tick_cb tick;
};

struct cluster {
	uv_loop_t *loop;
	const struct cluster_ops *ops;
	void *data;
	struct cluster_options options;
	struct member member;
	struct member_writer *member_writer;
	bool was_joining; /* the rejoin began as MEMBER_JOINING */
	char raft_dir[600];
	struct backend backend;
	struct raft_shim *shim;
	struct rejoin rejoin;
	struct hash_check hash_check;
	struct commit_notifier commit_notifier;
	struct fsm fsm;
	struct raft raft;
	struct applier *applier;
	struct peers *peers;
	char address[NET_ADDRESS_TEXT_MAX]; /* advertised peer address */
	uv_prepare_t prepare;
	uv_check_t check;
	struct net_timer *watchdog;
	struct command *queue, **queue_last;
	size_t n_queued, queued_bytes;
	struct { /* reads waiting for the next ReadIndex round */
		struct read *reads;
		size_t n;
		bool busy; /* a round is in progress */
	} read_index;
	struct read *reads; /* reads that fall back to a log entry */
	struct inflight_entry inflight;
	size_t expected; /* expected size of the next batch */
	bool busy; /* an entry was just applied */
	struct buf entry;
	uint64_t applied; /* applied index, as seen by the loop */
	uint64_t ready_term; /* term whose no-op has been applied */
	uint64_t leader_seen_ms; /* 0 = never */
	struct { /* staleness tracking, in loop time */
		/* The leader's commit index at time `at_ms`, which is 0 once this member
		 * has applied it. */
		uint64_t index, at_ms;
		uint64_t current_ms; /* the state was current at this time; 0 = never */
	} age;
	struct { /* last values passed to on_role */
		enum cluster_role role;
		uint64_t term, leader;
	} reported;
	uint64_t last_leader; /* the latest known one, also during an election */
	struct { /* background write of the peers' acknowledged indexes */
		uv_work_t work;
		struct member copy;
		enum err e;
		bool busy, dirty;
		unsigned ticks;
	} acked;
	struct change change, next_change;
	struct raft_change change_req; /* libraft's request */
	struct transfer transfer;
	struct { /* configuration indexes last processed */
		raft_index commit_notifier, uncommitted;
	} membership;
	struct { /* graceful shutdown */
		net_fn *done;
		void *data;
	} hand_over;
	struct lag lag;
	bool started, quiescing;
	net_fn *on_quiesced; /* called when the apply thread has stopped */
	void *quiesced_data;
};

/* Returns true until this member may vote, which follows the write of its phase. */
static inline bool
cluster_is_rejoining(const struct cluster *cluster)
{
	return cluster->member.phase != MEMBER_HEALTHY || cluster->rejoin.phase != REJOIN_DONE;
}

/* Ends the process. `data` is the cluster. */
void cluster_die(const char *reason, void *data);
/* Records that this member must resynchronize because it lost data, and ends the process. */
void cluster_require_resync(const char *reason, void *data);
/* Records that this member's state differs from the majority's, and ends the process. */
void cluster_on_diverged(const char *reason, void *data);

/* Formats a log message and passes it to the owner. */
void cluster_log(const struct cluster *cluster, enum log_level level, const char *fmt, ...)
    PRINTF_LIKE(3, 4);

/* Gets a member's configured address, or `fallback` if it has none. */
void cluster_find_address(const struct cluster *cluster, uint64_t id, const char *fallback,
    char out[NET_ADDRESS_TEXT_MAX]);

/* backend.c */

/* Opens the log store, and sets all methods of `cluster->backend.io` but send. Fails like
 * log_store_open(). */
[[nodiscard]] enum err backend_open(struct cluster *cluster, struct diag *diag);
/* Runs a job in libuv's pool. `io` is the backend's. */
libraft_async_fn backend_async_work;

/* lag.c */

/* Records that member `id` has acknowledged entry `index` to this leader. */
void lag_record_stored(struct cluster *cluster, uint64_t id, uint64_t index);
/* Advances the measurements by WATCHDOG_MS. */
void lag_tick(struct cluster *cluster);
/* Returns true if the log or the applier has kept this member waiting for an election timeout. */
bool lag_is_stalled(const struct cluster *cluster);
/* Returns true if a write of the log has waited for CLUSTER_STUCK_TIMEOUTS. */
bool lag_is_log_stuck(const struct cluster *cluster);
/* Returns the last index that member `id` has acknowledged to this leader, or 0. Unlike libraft's
 * own record, it may be beyond the leader's durable log. */
uint64_t lag_stored_index(const struct cluster *cluster, uint64_t id);
/* Fills in the waits of this member, and how long each other member has been ahead. */
void lag_status(const struct cluster *cluster, struct cluster_status *status);

/* membership.c */

/* Advances a membership change and updates the peers. Must not be called from
 * within libraft. */
void membership_step(struct cluster *cluster);
/* Starts the next automatic promotion, if one is due. */
void membership_poll(struct cluster *cluster);
/* Makes this member the only voter, at startup after a forced recovery. */
void membership_force_sole_voter(struct cluster *cluster);
/* Fills in each member's suffrage and removes peers that are not in the
 * configuration. */
void membership_status(const struct cluster *cluster, struct cluster_status *status);
/* Implements peers_events.on_removed. */
void membership_on_removed(const char *reason, void *data);

/* read_index.c */

/* Completes and frees a list of reads, with the index that cluster_read_fn describes. */
void reads_end(struct read *read, enum err e, uint64_t index);
/* Starts a ReadIndex round for the waiting reads. Leader only. */
void read_index_start(struct cluster *cluster);
/* Responds to a ReadIndex request. Returns false if the request is for the owner. */
bool read_index_respond(struct cluster *cluster, const unsigned char *bytes, size_t len,
    struct cluster_reply *reply);

/* rejoin_snapshot.c */

/* Returns true if no Raft message may go to member `id` yet, because it is rejoining
 * and this leader has no recent snapshot for it. Requests that snapshot. */
bool rejoin_snapshot_is_pending(struct cluster *cluster, uint64_t id);

/* peer_monitor.c */

/* Fills in the status that this member sends to its peers (the get_status callback). */
void peer_monitor_get_status(struct peer_status *ret_status, void *data);

/* Handles the status received from member `from` (the on_status callback). */
void peer_monitor_on_status(uint64_t from, const struct peer_status *status, void *data);
/* Implements `outranks` of struct peers_events. */
bool peer_monitor_outranks(uint64_t from, void *data);
/* Implements `leads_non_voter` of struct peers_events. */
bool peer_monitor_leads_non_voter(uint64_t id, void *data);
/* Handles the end of a write of the member file or list. `data` is the cluster. */
member_written_fn peer_monitor_on_written;
/* Advances this member's rejoin. Must not be called from within libraft. */
void peer_monitor_step_rejoin(struct cluster *cluster);
/* Updates the time at which this member's state was last known to be current. */
void peer_monitor_update_staleness(struct cluster *cluster);
/* Periodically persists the indexes that peers acknowledged. Called on each
 * watchdog tick. */
void peer_monitor_save_acked(struct cluster *cluster);
