/* Inside of cluster/: a member, which cluster.c runs, and which others.c
 * compares with the others. */
#pragma once

#include "storage/raft/hash_check.h"
#include "storage/raft/codec.h"
#include "storage/raft/commit_notify.h"
#include "storage/raft/disk.h"
#include "storage/raft/fsm.h"
#include "storage/raft/io_shim.h"
#include "storage/raft/member_file.h"
#include "storage/raft/connections.h"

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

struct flight {
	bool active;
	bool committed; /* the core applied it; the store may not have */
	uint64_t index;
	struct command *commands; /* NULL for a barrier */
	size_t n_commands;
	struct read *reads; /* that end with it */
};

/* Of the members, in the log: one at a time. */
struct change {
	enum { CHANGE_NONE, CHANGE_ADD, CHANGE_REMOVE, CHANGE_ASSIGN } kind;
	bool begun; /* the core has it, */
	raft_term term; /* since this one */
	struct cluster_peer peer;
	int part; /* RAFT_VOTER, ... */
	cluster_changed_fn *done; /* NULL = this member's own wish */
	void *data;
};

/* Leadership, on its way to somebody. */
struct transfer {
	struct raft_transfer req; /* may outlive its answer */
	struct net_timer *timer;
	unsigned ticks;
	cluster_changed_fn *done; /* NULL = there is none */
	void *data;
};

struct cluster {
	uv_loop_t *loop;
	const struct cluster_ops *ops;
	void *data;
	struct cluster_options options;
	struct member member;
	char raft_dir[600];
	struct vote vote; /* as the disk had it */
	struct disk disk;
	struct guard *guard;
	struct rejoin rejoin;
	struct agree agree;
	struct committed committed;
	struct fsm fsm;
	struct raft raft;
	struct applier *applier;
	struct peers *peers;
	char address[NET_ADDRESS_TEXT_MAX]; /* of this member, for peers */
	uv_prepare_t prepare;
	uv_check_t check;
	struct net_timer *watch;
	struct command *queue, **queue_last;
	size_t n_queued, queued_bytes;
	struct { /* reads that wait for the next question: see reads.c */
		struct read *reads;
		size_t n;
		bool busy; /* one is on its way */
	} asks;
	struct read *reads; /* that an entry decides */
	struct flight flight;
	size_t expected; /* commands, soon after the last flight's end */
	bool busy; /* an entry was applied only a moment ago */
	struct buf entry;
	uint64_t applied; /* by the store thread, as the loop knows */
	uint64_t ready_term; /* the term in which we may lead */
	uint64_t leader_heard_ms; /* 0 = never */
	struct { /* how old the state is; times are the loop's */
		/* What the leader had committed when it was heard then; `at_ms`
		 * 0 = this member has reached that. */
		uint64_t index, at_ms;
		uint64_t whole_ms; /* all of then was here; 0 = never */
	} age;
	struct { /* as on_role was told last */
		enum cluster_role role;
		uint64_t term, leader;
	} told;
	struct { /* what others acknowledged, as it is written */
		uv_work_t work;
		struct member copy;
		enum err e;
		bool busy, news;
		unsigned ticks;
	} acked;
	struct change change, next_change;
	struct raft_change change_req; /* the core's */
	struct transfer transfer;
	struct { /* of which roster_turn() knows */
		raft_index committed, uncommitted;
	} roster;
	struct { /* an end that is planned */
		net_fn *done;
		void *data;
	} hand_over;
	unsigned stalled_ticks;
	uint64_t stall_done, stall_stored;
	bool started, quiescing;
	net_fn *quiet; /* when the store thread has ended */
	void *quiet_data;
};

/* Ends the process: `data` is the cluster. */
void cluster_die(const char *why, void *data);
/* This member's disk is not what it was, or its state not the others': notes
 * that it must begin anew, and ends the process. */
void cluster_lost(const char *why, void *data);
void cluster_note(const struct cluster *cluster, enum log_level level,
    const char *fmt, ...) PRINTF_LIKE(3, 4);

/* Where a member is reached: as configured, else as the others know it. */
void cluster_find_address(const struct cluster *cluster, uint64_t id,
    const char *fallback, char out[NET_ADDRESS_TEXT_MAX]);

/* -- roster.c: who the members are ------------------------------------------ */

/* When the core is at rest: talks to those who are members now, and goes on with
 * a change. */
void roster_turn(struct cluster *cluster);
/* Now and then: who has a part that is not the right one any more? */
void roster_poll(struct cluster *cluster);
/* Before the first turn of a member that takes over: it alone votes. */
void roster_take_over(struct cluster *cluster);
/* The part of each member; and leaves out who is none. */
void roster_status(const struct cluster *cluster,
    struct cluster_status *status);
/* peers_events.on_removed. */
void roster_removed(const char *why, void *data);

/* -- reads.c -------------------------------------------------------------- */

void reads_end(struct read *read, enum err e);
/* Asks for the reads that wait, at the leader when the core is at rest. */
void reads_ask(struct cluster *cluster);
/* Answers where another leader asks; false: it is for the owner. */
bool reads_answer(struct cluster *cluster, const unsigned char *bytes,
    size_t len, struct cluster_reply *reply);

/* -- others.c ------------------------------------------------------------- */

/* peers_events.vitals and on_vitals. */
void others_vitals(struct peers_vitals *ret_vitals, void *data);
void others_on_vitals(uint64_t from, const struct peers_vitals *vitals,
    void *data);
/* Goes on with learning everything again, when the core is at rest. */
void others_rejoin(struct cluster *cluster);
/* Each tick of the watch, and before anybody asks: since when may others have
 * what this member has not? */
void others_see_age(struct cluster *cluster);
/* Each tick of the watch: writes now and then what others acknowledged. */
void others_note_acked(struct cluster *cluster);
