/* One Raft member for the tests of the I/O shim: a real libraft core with a
 * scripted disk and network. */
#pragma once

#include <string.h>

#include "storage/raft/io_shim.h"
#include "unit/harness.h"

enum { SENT_MAX = 64, APPENDS_MAX = 8, LOG_MAX = 8 };

extern struct node {
	struct raft_io io;
	struct raft_fsm fsm;
	struct raft raft;
	struct raft_shim *guard;
	struct shim_options options;
	raft_io_tick_cb tick;
	raft_io_recv_cb recv;
	raft_time now;
	/* initial disk contents */
	raft_term disk_term;
	raft_term log[LOG_MAX]; /* terms of the entries after the first */
	unsigned n_log;
	/* recorded events */
	struct raft_message sent[SENT_MAX];
	unsigned n_sent;
	struct raft_io_send *sends[SENT_MAX]; /* not called back yet */
	raft_io_send_cb send_cbs[SENT_MAX];
	unsigned n_sends;
	struct raft_io_append *appends[APPENDS_MAX];
	raft_io_append_cb append_cbs[APPENDS_MAX];
	unsigned n_appends;
	raft_index last_appended;
	struct raft_io_snapshot_put *put;
	raft_io_snapshot_put_cb put_cb;
	int send_status;
	unsigned n_applied, n_noops, n_truncations, n_snapshot_reads;
	char died[256];
} node;

extern struct proposed {
	unsigned n;
	enum err e;
	raft_index index;
} proposed;

/* Starts member 1 of 3. `off` is a rule to disable, or GUARD__COUNT. */
void start(unsigned off);
/* Delivers a message from member `from`. */
void receive(struct raft_message *message, raft_id from);
/* Runs one tick at time `node.now`. */
void tick(void);
/* Completes the oldest append. */
void append_done(int status);
/* Completes sends later, because libraft uses a request after send() returns. */
void end_sends(void);
/* Delivers a granted vote. */
void vote_from(raft_id from);
/* Lets the election timeout pass. */
void let_election_start(void);
/* Makes the member the leader. */
void win_election(void);
/* Delivers an acknowledgment of `index` from follower `from`. */
void acknowledge(raft_id from, raft_index index);
/* Delivers `n` entries after (prev, prev_term) from leader `from`. */
void send_entries(raft_id from, raft_term term, raft_index prev, raft_term prev_term, unsigned n);
/* Delivers a configuration of the voters 1 to `n_voters`, like send_entries(). */
void send_configuration(raft_id from, raft_term term, raft_index prev, raft_term prev_term,
    unsigned n_voters);
/* Delivers a snapshot from leader `from`. */
void send_snapshot(raft_id from, raft_term term, raft_index last_index, raft_term last_term);
/* Returns the last message of a type that the member sent, or NULL. */
const struct raft_message *last_sent(unsigned short type);
/* Returns how many messages of a type the member sent. */
unsigned count_sent(unsigned short type);
/* Returns the number of blocks that libraft has allocated. */
unsigned count_blocks(void);
/* Resets the member, before each test. */
int setup(void **state);
/* Closes the member, after each test. */
int teardown(void **state);
/* Records a result in `proposed`. */
void on_proposed(enum err e, raft_index index, void *data);
/* Proposes an entry of `len` zeros. */
enum err propose(size_t len);
