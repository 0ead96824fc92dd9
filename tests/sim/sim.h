/* A deterministic simulator of a whole group of members, in one process.
 *
 * Each member is libraft's real core under the real guard, with the real
 * apply over LMDB (on a memory file system). What the core reaches through
 * `struct raft_io` is simulated: disk, network, clock, chance. One seed is one
 * history: all that happens is an event in one queue, ordered by virtual time,
 * and every choice is drawn from one generator.
 *
 *	run	the story: storms of faults, then calm, until long enough
 *	fault	what goes wrong in a storm
 *	client	commands, their answers, retries
 *	node	a member's life: start, crash; core, guard, its raft_io
 *	meet	members greet each other, and know an old disk
 *	store	the store thread: applies entries, makes snapshots
 *	disk	what is written, and what of it a crash leaves
 *	net	messages: delay, loss, reorder, duplicates, partitions
 *	check	what must hold after every event
 *	heap	the core's memory, which a crash takes away as a whole
 *	event	the queue
 */
#pragma once

#include <raft.h>
#include <setjmp.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/base.h"
#include "storage/raft/io_shim.h"
#include "storage/raft/member_file.h"
#include "storage/state/state.h"

enum {
	SIM_NODES_MAX = 5,
	SIM_COMMITTED_MIN = 200, /* entries of a history */
	SIM_TERMS_MIN = 5, /* with a leader that committed something */
	SIM_EVENTS_MAX = 2000000, /* of a history: more is a livelock */
	SIM_WHY_MAX = 256,
	SIM_US_PER_MS = 1000,
	SIM_HEARTBEAT_MS = 100,
	SIM_ELECTION_MS = 1000,
};

struct sim;
struct node;

/* What struck and what happened, counted over all histories of a run. */
enum sim_count {
#define X(name, what) SIM_##name,
#include "count.def"
#undef X
};
enum {
	SIM__COUNTS = 0
#define X(name, what) +1
#include "count.def"
#undef X
};

/* -- heap ----------------------------------------------------------------- */

struct heap_block {
	struct heap_block *prev, *next;
};

/* All that one life of a core allocated. */
struct heap {
	struct heap_block head;
};

/* Makes raft_malloc() and its like allocate in the heap that is in use. */
void heap_install(void);
void heap_init(struct heap *heap);
void heap_use(struct heap *heap);
/* Frees whatever is still there. */
void heap_fini(struct heap *heap);

/* -- bytes that disks and messages share ---------------------------------- */

struct blob {
	unsigned refs;
	size_t len;
	unsigned char bytes[];
};

struct blob *blob_new(const void *bytes, size_t len);
struct blob *piece_ref(struct blob *blob);
void piece_unref(struct blob *blob); /* NULL is fine */
uint64_t blob_hash(const struct blob *blob);

struct log_entry {
	raft_term term;
	unsigned short type;
	struct blob *blob;
};

struct conf {
	unsigned n;
	struct {
		raft_id id;
		int role;
	} servers[SIM_NODES_MAX];
};

void conf_from_raft(struct conf *conf, const struct raft_configuration *from);
/* In the heap that is in use. */
void conf_to_raft(const struct conf *conf, struct raft_configuration *to);

struct snapshot {
	unsigned refs;
	raft_index index, conf_index;
	raft_term term;
	struct conf conf;
	struct blob *blob;
};

struct snapshot *snapshot_ref(struct snapshot *snapshot);
void snapshot_unref(struct snapshot *snapshot); /* NULL is fine */

/* -- events --------------------------------------------------------------- */

enum event_kind {
	EVENT_TICK,
	EVENT_LOG_WRITE, /* the first of the disk's log operations is done */
	EVENT_SNAPSHOT_WRITE, /* a snapshot of this node's own is written */
	EVENT_SNAPSHOT_READ,
	EVENT_ASYNC, /* work of the thread pool */
	EVENT_MESSAGE, /* arrives */
	EVENT_SENT, /* the sender may forget it */
	EVENT_STORE, /* the store thread did its next job */
	EVENT_START, /* a member that was down starts */
	EVENT_CRASH,
	EVENT_TRANSFER, /* the member is asked to hand over */
	EVENT_CHANGE, /* the member changes who votes */
	EVENT_CUT_OFF, /* the member is cut off from others */
	EVENT_CLIENT, /* proposes something */
	EVENT_FAULT, /* something goes wrong */
};

struct event {
	uint64_t at, number; /* virtual microseconds, then order */
	enum event_kind kind;
	struct node *node; /* NULL for clients and faults */
	unsigned life; /* the event is void in another life of the node */
	void *data;
};

struct event_queue {
	struct event *items; /* a heap: the earliest first */
	size_t n, cap;
	uint64_t n_added;
};

void event_add(struct event_queue *queue, struct event event);
/* False where there is none. */
bool event_take(struct event_queue *queue, struct event *ret_event);

/* -- disk ----------------------------------------------------------------- */

enum disk_op_kind { DISK_APPEND, DISK_TRUNCATE, DISK_INSTALL, DISK_SNAPSHOT };

/* A write that is not durable yet. */
struct disk_op {
	struct disk_op *next;
	enum disk_op_kind kind;
	int status; /* what it will end with */
	raft_index index; /* of the first entry; where to cut */
	struct log_entry *entries;
	unsigned n;
	struct snapshot *snapshot;
	unsigned trailing;
	struct raft_io_append *append;
	raft_io_append_cb append_cb;
	struct raft_io_snapshot_put *put;
	raft_io_snapshot_put_cb put_cb;
};

struct disk_read { /* of the snapshot */
	struct disk_read *next;
	struct raft_io_snapshot_get *req;
	raft_io_snapshot_get_cb cb;
};

struct disk {
	/* What a crash leaves. */
	raft_term term;
	raft_id vote;
	struct snapshot *snapshot;
	raft_index first; /* index of entries.items[0] */
	VEC(struct log_entry) entries;
	/* What it may take: operations on the log, done in their order, and
	 * snapshots of this node's own, which go beside. */
	struct disk_op *log_ops, **log_last;
	struct disk_op *snapshot_ops, **snapshot_last;
	struct disk_read *reads, **reads_last;
	uint64_t log_due; /* when the last log operation will be done */
	raft_index next; /* that the next append gets */
	/* Faults. */
	unsigned fail_log, fail_vote, fail_snapshot; /* the next ones fail */
	uint64_t slow_until, hung_until;
};

void disk_init(struct disk *disk, const struct conf *conf);
void disk_fini(struct disk *disk);
/* Of what is durable. */
void disk_copy(struct disk *to, const struct disk *from);
raft_index disk_last(const struct disk *disk);
/* The durable term at an index; 0 = not there, or behind the snapshot. */
raft_term disk_term_of(const struct disk *disk, raft_index index);
/* Ends all operations: some took effect, a prefix of their order. */
void disk_crash(struct node *node);
/* The functions of raft_io, and the ends of their operations. */
int disk_load(struct node *node, raft_term *term, raft_id *vote,
    struct raft_snapshot **snapshot, raft_index *start_index,
    struct raft_entry *entries[], size_t *n_entries);
int disk_set_term(struct node *node, raft_term term);
int disk_set_vote(struct node *node, raft_id vote);
int disk_append(struct node *node, struct raft_io_append *req,
    const struct raft_entry entries[], unsigned n, raft_io_append_cb cb);
int disk_truncate(struct node *node, raft_index index);
int disk_snapshot_put(struct node *node, unsigned trailing,
    struct raft_io_snapshot_put *req, const struct raft_snapshot *snapshot,
    raft_io_snapshot_put_cb cb);
int disk_snapshot_get(struct node *node, struct raft_io_snapshot_get *req,
    raft_io_snapshot_get_cb cb);
void disk_log_written(struct node *node);
void disk_snapshot_written(struct node *node);
void disk_snapshot_read(struct node *node);

/* -- network -------------------------------------------------------------- */

struct weather { /* of the network, in parts of 1000 and milliseconds */
	unsigned drop, duplicate, slow, refuse;
	unsigned delay_ms, jitter_ms, slow_ms;
	bool reorder;
};

struct net {
	struct weather weather;
	/* From one to another nothing passes before this time. */
	uint64_t cut_until[SIM_NODES_MAX][SIM_NODES_MAX];
	uint64_t last_arrival[SIM_NODES_MAX][SIM_NODES_MAX];
	/* The life of a member to which another one sent entries last; 0 = none. */
	unsigned life[SIM_NODES_MAX][SIM_NODES_MAX];
	/* Offers of leadership arrive this late. */
	unsigned timeout_now_ms;
};

int net_send(struct node *node, struct raft_io_send *req,
    const struct raft_message *message, raft_io_send_cb cb);
void net_arrive(struct node *node, void *data);
void net_sent(struct node *node, void *data);
/* Frees what an event that will not happen carries. */
void net_forget(const struct event *event);

/* -- who they are --------------------------------------------------------- */

/* What is remembered of the others, and by them. */
struct memory {
	struct member member, durable;
	/* The lives of the others that this life accepted; 0 = none. */
	unsigned met[SIM_NODES_MAX];
	unsigned ticks; /* since it was written */
};

/* A disk as it was, which somebody may put back. */
struct old_disk {
	struct disk disk;
	struct member member;
	bool is_kept, is_due; /* at the next start */
	bool runs; /* nobody may take it for what it was */
};

void meet_init(struct node *node);
void meet_start(struct node *node);
void meet_tick(struct node *node);
/* True once the two, which are up, accepted each other. Whose disk is not what it
 * was will begin anew. */
bool meet(struct node *a, struct node *b);
/* May `node` hear what `from` sent in that life? */
bool meet_hears(struct node *node, struct node *from, unsigned life);
/* A leader hears what another one holds. */
void meet_acked(struct node *node, const struct node *from, unsigned life,
    const struct raft_append_entries_result *result);
/* Would all others know that the kept disk is an old one, and it hear of it? */
bool meet_all_know(const struct node *node);

/* -- the store thread ----------------------------------------------------- */

enum job_kind { JOB_ENTRY, JOB_RESTORE, JOB_READY, JOB_VIEW };

struct job {
	struct job *next;
	enum job_kind kind;
	uint64_t index, term;
	struct blob *blob;
};

struct store {
	struct state *state;
	uint64_t applied; /* durable, with the rows */
	uint64_t started; /* what it held when the node started */
	uint64_t queued; /* the last index that was handed over */
	struct job *jobs, **last;
	bool busy; /* an event is on its way */
	uint64_t slow_until;
	/* A snapshot in the making. */
	bool snapshotting, dumped;
	uint64_t view_index, view_term;
	struct buf dump;
	struct raft_buffer buffers[1];
};

/* Opens the state, as the last crash left it. */
void store_start(struct node *node);
void store_crash(struct node *node);
void store_fsm(struct node *node, struct raft_fsm *fsm);
/* Behind all that is queued, the node may lead in `term`. */
void store_ready(struct node *node, raft_term term);
void store_work(struct node *node); /* on with the next job */
void store_done(struct node *node);
bool store_status(struct node *node, struct state_status *ret_status);
/* False while a snapshot waits for its view. */
bool store_dumped(const struct node *node);

/* -- members -------------------------------------------------------------- */

struct flight { /* a proposal that is in the log of its leader */
	struct flight *next;
	struct node *node;
	size_t proposal;
	uint64_t index; /* when it is committed */
	bool committed;
};

struct node {
	struct sim *sim;
	unsigned i;
	raft_id id;
	char address[8];
	char dir[96];
	bool up;
	unsigned life; /* grows with each crash */
	uint64_t paused_until;
	/* Its machine's clocks: the wall's is that much ahead; the other one goes so
	 * fast in this life, in parts of 1000. */
	int ahead_ms;
	unsigned pace;
	/* The parts of a life. */
	struct heap heap;
	struct raft_io io;
	struct guard *guard;
	struct raft raft;
	struct raft_fsm fsm;
	struct raft_transfer transfer;
	raft_id transfer_to; /* 0 = the core chooses */
	struct raft_change change;
	raft_io_tick_cb tick;
	raft_io_recv_cb recv;
	jmp_buf end; /* where a life that the guard ends goes on */
	char died[SIM_WHY_MAX]; /* the guard's reason; empty = alive */
	bool lost; /* its disk: it begins anew at its next start */
	bool rejoins; /* as its disk says */
	/* What the disks that it lost since it was whole held: (index, term), and
	 * all up to `had_snapshot`. It may have acknowledged that. */
	VEC(uint64_t) had;
	raft_index had_snapshot;
	struct memory memory;
	struct old_disk old;
	struct rejoin rejoin;
	struct rejoin_other heard[SIM_NODES_MAX]; /* in this life */
	raft_term ready_term; /* in which it may propose */
	struct flight *flights;
	struct store store;
	struct disk disk;
	/* What the checks know. */
	raft_term seen_term, led_term;
	raft_index seen_commit;
	uint64_t seen_applied;
};

void node_init(struct sim *sim, unsigned i);
void node_fini(struct node *node);
void node_start(struct node *node);
void node_crash(struct node *node);
/* Handles one event of the node, if it is alive and in the same life, and all
 * that follows of it. */
void node_event(struct node *node, struct event *event);
/* Calls `fn` where it may enter the core of the node, and handles all that
 * follows. The node may be down afterwards. */
typedef void node_fn(struct node *node, void *data);
void node_enter(struct node *node, node_fn *fn, void *data);
bool node_all_vote(const struct node *node); /* as it knows, and it is up */
bool node_leads(const struct node *node);
/* Its disk is not what it was, or will not be. */
bool node_is_damaged(const struct node *node);

/* -- clients -------------------------------------------------------------- */

enum command_state { COMMAND_OPEN, COMMAND_FLYING, COMMAND_ACKED };

struct command {
	enum command_state state;
	struct blob *blob;
	uint64_t index; /* where it was acknowledged */
	unsigned n_done; /* applied otherwise than as a repetition */
};

enum { PROPOSAL_COMMANDS_MAX = 3 };
struct proposal {
	struct blob *blob; /* the entry */
	size_t commands[PROPOSAL_COMMANDS_MAX];
	size_t n;
};

struct clients {
	VEC(struct command) commands;
	VEC(size_t) unknown; /* commands to repeat */
	VEC(struct proposal) proposals;
	struct map by_bytes; /* entry -> number of the proposal + 1 */
	unsigned interval_us; /* between proposals */
	bool stopped;
	uint64_t n_acked, last_acked; /* the highest index */
	struct arena *arena;
};

void client_init(struct sim *sim);
void client_fini(struct sim *sim);
void client_event(struct sim *sim);
/* The node's store applied an entry. */
void client_applied(struct node *node, uint64_t index);
/* The first member applied this entry: are repetitions recognised? */
void client_first_applied(struct sim *sim, const struct blob *entry,
    uint64_t index, const struct state_results *results);
void client_node_crashed(struct node *node);

/* -- faults --------------------------------------------------------------- */

struct faults {
	bool storm;
	unsigned pace_ms; /* between two */
	unsigned weights[20]; /* by kind; a seed's own mix */
	/* In parts of 1000: a new leader is cut off, or crashes; one that
	 * proposed is cut off; one that acknowledged crashes, and so does who
	 * writes to its log, and tears that. */
	unsigned cut_new, crash_new, cut_proposer, crash_acker, crash_writer;
	unsigned keep_disk; /* of one that crashed a copy is made */
	/* The story of Raft's figure 8, once it has begun. */
	enum { FIGURE_8_NONE, FIGURE_8_FIRST, FIGURE_8_SECOND,
		FIGURE_8_BACK } figure_8;
	struct node *first, *second; /* leaders whose entry nobody else got */
	struct weather calm;
	/* How long writes take: any, any where the disk is slow (at most),
	 * and those of snapshots. */
	unsigned disk_ms, slow_disk_ms, snapshot_ms;
	unsigned threshold, trailing;
	unsigned pace_off; /* clocks are that much too fast or slow, at most */
};

/* Draws this seed's mix. */
void fault_init(struct sim *sim);
void fault_begin_storm(struct sim *sim);
void fault_begin_calm(struct sim *sim);
void fault_event(struct sim *sim);
/* At the end: a disk is lost, where one may be. */
bool fault_lose_last(struct sim *sim);
void fault_cut_off_event(struct node *node);
void fault_on_leader(struct node *node);
void fault_on_proposal(struct node *node);
void fault_on_answer(struct node *node);
void fault_on_write(struct node *node);

/* -- checks --------------------------------------------------------------- */

struct committed { /* what is known of an index */
	raft_term term; /* of the entry; 0 = not known to be committed */
	raft_term by; /* of the leader that committed it */
	bool applied;
	uint64_t bytes; /* hash of the entry */
	char state[SHA256_HEX_SIZE]; /* after it */
	/* Entries that were written here: (term, hash). */
	VEC(uint64_t) written;
};

struct checks {
	VEC(struct committed) log; /* [0] is index 0 */
	raft_index last; /* the highest committed index */
	VEC(unsigned) leaders; /* by term: node + 1 */
	unsigned n_terms; /* with a commit */
	raft_term last_term;
};

void check_fini(struct sim *sim);
/* After each event of the node. */
void check_node(struct node *node);
void check_started(struct node *node);
/* An entry is handed to the disk. */
void check_written(struct node *node, raft_index index, raft_term term,
    const struct blob *blob);
/* The store applied an entry, or a snapshot (blob NULL). */
void check_applied(struct node *node, uint64_t index, uint64_t term,
    const struct blob *blob, const struct state_results *results);
/* The store held the entry already. A snapshot that was taken while a member
 * replayed its log holds more than its index says. */
void check_skipped(struct node *node, uint64_t index, uint64_t term,
    const struct blob *blob);
/* The end: everybody is up and idle. True when all are equal. */
bool check_converged(struct sim *sim);

/* -- a history ------------------------------------------------------------ */

struct sim_options {
	bool off[GUARD__COUNT];
	const char *dir; /* an empty directory, on a memory file system */
	bool verbose;
};

struct sim {
	const struct sim_options *options;
	uint64_t seed, now; /* microseconds */
	struct rng rng;
	struct event_queue queue;
	unsigned n_nodes;
	struct node nodes[SIM_NODES_MAX];
	struct net net;
	struct clients clients;
	struct faults faults;
	struct checks checks;
	uint64_t n_events;
	uint64_t digest; /* of the whole history */
	uint64_t *counts; /* [SIM__COUNTS] */
	uint64_t *struck; /* [GUARD__COUNT] */
	bool failed;
	char why[SIM_WHY_MAX];
};

struct sim_result {
	bool failed;
	char why[SIM_WHY_MAX];
	uint64_t digest, counts[SIM__COUNTS], struck[GUARD__COUNT];
};

/* Plays the history of a seed. */
void sim_run(uint64_t seed, const struct sim_options *options,
    struct sim_result *ret_result);
/* Notes what went wrong first; the history ends. */
void sim_fail(struct sim *sim, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* For --verbose. */
void sim_say(const struct sim *sim, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* 0 <= result < n. */
unsigned sim_below(struct sim *sim, unsigned n);
/* low <= result <= high. */
unsigned sim_between(struct sim *sim, unsigned low, unsigned high);
/* True in `parts` of 1000 cases. */
bool sim_chance(struct sim *sim, unsigned parts);
void sim_count(struct sim *sim, enum sim_count count);
/* An event of the node, in this life; `node` may be NULL. */
void sim_after(struct sim *sim, uint64_t us, enum event_kind kind,
    struct node *node, void *data);
