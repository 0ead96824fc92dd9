/* Deterministic simulation testing of a Raft cluster, in one single-threaded
 * process.
 *
 * Each node runs the real libraft, I/O shim, codec, log store and state machine,
 * with its files on tmpfs. The network, the clock, randomness and the timing of
 * threads are simulated. A seed determines the whole run, because all events
 * are in one queue ordered by virtual time and all choices come from one
 * generator.
 *
 *   simulation.c       alternates fault phases and recovery phases
 *   fault_injection.c  chooses and injects faults
 *   client.c           proposes and retries commands
 *   node.c             starts and crashes members; raft_io
 *   membership.c       adds, promotes and removes members
 *   handshake.c        peer handshake, which detects stale disks
 *   state_machine.c    applies entries and takes snapshots
 *   disk.c             runs the log store, with latency and errors
 *   disk_model.c       reference model of the log store's content
 *   system_calls.c     writes and syncs that fail on demand
 *   network.c          delay, loss, reordering, duplication, partitions
 *   invariants.c       safety checks after every event
 *   raft_allocator.c   libraft's memory, which a crash frees
 *   event_queue.c      the event queue
 *   blob.c             reference-counted bytes
 *
 * A node's epoch is the number of times that it has crashed. Functions that
 * detect a failure report it with sim_fail(). */
#pragma once

#include <raft.h>
#include <setjmp.h>
#include <stdint.h>

#include "base/base.h"
#include "storage/raft/io_shim.h"
#include "storage/raft/log_store.h"
#include "storage/raft/member_file.h"
#include "storage/state/state.h"

enum {
	SIM_NODES_MAX = 5,
	SIM_COMMITTED_MIN = 200, /* minimum of committed entries per run */
	SIM_TERMS_MIN = 5, /* minimum of terms with a commit per run */
	SIM_EVENTS_MAX = 2000000, /* more events per run indicate a livelock */
	SIM_MESSAGE_MAX = 256,
	SIM_CONF_TEXT_SIZE = 64,
	SIM_US_PER_MS = 1000,
	SIM_HEARTBEAT_MS = 100,
	SIM_ELECTION_MS = 1000,
};

struct sim;
struct node;

/* Counters of faults and Raft activity. */
enum sim_count {
#define X(name, description) SIM_##name,
#include "counters.def"
#undef X
};
enum {
	SIM__COUNTS = 0
#define X(name, description) +1
#include "counters.def"
#undef X
};

/* Allocator */

struct heap_block {
	struct heap_block *prev, *next;
};

/* All memory that libraft allocated for one node since its start. */
struct heap {
	struct heap_block head;
};

/* Makes raft_malloc() and its variants allocate from the current heap. */
void heap_install(void);

/* Initializes an empty heap. */
void heap_init(struct heap *heap);

/* Makes `heap` the current heap. */
void heap_use(struct heap *heap);
/* Frees all remaining blocks. */
void heap_fini(struct heap *heap);

/* Reference-counted data shared by clients, messages and jobs */

struct blob {
	unsigned refs;
	size_t len;
	unsigned char bytes[];
};

/* Returns a copy of the bytes, with one reference. */
struct blob *blob_new(const void *bytes, size_t len);

/* Adds a reference and returns `blob`. */
struct blob *blob_retain(struct blob *blob);

/* Drops a reference and frees the blob with the last one. Accepts NULL. */
void blob_release(struct blob *blob);

/* Returns a non-cryptographic hash of the content. */
uint64_t blob_hash(const struct blob *blob);

/* Returns the hash that a blob of these bytes has. */
uint64_t sim_hash(const void *bytes, size_t len);

/* Membership */

struct sim_conf { /* a configuration; node i is bit i of each set */
	raft_index index; /* of its entry */
	unsigned members, learners, voters;
};

struct sim_change { /* the membership change that a leader is working on */
	enum { SIM_CHANGE_NONE, SIM_CHANGE_ADD, SIM_CHANGE_ASSIGN, SIM_CHANGE_REMOVE } kind;
	raft_id id;
	int role; /* to assign */
	raft_term term; /* in which libraft began it; 0 = not yet */
};

/* Converts a libraft configuration whose entry is at `index`. */
struct sim_conf sim_conf_from_raft(const struct raft_configuration *from, raft_index index);
/* Returns true if the members and their roles are equal. */
bool sim_conf_equals(struct sim_conf a, struct sim_conf b);
/* Returns a text such as "1 3 4(learner)", which may be in `out`. */
const char *sim_conf_format(struct sim_conf conf, char out[SIM_CONF_TEXT_SIZE]);

/* Handles EVENT_CHANGE: asks a leader to add or remove a random member. */
void sim_membership_request(struct node *node);
/* Lets a leader choose a member to promote. */
void sim_membership_tick(struct node *node);
/* Begins or ends the node's change, if it can. Called after each event of the node. */
void sim_membership_step(struct node *node);
/* Starts the members of the committed configuration, and stops the other nodes.
 * During faults, it stops them only after a random time. */
void sim_membership_reconcile(struct sim *sim);
/* Returns true if no change is in progress, all deployed nodes are voters, and
 * each has the committed configuration as its newest. */
bool sim_membership_is_settled(const struct sim *sim);

/* Events */

enum event_kind {
	EVENT_TICK,
	EVENT_LOG_WRITER, /* a worker of the log store does or completes its job */
	EVENT_SNAPSHOT_WORKER,
	EVENT_ASYNC, /* a thread pool job runs */
	EVENT_MESSAGE, /* a message arrives */
	EVENT_SENT, /* a send completes */
	EVENT_STORE, /* the state machine completes a job */
	EVENT_START, /* a stopped member starts */
	EVENT_CRASH,
	EVENT_TRANSFER, /* a leadership transfer starts */
	EVENT_CHANGE, /* a membership change is requested */
	EVENT_PARTITION, /* the member is partitioned */
	EVENT_CLIENT, /* a client proposes */
	EVENT_FAULT, /* a fault is injected */
};

struct event {
	uint64_t at, seq; /* virtual microseconds; insertion order */
	enum event_kind kind;
	struct node *node; /* NULL for clients and faults */
	unsigned epoch; /* the event is dropped if the node's epoch has changed */
	void *data;
};

struct event_queue {
	struct event *items; /* binary min-heap */
	size_t n, cap;
	uint64_t n_added;
};

/* Schedules an event. Events with equal times run in insertion order. */
void event_add(struct event_queue *queue, struct event event);
/* Removes the earliest event. Returns false if the queue is empty. */
bool event_pop(struct event_queue *queue, struct event *ret_event);

/* System calls */

/* Makes writes and syncs fail with `error`: after `n_before` successful calls,
 * either one call or, with `persists`, all of them. */
void system_calls_fail(unsigned n_before, bool persists, int error);
/* Ends the failures. Returns true if a call has failed. */
bool system_calls_restore(void);

/* Reference model of the log store */

struct model_entry { /* an entry or a snapshot */
	raft_term term;
	uint64_t hash;
	struct sim_conf conf; /* the newest one at or before this index */
};

struct model_log {
	raft_term term;
	raft_id vote;
	raft_index first; /* index of entries.items[0] */
	VEC(struct model_entry) entries;
	raft_index snapshot_index; /* 0 = no snapshot */
	struct model_entry snapshot;
};

struct model_write { /* like struct log_write, but an append has one entry */
	enum log_write_kind kind;
	raft_index index;
	struct model_entry entry;
	unsigned trailing;
	raft_term term;
	raft_id vote;
};

struct disk_model {
	struct model_log durable; /* after the writes that the store has reported */
	VEC(struct model_write) pending; /* submitted but not reported, oldest first */
	struct model_log latest; /* after the pending writes too */
};

/* Returns the index of the last entry, or of the snapshot if no entry follows it. */
raft_index model_last(const struct model_log *log);
/* Returns the entry or the snapshot at `index`, or NULL. */
const struct model_entry *model_at(const struct model_log *log, raft_index index);

/* Returns the newest configuration, which has no members if the log is empty. */
struct sim_conf model_conf(const struct model_log *log);
/* Returns true if `conf` is the newest configuration, with and without the pending writes. */
bool model_has_conf(const struct disk_model *model, struct sim_conf conf);

/* Initializes the model of a new log, whose only entry is `conf`. With NULL, it has none. */
void model_init(struct disk_model *model, const struct raft_configuration *conf);
/* Initializes `to` as a copy of `from`. */
void model_copy(struct disk_model *to, const struct disk_model *from);
/* Frees the model's memory. Accepts a zeroed one. */
void model_fini(struct disk_model *model);

/* The next four functions record a write that libraft submits. */
void model_vote(struct disk_model *model, raft_term term, raft_id vote);
void model_append(struct disk_model *model, const struct raft_entry *entry);
void model_truncate(struct disk_model *model, raft_index index);
void model_snapshot(struct disk_model *model, const struct raft_snapshot *snapshot,
    unsigned trailing);
/* Records a write that the store reports as durable. Returns false if it was
 * not submitted, or is out of order. */
bool model_on_durable(struct disk_model *model, const struct log_write *write);
/* Continues from what the store has loaded after a crash. Returns false unless
 * that is the durable content, followed by some of the pending writes in order. */
bool model_on_load(struct disk_model *model, const struct log_state *state,
    const struct raft_snapshot *snapshot, const struct raft_entry entries[]);

/* Disk */

struct disk {
	char dir[112];
	struct disk_model model;
	/* State of the running process. */
	struct log_store *store;
	struct raft_io store_io;
	bool has_worked[LOG_WORKER__COUNT]; /* the job only awaits its completion */
	bool snapshot_is_due; /* the snapshot worker has a file to write */
	bool has_failed[LOG_WORKER__COUNT]; /* the job has met an injected error */
	bool vote_is_queued,
	    job_has_vote; /* the writer's next job, or its current one, has a vote */
	/* Injected faults. */
	bool fail_log, fail_vote, fail_snapshot; /* the next such write meets an error */
	uint64_t slow_until, hung_until;
};

/* Replaces the node's log with a new one, whose only entry is `conf`. With NULL,
 * it has none. */
void disk_create(struct node *node, const struct raft_configuration *conf);
/* Copies the log of a stopped node to its image. */
void disk_save_image(struct node *node);
/* Replaces the log of a stopped node with its image. */
void disk_restore_image(struct node *node);

/* Opens the log store, and sets the storage methods of `node->io`. */
void disk_start(struct node *node);
/* Implements shim_options.store_vote. */
libraft_vote_fn disk_store_vote;
/* Closes the log store, which drops the jobs that its workers have not done. */
void disk_crash(struct node *node);
/* Handles the event of a worker: does its job, or completes the job that is done. */
void disk_on_worker(struct node *node, enum log_worker worker);

/* Network */

struct net_conditions { /* probabilities are in parts per 1000 */
	unsigned drop, duplicate, slow, refuse;
	unsigned delay_ms, jitter_ms, slow_ms;
	bool reorder;
};

struct net {
	struct net_conditions conditions;
	size_t message_bytes_max; /* a message has at least one entry, whatever its size */
	/* Indexed by sender and receiver. A link drops all messages until this time. */
	uint64_t cut_until[SIM_NODES_MAX][SIM_NODES_MAX];
	uint64_t last_arrival[SIM_NODES_MAX][SIM_NODES_MAX];
	/* The receiver's epoch + 1 at the last AppendEntries, or 0 if none was sent. */
	unsigned peer_epoch[SIM_NODES_MAX][SIM_NODES_MAX];
	/* Additional delay of TimeoutNow messages. */
	unsigned timeout_now_ms;
};

/* Implements raft_io's send. Encodes the message, and returns 0 or RAFT_NOCONNECTION. */
int net_send(struct node *node, struct raft_io_send *req, const struct raft_message *message,
    raft_io_send_cb cb);

/* Handles EVENT_MESSAGE: delivers the message in `data` and releases it. */
void net_on_message(struct node *node, void *data);

/* Handles EVENT_SENT: runs the send callback and frees `data`. */
void net_on_sent(struct node *node, void *data);
/* Frees the data of an event that is dropped. */
void event_discard(const struct event *event);

/* Peer handshake */

/* The node's identity and its records of its peers, in memory and on disk. */
struct peer_state {
	struct member member, durable;
	unsigned group; /* durable: the members of its last committed configuration */
	/* For each peer, the epoch + 1 accepted since this node started, or 0. */
	unsigned accepted_epoch[SIM_NODES_MAX];
	/* The peers that the node dials and accepts, and the highest configuration
	 * index that each has reported. */
	unsigned known;
	raft_index conf_index[SIM_NODES_MAX];
	/* The committed and the uncommitted configuration that `known` follows. */
	raft_index synced_index, synced_uncommitted_index;
	unsigned ticks; /* ticks since `durable` was written */
};

/* A saved disk image that a fault may restore later. */
struct disk_image {
	char dir[112];
	struct disk_model model;
	struct member member;
	bool is_saved, restore_pending; /* saved; to be restored at the next start */
	bool in_use; /* the node runs on it, so every peer must reject it */
};

/* Gives the node a new identity. */
void sim_peers_init(struct node *node);

/* Loads the durable identity and records a new start. */
void sim_peers_start(struct node *node);

/* Sets the first peers of a node whose log has been loaded. */
void sim_peers_load(struct node *node);

/* Connects to reachable peers, and persists the peer records once per second. */
void sim_peers_tick(struct node *node);
/* Updates the node's peers if its configuration has changed. */
void sim_peers_sync(struct node *node);
/* Returns true if both nodes are running and have accepted each other. */
bool sim_peers_are_connected(const struct node *a, const struct node *b);
/* Returns true if no deployed node has a record of this one. */
bool sim_peers_have_forgotten(const struct node *node);
/* Performs the handshake between two running nodes if needed. Returns true if
 * they accept each other. A node whose disk is stale is scheduled for a reset. */
bool sim_peers_connect(struct node *a, struct node *b);
/* Returns true if `node` accepts messages that `from` sent in `epoch`. */
bool sim_peers_accepts(struct node *node, struct node *from, unsigned epoch);
/* Records on a leader the index that `from` has acknowledged. */
void sim_peers_record_ack(struct node *node, const struct node *from, unsigned epoch,
    const struct raft_append_entries_result *result);
/* Returns true if all peers would detect the node's saved image as stale, and
 * the node would accept the verdict of at least one of them. */
bool sim_peers_detect_stale_disk(const struct node *node);

/* State machine thread */

enum job_kind { JOB_ENTRY, JOB_RESTORE, JOB_READY, JOB_VIEW };

struct job {
	struct job *next;
	enum job_kind kind;
	uint64_t index, term;
	struct blob *blob;
};

struct store {
	struct state *state;
	uint64_t applied; /* last applied index, durable with the state */
	uint64_t started; /* applied index when the node started */
	uint64_t queued; /* last queued index */
	struct job *jobs, **last;
	bool busy; /* an EVENT_STORE is scheduled */
	uint64_t slow_until;
	/* The snapshot in progress. */
	bool snapshotting, dumped;
	uint64_t view_index, view_term;
	struct buf dump;
	struct raft_buffer buffers[1];
};

/* Opens the state database as the last crash left it. */
void store_start(struct node *node);

/* Drops all queued jobs and closes the state database. */
void store_crash(struct node *node);

/* Fills in libraft's state machine callbacks. */
void store_fsm(struct node *node, struct raft_fsm *fsm);
/* Marks the node as ready to propose in `term`, once all queued jobs have run. */
void store_ready(struct node *node, raft_term term);

/* Schedules the next queued job, unless one is already scheduled. */
void store_schedule(struct node *node);

/* Handles EVENT_STORE: runs one job and schedules the next. */
void store_on_job(struct node *node);

/* Reads the applied index and state hash. Fails the run and returns false on error. */
bool store_status(struct node *node, struct state_status *ret_status);
/* Returns false while a snapshot is waiting for its dump. */
bool store_dumped(const struct node *node);

/* Nodes */

struct inflight_proposal { /* a proposal that is in its leader's log */
	struct inflight_proposal *next;
	struct node *node;
	size_t proposal;
	uint64_t index; /* set on commit */
	bool committed;
};

struct node {
	struct sim *sim;
	unsigned i;
	raft_id id;
	char address[8];
	char dir[96];
	bool is_deployed; /* it is restarted after a crash */
	uint64_t joined_at; /* when it last joined with an empty disk */
	bool up;
	unsigned epoch; /* incremented by each crash */
	uint64_t paused_until;
	/* The offset of the wall clock, and the rate of the monotonic clock
	 * (1000 is exact). */
	int clock_offset_ms;
	unsigned clock_rate;
	/* State of the running process. */
	struct heap heap;
	struct raft_io io;
	struct raft_shim *guard;
	struct raft raft;
	struct raft_fsm fsm;
	struct raft_transfer transfer;
	raft_id transfer_to; /* 0 lets libraft choose */
	struct sim_change change;
	struct raft_change change_req;
	raft_io_tick_cb tick;
	raft_io_recv_cb recv;
	jmp_buf exit_point; /* longjmp target for termination by the shim or the log store */
	char exit_reason[SIM_MESSAGE_MAX]; /* their reason, or empty */
	bool disk_lost; /* the disk is wiped at the next start */
	bool rejoining; /* durable flag: resynchronization is incomplete */
	bool is_new; /* durable flag: it is rejoining because it has joined */
	/* The entries on disks lost since the last resynchronization, which the
	 * node may have acknowledged: (index, term) pairs, and all up to
	 * `lost_snapshot_index`. */
	VEC(uint64_t) lost_entries;
	raft_index lost_snapshot_index;
	struct peer_state peers;
	struct disk_image image;
	struct rejoin rejoin;
	struct rejoin_peer peer_status[SIM_NODES_MAX]; /* received since the last start */
	raft_term ready_term; /* term in which the node may propose */
	struct inflight_proposal *inflight;
	struct store store;
	struct disk disk;
	/* Last values observed by the invariant checks. */
	raft_term seen_term, leader_term;
	raft_index seen_commit;
	uint64_t seen_applied;
};

/* Initializes node `i` without starting it. A member of the first configuration
 * is deployed and gets a bootstrapped disk. */
void node_init(struct sim *sim, unsigned i);
/* Deploys a node with the disk that it has, and schedules its start. */
void node_deploy(struct node *node);
/* Deploys a node with an empty log and a new identity, as `regentd join` does. */
void node_join(struct node *node);
/* Stops a node until it is deployed again. */
void node_retire(struct node *node);

/* Stops the node if it is running and frees its resources. */
void node_fini(struct node *node);

/* Starts a stopped node from its disk and store. */
void node_start(struct node *node);

/* Stops the node and discards its volatile state. Does not schedule a restart. */
void node_crash(struct node *node);
/* Ends the process of the node `data` from within node_enter(). */
_Noreturn void node_exit(const char *reason, void *data);
/* Handles an event. Drops it if the node is stopped or its epoch has changed,
 * and defers it if the node is paused. */
void node_event(struct node *node, struct event *event);
typedef void node_fn(struct node *node, void *data);

/* Calls `fn`, which may call into libraft, and then checks the invariants. The
 * node may be stopped afterwards. */
void node_enter(struct node *node, node_fn *fn, void *data);

/* Returns true if the node is in a set of a configuration. */
bool node_is_in(const struct node *node, unsigned set);

/* Returns true if the node is a leader that is ready to propose. */
bool node_is_leader(const struct node *node);
/* Returns true if the node's disk is lost or stale, or is about to be. */
bool node_is_damaged(const struct node *node);

/* Clients */

enum command_state { COMMAND_PENDING, COMMAND_IN_FLIGHT, COMMAND_ACKED };

struct command {
	enum command_state state;
	struct blob *blob;
	uint64_t index; /* index at which it was acknowledged */
	unsigned n_executions; /* executions, excluding deduplicated retries */
};

enum { PROPOSAL_COMMANDS_MAX = 3 };
struct proposal {
	struct blob *blob; /* the encoded log entry */
	size_t commands[PROPOSAL_COMMANDS_MAX];
	size_t n;
};

struct clients {
	VEC(struct command) commands;
	VEC(size_t) unknown; /* commands to retry */
	VEC(struct proposal) proposals;
	struct map by_bytes; /* entry -> proposal index + 1 */
	unsigned interval_us; /* mean time between proposals */
	bool stopped;
	uint64_t n_acked, last_acked; /* count and highest index of acknowledgments */
	struct arena *arena;
};

/* Schedules the first proposal. */
void client_init(struct sim *sim);

/* Frees all commands and proposals. */
void client_fini(struct sim *sim);

/* Handles EVENT_CLIENT: proposes to a random leader and schedules the next proposal. */
void client_event(struct sim *sim);
/* Acknowledges the node's proposal at `index`, which the node has just applied. */
void client_applied(struct node *node, uint64_t index);
/* Checks that no command executes twice. Called when the first node applies `entry`. */
void client_first_applied(struct sim *sim, const struct blob *entry, uint64_t index,
    const struct state_results *results);

/* Queues the node's in-flight commands for retry. */
void client_node_crashed(struct node *node);

/* Fault injection */

struct faults {
	bool enabled;
	unsigned interval_ms; /* mean time between faults */
	unsigned weights[20]; /* relative frequency of each fault kind */
	/* Probabilities of targeted faults, in parts per 1000: a partition or
	 * crash after an election, a partition after a proposal, a crash after
	 * an acknowledgment, and a crash during a log write. */
	unsigned partition_new_leader, crash_new_leader, partition_proposer, crash_after_ack,
	    crash_writer;
	/* Probabilities that a fault is a membership change, and that a fault hits a
	 * member as it writes a configuration. */
	unsigned change_membership, hit_conf_writer;
	unsigned save_disk; /* probability of saving the disk after a crash */
	/* Progress of the scenario of figure 8 in the Raft paper. */
	enum { FIGURE_8_NONE, FIGURE_8_FIRST, FIGURE_8_SECOND, FIGURE_8_RETURN } figure_8;
	struct node *first, *second; /* leaders with an unreplicated entry */
	struct net_conditions baseline;
	/* Write latencies: the mean, and the maximum added for a slow disk and
	 * for a snapshot. */
	unsigned disk_ms, slow_disk_ms, snapshot_ms;
	unsigned threshold, trailing;
	unsigned clock_drift; /* maximum clock drift, in parts per 1000 */
};

/* Draws the seed's fault mix and schedules the first fault. */
void fault_init(struct sim *sim);

/* Starts a phase in which faults are injected. */
void fault_enable(struct sim *sim);

/* Stops injecting faults, and heals partitions, write errors and slowdowns. */
void fault_heal(struct sim *sim);

/* Handles EVENT_FAULT: injects a random fault and schedules the next. */
void fault_event(struct sim *sim);
/* Destroys a random node's disk at the end of a run. Returns false if that
 * would be unsafe. */
bool fault_lose_final_disk(struct sim *sim);

/* Handles EVENT_PARTITION. */
void fault_partition_event(struct node *node);

/* May partition or crash a node that was just elected. */
void fault_on_leader(struct node *node);

/* May partition a leader that has just proposed. */
void fault_on_proposal(struct node *node);

/* May crash a leader that has just acknowledged a command. */
void fault_on_ack(struct node *node);

/* May crash a node that has just started a log write. */
void fault_on_write(struct node *node);

/* May stall the disk of a node that is about to write a configuration, partition
 * the node, or crash it. */
void fault_on_conf_write(struct node *node);

/* May request another change from a leader that has just completed one. */
void fault_on_changed(struct node *node);

/* Invariants */

struct reference_entry { /* the reference record of one log index */
	raft_term term; /* the entry's term; 0 if not known to be committed */
	raft_term commit_term; /* term in which it was committed */
	struct sim_conf conf; /* the newest one at or before this committed entry */
	bool applied;
	uint64_t entry_hash; /* hash of the entry */
	char state_hash[SHA256_HEX_SIZE]; /* state hash after applying it */
	/* (term, hash) pairs of all entries written at this index. */
	VEC(uint64_t) written;
};

struct checks {
	VEC(struct reference_entry) log; /* indexed by log index */
	raft_index last; /* the highest committed index */
	struct sim_conf conf; /* the newest committed configuration */
	VEC(unsigned) leaders; /* node index + 1, by term */
	unsigned n_terms; /* terms with a commit */
	raft_term last_term;
};

/* Starts the reference log with a configuration of the first `n_voters` nodes. */
void check_init(struct sim *sim, unsigned n_voters);
/* Frees the reference log. */
void check_fini(struct sim *sim);
/* Checks the election, commit and log invariants. Called after each event of
 * the node. */
void check_node(struct node *node);

/* Checks that a restarted node has kept its applied index and the log up to it. */
void check_started(struct node *node);
/* Checks that the member may send a message now. */
void check_send(struct node *node);
/* Checks log matching for an entry that is about to be written. */
void check_written(struct node *node, raft_index index, const struct model_entry *written);
/* Checks the configuration of a snapshot that is about to be written. */
void check_snapshot(struct node *node, raft_index index, struct sim_conf conf);
/* Checks state machine safety after applying an entry, or a snapshot if `blob`
 * is NULL. */
void check_applied(struct node *node, uint64_t index, uint64_t term, const struct blob *blob,
    const struct state_results *results);
/* Checks that a skipped entry was already applied. A snapshot taken during log
 * replay contains more than its index indicates. */
void check_skipped(struct node *node, uint64_t index, uint64_t term, const struct blob *blob);
/* Returns true if all members are running and idle voters, and have applied all
 * committed entries. */
bool check_converged(struct sim *sim);

/* Simulation */

struct sim_options {
	bool off[GUARD__COUNT];
	const char *dir; /* an empty directory on tmpfs */
	bool verbose;
};

struct sim {
	const struct sim_options *options;
	uint64_t seed, now; /* virtual time in microseconds */
	struct rng rng;
	struct event_queue queue;
	unsigned n_nodes; /* including those that are not deployed */
	struct node nodes[SIM_NODES_MAX];
	struct net net;
	struct clients clients;
	struct faults faults;
	struct checks checks;
	uint64_t n_events;
	uint64_t digest; /* hash of all events, to verify determinism */
	uint64_t *counts; /* [SIM__COUNTS] */
	uint64_t *rule_triggers; /* [GUARD__COUNT] */
	bool failed;
	char failure[SIM_MESSAGE_MAX];
};

struct sim_result {
	bool failed;
	char failure[SIM_MESSAGE_MAX];
	uint64_t digest, counts[SIM__COUNTS], rule_triggers[GUARD__COUNT];
};

/* Simulates one seed and stores the outcome in *ret_result. */
void sim_run(uint64_t seed, const struct sim_options *options, struct sim_result *ret_result);
/* Fails the run. Only the first message is kept. */
void sim_fail(struct sim *sim, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* Prints a line with the virtual time if --verbose is set. */
void sim_trace(const struct sim *sim, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* Returns a random number in [0, n), or 0 if n is 0. */
unsigned sim_rand_below(struct sim *sim, unsigned n);
/* Returns a random number in [low, high]. */
unsigned sim_rand_range(struct sim *sim, unsigned low, unsigned high);
/* Returns true with a probability of `permille` / 1000. */
bool sim_chance(struct sim *sim, unsigned permille);
/* Increments a counter. */
void sim_count(struct sim *sim, enum sim_count count);
/* Schedules an event in `us` microseconds, for the node's current epoch. `node`
 * may be NULL. */
void sim_schedule(struct sim *sim, uint64_t us, enum event_kind kind, struct node *node,
    void *data);
